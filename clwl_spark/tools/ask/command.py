"""`clwl ask`: built-in queries on the routed messages, and the views that they use."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from datetime import UTC, datetime, tzinfo
from pathlib import Path
from typing import TYPE_CHECKING, Final
from zoneinfo import ZoneInfo

from clwl_spark.cli.base.flags import PeriodOptions
from clwl_spark.cli.base.options import TableAccess, TextParts, flag, switch
from clwl_spark.cli.base.runner import Common, execute, load_settings, open_lake, open_screen
from clwl_spark.errors import StorageError, UsageError
from clwl_spark.mq import jms
from clwl_spark.rows import without_empty

if TYPE_CHECKING:
    from clwl_spark.cli.screen.streams import Screen
    from clwl_spark.lakehouse.context import Context
    from clwl_spark.lakehouse.questions.asking import (
        AnswerPage,
        QueryAnswer,
        QuestionList,
        ViewList,
    )
    from clwl_spark.lakehouse.questions.running import QueryResult
    from clwl_spark.lakehouse.questions.sql import Question
    from clwl_spark.settings import Settings

_UNKNOWN_KEPT_COLUMNS: Final = (
    "-- The lake could not be read, so the view puts has no columns from --keep-columns.\n"
)


@dataclass(frozen=True)
class AskOptions(PeriodOptions):
    name: str | None = flag(
        "NAME",
        "Name of the built-in query (question) to run, such as failures. Omit it to list them all.",
    )
    limit: int = flag(
        "--limit N", "Maximum number of rows to show for each query.", default=50, min=1
    )
    sql: bool = switch(
        "--sql",
        "Print the query NAME as SQL that you can run in DuckDB, instead of running it. Without "
        "NAME, print the SQL views that all queries use.",
    )
    views: bool = switch(
        "--views", "List the SQL views that clwl provides for your own queries, with their columns."
    )
    create_views: bool = switch(
        "--create-views",
        "Create clwl's SQL views permanently in the --catalog schema, so that other tools can "
        "query them.",
    )
    page: Path | None = flag(
        "--page FILE",
        "Run all built-in queries and write their results to this HTML file.",
        kind=Path,
    )
    object_name: str | None = flag(
        "--object NAME",
        "With the queries arrivals, causes, failures, puts, message-hops and shares-per-hour: "
        "include only messages put to this queue or topic string.",
    )

    def __post_init__(self) -> None:
        modes = {
            "NAME": self.name is not None,
            "--views": self.views,
            "--create-views": self.create_views,
            "--page": self.page is not None,
            "--sql": self.sql and self.name is None,
        }
        if len(given := list(without_empty(modes))) > 1:
            raise UsageError(f"{' and '.join(given)} cannot be combined; specify only one")
        if self.name is None and self.object_name is not None:
            raise UsageError(
                "--object applies only to a named query, as in `clwl ask shares-per-hour`. Run "
                "`clwl ask` to list the names"
            )
        if (self.since or self.until) and not (self.name or self.page or self.sql):
            raise UsageError("--since and --until apply only to a named query, --page or --sql")

    def question(self, zone: tzinfo = UTC) -> Question:
        """Return the named built-in SQL query, limited by --object, --since and --until."""
        from clwl_spark.lakehouse.questions.sql import find_question, with_parameters

        name = self.object_name and jms.parse_destination(self.object_name).object_name
        return with_parameters(find_question(str(self.name)), name, self.span_in(zone))

    def table_access(self) -> TableAccess:
        from clwl_spark.lakehouse.questions.sql import all_questions
        from clwl_spark.lakehouse.views.definitions import reads_single_messages, required_tables
        from clwl_spark.tables import OUTCOMES
        from clwl_spark.tables.published import PUBLISHED_MARKS

        if self.create_views:
            return TableAccess(needs=OUTCOMES.name)
        questions = all_questions().values() if self.name is None else [self.question()]
        needs_messages = any(x.object_name or reads_single_messages(x.sql) for x in questions)
        others = [OUTCOMES.name] if needs_messages else [PUBLISHED_MARKS.name]
        return TableAccess(
            [*required_tables(*(x.sql for x in questions)), *others], needs=OUTCOMES.name
        )


def run(context: Context, options: AskOptions) -> QueryAnswer:
    """Run the named built-in SQL query on the routed messages, and return its first rows."""
    from clwl_spark.lakehouse.questions.asking import QueryAnswer, run_questions
    from clwl_spark.snapshots.catalog import snapshot_catalog
    from clwl_spark.tables import SNAPSHOTS

    context = context.during(options.span_in(context.zone))
    (result,) = run_questions(context, [options.question(context.zone)], options.limit)
    if SNAPSHOTS.name in options.table_access().reads and context.source.exists(SNAPSHOTS.name):
        snapshot_catalog(context.source).note_skipped()
    if result.question.name == "unbalanced":
        result = replace(result, note=f"{result.note} {_recorded_shares_note(context)}".strip())
    return QueryAnswer(_with_current_fixes(context, result))


def _with_current_fixes(context: Context, result: QueryResult) -> QueryResult:
    if "fix" not in result.columns:
        return result
    from clwl_spark.tools.shared.latest_fixes import LatestSnapshot

    return LatestSnapshot.of(context).current_rows(result)


def _recorded_shares_note(context: Context) -> str:
    """Return how MQ's records compare with the routed shares; "" if the lake has none."""
    from clwl_spark.tables import OBSERVED_ROUTES
    from clwl_spark.tools.conform.conform import conform
    from clwl_spark.tools.conform.match import ALL_RECORDS

    if context.source.read_or_empty(OBSERVED_ROUTES.name).isEmpty():
        return ""
    found = conform(context.lake, ALL_RECORDS, 0, context.rule_set())
    shares = [x for x in found.differences if x.kind == "share"]
    texts = "".join(f" From {x.qmgr} to {x.object_name}, {x.text}." for x in shares[:3])
    return f"Compared with MQ's records: {found.verdict}.{texts} `clwl conform` has the details."


def show(_context: Context, _options: AskOptions, answer: QueryAnswer) -> TextParts:
    from clwl_spark.tools.ask.screen import answer_table

    yield from answer_table(answer.result)


def write_page(context: Context, options: AskOptions) -> AnswerPage:
    """Run all built-in SQL queries, and write their results to the --page HTML file."""
    from clwl_spark.cli.screen.output_files import write_output_file
    from clwl_spark.lakehouse.questions.asking import AnswerPage, run_questions
    from clwl_spark.lakehouse.questions.sql import with_parameters
    from clwl_spark.lakehouse.views.definitions import described_views
    from clwl_spark.tools.ask.screen import answers_page

    file = Path(options.page or "")
    span = options.span_in(context.zone)
    questions = [with_parameters(x, None, span) for x in list_questions().questions]
    stored = run_questions(context.during(span), questions, options.limit)
    results = [_with_current_fixes(context, result) for result in stored]
    text = answers_page(context.source.root, results, described_views().values(), datetime.now(UTC))
    write_output_file(file, text, "--page")
    return AnswerPage(file, results)


def _show_page(_context: Context, _options: AskOptions, written: AnswerPage) -> Iterator[str]:
    yield f"Wrote {len(written.results)} answers to {written.file}"


def require_catalog(settings: Settings) -> None:
    """Raise `FolderLakeError` unless the lake is in a catalog, which permanent views need."""
    from clwl_spark.lakehouse.views.stored import FolderLakeError

    if not settings.catalog:
        raise FolderLakeError(settings.lake)


def list_questions() -> QuestionList:
    from clwl_spark.lakehouse.questions.asking import QuestionList
    from clwl_spark.lakehouse.questions.sql import all_questions

    return QuestionList(list(all_questions().values()))


def list_views() -> ViewList:
    from clwl_spark.lakehouse.questions.asking import ViewList
    from clwl_spark.lakehouse.views.definitions import described_views

    return ViewList(described_views())


def sql_script(settings: Settings, options: AskOptions) -> str:
    """Return a DuckDB script that runs the named query, or without a name defines all views."""
    from clwl_spark.lakehouse.migrations.runner import current_ledger
    from clwl_spark.lakehouse.questions.sql import question_script, views_script
    from clwl_spark.lakehouse.store.zone import zone_in_ledger
    from clwl_spark.lakehouse.views.kept_columns import kept_types_in
    from clwl_spark.tables import KEPT_COLUMNS

    zone = ZoneInfo(settings.time_zone or "UTC")
    ledger = None
    kept = {}
    remark = ""
    try:
        if settings.lake:
            ledger = current_ledger(settings.lake)
            zone = zone_in_ledger(ledger)
            kept = kept_types_in(ledger.rows(KEPT_COLUMNS.name))
    except StorageError:
        # The script may be for another machine, which does have access to the store.
        remark = f"-- The lake cannot be read from here. Its time zone is assumed to be {zone}.\n"
        remark += _UNKNOWN_KEPT_COLUMNS if options.name is None else ""
    span = options.span_in(zone)
    if options.name is None:
        return remark + views_script(settings.lake, span, kept, zone, ledger)
    return remark + question_script(options.question(zone), settings.lake, span, zone, ledger)


def main(common: Common, options: AskOptions) -> int:
    """Run a built-in query on routed messages, such as failures or unbalanced queues.

    Omit NAME to list the questions. Each question is a SQL query over documented views of the
    lake's tables, and runs in both Spark and DuckDB.

    [bold]Examples[/bold]

    clwl ask

    clwl ask arrivals --lake build/lake --since 2026-09-15 --until 2026-09-16

    clwl ask unbalanced --lake build/lake

    clwl ask shares-per-hour --lake build/lake --object ORDERS --since 2026-09-15T00:00Z

    clwl ask failures --lake build/lake --sql | duckdb

    clwl ask --lake build/lake --page build/answers.html

    clwl ask --catalog main.mq --create-views
    """
    if options.sql:
        script = sql_script(load_settings(common), options)
        screen = open_screen(common, options)
        screen.document({"sql": script})
        if not screen.as_json:
            screen.out.write(script)  # Unformatted, so that it can be piped.
    elif options.create_views:
        _create_views(common, options)
    elif options.page is not None:
        return execute(common, options, write_page, _show_page, progress="asking")
    elif options.name is not None:
        return execute(common, options, run, show)
    else:
        _print_list(open_screen(common, options), options)
    return 0


def _create_views(common: Common, options: AskOptions) -> None:
    from clwl_spark.lakehouse.views.stored import create_views

    require_catalog(load_settings(common))
    with open_lake(common, options) as (context, screen):
        names = create_views(context.lake)
        screen.document({"views": names})
        screen.show(*names)


def _print_list(screen: Screen, options: AskOptions) -> None:
    from clwl_spark.tools.ask.screen import questions_table, view_parts

    if options.views:
        views = list_views()
        screen.document(views.to_json())
        screen.show(*(part for view in views.views.values() for part in view_parts(view)))
        return
    questions = list_questions()
    screen.document(questions.to_json())
    hint = "\nTo answer a question, run: clwl ask NAME --lake DIR"
    screen.show(questions_table(questions.questions), hint)
