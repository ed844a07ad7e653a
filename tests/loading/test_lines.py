"""The line that a record begins in is the one that an editor shows."""

import csv
import io

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from clwl_spark.studies.load.lines import lines_of_csv, lines_of_json

ENDS = ("\n", "\r\n", "\r")


@pytest.mark.parametrize("end", ENDS, ids=repr)
@pytest.mark.parametrize(
    ("text", "lines"),
    [
        ("a;b\n1;2\n", [1, 2]),
        ("a;b\n1;2", [1, 2]),
        ("a;b\n\n1;2", [1, 3]),
        ("\n\na;b\n1;2\n\n\n", [3, 4]),
        ('a;b\n1;"x\n\ny"\n3;4\n', [1, 2, 5]),
        ('a;b\n1;"say ""x\ny"""\n3;4\n', [1, 2, 4]),
        ('a;b\n\n1;5" disk\n3;4\n', [1, 3, 4]),
        ("a;b\n\nü;x\u2028y\x0cz\x85\n3;4\n", [1, 3, 4]),
    ],
    ids=["plain", "no end", "blank", "blanks around", "quoted", "quotes", "inch", "other breaks"],
)
def test_blank_lines_and_those_within_quotes_are_counted_and_begin_no_record(text, lines, end):
    assert lines_of_csv(text.replace("\n", end).encode(), ";", len(lines)).tolist() == lines


def test_a_quote_opens_a_cell_only_behind_the_separator_of_the_file():
    text = b'a\n\n1;"x\ny"\nz\n'
    assert lines_of_csv(text, ";", 3).tolist() == [1, 3, 5]
    assert lines_of_csv(text, ",", 4).tolist() == [1, 3, 4, 5]


def test_bytes_that_are_no_utf_8_do_not_hide_the_lines():
    assert lines_of_csv(b"a\n\n\xff\xfe\nb\n", ",", 3).tolist() == [1, 3, 4]


@pytest.mark.parametrize(
    "text", [b"a\n\nb\n\nc\n", b'a\n\n"' + b"x\n" * 70_000], ids=["more", "endless cell"]
)
def test_records_are_numbered_where_their_lines_cannot_be_told(text):
    assert lines_of_csv(text, ",", 2).tolist() == [1, 2]


@settings(derandomize=True, deadline=None, max_examples=80)
@given(
    st.lists(st.tuples(st.integers(0, 2), st.text('a,"\n ü', max_size=5)), min_size=1, max_size=6),
    st.sampled_from(ENDS[:2]),
)
def test_records_are_found_in_the_lines_that_they_were_written_in(records, end):
    text, lines = io.StringIO(newline=""), []
    for blanks, cell in records:
        text.write(end * blanks)
        lines.append(text.getvalue().count("\n") + 1)
        csv.writer(text, lineterminator=end).writerow(["QM1", cell])
    assert lines_of_csv(text.getvalue().encode(), ",", len(lines)).tolist() == lines


@pytest.mark.parametrize(
    ("text", "lines"),
    [
        (b"", []),
        (b"{}\n{}", [1, 2]),
        (b"{}\n\n{}", [1, 3]),
        (b"\n{}\r\n \t\r\n{}\r\n\r\n", [2, 4]),
        (b'\n{"a": "x\\ny"}\n{}\n', [2, 3]),
    ],
)
def test_a_document_of_json_is_in_its_line_whatever_is_blank_around_it(text, lines):
    assert lines_of_json(text, len(lines)).tolist() == lines


def test_documents_that_do_not_have_a_line_each_are_numbered():
    assert lines_of_json(b'\n{\n"a": 1\n}\n{}\n', 2).tolist() == [1, 2]
    assert lines_of_json(b"\n{} {} {}\n", 3).tolist() == [1, 2, 3]
