"""The step `ingest` by itself: decide what the user's files are, and store them.

The files of a new snapshot are a capture of the whole estate, which is stored as in the daily job.
Files with a base are a change to it, and those for an existing snapshot are added to that. Tables
are always stored as in the daily job.
"""

from dataclasses import replace

from clwl_spark.errors import UsageError
from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.ingest.earlier_puts import record_stated_start
from clwl_spark.lakehouse.ingest.gaps import GapPolicy
from clwl_spark.lakehouse.ingest.ingest import IngestSettings, IngestSummary
from clwl_spark.lakehouse.ingest.revisions import Revisions, start_of
from clwl_spark.lakehouse.ingest.whole_capture import (
    drop_last_known,
    incomplete_captures,
    supplied_dumps,
)
from clwl_spark.lakehouse.job.archive import ingest_captures
from clwl_spark.lakehouse.job.ingest import Captures, ingest_sources, merge_files
from clwl_spark.lakehouse.job.topology import ingest_tables
from clwl_spark.lakehouse.job.topology_tables import TableOptions, find_tables
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.stored_snapshots.capture_log import read_log, write_log
from clwl_spark.lakehouse.stored_snapshots.capture_time import files_time
from clwl_spark.lakehouse.stored_snapshots.repeats import with_repeats
from clwl_spark.snapshots.archive.selection import newest_sources
from clwl_spark.snapshots.input_files import Sources
from clwl_spark.snapshots.status_tables import NOT_COMBINED
from clwl_spark.snapshots.store_copies import local_copies
from clwl_spark.tables import SNAPSHOTS
from clwl_spark.tables import columns as c


def ingest_files(context: Context, captures: Captures, options: TableOptions) -> IngestSummary:
    """Read MQSC, dumps, DISPLAY output or tables into a new snapshot, or into an existing one."""
    lake = context.lake
    settings = captures.settings
    name = captures.snapshot
    is_piped = any(str(path) == "-" for path in captures.paths)
    if not (settings.base or is_piped):
        delivery = find_tables(captures, options)
        if delivery.inputs:
            return ingest_tables(context, captures, options, delivery).summary
    if options.inputs or options.fields or options.ignore:
        raise UsageError(
            "--topology-table, --as-of, --topology-map and --ignore-columns are for a topology "
            "that consists only of tables, such as queues.csv. Leave them out for MQ's own output, "
            f"--base and standard input. {NOT_COMBINED}"
        )
    if name is None:
        if settings.base or settings.valid_from or is_piped:
            raise UsageError("--snapshot is required with --base, --valid-from or standard input")
        return _ingest_as_job(context, captures)
    if settings.base:
        return merge_files(context, captures.paths, name, settings)

    policy = GapPolicy.of(context.settings, captures.accept, captures.retire)
    revisions = Revisions(lake, name)
    with local_copies(captures.paths) as copies:
        found = settings.find_sources(copies.paths)
        if _is_addition(lake, name, found, policy):
            name = revisions.latest.snapshot_id if revisions.latest else name
            summary = _add_files(context, newest_sources(found), name, settings, policy)
        else:
            # A dump that was cut off is kept, so that it is reported as a gap.
            sources = newest_sources(found, skips_cut_dumps=False)
            settings = _with_default_start(lake, sources, settings)
            if settings.from_capture and not is_piped:
                return _ingest_as_job(context, captures)
            summary = ingest_sources(context, sources, name, settings, policy)
    if settings.valid_from:
        record_stated_start(lake, summary.snapshot_id)
    return summary


def _ingest_as_job(context: Context, captures: Captures) -> IngestSummary:
    """Store each capture in the files from its own time, as the daily job does."""
    settings = replace(captures.settings, from_capture=True)
    ingested = ingest_captures(context, replace(captures, settings=settings, may_be_empty=True))
    ingested.record()
    return ingested.summary


def _add_files(
    context: Context, sources: Sources, name: str, settings: IngestSettings, policy: GapPolicy
) -> IngestSummary:
    """Merge files into an existing snapshot. A whole dump among them closes its gap."""
    lake = context.lake
    supplied = supplied_dumps(lake, sources, name, settings, policy)
    drop_last_known(lake, name, supplied)
    summary = ingest_sources(context, sources, name, settings, policy=None)
    # The log goes last, so that a kill leaves the doubt.
    log = read_log(lake, name) | supplied
    if supplied:
        write_log(lake, name, log.values())
    return replace(summary, captures=incomplete_captures(log.values()))


def _is_addition(lake: Lake, name: str, sources: Sources, policy: GapPolicy) -> bool:
    """Return whether files are merged into an existing snapshot.

    They are not if they repair its capture, which gives a new revision. A repair decides about a
    queue manager, or repeats the command that has left a gap.
    """
    revisions = Revisions(lake, name)
    latest = revisions.latest
    stored_as = latest.snapshot_id if latest else name
    rows = lake.in_memory(SNAPSHOTS.name, c.SNAPSHOT_ID, [stored_as]).to_pylist()
    if not rows or policy.accepted or policy.retired:
        return False
    is_same_command = rows[0][c.SOURCE] == sources.named
    # A killed ingest has left a snapshot that is half written, and so has no revision.
    if latest is None and not rows[0][c.BASE]:
        return not is_same_command
    return not (is_same_command and (stored_as != name or revisions.flawed(name)))


def _with_default_start(lake: Lake, sources: Sources, settings: IngestSettings) -> IngestSettings:
    """Start a snapshot at its capture time, unless the user has specified a time.

    A design states no time, and its files may be older than the lake's snapshots. It then starts
    now, so that it is the latest one.
    """
    if settings.valid_from or settings.from_capture:
        return settings
    captured = files_time(sources, settings.zone)
    if captured and not captured.is_stated:
        heads = with_repeats(lake)
        if any(start_of(head) >= captured.time for head in heads):
            return settings
    return replace(settings, from_capture=True)
