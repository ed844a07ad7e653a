"""The routing state that queue managers keep between batches, and its serialization."""

import json
import zlib
from base64 import b64decode, b64encode
from bisect import bisect_right
from collections.abc import Iterable, Iterator, Mapping, Sequence
from collections.abc import Set as AbstractSet
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import cached_property, lru_cache
from typing import Any, Final, NamedTuple

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc
import xxhash
from numpy.typing import NDArray

from clwl_spark.errors import DamagedMemoryError, LakeStateError
from clwl_spark.routing.blocks import from_ipc, to_ipc
from clwl_spark.snapshots.catalog import SnapshotRef
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import FIRST

# MERGED stored_bindings:
# A queue manager's bindings in compressed parts, so that millions are never unpacked at once.
#
# Source: SEMANTICS 6, P15, P16.


Route = tuple[str, str, str, str, bool]
"""(dest_qmgr, dest_object, channel, cluster, is_local): what a binding holds on to (P16)."""
Key = tuple[bool, int | bytes | None, str, str]
"""(by group, open_id or group_id, object_name, object_qmgr); None = the open without an open_id."""

IDS: Final = (c.OPEN_ID, c.GROUP_ID)
ROUTE: Final = (c.DEST_QMGR, c.DEST_OBJECT, c.CHANNEL, c.CLUSTER, c.IS_LOCAL)
BINDINGS: Final = pa.schema(
    [
        (c.OPEN_ID, pa.int64()),
        (c.GROUP_ID, pa.binary()),
        (c.OBJECT_NAME, pa.string()),
        (c.OBJECT_QMGR, pa.string()),
        (c.DEST_QMGR, pa.string()),
        (c.DEST_OBJECT, pa.string()),
        (c.CHANNEL, pa.string()),
        (c.CLUSTER, pa.string()),
        (c.IS_LOCAL, pa.bool_()),
        (c.PUT_TIME, pa.int64()),
    ]
)
PART_ROWS: Final = 2**16
PLAIN_ROWS: Final = 1_000
"""Up to this many bindings are one uncompressed Arrow stream, as earlier releases stored all."""
_IN_PARTS: Final = b"bindings in parts"
_LENGTH_BYTES: Final = 8

IdRanges = Mapping[str, tuple[Any, Any]]
"""The lowest and highest value of each id column that has values."""


@dataclass(frozen=True)
class Part:
    """Some bindings: a table of BINDINGS, or its compressed Arrow stream."""

    data: pa.Table | pa.Buffer
    count: int
    ranges: IdRanges | None

    @classmethod
    def of(cls, rows: pa.Table, packed: pa.Buffer | None = None) -> "Part":
        """Hold rows, compressed unless they are few. Pass `packed` if they already are."""
        if rows.num_rows <= PLAIN_ROWS:
            return cls(rows, rows.num_rows, None)
        data = _compress_bindings(rows) if packed is None else packed
        return cls(data, rows.num_rows, id_ranges(rows))

    def rows(self) -> pa.Table:
        """Unpack the bindings."""
        return self.data if isinstance(self.data, pa.Table) else _read_bindings(self.data)

    def may_have(self, wanted: IdRanges | None) -> bool:
        """Whether an id in these ranges can be in this part."""
        if self.ranges is None or wanted is None:
            return True
        both = ((x, wanted[name]) for name, x in self.ranges.items() if name in wanted)
        return any(x[0] <= y[1] and y[0] <= x[1] for x, y in both)


class StoredBindings(Mapping[Key, tuple[Route, int]]):
    """Bindings with their route and last put_time, least recently used first.

    Routing works on `parts`. Reading it as a mapping unpacks all bindings.
    """

    def __init__(self, parts: Iterable[Part] = ()) -> None:
        """Hold these parts."""
        self.parts = tuple(parts)

    @classmethod
    def of(cls, bindings: Mapping[Key, tuple[Route, int]]) -> "StoredBindings":
        """Convert a mapping, unless it is of this class."""
        if isinstance(bindings, StoredBindings):
            return bindings
        cells = (
            (None if by_group else key_id, key_id if by_group else None, name, qmgr, *route, at)
            for (by_group, key_id, name, qmgr), (route, at) in bindings.items()
        )
        rows = [dict(zip(BINDINGS.names, x, strict=True)) for x in cells]
        return cls(in_parts([pa.Table.from_pylist(rows, BINDINGS)] if rows else []))

    @classmethod
    def from_bytes(cls, data: pa.Buffer) -> "StoredBindings":
        """Read what `to_bytes` wrote.

        Raises:
            ArrowException, OSError, ValueError: the data is damaged.
        """
        if not data.size:
            return cls()
        stream = pa.BufferReader(data)
        if stream.read(len(_IN_PARTS)) != _IN_PARTS:
            return cls(in_parts([_read_bindings(data)]))
        parts = []
        while length := stream.read(_LENGTH_BYTES):
            packed = stream.read_buffer(int.from_bytes(length, "little"))
            parts.append(Part.of(_read_bindings(packed), packed))
        return cls(parts)

    def to_bytes(self) -> bytes:
        """Serialize the parts, which `in_parts` has cut."""
        if len(self) <= PLAIN_ROWS:
            return b"".join(to_ipc(x.rows()) for x in self.parts)
        packed = (
            x.data if isinstance(x.data, pa.Buffer) else _compress_bindings(x.data)
            for x in self.parts
        )
        framed = (y for x in packed for y in (x.size.to_bytes(_LENGTH_BYTES, "little"), x))
        return b"".join([_IN_PARTS, *framed])

    def routes(self) -> list[Route]:
        """Return the distinct routes."""
        routes = (y for x in self.parts for y in as_tuples(distinct(x.rows().select(ROUTE))[1]))
        return [*dict.fromkeys(routes)]

    def time_range(self) -> tuple[int, int] | None:
        """Return the oldest and the newest put_time; None if there are no bindings."""
        times = [y.as_py() for x in self.parts for y in pc.min_max(x.rows()[c.PUT_TIME]).values()]
        return (min(times), max(times)) if times else None

    def __len__(self) -> int:
        return sum(x.count for x in self.parts)

    def __iter__(self) -> Iterator[Key]:
        return iter(self._by_key)

    def __getitem__(self, key: Key) -> tuple[Route, int]:
        return self._by_key[key]

    @cached_property
    def _by_key(self) -> dict[Key, tuple[Route, int]]:
        rows = (y for x in self.parts for y in as_tuples(x.rows()))
        return {
            (group is not None, open_id if group is None else group, name, qmgr): (tuple(route), at)
            for open_id, group, name, qmgr, *route, at in rows
        }


def in_parts(tables: Iterable[pa.Table]) -> Iterator[Part]:
    """Cut bindings into parts of PART_ROWS, so that equal bindings are stored as equal bytes."""
    held = BINDINGS.empty_table()
    for table in tables:
        held = pa.concat_tables([held, table])
        while held.num_rows >= PART_ROWS:
            yield Part.of(_copied(held[:PART_ROWS]))
            held = held[PART_ROWS:]
    if held.num_rows:
        yield Part.of(_copied(held))


def id_ranges(rows: pa.Table) -> IdRanges | None:
    """Return the ranges of some keys' ids; None if one is the open without an open_id."""
    if sum(rows[x].null_count for x in IDS) > rows.num_rows:
        return None
    ends = {x: pc.min_max(rows[x]) for x in IDS if rows[x].null_count < rows.num_rows}
    return {name: (x["min"].as_py(), x["max"].as_py()) for name, x in ends.items()}


def distinct(rows: pa.Table) -> tuple[NDArray[np.int64], pa.Table]:
    """Return the index of each row among the distinct rows, and the distinct rows."""
    codes = np.zeros(rows.num_rows, dtype=np.int64)
    for column in rows.columns:
        values = column.combine_chunks().dictionary_encode(null_encoding="encode")
        codes = pd.factorize(codes * len(values.dictionary) + values.indices.to_numpy())[0]
    return codes, rows.take(np.unique(codes, return_index=True)[1])


def as_tuples(rows: pa.Table) -> Iterator[tuple[Any, ...]]:
    """Convert rows to Python values."""
    return zip(*(x.to_pylist() for x in rows.columns), strict=True)


def _copied(rows: pa.Table) -> pa.Table:
    """A slice would keep its whole table in memory, and write bytes of its neighbours."""
    return rows.take(np.arange(rows.num_rows)).combine_chunks()


def _compress_bindings(rows: pa.Table) -> pa.Buffer:
    columns = [x.dictionary_encode() if x.type == pa.string() else x for x in rows.columns]
    table = pa.table(columns, names=rows.column_names).combine_chunks()
    return pa.py_buffer(to_ipc(table, compress=True))


def _read_bindings(data: pa.Buffer) -> pa.Table:
    rows = from_ipc(data)
    rows.validate(full=True)
    return rows.cast(BINDINGS)


# MERGED history:
# What queue managers remember between batches, and its bytes in the state store.
#
# A state is a bucket's: the memories of its queue managers. Its schema can never change, so it is
# (version, payload), and the payload an Arrow stream of (qmgr, memory). A memory is an Arrow
# stream of the channels' history (with the scalars in its metadata), then its `StoredBindings`.
# Those of queue managers without messages in a batch stay unread. A seal behind it, a hash of all
# its
# bytes, tells whether it is as it was written; earlier versions of this package wrote none.
#
# Source: SEMANTICS 5 (history), C1 (resets), 6 (bindings).


STATE_SCHEMA: Final = "version int, payload binary"
VERSION: Final = 2
FORM: Final = 1
"""The version of a payload: one queue manager's memory as `to_bytes` gives it."""
_OF_ONE_QMGR: Final = 1
"""The version of which a state was one queue manager's, and named by it."""
_META: Final = b"clwl"
_BROUGHT: Final = b"brought"
_AVAILABLE: Final = b"available"
_MOST_LISTED: Final = 100
"""A longer list of snapshots is compressed, and stored under `_BROUGHT`."""
_SEAL: Final = b"seal"
"""Comes before the hash."""
_SEAL_BYTES: Final = len(_SEAL) + xxhash.xxh64().digest_size

MEMORY: Final = "memory"
_STATE: Final = pa.schema([(c.QMGR, pa.string()), (MEMORY, pa.large_binary())])
_HISTORY: Final = pa.schema(
    [
        (c.DEST_QMGR, pa.string()),
        (c.CHANNEL, pa.string()),
        (c.DEST_SEQ_NUMBER, pa.int64()),
        (c.DEST_SEQ_FACTOR, pa.int64()),
    ]
)


NO_PUT_SEQ: Final = -(2**63)


class Span(NamedTuple):
    """The puts that a queue manager has routed since its last saved state.

    The times are FIRST where they are unknown: after an import, and in states of earlier releases.

    Attributes:
        after: the highest put_seq of that state.
        oldest: the earliest put_time since then.
        newest: the latest put_time ever.
    """

    after: int = NO_PUT_SEQ
    oldest: int = FIRST
    newest: int = FIRST


@dataclass
class RoutingState:
    """The memory of one queue manager.

    Attributes:
        counter: choices ever made.
        highest_put_seq: of all messages routed so far.
        brought: snapshots whose resets were brought (P21).
        balance: (dest_qmgr, channel) -> (dest_seq_number, dest_seq_factor).
        bindings: key -> (route, greatest put_time in microseconds).
        span: for `saved_states`; no choice depends on it.
        available: its `available_channels` at its latest put; None in a lake, which keeps all of
            its snapshots.
    """

    counter: int = 0
    highest_put_seq: int = NO_PUT_SEQ
    brought: AbstractSet[str] = frozenset()
    balance: dict[tuple[str, str], tuple[int, int]] = field(default_factory=dict)
    bindings: Mapping[Key, tuple[Route, int]] = field(default_factory=StoredBindings)
    span: Span = field(default=Span(), compare=False)
    available: bytes | None = None


def to_state(memories: Mapping[str, bytes]) -> tuple[int, bytes]:
    """Memories by queue manager as a row of the state store."""
    columns = [list(memories), list(memories.values())]
    arrays = [pa.array(x, type=f.type) for x, f in zip(columns, _STATE, strict=True)]
    return VERSION, to_ipc(pa.Table.from_arrays(arrays, schema=_STATE))


def from_state(bucket: str, version: int, payload: bytes) -> dict[str, bytes]:
    """The memories of a row of the state store, by queue manager.

    Args:
        bucket: whose state it is.
        version: as `to_state` gave it.
        payload: as `to_state` gave it.

    Raises:
        LakeStateError: the row was written by a version of this package that is not known.
    """
    if version == _OF_ONE_QMGR:
        return {bucket: payload}
    if version != VERSION:
        raise LakeStateError(
            f"the lake's saved routing state is in format version {version}, but this release of "
            f"clwl uses version {VERSION}. Use the clwl release that routed the lake"
        )
    qmgrs, memories = (column.to_pylist() for column in from_ipc(payload))
    return dict(zip(qmgrs, memories, strict=True))


def to_bytes(memory: RoutingState, chosen: pa.Table | None = None) -> bytes:
    """A queue manager's memory as it is kept.

    Args:
        memory: of the queue manager.
        chosen: its `chosen_channels`, where they are at hand.
    """
    meta: dict[str, Any] = {"counter": memory.counter, "highest_put_seq": memory.highest_put_seq}
    if memory.span != Span():
        meta["span"] = memory.span
    packed = {} if memory.available is None else {_AVAILABLE: memory.available}
    if len(memory.brought) <= _MOST_LISTED:
        meta["brought"] = sorted(memory.brought)
    else:
        packed[_BROUGHT] = _packed(frozenset(memory.brought))
    table = chosen_channels(memory) if chosen is None else chosen
    history = table.replace_schema_metadata({_META: json.dumps(meta), **packed})
    first = to_ipc(history)
    second = StoredBindings.of(memory.bindings).to_bytes()
    body = len(first).to_bytes(_LENGTH_BYTES, "little") + first + second
    return body + _seal(body)


# Most queue managers have passed the same snapshots, so they share this work and its result.
@lru_cache(maxsize=4)
def _packed(names: frozenset[str]) -> bytes:
    return zlib.compress(json.dumps(sorted(names)).encode(), level=1)


@lru_cache(maxsize=4)
def _unpacked(data: bytes) -> frozenset[str]:
    return frozenset(json.loads(zlib.decompress(data)))


def _seal(body: bytes) -> bytes:
    return _SEAL + xxhash.xxh64_digest(body)


def _unsealed(payload: bytes) -> bytes:
    """A memory without its seal.

    Raises:
        ValueError: it is not as it was when it was sealed.
    """
    body, seal = payload[:-_SEAL_BYTES], payload[-_SEAL_BYTES:]
    if not seal.startswith(_SEAL):
        return payload
    if seal != _seal(body):
        raise ValueError(seal)
    return body


def is_damaged(payload: bytes | None) -> bool:
    """Whether a queue manager's memory is not as it was written."""
    try:
        from_bytes(payload)
    except DamagedMemoryError:
        return True
    return False


def from_bytes(payload: bytes | None, qmgr: str = "") -> RoutingState:
    """A queue manager's memory.

    Args:
        payload: as `to_bytes` gave it.
        qmgr: whose it is, for the error; '' = not known.

    Raises:
        DamagedMemoryError: it is not as it was written.
    """
    with _damage_named(qmgr):
        return _from_bytes(_unsealed(payload or b""))


def position_of(payload: bytes | None, qmgr: str = "") -> tuple[int, Span]:
    """Return the highest put_seq and the span of `from_bytes`, without unpacking the bindings."""
    with _damage_named(qmgr):
        schema = pa.ipc.open_stream(_unsealed(payload or b"")[_LENGTH_BYTES:]).schema
        meta = json.loads(schema.metadata[_META])
        return meta["highest_put_seq"], Span(*meta.get("span", ()))


@contextmanager
def _damage_named(qmgr: str) -> Iterator[None]:
    try:
        yield
    except (
        pa.ArrowException,
        OSError,
        ValueError,
        KeyError,
        TypeError,
        OverflowError,
        zlib.error,
    ) as error:
        whose = f"of {qmgr} " if qmgr else ""
        raise DamagedMemoryError(
            f"the saved routing state {whose}is damaged (table router_memory). Run `clwl state "
            "repair` to recreate it. If the lake is in a catalog, RESTORE that table to an "
            "intact version instead"
        ) from error


def _from_bytes(payload: bytes) -> RoutingState:
    end = _LENGTH_BYTES + int.from_bytes(payload[:_LENGTH_BYTES], "little")
    history = from_ipc(payload[_LENGTH_BYTES:end])
    history.validate(full=True)
    meta: dict[str, Any] = json.loads(history.schema.metadata[_META])
    packed = history.schema.metadata.get(_BROUGHT)
    rows = zip(*(column.to_pylist() for column in history), strict=True)
    return RoutingState(
        counter=meta["counter"],
        highest_put_seq=meta["highest_put_seq"],
        brought=frozenset(meta["brought"]) if packed is None else _unpacked(packed),
        balance={(to, channel): (number, factor) for to, channel, number, factor in rows},
        bindings=StoredBindings.from_bytes(pa.py_buffer(payload).slice(min(end, len(payload)))),
        span=Span(*meta.get("span", ())),
        available=history.schema.metadata.get(_AVAILABLE),
    )


def history_table(qmgr: str, chosen: pa.Table) -> pa.Table:
    """The channels that a queue manager ever chose, with number and factor.

    Grain: one row per (qmgr, dest_qmgr, channel) with a number above 0.
    """
    return chosen.add_column(0, c.QMGR, pa.repeat(pa.scalar(qmgr, pa.string()), chosen.num_rows))


def chosen_channels(memory: RoutingState) -> pa.Table:
    """The channels that were ever chosen, with number and factor.

    Grain: one row per (dest_qmgr, channel) with a number above 0.
    """
    chosen = [(*key, *value) for key, value in sorted(memory.balance.items()) if value[0] > 0]
    return table_of(chosen, _HISTORY)


def balance_array(memory: RoutingState, channels: list[tuple[str, str]]) -> NDArray[np.int64]:
    """(channels, 2) number and factor of each channel, 0 where it was never chosen."""
    values = [memory.balance.get(channel, (0, 0)) for channel in channels]
    return np.array(values, dtype=np.int64).reshape(len(channels), 2)


def table_of(rows: Sequence[tuple[Any, ...]], schema: pa.Schema) -> pa.Table:
    """Tuples as rows of a table, which may have none."""
    columns = zip(*rows, strict=True) if rows else ((),) * len(schema)
    arrays = [pa.array(x, type=f.type) for x, f in zip(columns, schema, strict=True)]
    return pa.Table.from_arrays(arrays, schema=schema)


# MERGED availability:
# Continue a routing state under a topology that lacks the snapshot that it was made with.
#
# MQ resets a sender's history when a channel becomes available to it, or an available one changes.
# So
# the state records the sender's available channels, and the next topology is compared with those.
#
# Source: SEMANTICS C1.


_HASH = "<i8"


def encoded_changes(by_snapshot: Iterable[Sequence[int]]) -> Iterator[tuple[int, str]]:
    """Yield a sender's `facts.AVAILABLE`, given its `available_channels` in each snapshot."""
    last = None
    for position, hashes in enumerate(by_snapshot):
        text = b64encode(np.unique(np.array(hashes, _HASH)).tobytes()).decode()
        if text != last:
            yield position, (last := text)


@dataclass(frozen=True, slots=True)
class Availability:
    """A sender's available channels over time. Without `changes`, the methods do nothing."""

    pins: Sequence[SnapshotRef]
    changes: Sequence[tuple[int, str]]

    def resume(self, memory: RoutingState) -> None:
        """Move a state to this topology's snapshot at the time of its latest put."""
        if not self.changes or memory.available is None:
            return
        position = self._position(memory)
        memory.brought = frozenset(x.snapshot_id for x in self.pins[: position + 1])
        now, before = (np.frombuffer(x, _HASH) for x in (self._at(position), memory.available))
        if not np.isin(now, before).all():
            memory.balance = {x: (number, 0) for x, (number, _) in memory.balance.items()}

    def record(self, memory: RoutingState) -> None:
        """Store the channels that were available at the time of the state's latest put."""
        memory.available = self._at(self._position(memory)) if self.changes else None

    def _position(self, memory: RoutingState) -> int:
        return max(0, bisect_right(self.pins, memory.span.newest, key=lambda x: x.valid_from) - 1)

    def _at(self, position: int) -> bytes:
        at = bisect_right(self.changes, position, key=lambda x: x[0]) - 1
        return b64decode(self.changes[at][1])
