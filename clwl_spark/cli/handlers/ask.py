"""`clwl ask`: ready questions about what was routed, and the views that they are asked of."""

from pathlib import Path

from clwl_spark.cli.commands.ask import AskWords
from clwl_spark.cli.options import Common, service_options
from clwl_spark.cli.screen import Screen
from clwl_spark.cli.setup import screen_of, settings_of
from clwl_spark.cli.work import at_work
from clwl_spark.errors import UsageError
from clwl_spark.render.questions.answers import answer_table, view_parts
from clwl_spark.render.terminal import Listing
from clwl_spark.services import ask as service


def run(common: Common, options: AskWords) -> int:
    """Ask, list, print or write what the options say, and return the exit code."""
    _check(options)
    query = _query(options)
    if options.sql:
        return _print_sql(common, query)
    if options.create_views:
        return _create_views(common)
    if options.page is not None:
        return _write_page(common, options.page, options.limit)
    if query is not None:
        return _answer_one(common, query)
    return _show_list(_screen(common), options)


def _check(options: AskWords) -> None:
    """Refuse words that do not go together, before Spark starts."""
    ways = {
        "NAME": options.name is not None,
        "--views": options.views,
        "--create-views": options.create_views,
        "--page": options.page is not None,
    }
    given = [way for way, is_given in ways.items() if is_given]
    if options.sql and given[:1] != ["NAME"]:
        given.append("--sql")
    if len(given) > 1:
        raise UsageError(f"{' and '.join(given)} cannot be combined; specify only one")


def _query(options: AskWords) -> service.AskOptions | None:
    """Return the query that is named, if any."""
    if options.name is not None:
        return service_options(service.AskOptions, options)
    if any(x is not None for x in (options.since, options.until, options.object_name)):
        raise UsageError(
            "--object, --since and --until apply only to a named query, as in `clwl ask "
            "shares-per-hour`. Run `clwl ask` to list the names"
        )
    return None


def _answer_one(common: Common, query: service.AskOptions) -> int:
    with at_work("ask", common, uses=query.footprint()) as work:
        answer = service.ask(work.context, query)
        work.screen.document(answer.to_json())
        work.screen.show(*answer_table(answer.result))
    return 0


def _write_page(common: Common, file: Path, limit: int) -> int:
    with at_work("ask", common, uses=service.page_footprint()) as work:
        with work.progress("asking") as context:
            page = service.ask_all(context, file, limit)
        work.screen.document(page.to_json())
        work.screen.show(f"Wrote {len(page.results)} answers to {file}")
    return 0


def _create_views(common: Common) -> int:
    with at_work("ask", common, uses=service.views_footprint(settings_of(common))) as work:
        names = service.create_views(work.context)
        work.screen.document({"views": names})
        work.screen.show(*names)
    return 0


def _print_sql(common: Common, query: service.AskOptions | None) -> int:
    """Print the DuckDB script without formatting, so that it can be piped."""
    script = service.sql_script(settings_of(common), query)
    screen = _screen(common)
    screen.document({"sql": script})
    if not screen.as_json:
        screen.out.write(script)
    return 0


def _show_list(screen: Screen, options: AskWords) -> int:
    """List the views, or the questions."""
    if options.views:
        views = service.list_views()
        screen.document(views.to_json())
        screen.show(*(part for view in views.views.values() for part in view_parts(view)))
        return 0
    questions = service.list_questions()
    screen.document(questions.to_json())
    rows = [[x.name, x.question] for x in questions.questions]
    screen.show(
        Listing(["name", "question"], rows), "\nTo answer a question, run: clwl ask NAME --lake DIR"
    )
    return 0


def _screen(common: Common) -> Screen:
    """The screen of what needs no lake."""
    return screen_of(common, settings_of(common), "ask")
