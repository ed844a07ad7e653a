"""Why a put fails or leaves out a queue instance, and how to fix it.

A plan names the step and the object at which it failed (`failed_step`, `failed_object`). `_BY_STEP`
has one function per step. Each looks the object up, and returns what is wrong and the fix.

Source: SEMANTICS 1 (S2, S3), 2, 3, P4, P5.
"""

from collections.abc import Callable, Iterator, Mapping
from functools import partial
from operator import itemgetter
from typing import Final, NamedTuple

from clwl_spark.mq import commands
from clwl_spark.mq.algorithm.resolution import MAX_RESOLUTION_STEPS
from clwl_spark.mq.algorithm.rules import EXIT, PUT_ENABLED
from clwl_spark.mq.syntax import quote_name
from clwl_spark.mq.text.lists import join_names
from clwl_spark.mq.vocabulary import SCTQ, DefBind, FailedStep, PlanKind, QueueType, Reason, Usage
from clwl_spark.routing.paths.caches import deleted_objects, stale_inhibition
from clwl_spark.routing.paths.model import DetailAndFix
from clwl_spark.routing.paths.network import Network
from clwl_spark.routing.paths.put_plans import PlannedPut, alter_queue, chosen_name, describe_queue
from clwl_spark.rows import Row, group_by
from clwl_spark.tables import CLUSTER_CHANNELS, QUEUES, TOPICS
from clwl_spark.tables import columns as c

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


def _instances(put: PlannedPut, name: str) -> list[Row]:
    return [queue for queue in queues_named(put, name) if queue[c.QUEUE] == name]


def excluded_instances(put: PlannedPut, name: str) -> list[Exclusion]:
    """Explain why a put never considers some instances of a queue, and how to fix that.

    The instances that come closest to being eligible are first.
    """
    clusters = put.index.clusters(put.qmgr)
    considered = set()
    if put.plan[c.KIND] == PlanKind.QUEUE and name == put.name:
        considered = {candidate[c.DEST_QMGR] for candidate in put.candidates}
    # The target of an alias may be a second alias, which name resolution skips.
    considered = considered or set(put.index.hosts(put.qmgr, name))
    queues = [queue for queue in _instances(put, name) if queue[c.QMGR] not in considered]
    # Those in the sender's clusters come first, then those in other clusters, then the rest.
    queues.sort(key=lambda queue: (queue[c.CLUSTER] not in clusters, not queue[c.CLUSTER]))
    by_host = group_by(queues, itemgetter(c.QMGR))
    # Each lookup scans a table, so fill the cache for all hosts at once.
    put.index.lookup(CLUSTER_CHANNELS, c.QMGR, by_host)
    hosts_by_reason = group_by(
        by_host, lambda host: next(_exclusion_reasons(put, by_host[host][0], clusters))
    )

    exclusions = []
    for (why, fix), hosts in hosts_by_reason.items():
        # A command says "on the host" until here, so that the hosts can be grouped by it.
        fix_with_hosts = fix.replace(") on the host", f") on {join_names(hosts)}")
        exclusions.append(Exclusion(hosts, why, fix_with_hosts, is_by_name=fix == _LEAVE_BLANK))
    return exclusions


def _exclusion_reasons(put: PlannedPut, queue: Row, clusters: set[str]) -> Iterator[DetailAndFix]:
    """Yield (why, fix) for each reason that a put cannot use a queue instance, basic ones first."""
    qmgr = put.qmgr
    name = queue[c.QUEUE]
    cluster = queue[c.CLUSTER]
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
    sharing_fix = _sharing_fix(put, queue, clusters)
    if not cluster:
        yield "it is not shared in a cluster", sharing_fix
    why = f"it is shared in cluster {cluster}, while {qmgr} is in {join_names(clusters)}"
    if cluster not in clusters:
        if cluster.upper() in {own.upper() for own in clusters}:
            yield f"{why} (names are case-sensitive)", sharing_fix
        yield why, f"share it in a cluster of {qmgr}, or advertise an alias for it on a gateway"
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


def _sharing_fix(put: PlannedPut, queue: Row, sender_clusters: set[str]) -> str:
    host = queue[c.QMGR]
    common = sender_clusters & put.index.clusters(host)
    if not common:
        return (
            f"advertise an alias for it on a gateway, or join its host to a cluster of {put.qmgr}"
        )
    # MQ does not allow both CLUSTER and CLUSNL, so a namelist must be cleared.
    has_namelist = Network(put.index).attribute(host, "queue", queue[c.QUEUE], "CLUSNL")
    command = alter_queue(queue, CLUSTER=min(common), CLUSNL="" if has_namelist else None)
    return f"{command} on the host"


def _resolution_obstacles(put: PlannedPut, name: str) -> Iterator[DetailAndFix]:
    qmgrs_named_with_it = [step.object_qmgr for step in put.path if step.object_name == name]
    object_qmgr = qmgrs_named_with_it[-1] if qmgrs_named_with_it else put.named_qmgr
    local = put.own(name)
    is_balanced = name == put.name and put.candidates
    if object_qmgr:
        yield f"the put names queue manager {object_qmgr}", _LEAVE_BLANK
    elif local is not None and not is_balanced:
        subject = f"{describe_queue(local)} on {put.qmgr}"
        if local[c.QTYPE] == QueueType.QLOCAL:
            subject += ", which is not shared in a cluster,"
        yield f"{subject} takes precedence", "delete or rename the local definition"


_RANK_RULES: Final = (3, 4)
_RQMNAME_FIX: Final = (
    "set its RQMNAME to the queue's host, or replace it with a QALIAS to let the cluster choose"
)


def fault_owner(put: PlannedPut, step: str) -> str:
    """Return the queue manager on which to fix the object that a put fails at."""
    if step == FailedStep.CHOICE:
        return min(_put_disabled_hosts(put), default=put.qmgr)
    return put.qmgr


def _put_disabled_hosts(put: PlannedPut) -> set[str]:
    return {
        candidate[c.DEST_QMGR]
        for candidate in put.candidates
        if candidate[c.ELIMINATED_BY] == PUT_ENABLED
    }


def explain_failed_step(put: PlannedPut, step: str, name: str) -> DetailAndFix:
    """Return (problem, fix) for the object at which a put's name resolution or routing failed."""
    stale = stale_inhibition(put, step, name)
    return (stale.text, stale.fix) if stale else _BY_STEP[step](put, name)


def _describe_local_queue(put: PlannedPut, name: str) -> str:
    """Format the type and name of a queue on the putting queue manager; QLOCAL if it has none."""
    return describe_queue(put.own(name) or {c.QTYPE: QueueType.QLOCAL.value, c.QUEUE: name})


def _alter_local_queue(put: PlannedPut, name: str, **attributes: object) -> str:
    return alter_queue(put.own(name) or {c.QTYPE: "QLOCAL", c.QUEUE: name}, **attributes)


def _explain_put_disabled(put: PlannedPut, name: str, role: str = "") -> DetailAndFix:
    subject = f"{_describe_local_queue(put, name)} on {put.qmgr}"
    if role:
        subject += f", {role},"
    return (
        f"{subject} has PUT(DISABLED)",
        f"{_alter_local_queue(put, name, PUT=True)} on {put.qmgr}",
    )


def _referring_qremote(put: PlannedPut) -> Row | None:
    """Return the QREMOTE whose RQMNAME gave a put its resolved queue manager name, if any."""
    for queue in reversed(put.definitions):
        if queue[c.QTYPE] == QueueType.QREMOTE and queue[c.RQMNAME] == put.named_qmgr:
            return queue
    return None


def _explain_missing_queue(put: PlannedPut, name: str) -> DetailAndFix:
    missing = f"{put.qmgr} has no queue {name}"
    if name.startswith("SYSTEM.") and not any(
        queue[c.CLUSTER] for queue in queues_named(put, name)
    ):
        return (
            f"the snapshot shows no queue {name} on {put.qmgr}, though MQ may have created it",
            f"ingest the output of dmpmqcfg -a for {put.qmgr}, which includes SYSTEM queues",
        )

    holders = {
        record.holder
        for record in deleted_objects(Network(put.index), "queue")
        if record.host == put.qmgr and record.name == name
    }
    if holders:
        return (
            f"{missing}, but DISPLAY QCLUSTER on {join_names(holders)} still lists it there",
            (
                "capture both again, in case one is outdated; if they still differ, define the "
                f"queue or check the channels from {put.qmgr} to the full repositories"
            ),
        )

    if exclusions := excluded_instances(put, name):
        hosts, why, fix, is_by_name = exclusions[0]
        if is_by_name:
            why, fix = _explain_local_qmgr_name(put)
        return f"{missing}; it exists on {join_names(hosts)}, but {why}", fix

    in_other_case = {queue[c.QUEUE] for queue in queues_named(put, name)} - {name}
    if in_other_case:
        return missing, f"use the exact name, {join_names(map(quote_name, in_other_case))}"
    if put.index.lookup(TOPICS, c.TOPIC, [name]):
        return f"{missing}; that is a topic object", "use a QALIAS with TARGTYPE(TOPIC) to publish"
    return (
        f"{missing}, and neither has any other queue manager in the snapshot",
        "correct the name or define the queue; if it exists, ingest its host's definitions",
    )


def _explain_local_qmgr_name(put: PlannedPut) -> DetailAndFix:
    """Return (why, fix) for a put that names its own queue manager and so misses cluster queues."""
    names_qmgr = f"names queue manager {put.named_qmgr}, so only local definitions count"
    remote = _referring_qremote(put)
    if remote is not None:
        blank_it = _alter_local_queue(put, remote[c.QUEUE], RQMNAME="")
        fix = _RQMNAME_FIX if remote[c.RNAME] else blank_it
        return f"{describe_queue(remote)} {names_qmgr}", fix
    if not put.has_arrived:
        return f"the open {names_qmgr}", "leave the object queue manager name blank"

    opened = put.own(put.plan[c.OBJECT_NAME])
    if opened is not None and opened[c.CLUSTER] and put.is_from_cluster and not put.is_addressed:
        fix = "open with MQOO_BIND_NOT_FIXED, or set DEFBIND(NOTFIXED) on the queue that is opened"
        if opened[c.DEFBIND] != DefBind.NOTFIXED:
            fix += f": {_alter_local_queue(put, opened[c.QUEUE], DEFBIND='NOTFIXED')} on {put.qmgr}"
        return f"the message is bound to {put.qmgr}: its header {names_qmgr}", fix
    return (
        f"the message's header {names_qmgr}",
        f"define a queue manager alias with a blank RQMNAME on {put.qmgr}, and send to that name",
    )


def _explain_alias_target(put: PlannedPut, name: str) -> DetailAndFix:
    aliases = [
        queue
        for queue in put.definitions
        if queue[c.QTYPE] == QueueType.QALIAS and queue[c.TARGET] == name
    ]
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
    its_clusters = put.index.clusters(name)
    common_clusters = its_clusters & put.index.clusters(put.qmgr)
    no_route = "no transmission queue or queue manager alias of that name, and no DEFXMITQ"
    define = (
        f"define a transmission queue or a queue manager alias {quote_name(name)} on {put.qmgr}"
    )
    if common_clusters:
        return (
            (
                f"{subject} is in cluster {join_names(common_clusters)}, but DISPLAY CLUSQMGR on "
                f"{put.qmgr} does not list it"
            ),
            f"check the channels from {name} and from {put.qmgr} to the full repositories",
        )
    alias_hosts = [
        queue[c.QMGR]
        for queue in _instances(put, name)
        if queue[c.QMGR] != put.qmgr and queue[c.QTYPE] == QueueType.QREMOTE and not queue[c.RNAME]
    ]
    if alias_hosts:
        hosts = join_names(alias_hosts)
        return (
            f"{subject} is a queue manager alias on {hosts}, which {put.qmgr} does not see",
            (
                f"share QREMOTE({quote_name(name)}) in a cluster that {put.qmgr} and its host "
                "are both in"
            ),
        )
    if its_clusters:
        return (
            f"{subject} is in {join_names(its_clusters)}; {put.qmgr} is not, and has {no_route}",
            f"advertise a queue manager alias {quote_name(name)} on a gateway, or {define}",
        )
    return (
        f"{put.qmgr} knows no queue manager {subject} in a cluster, and has {no_route}",
        f"correct the name, or {define}",
    )


def _explain_transmission_queue(put: PlannedPut, name: str, role: str) -> DetailAndFix:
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
    remotes = [queue for queue in put.definitions if queue[c.XMITQ] == name]
    role = f"the XMITQ of {describe_queue(remotes[-1])}" if remotes else "the transmission queue"
    return _explain_transmission_queue(put, name, role)


def _explain_default_xmitq(put: PlannedPut, name: str) -> DetailAndFix:
    role = f"the DEFXMITQ used for the unknown queue manager {put.named_qmgr}"
    if put.reason == Reason.DEF_XMIT_Q_USAGE_ERROR and name == SCTQ:
        return (
            f"{name} is {role}, but MQ does not allow it as a default transmission queue",
            f"set DEFXMITQ of {put.qmgr} to another transmission queue, or to blank",
        )
    return _explain_transmission_queue(put, name, role)


def _explain_resolution_loop(put: PlannedPut, _name: str) -> DetailAndFix:
    """Return (problem, fix) for a put whose aliases and remote queues resolve in a circle."""
    names = join_names(describe_queue(queue) for queue in put.definitions)
    return (
        (
            f"name resolution loops, or exceeds {MAX_RESOLUTION_STEPS} steps, through {names} on "
            f"{put.qmgr}"
        ),
        "correct TARGET, RNAME or RQMNAME so that the chain ends at a queue",
    )


def _disabled_topics(put: PlannedPut, name: str) -> list[Row]:
    topics = put.index.lookup(TOPICS, c.TOPIC, [name])
    return [topic for topic in topics if topic[c.PUB_ENABLED] is False]


def disabled_topic_hosts(put: PlannedPut, name: str) -> set[str]:
    """Return the queue managers whose PUB(DISABLED) on a topic object applies to a publisher."""
    topics = _disabled_topics(put, name)
    # The publisher's own definition overrides those in the cluster.
    if any(topic[c.QMGR] == put.qmgr for topic in topics):
        return {put.qmgr}
    return {topic[c.QMGR] for topic in topics if topic[c.CLUSTER]}


def _explain_publish_disabled(put: PlannedPut, name: str) -> DetailAndFix:
    hosts = join_names(disabled_topic_hosts(put, name)) or "its host"
    text = f"{commands.parameter('TOPIC', name)} on {hosts} has PUB(DISABLED)"
    local_strings = [
        topic[c.TOPICSTR]
        for topic in _disabled_topics(put, name)
        if topic[c.QMGR] == put.qmgr and not topic[c.CLUSTER]
    ]
    if any(topic[c.CLUSTER] for topic in put.index.lookup(TOPICS, c.TOPICSTR, local_strings)):
        text += ", and a local definition overrides the cluster's"
    return text, f"{commands.alter('TOPIC', name, PUB=True)} on {hosts}"


def _explain_no_destination(put: PlannedPut, _name: str) -> DetailAndFix:
    """Return (problem, fix) for a put that the cluster workload algorithm finds no route for."""
    if put.reason == Reason.CLUSTER_PUT_INHIBITED:
        return _explain_all_put_disabled(put)
    if any(candidate[c.ELIMINATED_BY] == EXIT for candidate in put.candidates):
        return (
            "the cluster workload exit eliminated every destination",
            "change the exit to keep at least one candidate",
        )
    name = chosen_name(put.plan)
    clusters = put.index.clusters(put.qmgr)
    instances = [queue for queue in _instances(put, name) if queue[c.CLUSTER] in clusters]
    hosts = join_names(queue[c.QMGR] for queue in instances) or "its hosts"
    shared = join_names(queue[c.CLUSTER] for queue in instances) or "the cluster"
    return (
        f"{put.qmgr} knows no CLUSRCVR channel of {hosts} in {shared}, where {name} is shared",
        f"define a CLUSRCVR in {shared} on {hosts}, or ingest it if it exists",
    )


def _explain_all_put_disabled(put: PlannedPut) -> DetailAndFix:
    disabled_hosts = _put_disabled_hosts(put)
    keyword = "PUB" if put.is_publication else "PUT"
    name = chosen_name(put.plan)
    text = f"{name} has {keyword}(DISABLED) on {join_names(disabled_hosts)}"

    first_host = min(disabled_hosts, default="")
    queue = None if put.is_publication else put.index.queue(first_host, name)
    if queue:
        fix = f"{alter_queue(queue, PUT=True)} on {first_host}"
        if len(disabled_hosts) > 1:
            fix += " (or on another of these hosts)"
    else:
        fix = f"set {keyword}(ENABLED) on one of these instances"

    enabled = [
        candidate
        for candidate in put.candidates
        if candidate[c.PUT_ENABLED] and candidate[c.DEST_QMGR] not in disabled_hosts
    ]
    if not enabled:
        return f"{text}, and there is no other candidate", fix
    enabled_hosts = join_names(candidate[c.DEST_QMGR] for candidate in enabled)
    if any(candidate[c.ELIMINATED_BY] in _RANK_RULES for candidate in enabled):
        return (
            f"{text}; it is enabled on {enabled_hosts}, but CLWLRANK is applied first",
            f"{fix}, or use CLWLPRTY instead of CLWLRANK for a standby",
        )
    return f"{text}; it is enabled on {enabled_hosts}, which an earlier rule eliminated", fix


def _explain_streamq(put: PlannedPut, name: str) -> DetailAndFix:
    queue = _describe_local_queue(put, put.name)
    stream_queue = put.own(name)
    if stream_queue is not None and not stream_queue[c.PUT_ENABLED]:
        detail, fix = _explain_put_disabled(put, name)
    elif stream_queue is None and put.reason == Reason.UNKNOWN_OBJECT_NAME:
        detail, fix = _explain_missing_queue(put, name)
    else:
        detail = "the copy cannot be put"
        fix = f"explain a put to {name} on {put.qmgr} to see why"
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
