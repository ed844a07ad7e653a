"""Jobs that call `cw.route` in a session of their own, as a user's would.

`routing_jobs.py SETTINGS JOB ARGUMENT ...` runs one. SETTINGS is Spark's, as JSON.
"""

import json
import os
import signal
import sys
from functools import partial
from pathlib import Path

from pyspark import TaskContext
from pyspark.sql import SparkSession
from pyspark.sql import functions as F

import clwl_spark as cw
from clwl_spark.routing import transform
from clwl_spark.spark import parallel

COLUMNS = (
    "qmgr string, put_seq bigint, message_id binary, put_time timestamp, object_name string, "
    "bind string, open_id bigint, order_no string"
)


def _topology(spark, exports):
    return cw.topology(exports, spark=spark, name="S1")


def _to_delta(stream, table):
    writer = stream.writeStream.format("delta").option("checkpointLocation", f"{table}.checkpoint")
    writer.trigger(availableNow=True).start(table).awaitTermination()


def from_kafka(spark, exports, servers, table, new_puts=None):
    """Produce the puts of a Parquet file, if there is one. Then route the topic into a table."""
    broker = {"kafka.bootstrap.servers": servers}
    if new_puts:
        puts = spark.read.parquet(new_puts).coalesce(1)
        records = puts.select(F.col("qmgr").alias("key"), F.to_json(F.struct("*")).alias("value"))
        records.write.format("kafka").options(**broker, topic="puts").save()
    reader = spark.readStream.format("kafka").options(
        **broker, subscribe="puts", startingOffsets="earliest", maxOffsetsPerTrigger=100
    )
    parsed = reader.load().select(F.from_json(F.col("value").cast("string"), COLUMNS).alias("put"))
    _to_delta(cw.route(parsed.select("put.*"), _topology(spark, exports), hops=0), table)


def in_store(spark, exports, root):
    """Route `root/puts` as a batch, as chained batches, with hops and as a stream."""
    visible = spark.sparkContext.parallelize([exports] * 4, 4).map(lambda x: Path(x).exists())
    assert not any(visible.collect()), "the workers can see the driver's files"

    def saved(frame, name):
        frame.write.format("delta").mode("append").save(f"{root}/{name}")
        return spark.read.format("delta").load(f"{root}/{name}")

    topology, messages = _topology(spark, exports), spark.read.parquet(f"{root}/puts")
    topology.validate().raise_if_failed()
    outcomes = saved(cw.route(messages, topology, hops=0), "batch")
    cw.check(outcomes.where("error is null"), topology, fail_on="never").raise_if_failed()
    saved(cw.route(messages, topology, hops=3), "hops")
    state = None
    for number in range(2):
        part = spark.read.parquet(f"{root}/puts/{number}.parquet")
        outcomes, state = cw.route(part, topology, state=state, return_state=True, hops=0)
        saved(outcomes, "chained")
        state = saved(state, f"state{number}")
    stream = spark.readStream.schema(COLUMNS).option("maxFilesPerTrigger", 1)
    _to_delta(cw.route(stream.parquet(f"{root}/puts"), topology, hops=0), f"{root}/stream")


def kill_own_executor():
    """Kill the JVM that started this worker's daemon (Linux)."""
    pid = Path(f"/proc/{os.getppid()}/stat").read_text().rpartition(")")[2].split()[1]
    assert "CoarseGrainedExecutorBackend" in Path(f"/proc/{pid}/cmdline").read_text()
    os.kill(int(pid), signal.SIGKILL)


def losing_an_executor(spark, exports, root):
    """Route a second day with hops and state twice, in three slices.

    The second time, one executor is killed while it chooses, and another while it builds rows.
    """
    parallel._MESSAGES_PER_TASK = 1000
    topology = _topology(spark, exports)

    def route(first, state):
        messages = spark.range(first, first + 2501, 1, 3).selectExpr(
            "concat('APP', id % 2) AS qmgr",
            "id AS put_seq",
            "timestamp_seconds(1780000000 + id) AS put_time",
            "'FAR' AS object_name",
            "concat('order ', id) AS order_no",
        )
        return cw.route(messages, topology, hops=3, state=state, return_state=True)

    def kill_once(batches, partition, name):
        for batch in batches:
            if TaskContext.get().partitionId() == partition and not Path(root, name).exists():
                Path(root, name).touch()
                kill_own_executor()
            yield batch

    def choose_and_kill(*arguments):
        # In a worker, the module has its own function. The first partition has the walk.
        yield from kill_once(transform._route_partition(*arguments), 0, "killed while choosing")

    route(0, None)[1].write.parquet(f"{root}/disturbed/state")
    for name in ("calm", "disturbed"):
        if name == "disturbed":
            transform._route_partition = choose_and_kill
        hops, state = route(2501, spark.read.parquet(f"{root}/disturbed/state"))
        state.write.parquet(f"{root}/{name}/state", mode="overwrite")
        if name == "disturbed":
            hops = hops.mapInArrow(partial(kill_once, partition=2, name="killed"), hops.schema)
        hops.write.parquet(f"{root}/{name}/hops")
        state.write.parquet(f"{root}/{name}/state", mode="overwrite")


if __name__ == "__main__":
    settings, job, *arguments = sys.argv[1:]
    session = SparkSession.builder.config(map=json.loads(settings)).getOrCreate()
    {x.__name__: x for x in (from_kafka, in_store, losing_an_executor)}[job](session, *arguments)
    session.stop()
