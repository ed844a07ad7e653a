"""The SQL views over a lake's tables, from which every count of messages is read.

It takes the files in `sql`, and opens them as DataFrames or stores them as views in a catalog.
Start with `definitions`, and then read `frames`.
"""
