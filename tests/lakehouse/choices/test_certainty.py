"""The least number of choices that take a route is right for every start of a rotation."""

from itertools import combinations

import pytest

from clwl_spark.lakehouse.choices.certainty import least_choices


def rotation(weights, length):
    """Return the routes of consecutive choices: the lowest factor, then the least recently used."""
    standings = {route: (0, 0) for route, _ in weights}
    steps = {route: 1000 // weight for route, weight in weights}
    for number in range(1, length + 1):
        route = min(standings, key=standings.get)
        standings[route] = (standings[route][0] + steps[route], number)
        yield route


@pytest.mark.parametrize("values", [(50, 50), (50, 50, 50), (90, 10), (60, 30, 10), (99, 98, 7)])
def test_no_start_gives_the_wanted_routes_fewer_choices(values):
    weights = tuple(((f"H{number}", "TO"), weight) for number, weight in enumerate(values))
    routes = [route for route, _ in weights]
    turns = list(rotation(weights, 400))
    for wanted in (*combinations(routes, 1), *combinations(routes, 2)):
        for choices in (1, 2, 3, 10, 100):
            runs = [turns[start : start + choices] for start in range(300)]
            least = min(sum(route in wanted for route in run) for run in runs)
            bounds = [least_choices(choices, weights, wanted, run) for run in runs]
            assert max(bounds) <= least
            assert choices < 100 or min(bounds) > 0


def test_choices_that_all_drew_one_of_two_hosts_could_all_have_drawn_the_other():
    first, second = ("H1", "TO"), ("H2", "TO")
    assert least_choices(216, ((first, 50), (second, 50)), [first], [first]) == 0
