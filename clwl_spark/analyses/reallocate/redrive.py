"""Apply events to one queue manager's waiting messages, in a worker.

Events are sequential: each starts from the balancing history and the message locations that the
previous one left. Routes are chosen by routing's kernel. Results are kept once per distinct
answer, because millions of messages share a few. A message needs about 100 bytes of memory.

Source: SEMANTICS 8, P22, P27, P29 to P32.
"""

import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final, NamedTuple

import numpy as np
import pandas as pd
import pyarrow as pa
from numpy.typing import NDArray

from clwl_spark.analyses.reallocate.account import GONE_AT, HELD_UNTIL
from clwl_spark.analyses.reallocate.waiting import (
    INELIGIBLE,
    INELIGIBLE_REASONS,
    REQUEST_KEY,
    REROUTED,
)
from clwl_spark.errors import LakeStateError
from clwl_spark.mq.algorithm.choose import (
    NOT_CHOSEN,
    choose_routes,
)
from clwl_spark.mq.vocabulary import LARGEST_STEP
from clwl_spark.planning.facts import FACTS, PLANS, parse_facts
from clwl_spark.routing.answers import AnswerCodes
from clwl_spark.routing.blocks import to_ipc
from clwl_spark.routing.bucket_plans import read_facts
from clwl_spark.tables import columns as c
from clwl_spark.tables import waiting as w
from clwl_spark.tables.timestamps import LAST

NOWHERE: Final = -1
RESULT_SCHEMA: Final = pa.schema(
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
    """Encodes channel or queue names as integers; `NOWHERE` stands for null."""

    names: list[str]

    def code(self, name: str | None) -> int:
        """Return a channel or queue name's integer code, assigning one if the name is new."""
        if name is None:
            return NOWHERE
        if name not in self.names:
            self.names.append(name)
        return self.names.index(name)

    def codes(self, column: pa.ChunkedArray) -> NDArray[np.int32]:
        """Encode an Arrow column of channel or queue names as integers."""
        encoded = column.combine_chunks().dictionary_encode()
        lookup = np.array([self.code(x) for x in encoded.dictionary.to_pylist()] or [0], np.int32)
        indices = encoded.indices.fill_null(0).to_numpy(zero_copy_only=False)
        null = column.is_null().to_numpy()
        return np.where(null, NOWHERE, lookup[indices]).astype(np.int32)

    def column(self, codes: NDArray[np.int32]) -> pa.Array:
        """Decode integers into an Arrow column of channel or queue names."""
        indices = pa.array(codes, mask=codes == NOWHERE)
        return pa.DictionaryArray.from_arrays(indices, pa.array(self.names, pa.string())).cast(
            pa.string()
        )


class MessageResult(NamedTuple):
    """The result of an event for one message; the first fields are those of `RESULT_SCHEMA`."""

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
class EventResults:
    """The results of an event for all its messages, stored once per distinct answer.

    Attributes:
        answer: (messages,) index into the other fields.
        answers: rows of `RESULT_SCHEMA`.
        moved: (answers,) the message changes channel.
        put_again: (answers,) its put time becomes that of the event.
        channel: (answers,) code of its new channel.
        xmitq: (answers,) code of its new transmission queue.
    """

    answer: NDArray[np.int64]
    answers: pa.Table
    moved: NDArray[np.bool_]
    put_again: NDArray[np.bool_]
    channel: NDArray[np.int32]
    xmitq: NDArray[np.int32]


def ineligible_result(reason: str) -> MessageResult:
    """Return the result for a message that is not eligible for reallocation."""
    return MessageResult(w.Reallocation.NOT_ELIGIBLE.value, ineligible_reason=reason)


def rerouted_result(
    answer: Mapping[str, Any], stopped: str, deciding: Mapping[int, int | None]
) -> MessageResult:
    """Classify a message's rerouting as failed, still on the stopped channel, or moved.

    `answer` is a row of `ANSWER_SCHEMA`. `deciding` has, by plan_id, the rule that favours the
    `stopped` channel.
    """
    if answer[c.REASON] != 0:
        return MessageResult(w.Reallocation.FAILED.value, reason=answer[c.REASON])
    if answer[c.CHANNEL] == stopped:
        rule = deciding.get(answer[c.PLAN_ID])
        return MessageResult(w.Reallocation.STILL_FAVOURED.value, deciding_rule=rule)
    return MessageResult(
        w.Reallocation.MOVED.value,
        to_qmgr=answer[c.DEST_QMGR],
        to_object=answer[c.DEST_OBJECT],
        to_cluster=answer[c.CLUSTER],
        to_channel=answer[c.CHANNEL],
        to_xmitq=answer[c.XMITQ],
    )


def results_to_columns(
    answer: NDArray[np.int64],
    results: Sequence[MessageResult],
    channels: NameCodes,
    queues: NameCodes,
) -> EventResults:
    """Convert distinct reallocation results to arrays; `answer` has each message's index in them.

    New channel and queue names are added to `channels` and `queues`.
    """
    columns = list(zip(*results, strict=True))[: len(RESULT_SCHEMA)] or [()] * len(RESULT_SCHEMA)
    arrays = [pa.array(x, f.type) for x, f in zip(columns, RESULT_SCHEMA, strict=True)]
    return EventResults(
        answer,
        pa.Table.from_arrays(arrays, schema=RESULT_SCHEMA),
        np.array([x.outcome == w.Reallocation.MOVED for x in results], dtype=np.bool_),
        np.array([x.outcome in REROUTED for x in results], dtype=np.bool_),
        np.array([channels.code(x.to_channel) for x in results], dtype=np.int32),
        np.array([queues.code(x.to_xmitq) for x in results], dtype=np.int32),
    )


def count_results(results: EventResults) -> dict[str, Any]:
    """Count a stopped channel's messages by reallocation result, reason and deciding rule."""
    per_answer = np.bincount(results.answer, minlength=results.answers.num_rows).tolist()
    counts: dict[str, Any] = {w.WAITING: len(results.answer), "reasons": {}, "rules": {}}
    counts |= {x.value.lower(): 0 for x in w.Reallocation}
    for row, count in zip(results.answers.to_pylist(), per_answer, strict=True):
        counts[row[w.OUTCOME].lower()] += count
        for name, kind in (("reasons", w.INELIGIBLE_REASON), ("rules", w.DECIDING_RULE)):
            if row[kind] is not None:
                label = str(row[kind])
                counts[name][label] = counts[name].get(label, 0) + count
    return counts


ROWS_AT_A_TIME: Final = 100_000
NAMED_QMGR: Final = INELIGIBLE_REASONS.index(w.IneligibleReason.NAMED_QMGR)
_IN_DOUBT: Final = INELIGIBLE_REASONS.index(w.IneligibleReason.IN_DOUBT)


@dataclass(frozen=True, slots=True)
class EventBlock:
    """Rows of one event as an Arrow stream; an event's last block has its counts, as JSON."""

    data: bytes
    figures: str = ""


class Reallocator:
    """Applies events in order to one queue manager's waiting messages and balancing history."""

    def __init__(self, qmgr: str, messages: pa.Table, documents: dict[str, str | None]) -> None:
        """Take the rows of `messages_to_reallocate`, in transmission queue order.

        `documents` has the JSON of `facts`, `situations`, `events` and `past`.
        """
        self._messages = messages
        events = json.loads(documents["events"] or "[]")
        self._events: list[dict[str, Any]] = events
        self._history: dict[str, Any] = json.loads(documents["past"] or "{}")
        self._read_plans(qmgr, documents)
        self._channels, self._queues = NameCodes([]), NameCodes([])
        self._channel = self._channels.codes(messages[c.CHANNEL])
        self._xmitq = self._queues.codes(messages[c.XMITQ])
        self._put_time = messages[c.PUT_TIME].to_numpy().copy()
        self._held_until = messages[HELD_UNTIL].to_numpy().copy()
        self._ineligible = messages[INELIGIBLE].to_numpy()
        self._keys, self._request = np.unique(messages[REQUEST_KEY].to_numpy(), return_inverse=True)

    def run(self) -> Iterator[EventBlock]:
        """Reallocate at each channel stop in order, and yield the results as Arrow streams."""
        for event in self._events:
            yield from self._apply_event(event)

    def _read_plans(self, qmgr: str, documents: dict[str, str | None]) -> None:
        """Load into this object the puts' routes per channel stop, and the balancing counters."""
        facts = parse_facts(documents[FACTS])
        plans = read_facts({qmgr: facts}, sorted(set(facts[PLANS][c.SNAPSHOT_ID])))
        self._index = plans.index
        self._choices = plans.choices_of(0)
        self._destinations = plans.channels_of(0)
        self._answer_codes = AnswerCodes(plans)
        self._situation_plans: dict[tuple[str, str, str], dict[int, dict[str, Any]]] = {}
        for row in json.loads(documents["situations"] or "[]"):
            key = (row[c.SNAPSHOT_ID], row["stopped_channel"], row["stopped_status"])
            self._situation_plans.setdefault(key, {})[row["request_key"]] = row
        history = {
            (to, channel): values for to, channel, *values in self._history.get("balance", [])
        }
        rows = [history.get(channel, [0, 0]) for channel in self._destinations]
        self._balance = np.array(rows, dtype=np.int64).reshape(len(rows), 2)
        self._counter = np.array([self._history.get("counter", 0)], dtype=np.int64)

    def _apply_event(self, event: dict[str, Any]) -> Iterator[EventBlock]:
        """Reroute the eligible messages of one stopped channel; yield Arrow streams of results."""
        if event[w.EVENT_ID] in self._history.get("resetting", []):
            self._balance[:, 1] = 0
        channel = self._channels.code(event[c.CHANNEL])
        waits = self._waiting_indexes(event, channel)
        plans = self._situation_plans.get(
            (event[c.SNAPSHOT_ID], event[c.CHANNEL], event[c.STATUS]), {}
        )
        ineligible = self._ineligible_codes(waits, plans)
        batch = ineligible[: event.get(c.INDOUBT) or 0]
        batch[batch == 0] = _IN_DOUBT
        choosing = waits[ineligible == 0]
        plan = self._plan_index(choosing, plans)
        before = int(self._counter[0])
        chosen = choose_routes(plan, self._choices, self._counter, self._balance)
        results = self._group_results(ineligible, plan, chosen, event[c.CHANNEL], plans)
        from_xmitq = self._xmitq[waits]
        moved = results.moved[results.answer]
        self._channel[waits] = np.where(moved, results.channel[results.answer], channel)
        self._xmitq[waits] = np.where(moved, results.xmitq[results.answer], from_xmitq)
        self._held_until[waits[moved]] = LAST
        self._put_time[waits[results.put_again[results.answer]]] = event[w.AT]
        counts = json.dumps(
            {w.EVENT_ID: event[w.EVENT_ID]}
            | count_results(results)
            | {
                "choices": self._choice_totals(chosen),
                w.CHOICES_MADE: int(self._counter[0]) - before,
            }
        )
        starts = range(0, max(len(waits), 1), ROWS_AT_A_TIME)
        for start in starts:
            part = slice(start, start + ROWS_AT_A_TIME)
            block = self._result_rows(
                event, waits[part], results, results.answer[part], from_xmitq[part]
            )
            yield EventBlock(to_ipc(block), counts if start == starts[-1] else "")

    def _waiting_indexes(self, event: dict[str, Any], channel: int) -> NDArray[np.int64]:
        """Return the indexes of the messages that wait for a channel when it stops, in order."""
        is_waiting = (self._channel == channel) & (self._put_time <= event[w.AT])
        is_waiting &= self._messages[GONE_AT].to_numpy() >= event[w.AT]
        if event.get(HELD_UNTIL):
            return np.flatnonzero(is_waiting & (self._held_until >= event[w.AT]))
        if event.get(w.PUT_FROM) is not None:
            is_waiting &= self._put_time >= event[w.PUT_FROM]
        indexes: NDArray[np.int64] = np.nonzero(is_waiting)[0]
        last = event.get(c.BACKLOG)
        return indexes if last is None else indexes[max(len(indexes) - last, 0) :]

    def _ineligible_codes(
        self, waits: NDArray[np.int64], plans: dict[int, dict[str, Any]]
    ) -> NDArray[np.int8]:
        """Return why each message cannot be reallocated, as an `INELIGIBLE_REASONS` index or 0.

        A publication to a topic that is now CLROUTE(DIRECT) counts as naming a queue manager (P31).
        """
        codes: NDArray[np.int8] = self._ineligible[waits].copy()
        is_direct = np.array([bool(plans.get(int(x), {}).get("is_direct")) for x in self._keys])
        if is_direct.any():
            names_qmgr = is_direct[self._request[waits]]
            codes[names_qmgr & ((codes == 0) | (codes > NAMED_QMGR))] = NAMED_QMGR
        return codes

    def _plan_index(
        self, choosing: NDArray[np.int64], plans: dict[int, dict[str, Any]]
    ) -> NDArray[np.int32]:
        """Return, per message to reallocate, the index of its set of possible routes.

        Raises LakeStateError if a message has none.
        """
        index = self._index
        ids = [plans.get(int(x), {}).get(c.PLAN_ID, 0) for x in self._keys]
        of_request = np.array([index.get(x, NOWHERE) for x in ids] or [0], dtype=np.int32)
        plan = of_request[self._request[choosing]]
        if (plan == NOWHERE).any():
            raise LakeStateError(
                "cannot determine the routes of some waiting messages, probably because "
                "messages were routed or deleted while this command was running: run the "
                "command again"
            )
        return plan

    def _group_results(
        self,
        ineligible: NDArray[np.int8],
        plan: NDArray[np.int32],
        chosen: NDArray[np.int64],
        stopped: str,
        plans: dict[int, dict[str, Any]],
    ) -> EventResults:
        """Return the messages' reallocation results, storing each distinct result only once."""
        code = -ineligible.astype(np.int64)
        free = np.zeros(len(plan), dtype=np.bool_)
        code[ineligible == 0] = self._answer_codes.codes(plan, None, chosen, free)
        answer, unique = pd.factorize(code)
        deciding = {row[c.PLAN_ID]: row.get(w.DECIDING_RULE) for row in plans.values()}
        answers = iter(self._answer_codes.answers(unique[unique >= 0]).to_pylist())
        results = [
            ineligible_result(INELIGIBLE_REASONS[-value])
            if value < 0
            else rerouted_result(next(answers), stopped, deciding)
            for value in unique.tolist()
        ]
        return results_to_columns(answer, results, self._channels, self._queues)

    def _choice_totals(self, chosen: NDArray[np.int64]) -> list[list[Any]]:
        """Sum what a reallocation adds to each chosen channel's workload balancing counters.

        Each row is [dest_qmgr, channel, times chosen, number of its last choice, added factor].
        """
        routes = chosen[chosen != NOT_CHOSEN]
        channel = self._choices.channel[routes]
        size = len(self._destinations)
        count = np.bincount(channel, minlength=size)
        factor = np.bincount(
            channel, weights=LARGEST_STEP // self._choices.weight[routes], minlength=size
        )
        last = np.zeros(size, dtype=np.int64)
        last[channel] = np.arange(1, len(routes) + 1)
        return [
            [*self._destinations[at], int(count[at]), int(last[at]), int(factor[at])]
            for at in np.nonzero(count)[0].tolist()
        ]

    def _result_rows(
        self,
        event: dict[str, Any],
        waits: NDArray[np.int64],
        results: EventResults,
        answer: NDArray[np.int64],
        from_xmitq: NDArray[np.int32],
    ) -> pa.Table:
        """Build the `reallocations` rows of some messages at one channel stop, without `qmgr`."""
        of_message = self._messages.select(
            [c.MESSAGE_ID, c.PUT_SEQ, c.PLAN_ID, w.MESSAGE_KEY, w.DUPLICATE]
        ).take(pa.array(waits))
        of_answer = results.answers.take(pa.array(answer))
        of_event = {
            w.EVENT_ID: pa.repeat(event[w.EVENT_ID], len(waits)),
            w.FROM_CHANNEL: pa.repeat(event[c.CHANNEL], len(waits)),
            w.AT: pa.repeat(pa.scalar(event[w.AT], pa.int64()), len(waits)),
            w.EVENT_NUMBER: pa.repeat(pa.scalar(event["number"], pa.int64()), len(waits)),
        }
        locations = {
            w.TO_CHANNEL: self._channels.column(self._channel[waits]),
            w.FROM_XMITQ: self._queues.column(from_xmitq),
            w.TO_XMITQ: self._queues.column(self._xmitq[waits]),
        }
        columns = [{x: t[x] for x in t.column_names} for t in (of_message, of_answer)]
        return pa.table({**columns[0], **columns[1], **of_event, **locations}).combine_chunks()
