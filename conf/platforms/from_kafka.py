"""Append the new puts of a Kafka topic to the `messages` table of a lake.

Arguments: SERVERS TOPIC json|avro LAKE CHECKPOINT. See docs/how-to/load-messages.md.
"""

import sys

from pyspark.sql import SparkSession
from pyspark.sql import functions as F
from pyspark.sql.avro.functions import from_avro

PUT = "qmgr STRING, put_time TIMESTAMP, object_name STRING, bind STRING, message_id STRING"
AVRO = """{"type": "record", "name": "put", "fields": [
  {"name": "qmgr", "type": "string"},
  {"name": "put_time", "type": {"type": "long", "logicalType": "timestamp-micros"}},
  {"name": "object_name", "type": "string"},
  {"name": "bind", "type": ["null", "string"]},
  {"name": "message_id", "type": ["null", "string"]}]}"""

servers, topic, form, lake, checkpoint = sys.argv[1:]
spark = SparkSession.builder.getOrCreate()
records = (
    spark.readStream.format("kafka")
    .option("kafka.bootstrap.servers", servers)
    .option("subscribe", topic)
    .option("startingOffsets", "earliest")
    .load()
)
if form == "avro":
    put = from_avro("value", AVRO, {"mode": "PERMISSIVE"})
else:
    put = F.from_json(F.col("value").cast("string"), PUT)
messages = records.select(put.alias("put"), F.col("offset").alias("put_seq")).select(
    "put_seq", "put.*"
)
messages = messages.withColumn("message_id", F.unhex("message_id"))
stream = messages.writeStream.format("delta").option("checkpointLocation", checkpoint)
stream.trigger(availableNow=True).start(f"{lake}/messages").awaitTermination()
