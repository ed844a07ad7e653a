"""Parse MQSC scripts, dmpmqcfg dumps, DISPLAY output and REST responses into table rows.

`texts.parse_file` reads one file: `scan` splits it into events, `sections` groups them by queue
manager, and `state` applies them to that queue manager's objects. `assemble` then combines the
files of a queue manager into rows, and `merge` keeps one row per key.

In this package, "Source: CONTRACT" with numbers refers to the part "What MQ's texts become".
"""
