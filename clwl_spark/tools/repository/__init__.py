"""The contents of cluster repositories: simulated from events, or read from snapshots."""
