"""`cw.topology`, `cw.route` and `cw.check`, as a Spark job uses them."""

from datetime import UTC, datetime
from decimal import Decimal

import pytest
from pyspark.sql import functions as F

import clwl_spark as cw
from clwl_spark.tables.routing import OUTCOME_RESULTS

pytestmark = pytest.mark.full

SCRIPTS = {
    "APP": "",
    "GATE": "ALTER QMGR REPOS(C)\nDEFINE QALIAS(FAR) TARGET(WORK) CLUSTER(C) DEFBIND(NOTFIXED)",
    "ONE": "ALTER QMGR REPOS(C)\nDEFINE QLOCAL(WORK) CLUSTER(C) DEFBIND(NOTFIXED) MAXMSGL(100)",
    "TWO": "DEFINE QLOCAL(WORK) CLUSTER(C) DEFBIND(NOTFIXED)\nDEFINE QLOCAL(REPLY)",
    "SPARE": "DEFINE QLOCAL(WORK) CLUSTER(C) DEFBIND(NOTFIXED) PUT(DISABLED)",
}
NOON = datetime(2026, 3, 2, 12, tzinfo=UTC)


def write_scripts(folder, **more):
    folder.mkdir()
    for name, script in SCRIPTS.items():
        other = "ONE" if name == "GATE" else "GATE"
        lines = [
            f"DEFINE CHANNEL(TO.{x}) CHLTYPE({kind}) CLUSTER(C) CONNAME('{x}')"
            for x, kind in ((name, "CLUSRCVR"), (other, "CLUSSDR"))
        ]
        text = "\n".join([*lines, script, more.get(name, ""), ""])
        (folder / f"{name}.mqsc").write_text(text)
    return folder


@pytest.fixture(scope="module")
def topology(spark, tmp_path_factory):
    return cw.topology(write_scripts(tmp_path_factory.mktemp("api") / "in"), spark=spark)


def puts(spark, count, name="WORK", first=1):
    return spark.range(first, first + count).select(
        F.lit("APP").alias("qmgr"),
        F.col("id").alias("put_seq"),
        F.lit(NOON).alias("put_time"),
        F.lit(name).alias("object_name"),
    )


def destinations(outcomes):
    return [x.dest_qmgr for x in outcomes.orderBy("put_seq").collect()]


@pytest.mark.quick
def test_own_columns_pass_through_and_invalid_rows_come_back(spark, topology):
    own = {
        "order.no": F.col("put_seq") * 10,
        "price": F.lit(Decimal("1.50")),
        "tags": F.array(F.lit("a")),
        "bind": F.when(F.col("put_seq") == 2, "SOMETIMES"),
    }
    messages = puts(spark, 3).select("*", *(x.alias(name) for name, x in own.items()))
    outcomes = messages.transform(cw.route, topology, hops=0)
    assert outcomes.columns == [*OUTCOME_RESULTS.names, "error", *own]
    rows = outcomes.orderBy("put_seq").collect()
    assert [(x.dest_qmgr, x.error, x["order.no"], x.bind) for x in rows] == [
        ("ONE", None, 10, None),
        (None, "UNKNOWN_BIND", 20, "SOMETIMES"),
        ("TWO", None, 30, None),
    ]
    assert {(x.price, *x.tags, x.object_name) for x in rows} == {(Decimal("1.50"), "a", "WORK")}


@pytest.mark.slow
def test_no_messages_give_no_rows_and_keep_the_state(spark, topology):
    _, first = cw.route(puts(spark, 1), topology, return_state=True, hops=0)
    none, same = cw.route(puts(spark, 0), topology, state=first, return_state=True, hops=0)
    assert (none.count(), same.collect()) == (0, first.collect())
    assert cw.route(puts(spark, 0), topology, hops=2).count() == 0
    assert destinations(cw.route(puts(spark, 1, first=2), topology, state=same, hops=0)) == ["TWO"]


def test_a_stored_state_can_be_overwritten_before_the_outcomes_are_read(spark, topology, tmp_path):
    cw.route(puts(spark, 1), topology, return_state=True, hops=0)[1].write.parquet(
        str(tmp_path / "s")
    )
    stored = spark.read.parquet(str(tmp_path / "s"))
    outcomes, state = cw.route(
        puts(spark, 1, first=2), topology, state=stored, return_state=True, hops=0
    )
    for file in (tmp_path / "s").glob("*.parquet"):
        file.unlink()
    assert (destinations(outcomes), [x.batch_id for x in state.collect()]) == (["TWO"], [1])
    with pytest.raises(cw.InputError, match="2 rows for APP"):
        cw.route(puts(spark, 1), topology, state=state.union(state))


@pytest.mark.parametrize(
    ("change", "options", "error", "words"),
    [
        (lambda x: x.drop("put_seq"), {"duplicates": "reject"}, cw.UsageError, "put_seq"),
        (lambda x: x, {"fields": {"qmgr": "sender"}}, cw.UsageError, "sender"),
        (lambda x: x, {"fields": {"queue": "qmgr"}}, cw.UsageError, "queue"),
        (lambda x: x.drop("object_name"), {}, cw.InputError, "object_name"),
        (lambda x: x.withColumn("Channel", F.lit(1)), {}, cw.InputError, "'Channel'"),
        (lambda x: x.collect(), {}, cw.UsageError, "pandas DataFrame"),
        (lambda x: x, {"senders": ["APP"]}, cw.UsageError, "only to a stream"),
        (lambda x: x, {"hops": 65}, cw.UsageError, "out of range"),
        (lambda x: x, {"algorithm": "v8"}, cw.UsageError, "v8"),
        (lambda x: x, {"bind_ttl": "1h"}, cw.UsageError, "binding_ttl"),
    ],
)
def test_bad_input_is_refused(spark, topology, change, options, error, words):
    with pytest.raises(error, match=words):
        cw.route(change(puts(spark, 1)), topology, **options)


@pytest.mark.slow
def test_check_doubts_multiplied_messages_unless_a_column_tells_them_apart(spark, topology):
    orders = puts(spark, 18).withColumnRenamed("put_seq", "line")
    time = F.timestamp_seconds(int(NOON.timestamp()) + F.col("line") % 6 * 700)
    orders = orders.withColumn("put_time", time)
    verdicts = [
        cw.check(cw.route(messages, topology), topology, messages=messages, state=None).verdict
        for messages in (orders, orders.drop("line"))
    ]
    assert verdicts == ["ok", "unknown"]


@pytest.mark.slow
def test_check_finds_changed_and_lost_outcomes_and_runs_own_gates(spark, topology, tmp_path):
    messages = puts(spark, 10)
    outcomes = cw.route(messages, topology, hops=0)
    spare = outcomes.withColumns({"dest_qmgr": F.lit("SPARE"), "channel": F.lit("TO.SPARE")})
    (tmp_path / "own.yml").write_text(
        "suite: own\nscope: outcomes\nrules:\n  - id: own.spare\n    title: t\n    why: w\n"
        "    remedy: r\n    sql: SELECT qmgr AS detail FROM outcomes WHERE dest_qmgr = 'SPARE'\n"
    )
    failed = cw.check(
        spare.limit(9), topology, messages=messages, gates=tmp_path / "own.yml", fail_on="never"
    )
    assert {*failed.findings["gate"]} >= {"outcomes.eliminated", "outcomes.lost", "own.spare"}
    with pytest.raises(cw.GateError):
        failed.raise_if_failed()


@pytest.mark.spark
def test_a_changed_input_fails_instead_of_losing_rows(spark, topology, tmp_path):
    table = str(tmp_path / "puts")
    puts(spark, 2).write.format("delta").save(table)
    outcomes = cw.route(spark.read.format("delta").load(table), topology, hops=0)
    puts(spark, 1, "FAR", first=3).write.format("delta").mode("append").save(table)
    with pytest.raises(Exception, match="have changed since"):
        outcomes.collect()


@pytest.mark.spark
def test_a_stream_follows_each_message_to_its_end(spark, topology, tmp_path):
    rows = [
        ("APP", 1, "FAR", "", 50),
        ("APP", 2, "FAR", "", 500),
        ("APP", 3, "AMQ.1234", "TWO", 1),
        ("APP", 4, "WORK", "", 1),
        ("APP", 5, "UNKNOWN", "", 1),
        ("GATE", 6, "WORK", "", 1),
        ("APP", 7, None, "", 1),
    ]
    names = "qmgr string, put_seq long, object_name string, object_qmgr string, msg_length int"
    batch = spark.createDataFrame(rows, names).withColumn("put_time", F.lit(NOON))
    batch.write.parquet(str(tmp_path / "in"))
    stream = spark.readStream.schema(batch.schema).parquet(str(tmp_path / "in"))
    live = cw.route(stream, topology, senders="APP")
    writer = live.writeStream.option("checkpointLocation", str(tmp_path / "checkpoint"))
    writer.trigger(availableNow=True).start(str(tmp_path / "out"), "parquet").awaitTermination()
    ends = spark.read.parquet(str(tmp_path / "out")).dropna(subset="disposition")
    found = ends.orderBy("put_seq").collect()
    assert [(x.disposition, x.final_qmgr, x.error) for x in found] == [
        ("delivered", "ONE", None),
        ("delivered", "TWO", None),
        ("delivered", "TWO", None),
        ("delivered", "ONE", None),
        ("refused", "APP", None),
        ("unknown", None, "NOT_PLANNED"),
        ("rejected", None, "NO_OBJECT"),
    ]
    assert (found[4].reason, found[4].cause_object) == (2085, "UNKNOWN")
    with pytest.raises(cw.InputError, match="NOBODY"):
        cw.route(stream, topology, senders=["NOBODY"])
    with pytest.raises(cw.UsageError, match="put_seq"):
        cw.route(stream.drop("put_seq"), topology)
