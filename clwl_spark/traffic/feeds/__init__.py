"""Feeds: input that the user states to have all puts of a named source for a period."""
