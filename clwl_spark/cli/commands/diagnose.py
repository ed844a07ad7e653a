"""`clwl diagnose`: its options and help."""

from dataclasses import dataclass, field
from pathlib import Path
from typing import Annotated

import typer

from clwl_spark.cli.options import Common, Encoding, Members, Observer, run_command
from clwl_spark.cli.shared_options import At, PutObjectQmgr, PutObjectType, Snapshot
from clwl_spark.filesystem.locations import path_of
from clwl_spark.mq.vocabulary import ObjectType


@dataclass(frozen=True, slots=True)
class DiagnoseWords:
    """Arguments and options of `clwl diagnose`."""

    paths: Annotated[
        list[Path] | None,
        typer.Argument(
            metavar="PATH",
            help="Error logs, amqsbcg or dmpmqmsg output, definitions, DISPLAY output or traffic, "
            "as files, folders or archives. Use - for standard input.",
            parser=path_of,
        ),
    ] = None
    reason: Annotated[
        str | None,
        typer.Option(
            "--reason",
            metavar="CODE",
            help="Reason code that an application got, such as 2085. Describe its put with --from "
            "and --object.",
        ),
    ] = None
    qmgr: Annotated[
        str, typer.Option("--from", metavar="QM", help="Queue manager where the put is made.")
    ] = ""
    object_name: Annotated[
        str,
        typer.Option(
            "--object",
            metavar="O",
            help="Queue or topic string of the put. Without --reason, its split is explained.",
        ),
    ] = ""
    object_qmgr: PutObjectQmgr = ""
    object_type: PutObjectType = ObjectType.QUEUE
    observer: Observer = None
    encoding: Encoding = None
    member: Members = field(default_factory=list)
    snapshot: Snapshot = None
    at: At = None
    limit: Annotated[
        int, typer.Option("--limit", metavar="N", min=0, help="Causes to show; 0 shows all.")
    ] = 20


def diagnose(common: Common, options: DiagnoseWords) -> int:
    """Find out why messages do not arrive, from logs, dead letters or definitions.

    Pass whatever you have, in any mix. The causes are listed with their evidence and a fix, most
    important first. No lake is needed. With --lake, the stored configuration and traffic are used
    too, and nothing is written.

    [bold]Examples[/bold]

    clwl diagnose AMQERR01.LOG

    clwl diagnose dumps/ dead-letters.txt puts.csv --json

    clwl diagnose dumps/ --from QM1 --object ORDERS

    clwl diagnose --lake build/lake --reason 2085 --from QM1 --object ORDERS
    """
    return run_command("diagnose", common, options)
