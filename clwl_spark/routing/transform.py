"""Route messages on Spark: pack them into blocks, group these by bucket, and choose in order.

A stream runs through `applyInPandasWithState`, which keeps each bucket's state. Spark has that
operator only for streams, so a batch runs the same function, `_route_rows`, through `mapInArrow`.

The plans and the starting state reach that function as rows, together with the blocks. A bucket
that lacks a plan routes nothing and reports it.

A walk has one bucket. If it has several slices, tasks before and after that function run the other
two of its `walk.stages`.
"""

from collections import defaultdict
from collections.abc import Callable, Generator, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import timedelta
from functools import cached_property, partial
from itertools import chain
from typing import Any, Final, NamedTuple, cast

import pandas as pd
import pyarrow as pa
from pyspark.sql import DataFrame
from pyspark.sql import functions as F
from pyspark.sql.streaming.state import GroupState
from pyspark.sql.types import StructType

from clwl_spark.mq.algorithm.rules import Semantics
from clwl_spark.routing.arrow_rows import table_from_tuples
from clwl_spark.routing.choice.bindings import BindingRules
from clwl_spark.routing.choice.bucket import Bucket
from clwl_spark.routing.choice.duplicates import RoutedKeys
from clwl_spark.routing.choice.recent_puts import RECENT_PUTS, RecentPuts
from clwl_spark.routing.links.transitions import Transitions
from clwl_spark.routing.options import RouteOptions
from clwl_spark.routing.planning.facts import FACTS, parse_facts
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
    MESSAGES,
    PAYLOAD,
    SPLIT,
    WITH_IDS,
    AddKeys,
    BlockForm,
    BlockRow,
    block_rows,
    fact_requests,
    from_ipc,
    pack_blocks,
    padding_rows,
    to_ipc,
)
from clwl_spark.routing.transport.bypass import WALK_BUCKET, bypass_bucket, spread_blocks
from clwl_spark.routing.transport.scratch import Extent, TableFile
from clwl_spark.routing.transport.side_groups import bucket_of_side_key
from clwl_spark.routing.transport.stateful_operators import StateFunction, apply_with_state
from clwl_spark.routing.walk.slices import Slices
from clwl_spark.routing.walk.sorter import KIND_RUN
from clwl_spark.routing.walk.stages import TimeSlice, Walk, highest_put_seqs
from clwl_spark.routing.walk.steps import join_steps
from clwl_spark.snapshots.catalog import SnapshotRef
from clwl_spark.spark.conf import broadcast, setting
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
"""The columns of a `RoutedBlock`, in the order of its fields."""
ROUTED_SCHEMA: Final = from_arrow_schema(_ROUTED)
_INPUT_COLUMNS: Final = (c.QMGR, KIND, KEYS, PAYLOAD, MESSAGES, FACTS, SENDER_STATE, SPLIT)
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
        is_looked_up: the possible duplicates have been looked up in earlier batches.
        message_exit: `module:function` that is called for each message; blank = none.
        operator: keeps the state of a stream, APPLY or TRANSFORM; None for a batch.
        other_sender: the facts for queue managers that have none of their own; blank = none.
        transitions: to follow all hops. There must then be only one bucket.
        passed_qmgrs: the facts of each queue manager that the walk can pass.
        slices: those of the walk. As many tasks build its results.
        highest: each sender's highest put_seq in earlier batches, with which the tasks that sort
            slices find possible duplicates.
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
    is_looked_up: bool = False
    message_exit: str = ""
    operator: str | None = None
    other_sender: str = ""
    transitions: Transitions | None = None
    passed_qmgrs: Mapping[str, str] = field(default_factory=dict)
    slices: Slices = field(default_factory=Slices)
    highest: Mapping[str, int] = field(default_factory=dict)
    saves_days: bool = True
    state_schema: str = STATE_SCHEMA
    recent_puts: int = 0

    @property
    def sorts_apart(self) -> bool:
        """Whether other tasks sort the slices of a walk. A message exit needs whole messages."""
        return self.slices.count > 1 and not self.message_exit

    def walk(self, form: BlockForm) -> Walk:
        """Return a task's part in the walk."""
        transitions = cast("Transitions", self.transitions)
        return Walk(
            transitions,
            self.passed_qmgrs,
            self.refs,
            self.binding,
            self.memory_mib,
            form,
            self.message_exit,
        )

    def routed_keys(self, senders: Iterable[str]) -> RoutedKeys | None:
        """Return how some senders' duplicates are found in a lake; None if they are kept."""
        if not self.rejects_duplicates:
            return None
        looked_up = dict.fromkeys(senders if self.is_looked_up else (), ())
        return RoutedKeys(looked_up, self.duplicates_by_id, is_joined=True)


class _InputRow(NamedTuple):
    """A row that reaches a bucket. Its `kind` says whether it has a block or a sender's facts.

    Attributes:
        state: the sender's serialized routing state, if it has one.
    """

    qmgr: str
    kind: str
    keys: bytes = b""
    payload: bytes = b""
    messages: int = 0
    facts: str | None = None
    state: bytes | None = None
    split: str = ""

    def passed_on(self) -> RoutedBlock:
        return RoutedBlock(
            self.kind, self.messages, self.keys, payload=self.payload, split=self.split
        )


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
        facts: by `qmgr`, its FACTS, and the SENDER_STATE to start from unless a stream's state has
            one. Either can be null.
        unpacker: turns the blocks into rows, in the tasks that complete them.
    """
    # Spark limits an Arrow batch by rows, not by bytes. So each block is followed by empty rows
    # in proportion to its size, which keeps a batch within its share of the worker's memory.
    arrow_rows = int(setting(messages.sparkSession, ARROW_ROWS, _DEFAULT_ARROW_ROWS))
    memory_bytes = options.memory_mib * 2**20
    input_rows_per_byte = arrow_rows / (memory_bytes * _INPUT_SHARE)
    output_rows_per_byte = arrow_rows / (memory_bytes * _OUTPUT_SHARE)

    if options.operator is None:
        input_rows_per_byte = max(input_rows_per_byte, arrow_rows / _BATCH_BYTES)
    blocks = pack_messages(messages, options, input_rows_per_byte, add_keys)
    if options.sorts_apart:
        numbered = blocks.withColumn(BUCKET, F.col(BUCKET).cast("int"))
        by_slice = repartition_by_number(numbered, options.slices.count, BUCKET)
        sort = partial(_sort_partition, options, input_rows_per_byte)
        blocks = by_slice.mapInArrow(sort, BLOCK_SCHEMA)

    is_spread = options.slices.count > 1
    if options.operator is None:
        if not is_spread:
            # Padding is needed only if the blocks go on to other Python tasks.
            return _route_batch(blocks, facts, options, rows_per_byte=0.0, unpacker=unpacker)
        routed = _route_batch(blocks, facts, options, output_rows_per_byte, unpacker=None)
    else:
        rows = blocks.join(broadcast(facts), c.QMGR, "left").select(BUCKET, *_INPUT_COLUMNS)
        routed = apply_with_state(
            rows.groupBy(BUCKET),
            bucket_state_function(options, output_rows_per_byte),
            operator=options.operator,
            output_schema=ROUTED_SCHEMA,
            state_schema=options.state_schema,
        )

    if is_spread:
        join = partial(_join_partition, options, unpacker and unpacker.function)
        schema = unpacker.schema if unpacker else ROUTED_SCHEMA
        return spread_blocks(routed, options.slices.count).mapInArrow(join, schema)
    routed = routed.where(F.col(KIND).isNotNull())  # Padding rows have no kind.
    return routed.mapInArrow(unpacker.function, unpacker.schema) if unpacker else routed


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
    if options.sorts_apart:
        slicing = partial(options.slices.add_after, cast("AddKeys", add_keys))
        pack = partial(
            pack_blocks, buckets=options.slices.count, add_keys=slicing, has_side_groups=False
        )
    else:
        pack = partial(
            pack_blocks,
            buckets=options.buckets,
            add_keys=add_keys,
            has_side_groups=options.operator is not None,
            passed_qmgrs=list(options.passed_qmgrs),
        )
    return messages.mapInArrow(partial(pack, rows_per_byte=rows_per_byte), BLOCK_SCHEMA)


def _sort_partition(
    options: BucketOptions, rows_per_byte: float, batches: Iterable[pa.RecordBatch]
) -> Iterator[pa.RecordBatch]:
    """Sort the slices in one partition. Address the runs to the walk, and the rest past it."""
    is_stream = options.operator is not None
    bypass_tasks = None if is_stream else options.slices.count

    def send(block: RoutedBlock) -> Iterator[pa.RecordBatch]:
        is_run = block.kind == KIND_RUN
        contents = block.data + block.payload
        row: BlockRow = {
            BUCKET: WALK_BUCKET if is_run else bypass_bucket(contents, bypass_tasks),
            KIND: block.kind,
            MESSAGES: block.messages,
            KEYS: block.data,
            PAYLOAD: block.payload,
            SPLIT: block.split,
        }
        return block_rows([row], rows_per_byte, has_side_groups=is_stream and is_run)

    # Unless Spark can partition by number, a partition can have several slices.
    slices: dict[int, TimeSlice] = {}
    for row in _without_padding(batches):
        number = row[BUCKET]
        if row[KIND] == KIND_REJECTS:
            block = RoutedBlock(
                KIND_REJECTS, row[MESSAGES], payload=row[PAYLOAD], split=str(number)
            )
            yield from send(block)
        elif row[KIND] == KIND_MESSAGES:
            if number not in slices:
                slices[number] = TimeSlice(number, options.memory_mib)
            slices[number].add(row[KEYS], row[PAYLOAD])

    if is_stream and slices:  # These rows fetch the states from which a new checkpoint starts.
        yield from block_rows(list(fact_requests(options.passed_qmgrs, 1, set())), rows_per_byte)
    walk = options.walk(WITH_IDS)
    for messages in slices.values():
        for block in walk.sort(messages, options.routed_keys(walk.facts), options.highest):
            yield from send(block)


def _join_partition(
    options: BucketOptions, unpack: ArrowFunction | None, batches: Iterable[pa.RecordBatch]
) -> Iterator[pa.RecordBatch]:
    rows = _without_padding(batches)
    transitions = cast("Transitions", options.transitions)
    blocks = join_steps(transitions, (RoutedBlock(**row) for row in rows), compress=unpack is None)
    routed = map(_block_to_arrow, blocks)
    return routed if unpack is None else unpack(routed)


def _route_batch(
    blocks: DataFrame,
    facts: DataFrame,
    options: BucketOptions,
    rows_per_byte: float,
    unpacker: Unpacker | None,
) -> DataFrame:
    # This must agree with `bucket_for_qmgr`, which gave the blocks their buckets.
    bucket = F.crc32(F.col(c.QMGR).cast("binary")) % options.buckets
    facts = facts.withColumns({BUCKET: bucket.cast("int"), KIND: F.lit(KIND_FACTS)})
    blocks = blocks.withColumn(BUCKET, F.col(BUCKET).cast("int"))
    rows = blocks.unionByName(facts, allowMissingColumns=True)
    bypass_tasks = options.slices.count if options.sorts_apart else 0
    rows = repartition_by_number(rows, options.buckets + bypass_tasks, BUCKET)

    route = partial(_route_partition, options, rows_per_byte, unpacker and unpacker.function)
    schema = unpacker.schema if unpacker else ROUTED_SCHEMA
    return rows.select(*_INPUT_COLUMNS).mapInArrow(route, schema)


def _route_partition(
    options: BucketOptions,
    rows_per_byte: float,
    unpack: ArrowFunction | None,
    batches: Iterable[pa.RecordBatch],
) -> Iterator[pa.RecordBatch]:
    # Results that are unpacked right here never travel, so compressing them would only cost time.
    form = BlockForm(compresses=unpack is None)
    rows = (_InputRow._make(row.values()) for row in _without_padding(batches))
    blocks = _route_rows(options, {}, rows, form)
    routed = (_block_to_arrow(block, rows_per_byte) for block in blocks)
    return routed if unpack is None else unpack(routed)


def _route_rows(
    options: BucketOptions, states: dict[str, bytes], rows: Iterable[_InputRow], form: BlockForm
) -> Iterator[RoutedBlock]:
    """Route one bucket's input, and yield the results. Batches and streams both end up here.

    This updates `states`, each sender's serialized routing state, and yields the changed ones last.
    """
    form = replace(form, saves_days=options.saves_days)
    recent = None
    if options.recent_puts:
        recent = RecentPuts(states.get(RECENT_PUTS, b""), options.recent_puts)
    route = _walk_rows if options.transitions else _route_first_hops
    changed = yield from route(options, _Senders(states), rows, form, recent)
    if recent and recent.hashes:
        states[RECENT_PUTS] = recent.hashes

    for group in in_bounded_groups((qmgr, states[qmgr]) for qmgr in sorted(changed)):
        yield RoutedBlock(KIND_STATE, data=pack_bucket_state(dict(group)).payload)


def _route_first_hops(
    options: BucketOptions,
    senders: "_Senders",
    rows: Iterable[_InputRow],
    form: BlockForm,
    recent: RecentPuts | None,
) -> Generator[RoutedBlock, None, Iterable[str]]:
    """Yield a bucket's outcomes, and return the senders whose states have changed."""
    bucket = Bucket(
        senders.states,
        options.refs,
        options.binding,
        options.memory_mib,
        form,
        options.message_exit,
    )
    yield from senders.sort_out(rows, bucket.add)
    if options.other_sender:
        for qmgr in senders.names - senders.facts.keys():
            senders.facts[qmgr] = facts_for_other_sender(options.other_sender, qmgr)
    yield from bucket.route(senders.facts, options.routed_keys(senders.names) or recent)
    return bucket.routed


def _walk_rows(
    options: BucketOptions,
    senders: "_Senders",
    rows: Iterable[_InputRow],
    form: BlockForm,
    recent: RecentPuts | None,
) -> Generator[RoutedBlock, None, Iterable[str]]:
    """Choose a walk's steps, and run the stages that have no tasks of their own.

    Return the queue managers whose states have changed.
    """
    walk = options.walk(form)

    def sorted_blocks() -> Iterator[RoutedBlock]:
        unsorted = TimeSlice(0, options.memory_mib)
        yield from senders.sort_out(rows, unsorted.add)
        highest = highest_put_seqs(senders.states, walk.facts) if options.rejects_duplicates else {}
        yield from walk.sort(unsorted, options.routed_keys(walk.facts), highest)

    blocks = walk.choose(sorted_blocks(), senders.states, recent)
    if options.slices.count == 1:
        blocks = join_steps(walk.transitions, blocks, compress=form.compresses)
    yield from blocks
    senders.states.update(walk.changed_states)
    return walk.changed_states


@dataclass
class _Senders:
    """Collects what the KIND_FACTS rows of a bucket say about its senders."""

    states: dict[str, bytes]
    names: set[str] = field(default_factory=set)
    facts: dict[str, Mapping[str, Any]] = field(default_factory=dict)

    def sort_out(
        self, rows: Iterable[_InputRow], add_block: Callable[[bytes, bytes, str], None]
    ) -> Iterator[RoutedBlock]:
        """Keep the facts among a bucket's rows, add its unsorted blocks, and yield the others."""
        for row in rows:
            if row.kind == KIND_FACTS:
                self._add(row)
            elif row.kind == KIND_MESSAGES:
                # Keys are read once per window, so they are decompressed here.
                add_block(to_ipc(from_ipc(row.keys)), row.payload, row.split)
            else:
                yield row.passed_on()

    def _add(self, row: _InputRow) -> None:
        """Take in one row. A sender can have several, and a state that is already known wins."""
        self.names.add(row.qmgr)
        # pandas has several forms of null, so these test the type.
        if isinstance(row.facts, str) and row.qmgr not in self.facts:
            self.facts[row.qmgr] = parse_facts(row.facts)
        if isinstance(row.state, bytes | bytearray):  # An empty state is damaged, not absent.
            self.states.setdefault(row.qmgr, bytes(row.state))


def bucket_state_function(options: BucketOptions, rows_per_byte: float) -> StateFunction:
    """Build the function for `applyInPandasWithState` that routes one bucket of a stream.

    Spark calls it first for the bucket's `side_groups`, whose blocks it only keeps on disk, and
    then for the bucket itself.
    """
    spilled = _SpilledBlocks()

    def route(
        key: tuple[Any, ...], frames: Iterator[pd.DataFrame], state: GroupState
    ) -> Iterator[pd.DataFrame]:
        group = key[0]
        rows = (
            _InputRow._make(getattr(row, name) for name in _INPUT_COLUMNS)
            for frame in frames
            for row in frame.itertuples(index=False)
            if isinstance(row.kind, str)  # Padding rows have no kind.
        )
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
    spilled_messages = sum(row.messages for row, _, _ in spilled.by_bucket[bucket])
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


class _SpilledBlocks:
    """The blocks of a task's side groups, on local disk until their bucket is routed.

    Attributes:
        by_bucket: each block without its keys and its payload, and where those are.
    """

    def __init__(self) -> None:
        self.by_bucket: dict[str, list[tuple[_InputRow, Extent, Extent]]] = defaultdict(list)

    @cached_property
    def _file(self) -> TableFile:
        return TableFile()

    def spill_side_group(self, bucket: str, rows: Iterable[_InputRow]) -> Iterator[RoutedBlock]:
        """Write blocks of messages to disk, and yield their counts. Rejects are passed on."""
        for row in rows:
            if row.kind == KIND_REJECTS:
                yield row.passed_on()
            else:
                keys = self._file.write_bytes(row.keys)
                payload = self._file.write_bytes(row.payload)
                self.by_bucket[bucket].append((row._replace(keys=b"", payload=b""), keys, payload))
                yield RoutedBlock(KIND_HELD, row.messages)

    def release(self, bucket: str) -> Iterator[_InputRow]:
        """Yield and forget a bucket's blocks. The file is deleted when no bucket has any left."""
        blocks = self.by_bucket.pop(bucket, ())
        for row, keys, payload in blocks:
            read = self._file.read_bytes
            yield row._replace(keys=read(keys), payload=read(payload))
        if blocks and not self.by_bucket:
            self._file.close()
            del self._file


def _without_padding(batches: Iterable[pa.RecordBatch]) -> Iterator[BlockRow]:
    for batch in batches:
        yield from batch.filter(batch[KIND].is_valid()).to_pylist()


def _padded_rows(block: RoutedBlock, rows_per_byte: float) -> list[tuple[object, ...]]:
    empty_row = dict.fromkeys(_ROUTED.names) | {SPLIT: block.split}
    return [block, *[tuple(empty_row.values())] * padding_rows(block.size, rows_per_byte)]


def _block_to_arrow(block: RoutedBlock, rows_per_byte: float = 0.0) -> pa.RecordBatch:
    (batch,) = table_from_tuples(_padded_rows(block, rows_per_byte), _ROUTED).to_batches()
    return batch


def _blocks_to_pandas(
    blocks: Iterable[RoutedBlock], rows_per_byte: float
) -> Iterator[pd.DataFrame]:
    """Collect routed blocks and their padding into frames of about `_FRAME_BYTES`.

    A frame costs a third of a millisecond whatever is in it, so small blocks share one.
    """
    rows: list[tuple[object, ...]] = []
    frame_bytes = 0
    for block in blocks:
        rows += _padded_rows(block, rows_per_byte)
        frame_bytes += block.size
        if frame_bytes >= _FRAME_BYTES:
            yield pd.DataFrame(rows, columns=_ROUTED.names, dtype=object)
            rows = []
            frame_bytes = 0
    if rows:
        yield pd.DataFrame(rows, columns=_ROUTED.names, dtype=object)
