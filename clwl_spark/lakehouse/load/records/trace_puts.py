"""Derive messages and their destinations from activity trace.

An MQPUT takes its object and bind option from the MQOPEN of its handle and connection. An MQPUT1
has both itself. The operations are scanned once, and only the open handles are kept in memory.

An operation is referred to by its row in the whole trace; -1 means none. An "attempt" is a put, or
a failed MQOPEN for output.

`BY_SENDER` and `BY_CLUSTER` mean that a sending channel or a cluster receiver made the call.
`INBOUND` names the receiving channel that made it, and is null for any other caller.

Source: IBM MQ documentation, "Application activity trace message reference"; MQOO_*, MQPMO_*.
"""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final, NamedTuple

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray

from clwl_spark.lakehouse.load.records.operations import (
    APPLICATION,
    BY_CLUSTER,
    BY_SENDER,
    CONNECTION,
    CONTEXT,
    FILE,
    INBOUND,
    IS_EXACT,
    KIND,
    LINE,
    MQOO_OUTPUT,
    QMGR,
    TIME,
    Connections,
    event_order,
    failed_opens,
    find_duplicate_operations,
    int_column,
    run_ends,
    run_starts,
)
from clwl_spark.lakehouse.load.records.operations import OPENED_AT as OPEN_TIME_TEXT
from clwl_spark.lakehouse.load.records.operations import SCHEMA as OPERATIONS_SCHEMA
from clwl_spark.lakehouse.load.records.units_of_work import (
    UnitsOfWork,
    call_positions,
    describe_ends,
)
from clwl_spark.lakehouse.load.spool import (
    Gatherer,
    Longs,
    Mask,
    TableSpool,
    duplicate_values,
    in_schema,
    index_slices,
    scratch_array,
    table_slices,
    with_columns,
)
from clwl_spark.mq.traffic.activity import OperationKind
from clwl_spark.mq.traffic.records import REPLY_TYPES, hash_to_open_id
from clwl_spark.mq.vocabulary import Bind, ObjectType, Reach, Via
from clwl_spark.snapshots.table_source import column_tuples
from clwl_spark.tables import (
    MESSAGES,
    OBSERVED_ROUTES,
    OPEN_HANDLES,
    PENDING_PUTS,
    UNIT_ENDS,
    Table,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import CONNECTION_ID, HANDLE_ID, IS_BACKED_OUT, OPENED_AT, RESOLVED
from clwl_spark.tables.normalize.spellings import OF_PUT1

_NONE: Final = -1
_COLUMNS: Final = (
    KIND, QMGR, CONNECTION, TIME, "hobj", "reasoncode", "openoptions", "putoptions", FILE,
)  # fmt: skip
_HANDLE_KEY: Final = (QMGR, CONNECTION, "hobj")


@dataclass(frozen=True, slots=True)
class ActivityRows:
    """The messages and observed routes that activity trace produces.

    Attributes:
        messages: rows of `messages` without put_seq, in the order of the operations.
        routes: rows of `observed_routes` without put_seq.
        message_of: for each route, its row in `messages`; -1 = none.
        messages_of: for each file, its number of messages.
        routes_of: for each file, its number of routes.
        is_exact: for each message, its time has microsecond precision.
        is_exact_route: the same for each route. A failed MQOPEN has the best time that it can.
        refused: (file, line, text, reason) of the rejected puts.
        repeated: for each file, its number of duplicate puts.
        backed_out: for each file, its number of puts that were backed out.
        units: the rows of `pending_puts` and `unit_ends`, by table, with FILE.
        opens: rows of `open_handles`.
        unopened_handles: the open_ids of the puts whose MQOPEN is not in the trace.
        unopened: MQPUTs whose MQOPEN options, and so whose bind option, are unknown.
        set_back: by queue manager, puts that are earlier than the one before in their connection.
    """

    messages: pa.Table
    routes: pa.Table
    message_of: Longs
    messages_of: Longs
    routes_of: Longs
    is_exact: Mask
    is_exact_route: Mask
    refused: list[tuple[int, int, str, str]]
    repeated: Longs
    opens: pa.Table
    unopened_handles: list[int]
    unopened: int
    backed_out: Longs
    units: Mapping[str, pa.Table]
    set_back: Counter[str]


def derive_traced_puts(operations: pa.Table, files: Sequence[str]) -> ActivityRows:
    """Derive messages and their actual destinations from the MQI calls in activity trace.

    `files` has the names of the files, in the order of their index.

    Grain: messages: one row per put that succeeded; routes: one row per put that failed, or whose
    destination the trace shows.
    """
    handles = match_puts_to_opens(operations)
    collector = _TraceCollector(handles, operations, files)
    for start, part in table_slices(operations):
        collector.add(start, part)
    return collector.result()


@dataclass(frozen=True, slots=True)
class Handles:
    """How the operations of a trace relate to each other. Arrays have one entry per operation.

    Attributes:
        is_duplicate: it repeats an earlier operation.
        opened: for a put, the row of its handle's MQOPEN; -1 = the trace has none.
        ids: for an MQOPEN that has puts or is left open, its open_id.
        set_back: by queue manager, puts that are earlier than the one before in their connection.
        left_open: the rows of the MQOPENs that no MQCLOSE follows.
    """

    is_duplicate: Mask
    opened: Longs
    ids: Longs
    set_back: Counter[str]
    left_open: Longs
    units: UnitsOfWork


def match_puts_to_opens(operations: pa.Table) -> Handles:
    """Find the MQOPEN of each MQPUT's handle in activity trace, and flag duplicate calls."""
    connections = Connections()
    is_duplicate, is_ordered = find_duplicate_operations(operations, connections)
    walk = _HandleWalk(connections, is_duplicate)
    for calls, rows in _slices_in_call_order(operations, is_ordered=is_ordered):
        walk.advance(calls, rows)

    # The queue managers are reported in the order of the trace, however it was sliced.
    qmgrs = dict.fromkeys(qmgr or "" for qmgr, _ in connections.names)
    set_back = Counter({qmgr: walk.set_back[qmgr] for qmgr in qmgrs if qmgr in walk.set_back})
    left_open = walk.left_open()
    return Handles(
        is_duplicate=is_duplicate,
        opened=walk.opened,
        ids=_assign_open_ids(operations, walk.opened, left_open),
        set_back=set_back,
        left_open=left_open,
        units=walk.units,
    )


def _slices_in_call_order(
    operations: pa.Table, *, is_ordered: bool
) -> Iterator[tuple[pa.Table, Longs]]:
    """Yield slices of the calls with their rows, in the order in which each connection made them.

    The calls are sorted first, unless the files are in that order already (`is_ordered`).
    """
    calls = operations.select(_COLUMNS)
    if is_ordered:
        for start, part in table_slices(calls):
            yield part, np.arange(start, start + part.num_rows)
        return
    sequence = event_order(operations)
    order: Longs = scratch_array(len(sequence))
    order[:] = np.argsort(sequence, kind="stable")
    source = Gatherer(calls)
    for positions in index_slices(len(order)):
        rows = order[positions]
        yield source.take(rows), rows


class _HandleWalk:
    """Tracks the open handles while it scans each connection's operations in order."""

    def __init__(self, connections: Connections, is_duplicate: Mask) -> None:
        self.opened: Longs = scratch_array(len(is_duplicate))
        self.set_back: Counter[str] = Counter()
        self.units = UnitsOfWork(len(is_duplicate))
        self._is_duplicate = is_duplicate
        self._connections = connections
        self._open_at: dict[int, int] = {}  # The row of each open handle's MQOPEN.
        self._last_time: dict[int, int] = {}  # The time of each connection's last put so far.

    def advance(self, part: pa.Table, rows: Longs) -> None:
        """Record the MQOPEN of each MQPUT in the next slice of an activity trace.

        Puts whose time goes backwards are also counted. `part` has one chunk, and `rows` are its
        indices among all calls.
        """
        connection = self._connections.codes(part)
        is_new = ~self._is_duplicate[rows]
        # The same scan also decides which puts were committed or backed out.
        self.units.advance(part, rows, connection, is_new)

        kind = int_column(part, KIND)
        has_opened = (kind == OperationKind.OPEN) & (int_column(part, "reasoncode") == 0)
        changes_handle = is_new & (has_opened | (kind == OperationKind.CLOSE))
        # An Hobj is unique only within its connection.
        handle = (connection << 32) | (int_column(part, "hobj", _NONE) & 0xFFFF_FFFF)
        open_rows = self._find_open_rows(handle, np.where(changes_handle, kind, _NONE), rows)
        self.opened[rows] = np.where(is_new & (kind == OperationKind.PUT), open_rows, _NONE)

        # A time that goes backwards within a connection suggests that the clock was set back.
        is_attempt = is_new & put_attempts(part)
        time = pc.fill_null(part[TIME].cast(pa.int64()), 0).to_numpy()
        if is_attempt.any():
            self._count_clock_setbacks(connection[is_attempt], time[is_attempt])

    def left_open(self) -> Longs:
        return np.array(sorted(self._open_at.values()), np.int64)

    def _find_open_rows(self, handle: Longs, change: Longs, rows: Longs) -> Longs:
        """Return the row of the MQOPEN that opened each traced call's handle; -1 if unknown.

        Args:
            change: OPEN or CLOSE for a call that opens or closes its handle, and otherwise -1.
        """
        # After this, the calls of each handle form a run, in their original order.
        order = np.argsort(handle, kind="stable")
        handle = handle[order]
        change = change[order]
        rows = rows[order]
        starts = np.flatnonzero(run_starts(handle))
        ends = run_ends(starts, len(order))
        sizes = ends - starts + 1
        handles = handle[starts].tolist()

        # The latest change up to each call decides, if it is in the same run.
        change_positions = np.where(change != _NONE, np.arange(len(order)), _NONE)
        latest = np.maximum.accumulate(change_positions)
        is_in_run = latest >= np.repeat(starts, sizes)
        latest = np.maximum(latest, 0)
        from_this_slice = np.where(change[latest] == OperationKind.OPEN, rows[latest], _NONE)

        # Otherwise the handle is as the earlier slices have left it.
        earlier_opens = np.array([self._open_at.get(key, _NONE) for key in handles], dtype=np.int64)
        open_rows = np.where(is_in_run, from_this_slice, np.repeat(earlier_opens, sizes))
        # Remember each open handle's MQOPEN for later slices, and forget the closed handles.
        for key, row in zip(handles, open_rows[ends].tolist(), strict=True):
            if row == _NONE:
                self._open_at.pop(key, None)
            else:
                self._open_at[key] = row

        in_original_order = np.empty_like(open_rows)
        in_original_order[order] = open_rows
        return in_original_order

    def _count_clock_setbacks(self, connection: Longs, time: Longs) -> None:
        order = np.argsort(connection, kind="stable")
        connection = connection[order]
        time = time[order]
        starts = np.flatnonzero(run_starts(connection))
        codes = connection[starts].tolist()

        is_set_back = np.zeros(len(connection), dtype=np.bool_)
        is_set_back[1:] = np.diff(time) < 0
        # A connection's first put in this slice follows its last one in an earlier slice, if any.
        first_times = time[starts]
        previous_times = list(map(self._last_time.get, codes, first_times.tolist()))
        is_set_back[starts] = first_times < np.array(previous_times, dtype=np.int64)
        last_times = time[run_ends(starts, len(connection))]
        self._last_time.update(zip(codes, last_times.tolist(), strict=True))

        affected, counts = np.unique(connection[is_set_back], return_counts=True)
        names = self._connections.names
        for code, count in zip(affected, counts, strict=True):
            qmgr, _ = names[code]
            self.set_back[qmgr or ""] += int(count)


def put_attempts(operations: pa.Table) -> Mask:
    """Return a mask of the traced calls that are puts, or failed MQOPENs for output.

    A failed MQOPEN without a time is left out.
    """
    kind = int_column(operations, KIND)
    failed = failed_opens(operations) & operations[TIME].is_valid().to_numpy()
    is_attempt: Mask = failed | (kind >= OperationKind.PUT)
    return is_attempt


def _assign_open_ids(operations: pa.Table, opened: Longs, left_open: Longs) -> Longs:
    """Derive an open_id for each MQOPEN that has puts, or that is left open.

    The ID is a hash of the connection, handle and time. The result has an element for every
    operation, which is 0 for all the others.
    """
    # An MQOPEN needs an ID if a put uses it, or if it is still open, because a later trace may have
    # its puts.
    is_used = np.zeros(len(opened), dtype=np.bool_)
    is_used[left_open] = True
    for positions in index_slices(len(opened)):
        open_rows = opened[positions]
        is_used[open_rows[open_rows >= 0]] = True

    # Hash the MQOPENs slice by slice. `used_ids` collects the same IDs, to find any that repeat.
    ids: Longs = scratch_array(len(opened))
    used_ids: Longs = scratch_array(int(np.count_nonzero(is_used)))
    used_count = 0
    keys = operations.select((*_HANDLE_KEY, OPEN_TIME_TEXT))
    for start, part in table_slices(keys):
        rows = np.flatnonzero(is_used[start : start + part.num_rows])
        # 0 stands for the first MQOPEN with this key. There is rarely a second one.
        part_ids = [hash_to_open_id(*key, 0) for key in row_tuples(part, rows)]
        ids[start + rows] = part_ids
        used_ids[used_count : used_count + len(rows)] = part_ids
        used_count += len(rows)

    used_ids.sort()
    shared_ids = duplicate_values(used_ids)
    if len(shared_ids):
        _separate_equal_opens(keys, ids, is_used, shared_ids)
    return ids


def _separate_equal_opens(keys: pa.Table, ids: Longs, is_used: Mask, shared_ids: Longs) -> None:
    """Give distinct IDs to MQOPENs that have the same connection, handle and time.

    `ids` is changed in place. `is_used` marks the MQOPENs that have an ID, and `shared_ids` are the
    IDs that several of them have.
    """
    occurrences: Counter[tuple[Any, ...]] = Counter()
    for start, part in table_slices(keys):
        positions = slice(start, start + part.num_rows)
        rows = np.flatnonzero(is_used[positions] & np.isin(ids[positions], shared_ids))
        for row, key in zip(rows.tolist(), row_tuples(part, rows), strict=True):
            ids[start + row] = hash_to_open_id(*key, occurrences[key])
            occurrences[key] += 1


def row_tuples(operations: pa.Table, rows: NDArray[np.int64]) -> list[tuple[Any, ...]]:
    return column_tuples(operations.take(pa.array(rows)), *operations.column_names)


def ids_without_open(operations: pa.Table, rows: Longs) -> list[int]:
    """Derive an open_id from connection and handle, for traced puts whose MQOPEN is missing."""
    keys = row_tuples(operations.select(_HANDLE_KEY), rows)
    ids = {key: hash_to_open_id(*key) for key in set(keys)}
    return [ids[key] for key in keys]


SCHEMA: Final = OPERATIONS_SCHEMA.append(pa.field(FILE, pa.int32()))

_TOPICS: Final = ("Topic", "MQOT_TOPIC", "TOPIC", "8")
_MQOO_BIND_ON_OPEN: Final = 0x4000
_MQOO_BIND_NOT_FIXED: Final = 0x8000
_MQOO_BIND_ON_GROUP: Final = 0x40_0000
_BINDS: Final = (
    (_MQOO_BIND_ON_OPEN, Bind.ON_OPEN),
    (_MQOO_BIND_NOT_FIXED, Bind.NOT_FIXED),
    (_MQOO_BIND_ON_GROUP, Bind.ON_GROUP),
)
"""If several of these options are set, the last one counts."""
_MQPMO_LOGICAL_ORDER: Final = 0x8000
_MQPMO_SCOPE_QMGR: Final = 0x400_0000


class _TraceCollector:
    """Collects messages and routes from one slice of operations at a time."""

    def __init__(self, handles: Handles, operations: pa.Table, files: Sequence[str]) -> None:
        """Start with empty results, most of which become the `ActivityRows` field of their name.

        The arrays by message or route have room for every operation, and `result` shortens them.
        """
        self._handles = handles
        self._opens = Gatherer(operations.select(_OPEN_COLUMNS))
        self._file_names = pa.array(files, pa.string())
        self._messages = TableSpool(MESSAGES.arrow(MESSAGES.names))
        self._routes = TableSpool(OBSERVED_ROUTES.arrow(OBSERVED_ROUTES.names))
        self._message_of = scratch_array(operations.num_rows)
        self._messages_of = np.zeros(len(files), dtype=np.int64)
        self._routes_of = np.zeros(len(files), dtype=np.int64)
        self._repeated = np.zeros(len(files), dtype=np.int64)
        self._is_exact = np.zeros(operations.num_rows, dtype=np.bool_)
        self._is_exact_route = np.zeros(operations.num_rows, dtype=np.bool_)
        self._refused: list[tuple[int, int, str, str]] = []
        self._unopened = 0
        self._backed_out = np.zeros(len(files), dtype=np.int64)
        self._units = {
            table.name: TableSpool(table.arrow(table.names).append(SCHEMA.field(FILE)))
            for table in (PENDING_PUTS, UNIT_ENDS)
        }
        self._unopened_handles: set[int] = set()
        self._left_open = Gatherer(operations).take(handles.left_open)

    def add(self, start: int, part: pa.Table) -> None:
        """Collect the puts and destinations in a slice of activity trace, except duplicates.

        `start` is the row of the slice's first operation in the whole trace.
        """
        positions = slice(start, start + part.num_rows)
        is_duplicate = self._handles.is_duplicate[positions]
        is_backed_out = self._handles.units.is_backed_out[positions]
        is_put = int_column(part, KIND) >= OperationKind.PUT
        file = int_column(part, FILE)
        self._repeated += self._count_by_file(file[is_duplicate & is_put])
        self._backed_out += self._count_by_file(file[is_backed_out])

        # A put that was backed out never became a message.
        attempts = np.flatnonzero(~is_duplicate & ~is_backed_out & put_attempts(part))
        if len(attempts):
            self._add_attempts(part.take(pa.array(attempts)), start + attempts)
        self._add_units(start, part)

    def _add_units(self, start: int, part: pa.Table) -> None:
        """Collect a slice's rows for `pending_puts` and `unit_ends`.

        Those are the puts that were backed out or are not committed in their own file, and the
        commits and backouts that can decide the puts of another file.
        """
        units = self._handles.units
        positions = slice(start, start + part.num_rows)
        is_uncommitted = units.is_pending[positions] | units.is_backed_out[positions]
        # A sending channel's puts are not messages, so they need not be withdrawn later.
        uncommitted = np.flatnonzero(is_uncommitted & ~part[BY_SENDER].to_numpy())
        if len(uncommitted):
            self._add_pending_puts(part.take(uncommitted), start + uncommitted)

        # Of a connection's consecutive commits, or backouts, only the last needs to be stored.
        is_last_end = units.is_last_end[positions]
        if is_last_end.any():
            ends = part.filter(is_last_end)
            stored = as_rows_of(UNIT_ENDS, describe_ends(ends))
            self._units[UNIT_ENDS.name].write(stored.append_column(FILE, ends[FILE]))

    def _add_pending_puts(self, puts: pa.Table, numbers: Longs) -> None:
        """Convert uncommitted puts to `pending_puts`. `numbers` are their rows in the trace."""
        units = self._handles.units
        rows, _ = self._with_opens(puts, numbers)
        state = {IS_BACKED_OUT: units.is_backed_out[numbers], **call_positions(puts)}
        # A put whose unit of work ended in its own file is stored without its connection ID, so
        # that no commit in another file can decide it again.
        is_decided = ~units.is_pending[numbers]
        state[CONNECTION_ID] = pa.array(state[CONNECTION_ID], mask=is_decided)

        rows = with_columns(self._with_source(rows), state)
        # A put without an object name cannot be a message, so there is nothing to withdraw later.
        rows = rows.filter(rows[c.OBJECT_NAME].is_valid())
        stored = as_rows_of(PENDING_PUTS, rows)
        self._units[PENDING_PUTS.name].write(stored.append_column(FILE, rows[FILE]))

    def _with_opens(self, puts: pa.Table, numbers: Longs) -> tuple[pa.Table, pa.Table]:
        """Combine some puts with their MQOPENs; return the combined rows, and the MQOPENs.

        `numbers` has the puts' rows in the trace. An MQOPEN of another object is treated as
        unknown.
        """
        opened = self._handles.opened[numbers]
        opens = self._fetch_opens(opened)
        is_stale = _has_stale_open(puts, opens)
        if is_stale.any():
            opened = np.where(is_stale, _NONE, opened)
            opens = self._fetch_opens(opened)
        return _combine_puts_and_opens(puts, opens, self._open_ids(puts, opened)), opens

    def _add_attempts(self, puts: pa.Table, numbers: Longs) -> None:
        """Convert traced puts and failed MQOPENs to rows of `messages` and `observed_routes`.

        `numbers` are their rows in the whole trace.
        """
        rows, opens = self._with_opens(puts, numbers)
        has_name = _is_not_null(rows[c.OBJECT_NAME])
        has_succeeded = int_column(puts, "reasoncode") == 0
        # What a sender channel puts is a record of an existing message, and not a new message.
        by_sender = puts[BY_SENDER].to_numpy()
        is_message = has_name & has_succeeded & ~by_sender
        has_destination = _is_not_null(rows[RESOLVED]) | _is_not_null(rows[c.DEST_QMGR])
        is_route = has_name & (~has_succeeded | has_destination | by_sender)
        # A failed MQOPEN never has microseconds, so its time counts as the best that there is.
        is_exact = puts[IS_EXACT].to_numpy() | failed_opens(puts)
        self._write(rows, is_message, is_route, is_exact)

        file = int_column(puts, FILE)
        self._messages_of += self._count_by_file(file[is_message])
        self._routes_of += self._count_by_file(file[is_route])

        nameless = puts.select((FILE, LINE, "hobj")).filter(pa.array(~has_name))
        self._refused += _reject_nameless_puts(nameless)

        # Count the applications' MQPUTs whose bind option is unknown, because their MQOPEN is
        # missing.
        is_put = int_column(puts, KIND) == OperationKind.PUT
        is_by_application = ~_is_not_null(puts[INBOUND])
        lacks_open = is_put & is_by_application & ~_is_not_null(opens["openoptions"])
        self._unopened += int(np.count_nonzero(lacks_open & has_name))

    def _write(self, rows: pa.Table, is_message: Mask, is_route: Mask, is_exact: Mask) -> None:
        first_message = self._messages.rows
        self._messages.write(as_messages(slice_or_filter(rows, is_message)))
        self._is_exact[first_message : self._messages.rows] = is_exact[is_message]

        first_route = self._routes.rows
        routes = self._with_source(slice_or_filter(rows, is_route))
        self._routes.write(as_rows_of(OBSERVED_ROUTES, routes))
        new_routes = slice(first_route, self._routes.rows)
        self._is_exact_route[new_routes] = is_exact[is_route]

        # Each row's index in `messages`, or -1 if it is not a message, as for a failed put.
        message_number = np.where(is_message, first_message + np.cumsum(is_message) - 1, _NONE)
        self._message_of[new_routes] = message_number[is_route]

    def _count_by_file(self, files: Longs) -> Longs:
        return np.bincount(files, minlength=len(self._file_names)).astype(np.int64)

    def _fetch_opens(self, opened: Longs) -> pa.Table:
        """Return the traced MQOPEN at each of these row indices, and a null row for -1."""
        is_known = opened >= 0
        # Many puts share an MQOPEN, so each is fetched once and then repeated.
        distinct, index_among_distinct = np.unique(opened[is_known], return_inverse=True)
        indices = np.zeros(len(opened), dtype=np.int64)
        indices[is_known] = index_among_distinct
        return self._opens.take(distinct).take(pa.array(indices, mask=~is_known))

    def _open_ids(self, puts: pa.Table, opened: Longs) -> pa.Array:
        """Return the ID of each traced MQPUT's open handle, and null for other calls.

        `opened` has the row of each put's MQOPEN. If that is -1, the ID is derived from the handle,
        and is also noted in `_unopened_handles`.
        """
        ids = np.where(opened >= 0, self._handles.ids[opened], 0)
        is_put = int_column(puts, KIND) == OperationKind.PUT
        without_open = np.flatnonzero(is_put & (opened < 0))
        ids[without_open] = ids_without_open(puts, without_open)
        self._unopened_handles.update(ids[without_open].tolist())
        return pa.array(ids, mask=~is_put)

    def _with_source(self, rows: pa.Table) -> pa.Table:
        names = self._file_names.take(rows[FILE].combine_chunks())
        lines = rows[LINE].combine_chunks().cast(pa.string())
        return rows.append_column(c.SOURCE, pc.binary_join_element_wise(names, lines, ":"))

    def result(self) -> ActivityRows:
        messages = self._messages.table()
        routes = self._routes.table()
        return ActivityRows(
            messages=messages,
            routes=routes,
            message_of=self._message_of[: routes.num_rows],
            messages_of=self._messages_of,
            routes_of=self._routes_of,
            is_exact=self._is_exact[: messages.num_rows],
            is_exact_route=self._is_exact_route[: routes.num_rows],
            refused=self._refused,
            repeated=self._repeated,
            opens=_as_open_handles(self._left_open, self._handles.ids[self._handles.left_open]),
            backed_out=self._backed_out,
            units={name: spool.table() for name, spool in self._units.items()},
            unopened_handles=sorted(self._unopened_handles),
            unopened=self._unopened,
            set_back=self._handles.set_back,
        )


def _as_open_handles(opens: pa.Table, open_ids: Longs) -> pa.Table:
    """Convert the MQOPENs that a trace leaves open to rows of `open_handles`.

    Only those for output are kept.
    """
    opens = opens.append_column(c.OPEN_ID, pa.array(open_ids))
    opens = opens.filter(_has_option(opens["openoptions"], MQOO_OUTPUT))
    # A later put that lacks its MQOPEN finds it by this ID.
    handle_ids = ids_without_open(opens, np.arange(len(opens)))

    # A handle has the columns that a put with it would get, so each MQOPEN stands in for a put.
    puts = with_columns(opens, {KIND: np.full(len(opens), OperationKind.PUT.value)})
    rows = _combine_puts_and_opens(puts, opens, opens[c.OPEN_ID])
    rows = with_columns(rows, {HANDLE_ID: handle_ids, OPENED_AT: opens[TIME]})
    schema = OPEN_HANDLES.arrow(OPEN_HANDLES.names)
    # A handle whose time or object is unknown cannot explain a later put, so it is dropped.
    return rows.select(schema.names).cast(schema).drop_null()


def slice_or_filter(table: pa.Table, mask: Mask) -> pa.Table:
    """Return the rows that a mask selects, without a copy if they are consecutive."""
    rows = np.flatnonzero(mask)
    if len(rows) and rows[-1] - rows[0] + 1 == len(rows):
        return table.slice(rows[0], len(rows))
    return table.filter(pa.array(mask))


def _is_not_null(column: pa.ChunkedArray) -> Mask:
    is_valid: Mask = column.is_valid().to_numpy()
    return is_valid


def _has_stale_open(puts: pa.Table, opens: pa.Table) -> Mask:
    """Return a mask of the puts that name a different object than their MQOPEN does.

    The handle was then reused, and the trace lacks its later MQOPEN.
    """
    put_name = _string_column(puts, "objectname")
    differs = _is_not_null(put_name) & _is_not_null(opens["objectname"])
    # A put can show the name that was opened or one that it resolved to, so all must differ.
    for name in ("objectname", "resolvedqname", "resolvedlocalqname"):
        if differs.any():
            is_other_name = pc.not_equal(put_name, _string_column(opens, name))
            differs &= pc.fill_null(is_other_name, True).to_numpy()
    return differs


def _combine_puts_and_opens(puts: pa.Table, opens: pa.Table, open_ids: pa.Array) -> pa.Table:
    """Build the columns of `messages` and `observed_routes` from each put and its MQOPEN.

    Grain: one row per put. Its row in `opens` is null if the MQOPEN is unknown.
    """
    is_topic = pc.or_kleene(_is_topic(opens), _is_topic(puts))
    # A topic is named by its resolved string, or else by the string or the object that was opened.
    topic = pc.coalesce(*(_from_open_or_put(opens, puts, name) for name in _TOPIC_NAMES))
    queue = _from_open_or_put(opens, puts, "objectname")
    destination = _recorded_destination(puts, opens)
    put_options = int_column(puts, "putoptions")
    is_qmgr_scope = pa.array((put_options & _MQPMO_SCOPE_QMGR) != 0)
    states_persistence = pc.is_in(puts["persistence"], pa.array([0, 1], pa.int32()))
    columns = {
        c.QMGR: _string_column(puts, QMGR),
        c.PUT_SEQ: pa.nulls(len(puts), pa.int64()),
        c.MESSAGE_ID: puts["msgid"],
        c.PUT_TIME: puts[TIME],
        c.OBJECT_TYPE: pc.if_else(is_topic, ObjectType.TOPIC.value, ObjectType.QUEUE.value),
        c.OBJECT_NAME: pc.if_else(is_topic, topic, queue),
        c.OBJECT_QMGR: _object_qmgr(puts, opens, queue, destination),
        c.BIND: _bind_option(puts, opens["openoptions"]),
        c.OPEN_ID: open_ids,
        c.GROUP_ID: puts["groupid"],
        c.LOGICAL_ORDER: pa.array((put_options & _MQPMO_LOGICAL_ORDER) != 0),
        c.VIA: pc.if_else(puts[BY_CLUSTER], Via.CLUSTER.value, Via.LOCAL.value),
        c.PERSISTENT: pc.if_else(states_persistence, pc.equal(puts["persistence"], 1), None),
        c.MSG_LENGTH: puts["msglength"],
        c.SCOPE: pc.if_else(is_qmgr_scope, Reach.QMGR.value, None),
        c.REASON: pc.fill_null(puts["reasoncode"], 0),
        # The destination is needed under two sets of names: for `observed_routes`, and as the
        # `recorded_` columns of `messages`.
        RESOLVED: destination.queue,
        c.DEST_QMGR: destination.qmgr,
        c.CHANNEL: pa.nulls(len(puts), pa.string()),
        c.XMITQ: destination.xmitq,
        c.RECORDED_QMGR: destination.qmgr,
        c.RECORDED_OBJECT: destination.queue,
        c.RECORDED_XMITQ: destination.xmitq,
        c.RECORDED_CONTEXT: puts[CONTEXT],
        # A blank, unlike null, says that a channel made the put, without naming a receiver.
        c.INBOUND_CHANNEL: pc.if_else(puts[BY_SENDER], "", _string_column(puts, INBOUND)),
        c.APPLICATION: _string_column(puts, APPLICATION),
        FILE: puts[FILE],
        LINE: puts[LINE],
    }
    return pa.table(columns)


def _from_open_or_put(opens: pa.Table, puts: pa.Table, name: str) -> pa.ChunkedArray:
    return pc.coalesce(_string_column(opens, name), _string_column(puts, name))


class _Destination(NamedTuple):
    """Where MQ sent each put. A value is null if the trace does not show it."""

    qmgr: pa.ChunkedArray
    queue: pa.ChunkedArray
    xmitq: pa.ChunkedArray


def _recorded_destination(puts: pa.Table, opens: pa.Table) -> _Destination:
    """Return where MQ sent each put, from the names that the put or its MQOPEN resolved."""
    # The names that an MQOPEN has resolved hold for its puts only if it binds on open.
    binds_on_open = _has_option(opens["openoptions"], _MQOO_BIND_ON_OPEN)

    def resolved(name: str) -> pa.ChunkedArray:
        of_open = pc.if_else(binds_on_open, _string_column(opens, name), None)
        return pc.coalesce(_string_column(puts, name), of_open)

    qmgr = pc.coalesce(resolved("resolvedqmgr"), resolved("remoteqmgr"))
    queue = resolved("resolvedqname")
    local_queue = resolved("resolvedlocalqname")
    # If the message leaves the queue manager, the local queue that took it is its transmission
    # queue.
    is_remote = pc.not_equal(qmgr, _string_column(puts, QMGR))
    is_xmitq = pc.and_(is_remote, pc.not_equal(local_queue, queue))
    return _Destination(qmgr, queue, pc.if_else(is_xmitq, local_queue, None))


def _object_qmgr(
    puts: pa.Table, opens: pa.Table, queue: pa.ChunkedArray, destination: _Destination
) -> pa.ChunkedArray:
    """Return each put's ObjectQMgrName, which is blank if it names none.

    It comes from the MQOPEN, or else from the put. If the trace lacks the MQOPEN of a reply, the
    name is inferred: a reply names its target, so it is the queue manager that the reply went to.
    That does not hold if the queue name resolved to another one, because a queue definition then
    chose the destination.
    """
    is_put = pc.equal(puts[KIND], OperationKind.PUT.value)
    lacks_open = pc.and_(is_put, opens["openoptions"].is_null())
    is_reply = pc.is_in(_string_column(puts, "msgtype"), pa.array(REPLY_TYPES))
    keeps_name = pc.equal(queue, destination.queue)
    is_addressed = pc.and_(pc.and_(lacks_open, is_reply), keeps_name)
    inferred = pc.if_else(is_addressed, destination.qmgr, None)
    return pc.coalesce(_from_open_or_put(opens, puts, "objectqmgr"), inferred, "")


_OPEN_COLUMNS: Final = (
    "openoptions", "objecttype", "objectname", "objectqmgr", "objectstring", "resolvedobjectstring",
    "resolvedqname", "resolvedqmgr", "resolvedlocalqname", "remoteqmgr",
)  # fmt: skip
_TOPIC_NAMES: Final = ("resolvedobjectstring", "objectstring", "objectname")


def _string_column(table: pa.Table, name: str) -> pa.ChunkedArray:
    return table[name].cast(pa.string())


def _is_topic(operations: pa.Table) -> pa.ChunkedArray:
    return pc.is_in(_string_column(operations, "objecttype"), pa.array(_TOPICS))


def _has_option(options: pa.ChunkedArray, flag: int) -> pa.ChunkedArray:
    return pc.not_equal(pc.bit_wise_and(options, flag), 0)


def _bind_option(puts: pa.Table, options: pa.ChunkedArray) -> pa.ChunkedArray:
    """Return each put's bind option, for an MQPUT from its MQOPEN options; null if unknown."""
    # An MQOPEN without a bind flag uses the queue's DEFBIND.
    bind_of_open = pc.if_else(pc.is_valid(options), Bind.AS_Q_DEF.value, None)
    for flag, bind in _BINDS:
        is_set = pc.fill_null(_has_option(options, flag), False)
        bind_of_open = pc.if_else(is_set, bind.value, bind_of_open)

    is_put = pc.equal(puts[KIND], OperationKind.PUT.value)
    is_put1 = pc.equal(puts[KIND], OperationKind.PUT1.value)
    # An MQPUT1 is always NOT_FIXED. The remaining calls are failed MQOPENs.
    return pc.if_else(is_put, bind_of_open, pc.if_else(is_put1, OF_PUT1[c.BIND], None))


def as_messages(rows: pa.Table) -> pa.Table:
    return as_rows_of(MESSAGES, rows)


def as_rows_of(table: Table, rows: pa.Table) -> pa.Table:
    return in_schema(rows, table.arrow(table.names))


def _reject_nameless_puts(puts: pa.Table) -> list[tuple[int, int, str, str]]:
    why = (
        "the traced put has no object name, and the trace does not include the MQOPEN for its "
        "handle. Start the trace before the application opens the queue"
    )
    return [(put[FILE], put[LINE], f"put of handle {put['hobj']}", why) for put in puts.to_pylist()]
