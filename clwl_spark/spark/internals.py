"""Every use of a private member of PySpark or Py4J, each with its reason.

Those that only PySpark 3.5 needs are in `tables/portable.py`.

`tests/spark/test_internals.py` fails when one of these members changes. A Spark Connect session,
including the embedded engine's, has none of the JVM members.
"""

import importlib
import re
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import cache, partial
from typing import Any, Final, NamedTuple, cast
from urllib.parse import unquote

import pyarrow as pa
import pyspark
from pyspark.errors import PySparkException
from pyspark.errors import utils as error_utils
from pyspark.sql import DataFrame, SparkSession
from pyspark.sql.types import StructType

from clwl_spark.spark.java_errors import Py4JError
from clwl_spark.tables.portable import CLASSIC_PACKAGE, classic_frame

# ruff: noqa: SLF001  (the subject of this module)
# ruff: noqa: ANN401  (Java objects have no Python types)

_METASTORE: Final = "_clwl_metastore"
_TABLE_LOADERS: Final = "_clwl_table_loaders"
_LISTENERS: Final = "_clwl_listeners"
_PLAIN_SETTINGS: Final = {
    "spark.sql.catalog.spark_catalog": "org.apache.spark.sql.delta.catalog.DeltaCatalog",
    "spark.sql.extensions": "io.delta.sql.DeltaSparkSessionExtension",
    "spark.sql.queryExecutionListeners": "",
    "spark.extraListeners": "",
    "spark.plugins": "",
}
_EXTENSION_SERVICE: Final = "META-INF/services/org.apache.spark.sql.SparkSessionExtensionsProvider"
_SPARK_JAR: Final = re.compile(r"/spark-(mllib|sql|hive|connect|pipelines)_2\.\d+-[^/]+\.jar!")
_OWN_LISTENERS: Final = re.compile(r"\[(org\.apache\.spark\.[\w.$]+@\w+(, )?)*\]")
"""A Java list, as text, that has only objects of Spark's own classes."""

# The JVM. PySpark has no public access to Java or to Hadoop's file systems.


def has_jvm(spark: SparkSession) -> bool:
    """Return whether the session drives a JVM directly, and not through Spark Connect."""
    return hasattr(spark, "_jvm")


def start_gateway() -> None:
    """Connect to the JVM of spark-submit. PySpark would only do so when it creates a session."""
    pyspark.SparkContext._ensure_initialized()


def java_package() -> Any:
    """Return the `java` package of the JVM that this process is connected to."""
    return pyspark.SparkContext._jvm.java  # type: ignore[union-attr]


def _companion(spark: SparkSession, name: str) -> Any:
    return getattr(getattr(spark._jvm, f"org.apache.spark.{name}$"), "MODULE$")


def delta_version(spark: SparkSession) -> str:
    """Return the version of Delta Lake on the driver's class path; '' if none can be loaded."""
    jvm: Any = spark._jvm
    try:
        return str(jvm.io.delta.package.VERSION())
    except (TypeError, Py4JError):  # Py4J takes an unknown class for a package.
        return ""


def default_file_system(spark: SparkSession) -> str:
    """Return Hadoop's `fs.defaultFS`, which is no Spark setting; '' without a JVM."""
    try:
        return str(spark._jsc.hadoopConfiguration().get("fs.defaultFS"))
    except AttributeError:
        return ""


def hadoop_file(spark: SparkSession, location: str) -> tuple[Any, Any] | None:
    """Return Hadoop's FileSystem and Path, with the session's credentials; None without a JVM."""
    try:
        jvm: Any = spark._jvm
        conf = spark._jsparkSession.sessionState().newHadoopConf()
    except AttributeError:
        return None
    path = jvm.org.apache.hadoop.fs.Path(location)
    return path.getFileSystem(conf), path


def is_plain_session(spark: SparkSession) -> bool:
    """Return whether a session has only Spark and Delta, and so cannot filter or audit a read.

    A session that cannot be inspected, as through Spark Connect, does not count as plain.
    """
    if not has_jvm(spark):
        return False
    try:
        # Extensions are fixed when the session starts, but a listener can be added at any time.
        if _LISTENERS not in vars(spark):
            vars(spark)[_LISTENERS] = None if _has_extensions(spark) else _listeners(spark)
        if vars(spark)[_LISTENERS] is None:
            return False
        query_listeners, bus_listeners = vars(spark)[_LISTENERS]
        # Spark itself adds a query listener for `observe`.
        classes = (listener.getClass().getName() for listener in query_listeners())
        are_own = all(name.startswith("org.apache.spark.") for name in classes)
        return are_own and bool(_OWN_LISTENERS.fullmatch(bus_listeners()))
    except (Py4JError, PySparkException):
        return False


def _has_extensions(spark: SparkSession) -> bool:
    """Return whether the settings or the class path give a session plug-ins other than Delta."""
    if any((spark.conf.get(name, None) or "") != plain for name, plain in _PLAIN_SETTINGS.items()):
        return True
    class_loader = _companion(spark, "util.Utils").getContextOrSparkClassLoader()
    providers = class_loader.getResources(_EXTENSION_SERVICE)
    files = cast("Any", spark._jvm).java.util.Collections.list(providers)
    return any(_SPARK_JAR.search(file.toString()) is None for file in files)


def _listeners(spark: SparkSession) -> tuple[Callable[[], Any], Callable[[], str]]:
    """Return functions that list a session's query listeners, and its context's as text."""
    session = spark._jsparkSession
    manager = session.listenerManager()
    bus = session.sparkContext().listenerBus()
    return manager.listListeners, lambda: str(bus.listeners().toString())


def delta_table_location(spark: SparkSession, schema: str, table: str) -> str:
    """Return the folder of a Delta table in Spark's own catalog; '' for anything else.

    DESCRIBE would open the table's log, which can take a job.
    """
    if _METASTORE not in vars(spark):
        vars(spark)[_METASTORE] = spark._jsparkSession.sharedState().externalCatalog()
    metastore = vars(spark)[_METASTORE]
    if not metastore.tableExists(schema.lower(), table):
        return ""
    entry = metastore.getTable(schema.lower(), table)
    if entry.provider().toString().lower() != "some(delta)":
        return ""
    return unquote(entry.location().toString())


class DeltaVersion(NamedTuple):
    """A version of a Delta table.

    Attributes:
        millis: the commit's time. Copies of a table can reach the same number by other commits.
        size: the number of data files and their bytes; None if it takes a job to find out.
        created_millis: when the table was created; None if its log does not say.
    """

    table_id: str
    number: int
    millis: int
    size: tuple[int, int] | None
    created_millis: int | None = None


def newest_delta_version(
    spark: SparkSession, catalog: str, schema: str, table: str
) -> DeltaVersion | None:
    """Have a catalog load a Delta table, as a query does; None for anything else, or on an error.

    DESCRIBE DETAIL would replay the log in a job. Delta itself reads the log here, with the
    credentials that the catalog gives it.
    """
    try:
        loader = _table_loader(spark, catalog, schema, table)
        return None if loader.may_be_stale else loader.newest_version()
    except (Py4JError, PySparkException):
        return None


def is_missing_in_catalog(spark: SparkSession, catalog: str, schema: str, table: str) -> bool:
    """Return True if a catalog says that it has no such table. False can also mean unknown.

    `Catalog.tableExists` will not do, because it can take a denied request for a missing table.
    """
    try:
        return not _table_loader(spark, catalog, schema, table).exists()
    except (Py4JError, PySparkException):
        return False


def _table_loader(spark: SparkSession, *name: str) -> "_TableLoader":
    loaders: dict[tuple[str, ...], _TableLoader] = vars(spark).setdefault(_TABLE_LOADERS, {})
    if name not in loaders:
        loaders[name] = _TableLoader(spark, *name)
    return loaders[name]


class _TableLoader:
    """Loads one table from its catalog, with few calls to the JVM: a job does that very often."""

    def __init__(self, spark: SparkSession, catalog: str, schema: str, table: str) -> None:
        jvm: Any = spark._jvm
        namespace = jvm.java.util.regex.Pattern.compile("`").split(schema)  # A String[] of one.
        identifier = jvm.org.apache.spark.sql.connector.catalog.Identifier.of(namespace, table)
        plug_in = spark._jsparkSession.sessionState().catalogManager().catalog(catalog)
        self.load = partial(plug_in.loadTable, identifier)
        self.exists = partial(plug_in.tableExists, identifier)
        # A session with this setting accepts an outdated version.
        self.may_be_stale = bool(spark.conf.get("spark.databricks.delta.stalenessLimit", None))
        self.last_seen: tuple[Any, DeltaVersion | None] = (None, None)

    def newest_version(self) -> DeltaVersion | None:
        """Return the table's newest version; None if its folder has no log."""
        snapshot = self.load().initialSnapshot()
        last_snapshot, version = self.last_seen
        # Delta returns the same object until the log changes.
        if not snapshot.equals(last_snapshot):
            version = _version_of(snapshot)
            self.last_seen = (snapshot, version)
        return version


def _version_of(snapshot: Any) -> DeltaVersion | None:
    """Describe one of Delta's snapshots; None if it is that of a folder without a log."""
    number = snapshot.version()
    if number < 0:
        return None
    checksum = snapshot.checksumOpt()
    size = None
    if checksum.isDefined():
        totals = checksum.get()
        size = (totals.numFiles(), totals.tableSizeBytes())
    metadata = snapshot.metadata()
    created = metadata.createdTime()
    created_millis = created.get() if created.isDefined() else None
    return DeltaVersion(metadata.id(), number, snapshot.timestamp(), size, created_millis)


@contextmanager
def without_call_sites() -> Iterator[None]:
    """Keep PySpark from recording the line that builds each column, for its error messages.

    That takes about 20 calls to the JVM per operator. The setting for it is read only once.
    """
    was_off = getattr(error_utils, "_enable_debugging_cache", False) is False
    if was_off:
        yield
        return
    error_utils._enable_debugging_cache = False  # type: ignore[assignment]
    try:
        yield
    finally:
        error_utils._enable_debugging_cache = None


def cache_with_lineage(frame: DataFrame, *, on_disk: bool) -> tuple[DataFrame, int] | None:
    """Cache a frame's rows, and return a frame with a cut plan and the ID of the cached RDD.

    This is the cache that `persist` builds, but the session does not list it. So the JVM can
    collect it, and a write to a source table does not reset it. Spark recomputes lost blocks from
    the same files. Returns None if this build of Spark lacks one of these methods.
    """
    spark = frame.sparkSession
    jvm: Any = spark._jvm
    companion = partial(_companion, spark)
    try:
        of_rows = partial(companion(f"{CLASSIC_PACKAGE}.Dataset").ofRows, frame._jdf.sparkSession())
        level = "DISK_ONLY" if on_disk else "MEMORY_AND_DISK"
        relation = companion("sql.execution.columnar.InMemoryRelation").apply(
            companion("storage.StorageLevel").fromString(level),
            frame._jdf.queryExecution(),
            getattr(jvm, "scala.Some")("clwl"),
        )
        cached, builder = of_rows(relation), relation.cacheBuilder()
        no_columns = type(frame)(cached, spark).select()
        if builder.cachedPlan().nodeName() == "AdaptiveSparkPlan":
            no_columns._jdf.rdd()  # This fills the cache, with one job less than an action.
        if not builder.isCachedColumnBuffersLoaded():
            no_columns.write.format("noop").mode("append").save()
        plan = companion("sql.execution.LogicalRDD").fromDataset(
            cached.queryExecution().toRdd(), frame._jdf, False
        )
        result = type(frame)(of_rows(plan), spark)
        return result, int(builder.cachedColumnBuffers().id())
    except Py4JError as error:
        if type(error) is not Py4JError:  # The job or the connection failed.
            raise
        return None


def unpersist_rdd(rdd_id: int) -> None:
    """Free an RDD of `cache_with_lineage`, for which `DataFrame.unpersist` does nothing."""
    context = pyspark.SparkContext._active_spark_context
    if context is not None and (rdd := context._jsc.getPersistentRDDs().get(rdd_id)):
        rdd.unpersist(False)


def silence_accumulator_errors(spark: SparkSession) -> None:
    """Keep PySpark's accumulator server from printing a traceback when a connection breaks."""
    context: Any = spark.sparkContext
    context._accumulatorServer.handle_error = lambda *_: None


# Sessions. PySpark has no public way to copy one, or to say which is the active one.


def clone_session(spark: SparkSession) -> SparkSession | None:
    """Return a new session with this one's state; None if this build of Spark cannot clone."""
    try:
        clone = spark._jsparkSession.cloneSession()
        # Each session reports its streams only to its own listeners.
        if listeners := list(spark._jsparkSession.streams().listListeners()):
            for listener in clone.streams().listListeners():
                clone.streams().removeListener(listener)
            for listener in listeners:
                clone.streams().addListener(listener)
    except Py4JError:
        return None
    with keeping_active_session():
        return SparkSession(spark.sparkContext, clone)


def with_session(frame: DataFrame, spark: SparkSession) -> DataFrame:
    """Return a frame with the same resolved plan, whose queries run in another session."""
    datasets = _companion(spark, f"{CLASSIC_PACKAGE}.Dataset")
    plan = frame._jdf.queryExecution().analyzed()
    return type(frame)(datasets.ofRows(spark._jsparkSession, plan), spark)


@contextmanager
def active_in_jvm(spark: SparkSession) -> Iterator[None]:
    """Make a session the JVM's active one for this thread. Delta reads some settings from that."""
    sessions = _companion(spark, f"{CLASSIC_PACKAGE}.SparkSession")
    before = sessions.getActiveSession()
    sessions.setActiveSession(spark._jsparkSession)
    try:
        yield
    finally:
        if before.isDefined():
            sessions.setActiveSession(before.get())
        else:
            sessions.clearActiveSession()


@contextmanager
def keeping_active_session() -> Iterator[None]:
    """Restore the sessions that Python's threads share, after a block that creates another one.

    These are the active session, and that of `RDD.toDF`, which each new classic session takes over.
    """
    active = SparkSession._activeSession
    rdd = getattr(pyspark, "RDD", None)  # A client for only Spark Connect has none.
    to_frame = getattr(rdd, "toDF", None)
    try:
        yield
    finally:
        SparkSession._activeSession = active
        if rdd and to_frame:
            rdd.toDF = to_frame


def create_frame(spark: SparkSession, rows: pa.Table, types: StructType) -> DataFrame:
    if has_jvm(spark):
        return classic_frame(spark, rows, types)
    return spark.createDataFrame(rows, types)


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
