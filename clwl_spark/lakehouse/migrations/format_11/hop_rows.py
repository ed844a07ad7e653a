"""Fill in the columns that hops and held messages lacked before format 8. No value changes.

`via` stays null, because it also tells the gates that a later hop has no stored plan.
"""

from operator import itemgetter
from typing import Final

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.counts.sums import bucket_start, put_key
from clwl_spark.lakehouse.migrations.hop_table.progress import keeping_waits
from clwl_spark.lakehouse.migrations.upgrade import Upgrade, rewrite
from clwl_spark.lakehouse.route.commit import write_endings
from clwl_spark.lakehouse.store.groups import group_by_rows
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.time_ranges import TimeRanges
from clwl_spark.mq.vocabulary import Disposition, ObjectType
from clwl_spark.routing.links.hops import ending_rows
from clwl_spark.routing.links.legs import LegEnding
from clwl_spark.routing.paths.model import HARMFUL, unknown_ending
from clwl_spark.spark.embedded import queries_released
from clwl_spark.spark.materialize import releasing
from clwl_spark.tables import HELD_TABLES, HOP_ENDINGS, HOPS, OUTCOMES
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import HELD_MESSAGES, RECORDED_RESULTS
from clwl_spark.tables.hops import DISPOSITION, ENDING_ID, ENDS, FINAL, FIRST_PLAN_ID, HAPPENS, HOP
from clwl_spark.tables.timestamps import DAY

_PUT: Final = "put_key"
_ITS_RUN: Final = "its_run"
_ITS_PLAN: Final = "its_plan"
_LAST_HOP: Final = "last_hop"
_ROWS_AT_ONCE: Final = 2_000_000
"""Whole days are rewritten together until they have this many rows."""
_NO_ENDING: Final = unknown_ending(
    "",
    "NOT_FOLLOWED",
    "",
    "the release that routed these messages did not store how they end",
    "Run `clwl restate --from DATE`",
)


def complete_hops(upgrade: Upgrade) -> None:
    """Give each hop its run, its first plan and `happens`, and each path an ending."""
    lake = upgrade.lake
    old = lake.delta_tables
    if not old.exists(HOPS.name):
        return
    periods = _periods(old.read(HOPS.name).where(F.isnull(HAPPENS)))
    if not periods:
        return
    old.create([HOPS])  # This adds the columns.
    lake.create([HOP_ENDINGS])
    for times in periods:
        with queries_released(lake.spark), releasing():
            rewrite(old, HOPS, _completed_hops(lake, times), times)
    upgrade.note("Added the run and the first plan to the stored hops.")


def _completed_hops(lake: Lake, times: TimeRanges) -> DataFrame:
    """Return the hops of some put times, with the columns that they lack filled in."""
    stored = lake.delta_tables.read_times(HOPS.name, times)
    hops = stored.withColumn(_PUT, put_key())
    is_old = F.isnull(HAPPENS)

    # A message reaches the first hop whose disposition stops it, or else all of its hops. A looping
    # message travels on, and so can a publication of which only some copies are harmed.
    stopping = [harm.value for harm in HARMFUL if harm != Disposition.LOOPING]
    stops = F.col(DISPOSITION).isin(stopping) & (F.col(c.OBJECT_TYPE) == ObjectType.QUEUE.value)
    last_hop = F.coalesce(F.min(F.when(stops, F.col(HOP))), F.max(HOP))
    last_hops = hops.where(is_old).groupBy(_PUT).agg(last_hop.alias(_LAST_HOP))
    filled: dict[str, Column] = {
        c.RUN_ID: F.col(_ITS_RUN),
        FIRST_PLAN_ID: F.col(_ITS_PLAN),
        HAPPENS: F.col(HOP) <= F.col(_LAST_HOP),
    }

    # The releases that stored no first plan stored no endings either.
    lacks_ending = is_old & F.isnull(FIRST_PLAN_ID) & F.isnull(DISPOSITION) & F.isnotnull(ENDS)
    if not hops.where(lacks_ending).isEmpty():
        (ending,) = ending_rows([LegEnding(_NO_ENDING)])
        write_endings(lake, [ending])
        filled |= {name: F.when(lacks_ending, ending[name]) for name in (*FINAL, ENDING_ID)}

    rows = hops.join(_first_puts(lake, times), _PUT, "left").join(last_hops, _PUT, "left")
    return _with_nulls_filled(rows, stored, filled)


def complete_held_messages(upgrade: Upgrade) -> None:
    """Give the held messages and recorded results the run that their hops now have."""
    lake = upgrade.lake
    if not lake.exists(HELD_MESSAGES.name):
        return
    lake.create(HELD_TABLES)  # Format 7 lacks those for MQ's records.
    for table in (HELD_MESSAGES, RECORDED_RESULTS):
        for times in _periods(lake.read(table.name).where(F.isnull(c.RUN_ID))):
            stored = lake.read_times(table.name, times)
            rows = stored.withColumn(_PUT, put_key()).join(_first_puts(lake, times), _PUT, "left")
            rows = _with_nulls_filled(rows, stored, {c.RUN_ID: F.col(_ITS_RUN)})
            with keeping_waits(lake, table):
                rewrite(lake, table, rows, times)


def _first_puts(lake: Lake, times: TimeRanges) -> DataFrame:
    """Return the run and the plan of each put's outcome."""
    outcomes = lake.read_times(OUTCOMES.name, times)
    # Puts without an ID can share a key. Both values must be from the same outcome.
    first = F.min(F.struct(c.RUN_ID, c.PLAN_ID)).alias("first")
    by_put = outcomes.groupBy(put_key().alias(_PUT)).agg(first)
    return by_put.select(
        _PUT, F.col("first")[c.RUN_ID].alias(_ITS_RUN), F.col("first")[c.PLAN_ID].alias(_ITS_PLAN)
    )


def _with_nulls_filled(rows: DataFrame, stored: DataFrame, filled: dict[str, Column]) -> DataFrame:
    """Select the columns of `stored` from `rows`, and replace the nulls in some of them."""
    return rows.select(
        *(
            F.coalesce(name, filled[name]).cast(type_).alias(name) if name in filled else name
            for name, type_ in stored.dtypes
        )
    )


def _periods(rows: DataFrame) -> list[TimeRanges]:
    """Return the days that have some rows, in groups that are small enough for one commit."""
    day = bucket_start(F.col(c.PUT_TIME), DAY).alias("day")
    counts = sorted(rows.where(F.isnotnull(c.PUT_TIME)).groupBy(day).count().collect())
    groups = group_by_rows(counts, _ROWS_AT_ONCE, itemgetter("count"))
    return [TimeRanges.of([(days[0]["day"], days[-1]["day"] + DAY)]) for days in groups]
