"""Find the edits that make a flow differ, from the hops at which it does.

Undoing each edit in turn would need a planning pass for each. The verdict does not depend on
which edits are blamed.

An edit `is_altered` if its object exists on both sides with the same type. Its `keywords` are the
attributes that differ, and `interpreted` are those of them that clwl uses to predict paths. The
edit of a queue manager's own settings has a blank name. An ending's `owner` and `object` name the
definition at fault.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from fnmatch import fnmatchcase
from itertools import product
from typing import NamedTuple

from clwl_spark.mq.attributes import POINTERS, steering_keywords
from clwl_spark.mq.vocabulary import CHLAUTH, Disposition
from clwl_spark.routing.paths.channels import Link
from clwl_spark.routing.paths.compare import FlowChange
from clwl_spark.routing.paths.findings import Cause
from clwl_spark.routing.paths.flow_hops import FlowHop
from clwl_spark.routing.paths.flows import Flow
from clwl_spark.routing.paths.model import Ending, Obstacle, Put
from clwl_spark.routing.paths.network import Network
from clwl_spark.routing.paths.put_plans import topic_string
from clwl_spark.routing.paths.subscriptions import Subscription
from clwl_spark.rows import group_by
from clwl_spark.snapshots.snapshot import LEADS_TO
from clwl_spark.tables import columns as c
from clwl_spark.tools.shared.mqsc.edits import AUTHREC, Edit


class _HopPair(NamedTuple):
    """The same hop of a put, before and after the change."""

    before: FlowHop
    after: FlowHop

    @property
    def links(self) -> list[Link]:
        """The links that the hop crosses on either side."""
        return [crossing.link for crossing in (*self.before.crossings, *self.after.crossings)]

    @property
    def routes(self) -> set[tuple[str, str]]:
        """The destination and channel of each candidate on either side."""
        candidates = (*self.before.hop.candidates, *self.after.hop.candidates)
        return {(candidate[c.DEST_QMGR], candidate[c.CHANNEL]) for candidate in candidates}


class Blame:
    """Attributes the differences between flows to edits."""

    def __init__(self, edits: Sequence[Edit], networks: Sequence[Network]) -> None:
        self._networks = networks
        self._every_edit = edits
        # Only these edits can change a route. Authority records and other attributes can still
        # block a channel.
        self._edits = [
            edit
            for edit in edits
            if edit.kind != AUTHREC and (edit.interpreted or not edit.is_altered)
        ]
        # `_named` finds those edits by queue manager and name, and `_by_name` by the name only.
        self._named = group_by(self._edits, lambda edit: (edit.qmgr, edit.name))
        self._by_name = group_by(self._edits, lambda edit: edit.name)
        self._at_hop: dict[Put, list[Edit]] = {}

    def causes(self, change: FlowChange, ending: Ending | None = None) -> tuple[Cause, ...]:
        """Return the MQSC commands of a reviewed change that are to blame for a put's new path.

        With `ending`, they are those that cause that particular failure.
        """
        # If an obstacle on a channel explains the ending, only the edits behind it are to blame.
        obstacles: set[Obstacle] = set()
        if ending:
            fault = (ending.cause, ending.owner, ending.object)
            obstacles = {
                obstacle
                for crossing in change.after.crossings
                for obstacle in crossing.check.obstacles
                if (obstacle.cause, obstacle.owner, obstacle.object) == fault
            }
        edits = [edit for obstacle in obstacles for edit in self.edits_behind_obstacle(obstacle)]
        if not edits:
            blamed = set(self._edits_behind_path(change, ending))
            edits = [root for edit in blamed for root in self._root_edits(edit)]
        return tuple(sorted({edit.cause for edit in edits}))

    def _edits_behind_path(self, change: FlowChange, ending: Ending | None) -> list[Edit]:
        """Return the edits to blame for a put's new path or, if given, for one `ending` of it.

        Only the hops that exist both before and after the change are examined.
        """
        earlier = {flow_hop.hop.place: flow_hop for flow_hop in change.before.flow_hops}
        pairs = {
            flow_hop.hop.place: _HopPair(earlier[flow_hop.hop.place], flow_hop)
            for flow_hop in change.after.flow_hops
            if flow_hop.hop.place in earlier
        }
        if ending:
            blamed = self._edits_behind_ending(change, ending, pairs)
        else:
            blamed = self._edits_behind_shift(pairs.values())
        # If no edit is found, widen the search step by step.
        return (
            blamed
            or [edit for pair in pairs.values() for edit in self._edits_read_at_hop(pair)]
            or self._fallback_edits(change)
        )

    def edits_behind_obstacle(self, obstacle: Obstacle) -> list[Edit]:
        """Return the changed objects and authority records that can be why a channel is blocked."""
        objects = {
            (row[c.QMGR], row[column])
            for row, _ in obstacle.evidence
            for column in (c.CHANNEL, c.QUEUE, c.LISTENER)
            if column in row
        }
        objects.add((obstacle.owner, obstacle.object))
        return [edit for edit in self._every_edit if _can_cause(edit, obstacle, objects)]

    def is_edited(self, qmgr: str, name: str) -> bool:
        """Return whether the change edits an object of this name on a queue manager."""
        return (qmgr, name) in self._named

    def is_redirected(self, flow: Flow, ending: Ending) -> bool:
        """Return whether a change gives a definition on a put's path a new target or cluster."""
        on_path = self._edits_leading_to(flow, ending)
        at_end = self._by_name.get(ending.object, ())
        return any(map(_sets_target, on_path)) or any(map(self._moves_queue_away, at_end))

    def _edits_leading_to(self, flow: Flow, ending: Ending) -> Iterator[Edit]:
        """Yield the edits of the queues, subscriptions and DEFXMITQ on the way to an ending."""
        puts = {hop.place for hop in flow.path_to(ending)}
        for put in puts:
            names = _with_targets([put.object_qmgr, put.object_name], put.qmgr, self._networks[-1:])
            yield from self._edits_of([put.qmgr], names, "queue")

        for flow_hop in flow.flow_hops:
            for transfer in flow_hop.transfers:
                if (subscription := transfer.subscription) and transfer.to in puts:
                    yield from self._edits_of([subscription.qmgr], [subscription.sub_name], "sub")
        for edit in self._edits_of([ending.owner], [""], "qmgr"):
            if edit.new and edit.new.get("DEFXMITQ") == ending.object:
                yield edit

    def _moves_queue_away(self, edit: Edit) -> bool:
        """Return whether an edit moves a queue to a cluster that its queue manager is not in."""
        if not (edit.kind == "queue" and edit.new and "CLUSTER" in edit.keywords):
            return False
        own_clusters = self._networks[-1].snapshot.clusters(edit.qmgr)
        return bool(edit.new.clusters - own_clusters)

    def _edits_behind_ending(
        self, change: FlowChange, ending: Ending, pairs: Mapping[Put, _HopPair]
    ) -> list[Edit]:
        """Return the edits that cause some of a put's messages to end as `ending`.

        The edits of the failing object are always blamed. Going back along the path, so are those
        of the first hop that both behaves differently and depends on an edit.

        `pairs` has each hop that the flow has both before and after the change, by its put.
        """
        backwards = reversed(change.after.path_to(ending))
        differing = (
            pair
            for hop in backwards
            if (pair := pairs.get(hop.place))
            and _flow_hop_outcomes(pair.before) != _flow_hop_outcomes(pair.after)
        )
        blamed = list(self._edits_at_fault(ending))
        edits_by_hop = map(self._edits_read_at_hop, differing)
        blamed += next(filter(None, edits_by_hop), ())
        # A weight moves messages to an ending, but does not cause it.
        return [edit for edit in blamed if edit.interpreted != ["CLWLWGHT"] or not edit.is_altered]

    def _edits_behind_shift(self, pairs: Iterable[_HopPair]) -> list[Edit]:
        """Return the edits at each hop whose routes or shares differ after the change."""
        blamed = []
        for pair in pairs:
            if route_choices(pair.before) != route_choices(pair.after):
                blamed += self._edits_read_at_hop(pair)
        # A limit can fail a message, but plays no part in the choice of its route.
        limits = {"MAXDEPTH", "MAXMSGL"}
        return [edit for edit in blamed if {*edit.interpreted} - limits or not edit.is_altered]

    def _fallback_edits(self, change: FlowChange) -> list[Edit]:
        """Return the edits to blame when no hop of a flow depends on one.

        The first choice is the edits of queue managers and channels on the flow's path, then those
        anywhere, and then all edits.
        """
        qmgrs = {hop.place.qmgr for hop in (*change.before.hops, *change.after.hops)}
        structural = [edit for edit in self._edits if edit.kind in ("qmgr", "channel", "chstatus")]
        return [edit for edit in structural if edit.qmgr in qmgrs] or structural or self._edits

    def _root_edits(self, edit: Edit) -> list[Edit]:
        """Return the root causes of an MQ object's change, such as its queue manager's deletion.

        A change that follows from no other is its own root cause.
        """
        # A deleted queue manager takes all of its objects with it.
        roots = [owner for owner in self._edits_of([edit.qmgr], [""], "qmgr") if not owner.new]
        if edit.kind == "qstatus" and not edit.is_altered:
            # A queue's status appears or disappears with the queue.
            roots = roots or self._edits_of([edit.qmgr], [edit.name], "queue")
        elif edit.kind == "chstatus" and _is_retrying(edit):
            # Blame a changed CONNAME or SSLCIPH. Otherwise all senders retry for the same reason.
            edits = self._by_name[edit.name]
            of_connection = [
                other
                for other in edits
                if other.kind == "channel" and {"CONNAME", "SSLCIPH"} & {*other.keywords}
            ]
            roots = roots or of_connection or list(filter(_is_retrying, edits))
        return roots or [edit]

    def _edits_of(self, qmgrs: Iterable[str], names: Iterable[str], *kinds: str) -> list[Edit]:
        """Return the changed MQ objects of these kinds and names on these queue managers."""
        return [
            edit
            for name, qmgr in product(names, qmgrs)
            for edit in self._named.get((qmgr, name), ())
            if edit.kind in kinds
        ]

    def _steering_edits(self, qmgrs: Iterable[str], names: Iterable[str], kind: str) -> list[Edit]:
        """Return the edits that add or remove such an object, or alter a routing attribute."""
        return [
            edit
            for edit in self._edits_of(qmgrs, names, kind)
            if not edit.is_altered or not steering_keywords(kind).isdisjoint(edit.keywords)
        ]

    def _edits_at_fault(self, ending: Ending) -> Iterator[Edit]:
        """Yield the changes to the object at which messages fail, and to its dead-letter setup."""
        if ending.object:
            yield from self._named.get((ending.owner, ending.object), ())
        # Whether a failed message blocks its channel or is dead-lettered depends on the dead-letter
        # queue itself, the queue manager's DEADQ and the channel's USEDLQ.
        if ending.disposition in (Disposition.BLOCKING, Disposition.DEAD_LETTERED):
            dead_letter_queues = {
                network.snapshot.qmgr(ending.qmgr).get(c.DEADQ) or "" for network in self._networks
            }
            yield from self._edits_of([ending.qmgr], dead_letter_queues, "queue")
            others = self._edits_of([ending.qmgr], {"", ending.channel}, "qmgr", "channel")
            yield from (
                edit
                for edit in others
                if edit.is_altered and {"DEADQ", "USEDLQ"} & {*edit.keywords}
            )

    def _edits_read_at_hop(self, flow_hops: _HopPair) -> list[Edit]:
        """Return the changed queues, channels and topics that one hop of a put depends on."""
        put = flow_hops.before.hop.place
        if put not in self._at_hop:
            self._at_hop[put] = [
                *self._queue_edits(flow_hops),
                *self._route_edits(flow_hops),
                *self._topic_edits(flow_hops),
            ]
        return self._at_hop[put]

    def _queue_edits(self, flow_hops: _HopPair) -> Iterator[Edit]:
        """Yield the changed queues that one hop of a put resolves through or chooses among."""
        put = flow_hops.before.hop.place
        xmitqs = {link.xmitq for link in flow_hops.links}
        names = _with_targets([put.object_qmgr, put.object_name, *xmitqs], put.qmgr, self._networks)
        yield from self._edits_of([put.qmgr], names, "queue")
        transfers = (*flow_hops.before.transfers, *flow_hops.after.transfers)
        causes = {transfer.ending.cause for transfer in transfers if transfer.ending}
        if causes & {"QUEUE_FULL", "NO_READER", "STRAY_QUEUE"}:
            yield from self._edits_of([put.qmgr], names, "qstatus")
        # An edit of an instance on another host counts only if it can affect the choice.
        hosts = {host for host, _ in flow_hops.routes}
        yield from self._steering_edits(hosts, names, "queue")

    def _route_edits(self, flow_hops: _HopPair) -> Iterator[Edit]:
        """Yield the changed channels, statuses and queue managers that steer one hop of a put."""
        qmgr = flow_hops.before.hop.place.qmgr
        routes = flow_hops.routes
        crossed = {(link.dest, link.channel) for link in flow_hops.links}
        for dest, channel in routes | crossed:
            yield from self._steering_edits([qmgr, dest], [channel], "channel")
            yield from filter(
                _steers_by_status, self._edits_of([qmgr, dest], [channel], "chstatus")
            )
            # A suspended queue manager is avoided only if there is another route.
            if len(routes) > 1:
                yield from self._edits_of([dest], [""], "suspension")
        yield from self._steering_edits([qmgr], [""], "qmgr")

    def _topic_edits(self, flow_hops: _HopPair) -> Iterator[Edit]:
        """Yield the changed subscriptions and topics that affect one hop of a publication."""
        for subscription in _subscriptions(flow_hops.before) ^ _subscriptions(flow_hops.after):
            yield from self._edits_of([subscription.qmgr], [subscription.sub_name], "sub")
        strings = {topic_string(flow_hops.before.hop.plan), topic_string(flow_hops.after.hop.plan)}
        for string in strings:
            if string is not None:
                yield from (edit for edit in self._edits if _is_topic_above(edit, string))


def _can_cause(edit: Edit, obstacle: Obstacle, objects: set[tuple[str, str]]) -> bool:
    """Return whether an edit can cause an obstacle, which was found by checking `objects`."""
    is_on_owner = edit.qmgr == obstacle.owner
    is_denied_there = is_on_owner and obstacle.cause in ("CHLAUTH", "AUTHORITY")
    if edit.kind == AUTHREC:
        return is_on_owner and obstacle.cause == "AUTHORITY"
    if edit.kind == CHLAUTH:
        # The name of a CHLAUTH edit begins with the rule's channel profile.
        profile, _, _ = edit.name.partition(" ")
        return is_denied_there and fnmatchcase(obstacle.object, profile)
    if edit.kind == "qmgr":
        return is_denied_there and "CHLAUTH" in edit.keywords
    is_only_described = edit.is_altered and {*edit.keywords} <= {"DESCR"}
    return (edit.qmgr, edit.name) in objects and not is_only_described


def _with_targets(names: Iterable[str], qmgr: str, networks: Sequence[Network]) -> list[str]:
    """Return some queue names, and all that aliases and remote queues lead to from them."""
    found = list(names)
    for name in found:  # The list grows during the loop.
        queues = (network.queue(qmgr, name) for network in networks)
        targets = {queue[column] for queue in queues for column in LEADS_TO if queue.get(column)}
        found += targets - {*found}
    return found


def _sets_target(edit: Edit) -> bool:
    """Return whether an edit sets an attribute that sends messages on, such as TARGET or RNAME."""
    pointers = POINTERS.intersection(edit.keywords)
    return edit.new is not None and any(map(edit.new.get, pointers))


def _is_retrying(edit: Edit) -> bool:
    return edit.sides[-1].get("STATUS") == "RETRYING"


def _steers_by_status(edit: Edit) -> bool:
    """Return whether a change of channel status can affect which route is chosen.

    Balancing treats RUNNING and INACTIVE alike, so one side must have another status.
    """
    return any(side.get("STATUS") not in ("RUNNING", "INACTIVE") for side in edit.sides)


def _subscriptions(flow_hop: FlowHop) -> set[Subscription]:
    return {transfer.subscription for transfer in flow_hop.transfers if transfer.subscription}


def _is_topic_above(edit: Edit, string: str) -> bool:
    """Return whether an edit is of a topic object at or above a topic string, on either side."""
    if edit.kind != "topic":
        return False
    roots = (side.get("TOPICSTR") for side in edit.sides)
    return any(not root or f"{string}/".startswith(f"{root}/") for root in roots)


def _flow_hop_outcomes(flow_hop: FlowHop) -> set[object]:
    """Return the set of next puts, deliveries, failures and waits at one hop, for comparison."""
    return {
        *((transfer.to, transfer.ending, transfer.wait) for transfer in flow_hop.transfers),
        *flow_hop.doubts,
    }


def route_alternatives(flow_hop: FlowHop) -> set[object]:
    """Return the routes that one hop of a put takes, and those that it could fall back on."""
    candidates = {
        (row[c.DEST_QMGR], row[c.CHANNEL], row[c.ELIMINATED_BY]) for row in flow_hop.hop.candidates
    }
    return {*candidates, *(crossing.link for crossing in flow_hop.crossings)}


def route_choices(flow_hop: FlowHop) -> set[object]:
    """Return a hop's used and fallback routes and its shares, to detect a change in routing."""
    return route_alternatives(flow_hop) | {
        (transfer.to, transfer.share, transfer.subscription) for transfer in flow_hop.transfers
    }
