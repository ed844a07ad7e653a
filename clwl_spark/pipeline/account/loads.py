"""Find the input files that were loaded only in part, or twice."""

from collections.abc import Iterator

from clwl_spark.pipeline.account.doubt import Doubt, DoubtKind
from clwl_spark.pipeline.account.inquiry import Inquiry
from clwl_spark.rows import Row
from clwl_spark.tables import LOAD_PROBLEMS
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import (
    FILE,
    LOAD_ID,
    PROBLEM_ID,
    REPEATS,
    ROWS,
    SINCE,
    UNTIL,
    LoadProblem,
)
from clwl_spark.time_options import TimeSpan


def rejected_records(inquiry: Inquiry) -> Iterator[Doubt]:
    """Yield a doubt for each file or table with records that `load` could not use."""
    for problem in _problems(inquiry):
        size = None
        match problem[c.KIND]:
            case LoadProblem.REPEATED:
                continue
            case LoadProblem.INCOMPLETE:
                detail = f"{_source(problem)} ends in the middle of a record"
                remedy = "Load it again when it is complete"
            case LoadProblem.INVALID:
                size = problem[ROWS]
                records = "1 record" if size == 1 else f"{size:,} records"
                detail = f"{records} of {_source(problem)} could not be loaded: {problem[c.REASON]}"
                remedy = (
                    "See the table load_rejects. Correct the file and load it again under the same "
                    f"name, or run `clwl unload {problem[LOAD_ID]}`"
                )
            case _:
                detail = f"{_source(problem)} could not be loaded: {problem[c.REASON]}"
                remedy = (
                    "Correct the file and load it again, or remove it and run "
                    f"`clwl unload {problem[PROBLEM_ID]}`"
                )
        yield _doubt(DoubtKind.REJECTED_RECORDS, problem, detail, remedy, size)


def repeated_puts(inquiry: Inquiry) -> Iterator[Doubt]:
    """Yield a doubt for each file that seems to repeat the puts of another load."""
    for problem in _problems(inquiry):
        if problem[c.KIND] == LoadProblem.REPEATED:
            detail = (
                f"{problem[ROWS]:,} puts of {_source(problem)} seem to repeat those of "
                f"{problem[c.REASON]}, and count twice"
            )
            remedy = (
                "If it replaces the earlier file, remove that one and run "
                f"`clwl unload {problem[REPEATS]}`"
            )
            yield _doubt(DoubtKind.REPEATED_PUTS, problem, detail, remedy, problem[ROWS])


def _problems(inquiry: Inquiry) -> Iterator[Row]:
    for problem in inquiry.lake.in_memory(LOAD_PROBLEMS.name).to_pylist():
        span = TimeSpan(problem[SINCE], problem[UNTIL])
        # A problem from before the lake's first put has no time, and must not concern every night.
        is_in_period = span.overlaps(inquiry.span) if span else not inquiry.span
        if problem[ROWS] and is_in_period:
            yield problem


def _source(problem: Row) -> str:
    return f"{problem[FILE]} (from {problem[c.QMGR]})" if problem[c.QMGR] else str(problem[FILE])


def _doubt(kind: DoubtKind, problem: Row, detail: str, remedy: str, size: int | None) -> Doubt:
    return Doubt(
        kind, detail, remedy, problem[SINCE], problem[UNTIL], problem[c.QMGR], problem[FILE], size
    )
