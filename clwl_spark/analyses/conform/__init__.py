"""Compare predicted destinations with the ones that MQ recorded."""
