"""The work on a lake that no daily job needs. Each command has its own module.

- `creation`: `clwl init` and `clwl upgrade` create tables and add columns.
- `compaction`, `expiry`: `clwl maintain` rewrites small files, and deletes old puts.
- `verify`, `repair`: `clwl state` checks the results against the routing state, and recreates lost
  rows. `replay` and `forwarded` rebuild that state from the stored results.
"""
