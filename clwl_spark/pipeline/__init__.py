"""The lake: stored snapshots, new messages, runs, commits, restatement and maintenance."""
