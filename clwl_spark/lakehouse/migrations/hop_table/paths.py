"""Derive paths, and the new columns of `outcomes`, from the rows of the old table `hops`.

*Twins* are puts with the same key, plan and run, so that nothing links a hop to one of them.
"""

from collections.abc import Sequence
from functools import reduce
from typing import Final, NamedTuple

from pyspark.sql import Column, DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.lakehouse.counts.path_ids import with_path_ids
from clwl_spark.lakehouse.counts.sums import put_key, substitute
from clwl_spark.mq.vocabulary import Bind
from clwl_spark.spark.materialize import checkpoint
from clwl_spark.tables import HOPS, PATHS
from clwl_spark.tables import columns as c
from clwl_spark.tables.counts import ARRIVAL, OUTCOME_HOP
from clwl_spark.tables.hops import AT_QMGR, AT_SEQ, ENDS, FIRST_PLAN_ID, HOP, RENAMED
from clwl_spark.tables.routing import FIRST_HOPS, OPTIONS

_KEY: Final = "clwl_key"
"""The hash that an outcome has in common with its hops, and with those of its twins."""
_TWIN: Final = "clwl_twin"
"""Numbers the twins of one _KEY from 0."""
_MESSAGE: Final = "clwl_message"
_PUT: Final = "clwl_put"
_TWINS: Final = "clwl_twins"
_RANK: Final = "clwl_rank"
_OWN_PLAN: Final = "own_plan"
_FIRST_CLASS: Final = "first_class"
_ROUTE: Final = (c.DEST_QMGR, c.CHANNEL, c.DEST_OBJECT, c.XMITQ, c.REASON, c.BOUND, c.ROUTE_SOURCE)
_OF_PATH: Final = (c.PATH_ID, c.AT_SEQS, c.CLASS_ID, c.PLAN_IDS)


class Converted(NamedTuple):
    """Completed outcomes, their paths, and the old hops that these have to reproduce."""

    outcomes: DataFrame
    paths: DataFrame
    old_hops: DataFrame


def convert(
    outcomes: DataFrame, hops: DataFrame, messages: DataFrame, plans: DataFrame
) -> Converted:
    """Complete some outcomes from the other tables' rows. Hops without an outcome are left out."""
    names = outcomes.columns
    outcomes = outcomes.drop(*_OF_PATH, *OPTIONS).withColumn(_KEY, _key(c.PLAN_ID))
    puts = checkpoint(_count_twins(outcomes, plans), on_disk=True)
    outcomes = checkpoint(_number_outcomes(outcomes, puts), on_disk=True)
    old_hops = puts.join(hops.withColumn(_KEY, _key(FIRST_PLAN_ID)), _KEY)
    old_hops = checkpoint(old_hops, on_disk=True)

    message = F.xxhash64(_KEY, _TWIN)
    outcomes = outcomes.withColumn(_MESSAGE, message)
    hops = _number_hops(old_hops).withColumn(_MESSAGE, message)
    steps = checkpoint(_steps(outcomes, hops, plans), on_disk=True)

    # Where puts share a key, nothing shows which has which options, so all get the greatest.
    options = messages.groupBy(put_key().alias(_PUT)).agg(*(F.max(x).alias(x) for x in OPTIONS))
    rows = _path_columns(steps).join(outcomes, _MESSAGE, "right")
    rows = options.join(rows.withColumn(_PUT, put_key()), _PUT, "right")
    is_first_copy = F.col(c.COPY_NUMBER) == 0
    rows = rows.withColumns(
        {
            c.BIND: F.coalesce(c.BIND, F.lit(Bind.AS_Q_DEF.value)),
            c.AT_SEQS: F.when(is_first_copy & (F.size(c.AT_SEQS) > 0), F.col(c.AT_SEQS)),
            c.PLAN_IDS: F.when(
                is_first_copy & F.isnotnull(c.CLASS_ID) & (F.size(c.PLAN_IDS) > 0),
                F.col(c.PLAN_IDS),
            ),
        }
    )
    paths = steps.select(*PATHS.names).distinct()
    return Converted(rows.select(*_quoted(names)), paths, old_hops.select(*HOPS.names))


def _quoted(names: Sequence[str]) -> list[str]:
    """Quote column names, because those of a user's own columns can have any character."""
    return ["`" + name.replace("`", "``") + "`" for name in names]


def _key(first_plan: str) -> Column:
    return F.xxhash64(put_key(), first_plan, c.RUN_ID, c.SNAPSHOT_ID)


def _count_twins(outcomes: DataFrame, plans: DataFrame) -> DataFrame:
    """Return a row for each _KEY, with its numbers of outcomes (`count`) and of _TWINS."""
    # A publication has an outcome for each choice of its plan.
    publications = plans.where("choices > 1").groupBy(c.PLAN_ID).agg(F.max("choices").alias("each"))
    counts = publications.join(outcomes.groupBy(_KEY, c.PLAN_ID).count(), c.PLAN_ID, "right")
    twins = F.greatest(F.floor(F.col("count") / F.coalesce("each", F.lit(1))), F.lit(1))
    return counts.select(_KEY, "count", twins.cast("int").alias(_TWINS))


def _number_outcomes(outcomes: DataFrame, puts: DataFrame) -> DataFrame:
    """Add _TWIN and copy_number. Outcomes are dealt out in turn, so each twin gets each copy."""
    # Few puts have several outcomes, and the embedded engine is slow on many small windows.
    several = puts.where("count > 1").select(_KEY, _TWINS)
    singles = outcomes.join(several, _KEY, "left_anti")
    singles = singles.withColumns({_TWIN: F.lit(0), c.COPY_NUMBER: F.lit(0)})
    rank = _rank_by_route()
    numbers = {_TWIN: rank % F.col(_TWINS), c.COPY_NUMBER: F.floor(rank / F.col(_TWINS))}
    numbers = {name: number.cast("int") for name, number in numbers.items()}
    return singles.unionByName(several.join(outcomes, _KEY).withColumns(numbers).drop(_TWINS))


def _rank_by_route() -> Column:
    return F.row_number().over(Window.partitionBy(_KEY).orderBy(*_ROUTE)) - 1


def _number_hops(hops: DataFrame) -> DataFrame:
    """Add _TWIN, so that each twin arrives where its previous hop has sent it."""
    hop = F.col(HOP)
    singles = hops.where(F.col(_TWINS) == 1).withColumn(_TWIN, F.lit(0))
    of_twins = hops.where(F.col(_TWINS) > 1)
    ((last_hop,),) = of_twins.agg(F.max(HOP)).collect()
    if last_hop is None:
        return singles

    first_hops = of_twins.where(hop <= 1).withColumn(_TWIN, _rank_by_route() % F.col(_TWINS))
    by_hop = [checkpoint(first_hops, on_disk=True)]
    same_key = Window.partitionBy(_KEY)
    for number in range(2, last_hop + 1):
        # Departures and arrivals are both sorted by the queue manager, and then paired off.
        departure = F.row_number().over(same_key.orderBy(c.DEST_QMGR, _TWIN)).alias(_RANK)
        departures = by_hop[-1].where(F.isnull(ENDS)).select(_KEY, departure, _TWIN)
        arrival = F.dense_rank().over(same_key.orderBy(AT_QMGR, AT_SEQ))
        arrivals = of_twins.where(hop == number).withColumn(_RANK, arrival)
        rows = departures.join(arrivals, [_KEY, _RANK], "right").drop(_RANK)
        by_hop.append(checkpoint(rows.fillna({_TWIN: 0}), on_disk=True))
    return reduce(DataFrame.unionByName, by_hop, singles)


def _steps(outcomes: DataFrame, hops: DataFrame, plans: DataFrame) -> DataFrame:
    """Return each message's rows of `paths`, with its at_seq, _OWN_PLAN and _FIRST_CLASS."""
    is_first = F.col(HOP) == 1
    first_class = F.max(F.when(is_first, F.col(c.CLASS_ID))).alias(_FIRST_CLASS)
    own_names = (F.max(F.when(is_first, F.col(name))).alias(f"own_{name}") for name in RENAMED)
    followed = hops.groupBy(_MESSAGE).agg(first_class, *own_names)
    class_names = (F.max(name).alias(f"class_{name}") for name in RENAMED)
    used_plans = plans.withColumnRenamed(c.PLAN_ID, _FIRST_CLASS)
    used_plans = followed.select(_FIRST_CLASS).distinct().join(used_plans, _FIRST_CLASS)
    classes = used_plans.groupBy(_FIRST_CLASS).agg(*class_names)
    followed = classes.join(followed, _FIRST_CLASS, "right")

    first_hops = outcomes.select(_MESSAGE, *FIRST_HOPS.names, F.lit(OUTCOME_HOP).alias(HOP))
    rows = hops.select(_MESSAGE, *HOPS.names).unionByName(first_hops, allowMissingColumns=True)
    rows = followed.join(rows, _MESSAGE).withColumn(_OWN_PLAN, F.col(c.PLAN_ID))

    # The messages of one class of names share a path, which has the names and plans of that class.
    for name, targets in RENAMED.items():
        rows = substitute(rows, targets, old=f"own_{name}", new=f"class_{name}")
    is_outcome = F.col(HOP) == OUTCOME_HOP
    plan_ids = {
        c.PLAN_ID: F.coalesce(c.CLASS_ID, F.when(is_outcome, F.col(_FIRST_CLASS)), c.PLAN_ID),
        FIRST_PLAN_ID: F.when(~is_outcome, F.coalesce(_FIRST_CLASS, FIRST_PLAN_ID)),
    }
    rows = with_path_ids(rows.withColumns(plan_ids), _MESSAGE)
    return rows.select(_MESSAGE, *PATHS.names, AT_SEQ, _OWN_PLAN, _FIRST_CLASS)


def _path_columns(steps: DataFrame) -> DataFrame:
    """Return a row for each _MESSAGE, with the columns _OF_PATH."""
    later_hop = F.when(F.isnotnull(ARRIVAL), F.struct(ARRIVAL, AT_SEQ, _OWN_PLAN))
    later_hops = F.sort_array(F.collect_list(later_hop)).alias("later")
    by_message = steps.groupBy(_MESSAGE, c.PATH_ID, _FIRST_CLASS).agg(later_hops)
    return by_message.select(
        _MESSAGE,
        c.PATH_ID,
        F.transform("later", lambda hop: hop[AT_SEQ]).alias(c.AT_SEQS),
        F.col(_FIRST_CLASS).alias(c.CLASS_ID),
        F.transform("later", lambda hop: hop[_OWN_PLAN]).alias(c.PLAN_IDS),
    )
