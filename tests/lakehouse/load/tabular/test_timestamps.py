"""Timestamps are read in any spelling that has one meaning, and never guessed."""

from datetime import UTC, datetime

import pytest
from lakehouse.load.tables_of_puts import column, rejected, table

from clwl_spark.errors import UsageError
from clwl_spark.lakehouse.load import spool
from clwl_spark.lakehouse.load.options import parse_read_options

EVENING = datetime(2026, 10, 23, 19, 5, 7, tzinfo=UTC)
SPELLINGS = [
    "2026-10-23 19:05:07", "2026-10-23t19:05:07z", "2026-10-23 19:05:07 UTC",
    "2026-10-23 21:05:07 +0200", "2026-10-23 21:05:07 +0200 CEST", "2026-10-24T00:35:07+05:30",
    "2026-10-23 14:05:07 GMT-5", "2026-10-23T21:05:07+02:00[Europe/Paris]",
    "2026-10-23 15:05:07 America/New_York", "2026-10-23 7:05:07 PM", "2026-10-23 07:05:07p.m.",
    "10/23/2026 7:05:07\u202fPM", "10/23/26 19:05:07:000 GMT", "23/10/2026 19:05:07",
    "23.10.2026, 19.05.07", "2026-10-23-19.05.07.000000", "2026/10/23  19:05:07",
    "23-OCT-26 07.05.07.000000000 PM", "23/Oct/2026:19:05:07 +0000",
    "Fri Oct 23 21:05:07 CEST 2026",
    "Fri, 23 Oct 2026 19:05:07 GMT", "October 23rd, 2026 @ 19:05:07.000", "20261023190507",
    "2026102319050700", "20261023190507000", "20261023T190507Z", "20261023 19050700",
    "1792782307", "1792782307.0", "1792782307000", "1792782307000000", "1792782307000000999",
    '="2026-10-23 19:05:07"',
]  # fmt: skip


def puts(*cells, names="put_time", **options):
    return table(text_of(*cells, names=names), **options)


def text_of(*cells, names="put_time"):
    return f"qmgr;queue;{names}\n" + "".join(f"QM1;A;{x}\n" for x in cells)


def times(file):
    return [x.replace(tzinfo=None).isoformat(" ") for x in column(file, "put_time")]


@pytest.mark.parametrize("text", SPELLINGS)
def test_a_spelling_with_one_meaning_is_read_alone_and_among_others(text):
    assert column(puts(text), "put_time") == [EVENING]
    assert column(puts(SPELLINGS[0], text, "1792782307"), "put_time") == [EVENING] * 3


@pytest.mark.parametrize(
    "text",
    [
        "Oct 23 19:05:07", "19:05:07", "2026-02-30 08:00:00", "2026-10-23 25:00:00",
        "2026-10-23 19:05:07 AM", "2026-10-23 19:05:07 CST", "2026-10-23 19:0", "23 Oct 2026 7 PM",
        "2026102319", "2610231905", "261023190507", "23102026190507", "20261323190507",
        "1.79278E+12", "46318.79", "now",
    ],
)  # fmt: skip
def test_an_incomplete_or_doubtful_timestamp_is_rejected(text):
    file = puts(SPELLINGS[0], text)
    assert (column(file, "put_time"), rejected(file)) == ([EVENING], [3])


def test_noon_midnight_and_long_fractions_are_read_correctly():
    file = puts("2026-10-23 12:30 AM", "2026-10-23 12:30 PM", "23.10.2026 1:02:03,123456789")
    assert times(file) == [
        "2026-10-23 00:30:00",
        "2026-10-23 12:30:00",
        "2026-10-23 01:02:03.123456",
    ]


def test_the_given_zone_explains_its_own_abbreviation():
    assert column(puts("2026-10-23 20:05:07 BST", zone="Europe/London"), "put_time") == [EVENING]


@pytest.mark.parametrize(("last", "first"), [("13/02/2026", "02-01"), ("02/13/2026", "01-02")])
def test_one_date_anywhere_decides_the_order_for_the_whole_file(monkeypatch, last, first):
    monkeypatch.setattr(spool, "SLICE", 2)
    assert times(puts(*["01/02/2026 08:00"] * 4, f"{last} 08:00"))[0] == f"2026-{first} 08:00:00"
    before = puts(f"{last} 08:00")
    grown = puts(f"{last} 08:00", "01/02/2026 08:00", after=before)
    assert times(grown) == [f"2026-{first} 08:00:00"]


@pytest.mark.parametrize(
    "dates", [["01/02/2026"], ["02/13/2026", "13/02/2026"], ["23/10/26"], ["Mon 01-02-2026"]]
)
def test_an_ambiguous_file_is_not_loaded_until_the_format_is_given(dates):
    cells = [SPELLINGS[0], *(f"{x} 08:00" for x in dates)]
    file = puts(*cells)
    assert (file.has_valid_content, rejected(file)) == (False, [3])
    assert "--time-format" in file.rejects[0].reason
    assert len(times(puts(*cells, time_format="%d/%m/%Y"))) == 2


@pytest.mark.parametrize(
    ("text", "time_format", "expected"),
    [
        ("01/02/2026 08:00", "%d/%m/%Y", "2026-02-01 07:00:00"),
        ("01/02/2026 08:00", "%m/%d/%Y %H:%M", "2026-01-02 07:00:00"),
        ("01.02.2026 08:00", "%m.%d.%Y", "2026-01-02 07:00:00"),
        ("260201080000", "%y%m%d%H%M%S", "2026-02-01 07:00:00"),
        ("08h00 01022026 +0300", "%Hh%M %d%m%Y %z", "2026-02-01 05:00:00"),
        ("2610231905", "epoch", "2052-09-18 00:25:05"),
    ],
)
def test_time_format_reads_timestamps_that_cannot_be_detected(text, time_format, expected):
    assert times(puts(text, time_format=time_format, zone="Europe/Paris")) == [expected]


@pytest.mark.parametrize("time_format", ["", "dd/MM/yyyy", "%H:%M", "%d%m%Y%Q", "%d %m %Y %m"])
def test_an_invalid_format_is_refused(time_format):
    with pytest.raises(UsageError, match="--time-format"):
        parse_read_options(None, None, time_format)


@pytest.mark.parametrize(
    ("names", "cells"),
    [
        ("Date;Time", "2026-10-23;19:05:07"),
        ("Time;Day", "7:05:07 PM;10/23/2026"),
        ("Date;Time", "2026-10-23 00:00:00;190507"),
        ("Put date;Put time", "23-Oct-2026;19.05.07"),
        ("Date;Time", "2001-01-01;2026-10-23 19:05:07"),
        ("Date;Cost", "2026-10-23 19:05:07;3"),
        ("Time;Timestamp", "12;2026-10-23 19:05:07"),
    ],
)
def test_date_and_time_columns_are_combined_where_the_time_needs_it(names, cells):
    assert column(puts(cells, names=names), "put_time") == [EVENING]


def test_a_date_without_its_time_column_is_not_taken_for_midnight():
    assert not puts("2026-10-23;19:05", names="Date;Uhrzeit").has_valid_content
    file = puts("2026-10-23;19:05:07", "2026-10-23;", ";19:05:07", names="Date;Time")
    assert rejected(file) == [3, 4]


@pytest.mark.parametrize("zone", [None, "UTC", "Asia/Tokyo"])
def test_mqmd_times_are_gmt_also_after_a_spreadsheet_dropped_their_zeros(zone):
    file = puts("20261023;9050712", "20261023;50712", names="PutDate;PutTime", zone=zone)
    assert times(file) == ["2026-10-23 09:05:07.120000", "2026-10-23 00:05:07.120000"]
    assert len(file.warnings) == (zone == "Asia/Tokyo")
