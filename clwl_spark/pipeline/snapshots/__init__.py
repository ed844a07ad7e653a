"""Snapshots in a lake: ingesting, storing, listing and dropping them."""
