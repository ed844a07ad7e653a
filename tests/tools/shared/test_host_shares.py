"""The view `host_shares` on random histories, and each of its reasons on a day of its own."""

from collections import Counter, defaultdict
from datetime import timedelta
from random import Random

import pytest
from lakehouse.questions.asking import comparable, duck, rows_of, with_views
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
from support.lakes.checked import mark_checked
from support.lakes.lake_rows import stored_rows, tables_of
from support.lakes.waiting_worlds import NEWEST, routed_lake
from support.random_cases.seed import CASES, SEED

import clwl_spark as cw
from clwl_spark.lakehouse.choice_changes.listing import list_choice_changes
from clwl_spark.mq.algorithm.rules import rule_numbers_in_order
from clwl_spark.routing.links.hops import paths_by_snapshot
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.spark.frames import to_arrow
from clwl_spark.tables.timestamps import HOUR
from clwl_spark.time_options import TimeSpan
from clwl_spark.tools.explain.explain import ExplainRequest, explain_with_paths, planning_request
from clwl_spark.tools.shared.host_shares import read_host_shares

pytestmark = pytest.mark.full

# The snapshots do not start on the ten minutes of the stored counts.
STEP = timedelta(minutes=63)
STARTS = {f"S{number}": NOON + number * STEP for number in range(5)}
MIDNIGHT = NOON + timedelta(hours=12)
ENDS = ("arrived", "waiting", "failed", "unknown")
FAULTS = {
    "status": ("RUNNING", "INACTIVE", "RETRYING", "STOPPED", "BINDING"),
    "put_enabled": (True, False),
    "suspended": (False, True),
    "clwlwght": (50, 10, 90),
    "clwlrank": (0, 3),
    "clwlprty": (0, 5),
    "is_shared": (True, False),
}


def estate(name, hosts, *, defbind="NOTFIXED", uplink="RUNNING", **gateway):
    """APP puts to IN, an alias on GW for Q. `hosts` has the attributes that are not the default."""
    front, back, app, gate = (f"{name}.{part}" for part in ("F", "B", "APP", "GW"))
    yield from (qmgr(app), rcvr(app, front), sender(app, gate, uplink))
    yield qmgr(gate, deadq="DEAD", **gateway)
    yield from (rcvr(gate, front), rcvr(gate, back), queue(gate, "DEAD"))
    yield alias(gate, f"{name}.IN", f"{name}.Q", cluster=front, defbind="NOTFIXED")
    for short_name, values in hosts.items():
        host = f"{name}.{short_name}"
        channel = {
            key: values[key] for key in values.keys() & {"clwlwght", "clwlprty", "suspended"}
        }
        instance = {key: values[key] for key in values.keys() & {"put_enabled", "clwlrank"}}
        yield from (qmgr(host), rcvr(host, back, **channel))
        yield sender(gate, host, values.get("status", "RUNNING"))
        cluster = back if values.get("is_shared", True) else ""
        yield queue(host, f"{name}.Q", cluster, defbind=defbind, **instance)


def puts(name, target, minutes=range(0, 315, 3), first_seq=1, **options):
    for number, minute in enumerate(minutes):
        time = NOON + timedelta(minutes=minute)
        yield message(name, target, first_seq + 2 * number, put_time=time, **options)


def random_history(name, random):
    hosts = {f"H{number}": {} for number in range(random.randint(2, 4))}
    defbind = random.choice(["NOTFIXED", "NOTFIXED", "OPEN"])
    for snapshot_id in STARTS:
        for _ in range(random.randint(0, 3)):
            attribute = random.choice(list(FAULTS))
            hosts[random.choice(list(hosts))][attribute] = random.choice(FAULTS[attribute])
        uplink = random.choice(["RUNNING"] * 4 + ["RETRYING"])
        yield from at(snapshot_id, *estate(name, hosts, defbind=defbind, uplink=uplink))


def planned_history(name, *steps, **options):
    """Each step has the hosts of a snapshot, and the last one stays."""
    for number, snapshot_id in enumerate(STARTS):
        hosts = steps[min(number, len(steps) - 1)]
        yield from at(snapshot_id, *estate(name, hosts, **options))


def two(**second):
    return {"A": {}, "B": second}


def weighted(**second):
    return {"A": {"clwlwght": 25}, "B": {"clwlwght": 25, **second}}


def planned_cases():
    retrying = {"status": "RETRYING"}
    yield from planned_history("OUT", two(), two(**retrying), two(), two(status="INACTIVE"))
    yield from planned_history("LAG", weighted(), weighted(put_enabled=False), weighted())
    yield from planned_history("PIN", two(), two(status="STOPPED"), two())
    yield from planned_history("MOVE", {"A": retrying, "B": retrying}, two(**retrying))
    yield from planned_history("MRU", two(), clwlmruc=1)
    yield from planned_history("MIX", two())
    primary = {"clwlprty": 5}
    stopped = primary | {"status": "STOPPED"}
    yield from planned_history("BACK", two(**primary), two(**stopped), two(**primary))
    live = {"A": {"clwlprty": 5}, "B": {"clwlprty": 5}}
    # The standby's weight decides nothing, and A's only once the rank is back.
    mistake = {"A": {"clwlprty": 5, "clwlwght": 25}, "DR": {"clwlrank": 1, "clwlwght": 10}}
    later = {"A": mistake["A"], "DR": {"clwlwght": 10}}
    yield from planned_history("RANK", live | {"DR": {}}, live | mistake, live | later)
    yield from planned_history("GONE", two(), two(is_shared=False), two())
    yield from planned_history("IDLE", two(), two(), two(), two(suspended=True))
    yield from planned_history("LATE", two(), two(put_enabled=False))
    yield from planned_history("FLAP", two(**retrying), two(), two(**retrying), two())
    yield from planned_history("DAYS", two(), two(), two(), two(), two(put_enabled=False))
    yield from planned_history("HERE", {"A": {}}, clwluseq="ANY")
    for snapshot_id in STARTS:
        hosts = [("GW", "Q"), ("GW", "OTHER"), ("A", "OTHER")]
        yield from at(snapshot_id, *(queue(f"HERE.{x}", f"HERE.{y}", "HERE.B") for x, y in hosts))
    yield from planned_history("TWO", two())
    yield from planned_history("KEEP", two())
    yield from at("S1", queue("KEEP.GW", "KEEP.Q", "KEEP.B", defbind="NOTFIXED"))
    yield from planned_history("STRAY", two())
    yield from at("S1", queue("STRAY.GW", "STRAY.Q"))
    for snapshot_id in STARTS:
        status = "RETRYING" if snapshot_id == "S1" else "RUNNING"
        second = [rcvr("TWO.B", "TWO.B", "TO.B2"), sender("TWO.GW", "TWO.B", status, "TO.B2")]
        yield from at(snapshot_id, *second)
        uplink = "RUNNING" if snapshot_id == "S0" else "RETRYING"
        yield from at(snapshot_id, *estate("UP", two(), uplink=uplink))
        others = [queue(f"MIX.{host}", "MIX.OTHER", "MIX.B") for host in "AB"]
        subscribers = [proxy("MRU.GW", "news", f"MRU.{host}") for host in "AB"]
        yield from at(snapshot_id, *others, *subscribers, topic("MRU.A", "NEWS", "news", "MRU.B"))


def planned_puts():
    for name in ("OUT", "BACK", "TWO", "KEEP", "STRAY", "UP", "RANK", "GONE", "FLAP"):
        yield from puts(f"{name}.APP", f"{name}.IN")
    yield from puts("DAYS.APP", "DAYS.IN", [0, 1, 721, 722, 723, 721 + 1440, 722 + 1440])
    yield from puts("HERE.GW", "HERE.Q")
    yield from puts("HERE.GW", "HERE.OTHER", first_seq=2)
    yield from puts("STRANGER", "STRANGE.Q", range(3))
    yield from puts("IDLE.APP", "IDLE.IN", range(10))
    yield from puts("LATE.APP", "LATE.IN", range(100, 110))
    for name in ("LAG", "MOVE", "MRU", "MIX"):
        yield from puts(f"{name}.GW", f"{name}.Q")
    yield from puts("MIX.GW", "MIX.OTHER", first_seq=2)
    yield from puts("PIN.GW", "PIN.Q", [0], bind="NOT_FIXED")
    yield from puts("PIN.GW", "PIN.Q", range(3, 315, 3), 2, bind="ON_OPEN", open_id=1)
    yield from puts("MRU.GW", "news", [400, 401], 1000, object_type="TOPIC")


RANDOM = [f"R{number}" for number in range(max(CASES // 4, 1))]


@pytest.fixture(scope="module")
def lake(spark, tmp_path_factory):
    random = Random(SEED)
    rows = [snapshot(name, (start - NOON) / timedelta(hours=1)) for name, start in STARTS.items()]
    rows += planned_cases()
    messages = list(planned_puts())
    for name in RANDOM:
        rows += random_history(name, random)
        for sender_name, target in ((f"{name}.APP", f"{name}.IN"), (f"{name}.GW", f"{name}.Q")):
            options = random.choice([{}, {}, {"bind": "AS_Q_DEF", "open_id": 1}])
            messages += puts(sender_name, target, sorted(random.sample(range(315), 40)), **options)
    lake = routed_lake(spark, tmp_path_factory.mktemp("shares"), tables(*rows), messages)
    mark_checked(lake)
    cw.lake(lake.root, spark=spark).route(hops=8)  # This follows the messages that wait.
    return lake


@pytest.fixture(scope="module")
def opened(lake):
    return cw.lake(lake.root, spark=lake.spark)


@pytest.fixture(scope="module")
def traffic(opened):
    return to_arrow(opened.view("traffic")).to_pylist()


@pytest.fixture(scope="module")
def shares(lake, traffic):
    return read_host_shares(lake, {row["object_name"] for row in traffic}, width=HOUR)


def ends_in_traffic(rows):
    totals = Counter()
    for row in rows:
        end = row["progress"].removesuffix("_late").replace("no_subscriber", "unknown")
        totals[row["object_name"], end] += row["messages"]
    return totals


def ends_in_shares(rows):
    totals = Counter()
    for row in rows:
        for end in ENDS:
            totals[row.object_name, end] += getattr(row, end)
    return +totals


@pytest.mark.core
def test_the_ends_add_up_to_traffic(shares, traffic):
    expected = ends_in_traffic(traffic)
    assert {"arrived", "waiting", "failed"} <= {end for _, end in expected}
    assert ends_in_shares(shares.rows) == expected
    assert ends_in_shares(shares.intervals) == expected


def test_each_host_has_the_arrivals_that_traffic_gives_it(shares, traffic):
    expected = Counter()
    for row in traffic:
        expected[row["object_name"], row["final_qmgr"]] += row["messages"] * row["has_arrived"]
    found = Counter()
    for row in shares.rows:
        found[row.object_name, row.host] += row.arrived
    assert +found == +expected


def test_a_period_cuts_stretches_and_still_adds_up(lake, opened):
    period = TimeSpan(NOON + timedelta(minutes=74), NOON + timedelta(minutes=203))
    traffic = to_arrow(opened.view("traffic", since=period.since, until=period.until)).to_pylist()
    rows = read_host_shares(lake.during(period), {row["object_name"] for row in traffic}).rows
    assert ends_in_shares(rows) == ends_in_traffic(traffic)
    assert all(period.since <= row.starts_at < row.ends_at <= period.until for row in rows)
    assert not any(row.change for row in rows if row.starts_at == period.since)


def hosts_in_explanation(explanation):
    """Return each host's last candidate, which is a route if it has any."""
    order = [*rule_numbers_in_order(NEWEST.algorithm), None]
    candidates = sorted(explanation.candidates, key=lambda row: order.index(row["eliminated_by"]))
    return {candidate["dest_qmgr"]: candidate for candidate in candidates}


def test_the_reasons_agree_with_explain_throughout_each_stretch(lake, shares):
    by_snapshot = defaultdict(list)
    for stretch in shares.stretches():
        first = stretch[0]
        for name, start in STARTS.items():
            is_within = first.starts_at < start + STEP and start < first.ends_at
            if is_within and first.qmgr.startswith("R"):
                put = (first.qmgr, first.at_object_name, first.at_object_qmgr, first.object_type)
                by_snapshot[name].append((ExplainRequest(*put, name, first.via), stretch))

    paths_of = paths_by_snapshot(lake, RuleSet(NEWEST))
    rules = set()
    for name, cases in by_snapshot.items():
        paths = paths_of(name)
        paths.plans_of([planning_request(request, name) for request, _ in cases])
        for request, stretch in cases:
            explanation = explain_with_paths(paths, snapshot_catalog(lake), request)
            rules |= check_stretch(stretch, explanation)
    assert len(rules) > 3


def check_stretch(stretch, explanation):
    candidates = hosts_in_explanation(explanation)
    rows = {row.host: row for row in stretch}
    assert candidates.keys() <= rows.keys()
    assert sum(row.share for row in stretch) == pytest.approx(1)
    for host, candidate in candidates.items():
        row = rows[host]
        routes = [route for route in explanation.routes if route["dest_qmgr"] == host]
        assert row.rule == candidate["eliminated_by"]
        assert row.expected_share == pytest.approx(sum(route["expected_share"] for route in routes))
        assert row.reason_kind != "unknown"
        value = {
            None: "",
            4: f"CLWLRANK {candidate['queue_rank']}",
            5: "PUT(DISABLED)",
            7: "suspended",
            13: f"CLWLPRTY {candidate['channel_prty']}",
        }.get(row.rule, f"channel {candidate['channel']} is {candidate['status']}")
        assert value in row.reason
    return {row.rule for row in stretch}


def test_the_view_has_the_readers_rows_on_the_engine_and_in_duckdb(lake, opened, shares):
    datasets = {name: stored_rows(lake.root, name) for name in tables_of(lake.root)}
    in_duckdb = rows_of(with_views(duck(datasets)), "SELECT * FROM host_shares")
    on_engine = to_arrow(opened.view("host_shares")).to_pylist()
    read = [{name: getattr(row, name) for name in on_engine[0]} for row in shares.rows]
    read = [row | {"reason_kind": str(row["reason_kind"])} for row in read]
    expected, *others = (sorted(comparable(rows), key=str) for rows in (read, on_engine, in_duckdb))
    assert others == [expected, expected]


def stretches_of(shares, name):
    """Return the gateway's stretches for a name, each as its rows by the host's short name."""
    return [
        {row.host.rpartition(".")[2]: row for row in stretch}
        for stretch in shares.stretches()
        if stretch[0].object_name == name and stretch[0].qmgr.endswith("GW")
    ]


@pytest.mark.core
def test_an_outage_behind_a_gateway_is_one_stretch_and_an_idle_channel_is_none(shares):
    before, during, after = stretches_of(shares, "OUT.IN")
    assert [stretch["B"].messages for stretch in (before, during, after)] == [10, 0, 32]
    lost = during["B"]
    assert (lost.qmgr, lost.queue, lost.hop, lost.rule) == ("OUT.GW", "OUT.Q", 2, 8)
    assert (lost.starts_at, lost.ends_at) == (STARTS["S1"], STARTS["S2"])
    assert after["B"].ends_at == MIDNIGHT
    assert "channel TO.OUT.B is RETRYING" in lost.change
    assert (lost.has_changed, during["A"].has_changed, before["B"].change) == (True, False, None)


@pytest.mark.core
def test_a_host_that_loses_one_of_two_channels_has_that_reason(shares):
    before, during, after = (stretch["B"] for stretch in stretches_of(shares, "TWO.IN"))
    assert [row.expected_share for row in (before, during)] == pytest.approx([2 / 3, 1 / 2])
    assert during.rule is None
    for text in (during.reason, during.change, after.change):
        assert "TO.B2 is RETRYING" in text


@pytest.mark.core
def test_a_failover_and_its_end_are_changes_of_the_primary(shares):
    _, during, after = stretches_of(shares, "BACK.IN")
    assert (during["A"].share, after["A"].share) == (1, 0)
    for stretch in (during, after):
        assert "TO.BACK.B is STOPPED" in stretch["B"].change


@pytest.mark.core
@pytest.mark.parametrize("name", ["KEEP", "STRAY"])
def test_a_gateway_that_keeps_the_messages_still_lists_its_hosts(shares, name):
    _, during, after = stretches_of(shares, f"{name}.IN")
    found = {host: (row.arrived, row.expected_share) for host, row in during.items()}
    assert found == {"A": (0, 0), "B": (0, 0), "GW": (21, 1)}
    assert (during["A"].starts_at, during["A"].ends_at) == (STARTS["S1"], STARTS["S2"])
    assert f"{name}.GW" in during["A"].change
    assert f"{name}.GW" in after["A"].change


@pytest.mark.core
def test_a_queues_chart_shows_the_messages_that_wait_before_its_gateway(opened):
    episodes = opened.chart("UP.Q").shares
    waiting = episodes[episodes["waiting"] > 0]
    assert (waiting["waiting"].tolist(), episodes["arrived"].sum()) == ([84], 21)
    assert "TO.UP.GW is RETRYING" in waiting["reason"].item()


def test_incident_counts_bound_messages_only_since_their_route_was_lost(opened):
    found = opened.incident("PIN.Q", NOON + timedelta(minutes=30), until=STARTS["S2"])
    in_view = [row.bound for row in found.incident.shares.rows if row.rule]
    assert [row.messages for row in found.incident.bound] == in_view == [21]


def test_incident_names_a_host_that_was_out_for_the_whole_period(opened):
    found = opened.incident("OUT.Q", STARTS["S1"] + timedelta(minutes=5), until=STARTS["S2"])
    (headline,) = (line for line in str(found).splitlines() if line.startswith("OUT.Q since"))
    assert "OUT.B" in headline


def test_catching_up_is_a_stretch_of_its_own(shares):
    _, _, behind, level = stretches_of(shares, "LAG.Q")
    assert (behind["B"].reason_kind, level["B"].reason_kind) == ("catching_up", "weights")
    assert behind["B"].messages - behind["A"].messages in range(20, 24)  # It missed 21.
    assert abs(level["B"].messages - level["A"].messages) <= 1
    assert STARTS["S2"] < behind["B"].ends_at == level["B"].starts_at


def test_a_handle_stays_with_an_eliminated_host(shares):
    before, during, _ = stretches_of(shares, "PIN.Q")
    assert (before["B"].reason_kind, before["B"].bound) == ("bound", 19)
    stopped = during["B"]
    assert (stopped.rule, stopped.bound, stopped.delayed, stopped.arrived) == (8, 21, 21, 21)


@pytest.mark.parametrize(
    ("name", "kind"),
    [
        ("MOVE.Q", "moved"),
        ("MRU.Q", "recently_used"),
        ("MIX.Q", "shared_channels"),
        ("HERE.Q", "shared_channels"),
        ("HERE.OTHER", "shared_channels"),
    ],
)
def test_an_uneven_split_between_equal_routes_has_its_reason(shares, name, kind):
    first = stretches_of(shares, name)[0]
    assert sorted(row.share for row in first.values()) == [0, 1]
    assert {(row.expected_share, row.reason_kind) for row in first.values()} == {(0.5, kind)}


@pytest.mark.core
def test_no_row_spans_two_days_and_an_idle_host_has_one_for_each(shares):
    rows = [row for row in shares.rows if row.queue == "DAYS.Q"]
    days = [(row.put_date - NOON.date()).days for row in rows]
    assert [(day, row.messages) for day, row in zip(days, rows, strict=True)] == [
        (0, 1), (0, 1), (1, 3), (1, 0), (2, 2), (2, 0),
    ]  # fmt: skip
    for row in shares.rows:
        last = row.ends_at - timedelta(microseconds=1)
        assert row.starts_at.date() == row.put_date == last.date()
    assert [row.changed_at for row in rows if row.has_changed] == [STARTS["S4"]]

    _, disabled = stretches_of(shares, "DAYS.IN")
    assert (disabled["A"].starts_at, disabled["A"].messages) == (STARTS["S4"], 5)


def test_the_puts_of_a_sender_that_is_not_in_the_topology_are_unknown(shares):
    (row,) = (row for row in shares.rows if row.qmgr == "STRANGER")
    assert (row.unknown, row.failed, row.reason_kind) == (3, 0, "unknown")
    assert "2085" not in row.reason


def test_the_copies_of_a_publication_are_not_balanced(shares):
    (copies,) = stretches_of(shares, "news")
    assert [(row.messages, row.reason_kind) for row in copies.values()] == [(2, "only_route")] * 2


def test_a_put_joins_its_plan(opened):
    rows = opened.sql(
        "SELECT v.reason, count(*) FROM puts AS p JOIN host_verdicts AS v "
        "ON v.plan_id = p.first_plan_id WHERE p.object_name = 'LAG.Q' AND v.rule = 5 GROUP BY 1"
    )
    assert [messages for _, messages in rows.collect()] == [21]


@pytest.mark.parametrize("until", ["S2", pytest.param("S3", marks=pytest.mark.core)])
def test_incident_finds_an_outage_that_has_ended_and_nothing_after_its_period(opened, until):
    found = opened.incident("OUT.Q", STARTS["S1"], until=STARTS[until]).to_json()
    statuses = [(change["snapshot_id"], change["new"]) for change in found["changes"]]
    assert statuses == [("S1", "RETRYING"), ("S2", "RUNNING")][: len(found["between"])]
    assert found["between"] == [name for name in STARTS if "S1" <= name < until]
    assert [row["host"] for row in found["shares"] if row["rule"] == 8] == ["OUT.B"]
    assert sum(row["arrived"] for row in found["shares"]) == 21 * len(found["between"])


def test_deciding_rules_lists_a_rule_that_was_never_the_last(spark, tmp_path):
    hosts = {"A": {"clwlprty": 5}, "B": {"clwlprty": 5, "status": "RETRYING"}, "STANDBY": {}}
    rows = tables(*estate("E", hosts))
    lake = routed_lake(spark, tmp_path, rows, list(puts("E.GW", "E.Q", range(7))))
    answer = cw.lake(lake.root, spark=spark).ask("deciding-rules").set_index("rule")
    assert answer["eliminated_messages"].to_dict() == {13: 7, 8: 7}
    assert answer["messages_decided"].to_dict() == {13: 7, 8: 0}
    assert "RETRYING" in answer["example"][8]


@pytest.fixture(scope="module")
def changes(lake):
    return list_choice_changes(lake, lambda: RuleSet(NEWEST))


# Each snapshot has 21 messages.
@pytest.mark.parametrize(
    ("name", "expected"),
    [
        pytest.param(
            "RANK",
            [("DR", "CLWLRANK", "S1", "S2", 21), ("A", "CLWLWGHT", "S1", None, 10.5)],
            marks=pytest.mark.core,
        ),
        ("OUT", [("GW", "STATUS", "S1", "S2", 10.5)]),
        ("BACK", [("GW", "STATUS", "S1", "S2", 21)]),
        ("TWO", [("GW", "STATUS", "S1", "S2", 3.5)]),
        ("GONE", [("B", "CLUSTER", "S1", "S2", 10.5)]),
        ("KEEP", [("GW", "CLUSTER", "S1", "S2", 21)]),
        ("IDLE", [("B", "SUSPEND", "S3", None, 0)]),
        ("LATE", [("B", "PUT", "S1", None, 5)]),
        ("MIX", []),
        ("UP", []),
    ],
)
def test_a_change_of_choice_has_its_object_times_and_moved_messages(changes, name, expected):
    found = [
        (change.qmgr, change.attribute, change.at, change.until, change.messages)
        for change in changes
        if f"{name}.Q" in change.queues or f"{name}.IN" in change.queues
    ]
    assert found == [
        (f"{name}.{host}", attribute, STARTS[at], STARTS.get(until), pytest.approx(moved, abs=1))
        for host, attribute, at, until, moved in expected
    ]


def test_an_outage_after_a_recovery_is_a_change_of_its_own(changes):
    found = {
        change.snapshot_id: (change.is_recovery, change.is_undone)
        for change in changes
        if "FLAP.Q" in change.queues
    }
    assert found == {"S1": (True, False), "S2": (False, True)}


def test_each_change_of_expected_shares_has_a_listed_cause(shares, changes):
    times = {(queue, t) for each in changes for queue in each.queues for t in (each.at, each.until)}
    previous = {}
    for stretch in shares.stretches():
        first = stretch[0]
        expected = {row.host: round(row.expected_share, 6) for row in stretch if row.expected_share}
        start, earlier = previous.get(first.chooser, (None, expected))
        if expected != earlier:
            assert any(
                queue == first.object_name and time and start < time <= first.starts_at
                for queue, time in times
            ), first
        previous[first.chooser] = (first.starts_at, expected)


def test_a_change_at_the_start_of_a_period_is_listed_and_an_earlier_one_is_not(lake):
    def attributes(since):
        period = lake.during(TimeSpan(since, STARTS["S2"]))
        found = list_choice_changes(period, lambda: RuleSet(NEWEST), names=["RANK.Q"])
        return [(change.attribute, change.until) for change in found]

    assert attributes(STARTS["S1"]) == [("CLWLRANK", None)]
    assert attributes(STARTS["S1"] + timedelta(minutes=1)) == []


@pytest.mark.core
def test_incident_ranks_the_changes_and_leaves_the_standby_design_alone(opened):
    found = opened.incident("RANK.Q", STARTS["S1"] - timedelta(minutes=30))
    changes = found.choice_changes
    assert changes["undo"].tolist() == [
        ["ALTER QLOCAL(RANK.Q) CLWLRANK(0)"],
        ["ALTER CHANNEL(TO.RANK.A) CHLTYPE(CLUSRCVR) CLWLWGHT(50)"],
    ]
    assert changes["undone_at"].notna().tolist() == [True, False]
    assert [step.partition(":")[0] for step in found.advice] == ["on RANK.A"]
    assert found.to_json()["causes"] == []


def test_incident_does_not_advise_to_undo_a_repair(opened):
    found = opened.incident("RANK.Q", STARTS["S1"] + timedelta(minutes=30))
    (repair,) = (each for each in found.incident.choice_changes if each.change.qmgr == "RANK.DR")
    assert (repair.reverts, repair.undo) == (STARTS["S1"], ())


@pytest.mark.parametrize(
    ("name", "undo"),
    [
        ("GONE", "ALTER QLOCAL(GONE.Q) CLUSTER('GONE.B')"),
        ("KEEP", "DELETE QLOCAL(KEEP.Q)"),
        ("BACK", "START CHANNEL(TO.BACK.B)"),
    ],
)
def test_incident_knows_that_a_change_was_undone_after_its_period(opened, name, undo):
    found = opened.incident(f"{name}.IN", STARTS["S1"], until=STARTS["S2"])
    (change,) = found.incident.choice_changes
    assert (change.undo, change.undone_at, change.steps) == ([undo], STARTS["S2"], [])
