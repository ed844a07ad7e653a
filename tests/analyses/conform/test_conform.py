"""Records are matched, compared in what they tell, and explained: against small worlds by hand."""

import json
import sys
from dataclasses import replace
from datetime import timedelta
from types import ModuleType

import pytest
from pyspark.sql import functions as F
from support.estates.orders_worlds import HOSTS, TOLD, ways, world
from support.estates.small_worlds import (
    NOON,
    at,
    message,
    messages,
    proxy,
    qmgr,
    queue,
    snapshot,
    tables,
    topic,
)
from support.lakes.templates import lake_with
from support.lakes.waiting_worlds import SECOND, routed_lake
from support.random_cases.worlds import put_rows
from support.reference.router import Reference

from clwl_spark.analyses.conform import match, names
from clwl_spark.analyses.conform.causes import conformity_summary
from clwl_spark.analyses.conform.conform import conform
from clwl_spark.analyses.conform.match import RecordFilter, SkipReason
from clwl_spark.analyses.conform.prediction import predict
from clwl_spark.cli import main
from clwl_spark.errors import InputError
from clwl_spark.mq.vocabulary import NullOpenId
from clwl_spark.planning.plans import RuleSet
from clwl_spark.tables.timestamps import to_epoch_micros

pytestmark = [pytest.mark.full, pytest.mark.slow]


PUTS = messages(60, "APP1", "ORDERS")
"""Tests that record only the first of these share one routed lake."""


@pytest.fixture
def lake_of(spark, tmp_path):
    def made(model, puts, records, **others):
        lake = routed_lake(spark, tmp_path, model, puts, SECOND)
        put_rows(lake, "observed_routes", records)
        for name, rows in others.items():
            put_rows(lake, name, rows)
        return lake

    return made


def only(found):
    (one,) = found.first_disagreements
    return one


def test_records_are_matched_by_put_seq_or_message_id_and_told_apart_where_not(lake_of):
    puts = messages(8, "APP1", "ORDERS")
    puts[6]["message_id"] = puts[7]["message_id"] = b"same"
    records = ways(world(), puts)
    for record in records[2:]:
        record["put_seq"] = None
    nameless = {**records[0], "put_seq": None, "message_id": None}
    untold = {**records[1], "dest_qmgr": None, "channel": ""}
    unknown = {**records[2], "message_id": b"nobody's"}
    unrouted = message("APP1", "ORDERS", 99)
    lake = lake_of(world(), puts, [*records, nameless, untold, unknown])
    put_rows(lake, "messages", [unrouted])
    by_id = {**records[2], "message_id": unrouted["message_id"]}
    put_rows(lake, "observed_routes", [{**records[0], "put_seq": 99}, by_id])
    found = conform(lake, RecordFilter())
    assert (found.seen, found.compared, found.agree) == (13, 6, 6)
    assert {x["reason"]: x["n"] for x in found.not_compared} == {
        SkipReason.AMBIGUOUS.value: 2,
        SkipReason.NAMELESS.value: 1,
        SkipReason.UNTOLD.value: 1,
        SkipReason.NO_MESSAGE.value: 1,
        SkipReason.NO_OUTCOME.value: 2,
    }


@pytest.mark.parametrize("untold", ["put_seq", "message_id"])
def test_the_best_copy_is_looked_for_only_where_there_are_several(lake_of, monkeypatch, untold):
    puts = messages(3, "APP1", "ORDERS")
    puts.append(puts[-1])
    records = [{**x, untold: None} for x in ways(world(), puts)]
    best_copy, asked = match._best_copy, set()

    def telling(pairs, *key):
        asked.update(x["put_seq"] for x in pairs.collect())
        return best_copy(pairs, *key)

    monkeypatch.setattr(match, "_best_copy", telling)
    lake = lake_of(world(), puts, [*records, records[0]])
    pairs = match.match_records(
        lake, predict(lake, match.ALL_RECORDS, RuleSet()).outcomes
    ).collect()
    assert sorted((x["put_seq"], x["agrees"]) for x in pairs) == [(x, True) for x in (1, 2, 3, 3)]
    assert asked == {3}


def test_a_record_of_a_message_that_was_routed_twice_is_compared_once(lake_of):
    puts = messages(3, "APP1", "ORDERS")
    puts.append(puts[-1])
    records = ways(world(), puts)
    assert records[2]["channel"] != records[3]["channel"]
    found = conform(lake_of(world(), puts, records), RecordFilter())
    assert (found.seen, found.compared, found.agree) == (4, 4, 4)


def test_only_what_a_record_tells_is_compared(lake_of):
    puts = PUTS[:6]
    records = ways(world(), puts)
    records[0]["channel"] = None
    records[1]["dest_qmgr"] = None
    records[2] |= {"dest_qmgr": None, "channel": None, "xmitq": "SYSTEM.CLUSTER.TRANSMIT.QUEUE"}
    records[3] |= {"dest_qmgr": None, "channel": None, "xmitq": "ANOTHER"}
    records[4] |= {"reason": 2053}
    found = conform(lake_of(world(), PUTS, records), RecordFilter())
    assert (found.compared, found.agree) == (6, 4)
    assert only(found).put_seq == 4
    assert only(found).seen["xmitq"] == "ANOTHER"


def test_a_message_waits_on_the_transmission_queue_of_its_own_snapshot(lake_of):
    others = {x: y for x, y in world().items() if x not in ("snapshots", "queue_managers")}
    there = [(name, row) for name, rows in others.items() for row in rows]
    model = tables(
        snapshot("S1"), *at("S1", qmgr("APP1", defclxq="SCTQ"), *there),
        snapshot("S2", 1), *at("S2", qmgr("APP1", defclxq="CHANNEL"), *there),
    )  # fmt: skip
    puts = messages(40, "APP1", "ORDERS")
    for put in puts[20:]:
        put["put_time"] += timedelta(hours=1)
    records = [
        {**x, "xmitq": y["xmitq"]}
        for x, y in zip(ways(model, puts), Reference(model, edition=2).route(puts), strict=True)
    ]
    assert len({x["xmitq"] for x in records}) == 1 + len(HOSTS)
    records[-1] |= {"channel": "ANOTHER"}
    found = conform(lake_of(model, puts, records), RecordFilter())
    assert (found.compared, found.agree) == (40, 39)
    assert found.conforming == 39


def test_of_several_records_of_a_put_the_order_does_not_matter(spark, tmp_path):
    puts = PUTS[:12]
    records = ways(world(), puts)
    records.insert(4, {**records[4], "channel": "ANOTHER"})
    told = []
    for name, rows in (("as-is", records), ("turned", records[::-1])):
        lake = routed_lake(spark, tmp_path / name, world(), PUTS, SECOND)
        put_rows(lake, "observed_routes", rows)
        told.append(conform(lake, RecordFilter()).first_disagreements)
    assert told[0] == told[1]


def test_copies_of_a_publication_agree_with_any_of_theirs(lake_of):
    model = world()
    more = tables(
        topic("APP1", "T", "prices"),
        *(proxy("APP1", "prices", host) for host in HOSTS[:2]),
    )
    for name in ("topics", "subscriptions"):
        model[name] = more[name]
    put = message("APP1", "prices", 1, object_type="TOPIC")
    copies = ways(model, [put])
    assert {x["dest_qmgr"] for x in copies} == {"SRV1", "SRV2"}
    wrong = {**copies[0], "dest_qmgr": "SRV3", "channel": "TO.SRV3"}
    found = conform(lake_of(model, [put], [*copies, wrong]), RecordFilter())
    assert (found.compared, found.agree) == (3, 2)


def test_a_copy_that_went_another_way_is_held_against_the_one_to_its_queue_manager(
    lake_of, monkeypatch
):
    model = world()
    more = tables(
        topic("APP1", "T", "prices"), *(proxy("APP1", "prices", host) for host in HOSTS[:2])
    )
    for name in ("topics", "subscriptions"):
        model[name] = more[name]
    put = message("APP1", "prices", 1, object_type="TOPIC")
    other = [{**x, "channel": f"OTHER.{x['dest_qmgr']}"} for x in ways(model, [put])]
    monkeypatch.setattr(
        names, "tally_matches", lambda x: match.tally_matches(x).orderBy(F.desc("dest_qmgr"))
    )
    found = conform(lake_of(model, [put], other), RecordFilter())
    assert only(found).seen["channel"] == "OTHER.SRV1"
    assert (found.compared, found.agree) == (2, 0)
    channels = {x["channel"]: (x["predicted"], x["seen"]) for x in found.by_channel}
    assert channels == {
        "TO.SRV1": (1, 0), "TO.SRV2": (1, 0), "OTHER.SRV1": (0, 1), "OTHER.SRV2": (0, 1)
    }  # fmt: skip


@pytest.fixture
def without_srv3(monkeypatch):
    """The name of an exit that never lets SRV3 be chosen."""
    module = ModuleType("exit_without_srv3")
    module.chooses = lambda destinations: destinations.where(F.col("dest_qmgr") != "SRV3")
    monkeypatch.setitem(sys.modules, "exit_without_srv3", module)
    return "exit_without_srv3:chooses"


@pytest.mark.parametrize(
    ("hosts", "weight", "expected"),
    [(HOSTS, None, ("EXIT", 40, 60)), (HOSTS[:2], {"SRV1": 20}, ("UNKNOWN", 60, 60))],
)
def test_what_an_exit_takes_away_is_looked_into(
    spark, tmp_path, without_srv3, hosts, weight, expected
):
    puts = messages(60, "APP1", "ORDERS")
    lake = lake_with(spark, tmp_path / "lake")
    for name, rows in {**world(), "messages": puts}.items():
        put_rows(lake, name, rows)
    put_rows(lake, "observed_routes", ways(world(hosts, weight), puts))
    assert main(["route", "--lake", lake.root, "--exit", without_srv3]) == 0
    one = only(conform(lake, RecordFilter()))
    assert (one.cause, one.fits, one.of) == expected


def test_object_queue_manager_and_time_narrow_it(lake_of):
    puts = PUTS[:9]
    lake = lake_of(world(), PUTS, ways(world(), puts))
    since, until = (to_epoch_micros(NOON + timedelta(seconds=x)) for x in (3, 5))
    assert conform(lake, RecordFilter(since=since, until=until)).seen == 3
    assert conform(lake, RecordFilter(object_name="ORDERS", qmgr="APP1")).agree == 9
    assert conform(lake, RecordFilter(object_name="OTHER")).seen == 0
    assert conform(lake, RecordFilter(qmgr="APP2")).seen == 0


def test_a_status_for_some_time_is_told_with_the_event_near_it(lake_of):
    puts = messages(90, "APP1", "ORDERS")
    stopped = ways(world(status={"SRV1": "STOPPED"}), puts)
    records = [*ways(world(), puts)[:30], *stopped[30:]]
    event = {
        "qmgr": "APP1", "at": puts[29]["put_time"], "channel": "TO.SRV1", "status": "STOPPED",
    }  # fmt: skip
    events = [{**event, "channel": "TO.SRV2", "status": "RUNNING"}, event]
    one = only(conform(lake_of(world(), puts, records, status_events=events), RecordFilter()))
    assert one.cause == "UNKNOWN"
    assert [x["status"] for x in one.status_events] == ["STOPPED", "RUNNING"]


def test_a_destination_that_is_no_candidate_is_a_view_that_is_partial(lake_of):
    puts = messages(60, "APP1", "ORDERS")
    one = only(conform(lake_of(world(HOSTS[:2]), puts, ways(world(), puts)), RecordFilter()))
    assert (one.cause, one.fits, one.of) == ("PARTIAL_VIEW", 40, 60)
    assert "SRV3 via TO.SRV3" in one.why


def test_the_other_order_of_the_rules_is_the_version(lake_of):
    """v7 looks at suspension of remote ones only, and at the rank after the local queue."""
    model = world()
    model["queues"] += tables(queue("APP1", "ORDERS", "K", defbind="NOTFIXED"))["queues"]
    for row in model["cluster_channels"]:
        if row["qmgr"] in HOSTS[:2]:
            row["clwlrank"] = 5
    puts = messages(60, "APP1", "ORDERS")
    outcomes = Reference(model, algorithm="v7", edition=2).route([dict(x) for x in puts])
    records = [{x: row[x] for x in TOLD} for row in outcomes]
    (one,) = conform(lake_of(model, puts, records), RecordFilter()).differences
    assert (one.cause, one.possible_causes) == ("UNKNOWN", ("WEIGHT", "VERSION"))


def test_what_explains_no_message_more_is_not_named(lake_of):
    full = [{**x, "reason": 2053} for x in ways(world(), PUTS)]
    one = only(conform(lake_of(world(), PUTS, full), RecordFilter()))
    assert (one.cause, one.fits, one.of) == ("UNKNOWN", 0, 60)


def test_counts_of_channels_stand_beside_outcomes(lake_of):
    count = {
        "qmgr": "APP1", "object_type": "CHANNEL", "object_name": "TO.SRV1", "remote_qmgr": "",
        "from_time": NOON, "to_time": NOON + timedelta(seconds=16), "messages": 7,
    }  # fmt: skip
    others = [
        {**count, "from_time": NOON + timedelta(seconds=4), "messages": 4},
        {**count, "object_name": "TO.SRV9", "messages": 0},
        count,  # written twice, it is one count
    ]
    found = conform(lake_of(world(), PUTS, [], observed_counts=[count, *others]), RecordFilter())
    row, *rest = found.counts
    assert [(x["channel"], x["predicted"]) for x in rest] == [("TO.SRV1", 4), ("TO.SRV9", 0)]
    assert (row["channel"], row["counted"], row["predicted"]) == ("TO.SRV1", 7, 5)
    assert (row["from"], row["to"]) == ("2024-05-06T12:00:00Z", "2024-05-06T12:00:16Z")


def test_nothing_seen_is_said(spark, tmp_path):
    lake = routed_lake(spark, tmp_path, world(), PUTS, SECOND)
    assert conform(lake, RecordFilter()).seen == 0
    for name in ("observed_routes", "observed_counts"):
        lake.remove_folder(lake.path(name))
    with pytest.raises(InputError, match="clwl load"):
        conform(lake, RecordFilter())


def test_the_command_tells_and_writes_a_page(lake_of, tmp_path, capsys):
    puts = messages(600, "APP1", "ORDERS")
    truth = world(weight={"SRV2": 20})
    lake = lake_of(world(), puts, ways(truth, puts))
    file = tmp_path / "pages" / "conform.html"
    assert main(["conform", "--lake", lake.root, "--json", "--html", str(file)]) == 0
    document = json.loads(capsys.readouterr().out)
    assert {"seen", "compared", "agree", "by_object", "first_disagreements"} <= document.keys()
    (first,) = document["first_disagreements"]
    assert {"qmgr", "put_seq", "predicted", "seen", "cause"} <= first.keys()
    assert (document["verdict"], first["cause"]) == ("differs", "UNKNOWN")
    assert "SRV2 16.7%" in file.read_text(encoding="utf-8")
    assert main(["conform", "--lake", lake.root]) == 0
    assert "SRV2 16.7%" in capsys.readouterr().out
    assert main(["ask", "unbalanced", "--lake", lake.root, "--json"]) == 0
    assert "SRV2 16.7%" in "".join(capsys.readouterr())
    assert main(["validate", "--observed", "--lake", lake.root]) == 1
    assert "observed.shares" in capsys.readouterr().out


def test_a_share_that_has_to_agree_is_held_by_the_exit_code(lake_of, capsys):
    puts = PUTS[:4]
    records = ways(world(), puts)
    records[3]["dest_qmgr"] = "SRV9"
    words = ["conform", "--lake", lake_of(world(), PUTS, records).root, "--explain", "0"]
    assert main([*words, "--fail-under", "0.75"]) == 0
    capsys.readouterr()
    assert main([*words, "--fail-under", "0.76", "--json"]) == 1
    shown = capsys.readouterr()
    assert "--fail-under 0.76: 3 of 4 " in shown.err
    (first,) = json.loads(shown.out)["first_disagreements"]
    assert (first["put_seq"], first["cause"]) == (4, "")
    assert main([*words, "--fail-under", "0", "--from", "NOBODY"]) == 1
    assert "no messages could be compared" in capsys.readouterr().err
    assert main([*words, "--fail-under", "75"]) == 2


def test_a_put_that_was_foretold_to_fail_is_told_what_the_snapshot_lacks(lake_of, capsys):
    puts = messages(4, "STRANGER", "ORDERS")
    end = {"reason": 0, "dest_qmgr": "SRV1", "channel": None}
    lake = lake_of(world(), puts, [{**x, **end} for x in ways(world(), puts)])
    one = only(conform(lake, RecordFilter()))
    assert (one.cause, one.predicted["reason"]) == ("UNKNOWN", 2085)
    assert one.settle.startswith("ingest the definitions of STRANGER and its output of DISPLAY")
    turned = ["--since", "2024-01-02T00:00:00Z", "--until", "2024-01-01T00:00:00Z"]
    assert main(["conform", "--lake", lake.root, *turned]) == 2
    assert "--since is after --until" in capsys.readouterr().err


def test_nearly_all_is_not_all(lake_of):
    puts = PUTS[:3]
    found = conform(lake_of(world(), PUTS, ways(world(), puts)), RecordFilter())
    for agree, told in ((0, "0.00%"), (1, "<0.01%"), (99_999, ">99.99%"), (100_000, "100.00%")):
        assert f"({told})" in conformity_summary(replace(found, compared=100_000, agree=agree))


def test_puts_that_share_one_open_are_held_as_the_lake_has_bound_them(spark, tmp_path):
    """Every third one names no open and goes where the first did."""
    puts = messages(180, "APP1", "ORDERS")
    for put in puts[::3]:
        put["bind"] = "ON_OPEN"
    records = ways(world(weight={"SRV2": 20}), [{**x, "open_id": 1} for x in puts])
    shared = replace(SECOND, null_open_id=NullOpenId.SHARED)
    lake = routed_lake(spark, tmp_path, world(), puts, shared)
    put_rows(lake, "observed_routes", records)
    assert [x["choices"] for x in conform(lake, RecordFilter()).shares] == [121]


def test_bindings_are_forgotten_after_the_binding_ttl_of_the_settings(spark, tmp_path, capsys):
    """Puts of one open are a second apart, so that each chooses anew."""
    puts = messages(90, "APP1", "ORDERS", bind="ON_OPEN", open_id=1)
    records = ways(world(weight={"SRV2": 20}), messages(90, "APP1", "ORDERS"))
    lake = lake_with(spark, tmp_path)
    for name, rows in {**world(), "messages": puts, "observed_routes": records}.items():
        put_rows(lake, name, rows)
    words = ["--lake", lake.root, "--set", "binding_ttl=500ms", "--json"]
    assert main(["route", *words, "--set", "state_partitions=1"]) == 0
    capsys.readouterr()
    assert main(["conform", *words]) == 0
    (one,) = json.loads(capsys.readouterr().out)["shares"]
    assert one["choices"] == 90


@pytest.mark.parametrize(("via", "reason"), [("LOCAL", "CLWLUSEQ"), ("CLUSTER", "cluster channel")])
def test_the_reason_for_a_local_choice_depends_on_how_the_message_came(lake_of, via, reason):
    puts = [x | {"via": via} for x in messages(3, "SRV1", "ORDERS")]
    records = ways(world(), puts)
    records[1] |= {"dest_qmgr": "SRV2", "channel": None}
    found = only(conform(lake_of(world(), puts, records), RecordFilter()))
    assert [x["dest_qmgr"] for x in found.candidates if reason in x["why"]] == ["SRV2", "SRV3"]
