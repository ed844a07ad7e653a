"""Route messages on Spark: pack them into blocks, group these by bucket, and choose in order.

A stream runs through `applyInPandasWithState`, which keeps each bucket's state. Spark has that
operator only for streams, so a batch runs the same function, `_route_rows`, through `mapInArrow`.

The plans and the starting state reach that function as rows, together with the blocks. A bucket
that lacks a plan routes nothing and reports it.
"""

import os
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import timedelta
from functools import partial
from itertools import chain
from typing import IO, Any, Final, NamedTuple

import pandas as pd
import pyarrow as pa
from pyspark.sql import DataFrame
from pyspark.sql import functions as F
from pyspark.sql.streaming.state import GroupState
from pyspark.sql.types import StructType

from clwl_spark.mq.algorithm.rules import Semantics
from clwl_spark.planning.facts import FACTS, parse_facts
from clwl_spark.routing.choice.bindings import BindingRules
from clwl_spark.routing.choice.bucket import Bucket
from clwl_spark.routing.choice.duplicates import IS_LOOKED_UP, RoutedKeys
from clwl_spark.routing.choice.recent_puts import RECENT_PUTS, RecentPuts
from clwl_spark.routing.links.transitions import Transitions
from clwl_spark.routing.options import RouteOptions
from clwl_spark.routing.plans.classes import facts_for_other_sender
from clwl_spark.routing.results.output import ANSWERS, DATA, KIND_HELD, KIND_STATE, RoutedBlock
from clwl_spark.routing.state import (
    SENDER_STATE,
    STATE_SCHEMA,
    in_bounded_groups,
    pack_bucket_state,
    unpack_bucket_state,
)
from clwl_spark.routing.transport.blocks import (
    BLOCK_SCHEMA,
    BUCKET,
    KEYS,
    KIND,
    KIND_FACTS,
    KIND_MESSAGES,
    KIND_REJECTS,
    KIND_USER_COLUMNS,
    MESSAGES,
    PAYLOAD,
    SPLIT,
    WITH_IDS,
    AddKeys,
    BlockForm,
    from_ipc,
    pack_blocks,
    padding_rows,
    to_ipc,
)
from clwl_spark.routing.transport.bypass import address_block
from clwl_spark.routing.transport.scratch import scratch_file
from clwl_spark.routing.transport.side_groups import bucket_of_side_key
from clwl_spark.routing.transport.stateful_operators import StateFunction, apply_with_state
from clwl_spark.routing.walk.walker import Walker
from clwl_spark.snapshots.catalog import SnapshotRef
from clwl_spark.spark.conf import setting
from clwl_spark.spark.frames import repartition_by_number
from clwl_spark.tables import columns as c
from clwl_spark.tables.declare import from_arrow_schema

STATISTICS: Final = "statistics"
_ROUTED: Final = pa.schema(
    [
        (KIND, pa.string()),
        (MESSAGES, pa.int64()),
        (DATA, pa.binary()),
        (ANSWERS, pa.binary()),
        (PAYLOAD, pa.binary()),
        (STATISTICS, pa.string()),
        (SPLIT, pa.string()),
    ]
)
"""The columns of a `RoutedBlock`."""
ROUTED_SCHEMA: Final = from_arrow_schema(_ROUTED)
_INPUT_COLUMNS: Final = (
    c.QMGR, KIND, KEYS, PAYLOAD, MESSAGES, FACTS, SENDER_STATE, IS_LOOKED_UP, SPLIT,
)  # fmt: skip
"""The columns of an `_InputRow`, in the order of its fields."""

ARROW_ROWS: Final = "spark.sql.execution.arrow.maxRecordsPerBatch"
_DEFAULT_ARROW_ROWS: Final = "10000"
_INPUT_SHARE: Final = 1 / 4
"""The share of `worker_memory_mib` for blocks on their way from the JVM."""
_OUTPUT_SHARE: Final = 1 / 8
"""The share for blocks on their way back."""
_BATCH_BYTES: Final = 1 << 22
"""Bytes of a batch's blocks that reach a worker at once. It holds about four copies of them."""
_FRAME_BYTES: Final = 1 << 20
"""Bytes of routed blocks that go to the JVM as one frame."""

ArrowFunction = Callable[[Iterator[pa.RecordBatch]], Iterator[pa.RecordBatch]]


class Unpacker(NamedTuple):
    """A function for `mapInArrow` that turns routed blocks into rows, and the rows' schema."""

    function: ArrowFunction
    schema: StructType


@dataclass(frozen=True, slots=True)
class BucketOptions:
    """The options with which workers route buckets.

    Attributes:
        buckets: how many there are. A stream's checkpoint depends on it.
        memory_mib: what a worker may use.
        message_exit: `module:function` that is called for each message; blank = none.
        operator: keeps the state of a stream, APPLY or TRANSFORM; None for a batch.
        other_sender: the facts for queue managers that have none of their own; blank = none.
        transitions: to follow all hops. There must then be only one bucket.
        passed_qmgrs: the facts of each queue manager that a stream's walk can pass.
        bypass_tasks: how many tasks build a batch's rows after a walk; 0 = the walk's own task.
        user_columns: the columns that go to those tasks without passing the walk.
        saves_days: whether to save the states at the end of each day, as a lake does.
        state_schema: the schema of a bucket's row in a stream's state store.
        recent_puts: how many messages a stream's bucket keeps, to reject duplicates; 0 = none.
    """

    refs: Sequence[SnapshotRef]
    binding: BindingRules
    buckets: int
    memory_mib: int
    rejects_duplicates: bool = False
    duplicates_by_id: bool = False
    message_exit: str = ""
    operator: str | None = None
    other_sender: str = ""
    transitions: Transitions | None = None
    passed_qmgrs: Mapping[str, str] = field(default_factory=dict)
    bypass_tasks: int = 0
    user_columns: Sequence[str] = ()
    saves_days: bool = True
    state_schema: str = STATE_SCHEMA
    recent_puts: int = 0


class _InputRow(NamedTuple):
    """A row that reaches a bucket. Its `kind` says whether it has a block or a sender's facts.

    Attributes:
        state: the sender's serialized routing state, if it has one.
        is_looked_up: the sender's possible duplicates have been looked up in earlier batches.
    """

    qmgr: str
    kind: str
    keys: bytes = b""
    payload: bytes = b""
    messages: int = 0
    facts: str | None = None
    state: bytes | None = None
    is_looked_up: bool = False
    split: str = ""


def route_blocks(
    messages: DataFrame,
    facts: DataFrame,
    options: BucketOptions,
    unpacker: Unpacker | None = None,
    add_keys: AddKeys | None = None,
) -> DataFrame:
    """Route a batch or a stream of messages on Spark, and return the routed blocks.

    Args:
        messages: the result of `select_block_columns`.
        facts: by `qmgr`, its FACTS, the SENDER_STATE to start from unless a stream's state has one,
            and optionally IS_LOOKED_UP. Any of these can be null.
        unpacker: turns the blocks into rows. In a batch it runs in the worker that routed them.
    """
    if IS_LOOKED_UP not in facts.columns:
        facts = facts.withColumn(IS_LOOKED_UP, F.lit(None).cast("boolean"))

    # Spark limits an Arrow batch by rows, not by bytes. So each block is followed by empty rows
    # in proportion to its size, which keeps a batch within its share of the worker's memory.
    arrow_rows = int(setting(messages.sparkSession, ARROW_ROWS, _DEFAULT_ARROW_ROWS))
    memory_bytes = options.memory_mib * 2**20
    input_rows_per_byte = arrow_rows / (memory_bytes * _INPUT_SHARE)
    output_rows_per_byte = arrow_rows / (memory_bytes * _OUTPUT_SHARE)

    if options.operator is None:
        input_rows_per_byte = max(input_rows_per_byte, arrow_rows / _BATCH_BYTES)
        blocks = pack_messages(messages, options, input_rows_per_byte, add_keys)
        return _route_batch(blocks, facts, options, unpacker)

    blocks = pack_messages(messages, options, input_rows_per_byte, add_keys)
    rows = blocks.join(F.broadcast(facts), c.QMGR, "left").select(BUCKET, *_INPUT_COLUMNS)
    routed = apply_with_state(
        rows.groupBy(BUCKET),
        bucket_state_function(options, output_rows_per_byte),
        operator=options.operator,
        output_schema=ROUTED_SCHEMA,
        state_schema=options.state_schema,
    )
    routed = routed.where(F.col(KIND).isNotNull())  # Padding rows have no kind.
    if unpacker is None:
        return routed
    return routed.mapInArrow(unpacker.function, unpacker.schema)


def binding_rules(options: RouteOptions, semantics: Semantics) -> BindingRules:
    """Collect the settings that decide which messages are bound to an earlier one's route."""
    return BindingRules(
        ttl=options.binding_ttl // timedelta(microseconds=1),
        shares_null_opens=semantics.shares_null_opens,
        follows_records=semantics.follows_records,
    )


def pack_messages(
    messages: DataFrame,
    options: BucketOptions,
    rows_per_byte: float,
    add_keys: AddKeys | None = None,
) -> DataFrame:
    """Pack a DataFrame of messages into a DataFrame of blocks and padding rows."""
    pack = partial(
        pack_blocks,
        buckets=options.buckets,
        rows_per_byte=rows_per_byte,
        add_keys=add_keys,
        has_side_groups=options.operator is not None,
        user_columns=options.user_columns,
        address=partial(address_block, options.bypass_tasks) if options.bypass_tasks else None,
        passed_qmgrs=list(options.passed_qmgrs),
    )
    return messages.mapInArrow(pack, BLOCK_SCHEMA)


def _route_batch(
    blocks: DataFrame, facts: DataFrame, options: BucketOptions, unpacker: Unpacker | None
) -> DataFrame:
    """Shuffle each bucket's blocks and facts into one partition, and route them there."""
    # This must agree with `bucket_for_qmgr`, which gave the blocks their buckets.
    bucket = F.crc32(F.col(c.QMGR).cast("binary")) % options.buckets
    facts = facts.withColumns({BUCKET: bucket.cast("int"), KIND: F.lit(KIND_FACTS)})
    blocks = blocks.withColumn(BUCKET, F.col(BUCKET).cast("int"))
    rows = blocks.unionByName(facts, allowMissingColumns=True)
    rows = repartition_by_number(rows, options.buckets + options.bypass_tasks, BUCKET)

    route = partial(_route_partition, options, unpacker.function if unpacker else None)
    schema = unpacker.schema if unpacker else ROUTED_SCHEMA
    return rows.select(*_INPUT_COLUMNS).mapInArrow(route, schema)


def _route_partition(
    options: BucketOptions, unpack: ArrowFunction | None, batches: Iterable[pa.RecordBatch]
) -> Iterator[pa.RecordBatch]:
    """Route the bucket in one partition of a batch, and unpack the results if asked."""
    # Results that are unpacked right here never travel, so compressing them would only cost time.
    form = BlockForm(compresses=unpack is None)
    blocks = _route_rows(options, {}, _rows_from_arrow(batches), form)
    routed = map(_block_to_arrow, blocks)
    return routed if unpack is None else unpack(routed)


def _route_rows(
    options: BucketOptions, states: dict[str, bytes], rows: Iterable[_InputRow], form: BlockForm
) -> Iterator[RoutedBlock]:
    """Route one bucket's input, and yield the results. Batches and streams both end up here.

    This updates `states`, each sender's serialized routing state, and yields the changed ones last.
    """
    form = replace(form, saves_days=options.saves_days)
    bucket = Bucket(
        states, options.refs, options.binding, options.memory_mib, form, options.message_exit
    )
    senders = _Senders(states)
    passed_qmgrs = (
        _InputRow(qmgr, KIND_FACTS, facts=facts) for qmgr, facts in options.passed_qmgrs.items()
    )
    for row in chain(rows, passed_qmgrs):
        if row.kind in (KIND_REJECTS, KIND_USER_COLUMNS):
            yield RoutedBlock(row.kind, row.messages, payload=row.payload, split=row.split)
        elif row.kind == KIND_MESSAGES:
            # Keys are read once per window, so they are decompressed here.
            bucket.add(to_ipc(from_ipc(row.keys)), row.payload, row.split)
        elif row.kind == KIND_FACTS:
            senders.add(row)
    if options.other_sender:
        senders.fill_missing_facts(options.other_sender)

    recent = RecentPuts(states.get(RECENT_PUTS, b""), options.recent_puts)
    earlier_keys: RoutedKeys | RecentPuts | None = recent if options.recent_puts else None
    if options.rejects_duplicates:
        looked_up = dict.fromkeys(senders.looked_up, ())
        earlier_keys = RoutedKeys(looked_up, options.duplicates_by_id, is_joined=True)
    walker = partial(Walker, options.transitions) if options.transitions else None
    yield from bucket.route(senders.facts, earlier_keys, walker)
    if recent.hashes:
        states[RECENT_PUTS] = recent.hashes

    changed_states = ((qmgr, states[qmgr]) for qmgr in sorted(bucket.routed))
    for group in in_bounded_groups(changed_states):
        yield RoutedBlock(KIND_STATE, data=pack_bucket_state(dict(group)).payload)


@dataclass
class _Senders:
    """Collects what the KIND_FACTS rows of a bucket say about its senders."""

    states: dict[str, bytes]
    names: set[str] = field(default_factory=set)
    facts: dict[str, Mapping[str, Any]] = field(default_factory=dict)
    looked_up: set[str] = field(default_factory=set)

    def add(self, row: _InputRow) -> None:
        """Take in one row. A sender can have several, and a state that is already known wins."""
        self.names.add(row.qmgr)
        # pandas has several forms of null, so these test the type.
        if isinstance(row.facts, str) and row.qmgr not in self.facts:
            self.facts[row.qmgr] = parse_facts(row.facts)
        if isinstance(row.state, bytes | bytearray):  # An empty state is damaged, not absent.
            self.states.setdefault(row.qmgr, bytes(row.state))
        if row.is_looked_up:
            self.looked_up.add(row.qmgr)

    def fill_missing_facts(self, default_facts: str) -> None:
        """Give the default facts to the senders that have none of their own."""
        for qmgr in self.names - self.facts.keys():
            self.facts[qmgr] = facts_for_other_sender(default_facts, qmgr)


def bucket_state_function(options: BucketOptions, rows_per_byte: float = 0.0) -> StateFunction:
    """Build the function for `applyInPandasWithState` that routes one bucket of a stream.

    Spark calls it first for the bucket's `side_groups`, whose blocks it only keeps on disk, and
    then for the bucket itself.
    """
    spilled = _SpilledBlocks()

    def route(
        key: tuple[Any, ...], frames: Iterator[pd.DataFrame], state: GroupState
    ) -> Iterator[pd.DataFrame]:
        group = key[0]
        rows = _rows_from_pandas(frames)
        owner = bucket_of_side_key(group)
        if owner is None:
            blocks = _route_with_state(options, group, rows, spilled, state)
        else:
            blocks = spilled.spill_side_group(owner, rows)
        yield from _blocks_to_pandas(blocks, rows_per_byte)

    return route


def _route_with_state(
    options: BucketOptions,
    bucket: str,
    rows: Iterable[_InputRow],
    spilled: "_SpilledBlocks",
    state: GroupState,
) -> Iterator[RoutedBlock]:
    """Route a stream's bucket with the blocks of its side groups, and update Spark's state."""
    states = unpack_bucket_state(bucket, *state.get) if state.exists else {}
    spilled_messages = spilled.count_messages(bucket)
    all_rows = chain(spilled.release(bucket), rows)

    is_stored = False
    for block in _route_rows(options, states, all_rows, WITH_IDS):
        # All states are final when the first is yielded. If none is, none has changed.
        if block.kind == KIND_STATE and not is_stored:
            state.update(tuple(pack_bucket_state(states)))
            is_stored = True
        yield block

    if spilled_messages:
        # This cancels the counts of the side groups, which proves that their blocks arrived.
        yield RoutedBlock(KIND_HELD, -spilled_messages)


class _SpilledBlock(NamedTuple):
    """Where a block is in the file of `_SpilledBlocks`. Its payload follows its keys."""

    offset: int
    key_bytes: int
    payload_bytes: int
    messages: int


class _SpilledBlocks:
    """The blocks of a task's side groups, on local disk until their bucket is routed."""

    def __init__(self) -> None:
        self._file: IO[bytes] | None = None
        self._by_bucket: dict[str, list[_SpilledBlock]] = {}

    def spill_side_group(self, bucket: str, rows: Iterable[_InputRow]) -> Iterator[RoutedBlock]:
        """Write blocks of messages to disk, and yield their counts. Rejects are passed on."""
        for row in rows:
            if row.kind == KIND_REJECTS:
                yield RoutedBlock(KIND_REJECTS, row.messages, payload=row.payload)
            elif row.kind == KIND_MESSAGES:
                self._write(bucket, row)
                yield RoutedBlock(KIND_HELD, row.messages)

    def count_messages(self, bucket: str) -> int:
        return sum(block.messages for block in self._by_bucket.get(bucket, ()))

    def release(self, bucket: str) -> Iterator[_InputRow]:
        """Yield and forget a bucket's blocks. The file is deleted when no bucket has any left."""
        if self._file is None:
            return
        for block in self._by_bucket.pop(bucket, ()):
            self._file.seek(block.offset)
            keys = self._file.read(block.key_bytes)
            payload = self._file.read(block.payload_bytes)
            yield _InputRow("", KIND_MESSAGES, keys, payload, block.messages)
        if not self._by_bucket:
            self._file.close()
            self._file = None

    def _write(self, bucket: str, row: _InputRow) -> None:
        if self._file is None:
            self._file = scratch_file()
        offset = self._file.seek(0, os.SEEK_END)
        key_bytes = self._file.write(row.keys)
        payload_bytes = self._file.write(row.payload)
        block = _SpilledBlock(offset, key_bytes, payload_bytes, row.messages)
        self._by_bucket.setdefault(bucket, []).append(block)


def _rows_from_arrow(batches: Iterable[pa.RecordBatch]) -> Iterator[_InputRow]:
    """Yield the rows of a batch's bucket, without the padding."""
    for batch in batches:
        for row in batch.filter(batch[KIND].is_valid()).to_pylist():
            yield _InputRow._make(row[name] for name in _INPUT_COLUMNS)


def _rows_from_pandas(frames: Iterable[pd.DataFrame]) -> Iterator[_InputRow]:
    """Yield the rows of a stream's group, without the padding."""
    for frame in frames:
        for row in frame.itertuples(index=False):
            if isinstance(row.kind, str):
                yield _InputRow._make(getattr(row, name) for name in _INPUT_COLUMNS)


def _block_cells(block: RoutedBlock) -> tuple[str | int | bytes, ...]:
    """Return a routed block's fields in the order of ROUTED_SCHEMA."""
    return (
        block.kind,
        block.messages,
        block.data,
        block.answers,
        block.payload,
        block.statistics,
        block.split,
    )


def _block_to_arrow(block: RoutedBlock) -> pa.RecordBatch:
    row = dict(zip(_ROUTED.names, _block_cells(block), strict=True))
    return pa.RecordBatch.from_pylist([row], _ROUTED)


def _blocks_to_pandas(
    blocks: Iterable[RoutedBlock], rows_per_byte: float
) -> Iterator[pd.DataFrame]:
    """Collect routed blocks and their padding into frames of about `_FRAME_BYTES`.

    A frame costs a third of a millisecond whatever is in it, so small blocks share one.
    """
    empty_row = (None,) * len(_ROUTED)
    rows: list[tuple[object, ...]] = []
    frame_bytes = 0
    for block in blocks:
        block_bytes = len(block.data) + len(block.answers) + len(block.payload)
        rows.append(_block_cells(block))
        rows += [empty_row] * padding_rows(block_bytes, rows_per_byte)
        frame_bytes += block_bytes
        if frame_bytes >= _FRAME_BYTES:
            yield pd.DataFrame(rows, columns=_ROUTED.names, dtype=object)
            rows = []
            frame_bytes = 0
    if rows:
        yield pd.DataFrame(rows, columns=_ROUTED.names, dtype=object)
