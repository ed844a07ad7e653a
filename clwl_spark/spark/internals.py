"""Every use of a private member of PySpark or Py4J, each with its reason.

`tests/spark/test_internals.py` fails when one of these members changes. A Spark Connect session,
including the embedded engine's, has none of the JVM members.
"""

import importlib
import sys
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from functools import cache
from typing import Any, cast

import pyarrow as pa
from py4j.java_gateway import JavaClass, JavaMember, JVMView
from py4j.protocol import Py4JError
from pyspark import SparkContext
from pyspark.sql import DataFrame, SparkSession
from pyspark.sql.types import StructType

# ruff: noqa: SLF001  (the subject of this module)
# ruff: noqa: ANN401  (Java objects have no Python types)

# The JVM. PySpark has no public access to Java or to Hadoop's file systems.


def has_jvm(spark: SparkSession) -> bool:
    """Return whether the session drives a JVM directly, and not through Spark Connect."""
    return hasattr(spark, "_jvm")


def start_gateway() -> None:
    """Connect to the JVM of spark-submit. PySpark would only do so when it creates a session."""
    SparkContext._ensure_initialized()


def java_package() -> Any:
    """Return the `java` package of the JVM that this process is connected to."""
    return SparkContext._jvm.java  # type: ignore[union-attr]


def default_file_system(spark: SparkSession) -> str:
    """Return Hadoop's `fs.defaultFS`, which is no Spark setting; '' without a JVM."""
    try:
        conf = spark._jsc.hadoopConfiguration()
    except AttributeError:
        return ""
    return str(conf.get("fs.defaultFS"))


def hadoop_file(spark: SparkSession, location: str) -> tuple[Any, Any] | None:
    """Return Hadoop's FileSystem and Path, with the session's credentials; None without a JVM."""
    try:
        jvm: Any = spark._jvm
        conf = spark._jsparkSession.sessionState().newHadoopConf()
    except AttributeError:
        return None
    path = jvm.org.apache.hadoop.fs.Path(location)
    return path.getFileSystem(conf), path


def forget_hadoop_sources(spark: SparkSession) -> None:
    """Make a session that we started forget which file each Hadoop setting came from.

    Every Delta read and write sends all of them, a thousand, to its tasks, and Hadoop compresses
    each file name separately with gzip. The values stay. A Hadoop that keeps these names elsewhere
    is left as it is.
    """
    jvm: Any = spark._jvm
    conf = spark.sparkContext._jsc.hadoopConfiguration()
    with suppress(Py4JError):
        # Loading a file system adds configuration files, after which all of them are read again.
        jvm.org.apache.hadoop.fs.FileSystem.getLocal(conf)
        conf.size()
        sources = conf.getClass().getDeclaredField("updatingResource")
        sources.setAccessible(True)
        sources.get(conf).clear()


def remember_java_names() -> None:
    """Make Py4J cache the Java classes and methods that it looks up, for the whole process.

    PySpark looks up `functions` and its methods for each column, and Java searches all JARs for
    some of these names. That took a seventh of the time of a small route.
    """
    _cache_lookups(JVMView, JavaClass)
    _cache_lookups(JavaClass, JavaMember)


def _cache_lookups(owner: type, kind: type) -> None:
    """Patch `owner.__getattr__` to store each result of type `kind` on the instance."""
    look_up = owner.__getattr__  # type: ignore[attr-defined]
    if getattr(look_up, "is_caching", False):
        return

    def look_up_and_cache(self: Any, name: str) -> Any:
        member = look_up(self, name)
        if isinstance(member, kind):
            vars(self)[name] = member
        return member

    look_up_and_cache.is_caching = True  # type: ignore[attr-defined]
    owner.__getattr__ = look_up_and_cache  # type: ignore[attr-defined]


def checkpoint_rdd_id(frame: DataFrame) -> int | None:
    """Return the ID of the RDD behind a `localCheckpoint`; None without a JVM."""
    if not hasattr(frame, "_jdf"):
        return None
    return int(frame._jdf.queryExecution().logical().rdd().id())


def unpersist_rdds(ids: Iterable[int]) -> None:
    """Free the RDDs of local checkpoints, for which `DataFrame.unpersist` does nothing."""
    context = SparkContext._active_spark_context
    if context is not None:
        rdds_by_id = context._jsc.getPersistentRDDs()
        for rdd in filter(None, map(rdds_by_id.get, ids)):
            rdd.unpersist(False)


def silence_accumulator_errors(spark: SparkSession) -> None:
    """Keep PySpark's accumulator server from printing a traceback when a connection breaks."""
    context: Any = spark.sparkContext
    context._accumulatorServer.handle_error = lambda *_: None


@contextmanager
def keeping_active_session() -> Iterator[None]:
    """Restore Python's active session after the block. PySpark has no public setter for it.

    A stream's batch has its own session, which becomes the active one with its first
    `createDataFrame`. Later callers would then get that session.
    """
    before = SparkSession._activeSession
    try:
        yield
    finally:
        SparkSession._activeSession = before


# The Spark Connect client. Each of these saves calls to the server, or memory.


def set_cached_schema(frame: DataFrame, types: StructType) -> None:
    """Set the schema that a Connect frame caches, so that it does not ask the server for it."""
    if hasattr(frame, "_cached_schema"):
        frame._cached_schema = types  # type: ignore[attr-defined]


def collect_with_schema(frame: DataFrame) -> tuple[pa.Table, StructType]:
    """Collect a Connect frame's rows and schema in one call. `toArrow` takes two."""
    rows, types = frame._to_table()  # type: ignore[operator]
    return rows, types


def empty_relation(spark: SparkSession, types: StructType) -> DataFrame:
    """Build a Connect frame without rows, and without the settings that PySpark would fetch."""
    connect = importlib.import_module("pyspark.sql.connect")
    relation = connect.plan.LocalRelation(None, schema=types.json())
    return cast(DataFrame, connect.dataframe.DataFrame(relation, spark))


def local_relation(spark: SparkSession, rows: pa.Table, encode: Callable[[], bytes]) -> DataFrame:
    """Build a Connect frame whose plan holds the Arrow stream from `encode`, which runs once.

    PySpark would first fetch a dozen settings, and encode the rows again for each plan that has
    them. It would also add their types as JSON, which Sail twice tries to parse as SQL.
    """
    connect = importlib.import_module("pyspark.sql.connect")
    relation = connect.plan.LocalRelation(rows)
    message = relation._create_proto_relation()

    @cache
    def plan(_client: object) -> object:
        message.local_relation.data = encode()
        return message

    relation.plan = plan
    return cast(DataFrame, connect.dataframe.DataFrame(relation, spark))


def clear_is_empty_cache() -> None:
    """Release the frames that the Connect client keeps, with their rows, after `isEmpty`."""
    frames = sys.modules.get("pyspark.sql.connect.dataframe")
    if frames is not None and hasattr(frames.DataFrame.isEmpty, "cache_clear"):
        frames.DataFrame.isEmpty.cache_clear()
