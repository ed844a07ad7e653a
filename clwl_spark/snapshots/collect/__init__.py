"""Collect DISPLAY output from running queue managers through MQ's REST API."""
