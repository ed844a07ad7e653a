"""The explorer's diagrams: paths, and the map of flows.

A path diagram has a box for each hop and an arrow for each route. The map of flows has three
columns: senders, queues and hosts. To stay readable at any size, each column names its worst and
busiest nodes, and combines the others by cluster.

A *state* is how a node or a line is marked: harm, unknown, warn or ok.

`visits` are how often a message is put at a hop on average. A hop's `place` is its put.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from math import isfinite
from typing import Final, NamedTuple

from clwl_spark.mq.algorithm.resolution import dynamic_pattern
from clwl_spark.mq.algorithm.rules import SAME_ROUTE
from clwl_spark.mq.text.lists import join_names
from clwl_spark.mq.vocabulary import Algorithm, Disposition, ObjectType, PlanKind, Via
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.flow_hops import FlowHop, Transfer
from clwl_spark.routing.paths.flows import Flow
from clwl_spark.routing.paths.model import Ending, Hop, Put
from clwl_spark.routing.paths.network import Network
from clwl_spark.routing.paths.put_plans import EXPECTED_SHARE, topic_string
from clwl_spark.rows import Row, only_keys, pick, sum_by
from clwl_spark.tables import columns as c
from clwl_spark.tools.explain.wording import elimination_reasons


def ending_state(ending: Ending) -> str:
    """Return a diagram's status for a message's fate: `harm`, `unknown`, `ok` or `warn`.

    `warn` means that the message is not delivered, but that this is not counted as harm.
    """
    if ending.is_harm:
        return "harm"
    if ending.is_unknown:
        return "unknown"
    return "ok" if ending.disposition == Disposition.DELIVERED else "warn"


def path_diagram(paths: Paths, flows: Iterable[tuple[Flow, float]]) -> Row:
    """Return a diagram of the puts' paths as JSON: a node per hop, and an edge per route.

    Each flow comes with a weight, by which its shares are multiplied.
    """
    drawing = _Drawing(paths.rule_set.semantics.algorithm)
    is_publication = False
    for flow, share in flows:
        drawing.add(flow, share)
        is_publication |= flow.is_publication
    return {
        "is_publication": is_publication,
        "nodes": [
            node | {"endings": drawing.endings_at(node["id"])} for node in drawing.nodes.values()
        ],
        "edges": [*drawing.edges.values()],
    }


class _Stop(NamedTuple):
    """A share of a put's messages that ends at the diagram's node with this ID."""

    ending: Ending
    node: int
    share: float


class _Drawing:
    """Collects the nodes, edges and endings of a path diagram."""

    def __init__(self, algorithm: Algorithm) -> None:
        self.nodes: dict[Put, Row] = {}
        self.edges: dict[Hashable, Row] = {}
        self._algorithm = algorithm
        self._endings: dict[int, dict[Ending, float]] = defaultdict(lambda: defaultdict(float))

    def add(self, flow: Flow, weight: float) -> None:
        """Draw one put's path: add its hops as nodes and its routes as edges, times `weight`."""
        flow_hops = {flow_hop.hop.place: flow_hop for flow_hop in flow.flow_hops}
        for put, flow_hop in flow_hops.items():
            self._node(put).update(
                {
                    "resolves_to": _resolution_label(flow_hop.hop),
                    "decision": _choice_label(flow_hop.hop),
                    "eliminated": _eliminated_candidates(flow_hop.hop, self._algorithm),
                },
                is_reached=True,
            )

        stops: list[_Stop] = []
        for flow_hop, visits in zip(flow.flow_hops, flow.visits, strict=True):
            for transfer in flow_hop.transfers:
                share = weight * visits * transfer.share
                stops += self._connect(flow_hop.hop.place, transfer, share, flow_hops)
        self._place_endings(flow, weight, stops)

    def _place_endings(self, flow: Flow, weight: float, stops: Sequence[_Stop]) -> None:
        """Record at which nodes a flow's messages end, and with what share at each.

        The shares come from `flow.endings`, times `weight`. `stops` only supply the nodes: an
        ending that happens at several is divided among them in proportion to their stops.
        """
        located: dict[Ending, dict[int, float]] = defaultdict(lambda: defaultdict(float))
        for stop in stops:
            located[stop.ending][stop.node] += stop.share
        for ending, share in flow.endings.items():
            nodes = located[ending]
            total = sum(nodes.values())
            is_located = total and isfinite(total)
            # No stop has this ending, or its share is infinite, as in a loop that no message
            # leaves. Draw all of it at the last hop of its path.
            if not is_located:
                hops = flow.path_to(ending)
                last = self._node(hops[-1].place if hops else flow.put)
                nodes = {last["id"]: 1.0}
                total = 1.0
            for node, part in nodes.items():
                self._endings[node][ending] += weight * share * part / total

    def _connect(
        self, put: Put, transfer: Transfer, share: float, flow_hops: Mapping[Put, FlowHop]
    ) -> list[_Stop]:
        """Draw the edge for one route out of a hop, and return the nodes at which its messages end.

        `put` identifies the hop, and `share` is the part of all messages that takes the route.
        `flow_hops` has the flow's hops by put. Messages that the next hop accepts get no stop here,
        because that hop's own routes place them.
        """
        source = self._node(put)["id"]
        target = source
        next_put = self._next_put(put, transfer)
        if next_put:
            target = self._node(next_put)["id"]
            self._add_edge(_edge(source, target, transfer), share)

        # Messages that wait for the channel stay at the source, whatever would become of them.
        if transfer.wait:
            return [_Stop(transfer.wait, source, share)]
        if transfer.ending:
            return [_Stop(transfer.ending, target, share)]
        if next_put is None or next_put not in flow_hops:
            return []
        # If the next put is refused, it depends on this route what MQ does with the message, such
        # as dead-letter it. The route's `fallback` turns the refusal into that ending.
        return [
            _Stop(transfer.fallback.applied_to(onward.ending), target, share * onward.share)
            for onward in flow_hops[next_put].transfers
            if onward.ending and onward.ending.disposition == Disposition.REFUSED
        ]

    def _next_put(self, put: Put, transfer: Transfer) -> Put | None:
        """Return the put at whose node a route ends; None if it leads to no other node.

        Usually this is the next hop, `transfer.to`. If the messages end on the far side of a
        channel without another hop, a node is added for their queue there, so that the channel can
        be drawn.
        """
        ending = transfer.ending
        crosses_channel = transfer.crossing and transfer.crossing.link
        if crosses_channel and ending and ending.qmgr != put.qmgr:
            arrival = Put(ending.qmgr, ending.queue)
            self._node(arrival)["is_reached"] |= not transfer.wait
            return arrival
        return transfer.to

    def _add_edge(self, edge: Row, share: float) -> None:
        drawn = self.edges.setdefault(tuple(edge.values()), edge | {"share": 0.0})
        # In a loop that no message leaves, the share is infinite. JSON has no such number.
        is_finite = drawn["share"] is not None and isfinite(share)
        drawn["share"] = drawn["share"] + share if is_finite else None

    def _node(self, put: Put) -> Row:
        names = {"id": len(self.nodes), "qmgr": put.qmgr, "target": put.target}
        return self.nodes.setdefault(
            put,
            names | {"is_reached": False, "resolves_to": "", "decision": "", "eliminated": []},
        )

    def endings_at(self, node: int) -> list[Row]:
        return [
            ending.to_json() | {"share": round(share, 9), "state": ending_state(ending)}
            for ending, share in self._endings[node].items()
        ]


def _edge(source: int, target: int, transfer: Transfer) -> Row:
    link = transfer.crossing and transfer.crossing.link
    return {
        "from": source,
        "to": target,
        "channel": link.channel if link else "",
        "subscription": transfer.subscription.sub_name if transfer.subscription else "",
        "state": _edge_state(transfer),
    }


def _edge_state(transfer: Transfer) -> str:
    if transfer.wait:
        return "harm"
    crossing = transfer.crossing
    is_unsure = crossing and (crossing.is_assumed or crossing.doubts)
    return "unknown" if is_unsure else "ok"


def _resolution_label(hop: Hop) -> str:
    """Return a label for what a put's name resolves to, or "" if resolution changes nothing.

    The label is the new name, such as an alias's target. If only the queue manager changes, it is
    like "on QM2".
    """
    put = hop.place
    name = hop.plan[c.RESOLVED_OBJECT]
    if not name:
        return ""
    qmgr = hop.plan[c.RESOLVED_QMGR] or ""
    other_qmgr = "" if qmgr == put.qmgr else qmgr
    if name != put.object_name:
        return Put("", name, other_qmgr).target
    return "" if other_qmgr in ("", put.object_qmgr) else f"on {other_qmgr}"


def _eliminated_candidates(hop: Hop, algorithm: Algorithm) -> list[Row]:
    """Return the destinations that the workload rules eliminated at a hop, grouped by reason.

    Each row has a rule, its explanation and the queue managers. Candidates that were never a real
    alternative are left out.
    """
    reasons = elimination_reasons(hop.candidates, hop.place.qmgr, hop.place.via, algorithm)
    chosen = {route[c.DEST_QMGR] for route in hop.routes}
    eliminated: dict[tuple[int, str], list[str]] = defaultdict(list)
    for row, why in zip(hop.candidates, reasons, strict=True):
        # The same route is also available through another cluster.
        is_duplicate = row[c.ELIMINATED_BY] == SAME_ROUTE
        # The destination was chosen, and this is its channel in a cluster that the sender is not
        # in.
        is_foreign = row[c.DEST_QMGR] in chosen and not row[c.CHANNEL_SHARED]
        if why and not is_duplicate and not is_foreign:
            eliminated[row[c.ELIMINATED_BY], why].append(row[c.DEST_QMGR])
    return [
        {"rule": rule, "why": why, "qmgrs": join_names(qmgrs)}
        for (rule, why), qmgrs in eliminated.items()
    ]


def _choice_label(hop: Hop) -> str:
    plan = hop.plan
    routes = [branch.route for branch in hop.branches if branch.route]
    # A put that fails makes no choice.
    if plan[c.REASON]:
        return ""
    if topic_string(plan) is not None:
        # A branch with `to` leads to another put, which only a topic host makes.
        is_hosted = any(branch.to for branch in hop.branches)
        return "Sent through a topic host" if is_hosted else "One copy for each subscription"
    if plan[c.KIND] == PlanKind.XMITQ:
        return f"Transmission queue {plan[c.XMITQ]}"
    if len(routes) > 1:
        return _balancing_label(routes)
    is_remote = routes and not routes[0][c.IS_LOCAL]
    return "The only route" if is_remote else "Local queue"


def _balancing_label(routes: Sequence[Row]) -> str:
    weights = [str(route[c.CLWLWGHT]) for route in routes]
    if len(set(weights)) == 1:
        return "Balanced with equal weights"
    return f"Balanced by CLWLWGHT {' : '.join(weights)}"


Weighted = Sequence[tuple[Flow, float]]
"""Flows, each with its number of messages."""

MAX_NODES: Final = 12
"""So many nodes of a column fit on a laptop's screen."""
_MAX_CLUSTERS: Final = 4
_STATES: Final = ("harm", "unknown", "warn", "ok")
_DIGITS: Final = 6


class _Node(NamedTuple):
    """A sender, a queue, or a host with one disposition. A group has a cluster but no name."""

    name: str
    object_type: str = ""
    disposition: str = ""
    state: str = ""
    cluster: str = ""

    @property
    def is_troubled(self) -> bool:
        """Whether it is a host whose messages are not simply delivered."""
        return self.state not in ("", "ok")


class _Ends(NamedTuple):
    """A stream's node in each column of the map."""

    sender: _Node
    queue: _Node
    host: _Node


class Stream(NamedTuple):
    """The messages from one sender through one queue to one host, now and before a change."""

    nodes: _Ends
    amount: float
    before: float = 0.0

    @classmethod
    def of(cls, put: Put, host: str, disposition: str, state: str, amount: float) -> "Stream":
        """Build the stream of a put's messages that end in one way on one queue manager."""
        sender = _Node(put.qmgr)
        queue = _Node(put.object_name, put.object_type)
        end = _Node(host, "", disposition, state)
        return cls(_Ends(sender, queue, end), amount)


def build_flow_map(
    paths: Paths, flows: Weighted, before: Weighted = (), max_nodes: int = MAX_NODES
) -> Row:
    """Return a diagram of message volumes from senders to queues to hosts, as JSON.

    It has the three `columns`, the `links` between them, and each disposition's total.

    Args:
        flows: what to draw. Each copy of a publication counts as a message.
        before: the same flows before a change. Each host then has its earlier amount too.
        max_nodes: the size above which a column is shortened.
    """
    streams = list(_streams(flows))
    streams += [Stream(old.nodes, amount=0.0, before=old.amount) for old in _streams(before)]
    return map_streams(paths, streams, max_nodes) | {
        "flow_count": len(
            {(flow.put.qmgr, flow.put.target, flow.put.object_type) for flow, _ in flows}
        ),
        "has_before": bool(before),
    }


def map_streams(paths: Paths | None, streams: Sequence[Stream], max_nodes: int) -> Row:
    """Return a flow map's `columns`, `links` and `totals`. `paths` supplies the clusters.

    A column with more than `max_nodes` nodes is shortened. Without `paths`, no node has a cluster.
    """
    prefixes = paths.rule_set.semantics.dynamic_prefixes if paths else ()
    streams = [_with_dynamic_pattern(stream, prefixes) for stream in streams]
    cluster_of = _cluster_lookup(paths.network, streams) if paths else lambda _: ""
    columns = [
        _Column(index, _group_minor_nodes(streams, index, cluster_of, max_nodes))
        for index in range(len(_Ends._fields))
    ]
    senders, queues, hosts = columns

    links: _Amounts = defaultdict(float)
    totals: _Amounts = defaultdict(float)
    for stream in streams:
        sender = senders.count(stream.nodes.sender, stream)
        queue = queues.count(stream.nodes.queue, stream)
        host = hosts.count(stream.nodes.host, stream)
        # A stream that existed only before a change has no amount, and gets no link.
        if stream.amount:
            result = (host["disposition"], host["state"])
            totals[result] += stream.amount
            links[sender["id"], queue["id"], *result] += stream.amount
            links[queue["id"], host["id"], *result] += stream.amount
    return {
        "columns": [list(column.rows.values()) for column in columns],
        "links": _amount_rows(links, "from", "to", "disposition", "state"),
        "totals": _amount_rows(totals, "disposition", "state"),
    }


class _Column:
    """The JSON rows of one column of a flow map. The nodes of a group share a row."""

    def __init__(self, index: int, drawn_as: Mapping[_Node, _Node]) -> None:
        """Create a row with no messages for each node or group that column number `index` shows.

        `drawn_as` maps each node to itself or its group. A row's `size` is the number of nodes that
        it stands for.
        """
        self._drawn_as = drawn_as
        self.rows: dict[_Node, Row] = {}
        for drawn, size in Counter(drawn_as.values()).items():
            figures = {
                "id": f"{index}.{len(self.rows)}",
                "size": size,
                "amount": 0.0,
                "before": 0.0,
            }
            self.rows[drawn] = drawn._asdict() | figures

    def count(self, node: _Node, stream: Stream) -> Row:
        """Add a stream's messages to the row that a node is drawn as, and return that row."""
        row = self.rows[self._drawn_as[node]]
        row["amount"] = round(row["amount"] + stream.amount, 2 * _DIGITS)
        row["before"] = round(row["before"] + stream.before, 2 * _DIGITS)
        return row


_Amounts = dict[tuple[str, ...], float]


def _amount_rows(amounts: _Amounts, *fields: str) -> list[Row]:
    """Return amounts as rows, worst state and largest first. `fields` name the parts of a key."""

    def rank(key: tuple[str, ...]) -> tuple[object, ...]:
        *_, state = key
        return _STATES.index(state), -amounts[key], key

    return [
        dict(zip(fields, key, strict=True), amount=round(amounts[key], _DIGITS))
        for key in sorted(amounts, key=rank)
    ]


def _with_dynamic_pattern(stream: Stream, prefixes: Sequence[str]) -> Stream:
    """Draw a dynamic queue under its pattern, such as `AMQ.*`, since each has its own name."""
    sender, queue, host = stream.nodes
    if queue.object_type == ObjectType.QUEUE:
        pattern = dynamic_pattern(queue.name, prefixes)
        if pattern:
            return stream._replace(nodes=_Ends(sender, queue._replace(name=pattern), host))
    return stream


def _streams(flows: Weighted) -> Iterator[Stream]:
    """Yield a diagram's sender-queue-host links with message counts, one per put and fate."""
    for flow, messages in flows:
        is_unsure = _rests_on_assumption(flow)
        failed_copies = only_keys(flow.streamed, flow.problems)
        for ending, share in (*flow.endings.items(), *failed_copies.items()):
            state = ending_state(ending)
            if is_unsure and state == "ok":
                state = "unknown"
            yield Stream.of(
                flow.put, ending.qmgr, ending.disposition.value, state, share * messages
            )


def _rests_on_assumption(flow: Flow) -> bool:
    """Return whether the snapshot cannot confirm that a put's delivered messages really arrive.

    That is so if a channel is only assumed to run, because its status is missing. It is also so if
    the path has a doubt, which is a problem of unknown effect that is not one of the endings.
    """
    return bool(flow.assumed) or any(
        problem.is_unknown and problem not in flow.endings for problem in flow.problems
    )


def _cluster_lookup(network: Network, streams: Sequence[Stream]) -> Callable[[_Node], str]:
    """Return a function that gives the MQ cluster to group a diagram's node under.

    A queue manager gets its first cluster by name. A queue gets that of the host to which its
    largest stream goes.
    """
    # Read the rows of these queue managers at once, instead of one by one on each lookup.
    network.prefetch(
        {node.name for stream in streams for node in (stream.nodes.sender, stream.nodes.host)}
    )
    # The largest stream of each queue is entered last, so its host wins in the dict.
    busiest_last = sorted(streams, key=lambda stream: (stream.amount, stream.nodes))
    hosts = {stream.nodes.queue: stream.nodes.host for stream in busiest_last}
    # A node that is not in `hosts` is a queue manager itself.
    return lambda node: min(network.snapshot.clusters(hosts.get(node, node).name), default="")


def _group_minor_nodes(
    streams: Sequence[Stream], column: int, cluster_of: Callable[[_Node], str], max_nodes: int
) -> dict[_Node, _Node]:
    """Shorten a diagram's column by merging its least important nodes, mostly by cluster.

    The result maps each node to the one drawn for it: itself, or its group.

    `column` is an index into a stream's nodes: 0 for senders, 1 for queues and 2 for hosts. Only
    hosts have a state.
    """
    sizes = _sizes_by_state(streams, column)
    # Rank nodes by their messages in the worst state, then in the next worst, and so on.
    ranked = sorted(sizes, key=lambda node: ([-round(x, _DIGITS) for x in sizes[node]], node))
    if len(ranked) <= max_nodes:
        return {node: node for node in ranked}

    # Many senders can hold messages for one cause. They must leave room for the busiest hosts.
    troubled = [node for node in ranked if node.is_troubled]
    demoted = set(troubled[max_nodes // 3 :])
    ranked.sort(key=lambda node: node in demoted)
    group_of = _assign_groups(ranked, sizes, cluster_of)

    # The first nodes take a line each, and so does each group into which the others are merged.
    named = max_nodes
    while named > 0 and named + len({group_of[node] for node in ranked[named:]}) > max_nodes:
        named -= 1
    drawn_as = {node: node for node in ranked[:named]}
    drawn_as |= _merged_into_groups(ranked[named:], group_of)
    worst_first = sorted(drawn_as, key=lambda node: _STATES.index(node.state or "ok"))
    return pick(drawn_as, worst_first)


def _sizes_by_state(streams: Sequence[Stream], column: int) -> dict[_Node, list[float]]:
    sizes: dict[_Node, list[float]] = defaultdict(lambda: [0.0] * len(_STATES))
    for stream in streams:
        severity = _STATES.index(stream.nodes.host.state)
        # A host that a change relieves is as interesting as one that it loads.
        sizes[stream.nodes[column]][severity] += stream.amount + stream.before
    return sizes


def _assign_groups(
    nodes: Sequence[_Node], sizes: Mapping[_Node, list[float]], cluster_of: Callable[[_Node], str]
) -> dict[_Node, _Node]:
    """Return, for each node, the nameless group node that replaces it if it is not drawn singly.

    Nodes share a group if they have the same disposition and state. Healthy nodes are also kept
    apart by cluster, if theirs is among the busiest few. `sizes` has each node's messages by state.
    """
    clusters = {node: "" if node.is_troubled else cluster_of(node) for node in nodes}
    messages = sum_by((cluster, sum(sizes[node])) for node, cluster in clusters.items())
    messages.pop("", None)
    busiest = sorted(messages, key=lambda cluster: -messages[cluster])[:_MAX_CLUSTERS]

    groups = {}
    for node, cluster in clusters.items():
        shown_cluster = cluster if cluster in busiest else ""
        groups[node] = _Node("", "", node.disposition, node.state, shown_cluster)
    return groups


def _merged_into_groups(
    nodes: Sequence[_Node], group_of: Mapping[_Node, _Node]
) -> dict[_Node, _Node]:
    """Map each node to the group that is drawn in its place, or to itself if it would be alone.

    The result is in drawing order, with the groups that stand for a cluster first.
    """
    group_sizes = Counter(group_of[node] for node in nodes)
    drawn_as = {}
    for node in sorted(nodes, key=lambda node: (not group_of[node].cluster, group_of[node])):
        group = group_of[node]
        drawn_as[node] = group if group_sizes[group] > 1 else node
    return drawn_as


@dataclass(slots=True)
class _Instance:
    """What the workload algorithm does with one instance of a cluster queue.

    Attributes:
        weights: the name and CLWLWGHT of each channel that is chosen to reach it.
        eliminated_on: the senders that eliminate it, by rule and reason.
    """

    messages: float = 0.0
    weights: set[tuple[str, int]] = field(default_factory=set)
    eliminated_on: dict[tuple[int, str], set[str]] = field(default_factory=lambda: defaultdict(set))

    def to_json(self, host: str, total: float, all_senders: set[str]) -> Row:
        """Return the row for the instance on `host`: its share of `total`, and the reasons.

        The reasons are the weights of its channels, and the rules that eliminate it. `all_senders`
        are the queue managers that choose among the instances.
        """
        channels = [{c.CHANNEL: name, c.CLWLWGHT: weight} for name, weight in sorted(self.weights)]
        eliminated = []
        commonest_first = sorted(self.eliminated_on.items(), key=lambda item: -len(item[1]))
        for (rule, why), senders in commonest_first:
            names = "" if senders == all_senders else join_names(senders)
            eliminated.append({"rule": rule, "why": why, "senders": names})
        return {
            c.QMGR: host,
            "amount": round(self.messages, _DIGITS),
            "share": round(self.messages / total, _DIGITS),
            "channels": channels,
            "eliminated": eliminated,
        }


def queue_split(name: str, flows: Weighted, algorithm: Algorithm) -> list[Row]:
    """Return how a cluster queue's messages are divided among its instances, and why.

    Each instance has its share, the weights of the channels that are chosen, and the rules that
    eliminate it, each with the senders that apply it unless all do.
    """
    hops, amounts = _choices_among_instances(name, flows)
    instances: dict[str, _Instance] = defaultdict(_Instance)
    for put, hop in hops.items():
        for route in hop.routes:
            instance = instances[route[c.DEST_QMGR]]
            instance.messages += amounts[put] * (route[EXPECTED_SHARE] or 0.0)
            if not route[c.IS_LOCAL]:
                instance.weights.add((route[c.CHANNEL], route[c.CLWLWGHT]))
        _add_eliminations(instances, hop, algorithm)

    total = sum(amounts.values()) or 1.0
    all_senders = {put.qmgr for put in hops}
    busiest_first = sorted(
        instances, key=lambda host: (-round(instances[host].messages, _DIGITS), host)
    )
    return [instances[host].to_json(host, total, all_senders) for host in busiest_first]


def _choices_among_instances(name: str, flows: Weighted) -> tuple[dict[Put, Hop], dict[Put, float]]:
    """Return the hops that choose among the instances of the cluster queue `name`.

    The result is two dicts, both keyed by the put that is made at the hop: the hop itself, and the
    number of messages that reach it.
    """
    hops: dict[Put, Hop] = {}
    amounts: dict[Put, float] = defaultdict(float)
    for flow, messages in flows:
        for hop, visits in zip(flow.hops, flow.visits, strict=True):
            is_to_queue = hop.plan[c.KIND] == PlanKind.QUEUE and hop.plan[c.RESOLVED_OBJECT] == name
            # For a message that arrives over a cluster channel and stays, its sender has chosen.
            stays_after_arrival = hop.place.via == Via.CLUSTER and all(
                route[c.IS_LOCAL] for route in hop.routes
            )
            if is_to_queue and not stays_after_arrival:
                hops[hop.place] = hop
                amounts[hop.place] += messages * min(visits, 1.0)  # A loop counts once.
    return hops, amounts


def _add_eliminations(instances: Mapping[str, _Instance], hop: Hop, algorithm: Algorithm) -> None:
    sender = hop.place.qmgr
    chosen = {route[c.DEST_QMGR] for route in hop.routes}
    reasons = elimination_reasons(hop.candidates, sender, hop.place.via, algorithm)
    for candidate, why in zip(hop.candidates, reasons, strict=True):
        host = candidate[c.DEST_QMGR]
        if why and host not in chosen:
            instances[host].eliminated_on[candidate[c.ELIMINATED_BY], why].add(sender)
