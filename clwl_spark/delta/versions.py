"""Which version of each table a lake has, told without Spark: what an answer is worked out from."""

from collections.abc import Iterable, Sequence

from deltalake.exceptions import DeltaError

from clwl_spark.delta.backends import identity_of
from clwl_spark.delta.lake import Lake
from clwl_spark.delta.protocol import log_state
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.snapshots.table_source import TableSource

Versions = tuple[tuple[str, int] | None, ...]
"""(Delta's id of the table, version) by table; None = no such table.

The id tells a table from another one that was made at the same place.
"""

States = tuple[tuple[object, ...] | None, ...]
"""As `Versions`, with what tells the logs of two copies of a table apart."""


def versions_of(lake: TableSource, tables: Iterable[str]) -> Versions | None:
    """The newest versions of tables.

    Args:
        lake: the lake.
        tables: names.

    Returns:
        (tables,) versions; None where only Spark can tell: in a catalog, elsewhere than
        where this process reads, or of tables that delta-rs does not know how to read.
    """
    if isinstance(lake, Snapshot):
        return versions_of(lake.source, tables)
    if not isinstance(lake, Lake) or lake.memory is not None:  # Tables in memory never change.
        return tuple(None for _ in tables)
    if not lake.is_here:
        return None
    try:
        return tuple(identity_of(lake.path(table)) for table in tables)
    except (DeltaError, OSError):
        return None


def states_of(lake: TableSource, tables: Sequence[str]) -> States | None:
    """As `versions_of`, for what is kept while somebody may put another lake in this one's place.

    Copies of a table have its id, and come to the same version by other commits.
    """
    if isinstance(lake, Snapshot):
        return states_of(lake.source, tables)
    versions = versions_of(lake, tables)
    if versions is None or not isinstance(lake, Lake):
        return versions
    return tuple(
        version and (*version, *log_state(lake.path(table), version[1]))
        for table, version in zip(tables, versions, strict=True)
    )
