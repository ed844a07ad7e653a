"""Status files between the dumps are overdue only if they came on a schedule."""

from datetime import UTC, datetime, timedelta
from types import SimpleNamespace

import pytest

from clwl_spark.lakehouse.coverage.status_files import overdue_saves
from clwl_spark.lakehouse.stored_snapshots.saves import Save
from clwl_spark.snapshots.archive.documents import describe_text
from clwl_spark.tables.timestamps import to_epoch_micros

START = datetime(2026, 10, 12, tzinfo=UTC)
DUMP_HOUR = 6


def at(hour):
    return START + timedelta(hours=hour)


def daily(hours, days):
    return [24 * day + hour for day in range(days) for hour in hours]


def holes(hours, last_put, has_zone=True, stated=None, dumped_days=1):
    """Return the first and last hour of each hole."""
    saves = [
        Save(to_epoch_micros(at(hour)), has_zone, hour % 24 != DUMP_HOUR, 0)
        for hour in sorted(hours)
    ]
    captures = [at(hour) for hour in daily([DUMP_HOUR], dumped_days)]
    settings = SimpleNamespace(
        max_status_age=stated, max_dump_age=None, max_dump_lag=timedelta(hours=20)
    )
    return [
        tuple(time and round((time - START) / timedelta(hours=1)) for time in (x.since, x.until))
        for _, times in overdue_saves(saves, captures, settings, at(last_put))
        for x in times.spans()
    ]


@pytest.mark.parametrize(
    ("hours", "last_put"),
    [
        (range(240), 240),
        (daily(range(8, 19), 10), 240),
        (daily([6, 12, 18], 10), 240),
        (daily([DUMP_HOUR], 10), 1000),
        (range(8, 20), 1000),
        ([10, 11, 12, 38.5, 39.5, 57.4, 64, 130], 1000),
        ([*daily([DUMP_HOUR], 20), *range(100, 101), *range(103, 115)], 480),
    ],
    ids=[
        "hourly",
        "office hours",
        "uneven",
        "only with the dumps",
        "one incident",
        "now and then",
        "an incident among nightly ones",
    ],
)
def test_a_healthy_site_has_no_hole(hours, last_put):
    assert holes(hours, last_put) == []


def test_scheduled_files_that_stop_or_pause_are_a_hole():
    assert holes(range(82), 96) == [(83, None)]
    assert holes([*range(82), *range(92, 120)], 120) == [(83, 91)]
    assert holes(daily([6, 12, 18], 5)[:-1], 126) == [(120, None)]
    assert holes([*range(82), *range(92, 120)], 120, stated=timedelta(hours=12)) == []


def test_without_a_zone_the_hole_is_the_time_that_lacks_files_in_every_zone():
    assert holes(range(82), 120, has_zone=False) == [(83 + 12, None)]
    assert holes([*range(82), *range(92, 120)], 120, has_zone=False) == []


def test_a_capture_ends_the_hole_from_its_ninth_day_on():
    assert holes(range(82), 1000, dumped_days=20) == [(83, 12 * 24 + DUMP_HOUR)]


@pytest.mark.parametrize(
    ("text", "channels_down"),
    [
        ("AMQ8420I: Channel Status not found.", 0),
        ("AMQ8417I: Display Channel Status details.\n CHANNEL(A) STATUS(RETRYING)", 1),
        ("AMQ8450I: Display queue status details.\n QUEUE(Q) CURDEPTH(1)", None),
        ("", None),
    ],
)
def test_only_a_channel_status_counts_as_a_save(text, channels_down):
    (document,) = describe_text("QM1.txt", "QM1.txt", text)
    assert document.channels_down == channels_down
