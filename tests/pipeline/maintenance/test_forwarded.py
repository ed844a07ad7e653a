"""Checks and tools on a lake in which forwarded puts share a queue manager's history."""

import random
from pathlib import Path

import pytest
from deltalake import DeltaTable
from support.kills.pipeline_lakes import DAYS, Pipeline, day, write_cluster
from support.lakes.damaged_lakes import compact_and_vacuum, lose_newest_commit
from support.lakes.templates import lake_with
from support.random_cases.clusters import merged_tables, random_case
from support.random_cases.worlds import put_rows

from clwl_spark.analyses.reallocate.history import _histories_after_routing
from clwl_spark.errors import LakeStateError
from clwl_spark.pipeline.hops.gateways import gateways_with_own_puts
from clwl_spark.pipeline.maintenance.state_export import list_states
from clwl_spark.pipeline.maintenance.verify import verify
from clwl_spark.pipeline.run import RouteOptions, route
from clwl_spark.pipeline.state import current_state_rows, state_rows, states_in
from clwl_spark.planning.plans import RuleSet
from clwl_spark.routing.state import parse_state, serialize_state

pytestmark = [pytest.mark.full, pytest.mark.slow]


def with_own_puts(spark, folder, **cells):
    """The gateway G puts to Q whenever A puts to FAR, which G forwards to Q."""
    pipeline = Pipeline(spark, folder, hops=4)
    own = {"qmgr": "G", "object_name": "Q", "bind": "NOT_FIXED", **cells}
    sent = [x | {"via": "LOCAL"} for x in pipeline.puts if x["qmgr"] != "G"]
    pipeline.puts = sent + [x | own for x in sent if (x["qmgr"], x["object_name"]) == ("A", "FAR")]
    return pipeline


@pytest.fixture
def gateway(spark, tmp_path):
    pipeline = with_own_puts(spark, tmp_path)
    pipeline.ingest(0)
    pipeline.ingest(2.5)
    return pipeline


def assert_healthy(lake, **options):
    found = verify(lake, **options)
    assert (found.differences, found.untold) == ([], {})
    assert found.queue_managers == len(list_states(lake)) > 0


def test_a_healthy_lake_stays_verifiable(gateway):
    lake = gateway.lake
    for first, senders, hops in ((0, "AG", 4), (0, "E", 4), (2, "AEG", 0), (4, "AEG", 4)):
        gateway.load(first, 2, senders)
        route(lake, RouteOptions(state_partitions=1, hops=hops))
        if not hops:
            assert_healthy(lake)
    for table in ("outcomes", "hops", "router_memory"):
        compact_and_vacuum(lake, table)
    assert_healthy(lake, at_once=60)
    gateway.api.restate()
    gateway.api.restate(since=day(4))
    assert_healthy(lake)


def test_random_clusters_are_verified(spark, tmp_path):
    cases = [
        random_case(random.Random(x), f"C{x:03d}.", unique_put_seq=True, paths=True)
        for x in range(10, 15)  # 12 publishes several copies on a later hop
    ]
    lake = lake_with(spark, tmp_path / "lake")
    for name, rows in merged_tables(cases).items():
        put_rows(lake, name, rows)
    for at in range(2):
        put_rows(lake, "messages", [z for x in cases for y in x.batches[at : at + 1] for z in y])
        route(lake, RouteOptions(state_partitions=1, hops=4))
    assert_healthy(lake)


def test_damage_at_a_gateway_is_found(gateway):
    lake = gateway.lake
    gateway.load(0, DAYS, "AEG")
    gateway.route()
    (intact,) = (x for x in current_state_rows(lake).to_pylist() if x["qmgr"] == "G")
    state = parse_state(intact["payload"])
    state.balance = dict(zip(state.balance, reversed(state.balance.values()), strict=True))
    lake.merge("router_memory", state_rows(lake, intact["batch_id"], {"G": serialize_state(state)}))
    assert ("G", "channel TO.B to B") in {(x.qmgr, x.what) for x in verify(lake).differences}
    lake.merge("router_memory", state_rows(lake, intact["batch_id"], {"G": intact["payload"]}))
    DeltaTable(lake.path("hops")).delete("qmgr = 'A' AND put_seq = 7")
    found = {(x.qmgr, x.what) for x in verify(lake).differences}
    assert found >= {("G", "arrivals"), ("G", "counter")}


def test_an_imported_state_continues_a_gateways_history(gateway, spark, tmp_path):
    gateway.load(0, 2, "AE")
    gateway.route()
    assert [x.highest_put_seq for x in list_states(gateway.lake, "G")] == [None]
    gateway.api.export_state(tmp_path / "state.parquet")
    other = with_own_puts(spark, tmp_path / "other")
    other.ingest(0)
    other.ingest(2.5)
    other.api.import_state(tmp_path / "state.parquet")
    states = []
    for x in (gateway, other):
        x.load(2, 2, "AEG")
        x.route()
        states.append(parse_state(states_in(current_state_rows(x.lake))["G"]))
    assert (states[0], states[0].forwarded) == (states[1], states[1].forwarded)
    assert_healthy(other.lake)


def test_reallocation_does_not_repeat_a_reset_that_forwarded_puts_applied(gateway):
    gateway.load(0, 1, "G")
    gateway.load(0, 4, "A")
    gateway.route()
    history = _histories_after_routing(gateway.lake, ["G"], [*gateway.snapshots])["G"]
    assert history.applied_snapshots == {*gateway.snapshots}


def test_what_if_shares_and_gates_allow_for_forwarded_puts_between_own_ones(spark, tmp_path):
    pipeline = with_own_puts(spark, tmp_path)
    files = write_cluster(tmp_path / "mq", 50)
    pipeline.api.ingest(files, "S", valid_from=day(0), observer="{stem}")
    pipeline.load(0, DAYS, "AG")
    found = pipeline.api.what_if("ALTER QREMOTE(FAR) PUT(DISABLED) ON G").to_json()["by_object"]
    own = {row["dest_qmgr"]: (row["before"], row["after"]) for row in found if row["qmgr"] == "G"}
    assert own == {"B": (0, 7), "C": (14, 7)}
    shares = pipeline.api.traffic_shares().to_json()["queue_managers"]
    assert {share["dest_qmgr"]: share["expected"] for share in shares} == {
        qmgr: sum(row["before"] for row in found if row["dest_qmgr"] == qmgr) for qmgr in "BCG"
    }

    pipeline.route()
    assert {x["dest_qmgr"] for x in pipeline.lake.rows("outcomes", "qmgr", ["G"])} == {"C"}
    assert not pipeline.api.validate(outcomes=True).failed
    to_b = {"dest_qmgr": "'B'", "channel": "'TO.B'"}
    DeltaTable(pipeline.lake.path("outcomes")).update(to_b, predicate="qmgr = 'G'")
    assert pipeline.api.validate(outcomes=True).failed


def stored_state(lake, qmgr):
    (row,) = lake.rows("router_memory", "qmgr", [qmgr])
    return row["batch_id"], parse_state(row["payload"])


@pytest.mark.parametrize("defbind", ["GROUP", "OPEN"])
def test_a_wrong_binding_of_forwarded_puts_is_found(spark, tmp_path, defbind):
    pipeline, files = Pipeline(spark, tmp_path), write_cluster(tmp_path / "mq", 50)
    for file in files.iterdir():
        file.write_text(file.read_text().replace("NOTFIXED", defbind))
    pipeline.api.ingest(files, "S", valid_from=day(0), observer="{stem}")
    pipeline.puts = [x | {"group_id": f"{x['open_id'] + 1:048x}"} for x in pipeline.puts]
    pipeline.load(0, 2)
    pipeline.api.route(hops=4, null_open_id="shared")
    lake = pipeline.lake
    assert_healthy(lake)
    batch_id, state = stored_state(lake, "G")
    key, (to, time) = [*state.bindings.items()][-1]
    other = "B" if to[0] == "C" else "C"
    state.bindings = {**state.bindings, key: ((other, to[1], f"TO.{other}", *to[3:]), time)}
    lake.merge("router_memory", state_rows(lake, batch_id, {"G": serialize_state(state)}))
    assert [(x.qmgr, x.what.split()[0]) for x in verify(lake).differences] == [("G", "binding")]


def test_a_gateway_that_only_forwards_survives_maintenance(gateway):
    lake = gateway.lake
    gateway.load(0, 3)
    last = gateway.load(3, 2)
    gateway.route()
    before = stored_state(lake, "G")
    DeltaTable(lake.path("router_memory")).update({"payload": "X'00'"}, predicate="qmgr = 'G'")
    gateway.api.repair_state()
    assert stored_state(lake, "G") == before
    gateway.expire(2)
    gateway.unload(last)
    gateway.load(3, 1, "E")
    gateway.restate()
    assert_healthy(lake)


def test_a_lost_commit_of_hops_is_restated(gateway):
    for first in (0, 1):
        gateway.load(first, 1)
        gateway.route()
    DeltaTable(gateway.lake.path("hops")).create_checkpoint()
    lose_newest_commit(gateway.lake, "hops")
    gateway.load(2, 1)
    with pytest.raises(LakeStateError, match="commit file"):
        gateway.route()
    for file in Path(gateway.lake.path("hops"), "_delta_log").glob("*checkpoint*"):
        file.unlink()
    gateway.route()
    assert_healthy(gateway.lake)
    assert not gateway.api.restate(dry_run=True).to_json()["needed"]


@pytest.mark.parametrize(
    ("cells", "gateways"),
    [({"object_qmgr": "B"}, ["G"]), ({"object_qmgr": "E"}, []), ({"via": "CLUSTER"}, [])],
    ids=["a common channel", "another channel", "a trace of the forwarded puts"],
)
def test_first_hops_show_where_forwarded_puts_matter(spark, tmp_path, cells, gateways):
    pipeline = with_own_puts(spark, tmp_path, **cells)
    pipeline.puts = [{"object_qmgr": "", **x} for x in pipeline.puts]
    pipeline.ingest(0)
    pipeline.load(0, 1, "AG")
    route(pipeline.lake, RouteOptions(state_partitions=1))
    assert gateways_with_own_puts(pipeline.lake, RuleSet()) == gateways
    if "via" in cells:  # The traced puts and the forwarded ones count once.
        pipeline.route()
        assert_healthy(pipeline.lake)
