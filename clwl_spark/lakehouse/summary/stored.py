"""Keep the tables behind the views `doubts` and `coverage` current, for readers that have only SQL.

There are two groups of doubts. Those of LAKE_FINDERS are cheap, and are found again for all time
whenever doubts are stored. Those of PERIOD_FINDERS are found only for one period, so the stored
ones of other periods have to be kept.
"""

from collections.abc import Iterable, Sequence
from dataclasses import asdict
from datetime import UTC, datetime

import pyarrow as pa
from pyspark.sql import DataFrame, SparkSession

from clwl_spark.lakehouse.coverage.periods import SourcePeriod
from clwl_spark.lakehouse.runs.horizon import horizon
from clwl_spark.lakehouse.runs.stated_handles import are_handles_stated
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.summary.doubt import Doubt, DoubtKind, of_kind
from clwl_spark.lakehouse.summary.inquiry import Inquiry
from clwl_spark.lakehouse.summary.missing_puts import check_volumes
from clwl_spark.lakehouse.summary.reading import LAKE_FINDERS, PERIOD_FINDERS, find_doubts
from clwl_spark.lakehouse.summary.unplaced import CHANGE_DOUBTS
from clwl_spark.spark.frames import frame_from_arrow
from clwl_spark.tables import STORED_COVERAGE, STORED_DOUBTS
from clwl_spark.tables.account import FOUND_AT
from clwl_spark.time_options import TimeSpan


def stored_doubts(lake: Lake) -> dict[Doubt, datetime]:
    """Return the stored doubts about a lake's period, each with the time when it was found."""
    doubts = {}
    for row in lake.in_memory(STORED_DOUBTS.name).to_pylist():
        doubt = Doubt.from_row(row)
        if doubt.span.overlaps(lake.span):
            doubts[doubt] = row[FOUND_AT]
    return doubts


def store_doubts(
    inquiry: Inquiry, new_doubts: Sequence[Doubt], changed: TimeSpan | None = None
) -> dict[Doubt, datetime]:
    """Store the doubts that an inquiry has found, and delete those whose cause has ended.

    Args:
        new_doubts: the doubts that the inquiry has found about its own period.
        changed: another period, whose doubts about changed definitions are found again too.

    Returns:
        All of the lake's doubts, each with the time when it was first found.
    """
    lake = inquiry.whole_lake
    stored = stored_doubts(lake)
    doubts = _all_doubts(inquiry, stored, new_doubts, changed)
    # Without any doubts, the horizon need not be read. Of several with one key, the last is kept.
    retained = TimeSpan(horizon(lake) if doubts else None)
    by_key = {doubt.key: doubt for doubt in doubts if doubt.span.overlaps(retained)}
    now = datetime.now(UTC)
    first_found = {doubt.key: found_at for doubt, found_at in stored.items()}
    current = {doubt: first_found.get(key, now) for key, doubt in by_key.items()}
    if current != stored:
        rows = [asdict(doubt) | {FOUND_AT: found_at} for doubt, found_at in current.items()]
        table = pa.Table.from_pylist(rows, lake.arrow_schema(STORED_DOUBTS.name))
        lake.overwrite(STORED_DOUBTS.name, table)
    store_coverage(lake, inquiry.coverage)
    return current


def store_coverage(lake: Lake, periods: Sequence[SourcePeriod]) -> None:
    """Replace the rows behind the view `coverage`."""
    rows = [period.to_row() for period in periods]
    table = pa.Table.from_pylist(rows, lake.arrow_schema(STORED_COVERAGE.name))
    lake.overwrite(STORED_COVERAGE.name, table)


def _all_doubts(
    inquiry: Inquiry, stored: Iterable[Doubt], new_doubts: Sequence[Doubt], changed: TimeSpan | None
) -> list[Doubt]:
    """Return the complete list of doubts to store after an inquiry.

    It has the `stored` doubts that the inquiry could not check, its `new_doubts` about its own
    period, and the cheap kinds, found again for all time. If `changed` is a period, its doubts
    about changed definitions are found again too.
    """
    unchecked = [doubt for doubt in stored if _was_not_checked(doubt, inquiry)]
    if changed:
        unchecked = [
            doubt
            for doubt in unchecked
            if doubt.kind not in CHANGE_DOUBTS or not doubt.span.overlaps(changed)
        ]
        of_period = Inquiry(inquiry.context.for_all_time().during(changed))
        unchecked += find_doubts(of_period, CHANGE_DOUBTS, is_stored=True)
    period_doubts = of_kind(new_doubts, *PERIOD_FINDERS)
    # This inquiry has no period. It reuses the volume check, which would need weeks of counts.
    all_time = Inquiry(
        inquiry.context.for_all_time(),
        inquiry.runs,
        volume_doubts=inquiry.volume_doubts,
        known_coverage=inquiry.coverage,
    )
    return [*unchecked, *period_doubts, *find_doubts(all_time, LAKE_FINDERS, is_stored=True)]


def _was_not_checked(doubt: Doubt, inquiry: Inquiry) -> bool:
    """Return whether a stored doubt can still hold even if the inquiry did not find it."""
    # The other kinds are always found again for all time.
    if doubt.kind not in PERIOD_FINDERS:
        return False
    # The statement settles these for all time.
    if doubt.kind == DoubtKind.UNSTATED_HANDLES and are_handles_stated(inquiry.lake):
        return False
    # An inquiry about some runs ignores other runs' puts. Any other covers its own period, so it
    # has checked a doubt only if the doubt lies completely within that.
    return inquiry.only_runs or (doubt.span & inquiry.span) != doubt.span


def refresh_doubts(inquiry: Inquiry) -> dict[Doubt, datetime]:
    """Find the doubts about a period, and pass them to `store_doubts`."""
    # Without this, the doubts about missing puts would only be copied from the stored ones.
    inquiry = check_volumes(inquiry)
    # With `is_stored`, a check that fails raises its error, and so erases no stored doubt.
    doubts = find_doubts(inquiry, is_stored=True)
    return store_doubts(inquiry, doubts)


def doubts_frame(spark: SparkSession, doubts: Sequence[Doubt]) -> DataFrame:
    """Return some doubts as rows of the view `doubts`."""
    schema = STORED_DOUBTS.arrow([name for name in STORED_DOUBTS.names if name != FOUND_AT])
    return frame_from_arrow(spark, pa.Table.from_pylist([*map(asdict, doubts)], schema))
