"""Weights that are advised, against the messages that the reference routes with them."""

import json
from collections import Counter

import pyarrow as pa
import pytest
from support.estates.small_worlds import alias, message, qmgr, queue, rcvr, remote, tables, topic
from support.lakes.waiting_worlds import routed_lake
from support.reference.router import Reference

import clwl_spark as cw
from clwl_spark.analyses.shares.advice import NotAdvisableError, advise_weights, parse_share_ratio
from clwl_spark.analyses.shares.expected import PutVolume
from clwl_spark.cli import main
from clwl_spark.errors import UsageError
from clwl_spark.paths.changes.parser import parse_change
from clwl_spark.paths.engine import Paths
from clwl_spark.paths.network import open_network
from clwl_spark.snapshots.table_source import MemoryTables
from clwl_spark.tables import TABLES

pytestmark = [pytest.mark.full, pytest.mark.slow]

MESSAGES = 3_000
ORDERS = PutVolume("ME", "ORDERS")


def world(weights=None):
    """ORDERS on A, B and C; BILLS shares A and B, OTHER is on C alone."""
    known = {"A": 50, "B": 50, "C": 20} | (weights or {})
    return tables(
        qmgr("ME"),
        rcvr("ME"),
        *(rcvr(x, clwlwght=weight) for x, weight in known.items()),
        *(queue(x, "ORDERS", "K") for x in known),
        queue("A", "BILLS", "K"), queue("B", "BILLS", "K"), queue("C", "OTHER", "K"),
    )  # fmt: skip


def paths_of(spark, rows):
    held = {x: pa.Table.from_pylist(y, TABLES[x].arrow(TABLES[x].names)) for x, y in rows.items()}
    return Paths(open_network(MemoryTables(spark, tables=held), "S1"))


def advised(spark, **wanted):
    return advise_weights(ORDERS, wanted, paths_of(spark, world()))


def test_messages_go_as_advised(spark):
    found = advised(spark, A=5, B=3, C=1)
    weights = {x["dest_qmgr"]: x["advised"] for x in found.weights}
    puts = [message("ME", "ORDERS", number) for number in range(1, MESSAGES + 1)]
    counts = Counter(x["dest_qmgr"] for x in Reference(world(weights)).route(puts))
    for row in found.shares:
        assert counts[row["dest_qmgr"]] / MESSAGES == pytest.approx(row["after"], abs=0.003)
        assert row["after"] == pytest.approx(row["wanted"], rel=float(found.error) + 1e-9)


def test_others_that_move_are_told_and_those_that_stay_are_not(spark):
    found = advised(spark, A=1, B=3, C=1)
    assert [x["object_name"] for x in found.others] == ["BILLS"]
    (bills,) = found.others
    assert bills["before"] == {"A": 0.5, "B": 0.5}
    assert bills["after"]["B"] == pytest.approx(0.75, rel=float(found.error) + 1e-9)
    assert bills["moved"] == pytest.approx(bills["after"]["B"] - 0.5)
    assert found.objects == 3


def test_what_is_as_wanted_stays(spark):
    found = advise_weights(PutVolume("ME", "BILLS"), {"A": 1, "B": 1}, paths_of(spark, world()))
    assert (found.commands, found.error, found.others) == ([], 0, [])


@pytest.mark.parametrize(
    ("weights", "more", "wanted", "is_met"),
    [
        ({"A": 20, "B": 20}, {}, {"A": 1, "B": 1}, True),
        ({"A": 40, "B": 20}, {}, {"A": 2, "B": 1}, True),
        ({"A": 20, "B": 20}, {}, {"A": 997, "B": 991}, False),
        ({"A": 99, "B": 1}, {"A": 1}, {"A": 101, "B": 1}, True),
    ],
    ids=[
        "not 50",
        "other steps",
        "as near as any",
        "nearer than any that are alike on a host's channels",
    ],
)
def test_weights_of_now_that_come_as_near_stay(spark, weights, more, wanted, is_met):
    tables = world(weights)
    row = next(x for x in tables["cluster_channels"] if x["qmgr"] == "A")
    tables["cluster_channels"] += [
        {**row, "qmgr": x, "channel": f"MORE.{x}", "clwlwght": weight} for x, weight in more.items()
    ]
    found = advise_weights(PutVolume("ME", "BILLS"), wanted, paths_of(spark, tables))
    assert (found.commands, found.others, found.error == 0) == ([], [], is_met)
    for x in found.shares:
        assert x["after"] == x["before"] == pytest.approx(x["wanted"], rel=float(found.error))


@pytest.mark.parametrize(
    ("name", "wanted", "words"),
    [
        ("ORDERS", {"A": 1, "B": 1}, "Add to --want: C"),
        ("ORDERS", {"A": 1, "B": 1, "C": 1, "Z": 1}, "Remove from --want: Z"),
        ("OTHER", {"C": 1}, "does not have several routes"),
        ("NOWHERE", {"C": 1}, "fails with 2085"),
    ],
)
def test_what_cannot_be_advised(spark, name, wanted, words):
    with pytest.raises(NotAdvisableError, match=words):
        advise_weights(PutVolume("ME", name), wanted, paths_of(spark, world()))


@pytest.mark.quick
@pytest.mark.parametrize("words", ["A", "A=0", "A=1,A=2", "=1", "A=1.5", "A=1,", ""])
def test_words_that_say_no_shares(words):
    with pytest.raises(UsageError, match="list each queue manager once"):
        parse_share_ratio(words)


def test_aliases_of_the_queue_manager_are_among_the_others(spark):
    tables = world()
    more = (
        alias("ME", "MY.A", "ORDERS"),
        remote("ME", "MY.R", "BILLS", "ANY"),
        remote("ME", "ANY", "", ""),
        alias("ME", "X", "OTHER"),
    )
    tables["queues"] += [{**row, "snapshot_id": "S1", "observer": "*"} for _, row in more]
    found = advise_weights(ORDERS, {"A": 1, "B": 3, "C": 1}, paths_of(spark, tables))
    assert {x["object_name"] for x in found.others} == {"BILLS", "MY.A", "MY.R"}
    assert found.objects == 6


def test_routed_topics_and_queue_manager_aliases_are_among_the_others(spark):
    """The topic's string is the name of the queue, and is not taken for it."""
    tables = world()
    for host in ("A", "B"):
        routed = topic(host, "T", "ORDERS", clroute="TOPICHOST")
        for name, row in (routed, remote(host, "ANY", "", "", cluster="K")):
            tables.setdefault(name, []).append({**row, "snapshot_id": "S1", "observer": "*"})
    found = advise_weights(ORDERS, {"A": 1, "B": 3, "C": 1}, paths_of(spark, tables))
    moved = {
        (x["object_type"], x["object_name"], x["object_qmgr"]): x["moved"] for x in found.others
    }
    told = [("QUEUE", "BILLS", ""), ("QUEUE", "ANY", "ANY"), ("TOPIC", "ORDERS", "")]
    assert moved == pytest.approx(dict.fromkeys(told, 0.25))


def test_weights_that_clwlmruc_makes_void_are_not_advised(spark):
    tables = world()
    tables["queue_managers"][0]["clwlmruc"] = 2
    with pytest.raises(NotAdvisableError, match=r"CLWLMRUC\(2\) on ME limits ORDERS to 2 of 3"):
        advise_weights(ORDERS, {"A": 1, "B": 1, "C": 2}, paths_of(spark, tables))


def test_names_in_lower_case_are_in_quotes(spark):
    tables = world()
    for row in tables["cluster_channels"]:
        row["channel"] = row["channel"].lower()
    found = advise_weights(ORDERS, {"A": 1, "B": 1, "C": 1}, paths_of(spark, tables))
    assert found.commands == ["ALTER CHANNEL('to.c') CHLTYPE(CLUSRCVR) CLWLWGHT(50) ON C"]


@pytest.mark.usefixtures("spark")
def test_the_command_gives_words_that_what_if_takes(tmp_path, capsys):
    text = tmp_path / "ME.mqsc"
    text.write_text(
        "* Queue manager name: ME\nALTER QMGR REPOS(K)\n"
        "DEF CHL(TO.ME) CHLTYPE(CLUSRCVR) CONNAME(me) CLUSTER(K)\n"
    )
    for name in ("A", "B"):
        (tmp_path / f"{name}.mqsc").write_text(
            f"* Queue manager name: {name}\n"
            f"DEF CHL(TO.{name}) CHLTYPE(CLUSRCVR) CONNAME({name}) CLUSTER(K)\n"
            "DEF QL(ORDERS) CLUSTER(K)\n"
            "DEF CHL(TO.ME) CHLTYPE(CLUSSDR) CONNAME(me) CLUSTER(K)\n"
        )
    lake = ["--lake", str(tmp_path / "lake"), "--json"]
    texts = [str(tmp_path / f"{x}.mqsc") for x in ("ME", "A", "B")]
    assert (
        main(["ingest", *texts, *lake, "--snapshot", "S1", "--valid-from", "2026-01-01T00:00:00Z"])
        == 0
    )
    capsys.readouterr()
    assert main(["advise", *lake, "--from", "ME", "--object", "ORDERS", "--want", "A=2,B=1"]) == 0
    found = json.loads(capsys.readouterr().out)
    assert [x["after"] for x in found["shares"]] == pytest.approx([2 / 3, 1 / 3])
    (change,) = (parse_change(x) for x in found["commands"])
    assert (change.on, change.command.attributes) == (
        "B",
        {"CHLTYPE": "CLUSRCVR", "CLWLWGHT": "25"},
    )


@pytest.mark.usefixtures("spark")
@pytest.mark.parametrize(
    ("more", "said"),
    [
        ("", "No weights give exactly these shares. "),
        (
            "DEF CHL(MORE.A) CHLTYPE(CLUSRCVR) CONNAME(A) CLUSTER(K)\n",
            "No weights give exactly these shares (using one weight per host)",
        ),
    ],
)
def test_several_channels_of_a_host_have_one_weight_and_that_is_told(tmp_path, capsys, more, said):
    channel = (
        "* Queue manager name: {0}\nDEF CHL(TO.{0}) CHLTYPE(CLUSRCVR) CONNAME({0}) CLUSTER(K)\n"
    )
    text = tmp_path / "all.mqsc"
    hosts = channel.format("A") + more + "DEF QL(Q) CLUSTER(K)\n" + channel.format("B")
    text.write_text(channel.format("ME") + hosts + "DEF QL(Q) CLUSTER(K)\n")
    lake = ["--lake", str(tmp_path / "lake")]
    when = ("--snapshot", "S1", "--valid-from", "2026-01-01T00:00:00Z")
    assert main(["ingest", str(text), *lake, *when, "--quiet"]) == 0
    capsys.readouterr()
    wish = ("--from", "ME", "--object", "Q", "--want", "A=997,B=991")
    assert main(["advise", *lake, *wish]) == 0
    assert said in " ".join(capsys.readouterr().out.split())


@pytest.mark.parametrize(("other", "holds"), [("ONLY.A", False), ("OTHER", True)])
def test_shares_and_advice_take_the_senders_other_traffic_into_account(
    spark, tmp_path, other, holds
):
    rows = world()
    rows["queues"] += tables(queue("A", "ONLY.A", "K"))["queues"]
    puts = [message("ME", "BILLS" if x % 2 else other, x) for x in range(1, 601)]
    stored = routed_lake(spark, tmp_path / "lake", rows, puts)
    lake = cw.lake(stored.root)
    load = {x["dest_qmgr"]: x["expected"] for x in lake.traffic_shares().value.queue_managers}
    assert load == Counter(x["dest_qmgr"] for x in stored.rows("outcomes"))
    found = lake.advise("ME", "BILLS", want={"A": 1, "B": 2}).to_json()
    assert found["shares"][0]["replayed"] == pytest.approx(1 / 3 if holds else 0, abs=0.01)
    assert [other in x for x in found["warnings"]] == ([] if holds else [True])
