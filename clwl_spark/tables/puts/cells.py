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
from numpy.typing import NDArray

from clwl_spark.mq import jms
from clwl_spark.mq.text.lists import among, other_than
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
from clwl_spark.tables.puts import values
from clwl_spark.tables.puts.mapping import (
    PUT_DATE,
    TOPIC_STRING,
    is_topic_field,
    normalize_table_field,
)
from clwl_spark.tables.puts.timestamps import TimestampReader
from clwl_spark.tables.puts.values import cells_as_text, clean_cells, convert_distinct, decode_cells
from clwl_spark.tables.routing import ANNOTATIONS

Mask = NDArray[np.bool_]
_SCHEMA: Final = MESSAGES.arrow(MESSAGES.names)
_NOT_FOR_ROUTING: Final = (c.MESSAGE_ID, c.LOGICAL_ORDER, c.PERSISTENT, c.SYNTHETIC)
"""These do not affect where a put goes, so an invalid value does not cost the put."""
_NAME_RULE: Final = f"is not a valid MQ name (up to {NAME_LENGTH} letters, digits and ./_%)"
_NO_HANDLE: Final = pa.array([0, -1])
"""MQHO_NONE and MQHO_UNUSABLE_HOBJ."""
_MAX_QUOTED: Final = 80
NO_ZONE: Final = "has no time zone: use --time-zone or the setting time_zone"


@dataclass(frozen=True, slots=True)
class ReadOptions:
    """The user's defaults for what a file does not specify.

    Attributes:
        observer: the queue manager of rows that name none.
        zone: the zone of timestamps without one; None = they are rejected.
        time_format: a strptime format or `epoch`; None = detect the format.
        encoding: of the files that are not Unicode.
    """

    observer: str | None = None
    zone: ZoneInfo | None = None
    time_format: str | None = None
    encoding: str | None = None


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
        fields: column -> the user's field, which the reasons and remarks name.
        reasons: row index -> why it is not.
        remarks: by a key that is the same for the same kind of remark.
        other_calls: the rows that record a call other than a put. They are not usable.
        closes: those of them that record an MQCLOSE.
        unreadable: by column, the rows whose value in it is invalid.
        later_times: for a local time that occurs twice, its second occurrence; otherwise null.
    """

    rows: pa.Table
    usable: Mask
    fields: Mapping[str, str]
    reasons: dict[int, str] = field(default_factory=dict)
    remarks: dict[str, Remark] = field(default_factory=dict)
    other_calls: Mask | None = None
    closes: Mask | None = None
    unreadable: dict[str, pa.Array] = field(default_factory=dict)
    later_times: pa.Array | None = None

    def name_of(self, column: str) -> str:
        """Return the user's name for a column, or ours if no field supplies it."""
        return self.fields.get(column, column)

    def reject(self, where: pa.Array, why: str | Callable[[int], str]) -> None:
        """Mark the input rows where the mask is true as invalid. A row keeps its first reason."""
        if not where.true_count:
            return
        rows = np.flatnonzero(_to_numpy_mask(where) & self.usable)
        self.usable[rows] = False
        for row in rows.tolist():
            self.reasons[row] = why if isinstance(why, str) else why(row)

    def remark(self, key: str, where: pa.Array, why: Callable[[int], str]) -> None:
        """Record a warning for the rows where the mask is true, if there are any.

        `key` identifies the kind of warning, and is usually a column. For a column that routing
        does not use, the warning means that an invalid value was dropped.
        """
        if where.true_count:
            self.remarks[key] = Remark(_to_numpy_mask(where), why, key in _NOT_FOR_ROUTING)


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
    columns, result = convert_fields(rows, fields, options, clock)
    # This trims names, unifies the spelling of options and splits JMS URIs into their names. It
    # also makes an MQPUT1 NOT_FIXED, and clears its open_id.
    columns = normalize(columns)
    for name in (c.OBJECT_NAME, c.OBJECT_QMGR, c.QMGR):
        explain = partial(_explain_invalid_name, name, result.name_of(name), columns)
        result.reject(invalid_values(name, columns), explain)
    for name in (c.QMGR, c.PUT_TIME, c.OBJECT_NAME):
        result.reject(columns[name].is_null(), f"{result.name_of(name)} is empty")
    result.rows = pa.table(columns, schema=_SCHEMA)
    return result


def convert_fields(
    rows: pa.Table, fields: Mapping[str, str], options: ReadOptions, clock: TimestampReader | None
) -> tuple[dict[str, pa.Array], ConvertedRows]:
    """Parse some fields, and return the typed columns of `messages` with what was found."""
    cells = {name: decode_cells(rows[field].combine_chunks()) for name, field in fields.items()}
    result = ConvertedRows(_SCHEMA.empty_table(), np.ones(rows.num_rows, dtype=np.bool_), fields)
    columns = {column.name: pa.nulls(rows.num_rows, column.type) for column in _SCHEMA}

    if OPERATION in cells:
        columns[OPERATION] = _keep_puts(cells[OPERATION], result)
    # The names and the time depend on other columns.
    for name in other_than(among(MESSAGES.names, cells), *NAMES, c.PUT_TIME):
        columns[name] = _convert_and_check(name, cells[name], result)
    if is_handle_field(fields.get(c.OPEN_ID, "")):
        handles = columns[c.OPEN_ID]
        columns[c.OPEN_ID] = pc.if_else(pc.is_in(handles, _NO_HANDLE), None, handles)
    if c.PUT_TIME in cells:
        clock = clock or timestamp_reader(fields, options, lambda field: rows[field].chunks)
        columns[c.PUT_TIME] = _parse_put_times(
            cells[c.PUT_TIME], cells.get(PUT_DATE), clock, result
        )

    nulls = pa.nulls(rows.num_rows, pa.string())
    texts = {name: cells_as_text(cells.get(name, nulls)) for name in (*NAMES, TOPIC_STRING)}
    # A table that has only topics maps them to object_name, but they are still topic strings.
    if is_topic_field(fields.get(c.OBJECT_NAME, "")):
        texts[c.OBJECT_NAME], texts[TOPIC_STRING] = texts[TOPIC_STRING], texts[c.OBJECT_NAME]
    columns |= _parse_destinations(texts, columns[c.OBJECT_TYPE], result)
    qmgrs = _clean_names(texts[c.QMGR])
    columns[c.QMGR] = qmgrs.fill_null(options.observer) if options.observer else qmgrs
    return columns, result


def timestamp_reader(
    fields: Mapping[str, str], options: ReadOptions, all_cells: Callable[[str], Iterable[pa.Array]]
) -> TimestampReader:
    """Create the parser for a file's put times; `all_cells` returns all values of a field.

    `fields` maps each column to its field. A time field named like "Time (UTC)" overrides
    --time-zone.
    """
    time_field = fields.get(c.PUT_TIME, "")
    date_field = fields.get(PUT_DATE, "")
    is_put_date = normalize_table_field(date_field).endswith("putdate")
    is_put_time = normalize_table_field(time_field).endswith("puttime")
    is_named_utc = time_field.upper().endswith(("(UTC)", "(GMT)"))
    return TimestampReader(
        zone=ZoneInfo("UTC") if is_named_utc else options.zone,
        time_format=options.time_format,
        all_dates=partial(all_cells, date_field or time_field),
        all_times=partial(all_cells, time_field),
        is_mqmd=is_put_date and is_put_time,
    )


def is_handle_field(name: str) -> bool:
    """Return whether a field's name suggests that it has MQ's object handles (Hobj).

    In such a field, 0 and -1 mean that no object is open, so they must not become an open_id.
    """
    return re.search("hobj|handle", name.lower()) is not None


def _keep_puts(operations: pa.Array, result: ConvertedRows) -> pa.Array:
    """Mark the rows whose MQI call is not a put as unusable, and return each row's call.

    A row whose operation is no MQI call at all is rejected. A row with another call, such as MQGET,
    is skipped without a reject, and is noted in `result.other_calls`. The MQCLOSEs are also noted
    in `result.closes`.
    """
    texts = cells_as_text(operations).fill_null("")
    calls, _ = convert_distinct(texts, values.parse_mqi_call, pa.string())
    result.unreadable[OPERATION] = calls.is_null()
    result.reject(
        calls.is_null(),
        lambda row: (
            f"{result.name_of(OPERATION)} {_quote(texts, row)} is not an MQI call. If every row is "
            "a put, use --map operation="
        ),
    )
    is_put = _to_numpy_mask(pc.is_in(calls, pa.array(values.PUTS)))
    result.other_calls = result.usable & ~is_put
    result.closes = _to_numpy_mask(pc.is_in(calls, pa.array(["MQCLOSE"])))
    result.usable &= ~result.other_calls
    return calls


def convert_column(name: str, cells: pa.Array) -> tuple[pa.Array, pa.Array]:
    """Convert input values to a `messages` column's type; also return a mask of invalid ones.

    This does not handle names or put_time.
    """
    arrow_type = _SCHEMA.field(name).type
    none_invalid = pa.repeat(False, len(cells))
    # `IDENTIFIERS` are the message and group IDs. `ANNOTATIONS`, such as the application, take any
    # text. `OPTIONS` are columns with a fixed set of words, and `FLAGS` are booleans.
    if name in IDENTIFIERS and values.is_bytes(cells.type):
        return cells.cast(arrow_type), none_invalid
    if name in ANNOTATIONS:
        return clean_cells(cells_as_text(cells)), none_invalid
    if name in (*IDENTIFIERS, *OPTIONS, *FLAGS):
        return values.parse_spelled(name, cells_as_text(cells))

    # The other columns are integers. Arrow's cast is fast, but takes only plain digits.
    try:
        is_number = pa.types.is_integer(cells.type) or pa.types.is_float64(cells.type)
        numbers = cells if is_number else cells_as_text(cells)
        return numbers.cast(arrow_type), none_invalid
    except pa.ArrowInvalid:
        parse = partial(values.parse_integer, arrow_type.bit_width)
        return convert_distinct(cells_as_text(cells), parse, arrow_type)


def _convert_and_check(name: str, cells: pa.Array, result: ConvertedRows) -> pa.Array:
    """Convert input values to a `messages` column, rejecting rows whose value is invalid.

    If routing does not use the column, the value becomes null with a warning instead.
    """
    column, is_invalid = convert_column(name, cells)
    if not is_invalid.true_count:
        return column
    texts = cells_as_text(cells)
    if name in IDENTIFIERS:
        # An application's own ID can be any text. `convert_column` does not accept those, because
        # it also tests whether a field is an ID, and then every text field would pass.
        column, is_invalid = with_own_identifiers(column, is_invalid, clean_cells(texts))

    result.unreadable[name] = is_invalid

    def why(row: int) -> str:
        problem = _explain_invalid_value(name, texts[row].as_py())
        return f"{result.name_of(name)} {_quote(texts, row)} {problem}"

    if name in _NOT_FOR_ROUTING:
        result.remark(
            name,
            is_invalid,
            lambda row: (
                f"{why(row)}, so it is read as empty. The row is still loaded, because routing "
                "does not use this column"
            ),
        )
    else:
        result.reject(is_invalid, why)
    return column


def _explain_invalid_value(name: str, text: str) -> str:
    arrow_type = _SCHEMA.field(name).type
    if name in OPTIONS:
        return f"is not one of {', '.join(sorted(OPTIONS[name]))}"
    if pa.types.is_binary(arrow_type):
        return "is a placeholder or a rounded number, not an identifier"
    if pa.types.is_boolean(arrow_type):
        return "is neither true nor false"
    if values.has_thousands(text):
        return "is ambiguous: write it without thousands separators or decimals"
    return "is not a whole number in range"


def _parse_put_times(
    times: pa.Array, dates: pa.Array | None, clock: TimestampReader, result: ConvertedRows
) -> pa.Array:
    """Return put_time in UTC, and reject the rows whose time is invalid or has no zone.

    `dates` has the cells of a separate date field, if the file has one. `result` also gets the
    warnings, and the second reading of each time in a repeated hour.
    """
    column = clock.read(times, dates)
    result.later_times = clock.later_readings(times, dates, column)
    if clock.zone and clock.zone.key != "UTC" and clock.is_gmt:
        why = "MQMD's PutDate and PutTime are GMT, so --time-zone does not apply to them"
        result.remark(c.PUT_TIME, column.is_valid(), lambda _: why)
    if clock.is_serial:
        serial = "the dates are numbers, and are read as Excel's days since 1900"
        result.remark(PUT_DATE, column.is_valid(), lambda _: serial)
    if column.null_count:
        _reject_unread_times(column.is_null(), times, dates, clock, result)
    return column


def _reject_unread_times(
    is_unread: pa.Array,
    times: pa.Array,
    dates: pa.Array | None,
    clock: TimestampReader,
    result: ConvertedRows,
) -> None:
    texts = clean_cells(cells_as_text(times))
    name = result.name_of(c.PUT_TIME)
    if dates is not None:
        name = f"{result.name_of(PUT_DATE)} with {name}"
        texts = pc.binary_join_element_wise(cells_as_text(dates).fill_null(""), texts, " ")
    result.unreadable[c.PUT_TIME] = pc.and_(is_unread, texts.is_valid())
    if not clock.zone:
        # A time that can be read once it has a zone lacks only that.
        in_utc = replace(clock, zone=ZoneInfo("UTC")).read(times, dates)
        result.reject(
            pc.and_(is_unread, in_utc.is_valid()),
            lambda row: f"{name} {_quote(texts, row)} {NO_ZONE}",
        )
    result.reject(
        result.unreadable[c.PUT_TIME],
        lambda row: (
            f"{name} {_quote(texts, row)} is not a recognized timestamp: write it like "
            "2026-09-14T08:00:00Z, or use --time-format"
        ),
    )


def _parse_destinations(
    texts: Mapping[str, pa.Array], types: pa.Array, result: ConvertedRows
) -> dict[str, pa.Array]:
    """Return the columns object_type, object_name and object_qmgr.

    A row with a topic string and no object name is a publication, and the topic string becomes its
    object name. If a row has both, the topic is ignored, with a warning.

    `texts` has the cells of the name columns, and `types` the object types that the file states.
    """
    qmgrs = _clean_object_qmgrs(texts[c.OBJECT_QMGR], result)
    raw_names = texts[c.OBJECT_NAME]
    names = _clean_names(raw_names)
    topics = _clean_names(texts[TOPIC_STRING], is_topic=True)
    if topics.null_count < len(topics):
        result.remark(
            TOPIC_STRING,
            pc.and_(names.is_valid(), topics.is_valid()),
            lambda row: (
                f"{result.name_of(TOPIC_STRING)} {_quote(topics, row)} is ignored because the row "
                "also has an object name. If the row is a publication, leave its object name empty"
            ),
        )
        has_only_topic = pc.and_(names.is_null(), topics.is_valid())
        types = pc.coalesce(types, pc.if_else(has_only_topic, ObjectType.TOPIC.value, None))
        raw_names = pc.if_else(has_only_topic, topics, raw_names)
        names = pc.coalesce(names, topics)

    # `names` has lost its quotes, but those can be part of a topic string. So the names of topics
    # are taken again from the raw text.
    is_topic = pc.equal(types, ObjectType.TOPIC.value).fill_null(False)
    if is_topic.true_count:
        names = pc.if_else(is_topic, _clean_names(raw_names, is_topic=True), names)
    return {c.OBJECT_TYPE: types, c.OBJECT_NAME: names, c.OBJECT_QMGR: qmgrs}


def _clean_object_qmgrs(texts: pa.Array, result: ConvertedRows) -> pa.Array:
    """Trim ObjectQMgrName values. Placeholders such as NULL become null, with a warning."""
    names = _clean_names(texts)
    placeholders = [
        name for name in names.unique().to_pylist() if name and name.lower() in values.NULL_WORDS
    ]
    if not placeholders:
        return names
    # These are valid MQ names too, so the user is told.
    is_null = pc.is_in(names, pa.array(placeholders))
    result.remark(
        c.OBJECT_QMGR,
        is_null,
        lambda row: (
            f"{result.name_of(c.OBJECT_QMGR)} {_quote(names, row)} is read as empty, "
            "because it looks like a placeholder for a missing value. The put is loaded "
            "without a target queue manager"
        ),
    )
    return pc.if_else(is_null, None, names)


def _clean_names(texts: pa.Array, *, is_topic: bool = False) -> pa.Array:
    distinct = texts.unique()
    clean = clean_cells(distinct, is_topic=is_topic)
    # `clean_cells` returns its argument if nothing needed cleaning.
    return texts if clean is distinct else clean.take(pc.index_in(texts, distinct))


def _explain_invalid_name(
    column: str, field: str, columns: Mapping[str, pa.Array], row: int
) -> str:
    name = columns[column][row].as_py()
    quoted = _quote(columns[column], row)
    # A JMS URI that fits its row has been replaced by the name in it, so this one does not fit.
    if column == c.OBJECT_NAME and re.match(jms.URI, name):
        return f"{field} {quoted} contradicts the row's object type or object queue manager"
    if len(name) > TOPIC_LENGTH and columns[c.OBJECT_TYPE][row].as_py() == ObjectType.TOPIC:
        return f"the topic string in {field} is longer than {TOPIC_LENGTH:,} characters"
    return f"{field} {quoted} {_NAME_RULE}"


def _quote(texts: pa.Array, row: int) -> str:
    return repr(texts[row].as_py()[:_MAX_QUOTED])


def _to_numpy_mask(flags: pa.Array) -> Mask:
    mask: Mask = flags.to_numpy(zero_copy_only=False)
    return mask
