"""The rule for missing puts, on plain counts: healthy senders stay quiet, and gaps are found."""

from dataclasses import replace
from datetime import date

import numpy as np
import pytest
from support.random_cases.seed import CASES, SEED

from clwl_spark.lakehouse.summary.missing_puts import volume_rule
from clwl_spark.lakehouse.summary.volumes import find_shortfalls, has_stopped
from clwl_spark.settings import read_settings

RULE = volume_rule(read_settings())
MONDAY = (date(2026, 7, 6) - date(1970, 1, 1)).days
OFFSETS = (-11, -3, 0, 8, 13)
ALL_DAY = range(24)
OFFICE = range(8, 18)


def hour_of(day, hour=0, offset=0):
    """Return the hour in UTC of a local time. Day 0 is a Monday."""
    return (MONDAY + day) * 24 + hour - offset


def sender(days, hours=OFFICE, offset=0, each=60):
    """Return puts by hour. `hours` can be a function of the day."""
    hours_on = hours if callable(hours) else lambda _: hours
    return {hour_of(day, hour, offset): each for day in days for hour in hours_on(day)}


def working_days(days):
    return [day for day in range(days) if day % 7 < 5]


def month_ends(days, first=28, last=0):
    dates = {day: date.fromordinal(date(2026, 7, 6).toordinal() + day) for day in range(days)}
    return [day for day, on in dates.items() if on.day >= first or on.day <= last]


def loaded_until(senders, end):
    return {
        name: {hour: count for hour, count in puts.items() if hour < end}
        for name, puts in senders.items()
    }


def found_after(day, senders, offset=0, days=2):
    """Return what the job finds in the last days, when a local day's file has come."""
    loaded = loaded_until(senders, hour_of(day + 1, 0, offset))
    return find_shortfalls(loaded, hour_of(day + 1 - days, 0, offset) - 4, RULE)


def shifted_from(first_day, hours, shift):
    return lambda day: [hour + shift * (day >= first_day) for hour in hours]


HEALTHY = {
    "round the clock": (range(42), ALL_DAY),
    "round the clock on working days": (working_days(42), ALL_DAY),
    "office hours": (working_days(42), OFFICE),
    "summer time begins": (working_days(42), shifted_from(27, OFFICE, -1)),
    "summer time ends": (working_days(42), shifted_from(27, ALL_DAY, 1)),
    "a batch moves past midnight": (range(42), shifted_from(30, [23], 2)),
    "a batch moves two hours forward": (range(42), shifted_from(30, [1, 2], -2)),
    "a batch starts at varying times": (range(42), lambda day: [20 + day * 3 % 5]),
    "a run at any time of the morning": (range(42), lambda day: [4 + day * day % 9]),
    "a pause for maintenance": (range(42), lambda day: range(4 * (day == 30), 24)),
    "an occasional evening run": (range(42), lambda day: [*OFFICE, *[22] * (day % 5 < 3)]),
    "month-end": (month_ends(42), OFFICE),
    "weekly": (range(2, 42, 7), [12]),
    "every third day": (range(0, 42, 3), OFFICE),
    "a new sender": (range(30, 42), OFFICE),
    "a trial of four days": (range(30, 34), OFFICE),
}


@pytest.mark.parametrize(("days", "hours"), HEALTHY.values(), ids=HEALTHY)
def test_a_healthy_sender_is_never_doubted_in_any_zone(days, hours):
    for offset in OFFSETS:
        senders = {"A": sender(range(42), ALL_DAY, offset), "B": sender(days, hours, offset, 200)}
        assert find_shortfalls(senders, hour_of(-1), RULE) == [], offset
    senders = {"A": sender(range(42), ALL_DAY, 8), "B": sender(days, hours, 8, 200)}
    for day in (*range(2, 8), *range(26, 33)):
        assert found_after(day, senders, 8) == [], day


def test_a_long_month_end_run_is_known_from_its_second_time_on():
    senders = {"A": sender(range(100)), "B": sender(month_ends(100, 25, 5))}
    assert find_shortfalls(senders, hour_of(55), RULE) == []


def test_an_hourly_job_with_a_lagging_sender_is_healthy():
    office = sender(working_days(28))
    for end in range(hour_of(18), hour_of(23)):
        senders = loaded_until({"A": office}, end) | loaded_until({"B": office}, end - 2)
        assert find_shortfalls(senders, end - 48, RULE) == []
        assert not has_stopped(senders, end, RULE)


GAPS = {
    # The usual hours, the day with the gap, its hours, and the share of their puts that is left.
    "a day": (ALL_DAY, 30, ALL_DAY, 0),
    "six hours": (ALL_DAY, 30, range(6, 12), 0),
    "an office day": (OFFICE, 30, OFFICE, 0),
    "an afternoon": (OFFICE, 30, range(13, 18), 0),
    "a batch": ([2], 30, [2], 0),
    "a fifth of a day is left": (ALL_DAY, 30, ALL_DAY, 0.2),
    "a tenth of an office day is left": (OFFICE, 30, OFFICE, 0.1),
    "a tenth of a batch is left": ([2], 30, [2], 0.1),
    "a day of a young lake": (ALL_DAY, 3, ALL_DAY, 0),
    "a tenth is left in a young lake": (OFFICE, 3, OFFICE, 0.1),
}


@pytest.mark.parametrize(("hours", "day", "lost", "left"), GAPS.values(), ids=GAPS)
def test_a_gap_is_found_that_night_and_keeps_its_start(hours, day, lost, left):
    for offset in OFFSETS:
        puts = sender(range(day + 2), hours, offset, 200)
        puts |= sender([day], lost, offset, int(200 * left))
        senders = {
            "A": sender(range(day + 2), ALL_DAY, offset),
            "B": {hour: count for hour, count in puts.items() if count},
        }
        (that_night,) = found_after(day, senders, offset)
        (later,) = found_after(day + 1, senders, offset)
        since = hour_of(day, lost[0], offset)
        assert (that_night.senders, that_night.since) == (("B",), since), offset
        assert later == (
            ("B",),
            since,
            since + len(lost),
            int(200 * left) * len(lost),
            200 * len(lost),
        ), offset


@pytest.mark.parametrize(
    ("days", "missing"),
    [(range(2), 2), (range(2, 30, 7), 30), (range(20, 31), 31)],
    ids=["on the lake's third day", "weekly", "new for eleven days"],
)
def test_a_silent_sender_with_little_history_is_reported_once_the_others_are_done(days, missing):
    senders = {"A": sender(range(missing + 1), [9]), "B": sender(days, [9])}
    assert [found.senders for found in found_after(missing, senders)] == [("B",)]


@pytest.mark.parametrize(("each", "named"), [(12, ("A", "B", "C")), (1, ())])
def test_a_missing_file_is_one_shortfall_even_if_each_sender_is_small(each, named):
    days = [day for day in range(33) if day != 30]
    senders = dict.fromkeys("ABC", sender(days, OFFICE, 8, each))
    gap = (named, hour_of(30, 8, 8), hour_of(30, 18, 8), 0, 30 * each)
    assert find_shortfalls(senders, hour_of(0), RULE) == [gap]


@pytest.mark.parametrize("offset", OFFSETS)
def test_a_listed_holiday_excuses_its_local_day_and_no_other(offset):
    rule = replace(RULE, quiet_days={MONDAY + 30})
    for missing, is_doubted in (({30}, False), ({30, 31}, True), ({30, 37}, True)):
        senders = {"A": sender(set(range(40)) - missing, ALL_DAY, offset)}
        assert bool(find_shortfalls(senders, hour_of(0), rule)) == is_doubted, missing


def test_a_silence_that_goes_on_does_not_become_usual():
    senders = {"A": sender(working_days(42)), "B": sender(working_days(21))}
    (found,) = find_shortfalls(senders, hour_of(0), RULE)
    assert (found.senders, found.since, found.until) == (("B",), hour_of(21, 8), hour_of(39, 18))
    assert find_shortfalls(senders, hour_of(0), RULE, ignored=["B"]) == []
    (rest,) = find_shortfalls(senders, hour_of(0), RULE, known_until={"B": hour_of(28, 18)})
    assert rest.since == hour_of(29, 8)


@pytest.mark.parametrize(
    ("days", "now", "quiet_days", "is_overdue"),
    [
        (working_days(21), 21, [], False),
        (working_days(21), 22, [], True),
        (working_days(21), 22, [21], False),
        (range(2), 3, [], True),
        (range(1), 3, [], False),
        (range(1), 5, [], True),
        (range(0, 22, 7), 28, [], False),
    ],
)
def test_a_feed_is_overdue_after_a_day_that_usually_has_puts(days, now, quiet_days, is_overdue):
    rule = replace(RULE, quiet_days={MONDAY + day for day in quiet_days})
    assert has_stopped({"A": sender(days)}, hour_of(now, 6), rule) == is_overdue


# A simulation of estates in any zone, with noise, growth and a change of daylight saving time.

SIMULATED_DAYS = 63
MONTH_ENDS = set(month_ends(SIMULATED_DAYS))
DAILY = ("round the clock", "quiet weekends", "office hours", "evening batch", "morning batch")


def schedules(chance, day):
    """Return each sender's hours on a day, and the share of its usual puts."""
    return {
        "round the clock": (ALL_DAY, 1),
        "quiet weekends": (ALL_DAY, 1 if day % 7 < 5 else 0.1),
        "office hours": (OFFICE, day % 7 < 5),
        "evening batch": ([21 + chance.integers(-2, 3)], 1),
        "morning batch": (np.arange(3, 5) + chance.integers(-1, 2), 1),
        "weekly": ([12], day % 7 == 3),
        "month-end": (OFFICE, day in MONTH_ENDS),
        "sparse": ([chance.integers(24)], chance.random() < 0.3),
        "new": (OFFICE, day >= 33),
    }


def simulated_estate(chance):
    """Return each sender's puts by hour, and the estate's UTC offset on each day."""
    standard = int(chance.integers(-11, 13))
    change = int(chance.choice([-1, 1]))
    changes_on = 7 * chance.integers(1, 8) + 6
    offsets = [standard + change * int(day >= changes_on) for day in range(SIMULATED_DAYS + 1)]
    senders = {}
    days = [schedules(chance, day) for day in range(SIMULATED_DAYS)]
    for name in days[0]:
        size = 10 ** chance.uniform(2.2, 4.5)
        growth = chance.uniform(0.997, 1.01)
        puts = {}
        for day in range(SIMULATED_DAYS):
            hours, share = days[day][name]
            mean = share * size * growth**day * chance.lognormal(0, 0.25) / len(hours)
            puts |= {hour_of(day, int(hour), offsets[day]): chance.poisson(mean) for hour in hours}
        senders[name] = {hour: count for hour, count in puts.items() if count}
    return senders, offsets


def false_alarms(senders, offsets):
    """Yield each night with a doubt, and the senders that it concerns."""
    for day in range(SIMULATED_DAYS):
        doubted = [found.senders for found in found_after(day, senders, offsets[day], days=1)]
        loaded = loaded_until(senders, hour_of(day + 1, 0, offsets[day]))
        if doubted or has_stopped(loaded, hour_of(day + 1, 6, offsets[day]), RULE):
            yield day, doubted


def planted_gaps(chance, senders, offsets, left):
    """Cut a working day of each daily sender to a share. Yield whether one of two jobs finds it."""
    for name in DAILY:
        day = int(chance.choice(working_days(SIMULATED_DAYS - 1)[3:]))
        lost = range(hour_of(day, 0, offsets[day]), hour_of(day + 1, 0, offsets[day]))
        puts = senders[name] | {
            hour: chance.binomial(senders[name].get(hour, 0), left) for hour in lost
        }
        damaged = senders | {name: {hour: count for hour, count in puts.items() if count}}
        yield any(
            name in found.senders
            for night in (day, day + 1)
            for found in found_after(night, damaged, offsets[night])
        )


@pytest.mark.full
def test_simulated_estates_have_few_false_alarms_and_few_misses():
    chance = np.random.default_rng(SEED)
    estates = [simulated_estate(chance) for _ in range(max(CASES // 15, 2))]
    alarms = [alarm for estate in estates for alarm in false_alarms(*estate)]
    assert len(alarms) <= 0.04 * SIMULATED_DAYS * len(estates), (SEED, alarms)
    for left, least_found in ((0, 0.85), (0.1, 0.7)):
        found = [is_found for estate in estates for is_found in planted_gaps(chance, *estate, left)]
        assert np.mean(found) >= least_found, (SEED, left)
