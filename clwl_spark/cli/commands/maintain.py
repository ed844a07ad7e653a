"""`clwl maintain`: compact a lake's tables, and delete the files that they no longer need."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import TYPE_CHECKING, Any

from clwl_spark.cli.base.options import Options, TableAccess, TextParts, flag, switch
from clwl_spark.cli.base.runner import Common, execute

if TYPE_CHECKING:
    from clwl_spark.lakehouse.context import Context
    from clwl_spark.lakehouse.maintenance.compaction import Upkeep


@dataclass(frozen=True)
class MaintainOptions(Options):
    keep: str = flag(
        "--keep 7d",
        "How long to keep data files that only old Delta table versions use, as in VACUUM, such "
        "as 7d or 12h. At least 1h.",
        default="7d",
    )
    dry_run: bool = switch("--dry-run", "Show what would be done, without changing anything.")
    expire_before: str | None = flag(
        "--expire-before DATE",
        "Delete the messages put before this date, with their results and rejects. An age such "
        "as 90d also works. By default no rows are deleted.",
    )

    def __post_init__(self) -> None:
        from clwl_spark.lakehouse.maintenance.compaction import parse_keep
        from clwl_spark.lakehouse.maintenance.expiry import parse_expiry

        parse_keep(self.keep)
        if self.expire_before is not None:
            parse_expiry(self.expire_before)

    def table_access(self) -> TableAccess:
        from clwl_spark.tables import LAKE_PROPERTIES

        expires = self.expire_before is not None
        writes = () if self.dry_run else (LAKE_PROPERTIES.name,)
        return replace(super().table_access(), reads=(), writes=writes, scans_messages=expires)


@dataclass(frozen=True, slots=True)
class MaintainResult:
    """What was done to each table, or what would be in a dry run."""

    lake: str
    keep: str
    dry_run: bool
    upkeep: Upkeep
    expired_before: datetime | None = None
    expired: Mapping[str, int] = field(default_factory=dict)
    removed_tables: Sequence[str] = ()

    def to_json(self) -> dict[str, Any]:
        from clwl_spark.tables.timestamps import format_timestamp

        head = {"lake": self.lake, "keep": self.keep, "dry_run": self.dry_run}
        if self.expired_before is not None:
            head["expired"] = {
                "before": format_timestamp(self.expired_before),
                "rows": {**self.expired},
            }
        return {**head, **self.upkeep.to_json(), "removed_tables": list(self.removed_tables)}


def run(context: Context, options: MaintainOptions) -> MaintainResult:
    """Compact and vacuum the lake's Delta tables, after deleting rows before --expire-before."""
    import structlog

    from clwl_spark.lakehouse.derived import refresh_endings
    from clwl_spark.lakehouse.maintenance import compaction
    from clwl_spark.lakehouse.maintenance.compaction import parse_keep
    from clwl_spark.lakehouse.maintenance.expiry import expire, parse_expiry
    from clwl_spark.lakehouse.migrations.replaced import remove_replaced
    from clwl_spark.lakehouse.store.ownership import require_own
    from clwl_spark.lakehouse.time_zone import CallZones
    from clwl_spark.tables import DELTA_TABLES

    lake, keep, dry_run = context.lake, options.keep, options.dry_run
    zones = CallZones.of(context)
    zone = zones.of_dates
    before = None if options.expire_before is None else parse_expiry(options.expire_before, zone)
    require_own(lake, DELTA_TABLES)
    if not dry_run:
        zones.remember(lake)
    expired = {} if before is None else expire(lake, before, dry_run=dry_run)
    if not dry_run:
        refresh_endings(lake, context.settings.exit)
    removed = remove_replaced(lake, dry_run=dry_run)
    done = compaction.maintain(
        lake, parse_keep(keep), dry_run=dry_run, on_progress=context.progress
    )
    structlog.get_logger().info(
        "maintained", lake=lake.root, keep=keep, dry_run=dry_run, bytes_freed=done.bytes_freed
    )
    return MaintainResult(lake.root, keep, dry_run, done, before, expired, removed)


def show(_context: Context, _options: MaintainOptions, result: MaintainResult) -> TextParts:
    from clwl_spark.cli.screen.lake import maintenance_notes, maintenance_table

    would_be = "would be " if result.dry_run else ""
    if result.expired_before is not None:
        counts = ", ".join(f"{count:,} from {table}" for table, count in result.expired.items())
        yield f"Rows before {result.expired_before:%Y-%m-%d} {would_be}deleted: {counts or 'none'}"
    if result.removed_tables:
        names = ", ".join(result.removed_tables)
        yield f"Tables that an upgrade replaced, {would_be}removed: {names}"
    yield maintenance_table(result.upkeep, dry_run=result.dry_run)
    yield from maintenance_notes(result.upkeep)


def main(common: Common, options: MaintainOptions) -> int:
    """Compact small files and delete the files that the lake no longer needs.

    Deletes data files that only versions older than --keep use, files left by killed writers, old
    Delta log entries and old routing checkpoints. Time travel still works as far back as --keep.
    It also removes the tables that `clwl upgrade` has replaced. No rows change unless you use
    --expire-before.

    You can run this while routing. It skips messages that are not routed yet, and the tables of a
    run in progress.

    [bold]Examples[/bold]

    clwl maintain --lake build/lake --dry-run

    clwl maintain --lake build/lake --keep 30d

    clwl maintain --lake build/lake --expire-before 90d --dry-run
    """
    return execute(common, options, run, show, progress="maintain")
