"""The exit that is asked for each message: what it is told, what it changes, what is refused."""

from collections import Counter

import pytest
from support.estates.small_worlds import at, messages, qmgr, queue, rcvr, snapshot, tables
from support.lakes.templates import lake_with
from support.random_cases.worlds import put_rows

import clwl_spark as cw
from clwl_spark.errors import ExitFunctionError
from clwl_spark.lakehouse.route.run import RouteOptions, route

pytestmark = pytest.mark.full

COMPARED = ("qmgr", "put_seq", "message_id", "reason", "dest_qmgr", "channel", "xmitq", "bound")
HOSTS = ("QM1", "QM2", "QM3")
EXIT = "support.message_exits:"


def routed(spark, folder, rows, exit_=""):
    """Outcomes and history."""
    lake = lake_with(spark, folder)
    for name, found in rows.items():
        put_rows(lake, name, found)
    route(lake, RouteOptions(state_partitions=2, message_exit=exit_))
    outcomes = lake.read("outcomes").select(*COMPARED).collect()
    return Counter(map(tuple, outcomes)), sorted(map(tuple, lake.read("balance_history").collect()))


def world(count=60, **attributes):
    """GATE puts to Q on three queue managers."""
    there = [qmgr("GATE"), *(rcvr(x) for x in ("GATE", "QM1", "QM2"))]
    hosts = [rcvr("QM3", **attributes), *(queue(x, "Q", "K", defbind="NOTFIXED") for x in HOSTS)]
    rows = tables(snapshot("S1"), *at("S1", *there, *hosts))
    return {**rows, "messages": messages(count, "GATE", "Q")}


def played(count, weights):
    """What every_fifth makes of the messages, one after the other."""
    standing = dict.fromkeys(HOSTS, (0, 0))
    weighted = any(x != 50 for x in weights.values())
    went = Counter()
    for number in range(1, count + 1):

        def order(host):
            seq, factor = standing[host]
            return (factor if weighted else 0, seq, host)

        to = "QM3" if number % 5 == 0 else min(HOSTS, key=order)
        standing[to] = (number, standing[to][1] + 1000 // weights[to])
        went[number] = to
    return went, standing


@pytest.mark.slow
def test_what_it_chooses_counts_in_the_history_across_chunks(spark, tmp_path, monkeypatch):
    monkeypatch.setattr("clwl_spark.routing.choice.exit_rounds.EXIT_CHUNK_MESSAGES", 7)
    rows = world(clwlwght=20)
    outcomes, history = routed(spark, tmp_path, rows, f"{EXIT}every_fifth:QM3")
    went, standing = played(60, {"QM1": 50, "QM2": 50, "QM3": 20})
    assert {x[1]: x[4] for x in outcomes} == went
    assert {x[1]: tuple(x[3:5]) for x in history} == standing


def described():
    """GATE's puts, some persistent, some long; and those that persistent_and_long sends to QM3."""
    rows = world()
    sized = [
        {**x, "persistent": (True, None, False)[at % 3], "msg_length": at * 50 if at % 7 else None}
        for at, x in enumerate(rows["messages"])
    ]
    meant = {x["put_seq"] for x in sized if x["persistent"] and (x["msg_length"] or 0) >= 1_000}
    assert 0 < len(meant) < len(sized) / 3
    return {**rows, "messages": sized}, meant


@pytest.mark.slow
def test_it_is_told_what_the_message_is(spark, tmp_path):
    rows, meant = described()
    told, _ = routed(spark, tmp_path / "told", rows, f"{EXIT}persistent_and_long:QM3")
    assert meant <= {x[1] for x in told if x[4] == "QM3"}
    assert {x[4] for x in told} == set(HOSTS)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("exit_", "said"),
    [
        ("raises", "raised ValueError:"),
        ("takes_all", "selected 3 destinations instead of one"),
        ("too_few", "returned 1 booleans for a table of 180 rows"),
    ],
)
def test_what_it_may_not_do_is_refused_and_nothing_is_routed(spark, tmp_path, exit_, said):
    with pytest.raises(ExitFunctionError, match=said):
        routed(spark, tmp_path, world(), f"{EXIT}{exit_}")
    assert not cw.lake(tmp_path, spark=spark).table("outcomes").count()


def test_one_that_is_not_there_is_refused_before_there_are_messages_for_it(spark, tmp_path):
    lake = lake_with(spark, tmp_path)
    with pytest.raises(ExitFunctionError, match="cannot be imported"):
        route(lake, RouteOptions(message_exit=f"{EXIT}nobody"))
