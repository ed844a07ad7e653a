"""Apply events to one queue manager's waiting messages, in a worker.

Events are sequential: each starts from the balancing history and the message locations that the
previous one left. A message needs about 100 bytes of memory.

A rotation is the set of routes among which workload balancing alternates for one put.

Source: SEMANTICS 8, P22, P27, P29 to P32.
"""

from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from typing import Any, Final, NamedTuple

import numpy as np
import pandas as pd
import pyarrow as pa
from numpy.typing import NDArray

from clwl_spark.lakehouse.backlogs.balancing import Balancer
from clwl_spark.lakehouse.backlogs.model import Rotation
from clwl_spark.mq.vocabulary import LARGEST_STEP
from clwl_spark.rows import Row
from clwl_spark.tables import REALLOCATIONS
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import LAST
from clwl_spark.tables.waiting import (
    AT,
    CHOSEN,
    DECIDING_RULE,
    EVENT_ID,
    EVENT_NUMBER,
    FACTOR,
    FROM_CHANNEL,
    FROM_XMITQ,
    INELIGIBLE_REASON,
    OUTCOME,
    TO_CHANNEL,
    TO_CLUSTER,
    TO_OBJECT,
    TO_QMGR,
    TO_XMITQ,
    WAITING,
    IneligibleReason,
    Reallocation,
)
from clwl_spark.tables.waiting import LAST as LAST_CHOICE
from clwl_spark.tools.reallocate.account import GONE_AT, HELD_UNTIL
from clwl_spark.tools.reallocate.events import LakeEvent
from clwl_spark.tools.reallocate.history import PriorHistory
from clwl_spark.tools.reallocate.waiting import (
    INELIGIBLE,
    INELIGIBLE_REASONS,
    REQUEST_KEY,
    REROUTED,
)

_DESTINATION: Final = {
    TO_QMGR: c.DEST_QMGR,
    TO_OBJECT: c.DEST_OBJECT,
    TO_CLUSTER: c.CLUSTER,
    TO_CHANNEL: c.CHANNEL,
    TO_XMITQ: c.XMITQ,
}
_RESULT: Final = REALLOCATIONS.arrow(
    [OUTCOME, DECIDING_RULE, INELIGIBLE_REASON, c.REASON, *_DESTINATION]
)
_ROWS: Final = REALLOCATIONS.arrow(REALLOCATIONS.names)
_NAMED_QMGR: Final = INELIGIBLE_REASONS.index(IneligibleReason.NAMED_QMGR)
_IN_DOUBT: Final = INELIGIBLE_REASONS.index(IneligibleReason.IN_DOUBT)
_ELIGIBLE: Final = 0
PLANNED: Final = (_ELIGIBLE, INELIGIBLE_REASONS.index(IneligibleReason.SYSTEM_MESSAGE))
"""The values of `ineligible` that the event's snapshot can still change."""


_Route = tuple[tuple[str, str], int, bool]
"""A route of a `Rotation`."""


class Rerouting(NamedTuple):
    """A put's rotation during a stop, and the `rerouted_result` of each of its routes."""

    rotation: Rotation
    results: Sequence[Row]


def rerouted_result(outcome: Row, stopped: str, rule: int) -> Row:
    """Return what choosing a route means for a waiting message: it fails, stays or moves.

    `outcome` is the route. `rule` is the rule to report if it uses the `stopped` channel again.
    """
    if outcome[c.REASON]:
        return {OUTCOME: Reallocation.FAILED.value, c.REASON: outcome[c.REASON]}
    if outcome[c.CHANNEL] == stopped:
        return {OUTCOME: Reallocation.STILL_FAVOURED.value, DECIDING_RULE: rule}
    destination = {column: outcome[source] for column, source in _DESTINATION.items()}
    return {OUTCOME: Reallocation.MOVED.value, **destination}


class Reallocator:
    """One queue manager's `messages_to_reallocate`, in queue order, and its balancing history."""

    def __init__(self, messages: pa.Table, history: PriorHistory) -> None:
        def mutable(column: str) -> NDArray[Any]:
            values: NDArray[Any] = messages[column].to_pandas().to_numpy().copy()
            return values

        self._messages = messages
        self._history = history
        # These columns are copied, because each event updates them for the next one.
        self._channel = mutable(c.CHANNEL)
        self._xmitq = mutable(c.XMITQ)
        self._put_time = mutable(c.PUT_TIME)
        self._held_until = mutable(HELD_UNTIL)

    def apply(self, event: LakeEvent, puts: Mapping[int, Rerouting]) -> tuple[pa.Table, Row]:
        """Reallocate at an event, and return its rows of `reallocations` and its totals.

        `puts` has the routes of each put during the stop, by request_key. It covers all messages
        that may be eligible, apart from publications that are now DIRECT (P31).
        """
        # `resetting` lists the events before which a configuration change resets the history.
        if event.event_id in self._history.resetting:
            self._history.reset()
        waiting = self._waiting(event)
        messages = self._messages.take(waiting)
        results: list[Row] = [
            {OUTCOME: Reallocation.NOT_ELIGIBLE.value, INELIGIBLE_REASON: reason}
            for reason in INELIGIBLE_REASONS
        ]
        for rerouting in puts.values():
            results += rerouting.results

        # Each message gets an index into `results`: its reason to stay, or else its new route.
        request_keys = pd.Index(list(puts), dtype=np.int64)
        put_index = request_keys.get_indexer(messages[REQUEST_KEY].to_numpy())
        result_index = _reasons_to_stay(messages, put_index, event.in_doubt or 0)
        is_eligible = result_index == _ELIGIBLE
        eligible_puts = put_index[is_eligible].astype(np.int32)
        chosen, choices = self._choose(eligible_puts, list(puts.values()))
        result_index[is_eligible] = len(INELIGIBLE_REASONS) + chosen

        result_table = pa.Table.from_pylist(results, _RESULT)
        old_xmitqs = self._xmitq[waiting]  # This is a copy, so `_move` does not change it.
        self._move(waiting, result_table, result_index, event.what.at)
        columns = {
            **_columns_of(messages),
            **_columns_of(result_table.take(result_index)),
            EVENT_ID: pa.repeat(event.event_id, len(waiting)),
            EVENT_NUMBER: pa.repeat(event.number, len(waiting)),
            AT: pa.repeat(event.what.at, len(waiting)),
            FROM_CHANNEL: pa.repeat(event.what.channel, len(waiting)),
            FROM_XMITQ: old_xmitqs,
            TO_CHANNEL: self._channel[waiting],
            TO_XMITQ: self._xmitq[waiting],
        }
        totals = _count(results, result_index) | {"choices": choices}
        return pa.table(columns, _ROWS), totals

    def _waiting(self, event: LakeEvent) -> NDArray[np.int64]:
        """Return the indexes of the messages that wait for a channel when it stops, in order.

        Being routed to the channel is not enough, because a message may have been sent since. The
        event's `waits` says which are unsent: those with a wait stored in the lake (`is_stored`),
        or else those put from `put_from` on, or only the `last` few. Both limits can be None.
        """
        at = event.what.at
        waits = event.waits
        is_waiting = (self._channel == event.what.channel) & (self._put_time <= at)
        # GONE_AT is when MQ really reallocated the message from this channel, or the end of time.
        is_waiting &= self._messages[GONE_AT].to_numpy() >= at
        if waits.is_stored:
            # `_held_until` is the last time at which each message waits.
            return np.flatnonzero(is_waiting & (self._held_until >= at))
        if waits.put_from is not None:
            is_waiting &= self._put_time >= waits.put_from
        indexes = np.flatnonzero(is_waiting)
        if waits.last is None:
            return indexes
        already_sent = max(len(indexes) - waits.last, 0)
        return indexes[already_sent:]

    def _choose(
        self, put: NDArray[np.int32], puts: Sequence[Rerouting]
    ) -> tuple[NDArray[np.int64], list[Row]]:
        """Run workload balancing for the eligible messages, and advance the history.

        `put` has each message's index in `puts`. Returns each message's chosen route, numbered
        across the results of all puts, and the totals by channel as rows of `reallocation_choices`.
        """
        history = self._history
        rotations = [rerouting.rotation for rerouting in puts]
        chosen = Balancer(rotations, history.counter, history.balance).choose(put)
        # The balancer numbers routes within each put, so add the number of the put's first result.
        result_counts = [len(rerouting.results) for rerouting in puts]
        starts = np.cumsum([0, *result_counts])
        chosen += starts[put]

        # Only the choice of a route in a rotation advances the balancing counters.
        routes: dict[int, _Route] = {}
        for rotation, start in zip(rotations, starts.tolist(), strict=False):
            routes.update(enumerate(rotation.routes, start))
        balanced_choices = chosen[np.isin(chosen, list(routes))]
        rows = _totals_by_channel(balanced_choices, routes)
        history.add_choices(rows, len(balanced_choices))
        return chosen, rows

    def _move(
        self,
        waiting: NDArray[np.int64],
        results: pa.Table,
        result_index: NDArray[np.int64],
        at: int,
    ) -> None:
        """Update the waiting messages' channels and put times, for the next event.

        `waiting` has the messages' indexes, and `result_index` has each one's row in `results`.
        """
        # Each test is made once per result, and then looked up for each message.
        outcomes = results[OUTCOME].to_numpy()
        result_moves = outcomes == Reallocation.MOVED.value
        result_puts_again = np.isin(outcomes, REROUTED)
        is_moved = result_moves[result_index]
        is_put_again = result_puts_again[result_index]

        moved = waiting[is_moved]
        moved_results = result_index[is_moved]
        self._channel[moved] = results[TO_CHANNEL].to_numpy()[moved_results]
        self._xmitq[moved] = results[TO_XMITQ].to_numpy()[moved_results]
        # The lake's stored wait was for the old channel. A moved message now waits without an end.
        self._held_until[moved] = LAST

        # MQ puts a message again even if it chooses the same channel, which changes its put time.
        self._put_time[waiting[is_put_again]] = at


def _reasons_to_stay(
    messages: pa.Table, put_index: NDArray[np.intp], in_doubt: int
) -> NDArray[np.int64]:
    """Return each message's index in INELIGIBLE_REASONS, which is _ELIGIBLE if it can move.

    The oldest `in_doubt` messages are in the channel's unconfirmed batch.
    """
    reasons: NDArray[np.int64] = messages[INELIGIBLE].to_numpy().astype(np.int64)
    # Routes were requested for every message with a code in PLANNED. One that got none (-1) is a
    # DIRECT publication. Each of its copies is for one queue manager, so it cannot move.
    is_direct = np.isin(reasons, PLANNED) & (put_index < 0)
    reasons[is_direct] = _NAMED_QMGR
    unconfirmed = reasons[:in_doubt]  # A view, so the next line changes `reasons`.
    unconfirmed[unconfirmed == _ELIGIBLE] = _IN_DOUBT
    return reasons


def _totals_by_channel(chosen: NDArray[np.int64], routes: Mapping[int, _Route]) -> list[Row]:
    # In reverse order, a route's first occurrence is its last choice.
    used, from_end, counts = np.unique(chosen[::-1], return_index=True, return_counts=True)
    last_choices = len(chosen) - from_end

    totals: dict[tuple[str, str], Counter[str]] = defaultdict(Counter)
    uses = zip(used.tolist(), counts.tolist(), last_choices.tolist(), strict=True)
    for number, count, last_choice in uses:
        channel_key, weight, _ = routes[number]
        total = totals[channel_key]
        total[CHOSEN] += count
        total[FACTOR] += count * (LARGEST_STEP // weight)
        total[LAST_CHOICE] = max(total[LAST_CHOICE], last_choice)
    return [
        {c.DEST_QMGR: qmgr, c.CHANNEL: channel, **total}
        for (qmgr, channel), total in totals.items()
    ]


def _columns_of(table: pa.Table) -> dict[str, Any]:
    return dict(zip(table.column_names, table.columns, strict=True))


def _count(results: Sequence[Row], result_index: NDArray[np.int64]) -> dict[str, Any]:
    """Count messages by outcome, by the reason why they are not eligible, and by deciding rule.

    `results` lists the possible results, and `result_index` has the index of each message's result.
    """
    counts = Counter({WAITING: len(result_index)})
    reasons = Counter[str]()
    rules = Counter[str]()
    messages_per_result = np.bincount(result_index).tolist()
    for result, count in zip(results, messages_per_result, strict=False):
        counts[result[OUTCOME].lower()] += count
        if count and INELIGIBLE_REASON in result:
            reasons[str(result[INELIGIBLE_REASON])] += count
        if count and DECIDING_RULE in result:
            rules[str(result[DECIDING_RULE])] += count
    return {"counts": counts, "reasons": reasons, "rules": rules}
