"""Read the puts that a user's Delta table has gained since it was last loaded.

It takes a table in a folder (`delta_tables`) or in a catalog (`catalog_tables`), and returns its
new rows for `load` to store. Start with `new_puts`, which decides for both.
"""
