"""Accept a user's DataFrame of messages for `cw.route` and `cw.check`.

Its fields get their meaning as those of a file do (`tables.puts`). `UserFrame` then casts and
normalizes the values. The rows are read here only if their names and types leave a question open.

Source: CONTRACT, "Message values".
"""

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Final
from zoneinfo import ZoneInfo

import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc
import structlog
from pyspark.errors import PySparkTypeError
from pyspark.sql import Column, DataFrame, SparkSession
from pyspark.sql import functions as F
from pyspark.sql.types import StructType

from clwl_spark.errors import InputError, MissingColumnsError, UsageError, did_you_mean
from clwl_spark.mq.text.lists import other_than
from clwl_spark.mq.vocabulary import ObjectType
from clwl_spark.routing.arrow_rows import columns_of
from clwl_spark.routing.intake.conversion import CONVERTED, PARSED, Conversion
from clwl_spark.routing.intake.user_frame import POSSIBLE_CALL
from clwl_spark.rows import only_keys, pick
from clwl_spark.spark.frames import frame_from_arrow, to_arrow
from clwl_spark.spark.user_frames import Frame, quoted_column
from clwl_spark.spark.user_values import arrow_from_pandas, spark_type_name, timestamp_examples
from clwl_spark.tables import HOP_RESULTS, MESSAGES
from clwl_spark.tables import columns as c
from clwl_spark.tables.declare import from_arrow_schema, to_arrow_schema
from clwl_spark.tables.normalize import spellings
from clwl_spark.tables.normalize.by_spark import unpadded
from clwl_spark.tables.puts.by_spark import are_instants, may_be_quoted, parse_iso_times, unquoted
from clwl_spark.tables.puts.cells import NO_ZONE, ReadOptions, convert_fields, is_handle_field
from clwl_spark.tables.puts.contents import FieldContents, suggestion_text
from clwl_spark.tables.puts.mapping import (
    COLUMNS,
    COUNT,
    NEEDED,
    PUT_DATE,
    TOPIC_STRING,
    FieldMapping,
    is_topic_field,
    map_fields,
    suggested_column,
    vague_fields,
)
from clwl_spark.tables.puts.values import NULL_WORDS, is_mqi_name
from clwl_spark.tables.require import wrong_columns
from clwl_spark.tables.routing import FIRST_HOPS
from clwl_spark.tables.timestamps import LAST

_COLUMN_TYPES: Final = {column.name: column.type for column in MESSAGES.columns}
_MAPPABLE: Final = (*dict.fromkeys((*MESSAGES.names, *COLUMNS)),)
_OUR_NAMES: Final = frozenset(
    (*MESSAGES.names, spellings.OPERATION, *FIRST_HOPS.names, *HOP_RESULTS.names, c.ERROR)
)
_SAMPLE_ROWS: Final = 1_000
_CALL_LENGTH: Final = 24
_TYPED_TIMES: Final = ("timestamp", "timestamp_ntz", "date")
_WHOLE: Final = re.compile(r"(tiny|small|big)?int|decimal\(\d+,0\)")
_UTC: Final = pa.timestamp("us", "UTC")


def accept_messages(
    spark: SparkSession,
    messages: Frame,
    fields: Mapping[str, str],
    zone: ZoneInfo | None,
    *,
    may_read: bool = True,
    has_later_times: bool = False,
) -> DataFrame:
    """Return a user's messages under the names of `messages`, followed by their own columns.

    Only `put_seq` may be missing among the required columns.

    Args:
        fields: column of `messages` -> the user's column, or '' to leave it empty.
        zone: of the times that have none.
        may_read: a sample of a batch may be read now.
        has_later_times: add the column LATER_TIME, if the put times can be local.

    Raises:
        UsageError: it is not a DataFrame, or the meaning of a column must be stated.
        InputError: two columns have the same name, or the times have no zone.
        MissingColumnsError: a required column is missing.
    """
    stated = stated_fields(messages, fields)
    names = [str(label) for label in messages.columns]
    options = ReadOptions(zone=zone)
    unchecked: FieldMapping = {}
    if isinstance(messages, pd.DataFrame):
        rows = arrow_from_pandas(messages)
        mapping = _map_by_content(FieldContents(names, rows), stated)
        require_columns(mapping, names)
        conversion = _conversion(rows, mapping, options, has_later_times=has_later_times)
        frame, converted = _from_arrow(spark, rows, conversion)
    else:
        mapping, sample, unchecked = _map_spark_fields(messages, stated, may_read=may_read)
        require_columns(mapping, names)
        conversion = _conversion(sample, mapping, options, has_later_times=has_later_times)
        frame, converted = _from_spark(messages, conversion)

    # A column that already has our name stays where it is, in the user's spelling.
    sources = {
        column: field
        for column, field in (mapping | stated).items()
        if field and column in _OUR_NAMES and (column in fields or field.lower() != column)
    }
    sources |= {column: CONVERTED + column for column in converted}
    # A mapped column also stays as one of the user's own, unless its name is one of ours.
    replaced = {*stated, *sources, *map(str.lower, sources.values())} & _OUR_NAMES
    in_place = {name: name for name in names if name.lower() not in replaced}
    types = dict(frame.dtypes)
    selected = sources | in_place
    type_field = next((selected[name] for name in selected if name.lower() == c.OBJECT_TYPE), "")
    if type_field:
        unchecked.pop(c.OBJECT_TYPE, None)
    is_topic = _is_topic(type_field) if type_field else F.lit(False)
    return frame.select(
        *(_cells(field, types[field], name, is_topic) for name, field in selected.items()),
        *_read_by_row(unchecked, types),
    )


def stated_fields(messages: Frame, fields: Mapping[str, str]) -> FieldMapping:
    """Check a DataFrame and the user's mapping, and return that in the DataFrame's spelling."""
    if not isinstance(messages, Frame):
        kind = type(messages).__name__
        raise UsageError(f"the messages are a {kind}; pass a Spark or pandas DataFrame")
    # Spark ignores case.
    by_lower_name = {"": ""}
    for name in map(str, messages.columns):
        if name and name.lower() in by_lower_name:
            raise InputError(f"the messages have several columns named {name.lower()!r}; keep one")
        by_lower_name[name.lower()] = name

    for column, field in fields.items():
        if column not in _MAPPABLE:
            hint = did_you_mean(column, _MAPPABLE)
            raise UsageError(f"invalid fields: a message has no column {column!r}; {hint}")
        if field.lower() not in by_lower_name:
            hint = did_you_mean(field, [*filter(None, by_lower_name.values())])
            raise UsageError(f"invalid fields: the DataFrame has no column {field!r}; {hint}")
    return {column: by_lower_name[field.lower()] for column, field in fields.items()}


def require_columns(present: Collection[str], fields: Collection[str]) -> None:
    """Raise `MissingColumnsError` unless `present` has the columns that every put needs.

    `fields` has the user's own columns, which the error lists.
    """
    missing = pick(_COLUMN_TYPES, other_than((c.QMGR, *NEEDED), *present))
    if missing:
        remedy = f"add it, or name it with fields={{'{next(iter(missing))}': 'YOUR_COLUMN'}}"
        remedy += f". The DataFrame's columns are: {', '.join(fields) or 'none'}"
        raise MissingColumnsError(MESSAGES.name, missing, {}, remedy)


def _map_by_content(contents: FieldContents, stated: FieldMapping) -> FieldMapping:
    mapping = contents.mapping(stated)
    for column, field in contents.suggestions(mapping, stated).items():
        why = suggestion_text(column, field)
        structlog.get_logger().warning("column not used", column=field, why=why)
    return mapping


def _map_spark_fields(
    messages: DataFrame, stated: FieldMapping, *, may_read: bool
) -> tuple[FieldMapping, pa.Table, FieldMapping]:
    """Also return a sample, if one was needed, and the vague fields that went unchecked."""
    unclear: FieldMapping = {}

    def fits(column: str, field: str) -> bool:
        unclear[column] = field
        return False

    names = messages.columns
    may_read = may_read and not messages.isStreaming
    mapping = map_fields(names, stated, fits)
    unclear |= vague_fields(names, mapping, stated)
    # Spark checks these two under our own names, and a date is needed only next to a text.
    questions = {
        column: field
        for column, field in unclear.items()
        if column != PUT_DATE and field.lower() not in (c.SCOPE, c.VIA)
    }
    has_typed_times = dict(messages.dtypes).get(mapping.get(c.PUT_TIME, "")) in _TYPED_TIMES
    known = [name for name in names if suggested_column(name) or name in stated.values()]
    calls = []
    if may_read and spellings.OPERATION not in stated:
        calls = _fields_of_calls(messages, other_than(names, *known))
    known += calls
    rows = messages.select(*map(quoted_column, known))
    needs_sample = questions or calls or stated.get(PUT_DATE) or not has_typed_times
    if may_read and known and needs_sample:
        sample = to_arrow(rows.limit(_SAMPLE_ROWS))
        mapping = _map_by_content(FieldContents(known, sample), stated)
        time_fields = [mapping[column] for column in (c.PUT_TIME, PUT_DATE) if column in mapping]
        examples = timestamp_examples(rows, sample, time_fields)
        return mapping, pa.concat_tables([sample, *examples]), {}

    unchecked = {column: field for column, field in questions.items() if field.lower() != column}
    required = {c.QMGR, *NEEDED, *([c.PUT_SEQ] if messages.isStreaming else [])}
    for column in required & unchecked.keys():
        field = unchecked[column]
        raise UsageError(
            f"the column {field!r} may be the messages' {column}, and its values cannot be read "
            f"in advance. If it is, pass fields={{{column!r}: {field!r}}}"
        )
    return mapping, to_arrow_schema(rows.schema).empty_table(), unchecked


def _fields_of_calls(messages: DataFrame, fields: Collection[str]) -> list[str]:
    """Return the fields whose first value is the name of an MQI call, such as MQGET."""
    texts = [name for name, type_ in messages.dtypes if name in fields and type_ == "string"]
    if not texts:
        return []
    # The values can be large, or invalid UTF-8.
    starts = (F.substring(quoted_column(name), 1, _CALL_LENGTH) for name in texts)
    cells = (F.when(start.rlike("^[ -~]*$"), start) for start in starts)
    first_row = messages.select(*cells).first() or ()
    return [name for name, text in zip(texts, first_row, strict=False) if is_mqi_name(text or "")]


def _read_by_row(unchecked: FieldMapping, types: Mapping[str, str]) -> Iterator[Column]:
    """Use the values of vague fields that speak for themselves: MQ's calls, and the word TOPIC.

    Nothing shows whether a number or an ID is MQ's, so such a field remains the user's own.
    """
    for column, field in unchecked.items():
        is_text = types[field] == "string"
        if is_text and column == c.OBJECT_TYPE:
            # MQOT_TOPIC is 8, but so is MQMT_DATAGRAM.
            is_topic = _is_topic(field) & quoted_column(field).rlike("[A-Za-z]")
            yield F.when(is_topic, ObjectType.TOPIC.value).alias(column)
        elif is_text and column == spellings.OPERATION:
            if column not in map(str.lower, types):
                yield quoted_column(field).alias(POSSIBLE_CALL)
        elif column in (c.PUT_SEQ, c.OPEN_ID, c.GROUP_ID, c.MSG_LENGTH):
            why = f"to use it, pass fields={{{column!r}: {field!r}}}, or else {{{column!r}: ''}}"
            structlog.get_logger().warning("column not used", column=field, why=why)


def _is_topic(field: str) -> Column:
    pattern = spellings.OPTIONS[c.OBJECT_TYPE][ObjectType.TOPIC]
    return F.coalesce(unquoted(quoted_column(field).cast("string")).rlike(pattern), F.lit(False))


def _from_spark(messages: DataFrame, conversion: Conversion) -> tuple[DataFrame, Sequence[str]]:
    """Add the columns that need a conversion to a DataFrame, and also return their names."""
    time_field = conversion.parsed.get(c.PUT_TIME)
    needs_only_times = len(conversion.parsed) == 1 and not conversion.as_text
    is_plain = needs_only_times and not conversion.has_later_times
    if time_field and is_plain and are_instants(conversion.sample[time_field]):
        texts = quoted_column(time_field)
        unreadable = F.when(unpadded(texts) != "", F.timestamp_micros(F.lit(LAST + 1)))
        times = F.coalesce(parse_iso_times(texts, conversion.options.zone), unreadable)
        return messages.withColumn(CONVERTED + c.PUT_TIME, times), [c.PUT_TIME]

    added = conversion.columns(conversion.sample[:0])
    if not added:
        return messages, ()
    types = pa.schema([(CONVERTED + name, cells.type) for name, cells in added.items()])
    schema = StructType([*messages.schema, *from_arrow_schema(types)])
    return messages.mapInArrow(conversion, schema), list(added)


def _from_arrow(
    spark: SparkSession, rows: pa.Table, conversion: Conversion
) -> tuple[DataFrame, Sequence[str]]:
    """Do the same for the rows of a pandas DataFrame, on the driver."""
    added = conversion.columns(rows)
    columns = columns_of(rows)
    for name, cells in added.items():
        # Converted numbers become integers, if all of them were readable.
        is_whole = pa.types.is_decimal(cells.type) and (pc.max(cells).as_py() or 0) < 2**63
        columns[CONVERTED + name] = cells.cast(pa.int64()) if is_whole else cells
    try:
        table = pa.table({name: _for_spark(cells) for name, cells in columns.items()})
        return frame_from_arrow(spark, table), list(added)
    except (PySparkTypeError, pa.ArrowInvalid) as error:
        raise InputError(
            f"a column has a type that Spark does not support ({error}). Convert it to text"
        ) from error


def _for_spark(cells: pa.ChunkedArray) -> pa.ChunkedArray:
    """Give a column a type that Spark has. Nanoseconds are dropped."""
    kind = cells.type
    if pa.types.is_timestamp(kind) or pa.types.is_duration(kind):
        return cells.cast(_UTC if pa.types.is_timestamp(kind) else pa.duration("us"), safe=False)
    return cells.cast(pa.int64()) if pa.types.is_unsigned_integer(kind) else cells


def _conversion(
    sample: pa.Table, mapping: FieldMapping, options: ReadOptions, *, has_later_times: bool
) -> Conversion:
    """Decide which fields Spark cannot read as they are, and raise if the input is unusable."""
    if COUNT in mapping:
        raise UsageError(
            "rows with a count and an interval can only be loaded into a lake. If each row is one "
            "put, pass fields={'count': ''}"
        )
    _require_zone(sample, mapping, options)
    types = {
        column: spark_type_name(sample.schema.field(field).type)
        for column, field in mapping.items()
    }
    wrong = {
        name
        for name in wrong_columns(types, MESSAGES)
        if name in types and not _is_cast(name, types[name])
    }
    parsed = {*wrong, PUT_DATE, spellings.OPERATION} & {*PARSED}
    needs_parser = {
        (c.PUT_TIME,): types[c.PUT_TIME] != "timestamp",
        (c.OPEN_ID,): is_handle_field(mapping.get(c.OPEN_ID, "")),
        (c.OBJECT_TYPE, c.OBJECT_NAME, TOPIC_STRING): (
            TOPIC_STRING in mapping or is_topic_field(mapping[c.OBJECT_NAME])
        ),
    }
    parsed.update(*(columns for columns, is_needed in needs_parser.items() if is_needed))
    return Conversion(
        only_keys(mapping, parsed),
        only_keys(mapping, wrong - parsed),
        options,
        sample,
        has_later_times,
    )


def _require_zone(sample: pa.Table, mapping: FieldMapping, options: ReadOptions) -> None:
    times = only_keys(mapping, (c.PUT_TIME, PUT_DATE))
    kind = sample.schema.field(times[c.PUT_TIME]).type
    rows = sample[:_SAMPLE_ROWS]
    if pa.types.is_timestamp(kind) or pa.types.is_date(kind):
        # Any value of such a type shows it, and a stream has none yet.
        rows = pa.table({times[c.PUT_TIME]: pa.array([0], kind)})
        times.pop(PUT_DATE, None)
    _, result = convert_fields(rows, times, options, None)
    lacks_zone = any(NO_ZONE in reason for reason in result.reasons.values())
    if lacks_zone and not result.usable.any():
        raise InputError(
            f"the times in the column {times[c.PUT_TIME]!r} have no time zone. Pass time_zone=, "
            "such as 'Europe/Paris' or 'UTC'"
        )


def _is_cast(column: str, type_: str) -> bool:
    return type_ == "void" or (column in spellings.IDENTIFIERS and bool(_WHOLE.fullmatch(type_)))


def _cells(field: str, type_: str, name: str, is_topic: Column) -> Column:
    cells = quoted_column(field)
    column = name.lower()
    if _is_cast(column, type_):
        cells = cells.cast(_COLUMN_TYPES.get(column, "string") if type_ == "void" else "string")
    elif type_ == "string" and column == c.QMGR:
        cells = unquoted(cells)
    elif type_ == "string" and column == c.OBJECT_NAME:
        # Quotes can be part of a topic string.
        cells = F.when(may_be_quoted(cells) & ~is_topic, unquoted(cells)).otherwise(cells)
    elif type_ == "string" and column in (c.OBJECT_QMGR, *spellings.OPTIONS):
        is_usual = cells.isin("", *map(str, spellings.OPTIONS.get(column, ())))
        is_missing = F.lower(F.btrim(cells)).isin(sorted(NULL_WORDS))
        cells = F.when(is_usual, cells).when(~is_missing, unquoted(cells))
    return cells.alias(name)
