"""The tables that gates on outcomes can query, each built in one pass over the data.

- `outcome_counts`: outcomes by plan, route, reason and day.
- `choice_counts`: the same with the later hops, each as a put on its own queue manager.
- `forwarded_counts`: the choices of later hops, by snapshot, queue manager and route.
- `settled_turns`: the choices of weighted plans, after any catching up from before the period.
- `rejected_counts`: rejected messages by queue manager and error.
- `rejected_days`: the same by day and error.
- `accounts`, `message_offences`, `binding_offences`: whether each message has the right outcomes.
- `plans`, `candidates`, `routes`: the plans with their sender's CLWLMRUC, and their routes.
- `message_words`: messages by day, object and options.
- `ordered_words`: the messages put in logical order, by object and binding.
- `stale_causes`: why some outcomes need a restatement.
- `period_doubts`: the stored doubts of the account, as text.

In these tables, `way` identifies a route: its queue manager and channel, or '' if it is local.

Source: SEMANTICS 6, P15, P16, P25; CONTRACT, "Messages and outcomes".
"""

from collections.abc import Mapping
from dataclasses import replace
from datetime import tzinfo
from functools import reduce
from typing import Final

import pyarrow.compute as pc
from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.counts.reading import (
    Counts,
    as_routed,
    counted_puts,
    current_counts,
    weighted_columns,
    with_unit_weight,
)
from clwl_spark.lakehouse.counts.sums import substitute
from clwl_spark.lakehouse.runs.horizon import horizon
from clwl_spark.lakehouse.runs.staleness import stale_causes
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.lookups import read_referenced
from clwl_spark.lakehouse.store.time_ranges import TimeRanges
from clwl_spark.lakehouse.store.uncounted import uncounted_times
from clwl_spark.lakehouse.store.zone import lake_zone
from clwl_spark.lakehouse.summary.stored import stored_doubts
from clwl_spark.lakehouse.validate.engines import SqlView
from clwl_spark.lakehouse.validate.reconcile import Accounts
from clwl_spark.lakehouse.validate.replanned import IS_TURN, ReplannedHops, lacks_stored_plan
from clwl_spark.lakehouse.validate.views import ORDERED_WORDS, blank_if_null, count_ordered_messages
from clwl_spark.mq.vocabulary import DEFAULT_WEIGHT, RouteSource, Via
from clwl_spark.rows import json_list
from clwl_spark.snapshots.table_source import TableSource, column_tuples
from clwl_spark.snapshots.views import with_clwlmruc
from clwl_spark.spark.conf import broadcast
from clwl_spark.spark.frames import frame_from_rows, has_row, is_known_empty, may_have_row
from clwl_spark.spark.materialize import checkpoint
from clwl_spark.tables import (
    MESSAGES,
    OUTCOMES,
    PATHS,
    QUEUE_MANAGERS,
    REJECTED_MESSAGES,
    ROUTE_CANDIDATES,
    ROUTE_PLANS,
    RUNS,
    SNAPSHOT_RESETS,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.counts import BUCKET, FIRST_PUT, LAST_PUT, PATH_ID, STEP_NAMES, WEIGHT
from clwl_spark.tables.days import date_sql, round_down_sql
from clwl_spark.tables.hops import AT_QMGR, CLASS_ID, HAPPENS, HOP, RENAMED
from clwl_spark.tables.portable import nullif
from clwl_spark.tables.routing import FIRST_HOPS
from clwl_spark.tables.runs import NEWEST_PUT_TIME, OLDEST_PUT_TIME
from clwl_spark.tables.timestamps import DAY, format_timestamp, from_epoch_micros, to_epoch_micros
from clwl_spark.time_options import ALL_TIME, TimeSpan

MESSAGE_WORDS: Final = "message_words"
_FEW_MESSAGES: Final = 50_000
"""Up to this many messages, one more scan of them costs less than the queries for their counts."""
_DOUBT_COLUMNS: Final = "kind string, since string, qmgr string, detail string, remedy string"
_SETTLED_COLUMNS: Final = "plan_id bigint, way string, picks bigint"


def outcome_tables(
    lake: TableSource,
    accounts: Accounts,
    counts: Counts | None = None,
    replanned: ReplannedHops | None = None,
) -> dict[str, DataFrame]:
    """Build the summary DataFrames that quality gates on routing outcomes query, by name."""
    zone = lake_zone(lake)
    stale = []
    doubts = []
    if isinstance(lake, Lake):
        until = lake.span.until
        stale = [
            (format_timestamp(cause.since), cause.reason)
            for cause in stale_causes(replace(lake, span=ALL_TIME))
            if not until or cause.since < until
        ]
        doubts = json_list(stored_doubts(lake))
    counts = counts or Counts.of_detail(Lake.of(lake))
    later_counts = _later_counts(counts)

    # The counts have classes of names, so these tables do not grow with the reply queues.
    outcomes = counts.outcomes
    ordered = None
    if isinstance(lake, Lake) and lake.span:
        has_other_choices = _has_puts_outside_period(lake)
        if has_other_choices:
            # The order of a period's puts matters at its ends, and only the detail has it.
            in_gaps = _outcomes_in_gaps(lake)
            ordered = lake.read_or_empty(OUTCOMES.name)
            # There are seldom any, and this query reads only the keys of the adjacent days.
            if in_gaps.count():
                in_gaps = checkpoint(in_gaps)
                ordered = ordered.unionByName(in_gaps)
                outcomes = outcomes.union(weighted_columns(with_unit_weight(in_gaps), FIRST_HOPS))
        plans, candidates = _plans_of_period(counts.lake, outcomes, later_counts)
        forwarded = _forwarded_counts(_hops_with_adjacent_days(lake))
    else:
        plans = counts.plans
        candidates = counts.candidates
        forwarded = _forwarded_counts(counts.hops)
        has_other_choices = bool(accounts.figures["has_horizon"])

    if replanned:
        later_counts = later_counts.union(_outcome_counts(replanned.hops, zone, HOP, IS_TURN))
        plans = plans.unionByName(replanned.plans, allowMissingColumns=True)
        candidates = candidates.unionByName(replanned.candidates, allowMissingColumns=True)

    figures = sorted((accounts.figures | {"has_other_choices": int(has_other_choices)}).items())
    has_valid_counts = counts.stored is not None and accounts.is_clean
    has_many = accounts.figures["messages"] > _FEW_MESSAGES
    return {
        "stale_causes": frame_from_rows(lake.spark, stale, "since string, reason string"),
        "period_doubts": frame_from_rows(lake.spark, doubts, _DOUBT_COLUMNS),
        "outcome_counts": _outcome_counts(outcomes, zone),
        "later_counts": later_counts,
        "forwarded_counts": forwarded,
        "settled_turns": _settled_turns(lake, ordered, candidates),
        **put_tables(lake, uses_stored_counts=has_valid_counts and has_many),
        ORDERED_WORDS: count_ordered_messages(lake),
        "plans": _plans_table(lake, plans),
        "candidates": _candidates_table(candidates),
        "message_offences": accounts.offences,
        "binding_offences": accounts.bindings,
        "accounts": frame_from_rows(lake.spark, figures, "figure string, counted bigint"),
    }


def put_tables(lake: TableSource, *, uses_stored_counts: bool = False) -> dict[str, DataFrame]:
    """Build the summaries of the puts themselves, which do not depend on other puts' turns."""
    return {
        "rejected_counts": _rejected_counts(lake, blank_if_null(c.QMGR)),
        "rejected_days": _rejected_counts(lake, day_text(c.PUT_TIME, lake_zone(lake))),
        MESSAGE_WORDS: _message_counts(lake, uses_stored_counts=uses_stored_counts),
    }


def counted_tables(counts: Counts, *, has_hops: bool) -> dict[str, DataFrame]:
    """Build those of a batch's `outcome_tables` that do not read single messages."""
    tables = {
        "outcome_counts": _outcome_counts(counts.outcomes, lake_zone(counts.lake)),
        "plans": _plans_table(counts.lake, counts.plans),
        "candidates": _candidates_table(counts.candidates),
    }
    if has_hops:
        tables["later_counts"] = _later_counts(counts)
        tables["forwarded_counts"] = _forwarded_counts(counts.hops)
    return tables


def _plans_of_period(lake: Lake, outcomes: DataFrame, later_hops: DataFrame) -> list[DataFrame]:
    """Return the plans and candidates of a period's hops, and those of other days' paths.

    Earlier plans explain a binding or a changed weight. Their copies for each reply queue add
    nothing to that, and are most of both tables.
    """
    tables = (ROUTE_PLANS, ROUTE_CANDIDATES)
    if uncounted_times(lake):  # Then `paths` may lack the plans of puts that were not followed.
        return [lake.read_or_empty(table.name) for table in tables]
    plan_ids = [rows.select(c.PLAN_ID) for rows in (outcomes, later_hops, lake.read(PATHS.name))]
    used = checkpoint(reduce(DataFrame.union, plan_ids).distinct())
    return [
        read_referenced(lake, table, used, c.PLAN_ID).join(used, c.PLAN_ID, "left_semi")
        for table in tables
    ]


def _hops_with_adjacent_days(lake: Lake) -> DataFrame:
    counts, paths = current_counts(_with_adjacent_days(lake))
    return as_routed(counts).groupBy(PATH_ID).agg(F.sum(WEIGHT).alias(WEIGHT)).join(paths, PATH_ID)


def _with_adjacent_days(lake: Lake) -> Lake:
    """Widen a lake's period by a day at each end, and to whole buckets of the stored counts."""
    since = lake.span.since
    until = lake.span.until
    day_before = since and from_epoch_micros(to_epoch_micros(since) // BUCKET * BUCKET - DAY)
    day_after = until and from_epoch_micros(-(-to_epoch_micros(until) // BUCKET) * BUCKET + DAY)
    return replace(lake, span=TimeSpan(day_before, day_after))


def _outcomes_in_gaps(lake: Lake) -> DataFrame:
    """Return the outcomes outside a lake's period that fill its gaps in put sequence.

    Put times need not follow put_seq, and a round robin with gaps would look unbalanced.
    """
    outcomes = lake.read_or_empty(OUTCOMES.name)
    ends = (F.min(c.PUT_SEQ).alias("first_seq"), F.max(c.PUT_SEQ).alias("last_seq"))
    ranges = outcomes.groupBy(c.QMGR).agg(*ends)
    adjacent = TimeRanges.during(_with_adjacent_days(lake).span) & ~TimeRanges.during(lake.span)
    near = lake.read_times(OUTCOMES.name, adjacent).join(broadcast(ranges), c.QMGR)
    is_between = F.col(c.PUT_SEQ).between(F.col("first_seq"), F.col("last_seq"))
    return near.where(is_between).select(*outcomes.columns)


def _has_puts_outside_period(lake: Lake) -> bool:
    """Return whether choices that a lake's period leaves out can have advanced the counters."""
    since = lake.span.since
    until = lake.span.until
    runs = lake.in_memory(RUNS.name, names=(OLDEST_PUT_TIME, NEWEST_PUT_TIME, "outcomes"))
    times = column_tuples(runs.filter(pc.field("outcomes") > 0), OLDEST_PUT_TIME, NEWEST_PUT_TIME)
    is_inside = bool(times) and all(
        oldest and newest and (since or oldest) <= oldest and (until is None or newest < until)
        for oldest, newest in times
    )
    return not is_inside or horizon(replace(lake, span=ALL_TIME)) is not None


def _settled_turns(
    lake: TableSource, outcomes: DataFrame | None, candidates: DataFrame
) -> DataFrame:
    """Count each weighted route's choices after its plan has chosen all routes that it ever does.

    The factors at the start of a period are unknown, so a route may be catching up. But MQ chooses
    the lowest factor. Once it has chosen a route, no other is more than one turn behind that one.
    """
    weighted = candidates.where(F.col(c.CLWLWGHT) != DEFAULT_WEIGHT).select(c.PLAN_ID)
    is_weighted = pc.field(c.CLWLWGHT) != DEFAULT_WEIGHT
    if (
        outcomes is None
        or not may_have_row(lake.read_or_empty(ROUTE_CANDIDATES.name), is_weighted)
        or not has_row(weighted)
    ):
        return frame_from_rows(candidates.sparkSession, [], _SETTLED_COLUMNS)
    # A late message was routed after others with a higher put_seq.
    is_turn = (F.col(c.REASON) == 0) & ~F.col(c.BOUND) & ~F.col(c.OUT_OF_ORDER)
    is_turn &= ~F.col(c.ROUTE_SOURCE).eqNullSafe(RouteSource.RECORDED.value)
    turns = outcomes.where(is_turn).join(weighted, c.PLAN_ID, "left_semi")
    turns = turns.select(c.PLAN_ID, _way(), c.PUT_SEQ)
    first_turns = turns.groupBy(c.PLAN_ID, "way").agg(F.min(c.PUT_SEQ).alias(c.PUT_SEQ))
    settled = first_turns.groupBy(c.PLAN_ID).agg(F.max(c.PUT_SEQ).alias("settled_seq"))
    picks = F.count_if(F.col(c.PUT_SEQ) > F.col("settled_seq")).alias("picks")
    return turns.join(broadcast(settled), c.PLAN_ID).groupBy(c.PLAN_ID, "way").agg(picks)


def _way() -> Column:
    remote = F.concat_ws(" ", c.DEST_QMGR, c.CHANNEL)
    return F.when(F.col(c.IS_LOCAL), "").otherwise(remote).alias("way")


def _message_counts(lake: TableSource, *, uses_stored_counts: bool) -> DataFrame:
    """Count messages by day, queue manager, object, bind and via. A blank name becomes null."""
    stored = counted_puts(Lake.of(lake)) if uses_stored_counts else None
    rows = stored.routed if stored else with_unit_weight(lake.read(MESSAGES.name))
    if stored and stored.others is not None:
        rows = rows.unionByName(with_unit_weight(stored.others), allowMissingColumns=True)

    blanks_as_null = {name: nullif(F.col(name), F.lit("")) for name in (c.QMGR, c.OBJECT_NAME)}
    day = day_text(c.PUT_TIME, lake_zone(lake))
    return (
        rows.withColumns(blanks_as_null)
        .groupBy(day, c.QMGR, c.OBJECT_TYPE, c.OBJECT_NAME, c.BIND, c.VIA)
        .agg(
            F.sum(WEIGHT).alias("messages"),
            F.unix_micros(F.min(c.PUT_TIME)).alias(FIRST_PUT),
            F.unix_micros(F.max(LAST_PUT)).alias(LAST_PUT),
        )
    )


def _outcome_counts(outcomes: DataFrame, zone: tzinfo, *keys: str) -> DataFrame:
    is_recorded = F.col(c.ROUTE_SOURCE) == RouteSource.RECORDED.value
    route = (c.DEST_QMGR, c.DEST_OBJECT, c.CHANNEL, c.CLUSTER, c.XMITQ)
    return outcomes.groupBy(
        c.PLAN_ID,
        c.SNAPSHOT_ID,
        c.QMGR,
        c.OBJECT_NAME,
        c.REASON,
        *(blank_if_null(name) for name in route),
        c.IS_LOCAL,
        c.BOUND,
        day_text(c.PUT_TIME, zone),
        *keys,
    ).agg(
        F.sum(WEIGHT).alias("outcomes"),
        F.sum(F.col(c.OUT_OF_ORDER).cast("int") * F.col(WEIGHT)).alias("late"),
        F.sum(F.when(is_recorded, F.col(WEIGHT)).otherwise(0)).alias("recorded"),
    )


def _later_counts(counts: Counts) -> DataFrame:
    """Count the later hops that have stored plans, as puts on their own queue managers.

    Hop 1 is included for the puts of a channel, which show that a gateway was traced.
    """
    is_forwarded = (F.col(HOP) > 1) | (F.col(c.VIA) == Via.CLUSTER.value)
    hops = counts.hops.where(is_forwarded & F.col(HAPPENS) & ~lacks_stored_plan())
    as_put = {
        c.QMGR: F.col(AT_QMGR),
        c.PLAN_ID: F.coalesce(CLASS_ID, c.PLAN_ID),
        c.OUT_OF_ORDER: F.lit(False),
    }
    hops = hops.withColumns(as_put)
    zone = lake_zone(counts.lake)
    if counts.stored is None and counts.lake.memory is None:
        # These rows have real names, where the plans have those of their class.
        day = F.timestamp_micros(F.expr(round_down_sql(c.PUT_TIME, DAY, zone)))
        by_day = hops.withColumn(c.PUT_TIME, day).groupBy(
            *STEP_NAMES, CLASS_ID, c.PUT_TIME, c.OUT_OF_ORDER
        )
        classes = counts.lake.read_or_empty(ROUTE_PLANS.name).select(c.PLAN_ID, *RENAMED)
        classes = classes.toDF(CLASS_ID, *(f"class_{name}" for name in RENAMED))
        hops = by_day.agg(F.sum(WEIGHT).alias(WEIGHT)).join(classes, CLASS_ID, "left")
        for name, columns in RENAMED.items():
            hops = substitute(hops, columns, old=name, new=f"class_{name}")
    return _outcome_counts(hops.withColumn(IS_TURN, F.lit(True)), zone, HOP, IS_TURN)


def _forwarded_counts(hops: DataFrame) -> DataFrame:
    """Count the forwarded puts that can have taken a turn between a period's own puts."""
    chose = (F.col(HOP) > 1) & (F.col(c.REASON) == 0) & ~F.coalesce(c.BOUND, F.lit(False))
    # A hop without `via` may have taken one even if it does not happen.
    chose &= F.coalesce(HAPPENS, F.lit(True)) | F.isnull(c.VIA)
    return (
        hops.where(chose)
        .select(c.SNAPSHOT_ID, F.col(AT_QMGR).alias(c.QMGR), _way(), WEIGHT)
        .groupBy(c.SNAPSHOT_ID, c.QMGR, "way")
        .agg(F.sum(WEIGHT).alias("picks"))
    )


def _rejected_counts(lake: TableSource, key: Column) -> DataFrame:
    rejected = lake.read_or_empty(REJECTED_MESSAGES.name)
    counts = rejected.groupBy(key, c.ERROR).agg(F.count("*").alias("rejected"))
    return frame_from_rows(lake.spark, [], counts.schema) if is_known_empty(rejected) else counts


def _plans_table(lake: TableSource, planned: DataFrame) -> DataFrame:
    """Return the DataFrame `plans` for quality rules: how each kind of put's name resolves.

    It adds the sender's CLWLMRUC, and `epochs`, the number of its round-robin restarts plus one.
    """
    plans = with_clwlmruc(planned, lake.read_or_empty(QUEUE_MANAGERS.name))
    resets = (
        lake.read_or_empty(SNAPSHOT_RESETS.name)
        .where(F.col("is_reset"))
        .groupBy(c.QMGR)
        .agg(F.count("*").alias("resets"))
    )
    return plans.join(resets, c.QMGR, "left").select(
        c.PLAN_ID,
        c.SNAPSHOT_ID,
        c.QMGR,
        c.OBJECT_NAME,
        blank_if_null(c.OBJECT_QMGR),
        c.KIND,
        c.BIND_DEFAULT,
        c.REASON,
        *(blank_if_null(name) for name in (c.RESOLVED_OBJECT, c.RESOLVED_QMGR, c.XMITQ)),
        F.greatest(F.coalesce("choices", F.lit(1)), F.lit(1)).alias("choices"),
        c.CLWLMRUC,
        (F.coalesce("resets", F.lit(0)) + 1).cast("int").alias("epochs"),
    )


def _candidates_table(candidates: DataFrame) -> DataFrame:
    return candidates.select(
        c.PLAN_ID,
        c.CHOICE,
        c.DEST_QMGR,
        c.DEST_OBJECT,
        c.CHANNEL,
        F.col(c.CHANNEL_CLUSTER).alias(c.CLUSTER),
        c.IS_LOCAL,
        c.CLWLWGHT,
        c.ELIMINATED_BY,
        c.PUT_REASON,
    )


def day_text(timestamp: str, zone: tzinfo) -> Column:
    """Return a timestamp column's date in a zone as text, in a column named `day`."""
    return F.expr(date_sql(timestamp, zone)).cast("string").alias("day")


OUTCOME_INDEXES: Final[Mapping[str, tuple[str, ...]]] = {
    "candidates": ("plan_id, dest_qmgr",),
    "reweighted": ("qmgr, way",),
    "routes": ("plan_id, way",),
    "ways": ("plan_id, choice", "plan_id, way"),
    "picks": ("plan_id, way",),
    "settled_turns": ("plan_id, way",),
    "turns": ("plan_id, way",),
    "plans": ("plan_id",),
    "picked": ("qmgr, way",),
    "plan_ways": ("plan_id, choice",),
}
_CHOICE: Final = (
    "plan_id, snapshot_id, qmgr, object_name, reason, dest_qmgr, dest_object, channel, cluster, "
    "xmitq, is_local, bound, day, outcomes, late"
)
OUTCOME_VIEWS: Final = [
    SqlView(
        # A later hop that only delivers to a local queue has no stored plan.
        "choice_counts",
        f"SELECT {_CHOICE}, 1 AS hop FROM outcome_counts UNION ALL "  # noqa: S608  (our names)
        f"SELECT {_CHOICE}, hop FROM (SELECT l.* FROM later_counts l "
        "LEFT JOIN plans p ON p.plan_id = l.plan_id "
        "WHERE l.hop > 1 AND (p.plan_id IS NOT NULL OR l.reason <> 0 OR NOT l.is_local)) x",
    ),
    SqlView(
        # Surviving candidates. All local ones share one `way`: a local outcome names no channel.
        "routes",
        "SELECT DISTINCT plan_id, choice, dest_qmgr, channel, clwlwght, "
        "CASE WHEN is_local THEN '' ELSE dest_qmgr || ' ' || channel END AS way "
        "FROM candidates WHERE eliminated_by IS NULL AND put_reason IS NULL",
    ),
    SqlView(
        # `pace` is how often a route is chosen relative to the others, by CLWLWGHT.
        "ways",
        "SELECT plan_id, choice, way, COUNT(*) AS channels, MIN(clwlwght) AS lightest, "
        "MAX(clwlwght) AS heaviest, SUM(1.0 / CAST(1000 / clwlwght AS INTEGER)) AS pace "
        "FROM routes GROUP BY plan_id, choice, way",
    ),
    SqlView(
        "plan_ways",
        "SELECT plan_id, choice, "
        "CASE WHEN MIN(lightest) = 50 AND MAX(heaviest) = 50 THEN 0 ELSE 1 END AS is_weighted, "
        "SUM(CASE WHEN way = '' THEN 0 ELSE channels END) AS remote_channels "
        "FROM ways GROUP BY plan_id, choice HAVING COUNT(*) > 1",
    ),
    SqlView(
        # Choices that advanced the round robin: unbound ones, in plans with a remote route.
        "picks",
        "SELECT o.plan_id, o.qmgr, "
        "CASE WHEN o.is_local THEN '' ELSE o.dest_qmgr || ' ' || o.channel END AS way, "
        "SUM(o.outcomes) AS picks, SUM(o.recorded) AS recorded "
        "FROM outcome_counts o JOIN (SELECT DISTINCT plan_id FROM routes WHERE way <> '') r "
        "ON r.plan_id = o.plan_id WHERE o.reason = 0 AND NOT o.bound "
        "GROUP BY o.plan_id, o.qmgr, CASE WHEN o.is_local THEN '' "
        "ELSE o.dest_qmgr || ' ' || o.channel END",
    ),
    SqlView(
        # The same with later hops. Those that a gateway's trace repeats take no turn, nor do the
        # hops after them, so the later hops of such a snapshot are left out.
        # So are recorded routes, which advance the counters although balancing did not choose them.
        "turns",
        "SELECT plan_id, way, SUM(picks) AS picks FROM "
        "(SELECT plan_id, way, picks - recorded AS picks FROM picks "
        "UNION ALL SELECT l.plan_id, CASE WHEN l.is_local THEN '' "
        "ELSE l.dest_qmgr || ' ' || l.channel END AS way, l.outcomes - l.recorded AS picks "
        "FROM later_counts l "
        "WHERE l.hop > 1 AND l.reason = 0 AND NOT l.bound AND l.is_turn AND l.snapshot_id NOT IN "
        "(SELECT snapshot_id FROM later_counts WHERE hop = 1)) x GROUP BY plan_id, way",
    ),
    SqlView(
        "picked",
        "SELECT qmgr, way, SUM(picks) AS picks FROM (SELECT qmgr, way, picks FROM picks "
        "UNION ALL SELECT qmgr, way, picks FROM forwarded_counts) x GROUP BY qmgr, way",
    ),
    SqlView(
        # Routes whose weight differs between plans, so that their counters are not comparable.
        # The weight is unknown in a snapshot in which only forwarded puts had the route.
        "reweighted",
        "SELECT p.qmgr, r.way FROM routes r JOIN plans p ON p.plan_id = r.plan_id "
        "GROUP BY p.qmgr, r.way HAVING MIN(r.clwlwght) <> MAX(r.clwlwght) "
        "UNION SELECT qmgr, way FROM (SELECT snapshot_id, qmgr, way FROM forwarded_counts EXCEPT "
        "SELECT p.snapshot_id, p.qmgr, r.way FROM routes r "
        "JOIN plans p ON p.plan_id = r.plan_id) x",
    ),
]
