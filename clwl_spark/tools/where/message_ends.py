"""Add to a located message how it ends, which is what the view `puts` has for it.

A hop only records a routing decision. The message can still meet a full queue there, and the
decision is no evidence if it was made without the queue manager's definitions. So the stored end
decides, and the state, the summary and the hops are made to agree with it.
"""

from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import Final

from pyspark.sql import Column
from pyspark.sql import functions as F

from clwl_spark.lakehouse.counts.dispositions import (
    QUARANTINED,
    EndingCount,
    format_seconds,
    sum_dispositions,
)
from clwl_spark.lakehouse.counts.reading import Counts
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.text.lists import among
from clwl_spark.mq.text.plurals import plural
from clwl_spark.mq.vocabulary import Disposition, reason_text
from clwl_spark.routing.paths.model import Ending, rank_endings
from clwl_spark.rows import Row
from clwl_spark.tables import columns as c
from clwl_spark.tables.counts import NOT_FOLLOWED
from clwl_spark.tables.hops import HOP, SUBSCRIPTION
from clwl_spark.time_options import TimeSpan
from clwl_spark.tools.where.where import MessageState

_MAX_NAMED_COPIES: Final = 4
_ON_ITS_WAY: Final = (MessageState.WAITS, MessageState.NOT_PUT_YET)
"""At the requested time, a message in these states has not reached its end."""
_SENT: Final = (MessageState.SENT, MessageState.ON_XMITQ)


def with_ends(lake: Lake, message: Row) -> Row:
    """Return a result of `locate_messages` with its `dispositions`: an end for each copy."""
    if not message["hops"]:
        return message | {"dispositions": [], "dispositions_expected": False, "delay_seconds": None}
    put_time = datetime.fromisoformat(message[c.PUT_TIME])
    instant = TimeSpan(put_time, put_time + timedelta(microseconds=1))
    counts = sum_dispositions(Counts.of_detail(lake.during(instant), _is_message(message)))
    # A count of 0 is only a doubt about the path.
    ends = [end for end in counts.counts if end.messages]
    ranked = [ending for ending, _ in rank_endings({end.ending: end.messages for end in ends})]
    ends.sort(key=lambda end: ranked.index(end.ending))
    delay = counts.delays.longest if counts.delays.messages else None

    message = message | {
        "dispositions": [*map(_end_json, ends)],
        "dispositions_expected": counts.is_expected,
        "delay_seconds": delay,
    }
    if ends:
        message |= _agreeing_with(ends, message)
    if delay is not None and message["state"] != MessageState.NOT_PUT_YET:
        subject = plural(len(ends), "It", "A copy")
        verb = "will arrive" if message["state"] == MessageState.WAITS else "arrived"
        message["summary"] += f" {subject} {verb} late, by up to {format_seconds(delay)}."
    return message


def _end_json(end: EndingCount) -> Row:
    ending = end.ending
    document = {**ending.to_json(), SUBSCRIPTION: end.subscription, "share": end.messages}
    # These two are counted on the sender, but nothing shows that the message ends there.
    if ending.is_unknown and ending.cause in (QUARANTINED, NOT_FOLLOWED):
        document |= {c.QMGR: "", "owner": "", "text": ending.disposition.value}
    return document


def _is_message(message: Row) -> Column:
    """Return a filter for the message that a document describes. Its ID there is hexadecimal."""
    has_sender: Column = F.col(c.QMGR) == message[c.QMGR]
    has_number: Column = F.col(c.PUT_SEQ) == message[c.PUT_SEQ]
    has_id = F.hex(c.MESSAGE_ID).eqNullSafe(F.lit(message[c.MESSAGE_ID]).cast("string"))
    return has_sender & has_number & has_id


def _agreeing_with(ends: Sequence[EndingCount], message: Row) -> Row:
    """Return the fields of a message that its ends change. The worst end is the first."""
    worst = ends[0].ending
    state = message["state"]
    if worst.cause == QUARANTINED:
        # An older snapshot chose its hops, so they say nothing about this message.
        return {"state": MessageState.UNKNOWN.value, "summary": _summary(ends), "hops": []}
    if worst.cause == NOT_FOLLOWED and state in (*_SENT, *_ON_ITS_WAY):
        return {"summary": f"{message['summary']} {_summary(ends)}"}
    # A message that waits for good is described by its end, which also has the cause.
    if state in _ON_ITS_WAY and (state, worst.disposition) != ("WAITS", Disposition.WAITING):
        return {}

    # A copy that a subscription forwards has only a chance of each end, which decides no state.
    certain = [end.ending for end in ends if end.messages >= 1]
    if certain:
        states = {_state_at(ending) for ending in certain}
        state = among(_STATES_BY_URGENCY, states)[0].value
    return {"state": state, "summary": _summary(ends), "hops": _hops_to(ends, message["hops"])}


_STATES_BY_URGENCY: Final = (
    MessageState.WAITS,
    MessageState.FAILED,
    MessageState.UNKNOWN,
    MessageState.ARRIVED,
    MessageState.NO_SUBSCRIBER,
)


def _state_at(ending: Ending) -> MessageState:
    """Return the state that corresponds to the column `progress` of `puts`."""
    if ending.disposition == Disposition.WAITING:
        return MessageState.WAITS
    if ending.is_harm:
        return MessageState.FAILED
    if ending.has_arrived:
        return MessageState.ARRIVED
    return MessageState.UNKNOWN if ending.is_unknown else MessageState.NO_SUBSCRIBER


def _summary(ends: Sequence[EndingCount]) -> str:
    if len(ends) == 1 and ends[0].messages == 1:
        ending = ends[0].ending
        text = "Its end is unknown" if ending.is_unknown else f"It is {_describe(ending)}"
        return f"{text}: {ending.detail}." if ending.detail else f"{text}."
    clauses = [
        _describe(end.ending) + (f" (chance {end.messages:.0%})" if end.messages < 1 else "")
        for end in ends[:_MAX_NAMED_COPIES]
    ]
    if len(ends) > _MAX_NAMED_COPIES:
        clauses.append(f"and {len(ends) - _MAX_NAMED_COPIES:,} more")
    copies = round(sum(end.messages for end in ends))
    return f"Its {plural(copies, 'copy', f'{copies:,} copies')}: {'; '.join(clauses)}."


def _describe(ending: Ending) -> str:
    if ending.disposition == Disposition.DEAD_LETTERED and ending.queue:
        return f"{ending.phrase}, and lies on {ending.queue}"
    return ending.phrase


def _hops_to(ends: Sequence[EndingCount], hops: list[Row]) -> list[Row]:
    """Correct the hops that claim another end than the stored one."""
    endings = [end.ending for end in ends]
    only = endings[0] if len(ends) == 1 and not ends[0].subscription else None
    numbers = [hop[HOP] for hop in hops if only and hop[c.QMGR] == only.qmgr]
    if not (only and numbers) or only.cause == NOT_FOLLOWED:
        return [_unless_contradicted(hop, endings) for hop in hops]

    # One message stops on one queue manager. Any later hop is a route that it did not take.
    last = max(numbers)
    reached = [_stopped(hop, only) if hop[HOP] == last else hop for hop in hops if hop[HOP] <= last]
    if only.disposition != Disposition.WAITING:
        return reached
    to_come = {"state": MessageState.NOT_YET.value, "why": "it has not arrived here yet"}
    return reached + [hop | to_come for hop in hops if hop[HOP] > last]


def _unless_contradicted(hop: Row, endings: Sequence[Ending]) -> Row:
    """Correct a hop that ends its path, if no copy on that queue manager ends in that way."""
    here = [ending for ending in endings if ending.qmgr == hop[c.QMGR]]
    is_last = hop["state"] in (MessageState.ARRIVED, MessageState.FAILED)
    is_confirmed = any(_state_at(ending) == hop["state"] for ending in here)
    return _stopped(hop, here[0]) if is_last and here and not is_confirmed else hop


def _stopped(hop: Row, ending: Ending) -> Row:
    state = _state_at(ending)
    is_confirmed = hop["state"] == state and hop[c.REASON] == ending.reason
    has_gone_on = hop["state"] in _SENT and state in (MessageState.UNKNOWN, MessageState.ARRIVED)
    if has_gone_on or (is_confirmed and state != MessageState.FAILED):
        return hop
    corrected = {"state": state.value, "why": ending.detail or f"it is {ending.phrase}"}
    if is_confirmed:
        return hop | corrected
    if ending.reason:
        corrected["way"] = f"fails with {reason_text(ending.reason)}"
    elif hop[c.REASON] or ending.is_unknown:
        corrected["way"] = "unknown"
    return hop | corrected | {c.REASON: ending.reason, "causes": []}
