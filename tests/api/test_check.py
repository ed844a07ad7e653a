"""`cw.check` finds changed results and passes correct ones, with a topology that was read again."""

from types import SimpleNamespace

import pytest
from api.test_transformation import NOON, destinations, puts, write_scripts
from pyspark.sql import functions as F

import clwl_spark as cw
from clwl_spark.snapshots import private_source
from clwl_spark.spark.materialize import checkpoint
from clwl_spark.tables import HOP_ENDINGS, HOPS, MESSAGES, OUTCOMES, ROUTE_PLANS
from clwl_spark.tables.backlogs import HELD_PATHS
from clwl_spark.tables.published import FINAL_COUNTS

pytestmark = [pytest.mark.full, pytest.mark.slow]

SHARED = (
    "DEFINE QLOCAL(MORE) CLUSTER(C) DEFBIND(OPEN)\nDEFINE QLOCAL(INBOX)\n"
    "DEFINE SUB(S) TOPICSTR('news') DEST(INBOX)\n"
)
ESTATE = {
    "ONE": SHARED + "ALTER CHANNEL(TO.ONE) CHLTYPE(CLUSRCVR) CLWLWGHT(75)",
    "TWO": SHARED + "ALTER CHANNEL(TO.TWO) CHLTYPE(CLUSRCVR) CLWLWGHT(25)",
    "GATE": "DEFINE TOPIC(NEWS) TOPICSTR('news') CLUSTER(C)",
}


def traffic(spark, first):
    """The gateway's own puts to WORK alternate with those that it forwards from FAR."""
    name = "CASE put_seq%8 WHEN 0 THEN 'news' WHEN 1 THEN 'MORE' WHEN 2 THEN 'WORK' ELSE 'FAR' END"
    app = puts(spark, 48, first=first).withColumn("object_name", F.expr(name))
    both = app.union(puts(spark, 48, first=first).withColumn("qmgr", F.lit("GATE")))
    columns = {
        "put_time": F.timestamp_seconds(F.col("put_seq") + int(NOON.timestamp())),
        "object_type": F.expr("IF(object_name = 'news', 'TOPIC', 'QUEUE')"),
        "open_id": F.lit(7),
    }
    return checkpoint(both.withColumns(columns))


@pytest.fixture(scope="module")
def files(tmp_path_factory):
    return write_scripts(tmp_path_factory.mktemp("check") / "in", **ESTATE)


@pytest.fixture(scope="module")
def topology(spark, files):
    return cw.topology(files, spark=spark)


@pytest.fixture(scope="module")
def days(spark, files):
    """Two days, by hop limit and day, routed with another `Topology` object."""
    routing, found = cw.topology(files, spark=spark), {}
    for hops in (0, 4):
        state = None
        for day, first in ((1, 1), (2, 49)):
            messages = traffic(spark, first)
            rows, after = cw.route(messages, routing, hops=hops, state=state, return_state=True)
            found[hops, day] = SimpleNamespace(rows=checkpoint(rows), given=messages, state=state)
            state = after
    return found


def changed(rows, where, **values):
    return rows.withColumns({x: F.expr(f"IF({where}, {y}, {x})") for x, y in values.items()})


def reported(result):
    """Return the gates that name each put_seq of the gateway."""
    assert not result.value.broken
    gates = {}
    for gate in result.value.results:
        for row in (x for x in gate.found.rows if x.get("qmgr") == "GATE" and x.get("put_seq")):
            gates.setdefault(row["put_seq"], set()).add(gate.gate)
    return gates


OTHER_HOST = {
    "dest_qmgr": "IF(dest_qmgr = 'ONE', 'TWO', 'ONE')",
    "channel": "IF(dest_qmgr = 'ONE', 'TO.TWO', 'TO.ONE')",
}
CHANGES = [
    ("batch.routes", {"dest_qmgr": "'SPARE'", "channel": "'TO.SPARE'"}),
    ("batch.routes", {"dest_qmgr": "NULL"}),
    ("batch.routes", {"dest_object": "'MORE'"}),
    ("batch.routes", {"channel": "'TO.APP'"}),
    ("batch.routes", {"cluster": "'D'"}),
    ("batch.routes", {"xmitq": "'OTHER'"}),
    ("batch.routes", {"reason": "2085"}),
    ("batch.routes", {"is_local": "true"}),
    ("batch.puts", {"object_name": "'MORE'"}),
    ("batch.puts", {"snapshot_id": "'other'"}),
    ("batch.puts", {"put_time": "put_time + INTERVAL 1 HOUR"}),
    ("batch.puts", {"error": "'NO_OBJECT'"}),
    ("outcomes.binding", {"bound": "true"}),
    ("outcomes.lost", {"message_id": "X'01'"}),
    ("batch.choices", {"plan_id": "7"}),
    ("batch.choices", OTHER_HOST),
]
LATER_CHANGES = [
    ("batch.routes", {"disposition": "'dead_lettered'"}),
    ("batch.routes", {"final_qmgr": "'APP'"}),
    ("batch.routes", {"final_reason": "2053"}),
    ("batch.paths", {"at_qmgr": "'APP'"}),
    ("batch.paths", {"ends": "NULL"}),
    ("batch.paths", {"hop": "3"}),
    ("batch.puts", {"first_plan_id": "7"}),
    ("batch.choices", {"at_seq": "0"}),
    ("batch.choices", {"came_back": "true"}),
]


@pytest.mark.parametrize(("hops", "has_state"), [(0, False), (4, True)])
def test_each_changed_row_is_reported_and_no_other(days, topology, hops, has_state):
    day = days[hops, 2]
    first, later = ("hop = 1", "hop = 2") if hops else ("true", "true")
    changes = [(first, *x) for x in CHANGES] + [(later, *x) for x in LATER_CHANGES if hops]
    rows = day.rows.where(f"NOT (qmgr = 'GATE' AND put_seq = 49 AND {later})")
    rows = rows.union(rows.where(f"qmgr = 'GATE' AND put_seq = 50 AND {later}"))
    expected = {49: "outcomes.lost", 50: "outcomes.once"}
    expected = dict.fromkeys(expected, "batch.paths") if hops else expected
    for seq, (hop, gate, values) in enumerate(changes, 51):
        if has_state or gate != "batch.choices":
            where = f"qmgr = 'GATE' AND put_seq = {seq} AND {hop}"
            rows, expected[seq] = checkpoint(changed(rows, where, **values)), gate
    state = {"state": day.state} if has_state else {}
    found = reported(cw.check(rows, topology, messages=day.given, **state))
    assert found.keys() == expected.keys()
    assert {x: y for x, y in expected.items() if y not in found[x]} == {}


def test_reversed_weights_are_found(days, topology):
    rows = changed(days[0, 1].rows, "qmgr = 'GATE' AND NOT is_local", **OTHER_HOST)
    assert "outcomes.shares" in {*cw.check(rows, topology).findings["gate"]}


def test_rejected_messages_and_empty_batches_pass(spark, topology):
    messages = changed(puts(spark, 9).union(puts(spark, 1, first=2)), "put_seq = 5", qmgr="NULL")
    earlier = cw.route(puts(spark, 1), topology, hops=0)
    rows = cw.route(messages, topology, hops=4, duplicates="reject", earlier=earlier)
    cw.check(rows, topology, messages=messages, state=None, fail_on="never").raise_if_failed()
    assert cw.check(rows.limit(0), topology).findings.empty


@pytest.mark.spark
def test_a_batch_is_checked_without_the_embedded_engine(spark, topology, monkeypatch):
    messages = puts(spark, 6).withColumn("object_name", F.expr("IF(put_seq = 2, 'NO', 'FAR')"))
    hops = checkpoint(cw.route(messages, topology, hops=4))
    monkeypatch.setattr(private_source, "has_helper", lambda: False)
    result = cw.check(hops, topology, messages=messages, state=None, fail_on="never")
    assert not result.value.broken
    assert not result.failed
    assert not result.findings.empty


def test_a_sample_passes(days, topology):
    sample = days[4, 1].rows.where("xxhash64(put_seq, dest_qmgr, is_local) % 2 = 0")
    result = cw.check(sample, topology, fail_on="never")
    assert result.findings.empty, str(result)


def test_a_topology_can_follow_an_equal_one(spark, tmp_path):
    same = write_scripts(tmp_path / "same")
    other = write_scripts(tmp_path / "other", ONE="ALTER QLOCAL(WORK) PUT(DISABLED)")
    week = cw.topology(same, spark=spark)
    for second, folder in ((2, same), (3, other), (5, same)):
        week = cw.topology(folder, after=week, valid_from=NOON.replace(second=second))
    at = F.timestamp_seconds(F.col("put_seq") + int(NOON.timestamp()))
    messages = puts(spark, 6).withColumn("put_time", at)
    outcomes = cw.route(messages, week, hops=0)
    assert destinations(outcomes) == ["ONE", "TWO", "TWO", "TWO", "ONE", "TWO"]
    assert {*cw.check(outcomes, week, messages=messages).findings["gate"]} == {"batch.followed"}


@pytest.mark.core
def test_own_columns_can_have_the_names_of_a_lakes_columns(spark, topology):
    messages = traffic(spark, 1)
    returned = cw.route(messages, topology, hops=4).columns
    tables = (HOPS, OUTCOMES, HOP_ENDINGS, HELD_PATHS, FINAL_COUNTS, ROUTE_PLANS)
    names = {name for table in tables for name in table.names}
    names -= {*returned, *MESSAGES.names, "at_qmgr"}  # at_qmgr tells hops from outcomes.
    messages = messages.withColumns({name: F.lit("ours") for name in sorted(names)})

    rows = cw.route(messages, topology, hops=4)
    result = cw.check(rows, topology, messages=messages, state=None, fail_on="never")
    assert not result.failed
    assert not result.value.broken
