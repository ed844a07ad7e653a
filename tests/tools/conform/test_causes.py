"""When a weight is named, what released programs read, and names that grow with the traffic."""

from datetime import timedelta

import pytest
from support.estates.orders_worlds import HOSTS, ways, world
from support.estates.small_worlds import NOON, message, messages, qmgr, rcvr, tables
from support.lakes.waiting_worlds import routed_lake
from support.random_cases.worlds import put_rows
from support.reference.router import Reference

from clwl_spark.tools.conform import names
from clwl_spark.tools.conform.conform import conform
from clwl_spark.tools.conform.match import ALL_RECORDS, RecordFilter

pytestmark = [pytest.mark.full, pytest.mark.slow]

CAUSES = {
    "APP1": {"WEIGHT"},
    "UNCOUNTED": {"WEIGHT", "OTHER_PUTTERS"},
    "UNTRACED": {"WEIGHT", "OTHER_PUTTERS"},
    "NO.OPTIONS": {"WEIGHT", "BINDING"},
    "OUTAGE": {"WEIGHT", "STATUS_KNOWN_LATE", "BINDING"},
}


@pytest.fixture(scope="module")
def lake(spark, tmp_path_factory):
    """SRV2 gets a sixth of each sender's messages instead of a third."""
    model, plain = world(), messages(900, "APP1", "ORDERS")
    for table, rows in tables(*(y for x in [*CAUSES][1:] for y in (qmgr(x), rcvr(x)))).items():
        model[table] += [x for x in rows if x not in model[table]]
    weighted = ways(world(weight={"SRV2": 20}), plain)
    outage = ways(world(), plain[:450]) + ways(world(status={"SRV2": "STOPPED"}), plain[450:])
    puts, records, counts = [], [], []
    for name in CAUSES:
        puts += messages(900, name, "ORDERS", bind=None if name == "NO.OPTIONS" else "NOT_FIXED")
        own = [x | {"qmgr": name} for x in (outage if name == "OUTAGE" else weighted)]
        records += own
        for host in HOSTS if name != "UNCOUNTED" else ():
            sent = 375 if name == "UNTRACED" else sum(x["dest_qmgr"] == host for x in own)
            counts.append(
                {"qmgr": name, "object_type": "CHANNEL", "object_name": f"TO.{host}"}
                | {"remote_qmgr": host, "messages": sent}
                | {"from_time": NOON, "to_time": NOON + timedelta(hours=1)}
            )
    lake = routed_lake(spark, tmp_path_factory.mktemp("causes"), model, puts)
    put_rows(lake, "observed_routes", records)
    put_rows(lake, "observed_counts", counts)
    return lake


@pytest.fixture(scope="module")
def found(lake):
    return conform(lake, ALL_RECORDS)


def test_a_weight_is_named_only_if_nothing_else_is_left(found):
    assert {x.qmgr: {*x.possible_causes} for x in found.differences} == CAUSES
    assert [x.qmgr for x in found.differences if "SRV1 50, SRV2 20, SRV3 50" in x.text] == ["APP1"]


def test_a_disagreement_has_its_cause_and_the_counters_before_it(found):
    assert len(found.first_disagreements) == len(CAUSES)
    for x in found.first_disagreements:
        assert x.cause == (min(CAUSES[x.qmgr]) if len(CAUSES[x.qmgr]) == 1 else "UNKNOWN")
        reference = Reference(world())
        reference.route(messages(x.put_seq - 1, "APP1", "ORDERS"))
        assert [y | {"qmgr": "APP1"} for y in x.history] == reference.balance_history()


def test_made_up_names_are_counted_together_and_still_checked(spark, tmp_path, monkeypatch):
    monkeypatch.setattr(names, "MAX_COUNTS", 10)
    puts = messages(3, "APP1", "ORDERS")
    puts += [message("APP1", f"AMQ.{x}", x, object_qmgr=HOSTS[x % 2]) for x in range(4, 44)]
    records = ways(world(), puts)
    records[-1] |= {"dest_qmgr": "SRV1", "channel": "TO.SRV1"}
    lake = routed_lake(spark, tmp_path, world(), puts)
    put_rows(lake, "observed_routes", records)
    found = conform(lake, ALL_RECORDS)
    counts = {x["object_name"]: x["compared"] for x in found.by_object}
    assert counts == {"ORDERS": 3, names.OTHER_NAMES: 40}
    assert [(x.put_seq, x.messages) for x in found.differences] == [(43, 1)]
    assert conform(lake, RecordFilter("AMQ.43")).differences[0].object_name == "AMQ.43"
