"""One rule decides when exports, polls and scrapes are overdue. Times are hours since a Monday."""

import random
from datetime import UTC, datetime, timedelta
from math import inf

import pytest

from clwl_spark.lakehouse.coverage.pauses import (
    RECENT,
    Deliveries,
    as_times,
    overdue_pauses,
    rounds_of,
)
from clwl_spark.settings import read_settings

pytestmark = pytest.mark.quick

MONDAY = datetime(2026, 10, 12, tzinfo=UTC)
SETTINGS = read_settings()


def at(hour):
    return MONDAY + timedelta(hours=hour)


def holes(hours, last_put=None, stated=None, peer=(), repeats=True, **options):
    deliveries = Deliveries(
        as_times(map(at, hours)),
        stated and timedelta(hours=stated),
        lambda _: repeats,
        peers=[rounds_of([as_times(map(at, peer))])],
        **{"learned_after": RECENT} | options,
    )
    return [
        tuple(
            time and round((time - MONDAY) / timedelta(hours=1), 1) for time in (x.since, x.until)
        )
        for x in overdue_pauses(deliveries, SETTINGS, at(last_put or hours[-1]))
    ]


def on(days, *hours):
    return [24 * day + hour for day in days for hour in hours]


def irregular(shortest, longest):
    draw = random.Random(1)
    hours = [0]
    while hours[-1] < 14 * 24:
        hours.append(hours[-1] + draw.uniform(shortest, longest))
    return hours


WEEKDAYS = [day for day in range(28) if day % 7 < 5]
OFFICE_HOURS = range(8, 19)
HEALTHY = {
    "weekdays": on(WEEKDAYS, 6),
    "weekdays, with a clock change": [hour + 1.2 * (hour > 150) for hour in on(WEEKDAYS, 6)],
    "weekdays, from a Thursday": on(WEEKDAYS[3:], 6),
    "weekdays, with a holiday": on([day for day in WEEKDAYS if day != 21], 6),
    "weekly": on(range(0, 70, 7), 6),
    "Mondays and Thursdays": on([day for day in range(42) if day % 7 in (0, 3)], 6),
    "twice a day": on(range(14), 8, 17),
    "daily, and hourly during an incident": sorted({*on(range(14), 6), *on([9], *range(7, 20))}),
    "irregular polls": irregular(1, 6),
    "irregular exports": irregular(12, 60),
}


@pytest.mark.parametrize("site", HEALTHY)
def test_a_healthy_source_is_never_overdue(site):
    hours = HEALTHY[site]
    assert holes(hours) == holes(hours, peer=[hour + 0.02 for hour in hours]) == []


def test_a_poll_covers_the_puts_shortly_before_it_unless_it_shows_another_outage():
    hours = on([0, 1], *OFFICE_HOURS)
    assert holes(hours) == [(20, 30.9)]
    assert holes(hours, hides_change=lambda _: True) == [(20, 32)]


def test_a_pause_that_recurs_is_allowed_only_at_its_own_time():
    hours = on(WEEKDAYS[:12], *OFFICE_HOURS)
    tuesday = 15 * 24
    assert max(since for since, _ in holes(hours)) < 14 * 24
    assert holes(hours, last_put=tuesday + 40)[-1] == (tuesday + 33, None)
    assert holes(hours[:-8], last_put=tuesday + 18)[-1] == (tuesday + 12, None)


def test_frequent_exports_of_definitions_may_pause_for_a_weekend():
    assert holes(on(WEEKDAYS, 6, 6.5, 7, 7.5, 8), learned_after=inf) == []


def test_one_gap_does_not_excuse_the_next():
    hours = on([*range(5), *range(10, 13), *range(18, 20)], 6)
    assert holes(hours) == [(7 * 24 + 6, 10 * 24 + 3), (15 * 24 + 6, 18 * 24 + 3)]


@pytest.mark.parametrize("seed", range(5))
def test_later_deliveries_do_not_change_when_a_hole_began(seed):
    draw = random.Random(seed)
    hours = [hour for hour in range(0, 40 * 24, 6) if draw.random() < 0.6]
    starts = [since for since, _ in holes(hours)]
    assert starts
    for count in range(1, len(hours)):
        earlier = [since for since, _ in holes(hours[:count])]
        assert earlier == [since for since in starts if since < hours[count - 1]]


def test_a_stated_pause_replaces_the_usual_interval():
    hours = on([0, 1, 2, 4, 10], 6)
    assert holes(hours, stated=26) == [(80, 99), (128, 243)]
    assert holes(hours, stated=7 * 24, peer=on(range(11), 6)) == []


def test_a_source_is_due_at_once_if_its_peer_comes_without_it():
    assert holes(on([0, 1, 2, 4], 6), peer=on(range(5), 5)) == [(78, 99)]
    assert holes(on(range(9), 6), peer=range(9 * 24)) == []


def test_a_source_without_a_schedule_is_never_overdue():
    assert holes(on([0, 1], 6), last_put=1000) == []
    assert holes(on([0, 1, 5, 6, 20], 6), last_put=5000, repeats=False) == []
    assert holes(on(range(8), 6), last_put=1000, repeats=False) == [(246, None)]
