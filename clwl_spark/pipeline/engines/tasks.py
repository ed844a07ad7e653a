"""What worker processes of engine embedded do: pack messages, route buckets, write outcomes.

Between the steps blocks wait in files of the run's temporary folder; what goes from process to
process says where. The blocks, the choice and the writer are shared with the Spark engine.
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
from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.pipeline.intake.by_arrow import (
    NO_ERROR,
    SPLIT_ROW,
    Requests,
    Split,
    keys_of,
    rejected_rows,
    split_rows,
)
from clwl_spark.pipeline.output import answered, write_file
from clwl_spark.routing.bindings import BindingRules
from clwl_spark.routing.blocks import (
    BUCKET,
    KEYS,
    KIND,
    KIND_MESSAGES,
    KIND_REJECTS,
    MESSAGES,
    PAYLOAD,
    REJECT,
    SPLIT,
    BlockForm,
    apart,
    from_ipc,
    gathered,
    message_blocks,
    reject_block,
)
from clwl_spark.routing.bucket import Bucket
from clwl_spark.routing.duplicates import RoutedKeys, SpilledKeys
from clwl_spark.routing.output import (
    ANSWER,
    ANSWERS,
    DATA,
    KIND_ASKED,
    KIND_HISTORY,
    KIND_MISSING,
    KIND_OUTCOMES,
    KIND_SAVED,
    ROW,
    RoutedBlock,
    missing_plan_ids,
)
from clwl_spark.snapshots.catalog import SnapshotRef
from clwl_spark.spark.machine import peak_mib
from clwl_spark.store.commits import DataFile
from clwl_spark.tables import columns as c


def _passed_columns(split: str, payload: pa.Table, names: Sequence[str]) -> pa.Table:
    """Return columns of some messages of a split, from their blocks or else from the file."""
    if {*names} <= {*payload.column_names}:
        return payload.select([*names])
    rows = payload[SPLIT_ROW].to_numpy()
    return split_rows(Split.named(split), tables.MESSAGES.arrow(names), rows)


def _rejected_positions(payload: bytes, rows: NDArray[np.int32]) -> pa.Table:
    """Return the `split_row` of some messages of a block."""
    return from_ipc(payload).select([SPLIT_ROW]).take(pa.array(rows))


BY_SPLIT: Final = BlockForm((ROW, ANSWER, c.OUT_OF_ORDER), _passed_columns, _rejected_positions)
"""Blocks that refer to their messages by position in a split."""


@dataclass(frozen=True, slots=True)
class BytesFile:
    """Bytes of several names, one behind the other in a file.

    Attributes:
        file: path.
        at: byte where they begin.
        sizes: of each name's, in order.
    """

    file: str
    at: int
    sizes: tuple[tuple[str, int], ...]

    def read(self) -> dict[str, bytes]:
        """The bytes by name."""
        with Path(self.file).open("rb") as file:
            file.seek(self.at)
            return {name: file.read(size) for name, size in self.sizes}


@dataclass(frozen=True, slots=True)
class WaitingBlock:
    """Messages of one bucket and split that wait for their turn."""

    bucket: str
    split: str
    messages: int
    stored: BytesFile


@dataclass(frozen=True, slots=True)
class PackTask:
    """Splits to pack.

    Attributes:
        splits: of files of `messages`.
        packing: name of what the task is a part of: a process says what it meets in it once.
        pins: the run's snapshots.
        buckets: that queue managers are in.
        skipped: queue managers whose messages are left out.
        file: where blocks wait; no other task has it.
        carried: columns that blocks take along (`blocks.carried_for`).
    """

    splits: tuple[Split, ...]
    packing: str
    pins: tuple[SnapshotRef, ...]
    buckets: int
    skipped: frozenset[str]
    file: str
    carried: tuple[str, ...] = ()


@dataclass(slots=True)
class PackResult:
    """What a `PackTask` found.

    Attributes:
        blocks: of the messages that can be routed.
        requests: with their plan_ids, those that the process has not met in this packing before.
        rejected: blocks of the others, whose payloads have them with the reason.
        peak_mib: of the process.
    """

    blocks: list[WaitingBlock] = field(default_factory=list)
    requests: list[tuple[int, Request]] = field(default_factory=list)
    rejected: list[WaitingBlock] = field(default_factory=list)
    peak_mib: float = 0.0


@dataclass(slots=True)
class _PackCache:
    """What this process has met in a packing.

    Attributes:
        requests: judged once, however many tasks have them.
        looked_at: so many of them were looked at.
        unsaid: (unsaid,) the numbers of those among them that no message needed yet.
    """

    requests: Requests
    looked_at: int = 0
    unsaid: NDArray[np.int64] = field(default_factory=lambda: np.empty(0, dtype=np.int64))

    def new(self, plan_ids: NDArray[np.int64]) -> list[tuple[int, Request]]:
        """The requests of some plans that were not said before, with their plan_ids."""
        known = self.requests
        numbers = np.concatenate([self.unsaid, np.arange(self.looked_at, len(known.plan_ids))])
        is_new = np.isin(known.plan_ids[numbers], plan_ids) & (known.errors[numbers] == NO_ERROR)
        self.looked_at, self.unsaid = len(known.plan_ids), numbers[~is_new]
        return known.with_ids(numbers[is_new])


@lru_cache(maxsize=1)
def _requests_seen(_packing: str, pins: tuple[SnapshotRef, ...]) -> _PackCache:
    return _PackCache(Requests.under(pins))


def pack(task: PackTask) -> PackResult:
    """Put the messages of splits into blocks."""
    packed = PackResult()
    known = _requests_seen(task.packing, task.pins)
    seen_qmgrs: set[str] = set()
    payload = [SPLIT_ROW, *task.carried]
    with Path(task.file).open("wb") as file:
        for split in task.splits:
            for table in gathered(_keys(split, known.requests, task), task.buckets):
                routable, rejected = apart(table)
                packed.requests += known.new(pc.unique(routable[c.PLAN_ID]).to_numpy())
                rows = message_blocks(routable, task.buckets, seen_qmgrs, payload, split.name)
                packed.blocks += (
                    _waiting(x, file, task.file) for x in rows if x[KIND] == KIND_MESSAGES
                )
                if rejected.num_rows:
                    rows_of = rejected[SPLIT_ROW].to_numpy()
                    block = reject_block("", rejected_rows(split, rows_of, rejected[REJECT]))
                    packed.rejected.append(_waiting(block, file, task.file))
    packed.peak_mib = peak_mib()
    return packed


def _waiting(block: Mapping[str, Any], file: BufferedWriter, name: str) -> WaitingBlock:
    """Put a block aside."""
    stored = _store(file, name, {x: block[x] for x in (KEYS, PAYLOAD)})
    return WaitingBlock(block[BUCKET], block[SPLIT], block[MESSAGES], stored)


def _keys(split: Split, requests: Requests, task: PackTask) -> Iterator[pa.Table]:
    """`keys_of` without the messages of the queue managers that are skipped."""
    names = pa.array(sorted(task.skipped), pa.string())
    for table in keys_of(split, requests, task.carried):
        if task.skipped:
            is_in = pc.is_in(table[c.QMGR].cast(pa.string()), names)
            yield table.filter(pc.invert(is_in))
        else:
            yield table


def _store(file: BufferedWriter, name: str, parts: Mapping[str, Any]) -> BytesFile:
    stored = BytesFile(name, file.tell(), tuple((x, len(y)) for x, y in parts.items()))
    file.writelines(parts.values())
    return stored


@dataclass(frozen=True, slots=True)
class BucketTask:
    """A bucket to route.

    Attributes:
        bucket: its name.
        blocks: of its messages.
        facts: documents of `planning.facts`, by queue manager with messages.
        memories: of its queue managers before the batch (`history.to_bytes`).
        earlier_keys: what `duplicates.DuplicateFilter` is told; None = duplicates are kept.
    """

    bucket: str
    blocks: tuple[WaitingBlock, ...]
    facts: dict[str, str]
    memories: dict[str, bytes]
    earlier_keys: RoutedKeys | None

    @property
    def messages(self) -> int:
        """How many it has to route."""
        return sum(x.messages for x in self.blocks)


@dataclass(frozen=True, slots=True)
class RouteTask:
    """Buckets to route.

    Attributes:
        buckets: they.
        pins: all valid snapshots, in order.
        binding: what messages are bound by.
        memory_mib: what one bucket's messages may take.
        file: where answers wait; no other task has it.
        message_exit: `module:function` that is asked for each message; blank = none.
    """

    buckets: tuple[BucketTask, ...]
    pins: tuple[SnapshotRef, ...]
    binding: BindingRules
    memory_mib: int
    file: str
    message_exit: str = ""


@dataclass(slots=True)
class RouteResult:
    """What a `RouteTask` came to.

    Attributes:
        blocks: answered, by split.
        figures: of each block (`routed.Pieces.routed`).
        history: of the buckets (`history.history_table`).
        saved: rows of `saved_states`.
        memories: after the batch, by queue manager that had messages.
        duplicates: by split, rows of it (`split_row`) that are set aside.
        suspects: keys (`duplicates.ASKED`) by bucket that cannot be routed without knowing of them;
            nothing else is said of it.
        peak_mib: of the process.
    """

    blocks: dict[str, list[BytesFile]] = field(default_factory=dict)
    figures: list[str] = field(default_factory=list)
    saved: list[BytesFile] = field(default_factory=list)
    history: list[pa.Table] = field(default_factory=list)
    memories: dict[str, bytes] = field(default_factory=dict)
    duplicates: dict[str, list[pa.Table]] = field(default_factory=dict)
    suspects: dict[str, list[SpilledKeys]] = field(default_factory=dict)
    peak_mib: float = 0.0

    def add(self, other: "RouteResult") -> None:
        """Take over what another bucket came to."""
        for mine, its in ((self.blocks, other.blocks), (self.duplicates, other.duplicates)):
            for split, parts in its.items():
                mine.setdefault(split, []).extend(parts)
        self.figures += other.figures
        self.saved += other.saved
        self.history += other.history
        self.memories |= other.memories


def route(task: RouteTask) -> RouteResult:
    """Route buckets, each in the order of its queue managers' put_seq.

    Raises:
        LakeStateError: a plan is not there.
    """
    routed = RouteResult()
    with Path(task.file).open("wb") as file:
        for bucket in task.buckets:
            _route_bucket(bucket, task, routed, file)
    routed.peak_mib = peak_mib()
    return routed


def _route_bucket(
    one: BucketTask, task: RouteTask, routed: RouteResult, file: BufferedWriter
) -> None:
    memories = dict(one.memories)
    how = (task.binding, task.memory_mib, BY_SPLIT, task.message_exit)
    bucket = Bucket(memories, task.pins, *how)
    for waiting in one.blocks:
        parts = waiting.stored.read()
        bucket.add(parts[KEYS], parts[PAYLOAD], waiting.split)
    of_bucket = RouteResult()
    suspects: list[SpilledKeys] = []
    for block in bucket.route(one.facts, one.earlier_keys):
        if block.kind == KIND_MISSING:
            ids = missing_plan_ids(block.data)
            raise LakeStateError(
                f"internal error: {len(ids)} stored sets of routes are missing, including plan_id "
                f"{ids[:3]}. Please report this as a bug"
            )
        if block.kind == KIND_ASKED:
            suspects.append(SpilledKeys.write(block.data, file))
        else:
            _take(block, of_bucket, file, task.file)
    if suspects:
        routed.suspects[one.bucket] = suspects
        return
    of_bucket.memories = {x: memories[x] for x in bucket.routed}
    routed.add(of_bucket)


def _take(block: RoutedBlock, routed: RouteResult, file: BufferedWriter, name: str) -> None:
    """Take what is said of a block, or of a bucket's history."""
    if block.kind == KIND_OUTCOMES:
        parts = {DATA: block.data, ANSWERS: block.answers, PAYLOAD: block.payload}
        routed.blocks.setdefault(block.split, []).append(_store(file, name, parts))
        routed.figures.append(block.figures)
    elif block.kind == KIND_REJECTS:
        routed.duplicates.setdefault(block.split, []).append(from_ipc(block.payload))
    elif block.kind == KIND_HISTORY:
        routed.history.append(from_ipc(block.data))
        routed.figures.append(block.figures)
    elif block.kind == KIND_SAVED:
        routed.saved.append(_store(file, name, {DATA: block.data}))


@dataclass(frozen=True, slots=True)
class WriteTask:
    """A file of outcomes to write.

    Attributes:
        splits: whose outcomes it gets, with their blocks, in order.
        folder: of table `outcomes`.
        name: of the file.
        run_id: the run that routed them.
    """

    splits: tuple[tuple[str, tuple[BytesFile, ...]], ...]
    folder: str
    name: str
    run_id: str


def write(task: WriteTask) -> DataFile:
    """Write outcomes in the order of their splits, into a file that is not yet of the table."""
    parts: Iterable[tuple[Split, Sequence[BytesFile]]] = (
        (Split.named(name), blocks) for name, blocks in task.splits
    )
    answers = ((split, answered(split, [x.read() for x in blocks])) for split, blocks in parts)
    return write_file(answers, task.folder, task.name, task.run_id)
