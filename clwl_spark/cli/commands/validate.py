"""`clwl validate`: its options and help."""

from dataclasses import dataclass, field
from pathlib import Path
from typing import Annotated

import typer

from clwl_spark.cli.options import Common, run_command
from clwl_spark.cli.shared_options import GATES, HTML

_EXPLAIN = typer.Option(
    "--explain",
    help="For each check that fails, show the offending rows, why they matter and how to fix them.",
)


@dataclass(frozen=True, slots=True)
class ValidateWords:
    """Options of `clwl validate`."""

    snapshot: Annotated[
        str | None,
        typer.Option(
            "--snapshot",
            metavar="ID",
            help="Name of the snapshot (stored cluster configuration) to check. Default: the "
            "newest, and every valid snapshot that has not been checked yet.",
        ),
    ] = None
    outcomes: Annotated[
        bool,
        typer.Option(
            "--outcomes",
            help="Check the loaded messages and their predicted destinations, instead of the "
            "cluster's configuration.",
        ),
    ] = False
    observed: Annotated[
        bool,
        typer.Option(
            "--observed",
            help="Check the predictions against the message counts and routes that MQ recorded, "
            "instead of checking the cluster's configuration.",
        ),
    ] = False
    since: Annotated[
        str | None,
        typer.Option(
            "--since",
            metavar="TIME",
            help="With --outcomes, check only the messages put from this time on: an ISO 8601 "
            "timestamp, a UTC date, or an age such as 2d.",
        ),
    ] = None
    until: Annotated[
        str | None,
        typer.Option(
            "--until",
            metavar="TIME",
            help="With --outcomes, check only the messages put before this timestamp, date or age.",
        ),
    ] = None
    gates: Annotated[list[Path], GATES] = field(default_factory=list)
    suite_table: Annotated[
        str | None,
        typer.Option(
            "--suite-table",
            metavar="TABLE",
            help="Table to check with the Great Expectations suite files (JSON) in --gates. By "
            "default, each suite checks the table that it is named after.",
        ),
    ] = None
    explain: Annotated[bool, _EXPLAIN] = False
    html: Annotated[Path | None, HTML] = None
    data_docs: Annotated[
        Path | None,
        typer.Option(
            "--data-docs",
            metavar="DIR",
            help="Write the results to this folder as Great Expectations Data Docs. The pages "
            "load their styles from the internet.",
        ),
    ] = None
    on_failure: Annotated[
        str | None,
        typer.Option(
            "--on-failure",
            metavar="COMMAND",
            help="Command to run if a check fails, such as 'notify --team mq'. It runs without a "
            "shell, and receives the results as JSON on standard input.",
        ),
    ] = None


def validate(common: Common, options: ValidateWords) -> int:
    """Run the quality gates on new snapshots, and quarantine those that fail.

    Routing skips a quarantined snapshot. Gates are defined in files (conf/gates), as Great
    Expectations expectations or SQL queries that return the failing rows. Results go to the
    gate_results and gate_failures tables.

    Exits with code 1 if a gate with severity error fails, or 2 if a gate itself is invalid.

    [bold]Examples[/bold]

    clwl validate --lake build/lake --explain

    clwl validate --lake build/lake --snapshot monday --html build/monday.html --json

    clwl validate --lake build/lake --gates our/gates --on-failure 'mail -s gates mq@example.com'

    clwl validate --lake build/lake --outcomes --since 2d --data-docs build/docs

    clwl validate --lake build/lake --observed --explain
    """
    return run_command("validate", common, options)
