"""Quality gates on snapshots and outcomes, with Great Expectations and SQL."""
