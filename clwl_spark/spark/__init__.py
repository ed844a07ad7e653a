"""Sessions, and everything that differs between Apache Spark, Spark Connect and Sail.

`filesystem` reaches files without a session: local folders, object stores and git revisions.
"""
