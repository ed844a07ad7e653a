"""The step `ingest`: store MQ configuration files as a snapshot."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from typing import Final

import structlog

from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.derived import apply_events
from clwl_spark.lakehouse.ingest.earlier_puts import drop_outdated_copy
from clwl_spark.lakehouse.ingest.gaps import GapPolicy
from clwl_spark.lakehouse.ingest.ingest import IngestSettings, IngestSummary, ingest
from clwl_spark.lakehouse.ingest.later_captures import renew_kept_statuses
from clwl_spark.lakehouse.ingest.redating import Misdated, find_misdated
from clwl_spark.lakehouse.ingest.stored_status import KeptStatus, find_lost_status
from clwl_spark.lakehouse.ingest.whole_capture import ingest_capture
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.snapshots.archive.selection import newest_sources
from clwl_spark.snapshots.input_files import Sources
from clwl_spark.snapshots.store_copies import local_copies
from clwl_spark.spark.filesystem.locations import Location

KEPT_STATUS: Final = "a capture's files have lost DISPLAY output, so"
"""The start of the note about that."""


@dataclass(frozen=True, slots=True)
class Captures:
    """The files with the whole MQ configuration, of one day or of many.

    Attributes:
        snapshot: the newest capture's name; None = its time and a hash of its content.
        accept: the queue managers whose files are taken as they are.
        retire: the queue managers that no longer exist.
        may_be_empty: files without any configuration create no snapshot, instead of an error.
    """

    paths: Sequence[Location]
    settings: IngestSettings
    snapshot: str | None = None
    accept: Collection[str] = ()
    retire: Collection[str] = ()
    may_be_empty: bool = False


def merge_files(
    context: Context, locations: Sequence[Location], snapshot: str, settings: IngestSettings
) -> IngestSummary:
    """Store exactly what some files define, on top of the snapshot's own content or its base."""
    with local_copies(locations) as copies:
        sources = newest_sources(settings.find_sources(copies.paths))
        return ingest_sources(context, sources, snapshot, settings, policy=None)


def ingest_sources(
    context: Context,
    sources: Sources,
    snapshot: str,
    settings: IngestSettings,
    policy: GapPolicy | None,
) -> IngestSummary:
    """Store local files that are already chosen as a snapshot, and apply the events after it.

    `policy` is given if the files are the whole estate, so that missing dumps are to be found.
    """
    lake = context.lake
    if policy:
        summary = _ingest_whole_capture(context, sources, snapshot, settings, policy)
    else:
        summary = ingest(lake, sources, snapshot, settings, context.progress)
    if summary.written:
        policy = policy or GapPolicy.of(context.settings, (), ())
        renew_kept_statuses(lake, policy, summary.snapshot_id)
        # Puts before the first capture are served by a copy of it, which may be outdated now.
        drop_outdated_copy(lake)
        apply_events(lake)
    structlog.get_logger().info(
        "ingested", snapshot_id=summary.snapshot_id, rejects=len(summary.rejects)
    )
    return summary


def _ingest_whole_capture(
    context: Context,
    sources: Sources,
    snapshot: str,
    settings: IngestSettings,
    policy: GapPolicy,
) -> IngestSummary:
    """Store a capture of the whole estate, and drop its earlier snapshots that have a wrong start.

    A snapshot is *misdated* if it is from these very files, but was read in another time zone. An
    earlier snapshot may have DISPLAY output that has since been overwritten in the files. That
    output is carried over into the new one.
    """
    lake = context.lake
    zone = settings.zone if settings.from_capture else None
    misdated = find_misdated(lake, sources, zone) if zone else []
    # The user's --accept and --retire would otherwise be lost with the dropped snapshots.
    for capture in misdated:
        policy = replace(policy, remembered=policy.remembered | capture.decisions)
    kept_status = _status_to_keep(lake, sources, settings, misdated)
    if kept_status is None:
        for capture in misdated:
            capture.drop(lake)
        return ingest_capture(lake, sources, snapshot, settings, policy, context.progress)

    # Store first, so that a kill cannot lose the only copy of that status.
    settings = replace(settings, kept_status=kept_status)
    summary = ingest_capture(lake, sources, snapshot, settings, policy, context.progress)
    for capture in misdated:
        # Do not drop the snapshot that was just stored, if it has one of the old names.
        if summary.written and summary.snapshot_id not in capture.names:
            capture.drop(lake)
    note = f"{KEPT_STATUS} it keeps that of snapshot {kept_status.snapshot_id}"
    return replace(summary, notes=(*summary.notes, note))


def _status_to_keep(
    lake: Lake, sources: Sources, settings: IngestSettings, misdated: Sequence[Misdated]
) -> KeptStatus | None:
    """Return the DISPLAY output that only the capture's earlier snapshot still has; None if none.

    That snapshot is the last of the `misdated` ones, which were read in another time zone, or else
    `settings.stored_as`.
    """
    # To keep its status, a misdated snapshot is dropped only after the new one is stored. That is
    # not possible if the user has named the snapshot, because the name must be free first.
    is_renamed = bool(misdated) and settings.is_named_by_content
    earlier_snapshot = misdated[-1].head if is_renamed else settings.stored_as
    return find_lost_status(lake, earlier_snapshot, sources) if earlier_snapshot else None
