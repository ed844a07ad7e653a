"""IBM MQ itself, without frames: its words and ranges, the texts it prints, and its algorithm."""
