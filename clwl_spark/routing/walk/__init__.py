"""Stage 5 with hops: merge all senders' messages by time, and follow each one to its end."""
