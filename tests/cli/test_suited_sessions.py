"""A session of Spark that a command starts suits what the command reads."""

import pyarrow as pa
import pytest
from deltalake import DeltaTable, TableFeatures, write_deltalake
from pyspark.sql import SparkSession

from clwl_spark.cli import main
from clwl_spark.cli.base import session
from clwl_spark.cli.base.options import TableAccess
from clwl_spark.cli.base.session import _session_settings
from clwl_spark.engines import Engine, EngineChoice
from clwl_spark.errors import UsageError
from clwl_spark.lakehouse.store import sessions
from clwl_spark.spark.conf import PLANNING_WORK, SMALL_WORK
from clwl_spark.tables import ROUTED, TOPOLOGY_TABLES

pytestmark = pytest.mark.full

CASES = {
    "few rows": (100, "snapshots", ROUTED, SMALL_WORK),
    "millions of statuses": (9_000_000, "snapshots", TOPOLOGY_TABLES, {}),
    "report of millions": (8_000_000, "outcomes", ROUTED, PLANNING_WORK),
    "report of a billion": (10**9, "outcomes", ROUTED, {}),
    "report in a catalog": (None, "outcomes", ROUTED, {}),
    "explain in a catalog": (None, "snapshots", TOPOLOGY_TABLES, PLANNING_WORK),
    "what-if in a catalog": (None, "snapshots", ROUTED, {}),
    "route in a catalog": (None, "messages", TOPOLOGY_TABLES, {}),
    "maintain in a catalog": (None, "snapshots", (), {}),
}


@pytest.mark.quick
@pytest.mark.parametrize(("rows", "needs", "reads", "wanted"), CASES.values(), ids=CASES)
def test_java_keeps_its_second_compiler_where_many_rows_may_come(rows, needs, reads, wanted):
    assert (
        _session_settings(EngineChoice(Engine.SPARK, rows=rows), TableAccess(reads, needs=needs))
        == wanted
    )


@pytest.fixture
def suited(tmp_path, monkeypatch):
    """Spark's settings that a command asks for, about the lake in `tmp_path`."""
    asked = []

    def session_for(_choice, _settings, _name, suited):
        asked.append(suited)
        raise UsageError("no further")

    def of(*words):
        main([*map(str, words), "--lake", str(tmp_path), "--engine", "spark"])
        return asked.pop()

    monkeypatch.setattr(SparkSession, "getActiveSession", lambda: None)
    monkeypatch.setattr(session, "session_for", session_for)
    return of


FEW_AND_MANY = pytest.mark.parametrize(("rows", "wanted"), [(10, SMALL_WORK), (200_000, {})])


TRAFFIC_READ = {
    "explain --from QM1 --object Q": (),
    "shares --from QM1 --object Q": (),
    "xmitq --qmgr QM1": (),
    "what-if --sweep all --put QM1:Q": (),
    "shares --traffic": ("messages",),
    "what-if --sweep all": ("messages",),
    "insights": (),  # It reads the counts, or only aggregates the messages.
    "incident --object Q --since 10:00": ("outcomes",),
    "xmitq --qmgr QM1 --channel C --start-at 2026-01-01T00:00:00Z": ("messages", "outcomes"),
}


@pytest.mark.usefixtures("suited")
@pytest.mark.parametrize("words", TRAFFIC_READ)
def test_only_a_table_that_is_read_makes_a_question_need_spark(tmp_path, capsys, words):
    # Each combination of the tables has its own total.
    sizes = {"messages": 10, "outcomes": 20}
    for table, rows in sizes.items():
        write_deltalake(tmp_path / table, pa.table({"put_seq": range(rows)}))
    few = ("--engine", "embedded", "--set", "embedded_rows=9")
    main([*words.split(), "--lake", str(tmp_path), *few])
    read = sum(sizes[table] for table in TRAFFIC_READ[words])
    assert (f"must read {read} rows" if read else "no further") in capsys.readouterr().err


@pytest.mark.slow
@pytest.mark.usefixtures("suited")
def test_messages_that_only_spark_reads_lead_to_spark(tmp_path, capsys):
    write_deltalake(tmp_path / "messages", pa.table({"put_seq": range(10)}))
    words = ["lint", "--lake", str(tmp_path), "--engine", "auto", "--set", "embedded_rows=9"]
    chosen = []
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(sessions, "is_session_given", lambda: False)
        patch.setattr(session, "log_engine_choice", chosen.append)
        main(words)
        table = DeltaTable(tmp_path / "messages")
        table.alter.add_feature(
            TableFeatures.DeletionVectors, allow_protocol_versions_increase=True
        )
        main(words)
    assert [x.engine for x in chosen] == [Engine.EMBEDDED, Engine.SPARK]
    assert "deletionVectors" in chosen[1].why
    assert capsys.readouterr().err.count("no further") == 2


def test_nobody_knows_how_many_messages_follow(tmp_path, suited):
    write_deltalake(tmp_path / "messages", pa.table({"put_seq": range(10)}))
    assert suited("route", "--follow") == {}


def test_nobody_knows_how_long_standard_input_is(suited):
    assert suited("ingest", "-", "--snapshot", "S1") == {}


@FEW_AND_MANY
def test_messages_that_are_made_up_count(suited, rows, wanted):
    assert suited("generate", "--messages", rows) == wanted


def test_statuses_that_are_made_up_count(suited):
    assert suited("generate", "--messages", 10, "--qmgrs", 1_000) == {}


@pytest.mark.slow
@pytest.mark.usefixtures("suited")
@pytest.mark.parametrize(("by", "engine"), [("day", Engine.EMBEDDED), ("qmgr", Engine.SPARK)])
def test_many_messages_that_would_be_held_in_memory_lead_to_spark(tmp_path, by, engine):
    rows = pa.table({"put_seq": range(10), by: ["A"] * 10})
    write_deltalake(tmp_path / "messages", rows, partition_by=[by])
    chosen = []
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(sessions, "is_session_given", lambda: False)
        patch.setattr(session, "log_engine_choice", chosen.append)
        main(["lint", "--lake", str(tmp_path), "--engine", "auto", "--set", "embedded_rows=9"])
    assert [x.engine for x in chosen] == [engine]
