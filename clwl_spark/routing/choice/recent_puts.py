"""Reject the duplicates of a stream, which cannot look up what it has routed before.

Each message with an ID brings a hash of what makes it a duplicate (REPEAT_KEY). A bucket keeps the
hashes of its latest messages in Spark's state, next to its senders' states. A checkpoint without
them continues with none.
"""

import json
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray

from clwl_spark.mq.vocabulary import RejectError
from clwl_spark.routing.choice.duplicates import DuplicateFilter
from clwl_spark.routing.results.output import RoutedBlock
from clwl_spark.routing.transport.blocks import (
    KIND_REJECTS,
    OPENED,
    REJECT,
    REPEAT_KEY,
    from_ipc,
    to_ipc,
)
from clwl_spark.routing.transport.window import Payloads, Window, has_tied_neighbour
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import from_epoch_micros

RECENT_PUTS: Final = "\0recent puts"
"""The name of the hashes among a bucket's states. No queue manager can have it."""
OPENED_PARTS: Final = (c.OBJECT_TYPE, c.OBJECT_QMGR, c.OBJECT_NAME)
"""A stream's OPENED has these, joined by @. Only a topic string can contain that, so it is last."""
_HASH: Final = "<i8"


@dataclass
class RecentPuts:
    """The hashes of a bucket's latest messages that have an ID, oldest first."""

    hashes: bytes
    limit: int

    def find_repeats(
        self, window: Window, keys: pa.ChunkedArray, highest: NDArray[np.int64]
    ) -> NDArray[np.bool_]:
        """Flag the duplicates among some sorted messages, and add the others.

        Args:
            keys: their REPEAT_KEY.
            highest: by sender, the highest put_seq of earlier micro-batches.
        """
        has_id = keys.is_valid().to_numpy()
        hashes = keys.fill_null(0).to_numpy()

        tied = np.flatnonzero(has_id & has_tied_neighbour(window))
        _, firsts = np.unique(hashes[tied], return_index=True)
        is_duplicate = np.zeros(len(hashes), np.bool_)
        is_duplicate[np.delete(tied, firsts)] = True
        is_late = has_id & (window.put_seq <= highest[window.sender])
        known = pa.array(np.frombuffer(self.hashes, _HASH))
        # The set is built from the late hashes, which are usually few.
        found = known.filter(pc.is_in(known, pa.array(hashes[is_late])))
        is_duplicate[is_late] |= np.isin(hashes[is_late], found.to_numpy())

        added = hashes[has_id & ~is_duplicate].astype(_HASH)
        self.hashes = (self.hashes + added.tobytes())[-self.limit * added.itemsize :]
        return is_duplicate


class RecentFilter(DuplicateFilter):
    """Removes the messages that repeat one of their micro-batch, or one of the `RecentPuts`."""

    def __init__(self, qmgrs: Sequence[str], highest: Sequence[int], recent: RecentPuts) -> None:
        super().__init__(qmgrs, highest, earlier=None)
        self._recent = recent

    def remove_from(self, window: Window, payloads: Payloads) -> Window:
        """Return sorted messages without the duplicates, which are rejected."""
        keys = payloads.lookup_columns(window, [c.MESSAGE_ID, REPEAT_KEY])[REPEAT_KEY]
        is_duplicate = self._recent.find_repeats(window, keys, self._highest)
        duplicates = window.taken(is_duplicate)
        for block in np.unique(duplicates.block).tolist():
            own = duplicates.taken(duplicates.block == block)
            carried = from_ipc(payloads.spool.payload(block)).take(own.row)
            qmgrs = self._qmgrs.take(own.sender)
            self.rows[block] += len(carried)
            self._pending.append(repeats_block(qmgrs, own.put_seq, own.put_time, carried))
        return window.taken(~is_duplicate)


def repeats_block(
    qmgrs: pa.Array, put_seq: NDArray[np.int64], put_time: NDArray[np.int64], carried: pa.Table
) -> RoutedBlock:
    """Pack a stream's duplicates as rejects, with the columns that they carry."""
    puts = pa.table({c.QMGR: qmgrs, c.PUT_SEQ: put_seq, c.PUT_TIME: put_time}).to_pylist()
    documents = []
    for put, opened in zip(puts, carried[OPENED].to_pylist(), strict=True):
        put[c.PUT_TIME] = from_epoch_micros(put[c.PUT_TIME]).isoformat()
        put[c.ERROR] = RejectError.DUPLICATE.value
        names = zip(OPENED_PARTS, opened.split("@", len(OPENED_PARTS) - 1), strict=True)
        documents.append(json.dumps(put | {name: text or None for name, text in names}))
    rejects = carried.append_column(REJECT, pa.array(documents))
    return RoutedBlock(KIND_REJECTS, len(rejects), payload=to_ipc(rejects))
