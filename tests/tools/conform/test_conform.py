"""Records are matched, compared in what they tell, and explained: against small worlds by hand."""

import json
import sys
from dataclasses import replace
from datetime import timedelta
from types import ModuleType

import pytest
from pyspark.sql import functions as F
from support.estates.orders_worlds import HOSTS, ways, world
from support.estates.small_worlds import (
    NOON,
    at,
    message,
    messages,
    proxy,
    qmgr,
    snapshot,
    tables,
    topic,
)
from support.lakes.checked import mark_checked
from support.lakes.templates import lake_with
from support.lakes.waiting_worlds import NEWEST, routed_lake
from support.random_cases.worlds import put_rows
from support.reference.router import Reference

from clwl_spark.cli import main
from clwl_spark.mq.vocabulary import NullOpenId
from clwl_spark.tables.timestamps import to_epoch_micros
from clwl_spark.tools.conform import match, names
from clwl_spark.tools.conform.conform import conform
from clwl_spark.tools.conform.match import RecordFilter, SkipReason

pytestmark = [pytest.mark.full, pytest.mark.slow]


PUTS = messages(60, "APP1", "ORDERS")
"""Tests that record only the first of these share one routed lake."""


@pytest.fixture
def lake_of(spark, tmp_path):
    def made(model, puts, records, **others):
        lake = routed_lake(spark, tmp_path, model, puts)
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
        for x, y in zip(ways(model, puts), Reference(model).route(puts), strict=True)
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
        lake = routed_lake(spark, tmp_path / name, world(), PUTS)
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


def test_what_an_exit_takes_away_is_looked_into(spark, tmp_path, without_srv3):
    puts = messages(60, "APP1", "ORDERS")
    lake = lake_with(spark, tmp_path / "lake")
    for name, rows in {**world(), "messages": puts}.items():
        put_rows(lake, name, rows)
    put_rows(lake, "observed_routes", ways(world(), puts))
    assert (
        main(["route", "--hops=0", "--lake", mark_checked(lake).root, "--exit", without_srv3]) == 0
    )
    one = only(conform(lake, RecordFilter()))
    assert (one.cause, one.fits, one.of) == ("EXIT", 40, 60)


def test_object_queue_manager_and_time_narrow_it(lake_of):
    puts = PUTS[:9]
    lake = lake_of(world(), PUTS, ways(world(), puts))
    since, until = (to_epoch_micros(NOON + timedelta(seconds=x)) for x in (3, 5))
    assert conform(lake, RecordFilter(since=since, until=until)).seen == 3
    assert conform(lake, RecordFilter(object_name="ORDERS", qmgr="APP1")).agree == 9
    assert conform(lake, RecordFilter(object_name="OTHER")).seen == 0
    assert conform(lake, RecordFilter(qmgr="APP2")).seen == 0


def test_a_destination_that_is_no_candidate_is_a_view_that_is_partial(lake_of):
    puts = messages(60, "APP1", "ORDERS")
    one = only(conform(lake_of(world(HOSTS[:2]), puts, ways(world(), puts)), RecordFilter()))
    assert (one.cause, one.fits, one.of) == ("PARTIAL_VIEW", 40, 60)
    assert "SRV3 via TO.SRV3" in one.why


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


def test_puts_that_share_one_open_are_held_as_the_lake_has_bound_them(spark, tmp_path):
    """Every third one names no open and goes where the first did."""
    puts = messages(180, "APP1", "ORDERS")
    for put in puts[::3]:
        put["bind"] = "ON_OPEN"
    records = ways(world(weight={"SRV2": 20}), [{**x, "open_id": 1} for x in puts])
    shared = replace(NEWEST, null_open_id=NullOpenId.SHARED)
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
    words = ["--lake", mark_checked(lake).root, "--set", "binding_ttl=500ms", "--json"]
    assert main(["route", "--hops=0", *words, "--set", "state_partitions=1"]) == 0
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
