"""Predictions beside what was seen, as HTML: what stands there, and that names stay text."""

from dataclasses import replace
from xml.etree.ElementTree import XML, Element

import pytest

from clwl_spark.tools.conform.model import Conformity, Disagreement
from clwl_spark.tools.conform.screen import conformity_html, conformity_page

NOTHING = Conformity(0, 0, 0, [], [], [], [])
TO_A = {"reason": 0, "dest_qmgr": "A", "channel": "TO.A", "xmitq": None}
FIRST = Disagreement("L", 12345, None, "Q", TO_A, {**TO_A, "reason": 2085}, "", "nobody knows")


def shown(level=2, **found) -> Element:
    """The parts as a tree; every element that is opened has to be closed."""
    return XML(f"<main>{conformity_html(replace(NOTHING, **found), level)}</main>")


def texts(tree, tag):
    return ["".join(x.itertext()).strip() for x in tree.iter(tag)]


def test_only_what_has_rows_has_a_heading_and_disagreements_come_first():
    assert conformity_html(NOTHING) == ""
    tree = shown(4, not_compared=[{"reason": "late", "n": 1}], first_disagreements=[FIRST])
    assert texts(tree, "h4") == ["First disagreements", "Not compared"]
    assert texts(tree, "h5") == ["L:12345 to Q"]


@pytest.mark.parametrize(
    ("agree", "compared", "value", "words"),
    [(1, 4, 0.25, "25.0%"), (9999, 10_000, 0.9999, ">99.9%"), (0, 0, 0, "0.0%")],
)
def test_the_share_that_agrees_is_a_meter_and_words(agree, compared, value, words):
    tree = shown(by_queue_manager=[{"qmgr": "L", "compared": compared, "agree": agree}])
    assert float(tree.find(".//meter").get("value")) == value
    assert texts(tree, "td")[-1] == words


def test_counts_have_their_thousands_told_apart_and_nothing_else_has():
    row = {"n": 12345, "put_seq": 12345, "fits": True, "none": None, "also": ["a", 1000], "no": 0}
    tree = shown(counts=[row])
    assert texts(tree, "th") == [*row]
    assert texts(tree, "td") == ["12,345", "12345", "True", "", "a; 1000", "0"]


@pytest.mark.parametrize(("rows", "notes"), [(200, []), (1201, ["and 1,001 more"])])
def test_rows_beyond_two_hundred_are_counted(rows, notes):
    tree = shown(counts=[{"n": n} for n in range(rows)])
    assert texts(tree, "td") == [str(n) for n in range(200)]
    assert texts(tree, "p") == notes


def test_a_disagreement_says_both_ends_and_folds_away_only_what_it_has():
    tree = shown(first_disagreements=[replace(FIRST, statuses=[{"channel": "TO.A"}])])
    assert texts(tree, "p") == [
        "not investigated",
        "Predicted to A via TO.A, observed 2085 MQRC_UNKNOWN_OBJECT_NAME.",
        "nobody knows",
    ]
    assert texts(tree, "summary") == ["Channel statuses at the time"]


def test_what_others_wrote_is_text_wherever_it_stands():
    name = "<script>&\N{RIGHT-TO-LEFT OVERRIDE}\0"
    end = {**TO_A, "dest_qmgr": name}
    rows = [{name: name, "list": [name]}]
    first = Disagreement(name, 1, name, name, end, end, name, name, settle=name, candidates=rows)
    tree = shown(first_disagreements=[first], by_channel=rows)
    assert "".join(tree.itertext()).count("<script>&\ufffd\ufffd") == 8 + 2 * 3
    assert "<script" not in conformity_page(
        replace(NOTHING, first_disagreements=[first], by_channel=rows)
    )
