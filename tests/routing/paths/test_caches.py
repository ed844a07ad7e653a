"""A cached cluster record is compared with its owner's definition."""

import pytest
from support.estates.small_estates import member, network_of, shown, write

import clwl_spark as cw
from clwl_spark.lakehouse.validate.findings import rule_failures
from clwl_spark.routing.paths.caches import stale_records
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.model import Put
from clwl_spark.snapshots.own_definitions import frame_with_own_definitions

pytestmark = pytest.mark.full

WORK = "DEFINE QLOCAL(WORK) CLUSTER(K) DEFBIND(NOTFIXED)"
TOPIC = "DEFINE TOPIC(T) TOPICSTR('t') CLUSTER(K)"
OTHERS = (member("QA"), member("QB", "ALTER QMGR REPOS(K)"))
OWNER = member("QC", WORK, TOPIC)
WITHDRAWN = member("QC", "DEFINE QLOCAL(WORK)")


def queue(values="", holder="QA"):
    return shown(holder, "QCLUSTER", f"QUEUE(WORK) TYPE(QCLUSTER) CLUSTER(K) CLUSQMGR(QC) {values}")


def channel(values, holder="QA"):
    names = "CLUSQMGR(QC) CHANNEL(K.QC) CLUSTER(K) DEFTYPE(CLUSSDRA)"
    return shown(holder, "CLUSQMGR", f"{names} {values}")


def topic(values, holder="QA"):
    return shown(holder, "TCLUSTER", f"TOPIC(T) TYPE(CLUSTER) CLUSTER(K) CLUSQMGR(QC) {values}")


def partly(values):
    return shown("QC", "QUEUE", f"QUEUE(WORK) TYPE(QLOCAL) {values}")


CASES = {
    "address": (OWNER, channel("CONNAME(dr(1414))"), "CONNAME"),
    "address spelled differently": (OWNER, channel("CONNAME(QC(1414))"), None),
    "weight": (OWNER, channel("CLWLWGHT(1)"), "CLWLWGHT(1)"),
    "suspension, which no script shows": (OWNER, channel("SUSPEND(YES)"), None),
    "withdrawn (IT21351)": (WITHDRAWN, queue(), "CLUSTER(K)"),
    "deleted": (member("QC"), queue(), "does not define"),
    "enabled again (IT32681)": (OWNER, queue("PUT(DISABLED)"), "PUT(DISABLED)"),
    "own cache (PI08793)": (member("QC", f"{WORK} CLWLPRTY(1)"), queue("CLWLPRTY(5)", "QC"), "(5)"),
    "repository": (member("QC", f"{WORK} PUT(ENABLED)"), queue("PUT(DISABLED)", "QB"), "of QB"),
    "repository, omitted by the owner": (OWNER, queue("PUT(DISABLED)", "QB"), "of QB"),
    "repository, partial owner": (partly("CLUSTER(K)"), queue("CLWLRANK(3)", "QB"), None),
    "not displayed by the cache": (member("QC", f"{WORK} CLWLRANK(3)"), queue(), None),
    "not displayed by the owner": (partly("CLUSTER(K)"), queue("CLWLRANK(3)"), None),
    "cluster not displayed": (partly("MAXDEPTH(5)"), queue(), None),
    "displayed by both": (partly("CLUSTER(K) CLWLRANK(0)"), queue("CLWLRANK(3)"), "CLWLRANK(3)"),
    "owner partly ingested": (shown("QC", "QMGR", "QMNAME(QC)"), queue("PUT(DISABLED)"), None),
    "topic string": (OWNER, topic("TOPICSTR(old)"), "TOPICSTR"),
    "topic": (OWNER, topic("TOPICSTR(t) PUB(ASPARENT) CLROUTE(DIRECT) SUBSCOPE(ASPARENT)"), None),
}


@pytest.mark.core
@pytest.mark.parametrize(("owner", "cache", "expected"), CASES.values(), ids=CASES)
def test_only_what_both_sides_show_is_compared(spark, owner, cache, expected):
    records = stale_records(network_of(spark, *OTHERS, owner, cache))
    texts = [x.text for own in records.values() for x in own]
    assert len(texts) == bool(expected)
    assert all(expected in x for x in texts)


@pytest.mark.parametrize("displayed", [(), (queue("", "QC"),)])
def test_the_owner_routes_by_its_definition_and_the_others_by_the_repository(spark, displayed):
    hosts = (member("QA"), member("QB", "ALTER QMGR REPOS(K)", WORK), OWNER)
    network = network_of(spark, *hosts, queue("PUT(DISABLED)", "QB"), *displayed)
    flows = Paths(network).flows([Put("QA", "WORK"), Put("QC", "WORK")])
    ends = {put.qmgr: {ending.qmgr for ending in flow.endings} for put, flow in flows.items()}
    assert ends == {"QA": {"QB"}, "QC": {"QC"}}

    large = frame_with_own_definitions("queues", network.snapshot.read("queues"))
    assert [row.put_enabled for row in large.where("observer = 'QC'").collect()] == [None]


@pytest.mark.slow
def test_the_owner_of_a_topic_publishes_by_its_definition(spark):
    network = network_of(spark, *OTHERS, OWNER, topic("TOPICSTR(t) PUB(DISABLED)", "QB"))
    flows = Paths(network).flows([Put(qmgr, "t", object_type="TOPIC") for qmgr in ("QA", "QC")])
    reasons = {put.qmgr: {end.reason for end in flow.endings} for put, flow in flows.items()}
    assert reasons == {"QA": {2051}, "QC": {0}}


@pytest.mark.slow
def test_the_owner_of_a_channel_ranks_it_by_its_definition(spark):
    hosts = (
        member("QA"),
        member("QB", "ALTER QMGR REPOS(K)", WORK),
        member("QC", f"{WORK} CLWLUSEQ(ANY)"),
    )
    network = network_of(spark, *hosts, channel("CLWLRANK(5)", "QB"))
    paths = Paths(network)
    for put, expected in ((Put("QA", "WORK"), {"QC"}), (Put("QC", "WORK"), {"QB", "QC"})):
        paths.flows([put])
        assert {route["dest_qmgr"] for route in paths.plans[put.request("S")].routes} == expected


@pytest.mark.slow
@pytest.mark.parametrize(("day", "is_newer"), [("01", False), ("03", True)])
def test_a_record_can_be_newer_than_the_owners_files(spark, day, is_newer):
    owner = partly("CLUSTER(K) PUT(ENABLED) ALTDATE(2026-01-02) ALTTIME(10.00.00)")
    cache = queue(f"PUT(DISABLED) ALTDATE(2026-01-{day}) ALTTIME(10.00.00)")
    (record,) = stale_records(network_of(spark, *OTHERS, owner, cache))["QA"]
    assert record.is_newer == is_newer


@pytest.mark.parametrize(
    ("owner", "cache", "value"),
    [
        (OWNER, channel("CONNAME(qc-dr(1414)) STATUS(RETRYING)"), "qc-dr"),
        (WITHDRAWN, queue(), "WORK on QC"),
        (OWNER, queue("PUT(DISABLED)"), "PUT(DISABLED)"),
    ],
    ids=["address", "withdrawn", "disabled"],
)
def test_the_holder_of_the_record_is_the_only_cause(tmp_path, owner, cache, value):
    found = cw.diagnose(
        write(tmp_path / "in", *OTHERS, owner, cache), qmgr="QA", object_name="WORK"
    )
    (cause,) = found.causes
    assert "cluster cache of QA" in cause["summary"]
    assert value in cause["summary"]


@pytest.mark.parametrize(
    ("other", "holders"),
    [
        (queue("PUT(ENABLED)"), ["QB"]),
        (queue("PUT(ENABLED)", "QC"), ["QB"]),
        (queue("", "QC"), ["QB"]),
        (queue("PUT(DISABLED)", "QC"), []),
    ],
    ids=["current cache", "owner denies", "owner silent", "owner confirms"],
)
def test_a_repository_is_not_the_standard_for_other_caches(spark, other, holders):
    network = network_of(spark, *OTHERS, OWNER, queue("PUT(DISABLED)", "QB"), other)
    assert [*stale_records(network)] == holders
    warnings = rule_failures(network.snapshot, ["stale-queue"], {})
    assert ["DISABLED" in x.summary for x in warnings] == [True] * len(holders)


@pytest.mark.parametrize("value", ["PUT(DISABLED)", "CLWLRANK(3)"])
def test_an_owner_is_not_blamed_for_a_value_that_only_a_repository_has(tmp_path, value):
    second = [member("QD", WORK), queue("", "QB").replace("QC)", "QD)")] * ("RANK" in value)
    found = cw.diagnose(write(tmp_path / "in", *OTHERS, OWNER, queue(value, "QB"), *second))
    assert [(x["kind"], x["qmgr"]) for x in found.causes] == [("stale-queue", "QB")], str(found)
