"""Describe what happened to a held message as rows of `held_paths` and `hop_endings`.

A held path has a row for each hop and for each wait. *Cells* are some of a row's values, by column.

`causes` is the list of endings that events refer to by index, and `plan.times` has the start of the
snapshot at each position.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from enum import IntEnum
from operator import itemgetter
from typing import Final, NamedTuple

import pyarrow as pa

from clwl_spark.lakehouse.backlogs.model import ReleasePlan, Step
from clwl_spark.lakehouse.counts.dispositions import stored_ending
from clwl_spark.mq.text.lists import other_than
from clwl_spark.mq.vocabulary import Disposition
from clwl_spark.routing.links.hops import ending_rows
from clwl_spark.routing.links.legs import LegEnding
from clwl_spark.routing.paths.model import Ending
from clwl_spark.routing.planning.plan_ids import spark_hash
from clwl_spark.rows import Row, group_by, pick
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.tables import HOP_ENDINGS
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import (
    CHANNEL_STATE,
    DELAYED_UNTIL,
    DOWN_SINCE,
    DOWN_UNTIL,
    FAILS_NEXT,
    FIRST_NAMES,
    HELD_PATH_ID,
    HELD_PATHS,
    IS_OVER_LIMIT,
    LEFT_AT,
    NEXT_QMGR,
    NO_OTHER_ROUTE,
    PART,
    REACHED_AT,
    STAY_REASON,
    WAIT_CAUSE,
    WAIT_CHANNEL,
    WAIT_END,
    WAIT_OBJECT,
    WAIT_QMGR,
    Part,
    WaitEnd,
)
from clwl_spark.tables.counts import STEP
from clwl_spark.tables.hops import (
    AT_QMGR,
    COPIES,
    DISPOSITION,
    ENDING_COLUMNS,
    ENDING_ID,
    FINAL,
    FIRST_PLAN_ID,
    HOP,
    ORDINAL,
    SUBSCRIPTION,
)
from clwl_spark.tables.waiting import IneligibleReason

ENDINGS: Final = "endings"
"""In a row that is not stored yet, its rows of `hop_endings`."""
SETTLED_AT: Final = "settled_at"
"""When a wait and its outage have both ended."""
OUTAGE_CELLS: Final = (WAIT_CHANNEL, NEXT_QMGR, CHANNEL_STATE, DOWN_SINCE, DOWN_UNTIL)
_HASHED: Final = other_than(HELD_PATHS.names, HELD_PATH_ID, STEP, NO_OTHER_ROUTE)
"""The columns that a path's ID covers. Adding one would give the stored paths new IDs."""
AT_PUT: Final = -1
"""In place of a snapshot's position: the message is being put, and not released."""


class Action(IntEnum):
    """What a message does at a step."""

    PASSES = 0
    """It takes the step's route, or ends there, without waiting any longer."""
    JOINS = 1
    """It is published, and the subscribers on this queue manager get their copies."""
    OVERFLOWS = 2
    """The transmission queue is full."""
    STAYS = 3
    """It still waits at the end."""
    BLOCKS = 4
    """It stays too, and keeps its channel from sending."""
    IS_SENT = 5
    """Its wait ends, because the channel sends it."""
    IS_MOVED = 6
    """Its wait ends, because it is reallocated."""


class Event(NamedTuple):
    """One thing that happens to a message.

    Attributes:
        cause: the index of the ending for which it waits, or for which a queue is full.
        after: the event that ended its previous wait; None = it has not waited.
        left: the position at which this wait ended.
    """

    action: Action
    step: int
    after: "Event | None"
    cause: int = 0
    left: int = AT_PUT
    is_over_limit: bool = False
    is_in_doubt: bool = False


def is_doubt(ending: Row) -> bool:
    """Return whether a row of `hop_endings` only questions a path, and holds no message."""
    # COPIES is the number of messages or subscribers' copies that end in this way.
    return not ending[COPIES]


def without_doubts(endings: Iterable[Row]) -> list[Row]:
    return [ending for ending in endings if not is_doubt(ending)]


def rows_on(qmgr: str, rows: Iterable[Row]) -> list[Row]:
    """Return the hops or waits of a path that are on one queue manager."""
    return [row for row in rows if row[AT_QMGR] == qmgr]


def cells_of(row: Row, names: Iterable[str]) -> Row:
    """Return some cells of a row, with null for those that it lacks."""
    return {name: row.get(name) for name in names}


def with_endings(row: Row, endings: Sequence[Row]) -> Row:
    """Return a copy of a hop that has other endings.

    Its `ending_id` is updated too, and its final disposition becomes that of the worst ending.
    """
    leg_endings = [
        LegEnding(stored_ending(ending), ending[COPIES], ending[SUBSCRIPTION]) for ending in endings
    ]
    # This sorts the worst ending first, and gives all of them their common `ending_id`.
    ranked = ending_rows(leg_endings)
    first = ranked[0] if ranked else {}
    worst = first if first.get(COPIES) else {}  # A doubt alone gives no final disposition.
    # FINAL are the columns that a hop repeats from its worst ending.
    final_cells = cells_of(worst, FINAL)
    return row | final_cells | {ENDING_ID: first.get(ENDING_ID), ENDINGS: ranked}


def ending_row(ending: Ending, copy: Row | None = None) -> Row:
    """Convert an ending to a row of `hop_endings`.

    With `copy`, the row is for the same subscription and number of copies as that row.
    """
    leg_ending = LegEnding(ending, copy[COPIES], copy[SUBSCRIPTION]) if copy else LegEnding(ending)
    return ending_rows([leg_ending])[0]


def read_endings(source: TableSource, ids: pa.Array | pa.ChunkedArray) -> dict[int, list[Row]]:
    """Read the rows of `hop_endings` by ID, the worst first. An unknown or null ID has none."""
    rows = source.in_memory(HOP_ENDINGS.name, ENDING_ID, ids.drop_null().unique().to_pylist())
    return defaultdict(list, group_by(rows.sort_by(ORDINAL).to_pylist(), itemgetter(ENDING_ID)))


def wait_cause(ending: Row) -> Row:
    """Return the cells that name the cause of a wait."""
    return {
        WAIT_CAUSE: ending[ENDING_COLUMNS["cause"]],
        WAIT_QMGR: ending[ENDING_COLUMNS["owner"]],
        WAIT_OBJECT: ending[ENDING_COLUMNS["object"]],
    }


def has_failure(endings: Sequence[Row]) -> bool:
    """Return whether a message, or one of its copies, suffers harm other than a wait."""
    return any(
        not is_doubt(row) and row[DISPOSITION] != Disposition.WAITING and stored_ending(row).is_harm
        for row in endings
    )


def path_rows(
    plan: ReleasePlan, events: Sequence[Event], causes: Sequence[Row], first: Row
) -> list[Row]:
    """Turn a message's events into its rows of `held_paths`.

    `first` is its first hop as it was routed at the put.
    """
    described = [(event, row) for event in events for row in _event_rows(plan, event, causes)]
    # `after` is the event that ended the message's previous wait.
    failing_waits = {
        event.after
        for event, row in described
        if event.action == Action.PASSES and row[PART] != Part.WAIT and has_failure(row[ENDINGS])
    }
    rows = [row | {FAILS_NEXT: True} if event in failing_waits else row for event, row in described]
    return numbered_rows(rows, first)


def numbered_rows(rows: Sequence[Row], first: Row) -> list[Row]:
    """Complete the rows of one held path with its ID and their step numbers.

    Each row also gets the sender, snapshot, plan and names of `first`, which is the first hop.
    """
    shared = pick(first, (c.QMGR, c.SNAPSHOT_ID, FIRST_PLAN_ID))
    shared |= {first_name: first[name] for name, first_name in FIRST_NAMES.items()}
    rows = [row | shared for row in rows]
    # The ID is a hash of the rows, so equal paths get the same ID in every run.
    texts = [[str(row.get(name)) for name in _HASHED] for row in rows]
    path_id = spark_hash([repr(texts)])
    return [row | {HELD_PATH_ID: path_id, STEP: step} for step, row in enumerate(rows, 1)]


def rows_by_path(rows: pa.Table, key: str) -> dict[int, list[Row]]:
    """Group rows of `paths` or `held_paths` by the ID in `key`, in order and without repeats."""
    distinct = {(row[key], row[STEP]): row for row in rows.sort_by(STEP).to_pylist()}
    return group_by(distinct.values(), itemgetter(key))


def in_microseconds(rows: pa.Table) -> pa.Table:
    """Convert the timestamps of stored rows to the integers that unstored ones have."""
    schema = pa.schema(
        field.with_type(pa.int64()) if pa.types.is_timestamp(field.type) else field
        for field in rows.schema
    )
    return rows.cast(schema)


def _event_rows(plan: ReleasePlan, event: Event, causes: Sequence[Row]) -> Iterator[Row]:
    step = plan.steps[event.step]
    delay = _delay_cells(plan, event, causes)
    row = {PART: Part.HOP.value} | step.row | delay
    # JOINS means that the subscribers on this queue manager get their copies, and `local` has their
    # rows.
    if event.action == Action.JOINS:  # The hop itself is described by the message's next event.
        yield from (delay | local_copies for local_copies in step.local)
    elif event.action == Action.PASSES:
        yield with_endings(row, step.endings)
    elif event.action == Action.OVERFLOWS and step.overflow:
        refused = ending_alike(row, step, step.overflow.ending)
        yield refused
        # A second row names the outage that has filled the queue. It has the form of a wait,
        # although the message never got onto the queue.
        outage = causes[event.cause]
        cells = cells_of(outage, OUTAGE_CELLS)
        if step.wait:
            cells[NO_OTHER_ROUTE] = step.wait.cells.get(NO_OTHER_ROUTE)
        yield refused | cells | wait_cause(outage) | _wait_cells(WaitEnd.REFUSED, fails=True)
    else:
        yield from _wait_rows(plan, event, row, causes[event.cause])


def _delay_cells(plan: ReleasePlan, event: Event, causes: Sequence[Row]) -> Row:
    """Return the cells that describe how earlier waits have delayed an event.

    DELAYED_UNTIL is the end of the last wait, and REACHED_AT is the end of the last wait before
    this hop's put. The cause is that of the first wait (P67).
    """
    # `after` is the event that ended the previous wait, and its `left` is the position at which it
    # did.
    last_wait = event.after
    if last_wait is None:
        return {}
    # If the message now crosses the channel for which it waited, its put came before that wait.
    is_same_hop = plan.steps[last_wait.step].row[HOP] == plan.steps[event.step].row[HOP]
    is_resumed = last_wait.action == Action.IS_SENT and is_same_hop
    wait_before_put = last_wait.after if is_resumed else last_wait

    first_wait = last_wait
    while first_wait.after is not None:
        first_wait = first_wait.after
    return {
        DELAYED_UNTIL: plan.times[last_wait.left],
        REACHED_AT: wait_before_put and plan.times[wait_before_put.left],
        **wait_cause(causes[first_wait.cause]),
    }


def _wait_rows(plan: ReleasePlan, event: Event, row: Row, cause: Row) -> Iterator[Row]:
    """Yield the row of a wait. If the message stays, its hop (`row`) comes first."""
    step = plan.steps[event.step]
    blocks = event.action == Action.BLOCKS
    cells = step.wait.cells if step.wait else {}
    # Another message blocks the channel, and this one only waits behind it.
    if cause[DISPOSITION] == Disposition.BLOCKING and not blocks:
        cause = cause | {
            DISPOSITION: Disposition.WAITING.value,
            "final_qmgr": row[AT_QMGR],
            "final_queue": row[c.XMITQ],
            "final_reason": 0,
            "detail": f"a message blocks channel {cause[c.CHANNEL]}: {cause['detail']}",
        }
        # A block is not an outage that a snapshot shows, so it has no such times.
        cells = cells | {DOWN_SINCE: None, DOWN_UNTIL: None}
    waiting = ending_alike(row, step, cause)
    if event.action == Action.STAYS:
        yield waiting

    # The end is None if the message stays, or blocks its channel. IS_OVER_LIMIT means that the
    # queue would have been full, had the outage lasted.
    end = {Action.IS_SENT: WaitEnd.SENT, Action.IS_MOVED: WaitEnd.MOVED}.get(event.action)
    cells = cells | _wait_cells(end, fails=blocks) | {IS_OVER_LIMIT: event.is_over_limit}
    if event.is_in_doubt and not end:
        cells[STAY_REASON] = IneligibleReason.IN_DOUBT.value
    left_at = plan.times[event.left] if end else None
    yield waiting | cells | wait_cause(cause) | {LEFT_AT: left_at}


def _wait_cells(end: WaitEnd | None, *, fails: bool) -> Row:
    # `end` is None while the message stays. It `fails` if it is refused or blocks its channel.
    return {PART: Part.WAIT.value, WAIT_END: end and end.value, FAILS_NEXT: fails}


def ending_alike(row: Row, step: Step, ending: Row) -> Row:
    """Return the hop `row`, changed so that its message ends with `ending`.

    For a publication, every subscriber's copy in `step` gets that ending, as when all of them wait
    for one channel. The step's doubts are kept.
    """
    # `copies` has the endings of the subscribers' copies that are followed in steps of their own.
    previous = [*step.endings, *step.copies]
    endings = [
        ending | {SUBSCRIPTION: copy[SUBSCRIPTION], COPIES: copy[COPIES]}
        for copy in without_doubts(previous)
    ]
    whole_message = ending | {SUBSCRIPTION: row.get(SUBSCRIPTION), COPIES: 1.0}
    doubts = list(filter(is_doubt, previous))
    return with_endings(row, (endings or [whole_message]) + doubts)
