"""Cells of any writer in the contract's types: one that cannot be read costs no other."""

from datetime import UTC, date, datetime, timedelta, timezone
from decimal import Decimal

import pyarrow as pa
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from clwl_spark.tables.cells import convert_cells, with_valid_utf8

MOMENT = pa.timestamp("us", tz="UTC")
NOON = datetime(2026, 1, 31, 12, tzinfo=UTC)
FEW = settings(derandomize=True, deadline=None, max_examples=40)


def read(cells, wanted):
    """The values, and the places of those that cannot be read."""
    found, unread = convert_cells(cells, wanted)
    assert found.type == wanted
    return found.to_pylist(), [] if unread is None else [at for at, x in enumerate(unread) if x]


def raw_text(*cells):
    """Bytes in a column that says it has texts, as a careless writer leaves them."""
    return pa.array(cells, pa.binary()).view(pa.string())


@pytest.mark.parametrize("kind", [pa.string(), pa.large_string(), pa.string_view(), pa.binary()])
def test_texts_and_bytes_of_any_kind_are_texts(kind):
    texts = ["ORDERS", "", None, "Gr\u00f6\u00dfe"]
    assert read(pa.array(texts, kind), pa.string()) == (texts, [])


@pytest.mark.parametrize("make", [raw_text, lambda *x: pa.array(x, pa.large_binary())])
def test_a_name_that_is_not_utf_8_is_marked_and_told_and_one_with_the_mark_is_not(make):
    cells = make(b"A\xffB", None, "\ufffd".encode(), b"\xc3")
    assert read(cells, pa.string()) == (["A\ufffdB", None, "\ufffd", "\ufffd"], [0, 3])


@pytest.mark.parametrize(
    ("cells", "wanted", "expected"),
    [
        (pa.array([-128, None], pa.int8()), pa.int64(), ([-128, None], [])),
        (pa.array([2**63 - 1, 2**63], pa.uint64()), pa.int64(), ([2**63 - 1, None], [1])),
        (pa.array([2**31, None, 2**31 - 1]), pa.int32(), ([None, None, 2**31 - 1], [0])),
        (pa.array([-(2**31), -(2**31) - 1]), pa.int32(), ([-(2**31), None], [1])),
        (pa.array([Decimal("7.00"), Decimal("-7.50")]), pa.int64(), ([7, None], [1])),
        (pa.array([Decimal(10**30), Decimal(1)]), pa.int64(), ([None, 1], [0])),
    ],
)
def test_a_number_is_read_where_it_is_whole_and_has_room(cells, wanted, expected):
    assert read(cells, wanted) == expected


@pytest.mark.parametrize(
    ("value", "wanted"),
    [(1.0, pa.int64()), ("1", pa.int64()), (True, pa.int32()), (1, pa.string()), (1, MOMENT)],
)
def test_a_column_of_another_type_is_refused_as_a_whole(value, wanted):
    with pytest.raises(pa.ArrowException):
        convert_cells(pa.array([value]), wanted)


@pytest.mark.parametrize("wanted", [pa.int32(), pa.int64(), pa.string(), pa.bool_(), MOMENT])
def test_a_column_of_nothing_but_nulls_needs_no_type(wanted):
    assert read(pa.array([None, None]), wanted) == ([None, None], [])


@pytest.mark.parametrize("unit", ["s", "ms", "us", "ns"])
@pytest.mark.parametrize("zone", [None, "Asia/Tokyo"])
def test_a_moment_is_the_same_in_any_unit_and_zone(unit, zone):
    assert read(pa.array([NOON, None], pa.timestamp(unit, zone)), MOMENT) == ([NOON, None], [])


def test_nanoseconds_are_cut_towards_the_past_to_the_ends_of_their_range():
    nanos = [1_999, 0, -1, -1_000, -1_001, 2**63 - 1, -(2**63) + 1, -(2**63)]
    found, unread = convert_cells(pa.array(nanos, pa.timestamp("ns")), MOMENT)
    assert (found.cast(pa.int64()).to_pylist(), unread) == ([x // 1_000 for x in nanos], None)


def test_moments_outside_of_the_years_1_to_9999_cannot_be_read():
    first, last = -62_135_596_800, 253_402_300_799
    cells = pa.array([first - 1, first, last, last + 1, 2**63 - 1], pa.timestamp("s"))
    inside = [datetime(1, 1, 1, tzinfo=UTC), datetime(9999, 12, 31, 23, 59, 59, tzinfo=UTC)]
    assert read(cells, MOMENT) == ([None, *inside, None, None], [0, 3, 4])
    assert read(pa.array([2**31 - 1, None], pa.date32()), MOMENT) == ([None, None], [0])


@pytest.mark.parametrize("kind", [pa.date32(), pa.date64()])
def test_a_day_is_its_midnight_in_utc(kind):
    assert read(pa.array([date(2026, 1, 31)], kind), MOMENT) == ([NOON.replace(hour=0)], [])


SPELLINGS = {
    "2026-01-31": NOON.replace(hour=0),
    "2026-01-31 12:00": NOON,
    "2026-01-31T12:00:00Z": NOON,
    "2026-01-31 13:00:00.5+01:00": NOON.replace(microsecond=500_000),
    "2026-01-31T08:30-0330": NOON,
    "2026-02-01T01:00+13": NOON,
    "2026-01-31T12:00:00.123456999": NOON.replace(microsecond=123_456),
}


@pytest.mark.parametrize(
    "bad",
    [
        "",
        "31.01.2026",
        "2026-02-29",
        "2026-01-31T24:00",
        "2026-01-31T12:00\n",
        "0000-01-01",
        "9999-12-31T23:00-05:00",
    ],
)
def test_a_text_that_is_no_moment_changes_nothing_of_those_beside_it(bad):
    cells = pa.array([bad, None, *SPELLINGS])
    assert read(cells, MOMENT) == ([None, None, *SPELLINGS.values()], [0])


@FEW
@given(st.datetimes(), st.integers(-17 * 60, 17 * 60))
def test_a_moment_that_python_writes_is_read_back(moment, minutes):
    zoned = moment.replace(year=max(2, min(moment.year, 9998)), day=min(moment.day, 28))
    zoned = zoned.replace(tzinfo=timezone(timedelta(minutes=minutes)))
    assert read(pa.array([zoned.isoformat()]), MOMENT) == ([zoned], [])


@FEW
@given(st.lists(st.sampled_from([None, b"2026-01-31", b"soon", b"\xff"])), st.integers(0, 3))
def test_a_dictionary_and_a_part_of_it_read_as_their_cells_do(values, start):
    plain = pa.array(values, pa.binary())
    for wanted in (pa.string(), MOMENT):
        expected = read(pa.array(values[start:], pa.binary()), wanted)
        assert read(plain[start:], wanted) == expected
        assert read(plain.dictionary_encode()[start:], wanted) == expected


def test_a_dictionary_stays_one_where_words_are_asked_for():
    cells = pa.array([b"A", None, b"A"]).dictionary_encode()
    found, _ = convert_cells(cells, pa.string(), as_words=True)
    assert (found.dictionary.to_pylist(), found.indices.to_pylist()) == (["A"], [0, None, 0])


def test_an_extension_is_read_as_what_it_stores():
    cells = pa.ExtensionArray.from_storage(pa.bool8(), pa.array([1, 0], pa.int8()))
    assert read(cells, pa.int64()) == ([1, 0], [])


def test_a_tables_texts_become_readable_and_its_bytes_stay():
    names = pa.chunked_array([raw_text(b"A"), raw_text(b"\xff")])
    found = with_valid_utf8(pa.table({"id": [b"\xff", None], "name": names}))
    assert found.to_pydict() == {"id": [b"\xff", None], "name": ["A", "\ufffd"]}
