"""Follow a put and its replies for the explorer, with an engine that stays warm."""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from clwl_spark.analyses.explain.explain import PlanCache, kept_paths
from clwl_spark.paths.engine import Paths
from clwl_spark.paths.flows import Flow
from clwl_spark.paths.model import Put
from clwl_spark.paths.network import Network, network_of
from clwl_spark.paths.verdicts import assess
from clwl_spark.render.diagrams import diagram
from clwl_spark.rows import Row
from clwl_spark.services.cached import recorded_puts
from clwl_spark.services.context import Context
from clwl_spark.services.trace import TraceOptions
from clwl_spark.services.what_if import WhatIfOptions, changed_snapshot
from clwl_spark.snapshots.views import check_qmgr


def paths_in(context: Context, snapshot: str | None, changes: Sequence[str] = ()) -> Paths:
    """Return the path engine of a snapshot, after any changes in the syntax of `clwl what-if`."""
    lake, ladder = context.source, context.ladder()
    if changes:
        sides = changed_snapshot(context, WhatIfOptions(change=tuple(changes), snapshot=snapshot))
        links = paths_in(context, snapshot).network.stated
        return Paths(Network(sides.changed, links), ladder)
    version = context.cache(PlanCache).current(lake)
    # An exit may answer differently each time, so its plans are not kept.
    if version is None or ladder.exit_function:
        return Paths(network_of(lake, context.snapshot(snapshot)), ladder)
    return kept_paths(version.snapshot(lake, snapshot), ladder.semantics)


def put_json(put: Put) -> Row:
    """Return a put with the options that can change its path."""
    return put.to_json() | {"via": put.via, "bind": put.bind, "length": put.length}


@dataclass(frozen=True, slots=True)
class PutPath:
    """The path of one put.

    Attributes:
        paths: the engine that followed it.
        flow: its flow, after any changes.
        before: its flow before them; None without changes.
        replies: as `Paths.replies` returns them.
        reply_queues: the queue and queue manager names of recorded replies to the sender.
        failing_variants: recorded puts to the same name that fail in a further way, because of
            their length or options.
    """

    paths: Paths
    flow: Flow
    before: Flow | None
    replies: Sequence[tuple[Flow, float]]
    reply_queues: Sequence[tuple[str, str]]
    failing_variants: Sequence[Flow]

    def to_json(self) -> Row:
        """Return the verdict, the dispositions and the diagrams."""
        paths, flow = self.paths, self.flow
        return {
            **assess(flow, self.replies).to_json(),
            **flow.to_json(),
            "before": self.before and self.before.to_json()["dispositions"],
            "request": diagram(paths, [(flow, 1.0)]),
            "reply": diagram(paths, self.replies) if self.replies else None,
            "reply_queues": [{"reply_to": x, "reply_to_qmgr": y} for x, y in self.reply_queues],
            "failing_variants": [
                put_json(x.put) | assess(x).to_json() for x in self.failing_variants
            ],
        }


def put_path(context: Context, options: TraceOptions, changes: Sequence[str] = ()) -> PutPath:
    """Follow a put as `clwl trace` does, after any changes."""
    names = (options.qmgr, options.object_name, options.object_qmgr)
    put = Put(*names, str(options.via), str(options.object_type), str(options.bind), options.length)
    stored = paths_in(context, options.snapshot)
    paths = paths_in(context, options.snapshot, changes) if changes else stored
    check_qmgr(put.qmgr, paths.network.defined, paths.network.snapshot_id)
    recorded = recorded_puts(context)
    own = (x for x in recorded if x.qmgr == put.qmgr)
    flows = paths.flows([put, *(x for x in own if replace(put, bind=x.bind, length=x.length) == x)])
    flow = flows[put]
    hosts = {x.qmgr for x in flow.eventual if x.has_arrived and not flow.is_publication}
    answers = stored.flows(x for x in recorded if x.qmgr in hosts and x.object_qmgr)
    reply_queues = {
        (x.object_name, x.object_qmgr)
        for x, answer in answers.items()
        if put.qmgr in (x.object_qmgr, *(y.qmgr for y in answer.eventual))
    }
    return PutPath(
        paths,
        flow,
        stored.flow(put) if changes else None,
        paths.replies(flow, options.reply_to, options.reply_to_qmgr) if options.reply_to else [],
        sorted(reply_queues),
        [x for x in flows.values() if x.problems.keys() - flows[put].problems.keys()],
    )
