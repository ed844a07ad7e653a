"""Explain what happened to one waiting message at each event."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC
from typing import Any, Final

from pyspark.sql import Row
from pyspark.sql import functions as F

from clwl_spark.analyses.explain.wording import reasons_why
from clwl_spark.analyses.reallocate.events import (
    ChannelEvent,
    Sender,
    WhoWaits,
    done_events,
    senders_frame,
    who_waits_at,
)
from clwl_spark.analyses.reallocate.plans import ASKED, STOPPED_CHANNEL, STOPPED_STATUS, judge
from clwl_spark.analyses.reallocate.waiting import (
    done_reallocations,
    identified,
    unsent,
    waiting_outcomes,
)
from clwl_spark.errors import InputError, UsageError
from clwl_spark.mq.vocabulary import REASON_TEXTS, STATUS_TIERS, Edition
from clwl_spark.planning.plans import RuleSet
from clwl_spark.rules.marking import ROUTE_ORDER
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.snapshot import consistent_topology
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.spark.materialize import inline
from clwl_spark.store.lake import Lake
from clwl_spark.tables import OUTCOMES
from clwl_spark.tables import analyses as w
from clwl_spark.tables import columns as c
from clwl_spark.tables.analyses import IneligibleReason, Reallocation
from clwl_spark.tables.timestamps import micros, moment_at, moment_text

# MERGED wording:
# What happened to a waiting message, in an administrator's words. Pure Python, no Spark.
#
# Source: Dick's article (not eligible; still most favoured; CLWLRANK and CLWLPRTY); SEMANTICS 8.


_RANKS: Final = {3: "the channel's CLWLRANK", 4: "the queue's CLWLRANK"}
_RULES: Final[dict[int, str]] = {
    0: "there is no other route to the queue in any cluster that this queue manager belongs to",
    3: "rule 3, the channel's CLWLRANK",
    4: "rule 4, the queue's CLWLRANK",
    5: "rule 5, the other instances are put-disabled",
    7: "rule 7, the other queue managers are suspended from the cluster",
    8: "rule 8, no other channel is as available",
    9: "rule 9, the other channels' status is worse",
    10: "rule 10, the other channels' status is worse",
    11: "rule 11, the other channels' status is worse",
    12: "rule 12, NETPRTY",
    13: "rule 13, the channel's CLWLPRTY",
    14: "rule 14, the queue's CLWLPRTY",
    15: "workload balancing, which chose it again from several routes",
    100: "the cluster workload exit",
}
_NOT_ELIGIBLE: Final[dict[str, str]] = {
    IneligibleReason.BIND_ON_OPEN: (
        "it was put with bind-on-open, so all messages put through that handle go to the same "
        "instance of the queue"
    ),
    IneligibleReason.LOGICAL_GROUP: (
        "it belongs to a group put in logical order with bind-on-group, so the whole group goes "
        "to the same instance of the queue"
    ),
    IneligibleReason.SYSTEM_MESSAGE: "it is a system message for a system queue",
}


@dataclass(frozen=True, slots=True)
class EventOutcome:
    """An event of a message's channel, and what became of the message.

    Attributes:
        outcome: MOVED, STILL_FAVOURED, FAILED or NOT_ELIGIBLE.
        channel: the channel that stopped.
        status: the status that it took.
        to_channel: channel afterwards; None = none.
        to_xmitq: transmission queue afterwards; None = a local queue.
        deciding_rule: where it is still favoured.
        ineligible_reason: where it is left alone.
        reason: MQRC of a choice that failed, else 0.
        object_qmgr: queue manager that its put named; blank = none.
        candidates: rows of `route_candidates` as judged at the event.
    """

    outcome: Reallocation
    channel: str
    status: str
    to_channel: str | None
    to_xmitq: str | None
    deciding_rule: int | None
    ineligible_reason: str | None
    reason: int
    object_qmgr: str
    candidates: Sequence[dict[str, Any]]


def none_waits(where: str, snapshot_id: str, so: str = "nothing was written") -> str:
    """Of a channel that was up until its event: nothing waits, as far as the lake can tell.

    Args:
        where: moment, channel and queue manager.
        snapshot_id: the snapshot in force.
        so: what comes of it.
    """
    return (
        f"{where} was up until then according to snapshot {snapshot_id}, so no messages are "
        f"waiting for it and {so}. If messages are waiting, use --since TIME (those put after "
        "TIME) or --backlog N (the last N). In an events table, use the since or backlog column"
    )


def sent_before(channel: str, waits: WhoWaits, snapshot_id: str) -> str:
    """Of a message that is not among those that wait for its channel by a snapshot's status."""
    if waits.put_from is None:
        state, so = (
            f"had {waits.last or 0:,} messages left to send",
            "is not one of them",
        )
    else:
        state, so = (
            f"has been down since {moment_text(moment_at(waits.put_from))}",
            "was put before then",
        )
    return (
        f"The message was sent over {channel}. According to snapshot {snapshot_id}, {channel} "
        f"{state}, and this message {so}."
    )


def some_are_missing(where: str, missing: int, waiting: int) -> str:
    """Of a backlog greater than what was routed to the channel by then.

    Args:
        where: moment, channel and queue manager.
        missing: messages of the backlog that the lake does not know.
        waiting: messages that wait.
    """
    return (
        f"{where} has a backlog of {missing + waiting:,}, but only {waiting:,} messages had been "
        f"routed to it by then. Those are treated as waiting; the other {missing:,} are not in the "
        "lake. Load and route the missing messages, or specify a smaller backlog"
    )


def in_words(happened: EventOutcome) -> list[str]:
    """Sentences on what became of the message."""
    if happened.outcome == Reallocation.NOT_ELIGIBLE:
        return _not_eligible(happened)
    if happened.outcome == Reallocation.FAILED:
        text = REASON_TEXTS.get(happened.reason, "")
        return [
            (
                f"Reallocation failed with reason code {happened.reason} {text}, so the message "
                "stays where it is."
            )
        ]
    if happened.outcome == Reallocation.MOVED:
        return [_moved(happened)]
    return _still_favoured(happened)


def _not_eligible(happened: EventOutcome) -> list[str]:
    reason = happened.ineligible_reason or ""
    why = _NOT_ELIGIBLE.get(reason)
    if why is None:
        named = f"its put named queue manager {happened.object_qmgr}"
        why = (
            named
            if happened.object_qmgr
            else "it is the copy of a publication for a specific queue manager"
        )
    return [
        f"The message is not eligible for reallocation ({reason}): {why}.",
        "On the transmission queue, such messages have an MQMD.AccountingToken of zeros.",
    ]


def _moved(happened: EventOutcome) -> str:
    if happened.to_channel is not None:
        return (
            f"The message was moved to channel {happened.to_channel} and is waiting on "
            f"{happened.to_xmitq}."
        )
    if happened.to_xmitq is not None:
        return (
            f"The message was moved to transmission queue {happened.to_xmitq}, which was selected "
            "by a definition."
        )
    return "The message was moved to a local queue."


def _still_favoured(happened: EventOutcome) -> list[str]:
    rule = happened.deciding_rule or 0
    stays = f"Reallocation chose {happened.channel} ({happened.status}) again: {_RULES[0]}."
    if rule:
        stays = (
            f"Reallocation chose {happened.channel} ({happened.status}) again, because it is still "
            f"the preferred channel. This was decided by {_RULES.get(rule, f'rule {rule}')}."
        )
    put_time = (
        "The message's put time was reset to the time of the event, which distinguishes it from a "
        "message that is not eligible."
    )
    return [stays, put_time, *(_rank_for_priority(happened, rule) if rule in _RANKS else [])]


def _rank_for_priority(happened: EventOutcome, rule: int) -> list[str]:
    """A common misunderstanding: rank is looked at before the status, priority after it."""
    tier = STATUS_TIERS[happened.status]
    outranked = [x for x in happened.candidates if x[c.ELIMINATED_BY] in _RANKS]
    better = [x for x in outranked if x[c.STATUS_TIER] < tier and x[c.PUT_ENABLED]]
    sentence = (
        f"{_RANKS[rule]} is checked before channel status (rules 8 to 11), so messages stay with "
        "the highest-ranked channel even when it stops."
    )
    sentence = sentence[0].upper() + sentence[1:]
    if not better:
        return [
            sentence,
            "No lower-ranked route has a better channel status, so CLWLPRTY would not help here.",
        ]
    best = min(better, key=lambda x: (x[c.STATUS_TIER], x[c.DEST_QMGR], x[c.CHANNEL]))
    instead = (
        f"{best[c.CHANNEL]} to {best[c.DEST_QMGR]} is {best[c.STATUS]}. With CLWLPRTY instead of "
        "CLWLRANK, such messages would go there while this channel is down, and return to this "
        "channel when it is back, because CLWLPRTY is checked after channel status (rules 13 and "
        "14)."
    )
    return [sentence, instead]


# MERGED explain:
# One waiting message explained: what happened to it at each event of its channel, and why.
#
# Source: SEMANTICS 8, P27 to P32; Dick's article (why messages stay, and how rank and priority
# differ).


_CHOSE: Final = (
    w.Reallocation.MOVED.value,
    w.Reallocation.STILL_FAVOURED.value,
    w.Reallocation.FAILED.value,
)
_ASKED_AS: Final = "STOPPED"
"""A status to ask who would wait with; who does is a matter of the status before it."""
_AFTER_ALL: Final = 2**63 - 1
_SHOWN: Final = ("dest_qmgr", "channel", "status", "eliminated_by", "why")
Document = dict[str, Any]
Situation = tuple[str, str, str]


class UnknownMessageError(InputError):
    """No message with this identifier was routed."""


@dataclass(frozen=True, slots=True)
class _RepeatRequest:
    """What the message asks for again."""

    qmgr: str
    object_type: str
    object_name: str
    object_qmgr: str
    via: str


def explain_message(
    lake: Lake, message_id: bytes, qmgr: str | None, ladder: RuleSet
) -> list[Document]:
    """Tell the story of each outcome of the messages with this identifier.

    Args:
        lake: routed.
        message_id: MQMD.MsgId; applications may give it to several messages.
        qmgr: only outcomes of this queue manager; None = of all.
        ladder: the lake's rules.

    Returns:
        One document per outcome: where it is, `summary` in words, and `events`, each with its
        `words` and the candidates of its choice.

    Raises:
        UnknownMessageError: there is none.
    """
    outcomes = lake.read(OUTCOMES.name).where(F.col(c.MESSAGE_ID) == F.lit(message_id))
    if qmgr is not None:
        outcomes = outcomes.where(F.col(c.QMGR) == qmgr)
    order = (c.QMGR, c.PUT_SEQ, c.PUT_TIME, c.DEST_QMGR, w.MESSAGE_KEY, w.DUPLICATE)
    matches = identified(lake, outcomes).orderBy(*order).collect()
    if not matches:
        where = f" on {qmgr}" if qmgr else ""
        raise UnknownMessageError(
            f"no message {message_id.hex().upper()}{where} has been routed in {lake.root}: check "
            "the message ID, or run `clwl route` first"
        )
    rows = _events_of(lake, message_id)
    return [_story(lake, row, rows, ladder) for row in matches]


def message_id_of(text: str) -> bytes:
    """The identifier that a hexadecimal text means.

    Raises:
        UsageError: it is none.
    """
    try:
        return bytes.fromhex(text)
    except ValueError as error:
        raise UsageError(
            f"'{text}' is not a valid message ID: specify it as MQ shows it, in 48 hexadecimal "
            "digits"
        ) from error


def _events_of(lake: Lake, message_id: bytes) -> list[Row]:
    """The rows of `reallocations` with their events' status and snapshot, in order."""
    events = done_events(lake).select(w.EVENT_ID, c.STATUS, c.SNAPSHOT_ID)
    mine = done_reallocations(lake).where(F.col(c.MESSAGE_ID) == F.lit(message_id))
    return mine.join(events, w.EVENT_ID).orderBy(w.EVENT_NUMBER).collect()


def _story(lake: Lake, outcome: Row, rows: Sequence[Row], ladder: RuleSet) -> Document:
    """All that happened to one outcome."""
    own = [row for row in rows if _same(row, outcome)]
    request = _RepeatRequest(*(outcome[x] for x in ASKED))
    judged = _candidates(lake, request, [row for row in own if row[w.OUTCOME] in _CHOSE], ladder)
    events = [_event(row, outcome, judged.get(_situation(row), [])) for row in own]
    channel, xmitq = outcome[c.CHANNEL], outcome[c.XMITQ]
    for row in own:
        if row[w.OUTCOME] == w.Reallocation.MOVED.value:
            channel, xmitq = row[w.TO_CHANNEL], row[w.TO_XMITQ]
    document = {
        c.QMGR: outcome[c.QMGR],
        c.PUT_SEQ: outcome[c.PUT_SEQ],
        c.MESSAGE_ID: bytes(outcome[c.MESSAGE_ID]).hex().upper(),
        c.OBJECT_NAME: outcome[c.OBJECT_NAME],
        c.OBJECT_QMGR: outcome[c.OBJECT_QMGR],
        "first_channel": outcome[c.CHANNEL],
        c.CHANNEL: channel,
        c.XMITQ: xmitq,
    }
    gone = None if channel is None else _gone(lake, outcome, channel, own, ladder)
    return {**document, "summary": gone or _summary(outcome, channel, xmitq, own), "events": events}


def _same(row: Row, outcome: Row) -> bool:
    keys = (c.QMGR, w.MESSAGE_KEY, w.DUPLICATE)
    return all(row[key] == outcome[key] for key in keys)


def _gone(
    lake: Lake, outcome: Row, channel: str, own: Sequence[Row], ladder: RuleSet
) -> str | None:
    """Why it was sent, by the last snapshot; None = it may wait.

    Args:
        lake: where it was routed.
        outcome: identified.
        channel: that it goes by now.
        own: its rows of `reallocations`, in order.
        ladder: the lake's rules.

    Source: SEMANTICS 8 ("Who waits"), P40.
    """
    pins = snapshot_catalog(lake).pins
    if not pins or ladder.semantics.edition == Edition.FIRST:
        return None
    is_held = bool(own) and own[-1][w.OUTCOME] != w.Reallocation.MOVED.value
    if is_held and pins[-1].valid_from <= micros(own[-1][w.AT].astimezone(UTC)):
        return None
    upto = max(micros(x.astimezone(UTC)) for x in (outcome[c.PUT_TIME], *(y[w.AT] for y in own)))
    event = ChannelEvent(outcome[c.QMGR], channel, _ASKED_AS, max(upto, pins[-1].valid_from))
    (waits,) = who_waits_at(lake, [event], ladder.semantics.edition)
    if waits.is_known:
        is_left = _is_among(lake, outcome, event.sender, waits)
        return None if is_left else sent_before(channel, waits, pins[-1].snapshot_id)
    if own:
        was = "waited for" if is_held else "was moved to"
        return f"The message {was} {channel}. That channel is up, so the message has been sent."
    where = f"{moment_text(moment_at(event.at))}: channel {channel} on {event.qmgr}"
    up = none_waits(where, pins[-1].snapshot_id, "this message has been sent")
    return f"The message was sent over {channel}. {up} (see `clwl reallocate`)."


def _is_among(lake: Lake, outcome: Row, sender: Sender, waits: WhoWaits) -> bool:
    """Whether it is one of those that wait for its channel, when all are put."""
    channels = senders_frame(lake.spark, [sender])
    left = unsent(waiting_outcomes(lake, channels), {sender: waits}, _AFTER_ALL)
    for name in (w.MESSAGE_KEY, w.DUPLICATE):
        left = left.where(F.col(name) == outcome[name])
    return not left.isEmpty()


def _summary(outcome: Row, channel: str | None, xmitq: str | None, own: Sequence[Row]) -> str:
    """Where the message is."""
    if outcome[c.CHANNEL] is None:
        ended = f"its put failed with reason code {outcome[c.REASON]}"
        if outcome[c.REASON] == 0:
            ended = (
                f"it is on the local queue {outcome[c.DEST_OBJECT]}"
                if outcome[c.IS_LOCAL]
                else f"it is on transmission queue {outcome[c.XMITQ]}, which was selected by a "
                "definition, not by workload balancing"
            )
        return f"The message never waited for a cluster-sender channel: {ended}."
    if channel is None:
        place = f"on the transmission queue {xmitq}" if xmitq else "on a local queue"
        return f"The message is no longer waiting for a cluster-sender channel: it is {place}."
    sentence = f"The message is waiting for {channel} on {xmitq}."
    return (
        sentence
        if own
        else f"{sentence} No stop of that channel has been simulated with `clwl reallocate`."
    )


def _situation(row: Row) -> Situation:
    return row[c.SNAPSHOT_ID], row[w.FROM_CHANNEL], row[c.STATUS]


def _candidates(
    lake: Lake, request: _RepeatRequest, chose: Sequence[Row], ladder: RuleSet
) -> dict[Situation, list[Document]]:
    """The candidates of the message's choice in each situation, with reasons."""
    if not chose:
        return {}
    spark = lake.spark
    stops = sorted({(request.qmgr, *_situation(row), STATUS_TIERS[row[c.STATUS]]) for row in chose})
    types = f"qmgr string, snapshot_id string, {STOPPED_CHANNEL} string, {STOPPED_STATUS} string"
    stop_frame = frame_from_rows(spark, stops, f"{types}, stopped_tier int")
    requests = frame_from_rows(
        spark,
        [[getattr(request, name) for name in ASKED]],
        ", ".join(f"{name} string" for name in ASKED),
    )
    topology = consistent_topology(lake, sorted({x[1] for x in stops}), inline)
    judged = judge(lake, requests, stop_frame, topology, ladder, inline)
    plan_ids = {
        row[c.PLAN_ID]: (row[c.SNAPSHOT_ID], row[STOPPED_CHANNEL], row[STOPPED_STATUS])
        for row in judged.plans.collect()
    }
    by_situation: dict[Situation, list[Document]] = {
        situation: [] for situation in plan_ids.values()
    }
    for candidate in judged.candidates.collect():
        by_situation[plan_ids[candidate[c.PLAN_ID]]].append(candidate.asDict())
    for rows in by_situation.values():
        rows.sort(key=lambda row: tuple(row[x] for x in (*ROUTE_ORDER, c.CHANNEL_CLUSTER)))
        whys = reasons_why(rows, request.qmgr, request.via, ladder.algorithm)
        for verdict, why in zip(rows, whys, strict=True):
            verdict["why"] = why
    return by_situation


def _event(row: Row, outcome: Row, candidates: list[Document]) -> Document:
    """One event of the message's channel."""
    happened = EventOutcome(
        outcome=w.Reallocation(row[w.OUTCOME]),
        channel=row[w.FROM_CHANNEL],
        status=row[c.STATUS],
        to_channel=row[w.TO_CHANNEL],
        to_xmitq=row[w.TO_XMITQ],
        deciding_rule=row[w.DECIDING_RULE],
        ineligible_reason=row[w.INELIGIBLE_REASON],
        reason=row[c.REASON] or 0,
        object_qmgr=outcome[c.OBJECT_QMGR],
        candidates=candidates,
    )
    names = (w.EVENT_ID, c.SNAPSHOT_ID, c.STATUS, w.FROM_CHANNEL, w.OUTCOME)
    also = (w.TO_CHANNEL, w.TO_XMITQ, w.DECIDING_RULE, w.INELIGIBLE_REASON, c.REASON)
    return {
        **{name: row[name] for name in names},
        w.AT: moment_text(row[w.AT]),
        **{name: row[name] for name in also},
        "words": in_words(happened),
        "candidates": [{name: x[name] for name in _SHOWN} for x in candidates],
    }
