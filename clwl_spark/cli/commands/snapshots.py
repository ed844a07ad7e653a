"""`clwl snapshots`: its options and help."""

from dataclasses import dataclass
from typing import Annotated

import typer

from clwl_spark.cli.options import Common, run_command


@dataclass(frozen=True, slots=True)
class SnapshotsWords:
    """Options of `clwl snapshots`."""

    drop: Annotated[
        str | None,
        typer.Option(
            "--drop",
            metavar="ID",
            help="Delete the snapshot with this name. If messages were routed with it, run "
            "`clwl restate` afterwards.",
        ),
    ] = None


def snapshots(common: Common, options: SnapshotsWords) -> int:
    """List the snapshots with their start time, status and row counts.

    A snapshot is marked if its base has changed since it was built. Repeat the same `clwl ingest`
    command to rebuild it.

    [bold]Examples[/bold]

    clwl snapshots --lake build/lake

    clwl snapshots --lake build/lake --json

    clwl snapshots --lake build/lake --drop tuesday
    """
    return run_command("snapshots", common, options)
