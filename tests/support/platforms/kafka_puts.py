"""A broker, puts in two of its topics, and the recipe of the documentation that brings them in.

A program of spark-submit, since only its session has Kafka's JARs: `kafka_puts.py RECIPE FOLDER`
starts a broker of its own with the same JARs, runs the recipe twice for JSON and Avro, with more
puts before the second run, and ends the broker.
"""

import runpy
import sys
from pathlib import Path

from pyspark.sql import DataFrame, SparkSession
from pyspark.sql import functions as F
from pyspark.sql.avro.functions import to_avro

from support.platforms.kafka_broker import kafka_broker

FORMS = ("json", "avro")


def puts(spark: SparkSession, first: int, count: int) -> DataFrame:
    """Puts of two queue managers by turns, a second apart. Half of QM2's are replies."""
    number = F.col("id")
    return (
        spark.range(first, first + count)
        .coalesce(1)
        .select(
            F.concat(F.lit("QM"), (number % 2 + 1).cast("string")).alias("qmgr"),
            F.timestamp_micros(F.lit(1789372800_000000) + number * 1_000_000).alias("put_time"),
            F.when(number % 4 == 1, "REPLIES").otherwise("ORDERS").alias("object_name"),
            F.when(number % 2 == 0, "NOT_FIXED").alias("bind"),
            F.concat(F.lit("ID:"), F.hex(number.cast("string"))).alias("message_id"),
            F.when(number % 4 == 1, "QM1").alias("object_qmgr"),
            F.lit(None).cast("bigint").alias("open_id"),
        )
    )


def produce(rows: DataFrame, form: str, schema: str, servers: str) -> None:
    """Write puts to a topic, by queue manager, and after them a record that is none."""
    value = F.to_json(F.struct("*")) if form == "json" else to_avro(F.struct("*"), schema)
    if form == "avro":  # QM1's producer knows only the first five fields.
        short = F.substring(value, F.lit(1), F.length(value) - 2)
        value = F.when(F.col("qmgr") == "QM1", short).otherwise(value)
    records = rows.select(F.col("qmgr").alias("key"), value.alias("value"))
    wrong = rows.sparkSession.createDataFrame([("QM1", bytearray(b"{"))], records.schema)
    for some in (records, wrong):
        some.write.format("kafka").options(
            **{"kafka.bootstrap.servers": servers, "topic": f"puts.{form}"}
        ).save()


def main() -> None:
    """Do it, for each form in a lake of its own."""
    recipe, folder = sys.argv[1], Path(sys.argv[2])
    spark = SparkSession.builder.getOrCreate()
    jars = [x.removeprefix("file://") for x in spark.conf.get("spark.jars").split(",")]
    schema = _avro_of(recipe)
    with kafka_broker(jars, folder) as servers:
        for first in (0, 40):
            for form in FORMS:
                produce(puts(spark, first, 40), form, schema, servers)
                lake, checkpoint = str(folder / form), str(folder / f"{form}.checkpoint")
                sys.argv = [recipe, servers, f"puts.{form}", form, lake, checkpoint]
                runpy.run_path(recipe, run_name="__main__")
            sys.argv[-1:] = [str(folder / "hops.checkpoint"), str(folder / "hops")]
            runpy.run_path(recipe, run_name="__main__")


def _avro_of(recipe: str) -> str:
    """The schema that the recipe has."""
    return Path(recipe).read_text().split('AVRO = """')[1].split('"""')[0]


if __name__ == "__main__":
    main()
