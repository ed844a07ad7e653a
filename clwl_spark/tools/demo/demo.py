"""Fill a lake with the sample cluster, a day of its traffic, and a change that has a mistake."""

from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Final

from pyspark.sql import Column
from pyspark.sql import functions as F

from clwl_spark.errors import LakeStateError
from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.derived import route_with_hops
from clwl_spark.lakehouse.ingest.ingest import IngestSettings, IngestSummary, ingest
from clwl_spark.lakehouse.load.samples import sample_messages, samples_folder
from clwl_spark.lakehouse.runs.run_record import RunSummary
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.protocol import Transaction
from clwl_spark.lakehouse.stored_snapshots.listing import unchecked_snapshots
from clwl_spark.lakehouse.validate.results import ValidationReport
from clwl_spark.lakehouse.validate.validate import validate_snapshot
from clwl_spark.mq.vocabulary import DAILY_HOPS, SnapshotStatus
from clwl_spark.routing.options import route_options
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.tables import MESSAGES, SNAPSHOTS
from clwl_spark.tables import columns as c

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


def build_demo_lake(
    context: Context, *, two_days: bool = False
) -> tuple[IngestSummary, RunSummary, ValidationReport | None]:
    """Ingest and route the sample cluster's traffic, then validate a faulty MQSC change.

    Returns the results of these three steps. Running it again on the same lake adds nothing. With
    `two_days`, a channel weight changes overnight and the same messages are put again.

    Raises:
        LakeStateError: the lake has other snapshots than the demo's.
    """
    lake = context.lake
    progress = context.progress
    samples = samples_folder()
    check_is_demo(lake, F.col(c.SNAPSHOT_ID).isin(SNAPSHOT, NIGHT, _NEXT_DAY))
    progress("ingest", 0, 1)
    ingested = ingest(lake, [samples / "topology"], SNAPSHOT, IngestSettings(_VALID_FROM))
    progress("ingest", 1, 1)
    _append_messages(lake, samples / "messages.csv", day=0)
    if two_days:
        next_day = IngestSettings(_VALID_FROM + timedelta(days=1), base=SNAPSHOT)
        ingest(lake, [samples / "change" / f"{_NEXT_DAY}.mqsc"], _NEXT_DAY, next_day)
        _append_messages(lake, samples / "messages.csv", day=1)
    for name in unchecked_snapshots(lake):
        validate_snapshot(lake, name)
    routed = route_samples(context)
    progress("gates", 0, 1)
    night = _check_night(lake, samples / "change" / NIGHT_SCRIPT)
    progress("gates", 1, 1)
    return ingested, routed, night


def route_samples(context: Context) -> RunSummary:
    """Follow the lake's new messages to their ends."""
    settings = context.settings.model_copy(update={"state_partitions": _STATE_PARTITIONS})
    # Some sample puts are invalid on purpose, so the warnings of `clwl route` are not wanted.
    return route_with_hops(context.lake, route_options(settings), DAILY_HOPS, context.progress)


def check_is_demo(lake: Lake, is_own: Column) -> None:
    """Raise `LakeStateError` if the lake has other data, which the demo must not overwrite.

    `is_own` is a filter on the table `snapshots` that is true for the demo's snapshots.
    """
    snapshots = lake.read_or_empty(SNAPSHOTS.name)
    if not snapshots.where(~is_own).isEmpty():
        raise LakeStateError(
            f"lake {lake.root} contains data that was not created by the demo, and the demo will "
            "not overwrite it. Specify a new folder with --lake"
        )


def _append_messages(lake: Lake, path: Path, day: int) -> None:
    """Append one day's sample messages, once per lake."""
    lake.create([MESSAGES])
    frame = frame_from_rows(lake.spark, sample_messages(path, day), MESSAGES.schema)
    # Delta skips a transaction whose number it has already committed.
    lake.append(MESSAGES.name, frame, Transaction("clwl-demo", 1 + day))


def _check_night(lake: Lake, script: Path) -> ValidationReport | None:
    """Ingest and validate the demo's faulty overnight MQSC; None if already quarantined."""
    statuses = {head.snapshot_id: head.status for head in snapshot_catalog(lake).ordered}
    if statuses.get(NIGHT) == SnapshotStatus.QUARANTINED.value:
        return None
    ingest(lake, [script], NIGHT, IngestSettings(_NIGHT_FROM, NIGHT_QMGR, SNAPSHOT))
    return validate_snapshot(lake, NIGHT)
