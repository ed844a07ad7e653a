"""A few puts planned at once, and what was found brought to the driver.

Source: SEMANTICS 2 to 5 and 7, P33; CONTRACT, "JSON of a few commands".
"""

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from fractions import Fraction
from functools import lru_cache
from itertools import groupby
from typing import Any, Final

from pyspark.sql import DataFrame

from clwl_spark.mq.algorithm.request import REQUEST, Request
from clwl_spark.mq.algorithm.shares import Route, long_run_shares
from clwl_spark.mq.algorithm.transmit import TransmissionQueues, now
from clwl_spark.planning.facts import senders_among, transmission_queues
from clwl_spark.planning.patch import STATUS_EDITS, VARIANTS, patched
from clwl_spark.planning.plan_ids import REQUESTS, spark_hash
from clwl_spark.planning.plans import DraftPlans, Ladder, judged_by, unjudged
from clwl_spark.rules.routes import ROUTE_ORDER
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.snapshots.views import VIEWER, TopologyFrames, viewers
from clwl_spark.spark.frames import frame_from_rows, rows_at_hand, typed_rows
from clwl_spark.spark.materialize import Materialize, fitting
from clwl_spark.tables import ROUTE_CANDIDATES, ROUTE_PLANS
from clwl_spark.tables import columns as c

Row = dict[str, Any]
Statuses = Mapping[tuple[str, str], str]
"""(queue manager, its CLUSRCVR) -> the status of the sender's channel to it."""
EXPECTED_SHARE: Final = "expected_share"
CANDIDATE_ORDER: Final = (c.CHOICE, *ROUTE_ORDER, c.INSTANCE_CLUSTER, c.CHANNEL_CLUSTER)


@dataclass(frozen=True, slots=True)
class PutPlan:
    """What one put comes to.

    Attributes:
        plan: its row of `route_plans`, less `reset_epoch`.
        candidates: its rows of `route_candidates`, in route order.
        routes: as in `clwl explain --json`, copies of a publication one after the other; none
            where the plan's reason is not 0.
        clwlmruc: CLWLMRUC of the queue manager that puts; None where there is no candidate.
    """

    plan: Row
    candidates: Sequence[Row]
    routes: Sequence[Row]
    clwlmruc: int | None = None


def planned(
    requests: Collection[Request], topology: TopologyFrames, ladder: Ladder
) -> dict[Request, PutPlan]:
    """Plan puts in one pass.

    Args:
        requests: distinct.
        topology: the snapshots that they name.
        ladder: which rules.
    """
    if not requests:
        return {}
    spark, keep = topology.queues.sparkSession, topology.keep(len(requests))
    rows = frame_from_rows(spark, ((spark_hash(x), *x) for x in requests), REQUESTS)
    types = {request.object_type for request in requests}
    with topology.planning(len(requests)):
        draft = unjudged(rows, topology, ladder, keep, types)
        return {_request(x): x for x in _judged(draft, ladder, keep)}


def with_statuses(
    variants: Sequence[tuple[PutPlan, Statuses]], snapshot: Snapshot, ladder: Ladder
) -> list[PutPlan]:
    """Apply the rules again to plans of a snapshot, each with other statuses of some channels."""
    if not variants:
        return []
    spark, keep = snapshot.spark, fitting(len(variants))
    bases = {_request(x): x for x, _ in variants}
    # A plan with candidates has resolved its name, so any failure came from the rules.
    resolved = {c.REASON: 0, c.FAILED_STEP: None, c.FAILED_OBJECT: ""}
    plans = (x.plan | resolved | {c.PLAN_ID: at} for at, (x, _) in enumerate(variants))
    rows = (x for base in bases.values() for x in base.candidates)
    ids = ((x.candidates[0][c.PLAN_ID], at) for at, (x, _) in enumerate(variants))
    edits = ((at, *x, status) for at, (_, own) in enumerate(variants) for x, status in own.items())
    candidates = patched(
        frame_from_rows(spark, rows, ROUTE_CANDIDATES.schema),
        frame_from_rows(spark, ids, VARIANTS),
        frame_from_rows(spark, edits, STATUS_EDITS),
    )
    names = {(x.snapshot_id, x.qmgr) for x in bases}
    senders = frame_from_rows(spark, names, f"{c.SNAPSHOT_ID} string, {VIEWER} string")
    topology = snapshot.topology_for(bases)
    drafts = frame_from_rows(spark, plans, ROUTE_PLANS.schema).drop("choices")
    draft = DraftPlans(drafts, keep(candidates), keep(viewers(senders, topology)), topology)
    judged = sorted(_judged(draft, ladder, keep), key=lambda x: x.plan[c.PLAN_ID])
    for new, (old, _) in zip(judged, variants, strict=True):
        for row in (new.plan, *new.candidates):
            row[c.PLAN_ID] = old.plan[c.PLAN_ID]
    return judged


def _request(put: PutPlan) -> Request:
    return Request(*(put.plan[name] for name in REQUEST))


def _judged(prepared: DraftPlans, ladder: Ladder, keep: Materialize) -> Iterator[PutPlan]:
    """Apply the rules to drafts, and collect the plans with their routes."""
    judged = judged_by(ladder, prepared, keep)
    plans = _rows(judged.plans)
    candidates: dict[int, list[Row]] = defaultdict(list)
    for row in _rows(judged.candidates):
        candidates[row[c.PLAN_ID]].append(row)
    known = _senders(prepared) if candidates else {}
    for plan in plans:
        rows = sorted(candidates[plan[c.PLAN_ID]], key=candidate_order)
        sender = known.get((plan[c.SNAPSHOT_ID], plan[c.QMGR]), {})
        routes = _routes(rows, sender) if plan[c.REASON] == 0 else []
        limit = sender.get(c.CLWLMRUC) if rows else None
        yield PutPlan(plan, rows, routes, limit)


def _rows(frame: DataFrame) -> list[Row]:
    """Collect a frame through Arrow, which is several times faster than `collect`."""
    held = rows_at_hand(frame)
    rows: list[Row] = (typed_rows(frame)[0] if held is None else held).to_pylist()
    return rows


def candidate_order(row: Row) -> tuple[Any, ...]:
    """What a plan's candidates are sorted by: route order, copy by copy."""
    return tuple(row[name] for name in CANDIDATE_ORDER)


def _senders(prepared: DraftPlans) -> dict[tuple[str, str], Row]:
    """What the senders have to do with routes beyond the plans, by (snapshot_id, qmgr)."""
    rows = _rows(senders_among(prepared.known, prepared.topology))
    return {(row[c.SNAPSHOT_ID], row[VIEWER]): row for row in rows}


def _routes(candidates: Sequence[Row], sender: Row) -> list[Row]:
    """The survivors among a plan's candidates, with transmission queue and long-run share."""
    queues = transmission_queues(sender)
    copies = shares_by_choice(candidates, sender.get(c.CLWLMRUC, 1))
    return [
        _route(row, queues, float(x / len(copies))) for own in copies.values() for row, x in own
    ]


def shares_by_choice(candidates: Sequence[Row], mruc: int) -> dict[int, list[tuple[Row, Fraction]]]:
    """Return each choice's surviving candidates, with their long-run shares of that choice."""
    found = {}
    surviving = (row for row in candidates if row[c.ELIMINATED_BY] is None)
    for choice, group in groupby(surviving, key=lambda row: row[c.CHOICE]):
        rows = [*group]
        seen = tuple((r[c.DEST_QMGR], r[c.CHANNEL], r[c.IS_LOCAL], r[c.CLWLWGHT]) for r in rows)
        found[choice] = [*zip(rows, _shares(seen, mruc), strict=True)]
    return found


@lru_cache(maxsize=1024)
def _shares(routes: tuple[tuple[str, str, bool, int], ...], mruc: int) -> list[Fraction]:
    """Cached, because most senders of a cluster have the same routes to a queue."""
    return [*long_run_shares([Route(*x) for x in routes], mruc)]


def _route(row: Row, queues: TransmissionQueues, share: float) -> Row:
    is_local = row[c.IS_LOCAL]
    return {
        **{name: row[name] for name in (c.DEST_QMGR, c.DEST_OBJECT, c.CHANNEL)},
        c.CLUSTER: row[c.CHANNEL_CLUSTER],
        c.XMITQ: None if is_local else now(row[c.CHANNEL], row[c.DEST_QMGR], queues),
        c.IS_LOCAL: is_local,
        c.CLWLWGHT: row[c.CLWLWGHT],
        EXPECTED_SHARE: share,
        c.PUT_REASON: row[c.PUT_REASON],
    }
