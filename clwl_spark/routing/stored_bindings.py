"""The bindings in a routing state: the route to which each MQOPEN or message group is bound.

They are stored in compressed parts, so that millions are never unpacked at once.

Source: SEMANTICS 6, P15, P16.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Final

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.routing.arrow_rows import (
    as_tuples,
    compact_dictionaries,
    factorize_rows,
    table_from_tuples,
)
from clwl_spark.routing.transport.blocks import from_ipc, to_ipc
from clwl_spark.tables import columns as c

Route = tuple[str, str, str, str, bool]
"""(dest_qmgr, dest_object, channel, cluster, is_local): the route that a binding fixes (P16)."""
BindingKey = tuple[bool, int | bytes | None, str, str]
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
CODED_BINDINGS: Final = pa.schema(
    column.with_type(pa.dictionary(pa.int32(), column.type))
    if column.type == pa.string()
    else column
    for column in BINDINGS
)
"""BINDINGS with dictionary-encoded strings."""
PART_ROWS: Final = 2**16
PLAIN_ROWS: Final = 1_000
"""Up to this many bindings are one uncompressed Arrow stream, as earlier releases stored all."""
_IN_PARTS: Final = b"bindings in parts"
_LENGTH_BYTES: Final = 8


@dataclass(frozen=True)
class BindingsPart:
    """Some bindings: a table of CODED_BINDINGS, or its compressed Arrow stream."""

    data: pa.Table | pa.Buffer
    count: int

    @classmethod
    def of(cls, rows: pa.Table) -> "BindingsPart":
        """Copy rows into a form that depends only on their values, and compress it if large."""
        # A slice keeps its whole table in memory, and serializes its neighbours.
        rows = coded_bindings(rows.take(np.arange(rows.num_rows)).columns)
        data = rows if rows.num_rows <= PLAIN_ROWS else _compress_bindings(rows)
        return cls(data, rows.num_rows)

    def rows(self) -> pa.Table:
        return self.data if isinstance(self.data, pa.Table) else from_ipc(self.data)

    def compressed(self) -> pa.Buffer:
        return self.data if isinstance(self.data, pa.Buffer) else _compress_bindings(self.data)


class StoredBindings(Mapping[BindingKey, tuple[Route, int]]):
    """Bindings with their route and last put_time, least recently used first.

    Routing works on `parts`. Reading it as a mapping unpacks all bindings.
    """

    def __init__(self, parts: Iterable[BindingsPart] = ()) -> None:
        self.parts = tuple(parts)

    @classmethod
    def of(cls, bindings: Mapping[BindingKey, tuple[Route, int]]) -> "StoredBindings":
        """Convert a mapping of open or group -> (route, time) to this class, unless it is one."""
        if isinstance(bindings, StoredBindings):
            return bindings
        rows = []
        for (by_group, key_id, object_name, object_qmgr), (route, put_time) in bindings.items():
            ids = (None, key_id) if by_group else (key_id, None)
            rows.append((*ids, object_name, object_qmgr, *route, put_time))
        return cls(cut_into_parts([table_from_tuples(rows, CODED_BINDINGS)]))

    @classmethod
    def from_bytes(cls, data: pa.Buffer) -> "StoredBindings":
        """Parse serialized bindings. Damage raises ArrowException, OSError or ValueError."""
        if not data.size:
            return cls()
        stream = pa.BufferReader(data)
        if stream.read(len(_IN_PARTS)) != _IN_PARTS:
            return cls(cut_into_parts([_read_bindings(data)]))
        parts = []
        while length := stream.read(_LENGTH_BYTES):
            packed = stream.read_buffer(int.from_bytes(length, "little"))
            parts.append(BindingsPart(packed, _read_bindings(packed).num_rows))
        return cls(parts)

    def to_bytes(self) -> bytes:
        """Serialize the bindings.

        A few are one Arrow stream. Many are `_IN_PARTS`, followed by the length and the compressed
        stream of each part.
        """
        if len(self) <= PLAIN_ROWS:
            return b"".join(to_ipc(part.rows().cast(BINDINGS)) for part in self.parts)
        pieces = [_IN_PARTS]
        for part in self.parts:
            stream = part.compressed()
            pieces += [stream.size.to_bytes(_LENGTH_BYTES, "little"), stream]
        return b"".join(pieces)

    def routes(self) -> list[Route]:
        """Return the distinct routes that opens and message groups are bound to."""
        routes: dict[Route, None] = {}
        for part in self.parts:
            _, distinct = factorize_rows(part.rows().select(ROUTE))
            routes |= dict.fromkeys(as_tuples(distinct))
        return list(routes)

    def time_range(self) -> tuple[int, int] | None:
        """Return the oldest and the newest put_time; None if there are no bindings."""
        if not self.parts:
            return None
        ranges = (pc.min_max(part.rows()[c.PUT_TIME]).as_py().values() for part in self.parts)
        oldest, newest = zip(*ranges, strict=True)
        return min(oldest), max(newest)

    def __len__(self) -> int:
        return sum(part.count for part in self.parts)

    def __iter__(self) -> Iterator[BindingKey]:
        return iter(self._by_key)

    def __getitem__(self, key: BindingKey) -> tuple[Route, int]:
        return self._by_key[key]

    @cached_property
    def _by_key(self) -> dict[BindingKey, tuple[Route, int]]:
        by_key: dict[BindingKey, tuple[Route, int]] = {}
        for part in self.parts:
            for row in as_tuples(part.rows().cast(BINDINGS)):
                open_id, group_id, object_name, object_qmgr, *route, put_time = row
                by_group = group_id is not None
                key_id = group_id if by_group else open_id
                by_key[by_group, key_id, object_name, object_qmgr] = (tuple(route), put_time)
        return by_key


def cut_into_parts(tables: Iterable[pa.Table]) -> Iterator[BindingsPart]:
    """Cut tables of CODED_BINDINGS into parts of PART_ROWS rows; the last may have fewer.

    Equal rows then serialize alike, however the input tables were cut.
    """
    waiting = CODED_BINDINGS.empty_table()
    for table in tables:
        waiting = pa.concat_tables([waiting, table])
        while waiting.num_rows >= PART_ROWS:
            yield BindingsPart.of(waiting[:PART_ROWS])
            waiting = waiting[PART_ROWS:]
    if waiting.num_rows:
        yield BindingsPart.of(waiting)


def coded_bindings(columns: Sequence[pa.ChunkedArray]) -> pa.Table:
    """Build a table of CODED_BINDINGS whose dictionaries have only the values in use."""
    return compact_dictionaries(pa.table(columns, CODED_BINDINGS.names).cast(CODED_BINDINGS))


def _compress_bindings(rows: pa.Table) -> pa.Buffer:
    return pa.py_buffer(to_ipc(rows, compress=True))


def _read_bindings(data: pa.Buffer) -> pa.Table:
    rows = from_ipc(data)
    rows.validate(full=True)
    return rows.cast(CODED_BINDINGS)
