"""Outcomes of two sides compared, from rows written by hand."""

import pyarrow as pa

from clwl_spark.tools.shared.route_counts import ROUTES
from clwl_spark.tools.what_if.comparison import summarize_moves

PUT = {"qmgr": "ME", "object_type": "QUEUE", "object_name": "Q", "object_qmgr": "", "via": "LOCAL"}
FAILED = {"reason": 2085}


def to(qmgr, **more):
    return {"reason": 0, "dest_qmgr": qmgr, "channel": f"TO.{qmgr}", **more}


def compare(before, after):
    """Compare two lists of (route, count)."""
    usual = PUT | {"is_local": False, "waits": False, "is_first": True, "before": 0, "after": 0}
    sides = {"before": before, "after": after}
    rows = [usual | x | {side: n} for side, routes in sides.items() for x, n in routes]
    schema = pa.schema([*ROUTES, *((x, pa.int64()) for x in sides)])
    return summarize_moves(pa.Table.from_pylist(rows, schema), (), ())


def test_another_queue_is_elsewhere():
    assert compare(*([(to("A", dest_object=x), 3)] for x in ("OLD", "NEW"))).moved == 3


def test_what_goes_elsewhere_or_fails_is_moved():
    found = compare([(to("A"), 6), (to("B"), 4)], [(to("A"), 2), (to("B"), 5), (FAILED, 3)])
    assert (found.before, found.after, found.moved) == (10, 10, 4)
    assert (found.failed, found.waiting, found.stranded) == ((0, 3), (0, 0), [])
    assert [x["channel"] for x in found.busiest] == ["TO.A", "TO.B"]
    assert found.by_qmgr[0] == {"dest_qmgr": "A", "before": 6, "after": 2}


def test_own_puts_that_wait_are_stranded_and_not_moved_although_arrivals_stay_here():
    arrivals = to("ME", via="CLUSTER", channel=None, is_local=True), 2
    found = compare([(to("A"), 3), arrivals], [(to("A", waits=True), 3), arrivals])
    assert (found.waiting, found.moved) == ((0, 3), 0)
    assert found.stranded == [{**PUT, "before": 3, "after": 3}]


def test_a_delivery_counts_as_a_put_only_if_the_change_stops_it():
    later = {"qmgr": "A", "via": "CLUSTER", "is_first": False}
    before = [(to("A"), 5), (to("A", channel=None, is_local=True) | later, 5)]
    assert compare(before, before).before == 5
    found = compare(before, [before[0], (FAILED | later, 5)])
    assert (found.failed, found.moved) == ((0, 5), 5)
