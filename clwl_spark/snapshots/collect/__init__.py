"""Collect DISPLAY output from running queue managers through MQ's REST API.

Read the modules in this order: `inventory` (whom to ask), `client` (one request to one server), and
`run` (all queue managers, with retries, and the folder of their replies).
"""
