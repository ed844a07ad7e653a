"""Find the applications that a uniform cluster does not spread over its members, and why.

The findings come from DISPLAY APSTATUS. IBM publishes no rule for which member gives up or gets an
instance, so an even spread is given as a range.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from operator import itemgetter
from typing import Final, NamedTuple

import pyarrow as pa

from clwl_spark.errors import first_names
from clwl_spark.mq.text.plurals import counted
from clwl_spark.rows import Row, group_by, without_nulls
from clwl_spark.tables import columns as c

TABLE: Final = "application_findings"
UNBALANCED: Final = "UNBALANCED"
TOO_FEW: Final = "TOO_FEW"

_NOT_BALANCED_BY_MQ: Final = "NOTAPPLIC"
_REASONS: Final = {
    "NOTRECONN": "not reconnectable",
    "INTRANS": "in a transaction",
    "NOTCLIENT": "not connected as a client",
}
_MQ_TOOLS: Final = ("runmq", "dmpmq", "amqp", "amqz", "amqr", "amqf")
"""MQ's own programs have a status too, and are not meant to move."""


class ApplicationFinding(NamedTuple):
    """One balancing problem of one application.

    Attributes:
        cluster: its uniform cluster; '' = MQ shows none.
        kind: UNBALANCED, or TOO_FEW if it has fewer instances than the cluster has members.
        detail: a sentence with the numbers and the reasons.
    """

    applname: str
    cluster: str
    kind: str
    detail: str


SCHEMA: Final = pa.schema([(name, pa.string()) for name in ApplicationFinding._fields])


def find_unbalanced_applications(
    statuses: Sequence[Row], channels: Iterable[Row], qmgrs: Iterable[Row]
) -> list[ApplicationFinding]:
    """Find the applications that a uniform cluster does not spread evenly, ordered by name.

    Args:
        statuses: rows of `application_status`.
        channels: rows of `cluster_channels`, which give each cluster's members.
        qmgrs: rows of `queue_managers`, which name their uniform cluster if qm.ini was ingested.
    """
    members: dict[str, set[str]] = defaultdict(set)
    for row in channels:
        members[row[c.CLUSTER]].add(row[c.QMGR])
    cluster_of = _uniform_clusters([*qmgrs, *statuses], members)
    by_application = group_by(
        sorted(statuses, key=itemgetter(c.QMGR, c.SUBJECT)),
        lambda row: (row[c.APPLNAME], cluster_of.get(row[c.QMGR], "")),
    )

    findings = []
    for (name, cluster), rows in sorted(by_application.items()):
        if name.lower().startswith(_MQ_TOOLS):
            continue
        spread = _read_spread(rows, members[cluster] if cluster else set())
        if detail := _too_few_detail(spread):
            findings.append(ApplicationFinding(name, cluster, TOO_FEW, detail))
        if detail := _unbalanced_detail(spread):
            findings.append(ApplicationFinding(name, cluster, UNBALANCED, detail))
    return findings


def _uniform_clusters(rows: Iterable[Row], members: Mapping[str, set[str]]) -> dict[str, str]:
    """Map queue managers to their uniform cluster, from any rows that name it.

    A queue manager is in at most one uniform cluster, so any application's status names it.
    """
    as_members: dict[str, str] = {}
    as_stated: dict[str, str] = {}
    for row in rows:
        if cluster := row[c.UNIFORM_CLUSTER]:
            as_members |= dict.fromkeys(members.get(cluster, ()), str(cluster))
            as_stated[row[c.QMGR]] = cluster
    return as_members | as_stated


class _Spread(NamedTuple):
    """What DISPLAY APSTATUS shows about one application in one uniform cluster.

    Attributes:
        instances: the number in the whole cluster; None = not displayed.
        movable: how many of them can move; None = not displayed.
        by_member: the number of instances on each member that displays it.
        members: the number of queue managers in the cluster.
        is_cluster_known: the snapshot has the cluster's channels.
        states: the displayed values of BALANCED and BALSTATE.
        reasons: the number of instances with each IMMREASN.
    """

    instances: int | None
    movable: int | None
    by_member: dict[str, int]
    members: int
    is_cluster_known: bool
    states: set[str]
    reasons: Counter[str]


def _read_spread(rows: Sequence[Row], members: set[str]) -> _Spread:
    by_type = group_by(rows, itemgetter(c.STATUS_TYPE))
    summaries = by_type.get("APPL", [])
    by_member = {row[c.SUBJECT]: row for row in by_type.get("QMGR", ())}
    states = {row[c.BALANCED] for row in summaries}
    states |= {row[c.BALSTATE] for row in by_member.values()}
    return _Spread(
        instances=_cluster_total(c.INSTANCES, summaries, by_member),
        movable=_cluster_total(c.MOVCOUNT, summaries, by_member),
        by_member=without_nulls({member: row[c.INSTANCES] for member, row in by_member.items()}),
        members=len(members | by_member.keys()),
        is_cluster_known=bool(members),
        states=states - {None},
        reasons=Counter(row[c.IMMREASN] for row in rows if row[c.IMMREASN] not in (None, "NONE")),
    )


def _too_few_detail(spread: _Spread) -> str:
    """Describe an application that has fewer instances than the cluster has members; else ''."""
    count = spread.instances
    if not count or count >= spread.members or spread.states == {_NOT_BALANCED_BY_MQ}:
        return ""
    unserved = spread.members - count
    instances = counted(count, "instance")
    return f"{instances} for {spread.members} members, so at least {unserved} will have none"


def _unbalanced_detail(spread: _Spread) -> str:
    """Describe an application whose instances are uneven, or that MQ cannot balance; else ''."""
    is_uneven = bool(spread.states & {"NO", "LOW", "HIGH"})
    # MOVABLE(NO) is briefly normal in a balanced cluster, so it is not a finding by itself.
    cannot_reconnect = not spread.states and "NOTRECONN" in spread.reasons
    is_stuck = _NOT_BALANCED_BY_MQ in spread.states or cannot_reconnect
    if not is_uneven and not (is_stuck and spread.is_cluster_known):
        return ""

    parts = ["MQ does not balance it" if is_stuck else "its instances are not balanced"]
    if spread.by_member:
        counts = [f"{member} has {count}" for member, count in spread.by_member.items()]
        parts.append(first_names(counts))
    if spread.instances and spread.members:
        fewest, remainder = divmod(spread.instances, spread.members)
        each = f"{fewest} to {fewest + 1}" if remainder else str(fewest)
        total = counted(spread.instances, "instance")
        parts.append(f"an even spread of {total} is {each} on each of {spread.members} members")
    for reason, times in sorted(spread.reasons.items()):
        meaning = f"{_REASONS[reason]}, " if reason in _REASONS else ""
        parts.append(f"{counted(times, 'instance')} cannot move ({meaning}IMMREASN {reason})")
    count = spread.instances
    if not spread.reasons and count and spread.movable is not None and spread.movable < count:
        parts.append(
            f"{counted(count - spread.movable, 'instance')} cannot move, and DISPLAY APSTATUS "
            "TYPE(LOCAL) shows why, such as a client that is not reconnectable or is in a "
            "transaction"
        )
    return "; ".join(parts)


def _cluster_total(
    column: str, summaries: Sequence[Row], by_member: Mapping[str, Row]
) -> int | None:
    """Return an application's instance count for the whole cluster; None if it is not displayed."""
    displayed = [row for row in summaries if row[column] is not None]
    # A member reports the cluster's total for a balanced application, and its own for any other.
    totals = [row[column] for row in displayed if row[c.BALANCED] != _NOT_BALANCED_BY_MQ]
    if totals:
        return int(max(totals))
    if displayed:
        return int(sum(row[column] for row in displayed))
    counts = [row[column] for row in by_member.values()]
    return sum(counts) if counts and None not in counts else None
