"""Whether a cluster member reaches its full repositories, and what a put risks if it does not.

Plans assume that the full repositories answer. A member that never reached one knows no cluster
queue, and no other member knows its queues.

Source: SEMANTICS 11.
"""

from collections.abc import Iterable
from functools import partial
from typing import NamedTuple

from clwl_spark.mq.read.rows import TEMPORARY_NAMES
from clwl_spark.mq.text.lists import join_names
from clwl_spark.mq.vocabulary import (
    STATUS_TIERS,
    ChannelType,
    PlanKind,
    QmType,
    Reason,
    status_tier,
)
from clwl_spark.routing.paths.model import (
    Ending,
    Hop,
    StatusOverrides,
    refused_ending,
    unknown_ending,
)
from clwl_spark.routing.paths.network import Network, cached_per_network, capture_advice
from clwl_spark.routing.paths.put_plans import chosen_name
from clwl_spark.rows import Row
from clwl_spark.snapshots.default_view import OUTSIDE_FILTER, SHOWS_IT
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.tables import (
    CAPTURES,
    CHANNEL_STATUS,
    CLUSTER_CHANNELS,
    CLUSTER_SENDERS,
    QUEUES,
    Table,
)
from clwl_spark.tables import columns as c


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
    return snapshot.lookup(CLUSTER_CHANNELS, c.QMTYPE, [QmType.REPOS.value])


def channel_names(rows: Iterable[Row]) -> set[str]:
    """Return the channels that some definitions or statuses are about."""
    return {row[c.CHANNEL] for row in rows}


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
    repository_channels = channel_names(repositories)
    senders = snapshot.lookup(CLUSTER_SENDERS, c.QMGR, [qmgr])
    manual_senders = channel_names(in_cluster(senders))
    other_senders = channel_names(senders) - manual_senders

    # A channel that has never connected also counts. A status has no cluster, so only the names of
    # the manual CLUSSDRs of other clusters can rule such a channel out.
    statuses = [
        status
        for status in snapshot.lookup(CHANNEL_STATUS, c.QMGR, [qmgr])
        if status[c.CHLTYPE] == ChannelType.CLUSSDR
        and (
            status[c.CHANNEL] in repository_channels
            or (_is_temporary(status) and status[c.CHANNEL] not in other_senders)
        )
    ]
    if overrides:
        statuses = _with_overrides(statuses, qmgr, repositories, overrides)
    if statuses:
        untried = repository_channels - channel_names(statuses)
        return _problem_from_statuses(statuses, untried, has_joined=bool(cached))

    # Without a status, only the member's own definitions can show a problem.
    is_known_to_repository = any((row[c.SOURCE] or "").endswith(SHOWS_IT) for row in own_receivers)
    if cached or manual_senders & repository_channels or is_known_to_repository:
        return None
    return _problem_from_definitions(snapshot, qmgr, manual_senders, repository_channels)


def _with_overrides(
    statuses: list[Row], qmgr: str, receivers: Iterable[Row], overrides: StatusOverrides
) -> list[Row]:
    by_channel = {(status[c.CHANNEL], status[c.REMOTE_QMGR]): status for status in statuses}
    for dest, channel in {(receiver[c.QMGR], receiver[c.CHANNEL]) for receiver in receivers}:
        for override in overrides.get((dest, channel), ()):
            current = by_channel.get((channel, dest))
            is_worse = current is None or status_tier(current[c.STATUS]) < override.tier
            if override.on in ("", qmgr) and is_worse:
                by_channel[channel, dest] = {
                    c.CHANNEL: channel,
                    c.REMOTE_QMGR: dest,
                    c.STATUS: override.status,
                }
    return list(by_channel.values())


def _is_temporary(status: Row) -> bool:
    return bool(status[c.REMOTE_QMGR].startswith(TEMPORARY_NAMES))


def _problem_from_statuses(
    statuses: list[Row], untried: set[str], *, has_joined: bool
) -> RepositoryProblem | None:
    """Return why a member's CLUSSDR statuses show that it reaches no full repository, or None."""
    temporary = [status for status in statuses if _is_temporary(status)]
    unanswered = channel_names(temporary)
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
    return {qmgr for qmgr in network.cluster_members(clusters) if is_isolated(network, qmgr)}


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
    clusters = sorted({route[c.CLUSTER] or "" for route in hop.routes})
    problems = [find_isolation(network, qmgr, cluster) for cluster in clusters]
    problem = next(iter(problems), None)
    if problem is None or None in problems:
        return None
    name = chosen_name(plan)
    cached = partial(cached_rows, network, qmgr, values=[name])
    if cached(QUEUES, c.QUEUE) or cached(CLUSTER_CHANNELS, c.QMGR):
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
    capture = capture_advice("QCLUSTER" if plan[c.KIND] == PlanKind.QUEUE else "CLUSQMGR", qmgr)
    text = f"{text}, so a name that it has not cached fails with 2189"
    return unknown_ending(qmgr, "REPOSITORIES", qmgr, text, capture)


def cached_rows(
    network: Network, qmgr: str, table: Table, column: str, values: Iterable[str]
) -> list[Row]:
    """Return the matching rows that a queue manager's cluster cache really showed in a DISPLAY."""
    rows = network.snapshot.lookup(table, column, values, observer=qmgr)
    return [row for row in rows if not (row[c.SOURCE] or "").endswith(OUTSIDE_FILTER)]
