"""Describe why a candidate was eliminated: which attribute lost, and to which rival.

Rows have the columns of `tables.ROUTE_CANDIDATES`.

Source: SEMANTICS 4 (the rules and their order), R1, R3, R4.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from operator import itemgetter
from typing import Any, Final

from clwl_spark.mq.algorithm.rules import EXIT, ORDER, RECENTLY_USED, SAME_ROUTE
from clwl_spark.mq.text.plurals import plural
from clwl_spark.mq.vocabulary import Algorithm, PlanKind, Via
from clwl_spark.rows import Row, pick
from clwl_spark.tables import columns as c

_INSTANCE_NOUNS: Final = {
    PlanKind.QUEUE.value: "queue",
    PlanKind.QMGR.value: "queue manager alias",
    PlanKind.TOPIC.value: "topic",
}


_ROUTE_MARKS: Final = (None, RECENTLY_USED)
"""Values of `eliminated_by` on a route. Rule 15 skips a route only temporarily."""


@dataclass(frozen=True, slots=True)
class _Elimination:
    """An eliminated candidate, its rivals at that rule, and the putting queue manager.

    `rivals` are in route order, with the final winners first.
    """

    row: Row
    rivals: Sequence[Row]
    qmgr: str
    via: str

    def compared_text(self, attribute: str, label: str, describe: Callable[[Row], str]) -> str:
        """Format how a destination lost to its best rival, as in `queue CLWLRANK 3 < 5 on QM2`.

        `attribute` is the column to compare, `label` is its name in the text, and `describe` names
        the winner.
        """
        winner = max(self.rivals, key=lambda rival: rival[attribute])
        return f"{label} {self.row[attribute]} < {winner[attribute]} {describe(winner)}"

    def channel_text(self, winner: Row) -> str:
        """Name the channel that beat an eliminated route, with its queue manager if ambiguous."""
        if winner[c.IS_ALIAS]:
            return f"of the alias on {winner[c.DEST_QMGR]}"
        if winner[c.CHANNEL] == self.row[c.CHANNEL]:
            return f"of {winner[c.CHANNEL]} to {winner[c.DEST_QMGR]}"
        return f"of {winner[c.CHANNEL]}"


def elimination_reasons(
    rows: Sequence[Row], qmgr: str, via: str, algorithm: Algorithm
) -> list[str]:
    """Return why each of a put's candidate destinations was eliminated, or "" if it was not.

    An example is `NETPRTY 3 < 5 on QM2`. `rows` must contain all candidates of the put.
    """
    positions: dict[int | None, int] = {
        rule: position for position, rules in enumerate(ORDER[algorithm]) for rule in rules
    }
    positions[None] = len(positions)  # A candidate that survives lasts longest.

    def lost_at(candidate: Row) -> int:
        return positions[candidate[c.ELIMINATED_BY]]

    longest_lasting_first = sorted(rows, key=lost_at, reverse=True)

    def reason(row: Row) -> str:
        if row[c.ELIMINATED_BY] is None:
            return ""
        # The rivals are the candidates of the same choice that no earlier rule had eliminated.
        position = lost_at(row)
        rivals = [
            rival
            for rival in longest_lasting_first
            if positions[rival[c.ELIMINATED_BY]] >= position and rival[c.CHOICE] == row[c.CHOICE]
        ]
        describe = _TEXT_BY_RULE[row[c.ELIMINATED_BY]]
        return describe(_Elimination(row, rivals, qmgr, via))

    return [reason(row) for row in rows]


def with_reasons(
    rows: Sequence[Row], columns: Sequence[str], qmgr: str, via: str, algorithm: Algorithm
) -> list[Row]:
    """Return some columns of all of a put's candidates, with `elimination_reasons` as `why`."""
    reasons = elimination_reasons(rows, qmgr, via, algorithm)
    return [pick(row, columns) | {"why": why} for row, why in zip(rows, reasons, strict=True)]


def _not_in_cluster_text(elimination: _Elimination) -> str:
    row = elimination.row
    # Each cluster column is paired with the flag that says whether the sender is in that cluster.
    flags = ((c.INSTANCE_CLUSTER, c.INSTANCE_SHARED), (c.CHANNEL_CLUSTER, c.CHANNEL_SHARED))
    foreign = list(dict.fromkeys(row[name] for name, shared in flags if not row[shared]))
    return f"{elimination.qmgr} is not in {plural(len(foreign), 'cluster')} {' and '.join(foreign)}"


def _cluster_mismatch_text(elimination: _Elimination) -> str:
    row = elimination.row
    instance = _INSTANCE_NOUNS[row[c.KIND]]
    return f"channel is in {row[c.CHANNEL_CLUSTER]}, the {instance} in {row[c.INSTANCE_CLUSTER]}"


def _put_disabled_text(elimination: _Elimination) -> str:
    return "PUB(DISABLED)" if elimination.row[c.KIND] == PlanKind.TOPIC else "PUT(DISABLED)"


def _local_preferred_text(elimination: _Elimination) -> str:
    if elimination.via == Via.CLUSTER:
        return "local queue preferred: the message arrived over a cluster channel"
    return "local queue preferred: CLWLUSEQ(LOCAL)"


def _suspended_text(elimination: _Elimination) -> str:
    row = elimination.row
    not_suspended = [rival for rival in elimination.rivals if not rival[c.SUSPENDED]]
    text = f"suspended in cluster {row[c.CHANNEL_CLUSTER]}"
    others = [rival for rival in not_suspended if rival[c.DEST_QMGR] != row[c.DEST_QMGR]]
    if others:
        return f"{text}, while {others[0][c.DEST_QMGR]} is not"
    # The only rivals that are not suspended lead to the same queue manager, in another cluster.
    return f"{text}, but not in {not_suspended[0][c.CHANNEL_CLUSTER]}"


def _channel_status_text(elimination: _Elimination) -> str:
    row = elimination.row
    # The lowest tier is the best status.
    best = min(elimination.rivals, key=lambda rival: rival[c.STATUS_TIER])
    winner = best[c.CHANNEL]
    if winner == row[c.CHANNEL]:
        winner = f"{winner} to {best[c.DEST_QMGR]}"
    return f"channel {row[c.STATUS]}, while {winner} is {best[c.STATUS]}"


def _netprty_text(elimination: _Elimination) -> str:
    row = elimination.row
    best = max(
        rival[c.NETPRTY] for rival in elimination.rivals if rival[c.DEST_QMGR] == row[c.DEST_QMGR]
    )
    return f"NETPRTY {row[c.NETPRTY]} < {best} on {row[c.DEST_QMGR]}"


def _duplicate_route_text(elimination: _Elimination) -> str:
    row = elimination.row
    route_of = itemgetter(c.DEST_QMGR, c.DEST_OBJECT, c.CHANNEL, c.IS_ALIAS)
    # Find the cluster of the candidate that was kept for this route. One that only CLWLMRUC
    # eliminated still counts as kept.
    clusters = (
        rival[c.CHANNEL_CLUSTER]
        for rival in elimination.rivals
        if rival[c.ELIMINATED_BY] in _ROUTE_MARKS and route_of(rival) == route_of(row)
    )
    return f"duplicate of the route in cluster {min(clusters)}"


def _clwlmruc_text(elimination: _Elimination) -> str:
    # Rule 15 keeps exactly CLWLMRUC remote routes, so counting the survivors gives its value.
    limit = sum(
        rival[c.ELIMINATED_BY] is None and not rival[c.IS_LOCAL] for rival in elimination.rivals
    )
    others = plural(limit, "another route was", f"{limit} other routes were")
    return f"CLWLMRUC({limit}) of {elimination.qmgr}: {others} used more recently, or come first"


def _on_qmgr_text(winner: Row) -> str:
    return f"on {winner[c.DEST_QMGR]}"


def _attribute_label(elimination: _Elimination, name: str) -> str:
    return f"alias {name}" if elimination.row[c.IS_ALIAS] else name


_TEXT_BY_RULE: Final[dict[int, Callable[[_Elimination], str]]] = {
    1: _not_in_cluster_text,
    2: _cluster_mismatch_text,
    EXIT: lambda _: "eliminated by the cluster workload exit",
    3: lambda elimination: elimination.compared_text(
        c.CHANNEL_RANK, _attribute_label(elimination, "CLWLRANK"), elimination.channel_text
    ),
    4: lambda elimination: elimination.compared_text(c.QUEUE_RANK, "queue CLWLRANK", _on_qmgr_text),
    5: _put_disabled_text,
    6: _local_preferred_text,
    7: _suspended_text,
    **dict.fromkeys(range(8, 12), _channel_status_text),
    12: _netprty_text,
    13: lambda elimination: elimination.compared_text(
        c.CHANNEL_PRTY, _attribute_label(elimination, "CLWLPRTY"), elimination.channel_text
    ),
    14: lambda elimination: elimination.compared_text(
        c.QUEUE_PRTY, "queue CLWLPRTY", _on_qmgr_text
    ),
    SAME_ROUTE: _duplicate_route_text,
    RECENTLY_USED: _clwlmruc_text,
}


def verdict_text(row: Mapping[str, Any], why: str) -> str:
    """Format why a destination is eliminated, as `rule 12: NETPRTY 3 < 5 on QM2`, or `route`."""
    if row[c.ELIMINATED_BY] is None:
        return "route"
    # A duplicate route and the workload exit are not among MQ's numbered rules.
    if row[c.ELIMINATED_BY] in (SAME_ROUTE, EXIT):
        return why
    return f"rule {row[c.ELIMINATED_BY]}: {why}"
