"""Load puts from a catalog's Delta table, which is tracked by version like one in a folder.

A large table is converted on Spark's executors, with the code that converts files, unless that
would change nothing (`tidy_rows`). The driver maps the fields from a sample. The sample also has
each spelling of a date or time that the table uses, so that all executors read them alike.

`fields` maps each column of `messages` to one of the user's. The executors return one DataFrame, in
which each row is a put (with LINE), a reject (_REJECT) or the totals of a partition (_REPORT).
"""

import json
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from operator import attrgetter
from typing import Any, Final

import pyarrow as pa
from pyspark.errors import PySparkException, PythonException
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import EngineError, InputError, UsageError
from clwl_spark.lakehouse.load.kept.by_arrow import KeptFields
from clwl_spark.lakehouse.load.kept.by_spark import long_number_types
from clwl_spark.lakehouse.load.loaded.contents import LoadedContents, NewPart, TimeBounds
from clwl_spark.lakehouse.load.model import CountedFrame, FileOptions, LoadFile, LoadWarning
from clwl_spark.lakehouse.load.read.closed_handles import (
    CLOSE,
    close_mask,
    last_marked_closes,
    mark_closes,
    with_separate_opens,
)
from clwl_spark.lakehouse.load.read.put_tables import (
    add_table_puts,
    has_spans,
    map_table_fields,
    suggest_fields,
)
from clwl_spark.lakehouse.load.source_tables.appended_rows import CatalogTable
from clwl_spark.lakehouse.load.source_tables.new_puts import TableReader
from clwl_spark.lakehouse.load.source_tables.tidy_rows import tidy_puts
from clwl_spark.lakehouse.load.spool import in_schema
from clwl_spark.lakehouse.load.tabular.file_table import (
    LINES,
    FileTable,
    LoadReject,
    UnreadableFileError,
)
from clwl_spark.lakehouse.load.tabular.own_values import QUOTED_VALUE
from clwl_spark.lakehouse.runs.intake.stream import ANY_AGE
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.text import limits
from clwl_spark.mq.text.lists import among, other_than
from clwl_spark.spark.conf import ONE_JOB_ROWS, capabilities, tuned_for, with_settings
from clwl_spark.spark.frames import to_arrow
from clwl_spark.spark.materialize import checkpoint
from clwl_spark.spark.user_frames import quoted_column
from clwl_spark.spark.user_values import timestamp_examples
from clwl_spark.tables import MESSAGES
from clwl_spark.tables import columns as c
from clwl_spark.tables.declare import from_arrow_schema
from clwl_spark.tables.loading import LINE
from clwl_spark.tables.puts.mapping import COLUMNS, COUNT, PUT_DATE

SAMPLE_ROWS: Final = 1_000
_READING: Final = {**ANY_AGE, "spark.sql.files.ignoreMissingFiles": "false"}
"""An old version is read for as long as it has its files, and never in part."""
_PARTITION_SHIFT: Final = 33
"""`monotonically_increasing_id` has the partition above these bits, and the row within them."""
_REJECT: Final = "reject"
_REPORT: Final = "report"
_SCHEMA: Final = pa.schema(
    [
        *MESSAGES.arrow(MESSAGES.names),
        (LINE, pa.int64()),
        (_REJECT, pa.string()),
        (_REPORT, pa.string()),
    ]
)
"""A row is a put, a rejected row as JSON, or a partition's totals as JSON."""


def add_frame_puts(
    file: LoadFile, rows: DataFrame, options: FileOptions, *, has_versions: bool = True
) -> None:
    """Convert a user's DataFrame to rows of `messages`, and attach them to the input `file`.

    Args:
        has_versions: its kept values are compared as text with those of other versions. Spark
            spells some numbers and times differently, so it must not write them then.

    Raises:
        UnreadableFileError: none of it can be used.
        UsageError: the user names a field that the table does not have.
    """
    sample = to_arrow(rows.limit(SAMPLE_ROWS + 1))
    if sample.num_rows <= SAMPLE_ROWS:  # The sample is the whole table.
        add_table_puts(file, FileTable(sample), options)
        return

    # Map the fields from a sample that has values of each, since those help to decide the column.
    filled_fields = _fields_with_values(rows, sample)
    for name in filled_fields:
        if sample[name].null_count == sample.num_rows:
            more = rows.where(quoted_column(name).isNotNull()).limit(SAMPLE_ROWS)
            sample = pa.concat_tables([sample, to_arrow(more)])
    fields = (
        {} if has_spans(rows.columns, options) else map_table_fields(FileTable(sample), options)
    )
    if not fields or COUNT in fields:
        # These must be converted on the driver as a whole. Spans are matched with each other, and
        # series are numbered through the whole table.
        add_table_puts(file, FileTable(to_arrow(rows)), options)
        return

    # Reduce the table and the sample to the fields that are mapped or kept.
    kept = KeptFields(FileTable(sample), options.kept)
    wanted = {*fields.values(), *kept.fields.values()}
    used_fields = among(rows.columns, wanted)
    file.fields = fields
    suggest_fields(file, FileTable(sample), options)
    file.unused = other_than(filled_fields, *used_fields)
    file.kept_types = kept.types | long_number_types(rows, kept.fields)
    rows = rows.select(*map(quoted_column, used_fields))
    sample = sample.select(used_fields)

    # A table can have years, and the converter would read them all. It rejects a missing time.
    time_field = fields.get(c.PUT_TIME, "")
    if options.needs_no_others and dict(rows.dtypes).get(time_field) == "timestamp":
        time = quoted_column(time_field)
        is_within = (time >= F.lit(options.bounds.since)) & (time < F.lit(options.bounds.until))
        rows = rows.where(is_within | time.isNull())
        options = replace(options, bounds=TimeBounds())

    # The rows may need no conversion at all.
    if not (kept.fields and has_versions):
        tidy = tidy_puts(file, rows, sample, replace(options, fields=fields), kept.fields)
        if tidy is not None:
            file.frames[MESSAGES.name] = tidy
            return

    time_fields = [fields[column] for column in (c.PUT_TIME, PUT_DATE) if column in fields]
    sample = pa.concat_tables([sample, *timestamp_examples(rows, sample, time_fields)])
    # Unmap all other columns with ''. The executors could otherwise map a kept field to one of them
    # because of its name, although the driver did not.
    options = replace(options, fields=dict.fromkeys(COLUMNS, "") | fields)
    converter = _Converter(file.name, file.part, sample, options)
    # The added ID orders the rows, and gives the rejects their row numbers.
    numbered = rows.select("*", F.monotonically_increasing_id())
    converted = numbered.mapInArrow(converter, from_arrow_schema(_SCHEMA))
    _collect_converted(file, checkpoint(converted, on_disk=True))
    file.apply_bounds(options.bounds)


def _fields_with_values(rows: DataFrame, sample: pa.Table) -> list[str]:
    """Return the fields that have a value in at least one row.

    The whole table is queried only for the fields that are always null in the sample.
    """
    empty_fields = [name for name in rows.columns if sample[name].null_count == sample.num_rows]
    if empty_fields:
        with tuned_for(rows.sparkSession, ONE_JOB_ROWS):
            (counts,) = rows.agg(*(F.count(quoted_column(name)) for name in empty_fields)).collect()
        empty_fields = [name for name, count in zip(empty_fields, counts, strict=True) if not count]
    return other_than(rows.columns, *empty_fields)


@dataclass
class _Report:
    """What the conversion of one partition found, apart from its puts and rejects.

    Attributes:
        repeated_hours: the arguments of `LoadFile.note_repeated_hour`.
        error: why the table cannot be used; '' if it can.
    """

    partition: int | None = None
    totals: Counter[str] = field(default_factory=Counter)
    needless: Counter[str] = field(default_factory=Counter)
    warnings: list[LoadWarning] = field(default_factory=list)
    repeated_hours: list[tuple[int, int, int]] = field(default_factory=list)
    error: str = ""

    def add(self, batch: LoadFile, row_count: int) -> None:
        """Count a converted batch, which had `row_count` rows in the table."""
        calls = batch.rows[MESSAGES.name]
        closes = int(close_mask(calls).sum())
        self.totals.update(
            puts=calls.num_rows - closes,
            closes=closes,
            rows=row_count,
            rejects=len(batch.rejects),
            outside=batch.outside,
            before=batch.loaded_before,
        )
        self.needless += batch.needless
        # A batch's only doubts are about local times that occur twice, when the clocks go back.
        self.repeated_hours += [(doubt.puts, doubt.first, doubt.last) for doubt in batch.doubts]
        self.warnings = _merge_warnings([*self.warnings, *batch.warnings])

    def to_text(self) -> str:
        return json.dumps(vars(self), default=asdict)

    @classmethod
    def from_json(cls, document: Mapping[str, Any]) -> "_Report":
        return cls(
            document["partition"],
            Counter(document["totals"]),
            Counter(document["needless"]),
            [LoadWarning(**warning) for warning in document["warnings"]],
            document["repeated_hours"],
            document["error"],
        )


@dataclass(frozen=True)
class _Converter:
    """Converts one partition. The last column of its input numbers the rows."""

    name: str
    part: NewPart
    sample: pa.Table
    options: FileOptions

    def __call__(self, batches: Iterable[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
        """Convert a partition's batches, and yield its puts, its rejects and last its totals."""
        report = _Report()
        for batch in batches:
            if not batch.num_rows:
                continue
            rows = pa.table(batch).rename_columns([*self.sample.column_names, LINES])
            # A row's number has its partition in the high bits.
            report.partition = rows[LINES][0].as_py() >> _PARTITION_SHIFT
            try:
                file = self._convert(rows)
            except UnreadableFileError as error:
                report.error = str(error)
                break
            report.add(file, rows.num_rows)

            puts = file.rows[MESSAGES.name]
            # Only the order of the puts matters, so they need not keep their own numbers.
            yield from _as_output_batches(puts.append_column(LINE, rows[LINES][: puts.num_rows]))
            rejects = [json.dumps(asdict(reject)) for reject in file.rejects]
            yield from _as_output_batches(pa.table({_REJECT: rejects}))

        if report.partition is not None:
            yield from _as_output_batches(pa.table({_REPORT: [report.to_text()]}))

    def _convert(self, rows: pa.Table) -> LoadFile:
        """Convert one batch of rows, as if it were the appended part of a file."""
        file = LoadFile(self.name, self.part, 0)
        # With the sample as its earlier rows, each batch is read in the same way.
        table = FileTable(rows, earlier=lambda: self.sample)
        # With `is_part`, MQCLOSEs stay among the puts, because they also apply to other batches.
        add_table_puts(file, table, self.options, is_part=True)
        file.keys = None  # They leave out the closes, and only the driver uses them.
        file.apply_bounds(self.options.bounds)
        return file


def _as_output_batches(rows: pa.Table) -> list[pa.RecordBatch]:
    """Return an executor's puts, rejects or report as batches with the schema `_SCHEMA`.

    `mapInArrow` has one output schema, so the columns that `rows` lacks are filled with nulls.
    """
    return in_schema(rows, _SCHEMA).to_batches() if rows.num_rows else []


def _merge_warnings(warnings: Sequence[LoadWarning]) -> list[LoadWarning]:
    """Combine load warnings that differ only in a quoted value, and add up their row counts."""
    merged: dict[str, LoadWarning] = {}
    for warning in sorted(warnings, key=attrgetter("line")):
        wording = QUOTED_VALUE.sub("", warning.message)
        if wording in merged:
            first = merged[wording]
            merged[wording] = replace(first, rows=first.rows + warning.rows)
        else:
            merged[wording] = warning
    return list(merged.values())


def _collect_converted(file: LoadFile, converted: DataFrame) -> None:
    """Attach the messages that Spark's executors converted to `file`, and collect their errors.

    Errors and warnings get their row numbers in the source table. Too many errors raise.
    """
    reports = list(map(_Report.from_json, _collect_json(converted, _REPORT)))
    reports.sort(key=attrgetter("partition"))
    totals: Counter[str] = Counter()
    first_rows = {}
    for report in reports:
        if report.error:
            raise UnreadableFileError(report.error)
        # The executors know a row only by its partition and its position in it.
        first_rows[report.partition] = totals["rows"] + 1
        totals += report.totals
    if totals["rejects"] > limits.REJECTED_ROWS:
        (first,) = converted.select(_REJECT).dropna().limit(1).collect()
        reason = json.loads(first[_REJECT])["reason"]
        raise UnreadableFileError(
            f"the table exceeds the limit of {limits.REJECTED_ROWS:,} rejected rows, so it was not "
            f"loaded. The first error is: {reason}"
        )

    if totals["rejects"]:
        rejects = []
        for reject in _collect_json(converted, _REJECT):
            reject[LINE] = _row_number(reject[LINE], first_rows)
            rejects.append(LoadReject(**reject))
        file.rejects += sorted(rejects, key=attrgetter("line"))
    _add_findings(file, reports, first_rows)
    file.outside = totals["outside"]
    file.loaded_before = totals["before"]

    puts = converted.where(F.col(LINE).isNotNull()).select(*MESSAGES.names, LINE)
    if totals["closes"]:
        puts, file.closes = _separate_closes(puts)
    file.frames[MESSAGES.name] = CountedFrame(puts, totals["puts"])


def _add_findings(
    file: LoadFile, reports: Sequence[_Report], first_rows: Mapping[int | None, int]
) -> None:
    warnings = []
    for report in reports:
        for warning in report.warnings:
            row_number = _row_number(warning.line, first_rows)
            warnings.append(replace(warning, line=row_number))
        file.needless += report.needless
        for repeated_hour in report.repeated_hours:
            file.note_repeated_hour(*repeated_hour)
    file.warnings += _merge_warnings(warnings)


def _separate_closes(calls: DataFrame) -> tuple[DataFrame, DataFrame]:
    """Divide MQI calls into the puts, and the last MQCLOSE of each handle.

    A put that follows a close of its handle gets a new open_id.
    """
    is_close = F.col(c.OBJECT_TYPE).eqNullSafe(CLOSE)
    marked = checkpoint(mark_closes(calls, is_close, LINE), on_disk=True)
    closes = last_marked_closes(marked.where(is_close))
    return with_separate_opens(marked.where(~is_close)), closes


def _collect_json(converted: DataFrame, column: str) -> list[dict[str, Any]]:
    return [json.loads(row[column]) for row in converted.select(column).dropna().collect()]


def _row_number(row_id: int, first_rows: Mapping[int | None, int]) -> int:
    partition, row = divmod(row_id, 1 << _PARTITION_SHIFT)
    return first_rows[partition] + row


def read_catalog_table(
    lake: Lake, name: str, loaded: LoadedContents, options: FileOptions
) -> LoadFile | None:
    """Read the new puts of a catalog's Delta table; None if it is unchanged.

    Raises:
        UsageError: the name is invalid, or the session has no catalogs.
        InputError: it is not a readable Delta table.
    """
    if not re.fullmatch(r"[\w-]+(\.[\w-]+){0,2}", name):
        raise UsageError(f"invalid --table {name}: expected CATALOG.SCHEMA.TABLE")
    if not capabilities(lake.spark).has_catalogs:
        raise EngineError("the embedded engine cannot read a catalog's table; use --engine spark")
    advice = ". Check the name. For a view or another format, use load_frame in Python"
    try:
        source = CatalogTable.open(lake.spark, name)
        advice = ""  # It is a Delta table, so a later error has another cause.
        with with_settings(lake.spark, _READING):
            return TableReader(lake, source, add_frame_puts, loaded, options).read()
    except PythonException:
        raise  # An executor failed, which says nothing about the table.
    except PySparkException as error:
        cause = str(error).strip().splitlines()[0]
        raise InputError(f"cannot read {name} as a Delta table ({cause}){advice}") from error
    except UnreadableFileError as error:
        raise InputError(f"{name}: {error}") from error
