"""`clwl export`: a snapshot as MQSC, which MQ and `clwl ingest` can read."""

from __future__ import annotations

import sys
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

from clwl_spark.cli.base.options import REQUIRED, Options, TableAccess, flag
from clwl_spark.cli.base.runner import Common, open_lake
from clwl_spark.errors import UsageError

if TYPE_CHECKING:
    from clwl_spark.lakehouse.context import Context
    from clwl_spark.snapshots.export import ExportSummary


@dataclass(frozen=True)
class ExportOptions(Options):
    """Without `out`, the MQSC is returned instead of written."""

    snapshot: str = flag(
        "--snapshot ID",
        "Name of the snapshot (stored cluster configuration) to export.",
        default=REQUIRED,
    )
    out: Path | None = flag(
        "--out DIR",
        "Folder to write to, one file per queue manager. Use - for standard output.",
        default=REQUIRED,
        kind=Path,
    )
    qmgr: str | None = flag(
        "--qmgr QM",
        "Export only this queue manager's own definitions and the cluster objects that it knows "
        "about.",
    )

    def table_access(self) -> TableAccess:
        from clwl_spark.snapshots.comparison import WRITABLE

        return replace(super().table_access(), reads=WRITABLE)


@dataclass(frozen=True, slots=True)
class ExportResult:
    """The files or texts of an export, and the rows that MQSC cannot express."""

    snapshot_id: str
    summary: ExportSummary

    def to_json(self) -> dict[str, Any]:
        return {
            "snapshot_id": self.snapshot_id,
            "files": [str(path) for path in self.summary.files],
            "rows": self.summary.rows,
            "left_out": [asdict(omission) for omission in self.summary.left_out],
        }


def run(context: Context, options: ExportOptions) -> ExportResult:
    """Export a snapshot, or one of its queue managers, as MQSC files or, without `out`, text."""
    import structlog

    from clwl_spark.snapshots.export import export_snapshot

    summary = export_snapshot(context.source, options.snapshot, options.qmgr, options.out)
    result = ExportResult(options.snapshot, summary)
    logged = result.to_json() | {"left_out": len(summary.left_out)}
    structlog.get_logger().info("exported", **logged)
    return result


def notes(result: ExportResult) -> list[str]:
    """Return a line for each row that MQSC cannot express."""
    return [f"not exported: {row}" for row in result.summary.left_out]


def main(common: Common, options: ExportOptions) -> int:
    """Export a snapshot as MQSC files that `clwl ingest` can read back.

    Writes one file per queue manager. Local objects become DEFINE commands. Channel status and the
    objects of other queue managers are written as DISPLAY output. Rows that MQSC cannot express are
    listed on standard error.

    Definitions have every captured attribute except secrets. One that is incomplete is marked and
    has no REPLACE, so running it cannot reset the attributes of an existing object.

    [bold]Examples[/bold]

    clwl export --lake build/lake --snapshot monday --out build/monday

    clwl export --lake build/lake --snapshot monday --qmgr QM1 --out -
    """
    from clwl_spark.cli.screen.snapshots import export_table

    if str(options.out) == "-":
        if common.as_json:
            raise UsageError("--out - and --json both write to standard output; remove one of them")
        # MQSC on standard output must not be mixed with anything else.
        common, options = replace(common, quiet=True), replace(options, out=None)
    with open_lake(common, options) as (context, screen):
        result = run(context, options)
        for text in result.summary.texts:
            screen.write(text)
        screen.note(*notes(result))
        screen.document(result.to_json())
        screen.show(export_table(result.to_json()))
    sys.stdout.flush()
    return 0
