"""Why a lake's outcomes differ from those of a fresh lake with the same inputs, and since when.

Every `route` asks, so the answer comes from the ledger. `data_changes` has the changes to past data
that routing cannot see in the other tables.

A put outside the credible times comes from a wrong clock. It is routed or rejected like any other,
but it does not make other puts late or stale.
"""

import time
import uuid
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from datetime import UTC, datetime
from itertools import accumulate
from typing import Final, NamedTuple

import pyarrow.compute as pc
from pyspark.sql import functions as F

from clwl_spark.lakehouse.runs.progress import BATCH
from clwl_spark.lakehouse.runs.runs import finished_runs, last_restatement
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.time_ranges import END, TimeRanges, micros_or
from clwl_spark.lakehouse.store.unpublished import keep_previous_rows
from clwl_spark.lakehouse.stored_snapshots.listing import known_snapshots
from clwl_spark.mq.vocabulary import RejectError
from clwl_spark.rows import Row
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.tables import DATA_CHANGES, MESSAGES, REJECTED_MESSAGES, RUNS
from clwl_spark.tables import columns as c
from clwl_spark.tables.runs import CHANGE_ID, NEWEST_PUT_TIME, STALE_FROM, ChangeKind
from clwl_spark.tables.timestamps import (
    DAY,
    FIRST,
    LAST,
    SECOND,
    WRONG_CLOCK,
    format_timestamp,
    from_epoch_micros,
    to_epoch_micros,
)


def credible_from(lake: Lake, horizon: datetime | None) -> int:
    """Return the put time before which a message's timestamp is blamed on a wrong clock.

    It is the start of the first snapshot's day or, if later, a year before `horizon`, the time up
    to which messages were deleted.
    """
    snapshots = snapshot_catalog(lake, or_empty=True).refs
    first_day = snapshots[0].valid_from // DAY * DAY if snapshots else FIRST
    return first_day if horizon is None else max(first_day, to_epoch_micros(horizon) - WRONG_CLOCK)


def first_midnight_from(time: int) -> int:
    """Round a time up to a UTC midnight, where routing states are saved and restatements begin."""
    return (time + DAY - 1) // DAY * DAY


def credible_until(lake: Lake) -> int:
    """Return the put time after which a message's timestamp is blamed on a wrong clock.

    It is a year after now, or after the newest routed put if that is later.
    """
    newest = pc.max(lake.in_memory(RUNS.name, names=[NEWEST_PUT_TIME])[NEWEST_PUT_TIME]).as_py()
    newest_put = micros_or(newest, FIRST)
    now = int(time.time()) * SECOND
    return max(now, newest_put) + WRONG_CLOCK


class Change(NamedTuple):
    """A row of `data_changes`."""

    change_id: str
    kind: str
    put_time: datetime
    reason: str
    recorded_at: datetime


def recorded_changes(lake: Lake, *kinds: ChangeKind) -> list[Change]:
    """Return the logged changes of these kinds to past data, such as deletions of old messages.

    A change that was dated before all snapshots (EARLY) counts as STALE once one covers its time.
    """
    rows = lake.in_memory(DATA_CHANGES.name).to_pylist()
    early = [row for row in rows if row[c.KIND] == ChangeKind.EARLY]
    credible = credible_from(lake, expired_before(lake)) if early else LAST
    for row in early:
        if to_epoch_micros(row[c.PUT_TIME]) >= credible:
            row[c.KIND] = ChangeKind.STALE.value
    return [Change(**row) for row in rows if row[c.KIND] in kinds]


def expired_before(lake: Lake) -> datetime | None:
    """Return the put time before which `clwl maintain` has deleted the messages, if it has."""
    expiries = lake.in_memory(DATA_CHANGES.name, c.KIND, [ChangeKind.EXPIRED.value])
    return max(expiries[c.PUT_TIME].to_pylist(), default=None)


def record_stale(lake: Lake, times: Collection[int], reason: str) -> None:
    """Log in `data_changes` that the messages from the earliest of `times` on are stale.

    A time that is too early to be credible is logged separately as EARLY. It makes nothing stale
    unless a snapshot covers it later.
    """
    credible = credible_from(lake, expired_before(lake))
    marks = [
        (ChangeKind.EARLY, from_epoch_micros(put_time)) for put_time in times if put_time < credible
    ]
    credible_times = [put_time for put_time in times if put_time >= credible]
    if credible_times:
        marks.append((ChangeKind.STALE, from_epoch_micros(min(credible_times))))
    _append_changes(lake, marks, reason)


def record_change(lake: Lake, kind: ChangeKind, put_time: datetime, reason: str) -> None:
    """Log in `data_changes` that already routed data changes from a put time on.

    Call it before making the change, so that a kill cannot hide it.
    """
    _append_changes(lake, [(kind, put_time)], reason)


def _append_changes(lake: Lake, marks: Sequence[tuple[ChangeKind, datetime]], reason: str) -> None:
    rows = [
        Change(uuid.uuid4().hex, kind.value, put_time, reason, datetime.now(UTC))
        for kind, put_time in marks
    ]
    lake.append(DATA_CHANGES.name, lake.arrow_rows(DATA_CHANGES.name, rows))


def delete_changes(lake: Lake, changes: Sequence[Change]) -> None:
    if changes:
        lake.delete(DATA_CHANGES.name, CHANGE_ID, *(change.change_id for change in changes))


@contextmanager
def changing_messages(lake: Lake, since: datetime, reason: str) -> Iterator[None]:
    """Log that stored routing results are out of date, before a block changes their messages.

    Args:
        since: the earliest put_time that the block changes.
        reason: shown to the user, for example "bad.csv was unloaded".
    """
    # A lake that was never routed has no results that could become stale.
    if lake.count(RUNS.name):
        record_change(lake, ChangeKind.STALE, since, reason)
    keep_previous_rows(lake, [MESSAGES], TimeRanges.of([(to_epoch_micros(since), END)]))
    yield


ROUTED_LATE: Final = "messages or snapshots arrived after later puts were routed"
"""The reason of the causes that a run itself has found."""


class StaleCause(NamedTuple):
    """A reason to restate the puts from a time on."""

    since: datetime
    reason: str

    def to_json(self) -> dict[str, str]:
        return {"since": format_timestamp(self.since), "reason": self.reason}


def stale_causes(lake: Lake) -> list[StaleCause]:
    """Return why, and from which put time, stored routing results are out of date.

    The earliest comes first.
    """
    changes = recorded_changes(lake, ChangeKind.STALE, ChangeKind.RESTATING)
    causes = {StaleCause(change.put_time, change.reason) for change in changes}

    # Further causes follow from comparing the runs with today's snapshots.
    # A restatement answers for all earlier results, so the runs before it no longer matter.
    restated = last_restatement(lake)
    runs = [
        run for run in finished_runs(lake, NEWEST_PUT_TIME, STALE_FROM) if run[BATCH] >= restated
    ]
    if runs:
        causes.update(_late_causes(runs), _changed_snapshots(lake, runs), _covered_rejects(lake))

    time_by_reason = {change.reason: change.put_time for change in changes}
    causes.update(_ingested_again(lake, time_by_reason))
    return sorted(_from_horizon_on(lake, causes))


def _from_horizon_on(lake: Lake, causes: set[StaleCause]) -> set[StaleCause]:
    """Let a correction of the capture that is in force at the horizon apply to the remaining puts.

    Its own start is too early for a restatement, and so are the steps of its timeline.
    """
    expired = expired_before(lake)
    if not (causes and expired):
        return causes
    kept_from = to_epoch_micros(expired)
    ordered = snapshot_catalog(lake, or_empty=True).ordered
    starts = [
        head.valid_from
        for head in ordered
        if head.changed_tables is None and head.valid_from and head.valid_from < kept_from
    ]
    if not starts or starts.count(max(starts)) == 1:
        return causes
    start = from_epoch_micros(max(starts))
    if all(cause.since != start for cause in causes):
        return causes
    first_day = from_epoch_micros(first_midnight_from(kept_from))
    return {
        cause._replace(since=first_day) if start <= cause.since < first_day else cause
        for cause in causes
    }


def dropped_reason(snapshot_id: str) -> str:
    """Return the text "snapshot X was dropped", logged as why routing results are out of date."""
    return f"snapshot {snapshot_id} was dropped"


def _ingested_again(lake: Lake, time_by_reason: Mapping[str, datetime]) -> Iterator[StaleCause]:
    """Yield a cause for each snapshot that was dropped, and ingested again with an earlier start.

    The drop has marked the results as stale only from the old start on, so the time before that
    needs a cause of its own. `time_by_reason` has the put time of each row of `data_changes`, which
    for a drop is that old start.
    """
    if not time_by_reason:
        return
    for snapshot in snapshot_catalog(lake).refs:
        dropped_from = time_by_reason.get(dropped_reason(snapshot.snapshot_id))
        if dropped_from is not None and snapshot.valid_from < to_epoch_micros(dropped_from):
            reason = f"snapshot {snapshot.snapshot_id} was ingested again with an earlier start"
            yield StaleCause(from_epoch_micros(snapshot.valid_from), reason)


def _late_causes(runs: Sequence[Row]) -> list[StaleCause]:
    """Return a cause for each day that has late puts, starting at that day's earliest one.

    Each of the `runs` supplies only its earliest late put.
    """
    newest_first = sorted((run[STALE_FROM] for run in runs if run[STALE_FROM]), reverse=True)
    # Each day's earliest time comes last, and so is the one that the dict keeps.
    earliest_by_day = {since.date(): since for since in newest_first}
    return [StaleCause(since, ROUTED_LATE) for since in earliest_by_day.values()]


def _changed_snapshots(lake: Lake, runs: Sequence[Row]) -> Iterator[StaleCause]:
    """Yield a cause for each snapshot that was added or withdrawn after its puts were routed.

    Results are stale if a run lacked a snapshot that is valid now, or used one that no longer is.
    Either matters only if that run routed puts from the snapshot's `valid_from` on.
    """
    catalog = snapshot_catalog(lake)
    newest_by_batch = {
        run[BATCH]: to_epoch_micros(run[NEWEST_PUT_TIME]) for run in runs if run[NEWEST_PUT_TIME]
    }
    for group in known_snapshots(lake, runs[0][BATCH]):
        # Each run of a group knew the first n of its names, for some n. Item n is the newest put of
        # the runs that knew exactly n names, and then of those that knew at most n.
        by_count = [FIRST] * (len(group.names) + 1)
        for batch_id, count in group.counts.items():
            by_count[count] = max(by_count[count], newest_by_batch.get(batch_id, FIRST))
        up_to_count = list(accumulate(by_count, max))

        positions = {name: position for position, name in enumerate(group.names)}
        for head in catalog.ordered:
            # A run knew the snapshot only if it knew more names than this.
            names_before = positions.get(head.snapshot_id, len(group.names))
            if head.is_valid:
                change = "arrived"
                newest_put = up_to_count[names_before]
            else:
                change = "was withdrawn"
                newest_put = max(by_count[names_before + 1 :], default=FIRST)
            if head.valid_from is not None and newest_put > FIRST and head.valid_from <= newest_put:
                reason = f"snapshot {head.snapshot_id} {change} after later puts were routed"
                yield StaleCause(from_epoch_micros(head.valid_from), reason)


def _covered_rejects(lake: Lake) -> Iterator[StaleCause]:
    """Yield a reason to reroute messages rejected for lack of a snapshot, if one now exists."""
    snapshots = snapshot_catalog(lake).refs
    if not (snapshots and any(lake.in_memory(RUNS.name)["rejected"].to_pylist())):
        return
    put_time = F.unix_micros(c.PUT_TIME)
    covered_from = snapshots[0].valid_from
    is_covered = (F.col(c.ERROR) == RejectError.NO_SNAPSHOT.value) & (put_time >= covered_from)
    covered = lake.read_from(REJECTED_MESSAGES.name, {c.PUT_TIME: covered_from}).where(is_covered)
    if covered.isEmpty():
        return

    # No restatement could clear the rejection of a message that the user has deleted since.
    covered = covered.join(lake.read(MESSAGES.name), [c.QMGR, c.PUT_SEQ, c.PUT_TIME], "left_semi")
    ((first_put,),) = covered.agg(F.min(put_time)).collect()
    if first_put is not None:
        reason = "a snapshot now covers messages that were rejected"
        yield StaleCause(from_epoch_micros(first_put), reason)
