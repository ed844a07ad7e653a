"""Read and write the facts about a whole lake, such as its format and its time zone."""

import pyarrow as pa

from clwl_spark.store.lake import Lake
from clwl_spark.tables import LAKE_PROPERTIES


def read_property(lake: Lake, name: str) -> str | None:
    """Return a property of a lake; None if it has none of that name.

    The table is read once for all the properties that it has. A missing one is looked up each
    time, because another process may have stored it since.
    """
    if lake.is_stored and name not in lake.known_properties:
        rows = lake.in_memory(LAKE_PROPERTIES.name).to_pylist()
        lake.known_properties.update({row["name"]: row["value"] for row in rows})
    return lake.known_properties.get(name)


def write_property(lake: Lake, name: str, value: str) -> None:
    """Store a property of a lake in one commit, replacing any earlier value."""
    if not lake.exists(LAKE_PROPERTIES.name):
        lake.create([LAKE_PROPERTIES])
    schema = lake.declared_schema(LAKE_PROPERTIES.name)
    row = pa.table({"name": [name], "value": [value]}, schema)
    lake.replace(LAKE_PROPERTIES.name, row, "name", [name])
    lake.known_properties[name] = value
