"""The two routing engines: the embedded engine with its worker processes, and Spark."""
