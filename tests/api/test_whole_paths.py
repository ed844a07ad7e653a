"""Hops outside a single batch call: in a stream, and after they were stored."""

import re
from pathlib import Path

import pytest
from api.test_plan_ahead import assert_same_rows
from api.test_transformation import destinations, puts, write_scripts
from pyspark.errors import PySparkException
from support.estates.week import DAYS, SCHEMA, Week

import clwl_spark as cw
from clwl_spark.spark.materialize import inline

pytestmark = [pytest.mark.full, pytest.mark.slow]

MANUAL = Path(__file__).parents[2] / "docs/reference/transformation.md"


def topology_of(spark, week, days, folder):
    topology = None
    for day in map(week.days.get, days):
        dumps, since = day.estate.write(folder / day.name), f"{day.date}T06:00:00Z"
        topology = cw.topology(dumps, spark=spark, name=day.name, valid_from=since, after=topology)
    return topology


def week_puts(spark, week, days):
    return spark.createDataFrame([y.row() for x in days for y in week.days[x].puts], SCHEMA)


@pytest.fixture
def one_partition(spark):
    before = spark.conf.get(name := "spark.sql.shuffle.partitions")
    spark.conf.set(name, "1")
    yield
    spark.conf.set(name, before)


@pytest.mark.spark
@pytest.mark.usefixtures("one_partition")
def test_the_printed_stream_follows_changing_topologies_like_one_batch(spark, tmp_path):
    blocks = re.findall(r"```py\n(.*?)```", MANUAL.read_text(), re.DOTALL)
    (recipe,) = (x for x in blocks if "current_topology" in x)
    week, source = Week(), tmp_path / "puts"
    # Each topology lacks the earlier days. On Wednesday, only the checkpoint knows a handle's host.
    periods = [DAYS[:2], DAYS[2:3]]

    def current_topology():
        days = periods.pop(0)
        week_puts(spark, week, days).write.parquet(str(source), mode="append")
        return topology_of(spark, week, days, tmp_path)

    source.mkdir()
    names = {"cw": cw, "stream": spark.readStream.schema(SCHEMA).parquet(str(source)), "pause": 0}
    names |= {"root": tmp_path, "is_running": lambda: periods, "current_topology": current_topology}
    exec(recipe, names)  # noqa: S102
    days = DAYS[:3]
    batch = cw.route(week_puts(spark, week, days), topology_of(spark, week, days, tmp_path))
    assert_same_rows(spark.read.parquet(str(tmp_path / "hops")), batch)


@pytest.mark.spark
@pytest.mark.usefixtures("one_partition")
def test_a_stream_never_guesses_what_its_checkpoint_means(spark, tmp_path):
    def run(number, scripts, **options):
        batch = puts(spark, 1, first=number).selectExpr("*", "'ON_OPEN' bind", "1L open_id")
        batch.write.parquet(str(tmp_path / "in"), mode="append")
        stream = spark.readStream.schema(batch.schema).parquet(str(tmp_path / "in"))
        topology = cw.topology(write_scripts(tmp_path / str(number), **scripts), spark=spark)
        writer = cw.route(stream, topology, senders="APP", **options).writeStream
        writer = writer.option("checkpointLocation", str(tmp_path / "checkpoint"))
        writer.trigger(availableNow=True).start(str(tmp_path / "out"), "parquet").awaitTermination()

    run(1, {})
    run(2, {"ONE": "DELETE QLOCAL(WORK)"})
    with pytest.raises(PySparkException, match="SCHEMA_NOT_COMPATIBLE"):
        run(3, {}, hops=0)
    ends = spark.read.parquet(str(tmp_path / "out")).dropna(subset="disposition").orderBy("put_seq")
    assert [x.disposition for x in ends.collect()] == ["delivered", "unknown"]


@pytest.mark.spark
@pytest.mark.usefixtures("one_partition")
def test_a_checkpoint_of_first_hops_keeps_its_limit_and_its_history(spark, tmp_path):
    topology = cw.topology(write_scripts(tmp_path / "in"), spark=spark)

    def run(name, change=lambda rows: rows, **options):
        stream = spark.readStream.schema(puts(spark, 1).schema).parquet(str(tmp_path / "puts"))
        writer = change(cw.route(stream, topology, senders="APP", **options)).writeStream
        writer = writer.option("checkpointLocation", str(tmp_path / f"{name}.checkpoint"))
        writer.trigger(availableNow=True).start(str(tmp_path / name), "parquet").awaitTermination()
        return spark.read.parquet(str(tmp_path / name))

    puts(spark, 1).write.parquet(str(tmp_path / "puts"))
    columns = run("first", hops=0).columns
    puts(spark, 1, first=2).write.parquet(str(tmp_path / "puts"), mode="append")
    with pytest.raises(PySparkException, match="hops=0"):
        run("first", change=lambda rows: rows.where("true"))
    outcomes = run("first")
    assert (outcomes.columns, destinations(outcomes)) == (columns, ["ONE", "TWO"])

    # A new checkpoint takes over the history of the earlier puts from their state.
    _, state = cw.route(puts(spark, 1), topology, return_state=True)
    puts(spark, 1, first=2).write.parquet(str(tmp_path / "puts"), mode="overwrite")
    ends = run("whole", state=state).dropna(subset="disposition")
    assert [(row.final_qmgr, row.disposition) for row in ends.collect()] == [("TWO", "delivered")]


def test_another_program_explains_any_selection_of_stored_hops(spark, tmp_path):
    week, days = Week(), DAYS[1:3]
    job, later = (topology_of(spark, week, days, tmp_path) for _ in range(2))
    hops = inline(cw.route(week_puts(spark, week, days), job))
    for stored in (hops, hops.where("disposition = 'dead_lettered'")):
        expected = job.endings().join(stored, "ending_id", "left_semi").collect()
        assert expected
        assert sorted(later.endings(stored).collect()) == sorted(expected)


@pytest.mark.spark
def test_sparks_cache_is_released(spark, tmp_path):
    def cached():
        return {*spark.sparkContext._jsc.getPersistentRDDs()}

    topology, before = cw.topology(write_scripts(tmp_path / "in"), spark=spark), cached()
    messages = puts(spark, 200).selectExpr(
        "qmgr", "put_seq", "put_time", "'Q' || put_seq object_name"
    )
    with topology.temporary_results():
        outcomes, _ = cw.route(messages, topology, return_state=True, hops=0)
        assert outcomes.count() == 200
        assert cached() - before
    assert not cached() - before
    assert topology.plans().count()
