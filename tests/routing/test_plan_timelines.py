"""Along a line of snapshots: which statuses are seen, which plan holds when, and what may reset."""

import json

import numpy as np
import pyarrow as pa
import pytest
from hypothesis import given
from hypothesis import strategies as st
from support.lakes.templates import lake_with

from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.routing.planning.plans import DraftPlans
from clwl_spark.routing.plans.bucket_plans import read_plan_changes, snapshot_schedule
from clwl_spark.routing.plans.plan_maker import drafts_for_plan_changes
from clwl_spark.routing.plans.plan_timelines import PlanTimeline, PlanTimelines
from clwl_spark.snapshots.catalog import SnapshotRef
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.spark.materialize import keep_lazy

pytestmark = pytest.mark.full

LINE = (SnapshotRef("H", 0), *(SnapshotRef(f"H{x}", 10 * x, continues=True) for x in (1, 2, 3, 4)))
PINS = (
    *LINE,
    SnapshotRef("ALONE", 50),
    SnapshotRef("K", 60),
    SnapshotRef("K1", 70, continues=True),
)
A, B, OWN = ("A", "TO.A"), ("B", "TO.B"), ("L", "TO.L")
KEY = ("qmgr", "channel", "chltype", "remote_qmgr")
TO_A, TO_B, TO_C = (("L", f"TO.{x}", "CLUSSDR", x) for x in "ABC")
FROM_A, FROM_B = (("L", "TO.L", "CLUSRCVR", x) for x in "AB")
OF_HEADS = [
    ("H", TO_A, "RUNNING"),
    ("H", TO_C, "RUNNING"),
    ("H", FROM_A, "RUNNING"),
    ("H", FROM_B, "STOPPED"),
    ("K", TO_A, "STOPPED"),
]
GONE = "gone"
CHANGES = [
    ("H1", TO_A, "RETRYING"),
    ("H3", TO_A, GONE),
    ("H2", TO_B, "STOPPED"),
    ("H4", TO_B, None),
    ("H2", TO_C, "RUNNING"),
    ("H1", FROM_B, "BINDING"),
    ("H2", FROM_A, "PAUSED"),
    ("H3", FROM_B, GONE),
    ("H1", ("M", "TO.M", "CLUSSDR", "M"), "STOPPED"),
    ("K1", TO_A, "RUNNING"),
]
REQUEST = Request("H", "L", "QUEUE", "Q")


def row(key: tuple, status: str | None) -> dict:
    return {**dict(zip(KEY, key, strict=True)), "status": status}


@pytest.fixture(scope="module")
def lines(spark, tmp_path_factory) -> PlanTimelines:
    changes = [
        {
            "snapshot_id": name,
            "table": "channel_status",
            "row_key": json.dumps(key),
            "row_values": None if status == GONE else json.dumps(row(key, status)),
        }
        for name, key, status in CHANGES
    ]
    heads = [{"snapshot_id": name, **row(*rest)} for name, *rest in OF_HEADS]
    tables = {"snapshots": [], "snapshot_changes": changes, "channel_status": heads}
    lake = lake_with(spark, tmp_path_factory.mktemp("lines"), tables)
    for name, rows in tables.items():
        lake.append(name, pa.Table.from_pylist(rows, lake.arrow_schema(name)))
    return PlanTimelines(lake, PINS)


def test_a_line_is_a_head_and_what_continues_it(lines):
    assert lines.heads == {"H1": "H", "H2": "H", "H3": "H", "H4": "H", "K1": "K"}
    assert {x: y.refs for x, y in lines.by_head.items()} == {"H": LINE, "K": PINS[-2:]}


def test_a_sender_without_a_row_or_without_a_status_is_inactive(lines):
    seen = lines.by_head["H"].statuses["L"]
    assert seen[A] == [(0, "RUNNING"), (1, "RETRYING"), (3, "INACTIVE")]
    assert seen[B] == [(0, "INACTIVE"), (2, "STOPPED"), (4, "INACTIVE")]


def test_an_own_receiver_has_the_best_status_of_its_instances(lines):
    assert lines.by_head["H"].statuses["L"][OWN] == [(0, "RUNNING"), (2, "BINDING"), (3, "PAUSED")]


def test_what_stays_as_it_is_and_a_sender_to_its_own_queue_manager_are_left_out(lines):
    assert {x: {*y} for x, y in lines.by_head["H"].statuses.items()} == {"L": {A, B, OWN}}


def test_each_line_begins_with_its_own_head_and_only_its_requests_have_steps(lines):
    requests = {at: REQUEST._replace(snapshot_id=x) for at, x in enumerate(["K", "ALONE", "K1"])}
    requests |= {3: Request("K", "M", "QUEUE", "Q"), 4: Request("K", "L", "QUEUE", "LOCAL")}
    steps = lines.steps(requests, {x: [A] for x in range(4)})
    assert steps == [(0, 70, REQUEST._replace(snapshot_id="K1"), ((A, "RUNNING"),))]


@pytest.mark.quick
def test_statuses_that_come_back_bring_back_the_plan_that_had_them_first():
    flapping = [*enumerate(["RUNNING", "STOPPED", "RUNNING", "STOPPED"])]
    line = PlanTimeline(LINE, {"L": {A: flapping, B: [(0, "RUNNING"), (4, "RETRYING")]}})

    def steps(*ends: tuple) -> list[tuple]:
        return [(x.since, x.request.snapshot_id) for x in line.steps(1, REQUEST, ends)]

    assert steps(A) == [(10, "H1"), (20, "H"), (30, "H1")]
    assert steps(B, A, A) == [(10, "H1"), (20, "H"), (30, "H1"), (40, "H4")]
    assert steps(B) == [(40, "H4")]
    assert steps(OWN) == []


@pytest.mark.quick
def test_only_a_channel_that_comes_into_the_first_tier_may_reset():
    a = [(0, "STOPPED"), (1, "RETRYING"), (3, "INACTIVE"), (4, "RUNNING")]
    b = [(0, "RUNNING"), (1, "BINDING"), (3, "RUNNING")]
    line = PlanTimeline(LINE, {"M": {B: [(0, "PAUSED"), (1, "RUNNING")]}, "L": {A: a, B: b}})
    assert [*line.recoveries()] == [("L", "H3", "H2", {A, B}), ("M", "H1", "H", {B})]


PLAN_IDS = [2**62, -7, 0, 5]
IDS = st.sampled_from(PLAN_IDS)


@pytest.mark.quick
@given(st.dictionaries(st.tuples(IDS, st.integers(-3, 3)), IDS, max_size=8))
def test_a_message_has_the_plan_of_the_last_step_of_its_own_plan_up_to_its_put_time(steps):
    rows = [(*x, to) for x, to in steps.items()]
    documents = [
        {name: [x[at] for x in part] for at, name in enumerate(["plan_id", "since", "to"])}
        for part in (rows[::2], rows[1::2])
    ]
    found = read_plan_changes([None, *documents], {x: at for at, x in enumerate(PLAN_IDS)})
    times = np.arange(-4, 5)
    for at, plan_id in enumerate(PLAN_IDS):
        wanted, now = [], plan_id
        for time in times.tolist():
            now = steps.get((plan_id, time), now)
            wanted.append(now)
        assert [PLAN_IDS[x] for x in found.at(np.full(len(times), at, np.int32), times)] == wanted


@pytest.mark.quick
def test_a_snapshot_is_in_force_from_its_very_microsecond_and_the_later_of_two_wins():
    pins = [
        SnapshotRef("A", -5),
        SnapshotRef("B", 10, continues=True),
        SnapshotRef("C", 10),
        SnapshotRef("D", 11),
    ]
    times = np.array([2**62, 9, 10, -5, 11, 10])
    assert snapshot_schedule(pins).names_at(times).to_pylist() == [*"DACADC"]
    assert snapshot_schedule(pins).indexes_at(times).tolist() == [3, 0, 2, 0, 3, 2]
    assert snapshot_schedule(pins[2:]) is None


@pytest.mark.slow
def test_a_variant_has_all_candidates_of_its_head_with_the_statuses_of_its_own_time(spark):
    head = "plan_id bigint, snapshot_id string"
    ways = f"{head}, dest_qmgr string, channel string, status string, status_tier int"
    rows = [(x, "H", *end, "BINDING", 2) for x in (1, 2) for end in (A, B, ("B", "TO.A"))]
    plans = frame_from_rows(spark, [(1, "H"), (2, "H")], head)
    found = DraftPlans(plans, frame_from_rows(spark, rows, ways), plans, None)
    line = PlanTimeline(LINE, {"L": {A: [(0, "BINDING"), (1, "STOPPED"), (3, "RUNNING")]}})
    first, second = steps = [*line.steps(1, REQUEST, [A, B])]
    made = drafts_for_plan_changes(found, steps, keep_lazy)
    names = {x["snapshot_id"]: x["plan_id"] for x in made.plans.collect()}
    assert names == {"H1": first.to, "H3": second.to}
    assert first.to != second.to
    unchanged = [("B", "TO.A", "BINDING", 2), (*B, "BINDING", 2)]
    assert sorted(map(tuple, made.candidates.select(found.candidates.columns).collect())) == sorted(
        (names[name], name, *x)
        for name, now in (("H1", ("STOPPED", 4)), ("H3", ("RUNNING", 1)))
        for x in ((*A, *now), *unchanged)
    )
