"""The ending of a put that fails, unless definitions that were not ingested may explain it.

Source: SEMANTICS 11.
"""

from collections.abc import Iterable, Iterator
from dataclasses import replace
from functools import partial
from typing import NamedTuple

from clwl_spark.mq import commands
from clwl_spark.mq.attributes import KEYWORDS
from clwl_spark.mq.read.rows import TEMPORARY_NAMES
from clwl_spark.mq.vocabulary import (
    STATUS_TIERS,
    ChannelType,
    Disposition,
    FailedStep,
    ObjectType,
    PlanKind,
    QmType,
    QueueType,
    Reason,
)
from clwl_spark.paths.caches import STALE_CACHE, StaleRecord, deleted_objects, stale_inhibition
from clwl_spark.paths.causes import (
    explain_failed_step,
    fault_owner,
)
from clwl_spark.paths.model import (
    ANY_QUEUE,
    DetailAndFix,
    Ending,
    Hop,
    StatusOverrides,
    refused_ending,
    unknown_ending,
)
from clwl_spark.paths.network import Network, cached_per_network, capture_advice
from clwl_spark.paths.put_plans import UNKNOWN_NAME_REASONS, PlannedPut, topic_string
from clwl_spark.paths.queues import delivery_ending
from clwl_spark.rows import Row
from clwl_spark.snapshots.default_view import OUTSIDE_FILTER, SHOWS_IT, filter_mark
from clwl_spark.snapshots.sharing_groups import disputed_columns
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.tables import (
    CAPTURES,
    CHANNEL_STATUS,
    CLUSTER_CHANNELS,
    CLUSTER_SENDERS,
    QUEUES,
    TOPICS,
    Table,
)
from clwl_spark.tables import columns as c
from clwl_spark.text.lists import join_names


class RepositoryProblem(NamedTuple):
    """Evidence, as a clause, that no channel to a full repository works.

    Attributes:
        may_have_joined: the channels may have worked earlier.
        is_unanswered: a temporary name shows that no repository has ever answered.
        has_untried: the channel to another full repository has no status, so it may start.
    """

    evidence: str
    may_have_joined: bool = False
    is_unanswered: bool = False
    has_untried: bool = False


def repository_receivers(snapshot: Snapshot) -> list[Row]:
    """Return the CLUSRCVRs of the full repositories of all clusters."""
    return snapshot.lookup(CLUSTER_CHANNELS, c.QMTYPE, [QmType.REPOS.value])


def repository_problem(
    snapshot: Snapshot, qmgr: str, cluster: str, overrides: StatusOverrides | None = None
) -> RepositoryProblem | None:
    """Return the evidence that a member cannot reach a cluster's full repositories, if any."""

    def in_cluster(rows: Iterable[Row]) -> list[Row]:
        return [row for row in rows if row[c.CLUSTER] == cluster]

    own_receivers = in_cluster(snapshot.lookup(CLUSTER_CHANNELS, c.QMGR, [qmgr]))
    if not own_receivers or any(row[c.QMTYPE] == QmType.REPOS for row in own_receivers):
        return None  # It is not a member, or it is a full repository itself.

    cached = in_cluster(
        snapshot.lookup(CLUSTER_CHANNELS, c.QMTYPE, [QmType.REPOS.value], observer=qmgr)
    )
    repositories = cached + in_cluster(repository_receivers(snapshot))
    repository_channels = {row[c.CHANNEL] for row in repositories}
    senders = snapshot.lookup(CLUSTER_SENDERS, c.QMGR, [qmgr])
    manual_senders = {row[c.CHANNEL] for row in in_cluster(senders)}
    other_senders = {row[c.CHANNEL] for row in senders} - manual_senders

    statuses = _statuses_to_repositories(snapshot, qmgr, repository_channels, other_senders)
    if overrides:
        statuses = _with_overrides(statuses, qmgr, repositories, overrides)
    if statuses:
        untried = repository_channels - {row[c.CHANNEL] for row in statuses}
        return _problem_from_statuses(statuses, untried, has_joined=bool(cached))

    # Without a status, only the member's own definitions can show a problem.
    is_known_to_repository = any((row[c.SOURCE] or "").endswith(SHOWS_IT) for row in own_receivers)
    if cached or manual_senders & repository_channels or is_known_to_repository:
        return None
    return _problem_from_definitions(snapshot, qmgr, manual_senders, repository_channels)


def _statuses_to_repositories(
    snapshot: Snapshot, qmgr: str, repository_channels: set[str], other_senders: set[str]
) -> list[Row]:
    """Return the statuses of a member's CLUSSDRs to the full repositories of one cluster.

    A channel that has never connected also counts. A status has no cluster, so only the names of
    the manual CLUSSDRs of other clusters (`other_senders`) can rule such a channel out.
    """
    statuses = []
    for status in snapshot.lookup(CHANNEL_STATUS, c.QMGR, [qmgr]):
        if status[c.CHLTYPE] != ChannelType.CLUSSDR:
            continue
        channel = status[c.CHANNEL]
        if channel in repository_channels or (
            _is_temporary(status) and channel not in other_senders
        ):
            statuses.append(status)
    return statuses


def _with_overrides(
    statuses: list[Row], qmgr: str, receivers: Iterable[Row], overrides: StatusOverrides
) -> list[Row]:
    """Return a member's statuses of the channels to `receivers`, as an outage worsens them."""
    by_channel = {(status[c.CHANNEL], status[c.REMOTE_QMGR]): status for status in statuses}
    for dest, channel in {(receiver[c.QMGR], receiver[c.CHANNEL]) for receiver in receivers}:
        for override in overrides.get((dest, channel), ()):
            current = by_channel.get((channel, dest))
            is_worse = current is None or STATUS_TIERS.get(current[c.STATUS], 1) < override.tier
            if override.on in ("", qmgr) and is_worse:
                by_channel[channel, dest] = {
                    c.CHANNEL: channel,
                    c.REMOTE_QMGR: dest,
                    c.STATUS: override.status,
                }
    return list(by_channel.values())


def _is_temporary(status: Row) -> bool:
    """Return whether a status names its partner SYSTEM.TEMP..., as MQ does before first contact."""
    return bool(status[c.REMOTE_QMGR].startswith(TEMPORARY_NAMES))


def _problem_from_statuses(
    statuses: list[Row], untried: set[str], *, has_joined: bool
) -> RepositoryProblem | None:
    """Return why a member's CLUSSDR statuses show that it reaches no full repository, or None."""
    temporary = [status for status in statuses if _is_temporary(status)]
    unanswered = {status[c.CHANNEL] for status in temporary}
    healthy = {status[c.CHANNEL] for status in statuses if STATUS_TIERS.get(status[c.STATUS]) == 1}
    if healthy - unanswered:
        return None
    evidence = join_names(f"{status[c.CHANNEL]} is {status[c.STATUS]}" for status in statuses)
    if temporary and not has_joined:
        name = temporary[0][c.REMOTE_QMGR]
        return RepositoryProblem(
            f"{evidence}, and {name} shows that no repository has answered", is_unanswered=True
        )
    return RepositoryProblem(evidence, may_have_joined=True, has_untried=bool(untried))


def _problem_from_definitions(
    snapshot: Snapshot, qmgr: str, manual_senders: set[str], repository_channels: set[str]
) -> RepositoryProblem | None:
    """Return why a member reaches no full repository, if its manual CLUSSDR is wrong or missing."""
    if not manual_senders:
        # Only a snapshot that holds manual CLUSSDRs at all can show that one is missing.
        if snapshot.lookup(CLUSTER_SENDERS, c.CHANNEL, repository_channels):
            return RepositoryProblem(f"the snapshot has no CLUSSDR of {qmgr} in this cluster")
        return None

    partners = snapshot.lookup(CLUSTER_CHANNELS, c.CHANNEL, manual_senders)
    if not partners and qmgrs_without_dump(snapshot):
        return None  # The other end may be on a queue manager whose capture failed.
    leads_to_partial_repository = any(partner[c.QMTYPE] == QmType.NORMAL for partner in partners)
    if not repository_channels and not leads_to_partial_repository:
        return None  # Without any known repository, the other end was probably just not ingested.
    names = join_names(manual_senders)
    return RepositoryProblem(f"CLUSSDR {names} matches no CLUSRCVR of a full repository")


def not_ingested_ending(qmgr: str, name: str, text: str = "") -> Ending:
    """Build the unknown ending of messages whose path needs definitions that are missing."""
    text = text or f"the definitions of {qmgr} were not ingested"
    return unknown_ending(
        qmgr, "NOT_INGESTED", name, text, f"ingest the output of dmpmqcfg -m {qmgr} -a"
    )


def failed_put_ending(network: Network, hop: Hop, route: Row | None) -> Ending:
    """Build the ending of a put, or one of its routes, that fails: usually refused, with a cause.

    It is unknown if missing definitions may explain it. A put to `ANY_QUEUE` counts as delivered.
    """
    put = PlannedPut(network.snapshot, hop.plan, hop.candidates, hop.routes)
    if route is not None and route[c.IS_LOCAL]:
        stream_queue = network.queue(put.qmgr, put.name)[c.STREAMQ]
        return _refusal(put, route[c.PUT_REASON], FailedStep.STREAMQ.value, stream_queue or "")
    if route is not None:
        return _refusal(
            put, route[c.PUT_REASON], FailedStep.CLUSTER_XMITQ.value, route[c.XMITQ] or ""
        )

    step = str(hop.plan[c.FAILED_STEP] or "")
    name = hop.plan[c.FAILED_OBJECT] or ""
    if step == FailedStep.OBJECT_NAME and name == ANY_QUEUE:
        return Ending(Disposition.DELIVERED, put.qmgr, ANY_QUEUE)
    return _missing_definitions(network, put, name) or _refusal(put, put.reason, step, name)


def _refusal(put: PlannedPut, reason: int, step: str, name: str) -> Ending:
    """Build the ending of a put that fails at an object. It is explained only when asked for."""
    stale = stale_inhibition(put, step, name)
    return Ending(
        Disposition.REFUSED,
        put.qmgr,
        reason=reason,
        cause=step,
        object=name,
        owner=fault_owner(put, step),
        diagnosis=partial(_explain_failed_put, put),
        root=stale.obstacle if stale else None,
        plan=put.plan,
    )


def _explain_failed_put(put: PlannedPut, ending: Ending) -> DetailAndFix:
    """Return (problem, fix) for a put that is refused or dead-lettered."""
    if not ending.cause:  # An earlier release stored the plan.
        return "", ""
    has_arrived = ending.disposition != Disposition.REFUSED
    return explain_failed_step(replace(put, has_arrived=has_arrived), ending.cause, ending.object)


def _missing_definitions(network: Network, put: PlannedPut, name: str) -> Ending | None:
    """Return an unknown ending if a put may fail only because definitions were not ingested."""
    qmgr = put.qmgr
    if put.reason in (Reason.PUT_INHIBITED, Reason.CLUSTER_PUT_INHIBITED):
        return None
    if not network.is_ingested(qmgr):
        return not_ingested_ending(qmgr, qmgr)
    if put.reason not in UNKNOWN_NAME_REASONS:
        return None
    # A put-disabled definition on the path fails the put even if the name does exist.
    if not all(queue[c.PUT_ENABLED] for queue in put.definitions):
        return None
    # Only a dump lists the queues that MQ itself creates.
    is_omitted = name.startswith("SYSTEM.") and not network.captured(qmgr, "DUMP")
    if is_omitted or not network.has_all_queues(qmgr):
        text = f"the snapshot has only some queues of {qmgr}, and does not show {name or 'TARGET'}"
        return not_ingested_ending(qmgr, name, text)
    return _missing_from_cluster(network, qmgr, name) if put.misses_in_cluster else None


def _missing_from_cluster(network: Network, qmgr: str, name: str) -> Ending | None:
    """Return an unknown ending if a member that was not ingested may advertise a name."""
    host = possible_host(network, qmgr)
    if host:
        text = f"{name} is not in the snapshot, which lacks the dump of {host}"
        fix = f"ingest the output of dmpmqcfg -m {host} -a"
        return unknown_ending(qmgr, "NOT_INGESTED", name, text, fix)
    cluster = unseen_cluster(network, qmgr)
    if cluster and not network.snapshot.lookup(QUEUES, c.QUEUE, [name], any_case=True):
        text = f"{name} is not in the snapshot, which has no full repository of {cluster}"
        displays = " and ".join(
            commands.display(subject, "*", "ALL") for subject in ("QCLUSTER", "CLUSQMGR")
        )
        return unknown_ending(
            qmgr, "NOT_INGESTED", name, text, f"ingest {displays} from a full repository"
        )
    return None


def qmgrs_without_dump(snapshot: Snapshot) -> list[str]:
    """Return the queue managers whose capture failed, and that have no earlier definitions."""
    dumps = snapshot.lookup(CAPTURES, c.SUBJECT, ["DUMP"])
    return [row[c.QMGR] for row in dumps if row[c.WHOLE] is False]


@cached_per_network
def possible_host(network: Network, qmgr: str) -> str:
    """Return a queue manager without a dump that may advertise more queues to this one."""
    missing = qmgrs_without_dump(network.snapshot)
    if not missing:
        return ""
    repositories = repository_receivers(network.snapshot)
    fully_listed_clusters = {
        row[c.CLUSTER] for row in repositories if network.captured(row[c.QMGR], "QCLUSTER")
    }
    return min(missing) if network.snapshot.clusters(qmgr) - fully_listed_clusters else ""


@cached_per_network
def unseen_cluster(network: Network, qmgr: str) -> str:
    """Return a cluster of the queue manager whose full repositories were not ingested, if any."""
    snapshot = network.snapshot
    with_repository = {receiver[c.CLUSTER] for receiver in repository_receivers(snapshot)}
    without_repository = snapshot.clusters(qmgr) - with_repository
    # A manual CLUSSDR without a known receiver shows that the repository is outside the snapshot.
    unseen = [
        sender[c.CLUSTER]
        for sender in snapshot.lookup(CLUSTER_SENDERS, c.QMGR, [qmgr])
        if sender[c.CLUSTER] in without_repository
        and not snapshot.lookup(CLUSTER_CHANNELS, c.CHANNEL, [sender[c.CHANNEL]])
    ]
    return min(unseen, default="")


@cached_per_network
def find_isolation(network: Network, qmgr: str, cluster: str) -> RepositoryProblem | None:
    """Return why a member reaches no full repository of a cluster; None if it may reach one."""
    problem = repository_problem(network.snapshot, qmgr, cluster, network.hits)
    return problem if problem and not problem.has_untried else None


def isolated_by_outage(network: Network) -> set[str]:
    """Return the cluster members that reach no full repository during the simulated outage."""
    # A repository that was not ingested is known only from its members' views.
    repositories = network.snapshot.memo.get(
        "repository channels",
        lambda: network.snapshot.distinct(
            CLUSTER_CHANNELS.name,
            (c.QMGR, c.CHANNEL, c.CLUSTER),
            lambda col: col(c.QMTYPE) == QmType.REPOS.value,
        ),
    )
    clusters = {cluster for qmgr, name, cluster in repositories if (qmgr, name) in network.hits}
    members = network.snapshot.lookup(CLUSTER_CHANNELS, c.CLUSTER, clusters)
    return {member[c.QMGR] for member in members if is_isolated(network, member[c.QMGR])}


@cached_per_network
def is_isolated(network: Network, qmgr: str) -> bool:
    """Return whether a queue manager reaches no full repository in one of its clusters."""
    return any(
        find_isolation(network, qmgr, cluster) for cluster in network.snapshot.clusters(qmgr)
    )


def repository_access_key(network: Network, qmgr: str) -> tuple[object, ...]:
    """Summarize a member's access to its full repositories, for comparing two snapshots."""
    clusters = sorted(network.snapshot.clusters(qmgr))
    unseen = unseen_cluster(network, qmgr) or possible_host(network, qmgr)
    return unseen, *(find_isolation(network, qmgr, cluster) for cluster in clusters)


def repository_lookup_problem(network: Network, hop: Hop) -> Ending | None:
    """Return a certain or possible 2189 failure if an MQOPEN needs an unreachable repository."""
    qmgr = hop.place.qmgr
    plan = hop.plan
    if plan[c.KIND] == PlanKind.TOPIC or any(candidate[c.IS_LOCAL] for candidate in hop.candidates):
        return None
    problem = _isolation_in_all(network, qmgr, {route[c.CLUSTER] or "" for route in hop.routes})
    if problem is None:
        return None
    is_queue = plan[c.KIND] == PlanKind.QUEUE
    name = plan[c.RESOLVED_OBJECT] if is_queue else plan[c.RESOLVED_QMGR]
    if _has_cached(network, qmgr, name):
        return None

    text = f"{qmgr} cannot reach a full repository ({problem.evidence})"
    if plan[c.FIRST_OPEN] or problem.is_unanswered:
        fix = f"restore a cluster-sender channel from {qmgr} to a full repository"
        diagnosis = (f"{text}, and has not cached {name}", fix)
        return refused_ending(
            qmgr, Reason.CLUSTER_RESOLUTION_ERROR, "REPOSITORIES", name, diagnosis
        )
    # A running channel to a destination shows that the cluster cache is in use.
    if any(candidate[c.STATUS] == "RUNNING" for candidate in hop.candidates):
        return None
    capture = capture_advice("QCLUSTER" if is_queue else "CLUSQMGR", qmgr)
    text = f"{text}, so a name that it has not cached fails with 2189"
    return unknown_ending(qmgr, "REPOSITORIES", qmgr, text, capture)


def _isolation_in_all(network: Network, qmgr: str, clusters: set[str]) -> RepositoryProblem | None:
    """Return why a member reaches no full repository in any of the clusters; None if it may."""
    problems = [find_isolation(network, qmgr, cluster) for cluster in sorted(clusters)]
    return problems[0] if problems and all(problems) else None


def _has_cached(network: Network, qmgr: str, name: str) -> bool:
    """Return whether a member's cluster cache shows a queue or queue manager of this name."""
    return bool(
        cached_rows(network, qmgr, QUEUES, c.QUEUE, [name])
        or cached_rows(network, qmgr, CLUSTER_CHANNELS, c.QMGR, [name])
    )


def routing_doubts(network: Network, hop: Hop, *, has_exit: bool) -> Iterator[Ending]:
    """Yield reasons why MQ may not route a put as predicted, such as an exit or a stale cache.

    `has_exit` means that clwl runs a model of the workload exit.
    """
    yield from _caveat_doubts(network, hop, has_exit=has_exit)
    yield from _unjoined_host_doubts(network, hop)
    yield from _stale_cache_doubts(network, hop)
    yield from _local_qremote_doubts(network, hop)
    if network.snapshot.groups:
        yield from _disputed_queue_doubts(network, hop)
        yield from _receiving_member_doubts(network, hop)


def _caveat_doubts(network: Network, hop: Hop, *, has_exit: bool) -> Iterator[Ending]:
    """Yield a warning if an exit or an incomplete DISPLAY can affect a choice of remote routes."""
    qmgr = hop.place.qmgr
    if all(candidate[c.IS_LOCAL] for candidate in hop.candidates):
        return
    for caveat in network.snapshot.caveats.get(qmgr, ()):
        text = caveat.text.removesuffix(".")
        if caveat.attribute == "CLWLEXIT" and not has_exit:
            yield unknown_ending(qmgr, "EXIT", qmgr, text, "supply a model of the exit with --exit")
        elif caveat.attribute == "DISPLAY" and not caveat.applies_to:
            yield not_ingested_ending(qmgr, qmgr, text)


def _unjoined_host_doubts(network: Network, hop: Hop) -> Iterator[Ending]:
    """Yield a warning for each destination that may never have advertised its queue."""
    if topic_string(hop.plan) is not None:
        return
    for route in hop.routes:
        if route[c.IS_LOCAL]:
            continue
        host = route[c.DEST_QMGR]
        problem = find_isolation(network, host, route[c.CLUSTER])
        if problem and not problem.may_have_joined and not _sender_knows_host(network, hop, host):
            text = f"{host} may never have reached a full repository: {problem.evidence}"
            capture = capture_advice("CLUSQMGR", hop.place.qmgr)
            yield unknown_ending(host, "REPOSITORIES", host, text, capture)


def _disputed_queue_doubts(network: Network, hop: Hop) -> Iterator[Ending]:
    """Yield a warning if the members' files disagree about a shared queue that a put uses."""
    name = hop.plan[c.XMITQ] or hop.plan[c.RESOLVED_OBJECT] or ""
    hosts = network.snapshot.hosts(hop.place.qmgr, name)
    definitions = [network.queue(host, name) for host in hosts]
    columns = disputed_columns([definition for definition in definitions if definition])
    if not columns:
        return
    keywords = join_names(KEYWORDS[QUEUES.name].get(column, column.upper()) for column in columns)
    text = (
        f"the files of {join_names(hosts)} disagree about {keywords} of the shared queue "
        f"{name}, and no ALTDATE shows which is newer"
    )
    yield unknown_ending(hosts[0], "SHARED_QUEUE", name, text, "capture these members again")


def _receiving_member_doubts(network: Network, hop: Hop) -> Iterator[Ending]:
    """Yield a warning if a message for a group depends on which member accepts the channel."""
    plan = hop.plan
    if plan[c.KIND] != PlanKind.XMITQ or plan[c.REASON]:
        return
    object_qmgr = plan[c.RESOLVED_QMGR]
    members = network.other_ends(hop.place.qmgr, plan[c.XMITQ], object_qmgr)
    if not members:
        return
    traced_member, *other_members = members
    group = network.snapshot.groups.get(traced_member)
    # The receiving member resolves the queue manager name, unless that is its group's.
    name = plan[c.RESOLVED_OBJECT] if object_qmgr == group else object_qmgr
    if name in members:
        return
    for member in other_members:
        if _handling_on(network, hop, member, name) != _handling_on(
            network, hop, traced_member, name
        ):
            text = (
                f"any member of {group} can receive these messages, but {member} does not handle "
                f"{name} as {traced_member} does"
            )
            fix = f"check {name} on {member}, or define it with QSGDISP(SHARED) or QSGDISP(GROUP)"
            yield unknown_ending(member, "GROUP_MEMBER", name, text, fix)


class _Handling(NamedTuple):
    """What a definition does with a message, in a form that is comparable between members."""

    is_put_enabled: bool
    remote_name: str
    remote_qmgr: str
    is_harmful: bool


def _handling_on(network: Network, hop: Hop, member: str, name: str) -> list[_Handling | None]:
    """Return what a member's definition of a name, and the next one, do; None if it is missing."""

    def handling(queue: Row) -> _Handling | None:
        if not queue:
            return None
        remote_qmgr = "" if queue[c.RQMNAME] == member else queue[c.RQMNAME]
        ending = delivery_ending(network, member, queue[c.QUEUE], hop.place.length)
        return _Handling(queue[c.PUT_ENABLED], queue[c.RNAME], remote_qmgr, ending.is_harm)

    first = network.queue(member, name)
    second = network.queue(member, first.get(c.TARGET) or hop.plan[c.RESOLVED_OBJECT])
    return [handling(first), handling(second)]


def _local_qremote_doubts(network: Network, hop: Hop) -> Iterator[Ending]:
    """Yield a warning for a QREMOTE whose RQMNAME is blank or local. IBM documents 2087 for it."""
    qmgr = hop.place.qmgr
    plan = hop.plan
    may_use_qremote = len(plan[c.RESOLUTION_PATH] or ()) > 1 or plan[c.XMITQ]
    if plan[c.REASON] or not may_use_qremote:
        return
    for queue in PlannedPut(network.snapshot, plan).definitions:
        is_remote_queue = queue[c.QTYPE] == QueueType.QREMOTE and queue[c.RNAME]
        if is_remote_queue and queue[c.RQMNAME] in ("", qmgr):
            name = queue[c.QUEUE]
            setting = commands.parameter("RQMNAME", queue[c.RQMNAME])
            text = f"QREMOTE {name} on {qmgr} has {setting}, which MQ may reject with 2087"
            fix = f"test it with amqsput {name} {qmgr}, or replace it by a QALIAS"
            yield unknown_ending(qmgr, "RQMNAME", name, text, fix)


def cached_rows(
    network: Network, qmgr: str, table: Table, column: str, values: Iterable[str]
) -> list[Row]:
    """Return the matching rows that a queue manager's cluster cache really showed in a DISPLAY."""
    rows = network.snapshot.lookup(table, column, values, observer=qmgr)
    return [row for row in rows if not (row[c.SOURCE] or "").endswith(OUTSIDE_FILTER)]


def _deleted_topics_to_learn(network: Network, qmgr: str, topic: str) -> list[StaleRecord]:
    """Return the records of deleted cluster topics that a publisher may still be given."""
    records = [record for record in deleted_objects(network, "topic") if record.covers(topic)]
    if not records:
        return []
    cached = cached_rows(network, qmgr, TOPICS, c.CLUSTER, network.snapshot.clusters(qmgr))
    return _not_ruled_out(records, qmgr, cached, c.TOPIC)


def _deleted_queues_to_learn(network: Network, hop: Hop) -> list[StaleRecord]:
    """Return the records of deleted cluster queues that a put's sender may still be given."""
    qmgr = hop.place.qmgr
    is_queue = hop.plan[c.KIND] == PlanKind.QUEUE
    name = hop.plan[c.RESOLVED_OBJECT] if is_queue else hop.plan[c.RESOLVED_QMGR]
    records = [record for record in deleted_objects(network, "queue") if record.name == name]
    if not records or all(route[c.IS_LOCAL] for route in hop.routes):
        return []
    cached = cached_rows(network, qmgr, QUEUES, c.QUEUE, [name])
    return _not_ruled_out(records, qmgr, cached, c.QUEUE)


def _not_ruled_out(
    records: list[StaleRecord], qmgr: str, cached: list[Row], name_column: str
) -> list[StaleRecord]:
    """Return the records about which the sender's own DISPLAY (`cached`) shows nothing."""
    # The sender's own instances do not record whether their DISPLAY had a filter.
    is_complete = any(row[c.QMGR] != qmgr and not filter_mark(row) for row in cached)
    if is_complete:
        return []
    displayed = {(row[c.QMGR], row[name_column]) for row in cached}
    return [record for record in records if (record.host, record.name) not in displayed]


def _stale_cache_doubts(network: Network, hop: Hop) -> Iterator[Ending]:
    """Yield a warning if a full repository still lists a deleted instance that a put may use."""
    qmgr = hop.place.qmgr
    topic = topic_string(hop.plan)
    if topic is None:
        keyword = "QCLUSTER"
        records = _deleted_queues_to_learn(network, hop)
    else:
        keyword = "TCLUSTER"
        records = _deleted_topics_to_learn(network, qmgr, topic)
    if not records:
        return

    repositories = {(row[c.QMGR], row[c.CLUSTER]) for row in repository_receivers(network.snapshot)}
    for record in records:
        cluster = record.cached[c.CLUSTER]
        is_offered = (
            record.holder,
            cluster,
        ) in repositories and cluster in network.snapshot.clusters(qmgr)
        if is_offered and record.host != qmgr:
            text = (
                f"full repository {record.holder} still lists {record.name} on {record.host}, "
                "which does not define it"
            )
            display = commands.display(keyword, "*", "ALL")
            capture = (
                f"ingest a new {display} from {record.holder}, and a new dump of {record.host}"
            )
            yield unknown_ending(record.host, STALE_CACHE, record.name, text, capture)
            return


def _sender_knows_host(network: Network, hop: Hop, host: str) -> bool:
    """Return whether a running channel or its cluster cache shows that a sender knows a host."""
    if any(row[c.DEST_QMGR] == host and row[c.STATUS] == "RUNNING" for row in hop.candidates):
        return True
    return bool(cached_rows(network, hop.place.qmgr, CLUSTER_CHANNELS, c.QMGR, [host]))


def publication_doubts(network: Network, qmgr: str, *, is_clustered: bool) -> Iterator[Ending]:
    """Yield a warning for each queue manager setting that can change who gets a publication."""
    for caveat in network.snapshot.caveats.get(qmgr, ()):
        is_harmless = caveat.value == "COMPAT" or (
            caveat.attribute == "PSCLUS" and not is_clustered
        )
        if caveat.applies_to == ObjectType.TOPIC and not is_harmless:
            check = f"check {commands.display('TPSTATUS', '#', TYPE='SUB')} on {qmgr}"
            yield unknown_ending(qmgr, caveat.attribute, qmgr, caveat.text.removesuffix("."), check)
