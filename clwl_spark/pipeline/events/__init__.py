"""Turn channel and configuration events into timelines: series of snapshots stored as changes."""
