"""The step `load`: store new puts, and MQ's records and events."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Any

from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.derived import apply_events
from clwl_spark.lakehouse.load.dataframes.daily_frame import load_daily_frame
from clwl_spark.lakehouse.load.feeds.files import load_feed_files
from clwl_spark.lakehouse.load.feeds.frames import load_feed_frame
from clwl_spark.lakehouse.load.inputs.record_sources import NoRecordFilesError, NothingLoadedError
from clwl_spark.lakehouse.load.load import load
from clwl_spark.lakehouse.load.loaded.feed_period import FeedPeriod
from clwl_spark.lakehouse.load.model import FileOptions
from clwl_spark.lakehouse.load.summary import LoadSummary
from clwl_spark.spark.filesystem.locations import Location
from clwl_spark.spark.user_frames import Frame


@dataclass(frozen=True, slots=True)
class Records:
    """The day's files of puts and MQ's records. `reading` also names the tables to load.

    Attributes:
        frame: a DataFrame of puts, in place of files and tables.
        feed: the input has all puts of this feed and period.
    """

    paths: Sequence[Location]
    reading: FileOptions
    frame: Frame | None = None
    feed: FeedPeriod | None = None


@dataclass(frozen=True, slots=True)
class LoadResult:
    """The result of a load.

    Attributes:
        save_map_error: why the `save_map` file was not written; "" if it was, or none was named.
    """

    summary: LoadSummary
    save_map_error: str = ""

    def to_json(self) -> dict[str, Any]:
        """Return the counts of loaded files and rows, and the rejects, for `clwl load --json`."""
        return self.summary.to_json()


def load_records(
    context: Context, records: Records | None
) -> tuple[LoadResult | None, NothingLoadedError | None]:
    """Load the day's puts and MQ's records, and return (what was loaded, error).

    If nothing can be loaded, the error is returned instead of raised, so that the job's other steps
    still run. Both are None if the job was given no input.
    """
    if records is None:
        return None, None
    reading = replace(records.reading, is_daily=True, equal_puts=context.settings.equal_puts)
    try:
        if records.frame is not None and records.feed:
            loaded = load_feed_frame(context.lake, records.frame, records.feed, reading)
            return LoadResult(loaded), None
        if records.frame is not None:
            return LoadResult(load_daily_frame(context.lake, records.frame, reading)), None
        return LoadResult(load_files(context, records.paths, reading, feed=records.feed)), None
    except NothingLoadedError as error:
        if reading.tables and not records.feed and isinstance(error, NoRecordFilesError):
            # The tables may have new rows, although the folders are empty.
            return LoadResult(load_files(context, (), reading)), error
        return None, error


def load_files(
    context: Context,
    paths: Sequence[Location],
    reading: FileOptions,
    *,
    feed: FeedPeriod | None = None,
) -> LoadSummary:
    """Load what the lake does not have yet, and apply the events among it."""
    reading = replace(reading, equal_puts=context.settings.equal_puts)
    if feed:
        summary = load_feed_files(context.lake, paths, feed, reading, context.progress)
    else:
        summary = load(context.lake, paths, reading, context.progress)
    if reading.dry_run:
        return summary
    return replace(summary, event_snapshots=apply_events(context.lake))
