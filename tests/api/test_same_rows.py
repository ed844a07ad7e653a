"""The same rows give the same messages, rejects or refusal, whichever way they come in."""

import random
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from zoneinfo import ZoneInfo

import pandas as pd
import pyarrow as pa
import pyarrow.csv
import pyarrow.parquet as pq
import pytest
from deltalake import write_deltalake
from support.random_cases.seed import SEED

import clwl_spark as cw
from clwl_spark.errors import InputError
from clwl_spark.traffic.source_tables import catalog_tables

pytestmark = pytest.mark.full

LONDON = "Europe/London"
TABLES = {
    "queue_managers": pd.DataFrame({"qmgr": ["APP", "ONE"]}),
    "cluster_channels": pd.DataFrame(
        {"qmgr": ["APP", "ONE"], "channel": ["TO.APP", "TO.ONE"], "cluster": "C"}
    ),
    "queues": pd.DataFrame({"qmgr": ["ONE"], "queue": "IN", "cluster": "C", "qtype": "QLOCAL"}),
}
COMPARED = (
    "put_seq",
    "unix_micros(put_time)",
    "message_id",
    "coalesce(object_qmgr, '')",
    "open_id",
)
TIME_FORMS = {
    "typed": lambda time: time,
    "iso": str,
    "day first": lambda time: f"{time:%d/%m/%Y %H:%M:%S}",
}
PUTS = 30
INVALID_ROWS = [8, 13]


@pytest.fixture(scope="module")
def topology(spark):
    return cw.topology(TABLES, spark=spark)


def day_of_puts(time_form):
    """Return rows as an export spells them, of which two are invalid, and the right messages."""
    rng = random.Random(SEED)
    rows = []
    expected = []
    for number in range(1, PUTS + 1):
        local = datetime.fromisoformat("2026-07-14") + timedelta(minutes=40 * number)
        target = rng.choice(["ONE", "ONE   ", "NULL", None])
        handle = rng.choice([0, 7, 8])
        rows.append(
            {
                "Queue Manager": "APP",
                "seq": str(number),
                "Timestamp": TIME_FORMS[time_form](local),
                "MsgId": Decimal(1000 + number),
                "destination": "IN",
                "ObjectQMgrName": target,
                "Hobj": str(handle),
            }
        )
        micros = int(local.replace(tzinfo=ZoneInfo(LONDON)).timestamp()) * 10**6
        qmgr = "ONE" if target and "ONE" in target else ""
        expected.append((number, micros, bytes.fromhex(str(1000 + number)), qmgr, handle or None))
    rows[INVALID_ROWS[0] - 1]["Timestamp"] = None if time_form == "typed" else "soon"
    rows[INVALID_ROWS[1] - 1]["Hobj"] = "seven"
    return pa.Table.from_pylist(rows), [put for put in expected if put[0] not in INVALID_ROWS]


def as_spark(spark, rows, folder):
    """Return a DataFrame in which times without a zone are TIMESTAMP_NTZ."""
    pq.write_table(rows, folder / "frame.parquet")
    return spark.read.parquet(str(folder / "frame.parquet"))


def load(lake, entrance, rows, folder, monkeypatch):
    if entrance == "csv":
        pyarrow.csv.write_csv(rows, folder / "puts.csv")
        return lake.load(folder / "puts.csv")
    if entrance == "delta":
        write_deltalake(folder / "puts", rows)
        return lake.load(folder / "puts")
    if entrance == "pandas":
        return lake.load_frame(rows.to_pandas())
    if entrance == "large":
        monkeypatch.setattr(catalog_tables, "SAMPLE_ROWS", 5)
    feed = {"feed": "orders", "period": "2026-07-14"} if entrance == "feed" else {}
    return lake.load_frame(as_spark(lake.tables.spark, rows, folder), **feed)


def compared(messages):
    return sorted(tuple(row) for row in messages.selectExpr(*COMPARED).collect())


@pytest.mark.parametrize(
    ("entrance", "time_form"),
    [
        ("csv", "iso"),
        ("delta", "typed"),
        pytest.param("pandas", "typed", marks=pytest.mark.core),
        ("spark", "iso"),
        ("large", "day first"),
        ("feed", "typed"),
        pytest.param("large", "typed", marks=[pytest.mark.spark, pytest.mark.slow]),
    ],
)
def test_each_load_stores_the_same_messages_and_rejects(
    spark, tmp_path, monkeypatch, entrance, time_form
):
    rows, expected = day_of_puts(time_form)
    lake = cw.lake(tmp_path / "lake", spark=spark, create=True, settings={"time_zone": LONDON})
    result = load(lake, entrance, rows, tmp_path, monkeypatch)

    assert compared(lake.table("messages")) == expected
    header = int(entrance == "csv")
    assert [reject["line"] - header for reject in result.to_json()["rejects"]] == INVALID_ROWS
    assert lake.table("load_rejects").count() == len(INVALID_ROWS)
    assert [row.rows for row in lake.table("load_problems").collect()] == [len(INVALID_ROWS)]


@pytest.mark.parametrize(
    ("entrance", "time_form"),
    [
        pytest.param("pandas", "typed", marks=pytest.mark.core),
        ("spark", "typed"),
        ("spark", "day first"),
        pytest.param("spark", "iso", marks=[pytest.mark.spark, pytest.mark.slow]),
    ],
)
def test_route_reads_the_same_messages_and_needs_a_zone(spark, tmp_path, entrance, time_form):
    topology = cw.topology(TABLES, spark=spark)
    rows, expected = day_of_puts(time_form)
    messages = rows.to_pandas() if entrance == "pandas" else as_spark(spark, rows, tmp_path)
    with pytest.raises(InputError, match="time zone"):
        cw.route(messages, topology)

    outcomes = cw.route(messages, topology, hops=0, time_zone=LONDON)
    assert compared(outcomes.where("error IS NULL")) == expected
    errors = outcomes.where("error IS NOT NULL").orderBy("put_seq").select("error").collect()
    time_error = "NO_PUT_TIME" if time_form == "typed" else "BAD_PUT_TIME"
    assert [row.error for row in errors] == [time_error, "BAD_NUMBER"]
    checked = cw.check(outcomes, topology, messages=messages, state=None, time_zone=LONDON)
    assert checked.verdict != "ok"
    assert not checked.failed


def test_local_times_need_a_zone_and_the_clock_changes_are_read_as_in_a_file(spark, tmp_path):
    skipped_and_repeated = pd.to_datetime(["2026-03-29 01:30", "2026-10-25 01:30"])
    puts = pd.DataFrame({"qmgr": "APP", "object_name": "IN", "put_time": skipped_and_repeated})
    lake = cw.lake(tmp_path / "lake", spark=spark, create=True)
    with pytest.raises(InputError, match="time zone"):
        lake.load_frame(puts)

    lake.init(time_zone=LONDON)
    lake.load_frame(puts)
    lake.ingest_frames(TABLES, snapshot="S", valid_from="2026-01-01T00:00:00Z")
    expected = [datetime(2026, 3, 29, 1, 30, tzinfo=UTC), datetime(2026, 10, 25, 0, 30, tzinfo=UTC)]
    for rows in (lake.table("messages"), cw.route(puts, lake.topology(), hops=0)):
        assert sorted(rows.toArrow()["put_time"].to_pylist()) == expected
    assert [row.kind for row in lake.table("load_problems").collect()] == ["AMBIGUOUS"]


def test_a_put_with_an_id_counts_once_in_a_batch_without_numbers(topology):
    ids = ["A-1", "A-1", "A-2", "unknown", "unknown", None, None]
    put = {"qmgr": "APP", "object_name": "IN", "put_time": "2026-07-14T12:00:00Z"}
    messages = pd.DataFrame(put | {"message_id": ids})
    outcomes = cw.route(messages, topology, hops=0)
    rejected = outcomes.where("error IS NOT NULL").select("message_id", "error").collect()
    assert [tuple(row) for row in rejected] == [(b"A-1", "DUPLICATE")]
    assert sorted(row.put_seq for row in outcomes.where("error IS NULL").collect()) == [
        *range(1, 7)
    ]
    assert not cw.check(outcomes, topology, messages=messages, state=None).failed


@pytest.mark.spark
@pytest.mark.slow
@pytest.mark.parametrize("hops", [0, 4])
def test_a_stream_reads_local_times_and_rejects_duplicates_across_restarts(spark, tmp_path, hops):
    topology = cw.topology(TABLES, spark=spark, settings={"time_zone": LONDON})
    schema = (
        "qmgr string, put_seq bigint, put_time timestamp_ntz, queue string, MsgId string, own int"
    )
    (tmp_path / "in").mkdir()
    stream = spark.readStream.schema(schema).parquet(str(tmp_path / "in"))
    routed = cw.route(stream, topology, hops=hops)
    batches = [[(1, "A-1"), (1, "A-1"), (2, None), (2, None)], [(1, "A-1"), (1, "B-1"), (3, "A-3")]]
    rows = []
    for number, batch in enumerate(batches):
        noon = datetime.fromisoformat("2026-07-14 12:00")
        puts = [("APP", put_seq, noon, "IN", id_, number) for put_seq, id_ in batch]
        spark.createDataFrame(puts, schema).write.mode("append").parquet(str(tmp_path / "in"))
        writer = routed.writeStream.foreachBatch(lambda frame, _: rows.extend(frame.collect()))
        writer = writer.option("checkpointLocation", str(tmp_path / "checkpoint"))
        writer.trigger(availableNow=True).start().awaitTermination()

    first_hops = [row for row in rows if row.asDict().get("hop", 1) == 1]
    assert len(first_hops) == sum(map(len, batches))
    rejected = [(row.own, row.message_id, row.object_name, row.error) for row in rows if row.error]
    assert rejected == [(number, b"A-1", "IN", "DUPLICATE") for number in (0, 1)]
    assert {row.put_time.astimezone(UTC) for row in rows} == {datetime(2026, 7, 14, 11, tzinfo=UTC)}


def test_a_vague_name_must_be_stated_if_the_rows_cannot_be_read_first(spark, topology):
    put = ("APP", datetime(2026, 7, 14, tzinfo=UTC), "IN", "TOPIC")
    messages = spark.createDataFrame([put], ["qmgr", "put_time", "object_name", "type"])
    with pytest.raises(cw.UsageError, match="object_type"):
        cw.route(messages, topology, plan_ahead=True)
    assert cw.route(messages, topology, hops=0).first().object_type == "TOPIC"
    unmapped = cw.route(messages, topology, hops=0, plan_ahead=True, fields={"object_type": ""})
    assert unmapped.first().object_type == "QUEUE"
