"""Apply channel events to all waiting messages, and store the results.

Each queue manager is one task.

A run is a rehearsal. It starts from the lake's real messages, and replaces the stored results of
its queue managers, which only `clwl explain-reallocation` reads. An event is complete when its row
says DONE, which is written last.
"""

import time
from collections.abc import Iterator, Mapping, Sequence
from copy import deepcopy
from dataclasses import dataclass
from functools import partial
from typing import Any, Final

import pyarrow as pa
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.backlogs.routes import PlannedRoutes, plan_privately
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.mq.text.plurals import counted
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.rows import Row, json_list, pick
from clwl_spark.spark.materialize import checkpoint, persisted, releasing
from clwl_spark.tables import OUTCOMES, REALLOCATION_CHOICES, REALLOCATION_EVENTS, REALLOCATIONS
from clwl_spark.tables import columns as c
from clwl_spark.tables.portable import apply_in_arrow
from clwl_spark.tables.timestamps import from_epoch_micros, optional_datetime
from clwl_spark.tables.waiting import (
    AT,
    CHOSEN,
    EVENT_ID,
    FAILED,
    MOVED,
    NOT_ELIGIBLE,
    PUT_FROM,
    SINCE,
    STILL_FAVOURED,
    WAITING,
    WAITING_BY,
    Progress,
    WaitingBy,
)
from clwl_spark.tools.reallocate.blocks import BLOCK_SCHEMA, block_rows, block_totals, to_blocks
from clwl_spark.tools.reallocate.events import (
    ChannelEvent,
    LakeEvent,
    missing_backlog_note,
    no_backlog_note,
    resolve_events,
    senders_frame,
)
from clwl_spark.tools.reallocate.history import PriorHistory, prior_histories
from clwl_spark.tools.reallocate.plans import Situation, favouring_rule, plan_stops
from clwl_spark.tools.reallocate.redrive import PLANNED, Reallocator, Rerouting, rerouted_result
from clwl_spark.tools.reallocate.waiting import (
    INELIGIBLE,
    REQUEST_COLUMNS,
    REQUEST_KEY,
    XMITQ_ORDER,
    messages_to_reallocate,
    sort_nulls_first,
)

_Stops = Sequence[tuple[LakeEvent, Mapping[int, Rerouting]]]
_Place = tuple[str, Situation]
"""A queue manager and a stop on it. Events with the same place have the same routes."""


def reallocation_blocks(lake: Lake, events: Sequence[LakeEvent], rules: RuleSet) -> DataFrame:
    """Simulate channel stops, and return `reallocations` as result blocks without storing them.

    A block is a row that holds either a serialized slice of the result or the totals of one event.
    """
    channels = senders_frame(lake.spark, [event.what.sender for event in events])
    messages = messages_to_reallocate(lake, channels, rules)
    stops = _plan_reroutings(lake, events, messages, rules)
    histories = prior_histories(lake, events, checkpoint)

    def reallocate_qmgr(rows: pa.Table) -> pa.Table:
        return to_blocks(_apply_stops(rows, stops, histories))

    # The tasks find a put's routes by request_key, so they need only the first request column,
    # qmgr.
    without_requests = messages.drop(*REQUEST_COLUMNS[1:])
    return apply_in_arrow(without_requests, [c.QMGR], reallocate_qmgr, BLOCK_SCHEMA)


def _plan_reroutings(
    lake: Lake, events: Sequence[LakeEvent], messages: DataFrame, rules: RuleSet
) -> _Stops:
    """Pair each channel stop with the routes that its waiting messages would then choose from.

    The routes are keyed by request_key. They cover the puts of the stop's queue manager that may be
    eligible for reallocation.
    """
    # INELIGIBLE is a code for why a message cannot move. PLANNED has the codes that need routes.
    eligible = messages.where(F.col(INELIGIBLE).isin(*PLANNED))
    rows = eligible.select(REQUEST_KEY, *REQUEST_COLUMNS).distinct().collect()
    # The snapshot ID is blank because each stop supplies its own.
    request_keys = {Request("", *request): key for key, *request in rows}
    reroutings: dict[_Place, dict[int, Rerouting]] = {_place_of(event): {} for event in events}
    wanted = [
        (request, stop)
        for qmgr, stop in reroutings
        for request in request_keys
        if request.qmgr == qmgr
    ]
    planned = plan_privately(partial(plan_stops, wanted, rules), lake, rules)
    for (request, stop), routes in planned.items():
        by_request_key = reroutings[request.qmgr, stop]
        by_request_key[request_keys[request]] = _rerouting(routes, stop.channel, rules)
    return [(event, reroutings[_place_of(event)]) for event in events]


def _place_of(event: LakeEvent) -> _Place:
    """Return all that the routes during a stop depend on, so that like stops are planned once."""
    return event.what.qmgr, Situation(event.snapshot_id, event.what.channel, event.what.status)


def _rerouting(routes: PlannedRoutes, stopped: str, rules: RuleSet) -> Rerouting:
    """Return the routes that a put chooses from while the channel `stopped` is down.

    Each route comes with what choosing it means for a waiting message: it moves, stays or fails.
    """
    # Only a DIRECT publication has several copies, and `plan_stops` leaves those out.
    rotation, outcomes = routes.copies[0]
    rule = favouring_rule(routes.plan, stopped, rules.algorithm)
    return Rerouting(rotation, [rerouted_result(outcome, stopped, rule) for outcome in outcomes])


def _apply_stops(
    messages: pa.Table, stops: _Stops, histories: Mapping[str, PriorHistory]
) -> Iterator[tuple[pa.Table, Row]]:
    """Yield the rows and totals of each event of the queue manager that has these messages.

    `stops` pairs each event of any queue manager with the routes of its puts. `histories` has each
    queue manager's balancing history before its first event.
    """
    if not messages.num_rows:
        return
    qmgr = messages[c.QMGR][0].as_py()
    in_order = sort_nulls_first(messages, *(messages[column] for column in XMITQ_ORDER))
    reallocator = Reallocator(in_order, deepcopy(histories[qmgr]))
    for event, puts in stops:
        if event.what.qmgr == qmgr:
            rows, totals = reallocator.apply(event, puts)
            yield rows, totals | {EVENT_ID: event.event_id}


REALLOCATION_TABLES: Final = (REALLOCATIONS, REALLOCATION_EVENTS, REALLOCATION_CHOICES)
_COUNTS: Final = (WAITING, MOVED, STILL_FAVOURED, FAILED, NOT_ELIGIBLE)


@dataclass(frozen=True, slots=True)
class EventSummary:
    """The counts of one event's results.

    `reasons` counts NOT_ELIGIBLE messages by reason, and `rules` STILL_FAVOURED ones by deciding
    rule. All counts are 0 for an event without effect.
    """

    event: LakeEvent
    counts: dict[str, int]
    reasons: dict[str, int]
    rules: dict[str, int]
    choices: Sequence[Row]

    @property
    def note(self) -> str | None:
        """A warning if a stopped channel has no backlog, or some of it was not loaded; or None."""
        # `event.counts` is false if no messages are known to wait, so that the event has no effect.
        if not self.event.counts:
            return no_backlog_note(self.event.what, self.event.snapshot_id)
        if self.missing:
            return missing_backlog_note(self.event.what, self.missing, self.counts[WAITING])
        moved = self.event.waits.moved
        if moved:
            return (
                f"{counted(moved, 'more message was', 'more messages were')} reallocated from "
                f"{self.event.what.channel} earlier in this outage; see `clwl ask outages`"
            )
        return None

    @property
    def missing(self) -> int:
        return self.event.waits.missing(self.counts[WAITING])

    def to_json(self) -> dict[str, Any]:
        what = self.event.what
        waits = self.event.waits
        return {
            EVENT_ID: self.event.event_id or None,
            c.QMGR: what.qmgr,
            c.CHANNEL: what.channel,
            c.STATUS: what.status,
            AT: from_epoch_micros(what.at).isoformat(),
            c.SNAPSHOT_ID: self.event.snapshot_id,
            WAITING_BY: waits.by.value,
            SINCE: _iso_timestamp(what.since),
            PUT_FROM: _iso_timestamp(waits.put_from) if waits.by is WaitingBy.TIER else None,
            c.BACKLOG: waits.last,
            "missing": self.missing,
            "note": self.note,
            **self.counts,
            "not_eligible_by_reason": self.reasons,
            "still_favoured_by_rule": self.rules,
        }


@dataclass(frozen=True, slots=True)
class ReallocationSummary:
    """The results of all events of one `clwl reallocate` run, and its duration."""

    events: tuple[EventSummary, ...]
    seconds: float = 0.0

    def to_json(self) -> dict[str, Any]:
        totals = {name: sum(event.counts[name] for event in self.events) for name in _COUNTS}
        return {
            "events": json_list(self.events),
            **totals,
            "seconds": self.seconds,
        }


def reallocate(
    lake: Lake, wanted: Sequence[ChannelEvent], rule_set: RuleSet
) -> ReallocationSummary:
    """Simulate channel stops in time order, and store where each waiting message is reallocated.

    Nothing is stored for a stop whose channel was up and has no specified backlog.

    Raises:
        MissingLakeError: nothing has been routed yet. See `resolve_events` for invalid events.
    """
    started = time.monotonic()
    # This raises MissingLakeError if nothing has been routed.
    lake.read(OUTCOMES.name)
    lake.create(REALLOCATION_TABLES)
    resolved = resolve_events(lake, wanted)
    # An event counts only if some messages are known to be waiting.
    events = [event for event in resolved if event.counts]
    totals: dict[str, Row] = {}
    if events:
        with releasing(), persisted(reallocation_blocks(lake, events, rule_set)) as blocks:
            totals = {block[EVENT_ID]: block for block in block_totals(blocks)}
            _store_results(lake, blocks, [_summary(event, totals) for event in events])
    summaries = tuple(_summary(event, totals) for event in resolved)
    return ReallocationSummary(summaries, round(time.monotonic() - started, 3))


def _iso_timestamp(microseconds: int | None) -> str | None:
    return None if microseconds is None else from_epoch_micros(microseconds).isoformat()


def _summary(event: LakeEvent, totals: Mapping[str, Row]) -> EventSummary:
    """Return an event's message counts, from the `totals` by event ID.

    An event has no totals if it has no effect or its queue manager has no messages. Its counts are
    then 0.
    """
    event_totals = totals.get(
        event.event_id, {"counts": {}, "reasons": {}, "rules": {}, "choices": []}
    )
    counts = dict.fromkeys(_COUNTS, 0) | event_totals["counts"]
    return EventSummary(
        event, counts, event_totals["reasons"], event_totals["rules"], event_totals["choices"]
    )


def _store_results(lake: Lake, blocks: DataFrame, done: Sequence[EventSummary]) -> None:
    """Write reallocation results to the lake, marking their stops RUNNING first and DONE last."""
    qmgrs = sorted({summary.event.what.qmgr for summary in done})
    earlier = lake.in_memory(REALLOCATION_EVENTS.name, c.QMGR, qmgrs, names=[EVENT_ID])
    if earlier.num_rows:
        # The events go last, so that the next run still finds the rows that a kill has left.
        for stored in (REALLOCATIONS, REALLOCATION_CHOICES, REALLOCATION_EVENTS):
            lake.delete(stored.name, EVENT_ID, *earlier[EVENT_ID].to_pylist())

    lake.append(REALLOCATION_EVENTS.name, _event_rows(lake, done, Progress.RUNNING))
    lake.append(REALLOCATIONS.name, block_rows(blocks, REALLOCATIONS))
    chosen = [
        choice | {EVENT_ID: summary.event.event_id}
        for summary in done
        for choice in summary.choices
    ]
    if chosen:
        table = REALLOCATION_CHOICES.name
        lake.append(table, pa.Table.from_pylist(chosen, lake.arrow_schema(table)))
    lake.merge(REALLOCATION_EVENTS.name, _event_rows(lake, done, Progress.DONE))


def _event_rows(lake: Lake, done: Sequence[EventSummary], progress: Progress) -> pa.Table:
    rows = []
    for summary in done:
        event = summary.event
        waits = event.waits
        row = (
            event.event_id,
            event.number,
            event.what.qmgr,
            event.what.channel,
            event.what.status,
            from_epoch_micros(event.what.at),
            event.snapshot_id,
            progress.value,
            *pick(summary.counts, _COUNTS).values(),
            sum(choice[CHOSEN] for choice in summary.choices),
            waits.by.value,
            optional_datetime(waits.put_from),
            waits.last,
        )
        rows.append(row)
    return lake.arrow_rows(REALLOCATION_EVENTS.name, rows)
