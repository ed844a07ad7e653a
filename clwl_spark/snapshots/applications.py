"""Find the applications that a uniform cluster does not spread over its members, and why.

The findings come from DISPLAY APSTATUS. IBM publishes no rule for which member gives up or gets an
instance, so an even spread is given as a range.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

import pyarrow as pa

from clwl_spark.errors import first_names
from clwl_spark.rows import Row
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
DDL: Final = ", ".join(f"{name} string" for name in ApplicationFinding._fields)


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
    # A queue manager is in at most one uniform cluster, so any application's status names it.
    uniform = [x for x in (*qmgrs, *statuses) if x[c.UNIFORM_CLUSTER]]
    cluster_of = {y: x[c.UNIFORM_CLUSTER] for x in uniform for y in members[x[c.UNIFORM_CLUSTER]]}
    cluster_of |= {x[c.QMGR]: x[c.UNIFORM_CLUSTER] for x in uniform}
    grouped: dict[tuple[str, str], list[Row]] = defaultdict(list)
    for row in sorted(statuses, key=lambda x: (x[c.QMGR], x[c.SUBJECT])):
        grouped[row[c.APPLNAME], cluster_of.get(row[c.QMGR], "")].append(row)
    return [
        ApplicationFinding(name, cluster, kind, detail)
        for (name, cluster), rows in sorted(grouped.items())
        if not name.lower().startswith(_MQ_TOOLS)
        for kind, detail in _balancing_problems(rows, members[cluster] if cluster else set())
    ]


def _balancing_problems(rows: Sequence[Row], members: set[str]) -> Iterator[tuple[str, str]]:
    """Yield (kind, detail) for each way a uniform cluster fails to balance an application."""
    summaries = [x for x in rows if x[c.STATUS_TYPE] == "APPL"]
    by_member = {x[c.SUBJECT]: x for x in rows if x[c.STATUS_TYPE] == "QMGR"}
    states = {x[c.BALANCED] for x in summaries} | {x[c.BALSTATE] for x in by_member.values()}
    states.discard(None)
    size = len(members | by_member.keys())
    count, movable = (_cluster_total(x, summaries, by_member) for x in (c.INSTANCES, c.MOVCOUNT))
    reasons = Counter(x[c.IMMREASN] for x in rows if x[c.IMMREASN] not in (None, "NONE"))
    if count and count < size and states != {_NOT_BALANCED_BY_MQ}:
        detail = (
            f"{_instances(count)} for {size} members, so at least {size - count} will have none"
        )
        yield TOO_FEW, detail
    # MOVABLE(NO) is normal for a moment in a balanced cluster, so it is no finding by itself.
    is_stuck = _NOT_BALANCED_BY_MQ in states or (not states and "NOTRECONN" in reasons)
    if not (states & {"NO", "LOW", "HIGH"} or (is_stuck and members)):
        return
    parts = ["MQ does not balance it" if is_stuck else "its instances are not balanced"]
    instances = {name: x[c.INSTANCES] for name, x in by_member.items()}
    if counts := [f"{name} has {x}" for name, x in instances.items() if x is not None]:
        parts.append(first_names(counts))
    if count and size:
        low, high = count // size, -(-count // size)
        each = f"{low} to {high}" if low < high else str(low)
        parts.append(f"an even spread of {_instances(count)} is {each} on each of {size} members")
    yield UNBALANCED, "; ".join([*parts, *_immovable_reasons(count, movable, reasons)])


def _cluster_total(
    column: str, summaries: Sequence[Row], by_member: Mapping[str, Row]
) -> int | None:
    """Return an application's instance count for the whole cluster; None if it is not displayed."""
    counted = [x for x in summaries if x[column] is not None]
    # A member reports the cluster's total for a balanced application, and its own for any other.
    shared = [x[column] for x in counted if x[c.BALANCED] != _NOT_BALANCED_BY_MQ]
    local = [x[column] for x in counted if x[c.BALANCED] == _NOT_BALANCED_BY_MQ]
    if counted:
        return int(max(shared) if shared else sum(local))
    counts = [x[column] for x in by_member.values()]
    return sum(counts) if counts and None not in counts else None


def _immovable_reasons(
    count: int | None, movable: int | None, reasons: Counter[str]
) -> Iterator[str]:
    """Yield a phrase for each reason why application instances cannot move."""
    for reason, times in sorted(reasons.items()):
        meaning = f"{_REASONS[reason]}, " if reason in _REASONS else ""
        yield f"{_instances(times)} cannot move ({meaning}IMMREASN {reason})"
    if not reasons and count and movable is not None and movable < count:
        yield (
            f"{_instances(count - movable)} cannot move, and DISPLAY APSTATUS TYPE(LOCAL) shows "
            "why, such as a client that is not reconnectable or is in a transaction"
        )


def _instances(count: int) -> str:
    """Format a count as "1 instance" or "N instances"."""
    return "1 instance" if count == 1 else f"{count:,} instances"
