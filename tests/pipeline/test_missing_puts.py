"""Missing puts are noticed, and healthy nights stay quiet."""

from dataclasses import replace
from pathlib import Path

import numpy as np
import pytest
from support.estates.nightly import at, write_dumps, write_puts

import clwl_spark as cw
from clwl_spark.pipeline.account.missing_puts import volume_rule
from clwl_spark.pipeline.account.volumes import find_shortfalls, has_stopped
from clwl_spark.settings import read_settings

RULE = volume_rule(read_settings())
MONDAY = 4
DAYS = range(MONDAY, MONDAY + 100)


def healthy_estate(seed):
    """Return twelve senders' puts by hour, and the day on which each retires."""
    chance = np.random.default_rng(seed)
    senders = {}
    retirements = {}
    for number in range(12):
        size = 10 ** chance.uniform(0, 1.3) if number % 4 == 3 else 10 ** chance.uniform(1.5, 4.5)
        weekend = chance.choice([0, 0.1, 0.5, 1])
        growth = chance.uniform(0.997, 1.01)
        hours = [range(24), range(8, 18), range(21, 23)][chance.integers(3)]
        joins = chance.choice(DAYS) if number in (0, 1) else DAYS.start
        retires = chance.choice(DAYS) if number in (2, 4) else DAYS.stop
        puts = {}
        for day in range(joins, retires):
            mean = size * growth**day * chance.lognormal(0, 0.25)
            if (day - MONDAY) % 7 >= 5:
                mean *= weekend
            puts |= {day * 24 + hour: chance.poisson(mean / len(hours)) for hour in hours}
        senders[f"QM{number}"] = {hour: count for hour, count in puts.items() if count}
        retirements[f"QM{number}"] = retires
    return senders, retirements


def loaded_until(senders, end):
    return {
        name: {hour: count for hour, count in puts.items() if hour < end}
        for name, puts in senders.items()
    }


def false_nights(seed):
    senders, retirements = healthy_estate(seed)
    doubted = set()
    for day in DAYS:
        current = {name: puts for name, puts in senders.items() if day < retirements[name]}
        loaded = loaded_until(current, (day + 1) * 24)
        doubted |= {found.day for found in find_shortfalls(loaded, day - 1, RULE)}
        if has_stopped(loaded, (day + 1) * 24 + 6, RULE):
            doubted.add(day)
    return len(doubted)


def planted_gaps(seed, remaining):
    """Cut one sender's day to a share. Yield its true size, and whether that night finds it."""
    senders, _ = healthy_estate(seed)
    chance = np.random.default_rng(seed)
    for day in DAYS[::2]:
        loaded = loaded_until(senders, (day + 1) * 24)
        name = chance.choice(list(loaded))
        lost = {hour: loaded[name].pop(hour, 0) for hour in range(day * 24, (day + 1) * 24)}
        kept = {hour: chance.binomial(count, remaining) for hour, count in lost.items()}
        loaded[name] |= {hour: count for hour, count in kept.items() if count}
        if any(lost.values()):
            reported = {found.sender for found in find_shortfalls(loaded, day, RULE)}
            yield sum(lost.values()), name in reported


@pytest.mark.core
@pytest.mark.parametrize("seed", [1000, 1001])
def test_healthy_nights_stay_quiet_and_planted_gaps_are_found(seed):
    assert false_nights(seed) <= 2
    gaps = [*planted_gaps(seed, 0), *planted_gaps(seed, 0.1)]
    assert np.mean([is_found for size, is_found in gaps if size >= 100]) >= 0.8


def office_hours(days):
    working_days = [MONDAY + day for day in range(days) if day % 7 < 5]
    return {day * 24 + hour: 60 for day in working_days for hour in range(8, 18)}


@pytest.mark.core
def test_an_hourly_job_with_a_lagging_sender_is_healthy():
    for end in range((MONDAY + 18) * 24, (MONDAY + 23) * 24):
        senders = loaded_until({"A": office_hours(28)}, end)
        senders |= loaded_until({"B": office_hours(28)}, end - 2)
        assert not list(find_shortfalls(senders, end // 24 - 1, RULE))
        assert not has_stopped(senders, end, RULE)


@pytest.mark.core
def test_a_feed_is_overdue_after_a_working_day_but_not_after_a_holiday():
    senders = {"A": office_hours(21)}
    tuesday_morning = (MONDAY + 22) * 24 + 6
    assert has_stopped(senders, tuesday_morning, RULE)
    assert not has_stopped(senders, tuesday_morning, replace(RULE, quiet_days={MONDAY + 21}))


@pytest.mark.core
def test_a_silence_that_goes_on_does_not_become_usual():
    senders = {"A": office_hours(42), "B": office_hours(21)}
    assert [found.sender for found in find_shortfalls(senders, MONDAY, RULE)] == ["B"] * 15


@pytest.fixture
def lake(spark, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as opened:
        yield opened


def nightly_doubts(lake, dumps=()):
    doubts = lake.daily(dumps, "records").to_json()["doubts"]
    return [(doubt["kind"], doubt["qmgr"]) for doubt in doubts]


@pytest.mark.core
def test_a_stopped_feed_leaves_a_missing_day_until_that_is_loaded(lake):
    write_puts(0)
    write_puts(1)
    assert nightly_doubts(lake, write_dumps(0)) == []
    assert nightly_doubts(lake, write_dumps(3)) == [("FEED_STOPPED", "")]
    write_puts(3)
    for _ in ("first run", "retry"):
        assert nightly_doubts(lake) == [("MISSING_PUTS", "SHOP")]
    assert lake.view("doubts").count() == 1
    assert lake.view("doubts", since=at(3, 0)).isEmpty()

    lake.load(write_puts(2))
    lake.route(hops=8)
    assert [doubt.kind for doubt in lake.table("stored_doubts").collect()] == ["STALE"]


@pytest.mark.full
def test_a_silent_sender_is_named_until_its_file_arrives(lake):
    def write_hub(day):
        Path(f"records/hub-{day}.csv").write_text(
            write_puts(day).read_text().replace("SHOP", "HUB")
        )

    write_hub(0)
    write_hub(1)
    write_puts(2)
    assert nightly_doubts(lake, write_dumps(0)) == [("MISSING_PUTS", "HUB")]
    write_hub(2)
    lake.ingest(write_dumps(2), snapshot="now")
    assert nightly_doubts(lake) == []
    assert nightly_doubts(lake) == []


@pytest.mark.full
def test_a_silent_sender_is_found_without_the_daily_job(lake):
    for day in (0, 1):
        of_hub = write_puts(day).read_text().replace("SHOP", "HUB")
        Path(f"records/hub-{day}.csv").write_text(of_hub)
    assert nightly_doubts(lake, write_dumps(0)) == []

    lake.load(write_puts(2))
    assert lake.route(hops=8).verdict == "unknown"
    assert [doubt.qmgr for doubt in lake.view("doubts").collect()] == ["HUB"]
