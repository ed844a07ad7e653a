"""The user's own columns are stored on request, and appear in the view `puts`."""

import json
import shutil
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from pathlib import Path

import duckdb
import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from deltalake import DeltaTable, write_deltalake
from support.kills.writes import killed_before

import clwl_spark as cw
from clwl_spark.lakehouse.load.dataframes.fingerprint import with_kept_values
from clwl_spark.lakehouse.load.kept.by_arrow import KeptFields
from clwl_spark.lakehouse.load.kept.columns import KeptColumn, common_type, parse_keep_columns
from clwl_spark.lakehouse.load.tabular.file_table import FileTable
from clwl_spark.spark.conf import with_settings

HOST = "DEFINE QLOCAL(ORDERS) CLUSTER(C) DEFBIND(NOTFIXED)\nALTER QMGR REPOS(C)"
SCRIPTS = {
    "APP": "",
    "GATE": "DEFINE QALIAS(IN) TARGET(ORDERS) CLUSTER(C) DEFBIND(NOTFIXED)\n"
    "DEFINE QALIAS(BROKEN) TARGET(NOWHERE) CLUSTER(C)",
    "ONE": HOST,
    "TWO": HOST,
}
NOON = datetime(2026, 3, 2, 12, tzinfo=UTC)
ORDERS_CSV = """Order ID,Ship.To,payload,qmgr,put_time,object_name
007,north,secret,APP,2026-03-02T12:00:00Z,IN
008,"s""o\\uth",secret,APP,2026-03-02T12:00:00Z,BROKEN
009,north,secret,APP,2026-03-02T12:00:01Z,MISSPELLED
010,,secret,GATE,2026-03-02T12:00:02Z,BROKEN
"""
KEEP = "order_id,region=Ship.To"
FAILED = "SELECT region, order_id, final_qmgr FROM puts WHERE progress = 'failed' ORDER BY order_id"
FAILED_ORDERS = [('s"o\\uth', "008", "GATE"), ("north", "009", "APP"), (None, "010", "GATE")]
GATES = """
suite: orders
table: puts
expectations:
  - id: known_region
    title: No order goes to the moon.
    expect: expect_column_values_to_not_be_in_set
    with: {column: region, value_set: [moon]}
"""
TYPED = {
    "amount": pa.array([Decimal("0.00000001"), Decimal("1234567890123.12345678")]),
    "due": pa.array([date(2026, 3, 9), None]),
    "items": pa.array([3, -1], pa.int32()),
    "order": pa.array([True, False]),
    "paid_at": pa.array([NOON + timedelta(microseconds=5), None]),
    "token": pa.array([b"\0\xff", b"a"]),
    "weight": pa.array([0.1, 1e300]),
}


@pytest.fixture(scope="module")
def scripts(tmp_path_factory):
    folder = tmp_path_factory.mktemp("scripts")
    for name, script in SCRIPTS.items():
        sender = "TWO" if name == "ONE" else "ONE"
        (folder / f"{name}.mqsc").write_text(
            f"DEFINE CHANNEL(TO.{name}) CHLTYPE(CLUSRCVR) CLUSTER(C) CONNAME('{name}')\n"
            f"DEFINE CHANNEL(TO.{sender}) CHLTYPE(CLUSSDR) CLUSTER(C) CONNAME('{sender}')\n"
            f"{script}\n"
        )
    return folder


def route_orders(lake, scripts, folder):
    lake.ingest(scripts, snapshot="S", valid_from="2026-01-01T00:00:00Z")
    (folder / "orders.csv").write_text(ORDERS_CSV)
    assert list(lake.load(folder / "orders.csv", keep_columns=KEEP).unused.values()) == [
        ["payload"]
    ]
    lake.route(hops=8)


@pytest.fixture(scope="module")
def routed(spark, scripts, tmp_path_factory):
    folder = tmp_path_factory.mktemp("routed")
    route_orders(cw.lake(folder / "lake", spark=spark, create=True), scripts, folder)
    return folder / "lake"


@pytest.fixture
def lake(spark, routed, tmp_path):
    return cw.lake(shutil.copytree(routed, tmp_path / "lake"), spark=spark)


def puts(start, count=2, **columns):
    """Return puts through the gateway, from some hours after noon."""
    times = [NOON + timedelta(hours=start, seconds=second) for second in range(count)]
    ours = {"qmgr": ["APP"] * count, "put_time": times, "object_name": ["IN"] * count}
    return pa.table(ours | columns)


def as_parquet(rows, file):
    pq.write_table(rows, file)
    return file


def in_duckdb(lake):
    """Run the lake's script for DuckDB, on Arrow tables in place of the extension `delta`."""
    connection = duckdb.connect()
    script = lake.sql_script().replace("INSTALL delta;", "").replace("LOAD delta;", "")
    for log in Path(lake.tables.root).glob("*/_delta_log"):
        name = f"stored_{log.parent.name}"
        connection.register(name, DeltaTable(log.parent).to_pyarrow_dataset().to_table())
        script = script.replace(f"delta_scan('{log.parent}')", name)
    return connection.execute(script)


def column(lake, name):
    return [row[name] for row in lake.view("puts").orderBy("put_time", "put_seq").collect()]


@pytest.mark.core
def test_kept_columns_can_be_queried_on_the_embedded_engine_and_in_duckdb(lake):
    assert [tuple(row) for row in lake.sql(FAILED).collect()] == FAILED_ORDERS
    assert in_duckdb(lake).execute(FAILED).fetchall() == FAILED_ORDERS
    assert "secret" not in str(lake.table("messages").collect())


@pytest.mark.full
def test_messages_gains_kept_values_only_when_a_column_is_first_kept(spark, tmp_path):
    lake = cw.lake(tmp_path / "lake", spark=spark, create=True)
    folder = tmp_path / "lake/messages"
    lake.load(as_parquet(puts(0, order_id=["a", "b"]), tmp_path / "plain.parquet"))
    assert "kept_values" not in DeltaTable(folder).to_pyarrow_dataset().schema.names

    kept = as_parquet(puts(1, order_id=["c", "d"]), tmp_path / "kept.parquet")
    lake.load(kept, keep_columns="order_id")
    rows = lake.table("messages").orderBy("put_time").collect()
    assert [row.kept_values for row in rows] == [None, None, '{"order_id":"c"}', '{"order_id":"d"}']


@pytest.mark.full
@pytest.mark.slow
def test_kept_columns_keep_their_types_from_files_and_dataframes(spark, lake, tmp_path):
    lake.load(as_parquet(puts(1, **TYPED), tmp_path / "typed.parquet"), keep_columns=list(TYPED))
    lake.load_frame(spark.createDataFrame(puts(2, **TYPED)), keep_columns=list(TYPED))
    names = ", ".join(f"p.{name}" for name in TYPED)
    query = f"SELECT {names} FROM puts AS p WHERE order_id IS NULL ORDER BY put_time"  # noqa: S608
    expected = pa.concat_tables([pa.table(TYPED)] * 2)
    for rows in (lake.sql(query).toArrow(), pa.table(in_duckdb(lake).sql(query).arrow())):
        assert rows.to_pylist() == expected.to_pylist()
        assert rows.schema.types == expected.schema.types


LONG = 2**53 + 1
CHANGING = {
    "fraction": ([5, 6], [7.0, 7.5], [5.0, 6.0, 7.0, 7.5]),
    "long_first": ([LONG, 6], [7.0, 7.5], [str(LONG), "6", "7", "7.5"]),
    "long_later": ([0.5, 1.5], [LONG, 7], ["0.5", "1.5", str(LONG), "7"]),
    "words": ([5, 6], ["n/a", None], ["5", "6", "n/a", None]),
    "nested": ([True, False], [[1, 2], None], ["true", "false", "[1,2]", None]),
}
"""By column: the values of a first and a second load, and what the view then has."""


def check_widening(spark, lake, tmp_path, source):
    def load(number):
        rows = puts(number + 1, **{name: values[number] for name, values in CHANGING.items()})
        if source == "file":
            lake.load(as_parquet(rows, tmp_path / f"{number}.parquet"), keep_columns=list(CHANGING))
        elif source == "table":
            write_deltalake(tmp_path / "table", rows, mode="overwrite", schema_mode="overwrite")
            lake.load(tmp_path / "table", keep_columns=list(CHANGING))
        else:
            frame = rows.to_pandas() if source == "pandas" else spark.createDataFrame(rows)
            lake.load_frame(frame, keep_columns=list(CHANGING))

    load(0)
    load(1)
    rows = lake.view("puts").where("order_id IS NULL").orderBy("put_time").select(*CHANGING)
    found = rows.toArrow().to_pydict()
    # Spark writes a whole double with its point, and Arrow does not.
    found["long_first"] = [text.removesuffix(".0") for text in found["long_first"]]
    assert found == {name: values[2] for name, values in CHANGING.items()}


@pytest.mark.parametrize(
    "source",
    [
        pytest.param("file", marks=pytest.mark.core),
        pytest.param("frame", marks=pytest.mark.core),
        pytest.param("pandas", marks=[pytest.mark.full, pytest.mark.slow]),
        pytest.param("table", marks=[pytest.mark.full, pytest.mark.slow]),
    ],
)
def test_a_changed_type_widens_with_a_note_and_loses_no_value(
    spark, lake, tmp_path, source, capsys
):
    check_widening(spark, lake, tmp_path, source)
    notes = capsys.readouterr().err
    assert all(name in notes for name in CHANGING)


@pytest.mark.full
def test_retries_are_recognized_after_a_type_widens(spark, tmp_path):
    before = puts(1, quantity=[5, 6]).to_pandas()
    widening = puts(1, 3, quantity=[5, 6, 7.5]).to_pandas()
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as lake:
        lake.load_frame(before, keep_columns="quantity")
        with pytest.raises(cw.InputError, match="keep_repeated=True"):
            lake.load_frame(widening, keep_columns="quantity")
        assert lake.load_frame(widening, keep_columns="quantity", keep_repeated=True).messages == 3
        for frame in (before, widening):
            assert lake.load_frame(frame, keep_columns="quantity").already_loaded


@pytest.mark.full
def test_python_objects_of_mixed_types_are_kept_as_text(spark, tmp_path):
    lake = cw.lake(tmp_path / "lake", spark=spark, create=True)
    lake.load_frame(puts(1, 3).to_pandas().assign(own=[1, "two", None]), keep_columns="own")
    assert [row.kept_values for row in lake.table("messages").orderBy("put_time").collect()] == [
        '{"own":"1"}',
        '{"own":"two"}',
        None,
    ]


@pytest.mark.full
@pytest.mark.slow
def test_an_unknown_field_loads_nothing_and_an_unloaded_column_can_change_type(lake, tmp_path):
    numbers = as_parquet(puts(1, order_id=[11, 12], lines=[1, 2]), tmp_path / "numbers.parquet")
    with pytest.raises(cw.UsageError, match="lines"):
        lake.load(numbers, keep_columns="line")
    with pytest.raises(cw.UsageError, match="lines"):
        lake.load_frame(pq.read_table(numbers).to_pandas(), keep_columns="line")
    assert column(lake, "order_id") == ["007", "008", "009", "010"]

    # Without the first file's values, the column is free to have another type.
    lake.unload(*{row.load_id for row in lake.table("messages").collect()})
    lake.load(numbers, keep_columns="ORDER_ID,region")
    lake.load_frame(puts(2, order_id=[13, None]).to_pandas(), keep_columns="order_id")
    assert column(lake, "order_id") == [11, 12, 13, None]
    assert column(lake, "region") == [None] * 4


@pytest.mark.full
@pytest.mark.slow
def test_values_follow_their_puts_through_a_restatement_and_expire_with_them(lake, tmp_path):
    earlier = as_parquet(puts(-24, order_id=["001", "002"]), tmp_path / "earlier.parquet")
    lake.load(earlier, keep_columns="order_id")
    lake.restate()
    lake.route(hops=8)
    numbered = lake.view("puts").where("qmgr = 'APP'").orderBy("put_seq").collect()
    assert [row.order_id for row in numbered] == ["001", "002", "007", "008", "009"]
    assert [tuple(row) for row in lake.sql(FAILED).collect()] == FAILED_ORDERS
    lake.maintain(expire_before=NOON.date())
    assert "001" not in str(lake.table("messages").select("kept_values").collect())
    assert column(lake, "order_id") == ["007", "008", "009", "010"]


@pytest.mark.full
@pytest.mark.slow
def test_a_put_shows_the_kept_values_of_its_repeat_until_that_is_unloaded(lake, tmp_path):
    plain = puts(1, message_id=[b"a", b"b"])
    lake.load(as_parquet(plain, tmp_path / "plain.parquet"))
    export = as_parquet(plain.append_column("order_id", [["A", "B"]]), tmp_path / "export.parquet")
    assert lake.load(export, keep_columns="order_id").trace.repeated == 2
    assert column(lake, "order_id")[4:] == ["A", "B"]
    lake.unload(export)
    assert column(lake, "order_id")[4:] == [None, None]


@pytest.mark.full
@pytest.mark.slow
def test_a_gate_of_the_daily_job_tells_tied_puts_apart_by_their_kept_values(lake, tmp_path):
    gates = tmp_path / "orders.yml"
    gates.write_text(GATES)
    tied = {"qmgr": "APP", "put_seq": 99, "put_time": NOON + timedelta(hours=1), "queue": "IN"}
    orders = pd.DataFrame({**tied, "order_id": ["A", "B"], "region": ["west", "moon"]})
    options = {"fields": {"object_name": "queue"}, "keep_columns": ["order_id", "region"]}
    result = lake.daily(records=orders, gates=gates, **options)
    assert result.failed
    assert "known_region" in str(result)
    assert sorted(column(lake, "order_id")[4:]) == ["A", "B"]


@pytest.mark.full
@pytest.mark.slow
def test_retrying_a_killed_load_stores_its_kept_values_once(spark, routed, tmp_path):
    rows = puts(1, customer=["x", "y"])
    file = as_parquet(rows, tmp_path / "new.parquet")
    for write in range(1, 6):
        lake = cw.lake(shutil.copytree(routed, tmp_path / str(write)), spark=spark)
        with killed_before(write):
            lake.load(file, keep_columns="customer")
        lake.load(file, keep_columns="customer")
        assert column(lake, "customer")[4:] == ["x", "y"]


@pytest.mark.full
@pytest.mark.spark
def test_a_catalogs_stored_view_follows_the_kept_columns(spark, scripts, tmp_path):
    catalog = "spark_catalog.clwl_kept"
    settings = {"checkpoints": str(tmp_path / "checkpoints")}
    spark.sql(f"CREATE SCHEMA {catalog}")
    try:
        with cw.lake(catalog=catalog, spark=spark, create=True, settings=settings) as lake:
            route_orders(lake, scripts, tmp_path)
            lake.create_views()
            stored = FAILED.replace("puts", f"{catalog}.puts")
            assert [tuple(row) for row in spark.sql(stored).collect()] == FAILED_ORDERS

            # So many rows are converted on the executors.
            many = {name: pa.concat_arrays([cells] * 600) for name, cells in TYPED.items()}
            source = spark.createDataFrame(puts(1, 1_200, **many))
            source.write.format("delta").saveAsTable(f"{catalog}.source")
            lake.load(table=f"{catalog}.source", keep_columns=list(TYPED))
            with with_settings(spark, {"spark.sql.session.timeZone": "Asia/Tokyo"}):
                lake.load_frame(spark.createDataFrame(puts(2, **TYPED)), keep_columns=list(TYPED))
                view = spark.table(f"{catalog}.puts").where("order_id IS NULL")
                rows = view.orderBy("put_time").select(*TYPED).toArrow()
            assert rows.to_pylist() == pa.table(TYPED).to_pylist() * 601

            lake.unload(*{row.load_id for row in lake.table("messages").collect()})
            check_widening(spark, lake, tmp_path, "frame")
            assert dict(spark.table(f"{catalog}.puts").dtypes)["fraction"] == "double"
    finally:
        spark.sql(f"DROP SCHEMA {catalog} CASCADE")


@pytest.mark.parametrize(
    "option", ["Order ID", "a.b", "it's", "Reason", "QMGR", "kept_values", "a=x,A=y", "a=", "=a"]
)
def test_an_invalid_or_taken_column_name_is_rejected(option):
    with pytest.raises(cw.UsageError, match="--keep-columns"):
        parse_keep_columns([option])


@pytest.mark.parametrize(
    ("first", "second", "common"),
    [
        ("int", "bigint", "bigint"),
        ("double", "float", "double"),
        ("decimal(5,2)", "decimal(7,1)", "decimal(8,2)"),
        ("decimal(38,0)", "decimal(7,1)", "string"),
        ("date", "", "date"),
        ("bigint", "double", "double"),
        ("int", "decimal(5,2)", "decimal(12,2)"),
        ("float", "decimal(5,2)", "double"),
        ("double", "decimal(20,2)", "string"),
        ("date", "timestamp", "string"),
        ("string", "bigint", "string"),
    ],
)
def test_the_common_type_of_two_types_holds_both(first, second, common):
    assert common_type(first, second) == common_type(second, first) == common


@pytest.mark.parametrize(
    ("texts", "stored_type", "type_", "values"),
    [
        (["007", " 8 ", '="09"', "", "NA"], "", "string", ["007", "8", "09", None, "NA"]),
        (['a"b\\c\nd', "größe"], "string", "string", ['a"b\\c\nd', "größe"]),
        (["7", ""], "bigint", "bigint", ["7", None]),
        (["007"], "bigint", "string", ["007"]),
        (["1.5"], "bigint", "double", ["1.5"]),
        (["3000000000"], "int", "bigint", ["3000000000"]),
        ([str(LONG)], "double", "string", [str(LONG)]),
        (["1.555"], "decimal(5,2)", "string", ["1.555"]),
        (["2026-03-02 12:00:00"], "timestamp", "string", ["2026-03-02 12:00:00"]),
        ([""], "date", "", [None]),
    ],
)
def test_text_takes_the_lakes_type_only_if_nothing_is_lost(texts, stored_type, type_, values):
    rows = pa.table({"own": texts})
    kept = KeptFields(FileTable(rows, is_untyped=True), [KeptColumn("own", "OWN", stored_type)])
    documents = kept.encode(rows, np.ones(len(texts), dtype=bool)).to_pylist()
    assert [document and json.loads(document)["own"] for document in documents] == values
    assert kept.types == {"own": type_}


def test_unnumbered_batches_differ_by_their_kept_values_but_not_by_the_columns_kept():
    plain = "0123456789abcdef" * 2
    first = with_kept_values(plain, ["order_id"], 1, [])
    assert with_kept_values(plain, ["order_id"], 1, [first]) == first
    assert with_kept_values(plain, ["order_id"], 2, [first])[:16] != first[:16]
    assert with_kept_values(plain, ["order_id", "region"], 3, [first]) == first
    assert with_kept_values(plain, [], 0, [first]) == first
    assert with_kept_values(plain, ["order_id"], 1, [plain]) == plain


@pytest.mark.full
@pytest.mark.slow
def test_a_batch_that_lacks_a_kept_column_is_not_taken_for_a_repeat(spark, tmp_path):
    put = {"qmgr": "APP", "put_time": NOON, "object_name": "IN"}
    lake = cw.lake(tmp_path / "lake", spark=spark, create=True)
    for own in ({"order_id": "1", "region": "north"}, {"order_id": "2"}):
        frame = pd.DataFrame([put | own])
        lake.load_frame(frame, keep_columns=["order_id", "region"], keep_repeated=True)
    assert lake.table("messages").count() == 2


@pytest.mark.full
@pytest.mark.slow
def test_the_jobs_time_zone_applies_to_a_dataframes_times_without_offsets(spark, scripts, tmp_path):
    lake = cw.lake(tmp_path / "lake", spark=spark, create=True)
    rows = [("APP", "2026-03-02T13:00:00", "IN"), ("APP", "2026-03-02T14:00:00+02:00", "IN")]
    frame = spark.createDataFrame(rows, ["qmgr", "put_time", "object_name"])
    lake.daily(scripts, frame, time_zone="Europe/Paris")
    assert lake.table("messages").where("put_time = '2026-03-02T12:00:00Z'").count() == 2
