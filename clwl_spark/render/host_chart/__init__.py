"""The chart of a queue's arrivals per host, for the explorer, the report and notebooks."""
