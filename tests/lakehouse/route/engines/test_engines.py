"""Tables that only Spark can route, and what only its engine does."""

from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
from pyspark.sql import SparkSession
from support.lakes.templates import share_plans, template
from support.random_cases.worlds import put_rows

from clwl_spark.errors import EngineError
from clwl_spark.lakehouse.route.engines.plans import PlanProvider
from clwl_spark.lakehouse.route.run import RouteOptions, RunSummary, route
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.tables import CLUSTER_CHANNELS, MESSAGES, QUEUES, SNAPSHOTS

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


@pytest.mark.parametrize("step", ["plan_new_messages", "messages"])
def test_untidy_rows_are_normalized_whenever_they_arrive(spark, tmp_path, monkeypatch, step):
    """They arrive after the survey of the names, or just as the stream starts."""
    lake, embedded = _filled(spark, tmp_path / "spark"), _filled(spark, tmp_path / "embedded")
    changes = ({"qmgr": "A "}, {"object_name": "queue:///Q"}, {"bind": "?"}, {"object_name": "Q Q"})
    untidy = [put | change for put, change in zip(_messages(4, 11), changes, strict=True)]
    put_rows(embedded, "messages", untidy)
    _routed(embedded, "embedded")

    do_step = getattr(PlanProvider, step)

    def step_then_append(provider):
        result = do_step(provider)
        if lake.count("messages") == 10:
            put_rows(lake, "messages", untidy)
        return result

    monkeypatch.setattr(PlanProvider, step, step_then_append)
    summary = _routed(lake, "spark")

    assert (summary.engine, summary.outcomes, summary.rejected) == ("spark", 12, 2)
    assert _results(lake) == _results(embedded)
    assert SparkSession.getActiveSession() is spark


def _results(lake: Lake) -> list[dict[str, Any]]:
    rows = (*lake.rows("outcomes"), *lake.rows("rejected_messages"))
    comparable = ({**row, "run_id": None, "rejected_at": None} for row in rows)
    return sorted(comparable, key=lambda row: row["put_seq"])


def test_rows_with_a_deletion_vector_are_not_routed(spark: SparkSession, tmp_path: Path) -> None:
    lake = _filled(spark, tmp_path)
    name = lake.sql_name("messages")
    spark.sql(f"ALTER TABLE {name} SET TBLPROPERTIES (delta.enableDeletionVectors = true)")
    spark.sql(f"DELETE FROM {name} WHERE put_seq > 6")  # noqa: S608 (our own names)
    summary = _routed(lake)
    assert (summary.engine, summary.messages) == ("spark", 6)
    put_rows(lake, "messages", _messages(1, 50))
    with pytest.raises(EngineError, match="reader that supports deletionVectors"):
        _routed(lake, "embedded")
