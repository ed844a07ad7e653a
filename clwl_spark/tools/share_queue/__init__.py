"""Which queue manager of a queue-sharing group gets the messages of a shared queue."""
