"""The periods that each queue manager's definitions cover. Source: SEMANTICS S11.

They cover from their own capture until the next. Dumps, tables and DataFrames all record in
`capture_log` what became of each queue manager, so one derivation serves all three.
"""

import json
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from datetime import datetime
from functools import cache
from math import inf
from operator import itemgetter
from typing import Final

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.counts.quarantined import quarantined_periods
from clwl_spark.lakehouse.coverage.captures import (
    Capture,
    captured_tables,
    newest_put,
    valid_captures,
)
from clwl_spark.lakehouse.coverage.pauses import (
    Deliveries,
    as_times,
    overdue_pauses,
    rounds_of,
)
from clwl_spark.lakehouse.coverage.periods import Hole, HoleKind, SourceKind, SourcePeriod
from clwl_spark.lakehouse.ingest.archive_index import read_skipped_captures
from clwl_spark.lakehouse.ingest.table_states import DEFINITION_TABLES, Absence
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.time_ranges import TimeRanges
from clwl_spark.lakehouse.stored_snapshots.capture_log import GAPS, QmgrCapture
from clwl_spark.mq.read.records import DISPUTES
from clwl_spark.rows import Row
from clwl_spark.settings import Settings
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.table_history import content_digest
from clwl_spark.spark.frames import has_row
from clwl_spark.tables import CAPTURE_LOG, INGEST_REJECTS, MESSAGES, QUEUES, SNAPSHOTS
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import format_timestamp

_ALL_QMGRS: Final = ""
_QMGRS: Final = "qmgrs"
_REMEDY_OF_PAUSES: Final = (
    "Supply the missing exports and run the job again. If such a pause is normal, state the "
    "longest one in the setting max_dump_age"
)
_IS_GAP: Final = pc.field("state").isin([state.value for state in GAPS])

Exports = dict[datetime, Row]
"""By time, the first snapshot that has an export, and the export's queue managers."""


def definition_periods(context: Context) -> Iterator[SourcePeriod]:
    """Yield each queue manager's periods, and the holes that concern all of them."""
    lake = context.lake
    if not lake.exists(SNAPSHOTS.name):
        return
    yield from _quarantined_captures(lake)
    yield from _skipped_captures(lake)
    captures = valid_captures(lake)
    if not captures:
        return
    log = _read_log(lake, captures)
    yield from _covered_periods(log, captures)
    yield from _gaps(log, captures)
    yield from _disputed_captures(lake, captures)
    yield from _stopped_exports(context, log, captures)


def _period(
    qmgr: str, since: datetime, until: datetime | None, hole: Hole | None = None
) -> SourcePeriod:
    return SourcePeriod(SourceKind.DEFINITIONS, qmgr, since, until, hole)


def _read_log(lake: Lake, captures: Sequence[Capture]) -> pa.Table:
    """Return the rows of `capture_log` of some captures, each with its capture's `position`."""
    log = lake.in_memory(CAPTURE_LOG.name)
    names = pa.array([capture.snapshot_id for capture in captures])
    log = log.append_column("position", pc.index_in(log[c.SNAPSHOT_ID], names))
    return log.filter(pc.field("position").is_valid())


def _covered_periods(log: pa.Table, captures: Sequence[Capture]) -> Iterator[SourcePeriod]:
    """Yield a period for each series of consecutive captures that have a queue manager whole."""
    whole = log.filter(~_IS_GAP & pc.field("captured_at").is_valid())
    for row in whole.group_by(c.QMGR).aggregate([("position", "list")]).to_pylist():
        positions = np.sort(row["position_list"])
        breaks = np.flatnonzero(np.diff(positions) > 1) + 1
        for series in np.split(positions, breaks):
            yield _period(row[c.QMGR], captures[series[0]].since, captures[series[-1]].until)


def _gaps(log: pa.Table, captures: Sequence[Capture]) -> Iterator[SourcePeriod]:
    """Yield a hole for each capture that lacks a queue manager, or has only a part of it."""
    for row in log.filter(_IS_GAP).to_pylist():
        capture = captures[row.pop("position")]
        gap = QmgrCapture.of(row)
        hole = Hole(HoleKind.CAPTURE_GAP, gap.describe(capture.since), gap.remedy())
        yield _period(gap.qmgr, capture.since, capture.until, hole)


def _quarantined_captures(lake: Lake) -> Iterator[SourcePeriod]:
    """Yield a hole for each quarantined capture that is not replaced. It is the hole's subject."""
    for head, span in quarantined_periods(snapshot_catalog(lake)):
        if span.since and span.since != span.until:
            name = head.snapshot_id
            remedy = f"Run `clwl validate --snapshot {name} --explain`, and correct the files"
            hole = Hole(HoleKind.QUARANTINED, f"snapshot {name} is quarantined", remedy, name)
            yield _period(_ALL_QMGRS, span.since, span.until, hole)


def _skipped_captures(lake: Lake) -> Iterator[SourcePeriod]:
    """Yield a hole for each capture of an archive that could not be read."""
    for capture in read_skipped_captures(lake):
        time = format_timestamp(capture.since, "seconds")
        reason = (
            f"the capture of {time} could not be read, so its puts have other definitions "
            f"({capture.problem})"
        )
        remedy = "Repair or remove the file, and run the job again"
        hole = Hole(HoleKind.CAPTURE_GAP, reason, remedy, time)
        yield _period(_ALL_QMGRS, capture.since, capture.until, hole)


def _disputed_captures(lake: Lake, captures: Sequence[Capture]) -> Iterator[SourcePeriod]:
    """Yield a hole for each capture whose files could be interpreted in two ways.

    Ingest records such a case in `ingest_rejects`: a disputed status, or a dump without a date.
    """
    rejects = lake.in_memory(INGEST_REJECTS.name, "text", DISPUTES).to_pylist()
    # In reverse order, a snapshot's first reject overwrites its others.
    rejects.sort(key=itemgetter("file", "line"), reverse=True)
    first_rejects = {reject[c.SNAPSHOT_ID]: reject for reject in rejects}
    for capture in captures:
        if reject := first_rejects.get(capture.snapshot_id):
            # The last sentence of the reject's reason is its remedy.
            reason, _, remedy = reject[c.REASON].rpartition(". ")
            remedy += ". Then run the job again"
            hole = Hole(HoleKind.CAPTURE_GAP, reason, remedy, reject["file"])
            yield _period(_ALL_QMGRS, capture.since, capture.until, hole)


def _stopped_exports(
    context: Context, log: pa.Table, captures: Sequence[Capture]
) -> Iterator[SourcePeriod]:
    """Yield a hole wherever dumps or a table came on a schedule, and puts lack an overdue export.

    A table is due at once if the others were exported without it.
    """
    lake = context.lake
    last_put = newest_put(lake)
    all_exports = table_exports(lake, captures) or _dump_exports(log, captures)
    is_same = _comparison_of_definitions(lake)
    for table, exports in all_exports.items():
        deliveries = _deliveries_of(exports, all_exports.values(), is_same, context.settings)
        for overdue in overdue_pauses(deliveries, context.settings, last_put):
            # A site that closes for a week has neither exports nor puts.
            times = TimeRanges.during(overdue.span)
            if deliveries.is_on_schedule(overdue.position) and has_row(
                lake.read_times(MESSAGES.name, times)
            ):
                last = format_timestamp(overdue.last, "seconds")
                what = f"exports of table '{table}'" if table else "dumps"
                reason = f"the {what} stop after {last}"
                hole = Hole(HoleKind.CAPTURES_STOPPED, reason, _REMEDY_OF_PAUSES, table)
                yield _period(_ALL_QMGRS, overdue.since, overdue.until, hole)


def _deliveries_of(
    exports: Exports,
    all_exports: Iterable[Exports],
    is_same: Callable[[str, str], bool],
    settings: Settings,
) -> Deliveries:
    times = sorted(exports)

    def repeats(position: int) -> bool:
        earlier = exports[times[position - 1]]
        later = exports[times[position]]
        return is_same(earlier[c.SNAPSHOT_ID], later[c.SNAPSHOT_ID])

    # Queue managers can be exported in turn, and some have no rows in this table.
    qmgrs = exports[times[-1]][_QMGRS]
    peers = rounds_of(
        as_times(sorted(time for time, export in others.items() if export[_QMGRS] & qmgrs))
        for others in all_exports
    )
    # Definitions rarely change, so even frequent exports may always pause for a weekend.
    return Deliveries(
        as_times(times), settings.max_dump_age, repeats, peers=[peers], learned_after=inf
    )


def _comparison_of_definitions(lake: Lake) -> Callable[[str, str], bool]:
    """Return a function that tells whether two snapshots have the same definitions."""

    @cache
    def digest(table: str, snapshot_id: str) -> str:
        rows = lake.in_memory(table, c.SNAPSHOT_ID, [snapshot_id])
        return content_digest(rows.drop_columns(c.SNAPSHOT_ID))

    # Most changes are to queues, so the other tables of snapshots that differ are rarely read.
    tables = (QUEUES.name, *DEFINITION_TABLES)
    return lambda old, new: (
        old == new or all(digest(table, old) == digest(table, new) for table in tables)
    )


def _dump_exports(log: pa.Table, captures: Sequence[Capture]) -> dict[str, Exports]:
    """Return the sets of dumps as the exports of a blank table, each at its newest dump's time."""
    # `has_footer` is null for definitions that are not from a dump.
    dumps = log.filter(pc.field("has_footer").is_valid() & pc.field("captured_at").is_valid())
    newest = dumps.group_by("position").aggregate([("captured_at", "max")]).sort_by("position")
    rows = newest.to_pylist()
    if not rows or rows[-1]["position"] != len(captures) - 1:
        return {}  # The configuration does not come as dumps, or no longer does.
    exports = {
        row["captured_at_max"]: {
            c.SNAPSHOT_ID: captures[row["position"]].snapshot_id,
            _QMGRS: set(),
        }
        for row in reversed(rows)
    }
    for capture in captures:
        for repeat in capture.repeats:
            if repeat.log and repeat.stated_times:
                export = {c.SNAPSHOT_ID: capture.snapshot_id, _QMGRS: set()}
                exports.setdefault(max(repeat.stated_times), export)
    return {"": exports}


def table_exports(lake: Lake, captures: Sequence[Capture]) -> dict[str, Exports]:
    """Return the exports of each table of definitions that can stop."""
    rows_by_snapshot = captured_tables(lake, DEFINITION_TABLES)
    if captures[-1].snapshot_id not in rows_by_snapshot:
        return {}
    exports: dict[str, Exports] = defaultdict(dict)
    for capture in captures:
        own = rows_by_snapshot.get(capture.snapshot_id, ())
        for records in (own, *(repeat.records for repeat in capture.repeats)):
            rows = sorted(records, key=itemgetter("captured_at"))
            newest = {row[c.TABLE]: row for row in rows if row[c.TABLE] in DEFINITION_TABLES}
            for table, row in newest.items():
                # A table without a time column shows no schedule. An empty one has no row that
                # could show a newer time, and neither has an unchanged history with an end column.
                is_empty = row["parts"] == "{}"
                if not row["fingerprint"] or is_empty or row["absence"] == Absence.DELETED:
                    exports.pop(table, None)
                elif row["captured_at"] not in exports[table]:
                    qmgrs = set(json.loads(row["parts"] or "{}"))
                    export = {c.SNAPSHOT_ID: capture.snapshot_id, _QMGRS: qmgrs}
                    exports[table][row["captured_at"]] = export
    return exports
