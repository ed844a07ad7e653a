"""Simulate a channel's switch of transmission queue on a lake's messages.

The channel's messages must keep their order, so they are one task. A message needs about 100 bytes
of memory. Times are in microseconds since the epoch.

In step 1, the switch moves messages from the old queue to the new one, while new messages still go
to the old queue. Step 2 begins when that is empty. A message is placed in one of four ways: LEFT on
the old queue, SWITCHED, REBALANCED to another channel by reallocation, or PUT_ON_NEW in step 2.

Source: SEMANTICS 7, P27; IBM's page on transmission queues (steps 1 and 2, reallocation during a
switch, AMQ7341).
"""

import uuid
from dataclasses import dataclass
from typing import Any, Final

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.text.plurals import counted
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.rows import Row, pick
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.spark.materialize import persisted
from clwl_spark.tables import REALLOCATIONS, SWITCHED_MESSAGES, SWITCHES
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import REACHED_AT
from clwl_spark.tables.portable import apply_in_arrow
from clwl_spark.tables.timestamps import SECOND, format_micros, from_epoch_micros, optional_datetime
from clwl_spark.tables.waiting import (
    ARRIVED_AT,
    DUPLICATE,
    FROM_XMITQ,
    HOW,
    MESSAGE_KEY,
    OUTCOME,
    PLACED_AT,
    POSITION,
    SWITCH_ID,
    TO_XMITQ,
    WAITING,
    WAITING_BY,
    Placement,
    Reallocation,
)
from clwl_spark.tools.reallocate.blocks import BLOCK_SCHEMA, block_rows, block_totals, to_blocks
from clwl_spark.tools.reallocate.events import (
    ALL_WAIT,
    ChannelEvent,
    WaitingFilter,
    missing_backlog_note,
    no_backlog_note,
    resolve_events,
    senders_frame,
    waiting_filters,
)
from clwl_spark.tools.reallocate.reallocate import reallocation_blocks
from clwl_spark.tools.reallocate.waiting import (
    XMITQ_ORDER,
    outcomes_on_channels,
    sort_nulls_first,
    unsent_outcomes,
)
from clwl_spark.tools.xmitq.associations import Association
from clwl_spark.tools.xmitq.steps import (
    LEFT,
    NEVER,
    PUT_ON_NEW,
    REBALANCED,
    SWITCHED,
    Codes,
    Interruptions,
    Longs,
    Pace,
    greatest_depth,
    reallocation_times,
    switch_in_steps,
)

_IS_REALLOCATED: Final = "goes"
IS_LATER: Final = "is_later"
_PLACEMENT_NAMES: Final = {
    LEFT: Placement.LEFT.value,
    SWITCHED: Placement.SWITCHED.value,
    REBALANCED: Placement.REBALANCED.value,
    PUT_ON_NEW: Placement.PUT_ON_NEW.value,
}
COUNTS: Final = {
    "switched": SWITCHED,
    "rebalanced": REBALANCED,
    "put_on_new": PUT_ON_NEW,
    "left_on_old": LEFT,
}


@dataclass(frozen=True, slots=True)
class SwitchRequest:
    """The channel, timing and speed of a switch to simulate.

    Attributes:
        interruptions: (stop, start) pairs; start is None if the channel stays stopped.
        stopped_at: an earlier stop, which starts reallocation; None = do not simulate one.
        since: messages put after this time are waiting; None = not specified.
        backlog: the last N messages are waiting; None = not specified.
    """

    qmgr: str
    snapshot_id: str
    association: Association
    pace: Pace
    interruptions: tuple[tuple[int, int | None], ...] = ()
    stopped_at: int | None = None
    rebalanced_per_second: int = 10_000
    since: int | None = None
    backlog: int | None = None

    @property
    def looked_at(self) -> int:
        """The time at which the backlog is read: the channel's earlier stop, or else the switch."""
        return self.pace.start if self.stopped_at is None else self.stopped_at


@dataclass(frozen=True, slots=True)
class _Placements:
    """The messages' arrival times, followed by the results of `switch_in_steps`."""

    arrived: Longs
    placed: Longs
    how: Codes
    step_2: int
    rolled_back: int


def _switch(messages: pa.Table, request: SwitchRequest, switch_id: str) -> tuple[pa.Table, Row]:
    # The backlog is in queue order (P27), followed by the messages that arrive after the start.
    arrival = pc.if_else(messages[IS_LATER], messages[ARRIVED_AT], 0)
    queue_order = (messages[column] for column in XMITQ_ORDER)
    messages = sort_nulls_first(messages, messages[IS_LATER], arrival, *queue_order)
    arrived = messages[ARRIVED_AT].to_numpy()
    # If the channel stopped earlier, find when reallocation takes each message that it moves away.
    taken_at = np.full(len(arrived), NEVER, dtype=np.int64)
    if request.stopped_at is not None:
        reached_at = reallocation_times(arrived, request.stopped_at, request.rebalanced_per_second)
        taken_at = np.where(messages[_IS_REALLOCATED].to_numpy(), reached_at, NEVER)
    placed = _place(arrived, taken_at, request)
    rows = _placement_rows(messages, placed, request, switch_id)
    schema = SWITCHED_MESSAGES.arrow(SWITCHED_MESSAGES.names)
    return rows.select(schema.names).cast(schema), _switch_metrics(placed, request.pace.start)


def _place(arrived: Longs, taken_at: Longs, request: SwitchRequest) -> _Placements:
    stops = [stop for stop, _ in request.interruptions]
    starts = [NEVER if start is None else start for _, start in request.interruptions]
    stopped = Interruptions(np.array(stops, dtype=np.int64), np.array(starts, dtype=np.int64))
    return _Placements(arrived, *switch_in_steps(arrived, taken_at, request.pace, stopped))


def _switch_metrics(placement: _Placements, start: int) -> dict[str, Any]:
    was_on_old = placement.how != PUT_ON_NEW
    arrived = placement.arrived[was_on_old]
    # LEFT marks a message that stays on the old queue, so it never departs.
    left_old_at = np.where(placement.how == LEFT, NEVER, placement.placed)[was_on_old]
    depth, deepest, deepest_at = greatest_depth(arrived, left_old_at, start)
    return {
        WAITING: int((placement.arrived <= start).sum()),
        **{name: int((placement.how == code).sum()) for name, code in COUNTS.items()},
        "rolled_back": int(placement.rolled_back),
        "step_2_at": None if placement.step_2 == NEVER else int(placement.step_2),
        "arrived_in_step_1": int((arrived > start).sum()),
        "last_arrival_in_step_1": int(arrived.max(initial=start)),
        "depth_at_start": depth,
        "deepest": deepest,
        "deepest_at": deepest_at,
    }


def _placement_rows(
    messages: pa.Table, placement: _Placements, request: SwitchRequest, switch_id: str
) -> pa.Table:
    association = request.association
    names = pa.array([_PLACEMENT_NAMES[code] for code in sorted(_PLACEMENT_NAMES)])
    queues = pa.array([association.current, association.next], pa.string())
    # This is an index into `queues`. A reallocated message has its own queue in TO_XMITQ instead.
    on_new = pa.array(
        ((placement.how == SWITCHED) | (placement.how == PUT_ON_NEW)).astype(np.int32)
    )
    is_rebalanced = pa.array(placement.how == REBALANCED)
    return pa.table(
        {
            SWITCH_ID: pa.repeat(switch_id, messages.num_rows),
            c.QMGR: pa.repeat(request.qmgr, messages.num_rows),
            c.CHANNEL: pa.repeat(association.channel, messages.num_rows),
            POSITION: np.arange(len(placement.arrived), dtype=np.int64),
            c.PUT_SEQ: messages[c.PUT_SEQ],
            c.MESSAGE_ID: messages[c.MESSAGE_ID],
            ARRIVED_AT: placement.arrived,
            PLACED_AT: placement.placed,
            HOW: pa.DictionaryArray.from_arrays(placement.how, names).cast(pa.string()),
            c.XMITQ: pc.if_else(is_rebalanced, messages[TO_XMITQ], queues.take(on_new)),
        }
    )


def _metrics_without_messages(request: SwitchRequest) -> dict[str, Any]:
    """Return counts of 0, and the start of step 2, which an interruption can delay."""
    no_times = np.zeros(0, dtype=np.int64)
    return _switch_metrics(_place(no_times, no_times, request), request.pace.start)


@dataclass(frozen=True, slots=True)
class SwitchSummary:
    """The result of a simulated switch.

    Attributes:
        switch_id: identifies its rows in `switches` and `switched_messages`.
        figures: message counts, depths of the old queue, and `step_2_at` (None = not reached).
        note: a warning that no messages wait, or that the lake lacks part of the backlog.
    """

    switch_id: str
    request: SwitchRequest
    figures: dict[str, Any]
    waits: WaitingFilter = ALL_WAIT
    note: str | None = None

    @property
    def outrun(self) -> bool:
        """True if, during the switch, the old xmitq grew by more than one transaction's worth."""
        start = self.figures["depth_at_start"]
        return bool(self.figures["deepest"] > start + self.request.pace.batch)

    @property
    def is_short(self) -> bool:
        """True if the channel's backlog is larger than its waiting messages in the lake."""
        return bool(self.waits.missing(self.figures[WAITING]))

    def switches_row(self) -> Row:
        """Return its row of the table `switches`."""
        request = self.request
        end = self.figures["step_2_at"]
        return {
            SWITCH_ID: self.switch_id,
            c.QMGR: request.qmgr,
            c.CHANNEL: request.association.channel,
            c.SNAPSHOT_ID: request.snapshot_id,
            FROM_XMITQ: request.association.current,
            TO_XMITQ: request.association.next,
            "started_at": from_epoch_micros(request.pace.start),
            "step_2_at": optional_datetime(end),
            **pick(self.figures, (WAITING, *COUNTS, "rolled_back")),
        }

    def to_json(self) -> dict[str, Any]:
        row = self.switches_row()
        return row | {
            "started_at": row["started_at"].isoformat(),
            "step_2_at": row["step_2_at"] and row["step_2_at"].isoformat(),
            "outrun": self.outrun,
            "arrived_in_step_1": self.figures["arrived_in_step_1"],
            "deepest": self.figures["deepest"],
            WAITING_BY: self.waits.by.value,
            "note": self.note,
        }


def simulate_switch(lake: Lake, request: SwitchRequest, rule_set: RuleSet) -> SwitchSummary:
    """Simulate a channel's switch of transmission queue, and store where each message ends up.

    It covers the messages routed to the channel, except those sent before it stopped, or else
    before it starts (SEMANTICS 8, "Who waits"). For an earlier stop, reallocation is calculated but
    not stored, and can raise the errors of `resolve_events`.
    """
    lake.create([SWITCHES, SWITCHED_MESSAGES])
    switch_id = uuid.uuid4().hex
    stop = _stop_event(request)
    (waits,) = waiting_filters(lake, [stop])
    messages = _messages_to_switch(lake, request, waits, rule_set)

    def worker(rows: pa.Table) -> pa.Table:
        return to_blocks([_switch(rows, request, switch_id)] if rows.num_rows else [])

    # Without grouping columns, all messages go to one task. There are no totals if there are none.
    with persisted(apply_in_arrow(messages, [], worker, BLOCK_SCHEMA)) as blocks:
        (figures,) = block_totals(blocks) or [_metrics_without_messages(request)]
        note = None
        if not waits.is_known:
            snapshot_id = str(snapshot_catalog(lake).in_force(stop.at))
            note = no_backlog_note(
                stop, snapshot_id, "the switch moves only messages that are put later"
            )
        elif missing := waits.missing(figures[WAITING]):
            note = missing_backlog_note(stop, missing, figures[WAITING])
        summary = SwitchSummary(switch_id, request, figures, waits, note)
        lake.append(SWITCHED_MESSAGES.name, block_rows(blocks, SWITCHED_MESSAGES))
        row = tuple(pick(summary.switches_row(), SWITCHES.names).values())
        lake.append(SWITCHES.name, lake.arrow_rows(SWITCHES.name, [row]))
    return summary


def _stop_event(request: SwitchRequest) -> ChannelEvent:
    return ChannelEvent(
        request.qmgr,
        request.association.channel,
        "STOPPED",
        request.looked_at,
        request.since,
        request.backlog,
    )


def _messages_to_switch(
    lake: Lake, request: SwitchRequest, waits: WaitingFilter, rules: RuleSet
) -> DataFrame:
    """Return the channel's unsent messages, marking those that reallocation would move away.

    Events after `request.looked_at` are ignored.

    Grain: one row per outcome, with `arrived_at`, `is_later` (it arrives after the start), `goes`
    (reallocation would move it) and `to_xmitq` (the queue that it would move to).
    """
    sender = (request.qmgr, request.association.channel)
    at = request.looked_at
    channels = senders_frame(lake.spark, [sender])
    # A message arrives when it takes this route, which can be later than its put.
    arrived = F.coalesce(REACHED_AT, F.unix_micros(c.PUT_TIME))
    messages = (
        unsent_outcomes(outcomes_on_channels(lake, channels, at), {sender: waits}, at)
        .withColumn(ARRIVED_AT, arrived)
        .select(*XMITQ_ORDER, ARRIVED_AT)
        .withColumn(IS_LATER, F.col(ARRIVED_AT) > request.pace.start)
    )
    if request.stopped_at is None or not waits.is_known:
        return messages.withColumns(
            {_IS_REALLOCATED: F.lit(False), TO_XMITQ: F.lit(None).cast("string")}
        )
    events = resolve_events(lake, [_stop_event(request)])
    chosen = block_rows(reallocation_blocks(lake, events, rules), REALLOCATIONS)
    moved = chosen.where(F.col(OUTCOME) == Reallocation.MOVED.value).select(
        MESSAGE_KEY, DUPLICATE, TO_XMITQ, F.lit(True).alias(_IS_REALLOCATED)
    )
    return messages.join(moved, [MESSAGE_KEY, DUPLICATE], "left").fillna({_IS_REALLOCATED: False})


def describe_switch(summary: SwitchSummary) -> list[str]:
    request = summary.request
    xmitqs = request.association
    figures = summary.figures
    lines = []
    if request.stopped_at is not None:
        lines.append(
            f"{format_micros(request.stopped_at)} The channel stops (STOPPED). Its messages go "
            f"through workload balancing again at {request.rebalanced_per_second:,} per second, "
            f"and {figures['rebalanced']:,} are reallocated to other channels before the switch "
            "reaches them."
        )
    lines.append(
        f"{format_micros(request.pace.start)} Step 1: the channel starts. The switch moves its "
        f"messages from {xmitqs.current} to {xmitqs.next} in order, at "
        f"{request.pace.per_second:,} per second. New messages ({figures['arrived_in_step_1']:,}) "
        f"still go to {xmitqs.current}, which is the queue shown in the channel status."
    )

    in_step_2 = []
    for stop, start in request.interruptions:
        at = format_micros(stop)
        if figures["step_2_at"] is not None and stop >= figures["step_2_at"]:
            in_step_2.append(f"{at} Interrupted in step 2: nothing is left to move.")
            continue
        then = "The channel stays stopped."
        if start is not None:
            then = f"Step 1 resumes at {format_micros(start)}."
        lines.append(f"{at} Interrupted: the current transaction is rolled back. {then}")

    if figures["rolled_back"]:
        moves = counted(figures["rolled_back"], "move")
        lines.append(f"Interruptions rolled back {moves}, leaving those messages on the old queue.")
    if summary.outrun:
        lines.append(_describe_queue_growth(summary))
    return [*lines, _describe_step_2(summary), *in_step_2]


def _describe_queue_growth(summary: SwitchSummary) -> str:
    figures = summary.figures
    pace = summary.request.pace
    old = summary.request.association.current
    seconds = max(figures["last_arrival_in_step_1"] - pace.start, 1) / SECOND
    rate = figures["arrived_in_step_1"] / seconds
    text = (
        f"Messages arrive faster than they are moved: {old} grows from "
        f"{figures['depth_at_start']:,} to {figures['deepest']:,} messages by "
        f"{format_micros(figures['deepest_at'])}"
    )
    if figures["step_2_at"] is None:
        return f"{text}."
    text += "; the average arrival rate is"
    if rate < pace.per_second:
        return f"{text} only {rate:,.1f} per second, so step 1 still finishes."
    return (
        f"{text} {rate:,.1f} per second. At that rate step 1 never finishes. It finishes here only "
        "because arrivals in the lake stop or slow down."
    )


def _describe_step_2(summary: SwitchSummary) -> str:
    xmitqs = summary.request.association
    end = summary.figures["step_2_at"]
    if end is None:
        still = counted(summary.figures["left_on_old"], "message is", "messages are")
        return (
            f"Step 2 is not reached: {still} still on {xmitqs.current}. The switch resumes when "
            "the channel starts."
        )
    new = summary.figures["put_on_new"]
    # `is_short` means that the channel's real backlog is larger than the lake's.
    left = (
        "none of the messages in the lake are left" if summary.is_short else "no messages are left"
    )
    return (
        f"{format_micros(end)} Step 2: {left} on {xmitqs.current}. New messages ({new:,}) go "
        f"straight to {xmitqs.next}. AMQ7341: The transmission queue for channel "
        f"{xmitqs.channel} is {xmitqs.next}."
    )
