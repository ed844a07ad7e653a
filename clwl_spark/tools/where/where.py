"""Locate a routed message at a given time, hop by hop.

Routing gives the message's path, including the later hops of `clwl route --hops`. Whether it has
been sent follows from the lake's account of waits, as in reallocation.

A leg is a row of `routed_legs`: one route that a message takes out of one queue manager. A document
is the JSON result for one message.

These columns of a leg are times in microseconds. PUT_AT is when the message was put or last
rerouted. REACHED_AT is when it took the route, or null if that was at its put. HELD_UNTIL is the
last time at which it waits there, or null if it does not wait. GONE_AT is when MQ reallocated it
from the route, and MOVED_AT is when it was last reallocated to it.

Source: SEMANTICS 8 ("Who waits"), P27, P40, P41.
"""

import re
import shlex
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, tzinfo
from enum import StrEnum
from functools import reduce
from operator import itemgetter
from typing import Any, Final

from pyspark.sql import Column
from pyspark.sql import functions as F

from clwl_spark.cli.screen.wording import on_qmgr
from clwl_spark.errors import UsageError
from clwl_spark.lakehouse.route.hops.replanning import replan_hops
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.time_ranges import TimeRanges
from clwl_spark.mq.text.lists import among
from clwl_spark.mq.text.plurals import counted
from clwl_spark.mq.vocabulary import (
    DAILY_HOPS,
    STATUS_TIERS,
    ObjectType,
    PlanKind,
    Reason,
    RouteSource,
    Via,
    reason_text,
)
from clwl_spark.routing.choice.recorded import parse_record
from clwl_spark.routing.paths.failure_findings import put_failures
from clwl_spark.routing.paths.findings import Finding
from clwl_spark.routing.paths.put_plans import PlannedPut, topic_string
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.rows import Row, group_by, pick, without_nulls
from clwl_spark.snapshots.catalog import lake_semantics
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.spark.frames import collect_dicts
from clwl_spark.tables import (
    CHANNEL_STATUS,
    HOPS,
    MESSAGES,
    OUTCOMES,
    REJECTED_MESSAGES,
    ROUTE_CANDIDATES,
    ROUTE_PLANS,
    Table,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import (
    EVIDENCE,
    HELD_MESSAGES,
    PREDICTED_PATH_ID,
    REACHED_AT,
    RECORDED_RESULTS,
    WAIT_CHANNEL,
    WAIT_END,
    Evidence,
    WaitEnd,
)
from clwl_spark.tables.hops import AT_QMGR, AT_SEQ, HOP
from clwl_spark.tables.timestamps import (
    format_micros,
    from_epoch_micros,
    optional_datetime,
    optional_timestamp,
    to_epoch_micros,
)
from clwl_spark.tables.waiting import DUPLICATE, MESSAGE_KEY, WaitingBy
from clwl_spark.time_options import TimeOption, option_micros, optional_micros
from clwl_spark.tools.explain.caveats import OBJECT_CHECKS, channels_serving_put, collect_caveats
from clwl_spark.tools.explain.wording import with_reasons
from clwl_spark.tools.explain_reallocation.explain import UnknownMessageError
from clwl_spark.tools.reallocate.account import (
    GONE_AT,
    HELD_UNTIL,
    describe_wait,
    follows_waits,
    routed_legs,
)
from clwl_spark.tools.reallocate.events import (
    ALL_WAIT,
    ChannelEvent,
    WaitingFilter,
    check_backlog,
    senders_frame,
    waiting_filters,
)
from clwl_spark.tools.reallocate.waiting import (
    FIRST_PUT_AT,
    MOVED_AT,
    PUT_AT,
    PUT_BY,
    PUT_TO,
    RANK,
    SENDER,
    XMITQ_ORDER,
    outcomes_on_channels,
    rank_newest_first,
    with_puts,
)
from clwl_spark.tools.where.message_keys import MessageKey, puts_with_key, read_keys
from clwl_spark.tools.where.own_values import (
    MSGID_BYTES,
    PutKey,
    own_message_id,
    puts_with_value,
    read_kept_values,
    stored_message_id,
)

_LAST_PUT_SEQ: Final = 2**63 - 1
MAX_OWN_MATCHES: Final = 10
"""A kept value, such as a region, can be on millions of messages. Only this many are located."""


@dataclass(frozen=True, slots=True)
class MessageQuery:
    """Identifies a message and the time at which to locate it. Times are in microseconds.

    Attributes:
        message_id: MQMD.MsgId; None = `qmgr` and `put_seq` identify the message.
        qmgr: the queue manager where it was put; None = any.
        since: messages put after this time are waiting; None = use the channel status.
        backlog: the last N messages are waiting; None = use the channel status.
        text: the identifier as it was given, which may be a key, the user's own ID or a kept value.
        put_time: tells apart the messages that share a put_seq; None = any.
        is_about_end: no option asks about a time or a backlog, so only stored waits count.
    """

    at: int
    message_id: bytes | None = None
    qmgr: str | None = None
    put_seq: int | None = None
    since: int | None = None
    backlog: int | None = None
    text: str = ""
    put_time: int | None = None
    is_about_end: bool = False

    @property
    def key(self) -> MessageKey | None:
        """The key that was given; None for any other identifier."""
        return MessageKey.parse(self.text)

    @property
    def is_exact(self) -> bool:
        """Whether it has the form of a key, of `QM:PUT_SEQ` or of a whole MsgId."""
        is_msgid = len(self.message_id or b"") == MSGID_BYTES
        return self.put_seq is not None or is_msgid or self.key is not None

    @property
    def condition(self) -> Column:
        """A Spark filter on the MsgId, queue manager and put_seq that identify the message."""
        tests = {c.MESSAGE_ID: self.message_id, c.QMGR: self.qmgr, c.PUT_SEQ: self.put_seq}
        # A queue manager by itself identifies no message, so such a query matches nothing.
        is_identified = self.message_id is not None or self.put_seq is not None
        condition = F.lit(is_identified)
        for name, value in without_nulls(tests).items():
            condition &= F.col(name) == F.lit(value)
        if self.put_time is not None:
            condition &= F.col(c.PUT_TIME) == F.lit(from_epoch_micros(self.put_time))
        return condition

    def __str__(self) -> str:
        """Format the identifier as `QM:PUT_SEQ`, as it was given, or as a hexadecimal MsgId."""
        if self.put_seq is not None:
            return f"{self.qmgr}:{self.put_seq}"
        return on_qmgr(self.text or (self.message_id or b"").hex().upper(), self.qmgr)


def make_message_query(
    message: str,
    qmgr: str | None,
    at: TimeOption | None,
    since: TimeOption | None,
    backlog: int | None,
    zone: tzinfo = UTC,
) -> MessageQuery:
    """Validate the options of `clwl where` and build the query; the time defaults to now."""
    if since is not None and backlog is not None:
        raise UsageError("--since and --backlog cannot be used together: specify only one")
    check_backlog(backlog)
    timestamp = to_epoch_micros(datetime.now(UTC)) if at is None else option_micros("--at", at)
    parsed = parse_message_identifier(message, timestamp, qmgr)
    return replace(
        parsed,
        since=optional_micros("--since", since, zone),
        backlog=backlog,
        is_about_end=(at, since, backlog) == (None, None, None),
    )


def parse_message_identifier(text: str, at: int, qmgr: str | None = None) -> MessageQuery:
    """Parse a key, `QM:PUT_SEQ`, a MsgId as applications print it, or a value of the user's own.

    Raises UsageError if the text is blank, or names a queue manager other than `qmgr`.
    """
    text = text.strip()
    # Surrogates stand for bytes of a command line argument that are not valid UTF-8.
    if not text or re.search("[\ud800-\udfff]", text):
        raise UsageError(
            f"{text!r} is not a valid message identifier: use a message ID, a value of a kept "
            "column, or the queue manager and sequence number (put_seq), such as QM1:17"
        )
    if MessageKey.parse(text):
        return MessageQuery(at, qmgr=qmgr, text=text)
    # JMS writes ID:414d..., amqsbcg X'414D...', and other programs 0x414D...
    printed = re.fullmatch(r"(?i)\s*(?:ID:|0x|X')([0-9a-f]{48})'?\s*", text)
    sequence = re.fullmatch(r"(?P<qmgr>.*):0*(?P<put_seq>\d{1,19})", text)
    if sequence and not printed and int(sequence["put_seq"]) <= _LAST_PUT_SEQ:
        named = sequence["qmgr"]
        if qmgr not in (None, named):
            raise UsageError(
                f"{text} refers to queue manager {named}, but --qmgr is {qmgr}: omit --qmgr"
            )
        return MessageQuery(at, qmgr=named, put_seq=int(sequence["put_seq"]), text=text)
    return MessageQuery(at, message_id=stored_message_id(text), qmgr=qmgr, text=text)


class MessageState(StrEnum):
    """The progress of a message, or of one copy of it, on one queue manager."""

    WAITS = "WAITS"
    SENT = "SENT"
    ARRIVED = "ARRIVED"
    ON_XMITQ = "ON_XMITQ"
    FAILED = "FAILED"
    NOT_YET = "NOT_YET"
    NOT_PUT_YET = "NOT_PUT_YET"
    REJECTED = "REJECTED"
    NOT_ROUTED = "NOT_ROUTED"
    NO_SUBSCRIBER = "NO_SUBSCRIBER"
    UNKNOWN = "UNKNOWN"


_DEPARTED: Final = frozenset({MessageState.SENT, MessageState.ON_XMITQ})
_IN_TRANSIT: Final = _DEPARTED | {MessageState.WAITS, MessageState.NOT_YET}


@dataclass(frozen=True, slots=True)
class MessageMove:
    """A message's last reallocation (in microseconds), and its original destination and channel."""

    at: int
    qmgr: str
    channel: str | None


@dataclass(frozen=True, slots=True)
class MessageHop:
    """The state of a message on one queue manager of its path.

    Attributes:
        number: 1 = where it was put.
        row: its outcome there, with its current channel and xmitq.
        routes: the routes that it was chosen from.
        rank: its position from the end of its channel's messages, if a backlog count applies.
        channel_total: the number of those messages in the lake.
        topic: the topic string, if the put publishes, also through an alias.
        causes: why its put failed.
        notes: remarks about the objects on its route.
        warnings: reasons why MQ may have treated it differently.
        wait: what the lake's own account says about its wait here.
        statuses: those of its channel in the snapshot of this hop; empty = none was captured.
        candidates: every destination that it had, each with the rule that removed it, if any.
    """

    number: int
    row: Mapping[str, Any]
    state: MessageState
    routes: Sequence[Mapping[str, Any]] = ()
    moved: MessageMove | None = None
    waits: WaitingFilter = ALL_WAIT
    rank: int | None = None
    channel_total: int = 0
    topic: str | None = None
    causes: Sequence[Finding] = ()
    notes: Sequence[str] = ()
    warnings: Sequence[str] = ()
    wait: str = ""
    statuses: Sequence[str] = ()
    candidates: Sequence[Row] = ()

    @property
    def topic_string(self) -> str | None:
        """The topic string that the message is published to; None for a put to a queue."""
        is_topic = self.row[c.OBJECT_TYPE] == ObjectType.TOPIC
        return self.row[c.OBJECT_NAME] if is_topic else self.topic


def summarize_hops(hops: Sequence[MessageHop]) -> str:
    """Return one sentence that says where the message is, or where its copies are."""
    # Keep only the hops where the message, or a copy of it, is now.
    current = [
        hop
        for hop in hops
        if hop.state != MessageState.NOT_YET and not _continues_at_next_hop(hop, hops)
    ]
    clauses = list(dict.fromkeys(_state_text(hop) for hop in current))
    first = current[0]
    # ON_XMITQ means that it is not known whether a non-cluster channel has sent the message. The
    # later hops then say where it is if it was sent, and are not copies.
    may_continue = first.state == MessageState.ON_XMITQ and first.number < current[-1].number
    if may_continue or len(clauses) == 1:
        sentence = "; if so, ".join(clauses)
        return f"{sentence[0].upper()}{sentence[1:]}."
    return f"Its {len(current)} copies: {'; '.join(clauses)}."


def _continues_at_next_hop(hop: MessageHop, hops: Sequence[MessageHop]) -> bool:
    """Return whether the message has left this hop for a later one that is also in `hops`.

    That later hop then says where the message is now.
    """
    was_sent = hop.state == MessageState.SENT
    return was_sent and any(
        other.number == hop.number + 1 and _is_reached_from(dict(other.row), [hop], _DEPARTED)
        for other in hops
    )


def _state_text(hop: MessageHop) -> str:
    row = hop.row
    if hop.state == MessageState.WAITS:
        channel = row[c.CHANNEL] or row[WAIT_CHANNEL]
        awaited = f" for channel {channel}" if channel else ", which no channel serves"
        return f"it is waiting on {row[c.XMITQ]} at {row[c.QMGR]}{awaited}"
    if hop.state == MessageState.ARRIVED:
        return f"it is {_local_target_text(hop)} at {row[c.QMGR]}, unless it has been consumed"
    if hop.state == MessageState.ON_XMITQ:
        return f"it is on {row[c.XMITQ]} at {row[c.QMGR]}, or was sent by that queue's channel"
    if hop.state == MessageState.FAILED:
        return _failure_text(hop)
    if hop.state == MessageState.NOT_PUT_YET:
        return "it had not been put yet"
    topic = hop.topic_string
    target = row[c.DEST_OBJECT] if topic is None else f"its subscribers to {topic}"
    return f"it was sent to {row[c.DEST_QMGR]}, for {target}"


def _failure_text(hop: MessageHop) -> str:
    row = hop.row
    text = f"its put on {row[c.QMGR]} failed with {reason_text(row[c.REASON])}"
    consequence = hop.causes[0].consequence if hop.causes else ""
    return f"{text}; {consequence}" if consequence else text


def _local_target_text(hop: MessageHop) -> str:
    if hop.topic_string is not None:
        return f"with the subscribers to {hop.topic_string}"
    return f"on the queue {hop.row[c.DEST_OBJECT]}"


def _describe_route(hop: MessageHop) -> str:
    row = hop.row
    if row[c.REASON] != 0:
        return f"fails with {reason_text(row[c.REASON])}"
    if row[c.IS_LOCAL]:
        return f"stays here, {_local_target_text(hop)}{_route_count_text(hop)}"
    if not row[c.CHANNEL]:
        return f"to transmission queue {row[c.XMITQ]}, without workload balancing"
    return f"to {row[c.DEST_QMGR]} via {row[c.CHANNEL]} on {row[c.XMITQ]}{_route_count_text(hop)}"


def _route_count_text(hop: MessageHop) -> str:
    """Return a suffix that says how a hop's route was chosen, such as ", one of 3 routes".

    A publication makes a choice for each copy, so its routes are not counted.
    """
    if hop.row.get(c.ROUTE_SOURCE) == RouteSource.RECORDED:
        return ", as MQ recorded"
    if hop.row[c.BOUND]:
        return ", bound by an earlier message"
    count = 0 if hop.topic_string is not None else len(hop.routes)
    return {0: "", 1: ", the only route"}.get(count, f", one of {count} routes")


def _describe_move(move: MessageMove, row: Mapping[str, Any]) -> str:
    at = format_micros(move.at)
    if (move.qmgr, move.channel) == (row[c.DEST_QMGR], row[c.CHANNEL]):
        return f"reallocated at {at} to the same route"
    by = f" via {move.channel}" if move.channel else ""
    return f"reallocated at {at}, originally routed to {move.qmgr}{by}"


def _explain_state(hop: MessageHop) -> str:
    if hop.state in _STATE_EXPLANATIONS:
        return _STATE_EXPLANATIONS[hop.state]
    if hop.state == MessageState.FAILED:
        causes = f": {hop.causes[0].summary}" if hop.causes else ""
        return f"the put failed with {reason_text(hop.row[c.REASON])}{causes}"

    before = "" if hop.moved is None else f"{_describe_move(hop.moved, hop.row)}; "
    if hop.state == MessageState.ARRIVED:
        return f"{before}its route ends here"
    # The state is WAITS or SENT. The lake's stored wait explains it, or else the channel's backlog.
    return before + (hop.wait or _explain_backlog(hop))


_STATE_EXPLANATIONS = {
    MessageState.ON_XMITQ: "it is unknown whether that queue's channel has sent it",
    MessageState.NOT_YET: "it has not arrived here yet; this is its predicted route from here",
    MessageState.NOT_PUT_YET: "it was put or reallocated after the requested time",
}


def _explain_backlog(hop: MessageHop) -> str:
    """Explain from the channel's backlog why the message is waiting or has been sent.

    `hop.waits` says which of the channel's messages are unsent: those with a wait stored in the
    lake, the `last` few, or those put from `put_from` on. `by` says whether an option or the
    channel's status is the source.
    """
    waits = hop.waits
    channel = hop.row[c.CHANNEL]
    if waits.is_stored and not hop.moved:
        return f"it is not among the messages that wait for {channel}"
    if waits.last is not None:
        return _explain_by_count(hop, waits.last)
    if waits.put_from is not None:
        return _explain_by_time(hop, waits.put_from)
    snapshot_id = hop.row[c.SNAPSHOT_ID]
    if not hop.statuses:
        return f"snapshot {snapshot_id} has no status of {channel}, so it is assumed to run"
    best = min(hop.statuses, key=lambda status: STATUS_TIERS.get(status, 1))
    text = f"{channel} was {best} in snapshot {snapshot_id}"
    is_up = STATUS_TIERS.get(best, 1) == 1
    return text if is_up else f"{text}, but it has no backlog at the requested time"


def _explain_by_count(hop: MessageHop, unsent: int) -> str:
    if hop.waits.by == WaitingBy.BACKLOG:
        backlog = f"the last {counted(unsent, 'message is', 'messages are')} waiting"
    else:
        backlog = f"{hop.row[c.CHANNEL]} had {counted(unsent, 'message')} left to send"
    text = f"{backlog}, and this one is number {hop.rank:,} from the end"
    if unsent > hop.channel_total:
        text += f"; the lake has only {hop.channel_total:,} of them"
    return text


def _explain_by_time(hop: MessageHop, put_from: int) -> str:
    since = format_micros(put_from)
    if hop.waits.by == WaitingBy.SINCE:
        backlog = f"messages put since {since} are waiting"
    else:
        backlog = f"{hop.row[c.CHANNEL]} has been down since {since}"
    was_put = "at or after that time" if hop.state == MessageState.WAITS else "before that"
    return f"{backlog}, and this one was put {was_put}"


_KEY: Final = (c.QMGR, c.PUT_SEQ, c.MESSAGE_ID)


def _merge_stored_hops(lake: Lake, legs: Sequence[Row]) -> list[Row]:
    """Return the later hops that were predicted for a message but are not among its `legs`.

    They come from the table `hops`, and get the columns of a leg. As a side effect, a leg that
    lacks its sequence number on its queue manager (AT_SEQ) gets it from that table.
    """
    put = legs[0]
    reached = {(leg[HOP], leg[c.QMGR]): leg for leg in legs}
    stored = lake.read_or_empty(HOPS.name).where(_is_row_of(put) & (F.col(HOP) > 1))
    unreached = []
    for hop in stored.orderBy(HOP, AT_QMGR, AT_SEQ, c.DEST_QMGR, c.CHANNEL).collect():
        leg = reached.get((hop[HOP], hop[AT_QMGR]))
        if leg:
            leg[AT_SEQ] = leg[AT_SEQ] or hop[AT_SEQ]
        else:
            as_leg = {c.QMGR: hop[AT_QMGR], PUT_AT: put[FIRST_PUT_AT]}
            unreached.append(dict.fromkeys(put) | hop.asDict() | as_leg)
    return unreached


def _as_of(legs: Sequence[Row], at: int) -> list[Row]:
    """Return the legs that a message is on at the time `at`.

    If a leg began when MQ reallocated the message, it is also updated in place: MOVED_AT gets the
    time of the move, and PUT_TO and PUT_BY the destination and channel that the message left.
    """
    # These are the legs that MQ moved the message from, by hop, queue manager and time of the move.
    abandoned = {(leg[HOP], leg[c.QMGR], leg[GONE_AT]): leg for leg in legs if leg[GONE_AT]}
    current = [leg for leg in legs if _applies_at(leg, at)]
    for leg in current:
        previous = abandoned.get((leg[HOP], leg[c.QMGR], leg[REACHED_AT]))
        if previous:
            leg.update(
                {MOVED_AT: previous[GONE_AT], PUT_TO: previous[PUT_TO], PUT_BY: previous[PUT_BY]}
            )
    return current


def _applies_at(leg: Row, at: int) -> bool:
    """Return whether a message is on a leg at a time. A null leaves that end of its time open."""
    has_begun = not leg[REACHED_AT] or leg[REACHED_AT] <= at
    has_ended = bool(leg[GONE_AT]) and leg[GONE_AT] <= at
    return has_begun and not has_ended


def _is_row_of(put: Row) -> Column:
    """Return a filter for the rows with a put's qmgr, put_seq, message_id and put_time."""
    values = pick(put, _KEY) | {c.PUT_TIME: put[c.PUT_TIME].astimezone(UTC)}
    tests = (F.col(name).eqNullSafe(F.lit(value)) for name, value in values.items())
    return reduce(Column.__and__, tests)


def _is_reached_from(
    row: Row, before: Iterable[MessageHop], states: Collection[MessageState]
) -> bool:
    """Return whether a previous hop may lead to the queue manager of the leg `row`.

    Only the hops in `before` whose state is in `states` count. A hop without a cluster channel
    matches any queue manager, because its row does not show where its channel leads.
    """
    return any(
        not hop.row[c.CHANNEL] or hop.row[c.DEST_QMGR] == row[c.QMGR]
        for hop in before
        if hop.state in states
    )


_ROUTE_COLUMNS: Final = (c.DEST_QMGR, c.CHANNEL, c.CLWLWGHT)
_CANDIDATE_COLUMNS: Final = (*_ROUTE_COLUMNS, c.IS_LOCAL, c.STATUS, c.ELIMINATED_BY)
_PUT_COLUMNS: Final = (c.MESSAGE_ID, c.PUT_TIME, c.OBJECT_TYPE, c.OBJECT_NAME, c.OBJECT_QMGR)


def locate_messages(lake: Lake, wanted: MessageQuery, rule_set: RuleSet | None = None) -> list[Row]:
    """Find where each message that matches an identifier is, as JSON with its state and hops.

    Later hops are planned with the given rules; the default is the lake's, without a workload exit.

    Raises:
        UnknownMessageError: the lake has no such message.
        UnknownEventError: a channel status is needed, and no snapshot is in force yet.
    """
    rule_set = rule_set or RuleSet(lake_semantics(lake))
    documents = [] if wanted.key else _locate(lake, wanted, rule_set)
    not_listed = 0
    is_identified = bool(documents) and wanted.is_exact
    # 1001 can be one message's ID and another's order number, so both are looked for.
    if wanted.text and not is_identified:
        queries, not_listed = _queries_for_value(lake, wanted)
        for query in queries:
            if not _is_listed(query, documents):
                documents += _locate(lake, query, rule_set)
    if wanted.key:
        # Messages that tie in their number, time and ID are located together.
        documents = [document for document in documents if document["key"] == str(wanted.key)]
    if wanted.key and not documents:
        raise UnknownMessageError(
            f"the message {wanted} is gone: {lake.root} has no such put. A rerun has corrected or "
            "removed it, or its period was unloaded. Search for its message ID or a kept value"
        )
    if not documents:
        raise UnknownMessageError(
            f"no message {wanted} in {lake.root}, among either the loaded, routed or rejected "
            "messages. Check the identifier, or load and route the message first"
        )
    documents.sort(key=lambda document: (document[c.QMGR] or "", document[c.PUT_SEQ] or 0))
    return [document | {"more_matches": not_listed} for document in documents]


def _locate(lake: Lake, query: MessageQuery, rule_set: RuleSet) -> list[Row]:
    """Locate the messages with a MsgId or put_seq.

    The `messages` table does not record what was routed, so it is searched only if no routed or
    rejected message matches.
    """
    # SENDER is where the message was first put. A leg's `qmgr` is that of its hop.
    message_of = itemgetter(SENDER, c.PUT_SEQ, c.MESSAGE_ID, c.PUT_TIME)
    routed = group_by(_read_legs(lake, query), message_of).values()
    documents = [_message_document(_HopLocator(lake, query, rule_set), legs) for legs in routed]
    documents += _rejected_documents(lake, query)
    return documents or _unrouted_documents(lake, query)


def _queries_for_value(lake: Lake, wanted: MessageQuery) -> tuple[list[MessageQuery], int]:
    """Find the puts whose key, own message ID or kept column has the value that the user gave.

    Returns a query for each of the latest few, and the number of further matches.
    """
    puts = puts_with_key(lake, wanted.key) if wanted.key else puts_with_value(lake, wanted.text)
    # Filter only by --qmgr. If put_seq is set, `qmgr` was parsed from a value such as ORD:17, which
    # only looks like `QM:PUT_SEQ`.
    if wanted.qmgr and wanted.put_seq is None:
        puts = puts.where(F.col(c.QMGR) == wanted.qmgr)
    latest = puts.select(*_KEY, c.PUT_TIME).orderBy(F.desc(c.PUT_TIME), *_KEY)
    keys = [PutKey.of(row.asDict()) for row in latest.limit(MAX_OWN_MATCHES).collect()]
    queries = [replace(wanted, **key._asdict()) for key in keys]
    total = puts.count() if len(keys) == MAX_OWN_MATCHES else len(keys)
    return queries, total - len(keys)


def _is_listed(query: MessageQuery, documents: Iterable[Row]) -> bool:
    """Return whether a result already describes the message that a query identifies."""
    message_id = query.message_id and query.message_id.hex().upper()
    put_time = optional_timestamp(optional_datetime(query.put_time))
    key = (query.qmgr, query.put_seq, message_id, put_time)
    return key in map(itemgetter(*_KEY, c.PUT_TIME), documents)


def _read_legs(lake: Lake, query: MessageQuery) -> list[Row]:
    # Every routed message has a row in `outcomes`, so this cheap test can save the larger query.
    if lake.read_or_empty(OUTCOMES.name).where(query.condition).isEmpty():
        return []
    legs = with_puts(lake, routed_legs(lake, query.condition, with_copies=False))
    # XMITQ_ORDER starts with `turn`, a column that these rows do not have.
    return collect_dicts(legs.orderBy(HOP, c.QMGR, *XMITQ_ORDER[1:]))


def _message_document(locator: "_HopLocator", legs: Sequence[Row]) -> Row:
    lake = locator.lake
    query = locator.query
    # PREDICTED_PATH_ID is set only if MQ's records changed the message's path.
    is_corrected = _value_of(lake, HELD_MESSAGES, PREDICTED_PATH_ID, legs[0]) is not None
    rows = _as_of(legs, query.at)
    # The hops that it has not reached show where its route leads, unless it has left that path.
    if not (is_corrected or any(leg[REACHED_AT] for leg in rows)):
        rows += _merge_stored_hops(lake, rows)
    by_hop = group_by(sorted(rows, key=itemgetter(HOP)), itemgetter(HOP))
    put = by_hop[1][0]

    # Locate it hop by hop, on only those legs that the hop before them leads to.
    latest = [locator.locate(1, leg) for leg in by_hop.pop(1)]
    hops = list(latest)
    for number, later_legs in by_hop.items():
        reached = [leg for leg in later_legs if _is_reached_from(leg, latest, _IN_TRANSIT)]
        latest = [locator.locate(number, leg, latest) for leg in reached]
        hops += latest

    record = _value_of(lake, MESSAGES, c.RECORDED_ROUTE, put)
    recorded = [hop._asdict() for hop in parse_record(record or "")]
    states = among(_STATES_BY_URGENCY, {hop.state for hop in hops})
    return {
        **_put_fields(lake, put),
        "at": format_micros(query.at),
        "state": next(iter(states), MessageState.NOT_PUT_YET).value,
        "summary": summarize_hops(hops),
        EVIDENCE: _value_of(lake, RECORDED_RESULTS, EVIDENCE, put) or Evidence.PREDICTED.value,
        c.RECORDED_ROUTE: recorded,
        "differs_from_record": _differs_from_record(hops, recorded),
        "hops": [_hop_document(hop) for hop in hops],
    }


def _value_of(lake: Lake, table: Table, column: str, put: Row) -> Any:  # noqa: ANN401
    time = to_epoch_micros(put[c.PUT_TIME].astimezone(UTC))
    rows = lake.read_times(table.name, TimeRanges.of([(time, time + 1)]))
    return rows.where(_is_row_of(put)).agg(F.max(column)).collect()[0][0]


def _differs_from_record(hops: Sequence[MessageHop], recorded: Sequence[Row]) -> bool:
    """Return whether MQ chose another candidate than routing did, on any hop.

    `recorded` has the choices that MQ recorded. For a message that was reallocated, its original
    route is compared.
    """
    taken = {
        (hop.row[c.QMGR], hop.moved.qmgr if hop.moved else hop.row[c.DEST_QMGR]) for hop in hops
    }
    possible = {(hop.row[c.QMGR], row[c.DEST_QMGR]) for hop in hops for row in hop.candidates}
    not_taken = possible - taken
    return any((record[c.QMGR], record[c.DEST_QMGR]) in not_taken for record in recorded)


def _put_fields(lake: Lake, row: Row) -> Row:
    key = PutKey.of(row)
    (kept,) = read_kept_values(lake, [key])
    (lasting_key,) = read_keys(lake, [key])
    return {
        "key": lasting_key,
        c.QMGR: row[c.QMGR],
        c.PUT_SEQ: row[c.PUT_SEQ],
        c.MESSAGE_ID: None if key.message_id is None else key.message_id.hex().upper(),
        "own_message_id": own_message_id(key.message_id),
        "kept": kept,
        c.PUT_TIME: optional_timestamp(row[c.PUT_TIME]),
        **pick(row, (c.OBJECT_TYPE, c.OBJECT_NAME, c.OBJECT_QMGR)),
    }


def _hop_document(hop: MessageHop) -> Row:
    names = (
        c.QMGR, c.PUT_SEQ, c.OBJECT_NAME, c.OBJECT_QMGR, c.SNAPSHOT_ID, c.REASON, c.DEST_QMGR,
        c.DEST_OBJECT, c.CHANNEL, c.CLUSTER, c.XMITQ, c.IS_LOCAL, c.BOUND,
    )  # fmt: skip
    route = pick(hop.row, names)
    if hop.number > 1 and AT_SEQ in hop.row:  # A later hop has its own number where it is put.
        route[c.PUT_SEQ] = hop.row[AT_SEQ]
    move = hop.moved
    return {
        HOP: hop.number,
        **route,
        c.ROUTE_SOURCE: hop.row.get(c.ROUTE_SOURCE) or RouteSource.SIMULATED.value,
        "chosen_from": list(map(dict, hop.routes)),
        "candidates": list(hop.candidates),
        MOVED_AT: format_micros(move.at) if move else None,
        "moved_from": {c.DEST_QMGR: move.qmgr, c.CHANNEL: move.channel} if move else None,
        "way": _describe_route(hop),
        "state": hop.state.value,
        "why": _explain_state(hop),
        "causes": [cause.to_put_json() for cause in hop.causes],
        "notes": list(hop.notes),
        "warnings": list(hop.warnings),
    }


_STATES_BY_URGENCY: Final = (
    MessageState.WAITS,
    MessageState.FAILED,
    MessageState.ON_XMITQ,
    MessageState.ARRIVED,
    MessageState.SENT,
)


@dataclass(slots=True)
class _HopLocator:
    """Determines one message's state on each queue manager of its path, in hop order.

    `waits` caches which messages are unsent, by queue manager and channel. `sent` has the puts of
    the hops so far, each with the queue manager that it leads to.
    """

    lake: Lake
    query: MessageQuery
    rules: RuleSet
    waits: dict[tuple[str, str], WaitingFilter] = field(default_factory=dict)
    snapshots: dict[str, Snapshot] = field(default_factory=dict)
    sent: list[tuple[PlannedPut, str | None]] = field(default_factory=list)

    def locate(self, number: int, row: Row, before: Sequence[MessageHop] = ()) -> MessageHop:
        """Return a message's state, such as waiting, sent or failed, at one hop of its path.

        `number` counts the hops from 1, `row` is the hop's leg, and `before` has the previous hop's
        results.
        """
        if number == 1:
            plans = self.lake.rows(ROUTE_PLANS.name, c.PLAN_ID, [row[c.PLAN_ID]])
            candidates = self.lake.rows(ROUTE_CANDIDATES.name, c.PLAN_ID, [row[c.PLAN_ID]])
        else:
            (again,) = replan_hops(self.lake, [row], self.rules)
            plans, candidates = ([again.plan], list(again.candidates)) if again else ([], [])

        routes = _surviving_routes(candidates, row)
        move = (
            None if row[MOVED_AT] is None else MessageMove(row[MOVED_AT], row[PUT_TO], row[PUT_BY])
        )
        hop = MessageHop(number, row, MessageState.ARRIVED, routes, move)
        if plans:
            hop = replace(hop, candidates=self._verdicts(plans[0], candidates))
            hop = self._with_diagnosis(hop, plans[0], candidates)
        if number > 1 and not _is_reached_from(row, before, _DEPARTED):
            return replace(hop, state=MessageState.NOT_YET)
        if row[PUT_AT] is not None and row[PUT_AT] > self.query.at:
            return replace(hop, state=MessageState.NOT_PUT_YET)
        if row[c.REASON] != 0:
            return replace(hop, state=MessageState.FAILED)
        if row[c.IS_LOCAL]:
            return hop
        return self._with_queue_state(hop)

    def _verdicts(self, plan: Row, candidates: Sequence[Row]) -> list[Row]:
        """Return a put's candidates, each with `why` it was eliminated. The routes come first."""
        verdicts = with_reasons(
            candidates, _CANDIDATE_COLUMNS, plan[c.QMGR], plan[c.VIA], self.rules.algorithm
        )
        return sorted(
            verdicts, key=lambda row: (bool(row["why"]), row[c.DEST_QMGR], row[c.CHANNEL] or "")
        )

    def _with_queue_state(self, hop: MessageHop) -> MessageHop:
        row = hop.row
        at = self.query.at
        # The message was refused because the transmission queue was full.
        if row[WAIT_END] == WaitEnd.REFUSED:
            return replace(
                hop, state=MessageState.FAILED, row={**row, c.REASON: Reason.Q_FULL.value}
            )
        # The lake's stored wait decides, unless --since or --backlog overrides it.
        has_options = row[c.CHANNEL] and (self.query.since, self.query.backlog) != (None, None)
        if row[HELD_UNTIL] and not has_options:
            state = MessageState.WAITS if at <= row[HELD_UNTIL] else MessageState.SENT
            return replace(hop, state=state, wait=describe_wait(dict(row), at))
        return (
            self._with_channel_state(hop)
            if row[c.CHANNEL]
            else replace(hop, state=MessageState.ON_XMITQ)
        )

    def _with_diagnosis(self, hop: MessageHop, plan: Row, candidates: list[Row]) -> MessageHop:
        row = hop.row
        snapshot = self.snapshots.setdefault(
            plan[c.SNAPSHOT_ID], Snapshot.of(self.lake, plan[c.SNAPSHOT_ID])
        )
        statuses = snapshot.grouped(CHANNEL_STATUS, row[c.QMGR], c.CHANNEL).get(row[c.CHANNEL], [])
        known = [status[c.STATUS] for status in statuses if status[c.STATUS]]
        hop = replace(hop, topic=topic_string(plan), statuses=known)
        # The snapshot may have been dropped since: its missing rows would suggest false causes.
        if not (snapshot.qmgr(row[c.QMGR]) or snapshot.clusters(row[c.QMGR])):
            return hop
        put = self._planned_put(hop, snapshot, plan, candidates)
        self.sent.append((put, row[c.DEST_QMGR]))
        notes, warnings = collect_caveats([put], OBJECT_CHECKS)
        causes = [failure for failure in put_failures(put) if failure.reason == row[c.REASON]]
        return replace(hop, causes=causes, notes=notes, warnings=warnings)

    def _planned_put(
        self, hop: MessageHop, snapshot: Snapshot, plan: Row, candidates: list[Row]
    ) -> PlannedPut:
        row = hop.row
        has_route = row[c.CHANNEL] or row[c.IS_LOCAL]
        before = [earlier for earlier, to in self.sent if to == row[c.QMGR]]
        channels = [route[c.CHANNEL] for put in before for route in put.routes]
        for put in before:
            channels += channels_serving_put(put)
        return PlannedPut(
            snapshot,
            plan,
            candidates,
            routes=[dict(row)] if has_route else [],
            has_arrived=hop.number > 1 or plan[c.VIA] == Via.CLUSTER,
            channels=channels,
            # The previous hop named this queue manager, unless it chose it as a queue's host.
            is_addressed=bool(before) and before[-1].plan[c.KIND] != PlanKind.QUEUE,
        )

    def _with_channel_state(self, hop: MessageHop) -> MessageHop:
        """Return the hop with the state WAITS or SENT, according to its channel's backlog.

        The backlog is the last N messages, or those put from some time on, or all of them. If no
        backlog is known, the message counts as sent.
        """
        waits = self._waiting_filter(hop.row[c.QMGR], hop.row[c.CHANNEL])
        # A backlog in a status is that of one moment, and the message has no stored wait.
        if waits.is_known and self.query.is_about_end and follows_waits(self.lake):
            waits = replace(waits, is_stored=True)
        hop = replace(hop, waits=waits)
        is_unsent = waits.is_known
        # If the lake's stored waits decide, this message was sent: `_with_queue_state` has already
        # dealt with any that has such a wait.
        # A hop that was only added from the table `hops` has no MESSAGE_KEY, and is in no backlog.
        if waits.is_stored or hop.row[MESSAGE_KEY] is None:
            is_unsent = False
        elif waits.last is not None:
            rank, total = self._backlog_rank(hop)
            hop = replace(hop, rank=rank, channel_total=total)
            is_unsent = rank <= waits.last
        elif waits.put_from is not None:
            is_unsent = hop.row[PUT_AT] >= waits.put_from
        return replace(hop, state=MessageState.WAITS if is_unsent else MessageState.SENT)

    def _waiting_filter(self, qmgr: str, channel: str) -> WaitingFilter:
        """Return which messages would be waiting if a channel stopped at the requested time."""
        if (qmgr, channel) not in self.waits:
            query = self.query
            event = ChannelEvent(qmgr, channel, "STOPPED", query.at, query.since, query.backlog)
            (self.waits[qmgr, channel],) = waiting_filters(self.lake, [event])
        return self.waits[qmgr, channel]

    def _backlog_rank(self, hop: MessageHop) -> tuple[int, int]:
        """Return a message's position from the end of its channel's messages, and their count."""
        row = hop.row
        at = self.query.at
        channel = senders_frame(self.lake.spark, [(row[c.QMGR], row[c.CHANNEL])])
        rows = outcomes_on_channels(self.lake, channel, at).where(F.col(PUT_AT) <= at)
        is_message = F.col(c.PUT_SEQ) == row[c.PUT_SEQ]
        is_message &= F.col(MESSAGE_KEY) == row[MESSAGE_KEY]
        # DUPLICATE numbers identical messages. They are interchangeable, so the lowest rank among
        # those up to this one's number is taken.
        is_message &= F.col(DUPLICATE) <= row[DUPLICATE]
        ranked = rank_newest_first(rows, at)
        totals = ranked.agg(F.min(F.when(is_message, F.col(RANK))), F.count("*"))
        rank, total = totals.collect()[0]
        return int(rank), int(total)


def _surviving_routes(candidates: Sequence[Row], row: Row) -> list[Row]:
    """Return the routes that workload balancing chose from for a message or publication copy."""
    if not row[c.CHANNEL] and not row[c.IS_LOCAL]:
        return []
    routes = sorted(
        (candidate for candidate in candidates if candidate[c.ELIMINATED_BY] is None),
        key=itemgetter(*_ROUTE_COLUMNS),
    )
    # Each copy of a publication is a choice of its own. Find the one that this leg belongs to.
    choice = next(
        (route[c.CHOICE] for route in routes if route[c.DEST_QMGR] == row[c.DEST_QMGR]), 0
    )
    return [pick(route, _ROUTE_COLUMNS) for route in routes if route[c.CHOICE] == choice]


def _rejected_documents(lake: Lake, query: MessageQuery) -> list[Row]:
    rejected = lake.read_or_empty(REJECTED_MESSAGES.name).where(query.condition)
    return [
        _document_without_hops(
            lake, row.asDict(), MessageState.REJECTED, f"It was rejected: {row[c.ERROR]}."
        )
        for row in rejected.orderBy(*_PUT_COLUMNS, c.ERROR).collect()
    ]


def _unrouted_documents(lake: Lake, query: MessageQuery) -> list[Row]:
    messages = lake.read_or_empty(MESSAGES.name).where(query.condition)
    route = shlex.join(["clwl", "route", lake.option, lake.root, "--hops", str(DAILY_HOPS)])
    sentence = f"It is in the messages table but has not been routed yet. Run `{route}`."
    rows = messages.orderBy(*_PUT_COLUMNS).collect()
    return [
        _document_without_hops(lake, row.asDict(), MessageState.NOT_ROUTED, sentence)
        for row in rows
    ]


def _document_without_hops(lake: Lake, row: Row, state: MessageState, sentence: str) -> Row:
    put = _put_fields(lake, row)
    return {**put, "at": None, "state": state.value, "summary": sentence, "hops": []}
