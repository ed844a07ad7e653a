"""Why a put fails, and how to fix it."""

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Final, NamedTuple

from clwl_spark.mq import commands
from clwl_spark.mq.algorithm.resolution import MOST_STEPS
from clwl_spark.mq.algorithm.rules import EXIT, PUT_ENABLED
from clwl_spark.mq.syntax import named
from clwl_spark.mq.vocabulary import SCTQ, DefBind, FailedStep, PlanKind, QueueType, Reason, Usage
from clwl_spark.paths.model import Diagnosis
from clwl_spark.paths.network import Network
from clwl_spark.paths.put_plans import PlannedPut, object_text
from clwl_spark.paths.queues import dead_lettering
from clwl_spark.rows import Row
from clwl_spark.snapshots.views import EVERYBODY
from clwl_spark.tables import CAPTURES, CLUSTER_CHANNELS, QUEUES, TOPICS, Table
from clwl_spark.tables import columns as c
from clwl_spark.text.lists import listed

# MERGED instances:
# Why a queue that exists in the snapshot is not a candidate of a put.
#
# Source: SEMANTICS 1 (S2, S3), 2, 3, P4, P5.


_LEAVE_BLANK: Final = "leave the queue manager name blank"


class Exclusion(NamedTuple):
    """Instances of a queue that are left out for the same reason.

    Attributes:
        hosts: the queue managers that define them.
        why: a clause that can follow "because".
        fix: what would make them candidates.
        is_by_name: only the queue manager name in the put keeps them out.
    """

    hosts: list[str]
    why: str
    fix: str
    is_by_name: bool


def instances(put: PlannedPut, name: str) -> list[Row]:
    """Return the queues of this name in any letter case, as defined and as the sender sees them."""
    defined = put.index.lookup(QUEUES, c.QUEUE, [name], any_case=True)
    return [*defined, *put.index.lookup(QUEUES, c.QUEUE, [name], observer=put.qmgr, any_case=True)]


def exclusions(put: PlannedPut, name: str) -> list[Exclusion]:
    """Explain the instances of a queue that are neither candidates nor used by name resolution.

    The instances that come closest to being candidates are first.
    """
    is_chosen = put.plan[c.KIND] == PlanKind.QUEUE and name == put.name
    used = {x[c.DEST_QMGR] for x in put.candidates} if is_chosen else set()
    # The target of an alias may be a second alias, which name resolution skips.
    if not (is_chosen and put.candidates):
        # A shared queue may be defined by another member of the queue-sharing group.
        used |= {put.qmgr, (put.own(name) or {}).get(c.QMGR)}
    clusters = put.index.clusters(put.qmgr)
    by_host: dict[str, Row] = {}
    rows = (x for x in instances(put, name) if x[c.QUEUE] == name and x[c.QMGR] not in used)
    for row in sorted(rows, key=lambda x: (x[c.CLUSTER] not in clusters, not x[c.CLUSTER])):
        by_host.setdefault(row[c.QMGR], row)
    put.index.lookup(CLUSTER_CHANNELS, c.QMGR, by_host)
    hosts: dict[tuple[str, str], list[str]] = defaultdict(list)
    for host, row in by_host.items():
        hosts[next(_obstacles(put, row, clusters))].append(host)
    return [
        Exclusion(
            names, why, fix.replace(") on the host", f") on {listed(names)}"), fix == _LEAVE_BLANK
        )
        for (why, fix), names in hosts.items()
    ]


def _obstacles(put: PlannedPut, queue: Row, clusters: set[str]) -> Iterator[tuple[str, str]]:
    """Yield (why, fix) for whatever keeps an instance out, the most basic obstacle first."""
    qmgr, name, cluster = put.qmgr, queue[c.QUEUE], queue[c.CLUSTER]
    if queue[c.QMGR] == qmgr:
        yield (
            f"it is a {queue[c.QTYPE]}, and an alias cannot resolve to another local alias",
            "point the first alias at the local target queue",
        )
    if queue[c.QTYPE] == QueueType.QREMOTE and not queue[c.RNAME]:
        yield (
            "it is a queue manager alias (RNAME is blank), not a queue",
            f"use {name} as the object queue manager",
        )
    if not clusters:
        yield (
            f"{qmgr} has no CLUSRCVR channel, so it is in no cluster",
            f"join {qmgr} to the cluster, or define a QREMOTE on it",
        )
    share = f"advertise an alias for it on a gateway, or join its host to a cluster of {qmgr}"
    if common := clusters & put.index.clusters(queue[c.QMGR]):
        has_list = Network(put.index).attribute(queue[c.QMGR], "queue", name, "CLUSNL")
        shared = {"CLUSTER": min(common), "CLUSNL": "" if has_list else None}
        share = f"{commands.alter(queue[c.QTYPE], name, **shared)} on the host"
    if not cluster:
        yield "it is not shared in a cluster", share
    if cluster not in clusters:
        yield _other_cluster(put, cluster, clusters, share)
    yield from _resolution_obstacles(put, name)
    if cluster not in put.index.clusters(queue[c.QMGR]):
        yield (
            f"its host has no CLUSRCVR channel in {cluster}",
            f"define a CLUSRCVR in {cluster} on the host",
        )
    yield (
        f"the DISPLAY QCLUSTER output of {qmgr} does not list it",
        f"check the channels from the host and from {qmgr} to the full repositories",
    )


def _other_cluster(put: PlannedPut, cluster: str, own: set[str], share: str) -> tuple[str, str]:
    why = f"it is shared in cluster {cluster}, while {put.qmgr} is in {listed(own)}"
    if cluster.upper() in {x.upper() for x in own}:
        return f"{why} (names are case-sensitive)", share
    return why, f"share it in a cluster of {put.qmgr}, or advertise an alias for it on a gateway"


def _resolution_obstacles(put: PlannedPut, name: str) -> Iterator[tuple[str, str]]:
    """Yield the obstacle, if any, that keeps name resolution from looking in the cluster."""
    qmgr = next((qmgr for at, qmgr in reversed(put.path) if at == name), put.named_qmgr)
    own = put.own(name)
    if qmgr:
        yield f"the put names queue manager {qmgr}", _LEAVE_BLANK
    elif own is not None and (name != put.name or not put.candidates):
        shared = ", which is not shared in a cluster," if own[c.QTYPE] == QueueType.QLOCAL else ""
        yield (
            f"{object_text(own)} on {put.qmgr}{shared} takes precedence",
            "delete or rename the local definition",
        )


# MERGED stale_entries:
# Find the objects that a cluster cache lists on a host whose complete definitions lack them.


class StaleEntry(NamedTuple):
    """An instance of a queue or topic that exists only in the cache of `observer`."""

    observer: str
    host: str
    cluster: str
    name: str


def stale_queues(network: Network, name: str) -> Sequence[StaleEntry]:
    """Return the stale entries for one queue name."""
    found = network.snapshot.memo.get(
        "stale queues", lambda: _grouped(network, QUEUES, c.QUEUE, by=c.QUEUE)
    )
    return found.get(name, ())


def stale_topics(network: Network, string: str) -> Sequence[StaleEntry]:
    """Return the stale entries for a topic string and its ancestors."""
    found = network.snapshot.memo.get(
        "stale topics", lambda: _grouped(network, TOPICS, c.TOPIC, by=c.TOPICSTR)
    )
    ancestors = (x for x in sorted(found) if not x or f"{string}/".startswith(f"{x}/"))
    return [entry for x in ancestors for entry in found[x]]


def _grouped(network: Network, table: Table, column: str, by: str) -> dict[str, list[StaleEntry]]:
    """Return a table's stale entries by the value of `by`; `column` has the objects' names."""
    held, key = network.snapshot, [c.QMGR, column]
    found: dict[str, list[StaleEntry]] = {}
    cached = held.select(table.name, lambda col: col(c.OBSERVER) != EVERYBODY)
    if not cached.num_rows:
        return found
    defined = held.select(table.name, lambda col: col(c.OBSERVER) == EVERYBODY).select(key)
    complete = held.names(
        CAPTURES.name, c.QMGR, lambda col: (col(c.SUBJECT) == column.upper()) & col(c.WHOLE)
    )
    entries = cached.select([*{*key, by, c.OBSERVER, c.CLUSTER}])
    for row in entries.join(defined, key, join_type="left anti").to_pylist():
        host, name = row[c.QMGR], row[column]
        own = (
            network.queue(host, name) if table is QUEUES else network.row(table, host, column, name)
        )
        if host in complete and not own:
            entry = StaleEntry(row[c.OBSERVER], host, row[c.CLUSTER], name)
            found.setdefault(row[by] or "", []).append(entry)
    return {name: sorted(entries) for name, entries in found.items()}


# MERGED causes:
# Why a put fails and how to fix it, derived from the step that failed.
#
# A plan names the step and the object (`failed_step`, `failed_object`). `_BY_STEP` has one function
# per step, which looks the object up in the snapshot.


_RANK_RULES: Final = (3, 4)
_STOPS: Final = (
    "the channel stops and the message stays on the sender's transmission queue "
    "(a fast nonpersistent message is discarded)"
)


@dataclass(frozen=True, slots=True)
class Cause:
    """Why a put fails.

    Attributes:
        reason: the MQRC.
        step: the `FailedStep`.
        object: the object at which it failed.
        text: what is wrong.
        fix: what to change.
        dead_letter_queue: where a channel puts the message instead; None = nowhere.
        consequence: what the channel does with the message; '' if an application made the put.
    """

    reason: int
    step: str
    object: str
    text: str
    fix: str
    dead_letter_queue: str | None = None
    consequence: str = ""

    @property
    def advice(self) -> list[str]:
        """The lines that follow the cause on a screen."""
        return [*filter(None, [self.consequence]), f"fix: {self.fix}"]


def causes_of(put: PlannedPut) -> list[Cause]:
    """Return the cause of a failing plan, or one for each way in which some of its routes fail.

    A plan that an earlier release stored does not name its step, and has no cause.
    """
    failures = [(put.reason, put.plan[c.FAILED_STEP], put.plan[c.FAILED_OBJECT])]
    if not put.reason:
        failures = [
            (
                x[c.PUT_REASON],
                FailedStep.STREAMQ if x[c.IS_LOCAL] else FailedStep.CLUSTER_XMITQ,
                x[c.FAILED_OBJECT],
            )
            for x in put.candidates
            if x[c.PUT_REASON] and x[c.ELIMINATED_BY] is None
        ]
    return [
        Cause(reason, str(step), name, *diagnosis_of(put, step, name), *_dead_letter(put))
        for reason, step, name in dict.fromkeys(failures)
        if step
    ]


def diagnosis_of(put: PlannedPut, step: str, name: str) -> Diagnosis:
    """Return what is wrong with the object at which a step failed, and the fix."""
    return _BY_STEP[step](put, name)


def _network(put: PlannedPut) -> Network:
    return Network(put.index)


def _dead_letter(put: PlannedPut) -> tuple[str | None, str]:
    """Return the dead-letter queue that takes a channel's message, and a sentence on its fate."""
    if not put.has_arrived:
        return None, ""
    network = _network(put)
    fallbacks = (dead_lettering(network, put.qmgr, x, 0) for x in put.channels or [""])
    _, queue, _, why, _ = min(fallbacks, key=lambda x: x.queue)
    if queue:
        return queue, f"the message goes to {queue}, the dead-letter queue of {put.qmgr}"
    is_unknown = put.index.qmgr(put.qmgr).get(c.DEADQ) is None
    return None, f"{why}{'; unless it has one,' if is_unknown else ', so'} {_STOPS}"


def _own_text(put: PlannedPut, name: str) -> str:
    return object_text(put.own(name) or {c.QTYPE: QueueType.QLOCAL.value, c.QUEUE: name})


def _alter_own(put: PlannedPut, name: str, **attributes: object) -> str:
    queue = put.own(name)
    return commands.alter(queue[c.QTYPE] if queue else "QLOCAL", name, **attributes)


def _put_disabled(put: PlannedPut, name: str, role: str = "") -> Diagnosis:
    queue = _own_text(put, name)
    return (
        f"{queue} on {put.qmgr}{f', {role},' if role else ''} has PUT(DISABLED)",
        f"{_alter_own(put, name, PUT=True)} on {put.qmgr}",
    )


def _referrer(put: PlannedPut) -> Row | None:
    """The remote queue or queue manager alias that supplied the queue manager name."""
    remotes = [x for x in put.definitions if x[c.QTYPE] == QueueType.QREMOTE]
    return next((x for x in reversed(remotes) if x[c.RQMNAME] == put.named_qmgr), None)


def _missing_queue(put: PlannedPut, name: str) -> Diagnosis:
    """A queue name that resolves to nothing, whether it was opened or is an alias's target."""
    missing = f"{put.qmgr} has no queue {name}"
    if name.startswith("SYSTEM.") and not any(x[c.CLUSTER] for x in instances(put, name)):
        return (
            f"the snapshot shows no queue {name} on {put.qmgr}, though MQ may have created it",
            f"ingest the output of dmpmqcfg -a for {put.qmgr}, which includes SYSTEM queues",
        )
    if caches := {x.observer for x in stale_queues(_network(put), name) if x.host == put.qmgr}:
        return (
            f"{missing}, but DISPLAY QCLUSTER on {listed(caches)} still lists it there",
            (
                "capture both again, in case one is outdated; if they still differ, define the "
                f"queue or check the channels from {put.qmgr} to the full repositories"
            ),
        )
    if found := exclusions(put, name):
        hosts, why, fix, is_by_name = found[0]
        if is_by_name:
            why, fix = _own_name(put)
        return f"{missing}; it exists on {listed(hosts)}, but {why}", fix
    if similar := {x[c.QUEUE] for x in instances(put, name)} - {name}:
        return missing, f"use the exact name, {listed(map(named, similar))}"
    if any(x[c.TOPIC] == name for x in put.index.lookup(TOPICS, c.TOPIC, [name])):
        return f"{missing}; that is a topic object", "use a QALIAS with TARGTYPE(TOPIC) to publish"
    return (
        f"{missing}, and neither has any other queue manager in the snapshot",
        "correct the name or define the queue; if it exists, ingest its host's definitions",
    )


def _own_name(put: PlannedPut) -> Diagnosis:
    """Who named the putting queue manager, which restricts resolution to its own definitions."""
    only = f"names queue manager {put.named_qmgr}, so only local definitions count"
    if (remote := _referrer(put)) is not None:
        return f"{object_text(remote)} {only}", _alter_own(put, remote[c.QUEUE], RQMNAME="")
    if not put.has_arrived:
        return f"the open {only}", "leave the object queue manager name blank"
    first = put.own(put.plan[c.OBJECT_NAME])
    if first is not None and first[c.CLUSTER] and put.is_from_cluster and not put.is_addressed:
        fix = "open with MQOO_BIND_NOT_FIXED, or set DEFBIND(NOTFIXED) on the queue that is opened"
        if first[c.DEFBIND] != DefBind.NOTFIXED:
            fix += f": {_alter_own(put, first[c.QUEUE], DEFBIND='NOTFIXED')} on {put.qmgr}"
        return f"the message is bound to {put.qmgr}: its header {only}", fix
    return (
        f"the message's header {only}",
        f"define a queue manager alias with a blank RQMNAME on {put.qmgr}, and send to that name",
    )


def _alias_target(put: PlannedPut, name: str) -> Diagnosis:
    aliases = [x for x in put.definitions if (x[c.QTYPE], x[c.TARGET]) == (QueueType.QALIAS, name)]
    alias = object_text(aliases[0]) if aliases else "the alias"
    if put.plan[c.KIND] == PlanKind.TOPIC:
        return (
            f"{alias} has TARGTYPE(TOPIC), but {put.qmgr} knows no topic object {name}",
            "define the topic, or set TARGET to the name of a topic object, not a topic string",
        )
    if not name:
        return (
            f"the snapshot shows no TARGET for {alias} on {put.qmgr}",
            f"set TARGET, or ingest the definitions of {put.qmgr}: DISPLAY QCLUSTER omits it",
        )
    target = put.own(name)
    if put.reason == Reason.ALIAS_BASE_Q_TYPE_ERROR and target is not None:
        return (
            (
                f"the target of {alias} is {object_text(target)}, and an alias cannot resolve to a "
                "model queue or to another local alias"
            ),
            f"set TARGET of {alias} to a local, remote or cluster queue",
        )
    text, fix = _missing_queue(put, name)
    return f"{alias} has TARGET({named(name)}), and {text}", fix


def _remote_queue(put: PlannedPut, name: str) -> Diagnosis:
    remote = put.own(name)
    if put.reason == Reason.PUT_INHIBITED:
        return _put_disabled(put, name)
    if remote is not None and not remote[c.RNAME]:
        return (
            f"{object_text(remote)} has a blank RNAME, so it is a queue manager alias, not a queue",
            f"set its RNAME, or use {name} as the object queue manager",
        )
    return (
        f"a remote queue definition resolves to a second one, QREMOTE({named(name)})",
        "set RNAME and RQMNAME of the first to the final queue and its queue manager",
    )


def _qmgr_name(put: PlannedPut, name: str) -> Diagnosis:
    remote = _referrer(put)
    subject = name if remote is None else f"{name} (RQMNAME of {object_text(remote)})"
    own_queue = put.own(name)
    if put.reason != Reason.UNKNOWN_REMOTE_Q_MGR:
        return _transmission_queue(put, name, f"named like queue manager {name}")
    if own_queue is not None and own_queue[c.QTYPE] != QueueType.QALIAS:
        return (
            (
                f"{object_text(own_queue)} on {put.qmgr} has the name of queue manager {name}, "
                "but does not lead to it"
            ),
            "make it a queue manager alias with a blank RNAME and an XMITQ, or rename it",
        )
    group = put.index.qmgr(put.qmgr).get(c.QSGNAME)
    if group and group == put.index.qmgr(name).get(c.QSGNAME):
        return (
            f"{subject} is in queue-sharing group {group}, but {put.qmgr} has no route to it",
            f"ALTER QMGR IGQ(ENABLED) on {put.qmgr}, or define a transmission queue {named(name)}",
        )
    return _unknown_qmgr(put, name, subject)


def _unknown_qmgr(put: PlannedPut, name: str, subject: str) -> Diagnosis:
    theirs, own = put.index.clusters(name), put.index.clusters(put.qmgr)
    no_route = "no transmission queue or queue manager alias of that name, and no DEFXMITQ"
    define = f"define a transmission queue or a queue manager alias {named(name)} on {put.qmgr}"
    if theirs & own:
        return (
            (
                f"{subject} is in cluster {listed(theirs & own)}, but DISPLAY CLUSQMGR on "
                f"{put.qmgr} does not list it"
            ),
            f"check the channels from {name} and from {put.qmgr} to the full repositories",
        )
    aliases = [x for x in instances(put, name) if x[c.QUEUE] == name and x[c.QMGR] != put.qmgr]
    aliases = [x for x in aliases if x[c.QTYPE] == QueueType.QREMOTE and not x[c.RNAME]]
    if aliases:
        hosts = listed(x[c.QMGR] for x in aliases)
        return (
            f"{subject} is a queue manager alias on {hosts}, which {put.qmgr} does not see",
            f"share QREMOTE({named(name)}) in a cluster that {put.qmgr} and its host are both in",
        )
    if theirs:
        return (
            f"{subject} is in {listed(theirs)}; {put.qmgr} is not, and has {no_route}",
            f"advertise a queue manager alias {named(name)} on a gateway, or {define}",
        )
    return (
        f"{put.qmgr} knows no queue manager {subject} in a cluster, and has {no_route}",
        f"correct the name, or {define}",
    )


def _transmission_queue(put: PlannedPut, name: str, role: str) -> Diagnosis:
    queue = put.own(name)
    if put.reason == Reason.PUT_INHIBITED:
        return _put_disabled(put, name, role)
    if queue is None:
        return (
            f"{name}, {role}, is not defined on {put.qmgr}",
            f"correct the name, or {commands.define('QLOCAL', name, USAGE='XMITQ')} on {put.qmgr}",
        )
    subject = f"{object_text(queue)} on {put.qmgr}, {role},"
    if queue[c.QTYPE] != QueueType.QLOCAL:
        return f"{subject} is not a local queue", "use a QLOCAL with USAGE(XMITQ)"
    return (
        f"{subject} has USAGE({Usage.NORMAL})",
        f"use another queue, or {_alter_own(put, name, USAGE='XMITQ')} on {put.qmgr}",
    )


def _xmitq(put: PlannedPut, name: str) -> Diagnosis:
    remotes = [x for x in put.definitions if x[c.XMITQ] == name]
    role = f"the XMITQ of {object_text(remotes[-1])}" if remotes else "the transmission queue"
    return _transmission_queue(put, name, role)


def _default_xmitq(put: PlannedPut, name: str) -> Diagnosis:
    role = f"the DEFXMITQ used for the unknown queue manager {put.named_qmgr}"
    if put.reason == Reason.DEF_XMIT_Q_USAGE_ERROR and name == SCTQ:
        return (
            f"{name} is {role}, but MQ does not allow it as a default transmission queue",
            f"set DEFXMITQ of {put.qmgr} to another transmission queue, or to blank",
        )
    return _transmission_queue(put, name, role)


def _loop(put: PlannedPut, _name: str) -> Diagnosis:
    names = listed(object_text(x) for x in put.definitions)
    return (
        f"name resolution loops, or exceeds {MOST_STEPS} steps, through {names} on {put.qmgr}",
        "correct TARGET, RNAME or RQMNAME so that the chain ends at a queue",
    )


def _topic(put: PlannedPut, name: str) -> Diagnosis:
    rows = [x for x in put.index.lookup(TOPICS, c.TOPIC, [name]) if x[c.PUB_ENABLED] is False]
    is_own = any(x[c.QMGR] == put.qmgr for x in rows)
    hosts = put.qmgr if is_own else listed(x[c.QMGR] for x in rows if x[c.CLUSTER]) or "its host"
    strings = (x[c.TOPICSTR] for x in rows if x[c.QMGR] == put.qmgr and not x[c.CLUSTER])
    overrides = any(x[c.CLUSTER] for x in put.index.lookup(TOPICS, c.TOPICSTR, strings))
    local = ", and a local definition overrides the cluster's" if overrides else ""
    topic, fix = commands.parameter("TOPIC", name), commands.alter("TOPIC", name, PUB=True)
    return f"{topic} on {hosts} has PUB(DISABLED){local}", f"{fix} on {hosts}"


def _chosen_name(put: PlannedPut) -> str:
    """The queue, topic or queue manager alias whose instances were chosen from."""
    return put.named_qmgr if put.plan[c.KIND] == PlanKind.QMGR else put.name


def _choice(put: PlannedPut, _name: str) -> Diagnosis:
    if put.reason == Reason.CLUSTER_PUT_INHIBITED:
        return _all_disabled(put)
    if any(x[c.ELIMINATED_BY] == EXIT for x in put.candidates):
        return (
            "the cluster workload exit eliminated every destination",
            "change the exit to keep at least one candidate",
        )
    name = _chosen_name(put)
    rows = [x for x in instances(put, name) if x[c.QUEUE] == name]
    clusters = put.index.clusters(put.qmgr)
    hosts = listed(x[c.QMGR] for x in rows if x[c.CLUSTER] in clusters) or "its hosts"
    shared = listed(clusters.intersection(x[c.CLUSTER] for x in rows)) or "the cluster"
    return (
        f"{put.qmgr} knows no CLUSRCVR channel of {hosts} in {shared}, where {name} is shared",
        f"define a CLUSRCVR in {shared} on {hosts}, or ingest it if it exists",
    )


def _all_disabled(put: PlannedPut) -> Diagnosis:
    disabled = {x[c.DEST_QMGR] for x in put.candidates if x[c.ELIMINATED_BY] == PUT_ENABLED}
    word = "PUB" if put.is_publication else "PUT"
    name = _chosen_name(put)
    enabled = [x for x in put.candidates if x[c.PUT_ENABLED] and x[c.DEST_QMGR] not in disabled]
    text = f"{name} has {word}(DISABLED) on {listed(disabled)}"
    fix = f"set {word}(ENABLED) on one of these instances"
    host = min(disabled, default="")
    if not put.is_publication and (queue := put.index.queue(host, name)):
        fix = f"{commands.alter(queue[c.QTYPE], name, PUT=True)} on {host}"
        fix += " (or on another of these hosts)" if len(disabled) > 1 else ""
    if not enabled:
        return f"{text}, and there is no other candidate", fix
    others = listed(x[c.DEST_QMGR] for x in enabled)
    if any(x[c.ELIMINATED_BY] in _RANK_RULES for x in enabled):
        return (
            f"{text}; it is enabled on {others}, but CLWLRANK is applied first",
            f"{fix}, or use CLWLPRTY instead of CLWLRANK for a standby",
        )
    return f"{text}; it is enabled on {others}, which an earlier rule eliminated", fix


def _streamq(put: PlannedPut, name: str) -> Diagnosis:
    queue, copy = _own_text(put, put.name), put.own(name)
    detail, fix = "the copy cannot be put", f"explain a put to {name} on {put.qmgr} to see why"
    if copy is not None and not copy[c.PUT_ENABLED]:
        detail, fix = _put_disabled(put, name)
    elif copy is None and put.reason == Reason.UNKNOWN_OBJECT_NAME:
        detail, fix = _missing_queue(put, name)
    return (
        f"{queue} on {put.qmgr} has STREAMQ({named(name)}) with STRMQOS(MUSTDUP), and {detail}",
        f"{fix}; or {_alter_own(put, put.name, STRMQOS='BESTEF')} if copies may be lost",
    )


_BY_STEP: Final[Mapping[str, Callable[[PlannedPut, str], Diagnosis]]] = {
    FailedStep.OBJECT_NAME: _missing_queue,
    FailedStep.ALIAS: _put_disabled,
    FailedStep.ALIAS_TARGET: _alias_target,
    FailedStep.LOCAL_QUEUE: _put_disabled,
    FailedStep.REMOTE_QUEUE: _remote_queue,
    FailedStep.QMGR_ALIAS: partial(_put_disabled, role="a queue manager alias"),
    FailedStep.QMGR_NAME: _qmgr_name,
    FailedStep.XMITQ: _xmitq,
    FailedStep.DEFXMITQ: _default_xmitq,
    FailedStep.LOOP: _loop,
    FailedStep.TOPIC: _topic,
    FailedStep.CHOICE: _choice,
    FailedStep.CLUSTER_XMITQ: partial(_put_disabled, role="the cluster transmission queue"),
    FailedStep.STREAMQ: _streamq,
}
