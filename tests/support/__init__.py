"""Helpers that several test folders share, by subject."""
