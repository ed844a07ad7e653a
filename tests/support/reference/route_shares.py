"""The ends of many plans with their long-run shares, as columns. Tests compare others with it."""

from typing import Final

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.mq.algorithm.shares import Route, long_run_shares
from clwl_spark.mq.vocabulary import PlanKind, Reason
from clwl_spark.rules.marking import ROUTE_ORDER, in_play
from clwl_spark.snapshots.views import TopologyFrames, with_clwlmruc
from clwl_spark.tables import columns as c
from clwl_spark.tables.portable import array_position
from clwl_spark.tools.shared.expected_shares import SHARE

_ROUTE: Final = (
    *ROUTE_ORDER,
    c.CHANNEL_CLUSTER,
    c.IS_LOCAL,
    c.STATUS,
    c.STATUS_TIER,
    c.CLWLWGHT,
    c.PUT_REASON,
)


def route_shares(plans: DataFrame, candidates: DataFrame, topology: TopologyFrames) -> DataFrame:
    """Return a DataFrame of the long-run share of each put's messages that each route gets.

    Grain: one row per put, publication copy (`choice`) and result. A result is a route (even with
    share 0), a local queue, a transmission queue or a reason code. Each copy's shares sum to 1, and
    assume that the balancing counters start at 0. A local route has the channel and cluster of its
    CLUSRCVR. All columns of `plans` are kept, except that `reason` is the copy's own.
    """
    # Collect each choice's routes, which are the candidates that no rule has eliminated.
    listed = (
        candidates.where(in_play())
        .groupBy(c.PLAN_ID, c.CHOICE)
        .agg(
            F.sort_array(F.collect_list(F.struct(*_ROUTE))).alias("routes"),
            F.min(F.coalesce(c.PUT_REASON, F.lit(Reason.NONE.value))).alias("_lowest_reason"),
        )
    )
    # Give each plan a row per choice, so that a choice without any route has one too.
    choices = plans.withColumnRenamed(c.REASON, "plan_reason").withColumn(
        c.CHOICE, F.explode(F.sequence(F.lit(0), F.col("choices") - 1))
    )
    with_limits = with_clwlmruc(choices, topology.queue_managers)
    with_routes = with_limits.join(listed, [c.PLAN_ID, c.CHOICE], "left")
    # Turn each route and its share into a result. A choice without routes has a single result.
    shares = F.when(F.col("routes").isNotNull(), _shares_column(_choice_shape()))
    route_ends = F.transform(
        F.arrays_zip("routes", "_shares"),
        lambda pair: F.struct(*_route_columns(pair["routes"], pair["_shares"])),
    )
    sole_end = F.array(F.struct(*_no_route_columns()))
    ends = F.when(F.col("routes").isNull(), sole_end).otherwise(route_ends)
    return (
        with_routes.withColumn("_shares", shares)
        .withColumn("_end", F.explode(ends))
        .drop("routes", "_shares", "_lowest_reason", "plan_reason", c.CLWLMRUC)
        .select("*", "_end.*")
        .drop("_end")
    )


def _choice_shape() -> Column:
    """Return a string column that encodes all that the shares of a put's routes depend on.

    Puts with the same string share one cached calculation. In `R50,R50,L20|2|1,1,3`, the first part
    has each route's CLWLWGHT, with R for remote or L for local. The second is CLWLMRUC, limited to
    the number of routes. The third has the position of the first route with the same channel, and
    is blank if all channels differ.
    """
    routes = F.col("routes")
    keys = F.transform(routes, lambda route: F.struct(route[c.DEST_QMGR], route[c.CHANNEL]))
    are_distinct = F.size(F.array_distinct(keys)) == F.size(keys)
    first_positions = F.transform(keys, lambda key: array_position(keys, key).cast("string"))
    channels = F.when(are_distinct, F.lit("")).otherwise(F.concat_ws(",", first_positions))
    weights = F.transform(
        routes,
        lambda route: F.concat(
            F.when(route[c.IS_LOCAL], "L").otherwise("R"), route[c.CLWLWGHT].cast("string")
        ),
    )
    mruc = F.least(F.col(c.CLWLMRUC), F.size(routes)).cast("string")
    return F.concat_ws("|", F.concat_ws(",", weights), mruc, channels)


def _shares_column(shape: Column) -> Column:
    """Compute the routes' long-run shares from a column of encoded weights, with a Python UDF."""

    # It is a closure, because the workers cannot import this module.
    def shares_of_shape(shape: str) -> list[float]:
        """Return the long-run shares, given weights and CLWLMRUC encoded as `R50,L20|2|`."""
        weights, mruc, channels = shape.split("|")
        if not weights:  # Spark also calls this for a choice without routes, and drops the result.
            return []
        codes = weights.split(",")
        keys = channels.split(",") if channels else [str(index) for index in range(len(codes))]
        routes = [
            Route(key, key, code[0] == "L", int(code[1:]))
            for code, key in zip(codes, keys, strict=True)
        ]
        return [float(share) for share in long_run_shares(routes, int(mruc))]

    return F.udf(shares_of_shape, "array<double>", useArrow=True)(shape)


def _route_columns(route: Column, share: Column) -> tuple[Column, ...]:
    """Return Spark columns for a route's reason code, destination, channel status and share.

    The destination and status are null if a put on the route fails.
    """
    # PUT_REASON is the reason code of a put that fails after this route has been chosen.
    works = route[c.PUT_REASON].isNull()
    # If every route of the choice fails, nothing is chosen and the lowest reason applies (R5).
    lowest = F.col("_lowest_reason")
    reason = F.when(lowest > 0, lowest).otherwise(route[c.PUT_REASON])
    return (
        F.coalesce(reason, F.lit(Reason.NONE.value)).alias(c.REASON),
        *(F.when(works, route[column]).alias(column) for column in ROUTE_ORDER),
        F.when(works, route[c.CHANNEL_CLUSTER]).alias(c.CLUSTER),
        (works & route[c.IS_LOCAL]).alias(c.IS_LOCAL),
        *(
            F.when(works, route[column]).alias(column)
            for column in (c.STATUS, c.STATUS_TIER, c.CLWLWGHT)
        ),
        share.alias(SHARE),
    )


def _no_route_columns() -> tuple[Column, ...]:
    """Return the destination columns of a put that stays local, uses a named XMITQ or fails."""
    needs_no_choice = F.col(c.KIND).isin(PlanKind.LOCAL.value, PlanKind.XMITQ.value)
    succeeds = needs_no_choice & (F.col("plan_reason") == 0)
    # A put with one choice keeps its plan's reason code. A copy of a publication that has no route
    # fails with a reason of its own.
    reason = (
        F.when((F.col("plan_reason") != 0) & (F.col("choices") == 1), F.col("plan_reason"))
        .when(needs_no_choice, F.lit(Reason.NONE.value))
        .otherwise(F.lit(Reason.NO_DESTINATIONS_AVAILABLE.value))
    )
    is_local = succeeds & (F.col(c.KIND) == PlanKind.LOCAL.value)
    qmgr = F.when(is_local, F.col(c.QMGR)).when(succeeds, F.col(c.RESOLVED_QMGR))
    return (
        reason.alias(c.REASON),
        qmgr.alias(c.DEST_QMGR),
        F.when(succeeds, F.col(c.RESOLVED_OBJECT)).alias(c.DEST_OBJECT),
        F.lit(None).cast("string").alias(c.CHANNEL),
        F.lit(None).cast("boolean").alias(c.IS_ALIAS),
        F.lit(None).cast("string").alias(c.CLUSTER),
        is_local.alias(c.IS_LOCAL),
        F.lit(None).cast("string").alias(c.STATUS),
        F.lit(None).cast("int").alias(c.STATUS_TIER),
        F.lit(None).cast("int").alias(c.CLWLWGHT),
        F.lit(1.0).alias(SHARE),
    )
