"""`clwl repository`: a repository's view, a simulated cluster, or the cost of REFRESH CLUSTER."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from clwl_spark.cli.base.options import Options, TextParts, flag
from clwl_spark.cli.base.runner import Common, execute, open_screen, print_result
from clwl_spark.errors import UsageError
from clwl_spark.mq import jms

if TYPE_CHECKING:
    from clwl_spark.lakehouse.context import Context
    from clwl_spark.tools.repository.knowledge import Knowledge
    from clwl_spark.tools.repository.model import Cluster
    from clwl_spark.tools.repository.view import RepositoryView

_COST: Final = "Cost of REFRESH CLUSTER"


@dataclass(frozen=True)
class RepositoryOptions(Options):
    qmgr: str | None = flag(
        "--qmgr QM",
        "Show the cluster objects that this queue manager knows about. Required, except with "
        "--events (default: all) or --refresh-cost.",
    )
    at: str | datetime | None = flag(
        "--at T",
        "Show what the queue manager knew at this time (ISO 8601 with Z or an offset). With "
        "--events, you can also give the time since the start, such as 45d. Default: the latest "
        "state.",
    )
    object_name: str | None = flag(
        "--object NAME", "Show only the queues, topics, channels and queue managers with this name."
    )
    events: Path | None = flag(
        "--events FILE",
        "Simulate how cluster repositories react to the events in this TOML file, such as a queue "
        "manager joining, stopping or running REFRESH CLUSTER. No lake is needed.",
        kind=Path,
    )
    refresh_cost: str | None = flag(
        "--refresh-cost N,N,...",
        "Estimate how many messages REFRESH CLUSTER would send, for each of these cluster sizes "
        "(numbers of queue managers), such as 10,100,1000.",
        panel=_COST,
    )
    full: int = flag(
        "--full",
        "With --refresh-cost: number of full repositories in the cluster.",
        default=2,
        panel=_COST,
    )
    queues: int = flag(
        "--queues",
        "With --refresh-cost: the number of cluster queues that each partial repository hosts. It "
        "is assumed to use the same number of remote queues.",
        default=10,
        panel=_COST,
    )

    def __post_init__(self) -> None:
        from clwl_spark.time_options import parse_time_option

        if self.events is not None and self.refresh_cost is not None:
            raise UsageError("--events and --refresh-cost cannot be combined; specify only one")
        if self.events is not None or self.refresh_cost is not None:
            return
        if self.qmgr is None:
            raise UsageError(
                "clwl repository needs one of --qmgr QM (show what it knows), --events FILE "
                "(simulate events) or --refresh-cost N,N (estimate REFRESH CLUSTER)"
            )
        if self.at is not None:
            parse_time_option("--at", self.at)


@dataclass(frozen=True, slots=True)
class RepositorySimulation:
    """A simulated cluster, and what each selected queue manager knows about it."""

    cluster: Cluster
    knowledge: Sequence[Knowledge]

    def to_json(self) -> dict[str, Any]:
        from clwl_spark.tools.repository.knowledge import scenario_json

        return scenario_json(self.cluster, self.knowledge)


@dataclass(frozen=True, slots=True)
class RefreshCosts:
    """The messages that REFRESH CLUSTER causes, with one row in `refresh` per cluster size."""

    full: int
    queues: int
    refresh: Sequence[dict[str, Any]]

    def to_json(self) -> dict[str, Any]:
        return {"full": self.full, "queues": self.queues, "refresh": list(self.refresh)}


def run(context: Context, options: RepositoryOptions) -> RepositoryView:
    """Compare a queue manager's cluster repository with the object owners' definitions."""
    from clwl_spark.time_options import parse_time_option
    from clwl_spark.tools.repository.view import repository_view

    at = None if options.at is None else parse_time_option("--at", options.at)
    name = options.object_name and jms.queue_name(options.object_name)
    return repository_view(context.source, str(options.qmgr), at, name)


def show(context: Context, options: RepositoryOptions, view: RepositoryView) -> TextParts:
    from clwl_spark.tools.repository.screen import render_repository_view
    from clwl_spark.tools.repository.view import NAME

    yield render_repository_view(view)
    # Suggest a command that investigates a missing object.
    qmgr, name = str(options.qmgr), options.object_name
    at = ["--at", str(options.at)] if options.at else []
    if name is None and view.missing:
        first = view.missing[0][NAME]
        command = context.command_line("repository", "--qmgr", qmgr, "--object", first, *at)
        yield f"To investigate the first missing object: {command}"
    elif name is not None and not view.known:
        if not view.missing:
            yield (
                f"No queue manager defines {name} in snapshot {view.snapshot_id}. Check "
                "the name (it is case-sensitive), or ingest the definitions of the queue "
                "manager that owns it"
            )
        command = context.command_line("explain", "--from", qmgr, "--object", name, *at)
        yield f"To see the result of a put to it: {command}"


def simulate_events(
    events: Path,
    qmgr: str | None = None,
    at: str | datetime | timedelta | None = None,
    object_name: str | None = None,
) -> RepositorySimulation:
    """Simulate a TOML file of cluster events, and return what each repository then knows.

    `at` is when to stop, as a timestamp or as the time since the start.
    """
    from clwl_spark.time_options import parse_time_option
    from clwl_spark.tools.repository.knowledge import inspect_repository
    from clwl_spark.tools.repository.model import read_scenario
    from clwl_spark.tools.repository.simulation import simulate_scenario

    story = read_scenario(events)
    until = at if at is None or isinstance(at, timedelta) else parse_time_option("--at", at)
    cluster = simulate_scenario(story, until)
    names = [qmgr] if qmgr else sorted(cluster.alive_by_name())
    object_name = object_name and jms.queue_name(object_name)
    return RepositorySimulation(
        cluster, [inspect_repository(cluster, x, object_name) for x in names]
    )


def estimate_refresh(sizes: Sequence[int], full: int, queues: int) -> RefreshCosts:
    from clwl_spark.tools.repository.refresh_cost import refresh_cost_table

    return RefreshCosts(full, queues, refresh_cost_table(list(sizes), full, queues))


def main(common: Common, options: RepositoryOptions) -> int:
    """Show which cluster objects a queue manager knows about, and why others are missing.

    This is the view that routing uses: the queue manager's own records if the snapshot has any,
    otherwise those of the full repositories. Records that differ from the owner's definition are
    listed with the age of the difference.

    With --events, the command simulates a cluster instead: definitions, opens, REFRESH, RESET,
    SUSPEND, stopped or lost queue managers, renewals and expiry.

    [bold]Examples[/bold]

    clwl repository --lake build/lake --qmgr QM1 --at 2026-09-14T06:00:00Z

    clwl repository --lake build/lake --qmgr QM1 --object ORDERS --json

    clwl repository --events cluster.toml --qmgr QM2 --at 45d

    clwl repository --refresh-cost 10,100,1000
    """
    from clwl_spark.tools.repository.screen import render_refresh_costs, render_simulation

    if options.refresh_cost is not None:
        screen = open_screen(common, options)
        costs = estimate_refresh(_parse_sizes(options.refresh_cost), options.full, options.queues)
        print_result(screen, costs, [render_refresh_costs(costs.refresh, costs.full, costs.queues)])
        return 0
    if options.events is not None:
        screen, at = open_screen(common, options), _duration_or_timestamp(options.at)
        result = simulate_events(options.events, options.qmgr, at, options.object_name)
        print_result(screen, result, [render_simulation(result.cluster, result.knowledge)])
        return 0
    return execute(common, options, run, show)


def _parse_sizes(text: str) -> list[int]:
    try:
        return [int(size) for size in text.split(",")]
    except ValueError as error:
        raise UsageError(
            f"invalid --refresh-cost {text}: expected whole numbers separated by commas, such as "
            "10,100,1000"
        ) from error


def _duration_or_timestamp(at: str | datetime | None) -> timedelta | str | datetime | None:
    """Parse --at if it is a duration, and otherwise leave it to be parsed as a timestamp."""
    from clwl_spark.settings import parse_duration

    try:
        return parse_duration(at) if isinstance(at, str) else at
    except UsageError:
        return at
