"""The step `ingest`: store MQ configuration files as a snapshot."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace

import structlog

from clwl_spark.errors import IngestError
from clwl_spark.filesystem.locations import Location
from clwl_spark.pipeline.context import Context
from clwl_spark.pipeline.derived import Derived, Inputs, refresh
from clwl_spark.pipeline.maintenance.redating import drop_misdated
from clwl_spark.pipeline.snapshots.capture_time import capture_name
from clwl_spark.pipeline.snapshots.ingest import IngestSettings, IngestSummary, ingest
from clwl_spark.pipeline.snapshots.whole_capture import GapPolicy, ingest_capture
from clwl_spark.snapshots.input_files import find_definition_sources
from clwl_spark.snapshots.store_copies import local_copies


@dataclass(frozen=True, slots=True)
class Captures:
    """The day's files with the whole MQ configuration.

    Attributes:
        snapshot: the name that they get; None = their capture time and a hash of their content.
        accept: the queue managers whose files are taken as they are.
    """

    paths: Sequence[Location]
    settings: IngestSettings
    snapshot: str | None = None
    accept: Collection[str] = ()


def ingest_captures(context: Context, captures: Captures) -> IngestSummary:
    """Store the day's captures. A queue manager without a whole dump keeps its definitions."""
    settings = replace(captures.settings, is_named_by_content=not captures.snapshot)
    with local_copies(captures.paths) as paths:
        sources = find_definition_sources(paths, settings.observer)
        name = captures.snapshot or capture_name(sources, settings.zone)
        summary = ingest_files(
            context, paths, name, settings, keep_missing=True, accept=captures.accept
        )
    if not summary.written:
        raise IngestError(
            f"{sources.named} contains no MQ configuration. Specify dumps, MQSC or DISPLAY output, "
            "or leave out --topology to use the stored snapshots"
        )
    return summary


def ingest_files(
    context: Context,
    locations: Sequence[Location],
    snapshot: str,
    settings: IngestSettings,
    *,
    keep_missing: bool = False,
    accept: Collection[str] = (),
) -> IngestSummary:
    """Read MQSC, dumps and DISPLAY output into a snapshot, merging with what it already has."""
    lake = context.lake
    settings = replace(settings, dates_changes=context.settings.date_changes)
    with local_copies(locations) as paths:
        if keep_missing:
            accepted = set(accept)
            if settings.zone and settings.from_capture:
                sources = find_definition_sources(paths, settings.observer, settings.encoding)
                accepted |= drop_misdated(lake, sources, settings.zone)
            policy = GapPolicy(context.settings.max_dump_lag, accepted)
            summary = ingest_capture(lake, paths, snapshot, settings, policy, context.progress)
        else:
            summary = ingest(lake, paths, snapshot, settings, context.progress)
    if summary.written:
        refresh(Inputs.of(context), Derived.TIMELINES)
    structlog.get_logger().info(
        "ingested", snapshot_id=summary.snapshot_id, rejects=len(summary.rejects)
    )
    return summary
