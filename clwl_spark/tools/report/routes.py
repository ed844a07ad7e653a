"""The report's routes: eliminated candidates and unused channels.

`reading` describes the `aggregate`. `keep` materializes a frame that is read more than once. A
*link* is a sender, a destination and a channel. A plan has one choice for each copy of a
publication, and otherwise only one.
"""

from collections import Counter, defaultdict
from dataclasses import dataclass
from typing import Any, Final

from pyspark.sql import Column, DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.lakehouse.counts.dispositions import DispositionCounts
from clwl_spark.lakehouse.counts.reading import Counts
from clwl_spark.mq.text.lists import other_than
from clwl_spark.mq.vocabulary import Disposition
from clwl_spark.routing.paths.model import Put
from clwl_spark.rules.marking import keep_most_recently_used
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.snapshots.views import with_clwlmruc
from clwl_spark.spark.frames import distinct_rows, greatest_by
from clwl_spark.spark.materialize import checkpoint
from clwl_spark.tables import (
    BALANCE_HISTORY,
    HOP_ENDINGS,
    QUEUE_MANAGERS,
    ROUTE_CANDIDATES,
    ROUTE_PLANS,
    SNAPSHOTS,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables import hops as hop_columns
from clwl_spark.tables.counts import WEIGHT
from clwl_spark.tables.portable import nullif
from clwl_spark.tools.report.aggregate import COUNT, OutcomeSums
from clwl_spark.tools.report.data import ChannelFinding, Funnel

TOP_FINDINGS: Final = 50
NOT_ELIMINATED: Final = -1
"""Stands in for the rule of a candidate that survived. It cannot be 0, which is a rule."""
STATE_RULES: Final = (5, 7, 8, 9, 10, 11)
"""The rules that depend on an object's current state, not on the cluster's design."""

_LINK: Final = (c.QMGR, c.DEST_QMGR, c.CHANNEL)
_OBJECT: Final = (c.OBJECT_NAME, c.OBJECT_TYPE, c.OBJECT_QMGR)
_CHOICES: Final = "choices"
_MESSAGES: Final = "messages"
_SINCE: Final = "since"
_IS_ROUTE: Final = "is_route"
_ROUTES: Final = "routes"
_RULE: Final = "rule"
_CARRIED: Final = "carried"
_ROUTE_FOR: Final = "route_for"
_ROUTE_OBJECT: Final = "route_object"
_AVOIDED: Final = "avoided"
_AVOIDED_OBJECT: Final = "avoided_object"
_AVOIDED_RULE: Final = "avoided_rule"
_TOTAL: Final = "total"
_DIGITS: Final = 6
"""Sums of messages are compared to this many decimals, because copies give fractions."""


@dataclass(frozen=True, slots=True)
class PlanTraffic:
    """Plans, candidates and channels with their numbers of messages, materialized.

    Attributes:
        after_rule_15: one row per candidate of the plans in use, with the plan's put and messages.
            Rule 15 is applied by the history after the last routed batch.
        channels: one row per sender, destination and channel (null = none): (`_LINK`, carried,
            status, route_for, route_object, avoided, avoided_object, avoided_rule).
    """

    after_rule_15: DataFrame
    channels: DataFrame


def join_plan_traffic(lake: TableSource, aggregate: OutcomeSums) -> PlanTraffic:
    """Return the candidates of the plans in use with their message counts, and sums by channel.

    The report uses them to count what each workload rule eliminated, and to find the channels that
    were idle or avoided.
    """
    weights = aggregate.keep(_messages_per_plan(lake, aggregate))
    candidates = lake.read_or_empty(ROUTE_CANDIDATES.name)
    weighted = aggregate.keep(candidates.join(weights, c.PLAN_ID))
    # Count the messages that each channel carried. A channel that carried none gets 0 from `usage`.
    remote = aggregate.rows.where(F.col(c.DEST_QMGR).isNotNull() & ~F.col(c.IS_LOCAL))
    carried = remote.groupBy(*_LINK).agg(F.sum(COUNT).alias(_CARRIED))
    usage = _channel_usage(weighted, remote).withColumn(_CARRIED, F.lit(0).cast("bigint"))
    # Combine them by a union and `max`, instead of a join. Both frames derive from the same one,
    # and a join would not match the rows whose channel is null.
    both = usage.unionByName(carried, allowMissingColumns=True)
    channels = both.groupBy(*_LINK).agg(
        *(F.max(column).alias(column) for column in other_than(usage.columns, *_LINK))
    )
    return PlanTraffic(_with_rule_15(lake, weighted), checkpoint(channels))


def messages_routed(lake: TableSource, first_hops: OutcomeSums) -> int:
    """Count the routed messages. A publication with several copies counts once."""
    weights = _messages_per_plan(lake, first_hops)
    ((messages,),) = weights.agg(F.coalesce(F.sum(_MESSAGES), F.lit(0.0))).collect()
    return round(float(messages))


def rule_funnel(traffic: PlanTraffic) -> Funnel:
    """Count all candidates, and those that each workload rule eliminated, once per message."""
    rule = F.coalesce(c.ELIMINATED_BY, F.lit(NOT_ELIMINATED)).alias(_RULE)
    # These are the stored candidates, with those that CLWLMRUC eliminates marked too.
    counts = traffic.after_rule_15.groupBy(rule).agg(F.sum(_MESSAGES).alias(_MESSAGES)).collect()
    by_rule = {row[_RULE]: round(row[_MESSAGES]) for row in counts}
    candidates = sum(by_rule.values())
    by_rule.pop(NOT_ELIMINATED, None)
    return Funnel(candidates, by_rule)


def idle_channels(traffic: PlanTraffic) -> tuple[ChannelFinding, ...]:
    # `route_for` is the number of messages for which the channel was a route.
    idle = (F.col(_CARRIED) == 0) & (F.col(_ROUTE_FOR) > 0)
    return _top_channel_findings(
        traffic.channels.where(idle), _ROUTE_FOR, _ROUTE_OBJECT, F.lit(None).cast("int")
    )


def avoided_channels(traffic: PlanTraffic) -> tuple[ChannelFinding, ...]:
    avoided = F.col(_AVOIDED) > 0
    return _top_channel_findings(
        traffic.channels.where(avoided), _AVOIDED, _AVOIDED_OBJECT, F.col(_AVOIDED_RULE)
    )


def holding_channels(
    ends: DispositionCounts, counts: Counts
) -> tuple[tuple[ChannelFinding, ...], int]:
    """Return findings on the channels that messages wait for, and the number waiting at senders.

    A message can wait on the queue manager where it was put, or on a gateway. The findings cover
    both, but the number only the first kind. `ends` supplies the first kind, and `counts` is
    queried for the second.
    """
    held = _held_on_senders(ends)
    on_senders = sum(puts.total() for puts in held.values())
    # The query for the gateways is needed only if some message waits at all.
    if any(count.ending.disposition == Disposition.WAITING for count in ends.counts):
        # Each channel's messages are entered under its most frequent put, as the example.
        for qmgr, channel, messages, target in _held_on_gateways(counts):
            object_name, object_type, object_qmgr, snapshot_id = target
            put = Put(qmgr, object_name, object_qmgr, object_type=object_type)
            held[qmgr, channel][put, snapshot_id] += round(messages)

    fullest = sorted(held, key=lambda key: (-held[key].total(), key))[:TOP_FINDINGS]
    findings = tuple(
        _holding_finding(qmgr, channel, held[qmgr, channel]) for qmgr, channel in fullest
    )
    return findings, on_senders


_Waiting = Counter[tuple[Put, str]]
"""The messages that wait for one channel, by put and snapshot."""


def _held_on_senders(ends: DispositionCounts) -> defaultdict[tuple[str, str], _Waiting]:
    """Count the messages that wait where they were put, by queue manager and channel.

    Each count is split by (put, snapshot ID). If the channel is not known, the transmission queue
    stands in for it.
    """
    held: defaultdict[tuple[str, str], _Waiting] = defaultdict(Counter)
    for snapshot_id, ending, put, messages, *_ in ends.counts:
        if put and ending.disposition == Disposition.WAITING and ending.qmgr == put.qmgr:
            held[put.qmgr, ending.channel or ending.queue][put, snapshot_id] += round(messages)
    return held


def _holding_finding(qmgr: str, channel: str, waiting: _Waiting) -> ChannelFinding:
    """Describe a channel for which messages wait, with its busiest put as the example.

    `waiting` counts those messages by (put, snapshot ID).
    """
    put, snapshot_id = max(waiting, key=lambda key: waiting[key])
    return ChannelFinding(
        qmgr=qmgr,
        dest_qmgr="",
        channel=channel,
        status=None,
        object_name=put.object_name,
        messages=waiting.total(),
        object_type=put.object_type,
        object_qmgr=put.object_qmgr,
        snapshot_id=snapshot_id,
    )


def _held_on_gateways(counts: Counts) -> list[Any]:
    """Count the forwarded messages that wait on each gateway for each channel.

    Each row has the gateway, the channel, the messages, and the most frequent put's target and
    snapshot.
    """
    endings = counts.lake.read_or_empty(
        HOP_ENDINGS.name, hop_columns.DISPOSITION, [Disposition.WAITING.value]
    )
    # If the channel is not known, the transmission queue stands in for it.
    channel = F.coalesce(nullif(F.col(c.CHANNEL), F.lit("")), "final_queue").alias(c.CHANNEL)
    waits = endings.select(
        hop_columns.ENDING_ID,
        F.col("final_qmgr").alias(hop_columns.AT_QMGR),
        channel,
        hop_columns.COPIES,
    )
    # QMGR is where a message was first put, so these are the hops on other queue managers. A hop
    # stands for WEIGHT messages, and its ending for COPIES of each.
    hops = counts.hops.where(F.col(hop_columns.AT_QMGR) != F.col(c.QMGR)).drop(c.CHANNEL)
    put = (*_OBJECT, c.SNAPSHOT_ID)
    return (
        waits.join(hops, [hop_columns.ENDING_ID, hop_columns.AT_QMGR])
        .groupBy(hop_columns.AT_QMGR, c.CHANNEL, *put)
        .agg(F.sum(F.col(WEIGHT) * F.col(hop_columns.COPIES)).alias(_TOTAL))
        .groupBy(hop_columns.AT_QMGR, c.CHANNEL)
        .agg(F.sum(_TOTAL), greatest_by(F.struct(*put), _TOTAL))
        .collect()
    )


def _top_channel_findings(
    channels: DataFrame, weight: str, name: str, rule: Column
) -> tuple[ChannelFinding, ...]:
    """Return report entries for the 50 channels with the most messages in column `weight`.

    `name` is the struct column with an example put, and `rule` the rule that eliminated the
    channel.
    """
    rows: list[Any] = (
        channels.orderBy(F.desc(weight), *_LINK)
        .limit(TOP_FINDINGS)
        .select(*_LINK, c.STATUS, name, weight, rule.alias(_RULE))
        .collect()
    )
    return tuple(
        ChannelFinding(
            qmgr=row[c.QMGR],
            dest_qmgr=row[c.DEST_QMGR],
            channel=row[c.CHANNEL],
            status=row[c.STATUS],
            object_name=row[name][c.OBJECT_NAME],
            messages=round(row[weight]),
            rule=row[_RULE],
            object_type=row[name][c.OBJECT_TYPE],
            object_qmgr=row[name][c.OBJECT_QMGR],
            snapshot_id=row[name][c.SNAPSHOT_ID] or "",
        )
        for row in rows
    )


def _messages_per_plan(lake: TableSource, aggregate: OutcomeSums) -> DataFrame:
    """Count routed messages per kind of put (`plan_id`); a publication's copies count once.

    Each row also has the plan's put, its snapshot, and that snapshot's start (`since`).
    """
    plans = lake.read_or_empty(ROUTE_PLANS.name).select(c.PLAN_ID, _CHOICES)
    request = (c.PLAN_ID, c.SNAPSHOT_ID, c.QMGR, *_OBJECT)
    used = aggregate.rows.groupBy(*request).agg(F.sum(COUNT).alias(COUNT))
    copies = F.greatest(F.coalesce(_CHOICES, F.lit(1)), F.lit(1))
    since = lake.read_or_empty(SNAPSHOTS.name).select(
        c.SNAPSHOT_ID, F.col(c.VALID_FROM).alias(_SINCE)
    )
    return (
        used.join(plans, c.PLAN_ID, "left")
        .withColumn(_MESSAGES, F.col(COUNT) / copies)
        .drop(COUNT, _CHOICES)
        .join(since, c.SNAPSHOT_ID, "left")
    )


def _with_rule_15(lake: TableSource, weighted: DataFrame) -> DataFrame:
    """Mark the candidate destinations that CLWLMRUC eliminates, given the latest channel use.

    This rule depends on the routing history, so the stored candidates do not show it. `weighted`
    has the candidates of the plans in use.
    """
    used = [snapshot_id for (snapshot_id,) in distinct_rows(weighted, c.SNAPSHOT_ID) if snapshot_id]
    limited = with_clwlmruc(weighted, lake.read_or_empty(QUEUE_MANAGERS.name, c.SNAPSHOT_ID, used))
    return keep_most_recently_used(limited, lake.read_or_empty(BALANCE_HISTORY.name))


def _channel_usage(weighted: DataFrame, remote: DataFrame) -> DataFrame:
    """Return each channel's latest status, and how many messages could use it or had to avoid it.

    `route_for` counts the messages for which the channel was a valid route. `avoided` counts those
    that a rule on current state kept from it, such as a bad status or a suspension. Each count
    comes with an example put.

    `weighted` has the candidates of the plans in use, each with its plan's messages. `remote` has
    the sums of the messages that left their sender. It is needed because bound messages take a
    channel even if it is no longer a route.

    Grain: from one row per candidate to one per sender, destination and channel.
    """
    choice = (c.PLAN_ID, c.CHOICE, *_LINK)
    eliminating_rule = F.col(c.ELIMINATED_BY)
    carried = remote.groupBy(c.PLAN_ID, *_LINK).agg(F.sum(COUNT).alias(_CARRIED))
    # A channel shared in several clusters has several rows: it counts once per choice.
    per_choice = (
        weighted.where(~F.col(c.IS_LOCAL) & F.col(c.CHANNEL).isNotNull())
        .groupBy(*choice, *_OBJECT, c.SNAPSHOT_ID, _MESSAGES, _SINCE)
        .agg(
            F.bool_or(eliminating_rule.isNull()).alias(_IS_ROUTE),
            F.min(F.when(eliminating_rule.isin(*STATE_RULES), eliminating_rule)).alias(_RULE),
            F.max(c.STATUS).alias(c.STATUS),
        )
        .withColumn(_ROUTES, F.count_if(_IS_ROUTE).over(Window.partitionBy(c.PLAN_ID, c.CHOICE)))
        .join(carried, [c.PLAN_ID, *_LINK], "left")
    )
    # With fewer messages than routes, some routes must stay unused, which is no finding.
    should_be_used = F.col(_IS_ROUTE) & (F.col(_MESSAGES) >= F.col(_ROUTES))
    # A channel is avoided if a rule on its state eliminated it. Bound messages that still took it
    # do not count.
    not_carried = F.col(_MESSAGES) - F.coalesce(_CARRIED, F.lit(0))
    avoided = ~F.col(_IS_ROUTE) & F.col(_RULE).isNotNull() & (not_carried > 0)
    since = F.coalesce(_SINCE, F.timestamp_seconds(F.lit(0)))
    # Sum by object first, so that the busiest object can be each channel's example.
    by_object = per_choice.groupBy(*_LINK, *_OBJECT).agg(
        F.max_by(c.STATUS, since).alias(c.STATUS),
        F.max(since).alias(_SINCE),
        _sum_where(should_be_used, F.col(_MESSAGES)).alias(_ROUTE_FOR),
        _busiest_plan(should_be_used).alias(_ROUTE_OBJECT),
        _sum_where(avoided, not_carried).alias(_AVOIDED),
        _busiest_plan(avoided).alias(_AVOIDED_OBJECT),
    )
    return by_object.groupBy(*_LINK).agg(
        F.max_by(c.STATUS, _SINCE).alias(c.STATUS),
        F.sum(_ROUTE_FOR).alias(_ROUTE_FOR),
        _from_busiest_object(_ROUTE_FOR, _example_object(_ROUTE_OBJECT)).alias(_ROUTE_OBJECT),
        F.sum(_AVOIDED).alias(_AVOIDED),
        _from_busiest_object(_AVOIDED, _example_object(_AVOIDED_OBJECT)).alias(_AVOIDED_OBJECT),
        _from_busiest_object(_AVOIDED, F.col(_AVOIDED_OBJECT)[_RULE]).alias(_AVOIDED_RULE),
    )


def _busiest_plan(condition: Column) -> Column:
    """Return a Spark aggregate that picks an example from the matching row with most messages.

    The example is the row's snapshot ID, and the workload rule that eliminated its channel.
    """
    example = F.struct(c.SNAPSHOT_ID, _RULE)
    return greatest_by(example, F.round(_MESSAGES, _DIGITS), where=condition)


def _example_object(example: str) -> Column:
    """Return a struct column with a row's target and a snapshot ID, for `clwl explain` to use.

    The ID comes from the struct column `example`, which `_busiest_plan` has built.
    """
    return F.struct(*_OBJECT, F.col(example)[c.SNAPSHOT_ID].alias(c.SNAPSHOT_ID))


def _from_busiest_object(messages: str, value: Column) -> Column:
    """Return a Spark aggregate: `value` for the queue or topic with the most messages.

    `messages` names the column with their number. Objects without any are skipped.
    """
    return greatest_by(value, F.round(messages, _DIGITS), *_OBJECT, where=F.col(messages) > 0)


def _sum_where(condition: Column, messages: Column) -> Column:
    return F.sum(F.when(condition, messages).otherwise(0.0))
