"""The folders of a lake that Spark's executors must share, and their trial before a first write."""

from typing import Final

from pyspark.errors import PySparkException

from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.spark.conf import serverless_folder, setting
from clwl_spark.spark.executors import Place, is_own_executor, try_executors
from clwl_spark.spark.java_errors import Py4JJavaError
from clwl_spark.spark.session_copies import origin_of

_PASSED: Final = "_clwl_shared_places"
"""The attribute of a session with the lakes and checkpoint folders that have passed the trial."""
_OWN_CATALOG: Final = "spark_catalog"


def require_executors(lake: Lake, *, routes: bool) -> None:
    """Raise `SetupError` unless the executors have this clwl, and share the lake's folders.

    Without this, the driver would store a command's first tables where no executor can read them.
    A session tries each folder once, and the checkpoints only for a command that uses them.
    """
    spark = lake.spark
    if not lake.is_stored or lake.is_embedded or is_own_executor(spark):
        return
    passed: set[str] = vars(origin_of(spark)).setdefault(_PASSED, set())
    if lake.root not in passed:
        try_executors(spark, tables_place(lake))
        passed.add(lake.root)
    uses_checkpoints = routes or serverless_folder(spark)
    if uses_checkpoints and lake.checkpoints and lake.checkpoints not in passed:
        try_executors(spark, checkpoints_place(lake.checkpoints))
        passed.add(lake.checkpoints)


def checkpoints_place(folder: str) -> Place:
    remedy = "set checkpoints to a shared location, such as s3a://BUCKET/checkpoints"
    return Place("the checkpoint folder", folder, remedy)


def tables_place(lake: Lake) -> Place | None:
    """Return the folder that has the lake's tables; None if only its catalog knows that."""
    if not lake.in_catalog:
        remedy = "keep the lake in a shared location, such as s3a://BUCKET/lake, or in a catalog"
        return Place("the lake's folder", lake.root, remedy)
    folder = _schema_folder(lake)
    if not folder:
        return None
    remedy = (
        "use a schema in a shared location. A new one is created below spark.sql.warehouse.dir, "
        "which can be s3a://BUCKET/warehouse"
    )
    return Place(f"the folder of schema {lake.root}", folder, remedy, is_optional=True)


def _schema_folder(lake: Lake) -> str:
    """Return where Spark's own catalog creates a schema's tables; '' for any other catalog.

    The others, such as Unity Catalog, give the executors access to one table at a time.
    """
    spark = lake.spark
    if serverless_folder(spark) or lake.root.partition(".")[0].lower() != _OWN_CATALOG:
        return ""
    try:
        if spark.catalog.databaseExists(lake.root):
            return spark.catalog.getDatabase(lake.root).locationUri or ""
    except (PySparkException, Py4JJavaError):
        return ""  # `require_schema` explains a catalog that does not answer.
    return setting(spark, "spark.sql.warehouse.dir", "")
