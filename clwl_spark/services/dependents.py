"""Find the flows that use a queue, a channel or a queue manager, at any hop."""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from clwl_spark.paths.changes.outages import Outage, OutageKind, components_of, paths_during
from clwl_spark.paths.changes.scope import scope_through
from clwl_spark.paths.compare import FlowChange
from clwl_spark.paths.engine import Paths
from clwl_spark.paths.flows import Flow, Step, flow_of
from clwl_spark.paths.model import ARRIVED, MOST_HOPS, Put, ranked
from clwl_spark.paths.network import entry_points
from clwl_spark.render.diagrams import state_of
from clwl_spark.rows import Row
from clwl_spark.services.cached import recorded_puts
from clwl_spark.services.context import Context
from clwl_spark.services.path import paths_in, put_json
from clwl_spark.tables import columns as c

_MOST_PUTS: Final = 20_000
_MOST_LISTED: Final = 2_000
_OUTAGES: Final = {c.CHANNEL: OutageKind.CHANNEL, c.QMGR: OutageKind.QMGR}
_FATES: Final = ("stops", "unread", "failing", "unknown", "rerouted", "not_put", None)
"""What an outage does to a flow, worst first.

`unread` flows lose their only reader, and `failing` ones fail already. `not_put` flows start on the
queue manager that is down.
"""


@dataclass(frozen=True, slots=True)
class Dependents:
    """The flows through one object.

    Attributes:
        flows: those that an outage stops come first, then the busiest.
        includes_possible: puts without recorded messages were followed too.
        not_followed: the possible puts that were left out, because there are too many.
    """

    flows: Sequence[Row]
    includes_possible: bool
    not_followed: int

    def to_json(self) -> Row:
        """Return the first flows, and counts of all."""
        return {
            "flows": self.flows[:_MOST_LISTED],
            "flow_count": len(self.flows),
            "sender_count": len({x[c.QMGR] for x in self.flows}),
            "recorded_count": sum(x["messages"] > 0 for x in self.flows),
            "outage": Counter(x["outage"] for x in self.flows if x["outage"]),
            "includes_possible": self.includes_possible,
            "not_followed": self.not_followed,
        }


def dependents(
    context: Context, kind: str, name: str, snapshot: str | None = None, *, possible: bool = False
) -> Dependents:
    """List the flows through an object, and what the outage of a channel or queue manager does.

    Args:
        context: the lake.
        kind: `queue`, `channel` or `qmgr`.
        name: the object's name, on any queue manager.
        snapshot: by default, the latest valid one.
        possible: follow every put that the definitions allow, and not only the recorded ones.
            This is also done if no recorded put uses the object.
    """
    paths, recorded = paths_in(context, snapshot), recorded_puts(context)
    flows, possible, not_followed = flows_through(paths, recorded, kind, name, possible=possible)
    fates = _fates(paths, flows, Outage(_OUTAGES[kind], name)) if kind in _OUTAGES else {}
    rows = [
        _row(paths, y) | {"messages": recorded.get(x, 0), "outage": fates.get(x)}
        for x, y in flows.items()
    ]
    rows.sort(
        key=lambda x: (_FATES.index(x["outage"]), -x["messages"], x["state"] != "harm", x[c.QMGR])
    )
    return Dependents(rows, possible, not_followed)


def flows_through(
    paths: Paths, recorded: Iterable[Put], kind: str, name: str, *, possible: bool = False
) -> tuple[dict[Put, Flow], bool, int]:
    """Return an object's flows, whether possible puts were followed, and how many were not."""
    scope = scope_through(paths.network, kind, name)

    def users(puts: Sequence[Put]) -> dict[Put, Flow]:
        return {x: y for x, y in paths.flows(puts).items() if (kind, name) in _objects(paths, y)}

    flows, others = users([x for x in recorded if x in scope]), []
    if possible := possible or not flows:
        known = {x.request("") for x in flows}
        points = entry_points(paths.network, select=scope.senders_to)
        others = [x for x in points if x.request("") not in known]
        flows |= users(others[:_MOST_PUTS])
    return flows, possible, len(others[_MOST_PUTS:])


def _all_steps(paths: Paths, flow: Flow) -> Sequence[Step]:
    """Return a flow's steps, including those beyond a channel that is down."""
    if flow.eventual is flow.endings:
        return flow.steps
    return flow_of(flow.put, paths.steps, paths.network, MOST_HOPS, waits=False).steps


def _objects(paths: Paths, flow: Flow) -> Iterator[tuple[str, str]]:
    """Yield what a flow and its STREAMQ copies use."""
    for one in (flow, *paths.flows(x for x, _ in paths.streams(flow)).values()):
        yield from ((c.QUEUE, x.queue) for x in one.eventual)
        for step in _all_steps(paths, one):
            place, plan = step.hop.place, step.hop.plan
            names = (place.object_name, place.object_qmgr, *(plan[c.RESOLUTION_PATH] or ()))
            yield from ((c.QUEUE, x) for x in (*names, plan[c.RESOLVED_OBJECT]))
            yield c.QMGR, place.qmgr
            for link in (x.crossing.link for x in step.transfers if x.crossing):
                yield from ((c.QUEUE, link.xmitq), (c.CHANNEL, link.channel))
                yield from ((c.QMGR, link.qmgr), (c.QMGR, link.dest))


def _fates(paths: Paths, flows: Mapping[Put, Flow], outage: Outage) -> dict[Put, str]:
    if all(x.name != outage.name for x in components_of(paths.network).outages([outage.part])):
        return dict.fromkeys(flows, "unknown")
    fates = dict.fromkeys(flows, "not_put")
    puts = [x for x in flows if (OutageKind.QMGR, x.qmgr) != (outage.part, outage.name)]
    for put, after in paths_during(paths, {(outage,): puts})[outage,].flows(puts).items():
        change = FlowChange(flows[put], after)
        applies = {
            "stops": change.new_harm and change.before.share(*ARRIVED),
            "unread": change.newly_unread,
            "failing": change.new_harm or change.old_problems,
            "unknown": change.unknowns,
        }
        fates[put] = next((x for x, found in applies.items() if found), "rerouted")
    return fates


def _row(paths: Paths, flow: Flow) -> Row:
    endings = [x for x, _ in ranked({**flow.endings, **flow.problems})]
    worst = min(endings, key=lambda x: state_of(x) == "ok")
    later = _all_steps(paths, flow)[1:]
    relays = {x.hop.place.qmgr for x in later if any(y.crossing for y in x.transfers)}
    return put_json(flow.put) | {
        "through": sorted(relays),
        "disposition": worst.disposition.value,
        "share": round(flow.share(worst.disposition) / sum(flow.endings.values()), 6) or 1.0,
        "state": "unknown" if flow.assumed and state_of(worst) == "ok" else state_of(worst),
    }
