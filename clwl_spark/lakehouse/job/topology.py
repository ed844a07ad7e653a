"""The daily job's step `ingest`: store the configuration, and confirm it after the load."""

from clwl_spark.errors import UsageError
from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.ingest.ingest import IngestSummary
from clwl_spark.lakehouse.job.archive import IngestedCaptures, ingest_captures
from clwl_spark.lakehouse.job.ingest import Captures
from clwl_spark.lakehouse.job.settings import JobSettings
from clwl_spark.lakehouse.job.topology_tables import (
    Delivery,
    TableIngest,
    TableOptions,
    find_tables,
)
from clwl_spark.lakehouse.job.validate import validate_new_snapshots
from clwl_spark.lakehouse.validate.results import ValidationReport
from clwl_spark.snapshots.status_tables import NOT_COMBINED


def ingest_topology(
    context: Context, captures: Captures, options: TableOptions
) -> IngestedCaptures:
    """Store the job's configuration, whether it is MQ's own output or tables."""
    delivery = find_tables(captures, options)
    # There are inputs only if the configuration comes as tables.
    if delivery.inputs:
        return ingest_tables(context, captures, options, delivery)
    if options.fields or options.ignore or options.valid_from:
        raise UsageError(
            "--as-of, --topology-map, --ignore-columns and --valid-from are for a topology that "
            "consists only of tables, such as queues.csv. Leave them out for MQ's own output. "
            + NOT_COMBINED
        )
    return ingest_captures(context, captures)


def ingest_tables(
    context: Context, captures: Captures, options: TableOptions, delivery: Delivery
) -> IngestedCaptures:
    summaries = TableIngest(context, captures, options).store(delivery)
    return IngestedCaptures(context.lake, summaries, None)


def confirm_topology(
    context: Context, settings: JobSettings, ingested: IngestedCaptures, gates: ValidationReport
) -> tuple[IngestSummary, ValidationReport]:
    """Record the captures as read, and return their final summary and validation.

    The gaps in the captures were filled before the gates and the puts were known. If either shows
    that this was wrong, the captures are first ingested and validated again.
    """
    if settings.captures and ingested.is_disproved():
        is_about_earlier_day = gates.subject in ingested.summary.earlier_snapshots
        ingested = ingest_topology(context, settings.captures, settings.tables)
        repeated = validate_new_snapshots(context, settings.gates, ingested.summary)
        # If an earlier day has failed its gates, the first report is kept. The second one would
        # hide that failure, because a quarantined day is not checked again.
        gates = gates if gates.failed and is_about_earlier_day else repeated
    ingested.record()
    return ingested.summary, gates
