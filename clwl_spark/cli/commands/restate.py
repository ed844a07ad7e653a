"""`clwl restate`: its options and help."""

from dataclasses import dataclass
from typing import Annotated

import typer

from clwl_spark.cli.options import Common, run_command


@dataclass(frozen=True, slots=True)
class RestateWords:
    """Options of `clwl restate`."""

    since: Annotated[
        str | None,
        typer.Option(
            "--from",
            metavar="TIME",
            help="Also route the messages put from this date or time on again, even if they are "
            "not known to be stale.",
        ),
    ] = None
    dry_run: Annotated[
        bool, typer.Option("--dry-run", help="Show what is stale, without changing anything.")
    ] = False


def restate(common: Common, options: RestateWords) -> int:
    """Correct the outcomes after a late snapshot, late messages or an unload.

    Routes any waiting messages, then routes the stale days again, including rejected messages and
    later hops. The results then equal those of a new lake with the same inputs. If nothing is
    stale, nothing is replaced, so you can run it in every scheduled job.

    It uses the binding_ttl that the messages were routed with. If they were routed with an exit,
    specify it again, with --config or --set.

    [bold]Examples[/bold]

    clwl restate --lake build/lake --dry-run

    clwl restate --lake build/lake --from 2026-09-15
    """
    return run_command("restate", common, options)
