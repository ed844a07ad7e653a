"""What each source of a lake covers: its feeds, its definitions and its channel status.

A period is OK only where all that it needs is covered. Coverage is derived from what the lake
stores, and each job keeps a copy for the view `coverage`.

- `periods`: `SourcePeriod`, which is a covered period or a `Hole`.
- `pauses`: the one rule by which definitions, polls and scrapes are overdue.
- `reading`: `read_coverage`, and the list of the functions that derive the periods.
- `schedules`: the settings of the last job, by which every reader finds the same holes.

`summary.holes` turns the holes into doubts.
"""
