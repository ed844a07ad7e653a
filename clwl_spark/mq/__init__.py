"""IBM MQ itself, without Spark: its attributes, MQSC, its output formats and its algorithm."""
