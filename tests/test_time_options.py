"""Moments that options give."""

from datetime import UTC, datetime

import pytest

from clwl_spark.errors import UsageError
from clwl_spark.tables.timestamps import to_epoch_micros
from clwl_spark.time_options import micros_before, option_micros, parse_time_option

LAST = to_epoch_micros(datetime(2026, 9, 14, 15, tzinfo=UTC))


@pytest.mark.parametrize(
    ("text", "moment"),
    [
        ("14:00", "2026-09-14T14:00:00Z"),
        ("15:00", "2026-09-14T15:00:00Z"),
        ("15:00:01", "2026-09-13T15:00:01Z"),
        ("16:30+02:00", "2026-09-14T14:30:00Z"),
        ("23:00-0500", "2026-09-14T04:00:00Z"),
        ("00:30+14:00", "2026-09-14T10:30:00Z"),
        ("9:00", "2026-09-14T09:00:00Z"),
        ("24:00", "2026-09-14T00:00:00Z"),
        ("12:00Z", "2026-09-14T12:00:00Z"),
        ("2026-01-01T00:00Z", "2026-01-01T00:00:00Z"),
    ],
)
def test_a_time_of_day_is_the_last_one_up_to_a_moment(text, moment):
    assert micros_before("--since", text, LAST) == option_micros("--since", moment)


@pytest.mark.parametrize(
    "text", ["24:01", "24:00:01", "14:60", "14", "14:00 CET", "2026-09-14T14:00"]
)
def test_what_is_none_is_refused_with_the_option(text):
    with pytest.raises(UsageError, match="--since "):
        micros_before("--since", text, LAST)


def test_a_time_of_day_in_the_west_may_be_of_the_day_before_yesterday_in_utc():
    last = to_epoch_micros(datetime(2026, 9, 14, 1, tzinfo=UTC))
    found = micros_before("--since", "22:00-05:00", last)
    assert found == option_micros("--since", "2026-09-12T22:00:00-05:00")


@pytest.mark.parametrize(
    ("text", "moment"),
    [("0001-01-01T00:00:00+14:00", datetime.min), ("9999-12-31T23:59:59-05:00", datetime.max)],  # noqa: DTZ901
)
def test_a_moment_that_its_zone_puts_beyond_the_calendar_is_the_end_of_that(text, moment):
    assert parse_time_option("--until", text).astimezone(UTC) == moment.replace(tzinfo=UTC)
