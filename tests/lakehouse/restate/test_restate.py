"""After a restatement, the results equal those of a fresh lake with the same inputs."""

import shutil
from datetime import date
from itertools import count

import pytest
from deltalake import DeltaTable
from support.kills.pipeline_lakes import Pipeline, day, puts
from support.kills.writes import killed_after, watching_writes
from support.lakes.templates import DAILY_HOPS

from clwl_spark.errors import LakeStateError, UsageError
from clwl_spark.lakehouse.maintenance.expiry import parse_expiry
from clwl_spark.tools.metrics.metrics import read_lake_metrics

pytestmark = pytest.mark.full


def routed(spark, folder, first_snapshot=0, days=4, **options):
    """Return a lake in which one batch routed the first days."""
    pipeline = Pipeline(spark, folder, **options)
    pipeline.ingest(first_snapshot)
    pipeline.load(0, days)
    pipeline.route()
    return pipeline


@pytest.fixture
def pipeline(spark, tmp_path):
    return routed(spark, tmp_path, hops=DAILY_HOPS)


def metric(pipeline, name):
    return (
        next(x for x in read_lake_metrics(pipeline.lake).figures if x.name == name).samples[0].value
    )


def test_a_late_snapshot_restates_only_the_days_from_its_own(spark, tmp_path):
    pipeline = routed(spark, tmp_path)
    pipeline.ingest(3.3)
    before = pipeline.results()
    assert metric(pipeline, "clwl_restate_needed") == 1
    planned = pipeline.api.restate(dry_run=True).to_json()
    assert pipeline.results() == before

    done = pipeline.restate()

    assert pipeline.results() != before
    # Seven puts of each sender, and E's straggler from the evening before.
    assert planned["messages"] == done["messages"] == 15
    assert pipeline.api.outcomes(done["run"]["run_id"]).count() == 15
    assert metric(pipeline, "clwl_restate_needed") == 0
    assert metric(pipeline, "clwl_messages_taken") == 56


@pytest.mark.slow
def test_a_backdated_put_keeps_its_place_at_a_gateway(spark, tmp_path):
    """E's last put of the second day has an early time, but A's evening puts arrive before it."""
    pipeline = Pipeline(spark, tmp_path, hops=3)
    pipeline.puts = [x | {"object_name": "FAR", "bind": "NOT_FIXED"} for x in puts(jitter=False)]
    times = {14: day(1.3), 15: day(2.01), 16: day(1.45)}
    for put in (x for x in pipeline.puts if x["qmgr"] == "E"):
        put["put_time"] = times.get(put["put_seq"], put["put_time"])
    pipeline.ingest(0)
    pipeline.load(0, 4)
    pipeline.route()
    pipeline.ingest(2.5)
    pipeline.verify()


@pytest.mark.slow
def test_readers_see_old_or_new_results_and_kills_lose_nothing(spark, tmp_path):
    pipeline = routed(spark, tmp_path, hops=2)
    pipeline.ingest(2.3)
    old = pipeline.results()
    new = pipeline.fresh()
    stale = shutil.copytree(pipeline.lake.root, tmp_path / "stale")
    written = []

    def read(_lake, table):
        written.append(table)
        if table in ("paths", "outcomes"):
            results = pipeline.results()
            for name in ("outcomes", "hops"):
                assert results[name] in (old[name], new[name])

    with watching_writes(after=read):
        pipeline.api.restate()
    assert {"paths", "outcomes"} <= set(written)

    shutil.rmtree(pipeline.lake.root)
    shutil.copytree(stale, pipeline.lake.root)
    for table in dict.fromkeys(written):
        with killed_after(table):
            pipeline.api.restate()
    pipeline.route()
    pipeline.api.restate()
    assert pipeline.results() == new


@pytest.mark.soak
@pytest.mark.parametrize("hops", [0, 2])
def test_a_restatement_that_is_killed_after_any_write_is_completed(spark, tmp_path, hops):
    pipeline = routed(spark, tmp_path, hops=hops)
    pipeline.ingest(2.3)
    new = pipeline.fresh()
    stale = shutil.copytree(pipeline.lake.root, tmp_path / "stale")
    for write in count(1):
        shutil.rmtree(pipeline.lake.root)
        shutil.copytree(stale, pipeline.lake.root)
        with killed_after(write) as kill:
            pipeline.api.restate()
        pipeline.route()
        pipeline.api.restate()
        assert pipeline.results() == new, write
        if not kill.happened:
            break


@pytest.mark.slow
def test_a_restatement_that_was_undone_is_repaired(pipeline):
    pipeline.ingest(2.3)
    pipeline.api.restate()
    outcomes = DeltaTable(pipeline.lake.path("outcomes"))
    outcomes.restore(outcomes.version() - 1)
    with pytest.raises(LakeStateError, match="repair"):
        pipeline.route()
    pipeline.api.repair_state()
    pipeline.verify()


@pytest.mark.slow
def test_routing_and_restating_continue_after_expiry(pipeline):
    planned = pipeline.api.maintain(expire_before=date(2026, 3, 3), dry_run=True).to_json()
    assert planned["expired"]["rows"]["outcomes"] == 28
    assert pipeline.lake.count("outcomes") == 56
    pipeline.expire(2)
    assert not any(x["note"] for x in pipeline.api.maintain().to_json()["tables"])

    # Messages that are not routed yet, or are stale, do not expire.
    pipeline.load(4, 1)
    with pytest.raises(LakeStateError, match="clwl route"):
        pipeline.api.maintain(expire_before="2026-03-06")
    pipeline.ingest(3.3)
    with pytest.raises(LakeStateError, match="clwl restate"):
        pipeline.api.maintain(expire_before="2026-03-05")
    assert pipeline.lake.count("messages") == 42
    pipeline.verify()
    DeltaTable(pipeline.lake.path("outcomes")).delete("qmgr = 'A' AND put_seq = 31")
    assert pipeline.api.verify_state().failed


@pytest.mark.slow
@pytest.mark.parametrize("tables", [["messages"], ["messages", "outcomes"]])
def test_days_that_a_user_deleted_are_never_restated(pipeline, tables):
    for table in tables:
        DeltaTable(pipeline.lake.path(table)).delete("put_time < '2026-03-03T00:00:00Z'")
    assert not pipeline.api.verify_state().failed
    pipeline.ingest(0.5)
    before = pipeline.results()
    with pytest.raises(LakeStateError, match="horizon"):
        pipeline.api.restate()
    assert pipeline.results() == before
    pipeline.api.restate(since=day(2))
    assert not pipeline.api.restate().to_json()["needed"]


@pytest.mark.quick
@pytest.mark.parametrize("given", ["", "soon", "2026-13-01", "-3d", "90", "999999999d"])
def test_an_invalid_expiry_is_rejected(given):
    with pytest.raises(UsageError, match="--expire-before"):
        parse_expiry(given)
