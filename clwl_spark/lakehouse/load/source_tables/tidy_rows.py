"""Find out whether a large table's rows are messages already, and so need no conversion.

Converting every row in Python costs several times as much as storing it. Names and options repeat,
so the converter gets each distinct combination of them, with the extremes of its numbers and times.
If it changes none of those, Spark stores the rows as they are.
"""

from collections.abc import Iterable, Iterator, Mapping
from contextlib import nullcontext
from dataclasses import dataclass, replace
from typing import Final

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.load.kept.by_spark import kept_values
from clwl_spark.lakehouse.load.kept.columns import INTEGERS, KeptColumn
from clwl_spark.lakehouse.load.loaded.contents import NewPart
from clwl_spark.lakehouse.load.model import CountedFrame, FileOptions, LoadFile
from clwl_spark.lakehouse.load.read.put_tables import add_table_puts
from clwl_spark.lakehouse.load.tabular.file_table import FileTable, UnreadableFileError
from clwl_spark.spark.conf import ONE_JOB_ROWS, tuned_for
from clwl_spark.spark.frames import to_arrow
from clwl_spark.spark.internals import has_jvm
from clwl_spark.spark.materialize import persisted
from clwl_spark.spark.parallel import session_cores
from clwl_spark.spark.user_frames import quoted_column
from clwl_spark.tables import MESSAGES
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import LINE
from clwl_spark.tables.normalize.by_spark import normalize, parse_identifier
from clwl_spark.tables.normalize.spellings import IDENTIFIERS
from clwl_spark.tables.portable import nullif
from clwl_spark.tables.puts.by_spark import are_instants, parse_hex, parse_iso_times
from clwl_spark.tables.puts.cells import is_handle_field
from clwl_spark.tables.require import cast_to_table
from clwl_spark.tables.routing import KEPT_VALUES

_TYPES: Final = {column.name: column.type for column in MESSAGES.columns}
_DRIVER_ROWS: Final = 20_000
_PARSED: Final = "clwl_parsed_"
_PLAIN_ID: Final = r"^[0-9A-Za-z][0-9A-Za-z:._-]*\z"


def tidy_puts(
    file: LoadFile,
    rows: DataFrame,
    sample: pa.Table,
    options: FileOptions,
    kept: Mapping[KeptColumn, str],
) -> CountedFrame | None:
    """Return the rows with the columns of `messages` and LINE; None if any needs converting.

    `options.fields` is the whole mapping, and `sample` has some of the rows. `kept` has the field
    of each kept column.
    """
    rows, sample, fields = _with_plain_text_parsed(rows, sample, options)
    # Only the converter leaves out rows by time: those outside --since and --until, and those that
    # an earlier load with other bounds has supplied.
    is_limited = options.bounds.name or file.part.earlier
    if is_limited or not _has_stored_types(rows, fields):
        return None

    # Any bytes are a valid ID, so the binary columns need no check.
    checked = {column: field for column, field in fields.items() if _TYPES[column] != "binary"}
    check = _Check(file.name, file.part, replace(options, fields=checked, kept=()))
    # The sample rules out most untidy tables without a Spark job.
    if not check.is_unchanged(sample):
        return None
    puts = _count_unchanged(_extreme_rows(rows, checked), check)
    return None if puts is None else CountedFrame(_as_messages(rows, fields, kept), puts)


def _with_plain_text_parsed(
    rows: DataFrame, sample: pa.Table, options: FileOptions
) -> tuple[DataFrame, pa.Table, dict[str, str]]:
    """Add typed fields for ISO 8601 times and plain IDs, and return the mapping that uses them.

    A row with any other spelling gets no time, so the check fails and the converter reads it.
    """
    fields = dict(options.fields)
    types = dict(rows.dtypes)
    time_field = fields[c.PUT_TIME]
    times = quoted_column(time_field)
    if are_instants(sample[time_field]) and not options.reading.time_format:
        times = parse_iso_times(times)
    elif types[time_field] != "timestamp":
        return rows, sample, fields

    parsed = {}
    for column in IDENTIFIERS:
        if types.get(fields.get(column, "")) == "string":
            texts = quoted_column(fields[column])
            own = F.when(texts.rlike(_PLAIN_ID), parse_identifier(texts))
            parsed[column] = F.coalesce(parse_hex(texts), own)
            times = F.when(texts.isNull() | (texts == "") | parsed[column].isNotNull(), times)
    if not parsed and types[time_field] == "timestamp":
        return rows, sample, fields

    parsed[c.PUT_TIME] = times
    rows = rows.withColumns({_PARSED + column: cells for column, cells in parsed.items()})
    # The sample only rules a table out early, so any valid time will do for it.
    any_time = pa.scalar(0, pa.timestamp("us", "UTC"))
    sample = sample.append_column(_PARSED + c.PUT_TIME, pa.repeat(any_time, sample.num_rows))
    return rows, sample, fields | {column: _PARSED + column for column in parsed}


def _count_unchanged(extremes: DataFrame, check: "_Check") -> int | None:
    """Return the number of puts that `_extreme_rows` stand for; None if the check changes any."""
    spark = extremes.sparkSession
    # The cache saves a second scan if there are many names. Over Connect, it can cost a write.
    caching = persisted(extremes) if has_jvm(spark) else nullcontext(extremes)
    with tuned_for(spark, ONE_JOB_ROWS), caching as rows:
        # Checking a few rows here is much cheaper than starting Python on the executors.
        first_rows = to_arrow(rows.limit(_DRIVER_ROWS))
        if not first_rows.num_rows:  # The table has none in a feed's period.
            return 0
        if first_rows.num_rows < _DRIVER_ROWS:
            results = pa.Table.from_batches(check(first_rows.to_batches()))
        else:
            spread = rows.repartition(session_cores(spark))
            results = to_arrow(spread.mapInArrow(check, "is_unchanged boolean, puts bigint"))
    return pc.sum(results["puts"]).as_py() if pc.all(results["is_unchanged"]).as_py() else None


def _as_messages(
    rows: DataFrame, fields: Mapping[str, str], kept: Mapping[KeptColumn, str]
) -> DataFrame:
    # put_seq stays null unless a field supplies it.
    columns = {c.PUT_SEQ: F.lit(None).cast(_TYPES[c.PUT_SEQ])}
    if kept:
        columns[KEPT_VALUES] = kept_values(rows, kept)
    for column, field in fields.items():
        cells = quoted_column(field).cast(_TYPES[column])
        columns[column] = nullif(cells, F.lit("")) if _TYPES[column] == "string" else cells
    named = rows.select(*(cells.alias(column) for column, cells in columns.items()))
    typed = cast_to_table(named, MESSAGES)
    # Only group_id is normalized: it is binary, and so was not checked with the converter.
    if c.GROUP_ID in fields:
        typed = normalize(typed, {c.GROUP_ID})
    return typed.withColumn(LINE, F.monotonically_increasing_id())


def _has_stored_types(rows: DataFrame, fields: Mapping[str, str]) -> bool:
    """Return whether every field already has the type of its column, apart from integers' width.

    A field of object handles does not qualify, because the converter turns some handles into null.
    """
    types = dict(rows.dtypes)
    has_types = all(
        _TYPES.get(column) == types[field] or {_TYPES.get(column), types[field]} <= {*INTEGERS}
        for column, field in fields.items()
    )
    return has_types and not is_handle_field(fields.get(c.OPEN_ID, ""))


def _extreme_rows(rows: DataFrame, fields: Mapping[str, str]) -> DataFrame:
    """Summarize a large table as a few rows that are enough to test the converter.

    The rows are grouped by their text values, and by which other values are null. Each group gives
    one row with its least numbers and times, and one with its greatest. The column `puts` has the
    group's size in the first of the two, and 0 in the second.
    """
    keys = []
    least = []
    greatest = []
    for column, field in fields.items():
        cells = quoted_column(field)
        if _TYPES[column] == "string":
            keys.append(cells)
            least.append(cells.alias(column))
            greatest.append(cells.alias(column))
        else:
            keys.append(cells.isNull())
            least.append(F.min(cells).alias(column))
            greatest.append(F.max(cells).alias(column))
    pair = F.array(
        F.struct(*least, F.count(F.lit(1)).alias("puts")),
        F.struct(*greatest, F.lit(0).cast("bigint").alias("puts")),
    )
    return rows.groupBy(*keys).agg(pair.alias("pair")).select(F.inline("pair"))


@dataclass(frozen=True)
class _Check:
    """Converts some rows as a load would, and compares them with the result."""

    name: str
    part: NewPart
    options: FileOptions

    def __call__(self, batches: Iterable[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
        """Check each batch of `_extreme_rows`, and total the puts that it stands for."""
        for batch in batches:
            if batch.num_rows:
                # The batch has the names of `messages`, but the converter expects the user's.
                rows = {field: batch[column] for column, field in self.options.fields.items()}
                is_unchanged = self.is_unchanged(pa.table(rows))
                puts = pc.sum(batch["puts"]).as_py()
                yield pa.record_batch({"is_unchanged": [is_unchanged], "puts": [puts]})

    def is_unchanged(self, rows: pa.Table) -> bool:
        """Return whether all rows are loaded as they are, with blanks as null and no warning."""
        fields = self.options.fields
        rows = rows.select(list(dict.fromkeys(fields.values())))
        file = LoadFile(self.name, self.part, 0)
        try:
            add_table_puts(file, FileTable(rows), self.options, is_part=True)
        except UnreadableFileError:
            return False
        puts = file.rows[MESSAGES.name]
        if file.rejects or file.warnings or puts.num_rows != rows.num_rows:
            return False
        # A missing put_seq needs a warning if other rows have one. These few rows cannot show that,
        # so the table is left to the converter.
        if c.PUT_SEQ in fields and puts[c.PUT_SEQ].null_count:
            return False

        return all(self._is_as_supplied(column, puts[column], rows) for column in MESSAGES.names)

    def _is_as_supplied(self, column: str, stored: pa.ChunkedArray, rows: pa.Table) -> bool:
        """Return whether a converted column equals its field, or is all null if it has none."""
        fields = self.options.fields
        if column not in fields:
            return bool(stored.null_count == rows.num_rows)
        return bool(stored.equals(_blank_as_null(rows[fields[column]].cast(stored.type))))


def _blank_as_null(cells: pa.ChunkedArray) -> pa.ChunkedArray:
    return pc.if_else(pc.equal(cells, ""), None, cells) if cells.type == pa.string() else cells
