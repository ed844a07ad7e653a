"""Settings of a session: changed for a block, and made lighter to send."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from typing import Any, Final

from py4j.protocol import Py4JError
from pyspark.sql import SparkSession

from clwl_spark.spark.limits import takes_setting

MOMENTS_AS_NUMBERS: Final = {"spark.sql.parquet.outputTimestampType": "TIMESTAMP_MICROS"}
"""Moments in Parquet files are numbers of microseconds. Spark's own default is an older type, which
most readers take for nanoseconds: they cannot read the years 1 and 9999 then."""


def forget_hadoop_sources(spark: SparkSession) -> None:
    """Let a session of this process's own forget which file each of Hadoop's settings is from.

    Every read and write of Delta's sends all of them, a thousand, to its tasks, and Hadoop packs
    the name of each one's file by itself, with gzip. Values stay; a Hadoop that keeps these names
    elsewhere is left as it is.
    """
    java: Any = spark._jvm  # noqa: SLF001
    conf = spark.sparkContext._jsc.hadoopConfiguration()  # noqa: SLF001
    with suppress(Py4JError):
        # File systems bring files of their own, with which all are read again when next asked for.
        java.org.apache.hadoop.fs.FileSystem.getLocal(conf)
        conf.size()
        sources = conf.getClass().getDeclaredField("updatingResource")
        sources.setAccessible(True)
        sources.get(conf).clear()


@contextmanager
def with_settings(spark: SparkSession, settings: Mapping[str, str]) -> Iterator[None]:
    """For the block, the session has these settings; then what it had, unset ones unset again.

    One that the session may not be given is left out: none of them changes what rows are.
    """
    taken = {name: x for name, x in settings.items() if takes_setting(spark, name)}
    before = {name: spark.conf.get(name, None) for name in taken}
    try:
        for name, value in taken.items():
            spark.conf.set(name, value)
        yield
    finally:
        for name, old in before.items():
            if old is None:
                spark.conf.unset(name)
            else:
                spark.conf.set(name, old)
