"""Convert MQ's own records (activity trace, events, statistics) into rows of the lake's tables."""
