"""Built-in SQL questions and views, which run on both Spark and DuckDB."""
