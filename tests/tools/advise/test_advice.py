"""Weights that are advised, against the messages that the reference routes with them."""

from collections import Counter

import pyarrow as pa
import pytest
from support.estates.small_worlds import message, qmgr, queue, rcvr, tables
from support.reference.router import Reference

from clwl_spark.errors import UsageError
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.network import open_network
from clwl_spark.routing.paths.put_volume import PutVolume
from clwl_spark.snapshots.table_source import MemoryTables
from clwl_spark.tables import TABLES
from clwl_spark.tools.advise.advice import NotAdvisableError, advise_weights, parse_share_ratio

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


@pytest.mark.quick
@pytest.mark.parametrize("words", ["A", "A=0", "A=1,A=2", "=1", "A=1.5", "A=1,", ""])
def test_words_that_say_no_shares(words):
    with pytest.raises(UsageError, match="list each queue manager once"):
        parse_share_ratio(words)


def test_weights_that_clwlmruc_makes_void_are_not_advised(spark):
    tables = world()
    tables["queue_managers"][0]["clwlmruc"] = 2
    with pytest.raises(NotAdvisableError, match=r"CLWLMRUC\(2\) on ME limits ORDERS to 2 of 3"):
        advise_weights(ORDERS, {"A": 1, "B": 1, "C": 2}, paths_of(spark, tables))
