"""Messages followed hop by hop: against plain Python, exactly once, and no message lost."""

import random
import shutil
from collections import Counter, defaultdict
from dataclasses import replace
from datetime import UTC

import pytest
from deltalake import DeltaTable
from support.estates import small_worlds
from support.estates.scenario_files import START
from support.kills.writes import killed_after
from support.lakes.templates import lake_with, made_once
from support.random_cases.clusters import merged_tables, random_case
from support.random_cases.seed import CASES
from support.random_cases.worlds import put_rows
from tools.trace.reference_journeys import ReferenceJourneys
from tools.trace.way_files import definitions, lake_of

from clwl_spark.errors import UsageError
from clwl_spark.lakehouse.counts.dispositions import sum_dispositions
from clwl_spark.lakehouse.counts.reading import read_counts
from clwl_spark.lakehouse.derived import restate, route_with_hops
from clwl_spark.lakehouse.maintenance.verify import verify
from clwl_spark.lakehouse.route.hops.coverage import count_hops
from clwl_spark.lakehouse.route.run import RouteOptions, route
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.algorithm.rules import SemanticsOptions
from clwl_spark.mq.vocabulary import NullOpenId
from clwl_spark.tables import HOPS, TABLES
from clwl_spark.tables.timestamps import to_epoch_micros
from clwl_spark.tools.where.where import locate_messages, parse_message_identifier

pytestmark = [pytest.mark.full, pytest.mark.slow]

OPTIONS = RouteOptions(state_partitions=2)
COMPARED = [x.name for x in HOPS.columns if x.name != "plan_id" and not x.optional]


def told(rows):
    """Rows of hops as comparable tuples."""
    return Counter(
        tuple(
            bytes(x)
            if isinstance(x, bytearray)
            else x.astimezone(UTC).replace(tzinfo=None)
            if hasattr(x, "tzinfo")
            else x
            for x in (row[name] for name in COMPARED)
        )
        for row in rows
    )


def followed(lake, most_hops, options=OPTIONS):
    route_with_hops(lake, options, most_hops)
    return [row.asDict() for row in lake.read("hops").collect()]


def put(lake, qmgr, name, count, first=1, **more):
    """Append messages, a second apart."""
    rows = [
        {
            "qmgr": qmgr, "put_seq": at, "message_id": at.to_bytes(24, "big"), "object_name": name,
            "put_time": START.replace(minute=at // 60, second=at % 60), **more,
        }
        for at in range(first, first + count)
    ]  # fmt: skip
    lake.create([TABLES["messages"]])
    put_rows(lake, "messages", rows)


def ends(rows):
    return Counter((row["dest_qmgr"], row["ends"]) for row in rows if row["ends"])


def assert_each_message_ends_once(rows, keys):
    """A chain of hops 1, 2, ... without a gap, and an end at the last one alone."""
    by_message = defaultdict(list)
    for row in rows:
        by_message[row["qmgr"], row["put_seq"]].append(row)
    assert by_message.keys() == keys
    for found in by_message.values():
        last = max(row["hop"] for row in found)
        if any(row["object_type"] == "TOPIC" or row["ends"] == "TOPIC" for row in found):
            # A publication, also one through an alias, may have several copies in its last hop.
            assert sorted(row["hop"] for row in found if not row["ends"]) == [*range(1, last)]
            assert {row["hop"] for row in found if row["ends"]} == {last}
            continue
        found.sort(key=lambda row: row["hop"])
        assert [row["hop"] for row in found] == list(range(1, len(found) + 1))
        assert [bool(row["ends"]) for row in found] == [False] * (len(found) - 1) + [True]
        places = [(x["at_qmgr"], x["object_name"], x["object_qmgr"]) for x in found]
        back = [place in places[:at] for at, place in enumerate(places)]
        assert [row["came_back"] for row in found] == back


@pytest.mark.quick
@pytest.mark.parametrize("form", ["{}", "ID:{}", "X'{}'", "0x{}"])
@pytest.mark.parametrize("digits", ["414d5120" * 6, "0" * 47 + "7"])
def test_a_message_id_is_accepted_as_applications_print_it(form, digits):
    assert parse_message_identifier(form.format(digits), 0).message_id == bytes.fromhex(digits)


def test_bouncing_messages_end_in_time_and_a_closed_loop_is_cut_off(spark, tmp_path):
    tables = definitions("bouncing_without_rank")
    for table, rows in definitions("to_and_fro_for_ever").items():
        tables.setdefault(table, []).extend(rows)
    lake = lake_of(spark, tmp_path / "lake", {"S1": tables})
    put(lake, "SERVERA", "CLUSQ", 32)
    put(lake, "QM1", "Q", 3)
    put(lake, "QM1", "ELSEWHERE", 2, first=10)
    keys = {("SERVERA", at) for at in range(1, 33)} | {("QM1", at) for at in (1, 2, 3, 10, 11)}

    rows = followed(lake, 2)
    assert_each_message_ends_once(rows, keys)
    assert ends(rows) == {
        ("SERVERD", "MORE_HOPS"): 16, ("SERVERB", "MORE_HOPS"): 8, ("SERVERC", "MORE_HOPS"): 8,
        ("QM1", "MORE_HOPS"): 3, ("PARTNER", "LEAVES"): 2,
    }  # fmt: skip
    route_with_hops(lake, OPTIONS, 2)
    assert lake.read("hops").count() == len(rows)

    further = followed(lake, 5)
    assert_each_message_ends_once(further, keys)
    # A queue manager alternates, so it sends a message that comes back to SERVERD.
    assert ends(further) == {("SERVERD", "QUEUE"): 32, ("QM2", "LOOP"): 3, ("PARTNER", "LEAVES"): 2}


def test_a_sender_channel_leads_to_the_receiver_of_its_name(spark, tmp_path):
    """Neither the transmission queue nor RQMNAME has the name of the other queue manager."""
    tables = small_worlds.tables(
        small_worlds.remote("HERE", "OUT", "IN", "ALIAS", xmitq="WIRE"),
        small_worlds.remote("THERE", "ALIAS", "", "THERE"),
        small_worlds.queue("THERE", "IN"),
    )
    sender = {"qmgr": "HERE", "channel": "LINE", "chltype": "SDR", "xmitq": "WIRE"}
    receiver = {"qmgr": "THERE", "channel": "LINE", "chltype": "RCVR"}
    snapshot = {"queues": tables["queues"], "message_channels": [sender, receiver]}
    lake = lake_of(spark, tmp_path / "lake", {"S1": snapshot})
    put(lake, "HERE", "OUT", 1)
    assert ends(followed(lake, 2)) == {("THERE", "QUEUE"): 1}


def some_on_their_way(spark, folder):
    lake = lake_of(spark, folder, {"S1": definitions("between_clusters_4")})
    put(lake, "QMA", "ACQ1", 30)
    route(lake, OPTIONS)
    return lake


def assert_thirds(rows, count):
    assert_each_message_ends_once(rows, {("QMA", at) for at in range(1, count + 1)})
    assert ends(rows) == {(qmgr, "QUEUE"): count // 3 for qmgr in ("QME", "QMF", "QMG")}


def test_messages_whose_snapshot_was_quarantined_are_not_lost_without_a_word(spark, tmp_path):
    tables = definitions("between_clusters_4")
    lake = lake_of(spark, tmp_path / "lake", {"S1": tables})
    put(lake, "QMA", "ACQ1", 3)
    route(lake, OPTIONS)
    snapshots = DeltaTable(lake.path("snapshots"))
    snapshots.update(new_values={"status": "QUARANTINED"})
    assert followed(lake, 2) == []
    assert [x["error"] for x in lake.rows("rejected_messages")] == ["NO_SNAPSHOT"] * 3
    wanted = parse_message_identifier("QMA:2", to_epoch_micros(START.replace(hour=12)))
    (found,) = locate_messages(lake, wanted)
    assert found["state"] == "REJECTED"
    snapshots.update(new_values={"status": "VALID"})
    restate(lake, OPTIONS)
    assert (lake.count("hops"), lake.count("rejected_messages")) == (6, 0)
    assert verify(lake).differences == []


@pytest.mark.parametrize(
    ("table", "is_restatement"),
    [
        ("outcomes", False),
        ("outcomes", True),
    ],
)
def test_a_plain_run_resumes_a_killed_one_with_its_hops(spark, tmp_path, table, is_restatement):
    lake = lake_of(spark, tmp_path / "lake", {"S1": definitions("between_clusters_4")})
    put(lake, "QMA", "ACQ1", 30)
    if is_restatement:
        route(lake, OPTIONS)
    with killed_after(table) as kill:
        route_with_hops(lake, OPTIONS, 3)
    assert kill.happened
    put(lake, "QMA", "ACQ1", 3, first=31)
    route(lake, OPTIONS)
    assert_thirds(lake.rows("hops"), 30)
    assert_thirds(followed(lake, 3), 33)
    assert lake.count("outcomes") == 33


@pytest.fixture
def twice(spark, tmp_path):
    """Two batches that were followed for two hops."""

    def make(folder):
        lake = some_on_their_way(spark, folder)
        route_with_hops(lake, OPTIONS, 2)
        put(lake, "QMA", "ACQ1", 3, first=31)
        followed(lake, 2)

    return made_once(spark, tmp_path / "lake", "hops twice", make)


@pytest.fixture
def arrived(spark, tmp_path, twice):
    """The two batches, followed to their queues."""

    def make(folder):
        shutil.copytree(twice.root, folder, dirs_exist_ok=True)
        followed(Lake(spark, str(folder)), 3)

    return made_once(spark, tmp_path / "arrived", "hops twice, to the end", make)


def test_a_number_of_hops_that_cannot_be_followed_is_refused(spark, tmp_path):
    with pytest.raises(UsageError, match="from 1 to 64"):
        route_with_hops(Lake(spark, str(tmp_path)), OPTIONS, 65)


@pytest.mark.parametrize("null_open_id", NullOpenId)
def test_random_worlds_are_followed_as_the_plain_router_follows_them(spark, tmp_path, null_open_id):
    rows, shown = followed_as_by_the_plain_router(spark, tmp_path, max(30, CASES), null_open_id)
    assert shown >= {"QUEUE", "TOPIC", "DEAD_END", "LEAVES", "GOES_ON", "MORE_HOPS"}
    sent_on = [x for x in rows if x["object_type"] == "TOPIC" and x["hop"] == 2 and x["channel"]]
    assert sent_on


def followed_as_by_the_plain_router(spark, tmp_path, worlds, null_open_id):
    """Rows of hops, which are those of the plain router, and how messages ended."""
    cases = [
        random_case(random.Random(x), f"C{x:03d}.", unique_put_seq=True, wide=True, paths=True)
        for x in (*range(worlds), 90)  # 90 has a message that needs more than three hops
    ]
    lake = lake_with(spark, tmp_path / "lake")
    for name, rows in merged_tables(cases).items():
        put_rows(lake, name, rows)
    references = [ReferenceJourneys(x.tables, 3, null_open_id) for x in cases]
    batch, expected = [], []
    for case, reference in zip(cases, references, strict=True):
        own = [x | {"message_id": f"{x['qmgr']} {x['put_seq']}".encode()} for x in case.batches[0]]
        reference.route(own)
        batch += own
        expected += reference.rows
    put_rows(lake, "messages", batch)
    options = replace(OPTIONS, wanted=SemanticsOptions(null_open_id=null_open_id))
    rows = followed(lake, 3, options)
    assert told(rows) == told(expected)
    rejected = {(x.qmgr, x.put_seq) for x in lake.read("rejected_messages").collect()}
    keys = {(x["qmgr"], x["put_seq"]) for x in batch} - rejected
    assert_each_message_ends_once(rows, keys)
    assert max(row["hop"] for row in rows) == 3
    return rows, {
        end for row in count_hops(sum_dispositions(read_counts(lake))) for end in row["ends"]
    }


@pytest.mark.parametrize(
    ("change", "predicate"), [({"at_qmgr": "'QMA'"}, "hop = 2"), (None, "hop = 3")]
)
def test_verify_finds_a_changed_hop(arrived, change, predicate):
    table = DeltaTable(arrived.path("paths"))
    if change:
        table.update(change, predicate=predicate)
    else:
        table.delete(predicate)
    assert "rows of paths that were changed" in [x.what for x in verify(arrived).differences]
