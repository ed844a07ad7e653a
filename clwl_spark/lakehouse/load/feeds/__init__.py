"""Feeds: input that the user states to have all puts of a named source for a period.

`files` and `frames` turn the input into a delivery. Start with `replace`, which makes the period's
rows in `messages` equal to that delivery.
"""
