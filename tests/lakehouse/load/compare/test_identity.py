"""Files, tables and DataFrames follow one rule about which rows are the same put."""

import json
import random
from collections import Counter
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pandas as pd
import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from deltalake import write_deltalake
from lakehouse.load.random_exports import random_exports, random_stream
from support.platforms.spark_jobs import temporary_schema
from support.random_cases.seed import CASES, SEED

import clwl_spark as cw
from clwl_spark.lakehouse.load.source_tables import catalog_tables
from clwl_spark.lakehouse.load.source_tables.table_comparison import COMPARED, VERSION, compare_puts
from clwl_spark.spark.frames import frame_from_arrow
from clwl_spark.tables import MESSAGES

pytestmark = pytest.mark.full

START = datetime(2026, 9, 7, 8, tzinfo=UTC)
KEPT = {"order_id": "string", "price": "double"}


def put(second=0, **values):
    """Return a row of `messages`. Names that are not its columns are kept values."""
    kept = {name: values.pop(name) for name in KEPT if name in values}
    time = START + timedelta(seconds=second)
    row = {"qmgr": "TILL", "put_time": time, "object_name": "SALES"}
    return row | {"kept_values": json.dumps(kept) if kept else None} | values


def frame(spark, rows, *more):
    return frame_from_arrow(spark, pa.Table.from_pylist(rows, MESSAGES.arrow((*COMPARED, *more))))


def compare(spark, stored, versions):
    rows = [(version, row) for version, part in enumerate(versions) for row in part]
    table = pa.Table.from_pylist([row for _, row in rows], MESSAGES.arrow(COMPARED))
    table = table.append_column(VERSION, [[version for version, _ in rows]])
    table = table.append_column("line", [range(len(rows))])
    return compare_puts(
        frame_from_arrow(spark, table),
        frame(spark, stored),
        len(versions) - 1,
        kept_types=KEPT,
    )


FIRST = put(order_id="1")
SECOND = put(order_id="2")
WITH_ID = {"message_id": b"a"}


@pytest.mark.parametrize(
    ("stored", "versions", "new", "relabelled"),
    [
        pytest.param([FIRST], [[SECOND]], 1, 0, id="overwritten", marks=pytest.mark.core),
        pytest.param([FIRST | WITH_ID], [[SECOND | WITH_ID]], 0, 1, id="same ID"),
        pytest.param([put()], [[FIRST]], 0, 0, id="newly kept"),
        pytest.param([put()], [[put(object_name="REFUNDS")]], 1, 0, id="another queue"),
        pytest.param([put(9)], [[FIRST], [SECOND]], 2, 0, id="overwritten twice"),
    ],
)
def test_a_tables_row_with_other_values_is_new_unless_it_has_the_same_id(
    spark, stored, versions, new, relabelled
):
    comparison = compare(spark, stored, versions)
    changed = comparison.relabelled.puts if comparison.relabelled else 0
    assert (comparison.count, comparison.new_puts.count(), changed) == (new, new, relabelled)


@pytest.fixture
def lake(spark, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as opened:
        yield opened


def supply(lake, kind, rows, name="puts", **options):
    """Load some rows, and return the warnings."""
    table = pa.Table.from_pylist(rows)
    if "kept_values" in table.column_names:
        table = table.drop_columns("kept_values")
    if kind == "frame":
        return lake.load_frame(table.to_pandas(), **options).warnings
    if kind == "table":
        write_deltalake(name, table, mode="overwrite")
    else:
        name += ".parquet"
        pq.write_table(table, name)
    return [warning.message for warning in lake.load(name, **options).warnings]


def doubted(lake):
    return sum(row["rows"] for row in lake.tables.in_memory("load_problems").to_pylist())


def orders(*numbers, second=0, **values):
    return [put(second, **values) | {"order_id": str(number)} for number in numbers]


def stored_orders(lake):
    values = lake.tables.in_memory("messages")["kept_values"].to_pylist()
    return sorted(int(json.loads(text)["order_id"]) for text in values)


@pytest.mark.core
@pytest.mark.parametrize("kind", ["frame", "file", "table"])
def test_puts_without_ids_in_a_covered_time_are_refused_until_they_are_stated(lake, kind):
    supply(lake, "frame", orders(1) + orders(2, second=10), keep_columns="order_id")
    for values in ({}, {"message_id": b"a"}):
        with pytest.raises(cw.InputError, match="keep_repeated"):
            supply(lake, kind, orders(3, second=5, **values), f"puts{len(values)}")
    assert stored_orders(lake) == [1, 2]
    supply(lake, kind, orders(3, second=5), keep_columns="order_id", keep_repeated=True)
    supply(lake, kind, orders(4, second=11), "next", keep_columns="order_id")
    assert (stored_orders(lake), doubted(lake)) == ([1, 2, 3, 4], 0)


@pytest.mark.core
@pytest.mark.parametrize("kind", ["frame", "file"])
@pytest.mark.parametrize("change", [{"second": 5}, {"object_name": "REFUNDS"}])
def test_a_stored_id_with_a_corrected_time_or_object_is_refused(lake, kind, change):
    last = put(10, message_id=b"b")
    supply(lake, "file", [put(message_id=b"a"), last])
    with pytest.raises(cw.InputError, match="same IDs"):
        supply(lake, kind, [put(message_id=b"a", **change), last])


@pytest.mark.core
def test_files_of_one_load_may_share_a_period_but_not_a_row(lake):
    Path("in").mkdir()
    for name, seconds in {"a": [0, 9], "b": [1, 2], "c": [3, 9]}.items():
        rows = pd.DataFrame(map(put, seconds)).drop(columns="kept_values")
        rows.to_csv(f"in/{name}.csv", index=False)
    with pytest.raises(cw.InputError, match=r"in/[ac].csv and in/[ac].csv"):
        lake.load("in")
    assert lake.load("in/a.csv", "in/b.csv").rows["messages"] == 4


@pytest.mark.parametrize("kind", ["file", "frame"])
def test_a_put_with_an_id_counts_once_despite_a_rounded_time_and_a_changed_value(lake, kind):
    def rows(*puts):
        return [orders(number, second=second, message_id=id_)[0] for id_, second, number in puts]

    first = rows((b"a", 0.25, 1), (b"b", 1, 2), (b"reused", 2, 3), (b"later", 3.5, 4))
    first += rows((b"jms", 4.123456, 8))
    supply(lake, "file", first, "first", keep_columns="order_id")
    reused = [(b"reused", 2.25, 5), (b"reused", 2.5, 6), (b"later", 5, 7), (b"later", 6, 10)]
    again = rows((b"a", 0, 1), (b"b", 1.75, 9), (b"jms", 4.121, 8), *reused)
    (note,) = supply(lake, kind, again, keep_columns="order_id")
    assert note.startswith("1 ")
    assert (stored_orders(lake), doubted(lake)) == ([1, 2, 3, 4, 5, 6, 7, 8, 10], 0)


def test_a_refreshed_table_does_not_reload_puts_that_took_another_sources_time(lake):
    def rows(*seconds):
        return [put(second, message_id=f"order-{int(second)}") for second in seconds]

    supply(lake, "file", rows(0.25, 1.25), "log")
    supply(lake, "table", rows(0.5, 1))
    assert supply(lake, "table", rows(0.5, 1, 2)) == []
    assert (lake.tables.in_memory("messages").num_rows, doubted(lake)) == (3, 0)


@pytest.mark.spark
def test_spark_finds_repeated_puts_in_dataframes_and_catalog_tables(spark, tmp_path, monkeypatch):
    monkeypatch.setattr(catalog_tables, "SAMPLE_ROWS", 1)  # More rows stay on the executors.
    options = {"keep_columns": "order_id"}
    settings = {"checkpoints": str(tmp_path / "checkpoints")}
    with (
        temporary_schema(spark, "identity", tmp_path / "tables") as schema,
        cw.lake(catalog=schema, spark=spark, create=True, settings=settings) as lake,
    ):

        def overwrite(rows, **more):
            table = pa.Table.from_pylist(rows).drop_columns("kept_values")
            writer = spark.createDataFrame(table).write.format("delta").mode("overwrite")
            writer.saveAsTable(f"{schema}.staging")
            return lake.load(table=f"{schema}.staging", **options, **more)

        supply(
            lake,
            "frame",
            orders(1, message_id=None) + orders(2, second=0.5, message_id=b"a"),
            **options,
        )
        again = orders(9, message_id=b"a")
        with pytest.raises(cw.InputError, match="keep_repeated"):
            supply(lake, "frame", orders(1, message_id=None) + again, **options)
        assert len(supply(lake, "frame", again, **options)) == 1
        assert (stored_orders(lake), doubted(lake)) == ([1, 2], 0)

        overwrite(orders(3, 4, second=5))
        overwrite(orders(4, 5, second=5), keep_repeated=True)
        assert (stored_orders(lake), doubted(lake)) == ([1, 2, 3, 4, 5], 0)


ROUNDS = 3


@pytest.mark.parametrize("kind", ["table", "frame"])
def test_each_put_with_an_id_counts_once_however_it_is_exported(lake, kind):
    rounds = [[] for _ in range(ROUNDS)]
    for case in range(CASES // 3):
        chance = random.Random(f"{SEED} {case}")
        stream = random_stream(chance, seconds=30)
        exports = random_exports(chance, stream, 30)
        for rows, (_, logged) in zip(rounds, exports, strict=False):
            rows += [row._replace(qmgr=f"{row.qmgr}{case}") for row in logged]

    for logged in rounds:
        rows = [
            put(row.second, qmgr=row.qmgr, object_name=row.object_name)
            | {"message_id": f"{row.qmgr}-{row.serial}"}
            for row in logged
        ]
        supply(lake, kind, rows)

    exported = {row for logged in rounds for row in logged}
    real = Counter((row.qmgr, row.object_name, row.second) for row in exported)
    stored = Counter(
        (row["qmgr"], row["object_name"], (row["put_time"] - START).seconds)
        for row in lake.tables.in_memory("messages").to_pylist()
    )
    assert (stored, doubted(lake)) == (real, 0)
