"""Read files and tables as a feed's delivery. They are read whole, whatever was loaded before.

MQ's records belong to no feed.
"""

import tempfile
from collections.abc import Sequence
from dataclasses import replace
from functools import reduce
from itertools import compress
from pathlib import Path
from typing import Final

import numpy as np
import pyarrow as pa
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import UsageError
from clwl_spark.lakehouse.load.compare.problems import has_lost_nothing
from clwl_spark.lakehouse.load.feeds.model import Delivery
from clwl_spark.lakehouse.load.feeds.parts import list_parts, require_whole_parts
from clwl_spark.lakehouse.load.feeds.replace import replace_period
from clwl_spark.lakehouse.load.inputs.fetched_files import FetchedFiles
from clwl_spark.lakehouse.load.inputs.load_inputs import InputReader, Inputs
from clwl_spark.lakehouse.load.inputs.record_sources import (
    NothingLoadedError,
    RecordSources,
    SourceFile,
    find_record_sources,
    is_record_file,
)
from clwl_spark.lakehouse.load.kept.columns import with_stored_types
from clwl_spark.lakehouse.load.load import check_kept_columns, check_strictly, load
from clwl_spark.lakehouse.load.loaded.contents import LoadedContents, TimeBounds
from clwl_spark.lakehouse.load.loaded.feed_period import FeedPeriod
from clwl_spark.lakehouse.load.model import FileOptions, LoadFile
from clwl_spark.lakehouse.load.read.put_tables import warn_of_duplicate_put_seq
from clwl_spark.lakehouse.load.remote_puts import FILE_SHIFT, puts_of
from clwl_spark.lakehouse.load.spool import releasing_pages
from clwl_spark.lakehouse.load.summary import LoadSummary
from clwl_spark.lakehouse.load.write.earlier_closes import apply_earlier_closes, with_earlier_closes
from clwl_spark.lakehouse.load.write.writing import SENT_ROWS, send_in_parts
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.logs import OnProgress
from clwl_spark.spark.filesystem.locations import Location, StorePath
from clwl_spark.spark.filesystem.store_inputs import StoreFile, in_threads
from clwl_spark.spark.frames import frame_from_arrow
from clwl_spark.spark.materialize import releasing
from clwl_spark.tables import MESSAGES
from clwl_spark.tables.loading import LINE
from clwl_spark.time_options import TimeSpan

_PART_SHIFT: Final = 54
"""The column `line` has the position of an input above these bits."""


@releasing_pages()
@releasing()
def load_feed_files(
    lake: Lake,
    paths: Sequence[Location],
    period: FeedPeriod,
    options: FileOptions,
    on_progress: OnProgress,
) -> LoadSummary:
    """Replace a feed's period with some tables of puts. MQ's records are loaded as usual.

    Raises:
        NothingLoadedError: the tables cannot be all puts of the period; the lake is unchanged.
    """
    bounds = TimeSpan(options.bounds.since, options.bounds.until)
    # `&` is the intersection, so this is true unless the bounds include the whole period.
    if bounds & period.span != period.span:
        raise UsageError(
            "--since and --until leave out part of --period, whose puts would be removed. Make "
            "them equal"
        )
    options = replace(options, kept=with_stored_types(lake, options.kept))
    listing = list_parts(paths)
    sources = find_record_sources(paths) if paths else RecordSources()
    are_records = in_threads(
        lambda file: is_record_file(file, options.reading.encoding), sources.files
    )
    record_files = list(compress(sources.files, are_records))
    table_files = [file for file in sources.files if file not in record_files]
    table_sources = replace(sources, files=table_files)
    # The catalog tables and the kept columns belong to the feed, and not to MQ's records.
    record_options = replace(options, tables=(), kept=())
    # A catalog table keeps growing, while another day in a file shows that it is the wrong export.
    if options.tables and not (table_files or bounds):
        options = replace(
            options, bounds=TimeBounds(period.start, period.end), needs_no_others=True
        )
    with tempfile.TemporaryDirectory(prefix="clwl-load-") as folder:
        # The reader is told of no earlier load, so that it reads every file whole. Two equal files
        # both count, too.
        fetched = FetchedFiles(lake)
        inputs = Inputs(keeps_copies=True)
        reader = InputReader(lake, LoadedContents(), fetched, Path(folder), options, inputs)
        reader.read(table_sources, on_progress)
    require_whole_parts(period, listing, table_sources, inputs)
    delivery = _as_delivery(lake, inputs, period, options)
    delivery = replace(delivery, empty_folders=table_sources.empty_folders)

    on_progress("writing", 0, 1)
    summary = replace_period(
        lake, delivery, keep_repeated=options.keep_repeated, dry_run=options.dry_run
    )
    on_progress("writing", 1, 1)
    # The `renumbered` queue managers restart their numbers, and are not warned of.
    duplicates = warn_of_duplicate_put_seq(inputs.in_memory, summary.renumbered)
    summary = replace(
        summary,
        files=len(inputs.files),
        rejects=tuple(delivery.rejects),
        passed=tuple(inputs.passed),
        warnings=(*inputs.warnings, *summary.warnings, *duplicates),
        loads={file.name: delivery.period.load_id for file in inputs.files},
        empty_folders=delivery.empty_folders,
    ).with_files(inputs.files)
    if not record_files:
        return summary

    record_summary = load(lake, list(map(_location, record_files)), record_options, on_progress)
    return _joined(summary, record_summary)


def _as_delivery(lake: Lake, inputs: Inputs, period: FeedPeriod, options: FileOptions) -> Delivery:
    """Combine the inputs' puts, and raise unless they can be all puts of the period."""
    if not inputs.files:
        raise NothingLoadedError(
            f"{period.label} has no table of puts. MQ's traces, events and statistics belong to no "
            "feed, so load them without --feed"
        )
    for file in inputs.files:
        _require_whole_table(file, period)
        file.load_id = period.load_id
    if options.strict:
        check_strictly(inputs)
    # The files and tables that the executors read have had their time bounds applied there.
    for file in inputs.in_memory:
        file.apply_bounds(options.bounds)
        file.find_times()
    apply_earlier_closes(lake, inputs.in_memory)

    usable = inputs.usable
    return Delivery(
        period,
        _all_puts(lake, inputs),
        closes=[file.closes for file in usable if file.closes is not None],
        kept=options.kept,
        may_have_fewer=options.replace,
        unmapped=options.unmapped,
        equal_puts=options.equal_puts,
        kept_types=check_kept_columns(lake, usable, options),
        rejects=[reject for file in usable for reject in file.rejects],
        doubts=[doubt for file in usable for doubt in file.doubts],
        files=_number_files(inputs),
        inputs=usable,
    )


def _number_files(inputs: Inputs) -> dict[int, LoadFile]:
    first_remote = 1 << (_PART_SHIFT - FILE_SHIFT)
    remote = {first_remote + file.remote.position: file for file in inputs.files if file.remote}
    return dict(zip(range(first_remote), inputs.in_memory, strict=False)) | remote


def _require_whole_table(file: LoadFile, period: FeedPeriod) -> None:
    """Raise if a feed's file has MQ's records, is cut off, or is unreadable.

    A delivery replaces its period, so the puts that a damaged file lacks would be removed from the
    lake. A file with only a header, or a README, is accepted.
    """
    if file.has_records:
        raise UsageError(
            f"{file.name} has MQ's records, which belong to no feed, so nothing was loaded. Load "
            "it without --feed"
        )
    is_unusable = not (file.is_usable or has_lost_nothing(file))
    if file.rejects and (file.is_cut or is_unusable):
        reject = file.rejects[0]
        # A reject's reason ends with its own remedy.
        reason = reject.reason
        if file.is_cut:
            reject = file.rejects[-1]  # The reject of an incomplete record is the last one.
            reason = "its last record is incomplete. Load it again when it is whole"
        raise NothingLoadedError(
            f"{period.label} is incomplete, so nothing was loaded. {reject.place}: {reason}"
        )


def _all_puts(lake: Lake, inputs: Inputs) -> DataFrame:
    """Return the puts of all inputs as one DataFrame, with a column `line` that orders them.

    Puts with the same time are later numbered in that order.
    """
    parts = [_from_driver(lake, inputs.in_memory)]
    if inputs.remote:
        parts.append(puts_of(inputs.remote))
    # The caller has applied the closes to the driver's files, and the executors leave files of MQI
    # calls to the driver.
    parts += [
        with_earlier_closes(lake, table, table.frames[MESSAGES.name].frame)
        for table in inputs.large
    ]
    # Each part has its own `line`, which orders only its own rows. With the part's position in the
    # high bits, the parts follow each other.
    ordered_parts = (
        puts.select(*MESSAGES.names, (F.col(LINE) + (position << _PART_SHIFT)).alias(LINE))
        for position, puts in enumerate(parts)
    )
    return reduce(DataFrame.union, ordered_parts)


def _from_driver(lake: Lake, files: Sequence[LoadFile]) -> DataFrame:
    """Return the puts that the driver has read as a DataFrame, with their order as `line`."""
    empty = MESSAGES.arrow(MESSAGES.names).empty_table()
    tables = [file.rows.get(MESSAGES.name, empty) for file in files] or [empty]
    # The highest bits belong to the kind of input, so any further files share the last number.
    last_number = (1 << (_PART_SHIFT - FILE_SHIFT)) - 1
    numbers = np.minimum(np.arange(len(tables)), last_number)
    rows = pa.concat_tables([empty, *tables])
    high_bits = np.repeat(numbers << FILE_SHIFT, [table.num_rows for table in tables])
    rows = rows.append_column(LINE, pa.array(high_bits + np.arange(rows.num_rows)))
    # Only a lake that Spark writes (`needs_jobs`) has to get a large table in slices.
    if not lake.backend.needs_jobs or rows.num_rows <= SENT_ROWS:
        return frame_from_arrow(lake.spark, rows)
    return send_in_parts(lake, rows)


def _location(file: SourceFile) -> Location:
    return StorePath(file.uri) if isinstance(file, StoreFile) else file


def _joined(feed: LoadSummary, records: LoadSummary) -> LoadSummary:
    times = list(filter(None, (feed.first, feed.last, records.first, records.last)))
    messages = feed.rows[MESSAGES.name] + records.rows.get(MESSAGES.name, 0)
    return replace(
        records,
        feed=feed.feed,
        files=feed.files + records.files,
        rows={**records.rows, MESSAGES.name: messages},
        rejects=feed.rejects + records.rejects,
        passed=feed.passed + records.passed,
        mappings=feed.mappings,
        first=min(times, default=None),
        last=max(times, default=None),
        guessed=feed.guessed + records.guessed,
        late=feed.late + records.late,
        trace=replace(records.trace, repeated=feed.trace.repeated + records.trace.repeated),
        outside=feed.outside + records.outside,
        written=feed.written or records.written,
        unused=feed.unused,
        warnings=feed.warnings + records.warnings,
        renumbered=feed.renumbered,
        loads={**feed.loads, **records.loads},
        empty_folders=feed.empty_folders,
    )
