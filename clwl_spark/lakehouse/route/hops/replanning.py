"""Plan again the later hops whose plans the lake does not store.

Those are final deliveries, publications, single names of a class, and hops without `via`.

A *later hop* is a put that a channel makes. Its `via` says whether that is a cluster channel.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from itertools import chain
from typing import Final

from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.mq.vocabulary import Via
from clwl_spark.routing.paths.put_plans import PutPlan, plan_requests
from clwl_spark.routing.planning.plan_ids import spark_hash
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.routing.plans.snapshot_paths import timeline_heads
from clwl_spark.rows import Row
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.snapshots.views import read_topology
from clwl_spark.tables import columns as c
from clwl_spark.tables.hops import AT_QMGR

PUT: Final = (c.SNAPSHOT_ID, AT_QMGR, c.OBJECT_TYPE, c.OBJECT_NAME, c.OBJECT_QMGR)
"""The columns of `hops` that, with `via`, identify the put of a later hop."""


def hop_request(row: Row, heads: Mapping[str, str]) -> Request:
    """Return the put of a row of `hops`.

    `heads` maps each snapshot to the first snapshot of its timeline. It is needed only to work out
    a missing `via`.
    """
    request = Request(*(row[name] for name in PUT))
    via = row.get(c.VIA) or _via_of_plan(row[c.PLAN_ID], request, heads)
    return request._replace(via=via)


def _via_of_plan(plan_id: int, request: Request, heads: Mapping[str, str]) -> str:
    """Return the `via` of an old hop that did not store it, worked out from the hop's plan ID.

    A plan ID is a hash of the whole request, so each possible `via` is tried until the hash
    matches. `heads` maps each snapshot to the first snapshot of its timeline.
    """
    # The plan can be that of any patch of the timeline.
    head = heads.get(request.snapshot_id, request.snapshot_id)
    timeline = (snapshot_id for snapshot_id, its_head in heads.items() if its_head == head)
    for snapshot_id in chain((request.snapshot_id, head), timeline):
        for via in Via:
            guess = request._replace(snapshot_id=snapshot_id, via=via.value)
            if spark_hash(guess) == plan_id:
                return via.value
    # No guess matches, so the put is taken to have come over a cluster channel.
    return Via.CLUSTER.value


def replan_hops(lake: TableSource, rows: Sequence[Row], rule_set: RuleSet) -> list[PutPlan | None]:
    """Return the possible routes at each recorded hop, recomputed; None if its snapshot is gone."""
    catalog = snapshot_catalog(lake)
    heads = timeline_heads(catalog.refs)
    requests = [hop_request(row, heads) for row in rows]
    existing = set(catalog.names)
    plannable = [request for request in dict.fromkeys(requests) if request.snapshot_id in existing]
    if not plannable:
        return [None] * len(rows)
    topology = read_topology(lake, sorted({request.snapshot_id for request in plannable}))
    # `is_onward` says that channels make these puts, which changes how a publication continues.
    plans = plan_requests(plannable, topology, replace(rule_set, is_onward=True))
    return list(map(plans.get, requests))
