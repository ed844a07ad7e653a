"""Expire the rows of old puts and keep what routing needs to continue."""

from collections.abc import Sequence
from datetime import UTC, datetime, tzinfo
from typing import Final

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import LakeStateError, UsageError
from clwl_spark.lakehouse.backlogs.release import replacing_hops
from clwl_spark.lakehouse.route.hops.coverage import hop_limit, hops_missing_from
from clwl_spark.lakehouse.runs.intake.pending import count_backlog
from clwl_spark.lakehouse.runs.intake.stream import with_new_keys
from clwl_spark.lakehouse.runs.runs import is_running
from clwl_spark.lakehouse.runs.staleness import (
    delete_changes,
    record_change,
    recorded_changes,
    stale_causes,
)
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.time_ranges import TimeRanges
from clwl_spark.lakehouse.store.unpublished import hide_period
from clwl_spark.rows import without_empty
from clwl_spark.settings import parse_duration, parse_timestamp
from clwl_spark.tables import DATA_CHANGES, MESSAGES, OUTCOMES, REJECTED_MESSAGES
from clwl_spark.tables import columns as c
from clwl_spark.tables.changes import WRITER_COLUMNS
from clwl_spark.tables.days import from_local, round_down
from clwl_spark.tables.runs import NEXT_PUT_TIME, ChangeKind
from clwl_spark.tables.timestamps import DAY, FIRST, from_epoch_micros, to_epoch_micros

_EXPIRED_BY: Final = {
    # Messages go first: a message without an outcome could be routed a second time.
    "messages": c.PUT_TIME,
    "repeated_puts": c.PUT_TIME,
    "sightings": c.PUT_TIME,
    "pending_puts": c.PUT_TIME,
    "unit_ends": "ended_at",
    "closed_handles": "closed_at",
    "open_handles": "opened_at",
    "observed_routes": c.PUT_TIME,
    "observed_counts": "from_time",
    "outcomes": c.PUT_TIME,
    "rejected_messages": c.PUT_TIME,
    "load_rejects": "file_time",
    "previous_rows": c.PUT_TIME,
    "saved_states": NEXT_PUT_TIME,
}


def parse_expiry(text: str, zone: tzinfo = UTC) -> datetime:
    """Parse `--expire-before`, a date or an age such as 90d, into that day's start in `zone`."""
    try:
        # Only a date has a dash, and only a date with a time has a colon.
        if ":" in text:
            time = parse_timestamp(text)
        elif "-" in text:
            local = to_epoch_micros(parse_timestamp(f"{text}T00:00:00Z"))
            time = from_epoch_micros(from_local(local, zone))
        else:
            time = datetime.now(UTC) - parse_duration(text)
    except (UsageError, OverflowError) as error:
        raise UsageError(
            f"--expire-before {text!r} is not valid. Specify a date such as 2026-06-30, or an "
            "age such as 90d"
        ) from error
    return from_epoch_micros(round_down(to_epoch_micros(time), DAY, zone)).astimezone(zone)


def expire(lake: Lake, before: datetime, *, dry_run: bool = False) -> dict[str, int]:
    """Delete the messages put before a time, with their results; return the row counts by table.

    Raises:
        LakeStateError: later outcomes still depend on those puts.
    """
    tables = filter(lake.exists, _EXPIRED_BY)
    counts = without_empty({name: _rows_before(lake, name, before).count() for name in tables})

    if counts:
        _require_routed(lake, before)
        if not dry_run:
            _delete_before(lake, list(counts), before)
    return counts


def _delete_before(lake: Lake, tables: Sequence[str], before: datetime) -> None:
    """Record an expiry, and delete the rows before it from some tables."""
    lake.check_deletable(tables)
    lake.check_writable([DATA_CHANGES.name], deletes=True)
    _record_expiry(lake, before)

    end = to_epoch_micros(before)
    expired = TimeRanges.of([(FIRST + 1, end)])
    hide_period(lake, WRITER_COLUMNS, expired)
    # This also deletes the records of the messages of those times that waited for a channel.
    with replacing_hops(lake, expired, expires=True):
        for table in tables:
            lake.delete_before(table, _EXPIRED_BY[table], end)


def _record_expiry(lake: Lake, before: datetime) -> None:
    """Log the new horizon in `data_changes`, and delete the entries that it makes obsolete."""
    earlier_expiries = recorded_changes(lake, ChangeKind.EXPIRED)
    if all(expiry.put_time < before for expiry in earlier_expiries):
        record_change(lake, ChangeKind.EXPIRED, before, "clwl maintain --expire-before")
        delete_changes(lake, earlier_expiries)

    # An EARLY change is dated before all snapshots, and waits for one that covers its time. No put
    # before the horizon can be routed again, so it need not wait any more.
    early_changes = recorded_changes(lake, ChangeKind.EARLY)
    delete_changes(lake, [change for change in early_changes if change.put_time < before])


def _rows_before(lake: Lake, table: str, before: datetime) -> DataFrame:
    return lake.read(table).where(F.col(_EXPIRED_BY[table]) < F.lit(before))


def _require_routed(lake: Lake, before: datetime) -> None:
    """Raise if the messages before a time still need routing or restating, so cannot be deleted.

    Each message moves the round robin on, so deleting an unrouted one would change the results of
    later ones.
    """
    limit = hop_limit(lake)
    command = f"route --hops {limit}" if limit else "route"
    stale = [cause for cause in stale_causes(lake) if cause.since < before]
    # A RESTATING change says that hops are incomplete until a restatement has finished.
    if is_running(lake) or recorded_changes(lake, ChangeKind.RESTATING):
        why = "a routing run has not finished"
    elif _has_unrouted(lake, before) or hops_missing_from(lake, limit) < to_epoch_micros(before):
        why = "some of those messages are not routed yet"
    elif stale:
        why = f"their outcomes are stale ({stale[0].reason})"
        command = "restate"
    else:
        return
    raise LakeStateError(
        f"cannot expire the data before {before:%Y-%m-%d}: {why}. Run `clwl {command}` first"
    )


def _has_unrouted(lake: Lake, before: datetime) -> bool:
    """Return whether any message put before a time is neither routed nor rejected yet."""
    # This is cheap, and saves comparing keys if no message at all is waiting.
    if count_backlog(lake) == 0:
        return False
    waiting = _rows_before(lake, MESSAGES.name, before)
    for table in (OUTCOMES.name, REJECTED_MESSAGES.name):
        if lake.exists(table):
            waiting = with_new_keys(waiting, _rows_before(lake, table, before))
    return not waiting.isEmpty()
