"""The transmission queues of cluster channels, and the switch from one to another."""
