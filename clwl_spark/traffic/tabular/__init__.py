"""Parse tables of puts in CSV, JSON, Parquet, Arrow and Excel, and convert their cells."""
