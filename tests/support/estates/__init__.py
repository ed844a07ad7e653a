"""Invented MQ estates, as rows and as the files that MQ would write."""
