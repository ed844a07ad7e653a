"""Apply events to one queue manager's waiting messages, in a worker."""

import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final, NamedTuple

import numpy as np
import pandas as pd
import pyarrow as pa
from numpy.typing import NDArray

from clwl_spark.analyses.reallocate.waiting import INELIGIBLE, REASONS, REQUEST_KEY
from clwl_spark.errors import LakeStateError
from clwl_spark.mq.algorithm.choose import NO_KEY, NOT_CHOSEN, Choices, History, Puts, route_in_turn
from clwl_spark.mq.vocabulary import LARGEST_STEP
from clwl_spark.planning.facts import FACTS, PLANS, read_document
from clwl_spark.routing.answers import AnswerCodes
from clwl_spark.routing.blocks import to_ipc
from clwl_spark.routing.bucket_plans import read_facts
from clwl_spark.tables import analyses as w
from clwl_spark.tables import columns as c

# MERGED choosing:
# Waiting messages choose in turn, each alone: routing's own kernel without bindings.
#
# Source: SEMANTICS 8, P22.


def choose(
    plan: NDArray[np.int32],
    choices: Choices,
    counter: NDArray[np.int64],
    balance: NDArray[np.int64],
) -> NDArray[np.int64]:
    """Let messages choose, one after the other.

    Args:
        plan: (messages,) index of each one's plan.
        choices: of the plans.
        counter: (1,) choices ever made; changed.
        balance: (channels, 2) the history; changed.

    Returns:
        (messages,) index of the chosen route, or NOT_CHOSEN.
    """
    count = len(plan)
    chosen = np.full(count, NOT_CHOSEN, dtype=np.int64)
    nothing = np.zeros(count, dtype=np.int64)
    route_in_turn(
        Puts(
            plan,
            np.zeros(count, np.int32),
            np.full(count, NO_KEY, np.int32),
            nothing,
            np.arange(count, dtype=np.int64),
        ),
        choices,
        History(
            counter,
            balance,
            np.zeros(1, np.int64),
            np.zeros(1, np.bool_),
            np.full(1, NOT_CHOSEN, np.int64),
            np.zeros(1, np.int64),
        ),
        0,
        chosen,
        np.zeros(count, np.bool_),
    )
    return chosen


# MERGED ends:
# What became of an event's messages, by distinct answer: millions of messages share a few.
#
# Source: SEMANTICS 8 (outcomes), P22, P32.


NOWHERE: Final = -1
_CHOSE_ANEW: Final = (w.Reallocation.MOVED, w.Reallocation.STILL_FAVOURED)
SAID: Final = pa.schema(
    [
        (w.OUTCOME, pa.string()),
        (w.DECIDING_RULE, pa.int32()),
        (w.INELIGIBLE_REASON, pa.string()),
        (c.REASON, pa.int32()),
        (w.TO_QMGR, pa.string()),
        (w.TO_OBJECT, pa.string()),
        (w.TO_CLUSTER, pa.string()),
    ]
)


@dataclass
class NameCodes:
    """Channel or queue names as integers; `NOWHERE` stands for null."""

    names: list[str]

    def code(self, name: str | None) -> int:
        """The integer of a name."""
        if name is None:
            return NOWHERE
        if name not in self.names:
            self.names.append(name)
        return self.names.index(name)

    def codes(self, column: pa.ChunkedArray) -> NDArray[np.int32]:
        """The integers of a column."""
        encoded = column.combine_chunks().dictionary_encode()
        known = np.array([self.code(x) for x in encoded.dictionary.to_pylist()] or [0], np.int32)
        indices = encoded.indices.fill_null(0).to_numpy(zero_copy_only=False)
        null = column.is_null().to_numpy()
        return np.where(null, NOWHERE, known[indices]).astype(np.int32)

    def column(self, codes: NDArray[np.int32]) -> pa.Array:
        """The names of integers."""
        indices = pa.array(codes, mask=codes == NOWHERE)
        return pa.DictionaryArray.from_arrays(indices, pa.array(self.names, pa.string())).cast(
            pa.string()
        )


class ReallocationResult(NamedTuple):
    """What became of a message; the first columns are those of `SAID`."""

    outcome: str
    deciding_rule: int | None = None
    ineligible_reason: str | None = None
    reason: int | None = None
    to_qmgr: str | None = None
    to_object: str | None = None
    to_cluster: str | None = None
    to_channel: str | None = None
    to_xmitq: str | None = None


@dataclass(frozen=True, slots=True)
class Ends:
    """What became of the messages of an event, by distinct answer.

    Attributes:
        answer: (messages,) index into the rest.
        answers: rows of `SAID`.
        moved: (answers,) the message goes elsewhere.
        put_again: (answers,) its put time becomes that of the event.
        channel: (answers,) code of the channel that it then waits for.
        xmitq: (answers,) code of the queue that it is then on.
    """

    answer: NDArray[np.int64]
    answers: pa.Table
    moved: NDArray[np.bool_]
    put_again: NDArray[np.bool_]
    channel: NDArray[np.int32]
    xmitq: NDArray[np.int32]


def left_alone(reason: str) -> ReallocationResult:
    """What is told of a message that is not eligible."""
    return ReallocationResult(w.Reallocation.NOT_ELIGIBLE.value, ineligible_reason=reason)


def result_of(
    answer: Mapping[str, Any], stopped: str, deciding: Mapping[int, int | None]
) -> ReallocationResult:
    """What is told of a message that chose.

    Args:
        answer: of routing, a row of `ANSWER_SCHEMA`.
        stopped: name of the channel that it waited for.
        deciding: by plan, the rule that decides where that channel is chosen again.
    """
    if answer[c.REASON] != 0:
        return ReallocationResult(w.Reallocation.FAILED.value, reason=answer[c.REASON])
    if answer[c.CHANNEL] == stopped:
        rule = deciding.get(answer[c.PLAN_ID])
        return ReallocationResult(w.Reallocation.STILL_FAVOURED.value, deciding_rule=rule)
    return ReallocationResult(
        w.Reallocation.MOVED.value,
        to_qmgr=answer[c.DEST_QMGR],
        to_object=answer[c.DEST_OBJECT],
        to_cluster=answer[c.CLUSTER],
        to_channel=answer[c.CHANNEL],
        to_xmitq=answer[c.XMITQ],
    )


def gathered(
    answer: NDArray[np.int64],
    results: Sequence[ReallocationResult],
    channels: NameCodes,
    queues: NameCodes,
) -> Ends:
    """The answers as columns.

    Args:
        answer: (messages,) index into `results`.
        results: the distinct answers.
        channels: codes of channels; new ones are added.
        queues: codes of transmission queues; new ones are added.
    """
    columns = list(zip(*results, strict=True))[: len(SAID)] or [()] * len(SAID)
    arrays = [pa.array(x, f.type) for x, f in zip(columns, SAID, strict=True)]
    return Ends(
        answer,
        pa.Table.from_arrays(arrays, schema=SAID),
        np.array([x.outcome == w.Reallocation.MOVED for x in results], dtype=np.bool_),
        np.array([x.outcome in _CHOSE_ANEW for x in results], dtype=np.bool_),
        np.array([channels.code(x.to_channel) for x in results], dtype=np.int32),
        np.array([queues.code(x.to_xmitq) for x in results], dtype=np.int32),
    )


def counts_of(ends: Ends) -> dict[str, Any]:
    """Messages by outcome, by reason, and by deciding rule."""
    each = np.bincount(ends.answer, minlength=ends.answers.num_rows).tolist()
    counts: dict[str, Any] = {w.WAITING: len(ends.answer), "reasons": {}, "rules": {}}
    counts |= {x.value.lower(): 0 for x in w.Reallocation}
    for row, count in zip(ends.answers.to_pylist(), each, strict=True):
        counts[row[w.OUTCOME].lower()] += count
        for name, kind in (("reasons", w.INELIGIBLE_REASON), ("rules", w.DECIDING_RULE)):
            if row[kind] is not None:
                label = str(row[kind])
                counts[name][label] = counts[name].get(label, 0) + count
    return counts


# MERGED redrive:
# The waiting messages of one queue manager meet its events, one event after the other; no Spark.
#
# Events of one queue manager are sequential, as messages are: each begins with the history, and
# with
# the messages where they are, that the one before it left. Choosing is routing's own kernel.
#
# Memory: about 100 bytes for each waiting message of the queue manager, its message id included.
#
# Source: SEMANTICS 8, P22, P27, P29 to P32.


ROWS_AT_A_TIME: Final = 100_000
NAMED_QMGR: Final = REASONS.index(w.IneligibleReason.NAMED_QMGR)


@dataclass(frozen=True, slots=True)
class EventBlock:
    """Rows of one event as an Arrow stream; the last block of each event has its figures."""

    data: bytes
    figures: str = ""


class Redrive:
    """One queue manager's waiting messages, and its history as it goes from event to event."""

    def __init__(self, qmgr: str, messages: pa.Table, documents: dict[str, str | None]) -> None:
        """Take the messages, in transmission queue order.

        Args:
            qmgr: the queue manager.
            messages: columns of `waiting.waiting_messages`, by (put_seq, message_id).
            documents: JSON of `facts`, `situations`, `events` and `past`.
        """
        self._messages = messages
        events = json.loads(documents["events"] or "[]")
        self._events: list[dict[str, Any]] = events
        self._past: dict[str, Any] = json.loads(documents["past"] or "{}")
        self._read_plans(qmgr, documents)
        self._channels, self._queues = NameCodes([]), NameCodes([])
        self._channel = self._channels.codes(messages[c.CHANNEL])
        self._xmitq = self._queues.codes(messages[c.XMITQ])
        self._put_time = messages[c.PUT_TIME].to_numpy().copy()
        self._ineligible = messages[INELIGIBLE].to_numpy()
        self._keys, self._request = np.unique(messages[REQUEST_KEY].to_numpy(), return_inverse=True)

    def run(self) -> Iterator[EventBlock]:
        """Run the events in order."""
        for event in self._events:
            yield from self._run(event)

    def _read_plans(self, qmgr: str, documents: dict[str, str | None]) -> None:
        """Plans, the situations that they are for, and the history over their channels."""
        facts = read_document(documents[FACTS])
        plans = read_facts({qmgr: facts}, sorted(set(facts[PLANS][c.SNAPSHOT_ID])))
        self._index = plans.index
        self._choices = plans.choices_of(0)
        self._to = plans.channels_of(0)
        self._named = AnswerCodes(plans)
        self._plan_of: dict[tuple[str, str, str], dict[int, dict[str, Any]]] = {}
        for row in json.loads(documents["situations"] or "[]"):
            key = (row[c.SNAPSHOT_ID], row["stopped_channel"], row["stopped_status"])
            self._plan_of.setdefault(key, {})[row["request_key"]] = row
        known = {(to, channel): values for to, channel, *values in self._past.get("balance", [])}
        rows = [known.get(channel, [0, 0]) for channel in self._to]
        self._balance = np.array(rows, dtype=np.int64).reshape(len(rows), 2)
        self._counter = np.array([self._past.get("counter", 0)], dtype=np.int64)

    def _run(self, event: dict[str, Any]) -> Iterator[EventBlock]:
        """Run one event: who waits, who chooses, what they choose, where they then are."""
        if event[w.EVENT_ID] in self._past.get("resetting", []):
            self._balance[:, 1] = 0
        channel = self._channels.code(event[c.CHANNEL])
        waits = self._waiting(event, channel)
        rows = self._plan_of.get((event[c.SNAPSHOT_ID], event[c.CHANNEL], event[c.STATUS]), {})
        ineligible = self._why_not(waits, rows)
        choosing = waits[ineligible == 0]
        plan = self._plan_index(choosing, rows)
        before = int(self._counter[0])
        chosen = choose(plan, self._choices, self._counter, self._balance)
        ends = self._ends(ineligible, plan, chosen, event[c.CHANNEL], rows)
        from_xmitq = self._xmitq[waits]
        moved = ends.moved[ends.answer]
        self._channel[waits] = np.where(moved, ends.channel[ends.answer], channel)
        self._xmitq[waits] = np.where(moved, ends.xmitq[ends.answer], from_xmitq)
        self._put_time[waits[ends.put_again[ends.answer]]] = event[w.AT]
        figures = json.dumps(
            {w.EVENT_ID: event[w.EVENT_ID]}
            | counts_of(ends)
            | {"choices": self._added(chosen), w.CHOICES_MADE: int(self._counter[0]) - before}
        )
        starts = range(0, max(len(waits), 1), ROWS_AT_A_TIME)
        for start in starts:
            part = slice(start, start + ROWS_AT_A_TIME)
            rows_of = self._rows(event, waits[part], ends, ends.answer[part], from_xmitq[part])
            yield EventBlock(to_ipc(rows_of), figures if start == starts[-1] else "")

    def _waiting(self, event: dict[str, Any], channel: int) -> NDArray[np.int64]:
        """(waiting,) the channel's messages that wait at an event, in order (SEMANTICS 8)."""
        is_waiting = (self._channel == channel) & (self._put_time <= event[w.AT])
        if event.get(w.PUT_FROM) is not None:
            is_waiting &= self._put_time >= event[w.PUT_FROM]
        places: NDArray[np.int64] = np.nonzero(is_waiting)[0]
        last = event.get(c.BACKLOG)
        return places if last is None else places[max(len(places) - last, 0) :]

    def _why_not(
        self, waits: NDArray[np.int64], rows: dict[int, dict[str, Any]]
    ) -> NDArray[np.int8]:
        """(waiting,) code of `REASONS`; a topic that is DIRECT now names a queue manager (P31)."""
        codes: NDArray[np.int8] = self._ineligible[waits].copy()
        is_direct = np.array([bool(rows.get(int(x), {}).get("is_direct")) for x in self._keys])
        if is_direct.any():
            names = is_direct[self._request[waits]]
            codes[names & ((codes == 0) | (codes > NAMED_QMGR))] = NAMED_QMGR
        return codes

    def _plan_index(
        self, choosing: NDArray[np.int64], rows: dict[int, dict[str, Any]]
    ) -> NDArray[np.int32]:
        """(choosing,) index of each message's plan in this situation."""
        index = self._index
        ids = [rows.get(int(x), {}).get(c.PLAN_ID, 0) for x in self._keys]
        of_request = np.array([index.get(x, NOWHERE) for x in ids] or [0], dtype=np.int32)
        plan = of_request[self._request[choosing]]
        if (plan == NOWHERE).any():
            raise LakeStateError(
                "cannot determine the routes of some waiting messages, probably because "
                "messages were routed or deleted while this command was running: run the "
                "command again"
            )
        return plan

    def _ends(
        self,
        ineligible: NDArray[np.int8],
        plan: NDArray[np.int32],
        chosen: NDArray[np.int64],
        stopped: str,
        rows: dict[int, dict[str, Any]],
    ) -> Ends:
        """What became of each waiting message, by distinct (reason, plan, route)."""
        code = -ineligible.astype(np.int64)
        free = np.zeros(len(plan), dtype=np.bool_)
        code[ineligible == 0] = self._named.codes(plan, None, chosen, free)
        answer, unique = pd.factorize(code)
        deciding = {row[c.PLAN_ID]: row.get(w.DECIDING_RULE) for row in rows.values()}
        answers = iter(self._named.answers(unique[unique >= 0]).to_pylist())
        results = [
            left_alone(REASONS[-value])
            if value < 0
            else result_of(next(answers), stopped, deciding)
            for value in unique.tolist()
        ]
        return gathered(answer, results, self._channels, self._queues)

    def _added(self, chosen: NDArray[np.int64]) -> list[list[Any]]:
        """[dest_qmgr, channel, chosen, last, factor] of each channel that the event chose."""
        routes = chosen[chosen != NOT_CHOSEN]
        channel = self._choices.channel[routes]
        size = len(self._to)
        count = np.bincount(channel, minlength=size)
        factor = np.bincount(
            channel, weights=LARGEST_STEP // self._choices.weight[routes], minlength=size
        )
        last = np.zeros(size, dtype=np.int64)
        last[channel] = np.arange(1, len(routes) + 1)
        return [
            [*self._to[at], int(count[at]), int(last[at]), int(factor[at])]
            for at in np.nonzero(count)[0].tolist()
        ]

    def _rows(
        self,
        event: dict[str, Any],
        waits: NDArray[np.int64],
        ends: Ends,
        answer: NDArray[np.int64],
        from_xmitq: NDArray[np.int32],
    ) -> pa.Table:
        """Rows of `reallocations` less what is the same for the whole event."""
        of_message = self._messages.select(
            [c.MESSAGE_ID, c.PUT_SEQ, c.PLAN_ID, w.MESSAGE_KEY, w.DUPLICATE]
        ).take(pa.array(waits))
        of_answer = ends.answers.take(pa.array(answer))
        same = {
            w.EVENT_ID: pa.repeat(event[w.EVENT_ID], len(waits)),
            w.FROM_CHANNEL: pa.repeat(event[c.CHANNEL], len(waits)),
            w.AT: pa.repeat(pa.scalar(event[w.AT], pa.int64()), len(waits)),
            w.EVENT_NUMBER: pa.repeat(pa.scalar(event["number"], pa.int64()), len(waits)),
        }
        placed = {
            w.TO_CHANNEL: self._channels.column(self._channel[waits]),
            w.FROM_XMITQ: self._queues.column(from_xmitq),
            w.TO_XMITQ: self._queues.column(self._xmitq[waits]),
        }
        columns = [{x: t[x] for x in t.column_names} for t in (of_message, of_answer)]
        return pa.table({**columns[0], **columns[1], **same, **placed}).combine_chunks()
