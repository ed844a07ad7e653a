"""Accept a user's DataFrame of messages for `cw.route` and `cw.check`, and order its puts.

Its fields get their meaning as those of a file do (`tables.puts`). `UserFrame` then casts and
normalizes the values. The rows are read here only if their names and types leave a question open.

Source: CONTRACT, "Message values".
"""

import re
from collections.abc import Collection, Mapping, Sequence
from functools import reduce
from operator import and_
from typing import Final
from zoneinfo import ZoneInfo

import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc
from pyspark.errors import PySparkTypeError
from pyspark.sql import Column, DataFrame, SparkSession, Window, WindowSpec
from pyspark.sql import functions as F
from pyspark.sql.types import ArrayType, MapType, StructField, StructType, UserDefinedType

from clwl_spark.errors import InputError, MissingColumnsError, UsageError, did_you_mean
from clwl_spark.routing.intake.conversion import CONVERTED, PARSED, Conversion
from clwl_spark.spark.frames import frame_from_arrow, to_arrow
from clwl_spark.spark.user_frames import (
    Frame,
    arrow_from_pandas,
    quoted_column,
    spark_type_name,
    timestamp_examples,
)
from clwl_spark.tables import HOP_RESULTS, MESSAGES, OUTCOMES
from clwl_spark.tables import columns as c
from clwl_spark.tables.declare import from_arrow_schema, to_arrow_schema
from clwl_spark.tables.normalize import spellings
from clwl_spark.tables.normalize.by_spark import parse_identifier
from clwl_spark.tables.portable import VARIANT_TYPES
from clwl_spark.tables.puts.cells import (
    NO_ZONE,
    ReadOptions,
    convert_fields,
    is_handle_field,
)
from clwl_spark.tables.puts.contents import FieldContents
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
)
from clwl_spark.tables.puts.values import NULL_WORDS
from clwl_spark.tables.require import to_timestamps, wrong_columns

_COLUMN_TYPES: Final = {column.name: column.type for column in MESSAGES.columns}
_MAPPABLE: Final = (*dict.fromkeys((*MESSAGES.names, *COLUMNS)),)
_OUR_NAMES: Final = frozenset(
    (*MESSAGES.names, spellings.OPERATION, *OUTCOMES.names, *HOP_RESULTS.names, c.ERROR)
)
_NESTED_TYPES: Final = (ArrayType, MapType, StructType, UserDefinedType, *VARIANT_TYPES)
_LAST_SENDER: Final = "clwl_last_sender"
LAST_PUT_SEQ: Final = "clwl_last_put_seq"
_SAMPLE_ROWS: Final = 1_000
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
) -> DataFrame:
    """Return a user's messages under the names of `messages`, followed by their own columns.

    Only `put_seq` may be missing among the required columns.

    Args:
        fields: column of `messages` -> the user's column, or '' to leave it empty.
        zone: of the times that have none.
        may_read: a sample of a batch may be read now.

    Raises:
        UsageError: it is not a DataFrame, or the meaning of a column must be stated.
        InputError: two columns have the same name, or the times have no zone.
        MissingColumnsError: a required column is missing.
    """
    stated = stated_fields(messages, fields)
    names = [str(label) for label in messages.columns]
    options = ReadOptions(zone=zone)
    if isinstance(messages, pd.DataFrame):
        rows = arrow_from_pandas(messages)
        mapping = FieldContents(names, rows).mapping(stated)
        frame, converted = _from_arrow(spark, rows, mapping, options)
    else:
        mapping, sample = _map_spark_fields(messages, stated, may_read=may_read)
        frame, converted = _from_spark(messages, sample, mapping, options)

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
    return frame.select(
        *(_cells(field, types[field], name) for name, field in (sources | in_place).items())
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


def require_columns(present: Collection[str]) -> None:
    """Raise `MissingColumnsError` unless these include the columns that every put needs."""
    missing = {name: _COLUMN_TYPES[name] for name in (c.QMGR, *NEEDED) if name not in present}
    if missing:
        remedy = f"add it, or name it with fields={{'{next(iter(missing))}': 'YOUR_COLUMN'}}"
        raise MissingColumnsError(MESSAGES.name, missing, {}, remedy)


def _map_spark_fields(
    messages: DataFrame, stated: FieldMapping, *, may_read: bool
) -> tuple[FieldMapping, pa.Table]:
    """Choose each column's field. Also return a sample, which is empty unless it was needed."""
    unclear: FieldMapping = {}

    def fits(column: str, field: str) -> bool:
        unclear[column] = field
        return False

    names = messages.columns
    mapping = map_fields(names, stated, fits)
    # Spark checks these two under our own names, and a date is needed only next to a text.
    questions = {
        column: field
        for column, field in unclear.items()
        if column != PUT_DATE and field.lower() not in (c.SCOPE, c.VIA)
    }
    has_typed_times = dict(messages.dtypes).get(mapping.get(c.PUT_TIME, "")) in _TYPED_TIMES
    known = [name for name in names if suggested_column(name) or name in stated.values()]
    rows = messages.select(*map(quoted_column, known))
    if may_read and not messages.isStreaming and known and (questions or not has_typed_times):
        sample = to_arrow(rows.limit(_SAMPLE_ROWS))
        mapping = FieldContents(known, sample).mapping(stated)
        time_fields = [mapping[column] for column in (c.PUT_TIME, PUT_DATE) if column in mapping]
        return mapping, pa.concat_tables([sample, *timestamp_examples(rows, sample, time_fields)])

    for column, field in questions.items():
        if field.lower() != column:
            raise UsageError(
                f"the column {field!r} may be the messages' {column}, and its values cannot be "
                f"read in advance. Pass fields={{{column!r}: {field!r}}} if it is, and "
                f"fields={{{column!r}: ''}} if it is not"
            )
    return mapping, to_arrow_schema(rows.schema).empty_table()


def _from_spark(
    messages: DataFrame, sample: pa.Table, mapping: FieldMapping, options: ReadOptions
) -> tuple[DataFrame, Sequence[str]]:
    """Add the columns that need a conversion to a DataFrame, and also return their names."""
    conversion = _conversion(sample, mapping, options)
    added = conversion.columns(sample[:0])
    if not added:
        return messages, ()
    types = pa.schema([(CONVERTED + name, cells.type) for name, cells in added.items()])
    schema = StructType([*messages.schema, *from_arrow_schema(types)])
    return messages.mapInArrow(conversion, schema), list(added)


def _from_arrow(
    spark: SparkSession, rows: pa.Table, mapping: FieldMapping, options: ReadOptions
) -> tuple[DataFrame, Sequence[str]]:
    """Do the same for the rows of a pandas DataFrame, on the driver."""
    added = _conversion(rows, mapping, options).columns(rows)
    columns = dict(zip(rows.column_names, rows.columns, strict=True))
    columns |= {CONVERTED + name: _narrowed(cells) for name, cells in added.items()}
    try:
        table = pa.table({name: _for_spark(cells) for name, cells in columns.items()})
        return frame_from_arrow(spark, table), list(added)
    except (PySparkTypeError, pa.ArrowInvalid) as error:
        raise InputError(
            f"a column has a type that Spark does not support ({error}). Convert it to text"
        ) from error


def _narrowed(cells: pa.Array) -> pa.Array:
    """Return converted numbers as integers, if all of them were readable."""
    is_whole = pa.types.is_decimal(cells.type) and (pc.max(cells).as_py() or 0) < 2**63
    return cells.cast(pa.int64()) if is_whole else cells


def _for_spark(cells: pa.ChunkedArray) -> pa.ChunkedArray:
    """Give a column a type that Spark has. Nanoseconds are dropped."""
    kind = cells.type
    if pa.types.is_timestamp(kind) or pa.types.is_duration(kind):
        return cells.cast(_UTC if pa.types.is_timestamp(kind) else pa.duration("us"), safe=False)
    return cells.cast(pa.int64()) if pa.types.is_unsigned_integer(kind) else cells


def _conversion(sample: pa.Table, mapping: FieldMapping, options: ReadOptions) -> Conversion:
    """Decide which fields Spark cannot read as they are, and raise if the input is unusable."""
    require_columns(mapping)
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
        {column: field for column, field in mapping.items() if column in parsed},
        {column: field for column, field in mapping.items() if column in wrong - parsed},
        options,
        sample,
    )


def _require_zone(sample: pa.Table, mapping: FieldMapping, options: ReadOptions) -> None:
    """Raise if the times can be read only with a zone, and none is known."""
    times = {column: field for column, field in mapping.items() if column in (c.PUT_TIME, PUT_DATE)}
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
    """Return whether a field needs only a cast: it has no values, or whole numbers as IDs."""
    return type_ == "void" or (column in spellings.IDENTIFIERS and bool(_WHOLE.fullmatch(type_)))


def _cells(field: str, type_: str, name: str) -> Column:
    """Select a column under a name, with a type that Spark can store."""
    cells = quoted_column(field)
    column = name.lower()
    if _is_cast(column, type_):
        cells = cells.cast(_COLUMN_TYPES.get(column, "string") if type_ == "void" else "string")
    elif type_ == "string" and column in (c.OBJECT_QMGR, *spellings.OPTIONS):
        is_missing = F.lower(F.btrim(cells)).isin(sorted(NULL_WORDS))
        cells = F.when(~is_missing, cells)
    return cells.alias(name)


def has_put_seq(messages: DataFrame) -> bool:
    """Return whether the user has numbered the messages."""
    return any(name.lower() == c.PUT_SEQ for name in messages.columns)


def put_order(messages: DataFrame) -> list[Column]:
    """Return the sort keys by which a sender's puts are numbered: their time, then their content.

    A DataFrame has no order of its own. These keys leave only equal rows tied, so a retry gives
    each message the same number, however its input is partitioned.
    """
    columns = {field.name.lower(): field for field in messages.schema}
    time = columns.pop(c.PUT_TIME)
    ours = [columns.pop(name) for name in MESSAGES.names if name in columns]
    times = to_timestamps(quoted_column(time.name), time.dataType.simpleString())
    return [times, *map(sort_key, (*ours, *columns.values()))]


def sort_key(column: StructField) -> Column:
    """Return a column of any type in a form that Spark can sort."""
    cells = quoted_column(column.name)
    return cells.cast("string") if isinstance(column.dataType, _NESTED_TYPES) else cells


def has_id(ids: Column) -> Column:
    """True where a message ID is not MQMI_NONE: all zero bytes, or in exports blanks."""
    return ~F.hex(ids).rlike("^(00|20)*$")


def _repeats_previous(messages: DataFrame, in_order: WindowSpec) -> Column:
    """True where a put has the time, message ID and destination of the one before it."""
    types = {name.lower(): type_ for name, type_ in messages.dtypes}
    if c.MESSAGE_ID not in types:
        return F.lit(False)
    compared = [c.PUT_TIME, c.MESSAGE_ID, c.OBJECT_NAME, *({c.OBJECT_QMGR} & types.keys())]
    equal = (F.col(name).eqNullSafe(F.lag(name).over(in_order)) for name in compared)
    is_binary = types[c.MESSAGE_ID] == "binary"
    ids = F.col(c.MESSAGE_ID) if is_binary else parse_identifier(c.MESSAGE_ID)
    return F.coalesce(reduce(and_, equal) & has_id(ids), F.lit(False))


def with_put_seq(messages: DataFrame, last: DataFrame | None = None) -> DataFrame:
    """Number each sender's puts in a batch from `accept_messages` that has no put_seq.

    The copies of a put with a message ID share its number, which makes them duplicates.

    Args:
        last: `qmgr` and LAST_PUT_SEQ, for the senders whose numbers continue. Others start at 1.
    """
    (qmgr,) = (name for name in messages.columns if name.lower() == c.QMGR)
    sender = F.btrim(quoted_column(qmgr).cast("string"), F.lit(spellings.PADDING))
    in_order = Window.partitionBy(sender).orderBy(*put_order(messages))
    so_far = in_order.rowsBetween(Window.unboundedPreceding, Window.currentRow)
    marked = messages.withColumn(c.PUT_SEQ, ~_repeats_previous(messages, in_order))
    numbered = marked.withColumn(c.PUT_SEQ, F.sum(F.col(c.PUT_SEQ).cast("int")).over(so_far))
    if last is None:
        return numbered

    starts = last.select(F.col(c.QMGR).alias(_LAST_SENDER), LAST_PUT_SEQ)
    joined = numbered.join(F.broadcast(starts), sender == F.col(_LAST_SENDER), "left")
    put_seq = F.col(c.PUT_SEQ) + F.coalesce(LAST_PUT_SEQ, F.lit(0))
    return joined.withColumn(c.PUT_SEQ, put_seq).drop(_LAST_SENDER, LAST_PUT_SEQ)
