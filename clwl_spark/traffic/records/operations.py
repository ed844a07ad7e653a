"""The operations of activity trace as a table."""

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import UTC, datetime
from functools import lru_cache
from typing import Any, Final
from zoneinfo import ZoneInfo

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray

from clwl_spark.mq.read.records import SHOWN_TEXT
from clwl_spark.mq.traffic.activity import FIELDS, ActivityEvent, OperationKind, Operations
from clwl_spark.traffic.spool import Gatherer, Longs, pieces, ranges, scratch, slices
from clwl_spark.traffic.tabular.file_table import RefusedPiece

# MERGED operations:
# Operations of activity trace as a table of typed columns; what cannot be read is refused.
#
# Grain: one row per operation. Columns are of this module alone; `traces` makes messages of them.


KIND, LINE, EVENT, PLACE = "kind", "line", "event", "place"
QMGR, CONNECTION, IS_CONNECTION, SEQUENCE = "qmgr", "connection", "is_connection", "sequence"
BY_CLUSTER, TIME, IS_EXACT, OPENED_AT = "by_cluster", "time", "is_exact", "opened_at"

_NAME: Final = pa.dictionary(pa.int32(), pa.string())
_MOMENT: Final = pa.timestamp("us", tz="UTC")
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
        TIME: _MOMENT,
        IS_EXACT: pa.bool_(),
        OPENED_AT: _NAME,
        **dict.fromkeys(
            ("hobj", "reasoncode", "openoptions", "putoptions", "persistence", "msglength"),
            pa.int32(),
        ),
        **dict.fromkeys(
            ("objecttype", "objectname", "objectqmgr", "objectstring", "resolvedobjectstring",
             "resolvedqname", "resolvedqmgr", "resolvedlocalqname", "remoteqmgr"), _NAME
        ),
        **dict.fromkeys(("msgid", "groupid"), pa.binary()),
    }
)  # fmt: skip
"""`is_exact`: its moment is to the microsecond. `opened_at`: of an MQOPEN, its moment in words."""

_OF_EVENT: Final = (LINE, QMGR, CONNECTION, IS_CONNECTION, SEQUENCE, BY_CLUSTER)
_WRITTEN_DOWN: Final = ("highrestime", "operationdate", "operationtime")
_BOUND: Final = 1 << 31
_MOST_MICROS: Final = 253_402_300_800_000_000
_SET_BY_PUTTER: Final = 0x200 | 0x800
"""MQPMO_PASS_ALL_CONTEXT and MQPMO_SET_ALL_CONTEXT: put date and time are another message's."""
_WARNING: Final = re.compile(r"warning|^1$", re.IGNORECASE)
"""MQCC_WARNING, as any of the tools writes it."""
Wrong = dict[int, str]
"""Row -> why it cannot be used."""


def operations_of(
    operations: Operations, zone: ZoneInfo | None
) -> tuple[pa.Table, list[RefusedPiece]]:
    """Operations as a table, and those that cannot be used.

    Args:
        operations: as they were read.
        zone: of the moments that MQ writes down without one; None = puts that have no other
            are refused.
    """
    if not operations.rows:
        return SCHEMA.empty_table(), []
    raw = dict(zip((KIND, EVENT, PLACE, *FIELDS), zip(*operations.rows, strict=True), strict=True))
    wrong: Wrong = {}
    columns = {
        name: _column(name, values, wrong) for name, values in raw.items() if name in SCHEMA.names
    }
    columns[TIME], columns[IS_EXACT] = _moments(raw, columns["putoptions"], zone, wrong)
    columns[OPENED_AT] = _opened_at(raw)
    columns["reasoncode"] = _without_warnings(columns["reasoncode"], raw["compcode"])
    columns |= _of_events(operations.events, columns[EVENT])
    table = pa.table([columns[name] for name in SCHEMA.names], schema=SCHEMA)
    if not wrong:
        return table, []
    refused = [
        RefusedPiece(
            operations.events[raw[EVENT][at]].line,
            f"{raw['operationid'][at]} {raw['objectname'][at] or ''}"[:SHOWN_TEXT].rstrip(),
            why,
        )
        for at, why in sorted(wrong.items())
    ]
    usable = np.ones(table.num_rows, dtype=np.bool_)
    usable[list(wrong)] = False
    return table.filter(pa.array(usable)), refused


def _without_warnings(reasons: pa.Array, codes: Sequence[Any]) -> pa.Array:
    """Reasons of the operations that failed: one that ends with a warning was done."""
    is_done = np.zeros(len(reasons), dtype=np.bool_)
    for at in np.flatnonzero(reasons.fill_null(0).to_numpy()).tolist():
        is_done[at] = bool(_WARNING.search(str(codes[at])))
    return pc.if_else(pa.array(is_done), pa.scalar(0, reasons.type), reasons)


def _of_events(events: Sequence[ActivityEvent], indices: pa.Array) -> dict[str, pa.Array]:
    """What events say, for each of their operations."""
    cells = zip(*events, strict=True)
    return {
        name: _array(values, SCHEMA.field(name).type).take(indices)
        for name, values in zip(_OF_EVENT, cells, strict=True)
    }


def _opened_at(raw: Mapping[str, Sequence[Any]]) -> pa.Array:
    """The moment of each MQOPEN as it is written down; null for other operations."""
    moments: list[str | None] = [None] * len(raw[KIND])
    for at, kind in enumerate(raw[KIND]):
        if kind == OperationKind.OPEN:
            moments[at] = " ".join(ascii(raw[x][at]) for x in _WRITTEN_DOWN)
    return _array(moments, _NAME)


def _array(values: Sequence[Any], kind: pa.DataType) -> pa.Array:
    if kind == _NAME:
        return pa.array(values, pa.string()).dictionary_encode()
    return pa.array(values, kind)


def _column(name: str, values: Sequence[Any], wrong: Wrong) -> pa.Array:
    """Values as the column's type has them; those that are none are noted, and null."""
    kind = SCHEMA.field(name).type
    types = set(map(type, values))
    if types == {type(None)}:
        return pa.nulls(len(values), pa.string()).dictionary_encode() if kind == _NAME else (
            pa.nulls(len(values), kind)
        )  # fmt: skip
    if kind == _NAME:
        return _names(name, values, types, wrong)
    if kind == pa.binary():
        return pa.array(_each(name, values, _identifier, wrong), kind)
    if types == {dict} and all("value" in x for x in values):
        values = [x["value"] for x in values]
        types = set(map(type, values))
    if not types <= {int, type(None)}:
        values = _each(name, values, _number, wrong)
    return _in_range(name, values, kind, wrong)


def _names(name: str, values: Sequence[Any], types: set[type], wrong: Wrong) -> pa.Array:
    """Names without the blanks that they are padded with; blank = null."""
    try:
        plain = values if types <= {str, type(None)} else _each(name, values, _text, wrong)
        names = pa.array(plain, pa.string())
    except UnicodeEncodeError:
        names = pa.array(_each(name, values, _text, wrong), pa.string())
    words = names.dictionary_encode()
    short = [x.rstrip() for x in words.dictionary.to_pylist()]
    if short == words.dictionary.to_pylist() and "" not in short:
        return words
    return pa.array([x or None for x in short], pa.string()).take(words.indices).dictionary_encode()


def _each(name: str, values: Iterable[Any], read: Callable[[Any], Any], wrong: Wrong) -> list[Any]:
    """Values read one by one; those that cannot be read are noted, and null."""
    parsed: list[Any] = []
    for at, value in enumerate(values):
        try:
            parsed.append(value if value is None else read(value))
        except (ValueError, TypeError, OverflowError):
            parsed.append(None)
            wrong.setdefault(at, f"{name} {ascii(value)[:80]} is invalid")
    return parsed


def _in_range(name: str, values: Sequence[Any], kind: pa.DataType, wrong: Wrong) -> pa.Array:
    """Whole numbers of 32 bits, as all of MQ's here are."""
    try:
        numbers = pa.array(values, kind)
        least, most = pc.min_max(numbers).as_py().values()
        if least is None or -_BOUND <= least <= most < _BOUND:
            return numbers
    except (pa.ArrowInvalid, OverflowError):
        pass
    for at, value in enumerate(values):
        if value is not None and not -_BOUND <= value < _BOUND:
            wrong.setdefault(at, f"the traced call's {name} {str(value)[:80]} is out of range")
    return pa.array([x if x is not None and -_BOUND <= x < _BOUND else None for x in values], kind)


def _number(value: object) -> int | None:
    """A number, also as a text, in hexadecimal, or with its name beside it."""
    if isinstance(value, dict):
        value = value["value"] if "value" in value else value.get("options")
    if value is None or type(value) is int:
        return value
    return _number_of(str(value))


@lru_cache(4096)
def _number_of(word: str) -> int:
    word = word.strip()
    return int(word, 16) if word[:2] in ("0x", "0X") else int(word)


def _identifier(value: object) -> bytes | None:
    """An identifier in hexadecimal; None where all of it is zero, which is none."""
    identifier = bytes.fromhex(value)  # type: ignore[arg-type]  # another type is noted as wrong
    return identifier if identifier.strip(b"\0") else None


def _text(value: object) -> str | None:
    """A name, which may be digits, or have a number beside it."""
    if isinstance(value, dict):
        value = value.get("name", value.get("value"))
    if type(value) is int:
        return str(value)
    if value is not None and not isinstance(value, str):
        raise TypeError
    return value and value.encode().decode()


def _moments(
    raw: Mapping[str, Sequence[Any]], options: pa.Array, zone: ZoneInfo | None, wrong: Wrong
) -> tuple[pa.Array, pa.Array]:
    """The moment of each operation, and whether the trace tells it to the microsecond.

    The moments of an MQCLOSE, and of an MQOPEN that succeeded, are not needed.
    """
    exact = raw["highrestime"]
    if set(map(type, exact)) == {int} and min(exact) > 0 and max(exact) < _MOST_MICROS:
        return pa.array(exact, pa.int64()).cast(_MOMENT), pa.array([True]).take(
            pa.array(np.zeros(len(exact), dtype=np.int64))
        )
    moments: list[int | None] = [None] * len(exact)
    is_exact = [False] * len(exact)
    for at, (micros, flags) in enumerate(zip(exact, options.to_pylist(), strict=True)):
        try:
            if micros is not None:
                moments[at], is_exact[at] = _micros(micros), True
                continue
            words = [raw[x][at] for x in _MOMENT_FIELDS]
            moments[at] = _moment(words, zone, by_putter=bool((flags or 0) & _SET_BY_PUTTER))
        except (ValueError, TypeError, OverflowError) as error:
            if raw[KIND][at] >= OperationKind.PUT:
                wrong.setdefault(at, str(error) or "the traced MQI call has an invalid timestamp")
    return pa.array(moments, pa.int64()).cast(_MOMENT), pa.array(is_exact)


_MOMENT_FIELDS: Final = ("putdate", "puttime", "operationdate", "operationtime")


def _micros(value: object) -> int:
    number = int(str(value))
    if isinstance(value, float | bool) or not 0 < number < _MOST_MICROS:
        raise ValueError(
            f"the traced call's highresTime {str(value)[:80]} is not a valid timestamp: it must "
            "be microseconds since 1970"
        )
    return number


def _moment(words: Sequence[Any], zone: ZoneInfo | None, *, by_putter: bool) -> int:
    """The moment of the message descriptor, which is in UTC, else the operation's own."""
    put_date, put_time, date, time = words
    if put_date and put_time and not by_putter:
        digits = f"{put_date}{put_time}0000"[:20]
        return _since_1970(datetime.strptime(f"{digits}+0000", "%Y%m%d%H%M%S%f%z"))
    if not date or not time:
        raise ValueError(
            "the traced MQI call has no timestamp: it needs highresTime, or operationDate and "
            "operationTime"
        )
    if zone is None:
        raise ValueError("the timestamps have no time zone: use --time-zone")
    when = datetime.fromisoformat(f"{date}T{str(time).replace('.', ':')}")
    return _since_1970(when.replace(tzinfo=zone))


_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)


def _since_1970(when: datetime) -> int:
    passed = when - _EPOCH
    return (passed.days * 86_400 + passed.seconds) * 1_000_000 + passed.microseconds


# MERGED connections:
# Connections of activity trace as numbers, the same in all slices of operations.


class Connections:
    """Queue manager and connection of operations, numbered as they are met.

    Attributes:
        names: (queue manager, connection) of each number.
    """

    def __init__(self) -> None:
        """None yet."""
        self.names: list[tuple[str | None, str | None]] = []
        self._number: dict[tuple[str | None, str | None], int] = {}

    def codes(self, operations: pa.Table) -> Longs:
        """(operations,) the number of each one's connection.

        Args:
            operations: one chunk.
        """
        qmgrs, names = (operations[x].combine_chunks() for x in (QMGR, CONNECTION))
        both = (_indices(qmgrs) << 32) | (_indices(names) + 1)
        distinct, first, code = np.unique(both, return_index=True, return_inverse=True)
        number = np.zeros(len(distinct), dtype=np.int64)
        for at in np.argsort(first, kind="stable").tolist():
            row = int(first[at])
            name = (qmgrs[row].as_py(), names[row].as_py())
            if name not in self._number:
                self._number[name] = len(self.names)
                self.names.append(name)
            number[at] = self._number[name]
        return number[code]


def _indices(words: pa.DictionaryArray) -> Longs:
    indices: Longs = pc.fill_null(words.indices, -1).to_numpy().astype(np.int64)
    return indices


def filled(table: pa.Table, name: str, absent: int = 0) -> Longs:
    """A column of whole numbers, with another one for null."""
    numbers: Longs = pc.fill_null(table[name], absent).to_numpy().astype(np.int64)
    return numbers


def begins(ordered: Longs) -> NDArray[np.bool_]:
    """Where rows in an order have another number than the one before."""
    is_first = np.ones(len(ordered), dtype=np.bool_)
    is_first[1:] = np.diff(ordered) != 0
    return is_first


# MERGED duplicate_operations:
# Operations of activity trace that are there a second time, and whether they are in order.


Flags = NDArray[np.bool_]
_NONE: Final = -1
_STRIDE: Final = np.int64(1_000_003)
_COLUMNS: Final = (
    KIND, QMGR, CONNECTION, IS_CONNECTION, SEQUENCE, PLACE, TIME, IS_EXACT, "hobj",
    "msgid",
)  # fmt: skip


def looked_through(operations: pa.Table, connections: Connections) -> tuple[Flags, bool]:
    """Operations that are certainly there a second time; and whether their files are in order.

    They have the connection, the microsecond and the message's identifier of an earlier one; where
    there is no such moment or no identifier, the connection, the number of its event and the place
    in it.

    Args:
        operations: of all files.
        connections: gets theirs.

    Returns:
        (operations,) whether it is there before; and whether the events of each connection have
        the order of their numbers.
    """
    operations = operations.select(_COLUMNS)
    sums = scratch(operations.num_rows)
    last: dict[int, int] = {}
    is_ordered = True
    for start, part in slices(operations):
        codes = connections.codes(part)
        sequence = filled(part, SEQUENCE)
        is_ordered = is_ordered and _are_in_order(codes, sequence, last)
        keys = [codes, *_keys(part).values()]
        with np.errstate(over="ignore"):
            parts = [x.astype(np.int64) * _STRIDE**at for at, x in enumerate(keys)]
            sums[start : start + len(codes)] = np.sum(parts, axis=0)
    return _repeated(operations, sums, connections), is_ordered


def _are_in_order(codes: Longs, sequence: Longs, last: dict[int, int]) -> bool:
    """Whether numbers do not become less in a connection.

    Args:
        codes: the connections.
        sequence: the numbers.
        last: the last number of each connection; these become it.
    """
    order = np.argsort(codes, kind="stable")
    sorted_codes, number = codes[order], sequence[order]
    first = np.flatnonzero(begins(sorted_codes))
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


def _keys(operations: pa.Table) -> dict[str, NDArray[Any]]:
    """What tells operations of a connection apart, but for identifiers."""
    is_exact = operations[IS_EXACT].to_numpy() & operations["msgid"].is_valid().to_numpy()
    place = (filled(operations, SEQUENCE) << 32) | filled(operations, PLACE)
    moment = pc.fill_null(operations[TIME].cast(pa.int64()), 0).to_numpy()
    return {
        "hobj": filled(operations, "hobj", _NONE),
        KIND: filled(operations, KIND),
        "is_exact": is_exact,
        "at": np.where(is_exact, moment, place),
    }


def _repeated(operations: pa.Table, sums: Longs, connections: Connections) -> Flags:
    """Operations that are there before, among those whose keys have the same sum."""
    repeated = np.zeros(len(sums), dtype=np.bool_)
    alike = rows_alike(sums)
    if not len(alike):
        return repeated
    source = Gatherer(operations)
    buckets = pieces(len(alike))
    for bucket in range(buckets):
        rows = alike[sums[alike] % buckets == bucket]
        if not len(rows):
            continue
        part = source.take(rows)
        keys = {"connection": connections.codes(part), **_keys(part)}
        key_rows = pa.table({name: pa.array(key) for name, key in keys.items()})
        msgid = pc.if_else(pa.array(keys["is_exact"]), part["msgid"], b"")
        key_rows = key_rows.append_column("msgid", msgid).append_column("row", pa.array(rows))
        key_rows = key_rows.filter(part[IS_CONNECTION])
        first = key_rows.group_by([*keys, "msgid"], use_threads=False).aggregate([("row", "min")])
        repeated[key_rows["row"].to_numpy()] = True
        repeated[first["row_min"].to_numpy()] = False
    return repeated


def rows_alike(sums: Longs) -> Longs:
    """The rows whose number others have as well."""
    ordered = scratch(len(sums))
    for at in ranges(len(sums)):
        ordered[at] = sums[at]
    ordered.sort()
    twice = several(ordered)
    if not len(twice):
        return np.zeros(0, dtype=np.int64)
    rows = [at.start + np.flatnonzero(np.isin(sums[at], twice)) for at in ranges(len(sums))]
    return np.concatenate(rows)


def several(ordered: Longs) -> Longs:
    """The numbers that are there more than once among numbers in order; each once."""
    repeats = [np.zeros(0, dtype=np.int64)]
    for at in ranges(len(ordered)):
        own = ordered[at.start : at.stop + 1]
        repeats.append(own[1:][np.diff(own) == 0])
    return np.unique(np.concatenate(repeats))
