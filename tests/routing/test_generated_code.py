"""Java compiles no method of over 8,000 bytes, so none may run for every message."""

import re
from bisect import bisect_right

import pytest
from pyspark.sql import functions as F

from clwl_spark.lakehouse.validate.reconcile import _rows_by_message
from clwl_spark.mq.algorithm.rules import NEWEST
from clwl_spark.routing.intake.messages import HAS_VALID_TEXT, select_block_columns, valid_messages
from clwl_spark.routing.intake.snapshot_lookup import snapshot_at
from clwl_spark.routing.links.starts import count_starts
from clwl_spark.snapshots.catalog import SnapshotRef
from clwl_spark.snapshots.table_source import MemoryTables
from clwl_spark.spark.conf import with_settings
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.tables import MESSAGES
from clwl_spark.tables.require import conform_to_table

pytestmark = [pytest.mark.core, pytest.mark.spark]

SNAPSHOTS = [SnapshotRef(f'day "{day}", é', 3 * day) for day in range(400)]
COMPILED = {"spark.sql.codegen.wholeStage": "true", "spark.sql.codegen.factoryMode": "FALLBACK"}
STAGES = {
    "reading": lambda rows: rows.groupBy(*MESSAGES.names).count(),
    "planning": lambda rows: count_starts(valid_messages(rows, SNAPSHOTS), SNAPSHOTS, rows.columns),
    "routing": lambda rows: select_block_columns(rows, SNAPSHOTS, has_classes=True),
    "routing clean text": lambda rows: select_block_columns(
        rows.withColumn(HAS_VALID_TEXT, F.lit(True)), SNAPSHOTS, has_classes=True
    ),
    "gates": lambda rows: _rows_by_message(
        MemoryTables(rows.sparkSession, {"messages": rows}), NEWEST, F.lit(True), compares=False
    ),
}


@pytest.mark.full
@pytest.mark.parametrize("stage", STAGES)
def test_no_method_is_too_long_with_400_snapshots(spark, tmp_path, capsys, stage):
    messages = spark.read.schema(MESSAGES.schema).parquet(str(tmp_path))
    if "clean" not in stage:
        messages = conform_to_table(messages, MESSAGES)
    with with_settings(spark, COMPILED):
        STAGES[stage](messages).explain("codegen")
    sizes = list(map(int, re.findall(r"maxMethodCodeSize:(-?\d+)", capsys.readouterr().out)))
    assert 0 < min(sizes) <= max(sizes) <= 8000


def test_each_time_gets_the_snapshot_in_force(spark):
    snapshots = sorted([*SNAPSHOTS, SnapshotRef("tied", 30)], key=lambda ref: ref.valid_from)
    starts = [ref.valid_from for ref in snapshots]
    expected = {time: snapshots[bisect_right(starts, time) - 1].snapshot_id for time in range(1205)}
    expected |= {-1: None, None: None}
    times = frame_from_rows(spark, ([time] for time in expected), "time bigint").repartition(1)
    with with_settings(spark, COMPILED):
        found = times.select("time", snapshot_at(spark, F.col("time"), snapshots)).collect()
    assert dict(found) == expected
