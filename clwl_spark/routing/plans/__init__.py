"""Make the plans that a batch needs, and gather them for its senders."""
