"""Decide whether a queue manager's rows that only some tables lack were deleted, or are missing."""

from collections.abc import Collection
from typing import Final, NamedTuple

import pyarrow as pa

from clwl_spark.lakehouse.backlogs.channels import DOWN
from clwl_spark.snapshots.table_source import select_rows
from clwl_spark.tables import CLUSTER_CHANNELS, QUEUE_MANAGERS, QUEUES
from clwl_spark.tables import columns as c

DEFINING: Final = (QUEUE_MANAGERS.name, CLUSTER_CHANNELS.name, QUEUES.name)
"""The tables without which a snapshot would refuse the puts."""


class PartialExport(NamedTuple):
    """An export that has lost all of a queue manager's rows in some DEFINING tables.

    Attributes:
        lost: those tables.
        present: the DEFINING tables in which it has rows of the queue manager.
        has_other_queues: its table of queues is not empty.
        shares_queues: the queue manager has cluster queues.
        is_unreachable: a channel to it is down, so the export may have failed to reach it too.
    """

    lost: Collection[str]
    present: Collection[str]
    has_other_queues: bool
    shares_queues: bool
    is_unreachable: bool

    @property
    def is_deletion(self) -> bool:
        """Whether the queue manager has only lost its last queue, or has left its clusters."""
        if self.is_unreachable:
            return False
        if set(self.lost) == {QUEUES.name}:
            return CLUSTER_CHANNELS.name in self.present and self.has_other_queues
        if set(self.lost) == {CLUSTER_CHANNELS.name}:
            return QUEUES.name in self.present and not self.shares_queues
        return False


def channels_down_to(status: pa.Table) -> set[str]:
    """Return the queue managers to which some rows of `channel_status` show a channel down."""
    return _of_channels_down(status, c.REMOTE_QMGR)


def senders_in_outage(status: pa.Table) -> set[str]:
    """Return the queue managers on which some rows of a status table show a channel down."""
    return _of_channels_down(status, c.QMGR)


def _of_channels_down(status: pa.Table, column: str) -> set[str]:
    return set(select_rows(status, c.STATUS, DOWN)[column].to_pylist())
