"""Compact a lake's tables and delete the files that they no longer need."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Any, Final

import structlog

from clwl_spark.pipeline.maintenance import compaction
from clwl_spark.pipeline.maintenance.compaction import Upkeep, read_keep
from clwl_spark.pipeline.maintenance.deletion import expire, read_expiry
from clwl_spark.services.context import Context, TableAccess
from clwl_spark.tables import SNAPSHOTS
from clwl_spark.tables.timestamps import moment_text

FOOTPRINT: Final = TableAccess(reads=(), needs=SNAPSHOTS.name)


@dataclass(frozen=True, slots=True)
class MaintainOptions:
    """The options of `clwl maintain`."""

    keep: str = "7d"
    dry_run: bool = False
    expire_before: str | None = None

    def __post_init__(self) -> None:
        read_keep(self.keep)
        if self.expire_before is not None:
            read_expiry(self.expire_before)

    def footprint(self) -> TableAccess:
        """The tables that are used."""
        return FOOTPRINT if self.expire_before is None else replace(FOOTPRINT, scans_messages=True)


@dataclass(frozen=True, slots=True)
class MaintainResult:
    """What was done to each table, or what would be in a dry run."""

    lake: str
    keep: str
    dry_run: bool
    upkeep: Upkeep
    expired_before: datetime | None = None
    expired: Mapping[str, int] = field(default_factory=dict)

    def to_json(self) -> dict[str, Any]:
        """Return the document of `clwl maintain --json`."""
        head = {"lake": self.lake, "keep": self.keep, "dry_run": self.dry_run}
        if self.expired_before is not None:
            head["expired"] = {"before": moment_text(self.expired_before), "rows": {**self.expired}}
        return {**head, **self.upkeep.to_json()}


def maintain(context: Context, options: MaintainOptions = MaintainOptions()) -> MaintainResult:
    """Maintain all tables, keeping their history for the period `keep`."""
    lake, keep, dry_run = context.lake, options.keep, options.dry_run
    before = None if options.expire_before is None else read_expiry(options.expire_before)
    expired = {} if before is None else expire(lake, before, dry_run=dry_run)
    done = compaction.maintain(lake, read_keep(keep), dry_run=dry_run, on_progress=context.progress)
    structlog.get_logger().info(
        "maintained", lake=lake.root, keep=keep, dry_run=dry_run, bytes_freed=done.bytes_freed
    )
    return MaintainResult(lake.root, keep, dry_run, done, before, expired)
