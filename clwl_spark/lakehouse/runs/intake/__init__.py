"""Find the messages of a lake that are not routed yet, and read them. It stores nothing.

Start with `pending`. The embedded engine reads the messages with `by_arrow`, and Spark with
`stream`.
"""
