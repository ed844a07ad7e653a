"""`clwl load`: load puts and MQ's traffic records from files."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, date, datetime, tzinfo
from pathlib import Path
from typing import TYPE_CHECKING

from clwl_spark.cli.base import flags
from clwl_spark.cli.base.options import Options, TableAccess, TextParts, flag, switch
from clwl_spark.cli.base.runner import Common, execute
from clwl_spark.errors import UsageError
from clwl_spark.mq.text.lists import other_than
from clwl_spark.spark.filesystem.locations import Location, parse_locations

if TYPE_CHECKING:
    from clwl_spark.lakehouse.context import Context
    from clwl_spark.lakehouse.job.load import LoadResult
    from clwl_spark.lakehouse.load.kept.columns import KeptColumn
    from clwl_spark.lakehouse.load.loaded.feed_period import FeedPeriod
    from clwl_spark.lakehouse.load.model import FileOptions


def _parse_map(pairs: Sequence[str]) -> Mapping[str, str]:
    from clwl_spark.tables.puts.mapping import parse_map_options

    return parse_map_options(pairs)


def _parse_keep_columns(lists: Sequence[str]) -> Sequence[KeptColumn]:
    from clwl_spark.lakehouse.load.kept.columns import parse_keep_columns

    return parse_keep_columns(lists)


@dataclass(frozen=True)
class LoadOptions(Options):
    """`map` has a field name for each column, or "" to leave the column empty."""

    paths: Sequence[Location] = flag(
        "PATH",
        "Files to load, or folders of them: tables with one row per MQPUT, or MQ's activity "
        "traces, events and statistics. They can be in an object store.",
        default=(),
        kind=list[str],
        parse=parse_locations,
    )
    table: Sequence[str] = flag(
        "--table NAME",
        "Delta table of puts to load from a catalog, such as main.logs.puts. Later loads add "
        "only the new puts. Needs Apache Spark. May be repeated.",
        default=(),
    )
    map: Mapping[str, str] = flag(
        "--map COLUMN=FIELD",
        "Specify which field of your file holds one of clwl's message columns, such as "
        "put_time=Timestamp. By default, fields are recognized by name. COLUMN= leaves a column "
        "empty, and @FILE reads such pairs from a file. May be repeated.",
        default={},
        parse=_parse_map,
    )
    keep_columns: Sequence[KeptColumn] = flag(
        "--keep-columns FIELDS",
        "Store these fields of your own with the puts, such as order_id,region. They become "
        "columns of the view puts. NAME=FIELD gives one another name. By default, none is "
        "stored. May be repeated.",
        default=(),
        kind=list[str],
        parse=_parse_keep_columns,
    )
    save_map: Path | None = flag(
        "--save-map FILE",
        "Save to this file which input field was used for each message column, so that later "
        "loads can reuse it with --map @FILE.",
        kind=Path,
    )
    observer: str | None = flag(
        "--observer QM",
        "Name of the queue manager that the files came from. It is used for rows and records that "
        "do not name a queue manager themselves.",
    )
    time_zone: str | None = flag(
        "--time-zone ZONE",
        "Time zone for timestamps that have none, such as UTC or Europe/Paris. Default: the "
        "setting time_zone, or else the lake's. A lake keeps the first zone that it is given.",
    )
    time_format: str | None = flag(
        "--time-format FORMAT",
        "Format of the put times in your files: a strptime format such as %d/%m/%Y, or epoch for "
        "Unix time. Detected by default.",
    )
    encoding: str | None = flags.encoding()
    since: str | datetime | None = flag(
        "--since T", "Load only records at or after this timestamp (ISO 8601 with Z or an offset)."
    )
    until: str | datetime | None = flag(
        "--until T", "Load only records before this timestamp (ISO 8601 with Z or an offset)."
    )
    synthesize: bool = switch(
        "--synthesize",
        "If you have only queue statistics and no record of individual puts, generate messages "
        "that match the put counts. They are marked as synthetic.",
    )
    seed: int = flag(
        "--seed N",
        "Random seed for the messages that --synthesize generates. The same seed gives the same "
        "messages.",
        default=0,
        min=0,
    )
    keep_repeated: bool = switch(
        "--keep-repeated",
        "State that every row is a put of its own, whatever other loads have. By default, a put "
        "whose message ID is stored counts once, and puts without IDs are rejected if an earlier "
        "load covers their sender and time.",
    )
    replace: bool = switch(
        "--replace",
        "With --feed, accept input that has fewer puts than the lake has for --period. By "
        "default, that is an error.",
    )
    dry_run: bool = switch("--dry-run", "Show what would be loaded, without writing to the lake.")
    strict: bool = switch(
        "--strict",
        "Store nothing and fail if any record in the files is invalid. By default, invalid "
        "records are reported and skipped.",
    )
    feed: str | None = flag(
        "--feed NAME",
        "Name of the source, such as orders. The tables that you load have all its puts for "
        "--period, and replace those that the lake has: late rows are added, and corrected rows "
        "change. Fewer puts than the lake has need --replace.",
        not_blank=True,
    )
    period: str | date | tuple[str | date, str | date] | None = flag(
        "--period DAY|START/END",
        "Period of --feed: a day such as 2026-09-22, or two dates or timestamps, without END "
        "itself. Dates are in the lake's time zone.",
        not_blank=True,
    )
    lake_zone: tzinfo | None = None
    """The zone of dates, once the lake is open."""
    has_frame: bool = False
    """The daily job loads a DataFrame, in place of `paths`."""

    def __post_init__(self) -> None:
        self.reading()
        if self.feed_period() and self.synthesize:
            raise UsageError("--feed cannot be used with --synthesize")
        if self.replace and self.feed is None:
            raise UsageError("--replace needs --feed and --period, which state what is replaced")
        if not (self.paths or self.table or self.has_frame) and not self.synthesize:
            raise UsageError(
                "nothing to load; specify a PATH to files or folders of puts, traces, events or "
                "statistics"
            )

    def feed_period(self) -> FeedPeriod | None:
        """Parse --feed and --period; None if the input is not a feed's."""
        from clwl_spark.lakehouse.load.loaded.feed_period import parse_feed_period

        stated = self.reading().reading.zone
        return parse_feed_period(self.feed, self.period, self.lake_zone or stated, stated)

    def reading(self) -> FileOptions:
        from clwl_spark.lakehouse.load.model import FileOptions
        from clwl_spark.lakehouse.load.options import parse_read_options, parse_time_bounds

        return FileOptions(
            dict(self.map),
            parse_read_options(self.observer, self.time_zone, self.time_format, self.encoding),
            self.strict,
            self.dry_run,
            parse_time_bounds(self.since, self.until, self.lake_zone or UTC),
            seed=self.seed if self.synthesize else None,
            keep_repeated=self.keep_repeated,
            tables=tuple(self.table),
            replace=self.replace,
            kept=tuple(self.keep_columns),
        )

    def table_access(self) -> TableAccess:
        from clwl_spark.lakehouse.load.write.writing import LOADED_TABLES
        from clwl_spark.snapshots.input_files import may_be_large
        from clwl_spark.tables import (
            CLOSED_HANDLES,
            FETCHED_FILES,
            LOAD_PROBLEMS,
            LOAD_REJECTS,
            LOADS,
            MESSAGES,
            OPEN_HANDLES,
        )

        # `messages` is left out: it often belongs to a producer, and most loads do not write it.
        ours = other_than(LOADED_TABLES, MESSAGES.name)
        tables = (
            *ours,
            OPEN_HANDLES.name,
            CLOSED_HANDLES.name,
            LOADS.name,
            LOAD_REJECTS.name,
            LOAD_PROBLEMS.name,
            FETCHED_FILES.name,
        )
        return TableAccess(
            writes=() if self.dry_run else tables,
            is_much=self.synthesize
            or self.has_frame
            or bool(self.table)
            or may_be_large(self.paths),
            scans_messages=True,
        )


def run(context: Context, options: LoadOptions) -> LoadResult:
    """Load files of puts and MQ's traffic records into Delta tables, unless already loaded."""
    from clwl_spark.lakehouse.job.load import LoadResult, load_files
    from clwl_spark.lakehouse.time_zone import CallZones
    from clwl_spark.tables.puts.mapping import save_map

    zones = CallZones.of(context, options.time_zone)
    options = replace(options, time_zone=zones.of_input, lake_zone=zones.of_dates)
    reading = options.reading()
    summary = load_files(context, options.paths, reading, feed=options.feed_period())
    if not options.dry_run:
        zones.remember(context.lake)
    if options.save_map is None:
        return LoadResult(summary)
    unmapped = [column for column, name in reading.fields.items() if not name]
    return LoadResult(summary, save_map(options.save_map, summary.mappings, unmapped))


def show(_context: Context, _options: LoadOptions, result: LoadResult) -> TextParts:
    from clwl_spark.cli.screen.load import feed_text, load_summary_table, mapping_lines

    yield load_summary_table(result.summary)
    if result.summary.feed:
        yield feed_text(result.summary.feed)
    yield from mapping_lines(result.summary.mappings)


def notes(options: LoadOptions, result: LoadResult) -> Iterator[str]:
    from clwl_spark.cli.screen.load_notes import load_notes

    if options.save_map is not None:
        why = result.save_map_error
        yield f"--save-map {options.save_map}: {why}" if why else f"{options.save_map} written"
    yield from load_notes(result.summary)


def main(common: Common, options: LoadOptions) -> int:
    """Load puts (CSV, Excel, JSON, Parquet, Arrow, Delta) and MQ's traffic records.

    Traffic records are application activity traces (amqsevt, amqsact), spans, events and
    statistics. Files are identified by their content, and may be compressed or in an archive.
    Fields are mapped by name and content: Queue Name is object_name, MsgId is message_id. The
    command prints the mapping and the unused fields; --map changes it, and --keep-columns stores
    fields of your own. Puts without a put_seq are numbered in time order.

    With --feed and --period, the tables have all puts of that feed for that period. To correct the
    period, load it again: the lake then has exactly the new rows. The next paragraph applies to
    input without a feed.

    Loading the same content twice changes nothing, even under another file name. If a file has
    grown, only its new lines are loaded. Invalid records go to the load_rejects table with their
    file, line and reason, and the rest is loaded. If a table of puts is written again with some
    rows added or repaired, each put counts once. If it may have other puts instead, both versions
    are kept, with a doubt.

    A message that several queue managers recorded is loaded once. The puts of their receiving
    channels go to the sightings table.

    Counts from statistics, accounting, DISPLAY output and metrics go to observed_counts. Route
    probes go to observed_routes. If you have no record of individual puts, --synthesize generates
    them from the queue counts.

    Channel and configuration events become a series of snapshots, so each message
    is routed with the configuration in force when it was put.

    [bold]Examples[/bold]

    clwl load orders.csv --lake build/lake --feed orders --period 2026-09-22

    clwl load puts.csv --lake build/lake

    clwl load statistics/ --lake build/lake --time-zone UTC --synthesize

    clwl load exports/ --lake build/lake --map object_name=Ziel --time-zone Europe/Berlin
    --dry-run
    """
    return execute(common, options, run, show, progress="loading", notes=notes)
