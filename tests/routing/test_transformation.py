"""`cw.route` against the reference router: chained batches and a stream.

CLWL_SEED repeats a run.
"""

import os
from collections import Counter

import pytest
from support.random_cases.clusters import SNAPSHOTS, merged_tables
from support.random_cases.seed import CASES, SEED
from support.random_cases.worlds import World, comparable, frame, random_cases
from support.reference.router import Reference

import clwl_spark as cw
from clwl_spark.routing.transport.blocks import NOT_PLANNED
from clwl_spark.tables import TABLES

pytestmark = [pytest.mark.full, pytest.mark.slow]

CLUSTERS = max(4, CASES // 10)
VALID = sorted((x for x in SNAPSHOTS if x["status"] == "VALID"), key=lambda x: x["valid_from"])


class Expected:
    """The reference router over several cases, whose names all differ."""

    def __init__(self, cases, **options):
        self.reference = Reference(merged_tables(cases), **options)
        self.outcomes = Counter()

    def route(self, *batches):
        for batch in batches:
            self.outcomes.update(map(comparable, self.reference.route(batch)))
        return self

    def assert_equal(self, rows):
        found = Counter(comparable(x) for x in rows if x["error"] is None)
        assert self.outcomes
        assert not found - self.outcomes, (SEED, [*(found - self.outcomes)][:3])
        assert not self.outcomes - found, (SEED, [*(self.outcomes - found)][:3])
        rejected = [x for x in rows if x["error"] not in (None, NOT_PLANNED)]
        assert Counter(map(_rejection, rejected)) == Counter(
            map(_rejection, self.reference.rejected)
        ), SEED


def _rejection(row):
    return row["qmgr"], row["put_seq"], row["error"]


def _rows(result):
    return result.toArrow().to_pylist()


def _world(spark, folder, cases):
    return World.made(spark, folder, random_cases(SEED, cases, wide=True, paths=True), "v9")


def _open(world):
    return cw.lake(world.lake.root, spark=world.spark)


def _as_checked(topology):
    """The random estates have faults that would quarantine them, which the router must handle."""
    snapshots = topology._snapshots
    snapshots.checked.update(ref.snapshot_id for ref in snapshots.refs)
    return topology


def _chained(topologies, batches, **options):
    state, rows = None, []
    for topology, batch in zip(topologies, batches, strict=True):
        messages = frame(topology.spark, "messages", batch).repartition(3)
        result, state = cw.route(
            messages, topology, state=state, return_state=True, hops=0, **options
        )
        rows += _rows(result)
    return rows


def _topology_of(spark, cases, snapshot):
    """One snapshot, from DataFrames. It knows nothing of the others."""
    name = snapshot["snapshot_id"]
    tables = {
        table: frame(spark, table, own)
        for table, rows in merged_tables(cases).items()
        if table != "snapshots" and (own := [x for x in rows if x["snapshot_id"] == name])
    }
    # A lake's null status is INACTIVE, which a user's table must state.
    if "channel_status" in tables:
        tables["channel_status"] = tables["channel_status"].fillna("INACTIVE", "status")
    valid_from = snapshot["valid_from"].isoformat()
    return _as_checked(cw.topology(tables, name=name, valid_from=valid_from))


def _by_period(cases):
    """Each snapshot's messages, in order. Every sender puts under every snapshot."""
    messages = [x for case in cases for x in case.messages if x["qmgr"] and x["put_time"]]
    starts = [x["valid_from"] for x in VALID]
    periods, number = [], iter(range(1, 10**9))
    for start, end in zip(starts, [*starts[1:], None], strict=True):
        own = [x for x in messages if start <= x["put_time"] and (not end or x["put_time"] < end)]
        own += (
            {"qmgr": x, "put_time": start, "object_name": "NONE"}
            for x in sorted({"STRANGER", *(x["qmgr"] for x in messages)})
        )
        blank = dict.fromkeys(TABLES["messages"].names)
        periods.append([blank | x | {"put_seq": next(number)} for x in own])
    return periods


def _streamed(spark, folder, runs):
    """Route (topology, micro-batches) one after the other, restarting from one checkpoint."""
    source, written = folder / "source", 0
    for topology, batches in runs:
        for batch in batches:
            staged = folder / f"staged{(written := written + 1)}"
            frame(spark, "messages", batch).coalesce(1).write.parquet(str(staged))
            source.mkdir(exist_ok=True)
            file = next(staged.glob("*.parquet")).rename(source / f"{written}.parquet")
            os.utime(file, (1e9 + written, 1e9 + written))  # the source takes the oldest first
        reader = spark.readStream.schema(TABLES["messages"].schema).option("maxFilesPerTrigger", 1)
        live = reader.parquet(str(source)).transform(cw.route, topology, hops=0)
        writer = live.writeStream.option("checkpointLocation", str(folder / "checkpoint"))
        writer.trigger(availableNow=True).start(str(folder / "sink"), "parquet").awaitTermination()
    return _rows(spark.read.parquet(str(folder / "sink")))


def test_a_state_continues_under_other_topologies(spark):
    cases = random_cases(SEED, CLUSTERS, wide=True, paths=True)
    periods = _by_period(cases)
    expected = Expected(cases).route(*periods)
    assert expected.reference.resets
    expected.assert_equal(_chained([_topology_of(spark, cases, x) for x in VALID], periods))


def test_duplicates_are_rejected_as_by_the_reference(spark, tmp_path):
    world = _world(spark, tmp_path, CLUSTERS)
    first, second = world.batch(0), world.batch(1)
    batches, topology = (
        [first + first[::7], second + first[::5]],
        _as_checked(_open(world).topology()),
    )
    one, state = cw.route(
        frame(spark, "messages", batches[0]),
        topology,
        duplicates="reject",
        return_state=True,
        hops=0,
    )
    two = cw.route(
        frame(spark, "messages", batches[1]),
        topology,
        duplicates="reject",
        state=state,
        earlier=one,
        hops=0,
    )
    Expected(world.cases, duplicates="reject").route(*batches).assert_equal(_rows(one) + _rows(two))


@pytest.mark.spark
@pytest.mark.usefixtures("two_partitions")
def test_a_stream_that_restarts_with_a_newer_topology_gives_the_reference_outcomes(spark, tmp_path):
    """The messages also have names that the topologies lack."""
    cases = random_cases(SEED, CLUSTERS, wide=True, paths=True)
    first, second, *_ = _by_period(cases)
    middle = len(first) // 2
    micro_batches = [first[:middle], first[middle:]]
    runs = [
        (_topology_of(spark, cases, VALID[0]), micro_batches),
        (_topology_of(spark, cases, VALID[1]), [second]),
    ]
    Expected(cases).route(*micro_batches, second).assert_equal(_streamed(spark, tmp_path, runs))
