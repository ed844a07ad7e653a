"""Find the traced puts that were backed out, and so never became messages."""

from collections import defaultdict
from typing import Final

import numpy as np
import pyarrow as pa

from clwl_spark.mq.traffic.activity import OperationKind
from clwl_spark.traffic.records.operations import KIND, int_column, run_starts
from clwl_spark.traffic.spool import Longs, Mask

_MQPMO_SYNCPOINT: Final = 0x2
_MQRC_BACKED_OUT: Final = 2003


class UnitsOfWork:
    """Follows each connection's uncommitted puts through the slices of a trace.

    Attributes:
        is_backed_out: for each operation. A unit whose end is not in the trace counts as committed.
    """

    def __init__(self, operations: int) -> None:
        self.is_backed_out: Mask = np.zeros(operations, dtype=np.bool_)
        self._uncommitted: dict[int, list[Longs]] = defaultdict(list)

    def advance(self, part: pa.Table, rows: Longs, connections: Longs, is_new: Mask) -> None:
        """Read the next calls. `rows` are their indices in the whole trace."""
        kind = int_column(part, KIND)
        reason = int_column(part, "reasoncode")
        is_put = (kind >= OperationKind.PUT) & (reason == 0)
        is_put &= (int_column(part, "putoptions") & _MQPMO_SYNCPOINT) != 0
        is_commit = kind == OperationKind.COMMIT
        backs_out = (kind == OperationKind.BACK) & (reason == 0)
        backs_out |= is_commit & (reason == _MQRC_BACKED_OUT)
        if not (self._uncommitted or is_put.any()):
            return

        calls = np.flatnonzero(is_new & (is_put | is_commit | backs_out))
        calls = calls[np.argsort(connections[calls], kind="stable")]
        starts = np.flatnonzero(run_starts(connections[calls]))
        for own in np.split(calls, starts)[1:]:
            connection = int(connections[own[0]])
            puts = own[is_put[own]]
            ends = own[~is_put[own]]
            if len(ends):
                for earlier in self._uncommitted.pop(connection, ()):
                    self.is_backed_out[earlier] = backs_out[ends[0]]
                ended = puts[puts < ends[-1]]
                self.is_backed_out[rows[ended]] = backs_out[ends[np.searchsorted(ends, ended)]]
                puts = puts[len(ended) :]
            if len(puts):
                self._uncommitted[connection].append(rows[puts])
