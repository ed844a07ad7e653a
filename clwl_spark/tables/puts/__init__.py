"""Name, clean and check a user's rows of puts, whether they are a file, a table or a DataFrame.

`mapping` matches the user's fields with our columns by name, and `contents` by their values.
`cells` converts the rows to messages, and explains the invalid ones. Nothing here stores anything.

A *field* is a column of the user's table, and a *column* is one of `messages`. A *series* is one
row that stands for many puts, with a start, a count and an interval.
"""
