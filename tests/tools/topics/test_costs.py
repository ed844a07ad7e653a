"""Costs of topics against a plain count, on random designs, and what no scenario shows."""

import itertools
import random
from collections import Counter

import pyarrow as pa
import pytest
from support.estates.small_worlds import NOON

from clwl_spark.routing.planning import topic_strings
from clwl_spark.routing.planning.topic_strings import reaches_below, topic_matches
from clwl_spark.snapshots.table_source import MemoryTables
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.tables import TABLES, TOPIC_COSTS
from clwl_spark.tools.topics.topics import TopicQuestion, analyse_topics

pytestmark = pytest.mark.full

TOPICS = ("/a", "/a/b", "/a/b/c", "/b", "c")
ASKED = ("/a", "/a/#", "/a/b", "/a/+/c", "/a/b/c/d", "#", "/+/b", "/b/x", "/b/#", "c/+", "x", "/+")


def design(rng, cluster):
    """A random cluster: its members, definitions and subscriptions."""
    members = [f"{cluster}.QM{n}" for n in range(rng.randint(1, 6))]
    defined = [
        {"qmgr": qmgr, "topic": f"T{at}", "cluster": cluster, "topicstr": string, "observer": "*"}
        | ({"proxysub": "FORCE"} if rng.random() < 0.15 else {})
        | ({"clroute": "TOPICHOST"} if rng.random() < 0.3 else {})
        for at, string in enumerate(TOPICS)
        for qmgr in members
        if rng.random() < 0.3
    ]
    subscriptions = [
        {"qmgr": rng.choice(members), "sub_name": f"{cluster}.{n}", "topicstr": rng.choice(ASKED)}
        | ({"subtype": "PROXY", "dest_qmgr": "X"} if rng.random() < 0.2 else {})
        for n in range(rng.randint(0, 12))
    ]
    return members, defined, subscriptions


def reaches(pattern, topic):
    """Whether some topic string at or below a topic matches: by trying them."""
    below = [()]
    for _ in range(3):
        below += [
            (*x, level) for x in below for level in ("a", "b", "c", "d", "x", "") if len(x) < 3
        ]
    return any(topic_matches(pattern, "TOPIC", "/".join([topic, *x])) for x in set(below))


def counted(members, defined, subscriptions):
    """Costs of one cluster as the tables in `costs` say, one row at a time."""
    rows = {}
    strings = {x["topic"]: x["topicstr"] for x in defined}
    asks = {}
    for qmgr, pattern in {
        (x["qmgr"], x["topicstr"]) for x in subscriptions if x.get("subtype") != "PROXY"
    }:
        met = [topic for topic, string in strings.items() if reaches(pattern, string)]
        below = [
            len(strings[x]) for x in met if f"{pattern}/".startswith(f"{strings[x]}/")
        ]  # fmt: skip
        for topic in met:
            if len(strings[topic]) >= max(below, default=0):
                asks[topic, qmgr] = asks.get((topic, qmgr), 0) + 1
    for topic in strings:
        own = [x for x in defined if x["topic"] == topic]
        hosts = {x["qmgr"] for x in own}
        forced = any(x.get("proxysub") == "FORCE" for x in own)
        asked = {x: 1 if forced else asks.get((topic, x), 0) for x in members}
        for qmgr in members:
            held = sum(asked.values()) - asked[qmgr]
            to_all = 2 * (len(members) - 1)
            is_host = qmgr in hosts
            rows[topic, qmgr] = (
                asked[qmgr], held, to_all, held if is_host else 0,
                to_all if is_host else 2 * len(hosts),
            )  # fmt: skip
    return rows


def analysed(spark, members, defined, subscriptions):
    channels = [
        {"qmgr": qmgr, "cluster": cluster, "channel": f"TO.{qmgr}", "observer": "*"}
        for qmgr, cluster in members
    ]
    valid = [{"valid_from": NOON, "status": "VALID"}]
    stored = {
        "snapshots": valid,
        "cluster_channels": channels,
        "topics": defined,
        "subscriptions": subscriptions,
    }
    tables = {
        name: pa.Table.from_pylist(
            [{"snapshot_id": "S1", **row} for row in rows], TABLES[name].arrow(TABLES[name].names)
        )
        for name, rows in stored.items()
    }
    return analyse_topics(MemoryTables(spark, tables), TopicQuestion())


def test_random_designs_cost_what_a_plain_count_says(spark):
    rng = random.Random(4)
    members, defined, subscriptions, expected = [], [], [], {}
    for at in range(60):
        cluster = f"K{at:02d}"
        own = design(rng, cluster)
        members += [(qmgr, cluster) for qmgr in own[0]]
        defined += own[1]
        subscriptions += own[2]
        for (topic, qmgr), cost in counted(*own).items():
            expected[cluster, topic, qmgr] = cost
    names = TOPIC_COSTS.names[-5:]
    rows = analysed(spark, members, defined, subscriptions).costs
    found = {(x["cluster"], x["topic"], x["qmgr"]): tuple(x[name] for name in names) for x in rows}
    assert found == expected
    assert len(found) > 300


def test_a_blocking_topic_is_not_asked_for_by_less_specific_wildcards(spark):
    topic = {"qmgr": "A", "topic": "T", "cluster": "K", "topicstr": "/a/b", "observer": "*"}
    subscriptions = [
        {"qmgr": "B", "sub_name": x, "topicstr": x} for x in ("#", "/a/+", "/a/b/#", "/a/b")
    ]
    members = [("A", "K"), ("B", "K")]
    costs = analysed(spark, members, [topic | {"wildcard": "BLOCK"}], subscriptions).costs
    assert {x["qmgr"]: x["subscribed"] for x in costs} == {"A": 0, "B": 2}


def test_a_subscriptions_own_scope_goes_before_the_topics_and_saves_proxies(spark):
    same = {"cluster": "K", "qmgr": "QM1", "observer": "*"}
    definitions = [
        {**same, "topic": "OPEN", "topicstr": "/o"},
        {**same, "topic": "HOME", "topicstr": "/h", "sub_scope": "QMGR", "pub_scope": "QMGR"},
        {**same, "topic": "ALWAYS", "topicstr": "/f", "proxysub": "FORCE"},
    ]
    members = [(qmgr, "K") for qmgr in ("QM1", "QM2", "QM3")]
    asked = [
        ("QM1", "/o/a", "QMGR", "USER"), ("QM1", "/o/b", None, "USER"),
        ("QM2", "/h/a", None, "USER"), ("QM2", "/h/b", "ALL", "USER"),
        ("QM2", "/o/b", None, "PROXY"), ("QM3", "/o/b", None, "PROXY"),
        ("QM2", "/f/a", "QMGR", "USER"),
    ]  # fmt: skip
    subscriptions = [
        {"qmgr": qmgr, "sub_name": f"{string} {subtype}", "topicstr": string,
         "sub_scope": scope, "subtype": subtype}
        for qmgr, string, scope, subtype in asked
    ]  # fmt: skip
    found = analysed(spark, members, definitions, subscriptions)
    scopes = found.scopes
    always, home, open_ = scopes
    assert (home["topic"], home["pub_scope"], home["sub_scope"]) == ("HOME", "QMGR", "QMGR")
    assert (open_["pub_scope"], open_["sub_scope"]) == ("ASPARENT", "ASPARENT")
    names = ("asked", "stays", "saved_direct", "saved_topichost", "held")
    assert [home[x] for x in names] == [2, 1, 2, 1, 0]
    assert [open_[x] for x in names] == [2, 1, 2, 0, 2], "the host does not hold its own strings"
    assert [always[x] for x in names] == [1, 1, 0, 0, 0], "it asks for all, whoever subscribes"
    costs = found.costs
    going = [row | {"sub_scope": "ALL"} for row in subscriptions]
    all_of_them = analysed(spark, members, definitions, going).costs
    for route in ("direct", "topichost"):
        now, then = (Counter() for _ in range(2))
        for counter, rows in ((now, costs), (then, all_of_them)):
            for row in rows:
                counter[row["topic"]] += row[f"{route}_proxies"]
        saved = {x["topic"]: x[f"saved_{route}"] for x in scopes}
        assert saved == {name: then[name] - now[name] for name in saved}
    held = {(x["topic"], x["qmgr"]): x["direct_proxies"] for x in costs}
    assert (held["OPEN", "QM2"], held["HOME", "QM1"]) == (1, 1)


def test_the_definition_altered_first_was_there_first(spark):
    rows = [
        {"qmgr": "QM1", "topicstr": "/new", "altered": "2026-09-02 10.00.00", "observer": "*"},
        {"qmgr": "QM2", "topicstr": "/old", "altered": "2026-09-01 10.00.00", "observer": "*"},
        {"qmgr": "QM2", "topicstr": "/seen", "altered": "2026-08-01 10.00.00", "observer": "QM1"},
        {"qmgr": "QM3", "topicstr": "/old", "altered": "2026-09-03 10.00.00", "observer": "QM1"},
    ]
    topics = [{"topic": "T", "cluster": "K"} | row for row in rows]
    found = analysed(spark, [], topics, []).conflicts
    assert {(x["qmgr"], x["value"], x["code"]) for x in found} == {
        ("QM1", "/new", "AMQ9465"), ("QM2", "/old", "AMQ9466"), ("QM3", "/old", "AMQ9466"),
    }  # fmt: skip


@pytest.mark.quick
@pytest.mark.parametrize("levels", [2, 3])
def test_a_string_reaches_below_a_topic_as_trying_says(levels):
    rng = random.Random(levels)
    words = ("a", "b", "+", "#", "")
    pairs = [
        (
            "/".join(rng.choice(words) for _ in range(rng.randint(1, levels + 1))),
            "/".join(rng.choice(("a", "b", "")) for _ in range(rng.randint(1, levels))),
        )
        for _ in range(400)
    ]
    assert [x for x in pairs if reaches_below(x[0], "TOPIC", x[1]) != reaches(*x)] == []


@pytest.mark.quick
def test_a_string_by_characters_reaches_below_a_topic_as_trying_says():
    rng = random.Random(3)
    below = ["", *("/" + "".join(x) for n in range(5) for x in itertools.product("ab/", repeat=n))]
    for _ in range(600):
        pattern = "".join(rng.choice("ab/*?") for _ in range(rng.randint(1, 4)))
        topic = "".join(rng.choice("ab/") for _ in range(rng.randint(1, 3)))
        tried = any(topic_matches(pattern, "CHAR", topic + x) for x in below)
        assert reaches_below(pattern, "CHAR", topic) == tried, (pattern, topic)


def strings_of(levels):
    return ["/".join(x) for n in (1, 2, 3) for x in itertools.product(levels, repeat=n)]


PATTERNS = list(itertools.product(strings_of(("", "a", "+", "#", "a*", "?")), ("TOPIC", "CHAR")))
STRINGS = strings_of(("", "a", "a*"))
VANS = [f"vans/{n}" for n in range(100)]


def joined(spark, strings, patterns):
    """(pattern, wschema, string) of the publications that match a subscription."""
    one = frame_from_rows(spark, [("K", x) for x in strings], "k string, object_name string")
    rows = [("K", *x) for x in patterns]
    other = frame_from_rows(spark, rows, "k string, pattern string, wschema string")
    found = topic_strings.join_subscriptions(one, other, ["k"])
    return sorted(map(tuple, found.select("pattern", "wschema", "object_name").collect()))


def indexed(_spark, strings, patterns):
    """(pattern, wschema, string) of the topics that a subscription reaches."""
    index = topic_strings.TopicIndex(strings)
    return sorted((*x, string) for x in patterns for string in index.reached_by(*x))


@pytest.mark.parametrize(
    ("paired", "test"),
    [(joined, "topic_matches"), (indexed, "reaches_below")],
    ids=["publications", "topics"],
)
def test_a_pattern_finds_all_its_strings_and_is_not_tried_on_all(spark, monkeypatch, paired, test):
    fits = getattr(topic_strings, test)
    expected = sorted((*x, y) for x in PATTERNS for y in STRINGS if fits(*x, y))
    assert paired(spark, STRINGS, PATTERNS) == expected
    tried = []
    monkeypatch.setattr(topic_strings, test, lambda *x: tried.append(x) or True)
    assert len(paired(spark, VANS, [(f"{x}/#", "TOPIC") for x in VANS])) == len(VANS)
    assert len(tried) <= len(VANS)
