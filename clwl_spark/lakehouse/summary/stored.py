"""Keep the tables behind the views `doubts` and `coverage` current, for readers that have only SQL.

There are two groups of doubts. Those of LAKE_FINDERS are cheap, and are found again for all time
whenever doubts are stored. Those of PERIOD_FINDERS are found only for one period, so the stored
ones of other periods have to be kept.
"""

from collections.abc import Hashable, Iterable, Iterator, Sequence
from dataclasses import asdict
from datetime import UTC, datetime
from operator import itemgetter
from typing import Final

import pyarrow as pa
from pyspark.sql import DataFrame, SparkSession

from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.coverage.periods import SourceKind, SourcePeriod
from clwl_spark.lakehouse.events.periods import snapshot_periods
from clwl_spark.lakehouse.findings.feed_days import times_of_spans
from clwl_spark.lakehouse.findings.marks import mark_due
from clwl_spark.lakehouse.runs.horizon import horizon
from clwl_spark.lakehouse.runs.stated_handles import are_handles_stated
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.time_ranges import NEVER, TimeRanges
from clwl_spark.lakehouse.stored_snapshots.repeats import last_confirmed
from clwl_spark.lakehouse.summary.doubt import Doubt, DoubtKind, of_kind
from clwl_spark.lakehouse.summary.inquiry import Inquiry
from clwl_spark.lakehouse.summary.missing_puts import check_volumes
from clwl_spark.lakehouse.summary.reading import LAKE_FINDERS, PERIOD_FINDERS, find_doubts
from clwl_spark.lakehouse.summary.unplaced import CHANGE_DOUBTS, open_changes
from clwl_spark.rows import Row, group_by
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.spark.frames import frame_from_arrow
from clwl_spark.tables import SNAPSHOTS, STORED_COVERAGE, STORED_DOUBTS
from clwl_spark.tables import columns as c
from clwl_spark.tables.account import FOUND_AT, IS_ABOUT_WAIT
from clwl_spark.tables.timestamps import from_epoch_micros
from clwl_spark.time_options import TimeSpan

_MAKE_HARM_A_GUESS: Final = (DoubtKind.CAPTURE_GAP, DoubtKind.CAPTURES_STOPPED)
_OF_CHOICES: Final = (DoubtKind.UNKNOWN_CHOICE, DoubtKind.UNSTATED_HANDLES)


def stored_doubts(lake: Lake) -> dict[Doubt, datetime]:
    """Return the stored doubts about a lake's period, each with the time when it was found."""
    doubts = {}
    for row in lake.in_memory(STORED_DOUBTS.name).to_pylist():
        doubt = Doubt.from_row(row)
        if doubt.span.overlaps(lake.span):
            doubts[doubt] = row[FOUND_AT]
    return doubts


def store_doubts(
    inquiry: Inquiry, new_doubts: Sequence[Doubt], changed: TimeSpan | None = None
) -> dict[Doubt, datetime]:
    """Store the doubts that an inquiry has found, and delete those whose cause has ended.

    Args:
        new_doubts: the doubts that the inquiry has found about its own period.
        changed: another period, whose doubts about changed definitions are found again too.

    Returns:
        All of the lake's doubts, each with the time when it was first found.
    """
    lake = inquiry.whole_lake
    stored = stored_doubts(lake)
    doubts = _all_doubts(inquiry, stored, new_doubts, changed)
    # Without any doubts, the horizon need not be read. Of several with one key, the last is kept.
    retained = TimeSpan(horizon(lake) if doubts else None)
    by_key = {doubt.key: doubt for doubt in doubts if doubt.span.overlaps(retained)}
    now = datetime.now(UTC)
    first_found = {doubt.key: found_at for doubt, found_at in stored.items()}
    current = {doubt: first_found.get(key, now) for key, doubt in by_key.items()}
    if current != stored:
        rows = [asdict(doubt) | {FOUND_AT: found_at} for doubt, found_at in current.items()]
        table = pa.Table.from_pylist(rows, lake.arrow_schema(STORED_DOUBTS.name))
        mark_due(lake, _changed_times(_of_days(stored), _of_days(current)))
        lake.overwrite(STORED_DOUBTS.name, table)
    store_coverage(lake, inquiry.coverage)
    return current


def store_coverage(lake: Lake, periods: Sequence[SourcePeriod]) -> None:
    """Replace the rows behind the view `coverage`."""
    rows = [period.to_row() for period in periods]
    table = pa.Table.from_pylist(rows, lake.arrow_schema(STORED_COVERAGE.name))
    # A hole in the status can come to light days later. It is a doubt only where puts needed it.
    before = lake.in_memory(STORED_COVERAGE.name).to_pylist()
    if table.to_pylist() != before:
        mark_due(lake, _changed_times(_status_holes(before), _status_holes(rows)))
        lake.overwrite(STORED_COVERAGE.name, table)


def _of_days(doubts: Iterable[Doubt]) -> Iterator[tuple[Hashable, TimeSpan]]:
    """Yield the subject and the time of each doubt that a day's own findings depend on."""
    for doubt in of_kind(doubts, *PERIOD_FINDERS, *_MAKE_HARM_A_GUESS):
        yield (doubt.kind, doubt.qmgr, doubt.subject), doubt.span


def _status_holes(rows: Iterable[Row]) -> Iterator[tuple[Hashable, TimeSpan]]:
    for row in rows:
        if row[c.KIND] == SourceKind.STATUS and not row["is_covered"]:
            yield (row[c.SOURCE], row[c.CHANNEL] or ""), TimeSpan(row["since"], row["until"])


def _changed_times(
    before: Iterable[tuple[Hashable, TimeSpan]], after: Iterable[tuple[Hashable, TimeSpan]]
) -> TimeRanges:
    """Return the times that some subject has gained or lost."""
    old, new = (group_by(pairs, itemgetter(0)) for pairs in (before, after))
    changed = NEVER
    for subject in {*old, *new}:
        old_times = times_of_spans(span for _, span in old.get(subject, ()))
        new_times = times_of_spans(span for _, span in new.get(subject, ()))
        changed |= (old_times & ~new_times) | (new_times & ~old_times)
    return changed


def _all_doubts(
    inquiry: Inquiry, stored: Iterable[Doubt], new_doubts: Sequence[Doubt], changed: TimeSpan | None
) -> list[Doubt]:
    """Return the complete list of doubts to store after an inquiry.

    It has the `stored` doubts that the inquiry could not check, its `new_doubts` about its own
    period, and the cheap kinds, found again for all time. If `changed` is a period, its doubts
    about changed definitions are found again too.
    """
    unchecked = [doubt for doubt in stored if _was_not_checked(doubt, inquiry)]
    unchecked = _without_ended_waits(inquiry.context, unchecked)
    if changed:
        unchecked = [
            doubt
            for doubt in unchecked
            if doubt.kind not in CHANGE_DOUBTS or not doubt.span.overlaps(changed)
        ]
        of_period = Inquiry(inquiry.context.for_all_time().during(changed))
        unchecked += find_doubts(of_period, CHANGE_DOUBTS, is_stored=True)
    period_doubts = of_kind(new_doubts, *PERIOD_FINDERS)
    # This inquiry has no period. It reuses the volume check, which would need weeks of counts.
    all_time = Inquiry(
        inquiry.context.for_all_time(),
        inquiry.runs,
        volume_doubts=inquiry.volume_doubts,
        known_coverage=inquiry.coverage,
    )
    return [*unchecked, *period_doubts, *find_doubts(all_time, LAKE_FINDERS, is_stored=True)]


def _without_ended_waits(context: Context, doubts: Sequence[Doubt]) -> list[Doubt]:
    """Leave out the doubts about messages that would have arrived by now on any of their routes.

    The simulation sent those messages elsewhere, so no stored result changes when the outage ends.
    """
    waits = [doubt for doubt in doubts if doubt.is_about_wait]
    if not waits:
        return list(doubts)
    period = context.for_all_time().during(times_of_spans(doubt.span for doubt in waits).hull)
    remaining = find_doubts(Inquiry(period), _OF_CHOICES, is_stored=True)

    def remains(doubt: Doubt) -> bool:
        return any(
            (each.qmgr, each.subject) == (doubt.qmgr, doubt.subject)
            and each.span.overlaps(doubt.span)
            for each in remaining
        )

    return [doubt for doubt in doubts if not doubt.is_about_wait or remains(doubt)]


def _was_not_checked(doubt: Doubt, inquiry: Inquiry) -> bool:
    """Return whether a stored doubt can still hold even if the inquiry did not find it."""
    # The other kinds are always found again for all time.
    if doubt.kind not in PERIOD_FINDERS:
        return False
    # The statement settles these for all time.
    if doubt.kind == DoubtKind.UNSTATED_HANDLES and are_handles_stated(inquiry.lake):
        return False
    # An inquiry about some runs ignores other runs' puts. Any other covers its own period, so it
    # has checked a doubt only if the doubt lies completely within that.
    return inquiry.only_runs or (doubt.span & inquiry.span) != doubt.span


def refresh_doubts(inquiry: Inquiry) -> dict[Doubt, datetime]:
    """Find the doubts about a period, and pass them to `store_doubts`."""
    # Without this, the doubts about missing puts would only be copied from the stored ones.
    inquiry = check_volumes(inquiry)
    # With `is_stored`, a check that fails raises its error, and so erases no stored doubt.
    doubts = find_doubts(inquiry, is_stored=True)
    return store_doubts(inquiry, doubts)


def refresh_lake_doubts(context: Context) -> None:
    """Store the doubts that need no puts, and those that the newest capture casts on its past."""
    if not context.lake.exists(SNAPSHOTS.name):
        return
    refs = snapshot_catalog(context.lake).refs
    newest = TimeSpan(
        from_epoch_micros(last_confirmed(context.lake, refs[-1].valid_from)) if refs else None
    )
    # With `only_runs` and no runs, the inquiry covers no puts, so it erases no doubt about any.
    inquiry = Inquiry(context.during(newest), only_runs=True)
    store_doubts(inquiry, (), unjudged_before(inquiry, ingested=None))


def unjudged_before(inquiry: Inquiry, ingested: str | None) -> TimeSpan | None:
    """Return an earlier period whose doubts have to be found again; None if there is none.

    The job's capture, `ingested`, may show a change without saying when it was made. That puts the
    results since the previous capture in doubt. The result is the part of that time before the
    period of the verdict.
    """
    times = {}
    for period in snapshot_periods(inquiry.whole_lake).values():
        start = period.start
        for repeat in period.repeats:
            times[repeat.name] = (start, repeat.valid_from)
            start = repeat.valid_from
        if period.next:
            times[period.next.snapshot_id] = (start, period.end)
    if not (times and inquiry.span.since):
        return None
    # Take the period that the job's capture ends, or else the last one that has ended.
    start, end = times.get(ingested or "") or list(times.values())[-1]
    since = from_epoch_micros(start)
    until = min(from_epoch_micros(end), inquiry.span.since)
    # With a status in between, the previous definitions are older than the previous snapshot.
    open_since = min((gap.since for gap in open_changes(inquiry)), default=since)
    if open_since < min(since, inquiry.span.since):
        return TimeSpan(open_since, inquiry.span.since)
    return TimeSpan(since, until) if since < until else None


def doubts_frame(spark: SparkSession, doubts: Sequence[Doubt]) -> DataFrame:
    """Return some doubts as rows of the view `doubts`."""
    shown = [name for name in STORED_DOUBTS.names if name not in (FOUND_AT, IS_ABOUT_WAIT)]
    schema = STORED_DOUBTS.arrow(shown)
    return frame_from_arrow(spark, pa.Table.from_pylist([*map(asdict, doubts)], schema))
