"""A handle or group is bound where MQ recorded it."""

from collections import Counter

import pytest
from deltalake import DeltaTable
from support.estates.small_worlds import alias, at, message, qmgr, queue, rcvr, snapshot, tables
from support.lakes.damaged_lakes import copied
from support.lakes.waiting_worlds import routed_lake
from support.reference.router import Reference
from tools.trace.reference_journeys import ReferenceJourneys

from clwl_spark.cli import main
from clwl_spark.routing.options import RouteOptions
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.network import open_network
from clwl_spark.tools.shared.replay import replay_traffic
from clwl_spark.tools.where.screen import render_message_hops
from clwl_spark.tools.where.where import locate_messages, make_message_query

pytestmark = [pytest.mark.full, pytest.mark.slow]

HANDLE = {"bind": "ON_OPEN", "open_id": 1}
LATER = 3600
"""From this second on, the queue on B is put-disabled."""
# Sender: options, the recorded hosts, and the routed ones. Upper case is route_source = recorded.
CASES = {
    "HANDLE": (HANDLE, "BBB", "BBB"),
    "DEFAULT": ({"bind": None, "open_id": 1}, "CC", "CC"),
    "GROUP": ({"bind": "ON_GROUP", "group_id": b"g"}, "CC", "CC"),
    "OPENS": ({"bind": "ON_OPEN"}, "AAAAA--", "AAAAAbc"),
    "UNBOUND": ({}, "CCC", "abc"),
    "GAPS": (HANDLE, "-C-", "aCc"),
    "REOPENED": (HANDLE, "BBCC", "BBCC"),
    "STANDBY": (HANDLE, "DD", "aa"),
    "UNKNOWN": (HANDLE, "BXB", "BbB"),
    "CHANNEL": (HANDLE, ["C:TO.C2", "C"], "CC"),
}
FORWARDED = {
    "FAR": (["FAR>G G>C", None, "G>B", "G>D"], "CcBb"),
    "SEEN": (["SEEN>G C>C"] * 5, "CCCCC"),
}


def estate():
    def rows(**on_b):
        return [
            *(y(x) for x in (*"ABCDG", "DRAINED", *CASES, *FORWARDED) for y in (qmgr, rcvr)),
            rcvr("C", channel="TO.C2"),
            *(
                queue(x, "Q", "K", clwlprty=int(x != "D"), **(on_b if x == "B" else {}))
                for x in "ABCD"
            ),
            alias("G", "IN", "Q", cluster="K"),
        ]

    return tables(snapshot("S1"), snapshot("S2", 1), *rows(), *at("S2", *rows(put_enabled=False)))


PUTS = [
    *(
        message(name, "Q", n, **options, recorded_route=None if x == "-" else f"{name}>{x}")
        for name, (options, hosts, _) in CASES.items()
        for n, x in enumerate(hosts, 1)
    ),
    *(
        message(name, "IN", n, recorded_route=x)
        for name, (records, _) in FORWARDED.items()
        for n, x in enumerate(records, 1)
    ),
    *(message("DRAINED", "Q", x, **HANDLE, recorded_route="DRAINED>B") for x in (1, LATER + 1)),
]


def hosts(rows, name, hop=1):
    own = sorted(
        (x for x in rows if (x["qmgr"], x.get("hop", 1)) == (name, hop)), key=lambda x: x["put_seq"]
    )
    case = {"recorded": str.upper, "simulated": str.lower}
    return "".join(case[x["route_source"]](x["dest_qmgr"]) for x in own)


def assert_bound_as_recorded(result):
    rows = result.toArrow().to_pylist()
    assert {x: hosts(rows, x) for x in CASES} == {x: y[-1] for x, y in CASES.items()}
    if "hop" in result.columns:
        assert {x: hosts(rows, x, 2) for x in FORWARDED} == {x: y[-1] for x, y in FORWARDED.items()}
        journeys = ReferenceJourneys(estate(), 4)
        journeys.route(PUTS)
        expected = journeys.rows
    else:
        expected = Reference(estate()).route(PUTS)
    names = ("qmgr", "put_seq", "hop", "dest_qmgr", "channel", "bound", "reason")
    ours, theirs = (Counter(tuple(map(y.get, names)) for y in x) for x in (rows, expected))
    assert ours == theirs


@pytest.fixture(scope="module")
def routed(spark, tmp_path_factory):
    return routed_lake(spark, tmp_path_factory.mktemp("recorded"), estate(), PUTS, hops=4)


@pytest.fixture
def stored(routed, tmp_path):
    return copied(routed, tmp_path / "lake")


@pytest.mark.core
def test_a_lake_binds_valid_recorded_routes(stored):
    assert_bound_as_recorded(stored.read("hops"))
    assert_bound_as_recorded(stored.read("outcomes"))
    ends = stored.read("hops").where("qmgr = 'DRAINED' AND hop = 2").orderBy("put_seq").collect()
    assert [(x.at_qmgr, x.reason) for x in ends] == [("B", 0), ("B", 2051)]


def test_gates_verify_repair_and_restate_accept_recorded_routes(stored):
    DeltaTable(stored.path("router_memory")).update({"payload": "NULL"}, predicate="qmgr = 'G'")
    for command in (
        "state repair",
        "state verify",
        "validate --outcomes",
        "restate --from 2024-05-06",
    ):
        assert main([*command.split(), "--lake", stored.root, "--quiet"]) == 0, command
    assert_bound_as_recorded(stored.read("hops"))


def test_a_replay_keeps_a_recorded_binding(stored):
    paths = Paths(open_network(stored, "S1"))
    routes = replay_traffic(stored, paths, RouteOptions(), "HANDLE").routes
    assert {*routes["dest_qmgr"].to_pylist()} == {"B"}


def test_where_shows_a_recorded_route_that_differs(stored):
    query = make_message_query("UNBOUND:1", None, None, None, None)
    (found,) = locate_messages(stored, query)
    assert [x["dest_qmgr"] for x in found["recorded_route"]] == ["C"]
    assert found["hops"][0]["route_source"] == "simulated"
    assert found["differs_from_record"]
    assert "UNBOUND to C" in render_message_hops(found).renderables[1].plain
