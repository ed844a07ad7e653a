"""Read when each queue manager's DISPLAY CHSTATUS was saved, as `ingest` has recorded it."""

import json
from collections import defaultdict
from typing import NamedTuple

from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.snapshots.table_source import column_tuples
from clwl_spark.tables import STATUS_SAVES
from clwl_spark.tables import columns as c


class Save(NamedTuple):
    """One file with a sender's channel status.

    Attributes:
        time: in microseconds.
        has_zone: False if that is a local time of an unknown zone, which is read as UTC.
        is_between_dumps: no dump was taken within an hour of it.
    """

    time: int
    has_zone: bool
    is_between_dumps: bool
    channels_down: int


def read_saves(lake: Lake) -> dict[str, list[Save]]:
    """Return each sender's first save of each hour, in order."""
    rows = lake.in_memory(STATUS_SAVES.name)
    saves: dict[str, list[Save]] = defaultdict(list)
    for qmgr, _, text in sorted(column_tuples(rows, c.QMGR, "day", "saves")):
        saves[qmgr] += map(Save._make, json.loads(text))
    return dict(saves)
