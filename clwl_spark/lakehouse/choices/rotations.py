"""Find out whether another start of a rotation only exchanges the hosts of its choices."""

from operator import itemgetter

from pyspark.sql import functions as F

from clwl_spark.lakehouse.choices.uses import Turn, is_recorded, route_key
from clwl_spark.lakehouse.counts.reading import Counts
from clwl_spark.mq.vocabulary import DEFAULT_WEIGHT
from clwl_spark.routing.paths.put_plans import surviving
from clwl_spark.rows import group_by
from clwl_spark.tables import ROUTE_CANDIDATES, ROUTE_PLANS
from clwl_spark.tables import columns as c
from clwl_spark.tables.hops import AT_QMGR, CLASS_ID


def is_plain_rotation(counts: Counts, qmgr: str, turns: frozenset[Turn]) -> bool:
    """Return whether all of a queue manager's choices on some channels took them strictly in turn.

    They do unless one had other routes or weights, followed a record, or came after a reset.
    """
    is_chosen = (F.col(AT_QMGR) == qmgr) & ~F.coalesce(c.BOUND, F.lit(False))
    plan_id = F.coalesce(CLASS_ID, c.PLAN_ID).alias(c.PLAN_ID)
    choices = counts.hops.where(is_chosen).select(plan_id, is_recorded()).distinct().collect()
    plan_ids = sorted({plan_id for plan_id, _ in choices} - {None})
    recorded = {plan_id for plan_id, has_record in choices if has_record}

    lake = counts.lake
    routes = surviving(lake.in_memory(ROUTE_CANDIDATES.name, c.PLAN_ID, plan_ids).to_pylist())
    sharing = []
    for own_id, own in group_by(routes, itemgetter(c.PLAN_ID)).items():
        own_turns = {route_key(route).turn for route in own}
        if own_turns.isdisjoint(turns):
            continue
        is_weighted = any(route[c.CLWLWGHT] != DEFAULT_WEIGHT for route in own)
        has_copies = any(route[c.CHOICE] for route in own)
        if own_turns != turns or is_weighted or has_copies or own_id in recorded:
            return False
        sharing.append(own_id)
    plans = lake.in_memory(ROUTE_PLANS.name, c.PLAN_ID, sharing, names=[c.RESET_EPOCH])
    return len(plans[c.RESET_EPOCH].unique()) == 1
