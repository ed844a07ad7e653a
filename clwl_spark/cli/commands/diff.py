"""`clwl diff`: compare two snapshots."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from clwl_spark.cli.base.options import REQUIRED, Options, TableAccess, TextParts, flag
from clwl_spark.cli.base.runner import Common, execute

if TYPE_CHECKING:
    from clwl_spark.lakehouse.context import Context
    from clwl_spark.snapshots.diff import SnapshotDiff


@dataclass(frozen=True)
class DiffOptions(Options):
    before: str = flag(
        "A",
        "Name of the snapshot (stored cluster configuration) before the change.",
        default=REQUIRED,
    )
    after: str = flag(
        "B",
        "Name of the snapshot (stored cluster configuration) after the change.",
        default=REQUIRED,
    )

    def table_access(self) -> TableAccess:
        from clwl_spark.snapshots.comparison import WRITABLE

        return replace(super().table_access(), reads=WRITABLE)


def run(context: Context, options: DiffOptions) -> SnapshotDiff:
    """Compare two snapshots, and return the objects and attributes added, removed or changed."""
    from clwl_spark.snapshots.diff import compare_snapshots

    return compare_snapshots(context.source, options.before, options.after)


def show(_context: Context, _options: DiffOptions, result: SnapshotDiff) -> TextParts:
    from clwl_spark.cli.screen.snapshots import render_diff

    yield from render_diff(result)


def main(common: Common, options: DiffOptions) -> int:
    """Show what changed from snapshot A to snapshot B, attribute by attribute.

    An omitted attribute equals one that is set to MQ's default. Exits with code 0 whether or not
    the snapshots differ.

    [bold]Examples[/bold]

    clwl diff monday tuesday --lake build/lake

    clwl diff monday tuesday --lake build/lake --json
    """
    return execute(common, options, run, show)
