"""Materialized rows survive lost blocks and changed sources, and leave nothing behind."""

import os
import shutil
from contextlib import ExitStack
from unittest.mock import patch

import pytest
from pyspark.sql.connect.session import SparkSession as ConnectSession
from structlog.testing import capture_logs

import clwl_spark as cw
from clwl_spark.spark import stored_rows
from clwl_spark.spark.conf import with_settings
from clwl_spark.spark.embedded import CONNECT_MODE
from clwl_spark.spark.internals import keeping_active_session
from clwl_spark.spark.materialize import checkpoint, releasing

pytestmark = [pytest.mark.full, pytest.mark.spark]


@pytest.fixture
def session(request, spark, server, tmp_path):
    """A new session, in an empty schema whose tables are in `tmp_path`."""
    spark.sql(f"CREATE SCHEMA kept LOCATION '{tmp_path / 'tables'}'")
    with ExitStack() as stack:
        stack.callback(spark.sql, "DROP SCHEMA kept CASCADE")
        if request.param == "classic":
            session = spark.newSession()
            stack.enter_context(keeping_active_session())
            stack.callback(spark._jvm.SparkSession.setActiveSession, spark._jsparkSession)
        else:
            stack.enter_context(patch.dict(os.environ, {CONNECT_MODE: "1"}))
            session = ConnectSession.builder.remote(server).create()
            stack.callback(session.stop)
        session.sql("USE kept")
        yield session


def lose_blocks(spark):
    """Drop all cached blocks and shuffle files, as the loss of every executor does."""
    context = spark.sparkContext._jsc
    for rdd in [*context.getPersistentRDDs()]:
        context.sc().env().blockManager().master().removeRdd(rdd, True)
    context.sc().env().mapOutputTracker().removeOutputsOnExecutor("driver")


def wide(session):
    return session.range(9).selectExpr(
        "id", "unhex(repeat('ff', id * 300)) AS `a b`", "array(struct(id)) AS `c.d`"
    )


@pytest.mark.parametrize("session", ["classic"], indirect=True)
def test_rows_are_computed_at_once(session, tmp_path):
    wide(session).write.parquet(str(tmp_path / "in"))
    with with_settings(session, {"spark.sql.adaptive.enabled": "true"}):
        kept = checkpoint(session.read.parquet(str(tmp_path / "in")).distinct())
        assert checkpoint(kept.where("id < 0")).collect() == []
    shutil.rmtree(tmp_path / "in")
    assert sorted(kept.collect()) == wide(session).collect()


@pytest.mark.parametrize(
    ("session", "place"), [("classic", "rows"), ("connect", "tables")], indirect=["session"]
)
def test_large_rows_are_stored_and_removed(session, tmp_path, monkeypatch, place):
    monkeypatch.setattr(stored_rows, "DRIVER_BYTES", 8000)
    stored_rows.store_rows_under(session, str(tmp_path) if place == "rows" else "")
    stops = []
    monkeypatch.setattr(session, "stop", lambda: stops.append([*tmp_path.glob("*/*")]))
    with releasing():
        assert sorted(checkpoint(wide(session), detached=True).collect()) == wide(session).collect()
        checkpoint(wide(session).select("id"), detached=True)
        checkpoint(wide(session), detached=True)
        assert len([*tmp_path.glob(f"{place}/*")]) == 2
    checkpoint(wide(session), detached=True)
    assert len([*tmp_path.glob(f"{place}/*")]) == 1
    session.stop()
    assert stops == [[]]


@pytest.mark.parametrize("session", ["classic"], indirect=True)
def test_the_driver_holds_rows_that_the_workers_store_out_of_its_sight(
    session, tmp_path, monkeypatch
):
    monkeypatch.setattr(stored_rows, "DRIVER_BYTES", 8000)
    copy = stored_rows.copy_to_folder
    monkeypatch.setattr(stored_rows, "copy_to_folder", lambda *x: copy(*x).limit(4))
    stored_rows.store_rows_under(session, str(tmp_path))
    with releasing(), capture_logs() as logs:
        assert checkpoint(wide(session), detached=True).count() == 9
    assert [x["log_level"] for x in logs] == ["warning"]


@pytest.mark.parametrize("session", ["classic"], indirect=True)
def test_a_batch_stays_the_same_while_its_tables_are_written(spark, session, tmp_path):
    for name in ("APP", "ONE", "TWO"):
        text = f"DEFINE CHANNEL(TO.{name}) CHLTYPE(CLUSRCVR) CLUSTER(C) CONNAME('{name}')\n"
        host = "ALTER QMGR REPOS(C)\nDEFINE QLOCAL(WORK) CLUSTER(C) DEFBIND(NOTFIXED)\n"
        (tmp_path / f"{name}.mqsc").write_text(text if name == "APP" else text + host)
    topology = cw.topology([*tmp_path.glob("*.mqsc")], spark=session)

    def put(start, end):
        session.range(start, end, 1, 1).selectExpr(
            "'APP' qmgr", "id put_seq", "'2026-03-02T12:00:00Z' put_time", "'WORK' object_name"
        ).write.mode("append").saveAsTable("puts")
        return session.table("puts")

    outcomes, state = cw.route(put(0, 1), topology, return_state=True, hops=0)
    outcomes.write.saveAsTable("outcomes")
    state.write.saveAsTable("state")
    stored = {"state": session.table("state"), "earlier": session.table("outcomes")}
    outcomes, state = cw.route(
        put(1, 3), topology, return_state=True, duplicates="reject", hops=0, **stored
    )
    put(3, 4)
    lose_blocks(spark)
    state.write.mode("overwrite").saveAsTable("state")
    outcomes.write.mode("append").saveAsTable("outcomes")
    lose_blocks(spark)
    rows = sorted((x.put_seq, x.dest_qmgr or x.error) for x in outcomes.collect())
    assert rows == [(0, "DUPLICATE"), (1, "TWO"), (2, "ONE")]
    assert [x.batch_id for x in session.table("state").collect()] == [1]
