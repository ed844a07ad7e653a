"""Choices that are asked about many at once are those of asking one message after another."""

from collections.abc import Callable
from itertools import count

import numpy as np
import pyarrow as pa
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from clwl_spark.errors import ExitFunctionError
from clwl_spark.mq.algorithm.choose import NO_KEY, NOT_CHOSEN, Choices, History, Puts
from clwl_spark.routing.choice.exit_rounds import (
    EXIT_CHUNK_MESSAGES,
    Balancing,
    ChoiceRows,
    choose_with_exit,
)
from clwl_spark.routing.choice.message_exit import MessageExit

CHANNEL, WEIGHT = [0, 1, 2, 0, 0, 1, 2], [20, 50, 99, 20, 20, 50, 99]
PLANS = [[[0, 1, 2]], [[3, 4], [5, 6]], [[]]]
"""Routes by plan and choice: of a queue, of a publication's two copies, and of a local queue."""
RESETS = [False, True, False, True]
COUNTER, BALANCE, TTL = 4, [[4, 100], [2, 60], [0, 0]], 2

Row = tuple[int, int, int, int, int, bool]
"""As `ChoiceRows` has it: message, copy, route, number, factor, is_default."""
Wish = Callable[[list[Row]], Row]
Put = tuple[int, int, int]
"""Plan, snapshot and binding key; its put_time is its place."""
WISHES: dict[str, Wish] = {
    "the default": lambda rows: next(x for x in rows if x[5]),
    "anything else": lambda rows: next(x for x in rows if not x[5]),
    "by the message": lambda rows: rows[(rows[0][0] + rows[0][1]) % len(rows)],
    "by the numbers": lambda rows: rows[sum(x[3] for x in rows) % len(rows)],
    "by the factors": lambda rows: rows[sum(x[4] for x in rows) // 10 % len(rows)],
}


def one_after_another(puts: list[Put], wish: Wish) -> tuple:
    """Sections 5 and 6 of the semantics, plainly: outcomes, counter and balance."""
    counter, balance, brought = COUNTER, [[*x] for x in BALANCE], -1
    outcomes, bindings = [], {}
    for at, (plan, snapshot, key) in enumerate(puts):
        if any(RESETS[brought + 1 : snapshot + 1]):
            balance = [[number, 0] for number, _ in balance]
        brought = max(brought, snapshot)
        if key in bindings and at - bindings[key][1] <= TTL:
            bindings[key] = (bindings[key][0], at)
            outcomes.append((bindings[key][0], True))
            continue
        for copy, routes in enumerate(PLANS[plan]):
            route = NOT_CHOSEN
            if routes:
                default = min(routes, key=lambda x: balance[CHANNEL[x]][::-1])
                route = wish([(at, copy, x, *balance[CHANNEL[x]], x == default) for x in routes])[2]
                counter += 1
                factor = balance[CHANNEL[route]][1] + 1000 // WEIGHT[route]
                balance[CHANNEL[route]] = [counter, factor]
                bindings |= {} if key == NO_KEY else {key: (route, at)}
            outcomes.append((route, False))
    return outcomes, counter, balance


def at_once(puts: list[Put], wish: Wish, asked: list[int]) -> tuple:
    """The same by `choose_with_exit`; `asked` gets the number of choices of each question."""

    def asks(standing: ChoiceRows):
        choices: dict[tuple, list[Row]] = {}
        rows = [*zip(*(x.tolist() for x in standing), strict=True)]
        for row in rows:
            choices.setdefault(row[:2], []).append(row)
        asked.append(len(choices))
        taken = {*map(wish, choices.values())}
        return np.array([x in taken for x in rows])

    starts = (np.array(x, np.int32) for x in ([0, 1, 3, 4], [0, 3, 5, 7, 7], CHANNEL))
    choices = Choices(*starts, np.array(WEIGHT), np.zeros(7, np.bool_), np.full(3, 999), False)
    arrays = [COUNTER], BALANCE, [-1], RESETS, [NOT_CHOSEN] * 2, [0] * 2
    history = History(*map(np.array, arrays))
    copies = np.array([len(PLANS[x[0]]) for x in puts])
    columns = (np.array(x, np.int32) for x in zip(*puts, strict=True))
    messages = Puts(*columns, np.arange(len(puts)), np.cumsum(copies) - copies)
    chosen, bound = np.full(copies.sum(), NOT_CHOSEN), np.zeros(copies.sum(), np.bool_)
    choose_with_exit(messages, Balancing(choices, history, TTL), asks, chosen, bound)
    outcomes = [*zip(chosen.tolist(), bound.tolist(), strict=True)]
    return outcomes, history.counter[0], history.balance.tolist()


SNAPSHOTS = st.sampled_from([0, 0, 0, 0, 1, 1, 2, 3])
PUTS = st.one_of(
    st.tuples(st.just(0), SNAPSHOTS, st.sampled_from([NO_KEY, 0, 1])),
    st.tuples(st.sampled_from([1, 2]), SNAPSHOTS, st.just(NO_KEY)),
)


@pytest.mark.parametrize("wish", WISHES)
@settings(derandomize=True, deadline=None, max_examples=25)
@given(st.lists(PUTS, min_size=8, max_size=16))
def test_routes_bindings_and_history_are_those_of_asking_each_in_its_turn(wish, puts):
    assert at_once(puts, WISHES[wish], []) == one_after_another(puts, WISHES[wish])


def test_many_messages_are_asked_about_in_parts_and_keep_their_places():
    puts, wish, asked = [(0, 0, NO_KEY)] * (EXIT_CHUNK_MESSAGES + 9), WISHES["by the message"], []
    assert at_once(puts, wish, asked) == one_after_another(puts, wish)
    assert {*asked} == {EXIT_CHUNK_MESSAGES, 9}


def test_who_agrees_is_asked_once_and_not_about_what_is_bound_or_local():
    asked = []
    at_once([(0, 0, 0), (0, 0, 0), (2, 0, NO_KEY), (2, 1, NO_KEY)], WISHES["the default"], asked)
    assert asked == [1]


def test_answers_that_change_from_one_time_to_the_next_are_refused():
    turns = count()
    with pytest.raises(ExitFunctionError, match="different answers for the same messages"):
        at_once([(0, 0, NO_KEY)], lambda rows: rows[next(turns) % 2], [])


DESTINATIONS = pa.table({"choice": [0, 0, 1, 1], "is_default": [True, False, True, False]})


@pytest.mark.parametrize(
    "said",
    [
        [False, True, True, False],
        [None, True, True, None],
        np.array([False, True, True, False]),
        pa.chunked_array([[False], [True, True, None]]),
    ],
)
def test_an_exit_may_give_its_flags_in_any_form_and_a_null_takes_nothing(said):
    taken = MessageExit("ours:pick", lambda _: said).answer(DESTINATIONS)
    assert taken.tolist() == [False, True, True, False]


@pytest.mark.parametrize(
    ("said", "told"),
    [
        ([True, False, False, False], "selected 0 destinations .*choice = 1"),
        ([False, False, True, True], "selected 0 destinations .*choice = 0"),
        (True, "returned bool"),
        (DESTINATIONS, "returned Table"),
    ],
)
def test_an_answer_that_leaves_a_message_without_a_way_is_refused_with_the_remedy(said, told):
    with pytest.raises(ExitFunctionError, match=f"'ours:pick' {told}.* must return one boolean"):
        MessageExit("ours:pick", lambda _: said).answer(DESTINATIONS)


def test_a_key_error_that_names_nothing_is_the_exits_error_like_any_other():
    def fails(_: pa.Table) -> None:
        raise KeyError

    with pytest.raises(ExitFunctionError, match="'ours:fails' raised KeyError"):
        MessageExit("ours:fails", fails).answer(DESTINATIONS)


@pytest.mark.parametrize(
    ("function", "told"),
    [
        (lambda rows: rows["expiry"], "asks for column 'expiry': .* are .'choice'"),
        (lambda _: {"gold": "QM1"}["silver"], r"raised KeyError: 'silver'\."),
    ],
)
def test_only_a_key_that_the_table_lacks_is_told_as_a_column(function, told):
    with pytest.raises(ExitFunctionError, match=f"'ours:pick' {told}"):
        MessageExit("ours:pick", function).answer(DESTINATIONS)
