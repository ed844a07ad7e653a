"""`clwl ingest`: read MQ configuration files into a snapshot."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any, Final

from clwl_spark.cli.base import flags
from clwl_spark.cli.base.options import Options, TableAccess, TextParts, flag, switch
from clwl_spark.cli.base.runner import Common, execute
from clwl_spark.errors import UsageError
from clwl_spark.spark.filesystem.locations import Location, parse_locations

if TYPE_CHECKING:
    from clwl_spark.lakehouse.context import Context
    from clwl_spark.lakehouse.ingest import ingest as snapshots
    from clwl_spark.lakehouse.ingest.ingest import IngestSummary
    from clwl_spark.lakehouse.job.topology_tables import TableOptions
    from clwl_spark.spark.user_frames import Frame

_AFTER_REJECTS: Final = (
    "Only the invalid input named above was skipped; everything else was ingested. To include it, "
    "correct the file or capture it again, then repeat the command"
)


def _parse_topology_tables(names: Sequence[str]) -> Mapping[str, Frame | str]:
    tables = {}
    for text in names:
        table, _, name = text.rpartition("=")
        table = table or name.rpartition(".")[2].lower()
        if table in tables:
            raise UsageError(f"--topology-table specifies '{table}' twice; specify it once")
        tables[table] = name
    return tables


@dataclass(frozen=True)
class IngestOptions(Options):
    paths: Sequence[Location] = flag(
        "PATH",
        "MQSC files, dmpmqcfg dumps, DISPLAY output, tables such as queues.csv, or folders of "
        "them, local or in an object store. Use - for standard input.",
        default=(),
        kind=list[str],
        parse=parse_locations,
    )
    snapshot: str | None = flag(
        "--snapshot ID",
        "A name for the snapshot (the stored copy of the cluster's configuration) that the files "
        "become, such as monday. If it exists, the files are added to it. Default: their capture "
        "time and a hash.",
        not_blank=True,
    )
    valid_from: str | datetime | None = flag(
        "--valid-from T",
        "The time from which this configuration applies to messages: ISO 8601 with Z or an "
        "offset, or the word captured for the time when the files were captured. Default: "
        "captured, or now with --base. An existing snapshot keeps its time.",
    )
    observer: str | None = flag(
        "--observer QM",
        "Name of the queue manager that the files came from, if they do not name it themselves. "
        "To take it from each file's path, write {stem} for the file name without its extension, "
        "or {folder} for the folder name.",
    )
    base: str | None = flag(
        "--base ID",
        "Start from a copy of this existing snapshot and apply the files to it as changes. "
        "Objects that the files do not mention stay as they are.",
    )
    encoding: str | None = flags.encoding()
    strict: bool = switch(
        "--strict",
        "Store nothing and fail if any record in the files is invalid. By default, invalid "
        "records are reported and skipped.",
    )
    member: Sequence[str] | None = flag(
        "--member QM[=CONNAME]",
        "For a uniform cluster: a member queue manager to apply the cluster's shared MQSC scripts "
        "to. Repeat it for each member. The full repositories named in the AutoCluster stanza are "
        "included automatically.",
        kind=list[str],
    )
    time_zone: str | None = flag(
        "--time-zone ZONE",
        "The time zone of the queue managers, such as Europe/Paris. It applies to the time of a "
        "dump, and to ALTDATE and ALTTIME. Default: the setting time_zone, or else the lake's.",
    )
    accept: Sequence[str] = flag(
        "--accept QM",
        "Take this queue manager's files as they are, although its dump seems missing, cut short "
        "or old. Without a dump, it keeps its last definitions, with a doubt unless it is still "
        "in use. Later runs remember this. May be repeated.",
        default=(),
        kind=list[str],
    )
    retire: Sequence[str] = flag(
        "--retire QM",
        "This queue manager no longer exists, so drop its definitions. Later runs remember this "
        "until it has a new dump. May be repeated.",
        default=(),
        kind=list[str],
    )
    topology_table: Mapping[str, Frame | str] = flag(
        "--topology-table [TABLE=]NAME",
        "Table or view in a catalog with a part of the MQ configuration, such as main.raw.queues. "
        "TABLE is clwl's name for it, if yours differs. Needs Apache Spark. May be repeated.",
        default={},
        parse=_parse_topology_tables,
    )
    topology_map: Mapping[str, str] = flags.topology_map()
    ignore_columns: Sequence[str] = flags.ignore_columns()
    as_of: str | None = flag(
        "--as-of COLUMN[:ZONE]",
        "Time column of topology tables that are histories. The rows of each time are that "
        "table's whole content until its next time. If the column is valid_from, each row holds "
        "until its valid_to instead. Such a history needs its own zone if its times have none, as "
        "in valid_from:UTC.",
        not_blank=True,
    )

    def __post_init__(self) -> None:
        from clwl_spark.snapshots.in_memory import check_snapshot_name

        if not (self.paths or self.topology_table):
            raise UsageError("there is nothing to ingest; specify a PATH or --topology-table")
        if self.snapshot is not None:
            check_snapshot_name(self.snapshot)
        if self.base and (self.accept or self.retire):
            raise UsageError(
                "--accept and --retire cannot be combined with --base, which keeps everything"
            )
        self.reading()

    def reading(self) -> snapshots.IngestSettings:
        from clwl_spark.lakehouse.ingest import ingest as snapshots
        from clwl_spark.lakehouse.stored_snapshots.capture_time import CAPTURED
        from clwl_spark.settings import parse_time_zone
        from clwl_spark.time_options import optional_time

        from_capture = str(self.valid_from).lower() == CAPTURED
        start = None if from_capture else optional_time("--valid-from", self.valid_from)
        return snapshots.IngestSettings(
            start,
            self.observer,
            self.base,
            self.encoding,
            self.strict,
            self.member or (),
            from_capture,
            parse_time_zone(self.time_zone),
        )

    def table_options(self) -> TableOptions:
        from clwl_spark.lakehouse.job.topology_tables import TableOptions
        from clwl_spark.snapshots.table_columns import AS_OF

        time_column = {AS_OF: self.as_of} if self.as_of else {}
        fields = {**self.topology_map, **time_column}
        start = self.reading().valid_from
        return TableOptions(
            self.topology_table, fields, start and start.astimezone(UTC), self.ignore_columns
        )

    def table_access(self) -> TableAccess:
        from clwl_spark.snapshots.comparison import SNAPSHOT_TABLES
        from clwl_spark.snapshots.input_files import may_be_large
        from clwl_spark.tables import ARCHIVE_FILES

        writes = (*SNAPSHOT_TABLES, ARCHIVE_FILES.name)
        return TableAccess(writes=writes, is_much=may_be_large(self.paths))


def run(context: Context, options: IngestOptions, *, is_collected: bool = False) -> IngestSummary:
    """Read MQSC, dumps and DISPLAY output into a snapshot, merging with what it already has.

    Args:
        is_collected: store exactly these files, because an inventory has said who is missing.
    """
    from clwl_spark.lakehouse.job.ingest import Captures, merge_files
    from clwl_spark.lakehouse.job.ingest_step import ingest_files
    from clwl_spark.lakehouse.time_zone import CallZones

    zones = CallZones.of(context, options.time_zone)
    reading = replace(options, time_zone=zones.of_input).reading()
    if is_collected and options.snapshot:
        summary = merge_files(context, options.paths, options.snapshot, reading)
    else:
        files = Captures(options.paths, reading, options.snapshot, options.accept, options.retire)
        summary = ingest_files(context, files, options.table_options())
    zones.remember(context.lake)
    return summary


def show(_context: Context, _options: IngestOptions, summary: IngestSummary) -> TextParts:
    from clwl_spark.cli.screen.snapshots import ingest_table

    yield ingest_table(summary.to_json())
    if summary.repeat:
        yield "The files show no change from that snapshot, so it stays in force."


def problem_notes(summary: Mapping[str, Any]) -> Iterator[str]:
    """Yield a line to print for each record or file that `clwl ingest` skipped or warned of."""
    yield from _reject_notes(summary["rejects"])
    for skipped in summary["passed_over"]:
        yield (f"{skipped['file']} was skipped: {skipped['why']}")
    for left in summary["not_carried_out"]:
        yield (f"{left['file']}:{left['line']}: {left['text']} was not applied: {left['why']}")
    for x in summary["warnings"]:
        yield (f"{x['file']}:{x['line']}: warning: {x['text']} {x['why']}")
    for table, count in summary["for_everybody"].items():
        yield (
            f"{count:,} row(s) in {table} come from the full repositories and apply to all "
            "queue managers"
        )
    for conflict in summary["disagreements"]:
        subject = f"{conflict['name']} of {conflict['qmgr']} in {conflict['cluster']}"
        who, what = ", ".join(conflict["observers"]), ", ".join(conflict["columns"])
        yield (f"{who} disagree on {what} for {subject}, and no CLUSDATE shows which is newer")
    if summary["rebuilt"]:
        yield (f"snapshot {summary['snapshot_id']} was rebuilt because its base has changed")
    for name in summary["stale"]:
        yield (
            f"snapshot {name} is based on an older version of {summary['snapshot_id']}; "
            "ingest it again to update it"
        )
    if not summary["written"]:
        yield (
            f"snapshot {summary['snapshot_id']} was not created: the files contain nothing "
            "that affects routing"
        )


def _reject_notes(rejects: Sequence[Mapping[str, Any]]) -> Iterator[str]:
    for reject in rejects:
        text = " ".join(str(reject["text"]).split())
        yield (f"{reject['file']}:{reject['line']}: {reject['reason']}: {text}")
    if rejects:
        yield (_AFTER_REJECTS)


def notes(_options: IngestOptions, summary: IngestSummary) -> list[str]:
    document = summary.to_json()
    return [*problem_notes(document), *document["notes"]]


def main(common: Common, options: IngestOptions) -> int:
    """Read MQ configuration (dmpmqcfg, MQSC, DISPLAY output) into a snapshot.

    The files of a new snapshot are the whole estate, as in clwl daily. A queue manager whose dump
    is missing, failed or cut short keeps its last known definitions, with a doubt. Use --retire if
    it no longer exists.

    Invalid records are reported on standard error, and the rest is loaded. With --base, the files
    need only contain a change, such as an ALTER, DELETE or SUSPEND command or newer DISPLAY
    CHSTATUS output.

    [bold]Examples[/bold]

    clwl ingest dumps/ --lake build/lake --snapshot monday

    clwl ingest exports/ --lake build/lake --snapshot monday --valid-from 2026-09-14T06:00:00Z

    clwl ingest tables/ --lake build/lake --as-of captured_at --time-zone Europe/Paris

    clwl ingest qcluster.txt --lake build/lake --snapshot monday --observer QM1 --strict

    clwl ingest change.mqsc --lake build/lake --base monday --snapshot tuesday --observer QM1

    clwl ingest uniform.ini uniform.mqsc --lake build/lake --snapshot monday --member QM3

    runmqsc -e QM1 < display.mqsc | clwl ingest - --lake build/lake --snapshot monday
    """
    return execute(common, options, run, show, progress="ingesting", notes=notes)
