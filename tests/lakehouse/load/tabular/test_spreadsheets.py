"""CSV as spreadsheets save it gives the same puts; what depends on the country is set aside."""

from datetime import UTC, datetime
from decimal import Decimal

import pyarrow as pa
import pytest
from lakehouse.load.loading_laws import read
from lakehouse.load.reader_samples import TEXTS

from clwl_spark.lakehouse.load.loaded.contents import LoadedContents
from clwl_spark.lakehouse.load.tabular.csv_tables import find_header
from clwl_spark.tables.puts.cells import ReadOptions, convert_to_messages

NAMES = "qmgr;put_time;object_name;put_seq\n"
ABOVE = ["\n", "sep=;\n", ";;;\r\n", "Puts, of Monday;;;\n;;;\n", "Made by;ops\nOn;Monday\n\n"]


def put(at="2026-09-14 08:00:00", put_seq="1"):
    return f"QM1;{at};ORDERS;{put_seq}\n"


def loaded(text, column, *known):
    found, tables = read(text.encode(), *known)
    return dict(tables)["messages"][column].to_pylist(), {x.line: x.reason for x in found.rejects}


@pytest.mark.parametrize("number", ["25,000", "25.000", "1,001", "1.234.567", "25\u00a0000"])
def test_thousands_are_not_taken_for_decimals(number):
    numbers, rejects = loaded(NAMES + put() + put(put_seq=number), "put_seq")
    assert numbers == [1]
    assert "thousands separators" in rejects[3]


@pytest.mark.parametrize(
    ("text", "number"), [("25,00", 25), ("25.0000", 25), ("2500.000", 2500), ("0.000", 0)]
)
def test_zeros_that_cannot_be_thousands_are_read_as_decimals(text, number):
    assert loaded(NAMES + put(put_seq=text), "put_seq") == ([number], {})


def test_a_typed_decimal_is_accepted_only_if_it_is_whole():
    rows = pa.table({"n": [Decimal("25.000"), Decimal("25.500")]})
    assert convert_to_messages(rows, {"put_seq": "n"}, ReadOptions()).rows[
        "put_seq"
    ].to_pylist() == [25, None]


@pytest.mark.parametrize("at", ["2026/02/01 08:00", "01.02.2026 08:00:00", "01.02.2026 09:00+01"])
def test_an_unambiguous_date_is_read(at):
    assert loaded(NAMES + put(at), "put_time") == ([datetime(2026, 2, 1, 8, tzinfo=UTC)], {})


@pytest.mark.parametrize("at", ["30.02.2026 08:00:00", "46279.33"])
def test_an_unrecognized_timestamp_is_rejected_with_an_example(at):
    _, rejects = loaded(NAMES + put() + put(at), "put_time")
    assert [*rejects] == [3]
    assert at in rejects[3]
    assert "2026-09-14T08:00:00Z" in rejects[3]


def test_a_time_without_a_zone_is_rejected_and_the_reason_names_the_option():
    cells = convert_to_messages(
        pa.table({"at": ["2026-09-14 08:00:00"]}), {"put_time": "at"}, ReadOptions()
    )
    assert "--time-zone" in cells.reasons[0]


def test_dates_and_epoch_seconds_can_share_a_column():
    moments, _ = loaded(NAMES + put("01.02.2026 08:00") + put("1769932800", 2), "put_time")
    assert moments == [datetime(2026, 2, 1, 8, tzinfo=UTC)] * 2


@pytest.mark.parametrize("above", ABOVE)
def test_lines_above_the_header_are_skipped_but_count_in_line_numbers(above):
    numbers, rejects = loaded(above + NAMES + put() + put("soon"), "put_seq")
    assert numbers == [1]
    assert [*rejects] == [above.count("\n") + 3]


@pytest.mark.parametrize("above", ABOVE)
def test_a_file_with_lines_above_its_header_can_grow(above):
    text = above + NAMES + put()
    before, _ = read(text.encode())
    known = LoadedContents({before.size: frozenset([before.part.content])})
    numbers, rejects = loaded(text + put(put_seq=2) + put("soon"), "put_seq", known)
    assert numbers == [2]
    assert [*rejects] == [above.count("\n") + 4]


def test_a_row_whose_cells_look_like_field_names_is_not_the_header():
    assert find_header(b"Art,Ziel,Wann\nQUEUE,TIME,2026-09-14\n").cells == ["Art", "Ziel", "Wann"]


def test_resaved_smf_counts_get_no_advice_to_map_them_as_puts():
    text = next(x for x in TEXTS.values() if x.startswith("Date,"))
    (reject,) = read(text.replace(",", ";").encode())[0].rejects
    assert "mqsmfcsv" in reject.reason
    assert "--map" not in reject.reason
