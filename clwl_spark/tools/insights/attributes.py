"""Find the workload attributes that differ from MQ's defaults, and the puts that they decide.

Source: SEMANTICS 4 to 6.
"""

from collections.abc import Collection, Iterator
from dataclasses import dataclass, replace
from typing import Final

from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.mq.algorithm.rules import PUT_ENABLED
from clwl_spark.mq.vocabulary import DEFAULT_MRUC, LARGEST_STEP, Bind, PlanKind, Reason
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.hops import build_hop
from clwl_spark.routing.paths.model import Hop, Put
from clwl_spark.routing.paths.put_plans import PutPlan, shares_by_choice
from clwl_spark.rows import Row
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.snapshots.views import DEFAULT_OBSERVER, TOPOLOGY_DEFAULTS
from clwl_spark.tables import columns as c
from clwl_spark.tools.shared.route_counts import first_hops

Objects = frozenset[tuple[str, str]]
"""The (owner, name) of the objects on which an attribute is set."""
DEFBIND: Final = "DEFBIND"
_QUEUE_USEQ: Final = "CLWLUSEQ of queues"
_QMGRS = "queue_managers"
_CHANNELS = "cluster_channels"
_QUEUES = "queues"


@dataclass(frozen=True, slots=True)
class _Attribute:
    """A workload attribute, and the rules by which it eliminates destinations."""

    table: str
    column: str
    rules: tuple[int, ...] = ()


_ATTRIBUTES: Final = {
    "CLWLRANK of channels": _Attribute(_CHANNELS, c.CLWLRANK, (3,)),
    "CLWLRANK of queues": _Attribute(_QUEUES, c.CLWLRANK, (3, 4)),
    "PUT(DISABLED)": _Attribute(_QUEUES, c.PUT_ENABLED, (PUT_ENABLED,)),
    _QUEUE_USEQ: _Attribute(_QUEUES, c.CLWLUSEQ),
    "CLWLUSEQ of queue managers": _Attribute(_QMGRS, c.CLWLUSEQ),
    "SUSPEND QMGR": _Attribute(_CHANNELS, c.SUSPENDED, (7,)),
    "NETPRTY": _Attribute(_CHANNELS, c.NETPRTY, (12,)),
    "CLWLPRTY of channels": _Attribute(_CHANNELS, c.CLWLPRTY, (13,)),
    "CLWLPRTY of queues": _Attribute(_QUEUES, c.CLWLPRTY, (13, 14)),
    "CLWLMRUC": _Attribute(_QMGRS, c.CLWLMRUC),
    "CLWLWGHT": _Attribute(_CHANNELS, c.CLWLWGHT),
    DEFBIND: _Attribute(_QUEUES, c.DEFBIND),
}
"""An alias's CLWLRANK and CLWLPRTY count in rules 3 and 13."""


class SetAttributes:
    """The `objects` on which each workload attribute of a snapshot is not MQ's default."""

    def __init__(self, snapshot: Snapshot) -> None:
        self.objects = {
            name: _objects_with(snapshot, attribute) for name, attribute in _ATTRIBUTES.items()
        }
        self._owners = {
            name: {owner for owner, _ in objects} for name, objects in self.objects.items()
        }

    def deciding(self, put: PutPlan) -> set[str]:
        """Return the workload attributes that affect a put's routes, apart from DEFBIND.

        Most attributes count if one of their rules eliminated a candidate and some candidate has
        the attribute set. The rest, such as CLWLWGHT, each have a test of their own.
        """
        own_tests = {
            "PUT(DISABLED)": put.plan[c.REASON] == Reason.PUT_INHIBITED,
            _QUEUE_USEQ: any(
                candidate[c.IS_LOCAL] and self._is_set_on(_QUEUE_USEQ, candidate)
                for candidate in put.candidates
            ),
            "CLWLUSEQ of queue managers": self._local_queue_inherits_clwluseq(put),
            "CLWLMRUC": exceeds_clwlmruc(put),
            "CLWLWGHT": any(map(_differ_in_weight, _used_routes(put))),
        }
        applied = {candidate[c.ELIMINATED_BY] for candidate in put.candidates}
        return {
            name
            for name, attribute in _ATTRIBUTES.items()
            if own_tests.get(name)
            or (
                applied.intersection(attribute.rules)
                and any(self._is_set_on(name, candidate) for candidate in put.candidates)
            )
        }

    def _local_queue_inherits_clwluseq(self, put: PutPlan) -> bool:
        """Return whether a local instance has CLWLUSEQ(ANY) from its queue manager.

        That is so if it competes with remote instances, but does not set the attribute itself.
        """
        # USES_LOCAL is true if the local instance takes all messages, as with CLWLUSEQ(LOCAL).
        competing = {
            (candidate[c.DEST_QMGR], candidate[c.DEST_OBJECT])
            for candidate in put.candidates
            if candidate[c.IS_LOCAL] and not candidate[c.USES_LOCAL]
        }
        return put.plan[c.KIND] == PlanKind.QUEUE and not competing <= self.objects[_QUEUE_USEQ]

    def _is_set_on(self, name: str, candidate: Row) -> bool:
        """Return whether the attribute `name` differs from MQ's default on a candidate.

        A candidate that is a queue manager alias lacks the alias's own name, so it is enough that
        any queue of its queue manager has the attribute set.
        """
        owner = candidate[c.DEST_QMGR]
        if _ATTRIBUTES[name].table == _CHANNELS:
            return (owner, candidate[c.CHANNEL]) in self.objects[name]
        if candidate[c.IS_ALIAS]:
            return owner in self._owners[name]
        return (owner, candidate[c.DEST_OBJECT]) in self.objects[name]


def _objects_with(snapshot: Snapshot, attribute: _Attribute) -> Objects:
    """Return the objects whose owners set an attribute. Others' cached copies do not count."""
    table = attribute.table
    column = attribute.column
    default = TOPOLOGY_DEFAULTS[table][column]
    if table == _QMGRS:
        names = snapshot.names(table, c.QMGR, lambda col: col(column) != default)
        return frozenset(
            (qmgr, qmgr) for qmgr in names if snapshot.qmgr(qmgr).get(column, default) != default
        )
    # DEFAULT_OBSERVER selects the owners' definitions.
    key = (c.QMGR, c.QUEUE if table == _QUEUES else c.CHANNEL)
    return frozenset(
        snapshot.distinct(
            table, key, lambda col: (col(c.OBSERVER) == DEFAULT_OBSERVER) & (col(column) != default)
        )
    )


def _used_routes(put: PutPlan) -> Iterator[list[Row]]:
    """Yield the routes that get messages, for each copy of a publication."""
    for routes in shares_by_choice(put.candidates, put.clwlmruc or DEFAULT_MRUC).values():
        # A route with a PUT_REASON fails, and so gets no messages.
        yield [route for route, share in routes if share and not route[c.PUT_REASON]]


def _differ_in_weight(routes: list[Row]) -> bool:
    """Return whether routes are weighted differently.

    MQ balances by 1000 div CLWLWGHT, so weights such as 51 and 52 are the same.
    """
    return len({LARGEST_STEP // route[c.CLWLWGHT] for route in routes}) > 1


def exceeds_clwlmruc(put: PutPlan) -> bool:
    limit = put.clwlmruc or DEFAULT_MRUC
    if len(put.routes) <= limit:
        return False
    choices = shares_by_choice(put.candidates, limit).values()
    return any(sum(not route[c.IS_LOCAL] for route, _ in routes) > limit for routes in choices)


def decided_by_defbind(paths: Paths, hops: Collection[Hop]) -> set[Put]:
    """Return the puts that would be routed differently with MQ's default, DEFBIND(OPEN).

    They have several routes, or the next queue manager treats them differently if the transmission
    header names it, as a gateway's alias does.
    """
    snapshot_id = paths.network.snapshot_id
    default = TOPOLOGY_DEFAULTS[_QUEUES][c.DEFBIND]
    decided = set()
    # Each put, with what it asks of the next queue manager: as it is, and if it were bound on open.
    next_hops: list[tuple[Put, Request, Request]] = []
    for hop in hops:
        put = hop.place
        if put.bind != Bind.AS_Q_DEF or hop.plan[c.BIND_DEFAULT] in (None, default):
            continue
        if any(len(routes) > 1 for routes in _used_routes(paths.plans[put.request(snapshot_id)])):
            decided.add(put)
            continue
        on_open = build_hop(
            replace(put, bind=Bind.ON_OPEN.value), hop.plan, hop.routes, paths.network
        )
        next_hops += [
            (put, own.to.request(snapshot_id), bound.to.request(snapshot_id))
            for own, bound in zip(hop.branches, on_open.branches, strict=True)
            if own.to and bound.to
        ]

    plans = paths.plans_of([request for _, own, bound in next_hops for request in (own, bound)])
    return decided | {
        put for put, own, bound in next_hops if first_hops(plans[own]) != first_hops(plans[bound])
    }
