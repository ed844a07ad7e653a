"""Detect the messages of a batch that were routed before.

A message's key is (qmgr, put_seq, message_id). A null message_id equals an empty one, as in the
order of messages (SEMANTICS P25), and differs from any other. A check *by ID* is narrower: it skips
the messages without an ID, and also compares the names that were opened, because an application can
put one message to several queues.

A duplicate has the key of a message in an earlier batch, or earlier in its own batch (C2). The
former is possible only if its put_seq is not above the highest in its sender's state. The bucket
then requests a lookup of such keys, the engine does that once for the batch, and the bucket is
routed again. On the embedded engine, the keys wait in files in between, and a bucket reads only
those of its current window. On Spark, they are joined to the messages.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from itertools import pairwise
from pathlib import Path
from typing import BinaryIO, Final

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray

from clwl_spark.routing.results.output import KIND_LOOKUP, RoutedBlock
from clwl_spark.routing.transport.blocks import (
    KIND_REJECTS,
    NAMES,
    OPENED,
    WAS_ROUTED,
    from_ipc,
    to_ipc,
)
from clwl_spark.routing.transport.window import Payloads, Window, has_tied_neighbour
from clwl_spark.tables import columns as c
from clwl_spark.tables.normalize.spellings import PADDING

KEY: Final = (c.QMGR, c.PUT_SEQ, c.MESSAGE_ID)
IS_TWICE: Final = "is_twice"
LOOKUP_SCHEMA: Final = pa.schema(
    [
        (c.QMGR, pa.string()),
        (c.PUT_SEQ, pa.int64()),
        (c.MESSAGE_ID, pa.binary()),
        (IS_TWICE, pa.bool_()),
    ]
)
"""Keys that a bucket needs looked up in earlier batches.

Those with `IS_TWICE` repeat within the batch, and the bucket needs their whole messages to compare
and reject them.
"""
_KEY_WITHIN_QMGR: Final = (c.PUT_SEQ, c.MESSAGE_ID, OPENED)
_INDEX: Final = "index"
_ROUTED: Final = pa.schema(
    [
        ("sender", pa.int32()),
        (c.PUT_SEQ, pa.int64()),
        (c.MESSAGE_ID, pa.binary()),
        (OPENED, pa.string()),
    ]
)
_NO_ID: Final = r"^[\x00 ]*$"


def opened_names(puts: pa.Table, *, by_id: bool) -> pa.Array:
    """Return the OPENED of some puts. It is blank if the check compares only their keys."""
    if not by_id:
        return pa.repeat("", puts.num_rows)
    names = [pc.utf8_trim(puts[name].cast(pa.string()).fill_null(""), PADDING) for name in NAMES]
    return pc.binary_join_element_wise(*names, "@").combine_chunks()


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
        put_seq = from_ipc(keys)[c.PUT_SEQ].to_numpy()
        offset = file.tell()
        file.write(keys)
        low, high = int(put_seq.min()), int(put_seq.max())
        return cls(file.name, offset, len(keys), len(put_seq), low, high)

    def read(self) -> pa.Table:
        with Path(self.file).open("rb") as file:
            file.seek(self.at)
            return from_ipc(file.read(self.size))


@dataclass(frozen=True, slots=True)
class RoutedKeys:
    """How a bucket checks for duplicates, and what it knows about earlier batches.

    Attributes:
        by_qmgr: the keys that earlier batches routed, for each queue manager that has asked.
        is_joined: Spark joins the answers to the messages instead, as WAS_ROUTED and OPENED.
    """

    by_qmgr: Mapping[str, Sequence[SpilledKeys]] = field(default_factory=dict)
    by_id: bool = False
    is_joined: bool = False


def routed_keys_by_qmgr(suspects: pa.Table, routed: pa.Table) -> dict[str, bytes]:
    """Return the keys of already routed messages as Arrow IPC, by queue manager.

    Args:
        suspects: rows of LOOKUP_SCHEMA.
        routed: the KEY and OPENED of those that earlier batches have routed.
    """
    qmgrs = pc.unique(suspects[c.QMGR]).sort()
    qmgr_index = pc.index_in(routed[c.QMGR], qmgrs).to_numpy()
    by_qmgr = np.argsort(qmgr_index, kind="stable")
    keys = routed.select(_KEY_WITHIN_QMGR).take(pa.array(by_qmgr))

    # A queue manager without duplicates gets an empty table, which shows that it was looked up.
    ends = np.cumsum(np.bincount(qmgr_index, minlength=len(qmgrs)))
    ranges = pairwise([0, *ends.tolist()])
    return {
        qmgr: to_ipc(keys.slice(start, end - start).combine_chunks())
        for qmgr, (start, end) in zip(qmgrs.to_pylist(), ranges, strict=True)
    }


@dataclass(frozen=True, slots=True)
class _Suspects:
    """Messages that may be duplicates, in routing order, with their message IDs."""

    messages: Window
    ids: pa.Array
    opened: pa.Array

    def where(self, flags: NDArray[np.bool_]) -> "_Suspects":
        mask = pa.array(flags)
        return _Suspects(
            self.messages.taken(flags), self.ids.filter(mask), self.opened.filter(mask)
        )

    def keys(self) -> pa.Table:
        """Return the columns of _ROUTED, and each message's position as _INDEX."""
        columns = [self.messages.sender, self.messages.put_seq, self.ids, self.opened]
        keys = pa.Table.from_arrays(columns, schema=_ROUTED)
        return keys.append_column(_INDEX, pa.array(np.arange(keys.num_rows)))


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
        self._earlier = earlier or RoutedKeys()
        self.is_asking = False
        self.rows: Counter[int] = Counter()
        self._qmgrs = pa.array(qmgrs, pa.string())
        self._highest = np.array(highest, dtype=np.int64)
        self._is_looked_up = np.array([qmgr in self._earlier.by_qmgr for qmgr in qmgrs], np.bool_)
        self._pending: list[RoutedBlock] = []

    def remove_from(self, window: Window, payloads: Payloads) -> Window:
        """Return sorted messages without the duplicates, which are rejected.

        A late message causes a request to look it up in earlier batches, if that is not yet done.
        """
        if not self._is_rejecting:
            return window

        # Only these can be duplicates, so only their IDs are read.
        is_late = window.put_seq <= self._highest[window.sender]
        indexes = np.flatnonzero(is_late | has_tied_neighbour(window))
        if not len(indexes):
            return window
        ids = payloads.lookup_message_ids(window.taken(indexes))
        if self._earlier.by_id:
            has_id = pc.invert(pc.match_substring_regex(ids, _NO_ID))
            indexes = indexes[has_id.to_numpy(zero_copy_only=False)]
            ids = ids.filter(has_id)
            if not len(indexes):
                return window
        messages = window.taken(indexes)
        suspects = _Suspects(messages, ids, self._opened(messages, payloads))

        is_duplicate = self._find_duplicates(suspects, is_late[indexes], payloads)
        self._reject(suspects.where(is_duplicate), payloads)
        is_kept = np.ones(len(window.put_seq), dtype=np.bool_)
        is_kept[indexes[is_duplicate]] = False
        return window.taken(is_kept)

    def drain(self) -> list[RoutedBlock]:
        """Return and clear the blocks of rejected duplicates, or only the lookups if any is due."""
        blocks = self._pending
        self._pending = []
        if self.is_asking:
            return [block for block in blocks if block.kind == KIND_LOOKUP]
        return blocks

    def _opened(self, messages: Window, payloads: Payloads) -> pa.Array:
        earlier = self._earlier
        # On Spark, they come with the lookup. Until then, any repeated key asks for one.
        if not earlier.by_id or (earlier.is_joined and not earlier.by_qmgr):
            return pa.repeat("", len(messages.put_seq))
        if earlier.is_joined:
            joined = payloads.lookup_columns(messages, [c.MESSAGE_ID, OPENED])
            return joined[OPENED].cast(pa.string()).combine_chunks()
        return opened_names(payloads.lookup_columns(messages, [c.MESSAGE_ID, *NAMES]), by_id=True)

    def _find_duplicates(
        self, suspects: _Suspects, is_late: NDArray[np.bool_], payloads: Payloads
    ) -> NDArray[np.bool_]:
        """Flag the suspects that repeat a message of this batch, or of an earlier one."""
        needs_lookup = is_late & ~self._is_looked_up[suspects.messages.sender]
        if needs_lookup.any():
            self._request_lookup(suspects.where(needs_lookup), is_twice=False)

        by_key = suspects.keys().group_by(_ROUTED.names, use_threads=False)
        firsts = by_key.aggregate([(_INDEX, "min")])[f"{_INDEX}_min"]
        is_duplicate = np.ones(len(suspects.ids), dtype=np.bool_)
        is_duplicate[firsts.to_numpy()] = False
        if self._earlier.is_joined and self._earlier.by_qmgr:
            marks = payloads.lookup_columns(suspects.messages, [c.MESSAGE_ID, WAS_ROUTED])
            is_duplicate |= is_late & marks[WAS_ROUTED].to_numpy()
        is_duplicate[is_late] |= self._were_routed(suspects.where(is_late))
        return is_duplicate

    def _were_routed(self, suspects: _Suspects) -> NDArray[np.bool_]:
        count = len(suspects.ids)
        was_routed = np.zeros(count, dtype=np.bool_)
        if not count:
            return was_routed
        routed = self._load_routed_keys(suspects.messages)
        if not routed.num_rows:
            return was_routed

        keys = suspects.keys()
        matches = keys.join(routed, _ROUTED.names, join_type="left semi", use_threads=False)
        was_routed[matches[_INDEX].to_numpy()] = True
        return was_routed

    def _load_routed_keys(self, window: Window) -> pa.Table:
        low = int(window.put_seq.min())
        high = int(window.put_seq.max())
        tables = [_ROUTED.empty_table()]
        for sender in np.unique(window.sender).tolist():
            for spilled in self._earlier.by_qmgr.get(self._qmgrs[sender].as_py(), ()):
                if spilled.high < low or high < spilled.low:
                    continue
                keys = spilled.read()
                put_seq = keys[c.PUT_SEQ].to_numpy()
                in_range = keys.filter((low <= put_seq) & (put_seq <= high))
                senders = pa.repeat(pa.scalar(sender, pa.int32()), in_range.num_rows)
                tables.append(pa.table([senders, *in_range.columns], schema=_ROUTED))
        return pa.concat_tables(tables)

    def _reject(self, duplicates: _Suspects, payloads: Payloads) -> None:
        messages = duplicates.messages
        for block in np.unique(messages.block).tolist():
            is_in_block = messages.block == block
            rows = messages.row[is_in_block]
            rejects = payloads.form.read_rejects(payloads.spool.payload(block), rows)
            if rejects is None:
                self._request_lookup(duplicates.where(is_in_block), is_twice=True)
                continue
            self.rows[block] += len(rows)
            split = payloads.spool.blocks[block].split
            self._pending.append(
                RoutedBlock(KIND_REJECTS, len(rows), payload=to_ipc(rejects), split=split)
            )

    def _request_lookup(self, suspects: _Suspects, *, is_twice: bool) -> None:
        """Ask the engine to look up some messages. The bucket is routed again after that."""
        self.is_asking = True
        columns = [
            self._qmgrs.take(pa.array(suspects.messages.sender)),
            pa.array(suspects.messages.put_seq),
            suspects.ids,
            pa.repeat(pa.scalar(is_twice), len(suspects.ids)),
        ]
        keys = pa.Table.from_arrays(columns, schema=LOOKUP_SCHEMA)
        self._pending.append(RoutedBlock(KIND_LOOKUP, data=to_ipc(keys)))
