"""Select the messages that a backlog can touch, and simulate them in one task."""

import json
from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import partial
from typing import Any, Final

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray
from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.mq.vocabulary import Bind, Persistence
from clwl_spark.pipeline.backlogs.model import ReleasePlan
from clwl_spark.pipeline.backlogs.rows import path_rows
from clwl_spark.pipeline.backlogs.simulation import Simulation
from clwl_spark.pipeline.counts.recount import put_key
from clwl_spark.routing.arrow_rows import as_tuples, factorize_rows
from clwl_spark.spark.frames import frame_from_arrow, to_arrow, with_plain_strings
from clwl_spark.spark.materialize import checkpoint
from clwl_spark.store.lake import Lake
from clwl_spark.store.time_ranges import TimeRanges
from clwl_spark.tables import HOPS, MESSAGES
from clwl_spark.tables import backlogs as b
from clwl_spark.tables import columns as c
from clwl_spark.tables import hops as j
from clwl_spark.tables.counts import PATH_ID, STEP
from clwl_spark.tables.declare import from_arrow_schema

PATH_ROWS: Final = "path_rows"
"""On one message of each held path, the path's rows as JSON."""
_PUT: Final = "put_key"
_KEY: Final = "message_key"
_HASH: Final = "hop_hash"
_IS_FIRST: Final = "is_first"
_OWN: Final = (*b.MESSAGE_KEY, *b.FIRST_NAMES)
_RESULT: Final = b.HELD_MESSAGES.arrow(b.HELD_MESSAGES.names).append(
    pa.field(PATH_ROWS, pa.string())
)
_ROWS_PER_BATCH: Final = 65_536


def hop_hash(plan_id: Column) -> Column:
    """Hash the columns that a hop has in common with its row of `paths`."""
    host = F.when(F.col(c.CHANNEL).isNotNull(), F.col(c.DEST_QMGR))
    names = (c.QMGR, j.HOP, c.SNAPSHOT_ID, c.CHANNEL, c.REASON, c.BOUND, j.ENDING_ID)
    return F.xxhash64(plan_id, host, *names, c.ROUTE_SOURCE).alias(_HASH)


def follow_messages(
    lake: Lake, times: TimeRanges, plan: ReleasePlan, paths: pa.Table, touched: pa.Table
) -> DataFrame:
    """Return the rows of `held_messages` for some put times, with PATH_ROWS.

    Args:
        paths: the hops of the plan's paths.
        touched: at least one hop of each, which few other messages have.
    """
    spark, own_hash = lake.spark, hop_hash(F.col(c.PLAN_ID))
    hashes = defaultdict(list)
    for path, _, value in as_tuples(
        to_arrow(frame_from_arrow(spark, paths).select(PATH_ID, STEP, own_hash).distinct())
    ):
        hashes[path].append(value)
    senders = F.col(c.QMGR).isin(touched[c.QMGR].unique().to_pylist())
    hops = lake.read_times(HOPS.name, times).where(senders)
    hops = hops.select(
        *_OWN, j.HOP, put_key().alias(_PUT), hop_hash(F.coalesce(j.CLASS_ID, c.PLAN_ID))
    )
    wanted = F.broadcast(frame_from_arrow(spark, touched).select(own_hash).distinct())
    puts = checkpoint(wanted.join(hops, _HASH).select(_PUT).distinct(), on_disk=True)
    is_first = F.col(j.HOP) == 1
    hops = puts.join(hops, _PUT).select(
        _PUT,
        _HASH,
        F.xxhash64(_PUT, j.FIRST_PLAN_ID, c.RUN_ID).alias(_KEY),
        *(F.when(is_first, F.col(x)).alias(x) for x in _OWN),
    )
    group = F.when(F.col(c.GROUP_ID).isNotNull(), F.xxhash64(c.GROUP_ID)).alias(c.GROUP_ID)
    options = (
        lake.read_times(MESSAGES.name, times)
        .where(senders)
        .select(put_key().alias(_PUT), group, c.LOGICAL_ORDER, c.RECORDED_ROUTE, *b.OPTIONS)
    )
    rows = hops.unionByName(puts.join(options, _PUT), allowMissingColumns=True)
    schema = with_plain_strings(spark, from_arrow_schema(_RESULT))
    held = rows.repartition(1).mapInArrow(partial(_simulate, plan, {**hashes}), schema)
    return held.select(*_RESULT.names)  # See `with_plain_strings`.


def _simulate(
    plan: ReleasePlan, hashes: Mapping[int, Sequence[int]], batches: Iterable[pa.RecordBatch]
) -> Iterator[pa.RecordBatch]:
    messages = _read_messages(hashes, batches)
    if messages is None or not messages.num_rows:
        return
    path = messages[PATH_ID].to_numpy()
    first_unsent = {
        key: int(np.flatnonzero(np.isin(path, [*paths]))[-count:].min(initial=len(path)))
        for key, (count, paths) in plan.unsent.items()
    }
    simulation = Simulation(
        plan,
        messages[_PUT].to_numpy(),
        messages[c.GROUP_ID].fill_null(0).to_numpy().tolist(),
        first_unsent,
        messages[c.RECORDED_ROUTE],
    )
    starts = _first_steps(plan, messages)
    simulation.run(messages[c.PUT_TIME].cast(pa.int64()).to_numpy().tolist(), starts)
    nodes, example, history = np.unique(simulation.nodes, return_index=True, return_inverse=True)
    described = [
        path_rows(plan, simulation.events(x), simulation.causes, plan.steps[starts[y][0]].row)
        for x, y in zip(nodes.tolist(), example.tolist(), strict=True)
    ]
    # A copy that was routed replaces its expected endings, even if it avoids the outage.
    is_held = np.array(
        [any(y[b.PART] == b.Part.WAIT or j.SUBSCRIPTION in y for y in x) for x in described]
    )[history]
    # Readers cannot tell identical puts apart, so these are all stored if one of them is.
    key = messages[_KEY].to_numpy()
    is_stored = is_held | pd.Series(key).isin(key[is_held]).to_numpy()
    messages, history = messages.filter(is_stored), history[is_stored]
    ids = np.array([x[0][b.HELD_PATH_ID] for x in described], np.int64)[history]
    texts = pa.array(map(json.dumps, described)).take(
        pa.array(history, mask=pd.Series(ids).duplicated().to_numpy())
    )
    rows = messages.append_column(b.HELD_PATH_ID, pa.array(ids)).append_column(PATH_ROWS, texts)
    rows = rows.append_column(b.PREDICTED_PATH_ID, pa.nulls(len(ids), pa.int64()))
    yield from rows.select(_RESULT.names).cast(_RESULT).to_batches(_ROWS_PER_BATCH)


def _read_messages(
    hashes: Mapping[int, Sequence[int]], batches: Iterable[pa.RecordBatch]
) -> pa.Table | None:
    """Turn hops and options into one row per message with its path, in the order of the puts."""
    hops, firsts, options = [], [], []
    for batch in batches:
        hops.append(batch.select([_KEY, _HASH]).drop_null())
        firsts.append(batch.select([_KEY, _PUT, *_OWN]).filter(batch[c.QMGR].is_valid()))
        options.append(
            batch.select([_PUT, c.GROUP_ID, c.LOGICAL_ORDER, c.RECORDED_ROUTE, *b.OPTIONS]).filter(
                batch[_KEY].is_null()
            )
        )
    if not hops:
        return None
    key, path = _match_paths(hashes, *(x.to_numpy() for x in pa.Table.from_batches(hops).columns))
    rows = _rows_by_key(pa.Table.from_batches(firsts), key).append_column(PATH_ID, pa.array(path))
    rows = rows.sort_by(
        [(x, "ascending") for x in (c.PUT_TIME, c.QMGR, c.PUT_SEQ, c.MESSAGE_ID, PATH_ID)]
    )
    own = _rows_by_key(_one_per_put(options), rows[_PUT]).drop_columns(_PUT)
    return pa.table(rows.columns + own.columns, rows.column_names + own.column_names)


def _one_per_put(batches: Sequence[pa.RecordBatch]) -> pa.Table:
    """Give puts that share a key the greatest of their options, as `recount` does."""
    options = pa.Table.from_batches(batches)
    if pc.count_distinct(options[_PUT]).as_py() == options.num_rows:
        return options
    greatest = [(name, "max") for name in options.column_names if name != _PUT]
    return options.group_by(_PUT).aggregate(greatest).rename_columns(options.column_names)


def _rows_by_key(rows: pa.Table, keys: Any) -> pa.Table:  # noqa: ANN401
    """Return a row with each key in its first column, or else nulls."""
    return rows.take(pc.index_in(keys, rows[0].combine_chunks()))


def _match_paths(
    hashes: Mapping[int, Sequence[int]], key: NDArray[np.int64], hop: NDArray[np.int64]
) -> tuple[NDArray[np.int64], NDArray[np.int64]]:
    """Return the key and the path of each message, from the hashes of its hops."""
    message, keys = pd.factorize(key)
    sums = np.zeros(len(keys), np.int64)
    np.add.at(sums, message, hop)
    known = {np.array(y, np.int64).sum(): x for x, y in sorted(hashes.items())}
    at = pd.Index([*known]).get_indexer(pd.Index(sums))
    # The other keys are those of identical puts, which have the hops of several paths.
    mixed: dict[int, Counter[int]] = defaultdict(Counter)
    for x, y in zip(key[at[message] < 0].tolist(), hop[at[message] < 0].tolist(), strict=True):
        mixed[x][y] += 1
    by_hop, twins = defaultdict(list), []
    for path, own in sorted(hashes.items(), key=lambda x: (-len(x[1]), x[0])):
        by_hop[min(own)].append((path, Counter(own)))
    for x, left in mixed.items():
        for path, needed in [z for y in sorted(left) for z in by_hop[y]]:
            while needed <= left:
                left.subtract(needed)
                twins.append((x, path))
    more = np.array(twins, np.int64).reshape(-1, 2)
    paths = np.array([*known.values()], np.int64)[at[at >= 0]]
    return np.append(keys[at >= 0], more[:, 0]), np.append(paths, more[:, 1])


def _first_steps(plan: ReleasePlan, messages: pa.Table) -> list[Sequence[int]]:
    traits = {
        PATH_ID: messages[PATH_ID],
        c.BIND: messages[c.BIND].fill_null(Bind.AS_Q_DEF.value),
        c.GROUP_ID: messages[c.GROUP_ID].is_valid(),
        c.LOGICAL_ORDER: messages[c.LOGICAL_ORDER].fill_null(False),
        c.PERSISTENT: pc.if_else(
            messages[c.PERSISTENT], Persistence.YES.value, Persistence.NO.value
        ).fill_null(Persistence.UNKNOWN.value),
        c.MSG_LENGTH: np.searchsorted(plan.limits, messages[c.MSG_LENGTH].fill_null(0).to_numpy()),
    }
    codes, kinds = factorize_rows(pa.table(traits))
    steps = []
    for path, *own in as_tuples(kinds):
        planned = {
            (*x[:-1], bisect_left(plan.limits, x.length or 0)): y
            for x, y in plan.starts[path].items()
        }
        # A message that was deleted since it was counted has no traits.
        steps.append(planned.get(tuple(own)) or next(iter(planned.values())))
    return [steps[x] for x in codes.tolist()]
