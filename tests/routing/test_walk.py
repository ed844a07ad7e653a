"""Whole paths against the reference router. CLWL_SEED repeats a run."""

import random
from collections import Counter
from datetime import timedelta
from functools import partial
from itertools import product

import numpy as np
import pytest
from support.estates.small_worlds import (
    alias,
    at,
    proxy,
    qmgr,
    queue,
    rcvr,
    remote,
    sender,
    tables,
    topic,
)
from support.lakes.checked import mark_checked
from support.random_cases.clusters import SNAPSHOTS, START, Case
from support.random_cases.seed import CASES, SEED
from support.random_cases.worlds import World, frame
from tools.trace.reference_journeys import OF_OUTCOME, ReferenceJourneys

import clwl_spark as cw
from clwl_spark.routing.options import TRANSFORM
from clwl_spark.routing.state import parse_state
from clwl_spark.routing.walk.slices import Slices

pytestmark = [pytest.mark.full, pytest.mark.slow]

HOPS = 5
COMPARED = ("qmgr", "put_seq", "hop", "at_qmgr", "at_seq", "came_back", "ends", *OF_OUTCOME)
RELAYS, GATES, MILLS = ("RELAY1", "RELAY2"), ("GATE1", "GATE2"), ("MILL1", "MILL2", "MILL3")
CLUSTERS = {"LAND": ("FARM", *RELAYS), "TOWN": ("TILL", *RELAYS, *GATES), "GRAIN": (*GATES, *MILLS)}


def chain_of_clusters(rng):
    """Yield three clusters in a row. Orders go to the mills, and replies return the same way."""
    for name in sorted({x for members in CLUSTERS.values() for x in members}):
        yield qmgr(name, clwlmruc=rng.choice((2, None, None)))
    for cluster, members in CLUSTERS.items():
        for name in members:
            yield rcvr(name, cluster, f"{cluster}.{name}", clwlwght=rng.choice((50, 50, 20, 70)))
    for name in RELAYS:
        yield alias(name, "CART", "ORDER", cluster="LAND", defbind="NOTFIXED")
        yield remote(name, "HOME", "", "FARM", cluster="TOWN")
    for name, bind in zip(GATES, ("GROUP", "NOTFIXED"), strict=True):
        yield alias(name, "ORDER", "FLOUR", cluster="TOWN", defbind=bind)
        yield alias(name, "SACK", "BRAN", cluster="TOWN", defbind="OPEN")
        yield remote(name, "FARM", "", "HOME", cluster="GRAIN")
        yield remote(name, "TILL", "", "TILL", cluster="GRAIN")  # Replies can bounce.
        yield topic(name, "NEWS", "news", "GRAIN", clroute="TOPICHOST")
        yield from (proxy(name, "news/#", x) for x in MILLS)
    for name in ("FLOUR", "BRAN"):
        yield from (queue(x, name, "GRAIN") for x in rng.sample(MILLS, rng.randint(2, 3)))
    yield from (queue(x, "REPLY0") for x in ("FARM", "TILL"))
    down = rng.choice(GATES)
    yield sender(rng.choice(MILLS), down, "RETRYING", f"GRAIN.{down}")


def gateway_case(rng, size=150):
    """Senders at each distance from the mills, with tied times and clocks that jump back."""
    rows = tables(*(y for x in SNAPSHOTS for y in at(x["snapshot_id"], *chain_of_clusters(rng))))
    habits = [
        *[("FARM", "CART", ""), ("TILL", "ORDER", "")] * 4,
        *product(RELAYS, ["ORDER"], [""]),
        *product(GATES, ["BRAN", "ORDER"], [""]),
        *product(MILLS, ["REPLY{}"], ["FARM", "TILL"]),
        *product(("TILL", *RELAYS), ["SACK"], [""]),
        *product(("MILL1", "GATE1"), ["news/{}"], [""]),
    ]
    clock, messages = START, []
    for number in range(3 * size):
        clock += timedelta(hours=rng.choice((0, 0, 40))) / size
        source, name, to = rng.choice(habits)
        put = {
            "qmgr": source, "put_seq": number // 3, "message_id": rng.randbytes(24),
            "put_time": clock - timedelta(hours=rng.random() < 0.05),
            "object_type": "TOPIC" if "/" in name else "QUEUE", "object_qmgr": to,
            "object_name": name.format(rng.randrange(4)), "open_id": rng.choice((None, 1)),
            "bind": rng.choice((None, "NOT_FIXED")), "group_id": rng.choice((None, b"a", b"b")),
        }  # fmt: skip
        if name == "BRAN" and number % 2:
            put["recorded_route"] = f"{source}>{MILLS[number % 3]}"
        messages.append(put)
        if source == "TILL" and rng.random() < 0.1:  # A gateway's trace has the channel's put.
            messages.append(put | {"qmgr": rng.choice(GATES), "via": "CLUSTER"})
    batches = [messages[:size], messages[size : 2 * size], messages[2 * size :]]
    return Case("", rows | {"snapshots": SNAPSHOTS}, batches)


@pytest.fixture
def world(spark, tmp_path):
    return World.made(spark, tmp_path, [gateway_case(random.Random(SEED))], "v9")


def rows_of(hops):
    return [x for x in hops.toArrow().to_pylist() if not x.get("error")]


def walked(world):
    references = [ReferenceJourneys(x.tables, HOPS, "own") for x in world.cases]
    for case, reference in zip(world.cases, references, strict=True):
        for batch in case.batches:
            reference.route(batch)
    return references


def assert_same_paths(rows, references):
    found, expected = (
        Counter(tuple(x[name] for name in COMPARED) for x in hops)
        for hops in (rows, [y for x in references for y in x.rows])
    )
    assert {x["hop"] for x in rows if x["at_qmgr"] in GATES and x["channel"]} >= {1, 2, 3}
    missing = [*(expected - found)][:1]
    assert not missing, f"seed {SEED}: {missing}, {[x for x in found if x[:2] == missing[0][:2]]}"
    assert not found - expected, SEED


def slice_at_random(monkeypatch, rng):
    """Give each batch any number of slices, with small runs and blocks. Return those numbers.

    A sender's cuts are those of the sample, or arbitrary, or missing as in a stream.
    """
    of_sample, counts = Slices.of_sample, []

    def at_random(_, sample):
        count = rng.choice((2, 3, 5, 8))
        cuts = {}
        for name, sampled in sorted(of_sample(count, sample).cuts.items()):
            arbitrary = np.sort(rng.choices(range(160), k=count - 1))
            if (chosen := rng.choice((sampled, sampled, arbitrary, None))) is not None:
                cuts[name] = chosen
        counts.append(count)
        return Slices(count, cuts)

    monkeypatch.setattr(Slices, "of_sample", at_random)
    monkeypatch.setattr("clwl_spark.spark.parallel._MESSAGES_PER_TASK", 1)
    monkeypatch.setattr(
        "clwl_spark.lakehouse.route.engines.embedded._EmbeddedBatch._slice_count", lambda *_: 2
    )
    monkeypatch.setattr("clwl_spark.routing.transport.window.SAMPLE_EVERY", 4)
    monkeypatch.setattr("clwl_spark.routing.transport.window._FASTEST_WINDOW", rng.randint(20, 90))
    monkeypatch.setattr("clwl_spark.routing.transport.blocks.BLOCK_ROWS", rng.randint(15, 60))
    return counts


def topology_of(spark, rows):
    frames = {x: frame(spark, x, y) for x, y in rows.items() if x != "snapshots"}
    return cw.topology(frames, name="S1", valid_from=START)


@pytest.mark.quick
@pytest.mark.parametrize("number", range(1 + CASES // 100))
def test_any_slices_give_the_reference_paths_from_a_stored_state(spark, monkeypatch, number):
    """The first batch is one slice. The second has puts that should have been in the first."""
    rng = random.Random(SEED + number)
    rows = tables(*chain_of_clusters(rng))
    puts = [x for x in gateway_case(rng).messages if x["object_type"] == "QUEUE"]
    first = [x for x in puts[:150] if rng.random() < 0.95]
    later = [x for x in puts if x not in first]
    rng.shuffle(later)
    reference = ReferenceJourneys(rows | {"snapshots": SNAPSHOTS[:1]}, HOPS)
    reference.route(first)
    reference.route(later)

    route = partial(cw.route, topology=topology_of(spark, rows), hops=HOPS, return_state=True)
    first_hops, state = route(frame(spark, "messages", first))
    _, state_of_one_slice = route(frame(spark, "messages", later), state=state)
    counts = slice_at_random(monkeypatch, rng)
    later_hops, state_of_slices = route(frame(spark, "messages", later), state=state)

    assert counts
    assert_same_paths(rows_of(first_hops) + rows_of(later_hops), [reference])
    assert states_in(state_of_slices) == states_in(state_of_one_slice)


def states_in(state):
    parsed = {x.qmgr: parse_state(bytes(x.payload)) for x in state.collect()}
    return {name: (x, [*x.bindings], x.span, x.forwarded) for name, x in parsed.items()}


def test_a_wrong_clock_at_the_start_of_a_slice_delays_no_later_put(spark, monkeypatch):
    rows = tables(*chain_of_clusters(random.Random(SEED)))
    puts = [
        {"qmgr": name, "put_seq": x, "object_name": "ORDER", "put_time": START + timedelta(days=x)}
        for x, name in enumerate(["TILL", "RELAY1"] * 6)
    ]
    puts[0]["put_time"] = START.replace(year=2999)
    route = partial(cw.route, frame(spark, "messages", puts), topology_of(spark, rows), hops=HOPS)
    in_one_slice = sorted(route().collect())
    monkeypatch.setattr(Slices, "of_sample", lambda *_: Slices(2, {"TILL": np.array([1])}))
    assert sorted(route().collect()) == in_one_slice


@pytest.mark.parametrize("is_sliced", [False, True])
def test_an_embedded_lake_has_the_reference_paths_and_histories(
    spark, world, monkeypatch, is_sliced
):
    if is_sliced:
        slice_at_random(monkeypatch, random.Random(SEED))
    mark_checked(world.lake)
    lake = cw.lake(world.lake.root, spark=spark, settings={"engine": "embedded"})
    for batch in map(world.batch, world.batches()):
        world.append("messages", batch, files=2)
        lake.route(hops=HOPS)
    assert_lake_matches_reference(world)


@pytest.mark.spark
def test_transform_with_state_gives_the_reference_paths_and_histories(spark, world, monkeypatch):
    """The second batch takes over the embedded engine's state, and the third reads its own."""
    monkeypatch.setattr("clwl_spark.routing.plans.classes.FEW_NAMES", 0)
    monkeypatch.setattr("clwl_spark.spark.parallel._MESSAGES_PER_TASK", 100)  # Two slices.
    mark_checked(world.lake)
    for number, engine in enumerate(["embedded", "spark", "spark"]):
        world.append("messages", world.batch(number), files=2)
        settings = {"engine": engine, "stateful_operator": TRANSFORM, "state_partitions": 2}
        cw.lake(world.lake.root, spark=spark, settings=settings).route(hops=HOPS)

    runs = sorted(world.lake.rows("runs"), key=lambda run: run["batch_id"])
    assert [run["checkpoint"].startswith("transform-") for run in runs[1:]] == [True, True]
    assert_lake_matches_reference(world)


def assert_lake_matches_reference(world):
    references = walked(world)
    assert_same_paths(rows_of(world.lake.read("hops")), references)
    histories = (y for x in references for y in x.reference.balance_history())
    assert world.history() == sorted(tuple(x.values()) for x in histories)
