"""The stored counts equal a plain GROUP BY over the detail, whatever has happened to the lake."""

import random
from collections import defaultdict
from datetime import timedelta

import pytest
from deltalake import DeltaTable
from support.kills.pipeline_lakes import DAYS, Pipeline, day
from support.kills.writes import killed_after
from support.random_cases.seed import SEED

from clwl_spark.lakehouse.counts.reading import read_counts
from clwl_spark.lakehouse.store.time_ranges import TimeRanges
from clwl_spark.lakehouse.store.uncounted import uncounted_times
from clwl_spark.tables.timestamps import DAY, HOUR, to_epoch_micros
from clwl_spark.time_options import ALL_TIME, TimeSpan

pytestmark = pytest.mark.full

ROUTE = ("qmgr", "object_name", "snapshot_id", "plan_id", "reason", "dest_qmgr", "channel", "bound")
KEYS = {
    "outcomes": (*ROUTE, "out_of_order"),
    "hops": (*ROUTE, "hop", "at_qmgr", "via", "happens", "ending_id", "disposition"),
}


def pipeline_with_bursts(spark, folder, seed=0):
    """Return a pipeline whose puts come in bursts, so that periods can cut their buckets."""
    pipeline, chance = Pipeline(spark, folder, seed, 8), random.Random(seed)
    pipeline.puts = [
        x
        | {
            "put_seq": 6 * x["put_seq"] + at,
            "put_time": x["put_time"] + timedelta(seconds=130 * at),
            "message_id": f"{at + 1:02}{x['message_id'][2:]}",
            "msg_length": chance.choice(("", 14, 15, 300, 5000)),
        }
        for x in pipeline.puts
        for at in range(6)
    ]
    pipeline.ingest(0)
    return pipeline


def grouped(rows, keys, grain):
    groups = defaultdict(list)
    for x in rows:
        groups[grain and to_epoch_micros(x["put_time"]) // grain, *map(x.get, keys)].append(x)
    return {
        key: (
            sum(x.get("messages", 1) for x in y),
            min(x["put_time"] for x in y),
            max(x.get("last_put", x["put_time"]) for x in y),
        )
        for key, y in groups.items()
    }


def assert_equal_to_detail(lake, span=ALL_TIME, grain=None):
    counts = read_counts(lake.during(span), grain)
    for table, keys in KEYS.items():
        since, until = span.since or day(-1), span.until or day(DAYS + 1)
        detail = [x for x in lake.rows(table) if since <= x["put_time"] < until]
        counted = getattr(counts, table).toArrow().to_pylist()
        assert grouped(counted, keys, grain) == grouped(detail, keys, grain), (table, span)


def assert_all_stored(lake):
    assert not uncounted_times(lake)
    assert_equal_to_detail(lake)


def test_counts_equal_the_detail_for_any_period_after_any_steps(spark, tmp_path):
    pipeline, chance = pipeline_with_bursts(spark, tmp_path, SEED), random.Random(SEED)
    lake, commits = pipeline.lake, ("outcomes", "router_memory", "final_counts")
    pipeline.load(0, 3)
    pipeline.route()

    def killed_run():
        pipeline.load(4, 1)
        with killed_after(chance.choice(commits)):
            pipeline.route()

    def killed_restatement():
        with killed_after(chance.choice(commits)):
            pipeline.api.restate(since=day(2))

    def late_snapshot():
        pipeline.ingest(chance.uniform(2, 3))
        pipeline.api.restate()
        assert_all_stored(lake)

    def unload():
        file = pipeline.load(3, 1)
        pipeline.route()
        assert_all_stored(lake)
        pipeline.unload(file)

    def expire():
        pipeline.expire(1)
        assert_all_stored(lake)

    def delete():
        for table in ("outcomes", "final_counts"):
            which = "messages = 1" if table == "final_counts" else "put_seq % 5 = 3"
            DeltaTable(lake.path(table)).delete(f"{which} AND put_time >= '{day(2).isoformat()}'")

    steps = [killed_run, killed_restatement, late_snapshot, unload, expire, delete]
    for step in chance.sample(steps, len(steps)):
        step()
        assert_equal_to_detail(lake)
        for _ in range(2):
            since, until = sorted(x["put_time"] for x in chance.sample(pipeline.puts, 2))
            span = chance.choice([TimeSpan(since, until), TimeSpan(since), TimeSpan(None, until)])
            assert_equal_to_detail(lake, span, chance.choice((None, HOUR, DAY)))
    pipeline.api.restate()
    assert_all_stored(lake)


@pytest.mark.core
def test_dynamic_queues_are_counted_as_a_class_with_and_without_hops(spark, tmp_path):
    pipeline = pipeline_with_bursts(spark, tmp_path)
    for at, put in enumerate(pipeline.puts):
        put["object_qmgr"] = "" if at % 2 else "B"
        put["object_name"] = put["object_name"] if at % 2 else f"AMQ.{at:016X}"
    pipeline.load(0, DAYS)
    lake = pipeline.api
    total = sum(x["msg_length"] or 0 for x in pipeline.puts)
    for hops in (0, 8):
        lake.route(hops=hops)
        traffic = lake.view("traffic")
        assert traffic.groupBy().sum("messages", "bytes").first() == (504, total)
        cut = lake.view("traffic", since=pipeline.puts[3]["put_time"])
        for rows in (traffic, cut):
            assert {x.object_name for x in rows.collect()} == {"Q", "FAR", "AMQ.*"}
    assert [*lake.ask("arrivals", object_name=f"AMQ.{2:016X}")["messages"]] == [1]


@pytest.mark.quick
def test_union_difference_and_rounding_of_time_ranges_match_sets_of_times():
    chance = random.Random(SEED)

    def members(times):
        return {x for x in range(-10, 120) if any(y <= x < z for y, z in times.ranges)}

    for _ in range(200):
        a, b = (
            TimeRanges.of((x, x + chance.randrange(5)) for x in chance.sample(range(99), 12))
            for _ in "ab"
        )
        assert members(a | b) == members(a) | members(b)
        assert members(a & ~b) == members(a) - members(b)
        assert members(a.rounded(3)) >= {x // 3 * 3 + y for x in members(a) for y in range(3)}
