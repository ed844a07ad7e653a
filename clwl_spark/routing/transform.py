"""Route messages on Spark: pack them into blocks, group these by bucket, and choose in order.

A stream runs through `applyInPandasWithState`, which keeps each bucket's state. Spark has that
operator only for streams, so a batch runs the same function through `mapInArrow`. The plans and the
starting state reach the function as data. A bucket that lacks a plan routes nothing and reports it.
"""

import os
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import timedelta
from functools import partial
from itertools import chain
from typing import IO, Any, Final, NamedTuple, cast

import pandas as pd
import pyarrow as pa
from pyspark.sql import DataFrame, GroupedData, SparkSession
from pyspark.sql import functions as F
from pyspark.sql.streaming.state import GroupState
from pyspark.sql.streaming.stateful_processor import (
    StatefulProcessor,
    StatefulProcessorHandle,
    TimerValues,
    ValueState,
)
from pyspark.sql.types import StructType

from clwl_spark.mq.algorithm.rules import Semantics
from clwl_spark.planning.facts import parse_facts
from clwl_spark.routing.choice.bindings import BindingRules
from clwl_spark.routing.choice.bucket import Bucket
from clwl_spark.routing.choice.duplicates import IS_LOOKED_UP
from clwl_spark.routing.links.transitions import Transitions
from clwl_spark.routing.options import TRANSFORM, RouteOptions
from clwl_spark.routing.plans.classes import facts_for_other_sender
from clwl_spark.routing.results.output import ANSWERS, DATA, KIND_HELD, KIND_STATE, RoutedBlock
from clwl_spark.routing.state import (
    STATE_SCHEMA,
    in_bounded_groups,
    pack_bucket_state,
    unpack_bucket_state,
)
from clwl_spark.routing.transport.blocks import (
    BLOCK_SCHEMA,
    BUCKET,
    KIND,
    KIND_CARGO,
    KIND_FACTS,
    KIND_MESSAGES,
    KIND_REJECTS,
    MESSAGES,
    PAYLOAD,
    SPLIT,
    WITH_IDS,
    AddKeys,
    BlockForm,
    bucket_of_side_key,
    from_ipc,
    pack_blocks,
    padding_rows,
    to_ipc,
)
from clwl_spark.routing.transport.bypass import address_block
from clwl_spark.routing.transport.scratch import scratch_file
from clwl_spark.routing.walk.walker import Walker
from clwl_spark.snapshots.catalog import SnapshotRef
from clwl_spark.spark.conf import setting
from clwl_spark.spark.frames import repartition_by_number
from clwl_spark.tables import columns as c
from clwl_spark.tables.declare import from_arrow_schema

FIGURES: Final = "figures"
_ROUTED: Final = pa.schema(
    [
        (KIND, pa.string()),
        (MESSAGES, pa.int64()),
        *((x, pa.binary()) for x in (DATA, ANSWERS, PAYLOAD)),
        (FIGURES, pa.string()),
        (SPLIT, pa.string()),
    ]
)
ROUTED_SCHEMA: Final = from_arrow_schema(_ROUTED)
_STATE: Final = "memories"
_STATE_STORE: Final = "spark.sql.streaming.stateStore.providerClass"
_ROCKSDB: Final = "org.apache.spark.sql.execution.streaming.state.RocksDBStateStoreProvider"
ARROW_ROWS: Final = "spark.sql.execution.arrow.maxRecordsPerBatch"
_ARROW_ROWS_OF_SPARK: Final = "10000"
_TAKEN_AT_ONCE: Final = 1 / 4
_SENT_AT_ONCE: Final = 1 / 8
"""Shares of `worker_memory_mib` for blocks on their way from and to the JVM."""
_BATCH_BYTES: Final = 1 << 22
"""Bytes of a batch's blocks that reach a worker at once. It holds about four copies of them."""
_FRAME_BYTES: Final = 1 << 20
"""Bytes of routed blocks that go to the JVM as one frame."""
StateFunction = Callable[
    [tuple[Any, ...], Iterator[pd.DataFrame], GroupState], Iterator[pd.DataFrame]
]


Unpack = tuple[Callable[[Iterator[pa.RecordBatch]], Iterator[pa.RecordBatch]], StructType]
"""A function for `mapInArrow` that takes routed blocks, and the schema of its rows."""


@dataclass(frozen=True, slots=True)
class BucketOptions:
    """The options with which workers route buckets.

    Attributes:
        buckets: how many there are. A stream's checkpoint depends on it.
        memory_mib: what a worker may use.
        message_exit: `module:function` that is called for each message; blank = none.
        operator: keeps the state of a stream, APPLY or TRANSFORM; None for a batch.
        other_sender: the facts for queue managers that have none; blank = there are no such.
        transitions: to follow all hops. There must then be only one bucket.
        passed_qmgrs: the facts of each queue manager that a stream's walk can pass.
        bypass: the number of tasks that build a batch's rows after a walk; 0 = its own task does.
        cargo: the columns that go to those tasks without passing the walk.
        saves_days: as in `BlockForm`.
        state_schema: of a bucket's row in a stream's state store.
    """

    refs: Sequence[SnapshotRef]
    binding: BindingRules
    buckets: int
    memory_mib: int
    rejects_duplicates: bool = False
    message_exit: str = ""
    operator: str | None = None
    other_sender: str = ""
    transitions: Transitions | None = None
    passed_qmgrs: Mapping[str, str] = field(default_factory=dict)
    bypass: int = 0
    cargo: Sequence[str] = ()
    saves_days: bool = True
    state_schema: str = STATE_SCHEMA


def binding_rules(options: RouteOptions, semantics: Semantics) -> BindingRules:
    """Return how long an MQOPEN stays bound to a route, and whether null open_ids are one open."""
    ttl = options.binding_ttl // timedelta(microseconds=1)
    return BindingRules(ttl, semantics.shares_null_opens, semantics.follows_records)


def route_blocks(
    messages: DataFrame,
    facts: DataFrame,
    options: BucketOptions,
    unpack: Unpack | None = None,
    add_keys: AddKeys | None = None,
) -> DataFrame:
    """Route a batch or a stream of messages on Spark, and return the results packed in chunks.

    Args:
        messages: the result of `select_block_columns`.
        facts: by `qmgr`, its FACTS, the SENDER_STATE to start from unless a stream's state has one,
            and optionally IS_LOOKED_UP. Any of these can be null.
        unpack: turns the blocks into rows. In a batch it runs in the worker that routed them.
    """
    arrow_rows = int(setting(messages.sparkSession, ARROW_ROWS, _ARROW_ROWS_OF_SPARK))
    taken, sent = (
        arrow_rows / (options.memory_mib * 2**20 * share)
        for share in (_TAKEN_AT_ONCE, _SENT_AT_ONCE)
    )
    if IS_LOOKED_UP not in facts.columns:
        facts = facts.withColumn(IS_LOOKED_UP, F.lit(None).cast("boolean"))
    if options.operator is None:
        blocks = pack_messages(messages, options, max(taken, arrow_rows / _BATCH_BYTES), add_keys)
        return _route_batch(blocks, facts, options, unpack)
    blocks = pack_messages(messages, options, taken, add_keys)
    rows = blocks.join(F.broadcast(facts), c.QMGR, "left").select(BUCKET, *_Input._fields)
    routed = _apply_with_state(rows.groupBy(BUCKET), bucket_state_function(options, sent), options)
    routed = routed.where(F.col(KIND).isNotNull())
    return routed if unpack is None else routed.mapInArrow(*unpack)


def pack_messages(
    messages: DataFrame,
    options: BucketOptions,
    rows_per_byte: float,
    add_keys: AddKeys | None = None,
) -> DataFrame:
    """Pack a DataFrame of messages into a few rows of Arrow IPC bytes, with padding rows."""
    pack = partial(
        pack_blocks,
        buckets=options.buckets,
        rows_per_byte=rows_per_byte,
        add_keys=add_keys,
        has_side_groups=options.operator is not None,
        cargo=options.cargo,
        address=partial(address_block, options.bypass) if options.bypass else None,
        passed_qmgrs=[*options.passed_qmgrs],
    )
    return messages.mapInArrow(pack, BLOCK_SCHEMA)


def _route_batch(
    blocks: DataFrame, facts: DataFrame, options: BucketOptions, unpack: Unpack | None
) -> DataFrame:
    """Route a batch on Spark, shuffling serialized messages and their routes by queue manager."""
    bucket = F.crc32(F.col(c.QMGR).cast("binary")) % options.buckets
    facts = facts.withColumns({BUCKET: bucket.cast("int"), KIND: F.lit(KIND_FACTS)})
    blocks = blocks.withColumn(BUCKET, F.col(BUCKET).cast("int"))
    rows = blocks.unionByName(facts, allowMissingColumns=True)
    rows = repartition_by_number(rows, options.buckets + options.bypass, BUCKET)
    route = partial(_route_partition, options, unpack and unpack[0])
    return rows.select(*_Input._fields).mapInArrow(route, unpack[1] if unpack else ROUTED_SCHEMA)


class _Input(NamedTuple):
    """A row that reaches a bucket: a block, a sender's facts, or padding."""

    qmgr: str
    kind: str
    keys: bytes
    payload: bytes
    messages: int
    facts: str | None
    memory: bytes | None
    told: bool
    split: str = ""


def _route_partition(
    options: BucketOptions,
    unpack: Callable[[Iterator[pa.RecordBatch]], Iterator[pa.RecordBatch]] | None,
    batches: Iterable[pa.RecordBatch],
) -> Iterator[pa.RecordBatch]:
    """Route one Spark partition's packed messages in a worker; unpack the results if asked."""
    rows = (_Input(**x) for y in batches for x in y.filter(y[KIND].is_valid()).to_pylist())
    blocks = _route_rows(options, {}, rows, BlockForm(compresses=unpack is None))
    routed = (
        pa.RecordBatch.from_pylist([dict(zip(_ROUTED.names, _block_row(x), strict=True))], _ROUTED)
        for x in blocks
    )
    return routed if unpack is None else unpack(routed)


def _route_rows(
    options: BucketOptions, states: dict[str, bytes], rows: Iterable[_Input], form: BlockForm
) -> Iterator[RoutedBlock]:
    """Route a group of queue managers' serialized messages, and yield the serialized results.

    This updates `states`, and yields the changed ones last.
    """
    form = replace(form, saves_days=options.saves_days)
    settings = (options.binding, options.memory_mib, form, options.message_exit)
    bucket = Bucket(states, options.refs, *settings)
    documents: dict[str, Mapping[str, Any]] = {}
    looked_up: dict[str, None] = {}
    senders: set[str] = set()
    passed = (
        _Input(x, KIND_FACTS, b"", b"", 0, y, None, told=False)
        for x, y in options.passed_qmgrs.items()
    )
    for row in chain(rows, passed):
        if row.kind in (KIND_REJECTS, KIND_CARGO):
            yield RoutedBlock(row.kind, row.messages, payload=row.payload, split=row.split)
        elif row.kind == KIND_MESSAGES:
            # Keys are read once per window, so they are decompressed here.
            bucket.add(to_ipc(from_ipc(row.keys)), row.payload, row.split)
        elif row.kind == KIND_FACTS:
            if isinstance(row.facts, str) and row.qmgr not in documents:
                documents[row.qmgr] = parse_facts(row.facts)
            senders.add(row.qmgr)
            if isinstance(row.memory, bytes | bytearray):  # an empty one is damaged
                states.setdefault(row.qmgr, bytes(row.memory))
            if row.told:
                looked_up[row.qmgr] = None
    for qmgr in senders - documents.keys() if options.other_sender else ():
        documents[qmgr] = facts_for_other_sender(options.other_sender, qmgr)
    walker = partial(Walker, options.transitions) if options.transitions else None
    yield from bucket.route(documents, looked_up if options.rejects_duplicates else None, walker)
    for group in in_bounded_groups((x, states[x]) for x in sorted(bucket.routed)):
        yield RoutedBlock(KIND_STATE, data=pack_bucket_state(dict(group))[1])


def _block_row(block: RoutedBlock) -> tuple[Any, ...]:
    """Convert a chunk of routing results into a tuple in the order of ROUTED_SCHEMA."""
    return tuple(getattr(block, x) for x in _ROUTED.names)


def _apply_with_state(
    grouped: GroupedData, function: StateFunction, options: BucketOptions
) -> DataFrame:
    """Run a function per group with `applyInPandasWithState` or `transformWithStateInPandas`."""
    if options.operator == TRANSFORM:
        return grouped.transformWithStateInPandas(
            statefulProcessor=StateProcessor(function, options.state_schema),
            outputStructType=ROUTED_SCHEMA,
            outputMode="append",
            timeMode="none",
        )
    return grouped.applyInPandasWithState(
        function,
        outputStructType=ROUTED_SCHEMA,
        stateStructType=options.state_schema,
        outputMode="append",
        timeoutConf="NoTimeout",
    )


def state_settings(spark: SparkSession, operator: str) -> dict[str, str]:
    """Return the Spark settings that a stateful operator needs and the session lacks."""
    if operator != TRANSFORM or setting(spark, _STATE_STORE, "") == _ROCKSDB:
        return {}
    return {_STATE_STORE: _ROCKSDB}


class StateProcessor(StatefulProcessor):
    """Adapts a function for `applyInPandasWithState` to `transformWithStateInPandas`."""

    def __init__(self, function: StateFunction, schema: str = STATE_SCHEMA) -> None:
        self._function, self._schema = function, schema

    def init(self, handle: StatefulProcessorHandle) -> None:
        """Open the Spark value state that holds the routing state of a group of senders."""
        self._value = handle.getValueState(_STATE, self._schema)

    def handleInputRows(  # noqa: N802  (Spark's name)
        self,
        key: Any,  # noqa: ANN401
        rows: Any,  # noqa: ANN401  (frames, as they come in pandas)
        timerValues: TimerValues,  # noqa: ARG002, N803
    ) -> Iterator[pd.DataFrame]:
        """Route one group's messages by calling the wrapped `applyInPandasWithState` function."""
        return self._function(key, rows, cast(GroupState, _GroupState(self._value)))

    def close(self) -> None:
        """Do nothing, since the processor holds no resources."""


class _GroupState:
    """A `ValueState` with the interface of `GroupState`."""

    def __init__(self, value: ValueState) -> None:
        self._value = value

    @property
    def exists(self) -> bool:
        return self._value.exists()

    @property
    def get(self) -> tuple[Any, ...]:
        """Return the row in Spark's state store, or an empty tuple if there is none."""
        return self._value.get() or ()

    def update(self, value: tuple[Any, ...]) -> None:
        self._value.update(value)


def bucket_state_function(options: BucketOptions, rows_per_byte: float = 0.0) -> StateFunction:
    """Build the `applyInPandasWithState` function that routes a group of senders' messages.

    Blocks are padded in both directions, so that a worker's memory does not grow with the batch.
    """
    spilled = _SpilledBlocks()

    def route(
        key: tuple[Any, ...], frames: Iterator[pd.DataFrame], state: GroupState
    ) -> Iterator[pd.DataFrame]:
        outbox = _OutputBuffer(rows_per_byte)
        if (owner := bucket_of_side_key(key[0])) is not None:
            yield from spilled.spill_side_group(owner, frames, outbox)
            return
        states = unpack_bucket_state(key[0], *state.get) if state.exists else {}
        counts = []

        def rows() -> Iterator[_Input]:
            for messages, keys, payload in spilled.release(key[0]):
                counts.append(messages)
                yield _Input("", KIND_MESSAGES, keys, payload, messages, None, None, told=False)
            yield from _iter_rows(frames)

        is_stored = False
        for block in _route_rows(options, states, rows(), WITH_IDS):
            if block.kind == KIND_STATE and not is_stored:
                state.update(pack_bucket_state(states))
                is_stored = True
            yield from outbox.add(block)
        if counts:
            yield from outbox.add(RoutedBlock(KIND_HELD, -sum(counts)))
        yield from outbox.flush()

    return route


class _SpilledBlocks:
    """The blocks of a task's side groups, on local disk until their bucket's turn."""

    def __init__(self) -> None:
        self._file: IO[bytes] | None = None
        self._offsets: dict[str, list[tuple[int, int, int, int]]] = {}

    def spill_side_group(
        self, bucket: str, frames: Iterable[pd.DataFrame], outbox: "_OutputBuffer"
    ) -> Iterator[pd.DataFrame]:
        """Write large chunks of messages to disk, and yield their counts and any rejects."""
        for row in _iter_rows(frames):
            if row.kind in (KIND_MESSAGES, KIND_REJECTS):
                yield from outbox.add(self._spill(bucket, row))
        yield from outbox.flush()

    def _spill(self, bucket: str, row: Any) -> RoutedBlock:  # noqa: ANN401  (a named tuple)
        """Write a chunk of messages to disk and return its count; pass rejects straight on."""
        if row.kind == KIND_REJECTS:
            return RoutedBlock(KIND_REJECTS, row.messages, payload=row.payload)
        file = self._file = self._file or scratch_file()
        extent = (file.seek(0, os.SEEK_END), file.write(row.keys), file.write(row.payload))
        self._offsets.setdefault(bucket, []).append((*extent, row.messages))
        return RoutedBlock(KIND_HELD, row.messages)

    def release(self, bucket: str) -> Iterator[tuple[int, bytes, bytes]]:
        """Yield and forget the messages spilled to disk for a group of queue managers.

        Each chunk is (message count, serialized routing columns, serialized other columns).
        """
        if (file := self._file) is None:
            return
        for start, keys, payload, messages in self._offsets.pop(bucket, ()):
            file.seek(start)
            yield messages, file.read(keys), file.read(payload)
        if not self._offsets:
            file.close()
            self._file = None


def _iter_rows(frames: Iterable[pd.DataFrame]) -> Iterator[Any]:
    """Yield the rows of several pandas frames as named tuples."""
    for frame in frames:
        yield from frame.itertuples(index=False)


class _OutputBuffer:
    """Collects routed blocks into pandas frames for the JVM.

    A frame costs a third of a millisecond whatever is in it.
    """

    def __init__(self, rows_per_byte: float) -> None:
        self._rows_per_byte = rows_per_byte
        self._rows: list[tuple[Any, ...]] = []
        self._bytes = 0

    def add(self, block: RoutedBlock) -> Iterator[pd.DataFrame]:
        """Buffer a chunk of routing results, and yield a pandas frame if the buffer is full."""
        row = _block_row(block)
        size = len(block.data) + len(block.answers) + len(block.payload)
        self._rows += [row, *[(None,) * len(row)] * padding_rows(size, self._rows_per_byte)]
        self._bytes += size
        if self._bytes >= _FRAME_BYTES:
            yield from self.flush()

    def flush(self) -> Iterator[pd.DataFrame]:
        """Yield the buffered routing results as one pandas frame, if there are any."""
        if self._rows:
            yield pd.DataFrame(self._rows, columns=_ROUTED.names, dtype=object)
        self._rows, self._bytes = [], 0
