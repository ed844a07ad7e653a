"""Detect the messages of a batch that were routed before.

A message's key is (qmgr, put_seq, message_id). A null message_id equals an empty one, as in the
order of messages (SEMANTICS P25), and differs from any other.

A duplicate has the key of a message in an earlier batch, or earlier in its own batch (C2). The
former is possible only if its put_seq is not above the highest in its sender's state. The bucket
then requests a lookup of such keys, the engine does that once for the batch, and the bucket is
routed again. On the embedded engine, the keys wait in files in between, and a bucket reads only
those of its current window. On Spark, they are joined to the messages.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from itertools import pairwise
from pathlib import Path
from typing import BinaryIO, Final

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray

from clwl_spark.routing.results.output import KIND_LOOKUP, RoutedBlock
from clwl_spark.routing.transport.blocks import KIND_REJECTS, WAS_ROUTED, from_ipc, to_ipc
from clwl_spark.routing.transport.window import Payloads, Window, has_tied_neighbour
from clwl_spark.tables import columns as c

KEY: Final = (c.QMGR, c.PUT_SEQ, c.MESSAGE_ID)
IS_LOOKED_UP: Final = "told"
IS_TWICE: Final = "is_twice"
LOOKUP_SCHEMA: Final = pa.schema(
    [
        (c.QMGR, pa.string()),
        (c.PUT_SEQ, pa.int64()),
        (c.MESSAGE_ID, pa.binary()),
        (IS_TWICE, pa.bool_()),
    ]
)
"""Keys that a bucket needs looked up: were they routed before? With `IS_TWICE`, they are certain

duplicates, and the bucket needs their whole messages to reject them.
"""
_KEY_WITHIN_QMGR: Final = (c.PUT_SEQ, c.MESSAGE_ID)
_AT: Final = "at"
_ROUTED: Final = pa.schema(
    [("sender", pa.int32()), (c.PUT_SEQ, pa.int64()), (c.MESSAGE_ID, pa.binary())]
)


@dataclass(frozen=True, slots=True)
class SpilledKeys:
    """Message keys in a temporary file.

    Attributes:
        at: the byte at which they begin.
        size: their length in bytes.
        low: their lowest put_seq.
        high: their highest put_seq.
    """

    file: str
    at: int
    size: int
    rows: int
    low: int
    high: int

    @classmethod
    def write(cls, keys: bytes, file: BinaryIO) -> "SpilledKeys":
        """Append a non-empty Arrow stream of message keys to a file, and return its location."""
        put_seq, at = from_ipc(keys)[c.PUT_SEQ].to_numpy(), file.tell()
        file.write(keys)
        return cls(file.name, at, len(keys), len(put_seq), int(put_seq.min()), int(put_seq.max()))

    def read(self) -> pa.Table:
        """Read the (put_seq, message_id) keys back from their temporary file."""
        with Path(self.file).open("rb") as file:
            file.seek(self.at)
            return from_ipc(file.read(self.size))


RoutedKeys = Mapping[str, Sequence[SpilledKeys] | None]
"""The keys that earlier batches routed, by queue manager that asked. None = see `WAS_ROUTED`."""


def routed_keys_by_qmgr(suspects: pa.Table, routed: pa.Table) -> dict[str, bytes]:
    """Return the (put_seq, message_id) of already routed messages as Arrow IPC, by queue manager.

    Args:
        suspects: rows of LOOKUP_SCHEMA.
        routed: the KEY of those that earlier batches have routed.
    """
    names = pc.unique(suspects[c.QMGR]).sort()
    codes = pc.index_in(routed[c.QMGR], names).to_numpy()
    rows = routed.select(_KEY_WITHIN_QMGR).take(pa.array(np.argsort(codes, kind="stable")))
    ends = np.cumsum(np.bincount(codes, minlength=len(names)))
    starts = [0, *ends.tolist()]
    return {
        name: to_ipc(rows.slice(start, end - start).combine_chunks())
        for name, (start, end) in zip(names.to_pylist(), pairwise(starts), strict=True)
    }


class DuplicateFilter:
    """Removes the duplicates from a bucket's batch, one window at a time.

    Attributes:
        is_asking: keys must be looked up before the bucket can be routed.
        rows: how many messages of each block were rejected.
    """

    def __init__(
        self, qmgrs: Sequence[str], highest: Sequence[int], earlier: RoutedKeys | None
    ) -> None:
        """Start with each sender's highest put_seq of earlier batches.

        `earlier` has the routed keys of the senders that requested a lookup. With None, duplicates
        are kept.
        """
        self._is_rejecting = earlier is not None
        earlier = earlier or {}
        self.is_asking = False
        self.rows: Counter[int] = Counter()
        self._qmgrs = pa.array(qmgrs, pa.string())
        self._highest = np.array(highest, dtype=np.int64)
        self._is_looked_up = np.array([x in earlier for x in qmgrs], dtype=np.bool_)
        self._earlier = {at: earlier[x] for at, x in enumerate(qmgrs) if x in earlier}
        self._pending: list[RoutedBlock] = []

    def remove_from(self, window: Window, payloads: Payloads) -> Window:
        """Return sorted messages without the duplicates, which are set aside as rejects.

        A late message causes a request to look it up in earlier batches, if that is not yet done.
        """
        if not self._is_rejecting:
            return window
        late = window.put_seq <= self._highest[window.sender]
        suspects = late | has_tied_neighbour(window)
        if not suspects.any():
            return window
        at = np.flatnonzero(suspects)
        suspected, late = window.taken(at), late[at]
        ids = payloads.lookup_message_ids(suspected)
        asking = late & ~self._is_looked_up[suspected.sender]
        if asking.any():
            self._request_lookup(
                suspected.taken(asking), ids.filter(pa.array(asking)), is_twice=False
            )
        is_duplicate = _is_repeated(suspected, ids)
        if None in self._earlier.values():
            marks = payloads.lookup_columns(suspected, [c.MESSAGE_ID, WAS_ROUTED])
            is_duplicate |= late & marks[WAS_ROUTED].to_numpy()
        is_duplicate[late] |= self._were_routed(suspected.taken(late), ids.filter(pa.array(late)))
        self._reject(suspected.taken(is_duplicate), ids.filter(pa.array(is_duplicate)), payloads)
        is_left = np.ones(len(window.put_seq), dtype=np.bool_)
        is_left[at[is_duplicate]] = False
        return window.taken(is_left)

    def drain(self) -> list[RoutedBlock]:
        """Return and clear the pending output of the duplicate check: rejected messages.

        If some messages must first be looked up in earlier batches, only those requests are
        returned.
        """
        blocks, self._pending = self._pending, []
        return [x for x in blocks if x.kind == KIND_LOOKUP or not self.is_asking]

    def _were_routed(self, window: Window, ids: pa.Array) -> NDArray[np.bool_]:
        """Return whether an earlier batch has routed each message."""
        was_routed = np.zeros(len(ids), dtype=np.bool_)
        routed = self._load_routed_keys(window) if len(ids) else _ROUTED.empty_table()
        if routed.num_rows:
            cells = [pa.array(window.sender), pa.array(window.put_seq), ids]
            keys = pa.Table.from_arrays(cells, schema=_ROUTED)
            numbered = keys.append_column(_AT, pa.array(np.arange(len(ids))))
            both = numbered.join(routed, _ROUTED.names, join_type="left semi", use_threads=False)
            was_routed[both[_AT].to_numpy()] = True
        return was_routed

    def _load_routed_keys(self, window: Window) -> pa.Table:
        """Load the message IDs that earlier batches routed, to check these for duplicates.

        Only the same queue managers and put_seq range are read.
        """
        low, high = int(window.put_seq.min()), int(window.put_seq.max())
        tables = [_ROUTED.empty_table()]
        for sender in np.unique(window.sender).tolist():
            spilled = self._earlier.get(sender) or ()
            for part in (x.read() for x in spilled if x.low <= high and low <= x.high):
                put_seq = part[c.PUT_SEQ].to_numpy()
                tables.append(
                    _with_sender_index(sender, part.filter((put_seq >= low) & (put_seq <= high)))
                )
        return pa.concat_tables(tables)

    def _reject(self, window: Window, ids: pa.Array, payloads: Payloads) -> None:
        """Set duplicate messages aside as rejects; if their contents are missing, request them."""
        for block in np.unique(window.block).tolist():
            of_block = window.block == block
            rows = window.row[of_block]
            rejects = payloads.reject_payload(block, rows)
            if rejects is None:
                self._request_lookup(
                    window.taken(of_block), ids.filter(pa.array(of_block)), is_twice=True
                )
                continue
            self.rows[block] += len(rows)
            split = payloads.spool.blocks[block].split
            self._pending.append(
                RoutedBlock(KIND_REJECTS, len(rows), payload=to_ipc(rejects), split=split)
            )

    def _request_lookup(self, window: Window, ids: pa.Array, *, is_twice: bool) -> None:
        """Record a request to look up suspected duplicate messages before they are routed."""
        self.is_asking = True
        count = len(ids)
        cells = [
            self._qmgrs.take(pa.array(window.sender)),
            pa.array(window.put_seq),
            ids,
            pa.repeat(pa.scalar(is_twice), count),
        ]
        suspects = pa.Table.from_arrays(cells, schema=LOOKUP_SCHEMA)
        self._pending.append(RoutedBlock(KIND_LOOKUP, data=to_ipc(suspects)))


def _with_sender_index(sender: int, keys: pa.Table) -> pa.Table:
    """Add a first column with a queue manager's index to a table of (put_seq, message_id)."""
    senders = pa.repeat(pa.scalar(sender, pa.int32()), keys.num_rows)
    return pa.Table.from_arrays([senders, *keys.columns], schema=_ROUTED)


def _is_repeated(window: Window, ids: pa.Array) -> NDArray[np.bool_]:
    """Return whether each sorted message has the sender, put_seq and ID of the one before it."""
    code = ids.dictionary_encode().indices.to_numpy()
    again = np.zeros(len(code), dtype=np.bool_)
    again[1:] = code[1:] == code[:-1]
    again[1:] &= window.put_seq[1:] == window.put_seq[:-1]
    again[1:] &= window.sender[1:] == window.sender[:-1]
    return again
