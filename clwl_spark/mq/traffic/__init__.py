"""Parse what MQ records about traffic: events, statistics, traces and spans."""
