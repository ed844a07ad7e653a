"""Run the built-in queries on a lake, and hold their results."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from pyspark.sql import DataFrame

from clwl_spark.errors import UsageError
from clwl_spark.mq.vocabulary import DAILY_HOPS
from clwl_spark.pipeline.backlogs.release import is_up_to_date
from clwl_spark.pipeline.context import Context
from clwl_spark.pipeline.covered_period import covered_period
from clwl_spark.pipeline.intake.pending import count_backlog
from clwl_spark.pipeline.views.definitions import View
from clwl_spark.pipeline.views.frames import view_frame
from clwl_spark.render.questions import running
from clwl_spark.render.questions.answers import answer_document, questions_document, views_document
from clwl_spark.render.questions.running import QueryResult
from clwl_spark.render.questions.sql import Question
from clwl_spark.render.wording import counted
from clwl_spark.spark.frames import named_frames
from clwl_spark.tables import OUTCOMES
from clwl_spark.time_options import ALL_TIME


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
        rows = {x.question.name: len(x.rows) for x in self.results}
        return {"page": str(self.file), "rows": rows}


@dataclass(frozen=True, slots=True)
class QuestionList:
    """The built-in queries."""

    questions: Sequence[Question]

    def to_json(self) -> dict[str, Any]:
        """Return the built-in SQL queries and what they read, for `clwl ask --json`."""
        return questions_document(self.questions)


@dataclass(frozen=True, slots=True)
class ViewList:
    """The views that the queries use, by name."""

    views: Mapping[str, View]

    def to_json(self) -> dict[str, Any]:
        """Return the built-in SQL views and their columns, for `clwl ask --views --json`."""
        return views_document(self.views)


def run_questions(context: Context, questions: Sequence[Question], limit: int) -> list[QueryResult]:
    """Run built-in SQL queries on the lake, and return up to `limit` rows of each.

    A result gets a note if messages are not routed, lack their later hops, or have no known end.
    """
    if limit < 1:
        raise UsageError(f"the row limit must be at least 1, got {limit}")
    context.lake.expect(OUTCOMES.name)  # A missing table is an error, not an empty result.
    results, period = {}, covered_period(context.lake)
    context.progress("questions", 0, len(questions))
    for uses_counts in {x.uses_counts for x in questions}:
        for result in _answers(
            context, [x for x in questions if x.uses_counts == uses_counts], limit
        ):
            results[result.question] = replace(result, period=period)
            context.progress("questions", len(results), len(questions))
    return [results[x] for x in questions]


def _answers(context: Context, questions: Sequence[Question], limit: int) -> Iterator[QueryResult]:
    """Run queries on the same views, and add their notes."""
    reading_hops = [x for x in questions if running.reads_hops(x.sql)]
    with running.question_sources(context.lake, questions, context.routed_rule_set) as frames:
        note = running.hops_note(frames) if reading_hops else ""
        if reading_hops and (backlog := count_backlog(replace(context.lake, span=ALL_TIME))):
            note += f" The lake has {counted(backlog, 'message')} left to route."
            note += f" Run `clwl route --hops {DAILY_HOPS}`."
        for question in questions:
            notes = [note.strip()] if question in reading_hops else []
            if "dispositions_per_hour" in question.sql:
                notes.append(running.unconfirmed_note(frames))
            if question.name == running.UNREAD_QUEUES:
                notes.append(running.readers_note(frames))
            if (
                question.name in ("outages", "waiting-channels")
                and not note
                and not is_up_to_date(context.lake)
            ):
                notes.append(f"The waits are not up to date. Run `clwl route --hops {DAILY_HOPS}`.")
            result = running.run_question(frames, question, limit)
            yield replace(result, note=" ".join(filter(None, notes)))


def open_view(context: Context, name: str, lifetime: ExitStack) -> DataFrame:
    """Return a built-in SQL view as a DataFrame, which can be read until `lifetime` is closed."""
    frames = lifetime.enter_context(named_frames(context.lake.spark))
    return view_frame(context.lake, frames, name, context.routed_rule_set)
