"""The routing state that queue managers keep between batches, and its stored form.

The schema of Spark's state store can never change. So a bucket's state is (version, payload), where
the payload is an Arrow stream with each sender's serialized state. Senders without messages in a
batch stay unparsed.

A sender's state is an Arrow stream of its balancing history, with the scalars in its metadata. Its
`StoredBindings` follow. A *seal*, the hash of all those bytes, comes last. Earlier releases wrote
no seal.

Source: SEMANTICS 5 (history), C1 (resets), 6 (bindings), P15, P16.
"""

import json
import zlib
from base64 import b64decode, b64encode
from bisect import bisect_right
from collections.abc import Iterable, Iterator, Mapping, Sequence
from collections.abc import Set as AbstractSet
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from functools import lru_cache
from typing import Any, Final, NamedTuple

import numpy as np
import pyarrow as pa
import xxhash
from numpy.typing import NDArray

from clwl_spark.errors import DamagedMemoryError, LakeStateError
from clwl_spark.routing.arrow_rows import as_tuples, table_from_tuples
from clwl_spark.routing.stored_bindings import BindingKey, Route, StoredBindings
from clwl_spark.routing.transport.blocks import BLOCK_BYTES, from_ipc, to_ipc
from clwl_spark.snapshots.catalog import SnapshotRef
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import FIRST

STATE_SCHEMA: Final = "version int, payload binary"
VERSION: Final = 2
SENDER_STATE_VERSION: Final = 1
"""The version of what `serialize_state` returns."""
_VERSION_WITHOUT_BUCKETS: Final = 1
"""In this version, each queue manager had its own state, keyed by its name."""
_LENGTH_BYTES: Final = 8
_META: Final = b"clwl"
_BROUGHT: Final = b"brought"
_AVAILABLE: Final = b"available"
_MAX_LISTED_SNAPSHOTS: Final = 100
"""A longer list of snapshots is compressed, and stored under `_BROUGHT`."""
_SEAL: Final = b"seal"
"""Comes before the hash."""
_SEAL_BYTES: Final = len(_SEAL) + xxhash.xxh64().digest_size

SENDER_STATE: Final = "memory"
_STATE: Final = pa.schema([(c.QMGR, pa.string()), (SENDER_STATE, pa.large_binary())])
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
    """The range of puts that a queue manager has routed since its last saved state.

    The times are FIRST where they are unknown: after an import, and in states of earlier releases.
    A forwarded put counts with its turn, and has no put_seq.

    Attributes:
        after: the highest put_seq of that state.
        oldest: the earliest put_time since then.
        newest: the latest put_time ever.
    """

    after: int = NO_PUT_SEQ
    oldest: int = FIRST
    newest: int = FIRST

    def including(self, oldest: int, newest: int) -> "Span":
        """Return the span widened to include a range of times."""
        return Span(self.after, min(self.oldest, oldest), max(self.newest, newest))


class Forwarded(NamedTuple):
    """What a queue manager knows of the puts that channels have made on it in walks.

    Attributes:
        arrivals: how many there were, which is the last `at_seq`.
        last_turn: the latest turn among them.
        last_choice: the same among those that used the balancing history.
        newest: their latest put_time.
        own_newest: the latest put_time of its own puts; None = the same as in its `Span`.
    """

    arrivals: int = 0
    last_turn: int = FIRST
    last_choice: int = FIRST
    newest: int = FIRST
    own_newest: int | None = None


class ChannelHandle(NamedTuple):
    """A queue that the channel from `sender` has open. `last_turn` is of any of its messages."""

    sender: str
    channel: str
    object_name: str
    object_qmgr: str
    last_turn: int
    route: Route


@dataclass
class RoutingState:
    """The balancing history and the bindings of one queue manager.

    Attributes:
        counter: choices ever made.
        brought: the snapshots whose history resets were applied (P21).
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
    bindings: Mapping[BindingKey, tuple[Route, int]] = field(default_factory=StoredBindings)
    span: Span = field(default=Span(), compare=False)
    available: bytes | None = None
    forwarded: Forwarded = field(default=Forwarded(), compare=False)
    channel_handles: tuple[ChannelHandle, ...] = ()

    @property
    def is_used(self) -> bool:
        """Whether any put, its own or a forwarded one, has been routed."""
        return self.highest_put_seq != NO_PUT_SEQ or self.forwarded.arrivals > 0

    @property
    def own_newest(self) -> int:
        """The latest put_time of the queue manager's own puts: the turn that they have reached."""
        own = self.forwarded.own_newest
        return self.span.newest if own is None else own

    def begin_day(self, turn: int) -> None:
        """Start a new span with a put of a walk, which may be a forwarded one."""
        self.forwarded = self.forwarded._replace(own_newest=self.own_newest)
        self.span = Span(self.highest_put_seq, turn, turn)

    def reset_factors(self) -> None:
        """Set every DestSeqFactor to 0, as MQ does when its available channels change."""
        self.balance = {channel: (number, 0) for channel, (number, _) in self.balance.items()}


def merge_hop_states(qmgr: str, by_hop: Mapping[int, bytes]) -> bytes:
    """Merge the states that releases up to 1.2 kept for each hop on one queue manager.

    Later hops count as the more recent choices. If two hops have used the same channel, the factors
    start again from 0, as after a reset: their sums would starve that channel until the others had
    caught up with all past traffic.
    """
    if by_hop.keys() == {1}:
        return by_hop[1]
    merged = parse_state(by_hop[1], qmgr) if 1 in by_hop else RoutingState()
    own_newest = merged.own_newest
    bindings = dict(merged.bindings)
    shares_channels = False

    for hop in sorted(hop for hop in by_hop if hop > 1):
        later = parse_state(by_hop[hop], qmgr)
        shares_channels |= not merged.balance.keys().isdisjoint(later.balance)
        # Resets matter only to a history that has factors. Among equals, the newer state decides.
        if (bool(later.balance), later.span.newest) > (bool(merged.balance), merged.span.newest):
            merged.brought = later.brought
            merged.available = later.available
        for channel, (number, factor) in later.balance.items():
            merged.balance[channel] = (merged.counter + number, factor)
        merged.counter += later.counter

        # The later hop's puts count as puts that channels have made.
        before = merged.forwarded
        newest = max(before.newest, later.span.newest)
        last_choice = later.span.newest if later.balance else FIRST
        oldest = merged.span.oldest if merged.is_used else later.span.oldest
        merged.forwarded = Forwarded(
            arrivals=max(before.arrivals, later.highest_put_seq),
            last_turn=newest,
            last_choice=max(before.last_choice, last_choice),
            newest=newest,
            own_newest=own_newest,
        )
        merged.span = Span(merged.span.after, oldest, max(own_newest, newest))

        for key, (route, put_time) in later.bindings.items():
            _, known_time = bindings.get(key, (route, put_time))
            if put_time >= known_time:
                bindings[key] = (route, put_time)

    if shares_channels:
        merged.reset_factors()
    merged.bindings = bindings
    return serialize_state(merged)


def in_bounded_groups(rows: Iterable[tuple[Any, ...]]) -> Iterator[list[tuple[Any, ...]]]:
    """Group rows that end with a serialized state, so that no cell has to hold all of them."""
    group: list[tuple[Any, ...]] = []
    group_bytes = 0
    for row in rows:
        state_bytes = len(row[-1])
        if group and group_bytes + state_bytes > BLOCK_BYTES:
            yield group
            group = []
            group_bytes = 0
        group.append(row)
        group_bytes += state_bytes
    if group:
        yield group


class BucketState(NamedTuple):
    """A row of Spark's state store, with the columns of STATE_SCHEMA."""

    version: int
    payload: bytes


def pack_bucket_state(states: Mapping[str, bytes]) -> BucketState:
    """Pack queue managers' serialized routing states into one row of Spark's state store."""
    table = table_from_tuples(list(states.items()), _STATE)
    return BucketState(VERSION, to_ipc(table))


def unpack_bucket_state(bucket: str, version: int, payload: bytes) -> dict[str, bytes]:
    """Split a row of Spark's state store into each sender's serialized state.

    Raises:
        LakeStateError: an unknown release wrote the row.
    """
    if version == _VERSION_WITHOUT_BUCKETS:
        return {bucket: payload}
    if version != VERSION:
        raise LakeStateError(
            f"the lake's saved routing state is in format version {version}, but this release of "
            f"clwl uses version {VERSION}. Use the clwl release that routed the lake"
        )
    return dict(as_tuples(from_ipc(payload)))


def serialize_state(state: RoutingState, chosen: pa.Table | None = None) -> bytes:
    """Serialize a sender's state: the history's length, the history, the bindings and a checksum.

    Pass its `chosen_channels` if you have them.
    """
    channels = chosen_channels(state) if chosen is None else chosen
    history = to_ipc(channels.replace_schema_metadata(_history_metadata(state)))
    bindings = StoredBindings.of(state.bindings).to_bytes()
    body = len(history).to_bytes(_LENGTH_BYTES, "little") + history + bindings
    return body + _SEAL + xxhash.xxh64_digest(body)


def _history_metadata(state: RoutingState) -> dict[bytes, str | bytes]:
    """Return the parts of a state that are stored as Arrow metadata. Defaults are left out."""
    scalars: dict[str, Any] = {"counter": state.counter, "highest_put_seq": state.highest_put_seq}
    if state.span != Span():
        scalars["span"] = state.span
    if state.forwarded != Forwarded():
        scalars["forwarded"] = state.forwarded
    if state.channel_handles:
        scalars["channel_handles"] = state.channel_handles

    binary: dict[bytes, str | bytes] = {}
    if state.available is not None:
        binary[_AVAILABLE] = state.available
    if len(state.brought) <= _MAX_LISTED_SNAPSHOTS:
        scalars["brought"] = sorted(state.brought)
    else:
        binary[_BROUGHT] = _compress_names(frozenset(state.brought))
    return {_META: json.dumps(scalars), **binary}


# Most queue managers have passed the same snapshots, so they share this work and its result.
@lru_cache(maxsize=4)
def _compress_names(names: frozenset[str]) -> bytes:
    return zlib.compress(json.dumps(sorted(names)).encode(), level=1)


@lru_cache(maxsize=4)
def _decompress_names(data: bytes) -> frozenset[str]:
    return frozenset(json.loads(zlib.decompress(data)))


def _strip_seal(payload: bytes) -> bytes:
    """Remove a serialized state's checksum, if it has one. Raise `ValueError` if it is wrong."""
    body = payload[:-_SEAL_BYTES]
    seal = payload[-_SEAL_BYTES:]
    if not seal.startswith(_SEAL):
        return payload
    if seal != _SEAL + xxhash.xxh64_digest(body):
        raise ValueError(seal)
    return body


def is_damaged(payload: bytes | None) -> bool:
    """Return whether a sender's serialized state fails its checksum or cannot be parsed."""
    try:
        parse_state(payload)
    except DamagedMemoryError:
        return True
    return False


def parse_state(payload: bytes | None, qmgr: str = "") -> RoutingState:
    """Parse a sender's stored routing state, or raise `DamagedMemoryError`, which names `qmgr`."""
    with _reporting_damage(qmgr):
        return _parse_unsealed(_strip_seal(payload or b""))


def without_bindings(payload: bytes | None, qmgr: str) -> bytes:
    """Return a serialized state with only the parts that do not grow with the messages."""
    return serialize_state(replace(parse_state(payload, qmgr), bindings={}))


def read_state_position(payload: bytes | None, qmgr: str = "") -> tuple[int, Span]:
    """Read a serialized routing state's highest put_seq and time range, but not its bindings."""
    with _reporting_damage(qmgr):
        body = _strip_seal(payload or b"")
        history_schema = pa.ipc.open_stream(body[_LENGTH_BYTES:]).schema
        scalars = json.loads(history_schema.metadata[_META])
        return scalars["highest_put_seq"], Span(*scalars.get("span", ()))


@contextmanager
def _reporting_damage(qmgr: str) -> Iterator[None]:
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


def _parse_unsealed(payload: bytes) -> RoutingState:
    history_end = _LENGTH_BYTES + int.from_bytes(payload[:_LENGTH_BYTES], "little")
    history = from_ipc(payload[_LENGTH_BYTES:history_end])
    history.validate(full=True)
    bindings = pa.py_buffer(payload).slice(min(history_end, len(payload)))

    metadata = history.schema.metadata
    scalars: dict[str, Any] = json.loads(metadata[_META])
    if _BROUGHT in metadata:
        brought = _decompress_names(metadata[_BROUGHT])
    else:
        brought = frozenset(scalars["brought"])
    balance = {
        (dest_qmgr, channel): (number, factor)
        for dest_qmgr, channel, number, factor in as_tuples(history)
    }
    # JSON has turned each handle and its route into lists.
    channel_handles = tuple(
        ChannelHandle._make((*other_fields, tuple(route)))
        for *other_fields, route in scalars.get("channel_handles", ())
    )
    return RoutingState(
        counter=scalars["counter"],
        highest_put_seq=scalars["highest_put_seq"],
        brought=brought,
        balance=balance,
        bindings=StoredBindings.from_bytes(bindings),
        span=Span(*scalars.get("span", ())),
        available=metadata.get(_AVAILABLE),
        forwarded=Forwarded(*scalars.get("forwarded", ())),
        channel_handles=channel_handles,
    )


def history_table(qmgr: str, chosen: pa.Table) -> pa.Table:
    """Turn a sender's channel sequence numbers and factors into rows of `balance_history`."""
    return chosen.add_column(0, c.QMGR, pa.repeat(pa.scalar(qmgr, pa.string()), chosen.num_rows))


def chosen_channels(state: RoutingState) -> pa.Table:
    """Return the DestSeqNumber and DestSeqFactor of each channel that a sender has ever chosen."""
    chosen = [
        (dest_qmgr, channel, number, factor)
        for (dest_qmgr, channel), (number, factor) in sorted(state.balance.items())
        if number > 0
    ]
    return table_from_tuples(chosen, _HISTORY)


def balance_array(state: RoutingState, channels: list[tuple[str, str]]) -> NDArray[np.int64]:
    """Return an array of each channel's DestSeqNumber and DestSeqFactor; 0 if never chosen."""
    values = [state.balance.get(channel, (0, 0)) for channel in channels]
    return np.array(values, dtype=np.int64).reshape(len(channels), 2)


_HASH: Final = "<i8"
"""The NumPy type of a stored hash of a channel."""


def encode_availability(by_snapshot: Iterable[Sequence[int]]) -> Iterator[tuple[int, str]]:
    """Yield (snapshot index, base64 of channel hashes) each time the available channels change."""
    previous = None
    for position, hashes in enumerate(by_snapshot):
        distinct = np.unique(np.array(hashes, _HASH))
        text = b64encode(distinct.tobytes()).decode()
        if text != previous:
            yield position, text
        previous = text


@dataclass(frozen=True, slots=True)
class Availability:
    """A sender's available channels over time. Without `changes`, the methods do nothing.

    They let a state continue under a topology that lacks the snapshot that it was made with. MQ
    resets the history when a channel becomes available, or an available one changes. So the state
    records the available channels, and the next topology is compared with those (SEMANTICS C1).
    """

    refs: Sequence[SnapshotRef]
    changes: Sequence[tuple[int, str]]

    def resume(self, state: RoutingState) -> None:
        """Adapt a stored balancing state, in place, to snapshots that it was not built with.

        All DestSeqFactors become 0 if a channel has become available since.
        """
        if not self.changes or state.available is None:
            return
        position = self._snapshot_index(state)
        state.brought = frozenset(ref.snapshot_id for ref in self.refs[: position + 1])
        available_now = np.frombuffer(self._hashes_at(position), _HASH)
        available_before = np.frombuffer(state.available, _HASH)
        if not np.isin(available_now, available_before).all():
            state.reset_factors()

    def record(self, state: RoutingState) -> None:
        """Record in a routing state which channels were available at its latest put."""
        state.available = self._hashes_at(self._snapshot_index(state)) if self.changes else None

    def _snapshot_index(self, state: RoutingState) -> int:
        newest = max(state.own_newest, state.forwarded.newest)
        return max(0, bisect_right(self.refs, newest, key=lambda ref: ref.valid_from) - 1)

    def _hashes_at(self, position: int) -> bytes:
        latest_change = bisect_right(self.changes, position, key=lambda change: change[0]) - 1
        _, hashes = self.changes[latest_change]
        return b64decode(hashes)
