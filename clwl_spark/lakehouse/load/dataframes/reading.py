"""Read a user's DataFrame of puts as a file or a table is read, and identify it by its content.

A Spark DataFrame is evaluated once, and its rows are not collected to the driver unless they are
few.
"""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Final

import pandas as pd
import pyarrow as pa
import structlog
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import UsageError
from clwl_spark.lakehouse.load.dataframes.fingerprint import (
    HASHES,
    SOURCE,
    fingerprint,
    fingerprint_closes,
    kept_hash,
    with_hashes,
    with_kept_values,
)
from clwl_spark.lakehouse.load.inputs.record_sources import NothingLoadedError
from clwl_spark.lakehouse.load.kept.columns import INTEGERS, KeptColumn, require_fields
from clwl_spark.lakehouse.load.loaded.contents import NewPart, current_loads, derive_load_id
from clwl_spark.lakehouse.load.model import CountedFrame, FileOptions, LoadFile
from clwl_spark.lakehouse.load.read.put_tables import add_table_puts
from clwl_spark.lakehouse.load.source_tables.catalog_tables import add_frame_puts
from clwl_spark.lakehouse.load.tabular.file_table import FileTable
from clwl_spark.lakehouse.load.write.frames import PutSurvey, survey_senders
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.text.lists import other_than
from clwl_spark.routing.intake.entrance import require_columns, stated_fields
from clwl_spark.spark.conf import ONE_JOB_ROWS, tuned_for
from clwl_spark.spark.frames import frame_from_arrow
from clwl_spark.spark.materialize import MAX_INLINE_ROWS, checkpoint
from clwl_spark.spark.user_frames import Frame, quoted_column
from clwl_spark.spark.user_values import arrow_from_pandas
from clwl_spark.tables import MESSAGES, loading
from clwl_spark.tables import columns as c
from clwl_spark.tables.puts.mapping import COLUMNS, map_fields, suggested_column, vague_fields
from clwl_spark.tables.require import cast_to_table

_CALL_LENGTH: Final = 24
"""Enough of a text to show whether it is the name of an MQI call."""
_LOGGED_REJECTS: Final = 3


@dataclass(frozen=True, slots=True)
class Batch:
    """A DataFrame's valid puts, which have been evaluated once.

    Attributes:
        file: has its rejects, warnings and doubts, and what became of its columns.
        puts: they have no order, so that a retry numbers them in the same way.
        closes: its rows for `closed_handles`; None = it has no MQCLOSE.
    """

    file: LoadFile
    puts: DataFrame
    survey: PutSurvey
    closes: DataFrame | None

    @property
    def content(self) -> str:
        """Its fingerprint, for `loads`."""
        return self.file.part.content


def read_frame(lake: Lake, messages: Frame, options: FileOptions) -> Batch:
    """Convert a DataFrame with `convert_frame`, survey its puts, and identify it by them."""
    file = convert_frame(lake, messages, options)
    puts = file.frames[MESSAGES.name]

    # A DataFrame that lacks a kept column must not pass for one with other --keep-columns.
    kept_keys = [column.key for column in options.kept] if file.kept_types else []
    summed = [*map(F.col, HASHES), kept_hash()]
    with tuned_for(lake.spark, ONE_JOB_ROWS):
        survey = survey_senders(with_hashes(puts.frame), summed)
    file.part = NewPart(0, _content_of(lake, file, survey, kept_keys))
    file.load_id = derive_load_id(file.part.content)
    file.has_put_seq = survey.numbered > 0
    file.times = survey.times
    closes = file.closes if isinstance(file.closes, DataFrame) else None
    return Batch(file, puts.frame, survey, closes)


def convert_frame(lake: Lake, messages: Frame, options: FileOptions) -> LoadFile:
    """Convert and evaluate a DataFrame of messages, whose puts go to `frames`. Nothing is written.

    Raises:
        InputError: a required column is missing, or all rows are invalid.
        UsageError: it is a stream, or lacks a mapped or kept field.
    """
    file = _convert(messages, options)
    if isinstance(file.closes, pa.Table):
        file.closes = frame_from_arrow(lake.spark, file.closes)
    puts = _as_frame(lake, file)
    if file.rejects and not (puts.num_rows or file.closes):
        first = file.rejects[0]
        raise NothingLoadedError(
            f"the DataFrame has no valid row, so nothing was loaded (row {first.line}: "
            f"{first.reason})"
        )
    file.rows = {}
    file.frames = {MESSAGES.name: puts}

    log = structlog.get_logger()
    if file.rejects:
        examples = [f"row {row.line}: {row.reason}" for row in file.rejects[:_LOGGED_REJECTS]]
        log.warning("rejected rows", rows=len(file.rejects), why="; ".join(examples))
    if file.unused:
        why = (
            "some columns of the DataFrame are not stored. Name those that you want in the view "
            "puts with keep_columns=[...], or map them to clwl's columns with fields={...}. "
            "Drop the others from the DataFrame"
        )
        log.warning("unused columns", table=MESSAGES.name, columns=file.unused, why=why)
    return file


def _convert(messages: Frame, options: FileOptions) -> LoadFile:
    """Give a DataFrame's rows to the converter of files and tables."""
    fields = stated_fields(messages, options.fields)
    names = [str(label) for label in messages.columns]
    for column in other_than(fields, *COLUMNS):
        if fields[column]:
            raise UsageError(
                f"invalid fields: {column} cannot be loaded from {fields[column]!r}, because the "
                "lake fills it in. Remove that mapping, or use keep_columns"
            )
    mapping = map_fields(names, fields)
    # The converter decides about vague fields by their values.
    mapping |= vague_fields(names, mapping, fields)
    require_columns([*mapping, *([c.QMGR] if options.reading.observer else [])], names)
    options = replace(options, fields=fields)
    kept = {column: field for column in options.kept if (field := column.find_field(names))}

    file = LoadFile(SOURCE, NewPart(0, SOURCE), 0)
    if isinstance(messages, pd.DataFrame):
        add_table_puts(file, FileTable(_pandas_rows(messages, kept)), options)
    else:
        rows = _evaluated(messages, {*fields.values(), *kept.values()})
        add_frame_puts(file, rows, options, has_versions=False)
    used = {*file.fields.values(), *kept.values()}
    file.unused = other_than(names, *used)
    require_fields(options.kept, file.kept_types, file.unused)
    return file


def _pandas_rows(messages: pd.DataFrame, kept: dict[KeptColumn, str]) -> pa.Table:
    rows = arrow_from_pandas(messages)
    for column, field in kept.items():
        # In pandas, integers become floats as soon as one is missing.
        if column.stored_type in INTEGERS and pa.types.is_floating(rows[field].type):
            with suppress(pa.ArrowInvalid):  # There are fractions, so the type has changed.
                whole = rows[field].cast(pa.int64())
                rows = rows.set_column(rows.column_names.index(field), field, whole)
    return rows


def _evaluated(messages: DataFrame, named: set[str]) -> DataFrame:
    """Evaluate the fields that may be used. The others can be large, such as a payload."""
    if messages.isStreaming:
        raise UsageError("the messages are a stream; pass each batch with foreachBatch")
    columns = []
    for name, type_ in messages.dtypes:
        # A checkpoint cannot store Spark's type for a column of only nulls.
        cells = quoted_column(name).cast("string") if type_ == "void" else quoted_column(name)
        if name in named or suggested_column(name) or name.lower() == "start":
            columns.append(cells.alias(name))
        elif type_ == "string":
            columns.append(F.substring(cells, 1, _CALL_LENGTH).alias(name))
    return checkpoint(messages.select(*columns))


def _as_frame(lake: Lake, file: LoadFile) -> CountedFrame:
    """Return the converted puts with exactly the columns of `messages`, wherever they are."""
    if file.frames:
        puts = file.frames[MESSAGES.name]
        return CountedFrame(puts.frame.select(*MESSAGES.names), puts.num_rows)
    rows = file.rows[MESSAGES.name]
    # The JVM takes as long to receive a null as a value.
    needed = (c.QMGR, c.PUT_SEQ, c.PUT_TIME, c.OBJECT_NAME)
    names = [name for name in MESSAGES.names if name in needed or rows[name].null_count < len(rows)]
    frame = frame_from_arrow(lake.spark, rows.select(names))
    if rows.num_rows > MAX_INLINE_ROWS:
        frame = checkpoint(frame)
    return CountedFrame(cast_to_table(frame, MESSAGES), rows.num_rows)


def _content_of(lake: Lake, file: LoadFile, survey: PutSurvey, kept_keys: Sequence[str]) -> str:
    """Return the fingerprint by which `loads` recognizes a DataFrame.

    The survey's `sums` are those of the HASHES, and last that of the kept values.
    """
    if not survey.rows:
        return fingerprint_closes(file.closes) if file.closes else fingerprint(0, ())
    *hash_sums, kept_sum = survey.sums
    # With another invalid row, it is another input, whose doubt must be stored.
    rejected = sorted(int(reject.hash, 16) for reject in file.rejects)
    content = fingerprint(survey.rows, [*hash_sums, *rejected])
    # The earlier loads are needed to recognize the same puts with other kept columns.
    loaded_contents = (load[loading.CONTENT] for load in current_loads(lake))
    return with_kept_values(content, kept_keys, kept_sum, loaded_contents)
