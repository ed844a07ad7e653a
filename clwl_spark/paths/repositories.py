"""Whether a snapshot shows that a queue manager can reach the full repositories of a cluster.

Plans assume that the full repositories answer. A member that never reached one knows no cluster
queue, and nobody knows its queues.
"""

from collections.abc import Iterable
from typing import NamedTuple

from clwl_spark.mq.read.views import TEMPORARY_NAMES
from clwl_spark.mq.vocabulary import STATUS_TIERS, ChannelType, QmType
from clwl_spark.paths.model import Hit, Hits
from clwl_spark.paths.planned_put import listed
from clwl_spark.snapshots.for_everybody import SHOWS_IT
from clwl_spark.snapshots.snapshot import Row, Snapshot
from clwl_spark.tables import CHANNEL_STATUS, CLUSTER_CHANNELS, CLUSTER_SENDERS
from clwl_spark.tables import columns as c


class RepositoryProblem(NamedTuple):
    """Evidence that no channel to a full repository works.

    Attributes:
        evidence: a clause.
        may_have_joined: the channels may have worked earlier.
        is_unanswered: a temporary name shows that no repository has ever answered.
        has_untried: the channel to another full repository has no status, so it may start.
    """

    evidence: str
    may_have_joined: bool = False
    is_unanswered: bool = False
    has_untried: bool = False


def repository_problem(
    index: Snapshot, qmgr: str, cluster: str, hits: Hits | None = None
) -> RepositoryProblem | None:
    """Return the evidence against a member's connection to the full repositories, if any."""
    own = [x for x in index.lookup(CLUSTER_CHANNELS, c.QMGR, [qmgr]) if x[c.CLUSTER] == cluster]
    if not own or any(x[c.QMTYPE] == QmType.REPOS for x in own):
        return None
    shown = index.lookup(CLUSTER_CHANNELS, c.QMTYPE, [QmType.REPOS.value], observer=qmgr)
    shown = [x for x in shown if x[c.CLUSTER] == cluster]
    defined = index.lookup(CLUSTER_CHANNELS, c.QMTYPE, [QmType.REPOS.value])
    receivers = {x[c.CHANNEL] for x in (*shown, *defined) if x[c.CLUSTER] == cluster}
    senders = index.lookup(CLUSTER_SENDERS, c.QMGR, [qmgr])
    manual = {x[c.CHANNEL] for x in senders if x[c.CLUSTER] == cluster}
    elsewhere = {x[c.CHANNEL] for x in senders} - manual
    statuses = [
        x
        for x in index.lookup(CHANNEL_STATUS, c.QMGR, [qmgr])
        if x[c.CHLTYPE] == ChannelType.CLUSSDR
        # A status has no cluster: the manual CLUSSDRs show which one a temporary name is in.
        and (x[c.CHANNEL] in receivers or (_is_temporary(x) and x[c.CHANNEL] not in elsewhere))
    ]
    if hits:
        ends = {(x[c.QMGR], x[c.CHANNEL]) for x in (*shown, *defined) if x[c.CLUSTER] == cluster}
        own_hits = (x for end in ends for x in hits.get(end, ()) if x.on in ("", qmgr))
        statuses = _worsened(statuses, own_hits)
    if statuses:
        untried = receivers - {x[c.CHANNEL] for x in statuses}
        return _by_status(statuses, untried, has_joined=bool(shown))
    is_scripted = not any((x[c.SOURCE] or "").endswith(SHOWS_IT) for x in own)
    if shown or manual & receivers or not is_scripted:
        return None
    return _by_definitions(index, qmgr, manual, receivers)


def _worsened(statuses: list[Row], hits: Iterable[Hit]) -> list[Row]:
    rows = {(x[c.CHANNEL], x[c.REMOTE_QMGR]): x for x in statuses}
    for hit in hits:
        key = (hit.channel, hit.dest_qmgr)
        if key not in rows or STATUS_TIERS.get(rows[key][c.STATUS], 1) < hit.tier:
            rows[key] = {c.CHANNEL: hit.channel, c.REMOTE_QMGR: hit.dest_qmgr, c.STATUS: hit.status}
    return [*rows.values()]


def _is_temporary(status: Row) -> bool:
    return bool(status[c.REMOTE_QMGR].startswith(TEMPORARY_NAMES))


def _by_status(
    statuses: list[Row], untried: set[str], *, has_joined: bool
) -> RepositoryProblem | None:
    temporary = [x for x in statuses if _is_temporary(x)]
    unanswered = {x[c.CHANNEL] for x in temporary}
    if any(STATUS_TIERS.get(x[c.STATUS]) == 1 and x[c.CHANNEL] not in unanswered for x in statuses):
        return None
    evidence = listed(f"{x[c.CHANNEL]} is {x[c.STATUS]}" for x in statuses)
    if temporary and not has_joined:
        name = temporary[0][c.REMOTE_QMGR]
        return RepositoryProblem(
            f"{evidence}, and {name} shows that no repository has answered", is_unanswered=True
        )
    return RepositoryProblem(evidence, may_have_joined=True, has_untried=bool(untried))


def _by_definitions(
    index: Snapshot, qmgr: str, manual: set[str], receivers: set[str]
) -> RepositoryProblem | None:
    if manual:
        # Without any known repository, the other end was probably just not ingested.
        ends = index.lookup(CLUSTER_CHANNELS, c.CHANNEL, manual)
        is_wrong = receivers or any(x[c.QMTYPE] == QmType.NORMAL for x in ends)
        evidence = f"CLUSSDR {listed(manual)} matches no CLUSRCVR of a full repository"
        return RepositoryProblem(evidence) if is_wrong else None
    # Only a snapshot that holds manual CLUSSDRs at all can show that one is missing.
    if index.lookup(CLUSTER_SENDERS, c.CHANNEL, receivers):
        return RepositoryProblem(f"the snapshot has no CLUSSDR of {qmgr} in this cluster")
    return None
