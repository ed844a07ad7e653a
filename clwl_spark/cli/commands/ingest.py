"""`clwl ingest`: its options and help."""

from dataclasses import dataclass
from pathlib import Path
from typing import Annotated

import typer

from clwl_spark.cli.options import Common, run_command
from clwl_spark.cli.shared_options import not_blank
from clwl_spark.filesystem.locations import path_of


@dataclass(frozen=True, slots=True)
class IngestWords:
    """Arguments and options of `clwl ingest`."""

    paths: Annotated[
        list[Path],
        typer.Argument(
            metavar="PATH",
            help="MQSC files, dmpmqcfg dumps, DISPLAY output, or folders of them. Use - for "
            "standard input.",
            parser=path_of,
        ),
    ]
    snapshot: Annotated[
        str,
        typer.Option(
            "--snapshot",
            metavar="ID",
            help="Required: a name for the snapshot (the stored copy of the cluster's "
            "configuration) that the files become, such as monday.",
            callback=not_blank,
        ),
    ]
    valid_from: Annotated[
        str | None,
        typer.Option(
            "--valid-from",
            metavar="T",
            help="The time from which this configuration applies to messages (ISO 8601 with Z or "
            "an offset). Default: now for a new snapshot; an existing one keeps its time.",
        ),
    ] = None
    observer: Annotated[
        str | None,
        typer.Option(
            "--observer",
            metavar="QM",
            help="Name of the queue manager that the files came from, if they do not name it "
            "themselves. To take it from each file's path, write {stem} for the file name "
            "without its extension, or {folder} for the folder name.",
        ),
    ] = None
    base: Annotated[
        str | None,
        typer.Option(
            "--base",
            metavar="ID",
            help="Start from a copy of this existing snapshot and apply the files to it as "
            "changes. Objects that the files do not mention stay as they are.",
        ),
    ] = None
    encoding: Annotated[
        str | None,
        typer.Option(
            "--encoding",
            metavar="NAME",
            help="Character encoding of the files, such as cp1047 for z/OS. Detected by default.",
        ),
    ] = None
    strict: Annotated[
        bool,
        typer.Option(
            "--strict",
            help="Store nothing and fail if any record in the files is invalid. By default, "
            "invalid records are reported and skipped.",
        ),
    ] = False
    member: Annotated[
        list[str] | None,
        typer.Option(
            "--member",
            metavar="QM[=CONNAME]",
            help="For a uniform cluster: a member queue manager to apply the cluster's shared "
            "MQSC scripts to. Repeat it for each member. The full repositories named in the "
            "AutoCluster stanza are included automatically.",
        ),
    ] = None


def ingest(common: Common, options: IngestWords) -> int:
    """Read MQ configuration (dmpmqcfg, MQSC, DISPLAY output) into a snapshot.

    Invalid records are reported on standard error, and the rest is loaded. With --base, the files
    need only contain a change, such as an ALTER, DELETE or SUSPEND command or newer DISPLAY
    CHSTATUS output.

    [bold]Examples[/bold]

    clwl ingest exports/ --lake build/lake --snapshot monday --valid-from 2026-09-14T06:00:00Z

    clwl ingest qcluster.txt --lake build/lake --snapshot monday --observer QM1 --strict

    clwl ingest change.mqsc --lake build/lake --base monday --snapshot tuesday --observer QM1

    clwl ingest uniform.ini uniform.mqsc --lake build/lake --snapshot monday --member QM3

    runmqsc -e QM1 < display.mqsc | clwl ingest - --lake build/lake --snapshot monday
    """
    return run_command("ingest", common, options)
