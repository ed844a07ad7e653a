"""Events become a line of snapshots, stored as changes: the same as whole ones, row for row."""

import json
import random
from datetime import UTC, datetime, timedelta

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from support.kills.pipeline_lakes import Pipeline, day
from support.lakes.checked import mark_checked
from support.random_cases.seed import SEED
from support.random_cases.worlds import put_rows

from clwl_spark.cli import main
from clwl_spark.lakehouse.events.changes import Definitions
from clwl_spark.lakehouse.events.clock_differences import clock_differences
from clwl_spark.lakehouse.load.synthetic.generate import generate_messages, generate_topology
from clwl_spark.lakehouse.load.synthetic.spec import GenerateSpec
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.stored_snapshots.write import write_topology
from clwl_spark.mq.traffic.read import parse_mq_records
from clwl_spark.tables import MESSAGES, ROUTE_CANDIDATES, SNAPSHOT_CHANGES, SNAPSHOTS, TOPOLOGY
from clwl_spark.tables import columns as c

pytestmark = [pytest.mark.full, pytest.mark.slow]

START = datetime(2026, 3, 2, 8, tzinfo=UTC)
REASONS = {
    "RUNNING": (2282, None),
    "STARTING": (2295, None),
    "RETRYING": (2283, "Channel Stopped Retry"),
    "STOPPED": (2283, "Channel Stopped Disabled"),
    "INACTIVE": (2283, "Channel Stopped OK"),
}


def event(seconds, qmgr, channel, status, **more):
    reason, qualifier = REASONS[status]
    data = {"queueMgrName": qmgr, "channelName": channel, **more}
    at = START + timedelta(seconds=seconds)
    return {
        "eventSource": {"objectName": "SYSTEM.ADMIN.CHANNEL.EVENT", "queueMgr": qmgr},
        "eventType": {"name": "Channel Event", "value": 46},
        "eventReason": {"name": "Channel", "value": reason},
        "eventCreation": {"epoch": int(at.timestamp())},
        "eventData": data | ({"reasonQualifier": qualifier} if qualifier else {}),
    }


def config(seconds, qmgr, kind, reason=2368, **data):
    at = START + timedelta(seconds=seconds)
    return {
        "eventSource": {"objectName": "SYSTEM.ADMIN.CONFIG.EVENT", "queueMgr": qmgr},
        "eventType": {"name": "Config Event", "value": 43},
        "eventReason": {"name": "Config", "value": reason},
        "eventCreation": {"epoch": int(at.timestamp())},
        "eventData": {"eventQueueMgr": qmgr, "objectType": kind, **data},
    } | ({"objectState": "After Change"} if reason == 2368 else {})


def write(path, events):
    path.write_text("".join(json.dumps(x) + "\n" for x in events))
    return path


def spec_of(seed):
    return GenerateSpec(
        messages=600, qmgrs=8, clusters=2, overlap=0.5, queues=6, instances=4, channels=2,
        non_default=0.2, bad_status=0.3, on_open=0.2, on_group=0.1, publications=0.15, topics=4,
        named_qmgr=0.1, unknown=0.05, put_disabled=0.1, seed=seed, start=START, rate=0.4,
    )  # fmt: skip


def generated(lake, spec):
    lake.create((SNAPSHOTS, *TOPOLOGY, MESSAGES))
    write_topology(lake, generate_topology(lake.spark, spec))
    lake.append("messages", generate_messages(lake.spark, spec))


def drawn(lake, rnd, number):
    """Events of channels of the lake, and of a few that it does not have."""
    rows = lake.in_memory("channel_status").to_pylist()
    channels = lake.in_memory("cluster_channels").to_pylist()
    events = []
    for at in sorted(rnd.randrange(1, 1_500) for _ in range(number)):
        row = rnd.choice(rows)
        status = rnd.choice([*REASONS])
        more = {}
        if rnd.random() < 0.3:
            more = {"remoteQueueMgrName": row["remote_qmgr"], "channelType": row["chltype"].title()}
        qmgr, channel = row["qmgr"], row["channel"]
        if rnd.random() < 0.1:
            other = rnd.choice(channels)
            qmgr, channel, more = rnd.choice(channels)["qmgr"], other["channel"], {}
        events.append(event(at, qmgr, channel, status, **more))
    return events


def whole_copy(lake, folder):
    """A lake with the same snapshots, each stored whole, and the same messages."""
    copy = Lake(lake.spark, str(folder))
    heads = lake.read("snapshots").drop("base", "changed_tables", "base_loaded_at")
    tables = {x.name: lake.read_or_empty(x.name) for x in TOPOLOGY}
    write_topology(copy, {"snapshots": heads, **tables})
    copy.create([MESSAGES])
    copy.append("messages", lake.read("messages"))
    return copy


def said(lake, table, *left_out):
    """The rows of a table in order, less some columns."""
    rows = lake.in_memory(table).to_pylist()
    return sorted(
        repr({x: y for x, y in row.items() if x not in (*left_out, "run_id")}) for row in rows
    )


def judged(lake):
    """Of each message its candidates, with status and the rule that eliminated them."""
    found = {}
    for row in lake.in_memory("route_candidates").to_pylist():
        key = {x: row[x] for x in ROUTE_CANDIDATES.names if x != c.PLAN_ID}
        found.setdefault(row[c.PLAN_ID], []).append(repr(key))
    outcomes = lake.in_memory("outcomes").to_pylist()
    return {(x["qmgr"], x["put_seq"]): sorted(found.get(x["plan_id"], [])) for x in outcomes}


def route(lake, *options):
    words = ["route", "--hops=0", "--lake", mark_checked(lake).root, "--engine", "embedded"]
    assert main([*words, "--quiet", *options]) == 0


def same_routing(lake, copy):
    assert said(lake, "outcomes", "plan_id") == said(copy, "outcomes", "plan_id"), SEED
    assert said(lake, "balance_history") == said(copy, "balance_history")
    assert judged(lake) == judged(copy), SEED


def definition_events(lake):
    """Return events that alter two cluster queues, delete one, and alter its queue manager."""
    one, other, *_ = (queue for queue in lake.rows("queues") if queue["cluster"])
    return [
        config(100, one["qmgr"], "Queue", queueName=one["queue"], queueType="Local",
               clusterName=one["cluster"], inhibitPut="Put Inhibited"),
        config(400, other["qmgr"], "Queue", queueName=other["queue"], queueType="Local",
               clusterName=other["cluster"], clwlQueuePriority=7, defBind="Bind Not Fixed"),
        config(700, one["qmgr"], "Queue", 2369, queueName=one["queue"], queueType="Local"),
        config(900, one["qmgr"], "Queue Mgr", clwlUseq="Useq Any", clwlMruChannels=2),
    ]  # fmt: skip


def test_a_timeline_routes_like_the_equivalent_full_snapshots(lake, load, tmp_path):
    generated(lake, spec_of(SEED))
    events = definition_events(lake) + drawn(lake, random.Random(SEED), 15)
    path = write(tmp_path / "events.jsonl", sorted(events, key=_second))
    load(path)
    changed = {snapshot["changed_tables"] for snapshot in lake.rows("snapshots")}
    assert {"channel_status", None} < changed
    assert any("queues" in (tables or "") for tables in changed)

    copy = whole_copy(lake, tmp_path / "copy")
    for each in (lake, copy):
        route(each)
    same_routing(lake, copy)
    assert lake.count("route_plans") < copy.count("route_plans"), SEED
    assert main(["state", "verify", "--lake", lake.root, "--engine", "embedded", "--quiet"]) == 0


def _second(document):
    return document["eventCreation"]["epoch"] - int(START.timestamp())


def small(lake, load, tmp_path, events, base=()):
    """Load events onto the snapshot of two queue managers that send to each other."""
    if not lake.exists("snapshots"):
        text = tmp_path / "qm.mqsc"
        text.write_text(
            "ALTER QMGR REPOS(K) CLWLUSEQ(LOCAL)\n"
            "DEFINE CHANNEL(TO.QM1) CHLTYPE(CLUSRCVR) CLUSTER(K) CONNAME('a')\n"
            "SUSPEND QMGR CLUSTER(K)\n"
        )
        other = tmp_path / "qm2.mqsc"
        other.write_text(
            "ALTER QMGR CLWLUSEQ(LOCAL)\n"
            "DEFINE CHANNEL(TO.QM2) CHLTYPE(CLUSRCVR) CLUSTER(K) CONNAME('b')\n"
            "DEFINE QLOCAL(ORDERS) CLUSTER(K)\n"
        )
        for file, name in ((text, "QM1"), (other, "QM2")):
            assert main(["ingest", str(file), "--snapshot", "S", "--observer", name, "--valid-from",
                         START.isoformat(), "--lake", lake.root, "--quiet"]) == 0  # fmt: skip
        put_rows(lake, "channel_status", [{"snapshot_id": "S", **x} for x in base])
    path = tmp_path / f"{random.random()}.jsonl"
    return load(write(path, events))


def steps(lake):
    """Return the names of the snapshots that events have created, in order."""
    return sorted(lake.patches())


def statuses(lake, snapshot_id):
    rows = lake.in_memory("channel_status", c.SNAPSHOT_ID, [snapshot_id]).to_pylist()
    return {(x["qmgr"], x["channel"], x["chltype"], x["remote_qmgr"]): x["status"] for x in rows}


@pytest.mark.core
def test_an_event_for_a_channel_without_a_status_adds_a_sender_to_its_owner(lake, load, tmp_path):
    small(lake, load, tmp_path, [event(30, "QM1", "TO.QM2", "RETRYING")])
    assert steps(lake) == ["S@2026-03-02T08:00:30Z"]
    assert statuses(lake, "S") == {}
    assert statuses(lake, "S@2026-03-02T08:00:30Z") == {
        ("QM1", "TO.QM2", "CLUSSDR", "QM2"): "RETRYING"
    }
    assert len(lake.in_memory(SNAPSHOT_CHANGES.name)) == 1
    assert len(lake.stored("channel_status").collect()) == 0


@pytest.mark.core
def test_a_channel_that_ran_loses_its_known_backlog(lake, load, tmp_path):
    channel = {"qmgr": "QM1", "channel": "TO.QM2", "chltype": "CLUSSDR", "remote_qmgr": "QM2"}
    base = [{**channel, "status": "RETRYING", "backlog": 5}]
    events = [event(x, "QM1", "TO.QM2", y) for x, y in ((10, "RUNNING"), (20, "RETRYING"))]
    small(lake, load, tmp_path, events, base=base)
    last = steps(lake)[-1]
    (now,) = lake.in_memory("channel_status", c.SNAPSHOT_ID, [last]).to_pylist()
    assert (now["status"], now["backlog"]) == ("RETRYING", None)


@pytest.mark.core
def test_stopping_a_receiver_stops_all_its_instances(lake, load, tmp_path):
    events = [
        event(1, "QM2", "TO.QM2", "RUNNING", remoteQueueMgrName="QM1", channelType="CLUSRCVR"),
        event(2, "QM2", "TO.QM2", "RUNNING"),
        event(70, "QM2", "TO.QM2", "STOPPED"),
    ]
    small(lake, load, tmp_path, events)
    assert set(statuses(lake, steps(lake)[-1]).values()) == {"STOPPED"}


@pytest.mark.core
def test_repeated_events_change_nothing_and_new_ones_extend_the_timeline(lake, load, tmp_path):
    first = [event(30, "QM1", "TO.QM2", "RETRYING"), event(300, "QM1", "TO.QM2", "RUNNING")]
    assert small(lake, load, tmp_path, first)["event_snapshots"] == 2
    assert "event_snapshots" not in small(lake, load, tmp_path, first)
    more = [*first, event(600, "QM1", "TO.QM2", "STOPPED"), event(660, "QM1", "NO.SUCH", "RUNNING")]
    found = small(lake, load, tmp_path, more)
    assert found["event_snapshots"] == 1
    assert found["rejects"] == []
    rows = lake.rows("snapshots")
    assert [x["base"] for x in sorted(rows, key=lambda x: x["valid_from"])] == [
        None, "S", "S@2026-03-02T08:00:30Z", "S@2026-03-02T08:05:00Z"
    ]  # fmt: skip


@pytest.mark.core
def test_a_late_event_is_inserted_into_the_timeline(lake, load, tmp_path):
    small(lake, load, tmp_path, [event(300, "QM1", "TO.QM2", "RETRYING")])
    found = small(lake, load, tmp_path, [event(200, "QM2", "TO.QM2", "STOPPED")])
    assert (found["rejects"], found["event_snapshots"]) == ([], 2)
    assert sorted(statuses(lake, steps(lake)[-1]).values()) == ["RETRYING", "STOPPED"]


def whole_snapshot(lake, name, seconds):
    at = START + timedelta(seconds=seconds)
    put_rows(lake, "snapshots", [{"snapshot_id": name, "valid_from": at, "status": "VALID"}])


@pytest.mark.core
def test_a_timeline_ends_where_a_newer_snapshot_takes_effect(lake, load, tmp_path):
    small(lake, load, tmp_path, [event(30, "QM1", "TO.QM2", "RETRYING")])
    whole_snapshot(lake, "T", 200)
    events = [event(x, "QM1", "TO.QM2", y) for x, y in ((100, "RUNNING"), (200, "STOPPED"))]
    found = small(lake, load, tmp_path, events)
    assert found["rejects"] == []
    assert steps(lake) == ["S@2026-03-02T08:00:30Z", "S@2026-03-02T08:01:40Z"]
    assert len(lake.in_memory("status_events")) == 3
    whole_snapshot(lake, "BETWEEN", 50)
    small(lake, load, tmp_path, [event(150, "QM1", "TO.QM2", "RETRYING")])
    assert [name for name in steps(lake) if name.startswith("S@")] == ["S@2026-03-02T08:00:30Z"]


@pytest.mark.core
def test_a_load_reports_the_snapshots_that_its_events_add(lake, load, tmp_path):
    small(lake, load, tmp_path, [event(10, "QM1", "TO.QM2", "RETRYING")])
    later = write(tmp_path / "later.jsonl", [event(600, "QM1", "TO.QM2", "STOPPED")])
    assert [load(later).get("event_snapshots", 0) for _ in range(2)] == [1, 0]


def test_a_step_that_others_build_on_cannot_be_dropped_or_changed(lake, load, tmp_path, capsys):
    events = [event(x, "QM1", "TO.QM2", y) for x, y in ((30, "RETRYING"), (300, "RUNNING"))]
    small(lake, load, tmp_path, events)
    first, last = steps(lake)
    assert main(["snapshots", "--lake", lake.root, "--drop", first]) == 2
    assert "were built on it" in capsys.readouterr().err
    text = tmp_path / "more.mqsc"
    text.write_text("DEFINE QLOCAL(MORE) CLUSTER(K)\n")
    words = ["ingest", str(text), "--snapshot", last, "--observer", "QM2", "--lake", lake.root]
    assert main(words) == 2
    assert "is part of a timeline" in capsys.readouterr().err


@pytest.mark.core
def test_a_load_warns_of_clocks_that_differ(lake, load, tmp_path, capsys):
    sender = {"qmgr": "QM1", "channel": "TO.QM2", "chltype": "CLUSSDR", "remote_qmgr": "QM2"}
    small(
        lake,
        load,
        tmp_path,
        [event(1, "QM1", "NO.SUCH", "RUNNING")],
        base=[sender | {"status": "INACTIVE"}],
    )
    starts = [
        event(seconds + ahead, qmgr, "TO.QM2", "RUNNING")
        for seconds in (100, 400, 900)
        for qmgr, ahead in (("QM1", 0), ("QM2", 40))
    ]
    assert main(["load", str(write(tmp_path / "starts.jsonl", starts)), "--lake", lake.root]) == 0
    assert "QM1 and QM2 differ by +40 seconds" in " ".join(capsys.readouterr().err.split())


def rows_of(lake, table, snapshot_id):
    rows = lake.in_memory(table, c.SNAPSHOT_ID, [snapshot_id]).to_pylist()
    return [{x: y for x, y in row.items() if y is not None and x != "source"} for row in rows]


@pytest.mark.core
def test_an_object_takes_the_attributes_of_its_after_change_event(lake, load, tmp_path):
    before = config(5, "QM2", "Queue", queueName="ORDERS", queueType="Local", clwlQueueRank=1)
    before["objectState"] = "Before Change"
    receiver = {"channelName": "NEW.QM2", "channelType": "Clusrcvr", "clusterName": "K"}
    events = [
        before,
        config(10, "QM2", "Queue", queueName="ORDERS", queueType="Local", clusterName="K",
               clwlQueueRank=3, clwlUseq="Useq As Queue Mgr", usage="Normal"),
        config(77, "QM2", "Channel", 2367, **receiver, clwlChannelWeight=20),
        event(77, "QM1", "NEW.QM2", "RUNNING"),
        config(77, "QM1", "Channel", 2369, **receiver | {"channelName": "TO.QM1"}),
        config(77, "QM1", "Channel", 2367, **receiver | {"channelName": "NEW.QM1"}),
        config(200, "QM1", "Channel", **receiver | {"channelName": "NEW.QM1", "clusterName": "L"}),
        config(200, "QM2", "Queue", queueName="ORDERS", queueType="Local", clusterName=""),
        config(300, "QM2", "Queue", 2369, queueName="ORDERS", queueType="Local"),
    ]  # fmt: skip
    found = small(lake, load, tmp_path, events)
    assert (found["rows"]["config_events"], found["event_snapshots"]) == (7, 4)
    first, second, third, fourth = sorted(
        x["snapshot_id"] for x in lake.rows("snapshots") if x["base"]
    )
    (queue,) = rows_of(lake, "queues", first)
    assert (queue["clwlrank"], queue["clwluseq"], queue["cluster"]) == (3, "QMGR", "K")
    new = [x for x in rows_of(lake, "cluster_channels", second) if x["channel"] == "NEW.QM2"]
    assert [(x["qmgr"], x["clwlwght"], x["qmtype"]) for x in new] == [("QM2", 20, "NORMAL")]
    assert statuses(lake, second) == {("QM1", "NEW.QM2", "CLUSSDR", "QM2"): "RUNNING"}
    for name, standing in ((second, ("REPOS", True)), (third, ("NORMAL", None))):
        (own,) = [x for x in rows_of(lake, "cluster_channels", name) if x["qmgr"] == "QM1"]
        assert (own["qmtype"], own.get("suspended")) == standing
    assert [x["cluster"] for x in rows_of(lake, "queues", third)] == [""]
    assert rows_of(lake, "queues", fourth) == []


@pytest.mark.quick
def test_an_event_changes_one_row_however_many_objects_exist():
    definitions = Definitions({})
    for number in range(5_000):
        definitions.apply({"qmgr": "QM1", "object_type": "QUEUE", "object_name": f"Q{number}",
                          "change": "CHANGED", "attributes": "{}", "source": ""})  # fmt: skip
        assert len(definitions.pop_changes()) == 1


@pytest.mark.quick
@pytest.mark.parametrize(
    ("data", "why"),
    [
        ({"queueName": "Q", "defBind": "Bind Somehow"}, "defBind 'BIND SOMEHOW' is not one of"),
        ({}, "has no queueName"),
        ({"queueName": "Q", "clwlQueueRank": 10}, "clwlQueueRank must be from 0 to 9, not 10"),
        (
            {"queueName": "Q", "clwlQueuePriority": True},
            "clwlQueuePriority must be from 0 to 9, not True",
        ),
    ],
)
def test_an_invalid_configuration_event_is_rejected_with_its_reason(data, why):
    document = config(1, "QM1", "Queue", queueType="Local", **data)
    found = parse_mq_records(json.dumps(document))
    assert [why in reason for _, _, reason in found.refused] == [True]


FIELDS = st.dictionaries(
    st.sampled_from(["inhibitPut", "clwlUseq", "defBind", "usage", "clusterName", "clwlQueueRank",
                     "queueName", "queueType", "clusterNamelist"]),
    st.one_of(st.none(), st.integers(), st.text(max_size=8), st.just("Local"), st.just("Useq Any")),
)  # fmt: skip


@pytest.mark.quick
@settings(deadline=None)
@given(st.sampled_from(["Queue", "Channel", "Queue Mgr", "Topic"]), st.integers(2366, 2371), FIELDS)
def test_any_configuration_event_is_either_read_rejected_or_skipped(kind, reason, data):
    found = parse_mq_records(json.dumps(config(1, "QM1", kind, reason, **data)))
    assert len(found.records) + len(found.refused) + found.needless.total() == 1


@pytest.mark.quick
@settings(deadline=None)
@given(st.lists(st.integers(0, 10_000), min_size=3, unique=True), st.integers(-900, 900))
def test_a_steady_offset_between_channel_starts_is_reported_as_a_clock_difference(seconds, apart):
    mine = [START + timedelta(seconds=x) for x in sorted(seconds)]
    starts = {("A", "C"): mine, ("B", "C"): [x + timedelta(seconds=apart) for x in mine]}
    found = clock_differences(starts, [("A", "B", "C")])
    assert [x.seconds for x in found] == ([apart] if abs(apart) >= 5 else [])


@pytest.mark.core
def test_a_channel_that_an_event_shares_through_a_namelist_is_a_doubt(spark, tmp_path):
    pipeline = Pipeline(spark, tmp_path, hops=8)
    pipeline.ingest(0)
    pipeline.load(0, 1)
    seconds = (day(0.1) - START).total_seconds()
    channel = {"channelType": "Clusrcvr", "channelName": "NEW.B", "clusterNamelist": "ALL"}
    write(tmp_path / "event.json", [config(seconds, "B", "Channel", reason=2367, **channel)])

    job = pipeline.api.daily(records=tmp_path / "event.json")
    assert job.verdict == "unknown"
    assert [doubt["kind"] for doubt in job.doubts] == ["INCOMPLETE_CHANGE"]
