"""Find the edits that make a flow differ, from the hops at which it does.

Undoing each edit in turn would need a planning pass for each. The verdict does not depend on
which edits are blamed.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from fnmatch import fnmatchcase

from clwl_spark.analyses.mqsc.edits import AUTHREC, Edit
from clwl_spark.mq.attributes import POINTERS, steering_keywords
from clwl_spark.mq.vocabulary import CHLAUTH, Disposition
from clwl_spark.paths.compare import FlowChange
from clwl_spark.paths.findings import Cause
from clwl_spark.paths.flows import Flow
from clwl_spark.paths.model import Ending, Obstacle, Put
from clwl_spark.paths.network import Network
from clwl_spark.paths.put_plans import topic_string
from clwl_spark.paths.steps import Step
from clwl_spark.snapshots.snapshot import LEADS_TO
from clwl_spark.tables import columns as c


class Blame:
    """Attributes the differences between flows to edits."""

    def __init__(self, edits: Sequence[Edit], networks: Sequence[Network]) -> None:
        """Take the edits, and the networks before and after them."""
        self._networks, self._every_edit = networks, edits
        self._edits = [
            x for x in edits if x.kind != AUTHREC and (x.interpreted or not x.is_altered)
        ]
        self._named: dict[tuple[str, str], list[Edit]] = defaultdict(list)
        self._by_name: dict[str, list[Edit]] = defaultdict(list)
        for edit in self._edits:
            self._by_name[edit.name].append(edit)
            self._named[edit.qmgr, edit.name].append(edit)
        self._at_hop: dict[Put, list[Edit]] = {}

    def causes(self, change: FlowChange, ending: Ending | None = None) -> tuple[Cause, ...]:
        """Return the MQSC commands of a reviewed change that are to blame for a put's new path.

        With `ending`, they are those that cause that particular failure.
        """
        crossings = change.after.crossings
        about = ending and (ending.cause, ending.owner, ending.object)
        met = {
            y for x in crossings for y in x.check.obstacles if (y.cause, y.owner, y.object) == about
        }
        if at_fault := [x.cause for y in met for x in self.edits_behind_obstacle(y)]:
            return tuple(sorted({*at_fault}))
        earlier = {x.hop.place: x for x in change.before.steps}
        pairs = {
            x.hop.place: (earlier[x.hop.place], x)
            for x in change.after.steps
            if x.hop.place in earlier
        }
        if ending:
            path = (
                pairs[x.place] for x in reversed(change.after.path_to(ending)) if x.place in pairs
            )
            differing = (x for x in path if _step_outcomes(x[0]) != _step_outcomes(x[1]))
            found = [
                *self._edits_at_fault(ending),
                *next(filter(None, map(self._edits_read_at_hop, differing)), ()),
            ]
            # A weight moves messages to an ending, but does not cause it.
            found = [x for x in found if x.interpreted != ["CLWLWGHT"] or not x.is_altered]
        else:
            differing = (x for x in pairs.values() if route_choices(x[0]) != route_choices(x[1]))
            found = [y for x in differing for y in self._edits_read_at_hop(x)]
            # A limit can fail a message, but plays no part in the choice of its route.
            limits = {"MAXDEPTH", "MAXMSGL"}
            found = [x for x in found if {*x.interpreted} - limits or not x.is_altered]
        found = found or [y for x in pairs.values() for y in self._edits_read_at_hop(x)]
        if not found:
            qmgrs = {x.place.qmgr for x in (*change.before.hops, *change.after.hops)}
            structural = [x for x in self._edits if x.kind in ("qmgr", "channel", "chstatus")]
            found = [x for x in structural if x.qmgr in qmgrs] or structural or self._edits
        return tuple(sorted({y.cause for x in {*found} for y in self._root_edits(x)}))

    def edits_behind_obstacle(self, obstacle: Obstacle) -> list[Edit]:
        """Return the changed objects and authority records that can be why a channel is blocked."""
        rows = [x for x, _ in obstacle.evidence]
        names = {
            (x[c.QMGR], x[y]) for x in rows for y in (c.CHANNEL, c.QUEUE, c.LISTENER) if y in x
        }
        names.add((obstacle.owner, obstacle.object))
        is_of_access = obstacle.cause in ("CHLAUTH", "AUTHORITY")

        def is_relevant(edit: Edit) -> bool:
            if edit.kind == AUTHREC:
                return obstacle.cause == "AUTHORITY" and edit.qmgr == obstacle.owner
            if edit.kind == CHLAUTH:
                profile = edit.name.partition(" ")[0]
                is_own = is_of_access and edit.qmgr == obstacle.owner
                return is_own and fnmatchcase(obstacle.object, profile)
            if edit.kind == "qmgr":
                return is_of_access and edit.qmgr == obstacle.owner and "CHLAUTH" in edit.keywords
            keywords = {*edit.keywords} - {"DESCR"}
            return (edit.qmgr, edit.name) in names and bool(keywords or not edit.is_altered)

        return [x for x in self._every_edit if is_relevant(x)]

    def is_edited(self, qmgr: str, name: str) -> bool:
        """Return whether the change edits an object of this name on a queue manager."""
        return (qmgr, name) in self._named

    def is_redirected(self, flow: Flow, ending: Ending) -> bool:
        """Return whether a change gives a definition on a put's path a new target or cluster."""
        after, puts = self._networks[-1], {x.place for x in flow.path_to(ending)}
        edits = []
        for put in puts:
            names = [put.object_qmgr, put.object_name]
            for name in names:
                queue = after.queue(put.qmgr, name)
                names += {queue[x] for x in LEADS_TO if queue.get(x)} - {*names}
            edits += self._edits_of([put.qmgr], names, "queue")
        for transfer in (y for x in flow.steps for y in x.transfers if y.to in puts):
            if subscription := transfer.subscription:
                edits += self._edits_of([subscription.qmgr], [subscription.sub_name], "sub")
        owners = self._edits_of([ending.owner], [""], "qmgr")
        edits += (x for x in owners if x.new and x.new.get("DEFXMITQ") == ending.object)
        return any(x.new and x.new.get(y) for x in edits for y in POINTERS & {*x.keywords}) or any(
            x.new and "CLUSTER" in x.keywords and x.new.clusters - after.snapshot.clusters(x.qmgr)
            for x in self._by_name.get(ending.object, ())
            if x.kind == "queue"
        )

    def _root_edits(self, edit: Edit) -> list[Edit]:
        """Return the root causes of an MQ object's change, such as its queue manager's deletion.

        A change that follows from no other is its own root cause.
        """
        roots = [x for x in self._edits_of([edit.qmgr], [""], "qmgr") if not x.new]
        if edit.kind == "qstatus" and not edit.is_altered:
            roots = roots or self._edits_of([edit.qmgr], [edit.name], "queue")
        elif edit.kind == "chstatus" and edit.sides[-1].get("STATUS") == "RETRYING":
            # All senders of a cluster channel retry for the same reason.
            same = self._by_name[edit.name]
            roots = roots or [
                x for x in same if x.kind == "channel" and {"CONNAME", "SSLCIPH"} & {*x.keywords}
            ]
            roots = roots or [x for x in same if x.sides[-1].get("STATUS") == "RETRYING"]
        return roots or [edit]

    def _edits_of(self, qmgrs: Iterable[str], names: Iterable[str], *kinds: str) -> list[Edit]:
        """Return the changed MQ objects of these kinds and names on these queue managers."""
        keys = ((x, y) for y in names for x in qmgrs)
        return [x for key in keys for x in self._named.get(key, ()) if x.kind in kinds]

    def _edits_at_fault(self, ending: Ending) -> Iterator[Edit]:
        """Yield the changes to the object at which messages fail, and to its dead-letter setup."""
        yield from self._named.get((ending.owner, ending.object), ()) if ending.object else ()
        if ending.disposition in (Disposition.BLOCKING, Disposition.DEAD_LETTERED):
            dead = {x.snapshot.qmgr(ending.qmgr).get(c.DEADQ) or "" for x in self._networks}
            yield from self._edits_of([ending.qmgr], dead, "queue")
            others = self._edits_of([ending.qmgr], {"", ending.channel}, "qmgr", "channel")
            yield from (x for x in others if x.is_altered and {"DEADQ", "USEDLQ"} & {*x.keywords})

    def _edits_read_at_hop(self, steps: Sequence[Step]) -> list[Edit]:
        """Return the changed queues, channels and topics that one hop of a put depends on."""
        put = steps[0].hop.place
        if put not in self._at_hop:
            self._at_hop[put] = [
                *self._queue_edits(steps),
                *self._route_edits(steps),
                *self._topic_edits(steps),
            ]
        return self._at_hop[put]

    def _queue_edits(self, steps: Sequence[Step]) -> Iterator[Edit]:
        """Yield the changed queues that one hop of a put resolves through or chooses among."""
        put = steps[0].hop.place
        names = [put.object_qmgr, put.object_name]
        names += {x.link.xmitq for y in steps for x in y.crossings}
        for name in names:
            queues = (x.queue(put.qmgr, name) for x in self._networks)
            names += {x[y] for x in queues for y in LEADS_TO if x.get(y)} - {*names}
        yield from self._edits_of([put.qmgr], names, "queue")
        causes = {x.ending.cause for y in steps for x in y.transfers if x.ending}
        if causes & {"QUEUE_FULL", "NO_READER", "STRAY_QUEUE"}:
            yield from self._edits_of([put.qmgr], names, "qstatus")
        hosts = {x[c.DEST_QMGR] for y in steps for x in y.hop.candidates}
        yield from _steering_edits(self._edits_of(hosts, names, "queue"))

    def _route_edits(self, steps: Sequence[Step]) -> Iterator[Edit]:
        """Yield the changed channels, statuses and queue managers that steer one hop of a put."""
        qmgr = steps[0].hop.place.qmgr
        candidates = [x for y in steps for x in y.hop.candidates]
        links = [x.link for y in steps for x in y.crossings]
        routes = {(x[c.DEST_QMGR], x[c.CHANNEL]) for x in candidates}
        for dest, channel in routes | {(x.dest, x.channel) for x in links}:
            yield from _steering_edits(self._edits_of([qmgr, dest], [channel], "channel"))
            for x in self._edits_of([qmgr, dest], [channel], "chstatus"):
                if {y.get("STATUS") for y in x.sides} - {"RUNNING", "INACTIVE"}:
                    yield x
            yield from self._edits_of([dest], [""], "suspension") if len(routes) > 1 else ()
        yield from _steering_edits(self._edits_of([qmgr], [""], "qmgr"))

    def _topic_edits(self, steps: Sequence[Step]) -> Iterator[Edit]:
        """Yield the changed subscriptions and topics that affect one hop of a publication."""
        old, new = ({x.subscription for x in y.transfers if x.subscription} for y in steps)
        for subscription in old ^ new:
            yield from self._edits_of([subscription.qmgr], [subscription.sub_name], "sub")
        for string in {topic_string(x.hop.plan) for x in steps} - {None}:
            for edit in (x for x in self._edits if x.kind == "topic"):
                roots = (x.get("TOPICSTR") for x in edit.sides)
                if any(not x or f"{string}/".startswith(f"{x}/") for x in roots):
                    yield edit


def _steering_edits(edits: Iterable[Edit]) -> list[Edit]:
    """Keep the changes that add or remove an MQ object, or alter a routing attribute."""
    return [
        x for x in edits if not x.is_altered or not steering_keywords(x.kind).isdisjoint(x.keywords)
    ]


def _step_outcomes(step: Step) -> set[object]:
    """Return the set of next puts, deliveries, failures and waits at one hop, for comparison."""
    return {*((x.to, x.ending, x.wait) for x in step.transfers), *step.doubts}


def route_alternatives(step: Step) -> set[object]:
    """Return the routes that one hop of a put takes, and those that it could fall back on."""
    candidates = {(x[c.DEST_QMGR], x[c.CHANNEL], x[c.ELIMINATED_BY]) for x in step.hop.candidates}
    return {*candidates, *(x.link for x in step.crossings)}


def route_choices(step: Step) -> set[object]:
    """Return a hop's used and fallback routes and its shares, to detect a change in routing."""
    return route_alternatives(step) | {(x.to, x.share, x.subscription) for x in step.transfers}
