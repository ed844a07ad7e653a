"""`clwl lint`: its options and help."""

from dataclasses import dataclass, field
from pathlib import Path
from typing import Annotated

import typer

from clwl_spark.cli.options import LakeOrFiles, run_command
from clwl_spark.cli.shared_options import GATES, HTML, NEWEST_SNAPSHOT


@dataclass(frozen=True, slots=True)
class LintWords:
    """Options of `clwl lint`."""

    snapshot: Annotated[str | None, NEWEST_SNAPSHOT] = None
    gates: Annotated[list[Path], GATES] = field(default_factory=list)
    html: Annotated[Path | None, HTML] = None
    strict: Annotated[
        bool, typer.Option("--strict", help="Exit with code 1 on any finding, including warnings.")
    ] = False
    rules: Annotated[
        bool,
        typer.Option(
            "--rules",
            help="List the design checks, each with its reason and fix, instead of running them.",
        ),
    ] = False


def lint(common: LakeOrFiles, options: LintWords) -> int:
    """Review a cluster's design: repositories, channels, weights, ranks and binding.

    Each finding has its fix, and --rules has the reasons. The lake is not changed. Exits with code
    1 if a rule with severity error fails, or on any finding with --strict.

    [bold]Examples[/bold]

    clwl lint --lake build/lake

    clwl lint --lake build/lake --snapshot monday --strict --json

    clwl lint --rules
    """
    return run_command("lint", common, options)
