"""Why the messages of an outage took no other route."""

import pytest
from support.estates.outage_estate import Capture, load, put

import clwl_spark as cw

pytestmark = pytest.mark.core


def shared(name, attributes=""):
    return f"DEFINE QLOCAL({name}) CLUSTER(BANK) DEFBIND(NOTFIXED) {attributes}\n"


QUEUES = {
    "EAST": shared("SOLE") + shared("RANKED", "CLWLRANK(1)") + shared("PAIR"),
    "NORTH": shared("RANKED") + shared("PAIR"),
    "WEST": shared("RANKED", "CLWLRANK(1) PUT(DISABLED)"),
    "GATE": "DEFINE QALIAS(FRONT.RANKED) TARGET(RANKED) CLUSTER(FRONT) DEFBIND(NOTFIXED)\n",
}


@pytest.fixture(scope="module")
def lake(spark, tmp_path_factory):
    folder = tmp_path_factory.mktemp("other-routes")
    events = [
        (10, "BANK.EAST", "RETRYING"),
        (10, "BANK.NORTH", "STOPPED"),
        (10, "SHOP.GATE", "RETRYING"),
    ]
    puts = [
        *(put(minute, "GATE", "FIXED", open_id=1) for minute in (1, 11)),
        put(12, "GATE", "SOLE"),
        put(13, "GATE", "RANKED"),
        put(14, "DESK", "FRONT.RANKED"),
        put(15, "GATE", "PAIR"),
        put(16, "GATE", "LOANS", "EAST"),
        put(17, "SHOP", "ORDERS"),
    ]
    with cw.lake(folder / "lake", spark=spark) as opened:
        Capture(0, more=QUEUES).ingest(opened, folder)
        load(opened, folder, puts, events)
        opened.route(hops=8)
        yield opened


@pytest.fixture(scope="module")
def reasons(lake):
    return {wait.object_name: wait.no_other_route for wait in lake.view("waits").collect()}


@pytest.mark.parametrize(
    ("queue", "facts"),
    [
        ("RANKED", ["CLWLRANK", "NORTH", "PUT(DISABLED)", "WEST"]),
        ("PAIR", ["STOPPED", "NORTH"]),
        ("FIXED", ["BIND_ON_OPEN", "EAST"]),
        ("SOLE", ["no other instance"]),
        ("LOANS", ["no other channel", "EAST"]),
        ("ORDERS", ["transmission queue GATE"]),
    ],
)
def test_a_wait_names_what_ruled_out_the_other_routes(reasons, queue, facts):
    assert [fact for fact in facts if fact not in reasons[queue]] == [], reasons[queue]


def test_a_forwarded_put_has_the_reason_of_a_put_on_the_gateway(reasons):
    assert reasons["FRONT.RANKED"] == reasons["RANKED"]


def test_an_outage_lists_its_most_common_reason_first(lake, reasons):
    outages = lake.ask("outages").set_index("outage")
    assert outages["no_other_route"]["EAST"].startswith(reasons["RANKED"])
