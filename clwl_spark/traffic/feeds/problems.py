"""Keep a feed's rows in `load_problems`. A delivery ends the earlier problems of its period.

A "feed" is a named source of puts, and a "delivery" has all its puts for a period. A feed's
problems have its `label` in place of a file name, and apply from SINCE until UNTIL. An "overlap" is
a doubt that some puts may count twice. It has the other load's ID in REPEATS, and that load's name
in REASON.
"""

import hashlib
from collections import Counter
from collections.abc import Iterator, Sequence

import pyarrow as pa

from clwl_spark.pipeline.views.kept_columns import read_kept_types
from clwl_spark.rows import Row
from clwl_spark.store.lake import Lake
from clwl_spark.store.time_ranges import TimeRanges
from clwl_spark.tables import LOAD_PROBLEMS, LOAD_REJECTS, MESSAGES, loading
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import LoadProblem
from clwl_spark.tables.timestamps import from_epoch_micros
from clwl_spark.time_options import TimeSpan
from clwl_spark.traffic.compare.equal_puts import note_equal_puts
from clwl_spark.traffic.compare.problems import Problems
from clwl_spark.traffic.feeds.model import Delivery
from clwl_spark.traffic.feeds.stored import StoredPeriod
from clwl_spark.traffic.loaded.feed_period import FeedPeriod
from clwl_spark.traffic.loaded.ledger import NewPart, RecordTimes, derive_load_id, load_transaction
from clwl_spark.traffic.model import CountedFrame, LoadFile, Overlap
from clwl_spark.traffic.write.writing import write_rejects


def store_problems(
    lake: Lake, period: FeedPeriod, current: Sequence[Row], kinds: Sequence[LoadProblem]
) -> None:
    """Replace a feed's stored problems of some `kinds` in a period with `current`.

    An earlier problem that reaches beyond the period is kept for the time outside it.
    """
    problems = Problems.read(lake)
    earlier = [
        row for row in problems.stored if row[loading.FILE] == period.label and row[c.KIND] in kinds
    ]
    remaining = [part for row in earlier for part in _parts_outside(row, period)]
    _write_difference(problems, earlier, [*remaining, *current])


def _write_difference(problems: Problems, earlier: Sequence[Row], rows: Sequence[Row]) -> None:
    """Replace the `earlier` problems by `rows`, writing only those that differ.

    The new ones are appended before the old ones are deleted, so a kill cannot hide a problem.
    """
    lake = problems.lake
    wanted = {row[loading.PROBLEM_ID]: row for row in rows}
    known = {row[loading.PROBLEM_ID] for row in earlier}
    new = [row for problem_id, row in wanted.items() if problem_id not in known]
    if new:
        lake.create([LOAD_PROBLEMS])
        schema = lake.arrow_schema(LOAD_PROBLEMS.name)
        lake.append(LOAD_PROBLEMS.name, pa.Table.from_pylist(new, schema))
    problems.delete([row for row in earlier if row[loading.PROBLEM_ID] not in wanted])


def _parts_outside(problem: Row, period: FeedPeriod) -> Iterator[Row]:
    """Yield what remains of a problem when a period is cut out of its time."""
    times = TimeRanges.during(TimeSpan(problem[loading.SINCE], problem[loading.UNTIL]))
    # `&` is the intersection of two sets of times, and `~` the complement.
    if not times & period.times:
        yield problem
        return
    for span in (times & ~period.times).spans():
        yield _with_problem_id({**problem, loading.SINCE: span.since, loading.UNTIL: span.until})


def _with_problem_id(problem: Row) -> Row:
    """Add a problem_id that is derived from the row, so that a retry gets the same one."""
    names = (
        loading.LOAD_ID,
        c.KIND,
        loading.ROWS,
        c.REASON,
        loading.REPEATS,
        loading.SINCE,
        loading.UNTIL,
    )
    identity = " ".join(str(problem.get(name)) for name in names)
    return {**problem, loading.PROBLEM_ID: derive_load_id(_digest(identity))}


def _digest(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()


def _problem(period: FeedPeriod, kind: LoadProblem, details: Row) -> Row:
    """Return a feed's row for `load_problems`. It covers the period, unless `details` differ."""
    defaults = {
        c.KIND: kind.value,
        loading.FILE: period.label,
        loading.CONTENT: period.load_id,
        loading.LOAD_ID: period.load_id,
        c.QMGR: "",
        loading.SINCE: period.start,
        loading.UNTIL: period.end,
    }
    return _with_problem_id(defaults | details)


def interruption(period: FeedPeriod) -> Row:
    """Return the problem which says that a period's puts are being replaced.

    It is stored before the old puts are deleted, and removed when the new ones are written. So it
    remains only if the delivery is killed in between. Its ROWS is 1, because 0 means harmless.
    """
    details = {loading.ROWS: 1, c.REASON: period.label, loading.REPEATS: period.load_id}
    return _problem(period, LoadProblem.REPLACING, details)


def store_rejects(lake: Lake, delivery: Delivery) -> list[Row]:
    """Store a delivery's invalid rows in `load_rejects`, unless a retry has done so.

    Return one row for `load_problems` that summarizes them, or an empty list.
    """
    if not delivery.rejects:
        return []
    rows = [(row.file, row.line, row.hash, row.reason) for row in delivery.rejects]
    # The same rejects give the same transaction, which Delta commits only once.
    transaction = load_transaction(_digest(repr((delivery.period.load_id, rows))))
    lake.create([LOAD_REJECTS])
    # The rejects expire with the period's puts.
    file_times = {reject.file: delivery.period.start for reject in delivery.rejects}
    write_rejects(lake, delivery.rejects, file_times, transaction)
    ((reason, _),) = Counter(reject.reason for reject in delivery.rejects).most_common(1)
    return [
        _problem(delivery.period, LoadProblem.INVALID, {loading.ROWS: len(rows), c.REASON: reason})
    ]


def compare_with_other_loads(
    stored: StoredPeriod, puts: CountedFrame, times: RecordTimes
) -> LoadFile:
    """Look for a feed's puts among the loads that belong to no feed.

    The puts are wrapped in a `LoadFile`, whose `overlaps` and `warnings` have the result.
    """
    period = stored.period
    file = LoadFile(period.label, NewPart(0, period.load_id), 0, times=times)
    file.load_id = period.load_id
    file.frames = {MESSAGES.name: puts}
    without_feed = [load for load in stored.loads if not FeedPeriod.of_load(load[loading.LOAD_ID])]
    if without_feed:
        note_equal_puts(stored.lake, [file], read_kept_types(stored.lake), without_feed)
    return file


def overlap_problems(period: FeedPeriod, overlaps: Sequence[Overlap]) -> Iterator[Row]:
    """Yield a row of `load_problems` for each overlap and each load that it names."""
    for overlap in overlaps:
        span = TimeSpan.including(*map(from_epoch_micros, (overlap.first, overlap.last)))
        details = {loading.ROWS: overlap.puts, c.REASON: overlap.file}
        details |= {loading.SINCE: span.since, loading.UNTIL: span.until}
        for load_id in overlap.load_ids:
            yield _problem(period, overlap.kind, details | {loading.REPEATS: load_id})
