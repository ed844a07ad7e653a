"""The step `ingest`: turn captures of MQ's configuration into snapshots.

It takes dumps, DISPLAY output or the user's tables. It stores the topology tables of a snapshot,
and records in `capture_log` where each queue manager's definitions came from.

Start with `ingest`, which reads files into one snapshot. `whole_capture` builds on it for the daily
job: `gaps` compares a capture with the previous one, and `last_known` fills in what is missing.
`table_states` and `table_captures` do the same work for tables. `drop` deletes a snapshot, and
`in_memory` reads files without a lake.
"""
