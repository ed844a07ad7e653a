"""Derive messages and their destinations from activity trace."""

import hashlib
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Final

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray

from clwl_spark.mq.traffic.activity import OperationKind
from clwl_spark.mq.vocabulary import Bind, ObjectType, Reach, Via
from clwl_spark.tables import MESSAGES, OBSERVED_ROUTES
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import LOAD_ID, RESOLVED
from clwl_spark.traffic.records import operations as o
from clwl_spark.traffic.records.operations import (
    Connections,
    Flags,
    begins,
    filled,
    looked_through,
    several,
)
from clwl_spark.traffic.spool import Gatherer, Longs, TableSpool, ranges, scratch, slices

# MERGED handles:
# Which MQOPEN each put's handle had.
#
# Operations are gone through once, in the order of their connections, and what is remembered is the
# handles that are open at the time.


_NONE: Final = -1
_OUTPUT: Final = 0x10
_COLUMNS: Final = (
    o.KIND, o.QMGR, o.CONNECTION, o.TIME, "hobj", "reasoncode", "openoptions",
)  # fmt: skip
_WORDS: Final = (o.QMGR, o.CONNECTION, "hobj")


@dataclass(frozen=True, slots=True)
class Handles:
    """What operations are beside one another.

    Attributes:
        again: (operations,) it is there before.
        opened: (operations,) row of the MQOPEN of each put's handle; -1 = the trace has none.
        ids: (operations,) of an MQOPEN that has puts, the open that they belong to: a number that
            its handle, connection and moment give.
        set_back: by queue manager, puts before the one before them in their connection.
    """

    again: Flags
    opened: Longs
    ids: Longs
    set_back: Counter[str]


def handles_of(operations: pa.Table) -> Handles:
    """What operations are beside one another.

    Args:
        operations: as `operations_of` gives them, of all files.
    """
    connections = Connections()
    again, is_ordered = looked_through(operations, connections)
    walk = _HandleWalk(connections, again)
    if is_ordered:
        for start, part in slices(operations.select(_COLUMNS)):
            walk.go(part, np.arange(start, start + part.num_rows))
    else:
        order, source = _in_order(operations), Gatherer(operations.select(_COLUMNS))
        for at in ranges(len(order)):
            walk.go(source.take(order[at]), order[at])
    qmgrs = dict.fromkeys(x or "" for x, _ in connections.names)
    set_back = Counter({x: walk.set_back[x] for x in qmgrs if x in walk.set_back})
    return Handles(again, walk.opened, _ids(operations, walk.opened), set_back)


def _in_order(operations: pa.Table) -> Longs:
    """The rows by the numbers of their events: each connection's are in its order then."""
    sequence = pc.fill_null(operations[o.SEQUENCE], 0).to_numpy()
    order: Longs = scratch(len(sequence))
    order[:] = np.argsort(sequence, kind="stable")
    return order


class _HandleWalk:
    """Goes through operations in the order of their connections."""

    def __init__(self, connections: Connections, again: Flags) -> None:
        """Nothing is open yet."""
        self.opened: Longs = scratch(len(again))
        self.set_back: Counter[str] = Counter()
        self._again = again
        self._connections = connections
        self._open_at: dict[int, int] = {}
        self._moment_of: dict[int, int] = {}

    def go(self, part: pa.Table, rows: Longs) -> None:
        """Take the next operations.

        Args:
            part: `_COLUMNS` of them, one chunk.
            rows: their numbers.
        """
        code = self._connections.codes(part)
        is_new = ~self._again[rows]
        kind = filled(part, o.KIND)
        is_bad = filled(part, "reasoncode") != 0
        is_mark = is_new & (
            (kind == OperationKind.CLOSE) | ((kind == OperationKind.OPEN) & ~is_bad)
        )
        handle = (code << 32) | (filled(part, "hobj", _NONE) & 0xFFFF_FFFF)
        opened = self._open(handle, np.where(is_mark, kind, _NONE), rows)
        self.opened[rows] = np.where(is_new & (kind == OperationKind.PUT), opened, _NONE)
        is_taken = is_new & taken_of(part)
        moment = pc.fill_null(part[o.TIME].cast(pa.int64()), 0).to_numpy()
        if is_taken.any():
            self._look_back(code[is_taken], moment[is_taken])

    def _open(self, handle: Longs, mark: Longs, rows: Longs) -> Longs:
        """(rows,) of the MQOPEN that each one's handle is open by; -1 = by none that is known."""
        order = np.argsort(handle, kind="stable")
        handle, mark, row = handle[order], mark[order], rows[order]
        place, is_first = np.arange(len(order)), begins(handle)
        last = np.maximum.accumulate(np.where(mark != _NONE, place, _NONE))
        starts = np.flatnonzero(is_first)
        sizes = np.diff(np.append(starts, len(order)))
        before = [self._open_at.get(x, _NONE) for x in handle[starts].tolist()]
        is_known = last >= np.repeat(starts, sizes)
        at = np.maximum(last, 0)
        now = np.where(mark[at] == OperationKind.OPEN, row[at], _NONE)
        open_rows = np.where(is_known, now, np.repeat(np.array(before, dtype=np.int64), sizes))
        self._keep(handle[starts].tolist(), open_rows[starts + sizes - 1].tolist())
        opened = np.empty_like(open_rows)
        opened[order] = open_rows
        return opened

    def _keep(self, handles: list[int], rows: list[int]) -> None:
        for handle, row in zip(handles, rows, strict=True):
            if row == _NONE:
                self._open_at.pop(handle, None)
            else:
                self._open_at[handle] = row

    def _look_back(self, code: Longs, moment: Longs) -> None:
        """Count the puts whose moment is before that of the one before in their connection."""
        order = np.argsort(code, kind="stable")
        code, moment = code[order], moment[order]
        starts = np.flatnonzero(begins(code))
        back = np.zeros(len(code), dtype=np.bool_)
        back[1:] = np.diff(moment) < 0
        own = code[starts].tolist()
        first = moment[starts]
        before = [self._moment_of.get(x, y) for x, y in zip(own, first.tolist(), strict=True)]
        back[starts] = first < np.array(before, dtype=np.int64)
        ends = np.append(starts[1:], len(code)) - 1
        self._moment_of.update(zip(own, moment[ends].tolist(), strict=True))
        for at, count in zip(*np.unique(code[back], return_counts=True), strict=True):
            self.set_back[self._connections.names[at][0] or ""] += int(count)


def taken_of(operations: pa.Table) -> Flags:
    """Puts, and MQOPENs for output that failed: the put that was meant never came."""
    kind = filled(operations, o.KIND)
    failed: Flags = (kind == OperationKind.OPEN) & (filled(operations, "reasoncode") != 0)
    failed &= (filled(operations, "openoptions") & _OUTPUT) != 0
    failed &= operations[o.TIME].is_valid().to_numpy()
    is_taken: Flags = failed | (kind >= OperationKind.PUT)
    return is_taken


def _ids(operations: pa.Table, opened: Longs) -> Longs:
    """(operations,) the number of each MQOPEN that has puts; those that are alike are counted."""
    is_used = np.zeros(len(opened), dtype=np.bool_)
    for at in ranges(len(opened)):
        is_used[opened[at][opened[at] >= 0]] = True
    ids: Longs = scratch(len(opened))
    ordered: Longs = scratch(int(np.count_nonzero(is_used)))
    columns = operations.select((*_WORDS, o.OPENED_AT))
    done = 0
    for start, part in slices(columns):
        rows = np.flatnonzero(is_used[start : start + part.num_rows])
        numbers = [number_of(*x, 0) for x in words_of(part, rows)]
        ids[start + rows] = numbers
        ordered[done : done + len(rows)] = numbers
        done += len(rows)
    ordered.sort()
    twice = several(ordered)
    if len(twice):
        _count_alike(columns, ids, is_used, twice)
    return ids


def _count_alike(columns: pa.Table, ids: Longs, is_used: Flags, twice: Longs) -> None:
    """Give MQOPENs of the same moment and handle numbers of their own."""
    seen: Counter[tuple[Any, ...]] = Counter()
    for start, part in slices(columns):
        at = slice(start, start + part.num_rows)
        rows = np.flatnonzero(is_used[at] & np.isin(ids[at], twice))
        for row, words in zip(rows.tolist(), words_of(part, rows), strict=True):
            ids[start + row] = number_of(*words, seen[words])
            seen[words] += 1


def words_of(operations: pa.Table, rows: NDArray[np.int64]) -> list[tuple[Any, ...]]:
    """The cells of rows."""
    selected = operations.take(pa.array(rows))
    return list(zip(*(x.to_pylist() for x in selected.columns), strict=True))


def lone_ids(operations: pa.Table, rows: Longs) -> list[int]:
    """The open of each of these puts, whose MQOPEN is not known: one for each handle."""
    words = words_of(operations.select(_WORDS), rows)
    numbers = {x: number_of(*x) for x in set(words)}
    return [numbers[x] for x in words]


def number_of(*words: object) -> int:
    """A number below 2**63 that these words always give."""
    digest = hashlib.blake2b("|".join(map(str, words)).encode(), digest_size=8).digest()
    return int.from_bytes(digest) >> 1


# MERGED trace_puts:
# Messages, and where they went, out of the operations of activity trace.
#
# An MQPUT takes object and bind option from the MQOPEN of its handle and connection; MQPUT1 has
# both
# itself.
#
# Source: IBM MQ documentation, "Application activity trace message reference"; MQOO_*, MQPMO_*.


FILE: Final = "file"
"""Column beside those of `operations`: number of the file."""
SCHEMA: Final = o.SCHEMA.append(pa.field(FILE, pa.int32()))

_TOPICS: Final = ("Topic", "MQOT_TOPIC", "TOPIC", "8")
_BINDS: Final = ((0x40_0000, Bind.ON_GROUP), (0x8000, Bind.NOT_FIXED), (0x4000, Bind.ON_OPEN))
_LOGICAL_ORDER: Final = 0x8000
_SCOPE_QMGR: Final = 0x400_0000


@dataclass(frozen=True, slots=True)
class ActivityRows:
    """What operations give.

    Attributes:
        messages: columns of `messages`, put_seq null, in the order of the operations.
        routes: columns of `observed_routes`, put_seq null.
        message_of: (routes,) row of `messages` that it is about; -1 = it has none.
        messages_of: (files,) messages of each file.
        routes_of: (files,) routes of each file.
        is_exact: (messages,) their moments are told to the microsecond.
        is_exact_route: (routes,) theirs are.
        refused: (file, line, text, reason) of puts that cannot be used.
        repeated: (files,) puts that were there already.
        unopened: MQPUTs without an MQOPEN that has its options: how they bind is not known.
        set_back: by queue manager, puts before the one before them in their connection.
    """

    messages: pa.Table
    routes: pa.Table
    message_of: Longs
    messages_of: Longs
    routes_of: Longs
    is_exact: Flags
    is_exact_route: Flags
    refused: list[tuple[int, int, str, str]]
    repeated: Longs
    unopened: int
    set_back: Counter[str]


def traced(operations: pa.Table, files: Sequence[str]) -> ActivityRows:
    """The messages that operations put, and where they went.

    Args:
        operations: as `operations_of` gives them, of all files, and column `file`.
        files: their names.

    Grain: messages: one row per put that succeeded; routes: one row per put that failed, or of
    which the record tells where it went.
    """
    handles = handles_of(operations)
    given = _TraceCollector(handles, operations, files)
    for start, part in slices(operations):
        given.take(start, part)
    return given.traced()


class _TraceCollector:
    """Collects what slices of operations give."""

    def __init__(self, handles: Handles, operations: pa.Table, files: Sequence[str]) -> None:
        """Nothing yet."""
        self._handles = handles
        self._opens = Gatherer(operations.select(_OF_OPEN))
        self._names = pa.array(files, pa.string())
        self._messages = TableSpool(MESSAGES.arrow(MESSAGES.names))
        self._routes = TableSpool(OBSERVED_ROUTES.arrow(OBSERVED_ROUTES.names))
        self._message_of = scratch(operations.num_rows)
        self._messages_of, self._routes_of, self._repeated = (
            np.zeros(len(files), dtype=np.int64) for _ in range(3)
        )
        self._is_exact, self._is_exact_route = (
            np.zeros(operations.num_rows, dtype=np.bool_) for _ in range(2)
        )
        self._refused: list[tuple[int, int, str, str]] = []
        self._unopened = 0

    def take(self, start: int, part: pa.Table) -> None:
        """Take the operations from a place on."""
        again = self._handles.again[start : start + part.num_rows]
        of_puts = again & (filled(part, o.KIND) >= OperationKind.PUT)
        self._repeated += self._by_file(filled(part, FILE)[of_puts])
        taken = start + np.flatnonzero(~again & taken_of(part))
        if len(taken):
            self._take(part.take(pa.array(taken - start)), taken)

    def _take(self, puts: pa.Table, numbers: Longs) -> None:
        """Take puts, and MQOPENs that failed.

        Args:
            puts: operations.
            numbers: their rows.
        """
        opened = self._handles.opened[numbers]
        opens = self._opened(opened)
        if (is_stale := _names_another(puts, opens)).any():
            opened = np.where(is_stale, _NONE, opened)
            opens = self._opened(opened)
        rows = _rows(puts, opens, self._open_ids(puts, opened))
        of_put = filled(puts, o.KIND) == OperationKind.PUT
        unopened = ~_is_valid(opens["openoptions"]) & of_put
        named, is_good = _is_valid(rows[c.OBJECT_NAME]), filled(puts, "reasoncode") == 0
        of_message, of_route = named & is_good, named & (~is_good | _has_destination(rows))
        number = np.where(of_message, np.cumsum(of_message) - 1 + self._messages.rows, _NONE)
        done, routes_done = self._messages.rows, self._routes.rows
        self._messages.write(_messages(rows_of(rows, of_message)))
        self._routes.write(self._with_source(rows_of(rows, of_route)))
        is_exact = puts[o.IS_EXACT].to_numpy()
        self._is_exact[done : self._messages.rows] = is_exact[of_message]
        self._is_exact_route[routes_done : self._routes.rows] = is_exact[of_route]
        self._message_of[routes_done : self._routes.rows] = number[of_route]
        file = filled(puts, FILE)
        self._messages_of += self._by_file(file[of_message])
        self._routes_of += self._by_file(file[of_route])
        self._refused += _nameless(puts.select((FILE, o.LINE, "hobj")).filter(pa.array(~named)))
        self._unopened += int(np.count_nonzero(unopened & named))

    def _by_file(self, files: Longs) -> Longs:
        return np.bincount(files, minlength=len(self._names)).astype(np.int64)

    def _opened(self, opened: Longs) -> pa.Table:
        """Of each put, its MQOPEN; null = it is not known."""
        distinct, place = np.unique(opened[opened >= 0], return_inverse=True)
        at = np.zeros(len(opened), dtype=np.int64)
        at[opened >= 0] = place
        return self._opens.take(distinct).take(pa.array(at, mask=opened < 0))

    def _open_ids(self, puts: pa.Table, opened: Longs) -> pa.Array:
        """The open that each put belongs to."""
        ids = np.where(opened >= 0, self._handles.ids[opened], 0)
        of_put = filled(puts, o.KIND) == OperationKind.PUT
        lone = np.flatnonzero(of_put & (opened < 0))
        if len(lone):
            ids[lone] = lone_ids(puts, lone)
        return pa.array(ids, mask=~of_put)

    def _with_source(self, rows: pa.Table) -> pa.Table:
        """Columns of `observed_routes`."""
        names = self._names.take(rows[FILE].combine_chunks())
        lines = rows[o.LINE].combine_chunks().cast(pa.string())
        rows = rows.append_column(c.SOURCE, pc.binary_join_element_wise(names, lines, ":"))
        rows = rows.append_column(LOAD_ID, pa.nulls(len(rows), pa.string()))
        names = OBSERVED_ROUTES.names
        return rows.select(names).cast(OBSERVED_ROUTES.arrow(names))

    def traced(self) -> ActivityRows:
        """All of it."""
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
            unopened=self._unopened,
            set_back=self._handles.set_back,
        )


def rows_of(table: pa.Table, wanted: Flags) -> pa.Table:
    """Rows of a table; without a copy where they follow one another."""
    at = np.flatnonzero(wanted)
    if len(at) and at[-1] - at[0] + 1 == len(at):
        return table.slice(at[0], len(at))
    return table.filter(pa.array(wanted))


def _is_valid(column: pa.ChunkedArray) -> Flags:
    is_valid: Flags = column.is_valid().to_numpy()
    return is_valid


def _names_another(puts: pa.Table, opens: pa.Table) -> Flags:
    """Puts to another object than their MQOPEN's: the trace lacks the handle's later MQOPEN."""
    own = _text(puts, "objectname")
    differs = _is_valid(own) & _is_valid(opens["objectname"])
    for name in ("objectname", "resolvedqname", "resolvedlocalqname"):
        if differs.any():
            differs &= pc.fill_null(pc.not_equal(own, _text(opens, name)), True).to_numpy()
    return differs


def _rows(puts: pa.Table, opens: pa.Table, open_ids: pa.Array) -> pa.Table:
    """Columns of `messages`, and those of `observed_routes` beside them.

    Args:
        puts: operations.
        opens: of each put, its MQOPEN; null = it is not known.
        open_ids: of each put.

    Grain: one row per put.
    """
    is_topic = pc.or_kleene(_is_topic(opens), _is_topic(puts))
    topic = pc.coalesce(*(_text(x, y) for y in _TOPIC_NAMES for x in (opens, puts)))
    queue = pc.coalesce(_text(opens, "objectname"), _text(puts, "objectname"))
    options, put_options = opens["openoptions"], filled(puts, "putoptions")
    bound_there = pc.equal(_flag(options, 0x4000), True)
    route = {x: pc.coalesce(_text(puts, x), pc.if_else(bound_there, _text(opens, x), None))
            for x in _WENT}  # fmt: skip
    qmgr = _text(puts, o.QMGR)
    dest = pc.coalesce(route["resolvedqmgr"], route["remoteqmgr"])
    local_queue = route["resolvedlocalqname"]
    is_away = pc.and_(pc.not_equal(dest, qmgr), pc.not_equal(local_queue, route["resolvedqname"]))
    columns = {
        c.QMGR: qmgr,
        c.PUT_SEQ: pa.nulls(len(puts), pa.int64()),
        c.MESSAGE_ID: puts["msgid"],
        c.PUT_TIME: puts[o.TIME],
        c.OBJECT_TYPE: pc.if_else(is_topic, ObjectType.TOPIC.value, ObjectType.QUEUE.value),
        c.OBJECT_NAME: pc.if_else(is_topic, topic, queue),
        c.OBJECT_QMGR: pc.coalesce(_text(opens, "objectqmgr"), _text(puts, "objectqmgr"), ""),
        c.BIND: _bind(puts, options),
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
        c.XMITQ: pc.if_else(is_away, local_queue, None),
        FILE: puts[FILE],
        o.LINE: puts[o.LINE],
    }
    return pa.table(columns)


_OF_OPEN: Final = (
    "openoptions", "objecttype", "objectname", "objectqmgr", "objectstring", "resolvedobjectstring",
    "resolvedqname", "resolvedqmgr", "resolvedlocalqname", "remoteqmgr",
)  # fmt: skip
_TOPIC_NAMES: Final = ("resolvedobjectstring", "objectstring", "objectname")
_WENT: Final = ("resolvedqname", "resolvedqmgr", "resolvedlocalqname", "remoteqmgr")


def _text(table: pa.Table, name: str) -> pa.ChunkedArray:
    return table[name].cast(pa.string())


def _is_topic(operations: pa.Table) -> pa.ChunkedArray:
    return pc.is_in(_text(operations, "objecttype"), pa.array(_TOPICS))


def _flag(options: pa.ChunkedArray, flag: int) -> pa.ChunkedArray:
    return pc.not_equal(pc.bit_wise_and(options, flag), 0)


def _bind(puts: pa.Table, options: pa.ChunkedArray) -> pa.ChunkedArray:
    """What the options of the MQOPEN say; null where they are not known, and for MQPUT1."""
    binds = pc.if_else(pc.is_valid(options), Bind.AS_Q_DEF.value, None)
    for flag, bind in reversed(_BINDS):
        binds = pc.if_else(pc.fill_null(_flag(options, flag), False), bind.value, binds)
    return pc.if_else(pc.equal(puts[o.KIND], OperationKind.PUT.value), binds, None)


def _has_destination(rows: pa.Table) -> Flags:
    """Where a record tells where the message went."""
    return _is_valid(rows[RESOLVED]) | _is_valid(rows[c.DEST_QMGR])


def _messages(rows: pa.Table) -> pa.Table:
    """Columns of `messages`."""
    schema = MESSAGES.arrow(MESSAGES.names)
    cells = [
        rows[x.name].cast(x.type) if x.name in rows.column_names else pa.nulls(len(rows), x.type)
        for x in schema
    ]
    return pa.table(cells, schema=schema)


def _nameless(puts: pa.Table) -> list[tuple[int, int, str, str]]:
    """Puts of which neither they nor an MQOPEN say to what."""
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
