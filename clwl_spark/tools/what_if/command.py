"""`clwl what-if`: simulate a change, or the failure of each component in turn."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Final

from clwl_spark.cli.base import flags
from clwl_spark.cli.base.options import TableAccess, TextParts, flag
from clwl_spark.cli.base.runner import LakeOrFiles, execute
from clwl_spark.cli.base.stated_puts import put_volumes
from clwl_spark.errors import UsageError, did_you_mean
from clwl_spark.tools.what_if.options import SweepTarget, WhatIfMethod

if TYPE_CHECKING:
    from clwl_spark.lakehouse.context import Context
    from clwl_spark.lakehouse.counts.covered_period import CoveredPeriod
    from clwl_spark.routing.paths.changes.outages import OutageKind
    from clwl_spark.routing.paths.engine import Paths
    from clwl_spark.routing.paths.put_volume import PutVolume
    from clwl_spark.snapshots.snapshot import Snapshot
    from clwl_spark.tools.assertions.intent import LoadLimit
    from clwl_spark.tools.assertions.model import Assertion
    from clwl_spark.tools.assertions.results import AssertionReport
    from clwl_spark.tools.shared.loads.traffic import HourlyPuts
    from clwl_spark.tools.what_if.grid_chart import GridChart
    from clwl_spark.tools.what_if.history.result import ReplayedHistory
    from clwl_spark.tools.what_if.result import WhatIf
    from clwl_spark.tools.what_if.simulate import Proposal
    from clwl_spark.tools.what_if.sweep import SweepResult

MAX_TRAFFIC_TIMES: Final = 1_000_000


@dataclass(frozen=True)
class WhatIfOptions(flags.ReplayOptions):
    """A put is a `PutVolume`, or text of the form `QM:OBJECT[=COUNT]`."""

    change: Sequence[str] = flag(
        "--change MQSC",
        "MQSC command to simulate, such as 'STOP CHANNEL(TO.QM2) ON QM1'. May be repeated.",
        default=(),
    )
    script: Sequence[str | Path] = flag(
        "--script FILE",
        "File of MQSC commands to simulate. It is applied before any --change.",
        default=(),
        kind=list[Path],
    )
    to: str | None = flag(
        "--to ID",
        "Use this stored snapshot as the changed configuration, instead of describing the change "
        "with --change or --script.",
    )
    sweep: Sequence[str] = flag(
        "--sweep WHAT",
        "Find single points of failure and overloaded hosts: simulate an outage of each channel, "
        "queue manager or cluster, one at a time. WHAT is channels, queue-managers, clusters "
        "or all.",
        default=(),
        kind=list[SweepTarget],
        case_sensitive=False,
    )
    puts: Sequence[str | PutVolume] = flag(
        "--put QM:O[=N]",
        "Test N puts to queue O on queue manager QM, such as QM1:ORDERS=3, instead of the loaded "
        "messages. May be repeated.",
        default=(),
    )
    traffic_times: float = flag(
        "--traffic-times N",
        "With --sweep, multiply the traffic by this factor, such as 2 or 1.5.",
        default=1.0,
    )
    assertions: Sequence[Path] = flag(
        "--assertions PATH",
        "YAML file or folder of assertions, as for clwl assert. May be repeated. Default: the "
        "assertions that the lake keeps.",
        default=(),
        kind=list[Path],
    )
    method: str = flag(
        "--method METHOD",
        "How to test a change. replay routes each loaded message on one snapshot, before and after "
        "it. plans only compares each route's expected share, which is faster. history replays the "
        "period with all of its snapshots and outages. auto uses history with --start or --end, "
        "plans with --put or without loaded messages, and otherwise replay.",
        default=WhatIfMethod.AUTO,
        case_sensitive=False,
    )
    snapshot: str | None = flags.snapshot_name()
    at: str | datetime | None = flags.snapshot_time()
    limit: int = flags.limit(default=15)
    exit: str | None = flags.exit_function()
    start: str | datetime | None = flag(
        "--start TIME",
        "Apply the change from this time on: a timestamp, or a time of day such as 10:00 on "
        "the period's last day. The default is the start of the period.",
        panel="Period",
    )
    end: str | datetime | None = flag(
        "--end TIME",
        "Undo the change at this timestamp or time of day, or after a duration such as 4h from "
        "--start. By default, it stays.",
        panel="Period",
    )

    def __post_init__(self) -> None:
        if sum((bool(self.change or self.script), self.to is not None, bool(self.sweep))) != 1:
            raise UsageError(
                "specify exactly one kind of change: MQSC (--change or --script), another "
                "snapshot (--to), or outages (--sweep)"
            )
        if self.sweep and self.method == WhatIfMethod.REPLAY:
            raise UsageError(
                "--sweep cannot be combined with --method replay, because it compares each route's "
                "expected share instead of routing individual messages. Remove --method replay"
            )
        if not 0 < self.traffic_times <= MAX_TRAFFIC_TIMES:
            raise UsageError(
                f"--traffic-times must be above 0 and at most {MAX_TRAFFIC_TIMES:,}, not "
                f"{self.traffic_times:g}"
            )
        if self.traffic_times != 1 and not self.sweep:
            raise UsageError("--traffic-times applies only to --sweep. Add that, or remove it")
        if self.method not in tuple(WhatIfMethod):
            raise UsageError(
                f"unknown --method {self.method!r}. Valid values: {', '.join(WhatIfMethod)}"
            )
        if self.puts and self.method == WhatIfMethod.REPLAY:
            raise UsageError(
                "--method replay routes the lake's messages, so it cannot be combined with --put. "
                "Remove one of them"
            )
        if self.replays_history:
            self._check_history()
        self.proposal()
        self.put_volumes()

    @property
    def replays_history(self) -> bool:
        """Whether the period is replayed with all of its snapshots."""
        return self.method == WhatIfMethod.HISTORY or (self.start, self.end) != (None, None)

    def _check_history(self) -> None:
        if self.method not in (WhatIfMethod.AUTO, WhatIfMethod.HISTORY):
            raise UsageError(f"--start and --end need --method history, not {self.method}")
        others = {
            "--to": self.to,
            "--sweep": self.sweep,
            "--put": self.puts,
            "--assertions": self.assertions,
            "--snapshot": self.snapshot,
            "--at": self.at,
        }
        for option, value in others.items():
            if value:
                raise UsageError(
                    f"{option} cannot be combined with --method history, --start or --end, which "
                    "apply MQSC to a period's own snapshots and messages. Select the period with "
                    "--since and --until"
                )

    def stated_period(self, context: Context) -> CoveredPeriod | None:
        """Return the period of the messages, and whether their counts are estimates."""
        from clwl_spark.lakehouse.counts.covered_period import replayed_period

        if self.replays_history:
            return replayed_period(context.lake, None)
        return super().stated_period(context)

    def proposal(self) -> Proposal:
        """Return the configuration change to simulate, and the snapshot to apply it to."""
        from clwl_spark.tools.what_if.simulate import Proposal

        return Proposal(self.change, self.script, self.to, self.snapshot, self.at)

    def put_volumes(self) -> list[PutVolume]:
        """Return the --put values, parsed into a queue manager, object and message count each."""
        return put_volumes(self.puts)

    @property
    def replaces_traffic(self) -> str:
        """The given option, if any, with which the loaded messages are not read."""
        return "--put" if self.puts else ""

    def table_access(self) -> TableAccess:
        """Return the tables that `clwl what-if` reads; without --put they include `messages`."""
        from clwl_spark.tables import ROUTED, WITH_MESSAGES

        if self.puts:
            return super().table_access()
        # The lake's outcomes stand for those that a replay will have.
        reads = WITH_MESSAGES if self.sweep or self.method == WhatIfMethod.PLANS else ROUTED
        return replace(super().table_access(), reads=reads)


def _assertions(context: Context, options: WhatIfOptions) -> Sequence[Assertion]:
    """Return those of --assertions, or else the lake's, that apply at the simulated time."""
    from clwl_spark.time_options import optional_time
    from clwl_spark.tools.assertions.intent import assertions_in_force

    at = optional_time("--at", options.at)
    return assertions_in_force(context.source, at, options.assertions)


def _assertion_check(
    context: Context, options: WhatIfOptions
) -> Callable[[Paths, Snapshot], AssertionReport] | None:
    """Return a function that checks the user's assertions against a topology, if any."""
    assertions = _assertions(context, options)
    if not assertions:
        return None
    from clwl_spark.tools.assertions.intent_checks.proposed import check_assertions

    return partial(check_assertions, assertions, context=context, puts=options.put_volumes())


def _exit_code(_options: WhatIfOptions, result: WhatIf | SweepResult) -> int:
    """Return the exit code of `clwl assert`, or 0 without assertions."""
    return result.assertions.exit_code if result.assertions else 0


def run(context: Context, options: WhatIfOptions) -> WhatIf:
    """Compare where messages end up before and after a simulated change. Nothing is written."""
    from clwl_spark.lakehouse.store.sizing import sized_for_lake
    from clwl_spark.tools.what_if.simulate import simulate_change

    check = _assertion_check(context, options)
    puts = options.put_volumes()
    with sized_for_lake(context.source):
        return simulate_change(context, options.proposal(), puts, options.method, check)


def show(context: Context, options: WhatIfOptions, result: WhatIf) -> TextParts:
    from clwl_spark.lakehouse.runs.stated_handles import own_opens_notes
    from clwl_spark.tools.what_if.screen import what_if_parts

    yield from what_if_parts(result, options.limit)
    if result.method == WhatIfMethod.REPLAY:
        yield from own_opens_notes(context.lake)


def run_history(context: Context, options: WhatIfOptions) -> ReplayedHistory:
    """Replay a period, with its outages, before and after a change. Nothing is written."""
    from clwl_spark.tools.what_if.history.compare import replay_history

    return replay_history(context, options.proposal(), options.start, options.end)


def _show_history(_context: Context, options: WhatIfOptions, result: ReplayedHistory) -> TextParts:
    from clwl_spark.tools.what_if.history.screen import history_parts

    yield from history_parts(result, options.limit)


def sweep(context: Context, options: WhatIfOptions) -> SweepResult:
    """Simulate an outage of each channel, queue manager or cluster, and rank them by harm."""
    from clwl_spark.tools.what_if.sweep import run_sweep

    paths, traffic, kinds, limits = _sweep_inputs(context, options)
    factor = options.traffic_times
    if factor != 1 and not traffic:
        raise UsageError("--traffic-times needs traffic. Load messages, or specify some with --put")
    result = run_sweep(paths, traffic, kinds, context.progress, limits=limits, factor=factor)
    check = _assertion_check(context, options)
    return replace(result, assertions=check(paths, paths.network.snapshot)) if check else result


def chart_loads(context: Context, options: WhatIfOptions) -> GridChart:
    """Find only the hosts' peak hours of a sweep, to draw them."""
    from clwl_spark.tools.what_if.grid_chart import GridChart
    from clwl_spark.tools.what_if.load_grid import compute_grid

    paths, traffic, kinds, limits = _sweep_inputs(context, options)
    grid = compute_grid(paths, traffic, kinds, limits, options.traffic_times)
    return GridChart(grid, context.zone)


def _sweep_inputs(
    context: Context, options: WhatIfOptions
) -> tuple[Paths, HourlyPuts | None, list[OutageKind], list[LoadLimit]]:
    from clwl_spark.routing.paths.engine import Paths
    from clwl_spark.routing.paths.network import open_network
    from clwl_spark.tools.assertions.intent import declared_limits
    from clwl_spark.tools.shared.loads.traffic import hourly_puts
    from clwl_spark.tools.what_if.sweep import SWEPT_KINDS

    kinds: list[OutageKind] = []
    for target in options.sweep:
        if target not in tuple(SweepTarget):
            hint = did_you_mean(target, list(map(str, SweepTarget)))
            raise UsageError(f"unknown --sweep {target!r}: {hint}")
        kinds += SWEPT_KINDS[SweepTarget(target)]
    limits = declared_limits(None, _assertions(context, options))
    network = open_network(context.lake, context.snapshot(options.snapshot, options.at))
    paths = Paths(network, context.rule_set())
    traffic = hourly_puts(context.lake, paths, options.put_volumes(), context.settings.null_open_id)
    return paths, traffic, kinds, limits


def _show_sweep(_context: Context, options: WhatIfOptions, result: SweepResult) -> TextParts:
    from clwl_spark.tools.what_if.screen import sweep_parts

    yield from sweep_parts(result, options.limit)


def main(common: LakeOrFiles, options: WhatIfOptions) -> int:
    """Simulate a configuration change or outage, and show whether messages still arrive.

    Write the change as an MQSC command followed by ON and the queue manager, such as ON QM1. You
    can omit ON if only one queue manager defines the object. STOP CHANNEL, START CHANNEL, SUSPEND
    QMGR, RESUME QMGR, ENDMQM and STRMQM also work. STOP CONSUMERS(QUEUE) removes a queue's readers;
    add AMQSCLM if that sample switches the queue's CLWLPRTY. The lake is not changed.

    The answer starts with a verdict: ok, harm or unknown. The exit code is 0 for all three, unless
    an assertion fails (1) or cannot be evaluated (2). That includes those which the lake keeps,
    except with --method history. Without --put or loaded messages, every put that the change can
    affect is tested.

    With --method history, the period is replayed with its outages, to show whether a fix would
    have helped. Add --start and --end to rehearse an outage, and see when transmission queues fill.

    With --sweep, each channel, queue manager or cluster fails in turn. The result shows the single
    points of failure, and each host's busiest hour in each failure, based on expected shares. A
    failure that takes a host over a declared limit is harm.

    [bold]Examples[/bold]

    clwl what-if --lake build/lake --change "STOP CHANNEL(TO.QM2) ON QM1"

    clwl what-if --lake build/lake --change "SUSPEND QMGR(QM4) CLUSTER(A)"

    clwl what-if --lake build/lake --change "ENDMQM QM2" --put QM1:ORDERS

    clwl what-if --lake build/lake --change "ENDMQM QM2" --start 10:00 --end 14:00

    clwl what-if --lake build/lake --to tuesday

    clwl what-if --lake build/lake --sweep queue-managers --json

    clwl what-if --lake build/lake --sweep all --assertions intent.yml --traffic-times 2
    """
    if options.replays_history:
        return execute(common, options, run_history, _show_history, progress="what-if")
    if options.sweep:
        return execute(common, options, sweep, _show_sweep, progress="sweep", exit_code=_exit_code)
    return execute(common, options, run, show, progress="what-if", exit_code=_exit_code)
