"""The format that a lake stores as one of its properties."""

from typing import Final

from clwl_spark.tables import LOADS, RUNS, SNAPSHOTS

FORMAT: Final = 12
"""The format of the lakes that this release reads and writes."""
FORMAT_PROPERTY: Final = "format"
HISTORY: Final = (SNAPSHOTS, LOADS, RUNS)
"""A lake has its format before any of these tables has a row."""
