"""Provide the results that MQ's records are compared with, none of which is copied from a record.

A lake binds handles where MQ recorded them, so such a lake's messages are simulated again.
"""

from dataclasses import replace
from typing import Final, NamedTuple

from pyspark.sql import Column, DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.vocabulary import Bind, RouteSource
from clwl_spark.routing.intake.user_frame import UserFrame
from clwl_spark.routing.options import RouteOptions
from clwl_spark.routing.paths.model import ARRIVED
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.rows import Row
from clwl_spark.settings import parse_duration
from clwl_spark.spark.materialize import checkpoint
from clwl_spark.tables import HOPS, MESSAGES, OUTCOMES, RUNS
from clwl_spark.tables import columns as c
from clwl_spark.tables import hops as hop_columns
from clwl_spark.tables.routing import FIRST_HOPS, KEPT_VALUES
from clwl_spark.tables.timestamps import DAY
from clwl_spark.tools.conform.match import ROUTE_FIELDS, STORED_REASON, RecordFilter
from clwl_spark.tools.shared.replayer import Replayer

RUN: Final = "run"
"""If a handle with an unknown bind option keeps to its hosts, how often it has changed them.
It is null for the first put, which is a choice under any option."""
_ROTATES: Final = "rotates"
_KEY: Final = [c.QMGR, c.PUT_SEQ, c.PUT_TIME, c.OBJECT_NAME]


class Prediction(NamedTuple):
    """A lake's messages with RUN, its outcomes with STORED_REASON, and its hops."""

    messages: DataFrame
    outcomes: DataFrame
    hops: DataFrame


def predict(lake: Lake, period: RecordFilter, rule_set: RuleSet) -> Prediction:
    """Return the predictions to compare MQ's records with.

    The stored results are used if none of them depends on a record. The period is simulated again
    if a result was copied from a record, or if a recorded message's bind option is unknown.
    """
    messages = lake.read_or_empty(MESSAGES.name)
    hops = lake.read_or_empty(HOPS.name)
    outcomes = lake.read(OUTCOMES.name).select(
        *FIRST_HOPS.names, F.col(c.REASON).alias(STORED_REASON)
    )

    has_unknown_bind = F.isnull(c.BIND) & F.isnotnull(c.RECORDED_ROUTE)
    if not messages.where(has_unknown_bind & period.condition()).isEmpty():
        messages = _with_inferred_binds(messages)
    else:
        messages = messages.withColumns({RUN: F.lit(None).cast("bigint"), _ROTATES: F.lit(False)})
        is_copied = _is_copied_from_record() & period.condition()
        if outcomes.where(is_copied).isEmpty() and hops.where(is_copied).isEmpty():
            return Prediction(messages, outcomes, hops)

    last_run = lake.greatest(RUNS.name, hop_columns.BATCH_ID)[0]
    simulated = _simulate(lake, messages, period, rule_set, last_run)
    first_hops = simulated
    # The simulation has later hops only if the last run followed them.
    if hop_columns.HOP in simulated.columns:
        hops = simulated
        first_hops = simulated.where(F.col(hop_columns.HOP) == 1)
    return Prediction(messages, _with_simulated_routes(outcomes, first_hops, last_run), hops)


def has_arrived() -> Column:
    """True for the hop at which a message arrives."""
    return F.col(hop_columns.DISPOSITION).isin([disposition.value for disposition in ARRIVED])


def _is_copied_from_record() -> Column:
    return F.col(c.ROUTE_SOURCE).eqNullSafe(RouteSource.RECORDED.value)


def _with_simulated_routes(outcomes: DataFrame, first_hops: DataFrame, last_run: Row) -> DataFrame:
    """Replace the stored route of each outcome with its first hop in the new simulation.

    A stored route can be copied from MQ's record, and would then always agree with it. `last_run`
    is the latest row of `runs`.
    """
    # A publication with several copies is never bound, and keeps its stored outcomes.
    simulated_route = F.max(F.struct(*ROUTE_FIELDS, c.BOUND, _ROTATES)).alias("own")
    single_copies = (
        first_hops.groupBy(*_KEY)
        .agg(simulated_route, F.count("*").alias("copies"))
        .where("copies = 1")
    )
    is_replaced = _is_copied_from_record()
    # The simulation cannot call a message exit, so the choices of one are kept.
    if not last_run.get("message_exit"):
        is_replaced |= F.isnotnull("own")
    cells = {
        name: F.when(is_replaced, F.col(f"own.{name}")).otherwise(F.col(name))
        for name in ROUTE_FIELDS
    }

    # A message also stays bound if it was stored as bound, unless its handle is now inferred to
    # rotate among hosts.
    was_bound = F.col(c.BOUND) & ~F.col(f"own.{_ROTATES}")
    cells[c.BOUND] = F.coalesce(F.col(f"own.{c.BOUND}") | was_bound, c.BOUND)
    rows = outcomes.join(single_copies, _KEY, "left").withColumns(cells)
    return rows.select(*outcomes.columns)


def _with_inferred_binds(messages: DataFrame) -> DataFrame:
    """Infer the binding of each handle without a recorded bind option, from the hosts it used.

    A handle that changes host at least half as often as random choices would is taken to be
    unbound. Its messages get _ROTATES and the option NOT_FIXED.

    Any other handle is taken to be bound, and opened again at each change of host. RUN counts those
    changes so far, and each one gives the messages a new open_id.
    """
    is_unknown = F.isnull(c.BIND) & F.isnotnull(c.RECORDED_QMGR) & F.isnull(c.GROUP_ID)
    names = (c.QMGR, c.OBJECT_NAME, c.OBJECT_QMGR, c.OPEN_ID)
    host = F.col(c.RECORDED_QMGR)
    handle = Window.partitionBy(*names)
    order = handle.orderBy(c.PUT_SEQ)
    size = F.count("*").over(handle)
    rows = messages.where(is_unknown).withColumns(
        {
            "changes": F.when(host != F.lag(host).over(order), 1).otherwise(0),
            "share": F.count("*").over(Window.partitionBy(*names, host)) / size,
        }
    )
    # The average of `share` is the chance that two random choices have the same host.
    rotates = 2 * F.avg("changes").over(handle) > 1 - F.avg("share").over(handle)
    run = F.when(~rotates & (F.row_number().over(order) > 1), F.sum("changes").over(order))
    reopened = F.when((F.col(RUN) > 0) & F.isnotnull(c.OPEN_ID), F.xxhash64(c.OPEN_ID, RUN))
    rows = rows.withColumns({_ROTATES: rotates, RUN: run}).withColumns(
        {
            c.BIND: F.when(F.col(_ROTATES), Bind.NOT_FIXED.value),
            c.OPEN_ID: F.coalesce(reopened, c.OPEN_ID),
        }
    )
    others = messages.where(~is_unknown).withColumn(_ROTATES, F.lit(False))
    rows = rows.drop("changes", "share").unionByName(others, allowMissingColumns=True)
    return checkpoint(rows, on_disk=True)


def _simulate(
    lake: Lake, messages: DataFrame, period: RecordFilter, rule_set: RuleSet, run: Row
) -> DataFrame:
    """Route a period's days as the lake's last run did, from the state that they began with.

    `run` is that run's row of `runs`. Times in `period` are in microseconds.
    """
    options = RouteOptions()
    if period.since is not None:
        period = replace(period, since=period.since // DAY * DAY)
    ttl = run.get("binding_ttl")
    if ttl:
        options = replace(options, binding_ttl=parse_duration(ttl))
    # These semantics ignore the routes that MQ recorded. `like` starts from the routing state that
    # the lake saved at that midnight.
    simulated = replace(rule_set, semantics=rule_set.semantics.simulated)
    replayer = Replayer.over_time(lake, simulated, options).like(lake, period.since)
    frame = UserFrame.of(
        messages.where(period.condition()).drop(KEPT_VALUES), hop_columns.HOP_RESULTS
    )
    # Of the columns that routing does not use, only _ROTATES is passed through to the result.
    frame = replace(
        frame, names={name: alias for name, alias in frame.names.items() if alias == _ROTATES}
    )
    rows = replayer.route(frame, run.get(hop_columns.HOP_LIMIT) or 0)
    return checkpoint(rows.where(F.isnull(c.ERROR)), on_disk=True)
