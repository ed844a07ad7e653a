"""List the puts to plan before any message is known, for a stream or with `plan_ahead`.

Each sender gets the names that it knows, and a placeholder for all others. `ClassMap` relies on
that: a name without a plan is one that cannot matter on the sender. In a walk, the placeholder
travels on until a queue manager resolves it, and only that one plans the names that it knows.

Source: SEMANTICS 2.
"""

import re
from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import suppress
from functools import cache, partial
from itertools import islice, product
from typing import Final

import pyarrow as pa

from clwl_spark.errors import UsageError
from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.mq.vocabulary import SHARED, ObjectType, QueueType, Reach, Via
from clwl_spark.paths.model import ANY_QUEUE
from clwl_spark.paths.network import Network, entry_points, open_network
from clwl_spark.paths.queues import length_limits
from clwl_spark.planning.name_classes import (
    OTHER_QMGR,
    OTHER_QUEUE,
    QUEUE_PLACEHOLDER,
    SYSTEM,
    NameClasses,
)
from clwl_spark.routing.links.leg_cases import Possibilities
from clwl_spark.routing.links.starts import START_SCHEMA, possible_options
from clwl_spark.routing.plans.classes import OTHER_SENDER
from clwl_spark.routing.plans.snapshot_paths import timeline_heads
from clwl_spark.routing.state import table_from_tuples
from clwl_spark.snapshots.catalog import SnapshotRef, timeline_starts
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.snapshots.views import check_qmgr
from clwl_spark.tables import AUTHORITIES, CLUSTER_CHANNELS, QUEUES
from clwl_spark.tables import columns as c
from clwl_spark.tables.normalize.spellings import DESTINATION

MAX_STREAM_REQUESTS: Final = 1_000_000
"""More plans than this take gigabytes in the driver, and slow down every micro-batch."""
MAX_STARTS: Final = 500_000
"""The transition table for more first puts than this takes gigabytes in the driver."""
FEW_STARTS: Final = 50_000
"""Up to this many first puts, a walk is also planned for unusual names and lengths."""


def list_possible_requests(
    source: TableSource,
    refs: Sequence[SnapshotRef],
    columns: Collection[str],
    senders: Collection[str],
    classes: NameClasses | None,
    *,
    follows_replies: bool = False,
) -> list[Request]:
    """List the puts that the snapshots allow each sender.

    Args:
        columns: those that the messages have. Options that they cannot express are left out.
        senders: the queue managers to plan for; empty = all.
        classes: with None, only the names that applications are meant to open are listed.
        follows_replies: also tell dynamic queues from others where only a later hop depends on it.

    Raises:
        UnknownQueueManagerError: no snapshot has one of the senders.
        UsageError: there are too many requests.
    """
    plan = partial(_list_requests, source, refs, senders, classes, follows_replies=follows_replies)
    if classes is not None and not {*columns} >= {*DESTINATION}:
        # A JMS URI can name a topic or a queue manager without these columns. Where that takes too
        # many plans, the stream must still start.
        with suppress(UsageError):
            return plan({*columns, *DESTINATION})
    return plan(columns)


def list_possible_starts(  # noqa: PLR0913
    source: TableSource,
    refs: Sequence[SnapshotRef],
    columns: Collection[str],
    senders: Collection[str],
    classes: NameClasses | None,
    *,
    limits: Sequence[int],
    examples: Collection[Request],
) -> tuple[pa.Table, Possibilities]:
    """List the first puts of a walk, and what else messages with `columns` can differ in.

    Args:
        limits: the `length_limits`, if the messages have a length.
        examples: further puts to include.

    Raises:
        UsageError: there are too many.
    """
    heads, positions = timeline_starts(refs), defaultdict(list)
    for at, head in enumerate(timeline_heads(refs).values()):
        positions[head].append(at)
    known = [_KnownNames(open_network(source, x.snapshot_id)) for x in heads]

    def requests(given: Collection[str], *, anywhere: bool) -> Iterator[Request]:
        first = _list_requests(source, heads, senders, classes, given, follows_replies=False)
        for x in dict.fromkeys(x._replace(snapshot_id="") for x in first if x.qmgr != OTHER_SENDER):
            if x.object_type == ObjectType.TOPIC or x.object_name != ANY_QUEUE:
                yield x
            is_once_per_sender = (x.object_name, x.object_qmgr) == (OTHER_QUEUE, "")
            if classes and is_once_per_sender and c.OBJECT_QMGR in given:
                names = {z for y in known for z in y.addressed(x.qmgr, classes, anywhere=anywhere)}
                yield from (x._replace(object_name=y, object_qmgr=z) for y, z in sorted(names))

    # A JMS URI can name a topic or a queue manager without the DESTINATION columns.
    for given, anywhere, most in (
        ({*columns, *DESTINATION}, True, FEW_STARTS),
        (columns, False, MAX_STARTS),
    ):
        with suppress(UsageError):
            found = [*islice(requests(given, anywhere=anywhere), most // len(refs) + 1)]
            if (count := len(found) * len(refs)) <= most:
                break
    else:
        raise UsageError(
            f"the topology allows more than {MAX_STARTS:,} different puts, which is too many to "
            "plan ahead with hops. Pass the queue managers that send as senders=[...], or use "
            "fewer snapshots with lake.topology(since=...)"
        )
    # Every snapshot gets the names of all, because a binding outlives the queue's definition.
    puts = dict.fromkeys(x[1:] for x in (*found, *examples))
    starts = [(y, *x, at, 0, 0, 0, None) for x in puts for y in positions for at in positions[y]]
    lengths = [*limits[1:], *(x + 1 for x in limits[-1:])]
    if count > FEW_STARTS:  # Nearly every object has the default MAXMSGL, or a higher one.
        lengths = [x for x, y in zip(lengths, limits, strict=True) if y < length_limits([None])[0]]
    options = tuple(possible_options(columns))
    possible = Possibilities(options, limits, [None, *lengths], _names_told_apart(known, classes))
    return table_from_tuples(starts, START_SCHEMA), possible


def _names_told_apart(
    known: Sequence["_KnownNames"], classes: NameClasses | None
) -> Callable[[Request], Collection[str]]:
    """Return the function `Possibilities.names_at`."""

    @cache
    def by_object_qmgr(qmgr: str) -> dict[str, set[str]]:
        names = defaultdict(set)
        for snapshot in known:
            for name, object_qmgr in snapshot.opened_by(qmgr, classes, follows_replies=False):
                names[object_qmgr].add(name)
        return names

    def names_at(put: Request) -> Collection[str]:
        if put.object_type == ObjectType.TOPIC or not re.search(QUEUE_PLACEHOLDER, put.object_name):
            return ()
        return sorted(by_object_qmgr(put.qmgr)[put.object_qmgr] - {ANY_QUEUE, OTHER_QUEUE})

    return names_at


def _list_requests(
    source: TableSource,
    refs: Sequence[SnapshotRef],
    senders: Collection[str],
    classes: NameClasses | None,
    columns: Collection[str],
    *,
    follows_replies: bool,
) -> list[Request]:
    networks = [open_network(source, x.snapshot_id) for x in refs]
    defined = frozenset[str]().union(*(x.defined for x in networks))
    for sender in senders:
        check_qmgr(sender, defined, refs[-1].snapshot_id)
    wanted = frozenset(senders) or (classes.qmgrs | {OTHER_SENDER} if classes else defined)
    vias = [x.value for x in Via if x == Via.LOCAL or c.VIA in columns]
    scopes = [None, *[Reach.QMGR.value] * (c.SCOPE in columns)]
    requests: list[Request] = []
    for network in networks:
        known, name = _KnownNames(network), network.snapshot_id
        puts = entry_points(network, addressed=False, select=lambda *x: wanted & {*x[-1]})
        topics = {(x.qmgr, x.object_name) for x in puts if x.object_type == ObjectType.TOPIC}
        topics.update(product(wanted, classes.topic_names if classes else ()))
        requests += (
            Request(name, qmgr, ObjectType.TOPIC.value, topic, "", via, scope)
            for (qmgr, topic), via, scope in product(sorted(topics), vias, scopes)
            if c.OBJECT_TYPE in columns
        )
        for qmgr in sorted(wanted):
            opened = sorted({*known.opened_by(qmgr, classes, follows_replies=follows_replies)})
            requests += (
                Request(name, qmgr, ObjectType.QUEUE.value, *x, via)
                for x, via in product(opened, vias)
                if c.OBJECT_QMGR in columns or not x[1]
            )
            if len(requests) > MAX_STREAM_REQUESTS:
                raise UsageError(
                    f"the topology allows more than {MAX_STREAM_REQUESTS:,} different puts, which "
                    "is too many to plan ahead. Pass the queue managers that send as "
                    "senders=[...], or use fewer snapshots with lake.topology(since=...)"
                )
    return requests


class _KnownNames:
    """The names that each queue manager of a snapshot may know. One too many does no harm."""

    def __init__(self, network: Network) -> None:
        self._clusters: dict[str, set[str]] = defaultdict(set)
        self._cluster_qmgrs: dict[str, set[str]] = defaultdict(set)
        self._cluster_queues: dict[str, set[str]] = defaultdict(set)
        self._own: dict[str, set[str]] = defaultdict(set)
        self._shared: dict[str, set[str]] = defaultdict(set)
        self._aliases: dict[str, set[tuple[str, str]]] = defaultdict(set)
        self._addresses = {xmitq for _, xmitq in network.links}
        distinct = network.snapshot.distinct
        self._groups = network.snapshot.groups
        for qmgr, cluster in distinct(CLUSTER_CHANNELS.name, (c.QMGR, c.CLUSTER)):
            self._clusters[qmgr].update(filter(None, [cluster]))
            self._cluster_qmgrs[cluster].add(qmgr)
        columns = (c.QMGR, c.CLUSTER, c.QUEUE, c.QSGDISP, c.QTYPE, c.RNAME, c.RQMNAME)
        for qmgr, cluster, name, disposition, qtype, rname, to in distinct(QUEUES.name, columns):
            self._own[qmgr].add(name)
            self._cluster_queues[cluster].add(name)
            if disposition == SHARED:
                self._shared[qmgr].add(name)
            if qtype == QueueType.QREMOTE and not rname:
                self._aliases[qmgr].add((name, to or ""))
                self._cluster_qmgrs[cluster].add(name)
                self._addresses.add(name)
        self._addresses.update(self._groups.values())
        self._secured = {x for (x,) in distinct(AUTHORITIES.name, (c.QMGR,))}

    def opened_by(
        self, qmgr: str, classes: NameClasses | None, *, follows_replies: bool
    ) -> Iterator[tuple[str, str]]:
        """Yield the (object name, object queue manager) to plan for a sender."""
        group = self._groups.get(qmgr, "")
        members, own, clusters = {*self._groups.named(group)}, self._own[qmgr], self._clusters[qmgr]
        ordinary = {x for x in own if not x.startswith(SYSTEM)}
        blank = self._with_aliases(qmgr, {""})
        local = self._with_aliases(qmgr, {"", qmgr, group})
        yield from product(own if classes else ordinary, local)
        yield from product({y for x in clusters for y in self._cluster_queues[x]}, blank)
        yield from product(self._shared[qmgr], self._with_aliases(qmgr, members))
        if classes is not None:
            remote = {OTHER_QMGR, *members, *(y for x in clusters for y in self._cluster_qmgrs[x])}
            yield from product([*classes.queue_names, f"{SYSTEM}*"], local)
            yield from product([ANY_QUEUE], (remote | ordinary) - local)
            remote |= {x for x, _ in self._aliases[qmgr]} | (own & classes.qmgrs)
            yield from product(classes.queue_names if follows_replies else (), remote)

    def addressed(
        self, qmgr: str, classes: NameClasses, *, anywhere: bool
    ) -> Iterator[tuple[str, str]]:
        """Yield a sender's (object name, object queue manager) for puts to other queue managers.

        `anywhere` adds those that it does not know, and the queues that have authority records.
        """
        everyone = {OTHER_QMGR, *classes.qmgrs, *self._addresses}
        near = {OTHER_QMGR, *self._own[qmgr], *self._groups.named(self._groups.get(qmgr))}
        near.update(*(self._cluster_qmgrs[x] for x in self._clusters[qmgr]))
        yield from product([OTHER_QUEUE], everyone if anywhere else everyone & near)
        for host in self._secured & near if anywhere else ():
            names = (x for x in self._own[host] if not x.startswith(SYSTEM))
            yield from product([*names, *classes.queue_names], [host])

    def _with_aliases(self, qmgr: str, names: set[str]) -> set[str]:
        """Add the queue manager aliases that lead to one of the names."""
        while more := {x for x, to in self._aliases[qmgr] if to in names} - names:
            names = names | more
        return names
