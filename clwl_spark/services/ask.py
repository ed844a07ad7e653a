"""Built-in queries on the routed messages, and the views that they use."""

from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from pyspark.sql import DataFrame

from clwl_spark.errors import UsageError
from clwl_spark.mq import jms
from clwl_spark.render.output_files import write_whole
from clwl_spark.render.questions import running
from clwl_spark.render.questions.answers import (
    answer_document,
    page,
    questions_document,
    views_document,
)
from clwl_spark.render.questions.running import FolderLakeError, QueryResult
from clwl_spark.render.questions.sql import (
    Question,
    View,
    all_questions,
    all_views,
    question_named,
    question_script,
    tables_of,
    views_script,
    with_parameters,
)
from clwl_spark.services.context import Context, TableAccess
from clwl_spark.settings import Settings
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.spark.frames import named_frames
from clwl_spark.tables import OUTCOMES, SNAPSHOTS
from clwl_spark.time_options import Moment, span_of

_Span = tuple[datetime | None, datetime | None]


@dataclass(frozen=True, slots=True)
class AskOptions:
    """A query and its parameters. The fields are the options of `clwl ask`."""

    name: str
    limit: int = 50
    object_name: str | None = None
    since: Moment | None = None
    until: Moment | None = None

    def span(self) -> _Span:
        """Return `since` and `until` as timestamps."""
        return span_of(self.since, self.until)

    def question(self) -> Question:
        """Return the query with its parameters applied."""
        name = self.object_name and jms.destination(self.object_name).object_name
        return with_parameters(question_named(self.name), name, *self.span())

    def footprint(self) -> TableAccess:
        """Return the tables that the query reads."""
        return TableAccess(tables_of(self.question().sql), needs=OUTCOMES.name)


@dataclass(frozen=True, slots=True)
class Answer:
    """The result of one query."""

    result: QueryResult

    def to_json(self) -> dict[str, Any]:
        """Return the document of `clwl ask NAME --json`."""
        return answer_document(self.result)


@dataclass(frozen=True, slots=True)
class AnswerPage:
    """An HTML page with the results of all queries."""

    file: Path
    results: Sequence[QueryResult]

    def to_json(self) -> dict[str, Any]:
        """Return the document of `clwl ask --page FILE --json`."""
        rows = {x.question.name: len(x.rows) for x in self.results}
        return {"page": str(self.file), "rows": rows}


@dataclass(frozen=True, slots=True)
class QuestionList:
    """The built-in queries."""

    questions: Sequence[Question]

    def to_json(self) -> dict[str, Any]:
        """Return the document of `clwl ask --json`."""
        return questions_document(self.questions)


@dataclass(frozen=True, slots=True)
class ViewList:
    """The views that the queries use, by name."""

    views: Mapping[str, View]

    def to_json(self) -> dict[str, Any]:
        """Return the document of `clwl ask --views --json`."""
        return views_document(self.views)


def ask(context: Context, options: AskOptions) -> Answer:
    """Run one query.

    Raises:
        UnknownQuestionError: no query has this name.
        UsageError: the query does not accept a parameter, or the limit is below 1.
        MissingLakeError: nothing has been routed yet.
    """
    (result,) = _run(context, [options.question()], options.limit, options.span())
    if SNAPSHOTS.name in options.footprint().reads and context.source.exists(SNAPSHOTS.name):
        snapshot_catalog(context.source).note_skipped()
    return Answer(result)


def page_footprint() -> TableAccess:
    """Return the tables that `ask_all` reads."""
    return TableAccess(tables_of(*(x.sql for x in all_questions().values())), needs=OUTCOMES.name)


def ask_all(context: Context, file: Path, limit: int = 50) -> AnswerPage:
    """Run all queries, and write the results to one HTML page."""
    results = _run(context, list_questions().questions, limit)
    text = page(context.source.root, results, all_views().values(), datetime.now(UTC))
    write_whole(file, text, "--page")
    return AnswerPage(file, results)


def views_footprint(settings: Settings) -> TableAccess:
    """Return the tables that `create_views` reads.

    Raises:
        FolderLakeError: the lake is not in a catalog, so it cannot have permanent views.
    """
    if not settings.catalog:
        raise FolderLakeError(settings.lake)
    return TableAccess(needs=OUTCOMES.name)


def create_views(context: Context) -> list[str]:
    """Create the views in the lake's catalog, and return their full names."""
    return running.create_views(context.lake)


def view(context: Context, name: str, lifetime: ExitStack) -> DataFrame:
    """Return a view as a DataFrame, which can be read until `lifetime` is closed."""
    named = lifetime.enter_context(named_frames(context.lake.spark))
    return running.view_frame(context.lake, named, name, context.routed_by)


def list_questions() -> QuestionList:
    """List the built-in queries."""
    return QuestionList(list(all_questions().values()))


def list_views() -> ViewList:
    """List the views and their columns."""
    return ViewList(all_views())


def sql_script(settings: Settings, options: AskOptions | None = None) -> str:
    """Return a DuckDB script that runs the query, or without one defines all views."""
    if options is None:
        return views_script(settings.lake)
    return question_script(options.question(), settings.lake)


def _run(
    context: Context, questions: Sequence[Question], limit: int, span: _Span = (None, None)
) -> list[QueryResult]:
    if limit < 1:
        raise UsageError(f"the row limit must be at least 1, got {limit}")
    context.lake.read(OUTCOMES.name)  # A missing table is an error, not an empty result.
    of_hops = [x for x in questions if running.reads_hops(x.sql)]
    note = running.hops_note(context.lake, *span) if of_hops else ""
    results = []
    with running.prepared(context.lake, questions, context.routed_by) as named:
        for done, question in enumerate(questions):
            context.progress("questions", done, len(questions))
            result = running.ask(named, question, limit)
            results.append(replace(result, note=note) if question in of_hops else result)
        context.progress("questions", len(questions), len(questions))
    return results
