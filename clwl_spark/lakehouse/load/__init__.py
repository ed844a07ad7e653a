"""The step `load`: store puts and MQ's own records in the lake, each of them once.

It takes files, Delta tables and DataFrames. It stores `messages`, the tables of MQ's records and
events, and a row in `loads` for each input. Start with `load`; `unload` takes a load back.

A load's steps, in order:

- `inputs`: finds the files and tables, and has the driver or Spark's executors read them.
- `read`: turns a file's new part into rows. `tabular` parses tables of puts, `records` converts
  MQ's traces, events and statistics, and `kept` keeps the user's own columns.
- `compare`: finds the puts that the lake already has.
- `linking`: joins MQ's records of one message on several queue managers.
- `write`: stores the rows, so that a killed load can be repeated.

`loaded` records what earlier loads have stored, and `model` has the types that the steps share.

Three kinds of input have folders of their own. `inputs` calls `source_tables` to read the user's
Delta tables. A load of a DataFrame starts in `dataframes` instead of `load`, and one that replaces
a stated period starts in `feeds`. `synthetic` generates traffic.

A *table of puts* is a user's CSV, Parquet or similar input, and its columns are *fields*. A *kept*
field is stored with its put, in `kept_values` (--keep-columns). An *operation* is one traced MQI
call. A *route* is a row of `observed_routes` here: where MQ sent a put, or why it failed.
"""
