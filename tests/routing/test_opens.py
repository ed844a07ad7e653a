"""Handles that stay open while definitions change (SEMANTICS 6, P46)."""

import pytest

import clwl_spark as cw

pytestmark = pytest.mark.full

MEMBER = """* Queue manager name: {0}
ALTER QMGR DEADQ(DLQ) REPOS(TOWN)
DEFINE QLOCAL(DLQ)
DEFINE CHANNEL(TOWN.{0}) CHLTYPE(CLUSRCVR) CLUSTER(TOWN) CONNAME('{0}.example(1414)')
DEFINE CHANNEL(TOWN.{1}) CHLTYPE(CLUSSDR) CLUSTER(TOWN) CONNAME('{1}.example(1414)')
"""
SHARED = "CLUSTER(TOWN)"
DRAINED = f"{SHARED} PUT(DISABLED)"
ANY = "CLWLUSEQ(ANY)"
PUTS = "qmgr string, put_seq long, put_time string, object_name string, open_id long"
HUB, YARD, FAILS = (0, "HUB"), (0, "YARD"), (2051, None)
CASES = {
    # HUB's instance normally and during the change; the result for the old and for a new handle.
    "DRAINED": (SHARED, DRAINED, FAILS, YARD),
    "BALANCED": (f"{SHARED} {ANY}", f"{DRAINED} {ANY}", FAILS, YARD),
    "WITHDRAWN": (SHARED, "PUT(DISABLED)", FAILS, FAILS),
    "OUTRANKED": (f"{SHARED} CLWLRANK(1)", SHARED, HUB, YARD),
    "NOTFIXED": (f"{SHARED} DEFBIND(NOTFIXED)", f"{DRAINED} DEFBIND(NOTFIXED)", YARD, YARD),
}


def define(name, attributes):
    return f"DEFINE QLOCAL({name}) {attributes}\n"


def ingest(lake, folder, hour, hub, yard):
    file = folder / f"{hour}.mqsc"
    file.write_text(MEMBER.format("HUB", "YARD") + hub + MEMBER.format("YARD", "HUB") + yard)
    lake.ingest(file, snapshot=f"S{hour}", valid_from=f"2026-09-14T{hour}:00:00Z")


def puts(spark, hour, opens):
    rows = [("HUB", hour * 100 + at, f"2026-09-14T{hour}:30:00Z", *x) for at, x in enumerate(opens)]
    return spark.createDataFrame(rows, PUTS)


def results(outcomes):
    return [(x.reason, x.dest_qmgr) for x in outcomes.orderBy("put_seq").collect()]


@pytest.fixture(scope="module")
def lake(spark, tmp_path_factory):
    """Route one batch before the change, one during it and one after it is undone."""
    folder = tmp_path_factory.mktemp("opens")
    lake = cw.lake(folder / "lake", spark=spark)
    yard = "".join(define(x, f"{SHARED} CLWLRANK({int(x == 'OUTRANKED')})") for x in CASES)
    for hour, handles in ((10, [1]), (11, [1, 2]), (12, [1])):
        ingest(lake, folder, hour, "".join(define(x, y[hour % 2]) for x, y in CASES.items()), yard)
        lake.load_frame(puts(spark, hour, [(x, y) for x in CASES for y in handles]))
        lake.route(hops=2)
    return lake


@pytest.mark.parametrize("name", CASES)
def test_a_handle_stays_on_the_local_instance(lake, name):
    outcomes = lake.table("outcomes").where(f"object_name = '{name}'")
    assert results(outcomes) == [HUB, *CASES[name][2:], HUB]


def test_local_bindings_are_verified(lake):
    found = lake.verify_state()
    assert (len(found.differences), len(found.untold), found.bindings) == (0, 0, 7)


def test_a_refused_put_names_the_disabled_instance(lake):
    refused = lake.table("hops").where("reason = 2051").collect()
    assert {(x.disposition, x.cause) for x in refused} == {("refused", "LOCAL_QUEUE")}


@pytest.mark.slow
def test_a_bound_put_checks_the_transmission_queue_of_a_route_that_is_gone(spark, tmp_path):
    lake = cw.lake(tmp_path / "lake", spark=spark)
    xmitq, jobs = "USAGE(XMITQ) CLCHNAME(TOWN.YARD)", define("JOBS", SHARED)
    ingest(lake, tmp_path, 10, define("XQ", xmitq), jobs)
    ingest(lake, tmp_path, 11, define("XQ", f"{xmitq} PUT(DISABLED)") + jobs, define("JOBS", ""))
    rows = puts(spark, 10, [("JOBS", 1)]).union(puts(spark, 11, [("JOBS", 1), ("JOBS", 2)]))
    assert results(cw.route(rows, lake.topology(), hops=0)) == [YARD, FAILS, HUB]
    (refused,) = cw.route(rows, lake.topology(), hops=2).where("reason = 2051").collect()
    assert (refused.disposition, refused.cause) == ("refused", "CLUSTER_XMITQ")
