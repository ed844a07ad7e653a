"""Store each day's answers once, so that every reader has the same ones.

Every command that writes to a lake ends with `publishing.publish`. It finds the days that are out
of date, derives them with `lakehouse/answers`, and replaces each of them whole.
"""
