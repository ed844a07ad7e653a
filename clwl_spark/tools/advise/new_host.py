"""The definitions that another host of a queue needs, and the share that it would get.

A trace gives the names on the put's path. The new host needs whatever the current hosts define
under those names, and channels in their clusters. A definition elsewhere must change only if it
names one specific host, because the full repositories advertise everything that is shared.

A need is one step that an administrator must take. The models of a queue are the current hosts'
definitions that the new host copies.

`new` is the queue manager that is to host the queue. `rows` are the definitions, on all queue
managers, of the queue names on the put's path.

Source: Hughson's deck, "Routing Into and Out of clusters", scenarios 1 to 5.
"""

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from enum import StrEnum
from itertools import chain, count
from operator import itemgetter
from typing import Any, Final, NamedTuple

from clwl_spark.errors import UsageError
from clwl_spark.mq import commands
from clwl_spark.mq.algorithm.rules import RECENTLY_USED
from clwl_spark.mq.vocabulary import CHANNEL_NAME_LENGTH, NAME_LENGTH, End, QmType, QueueType
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.flows import Flow
from clwl_spark.routing.paths.model import MAX_HOPS, Put
from clwl_spark.routing.paths.network import open_network
from clwl_spark.routing.paths.visits import walk_hops
from clwl_spark.rows import Row, group_by
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.snapshots.views import check_qmgr
from clwl_spark.tables import CLUSTER_CHANNELS, CLUSTER_SENDERS, QUEUES, Table
from clwl_spark.tables import columns as c
from clwl_spark.tools.explain.wording import elimination_reasons
from clwl_spark.tools.shared.mqsc.changes import apply_changes

_MAX_LISTED_HOSTS: Final = 4
RANKING_ATTRIBUTES: Final = (("CLWLRANK", c.CLWLRANK), ("CLWLPRTY", c.CLWLPRTY))
_COPIED_ATTRIBUTES: Final[tuple[tuple[str, str], ...]] = (
    *RANKING_ATTRIBUTES,
    ("CLWLUSEQ", c.CLWLUSEQ),
    ("DEFBIND", c.DEFBIND),
)
_MQ_DEFAULTS: Final = {c.CLWLRANK: 0, c.CLWLPRTY: 0, c.CLWLUSEQ: "QMGR", c.DEFBIND: "OPEN"}
"""Values that a DEFINE command can omit."""


class Design(StrEnum):
    """How the existing definitions lead messages to a host."""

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
    """A step to take on a queue manager. `command` is blank if no MQSC can do it."""

    qmgr: str
    command: str
    why: str


@dataclass(frozen=True, slots=True)
class CurrentPath:
    """How messages reach the queue now.

    Attributes:
        hosts: the queue managers on which they end.
        names: the queue and queue manager names that are resolved on the path.
        others: the other queue managers on the path.
        asked_qmgr: the put's object queue manager, which may be blank.
        clusters: those through which messages reach the hosts.
    """

    hosts: frozenset[str]
    names: frozenset[str]
    others: frozenset[str]
    asked_qmgr: str = ""
    clusters: frozenset[str] = frozenset()

    def definitions_on(self, qmgrs: Collection[str], rows: Iterable[Row]) -> list[Row]:
        """Select the definitions that some queue managers have for the names on the path."""
        return [row for row in rows if row[c.QMGR] in qmgrs and row[c.QUEUE] in self.names]


def classify_design(path: CurrentPath, rows: Sequence[Row]) -> Design:
    """Classify how a put reaches a queue's hosts: cluster queue, alias, named host or unshared."""
    if path.asked_qmgr in path.hosts or _remotes_naming_a_host(path, rows):
        return Design.ONE_HOST_NAMED
    on_hosts = path.definitions_on(path.hosts, rows)
    if not _clusters_of(on_hosts):
        return Design.NOT_SHARED
    if any(row[c.QTYPE] != QueueType.QLOCAL and row[c.CLUSTER] for row in on_hosts):
        return Design.ALIAS_ON_EACH_HOST
    if any(row[c.QTYPE] != QueueType.QLOCAL for row in path.definitions_on(path.others, rows)):
        return Design.ALIAS_ON_A_GATEWAY
    return Design.SHARED_QUEUE


def queue_needs(path: CurrentPath, rows: Sequence[Row], new: str) -> list[Need]:
    """Return the MQSC steps that give a queue's new host the same queues as its current hosts.

    If the hosts differ in a name's type or alias target, the new host follows the majority.
    """
    on_new = group_by(_rows_of(new, rows), itemgetter(c.QUEUE))
    definitions = path.definitions_on(path.hosts, rows)
    on_hosts = group_by(definitions, itemgetter(c.QUEUE))
    chosen = {queue: _majority_rows(models) for queue, models in sorted(on_hosts.items())}
    # If ORDERS is an alias for A on two hosts and for B on one, the target B is outvoted.
    targets = {row[c.TARGET] for row in definitions if row[c.QTYPE] == QueueType.QALIAS}
    outvoted = targets - {models[0][c.TARGET] for models in chosen.values()}
    needs: list[Need] = []
    for queue, models in chosen.items():
        # The new host needs the target of an outvoted alias only if that queue is shared itself.
        if queue not in outvoted or _clusters_of(models):
            needs += _match_queue(new, on_new.get(queue, []), models, path.hosts, on_hosts[queue])
    return needs


def _rows_of(qmgr: str, rows: Iterable[Row]) -> list[Row]:
    return [row for row in rows if row[c.QMGR] == qmgr]


def _clusters_of(definitions: Iterable[Row]) -> set[str]:
    return {row[c.CLUSTER] for row in definitions} - {""}


def _match_queue(
    new: str,
    existing: Sequence[Row],
    models: Sequence[Row],
    hosts: Collection[str],
    every: Sequence[Row],
) -> Iterator[Need]:
    """Yield the MQSC steps that make one queue on a new host match the current hosts' queue.

    Args:
        existing: the new host's rows for the name.
        models: the hosts' rows that it should match.
        every: all of the hosts' rows for the name.
    """
    queue = models[0][c.QUEUE]
    qtype = models[0][c.QTYPE]
    if not existing:
        sharing, namelists = _sharing_of(queue, sorted(_clusters_of(models)), new)
        yield from namelists
        yield Need(new, _define_command(models, new, sharing), _likeness_text(models, hosts, every))
    elif existing[0][c.QTYPE] != qtype:
        why = (
            f"{queue} already exists there as a {existing[0][c.QTYPE]}, but is a {qtype} on the "
            "existing hosts"
        )
        yield Need(new, "", why)
    else:
        yield from _share_existing_queue(new, existing, models)
        yield from _alter_existing_queue(new, existing, models)


def _sharing_of(name: str, clusters: Sequence[str], new: str) -> tuple[dict[str, str], list[Need]]:
    """Return the attribute that puts an object in some clusters, and the steps for its namelist."""
    sharing, namelists = cluster_attributes(clusters)
    return sharing, [Need(new, command, f"lists the clusters of {name}") for command in namelists]


def _share_existing_queue(
    new: str, existing: Sequence[Row], models: Sequence[Row]
) -> Iterator[Need]:
    """Yield the steps that share the new host's existing queue in all of the models' clusters.

    The queue also stays in the clusters that it is in now.
    """
    clusters = _clusters_of(models)
    current_clusters = _clusters_of(existing)
    if clusters <= current_clusters:
        return
    queue = models[0][c.QUEUE]
    sharing, namelists = _sharing_of(queue, sorted(clusters | current_clusters), new)
    yield from namelists
    # CLUSTER and CLUSNL exclude each other.
    attributes = {"CLUSTER": "", **sharing} if current_clusters else sharing
    command = commands.alter(models[0][c.QTYPE], queue, **attributes)
    yield Need(new, command, f"the queue exists but is not shared in {', '.join(sorted(clusters))}")


def _alter_existing_queue(
    new: str, existing: Sequence[Row], models: Sequence[Row]
) -> Iterator[Need]:
    """Yield the ALTERs that a queue already on a new host needs in order to get messages."""
    queue = models[0][c.QUEUE]
    qtype = models[0][c.QTYPE]
    if qtype == QueueType.QALIAS and existing[0][c.TARGET] != models[0][c.TARGET]:
        why = f"its current target is {existing[0][c.TARGET]}: check which applications use it"
        yield Need(new, commands.alter(qtype, queue, TARGET=models[0][c.TARGET]), why)
    higher = _higher_attributes(models, existing)
    if higher:
        why = "match the existing hosts: an instance with lower values gets no messages"
        yield Need(new, commands.alter(qtype, queue, **higher), why)
    if any(row[c.PUT_ENABLED] is False for row in existing):
        yield Need(new, commands.alter(qtype, queue, PUT=True), "puts to it are disabled")


def _higher_attributes(models: Sequence[Row], existing: Sequence[Row]) -> dict[str, int]:
    """Return the models' highest CLWLRANK and CLWLPRTY, each only if `existing` has a lower one."""
    higher = {}
    for keyword, column in RANKING_ATTRIBUTES:
        best = max((row[column] for row in models), default=0)
        if any(row[column] < best for row in existing):
            higher[keyword] = best
    return higher


def cluster_attributes(clusters: Sequence[str]) -> tuple[dict[str, str], list[str]]:
    """Return the CLUSTER or CLUSNL attribute for some clusters, and any DEFINE NAMELIST needed."""
    if len(clusters) < 2:  # noqa: PLR2004  (one is no list)
        return ({"CLUSTER": clusters[0]} if clusters else {}), []
    name = ".".join(clusters)[:NAME_LENGTH]
    return {"CLUSNL": name}, [commands.define("NAMELIST", name, NAMES=list(clusters))]


def _majority_rows(rows: Sequence[Row]) -> list[Row]:
    by_shape = group_by(rows, itemgetter(c.QTYPE, c.TARGET))
    return by_shape[min(by_shape, key=lambda shape: (-len(by_shape[shape]), *map(str, shape)))]


def needs_elsewhere(path: CurrentPath, rows: Sequence[Row]) -> list[Need]:
    """Return what other queue managers or the application must change to reach a new queue host."""
    # A value of `...` becomes a placeholder in the command, which the administrator must fill in.
    needs = [
        Need(
            row[c.QMGR],
            commands.alter("QREMOTE", row[c.QUEUE], RQMNAME=...),
            f"it names only {row[c.RQMNAME]}: use a queue manager alias that all hosts share, or a "
            "gateway's alias with a blank RQMNAME",
        )
        for row in _remotes_naming_a_host(path, rows)
    ]
    if path.asked_qmgr in path.hosts:
        why = f"the put names queue manager {path.asked_qmgr}: leave the queue manager name blank"
        needs.append(Need("the application", "", why))
    on_hosts = path.definitions_on(path.hosts, rows)
    if not _clusters_of(on_hosts) and not _remotes_naming_a_host(path, rows):
        needs += [
            Need(row[c.QMGR], commands.alter(row[c.QTYPE], row[c.QUEUE], CLUSTER=...),
                 "it is not in a cluster: share it on each host, in a cluster they are all in")
            for row in on_hosts
        ]  # fmt: skip
    return needs


def _remotes_naming_a_host(path: CurrentPath, rows: Iterable[Row]) -> list[Row]:
    return [
        row
        for row in path.definitions_on(path.others, rows)
        if row[c.QTYPE] == QueueType.QREMOTE and row[c.RQMNAME] in path.hosts
    ]


def _define_command(models: Sequence[Row], new: str, sharing: Mapping[str, str]) -> str:
    """Return the MQSC DEFINE that copies a queue from its current hosts to a new queue manager.

    `sharing` is its CLUSTER or CLUSNL attribute.
    """
    first = models[0]
    target = {}
    if first[c.QTYPE] == QueueType.QALIAS:
        target = {"TARGET": first[c.TARGET]}
    if first[c.QTYPE] == QueueType.QREMOTE:
        # A QREMOTE that names its own queue manager must name the new host there.
        names_itself = first[c.RQMNAME] == first[c.QMGR]
        rqmname = new if names_itself else first[c.RQMNAME]
        target = {"RNAME": first[c.RNAME], "RQMNAME": rqmname}
    copied = {}
    for keyword, column in _attributes_to_copy(first[c.QTYPE]):
        value = _value_to_copy(models, column)
        if value != _MQ_DEFAULTS[column]:
            copied[keyword] = value
    return commands.define(first[c.QTYPE], first[c.QUEUE], **target, **sharing, **copied)


def _attributes_to_copy(qtype: str) -> list[tuple[str, str]]:
    return [
        (keyword, column)
        for keyword, column in _COPIED_ATTRIBUTES
        if column != c.CLWLUSEQ or qtype == QueueType.QLOCAL
    ]


def _value_to_copy(models: Sequence[Row], column: str) -> object:
    """Pick an attribute's value from queue definitions: highest rank or priority, else the mode."""
    if column in (c.CLWLRANK, c.CLWLPRTY):
        return max(row[column] for row in models)
    counts = Counter(row[column] for row in models)
    return min(counts, key=lambda value: (-counts[value], str(value)))


def _likeness_text(models: Sequence[Row], hosts: Collection[str], every: Sequence[Row]) -> str:
    """Say which hosts a new queue definition is copied from, and how their definitions differ.

    `every` has all of the hosts' rows for the name, of which `models` are the majority.
    """
    names = sorted({str(row[c.QMGR]) for row in models})
    more = " ..." if len(names) > _MAX_LISTED_HOSTS else ""
    text = f"as on {', '.join(names[:_MAX_LISTED_HOSTS])}{more}"
    copied = _attributes_to_copy(models[0][c.QTYPE])
    differing = [name for name, column in copied if len({row[column] for row in models}) > 1]
    if differing:
        text += f"; the hosts differ in {', '.join(differing)}"
    if len(every) > len(models):
        text += "; on other hosts it has a different type or target"
    elif len(names) != len(hosts):
        text += "; not all hosts define it"
    return text


def channel_needs(
    new: str,
    hosts: Collection[str],
    clusters: Collection[str],
    channels: Sequence[Row],
    senders: Sequence[Row] = (),
) -> list[Need]:
    """Return the MQSC steps that give a queue's new host cluster channels equal to the hosts'.

    Args:
        channels: the CLUSRCVRs in these clusters, and all of the new host's.
        senders: the new host's CLUSSDRs.
    """
    existing = group_by(_rows_of(new, channels), itemgetter(c.CLUSTER))
    taken = {row[c.CHANNEL] for row in channels}
    needs: list[Need] = []
    for cluster in sorted(clusters):
        host_rows = [row for row in channels if row[c.QMGR] in hosts and row[c.CLUSTER] == cluster]
        if cluster in existing:
            needs += _alter_existing_channel(existing[cluster], host_rows)
        else:
            name = _unused_channel_name(cluster, new, taken)
            taken.add(name)
            higher = _higher_attributes(host_rows, [_MQ_DEFAULTS])
            # `...` becomes a placeholder to fill in.
            command = commands.define(
                "CHANNEL", name, CHLTYPE="CLUSRCVR", CONNAME=..., CLUSTER=cluster, **higher
            )
            needs.append(Need(new, command, f"{new} is not in cluster {cluster}"))
    # The new host needs a CLUSSDR only in the clusters where it has no channel of either kind.
    absent = sorted(set(clusters) - set(existing) - {row[c.CLUSTER] for row in senders})
    return [*needs, *_cluster_sender_needs(new, absent, channels, senders)]


def _alter_existing_channel(existing: Sequence[Row], host_rows: Sequence[Row]) -> Iterator[Need]:
    """Yield the steps that let a new host's existing CLUSRCVRs in one cluster get messages.

    A channel gets none if its CLWLRANK or CLWLPRTY is below that of the current hosts' channels
    (`host_rows`). One good channel is enough, so only the one that needs the fewest changes is
    altered. A suspended queue manager is also resumed.
    """
    best = min(
        existing,
        key=lambda channel: (
            len(_higher_attributes(host_rows, [channel])),
            -channel[c.CLWLRANK],
            -channel[c.CLWLPRTY],
            channel[c.CHANNEL],
        ),
    )
    higher = _higher_attributes(host_rows, [best])
    if higher:
        command = commands.alter("CHANNEL", best[c.CHANNEL], CHLTYPE="CLUSRCVR", **higher)
        why = "match the existing hosts' channels: a channel with lower values gets no messages"
        yield Need(best[c.QMGR], command, why)
    if any(row[c.SUSPENDED] for row in existing):
        command = commands.resume(best[c.CLUSTER])
        yield Need(best[c.QMGR], command, "it is suspended from the cluster")


def _unused_channel_name(cluster: str, new: str, taken: Collection[str]) -> str:
    names = (f"{cluster}.{new}", f"TO.{new}")
    short = new[: CHANNEL_NAME_LENGTH - 4]
    numbered = (f"TO.{short}{number}" for number in count(1))
    fitting = (name for name in names if len(name) <= CHANNEL_NAME_LENGTH)
    return next(name for name in chain(fitting, numbered) if name not in taken)


class _Repository(NamedTuple):
    """A full repository's CLUSRCVR. `conname` is blank if it is unknown."""

    qmgr: str
    channel: str
    conname: str


def _cluster_sender_needs(
    new: str, clusters: Sequence[str], channels: Sequence[Row], senders: Sequence[Row]
) -> Iterator[Need]:
    """Yield the MQSC for CLUSSDRs from a new member to a full repository of each cluster.

    `channels` are the CLUSRCVRs in these clusters, and `senders` are the new host's CLUSSDRs.
    """
    # One CLUSSDR serves all clusters that share a repository's channel.
    by_repository: dict[_Repository, list[str]] = {}
    for cluster in clusters:
        repositories = [
            _Repository(row[c.QMGR], row[c.CHANNEL], row[c.CONNAME] or "")
            for row in channels
            if row[c.CLUSTER] == cluster and row[c.QMTYPE] == QmType.REPOS.value
        ]
        if repositories:
            by_repository.setdefault(min(repositories), []).append(cluster)
        else:
            why = f"define a CLUSSDR to a full repository of {cluster}; the snapshot shows none"
            yield Need(new, "", why)
    for repository, its_clusters in by_repository.items():
        yield from _connect_to_repository(new, repository, its_clusters, senders)


def _connect_to_repository(
    new: str, repository: _Repository, clusters: Sequence[str], senders: Sequence[Row]
) -> Iterator[Need]:
    channel = repository.channel
    current_clusters = [row[c.CLUSTER] for row in senders if row[c.CHANNEL] == channel]
    sharing, namelists = _sharing_of(channel, sorted([*clusters, *current_clusters]), new)
    yield from namelists
    attributes: Row
    if current_clusters:
        verb = "ALTER"
        attributes = {"CLUSTER": "", **sharing}  # CLUSTER and CLUSNL exclude each other.
    else:
        verb = "DEFINE"
        attributes = {"CONNAME": repository.conname or ..., **sharing}
    command = commands.command(verb, "CHANNEL", channel, CHLTYPE="CLUSSDR", **attributes)
    yield Need(new, command, f"connects it to full repository {repository.qmgr}")


_NOT_SEEN_AS_HOST: Final = "no queue manager on the route sees it as a host"


def _simulate_new_host(
    before: Paths, put: Put, new: str, commands: Sequence[str]
) -> tuple[float, str]:
    """Simulate MQSC on a queue's new host; return its share of a put's messages, and why if 0.

    Raises:
        InputError: MQ would reject a command.
    """
    snapshot = before.network.snapshot
    if commands:
        # The first line is runmqsc's banner, which tells the parser where the commands run.
        script = "\n".join([f"Starting MQSC for queue manager {new}.", *commands, ""])
        scripts = {"new_host.mqsc": script}
        snapshot = apply_changes(snapshot, snapshot.snapshot_id, (), scripts).changed
    paths = Paths(open_network(snapshot, snapshot.snapshot_id), before.rule_set)
    flow = paths.flow(put)
    # `eventual` has the endings once any stopped channels run again.
    share = sum(
        ending_share
        for end, ending_share in flow.eventual.items()
        if end.has_arrived and end.qmgr == new
    )
    if share > 0:
        return share, ""
    return 0.0, next(_reasons_for_no_messages(flow, new, paths), _NOT_SEEN_AS_HOST)


def _reasons_for_no_messages(flow: Flow, new: str, paths: Paths) -> Iterator[str]:
    yield from (ending.detail for ending in flow.eventual if ending.is_harm and ending.qmgr == new)
    for put in paths.flow_hops:
        plan = paths.plans[put.request(paths.network.snapshot_id)]
        reasons = elimination_reasons(plan.candidates, put.qmgr, put.via, paths.rule_set.algorithm)
        # A candidate that no rule eliminated can only have been left out by CLWLMRUC.
        on_host = [
            (row[c.ELIMINATED_BY] or RECENTLY_USED, why)
            for row, why in zip(plan.candidates, reasons, strict=True)
            if row[c.DEST_QMGR] == new
        ]
        if on_host:
            # Report the candidate that got furthest through the rules.
            rule, why = max(on_host)
            limit = f"CLWLMRUC({plan.clwlmruc}) on {put.qmgr} limits messages to the other hosts"
            yield f"at {put.qmgr}, rule {rule}: {why or limit}"


@dataclass(frozen=True, slots=True)
class NewHost:
    """The steps that add a host to a queue, and their simulated result.

    Attributes:
        new: the queue manager that is to host the queue.
        place: the put whose messages it should receive.
        hosts: the current hosts.
        on_new: the steps on the new host, in order.
        unchanged: the number of cluster members that need no change.
        share: the new host's share of the messages afterwards. It is None if that was not
            simulated, as when `on_others` leaves a decision open.
        why_nothing: the reason for a share of 0, or blank.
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
        return {
            "new_host": self.new,
            "from": self.place.qmgr,
            "object_name": self.place.object_name,
            "object_qmgr": self.place.object_qmgr,
            "snapshot_id": self.snapshot_id,
            "design": self.design.value,
            "text": DESIGN_TEXTS[self.design],
            "hosts": list(self.hosts),
            "on_new_host": [asdict(need) for need in self.on_new],
            "on_others": [asdict(need) for need in self.on_others],
            "unchanged": self.unchanged,
            "share": self.share,
            "why_nothing": self.why_nothing,
        }


def advise_new_host(paths: Paths, put: Put, new: str, *, tries: bool = True) -> NewHost:
    """Return what queue manager `new` needs in order to host the queue that a put reaches.

    It need not be in the snapshot. With `tries`, the steps are simulated to find its share.

    Raises:
        UsageError: the put reaches no queue, or `new` already hosts it.
        UnknownQueueManagerError: the putting queue manager is not in the snapshot.
    """
    snapshot_id = paths.network.snapshot_id
    check_qmgr(put.qmgr, paths.network.defined, snapshot_id)
    path = _current_path(paths, put)
    if not path.hosts:
        raise UsageError(
            f"a put to {put.object_name} on {put.qmgr} does not reach a queue in snapshot "
            f"{snapshot_id}. Run `clwl trace` to see where it ends up"
        )
    if new in path.hosts:
        raise UsageError(
            f"{new} already hosts the queue (current hosts: {', '.join(sorted(path.hosts))}). Name "
            "a different queue manager as the new host"
        )
    proposal = _propose(paths.network.snapshot, put, path, new)
    # The steps on other queue managers leave a decision open, so they cannot be simulated.
    if not tries or proposal.on_others:
        return proposal
    mqsc = [need.command for need in proposal.on_new if need.command]
    share, why = _simulate_new_host(paths, put, new, mqsc)
    return replace(proposal, share=share, why_nothing=why)


def _propose(snapshot: Snapshot, put: Put, path: CurrentPath, new: str) -> NewHost:
    """Return the steps on the new host and elsewhere, without simulating them."""
    queues = _own_rows(snapshot, QUEUES, {*path.hosts, *path.others, new})
    # If the queue is not shared, the new host joins the clusters by which messages reach it now.
    clusters = _clusters_of(path.definitions_on(path.hosts, queues)) or path.clusters

    members = snapshot.lookup(CLUSTER_CHANNELS, c.CLUSTER, sorted(clusters))
    # Values are copied only from the hosts and full repositories. Other members give only names.
    repositories = {row[c.QMGR] for row in members if row[c.QMTYPE] == QmType.REPOS}
    models = {*path.hosts, *repositories, new}
    receivers = [row for row in members if row[c.QMGR] not in models] + [
        row
        for row in _own_rows(snapshot, CLUSTER_CHANNELS, models)
        if row[c.CLUSTER] in clusters or row[c.QMGR] == new
    ]
    senders = [row for row in snapshot.lookup(CLUSTER_SENDERS, c.QMGR, [new]) if row[c.CLUSTER]]
    on_new = [
        *channel_needs(new, path.hosts, clusters, receivers, senders),
        *queue_needs(path, queues, new),
    ]
    on_others = needs_elsewhere(path, queues)
    changed = {new, *(need.qmgr for need in on_others)}
    return NewHost(
        new=new,
        place=put,
        snapshot_id=snapshot.snapshot_id,
        design=classify_design(path, queues),
        hosts=sorted(path.hosts),
        on_new=[
            same[0] for same in group_by(on_new, lambda need: need.command or need.why).values()
        ],
        on_others=on_others,
        unchanged=len({row[c.QMGR] for row in members} - changed),
    )


def _own_rows(snapshot: Snapshot, table: Table, qmgrs: Iterable[str]) -> list[Row]:
    """Return the queues or CLUSRCVRs of some queue managers, each as its owner sees it."""
    return [row for qmgr in sorted(qmgrs) for row in _rows_of(qmgr, snapshot.seen_by(qmgr, table))]


def _current_path(paths: Paths, put: Put) -> CurrentPath:
    """Follow a put to its queues, even past a stopped channel."""
    paths.explore([put])
    puts, _ = walk_hops(put, lambda place: paths.flow_hops[place].hop.onward, MAX_HOPS)
    hops = [paths.flow_hops[place].hop for place in puts]
    ends = [end for hop in hops for end, _ in hop.endings if end.end == End.QUEUE]
    hosts = frozenset(end.qmgr for end in ends)
    names = {end.object_name for end in ends}
    for hop in hops:
        names |= {hop.place.object_name, hop.place.object_qmgr}
        for entry in hop.plan[c.RESOLUTION_PATH] or ():
            names.update(entry.split("@"))  # An entry can have the form QUEUE@QMGR.
    remote = [route for hop in hops for route in hop.routes if not route[c.IS_LOCAL]]
    return CurrentPath(
        hosts=hosts,
        names=frozenset(names - {"", *hosts}),
        others=frozenset(place.qmgr for place in puts) - hosts,
        asked_qmgr=put.object_qmgr,
        clusters=frozenset(route[c.CLUSTER] for route in remote if route[c.DEST_QMGR] in hosts),
    )
