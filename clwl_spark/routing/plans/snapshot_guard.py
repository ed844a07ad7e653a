"""Until a snapshot has plans anybody may change it, also while its first ones are made."""

from collections.abc import Iterable
from typing import Any

from clwl_spark.errors import OtherWriterError
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.tables import SNAPSHOTS
from clwl_spark.tables import columns as c

Written = dict[str, dict[str, Any]]
"""By snapshot, when it was written and whether that goes on; nothing of one that is not there."""


def as_written(lake: TableSource, snapshot_ids: Iterable[str]) -> Written:
    """What table `snapshots` says of some now."""
    names = (c.SNAPSHOT_ID, c.LOADED_AT, c.BEING_WRITTEN)
    wanted = [*snapshot_ids]
    found = lake.in_memory(SNAPSHOTS.name, c.SNAPSHOT_ID, wanted, names=names)
    rows = {x[c.SNAPSHOT_ID]: x for x in found.to_pylist()}
    return {x: rows.get(x, {}) for x in wanted}


def refuse_changed(lake: TableSource, read: Written) -> None:
    """Refuse to write what comes of snapshots that are not as they were read: it stays for good.

    Raises:
        OtherWriterError: one was changed meanwhile, or is being written.
    """
    now = as_written(lake, read)
    for name, then in read.items():
        if now[name] != then or then.get(c.BEING_WRITTEN):
            raise OtherWriterError(
                f"snapshot '{name}' of {lake.root} was being written by another process while "
                "clwl calculated routes from it. Nothing is lost; run the command again when "
                "that process has finished"
            )
