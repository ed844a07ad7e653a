"""Count puts by route on every queue manager that messages pass.

A put that a channel makes counts like an application's, unless it only delivers to a local queue.
"""

from collections import defaultdict
from collections.abc import Container, Iterable, Iterator, Mapping
from math import isfinite
from operator import attrgetter
from typing import Final, NamedTuple

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.mq.vocabulary import TIER_OF_WAITING, ObjectType, PlanKind, Reason
from clwl_spark.routing.arrow_rows import as_tuples, table_from_tuples
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.flow_hops import FlowHop
from clwl_spark.routing.paths.flows import Flow
from clwl_spark.routing.paths.put_plans import PutPlan, shares_by_choice
from clwl_spark.rows import Row
from clwl_spark.tables import columns as c

WAITS: Final = "waits"
IS_FIRST: Final = "is_first"
MESSAGES: Final = "messages"
PUT: Final = (c.QMGR, c.OBJECT_TYPE, c.OBJECT_NAME, c.OBJECT_QMGR)
DESTINATION: Final = (c.REASON, c.DEST_QMGR, c.DEST_OBJECT, c.CHANNEL, c.IS_LOCAL)
_TYPES: Final = {c.REASON: pa.int32(), **dict.fromkeys((c.IS_LOCAL, WAITS, IS_FIRST), pa.bool_())}
ROUTES: Final = pa.schema(
    [
        (column, _TYPES.get(column, pa.string()))
        for column in (*PUT, c.VIA, *DESTINATION, WAITS, IS_FIRST)
    ]
)
"""A put on `qmgr`, one of its results, and whether it is a first hop. Tables add their counts."""


def visited_flow_hops(flow: Flow) -> Iterator[tuple[FlowHop, float]]:
    """Yield each hop of a flow, with the expected number of times that a message makes it.

    A hop in an endless loop counts once.
    """
    return (
        (flow_hop, visits if isfinite(visits) else 1.0)
        for flow_hop, visits in zip(flow.flow_hops, flow.visits, strict=True)
    )


def later_requests(flows: Iterable[tuple[Flow, float]], snapshot_id: str) -> dict[Request, float]:
    """Count the expected puts after the first hop, given flows and their numbers of messages."""
    counts: dict[Request, float] = defaultdict(float)
    for flow, messages in flows:
        for flow_hop, visits in list(visited_flow_hops(flow))[1:]:
            counts[flow_hop.hop.place.request(snapshot_id)] += messages * visits
    return dict(counts)


def expected_routes(paths: Paths, requests: Mapping[Request, float], *, is_first: bool) -> pa.Table:
    """Divide each put's messages among its routes by their long-run shares.

    `requests` has the number of messages of each put. The result has the columns of `ROUTES`, and
    the expected number of messages in `MESSAGES`. `is_first` says whether these are first hops.
    """
    snapshot_id = paths.network.snapshot_id
    messages = {
        request._replace(snapshot_id=snapshot_id): count for request, count in requests.items()
    }
    rows = []
    for request, plan in paths.plans_of(messages).items():
        put = attrgetter(*PUT, c.VIA)(request)
        for hop, share in first_hops(plan).items():
            _choice, *destination = hop
            rows.append((*put, *destination, is_first, messages[request] * share))
    return table_from_tuples(rows, ROUTES.append(pa.field(MESSAGES, pa.float64())))


def without_deliveries(routes: pa.Table) -> pa.Table:
    """Drop the later hops that only deliver to a local queue, because they make no routing choice.

    All rows of a later hop's put are kept if any of them fails or leaves the queue manager. First
    hops are always kept.
    """
    is_delivery = pc.field(c.IS_LOCAL) & (pc.field(c.REASON) == 0)
    puts_with_other_results = set(_request_keys(routes.filter(~is_delivery)))
    return routes.filter(pc.or_(routes[IS_FIRST], is_route_of(routes, puts_with_other_results)))


def is_route_of(routes: pa.Table, puts: Container[tuple[str, ...]]) -> pa.Array:
    """Return for each row whether its columns `PUT` and `via` are among some puts."""
    return pa.array([key in puts for key in _request_keys(routes)], pa.bool_())


def _request_keys(routes: pa.Table) -> Iterable[tuple[str, ...]]:
    """Return the put of each row: its queue manager, object type, two object names and `via`."""
    return as_tuples(routes.select([*PUT, c.VIA]))


class FirstHop(NamedTuple):
    """Where one choice sends a message, or why it fails. After `choice`, these are in `ROUTES`."""

    choice: int
    reason: int
    dest_qmgr: str | None = None
    dest_object: str | None = None
    channel: str | None = None
    is_local: bool = False
    waits: bool = False


def first_hops(put: PutPlan) -> dict[FirstHop, float]:
    """Return the share of a put's messages per first-hop destination or reason code.

    The shares add up to 1, for each copy if the put is a publication.
    """
    plan = put.plan
    # A put to a local queue, or to a transmission queue that a definition names, has no choice.
    if plan[c.REASON] == 0 and plan[c.KIND] in (PlanKind.LOCAL, PlanKind.XMITQ):
        return {_fixed_hop(plan): 1.0}
    if plan[c.REASON] != 0 and plan["choices"] == 1:
        return {FirstHop(0, plan[c.REASON]): 1.0}

    return _balanced_hops(put)


def _balanced_hops(put: PutPlan) -> dict[FirstHop, float]:
    """Return the share of each result of the choices that workload balancing makes for a put."""
    plan = put.plan
    routes = shares_by_choice(put.candidates, put.clwlmruc or 1)
    shares: dict[FirstHop, float] = defaultdict(float)
    # Each copy of a publication is a choice of its own, and fails if no route in it works (R5).
    for choice in range(plan["choices"]):
        # PUT_REASON is the reason code of a put that fails after this route has been chosen. The
        # lowest is 0 if one of the routes works.
        reasons = (route[c.PUT_REASON] or 0 for route, _ in routes.get(choice, ()))
        reason = min(reasons, default=Reason.NO_DESTINATIONS_AVAILABLE.value)
        if reason:
            shares[FirstHop(choice, reason)] = 1.0
            continue
        for route, share in routes[choice]:
            if share:
                shares[_chosen_hop(plan, choice, route)] += float(share)
    return shares


def _fixed_hop(plan: Row) -> FirstHop:
    """Return the hop of a put that resolves to a local queue or to a transmission queue."""
    is_local = plan[c.KIND] == PlanKind.LOCAL
    qmgr = plan[c.QMGR] if is_local else plan[c.RESOLVED_QMGR]
    return FirstHop(0, 0, qmgr, _queue_of(plan, plan[c.RESOLVED_OBJECT]), is_local=is_local)


def _chosen_hop(plan: Row, choice: int, route: Row) -> FirstHop:
    """Return the result of choosing a route: its destination, or the reason why the put fails."""
    if route[c.PUT_REASON]:
        return FirstHop(choice, route[c.PUT_REASON])
    is_local = route[c.IS_LOCAL]
    return FirstHop(
        choice,
        reason=0,
        dest_qmgr=route[c.DEST_QMGR],
        dest_object=_queue_of(plan, route[c.DEST_OBJECT]),
        channel=None if is_local else route[c.CHANNEL],
        is_local=is_local,
        waits=not is_local and route[c.STATUS_TIER] >= TIER_OF_WAITING,
    )


def _queue_of(plan: Row, name: str | None) -> str | None:
    """Return the name of a hop's destination queue; None for a publication, which has none."""
    return None if plan[c.OBJECT_TYPE] == ObjectType.TOPIC else name
