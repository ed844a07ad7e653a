"""The table `data_changes`: changes to past data that routing cannot see in the other tables."""

import uuid
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from datetime import UTC, datetime
from typing import NamedTuple

from clwl_spark.delta.lake import Lake
from clwl_spark.pipeline.ledger.one_runner import PATIENCE, exclusively
from clwl_spark.tables import DATA_CHANGES, RUNS
from clwl_spark.tables import columns as c
from clwl_spark.tables.runs import CHANGE_ID, ChangeKind


class Change(NamedTuple):
    """A row of `data_changes`."""

    change_id: str
    kind: str
    put_time: datetime
    reason: str
    recorded_at: datetime


def recorded(lake: Lake, *kinds: ChangeKind) -> list[Change]:
    """Return the changes of some kinds."""
    rows = lake.in_memory(DATA_CHANGES.name).to_pylist()
    return [Change(**x) for x in rows if x[c.KIND] in kinds]


def record(lake: Lake, kind: ChangeKind, put_time: datetime, reason: str) -> None:
    """Record a change. Call this before making it, so that a kill cannot hide it."""
    lake.create([DATA_CHANGES])
    row = Change(uuid.uuid4().hex, kind.value, put_time, reason, datetime.now(UTC))
    lake.append(DATA_CHANGES.name, lake.arrow_rows(DATA_CHANGES.name, [row]))


def forget(lake: Lake, changes: Sequence[Change]) -> None:
    """Delete changes that have been dealt with."""
    if changes:
        lake.delete(DATA_CHANGES.name, CHANGE_ID, *(x.change_id for x in changes))


@contextmanager
def changing_messages(lake: Lake, since: datetime, reason: str) -> Iterator[None]:
    """Keep routing out while the block deletes or updates messages, and mark the outcomes stale.

    Args:
        lake: the lake.
        since: the earliest put_time that the block changes.
        reason: shown to the user, for example "bad.csv was unloaded".

    Raises:
        LakeBusyError: a routing run did not finish in time.
    """
    with exclusively(lake, PATIENCE):
        if lake.count(RUNS.name):
            record(lake, ChangeKind.STALE, since, reason)
        yield
