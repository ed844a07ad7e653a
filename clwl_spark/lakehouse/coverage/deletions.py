"""The holes where a history of versions may lack deletions. Source: SEMANTICS S10."""

from collections.abc import Iterator
from datetime import timedelta
from typing import Final

from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.coverage.captures import valid_captures
from clwl_spark.lakehouse.coverage.periods import Hole, HoleKind, SourceKind, SourcePeriod
from clwl_spark.lakehouse.ingest.table_captures import unconfirmed_tables

_TRUSTED: Final = timedelta(days=3)
"""A new version shows that its object exists, for as long as a daily export does."""
_REMEDY: Final = (
    "Make the history record deletions: set hard_deletes in dbt, or invalidate_hard_deletes in "
    "SQLMesh. Once it records them, add `--set history_records_deletions=true` to every job"
)


def deletion_holes(context: Context) -> Iterator[SourcePeriod]:
    """Yield a hole for each table whose current rows may be those of deleted objects."""
    latest = [capture.snapshot_id for capture in valid_captures(context.lake)[-1:]]
    for table, since in unconfirmed_tables(context.lake, latest):
        reason = (
            f"table '{table}' has never shown a deletion, so deleted objects may still have rows"
        )
        hole = Hole(HoleKind.CAPTURE_GAP, reason, _REMEDY, table)
        yield SourcePeriod(SourceKind.DEFINITIONS, "", since + _TRUSTED, None, hole)
