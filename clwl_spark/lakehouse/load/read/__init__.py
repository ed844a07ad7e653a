"""Turn the part of a file that is not loaded yet into rows, rejects and warnings.

It takes a file's bytes, and stores nothing. Start with `file_reading`. It passes tables of puts to
`put_tables`, while MQ's own records are read together, in `record_files`. That also skips
the recorded puts that the lake has, and `completion` fills in what the records do not show.
"""
