"""Facts as arrays: a queue manager chooses by them, answers are said, outcomes replayed."""

import json

import numpy as np
import pyarrow as pa
import pytest

from clwl_spark.lakehouse.maintenance.replay import (
    ANSWER,
    NOT_KNOWN,
    ORDER,
    AnswerChoices,
    ReplayResult,
    Resets,
    encode_outcomes,
    replay_outcomes,
)
from clwl_spark.mq.algorithm.choose import NO_KEY, NOT_CHOSEN, Puts
from clwl_spark.routing.choice.sender import Sender
from clwl_spark.routing.planning.facts import PLAN_COLUMNS, ROUTE_COLUMNS, parse_facts
from clwl_spark.routing.plans.bucket_plans import BY_GROUP, BY_OPEN, NO_BINDING, read_facts
from clwl_spark.routing.results.answers import Answers
from clwl_spark.routing.state import RoutingState
from clwl_spark.routing.transport.blocks import from_ipc
from clwl_spark.tables import OUTCOMES

SNAPSHOTS = ["S0", "S1", "S2"]
PLAN = {"snapshot_id": "S0", "object_type": "QUEUE", "kind": "QUEUE", "reason": 0, "choices": 1}
ROUTE = {"choice": 0, "dest_object": "Q", "is_alias": False, "is_local": False, "clwlwght": 50}


def plan(plan_id: int, **cells) -> dict:
    return {**PLAN, "plan_id": plan_id, "bind_default": "OPEN", "resolved_object": "Q", **cells}


def route(plan_id: int, to: str, **cells) -> dict:
    ends = {"dest_qmgr": to, "channel": f"TO.{to}", "channel_cluster": "K"}
    return {**ROUTE, "plan_id": plan_id, **ends, **cells}


def facts(plans: list[dict], routes: list[dict], **more) -> dict:
    """A queue manager's; its CLWLMRUC is 10 in S0, 11 in S1 and 12 in S2."""
    senders = [
        {"snapshot_id": x, "clwlmruc": 10 + at, "defclxq": "SCTQ"} for at, x in enumerate(SNAPSHOTS)
    ]
    document = {
        "plans": {name: [x.get(name) for x in plans] for name in PLAN_COLUMNS},
        "routes": {name: [x.get(name) for x in routes] for name in ROUTE_COLUMNS},
    }
    return parse_facts(json.dumps({**document, "senders": senders[::-1], **more}))


def routes_of(plans, sender: int, count: int) -> list[tuple]:
    places = plans.route_indexes(np.full(count, sender, np.int32), np.arange(count))
    return [tuple(x.values()) for x in plans.routes.take(places).to_pylist()]


def test_routes_are_in_route_order_byte_by_byte_with_an_alias_last():
    wanted = [
        route(1, "B", dest_object="P", channel="Z"),
        route(1, "B", channel="C10"),
        route(1, "B", channel="C10", is_alias=True),
        route(1, "B", channel="C9"),
        route(1, "a"),
    ]
    rows = [x | {"clwlwght": at} for at, x in enumerate(wanted, 1)]
    plans = read_facts({"L": facts([plan(1)], rows[::-1])}, SNAPSHOTS)
    assert plans.choices_of(0).weight.tolist() == [1, 2, 3, 4, 5]


def test_nothing_is_chosen_where_no_route_is_remote():
    local = {"is_local": True, "dest_object": "HERE"}
    asked = [
        plan(1),
        plan(2),
        plan(3, kind="LOCAL", resolved_object="OWN"),
        plan(4, kind="LOCAL", reason=2051),
        plan(5, kind="XMITQ"),
    ]
    rows = [route(1, "L", **local), route(1, "L", channel="TO.L2", **local)]
    rows += [route(2, "L", **local), route(2, "A")]
    plans = read_facts({"L": facts(asked, rows)}, SNAPSHOTS)
    assert plans.takes.to_pylist() == ["HERE", None, "OWN", None, None]
    assert np.diff(plans.choices_of(0).route_start).tolist() == [0, 2, 0, 0, 0]
    assert plans.choices_of(0).is_local.tolist() == [False, True]


def test_a_bucket_may_have_no_route_at_all():
    plans = read_facts({"L": facts([plan(1, kind="LOCAL"), plan(2, reason=2085)], [])}, SNAPSHOTS)
    assert plans.takes.to_pylist() == ["Q", None]
    assert plans.channels_of(0) == []


@pytest.fixture(scope="module")
def bucket():
    """L has two plans over one channel, M none, and N a publication with two copies."""
    of_l = [plan(9, snapshot_id="S2", bind_default="GROUP"), plan(-1, bind_default="NOTFIXED")]
    of_n = [plan(5, snapshot_id="S1", object_type="TOPIC", kind="TOPIC", choices=2)]
    documents = {
        "L": facts(of_l, [route(-1, "B", dest_object="P"), route(9, "B"), route(9, "A")]),
        "M": parse_facts(None),
        "N": facts(of_n, [route(5, "C", choice=1), route(5, "B")], by_factor=True),
    }
    restored = {x: [(f"OLD.{x}", "Q", "TO.OLD", "K", False)] for x in "NM"}
    return read_facts(documents, SNAPSHOTS, restored)


def test_each_queue_manager_counts_its_plans_routes_and_channels_from_0(bucket):
    of_l, of_m, of_n = map(bucket.choices_of, range(3))
    assert [x.choice_start.tolist() for x in (of_l, of_m, of_n)] == [[0, 1, 2], [0], [0, 2]]
    assert [x.route_start.tolist() for x in (of_l, of_m, of_n)] == [[0, 2, 3], [0], [0, 1, 2]]
    assert [bucket.channels_of(0)[x][0] for x in of_l.channel] == ["A", "B", "B"]
    assert [bucket.channels_of(2)[x][0] for x in of_n.channel] == ["B", "C"]
    assert [len(bucket.channels_of(x)) for x in range(3)] == [2, 0, 2]
    assert (of_l.by_factor, of_n.by_factor) == (False, True)


def test_a_plan_has_what_holds_in_its_own_snapshot(bucket):
    at = [bucket.index[x] for x in (9, -1, 5)]
    assert bucket.sender[at].tolist() == [0, 0, 2]
    assert bucket.snapshot[at].tolist() == [2, 0, 1]
    assert bucket.mruc[at].tolist() == [12, 10, 11]
    assert bucket.bind_default[at].tolist() == [BY_GROUP, NO_BINDING, BY_OPEN]
    assert bucket.is_publication[at].tolist() == [False, False, True]
    assert bucket.copies[at].tolist() == [1, 1, 2]


def test_routes_of_restored_bindings_come_behind_each_queue_managers_own(bucket):
    assert [x[:2] for x in routes_of(bucket, 0, 3)] == [("A", "Q"), ("B", "Q"), ("B", "P")]
    assert routes_of(bucket, 1, 1) == [("OLD.M", "Q", "TO.OLD", "K", False)]
    assert [x[0] for x in routes_of(bucket, 2, 3)] == ["B", "C", "OLD.N"]


def sender_with(memory: RoutingState) -> Sender:
    """Of one plan, with A at weight 20 and B at 50; S1 resets."""
    document = facts([plan(1)], [route(1, "A", clwlwght=20), route(1, "B")], resets=["S1"])
    return Sender(read_facts({"L": document}, SNAPSHOTS), 0, memory, SNAPSHOTS)


def chosen_in(sender: Sender, *snapshots: int) -> str:
    """Where a message of each of these snapshots goes; the sender remembers it."""
    count = len(snapshots)
    plans, keys = np.zeros(count, np.int32), np.full(count, NO_KEY, np.int32)
    puts = Puts(plans, np.array(snapshots, np.int32), keys, -np.arange(count), np.arange(count))
    chosen, no_keys = np.full(count, NOT_CHOSEN), np.zeros(0, np.int64)
    sender.choose(puts, (no_keys, no_keys), 0, chosen, np.zeros(count, np.bool_))
    sender.write_back_history()
    return "".join("AB"[x] for x in chosen)


def history(a: tuple, b: tuple, old: tuple) -> dict:
    return {("OLD", "TO.OLD"): old, ("B", "TO.B"): b, ("A", "TO.A"): a}


def test_a_sender_goes_on_with_its_memory_and_keeps_channels_that_no_plan_has():
    memory = RoutingState(counter=9, balance=history((9, 100), (8, 70), (3, 40)))
    sender = sender_with(memory)
    assert not sender.has_routed
    assert chosen_in(sender, 0, 0, 0) == "BBA"
    assert (sender.has_routed, sender.newest) == (True, 0)
    assert memory.balance == history((12, 150), (11, 110), (3, 40))
    assert (memory.counter, memory.brought) == (12, {"S0"})


@pytest.mark.parametrize(
    ("brought", "goes", "after"),
    [
        ({"S0", "S2"}, "A", history((10, 50), (9, 0), (3, 0))),
        ({"S0", "S1"}, "B", history((8, 100), (10, 90), (3, 40))),
    ],
)
def test_a_message_brings_the_reset_of_an_earlier_snapshot_unless_it_was_brought(
    brought, goes, after
):
    memory = RoutingState(
        counter=9, brought={*brought}, balance=history((8, 100), (9, 70), (3, 40))
    )
    assert chosen_in(sender_with(memory), 2) == goes
    assert (memory.balance, memory.brought) == (after, {*SNAPSHOTS})


def test_a_put_seq_below_the_highest_is_late_in_whichever_window():
    memory = RoutingState(highest_put_seq=5)
    sender = sender_with(memory)
    assert sender.advance(np.array([1, 2]), np.array([1, 2])).tolist() == [True, True]
    assert sender.advance(np.array([5, 6, 6, 7]), np.array([5, 6, 6, 7])).tolist() == [False] * 4
    assert sender.advance(np.array([6, 7, 8]), np.array([6, 7, 8])).tolist() == [True, False, False]
    assert memory.highest_put_seq == 8


def said(answers: Answers, *outcomes: tuple[int, int, int, bool]) -> list[tuple]:
    """Of (place of the plan, copy, route, bound) each: qmgr, reason, and where the message goes."""
    plans, copy, chosen, bound = map(np.array, zip(*outcomes, strict=True))
    coded = answers.table_for_codes(answers.codes(plans.astype(np.int32), copy, chosen, bound))
    rows = [
        tuple(x.values())
        for x in from_ipc(coded.answers)
        .drop_columns(["class_id", "route_source"])
        .take(coded.row)
        .to_pylist()
    ]
    assert coded.reason[coded.row].tolist() == [x[6] for x in rows]
    return [(x[0], *x[6:]) for x in rows]


def test_where_no_route_is_chosen_the_plan_says_the_end_or_the_reason():
    sent = {"kind": "XMITQ", "resolved_qmgr": "FAR", "xmitq": "XQ"}
    asked = [plan(1, kind="LOCAL"), plan(2, **sent), plan(3, reason=2051, **sent), plan(4)]
    answers = Answers(read_facts({"L": facts(asked, [])}, SNAPSHOTS))
    assert said(answers, *((x, 0, NOT_CHOSEN, False) for x in range(4))) == [
        ("L", 0, "L", "Q", None, None, None, True, False),
        ("L", 0, "FAR", "Q", None, None, "XQ", False, False),
        ("L", 2051, None, None, None, None, None, False, False),
        ("L", 2270, None, None, None, None, None, False, False),
    ]


def test_a_bound_route_has_the_transmission_queue_of_the_messages_own_snapshot():
    senders = [
        {"snapshot_id": x, "clwlmruc": 9, "defclxq": y}
        for x, y in (("S0", "SCTQ"), ("S1", "CHANNEL"))
    ]
    asked = [plan(1), plan(2, snapshot_id="S1", reason=2085)]
    document = facts(asked, [route(1, "A"), route(1, "L", is_local=True)], senders=senders)
    answers = Answers(read_facts({"L": document}, SNAPSHOTS))
    assert said(answers, (0, 0, 0, False), (1, 0, 0, True), (0, 0, 1, False)) == [
        ("L", 0, "A", "Q", "TO.A", "K", "SYSTEM.CLUSTER.TRANSMIT.QUEUE", False, False),
        ("L", 0, "A", "Q", "TO.A", "K", "SYSTEM.CLUSTER.TRANSMIT.TO.A", False, True),
        ("L", 0, "L", "Q", None, None, None, True, False),
    ]


def test_an_answer_is_the_same_whichever_were_asked_for_before_and_beside_it(bucket):
    ends = {(0, 0, 0): "LA", (0, 0, 1): "LB", (1, 0, 2): "LB", (2, 0, 0): "NB", (2, 1, 1): "NC"}
    wanted = {(*x, y): (*end, y) for x, end in ends.items() for y in (False, True)}
    wanted[2, 0, 2, True] = ("N", "OLD.N", True)
    every, answers = [*wanted], Answers(bucket)
    for asked in (every[4:6], every[:1], every[2:], every[3:4], every):
        assert [(x[0], x[2], x[-1]) for x in said(answers, *asked)] == [wanted[x] for x in asked]


def replay_of(*batches: tuple[int, list[dict]]) -> ReplayResult:
    """Of L, whose plan has A at weight 20, B, and L itself; batches 0 and 1 know that S1 resets."""
    routes = [route(1, "A", clwlwght=20), route(1, "B"), route(1, "L", is_local=True)]
    plans = read_facts({"L": facts([plan(1)], routes)}, SNAPSHOTS)
    schema = OUTCOMES.arrow((*ANSWER, *ORDER))
    outcomes = encode_outcomes([(at, pa.Table.from_pylist(rows, schema)) for at, rows in batches])
    known = dict.fromkeys((0, 1), Resets(tuple(SNAPSHOTS), {"L": ["S1"]}))
    return replay_outcomes(outcomes, AnswerChoices(outcomes.answers, plans, SNAPSHOTS), {}, known)


def went(put_seq: int, to: str, **cells) -> dict:
    way = {"channel": None, "is_local": True} if to == "L" else {"cluster": "K"}
    put = {"qmgr": "L", "put_seq": put_seq, "put_time": 0, "bound": False, "out_of_order": False}
    return {**plan(1), **route(1, to), **put, **way, **cells}


def test_outcomes_are_replayed_by_put_seq_and_those_that_chose_nothing_move_nothing():
    rows = [went(5, "A", bound=True), went(3, "A"), went(2, "L"), went(1, "A")]
    (memory,) = replay_of((NOT_KNOWN, [*rows, went(4, "B", reason=2051)])).sender_states.values()
    assert memory == RoutingState(3, 5, {"S0"}, {("A", "TO.A"): (3, 100), ("L", "TO.L"): (2, 20)})


def test_a_late_outcome_is_replayed_in_its_batch_and_takes_no_reset_back():
    first, late = [went(5, "A"), went(6, "B", snapshot_id="S2")], went(1, "B", out_of_order=True)
    (memory,) = replay_of((1, [late]), (0, first)).sender_states.values()
    assert memory == RoutingState(
        3, 6, {*SNAPSHOTS}, {("A", "TO.A"): (1, 0), ("B", "TO.B"): (3, 40)}
    )


@pytest.mark.parametrize(
    ("odd", "why"),
    [
        (went(2, "A", plan_id=7), "missing from table route_plans"),
        (went(2, "A", cluster="OTHER"), "not among the stored routes"),
        (went(0, "A", out_of_order=True), "its rows were routed is unknown"),
        (went(0, "A", out_of_order=True), "after an import"),
    ],
)
def test_a_memory_that_cannot_be_told_is_not_guessed(odd, why):
    found = replay_of((0, [went(1, "A")]), (NOT_KNOWN, [odd]))
    assert (found.sender_states, why in found.unreplayable["L"]) == ({}, True)
