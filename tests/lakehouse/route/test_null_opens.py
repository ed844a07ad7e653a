"""Messages put ON_OPEN without an open_id share one open where a lake's first run has said so."""

import json
from pathlib import Path
from typing import Any

import pytest
from pyspark.sql import SparkSession
from support.estates.small_worlds import at, message, qmgr, queue, rcvr, snapshot
from support.estates.small_worlds import tables as tables_of
from support.lakes.checked import mark_checked
from support.lakes.damaged_lakes import lose_newest_commit, tables
from support.lakes.templates import lake_with
from support.random_cases.worlds import put_rows

from clwl_spark.cli import main
from clwl_spark.errors import LakeStateError
from clwl_spark.lakehouse.maintenance.repair import repair
from clwl_spark.lakehouse.maintenance.verify import verify
from clwl_spark.lakehouse.route.run import RouteOptions, RunSummary, route
from clwl_spark.lakehouse.route.state_export import export_routing_state, import_routing_state
from clwl_spark.lakehouse.runs.runs import begin_run
from clwl_spark.lakehouse.runs.state import current_state_rows
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.algorithm.rules import Semantics, SemanticsOptions
from clwl_spark.mq.vocabulary import NullOpenId
from clwl_spark.routing.state import parse_state, serialize_state
from clwl_spark.tables import MESSAGES

pytestmark = [pytest.mark.full, pytest.mark.slow]

SHARED = SemanticsOptions(null_open_id=NullOpenId.SHARED)
OWN = SemanticsOptions(null_open_id=NullOpenId.OWN)
LEAST = -(2**63)


def options(wanted: SemanticsOptions = SHARED) -> RouteOptions:
    return RouteOptions(wanted=wanted, state_partitions=2)


@pytest.fixture
def lake(spark: SparkSession, tmp_path: Path) -> Lake:
    return small_lake(spark, tmp_path / "lake")


def small_lake(spark: SparkSession, folder: Path) -> Lake:
    """Four queue managers: three host Q, DEFBIND(OPEN), and GATE the alias WAY that leads there."""
    there = [qmgr("GATE"), *(rcvr(x) for x in ("GATE", "QM1", "QM2", "QM3"))]
    hosts = [queue(x, "Q", "K", defbind="OPEN") for x in ("QM1", "QM2", "QM3")]
    hosts.append(queue("GATE", "WAY", "K", qtype="QALIAS", target="Q", defbind="OPEN"))
    made = lake_with(spark, folder)
    for name, rows in tables_of(snapshot("S1"), *at("S1", *there, *hosts)).items():
        put_rows(made, name, rows)
    return made


def put(
    lake: Lake, first: int, count: int = 4, wanted: SemanticsOptions = SHARED, **more: Any
) -> RunSummary:
    put_rows(lake, MESSAGES.name, [message("GATE", "Q", first + x, **more) for x in range(count)])
    return route(lake, options(wanted))


def destinations(lake: Lake, first: int, count: int = 4) -> str:
    rows = lake.read("outcomes").where(f"put_seq BETWEEN {first} AND {first + count - 1}").collect()
    rows.sort(key=lambda x: x.put_seq)
    return "".join(x.dest_qmgr[-1].translate(str.maketrans("123", "abc")) if x.bound
                   else x.dest_qmgr[-1] for x in rows)  # fmt: skip


def test_the_first_message_chooses_and_the_others_follow_batch_after_batch(lake: Lake) -> None:
    assert put(lake, 1, bind="ON_OPEN").own_opens == 0
    put(lake, 5, bind="AS_Q_DEF")
    put(lake, 9, bind="NOT_FIXED")
    put(lake, 13, bind="ON_OPEN", open_id=7)
    put(lake, 17, bind="ON_OPEN", open_id=LEAST)
    put(lake, 21, bind="ON_GROUP")
    put(lake, 25, bind="ON_OPEN")
    firsts = range(1, 29, 4)
    found = [destinations(lake, x) for x in firsts]
    assert found[:2] == ["1aaa", "aaaa"]
    assert found[2] == "2312"
    assert found[3:5] == ["3ccc", "1aaa"]
    assert found[5:] == ["2312", "aaaa"]


def test_runs_record_shared_opens_and_another_setting_is_rejected(
    lake: Lake, capsys: pytest.CaptureFixture[str]
) -> None:
    put_rows(lake, MESSAGES.name, [message("GATE", "Q", x, bind="AS_Q_DEF") for x in range(4)])
    route = ["route", "--hops=0", "--lake", mark_checked(lake).root]
    assert main([*route, "--null-open-id", "shared", "--json"]) == 0
    assert json.loads(capsys.readouterr().out)["own_opens"] == 0
    assert [x["null_open_id"] for x in lake.rows("runs")] == ["shared"]
    assert begin_run(lake).semantics.shares_null_opens
    assert main(["route", "--lake", lake.root, "--null-open-id", "own"]) == 2
    said = " ".join(capsys.readouterr().err.split())
    assert "was first routed with algorithm v9, null_open_id shared," in said
    assert "cannot switch to null_open_id own" in said
    assert "start again in a new lake" in said
    assert main(["route", "--lake", lake.root, "--set", "null_open_id=each"]) == 2
    put(lake, 5, wanted=SemanticsOptions(), bind="ON_OPEN")
    assert destinations(lake, 5) == "aaaa"


@pytest.mark.quick
def test_semantics_mention_null_open_id_only_if_opens_are_shared() -> None:
    assert Semantics().to_json() == {"algorithm": "v9"}
    assert str(Semantics()) == "algorithm v9"
    assert Semantics(null_open_id=NullOpenId.SHARED).to_json()["null_open_id"] == "shared"
    assert str(SemanticsOptions()) == "any"


def test_repair_and_verify_work_with_shared_opens(lake: Lake) -> None:
    put(lake, 1, bind="ON_OPEN")
    put(lake, 5, bind="NOT_FIXED")
    put(lake, 9, bind="AS_Q_DEF")
    expected = tables(lake)
    for name in ("outcomes", "router_memory"):
        lose_newest_commit(lake, name)
    assert tables(lake) != expected
    repair(lake, RouteOptions(), lambda *_: None)
    assert tables(lake) == expected
    found = verify(lake)
    assert (found.differences, found.bindings) == ([], 1)
    (row,) = current_state_rows(lake).to_pylist()
    memory = parse_state(row["payload"])
    ((key, (way, last)),) = memory.bindings.items()
    memory.bindings = {key: (("QM9", *way[1:]), last)}
    changed = lake.arrow_rows("router_memory", [[*[*row.values()][:3], serialize_state(memory)]])
    lake.merge("router_memory", changed)
    (told,) = verify(lake).differences
    assert told.what == "binding of the open without an open_id to Q"


def test_export_and_import_keep_shared_opens(
    lake: Lake, spark: SparkSession, tmp_path: Path
) -> None:
    put(lake, 1, bind="ON_OPEN")
    file = tmp_path / "memory.parquet"
    assert export_routing_state(lake, file).to_json()["null_open_id"] == "shared"
    other = small_lake(spark, tmp_path / "other")
    with pytest.raises(
        LakeStateError, match=r"created with .*null_open_id shared, but lake .* uses algorithm v9"
    ):
        import_routing_state(other, file, replace=False, wanted=OWN)
    assert import_routing_state(other, file, replace=False).null_open_id == "shared"
    assert begin_run(other).semantics.shares_null_opens
    with pytest.raises(LakeStateError, match="null_open_id shared"):
        begin_run(other, OWN)
