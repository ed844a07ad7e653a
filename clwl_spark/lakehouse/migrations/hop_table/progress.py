"""Keep the records of what is followed and what is missing right while old rows are rewritten."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from typing import Final

from clwl_spark.errors import LakeStateError
from clwl_spark.lakehouse.migrations.upgrade import Upgrade
from clwl_spark.lakehouse.restate.restate import preview
from clwl_spark.lakehouse.runs.horizon import first_put_time, horizon
from clwl_spark.lakehouse.runs.staleness import first_midnight_from, record_change, recorded_changes
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.marks import current_versions, read_mark, write_mark
from clwl_spark.tables import OUTCOMES, Table
from clwl_spark.tables.backlogs import HELD_MARKS
from clwl_spark.tables.runs import ChangeKind
from clwl_spark.tables.timestamps import FIRST, LAST, from_epoch_micros, to_epoch_micros

_REASON: Final = "an earlier release left the later hops incomplete"


def record_missing_hops(upgrade: Upgrade, first_put: int) -> None:
    """Record that the puts from a time on have to be restated; LAST = none have to."""
    if first_put == LAST:
        return
    lake = upgrade.lake
    since = max(first_put, first_put_time(lake.read(OUTCOMES.name)), first_whole_day(lake))
    changes = recorded_changes(lake, ChangeKind.RESTATING)
    if since == LAST or any(to_epoch_micros(change.put_time) <= since for change in changes):
        return
    start = from_epoch_micros(since)
    try:
        preview(lake, start)
    except LakeStateError:
        # The routing state of that time is gone, so no restatement could ever clear the record.
        upgrade.note(f"Some hops from {start:%Y-%m-%d} on are incomplete, and cannot be restated.")
        return
    record_change(lake, ChangeKind.RESTATING, start, _REASON)
    upgrade.note(f"The hops from {start:%Y-%m-%d} on are incomplete. Run `clwl restate`.")


def first_whole_day(lake: Lake) -> int:
    """Return the first midnight from which no message was deleted; FIRST if none was at all."""
    oldest = horizon(lake)
    return FIRST if oldest is None else first_midnight_from(to_epoch_micros(oldest))


@contextmanager
def keeping_waits(lake: Lake, table: Table) -> Iterator[None]:
    """Keep a commit to a table from making the held messages look out of date.

    They would be followed again, under newer rules. That is also all that a kill in between does.
    """
    mark = read_mark(lake, HELD_MARKS)
    if table.name not in mark.versions:
        yield
        return
    pending = mark.only([table]).outdated(lake)
    yield
    versions = {**mark.versions, **current_versions(lake, [table])}
    renewed = replace(mark, versions=versions, pending=pending, number=mark.number + 1)
    write_mark(lake, HELD_MARKS, renewed)
