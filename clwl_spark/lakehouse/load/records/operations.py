"""Convert the MQI calls of activity trace to a typed table, and find duplicates among them.

An "event" is one trace message, which has several calls of one connection. A time is "exact" if it
has microseconds. The kinds of call are ordered so that `kind >= OperationKind.PUT` means an MQPUT
or an MQPUT1.

`fields` maps each field of a call to its raw values, and `columns` to its converted ones. `errors`
collects the reason for each invalid row. A call's `EVENT` is the index of its event, and `PLACE`
its position in that event. `SEQUENCE` numbers the events of a connection. `IS_CONNECTION` means
that the trace has a connection ID, and not just a process and thread.

Grain: one row per operation. The table is not stored; `trace_puts` derives messages from it.
"""

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from datetime import datetime
from functools import lru_cache
from typing import Any, Final
from zoneinfo import ZoneInfo

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray

from clwl_spark.lakehouse.load.records.clocks import TraceClock
from clwl_spark.lakehouse.load.spool import (
    Longs,
    Mask,
    scratch_array,
    suspects_in_parts,
    table_slices,
)
from clwl_spark.mq.read.records import MAX_REJECT_TEXT
from clwl_spark.mq.traffic.activity import FIELDS, ActivityEvent, OperationKind, Operations
from clwl_spark.mq.traffic.read import RejectedRecord
from clwl_spark.rows import pick
from clwl_spark.tables.timestamps import SECOND, to_epoch_micros

KIND = "kind"
LINE = "line"
EVENT = "event"
PLACE = "place"
QMGR = "qmgr"
CONNECTION = "connection"
IS_CONNECTION = "is_connection"
SEQUENCE = "sequence"
BY_CLUSTER = "by_cluster"
BY_SENDER = "by_sender"
INBOUND = "inbound_channel"
APPLICATION = "application"
STARTED = "started"
CONTEXT = "context"
TIME = "time"
IS_EXACT = "is_exact"
OPENED_AT = "opened_at"

FILE: Final = "file"
"""The column that is added to the operations, with the index of their file."""

_NAME: Final = pa.dictionary(pa.int32(), pa.string())
_TIMESTAMP: Final = pa.timestamp("us", tz="UTC")
SCHEMA: Final = pa.schema(
    {
        KIND: pa.int8(),
        LINE: pa.int64(),
        EVENT: pa.int32(),
        PLACE: pa.int32(),
        QMGR: _NAME,
        CONNECTION: _NAME,
        IS_CONNECTION: pa.bool_(),
        SEQUENCE: pa.int32(),
        BY_CLUSTER: pa.bool_(),
        BY_SENDER: pa.bool_(),
        INBOUND: _NAME,
        APPLICATION: _NAME,
        STARTED: pa.int64(),
        CONTEXT: pa.string(),
        TIME: _TIMESTAMP,
        IS_EXACT: pa.bool_(),
        OPENED_AT: _NAME,
        **dict.fromkeys(
            ("hobj", "reasoncode", "openoptions", "putoptions", "persistence", "msglength"),
            pa.int32(),
        ),
        **dict.fromkeys(
            ("objecttype", "objectname", "objectqmgr", "objectstring", "resolvedobjectstring",
             "resolvedqname", "resolvedqmgr", "resolvedlocalqname", "remoteqmgr", "msgtype"), _NAME
        ),
        **dict.fromkeys(("msgid", "groupid"), pa.binary()),
    }
)  # fmt: skip
"""`is_exact`: the time has microsecond precision. `opened_at`: an MQOPEN's time as written.
`started`: the event's first time, if it has no connection ID. `context`: the MQMD's put time."""

_EVENT_COLUMNS: Final = ActivityEvent._fields
_OPEN_TIME_FIELDS: Final = ("highrestime", "operationdate", "operationtime")
_INT32_LIMIT: Final = 1 << 31
_MAX_MICROS: Final = 253_402_300_800_000_000
MQOO_OUTPUT: Final = 0x10
_SET_BY_PUTTER: Final = 0x200 | 0x800
"""MQPMO_PASS_ALL_CONTEXT and MQPMO_SET_ALL_CONTEXT: put date and time are another message's."""
_WARNING: Final = re.compile(r"warning|^1$", re.IGNORECASE)
"""MQCC_WARNING, as any of the tools writes it."""
RowErrors = dict[int, str]
"""Row index -> why the row is rejected."""


def operations_table(
    operations: Operations, zone: ZoneInfo | None
) -> tuple[pa.Table, list[RejectedRecord]]:
    """Convert activity trace's MQI calls to an Arrow table. Return it and the rejected calls.

    `zone` applies to times that MQ writes without one. Without it, puts with only such a time are
    rejected.
    """
    if not operations.rows:
        return SCHEMA.empty_table(), []
    # Turn the rows into columns, and convert each to its type.
    values_by_field = zip(*operations.rows, strict=True)
    fields = dict(zip((KIND, EVENT, PLACE, *FIELDS), values_by_field, strict=True))
    errors: RowErrors = {}
    columns = {
        name: _convert_column(name, values, errors)
        for name, values in fields.items()
        if name in SCHEMA.names
    }
    columns["reasoncode"] = _clear_warning_reasons(
        columns["reasoncode"], fields["compcode"], columns[KIND]
    )

    # The puts are dated first, because their times show the zone for the other calls.
    columns[TIME], columns[IS_EXACT] = _operation_times(fields, columns["putoptions"], zone, errors)
    columns[TIME] = _date_other_calls(operations, fields, columns, zone)
    _reject_undated_failures(columns, errors)

    # Add what each call takes from its event, and what orders or identifies it.
    columns |= _event_columns(operations.events, columns[EVENT])
    columns[STARTED] = _event_starts(operations.events, columns)
    columns[OPENED_AT] = _opened_at(fields)
    columns[CONTEXT] = _put_context(fields)
    table = pa.table(pick(columns, SCHEMA.names), schema=SCHEMA)
    if not errors:
        return table, []

    is_usable = np.ones(table.num_rows, dtype=np.bool_)
    is_usable[list(errors)] = False
    return table.filter(pa.array(is_usable)), _as_rejects(operations.events, fields, errors)


def _as_rejects(
    events: Sequence[ActivityEvent], fields: Mapping[str, Sequence[Any]], errors: RowErrors
) -> list[RejectedRecord]:
    rejects = []
    for row, reason in sorted(errors.items()):
        event = events[fields[EVENT][row]]
        call = f"{fields['operationid'][row]} {fields['objectname'][row] or ''}"
        rejects.append(RejectedRecord(event.line, call[:MAX_REJECT_TEXT].rstrip(), reason))
    return rejects


def _clear_warning_reasons(
    reasons: pa.Array, completion_codes: Sequence[Any], kinds: pa.Array
) -> pa.Array:
    """Set the reason code to 0 for calls that completed with a warning, because they succeeded.

    A commit keeps its reason: MQCMIT and MQDISC report a backout as a warning, with 2003.
    """
    has_reason = reasons.fill_null(0).to_numpy() != 0
    is_commit = kinds.to_numpy() == OperationKind.COMMIT
    is_warning = np.zeros(len(reasons), dtype=np.bool_)
    for row in np.flatnonzero(has_reason & ~is_commit).tolist():
        is_warning[row] = bool(_WARNING.search(str(completion_codes[row])))
    return pc.if_else(pa.array(is_warning), pa.scalar(0, reasons.type), reasons)


def _event_columns(events: Sequence[ActivityEvent], indices: pa.Array) -> dict[str, pa.Array]:
    cells = zip(*events, strict=True)
    return {
        name: _to_arrow(values, SCHEMA.field(name).type).take(indices)
        for name, values in zip(_EVENT_COLUMNS, cells, strict=True)
    }


def _event_starts(events: Sequence[ActivityEvent], columns: Mapping[str, pa.Array]) -> Longs:
    """Return, for each call, the start time of its event, by which events are sorted.

    It is 0 if the trace has a connection ID, because the events' sequence numbers are then enough.
    Without an ID they are not, because they restart when a thread connects again.
    """
    event_of_call = columns[EVENT].to_numpy()
    time = columns[TIME].cast(pa.int64()).fill_null(_MAX_MICROS).to_numpy()
    is_exact = columns[IS_EXACT].to_numpy(zero_copy_only=False)
    has_exact_time = np.zeros(len(events), dtype=np.bool_)
    has_exact_time[event_of_call[is_exact]] = True

    # An event starts at its earliest exact time. Only if it has none do other times count.
    is_used = is_exact | ~has_exact_time[event_of_call]
    starts = np.full(len(events), _MAX_MICROS)
    np.minimum.at(starts, event_of_call[is_used], time[is_used])
    starts %= _MAX_MICROS  # An event without any time gets 0.

    _keep_file_order(events, starts, has_exact_time)
    return np.where(columns[IS_CONNECTION], 0, starts[event_of_call])


def _keep_file_order(events: Sequence[ActivityEvent], starts: Longs, has_exact_time: Mask) -> None:
    """Raise some `starts` in place, so that a connection's events keep their file order.

    An event without an exact time starts on a whole second. With 10:00:01.000, it would sort before
    a previous event at 10:00:01.250, so it takes that start instead. `event_order` later adds the
    sequence numbers, which break the tie.
    """
    previous: dict[tuple[str, str], tuple[int, int]] = {}
    # A start of 0 means that the event has no time, so it is skipped.
    for index in np.flatnonzero(starts).tolist():
        event = events[index]
        connection = (event.qmgr, event.connection)
        previous_start, previous_sequence = previous.get(connection, (0, 0))
        if not has_exact_time[index] and starts[index] // SECOND == previous_start // SECOND:
            # After a reconnect the sequence is 0 again. The start must then exceed the previous
            # event's start plus its sequence number.
            delay = previous_sequence + 1 if event.sequence == 0 else 0
            starts[index] = max(starts[index], previous_start + delay)
        previous[connection] = (starts[index], event.sequence)


def _date_other_calls(
    operations: Operations,
    fields: Mapping[str, Sequence[Any]],
    columns: Mapping[str, pa.Array],
    zone: ZoneInfo | None,
) -> pa.Array:
    """Return the time column, filled in for the calls that are not puts.

    MQ writes only a local time for those calls, which `TraceClock` converts to UTC.
    """
    if not columns[TIME].null_count:
        return columns[TIME]
    # A time of 0 stands for a call that is not dated yet.
    times = columns[TIME].cast(pa.int64()).fill_null(0).to_numpy().copy()
    event = columns[EVENT].to_numpy()
    # The first call of each event that has a time shows the event's offset from UTC.
    dated = np.flatnonzero(times)
    first_rows = dated[run_starts(event[dated])].tolist()
    clock = TraceClock(operations, fields, {row: int(times[row]) for row in first_rows}, zone)
    is_other = columns[KIND].to_numpy() < OperationKind.PUT
    for row in np.flatnonzero(is_other & (times == 0)).tolist():
        time = clock.time_of(row) or 0
        # The time is cut to a whole second, so it can be just before that of the previous call. It
        # then takes that call's time, to keep their order.
        follows_in_event = row > 0 and event[row - 1] == event[row]
        if follows_in_event and 0 < times[row - 1] - time < SECOND:
            time = times[row - 1]
        times[row] = time
    is_invalid = (times <= 0) | (times >= _MAX_MICROS)
    return pa.array(times, mask=is_invalid).cast(_TIMESTAMP)


def _reject_undated_failures(columns: Mapping[str, pa.Array], errors: RowErrors) -> None:
    """Report the failed MQOPENs for output that have no time, instead of losing them."""
    calls = pa.table(pick(columns, (KIND, "reasoncode", "openoptions", TIME)))
    why = "the failed MQOPEN has no valid timestamp, or one without a time zone: use --time-zone"
    is_undated = calls[TIME].is_null().to_numpy()
    for row in np.flatnonzero(failed_opens(calls) & is_undated).tolist():
        errors.setdefault(row, why)


def has_local_time(operations: pa.Table) -> Mask:
    """Return a mask of the puts whose time was taken from the call's local time.

    They have neither an exact time nor a usable put time in their MQMD; see `_parse_put_time`.
    """
    # An application that passes or sets the context supplies the MQMD's put time itself, so that is
    # not the time of this put. `CONTEXT` is null if the MQMD has no put time.
    is_put = operations[KIND].to_numpy() >= OperationKind.PUT
    is_set_by_putter = (int_column(operations, "putoptions") & _SET_BY_PUTTER) != 0
    lacks_put_time = operations[CONTEXT].is_null().to_numpy() | is_set_by_putter
    mask: Mask = is_put & ~operations[IS_EXACT].to_numpy() & lacks_put_time
    return mask


def failed_opens(operations: pa.Table) -> Mask:
    """Return a mask of the MQOPENs for output that failed."""
    is_failure: Mask = int_column(operations, KIND) == OperationKind.OPEN
    is_failure &= int_column(operations, "reasoncode") != 0
    is_failure &= (int_column(operations, "openoptions") & MQOO_OUTPUT) != 0
    return is_failure


def _put_context(fields: Mapping[str, Sequence[Any]]) -> pa.Array:
    """Return the digits of each put's PutDate and PutTime, which channels pass on unchanged.

    They help to recognize the same message on another queue manager. If any value is not text, the
    whole column is null.
    """
    try:
        date_and_time = [pa.array(fields[name], pa.string()) for name in ("putdate", "puttime")]
    except (pa.ArrowException, UnicodeError):
        return pa.nulls(len(fields[KIND]), pa.string())
    digits = pc.binary_join_element_wise(*date_and_time, "")
    if pc.utf8_is_digit(digits).false_count:
        digits = pc.replace_substring_regex(digits, r"\D", "")
    return pc.if_else(pc.equal(digits, ""), None, digits)


def _opened_at(fields: Mapping[str, Sequence[Any]]) -> pa.Array:
    """Return each MQOPEN's timestamp as activity trace spells it; null for other MQI calls.

    The text goes into the hash for `open_id`, which therefore does not depend on the time zone.
    """
    times: list[str | None] = [None] * len(fields[KIND])
    for row, kind in enumerate(fields[KIND]):
        if kind == OperationKind.OPEN:
            times[row] = " ".join(ascii(fields[name][row]) for name in _OPEN_TIME_FIELDS)
    return _to_arrow(times, _NAME)


def _to_arrow(values: Sequence[Any], arrow_type: pa.DataType) -> pa.Array:
    if arrow_type == _NAME:
        return pa.array(values, pa.string()).dictionary_encode()
    return pa.array(values, arrow_type)


def _convert_column(name: str, values: Sequence[Any], errors: RowErrors) -> pa.Array:
    """Convert a field of traced MQI calls to Arrow; invalid values are null and go in `errors`."""
    arrow_type = SCHEMA.field(name).type
    python_types = set(map(type, values))
    if python_types == {type(None)}:
        return pa.nulls(len(values), arrow_type)
    if arrow_type == _NAME:
        return _name_column(name, values, python_types, errors)
    if arrow_type == pa.binary():
        return pa.array(_parse_each(name, values, _parse_identifier, errors), arrow_type)

    # JSON has a constant as an object with its name and its value. Unwrapping all is faster.
    if python_types == {dict} and all("value" in constant for constant in values):
        values = [constant["value"] for constant in values]
        python_types = set(map(type, values))
    if not python_types <= {int, type(None)}:
        values = _parse_each(name, values, _parse_number, errors)
    return _int32_column(name, values, arrow_type, errors)


def _name_column(name: str, values: Sequence[Any], types: set[type], errors: RowErrors) -> pa.Array:
    """Convert MQ names to an Arrow dictionary array without trailing blanks; blank becomes null."""
    is_text = types <= {str, type(None)}
    try:
        texts = values if is_text else _parse_each(name, values, _parse_name, errors)
        names = pa.array(texts, pa.string())
    except UnicodeEncodeError:  # JSON allows lone surrogates. Parsing each value finds them.
        names = pa.array(_parse_each(name, values, _parse_name, errors), pa.string())

    encoded = names.dictionary_encode()
    distinct = encoded.dictionary.to_pylist()
    trimmed = [text.rstrip() or None for text in distinct]
    if trimmed == distinct:
        return encoded
    return pa.array(trimmed, pa.string()).take(encoded.indices).dictionary_encode()


def _parse_each(
    name: str, values: Iterable[Any], read: Callable[[Any], Any], errors: RowErrors
) -> list[Any]:
    """Parse each value with `read`. A failure gives None, and its reason is stored in `errors`."""
    parsed: list[Any] = []
    for row, value in enumerate(values):
        try:
            parsed.append(value if value is None else read(value))
        except (ValueError, TypeError, OverflowError):
            parsed.append(None)
            errors.setdefault(row, f"{name} {ascii(value)[:80]} is invalid")
    return parsed


def _int32_column(
    name: str, values: Sequence[Any], arrow_type: pa.DataType, errors: RowErrors
) -> pa.Array:
    """Build an Arrow integer array. A value beyond 32 bits is null, and is noted in `errors`."""
    # Convert all values at once if they fit. Otherwise find those that do not, one by one.
    with suppress(pa.ArrowInvalid, OverflowError):
        numbers = pa.array(values, arrow_type)
        lowest, highest = pc.min_max(numbers).as_py().values()
        if lowest is None or -_INT32_LIMIT <= lowest <= highest < _INT32_LIMIT:
            return numbers

    in_range = list(values)
    for row, value in enumerate(values):
        if value is not None and not -_INT32_LIMIT <= value < _INT32_LIMIT:
            errors.setdefault(row, f"the traced call's {name} {str(value)[:80]} is out of range")
            in_range[row] = None
    return pa.array(in_range, arrow_type)


def _parse_number(value: object) -> int | None:
    if isinstance(value, dict):
        # A constant has its number under "value", and a set of option flags under "options".
        value = value.get("value", value.get("options"))
    if value is None or type(value) is int:
        return value
    return _parse_number_text(str(value))


@lru_cache(4096)
def _parse_number_text(text: str) -> int:
    """Parse a decimal integer, or a hexadecimal one that starts with 0x."""
    text = text.strip().removesuffix(".0")
    return int(text, 16) if text[:2] in ("0x", "0X") else int(text)


def _parse_identifier(value: object) -> bytes | None:
    """Parse a hexadecimal message or group ID; None if it is all zeros, which means no ID."""
    identifier = bytes.fromhex(value)  # type: ignore[arg-type]  # another type is noted as wrong
    return identifier if identifier.strip(b"\0") else None


def _parse_name(value: object) -> str | None:
    if isinstance(value, dict):
        value = value.get("name", value.get("value"))
    if type(value) is int:
        return str(value)
    if value is not None and not isinstance(value, str):
        raise TypeError
    return value and value.encode().decode()  # This raises if it has a lone surrogate.


def _operation_times(
    fields: Mapping[str, Sequence[Any]], options: pa.Array, zone: ZoneInfo | None, errors: RowErrors
) -> tuple[pa.Array, pa.Array]:
    """Return each traced MQI call's time, and whether it has microsecond precision.

    An invalid time rejects a put. The local times of other calls are left to `_date_other_calls`.
    """
    exact_times = _exact_times_of_all_puts(fields)
    if exact_times is not None:
        return exact_times, exact_times.is_valid()

    row_count = len(fields[KIND])
    times: list[int | None] = [None] * row_count
    is_exact = [False] * row_count
    calls = zip(fields[KIND], fields["highrestime"], options.to_pylist(), strict=True)
    for row, (kind, highres_time, put_options) in enumerate(calls):
        is_put = kind >= OperationKind.PUT
        try:
            if highres_time is not None:
                times[row] = _parse_highres_time(highres_time)
                is_exact[row] = True
            elif is_put:
                time_fields = [fields[name][row] for name in _TIME_FIELDS]
                by_putter = bool((put_options or 0) & _SET_BY_PUTTER)
                times[row] = _parse_put_time(time_fields, zone, by_putter=by_putter)
        except (ValueError, TypeError, OverflowError) as error:
            if is_put:
                errors.setdefault(row, str(error) or "the traced MQI call has an invalid timestamp")
    return pa.array(times, pa.int64()).cast(_TIMESTAMP), pa.array(is_exact)


def _exact_times_of_all_puts(fields: Mapping[str, Sequence[Any]]) -> pa.Array | None:
    """Convert the highresTime of all calls in one step, which is the fast and usual case.

    The result is None if any put lacks a valid one. The calls must then be parsed one by one.
    """
    highres_times = fields["highrestime"]
    if not set(map(type, highres_times)) <= {int, type(None)}:
        return None
    with suppress(OverflowError, pa.ArrowInvalid):
        micros = pa.array(highres_times, pa.int64()).fill_null(0).to_numpy()
        is_valid = (micros > 0) & (micros < _MAX_MICROS)
        is_put = np.array(fields[KIND], np.int8) >= OperationKind.PUT
        if is_valid[is_put].all():
            return pa.array(micros, mask=~is_valid).cast(_TIMESTAMP)
    return None


_TIME_FIELDS: Final = ("putdate", "puttime", "operationdate", "operationtime")


def _parse_highres_time(value: object) -> int:
    """Parse highresTime, which is microseconds since 1970; raise ValueError if it is invalid."""
    number = int(str(value))
    if isinstance(value, float | bool) or not 0 < number < _MAX_MICROS:
        raise ValueError(
            f"the traced call's highresTime {str(value)[:80]} is not a valid timestamp: it must "
            "be microseconds since 1970"
        )
    return number


def _parse_put_time(fields: Sequence[Any], zone: ZoneInfo | None, *, by_putter: bool) -> int:
    """Return the time of a put that has no highresTime, in microseconds.

    `fields` has the values of _TIME_FIELDS. The MQMD's put time, which is UTC, is preferred. If the
    application has set that itself (`by_putter`), the call's local time is used.
    """
    put_date, put_time, date, time = fields
    if put_date and put_time and not by_putter:
        digits = f"{put_date}{put_time}0000"[:20]  # PutTime has hundredths, and %f microseconds.
        return to_epoch_micros(datetime.strptime(f"{digits}+0000", "%Y%m%d%H%M%S%f%z"))
    if not date or not time:
        raise ValueError(
            "the traced MQI call has no timestamp: it needs highresTime, or operationDate and "
            "operationTime"
        )
    if zone is None:
        raise ValueError("the timestamps have no time zone: use --time-zone")
    when = datetime.fromisoformat(f"{date}T{str(time).replace('.', ':')}")
    return to_epoch_micros(when.replace(tzinfo=zone))


class Connections:
    """Numbers the connections of a trace, consistently across slices of its operations."""

    def __init__(self) -> None:
        self._codes: dict[tuple[str | None, str | None], int] = {}

    @property
    def names(self) -> list[tuple[str | None, str | None]]:
        """The (queue manager, connection) of each number."""
        return list(self._codes)

    def codes(self, operations: pa.Table) -> Longs:
        """Return a connection number per traced MQI call, consistent across slices of a trace."""
        qmgrs = operations[QMGR].combine_chunks()
        connections = operations[CONNECTION].combine_chunks()
        # Pack each call's queue manager and connection into one integer.
        pairs = (_dictionary_codes(qmgrs) << 32) | (_dictionary_codes(connections) + 1)
        distinct, first_rows, pair_of_call = np.unique(
            pairs, return_index=True, return_inverse=True
        )

        # New connections are numbered in the order in which they first appear.
        code_of_pair = np.zeros(len(distinct), dtype=np.int64)
        for pair in np.argsort(first_rows, kind="stable").tolist():
            row = int(first_rows[pair])
            name = (qmgrs[row].as_py(), connections[row].as_py())
            code_of_pair[pair] = self._codes.setdefault(name, len(self._codes))
        return code_of_pair[pair_of_call]


def _dictionary_codes(names: pa.DictionaryArray) -> Longs:
    indices: Longs = pc.fill_null(names.indices, -1).to_numpy().astype(np.int64)
    return indices


def int_column(table: pa.Table, name: str, absent: int = 0) -> Longs:
    numbers: Longs = pc.fill_null(table[name], absent).to_numpy().astype(np.int64)
    return numbers


def run_starts(ordered: Longs) -> Mask:
    is_first = np.ones(len(ordered), dtype=np.bool_)
    is_first[1:] = np.diff(ordered) != 0
    return is_first


def run_ends(starts: Longs, length: int) -> Longs:
    """Return the last position of each run in an array, given the first position of each."""
    ends: Longs = np.append(starts[1:], length) - 1
    return ends


_NONE: Final = -1
_STRIDE: Final = np.int64(1_000_003)
_COLUMNS: Final = (
    KIND, QMGR, CONNECTION, IS_CONNECTION, SEQUENCE, PLACE, TIME, IS_EXACT, "hobj",
    "msgid", STARTED,
)  # fmt: skip


def find_duplicate_operations(operations: pa.Table, connections: Connections) -> tuple[Mask, bool]:
    """Return a mask of duplicate traced MQI calls, and whether each connection is in order.

    An operation is a duplicate if an earlier one has the same connection, microsecond and message
    ID. Without an exact time or an ID, the event's sequence number and the position in the event
    are compared instead. New connections are added to `connections`.
    """
    operations = operations.select(_COLUMNS)
    hashes = scratch_array(operations.num_rows)
    last_order: dict[int, int] = {}
    is_ordered = True
    # Hash each call, so that only calls with equal hashes need a full comparison. The order is
    # checked in the same pass.
    for start, part in table_slices(operations):
        codes = connections.codes(part)
        is_ordered = is_ordered and _are_in_order(codes, event_order(part), last_order)
        hashes[start : start + len(codes)] = _hash_rows([codes, *_duplicate_keys(part).values()])
    return _mark_duplicates(operations, hashes, connections), is_ordered


def _hash_rows(columns: Sequence[NDArray[Any]]) -> Longs:
    """Combine columns of numbers into one number per row. Different rows can collide."""
    with np.errstate(over="ignore"):
        terms = [column.astype(np.int64) * _STRIDE**power for power, column in enumerate(columns)]
        hashes: Longs = np.sum(terms, axis=0)
    return hashes


def event_order(operations: pa.Table) -> Longs:
    """Return numbers that sort the events of a connection.

    `STARTED` is the event's start time if the trace has no connection ID, and otherwise 0. The
    sequence number is added, so that it decides between equal starts.
    """
    return int_column(operations, STARTED) + int_column(operations, SEQUENCE)


def _are_in_order(codes: Longs, sequence: Longs, last: dict[int, int]) -> bool:
    """Return whether activity trace's event sequence numbers never decrease within a connection.

    `last` has each connection's last number in the earlier slices, and is updated.
    """
    by_connection = np.argsort(codes, kind="stable")
    codes = codes[by_connection]
    sequence = sequence[by_connection]
    starts = np.flatnonzero(run_starts(codes))
    ends = run_ends(starts, len(codes))

    decreases = np.diff(sequence) < 0
    decreases[ends[:-1]] = False  # The next number belongs to another connection.
    in_order = not decreases.any()

    runs = zip(codes[starts].tolist(), starts.tolist(), ends.tolist(), strict=True)
    for code, start, end in runs:
        first_number = sequence[start]
        in_order = in_order and bool(last.get(code, first_number) <= first_number)
        last[code] = int(sequence[end])
    return in_order


def _duplicate_keys(operations: pa.Table) -> dict[str, NDArray[Any]]:
    """Return the columns in which two calls of a connection must agree to be duplicates.

    A call with an exact time and a message ID is recognized by that time, which is in "at"; the
    caller compares the ID. Any other call is recognized by its position. "at" then has its event's
    sequence number and its place in the event, and STARTED has the event's start.
    """
    is_exact = operations[IS_EXACT].to_numpy() & operations["msgid"].is_valid().to_numpy()
    position = (int_column(operations, SEQUENCE) << 32) | int_column(operations, PLACE)
    time = pc.fill_null(operations[TIME].cast(pa.int64()), 0).to_numpy()
    return {
        "hobj": int_column(operations, "hobj", _NONE),
        KIND: int_column(operations, KIND),
        "is_exact": is_exact,
        "at": np.where(is_exact, time, position),
        STARTED: np.where(is_exact, 0, int_column(operations, STARTED)),
    }


def _mark_duplicates(operations: pa.Table, hashes: Longs, connections: Connections) -> Mask:
    """Return a mask of the traced MQI calls that equal an earlier one.

    `hashes` has a hash of each call. Different calls can share one, so those are compared in full.
    """
    is_duplicate = np.zeros(len(hashes), dtype=np.bool_)
    for rows, calls in suspects_in_parts(operations, hashes):
        keys = _full_keys(calls, rows, connections)
        key_columns = keys.drop_columns("row").column_names
        originals = keys.group_by(key_columns, use_threads=False).aggregate([("row", "min")])
        # Mark every compared call, and then clear the first of each set of equal ones.
        is_duplicate[keys["row"].to_numpy()] = True
        is_duplicate[originals["row_min"].to_numpy()] = False
    return is_duplicate


def _full_keys(calls: pa.Table, rows: Longs, connections: Connections) -> pa.Table:
    """Return the values that identify each call, and its index in the trace as `row`.

    Calls that cannot be identified are left out, so they never count as duplicates.
    """
    keys = {"connection": connections.codes(calls), **_duplicate_keys(calls)}
    message_id = pc.if_else(pa.array(keys["is_exact"]), calls["msgid"], b"")
    table = pa.table(keys)
    table = table.append_column("msgid", message_id).append_column("row", pa.array(rows))

    # Without a connection ID, positions repeat when a thread connects again. A call then needs an
    # exact time to be identified.
    has_own_identity = pc.or_(calls[IS_CONNECTION], calls[IS_EXACT])
    # The calls that never have an exact time are identified by the start of their event.
    has_event_start = pa.array((keys[KIND] < OperationKind.PUT) & (keys[STARTED] > 0))
    return table.filter(pc.or_(has_own_identity, has_event_start))
