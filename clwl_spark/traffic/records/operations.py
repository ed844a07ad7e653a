"""Convert the MQI calls of activity trace to a typed table, and find duplicates among them.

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

from clwl_spark.mq.read.records import MAX_REJECT_TEXT
from clwl_spark.mq.traffic.activity import FIELDS, ActivityEvent, OperationKind, Operations
from clwl_spark.mq.traffic.read import RejectedRecord
from clwl_spark.tables.timestamps import SECOND, to_epoch_micros
from clwl_spark.traffic.records.clocks import TraceClock
from clwl_spark.traffic.spool import (
    Gatherer,
    Longs,
    Mask,
    count_slices,
    indices_of_duplicates,
    scratch_array,
    table_slices,
)

KIND, LINE, EVENT, PLACE = "kind", "line", "event", "place"
QMGR, CONNECTION, IS_CONNECTION, SEQUENCE = "qmgr", "connection", "is_connection", "sequence"
BY_CLUSTER, TIME, IS_EXACT, OPENED_AT = "by_cluster", "time", "is_exact", "opened_at"
BY_SENDER, INBOUND, APPLICATION = "by_sender", "inbound_channel", "application"
STARTED, CONTEXT = "started", "context"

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
    raw = dict(zip((KIND, EVENT, PLACE, *FIELDS), zip(*operations.rows, strict=True), strict=True))
    errors: RowErrors = {}
    columns = {
        name: _convert_column(name, values, errors)
        for name, values in raw.items()
        if name in SCHEMA.names
    }
    columns[TIME], columns[IS_EXACT] = _operation_times(raw, columns["putoptions"], zone, errors)
    columns[OPENED_AT] = _opened_at(raw)
    columns["reasoncode"] = _clear_warning_reasons(
        columns["reasoncode"], raw["compcode"], columns[KIND]
    )
    columns[TIME] = _date_other_calls(operations, raw, columns, zone)
    _reject_undated_failures(columns, errors)
    columns |= _event_columns(operations.events, columns[EVENT])
    columns[STARTED], columns[CONTEXT] = (
        _event_starts(operations.events, columns),
        _put_context(raw),
    )
    table = pa.table([columns[name] for name in SCHEMA.names], schema=SCHEMA)
    if not errors:
        return table, []
    rejects = [
        RejectedRecord(
            operations.events[raw[EVENT][at]].line,
            f"{raw['operationid'][at]} {raw['objectname'][at] or ''}"[:MAX_REJECT_TEXT].rstrip(),
            why,
        )
        for at, why in sorted(errors.items())
    ]
    usable = np.ones(table.num_rows, dtype=np.bool_)
    usable[list(errors)] = False
    return table.filter(pa.array(usable)), rejects


def _clear_warning_reasons(reasons: pa.Array, codes: Sequence[Any], kinds: pa.Array) -> pa.Array:
    """Set the reason code to 0 for calls that completed with a warning, because they succeeded.

    A commit keeps its reason: MQCMIT and MQDISC report a backout as a warning, with 2003.
    """
    has_reason = reasons.fill_null(0).to_numpy() != 0
    is_commit = kinds.to_numpy() == OperationKind.COMMIT
    is_done = np.zeros(len(reasons), dtype=np.bool_)
    for at in np.flatnonzero(has_reason & ~is_commit).tolist():
        is_done[at] = bool(_WARNING.search(str(codes[at])))
    return pc.if_else(pa.array(is_done), pa.scalar(0, reasons.type), reasons)


def _event_columns(events: Sequence[ActivityEvent], indices: pa.Array) -> dict[str, pa.Array]:
    """Return each traced MQI call's queue manager, connection and other event fields as columns."""
    cells = zip(*events, strict=True)
    return {
        name: _to_arrow(values, SCHEMA.field(name).type).take(indices)
        for name, values in zip(_EVENT_COLUMNS, cells, strict=True)
    }


def _event_starts(events: Sequence[ActivityEvent], columns: Mapping[str, pa.Array]) -> Longs:
    """Return the time that orders each call's event, or 0 if its sequence number is enough.

    The numbers restart when a thread connects again, which only a connection ID would show.
    """
    event = columns[EVENT].to_numpy()
    time = columns[TIME].cast(pa.int64()).fill_null(_MAX_MICROS).to_numpy()
    is_exact = columns[IS_EXACT].to_numpy(zero_copy_only=False)
    has_exact = np.zeros(len(events), dtype=np.bool_)
    has_exact[event[is_exact]] = True
    is_best = is_exact | ~has_exact[event]
    first = np.full(len(events), _MAX_MICROS)
    np.minimum.at(first, event[is_best], time[is_best])
    first %= _MAX_MICROS

    # Within one second, an event without an exact time stays behind the one above it in the file.
    previous: dict[tuple[str, str], tuple[int, int]] = {}
    for number in np.flatnonzero(first).tolist():
        own = events[number]
        start, sequence = previous.get((own.qmgr, own.connection), (0, 0))
        if not has_exact[number] and first[number] // SECOND == start // SECOND:
            first[number] = max(first[number], start + (sequence + 1 if own.sequence == 0 else 0))
        previous[own.qmgr, own.connection] = first[number], own.sequence
    return np.where(columns[IS_CONNECTION], 0, first[event])


def _date_other_calls(
    operations: Operations,
    raw: Mapping[str, Sequence[Any]],
    columns: Mapping[str, pa.Array],
    zone: ZoneInfo | None,
) -> pa.Array:
    """Complete the times with those of the calls that are not puts."""
    if not columns[TIME].null_count:
        return columns[TIME]
    times = columns[TIME].cast(pa.int64()).fill_null(0).to_numpy().copy()
    event = columns[EVENT].to_numpy()
    dated = np.flatnonzero(times)
    samples = dated[run_starts(event[dated])].tolist()
    clock = TraceClock(operations, raw, {row: int(times[row]) for row in samples}, zone)
    is_other = columns[KIND].to_numpy() < OperationKind.PUT
    for row in np.flatnonzero(is_other & (times == 0)).tolist():
        time = clock.time_of(row) or 0
        # A whole second must not move a call before the put that precedes it.
        if row and event[row - 1] == event[row] and 0 < times[row - 1] - time < SECOND:
            time = times[row - 1]
        times[row] = time
    return pa.array(times, mask=(times <= 0) | (times >= _MAX_MICROS)).cast(_TIMESTAMP)


def _reject_undated_failures(columns: Mapping[str, pa.Array], errors: RowErrors) -> None:
    """Report the failed MQOPENs for output that have no time, instead of losing them."""
    calls = pa.table({name: columns[name] for name in (KIND, "reasoncode", "openoptions", TIME)})
    why = "the failed MQOPEN has no valid timestamp, or one without a time zone: use --time-zone"
    for row in np.flatnonzero(failed_opens(calls) & calls[TIME].is_null().to_numpy()).tolist():
        errors.setdefault(row, why)


def has_local_time(operations: pa.Table) -> Mask:
    """Mark the puts that `_parse_put_time` has dated by the call's local time."""
    is_put = operations[KIND].to_numpy() >= OperationKind.PUT
    is_set_by_putter = int_column(operations, "putoptions") & _SET_BY_PUTTER != 0
    lacks_put_time = operations[CONTEXT].is_null().to_numpy() | is_set_by_putter
    mask: Mask = is_put & ~operations[IS_EXACT].to_numpy() & lacks_put_time
    return mask


def failed_opens(operations: pa.Table) -> Mask:
    """Return a mask of the MQOPENs for output that failed."""
    is_failure: Mask = int_column(operations, KIND) == OperationKind.OPEN
    is_failure &= int_column(operations, "reasoncode") != 0
    is_failure &= (int_column(operations, "openoptions") & MQOO_OUTPUT) != 0
    return is_failure


def _put_context(raw: Mapping[str, Sequence[Any]]) -> pa.Array:
    """Return the digits of each put's PutDate and PutTime, which channels pass on unchanged."""
    try:
        parts = [pa.array(raw[x], pa.string()) for x in ("putdate", "puttime")]
    except (pa.ArrowException, UnicodeError):
        return pa.nulls(len(raw[KIND]), pa.string())
    digits = pc.binary_join_element_wise(*parts, "")
    if pc.utf8_is_digit(digits).false_count:
        digits = pc.replace_substring_regex(digits, r"\D", "")
    return pc.if_else(pc.equal(digits, ""), None, digits)


def _opened_at(raw: Mapping[str, Sequence[Any]]) -> pa.Array:
    """Return each MQOPEN's timestamp as activity trace spells it; null for other MQI calls."""
    times: list[str | None] = [None] * len(raw[KIND])
    for at, kind in enumerate(raw[KIND]):
        if kind == OperationKind.OPEN:
            times[at] = " ".join(ascii(raw[x][at]) for x in _OPEN_TIME_FIELDS)
    return _to_arrow(times, _NAME)


def _to_arrow(values: Sequence[Any], kind: pa.DataType) -> pa.Array:
    """Build an Arrow array of the given type; names are dictionary-encoded."""
    if kind == _NAME:
        return pa.array(values, pa.string()).dictionary_encode()
    return pa.array(values, kind)


def _convert_column(name: str, values: Sequence[Any], errors: RowErrors) -> pa.Array:
    """Convert a field of traced MQI calls to Arrow; invalid values are null and go in `errors`."""
    kind = SCHEMA.field(name).type
    types = set(map(type, values))
    if types == {type(None)}:
        return pa.nulls(len(values), pa.string()).dictionary_encode() if kind == _NAME else (
            pa.nulls(len(values), kind)
        )  # fmt: skip
    if kind == _NAME:
        return _name_column(name, values, types, errors)
    if kind == pa.binary():
        return pa.array(_parse_each(name, values, _parse_identifier, errors), kind)
    if types == {dict} and all("value" in x for x in values):
        values = [x["value"] for x in values]
        types = set(map(type, values))
    if not types <= {int, type(None)}:
        values = _parse_each(name, values, _parse_number, errors)
    return _int32_column(name, values, kind, errors)


def _name_column(name: str, values: Sequence[Any], types: set[type], errors: RowErrors) -> pa.Array:
    """Convert MQ names to an Arrow dictionary array without trailing blanks; blank becomes null."""
    try:
        plain = (
            values if types <= {str, type(None)} else _parse_each(name, values, _parse_name, errors)
        )
        names = pa.array(plain, pa.string())
    except UnicodeEncodeError:
        names = pa.array(_parse_each(name, values, _parse_name, errors), pa.string())
    encoded = names.dictionary_encode()
    short = [x.rstrip() for x in encoded.dictionary.to_pylist()]
    if short == encoded.dictionary.to_pylist() and "" not in short:
        return encoded
    return (
        pa.array([x or None for x in short], pa.string()).take(encoded.indices).dictionary_encode()
    )


def _parse_each(
    name: str, values: Iterable[Any], read: Callable[[Any], Any], errors: RowErrors
) -> list[Any]:
    """Parse each value with `read`. A failure gives None, and its reason is stored in `errors`."""
    parsed: list[Any] = []
    for at, value in enumerate(values):
        try:
            parsed.append(value if value is None else read(value))
        except (ValueError, TypeError, OverflowError):
            parsed.append(None)
            errors.setdefault(at, f"{name} {ascii(value)[:80]} is invalid")
    return parsed


def _int32_column(
    name: str, values: Sequence[Any], kind: pa.DataType, errors: RowErrors
) -> pa.Array:
    """Build an Arrow integer array. A value beyond 32 bits is null, and is noted in `errors`."""
    try:
        numbers = pa.array(values, kind)
        lowest, highest = pc.min_max(numbers).as_py().values()
        if lowest is None or -_INT32_LIMIT <= lowest <= highest < _INT32_LIMIT:
            return numbers
    except (pa.ArrowInvalid, OverflowError):
        pass
    for at, value in enumerate(values):
        if value is not None and not -_INT32_LIMIT <= value < _INT32_LIMIT:
            errors.setdefault(at, f"the traced call's {name} {str(value)[:80]} is out of range")
    return pa.array(
        [x if x is not None and -_INT32_LIMIT <= x < _INT32_LIMIT else None for x in values], kind
    )


def _parse_number(value: object) -> int | None:
    """Parse a trace field as an integer: a number, text, or a JSON object with a value."""
    if isinstance(value, dict):
        value = value["value"] if "value" in value else value.get("options")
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
    """Parse a trace field as a name: text, a number, or a JSON object with a name or a value."""
    if isinstance(value, dict):
        value = value.get("name", value.get("value"))
    if type(value) is int:
        return str(value)
    if value is not None and not isinstance(value, str):
        raise TypeError
    return value and value.encode().decode()


def _operation_times(
    raw: Mapping[str, Sequence[Any]], options: pa.Array, zone: ZoneInfo | None, errors: RowErrors
) -> tuple[pa.Array, pa.Array]:
    """Return each traced MQI call's time, and whether it has microsecond precision.

    An invalid time rejects a put. The local times of other calls are left to `_date_other_calls`.
    """
    exact = raw["highrestime"]
    if set(map(type, exact)) <= {int, type(None)}:
        with suppress(OverflowError, pa.ArrowInvalid):
            stated = pa.array(exact, pa.int64())
            micros = stated.fill_null(0).to_numpy()
            is_valid = (micros > 0) & (micros < _MAX_MICROS)
            if is_valid[np.array(raw[KIND], np.int8) >= OperationKind.PUT].all():
                return pa.array(micros, mask=~is_valid).cast(_TIMESTAMP), pa.array(is_valid)
    times: list[int | None] = [None] * len(exact)
    is_exact = [False] * len(exact)
    for at, (highres, flags) in enumerate(zip(exact, options.to_pylist(), strict=True)):
        try:
            if highres is not None:
                times[at], is_exact[at] = _parse_highres_time(highres), True
                continue
            if raw[KIND][at] < OperationKind.PUT:
                continue
            fields = [raw[x][at] for x in _TIME_FIELDS]
            times[at] = _parse_put_time(fields, zone, by_putter=bool((flags or 0) & _SET_BY_PUTTER))
        except (ValueError, TypeError, OverflowError) as error:
            if raw[KIND][at] >= OperationKind.PUT:
                errors.setdefault(at, str(error) or "the traced MQI call has an invalid timestamp")
    return pa.array(times, pa.int64()).cast(_TIMESTAMP), pa.array(is_exact)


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
    """Return the MQMD's put time, which is UTC, or else the call's own time, in microseconds."""
    put_date, put_time, date, time = fields
    if put_date and put_time and not by_putter:
        digits = f"{put_date}{put_time}0000"[:20]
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
    """Numbers the connections of a trace, consistently across slices of its operations.

    Attributes:
        names: the (queue manager, connection) of each number.
    """

    def __init__(self) -> None:
        self.names: list[tuple[str | None, str | None]] = []
        self._codes: dict[tuple[str | None, str | None], int] = {}

    def codes(self, operations: pa.Table) -> Longs:
        """Return a connection number per traced MQI call, consistent across slices of a trace."""
        qmgrs, names = (operations[x].combine_chunks() for x in (QMGR, CONNECTION))
        both = (_dictionary_codes(qmgrs) << 32) | (_dictionary_codes(names) + 1)
        distinct, first, code = np.unique(both, return_index=True, return_inverse=True)
        number = np.zeros(len(distinct), dtype=np.int64)
        for at in np.argsort(first, kind="stable").tolist():
            row = int(first[at])
            name = (qmgrs[row].as_py(), names[row].as_py())
            if name not in self._codes:
                self._codes[name] = len(self.names)
                self.names.append(name)
            number[at] = self._codes[name]
        return number[code]


def _dictionary_codes(names: pa.DictionaryArray) -> Longs:
    """Return the indices of a dictionary array, with -1 for null."""
    indices: Longs = pc.fill_null(names.indices, -1).to_numpy().astype(np.int64)
    return indices


def int_column(table: pa.Table, name: str, absent: int = 0) -> Longs:
    """Return an integer column as a NumPy array, with `absent` in place of null."""
    numbers: Longs = pc.fill_null(table[name], absent).to_numpy().astype(np.int64)
    return numbers


def run_starts(ordered: Longs) -> Mask:
    """Return a mask of the positions where a sorted array's value changes, including the first."""
    is_first = np.ones(len(ordered), dtype=np.bool_)
    is_first[1:] = np.diff(ordered) != 0
    return is_first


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
    sums = scratch_array(operations.num_rows)
    last: dict[int, int] = {}
    is_ordered = True
    for start, part in table_slices(operations):
        codes = connections.codes(part)
        sequence = event_order(part)
        is_ordered = is_ordered and _are_in_order(codes, sequence, last)
        keys = [codes, *_duplicate_keys(part).values()]
        with np.errstate(over="ignore"):
            parts = [x.astype(np.int64) * _STRIDE**at for at, x in enumerate(keys)]
            sums[start : start + len(codes)] = np.sum(parts, axis=0)
    return _mark_duplicates(operations, sums, connections), is_ordered


def event_order(operations: pa.Table) -> Longs:
    """Return numbers that sort the events of a connection."""
    return int_column(operations, STARTED) + int_column(operations, SEQUENCE)


def _are_in_order(codes: Longs, sequence: Longs, last: dict[int, int]) -> bool:
    """Return whether activity trace's event sequence numbers never decrease within a connection.

    `last` has each connection's last number in the earlier slices, and is updated.
    """
    order = np.argsort(codes, kind="stable")
    sorted_codes, number = codes[order], sequence[order]
    first = np.flatnonzero(run_starts(sorted_codes))
    ends = np.append(first[1:], len(sorted_codes)) - 1
    less = np.diff(number) < 0
    less[first[1:] - 1] = False
    in_order = not less.any()
    for code, at, end in zip(
        sorted_codes[first].tolist(), first.tolist(), ends.tolist(), strict=True
    ):
        in_order = in_order and bool(last.get(code, number[at]) <= number[at])
        last[code] = int(number[end])
    return in_order


def _duplicate_keys(operations: pa.Table) -> dict[str, NDArray[Any]]:
    """Return the values, besides connection and message ID, that identify a traced MQI call."""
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


def _mark_duplicates(operations: pa.Table, sums: Longs, connections: Connections) -> Mask:
    """Return a mask of the traced MQI calls that equal an earlier one. `sums` has their hashes."""
    repeated = np.zeros(len(sums), dtype=np.bool_)
    alike = indices_of_duplicates(sums)
    if not len(alike):
        return repeated
    source = Gatherer(operations)
    buckets = count_slices(len(alike))
    for bucket in range(buckets):
        rows = alike[sums[alike] % buckets == bucket]
        if not len(rows):
            continue
        part = source.take(rows)
        keys = {"connection": connections.codes(part), **_duplicate_keys(part)}
        key_rows = pa.table({name: pa.array(key) for name, key in keys.items()})
        msgid = pc.if_else(pa.array(keys["is_exact"]), part["msgid"], b"")
        key_rows = key_rows.append_column("msgid", msgid).append_column("row", pa.array(rows))
        # The calls that never have an exact time are identified by the start of their event.
        is_placed = pa.array((keys[KIND] < OperationKind.PUT) & (keys[STARTED] > 0))
        key_rows = key_rows.filter(pc.or_(pc.or_(part[IS_CONNECTION], part[IS_EXACT]), is_placed))
        first = key_rows.group_by([*keys, "msgid"], use_threads=False).aggregate([("row", "min")])
        repeated[key_rows["row"].to_numpy()] = True
        repeated[first["row_min"].to_numpy()] = False
    return repeated
