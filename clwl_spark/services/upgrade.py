"""Add this version's columns and constraints to the tables of an older lake."""

from collections.abc import Sequence
from dataclasses import asdict, dataclass
from typing import Any, Final

import structlog

from clwl_spark.errors import MissingLakeError
from clwl_spark.pipeline.hops.migration import later_hops
from clwl_spark.pipeline.maintenance.creation import upgrade_tables
from clwl_spark.services.context import Context, TableAccess
from clwl_spark.store.lake import SchemaGap
from clwl_spark.tables import SNAPSHOTS

FOOTPRINT: Final = TableAccess(reads=(), needs=SNAPSHOTS.name)


@dataclass(frozen=True, slots=True)
class UpgradeResult:
    """The result of an upgrade.

    Attributes:
        lake: where the lake is.
        dry_run: nothing was written.
        there: the number of tables that exist.
        tables: the ones that were changed, or would be.
    """

    lake: str
    dry_run: bool
    there: int
    tables: Sequence[SchemaGap]

    def to_json(self) -> dict[str, Any]:
        """Return the document of `clwl upgrade --json`."""
        return asdict(self)


def upgrade(context: Context, *, dry_run: bool = False) -> UpgradeResult:
    """Upgrade all tables, including those of later hops.

    Raises:
        MissingLakeError: the lake has no tables.
    """
    lake = context.lake
    tables = upgrade_tables([lake, *later_hops(lake)], dry_run=dry_run)
    if not tables:
        raise MissingLakeError(SNAPSHOTS.name, f"lake {lake.root}")
    changed = [x for x in tables if x.columns or x.checks]
    structlog.get_logger().info(
        "upgraded", lake=lake.root, dry_run=dry_run, there=len(tables), changed=len(changed)
    )
    return UpgradeResult(lake.root, dry_run, len(tables), changed)
