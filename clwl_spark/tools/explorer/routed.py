"""What became of a period's routed messages: those of one object, or those that met a cause.

The sums equal those of the view `traffic`. They are built from columns, because the embedded
engine keeps memory for each piece of SQL text, and a server answers for many periods.

A subject is the queue, topic, channel, queue manager, cluster or reason code that a page is about.
An end is one final result of a message, or of one copy of it.

A path has one row of `hops` for each queue manager on it. A row on which messages stop refers by
ENDING_ID to its ends, and each end has a number of COPIES. `CompletedHops` has these rows, with an
end for each path that was not followed.
"""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from functools import reduce
from typing import Final

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.counts.dispositions import CompletedHops, complete_hops
from clwl_spark.lakehouse.counts.held import has_held, held_counts
from clwl_spark.lakehouse.counts.reading import Counts, read_counts
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.verdicts.reading import VERDICT_TABLES
from clwl_spark.lakehouse.views.kept_columns import read_kept_types
from clwl_spark.mq.vocabulary import Disposition, ObjectType
from clwl_spark.routing.links.legs import CUT_OFF_CAUSES
from clwl_spark.routing.paths.model import ARRIVED, UNREADABLE_CAUSES, Ending, Put
from clwl_spark.routing.plans.class_counts import Collect, by_class
from clwl_spark.routing.plans.classes import COUNT
from clwl_spark.rows import Row
from clwl_spark.spark.frames import to_arrow
from clwl_spark.tables import columns as c
from clwl_spark.tables import hops as hop_columns
from clwl_spark.tables.backlogs import DELAYED_UNTIL
from clwl_spark.tables.counts import FIRST_PUT, LAST_PUT, WEIGHT
from clwl_spark.tables.hops import (
    AT_QMGR,
    CAUSE,
    COPIES,
    DISPOSITION,
    ENDING_ID,
    FIRST_PLAN_ID,
    HOP,
    IS_EXPECTED,
    SUBSCRIPTION,
)
from clwl_spark.tables.timestamps import SECOND, format_timestamp, from_epoch_micros
from clwl_spark.time_options import TimeSpan
from clwl_spark.tools.report.causes import cause_ids
from clwl_spark.tools.report.charts import HostCharts, main_queues, read_charts
from clwl_spark.tools.report.diagrams import ending_state
from clwl_spark.tools.report.endings import RootCause, RoutedFlow
from clwl_spark.tools.report.estate import Document
from clwl_spark.tools.report.flow_map import FlowMap
from clwl_spark.tools.report.history import History
from clwl_spark.tools.report.traffic import period_history
from clwl_spark.tools.shared.published_findings import period_verdict
from clwl_spark.tools.where.message_keys import read_keys
from clwl_spark.tools.where.own_values import PutKey, own_message_id, read_kept_values

_MAX_ROWS: Final = 2_000
_FINAL_QMGR: Final = "final_qmgr"
_FINAL_QUEUE: Final = "final_queue"
_FINAL_REASON: Final = "final_reason"
_ROOT_CAUSE: Final = (CAUSE, "cause_qmgr", "cause_object")
_END: Final = (DISPOSITION, _FINAL_QMGR, _FINAL_QUEUE, _FINAL_REASON, *_ROOT_CAUSE, IS_EXPECTED)
_NAMES: Final = (c.OBJECT_NAME, c.OBJECT_QMGR, c.OBJECT_TYPE)
_ARRIVED: Final = [disposition.value for disposition in ARRIVED]
_PATH: Final = "path_key"
_IS_MATCH: Final = "is_match"
_IS_LATE: Final = "is_late"


@dataclass(frozen=True, slots=True)
class Subject:
    """What a page is about. With `qmgr`, it is only that queue manager's puts to the name."""

    kind: str
    name: str
    qmgr: str = ""
    object_qmgr: str = ""

    @property
    def on_hop(self) -> Column:
        """A Spark filter for the hops that use the subject. No hop matches a reason code."""
        if self.kind == "reason":
            return F.lit(False)
        # The kinds `channel` and `cluster` are also the names of their columns.
        if self.kind not in (c.QUEUE, c.TOPIC):
            return F.col(AT_QMGR if self.kind == c.QMGR else self.kind) == self.name

        is_typed = F.col(c.OBJECT_TYPE) == self.kind.upper()
        is_put = is_typed & (F.col(c.OBJECT_NAME) == self.name)
        if self.qmgr:
            # The put must also name the subject's object queue manager. If that is blank, a
            # forwarded put matches too, although it names the gateway that it has reached.
            addressee = F.coalesce(c.OBJECT_QMGR, F.lit(""))
            is_forwarded = (F.col(HOP) > 1) & (addressee == self.qmgr) & F.lit(not self.object_qmgr)
            is_addressed = (addressee == self.object_qmgr) | is_forwarded
            return is_put & (F.col(AT_QMGR) == self.qmgr) & is_addressed
        # A hop also uses a queue that its put resolves to, and its transmission queue.
        is_resolved = is_typed & (F.col(c.DEST_OBJECT) == self.name)
        return is_put | is_resolved | (F.col(c.XMITQ) == self.name)

    @property
    def at_end(self) -> Column:
        """A Spark filter for the ends that have the subject's queue, queue manager or reason.

        It matches nothing for one queue manager's puts, a topic, a channel or a cluster. Only
        `on_hop` identifies those.
        """
        columns = {c.QUEUE: _FINAL_QUEUE, c.QMGR: _FINAL_QMGR, "reason": _FINAL_REASON}
        if self.qmgr or self.kind not in columns:
            return F.lit(False)
        return F.col(columns[self.kind]).cast("string") == self.name


def _with_ends(hops: DataFrame, completed: CompletedHops) -> DataFrame:
    """Join hops with their ends, giving one row for each way in which messages finally end.

    `hops` are rows of `completed.hops`. A hop on which no message ends gives no row. The object
    names in the result are those that the application put to, and not those of the last hop.
    """
    # A hop repeats some columns of its worst end (FINAL), and has the names of its own put. Both
    # are dropped, to be replaced by those of each end and of the first put.
    endings = completed.endings().select(ENDING_ID, SUBSCRIPTION, COPIES, *_END)
    ended = endings.join(hops.drop(*hop_columns.FINAL, *_NAMES), ENDING_ID)
    # A path that was cut off at the hop limit or in a loop has an end that says so. A null ENDS
    # means that a later run has continued the path, so that end is out of date. The end of a
    # subscriber's copy still counts.
    is_superseded = F.isnull(hop_columns.ENDS) & F.isnull(SUBSCRIPTION)
    is_superseded &= F.col(CAUSE).isin(*CUT_OFF_CAUSES)
    # The plan of the first hop has the application's names. An end with 0 COPIES stands for no
    # message: it only records a doubt about the path.
    puts = completed.source.plans.select(F.col(c.PLAN_ID).alias(FIRST_PLAN_ID), *_NAMES)
    named = ended.where((F.col(COPIES) > 0) & ~is_superseded).join(puts, FIRST_PLAN_ID, "left")
    return named.fillna("", list(_NAMES))


def _ends_of_subject(completed: CompletedHops, subject: Subject) -> DataFrame:
    """Return the ends of the messages that use a subject, such as a channel, at any hop.

    An end counts if the subject is used at its own hop, at a hop that led to it, or in the end
    itself, as its queue or reason code.
    """
    # The hops of one path share these columns.
    path = F.xxhash64(c.QMGR, c.PUT_SEQ, c.PUT_TIME, c.MESSAGE_ID, FIRST_PLAN_ID)
    hops = completed.hops.withColumns({_PATH: path, _IS_MATCH: subject.on_hop})

    # For each path, work out which hops come after the subject. An ordinary message takes one
    # route, so these are all hops from the first match on (`from_hop`). A publication branches, so
    # at the next hop only the matching copy's destination counts (`next_places`), and `from_hop` is
    # two hops later. From there on, the branches are not told apart.
    is_publication = F.col(c.OBJECT_TYPE) == ObjectType.TOPIC.value
    from_hop = F.min(F.col(HOP) + F.when(is_publication, 2).otherwise(0)).alias("from_hop")
    next_places = F.collect_list(_place(F.col(HOP) + 1, c.DEST_QMGR)).alias("next_places")
    first_uses = hops.where(F.col(_IS_MATCH)).groupBy(_PATH).agg(from_hop, next_places)

    follows = F.col(HOP) >= F.col("from_hop")
    follows |= F.array_contains("next_places", _place(F.col(HOP), AT_QMGR))
    ends = _with_ends(hops, completed).join(first_uses, _PATH, "left")
    return ends.where(F.col(_IS_MATCH) | follows | subject.at_end)


def _place(hop: Column, qmgr: str) -> Column:
    """Return a text key for a hop number and the queue manager in the column `qmgr`."""
    return F.concat_ws(" ", hop.cast("string"), F.col(qmgr))


def draw_subject(context: Context, subject: Subject, max_nodes: int) -> FlowMap:
    """Map the routed messages of an object or a reason code, and sum them under `selection`."""
    history = period_history(context)
    rows = _sum_ends(context, history, subject) if history.routed.flows else []
    # These puts have a doubt, such as a missing channel status. Their deliveries are drawn as
    # unknown.
    unconfirmed = {flow.names for flow in history.routed.flows if flow.is_unconfirmed}
    flows = [_as_flow(row, unconfirmed) for row in rows]
    selection = {
        "messages": round(sum(flow.messages for flow in flows), 6),
        "is_expected": any(row[IS_EXPECTED] for row in rows),
        "ends": _sums(rows, flows, (_FINAL_QMGR, _FINAL_QUEUE)),
        "senders": _sums(rows, flows, (c.QMGR, *_NAMES)),
        "totals": _sums(rows, flows, ()),
        "causes": _messages_by_cause(history, flows),
    }
    return FlowMap(history.map_flows(flows, max_nodes).document | {"selection": selection})


def _messages_by_cause(history: History, flows: Sequence[RoutedFlow]) -> dict[str, float]:
    ids = cause_ids(history.causes)
    messages: dict[str, float] = {}
    for flow in flows:
        if cause_id := ids.get(flow.cause):
            messages[cause_id] = round(messages.get(cause_id, 0) + flow.messages, 6)
    return messages


def _sum_ends(context: Context, history: History, subject: Subject) -> list[Row]:
    """Count a subject's messages by sender, put and end, and by whether they were late."""
    ends = _ends_of_subject(complete_hops(read_counts(context.lake)), subject)
    # DELAYED_UNTIL is null unless the messages had to wait. A row stands for WEIGHT messages, each
    # of which has COPIES copies with this end.
    groups = ends.groupBy(c.QMGR, *_NAMES, *_END, F.isnotnull(DELAYED_UNTIL).alias(_IS_LATE))
    sums = groups.agg(F.sum(F.col(WEIGHT) * F.col(COPIES)).alias(COUNT))
    # Merge names that are routed alike, such as AMQ.*, by the latest valid snapshot (`present`).
    # The period's flows were merged in the same way, so the names in both match.
    collect: Collect = to_arrow
    if history.present:
        collect = by_class(history.present.paths.network.snapshot, context.rule_set())
    rows: list[Row] = collect(sums).to_pylist()
    return rows


def _as_flow(row: Row, unconfirmed: set[tuple[str, str, str, str]]) -> RoutedFlow:
    """Convert a row of `_sum_ends` to a flow to draw. The map needs no details or put times.

    `unconfirmed` has the names of the puts whose path has a doubt.
    """
    put = Put(row[c.QMGR], row[c.OBJECT_NAME], row[c.OBJECT_QMGR], object_type=row[c.OBJECT_TYPE])
    names = (put.qmgr, put.object_name, put.object_qmgr, put.object_type)
    ending = Ending(Disposition(row[DISPOSITION]), row[_FINAL_QMGR], cause=row[CAUSE])
    return RoutedFlow(
        cause=RootCause(ending_state(ending), *(row[name] for name in _ROOT_CAUSE)),
        names=names,
        disposition=row[DISPOSITION],
        final_qmgr=row[_FINAL_QMGR],
        reason=row[_FINAL_REASON],
        detail="",
        fix="",
        is_unconfirmed=names in unconfirmed,
        messages=row[COUNT],
        first_put=0,
        last_put=0,
    )


def _sums(rows: Sequence[Row], flows: Sequence[RoutedFlow], columns: Sequence[str]) -> list[Row]:
    """Return JSON rows of message counts by `columns` and result, failures first, then by size.

    `rows` are those of `_sum_ends`, and `flows` has the flow of each, in the same order. With no
    `columns`, the rows are the totals by result.
    """
    messages = Counter[tuple[str, ...]]()
    late = Counter[tuple[str, ...]]()
    for row, flow in zip(rows, flows, strict=True):
        key = (*(row[name] for name in columns), flow.disposition, flow.state)
        messages[key] += row[COUNT]
        # A message that waited and then failed, or has an unknown end, is not late.
        if row[_IS_LATE] and flow.cause.state in ("ok", "warn"):
            late[key] += row[COUNT]

    ranked = sorted(messages, key=lambda key: (key[-1] != "harm", -messages[key], key))
    return [
        dict(zip((*columns, DISPOSITION, "state"), key, strict=True))
        | {"messages": round(messages[key], 6), "late": round(late[key], 6)}
        for key in ranked[:_MAX_ROWS]
    ]


def chart_hosts(context: Context, name: str) -> HostCharts:
    """Chart a queue's arrivals per host, or without a name those of the period's main queues."""
    names = [name] if name else main_queues(period_history(context).routed.flows)
    findings = period_verdict(context).findings
    return context.cached(
        ("charts", *names), VERDICT_TABLES, lambda: read_charts(context.lake, names, findings)
    )


@dataclass(frozen=True)
class CauseMessages(Document):
    """The first messages that met a cause, in the order of their puts.

    Attributes:
        is_complete: no further message met it in the period.
        kept_columns: the keys of each message's `kept`.
    """

    messages: list[Row]
    is_complete: bool
    kept_columns: list[str]


def list_messages(context: Context, cause_id: str, limit: int) -> CauseMessages:
    """List up to `limit` of the period's messages that met a cause, with their kept columns.

    Instead of a cause's ID, `late` or `waiting` selects the messages with that progress.
    """
    kept_columns = list(read_kept_types(context.lake))
    selected = _late_ends(context.lake) if cause_id == "late" else _ends_of_cause(context, cause_id)
    if not selected:
        return CauseMessages([], is_complete=True, kept_columns=kept_columns)

    # Reading single messages is slow, so narrow the period to the selected puts.
    span, condition = selected
    lake = context.lake.during(span)
    rows = _first_ends(complete_hops(Counts.of_detail(lake)), condition, limit + 1)

    listed = rows[:limit]
    puts = [PutKey.of(row) for row in listed]
    own = zip(listed, read_keys(lake, puts), read_kept_values(lake, puts), strict=True)
    messages = [_message_json(row, key, kept) for row, key, kept in own]
    return CauseMessages(messages, is_complete=len(rows) <= limit, kept_columns=kept_columns)


def _late_ends(lake: Lake) -> tuple[TimeSpan, Column] | None:
    """Return the period of the puts that waited, and a filter for those that then arrived."""
    if not has_held(lake):
        return None
    times = (F.unix_micros(F.min(FIRST_PUT)), F.unix_micros(F.max(LAST_PUT)))
    first, last = held_counts(lake).agg(*times).collect()[0]
    if first is None:
        return None
    has_arrived = F.col(DISPOSITION).isin(_ARRIVED)
    is_late = F.isnotnull(DELAYED_UNTIL) & has_arrived & ~F.col(CAUSE).isin(*UNREADABLE_CAUSES)
    return TimeSpan(from_epoch_micros(first), from_epoch_micros(last + 1)), is_late


def _ends_of_cause(context: Context, cause_id: str) -> tuple[TimeSpan, Column] | None:
    """Return the period of the puts that met a cause or still wait, and a filter for their ends."""
    history = period_history(context)
    if cause_id == Disposition.WAITING:
        flows = [flow for flow in history.routed.flows if flow.disposition == Disposition.WAITING]
    else:
        flows = list(history.cause(cause_id).flows)
    if not flows:
        return None
    endings = {(flow.disposition, *flow.cause.stored) for flow in flows}
    first = min(flow.first_put for flow in flows)
    last = max(flow.last_put for flow in flows)
    span = TimeSpan(from_epoch_micros(first), from_epoch_micros(last + 1))
    return span, reduce(Column.__or__, map(_ends_with, endings))


def _first_ends(completed: CompletedHops, condition: Column, limit: int) -> list[Row]:
    """Return the earliest `limit` ends of single messages that meet a condition."""
    delay = F.floor((F.unix_micros(DELAYED_UNTIL) - F.unix_micros(c.PUT_TIME)) / SECOND)
    is_late = F.col(DISPOSITION).isin(_ARRIVED)
    delay = F.when(is_late, delay).cast("bigint").alias("delay_seconds")
    put = (c.PUT_TIME, c.QMGR, c.PUT_SEQ, c.MESSAGE_ID)
    result = (*_NAMES, DISPOSITION, _FINAL_QMGR, _FINAL_QUEUE, _FINAL_REASON, SUBSCRIPTION, COPIES)
    ends = _with_ends(completed.hops, completed).where(condition).select(*put, *result, delay)
    first = ends.orderBy(*put, _FINAL_QMGR, SUBSCRIPTION).limit(limit)
    return list(to_arrow(first).to_pylist())


def _ends_with(ending: Sequence[str]) -> Column:
    """Return a Spark filter for one (disposition, cause, cause_qmgr, cause_object)."""
    pairs = zip((DISPOSITION, *_ROOT_CAUSE), ending, strict=True)
    return reduce(Column.__and__, (F.col(name).eqNullSafe(F.lit(value)) for name, value in pairs))


def _message_json(row: Row, key: str | None, kept: Row) -> Row:
    message_id = row[c.MESSAGE_ID]
    return row | {
        "message": key,
        c.MESSAGE_ID: message_id.hex().upper() if message_id else None,
        "own_message_id": own_message_id(message_id),
        c.PUT_TIME: format_timestamp(row[c.PUT_TIME]),
        "kept": kept,
    }
