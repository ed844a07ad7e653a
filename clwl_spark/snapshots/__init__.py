"""Snapshots of a cluster's configuration, independent of how they are stored.

A row's *observer* is the queue manager that displayed it. Definitions have the observer `*`, which
is the *default view*. Read the four groups of modules in this order.

1. **Use a snapshot.** `table_source` is where tables come from, and the `catalog` knows which
   snapshot is in force. `snapshot` has `Snapshot`, which analyses take. `views` gives planning what
   each queue manager sees, and `history_resets` decides when balancing starts again. Details:
   `sharing_groups`, `own_definitions`, `channel_links`, `caveats`, `unique_keys` and
   `private_source`.
2. **Build one.** `input_files` finds and parses files, and `reading` turns them into tables. To do
   so, `qmgr_update` applies each queue manager's files to its `qmgr_rows`, and `default_view`
   merges what they all display.
   - Before parsing: `collect`, `store_copies`, `archive`, `project`, `environments` and
     `project_proposal`.
   - Without a lake: `in_memory` builds snapshots `from_files`, `from_tables` or `from_frames`.
   - A user's tables: `table_columns`, `table_values`, `table_history` and `table_gaps`.
   - Steps of the update: `cluster_moves`, `namelists`, `listeners`, `completeness` and
     `group_changes`.
3. **Compare and examine.** `comparison` compares rows, and `diff` reports the changes.
   `inspection` validates rows before they are stored. `losses` and `applications` supply gates with
   what a capture lost and what is unbalanced.
4. **Write one as MQSC.** `definitions` rebuilds the objects. `mqsc_writer` and `export` write them
   to files, and `change_script` turns one snapshot's definitions into another's.
"""
