"""Delta tables, over delta-rs or Spark."""
