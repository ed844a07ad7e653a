"""Why a put fails or leaves out a queue instance, and how to fix it.

A plan names the step and the object at which it failed (`failed_step`, `failed_object`). `_BY_STEP`
has one function per step. Each looks the object up, and returns what is wrong and the fix.

Source: SEMANTICS 1 (S2, S3), 2, 3, P4, P5.
"""

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from typing import Final, NamedTuple

from clwl_spark.mq import commands
from clwl_spark.mq.algorithm.resolution import MAX_RESOLUTION_STEPS
from clwl_spark.mq.algorithm.rules import EXIT, PUT_ENABLED
from clwl_spark.mq.syntax import quote_name
from clwl_spark.mq.vocabulary import (
    SCTQ,
    DefBind,
    FailedStep,
    PlanKind,
    QueueType,
    Reason,
    Usage,
)
from clwl_spark.paths.caches import deleted_objects, stale_inhibition
from clwl_spark.paths.model import DetailAndFix
from clwl_spark.paths.network import Network
from clwl_spark.paths.put_plans import PlannedPut, alter_queue, describe_queue
from clwl_spark.rows import Row
from clwl_spark.tables import CLUSTER_CHANNELS, QUEUES, TOPICS
from clwl_spark.tables import columns as c
from clwl_spark.text.lists import join_names

_LEAVE_BLANK: Final = "leave the queue manager name blank"


class Exclusion(NamedTuple):
    """The instances of a queue on `hosts` that are not candidates, all for the same reason.

    Attributes:
        why: a clause that can follow "because".
        is_by_name: only the queue manager name in the put keeps them out.
    """

    hosts: list[str]
    why: str
    fix: str
    is_by_name: bool


def queues_named(put: PlannedPut, name: str) -> list[Row]:
    """Return the queues of a name, ignoring case, from definitions and the sender's cache."""
    defined = put.index.lookup(QUEUES, c.QUEUE, [name], any_case=True)
    return [*defined, *put.index.lookup(QUEUES, c.QUEUE, [name], observer=put.qmgr, any_case=True)]


def excluded_instances(put: PlannedPut, name: str) -> list[Exclusion]:
    """Explain why a put never considers some instances of a queue, and how to fix that.

    The instances that come closest to being eligible are first.
    """
    is_chosen = put.plan[c.KIND] == PlanKind.QUEUE and name == put.name
    used = {x[c.DEST_QMGR] for x in put.candidates} if is_chosen else set()
    # The target of an alias may be a second alias, which name resolution skips.
    if not (is_chosen and put.candidates):
        used.update(put.index.hosts(put.qmgr, name))
    clusters = put.index.clusters(put.qmgr)
    by_host: dict[str, Row] = {}
    rows = (x for x in queues_named(put, name) if x[c.QUEUE] == name and x[c.QMGR] not in used)
    for row in sorted(rows, key=lambda x: (x[c.CLUSTER] not in clusters, not x[c.CLUSTER])):
        by_host.setdefault(row[c.QMGR], row)
    put.index.lookup(CLUSTER_CHANNELS, c.QMGR, by_host)
    hosts: dict[tuple[str, str], list[str]] = defaultdict(list)
    for host, row in by_host.items():
        hosts[next(_exclusion_reasons(put, row, clusters))].append(host)
    return [
        Exclusion(
            names,
            why,
            fix.replace(") on the host", f") on {join_names(names)}"),
            fix == _LEAVE_BLANK,
        )
        for (why, fix), names in hosts.items()
    ]


def _exclusion_reasons(
    put: PlannedPut, queue: Row, clusters: set[str]
) -> Iterator[tuple[str, str]]:
    """Yield (why, fix) for each reason that a put cannot use a queue instance, basic ones first."""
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
        share = f"{alter_queue(queue, **shared)} on the host"
    if not cluster:
        yield "it is not shared in a cluster", share
    if cluster not in clusters:
        yield _explain_other_cluster(put, cluster, clusters, share)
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


def _explain_other_cluster(
    put: PlannedPut, cluster: str, sender_clusters: set[str], share: str
) -> tuple[str, str]:
    """Return (why, fix) for a queue instance shared in a cluster that the sender is not in."""
    why = f"it is shared in cluster {cluster}, while {put.qmgr} is in {join_names(sender_clusters)}"
    if cluster.upper() in {x.upper() for x in sender_clusters}:
        return f"{why} (names are case-sensitive)", share
    return why, f"share it in a cluster of {put.qmgr}, or advertise an alias for it on a gateway"


def _resolution_obstacles(put: PlannedPut, name: str) -> Iterator[tuple[str, str]]:
    """Yield (why, fix) if name resolution never looks for a queue in the cluster."""
    qmgr = next((qmgr for at, qmgr in reversed(put.path) if at == name), put.named_qmgr)
    local = put.own(name)
    if qmgr:
        yield f"the put names queue manager {qmgr}", _LEAVE_BLANK
    elif local is not None and (name != put.name or not put.candidates):
        shared = ", which is not shared in a cluster," if local[c.QTYPE] == QueueType.QLOCAL else ""
        yield (
            f"{describe_queue(local)} on {put.qmgr}{shared} takes precedence",
            "delete or rename the local definition",
        )


_RANK_RULES: Final = (3, 4)
_RQMNAME_FIX: Final = (
    "set its RQMNAME to the queue's host, or replace it with a QALIAS to let the cluster choose"
)


def fault_owner(put: PlannedPut, step: str) -> str:
    """Return the queue manager on which to fix the object that a put fails at."""
    disabled = (x[c.DEST_QMGR] for x in put.candidates if x[c.ELIMINATED_BY] == PUT_ENABLED)
    return str(min(disabled, default=put.qmgr)) if step == FailedStep.CHOICE else put.qmgr


def explain_failed_step(put: PlannedPut, step: str, name: str) -> DetailAndFix:
    """Return (problem, fix) for the object at which a put's name resolution or routing failed."""
    stale = stale_inhibition(put, step, name)
    return (stale.text, stale.fix) if stale else _BY_STEP[step](put, name)


def _describe_local_queue(put: PlannedPut, name: str) -> str:
    """Format the type and name of a queue on the putting queue manager; QLOCAL if it has none."""
    return describe_queue(put.own(name) or {c.QTYPE: QueueType.QLOCAL.value, c.QUEUE: name})


def _alter_local_queue(put: PlannedPut, name: str, **attributes: object) -> str:
    """Format an MQSC ALTER command for a queue on the putting queue manager."""
    return alter_queue(put.own(name) or {c.QTYPE: "QLOCAL", c.QUEUE: name}, **attributes)


def _explain_put_disabled(put: PlannedPut, name: str, role: str = "") -> DetailAndFix:
    """Return (problem, fix) for a put that fails because a queue has PUT(DISABLED)."""
    queue = _describe_local_queue(put, name)
    return (
        f"{queue} on {put.qmgr}{f', {role},' if role else ''} has PUT(DISABLED)",
        f"{_alter_local_queue(put, name, PUT=True)} on {put.qmgr}",
    )


def _referring_qremote(put: PlannedPut) -> Row | None:
    """Return the QREMOTE whose RQMNAME gave a put its resolved queue manager name, if any."""
    remotes = [x for x in put.definitions if x[c.QTYPE] == QueueType.QREMOTE]
    return next((x for x in reversed(remotes) if x[c.RQMNAME] == put.named_qmgr), None)


def _explain_missing_queue(put: PlannedPut, name: str) -> DetailAndFix:
    """Explain a queue name that resolves to nothing, whether opened or the target of an alias."""
    missing = f"{put.qmgr} has no queue {name}"
    if name.startswith("SYSTEM.") and not any(x[c.CLUSTER] for x in queues_named(put, name)):
        return (
            f"the snapshot shows no queue {name} on {put.qmgr}, though MQ may have created it",
            f"ingest the output of dmpmqcfg -a for {put.qmgr}, which includes SYSTEM queues",
        )
    deleted = deleted_objects(Network(put.index), "queue")
    if caches := {x.holder for x in deleted if (x.host, x.name) == (put.qmgr, name)}:
        return (
            f"{missing}, but DISPLAY QCLUSTER on {join_names(caches)} still lists it there",
            (
                "capture both again, in case one is outdated; if they still differ, define the "
                f"queue or check the channels from {put.qmgr} to the full repositories"
            ),
        )
    if found := excluded_instances(put, name):
        hosts, why, fix, is_by_name = found[0]
        if is_by_name:
            why, fix = _explain_local_qmgr_name(put)
        return f"{missing}; it exists on {join_names(hosts)}, but {why}", fix
    if similar := {x[c.QUEUE] for x in queues_named(put, name)} - {name}:
        return missing, f"use the exact name, {join_names(map(quote_name, similar))}"
    if any(x[c.TOPIC] == name for x in put.index.lookup(TOPICS, c.TOPIC, [name])):
        return f"{missing}; that is a topic object", "use a QALIAS with TARGTYPE(TOPIC) to publish"
    return (
        f"{missing}, and neither has any other queue manager in the snapshot",
        "correct the name or define the queue; if it exists, ingest its host's definitions",
    )


def _explain_local_qmgr_name(put: PlannedPut) -> DetailAndFix:
    """Return (why, fix) for a put that names its own queue manager and so misses cluster queues."""
    only = f"names queue manager {put.named_qmgr}, so only local definitions count"
    if (remote := _referring_qremote(put)) is not None:
        fix = _alter_local_queue(put, remote[c.QUEUE], RQMNAME="")
        return f"{describe_queue(remote)} {only}", _RQMNAME_FIX if remote[c.RNAME] else fix
    if not put.has_arrived:
        return f"the open {only}", "leave the object queue manager name blank"
    first = put.own(put.plan[c.OBJECT_NAME])
    if first is not None and first[c.CLUSTER] and put.is_from_cluster and not put.is_addressed:
        fix = "open with MQOO_BIND_NOT_FIXED, or set DEFBIND(NOTFIXED) on the queue that is opened"
        if first[c.DEFBIND] != DefBind.NOTFIXED:
            fix += f": {_alter_local_queue(put, first[c.QUEUE], DEFBIND='NOTFIXED')} on {put.qmgr}"
        return f"the message is bound to {put.qmgr}: its header {only}", fix
    return (
        f"the message's header {only}",
        f"define a queue manager alias with a blank RQMNAME on {put.qmgr}, and send to that name",
    )


def _explain_alias_target(put: PlannedPut, name: str) -> DetailAndFix:
    """Explain an alias whose TARGET is missing or of the wrong type."""
    aliases = [x for x in put.definitions if (x[c.QTYPE], x[c.TARGET]) == (QueueType.QALIAS, name)]
    alias = describe_queue(aliases[0]) if aliases else "the alias"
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
                f"the target of {alias} is {describe_queue(target)}, and an alias cannot resolve "
                "to a model queue or to another local alias"
            ),
            f"set TARGET of {alias} to a local, remote or cluster queue",
        )
    text, fix = _explain_missing_queue(put, name)
    return f"{alias} has TARGET({quote_name(name)}), and {text}", fix


def _explain_remote_queue(put: PlannedPut, name: str) -> DetailAndFix:
    """Explain a QREMOTE that is put-disabled, lacks RNAME or RQMNAME, or resolves to another."""
    remote = put.own(name)
    if put.reason == Reason.PUT_INHIBITED:
        return _explain_put_disabled(put, name)
    if put.reason == Reason.UNKNOWN_REMOTE_Q_MGR:
        queue = _describe_local_queue(put, name)
        return f"{queue} on {put.qmgr} has an RNAME, but its RQMNAME is blank", _RQMNAME_FIX
    if remote is not None and not remote[c.RNAME]:
        return (
            (
                f"{describe_queue(remote)} has a blank RNAME, so it is a queue manager alias, not "
                "a queue"
            ),
            f"set its RNAME, or use {name} as the object queue manager",
        )
    return (
        f"a remote queue definition resolves to a second one, QREMOTE({quote_name(name)})",
        "set RNAME and RQMNAME of the first to the final queue and its queue manager",
    )


def _explain_qmgr_name(put: PlannedPut, name: str) -> DetailAndFix:
    """Explain why the object queue manager name of a put does not resolve."""
    remote = _referring_qremote(put)
    subject = name if remote is None else f"{name} (RQMNAME of {describe_queue(remote)})"
    own_queue = put.own(name)
    if put.reason != Reason.UNKNOWN_REMOTE_Q_MGR:
        return _explain_transmission_queue(put, name, f"named like queue manager {name}")
    if own_queue is not None and own_queue[c.QTYPE] != QueueType.QALIAS:
        return (
            (
                f"{describe_queue(own_queue)} on {put.qmgr} has the name of queue manager {name}, "
                "but does not lead to it"
            ),
            "make it a queue manager alias with a blank RNAME and an XMITQ, or rename it",
        )
    group = put.index.groups.get(put.qmgr)
    if group and group == put.index.groups.get(name):
        return (
            f"{subject} is in queue-sharing group {group}, but {put.qmgr} has no route to it",
            (
                f"ALTER QMGR IGQ(ENABLED) on {put.qmgr}, or define a transmission queue "
                f"{quote_name(name)}"
            ),
        )
    return _explain_unknown_qmgr(put, name, subject)


def _explain_unknown_qmgr(put: PlannedPut, name: str, subject: str) -> DetailAndFix:
    """Explain why the sender knows no cluster member, alias or transmission queue of this name."""
    theirs, ours = put.index.clusters(name), put.index.clusters(put.qmgr)
    no_route = "no transmission queue or queue manager alias of that name, and no DEFXMITQ"
    define = (
        f"define a transmission queue or a queue manager alias {quote_name(name)} on {put.qmgr}"
    )
    if theirs & ours:
        return (
            (
                f"{subject} is in cluster {join_names(theirs & ours)}, but DISPLAY CLUSQMGR on "
                f"{put.qmgr} does not list it"
            ),
            f"check the channels from {name} and from {put.qmgr} to the full repositories",
        )
    aliases = [x for x in queues_named(put, name) if x[c.QUEUE] == name and x[c.QMGR] != put.qmgr]
    aliases = [x for x in aliases if x[c.QTYPE] == QueueType.QREMOTE and not x[c.RNAME]]
    if aliases:
        hosts = join_names(x[c.QMGR] for x in aliases)
        return (
            f"{subject} is a queue manager alias on {hosts}, which {put.qmgr} does not see",
            (
                f"share QREMOTE({quote_name(name)}) in a cluster that {put.qmgr} and its host "
                "are both in"
            ),
        )
    if theirs:
        return (
            f"{subject} is in {join_names(theirs)}; {put.qmgr} is not, and has {no_route}",
            f"advertise a queue manager alias {quote_name(name)} on a gateway, or {define}",
        )
    return (
        f"{put.qmgr} knows no queue manager {subject} in a cluster, and has {no_route}",
        f"correct the name, or {define}",
    )


def _explain_transmission_queue(put: PlannedPut, name: str, role: str) -> DetailAndFix:
    """Explain a transmission queue that is put-disabled, missing, or of the wrong type or usage."""
    queue = put.own(name)
    if put.reason == Reason.PUT_INHIBITED:
        return _explain_put_disabled(put, name, role)
    if queue is None:
        return (
            f"{name}, {role}, is not defined on {put.qmgr}",
            f"correct the name, or {commands.define('QLOCAL', name, USAGE='XMITQ')} on {put.qmgr}",
        )
    subject = f"{describe_queue(queue)} on {put.qmgr}, {role},"
    if queue[c.QTYPE] != QueueType.QLOCAL:
        return f"{subject} is not a local queue", "use a QLOCAL with USAGE(XMITQ)"
    return (
        f"{subject} has USAGE({Usage.NORMAL})",
        f"use another queue, or {_alter_local_queue(put, name, USAGE='XMITQ')} on {put.qmgr}",
    )


def _explain_named_xmitq(put: PlannedPut, name: str) -> DetailAndFix:
    """Explain why the XMITQ that a remote queue definition names cannot be used."""
    remotes = [x for x in put.definitions if x[c.XMITQ] == name]
    role = f"the XMITQ of {describe_queue(remotes[-1])}" if remotes else "the transmission queue"
    return _explain_transmission_queue(put, name, role)


def _explain_default_xmitq(put: PlannedPut, name: str) -> DetailAndFix:
    """Explain why the queue manager's DEFXMITQ cannot be used."""
    role = f"the DEFXMITQ used for the unknown queue manager {put.named_qmgr}"
    if put.reason == Reason.DEF_XMIT_Q_USAGE_ERROR and name == SCTQ:
        return (
            f"{name} is {role}, but MQ does not allow it as a default transmission queue",
            f"set DEFXMITQ of {put.qmgr} to another transmission queue, or to blank",
        )
    return _explain_transmission_queue(put, name, role)


def _explain_resolution_loop(put: PlannedPut, _name: str) -> DetailAndFix:
    """Return (problem, fix) for a put whose aliases and remote queues resolve in a circle."""
    names = join_names(describe_queue(x) for x in put.definitions)
    return (
        (
            f"name resolution loops, or exceeds {MAX_RESOLUTION_STEPS} steps, through {names} on "
            f"{put.qmgr}"
        ),
        "correct TARGET, RNAME or RQMNAME so that the chain ends at a queue",
    )


def disabled_topic_hosts(put: PlannedPut, name: str) -> set[str]:
    """Return the queue managers whose PUB(DISABLED) on a topic object applies to a publisher."""
    rows = [x for x in put.index.lookup(TOPICS, c.TOPIC, [name]) if x[c.PUB_ENABLED] is False]
    return {x[c.QMGR] for x in rows} & {put.qmgr} or {x[c.QMGR] for x in rows if x[c.CLUSTER]}


def _explain_publish_disabled(put: PlannedPut, name: str) -> DetailAndFix:
    """Return (problem, fix) for a publication that fails because a topic has PUB(DISABLED)."""
    rows = [x for x in put.index.lookup(TOPICS, c.TOPIC, [name]) if x[c.PUB_ENABLED] is False]
    hosts = join_names(disabled_topic_hosts(put, name)) or "its host"
    strings = (x[c.TOPICSTR] for x in rows if x[c.QMGR] == put.qmgr and not x[c.CLUSTER])
    overrides = any(x[c.CLUSTER] for x in put.index.lookup(TOPICS, c.TOPICSTR, strings))
    local = ", and a local definition overrides the cluster's" if overrides else ""
    topic, fix = commands.parameter("TOPIC", name), commands.alter("TOPIC", name, PUB=True)
    return f"{topic} on {hosts} has PUB(DISABLED){local}", f"{fix} on {hosts}"


def _chosen_name(put: PlannedPut) -> str:
    """Return the name of the cluster queue, topic or queue manager that a put is balanced over."""
    return put.named_qmgr if put.plan[c.KIND] == PlanKind.QMGR else put.name


def _explain_no_destination(put: PlannedPut, _name: str) -> DetailAndFix:
    """Return (problem, fix) for a put that the cluster workload algorithm finds no route for."""
    if put.reason == Reason.CLUSTER_PUT_INHIBITED:
        return _explain_all_put_disabled(put)
    if any(x[c.ELIMINATED_BY] == EXIT for x in put.candidates):
        return (
            "the cluster workload exit eliminated every destination",
            "change the exit to keep at least one candidate",
        )
    name = _chosen_name(put)
    rows = [x for x in queues_named(put, name) if x[c.QUEUE] == name]
    clusters = put.index.clusters(put.qmgr)
    hosts = join_names(x[c.QMGR] for x in rows if x[c.CLUSTER] in clusters) or "its hosts"
    shared = join_names(clusters.intersection(x[c.CLUSTER] for x in rows)) or "the cluster"
    return (
        f"{put.qmgr} knows no CLUSRCVR channel of {hosts} in {shared}, where {name} is shared",
        f"define a CLUSRCVR in {shared} on {hosts}, or ingest it if it exists",
    )


def _explain_all_put_disabled(put: PlannedPut) -> DetailAndFix:
    """Explain a put whose remaining cluster instances are all put-disabled."""
    disabled = {x[c.DEST_QMGR] for x in put.candidates if x[c.ELIMINATED_BY] == PUT_ENABLED}
    word = "PUB" if put.is_publication else "PUT"
    name = _chosen_name(put)
    enabled = [x for x in put.candidates if x[c.PUT_ENABLED] and x[c.DEST_QMGR] not in disabled]
    text = f"{name} has {word}(DISABLED) on {join_names(disabled)}"
    fix = f"set {word}(ENABLED) on one of these instances"
    host = min(disabled, default="")
    if not put.is_publication and (queue := put.index.queue(host, name)):
        fix = f"{alter_queue(queue, PUT=True)} on {host}"
        fix += " (or on another of these hosts)" if len(disabled) > 1 else ""
    if not enabled:
        return f"{text}, and there is no other candidate", fix
    others = join_names(x[c.DEST_QMGR] for x in enabled)
    if any(x[c.ELIMINATED_BY] in _RANK_RULES for x in enabled):
        return (
            f"{text}; it is enabled on {others}, but CLWLRANK is applied first",
            f"{fix}, or use CLWLPRTY instead of CLWLRANK for a standby",
        )
    return f"{text}; it is enabled on {others}, which an earlier rule eliminated", fix


def _explain_streamq(put: PlannedPut, name: str) -> DetailAndFix:
    """Explain a put that fails because its STRMQOS(MUSTDUP) copy cannot be put."""
    queue, copy = _describe_local_queue(put, put.name), put.own(name)
    detail, fix = "the copy cannot be put", f"explain a put to {name} on {put.qmgr} to see why"
    if copy is not None and not copy[c.PUT_ENABLED]:
        detail, fix = _explain_put_disabled(put, name)
    elif copy is None and put.reason == Reason.UNKNOWN_OBJECT_NAME:
        detail, fix = _explain_missing_queue(put, name)
    return (
        (
            f"{queue} on {put.qmgr} has STREAMQ({quote_name(name)}) with STRMQOS(MUSTDUP), and "
            f"{detail}"
        ),
        f"{fix}; or {_alter_local_queue(put, put.name, STRMQOS='BESTEF')} if copies may be lost",
    )


_BY_STEP: Final[Mapping[str, Callable[[PlannedPut, str], DetailAndFix]]] = {
    FailedStep.OBJECT_NAME: _explain_missing_queue,
    FailedStep.ALIAS: _explain_put_disabled,
    FailedStep.ALIAS_TARGET: _explain_alias_target,
    FailedStep.LOCAL_QUEUE: _explain_put_disabled,
    FailedStep.REMOTE_QUEUE: _explain_remote_queue,
    FailedStep.QMGR_ALIAS: partial(_explain_put_disabled, role="a queue manager alias"),
    FailedStep.QMGR_NAME: _explain_qmgr_name,
    FailedStep.XMITQ: _explain_named_xmitq,
    FailedStep.DEFXMITQ: _explain_default_xmitq,
    FailedStep.LOOP: _explain_resolution_loop,
    FailedStep.TOPIC: _explain_publish_disabled,
    FailedStep.CHOICE: _explain_no_destination,
    FailedStep.CLUSTER_XMITQ: partial(_explain_put_disabled, role="the cluster transmission queue"),
    FailedStep.STREAMQ: _explain_streamq,
}
