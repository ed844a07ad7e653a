"""Find a load's files and tables, and have the driver or Spark's executors read them.

It takes the user's paths and table names, and returns a `LoadFile` for each new input. It stores
only `fetched_files`. Start with `load_inputs`.
"""
