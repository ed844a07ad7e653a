"""Sessions, and everything that differs between Apache Spark, Spark Connect and Sail."""
