"""A feed's first weekend may be skipped only if the feed does not work at weekends."""

from datetime import date

from clwl_spark.lakehouse.coverage.feeds import _first_weekend

WORKING_DAYS = {date(2026, 9, day) for day in range(14, 19)}
SATURDAY, SUNDAY, MONDAY = (date(2026, 9, day) for day in (19, 20, 21))


def test_a_skipped_saturday_is_a_hole_if_the_sunday_has_puts():
    assert _first_weekend({*WORKING_DAYS, MONDAY}, {SATURDAY, SUNDAY}) == {SATURDAY, SUNDAY}
    assert not _first_weekend({*WORKING_DAYS, SUNDAY}, {SATURDAY})
