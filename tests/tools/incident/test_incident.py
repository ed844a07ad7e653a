"""What moved an object's messages, what waits and what is bound: against counts by hand."""

from collections import Counter
from dataclasses import replace
from datetime import timedelta

import pytest
from support.estates.small_worlds import (
    NOON,
    alias,
    at,
    message,
    qmgr,
    queue,
    rcvr,
    sender,
    snapshot,
    tables,
)
from support.lakes.waiting_worlds import NEWEST, routed_lake

import clwl_spark as cw
from clwl_spark.errors import InputError, UsageError
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.snapshots.catalog import MissingSnapshotError
from clwl_spark.tables.timestamps import to_epoch_micros
from clwl_spark.tools.incident.evidence import PutFilter
from clwl_spark.tools.incident.incident import (
    IncidentQuestion,
    investigate_incident,
    recovery_steps,
)
from clwl_spark.tools.incident.model import IncidentPut, IncidentWay

pytestmark = [pytest.mark.full, pytest.mark.slow]

SINCE = NOON + timedelta(hours=1)
AT = "2024-05-06T13:00:00Z"


def puts():
    """A message a minute on each of two queue managers, for two hours, every third one bound."""
    for number in range(120):
        put_time = NOON + timedelta(minutes=number, seconds=30)
        for name in ("APP1", "APP2"):
            bound = {"bind": "ON_OPEN", "open_id": number % 4} if number % 3 == 0 else {}
            yield message(name, "ORDERS", number + 1, put_time=put_time, **bound)


@pytest.fixture(scope="module")
def lake(spark, tmp_path_factory):
    """From 13:00 on APP1's channel to SRV1 tries again and again; SRV2 gets another weight."""
    own = [qmgr("APP1"), qmgr("APP2"), *(rcvr(x) for x in ("APP1", "APP2", "SRV1"))]
    hosts = [queue(x, "ORDERS", "K", defbind="NOTFIXED") for x in ("SRV1", "SRV2")]
    elsewhere = queue("SRV1", "OTHER", "K")
    rows = [snapshot("S1", 0), snapshot("S2", 1)]
    rows += at("S1", *own, *hosts, rcvr("SRV2"), sender("APP1", "SRV1", "RUNNING"))
    rows += at(
        "S2", *own, *hosts, elsewhere, rcvr("SRV2", clwlwght=40), sender("APP1", "SRV1", "RETRYING")
    )
    folder = tmp_path_factory.mktemp("incident")
    return routed_lake(spark, folder, tables(*rows), list(puts()))


def study(lake, until=None, **puts):
    return investigate_incident(
        lake,
        IncidentQuestion(PutFilter("ORDERS", **puts), to_epoch_micros(SINCE), until),
        RuleSet(NEWEST),
    )


@pytest.fixture(scope="module")
def found(lake):
    return study(lake)


def by_hand(lake):
    """(qmgr, dest_qmgr, since) -> messages, and bound ones."""
    counts, bound = Counter(), Counter()
    for row in lake.read("outcomes").collect():
        after = row.put_seq > 60
        counts[row.qmgr, row.dest_qmgr, after] += 1
        bound[row.qmgr, row.dest_qmgr, after] += row.bound
    return counts, bound


def test_shares_counts_and_the_rule_that_moved_them(lake, found):
    counts, _ = by_hand(lake)
    assert (found.before, found.after, found.between) == ("S1", "S2", ["S2"])
    assert {x.qmgr for x in found.puts} == {"APP1", "APP2"}
    for put in found.puts:
        for way in put.ways:
            seen = [counts[put.qmgr, way.dest_qmgr, after] for after in (False, True)]
            assert [way.messages_before, way.messages_after] == seen
    (app1,) = (x for x in found.puts if x.qmgr == "APP1")
    lost, kept = app1.ways
    assert (lost.dest_qmgr, lost.channel, lost.is_lost) == ("SRV1", "TO.SRV1", True)
    assert (lost.expected_before, lost.expected_after) == (0.5, 0.0)
    assert lost.verdict_after == "rule 8: channel RETRYING, while TO.SRV2 is INACTIVE"
    assert (kept.expected_before, kept.expected_after, kept.is_lost) == (0.5, 1.0, False)
    (app2,) = (x for x in found.puts if x.qmgr == "APP2")
    assert not any(way.is_lost for way in app2.ways)
    assert [round(x.expected_after, 2) for x in app2.ways] == [0.56, 0.44]


def test_changes_on_its_ways_alone_are_listed(found):
    told = {(x["table"], x["attribute"], x["old"], x["new"]) for x in found.changes}
    assert ("channel_status", "status", "RUNNING", "RETRYING") in told
    assert ("cluster_channels", "clwlwght", None, 40) in told
    assert not any(x["key"].get("queue") == "OTHER" for x in found.changes)
    assert found.other_changes > 0


def test_what_is_bound_waits(lake, found):
    _, bound = by_hand(lake)
    (stuck,) = found.bound
    assert (stuck.qmgr, stuck.dest_qmgr) == ("APP1", "SRV1")
    assert stuck.messages == bound["APP1", "SRV1", True] > 0
    (waits,) = found.waiting
    assert (waits.qmgr, waits.channel, waits.status) == ("APP1", "TO.SRV1", "RETRYING")
    assert waits.messages == waits.of_object == stuck.messages


def test_it_says_what_to_do(lake, found):
    undo, first, second, third = found.advice
    assert undo == "on SRV2: ALTER CHANNEL(TO.SRV2) CHLTYPE(CLUSRCVR) CLWLWGHT(50)"
    assert first.startswith("on APP1: DISPLAY CHSTATUS(TO.SRV1)")
    assert f"clwl reallocate --lake {lake.root} --qmgr APP1 --channel TO.SRV1" in second
    assert third.startswith("close and reopen ORDERS in the applications on APP1")


def told(found):
    """(table, queue manager, name, kind of change) of an incident's changes."""
    name = {"topics": "topic", "subscriptions": "sub_name", "queues": "queue"}
    return {
        (x["table"], x["key"]["qmgr"], x["key"][name[x["table"]]], x["change"])
        for x in found.changes
    }


def test_what_cannot_be_studied_is_refused(lake):
    with pytest.raises(InputError, match="no message to NOBODY was routed"):
        investigate_incident(
            lake, IncidentQuestion(PutFilter("NOBODY"), to_epoch_micros(SINCE)), RuleSet(NEWEST)
        )
    with pytest.raises(UsageError, match="--until must be later than --since"):
        study(lake, until=to_epoch_micros(SINCE))
    with pytest.raises(MissingSnapshotError, match="no snapshot covers the time before"):
        investigate_incident(
            lake, IncidentQuestion(PutFilter("ORDERS"), to_epoch_micros(NOON)), RuleSet(NEWEST)
        )


@pytest.mark.quick
def test_of_many_remedies_the_first_are_told_and_how_many_there_are():
    way = IncidentWay("SRV1", "TO.SRV1", 1.0, 0.0, 1, 0, "", "rule 8", "")
    lost = [
        IncidentPut(
            f"APP{n}", "QUEUE", "ORDERS", "", 0, 0, [replace(way, remedy=f"start on APP{n}")]
        )
        for n in range(45)
    ]
    assert recovery_steps("lake", lost, [], [], 0)[19:] == [
        "start on APP19",
        "and 25 more: --json lists the fix for each route",
    ]


def gateway_lake(spark, folder, *, status=True, **changed):
    """APP1 reaches WORK on SRV1 through an alias on GATE. WORK changes at 13:00."""
    there = [qmgr("GATE", deadq="DEAD"), *(rcvr(x) for x in ("APP1", "GATE", "SRV1"))]
    there.append(alias("GATE", "IN", "WORK", cluster="K", defbind="OPEN"))
    if status:
        there += [sender("APP1", "GATE", "RUNNING"), sender("GATE", "SRV1", "RUNNING")]
    rows = [snapshot("S1", 0), *at("S1", *there, queue("SRV1", "WORK", "K"))]
    rows += [snapshot("S2", 1), *at("S2", *there, queue("SRV1", "WORK", "K", **changed))]
    put = message("APP1", "IN", put_time=SINCE + timedelta(minutes=5), bind="NOT_FIXED")
    return cw.lake(routed_lake(spark, folder, tables(*rows), [put]).root)


def test_harm_behind_a_gateway_is_found_by_either_name_and_its_fix_works(spark, tmp_path):
    lake = gateway_lake(spark, tmp_path, put_enabled=False)
    for name in ("IN", "WORK"):
        found = lake.incident(name, since=AT).to_json()
        assert (found["verdict"], found["fix_check"]["verdict"]) == ("harm", "ok")
        assert found["dispositions"] == [{"disposition": "dead_lettered", "messages": 1}]
        assert [(x["qmgr"], x["object"]) for x in found["causes"]] == [("SRV1", "WORK")]
        assert [x["attribute"] for x in found["changes"]] == ["put_enabled"]
    later = lake.incident("IN", since="2024-05-06T13:01:00Z").to_json()
    assert (later["verdict"], later["new_harm"], len(later["old_problems"])) == ("harm", [], 1)


@pytest.mark.parametrize(("status", "verdict"), [(True, "ok"), (False, "unknown")])
def test_health_is_known_only_with_channel_status(spark, tmp_path, status, verdict):
    found = gateway_lake(spark, tmp_path, status=status).incident("IN", since=AT).to_json()
    assert (found["verdict"], found["causes"], found["advice"]) == (verdict, [], [])


def test_the_channel_that_bound_messages_wait_for_is_the_cause(lake):
    found = cw.lake(lake.root).incident("ORDERS", since=AT)
    assert (found.verdict, found.to_json()["causes"][0]["object"]) == ("harm", "TO.SRV1")
