"""Each line of a CSV file is loaded or reported, under the number that an editor shows."""

import pytest
from lakehouse.load.tables_of_puts import AT, column, rejected, table

from clwl_spark.mq.text import csv_rows, limits

HEAD = "qmgr,put_time,object_name,note\n"


def put(name, note="ok"):
    return f"QM1,{AT},{name},{note}\n"


@pytest.fixture(autouse=True, params=[1, 70, 1 << 20])
def block_size(request, monkeypatch):
    monkeypatch.setattr(csv_rows, "BLOCK_BYTES", request.param)


@pytest.mark.parametrize("later", ["ok", '"late', '"quoted, whole"', 'a 5"', '"two\nlines"'])
def test_an_unclosed_quote_does_not_swallow_later_rows(later):
    file = table(HEAD + put("A", '"urgent') + put("B") + put("C", later) + put("D"))
    assert column(file, "object_name") == ["A", "B", "C", "D"]
    assert ([x.line for x in file.warnings], file.rejects) == ([2], [])


def test_an_unclosed_quote_before_a_name_rejects_only_its_row():
    file = table(HEAD + put("A") + put('"B') + put("C") + put("D", '"x"'))
    assert (column(file, "object_name"), rejected(file)) == (["A", "C", "D"], [3])


def test_a_quote_that_is_open_at_the_end_waits_for_the_rest():
    text = HEAD + put("A") + put("B", '"not yet, but soon"')
    first = table(text[:-14])
    assert (column(first, "object_name"), rejected(first)) == (["A"], [3])
    assert column(table(text, after=first), "object_name") == ["B"]


@pytest.mark.parametrize("end", ["\n", "\r\n", "\r"], ids=repr)
@pytest.mark.parametrize(
    "before",
    [
        "\n\n",
        " \n,,,\n",
        put("A", '"x\n\ny"'),
        put("A", '"say ""x\ny"""'),
        put("A", '5" disk'),
        put("A", "x\u2028y\x0cz\x85"),
        put("A", '"' + "x\n" * 70_000 + '"'),
        HEAD,
        "---,---,---,---\n",
    ],
    ids=["blank", "empty", "quoted", "quotes", "inch", "other breaks", "long", "header", "rule"],
)
def test_a_reject_has_its_line_and_later_rows_are_loaded(before, end):
    text = HEAD + before + put("no name") + put("Z")
    file = table(text.replace("\n", end))
    assert rejected(file) == [before.count("\n") + 2]
    assert column(file, "object_name") == ["A"] * before.startswith("QM1") + ["Z"]


def test_a_first_cell_of_several_lines_is_not_taken_for_an_unclosed_quote():
    file = table(f'note,qmgr,put_time,queue\n"two\nlines",QM1,{AT},A\n')
    assert (column(file, "object_name"), file.rejects, file.warnings) == (["A"], [], [])


def test_a_second_table_with_another_order_of_fields_is_not_misread():
    file = table(HEAD + put("A") + "object_name,put_time,qmgr,note\n" + f"B,{AT},QM1,ok\n")
    assert (file.rows, rejected(file)) == ({}, [3])


def test_one_row_with_an_extra_separator_is_rejected_because_its_cells_may_have_shifted():
    file = table(f"qmgr,put_time,queue,object_qmgr\nQM1,{AT},A,\nQM1,{AT},B,C,\n")
    assert (column(file, "object_name"), rejected(file)) == (["A"], [3])


def test_the_mapping_helps_to_find_the_header_below_a_title():
    text = f"Export\nWer,Wann,Ziel\nQM1,{AT},A\n"
    file = table(text, fields={"qmgr": "Wer", "put_time": "Wann", "object_name": "Ziel"})
    assert (column(file, "object_name"), [x.line for x in file.warnings]) == (["A"], [1])


def test_a_file_with_carriage_returns_can_grow():
    text = (HEAD + put("A")).replace("\n", "\r")
    more = (put("B") + put("no name")).replace("\n", "\r")
    file = table(text + more, after=table(text))
    assert (column(file, "object_name"), rejected(file)) == (["B"], [4])


@pytest.mark.parametrize(
    ("limit", "value", "rows"),
    [("LINE_BYTES", 100, put("A", "x" * 200)), ("REJECTED_ROWS", 2, put("no name") * 3)],
)
def test_a_file_past_a_limit_ends_the_load(monkeypatch, limit, value, rows):
    monkeypatch.setattr(limits, limit, value)
    with pytest.raises(limits.LimitError, match="folder/file:2:"):
        table(HEAD + rows)
