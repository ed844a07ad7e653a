"""Record which content of a snapshot the validations up to release 1.1 have checked."""

from pyspark.sql import functions as F

from clwl_spark.lakehouse.migrations.upgrade import Upgrade, rewrite
from clwl_spark.tables import GATE_RESULTS, SNAPSHOTS
from clwl_spark.tables import columns as c
from clwl_spark.tables.gates import JUDGED_AT, SNAPSHOT_LOADED_AT


def add_checked_versions(upgrade: Upgrade) -> None:
    """Give a validation its snapshot's `loaded_at`, unless the snapshot was stored again since."""
    lake = upgrade.lake
    if not lake.owns(GATE_RESULTS):
        return
    results = lake.read(GATE_RESULTS.name)
    heads = lake.read_or_empty(SNAPSHOTS.name).groupBy(c.SNAPSHOT_ID)
    rows = results.join(heads.agg(F.max(c.LOADED_AT).alias(c.LOADED_AT)), c.SNAPSHOT_ID, "left")
    lacks_version = (F.col("scope") == "topology") & F.isnull(SNAPSHOT_LOADED_AT)
    is_due = lacks_version & (F.col(JUDGED_AT) >= F.col(c.LOADED_AT))
    if rows.where(is_due).isEmpty():
        return
    version = F.when(is_due, F.col(c.LOADED_AT)).otherwise(F.col(SNAPSHOT_LOADED_AT))
    rows = rows.withColumn(SNAPSHOT_LOADED_AT, version)
    rewrite(lake, GATE_RESULTS, rows.select(*results.columns))
