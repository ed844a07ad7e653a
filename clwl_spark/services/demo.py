"""Build a small cluster, route a day of its traffic, and check a change that has a mistake."""

import time
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any, Final

from pyspark.sql import functions as F

from clwl_spark.analyses.explain.explain import ExplainRequest, Explanation, explain
from clwl_spark.checks.gates.results import Severity, ValidationReport, Verdict
from clwl_spark.checks.gates.validate import validate_snapshot
from clwl_spark.errors import LakeStateError
from clwl_spark.mq.vocabulary import SnapshotStatus
from clwl_spark.pipeline.ledger.run_record import RunSummary
from clwl_spark.pipeline.snapshots.ingest import IngestOptions, IngestSummary, ingest
from clwl_spark.pipeline.snapshots.listing import unchecked_snapshots
from clwl_spark.services.context import Context, TableAccess
from clwl_spark.services.report import ReportOptions, report
from clwl_spark.services.route import route
from clwl_spark.services.traffic import WholePaths
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.store.lake import Lake
from clwl_spark.store.protocol import Transaction
from clwl_spark.tables import MESSAGES, SNAPSHOTS
from clwl_spark.tables import columns as c
from clwl_spark.traffic.samples import sample_messages, samples_folder

FOOTPRINT: Final = TableAccess(reads=(), routes=True)
PUTTER: Final = "SHOP1"
QUEUE: Final = "PARCEL.IN"
NIGHT: Final = "night"
NIGHT_SCRIPT: Final = "night.mqsc"
NIGHT_QMGR: Final = "SHOP3"
SNAPSHOT: Final = "demo"

_NEXT_DAY: Final = "next-day"
_VALID_FROM: Final = datetime(2026, 9, 14, 6, tzinfo=UTC)
_NIGHT_FROM: Final = datetime(2026, 9, 14, 22, tzinfo=UTC)
"""After the first day's last message."""
_STATE_PARTITIONS: Final = 2
"""Nine queue managers need no more, and fewer partitions finish sooner."""


@dataclass(frozen=True, slots=True)
class DemoResult:
    """The result of each step of the demo.

    Attributes:
        lake: where the lake is.
        ingest: the first snapshot.
        route: the routing run.
        explain: why a put to `QUEUE` on `PUTTER` goes where it does.
        night: the gates' results for the faulty change; None if an earlier demo quarantined it.
        report: the HTML report; None if the lake is not a local folder.
        seconds: how long it took.
        traffic: the report's verdict and counts; None if there is no report.
    """

    lake: str
    ingest: IngestSummary
    route: RunSummary
    explain: Explanation
    night: ValidationReport | None
    report: Path | None
    seconds: float
    traffic: WholePaths | None = None

    @property
    def night_errors(self) -> ValidationReport | None:
        """Only the results that quarantined the faulty change."""
        if self.night is None:
            return None
        return replace(self.night, results=tuple(self.night.having(Verdict.FAILED, Severity.ERROR)))

    def to_json(self) -> dict[str, Any]:
        """Return the document of `clwl demo --json`."""
        errors = self.night_errors
        return {
            "lake": self.lake,
            "ingest": self.ingest.to_json(),
            "route": self.route.to_json(),
            "explain": self.explain.to_json(),
            "night": {
                "snapshot_id": NIGHT,
                "status": SnapshotStatus.QUARANTINED.value,
                "used": errors.used if errors else None,
                "failed": [x.to_json() for x in errors.results] if errors else [],
            },
            "report": None if self.report is None else str(self.report),
            "seconds": self.seconds,
        }


def demo(context: Context, *, two_days: bool = False) -> DemoResult:
    """Run the demo. Running it again on the same lake adds nothing.

    Args:
        context: a new lake, or one that the demo created.
        two_days: change a channel weight overnight, and put the same messages again.

    Raises:
        LakeStateError: the lake has other snapshots than the demo's.
    """
    started, lake, progress = time.monotonic(), context.lake, context.progress
    samples = samples_folder()
    _check_is_demo(lake)
    progress("ingest", 0, 1)
    ingested = ingest(lake, [samples / "topology"], SNAPSHOT, IngestOptions(_VALID_FROM))
    progress("ingest", 1, 1)
    _put(lake, samples / "messages.csv", day=0)
    if two_days:
        next_day = IngestOptions(_VALID_FROM + timedelta(days=1), base=SNAPSHOT)
        ingest(lake, [samples / "change" / f"{_NEXT_DAY}.mqsc"], _NEXT_DAY, next_day)
        _put(lake, samples / "messages.csv", day=1)
    for name in unchecked_snapshots(lake):
        validate_snapshot(lake, name)
    settings = context.settings.model_copy(update={"state_partitions": _STATE_PARTITIONS})
    routed = route(replace(context, settings=settings))
    progress("gates", 0, 1)
    night = _check_night(lake, samples / "change" / NIGHT_SCRIPT)
    progress("gates", 1, 1)
    progress("report", 0, 1)
    is_local = not lake.in_catalog and Path(lake.root).is_dir()
    page = report(context, ReportOptions(Path(f"{lake.root}-report"))) if is_local else None
    file, traffic = (page.file, page.traffic) if page else (None, None)
    progress("report", 1, 1)
    explanation = explain(lake, ExplainRequest(qmgr=PUTTER, object_name=QUEUE))
    seconds = round(time.monotonic() - started, 3)
    return DemoResult(
        lake.root, ingested, routed.summary, explanation, night, file, seconds, traffic
    )


def _check_is_demo(lake: Lake) -> None:
    snapshots = lake.read_or_empty(SNAPSHOTS.name)
    if not snapshots.where(~F.col(c.SNAPSHOT_ID).isin(SNAPSHOT, NIGHT, _NEXT_DAY)).isEmpty():
        raise LakeStateError(
            f"lake {lake.root} contains data that was not created by the demo, and the demo will "
            "not overwrite it. Specify a new folder with --lake"
        )


def _put(lake: Lake, path: Path, day: int) -> None:
    """Append one day's sample messages, once per lake."""
    lake.create([MESSAGES])
    frame = frame_from_rows(lake.spark, sample_messages(path, day), MESSAGES.schema)
    lake.append(MESSAGES.name, frame, Transaction("clwl-demo", 1 + day))


def _check_night(lake: Lake, script: Path) -> ValidationReport | None:
    """Ingest and validate the faulty change, unless it is already quarantined."""
    statuses = {x.snapshot_id: x.status for x in snapshot_catalog(lake).ordered}
    if statuses.get(NIGHT) == SnapshotStatus.QUARANTINED.value:
        return None
    ingest(lake, [script], NIGHT, IngestOptions(_NIGHT_FROM, NIGHT_QMGR, SNAPSHOT))
    return validate_snapshot(lake, NIGHT)
