"""The tasks of the embedded engine's workers: pack messages, route buckets, write outcomes.

Between the steps, blocks wait in files in the run's temporary folder, and processes exchange only
their positions. The blocks, the choice and the writer are shared with the Spark engine.

A *split* is a range of rows in a message file, and a *bucket* a group of sending queue managers. A
*block* has the messages of one bucket from one split, or their results. A *walk* follows messages
over all hops, and its *starts* are the distinct first puts.

A block's *keys* are the columns that routing reads, and its *payload* has those that are passed
along. An *answer* is a distinct result, which many messages share.

In a walk, a bucket is a slice of time, and `route` only sorts it. `choose_steps` and `join` then
run the other two of `routing.walk.stages`.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import lru_cache
from io import BufferedWriter
from pathlib import Path
from typing import Any, Final

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray

from clwl_spark import tables
from clwl_spark.errors import LakeStateError
from clwl_spark.lakehouse.route.output import Destination, ordered_answers, write_file, write_walked
from clwl_spark.lakehouse.runs.intake.by_arrow import (
    NO_ERROR,
    Requests,
    Split,
    rejected_rows,
    routing_keys,
    split_rows,
)
from clwl_spark.lakehouse.store.commits import DataFile
from clwl_spark.mq.algorithm.resolution import REQUEST, Request
from clwl_spark.routing.choice.bindings import BindingRules
from clwl_spark.routing.choice.bucket import Bucket
from clwl_spark.routing.choice.duplicates import RoutedKeys, SpilledKeys
from clwl_spark.routing.links.starts import StartMap, count_packed_starts
from clwl_spark.routing.plans.classes import counted_requests
from clwl_spark.routing.results.answers import dictionary_encode
from clwl_spark.routing.results.hop_rows import KIND_WALKED
from clwl_spark.routing.results.output import (
    ANSWER,
    ANSWERS,
    DATA,
    KIND_HISTORY,
    KIND_LOOKUP,
    KIND_MISSING,
    KIND_OUTCOMES,
    KIND_SAVED,
    ResultReader,
    RoutedBlock,
    missing_plan_ids,
)
from clwl_spark.routing.transport.blocks import (
    BUCKET,
    FOR_COUNTS,
    FOR_WALK,
    KEYS,
    KIND,
    KIND_MESSAGES,
    KIND_REJECTS,
    MESSAGES,
    PAYLOAD,
    REJECT,
    REQUESTED,
    ROW,
    SPLIT,
    SPLIT_ROW,
    AddKeys,
    BlockForm,
    from_ipc,
    gather_tables,
    message_blocks,
    reject_block,
    split_off_rejects,
    to_ipc,
)
from clwl_spark.routing.walk.slices import SAMPLE_COLUMNS, Slices
from clwl_spark.routing.walk.sorter import KIND_RUN, KIND_SORTED
from clwl_spark.routing.walk.stages import TimeSlice, Walk
from clwl_spark.routing.walk.steps import KIND_STEPS, join_steps
from clwl_spark.snapshots.catalog import SnapshotRef
from clwl_spark.spark.machine import peak_mib
from clwl_spark.tables import columns as c


def _passed_columns(split: str, payload: pa.Table, names: Sequence[str]) -> pa.Table:
    """Return the columns `names` of a block's messages.

    They come from the block's `payload` if that has all of them, and otherwise from the messages'
    file.
    """
    if set(names) <= set(payload.column_names):
        return payload.select(list(names))
    positions = payload[SPLIT_ROW].to_numpy()
    return split_rows(Split.named(split), tables.MESSAGES.arrow(names), positions)


def _rejected_positions(payload: bytes, rows: NDArray[np.int32]) -> pa.Table:
    """Return the source file row numbers of the messages at `rows` of an Arrow IPC payload."""
    return from_ipc(payload).select([SPLIT_ROW]).take(pa.array(rows))


BY_SPLIT: Final = BlockForm((ROW, ANSWER, c.OUT_OF_ORDER), _passed_columns, _rejected_positions)
"""Blocks that refer to their messages by position in a split."""


@dataclass(frozen=True, slots=True)
class BytesFile:
    """Named byte strings that are stored one after another in a file, from offset `at`."""

    file: str
    at: int
    sizes: tuple[tuple[str, int], ...]

    def read(self) -> dict[str, bytes]:
        """Read the named byte strings back from their temporary file."""
        with Path(self.file).open("rb") as file:
            file.seek(self.at)
            return {name: file.read(size) for name, size in self.sizes}

    def as_row(self) -> pa.RecordBatch:
        """Read the byte strings as one Arrow row, with a column for each name."""
        return pa.RecordBatch.from_pylist([self.read()])


@dataclass(frozen=True, slots=True)
class WaitingBlock:
    """A block of one bucket's messages from one split, stored until it is routed."""

    bucket: str
    split: str
    messages: int
    stored: BytesFile


@dataclass(frozen=True, slots=True)
class PackTask:
    """Splits of message files to pack into blocks.

    Attributes:
        packing: identifies the batch, within which a process reports each request only once.
        file: receives the blocks; no other task uses it.
        carried: the columns that blocks take along (`blocks.extra_payload_columns`).
        add_keys: set if the batch is packed a second time, for classes of names or a walk.
        is_walked: the first time then only finds the distinct starts, and packs nothing.
        sample_every: it also samples one in so many messages, to cut slices from; 0 = none.
        slices: take the place of the buckets when a walk is packed.
    """

    splits: tuple[Split, ...]
    packing: str
    refs: tuple[SnapshotRef, ...]
    buckets: int
    file: str
    carried: tuple[str, ...] = ()
    add_keys: AddKeys | None = None
    is_walked: bool = False
    sample_every: int = 0
    slices: Slices | None = None


@dataclass(slots=True)
class PackResult:
    """The blocks that a `PackTask` produced.

    Attributes:
        requests: tables of those that the process has not reported for this batch.
        rejected: blocks of invalid messages, with their reasons.
        samples: tables of SAMPLE_COLUMNS.
    """

    blocks: list[WaitingBlock] = field(default_factory=list)
    requests: list[BytesFile] = field(default_factory=list)
    rejected: list[WaitingBlock] = field(default_factory=list)
    samples: list[pa.Table] = field(default_factory=list)
    peak_mib: float = 0.0


_MAX_CACHED_REQUESTS: Final = 200_000


@dataclass(slots=True)
class _PackCache:
    """The requests that this process has seen in a batch, each validated only once.

    Attributes:
        looked_at: how many of them `take_unreported` has considered.
        unreported: the numbers of those among them that no routable message has needed yet.
    """

    requests: Requests
    looked_at: int = 0
    unreported: NDArray[np.int64] = field(default_factory=lambda: np.empty(0, dtype=np.int64))

    def take_unreported(self, plan_ids: NDArray[np.int64]) -> list[Request]:
        """Return the valid requests with these plan IDs that no earlier call has returned.

        The caller reports them for planning, and need report each only once in a batch.
        """
        requests = self.requests
        # Requests are numbered as they are first seen, so the new ones follow `looked_at`.
        not_looked_at = np.arange(self.looked_at, len(requests.plan_ids))
        numbers = np.concatenate([self.unreported, not_looked_at])
        is_valid = requests.errors[numbers] == NO_ERROR
        is_taken = np.isin(requests.plan_ids[numbers], plan_ids) & is_valid

        self.looked_at = len(requests.plan_ids)
        self.unreported = numbers[~is_taken]
        return requests.with_numbers(numbers[is_taken])

    def with_requests(self, messages: pa.Table) -> pa.Table:
        """Add each message's request, in the columns from which a `ClassMap` finds its class."""
        requests = self._requests_of(messages[c.PLAN_ID])
        # REQUESTED maps each column of a request to the name that it has in a message's row.
        for name, added_name in REQUESTED.items():
            if name != c.QMGR:  # The messages have this column already.
                messages = messages.append_column(added_name, requests[name])
        return messages

    def starts(self, messages: pa.Table, refs: Sequence[SnapshotRef]) -> pa.Table:
        """Return the distinct first puts of some valid messages, from which a walk is planned.

        Each row names its put by the columns of a request, and not by a plan ID. `refs` are the
        run's snapshots.
        """
        starts = count_packed_starts(messages, refs)
        requests = self._requests_of(starts[c.PLAN_ID])
        details = starts.drop_columns(c.PLAN_ID)
        return pa.table(requests.columns + details.columns, [*REQUEST, *details.column_names])

    def _requests_of(self, plan_ids: pa.ChunkedArray) -> pa.Table:
        """Look up each plan ID in the cache, and return a table with a row for its request."""
        known_ids = self.requests.plan_ids
        # A request's number is its position in `known_ids`.
        is_wanted = np.isin(known_ids, plan_ids.unique()) & (self.requests.errors == NO_ERROR)
        numbers = np.flatnonzero(is_wanted)
        distinct = counted_requests(self.requests.with_numbers(numbers)).select(REQUEST)
        positions = pc.index_in(plan_ids, pa.array(known_ids[numbers]))
        return dictionary_encode(distinct).take(positions)

    def forget_if_many(self) -> None:
        """Empty the cache if it has grown too large, as it does if each reply has its own queue."""
        if len(self.requests.plan_ids) > _MAX_CACHED_REQUESTS:
            self.requests.clear()
            self.looked_at = 0
            self.unreported = self.unreported[:0]


@lru_cache(maxsize=1)
def _requests_seen(_packing: str, refs: tuple[SnapshotRef, ...]) -> _PackCache:
    """Return this process's cache of requests. `_packing` gives each batch an empty one."""
    return _PackCache(Requests.under(refs))


def pack(task: PackTask) -> PackResult:
    """Read and validate message files, and spill the messages to disk by sending queue manager.

    Return where they are, their distinct put requests, and the rejected messages.
    """
    with Path(task.file).open("wb") as file:
        packer = _Packer(task, file)
        for split in task.splits:
            packer.pack_split(split)
    packer.result.peak_mib = peak_mib()
    return packer.result


class _Packer:
    """Packs the splits of one task into its open file, and collects their places in `result`."""

    def __init__(self, task: PackTask, file: BufferedWriter) -> None:
        self.result = PackResult()
        self._task = task
        self._file = file
        self._cache = _requests_seen(task.packing, task.refs)
        self._seen_qmgrs: set[str] = set()
        # SPLIT_ROW is a message's position in its split, by which its other columns are read later.
        self._payload_columns = [SPLIT_ROW, *task.carried]
        # A walk also needs the columns by which its messages are counted.
        if task.is_walked:
            self._payload_columns += FOR_COUNTS.values()

    def pack_split(self, split: Split) -> None:
        """Store a split's valid messages in blocks by bucket, and its invalid ones apart."""
        # Small tables are combined first, so that each bucket gets blocks of a useful size.
        for messages in gather_tables(self._read(split), self._task.buckets):
            routable, rejected = split_off_rejects(messages)
            self._store_routable(routable, split)
            if rejected.num_rows:
                # Only the keys were read so far, but a rejected message is stored whole. Its block
                # is never routed, so its bucket is blank.
                rows = rejected_rows(split, rejected[SPLIT_ROW].to_numpy(), rejected[REJECT])
                self.result.rejected.append(self._store_block(reject_block("", rows)))

    def _store_routable(self, messages: pa.Table, split: Split) -> None:
        """Divide valid messages into blocks by bucket, and append those to the task's file."""
        task = self._task
        # This adds where each message starts in the walk, or the plan of its name's class.
        if task.add_keys and messages.num_rows:
            add_keys = task.add_keys
            messages = (
                task.slices.add_after(add_keys, messages) if task.slices else add_keys(messages)
            )
        blocks = message_blocks(
            messages, task.buckets, self._seen_qmgrs, self._payload_columns, split.name
        )
        for block in blocks:
            # Any other block only asks for a sender's routes, which this engine supplies anyway.
            if block[KIND] == KIND_MESSAGES:
                self.result.blocks.append(self._store_block(block))

    def _read(self, split: Split) -> Iterator[pa.Table]:
        """Yield a split's messages to pack, in the first or the second pass over the batch.

        The first pass also stores the distinct puts, for planning. A second pass follows if the
        messages need a key that only planning gives: their class, or their start in a walk. Its
        tasks have `add_keys`.
        """
        task = self._task
        for messages in _read_keys(split, self._cache.requests, task):
            if task.add_keys:
                # `add_keys` is a map of classes, or a walk's map of starts, which may include one.
                # A class is found from the opened name, so the messages then need their requests.
                has_classes = not isinstance(task.add_keys, StartMap) or task.add_keys.class_map
                yield self._cache.with_requests(messages) if has_classes else messages
            elif task.is_walked:
                # Nothing is yielded: a walk's messages are packed only once it is planned.
                self._store_starts(messages)
            else:
                # Store the requests of the valid messages, unless this process has reported them.
                valid, _ = split_off_rejects(messages.select([c.PLAN_ID, REJECT]))
                plan_ids = pc.unique(valid[c.PLAN_ID]).to_numpy()
                requests = self._cache.take_unreported(plan_ids)
                if requests:
                    self._store_requests(counted_requests(requests))
                yield messages
            self._cache.forget_if_many()

    def _store_starts(self, messages: pa.Table) -> None:
        """Store the distinct starts of the valid messages, for planning."""
        valid, _ = split_off_rejects(messages)
        self._store_requests(self._cache.starts(valid, self._task.refs))
        if self._task.sample_every:
            rows = np.arange(0, valid.num_rows, self._task.sample_every)
            sample = valid.select(SAMPLE_COLUMNS).take(rows)
            self.result.samples.append(sample.set_column(0, c.QMGR, sample[0].cast(pa.string())))

    def _store_requests(self, requests: pa.Table) -> None:
        stored = _store_bytes(self._file, self._task.file, {DATA: to_ipc(requests)})
        self.result.requests.append(stored)

    def _store_block(self, block: Mapping[str, Any]) -> WaitingBlock:
        parts = {KEYS: block[KEYS], PAYLOAD: block[PAYLOAD]}
        stored = _store_bytes(self._file, self._task.file, parts)
        return WaitingBlock(block[BUCKET], block[SPLIT], block[MESSAGES], stored)


def _read_keys(split: Split, requests: Requests, task: PackTask) -> Iterator[pa.Table]:
    """Yield the columns needed to route a Parquet file's messages.

    Requests that are seen for the first time are validated, and added to `requests`.
    """
    # The walk and its counts read these columns under names of their own.
    copy_names = [*FOR_WALK.items(), *FOR_COUNTS.items()] if task.is_walked else []
    originals = [original for original, _ in copy_names]
    carried = (c.RECORDED_ROUTE, *task.carried, *originals)
    for keys in routing_keys(split, requests, carried):
        copies = {copy: keys[original] for original, copy in copy_names}
        yield pa.table([*keys.columns, *copies.values()], [*keys.column_names, *copies])


def _store_bytes(file: BufferedWriter, path: str, parts: Mapping[str, Any]) -> BytesFile:
    """Append named byte strings to the open file at `path`, and return where they are."""
    sizes = tuple((name, len(data)) for name, data in parts.items())
    stored = BytesFile(path, file.tell(), sizes)
    file.writelines(parts.values())
    return stored


@dataclass(frozen=True, slots=True)
class BucketTask:
    """A bucket to route.

    Attributes:
        facts: the documents of `planning.facts`, for each queue manager with messages.
        sender_states: their routing states before the batch.
        earlier_keys: the lookup results for `DuplicateFilter`; None = duplicates are kept.
    """

    bucket: str
    blocks: tuple[WaitingBlock, ...]
    facts: Mapping[str, str]
    sender_states: dict[str, bytes]
    earlier_keys: RoutedKeys | None

    @property
    def messages(self) -> int:
        return sum(block.messages for block in self.blocks)


@dataclass(frozen=True, slots=True)
class RouteTask:
    """Buckets to route.

    Attributes:
        refs: all valid snapshots, in order.
        memory_mib: the limit for one bucket's messages.
        file: receives the answers; no other task uses it.
        message_exit: the `module:function` to call for each message; blank = none.
        walk: to follow all hops. The buckets are then its slices.
        highest: for a walk, each sender's highest put_seq in earlier batches.
    """

    buckets: tuple[BucketTask, ...]
    refs: tuple[SnapshotRef, ...]
    binding: BindingRules
    memory_mib: int
    file: str
    message_exit: str = ""
    walk: Walk | None = None
    highest: Mapping[str, int] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class StageBlock:
    """A block that waits for a later stage of a walk."""

    kind: str
    messages: int
    split: str
    stored: BytesFile

    def read(self) -> RoutedBlock:
        parts = self.stored.read()
        return RoutedBlock(
            self.kind, self.messages, parts[DATA], payload=parts[PAYLOAD], split=self.split
        )


@dataclass(frozen=True, slots=True)
class StageTask:
    """Blocks for the second or third stage of a walk. Only the second needs `sender_states`."""

    walk: Walk
    blocks: Sequence[StageBlock]
    file: str
    sender_states: Mapping[str, bytes] = field(default_factory=dict)


@dataclass(slots=True)
class RoutedBuckets:
    """The result of a `RouteTask`.

    Attributes:
        blocks: the routed blocks, by split. A walk's have none, and are by their task's file.
        statistics: each block's counts, as JSON.
        history: rows of `balance_history`.
        saved: rows of `saved_states`.
        sender_states: the routing state of each sender after the batch.
        duplicates: by split, the positions (`split_row`) of rejected duplicates.
        suspects: by bucket, keys that must be looked up first. Such a bucket has no other result.
        unfinished: the blocks for a walk's later stages.
    """

    blocks: dict[str, list[BytesFile]] = field(default_factory=dict)
    statistics: list[str] = field(default_factory=list)
    saved: list[BytesFile] = field(default_factory=list)
    history: list[pa.Table] = field(default_factory=list)
    sender_states: dict[str, bytes] = field(default_factory=dict)
    duplicates: dict[str, list[pa.Table]] = field(default_factory=dict)
    suspects: dict[str, list[SpilledKeys]] = field(default_factory=dict)
    unfinished: list[StageBlock] = field(default_factory=list)
    peak_mib: float = 0.0

    def add(self, other: "RoutedBuckets") -> None:
        """Merge the routing results of another group of queue managers into these."""
        for split, blocks in other.blocks.items():
            self.blocks.setdefault(split, []).extend(blocks)
        for split, positions in other.duplicates.items():
            self.duplicates.setdefault(split, []).extend(positions)
        self.statistics += other.statistics
        self.saved += other.saved
        self.history += other.history
        self.unfinished += other.unfinished
        self.sender_states |= other.sender_states
        self.suspects |= other.suspects
        self.peak_mib = max(self.peak_mib, other.peak_mib)

    @classmethod
    def merged(cls, results: Iterable["RoutedBuckets"]) -> "RoutedBuckets":
        total = cls()
        for result in results:
            total.add(result)
        return total


def route(task: RouteTask) -> RoutedBuckets:
    """Choose the destination of each message of a worker's queue managers, in put_seq order."""
    routed = RoutedBuckets()
    with Path(task.file).open("wb") as file:
        for bucket in task.buckets:
            _route_bucket(bucket, task, routed, file)
    routed.peak_mib = peak_mib()
    return routed


def _route_bucket(
    bucket_task: BucketTask, task: RouteTask, routed: RoutedBuckets, file: BufferedWriter
) -> None:
    """Route the messages of one group of queue managers, and add the results to `routed`.

    If some may be duplicates, only their keys are added, to be looked up first.
    """
    bucket_result = RoutedBuckets()
    suspects: list[SpilledKeys] = []
    if task.walk:
        messages = TimeSlice(int(bucket_task.bucket), task.memory_mib)
        _add_blocks(bucket_task, messages)
        blocks = task.walk.sort(messages, bucket_task.earlier_keys, task.highest)
    else:
        blocks = _route_first_hops(bucket_task, task, bucket_result)
    for block in blocks:
        # Every request was planned before routing, so no plan can be missing.
        if block.kind == KIND_MISSING:
            plan_ids = missing_plan_ids(block.data)
            raise LakeStateError(
                f"internal error: {len(plan_ids)} stored sets of routes are missing, including "
                f"plan_id {plan_ids[:3]}. Please report this as a bug"
            )
        if block.kind == KIND_LOOKUP:
            suspects.append(SpilledKeys.write(block.data, file))
        else:
            _collect_block(block, bucket_result, file, task.file)

    if suspects:
        routed.suspects[bucket_task.bucket] = suspects
        return
    routed.add(bucket_result)


def _route_first_hops(
    bucket_task: BucketTask, task: RouteTask, result: RoutedBuckets
) -> Iterator[RoutedBlock]:
    """Yield a bucket's results, and then give `result` its new routing states."""
    states = dict(bucket_task.sender_states)  # Routing updates this copy.
    bucket = Bucket(states, task.refs, task.binding, task.memory_mib, BY_SPLIT, task.message_exit)
    _add_blocks(bucket_task, bucket)
    yield from bucket.route(bucket_task.facts, bucket_task.earlier_keys)
    # `bucket.routed` names the queue managers that had messages. The others' states are unchanged.
    result.sender_states = {qmgr: states[qmgr] for qmgr in bucket.routed}


def _add_blocks(bucket_task: BucketTask, bucket: Bucket | TimeSlice) -> None:
    for waiting in bucket_task.blocks:
        parts = waiting.stored.read()
        bucket.add(parts[KEYS], parts[PAYLOAD], waiting.split)


def choose_steps(task: StageTask) -> RoutedBuckets:
    """Walk a batch's runs. The sorted blocks that a message exit reads are not stored again."""
    blocks = task.walk.choose(map(StageBlock.read, task.blocks), task.sender_states)
    result = _collect_stage((block for block in blocks if block.kind != KIND_SORTED), task.file)
    result.sender_states = task.walk.changed_states
    return result


def join(task: StageTask) -> RoutedBuckets:
    """Give some sorted blocks their steps."""
    blocks = map(StageBlock.read, task.blocks)
    return _collect_stage(join_steps(task.walk.transitions, blocks, compress=False), task.file)


def _collect_stage(blocks: Iterable[RoutedBlock], path: str) -> RoutedBuckets:
    result = RoutedBuckets()
    with Path(path).open("wb") as file:
        for block in blocks:
            _collect_block(block, result, file, path)
    result.peak_mib = peak_mib()
    return result


def _collect_block(
    block: RoutedBlock, routed: RoutedBuckets, file: BufferedWriter, path: str
) -> None:
    """Add a chunk of routing results, duplicates or round-robin state to `routed`.

    Results and end-of-day states are written to `file`, and only their location is kept.
    """
    if block.kind in (KIND_OUTCOMES, KIND_WALKED):
        parts = {DATA: block.data, ANSWERS: block.answers, PAYLOAD: block.payload}
        source = block.split or path
        routed.blocks.setdefault(source, []).append(_store_bytes(file, path, parts))
        routed.statistics.append(block.statistics)
    elif block.kind in (KIND_RUN, KIND_SORTED, KIND_STEPS):
        stored = _store_bytes(file, path, {DATA: block.data, PAYLOAD: block.payload})
        routed.unfinished.append(StageBlock(block.kind, block.messages, block.split, stored))
    elif block.kind == KIND_REJECTS:
        # Invalid messages were removed during packing, so these are duplicates.
        routed.duplicates.setdefault(block.split, []).append(from_ipc(block.payload))
    elif block.kind == KIND_HISTORY:
        routed.history.append(from_ipc(block.data))
        routed.statistics.append(block.statistics)
    elif block.kind == KIND_SAVED:
        routed.saved.append(_store_bytes(file, path, {DATA: block.data}))


@dataclass(frozen=True, slots=True)
class WriteTask:
    """A file of outcomes to write, from the routed blocks of these splits, in order."""

    splits: tuple[tuple[str, tuple[BytesFile, ...]], ...]
    destination: Destination
    name: str
    reader: ResultReader


def write(task: WriteTask) -> DataFile:
    """Write a worker's routing results to an uncommitted Parquet file; return its description.

    The rows are in the order of the message files, and a walk's in about the order of time.
    """
    # Only a walk has legs, which are its possible hops. Its blocks hold all that a row needs, while
    # other answers are combined with columns from the message files.
    if task.reader.legs is not None:
        walked = (block.as_row() for _, blocks in task.splits for block in blocks)
        return write_walked(task.reader, walked, task.destination, task.name)
    # Each split's answers are read only when they are needed.
    splits = ((Split.named(name), blocks) for name, blocks in task.splits)
    answers = (
        (split, ordered_answers(split, [block.read() for block in blocks]))
        for split, blocks in splits
    )
    return write_file(answers, task.destination, task.name)
