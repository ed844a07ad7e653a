"""Simulate a channel's switch of transmission queue on a lake's messages."""

import json
import uuid
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any, Final

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.analyses.reallocate.events import (
    ALL_WAIT,
    ChannelEvent,
    WhoWaits,
    place_events,
    senders_frame,
    who_waits_at,
)
from clwl_spark.analyses.reallocate.explain import none_waits, some_are_missing
from clwl_spark.analyses.reallocate.reallocate import reallocation_rows, redriven
from clwl_spark.analyses.reallocate.waiting import (
    MOVED_AT,
    ORDER,
    sorted_by,
    unsent,
    waiting_outcomes,
)
from clwl_spark.analyses.xmitq.associations import Association
from clwl_spark.analyses.xmitq.steps import (
    LEFT,
    NEVER,
    PUT_ON_NEW,
    REBALANCED,
    SWITCHED,
    Codes,
    Interruptions,
    Longs,
    Pace,
    examined_at,
    greatest_depth,
    switch_in_steps,
)
from clwl_spark.planning.plans import RuleSet
from clwl_spark.routing.blocks import from_ipc, to_ipc
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.spark.materialize import persisted
from clwl_spark.spark.parallel import cores
from clwl_spark.store.lake import Lake
from clwl_spark.tables import (
    REALLOCATION_CHOICES,
    REALLOCATION_EVENTS,
    REALLOCATIONS,
    SWITCHED_MESSAGES,
    SWITCHES,
)
from clwl_spark.tables import analyses as w
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import SECOND, moment_at, moment_text

# MERGED playing:
# The worker of a switch: one channel's messages in order, placed; blocks of rows come out.


ROWS_AT_A_TIME: Final = 100_000
DATA: Final = "data"
FIGURES: Final = "figures"
GOES: Final = "goes"
IS_LATER: Final = "is_later"
BLOCK_SCHEMA: Final = "data binary, figures string"
_BLOCK_ARROW: Final = pa.schema([(DATA, pa.binary()), (FIGURES, pa.string())])
_TIMESTAMP: Final = pa.timestamp("us", tz="UTC")
_HOW: Final = {
    LEFT: w.Placement.LEFT.value,
    SWITCHED: w.Placement.SWITCHED.value,
    REBALANCED: w.Placement.REBALANCED.value,
    PUT_ON_NEW: w.Placement.PUT_ON_NEW.value,
}
COUNTS: Final = {
    "switched": SWITCHED,
    "rebalanced": REBALANCED,
    "put_on_new": PUT_ON_NEW,
    "left_on_old": LEFT,
}


@dataclass(frozen=True, slots=True)
class SwitchRequest:
    """Which switch to play, and how fast things go; moments in microseconds since the epoch.

    Attributes:
        qmgr: queue manager whose channel it is.
        snapshot_id: snapshot whose definitions count.
        association: the channel, with the queue it has and the one it gets.
        pace: when the channel starts, messages moved a second, messages in a transaction.
        interruptions: (stop, start) pairs; start is None where it stays stopped.
        stopped_at: when it was stopped before, so that balancing began; None = not looked at.
        stopped_status: the status that it had then.
        rebalanced_per_second: messages that balancing looks at in a second.
        since: those wait that were put after it, in microseconds; None = not told.
        backlog: the last so many wait; None = not told.
    """

    qmgr: str
    snapshot_id: str
    association: Association
    pace: Pace
    interruptions: tuple[tuple[int, int | None], ...] = ()
    stopped_at: int | None = None
    stopped_status: str = "STOPPED"
    rebalanced_per_second: int = 10_000
    since: int | None = None
    backlog: int | None = None

    @property
    def looked_at(self) -> int:
        """The moment that says who waits: all that is put later waits as well."""
        return self.pace.start if self.stopped_at is None else self.stopped_at


def playing(request: SwitchRequest) -> Callable[[pa.Table], pa.Table]:
    """Make the worker of one switch, of all messages and for `applyInArrow`."""

    def play(messages: pa.Table) -> pa.Table:
        played = _played(_in_order(messages), request) if messages.num_rows else ()
        return pa.Table.from_batches(list(played), _BLOCK_ARROW)

    return play


def _in_order(messages: pa.Table) -> pa.Table:
    """First what was there at the start, in its order (P27); then what came later, as it came."""
    is_later = messages[IS_LATER]
    came = pc.if_else(is_later, messages[w.ARRIVED_AT], 0)
    return sorted_by(messages, is_later, came, *(messages[x] for x in ORDER))


@dataclass(frozen=True, slots=True)
class _Placements:
    """What `switch_in_steps` says of the messages, and when they arrived."""

    arrived: Longs
    placed: Longs
    how: Codes
    step_2: int
    undone: int


def _played(messages: pa.Table, request: SwitchRequest) -> Iterator[pa.RecordBatch]:
    """Play one switch: blocks of placed messages, the last with the figures."""
    arrived = messages[w.ARRIVED_AT].to_numpy()
    taken_at = np.full(len(arrived), NEVER, dtype=np.int64)
    if request.stopped_at is not None:
        looked = examined_at(arrived, request.stopped_at, request.rebalanced_per_second)
        taken_at = np.where(messages[GOES].to_numpy(), looked, NEVER)
    pairs = [(stop, NEVER if start is None else start) for stop, start in request.interruptions]
    table = np.array(pairs, dtype=np.int64).reshape(len(pairs), 2)
    stopped = Interruptions(table[:, 0].copy(), table[:, 1].copy())
    placed = _Placements(arrived, *switch_in_steps(arrived, taken_at, request.pace, stopped))
    rows = _placed_rows(messages, placed, request.association)
    for at in range(0, rows.num_rows, ROWS_AT_A_TIME):
        is_last = at + ROWS_AT_A_TIME >= rows.num_rows
        row = [
            [to_ipc(rows.slice(at, ROWS_AT_A_TIME).combine_chunks())],
            [json.dumps(_figures(placed, request.pace.start)) if is_last else ""],
        ]
        yield pa.RecordBatch.from_arrays(
            [pa.array(x, f.type) for x, f in zip(row, _BLOCK_ARROW, strict=True)],
            schema=_BLOCK_ARROW,
        )


def _figures(placement: _Placements, start: int) -> dict[str, Any]:
    """The counts of a switch, and how deep the old queue became."""
    was_on_old = placement.how != PUT_ON_NEW
    arrived = placement.arrived[was_on_old]
    left = np.where(placement.how == LEFT, NEVER, placement.placed)[was_on_old]
    depth, deepest, deepest_at = greatest_depth(arrived, left, start)
    return {
        w.WAITING: int((placement.arrived <= start).sum()),
        **{name: int((placement.how == code).sum()) for name, code in COUNTS.items()},
        "rolled_back": int(placement.undone),
        "step_2_at": None if placement.step_2 == NEVER else int(placement.step_2),
        "arrived_in_step_1": int((arrived > start).sum()),
        "last_arrival_in_step_1": int(arrived.max(initial=start)),
        "depth_at_start": depth,
        "deepest": deepest,
        "deepest_at": deepest_at,
    }


def _placed_rows(messages: pa.Table, placement: _Placements, association: Association) -> pa.Table:
    """The columns of `switched_messages` that differ from message to message."""
    words = pa.array([_HOW[code] for code in sorted(_HOW)])
    queues = pa.array([association.current, association.next], pa.string())
    on_new = pa.array(
        ((placement.how == SWITCHED) | (placement.how == PUT_ON_NEW)).astype(np.int32)
    )
    away = pa.array(placement.how == REBALANCED)
    return pa.table(
        {
            w.POSITION: np.arange(len(placement.arrived), dtype=np.int64),
            c.PUT_SEQ: messages[c.PUT_SEQ],
            c.MESSAGE_ID: messages[c.MESSAGE_ID],
            w.ARRIVED_AT: placement.arrived,
            w.PLACED_AT: placement.placed,
            w.HOW: pa.DictionaryArray.from_arrays(placement.how, words).cast(pa.string()),
            c.XMITQ: pc.if_else(away, messages[w.TO_XMITQ], queues.take(on_new)),
        }
    )


def figures_of_nothing(request: SwitchRequest) -> dict[str, Any]:
    """No message at all: step 2 begins when the channel runs."""
    end = request.pace.start
    for stop, start in request.interruptions:
        if stop <= end:
            end = NEVER if start is None else max(end, start)
    counts = dict.fromkeys((w.WAITING, *COUNTS, "rolled_back", "arrived_in_step_1"), 0)
    depths = {"depth_at_start": 0, "deepest": 0, "deepest_at": end, "last_arrival_in_step_1": end}
    return {**counts, **depths, "step_2_at": None if end == NEVER else end}


def rows_of(blocks: DataFrame, switch_id: str, request: SwitchRequest) -> DataFrame:
    """The blocks as rows of `switched_messages`."""
    same = {
        w.SWITCH_ID: switch_id,
        c.QMGR: request.qmgr,
        c.CHANNEL: request.association.channel,
    }

    def unpack(batches: Iterator[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
        for batch in batches:
            for data in batch.column(DATA):
                rows = from_ipc(data.as_buffer())
                columns = {name: rows[name] for name in rows.column_names}
                columns |= {name: pa.repeat(x, rows.num_rows) for name, x in same.items()}
                for name in (w.ARRIVED_AT, w.PLACED_AT):
                    columns[name] = columns[name].cast(_TIMESTAMP)
                yield from pa.table({x: columns[x] for x in SWITCHED_MESSAGES.names}).to_batches()

    spread = blocks.select(DATA).repartition(cores(blocks.sparkSession))
    return spread.mapInArrow(unpack, SWITCHED_MESSAGES.schema)


# MERGED simulate:
# A channel's switch played over the lake: what waits, what arrives, what is where in the end.
#
# One channel's messages are one task: they keep their order. Memory: about 100 bytes a message.
#
# Source: SEMANTICS 7, P27; IBM's page on transmission queues (how the switch works; re-balancing
# and
# switching in parallel).


WRITTEN: Final = (SWITCHES, SWITCHED_MESSAGES)


@dataclass(frozen=True, slots=True)
class SwitchSummary:
    """How a switch went.

    Attributes:
        switch_id: names the rows of `switches` and `switched_messages`.
        request: what was played.
        figures: counts; `step_2_at` (None = not reached); depth of the old queue at the start and
            at its deepest, and arrivals during step 1.
        waits: which messages of the channel waited.
        note: a sentence, where nothing says that any did.
    """

    switch_id: str
    request: SwitchRequest
    figures: dict[str, Any]
    waits: WhoWaits = ALL_WAIT
    note: str | None = None

    @property
    def outrun(self) -> bool:
        """Whether arrivals made the old queue deeper by more than a transaction."""
        start = self.figures["depth_at_start"]
        return bool(self.figures["deepest"] > start + self.request.pace.batch)

    @property
    def is_short(self) -> bool:
        """Whether more wait than the lake has messages of."""
        return bool((self.waits.last or 0) > self.figures[w.WAITING])

    def to_json(self) -> dict[str, Any]:
        """The document of `clwl xmitq --start-at ... --json`."""
        end, request = self.figures["step_2_at"], self.request
        return {
            w.SWITCH_ID: self.switch_id,
            c.QMGR: request.qmgr,
            c.CHANNEL: request.association.channel,
            c.SNAPSHOT_ID: request.snapshot_id,
            w.FROM_XMITQ: request.association.current,
            w.TO_XMITQ: request.association.next,
            "started_at": moment_at(request.pace.start).isoformat(),
            "step_2_at": None if end is None else moment_at(end).isoformat(),
            **{name: self.figures[name] for name in (w.WAITING, *COUNTS, "rolled_back")},
            "outrun": self.outrun,
            "arrived_in_step_1": self.figures["arrived_in_step_1"],
            "deepest": self.figures["deepest"],
            w.WAITING_BY: self.waits.by.value,
            "note": self.note,
        }


def simulate(lake: Lake, request: SwitchRequest, ladder: RuleSet) -> SwitchSummary:
    """Play a switch and write what became of each message.

    Waiting messages and arrivals are the outcomes that name the channel, before and after the
    start, less those that were sent before (SEMANTICS 8, "Who waits", when it stopped or else when
    it starts). Where the channel was stopped before, what balancing would do then is worked out by
    the re-allocation itself, of which nothing is written.

    Raises:
        UnknownEventError, EarlierEventError: as `studies.reallocate.run.reallocate`.
    """
    lake.create((*WRITTEN, REALLOCATIONS, REALLOCATION_EVENTS, REALLOCATION_CHOICES))
    switch_id = uuid.uuid4().hex
    stop = _stop(request)
    (waits,) = who_waits_at(lake, [stop], ladder.semantics.edition)
    all_of_it = _messages(lake, request, waits, ladder).groupBy()
    with persisted(all_of_it.applyInArrow(playing(request), BLOCK_SCHEMA)) as blocks:
        figure_rows = blocks.where(F.col(FIGURES) != "").select(FIGURES).collect()
        figures = json.loads(figure_rows[0][0]) if figure_rows else figures_of_nothing(request)
        note = _note(lake, stop, waits, figures[w.WAITING])
        summary = SwitchSummary(switch_id, request, figures, waits, note)
        lake.append(SWITCHED_MESSAGES.name, rows_of(blocks, switch_id, request))
        lake.append(SWITCHES.name, lake.arrow_rows(SWITCHES.name, [_row(summary)]))
    return summary


def _stop(request: SwitchRequest) -> ChannelEvent:
    """The moment from which on the channel's messages wait, as an event."""
    return ChannelEvent(
        request.qmgr,
        request.association.channel,
        request.stopped_status,
        request.looked_at,
        request.since,
        request.backlog,
    )


def _note(lake: Lake, stop: ChannelEvent, waits: WhoWaits, waiting: int) -> str | None:
    """A sentence on who waits, where the steps do not say it all."""
    where = f"{moment_text(moment_at(stop.at))}: channel {stop.channel} on {stop.qmgr}"
    if not waits.is_known:
        snapshot_id = str(snapshot_catalog(lake).in_force(stop.at))
        return none_waits(where, snapshot_id, "the switch moves only messages that are put later")
    missing = max((waits.last or 0) - waiting, 0)
    return some_are_missing(where, missing, waiting) if missing else None


def _messages(lake: Lake, request: SwitchRequest, waits: WhoWaits, ladder: RuleSet) -> DataFrame:
    """The channel's messages, with where balancing would send them.

    Events after the moment that is looked at have not been.

    Grain: one row per outcome that waits for the channel at that moment, or is put later;
    `arrived_at` in microseconds, `is_later` where that is after the start, `goes` where balancing
    takes it away, `to_xmitq` the queue that it then goes to.
    """
    sender, at = (request.qmgr, request.association.channel), request.looked_at
    channels = senders_frame(lake.spark, [sender])
    arrived = F.coalesce(MOVED_AT, F.unix_micros(c.PUT_TIME))
    messages = (
        unsent(waiting_outcomes(lake, channels, at), {sender: waits}, at)
        .withColumn(w.ARRIVED_AT, arrived)
        .select(*ORDER, w.ARRIVED_AT)
        .withColumn(IS_LATER, F.col(w.ARRIVED_AT) > request.pace.start)
    )
    if request.stopped_at is None or not waits.is_known:
        return messages.withColumns({GOES: F.lit(False), w.TO_XMITQ: F.lit(None).cast("string")})
    events = place_events(lake, [_stop(request)], ladder.semantics.edition)
    chosen = reallocation_rows(redriven(lake, events, ladder))
    moved = chosen.where(F.col(w.OUTCOME) == w.Reallocation.MOVED.value).select(
        w.MESSAGE_KEY, w.DUPLICATE, w.TO_XMITQ, F.lit(True).alias(GOES)
    )
    return messages.join(moved, [w.MESSAGE_KEY, w.DUPLICATE], "left").fillna({GOES: False})


def _row(summary: SwitchSummary) -> tuple[Any, ...]:
    """The row of `switches`."""
    figures, request = summary.figures, summary.request
    end = figures["step_2_at"]
    values = {
        w.SWITCH_ID: summary.switch_id,
        c.QMGR: request.qmgr,
        c.CHANNEL: request.association.channel,
        c.SNAPSHOT_ID: request.snapshot_id,
        w.FROM_XMITQ: request.association.current,
        w.TO_XMITQ: request.association.next,
        "started_at": moment_at(request.pace.start),
        "step_2_at": None if end is None else moment_at(end),
        **{name: figures[name] for name in (w.WAITING, *COUNTS, "rolled_back")},
    }
    return tuple(values[name] for name in SWITCHES.names)


# MERGED timeline_text:
# A switch in words: its steps with their moments, interruptions, and arrivals that outrun it.
#
# Source: IBM's page on transmission queues (steps 1 and 2, what the channel status shows, the
# message
# AMQ7341).


def step_sentences(summary: SwitchSummary) -> list[str]:
    """One sentence or two per step and interruption, in order of time."""
    end = summary.figures["step_2_at"]
    pairs = summary.request.interruptions
    in_step_1 = [_interruption(x, y) for x, y in pairs if end is None or x < end]
    in_step_2 = [
        f"{_at(x)} Interrupted in step 2: nothing is left to move."
        for x, _ in pairs
        if end is not None and x >= end
    ]
    return [
        *_balancing(summary),
        _step_1(summary),
        *in_step_1,
        *_undone(summary),
        *_outrun(summary),
        _step_2(summary),
        *in_step_2,
    ]


def amq7341(channel: str, queue: str) -> str:
    """The line of the queue manager's error log at step 2."""
    return f"AMQ7341: The transmission queue for channel {channel} is {queue}."


def _balancing(summary: SwitchSummary) -> list[str]:
    """What workload balancing took while the channel was stopped, and after."""
    request = summary.request
    if request.stopped_at is None:
        return []
    words = (
        f"{_at(request.stopped_at)} The channel stops ({request.stopped_status}). Its messages go "
        f"through workload balancing again at {request.rebalanced_per_second:,} per second, and "
        f"{summary.figures['rebalanced']:,} are reallocated to other channels before the switch "
        "reaches them."
    )
    return [words]


def _step_1(summary: SwitchSummary) -> str:
    xmitqs = summary.request.association
    figures = summary.figures
    later = figures["arrived_in_step_1"]
    return (
        f"{_at(summary.request.pace.start)} Step 1: the channel starts. The switch moves its "
        f"messages from {xmitqs.current} to {xmitqs.next} in order, at "
        f"{summary.request.pace.per_second:,} per second. New messages ({later:,}) still go to "
        f"{xmitqs.current}, which is the queue shown in the channel status."
    )


def _interruption(stop: int, start: int | None) -> str:
    """The channel stops during step 1."""
    goes_on = "The channel stays stopped." if start is None else f"Step 1 resumes at {_at(start)}."
    return f"{_at(stop)} Interrupted: the current transaction is rolled back. {goes_on}"


def _undone(summary: SwitchSummary) -> list[str]:
    """What interruptions cost."""
    undone = summary.figures["rolled_back"]
    if not undone:
        return []
    return [f"Interruptions rolled back {undone:,} moves, leaving those messages on the old queue."]


def _outrun(summary: SwitchSummary) -> list[str]:
    """Arrivals that come faster than the switch moves, and what that means for its end."""
    if not summary.outrun:
        return []
    figures, pace = summary.figures, summary.request.pace
    old = summary.request.association.current
    seconds = max(figures["last_arrival_in_step_1"] - pace.start, 1) / SECOND
    rate = figures["arrived_in_step_1"] / seconds
    words = (
        f"Messages arrive faster than they are moved: {old} grows from "
        f"{figures['depth_at_start']:,} to {figures['deepest']:,} messages by "
        f"{_at(figures['deepest_at'])}"
    )
    if figures["step_2_at"] is None:
        return [f"{words}."]
    if rate < pace.per_second:
        return [
            (
                f"{words}; the average arrival rate is only {rate:,.1f} per second, so step 1 "
                "still finishes."
            )
        ]
    end = (
        f"the average arrival rate is {rate:,.1f} per second. At that rate step 1 never finishes. "
        "It finishes here only because arrivals in the lake stop or slow down."
    )
    return [f"{words}; {end}"]


def _step_2(summary: SwitchSummary) -> str:
    xmitqs = summary.request.association
    end = summary.figures["step_2_at"]
    if end is None:
        return (
            f"Step 2 is not reached: {summary.figures['left_on_old']:,} messages are still on "
            f"{xmitqs.current}. The switch resumes when the channel starts."
        )
    new = summary.figures[w.Placement.PUT_ON_NEW.value.lower()]
    left = (
        "none of the messages in the lake are left" if summary.is_short else "no messages are left"
    )
    return (
        f"{_at(end)} Step 2: {left} on {xmitqs.current}. New messages ({new:,}) go straight to "
        f"{xmitqs.next}. {amq7341(xmitqs.channel, xmitqs.next)}"
    )


def _at(moment: int) -> str:
    return moment_text(moment_at(moment))
