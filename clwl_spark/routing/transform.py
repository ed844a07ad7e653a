"""Route messages on Spark: pack them into blocks, group these by bucket, and choose."""

import os
import tempfile
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import timedelta
from functools import partial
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
from clwl_spark.mq.vocabulary import PlanKind, Reason
from clwl_spark.planning.facts import PLANS, ROUTES, read_document
from clwl_spark.routing.bindings import BindingRules
from clwl_spark.routing.blocks import (
    BLOCK_SCHEMA,
    BUCKET,
    INSTANCE_NAME,
    KIND,
    KIND_FACTS,
    KIND_INSTANCES,
    KIND_MESSAGES,
    KIND_REJECTS,
    MESSAGES,
    PAYLOAD,
    TEMPLATE,
    WITH_IDS,
    BlockForm,
    bucket_of_side_key,
    empty_rows,
    from_ipc,
    pack,
    to_ipc,
)
from clwl_spark.routing.bucket import Bucket
from clwl_spark.routing.duplicates import TOLD
from clwl_spark.routing.history import STATE_SCHEMA, from_state, to_state
from clwl_spark.routing.options import TRANSFORM, RouteOptions
from clwl_spark.routing.output import ANSWERS, DATA, KIND_MEMORY, RoutedBlock
from clwl_spark.snapshots.catalog import SnapshotRef
from clwl_spark.spark.conf import setting
from clwl_spark.spark.frames import repartition_by_number
from clwl_spark.tables import columns as c
from clwl_spark.tables.declare import from_arrow_schema

# MERGED templates:
# Plan a stream's replies ahead, although their queue names cannot be known.
#
# A put that names another queue manager takes the same routes whatever its queue is called
# (SEMANTICS
# 2, rows 7 to 10). So one plan for `ANY_QUEUE` is a template, which is copied for each name that
# occurs.


_NAMES: Final = {PLANS: (c.OBJECT_NAME, c.RESOLVED_OBJECT), ROUTES: (c.DEST_OBJECT,)}
Document = Mapping[str, Any]


def ignores_name(plan: Mapping[str, Any]) -> bool:
    """Return whether a plan for `ANY_QUEUE` was resolved without looking the name up."""
    is_addressed = plan[c.KIND] in (PlanKind.QMGR, PlanKind.XMITQ)
    return is_addressed and plan[c.REASON] != Reason.UNKNOWN_OBJECT_NAME


def with_instances(
    documents: Mapping[str, Document], instances: Iterable[Mapping[str, Any]]
) -> dict[str, Document]:
    """Return the facts of the senders that use templates, with a copy for each queue name."""
    wanted: dict[str, dict[int, dict[int, str]]] = defaultdict(lambda: defaultdict(dict))
    for x in instances:
        wanted[x[c.QMGR]][x[TEMPLATE]][x[c.PLAN_ID]] = x[INSTANCE_NAME]
    return {qmgr: _copied(documents[qmgr], names) for qmgr, names in wanted.items()}


def _copied(document: Document, wanted: Mapping[int, Mapping[int, str]]) -> Document:
    extended = {**document}
    for part in (x for x in _NAMES if document[x]):
        columns = extended[part] = {x: [*y] for x, y in document[part].items()}
        for at, template in enumerate(document[part][c.PLAN_ID]):
            for plan_id, name in wanted.get(template, {}).items():
                own = {c.PLAN_ID: plan_id, **dict.fromkeys(_NAMES[part], name)}
                for column, cells in columns.items():
                    cells.append(own.get(column, cells[at]))
    return extended


# MERGED transform:
# Route messages on Spark: pack them into blocks, group these by bucket, and choose in order.
#
# A stream runs through `applyInPandasWithState`, which keeps each bucket's state. Spark has that
# operator only for streams, so a batch runs the same function through `mapInArrow`. The plans and
# the
# starting state reach the function as data. A bucket that lacks a plan routes nothing, and says so.


FIGURES: Final = "figures"
KIND_HELD: Final = "HELD"
"""Counts the messages of a side group, and negatively those that a bucket takes from its own."""
_ROUTED: Final = pa.schema(
    [
        (KIND, pa.string()),
        (MESSAGES, pa.int64()),
        *((x, pa.binary()) for x in (DATA, ANSWERS, PAYLOAD)),
        (FIGURES, pa.string()),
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
"""Shares of `worker_memory_mib` that blocks and answers may take on their way to and from Java."""
_BATCH_BYTES: Final = 1 << 22
"""Bytes of a batch's blocks that reach a worker at once. It holds about four copies of them."""
_FRAME_BYTES: Final = 1 << 20
"""Bytes of routed blocks that go to Java as one frame."""
StateFunction = Callable[
    [tuple[Any, ...], Iterator[pd.DataFrame], GroupState], Iterator[pd.DataFrame]
]


Unpack = tuple[Callable[[Iterator[pa.RecordBatch]], Iterator[pa.RecordBatch]], StructType]
"""A function for `mapInArrow` that takes routed blocks, and the schema of its rows."""


@dataclass(frozen=True, slots=True)
class BucketOptions:
    """How buckets route.

    Attributes:
        pins: the valid snapshots, in order.
        binding: what messages are bound by.
        buckets: how many there are. A stream's checkpoint depends on it.
        memory_mib: what a worker may use.
        rejects_duplicates: messages that were routed before are rejected.
        message_exit: `module:function` that is called for each message; blank = none.
        operator: keeps the state of a stream, APPLY or TRANSFORM; None for a batch.
    """

    pins: Sequence[SnapshotRef]
    binding: BindingRules
    buckets: int
    memory_mib: int
    rejects_duplicates: bool = False
    message_exit: str = ""
    operator: str | None = None


def binding_rules(options: RouteOptions, semantics: Semantics) -> BindingRules:
    """Return how messages are bound to the routes of earlier ones."""
    ttl = options.binding_ttl // timedelta(microseconds=1)
    return BindingRules(ttl, semantics.shares_null_opens)


def routed_blocks(
    messages: DataFrame, facts: DataFrame, options: BucketOptions, unpack: Unpack | None = None
) -> DataFrame:
    """Route a batch or a stream.

    Args:
        messages: the result of `for_blocks`.
        facts: by `qmgr`, its `facts`, the `memory` to start from unless a stream's state has one,
            and optionally `told`. Any of these can be null.
        options: how buckets route.
        unpack: turns the blocks into rows. In a batch it runs in the worker that routed them.

    Grain: one row per routed block, reject block, bucket (history and state), or bucket that lacks
    plans.
    """
    arrow_rows = int(setting(messages.sparkSession, ARROW_ROWS, _ARROW_ROWS_OF_SPARK))
    taken, sent = (
        arrow_rows / (options.memory_mib * 2**20 * share)
        for share in (_TAKEN_AT_ONCE, _SENT_AT_ONCE)
    )
    if TOLD not in facts.columns:
        facts = facts.withColumn(TOLD, F.lit(None).cast("boolean"))
    if options.operator is None:
        blocks = packed(messages, options, max(taken, arrow_rows / _BATCH_BYTES))
        return _routed_batch(blocks, facts, options, unpack)
    blocks = packed(messages, options, taken)
    rows = blocks.join(F.broadcast(facts), c.QMGR, "left").select(BUCKET, *_Input._fields)
    routed = _with_state(rows.groupBy(BUCKET), route_bucket(options, sent), options.operator)
    routed = routed.where(F.col(KIND).isNotNull())
    return routed if unpack is None else routed.mapInArrow(*unpack)


def packed(messages: DataFrame, options: BucketOptions, rows_per_byte: float) -> DataFrame:
    """Pack the result of `for_blocks` into blocks, each followed by its `empty_rows`."""
    buckets, has_side_groups = options.buckets, options.operator is not None

    def pack_all(batches: Iterable[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
        return pack(batches, buckets, rows_per_byte, has_side_groups=has_side_groups)

    return messages.mapInArrow(pack_all, BLOCK_SCHEMA)


def _routed_batch(
    blocks: DataFrame, facts: DataFrame, options: BucketOptions, unpack: Unpack | None
) -> DataFrame:
    """Route each partition as one bucket. The facts are shuffled with the blocks, not broadcast."""
    own = F.crc32(F.col(c.QMGR).cast("binary")) % options.buckets
    facts = facts.withColumns({BUCKET: own.cast("int"), KIND: F.lit(KIND_FACTS)})
    blocks = blocks.withColumn(BUCKET, F.col(BUCKET).cast("int"))
    rows = blocks.unionByName(facts, allowMissingColumns=True)
    rows = repartition_by_number(rows, options.buckets, BUCKET)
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


def _route_partition(
    options: BucketOptions,
    unpack: Callable[[Iterator[pa.RecordBatch]], Iterator[pa.RecordBatch]] | None,
    batches: Iterable[pa.RecordBatch],
) -> Iterator[pa.RecordBatch]:
    rows = (_Input(**x) for y in batches for x in y.filter(y[KIND].is_valid()).to_pylist())
    blocks = _route_rows(options, {}, rows, BlockForm(compresses=unpack is None))
    routed = (
        pa.RecordBatch.from_pylist([dict(zip(_ROUTED.names, _cells(x), strict=True))], _ROUTED)
        for x in blocks
    )
    return routed if unpack is None else unpack(routed)


def _route_rows(
    options: BucketOptions, memories: dict[str, bytes], rows: Iterable[_Input], form: BlockForm
) -> Iterator[RoutedBlock]:
    """Route a bucket's rows, and update `memories`. The changed ones are the last block."""
    how = (options.binding, options.memory_mib, form, options.message_exit)
    bucket = Bucket(memories, options.pins, *how)
    documents: dict[str, Mapping[str, Any]] = {}
    instances = []
    told: dict[str, None] = {}
    for row in rows:
        if row.kind == KIND_REJECTS:
            yield RoutedBlock(KIND_REJECTS, row.messages, payload=row.payload)
        elif row.kind == KIND_MESSAGES:
            # Keys are read once per window, so they are decompressed here.
            bucket.add(to_ipc(from_ipc(row.keys)), row.payload)
        elif row.kind == KIND_INSTANCES:
            instances += from_ipc(row.payload).to_pylist()
        elif row.kind == KIND_FACTS:
            if isinstance(row.facts, str) and row.qmgr not in documents:
                documents[row.qmgr] = read_document(row.facts)
            if isinstance(row.memory, bytes | bytearray):  # an empty one is damaged
                memories.setdefault(row.qmgr, bytes(row.memory))
            if row.told:
                told[row.qmgr] = None
    documents |= with_instances(documents, instances)
    yield from bucket.route(documents, told if options.rejects_duplicates else None)
    if bucket.routed:
        _, changed = to_state({x: memories[x] for x in sorted(bucket.routed)})
        yield RoutedBlock(KIND_MEMORY, data=changed)


def _cells(block: RoutedBlock) -> tuple[Any, ...]:
    return block.kind, block.messages, block.data, block.answers, block.payload, block.figures


def _with_state(grouped: GroupedData, function: StateFunction, operator: str) -> DataFrame:
    """What a state function makes of groups, by the operator that keeps its state."""
    if operator == TRANSFORM:
        return grouped.transformWithStateInPandas(
            statefulProcessor=StateProcessor(function),
            outputStructType=ROUTED_SCHEMA,
            outputMode="append",
            timeMode="none",
        )
    return grouped.applyInPandasWithState(
        function,
        outputStructType=ROUTED_SCHEMA,
        stateStructType=STATE_SCHEMA,
        outputMode="append",
        timeoutConf="NoTimeout",
    )


def state_settings(spark: SparkSession, operator: str) -> dict[str, str]:
    """Settings that an operator needs, of those that the session does not have so already."""
    if operator != TRANSFORM or setting(spark, _STATE_STORE, "") == _ROCKSDB:
        return {}
    return {_STATE_STORE: _ROCKSDB}


class StateProcessor(StatefulProcessor):
    """A state function as `transformWithState` calls it: one value of state for each group."""

    def __init__(self, function: StateFunction) -> None:
        """Keep the function."""
        self._function = function

    def init(self, handle: StatefulProcessorHandle) -> None:
        """Take hold of the value."""
        self._value = handle.getValueState(_STATE, STATE_SCHEMA)

    def handleInputRows(  # noqa: N802  (Spark's name)
        self,
        key: Any,  # noqa: ANN401
        rows: Any,  # noqa: ANN401  (frames, as they come in pandas)
        timerValues: TimerValues,  # noqa: ARG002, N803
    ) -> Iterator[pd.DataFrame]:
        """Route what a bucket is given."""
        return self._function(key, rows, cast(GroupState, _GroupState(self._value)))

    def close(self) -> None:
        """Nothing is held but the value."""


class _GroupState:
    """The value of a group, by the words of `GroupState`."""

    def __init__(self, value: ValueState) -> None:
        self._value = value

    @property
    def exists(self) -> bool:
        return self._value.exists()

    @property
    def get(self) -> tuple[Any, ...]:
        return self._value.get() or ()

    def update(self, value: tuple[Any, ...]) -> None:
        self._value.update(value)


def route_bucket(options: BucketOptions, rows_per_byte: float = 0.0) -> StateFunction:
    """Make the state function of one run; its state is the memories of a bucket.

    Blocks come with `empty_rows` and answers go with them, so that what a worker holds does not
    grow with the batch.
    """
    held = _HeldBlocks()

    def route(
        key: tuple[Any, ...], frames: Iterator[pd.DataFrame], state: GroupState
    ) -> Iterator[pd.DataFrame]:
        outbox = _OutputBuffer(rows_per_byte)
        if (owner := bucket_of_side_key(key[0])) is not None:
            yield from held.take_group(owner, frames, outbox)
            return
        memories = from_state(key[0], *state.get) if state.exists else {}
        counts = []

        def rows() -> Iterator[_Input]:
            for messages, keys, payload in held.release(key[0]):
                counts.append(messages)
                yield _Input("", KIND_MESSAGES, keys, payload, messages, None, None, told=False)
            yield from _rows_of(frames)

        for block in _route_rows(options, memories, rows(), WITH_IDS):
            if block.kind == KIND_MEMORY:
                state.update(to_state(memories))
            yield from outbox.add(block)
        if counts:
            yield from outbox.add(RoutedBlock(KIND_HELD, -sum(counts)))
        yield from outbox.rest()

    return route


class _HeldBlocks:
    """The blocks of a task's side groups, on local disk until their bucket's turn."""

    def __init__(self) -> None:
        self._file: IO[bytes] | None = None
        self._offsets: dict[str, list[tuple[int, int, int, int]]] = {}

    def take_group(
        self, bucket: str, frames: Iterable[pd.DataFrame], outbox: "_OutputBuffer"
    ) -> Iterator[pd.DataFrame]:
        """Store a side group of a bucket."""
        for row in _rows_of(frames):
            if row.kind in (KIND_MESSAGES, KIND_REJECTS):
                yield from outbox.add(self._take(bucket, row))
        yield from outbox.rest()

    def _take(self, bucket: str, row: Any) -> RoutedBlock:  # noqa: ANN401  (a named tuple)
        """Store a block, and return what to report of it. Rejected messages need no bucket."""
        if row.kind == KIND_REJECTS:
            return RoutedBlock(KIND_REJECTS, row.messages, payload=row.payload)
        file = self._file = self._file or tempfile.TemporaryFile()  # noqa: SIM115
        place = (file.seek(0, os.SEEK_END), file.write(row.keys), file.write(row.payload))
        self._offsets.setdefault(bucket, []).append((*place, row.messages))
        return RoutedBlock(KIND_HELD, row.messages)

    def release(self, bucket: str) -> Iterator[tuple[int, bytes, bytes]]:
        """Yield the messages, keys and payload of each of a bucket's blocks."""
        if (file := self._file) is None:
            return
        for start, keys, payload, messages in self._offsets.pop(bucket, ()):
            file.seek(start)
            yield messages, file.read(keys), file.read(payload)
        if not self._offsets:
            file.close()
            self._file = None


def _rows_of(frames: Iterable[pd.DataFrame]) -> Iterator[Any]:
    """Rows of frames, one frame after the other, as named tuples."""
    for frame in frames:
        yield from frame.itertuples(index=False)


class _OutputBuffer:
    """Routed blocks of a bucket on their way to Java, some at a time.

    A frame costs a third of a millisecond whatever is in it.
    """

    def __init__(self, rows_per_byte: float) -> None:
        self._rows_per_byte = rows_per_byte
        self._rows: list[tuple[Any, ...]] = []
        self._bytes = 0

    def add(self, block: RoutedBlock) -> Iterator[pd.DataFrame]:
        """Take a block, as its row and as many empty ones as it is heavy; a frame when full."""
        row = _cells(block)
        size = len(block.data) + len(block.answers) + len(block.payload)
        self._rows += [row, *[(None,) * len(row)] * empty_rows(size, self._rows_per_byte)]
        self._bytes += size
        if self._bytes >= _FRAME_BYTES:
            yield from self.rest()

    def rest(self) -> Iterator[pd.DataFrame]:
        """A frame of the blocks that wait, if any."""
        if self._rows:
            yield pd.DataFrame(self._rows, columns=_ROUTED.names, dtype=object)
        self._rows, self._bytes = [], 0
