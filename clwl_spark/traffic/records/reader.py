"""Read MQ's records, and skip the puts that are already loaded."""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.logs import OnProgress
from clwl_spark.mq.traffic.activity import OperationKind
from clwl_spark.store.lake import Lake
from clwl_spark.tables import MESSAGES, OBSERVED_ROUTES
from clwl_spark.tables import columns as c
from clwl_spark.traffic.ledger import TimeBounds
from clwl_spark.traffic.model import LoadFile
from clwl_spark.traffic.overlap import IDENTITY, stored_rows
from clwl_spark.traffic.records import operations as o
from clwl_spark.traffic.records.operations import Flags
from clwl_spark.traffic.records.parts import FilePart, RecordedRows, known_parts, read_parts
from clwl_spark.traffic.records.trace_puts import FILE, SCHEMA, ActivityRows, handles_of, traced
from clwl_spark.traffic.spool import Longs, TableSpool, ranges, rows_where, scratch
from clwl_spark.traffic.tabular.cells import Reading
from clwl_spark.traffic.tabular.file_table import RefusedPiece, writable

# MERGED duplicate_puts:
# Puts that MQ recorded, and that the lake has already or an earlier file of the same load.


_ASKED: Final = 1 << 19
"""Messages of which the lake is asked at a time whether it has them."""
_MILLISECOND: Final = 1_000
_ROW: Final = "row"


def leave_spans_again(lake: Lake, files: Sequence[LoadFile], bounds: TimeBounds) -> int:
    """Take the spans out of files that came before: exports overlap, and exporters send again.

    Only spans whose moments are finer than milliseconds are told: an application may give one
    identifier to all its messages.

    Args:
        lake: with or without their tables.
        files: before activity trace has given them rows; those with both tables' are of spans.
        bounds: what is not between them is not loaded, and so is not there before.

    Returns:
        How many puts came again.
    """
    names = (MESSAGES.name, OBSERVED_ROUTES.name)
    of_spans = [x for x in files if all(name in x.rows for name in names) and _is_exact(x)]
    if not of_spans:
        return 0
    for name in names:
        tables = [x.rows[name] for x in of_spans]
        again = _again(lake, name, pa.concat_tables(x.select(IDENTITY) for x in tables), bounds)
        ends = np.cumsum([x.num_rows for x in tables])
        for file, own in zip(of_spans, np.split(again, ends[:-1]), strict=True):
            if name == MESSAGES.name:
                file.skip_puts(own.astype(np.int64))
            else:
                file.rows[name] = file.rows[name].filter(pa.array(~own))
    return sum(x.again for x in of_spans)


def _is_exact(file: LoadFile) -> bool:
    micros = file.rows[MESSAGES.name][c.PUT_TIME].cast(pa.int64()).to_numpy()
    return bool(np.any(micros % _MILLISECOND))


def _again(lake: Lake, name: str, keys: pa.Table, bounds: TimeBounds) -> Flags:
    """(keys,) those that a table of the lake has, or an earlier one of them is."""
    numbered = keys.append_column(_ROW, pa.array(np.arange(keys.num_rows)))
    sure = bounds.within(name, numbered).drop_null()
    first = sure.group_by([*IDENTITY]).aggregate([(_ROW, "min")])[f"{_ROW}_min"].to_numpy()
    again = np.zeros(keys.num_rows, dtype=np.bool_)
    again[sure[_ROW].to_numpy()] = True
    again[first] = is_in_lake(lake, name, keys, np.sort(first))[first]
    return again


def is_in_lake(lake: Lake, name: str, keys: pa.Table, sure: Longs) -> Flags:
    """(keys,) those that a table of the lake has.

    Args:
        lake: with or without it.
        name: of the table.
        keys: what tells its rows apart.
        sure: rows of `keys` that can be told for certain.
    """
    known = np.zeros(keys.num_rows, dtype=np.bool_)
    if not len(sure) or not lake.exists(name):
        return known
    for start in range(0, len(sure), _ASKED):
        rows = sure[start : start + _ASKED]
        part = keys.take(pa.array(rows))
        times = pc.min_max(part[c.PUT_TIME]).as_py()
        stored = [*stored_rows(lake, name, keys.column_names, times["min"], times["max"])]
        if not stored:
            continue
        existing = pa.concat_tables(stored).cast(keys.schema)
        same = part.append_column(_ROW, pa.array(rows)).join(
            existing, keys.column_names, join_type="left semi", use_threads=False
        )
        known[same[_ROW].to_numpy()] = True
    return known


# MERGED reader:
# Records of files, read part by part, and the puts that activity trace tells of them all.
#
# An MQOPEN may stand in another file than the puts of its handle, so that operations are put
# together
# when all files are read.


_NONE: Final = -1
_FAILURE: Final = (c.QMGR, c.PUT_TIME, c.OBJECT_TYPE, c.OBJECT_NAME, c.OBJECT_QMGR, c.REASON)
"""What a put, or an MQOPEN, that failed is the same by: it has no identifier."""


@dataclass(frozen=True, slots=True)
class TraceNotes:
    """What is to be told of activity trace.

    Attributes:
        repeated: puts that came again, in the files or since an earlier load; they count once.
        unopened: MQPUTs without an MQOPEN that has its options: AS_Q_DEF is taken for them.
        set_back: by queue manager, puts that are earlier than the one before in their connection.
    """

    repeated: int = 0
    unopened: int = 0
    set_back: Counter[str] = field(default_factory=Counter)


def read_records(files: Sequence[LoadFile], on_progress: OnProgress) -> pa.Table:
    """Read the parts of files of records, and take what they give.

    Returns:
        The operations of activity trace of all files, with the file's number.
    """
    spool = TableSpool(SCHEMA)
    parts = [part for one in files for part in one.parts]
    for done, (part, taken) in enumerate(read_parts(parts)):
        on_progress("reading records", done, len(parts))
        _write(spool, part, _take(files[part.file], part, taken))
    if parts:
        on_progress("reading records", len(parts), len(parts))
    return spool.table()


def with_known_opens(operations: pa.Table, known: Sequence[Path], how: Reading) -> pa.Table:
    """Operations, and where a put lacks its MQOPEN, those of files that the lake has already.

    Args:
        operations: as `read_records` gives them.
        known: files of which nothing is new.
        how: what they leave open.
    """
    if not known or not operations.num_rows:
        return operations
    handles = handles_of(operations)
    is_put = pc.equal(operations[o.KIND], OperationKind.PUT.value).to_numpy()
    if not np.any(is_put & ~handles.again & (handles.opened < 0)):
        return operations
    spool = TableSpool(SCHEMA)
    for path in known:
        for part, taken in read_parts([*known_parts(path, how)]):
            _write(spool, part, _marks(taken.operations))
    # Behind the others: of an event that is in both, the copy that has the puts is to count.
    return pa.concat_tables([operations, spool.table()])


def _write(spool: TableSpool, part: FilePart, operations: pa.Table) -> None:
    if operations.num_rows:
        number = np.full(operations.num_rows, part.file, dtype=np.int32)
        spool.write(operations.append_column(FILE, pa.array(number)))


def _marks(operations: pa.Table) -> pa.Table:
    """The MQOPENs and MQCLOSEs that succeeded."""
    is_mark = pc.less(operations[o.KIND], OperationKind.PUT.value)
    is_good = pc.equal(pc.fill_null(operations["reasoncode"], 0), 0)
    return operations.filter(pc.and_(is_mark, is_good))


def _take(file: LoadFile, part: FilePart, taken: RecordedRows) -> pa.Table:
    """Take what a part gives but for its operations, which are returned."""
    operations = taken.operations
    if part.is_known:
        return _marks(operations)
    file.needless += Counter({writable(x): count for x, count in taken.needless.items()})
    file.refuse(taken.refused)
    for name, rows in taken.rows.items():
        file.rows[name] = pa.concat_tables([file.rows[name], rows]) if name in file.rows else rows
    return operations


def take_traces(lake: Lake, files: Sequence[LoadFile], operations: pa.Table) -> TraceNotes:
    """Give files the messages and routes that their activity trace tells.

    Args:
        lake: puts that it has are left out.
        files: of all that is loaded.
        operations: as `read_records` gives them.
    """
    if not operations.num_rows:
        return TraceNotes()
    trace = traced(operations, [x.name for x in files])
    puts = _puts_in_lake(lake, trace)
    known_routes = _routes_in_lake(lake, trace, puts)
    in_lake = _LakeRows(puts, _failures_in_lake(lake, trace), known_routes)
    ends = [np.cumsum([0, *x]) for x in (trace.messages_of, trace.routes_of)]
    for number, one in enumerate(files):
        messages, routes = (slice(x[number], x[number + 1]) for x in ends)
        one.again += int(trace.repeated[number])
        has_puts = bool(trace.messages_of[number] or trace.repeated[number])
        one.is_joint = has_puts and bool(trace.repeated.any())
        _give(one, trace, in_lake, messages, routes)
    for number, line, text, reason in trace.refused:
        files[number].refuse([RefusedPiece(line, text, reason)])
    repeated = int(trace.repeated.sum()) + sum(
        int(np.count_nonzero(x)) for x in (in_lake.messages, in_lake.failures)
    )
    return TraceNotes(repeated, trace.unopened, trace.set_back)


@dataclass(frozen=True, slots=True)
class _LakeRows:
    """What the lake has: of an earlier load of the trace, or from other programs.

    Attributes:
        messages: (messages,) it has the put.
        failures: (routes,) it has the put, or the MQOPEN, that failed.
        routes: (routes,) it has where the put went, or that cannot be told for certain.
    """

    messages: Flags
    failures: Flags
    routes: Flags


def _give(
    file: LoadFile, trace: ActivityRows, in_lake: _LakeRows, messages: slice, routes: slice
) -> None:
    """Give a file its messages and routes; those that the lake has are left out.

    Args:
        file: gets them.
        trace: what all files tell.
        in_lake: what the lake has.
        messages: of the file, among all.
        routes: of the file, among all.
    """
    known, failed = in_lake.messages[messages], in_lake.failures[routes]
    file.again += int(np.count_nonzero(known)) + int(np.count_nonzero(failed))
    before = file.rows[MESSAGES.name].num_rows if MESSAGES.name in file.rows else 0
    offset = file.rows[OBSERVED_ROUTES.name].num_rows if OBSERVED_ROUTES.name in file.rows else 0
    place = scratch(len(known))
    np.cumsum(~known, out=place)
    is_old = np.zeros(routes.stop - routes.start, dtype=np.bool_)
    links = scratch(offset + len(is_old))
    links[:offset] = _NONE
    for at in ranges(len(is_old)):
        message_of = trace.message_of[routes][at]
        has, own = message_of >= 0, np.maximum(message_of - messages.start, 0)
        is_there = has & known[own] if len(known) else np.zeros(len(message_of), dtype=np.bool_)
        is_old[at] = failed[at] | (is_there & in_lake.routes[routes][at])
        # Of a put of other programs the lake knows the put_seq; the identifier matches it, too.
        own_put = has & ~is_there
        links[offset:][at] = (
            np.where(own_put, place[own] - 1 + before, _NONE) if len(known) else _NONE
        )
    count = offset + int(np.count_nonzero(~is_old))
    if is_old.any():
        links[offset:count] = links[offset:][~is_old]
    file.message_of = links[:count]
    if known.any():
        file.note_repeats(trace.messages[messages], known.astype(np.int64))
    _add(file, MESSAGES.name, rows_where(trace.messages[messages], ~known))
    _add(file, OBSERVED_ROUTES.name, rows_where(trace.routes[routes], ~is_old))


def _add(file: LoadFile, name: str, rows: pa.Table) -> None:
    if rows.num_rows:
        file.rows[name] = pa.concat_tables([file.rows[name], rows]) if name in file.rows else rows


def _puts_in_lake(lake: Lake, trace: ActivityRows) -> Flags:
    """(messages,) those that the lake has."""
    keys = trace.messages.select(IDENTITY)
    is_sure = trace.is_exact & keys[c.MESSAGE_ID].is_valid().to_numpy()
    return is_in_lake(lake, MESSAGES.name, keys, np.flatnonzero(is_sure))


def _routes_in_lake(lake: Lake, trace: ActivityRows, puts: Flags) -> Flags:
    """(routes,) those that the lake has, and those of which that cannot be told for certain.

    Only routes of `puts` that it has are looked for.
    """
    if not puts.any():
        return np.ones(trace.routes.num_rows, dtype=np.bool_)
    keys = trace.routes.select(IDENTITY)
    is_sure = trace.is_exact_route & keys[c.MESSAGE_ID].is_valid().to_numpy()
    known = is_in_lake(lake, OBSERVED_ROUTES.name, keys, np.flatnonzero(is_sure))
    known[~is_sure] = True
    return known


def _failures_in_lake(lake: Lake, trace: ActivityRows) -> Flags:
    """(routes,) those of puts that failed, and that the lake has."""
    keys = trace.routes.select(_FAILURE)
    has_failed = pc.not_equal(keys[c.REASON], 0).to_numpy()
    return is_in_lake(
        lake, OBSERVED_ROUTES.name, keys, np.flatnonzero(trace.is_exact_route & has_failed)
    )


def link_routes(file: LoadFile, put_seq: Longs, first: int) -> None:
    """Give a file's routes the put_seq of their messages.

    Args:
        file: its messages are in the lake's order from here on.
        put_seq: of all messages, in the order of the files.
        first: place of the file's first message among them.
    """
    if OBSERVED_ROUTES.name not in file.rows or not len(file.message_of):
        return
    routes = file.rows[OBSERVED_ROUTES.name]
    numbers, is_there = scratch(routes.num_rows), np.zeros(routes.num_rows, dtype=np.bool_)
    for at in ranges(routes.num_rows):
        message_of = file.message_of[at]
        is_there[at] = message_of >= 0
        numbers[at][message_of >= 0] = put_seq[message_of[message_of >= 0] + first]
    at = routes.schema.get_field_index(c.PUT_SEQ)
    flags = pa.array(is_there).buffers()[1]
    column = pa.Array.from_buffers(pa.int64(), len(numbers), [flags, pa.py_buffer(numbers)])
    file.rows[OBSERVED_ROUTES.name] = routes.set_column(at, routes.schema.field(at), column)
