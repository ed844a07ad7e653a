"""The built-in SQL queries, which `clwl ask` and the daily job's summary run."""
