"""Find the queues that share a channel or a transmission queue."""
