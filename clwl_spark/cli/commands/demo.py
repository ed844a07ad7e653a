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
            "--two-days", help="Add the next day: the same puts, after a weight was changed."
        ),
    ] = False


def demo(common: Common, options: DemoWords) -> int:
    """Make a small cluster and its traffic, route it, and say where the results are.

    The lake is the folder clwl-demo unless --lake says otherwise. On a lake
    that the demo made before, nothing is added.

    [bold]Examples[/bold]

    clwl demo

    clwl demo --lake build/demo-lake

    clwl demo --lake build/two-days --two-days
    """
    return run_command("demo", common, options)
