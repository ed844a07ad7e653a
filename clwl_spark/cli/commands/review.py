"""`clwl review`: its options and help."""

from dataclasses import dataclass, field
from pathlib import Path
from typing import Annotated, Literal

import typer

from clwl_spark.cli.options import Common, Encoding, Members, Observer, run_command
from clwl_spark.cli.shared_options import Exit


@dataclass(frozen=True, slots=True)
class ReviewWords:
    """Options of `clwl review`."""

    before: Annotated[
        str | None,
        typer.Argument(
            metavar="BEFORE",
            help="The current definitions: a file or folder of MQSC, dumps or DISPLAY output. With "
            "--lake, it can also be a snapshot, and defaults to the latest one.",
        ),
    ] = None
    after: Annotated[
        str | None,
        typer.Argument(metavar="AFTER", help="All definitions after the change, in the same form."),
    ] = None
    script: Annotated[
        list[Path],
        typer.Option(
            "--script",
            metavar="PATH",
            help="The change as MQSC to run on BEFORE: a file, or a folder with one QMGR.mqsc for "
            "each queue manager. May be repeated.",
        ),
    ] = field(default_factory=list)
    base: Annotated[
        str | None,
        typer.Option(
            "--base",
            metavar="REVISION",
            help="Review what has changed in the folder since this git revision.",
        ),
    ] = None
    back_out: Annotated[
        Path | None,
        typer.Option(
            "--back-out",
            metavar="DIR",
            help="Write the MQSC that undoes the change here, one file for each queue manager.",
        ),
    ] = None
    accept: Annotated[
        list[str],
        typer.Option(
            "--accept",
            metavar="NAME[@SENDER][=QUEUE]",
            help="Puts to this name are meant to stop or move, as when you remove a queue. With "
            "=QUEUE, they may only move to that queue. An asterisk matches any characters. May be "
            "repeated.",
        ),
    ] = field(default_factory=list)
    accept_file: Annotated[
        Path | None,
        typer.Option(
            "--accept-file",
            metavar="FILE",
            help="File with one --accept name on each line. A file named .clwl-accept in the "
            "reviewed folder is always read.",
        ),
    ] = None
    allow_unknown: Annotated[
        bool,
        typer.Option("--allow-unknown", help="Exit with code 0 if the verdict is unknown."),
    ] = False
    assertions: Annotated[
        list[Path],
        typer.Option(
            "--assertions",
            metavar="PATH",
            help="YAML file or folder of assertions, as for clwl assert. May be repeated.",
        ),
    ] = field(default_factory=list)
    traffic: Annotated[
        list[Path],
        typer.Option(
            "--traffic",
            metavar="PATH",
            help="Recorded messages, as for clwl load, to rank the findings by. A lake's messages "
            "are always used. May be repeated.",
        ),
    ] = field(default_factory=list)
    format: Annotated[
        Literal["text", "json", "markdown", "junit"],
        typer.Option(
            "--format",
            metavar="FORMAT",
            help="What to print: text, json, markdown for a pull request comment, or junit.",
        ),
    ] = "text"
    junit: Annotated[
        Path | None,
        typer.Option("--junit", metavar="FILE", help="Also write the result as JUnit XML."),
    ] = None
    limit: Annotated[
        int,
        typer.Option(
            "--limit", metavar="N", min=1, help="Findings to show in full in each section."
        ),
    ] = 3
    exit: Exit = None
    observer: Observer = None
    encoding: Encoding = None
    member: Members = field(default_factory=list)


def review(common: Common, options: ReviewWords) -> int:
    """Check whether an MQSC change is safe, from files or git. No lake is needed.

    It follows every sender and name that the change can affect, and shows which command stops or
    diverts which messages. Exits with code 0 for ok, 1 for harm or unknown, and 2 for bad input.

    [bold]Examples[/bold]

    clwl review before/ after/

    clwl review exports/ --script change/ --back-out undo/

    clwl review mq/ --base origin/main --format markdown
    """
    return run_command("review", common, options)
