"""`clwl upgrade`: bring a lake of an earlier release to the current format."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import asdict, dataclass, replace
from typing import TYPE_CHECKING, Any

from clwl_spark.cli.base.options import Options, TableAccess, TextParts, switch
from clwl_spark.cli.base.runner import Common, execute
from clwl_spark.errors import MissingLakeError

if TYPE_CHECKING:
    from clwl_spark.lakehouse.context import Context
    from clwl_spark.lakehouse.store.delta_tables import SchemaGap


@dataclass(frozen=True)
class UpgradeOptions(Options):
    dry_run: bool = switch(
        "--dry-run", "Show whether the lake needs an upgrade, and which columns it lacks."
    )

    def table_access(self) -> TableAccess:
        """Return the table needs of `clwl upgrade`. It may have to finish a killed run."""
        from clwl_spark.lakehouse.route.run import WRITTEN_BY_ROW

        access = replace(super().table_access(), reads=())
        return access if self.dry_run else replace(access, writes=WRITTEN_BY_ROW, routes=True)


@dataclass(frozen=True, slots=True)
class UpgradeResult:
    """The result of an upgrade.

    Attributes:
        format: the lake's format afterwards, or the one that it would get.
        was_current: it had that format already.
        there: the number of tables that exist.
        tables: the ones that gained columns or constraints, or would.
        notes: any other changes, and the doubts that were raised.
    """

    lake: str
    dry_run: bool
    format: int
    was_current: bool
    there: int
    tables: Sequence[SchemaGap]
    notes: Sequence[str]

    def to_json(self) -> dict[str, Any]:
        return asdict(self)


def run(context: Context, options: UpgradeOptions) -> UpgradeResult:
    """Run the migrations that the lake needs.

    Raises:
        MissingLakeError: the lake has no tables.
        LakeFormatError: a later release has written the lake.
    """
    import structlog

    from clwl_spark.lakehouse.maintenance.creation import upgrade_tables
    from clwl_spark.lakehouse.migrations.runner import lake_format, upgrade_lake
    from clwl_spark.lakehouse.migrations.upgrade import Upgrade
    from clwl_spark.lakehouse.store.format import FORMAT
    from clwl_spark.tables import SNAPSHOTS

    lake, dry_run = context.lake, options.dry_run
    was_current = lake_format(lake) == FORMAT
    done = Upgrade(context) if dry_run else upgrade_lake(context)
    # An empty lake needs no migration, but its tables can lack columns.
    tables = upgrade_tables(lake, dry_run=dry_run)
    if not tables:
        raise MissingLakeError(SNAPSHOTS.name, f"lake {lake.root}")
    changed = [gap for gap in tables if gap.columns or gap.checks]
    changed += done.tables
    structlog.get_logger().info(
        "upgraded", lake=lake.root, dry_run=dry_run, there=len(tables), changed=len(changed)
    )
    return UpgradeResult(lake.root, dry_run, FORMAT, was_current, len(tables), changed, done.notes)


def show(_context: Context, _options: UpgradeOptions, result: UpgradeResult) -> TextParts:
    from clwl_spark.cli.screen.terminal import Listing

    if result.was_current:
        yield f"The lake already has format {result.format}."
    else:
        verb = "would be" if result.dry_run else "was"
        yield f"The lake {verb} upgraded to format {result.format}."
    yield from result.notes
    if result.tables:
        verb = "would be changed" if result.dry_run else "changed"
        title = f"{len(result.tables)} of {result.there} tables {verb}"
        rows = [(gap.table, ", ".join(gap.columns), ", ".join(gap.checks)) for gap in result.tables]
        yield Listing(("Table", "Columns", "CHECKs"), rows, title=title)


def main(common: Common, options: UpgradeOptions) -> int:
    """Bring a lake of an earlier release to the current format.

    The first command that writes to the lake does this too. Until then, commands that only read it
    fail. Stored results stay, and an interrupted upgrade can be run again. A fault of the earlier
    release is repaired, or else becomes a doubt.

    [bold]Examples[/bold]

    clwl upgrade --lake build/lake --dry-run

    clwl upgrade --catalog main.mq
    """
    return execute(common, options, run, show)
