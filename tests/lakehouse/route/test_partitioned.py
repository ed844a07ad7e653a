"""`messages` that is partitioned by a column of its owner's, as by the hour."""

import pyarrow as pa
import pytest
from deltalake import DeltaTable, write_deltalake
from support.estates.small_worlds import messages, queue, rcvr, tables
from support.lakes.templates import lake_with
from support.random_cases.worlds import put_rows

from clwl_spark.errors import EngineError
from clwl_spark.lakehouse.route.run import RouteOptions, route
from clwl_spark.lakehouse.store import local_reads as reads
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.spark.frames import rows_at_hand
from clwl_spark.tables import MESSAGES

pytestmark = pytest.mark.full

HOURS = ("2026-01-01 10:00", "plain", "ü [*] 50% {a}+/b", None)
CLUSTER = tables(*map(rcvr, "ABC"), queue("B", "Q", "K"), queue("C", "Q", "K"))


@pytest.fixture
def lake(spark, tmp_path) -> Lake:
    lake = lake_with(spark, tmp_path, [*CLUSTER])
    for table, rows in CLUSTER.items():
        put_rows(lake, table, rows)
    return lake


def puts(first: int, last: int) -> pa.Table:
    """Neighbours are in different partitions."""
    rows = messages(last, "A", "Q")[first - 1 :]
    return pa.Table.from_pylist([x | {"hour": HOURS[x["put_seq"] % len(HOURS)]} for x in rows])


def write(lake: Lake, rows: pa.Table, mode: str = "append", by: str = "hour") -> None:
    write_deltalake(lake.path("messages"), rows, mode=mode, partition_by=[by])


def routes_in_turn(lake: Lake, upto: int) -> None:
    assert route(lake, RouteOptions(engine="embedded", state_partitions=1)).engine == "embedded"
    found = sorted((x["put_seq"], x["dest_qmgr"]) for x in lake.rows("outcomes"))
    assert found == [(x, "CB"[x % 2]) for x in range(1, upto + 1)]


@pytest.mark.slow
def test_a_partitioned_table_is_routed_without_java_after_any_kind_of_commit(lake):
    write(lake, puts(1, 8))
    routes_in_turn(lake, 8)
    write(lake, puts(9, 16))
    routes_in_turn(lake, 16)
    write(lake, puts(5, 24), "overwrite")
    routes_in_turn(lake, 24)
    write(lake, puts(25, 32))
    table = DeltaTable(lake.path("messages"))
    table.optimize.compact()
    table.vacuum(0, dry_run=False, enforce_retention_duration=False)
    routes_in_turn(lake, 32)


def test_a_partitioned_table_is_not_read_into_memory_in_advance(lake):
    count = reads.INLINE_ROWS * 3
    write(lake, puts(1, count))
    folder = lake.path("messages")
    frame = reads.table_frame(lake.spark, DeltaTable(folder), folder, like=MESSAGES)
    assert rows_at_hand(frame) is None
    assert lake.read("messages").select("put_seq").distinct().count() == count


@pytest.mark.slow
def test_partitioning_by_a_column_that_routing_reads_needs_spark(lake):
    write(lake, puts(1, 4).rename_columns({"bind": "BIND"}), by="BIND")
    with pytest.raises(EngineError, match="partitioned by BIND; use --engine spark"):
        route(lake, RouteOptions(engine="embedded"))
