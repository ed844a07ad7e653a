"""`clwl repository`: a repository's view, a simulated cluster, or the cost of REFRESH CLUSTER."""

from collections.abc import Iterator, Sequence
from datetime import timedelta

from clwl_spark.analyses.repository.view import NAME, RepositoryView
from clwl_spark.cli.commands.repository import RepositoryWords
from clwl_spark.cli.options import Common, service_options
from clwl_spark.cli.setup import screen_of, settings_of
from clwl_spark.cli.work import Work, at_work
from clwl_spark.errors import UsageError
from clwl_spark.render.repository import render_costs, render_story, render_view
from clwl_spark.services.repository import (
    FOOTPRINT,
    RepositoryOptions,
    refresh_cost,
    repository,
    simulate_repository,
)
from clwl_spark.settings import duration


def run(common: Common, options: RepositoryWords) -> int:
    """Run the mode that the options select, and return the exit code."""
    if options.events is not None and options.refresh_cost is not None:
        raise UsageError("--events and --refresh-cost cannot be combined; specify only one")
    if options.refresh_cost is not None:
        screen = screen_of(common, settings_of(common), "repository")
        costs = refresh_cost(_sizes(options.refresh_cost), options.full, options.queues)
        screen.document(costs.to_json())
        screen.show(render_costs(costs.refresh, costs.full, costs.queues))
    elif options.events is not None:
        screen = screen_of(common, settings_of(common), "repository")
        at = _duration_or_timestamp(options.at)
        result = simulate_repository(options.events, options.qmgr, at, options.object_name)
        screen.document(result.to_json())
        screen.show(render_story(result.cluster, result.knowledge))
    else:
        _show_view(common, options)
    return 0


def _show_view(common: Common, options: RepositoryWords) -> None:
    if options.qmgr is None:
        raise UsageError(
            "clwl repository needs one of --qmgr QM (show what it knows), --events FILE "
            "(simulate events) or --refresh-cost N,N (estimate REFRESH CLUSTER)"
        )
    wanted = service_options(RepositoryOptions, options)
    with at_work("repository", common, uses=FOOTPRINT) as work:
        view = repository(work.context, wanted)
        work.screen.document(view.to_json())
        work.screen.show(render_view(view))
        moment = ["--at", options.at] if options.at else []
        work.screen.show(*_next_steps(work, view, (options.qmgr, options.object_name), moment))


def _next_steps(
    work: Work, view: RepositoryView, subject: tuple[str, str | None], moment: Sequence[str]
) -> Iterator[str]:
    """Suggest a command that investigates a missing object."""
    qmgr, object_name = subject
    if object_name is None:
        if view.missing:
            words = ["--qmgr", qmgr, "--object", view.missing[0][NAME], *moment]
            yield f"To investigate the first missing object: {work.command('repository', *words)}"
        return
    if view.known:
        return
    if not view.missing:
        yield (
            f"No queue manager defines {object_name} in snapshot {view.snapshot_id}. Check "
            "the name (it is case-sensitive), or ingest the definitions of the queue "
            "manager that owns it"
        )
    words = ["--from", qmgr, "--object", object_name, *moment]
    yield f"To see the result of a put to it: {work.command('explain', *words)}"


def _sizes(text: str) -> list[int]:
    try:
        return [int(size) for size in text.split(",")]
    except ValueError as error:
        raise UsageError(
            f"invalid --refresh-cost {text}: expected whole numbers separated by commas, such as "
            "10,100,1000"
        ) from error


def _duration_or_timestamp(text: str | None) -> timedelta | str | None:
    """Parse --at if it is a duration. The service parses a timestamp."""
    try:
        return None if text is None else duration(text)
    except UsageError:
        return text
