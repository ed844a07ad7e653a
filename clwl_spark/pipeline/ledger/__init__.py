"""Exactly-once routing: what runs have read, written and lost, and one run at a time."""
