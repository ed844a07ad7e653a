"""`diagnose` names the causes that routing stores."""

from collections import Counter

import pytest
from support.estates.post_office import (
    CLUSRCVR,
    channel,
    depth,
    texts,
    write,
)

import clwl_spark as cw
from clwl_spark.lakehouse.route.run import RouteOptions, route

pytestmark = [pytest.mark.full, pytest.mark.slow]

CAUSE = ("cause", "cause_qmgr", "cause_object")
JOIN = "DEFINE CHANNEL(K.SHOP) CHLTYPE(CLUSRCVR) CLUSTER(K) CONNAME('shop(1414)')"
RETRYING = [(x, channel("K.DEPOT", "CLUSSDR", "DEPOT", "RETRYING")) for x in ("SHOP", "GATE")]
SEND, BOTH = ["SHOP,SEND"], ["SHOP,ORDERS", "GATE,ORDERS"]


def clustered(commands=(), shown=()):
    return texts([("SHOP", JOIN), *commands], shown)


def remote(attributes):
    return texts([("SHOP", f"ALTER QREMOTE(SEND) {attributes}")], []), SEND


PLANTED = {
    "OBJECT_NAME SHOP SEND": remote("RNAME(ORDERS.INN)"),
    "PORT DEPOT K.DEPOT": (
        clustered([("DEPOT", f"{CLUSRCVR} CONNAME('depot(1441)')")], RETRYING),
        BOTH,
    ),
    "QUEUE_FULL DEPOT ORDERS": (
        clustered([("DEPOT", "ALTER QMGR DEADQ(' ')")], [("DEPOT", depth("ORDERS", 5000, 1))]),
        BOTH,
    ),
}


def loaded_lake(spark, folder, cases):
    """Build a lake with a snapshot a minute, and three messages for each of its puts."""
    lake, lines = cw.lake(folder / "lake", spark=spark), ["qmgr,object_name,put_time,msg_length"]
    for n, (files, puts) in enumerate(cases):
        lake.ingest(write(folder / f"s{n}", files), f"s{n}", valid_from=minute(n))
        lines += [f"{x},{minute(n)},2000" for x in puts * 3]
    (folder / "puts.csv").write_text("\n".join([*lines, ""]))
    lake.load(folder / "puts.csv")
    return lake


def minute(n):
    return f"2026-01-01T00:{n:02}:00Z"


def stored_harm(lake):
    found = {}
    for x in lake.view("final_dispositions").where("is_harm").collect():
        found.setdefault(x["snapshot_id"], Counter())[tuple(x[y] for y in CAUSE)] += x["copies"]
    return found


def assert_diagnosed(result, stored):
    left = Counter(stored)
    for x in (x for x in result.causes if x["impact"] == "harm" and x["root_causes"]):
        own = {tuple(y.values()) for y in x["root_causes"]} & {*stored}
        assert x["counts"]["recorded_messages"] == sum(map(left.pop, own)), x
        assert not own or (x["qmgr"], x["object"]) in {y[1:] for y in own}, x
    assert not left


@pytest.fixture(scope="module")
def routed(spark, tmp_path_factory):
    lake = loaded_lake(spark, tmp_path_factory.mktemp("faults"), PLANTED.values())
    # The snapshots are separate cases. `lake.route` would end one's waits under the next.
    route(lake.tables, RouteOptions(hops=4))
    return lake, stored_harm(lake)


@pytest.mark.parametrize(("n", "name"), [*enumerate(PLANTED)])
def test_a_fault_is_stored_as_the_one_cause_that_diagnose_names(routed, n, name):
    lake, stored = routed[0], routed[1][f"s{n}"]
    (cause,) = stored
    assert " ".join(cause) == name
    assert_diagnosed(lake.diagnose(since=minute(n), until=minute(n + 1)), stored)
