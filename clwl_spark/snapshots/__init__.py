"""Snapshots of a cluster's configuration, independent of how they are stored.

- **Use one:** `snapshot` has `Snapshot`, which analyses take. It reads from a `table_source`, and
  the `catalog` knows which snapshot is in force. `views` gives planning each queue manager's view.
- **Build one:** `collect` fetches DISPLAY output. `input_files` and `project` find and parse files.
  `reading` turns them into tables: `qmgr_update` applies each queue manager's files to its
  `qmgr_rows`, and `default_view` merges what they display.
- **Compare two:** `comparison`, `diff` and `history_resets`.
- **Write one as MQSC:** `export`, `mqsc_writer` and `definitions`.

A row's *observer* is the queue manager that displayed it. Definitions have the observer `*`, which
is the *default view*.
"""
