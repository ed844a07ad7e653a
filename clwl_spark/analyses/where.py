"""Locate a routed message at a given time."""

import re
import shlex
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from datetime import UTC, datetime
from enum import StrEnum
from functools import reduce
from operator import and_, itemgetter
from typing import Any, Final

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.analyses.explain.caveats import OBJECT_CHECKS, caveats_of, sender_channels
from clwl_spark.analyses.reallocate.events import (
    ALL_WAIT,
    ChannelEvent,
    WhoWaits,
    check_backlog,
    senders_frame,
    who_waits_at,
)
from clwl_spark.analyses.reallocate.explain import UnknownMessageError
from clwl_spark.analyses.reallocate.waiting import (
    MOVED_AT,
    ORDER,
    PUT_AT,
    PUT_BY,
    PUT_TO,
    RANK,
    from_the_end,
    outcomes_now,
    waiting_outcomes,
)
from clwl_spark.errors import UsageError
from clwl_spark.mq.vocabulary import Edition, ObjectType, PlanKind, Via, reason_text
from clwl_spark.paths.causes import Cause, causes_of
from clwl_spark.paths.put_plans import PlannedPut, topic_string
from clwl_spark.pipeline.hops.dispositions import DispositionCounts, count_dispositions, replanned
from clwl_spark.pipeline.hops.migration import lake_at
from clwl_spark.planning.plans import RuleSet
from clwl_spark.routing.hops import paths_by_snapshot, unpacked
from clwl_spark.rows import Row
from clwl_spark.snapshots.catalog import semantics_of
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.store.lake import Lake
from clwl_spark.tables import (
    HOPS,
    MESSAGES,
    OUTCOMES,
    REJECTED_MESSAGES,
    ROUTE_CANDIDATES,
    ROUTE_PLANS,
)
from clwl_spark.tables import analyses as w
from clwl_spark.tables import columns as c
from clwl_spark.tables.analyses import WaitingBy
from clwl_spark.tables.hops import AT_QMGR, AT_SEQ, HOP
from clwl_spark.tables.timestamps import micros, moment_at, moment_text
from clwl_spark.time_options import Moment, micros_if, micros_of

# MERGED message_query:
# Which message is asked for, and at which moment.


_LAST_PUT_SEQ: Final = 2**63 - 1


@dataclass(frozen=True, slots=True)
class MessageQuery:
    """Which message, and when.

    Attributes:
        at: the moment that is asked about, in microseconds.
        message_id: MQMD.MsgId; None = `qmgr` and `put_seq` name it.
        qmgr: the queue manager where it was put; None = any.
        put_seq: its number there.
        since: those put after it wait, in microseconds; None = the channel's status tells.
        backlog: the last so many wait; None = the channel's status tells.
    """

    at: int
    message_id: bytes | None = None
    qmgr: str | None = None
    put_seq: int | None = None
    since: int | None = None
    backlog: int | None = None

    @property
    def condition(self) -> Column:
        """What a table's row of the message fulfils."""
        tests = {c.MESSAGE_ID: self.message_id, c.QMGR: self.qmgr, c.PUT_SEQ: self.put_seq}
        condition = F.lit(True)
        for name, value in tests.items():
            if value is not None:
                condition = condition & (F.col(name) == F.lit(value))
        return condition

    def __str__(self) -> str:
        """As a reader names it."""
        if self.message_id is None:
            return f"{self.qmgr}:{self.put_seq}"
        return self.message_id.hex().upper() + (f" on {self.qmgr}" if self.qmgr else "")


def wanted_of(
    message: str, qmgr: str | None, at: Moment | None, since: Moment | None, backlog: int | None
) -> MessageQuery:
    """What is asked for.

    Raises:
        UsageError: no message is named, a moment is none, or both `since` and `backlog` are given.
    """
    if since is not None and backlog is not None:
        raise UsageError("--since and --backlog cannot be used together: specify only one")
    check_backlog(backlog)
    moment = micros(datetime.now(UTC)) if at is None else micros_of("--at", at)
    named = wanted_message(message, moment, qmgr)
    begin = micros_if("--since", since)
    return MessageQuery(moment, named.message_id, named.qmgr, named.put_seq, begin, backlog)


def wanted_message(text: str, at: int, qmgr: str | None = None) -> MessageQuery:
    """The message that a text names: `QM:PUT_SEQ`, or a message ID as applications print it.

    Raises:
        UsageError: it is neither, or names another queue manager than `qmgr`.
    """
    # JMS writes ID:414d..., amqsbcg X'414D...', and other programs 0x414D...
    printed = re.fullmatch(r"(?i)\s*(?:ID:|0x|X')([0-9a-f]{48})'?\s*", text)
    named = re.fullmatch(r"(.*):0*(\d{1,19})", text)
    if named and not printed and int(named[2]) <= _LAST_PUT_SEQ:
        if qmgr not in (None, named[1]):
            raise UsageError(
                f"{text} refers to queue manager {named[1]}, but --qmgr is {qmgr}: omit --qmgr"
            )
        return MessageQuery(at, qmgr=named[1], put_seq=int(named[2]))
    try:
        message_id = bytes.fromhex(printed[1] if printed else text)
    except ValueError:
        message_id = b""
    if not message_id:
        raise UsageError(
            f"'{text}' is not a valid message identifier: use the MsgId as 48 hexadecimal digits, "
            "or the queue manager and sequence number (put_seq), such as QM1:17"
        )
    return MessageQuery(at, message_id=message_id, qmgr=qmgr)


# MERGED wording:
# How far a message has come, in an administrator's words. Pure Python, no Spark.


class MessageState(StrEnum):
    """How far a message has come on one queue manager, or one of its copies."""

    WAITS = "WAITS"
    SENT = "SENT"
    ARRIVED = "ARRIVED"
    ON_XMITQ = "ON_XMITQ"
    FAILED = "FAILED"
    NOT_YET = "NOT_YET"
    NOT_PUT_YET = "NOT_PUT_YET"
    REJECTED = "REJECTED"
    NOT_ROUTED = "NOT_ROUTED"


@dataclass(frozen=True, slots=True)
class MessageMove:
    """A re-allocation of a message.

    Attributes:
        at: the last event that moved it, in microseconds.
        qmgr: to which it was to go when it was put.
        channel: by which; None = none.
    """

    at: int
    qmgr: str
    channel: str | None


@dataclass(frozen=True, slots=True)
class MessagePlace:
    """A message on one queue manager.

    Attributes:
        hop: 1 = where it was put.
        row: its outcome there, with the channel and transmission queue that it has now; or its row
            of those that were set aside.
        state: how far it has come.
        routes: what it was chosen from.
        moved: what re-allocation did to it; None = nothing.
        waits: which messages wait for its channel.
        rank: its number from the end of what goes by its channel, where that decides.
        known: messages that the lake knows to go by it.
        topic: the topic string, if the put publishes, also through an alias of a topic.
        causes: why its put failed.
        notes: about the objects on its route.
        warnings: reasons why MQ may have treated it differently.
    """

    hop: int
    row: Mapping[str, Any]
    state: MessageState
    routes: Sequence[Mapping[str, Any]] = ()
    moved: MessageMove | None = None
    waits: WhoWaits = ALL_WAIT
    rank: int | None = None
    known: int = 0
    topic: str | None = None
    causes: Sequence[Cause] = ()
    notes: Sequence[str] = ()
    warnings: Sequence[str] = ()

    @property
    def topic_string(self) -> str | None:
        """The string that it is published to; None for a put to a queue."""
        is_topic = self.row[c.OBJECT_TYPE] == ObjectType.TOPIC
        return self.row[c.OBJECT_NAME] if is_topic else self.topic

    def ending(
        self, state: MessageState, rank: int | None = None, known: int = 0
    ) -> "MessagePlace":
        """The place with what has become of the message there."""
        return replace(self, state=state, rank=rank, known=known)

    def told_by(self, waits: WhoWaits) -> "MessagePlace":
        """The place with who waits for its channel."""
        return replace(self, waits=waits)


def summary(places: Sequence[MessagePlace]) -> str:
    """One sentence of all copies and hops."""
    here = [x for x in places if x.state != MessageState.NOT_YET and not _has_left(x, places)]
    clauses = list(dict.fromkeys(_state_text(x) for x in here))
    goes_on = here[0].state == MessageState.ON_XMITQ and here[0].hop < here[-1].hop
    if goes_on or len(clauses) == 1:
        one = "; if so, ".join(clauses)
        return f"{one[0].upper()}{one[1:]}."
    return f"Its {len(here)} copies: {'; '.join(clauses)}."


def _has_left(place: MessagePlace, places: Sequence[MessagePlace]) -> bool:
    """Whether it was sent from there, and is told of where it came to."""
    was_sent = place.state == MessageState.SENT
    return was_sent and any(
        x.hop == place.hop + 1 and x.row[c.QMGR] == place.row[c.DEST_QMGR] for x in places
    )


def _state_text(place: MessagePlace) -> str:
    row = place.row
    if place.state == MessageState.WAITS:
        return f"it is waiting on {row[c.XMITQ]} at {row[c.QMGR]} for channel {row[c.CHANNEL]}"
    if place.state == MessageState.ARRIVED:
        return f"it is {_local(place)} at {row[c.QMGR]}, unless it has been consumed"
    if place.state == MessageState.ON_XMITQ:
        return f"it is on {row[c.XMITQ]} at {row[c.QMGR]}, or was sent by that queue's channel"
    if place.state in (MessageState.FAILED, MessageState.REJECTED):
        return _ended(place)
    if place.state == MessageState.NOT_PUT_YET:
        return "it had not been put yet"
    return f"it was sent to {row[c.DEST_QMGR]}, {_at_the_end(place)}"


def _ended(place: MessagePlace) -> str:
    row = place.row
    if place.state == MessageState.REJECTED:
        return f"it was rejected on {row[c.QMGR]}: {row[c.ERROR]}"
    ended = f"its put on {row[c.QMGR]} failed with {reason_text(row[c.REASON])}"
    return ended + "".join(f"; {x.consequence}" for x in place.causes[:1] if x.consequence)


def _at_the_end(place: MessagePlace) -> str:
    if place.topic_string is not None:
        return f"for its subscribers to {place.topic_string}"
    return f"for {place.row[c.DEST_OBJECT]}"


def _local(place: MessagePlace) -> str:
    if place.topic_string is not None:
        return f"with the subscribers to {place.topic_string}"
    return f"on the queue {place.row[c.DEST_OBJECT]}"


def way(place: MessagePlace) -> str:
    """Where it goes from there, and of how many routes that is one."""
    row = place.row
    if place.state == MessageState.REJECTED:
        return f"rejected with {row[c.ERROR]}"
    if row[c.REASON] != 0:
        return f"fails with {reason_text(row[c.REASON])}"
    if row[c.IS_LOCAL]:
        return f"stays here, {_local(place)}{_of_routes(place)}"
    if not row[c.CHANNEL]:
        return f"to transmission queue {row[c.XMITQ]}, without workload balancing"
    return f"to {row[c.DEST_QMGR]} via {row[c.CHANNEL]} on {row[c.XMITQ]}{_of_routes(place)}"


def _of_routes(place: MessagePlace) -> str:
    """Of how many routes it is one; copies of a publication are each of a choice of their own."""
    if place.row[c.BOUND]:
        return ", bound by an earlier message"
    count = 0 if place.topic_string is not None else len(place.routes)
    return {0: "", 1: ", the only route"}.get(count, f", one of {count} routes")


def _moved(move: MessageMove, row: Mapping[str, Any]) -> str:
    at = moment_text(moment_at(move.at))
    if (move.qmgr, move.channel) == (row[c.DEST_QMGR], row[c.CHANNEL]):
        return f"reallocated at {at} to the same route"
    by = f" via {move.channel}" if move.channel else ""
    return f"reallocated at {at}, originally routed to {move.qmgr}{by}"


def words(place: MessagePlace) -> str:
    """Why it is thought to be there."""
    text = _TOLD.get(place.state)
    if text is not None:
        moved = place.moved if place.state == MessageState.ARRIVED else None
        return text if moved is None else f"{_moved(moved, place.row)}; {text}"
    if place.state == MessageState.FAILED:
        causes = "".join(f": {x.text}" for x in place.causes[:1])
        return f"the put failed with {reason_text(place.row[c.REASON])}{causes}"
    before = "" if place.moved is None else f"{_moved(place.moved, place.row)}; "
    return before + _by_channel(place)


_TOLD = {
    MessageState.ARRIVED: "its route ends here",
    MessageState.ON_XMITQ: "it is unknown whether that queue's channel has sent it",
    MessageState.NOT_YET: "it has not arrived here yet; this is its predicted route from here",
    MessageState.REJECTED: "it could not be routed here, so the rest of its route is unknown",
    MessageState.NOT_PUT_YET: "it was put or reallocated after the requested time",
}


def _by_channel(place: MessagePlace) -> str:
    waits, channel = place.waits, place.row[c.CHANNEL]
    if waits.last is not None:
        left = f"{channel} had {waits.last:,} messages left to send"
        by = (
            f"the last {waits.last:,} messages are waiting"
            if waits.by == WaitingBy.BACKLOG
            else left
        )
        more = f"; the lake has only {place.known:,} of them" if waits.last > place.known else ""
        return f"{by}, and this one is number {place.rank:,} from the end{more}"
    if waits.put_from is not None:
        since = moment_text(moment_at(waits.put_from))
        is_told = waits.by == WaitingBy.SINCE
        by = (
            f"messages put since {since} are waiting"
            if is_told
            else f"{channel} has been down since {since}"
        )
        was_put = "at or after that time" if place.state == MessageState.WAITS else "before that"
        return f"{by}, and this one was put {was_put}"
    if waits.is_known:
        return "edition 1 of the semantics treats every message routed to a channel as waiting"
    return f"{channel} was up according to the snapshot in effect at that time"


# MERGED later:
# A message on the queue managers after its first: what `clwl route --hops` made of it.


_KEY: Final = (c.QMGR, c.PUT_SEQ, c.MESSAGE_ID)


def rows_in_order(frame: DataFrame) -> list[Row]:
    """Rows of `outcomes_now`, by queue manager and in their order there."""
    return [row.asDict() for row in frame.orderBy(c.QMGR, *ORDER).collect()]


def later_outcomes(lake: Lake, put: Row) -> dict[int, list[Row]]:
    """Return a message's later hops as rows of `outcomes_now`, by hop. Events move none of them."""
    same = _is_of(put, {name: F.col(name) for name in _KEY})
    rows = lake.read_or_empty(HOPS.name).where(same & (F.col(HOP) > 1))
    rows = rows.withColumns(
        {c.QMGR: F.col(AT_QMGR), c.PUT_SEQ: F.col(AT_SEQ), PUT_AT: F.unix_micros(c.PUT_TIME)}
    )
    by_hop: dict[int, list[Row]] = {}
    for row in rows.orderBy(HOP, c.QMGR, c.PUT_SEQ, c.DEST_QMGR, c.CHANNEL).collect():
        by_hop.setdefault(row[HOP], []).append({**row.asDict(), MOVED_AT: None})
    return by_hop


def later_by_channel(lake: Lake, row: Mapping[str, Any], at: int) -> DataFrame:
    """Return the later hops that use the channel of a row, and were put by a time."""
    is_same = (F.col(AT_QMGR) == row[c.QMGR]) & (F.col(c.CHANNEL) == row[c.CHANNEL])
    rows = lake.read(HOPS.name).withColumn(PUT_AT, F.unix_micros(c.PUT_TIME))
    return rows.where(is_same & (F.col(HOP) > 1) & (F.col(PUT_AT) <= at))


def _is_of(put: Row, key: Mapping[str, Column]) -> Column:
    """Whether the columns of a key name this put."""
    return reduce(Column.__and__, (key[name].eqNullSafe(F.lit(put[name])) for name in _KEY))


def set_aside_after(lake: Lake, put: Row, last: Sequence[MessagePlace]) -> list[MessagePlace]:
    """Where the message came to from its last places, and was set aside."""
    if not any(x.state in GONE for x in last):
        return []
    hop = last[0].hop + 1
    here = lake_at(lake, hop)
    if not here.exists(REJECTED_MESSAGES.name):
        return []
    origin = unpacked(F.col(c.MESSAGE_ID), hop)
    own = here.read(REJECTED_MESSAGES.name).where(_is_of(put, origin))
    rejects = own.orderBy(c.QMGR, c.PUT_SEQ).collect()
    rows = (dict.fromkeys(OUTCOMES.names) | row.asDict() for row in rejects)
    return [MessagePlace(hop, row, MessageState.REJECTED) for row in rows if is_at(row, last, GONE)]


GONE: Final = frozenset({MessageState.SENT, MessageState.ON_XMITQ})
ON_ITS_WAY: Final = GONE | {MessageState.WAITS, MessageState.NOT_YET}


def is_at(row: Row, before: Iterable[MessagePlace], states: Collection[MessageState]) -> bool:
    """Whether a place before leads to this queue manager; a channel of no cluster may to any."""
    led = [x for x in before if x.state in states]
    return any(not x.row[c.CHANNEL] or x.row[c.DEST_QMGR] == row[c.QMGR] for x in led)


# MERGED find:
# A routed message's way, hop by hop, and how far it has come at a moment.
#
# What was routed says which way a message takes; whether it has been sent since is told by who
# waits
# for its channel, as for a re-allocation.
#
# Source: SEMANTICS 8 ("Who waits"), P27, P40, P41.


Document = dict[str, Any]
_Key = tuple[str, int, bytes | None]
_CHOSE: Final = (c.DEST_QMGR, c.CHANNEL, c.CLWLWGHT)
_PUT: Final = (c.MESSAGE_ID, c.PUT_TIME, c.OBJECT_TYPE, c.OBJECT_NAME, c.OBJECT_QMGR)


def where_is(
    lake: Lake, wanted: MessageQuery, edition: Edition, ladder: RuleSet | None = None
) -> list[Document]:
    """Tell how far messages have come.

    Args:
        lake: routed; ways go on over the first queue manager where table `hops` has them.
        wanted: the message; several may have its identifier. Table messages is looked into where
            no run knows of any: it says nothing of which of its rows were routed.
        edition: of the lake's SEMANTICS.
        ladder: the rules of later hops; None = the lake's, without a workload exit.

    Returns:
        One document per message, by queue manager and put_seq: its put, `state`, `summary` and
        `hops`, each with `state` and `why`.

    Raises:
        UnknownMessageError: the lake has no such message.
        UnknownEventError: the status is asked, and no snapshot is in force yet.
    """
    routed = _by_message(_outcomes(lake, wanted)).values()
    ladder = ladder or RuleSet(semantics_of(lake))
    documents = [_document(_Fates(lake, wanted, edition, ladder), own) for own in routed]
    documents += _rejected(lake, wanted)
    documents = documents or _not_routed_yet(lake, wanted)
    if not documents:
        raise UnknownMessageError(
            f"no message {wanted} in {lake.root}, among either the loaded, routed or rejected "
            "messages. Check the identifier, or load and route the message first"
        )
    return sorted(documents, key=lambda x: (x[c.QMGR] or "", x[c.PUT_SEQ] or 0))


def with_dispositions(lake: Lake, ladder: RuleSet, found: Iterable[Document]) -> Iterator[Document]:
    """Add how each message ends in the snapshot of its put, which its route alone does not show."""
    paths_of = paths_by_snapshot(lake, ladder)
    for one in found:
        ends = DispositionCounts()
        # Reallocation replaces the route that the dispositions are based on.
        if one["hops"] and not any(x[MOVED_AT] for x in one["hops"]):
            is_it = (F.col(c.QMGR) == one[c.QMGR]) & (F.col(c.PUT_SEQ) == one[c.PUT_SEQ])
            is_it &= F.hex(c.MESSAGE_ID).eqNullSafe(F.lit(one[c.MESSAGE_ID]).cast("string"))
            ends = count_dispositions(lake, ladder, is_it, paths_of)
        endings = [(x, share) for x, share in ends.endings if share]
        added: Document = {
            "dispositions": [{**x.to_json(), "share": share} for x, share in endings],
            "dispositions_expected": ends.is_expected,
        }
        seems_fine = one["state"] in (
            MessageState.ARRIVED,
            MessageState.SENT,
            MessageState.ON_XMITQ,
        )
        failure = next((x for x, _ in endings if x.is_harm and x.reason), None)
        if failure and seems_fine and not ends.is_expected:
            subject = "One of its copies" if endings[1:] else "It"
            added["state"] = MessageState.FAILED.value
            added["summary"] = f"{subject} is {failure.phrase}: {failure.detail}."
        yield one | added


def _outcomes(lake: Lake, wanted: MessageQuery) -> list[Row]:
    rows = lake.read_or_empty(OUTCOMES.name).where(wanted.condition)
    return [] if rows.isEmpty() else rows_in_order(outcomes_now(lake, rows, wanted.at))


def _by_message(rows: Iterable[Row]) -> dict[_Key, list[Row]]:
    by_message: dict[_Key, list[Row]] = {}
    for row in rows:
        by_message.setdefault((row[c.QMGR], row[c.PUT_SEQ], row[c.MESSAGE_ID]), []).append(row)
    return by_message


def _document(fates: "_Fates", first: Sequence[Row]) -> Document:
    """All of a message's way."""
    lake, wanted = fates.lake, fates.wanted
    hops = places = [fates.place(1, row) for row in first]
    for hop, rows in later_outcomes(lake, first[0]).items():
        places = [fates.place(hop, row, places) for row in rows if is_at(row, places, ON_ITS_WAY)]
        hops = [*hops, *places]
    hops = [*hops, *set_aside_after(lake, first[0], places)]
    put = first[0]
    return {
        **_put(put),
        "at": moment_text(moment_at(wanted.at)),
        "state": _state(hops).value,
        "summary": summary(hops),
        "hops": [_hop(place) for place in hops],
    }


def _put(row: Mapping[str, Any]) -> Document:
    message_id = row[c.MESSAGE_ID]
    return {
        c.QMGR: row[c.QMGR],
        c.PUT_SEQ: row[c.PUT_SEQ],
        c.MESSAGE_ID: None if message_id is None else bytes(message_id).hex().upper(),
        c.PUT_TIME: row[c.PUT_TIME] and moment_text(row[c.PUT_TIME]),
        c.OBJECT_TYPE: row[c.OBJECT_TYPE],
        c.OBJECT_NAME: row[c.OBJECT_NAME],
        c.OBJECT_QMGR: row[c.OBJECT_QMGR],
    }


def _hop(place: MessagePlace) -> Document:
    """An element of `hops`."""
    names = (
        c.QMGR, c.PUT_SEQ, c.OBJECT_NAME, c.OBJECT_QMGR, c.SNAPSHOT_ID, c.REASON, c.DEST_QMGR,
        c.DEST_OBJECT, c.CHANNEL, c.CLUSTER, c.XMITQ, c.IS_LOCAL, c.BOUND,
    )  # fmt: skip
    moved = place.moved
    return {
        HOP: place.hop,
        **{name: place.row[name] for name in names},
        "chosen_from": [dict(x) for x in place.routes],
        MOVED_AT: None if moved is None else moment_text(moment_at(moved.at)),
        "moved_from": None
        if moved is None
        else {c.DEST_QMGR: moved.qmgr, c.CHANNEL: moved.channel},
        "way": way(place),
        "state": place.state.value,
        "why": words(place),
        "causes": [asdict(x) for x in place.causes],
        "notes": list(place.notes),
        "warnings": list(place.warnings),
    }


def _move_of(row: Mapping[str, Any]) -> MessageMove | None:
    """What re-allocation did to it."""
    return None if row[MOVED_AT] is None else MessageMove(row[MOVED_AT], row[PUT_TO], row[PUT_BY])


_ORDER: Final = (
    MessageState.WAITS,
    MessageState.FAILED,
    MessageState.REJECTED,
    MessageState.ON_XMITQ,
    MessageState.ARRIVED,
    MessageState.SENT,
)


def _state(places: Sequence[MessagePlace]) -> MessageState:
    """How far the message has come: what concerns a reader first where copies differ."""
    states = {x.state for x in places}
    return next((state for state in _ORDER if state in states), MessageState.NOT_PUT_YET)


@dataclass(slots=True)
class _Fates:
    """Finds out how far a message has come on each queue manager."""

    lake: Lake
    wanted: MessageQuery
    edition: Edition
    ladder: RuleSet
    waits: dict[tuple[str, str], WhoWaits] = field(default_factory=dict)
    indexes: dict[str, Snapshot] = field(default_factory=dict)
    sent: list[tuple[PlannedPut, str | None]] = field(default_factory=list)

    def place(self, hop: int, row: Row, before: Sequence[MessagePlace] = ()) -> MessagePlace:
        """The message on one queue manager, given its places at the previous hop."""
        plans, candidates = self._stored_plan(row) if hop == 1 else self._later_plan(row)
        routes = _routes(candidates, row)
        place = MessagePlace(hop, row, MessageState.ARRIVED, routes, _move_of(row))
        for plan in plans[:1]:
            place = self._examined(place, plan, candidates)
        if hop > 1 and not is_at(row, before, GONE):
            return place.ending(MessageState.NOT_YET)
        if row[PUT_AT] is not None and row[PUT_AT] > self.wanted.at:
            return place.ending(MessageState.NOT_PUT_YET)
        if row[c.REASON] != 0:
            return place.ending(MessageState.FAILED)
        if row[c.IS_LOCAL]:
            return place
        return self._by_channel(place) if row[c.CHANNEL] else place.ending(MessageState.ON_XMITQ)

    def _stored_plan(self, row: Row) -> tuple[list[Row], list[Row]]:
        plans, candidates = (
            self.lake.rows(x.name, c.PLAN_ID, [row[c.PLAN_ID]])
            for x in (ROUTE_PLANS, ROUTE_CANDIDATES)
        )
        return plans, candidates

    def _later_plan(self, row: Row) -> tuple[list[Row], list[Row]]:
        (found,) = replanned(self.lake, [row], self.ladder)
        return ([found.plan], [*found.candidates]) if found else ([], [])

    def _examined(self, place: MessagePlace, plan: Row, candidates: list[Row]) -> MessagePlace:
        """Add the cause of a failure, and the caveats of the objects on the route taken."""
        row = place.row
        place = replace(place, topic=topic_string(plan))
        index = self.indexes.setdefault(
            plan[c.SNAPSHOT_ID], Snapshot.of(self.lake, plan[c.SNAPSHOT_ID])
        )
        # The snapshot may have been dropped since: its missing rows would suggest false causes.
        if not (index.qmgr(row[c.QMGR]) or index.clusters(row[c.QMGR])):
            return place
        taken = [dict(row)] if row[c.CHANNEL] or row[c.IS_LOCAL] else []
        has_arrived = place.hop > 1 or plan[c.VIA] == Via.CLUSTER
        before = [x for x, to in self.sent if to == row[c.QMGR]]
        channels = [y[c.CHANNEL] for x in before for y in x.routes]
        channels += [name for x in before for name in sender_channels(x)]
        is_addressed = bool(before) and before[-1].plan[c.KIND] != PlanKind.QUEUE
        put = PlannedPut(index, plan, candidates, taken, has_arrived, channels, is_addressed)
        self.sent.append((put, row[c.DEST_QMGR]))
        notes, warnings = caveats_of([put], OBJECT_CHECKS)
        causes = [x for x in causes_of(put) if x.reason == row[c.REASON]]
        return replace(place, causes=causes, notes=notes, warnings=warnings)

    def _by_channel(self, place: MessagePlace) -> MessagePlace:
        """Whether it waits for its channel."""
        qmgr, channel = place.row[c.QMGR], place.row[c.CHANNEL]
        waits = self.waits.get((qmgr, channel))
        if waits is None:
            hints = (self.wanted.since, self.wanted.backlog)
            event = ChannelEvent(qmgr, channel, "STOPPED", self.wanted.at, *hints)
            waits = self.waits[qmgr, channel] = who_waits_at(self.lake, [event], self.edition)[0]
        place = place.told_by(waits)
        if waits.last is not None:
            rank, known = self._from_the_end(place)
            return place.ending(
                MessageState.WAITS if rank <= waits.last else MessageState.SENT, rank, known
            )
        if waits.put_from is not None:
            is_left = place.row[PUT_AT] >= waits.put_from
            return place.ending(MessageState.WAITS if is_left else MessageState.SENT)
        return place.ending(MessageState.WAITS if waits.is_known else MessageState.SENT)

    def _from_the_end(self, place: MessagePlace) -> tuple[int, int]:
        """Its number from the end of what goes by its channel, and how many do.

        Applications' puts there are counted as a re-allocation counts them, by themselves. What
        came over a channel stands behind them and what came by other numbers of hops, as the
        moments say; of one moment, what had fewer hops is before.
        """
        row, at = place.row, self.wanted.at
        channel = senders_frame(self.lake.spark, [(row[c.QMGR], row[c.CHANNEL])])
        first = waiting_outcomes(self.lake, channel, at).where(F.col(PUT_AT) <= at)
        if place.hop == 1:
            names = (c.PUT_SEQ, w.MESSAGE_KEY, w.DUPLICATE)
            is_it = reduce(and_, (F.col(x) == row[x] for x in names))
            ranked = from_the_end(first, at)
            ((rank, known),) = ranked.agg(F.max(F.when(is_it, F.col(RANK))), F.count("*")).collect()
            return int(rank), int(known)
        first = first.select(F.lit(1).alias(HOP), F.col(c.PUT_SEQ).alias(AT_SEQ), PUT_AT)
        both = first.union(later_by_channel(self.lake, row, at).select(HOP, AT_SEQ, PUT_AT))
        is_behind = (
            F.when(F.col(HOP) == place.hop, F.col(AT_SEQ) >= row[c.PUT_SEQ])
            .when(F.col(HOP) < place.hop, F.col(PUT_AT) > row[PUT_AT])
            .otherwise(F.col(PUT_AT) >= row[PUT_AT])
        )
        ((rank, known),) = both.agg(F.count(F.when(is_behind, 1)), F.count("*")).collect()
        return int(rank), int(known)


def _routes(candidates: Sequence[Row], row: Row) -> list[Row]:
    """What it was chosen from; each copy of a publication has a choice of its own."""
    if not row[c.CHANNEL] and not row[c.IS_LOCAL]:
        return []
    routes = sorted((x for x in candidates if x[c.ELIMINATED_BY] is None), key=itemgetter(*_CHOSE))
    choice = next((x[c.CHOICE] for x in routes if x[c.DEST_QMGR] == row[c.DEST_QMGR]), 0)
    return [{name: x[name] for name in _CHOSE} for x in routes if x[c.CHOICE] == choice]


def _rejected(lake: Lake, wanted: MessageQuery) -> list[Document]:
    """Messages that were set aside, and why."""
    rejected = lake.read_or_empty(REJECTED_MESSAGES.name).where(wanted.condition)
    return [
        _without_outcome(row.asDict(), MessageState.REJECTED, f"It was rejected: {row[c.ERROR]}.")
        for row in rejected.orderBy(*_PUT, c.ERROR).collect()
    ]


def _not_routed_yet(lake: Lake, wanted: MessageQuery) -> list[Document]:
    """Messages of which a run knows nothing."""
    messages = lake.read_or_empty(MESSAGES.name).where(wanted.condition)
    route = shlex.join(["clwl", "route", lake.option, lake.root])
    sentence = f"It is in the messages table but has not been routed yet. Run `{route}`."
    rows = messages.orderBy(*_PUT).collect()
    return [_without_outcome(row.asDict(), MessageState.NOT_ROUTED, sentence) for row in rows]


def _without_outcome(row: Row, state: MessageState, sentence: str) -> Document:
    return {**_put(row), "at": None, "state": state.value, "summary": sentence, "hops": []}
