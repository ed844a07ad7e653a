"""The first-hop figures of a what-if on plans: the long-run share of each sender's routes."""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final, NamedTuple

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.mq.algorithm.request import Request
from clwl_spark.mq.vocabulary import TIER_OF_WAITING, ObjectType, PlanKind, Reason
from clwl_spark.paths.changes.changed_tables import COMPARED
from clwl_spark.paths.changes.differences import ChangedRow
from clwl_spark.paths.changes.effect import Effect
from clwl_spark.paths.compare import FlowChange
from clwl_spark.paths.engine import Paths
from clwl_spark.paths.put_plans import PutPlan, shares_by_choice
from clwl_spark.studies.shares.traffic import MESSAGES_OF
from clwl_spark.studies.what_if.comparison import AFTER, BEFORE, ENDS, Moves, compare
from clwl_spark.studies.what_if.workload import Basis, Workload
from clwl_spark.tables import columns as c

_NUMBER: Final = "number"
_ENDS: Final = pa.schema([*ENDS, (_NUMBER, pa.int64()), (MESSAGES_OF, pa.float64())])


class FirstHop(NamedTuple):
    """Where one choice sends a message, or why it fails. After `choice`, these are in `ENDS`."""

    choice: int
    reason: int
    dest_qmgr: str | None = None
    dest_object: str | None = None
    channel: str | None = None
    is_local: bool = False
    waits: bool = False


@dataclass(frozen=True, slots=True)
class PlanDetails:
    """What a what-if on plans adds to the result.

    Attributes:
        basis: which puts were compared.
        requests: their number.
        replanned: how many of them the change touches.
        rows: the rows of the snapshot that differ.
    """

    basis: Basis
    requests: int
    replanned: int
    rows: Sequence[ChangedRow]

    def to_json(self) -> dict[str, Any]:
        """Return its part of the document of `clwl what-if --json`."""
        return {
            "basis": str(self.basis),
            "requests": {"total": self.requests, "replanned": self.replanned},
            "changed_objects": [x.to_json() for x in self.rows],
        }


def compare_plans(
    effect: Effect, workload: Workload, flows: Sequence[FlowChange]
) -> tuple[Moves, PlanDetails]:
    """Compare the expected first hops of a workload before and after a change."""
    numbered = dict(enumerate(workload.requests.items()))
    old = workload.memo.get("ends", lambda: _ends(workload.paths, numbered))
    touched = {at: x for at, x in numbered.items() if effect.affects(x[0])}
    is_touched = pc.is_in(old[_NUMBER], pa.array(touched, pa.int64()))
    new = _ends(
        effect.after, {at: x for at, x in touched.items() if x[0].qmgr not in effect.changed.down}
    )
    ends = pa.concat_tables([_on_sides(old.filter(is_touched), BEFORE), _on_sides(new, AFTER)])
    unchanged = _on_sides(old.filter(pc.invert(is_touched)), BEFORE, AFTER)
    moves = compare(ends, (effect.before.network, effect.changed), flows, unchanged)
    rows = [x for x in effect.differences if x.table in COMPARED]
    return moves, PlanDetails(workload.basis, len(numbered), len(touched), rows)


def _ends(paths: Paths, requests: Mapping[int, tuple[Request, float]]) -> pa.Table:
    """Return the expected messages per end of numbered requests."""
    own = {x: x._replace(snapshot_id=paths.network.snapshot_id) for x, _ in requests.values()}
    plans = paths.plans_of(own.values())
    rows = [
        (put.qmgr, put.object_type, put.object_name, put.object_qmgr, put.via, *end[1:], at, n * x)
        for at, (put, n) in requests.items()
        for end, x in first_hops(plans[own[put]]).items()
    ]
    return pa.table([*zip(*rows, strict=True)], schema=_ENDS) if rows else _ENDS.empty_table()


def first_hops(put: PutPlan) -> dict[FirstHop, float]:
    """Return a plan's outcomes per message. The shares of each choice add up to 1."""
    plan = put.plan
    is_queue = plan[c.OBJECT_TYPE] != ObjectType.TOPIC
    if plan[c.REASON] == 0 and plan[c.KIND] in (PlanKind.LOCAL, PlanKind.XMITQ):
        is_local = plan[c.KIND] == PlanKind.LOCAL
        qmgr = plan[c.QMGR if is_local else c.RESOLVED_QMGR]
        queue = plan[c.RESOLVED_OBJECT] if is_queue else None
        return {FirstHop(0, 0, qmgr, queue, is_local=is_local): 1.0}
    if plan[c.REASON] != 0 and plan["choices"] == 1:
        return {FirstHop(0, plan[c.REASON]): 1.0}
    routes = shares_by_choice(put.candidates, put.clwlmruc or 1)
    shares: dict[FirstHop, float] = defaultdict(float)
    # Each copy of a publication is a choice of its own, and fails if no route in it works (R5).
    for choice in range(plan["choices"]):
        reasons = (row[c.PUT_REASON] or 0 for row, _ in routes.get(choice, ()))
        if reason := min(reasons, default=Reason.NO_DESTINATIONS_AVAILABLE.value):
            shares[FirstHop(choice, reason)] = 1.0
            continue
        for row, share in (x for x in routes[choice] if x[1]):
            is_local = row[c.IS_LOCAL]
            hop = FirstHop(
                choice,
                0,
                row[c.DEST_QMGR],
                row[c.DEST_OBJECT] if is_queue else None,
                None if is_local else row[c.CHANNEL],
                is_local,
                not is_local and row[c.STATUS_TIER] >= TIER_OF_WAITING,
            )
            shares[FirstHop(choice, row[c.PUT_REASON]) if row[c.PUT_REASON] else hop] += float(
                share
            )
    return shares


def _on_sides(ends: pa.Table, *sides: str) -> pa.Table:
    """Count the expected messages on these sides, and zero on the other."""
    counts = {x: pc.multiply(ends[MESSAGES_OF], float(x in sides)) for x in (BEFORE, AFTER)}
    return pa.table({x: ends[x] for x in ENDS.names} | counts)
