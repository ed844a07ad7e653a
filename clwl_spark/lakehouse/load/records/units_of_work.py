"""Find the traced puts that were backed out, and so never became messages.

A unit of work is a connection's puts under syncpoint, up to its next commit or backout. That call
is the unit's "end". A put is "pending" if the end is not in the same file.
"""

from collections import defaultdict
from typing import Final

import numpy as np
import pyarrow as pa

from clwl_spark.lakehouse.load.records.operations import (
    FILE,
    IS_CONNECTION,
    KIND,
    PLACE,
    SEQUENCE,
    TIME,
    Connections,
    int_column,
    run_starts,
)
from clwl_spark.lakehouse.load.spool import Longs, Mask, scratch_array
from clwl_spark.mq.traffic.activity import OperationKind
from clwl_spark.mq.traffic.records import hash_to_open_id
from clwl_spark.tables.loading import CALL_NUMBER, CALL_SECOND, CONNECTION_ID, IS_BACKED_OUT
from clwl_spark.tables.timestamps import SECOND

_MQPMO_SYNCPOINT: Final = 0x2
_MQRC_BACKED_OUT: Final = 2003


class UnitsOfWork:
    """Follows each connection's uncommitted puts through the slices of a trace.

    Attributes:
        is_backed_out: for each operation. A unit whose end is not in the trace counts as committed.
        is_pending: it is a put whose unit does not end in the same file.
        is_last_end: it is the last of a connection's consecutive commits, or backouts, in a file.
    """

    def __init__(self, operations: int) -> None:
        self.is_backed_out: Mask = np.zeros(operations, dtype=np.bool_)
        self.is_pending: Mask = np.zeros(operations, dtype=np.bool_)
        self.is_last_end: Mask = np.zeros(operations, dtype=np.bool_)
        self._files = scratch_array(operations, np.int32)  # The file index of each put and end.
        # By connection, the rows of the puts whose commit or backout has not been seen yet.
        self._uncommitted: dict[int, list[Longs]] = defaultdict(list)

    def advance(self, part: pa.Table, rows: Longs, connections: Longs, is_new: Mask) -> None:
        """Process the next slice of calls, and decide the puts whose unit of work ends in it.

        `rows` has the calls' indices in the whole trace, `connections` their connection numbers,
        and `is_new` is false for a duplicate.
        """
        kind = int_column(part, KIND)
        has_succeeded = int_column(part, "reasoncode") == 0
        is_in_syncpoint = (int_column(part, "putoptions") & _MQPMO_SYNCPOINT) != 0
        is_put = (kind >= OperationKind.PUT) & has_succeeded & is_in_syncpoint
        backs_out = _backs_out(part)
        is_end = (kind == OperationKind.COMMIT) | backs_out

        # Only puts under syncpoint, and ends, matter. They are grouped by connection, in their
        # order. Each put is pending until its end is found.
        calls = np.flatnonzero(is_new & (is_put | is_end))
        calls = calls[np.argsort(connections[calls], kind="stable")]
        self._files[rows[calls]] = int_column(part, FILE)[calls]
        self.is_pending[rows[calls]] = is_put[calls]

        ends = calls[~is_put[calls]]
        self._mark_last_ends(rows[ends], connections[ends], backs_out[ends])
        # Without puts from this slice or an earlier one, there is nothing to decide.
        if not (self._uncommitted or is_put.any()):
            return

        starts = np.flatnonzero(run_starts(connections[calls]))
        for run in np.split(calls, starts)[1:]:  # The first piece is empty.
            connection = int(connections[run[0]])
            self._follow_connection(connection, rows[run], is_put[run], backs_out[run])

    def _mark_last_ends(self, ends: Longs, connections: Longs, backs_out: Mask) -> None:
        """Set `is_last_end` for the commits and backouts that have to be stored in `unit_ends`.

        A stored put is decided by the next end after it. So if a connection has several commits in
        a row in one file, or several backouts, the last one stands for them all. `ends` has their
        rows in the trace, sorted by connection.
        """
        begins_series = run_starts(connections) | run_starts(self._files[ends])
        begins_series |= run_starts(backs_out.astype(np.int64))
        # An end is the last of its series if the next one begins a series.
        self.is_last_end[ends] = np.roll(begins_series, -1)

    def _follow_connection(
        self, connection: int, rows: Longs, is_put: Mask, backs_out: Mask
    ) -> None:
        """Decide each of a connection's puts by the next commit or backout after it.

        The arrays have the connection's puts and ends in this slice. The puts after its last end
        are remembered for the next slice.
        """
        puts = np.flatnonzero(is_put)
        ends = np.flatnonzero(~is_put)
        if len(ends):
            # The first end decides the puts that earlier slices have left uncommitted.
            first_end = ends[:1]
            for earlier_puts in self._uncommitted.pop(connection, ()):
                self._end(earlier_puts, rows[first_end], backs_out[first_end])
            ended_puts = puts[puts < ends[-1]]
            next_ends = ends[np.searchsorted(ends, ended_puts)]
            self._end(rows[ended_puts], rows[next_ends], backs_out[next_ends])
            puts = puts[len(ended_puts) :]
        if len(puts):
            self._uncommitted[connection].append(rows[puts])

    def _end(self, puts: Longs, ends: Longs, backs_out: Mask) -> None:
        """Record how some puts' units end. A put stays pending if that is in another file.

        `puts` and `ends` are rows in the whole trace. `ends` and `backs_out` have an element for
        each put, or a single one for all of them.
        """
        self.is_backed_out[puts] = backs_out
        self.is_pending[puts] = self._files[puts] != self._files[ends]


def _backs_out(calls: pa.Table) -> Mask:
    """Return a mask of the MQBACKs that succeeded, and the commits that backed out instead."""
    kind = int_column(calls, KIND)
    reason = int_column(calls, "reasoncode")
    backs_out: Mask = (kind == OperationKind.BACK) & (reason == 0)
    backs_out |= (kind == OperationKind.COMMIT) & (reason == _MQRC_BACKED_OUT)
    return backs_out


def call_positions(calls: pa.Table) -> dict[str, Longs]:
    """Return the columns that put the calls of a connection in order, even across files.

    The module `backouts` uses them to find the commit or backout that follows a put.
    """
    connections = Connections()
    codes = connections.codes(calls)
    ids = np.array([hash_to_open_id(*name) for name in connections.names], np.int64)
    # Without a connection ID, sequence numbers restart when a thread connects again, so the time
    # must be compared first. Only whole seconds are used, because commits have no finer times. With
    # an ID, the sequence is enough, and the second is 0.
    seconds = calls[TIME].cast(pa.int64()).fill_null(0).to_numpy() // SECOND
    return {
        CONNECTION_ID: ids[codes],
        CALL_SECOND: np.where(calls[IS_CONNECTION], 0, seconds),
        # `SEQUENCE` numbers a connection's events, and `PLACE` the calls within an event.
        CALL_NUMBER: (int_column(calls, SEQUENCE) << 32) | int_column(calls, PLACE),
    }


def describe_ends(ends: pa.Table) -> pa.Table:
    """Return the columns of `unit_ends` that some commits and backouts supply."""
    return pa.table(
        {**call_positions(ends), "ended_at": ends[TIME], IS_BACKED_OUT: _backs_out(ends)}
    )
