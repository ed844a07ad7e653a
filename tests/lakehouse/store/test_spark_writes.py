"""What Spark is asked to write. Sail knows the same words, but for transactions; delta-rs reads."""

import pytest
from deltalake import DeltaTable
from pyspark.errors import PySparkException
from pyspark.sql import functions as F

from clwl_spark.lakehouse.store import spark_tables as writes
from clwl_spark.lakehouse.store.delta_tables import DeltaTables
from clwl_spark.lakehouse.store.protocol import Transaction
from clwl_spark.spark.conf import with_settings
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.tables import BALANCE_HISTORY as HISTORY

pytestmark = pytest.mark.full

ONE_A, ONE_B, TWO_A = ROWS = [
    ("QM1", "A", "TO.A", 1, 20),
    ("QM1", "B", "TO.B", 2, 20),
    ("QM2", "A", "TO.A", 1, 50),
]
MOMENTS = "spark.sql.parquet.outputTimestampType"


@pytest.fixture
def lake(spark, tmp_path) -> DeltaTables:
    """Its history is a Delta table of its own, with ROWS."""
    lake = DeltaTables(spark, str(tmp_path))
    lake.append(HISTORY.name, lake.arrow_rows(HISTORY.name, ROWS))
    return lake


def frame(lake: DeltaTables, *rows: tuple):
    return frame_from_rows(lake.spark, rows, HISTORY.schema)


def stored(lake: DeltaTables) -> list[tuple]:
    rows = DeltaTable(lake.path(HISTORY.name)).to_pyarrow_dataset().to_table()
    return sorted(tuple(x.values()) for x in rows.to_pylist())


@pytest.mark.core
def test_an_append_takes_the_tables_columns_by_name_and_no_others(lake):
    new = ("QM3", "C", "TO.C", 5, None)
    rows = frame(lake, new).select(F.lit("x").alias("note"), *HISTORY.names[::-1])
    writes.append_frame(lake, HISTORY, rows, None)
    assert stored(lake) == [*ROWS, new]


def test_to_ask_for_a_transaction_that_is_not_there_writes_nothing(lake):
    assert not writes.has_transaction_by_spark(lake, HISTORY, Transaction("routing", 0))
    assert lake.version(HISTORY.name) == 1


def test_another_failure_is_not_taken_for_a_transaction_that_is_not_there(spark, tmp_path):
    log = tmp_path / HISTORY.name / "_delta_log"
    log.mkdir(parents=True)
    (log / f"{0:020}.json").write_text("no commit")
    with pytest.raises(PySparkException):
        writes.has_transaction_by_spark(
            DeltaTables(spark, str(tmp_path)), HISTORY, Transaction("routing", 0)
        )


def test_a_replacement_takes_all_rows_of_its_condition_and_leaves_the_others(lake):
    new = ("QM1", "C", "TO.C", 3, 20)
    writes.replace_frame(lake, HISTORY, frame(lake, new), "qmgr = 'QM1'")
    assert stored(lake) == [new, TWO_A]


@pytest.mark.core
def test_a_merge_goes_by_the_whole_key_and_may_be_done_twice(lake):
    changed, new = ("QM1", "A", "TO.A", 9, None), ("QM1", "A", "TO.A2", 3, 20)
    for _ in range(2):
        writes.merge_frame(lake, HISTORY, frame(lake, changed, new))
        assert stored(lake) == [changed, new, ONE_B, TWO_A]


def test_a_change_replaces_inserts_and_deletes_and_what_is_gone_is_never_inserted(lake):
    changed, new = ("QM1", "A", "TO.A", 9, None), ("QM1", "C", "TO.C", 3, 20)
    rows = frame(lake, changed, new, ONE_B, ("QM1", "B", "NEVER.THERE", 4, 4))
    marked = rows.withColumn("is gone", F.col("dest_qmgr") == "B")
    writes.change_frame(lake, HISTORY, marked, "is gone", "t.qmgr IN ('QM1')")
    assert stored(lake) == [changed, new, TWO_A]


def test_a_change_deletes_nothing_beyond_its_condition(lake):
    marked = frame(lake, ONE_A, TWO_A).withColumn("gone", F.lit(True))
    writes.change_frame(lake, HISTORY, marked, "gone", "t.qmgr IN ('QM2')")
    assert stored(lake) == [ONE_A, ONE_B]


def test_rows_are_deleted_by_a_condition(lake):
    writes.delete_by_spark(lake, HISTORY, "dest_qmgr = 'A'")
    assert stored(lake) == [ONE_B]


def test_the_callers_type_of_moments_comes_back_after_a_write_that_failed(spark):
    seen = []

    def write() -> None:
        with writes.write_settings(spark):
            with writes.write_settings(spark):
                seen.append(spark.conf.get(MOMENTS))
            seen.append(spark.conf.get(MOMENTS))
            raise InterruptedError

    with with_settings(spark, {MOMENTS: "INT96"}):
        with pytest.raises(InterruptedError):
            write()
        assert [*seen, spark.conf.get(MOMENTS)] == ["TIMESTAMP_MICROS", "TIMESTAMP_MICROS", "INT96"]
