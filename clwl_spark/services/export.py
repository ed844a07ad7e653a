"""Export a snapshot as MQSC, which MQ and `clwl ingest` can read."""

from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any, Final

import structlog

from clwl_spark.errors import UsageError
from clwl_spark.services.context import Context, TableAccess
from clwl_spark.snapshots import export as snapshots
from clwl_spark.snapshots.comparison import WRITABLE
from clwl_spark.tables import SNAPSHOTS

FOOTPRINT: Final = TableAccess(WRITABLE, needs=SNAPSHOTS.name)


@dataclass(frozen=True, slots=True)
class ExportOptions:
    """The options of `clwl export`. Without `out`, the MQSC is returned instead of written."""

    snapshot: str
    out: Path | None = None
    qmgr: str | None = None
    format: str = "mqsc"

    def __post_init__(self) -> None:
        if self.format != "mqsc":
            raise UsageError(f"--format {self.format} is not supported; use mqsc")


@dataclass(frozen=True, slots=True)
class ExportResult:
    """The files or texts of an export, and the rows that MQSC cannot express."""

    snapshot_id: str
    format: str
    summary: snapshots.ExportSummary

    def to_json(self) -> dict[str, Any]:
        """Return the document of `clwl export --json`."""
        return {
            "snapshot_id": self.snapshot_id,
            "format": self.format,
            "files": [str(path) for path in self.summary.files],
            "rows": self.summary.rows,
            "left_out": [asdict(omission) for omission in self.summary.left_out],
        }


def export(context: Context, options: ExportOptions) -> ExportResult:
    """Export the snapshot, or one of its queue managers."""
    summary = snapshots.export(context.source, options.snapshot, options.qmgr, options.out)
    result = ExportResult(options.snapshot, options.format, summary)
    logged = result.to_json() | {"left_out": len(summary.left_out)}
    structlog.get_logger().info("exported", **logged)
    return result
