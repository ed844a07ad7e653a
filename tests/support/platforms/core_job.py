"""A job that uses the core's main features, so that their results on two engines can be compared.

`spark-submit core_job.py` leaves them in `results.json` in the current folder.
"""

import json
from datetime import UTC, datetime
from pathlib import Path

import great_expectations as gx
import pyarrow as pa
import pyarrow.parquet as pq
from e2e.connect.sides import comparable
from great_expectations import expectations as gxe
from pyspark.sql import SparkSession
from pyspark.sql import functions as F

import clwl_spark as cw
from clwl_spark.lakehouse.events.periods import _hash_events
from clwl_spark.lakehouse.store.spark_tables import write_settings
from clwl_spark.spark.frames import frame_from_arrow, frame_from_rows, to_arrow
from clwl_spark.spark.session_copies import session_copy
from clwl_spark.tables import OBSERVED_COUNTS, portable
from clwl_spark.tools.conform.gates import _complete_counts

DUMPS = Path(__file__).parents[3] / "data" / "samples" / "tutorial" / "tuesday" / "dumps"


def as_text(frame):
    return sorted(json.dumps(row, default=str) for row in to_arrow(frame).to_pylist())


def puts(spark, first, end):
    """Balanced and bound puts. Some have an unknown queue, or a time that cannot be parsed."""
    return spark.range(first, end, 1, 2).selectExpr(
        "concat('SHOP', 1 + id % 2) AS qmgr",
        "id AS put_seq",
        "if(id % 50 = 7, '2026-02-30T08:00Z', concat('2026-09-22T08:', 10 + id div 10, 'Z')) "
        "AS put_time",
        "CASE WHEN id % 50 = 9 THEN 'MISSING' WHEN id % 3 = 0 THEN 'LABEL.IN' ELSE 'PARCEL.IN' END "
        "AS object_name",
        "id div 4 AS open_id",
        "concat('order ', id) AS order_no",
    )


def batch_results(topology):
    """Validate the topology, route two chained batches with hops, and check the first."""
    spark = topology.spark
    weights = gxe.ExpectColumnValuesToBeBetween(column="clwlwght", min_value=30)
    validation = topology.validate(gates=gx.ExpectationSuite("cluster_channels", [weights]))

    messages = puts(spark, 1, 101)
    first, state = cw.route(messages, topology, hops=8, return_state=True)
    second = cw.route(puts(spark, 101, 201), topology, hops=8, state=state)
    passed = cw.check(first, topology, messages=messages, state=None, fail_on="never")
    return {
        "validation": verdicts(validation),
        "check": verdicts(passed),
        "hops": as_text(first) + as_text(second),
        "outcomes": as_text(cw.route(messages, topology, hops=0).drop("error")),
    }


def verdicts(result):
    gates = (gate.to_json() for gate in result.value.results)
    return sorted(str(comparable(gate)) for gate in gates)


def helper_results(spark):
    """Call the helpers of `portable` that the job's other steps leave out."""
    cells = [("A", "12"), ("B", "x"), ("A", "99999999999"), ("B", ""), ("C", None)]
    rows = frame_from_rows(spark, cells, "name string, cell string")

    def count(group):
        return pa.table({"first": [min(group["name"].to_pylist())], "rows": [group.num_rows]})

    converted = rows.select(
        portable.try_cast(F.col("cell"), "int").alias("number"),
        portable.nullif("cell", F.lit("")).alias("filled"),
        portable.array_position(F.array(F.lit("B"), F.lit("A")), F.col("name")).alias("position"),
    )
    counts = "first string, rows bigint"
    large = pa.table({"number": [2**62 + 1, None]})
    return {
        "converted": as_text(converted),
        "groups": as_text(portable.apply_in_arrow(rows, ["name"], count, counts)),
        "one group": as_text(portable.apply_in_arrow(rows, [], count, counts)),
        "large": as_text(frame_from_arrow(spark, large).select("*")),
        "no rows": as_text(frame_from_arrow(spark, large.slice(0, 0)).select("*")),
    }


def time_results():
    """Convert times that pandas 1.5 holds in nanoseconds, and later versions in microseconds."""
    times = pa.array([1_790_000_000_000_001, 1_790_000_060_000_000], pa.timestamp("us", "UTC"))
    events = pa.table({"qmgr": ["A", "B"], "at": times, "source": ["a", "b"]})
    names = {"qmgr": "A", "object_type": "QUEUE", "object_name": "Q", "remote_qmgr": ""}
    counts = OBSERVED_COUNTS.arrow(OBSERVED_COUNTS.names)
    count = names | {"messages": 1, "from_time": times[0].as_py(), "to_time": times[1].as_py()}
    usable = _complete_counts(pa.Table.from_pylist([count], counts).to_pandas())
    return {"times": [*_hash_events(events).tolist(), *usable["from_time"].tolist()]}


def invalid_text_results(spark):
    """Only Apache Spark can hold a string that is not UTF-8."""
    texts = spark.sql("SELECT CAST(bytes AS string) AS text FROM VALUES X'41FF', X'C3A9' t(bytes)")
    rows = texts.select(portable.make_valid_utf8("text"), portable.is_valid_utf8("text"))
    return {"texts": dict(rows.collect())}


def early_time_results(spark, folder):
    """Copy a time in the year 1 from pyarrow's file to Spark's, in a command's session."""
    given, written = str(folder / "early.parquet"), str(folder / "early")
    pq.write_table(pa.table({"put_time": [datetime(1, 1, 1, tzinfo=UTC)]}), given)
    with session_copy(spark) as session, write_settings(session):
        session.read.parquet(given).write.parquet(written)
    (time,) = pq.read_table(written)["put_time"].cast(pa.int64()).to_pylist()
    return {
        "early time": time,
        "user's mode": spark.conf.get("spark.sql.parquet.datetimeRebaseModeInWrite"),
    }


def stream_results(topology, folder):
    """Route the first batch's puts into a Delta table in two runs, which share a checkpoint."""
    spark, source, table = topology.spark, str(folder / "puts"), str(folder / "routed")
    for first, end in ((1, 51), (51, 101)):
        puts(spark, first, end).write.format("delta").mode("append").save(source)
        routed = cw.route(spark.readStream.format("delta").load(source), topology, hops=0)
        writer = routed.writeStream.format("delta").option("checkpointLocation", f"{table}.offsets")
        writer.trigger(availableNow=True).start(table).awaitTermination()
    return {"stream": as_text(spark.read.format("delta").load(table).drop("error"))}


if __name__ == "__main__":
    session = SparkSession.builder.getOrCreate()
    tuesday = cw.topology(DUMPS, spark=session, name="tuesday")
    results = {
        **helper_results(session),
        **time_results(),
        **invalid_text_results(session),
        **early_time_results(session, Path.cwd()),
        **batch_results(tuesday),
        **stream_results(tuesday, Path.cwd()),
        "doctor": cw.doctor(settings={"checkpoints": str(Path.cwd() / "tried")}).to_json(),
    }
    Path("results.json").write_text(json.dumps(results))
