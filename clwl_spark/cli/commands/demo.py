"""`clwl demo`: its options and help."""

from dataclasses import dataclass
from typing import Annotated

import typer

from clwl_spark.cli.options import Common, run_command


@dataclass(frozen=True, slots=True)
class DemoWords:
    """Options of `clwl demo`."""

    two_days: Annotated[
        bool,
        typer.Option(
            "--two-days",
            help="Generate two days of sample messages instead of one. A channel's CLWLWGHT "
            "changes between them, so that you can compare before and after.",
        ),
    ] = False


def demo(common: Common, options: DemoWords) -> int:
    """Route a sample day of traffic, explain one put and review one change.

    The demo writes to the folder clwl-demo unless you specify --lake. Running it again on the same
    lake adds nothing.

    [bold]Examples[/bold]

    clwl demo

    clwl demo --lake build/demo-lake

    clwl demo --lake build/two-days --two-days
    """
    return run_command("demo", common, options)
