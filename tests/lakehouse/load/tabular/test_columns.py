"""Columns are mapped by name and content, and their values are cleaned or reported."""

import pytest
from lakehouse.load.tables_of_puts import AT, column, rejected, table

from clwl_spark.errors import UsageError
from clwl_spark.lakehouse.load.read.put_tables import warn_of_duplicate_put_seq
from clwl_spark.mq.text import limits


def puts(names, *rows, **options):
    return table(f"qmgr;put_time;{names}\n" + "".join(f"QM1;{AT};{x}\n" for x in rows), **options)


@pytest.mark.parametrize(
    "cell",
    [
        "PAY.IN   ", "PAY.IN\0\0", '="PAY.IN"', ' "PAY.IN"', "'PAY.IN'", "'PAY.IN",
        "\u201cPAY.IN\u201d", "PAY\u200b.IN\u00a0", "> PAY.IN", "queue:///PAY.IN?priority=4",
    ],
    ids=ascii,
)  # fmt: skip
def test_a_name_with_one_meaning_is_cleaned(cell):
    file = puts("queue;object_qmgr", f"{cell};\\N")
    assert (column(file, "object_name"), column(file, "object_qmgr")) == (["PAY.IN"], [None])


@pytest.mark.parametrize("cell", ["PAY IN", "PAY-IN", "PÄY", "P" * 49, "PAY*", "queue://"])
def test_a_name_that_mq_cannot_have_is_rejected_in_any_name_column(cell):
    text = f"qmgr;time;queue;object_qmgr\n{cell};{AT};A;\nQ;{AT};{cell};\nQ;{AT};A;{cell}\n"
    file = table(text + f"q/1;{AT};a_%.b;\n")
    assert (column(file, "object_name"), rejected(file)) == (["a_%.b"], [2, 3, 4])


def test_a_jms_uri_gives_the_queue_manager_or_the_type():
    file = puts("destination;object_qmgr", "queue://QM2/A;", "topic://a/b c;", "queue://QM2/A;QM3")
    assert column(file, "object_qmgr") == ["QM2", None]
    assert column(file, "object_name") == ["A", "a/b c"]
    assert (column(file, "object_type"), rejected(file)) == ([None, "TOPIC"], [4])


def test_null_as_an_object_queue_manager_is_empty_and_reported():
    file = puts("queue;object_qmgr;open_id", "A;NULL;NULL")
    assert (column(file, "object_qmgr"), column(file, "open_id")) == ([None], [None])
    assert [x.line for x in file.warnings] == [2]


def test_a_topic_column_means_topics_whose_strings_are_kept():
    file = puts("Topic String", "'news'/été 2026")
    assert (column(file, "object_type"), column(file, "object_name")) == (
        ["TOPIC"], ["'news'/été 2026"]
    )  # fmt: skip
    file = puts("Topic;Queue", "a/b;", ";A", "a/b;B")
    assert column(file, "object_name") == ["a/b", "A", "B"]
    assert column(file, "object_type") == ["TOPIC", None, None]
    assert [x.line for x in file.warnings] == [4]


@pytest.mark.parametrize(
    ("field", "values", "name", "is_suggested"),
    [
        ("Sequence number", "1 1 1", "put_seq", False),
        ("Sequence number", "1 2 1", "put_seq", False),
        ("Sequence number", "1", "put_seq", False),
        ("Sequence number", "7 9 12", "put_seq", True),
        ("Type", "Datagram Request", "object_type", False),
        ("Type", "8 1", "object_type", False),
        ("Type", "topic reply", "object_type", True),
        ("Group", "payments", "group_id", False),
        ("Size", "large", "msg_length", False),
        ("Size", "12", "msg_length", True),
        ("handle", "4 5", "open_id", True),
    ],
)
def test_a_vague_name_is_not_used_but_suggested_if_the_content_fits(
    field, values, name, is_suggested
):
    rows = [f"A;{x}" for x in values.split()]
    file = puts(f"queue;{field}", *rows)
    assert (column(file, name), file.unused) == ([None] * len(rows), [field])
    assert [f"{name}={field}" in x.message for x in file.warnings] == [True] * is_suggested
    assert puts(f"queue;{field}", *rows, fields={name: ""}).warnings == []


def test_a_vague_name_is_used_if_it_is_mapped_or_has_only_mqs_words():
    file = puts("queue;Type;Size", "A;Queue;12", "B;topic;7", fields={"msg_length": "Size"})
    assert column(file, "object_type") == ["QUEUE", "TOPIC"]
    assert (column(file, "msg_length"), file.warnings) == ([12, 7], [])


@pytest.mark.parametrize(
    ("names", "row", "fields"),
    [
        ("queue;n", "A;500", {"count": "n"}),
        ("queue;gap", "A;7s", {"interval": "gap"}),
        ("queue;n", "A;5", {"per_open": "n"}),
        ("queue;count;n", "A;500;5", {"per_group": "n"}),
        ("queue;booked", "A;2026-09-15", {"put_date": "booked"}),
    ],
)
def test_a_mapped_field_that_would_be_ignored_is_refused(names, row, fields):
    with pytest.raises(UsageError, match=f"field {names.split(';')[-1]} "):
        puts(names, row, fields=fields)


def test_a_mapped_count_and_interval_start_at_the_put_time():
    file = puts("queue;n;gap", "A;3;7s", fields={"count": "n", "interval": "gap"})
    assert [x.second for x in column(file, "put_time")] == [0, 7, 14]


def test_a_series_whose_puts_would_be_merged_as_copies_is_rejected():
    rows = f"QM1;A;{AT};500;0s;ORD-1\nQM1;A;{AT};3;1s;ORD-2\nQM1;A;{AT};2;0s;\n"
    file = table(f"{SERIES};MsgId\n{rows}")
    assert (rejected(file), len(column(file, "qmgr"))) == ([2], 5)


def test_a_reject_names_the_users_field_and_line():
    rows = [f";{AT};A;", "QM1;soon;A;", f"QM1;{AT};no name;", f"QM1;{AT};A;tight", "QM1;;A;"]
    text = "\n".join(["Host;Sent;Target;Mode", *rows, ""])
    fields = {"qmgr": "Host", "put_time": "Sent", "object_name": "Target", "bind": "Mode"}
    named = [(x.line, x.reason.split()[0]) for x in table(text, fields=fields).rejects]
    assert named == [(2, "Host"), (3, "Sent"), (4, "Target"), (5, "Mode"), (6, "Sent")]


def test_a_file_that_grew_keeps_its_mapping():
    first = puts("queue;Sequence number", "A;1", "A;1")
    grown = puts("queue;Sequence number", "A;1", "A;1", "A;2", after=first)
    assert column(grown, "put_seq") == [None]


@pytest.mark.parametrize(
    ("name", "cell", "expected"),
    [
        ("bind", "MQOO_BIND_NOT_FIXED", "NOT_FIXED"),
        ("bind", "MQBND_BIND_ON_GROUP", "ON_GROUP"),
        ("bind", "open", "ON_OPEN"),
        ("bind", "16384", "ON_OPEN"),
        ("bind", "32784", "NOT_FIXED"),
        ("bind", "0x6010", "ON_OPEN"),
        ("bind", "8208", "AS_Q_DEF"),
        ("bind", "0x00008000", "NOT_FIXED"),
        ("object_type", "MQOT_TOPIC", "TOPIC"),
        ("object_type", "MQOT_ALIAS_Q", "QUEUE"),
        ("object_type", "1", "QUEUE"),
        ("persistent", "MQPER_NOT_PERSISTENT", False),
        ("persistent", "MQPER_PERSISTENT", True),
        ("persistent", "MQPER_PERSISTENCE_AS_TOPIC_DEF", None),
        ("persistent", "2", None),
        ("open_id", "1.5E+03", 1500),
    ],
)
def test_mq_constants_and_spreadsheet_numbers_are_accepted(name, cell, expected):
    file = puts(f"queue;{name}", f"A;{cell}")
    assert (column(file, name), file.rejects, file.warnings) == ([expected], [], [])


@pytest.mark.parametrize("name", ["persistent", "message_id", "logical_order"])
def test_an_invalid_value_that_routing_does_not_read_keeps_its_row(name):
    file = puts(f"queue;{name}", "A;", "B;unknown", "C;4.1E+47")
    assert (column(file, name), file.rejects) == ([None] * 3, [])
    assert [(x.line, x.rows, x.is_loss) for x in file.warnings] == [(3, 2, True)]


@pytest.mark.parametrize(
    ("name", "cell"), [("bind", "1"), ("open_id", "1.23457E+15"), ("msg_length", "1,200")]
)
def test_a_bad_value_that_routing_reads_rejects_the_row_unless_it_is_unmapped(name, cell):
    assert rejected(puts(f"queue;{name}", f"A;{cell}")) == [2]
    file = puts(f"queue;{name}", f"A;{cell}", fields={name: ""})
    assert (column(file, name), file.unused) == ([None], [name])


def test_duplicate_and_partly_empty_keys_are_reported():
    first = puts("queue;put_seq", "A;5", "no name;6", "A;", "A;4", "A;5")
    second = puts("queue;put_seq", "A;6", "A;4", "A;5")
    assert [(x.line, x.rows) for x in first.warnings] == [(4, 1)]
    assert [(x.line, x.rows) for x in warn_of_duplicate_put_seq([first, second])] == [
        (6, 1),
        (3, 2),
    ]
    assert not [*warn_of_duplicate_put_seq([puts("queue;put_seq", "A;2", "A;1")])]


SERIES = "Queue Manager;Queue;Start;Count;Interval"


def test_a_series_is_mapped_like_any_table_and_keeps_its_columns():
    names = f"{SERIES};Msg Size;Persistence;open_id;put_seq;Remark\n"
    file = table(names + "QM1;A;23.10.2026 08:00;2;2 s;77;no;5;40;hello\n")
    assert [x.second for x in column(file, "put_time")] == [0, 2]
    given = [column(file, x) for x in ("msg_length", "persistent", "open_id", "put_seq")]
    assert given == [[77, 77], [False, False], [5, 5], [40, 41]]
    assert file.unused == ["Remark"]


def test_series_on_one_line_of_json_have_opens_of_their_own():
    one = f'{{"qmgr":"Q","queue":"A","start":"{AT}","count":2,"interval":"1s","per_open":2}}'
    file = table(f"[{one},{one}]")
    assert (len({*column(file, "open_id")}), len({*column(file, "message_id")})) == (2, 4)


def test_the_identifiers_of_a_series_do_not_depend_on_blank_lines_and_stay_distinct():
    head, row = f"{SERIES};per_open\n", f"QM1;A;{AT};2;1s;2\n"
    spaced = f"Title\n{head}\n{row};;;;;\n{row}"
    first = table(spaced)
    assert first.rows == table(head + row * 2).rows
    grown = table(spaced + row, after=first)
    assert len({*column(first, "open_id"), *column(grown, "open_id")}) == 3


def test_a_bad_line_of_a_series_is_one_reject():
    rows = f"QM1;no name;{AT};1000000;1s;;\nQM1;A;{AT};2;1s;5;2\n"
    assert rejected(table(f"{SERIES};open_id;per_open\n{rows}")) == [2, 3]


def test_too_many_puts_from_series_end_the_load_before_any_is_made():
    lines = limits.SERIES_TOTAL_PUTS // limits.SERIES_LINE_PUTS + 1
    with pytest.raises(limits.LimitError, match=f"folder/file:{lines + 1}:"):
        table(f"{SERIES}\n" + f"QM1;A;{AT};{limits.SERIES_LINE_PUTS};1s\n" * lines)
