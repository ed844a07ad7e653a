"""Moved."""

from clwl_spark.tables.puts.cells import ReadOptions

__all__ = ["ReadOptions"]
