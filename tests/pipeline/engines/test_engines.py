"""Tables that only Spark can route, and what only its engine does."""

from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pyarrow as pa
import pyarrow.compute as pc
import pyarrow.parquet as pq
import pytest
from deltalake import DeltaTable
from pyspark.sql import SparkSession
from support.lakes.templates import share_plans, template
from support.random_cases.worlds import put_rows

from clwl_spark.errors import EngineError
from clwl_spark.pipeline.engines.choose import why_tables_need_spark
from clwl_spark.pipeline.intake import pending as asked
from clwl_spark.pipeline.run import WRITTEN, RouteOptions, RunSummary, route
from clwl_spark.settings import read_settings
from clwl_spark.store import sessions
from clwl_spark.store.lake import Lake
from clwl_spark.tables import CLUSTER_CHANNELS, MESSAGES, OUTCOMES, QUEUES, SNAPSHOTS

pytestmark = [pytest.mark.full, pytest.mark.spark]


AT = datetime(2026, 1, 1, 12, tzinfo=UTC)
MINE = {"snapshot_id": "S", "observer": "*"}
TABLES = {
    "snapshots": [{"snapshot_id": "S", "valid_from": AT, "status": "VALID"}],
    "cluster_channels": [
        MINE | {"qmgr": name, "channel": f"TO.{name}", "cluster": "K"} for name in ("A", "B", "C")
    ],
    "queues": [
        MINE | {"qmgr": name, "queue": "Q", "cluster": "K", "qtype": "QLOCAL"}
        for name in ("B", "C")
    ],
}


def _messages(count: int, first: int = 1) -> list[dict[str, Any]]:
    return [
        {
            "qmgr": "A",
            "put_seq": at,
            "message_id": at.to_bytes(24, "big"),
            "put_time": AT + timedelta(microseconds=1_001 * at),
            "object_name": "Q",
            "bind": "NOT_FIXED",
        }
        for at in range(first, first + count)
    ]


def _filled(spark: SparkSession, root: Path) -> Lake:
    """A lake with ten messages, whose requests are planned."""
    lake = _unplanned(spark, root)
    share_plans(_planned(spark), lake)
    return lake


def _unplanned(spark: SparkSession, root: Path) -> Lake:
    lake = Lake(spark, str(root))
    lake.create([SNAPSHOTS, CLUSTER_CHANNELS, QUEUES, MESSAGES])
    for name, rows in TABLES.items():
        put_rows(lake, name, rows)
    put_rows(lake, "messages", _messages(10))
    return lake


def _planned(spark: SparkSession) -> Lake:
    return Lake(spark, str(template(TABLES, lambda x: _routed(_unplanned(spark, x), "embedded"))))


def _routed(lake: Lake, engine: str = "auto") -> RunSummary:
    return route(lake, RouteOptions(state_partitions=1, engine=engine))


def test_many_requests_are_planned_by_a_stream(spark, tmp_path, monkeypatch):
    monkeypatch.setattr(asked, "FEW_REQUESTS", 0)
    lake = _unplanned(spark, tmp_path)
    summary = _routed(lake, "arrow")  # an alias of spark
    assert (summary.engine, summary.outcomes) == ("spark", 10)
    assert len([*Path(lake.checkpoint_root).glob("plan-*")]) == 1
    assert lake.read("outcomes").where("dest_qmgr = 'B'").count() == 5
    assert SparkSession.getActiveSession() is spark


def test_statistics_are_of_the_answers_that_a_file_has(spark: SparkSession, tmp_path: Path) -> None:
    """Readers answer `min` and `max` by them alone; blocks of a queue manager share answers."""
    lake = _filled(spark, tmp_path)
    known, unknown, nowhere = ({}, {"object_name": "NO"}, {"object_qmgr": "NO"})
    for first, ways in ((11, (known, unknown)), (21, (unknown, nowhere))):
        put = [message | way for message in _messages(4) for way in ways]
        put_rows(lake, "messages", [x | {"put_seq": first + at} for at, x in enumerate(put)])
    _routed(lake)
    assert not [*Path(lake.checkpoint_root).glob("plan-*")], "few requests need no stream"
    table = DeltaTable(lake.path("outcomes"))
    files = pa.table(table.get_add_actions(flatten=True)).to_pylist()
    assert files
    for said in files:
        rows = pq.read_table(Path(table.table_uri) / said["path"])
        for name in set(OUTCOMES.skipped_by) - {"put_time"}:
            least_most = pc.min_max(rows[name]).as_py()
            assert [said[f"min.{name}"], said[f"max.{name}"]] == [*least_most.values()], name


def test_what_was_deleted_within_a_file_is_not_routed(spark: SparkSession, tmp_path: Path) -> None:
    lake = _filled(spark, tmp_path)
    name = lake.sql_name("messages")
    spark.sql(f"ALTER TABLE {name} SET TBLPROPERTIES (delta.enableDeletionVectors = true)")
    spark.sql(f"DELETE FROM {name} WHERE put_seq > 6")  # noqa: S608 (our own names)
    summary = _routed(lake)
    assert (summary.engine, summary.messages) == ("spark", 6)
    put_rows(lake, "messages", _messages(1, 50))
    with pytest.raises(EngineError, match="reader that supports deletionVectors"):
        _routed(lake, "embedded")


def test_files_of_another_folder_are_left_to_spark(spark: SparkSession, tmp_path: Path) -> None:
    lake = _filled(spark, tmp_path / "one")
    clone = Lake(spark, str(tmp_path / "other"))
    for name in ("messages", *TABLES):
        spark.sql(f"CREATE TABLE {clone.sql_name(name)} SHALLOW CLONE {lake.sql_name(name)}")
    share_plans(lake, clone)
    for one in (lake, clone):
        settings = read_settings(None, [], {"lake": one.root})
        asking = sessions._try_embedded(settings, ["queues"], "").why
        routing = why_tables_need_spark(one.path("messages"), one.path("outcomes"))
        assert ["shallow clone" in x for x in (asking, routing)] == [one is clone] * 2
    summary = _routed(clone)
    assert (summary.engine, summary.outcomes) == ("spark", 10)


def test_outcomes_that_only_spark_can_write_are_left_to_it(spark, tmp_path):
    lake = _filled(spark, tmp_path)
    lake.create(WRITTEN)
    alter = f"ALTER TABLE {lake.sql_name('outcomes')}"
    spark.sql(f"{alter} ADD CONSTRAINT late CHECK (put_seq > 0)")
    with pytest.raises(EngineError, match="has the constraint"):
        _routed(lake, "embedded")
    spark.sql(f"{alter} DROP CONSTRAINT late")
    spark.sql(
        f"{alter} SET TBLPROPERTIES (delta.columnMapping.mode = 'name', "
        "delta.minReaderVersion = '2', delta.minWriterVersion = '5')"
    )
    with pytest.raises(EngineError, match="needs a Delta writer that supports"):
        _routed(lake, "embedded")
    summary = _routed(lake)
    assert (summary.engine, summary.outcomes) == ("spark", 10)
