"""Find the periods whose definitions were missing, cut short, old or disputed.

A *capture* is the configuration as it was exported at one time, as dumps or as topology tables. A
*head* is a snapshot's row in `snapshots`. A table's *history* is the series of its captures.

Only a snapshot without a `base` is a capture. One with a base holds changes to another snapshot. A
head that `is_copy` repeats the first capture, to serve the puts before it.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import datetime, timedelta
from itertools import chain, pairwise, zip_longest
from operator import itemgetter
from typing import Final, cast

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.errors import first_names
from clwl_spark.mq.read.records import DISPUTES
from clwl_spark.pipeline.account.doubt import Doubt, DoubtKind
from clwl_spark.pipeline.account.inquiry import Inquiry
from clwl_spark.pipeline.ingest.archive_index import read_skipped_captures
from clwl_spark.pipeline.ingest.revisions import start_of
from clwl_spark.pipeline.snapshots.capture_log import GAPS, CaptureState, QmgrCapture, read_log
from clwl_spark.rows import Row
from clwl_spark.snapshots.catalog import SnapshotHead, snapshot_catalog
from clwl_spark.snapshots.table_history import content_digest
from clwl_spark.store.lake import Lake
from clwl_spark.tables import CAPTURE_LOG, INGEST_REJECTS, RUNS, SNAPSHOTS, TABLE_CAPTURES
from clwl_spark.tables import columns as c
from clwl_spark.tables.runs import NEWEST_PUT_TIME
from clwl_spark.tables.timestamps import format_timestamp
from clwl_spark.time_options import TimeSpan

_RECENT_CAPTURES: Final = 8
"""How many of the newest captures are used to find out how often captures usually come."""
_CAPTURES_OF_A_ROUTINE: Final = 3
"""It takes this many captures to show that they are exported on a schedule."""


def capture_gaps(inquiry: Inquiry) -> Iterator[Doubt]:
    """Yield the doubts about dumps that are missing, unreadable or contradictory."""
    yield from _missing_dumps(inquiry)
    yield from _skipped_captures(inquiry)
    yield from _disputed_captures(inquiry)


def _disputed_captures(inquiry: Inquiry) -> Iterator[Doubt]:
    """Yield a doubt for each snapshot whose files could be interpreted in two ways.

    Ingest records such a case in `ingest_rejects`: a disputed status, or a dump without a date.
    """
    lake = inquiry.whole_lake
    first_reject = _first_disputes(lake)
    if not first_reject:
        return
    heads = [head for head in snapshot_catalog(lake).valid if head.base is None]
    for head, start, end in _with_periods(heads):
        reject = first_reject.get(head.snapshot_id)
        if reject and TimeSpan(start, end).overlaps(inquiry.span):
            # The last sentence of the reject's reason is its remedy.
            detail, _, remedy = reject[c.REASON].rpartition(". ")
            remedy += ". Then run the job again"
            yield Doubt(DoubtKind.CAPTURE_GAP, detail, remedy, start, end, subject=reject["file"])


def _first_disputes(lake: Lake) -> dict[str, Row]:
    """Return, by snapshot, the first row of `ingest_rejects` that records a dispute."""
    # DISPUTES has the texts that mark such a reject.
    rejects = lake.in_memory(INGEST_REJECTS.name, "text", DISPUTES).to_pylist()
    # In reverse order, a snapshot's first reject overwrites its others.
    rejects.sort(key=itemgetter("file", "line"), reverse=True)
    return {reject[c.SNAPSHOT_ID]: reject for reject in rejects}


def _with_periods(
    heads: Sequence[SnapshotHead],
) -> Iterator[tuple[SnapshotHead, datetime, datetime | None]]:
    """Yield each snapshot with its start and its end. The last one has no end."""
    starts = [start_of(head) for head in heads]
    return zip_longest(heads, starts, starts[1:])


def _skipped_captures(inquiry: Inquiry) -> Iterator[Doubt]:
    """Yield a doubt for each capture of an archive that could not be read."""
    for capture in read_skipped_captures(inquiry.lake):
        time = format_timestamp(capture.since, "seconds")
        doubt = Doubt(
            DoubtKind.CAPTURE_GAP,
            f"the capture of {time} could not be read, so its puts have other definitions "
            f"({capture.problem})",
            "Repair or remove the file, and run the job again",
            capture.since,
            capture.until,
            time,
        )
        if doubt.span.overlaps(inquiry.span):
            yield doubt


def _missing_dumps(inquiry: Inquiry) -> Iterator[Doubt]:
    """Yield a doubt for each queue manager whose dump was missing or unusable.

    If several snapshots in a row lack it, they share one doubt that covers their whole period.

    A *gap* is a queue manager's row of `capture_log` whose state says what was wrong with its dump.
    """
    heads = _valid_captures(inquiry.lake)
    if not heads:
        return
    gaps_by_snapshot = _read_gaps(inquiry.lake)
    doubts_by_qmgr: dict[str, list[Doubt]] = defaultdict(list)
    for head, start, end in _with_periods(heads):
        for gap in gaps_by_snapshot[head.snapshot_id]:
            _add_gap(doubts_by_qmgr[gap.qmgr], gap, start, end)

    for doubts in doubts_by_qmgr.values():
        yield from (doubt for doubt in doubts if doubt.span.overlaps(inquiry.span))


def _read_gaps(lake: Lake) -> defaultdict[str, list[QmgrCapture]]:
    """Return the missing and unusable dumps, by snapshot."""
    gaps_by_snapshot = defaultdict(list)
    gap_states = [state.value for state in GAPS]
    for row in lake.in_memory(CAPTURE_LOG.name, "state", gap_states).to_pylist():
        gaps_by_snapshot[row[c.SNAPSHOT_ID]].append(QmgrCapture.of(row))
    return gaps_by_snapshot


def _add_gap(doubts: list[Doubt], gap: QmgrCapture, start: datetime, end: datetime | None) -> None:
    """Append a doubt about a missing dump to its queue manager's `doubts`.

    The snapshot that lacks the dump is in force from `start` to `end`. If the last doubt ends at
    `start`, the new one replaces it and covers both periods.
    """
    continues_last_doubt = doubts and doubts[-1].until == start
    since = doubts.pop().since if continues_last_doubt else start
    detail = gap.describe(start)
    doubts.append(Doubt(DoubtKind.CAPTURE_GAP, detail, _remedy(gap), since, end, gap.qmgr))


def stopped_captures(inquiry: Inquiry) -> Iterator[Doubt]:
    """Yield the doubts about dumps and topology tables that no longer arrive."""
    yield from _stopped_dumps(inquiry)
    yield from _stopped_tables(inquiry)


def _stopped_tables(inquiry: Inquiry) -> Iterator[Doubt]:
    """Yield a doubt for each regularly exported topology table whose next capture is overdue.

    A capture is overdue once the lake has a put from after the time when it was due.
    """
    lake = inquiry.whole_lake
    for table, captures in _recent_table_captures(lake).items():
        # A table that is exported only when it changes is never overdue.
        if not _is_routine(captures):
            continue
        last = max(captures)
        # A table that was empty at its last capture may still be. It then has no row that could
        # show a newer time.
        if captures[last] == content_digest(pa.table({})):
            continue
        due = last + _allowed_pause(inquiry, list(captures))
        doubt = Doubt(
            DoubtKind.CAPTURES_STOPPED,
            f"table '{table}' has no time after {format_timestamp(last, 'seconds')}",
            "Repair its export and run the job again, or raise the setting max_dump_age",
            due,
            subject=table,
        )
        newest_put = _newest_put(lake)
        if newest_put and newest_put > due and doubt.span.overlaps(inquiry.span):
            yield doubt


def _allowed_pause(inquiry: Inquiry, capture_times: Sequence[datetime]) -> timedelta:
    """Return how long after the last capture the next one becomes overdue.

    That is twice the longest pause between earlier captures, but at least `max_dump_age`.
    """
    longest_pause = max(later - earlier for earlier, later in pairwise(capture_times))
    return max(inquiry.context.settings.max_dump_age, 2 * longest_pause)


def _is_routine(captures: Mapping[datetime, str]) -> bool:
    """Return whether a table is exported on a schedule, and not only when it changes.

    That is so if some captures merely repeat the one before, or if all recent captures are about
    evenly spaced (SEMANTICS S10). `captures` maps each time to the digest of its content, in order.
    """
    repeats = sum(earlier == later for earlier, later in pairwise(captures.values()))
    if repeats >= _CAPTURES_OF_A_ROUTINE - 1:
        return True
    pauses = [later - earlier for earlier, later in pairwise(captures)]
    return len(captures) == _RECENT_CAPTURES and max(pauses) <= 2 * min(pauses)


def _recent_table_captures(lake: Lake) -> dict[str, dict[datetime, str]]:
    """Return the newest captures of each topology table, as {table: {time: content digest}}.

    The times are in order. Tables that are supplied without a time column are left out.
    """
    if not lake.exists(TABLE_CAPTURES.name):
        return {}
    heads = [head for head in _valid_captures(lake) if not head.is_copy]
    if not heads:
        return {}
    rows_by_snapshot = defaultdict(list)
    for row in lake.in_memory(TABLE_CAPTURES.name).to_pylist():
        rows_by_snapshot[row[c.SNAPSHOT_ID]].append(row)
    if not rows_by_snapshot[heads[-1].snapshot_id]:
        return {}  # The configuration does not come as tables, or no longer does.

    rows_in_order = chain.from_iterable(rows_by_snapshot[head.snapshot_id] for head in heads)
    return {
        table: dict(sorted(captures.items())[-_RECENT_CAPTURES:])
        for table, captures in sorted(_histories(rows_in_order).items())
    }


def _histories(rows: Iterable[Row]) -> dict[str, dict[datetime, str]]:
    """Turn rows of `table_captures`, oldest snapshot first, into {table: {time: digest}}."""
    histories: dict[str, dict[datetime, str]] = defaultdict(dict)
    for row in rows:
        has_time_column = bool(row["fingerprint"])
        if has_time_column:
            histories[row[c.TABLE]][row["captured_at"]] = row["digest"]
        else:  # The table's earlier times no longer show when its next capture is due.
            histories.pop(row[c.TABLE], None)
    return histories


def _newest_put(lake: Lake) -> datetime | None:
    """Return the time of the newest put that any run has routed; None if there is none."""
    times = lake.in_memory(RUNS.name, names=[NEWEST_PUT_TIME])[NEWEST_PUT_TIME]
    return cast("datetime | None", pc.max(times).as_py())


def _stopped_dumps(inquiry: Inquiry) -> Iterator[Doubt]:
    """Yield a doubt if dumps used to come regularly, and the next one is overdue.

    A dump is overdue once the lake has a put from after the time when it was due.
    """
    lake = inquiry.whole_lake
    # It takes several captures to show how often dumps come.
    heads = [head for head in _valid_captures(lake) if not head.is_copy][-_RECENT_CAPTURES:]
    if len(heads) < _CAPTURES_OF_A_ROUTINE:
        return
    dump_time_by_qmgr = _dump_times(lake, heads[-1].snapshot_id)
    newest_put = _newest_put(lake)
    if not (dump_time_by_qmgr and newest_put):
        return

    # New status can start a snapshot without new dumps, so the age is that of the dumps.
    newest_dump = max(dump_time_by_qmgr.values())
    due = newest_dump + _allowed_pause(inquiry, [start_of(head) for head in heads])
    doubt = Doubt(
        DoubtKind.CAPTURES_STOPPED,
        f"no dump of {first_names(sorted(dump_time_by_qmgr))} has come since "
        f"{format_timestamp(newest_dump, 'seconds')}",
        "Repair the export and run the job again, or raise the setting max_dump_age",
        due,
    )
    if newest_put > due and doubt.span.overlaps(inquiry.span):
        yield doubt


def _dump_times(lake: Lake, snapshot_id: str) -> dict[str, datetime]:
    """Return when each dated dump of a snapshot was taken, by queue manager."""
    # `has_footer` is None for definitions that did not come from a dump.
    return {
        capture.qmgr: capture.captured_at
        for capture in read_log(lake, snapshot_id).values()
        if capture.captured_at and capture.has_footer is not None
    }


def _valid_captures(lake: Lake) -> list[SnapshotHead]:
    """Return the valid snapshots that were ingested in full, and not as changes to a base.

    A snapshot with a base only inherits the gaps of that base.
    """
    if not (lake.exists(CAPTURE_LOG.name) and lake.exists(SNAPSHOTS.name)):
        return []
    return [head for head in snapshot_catalog(lake).valid if head.base is None]


def _remedy(gap: QmgrCapture) -> str:
    """Return what the user can do about a queue manager whose dump is missing or unusable."""
    # UNANSWERED means that `clwl collect` got no reply from it, so there is no file to supply.
    if gap.state == CaptureState.UNANSWERED:
        return f"Run `clwl collect` again. If {gap.qmgr} is retired, remove it from the inventory"
    return (
        f"Supply the dump and run the job again. If {gap.qmgr} no longer exists, run the job once "
        f"with `--retire {gap.qmgr}`. If it is dumped less often, add "
        f"`--set rarely_dumped={gap.qmgr}`. If its short or old dump is right, add "
        f"`--accept {gap.qmgr}`"
    )
