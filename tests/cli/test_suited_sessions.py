"""A session of Spark that a command starts suits what the command reads."""

import pyarrow as pa
import pytest
from deltalake import write_deltalake

from clwl_spark.cli import main, work
from clwl_spark.cli.work import ROUTED, TOPOLOGY_TABLES, Writes, _suited
from clwl_spark.delta import sessions
from clwl_spark.delta.sessions import Engine, EngineChoice
from clwl_spark.errors import UsageError
from clwl_spark.spark.local_settings import ROWS_BEYOND_JAVA, SMALL_WORK

CASES = {
    "few rows": (100, "snapshots", ROUTED, SMALL_WORK),
    "millions of statuses": (9_000_000, "snapshots", TOPOLOGY_TABLES, {}),
    "explain in a catalog": (None, "snapshots", TOPOLOGY_TABLES, ROWS_BEYOND_JAVA),
    "what-if in a catalog": (None, "snapshots", ROUTED, {}),
    "route in a catalog": (None, "messages", TOPOLOGY_TABLES, {}),
    "maintain in a catalog": (None, "snapshots", (), {}),
}


@pytest.mark.parametrize(("rows", "needs", "reads", "wanted"), CASES.values(), ids=CASES)
def test_java_keeps_its_second_compiler_where_many_rows_may_come(rows, needs, reads, wanted):
    assert _suited(EngineChoice(Engine.SPARK, rows=rows), needs, reads, Writes()) == wanted


@pytest.mark.parametrize(("messages", "wanted"), [(10, SMALL_WORK), (200_000, {})])
def test_messages_that_wait_count_however_small_the_topology_is(
    tmp_path, monkeypatch, messages, wanted
):
    write_deltalake(tmp_path / "messages", pa.table({"put_seq": range(messages)}))
    asked = []

    def session_for(_choice, _settings, _name, suited):
        asked.append(suited)
        raise UsageError("no further")

    monkeypatch.setattr(sessions, "running_session", lambda: None)
    monkeypatch.setattr(work, "session_for", session_for)
    main(["route", "--lake", str(tmp_path), "--engine", "spark"])
    assert asked == [wanted]
