"""Remove a capture that was stored in the wrong time zone, so that it can be stored again.

An *attempt* is an earlier snapshot of the same capture, which a later one with the same start has
replaced.
"""

from collections.abc import Sequence
from datetime import datetime, timedelta, tzinfo
from typing import Final, NamedTuple

from clwl_spark.lakehouse.ingest.drop import drop_snapshot
from clwl_spark.lakehouse.ingest.gaps import Decisions
from clwl_spark.lakehouse.ingest.revisions import Revisions, start_of
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.stored_snapshots.capture_log import read_log
from clwl_spark.lakehouse.stored_snapshots.capture_time import files_time
from clwl_spark.lakehouse.stored_snapshots.clocks import parse_zone
from clwl_spark.lakehouse.stored_snapshots.fact_times import FactTimes
from clwl_spark.lakehouse.stored_snapshots.listing import automatic_patches
from clwl_spark.lakehouse.stored_snapshots.repeats import find_repeat, with_repeats
from clwl_spark.snapshots.capture_files import CaptureFiles
from clwl_spark.snapshots.catalog import SnapshotHead
from clwl_spark.snapshots.input_files import Sources
from clwl_spark.tables import SNAPSHOTS
from clwl_spark.tables import columns as c

_LARGEST_ERROR: Final = timedelta(hours=26)
"""The difference between the easternmost zone and the westernmost."""


class Misdated(NamedTuple):
    """A snapshot with a wrong start.

    Attributes:
        names: the earlier attempts at its capture, and then its own name.
        decisions: the queue managers that the user had accepted or retired in them.
    """

    head: SnapshotHead
    names: Sequence[str]
    decisions: Decisions

    def drop(self, lake: Lake) -> None:
        """Drop the snapshot and its earlier attempts, so that the capture can be stored again.

        Its start cannot simply be corrected, because a snapshot must not change once it is used.
        """
        # The earlier attempts go first, or one of them would come back into force.
        for name in self.names:
            drop_snapshot(lake, name)


def find_misdated(lake: Lake, sources: Sources, zone: tzinfo) -> list[Misdated]:
    """Return the snapshots of these very files whose start was read in another zone.

    A snapshot that the user has added to or built on is left out.
    """
    captured = files_time(sources, zone) if lake.exists(SNAPSHOTS.name) else None
    # A time that the files do not state is their modification time, which no zone affects.
    if captured is None or not captured.is_stated:
        return []

    heads = with_repeats(lake)
    # The snapshots that clwl has derived from events are dropped with their base.
    patches = automatic_patches(lake)
    bases = {head.base for head in heads if head.snapshot_id not in patches}
    misdated = []
    for head in heads:
        start = start_of(head)
        may_be_zone_error = start != captured.time and abs(start - captured.time) <= _LARGEST_ERROR
        # A snapshot with a base is not a capture.
        if head.base or not (head.is_valid and may_be_zone_error):
            continue
        stored_zone = FactTimes.read(lake, head.snapshot_id).time_zone
        is_misread = stored_zone != str(zone) and _reads_as(sources, stored_zone, start)
        if not (is_misread and _has_only(lake, head.snapshot_id, sources)):
            continue

        attempts = [other.snapshot_id for other in heads if other.replaced_by == head.snapshot_id]
        names = [*attempts, head.snapshot_id]
        if bases.isdisjoint(names):
            decisions = Revisions(lake, head.snapshot_id).decisions_at(start)
            misdated.append(Misdated(head, names, decisions))
    return misdated


def _reads_as(sources: Sources, zone_name: str | None, start: datetime) -> bool:
    """Return whether the files' capture time equals `start` when they are read in a zone.

    If so, a snapshot took its start from these files, and not from an option of the user's.
    """
    zone = parse_zone(zone_name) if zone_name else None
    # The dumps may have been stored before the status files that show their UTC offsets arrived.
    readings = (files_time(sources, zone, by_offsets=by_offsets) for by_offsets in (True, False))
    return any(reading and reading.time == start for reading in readings)


def _has_only(lake: Lake, snapshot_id: str, sources: Sources) -> bool:
    """Return whether a snapshot was read from exactly these dumps, with no other files added.

    Only then can it be dropped and stored again from them without losing anything. A dump may have
    been renamed or corrected since.
    """
    repeat = find_repeat(lake, snapshot_id)
    rows = lake.rows(SNAPSHOTS.name, c.SNAPSHOT_ID, [snapshot_id])
    source = repeat.source if repeat else rows[0][c.SOURCE]
    # `source` lists the places that were ingested, separated by semicolons.
    is_extended = len(source.split("; ")) > len(sources.named.split("; "))
    # Without parsed files, `main` has only the dumps, by queue manager.
    dumps = CaptureFiles.of(sources, (), None).main
    log = read_log(lake, snapshot_id)
    is_same = all(qmgr in log and log[qmgr].is_from(dump) for qmgr, dump in dumps.items())
    return bool(dumps) and is_same and not is_extended
