"""Session settings, and the features that a session allows.

Serverless compute rejects `cache`, `persist`, checkpoints, most settings and any access to the JVM.
A session with these limits keeps rows in files in a folder that the caller names, and leaves
settings as they are. Only this package treats it differently.

Queries on few rows consist mostly of Spark's fixed costs: adaptive execution starts a job for every
shuffle, and a broadcast is a job too. The settings that avoid these last for a block.
Within `session_unchanged` they are not applied, because the user's other threads would see them.
A lake's commands apply them to a copy of the session (`session_copies`).

Source: docs/how-to/deploy.md, Databricks.
"""

import math
import threading
from collections.abc import Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager, nullcontext
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Final
from weakref import WeakKeyDictionary

from pyspark.errors import PySparkException
from pyspark.sql import DataFrame, SparkSession
from pyspark.sql import functions as F

from clwl_spark.spark.embedded import is_embedded
from clwl_spark.spark.internals import active_in_jvm, has_jvm, keeping_active_session

SERVERLESS_SETTINGS: Final = frozenset(
    {
        "spark.databricks.execution.timeout",
        "spark.sql.ansi.enabled",
        "spark.sql.files.maxPartitionBytes",
        "spark.sql.legacy.timeParserPolicy",
        "spark.sql.session.timeZone",
        "spark.sql.shuffle.partitions",
    }
)
"""The settings that serverless compute lets a session change. It rejects even reading others."""
_FOLDER: Final = "clwl_rows_in"
"""The attribute of a serverless session that names the folder in which it keeps rows."""


@dataclass(frozen=True, slots=True)
class Capabilities:
    """How the engines differ, for the callers that must adapt to it.

    Attributes:
        has_catalogs: tables can be read by their name in a catalog.
        spills_joins: joins and windows spill to disk, so their input may be larger than memory.
        runs_jobs: each query costs a JVM job, however few rows it has.
    """

    has_catalogs: bool
    spills_joins: bool
    runs_jobs: bool


_SPARK: Final = Capabilities(has_catalogs=True, spills_joins=True, runs_jobs=True)
_SAIL: Final = Capabilities(has_catalogs=False, spills_joins=False, runs_jobs=False)


def capabilities(spark: SparkSession) -> Capabilities:
    return _SAIL if is_embedded(spark) else _SPARK


def limit_to_serverless(spark: SparkSession, folder: str) -> None:
    """Limit a session to Databricks serverless features, caching in `folder`; '' undoes it."""
    setattr(spark, _FOLDER, folder.rstrip("/"))


def serverless_folder(spark: SparkSession) -> str:
    """Return the folder in which a serverless session caches frames; '' for other sessions."""
    folder: str = getattr(spark, _FOLDER, "")
    return folder


_IS_UNCHANGED: Final = ContextVar("the session must stay unchanged", default=False)
_IS_PRIVATE: Final = "_clwl_private"
"""The attribute that marks a session which no user sees."""


@contextmanager
def session_unchanged() -> Iterator[None]:
    """Change no Spark setting within the block or the decorated function, even temporarily."""
    outer = _IS_UNCHANGED.set(True)
    try:
        yield
    finally:
        _IS_UNCHANGED.reset(outer)


def must_stay_unchanged(spark: SparkSession) -> bool:
    """Return whether this is a user's session of Apache Spark, within `session_unchanged`."""
    return _IS_UNCHANGED.get() and not is_embedded(spark) and _IS_PRIVATE not in vars(spark)


def may_be_restricted(spark: SparkSession) -> bool:
    """Return whether a session may reject settings and temporary views, without a profile.

    Serverless compute and Declarative Pipelines look like any other Connect session.
    """
    return must_stay_unchanged(spark) and not has_jvm(spark)


def new_private_session(spark: SparkSession) -> SparkSession:
    """Return a session of the same JVM with its own settings. The given one stays active."""
    with keeping_active_session():
        session = spark.newSession()
    setattr(session, _IS_PRIVATE, True)
    return session


@contextmanager
def private_session(spark: SparkSession) -> Iterator[SparkSession]:
    """Yield a new private session, which is the JVM's active one for this thread meanwhile."""
    session = new_private_session(spark)
    with active_in_jvm(session):
        yield session


def allows_setting(spark: SparkSession, name: str) -> bool:
    """Return whether a Spark setting may be read and changed; serverless allows only a few."""
    return not serverless_folder(spark) or name in SERVERLESS_SETTINGS


def setting(spark: SparkSession, name: str, absent: str) -> str:
    """Return a Spark setting's value; `absent` if it is unset or may not be read."""
    # Spark rejects a default that the setting could not have, but accepts None.
    try:
        value = spark.conf.get(name, None) if allows_setting(spark, name) else None
    except PySparkException as error:
        if "CONFIG_NOT_AVAILABLE" not in str(error) and not may_be_restricted(spark):
            raise
        value = None
    return absent if value is None else str(value)


TIMESTAMPS_AS_MICROS: Final = {"spark.sql.parquet.outputTimestampType": "TIMESTAMP_MICROS"}
"""Spark's default is INT96, which most readers take for nanoseconds. They then cannot read the
years 1 and 9999."""

_CHANGING: Final = threading.RLock()
_LAYERS: Final[WeakKeyDictionary[SparkSession, dict[str, dict[object, str | None]]]] = (
    WeakKeyDictionary()
)
"""For each changed setting: the session's own value, then that of each open block."""


@contextmanager
def with_settings(spark: SparkSession, settings: Mapping[str, str | None]) -> Iterator[None]:
    """Apply Spark settings for the block, and then restore them. None unsets a setting.

    Settings that the session does not allow are skipped, since none of them changes any result.
    Blocks of several threads may overlap and end in any order.
    """
    if must_stay_unchanged(spark):
        yield
        return
    block = object()
    try:
        with _CHANGING:
            changed = _LAYERS.setdefault(spark, {})
            for name, value in settings.items():
                if not allows_setting(spark, name):
                    continue
                layers = changed.setdefault(name, {None: None})
                current = layers[next(reversed(layers))] = spark.conf.get(name, None)
                layers[block] = value
                if value != current:
                    _set_or_unset(spark, name, value)
        yield
    finally:
        with _CHANGING:
            for name, layers in _LAYERS[spark].items():
                if block in layers:
                    del layers[block]
                    _set_or_unset(spark, name, next(reversed(layers.values())))


def _set_or_unset(spark: SparkSession, name: str, value: str | None) -> None:
    if value is None:
        spark.conf.unset(name)
    else:
        spark.conf.set(name, value)


SHARED_SETTINGS: Final[Mapping[str, str]] = {
    "spark.sql.extensions": "io.delta.sql.DeltaSparkSessionExtension",
    "spark.sql.catalog.spark_catalog": "org.apache.spark.sql.delta.catalog.DeltaCatalog",
    "spark.sql.session.timeZone": "UTC",
    **TIMESTAMPS_AS_MICROS,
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

PLANNING_WORK: Final = {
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
"""The errors of tasks and streams are not logged, because the exception reports them. A batch
that needs plans or a lookup of duplicates also ends with an error, and is then retried."""


ONE_TASK_ROWS: Final = 50_000
"""Up to this many rows, one task is faster than several."""
ONE_JOB_ROWS: Final = 500_000
"""Up to this many rows, a query does without the jobs of adaptive execution and broadcasts."""
EMBEDDED_DRIVER_ROWS: Final = 100_000
"""Up to this many rows of a table are read into memory for the embedded engine."""
INTERPRETED_REQUESTS: Final = 2_000
"""Up to this many requests, compiling the planning queries takes longer than interpreting them."""
_LOG_PARTITIONS: Final = "spark.databricks.delta.snapshotPartitions"
_PARTITIONS: Final = ("spark.sql.shuffle.partitions", "spark.sql.leafNodeDefaultParallelism")
_FEW_PARTITIONS: Final = 16
_INTERPRETED_ROWS: Final = 20_000
_ROWS_PER_TASK: Final = 125_000
_NO_HINTS: Final = "spark.sql.optimizer.disableHints"
_ONE_JOB: Final = {
    "spark.sql.adaptive.enabled": "false",
    "spark.sql.optimizer.runtime.bloomFilter.enabled": "false",
    "spark.sql.autoBroadcastJoinThreshold": "-1",
    _NO_HINTS: "true",
}
_ONE_TASK: Final = {**_ONE_JOB, **INTERPRETED, **dict.fromkeys(_PARTITIONS, "1")}


def broadcast(frame: DataFrame) -> DataFrame:
    spark = frame.sparkSession
    # Spark would drop the hint too, but it logs a warning for each one.
    if has_jvm(spark) and setting(spark, _NO_HINTS, "false") == "true":
        return frame
    return F.broadcast(frame)  # noqa: TID251


def max_driver_rows(spark: SparkSession) -> int:
    """Return the row count up to which a table is best collected once and kept on the driver."""
    return EMBEDDED_DRIVER_ROWS if is_embedded(spark) else ONE_TASK_ROWS


def small_log_settings(spark: SparkSession) -> dict[str, str]:
    """Return the setting that keeps Delta from replaying a log in 50 tasks, unless it is set."""
    return {_LOG_PARTITIONS: setting(spark, _LOG_PARTITIONS, "2")}


def reading_logs(spark: SparkSession) -> AbstractContextManager[None]:
    """Return a context in which Spark replays a Delta log in one job of few tasks."""
    return _with_jvm_settings(spark, {"spark.sql.adaptive.enabled": "false"})


def interpreting(spark: SparkSession) -> AbstractContextManager[None]:
    """Return a context that tunes Spark for small queries: no code generation, few tasks."""
    return _with_jvm_settings(spark, {**INTERPRETED, **_few_partitions(spark)})


def in_few_tasks(spark: SparkSession) -> AbstractContextManager[None]:
    """Return a context that caps Spark's shuffle partitions, to aggregate many rows into few."""
    partitions = setting(spark, _PARTITIONS[0], "")
    is_few = partitions.isdecimal() and int(partitions) <= _FEW_PARTITIONS
    return _with_jvm_settings(spark, {} if is_few else {_PARTITIONS[0]: str(_FEW_PARTITIONS)})


def in_one_task(spark: SparkSession, *, when: bool = True) -> AbstractContextManager[None]:
    """Return a context in which Spark runs small queries with one task per shuffle."""
    return _with_jvm_settings(spark, _ONE_TASK) if when else nullcontext()


def tuned_for(spark: SparkSession, rows: float) -> AbstractContextManager[None]:
    """Return a context in which a query of this many rows is one job, unless they are many."""
    if rows <= _INTERPRETED_ROWS:
        return in_one_task(spark)
    if rows > ONE_JOB_ROWS:
        return nullcontext()
    tasks = str(math.ceil(rows / _ROWS_PER_TASK))
    return _with_jvm_settings(spark, _ONE_JOB | dict.fromkeys(_PARTITIONS, tasks))


def measuring_broadcasts(spark: SparkSession) -> AbstractContextManager[None]:
    """Return a context in which a join broadcasts one side only if its rows turn out to be few.

    Spark otherwise judges by the size of the files. Messages compress so well that it would send
    millions of them through the driver.
    """
    settings = {
        "spark.sql.autoBroadcastJoinThreshold": "-1",
        "spark.sql.adaptive.autoBroadcastJoinThreshold": "10m",
    }
    return _with_jvm_settings(spark, settings)


def _few_partitions(spark: SparkSession) -> dict[str, str]:
    """Return the settings that lower a cluster's number of partitions for small queries."""
    # Without adaptive execution, nothing merges a cluster's many partitions. With 128 of them,
    # planning a thousand requests took 6,000 tasks.
    partitions = setting(spark, _PARTITIONS[0], "")
    if not partitions:  # Spark's default is 200, and the leaves follow the number of cores.
        return {_PARTITIONS[0]: str(_FEW_PARTITIONS)}
    is_many = partitions.isdecimal() and int(partitions) > _FEW_PARTITIONS
    return dict.fromkeys(_PARTITIONS, str(_FEW_PARTITIONS)) if is_many else {}


def _with_jvm_settings(
    spark: SparkSession, settings: Mapping[str, str]
) -> AbstractContextManager[None]:
    """Apply settings for a block on Apache Spark; do nothing on the embedded engine."""
    if is_embedded(spark) or must_stay_unchanged(spark):
        return nullcontext()
    return with_settings(spark, {**small_log_settings(spark), **settings})
