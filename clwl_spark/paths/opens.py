"""How far the result of an MQOPEN can be trusted, given what a snapshot shows and lacks.

Plans assume that the full repositories answer. A member that never reached one knows no cluster
queue, and no other member knows its queues.

Source: SEMANTICS 11.
"""

from collections.abc import Iterable, Iterator, Sequence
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
    StatusOverride,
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
    snapshot: Snapshot, qmgr: str, cluster: str, hits: StatusOverrides | None = None
) -> RepositoryProblem | None:
    """Return the evidence that a member cannot reach a cluster's full repositories, if any."""
    membership = [
        x for x in snapshot.lookup(CLUSTER_CHANNELS, c.QMGR, [qmgr]) if x[c.CLUSTER] == cluster
    ]
    if not membership or any(x[c.QMTYPE] == QmType.REPOS for x in membership):
        return None
    cached = snapshot.lookup(CLUSTER_CHANNELS, c.QMTYPE, [QmType.REPOS.value], observer=qmgr)
    cached = [x for x in cached if x[c.CLUSTER] == cluster]
    defined = repository_receivers(snapshot)
    receivers = {x[c.CHANNEL] for x in (*cached, *defined) if x[c.CLUSTER] == cluster}
    senders = snapshot.lookup(CLUSTER_SENDERS, c.QMGR, [qmgr])
    manual = {x[c.CHANNEL] for x in senders if x[c.CLUSTER] == cluster}
    elsewhere = {x[c.CHANNEL] for x in senders} - manual
    statuses = [
        x
        for x in snapshot.lookup(CHANNEL_STATUS, c.QMGR, [qmgr])
        if x[c.CHLTYPE] == ChannelType.CLUSSDR
        # A status has no cluster: the manual CLUSSDRs show which one a temporary name is in.
        and (x[c.CHANNEL] in receivers or (_is_temporary(x) and x[c.CHANNEL] not in elsewhere))
    ]
    if hits:
        ends = {(x[c.QMGR], x[c.CHANNEL]) for x in (*cached, *defined) if x[c.CLUSTER] == cluster}
        own_hits = (x for end in ends for x in hits.get(end, ()) if x.on in ("", qmgr))
        statuses = _apply_status_overrides(statuses, own_hits)
    if statuses:
        untried = receivers - {x[c.CHANNEL] for x in statuses}
        return _problem_from_statuses(statuses, untried, has_joined=bool(cached))
    is_scripted = not any((x[c.SOURCE] or "").endswith(SHOWS_IT) for x in membership)
    if cached or manual & receivers or not is_scripted:
        return None
    return _problem_from_definitions(snapshot, qmgr, manual, receivers)


def _apply_status_overrides(statuses: list[Row], hits: Iterable[StatusOverride]) -> list[Row]:
    """Return channel status rows, with a simulated outage's statuses wherever those are worse."""
    rows = {(x[c.CHANNEL], x[c.REMOTE_QMGR]): x for x in statuses}
    for hit in hits:
        key = (hit.channel, hit.dest_qmgr)
        if key not in rows or STATUS_TIERS.get(rows[key][c.STATUS], 1) < hit.tier:
            rows[key] = {c.CHANNEL: hit.channel, c.REMOTE_QMGR: hit.dest_qmgr, c.STATUS: hit.status}
    return [*rows.values()]


def _is_temporary(status: Row) -> bool:
    """Return whether a status names its partner SYSTEM.TEMP..., as MQ does before first contact."""
    return bool(status[c.REMOTE_QMGR].startswith(TEMPORARY_NAMES))


def _problem_from_statuses(
    statuses: list[Row], untried: set[str], *, has_joined: bool
) -> RepositoryProblem | None:
    """Return why a member reaches no full repository, judging by its CLUSSDR statuses; or None."""
    temporary = [x for x in statuses if _is_temporary(x)]
    unanswered = {x[c.CHANNEL] for x in temporary}
    if any(STATUS_TIERS.get(x[c.STATUS]) == 1 and x[c.CHANNEL] not in unanswered for x in statuses):
        return None
    evidence = join_names(f"{x[c.CHANNEL]} is {x[c.STATUS]}" for x in statuses)
    if temporary and not has_joined:
        name = temporary[0][c.REMOTE_QMGR]
        return RepositoryProblem(
            f"{evidence}, and {name} shows that no repository has answered", is_unanswered=True
        )
    return RepositoryProblem(evidence, may_have_joined=True, has_untried=bool(untried))


def _problem_from_definitions(
    snapshot: Snapshot, qmgr: str, manual: set[str], receivers: set[str]
) -> RepositoryProblem | None:
    """Return why a member reaches no full repository, if its manual CLUSSDR is wrong or missing."""
    if manual:
        # Without any known repository, the other end was probably just not ingested.
        ends = snapshot.lookup(CLUSTER_CHANNELS, c.CHANNEL, manual)
        if not ends and _without_dump(snapshot):
            return None
        is_wrong = receivers or any(x[c.QMTYPE] == QmType.NORMAL for x in ends)
        evidence = f"CLUSSDR {join_names(manual)} matches no CLUSRCVR of a full repository"
        return RepositoryProblem(evidence) if is_wrong else None
    # Only a snapshot that holds manual CLUSSDRs at all can show that one is missing.
    if snapshot.lookup(CLUSTER_SENDERS, c.CHANNEL, receivers):
        return RepositoryProblem(f"the snapshot has no CLUSSDR of {qmgr} in this cluster")
    return None


def not_ingested_ending(qmgr: str, name: str, text: str = "") -> Ending:
    """Build the "unknown" result for messages whose path needs definitions that are missing."""
    text = text or f"the definitions of {qmgr} were not ingested"
    return unknown_ending(
        qmgr, "NOT_INGESTED", name, text, f"ingest the output of dmpmqcfg -m {qmgr} -a"
    )


def failed_put_ending(network: Network, hop: Hop, route: Row | None) -> Ending:
    """Build the result for a put, or one of its routes, that fails: usually refused, with a cause.

    It is unknown if missing definitions may explain it. A put to `ANY_QUEUE` counts as delivered.
    """
    put = PlannedPut(network.snapshot, hop.plan, hop.candidates, hop.routes)
    reason, step, name = put.reason, hop.plan[c.FAILED_STEP], hop.plan[c.FAILED_OBJECT]
    if route is not None:
        reason, step, name = route[c.PUT_REASON], FailedStep.CLUSTER_XMITQ, route[c.XMITQ]
        if route[c.IS_LOCAL]:
            step, name = FailedStep.STREAMQ, network.queue(put.qmgr, put.name)[c.STREAMQ]
    elif (step, name) == (FailedStep.OBJECT_NAME, ANY_QUEUE):
        return Ending(Disposition.DELIVERED, put.qmgr, ANY_QUEUE)
    elif gap := _missing_definitions(network, put, name or ""):
        return gap
    fault = (reason, str(step or ""), name or "", fault_owner(put, step))
    stale = stale_inhibition(put, *fault[1:3])
    return Ending(
        Disposition.REFUSED,
        put.qmgr,
        "",
        *fault,
        diagnosis=partial(_explain_failed_put, put),
        root=stale.obstacle if stale else None,
        plan=hop.plan,
    )


def _explain_failed_put(put: PlannedPut, ending: Ending) -> DetailAndFix:
    """Return (problem, fix) for a put that is refused or dead-lettered."""
    if not ending.cause:  # An earlier release stored the plan.
        return "", ""
    has_arrived = ending.disposition != Disposition.REFUSED
    return explain_failed_step(replace(put, has_arrived=has_arrived), ending.cause, ending.object)


def _missing_definitions(network: Network, put: PlannedPut, name: str) -> Ending | None:
    """Return an "unknown" result if a put may fail only because definitions were not ingested."""
    qmgr = put.qmgr
    if put.reason in (Reason.PUT_INHIBITED, Reason.CLUSTER_PUT_INHIBITED):
        return None
    if not network.is_ingested(qmgr):
        return not_ingested_ending(qmgr, qmgr)
    # A put-disabled object on the way fails the put even if the name does exist.
    if put.reason not in UNKNOWN_NAME_REASONS or not all(x[c.PUT_ENABLED] for x in put.definitions):
        return None
    is_omitted = name.startswith("SYSTEM.") and not network.captured(qmgr, "DUMP")
    if is_omitted or not network.has_all_queues(qmgr):
        text = f"the snapshot has only some queues of {qmgr}, and does not show {name or 'TARGET'}"
        return not_ingested_ending(qmgr, name, text)
    return _missing_from_cluster(network, qmgr, name) if put.misses_in_cluster else None


def _missing_from_cluster(network: Network, qmgr: str, name: str) -> Ending | None:
    """Return an "unknown" result if a member that was not ingested may advertise a name."""
    host = _possible_host(network, qmgr)
    if host:
        text = f"{name} is not in the snapshot, which lacks the dump of {host}"
        fix = f"ingest the output of dmpmqcfg -m {host} -a"
        return unknown_ending(qmgr, "NOT_INGESTED", name, text, fix)
    cluster = _unseen_cluster(network, qmgr)
    if cluster and not network.snapshot.lookup(QUEUES, c.QUEUE, [name], any_case=True):
        text = f"{name} is not in the snapshot, which has no full repository of {cluster}"
        displays = " and ".join(commands.display(x, "*", "ALL") for x in ("QCLUSTER", "CLUSQMGR"))
        return unknown_ending(
            qmgr, "NOT_INGESTED", name, text, f"ingest {displays} from a full repository"
        )
    return None


def _without_dump(snapshot: Snapshot) -> list[str]:
    """Return the queue managers whose capture failed, and that have no earlier definitions."""
    dumps = snapshot.lookup(CAPTURES, c.SUBJECT, ["DUMP"])
    return [row[c.QMGR] for row in dumps if row[c.WHOLE] is False]


@cached_per_network
def _possible_host(network: Network, qmgr: str) -> str:
    """Return a queue manager without a dump that may advertise more queues to this one."""
    missing = _without_dump(network.snapshot)
    if not missing:
        return ""
    repositories = repository_receivers(network.snapshot)
    listed = {row[c.CLUSTER] for row in repositories if network.captured(row[c.QMGR], "QCLUSTER")}
    return min(missing) if network.snapshot.clusters(qmgr) - listed else ""


@cached_per_network
def _unseen_cluster(network: Network, qmgr: str) -> str:
    """Return a cluster of the queue manager whose full repositories were not ingested, if any."""
    snapshot = network.snapshot
    repositories = repository_receivers(snapshot)
    unseen = snapshot.clusters(qmgr) - {x[c.CLUSTER] for x in repositories}
    senders = (
        x for x in snapshot.lookup(CLUSTER_SENDERS, c.QMGR, [qmgr]) if x[c.CLUSTER] in unseen
    )
    outward = (
        x for x in senders if not snapshot.lookup(CLUSTER_CHANNELS, c.CHANNEL, [x[c.CHANNEL]])
    )
    return min((x[c.CLUSTER] for x in outward), default="")


@cached_per_network
def _find_isolation(network: Network, qmgr: str, cluster: str) -> RepositoryProblem | None:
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
    return {x[c.QMGR] for x in members if is_isolated(network, x[c.QMGR])}


@cached_per_network
def is_isolated(network: Network, qmgr: str) -> bool:
    """Return whether a queue manager reaches no full repository in one of its clusters."""
    return any(_find_isolation(network, qmgr, x) for x in network.snapshot.clusters(qmgr))


def repository_access_key(network: Network, qmgr: str) -> tuple[object, ...]:
    """Summarize a member's access to its full repositories, for comparing two snapshots."""
    clusters = sorted(network.snapshot.clusters(qmgr))
    unseen = _unseen_cluster(network, qmgr) or _possible_host(network, qmgr)
    return unseen, *(_find_isolation(network, qmgr, x) for x in clusters)


def repository_lookup_problem(network: Network, hop: Hop) -> Ending | None:
    """Return a certain or possible 2189 failure if an MQOPEN needs an unreachable repository."""
    qmgr, plan = hop.place.qmgr, hop.plan
    if plan[c.KIND] == PlanKind.TOPIC or any(x[c.IS_LOCAL] for x in hop.candidates):
        return None
    problems = [
        _find_isolation(network, qmgr, x) for x in sorted({y[c.CLUSTER] or "" for y in hop.routes})
    ]
    if not all(problems) or not (problem := next(iter(problems), None)):
        return None
    is_queue = plan[c.KIND] == PlanKind.QUEUE
    name = plan[c.RESOLVED_OBJECT if is_queue else c.RESOLVED_QMGR]
    caches = ((QUEUES, c.QUEUE), (CLUSTER_CHANNELS, c.QMGR))
    if any(_cached_rows(network, qmgr, *x, [name]) for x in caches):
        return None
    text = f"{qmgr} cannot reach a full repository ({problem.evidence})"
    if plan[c.FIRST_OPEN] or problem.is_unanswered:
        fix = f"restore a cluster-sender channel from {qmgr} to a full repository"
        diagnosis = (f"{text}, and has not cached {name}", fix)
        return refused_ending(
            qmgr, Reason.CLUSTER_RESOLUTION_ERROR, "REPOSITORIES", name, diagnosis
        )
    # A running channel to a destination shows that the cluster cache is in use.
    if any(x[c.STATUS] == "RUNNING" for x in hop.candidates):
        return None
    capture = capture_advice("QCLUSTER" if is_queue else "CLUSQMGR", qmgr)
    text = f"{text}, so a name that it has not cached fails with 2189"
    return unknown_ending(qmgr, "REPOSITORIES", qmgr, text, capture)


def routing_doubts(network: Network, hop: Hop, *, has_exit: bool) -> Iterator[Ending]:
    """Yield reasons why MQ may not route a put as predicted, such as an exit or a stale cache.

    `has_exit` means that clwl runs a model of the workload exit.
    """
    qmgr = hop.place.qmgr
    is_choice = any(not x[c.IS_LOCAL] for x in hop.candidates)
    for caveat in network.snapshot.caveats.get(qmgr, ()):
        text = caveat.text.removesuffix(".")
        if caveat.attribute == "CLWLEXIT" and is_choice and not has_exit:
            yield unknown_ending(qmgr, "EXIT", qmgr, text, "supply a model of the exit with --exit")
        elif caveat.attribute == "DISPLAY" and not caveat.applies_to and is_choice:
            yield not_ingested_ending(qmgr, qmgr, text)
    for route in hop.routes if topic_string(hop.plan) is None else ():
        host = route[c.DEST_QMGR]
        problem = None if route[c.IS_LOCAL] else _find_isolation(network, host, route[c.CLUSTER])
        if problem and not problem.may_have_joined and not _sender_knows_host(network, hop, host):
            text = f"{host} may never have reached a full repository: {problem.evidence}"
            yield unknown_ending(host, "REPOSITORIES", host, text, capture_advice("CLUSQMGR", qmgr))
    yield from _stale_cache_doubts(network, hop)
    yield from _local_qremote_doubts(network, hop)
    if network.snapshot.groups:
        yield from _disputed_queue_doubts(network, hop)
        yield from _receiving_member_doubts(network, hop)


def _disputed_queue_doubts(network: Network, hop: Hop) -> Iterator[Ending]:
    """Yield a warning if the members' files disagree about a shared queue that a put uses."""
    name = hop.plan[c.XMITQ] or hop.plan[c.RESOLVED_OBJECT] or ""
    hosts = network.snapshot.hosts(hop.place.qmgr, name)
    if columns := disputed_columns([row for x in hosts if (row := network.queue(x, name))]):
        keywords = join_names(KEYWORDS[QUEUES.name].get(x, x.upper()) for x in columns)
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
    members = network.other_ends(hop.place.qmgr, plan[c.XMITQ], plan[c.RESOLVED_QMGR])
    group = network.snapshot.groups.get(members[0]) if members else None
    name = plan[c.RESOLVED_OBJECT if plan[c.RESOLVED_QMGR] == group else c.RESOLVED_QMGR]
    if name in members:
        return

    def resolution(member: str) -> list[object]:
        first = network.queue(member, name)
        second = network.queue(member, first.get(c.TARGET) or plan[c.RESOLVED_OBJECT])
        return [
            x
            and (
                x[c.PUT_ENABLED],
                x[c.RNAME],
                x[c.RQMNAME] in ("", member) or x[c.RQMNAME],
                delivery_ending(network, member, x[c.QUEUE], hop.place.length).is_harm,
            )
            for x in (first, second)
        ]

    for member in (x for x in members[1:] if resolution(x) != resolution(members[0])):
        text = (
            f"any member of {group} can receive these messages, but {member} does not handle "
            f"{name} as {members[0]} does"
        )
        fix = f"check {name} on {member}, or define it with QSGDISP(SHARED) or QSGDISP(GROUP)"
        yield unknown_ending(member, "GROUP_MEMBER", name, text, fix)


def _local_qremote_doubts(network: Network, hop: Hop) -> Iterator[Ending]:
    """Yield a warning for a QREMOTE whose RQMNAME is blank or local. IBM documents 2087 for it."""
    qmgr, plan = hop.place.qmgr, hop.plan
    if plan[c.REASON] or (len(plan[c.RESOLUTION_PATH] or ()) <= 1 and not plan[c.XMITQ]):
        return
    for row in PlannedPut(network.snapshot, plan).definitions:
        if row[c.QTYPE] == QueueType.QREMOTE and row[c.RNAME] and row[c.RQMNAME] in ("", qmgr):
            name, value = row[c.QUEUE], commands.parameter("RQMNAME", row[c.RQMNAME])
            text = f"QREMOTE {name} on {qmgr} has {value}, which MQ may reject with 2087"
            fix = f"test it with amqsput {name} {qmgr}, or replace it by a QALIAS"
            yield unknown_ending(qmgr, "RQMNAME", name, text, fix)


def _cached_rows(
    network: Network, qmgr: str, table: Table, column: str, values: Iterable[str]
) -> list[Row]:
    """Return the matching rows that a queue manager's cluster cache really showed in a DISPLAY."""
    rows = network.snapshot.lookup(table, column, values, observer=qmgr)
    return [x for x in rows if not (x[c.SOURCE] or "").endswith(OUTSIDE_FILTER)]


def _stale_entries_to_learn(network: Network, hop: Hop) -> tuple[str, Sequence[StaleRecord]]:
    """Return the deleted cluster queues or topics that a repository may still offer to a put.

    They follow the keyword that displays them: QCLUSTER or TCLUSTER.
    """
    qmgr, plan = hop.place.qmgr, hop.plan
    if (string := topic_string(plan)) is not None:
        keyword, column = "TCLUSTER", c.TOPIC
        entries = [x for x in deleted_objects(network, "topic") if x.covers(string)]
        lookup = (TOPICS, c.CLUSTER, network.snapshot.clusters(qmgr) if entries else set())
    else:
        name = plan[c.RESOLVED_OBJECT if plan[c.KIND] == PlanKind.QUEUE else c.RESOLVED_QMGR]
        is_remote = any(not x[c.IS_LOCAL] for x in hop.routes)
        entries = [x for x in deleted_objects(network, "queue") if is_remote and x.name == name]
        keyword, column, lookup = "QCLUSTER", c.QUEUE, (QUEUES, c.QUEUE, {name})
    cached = _cached_rows(network, qmgr, *lookup) if entries else []
    # The sender's own instances do not record whether their DISPLAY had a filter.
    if any(x[c.QMGR] != qmgr and not filter_mark(x) for x in cached):
        return keyword, ()
    displayed = {(x[c.QMGR], x[column]) for x in cached}
    return keyword, [x for x in entries if (x.host, x.name) not in displayed]


def _stale_cache_doubts(network: Network, hop: Hop) -> Iterator[Ending]:
    """Yield a warning if a full repository still lists a deleted instance that a put may use."""
    snapshot, qmgr = network.snapshot, hop.place.qmgr
    keyword, entries = _stale_entries_to_learn(network, hop)
    if not entries:
        return
    full = {(x[c.QMGR], x[c.CLUSTER]) for x in repository_receivers(snapshot)}
    for x in entries:
        observer, host, cluster, name = x.holder, x.host, x.cached[c.CLUSTER], x.name
        if host != qmgr and (observer, cluster) in full and cluster in snapshot.clusters(qmgr):
            text = (
                f"full repository {observer} still lists {name} on {host}, which does not define it"
            )
            display = commands.display(keyword, "*", "ALL")
            capture = f"ingest a new {display} from {observer}, and a new dump of {host}"
            yield unknown_ending(host, STALE_CACHE, name, text, capture)
            return


def _sender_knows_host(network: Network, hop: Hop, host: str) -> bool:
    """Return whether a running channel or its cluster cache shows that a sender knows a host."""
    if any((x[c.DEST_QMGR], x[c.STATUS]) == (host, "RUNNING") for x in hop.candidates):
        return True
    return bool(_cached_rows(network, hop.place.qmgr, CLUSTER_CHANNELS, c.QMGR, [host]))


def publication_doubts(network: Network, qmgr: str, *, is_clustered: bool) -> Iterator[Ending]:
    """Yield a warning for each queue manager setting that can change who gets a publication."""
    for caveat in network.snapshot.caveats.get(qmgr, ()):
        is_harmless = caveat.value == "COMPAT" or (
            caveat.attribute == "PSCLUS" and not is_clustered
        )
        if caveat.applies_to == ObjectType.TOPIC and not is_harmless:
            check = f"check {commands.display('TPSTATUS', '#', TYPE='SUB')} on {qmgr}"
            yield unknown_ending(qmgr, caveat.attribute, qmgr, caveat.text.removesuffix("."), check)
