"""The holes where a table's local times do not show when it changed. Source: SEMANTICS S10."""

from collections.abc import Iterator

from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.coverage.periods import Hole, HoleKind, SourceKind, SourcePeriod
from clwl_spark.lakehouse.stored_snapshots.repeats import read_repeats
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.table_history import uncertain_period
from clwl_spark.snapshots.table_source import column_tuples
from clwl_spark.tables import STATUS_TABLES, TABLE_CAPTURES
from clwl_spark.tables import columns as c

_REMEDY = (
    "Give those rows their offset, or export them in UTC, and run the job again. If it then lists "
    "a snapshot whose time the table lacks, drop that"
)


def repeated_hour_holes(context: Context) -> Iterator[SourcePeriod]:
    """Yield a hole for each table that changes in an hour that repeats as the clocks go back."""
    lake = context.lake
    names = [c.SNAPSHOT_ID, c.TABLE, "fingerprint"]
    rows = column_tuples(lake.in_memory(TABLE_CAPTURES.name, names=names), *names)
    in_use = {head.snapshot_id for head in snapshot_catalog(lake, or_empty=True).valid}
    captures = {(table, fingerprint) for name, table, fingerprint in rows if name in in_use}
    captures |= {
        (row[c.TABLE], row["fingerprint"])
        for repeat in read_repeats(lake)
        for row in repeat.records
    }
    changes = {(table, uncertain_period(fingerprint)) for table, fingerprint in captures}
    for table, period in changes:
        if period is None:
            continue
        kind = SourceKind.STATUS if table in STATUS_TABLES else SourceKind.DEFINITIONS
        reason = f"table '{table}' changes at a local time that occurs twice as the clocks go back"
        yield SourcePeriod(kind, "", *period, Hole(HoleKind.CAPTURE_GAP, reason, _REMEDY, table))
