"""Describe the differences that MQ's records prove, and the causes that they leave possible."""

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any, Final

from pyspark.sql import Column, DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.checks.splits import ShareVerdict, Split, as_shares
from clwl_spark.mq import commands
from clwl_spark.mq.algorithm.rules import EXIT, RESUMED, rule_numbers_in_order
from clwl_spark.mq.text.lists import among, other_than
from clwl_spark.mq.text.plurals import counted
from clwl_spark.mq.vocabulary import LARGEST_STEP, Algorithm, DefBind, reason_text
from clwl_spark.routing.paths.model import Put
from clwl_spark.rows import Row, pick
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.spark.conf import broadcast
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.tables import OUTCOMES, ROUTE_CANDIDATES, ROUTE_PLANS, STATUS_EVENTS
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import AT
from clwl_spark.tables.timestamps import format_micros
from clwl_spark.tools.conform.choices import Plan
from clwl_spark.tools.conform.match import FIRST_SEQ, HAS_MOVED, RECORD_COUNT, SEEN, seen_route
from clwl_spark.tools.conform.model import Conformity, Difference, Disagreement
from clwl_spark.tools.conform.share_causes import fitting_weights
from clwl_spark.tools.explain.wording import elimination_reasons, verdict_text

CAUSES: Final = {
    "HISTORY_BEFORE_TRACE": "the sender had made choices before the first recorded put",
    "STATUS_KNOWN_LATE": "a channel status or a suspension that the snapshot lacks",
    "WEIGHT": "a weight, priority or other workload attribute that differs from the snapshot",
    "PARTIAL_VIEW": "the sender knows other instances or channels than the snapshot has",
    "BINDING": "handles that are bound differently than the loaded messages show",
    "OTHER_PUTTERS": "untraced puts on some of the channels",
    "EXIT": "MQ does not run the workload exit that was used for routing",
    "VERSION": "the rule order of another MQ version",
}
_CAUSES_BY_RULE: Final = {
    **dict.fromkeys((1, 2), ("PARTIAL_VIEW",)),
    **dict.fromkeys((3, 4, 5, 6), ("WEIGHT",)),
    **dict.fromkeys((RESUMED, 8, 9, 10, 11), ("STATUS_KNOWN_LATE",)),
    # A lower priority is also used while the higher ones are down.
    **dict.fromkeys((12, 13, 14), ("WEIGHT", "STATUS_KNOWN_LATE")),
    EXIT: ("EXIT",),
}


def route_differences(
    invalid: Sequence[Row], plans: Mapping[int, Plan], algorithm: Algorithm
) -> Iterator[Difference]:
    """Yield one difference for each put and each way in which its messages broke the rules.

    Each row of `invalid` stands for RECORD_COUNT messages whose recorded result is impossible, and
    FIRST_SEQ is the put_seq of the first. Rows with the same put and description are added up.
    """
    differences: dict[object, Difference] = {}
    for record in sorted(invalid, key=lambda record: record[FIRST_SEQ]):
        plan = plans[record[c.PLAN_ID]]
        kind, text, causes = _describe_record(record, plan, algorithm)
        names = (record[c.QMGR], record[c.OBJECT_NAME])
        empty = Difference(
            kind, *names, 0, text, causes, _advice(*names, causes), record[FIRST_SEQ]
        )
        so_far = differences.get((names, text), empty)
        differences[names, text] = replace(so_far, messages=so_far.messages + record[RECORD_COUNT])
    yield from differences.values()


def _describe_record(
    record: Row, plan: Plan, algorithm: Algorithm
) -> tuple[str, str, tuple[str, ...]]:
    """Return the kind of an invalid record, its description and its possible causes.

    The SEEN columns of `record` are what MQ recorded, and its other route columns are the
    prediction. HAS_MOVED means that a bound message left the route of its handle.
    """
    seen = destination_text(seen_route(record))
    if record[HAS_MOVED]:
        return "moved handle", "they left the route of their open or group", ("BINDING",)
    if record[SEEN[c.REASON]]:
        return "other result", f"they failed with {seen}, which was not predicted", ()
    fitting = plan.fitting(record, plan.candidates)
    eliminated = [
        candidate for candidate in fitting if candidate[c.ELIMINATED_BY] in _CAUSES_BY_RULE
    ]
    if eliminated:
        # Several eliminated candidates can fit one record. The one that passed the most rules came
        # closest to being chosen, so its rule is reported.
        order = rule_numbers_in_order(algorithm)
        last = max(eliminated, key=lambda candidate: order.index(candidate[c.ELIMINATED_BY]))
        whys = elimination_reasons(plan.candidates, plan.put.qmgr, plan.put.via, algorithm)
        rule, why = last[c.ELIMINATED_BY], whys[plan.candidates.index(last)]
        causes: tuple[str, ...] = _CAUSES_BY_RULE[rule]
        # Another MQ version has another order of the rules, which can matter if a candidate is
        # local or put-disabled.
        order_matters = any(row[c.IS_LOCAL] or not row[c.PUT_ENABLED] for row in plan.candidates)
        if "WEIGHT" in causes and order_matters:
            causes += ("VERSION",)
        if plan.row[c.BIND_DEFAULT] != DefBind.NOTFIXED:  # It may have been opened earlier.
            causes += ("BINDING",)
        return "eliminated route", f"they went {seen}, although {why}", causes

    # No eliminated candidate fits. Either the put was predicted to fail, or only the transmission
    # queue is wrong, or the plan does not know the route at all.
    if record[c.REASON]:
        return "other result", f"they went {seen} instead of {destination_text(record)}", ()
    if plan.fitting(record | {SEEN[c.XMITQ]: None}, plan.routes):
        return "other result", f"they used another XMITQ, {record[SEEN[c.XMITQ]]}", ()
    return "unknown route", f"they went {seen}, which is not a candidate", ("PARTIAL_VIEW",)


def gateway_difference(
    put: Put, gateway: str, host: str | None, count: int, first: int
) -> Difference:
    """Build the difference for messages that a gateway did not route as the rules require.

    The gateway sent them to `host`, where no valid path leads. If `host` is None, it spread them
    over several hosts although they should be bound. `first` is the put_seq of the first one.
    """
    kind = "unknown route"
    text = f"{gateway} sent them to {host}, where no valid path leads"
    causes: tuple[str, ...] = ("WEIGHT", "STATUS_KNOWN_LATE", "PARTIAL_VIEW")
    if not host:
        kind = "moved handle"
        text = f"{gateway} spread them, although DEFBIND binds them there"
        causes = ("BINDING",)
    advice = _advice(gateway, "*", causes)
    return Difference(kind, put.qmgr, put.object_name, count, text, causes, advice, first)


def end_difference(put: Put, end: str, count: int, first: int) -> Difference:
    """Describe forwarded messages whose real destination no valid path reaches.

    `end` is the queue manager on which `count` messages ended, and `first` is the put_seq of the
    first one.
    """
    causes = ("WEIGHT", "STATUS_KNOWN_LATE", "PARTIAL_VIEW")
    names = (put.qmgr, put.object_name)
    text = f"they ended on {end}, where no valid path leads"
    advice = _advice("each gateway", "*", causes)
    return Difference("unknown route", *names, count, text, causes, advice, first)


def share_difference(split: Split, ruled_out: Collection[str]) -> Difference:
    """Describe a split that differs, with the causes that are not ruled out.

    A split is how one put's choices are divided among its hosts, both as MQ recorded them and as
    the simulation routed them.
    """
    possible = ["WEIGHT", "STATUS_KNOWN_LATE", "BINDING", "OTHER_PUTTERS"]
    # The sender may not know a host that got no message at all.
    if any(not split.recorded[host] for host in split.weights):
        possible.append("PARTIAL_VIEW")
    causes = tuple(other_than(possible, *ruled_out))
    text = split.text
    if causes == ("WEIGHT",):
        ratio = ", ".join(f"{host} {weight}" for host, weight in fitting_weights(split).items())
        text += f". The records fit CLWLWGHT in about the ratio {ratio}"
    qmgr = split.put.qmgr
    name = split.put.object_name
    advice = _advice("each gateway", "*", causes) if split.is_end else _advice(qmgr, name, causes)
    # The surplus is the choices that would have to move for the recorded shares to match the
    # simulation. If that gives 50:50 and MQ recorded 70 and 30, it is 20.
    shares = as_shares(split.routed)
    total = split.recorded.total()
    surplus = (
        max(count - total * shares.get(host, 0), 0) for host, count in split.recorded.items()
    )
    messages = max(round(sum(surplus)), split.mismatched)
    return Difference("share", qmgr, name, messages, text, causes, advice)


def _advice(qmgr: str, name: str, causes: Sequence[str]) -> str:
    """Return the output to collect in order to find the cause of a difference.

    `qmgr` is the queue manager that chose, and `name` is the queue to display, or * for all.
    """
    displays = [commands.display("CLUSQMGR", "*", "ALL"), commands.display("QCLUSTER", name, "ALL")]
    text = f"ingest the definitions of {qmgr} and its output of {' and '.join(displays)}"
    if "STATUS_KNOWN_LATE" in causes:
        text += "; load its channel events"
    if "OTHER_PUTTERS" in causes:
        text += "; load its channel statistics, and route with --hops if it forwards messages"
    if "BINDING" in causes:
        text += f"; check {commands.display('CONN', '*', 'OBJNAME', 'OPENOPTS', TYPE='HANDLE')}"
    return text


def difference_lines(difference: Difference) -> list[str]:
    """Return a title for a difference, and then its evidence, its causes and how to confirm."""
    first = f"{difference.qmgr}:{difference.put_seq}"
    # A difference in the shares has no first message.
    size = f", {counted(difference.messages, 'message')} from {first} on"
    if difference.put_seq is None:
        size = ""
    label = "possible cause" if len(difference.possible_causes) > 1 else "cause"
    return [
        f"{difference.qmgr} to {difference.object_name}: {difference.kind}{size}",
        difference.text,
        *(f"{label}: {CAUSES[cause]}" for cause in difference.possible_causes),
        f"to confirm: {difference.settle}",
    ]


def verdict_summary(conformity: Conformity) -> str:
    """Return the verdict, and what the records show about routes, handles and shares."""
    if not (conformity.compared or conformity.differences):
        return "CANNOT TELL: no records of individual messages could be compared."

    def messages_of(*kinds: str) -> int:
        return sum(
            difference.messages for difference in conformity.differences if difference.kind in kinds
        )

    moved = messages_of("moved handle")
    invalid = messages_of("eliminated route", "unknown route", "other result")
    counts = Counter(share["verdict"] for share in conformity.shares)
    shares = ", ".join(f"{each} ({counts[each]:,})" for each in among(ShareVerdict, counts))
    return (
        f"{conformity.verdict.upper()}: of {counted(conformity.compared, 'message')}, "
        f"{invalid:,} had a route or result that the rules exclude, and {moved:,} left a bound "
        "route." + (f" Shares: {shares}." if shares else "")
    )


def conformity_summary(conformity: Conformity) -> str:
    """Return one sentence on how many messages took the very route that the simulation chose."""
    if not conformity.seen:
        counts = counted(len(conformity.counts), "channel count")
        return f"no records of individual messages; {counts}"
    return (
        f"{conformity.agree:,} of {counted(conformity.compared, 'message')} took the same turn as "
        f"in the simulation{_agreement_percent(conformity)}; {counted(conformity.seen, 'record')} "
        "read. A low figure is normal, because MQ's own messages take turns too."
    )


def _agreement_percent(conformity: Conformity) -> str:
    """Format the percentage of correctly predicted messages, never rounding it to 0% or 100%."""
    if not conformity.compared:
        return ""
    percent = f"{conformity.agree / conformity.compared:.2%}"
    if percent == "100.00%" and conformity.agree < conformity.compared:
        return " (>99.99%)"
    if percent == "0.00%" and conformity.agree:
        return " (<0.01%)"
    return f" ({percent})"


def destination_text(outcome: Mapping[str, Any]) -> str:
    """Describe where a message went or why it failed, from the fields that are known."""
    if outcome[c.REASON]:
        return reason_text(int(outcome[c.REASON]))
    to = [f"to {outcome[c.DEST_QMGR]}"] if outcome[c.DEST_QMGR] else []
    via = [f"via {outcome[c.CHANNEL]}"] if outcome[c.CHANNEL] else []
    on = [f"on {outcome[c.XMITQ]}"] if outcome[c.XMITQ] and not via else []
    return " ".join([*to, *via, *on]) or "destination not recorded"


_NEAR: Final = timedelta(hours=1)
_CANDIDATE_COLUMNS: Final = (
    c.DEST_QMGR, c.DEST_OBJECT, c.CHANNEL, c.INSTANCE_CLUSTER, c.CHANNEL_CLUSTER, c.IS_LOCAL,
    c.STATUS, c.STATUS_TIER, c.CHANNEL_RANK, c.QUEUE_RANK, c.NETPRTY, c.CHANNEL_PRTY, c.QUEUE_PRTY,
    c.CLWLWGHT, c.ELIMINATED_BY,
)  # fmt: skip


def with_context(lake: TableSource, disagreements: Sequence[Disagreement]) -> list[Disagreement]:
    """Add each sender's balancing counters before its message, and the status events around it."""
    counters = _counters_before(lake, disagreements)
    events = _status_events(lake, disagreements)
    return [
        replace(each, history=counters.get(each.qmgr, []), status_events=events.get(each.qmgr, ()))
        for each in disagreements
    ]


def _counters_before(
    lake: TableSource, disagreements: Sequence[Disagreement]
) -> dict[str, list[Row]]:
    """Rebuild the counters just before each explained disagreement from its sender's outcomes."""
    # A disagreement that was not explained has a blank cause.
    firsts = [
        (disagreement.qmgr, disagreement.put_seq)
        for disagreement in disagreements
        if disagreement.cause
    ]
    if not firsts:
        return {}

    counters = _balancing_counters(_choices_before(lake, firsts), _balanced_routes(lake))
    by_qmgr: dict[str, list[Row]] = {}
    for counter in sorted(counters.collect()):
        row = counter.asDict()
        qmgr = row.pop(c.QMGR)
        by_qmgr.setdefault(qmgr, []).append(row)
    return by_qmgr


def _taken_channel() -> Column:
    """Return a route's channel as the join key `taken`, which is blank for a local route."""
    return F.when(F.col(c.IS_LOCAL), "").otherwise(F.col(c.CHANNEL)).alias("taken")


def _choices_before(lake: TableSource, firsts: Sequence[tuple[str, int]]) -> DataFrame:
    """Return the balancing choices that each sender made before a given message.

    `firsts` has the sender and the put_seq of each such message. A bound put makes no choice, and
    is left out. `is_current` marks the choices since the sender's counters were last reset.
    """
    bounds = broadcast(frame_from_rows(lake.spark, firsts, f"{c.QMGR} string, {FIRST_SEQ} long"))
    epochs = lake.read_or_empty(ROUTE_PLANS.name).select(c.PLAN_ID, c.RESET_EPOCH)
    puts = lake.read(OUTCOMES.name).join(bounds, c.QMGR).where(F.col(c.PUT_SEQ) <= F.col(FIRST_SEQ))
    # RESET_EPOCH counts the resets, up to and including the put at the bound.
    is_current = F.col(c.RESET_EPOCH) == F.max(c.RESET_EPOCH).over(Window.partitionBy(c.QMGR))
    return (
        puts.join(epochs, c.PLAN_ID)
        .withColumn("is_current", is_current)
        .where((F.col(c.PUT_SEQ) < F.col(FIRST_SEQ)) & ~F.col(c.BOUND))
        .select(c.QMGR, c.PUT_SEQ, c.PLAN_ID, c.DEST_QMGR, _taken_channel(), "is_current")
    )


def _balanced_routes(lake: TableSource) -> DataFrame:
    """Return the eligible routes and their weights, for the plans whose puts move the counters.

    A plan with only local routes uses no channel, and is left out.
    """
    remaining = lake.read_or_empty(ROUTE_CANDIDATES.name).where(F.col(c.ELIMINATED_BY).isNull())
    remote_plans = remaining.where(~F.col(c.IS_LOCAL)).select(c.PLAN_ID)
    return (
        remaining.join(remote_plans, c.PLAN_ID, "left_semi")
        .groupBy(c.PLAN_ID, c.DEST_QMGR, _taken_channel())
        .agg(F.min(c.CHANNEL).alias(c.CHANNEL), F.min(c.CLWLWGHT).alias(c.CLWLWGHT))
    )


def _balancing_counters(choices: DataFrame, routes: DataFrame) -> DataFrame:
    """Return each sender's two counters for each channel, after some choices.

    A channel's sequence number is the last turn on which it was chosen. Its factor is the sum of
    its steps since the last reset.
    """
    turn = F.row_number().over(Window.partitionBy(c.QMGR).orderBy(c.PUT_SEQ, c.DEST_QMGR))
    step = F.when(F.col("is_current"), F.floor(LARGEST_STEP / F.col(c.CLWLWGHT))).otherwise(0)
    return (
        choices.join(routes, [c.PLAN_ID, c.DEST_QMGR, "taken"])
        .withColumn("turn", turn)
        .groupBy(c.QMGR, c.DEST_QMGR, c.CHANNEL)
        .agg(F.max("turn").alias(c.DEST_SEQ_NUMBER), F.sum(step).alias(c.DEST_SEQ_FACTOR))
    )


def with_candidates(disagreement: Disagreement, plan: Plan, algorithm: Algorithm) -> Disagreement:
    """Add to a message its candidates, each with its attributes and any rule that removed it."""
    whys = elimination_reasons(plan.candidates, plan.put.qmgr, plan.put.via, algorithm)
    rows = [
        pick(row, _CANDIDATE_COLUMNS) | {"why": verdict_text(row, why)}
        for row, why in zip(plan.candidates, whys, strict=True)
    ]
    by_channel = {
        (row[c.DEST_QMGR], row[c.CHANNEL]): row for row in plan.candidates if not row[c.IS_LOCAL]
    }
    names = (c.DEST_QMGR, c.CHANNEL, c.STATUS, c.STATUS_TIER)
    statuses = [pick(by_channel[key], names) for key in sorted(by_channel)]
    return replace(disagreement, candidates=rows, statuses=statuses)


def _status_events(
    lake: TableSource, disagreements: Sequence[Disagreement]
) -> dict[str, list[Row]]:
    """Read channel status changes within an hour of each queue manager's mispredicted put.

    Only the channels to that put's candidate destinations are included.
    """
    channels = {
        (disagreement.qmgr, status[c.CHANNEL])
        for disagreement in disagreements
        for status in disagreement.statuses
    }
    if not channels or not lake.exists(STATUS_EVENTS.name):
        return {}

    put_times = {disagreement.qmgr: disagreement.put_time for disagreement in disagreements}
    keys = frame_from_rows(lake.spark, sorted(channels), f"{c.QMGR} string, {c.CHANNEL} string")
    events = lake.read(STATUS_EVENTS.name).join(broadcast(keys), [c.QMGR, c.CHANNEL], "left_semi")
    names = (c.QMGR, c.CHANNEL, c.REMOTE_QMGR, c.STATUS, c.REASON, c.SOURCE)
    events = events.select(F.unix_micros(AT).alias("micros"), *names).orderBy("micros", *names)
    by_qmgr: dict[str, list[Row]] = {}
    for row in events.collect():
        details = row.asDict()
        qmgr = details.pop(c.QMGR)
        at = format_micros(details.pop("micros"))
        put = put_times[qmgr]
        if put is None or abs(datetime.fromisoformat(at) - datetime.fromisoformat(put)) <= _NEAR:
            by_qmgr.setdefault(qmgr, []).append({AT: at, **details})
    return by_qmgr
