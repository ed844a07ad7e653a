"""What queue managers remember between batches, and its bytes in the state store.

A state is a bucket's: the memories of its queue managers. Its schema can never change, so it is
(version, payload), and the payload an Arrow stream of (qmgr, memory). A memory is an Arrow
stream of the channels' history (with the scalars in its metadata), then its `StoredBindings`.
Those of queue managers without messages in a batch stay unread. A seal behind it, a hash of all its
bytes, tells whether it is as it was written; earlier versions of this package wrote none.

Source: SEMANTICS 5 (history), C1 (resets), 6 (bindings).
"""

import json
import zlib
from collections.abc import Iterator, Mapping, Sequence
from collections.abc import Set as AbstractSet
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import lru_cache
from typing import Any, Final, NamedTuple

import numpy as np
import pyarrow as pa
import xxhash
from numpy.typing import NDArray

from clwl_spark.errors import DamagedMemoryError, LakeStateError
from clwl_spark.routing.intake.blocks import from_ipc, to_ipc
from clwl_spark.routing.state.stored_bindings import Key, Route, StoredBindings
from clwl_spark.tables import columns as c
from clwl_spark.tables.moments import FIRST

STATE_SCHEMA: Final = "version int, payload binary"
VERSION: Final = 2
FORM: Final = 1
"""The version of a payload: one queue manager's memory as `to_bytes` gives it."""
_OF_ONE_QMGR: Final = 1
"""The version of which a state was one queue manager's, and named by it."""
_LENGTH_BYTES: Final = 8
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
class Memory:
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


def to_bytes(memory: Memory, chosen: pa.Table | None = None) -> bytes:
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


def from_bytes(payload: bytes | None, qmgr: str = "") -> Memory:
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


def _from_bytes(payload: bytes) -> Memory:
    end = _LENGTH_BYTES + int.from_bytes(payload[:_LENGTH_BYTES], "little")
    history = from_ipc(payload[_LENGTH_BYTES:end])
    history.validate(full=True)
    meta: dict[str, Any] = json.loads(history.schema.metadata[_META])
    packed = history.schema.metadata.get(_BROUGHT)
    rows = zip(*(column.to_pylist() for column in history), strict=True)
    return Memory(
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


def chosen_channels(memory: Memory) -> pa.Table:
    """The channels that were ever chosen, with number and factor.

    Grain: one row per (dest_qmgr, channel) with a number above 0.
    """
    chosen = [(*key, *value) for key, value in sorted(memory.balance.items()) if value[0] > 0]
    return table_of(chosen, _HISTORY)


def balance_array(memory: Memory, channels: list[tuple[str, str]]) -> NDArray[np.int64]:
    """(channels, 2) number and factor of each channel, 0 where it was never chosen."""
    values = [memory.balance.get(channel, (0, 0)) for channel in channels]
    return np.array(values, dtype=np.int64).reshape(len(channels), 2)


def table_of(rows: Sequence[tuple[Any, ...]], schema: pa.Schema) -> pa.Table:
    """Tuples as rows of a table, which may have none."""
    columns = zip(*rows, strict=True) if rows else ((),) * len(schema)
    arrays = [pa.array(x, type=f.type) for x, f in zip(columns, schema, strict=True)]
    return pa.Table.from_arrays(arrays, schema=schema)
