"""Find the queue managers among the values of --accept. The others are keys, or names of puts."""

import re
from collections.abc import Collection
from typing import Final

from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.tables import CAPTURE_LOG, CLUSTER_CHANNELS, QUEUE_MANAGERS
from clwl_spark.tables import columns as c

_NOT_IN_QMGR_NAME: Final = re.compile(r"[@*=:]")


def bare_names(values: Collection[str]) -> list[str]:
    """Select the values of --accept that could name a queue manager."""
    # Keys and patterns have characters that no queue manager's name can have.
    return [value for value in values if not _NOT_IN_QMGR_NAME.search(value)]


def queue_managers_among(lake: Lake, values: Collection[str]) -> set[str]:
    """Return those values of --accept that name a queue manager, including a retired one."""
    names = set(bare_names(values))
    found: set[str] = set()
    for table in (CAPTURE_LOG, QUEUE_MANAGERS, CLUSTER_CHANNELS):
        if names - found:
            rows = lake.in_memory(table.name, c.QMGR, sorted(names - found), names=[c.QMGR])
            found.update(rows[c.QMGR].unique().to_pylist())
    return found
