"""A job that calls `cw.route` fails instead of losing messages, and can then be retried."""

import random
import re
from datetime import date
from pathlib import Path

import pytest
from pyspark.errors import PySparkException
from pyspark.sql import functions as F

import clwl_spark as cw
from clwl_spark.routing import transform
from clwl_spark.routing.transport.side_groups import side_key

pytestmark = [pytest.mark.full, pytest.mark.slow]

MANUAL = Path(__file__).parents[2] / "docs/how-to/transform.md"
DAYS = [date(2026, 9, x) for x in (14, 15, 16)]


@pytest.fixture(scope="module")
def topology(spark, tmp_path_factory):
    folder = tmp_path_factory.mktemp("exports")
    host = "ALTER QMGR REPOS(C)\nDEFINE QLOCAL(WORK) CLUSTER(C) DEFBIND(NOTFIXED)"
    for name, text in {"APP": "", "ONE": host, "TWO": host}.items():
        channel = f"DEFINE CHANNEL(TO.{name}) CHLTYPE(CLUSRCVR) CLUSTER(C) CONNAME('{name}')"
        (folder / f"{name}.mqsc").write_text(f"{channel}\n{text}\n")
    return cw.topology(folder, spark=spark)


def put(spark, day):
    return spark.sql(
        f"SELECT 'APP' qmgr, {day.day} put_seq, '{day}T09:00:00Z' put_time, 'WORK' object_name"
    )


@pytest.mark.spark
def test_the_printed_recipe_can_be_retried(spark, topology, tmp_path):
    blocks = re.findall(r"```py\n(.*?)```", MANUAL.read_text(), re.DOTALL)
    (recipe,) = (x for x in blocks if "return_state" in x)

    def run(day, text=recipe):
        names = {"cw": cw, "spark": spark, "topology": topology, "messages": put(spark, day)}
        exec(text, names | {"root": str(tmp_path), "day": day, "first_day": DAYS[0]})  # noqa: S102

    run(DAYS[0])
    run(DAYS[1], recipe.rstrip().rpartition("\n")[0])  # It stops between the two writes.
    with pytest.raises(PySparkException, match="PATH_NOT_FOUND"):
        run(DAYS[2])
    run(DAYS[1])
    run(DAYS[0])  # Repeating an earlier day leaves the later ones in place.
    ends = spark.read.parquet(str(tmp_path / "hops")).where("disposition = 'delivered'")
    rows = ends.select("day", "final_qmgr").collect()
    assert sorted(rows) == [*zip(DAYS[:2], ["ONE", "TWO"], strict=True)]


@pytest.mark.spark
def test_a_stream_fails_if_a_block_misses_its_task(spark, topology, tmp_path, monkeypatch):
    batch = put(spark, DAYS[0]).withColumn("body", F.lit(random.Random(1).randbytes(200_000)))
    batch.write.parquet(str(tmp_path / "in"))

    def run():
        stream = spark.readStream.schema(batch.schema).parquet(str(tmp_path / "in"))
        live = cw.route(stream, topology, senders="APP", plan_for=batch, hops=0)
        writer = live.writeStream.trigger(availableNow=True)
        writer = writer.option("checkpointLocation", str(tmp_path / "checkpoint"))
        writer.start(str(tmp_path / "out"), "parquet").awaitTermination()

    pack = transform.pack_messages
    astray = F.when(F.col("bucket") < "0", side_key("none", 0)).otherwise(F.col("bucket"))
    with monkeypatch.context() as patch:
        patch.setattr(transform, "pack_messages", lambda *x: pack(*x).withColumn("bucket", astray))
        with pytest.raises(PySparkException, match="did not reach"):
            run()
    run()
    assert [x.dest_qmgr for x in spark.read.parquet(str(tmp_path / "out")).collect()] == ["ONE"]


def test_a_repeated_walk_gives_the_same_bytes_in_any_order_of_blocks(
    spark, topology, monkeypatch, tmp_path
):
    """Spark fails a write if the checksum of a repeated task's shuffled rows has changed."""

    def in_both_orders(stage):
        def repeated(options, _rows_per_byte, *arguments):
            *others, batches = arguments
            rows = [
                x.slice(row, 1) for x in batches for row in range(len(x)) if x["kind"][row].is_valid
            ]
            first, second = ([*stage(options, 0.0, *others, order)] for order in (rows, rows[::-1]))
            found = [sorted(str(y) for x in z for y in x.to_pylist()) for z in (first, second)]
            assert found[0] == found[1]
            (tmp_path / stage.__name__).touch()
            return iter(first)

        return repeated

    for name in ("_sort_partition", "_route_partition"):
        monkeypatch.setattr(transform, name, in_both_orders(getattr(transform, name)))
    monkeypatch.setattr("clwl_spark.routing.transport.blocks.BLOCK_ROWS", 37)
    monkeypatch.setattr("clwl_spark.spark.parallel._MESSAGES_PER_TASK", 100)
    messages = spark.range(301).selectExpr(
        "if(id % 5 = 0, 'ONE', 'APP') qmgr",
        "id put_seq",
        "timestamp_seconds(1780000000 + id) put_time",
        "if(id < 200, 'WORK', 'UNKNOWN') object_name",
        "id order_no",
    )
    assert cw.route(messages, topology, hops=2).where("hop = 1").count() == 301
    assert len([*tmp_path.glob("_*_partition")]) == 2
