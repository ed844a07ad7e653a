"""Messages that are delivered twice: routed once where duplicates are rejected."""

import random
import shutil
from collections import Counter
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
from pyspark.sql import SparkSession
from support.kills.writes import killed_after
from support.lakes.damaged_lakes import lose_newest_commit, tables
from support.random_cases.clusters import random_case
from support.random_cases.worlds import World, comparable, put_rows
from support.reference.router import Reference

from clwl_spark.errors import LakeStateError
from clwl_spark.lakehouse.maintenance.repair import repair
from clwl_spark.lakehouse.route.run import RouteOptions, RunSummary, route
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.validate.reconcile import reconcile_lake
from clwl_spark.mq.vocabulary import Duplicates
from clwl_spark.tables import CLUSTER_CHANNELS, MESSAGES, QUEUES, SNAPSHOTS, TABLES

pytestmark = pytest.mark.full

Row = dict[str, Any]
AT = datetime(2026, 1, 1, 12, tzinfo=UTC)
MINE = {"snapshot_id": "S", "observer": "*"}
TOPOLOGY = {
    "snapshots": [{"snapshot_id": "S", "valid_from": AT, "status": "VALID"}],
    "cluster_channels": [
        MINE | {"qmgr": name, "channel": f"TO.{name}", "cluster": "K"}
        for name in ("A", "B", "C", "D")
    ],
    "queues": [
        MINE | {"qmgr": name, "queue": "Q", "cluster": "K", "qtype": "QLOCAL"}
        for name in ("B", "C", "D")
    ],
}


def _message(put_seq: int, message_id: bytes | None = b"M", **more: Any) -> Row:
    row = {
        "qmgr": "A",
        "put_seq": put_seq,
        "message_id": message_id,
        "put_time": AT + timedelta(seconds=put_seq),
        "object_name": "Q",
        "bind": "NOT_FIXED",
    }
    return row | more


def _lake(spark: SparkSession, root: Path) -> Lake:
    lake = Lake(spark, str(root))
    lake.create([SNAPSHOTS, CLUSTER_CHANNELS, QUEUES, MESSAGES])
    for name, rows in TOPOLOGY.items():
        put_rows(lake, name, rows)
    return lake


def _route(
    lake: Lake, *messages: Row, duplicates: str = "reject", engine: str = "embedded"
) -> RunSummary:
    if messages:
        put_rows(lake, "messages", messages)
    options = RouteOptions(state_partitions=1, duplicates=Duplicates(duplicates), engine=engine)
    return route(lake, options)


def _ways(lake: Lake) -> str:
    """Where the messages of A went, in the order in which it put them."""
    rows = lake.read("outcomes").toArrow().sort_by([("put_seq", "ascending")])
    return "".join(rows["dest_qmgr"].to_pylist())


def _rejected(lake: Lake) -> list[tuple[int, str]]:
    rows = lake.read("rejected_messages").toArrow()
    return sorted(zip(rows["put_seq"].to_pylist(), rows["error"].to_pylist(), strict=True))


def test_a_routed_message_is_rejected_and_takes_no_turn_when_it_repeats(
    spark: SparkSession, tmp_path: Path
) -> None:
    lake = _lake(spark, tmp_path)
    assert _route(lake, *(_message(x) for x in (1, 2))).outcomes == 2
    second = _route(lake, _message(2, msg_length=7), _message(3), _message(1))
    assert (second.messages, second.outcomes, second.rejected) == (3, 1, 2)
    assert second.out_of_order == 0
    assert _rejected(lake) == [(1, "DUPLICATE"), (2, "DUPLICATE")]
    assert _ways(lake) == "BCD"
    row = lake.read("rejected_messages").where("put_seq = 2").collect()[0]
    assert (row.msg_length, row.object_type, row.bind) == (7, None, "NOT_FIXED")
    assert row.put_time.replace(tzinfo=UTC) == AT + timedelta(seconds=2)


def test_without_a_message_id_qmgr_and_put_seq_identify_a_duplicate(
    spark: SparkSession, tmp_path: Path
) -> None:
    """No id and an empty one are the same; a message with one is another message."""
    lake = _lake(spark, tmp_path)
    assert _route(lake, _message(1, None), _message(1), _message(1, b"")).outcomes == 2
    assert _route(lake, _message(1, None), _message(1, b"N")).outcomes == 1
    assert _route(lake, _message(1, b""), _message(1), _message(1, None, qmgr="B")).outcomes == 1
    assert _rejected(lake) == [(1, "DUPLICATE")] * 4


@pytest.mark.core
def test_by_id_rejects_only_a_put_with_an_id_that_repeats_to_the_same_object(spark, tmp_path):
    _check_by_id(spark, tmp_path, "embedded")


@pytest.mark.spark
def test_by_id_rejects_the_same_puts_on_spark(spark, tmp_path):
    _check_by_id(spark, tmp_path, "spark")


def _check_by_id(spark: SparkSession, tmp_path: Path, engine: str) -> None:
    lake = _lake(spark, tmp_path)
    healthy = [
        _message(1),
        _message(1, object_name="OTHER"),
        _message(1, object_qmgr="B"),
        _message(1, qmgr="B", via="CLUSTER"),
        _message(2, None, msg_length=1),
        _message(2, None, msg_length=2),
        _message(3, bytes(24), msg_length=1),
        _message(3, bytes(24), msg_length=2),
    ]
    again = _message(1, put_time=AT + timedelta(hours=1))
    first = _route(lake, *healthy, again, duplicates="by_id", engine=engine)
    assert (first.outcomes, first.rejected) == (8, 1)

    late = [_message(1, object_name="THIRD"), _message(2, None, msg_length=3)]
    second = _route(
        lake, *late, _message(1, object_name="OTHER "), duplicates="by_id", engine=engine
    )
    assert (second.outcomes, second.rejected) == (2, 1)
    assert _rejected(lake) == [(1, "DUPLICATE")] * 2
    figures = reconcile_lake(lake).figures
    assert [figures[name] for name in ("lost", "repeated", "wrong")] == [0, 0, 0]


@pytest.mark.slow
def test_a_rejected_message_is_routed_once_it_is_corrected(
    spark: SparkSession, tmp_path: Path
) -> None:
    lake = _lake(spark, tmp_path)
    assert _route(lake, _message(1, bind="GLUED"), _message(2)).rejected == 1
    assert _route(lake, _message(1), _message(2, bind="GLUED")).outcomes == 1
    assert _rejected(lake) == [(1, "UNKNOWN_BIND"), (2, "UNKNOWN_BIND")]
    assert _route(lake, _message(1)).rejected == 1


def test_the_earlier_of_two_duplicates_in_one_batch_is_routed(
    spark: SparkSession, tmp_path: Path
) -> None:
    lake = _lake(spark, tmp_path)
    later = _message(1, put_time=AT + timedelta(hours=1), object_name="NOWHERE")
    assert _route(lake, later, _message(1)).by_reason == {"0": 1}
    assert lake.rows("rejected_messages")[0]["object_name"] == "NOWHERE"


@pytest.mark.slow
def test_a_killed_batch_rejects_the_same_duplicates_when_it_resumes(spark, tmp_path):
    """Its own outcomes do not make its messages duplicates, not even the late ones."""
    lake = _lake(spark, tmp_path)
    _route(lake, _message(1), _message(5))
    put_rows(lake, "messages", [_message(3), _message(5), _message(6), _message(6)])
    for table in ("outcomes", "rejected_messages", "balance_history"):
        with killed_after(table) as kill:
            _route(lake)
        assert kill.happened, table
    summary = _route(lake, duplicates="keep")
    assert (summary.messages, summary.outcomes, summary.rejected) == (4, 2, 2)
    assert _ways(lake) == "BDCB"
    assert _rejected(lake) == [(5, "DUPLICATE"), (6, "DUPLICATE")]


@pytest.mark.slow
def test_unreadable_outcomes_fail_the_check_for_duplicates(
    spark: SparkSession, tmp_path: Path
) -> None:
    lake = _lake(spark, tmp_path)
    _route(lake, _message(1))
    for file in (tmp_path / "outcomes").glob("*.parquet"):
        file.unlink()
    with pytest.raises(LakeStateError, match=r"cannot check .*batch 1.* Restore that table"):
        _route(lake, _message(1))


@pytest.mark.slow
def test_a_repaired_batch_rejects_the_same_duplicates(spark: SparkSession, tmp_path: Path) -> None:
    lake = _lake(spark, tmp_path)
    _route(lake, *(_message(x) for x in (1, 5)))
    _route(lake, _message(3), _message(5), _message(6), _message(6))
    expected = tables(lake)
    for table in ("outcomes", "router_memory"):
        lose_newest_commit(lake, table)
    assert [x.batch_id for x in repair(lake, RouteOptions(), lambda *_: None)] == [1]
    assert tables(lake) == expected


@pytest.mark.slow
def test_repairing_deleted_outcomes_rejects_the_same_duplicates(
    spark: SparkSession, tmp_path: Path
) -> None:
    lake = _lake(spark, tmp_path)
    for at in (1, 2, 3):
        _route(lake, _message(1), _message(at), _message(at + 1))
    expected = tables(lake)
    shutil.rmtree(lake.path("outcomes"))
    assert [x.batch_id for x in repair(lake, RouteOptions(), lambda *_: None)] == [0, 1, 2]
    assert tables(lake) == expected


TTL = timedelta(days=60)
"""Longer than any message here is late: what is later by three of it may miss its binding."""


@pytest.mark.slow
def test_results_equal_those_of_a_lake_without_the_duplicates(
    spark: SparkSession, tmp_path: Path
) -> None:
    """As the plain router says it, and as a lake says it that never had them."""
    chance = random.Random(0)
    cases = [random_case(random.Random(x), f"C{x:03d}.") for x in range(8)]
    world = World.made(spark, tmp_path / "with", cases, "v9")
    clean = World.made(spark, tmp_path / "without", cases, "v9")
    world.references = [Reference(x.tables, binding_ttl=TTL, duplicates="reject") for x in cases]
    expected: Counter[tuple[Any, ...]] = Counter()
    for messages in _delivered(chance, cases):
        told = [x.route(y) for x, y in zip(world.references, messages, strict=True)]
        expected.update(comparable(x) for outcomes in told for x in outcomes)
        world.append("messages", _shuffled(chance, messages), files=3)
        world.route(duplicates=Duplicates.REJECT, binding_ttl=TTL)
        clean.append("messages", _without_duplicates(world, messages), files=2)
        clean.route(binding_ttl=TTL)
    assert world.outcomes() == expected == clean.outcomes()
    rejected = Counter((x["qmgr"], x["put_seq"], x["error"]) for x in _all_rejected(world))
    assert rejected == world.rejected()
    assert sum(n for (*_, error), n in rejected.items() if error == "DUPLICATE") > 50
    for table in ("balance_history", "router_memory"):
        assert _sorted(world.lake, table) == _sorted(clean.lake, table)


def _delivered(chance: random.Random, cases: list[Any]) -> list[list[list[Row]]]:
    """(batches, cases) The messages of cases, some with no id, many delivered again.

    Others come late with a put_seq that was there, and an id that was not.
    """
    batches: list[list[list[Row]]] = []
    before: list[list[Row]] = [[] for _ in cases]
    for at in range(max(len(x.batches) for x in cases)):
        batch = []
        for number, case in enumerate(cases):
            own = [dict(x) for x in case.batches[at]] if at < len(case.batches) else []
            for row in own:
                if (row.get("put_seq") or 0) % 3 == 0:
                    row["message_id"] = None
            known = before[number] + own
            again = [dict(chance.choice(known)) for _ in range(len(known) // 3)]
            for row in again:
                if chance.random() < 0.2:
                    row["message_id"] = chance.randbytes(24)
                if chance.random() < 0.3 and row.get("put_time") is not None:
                    row["put_time"] += timedelta(seconds=chance.randrange(1, 10**6))
            before[number] = known + again
            batch.append(own + again)
        batches.append(batch)
    return batches


def _shuffled(chance: random.Random, messages: list[list[Row]]) -> list[Row]:
    rows = [x for of_case in messages for x in of_case]
    chance.shuffle(rows)
    return rows


def _all_rejected(world: World) -> list[Row]:
    return [x for reference in world.references for x in reference.rejected]


def _without_duplicates(world: World, messages: list[list[Row]]) -> list[Row]:
    """A batch's messages without those that the plain router has just set aside as duplicates."""
    gone = [x for x in _all_rejected(world) if x["error"] == "DUPLICATE"]
    left = []
    for row in (x for of_case in messages for x in of_case):
        marked = row | {"error": "DUPLICATE"}
        if marked in gone:
            gone.remove(marked)
        else:
            left.append(row)
    return left


def _sorted(lake: Lake, table: str) -> list[tuple[str, ...]]:
    names = TABLES[table].names
    rows = lake.read(table).select(*names).collect()
    return sorted(tuple(map(str, row)) for row in rows)


@pytest.mark.slow
def test_gates_distinguish_rejected_duplicates_from_messages_routed_twice(
    spark: SparkSession, tmp_path: Path
) -> None:
    lake = _lake(spark, tmp_path)
    _route(lake, _message(1), _message(2), _message(2))
    _route(lake, _message(1), _message(1), _message(3))
    figures = reconcile_lake(lake).figures
    assert figures["messages"] == 6
    assert {x: figures[x] for x in ("lost", "repeated", "orphan", "wrong", "waiting")} == {
        "lost": 0,
        "repeated": 0,
        "orphan": 0,
        "wrong": 0,
        "waiting": 0,
    }
    _route(lake, _message(3), duplicates="keep")
    assert reconcile_lake(lake).figures["repeated"] == 1
