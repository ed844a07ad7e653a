"""Runs that follow new messages, and the tables that they need."""

import itertools
import shutil
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pyarrow as pa
import pytest
from deltalake import write_deltalake
from pyspark.sql import SparkSession
from support.random_cases.worlds import put_rows

from clwl_spark.errors import MissingColumnsError, MissingLakeError
from clwl_spark.lakehouse.route.run import RouteOptions, follow, route
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.routing.planning.plans import Planner, Plans
from clwl_spark.tables import CLUSTER_CHANNELS, MESSAGES, QUEUES, SNAPSHOTS, TABLES

pytestmark = pytest.mark.full

AT = datetime(2026, 1, 1, tzinfo=UTC)
SNAPSHOT = {"snapshot_id": "S", "valid_from": AT, "status": "VALID"}
MINE = {"snapshot_id": "S", "observer": "*"}
NAMES = ["qm_%.one", "QM%2", "QM/3.x", "QMÄ", "Q" * 48]


def _tables() -> dict[str, list[dict[str, Any]]]:
    """One cluster of queue managers with odd names; each but the first hosts a queue."""
    return {
        "snapshots": [SNAPSHOT],
        "cluster_channels": [
            MINE | {"qmgr": name, "channel": f"TO.{at}", "cluster": "K"}
            for at, name in enumerate(NAMES)
        ],
        "queues": [
            MINE | {"qmgr": name, "queue": "A_b.%/", "cluster": "K", "qtype": "QLOCAL"}
            for name in NAMES[1:]
        ],
    }


def _messages(count: int, first: int = 1) -> list[dict[str, Any]]:
    return [
        {"qmgr": NAMES[0], "put_seq": first + at, "put_time": AT, "object_name": "A_b.%/"}
        | {"bind": "NOT_FIXED"}
        for at in range(count)
    ]


def _fill(lake: Lake) -> None:
    lake.create([SNAPSHOTS, CLUSTER_CHANNELS, QUEUES, MESSAGES])
    for name, rows in _tables().items():
        put_rows(lake, name, rows)
    put_rows(lake, "messages", _messages(8))


@pytest.mark.slow
def test_following_routes_new_messages_and_applies_a_new_snapshot_from_its_start(
    spark: SparkSession, tmp_path: Path
) -> None:
    lake = Lake(spark, str(tmp_path))
    _fill(lake)
    routed: list[int] = []
    for summary in follow(lake, RouteOptions(state_partitions=1), 0.1, lambda: len(routed) > 1):
        routed.append(summary.outcomes)
        if len(routed) == 1:
            later = SNAPSHOT | {"snapshot_id": "T", "valid_from": AT.replace(hour=1)}
            put_rows(lake, "snapshots", [later])
            new = [row | {"put_time": AT.replace(hour=2)} for row in _messages(3, 9)]
            put_rows(lake, "messages", new)
    assert routed == [8, 3]
    reasons = lake.read("outcomes").where("snapshot_id = 'T'").select("reason").distinct()
    assert [row["reason"] for row in reasons.collect()] == [2085]


@pytest.mark.fault(14)
def test_missing_tables_and_columns_are_named(spark: SparkSession, tmp_path: Path) -> None:
    lake = Lake(spark, str(tmp_path))
    with pytest.raises(MissingLakeError, match="no table 'messages'"):
        route(lake, RouteOptions())
    write_deltalake(lake.path("messages"), pa.table({"id": [1]}))
    with pytest.raises(MissingColumnsError, match="'qmgr'"):
        route(lake, RouteOptions())


@pytest.mark.quick
def test_every_table_and_column_has_a_comment() -> None:
    assert all(table.comment and table.columns for table in TABLES.values())
    assert all(column.comment for table in TABLES.values() for column in table.columns)


def _followed(lake: Lake) -> Iterator[int]:
    """The messages of each batch, until nothing has come for some polls."""
    asked = itertools.count()
    for summary in follow(lake, RouteOptions(), 0, lambda: next(asked) > 20):
        yield summary.messages


@pytest.mark.slow
def test_following_notices_a_recreated_or_deleted_messages_table(
    spark: SparkSession, tmp_path: Path
) -> None:
    lake = Lake(spark, str(tmp_path))
    _fill(lake)
    batches = _followed(lake)
    assert next(batches) == 8
    version = lake.version("messages")
    shutil.rmtree(lake.path("messages"))
    lake.create([MESSAGES])
    put_rows(lake, "messages", _messages(11))
    assert (lake.version("messages"), next(batches)) == (version, 3)
    shutil.rmtree(lake.path("messages"))
    with pytest.raises(MissingLakeError, match="no table 'messages'"):
        next(batches)


@pytest.mark.slow
def test_plans_are_made_again_if_their_snapshot_changes_while_following(
    spark: SparkSession, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    lake = Lake(spark, str(tmp_path))
    _fill(lake)
    plan = Planner.plan

    def plans(*given: Any) -> Plans:
        monkeypatch.setattr(Planner, "plan", plan)
        made = plan(*given)
        lake.delete("queues", "qmgr", *NAMES[2:])
        row = SNAPSHOT | {"loaded_at": AT}
        lake.merge("snapshots", lake.arrow_rows("snapshots", [[*map(row.get, SNAPSHOTS.names)]]))
        return made

    monkeypatch.setattr(Planner, "plan", plans)
    assert next(_followed(lake)) == 8
    assert {x["dest_qmgr"] for x in lake.rows("outcomes")} == {NAMES[1]}
