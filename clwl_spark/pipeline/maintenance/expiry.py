"""Retention: delete the rows of old puts, and keep what routing needs to continue."""

from collections.abc import Iterator
from contextlib import nullcontext
from datetime import UTC, datetime
from typing import Final

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.delta.lake import Lake
from clwl_spark.errors import LakeStateError, UsageError
from clwl_spark.pipeline.hops.hop_batches import HopLog
from clwl_spark.pipeline.hops.hop_states import finished_batch
from clwl_spark.pipeline.hops.lakes import later_hops
from clwl_spark.pipeline.intake.backlog import count_backlog
from clwl_spark.pipeline.intake.new_messages import with_new_keys
from clwl_spark.pipeline.ledger.changes import forget, record, recorded
from clwl_spark.pipeline.ledger.one_runner import PATIENCE, exclusively
from clwl_spark.pipeline.maintenance.permissions import is_running
from clwl_spark.pipeline.maintenance.restate import all_stale_causes
from clwl_spark.settings import duration, moment
from clwl_spark.tables import DATA_CHANGES, HOPS, MESSAGES, OUTCOMES, REJECTED_MESSAGES
from clwl_spark.tables import columns as c
from clwl_spark.tables.journeys import CUT_OFF, ENDS, HOP
from clwl_spark.tables.moments import DAY, micros, moment_at
from clwl_spark.tables.runs import NEXT_PUT_TIME, ChangeKind

_EXPIRED_BY: Final = {
    # Messages go first: a message without an outcome could be routed a second time.
    "messages": c.PUT_TIME,
    "repeated_puts": c.PUT_TIME,
    "observed_routes": c.PUT_TIME,
    "observed_counts": "from_time",
    "outcomes": c.PUT_TIME,
    "rejected_messages": c.PUT_TIME,
    "hops": c.PUT_TIME,
    "saved_states": NEXT_PUT_TIME,
    "hop_saved_states": NEXT_PUT_TIME,
}


def read_expiry(given: str) -> datetime:
    """Return the start of the UTC day that a date, or an age such as 90d, falls on.

    Raises:
        UsageError: it is neither.
    """
    try:
        if "-" in given:
            time = moment(given if ":" in given else f"{given}T00:00:00Z")
        else:
            time = datetime.now(UTC) - duration(given)
    except (UsageError, OverflowError) as error:
        raise UsageError(
            f"--expire-before {given!r} is not valid. Specify a date such as 2026-06-30, or an "
            "age such as 90d"
        ) from error
    return moment_at(micros(time) // DAY * DAY)


def expire(lake: Lake, before: datetime, *, dry_run: bool = False) -> dict[str, int]:
    """Delete the rows of the puts before a time, and return their number by table.

    Raises:
        LakeBusyError: a routing run did not finish in time.
        LakeStateError: later outcomes still depend on those puts.
    """
    with nullcontext() if dry_run else exclusively(lake, PATIENCE):
        counts = {x: count for x in _tables(lake) if (count := _count_before(*x, before))}
        if counts:
            _refuse_unsettled(lake, before)
        if counts and not dry_run:
            for here, table in counts:
                here.check_deletable([table])
            lake.check_writable([DATA_CHANGES.name], deletes=True)
            earlier = recorded(lake, ChangeKind.EXPIRED)
            if all(x.put_time < before for x in earlier):
                record(lake, ChangeKind.EXPIRED, before, "clwl maintain --expire-before")
                forget(lake, earlier)
            forget(lake, [x for x in recorded(lake, ChangeKind.EARLY) if x.put_time < before])
            for here, table in counts:
                here.delete_before(table, _EXPIRED_BY[table], micros(before))
    return {here.name_of(table): count for (here, table), count in counts.items()}


def _tables(lake: Lake) -> Iterator[tuple[Lake, str]]:
    lakes = [lake, *later_hops(lake)]
    for table in _EXPIRED_BY:
        own = (x for x in lakes if x is lake or x.name_of(table) != table)
        yield from ((x, table) for x in own if x.exists(table))


def _count_before(lake: Lake, table: str, before: datetime) -> int:
    return _before(lake, table, before).count()


def _before(lake: Lake, table: str, before: datetime) -> DataFrame:
    return lake.read(table).where(F.col(_EXPIRED_BY[table]) < F.lit(before))


def _refuse_unsettled(lake: Lake, before: datetime) -> None:
    """Every put moves the round robin, so none may expire before it has been routed correctly."""
    log = HopLog.of(lake)
    command = f"route --hops {log.limit}" if log.depth else "route"
    stale = [x for x in all_stale_causes(lake) if x.since < before]
    if is_running(lake) or recorded(lake, ChangeKind.RESTATING):
        why = "a routing run has not finished"
    elif _has_unrouted(lake, before) or (log.depth and _has_unfollowed(lake, log, before)):
        why = "some of those messages are not routed yet"
    elif stale:
        why, command = f"their outcomes are stale ({stale[0].reason})", "restate"
    else:
        return
    raise LakeStateError(
        f"cannot expire the data before {before:%Y-%m-%d}: {why}. Run `clwl {command}` first"
    )


def _has_unrouted(lake: Lake, before: datetime) -> bool:
    if count_backlog(lake) == 0:
        return False
    waiting = _before(lake, MESSAGES.name, before)
    for table in (x.name for x in (OUTCOMES, REJECTED_MESSAGES) if lake.exists(x.name)):
        waiting = with_new_keys(waiting, _before(lake, table, before))
    return not waiting.isEmpty()


def _has_unfollowed(lake: Lake, log: HopLog, before: datetime) -> bool:
    if any(x.oldest < micros(before) for x in log.after(finished_batch(lake))):
        return True
    hops = _before(lake, HOPS.name, before)
    is_cut_off = (F.col(HOP) < log.limit) & F.col(ENDS).isin([x.value for x in CUT_OFF])
    if not hops.where(is_cut_off).isEmpty():
        return True
    return hops.where(F.col(HOP) == 1).count() < _count_before(lake, OUTCOMES.name, before)
