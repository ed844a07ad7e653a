"""The periods that each queue manager's definitions cover. Source: SEMANTICS S11.

They cover from their own capture until the next. Dumps, tables and DataFrames all record in
`capture_log` what became of each queue manager, so one derivation serves all three.
"""

import json
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime, timedelta
from itertools import pairwise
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
    missed_export,
    newest_put,
    pauses_between,
    valid_captures,
)
from clwl_spark.lakehouse.coverage.periods import Hole, HoleKind, SourceKind, SourcePeriod
from clwl_spark.lakehouse.ingest.archive_index import read_skipped_captures
from clwl_spark.lakehouse.ingest.table_states import DEFINITION_TABLES, Absence
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.stored_snapshots.capture_log import GAPS, CaptureState, QmgrCapture
from clwl_spark.mq.read.records import DISPUTES
from clwl_spark.rows import Row
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.table_history import content_digest
from clwl_spark.tables import CAPTURE_LOG, INGEST_REJECTS, SNAPSHOTS
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import format_timestamp

_ALL_QMGRS: Final = ""
_RECENT_EXPORTS: Final = 8
"""How many of the newest exports show how often exports come."""
_EXPORTS_OF_A_ROUTINE: Final = 3
"""It takes this many exports to show that they come on a schedule."""
_IS_GAP: Final = pc.field("state").isin([state.value for state in GAPS])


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
        hole = Hole(HoleKind.CAPTURE_GAP, gap.describe(capture.since), _remedy(gap))
        yield _period(gap.qmgr, capture.since, capture.until, hole)


def _remedy(gap: QmgrCapture) -> str:
    qmgr = gap.qmgr
    # `clwl collect` got no reply from it, so there is no file to supply.
    if gap.state == CaptureState.UNANSWERED:
        return f"Run `clwl collect` again. If {qmgr} is retired, remove it from the inventory"
    if gap.state == CaptureState.REJECTED:
        return (
            "Correct the statement, which the table ingest_rejects shows, and run the job again. "
            f"If it does not matter, add `--accept {qmgr}`"
        )
    supply = "Supply the dump"
    accept = "If its short or old dump is right"
    if gap.is_from_tables:
        supply = f"Add the rows of {qmgr} to that export,"
        accept = "If only the absent objects were deleted"
    return (
        f"{supply} and run the job again. If {qmgr} no longer exists, run the job once with "
        f"`--retire {qmgr}`. If it is captured less often, add `--set rarely_dumped={qmgr}`. "
        f"{accept}, add `--accept {qmgr}`"
    )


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
    """Yield a hole if dumps or a table used to come on a schedule, and the next export is overdue.

    It is overdue once the lake has a put from after the time when it was due. A table is due at
    once if the others were exported without it.
    """
    lake = context.lake
    last_put = newest_put(lake)
    if not last_put:
        return
    all_exports = table_exports(lake, captures) or {"": _dump_exports(log, captures)}
    for table, exports in all_exports.items():
        times = sorted(exports)[-_RECENT_EXPORTS:]
        if len(times) < _EXPORTS_OF_A_ROUTINE:
            continue
        pauses = pauses_between(times)
        due = times[-1] + max(context.settings.max_dump_age, 2 * max(pauses))
        due = min([due, *_exports_without(times, exports, all_exports)])
        snapshot_ids = [exports[time][c.SNAPSHOT_ID] for time in times]
        if last_put <= due or not _is_routine(lake, snapshot_ids, pauses):
            continue
        last = format_timestamp(times[-1], "seconds")
        reason = f"table '{table}' has no time after" if table else "no dump has come since"
        remedy = "Repair the export and run the job again, or raise the setting max_dump_age"
        hole = Hole(HoleKind.CAPTURES_STOPPED, f"{reason} {last}", remedy, table)
        yield _period(_ALL_QMGRS, due, None, hole)


def _exports_without(
    times: Sequence[datetime],
    exports: Mapping[datetime, Row],
    all_exports: Mapping[str, Mapping[datetime, Row]],
) -> Iterator[datetime]:
    """Yield when the table with these `exports` was due, for each other that came without it."""
    for others in all_exports.values():
        if due := missed_export(times, sorted(others)):
            missed = others[max(time for time in others if time <= due)]
            # Queue managers can be exported in turn, and some have no rows in this table.
            if _qmgrs_of(missed) & _qmgrs_of(exports[times[-1]]):
                yield due


def _qmgrs_of(export: Row) -> set[str]:
    return set(json.loads(export["parts"] or "{}"))


def _dump_exports(log: pa.Table, captures: Sequence[Capture]) -> dict[datetime, Row]:
    """Return the first snapshot of each set of dumps, by the time of its newest dump."""
    # `has_footer` is null for definitions that are not from a dump.
    dumps = log.filter(pc.field("has_footer").is_valid() & pc.field("captured_at").is_valid())
    newest = dumps.group_by("position").aggregate([("captured_at", "max")]).sort_by("position")
    rows = newest.to_pylist()
    if not rows or rows[-1]["position"] != len(captures) - 1:
        return {}  # The configuration does not come as dumps, or no longer does.
    return {
        row["captured_at_max"]: {c.SNAPSHOT_ID: captures[row["position"]].snapshot_id}
        for row in reversed(rows)
    }


def table_exports(lake: Lake, captures: Sequence[Capture]) -> dict[str, dict[datetime, Row]]:
    """Return each export's first row of `table_captures`, for the tables that can stop."""
    rows_by_snapshot = captured_tables(lake, DEFINITION_TABLES)
    if captures[-1].snapshot_id not in rows_by_snapshot:
        return {}
    exports: dict[str, dict[datetime, Row]] = defaultdict(dict)
    for capture in captures:
        rows = sorted(rows_by_snapshot.get(capture.snapshot_id, ()), key=itemgetter("captured_at"))
        for table, row in {row[c.TABLE]: row for row in rows}.items():
            # A table without a time column shows no schedule. An empty one has no row that could
            # show a newer time, and neither has an unchanged history with an end column.
            if row["fingerprint"] and row["parts"] != "{}" and row["absence"] != Absence.DELETED:
                exports[table].setdefault(row["captured_at"], row)
            else:
                exports[table].clear()
    return exports


def _is_routine(lake: Lake, snapshot_ids: Sequence[str], pauses: Sequence[timedelta]) -> bool:
    """Return whether exports come on a schedule, and not only when the configuration changes.

    That is so if all recent ones are about evenly spaced, or if one merely repeats the one before.
    """
    if len(snapshot_ids) == _RECENT_EXPORTS and max(pauses) <= 2 * min(pauses):
        return True
    digests: dict[str, list[str]] = {name: [] for name in snapshot_ids}
    for table in DEFINITION_TABLES:
        rows = lake.in_memory(table, c.SNAPSHOT_ID, snapshot_ids)
        for name, by_table in digests.items():
            own_rows = rows.filter(pc.field(c.SNAPSHOT_ID) == name).drop_columns(c.SNAPSHOT_ID)
            by_table.append(content_digest(own_rows))
    return any(earlier == later for earlier, later in pairwise(digests.values()))
