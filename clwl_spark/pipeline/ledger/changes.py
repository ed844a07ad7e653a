"""The table `data_changes`: changes to past data that routing cannot see in the other tables."""

import uuid
from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager
from datetime import UTC, datetime
from typing import NamedTuple

from clwl_spark.delta.lake import Lake
from clwl_spark.pipeline.ledger.clocks import credible_from
from clwl_spark.pipeline.ledger.one_runner import PATIENCE, exclusively
from clwl_spark.tables import DATA_CHANGES, RUNS
from clwl_spark.tables.moments import micros, moment_at
from clwl_spark.tables.runs import CHANGE_ID, ChangeKind


class Change(NamedTuple):
    """A row of `data_changes`."""

    change_id: str
    kind: str
    put_time: datetime
    reason: str
    recorded_at: datetime


def recorded(lake: Lake, *kinds: ChangeKind) -> list[Change]:
    """Return the changes of some kinds. An EARLY one is STALE once a snapshot covers its time."""
    rows = [Change(**x) for x in lake.in_memory(DATA_CHANGES.name).to_pylist()]
    if any(x.kind == ChangeKind.EARLY for x in rows):
        since = _credible_from(lake, rows)
        covered = {x for x in rows if x.kind == ChangeKind.EARLY and micros(x.put_time) >= since}
        rows = [x._replace(kind=ChangeKind.STALE.value) if x in covered else x for x in rows]
    return [x for x in rows if x.kind in kinds]


def _credible_from(lake: Lake, rows: Sequence[Change]) -> int:
    horizons = (x.put_time for x in rows if x.kind == ChangeKind.EXPIRED)
    return credible_from(lake, max(horizons, default=None))


def record_stale(lake: Lake, times: Collection[int], reason: str) -> None:
    """Record changes to the puts at some times, of which a wrong clock's must not hide the rest."""
    since = _credible_from(lake, recorded(lake, ChangeKind.EXPIRED))
    marks = [(ChangeKind.EARLY, moment_at(x)) for x in times if x < since]
    if later := [x for x in times if x >= since]:
        marks.append((ChangeKind.STALE, moment_at(min(later))))
    _append(lake, marks, reason)


def record(lake: Lake, kind: ChangeKind, put_time: datetime, reason: str) -> None:
    """Record a change. Call this before making it, so that a kill cannot hide it."""
    _append(lake, [(kind, put_time)], reason)


def _append(lake: Lake, marks: Sequence[tuple[ChangeKind, datetime]], reason: str) -> None:
    lake.create([DATA_CHANGES])
    rows = [Change(uuid.uuid4().hex, x.value, y, reason, datetime.now(UTC)) for x, y in marks]
    lake.append(DATA_CHANGES.name, lake.arrow_rows(DATA_CHANGES.name, rows))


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
