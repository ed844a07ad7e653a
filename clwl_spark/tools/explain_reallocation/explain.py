"""Explain what happened to one waiting message at each event of its channel, and why.

`outcome` and `leg` both name a row of `routed_legs`: one route of a message out of one queue
manager.

Source: SEMANTICS 8, P27 to P32; Dick's article (why messages stay; CLWLRANK and CLWLPRTY).
"""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import partial
from operator import itemgetter
from typing import Any, Final

from pyspark.sql import Row
from pyspark.sql import functions as F

from clwl_spark.cli.screen.wording import on_qmgr
from clwl_spark.errors import InputError, UsageError
from clwl_spark.lakehouse.backlogs.routes import plan_privately
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.mq.text.plurals import counted
from clwl_spark.mq.vocabulary import DAILY_HOPS, REASON_TEXTS, STATUS_TIERS
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.rows import group_by, pick
from clwl_spark.rules.marking import ROUTE_ORDER
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.tables import OUTCOMES, REALLOCATIONS, ROUTE_CANDIDATES
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import LEFT_AT, REACHED_AT, STAY_REASON, WAIT_CHANNEL
from clwl_spark.tables.hops import HOP
from clwl_spark.tables.timestamps import format_micros, format_timestamp, to_epoch_micros
from clwl_spark.tables.waiting import (
    AT,
    DECIDING_RULE,
    DUPLICATE,
    EVENT_ID,
    EVENT_NUMBER,
    FROM_CHANNEL,
    INELIGIBLE_REASON,
    MESSAGE_KEY,
    OUTCOME,
    TO_CHANNEL,
    TO_XMITQ,
    IneligibleReason,
    Reallocation,
)
from clwl_spark.tools.explain.wording import with_reasons
from clwl_spark.tools.reallocate.account import (
    GONE_AT,
    HELD_UNTIL,
    ORIGIN,
    describe_wait,
    routed_legs,
)
from clwl_spark.tools.reallocate.events import (
    ChannelEvent,
    Sender,
    WaitingFilter,
    done_events,
    no_backlog_note,
    senders_frame,
    waiting_filters,
)
from clwl_spark.tools.reallocate.plans import Situation, plan_stops
from clwl_spark.tools.reallocate.waiting import (
    REQUEST_COLUMNS,
    outcomes_on_channels,
    unsent_outcomes,
    with_message_keys,
)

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
    IneligibleReason.IN_DOUBT: "the channel is in doubt about whether its batch has arrived",
}


@dataclass(frozen=True, slots=True)
class EventOutcome:
    """The result of one channel event for one message, with the evidence to explain it.

    Attributes:
        channel: the channel that stopped; `status` is its new status.
        to_channel: the message's channel afterwards, if any.
        to_xmitq: its transmission queue afterwards; None = a local queue.
        reason: the MQRC of a failed choice, otherwise 0.
        object_qmgr: the queue manager that its put named; blank = none.
        candidates: rows of `route_candidates`, as evaluated at the event.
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


def _already_sent_text(channel: str, waits: WaitingFilter, snapshot_id: str) -> str:
    # The status gives either the size of the backlog (`last`) or when the channel went down.
    if waits.put_from is None:
        state = f"had {counted(waits.last or 0, 'message')} left to send"
        conclusion = "is not one of them"
    else:
        state = f"has been down since {format_micros(waits.put_from)}"
        conclusion = "was put before then"
    return (
        f"The message was sent over {channel}. According to snapshot {snapshot_id}, {channel} "
        f"{state}, and this message {conclusion}."
    )


def describe_outcome(result: EventOutcome) -> list[str]:
    """Return sentences that say why a message was or was not reallocated when a channel stopped."""
    if result.outcome == Reallocation.NOT_ELIGIBLE:
        return _describe_not_eligible(result)
    if result.outcome == Reallocation.FAILED:
        text = REASON_TEXTS.get(result.reason, "")
        failure = f"Reallocation failed with reason code {result.reason} {text}"
        return [f"{failure}, so the message stays where it is."]
    if result.outcome == Reallocation.MOVED:
        return [_describe_move(result)]
    return _describe_still_favoured(result)


def _describe_not_eligible(result: EventOutcome) -> list[str]:
    reason = result.ineligible_reason or ""
    why = _NOT_ELIGIBLE.get(reason)
    # The only reason without a fixed text is NAMED_QMGR.
    if why is None:
        names_qmgr = f"its put named queue manager {result.object_qmgr}"
        why = (
            names_qmgr
            if result.object_qmgr
            else "it is the copy of a publication for a specific queue manager"
        )
    return [
        f"The message is not eligible for reallocation ({reason}): {why}.",
        "MQ resolves this when the channel reconnects. Use RESOLVE CHANNEL only if it cannot."
        if reason == IneligibleReason.IN_DOUBT
        else "On the transmission queue, such messages have an MQMD.AccountingToken of zeros.",
    ]


def _describe_move(result: EventOutcome) -> str:
    if result.to_channel is not None:
        return (
            f"The message was moved to channel {result.to_channel} and is waiting on "
            f"{result.to_xmitq}."
        )
    if result.to_xmitq is not None:
        return (
            f"The message was moved to transmission queue {result.to_xmitq}, which was selected "
            "by a definition."
        )
    return "The message was moved to a local queue."


def _describe_still_favoured(result: EventOutcome) -> list[str]:
    # Rule 0 means that there was no other route at all.
    rule = result.deciding_rule or 0
    stays = f"Reallocation chose {result.channel} ({result.status}) again: {_RULES[0]}."
    if rule:
        stays = (
            f"Reallocation chose {result.channel} ({result.status}) again, because it is still "
            f"the preferred channel. This was decided by {_RULES.get(rule, f'rule {rule}')}."
        )
    put_time = (
        "The message's put time was reset to the time of the event, which distinguishes it from a "
        "message that is not eligible."
    )
    return [
        stays,
        put_time,
        *(_rank_versus_priority_advice(result, rule) if rule in _RANKS else []),
    ]


def _rank_versus_priority_advice(result: EventOutcome, rule: int) -> list[str]:
    """Explain that CLWLRANK ignores channel status, and whether CLWLPRTY would have helped.

    `rule` is the rank rule, 3 or 4, that kept the message on its channel. A lower status tier is a
    better channel status.
    """
    tier = STATUS_TIERS[result.status]
    better = [
        candidate
        for candidate in result.candidates
        if candidate[c.ELIMINATED_BY] in _RANKS
        and candidate[c.STATUS_TIER] < tier
        and candidate[c.PUT_ENABLED]
    ]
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
    best = min(better, key=itemgetter(c.STATUS_TIER, c.DEST_QMGR, c.CHANNEL))
    instead = (
        f"{best[c.CHANNEL]} to {best[c.DEST_QMGR]} is {best[c.STATUS]}. With CLWLPRTY instead of "
        "CLWLRANK, such messages would go there while this channel is down, and return to this "
        "channel when it is back, because CLWLPRTY is checked after channel status (rules 13 and "
        "14)."
    )
    return [sentence, instead]


_EVALUATED_OUTCOMES: Final = (
    Reallocation.MOVED.value,
    Reallocation.STILL_FAVOURED.value,
    Reallocation.FAILED.value,
)
_PROBE_STATUS: Final = "STOPPED"
"""Any status would do: the waiting messages depend on the status before the event."""
_END_OF_TIME: Final = 2**63 - 1
_CANDIDATE_KEYS: Final = ("dest_qmgr", "channel", "status", "eliminated_by", "why")
Document = dict[str, Any]


class UnknownMessageError(InputError):
    """No message with this identifier was routed."""


def explain_message(
    lake: Lake, message_id: bytes, qmgr: str | None, rule_set: RuleSet
) -> list[Document]:
    """Explain why each message with this MsgId was or was not reallocated when its channel stopped.

    Returns a JSON document per message or publication copy, with its location, a `summary`, and an
    explanation per channel stop in `events`. Raises UnknownMessageError if nothing matches.
    """
    legs = _read_legs(lake, message_id, qmgr)
    if not legs:
        message = on_qmgr(message_id.hex().upper(), qmgr)
        raise UnknownMessageError(
            f"no message {message} has been routed in {lake.root}: check "
            f"the message ID, or run `clwl route --hops {DAILY_HOPS}` first"
        )
    events = done_events(lake).select(EVENT_ID, c.STATUS, c.SNAPSHOT_ID)
    rows = lake.read_or_empty(REALLOCATIONS.name).where(F.col(c.MESSAGE_ID) == F.lit(message_id))
    reallocations = rows.join(events, EVENT_ID).orderBy(EVENT_NUMBER).collect()
    # MESSAGE_KEY is a hash of the message and its route, and DUPLICATE numbers identical ones.
    leg_key = itemgetter(c.QMGR, MESSAGE_KEY, DUPLICATE)
    histories = group_by(reallocations, leg_key)
    documents = []
    for leg in legs:
        history = histories.get(leg_key(leg), [])
        # A later leg is worth explaining only if it has a stored wait, or met a simulated stop.
        is_first_route = leg[HOP] == 1 and not leg[REACHED_AT]
        if is_first_route or leg[HELD_UNTIL] or history:
            document = _explain_outcome(lake, leg, history, rule_set)
            documents.append(_with_stored_wait(document, leg, legs))
    return documents


def _read_legs(lake: Lake, message_id: bytes, qmgr: str | None) -> list[Row]:
    """Read the routes of the messages with a MsgId in order, optionally for one queue manager."""
    lake.expect(OUTCOMES.name)
    legs = routed_legs(lake, F.col(c.MESSAGE_ID) == F.lit(message_id))
    if qmgr is not None:
        # The queue manager may be where the hop happens, or where the message was first put.
        legs = legs.where((F.col(c.QMGR) == qmgr) | (F.col(ORIGIN) == qmgr))
    order = (HOP, c.QMGR, c.PUT_SEQ, c.PUT_TIME, REACHED_AT, c.DEST_QMGR, MESSAGE_KEY, DUPLICATE)
    return with_message_keys(lake, legs).orderBy(*order).collect()


def _with_stored_wait(document: Document, leg: Row, legs: Sequence[Row]) -> Document:
    """Return a message's document with a summary of the wait that the lake has stored for it.

    The document is unchanged if the leg did not wait, or if `clwl reallocate` has moved the message
    to another channel. `legs` has all of the message's legs.
    """
    if not leg[HELD_UNTIL] or document[c.CHANNEL] != leg[c.CHANNEL]:
        return document
    text = f"On {leg[c.QMGR]}, {describe_wait(leg.asDict())}"
    # GONE_AT is set if MQ reallocated the message from this route.
    target = _next_leg(leg, legs) if leg[GONE_AT] else None
    moved = {}
    if target is not None:
        text += f" to {target[c.DEST_QMGR]}"
        moved = {c.CHANNEL: target[c.CHANNEL], c.XMITQ: target[c.XMITQ]}
    # A null LEFT_AT means that the message is still waiting.
    if leg[LEFT_AT] is None:
        channel = leg[WAIT_CHANNEL] or "a channel"
        text = f"The message is waiting for {channel} on {leg[c.XMITQ]}. {text}"
    stay_reason = None if leg[LEFT_AT] else leg[STAY_REASON]
    return {**document, **moved, "summary": f"{text}.", STAY_REASON: stay_reason}


def _next_leg(leg: Row, legs: Sequence[Row]) -> Row | None:
    """Return the leg that begins where and when MQ reallocates a message from `leg`.

    GONE_AT is when the message left a route, and REACHED_AT is when it took one.
    """
    place = (leg[c.QMGR], leg[c.PUT_SEQ], leg[HOP], leg[GONE_AT])
    for other in legs:
        if (other[c.QMGR], other[c.PUT_SEQ], other[HOP], other[REACHED_AT]) == place:
            return other
    return None


def parse_message_id(text: str) -> bytes:
    try:
        return bytes.fromhex(text)
    except ValueError as error:
        raise UsageError(
            f"'{text}' is not a valid message ID: specify it as MQ shows it, in 48 hexadecimal "
            "digits"
        ) from error


def _explain_outcome(lake: Lake, outcome: Row, history: Sequence[Row], rules: RuleSet) -> Document:
    """Build the JSON that says where a routed message is, and what each channel stop did to it.

    `history` has its stored rows of `reallocations`, in order.
    """
    # A message that was not eligible had no candidates.
    evaluated = [row for row in history if row[OUTCOME] in _EVALUATED_OUTCOMES]
    candidates = _candidates_by_situation(lake, outcome, evaluated, rules)
    events = [
        _event_document(row, outcome, candidates.get(_situation_key(row), [])) for row in history
    ]
    channel, xmitq = outcome[c.CHANNEL], outcome[c.XMITQ]
    for row in history:
        if row[OUTCOME] == Reallocation.MOVED.value:
            channel, xmitq = row[TO_CHANNEL], row[TO_XMITQ]
    sent = None if channel is None else _why_sent(lake, outcome, channel, history)
    summary = sent or _describe_location(outcome, channel, xmitq, history)
    if history:
        summary += " This follows a simulated stop: `clwl where` shows where it really is."
    return {
        c.QMGR: outcome[c.QMGR],
        c.PUT_SEQ: outcome[c.PUT_SEQ],
        c.MESSAGE_ID: bytes(outcome[c.MESSAGE_ID]).hex().upper(),
        c.OBJECT_NAME: outcome[c.OBJECT_NAME],
        c.OBJECT_QMGR: outcome[c.OBJECT_QMGR],
        "first_channel": outcome[c.CHANNEL],
        c.CHANNEL: channel,
        c.XMITQ: xmitq,
        "summary": summary,
        "events": events,
    }


def _why_sent(lake: Lake, outcome: Row, channel: str, history: Sequence[Row]) -> str | None:
    """Return a text that says why a message must have been sent; None if it may still be waiting.

    The latest snapshot decides. `channel` is the message's current channel, and `history` has its
    rows of `reallocations`, in order.

    Source: SEMANTICS 8 ("Who waits"), P40.
    """
    refs = snapshot_catalog(lake).refs
    if not refs:
        return None
    latest = refs[-1]
    # The last simulated stop left the message waiting, and no later snapshot shows that it left.
    if _stayed_at_last_stop(history) and latest.valid_from <= _micros(history[-1][AT]):
        return None

    # Ask which messages would be waiting if the channel stopped after everything that is known.
    known_times = [outcome[c.PUT_TIME], *(row[AT] for row in history)]
    probe_at = max(latest.valid_from, *map(_micros, known_times))
    probe = ChannelEvent(outcome[c.QMGR], channel, _PROBE_STATUS, probe_at)
    (waits,) = waiting_filters(lake, [probe])
    if not waits.is_known:  # The status shows neither a backlog nor a channel that is down.
        if history:
            was = "waited for" if _stayed_at_last_stop(history) else "was moved to"
            return f"The message {was} {channel}. That channel is up, so the message has been sent."
        note = no_backlog_note(probe, latest.snapshot_id, "this message has been sent")
        return f"The message was sent over {channel}. {note} (see `clwl reallocate`)."
    # The lake's backlogs lack a message that only a simulated stop has moved there.
    if channel != outcome[c.CHANNEL] or _is_in_backlog(lake, outcome, probe.sender, waits):
        return None
    return _already_sent_text(channel, waits, latest.snapshot_id)


def _micros(time: datetime) -> int:
    """Convert a timestamp that Spark has collected in local time to microseconds."""
    return to_epoch_micros(time.astimezone(UTC))


def _stayed_at_last_stop(history: Sequence[Row]) -> bool:
    return bool(history) and history[-1][OUTCOME] != Reallocation.MOVED.value


def _is_in_backlog(lake: Lake, outcome: Row, sender: Sender, waits: WaitingFilter) -> bool:
    """Return whether a routed message is in its channel's backlog after the lake's last put."""
    channels = senders_frame(lake.spark, [sender])
    rows = unsent_outcomes(outcomes_on_channels(lake, channels), {sender: waits}, _END_OF_TIME)
    has_key = F.col(MESSAGE_KEY) == outcome[MESSAGE_KEY]
    return not rows.where(has_key & (F.col(DUPLICATE) == outcome[DUPLICATE])).isEmpty()


def _describe_location(
    outcome: Row, channel: str | None, xmitq: str | None, history: Sequence[Row]
) -> str:
    """Return a sentence that says which queue the message is on.

    `outcome` has its original route. `channel` and `xmitq` are where it is after the simulated
    stops in `history`.
    """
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
        location = f"on the transmission queue {xmitq}" if xmitq else "on a local queue"
        return f"The message is no longer waiting for a cluster-sender channel: it is {location}."
    sentence = f"The message is waiting for {channel} on {xmitq}."
    return (
        sentence
        if history
        else f"{sentence} No stop of that channel has been simulated with `clwl reallocate`."
    )


def _situation_key(row: Row) -> Situation:
    return Situation(row[c.SNAPSHOT_ID], row[FROM_CHANNEL], row[c.STATUS])


def _candidates_by_situation(
    lake: Lake, outcome: Row, reallocations: Sequence[Row], rules: RuleSet
) -> dict[Situation, list[Document]]:
    """Return the destinations that each reallocation of a message considered, and why each lost.

    The keys are (snapshot, stopped channel, its status).
    """
    if not reallocations:
        return {}

    # The snapshot ID is blank because each situation supplies its own.
    request = Request("", *(outcome[column] for column in REQUEST_COLUMNS))
    puts = {(request, _situation_key(row)) for row in reallocations}
    planned = plan_privately(partial(plan_stops, puts, rules), lake, rules)
    by_situation = {}
    for (_, situation), routes in planned.items():
        ordered = sorted(routes.plan.candidates, key=itemgetter(*ROUTE_ORDER, c.CHANNEL_CLUSTER))
        by_situation[situation] = with_reasons(
            ordered, ROUTE_CANDIDATES.names, outcome[c.QMGR], outcome[c.VIA], rules.algorithm
        )
    return by_situation


def _event_document(row: Row, outcome: Row, candidates: list[Document]) -> Document:
    """Build the JSON for one channel stop's effect on a message, with reasons and candidates.

    `row` is from `reallocations`, and `candidates` are the destinations considered at that stop.
    """
    result = EventOutcome(
        outcome=Reallocation(row[OUTCOME]),
        channel=row[FROM_CHANNEL],
        status=row[c.STATUS],
        to_channel=row[TO_CHANNEL],
        to_xmitq=row[TO_XMITQ],
        deciding_rule=row[DECIDING_RULE],
        ineligible_reason=row[INELIGIBLE_REASON],
        reason=row[c.REASON] or 0,
        object_qmgr=outcome[c.OBJECT_QMGR],
        candidates=candidates,
    )
    stored = row.asDict()
    names = (EVENT_ID, c.SNAPSHOT_ID, c.STATUS, FROM_CHANNEL, OUTCOME)
    details = (TO_CHANNEL, TO_XMITQ, DECIDING_RULE, INELIGIBLE_REASON, c.REASON)
    return {
        **pick(stored, names),
        AT: format_timestamp(row[AT]),
        **pick(stored, details),
        "words": describe_outcome(result),
        "candidates": [pick(candidate, _CANDIDATE_KEYS) for candidate in candidates],
    }
