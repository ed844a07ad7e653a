"""Convert the cells of a user's table to columns of `messages`, and explain each invalid row.

Checks run on whole arrays or once per distinct value, so a clean file costs no Python per row.
"""

import re
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Final, NamedTuple
from zoneinfo import ZoneInfo

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.mq import jms
from clwl_spark.mq.vocabulary import NAME_LENGTH, ObjectType
from clwl_spark.tables import MESSAGES
from clwl_spark.tables import columns as c
from clwl_spark.tables.normalize.by_arrow import invalid_values, normalize, with_own_identifiers
from clwl_spark.tables.normalize.spellings import (
    FLAGS,
    IDENTIFIERS,
    NAMES,
    OPERATION,
    OPTIONS,
    TOPIC_LENGTH,
)
from clwl_spark.tables.routing import ANNOTATIONS
from clwl_spark.traffic.spool import Mask
from clwl_spark.traffic.tabular import values
from clwl_spark.traffic.tabular.mapping import (
    PUT_DATE,
    TOPIC_STRING,
    is_topic_field,
    normalize_table_field,
)
from clwl_spark.traffic.tabular.timestamps import TimestampReader
from clwl_spark.traffic.tabular.values import (
    cells_as_text,
    clean_cells,
    convert_distinct,
    decode_cells,
)

_SCHEMA: Final = MESSAGES.arrow(MESSAGES.names)
_NOT_FOR_ROUTING: Final = (c.MESSAGE_ID, c.LOGICAL_ORDER, c.PERSISTENT, c.MSG_LENGTH, c.SYNTHETIC)
"""These do not affect where a put goes, so an invalid value does not cost the put."""
_NAME_RULE: Final = f"is not a valid MQ name (up to {NAME_LENGTH} letters, digits and ./_%)"
_NO_HANDLE: Final = pa.array([0, -1])
"""MQHO_NONE and MQHO_UNUSABLE_HOBJ."""
_MAX_QUOTED: Final = 80


@dataclass(frozen=True, slots=True)
class ReadOptions:
    """The user's defaults for what a file does not specify.

    Attributes:
        observer: the queue manager of rows that name none.
        zone: the zone of timestamps without one; None = they are rejected.
        time_format: a strptime format or `epoch`; None = detect the format.
    """

    observer: str | None = None
    zone: ZoneInfo | None = None
    time_format: str | None = None


class Remark(NamedTuple):
    """A warning about some rows that are loaded.

    Attributes:
        describe: returns the message for the row with a given index.
        is_loss: a value was dropped.
    """

    rows: Mask
    describe: Callable[[int], str]
    is_loss: bool = False


@dataclass(slots=True)
class ConvertedRows:
    """The rows of a table as messages.

    Attributes:
        rows: columns of `messages`; put_seq is null where the file does not give it.
        usable: which rows are valid.
        reasons: row index -> why it is not.
        remarks: by a key that is the same for the same kind of remark.
        other_calls: the rows that record a call other than a put. They are not usable.
        closes: those of them that record an MQCLOSE.
        later_times: for a local time that occurs twice, its second occurrence; otherwise null.
    """

    rows: pa.Table
    usable: Mask
    reasons: dict[int, str] = field(default_factory=dict)
    remarks: dict[str, Remark] = field(default_factory=dict)
    other_calls: Mask | None = None
    closes: Mask | None = None
    later_times: pa.Array | None = None

    def reject(self, where: pa.Array, why: str | Callable[[int], str]) -> None:
        """Mark the input rows where the mask is true as invalid. A row keeps its first reason."""
        if where.true_count:
            rows = np.flatnonzero(_to_numpy_mask(where) & self.usable)
            self.usable[rows] = False
            self.reasons |= {at: why if isinstance(why, str) else why(at) for at in rows.tolist()}

    def remark(self, key: str, where: pa.Array, why: Callable[[int], str]) -> None:
        """Record a warning for the rows where the mask is true, if there are any."""
        if where.true_count:
            self.remarks[key] = Remark(_to_numpy_mask(where), why, key in _NOT_FOR_ROUTING)


def timestamp_reader(
    fields: Mapping[str, str], options: ReadOptions, all_cells: Callable[[str], Iterable[pa.Array]]
) -> TimestampReader:
    """Create the parser for a file's put times; `all_cells` returns all values of a field."""
    time, date = fields.get(c.PUT_TIME, ""), fields.get(PUT_DATE, "")
    is_mqmd = normalize_table_field(date).endswith("putdate") and normalize_table_field(
        time
    ).endswith("puttime")
    zone = ZoneInfo("UTC") if time.upper().endswith(("(UTC)", "(GMT)")) else options.zone
    return TimestampReader(
        zone,
        options.time_format,
        partial(all_cells, date or time),
        partial(all_cells, time),
        is_mqmd,
    )


def convert_to_messages(
    rows: pa.Table,
    fields: Mapping[str, str],
    options: ReadOptions,
    clock: TimestampReader | None = None,
) -> ConvertedRows:
    """Convert each row of a user's table to a message, and mark the invalid ones.

    Args:
        fields: column -> field.
        clock: the reader of the whole file's timestamps, if `rows` is a slice.

    Raises:
        DateOrderError: the order of day and month is ambiguous.
    """
    given = {name: decode_cells(rows[x].combine_chunks()) for name, x in fields.items()}
    cells = ConvertedRows(_SCHEMA.empty_table(), np.ones(rows.num_rows, dtype=np.bool_))
    columns = {x.name: pa.nulls(rows.num_rows, x.type) for x in _SCHEMA}
    if OPERATION in given:
        columns[OPERATION] = _keep_puts(given[OPERATION], cells)
    for name in MESSAGES.names:
        if name in given and name not in (*NAMES, c.PUT_TIME):
            columns[name] = _convert_and_check(name, given[name], cells)
    if is_handle_field(fields.get(c.OPEN_ID, "")):
        has_none = pc.is_in(columns[c.OPEN_ID], _NO_HANDLE)
        columns[c.OPEN_ID] = pc.if_else(has_none, None, columns[c.OPEN_ID])
    if c.PUT_TIME in given:
        clock = clock or timestamp_reader(fields, options, lambda x: rows[x].chunks)
        columns[c.PUT_TIME] = _parse_put_times(given[c.PUT_TIME], given.get(PUT_DATE), clock, cells)
    texts = {x: cells_as_text(given.get(x, columns[c.QMGR])) for x in (*NAMES, TOPIC_STRING)}
    if is_topic_field(fields.get(c.OBJECT_NAME, "")):
        texts[c.OBJECT_NAME], texts[TOPIC_STRING] = texts[TOPIC_STRING], texts[c.OBJECT_NAME]
    columns |= _parse_destinations(texts, columns[c.OBJECT_TYPE], cells)
    qmgrs = _clean_names(texts[c.QMGR])
    columns[c.QMGR] = qmgrs.fill_null(options.observer) if options.observer else qmgrs
    columns = normalize(columns)
    for name in (c.OBJECT_NAME, c.OBJECT_QMGR, c.QMGR):
        cells.reject(invalid_values(name, columns), partial(_explain_invalid_name, name, columns))
    for name in (c.QMGR, c.PUT_TIME, c.OBJECT_NAME):
        cells.reject(columns[name].is_null(), f"{name} is empty")
    cells.rows = pa.table(columns, schema=_SCHEMA)
    return cells


def is_handle_field(name: str) -> bool:
    """Return whether a field's name suggests MQ's object handles, some of which mean none."""
    return any(word in name.lower() for word in ("hobj", "handle"))


def _keep_puts(operations: pa.Array, cells: ConvertedRows) -> pa.Array:
    """Mark input rows whose MQI call is not a put as unusable; return each row's call."""
    texts = cells_as_text(operations).fill_null("")
    names = convert_distinct(texts, values.parse_mqi_call, pa.string())[0]
    cells.reject(
        names.is_null(),
        lambda at: (
            f"operation {_quote(texts, at)} is not an MQI call. If every row is a put, use "
            "--map operation="
        ),
    )
    cells.other_calls = cells.usable & ~_to_numpy_mask(pc.is_in(names, pa.array(values.PUTS)))
    cells.closes = _to_numpy_mask(pc.is_in(names, pa.array(["MQCLOSE"])))
    cells.usable &= ~cells.other_calls
    return names


def convert_column(name: str, given: pa.Array) -> tuple[pa.Array, pa.Array]:
    """Convert input values to a `messages` column's type; also return a mask of invalid ones.

    This does not handle names or put_time.
    """
    kind = _SCHEMA.field(name).type
    all_valid = pa.repeat(False, len(given))
    if name in IDENTIFIERS and values.is_bytes(given.type):
        return given.cast(kind), all_valid
    if name in ANNOTATIONS:
        return clean_cells(cells_as_text(given)), all_valid
    if name in (*IDENTIFIERS, *OPTIONS, *FLAGS):
        return values.parse_spelled(name, cells_as_text(given))
    try:
        return (given if pa.types.is_integer(given.type) else cells_as_text(given)).cast(
            kind
        ), all_valid
    except pa.ArrowInvalid:
        return convert_distinct(
            cells_as_text(given), partial(values.parse_integer, kind.bit_width), kind
        )


def _convert_and_check(name: str, given: pa.Array, cells: ConvertedRows) -> pa.Array:
    """Convert input values to a `messages` column, rejecting rows whose value is invalid.

    If routing does not use the column, the value becomes null with a warning instead.
    """
    column, is_invalid = convert_column(name, given)
    if not is_invalid.true_count:
        return column
    texts = cells_as_text(given)
    # `convert_column` leaves these out, so that a field is not taken for an ID by any text.
    if name in IDENTIFIERS:
        column, is_invalid = with_own_identifiers(column, is_invalid, clean_cells(texts))

    def why(at: int) -> str:
        """Return the message for the invalid cell at an index."""
        return f"{name} {_quote(texts, at)} {_explain_invalid_value(name, texts[at].as_py())}"

    if name in _NOT_FOR_ROUTING:
        cells.remark(
            name,
            is_invalid,
            lambda at: (
                f"{why(at)}, so it is read as empty. The row is still loaded, because routing does "
                "not use this column"
            ),
        )
    else:
        cells.reject(is_invalid, why)
    return column


def _explain_invalid_value(name: str, text: str) -> str:
    """Return what is wrong with a column's value, such as "is neither true nor false"."""
    kind = _SCHEMA.field(name).type
    if name in OPTIONS:
        return f"is not one of {', '.join(sorted(OPTIONS[name]))}"
    if pa.types.is_binary(kind):
        return "is a placeholder or a rounded number, not an identifier"
    if pa.types.is_boolean(kind):
        return "is neither true nor false"
    if values.has_thousands(text):
        return "is ambiguous: write it without thousands separators or decimals"
    return "is not a whole number in range"


def _parse_put_times(
    times: pa.Array, dates: pa.Array | None, clock: TimestampReader, cells: ConvertedRows
) -> pa.Array:
    """Return put_time in UTC, and reject the rows whose time is invalid or has no zone."""
    column = clock.read(times, dates)
    cells.later_times = clock.later_readings(times, dates, column)
    if clock.zone and clock.zone.key != "UTC" and clock.is_gmt:
        why = "MQMD's PutDate and PutTime are GMT, so --time-zone does not apply to them"
        cells.remark(c.PUT_TIME, column.is_valid(), lambda _: why)
    if clock.is_serial:
        serial = "the dates are numbers, and are read as Excel's days since 1900"
        cells.remark(PUT_DATE, column.is_valid(), lambda _: serial)
    if not column.null_count:
        return column
    texts = clean_cells(cells_as_text(times))
    in_utc = column if clock.zone else replace(clock, zone=ZoneInfo("UTC")).read(times, dates)
    if dates is not None:
        texts = pc.binary_join_element_wise(cells_as_text(dates).fill_null(""), texts, " ")
    cells.reject(
        pc.and_(column.is_null(), in_utc.is_valid()),
        lambda at: f"put_time {_quote(texts, at)} has no time zone: use --time-zone",
    )
    cells.reject(
        pc.and_(column.is_null(), texts.is_valid()),
        lambda at: (
            f"put_time {_quote(texts, at)} is not a recognized timestamp: write it like "
            "2026-09-14T08:00:00Z, or use --time-format"
        ),
    )
    return column


def _parse_destinations(
    texts: Mapping[str, pa.Array], types: pa.Array, cells: ConvertedRows
) -> dict[str, pa.Array]:
    """Return object_type, object_name and object_qmgr from names and topic strings."""
    written, qmgrs = texts[c.OBJECT_NAME], _clean_object_qmgrs(texts[c.OBJECT_QMGR], cells)
    names = _clean_names(written)
    topics = _clean_names(texts[TOPIC_STRING], is_topic=True)
    if topics.null_count < len(topics):
        cells.remark(
            TOPIC_STRING,
            pc.and_(names.is_valid(), topics.is_valid()),
            lambda at: (
                f"topic {_quote(topics, at)} is ignored because the row also has an object name. "
                "If the row is a publication, leave its object name empty"
            ),
        )
        is_implied = pc.and_(names.is_null(), topics.is_valid())
        types = pc.coalesce(types, pc.if_else(is_implied, ObjectType.TOPIC.value, None))
        written, names = pc.if_else(is_implied, topics, written), pc.coalesce(names, topics)
    is_topic = pc.equal(types, ObjectType.TOPIC.value).fill_null(False)
    if is_topic.true_count:
        names = pc.if_else(is_topic, _clean_names(written, is_topic=True), names)
    return {c.OBJECT_TYPE: types, c.OBJECT_NAME: names, c.OBJECT_QMGR: qmgrs}


def _clean_object_qmgrs(texts: pa.Array, cells: ConvertedRows) -> pa.Array:
    """Trim ObjectQMgrName values. Placeholders such as NULL become null, with a warning."""
    names = _clean_names(texts)
    placeholders = [x for x in names.unique().to_pylist() if x and x.lower() in values.NULL_WORDS]
    if not placeholders:
        return names
    # These are valid MQ names too, so the user is told.
    is_null = pc.is_in(names, pa.array(placeholders))
    cells.remark(
        c.OBJECT_QMGR,
        is_null,
        lambda at: (
            f"the object queue manager name (object_qmgr) {_quote(names, at)} is read as empty, "
            "because it looks like a placeholder for a missing value. The put is loaded "
            "without a target queue manager"
        ),
    )
    return pc.if_else(is_null, None, names)


def _clean_names(texts: pa.Array, *, is_topic: bool = False) -> pa.Array:
    """Strip padding and quotes from names, once per distinct value."""
    distinct = texts.unique()
    clean = clean_cells(distinct, is_topic=is_topic)
    return texts if clean is distinct else clean.take(pc.index_in(texts, distinct))


def _explain_invalid_name(column: str, columns: Mapping[str, pa.Array], at: int) -> str:
    """Return what is wrong with a row's name, topic string or JMS URI."""
    name, quoted = columns[column][at].as_py(), _quote(columns[column], at)
    if column == c.OBJECT_NAME and re.match(jms.URI, name):
        return f"{quoted} contradicts the row's object_type or object_qmgr"
    if len(name) > TOPIC_LENGTH and columns[c.OBJECT_TYPE][at].as_py() == ObjectType.TOPIC:
        return f"the topic string is longer than {TOPIC_LENGTH:,} characters"
    return f"{column} {quoted} {_NAME_RULE}"


def _quote(texts: pa.Array, at: int) -> str:
    """Return the first 80 characters of one value in quotes, for an error message."""
    return repr(texts[at].as_py()[:_MAX_QUOTED])


def _to_numpy_mask(flags: pa.Array) -> Mask:
    mask: Mask = flags.to_numpy(zero_copy_only=False)
    return mask
