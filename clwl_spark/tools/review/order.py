"""Find the commands of a script after which messages fail for a while, and a safe order.

A put *meets* a command if the command can affect the put's path.

A put meets only a few commands, so a state is built from only those. One snapshot can hold all
states that do not contradict each other. The work therefore grows with the most commands that one
put meets, not with the script's length.

As in `paths.changes.scope`, a message reaches an object only through names. These form a graph,
whose *nodes* are pairs of a kind and a name. The kind NAME means that a put resolves the name, and
AT that it has a hop on that queue manager. The names that commands state are in the graph too, so
it holds for every state between the start and the end. It can find too many commands for a put, but
never too few.

A command's *key* is the queue manager, kind and name of its object. `sides` are the networks before
and after the script.
"""

import re
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from functools import cached_property
from itertools import accumulate, chain, groupby
from typing import Final, NamedTuple

from clwl_spark.errors import first_names
from clwl_spark.mq.attributes import (
    KEEP_ROUTES,
    POINTERS,
    QUEUE_LIMITS,
    READ_BY_PATHS,
    WORKLOAD_KEYWORDS,
    effective_value,
)
from clwl_spark.mq.read.records import AuthorityKey, Reject
from clwl_spark.mq.text.lists import among
from clwl_spark.mq.vocabulary import CHLAUTH, Disposition, ObjectType, QmType, TargetType
from clwl_spark.routing.paths.changes.effect import Effect, plan_together
from clwl_spark.routing.paths.changes.scope import (
    AT,
    NAME,
    PUBLICATION,
    TO,
    Node,
    is_implicit_queue,
    reachability_edges,
)
from clwl_spark.routing.paths.compare import FlowChange
from clwl_spark.routing.paths.entry_points import entry_points
from clwl_spark.routing.paths.findings import Finding, affected_flows
from clwl_spark.routing.paths.flows import Flow
from clwl_spark.routing.paths.model import Ending, Put
from clwl_spark.routing.paths.network import Network
from clwl_spark.routing.paths.verdicts import Verdict
from clwl_spark.rows import without_keys
from clwl_spark.snapshots.snapshot import Condition, Snapshot, every_row
from clwl_spark.spark.embedded import queries_released
from clwl_spark.tables import (
    AUTHORITIES,
    CLUSTER_CHANNELS,
    MESSAGE_CHANNELS,
    QUEUES,
    SUBSCRIPTIONS,
    TOPICS,
)
from clwl_spark.tables import columns as c
from clwl_spark.tools.review.acceptance import Concern, named
from clwl_spark.tools.review.flows import describe_path, sender_rank
from clwl_spark.tools.shared.mqsc.edits import AUTHREC, Edit, edits_between
from clwl_spark.tools.shared.mqsc.findings import Kind, change_finding
from clwl_spark.tools.shared.mqsc.scripts import apply_statements
from clwl_spark.tools.shared.mqsc.statements import QmgrObject, ScriptStatement

_MAX_ORDERS: Final = 20
"""Other orders to try before reporting that no safe one was found."""
_STATES_AT_ONCE: Final = 16
_PUTS_AT_ONCE: Final = 5_000
"""States are planned together, and so are in memory together, up to these limits."""


Bits = int
"""A *bitmask*, which is a set of commands: bit n stands for the command at index n."""

_CHANNEL: Final = MESSAGE_CHANNELS.name
_TOPIC: Final = "topic"
"""The kind of node that a publication meets for each level of its topic string."""


def bit_indexes(bits: Bits) -> Iterator[int]:
    """Yield the positions of the 1 bits in an integer, lowest first. Each stands for a command."""
    while bits:
        lowest = bits & -bits
        yield lowest.bit_length() - 1
        bits ^= lowest


class _Reached(NamedTuple):
    """The commands on the objects that a put can reach, and those run on its queue managers."""

    objects: Bits
    qmgrs: Bits


def _commands_by_object(
    statements: Sequence[ScriptStatement], edits: Sequence[Edit]
) -> dict[QmgrObject, dict[int, ScriptStatement]]:
    """Group the commands that can affect a put midway in a script by object, and then by index."""
    by_key: dict[QmgrObject, dict[int, ScriptStatement]] = defaultdict(dict)
    for at, statement in enumerate(statements):
        if _can_affect_paths(statement):
            by_key[statement.key][at] = statement

    lasting = {
        statement for edit in edits if _edit_affects_paths(edit) for statement in edit.statements
    }
    for key, own in list(by_key.items()):
        statement = own[min(own)]
        # A single command that leaves no difference in the end cannot affect a put in between. A
        # namelist's is kept, because it can change other objects whose edits do not list it.
        is_single_definition = len(own) == 1 and statement.command and key.kind != "namelist"
        if is_single_definition and statement not in lasting:
            del by_key[key]
    return by_key


class ScriptCommands:
    """The commands of a script that can change where messages end.

    `taking` is the set of commands that can take something away, so that a put that worked fails.
    """

    def __init__(
        self, effect: Effect, statements: Sequence[ScriptStatement], edits: Sequence[Edit]
    ) -> None:
        """Take the whole change, its commands in order, and the objects that it changes."""
        self._sides = (effect.before.network, effect.changed)
        self._has_exit = effect.before.rule_set.exit_function is not None
        self._statements = statements
        self._by_key = _commands_by_object(statements, edits)
        self.taking = _to_bits(at for key in self._by_key for at in self._risky_commands(key))
        self._reached: dict[Node, _Reached] = {}

    @property
    def can_fail(self) -> bool:
        """Whether puts might fail partway through the script, yet work before and after it."""
        return bool(self.taking) and sum(map(len, self._by_key.values())) > 1

    @property
    def near(self) -> tuple[set[str], set[str]] | None:
        """The names and senders from which a put can meet a command; None if any put can."""
        graph = self._graph
        names_by_kind = defaultdict(set)
        for kind, name in {*graph.onward, *graph.about}:
            if self._commands_reached((kind, name)).objects:
                names_by_kind[kind].add(name)
        # `everywhere` has the commands that every put meets, whatever its name and sender.
        return None if graph.everywhere else (names_by_kind[NAME], names_by_kind[AT])

    def met_by(self, put: Put) -> Bits:
        """Return a bitmask of the script's commands that can affect a put's path."""
        nodes = [(NAME, put.object_name), (NAME, put.object_qmgr)]
        if put.object_type == ObjectType.TOPIC:
            # A publication to a/b meets the topics at the root, at a, and at a/b.
            levels = accumulate(put.object_name.split("/"), "{}/{}".format)
            nodes = [(_TOPIC, level) for level in ("", *levels)]
        objects = 0
        qmgrs = 0
        for node in ((AT, put.qmgr), *nodes):
            reached = self._commands_reached(node)
            objects |= reached.objects
            qmgrs |= reached.qmgrs
        # The put must reach both a command's object and the queue manager that runs the command.
        return (objects & qmgrs) | self._graph.everywhere

    def _commands_reached(self, start: Node) -> _Reached:
        if start not in self._reached:
            graph = self._graph
            # The result is cached, because many puts start from the same names.
            seen = {start}
            queue = [start]
            objects = 0
            qmgrs = 0
            # This is a breadth-first search, so `queue` grows during the loop.
            for node in queue:
                objects |= graph.about.get(node, 0)
                qmgrs |= graph.run_on.get(node, 0)
                unseen = graph.onward.get(node, set()) - seen
                queue += unseen
                seen |= unseen
            self._reached[start] = _Reached(objects, qmgrs)
        return self._reached[start]

    @cached_property
    def _graph(self) -> "_Graph":
        graph = _Graph(self._sides, self._statements)
        for key, by_index in self._by_key.items():
            bits = _to_bits(by_index)
            graph.add(key, list(by_index.values()), bits)
            # The graph does not show what a workload exit depends on.
            if self._has_exit:
                graph.everywhere |= bits
        # PUBLICATION stands for a publication whose topic string is not known, so it leads to every
        # topic.
        graph.onward[PUBLICATION] = {(kind, name) for kind, name in graph.onward if kind == _TOPIC}
        return graph

    def _risky_commands(self, key: QmgrObject) -> Iterator[int]:
        """Yield the indexes of a script's commands on one MQ object that could make a put fail.

        Commands that only grant authority, add a full repository or raise a queue's limits are
        skipped. So are those on a manual CLUSSDR, which a member needs only to join its cluster.
        """
        own = self._by_key[key].items()
        if key.kind == "channel" and self._is_manual_sender(key):
            # Stopping or starting the channel still counts.
            yield from (at for at, statement in own if statement.operates_channel)
            return

        raising = set(self._commands_raising_limits(key))
        for at, statement in own:
            if not (
                at in raising or self._only_grants(statement) or self._only_promotes(statement)
            ):
                yield at

    def _commands_raising_limits(self, key: QmgrObject) -> Iterator[int]:
        """Yield the indexes of the commands on an object that only raise a queue's limits."""
        queue = self._sides[0].queue(key.qmgr, key.name) if key.kind == "queue" else None
        if not queue:
            return
        limits = {
            keyword: int(str(effective_value(QUEUES.name, keyword.lower(), queue[keyword.lower()])))
            for keyword in QUEUE_LIMITS
        }
        for at, statement in self._by_key[key].items():
            command = statement.command
            if not (command and command.verb == "ALTER" and command.attributes):
                return  # After a command other than an ALTER, the limits are not known.

            new = {
                keyword: int(value)
                for keyword, value in command.attributes.items()
                if keyword in limits and value.isdecimal()
            }
            is_raised = all(value >= limits[keyword] for keyword, value in new.items())
            if new and is_raised and _path_keywords(statement) <= new.keys():
                yield at
            limits |= new

    def _is_manual_sender(self, key: QmgrObject) -> bool:
        """Return whether a channel is a CLUSSDR before, during and after the script."""
        stored = {side.channel(key.qmgr, key.name).get(c.CHLTYPE) for side in self._sides} - {None}
        stated = _stated_values(self._by_key[key].values(), "CHLTYPE")
        return stored | stated == {"CLUSSDR"}

    def _only_promotes(self, statement: ScriptStatement) -> bool:
        """Return whether an ALTER QMGR just makes a full repository, and so can make no put fail.

        It must be that queue manager's only ALTER QMGR that affects paths.
        """
        keywords = _path_keywords(statement)
        if not keywords or keywords - {"REPOS", "REPOSNL"} or len(self._by_key[statement.key]) > 1:
            return False
        # If it was a full repository already, the command can also end that role for a cluster.
        return not self._sides[0].rows(CLUSTER_CHANNELS, statement.qmgr, c.QMTYPE, QmType.REPOS)

    def _only_grants(self, statement: ScriptStatement) -> bool:
        """Return whether a SET AUTHREC only adds authority, and overrides no generic profile.

        A change takes authority away if it removes some, deletes the record (`gone`) or replaces it
        (`whole`). A new specific profile can also hide a generic one that granted more.
        """
        return bool(statement.authorities) and not any(
            change.removed
            or change.gone
            or change.whole
            or self._generic_profiles[statement.qmgr, change.key.entity, change.key.objtype]
            - {change.key.profile}
            for change in statement.authorities
        )

    @cached_property
    def _generic_profiles(self) -> dict[tuple[str, ...], set[str]]:
        """The wildcard authority profiles, by queue manager, user or group, and object type."""
        columns = (c.QMGR, c.ENTITY, c.OBJTYPE, c.PROFILE)
        profiles: dict[tuple[str, ...], set[str]] = defaultdict(set)
        for side in self._sides:
            for *key, profile in side.snapshot.distinct(AUTHORITIES.name, columns):
                if re.search("[*?]", profile):
                    profiles[tuple(key)].add(profile)
        return profiles


class _Graph:
    """Where a flow can go from each node, and the commands that it meets there.

    A flow meets a command if it reaches both its object (`about`) and its queue manager (`run_on`).
    """

    def __init__(self, sides: Sequence[Network], statements: Sequence[ScriptStatement]) -> None:
        self.onward: dict[Node, set[Node]] = defaultdict(set)
        self.about: dict[Node, Bits] = defaultdict(int)
        self.run_on: dict[Node, Bits] = defaultdict(int)
        self.everywhere: Bits = 0
        self._sides = sides
        self._qmgrs = {(AT, qmgr) for side in sides for qmgr in side.defined}
        self._topics: dict[tuple[str, str, str], set[Node]] = defaultdict(set)
        # A put that names a queue manager can have a hop there.
        for _, qmgr in self._qmgrs:
            self._link([(NAME, qmgr)], [(AT, qmgr)])
        for side in self._sides:
            self._link_queues_and_channels(side)
            self._link_subscriptions(side)
            self._link_topics(side)

        # These are the objects that a command copies with LIKE.
        self._templates = {
            (statement.qmgr, name)
            for statement in statements
            for name in _stated_values([statement], "LIKE")
        }

        # These are the names of the full repositories, the non-cluster channels and the cluster
        # channels. The loop adds those that may exist only partway through the script.
        self._repositories = self._names_on_either_side(
            "cluster_channels", c.QMGR, lambda col: col(c.QMTYPE) == QmType.REPOS.value
        )
        self._channels = self._names_on_either_side(_CHANNEL, c.CHANNEL)
        self._channels |= self._names_on_either_side("message_channel_status", c.CHANNEL)
        self._clustered = self._names_on_either_side("cluster_channels", c.CHANNEL)
        self._clustered |= self._names_on_either_side("cluster_senders", c.CHANNEL)
        for statement in statements:
            _, kind, name = statement.key
            if _stated_values([statement], "REPOS", "REPOSNL"):
                self._repositories.add(statement.qmgr)
            if kind == "channel":
                self._channels.add(name)
            if _stated_values([statement], "CHLTYPE") & {"CLUSRCVR", "CLUSSDR"}:
                self._clustered.add(name)

    def _names_on_either_side(
        self, table: str, column: str, condition: Condition = every_row
    ) -> set[str]:
        """Return a column's distinct values in the snapshots before and after the change."""
        return {
            name for side in self._sides for name in side.snapshot.names(table, column, condition)
        }

    def _link(self, sources: Iterable[Node], targets: Iterable[Node]) -> None:
        """Add an edge from each source node to each target node."""
        nodes = set(targets)
        for kind, name in sources:
            # A blank name is an attribute that is not set, except that it is the root of the topic
            # tree.
            if name or kind == _TOPIC:
                self.onward[kind, name] |= nodes

    def _link_queues_and_channels(self, side: Network) -> None:
        for source, target in reachability_edges(side):
            self._link([_as_hop(source)], [_as_hop(target)])
        # Any message on a queue manager can go to its dead-letter queue.
        for qmgr, queue in side.snapshot.distinct("queue_managers", (c.QMGR, c.DEADQ)):
            self._link([(AT, qmgr)], [(NAME, queue)])
        # A channel without an XMITQ is the receiving end, so it leads to its own queue manager.
        for qmgr, channel, xmitq in side.snapshot.distinct(_CHANNEL, (c.QMGR, c.CHANNEL, c.XMITQ)):
            self._link([(_CHANNEL, channel)], [] if xmitq else [(AT, qmgr)])

    def _link_subscriptions(self, side: Network) -> None:
        """Lead each topic string to its subscribers' queue managers and destinations."""
        columns = (c.QMGR, c.SUB_NAME, c.TOPICSTR, c.DEST, c.DEST_QMGR)
        for qmgr, name, string, dest, dest_qmgr in side.snapshot.distinct(
            SUBSCRIPTIONS.name, columns
        ):
            topic = _topic_root_node(string)
            self._topics[qmgr, "sub", name].add(topic)
            self._link([topic], [(AT, qmgr), (NAME, dest), (NAME, dest_qmgr)])

    def _link_topics(self, side: Network) -> None:
        """Lead a cluster topic to its queue manager, or to all of them with PROXYSUB(FORCE)."""
        columns = (c.QMGR, c.TOPIC, c.TOPICSTR, c.CLUSTER, c.PROXYSUB)
        for qmgr, name, string, cluster, proxy in side.snapshot.distinct(TOPICS.name, columns):
            topic = _topic_root_node(string)
            self._topics[qmgr, "topic", name].add(topic)
            hosts = self._qmgrs if proxy == "FORCE" else [(AT, qmgr)]
            self._link([topic], hosts if cluster else [])

    def add(self, key: QmgrObject, statements: Sequence[ScriptStatement], bits: Bits) -> None:
        """Record in the graph of MQ names which puts a script's commands on one object can affect.

        Edges are added for the targets that the commands set, such as an alias's base queue.

        `bits` is the bitmask of `statements`, which are all the commands about the object `key`.
        """
        qmgr, kind, _ = key
        here = (AT, qmgr)
        nodes = self._nodes_reading(key, statements)
        self._link_commands(key, statements, nodes)

        # Every put on its queue manager meets such an object.
        if self._is_used_unnamed(key, statements):
            nodes = [*nodes, here]
        for node in nodes:
            self.about[node] |= bits
        self.run_on[here] |= bits

        # Every member depends on its full repositories, so a command that affects all puts on one
        # can affect any put. Queues, suspensions and workload attributes only steer messages, and
        # cannot cut a repository off.
        is_routing = kind in ("queue", "suspension") or all(map(_only_alters_workload, statements))
        if here in nodes and qmgr in self._repositories and not is_routing:
            self.everywhere |= bits

    def _is_used_unnamed(self, key: QmgrObject, statements: Sequence[ScriptStatement]) -> bool:
        """Return whether a put can depend on an object without naming it.

        Examples are a SYSTEM object, an object that LIKE copies, and a transmission queue with
        CLCHNAME.
        """
        qmgr, kind, name = key
        if name.startswith("SYSTEM.") or (qmgr, name) in self._templates:
            return True
        is_implicit = (is_implicit_queue(side, qmgr, name) for side in self._sides)
        return kind == "queue" and (
            bool(_stated_values(statements, "CLCHNAME")) or any(is_implicit)
        )

    def _link_commands(
        self, key: QmgrObject, statements: Sequence[ScriptStatement], nodes: Sequence[Node]
    ) -> None:
        """Add the edges that the commands on one object can create."""
        qmgr, kind, name = key
        here = (AT, qmgr)
        targets = [
            (NAME, target) for target in _stated_values(statements, *POINTERS, "DEADQ", "LIKE")
        ]

        # A channel's XMITQ leads to the channel, whereas any other object leads to the names that
        # it states.
        if kind == "channel":
            self._link(targets, [(_CHANNEL, name)])
            is_receiver = _stated_values(statements, "CHLTYPE") & {"RCVR", "RQSTR"}
            self._link([(_CHANNEL, name)], [here] if is_receiver else [])
        else:
            self._link(nodes, targets)

        # A topic, a subscription or a clustered object can draw messages to its queue manager. LIKE
        # can copy a cluster.
        if kind in ("topic", "sub") or _stated_values(statements, "CLUSTER", "CLUSNL", "LIKE"):
            is_forced = "FORCE" in _stated_values(statements, "PROXYSUB")
            self._link(nodes, self._qmgrs if is_forced else [here])
        if TargetType.TOPIC in _stated_values(statements, "TARGTYPE"):
            self._link(nodes, [PUBLICATION])
        # A put that names the queue manager can have a hop there, even if neither side defines it.
        self._link([(NAME, qmgr)], [here])

    def _nodes_of_topic(self, key: QmgrObject, statements: Sequence[ScriptStatement]) -> list[Node]:
        """Return the nodes of every topic string that a topic or subscription has at some point."""
        strings = _stated_values(statements, "TOPICSTR")
        if _stated_values(statements, "TOPICOBJ", "LIKE"):
            strings.add("")  # The string comes from another object, and so can be any.
        nodes = [*self._topics[key], *map(_topic_root_node, strings)]
        # If no string is known, the root of the topic tree is used, which every publication meets.
        return nodes or [_topic_root_node("")]

    def _nodes_of_channels(self, qmgr: str, profile: str) -> list[Node]:
        """Return the nodes of the channels that match a name or a CHLAUTH profile."""
        nodes = [(_CHANNEL, name) for name in _names_matching_profile(self._channels, profile)]
        # Cluster channels have no nodes, so any put on the queue manager can depend on one.
        if _names_matching_profile(self._clustered, profile):
            nodes.append((AT, qmgr))
        return nodes

    def _node_of_authority(self, qmgr: str, record: AuthorityKey) -> Node:
        """Return the node at which puts meet an authority record.

        It is the queue's name if the record is for one ordinary queue. Any put on the queue manager
        can depend on other records, so their node is the queue manager.
        """
        is_one_queue = (
            record.objtype == "QUEUE"
            and not re.search(r"[*?]|^SYSTEM\.", record.profile)
            and not any(is_implicit_queue(side, qmgr, record.profile) for side in self._sides)
        )
        return (NAME, record.profile) if is_one_queue else (AT, qmgr)

    def _nodes_reading(self, key: QmgrObject, statements: Sequence[ScriptStatement]) -> list[Node]:
        """Return the MQ names that a put must pass through for a given object to affect it."""
        qmgr, kind, name = key
        if kind == "queue":
            return [(NAME, name)]
        if kind in ("topic", "sub"):
            return self._nodes_of_topic(key, statements)
        if kind in ("channel", CHLAUTH):
            return self._nodes_of_channels(qmgr, name)
        if kind == AUTHREC:
            records = (change.key for statement in statements for change in statement.authorities)
            return [self._node_of_authority(qmgr, record) for record in records]
        return [(AT, qmgr)]


def _as_hop(node: Node) -> Node:
    """Treat a node of the kind TO, for a candidate of a cluster choice, as one of the kind AT."""
    kind, name = node
    return (AT, name) if kind == TO else node


def _names_matching_profile(names: set[str], profile: str) -> set[str]:
    if "*" not in profile:
        return names & {profile}
    return {name for name in names if fnmatchcase(name, profile)}


def _topic_root_node(string: str | None) -> Node:
    """Return the part of a topic string above its first wildcard, as a (kind, name) graph key."""
    literal, *wildcards = re.split("[#+*?%]", string or "")
    return _TOPIC, literal.rpartition("/")[0] if wildcards else literal


def _stated_values(statements: Iterable[ScriptStatement], *keywords: str) -> set[str]:
    """Return the non-blank values that MQSC commands give to any of these attributes."""
    attributes = (statement.command.attributes for statement in statements if statement.command)
    values = {stated.get(keyword, "").strip() for stated in attributes for keyword in keywords}
    return values - {""}


def _to_bits(indexes: Iterable[int]) -> Bits:
    return sum(1 << at for at in indexes)


def _path_keywords(statement: ScriptStatement) -> set[str]:
    """Return the attributes in an MQSC command that can decide whether a message arrives."""
    command = statement.command
    if not command:
        return set()
    # `attributes` are those with a column. Of the `others`, paths depend only on READ_BY_PATHS.
    # KEEP_ROUTES are the attributes that add or remove no route, such as CLWLWGHT.
    return {*command.attributes, *(command.others & READ_BY_PATHS)} - KEEP_ROUTES


def _only_alters_workload(statement: ScriptStatement) -> bool:
    """Return whether a command is an ALTER that affects paths only by workload attributes."""
    is_alter = statement.command is not None and statement.command.verb == "ALTER"
    return is_alter and _path_keywords(statement) <= WORKLOAD_KEYWORDS


def _can_affect_paths(statement: ScriptStatement) -> bool:
    """Return whether an MQSC command changes anything that can decide whether messages arrive."""
    # Of the commands that change no stored definition, only these matter: starting or stopping a
    # channel, a CHLAUTH rule, and an authority record.
    if not statement.command:
        return bool(statement.operates_channel or statement.rule or statement.authorities)
    return statement.command.verb != "ALTER" or bool(_path_keywords(statement))


def _edit_affects_paths(edit: Edit) -> bool:
    keywords = {*edit.interpreted, *READ_BY_PATHS.intersection(edit.keywords)}
    return not edit.is_altered or bool(keywords - KEEP_ROUTES)


class _State(NamedTuple):
    """The commands that some puts can meet, and those of them that have run.

    A state is a point partway through the script, as those puts see it.
    """

    met: Bits
    done: Bits

    def without(self, at: int) -> "_State":
        """Return the state in which the command at an index has not run."""
        return _State(self.met, self.done & ~(1 << at))


class _SafeOrder(NamedTuple):
    """The indexes of commands, in an order in which no put fails midway.

    `relevant` has those that `moved` to the end, and those that affect a failing put.
    """

    relevant: list[int]
    moved: list[int]


class _Remedy(NamedTuple):
    """What to do about a script that makes puts fail midway. `safe_order` has command indexes."""

    verdict: Verdict
    fix: str
    safe_order: Sequence[int]


class _Failure(NamedTuple):
    """How a put fails. It keeps no flow, because that would keep the state's snapshot in memory."""

    phrase: str
    path: Sequence[str]
    hops: int


_Failures = dict[Put, _Failure]
_Runs = Sequence[Sequence[int]]
"""The indexes of commands, in groups that move together: whole files, or single commands."""


def temporary_failure(change: FlowChange) -> Ending | None:
    """Return how a put that worked before an MQSC script fails partway through it, or None.

    `change` compares the put at the start of the script with the put in that state. A put whose
    target did not exist at the start does not count.
    """
    # Waiting for a channel that the script restarts is not a failure.
    endings = (ending for ending in change.new_harm if ending.disposition != Disposition.WAITING)
    return next(endings, None) if _is_working(change.before) and not change.is_new else None


def _is_working(flow: Flow) -> bool:
    """Return whether at least some of a put's messages are not known to fail or be stuck."""
    return not all(ending.is_harm for ending in flow.endings)


@dataclass
class MidwayCheck:
    """Examines the states between the start and the end of a change.

    Attributes:
        statements: the commands that ran, in order.
        edits: the objects that differ in the end.
        changes: the flows that were compared between the start and the end.
    """

    effect: Effect
    statements: Sequence[ScriptStatement]
    edits: Sequence[Edit]
    changes: Sequence[FlowChange]
    traffic: Mapping[Put, float]
    _failures: dict[_State, _Failures] = field(default_factory=dict)

    def concerns(self) -> Iterator[Concern]:
        """Yield a finding for each MQSC command after which puts fail until a later one has run."""
        unsafe = self._unsafe_commands(range(len(self.statements)))
        if not unsafe:
            return
        remedy = self._remedy()
        for at, failing in sorted(unsafe.items()):
            finding = self._finding(self.statements[at], failing, remedy)
            # A name accepts only the failures that no other order avoids.
            yield finding if remedy.safe_order else named(finding, *failing, needs=all)

    def _finding(self, statement: ScriptStatement, failing: _Failures, remedy: _Remedy) -> Finding:
        """Describe the puts that begin to fail after a command."""

        def messages(put: Put) -> float:
            return self.traffic.get(put, 0.0)

        def rank(put: Put) -> tuple[object, ...]:
            """Prefer the most messages, then a likely application's put, then the longest path."""
            return -messages(put), sender_rank(self.effect, put), -failing[put].hops, put

        puts = sorted(failing, key=rank)
        example = puts[0]
        text = (
            f"after {statement.cause.location}, messages from {example.qmgr} to "
            f"{example.target} are {failing[example].phrase}, until a later command has run"
        )
        return change_finding(
            Kind.ORDER,
            remedy.verdict,
            text,
            [statement.cause],
            affected_flows((put, 1.0, messages(put)) for put in puts),
            path=failing[example].path,
            fix=remedy.fix,
            safe_order=(self.statements[at].cause for at in remedy.safe_order),
            fault=statement.fault(Kind.ORDER),
        )

    @cached_property
    def _commands(self) -> ScriptCommands:
        return ScriptCommands(self.effect, self.statements, self.edits)

    @cached_property
    def _puts_at_risk(self) -> dict[Bits, list[Put]]:
        """The puts that work before and after an MQSC script but might fail while it runs.

        They are grouped by the bitmask of the commands that can affect them.
        """
        script_commands = self._commands
        if not script_commands.can_fail:
            return {}
        at_risk = defaultdict(list)
        compared = {change.put: change for change in self.changes}

        # Consider every put that an application could make near the commands, as well as the
        # recorded and the compared ones.
        possible = entry_points(self.effect.before.network, near=script_commands.near)
        for put in dict.fromkeys((*possible, *self.traffic, *compared)):
            met = script_commands.met_by(put)
            change = compared.get(put)
            # A put that was not compared is not affected by the script as a whole. `taking` has the
            # commands that can make a put fail.
            works = not change or (_is_working(change.before) and not change.new_harm)
            # A put that meets only one command has no state between the start and the end.
            if works and met & script_commands.taking and met.bit_count() > 1:
                at_risk[met].append(put)
        return {**at_risk}

    def _unsafe_commands(self, order: Sequence[int]) -> dict[int, _Failures]:
        """Return the puts that begin to fail after each MQSC command, if they run in this order.

        `order` and the keys of the result are indexes of commands.
        """
        states = list(self._risky_states(order))
        # This fills `_failures` for these states.
        self._examine_states(state for _, state in states)

        # A command is to blame only for the puts that did not fail just before it.
        failing = [(at, state.without(at), state) for at, state in states if self._failures[state]]
        self._examine_states(before for _, before, _ in failing)
        unsafe: dict[int, _Failures] = defaultdict(dict)
        for at, before, after in failing:
            new_failures = without_keys(self._failures[after], self._failures[before])
            if new_failures:
                unsafe[at] |= new_failures
        return dict(unsafe)

    def _risky_states(self, order: Sequence[int]) -> Iterator[tuple[int, _State]]:
        """Yield the points in a script at which puts may begin to fail, if it runs in this order.

        Each is the index of a command that can take something away, and the state just after it.
        """
        position = {index: at for at, index in enumerate(order)}
        for met in self._puts_at_risk:
            done = 0
            # The state after the last command is the end state.
            for at in sorted(bit_indexes(met), key=position.__getitem__)[:-1]:
                done |= 1 << at
                if self._commands.taking & (1 << at):
                    yield at, _State(met, done)

    def _examine_states(self, states: Iterable[_State]) -> None:
        """Simulate an MQSC script up to each of several points, and cache which puts fail there."""
        batches: list[_Batch] = []
        for state in dict.fromkeys(states):
            if state not in self._failures:
                self._failures[state] = {}
                # Nothing fails before the first command. A later state joins the first batch that
                # it fits, or else starts one.
                if state.done and not any(batch.add(state) for batch in batches):
                    batches.append(_Batch(state.met, state.done, [state]))

        # Planning batches together shares a fixed cost, but needs memory.
        put_counts = (
            sum(len(self._puts_at_risk[state.met]) for state in batch.states) for batch in batches
        )
        size = min(max(_PUTS_AT_ONCE // max(put_counts, default=1), 1), _STATES_AT_ONCE)
        for at in range(0, len(batches), size):
            with queries_released(self.effect.changed.snapshot.spark):
                self._follow_puts([*map(self._simulate, batches[at : at + size])])

    def _apply(self, indexes: Iterable[int]) -> tuple[Snapshot, list[Reject]]:
        """Run some of the commands from the start of the script."""
        start = self.effect.before.network.snapshot
        return apply_statements(start, (self.statements[at] for at in indexes))

    def _simulate(self, batch: "_Batch") -> tuple[Effect, dict[Put, _State]]:
        """Run a batch's commands; return their effect, and the state of each affected put."""
        start = self.effect.before
        snapshot, _ = self._apply(bit_indexes(batch.done))
        effect = Effect(start, Network(snapshot, start.network.stated))
        puts = {
            put: state
            for state in batch.states
            for put in self._puts_at_risk[state.met]
            if effect.affects(put)
        }
        return effect, puts

    def _follow_puts(self, simulated: Sequence[tuple[Effect, dict[Put, _State]]]) -> None:
        """Follow the puts of several states, and cache those that fail."""
        # Plan the puts in bulk, at the start and in all the states. The comparisons below then use
        # the cached plans.
        self.effect.before.explore({put for _, puts in simulated for put in puts})
        if len(simulated) > 1:
            plan_together(simulated)
        for effect, puts in simulated:
            for change in effect.comparison(dict.fromkeys(puts, 0.0)).changes:
                ending = temporary_failure(change)
                if ending:
                    path = describe_path(change.after, ending)
                    failure = _Failure(ending.phrase, path, len(change.before.flow_hops))
                    self._failures[puts[change.put]][change.put] = failure

    def _remedy(self) -> _Remedy:
        """Return a verdict, advice and a safe order for a script that makes puts fail midway.

        It first tries to reorder whole files, and then single commands. The order is empty if
        neither helps.
        """
        statements = self.statements
        indexes = range(len(self.statements))
        # Nothing says in which order the files of different queue managers run.
        files = [[*group] for _, group in groupby(indexes, key=lambda at: statements[at].file)]
        safe = self._safe_order(files, lambda statement: statement.qmgr)
        if safe:
            names = ", then ".join(dict.fromkeys(statements[at].file for at in safe.moved))
            return _Remedy(Verdict.OK, f"run the other files first, then {names}", safe.relevant)
        safe = self._safe_order([[at] for at in indexes], lambda statement: statement.key)
        if safe:
            names = first_names([statements[at].cause.location for at in safe.moved])
            return _Remedy(Verdict.HARM, f"move {names} to the end, in this order", safe.relevant)
        return _Remedy(
            Verdict.HARM,
            "no safe order was found. Use ALTER where you can, or stop the senders first",
            (),
        )

    def _safe_order(
        self, runs: _Runs, subject: Callable[[ScriptStatement], object]
    ) -> _SafeOrder | None:
        """Find an order of an MQSC script in which no put fails midway; None if none is found.

        A *run* is a group of command indexes that move together: a whole file, or one command. Each
        attempt moves the runs with an unsafe command to the end. A later run with the same
        `subject`, such as the same object, moves too, so that the two keep their order.
        """
        tried: list[list[int]] = []
        moved: set[int] = set()
        involved: Bits = 0
        order = [*chain.from_iterable(runs)]
        while order not in tried and len(tried) <= _MAX_ORDERS:
            tried.append(order)
            unsafe = self._unsafe_commands(order)
            if not unsafe:
                return self._verified_order(order, moved, involved)
            # `involved` collects the commands that any failing put meets, which the result lists.
            for put in {*chain.from_iterable(unsafe.values())}:
                involved |= self._commands.met_by(put)

            staying = []
            moving = []
            moved_subjects: set[object] = set()
            for run in runs:
                subjects = {subject(self.statements[at]) for at in run}
                if moved_subjects.isdisjoint(subjects) and unsafe.keys().isdisjoint(run):
                    staying.append(run)
                else:
                    moving.append(run)
                    moved_subjects |= subjects
            moved.update(chain.from_iterable(moving))
            runs = [*staying, *moving]
            order = [*chain.from_iterable(runs)]
        return None

    def _verified_order(
        self, order: Sequence[int], moved: set[int], involved: Bits
    ) -> _SafeOrder | None:
        """Return the part of a safe order to show; None if the order changes the script's result.

        That part has the commands that were `moved` to the end, and those that a failing put meets
        (`involved`).
        """
        # The result can differ if a DEFINE copies attributes from another object, by LIKE or
        # from the defaults.
        qmgrs = {self.statements[at].qmgr for at in moved}
        affected = [at for at in order if self.statements[at].qmgr in qmgrs]
        new, rejects = self._apply(affected)
        old, _ = self._apply(sorted(affected))
        if rejects or edits_between(new, old):
            return None

        relevant = [at for at in order if at in moved or involved & (1 << at)]
        return _SafeOrder(relevant, among(order, moved))


@dataclass
class _Batch:
    """States that one snapshot can hold, because they agree on every command that both meet."""

    met: Bits
    done: Bits
    states: list[_State]

    def add(self, state: _State) -> bool:
        """Try to add a point midway through an MQSC script to a batch that is simulated at once.

        Returns False if the point and the batch disagree on whether a relevant command has run.
        """
        # These are the commands that both meet, and that have run in only one of the two.
        if (self.done ^ state.done) & self.met & state.met:
            return False
        self.met |= state.met
        self.done |= state.done
        self.states.append(state)
        return True
