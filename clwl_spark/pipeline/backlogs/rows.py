"""Describe what happened to a held message as rows of `held_paths` and `hop_endings`."""

from collections.abc import Iterator, Sequence
from enum import IntEnum
from typing import Final, NamedTuple

import pyarrow as pa

from clwl_spark.mq.vocabulary import Disposition
from clwl_spark.pipeline.backlogs.model import ReleasePlan, Step
from clwl_spark.pipeline.hops.dispositions import stored_ending
from clwl_spark.planning.plan_ids import spark_hash
from clwl_spark.routing.links.hops import ending_rows
from clwl_spark.routing.links.legs import LegEnding
from clwl_spark.rows import Row
from clwl_spark.tables import backlogs as b
from clwl_spark.tables import columns as c
from clwl_spark.tables import hops as j
from clwl_spark.tables.counts import STEP
from clwl_spark.tables.waiting import IneligibleReason

ENDINGS: Final = "endings"
"""In a row that is not stored yet, its rows of `hop_endings`."""
AT_PUT: Final = -1


class Action(IntEnum):
    """What a message does at a step."""

    PASSES = 0
    JOINS = 1
    OVERFLOWS = 2
    STAYS = 3
    BLOCKS = 4
    IS_SENT = 5
    IS_MOVED = 6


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


def with_endings(row: Row, endings: Sequence[Row]) -> Row:
    """Return a hop that ends in other ways."""
    new = ending_rows(
        [LegEnding(stored_ending(x), x[j.COPIES], x[j.SUBSCRIPTION]) for x in endings],
        is_expected=False,
    )
    worst = new[0] if new and new[0][j.COPIES] else {}
    return (
        row
        | {x: worst.get(x) for x in j.FINAL}
        | {j.ENDING_ID: new[0][j.ENDING_ID] if new else None, ENDINGS: new}
    )


def wait_cause(ending: Row) -> Row:
    """Return the cells that name the cause of a wait."""
    names = {b.WAIT_CAUSE: "cause", b.WAIT_QMGR: "owner", b.WAIT_OBJECT: "object"}
    return {x: ending[j.ENDING_COLUMNS[y]] for x, y in names.items()}


def has_failure(endings: Sequence[Row]) -> bool:
    return any(
        x[j.COPIES] and x[j.DISPOSITION] != Disposition.WAITING and stored_ending(x).is_harm
        for x in endings
    )


def path_rows(
    plan: ReleasePlan, events: Sequence[Event], causes: Sequence[Row], first: Row
) -> list[Row]:
    """Return the numbered rows of a held path. `first` is its first hop as of the put."""
    described = [(x, y) for x in events for y in _event_rows(plan, x, causes)]
    failing = {
        x.after
        for x, y in described
        if x.action == Action.PASSES and y[b.PART] != b.Part.WAIT and has_failure(y[ENDINGS])
    }
    rows = [row | {b.FAILS_NEXT: True} if event in failing else row for event, row in described]
    return numbered_rows(rows, first)


def numbered_rows(rows: Sequence[Row], first: Row) -> list[Row]:
    """Add the ID, the steps, and the cells that all rows take from the `first` hop."""
    shared = {name: first[name] for name in (c.QMGR, c.SNAPSHOT_ID, j.FIRST_PLAN_ID)}
    shared |= {first_name: first[name] for name, first_name in b.FIRST_NAMES.items()}
    rows = [row | shared for row in rows]
    # With the explanation in it, the waits that 1.4.0 stored would get new IDs, and seem changed.
    names = [name for name in b.HELD_PATHS.names[2:] if name != b.NO_OTHER_ROUTE]
    path_id = spark_hash([repr([[str(row.get(name)) for name in names] for row in rows])])
    return [row | {b.HELD_PATH_ID: path_id, STEP: step} for step, row in enumerate(rows, 1)]


def in_microseconds(rows: pa.Table) -> pa.Table:
    """Convert the timestamps of stored rows to the integers that unstored ones have."""
    schema = pa.schema(
        field.with_type(pa.int64()) if pa.types.is_timestamp(field.type) else field
        for field in rows.schema
    )
    return rows.cast(schema)


def _event_rows(plan: ReleasePlan, event: Event, causes: Sequence[Row]) -> Iterator[Row]:
    step, action, delay = plan.steps[event.step], event.action, {}
    if (after := event.after) is not None:
        # A message that crosses the channel for which it waited was routed before that.
        is_resumed = (
            after.action == Action.IS_SENT and plan.steps[after.step].row[j.HOP] == step.row[j.HOP]
        )
        arrival = after.after if is_resumed else after
        delay = {
            b.DELAYED_UNTIL: plan.times[after.left],
            b.REACHED_AT: arrival and plan.times[arrival.left],
        }
        while after.after is not None:
            after = after.after
        delay |= wait_cause(causes[after.cause])
    row = {b.PART: b.Part.HOP.value} | step.row | delay
    if action == Action.JOINS:
        yield from (delay | x for x in step.local)
    elif action == Action.PASSES:
        yield with_endings(row, step.endings)
    elif action == Action.OVERFLOWS and step.overflow:
        refused = ending_alike(row, step, step.overflow[1])
        yield refused
        outage = causes[event.cause]
        cells = {
            x: outage.get(x)
            for x in (b.WAIT_CHANNEL, b.NEXT_QMGR, b.CHANNEL_STATE, b.DOWN_SINCE, b.DOWN_UNTIL)
        }
        if step.wait:
            cells[b.NO_OTHER_ROUTE] = step.wait.cells.get(b.NO_OTHER_ROUTE)
        yield refused | cells | wait_cause(outage) | _wait_cells(b.WaitEnd.REFUSED, fails=True)
    else:
        yield from _wait_rows(plan, event, row, causes[event.cause])


def _wait_rows(plan: ReleasePlan, event: Event, row: Row, cause: Row) -> Iterator[Row]:
    step, blocks = plan.steps[event.step], event.action == Action.BLOCKS
    cells = step.wait.cells if step.wait else {}
    if cause[j.DISPOSITION] == Disposition.BLOCKING and not blocks:
        detail = f"a message blocks channel {cause[c.CHANNEL]}: {cause['detail']}"
        place = {"final_qmgr": row[j.AT_QMGR], "final_queue": row[c.XMITQ], "final_reason": 0}
        cause = cause | place | {j.DISPOSITION: Disposition.WAITING.value, "detail": detail}
        cells = cells | {b.DOWN_SINCE: None, b.DOWN_UNTIL: None}
    waiting = ending_alike(row, step, cause)
    if event.action == Action.STAYS:
        yield waiting
    end = {Action.IS_SENT: b.WaitEnd.SENT, Action.IS_MOVED: b.WaitEnd.MOVED}.get(event.action)
    cells = cells | _wait_cells(end, fails=blocks) | {b.IS_OVER_LIMIT: event.is_over_limit}
    if event.is_in_doubt and not end:
        cells[b.STAY_REASON] = IneligibleReason.IN_DOUBT.value
    yield waiting | cells | wait_cause(cause) | {b.LEFT_AT: plan.times[event.left] if end else None}


def _wait_cells(end: b.WaitEnd | None, *, fails: bool) -> Row:
    return {b.PART: b.Part.WAIT.value, b.WAIT_END: end and end.value, b.FAILS_NEXT: fails}


def ending_alike(row: Row, step: Step, ending: Row) -> Row:
    """Give one ending to a step's message, or to each of its subscribers' copies."""
    own = [*step.endings, *step.copies]
    copies = [(x[j.SUBSCRIPTION], x[j.COPIES]) for x in own if x[j.COPIES]] or [
        (row.get(j.SUBSCRIPTION), 1.0)
    ]
    endings = [ending | {j.SUBSCRIPTION: x, j.COPIES: y} for x, y in copies]
    return with_endings(row, [*endings, *(x for x in own if not x[j.COPIES])])
