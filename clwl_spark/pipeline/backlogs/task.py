"""The task that simulates the affected messages, and returns those that are held.

A *step* is one put with one of its routes, and the plan's `starts` has the first steps of each
path. A message's *traits* are the options and length that its path depends on. Its *history* is
what happens to it in the simulation. A message is *held* if its path differs from its stored hops,
as it does after a wait.
"""

import json
from bisect import bisect_left
from collections.abc import Iterable, Iterator, Sequence
from functools import partial
from typing import Final

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray

from clwl_spark.mq.vocabulary import Bind, Persistence
from clwl_spark.paths.channels import Link
from clwl_spark.pipeline.backlogs.model import ReleasePlan, Traits
from clwl_spark.pipeline.backlogs.rows import path_rows
from clwl_spark.pipeline.backlogs.simulation import Simulation
from clwl_spark.pipeline.backlogs.task_input import (
    FIRST_HOP,
    OWN_COLUMNS,
    PUT,
    Affected,
    PathHashes,
    read_affected,
)
from clwl_spark.routing.arrow_rows import as_tuples, factorize_rows
from clwl_spark.rows import Row
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import (
    HELD_MESSAGES,
    HELD_PATH_ID,
    OPTIONS,
    PART,
    PREDICTED_PATH_ID,
    Part,
)
from clwl_spark.tables.counts import PATH_ID
from clwl_spark.tables.hops import SUBSCRIPTION

PATH_ROWS: Final = "path_rows"
"""On one message of each held path, the path's rows as JSON."""
RESULT: Final = HELD_MESSAGES.arrow(HELD_MESSAGES.names).append(pa.field(PATH_ROWS, pa.string()))
_ROWS_AT_ONCE: Final = 262_144


def simulate(
    plan: ReleasePlan, hashes: PathHashes, batches: Iterable[pa.RecordBatch]
) -> Iterator[pa.RecordBatch]:
    """Simulate the messages in the task's input, and yield the RESULT rows of the held ones.

    `hashes` has the hashes of each path's hops, by which a message's path is recognized.
    """
    affected = read_affected(hashes, batches)
    if affected is not None:
        histories, rows_by_history = follow_histories(plan, affected.messages)
        yield from _held_rows(affected, histories, rows_by_history)


def follow_histories(
    plan: ReleasePlan, messages: pa.Table
) -> tuple[NDArray[np.int32], list[list[Row]]]:
    """Run the simulation, and describe each distinct history that the messages have.

    Returns:
        The index of each message's history, and for each history its rows of `held_paths`.
    """
    # PUT is a hash of the put, and GROUP_ID one of the group. RECORDED_ROUTE is where MQ recorded
    # the message.
    new_simulation = partial(
        Simulation,
        plan,
        messages[PUT].to_numpy(),
        messages[c.GROUP_ID].fill_null(0).to_numpy(),
        _first_unsent(plan, messages[PATH_ID].to_numpy()),
        messages[c.RECORDED_ROUTE],
    )
    starts = _first_steps(plan, messages)
    times = messages[c.PUT_TIME].cast(pa.int64()).to_numpy()
    simulation = new_simulation()
    simulation.run(times, starts)
    # What a brief run has left behind depends on how many messages join the queue after it, which
    # only a first simulation shows.
    if simulation.still_shown:
        simulation = new_simulation(kept=simulation.still_shown)
        simulation.run(times, starts)

    # Messages with the same last node have the same history, so one example describes them all.
    last_nodes = np.asarray(simulation.nodes)
    nodes, examples = np.unique(last_nodes, return_index=True)
    rows_by_history = []
    for node, example in zip(nodes.tolist(), examples.tolist(), strict=True):
        first_hop = plan.steps[starts[example][0]].row
        rows_by_history.append(
            path_rows(plan, simulation.events(node), simulation.causes, first_hop)
        )
    return nodes.searchsorted(last_nodes).astype(np.int32), rows_by_history


def _first_unsent(plan: ReleasePlan, paths: NDArray[np.int64]) -> dict[tuple[Link, int], int]:
    """Find the first message of each backlog that a capture shows, by link and capture.

    If the capture shows XQMSGSA(N), the backlog is the last N messages that were routed over the
    link (P60). `paths` has each message's path, in put order.
    """
    first_messages = {}
    for link_and_capture, (depth, crossing_paths) in plan.unsent.items():
        crossing = np.flatnonzero(pd.Index(paths).isin(crossing_paths))
        unsent = crossing[-depth:]
        # If no message crosses the link, the result is an index after the last message.
        first_messages[link_and_capture] = int(unsent.min(initial=len(paths)))
    return first_messages


def _first_steps(plan: ReleasePlan, messages: pa.Table) -> list[Sequence[int]]:
    """Return the steps of each message's first hop. Each kind of message is looked up once."""
    starts: list[Sequence[int]] = []
    for offset in range(0, messages.num_rows, _ROWS_AT_ONCE):
        batch = messages.slice(offset, _ROWS_AT_ONCE)
        codes, kinds = factorize_rows(_traits(plan, batch))
        steps_by_code = [
            _steps_of_kind(plan, path, Traits(*traits)) for path, *traits in as_tuples(kinds)
        ]
        starts.extend(steps_by_code[code] for code in codes.tolist())
    return starts


def _steps_of_kind(plan: ReleasePlan, path: int, traits: Traits) -> Sequence[int]:
    """Return the steps of the first hop for a path's messages with some traits."""
    planned = _starts_by_traits(plan, path)
    # If a row of `messages` was deleted after it was counted, its options are lost, and its traits
    # may match none that were planned. It then takes the steps of any other traits.
    any_steps = next(iter(planned.values()))
    return planned.get(traits) or any_steps


def _starts_by_traits(plan: ReleasePlan, path: int) -> dict[Traits, Sequence[int]]:
    """Return the steps of a path's first hop, by the traits of its messages.

    To match `_traits`, each length is replaced by the number of limits that it exceeds.
    """
    return {
        traits._replace(length=bisect_left(plan.limits, traits.length or 0)): steps
        for traits, steps in plan.starts[path].items()
    }


def _traits(plan: ReleasePlan, messages: pa.Table) -> pa.Table:
    """Return a table with each message's path, followed by the fields of its `Traits`.

    The length is replaced by the number of limits that it exceeds, because only that affects a
    path.
    """
    persistence = pc.if_else(messages[c.PERSISTENT], Persistence.YES.value, Persistence.NO.value)
    lengths = messages[c.MSG_LENGTH].fill_null(0).to_numpy()
    # The columns keep their names, but GROUP_ID becomes whether the message is in a group.
    traits = {
        PATH_ID: messages[PATH_ID],
        c.BIND: messages[c.BIND].fill_null(Bind.AS_Q_DEF.value),
        c.GROUP_ID: messages[c.GROUP_ID].is_valid(),
        c.LOGICAL_ORDER: messages[c.LOGICAL_ORDER].fill_null(False),
        c.PERSISTENT: persistence.fill_null(Persistence.UNKNOWN.value),
        c.MSG_LENGTH: np.searchsorted(plan.limits, lengths),
    }
    return pa.table(traits)


def _held_rows(
    affected: Affected, histories: NDArray[np.int32], rows_by_history: Sequence[Sequence[Row]]
) -> Iterator[pa.RecordBatch]:
    """Yield the held messages, in the order in which their first hops arrived.

    Args:
        histories: for each message, the index of its history.
        rows_by_history: each history's rows of `held_paths`.
    """
    # FIRST_HOP is the number of a message's row in `affected.first_hops`. Identical puts share one.
    first_hops = affected.messages[FIRST_HOP].to_numpy()
    stored = _messages_to_store(first_hops, histories, rows_by_history)

    path_ids = np.array([rows[0][HELD_PATH_ID] for rows in rows_by_history], np.int64)
    json_by_history = pa.array(map(json.dumps, rows_by_history), pa.string())
    # Only the first message of each path carries its rows to the driver.
    carries_json = _is_first_of_its_path(stored, histories, path_ids)

    # The first hops are compressed, and can only be read in order. `places` is the part of `stored`
    # that one batch of them covers.
    stored = stored[np.argsort(first_hops[stored], kind="stable")]
    options = affected.messages.select([PATH_ID, *OPTIONS]).combine_chunks()
    for places, first_hop_rows in affected.first_hops.take(first_hops[stored]):
        messages = stored[places]
        history = histories[messages]
        columns = {name: first_hop_rows[name] for name in OWN_COLUMNS}
        columns |= {name: options[name].take(messages) for name in options.column_names}
        columns[HELD_PATH_ID] = path_ids[history]
        # This is set later, and only if MQ's records change the path.
        columns[PREDICTED_PATH_ID] = pa.nulls(len(messages), pa.int64())
        columns[PATH_ROWS] = json_by_history.take(pa.array(history, mask=~carries_json[messages]))
        yield from pa.table(columns).select(RESULT.names).cast(RESULT).to_batches()


def _messages_to_store(
    first_hops: NDArray[np.int64],
    histories: NDArray[np.int32],
    rows_by_history: Sequence[Sequence[Row]],
) -> NDArray[np.intp]:
    """Return the indexes of the held messages, and of the puts that are identical to one of them.

    Readers cannot tell identical puts apart, so these are all stored if one of them is.
    """
    is_held_history = np.array([_is_held(rows) for rows in rows_by_history])
    held_first_hops = first_hops[is_held_history[histories]]
    return np.flatnonzero(np.isin(first_hops, held_first_hops, kind="table"))


def _is_first_of_its_path(
    stored: NDArray[np.intp], histories: NDArray[np.int32], path_ids: NDArray[np.int64]
) -> NDArray[np.bool_]:
    """Return a mask over all messages that selects one stored message of each held path.

    `stored` has the indexes of the messages to store. `histories` has each message's history, and
    `path_ids` each history's path.
    """
    is_first = np.zeros(len(histories), np.bool_)
    stored_path_ids = pd.Index(path_ids[histories[stored]])
    is_first[stored] = ~stored_path_ids.duplicated()
    return is_first


def _is_held(rows: Sequence[Row]) -> bool:
    """Return whether a history differs from the stored hops, and so has to be stored."""
    # Only the row of a subscriber's copy that was routed has the key SUBSCRIPTION. Such a copy
    # replaces its expected endings, even if it avoids the outage.
    return any(row[PART] == Part.WAIT or SUBSCRIPTION in row for row in rows)
