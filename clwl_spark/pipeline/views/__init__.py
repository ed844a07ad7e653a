"""The SQL views over a lake's tables, from which every count of messages is read."""
