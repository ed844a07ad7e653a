"""Plan a large amount of traffic as DataFrames, with the long-run share of each route."""

from collections.abc import Sequence
from dataclasses import dataclass

from pyspark.sql import DataFrame

from clwl_spark.mq.algorithm.request import REQUEST
from clwl_spark.mq.vocabulary import ObjectType
from clwl_spark.planning.plans import Ladder, judged_by, unjudged
from clwl_spark.snapshots.views import TopologyFrames
from clwl_spark.spark.materialize import Materialize, checkpoint, fitting
from clwl_spark.studies.shares.expected import route_shares
from clwl_spark.tables import columns as c


@dataclass(frozen=True, slots=True)
class Baseline:
    """The plans of some traffic.

    Attributes:
        plans: one row per request: rows of `route_plans` less `reset_epoch`, and `messages`.
        candidates: their rows of `route_candidates`.
        ends: `expected.route_shares` of them.
        topology: the snapshot.
        ladder: the rules.
    """

    plans: DataFrame
    candidates: DataFrame
    ends: DataFrame
    topology: TopologyFrames
    ladder: Ladder


def base_of(
    traffic: DataFrame, topology: TopologyFrames, ladder: Ladder, keep: Materialize = checkpoint
) -> Baseline:
    """Plan the traffic.

    Args:
        traffic: (plan_id, *REQUEST, messages), distinct requests of one snapshot.
        topology: the snapshot.
        ladder: the rules.
        keep: what to do with frames that several steps read.
    """
    return bases_of(traffic, topology, [ladder], keep)[0]


def bases_of(
    traffic: DataFrame,
    topology: TopologyFrames,
    ladders: Sequence[Ladder],
    keep: Materialize = checkpoint,
) -> list[Baseline]:
    """Plan the traffic once, by the rules of each ladder, which are of one edition.

    Arguments as of `base_of`.
    """
    traffic = keep(traffic)
    requests = traffic.select(c.PLAN_ID, *REQUEST)
    by_type = {x[0]: x[1] for x in traffic.groupBy(c.OBJECT_TYPE).count().collect()}
    meanwhile = fitting(sum(by_type.values()))
    types = by_type or tuple(ObjectType)
    resolved = unjudged(meanwhile(requests), topology, ladders[0], meanwhile, types)

    def planned(ladder: Ladder) -> Baseline:
        judged = judged_by(ladder, resolved, keep)
        plans = keep(judged.plans.join(traffic.drop(*REQUEST), c.PLAN_ID))
        ends = keep(route_shares(plans, judged.candidates, topology))
        return Baseline(plans, judged.candidates, ends, topology, ladder)

    return [planned(x) for x in ladders]
