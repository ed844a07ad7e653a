"""Invalid, repeated and vague rows mean the same at every entrance. See test_every_entrance too."""

from datetime import UTC, datetime, timedelta
from decimal import Decimal
from zoneinfo import ZoneInfo

import pandas as pd
import pyarrow as pa
import pyarrow.csv
import pyarrow.parquet as pq
import pytest
from deltalake import write_deltalake

import clwl_spark as cw
from clwl_spark.errors import InputError
from clwl_spark.lakehouse.load.source_tables import catalog_tables
from clwl_spark.routing.intake.entrance import accept_messages
from clwl_spark.tables.timestamps import LAST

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
    rows = []
    expected = []
    for number in range(1, PUTS + 1):
        local = datetime.fromisoformat("2026-07-14") + timedelta(minutes=40 * number)
        target = ["ONE", "ONE   ", "NULL", None][number % 4]
        handle = [0, 7, 8][number % 3]
        rows.append(
            {
                "Queue Manager": "APP",
                "PutSeq": str(number),
                "Timestamp": TIME_FORMS[time_form](local),
                "MsgId": Decimal(1000 + number),
                "Queue": "IN",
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
    checked = cw.check(
        outcomes, topology, messages=messages, state=None, time_zone=LONDON, fail_on="never"
    )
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


def test_route_neither_ignores_a_count_nor_merges_rows_that_differ(topology):
    put = {"qmgr": "APP", "object_name": "IN", "put_time": "2026-07-14T12:00:00Z"}
    messages = pd.DataFrame(put | {"message_id": "A-1", "msg_length": [10, 20, 20], "size": 5})
    outcomes = cw.route(messages, topology, hops=0).where("error IS NULL")
    assert sorted(row.msg_length for row in outcomes.collect()) == [10, 20]
    with pytest.raises(cw.UsageError, match="size"):
        cw.route(messages, topology, fields={"count": "size"})


def test_route_rejects_a_length_that_it_cannot_read(topology):
    put = {"qmgr": "APP", "object_name": "IN", "put_time": "2026-07-14T12:00:00Z"}
    messages = pd.DataFrame(put | {"put_seq": [1, 2, 3], "msg_length": ["1200", "1,200", None]})
    outcomes = cw.route(messages, topology, hops=0).orderBy("put_seq").collect()
    assert [row.error for row in outcomes] == [None, "BAD_NUMBER", None]
    assert outcomes[0].msg_length == 1200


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
    assert not cw.check(outcomes, topology, messages=messages, state=None, fail_on="never").failed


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


def test_vague_columns_that_cannot_be_read_first_are_used_where_a_value_is_clear(spark, topology):
    noon = datetime(2026, 7, 14, 12, tzinfo=UTC)
    values = [("TOPIC", "buy"), ("8", "GET"), ("order", "MQGET")]
    puts = [("APP", number, noon, "IN", *words, 7) for number, words in enumerate(values)]
    names = ["qmgr", "put_seq", "put_time", "object_name", "type", "action", "size"]
    messages = spark.createDataFrame(puts, names)
    outcomes = cw.route(messages, topology, hops=0, plan_ahead=True)
    assert outcomes.columns[-4:] == ["error", "type", "action", "size"]
    topic, queue, call = outcomes.orderBy("put_seq").collect()
    assert (topic.object_type, queue.dest_qmgr, call.error) == ("TOPIC", "ONE", "NOT_A_PUT")
    with pytest.raises(cw.UsageError, match="object_name"):
        cw.route(messages.withColumnRenamed("object_name", "object"), topology, plan_ahead=True)


def test_route_finds_calls_under_any_header_and_removes_quotes_except_from_topics(spark, topology):
    noon = datetime(2026, 7, 14, 12, tzinfo=UTC)
    rows = [("'APP'", '="IN"', "Q", "MQPUT"), ("APP", "'A'", "TOPIC", "MQPUT")]
    rows += [("APP", "IN", "Q", "MQGET")]
    names = ["put_seq", "put_time", "qmgr", "object_name", "object_type", "what"]
    messages = spark.createDataFrame([(seq, noon, *row) for seq, row in enumerate(rows)], names)
    outcomes = cw.route(messages, topology, hops=0).orderBy("put_seq")
    assert [(row.qmgr, row.object_name, row.error) for row in outcomes.collect()] == [
        ("APP", "IN", None),
        ("APP", "'A'", None),
        ("APP", "IN", "NOT_A_PUT"),
    ]


def test_iso_times_need_no_python_and_later_rows_keep_their_meaning(spark, monkeypatch, tmp_path):
    monkeypatch.setattr("clwl_spark.routing.intake.entrance._SAMPLE_ROWS", 2)
    monkeypatch.setattr(catalog_tables, "SAMPLE_ROWS", 1)
    texts = ["2026-07-14T11:00:00Z", "2026-07-14 13:00:00.000+02:00", "2026-07-14T12:00:00", "soon"]
    puts = {"qmgr": "APP", "object_name": "IN", "put_time": texts}
    rows = pa.table(pd.DataFrame(puts | {"message_id": ["0A", "B-2", "0x0C", "0D"]}))
    eleven = int(datetime(2026, 7, 14, 11, tzinfo=UTC).timestamp()) * 10**6
    micros = "unix_micros(put_time)"
    lake = cw.lake(tmp_path / "lake", spark=spark, create=True, settings={"time_zone": LONDON})
    messages = as_spark(spark, rows, tmp_path)
    with monkeypatch.context() as patched:
        patched.setattr(type(messages), "mapInArrow", None)
        accepted = accept_messages(spark, messages, {}, ZoneInfo(LONDON))
        lake.load_frame(messages.limit(2))
    assert [row[0] for row in accepted.selectExpr(micros).collect()] == [*[eleven] * 3, LAST + 1]

    assert len(lake.load_frame(messages).rejects) == 1
    stored = lake.table("messages").selectExpr("message_id", micros).collect()
    assert sorted(map(tuple, stored)) == [(id_, eleven) for id_ in (b"\x0a", b"\x0c", b"B-2")]


@pytest.mark.parametrize("entrance", ["csv", "delta", "pandas"])
def test_a_copy_counts_once_in_a_later_part_and_after_an_unload(spark, tmp_path, entrance):
    put = {"qmgr": "APP", "object_name": "IN", "put_time": "2026-07-14T12:00:00Z"}
    rows = pd.DataFrame(put | {"message_id": ["A-1", "A-1", "A-2", "A-1", "A-3"]})
    lake = cw.lake(tmp_path / "lake", spark=spark, create=True)
    for start, end in ((0, 3), (3, 5)):
        if entrance == "csv":
            rows[:end].to_csv(tmp_path / "puts.csv", index=False)
            lake.load(tmp_path / "puts.csv")
        elif entrance == "delta":
            write_deltalake(
                tmp_path / "puts", rows[start:end].reset_index(drop=True), mode="append"
            )
            lake.load(tmp_path / "puts")
        else:
            lake.load_frame(rows[:end])
    assert lake.tables.in_memory("messages").num_rows == 3

    lake.load_frame(rows.assign(msg_length=1))
    loads = lake.tables.in_memory("loads").sort_by("loaded_at")["load_id"].unique().to_pylist()
    lake.unload(*loads[:-1])
    ids = lake.tables.in_memory("messages")["message_id"].to_pylist()
    assert sorted(ids) == [b"A-1", b"A-2", b"A-3"]


def test_check_doubts_a_local_time_whose_two_readings_enclose_a_change(topology):
    weighted = TABLES | {"cluster_channels": TABLES["cluster_channels"].assign(clwlwght=7)}
    changed = cw.topology(weighted, after=topology, valid_from="2026-10-25T01:00:00Z")
    for time, verdict in (("2026-10-25 01:30:00", "unknown"), ("2026-10-25 00:30:00Z", "ok")):
        puts = pd.DataFrame({"qmgr": "APP", "object_name": "IN", "put_time": [time]})
        hops = cw.route(puts, changed, time_zone=LONDON)
        result = cw.check(hops, changed, messages=puts, state=None, time_zone=LONDON)
        assert result.verdict == verdict
