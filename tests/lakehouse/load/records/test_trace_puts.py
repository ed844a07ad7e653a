"""Operations of a trace beside one another: which came before, and which MQOPEN a put is of."""

import numpy as np
import pyarrow as pa
import pytest

from clwl_spark.lakehouse.load import spool
from clwl_spark.lakehouse.load.records.operations import Connections, find_duplicate_operations
from clwl_spark.lakehouse.load.records.trace_puts import (
    SCHEMA,
    ids_without_open,
    match_puts_to_opens,
    put_attempts,
)
from clwl_spark.lakehouse.load.spool import duplicate_values
from clwl_spark.mq.traffic.activity import OperationKind

OPEN, CLOSE, PUT, PUT1 = (
    {"kind": x}
    for x in (OperationKind.OPEN, OperationKind.CLOSE, OperationKind.PUT, OperationKind.PUT1)
)
EXACT = PUT | {"is_exact": True, "time": 5, "msgid": b"A"}
INPUT, OUTPUT = 0x1, 0x10


@pytest.fixture(autouse=True, params=[1, 3, 1_000], ids="slices of {}".format)
def _slices(request, monkeypatch):
    """What is remembered from one slice to the next has to be what is seen within one."""
    monkeypatch.setattr(spool, "SLICE", request.param)


def trace(*operations):
    """Of one connection and handle, each in a place of its own, where nothing else is said."""
    usual = {
        "qmgr": "QM1", "connection": "C1", "is_connection": True, "sequence": 0, "hobj": 2,
        "is_exact": False, "time": 0, "reasoncode": 0,
    }  # fmt: skip
    rows = [{**usual, "place": at, **x} for at, x in enumerate(operations)]
    return pa.Table.from_pylist(rows, SCHEMA)


def again(*operations):
    return np.flatnonzero(find_duplicate_operations(trace(*operations), Connections())[0]).tolist()


def opens(*operations):
    """The row of the MQOPEN of each put, in the order of the puts' rows."""
    found = match_puts_to_opens(trace(*operations)).opened.tolist()
    return [x for x, y in zip(found, operations, strict=True) if y["kind"] >= OperationKind.PUT]


def test_connections_keep_their_numbers_across_slices_with_different_dictionaries():
    connections = Connections()
    first = trace(PUT, PUT | {"qmgr": "QM2"}, PUT | {"connection": None}, PUT)
    second = trace(PUT | {"qmgr": None}, PUT | {"qmgr": "QM2"}, PUT | {"connection": "C2"}, PUT)
    assert connections.codes(first).tolist() == [0, 1, 2, 0]
    assert connections.codes(second).tolist() == [3, 1, 4, 0]
    assert connections.names[2:] == [("QM1", None), (None, "C1"), ("QM1", "C2")]


def test_each_duplicate_value_is_returned_once():
    assert duplicate_values(np.array([-4, -4, 0, 0, 1, 7, 7, 7, 9])).tolist() == [-4, 0, 7]
    assert duplicate_values(np.array([], np.int64)).tolist() == []


def test_a_trace_without_operations_gives_empty_results():
    found = match_puts_to_opens(trace())
    assert (len(found.is_duplicate), len(found.opened), len(found.ids), found.set_back) == (
        0,
        0,
        0,
        {},
    )


def test_the_same_exact_time_and_id_mark_a_duplicate_in_any_event():
    assert again(EXACT, PUT, EXACT | {"sequence": 4}, EXACT) == [2, 3]


@pytest.mark.parametrize(
    "other",
    [{"time": 6}, {"msgid": b"B"}, {"connection": "C2"}, {"qmgr": "QM2"}, {"hobj": 4}, PUT1],
    ids=str,
)
def test_a_put_that_differs_in_any_key_is_not_a_duplicate(other):
    assert again(EXACT | {"place": 0}, EXACT | {"place": 0} | other) == []


@pytest.mark.parametrize("lacks", [{"is_exact": False}, {"msgid": None}], ids=str)
def test_without_an_exact_time_or_id_the_event_and_position_mark_a_duplicate(lacks):
    put = EXACT | lacks | {"place": 0}
    assert again(put, put | {"place": 1}, put | {"sequence": 1}, put | {"time": 9}) == [3]


def test_without_a_connection_id_only_an_exact_time_shows_a_duplicate():
    assert again(*[EXACT | {"is_connection": False}] * 2) == [1]
    assert again(*[EXACT | {"is_connection": False, "is_exact": False}] * 2) == []


@pytest.mark.parametrize(
    ("events", "is_ordered"),
    [
        ([("C1", 0), ("C1", 0), ("C1", 2)], True),
        ([("C1", 7), ("C2", 0), ("C1", 8), ("C2", 1)], True),
        ([("C1", 1), ("C1", 0)], False),
        ([("C1", 0), ("C2", 0), ("C1", 5), ("C1", 4), ("C2", 6)], False),
    ],
)
def test_events_are_in_order_unless_a_connections_sequence_number_decreases(events, is_ordered):
    operations = trace(*(PUT | {"connection": x, "sequence": y} for x, y in events))
    assert find_duplicate_operations(operations, Connections())[1] is is_ordered


def test_a_put_belongs_to_its_handles_last_mqopen_until_the_mqclose():
    assert opens(PUT, OPEN, PUT, PUT1, PUT, CLOSE, PUT, OPEN, PUT) == [-1, 1, -1, 1, -1, 7]


@pytest.mark.parametrize(
    "other", [{"hobj": 4}, {"hobj": -2}, {"connection": "C2"}, {"qmgr": "QM2"}], ids=str
)
def test_equal_handle_numbers_in_different_connections_are_different_handles(other):
    found = opens(OPEN, OPEN | other, PUT, PUT | other, CLOSE | other, PUT, PUT | other)
    assert found == [0, 1, 0, -1]


def test_an_mqopen_that_failed_opens_nothing():
    failed = OPEN | {"reasoncode": 2085}
    assert opens(failed, PUT, OPEN, failed, PUT) == [-1, 2]


def test_events_are_read_by_sequence_number_whatever_the_order_of_the_files():
    events = [(PUT, 3), (CLOSE, 2), (PUT, 1), (OPEN, 0)]
    assert opens(*(x | {"sequence": y} for x, y in events)) == [-1, 3]


def test_a_duplicate_mqclose_does_not_close_the_next_open():
    close = CLOSE | {"place": 1}
    assert opens(OPEN, close, OPEN, close, PUT) == [2]


def test_an_open_id_does_not_depend_on_its_load_or_row():
    own = [OPEN | {"opened_at": "10:00:00"}, PUT]
    others = [x | {"connection": "C2"} for x in own] + [OPEN | {"opened_at": "09:00:00"}, PUT]
    alone, among = (
        match_puts_to_opens(trace(*own)).ids,
        match_puts_to_opens(trace(*others, *own)).ids,
    )
    assert alone[0] == among[4]
    assert len({*among[::2].tolist()}) == 3
    assert among[::2].min() > 0


def test_opens_of_one_handle_in_one_second_get_different_ids():
    once = [OPEN | {"opened_at": "10:00:00"}, PUT, CLOSE]
    found = match_puts_to_opens(trace(*once * 3)).ids[::3].tolist()
    assert len(set(found)) == 3
    assert found[0] == match_puts_to_opens(trace(*once)).ids[0]


def test_puts_without_their_mqopen_are_one_open_for_each_handle():
    operations = trace(PUT, PUT | {"hobj": 4}, PUT | {"connection": "C2"}, PUT | {"time": 9})
    found = ids_without_open(operations, np.arange(4))
    assert (found[0] == found[3], len(set(found))) == (True, 3)


def test_only_a_failed_dated_mqopen_for_output_counts_as_a_put_attempt():
    failed = OPEN | {"reasoncode": 2085, "openoptions": OUTPUT | INPUT}
    taken = [PUT, PUT1, PUT | {"reasoncode": 2053}, failed]
    others = [
        {"openoptions": INPUT},
        {"openoptions": None},
        {"reasoncode": 0},
        {"time": None},
        CLOSE,
    ]
    found = put_attempts(trace(*taken, *(failed | x for x in others)))
    assert found.tolist() == [True] * 4 + [False] * 5


def test_a_put_earlier_than_its_connections_previous_put_counts_as_a_clock_setback():
    steady = [PUT | {"connection": "C2", "time": x} for x in (1, 1, 2)]
    back = [PUT | {"time": x} for x in (10, 20, 5, 6, 4)]
    other = [PUT | {"qmgr": "QM2", "time": x} for x in (3, 2)]
    found = match_puts_to_opens(trace(back[0], *steady, *back[1:], CLOSE, *other))
    assert found.set_back == {"QM1": 2, "QM2": 1}


def test_a_duplicate_put_does_not_count_as_a_clock_setback():
    assert match_puts_to_opens(trace(EXACT, EXACT | {"time": 9}, EXACT)).set_back == {}
