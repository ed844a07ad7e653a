"""`clwl what-if`: simulate a change, or the failure of each component in turn."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from pathlib import Path
from typing import TYPE_CHECKING

from clwl_spark.analyses.options import SweepTarget, WhatIfMethod
from clwl_spark.commands.base import flags
from clwl_spark.commands.base.options import TableAccess, TextParts, flag
from clwl_spark.commands.base.runner import LakeOrFiles, execute
from clwl_spark.commands.shares import parse_object_count
from clwl_spark.errors import UsageError, did_you_mean
from clwl_spark.mq import jms

if TYPE_CHECKING:
    from clwl_spark.analyses.shares.expected import PutVolume
    from clwl_spark.analyses.sweep import SweepResult
    from clwl_spark.analyses.what_if.result import WhatIf
    from clwl_spark.analyses.what_if.simulate import Proposal
    from clwl_spark.pipeline.context import Context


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
        "Find single points of failure: simulate an outage of each channel, queue manager or "
        "cluster, one at a time. WHAT is channels, queue-managers, clusters or all.",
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
    method: str = flag(
        "--method METHOD",
        "How to test a change. replay routes each loaded message before and after it. plans only "
        "compares each route's expected share of the messages, which is faster. auto uses replay, "
        "unless you give --put or no messages are loaded.",
        default=WhatIfMethod.AUTO,
        case_sensitive=False,
    )
    snapshot: str | None = flags.snapshot_name()
    at: str | datetime | None = flags.snapshot_time()
    limit: int = flags.limit(default=15)
    exit: str | None = flags.exit_function()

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
        if self.method not in tuple(WhatIfMethod):
            raise UsageError(
                f"unknown --method {self.method!r}. Valid values: {', '.join(WhatIfMethod)}"
            )
        if self.puts and self.method == WhatIfMethod.REPLAY:
            raise UsageError(
                "--method replay routes the lake's messages, so it cannot be combined with --put. "
                "Remove one of them"
            )
        self.proposal()
        self.put_volumes()

    def proposal(self) -> Proposal:
        """Return the configuration change to simulate, and the snapshot to apply it to."""
        from clwl_spark.analyses.what_if.simulate import Proposal

        return Proposal(self.change, self.script, self.to, self.snapshot, self.at)

    def put_volumes(self) -> list[PutVolume]:
        """Return the --put values, parsed into a queue manager, object and message count each."""
        return [_parse_put(x) if isinstance(x, str) else x for x in self.puts]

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


def _parse_put(text: str) -> PutVolume:
    """Parse a --put value, `QM:OBJECT[=COUNT]`, into a sender, an object and a message count."""
    from clwl_spark.analyses.shares.expected import PutVolume

    qmgr, _, rest = text.partition(":")
    if not qmgr or not (parsed := parse_object_count(jms.without_options(rest))):
        raise UsageError(
            f"invalid --put {text}: expected QM:OBJECT or QM:OBJECT=COUNT with a positive "
            "count, such as QM1:ORDERS=3"
        )
    return PutVolume(qmgr, parsed[0], messages=float(parsed[1]))


def run(context: Context, options: WhatIfOptions) -> WhatIf:
    """Compare where messages end up before and after a simulated change. Nothing is written."""
    from clwl_spark.analyses.what_if.simulate import simulate_change

    return simulate_change(context, options.proposal(), options.put_volumes(), options.method)


def show(context: Context, options: WhatIfOptions, result: WhatIf) -> TextParts:
    """Yield terminal text on whether a simulated change is harmful, with the message counts."""
    from clwl_spark.pipeline.ledger.run_record import count_own_opens, own_opens_notes
    from clwl_spark.render.what_if import what_if_parts

    yield from what_if_parts(result, options.limit)
    if result.method == WhatIfMethod.REPLAY:
        yield from own_opens_notes(count_own_opens(context.lake))


def sweep(context: Context, options: WhatIfOptions) -> SweepResult:
    """Simulate an outage of each channel, queue manager or cluster, and rank them by harm."""
    from clwl_spark.analyses.sweep import SWEPT_KINDS, run_sweep
    from clwl_spark.analyses.what_if.on_plans import Basis, Workload, one_message_each
    from clwl_spark.analyses.what_if.simulate import traffic_workload
    from clwl_spark.paths.engine import Paths
    from clwl_spark.paths.network import entry_points, open_network

    kinds = dict.fromkeys(kind for x in options.sweep for kind in SWEPT_KINDS[_parse_sweep_kind(x)])
    puts = options.put_volumes()
    network = open_network(context.lake, context.snapshot(options.snapshot, options.at))
    paths = Paths(network, context.rule_set())
    workload = traffic_workload(context.lake, paths, puts, network.snapshot) or Workload(
        Basis.POSSIBLE, one_message_each(entry_points(network, addressed=False)), paths
    )
    return run_sweep(workload, kinds, context.progress)


def _parse_sweep_kind(kind: str) -> SweepTarget:
    """Parse a --sweep value: channels, queue-managers, clusters or all."""
    if kind not in tuple(SweepTarget):
        raise UsageError(
            f"unknown --sweep {kind!r}: {did_you_mean(kind, [x.value for x in SweepTarget])}"
        )
    return SweepTarget(kind)


def _show_sweep(_context: Context, options: WhatIfOptions, result: SweepResult) -> TextParts:
    """Yield terminal text on whether simulated outages stop messages, listing the worst ones."""
    from clwl_spark.render.what_if import sweep_parts

    yield from sweep_parts(result, options.limit)


def main(common: LakeOrFiles, options: WhatIfOptions) -> int:
    """Simulate a configuration change or outage, and show whether messages still arrive.

    Write the change as an MQSC command followed by ON and the queue manager, such as ON QM1. You
    can omit ON if only one queue manager defines the object. STOP CHANNEL, START CHANNEL, SUSPEND
    QMGR, RESUME QMGR, ENDMQM and STRMQM also work. STOP CONSUMERS(QUEUE) removes a queue's readers;
    add AMQSCLM if that sample switches the queue's CLWLPRTY. The lake is not changed.

    The answer starts with a verdict: ok, harm or unknown. The exit code is 0 for all three. Without
    --put or loaded messages, every put that the change can affect is tested.

    With --sweep, each channel, queue manager or cluster fails in turn. The result shows the single
    points of failure and where the traffic would go, based on expected shares.

    [bold]Examples[/bold]

    clwl what-if --lake build/lake --change "STOP CHANNEL(TO.QM2) ON QM1"

    clwl what-if --lake build/lake --change "SUSPEND QMGR(QM4) CLUSTER(A)"

    clwl what-if --lake build/lake --change "ENDMQM QM2" --put QM1:ORDERS

    clwl what-if --lake build/lake --to tuesday

    clwl what-if --lake build/lake --sweep queue-managers --json
    """
    if options.sweep:
        return execute(common, options, sweep, _show_sweep, progress="sweep")
    return execute(common, options, run, show, progress="what-if")
