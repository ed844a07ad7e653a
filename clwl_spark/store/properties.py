"""Read and write the facts about a whole lake, such as its format and its time zone."""

from clwl_spark.store.format import FORMAT_PROPERTY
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


def read_migrated(lake: Lake, name: str) -> str | None:
    """Return a property that only a migration writes. Most lakes lack it, so it is read once."""
    # A migration writes the format last, so whoever has read that has read the property too.
    read_property(lake, FORMAT_PROPERTY)
    return lake.known_properties.get(name)


def write_property(lake: Lake, name: str, value: str) -> None:
    """Store a property of a lake in one commit, replacing any earlier value."""
    if not lake.exists(LAKE_PROPERTIES.name):
        lake.create([LAKE_PROPERTIES])
    row = lake.arrow_rows(LAKE_PROPERTIES.name, [(name, value)])
    lake.replace(LAKE_PROPERTIES.name, row, "name", [name])
    lake.known_properties[name] = value
