"""The definitions that another host of a queue needs, and the share that it would get."""

import tempfile
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from enum import StrEnum
from itertools import chain, count
from operator import itemgetter
from pathlib import Path
from typing import Any, Final

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.analyses.explain.wording import reasons_why
from clwl_spark.analyses.trace import Trace, TraceRequest, trace
from clwl_spark.errors import UsageError
from clwl_spark.mq import commands
from clwl_spark.mq.algorithm.rules import RECENTLY_USED
from clwl_spark.mq.vocabulary import CHANNEL_NAME_LENGTH, NAME_LENGTH, QmType, QueueType
from clwl_spark.paths.changes.apply import changed_by_words
from clwl_spark.paths.engine import Paths
from clwl_spark.paths.flows import Flow
from clwl_spark.paths.model import Put
from clwl_spark.paths.network import network_of
from clwl_spark.planning.plans import RuleSet
from clwl_spark.rows import Row
from clwl_spark.snapshots.snapshot import consistent_topology
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.snapshots.views import VIEWER, own_rows
from clwl_spark.tables import CLUSTER_SENDERS
from clwl_spark.tables import columns as c
from clwl_spark.tables.hops import End

# MERGED needs:
# The definitions that a new host of a queue needs, by the design that is in use. No Spark.
#
# A way's names are known from a trace. What the hosts themselves have of these names, the new one
# needs as well; what another queue manager on the way has that names one host alone keeps messages
# from the new one; all else stays as it is, as full repositories tell of what is shared.
#
# Source: Hughson's deck, "Routing Into and Out of clusters", scenarios 1 to 5.


class Design(StrEnum):
    """How messages find a host."""

    SHARED_QUEUE = "SHARED_QUEUE"
    ALIAS_ON_EACH_HOST = "ALIAS_ON_EACH_HOST"
    ALIAS_ON_A_GATEWAY = "ALIAS_ON_A_GATEWAY"
    ONE_HOST_NAMED = "ONE_HOST_NAMED"
    NOT_SHARED = "NOT_SHARED"


DESIGN_TEXTS: Final = {
    Design.SHARED_QUEUE: (
        "the queue is shared in the cluster, so senders learn about a new host from the full "
        "repositories"
    ),
    Design.ALIAS_ON_EACH_HOST: (
        "each host shares its own alias in the cluster, so a new host adds one more and no other "
        "queue manager changes"
    ),
    Design.ALIAS_ON_A_GATEWAY: (
        "an alias on a gateway resolves to a cluster queue, so neither the gateway nor the "
        "senders need to change"
    ),
    Design.ONE_HOST_NAMED: (
        "a definition or the put names one specific host, so a new host gets no messages until "
        "that changes"
    ),
    Design.NOT_SHARED: (
        "the queue is not shared in a cluster, so a new host gets no messages until it is"
    ),
}


@dataclass(frozen=True, slots=True)
class Need:
    """Something to be done.

    Attributes:
        qmgr: on which queue manager.
        command: MQSC; "" = it is not a matter of a command.
        why: in words.
    """

    qmgr: str
    command: str
    why: str


@dataclass(frozen=True, slots=True)
class CurrentWay:
    """How messages come to the queue now.

    Attributes:
        hosts: queue managers whose queue they end on.
        names: names of queues and queue managers that were looked for on the way.
        others: the other queue managers on the way.
        asked_qmgr: the queue manager that the put names; "" = none.
    """

    hosts: frozenset[str]
    names: frozenset[str]
    others: frozenset[str]
    asked_qmgr: str = ""


def design_of(way: CurrentWay, rows: Sequence[Row]) -> Design:
    """How messages find a host.

    Args:
        way: how they come there.
        rows: definitions of queues, by everybody's view.
    """
    if way.asked_qmgr in way.hosts or _naming_one(way, rows):
        return Design.ONE_HOST_NAMED
    own = _of_hosts(way, rows)
    if not any(row[c.CLUSTER] for row in own):
        return Design.NOT_SHARED
    if any(row[c.QTYPE] != QueueType.QLOCAL and row[c.CLUSTER] for row in own):
        return Design.ALIAS_ON_EACH_HOST
    passed = (row for row in rows if row[c.QMGR] in way.others and row[c.QUEUE] in way.names)
    if any(row[c.QTYPE] != QueueType.QLOCAL for row in passed):
        return Design.ALIAS_ON_A_GATEWAY
    return Design.SHARED_QUEUE


def copies(way: CurrentWay, rows: Sequence[Row], new: str) -> list[Need]:
    """What the hosts have of the names on the way, for the new host.

    Of hosts that have a name as objects of several types, or as aliases of several targets, the new
    one is like most.

    Grain: one need per name that is on a host and not on the new one, or not as there; one before
    it per name list.
    """
    on_new: dict[str, list[Row]] = {}
    for row in rows:
        if row[c.QMGR] == new:
            on_new.setdefault(row[c.QUEUE], []).append(row)
    on_hosts: dict[str, list[Row]] = {}
    for row in _of_hosts(way, rows):
        on_hosts.setdefault(row[c.QUEUE], []).append(row)
    chosen = {queue: _like_most(models) for queue, models in sorted(on_hosts.items())}
    aims = {row[c.TARGET] for row in _of_hosts(way, rows) if row[c.QTYPE] == QueueType.QALIAS}
    unused = aims - {models[0][c.TARGET] for models in chosen.values()}
    needs: list[Need] = []
    for queue, models in chosen.items():
        is_shared = any(row[c.CLUSTER] for row in models)
        if is_shared or queue not in unused:
            needs += _copy(new, on_new.get(queue, []), models, way.hosts, on_hosts[queue])
    return needs


def _copy(
    new: str,
    own: Sequence[Row],
    models: Sequence[Row],
    hosts: Collection[str],
    every: Sequence[Row],
) -> Iterator[Need]:
    """One name's definition on the new host.

    Args:
        new: the new host.
        own: its rows of the name.
        models: the rows of the hosts that it is to be like.
        hosts: all hosts.
        every: all their rows of the name.
    """
    queue, qtype = models[0][c.QUEUE], models[0][c.QTYPE]
    clusters = sorted({row[c.CLUSTER] for row in models} - {""})
    if own and own[0][c.QTYPE] != qtype:
        why = (
            f"{queue} already exists there as a {own[0][c.QTYPE]}, but is a {qtype} on the "
            "existing hosts"
        )
        yield Need(new, "", why)
        return
    have = {row[c.CLUSTER] for row in own} - {""}
    shared = sorted({*clusters, *have})
    sharing, lists = shared_in(shared)
    if not own:
        yield from (Need(new, x, f"lists the clusters of {queue}") for x in lists)
        yield Need(new, _define(models, new, sharing), _likeness_text(models, hosts, every))
    elif not have.issuperset(clusters):
        yield from (Need(new, x, f"lists the clusters of {queue}") for x in lists)
        # CLUSTER and CLUSNL exclude each other.
        instead = {"CLUSTER": ""} if have else {}
        command = commands.alter(qtype, queue, **instead | sharing)
        yield Need(new, command, f"the queue exists but is not shared in {', '.join(clusters)}")
    yield from _altered(new, own, models)


def _altered(new: str, own: Sequence[Row], models: Sequence[Row]) -> Iterator[Need]:
    """What keeps messages from the queue in a definition that the new host has already."""
    queue, qtype = models[0][c.QUEUE], models[0][c.QTYPE]
    if own and qtype == QueueType.QALIAS and own[0][c.TARGET] != models[0][c.TARGET]:
        why = f"its current target is {own[0][c.TARGET]}: check which applications use it"
        yield Need(new, commands.alter(qtype, queue, TARGET=models[0][c.TARGET]), why)
    best = {x: max(row[x] for row in models) for _, x in DECISIVE}
    below = {x: best[y] for x, y in DECISIVE if any(row[y] < best[y] for row in own)}
    if below:
        why = "match the existing hosts: an instance with lower values gets no messages"
        yield Need(new, commands.alter(qtype, queue, **below), why)
    if any(row[c.PUT_ENABLED] is False for row in own):
        yield Need(new, commands.alter(qtype, queue, PUT=True), "puts to it are disabled")


def shared_in(clusters: Sequence[str]) -> tuple[dict[str, str], list[str]]:
    """CLUSTER or CLUSNL, and the name list that goes with it."""
    if len(clusters) < 2:  # noqa: PLR2004  (one is no list)
        return ({"CLUSTER": clusters[0]} if clusters else {}), []
    name = ".".join(clusters)[:NAME_LENGTH]
    return {"CLUSNL": name}, [commands.define("NAMELIST", name, NAMES=list(clusters))]


def _like_most(rows: Sequence[Row]) -> list[Row]:
    """The rows of those hosts that have the type, and the aim, that most have."""
    counts = Counter((row[c.QTYPE], row[c.TARGET]) for row in rows)
    best = min(counts, key=lambda x: (-counts[x], *map(str, x)))
    return [row for row in rows if (row[c.QTYPE], row[c.TARGET]) == best]


def _of_hosts(way: CurrentWay, rows: Iterable[Row]) -> list[Row]:
    """What the hosts have of the names on the way."""
    return [row for row in rows if row[c.QMGR] in way.hosts and row[c.QUEUE] in way.names]


def changes(way: CurrentWay, rows: Sequence[Row]) -> list[Need]:
    """What others have, or the put says, that leads to one host alone."""
    needs = [
        Need(
            row[c.QMGR],
            commands.alter("QREMOTE", row[c.QUEUE], RQMNAME=...),
            f"it names only {row[c.RQMNAME]}: use a queue manager alias that all hosts share, or a "
            "gateway's alias with a blank RQMNAME",
        )
        for row in _naming_one(way, rows)
    ]
    if way.asked_qmgr in way.hosts:
        why = f"the put names queue manager {way.asked_qmgr}: leave the queue manager name blank"
        needs.append(Need("the application", "", why))
    is_shared = any(row[c.CLUSTER] for row in _of_hosts(way, rows))
    if not is_shared and not _naming_one(way, rows):
        needs += [
            Need(row[c.QMGR], commands.alter(row[c.QTYPE], row[c.QUEUE], CLUSTER=...),
                 "it is not in a cluster: share it on each host, in a cluster they are all in")
            for row in _of_hosts(way, rows)
        ]  # fmt: skip
    return needs


def _naming_one(way: CurrentWay, rows: Iterable[Row]) -> list[Row]:
    """QREMOTEs of others on the way that name a host; of the hosts, their own aliases do not."""
    return [
        row
        for row in rows
        if row[c.QMGR] in way.others
        and row[c.QUEUE] in way.names
        and row[c.QTYPE] == QueueType.QREMOTE
        and row[c.RQMNAME] in way.hosts
    ]


def _define(models: Sequence[Row], new: str, sharing: Mapping[str, str]) -> str:
    """The command that makes the new host's definition, as most hosts have it, and as high."""
    first = models[0]
    target = {}
    if first[c.QTYPE] == QueueType.QALIAS:
        target = {"TARGET": first[c.TARGET]}
    if first[c.QTYPE] == QueueType.QREMOTE:
        own = first[c.RQMNAME] == first[c.QMGR]
        rqmname = new if own else first[c.RQMNAME]
        target = {"RNAME": first[c.RNAME], "RQMNAME": rqmname}
    carried = _carried(first[c.QTYPE])
    copied = {name: _copied(models, column) for name, column in carried if _differs(models, column)}
    return commands.define(first[c.QTYPE], first[c.QUEUE], **target, **sharing, **copied)


def _carried(qtype: str) -> list[tuple[str, str]]:
    """The attributes that are copied: CLWLUSEQ is one of local queues alone."""
    return [x for x in _CARRIED if x[1] != c.CLWLUSEQ or qtype == QueueType.QLOCAL]


def _copied(models: Sequence[Row], column: str) -> object:
    """The value that most hosts have, of equals the lowest; of rank and priority the greatest."""
    if column in (c.CLWLRANK, c.CLWLPRTY):
        return max(row[column] for row in models)
    counts = Counter(row[column] for row in models)
    return min(counts, key=lambda value: (-counts[value], str(value)))


def _differs(models: Sequence[Row], column: str) -> bool:
    """Whether it is set otherwise than by MQ's default."""
    return _copied(models, column) != _USUAL[column]


def _likeness_text(models: Sequence[Row], hosts: Collection[str], every: Sequence[Row]) -> str:
    """Whose definitions it is like."""
    names = sorted({str(row[c.QMGR]) for row in models})
    words = f"as on {', '.join(names[:_NAMED])}{' ...' if len(names) > _NAMED else ''}"
    carried = _carried(models[0][c.QTYPE])
    unlike = [name for name, column in carried if len({row[column] for row in models}) > 1]
    if unlike:
        words += f"; the hosts differ in {', '.join(unlike)}"
    if len(every) > len(models):
        return f"{words}; on other hosts it has a different type or target"
    return words if len(names) == len(hosts) else f"{words}; not all hosts define it"


_NAMED: Final = 4
DECISIVE: Final = (("CLWLRANK", c.CLWLRANK), ("CLWLPRTY", c.CLWLPRTY))
_CARRIED: Final[tuple[tuple[str, str], ...]] = (
    *DECISIVE,
    ("CLWLUSEQ", c.CLWLUSEQ),
    ("DEFBIND", c.DEFBIND),
)
_USUAL: Final = {c.CLWLRANK: 0, c.CLWLPRTY: 0, c.CLWLUSEQ: "QMGR", c.DEFBIND: "OPEN"}
"""MQ's defaults, which need no word."""


# MERGED joining:
# The channels that a new host of a queue needs, to be in the queue's clusters. No Spark.
#
# Source: Hughson's deck, "Routing Into and Out of clusters", scenarios 1 to 5.


def membership(
    new: str,
    hosts: Collection[str],
    clusters: Collection[str],
    channels: Sequence[Row],
    senders: Sequence[Row] = (),
) -> list[Need]:
    """What makes the new host a member of the clusters, to whom as much is sent as to the others.

    Args:
        new: the queue manager.
        hosts: the hosts now.
        clusters: that it has to be in.
        channels: cluster, qmgr, channel, qmtype, suspended and CLWL attributes of CLUSRCVRs, by
            everybody's view: of these clusters, and all of the new host, whose names are taken.
        senders: channel and cluster of the CLUSSDRs that the new host defines.
    """
    needs: list[Need] = []
    own: dict[str, list[Row]] = {}
    for row in channels:
        if row[c.QMGR] == new:
            own.setdefault(row[c.CLUSTER], []).append(row)
    taken = {row[c.CHANNEL] for row in channels}
    absent = sorted({*clusters} - {*own} - {row[c.CLUSTER] for row in senders})
    for cluster in sorted(clusters):
        host_rows = [row for row in channels if row[c.QMGR] in hosts and row[c.CLUSTER] == cluster]
        if cluster in own:
            needs += _as_good(own[cluster], host_rows)
            continue
        receiver = _channel_name(cluster, new, taken)
        taken.add(receiver)
        attributes = {"CONNAME": ..., "CLUSTER": cluster, **_decisive(host_rows, {})}
        command = commands.define("CHANNEL", receiver, CHLTYPE="CLUSRCVR", **attributes)
        needs.append(Need(new, command, f"{new} is not in cluster {cluster}"))
    return [*needs, *_first_contacts(new, absent, channels, senders)]


def _as_good(own: Sequence[Row], host_rows: Sequence[Row]) -> Iterator[Need]:
    """What keeps messages from a queue manager that has channels in the cluster already.

    One good channel is enough: the one counts that lacks least, of equals the highest. Suspended is
    the queue manager, whichever of its channels shows it.
    """
    best = min(
        own,
        key=lambda x: (len(_decisive(host_rows, x)), -x[c.CLWLRANK], -x[c.CLWLPRTY], x[c.CHANNEL]),
    )
    if higher := _decisive(host_rows, best):
        command = commands.alter("CHANNEL", best[c.CHANNEL], CHLTYPE="CLUSRCVR", **higher)
        why = "match the existing hosts' channels: a channel with lower values gets no messages"
        yield Need(best[c.QMGR], command, why)
    if any(row[c.SUSPENDED] for row in own):
        command = commands.resume(best[c.CLUSTER])
        yield Need(best[c.QMGR], command, "it is suspended from the cluster")


def _decisive(host_rows: Sequence[Row], own: Row) -> dict[str, int]:
    """Attributes in which the hosts' channels are above a channel, or above MQ's default."""
    best = {x: max((row[x] for row in host_rows), default=0) for _, x in DECISIVE}
    return {name: best[x] for name, x in DECISIVE if best[x] > own.get(x, 0)}


def _channel_name(cluster: str, new: str, taken: Collection[str]) -> str:
    """A name for the new host's CLUSRCVR that nobody has: at most 20 characters."""
    names = (f"{cluster}.{new}", f"TO.{new}")
    short = new[: CHANNEL_NAME_LENGTH - 4]
    numbered = (f"TO.{short}{number}" for number in count(1))
    fitting = (x for x in names if len(x) <= CHANNEL_NAME_LENGTH)
    return next(x for x in chain(fitting, numbered) if x not in taken)


def _first_contacts(
    new: str, clusters: Sequence[str], channels: Sequence[Row], senders: Sequence[Row]
) -> Iterator[Need]:
    """The CLUSSDRs to full repositories of clusters, if any are known."""
    to: dict[tuple[str, str, str], list[str]] = {}
    for cluster in clusters:
        full = sorted(
            (row[c.QMGR], row[c.CHANNEL], row[c.CONNAME] or "")
            for row in channels
            if row[c.CLUSTER] == cluster and row[c.QMTYPE] == QmType.REPOS.value
        )
        if full:
            to.setdefault(full[0], []).append(cluster)
        else:
            why = f"define a CLUSSDR to a full repository of {cluster}; the snapshot shows none"
            yield Need(new, "", why)
    for (qmgr, channel, conname), joined in to.items():
        have = [row[c.CLUSTER] for row in senders if row[c.CHANNEL] == channel]
        sharing, lists = shared_in(sorted([*joined, *have]))
        yield from (Need(new, x, f"lists the clusters of {channel}") for x in lists)
        more: Row = {"CLUSTER": ""} if have else {"CONNAME": conname or ...}
        verb = "ALTER" if have else "DEFINE"
        command = commands.command(
            verb, "CHANNEL", channel, CHLTYPE="CLUSSDR", **{**more, **sharing}
        )
        yield Need(new, command, f"connects it to full repository {qmgr}")


# MERGED trial:
# What a new host gets when it has what it needs: its definitions carried out, and traced.


_NOWHERE: Final = "no queue manager on the route sees it as a host"


def tried(
    lake: TableSource, request: TraceRequest, new: str, commands: Sequence[str]
) -> tuple[float, str]:
    """The share of a put's messages that a new host gets after some commands.

    Args:
        lake: with topology.
        request: the put; it names its snapshot.
        new: the new host.
        commands: MQSC, carried out on it.

    Returns:
        The share, 0 to 1; and where it is 0, why.

    Raises:
        InputError: MQ would refuse a command.
    """
    snapshot_id = str(request.snapshot_id)
    changed = lake
    if commands:
        with tempfile.TemporaryDirectory() as folder:
            script = Path(folder) / "new_host.mqsc"
            lines = [f"Starting MQSC for queue manager {new}.", *commands]
            script.write_text("".join(f"{x}\n" for x in lines), encoding="utf-8")
            changed = changed_by_words(lake, snapshot_id, (), [script]).changed
    paths = Paths(network_of(changed, snapshot_id, request.links), request.ladder)
    flow = paths.flow(request.place, request.most_hops)
    share = sum(x for end, x in flow.eventual.items() if end.has_arrived and end.qmgr == new)
    return (share, "") if share > 0 else (0.0, next(_losses(flow, new, paths), _NOWHERE))


def _losses(flow: Flow, new: str, paths: Paths) -> Iterator[str]:
    """Yield the failures on the new host, and then the rules that eliminate it on the way."""
    yield from (x.detail for x in flow.eventual if x.is_harm and x.qmgr == new)
    for request in (x.request(paths.network.snapshot_id) for x in paths.steps):
        here = paths.plans[request]
        rows = here.candidates
        words = reasons_why(rows, request.qmgr, request.via, paths.ladder.semantics.algorithm)
        own = [
            (row[c.ELIMINATED_BY] or RECENTLY_USED, why)
            for row, why in zip(rows, words, strict=True)
            if row[c.DEST_QMGR] == new
        ]
        if own:
            number, why = max(own)
            limit = (
                f"CLWLMRUC({here.clwlmruc}) on {request.qmgr} limits messages to the other hosts"
            )
            yield f"at {request.qmgr}, rule {number}: {why or limit}"


# MERGED run:
# A new host of a queue, worked out of a lake: the way of puts now, and what it would need.


@dataclass(frozen=True, slots=True)
class NewHost:
    """The answer.

    Attributes:
        new: the queue manager that is to host the queue.
        place: the put whose way it is to be on.
        snapshot_id: the snapshot.
        design: how messages find a host now.
        hosts: the hosts now.
        on_new: what the new one needs, in order.
        on_others: what has to change elsewhere.
        unchanged: queue managers of the clusters where nothing changes.
        share: of the put's messages that the new one gets when it has what it needs; None = not
            tried, since what others need leaves something open.
        why_nothing: why that is nothing; "" = it gets some, or it was not tried.
    """

    new: str
    place: Put
    snapshot_id: str
    design: Design
    hosts: Sequence[str]
    on_new: Sequence[Need]
    on_others: Sequence[Need]
    unchanged: int
    share: float | None = None
    why_nothing: str = ""

    def to_json(self) -> dict[str, Any]:
        """The document of `clwl advise --add-host --json`."""
        return {
            "new_host": self.new,
            "from": self.place.qmgr,
            "object_name": self.place.object_name,
            "object_qmgr": self.place.object_qmgr,
            "snapshot_id": self.snapshot_id,
            "design": self.design.value,
            "text": DESIGN_TEXTS[self.design],
            "hosts": list(self.hosts),
            "on_new_host": [asdict(x) for x in self.on_new],
            "on_others": [asdict(x) for x in self.on_others],
            "unchanged": self.unchanged,
            "share": self.share,
            "why_nothing": self.why_nothing,
        }


def new_host(
    lake: TableSource,
    place: Put,
    new: str,
    snapshot_id: str,
    ladder: RuleSet,
    *,
    tries: bool = True,
) -> NewHost:
    """What another host of the queue that a put comes to would need.

    Args:
        lake: with topology.
        place: the put.
        new: name of the new host; it may be in the snapshot or not.
        snapshot_id: the snapshot.
        ladder: the rules.
        tries: whether what it needs is carried out, to see what the new host gets then.

    Raises:
        UsageError: the put comes to no queue, or the new host is one already.
        UnknownQueueManagerError: the snapshot has no such queue manager to put at.
    """
    request = TraceRequest(place, snapshot_id, ladder)
    traced = trace(lake, request)
    way = _way(traced)
    if not way.hosts:
        raise UsageError(
            f"a put to {place.object_name} on {place.qmgr} does not reach a queue in snapshot "
            f"{snapshot_id}. Run `clwl trace` to see where it ends up"
        )
    if new in way.hosts:
        raise UsageError(
            f"{new} already hosts the queue (current hosts: {', '.join(sorted(way.hosts))}). Name "
            "a different queue manager as the new host"
        )
    topology = consistent_topology(lake, [snapshot_id])
    known = topology.queues.where(F.col(c.QUEUE).isin(sorted(way.names)))
    rows = _owned(known, c.QUEUE)
    used = _clusters(way, rows) or _clusters_to(way.hosts, traced)
    counts = F.col(c.CLUSTER).isin(sorted(used)) | (F.col(c.QMGR) == new)
    channels = _owned(topology.cluster_channels.where(counts), c.CHANNEL)
    defined = lake.read_or_empty(CLUSTER_SENDERS.name, c.SNAPSHOT_ID, [snapshot_id])
    of_new = defined.where((F.col(c.QMGR) == new) & (F.col(c.CLUSTER) != ""))
    senders = [row.asDict() for row in of_new.collect()]
    own = _once([*membership(new, way.hosts, used, channels, senders), *copies(way, rows, new)])
    elsewhere = changes(way, rows)
    touched = {new, *(x.qmgr for x in elsewhere)}
    proposal = NewHost(
        new,
        place,
        snapshot_id,
        design_of(way, rows),
        sorted(way.hosts),
        own,
        elsewhere,
        len({row[c.QMGR] for row in channels} - touched),
    )
    if not tries or elsewhere:
        return proposal
    share, why = tried(lake, request, new, [x.command for x in own if x.command])
    return replace(proposal, share=share, why_nothing=why)


def _once(needs: Sequence[Need]) -> list[Need]:
    """Each command where it is first needed: MQ refuses to define a name list again."""
    first: dict[str, Need] = {}
    for need in needs:
        first.setdefault(need.command or need.why, need)
    return list(first.values())


def _owned(table: DataFrame, name: str) -> list[Row]:
    """What queue managers have themselves, as it is defined, or as they show it, by its key.

    Args:
        table: rows of queues or channels.
        name: its column that names them.
    """
    owners = table.select(c.SNAPSHOT_ID, F.col(c.QMGR).alias(VIEWER)).distinct()
    rows = [row.asDict() for row in own_rows(owners, table, (name, c.CLUSTER)).collect()]
    return sorted(rows, key=itemgetter(c.QMGR, name, c.CLUSTER))


def _way(traced: Trace) -> CurrentWay:
    """Hosts, names and queue managers of a trace."""
    place = traced.request.place
    ends = [x for x in traced.ends if x.end == End.QUEUE]
    hosts = frozenset(x.qmgr for x in ends)
    names = {x.object_name for x in ends}
    for hop in traced.hops:
        path = hop.plan[c.RESOLUTION_PATH] or ()
        names |= {hop.place.object_name, hop.place.object_qmgr}
        names |= {part for text in path for part in text.split("@")}
    others = {hop.place.qmgr for hop in traced.hops} - hosts
    return CurrentWay(hosts, frozenset(names - {"", *hosts}), frozenset(others), place.object_qmgr)


def _clusters(way: CurrentWay, rows: Sequence[Row]) -> set[str]:
    """The clusters in which the hosts share what is on the way."""
    return {
        row[c.CLUSTER]
        for row in rows
        if row[c.QMGR] in way.hosts and row[c.QUEUE] in way.names and row[c.CLUSTER]
    }


def _clusters_to(hosts: frozenset[str], traced: Trace) -> set[str]:
    """The clusters over which messages come to the hosts."""
    routes = (route for hop in traced.hops for route in hop.routes if not route[c.IS_LOCAL])
    return {route[c.CLUSTER] for route in routes if route[c.DEST_QMGR] in hosts}
