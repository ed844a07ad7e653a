"""The routing state as a DataFrame that the user stores between batches."""

from collections.abc import Iterable, Iterator
from functools import cached_property, reduce
from typing import Final

import pyarrow as pa
from pyspark.sql import DataFrame, SparkSession
from pyspark.sql import functions as F

from clwl_spark.errors import InputError, UsageError
from clwl_spark.routing.arrow_rows import as_tuples
from clwl_spark.routing.intake.numbering import LAST_PUT_SEQ
from clwl_spark.routing.links.transitions import BOUND_ROUTES, bound_routes
from clwl_spark.routing.results.output import DATA, KIND_STATE
from clwl_spark.routing.state import (
    SENDER_STATE,
    SENDER_STATE_VERSION,
    VERSION,
    merge_hop_states,
    read_state_position,
    unpack_bucket_state,
)
from clwl_spark.routing.transport.blocks import KIND
from clwl_spark.spark.frames import frame_from_rows, rows_at_hand, to_arrow
from clwl_spark.spark.materialize import checkpoint, is_known_unique
from clwl_spark.tables import ROUTER_MEMORY
from clwl_spark.tables import columns as c
from clwl_spark.tables.declare import from_arrow_schema
from clwl_spark.tables.hops import BATCH_ID, HOP
from clwl_spark.tables.require import conform_to_table

_VERSION: Final = "version"
_PAYLOAD: Final = "payload"
_KEY: Final = [HOP, c.QMGR]
_SCHEMA: Final = f"{HOP} int, {c.QMGR} string, {BATCH_ID} bigint, {_VERSION} int, {_PAYLOAD} binary"
"""The columns of `router_memory`, and the hop, which is 1. Earlier states have a row per hop."""


class StateFrame:
    """The routing state that the user stores. With `is_returned`, the caller wants the new one."""

    def __init__(self, spark: SparkSession, before: DataFrame | None, *, is_returned: bool) -> None:
        """Check an earlier batch's state, or a lake's `router_memory`, and fix its rows.

        Raises:
            UsageError: it is not a batch DataFrame.
            MissingColumnsError: it lacks columns.
            InputError: a queue manager has several states, or one is of another format.
        """
        self.is_returned = is_returned
        self._spark = spark
        self._changes: list[DataFrame] = []
        self._before = None if before is None else _validate_state(before)

    @property
    def is_used(self) -> bool:
        """Whether routing starts from an earlier batch's balancing state, or returns its own."""
        return self.is_returned or self._before is not None

    @cached_property
    def batch_id(self) -> int:
        """The number of the batch being routed: one more than in the stored state, or 0."""
        if self._before is None:
            return 0
        last = self._before.agg(F.max(BATCH_ID)).collect()[0][0]
        return 0 if last is None else int(last) + 1

    def sender_states(self) -> DataFrame | None:
        """Return each sender's serialized state. A null one is damaged, not absent."""
        if self._before is None:
            return None
        state = F.coalesce(F.col(_PAYLOAD), F.lit(b"")).alias(SENDER_STATE)
        return self._before.select(c.QMGR, state)

    def last_put_seqs(self) -> DataFrame | None:
        """Return each sender's LAST_PUT_SEQ, after which its new puts are numbered."""
        states = self.sender_states()
        if states is None:
            return None
        # A gateway that has only forwarded messages has a negative one.
        return last_put_seqs(states).withColumn(LAST_PUT_SEQ, F.greatest(LAST_PUT_SEQ, F.lit(0)))

    def bound_routes(self) -> pa.Table:
        """Collect the distinct routes of the stored bindings."""
        states = self.sender_states()
        if self._before is None or states is None:
            return BOUND_ROUTES.empty_table()
        rows = rows_at_hand(self._before)
        if rows is None:
            return collect_bound_routes(states)
        # A small state is already on the driver, which saves a job.
        return bound_routes((row[c.QMGR], row[_PAYLOAD] or b"") for row in rows.to_pylist())

    def update(self, blocks: DataFrame) -> None:
        """Keep the queue managers' new balancing states from a batch's routed blocks."""

        def unpack(batches: Iterable[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
            for batch in batches:
                for packed in batch[DATA].to_pylist():
                    states = unpack_bucket_state("", VERSION, packed)
                    yield pa.record_batch({c.QMGR: list(states), _PAYLOAD: list(states.values())})

        data = blocks.where(F.col(KIND) == KIND_STATE).select(DATA)
        changed = data.mapInArrow(unpack, f"{c.QMGR} string, {_PAYLOAD} binary")
        self._changes.append(changed.withColumn(HOP, F.lit(1)))

    def after(self) -> DataFrame:
        """Return all senders' routing states after the batch, as a checkpointed DataFrame."""
        unchanged = frame_from_rows(self._spark, [], _SCHEMA)
        changed = reduce(DataFrame.union, self._changes).withColumns(
            {BATCH_ID: F.lit(self.batch_id).cast("bigint"), _VERSION: F.lit(SENDER_STATE_VERSION)}
        )
        if self._before is not None:
            unchanged = self._before.join(changed, _KEY, "left_anti")
        # Spark deletes a Parquet table before it evaluates the rows that overwrite it.
        return checkpoint(unchanged.unionByName(changed), detached=True)


def collect_bound_routes(states: DataFrame) -> pa.Table:
    """Return the `bound_routes` of rows of (qmgr, serialized state), which tasks parse."""

    def read(batches: Iterable[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
        rows = (row for batch in batches for row in as_tuples(batch))
        yield from bound_routes(rows).to_batches()

    return to_arrow(states.mapInArrow(read, from_arrow_schema(BOUND_ROUTES)))


def last_put_seqs(states: DataFrame) -> DataFrame:
    """Turn rows of (qmgr, serialized state) into (qmgr, LAST_PUT_SEQ)."""

    def read(batches: Iterable[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
        for batch in batches:
            last = [read_state_position(state, qmgr)[0] for qmgr, state in as_tuples(batch)]
            yield batch.select([c.QMGR]).append_column(LAST_PUT_SEQ, pa.array(last, pa.int64()))

    return states.mapInArrow(read, f"{c.QMGR} string, {LAST_PUT_SEQ} bigint")


def _merge_hops(rows: DataFrame) -> DataFrame:
    """Give each queue manager of an earlier release's state one row instead of one per hop."""

    def merge(batches: Iterable[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
        for batch in batches:
            merged = [
                merge_hop_states(qmgr, {state[HOP]: state[_PAYLOAD] for state in hop_states})
                for qmgr, hop_states in as_tuples(batch.select([c.QMGR, _PAYLOAD]))
            ]
            payloads = pa.array(merged, pa.binary())
            yield batch.drop_columns(_PAYLOAD).append_column(_PAYLOAD, payloads)

    by_qmgr = rows.groupBy(c.QMGR).agg(
        F.max(BATCH_ID).alias(BATCH_ID),
        F.max(_VERSION).alias(_VERSION),
        F.collect_list(F.struct(HOP, _PAYLOAD)).alias(_PAYLOAD),
    )
    return by_qmgr.select(F.lit(1).alias(HOP), "*").mapInArrow(merge, _SCHEMA)


def _validate_state(state: object) -> DataFrame:
    """Check a user's state DataFrame, and return a materialized copy with the columns in use."""
    if not isinstance(state, DataFrame) or state.isStreaming:
        raise UsageError("state must be the batch DataFrame that an earlier route() returned")
    hop = F.col(HOP).cast("int") if HOP in state.columns else F.lit(1)
    rows = conform_to_table(state.withColumn(HOP, hop), ROUTER_MEMORY, [HOP])
    # The caller may overwrite the stored state before Spark evaluates the outcomes.
    rows = checkpoint(rows.select(*_KEY, BATCH_ID, _VERSION, _PAYLOAD), detached=True)
    if _is_known_valid(rows):
        return rows

    is_other = F.max(~F.col(_VERSION).eqNullSafe(SENDER_STATE_VERSION)).alias("is_other")
    by_key = rows.groupBy(*_KEY).agg(F.count(F.lit(1)).alias("rows"), is_other)
    unusual = by_key.where((F.col("rows") > 1) | F.col("is_other") | (F.col(HOP) > 1)).collect()
    for row in unusual:
        if row["is_other"]:
            raise InputError(
                f"the state of {row[c.QMGR]} is not in format version {SENDER_STATE_VERSION}. Use "
                "the clwl release that returned it"
            )
        if row["rows"] > 1:
            raise InputError(
                f"the state has {row['rows']} rows for {row[c.QMGR]}. Each returned state is "
                "complete, so store it in place of the previous one instead of appending it"
            )
    # Any unusual rows that are left are those of later hops.
    return _merge_hops(rows) if unusual else rows


def _is_known_valid(state: DataFrame) -> bool:
    """Return whether a state is seen to be valid and in today's form, without running a job."""
    rows = rows_at_hand(state)
    if rows is None or not is_known_unique(state, _KEY):
        return False
    hops_and_versions = set(as_tuples(rows.select([HOP, _VERSION])))
    return hops_and_versions <= {(1, SENDER_STATE_VERSION)}
