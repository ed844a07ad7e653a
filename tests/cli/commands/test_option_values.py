"""What the options of `load`, `where` and `share-queue` come to, before any lake is opened."""

from collections import defaultdict
from datetime import UTC, datetime, timedelta

import pytest

from clwl_spark.cli.parser import _build_options
from clwl_spark.errors import ClwlError, UsageError
from clwl_spark.lakehouse.load.options import parse_time_bounds
from clwl_spark.settings import parse_time_zone
from clwl_spark.tools.share_queue.command import ShareQueueOptions
from clwl_spark.tools.where.where import make_message_query

NOON = "2026-09-14T12:00:00Z"
GROUP = """
queue = "ORDERS"
seed = 7
runs = 30
[[queue_managers]]
name = "A"
getters = 2
service_ms = 5.0
[[queue_managers]]
name = "B"
getters = 3
[[putters]]
queue_manager = "A"
rate = 100.0
persistent = 0.5
"""


def test_bounds_are_compared_as_moments_whatever_their_zones():
    bounds = parse_time_bounds("2026-09-14T13:00:00+02:00", datetime(2026, 9, 14, 12, tzinfo=UTC))
    assert bounds.until - bounds.since == timedelta(hours=1)
    assert parse_time_bounds(NOON, None).until is parse_time_bounds(None, NOON).since is None


@pytest.mark.parametrize("until", [NOON, "2026-09-14T13:00:00+02:00"])
def test_bounds_with_nothing_between_them_are_refused(until):
    with pytest.raises(UsageError, match="--until must be later than --since"):
        parse_time_bounds(NOON, until)


@pytest.mark.parametrize(
    "name", ["", "+02:00", "../UTC", "zone.tab", "Europe", "x" * 300], ids=lambda x: x[:9]
)
def test_what_is_no_time_zone_is_refused_with_one_that_is(name):
    with pytest.raises(UsageError, match=r"unknown --time-zone .*Europe/Paris"):
        parse_time_zone(name)


def test_a_message_is_asked_for_with_who_waits_and_moments_in_microseconds():
    found = make_message_query(
        "QM1:17", None, "1970-01-01T01:00:02+01:00", "1970-01-01T00:00:01Z", None
    )
    assert (found.qmgr, found.put_seq, found.at, found.since) == ("QM1", 17, 2_000_000, 1_000_000)
    found = make_message_query("00FF", "QM2", NOON, None, 0)
    assert (found.qmgr, found.message_id, found.backlog) == ("QM2", b"\0\xff", 0)


def test_a_backlog_below_nothing_is_refused():
    with pytest.raises(UsageError, match="--backlog -1 is out of range"):
        make_message_query("QM1:17", None, NOON, None, -1)


def test_since_excludes_even_a_backlog_of_nothing():
    with pytest.raises(UsageError, match="cannot be used together"):
        make_message_query("QM1:17", None, NOON, NOON, 0)


def parse_options(scenario=None, **flags):
    """Build the options of `share-queue` from the values that the command line reads."""
    values = defaultdict(lambda: None, scenario=scenario, get=[], put=[], busy=[])
    return _build_options(ShareQueueOptions, values | flags)


@pytest.fixture
def scenario(tmp_path):
    path = tmp_path / "group.toml"
    path.write_text(GROUP, "utf-8")
    return path


def test_whoever_gets_or_puts_is_a_member_once():
    entries = parse_options(get=["A=2", "B=1"], put=["B=10", "C=0.5", "C=2"]).entries
    members = [{"name": "A", "getters": 2}, {"name": "B", "getters": 1}, {"name": "C"}]
    assert entries["queue_managers"] == members
    putters = [(x["queue_manager"], x["rate"]) for x in entries["putters"]]
    assert putters == [("B", 10), ("C", 0.5), ("C", 2)]


def test_an_option_goes_before_the_file_even_where_it_is_0(scenario):
    entries = parse_options(scenario, group="G", get=["A=0"], seed=0, persistent=0).entries
    assert [entries[x] for x in ("name", "queue", "seed", "runs")] == ["G", "ORDERS", 0, 30]
    assert entries["queue_managers"] == [
        {"name": "A", "getters": 0, "service_ms": 5},
        {"name": "B", "getters": 3},
    ]
    assert entries["putters"] == [{"queue_manager": "A", "rate": 100, "persistent": 0}]


def test_putters_of_the_options_replace_those_of_the_file(scenario):
    entries = parse_options(scenario, put=["B=7"]).entries
    assert entries["putters"] == [{"queue_manager": "B", "rate": 7}]


def test_a_time_of_service_is_for_all_members_and_being_busy_for_one(scenario):
    entries = parse_options(scenario, busy=["B=0.25"], service_ms=9).entries
    found = [(x["service_ms"], x.get("busy")) for x in entries["queue_managers"]]
    assert found == [(9, None), (9, 0.25)]


def test_a_member_that_the_file_has_twice_stays_twice_so_that_it_is_refused_later(scenario):
    scenario.write_text(GROUP.replace('name = "B"', 'name = "A"'), "utf-8")
    entries = parse_options(scenario).entries
    assert [x["name"] for x in entries["queue_managers"]] == ["A", "A"]


@pytest.mark.parametrize(
    ("words", "said"),
    [
        ({"get": []}, "no applications to simulate"),
        ({"put": []}, "no applications to simulate"),
        ({"get": ["A=1.5"]}, "--get A=1.5: expected a queue manager and a whole number"),
        ({"get": ["3"]}, "--get 3: expected a queue manager and a whole number"),
        ({"put": ["=3"]}, "--put =3: expected a queue manager and a number"),
        ({"put": ["A="]}, "--put A=: expected a queue manager and a number"),
        ({"busy": ["a=0.5"]}, "--busy a=0.5 has no effect, because no application gets"),
    ],
)
def test_an_option_of_a_group_that_cannot_be_used_is_named(words, said):
    with pytest.raises(UsageError, match=said):
        parse_options(**{"get": ["A=1"], "put": ["A=1"], **words})


@pytest.mark.parametrize("text", ['[putters]\nqueue_manager = "A"', 'putters = ["A"]'])
def test_putters_that_are_no_list_of_tables_are_refused_with_how_to_write_them(scenario, text):
    scenario.write_text(text, "utf-8")
    with pytest.raises(ClwlError, match=r"write each entry under \[\[putters\]\]"):
        parse_options(scenario)
