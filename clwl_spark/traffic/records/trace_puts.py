"""Derive messages and their destinations from activity trace.

An MQPUT takes its object and bind option from the MQOPEN of its handle and connection. An MQPUT1
has both itself. The operations are scanned once, and only the open handles are kept in memory.

Source: IBM MQ documentation, "Application activity trace message reference"; MQOO_*, MQPMO_*.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray

from clwl_spark.mq.traffic.activity import OperationKind
from clwl_spark.mq.traffic.records import REPLY_TYPES, hash_to_open_id
from clwl_spark.mq.vocabulary import Bind, ObjectType, Reach, Via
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
from clwl_spark.traffic.records import operations as o
from clwl_spark.traffic.records.operations import (
    FILE,
    Connections,
    find_duplicate_operations,
    int_column,
    run_starts,
)
from clwl_spark.traffic.records.units_of_work import UnitsOfWork, call_positions, describe_ends
from clwl_spark.traffic.spool import (
    Gatherer,
    Longs,
    Mask,
    TableSpool,
    duplicate_values,
    index_slices,
    scratch_array,
    table_slices,
    with_columns,
)

_NONE: Final = -1
_COLUMNS: Final = (
    o.KIND, o.QMGR, o.CONNECTION, o.TIME, "hobj", "reasoncode", "openoptions", "putoptions", FILE,
)  # fmt: skip
_HANDLE_KEY: Final = (o.QMGR, o.CONNECTION, "hobj")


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
    if is_ordered:
        for start, part in table_slices(operations.select(_COLUMNS)):
            walk.advance(part, np.arange(start, start + part.num_rows))
    else:
        order, source = _order_by_sequence(operations), Gatherer(operations.select(_COLUMNS))
        for at in index_slices(len(order)):
            walk.advance(source.take(order[at]), order[at])
    qmgrs = dict.fromkeys(x or "" for x, _ in connections.names)
    set_back = Counter({x: walk.set_back[x] for x in qmgrs if x in walk.set_back})
    return Handles(
        is_duplicate,
        walk.opened,
        _assign_open_ids(operations, walk.opened, walk.left_open()),
        set_back,
        walk.left_open(),
        walk.units,
    )


def _order_by_sequence(operations: pa.Table) -> Longs:
    """Return the indices of traced MQI calls, sorted by their event's sequence number."""
    sequence = o.event_order(operations)
    order: Longs = scratch_array(len(sequence))
    order[:] = np.argsort(sequence, kind="stable")
    return order


class _HandleWalk:
    """Tracks the open handles while it scans each connection's operations in order."""

    def __init__(self, connections: Connections, is_duplicate: Mask) -> None:
        self.opened: Longs = scratch_array(len(is_duplicate))
        self.set_back: Counter[str] = Counter()
        self.units = UnitsOfWork(len(is_duplicate))
        self._is_duplicate = is_duplicate
        self._connections = connections
        self._open_at: dict[int, int] = {}
        self._last_time: dict[int, int] = {}

    def advance(self, part: pa.Table, rows: Longs) -> None:
        """Record the MQOPEN of each MQPUT in the next slice of an activity trace.

        Puts whose time goes backwards are also counted. `part` has one chunk, and `rows` are its
        indices among all calls.
        """
        code = self._connections.codes(part)
        is_new = ~self._is_duplicate[rows]
        self.units.advance(part, rows, code, is_new)
        kind = int_column(part, o.KIND)
        is_bad = int_column(part, "reasoncode") != 0
        is_mark = is_new & (
            (kind == OperationKind.CLOSE) | ((kind == OperationKind.OPEN) & ~is_bad)
        )
        handle = (code << 32) | (int_column(part, "hobj", _NONE) & 0xFFFF_FFFF)
        opened = self._find_open_rows(handle, np.where(is_mark, kind, _NONE), rows)
        self.opened[rows] = np.where(is_new & (kind == OperationKind.PUT), opened, _NONE)
        is_attempt = is_new & put_attempts(part)
        time = pc.fill_null(part[o.TIME].cast(pa.int64()), 0).to_numpy()
        if is_attempt.any():
            self._count_clock_setbacks(code[is_attempt], time[is_attempt])

    def left_open(self) -> Longs:
        """Return the rows of the MQOPENs whose handles are open now."""
        return np.array(sorted(self._open_at.values()), np.int64)

    def _find_open_rows(self, handle: Longs, mark: Longs, rows: Longs) -> Longs:
        """Return the row of the MQOPEN that opened each traced call's handle; -1 if unknown."""
        order = np.argsort(handle, kind="stable")
        handle, mark, row = handle[order], mark[order], rows[order]
        position, is_first = np.arange(len(order)), run_starts(handle)
        last = np.maximum.accumulate(np.where(mark != _NONE, position, _NONE))
        starts = np.flatnonzero(is_first)
        sizes = np.diff(np.append(starts, len(order)))
        before = [self._open_at.get(x, _NONE) for x in handle[starts].tolist()]
        is_known = last >= np.repeat(starts, sizes)
        at = np.maximum(last, 0)
        now = np.where(mark[at] == OperationKind.OPEN, row[at], _NONE)
        open_rows = np.where(is_known, now, np.repeat(np.array(before, dtype=np.int64), sizes))
        self._remember_opens(handle[starts].tolist(), open_rows[starts + sizes - 1].tolist())
        opened = np.empty_like(open_rows)
        opened[order] = open_rows
        return opened

    def _remember_opens(self, handles: list[int], rows: list[int]) -> None:
        """Remember each open handle's MQOPEN for later trace rows, and forget closed handles."""
        for handle, row in zip(handles, rows, strict=True):
            if row == _NONE:
                self._open_at.pop(handle, None)
            else:
                self._open_at[handle] = row

    def _count_clock_setbacks(self, code: Longs, time: Longs) -> None:
        """Count the puts that are earlier than the previous put in their connection."""
        order = np.argsort(code, kind="stable")
        code, time = code[order], time[order]
        starts = np.flatnonzero(run_starts(code))
        back = np.zeros(len(code), dtype=np.bool_)
        back[1:] = np.diff(time) < 0
        connections = code[starts].tolist()
        first = time[starts]
        before = [
            self._last_time.get(x, y) for x, y in zip(connections, first.tolist(), strict=True)
        ]
        back[starts] = first < np.array(before, dtype=np.int64)
        ends = np.append(starts[1:], len(code)) - 1
        self._last_time.update(zip(connections, time[ends].tolist(), strict=True))
        for at, count in zip(*np.unique(code[back], return_counts=True), strict=True):
            self.set_back[self._connections.names[at][0] or ""] += int(count)


def put_attempts(operations: pa.Table) -> Mask:
    """Return a mask of the traced calls that are puts, or failed MQOPENs for output."""
    kind = int_column(operations, o.KIND)
    failed = o.failed_opens(operations) & operations[o.TIME].is_valid().to_numpy()
    is_attempt: Mask = failed | (kind >= OperationKind.PUT)
    return is_attempt


def _assign_open_ids(operations: pa.Table, opened: Longs, left_open: Longs) -> Longs:
    """Derive an ID for each traced MQOPEN in use, from its connection, handle and time."""
    is_used = np.zeros(len(opened), dtype=np.bool_)
    is_used[left_open] = True
    for at in index_slices(len(opened)):
        is_used[opened[at][opened[at] >= 0]] = True
    ids: Longs = scratch_array(len(opened))
    ordered: Longs = scratch_array(int(np.count_nonzero(is_used)))
    columns = operations.select((*_HANDLE_KEY, o.OPENED_AT))
    done = 0
    for start, part in table_slices(columns):
        rows = np.flatnonzero(is_used[start : start + part.num_rows])
        numbers = [hash_to_open_id(*x, 0) for x in row_tuples(part, rows)]
        ids[start + rows] = numbers
        ordered[done : done + len(rows)] = numbers
        done += len(rows)
    ordered.sort()
    twice = duplicate_values(ordered)
    if len(twice):
        _separate_equal_opens(columns, ids, is_used, twice)
    return ids


def _separate_equal_opens(columns: pa.Table, ids: Longs, is_used: Mask, twice: Longs) -> None:
    """Give distinct IDs to MQOPENs that have the same connection, handle and time."""
    occurrences: Counter[tuple[Any, ...]] = Counter()
    for start, part in table_slices(columns):
        at = slice(start, start + part.num_rows)
        rows = np.flatnonzero(is_used[at] & np.isin(ids[at], twice))
        for row, key in zip(rows.tolist(), row_tuples(part, rows), strict=True):
            ids[start + row] = hash_to_open_id(*key, occurrences[key])
            occurrences[key] += 1


def row_tuples(operations: pa.Table, rows: NDArray[np.int64]) -> list[tuple[Any, ...]]:
    """Return the values of the given rows as tuples."""
    selected = operations.take(pa.array(rows))
    return list(zip(*(x.to_pylist() for x in selected.columns), strict=True))


def ids_without_open(operations: pa.Table, rows: Longs) -> list[int]:
    """Derive an open_id from connection and handle, for traced puts whose MQOPEN is missing."""
    keys = row_tuples(operations.select(_HANDLE_KEY), rows)
    numbers = {x: hash_to_open_id(*x) for x in set(keys)}
    return [numbers[x] for x in keys]


SCHEMA: Final = o.SCHEMA.append(pa.field(FILE, pa.int32()))

_TOPICS: Final = ("Topic", "MQOT_TOPIC", "TOPIC", "8")
_BINDS: Final = ((0x40_0000, Bind.ON_GROUP), (0x8000, Bind.NOT_FIXED), (0x4000, Bind.ON_OPEN))
_LOGICAL_ORDER: Final = 0x8000
_SCOPE_QMGR: Final = 0x400_0000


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

    Grain: messages: one row per put that succeeded; routes: one row per put that failed, or whose
    destination the trace shows.
    """
    handles = match_puts_to_opens(operations)
    collector = _TraceCollector(handles, operations, files)
    for start, part in table_slices(operations):
        collector.add(start, part)
    return collector.result()


class _TraceCollector:
    """Collects messages and routes from one slice of operations at a time."""

    def __init__(self, handles: Handles, operations: pa.Table, files: Sequence[str]) -> None:
        self._handles = handles
        self._opens = Gatherer(operations.select(_OPEN_COLUMNS))
        self._names = pa.array(files, pa.string())
        self._messages = TableSpool(MESSAGES.arrow(MESSAGES.names))
        self._routes = TableSpool(OBSERVED_ROUTES.arrow(OBSERVED_ROUTES.names))
        self._message_of = scratch_array(operations.num_rows)
        self._messages_of, self._routes_of, self._repeated = (
            np.zeros(len(files), dtype=np.int64) for _ in range(3)
        )
        self._is_exact, self._is_exact_route = (
            np.zeros(operations.num_rows, dtype=np.bool_) for _ in range(2)
        )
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
        """Collect the puts and destinations in a slice of activity trace, except duplicates."""
        is_duplicate = self._handles.is_duplicate[start : start + part.num_rows]
        is_repeated_put = is_duplicate & (int_column(part, o.KIND) >= OperationKind.PUT)
        self._repeated += self._count_by_file(int_column(part, FILE)[is_repeated_put])
        is_backed_out = self._handles.units.is_backed_out[start : start + part.num_rows]
        self._backed_out += self._count_by_file(int_column(part, FILE)[is_backed_out])
        attempts = start + np.flatnonzero(~is_duplicate & ~is_backed_out & put_attempts(part))
        if len(attempts):
            self._add_attempts(part.take(pa.array(attempts - start)), attempts)
        self._add_units(start, part)

    def _add_units(self, start: int, part: pa.Table) -> None:
        """Collect the puts that are not committed, and the calls that decide other files' puts."""
        units = self._handles.units
        own = slice(start, start + part.num_rows)
        is_uncommitted = units.is_pending[own] | units.is_backed_out[own]
        pending = np.flatnonzero(is_uncommitted & ~part[o.BY_SENDER].to_numpy())
        if len(pending):
            puts = part.take(pending)
            rows, _ = self._with_opens(puts, start + pending)
            state = {IS_BACKED_OUT: units.is_backed_out[start + pending], **call_positions(puts)}
            is_decided = ~units.is_pending[start + pending]
            state[CONNECTION_ID] = pa.array(state[CONNECTION_ID], mask=is_decided)
            rows = with_columns(self._with_source(rows), state)
            rows = rows.filter(rows[c.OBJECT_NAME].is_valid())
            stored = as_rows_of(PENDING_PUTS, rows)
            self._units[PENDING_PUTS.name].write(stored.append_column(FILE, rows[FILE]))
        if units.is_last_end[own].any():
            ends = part.filter(units.is_last_end[own])
            stored = as_rows_of(UNIT_ENDS, describe_ends(ends))
            self._units[UNIT_ENDS.name].write(stored.append_column(FILE, ends[FILE]))

    def _with_opens(self, puts: pa.Table, numbers: Longs) -> tuple[pa.Table, pa.Table]:
        """Return some puts combined with their MQOPENs, and those MQOPENs."""
        opened = self._handles.opened[numbers]
        opens = self._fetch_opens(opened)
        if (is_stale := _has_stale_open(puts, opens)).any():
            opened = np.where(is_stale, _NONE, opened)
            opens = self._fetch_opens(opened)
        return _combine_puts_and_opens(puts, opens, self._open_ids(puts, opened)), opens

    def _add_attempts(self, puts: pa.Table, numbers: Longs) -> None:
        """Convert traced puts and failed MQOPENs to rows of `messages` and `observed_routes`."""
        rows, opens = self._with_opens(puts, numbers)
        is_put = int_column(puts, o.KIND) == OperationKind.PUT
        unopened = ~_is_not_null(opens["openoptions"]) & is_put & ~_is_not_null(puts[o.INBOUND])
        has_name, is_good = _is_not_null(rows[c.OBJECT_NAME]), int_column(puts, "reasoncode") == 0
        is_message, is_route = has_name & is_good, has_name & (~is_good | _has_destination(rows))
        by_sender = puts[o.BY_SENDER].to_numpy() & has_name
        is_message, is_route = is_message & ~by_sender, is_route | by_sender
        number = np.where(is_message, np.cumsum(is_message) - 1 + self._messages.rows, _NONE)
        done, routes_done = self._messages.rows, self._routes.rows
        self._messages.write(as_messages(slice_or_filter(rows, is_message)))
        routes = self._with_source(slice_or_filter(rows, is_route))
        self._routes.write(as_rows_of(OBSERVED_ROUTES, routes))
        is_exact = puts[o.IS_EXACT].to_numpy() | o.failed_opens(puts)
        self._is_exact[done : self._messages.rows] = is_exact[is_message]
        self._is_exact_route[routes_done : self._routes.rows] = is_exact[is_route]
        self._message_of[routes_done : self._routes.rows] = number[is_route]
        file = int_column(puts, FILE)
        self._messages_of += self._count_by_file(file[is_message])
        self._routes_of += self._count_by_file(file[is_route])
        self._refused += _reject_nameless_puts(
            puts.select((FILE, o.LINE, "hobj")).filter(pa.array(~has_name))
        )
        self._unopened += int(np.count_nonzero(unopened & has_name))

    def _count_by_file(self, files: Longs) -> Longs:
        """Count the rows from each input file, given every row's file index."""
        return np.bincount(files, minlength=len(self._names)).astype(np.int64)

    def _fetch_opens(self, opened: Longs) -> pa.Table:
        """Return the traced MQOPEN at each of these row indices, and a null row for -1."""
        distinct, position = np.unique(opened[opened >= 0], return_inverse=True)
        at = np.zeros(len(opened), dtype=np.int64)
        at[opened >= 0] = position
        return self._opens.take(distinct).take(pa.array(at, mask=opened < 0))

    def _open_ids(self, puts: pa.Table, opened: Longs) -> pa.Array:
        """Return the ID of each traced MQPUT's open handle, and null for other calls."""
        ids = np.where(opened >= 0, self._handles.ids[opened], 0)
        is_put = int_column(puts, o.KIND) == OperationKind.PUT
        lone = np.flatnonzero(is_put & (opened < 0))
        if len(lone):
            ids[lone] = ids_without_open(puts, lone)
            self._unopened_handles.update(ids[lone].tolist())
        return pa.array(ids, mask=~is_put)

    def _with_source(self, rows: pa.Table) -> pa.Table:
        """Give traced puts file:line as their source."""
        names = self._names.take(rows[FILE].combine_chunks())
        lines = rows[o.LINE].combine_chunks().cast(pa.string())
        return rows.append_column(c.SOURCE, pc.binary_join_element_wise(names, lines, ":"))

    def result(self) -> ActivityRows:
        """Return all messages, destinations and rejects collected from the activity trace."""
        messages, routes = self._messages.table(), self._routes.table()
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
    """Convert the MQOPENs for output to rows of `open_handles`."""
    opens = opens.append_column(c.OPEN_ID, pa.array(open_ids))
    opens = opens.filter(_has_option(opens["openoptions"], o.MQOO_OUTPUT))
    keys = row_tuples(opens.select(_HANDLE_KEY), np.arange(len(opens)))
    puts = with_columns(opens, {o.KIND: np.full(len(opens), OperationKind.PUT.value)})
    rows = _combine_puts_and_opens(puts, opens, opens[c.OPEN_ID])
    own = {HANDLE_ID: [hash_to_open_id(*key) for key in keys], OPENED_AT: opens[o.TIME]}
    names = OPEN_HANDLES.names
    return with_columns(rows, own).select(names).cast(OPEN_HANDLES.arrow(names)).drop_null()


def slice_or_filter(table: pa.Table, mask: Mask) -> pa.Table:
    """Return the rows that a mask selects, without a copy if they are consecutive."""
    at = np.flatnonzero(mask)
    if len(at) and at[-1] - at[0] + 1 == len(at):
        return table.slice(at[0], len(at))
    return table.filter(pa.array(mask))


def _is_not_null(column: pa.ChunkedArray) -> Mask:
    """Return a NumPy mask of an Arrow column's non-null values."""
    is_valid: Mask = column.is_valid().to_numpy()
    return is_valid


def _has_stale_open(puts: pa.Table, opens: pa.Table) -> Mask:
    """Return a mask of the puts that name a different object than their MQOPEN does.

    The handle was then reused, and the trace lacks its later MQOPEN.
    """
    put_name = _string_column(puts, "objectname")
    differs = _is_not_null(put_name) & _is_not_null(opens["objectname"])
    for name in ("objectname", "resolvedqname", "resolvedlocalqname"):
        if differs.any():
            differs &= pc.fill_null(
                pc.not_equal(put_name, _string_column(opens, name)), True
            ).to_numpy()
    return differs


def _combine_puts_and_opens(puts: pa.Table, opens: pa.Table, open_ids: pa.Array) -> pa.Table:
    """Build the columns of `messages` and `observed_routes` from each put and its MQOPEN.

    Grain: one row per put. Its row in `opens` is null if the MQOPEN is unknown.
    """
    is_topic = pc.or_kleene(_is_topic(opens), _is_topic(puts))
    topic = pc.coalesce(*(_string_column(x, y) for y in _TOPIC_NAMES for x in (opens, puts)))
    queue = pc.coalesce(_string_column(opens, "objectname"), _string_column(puts, "objectname"))
    options, put_options = opens["openoptions"], int_column(puts, "putoptions")
    bound_there = pc.equal(_has_option(options, 0x4000), True)
    route = {
        x: pc.coalesce(
            _string_column(puts, x), pc.if_else(bound_there, _string_column(opens, x), None)
        )
        for x in _DESTINATION_COLUMNS
    }
    qmgr = _string_column(puts, o.QMGR)
    dest = pc.coalesce(route["resolvedqmgr"], route["remoteqmgr"])
    local_queue = route["resolvedlocalqname"]
    is_away = pc.and_(pc.not_equal(dest, qmgr), pc.not_equal(local_queue, route["resolvedqname"]))
    # Only the MQOPEN is sure to show the queue manager that a reply names.
    is_unopened = pc.and_(pc.equal(puts[o.KIND], OperationKind.PUT.value), options.is_null())
    is_reply = pc.is_in(_string_column(puts, "msgtype"), pa.array(REPLY_TYPES))
    is_addressed = pc.and_(pc.and_(is_unopened, is_reply), pc.equal(queue, route["resolvedqname"]))
    xmitq = pc.if_else(is_away, local_queue, None)
    columns = {
        c.QMGR: qmgr,
        c.PUT_SEQ: pa.nulls(len(puts), pa.int64()),
        c.MESSAGE_ID: puts["msgid"],
        c.PUT_TIME: puts[o.TIME],
        c.OBJECT_TYPE: pc.if_else(is_topic, ObjectType.TOPIC.value, ObjectType.QUEUE.value),
        c.OBJECT_NAME: pc.if_else(is_topic, topic, queue),
        c.OBJECT_QMGR: pc.coalesce(
            _string_column(opens, "objectqmgr"),
            _string_column(puts, "objectqmgr"),
            pc.if_else(is_addressed, dest, None),
            "",
        ),
        c.BIND: _bind_option(puts, options),
        c.OPEN_ID: open_ids,
        c.GROUP_ID: puts["groupid"],
        c.LOGICAL_ORDER: pa.array((put_options & _LOGICAL_ORDER) != 0),
        c.VIA: pc.if_else(puts[o.BY_CLUSTER], Via.CLUSTER.value, Via.LOCAL.value),
        c.PERSISTENT: pc.if_else(
            pc.is_in(puts["persistence"], pa.array([0, 1], pa.int32())),
            pc.equal(puts["persistence"], 1),
            None,
        ),
        c.MSG_LENGTH: puts["msglength"],
        c.SCOPE: pc.if_else(pa.array((put_options & _SCOPE_QMGR) != 0), Reach.QMGR.value, None),
        c.REASON: pc.fill_null(puts["reasoncode"], 0),
        RESOLVED: route["resolvedqname"],
        c.DEST_QMGR: dest,
        c.CHANNEL: pa.nulls(len(puts), pa.string()),
        c.XMITQ: xmitq,
        c.RECORDED_QMGR: dest,
        c.RECORDED_OBJECT: route["resolvedqname"],
        c.RECORDED_XMITQ: xmitq,
        c.RECORDED_CONTEXT: puts[o.CONTEXT],
        c.INBOUND_CHANNEL: pc.if_else(puts[o.BY_SENDER], "", _string_column(puts, o.INBOUND)),
        c.APPLICATION: _string_column(puts, o.APPLICATION),
        FILE: puts[FILE],
        o.LINE: puts[o.LINE],
    }
    return pa.table(columns)


_OPEN_COLUMNS: Final = (
    "openoptions", "objecttype", "objectname", "objectqmgr", "objectstring", "resolvedobjectstring",
    "resolvedqname", "resolvedqmgr", "resolvedlocalqname", "remoteqmgr",
)  # fmt: skip
_TOPIC_NAMES: Final = ("resolvedobjectstring", "objectstring", "objectname")
_DESTINATION_COLUMNS: Final = ("resolvedqname", "resolvedqmgr", "resolvedlocalqname", "remoteqmgr")


def _string_column(table: pa.Table, name: str) -> pa.ChunkedArray:
    """Return an Arrow table's column cast to plain strings."""
    return table[name].cast(pa.string())


def _is_topic(operations: pa.Table) -> pa.ChunkedArray:
    """Return a mask of the traced MQI calls whose object is a topic."""
    return pc.is_in(_string_column(operations, "objecttype"), pa.array(_TOPICS))


def _has_option(options: pa.ChunkedArray, flag: int) -> pa.ChunkedArray:
    """Return whether each MQI options value has the bit `flag` set."""
    return pc.not_equal(pc.bit_wise_and(options, flag), 0)


def _bind_option(puts: pa.Table, options: pa.ChunkedArray) -> pa.ChunkedArray:
    """Return each put's bind option, for an MQPUT from its MQOPEN options; null if unknown."""
    binds = pc.if_else(pc.is_valid(options), Bind.AS_Q_DEF.value, None)
    for flag, bind in reversed(_BINDS):
        binds = pc.if_else(pc.fill_null(_has_option(options, flag), False), bind.value, binds)
    is_put, is_put1 = (
        pc.equal(puts[o.KIND], x.value) for x in (OperationKind.PUT, OperationKind.PUT1)
    )
    return pc.if_else(is_put, binds, pc.if_else(is_put1, OF_PUT1[c.BIND], None))


def _has_destination(rows: pa.Table) -> Mask:
    """Return a mask of the puts whose resolved queue or queue manager the trace shows."""
    return _is_not_null(rows[RESOLVED]) | _is_not_null(rows[c.DEST_QMGR])


def as_messages(rows: pa.Table) -> pa.Table:
    return as_rows_of(MESSAGES, rows)


def as_rows_of(table: Table, rows: pa.Table) -> pa.Table:
    """Shape Arrow rows to a table's schema; missing columns are null."""
    schema = table.arrow(table.names)
    cells = [
        rows[x.name].cast(x.type) if x.name in rows.column_names else pa.nulls(len(rows), x.type)
        for x in schema
    ]
    return pa.table(cells, schema=schema)


def _reject_nameless_puts(puts: pa.Table) -> list[tuple[int, int, str, str]]:
    """Build a reject (file, line, text, reason) for each of these traced puts without an object."""
    why = (
        "the traced put has no object name, and the trace does not include the MQOPEN for its "
        "handle. Start the trace before the application opens the queue"
    )
    return [
        (file, line, f"put of handle {handle}", why)
        for file, line, handle in zip(
            puts[FILE].to_pylist(), puts[o.LINE].to_pylist(), puts["hobj"].to_pylist(), strict=True
        )
    ]
