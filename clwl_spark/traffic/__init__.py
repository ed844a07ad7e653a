"""Load messages and MQ's own records from files into the lake, unload them, or generate them.

`tabular` parses tables of puts, and `records` converts MQ's traces, events and statistics. The
modules at this level compare the result with the lake and write it; start at `load`.
"""
