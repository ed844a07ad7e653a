"""`clwl load`: puts, in whatever form somebody has them."""

from dataclasses import dataclass, field
from pathlib import Path
from typing import Annotated

import typer

from clwl_spark.cli.options import Common, run_command
from clwl_spark.filesystem.locations import path_of


@dataclass(frozen=True, slots=True)
class LoadWords:
    """Arguments and options of `clwl load`."""

    paths: Annotated[
        list[Path],
        typer.Argument(
            metavar="PATH",
            help="Files to load, or folders of them: tables with one row per MQPUT, or MQ's "
            "activity traces, events and statistics.",
            parser=path_of,
        ),
    ] = field(default_factory=list)
    table: Annotated[
        list[str],
        typer.Option(
            "--table",
            metavar="NAME",
            help="Delta table of puts to load from a catalog, such as main.logs.puts. Later loads "
            "read only the appended rows. Needs Apache Spark. May be repeated.",
        ),
    ] = field(default_factory=list)
    map: Annotated[
        list[str],
        typer.Option(
            "--map",
            metavar="COLUMN=FIELD",
            help="Specify which field of your file holds one of clwl's message columns, such as "
            "put_time=Timestamp. By default, fields are recognized by name. COLUMN= leaves "
            "a column empty, and @FILE reads such pairs from a file. May be repeated.",
        ),
    ] = field(default_factory=list)
    save_map: Annotated[
        Path | None,
        typer.Option(
            "--save-map",
            metavar="FILE",
            help="Save to this file which input field was used for each message column, so that "
            "later loads can reuse it with --map @FILE.",
        ),
    ] = None
    observer: Annotated[
        str | None,
        typer.Option(
            "--observer",
            metavar="QM",
            help="Name of the queue manager that the files came from. It is used for rows and "
            "records that do not name a queue manager themselves.",
        ),
    ] = None
    time_zone: Annotated[
        str | None,
        typer.Option(
            "--time-zone",
            metavar="ZONE",
            help="Time zone for timestamps that have none, such as UTC or Europe/Paris.",
        ),
    ] = None
    time_format: Annotated[
        str | None,
        typer.Option(
            "--time-format",
            metavar="FORMAT",
            help="Format of the put times in your files: a strptime format such as %d/%m/%Y, or "
            "epoch for Unix time. Detected by default.",
        ),
    ] = None
    since: Annotated[
        str | None,
        typer.Option(
            "--since",
            metavar="T",
            help="Load only records at or after this timestamp (ISO 8601 with Z or an offset).",
        ),
    ] = None
    until: Annotated[
        str | None,
        typer.Option(
            "--until",
            metavar="T",
            help="Load only records before this timestamp (ISO 8601 with Z or an offset).",
        ),
    ] = None
    redact: Annotated[
        bool,
        typer.Option(
            "--redact",
            help="For records that are rejected as invalid, store only the reason and not their "
            "text, which may be sensitive.",
        ),
    ] = False
    synthesize: Annotated[
        bool,
        typer.Option(
            "--synthesize",
            help="If you have only queue statistics and no record of individual puts, generate "
            "messages that match the put counts. They are marked as synthetic.",
        ),
    ] = False
    seed: Annotated[
        int,
        typer.Option(
            "--seed",
            min=0,
            metavar="N",
            help="Random seed for the messages that --synthesize generates. The same seed gives "
            "the same messages.",
        ),
    ] = 0
    timeline: Annotated[
        str | None,
        typer.Option(
            "--timeline",
            metavar="BASE",
            help="Reconstruct how the cluster changed over time. Starting from the existing "
            "snapshot named BASE, apply the channel and configuration events in the files, "
            "and store each new state as a snapshot.",
        ),
    ] = None
    step: Annotated[
        str,
        typer.Option(
            "--step",
            metavar="DURATION",
            help="With --timeline: create at most one snapshot per interval of this length, such "
            "as 1s or 5m, from the channel and configuration events that fall into it.",
        ),
    ] = "1m"
    keep_repeated: Annotated[
        bool,
        typer.Option(
            "--keep-repeated",
            help="Also load the rows of a table that repeat an earlier load's queue manager, "
            "time, object and message ID. By default, they are reported and skipped.",
        ),
    ] = False
    dry_run: Annotated[
        bool,
        typer.Option("--dry-run", help="Show what would be loaded, without writing to the lake."),
    ] = False
    strict: Annotated[
        bool,
        typer.Option(
            "--strict",
            help="Store nothing and fail if any record in the files is invalid. By default, "
            "invalid records are reported and skipped.",
        ),
    ] = False


def load(common: Common, options: LoadWords) -> int:
    """Load puts (CSV, Excel, JSON, Parquet, Arrow, Delta) and MQ's traffic records.

    Traffic records are application activity traces (amqsevt, amqsact), spans, events and
    statistics. Files are identified by their content, and may be compressed or in an archive.
    Fields are mapped by name and content: Queue Name is object_name, MsgId is message_id. The
    command prints the mapping and the unused fields; --map changes it. Puts without a put_seq are
    numbered in time order.

    Loading the same content twice changes nothing, even under another file name. If a file has
    grown, only its new lines are loaded. Invalid records go to the load_rejects table with their
    file, line and reason, and the rest is loaded.

    Counts from statistics, accounting, DISPLAY output and metrics go to observed_counts. Route
    probes go to observed_routes. If you have no record of individual puts, --synthesize generates
    them from the queue counts.

    With --timeline, channel and configuration events become a series of snapshots, so each message
    is routed with the configuration in force when it was put.

    [bold]Examples[/bold]

    clwl load puts.csv --lake build/lake

    clwl load statistics/ --lake build/lake --time-zone UTC --synthesize

    clwl load events/ --lake build/lake --timeline monday --step 1m

    clwl load exports/ --lake build/lake --map object_name=Ziel --time-zone Europe/Berlin
    --dry-run
    """
    return run_command("load", common, options)
