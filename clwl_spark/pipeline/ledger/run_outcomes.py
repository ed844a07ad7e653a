"""Find the outcomes that one run wrote.

Outcomes name their run. Those of earlier releases do not, but each run appended them in one commit,
which the table's history identifies.
"""

from collections.abc import Mapping
from typing import Any, Final

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.delta.lake import Lake
from clwl_spark.delta.local_tables import new_files
from clwl_spark.delta.transactions import logged_transactions
from clwl_spark.errors import LakeStateError, UsageError
from clwl_spark.pipeline.ledger.runs import run_of_batch
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.storage.files import first_missing
from clwl_spark.tables import OUTCOMES, RUNS
from clwl_spark.tables import columns as c
from clwl_spark.tables.moments import micros
from clwl_spark.tables.require import require
from clwl_spark.tables.runs import NEWEST_PUT_TIME

_CLOCK_SKEW: Final = 60_000_000
"""Microseconds by which a store's clock may differ from the driver's."""


def outcomes_of_run(lake: Lake, run_id: str) -> DataFrame:
    """Return the rows that a run wrote to `outcomes`, unless they were restated or expired.

    Raises:
        UsageError: there is no such run.
        LakeStateError: the run is unfinished, or the table's history no longer covers it.
    """
    rows = lake.rows(RUNS.name, c.RUN_ID, [run_id])
    if not rows:
        raise UsageError(
            f"lake {lake.root} has no run {run_id!r}. Use a run_id from its runs table"
        )
    run = rows[0]
    if run["finished_at"] is None:
        raise LakeStateError(
            f"routing run {run_id} has not finished. Run `clwl route` again to complete it"
        )
    if not run["outcomes"]:
        return frame_from_rows(lake.spark, [], OUTCOMES.schema)
    if run[NEWEST_PUT_TIME] is not None:
        return lake.read(OUTCOMES.name, c.RUN_ID, [run_id])
    has_plain_files = lake.dataset(OUTCOMES.name) is not None
    frame = _from_log(lake, run) if has_plain_files else _from_history(lake, run)
    if frame is None:
        raise LakeStateError(
            f"cannot determine which rows run {run_id} wrote, because the Delta history of table "
            "outcomes no longer goes back that far. Read the whole table and filter it instead"
        )
    return frame


def _from_log(lake: Lake, run: Mapping[str, Any]) -> DataFrame | None:
    """Read the files of the commit that has the run's transaction."""
    folder, once = lake.path(OUTCOMES.name), run_of_batch(lake, run["batch_id"]).once(OUTCOMES.name)
    for version, batch_id in logged_transactions(folder, once.application):
        added = new_files(folder, version - 1, version) if batch_id == once.version else None
        if added is not None and sum(rows for _, rows in added.appended) == run["outcomes"]:
            is_gone = first_missing([path for path, _ in added.appended])
            return None if is_gone else lake.read_files(OUTCOMES.name, added.appended)
    return None


def _from_history(lake: Lake, run: Mapping[str, Any]) -> DataFrame | None:
    """Find the commit by its size and time, because Spark's history shows no transactions."""
    at = F.unix_micros("timestamp")
    early, late = micros(run["started_at"]) - at, at - micros(run["finished_at"])
    written = F.try_element_at("operationMetrics", F.lit("numOutputRows"))
    # delta-rs records no row count under this name.
    may_fit = written.isNull() | (written == str(run["outcomes"]))
    commits = (
        lake.spark.sql(f"DESCRIBE HISTORY {lake.sql_name(OUTCOMES.name)}")
        .where((F.col("operation") == "WRITE") & may_fit)
        .select("version", F.greatest(early, late).alias("distance"))
        .where(F.col("distance") <= _CLOCK_SKEW)
    )
    for version, _ in commits.orderBy("distance").limit(1).collect():
        after, before = (lake.frame_as_of(OUTCOMES.name, x) for x in (version, version - 1))
        if after.count() - before.count() == run["outcomes"]:
            return require(after, OUTCOMES).exceptAll(require(before, OUTCOMES))
    return None
