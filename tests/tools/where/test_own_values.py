"""Messages are found by the user's own ID or kept value, also behind a gateway."""

import pytest
from support.lakes.orders import FORMULA, orders_lake

import clwl_spark as cw
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.tools.explain_reallocation.explain import UnknownMessageError
from clwl_spark.tools.where import where
from clwl_spark.tools.where.own_values import own_message_id, stored_message_id


@pytest.fixture
def lake(spark):
    return Lake(spark, str(orders_lake(spark)))


def find(lake, text, qmgr=None):
    query = where.make_message_query(text, qmgr, None, None, None)
    return where.locate_messages(lake, query)


@pytest.mark.parametrize(
    ("text", "shown"), [("ORD-3", "ORD-3"), ("Zoë 7", "Zoë 7"), ("4142", None), ("123", None)]
)
def test_only_an_own_id_is_shown_as_text(text, shown):
    assert own_message_id(stored_message_id(text)) == shown


@pytest.mark.core
def test_a_kept_value_finds_the_message_and_each_hop_names_its_candidates(lake):
    (found,) = find(lake, "A-1002")
    assert (found["own_message_id"], found["state"]) == ("ORD-2", "ARRIVED")
    assert found["kept"] == {"order_id": "A-1002", "region": "north"}
    verdicts = [(row["dest_qmgr"], row["eliminated_by"]) for row in found["hops"][1]["candidates"]]
    assert verdicts == [("DEPOT1", None), ("DEPOT2", 5)]


@pytest.mark.full
@pytest.mark.parametrize(
    ("text", "orders"),
    [("ORD-3", [FORMULA]), ("ORD:17", ["A-1004"]), ("123", ["A-1005", "123"])],
)
def test_a_value_is_found_whatever_else_it_looks_like(lake, text, orders):
    assert [found["kept"]["order_id"] for found in find(lake, text)] == orders


@pytest.mark.full
def test_a_common_value_gives_the_latest_messages_and_counts_the_others(lake, monkeypatch):
    monkeypatch.setattr(where, "MAX_OWN_MATCHES", 1)
    (found,) = find(lake, "north")
    assert (found["kept"]["order_id"], found["more_matches"]) == ("123", 5)


@pytest.mark.full
@pytest.mark.parametrize(("text", "qmgr"), [("A-100", None), ("unknown", None), ("123", "SHOP2")])
def test_no_other_message_is_found(lake, text, qmgr):
    with pytest.raises(UnknownMessageError):
        find(lake, text, qmgr)


@pytest.mark.full
def test_the_question_puts_has_the_kept_columns(lake):
    with cw.lake(lake.root) as opened:
        first = opened.ask("puts").iloc[0]
    assert (first["order_id"], first["message_id"]) == ("A-1001", b"ORD-1".hex().upper())
