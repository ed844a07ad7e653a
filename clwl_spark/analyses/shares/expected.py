"""Plan large traffic as DataFrames, with the long-run share of each route."""

from collections.abc import Sequence
from dataclasses import dataclass
from functools import lru_cache
from typing import Final

from pyspark.sql import Column, DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.mq import jms
from clwl_spark.mq.algorithm.resolution import REQUEST, Request
from clwl_spark.mq.algorithm.shares import Route, long_run_shares
from clwl_spark.mq.vocabulary import Bind, ObjectType, PlanKind, Reason, RejectError, Via
from clwl_spark.planning.plans import RuleSet, judged_by, plan_id, unjudged
from clwl_spark.routing.duplicates import KEY
from clwl_spark.routing.intake import with_requests
from clwl_spark.rules.marking import ROUTE_ORDER, in_play
from clwl_spark.snapshots.catalog import SnapshotRef
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.snapshots.views import DEFAULTS, VIEWER, TopologyFrames, own_rows
from clwl_spark.spark.materialize import Materialize, checkpoint, fitting
from clwl_spark.tables import MESSAGES, REJECTED_MESSAGES
from clwl_spark.tables import columns as c

# MERGED traffic:
# Traffic as requests with how many messages each has: what questions about load are asked of.


MESSAGES_OF: Final = "messages"
AS_Q_DEF: Final = "as_q_def"
"""Those of the messages whose binding is left to the queue's DEFBIND."""
_EVER: Final = -(2**62)
_PLACE: Final = "place"


@dataclass(frozen=True, slots=True)
class PutVolume:
    """So many messages that a queue manager's applications put to an object.

    Attributes:
        qmgr: where they are put.
        object_name: queue name, or topic string.
        object_qmgr: object queue manager; blank = none named.
        object_type: QUEUE or TOPIC.
        via: LOCAL = put by an application, CLUSTER = received over a cluster channel.
        messages: how many, in any unit that is the same for all.
    """

    qmgr: str
    object_name: str
    object_qmgr: str = ""
    object_type: str = ObjectType.QUEUE.value
    via: str = Via.LOCAL.value
    messages: float = 1.0

    def __post_init__(self) -> None:
        jms.expand_uri(self)

    def request(self, snapshot_id: str) -> Request:
        """What is asked for in a snapshot."""
        return Request(
            snapshot_id, self.qmgr, self.object_type, self.object_name, self.object_qmgr, self.via
        )


def traffic_of_lake(lake: TableSource, snapshot_id: str) -> DataFrame:
    """All messages of the lake as if they were put while a snapshot is in force.

    Grain: one row per distinct request: (plan_id, *REQUEST, messages, as_q_def). Messages that
    routing would reject are left out, and so are the copies that it has set aside as duplicates.
    """
    counted = routable_messages(lake, snapshot_id).groupBy(*REQUEST)
    by_default = F.coalesce(c.BIND, F.lit(Bind.AS_Q_DEF.value)) == Bind.AS_Q_DEF.value
    sums = {MESSAGES_OF: F.count(F.lit(1)), AS_Q_DEF: F.count_if(by_default)}
    summed = counted.agg(*(x.cast("double").alias(name) for name, x in sums.items()))
    return summed.select(plan_id().alias(c.PLAN_ID), *REQUEST, *sums)


def routable_messages(lake: TableSource, snapshot_id: str) -> DataFrame:
    """Return the messages that `traffic_of_lake` counts, each with its request."""
    messages = with_requests(lake.read(MESSAGES.name), [SnapshotRef(snapshot_id, _EVER)])
    return _once(lake, messages.where(F.col(c.ERROR).isNull()))


def copies_set_aside(lake: TableSource) -> DataFrame:
    """The rows of `rejected_messages` that routing has set aside as duplicates."""
    rejected = lake.read_or_empty(REJECTED_MESSAGES.name)
    return rejected.where(F.col(c.ERROR) == RejectError.DUPLICATE.value)


def _once(lake: TableSource, messages: DataFrame) -> DataFrame:
    """Messages, with one row of each of which a copy was set aside."""
    again = copies_set_aside(lake)
    if again.isEmpty():
        return messages
    message_id = F.coalesce(c.MESSAGE_ID, F.lit(b""))
    named = messages.withColumn(c.MESSAGE_ID, message_id)
    keys = again.withColumn(c.MESSAGE_ID, message_id).select(*KEY)
    place = F.row_number().over(Window.partitionBy(*KEY).orderBy(c.PUT_TIME, *REQUEST, c.BIND))
    copies = named.join(keys, list(KEY), "left_semi").withColumn(_PLACE, place)
    first = copies.where(F.col(_PLACE) == 1).drop(_PLACE)
    return named.join(keys, list(KEY), "left_anti").unionByName(first)


# MERGED expected:
# The long-run share of every route of many plans, as columns: no driver meets the rows.
#
# Source: SEMANTICS 4 (R1, R2, R5), 5, P33.


SHARE: Final = "share"

_ROUTE: Final = (
    *ROUTE_ORDER,
    c.CHANNEL_CLUSTER,
    c.IS_LOCAL,
    c.STATUS,
    c.STATUS_TIER,
    c.CLWLWGHT,
    c.PUT_REASON,
)


def taken_channel() -> Column:
    """The channel of an end of `route_shares`: none where a message stays, as in outcomes.

    Such a message chose one of its own queue manager's CLUSRCVRs, whichever it is.
    """
    return F.when(~F.col(c.IS_LOCAL), F.col(c.CHANNEL)).alias(c.CHANNEL)


def route_shares(plans: DataFrame, candidates: DataFrame, topology: TopologyFrames) -> DataFrame:
    """Where the messages of plans go in the long run, from an empty history.

    Args:
        plans: rows of `route_plans`, and whatever else is to stay beside each end.
        candidates: their rows of `route_candidates`.
        topology: the snapshots of the plans.

    Grain: one row per (plan, choice, end): a route, also one with share 0, or where the choice
    ends without one: locally, on a transmission queue, with a reason. The shares of a choice sum
    to 1; a message makes `choices` of them. A local route has the channel and cluster of its
    CLUSRCVR. Columns: those of `plans`, `choice`, and END_COLUMNS, of which `reason` is the
    choice's own.
    """
    listed = (
        candidates.where(in_play())
        .groupBy(c.PLAN_ID, c.CHOICE)
        .agg(
            F.sort_array(F.collect_list(F.struct(*_ROUTE))).alias("routes"),
            F.min(F.coalesce(c.PUT_REASON, F.lit(Reason.NONE.value))).alias("_lowest_reason"),
        )
    )
    choices = plans.withColumnRenamed(c.REASON, "plan_reason").withColumn(
        c.CHOICE, F.explode(F.sequence(F.lit(0), F.col("choices") - 1))
    )
    with_routes = (
        choices.join(listed, [c.PLAN_ID, c.CHOICE], "left")
        .join(F.broadcast(_recently_used(plans, topology)), [c.SNAPSHOT_ID, c.QMGR], "left")
        .fillna({c.CLWLMRUC: int(DEFAULTS["queue_managers"][c.CLWLMRUC])})
    )
    shares = F.when(F.col("routes").isNotNull(), _shares_of(_shape()))
    ends = F.when(F.col("routes").isNull(), F.array(F.struct(*_without_route()))).otherwise(
        F.transform(
            F.arrays_zip("routes", "_shares"),
            lambda x: F.struct(*_route_end(x["routes"], x["_shares"])),
        )
    )
    return (
        with_routes.withColumn("_shares", shares)
        .withColumn("_end", F.explode(ends))
        .drop("routes", "_shares", "_lowest_reason", "plan_reason", c.CLWLMRUC)
        .select("*", "_end.*")
        .drop("_end")
    )


def _recently_used(plans: DataFrame, topology: TopologyFrames) -> DataFrame:
    """CLWLMRUC of the senders that have rows, by (snapshot_id, qmgr)."""
    senders = plans.select(c.SNAPSHOT_ID, F.col(c.QMGR).alias(VIEWER)).distinct()
    qmgrs = own_rows(senders, topology.queue_managers, ())
    return qmgrs.select(c.SNAPSHOT_ID, F.col(VIEWER).alias(c.QMGR), c.CLWLMRUC)


def _shape() -> Column:
    """All that shares depend on, so that few choices among many differ in it.

    `R50,R50,L20|2|1,1,2`: locality and CLWLWGHT by route, how many remote ones CLWLMRUC keeps, and
    which routes share a channel (left out where none do).
    """
    routes = F.col("routes")
    key = F.transform(routes, lambda x: F.struct(x[c.DEST_QMGR], x[c.CHANNEL]))
    own = F.when(F.size(F.array_distinct(key)) == F.size(key), F.lit("")).otherwise(
        F.concat_ws(",", F.transform(key, lambda x: F.array_position(key, x).cast("string")))
    )
    weights = F.transform(
        routes,
        lambda x: F.concat(F.when(x[c.IS_LOCAL], "L").otherwise("R"), x[c.CLWLWGHT].cast("string")),
    )
    mruc = F.least(F.col(c.CLWLMRUC), F.size(routes)).cast("string")
    return F.concat_ws("|", F.concat_ws(",", weights), mruc, own)


@lru_cache(maxsize=100_000)
def shares_of_shape(shape: str) -> list[float]:
    """The shares of the routes of a shape, in route order; none for no routes."""
    weights, mruc, channels = shape.split("|")
    if not weights:  # Spark calls it where there are no routes, too, and drops the answer.
        return []
    words = weights.split(",")
    keys = channels.split(",") if channels else [str(at) for at in range(len(words))]
    routes = [
        Route(key, key, word[0] == "L", int(word[1:]))
        for word, key in zip(words, keys, strict=True)
    ]
    return [float(share) for share in long_run_shares(routes, int(mruc))]


def _shares_of(shape: Column) -> Column:
    return F.udf(shares_of_shape, "array<double>", useArrow=True)(shape)


def _route_end(route: Column, share: Column) -> tuple[Column, ...]:
    """END_COLUMNS of a route; a failing one keeps its share, but leads nowhere."""
    works = route[c.PUT_REASON].isNull()
    # If every route of the choice fails, nothing is chosen and the lowest reason applies (R5).
    lowest = F.col("_lowest_reason")
    reason = F.when(lowest > 0, lowest).otherwise(route[c.PUT_REASON])
    return (
        F.coalesce(reason, F.lit(Reason.NONE.value)).alias(c.REASON),
        *(F.when(works, route[x]).alias(x) for x in ROUTE_ORDER),
        F.when(works, route[c.CHANNEL_CLUSTER]).alias(c.CLUSTER),
        (works & route[c.IS_LOCAL]).alias(c.IS_LOCAL),
        *(F.when(works, route[x]).alias(x) for x in (c.STATUS, c.STATUS_TIER, c.CLWLWGHT)),
        share.alias(SHARE),
    )


def _without_route() -> tuple[Column, ...]:
    """END_COLUMNS where there is no route to choose."""
    ends_here = F.col(c.KIND).isin(PlanKind.LOCAL.value, PlanKind.XMITQ.value)
    ends_well = ends_here & (F.col("plan_reason") == 0)
    reason = (
        F.when((F.col("plan_reason") != 0) & (F.col("choices") == 1), F.col("plan_reason"))
        .when(ends_here, F.lit(Reason.NONE.value))
        .otherwise(F.lit(Reason.NO_DESTINATIONS_AVAILABLE.value))
    )
    is_local = ends_well & (F.col(c.KIND) == PlanKind.LOCAL.value)
    qmgr = F.when(is_local, F.col(c.QMGR)).when(ends_well, F.col(c.RESOLVED_QMGR))
    return (
        reason.alias(c.REASON),
        qmgr.alias(c.DEST_QMGR),
        F.when(ends_well, F.col(c.RESOLVED_OBJECT)).alias(c.DEST_OBJECT),
        F.lit(None).cast("string").alias(c.CHANNEL),
        F.lit(None).cast("boolean").alias(c.IS_ALIAS),
        F.lit(None).cast("string").alias(c.CLUSTER),
        is_local.alias(c.IS_LOCAL),
        F.lit(None).cast("string").alias(c.STATUS),
        F.lit(None).cast("int").alias(c.STATUS_TIER),
        F.lit(None).cast("int").alias(c.CLWLWGHT),
        F.lit(1.0).alias(SHARE),
    )


# MERGED baseline:
# Plan a large amount of traffic as DataFrames, with the long-run share of each route.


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
    ladder: RuleSet


def base_of(
    traffic: DataFrame, topology: TopologyFrames, ladder: RuleSet, keep: Materialize = checkpoint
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
    ladders: Sequence[RuleSet],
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

    def planned(ladder: RuleSet) -> Baseline:
        judged = judged_by(ladder, resolved, keep)
        plans = keep(judged.plans.join(traffic.drop(*REQUEST), c.PLAN_ID))
        ends = keep(route_shares(plans, judged.candidates, topology))
        return Baseline(plans, judged.candidates, ends, topology, ladder)

    return [planned(x) for x in ladders]
