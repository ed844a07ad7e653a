"""Read a load's files of MQ's records, and skip the puts that are already loaded.

An MQOPEN may be in another file than the puts on its handle, so the operations of activity trace
are combined after all files are read.

Several functions ignore the stored rows of the loads in `without`, which are killed attempts at the
same files. A `trace` holds the rows of all files together, one file after the other.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Final
from zoneinfo import ZoneInfo

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.lakehouse.load.compare.overlap import (
    IDENTITY,
    is_listed,
    read_rows_in_period,
    suspected_repeats,
)
from clwl_spark.lakehouse.load.linking.handles import stored_opens, with_opens
from clwl_spark.lakehouse.load.loaded.contents import TimeBounds
from clwl_spark.lakehouse.load.model import LoadFile, interrupted_loads
from clwl_spark.lakehouse.load.records.operations import FILE, KIND, TIME, has_local_time
from clwl_spark.lakehouse.load.records.parts import (
    FilePart,
    RecordedRows,
    loaded_trace_parts,
    read_parts,
)
from clwl_spark.lakehouse.load.records.trace_puts import (
    SCHEMA,
    ActivityRows,
    as_messages,
    derive_traced_puts,
    match_puts_to_opens,
)
from clwl_spark.lakehouse.load.spool import (
    Gatherer,
    Longs,
    Mask,
    TableSpool,
    index_slices,
    rows_where,
    scratch_array,
    table_ends,
    table_slices,
)
from clwl_spark.lakehouse.load.tabular.file_table import replace_surrogates
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.logs import OnProgress
from clwl_spark.mq.traffic.activity import OperationKind
from clwl_spark.mq.traffic.read import RejectedRecord
from clwl_spark.tables import MESSAGES, OBSERVED_ROUTES, OPEN_HANDLES, SIGHTINGS
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import IS_BACKED_OUT
from clwl_spark.tables.puts.cells import ReadOptions
from clwl_spark.tables.timestamps import DAY

_LOOKUP_ROWS: Final = 1 << 19
"""The number of messages that are looked up in the lake at a time."""
_MILLISECOND: Final = 1_000
_ROW: Final = "row"


def skip_repeated_spans(lake: Lake, files: Sequence[LoadFile], bounds: TimeBounds) -> int:
    """Skip the OpenTelemetry spans that are already stored, or are in an earlier file.

    Return the number of skipped puts. Repeats occur because exports overlap, and exporters resend.
    Only files with times finer than a millisecond are compared, because an application may give all
    its messages one ID. Spans outside `bounds` are not loaded, so they do not count as earlier.

    Call this before activity trace adds its rows: until then, only spans give a file both messages
    and routes.
    """
    span_files = [file for file in files if file.has_spans]
    for file in span_files:
        file.message_of = _messages_of_spans(file)
    span_files = list(filter(has_microsecond_times, span_files))
    if not span_files:
        return 0

    # Skip the repeated messages first, and then the repeated routes.
    interrupted = interrupted_loads(files)
    for file, is_repeat in _repeats_by_file(lake, MESSAGES.name, span_files, bounds, interrupted):
        file.skip_puts(is_repeat.astype(np.int64))
    table = OBSERVED_ROUTES.name
    for file, is_repeat in _repeats_by_file(lake, table, span_files, bounds, interrupted):
        _note_repeated_failures(file, file.rows[table], is_repeat)
        file.rows[table] = rows_where(file.rows[table], ~is_repeat)
        file.message_of = file.message_of[~is_repeat]
    return sum(file.repeated for file in span_files)


def _repeats_by_file(
    lake: Lake, table: str, files: Sequence[LoadFile], bounds: TimeBounds, without: Sequence[str]
) -> Iterator[tuple[LoadFile, Mask]]:
    """Pair each file with a mask of its repeated rows for one lake table."""
    keys = [file.rows[table].select(IDENTITY) for file in files]
    is_repeat = _find_repeats(lake, table, pa.concat_tables(keys), bounds, without)
    return zip(files, np.split(is_repeat, table_ends(keys)[:-1]), strict=True)


def _messages_of_spans(file: LoadFile) -> Longs:
    """Return, for each route in a file of spans, the index of its message; -1 if it has none.

    Each successful put gives one route and one message, in the same order. If their numbers differ,
    because of probes or rejects, they cannot be paired and every route gets -1.
    """
    has_succeeded = (
        pc.equal(file.rows[OBSERVED_ROUTES.name][c.REASON], 0).fill_null(False).to_numpy()
    )
    counts_agree = has_succeeded.sum() == file.rows[MESSAGES.name].num_rows
    message_indices = np.cumsum(has_succeeded) - 1
    return np.where(has_succeeded & counts_agree, message_indices, _NO_MESSAGE)


def has_microsecond_times(file: LoadFile) -> bool:
    """Return whether any of a file's put times is finer than a millisecond.

    Only such times tell two puts with the same message ID apart reliably enough to skip one.
    """
    micros = file.rows[MESSAGES.name][c.PUT_TIME].cast(pa.int64()).to_numpy()
    return bool(np.any(micros % _MILLISECOND))


def _find_repeats(
    lake: Lake, table: str, keys: pa.Table, bounds: TimeBounds, without: Sequence[str]
) -> Mask:
    """Return a mask of the puts in `keys` that the lake's `table` has, or that occur earlier."""
    # A put can be compared if it is within the bounds, and has no null in its key.
    is_comparable = np.zeros(keys.num_rows, dtype=np.bool_)
    for start, part in table_slices(keys):
        numbered = part.append_column(_ROW, pa.array(start + np.arange(part.num_rows)))
        comparable = bounds.within(table, numbered).drop_null()
        is_comparable[comparable[_ROW].to_numpy()] = True

    # Only the few puts that share a hash are compared with each other in full.
    suspects = suspected_repeats(keys)
    suspects = suspects[is_comparable[suspects]]
    is_repeat = is_in_lake(lake, table, keys, np.flatnonzero(is_comparable), without)
    # A user's table may have supplied the put too, with a slightly different time.
    if table == MESSAGES.name:
        is_repeat |= is_comparable & is_listed(lake, keys, without)
    occurs_earlier = Gatherer(keys).take(suspects).to_pandas().duplicated()
    is_repeat[suspects] |= occurs_earlier.to_numpy()
    return is_repeat


def is_in_lake(
    lake: Lake, name: str, keys: pa.Table, to_check: Longs, without: Sequence[str] = ()
) -> Mask:
    """Return a mask of the rows of `keys` already stored in the Delta table `name`.

    Only the row indices in `to_check` are looked up, and the loads in `without` are ignored. A
    channel's put counts as stored in `messages` if it is in `sightings`.
    """
    tables = (name, SIGHTINGS.name) if name == MESSAGES.name else (name,)
    is_stored = np.zeros(keys.num_rows, dtype=np.bool_)
    if not len(to_check) or not lake.exists(name):
        return is_stored
    for start in range(0, len(to_check), _LOOKUP_ROWS):
        rows = to_check[start : start + _LOOKUP_ROWS]
        wanted = keys.take(pa.array(rows))
        times = pc.min_max(wanted[c.PUT_TIME]).as_py()
        period = (times["min"], times["max"])
        stored: list[pa.Table] = []
        for table in tables:
            stored += read_rows_in_period(lake, table, keys.column_names, period, without)
        if stored:
            existing = pa.concat_tables(stored).cast(keys.schema)
            matches = wanted.append_column(_ROW, pa.array(rows)).join(
                existing, keys.column_names, join_type="left semi", use_threads=False
            )
            is_stored[matches[_ROW].to_numpy()] = True
    return is_stored


_NO_MESSAGE: Final = -1
_FAILURE_KEY: Final = (c.QMGR, c.PUT_TIME, c.OBJECT_TYPE, c.OBJECT_NAME, c.OBJECT_QMGR, c.REASON)
"""The columns that identify a failed put or MQOPEN, which has no message ID."""


@dataclass(frozen=True, slots=True)
class TraceNotes:
    """The counts that a load reports about activity trace.

    Attributes:
        repeated: puts that the files or the lake already had; each is loaded once.
        unopened: MQPUTs whose MQOPEN options are unknown.
        set_back: by queue manager, puts that are earlier than the one before in their connection.
        failed: applications' failed puts that no snapshot explains.
    """

    repeated: int = 0
    unopened: int = 0
    set_back: Counter[str] = field(default_factory=Counter)
    failed: int = 0


def read_record_files(files: Sequence[LoadFile], on_progress: OnProgress) -> pa.Table:
    """Parse files of MQ traces, events or statistics, attaching the table rows to each file.

    Return the MQI calls in all the activity traces, as one Arrow table.
    """
    calls = TableSpool(SCHEMA)
    spools_of_file: dict[str, TableSpool] = {}
    parts = [part for file in files for part in file.parts]
    for done, (part, parsed) in enumerate(read_parts(parts)):
        on_progress("reading records", done, len(parts))
        file = files[part.file]
        calls_of_part = _add_part_rows(file, part, parsed, spools_of_file)
        _spool_operations(calls, part, calls_of_part)
        # The parts arrive in order, so this file is complete.
        if part is file.parts[-1]:
            file.rows |= {table: spool.table() for table, spool in spools_of_file.items()}
            spools_of_file.clear()
    if parts:
        on_progress("reading records", len(parts), len(parts))
    return calls.table()


def add_earlier_opens(
    operations: pa.Table, loaded_files: Sequence[Path], options: ReadOptions
) -> pa.Table:
    """Add the MQOPENs and MQCLOSEs of already loaded trace files to the `operations`.

    Those files are read again only if some MQPUT has no MQOPEN in the new files.
    """
    if not loaded_files or not operations.num_rows:
        return operations
    handles = match_puts_to_opens(operations)
    is_put = pc.equal(operations[KIND], OperationKind.PUT.value).to_numpy()
    # `opened` has the row of each put's MQOPEN, or -1 if there is none.
    lacks_open = is_put & ~handles.is_duplicate & (handles.opened < 0)
    if not lacks_open.any():
        return operations
    spool = TableSpool(SCHEMA)
    for path in loaded_files:
        for part, rows in read_parts([*loaded_trace_parts(path, options)]):
            _spool_operations(spool, part, _opens_and_closes(rows.operations))
    # The old calls come last. Only the first copy of an event counts, and the old copy lacks its
    # puts.
    return pa.concat_tables([operations, spool.table()])


def _spool_operations(spool: TableSpool, part: FilePart, operations: pa.Table) -> None:
    number = np.full(operations.num_rows, part.file, dtype=np.int32)
    spool.write(operations.append_column(FILE, pa.array(number)))


def _opens_and_closes(operations: pa.Table) -> pa.Table:
    is_open_or_close = pc.is_in(
        operations[KIND], pa.array([OperationKind.OPEN, OperationKind.CLOSE])
    )
    has_succeeded = pc.equal(pc.fill_null(operations["reasoncode"], 0), 0)
    return operations.filter(pc.and_(is_open_or_close, has_succeeded))


def _add_part_rows(
    file: LoadFile, part: FilePart, result: RecordedRows, spools: dict[str, TableSpool]
) -> pa.Table:
    """Add the rows and rejects parsed from a byte range to their file; return its traced calls.

    From a range that was loaded before, only the successful MQOPENs and MQCLOSEs are used.

    `spools` collects the file's rows by table, and is extended in place.
    """
    operations = result.operations
    if part.is_known:
        return _opens_and_closes(operations)
    file.needless += Counter(
        {replace_surrogates(kind): count for kind, count in result.needless.items()}
    )
    file.add_rejects(result.refused)
    for name, rows in result.rows.items():
        if name not in spools:
            spools[name] = TableSpool(rows.schema)
        spools[name].write(rows)
    return operations


def add_traced_puts(
    lake: Lake, files: Sequence[LoadFile], operations: pa.Table
) -> tuple[TraceNotes, pa.Table]:
    """Derive messages and their destinations from activity trace, and attach them to their files.

    Those already stored are skipped. Return counts for the summary, and rows for `open_handles`.
    """
    if not operations.num_rows:
        return TraceNotes(), OPEN_HANDLES.arrow(OPEN_HANDLES.names).empty_table()
    trace = derive_traced_puts(operations, [file.name for file in files])
    # The MQOPEN of some puts came with an earlier load.
    opens = stored_opens(lake, trace.unopened_handles)
    messages = with_opens(trace.messages, opens)
    routes = with_opens(trace.routes, opens)
    # If any MQOPEN was found, count again the puts that still lack one. Those are the puts that
    # have no bind option, and that no channel made.
    lacks_open = pc.and_(messages[c.BIND].is_null(), messages[c.INBOUND_CHANNEL].is_null())
    unopened = pc.sum(lacks_open, min_count=0).as_py() if opens.num_rows else trace.unopened
    trace = replace(trace, messages=messages, routes=routes, unopened=unopened)
    in_lake = _find_in_lake(lake, trace, interrupted_loads(files))

    _divide_among_files(files, trace, in_lake)
    for number, line, text, reason in trace.refused:
        files[number].add_rejects([RejectedRecord(line, text, reason)])
    _add_units(files, trace)

    repeated = trace.repeated.sum() + in_lake.messages.sum() + in_lake.failures.sum()
    return TraceNotes(int(repeated), trace.unopened, trace.set_back), trace.opens


def note_repeated_hours(
    files: Sequence[LoadFile], operations: pa.Table, zone: ZoneInfo | None
) -> None:
    """Record the traced puts whose local time occurs twice, because the clocks went back.

    Each file gets a doubt for each such night. `zone` is the user's --time-zone; None if not set.
    """
    if zone is None or not operations.num_rows:
        return
    for _, part in table_slices(operations):
        repeated = _puts_in_repeated_hours(part, zone).to_pandas()
        for (number, _), of_day in repeated.groupby([FILE, repeated["first"] // DAY]):
            first = int(of_day["first"].min())
            files[number].note_repeated_hour(len(of_day), first, int(of_day["last"].max()))


def _puts_in_repeated_hours(operations: pa.Table, zone: ZoneInfo) -> pa.Table:
    """Return the puts whose local time occurs twice, because the clocks went back.

    The result has each put's FILE, and its two possible times in microseconds as `first` and
    `last`.
    """
    puts = operations.select([FILE, TIME]).filter(has_local_time(operations))
    # Each time is the earlier reading of its local time. A repeated hour has a later one too.
    local = pc.local_timestamp(puts[TIME].cast(pa.timestamp("us", zone.key)))
    later = pc.assume_timezone(local, zone.key, ambiguous="latest", nonexistent="latest")
    times = {"first": puts[TIME].cast(pa.int64()), "last": later.cast(pa.int64())}
    readings = pa.table({FILE: puts[FILE], **times})
    return readings.filter(pc.field("last") > pc.field("first"))


def _add_units(files: Sequence[LoadFile], trace: ActivityRows) -> None:
    """Give each trace file its commits, backouts and uncommitted puts."""
    for table, rows in trace.units.items():
        file_numbers = rows[FILE].to_numpy()
        for number in np.unique(file_numbers).tolist():
            rows_of_file = rows_where(rows.drop_columns(FILE), file_numbers == number)
            # Any row makes a file count as valid. If all its puts were rejected, it must stay
            # unusable, so its rows are then added only if they show a backout.
            if files[number].has_valid_content or pc.any(rows_of_file[IS_BACKED_OUT]).as_py():
                append_rows(files[number], table, rows_of_file)


@dataclass(frozen=True, slots=True)
class _LakeRows:
    """Masks of the traced rows that the lake has, from an earlier load or another program.

    Attributes:
        messages: for each message, the lake has the put.
        failures: for each route, the lake has the failed put or MQOPEN.
        routes: for each route, the lake has it.
    """

    messages: Mask
    failures: Mask
    routes: Mask


def _find_in_lake(lake: Lake, trace: ActivityRows, without: Sequence[str]) -> _LakeRows:
    keys = trace.messages.select(IDENTITY)
    # An application can reuse an ID, so an exact match also needs a time with microseconds.
    is_identifiable = trace.is_exact & keys[c.MESSAGE_ID].is_valid().to_numpy()
    is_stored = is_in_lake(lake, MESSAGES.name, keys, np.flatnonzero(is_identifiable), without)
    # `is_listed` finds the puts that a user's table has supplied, whose times can differ slightly.
    messages = is_stored | is_listed(lake, keys, without)
    routes = _routes_in_lake(lake, trace, messages)
    # A failed call may have no message ID, so it is recognized by its target, its reason and its
    # exact time.
    keys = trace.routes.select(_FAILURE_KEY)
    has_failed = pc.not_equal(keys[c.REASON], 0).to_numpy()
    to_check = np.flatnonzero(trace.is_exact_route & has_failed)
    failures = is_in_lake(lake, OBSERVED_ROUTES.name, keys, to_check, without)
    return _LakeRows(messages=messages, failures=failures, routes=routes)


def _divide_among_files(files: Sequence[LoadFile], trace: ActivityRows, in_lake: _LakeRows) -> None:
    """Give each file its counts, and its new messages and routes, from the trace of all files."""
    # `messages_of`, `routes_of`, `repeated` and `backed_out` are counts by file.
    message_starts = np.cumsum([0, *trace.messages_of])
    route_starts = np.cumsum([0, *trace.routes_of])
    for number, file in enumerate(files):
        file.repeated += int(trace.repeated[number])
        file.needless += Counter({"backed-out put": int(trace.backed_out[number])})
        has_puts = bool(trace.messages_of[number] or trace.repeated[number])
        # If the traces repeat each other's puts, all those with puts form one load.
        file.is_joint = has_puts and bool(trace.repeated.any())
        messages = slice(message_starts[number], message_starts[number + 1])
        routes = slice(route_starts[number], route_starts[number + 1])
        _add_new_traced_rows(file, trace, in_lake, messages, routes)


def _add_new_traced_rows(
    file: LoadFile, trace: ActivityRows, in_lake: _LakeRows, messages: slice, routes: slice
) -> None:
    """Attach a trace file's messages and destinations to it for writing, except stored ones."""
    is_stored = in_lake.messages[messages]
    is_stored_failure = in_lake.failures[routes]
    file.repeated += int(np.count_nonzero(is_stored)) + int(np.count_nonzero(is_stored_failure))
    route_messages = _RouteMessages(trace.message_of[routes], messages.start, is_stored)
    # A route is not new if it is a failure that the lake has, or if the lake has both it and its
    # put.
    is_stored_route = in_lake.routes[routes]
    is_new_route: Mask = ~is_stored_failure
    for part in index_slices(len(is_new_route)):
        has_stored_put = route_messages.look_up(is_stored, part, default=False)
        is_new_route[part] &= ~(has_stored_put & is_stored_route[part])
    # This counts the file's earlier rows, so it must run before the new ones are appended.
    _link_new_routes(file, route_messages, is_new_route)

    file.note_repeats(trace.messages[messages], is_stored.astype(np.int64))
    _note_repeated_failures(file, trace.routes[routes], is_stored_failure)
    append_rows(file, MESSAGES.name, rows_where(trace.messages[messages], ~is_stored))
    append_rows(file, OBSERVED_ROUTES.name, rows_where(trace.routes[routes], is_new_route))


@dataclass(frozen=True, slots=True)
class _RouteMessages:
    """The messages of one file's traced routes.

    Attributes:
        message_of: for each route, its message's index among those of all files; -1 = none.
        first_message: that index for the file's first message.
        is_stored: for each of the file's messages, whether the lake already has it.
    """

    message_of: Longs
    first_message: int
    is_stored: Mask

    def look_up(self, by_message: np.ndarray, routes: slice, *, default: int) -> np.ndarray:
        """Return for some routes the value of their message, or `default` if they have none."""
        message_of = self.message_of[routes]
        has_message = message_of >= 0
        values = np.full(len(message_of), default, by_message.dtype)
        values[has_message] = by_message[message_of[has_message] - self.first_message]
        return values


def _link_new_routes(file: LoadFile, messages: _RouteMessages, is_new_route: Mask) -> None:
    """Extend `file.message_of` with the message index of each route that is about to be added.

    The index is the one that the message will have among the file's rows, once the puts that the
    lake has are left out. The route of such a put gets _NO_MESSAGE; its message ID is enough to
    match it with the stored put.
    """
    # The file may already have messages and routes, from spans or events.
    earlier_messages = file.counts.get(MESSAGES.name, 0)
    earlier_routes = file.counts.get(OBSERVED_ROUTES.name, 0)
    new_indices = np.cumsum(~messages.is_stored, out=scratch_array(len(messages.is_stored)))
    new_indices += earlier_messages - 1
    new_indices[messages.is_stored] = _NO_MESSAGE

    links = scratch_array(earlier_routes + int(np.count_nonzero(is_new_route)))
    links[:earlier_routes] = file.message_of if len(file.message_of) else _NO_MESSAGE
    filled = earlier_routes
    for part in index_slices(len(is_new_route)):
        new_links = messages.look_up(new_indices, part, default=_NO_MESSAGE)[is_new_route[part]]
        links[filled : filled + len(new_links)] = new_links
        filled += len(new_links)
    file.message_of = links


def _note_repeated_failures(file: LoadFile, routes: pa.Table, is_stored: Mask) -> None:
    """Add to a file's `repeated_puts` its failed calls that the lake already has.

    This records that the file has them too, so they stay in the lake if the load that first
    supplied them is undone. `is_stored` marks the `routes` that the lake has.
    """
    if is_stored.any():
        failures = rows_where(routes, is_stored).filter(pc.field(c.REASON) != 0)
        file.note_repeats(as_messages(failures), np.ones(failures.num_rows, np.int64))


def append_rows(file: LoadFile, name: str, rows: pa.Table) -> None:
    if rows.num_rows:
        file.rows[name] = pa.concat_tables([file.rows[name], rows]) if name in file.rows else rows


def _routes_in_lake(lake: Lake, trace: ActivityRows, puts: Mask) -> Mask:
    """Return a mask of activity trace's routes that are already stored.

    `puts` is a mask of the trace's puts that are stored. The result matters only for the routes of
    those puts. So if there are none, nothing is looked up and the mask is all true.
    """
    if not puts.any():
        return np.ones(trace.routes.num_rows, dtype=np.bool_)
    keys = trace.routes.select(IDENTITY)
    # A route can be recognized only if it has both a message ID and an exact time.
    is_identifiable = trace.is_exact_route & keys[c.MESSAGE_ID].is_valid().to_numpy()
    return is_in_lake(lake, OBSERVED_ROUTES.name, keys, np.flatnonzero(is_identifiable))


def link_routes(file: LoadFile, put_seq: Longs, first: int) -> None:
    """Give a file's traced destinations (`observed_routes`) the put_seq of their messages.

    `put_seq` covers the messages of all files, and this file's start at index `first`.
    """
    if OBSERVED_ROUTES.name not in file.rows or not len(file.message_of):
        return
    routes = file.rows[OBSERVED_ROUTES.name]
    numbers = scratch_array(routes.num_rows)
    has_message = np.zeros(routes.num_rows, dtype=np.bool_)
    for part in index_slices(routes.num_rows):
        message_of = file.message_of[part]
        is_linked = message_of >= 0
        has_message[part] = is_linked
        numbers[part][is_linked] = put_seq[first + message_of[is_linked]]

    # Building the column from buffers leaves the numbers in their temporary file.
    _, validity = pa.array(has_message).buffers()
    column = pa.Array.from_buffers(pa.int64(), len(numbers), [validity, pa.py_buffer(numbers)])
    index = routes.schema.get_field_index(c.PUT_SEQ)
    file.rows[OBSERVED_ROUTES.name] = routes.set_column(index, routes.schema.field(index), column)
