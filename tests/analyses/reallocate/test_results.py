"""Waiting messages choose anew, and what became of them is told and counted by distinct answer."""

import numpy as np
import pyarrow as pa

from clwl_spark.analyses.reallocate.redrive import (
    NOWHERE,
    RESULT_SCHEMA,
    NameCodes,
    choose_routes,
    count_results,
    ineligible_result,
    rerouted_result,
    results_to_columns,
)
from clwl_spark.mq.algorithm.choose import NOT_CHOSEN, Choices

STOPPED = "TO.QM1"
DECIDING = {1: 3, 2: None}


def result(channel="TO.QM2", **more):
    answer = {
        "plan_id": 1, "reason": 0, "dest_qmgr": "QM2", "dest_object": "ORDERS", "cluster": "K",
        "channel": channel, "xmitq": "XQ",
    }  # fmt: skip
    return rerouted_result(answer | more, STOPPED, DECIDING)


def told(one):
    return {name: value for name, value in one._asdict().items() if value is not None}


def ends_of(answers, results):
    return results_to_columns(
        np.array(answers, np.int64), results, NameCodes([STOPPED]), NameCodes([])
    )


def chosen(plans, history):
    """Plan 0 has channels 0 and 1, plan 1 no route, plan 2 channels 1 and 2; 2 has weight 25."""
    choices = Choices(
        choice_start=np.arange(4, dtype=np.int32),
        route_start=np.array([0, 2, 2, 4], np.int32),
        channel=np.array([0, 1, 1, 2], np.int32),
        weight=np.array([50, 50, 50, 25], np.int64),
        is_local=np.zeros(4, np.bool_),
        mruc=np.full(3, 999, np.int64),
    )
    balance = np.array(history, np.int64)
    counter = np.array([balance[:, 0].max()])
    routes = choose_routes(np.array(plans, np.int32), choices, counter, balance)
    return routes.tolist(), int(counter[0]), balance.tolist()


def test_each_message_chooses_alone_and_goes_on_from_the_history_that_it_changes():
    found = chosen([0, 0, 0], [[5, 100], [4, 100], [0, 0]])
    assert found == ([1, 0, 1], 8, [[7, 120], [8, 140], [0, 0]])


def test_plans_share_the_history_and_a_message_without_routes_leaves_it_as_it_is():
    found = chosen([2, 1, 0, 2, 2], [[0, 0]] * 3)
    assert found == ([2, NOT_CHOSEN, 0, 3, 2], 4, [[2, 20], [4, 40], [3, 40]])
    assert chosen([], [[1, 20]] * 3) == ([], 1, [[1, 20]] * 3)


def test_a_message_that_goes_by_another_channel_is_moved_and_told_where_to():
    assert told(result()) == {
        "outcome": "MOVED", "to_qmgr": "QM2", "to_object": "ORDERS", "to_cluster": "K",
        "to_channel": "TO.QM2", "to_xmitq": "XQ",
    }  # fmt: skip


def test_a_message_that_a_local_queue_takes_is_moved_and_waits_nowhere():
    ends = ends_of([0], [result(None, xmitq=None)])
    assert (ends.moved.tolist(), [*ends.channel, *ends.xmitq]) == ([True], [NOWHERE, NOWHERE])


def test_a_message_that_chooses_its_channel_again_is_told_the_rule_of_its_plan_if_any():
    assert told(result(STOPPED)) == {"outcome": "STILL_FAVOURED", "deciding_rule": 3}
    for plan in (2, 9):
        assert told(result(STOPPED, plan_id=plan)) == {"outcome": "STILL_FAVOURED"}


def test_a_reason_is_a_failure_whatever_channel_the_answer_has():
    assert told(result(STOPPED, reason=2268)) == {"outcome": "FAILED", "reason": 2268}


def test_only_those_that_chose_are_put_again_and_only_the_moved_have_another_way():
    results = [ineligible_result("BIND_ON_OPEN"), result(), result(STOPPED), result(reason=2085)]
    ends = ends_of([0, 1, 2, 3], results)
    assert ends.put_again.tolist() == [False, True, True, False]
    assert ends.moved.tolist() == [False, True, False, False]
    assert ends.channel.tolist() == [NOWHERE, 1, NOWHERE, NOWHERE]
    assert ends.xmitq.tolist() == [NOWHERE, 0, NOWHERE, NOWHERE]
    assert [[x for x in row.items() if x[1] is not None] for row in ends.answers.to_pylist()] == [
        [("outcome", "NOT_ELIGIBLE"), ("ineligible_reason", "BIND_ON_OPEN")],
        [("outcome", "MOVED"), ("to_qmgr", "QM2"), ("to_object", "ORDERS"), ("to_cluster", "K")],
        [("outcome", "STILL_FAVOURED"), ("deciding_rule", 3)],
        [("outcome", "FAILED"), ("reason", 2085)],
    ]


def test_messages_are_counted_and_not_their_answers():
    results = [
        result(), result("TO.QM3"), result(STOPPED), result(STOPPED), result(STOPPED, plan_id=2),
        ineligible_result("BIND_ON_OPEN"), result(reason=2085),
    ]  # fmt: skip
    assert count_results(ends_of([5, 0, 0, 1, 2, 3, 3, 4, 5], results)) == {
        "waiting": 9, "moved": 3, "still_favoured": 4, "failed": 0, "not_eligible": 2,
        "reasons": {"BIND_ON_OPEN": 2}, "rules": {"3": 3},
    }  # fmt: skip


def test_an_event_that_nothing_waits_for_has_all_columns_and_counts_nothing():
    ends = ends_of([], [])
    assert ends.answers == RESULT_SCHEMA.empty_table()
    assert not any(count_results(ends).values())


def test_names_keep_their_integers_over_columns_and_come_back_as_they_were():
    names = NameCodes(["B"])
    column = pa.chunked_array([["A", None], [], ["B", "", "A"]], pa.string())
    codes = names.codes(column)
    assert codes.tolist() == [1, NOWHERE, 0, 2, 1]
    assert names.column(codes).to_pylist() == column.to_pylist()
    assert names.codes(pa.chunked_array([["C", "A"]])).tolist() == [3, 1]


def test_a_column_without_any_name_adds_none():
    names = NameCodes([])
    for cells in ([], [None, None]):
        codes = names.codes(pa.chunked_array([cells], pa.string()))
        assert names.column(codes).to_pylist() == cells
    assert names.names == []
