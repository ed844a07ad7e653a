"""Moved."""

from clwl_spark.tables.puts.mapping import COUNT, PUT_DATE, FieldMapping, parse_map_options

__all__ = ["COUNT", "PUT_DATE", "FieldMapping", "parse_map_options"]
