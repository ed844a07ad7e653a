"""Find the commands that each put can meet, and those that change its flow."""

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from fnmatch import fnmatchcase
from functools import cached_property
from itertools import accumulate
from typing import Final

from clwl_spark.analyses.review.edits import AUTHREC, Edit
from clwl_spark.analyses.review.statements import Key, Statement
from clwl_spark.checks.findings import Cause
from clwl_spark.mq.attributes import effective, steering
from clwl_spark.mq.vocabulary import CHLAUTH, Disposition, ObjectType, QmType, TargetType
from clwl_spark.paths.changes.effect import Effect
from clwl_spark.paths.changes.scope import AT, NAME, PUBLICATION, TO, Node, edges, is_implicit
from clwl_spark.paths.compare import FlowChange
from clwl_spark.paths.flows import Flow, Step
from clwl_spark.paths.model import Ending, Obstacle, Put
from clwl_spark.paths.network import READ_ATTRIBUTES, Network
from clwl_spark.paths.put_plans import topic_string
from clwl_spark.snapshots.snapshot import LEADS_TO, Condition, every_row
from clwl_spark.tables import AUTHORITIES, MESSAGE_CHANNELS, QUEUES, SUBSCRIPTIONS, TOPICS
from clwl_spark.tables import columns as c

# MERGED steps:
# Find the commands of a script that each put can meet, without applying or planning any.
#
# As in `paths.changes.scope`, a message reaches an object only through names. The names that
# commands state are followed too, so the result holds in every state between the start and the end.
# It can have too many commands, but never too few.


Bits = int
"""A set of commands: bit n stands for the command at index n."""

POINTERS: Final = frozenset(
    {"TARGET", "RNAME", "RQMNAME", "XMITQ", "STREAMQ", "DEST", "DESTQMGR", "DEFXMITQ"}
)
"""The attributes with which a definition sends messages on to another name."""

_CHANNEL: Final = MESSAGE_CHANNELS.name
_TOPIC: Final = "topic"
"""The kind of node that a publication meets for each level of its topic string."""
_INERT: Final = frozenset({"CHLTYPE", "CLWLWGHT"})
"""A weight divides messages among the same routes."""
_WORKLOAD: Final = _INERT | {"CLWLPRTY", "CLWLRANK", "NETPRTY"}
_LIMITS: Final = frozenset({"MAXDEPTH", "MAXMSGL"})


def members(bits: Bits) -> Iterator[int]:
    """Yield the indexes of a set of commands, in ascending order."""
    while bits:
        lowest = bits & -bits
        yield lowest.bit_length() - 1
        bits ^= lowest


class Steps:
    """The commands of a script that can change where messages end.

    Attributes:
        taking: those after which a put that worked can fail.
    """

    def __init__(
        self, effect: Effect, statements: Sequence[Statement], edits: Sequence[Edit]
    ) -> None:
        """Take the whole change, its commands in order, and the objects that it changes."""
        self._sides = (effect.before.network, effect.changed)
        self._has_exit = effect.before.ladder.exit_function is not None
        self._statements = statements
        self._by_key: dict[Key, list[int]] = defaultdict(list)
        for at, x in enumerate(statements):
            if _is_read(x):
                self._by_key[x.key].append(at)
        lasting = {y for x in edits if _is_read_differently(x) for y in x.statements}
        for key, (first, *others) in [*self._by_key.items()]:
            x = statements[first]
            if x.command and not (others or x in lasting or key[1] == "namelist"):
                del self._by_key[key]
        self.taking = _bits(y for x in self._by_key for y in self._taking(x))
        self._reached: dict[Node, tuple[Bits, Bits]] = {}

    @property
    def can_fail(self) -> bool:
        """Whether there can be a state in between that is worse than both ends."""
        return bool(self.taking) and sum(map(len, self._by_key.values())) > 1

    def met_by(self, put: Put) -> Bits:
        """Return the commands that a put's flow can depend on."""
        nodes = [(NAME, put.object_name), (NAME, put.object_qmgr)]
        if put.object_type == ObjectType.TOPIC:
            levels = accumulate(put.object_name.split("/"), "{}/{}".format)
            nodes = [(_TOPIC, x) for x in ("", *levels)]
        objects = qmgrs = 0
        for node in ((AT, put.qmgr), *nodes):
            more = self._reach(node)
            objects, qmgrs = objects | more[0], qmgrs | more[1]
        return objects & qmgrs | self._graph.everywhere

    def _reach(self, start: Node) -> tuple[Bits, Bits]:
        """Return the commands whose object a node leads to, and those whose queue manager."""
        if start not in self._reached:
            graph, found, queue = self._graph, {start}, [start]
            objects = qmgrs = 0
            for node in queue:
                objects |= graph.about.get(node, 0)
                qmgrs |= graph.run_on.get(node, 0)
                queue += (new := graph.onward.get(node, set()) - found)
                found |= new
            self._reached[start] = objects, qmgrs
        return self._reached[start]

    @cached_property
    def _graph(self) -> "_Graph":
        graph = _Graph(self._sides, self._statements)
        for key, own in self._by_key.items():
            graph.add(key, [self._statements[x] for x in own], _bits(own))
            graph.everywhere |= _bits(own) if self._has_exit else 0
        graph.onward[PUBLICATION] = {x for x in graph.onward if x[0] == _TOPIC}
        return graph

    def _taking(self, key: Key) -> Iterator[int]:
        """Yield the commands about one object, except those that only grant or raise a limit."""
        limits: Mapping[str, int] = {}
        if key[1] == "queue" and (row := self._sides[0].queue(key[0], key[2])):
            limits = {
                x: int(str(effective(QUEUES.name, x.lower(), row[x.lower()]))) for x in _LIMITS
            }
        for at in self._by_key[key]:
            x = self._statements[at]
            stated = x.command.attributes if x.command and x.command.verb == "ALTER" else {}
            new = {y: int(z) for y, z in stated.items() if y in limits and z.isdecimal()}
            is_raised = all(value >= limits[y] for y, value in new.items())
            if not ((new and is_raised and _read_keywords(x) <= new.keys()) or self._grants(x)):
                yield at
            limits = {**limits, **new} if stated else {}

    def _grants(self, statement: Statement) -> bool:
        """Return whether a command only adds authority. It can hide that of a generic profile."""
        return bool(statement.authorities) and not any(
            x.removed
            or x.gone
            or x.whole
            or self._generic[statement.qmgr, x.key.entity, x.key.objtype] - {x.key.profile}
            for x in statement.authorities
        )

    @cached_property
    def _generic(self) -> dict[tuple[str, ...], set[str]]:
        """The generic profiles of each queue manager, entity and object type."""
        columns = (c.QMGR, c.ENTITY, c.OBJTYPE, c.PROFILE)
        found: dict[tuple[str, ...], set[str]] = defaultdict(set)
        for side in self._sides:
            for *key, profile in side.snapshot.distinct(AUTHORITIES.name, columns):
                found[tuple(key)] |= {profile} if re.search("[*?]", profile) else set()
        return found


class _Graph:
    """Where a flow can go from each node, and the commands that it meets there.

    A flow meets a command if it reaches both its object (`about`) and its queue manager (`run_on`).
    """

    def __init__(self, sides: Sequence[Network], statements: Sequence[Statement]) -> None:
        self.onward: dict[Node, set[Node]] = defaultdict(set)
        self.about: dict[Node, Bits] = defaultdict(int)
        self.run_on: dict[Node, Bits] = defaultdict(int)
        self.everywhere: Bits = 0
        self._sides = sides
        self._qmgrs = {(AT, x) for side in sides for x in side.defined}
        self._topics: dict[Key, set[Node]] = defaultdict(set)
        self._link_definitions()
        self._templates = {(x.qmgr, y) for x in statements for y in _stated([x], "LIKE")}
        self._repositories = {x.qmgr for x in statements if _stated([x], "REPOS", "REPOSNL")}
        self._repositories |= self._names(
            "cluster_channels", c.QMGR, lambda col: col(c.QMTYPE) == QmType.REPOS.value
        )
        self._channels = self._names(_CHANNEL, c.CHANNEL)
        self._channels |= self._names("message_channel_status", c.CHANNEL)
        self._channels |= {x.key[2] for x in statements if x.key[1] == "channel"}
        self._clustered = self._names("cluster_channels", c.CHANNEL)
        self._clustered |= self._names("cluster_senders", c.CHANNEL)
        self._clustered |= {
            x.key[2] for x in statements if _stated([x], "CHLTYPE") & {"CLUSRCVR", "CLUSSDR"}
        }

    def _names(self, table: str, column: str, condition: Condition = every_row) -> set[str]:
        return {x for side in self._sides for x in side.snapshot.names(table, column, condition)}

    def _link(self, sources: Iterable[Node], targets: Iterable[Node]) -> None:
        named = {(AT if kind == TO else kind, name) for kind, name in targets}
        for kind, name in (x for x in sources if x[1] or x[0] == _TOPIC):
            self.onward[AT if kind == TO else kind, name] |= named

    def _link_definitions(self) -> None:
        for at in self._qmgrs:
            self._link([(NAME, at[1])], [at])
        for side in self._sides:
            distinct = side.snapshot.distinct
            for source, target in edges(side):
                self._link([source], [target])
            for qmgr, queue in distinct("queue_managers", (c.QMGR, c.DEADQ)):
                self._link([(AT, qmgr)], [(NAME, queue)])
            for qmgr, channel, xmitq in distinct(_CHANNEL, (c.QMGR, c.CHANNEL, c.XMITQ)):
                self._link([(_CHANNEL, channel)], [] if xmitq else [(AT, qmgr)])
            columns = (c.QMGR, c.SUB_NAME, c.TOPICSTR, c.DEST, c.DEST_QMGR)
            for qmgr, name, string, *names in distinct(SUBSCRIPTIONS.name, columns):
                self._topics[qmgr, "sub", name].add(_root(string))
                self._link([_root(string)], [(AT, qmgr), *((NAME, x) for x in names)])
            columns = (c.QMGR, c.TOPIC, c.TOPICSTR, c.CLUSTER, c.PROXYSUB)
            for qmgr, name, string, cluster, proxy in distinct(TOPICS.name, columns):
                self._topics[qmgr, "topic", name].add(_root(string))
                hosts = self._qmgrs if proxy == "FORCE" else [(AT, qmgr)]
                self._link([_root(string)], hosts if cluster else [])

    def add(self, key: Key, own: Sequence[Statement], bits: Bits) -> None:
        """Add the commands about one object, and the names that they state."""
        qmgr, kind, name = key
        here, nodes = (AT, qmgr), self._nodes(key, own)
        names = [(NAME, x) for x in _stated(own, *POINTERS, "DEADQ", "LIKE")]
        sources = [(NAME, name)] if kind == "queue" else nodes
        if kind == "channel":
            self._link(names, [(_CHANNEL, name)])
            is_receiver = _stated(own, "CHLTYPE") & {"RCVR", "RQSTR"}
            self._link([(_CHANNEL, name)], [here] if is_receiver else [])
        else:
            self._link(sources, names)
        if kind in ("topic", "sub") or _stated(own, "CLUSTER", "CLUSNL", "LIKE"):
            self._link(sources, self._qmgrs if "FORCE" in _stated(own, "PROXYSUB") else [here])
        if TargetType.TOPIC in _stated(own, "TARGTYPE"):
            self._link(sources, [PUBLICATION])
        self._link([(NAME, qmgr)], [here])
        is_implicit_queue = kind == "queue" and (
            _stated(own, "CLCHNAME") or any(is_implicit(x, qmgr, name) for x in self._sides)
        )
        if is_implicit_queue or name.startswith("SYSTEM.") or (qmgr, name) in self._templates:
            nodes = [*nodes, here]
        for node in nodes:
            self.about[node] |= bits
        self.run_on[here] |= bits
        # All members depend on reaching a full repository.
        is_routing = kind in ("queue", "suspension") or all(
            x.command and x.command.verb == "ALTER" and _read_keywords(x) <= _WORKLOAD for x in own
        )
        if here in nodes and qmgr in self._repositories and not is_routing:
            self.everywhere |= bits

    def _nodes(self, key: Key, own: Sequence[Statement]) -> list[Node]:
        """Return the nodes at which a flow reads an object."""
        qmgr, kind, name = key
        if kind == "queue":
            return [(NAME, name)]
        if kind in ("topic", "sub"):
            strings = _stated(own, "TOPICSTR") | {"" for _ in _stated(own, "TOPICOBJ", "LIKE")}
            return [*self._topics[key], *map(_root, strings)] or [_root("")]
        if kind in ("channel", CHLAUTH):
            clustered, others = (_matching(x, name) for x in (self._clustered, self._channels))
            return [*((_CHANNEL, x) for x in others), *([(AT, qmgr)] if clustered else [])]
        if kind == AUTHREC:
            return [
                (NAME, y.key.profile)
                if y.key.objtype == "QUEUE"
                and not re.search(r"[*?]|^SYSTEM\.", y.key.profile)
                and not any(is_implicit(z, qmgr, y.key.profile) for z in self._sides)
                else (AT, qmgr)
                for x in own
                for y in x.authorities
            ]
        return [(AT, qmgr)]


def _matching(names: set[str], profile: str) -> set[str]:
    return {x for x in names if fnmatchcase(x, profile)} if "*" in profile else names & {profile}


def _root(string: str | None) -> Node:
    """Return the node of the whole levels that all topic strings matching a pattern begin with."""
    literal, *wildcards = re.split("[#+*?%]", string or "")
    return _TOPIC, literal.rpartition("/")[0] if wildcards else literal


def _stated(statements: Iterable[Statement], *keywords: str) -> set[str]:
    """Return the values, other than blanks, that commands give to some attributes."""
    attributes = (x.command.attributes for x in statements if x.command)
    return {value for x in attributes for y in keywords if (value := x.get(y, "").strip())}


def _bits(indexes: Iterable[int]) -> Bits:
    return sum(1 << x for x in indexes)


def _read_keywords(statement: Statement) -> set[str]:
    """Return the stated attributes that can decide whether a message arrives."""
    command = statement.command
    return {*command.attributes, *command.others & READ_ATTRIBUTES} - _INERT if command else set()


def _is_read(statement: Statement) -> bool:
    if not statement.command:
        return bool(statement.operates_channel or statement.rule or statement.authorities)
    return statement.command.verb != "ALTER" or bool(_read_keywords(statement))


def _is_read_differently(edit: Edit) -> bool:
    keywords = {*edit.interpreted, *READ_ATTRIBUTES.intersection(edit.keywords)}
    return not edit.is_altered or bool(keywords - _INERT)


# MERGED blame:
# Find the edits that make a flow differ, from the hops at which it does.
#
# Undoing each edit in turn would need a planning pass for each. The verdict does not depend on
# this.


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
        """Return the causes of one new ending, or else of any difference in the flow's choices."""
        crossings = (x.crossing for y in change.after.steps for x in y.transfers if x.crossing)
        about = ending and (ending.cause, ending.owner, ending.object)
        met = {
            y for x in crossings for y in x.check.obstacles if (y.cause, y.owner, y.object) == about
        }
        if at_fault := [x.cause for y in met for x in self.of_obstacle(y)]:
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
            differing = (x for x in path if _outcomes(x[0]) != _outcomes(x[1]))
            found = [
                *self._at_fault(ending),
                *next(filter(None, map(self._read_at, differing)), ()),
            ]
            # A weight moves messages to an ending, but does not cause it.
            found = [x for x in found if x.interpreted != ["CLWLWGHT"] or not x.is_altered]
        else:
            differing = (x for x in pairs.values() if choices(x[0]) != choices(x[1]))
            found = [y for x in differing for y in self._read_at(x)]
        found = found or [y for x in pairs.values() for y in self._read_at(x)]
        if not found:
            qmgrs = {x.place.qmgr for x in (*change.before.hops, *change.after.hops)}
            structural = [x for x in self._edits if x.kind in ("qmgr", "channel", "chstatus")]
            found = [x for x in structural if x.qmgr in qmgrs] or structural or self._edits
        return tuple(sorted({y.cause for x in {*found} for y in self._roots(x)}))

    def of_obstacle(self, obstacle: Obstacle) -> list[Edit]:
        """Return the edits that put an obstacle in a channel's way."""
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
        """Return whether an object has changed."""
        return (qmgr, name) in self._named

    def is_redirected(self, flow: Flow, ending: Ending) -> bool:
        """Return whether a definition on the way to an ending names something new."""
        after, places = self._networks[-1], {x.place for x in flow.path_to(ending)}
        edits = []
        for place in places:
            names = [place.object_qmgr, place.object_name]
            for name in names:
                queue = after.queue(place.qmgr, name)
                names += {queue[x] for x in LEADS_TO if queue.get(x)} - {*names}
            edits += self._of([place.qmgr], names, "queue")
        for transfer in (y for x in flow.steps for y in x.transfers if y.to in places):
            if one := transfer.subscription:
                edits += self._of([one.qmgr], [one.sub_name], "sub")
        owners = self._of([ending.owner], [""], "qmgr")
        edits += (x for x in owners if x.new and x.new.get("DEFXMITQ") == ending.object)
        return any(x.new and x.new.get(y) for x in edits for y in POINTERS & {*x.keywords}) or any(
            x.new and "CLUSTER" in x.keywords and x.new.clusters - after.snapshot.clusters(x.qmgr)
            for x in self._by_name.get(ending.object, ())
            if x.kind == "queue"
        )

    def _roots(self, edit: Edit) -> list[Edit]:
        """Replace an edit that is only a consequence of another one."""
        roots = [x for x in self._of([edit.qmgr], [""], "qmgr") if not x.new]
        if edit.kind == "qstatus" and not edit.is_altered:
            roots = roots or self._of([edit.qmgr], [edit.name], "queue")
        elif edit.kind == "chstatus" and edit.sides[-1].get("STATUS") == "RETRYING":
            # All senders of a cluster channel retry for the same reason.
            same = self._by_name[edit.name]
            roots = roots or [
                x for x in same if x.kind == "channel" and {"CONNAME", "SSLCIPH"} & {*x.keywords}
            ]
            roots = roots or [x for x in same if x.sides[-1].get("STATUS") == "RETRYING"]
        return roots or [edit]

    def _of(self, qmgrs: Iterable[str], names: Iterable[str], *kinds: str) -> list[Edit]:
        keys = ((x, y) for y in names for x in qmgrs)
        return [x for key in keys for x in self._named.get(key, ()) if x.kind in kinds]

    def _at_fault(self, ending: Ending) -> Iterator[Edit]:
        yield from self._named.get((ending.owner, ending.object), ()) if ending.object else ()
        if ending.disposition in (Disposition.BLOCKING, Disposition.DEAD_LETTERED):
            dead = {x.snapshot.qmgr(ending.qmgr).get(c.DEADQ) or "" for x in self._networks}
            yield from self._of([ending.qmgr], dead, "queue")
            others = self._of([ending.qmgr], {"", ending.channel}, "qmgr", "channel")
            yield from (x for x in others if x.is_altered and {"DEADQ", "USEDLQ"} & {*x.keywords})

    def _read_at(self, steps: Sequence[Step]) -> list[Edit]:
        """Return the edits of the objects that a hop reads, before or after the change."""
        place = steps[0].hop.place
        if place not in self._at_hop:
            self._at_hop[place] = [
                *self._of_queues(steps),
                *self._of_routes(steps),
                *self._of_topics(steps),
            ]
        return self._at_hop[place]

    def _of_queues(self, steps: Sequence[Step]) -> Iterator[Edit]:
        place = steps[0].hop.place
        names = [place.object_qmgr, place.object_name]
        names += {x.crossing.link.xmitq for y in steps for x in y.transfers if x.crossing}
        for name in names:
            queues = (x.queue(place.qmgr, name) for x in self._networks)
            names += {x[y] for x in queues for y in LEADS_TO if x.get(y)} - {*names}
        yield from self._of([place.qmgr], names, "queue")
        causes = {x.ending.cause for y in steps for x in y.transfers if x.ending}
        if causes & {"QUEUE_FULL", "NO_READER", "STRAY_QUEUE"}:
            yield from self._of([place.qmgr], names, "qstatus")
        hosts = {x[c.DEST_QMGR] for y in steps for x in y.hop.candidates}
        yield from _steering(self._of(hosts, names, "queue"))

    def _of_routes(self, steps: Sequence[Step]) -> Iterator[Edit]:
        qmgr = steps[0].hop.place.qmgr
        candidates = [x for y in steps for x in y.hop.candidates]
        links = [x.crossing.link for y in steps for x in y.transfers if x.crossing]
        routes = {(x[c.DEST_QMGR], x[c.CHANNEL]) for x in candidates}
        for dest, channel in routes | {(x.dest, x.channel) for x in links}:
            yield from _steering(self._of([qmgr, dest], [channel], "channel"))
            for x in self._of([qmgr, dest], [channel], "chstatus"):
                if {y.get("STATUS") for y in x.sides} - {"RUNNING", "INACTIVE"}:
                    yield x
            yield from self._of([dest], [""], "suspension") if len(routes) > 1 else ()
        yield from _steering(self._of([qmgr], [""], "qmgr"))

    def _of_topics(self, steps: Sequence[Step]) -> Iterator[Edit]:
        old, new = ({x.subscription for x in y.transfers if x.subscription} for y in steps)
        for one in old ^ new:
            yield from self._of([one.qmgr], [one.sub_name], "sub")
        for string in {topic_string(x.hop.plan) for x in steps} - {None}:
            for edit in (x for x in self._edits if x.kind == "topic"):
                roots = (x.get("TOPICSTR") for x in edit.sides)
                if any(not x or f"{string}/".startswith(f"{x}/") for x in roots):
                    yield edit


def _steering(edits: Iterable[Edit]) -> list[Edit]:
    return [x for x in edits if not x.is_altered or not steering(x.kind).isdisjoint(x.keywords)]


def _outcomes(step: Step) -> set[object]:
    return {*((x.to, x.ending, x.wait) for x in step.transfers), *step.doubts}


def alternatives(step: Step) -> set[object]:
    """Return the routes that a hop takes, and those that it could fall back on."""
    candidates = {(x[c.DEST_QMGR], x[c.CHANNEL], x[c.ELIMINATED_BY]) for x in step.hop.candidates}
    return {*candidates, *(x.crossing.link for x in step.transfers if x.crossing)}


def choices(step: Step) -> set[object]:
    """Return a hop's alternatives, and the share that each next put gets."""
    return alternatives(step) | {(x.to, x.share, x.subscription) for x in step.transfers}
