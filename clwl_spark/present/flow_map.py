"""Describe many flows as one map with three columns: senders, queues and hosts.

The map stays readable at any size. Each column names its worst and busiest nodes, and combines the
others by cluster.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from clwl_spark.mq.vocabulary import Algorithm, PlanKind, Via
from clwl_spark.paths.flows import Flow
from clwl_spark.paths.model import Hop, Place, Row
from clwl_spark.paths.network import Network
from clwl_spark.paths.put_plans import EXPECTED_SHARE
from clwl_spark.present.path_diagram import state_of
from clwl_spark.studies.explain.wording import reasons_why
from clwl_spark.tables import columns as c
from clwl_spark.text.lists import listed

Weighted = Sequence[tuple[Flow, float]]
"""Flows, each with its number of messages."""

MOST_NODES: Final = 12
"""So many nodes of a column fit on a laptop's screen."""
_MOST_CLUSTERS: Final = 4
_STATES: Final = ("harm", "unknown", "warn", "ok")
_DIGITS: Final = 6


class _Node(NamedTuple):
    """A sender, a queue, or a host with one disposition. A group has a cluster but no name."""

    name: str
    object_type: str = ""
    disposition: str = ""
    state: str = ""
    cluster: str = ""


class _Stream(NamedTuple):
    nodes: tuple[_Node, _Node, _Node]
    amount: float
    before: float = 0.0


def flow_map(
    network: Network, flows: Weighted, before: Weighted = (), most: int = MOST_NODES
) -> Row:
    """Return the `columns`, the `links` between them, and the total of each disposition.

    Args:
        network: gives the clusters of the queue managers.
        flows: what to draw. Each copy of a publication counts as a message.
        before: the same flows before a change. Each host then has its earlier amount too.
        most: the size above which a column is shortened.
    """
    streams = [*_streams(flows), *(_Stream(x.nodes, 0.0, x.amount) for x in _streams(before))]
    cluster_of = _clusters(network, streams)
    shown = [_shortened(streams, at, cluster_of, most) for at in range(3)]
    columns: list[dict[_Node, Row]] = [{}, {}, {}]
    for at, (column, nodes) in enumerate(zip(columns, shown, strict=True)):
        for node in nodes.values():
            empty = {"id": f"{at}.{len(column)}", "size": 0, "amount": 0.0, "before": 0.0}
            column.setdefault(node, node._asdict() | empty)["size"] += 1
    links: dict[tuple[str, ...], float] = defaultdict(float)
    totals: dict[tuple[str, str], float] = defaultdict(float)
    for x in streams:
        sender, queue, host = (columns[at][shown[at][node]] for at, node in enumerate(x.nodes))
        for row in (sender, queue, host):
            row["amount"] = round(row["amount"] + x.amount, 2 * _DIGITS)
            row["before"] = round(row["before"] + x.before, 2 * _DIGITS)
        if x.amount:
            result = (host["disposition"], host["state"])
            totals[result] += x.amount
            links[sender["id"], queue["id"], *result] += x.amount
            links[queue["id"], host["id"], *result] += x.amount

    def rows(amounts: Iterable[tuple[Sequence[str], float]], *keys: str) -> list[Row]:
        ordered = sorted(amounts, key=lambda x: (_STATES.index(x[0][-1]), -x[1], x[0]))
        return [dict(zip(keys, x, strict=True), amount=round(y, _DIGITS)) for x, y in ordered]

    return {
        "columns": [[*x.values()] for x in columns],
        "links": rows(links.items(), "from", "to", "disposition", "state"),
        "totals": rows(totals.items(), "disposition", "state"),
        "flow_count": len({(x.put.qmgr, x.put.target, x.put.object_type) for x, _ in flows}),
        "has_before": bool(before),
    }


def _streams(flows: Weighted) -> Iterator[_Stream]:
    for flow, messages in flows:
        put, problems = flow.put, flow.problems
        is_unsure = flow.assumed or any(x.is_unknown and x not in flow.endings for x in problems)
        failed_copies = ((x, y) for x, y in flow.streamed.items() if x in problems)
        for ending, share in (*flow.endings.items(), *failed_copies):
            state = state_of(ending)
            state = "unknown" if is_unsure and state == "ok" else state
            host = _Node(ending.qmgr, "", ending.disposition.value, state)
            nodes = (_Node(put.qmgr), _Node(put.object_name, put.object_type), host)
            yield _Stream(nodes, share * messages)


def _clusters(network: Network, streams: Sequence[_Stream]) -> Callable[[_Node], str]:
    """Return a function that gives a node one cluster. That of a queue is its busiest host's."""
    network.prefetch({x.nodes[at].name for x in streams for at in (0, 2)})
    hosts = {x.nodes[1]: x.nodes[2] for x in sorted(streams, key=lambda x: (x.amount, x.nodes))}
    return lambda node: min(network.snapshot.clusters(hosts.get(node, node).name), default="")


def _shortened(
    streams: Sequence[_Stream], column: int, cluster_of: Callable[[_Node], str], most: int
) -> dict[_Node, _Node]:
    """Return, from top to bottom, each node of a column and the node or group that shows it."""
    sizes: dict[_Node, list[float]] = defaultdict(lambda: [0.0] * len(_STATES))
    for x in streams:
        # A host that a change relieves is as interesting as one that it loads.
        sizes[x.nodes[column]][_STATES.index(x.nodes[2].state)] += x.amount + x.before
    ranked = sorted(sizes, key=lambda x: ([-round(y, _DIGITS) for y in sizes[x]], x))
    if len(ranked) <= most:
        return {x: x for x in ranked}
    # Many senders can hold messages for one cause. They must leave room for the busiest hosts.
    lesser = {*[x for x in ranked if x.state not in ("", "ok")][most // 3 :]}
    ranked.sort(key=lambda x: x in lesser)
    clusters = {x: cluster_of(x) if x.state in ("", "ok") else "" for x in ranked}
    by_cluster: dict[str, float] = defaultdict(float)
    for node in (x for x in ranked if clusters[x]):
        by_cluster[clusters[node]] += sum(sizes[node])
    kept = sorted(by_cluster, key=lambda x: -by_cluster[x])[:_MOST_CLUSTERS]
    groups = {
        x: _Node("", "", x.disposition, x.state, clusters[x] if clusters[x] in kept else "")
        for x in ranked
    }
    # Every group needs a line, so name as many nodes as leave room for the groups of the rest.
    named = next((n for n in range(most, 0, -1) if n + _count(groups, ranked[n:]) <= most), 0)
    rest = sorted(ranked[named:], key=lambda x: (not groups[x].cluster, groups[x]))
    members = defaultdict(list)
    for node in rest:
        members[groups[node]].append(node)
    shown = {x: x for x in ranked[:named]}
    shown |= {x: groups[x] if members[groups[x]][1:] else x for x in rest}
    return dict(sorted(shown.items(), key=lambda x: _STATES.index(x[0].state or "ok")))


def _count(groups: Mapping[_Node, _Node], nodes: Iterable[_Node]) -> int:
    return len({groups[x] for x in nodes})


def queue_split(name: str, flows: Weighted, algorithm: Algorithm) -> list[Row]:
    """Return how a cluster queue's messages are divided among its instances, and why.

    Each instance has its share, the weights of the channels that are chosen, and the rules that
    eliminate it, each with the senders that apply it unless all do.
    """
    hops: dict[Place, Hop] = {}
    amounts: dict[Place, float] = defaultdict(float)
    for flow, messages in flows:
        for hop, visits in zip(flow.hops, flow.visits, strict=True):
            is_chosen = hop.place.via == Via.CLUSTER and all(x[c.IS_LOCAL] for x in hop.routes)
            is_choice = (hop.plan[c.KIND], hop.plan[c.RESOLVED_OBJECT]) == (PlanKind.QUEUE, name)
            if is_choice and not is_chosen:
                hops[hop.place] = hop
                amounts[hop.place] += messages * min(visits, 1.0)
    received: dict[str, float] = defaultdict(float)
    weights: dict[str, set[tuple[str, int]]] = defaultdict(set)
    losses: dict[str, dict[tuple[int, str], set[str]]] = defaultdict(lambda: defaultdict(set))
    for place, hop in hops.items():
        for x in hop.routes:
            received[x[c.DEST_QMGR]] += amounts[place] * (x[EXPECTED_SHARE] or 0.0)
            if not x[c.IS_LOCAL]:
                weights[x[c.DEST_QMGR]].add((x[c.CHANNEL], x[c.CLWLWGHT]))
        chosen = {x[c.DEST_QMGR] for x in hop.routes}
        whys = reasons_why(hop.candidates, place.qmgr, place.via, algorithm)
        for x, why in zip(hop.candidates, whys, strict=True):
            if why and x[c.DEST_QMGR] not in chosen:
                losses[x[c.DEST_QMGR]][x[c.ELIMINATED_BY], why].add(place.qmgr)
    total, every = sum(amounts.values()) or 1.0, {x.qmgr for x in hops}
    return [
        {
            c.QMGR: host,
            "amount": round(received[host], _DIGITS),
            "share": round(received[host] / total, _DIGITS),
            "channels": [{c.CHANNEL: x, c.CLWLWGHT: y} for x, y in sorted(weights[host])],
            "eliminated": [
                {"rule": rule, "why": why, "senders": "" if senders == every else listed(senders)}
                for (rule, why), senders in sorted(losses[host].items(), key=lambda x: -len(x[1]))
            ],
        }
        for host in sorted({*received, *losses}, key=lambda x: (-round(received[x], _DIGITS), x))
    ]
