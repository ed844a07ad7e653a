"""Parse tables of puts in CSV, JSON, Parquet, Arrow and Excel.

It takes a file's bytes, returns Arrow tables, and stores nothing. Start with `formats`. The package
`tables.puts` then converts the rows to messages.
"""
