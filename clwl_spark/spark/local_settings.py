"""Spark's settings for a session that is started here."""

from collections.abc import Mapping
from typing import Final

from clwl_spark.spark.conf import MOMENTS_AS_NUMBERS

SHARED_SETTINGS: Final[Mapping[str, str]] = {
    "spark.sql.extensions": "io.delta.sql.DeltaSparkSessionExtension",
    "spark.sql.catalog.spark_catalog": "org.apache.spark.sql.delta.catalog.DeltaCatalog",
    "spark.sql.session.timeZone": "UTC",
    **MOMENTS_AS_NUMBERS,
}
INTERPRETED: Final = {
    "spark.sql.adaptive.enabled": "false",
    "spark.sql.codegen.factoryMode": "NO_CODEGEN",
    "spark.sql.codegen.wholeStage": "false",
    "spark.sql.optimizer.runtime.bloomFilter.enabled": "false",
}
"""For few rows, compiling Spark's plans takes longer than interpreting them.

Frames whose size Spark does not know count as huge: their joins would each get a Bloom filter.
"""

LAPTOP_SETTINGS: Final[Mapping[str, str]] = {
    "spark.master": "local[*]",
    "spark.driver.host": "127.0.0.1",
    "spark.driver.bindAddress": "127.0.0.1",
    "spark.buffer.pageSize": "4m",
    "spark.ui.enabled": "false",
    "spark.ui.showConsoleProgress": "false",
    "spark.python.sql.dataFrameDebugging.enabled": "false",
    "spark.sql.dataFrameQueryContext.enabled": "false",
    "spark.python.unix.domain.socket.enabled": "true",
    "spark.sql.adaptive.enabled": "false",
    "spark.sql.execution.arrow.maxRecordsPerBatch": "50000",
    "spark.sql.sources.parallelPartitionDiscovery.parallelism": "4",
    "spark.databricks.delta.snapshotPartitions": "2",
    "spark.databricks.delta.allFilesInCrc.enabled": "false",
    "spark.sql.codegen.cache.maxEntries": "1000",
}
"""Defaults on one machine, where a small query's time is mostly overhead.

Without unix sockets each job waits for acknowledgements between Java and Python, and with debugging
every column is looked up in both stacks. Each sort, aggregation and broadcast takes pages, 64 MB
each by default, which Java has to clear and collect. Spark keeps 100 compiled classes, fewer than
one planning of many requests needs. A version's checksum need not list the table's files, and that
list is most of what it takes to create a table. Omitting it more than halves the JVM's work.
"""

SMALL_WORK: Final = {
    "spark.driver.memory": "2g",
    "spark.driver.extraJavaOptions": (
        "-XX:TieredStopAtLevel=1 -XX:ReservedCodeCacheSize=240m -XX:+UseSerialGC "
        "-XX:MetaspaceSize=256m"
    ),
    "spark.buffer.pageSize": "1m",
    **INTERPRETED,
}
"""Settings for few rows, where neither the JVM's C2 compiler nor code generation pays off.

Every broadcast and sort allocates its own memory page, 64 MB by default, however few rows it has.
Without C2, the JVM's code cache defaults to 48 MB, which is too small for Spark's planning.
"""

ROWS_BEYOND_JAVA: Final = {
    "spark.driver.extraJavaOptions": (
        "-XX:TieredStopAtLevel=1 -XX:ReservedCodeCacheSize=240m -XX:+UseParallelGC"
    )
}
"""Settings for work that reads few rows, or reads them quickly.

The JVM then mostly plans queries, which the C2 compiler only delays.
"""

QUIET_LOG: Final = """\
status = error
rootLogger.level = error
rootLogger.appenderRef.stderr.ref = stderr
appender.stderr.type = Console
appender.stderr.name = stderr
appender.stderr.target = SYSTEM_ERR
appender.stderr.layout.type = PatternLayout
appender.stderr.layout.pattern = %d{HH:mm:ss} %p %c{1}: %m%n%ex
logger.gateway.name = org.apache.spark.api.python.PythonGatewayServer
logger.gateway.level = error
logger.batch.name = org.apache.spark.sql.execution.streaming.runtime.MicroBatchExecution
logger.batch.level = fatal
logger.executor.name = org.apache.spark.executor.Executor
logger.executor.level = fatal
logger.tasks.name = org.apache.spark.scheduler.TaskSetManager
logger.tasks.level = fatal
logger.listeners.name = org.apache.spark.TaskContextImpl
logger.listeners.level = fatal
"""
"""A task's error, and a stream's, is told where its end is awaited: the exception holds it. A batch
that asks for plans, or for what is known of duplicates, ends with one and is tried again."""
