"""The lake's own commands: the daily job, its steps, and maintenance. A module for each."""
