"""Report the faults that a migration has found in a lake, and could not repair.

Each is a row of `load_problems`. Its `reason` ends with the remedy, and its `content` names the
snapshot that has the fault, if one has.
"""

from collections.abc import Iterator
from datetime import datetime
from itertools import zip_longest

from clwl_spark.lakehouse.ingest.revisions import start_of
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.stored_snapshots.repeats import read_repeats, with_repeats
from clwl_spark.lakehouse.summary.doubt import Doubt, DoubtKind
from clwl_spark.lakehouse.summary.inquiry import Inquiry
from clwl_spark.rows import Row
from clwl_spark.tables import CAPTURE_LOG, LOAD_PROBLEMS
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import CONTENT, FILE, PROBLEM_ID, SINCE, UNTIL, LoadProblem
from clwl_spark.time_options import TimeSpan


def inherited_faults(inquiry: Inquiry) -> Iterator[Doubt]:
    """Yield a doubt for each such fault that still concerns the period."""
    lake = inquiry.whole_lake
    for problem in lake.in_memory(LOAD_PROBLEMS.name).to_pylist():
        if problem[c.KIND] != LoadProblem.INHERITED:
            continue
        since, until = problem[SINCE], _end(lake, problem)
        if (until is None or since < until) and TimeSpan(since, until).overlaps(inquiry.span):
            detail, _, remedy = problem[c.REASON].rpartition(". ")
            remedy += f". `clwl unload {problem[PROBLEM_ID]}` only dismisses this doubt"
            kind = DoubtKind.INHERITED_FAULT
            yield Doubt(kind, detail, remedy, since, until, problem[c.QMGR], problem[FILE])


def _end(lake: Lake, problem: Row) -> datetime | None:
    """Return from which put time a fault no longer matters; None if it still does."""
    since: datetime = problem[SINCE]
    captures = [
        head for head in with_repeats(lake) if head.is_valid and head.changed_tables is None
    ]
    if problem[CONTENT]:
        for head, following in zip_longest(captures, captures[1:]):
            if head.snapshot_id == problem[CONTENT]:
                return following and start_of(following)
        return since  # The snapshot was replaced or dropped.
    if problem[c.QMGR]:
        log = lake.in_memory(CAPTURE_LOG.name, c.QMGR, [problem[c.QMGR]]).to_pylist()
        defining = {row[c.SNAPSHOT_ID] for row in log if row["captured_at"]}
        defining |= {each.name for each in read_repeats(lake) if each.snapshot_id in defining}
        starts = (start_of(head) for head in captures if head.snapshot_id in defining)
        return min((start for start in starts if start >= since), default=None)
    until: datetime | None = problem[UNTIL]
    return until
