"""`clwl unload`: remove the messages of earlier loads."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from clwl_spark.cli.base.options import REQUIRED, Options, TableAccess, flag, switch
from clwl_spark.cli.base.runner import Common, execute
from clwl_spark.errors import UsageError

if TYPE_CHECKING:
    from clwl_spark.lakehouse.context import Context
    from clwl_spark.lakehouse.load.unload import UnloadSummary


@dataclass(frozen=True)
class UnloadOptions(Options):
    loads: Sequence[str] = flag(
        "FILE_OR_ID",
        "Files or folders that were loaded, or load IDs from the table loads. FEED@PERIOD, such "
        "as orders@2026-09-22, is a feed's period, with its dates in the lake's time zone. "
        "FEED@end states that a feed has ended, and the ID of a problem, which a doubt names, "
        "dismisses that problem. Neither removes a put.",
        default=REQUIRED,
        kind=list[str],
    )
    dry_run: bool = switch("--dry-run", "Show what would be removed, without changing the lake.")

    def __post_init__(self) -> None:
        if not self.loads or not all(self.loads):
            raise UsageError("nothing to unload; specify a file or a load's ID")

    def table_access(self) -> TableAccess:
        from clwl_spark.lakehouse.load.write.writing import WITH_LOAD_ID
        from clwl_spark.tables import DATA_CHANGES, LOAD_PROBLEMS, LOAD_REJECTS, LOADS

        writes = (
            *WITH_LOAD_ID,
            LOADS.name,
            LOAD_REJECTS.name,
            LOAD_PROBLEMS.name,
            DATA_CHANGES.name,
        )
        return TableAccess(
            (), () if self.dry_run else writes, scans_messages=True, needs=LOADS.name
        )


def run(context: Context, options: UnloadOptions) -> UnloadSummary:
    """Delete the messages of the given `clwl load` runs, unless another load supplied them too."""
    from clwl_spark.lakehouse.load.feeds.unload import unload_with_feeds
    from clwl_spark.lakehouse.time_zone import CallZones

    zones = CallZones.of(context)
    return unload_with_feeds(context.lake, options.loads, zones.of_dates, dry_run=options.dry_run)


def show(_context: Context, _options: UnloadOptions, summary: UnloadSummary) -> Iterator[str]:
    yield f"{'Removed' if summary.written else 'Would remove'} {summary.removed:,} message(s) of:"
    yield from (f"  {file or 'synthetic puts'} (load {x})" for x, file in summary.loads.items())
    if summary.kept:
        yield f"{summary.kept:,} put(s) stay, because another load also supplied them."
    if summary.unchanged_tables:
        yield f"Counts and events stay in {', '.join(summary.unchanged_tables)}."
    if summary.needs_restate and summary.written:
        yield "Run `clwl restate` to correct the outcomes."


def main(common: Common, options: UnloadOptions) -> int:
    """Remove the messages of a load, so that its file can be loaded again.

    A file is recognized by its content. If it has changed since it was loaded, specify the load's
    ID. Puts that another load also supplied stay. If the messages were routed, run `clwl restate`
    afterwards to correct the outcomes.

    [bold]Examples[/bold]

    clwl unload puts.csv --lake build/lake

    clwl unload 3f9a1c07b2d45e68 --lake build/lake --dry-run
    """
    return execute(common, options, run, show, progress="unloading")
