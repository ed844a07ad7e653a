"""Puts in JSON: nested, wrapped, broken, and too large."""

import json

import pytest
from lakehouse.load.tables_of_puts import AT, column, rejected, table

from clwl_spark.lakehouse.load.tabular import json_tables
from clwl_spark.mq.text import limits


def put(name, **more):
    return {"qmgr": "QM1", "put_time": AT, "queue": name, **more}


def lines(*documents):
    return "".join((x if isinstance(x, str) else json.dumps(x)) + "\n" for x in documents)


@pytest.fixture(autouse=True, params=["usual", "small"])
def sizes(request, monkeypatch):
    """With small sizes, values are read member by member and Arrow reads the later lines."""
    if request.param == "small":
        monkeypatch.setattr(json_tables, "WINDOW_BYTES", 50)
        monkeypatch.setattr(json_tables, "WHOLE_BYTES", 300)
        monkeypatch.setattr(json_tables, "BLOCK_BYTES", 200)


@pytest.mark.parametrize("indent", [None, 2])
def test_puts_inherit_the_queue_manager_but_not_the_time_of_their_wrapper(indent):
    items = [{"time": AT, "queue": f"Q{x}"} for x in range(9)]
    wrapper = {
        "qmgr": "QM7",
        "timestamp": "2027-01-01T00:00:00Z",
        "size": 9,
        "data": {"puts": items},
    }
    file = table(json.dumps({**wrapper, "links": [{"href": "next"}]}, indent=indent))
    assert (column(file, "qmgr"), file.rejects) == (["QM7"] * 9, [])
    assert {x.year for x in column(file, "put_time")} == {2026}
    assert column(file, "msg_length") == [None] * 9


def test_every_list_of_every_page_is_loaded():
    file = table(lines(*[{"east": [put("A")], "west": [put("B")]}] * 4))
    assert (column(file, "object_name"), file.rejects) == (["A", "B"] * 4, [])


def test_nested_fields_describe_the_put_only_in_an_envelope():
    nested = put("A", mqmd={"MsgId": "0A"}, tags={"size": 3}, replyTo={"queue": "R"})
    file = table(lines(nested))
    assert (column(file, "message_id"), column(file, "msg_length")) == ([b"\n"], [None])
    assert file.unused == ["tags.size", "replyTo.queue"]
    assert column(table(lines(nested), fields={"msg_length": "tags.size"}), "msg_length") == [3]


def test_a_nested_queue_manager_does_not_override_the_observer():
    text = lines({"put_time": AT, "to": {"queue": "A", "qmgr": "QM2"}})
    assert column(table(text, observer="QM1"), "qmgr") == ["QM1"]


@pytest.mark.parametrize("bad", ['{"qmgr": "QM', '{"qmgr":', "{}", "7", "[1, 2", "some words"])
def test_an_invalid_line_is_rejected_and_the_others_are_loaded(bad):
    good = [put("A")] * 6
    file = table(lines(*good, bad, *good, "", put("no name"), put("B", open_id=7)))
    assert rejected(file) == [7, 15]
    assert column(file, "open_id") == [None] * 12 + [7]


def test_an_item_of_an_indented_list_is_reported_with_its_line():
    assert rejected(table(json.dumps([put("A"), put("no name")], indent=1))) == [7]


def test_nothing_of_a_truncated_list_is_loaded_so_that_the_whole_list_can_follow():
    file = table(json.dumps([put("A"), put("B")], indent=1)[:-20])
    assert (file.has_valid_content, len(file.rejects)) == (False, 1)


def test_an_indented_record_that_is_cut_is_loaded_when_it_is_complete():
    text = "".join(json.dumps(put(x), indent=2) + "\n" for x in "AB")
    first = table(text[:-20])
    assert (column(first, "object_name"), rejected(first)) == (["A"], [6])
    assert column(table(text, after=first), "object_name") == ["B"]


def test_a_single_line_with_puts_and_a_reject_is_loaded_once():
    text = json.dumps({"puts": [put("A"), put("no name")]})
    first = table(text)
    assert column(first, "object_name") == ["A"]
    assert table(text, after=first).is_loaded


@pytest.mark.parametrize("depth", [60, 100_000])
def test_a_record_that_is_nested_too_deeply_is_rejected(monkeypatch, depth):
    monkeypatch.setattr(json_tables, "WHOLE_BYTES", 4 << 20)
    deep = json.dumps(put("A", x=0)).replace("0}", '{"a":' * depth + "1" + "}" * (depth + 1))
    file = table(lines(*[put("A")] * 7, deep, put("B")))
    assert ({*rejected(file)}, column(file, "object_name")) == ({8}, ["A"] * 7 + ["B"])


def test_a_huge_value_ends_the_load(monkeypatch):
    monkeypatch.setattr(limits, "JSON_RECORD_BYTES", 1 << 20)
    monkeypatch.setattr(json_tables, "WHOLE_BYTES", 1 << 10)
    with pytest.raises(limits.LimitError, match="folder/file:1:"):
        table(lines(put("A", body="x" * (3 << 20))))


def test_names_that_differ_in_each_record_do_not_each_become_a_column(monkeypatch):
    monkeypatch.setattr(limits, "JSON_FIELDS", 8)
    file = table(lines(*(put("A", ids={f"k{x}": 1}) for x in range(30)), put("B", open_id=7)))
    assert (len(file.unused), len(file.warnings)) == (5, 1)
    assert column(file, "open_id") == [None] * 30 + [7]
