"""Append the new puts of a Kafka topic to the `messages` table of a lake, or route them directly.

Arguments: SERVERS TOPIC json|avro LAKE CHECKPOINT [HOPS]. With HOPS, the lake only supplies the
topology, and the puts' hops go to that Delta table. See docs/how-to/load-messages.md.
"""

import sys
from datetime import UTC, datetime, timedelta

from pyspark.sql import SparkSession
from pyspark.sql import functions as F
from pyspark.sql.avro.functions import from_avro

RETENTION = timedelta(days=7)
PUT = """qmgr STRING, put_time TIMESTAMP, object_name STRING, bind STRING, message_id STRING,
  object_qmgr STRING, open_id BIGINT"""
AVRO = """{"type": "record", "name": "put", "fields": [
  {"name": "qmgr", "type": "string"},
  {"name": "put_time", "type": {"type": "long", "logicalType": "timestamp-micros"}},
  {"name": "object_name", "type": "string"},
  {"name": "bind", "type": ["null", "string"]},
  {"name": "message_id", "type": ["null", "string"]},
  {"name": "object_qmgr", "type": ["null", "string"]},
  {"name": "open_id", "type": ["null", "long"]}]}"""

servers, topic, form, lake, checkpoint, *hops = sys.argv[1:]
spark = SparkSession.builder.getOrCreate()
records = (
    spark.readStream.format("kafka")
    .option("kafka.bootstrap.servers", servers)
    .option("subscribe", topic)
    .option("startingOffsets", "earliest")
    .load()
)
if form == "avro":
    # Each zero byte is a null, so a producer can leave out the last two fields.
    put = from_avro(F.concat("value", F.lit(bytes(2))), AVRO, {"mode": "PERMISSIVE"})
else:
    put = F.from_json(F.col("value").cast("string"), PUT)
messages = records.select(put.alias("put"), F.col("offset").alias("put_seq")).select(
    "put_seq", "put.*"
)
rows = messages.withColumn("message_id", F.unhex(F.regexp_replace("message_id", "^ID:", "")))
if hops:
    import clwl_spark as cw

    # Each snapshot is planned, so leave out those that are older than the topic's records.
    topology = cw.lake(lake, spark=spark).topology(since=datetime.now(UTC) - RETENTION)
    rows = cw.route(rows, topology)
stream = rows.writeStream.format("delta").option("checkpointLocation", checkpoint)
stream.trigger(availableNow=True).start(hops[0] if hops else f"{lake}/messages").awaitTermination()
