"""The captures of a lake, as the coverage of definitions and of status reads them."""

from collections.abc import Sequence
from datetime import datetime
from itertools import zip_longest
from operator import itemgetter
from typing import NamedTuple, cast

import pyarrow.compute as pc

from clwl_spark.lakehouse.ingest.revisions import start_of
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.stored_snapshots.repeats import Repeat, repeats_by_snapshot
from clwl_spark.rows import Row, group_by
from clwl_spark.snapshots.catalog import SnapshotHead, snapshot_catalog
from clwl_spark.tables import RUNS, TABLE_CAPTURES
from clwl_spark.tables import columns as c
from clwl_spark.tables.runs import NEWEST_PUT_TIME


class Capture(NamedTuple):
    """A valid snapshot of the whole estate, which is in force until the next."""

    snapshot_id: str
    since: datetime
    until: datetime | None
    repeats: Sequence[Repeat] = ()

    @property
    def times(self) -> list[datetime]:
        """When its content was captured."""
        return [self.since, *(repeat.start for repeat in self.repeats)]


def valid_captures(lake: Lake) -> list[Capture]:
    """Return the valid snapshots that were ingested in full, in order.

    One with a base only inherits the holes of that base, and a copy only serves earlier puts.
    """
    valid = snapshot_catalog(lake, or_empty=True).valid
    heads = [head for head in valid if not (head.base or head.is_copy)]
    repeats = repeats_by_snapshot(lake)
    return [
        Capture(
            head.snapshot_id,
            start_of(head),
            following and start_of(following),
            repeats.get(head.snapshot_id, ()),
        )
        for head, following in zip_longest(heads, heads[1:])
    ]


def whole_snapshots(lake: Lake) -> list[SnapshotHead]:
    """Return the valid snapshots that are not stored as changes to an earlier one, in order."""
    return [head for head in snapshot_catalog(lake).valid if head.changed_tables is None]


def captured_tables(lake: Lake, tables: Sequence[str]) -> dict[str, list[Row]]:
    """Return some tables' rows of `table_captures`, by snapshot. Only tables have any."""
    rows = lake.in_memory(TABLE_CAPTURES.name, c.TABLE, tables).to_pylist()
    return group_by(rows, itemgetter(c.SNAPSHOT_ID))


def newest_put(lake: Lake) -> datetime | None:
    """Return the time of the newest put that any run has routed; None if there is none."""
    times = lake.in_memory(RUNS.name, names=[NEWEST_PUT_TIME])[NEWEST_PUT_TIME]
    return cast("datetime | None", pc.max(times).as_py())
