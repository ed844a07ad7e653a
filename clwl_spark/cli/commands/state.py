"""`clwl state`: what the queue managers remember from batch to batch."""

from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path
from typing import Annotated

import typer

from clwl_spark.cli.options import Common, run_command
from clwl_spark.cli.shared_options import Exit


class StateAction(StrEnum):
    """What to do with the memory."""

    LIST = "list"
    VERIFY = "verify"
    REPAIR = "repair"
    EXPORT = "export"
    IMPORT = "import"


@dataclass(frozen=True, slots=True)
class StateWords:
    """Arguments and options of `clwl state`."""

    action: Annotated[
        StateAction,
        typer.Argument(
            metavar="[ACTION]",
            help="What to do with the routing state: the round-robin counters and bindings that "
            "`clwl route` saves so that its next run can continue. verify recomputes it and "
            "compares, repair recreates lost rows, and export and import copy it through a "
            "file. Default: list it.",
        ),
    ] = StateAction.LIST
    file: Annotated[
        Path | None,
        typer.Argument(
            metavar="[FILE]",
            help="With export or import: the Parquet file to write the routing state to, or "
            "to read it from.",
        ),
    ] = None
    qmgr: Annotated[
        str | None,
        typer.Option(
            "--qmgr",
            metavar="QM",
            help="Show the saved round-robin counters and bindings of this queue manager only.",
        ),
    ] = None
    replace: Annotated[
        bool,
        typer.Option(
            "--replace",
            help="With import: overwrite the routing state (round-robin counters and "
            "bindings) that the lake already has.",
        ),
    ] = False
    exit: Exit = None


def state(common: Common, options: StateWords) -> int:
    """Show, verify, repair, export or import the routing state kept between batches.

    For each queue manager, the state holds the number of choices made, the round-robin history of
    its channels, the bindings of opens and groups, and the highest put_seq.

    verify replays the outcomes and exits with code 1 if they do not match the state. repair
    restores rows that were lost from completed batches by routing those batches again. export and
    import move the state to another lake.

    [bold]Examples[/bold]

    clwl state --lake build/lake --qmgr QM1

    clwl state verify --lake build/lake

    clwl state repair --lake build/lake

    clwl state export memory.parquet --lake build/lake

    clwl state import memory.parquet --lake other/lake
    """
    return run_command("state", common, options)
