"""What moved an object's messages, what waits and what is bound: against counts by hand."""

import json
from collections import Counter
from dataclasses import replace
from datetime import timedelta

import pytest
from support.estates.small_worlds import (
    NOON,
    alias,
    at,
    message,
    proxy,
    qmgr,
    queue,
    rcvr,
    sender,
    snapshot,
    tables,
    topic,
)
from support.lakes.templates import lake_with
from support.lakes.waiting_worlds import SECOND, routed_lake
from support.random_cases.worlds import put_rows

import clwl_spark as cw
from clwl_spark.analyses.incident.evidence import PutFilter, down_channels
from clwl_spark.analyses.incident.incident import (
    IncidentQuestion,
    investigate_incident,
    recovery_steps,
)
from clwl_spark.analyses.incident.model import IncidentPut, IncidentWay
from clwl_spark.analyses.reallocate.events import ChannelEvent
from clwl_spark.analyses.reallocate.reallocate import reallocate
from clwl_spark.cli import main
from clwl_spark.errors import InputError, UsageError
from clwl_spark.planning.plans import RuleSet
from clwl_spark.snapshots.catalog import MissingSnapshotError
from clwl_spark.tables.timestamps import to_epoch_micros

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
    return routed_lake(spark, folder, tables(*rows), list(puts()), SECOND)


def study(lake, until=None, **puts):
    return investigate_incident(
        lake,
        IncidentQuestion(PutFilter("ORDERS", **puts), to_epoch_micros(SINCE), until),
        RuleSet(SECOND),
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


def test_who_waited_is_told_after_a_later_reallocation_as_before_it(spark, tmp_path):
    there = (qmgr("APP1"), rcvr("APP1"), rcvr("SRV1"), queue("SRV1", "SOLE", "K"))
    rows = [snapshot("S1", 0), *at("S1", *there, sender("APP1", "SRV1", "RUNNING"))]
    rows += [snapshot("S2", 1), *at("S2", *there, sender("APP1", "SRV1", "RETRYING"))]
    put = message("APP1", "SOLE", put_time=SINCE + timedelta(minutes=1))
    lake = routed_lake(spark, tmp_path, tables(*rows), [put], SECOND)
    question = IncidentQuestion(
        PutFilter("SOLE"),
        to_epoch_micros(SINCE),
        until=to_epoch_micros(SINCE + timedelta(minutes=10)),
    )
    before = investigate_incident(lake, question, RuleSet(SECOND)).waiting
    later = ChannelEvent(
        "APP1", "TO.SRV1", "RETRYING", to_epoch_micros(SINCE + timedelta(minutes=20))
    )
    (summary,) = reallocate(lake, [later], RuleSet(SECOND)).events
    assert summary.counts["still_favoured"] == 1
    assert investigate_incident(lake, question, RuleSet(SECOND)).waiting == before
    assert [(x.channel, x.messages) for x in before] == [("TO.SRV1", 1)]


def test_it_says_what_to_do(lake, found):
    first, second, third = found.advice
    assert first.startswith("on APP1: DISPLAY CHSTATUS(TO.SRV1)")
    assert f"clwl reallocate --lake {lake.root} --qmgr APP1 --channel TO.SRV1" in second
    assert third.startswith("close and reopen ORDERS in the applications on APP1")


THERE = (qmgr("APP1"), *(rcvr(x) for x in ("APP1", "SRV1", "SRV2")))


def changed_world(spark, tmp_path, before, after, name, **put):
    """What an incident of `name` says, to which APP1 puts twice before a change and after it."""
    rows = [snapshot("S1", 0), snapshot("S2", 1), *at("S1", *THERE, *before)]
    rows += at("S2", *THERE, *after)
    minutes = enumerate((10, 20, 70, 80), start=1)
    puts = [
        message("APP1", name, n, put_time=NOON + timedelta(minutes=at), **put) for n, at in minutes
    ]
    lake = routed_lake(spark, tmp_path, tables(*rows), puts, SECOND)
    return investigate_incident(
        lake, IncidentQuestion(PutFilter(name), to_epoch_micros(SINCE)), RuleSet(SECOND)
    )


def told(found):
    """(table, queue manager, name, kind of change) of an incident's changes."""
    name = {"topics": "topic", "subscriptions": "sub_name", "queues": "queue"}
    return {
        (x["table"], x["key"]["qmgr"], x["key"][name[x["table"]]], x["change"])
        for x in found.changes
    }


def test_of_a_topic_its_definitions_are_told_and_mended(spark, tmp_path):
    hosts = [topic(x, "NEWS", "/news", clroute="TOPICHOST") for x in ("SRV1", "SRV2")]
    disabled = topic("SRV1", "NEWS", "/news", clroute="TOPICHOST", pub_enabled=False)
    other = topic("SRV2", "OTHER", "/other", clroute="TOPICHOST")
    found = changed_world(
        spark, tmp_path, [*hosts, other], [disabled, hosts[1]], "/news/a", object_type="TOPIC"
    )
    (lost,) = (way for put in found.puts for way in put.ways if way.is_lost)
    assert lost.dest_qmgr == "SRV1"
    assert told(found) == {("topics", "SRV1", "NEWS", "CHANGED")}
    assert list(found.advice) == ["on SRV1: ALTER TOPIC(NEWS) PUB(ENABLED)"]


def test_of_a_direct_topic_the_subscriptions_that_match_are_told(spark, tmp_path):
    news = topic("SRV1", "NEWS", "/news", clroute="DIRECT")
    proxies = [proxy("APP1", string, x) for x in ("SRV1", "SRV2") for string in ("/news/#", "/x")]
    found = changed_world(
        spark, tmp_path, [news, *proxies], [news, *proxies[:2]], "/news/a", object_type="TOPIC"
    )
    (lost,) = (way for put in found.puts for way in put.ways if way.is_lost)
    assert lost.dest_qmgr == "SRV2"
    assert told(found) == {("subscriptions", "APP1", "SRV2 /news/#", "REMOVED")}
    assert found.other_changes > 0


def test_publications_that_stay_by_their_scope_are_all_of_them(spark, tmp_path):
    news, at_home = (topic("SRV1", "NEWS", "/news", pub_scope=x) for x in ("ALL", "QMGR"))
    asked = proxy("APP1", "/news/#", "SRV1")
    found = changed_world(
        spark, tmp_path, [news, asked], [at_home, asked], "/news/a", object_type="TOPIC"
    )
    lost, stays = found.puts[0].ways
    assert (lost.dest_qmgr, lost.verdict_after) == ("SRV1", "messages now stay on APP1")
    assert (stays.dest_qmgr, stays.channel) == ("APP1", "")
    assert (stays.expected_before, stays.expected_after) == (0, 1)
    assert told(found) == {("topics", "SRV1", "NEWS", "CHANGED")}


def test_a_way_that_an_alias_leads_to_no_more_is_not_said_to_be_undefined(spark, tmp_path):
    first, then = (alias("APP1", "IN", x) for x in ("ORDERS", "OTHER"))
    hosts = [queue("SRV1", "ORDERS", "K"), queue("SRV2", "OTHER", "K")]
    found = changed_world(spark, tmp_path, [first, *hosts], [then, *hosts], "IN")
    ways = {x.dest_qmgr: x for x in found.puts[0].ways}
    assert ways["SRV1"].verdict_after == "the name now resolves to OTHER"
    assert ways["SRV2"].verdict_before == "the name used to resolve to ORDERS"


def test_a_local_instance_that_a_rule_takes_away_is_a_lost_way(spark, tmp_path):
    here, there = (queue(x, "OUT", "K") for x in ("APP1", "SRV1"))
    disabled = queue("APP1", "OUT", "K", put_enabled=False)
    found = changed_world(spark, tmp_path, [here, there], [disabled, there], "OUT")
    (lost,) = (way for put in found.puts for way in put.ways if way.is_lost)
    assert (lost.dest_qmgr, lost.channel, lost.verdict_after) == (
        "APP1",
        "",
        "rule 5: PUT(DISABLED)",
    )
    assert list(found.advice) == ["on APP1: ALTER QLOCAL(OUT) PUT(ENABLED)"]


def test_what_an_alias_leads_to_is_on_the_way(spark, tmp_path):
    own = alias("APP1", "IN", "ORDERS")
    hosts = [queue(x, "ORDERS", "K", defbind="NOTFIXED") for x in ("SRV1", "SRV2")]
    disabled = queue("SRV1", "ORDERS", "K", defbind="NOTFIXED", put_enabled=False)
    found = changed_world(
        spark, tmp_path, [own, *hosts, queue("SRV1", "X", "K")], [own, disabled, hosts[1]], "IN"
    )
    assert told(found) == {("queues", "SRV1", "ORDERS", "CHANGED")}
    assert list(found.advice) == ["on SRV1: ALTER QLOCAL(ORDERS) PUT(ENABLED)"]


@pytest.mark.parametrize(
    ("disabled", "put", "command"),
    [
        (queue("SRV1", "shared", "K", qtype="QALIAS", target="Q"), {}, "QALIAS('shared')"),
        (
            queue("SRV1", "shared", "K", qtype="QREMOTE", rname="Q", rqmname="APP1"),
            {},
            "QREMOTE('shared')",
        ),
        (
            queue("SRV1", "ANY.QM", "K", qtype="QREMOTE", rname="", rqmname="SRV1"),
            {"object_qmgr": "ANY.QM"},
            "QREMOTE(ANY.QM)",
        ),
    ],
)
def test_puts_are_enabled_by_the_command_for_the_objects_type(
    spark, tmp_path, disabled, put, command
):
    table, row = disabled
    name = row["queue"]
    other = queue("SRV2", name, "K", defbind="NOTFIXED")
    if put:
        other = queue("SRV2", name, "K", qtype="QREMOTE", rname="", rqmname="SRV2")
    local = [queue(x, "Q") for x in ("SRV1", "SRV2")]
    asked = "Q" if put else name
    found = changed_world(
        spark, tmp_path, [*local, disabled, other],
        [*local, (table, {**row, "put_enabled": False}), other], asked, **put,
    )  # fmt: skip
    assert list(found.advice) == [f"on SRV1: ALTER {command} PUT(ENABLED)"]


def test_one_queue_manager_alone_and_one_that_never_put(lake):
    assert [x.qmgr for x in study(lake, qmgr="APP2").puts] == ["APP2"]
    (put,) = study(lake, qmgr="SRV1").puts
    assert (put.qmgr, put.ways[0].messages_before) == ("SRV1", 0)
    assert put.ways[0].dest_qmgr == "SRV1"


def test_only_what_is_put_to_objects_of_a_type(lake, found):
    assert study(lake, object_type="QUEUE").puts == found.puts
    (put,) = study(lake, qmgr="APP1", object_type="TOPIC").puts
    assert put.object_type == "TOPIC"
    assert not any(x.messages_before or x.messages_after for x in put.ways)


def test_channels_of_one_name_have_their_backlogs_together(spark, tmp_path):
    lake = lake_with(spark, tmp_path, ["channel_status"])
    rows = [sender("APP1", x, "RUNNING", "TO.K", backlog=y) for x, y in (("A", None), ("B", 5))]
    rows += [sender("APP1", x, y, "TO.L") for x, y in (("A", "RETRYING"), ("B", "RUNNING"))]
    rows += [sender("APP1", x, y, "TO.M") for x, y in (("A", "STOPPED"), ("B", "PAUSED"))]
    put_rows(lake, "channel_status", [{**x, "snapshot_id": "S1"} for _, x in rows])
    found = down_channels(lake, "S1", [("APP1", "TO.K"), ("APP1", "TO.L")])
    assert found == {("APP1", "TO.K"): ("RUNNING", 5)}
    assert down_channels(lake, "S1", [("APP1", "TO.M")]) == {("APP1", "TO.M"): ("PAUSED", 0)}


def test_a_time_without_a_change_has_nothing_to_tell(lake):
    later = to_epoch_micros(SINCE + timedelta(minutes=10))
    found = investigate_incident(
        lake, IncidentQuestion(PutFilter("ORDERS"), later), RuleSet(SECOND)
    )
    assert (found.before, found.after, found.between, found.changes) == ("S2", "S2", [], [])
    assert not any(way.is_lost for put in found.puts for way in put.ways)


def test_the_command_tells_it(lake, capsys):
    words = ["incident", "--lake", lake.root, "--object", "ORDERS", "--since", AT]
    assert main([*words, "--json"]) == 0
    document = json.loads(capsys.readouterr().out)
    assert document["puts"][0]["object_name"] == "ORDERS"
    assert main(words) == 0
    shown = " ".join(capsys.readouterr().out.split())
    assert f"ORDERS since {AT}: 1 route was lost" in shown
    assert "snapshot S1, then S2, up to 2024-05-06T13:59:30Z" in shown
    assert "What to do 1. on APP1: DISPLAY CHSTATUS(TO.SRV1)" in shown


def test_what_cannot_be_studied_is_refused(lake):
    with pytest.raises(InputError, match="no message to NOBODY was routed"):
        investigate_incident(
            lake, IncidentQuestion(PutFilter("NOBODY"), to_epoch_micros(SINCE)), RuleSet(SECOND)
        )
    with pytest.raises(UsageError, match="--until must be later than --since"):
        study(lake, until=to_epoch_micros(SINCE))
    with pytest.raises(MissingSnapshotError, match="no snapshot covers the time before"):
        investigate_incident(
            lake, IncidentQuestion(PutFilter("ORDERS"), to_epoch_micros(NOON)), RuleSet(SECOND)
        )


def test_the_last_of_many_queue_managers_is_looked_at_too(spark, tmp_path):
    names = [f"APP{n:02}" for n in range(45)]
    there = [*(rcvr(x) for x in (*names, "SRV1")), queue("SRV1", "ORDERS", "K")]
    rows = [snapshot("S1", 0), snapshot("S2", 1), *at("S1", *there)]
    rows += at("S2", *there, *(sender(x, "SRV1", "RETRYING") for x in names))
    puts = [message(x, "ORDERS", put_time=SINCE + timedelta(minutes=1)) for x in names]
    found = study(routed_lake(spark, tmp_path, tables(*rows), puts, SECOND))
    assert [x.qmgr for x in found.puts] == names
    assert [(x.qmgr, x.of_object) for x in found.waiting] == [(x, 1) for x in names]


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


def test_what_is_put_by_an_alias_is_counted_also_where_it_fails(spark, tmp_path):
    there = (*THERE, alias("APP1", "IN", "ORDERS"))
    rows = [snapshot("S1", 0), *at("S1", *there, queue("SRV1", "ORDERS", "K"))]
    rows += [snapshot("S2", 1), *at("S2", *there, queue("SRV1", "ORDERS", "K", put_enabled=False))]
    puts = [message("APP1", "IN", n, put_time=NOON + timedelta(minutes=25 * n)) for n in (2, 3, 4)]
    found = study(routed_lake(spark, tmp_path, tables(*rows), puts, SECOND))
    counted = {x.dest_qmgr: (x.messages_before, x.messages_after) for x in found.puts[0].ways}
    assert counted == {"SRV1": (1, 0), "": (0, 2)}
    assert found.until == "2024-05-06T13:40:00Z"


def test_what_came_by_a_cluster_channel_is_expected_to_stay(spark, tmp_path):
    hosts = [queue(x, "ORDERS", "K", clwluseq="ANY") for x in ("APP1", "SRV1")]
    (put,) = changed_world(spark, tmp_path, hosts, hosts, "ORDERS", via="CLUSTER").puts
    assert (put.via, put.ways) == ("CLUSTER", [IncidentWay("APP1", "", 1.0, 1.0, 0, 2)])


def test_puts_that_fail_are_told_first_and_with_their_reason(spark, tmp_path, capsys):
    shut = [queue("APP1", "ORDERS", put_enabled=False)]
    (put,) = changed_world(spark, tmp_path, shut, shut, "ORDERS").puts
    assert put.ways == [IncidentWay("", "", 1.0, 1.0, 0, 2)]
    assert main(["incident", "--lake", str(tmp_path), "--object", "ORDERS", "--since", AT]) == 0
    said = " ".join(capsys.readouterr().out.split())
    assert f"{AT}: puts fail with 2051" in said
    assert said.startswith("HARM: messages from APP1 to ORDERS are refused on APP1 with 2051")


def test_each_channel_that_is_down_has_its_own_backlog_or_moment(spark, tmp_path):
    senders = {"APP1": {"backlog": 1}, "APP2": {"backlog": 3}, "APP3": {}}
    there = [*(rcvr(x) for x in (*senders, "SRV1")), queue("SRV1", "ORDERS", "K")]
    down = [sender(x, "SRV1", "RETRYING", **said) for x, said in senders.items()]
    rows = [snapshot("S1", 0), snapshot("S2", 1), *at("S1", *there), *at("S2", *there, *down)]
    moments = [SINCE + timedelta(minutes=n) for n in (-2, -1, 1, 2)]
    puts = [message(x, "ORDERS", put_time=y) for x in senders for y in moments]
    found = study(routed_lake(spark, tmp_path, tables(*rows), puts, SECOND))
    assert [(x.qmgr, x.messages) for x in found.waiting] == [("APP2", 3), ("APP3", 2), ("APP1", 1)]


def gateway_lake(spark, folder, *, status=True, **changed):
    """APP1 reaches WORK on SRV1 through an alias on GATE. WORK changes at 13:00."""
    there = [qmgr("GATE", deadq="DEAD"), *(rcvr(x) for x in ("APP1", "GATE", "SRV1"))]
    there.append(alias("GATE", "IN", "WORK", cluster="K", defbind="OPEN"))
    if status:
        there += [sender("APP1", "GATE", "RUNNING"), sender("GATE", "SRV1", "RUNNING")]
    rows = [snapshot("S1", 0), *at("S1", *there, queue("SRV1", "WORK", "K"))]
    rows += [snapshot("S2", 1), *at("S2", *there, queue("SRV1", "WORK", "K", **changed))]
    put = message("APP1", "IN", put_time=SINCE + timedelta(minutes=5), bind="NOT_FIXED")
    return cw.lake(routed_lake(spark, folder, tables(*rows), [put], SECOND).root)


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


def test_a_remedy_that_does_not_restore_its_route_is_reported(spark, tmp_path):
    there = [rcvr("APP1"), rcvr("SRV1"), rcvr("SRV2"), queue("SRV2", "ORDERS", "K")]
    broken = [queue("SRV1", "ORDERS", "K", put_enabled=False), sender("APP1", "SRV1", "STOPPED")]
    rows = [snapshot("S1", 0), *at("S1", *there, queue("SRV1", "ORDERS", "K"))]
    rows += [snapshot("S2", 1), *at("S2", *there, *broken)]
    put = message("APP1", "ORDERS", put_time=SINCE + timedelta(minutes=5))
    (warning,) = study(routed_lake(spark, tmp_path, tables(*rows), [put], SECOND)).warnings
    assert "SRV1" in warning


def test_the_channel_that_bound_messages_wait_for_is_the_cause(lake):
    found = cw.lake(lake.root).incident("ORDERS", since=AT)
    assert (found.verdict, found.to_json()["causes"][0]["object"]) == ("harm", "TO.SRV1")
