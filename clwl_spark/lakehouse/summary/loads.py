"""Find the input files that were loaded only in part, twice, or with uncertain times.

A *problem* is a row of `load_problems`. Its `rows` says how many records it concerns.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import asdict
from datetime import datetime, tzinfo
from itertools import pairwise
from operator import itemgetter
from typing import Final

from clwl_spark.lakehouse.store.day_ranges import period_in_words
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.summary.doubt import Doubt, DoubtKind, ToleratedDoubt
from clwl_spark.lakehouse.summary.inquiry import Inquiry
from clwl_spark.mq.text.plurals import counted
from clwl_spark.rows import Row, group_by
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.diff import diff_frame
from clwl_spark.tables import LOAD_PROBLEMS, LOADS
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import (
    CONTENT,
    FEED_LABEL,
    FILE,
    LOAD_ID,
    PROBLEM_ID,
    REPEATS,
    ROWS,
    SINCE,
    UNTIL,
    LoadProblem,
)
from clwl_spark.tables.timestamps import format_timestamp, from_epoch_micros, to_epoch_micros
from clwl_spark.time_options import TimeSpan

_REJECTIONS: Final = (
    LoadProblem.INVALID,
    LoadProblem.INCOMPLETE,
    LoadProblem.UNUSABLE,
    LoadProblem.FAILED,
    LoadProblem.REPLACING,
)
_RESTATE: Final = "and run `clwl restate --from TIME`"
_TABLE_TEXTS: Final = {
    LoadProblem.CHANGED: (
        "{table} now has other values for {puts}, and the lake has kept the first ones",
        f"To use the new values, update those rows of the table messages, {_RESTATE}",
    ),
    LoadProblem.SKIPPED: (
        (
            "the load skipped {puts} of {table} as already loaded, but the rows around them "
            "differ, so they may be other puts"
        ),
        (
            "If they are, load them from a file with --keep-repeated. To avoid this doubt, name "
            "the rows' key with --keep-columns, or load with --feed and --period"
        ),
    ),
    LoadProblem.MOVED: (
        "{puts} of {table} may count twice, if they are corrections of loaded puts",
        (
            f"If so, delete the earlier rows from the table messages, {_RESTATE}. If the table's "
            "rows are never corrected, load it with --keep-repeated"
        ),
    ),
    LoadProblem.GAP: (
        "{table} may have deleted puts before they were loaded, and its old versions are gone",
        "If puts are missing, load them from another source",
    ),
}
"""No remedy suggests unloading a source table, because rows that it has deleted would be lost."""
_INPUT_TEXTS: Final = {
    LoadProblem.MULTIPLIED: (
        DoubtKind.REPEATED_PUTS,
        (
            "nearly every row of {source} occurs {reason} times, or a multiple of that, so its "
            "{puts} may be {reason} times too many"
        ),
        (
            "If a faulty join has multiplied them, run `clwl unload {load_id}` and load the "
            "corrected rows. If a column of yours tells them apart, name it with --keep-columns. "
            "If your applications do make {reason} equal puts at a time, set equal_puts = "
            "{reason}, and run `clwl unload {problem_id}`, which only dismisses this doubt"
        ),
    ),
    LoadProblem.LOST_COLUMN: (
        DoubtKind.LOST_COLUMN,
        "{puts} of {source} have no {reason}, although their senders' previous puts had one",
        (
            "Check whether the field was renamed or emptied, and {reload}. If the puts have no "
            "{reason} any more, load them with --map {reason}="
        ),
    ),
}
_DATAFRAME: Final = "DataFrame"


def rejected_records(inquiry: Inquiry) -> Iterator[Doubt]:
    """Yield a doubt for each file or table with records that `load` could not use."""
    problems = _problems_of(inquiry, _REJECTIONS)
    valid_counts = _loaded_rows(inquiry, problems)
    for problem in problems:
        # Only invalid records have a size. Nobody knows how much a cut or unusable file lacks.
        size = problem[ROWS] if problem[c.KIND] == LoadProblem.INVALID else None
        detail, remedy = _describe_rejection(problem, inquiry.context.zone)
        doubt = _doubt(DoubtKind.REJECTED_RECORDS, problem, detail, remedy, size)
        valid_count = valid_counts.get(problem[LOAD_ID], 0)
        is_tolerated = size and inquiry.tolerates(size, size + valid_count)
        yield ToleratedDoubt(**asdict(doubt)) if is_tolerated else doubt


def _describe_rejection(problem: Row, zone: tzinfo) -> tuple[str, str]:
    match problem[c.KIND]:
        case LoadProblem.REPLACING:
            detail = f"{_source(problem)} was interrupted while it replaced its earlier version"
            if problem[FILE].startswith(FEED_LABEL):
                detail += f" of {period_in_words(problem[SINCE], problem[UNTIL], zone)}"
            remedy = (
                "Load it again. If it is gone, load the puts of its period, and run "
                f"`clwl unload {problem[PROBLEM_ID]}`"
            )
        case LoadProblem.INCOMPLETE:
            detail = f"{_source(problem)} ends in the middle of a record"
            remedy = "Load it again when it is complete"
        case LoadProblem.INVALID:
            records = counted(problem[ROWS], "record")
            detail = f"{records} of {_source(problem)} could not be loaded: {problem[c.REASON]}"
            remedy = "See the table load_rejects. Correct the rows, and load the period again"
            if not problem[FILE].startswith(FEED_LABEL):
                remedy = (
                    f"See the table load_rejects. Run `clwl unload {problem[LOAD_ID]}`, and load "
                    "the corrected input"
                )
        case _:
            detail = f"{_source(problem)} could not be loaded: {problem[c.REASON]}"
            remedy = (
                "Correct the file and load it again, or remove it and run "
                f"`clwl unload {problem[PROBLEM_ID]}`"
            )
    return detail, remedy


def _loaded_rows(inquiry: Inquiry, problems: Sequence[Row]) -> dict[str, int]:
    """Return the number of valid records of each load that also had invalid ones."""
    load_ids = [problem[LOAD_ID] for problem in problems if problem[c.KIND] == LoadProblem.INVALID]
    loads = inquiry.lake.in_memory(LOADS.name, LOAD_ID, load_ids, names=[LOAD_ID, ROWS])
    # A load has a row for each table that it wrote, and a record can be in several. So the largest
    # number counts: it is sorted last, and overwrites the others.
    return {load[LOAD_ID]: load[ROWS] or 0 for load in loads.sort_by(ROWS).to_pylist()}


def repeated_puts(inquiry: Inquiry) -> Iterator[Doubt]:
    """Yield a doubt for each input that may repeat an earlier one, whose puts were kept."""
    # REPEATED means that puts may count twice, and DROPPED that a file lacks puts of its earlier
    # version. Each has a row for every load of the earlier file, so those rows are grouped. CONTENT
    # is the hash of the new file, and REASON is the name of the earlier one.
    by_doubt = group_by(
        _problems_of(inquiry, [LoadProblem.REPEATED, LoadProblem.DROPPED]),
        itemgetter(c.KIND, CONTENT, c.REASON, SINCE, UNTIL),
    )
    yield from map(repeat_doubt, by_doubt.values())
    yield from map(input_doubt, _problems_of(inquiry, [LoadProblem.MULTIPLIED]))


def lost_columns(inquiry: Inquiry) -> Iterator[Doubt]:
    """Yield a doubt for each column that a sender's puts had, and that an input lacks."""
    return map(input_doubt, _problems_of(inquiry, [LoadProblem.LOST_COLUMN]))


def input_doubt(problem: Row) -> Doubt:
    """Build the doubt about an input whose rows are multiplied, or have lost a column."""
    kind, detail, remedy = _INPUT_TEXTS[problem[c.KIND]]
    values = {**problem, "source": _source(problem), "puts": counted(problem[ROWS], "put")}
    values["reload"] = f"load them again after `clwl unload {problem[LOAD_ID]}`"
    if problem[FILE].startswith(FEED_LABEL):
        values["reload"] = "load the period again"
    return _doubt(kind, problem, detail.format(**values), remedy.format(**values), problem[ROWS])


def repeat_doubt(problems: Sequence[Row]) -> Doubt:
    """Build the doubt about an input that overlaps an earlier input.

    `problems` has a row for each load of that earlier input, whose name is in the column `reason`.
    """
    # Any of the rows describes the problem. REPEATS has the ID of the earlier load.
    problem = min(problems, key=lambda row: row[PROBLEM_ID])
    earlier_loads = sorted({row[REPEATS] for row in problems})
    unload = f"run `clwl unload {' '.join(earlier_loads)}`"
    earlier_input = problem[c.REASON]
    if earlier_input == _DATAFRAME:
        earlier_input = "an earlier DataFrame"
    elif earlier_input == problem[FILE]:
        earlier_input = "its earlier version"
    elif not earlier_input.startswith(FEED_LABEL):
        unload = f"remove that one and {unload}"

    puts = counted(problem[ROWS], "put")
    if problem[c.KIND] == LoadProblem.DROPPED:
        detail = f"{_source(problem)} lacks {puts} of {earlier_input}, which the lake has kept"
    else:
        detail = f"{puts} of {_source(problem)} may repeat {earlier_input}"

    remedy = (
        f"If it replaces all of the earlier input, {unload}. If the puts of both are real, run "
        f"`clwl unload {problem[PROBLEM_ID]}`, which only dismisses this doubt"
    )
    return _doubt(DoubtKind.REPEATED_PUTS, problem, detail, remedy, problem[ROWS])


def rewritten_tables(inquiry: Inquiry) -> Iterator[Doubt]:
    """Yield a doubt for each source table whose loaded rows were changed or deleted later."""
    for problem in _problems_of(inquiry, _TABLE_TEXTS):
        kind = problem[c.KIND]
        detail, remedy = describe_table_problem(kind, problem[FILE], problem[ROWS])
        remedy += f". `clwl unload {problem[PROBLEM_ID]}` only dismisses this doubt"
        # GAP means that rows may have been deleted before they were loaded, in unknown number.
        size = None if kind == LoadProblem.GAP else problem[ROWS]
        yield _doubt(DoubtKind.REWRITTEN_TABLE, problem, detail, remedy, size)


def repeated_hours(inquiry: Inquiry) -> Iterator[Doubt]:
    """Yield a doubt for puts whose local time occurred twice, because the clocks went back.

    That matters only if a definition or a status changed between the two possible times.
    """
    for problem in _problems_of(inquiry, [LoadProblem.AMBIGUOUS]):
        # `since` and `until` enclose both possible times of the puts.
        change = _first_change(inquiry.whole_lake, problem[SINCE], problem[UNTIL])
        if change is None:
            continue
        puts = counted(problem[ROWS], "put")
        detail = (
            f"{puts} of {_source(problem)} may be an hour later, because the clocks went back, "
            f"and a definition or status changed at {format_timestamp(change, 'seconds')}"
        )
        remedy = (
            f"Run `clwl unload {problem[LOAD_ID]}`, and load those puts with times in UTC or with "
            f"their offsets. `clwl unload {problem[PROBLEM_ID]}` only dismisses this doubt"
        )
        yield _doubt(DoubtKind.REPEATED_HOUR, problem, detail, remedy, problem[ROWS])


def _first_change(lake: Lake, since: datetime, until: datetime) -> datetime | None:
    """Return when the configuration first changed between two times; None if it did not."""
    refs = snapshot_catalog(lake, or_empty=True).refs
    for before, after in pairwise(refs):
        # A new snapshot need not differ from the one before it, so their rows are compared too.
        is_within = to_epoch_micros(since) < after.valid_from < to_epoch_micros(until)
        if is_within and not diff_frame(lake, before.snapshot_id, after.snapshot_id).isEmpty():
            return from_epoch_micros(after.valid_from)
    return None


def describe_table_problem(kind: LoadProblem, table: str, count: int) -> tuple[str, str]:
    """Return the description and the remedy for a problem with `count` puts of a source table."""
    detail, remedy = _TABLE_TEXTS[kind]
    return detail.format(table=table, puts=counted(count, "put")), remedy


def _problems_of(inquiry: Inquiry, kinds: Iterable[LoadProblem]) -> list[Row]:
    """Return the rows of `load_problems` of some kinds that concern records of the period."""
    problems = []
    names = list(map(str, kinds))
    for problem in inquiry.lake.in_memory(LOAD_PROBLEMS.name, c.KIND, names).to_pylist():
        span = TimeSpan(problem[SINCE], problem[UNTIL])
        # A problem from before the lake's first put has no period, which makes `span` false. It
        # would overlap every nightly job, so it is reported only if the inquiry has no period
        # either.
        is_in_period = span.overlaps(inquiry.span) if span else not inquiry.span
        # A problem with 0 rows is an empty file, which lacks no records.
        if problem[ROWS] and is_in_period:
            problems.append(problem)
    return problems


def _source(problem: Row) -> str:
    return f"{problem[FILE]} (from {problem[c.QMGR]})" if problem[c.QMGR] else str(problem[FILE])


def _doubt(kind: DoubtKind, problem: Row, detail: str, remedy: str, size: int | None) -> Doubt:
    since = problem[SINCE]
    until = problem[UNTIL]
    return Doubt(kind, detail, remedy, since, until, problem[c.QMGR], problem[FILE], size)
