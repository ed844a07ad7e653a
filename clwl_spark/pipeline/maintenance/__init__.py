"""Maintenance of a lake: create, compact, expire, restate, verify, repair and export."""
