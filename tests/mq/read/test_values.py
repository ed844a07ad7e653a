"""MQ's words and numbers become values of columns, up to the edges of MQ's ranges."""

import pytest

from clwl_spark.mq.read import values
from clwl_spark.mq.read.records import StatementError


def columns(table, **attributes):
    """The columns that are not null."""
    found = values.convert_attributes(table, attributes)
    return {column: x for column, x in found.items() if x is not None}


@pytest.mark.parametrize(
    ("table", "keyword", "low", "high"),
    [
        ("queues", "CLWLRANK", 0, 9),
        ("queues", "CLWLPRTY", 0, 9),
        ("cluster_channels", "NETPRTY", 0, 9),
        ("cluster_channels", "CLWLWGHT", 1, 99),
        ("queue_managers", "CLWLMRUC", 1, 999_999_999),
        ("queue_status", "CURDEPTH", 0, 999_999_999),
    ],
)
def test_a_number_may_be_at_either_end_of_its_range_and_not_beyond(table, keyword, low, high):
    column = keyword.lower()
    for number in (low, high):
        assert columns(table, **{keyword: str(number)}) == {column: number}
    for number in (low - 1, high + 1):
        with pytest.raises(StatementError) as raised:
            columns(table, **{keyword: str(number)})
        assert (
            str(raised.value) == f"{table}.{column}: '{number}' is not in the range {low} to {high}"
        )


@pytest.mark.parametrize(
    "text", ["1.0", "1_0", "1e1", "5\n", "\u0665", pytest.param("1" * 5_000, id="endless")]
)
def test_what_only_python_takes_for_a_number_is_none(text):
    assert not values.is_count(text)
    with pytest.raises(StatementError, match="is not in the range 1 to 99"):
        columns("cluster_channels", CLWLWGHT=text)


def test_zeros_before_a_number_do_not_count():
    assert columns("cluster_channels", CLWLWGHT="0050") == {"clwlwght": 50}


def test_a_blank_number_or_word_is_null_and_a_blank_name_is_blank():
    assert columns("queues", CLWLRANK="", DEFBIND="", PUT="", RNAME="") == {"rname": ""}
    assert values.is_count("")


def test_a_blank_attribute_is_told_and_one_that_is_left_out_is_not():
    assert values.stated_columns("queues", {"PUT": "", "RNAME": "A", "DESCR": "x"}) == {
        "put_enabled",
        "rname",
    }


def test_words_may_be_in_small_letters_and_names_keep_theirs():
    found = columns("queues", PUT="disabled", DEFBIND="NotFixed", TARGET="orders")
    assert found == {"put_enabled": False, "defbind": "NOTFIXED", "target": "orders"}


@pytest.mark.parametrize(
    ("allowing", "refusing", "attributes", "expected"),
    [
        ("queues", "queue_managers", {"CLWLUSEQ": "QMGR"}, {"clwluseq": "QMGR"}),
        ("topics", "subscriptions", {"SUBSCOPE": "ASPARENT"}, {}),
    ],
)
def test_only_what_has_a_parent_can_leave_a_value_to_it(allowing, refusing, attributes, expected):
    assert columns(allowing, **attributes) == expected
    with pytest.raises(StatementError, match=rf"^{refusing}\.\w+: '\w+' is not one of"):
        columns(refusing, **attributes)


@pytest.mark.parametrize(
    ("word", "kind"), [("ADMIN", "USER"), ("API", "USER"), ("USER", "USER"), ("PROXY", "PROXY")]
)
def test_a_subscription_is_a_users_unless_it_is_a_proxy(word, kind):
    assert columns("subscriptions", SUBTYPE=word) == {"subtype": kind}


@pytest.mark.parametrize(("column", "longest"), [("queue", 48), ("cluster", 48), ("channel", 20)])
def test_a_name_may_be_as_long_as_mq_lets_it(column, longest):
    name = "aZ09._/%".ljust(longest, "X")
    assert values.check_name("t", column, name) == name
    with pytest.raises(StatementError, match=f"is not a name of 1 to {longest} letters"):
        values.check_name("t", column, name + "X")


@pytest.mark.parametrize("name", ["", "A B", "A-B", "A*", "\u00c4", "A\n"])
def test_a_name_of_other_characters_is_refused(name):
    with pytest.raises(StatementError, match=r"^queues\.queue: "):
        values.check_name("queues", "queue", name)


def test_a_stamp_is_of_the_first_date_that_is_there_and_of_its_own_time():
    shown = {"ALTDATE": "2026-01-02", "ALTTIME": "03.04.05", "CLUSTIME": "09.09.09"}
    assert values.alteration_time({**shown, "CLUSDATE": ""}, "CLUS", "ALT") == "2026-01-02 03.04.05"
    assert (
        values.alteration_time({**shown, "CLUSDATE": "2025-01-01"}, "CLUS", "ALT")
        == "2025-01-01 09.09.09"
    )
    assert values.alteration_time({"ALTDATE": "2026-01-02"}, "ALT") == "2026-01-02"
    assert values.alteration_time(shown, "CLUS") == ""
