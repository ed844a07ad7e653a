"""Run the built-in queries on a lake, and hold their results."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Final

from pyspark.sql import DataFrame

from clwl_spark.errors import UsageError
from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.counts.covered_period import covered_period
from clwl_spark.lakehouse.questions import running
from clwl_spark.lakehouse.questions.documents import answer_document, question_json, view_json
from clwl_spark.lakehouse.questions.running import QueryResult
from clwl_spark.lakehouse.questions.sql import (
    Question,
    find_question,
    reads_hops,
    with_kept_columns,
)
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.periods import TIMED_TABLES
from clwl_spark.lakehouse.summary.doubt import Doubt
from clwl_spark.lakehouse.summary.inquiry import Inquiry
from clwl_spark.lakehouse.summary.model import Account
from clwl_spark.lakehouse.summary.reading import read_account
from clwl_spark.lakehouse.summary.stored import doubts_frame
from clwl_spark.lakehouse.verdicts.reading import read_doubts
from clwl_spark.lakehouse.views.definitions import View, required_tables
from clwl_spark.lakehouse.views.frames import view_frame
from clwl_spark.lakehouse.views.kept_columns import read_kept_types
from clwl_spark.spark.frames import NamedFrames
from clwl_spark.tables import MESSAGES, OUTCOMES, SNAPSHOTS

_NOTED_DOUBTS: Final = 5


@dataclass(frozen=True, slots=True)
class QueryAnswer:
    """The result of one query."""

    result: QueryResult

    def to_json(self) -> dict[str, Any]:
        """Return a built-in query's description and rows, for `clwl ask NAME --json`."""
        return answer_document(self.result)


@dataclass(frozen=True, slots=True)
class AnswerPage:
    """An HTML page with the results of all queries."""

    file: Path
    results: Sequence[QueryResult]

    def to_json(self) -> dict[str, Any]:
        """Return the HTML page's path and each query's row count, for `clwl ask --page --json`."""
        rows = {result.question.name: len(result.rows) for result in self.results}
        return {"page": str(self.file), "rows": rows}


@dataclass(frozen=True, slots=True)
class QuestionList:
    """The built-in queries."""

    questions: Sequence[Question]

    def to_json(self) -> dict[str, Any]:
        """Return the built-in SQL queries and what they read, for `clwl ask --json`."""
        return {"questions": [question_json(question) for question in self.questions]}


@dataclass(frozen=True, slots=True)
class ViewList:
    """The views that the queries use, by name."""

    views: Mapping[str, View]

    def to_json(self) -> dict[str, Any]:
        """Return the built-in SQL views and their columns, for `clwl ask --views --json`."""
        return {"views": [view_json(view) for view in self.views.values()]}


def run_questions(context: Context, questions: Sequence[Question], limit: int) -> list[QueryResult]:
    """Run built-in SQL queries on the lake, and return up to `limit` rows of each.

    Each result has the period's doubts, and a note if it is incomplete.
    """
    if limit < 1:
        raise UsageError(f"the row limit must be at least 1, got {limit}")
    context.lake.expect(OUTCOMES.name)  # A missing table is an error, not an empty result.
    period = covered_period(context.lake)
    doubts = read_doubts(context)
    results: list[QueryResult] = []
    context.progress("questions", 0, len(questions))
    for result in _answers(context, questions, limit):
        results.append(_with_doubts(replace(result, period=period), doubts))
        context.progress("questions", len(results), len(questions))
    return results


def answer_from_account(
    inquiry: Inquiry, account: Account, names: Sequence[str], limit: int
) -> dict[str, QueryAnswer]:
    """Run some built-in queries on the puts of a period's account. Return the results by name."""
    questions = [find_question(name) for name in names]
    answers = {}
    with running.question_sources(inquiry.lake, questions, is_current=True) as frames:
        for question in questions:
            result = running.run_question(frames, question, limit, inquiry.context.zone)
            result = replace(result, period=account.period)
            answers[question.name] = QueryAnswer(_with_doubts(result, account.doubts))
    return answers


def _answers(context: Context, questions: Sequence[Question], limit: int) -> Iterator[QueryResult]:
    """Yield the result of each query, with notes on the messages that it may miss."""
    reading_hops = [question for question in questions if reads_hops(question.sql)]
    with running.question_sources(context.lake, questions) as frames:
        hops_note = running.hops_note(frames) if reading_hops else ""
        for question in questions:
            notes = [hops_note] if question in reading_hops else []
            if "dispositions_per_hour" in question.sql:
                notes.append(running.unconfirmed_note(frames))
            if question.name == running.UNREAD_QUEUES:
                notes.append(running.readers_note(frames))
            # Kept columns are the user's own fields, loaded with the messages. The query that runs
            # selects them too. The result must name the original query, by which the caller finds
            # it.
            with_kept = with_kept_columns(question, lambda: read_kept_types(context.lake))
            result = running.run_question(frames, with_kept, limit, context.zone)
            yield replace(result, question=question, note=" ".join(filter(None, notes)))


def _with_doubts(result: QueryResult, doubts: Sequence[Doubt]) -> QueryResult:
    """Add a period's doubts to a result, unless its query reads no messages."""
    # TIMED_TABLES are the tables of traffic.
    sql = result.question.sql
    if TIMED_TABLES.isdisjoint(required_tables(sql)) and not reads_hops(sql):
        return result
    notes = [result.note]
    notes += [doubt.text[0].upper() + doubt.text[1:] for doubt in doubts[:_NOTED_DOUBTS]]
    if doubts[_NOTED_DOUBTS:]:
        notes.append(f"--json lists all {len(doubts):,} doubts.")
    return replace(result, note=" ".join(filter(None, notes)), doubts=tuple(doubts))


def open_view(context: Context, name: str) -> DataFrame:
    """Return a built-in SQL view as a DataFrame, which is valid for as long as its session."""
    # With `is_lasting`, the DataFrame carries its inputs in its own plan, so it stays valid.
    frames = NamedFrames(context.lake.spark, is_lasting=True)
    view = view_frame(context.lake, frames, name)
    if name != "doubts":
        return view
    # Find the doubts now, because the stored ones are only as of the last daily job.
    # `counts=False` reads nothing else. The view itself derives NOT_FOLLOWED from the runs.
    account = read_account(Inquiry(context), counts=False)
    found = doubts_frame(context.lake.spark, account.doubts)
    return found.unionByName(view.where("kind = 'NOT_FOLLOWED'"))


def require_lake(lake: Lake) -> None:
    """Raise `MissingLakeError` if the lake's path has no messages, outcomes or snapshots.

    Such a path is probably mistyped. Its views would be empty, and seem to show that nothing
    failed.
    """
    has_traffic = lake.exists(MESSAGES.name) or lake.exists(OUTCOMES.name)
    # A lake in memory has no path that could be wrong.
    if lake.memory is None and not has_traffic:
        lake.expect(SNAPSHOTS.name)
