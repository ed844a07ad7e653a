"""The three stages that turn the affected messages into the held ones.

1. `pack_slices` sorts each *slice* of put times, and reduces its messages to a few numbers each.
2. `simulate_slices` runs the simulation on those numbers. It is the only stage in a single task.
3. `unpack_slices` builds each slice's rows of `held_messages`.

They pass *blocks*: rows with the number of a slice, and some of its tables in Arrow's IPC format.
"""

import json
from bisect import bisect_left
from collections.abc import Iterable, Iterator, Sequence
from contextlib import ExitStack, closing
from typing import Final

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.lakehouse.backlogs.model import ReleasePlan, Traits
from clwl_spark.lakehouse.backlogs.recipes import SAMPLED_TURNS, Numbering, on_disk
from clwl_spark.lakehouse.backlogs.rows import Event, path_rows
from clwl_spark.lakehouse.backlogs.simulation import MessageKind, Messages, simulate
from clwl_spark.lakehouse.backlogs.task_input import (
    KEY,
    OWN_COLUMNS,
    PUT,
    read_affected,
)
from clwl_spark.mq.vocabulary import Bind, Persistence
from clwl_spark.routing.arrow_rows import as_tuples, factorize_rows
from clwl_spark.routing.transport.blocks import from_ipc, to_ipc
from clwl_spark.routing.transport.scratch import TableFile
from clwl_spark.rows import Row
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import (
    HELD_MESSAGES,
    HELD_PATH_ID,
    PART,
    PREDICTED_PATH_ID,
    Part,
)
from clwl_spark.tables.counts import PATH_ID
from clwl_spark.tables.hops import SUBSCRIPTION

SLICE: Final = "slice"
PATH_ROWS: Final = "path_rows"
"""The rows of a held path as JSON. A row that has this is no message."""
RESULT: Final = HELD_MESSAGES.arrow(HELD_MESSAGES.names).append(pa.field(PATH_ROWS, pa.string()))

_SIZE: Final = "size"
_KINDS: Final = "kinds"
_NUMBERS: Final = "numbers"
_MESSAGES: Final = "messages"
_PATHS: Final = "paths"
_IS_HELD: Final = "is_held"
BLOCK: Final = pa.schema(
    [
        (SLICE, pa.int32()),
        (_SIZE, pa.int32()),
        *((name, pa.binary()) for name in (_KINDS, _NUMBERS, _MESSAGES, _PATHS)),
        (PATH_ROWS, pa.string()),
    ]
)
SIMULATED: Final = (SLICE, _SIZE, _KINDS, _NUMBERS)
"""The columns of a block that the simulation reads."""

Batches = Iterable[pa.RecordBatch]


def pack_slices(
    limits: Sequence[int], times: Sequence[int], batches: Batches
) -> Iterator[pa.RecordBatch]:
    """Yield a block for each slice of some outcomes and their rows of `messages`.

    Args:
        limits: the plan's length limits.
        times: its `turning_points`.
    """
    for number, rows in _by_slice(batches):
        messages = read_affected(rows)
        if not messages.num_rows:
            continue
        codes, kinds = factorize_rows(_kinds(messages, limits, times))
        numbers = {
            "code": codes.astype(np.int32),
            "draw": (messages[PUT].to_numpy() % SAMPLED_TURNS).astype(np.int16),
            "group": messages[c.GROUP_ID].fill_null(0),
        }
        tables = {
            _KINDS: kinds,
            _NUMBERS: pa.table(numbers),
            _MESSAGES: messages.select([KEY, *OWN_COLUMNS]),
        }
        packed = {name: to_ipc(table, compress=True) for name, table in tables.items()}
        yield _block(packed | {SLICE: number, _SIZE: messages.num_rows})


def simulate_slices(plan: ReleasePlan, blocks: Batches) -> Iterator[pa.RecordBatch]:
    """Simulate all messages. Yield a block with each slice's paths, and one for each new path."""
    with ExitStack() as files:
        messages, slices = _read_blocks(plan, blocks, files)
        simulation = simulate(plan, messages, files)

        path_ids = np.zeros(len(simulation.kinds), np.int64)
        is_held = np.zeros(len(simulation.kinds), np.bool_)
        is_described = np.zeros(len(simulation.kinds), np.bool_)
        # Kinds of messages that differ in unimportant ways have different nodes for one history.
        described: dict[tuple[int, tuple[Event, ...]], tuple[int, bool]] = {}
        sent_paths = set()
        for number, part in slices.items():
            nodes = simulation.nodes[part]
            for node in pd.unique(nodes[~is_described[nodes]]).tolist():
                history = first_step, events = (
                    simulation.kinds[node].steps[0],
                    simulation.events(node),
                )
                if history not in described:
                    rows = path_rows(plan, events, simulation.causes, plan.steps[first_step].row)
                    path_id = rows[0][HELD_PATH_ID]
                    described[history] = (path_id, _is_held(rows))
                    if path_id not in sent_paths:
                        sent_paths.add(path_id)
                        yield _block({SLICE: number, PATH_ROWS: json.dumps(rows)})
                path_ids[node], is_held[node] = described[history]
                is_described[node] = True
            paths = pa.table({HELD_PATH_ID: path_ids[nodes], _IS_HELD: is_held[nodes]})
            yield _block({SLICE: number, _PATHS: to_ipc(paths, compress=True)})


def unpack_slices(batches: Batches) -> Iterator[pa.RecordBatch]:
    """Yield the RESULT rows of some slices, from their blocks of both earlier stages."""
    for _, blocks in _by_slice(batches):
        (messages,) = map(from_ipc, blocks[_MESSAGES].drop_null().to_pylist())
        (paths,) = map(from_ipc, blocks[_PATHS].drop_null().to_pylist())
        # Readers cannot tell identical puts apart, so these are all stored if one of them is held.
        is_stored = pc.is_in(messages[KEY], messages[KEY].filter(paths[_IS_HELD]))
        messages = messages.append_column(HELD_PATH_ID, paths[HELD_PATH_ID]).filter(is_stored)
        # PREDICTED_PATH_ID is set later, and only if MQ's records change the path.
        for name in (PREDICTED_PATH_ID, PATH_ROWS):
            messages = messages.append_column(name, pa.nulls(messages.num_rows))
        yield from messages.select(RESULT.names).cast(RESULT).to_batches()
        new_paths = blocks.select([PATH_ROWS]).drop_null().to_pylist()
        yield from pa.Table.from_pylist(new_paths, RESULT).to_batches()


def _block(cells: Row) -> pa.RecordBatch:
    return pa.RecordBatch.from_pylist([cells], BLOCK)


def _by_slice(batches: Batches) -> Iterator[tuple[int, pa.Table]]:
    filled = [batch for batch in batches if batch.num_rows]
    if filled:
        rows = pa.Table.from_batches(filled)
        for number in rows[SLICE].unique().to_pylist():
            yield number, rows.filter(pc.equal(rows[SLICE], number))


def _read_blocks(
    plan: ReleasePlan, blocks: Batches, files: ExitStack
) -> tuple[Messages, dict[int, slice]]:
    """Return the messages of all slices in order, and the indexes that each slice has there."""
    file = files.enter_context(closing(TableFile()))
    extents = {}
    total = 0
    for batch in blocks:
        for block in pa.table(batch).select(SIMULATED).to_batches(1):
            extents[block[SLICE][0].as_py()] = file.write(pa.table(block))
            total += block[_SIZE][0].as_py()

    codes, draws, groups = (on_disk(files, total, x) for x in (np.int32, np.int16, np.int64))
    kinds = Numbering[MessageKind]()
    slices = {}
    start = 0
    for number in sorted(extents):
        (block,) = file.read(extents[number])[0].to_pylist()
        part = slices[number] = slice(start, start + block[_SIZE])
        own_kinds = [
            kinds(MessageKind(path, _first_steps(plan, path, Traits(*traits)), time, record))
            for path, time, record, *traits in as_tuples(from_ipc(block[_KINDS]))
        ]
        own_codes, draws[part], groups[part] = (x.to_numpy() for x in from_ipc(block[_NUMBERS]))
        codes[part] = np.array(own_kinds, np.int32)[own_codes]
        start = part.stop
    return Messages(kinds, codes, draws, groups), slices


def _first_steps(plan: ReleasePlan, path: int, traits: Traits) -> tuple[int, ...]:
    # To match `_kinds`, each length is replaced by the number of limits that it exceeds.
    planned = {
        known._replace(length=bisect_left(plan.limits, known.length or 0)): steps
        for known, steps in plan.starts[path].items()
    }
    # If a row of `messages` was deleted after it was routed, its group is lost, and its traits
    # may match none that were planned. It then takes the steps of any other traits.
    return tuple(planned.get(traits) or next(iter(planned.values())))


def _kinds(messages: pa.Table, limits: Sequence[int], times: Sequence[int]) -> pa.Table:
    """Return each message's path, put time and record, followed by the fields of its `Traits`.

    The time is rounded down to one of `times`, and the length is replaced by the number of limits
    that it exceeds. Nothing else about them affects a path.
    """
    put_times = messages[c.PUT_TIME].cast(pa.int64()).to_numpy()
    persistence = pc.if_else(messages[c.PERSISTENT], Persistence.YES.value, Persistence.NO.value)
    lengths = messages[c.MSG_LENGTH].fill_null(0).to_numpy()
    # The columns keep their names, but GROUP_ID becomes whether the message is in a group.
    traits = {
        PATH_ID: messages[PATH_ID],
        c.PUT_TIME: np.array(times)[np.searchsorted(times, put_times, side="right") - 1],
        c.RECORDED_ROUTE: messages[c.RECORDED_ROUTE],
        c.BIND: messages[c.BIND].fill_null(Bind.AS_Q_DEF.value),
        c.GROUP_ID: messages[c.GROUP_ID].is_valid(),
        c.LOGICAL_ORDER: messages[c.LOGICAL_ORDER].fill_null(False),
        c.PERSISTENT: persistence.fill_null(Persistence.UNKNOWN.value),
        c.MSG_LENGTH: np.searchsorted(limits, lengths),
    }
    return pa.table(traits)


def _is_held(rows: Sequence[Row]) -> bool:
    # Only the row of a subscriber's copy that was routed has the key SUBSCRIPTION. Such a copy
    # replaces its expected endings, even if it avoids the outage.
    return any(row[PART] == Part.WAIT or SUBSCRIPTION in row for row in rows)
