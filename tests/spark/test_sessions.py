"""Which engine answers, and how it ends."""

import json
import shutil
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from importlib import metadata
from pathlib import Path
from types import SimpleNamespace

import grpc
import pytest
from deltalake import DeltaTable, Field
from google.protobuf.message import DecodeError
from pyspark.errors import PySparkException
from pyspark.sql import SparkSession
from pyspark.sql.connect import proto
from pyspark.sql.connect.client import ChannelBuilder
from pyspark.sql.connect.client.retries import Retrying
from support.lakes.templates import lake_with
from support.random_cases.worlds import put_rows

from clwl_spark.cli.base.failures import describe_failure, explaining_engine_errors
from clwl_spark.engines import Engine
from clwl_spark.errors import EngineError, MissingLakeError, PlanRefusedError
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.sessions import choose_engine
from clwl_spark.settings import read_settings
from clwl_spark.spark import embedded
from clwl_spark.spark.embedded import SAIL, plain_path, why_no_embedded_engine
from clwl_spark.spark.helper_process import has_helper
from clwl_spark.time_options import TimeSpan

pytestmark = pytest.mark.full

TABLE = "snapshots"
SNAPSHOT = {"snapshot_id": "S1", "status": "VALID"}


@pytest.fixture
def folder(spark, tmp_path):
    """A lake's folder with one row."""
    lake = lake_with(spark, tmp_path / "lake", [TABLE])
    put_rows(lake, TABLE, [SNAPSHOT])
    return Path(lake.root)


@pytest.fixture
def alone(monkeypatch):
    """As in a process without a session."""
    monkeypatch.setattr(SparkSession, "getActiveSession", lambda: None)
    for name in ("SPARK_REMOTE", "PYSPARK_GATEWAY_PORT"):
        monkeypatch.delenv(name, raising=False)


def settings(folder, *assignments):
    return read_settings(None, assignments, {"lake": str(folder)})


def needing(folder, *features):
    """Make the table one that asks its readers for features, as Delta does: by a commit."""
    log = folder / TABLE / "_delta_log"
    commit = log / f"{len([*log.glob('*.json')]):020}.json"
    protocol = {"minReaderVersion": 3, "minWriterVersion": 7}
    named = {"readerFeatures": list(features), "writerFeatures": list(features)}
    commit.write_text(json.dumps({"protocol": protocol | named}))


@pytest.mark.usefixtures("alone")
def test_a_small_lake_in_a_folder_is_answered_by_the_engine_embedded(folder):
    choice = choose_engine(settings(folder), [TABLE, "queues"])
    assert (choice.engine, choice.why, choice.rows) == (Engine.EMBEDDED, "", 1)


@pytest.mark.usefixtures("alone")
def test_only_the_files_of_a_period_count_towards_the_limit(spark, tmp_path):
    lake = lake_with(spark, tmp_path, ["messages"])
    for day in (1, 2, 3):
        put_rows(lake, "messages", [{"put_time": datetime(2026, 3, day, 12, tzinfo=UTC)}])
    span = TimeSpan.parse("2026-03-02", "2026-03-03")
    choice = choose_engine(settings(tmp_path, "embedded_rows=2"), ["messages"], span=span)
    assert (choice.engine, choice.rows) == (Engine.EMBEDDED, 1)


@pytest.mark.usefixtures("alone")
@pytest.mark.parametrize(
    ("assignments", "why"),
    [
        (
            ["embedded_rows=0"],
            "the command must read 1 row, but the embedded_rows setting allows only 0",
        ),
        (["engine=spark"], "engine spark was requested"),
    ],
)
def test_settings_lead_to_spark(folder, assignments, why):
    choice = choose_engine(settings(folder, *assignments), [TABLE])
    assert (choice.engine, choice.why, choice.rows) == (Engine.SPARK, why, 1)


@pytest.mark.quick
@pytest.mark.usefixtures("alone")
def test_other_places_lead_to_spark():
    places = ({"lake": "hdfs://names/lake"}, {"lake": "file:///a/lake"}, {"catalog": "main.mq"})
    for place in places:
        named = read_settings(None, (), place)
        choice = choose_engine(named, [TABLE])
        assert choice.engine is Engine.SPARK
        assert next(iter(place.values())) in choice.why
        is_elsewhere = "hdfs" in choice.why
        assert ("is not a local folder" in choice.why) is is_elsewhere
        with pytest.raises(EngineError, match="use --engine spark"):
            choose_engine(named.model_copy(update={"engine": "embedded"}), [TABLE])


@pytest.mark.usefixtures("alone")
@pytest.mark.parametrize("feature", ["deletionVectors", "columnMapping", "typeWidening"])
def test_a_table_with_features_that_are_not_known_leads_to_spark(folder, feature):
    needing(folder, feature)
    choice = choose_engine(settings(folder), [TABLE])
    assert choice.engine is Engine.SPARK
    assert TABLE in choice.why
    with pytest.raises(EngineError, match=TABLE) as caught:
        choose_engine(settings(folder, "engine=embedded"), [TABLE])
    assert describe_failure(caught.value)[1] == 2


TOUCHED = {
    "a property": lambda x: x.set_table_properties({"delta.appendOnly": "true"}),
    "a column": lambda x: x.add_columns(Field("note", "string")),
    "a constraint": lambda x: x.add_constraint({"other": "snapshot_id <> 'S9'"}),
}


@pytest.mark.usefixtures("alone")
@pytest.mark.parametrize("what", TOUCHED)
def test_a_table_with_more_than_ours_have_leads_to_spark_where_it_is_to_be_written(folder, what):
    writes = ["queues", TABLE]
    assert choose_engine(settings(folder), [], writes=writes).engine is Engine.EMBEDDED
    TOUCHED[what](DeltaTable(folder / TABLE).alter)
    choice = choose_engine(settings(folder), [], writes=writes)
    assert choice.engine is Engine.SPARK
    assert TABLE in choice.why
    assert choose_engine(settings(folder), [TABLE]).engine is Engine.EMBEDDED
    asked = settings(folder, "engine=embedded")
    assert choose_engine(asked, [], writes=writes).engine is Engine.EMBEDDED


def test_a_table_that_became_unreadable_is_refused_when_it_is_read(spark, folder):
    needing(folder, "columnMapping")
    with pytest.raises((EngineError, MissingLakeError)):
        Lake(spark, str(folder)).read(TABLE)


@pytest.mark.usefixtures("alone")
@pytest.mark.parametrize("variable", ["SPARK_REMOTE", "PYSPARK_GATEWAY_PORT"])
def test_a_session_that_was_prepared_is_used(folder, monkeypatch, variable):
    monkeypatch.setenv(variable, "sc://somewhere")
    choice = choose_engine(settings(folder), [TABLE])
    assert (choice.engine, choice.why) == (Engine.SPARK, "a Spark session was supplied")
    assert choose_engine(settings(folder, "engine=embedded"), [TABLE]).engine is Engine.EMBEDDED


@pytest.mark.usefixtures("alone")
@pytest.mark.parametrize("platform", ["darwin", "win32"])
def test_outside_linux_the_embedded_engine_runs_only_on_request(folder, monkeypatch, platform):
    monkeypatch.setattr("clwl_spark.spark.private_port.sys", SimpleNamespace(platform=platform))
    assert choose_engine(settings(folder), [TABLE]).engine is Engine.SPARK
    assert choose_engine(settings(folder, "engine=embedded"), [TABLE]).engine is Engine.EMBEDDED
    assert not has_helper.__wrapped__()


@pytest.mark.usefixtures("alone")
def test_without_sail_or_with_another_one_spark_answers_and_one_line_says_so(folder, monkeypatch):
    def absent(_name):
        raise metadata.PackageNotFoundError

    for version, said in ((absent, "not installed"), (lambda _: "0.0.1", "pysail is 0.0.1")):
        monkeypatch.setattr(embedded.metadata, "version", version)
        assert said in why_no_embedded_engine()
        assert f"pip install pysail=={SAIL}" in why_no_embedded_engine()
        choice = choose_engine(settings(folder), [TABLE])
        assert choice.engine is Engine.SPARK
        assert choice.is_lacking


@pytest.mark.usefixtures("alone")
def test_what_spark_alone_does_says_so(folder):
    assert choose_engine(settings(folder), [TABLE], "because").why == "because"
    with pytest.raises(EngineError, match="because"):
        choose_engine(settings(folder, "engine=embedded"), [TABLE], "because")


def test_a_plan_that_sail_refuses_is_one_sentence_with_the_remedy(spark):
    with pytest.raises(PlanRefusedError) as caught, explaining_engine_errors("explain"):
        spark.sql("SELECT no_such_function(1)").collect()
    said, code = describe_failure(caught.value)
    assert "clwl explain" in said
    assert said.endswith("--engine spark")
    assert "\n" not in said
    assert code == 3


def test_folders_with_unusual_names_are_read(spark, folder, monkeypatch, tmp_path):
    place = tmp_path / "we ird [1] {a,b} 100% ü*?#x"
    shutil.copytree(folder, place)
    monkeypatch.setattr("clwl_spark.lakehouse.store.local_reads.INLINE_ROWS", 0)
    rows = Lake(spark, str(place)).read(TABLE).collect()
    assert [row.snapshot_id for row in rows] == ["S1"]
    assert plain_path(spark, "/a/b.c-1=2") == "/a/b.c-1=2"


@pytest.mark.quick
def test_a_session_from_which_nothing_came_for_long_is_not_forgotten(monkeypatch):
    monkeypatch.setenv("SAIL_SPARK__SESSION_TIMEOUT_SECS", "1")
    monkeypatch.setattr(embedded, "_ALIVE_SECONDS", 0.2)
    with embedded.embedded_session() as session:
        kept = session.range(3)
        assert kept.count() == 3
        time.sleep(3)
        assert kept.count() == 3


@pytest.mark.quick
def test_no_rows_are_lost_if_grpc_skips_decompression(monkeypatch):
    # In a rare race, gRPC does this to a query's last batch. The option does it to every message.
    options = [*ChannelBuilder.GRPC_DEFAULT_OPTIONS, ("grpc.per_message_decompression", 0)]
    monkeypatch.setattr(ChannelBuilder, "GRPC_DEFAULT_OPTIONS", options)
    with embedded.embedded_session() as session:
        assert sorted(session.range(3000).toArrow()["id"].to_pylist()) == list(range(3000))


@pytest.mark.quick
def test_a_query_fails_if_its_last_batch_cannot_be_decoded(monkeypatch):
    decode = proto.ExecutePlanResponse.FromString

    def corrupting_last(data):
        is_last = decode(data).arrow_batch.row_count == 1
        return decode(data[:-1] if is_last else data)

    # Once gRPC has the status OK, it cannot abort the call any more.
    monkeypatch.setattr("grpc._channel._abort", lambda *_: None)
    monkeypatch.setattr(proto.ExecutePlanResponse, "FromString", corrupting_last)
    with embedded.embedded_session() as session, pytest.raises(DecodeError):
        session.range(0, 1025, 1, 1).toArrow()  # Sail sends 1,024 rows, and then one.


@pytest.fixture
def breaking():
    """A channel to a server whose calls and queries break off twice, and then give b"done"."""
    broken = Counter()

    def answered(_request, context):
        broken["calls"] += 1
        if broken["calls"] <= 2:
            context.abort(grpc.StatusCode.INTERNAL, "handler panicked")
        return b"done"

    def queried(_request, context):
        yield b"a row"
        context.abort(grpc.StatusCode.UNAVAILABLE, "connection lost")

    handlers = {
        "call": grpc.unary_unary_rpc_method_handler(answered),
        "query": grpc.unary_stream_rpc_method_handler(queried),
    }
    server = grpc.server(ThreadPoolExecutor(1))
    server.add_generic_rpc_handlers([grpc.method_handlers_generic_handler("engine", handlers)])
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    with grpc.insecure_channel(f"127.0.0.1:{port}") as channel:
        yield channel
    server.stop(None)


def test_a_call_that_broke_off_is_made_again_and_a_query_is_not(spark, breaking):
    def retried(ask):
        for attempt in Retrying(spark.client.get_retry_policies()):
            with attempt:
                ask()

    answers, rows = [], []
    retried(lambda: answers.append(breaking.unary_unary("/engine/call")(b"")))
    assert answers == [b"done"]
    with pytest.raises(grpc.RpcError, match="connection lost"):
        retried(lambda: rows.extend(breaking.unary_stream("/engine/query")(b"")))
    assert rows == [b"a row"]


def test_what_sail_says_of_a_plan_is_not_asked_again(spark, monkeypatch):
    frame = spark.sql("SELECT no_such_function(1)")
    (policy,) = spark.client.get_retry_policies()
    can_retry, decisions = policy.can_retry, []

    def recording(error):
        decisions.append(can_retry(error))
        return decisions[-1]

    monkeypatch.setattr(policy, "can_retry", recording)
    with pytest.raises(PySparkException):
        _ = frame.schema
    assert decisions == [False]
