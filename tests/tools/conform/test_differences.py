"""What records prove: eliminated routes, moved handles and shares. Each sender is one case."""

from itertools import cycle

import pytest
from support.estates.small_worlds import alias, messages, qmgr, queue, rcvr, sender, tables
from support.lakes.checked import mark_checked
from support.lakes.waiting_worlds import routed_lake
from support.random_cases.worlds import put_rows

from clwl_spark.cli import main
from clwl_spark.tools.conform.conform import conform
from clwl_spark.tools.conform.match import ALL_RECORDS, RecordFilter

pytestmark = pytest.mark.full

CASES = {
    "SHIFTED": (["Q"], "BA", "agrees", []),
    "STARVED": (["Q"], "A", "differs", [("share", "UNKNOWN")]),
    "SWAPPED": (["Q", "R"], "BA", "agrees", []),
    "SHARING": (["LOG", "Q"], "AB", "agrees", []),
    "LIMITED": (["Q"], "B", "cannot tell", []),
    "STOPPED": (["Q"], "AB", None, [("eliminated route", "STATUS_KNOWN_LATE")]),
    "STANDBY": (["PRIO"], "B", None, [("eliminated route", "UNKNOWN")]),
    "BOUND": (["Q"], "B", "too few to tell", []),
    "MOVED": (["Q"], "A" * 599 + "B", "too few to tell", [("moved handle", "BINDING")]),
    "FAR": (["IN"], "G", "agrees", []),
    "FAR.OFF": (["IN.OFF"], "H", "differs", [("share", "UNKNOWN")]),
    "FAR.STRAY": (["IN.PRIO"], "J", None, [("unknown route", "UNKNOWN")]),
}


@pytest.fixture(scope="module")
def lake(spark, tmp_path_factory):
    free = {"defbind": "NOTFIXED"}
    rows = [sender("STOPPED", "B", "STOPPED"), queue("A", "LOG", "K", **free)]
    for x in (*"ABCGHJ", *CASES):
        rows += [qmgr(x, clwlmruc=1 if x == "LIMITED" else 99), rcvr(x)]
    rows += [queue(x, y, "K", **free) for x in "AB" for y in "QR"]
    rows += [queue(x, "S", "K", **free) for x in "AC"]
    rows += [queue(x, "PRIO", "K", clwlprty=y, **free) for y, x in enumerate("BA")]
    rows += [alias(*x, cluster="K", **free) for x in (("G", "IN", "Q"), ("H", "IN.OFF", "S"))]
    rows.append(alias("J", "IN.PRIO", "PRIO", cluster="K", **free))
    puts, records = [], []
    for name, (queues, hosts, *_) in CASES.items():
        handle = {"bind": "ON_OPEN", "open_id": 1} if name in ("BOUND", "MOVED") else {}
        for put, to, host in zip(messages(1200, name, "", **handle), cycle(queues), cycle(hosts)):
            put.update(object_name=to, message_id=name.encode() + put["message_id"])
            puts.append(put)
            records.append(put | {"dest_qmgr": host})
            if host in "GHJ":
                end = "AB"[put["put_seq"] % 2] if host != "H" else "A"
                records.append(put | {"qmgr": host, "put_seq": None, "dest_qmgr": end})
    lake = routed_lake(spark, tmp_path_factory.mktemp("proved"), tables(*rows), puts)
    assert main(["route", "--hops", "4", "--lake", mark_checked(lake).root, "--quiet"]) == 0
    put_rows(lake, "observed_routes", records)
    return lake


@pytest.fixture(scope="module")
def found(lake):
    return conform(lake, ALL_RECORDS)


@pytest.mark.parametrize("name", CASES)
def test_only_what_no_history_explains_is_a_difference(found, name):
    verdict, differences = CASES[name][2:]
    assert {x["verdict"] for x in found.shares if x["qmgr"] == name} == {verdict} - {None}
    assert [(x.kind, x.cause) for x in found.differences if x.qmgr == name] == differences


def test_a_handle_is_one_choice(found):
    assert [x["choices"] for x in found.shares if x["qmgr"] == "BOUND"] == [1]
    assert [(x.messages, x.put_seq) for x in found.differences if x.qmgr == "MOVED"] == [(2, 600)]


def test_a_selected_queue_is_still_compared_with_those_on_its_channels(lake):
    found = conform(lake, RecordFilter("R", "SWAPPED"))
    assert (found.compared, found.agree, found.verdict) == (600, 0, "agrees")
