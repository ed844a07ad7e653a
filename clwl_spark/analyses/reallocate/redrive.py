"""Apply events to one queue manager's waiting messages, in a worker.

Events are sequential: each starts from the balancing history and the message locations that the
previous one left. A message needs about 100 bytes of memory.

Source: SEMANTICS 8, P22, P27, P29 to P32.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Any, Final, NamedTuple

import numpy as np
import pandas as pd
import pyarrow as pa
from numpy.typing import NDArray

from clwl_spark.analyses.reallocate.account import GONE_AT, HELD_UNTIL
from clwl_spark.analyses.reallocate.events import LakeEvent
from clwl_spark.analyses.reallocate.history import PriorHistory
from clwl_spark.analyses.reallocate.waiting import (
    INELIGIBLE,
    INELIGIBLE_REASONS,
    REQUEST_KEY,
    REROUTED,
)
from clwl_spark.mq.vocabulary import LARGEST_STEP
from clwl_spark.pipeline.backlogs.balancing import Balancer
from clwl_spark.pipeline.backlogs.model import Rotation
from clwl_spark.rows import Row
from clwl_spark.tables import REALLOCATIONS
from clwl_spark.tables import columns as c
from clwl_spark.tables import waiting as w
from clwl_spark.tables.timestamps import LAST

_DESTINATION: Final = {
    w.TO_QMGR: c.DEST_QMGR,
    w.TO_OBJECT: c.DEST_OBJECT,
    w.TO_CLUSTER: c.CLUSTER,
    w.TO_CHANNEL: c.CHANNEL,
    w.TO_XMITQ: c.XMITQ,
}
_RESULT: Final = REALLOCATIONS.arrow(
    [w.OUTCOME, w.DECIDING_RULE, w.INELIGIBLE_REASON, c.REASON, *_DESTINATION]
)
_ROWS: Final = REALLOCATIONS.arrow(REALLOCATIONS.names)
_NAMED_QMGR: Final = INELIGIBLE_REASONS.index(w.IneligibleReason.NAMED_QMGR)
_IN_DOUBT: Final = INELIGIBLE_REASONS.index(w.IneligibleReason.IN_DOUBT)
PLANNED: Final = (0, INELIGIBLE_REASONS.index(w.IneligibleReason.SYSTEM_MESSAGE))
"""The values of `ineligible` that the event's snapshot can still change."""


class Rerouting(NamedTuple):
    """A put's rotation during a stop, and the `rerouted_result` of each of its routes."""

    rotation: Rotation
    results: Sequence[Row]


def rerouted_result(outcome: Row, stopped: str, rule: int) -> Row:
    """Classify a new choice. `rule` is the one that favours the `stopped` channel."""
    if outcome[c.REASON]:
        return {w.OUTCOME: w.Reallocation.FAILED.value, c.REASON: outcome[c.REASON]}
    if outcome[c.CHANNEL] == stopped:
        return {w.OUTCOME: w.Reallocation.STILL_FAVOURED.value, w.DECIDING_RULE: rule}
    return {w.OUTCOME: w.Reallocation.MOVED.value} | {
        x: outcome[y] for x, y in _DESTINATION.items()
    }


class Reallocator:
    """One queue manager's `messages_to_reallocate`, in queue order, and its balancing history."""

    def __init__(self, messages: pa.Table, history: PriorHistory) -> None:
        self._messages, self._history = messages, history
        self._channel, self._xmitq, self._put_time, self._held_until = (
            messages[x].to_pandas().to_numpy().copy()
            for x in (c.CHANNEL, c.XMITQ, c.PUT_TIME, HELD_UNTIL)
        )

    def apply(self, event: LakeEvent, puts: Mapping[int, Rerouting]) -> tuple[pa.Table, Row]:
        """Reallocate at an event, and return its rows of `reallocations` and its totals.

        `puts` has every PLANNED request_key, apart from publications that are now DIRECT (P31).
        """
        if event.event_id in self._history.resetting:
            self._history.reset()
        waiting = self._waiting(event)
        messages = self._messages.take(waiting)
        put = pd.Index([*puts], dtype=np.int64).get_indexer(messages[REQUEST_KEY].to_numpy())
        answer = messages[INELIGIBLE].to_numpy().astype(np.int64)
        answer[np.isin(answer, PLANNED) & (put < 0)] = _NAMED_QMGR
        batch = answer[: event.in_doubt or 0]
        batch[batch == 0] = _IN_DOUBT
        chosen, choices = self._choose(put[answer == 0].astype(np.int32), [*puts.values()])
        answer[answer == 0] = len(INELIGIBLE_REASONS) + chosen
        stays = {w.OUTCOME: w.Reallocation.NOT_ELIGIBLE.value}
        results = [stays | {w.INELIGIBLE_REASON: x} for x in INELIGIBLE_REASONS]
        results += [y for x in puts.values() for y in x.results]
        table = pa.Table.from_pylist(results, _RESULT)
        columns = {x: y[x] for y in (messages, table.take(answer)) for x in y.column_names}
        columns[w.FROM_XMITQ] = self._xmitq[waiting]
        self._move(waiting, table, answer, event.what.at)
        columns |= {w.TO_CHANNEL: self._channel[waiting], w.TO_XMITQ: self._xmitq[waiting]}
        same = {
            w.EVENT_ID: event.event_id,
            w.EVENT_NUMBER: event.number,
            w.AT: event.what.at,
            w.FROM_CHANNEL: event.what.channel,
        }
        columns |= {x: pa.repeat(y, len(waiting)) for x, y in same.items()}
        return pa.table(columns, _ROWS), _count(results, answer) | {"choices": choices}

    def _waiting(self, event: LakeEvent) -> NDArray[np.int64]:
        """Return the indexes of the messages that wait for a channel when it stops, in order."""
        at, waits = event.what.at, event.waits
        is_waiting = (self._channel == event.what.channel) & (self._put_time <= at)
        is_waiting &= self._messages[GONE_AT].to_numpy() >= at
        if waits.is_stored:
            return np.flatnonzero(is_waiting & (self._held_until >= at))
        if waits.put_from is not None:
            is_waiting &= self._put_time >= waits.put_from
        indexes = np.flatnonzero(is_waiting)
        return indexes if waits.last is None else indexes[max(len(indexes) - waits.last, 0) :]

    def _choose(
        self, put: NDArray[np.int32], puts: Sequence[Rerouting]
    ) -> tuple[NDArray[np.int64], list[Row]]:
        """Return each message's index among all results, and rows of `reallocation_choices`."""
        history = self._history
        chosen = Balancer([x.rotation for x in puts], history.counter, history.balance).choose(put)
        starts = np.cumsum([0, *(len(x.results) for x in puts)])
        chosen += starts[put]
        routes = {
            at: z
            for x, y in zip(puts, starts.tolist(), strict=False)
            for at, z in enumerate(x.rotation.routes, y)
        }
        counted = chosen[np.isin(chosen, [*routes])]
        totals: dict[tuple[str, str], Counter[str]] = {}
        used = np.unique(counted[::-1], return_index=True, return_counts=True)
        for route, from_end, count in zip(*(x.tolist() for x in used), strict=True):
            channel, weight, _ = routes[route]
            own = totals.setdefault(channel, Counter())
            own.update({w.CHOSEN: count, w.FACTOR: count * (LARGEST_STEP // weight)})
            own[w.LAST] = max(own[w.LAST], len(counted) - from_end)
        rows: list[Row] = [{c.DEST_QMGR: x[0], c.CHANNEL: x[1], **y} for x, y in totals.items()]
        history.add_choices(rows, len(counted))
        return chosen, rows

    def _move(
        self, waiting: NDArray[np.int64], results: pa.Table, answer: NDArray[np.int64], at: int
    ) -> None:
        outcomes = results[w.OUTCOME].to_numpy()
        moves = (outcomes == w.Reallocation.MOVED.value)[answer]
        self._channel[waiting[moves]] = results[w.TO_CHANNEL].to_numpy()[answer[moves]]
        self._xmitq[waiting[moves]] = results[w.TO_XMITQ].to_numpy()[answer[moves]]
        self._held_until[waiting[moves]] = LAST
        self._put_time[waiting[np.isin(outcomes, REROUTED)[answer]]] = at


def _count(results: Sequence[Row], answer: NDArray[np.int64]) -> dict[str, Any]:
    """Count messages by outcome, by the reason why they are not eligible, and by deciding rule."""
    counts, reasons, rules = Counter({w.WAITING: len(answer)}), Counter[str](), Counter[str]()
    for row, count in zip(results, np.bincount(answer).tolist(), strict=False):
        counts[row[w.OUTCOME].lower()] += count
        for name, counter in ((w.INELIGIBLE_REASON, reasons), (w.DECIDING_RULE, rules)):
            if count and name in row:
                counter[str(row[name])] += count
    return {"counts": counts, "reasons": reasons, "rules": rules}
