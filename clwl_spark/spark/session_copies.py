"""Work in a copy of a user's session, so that their other threads never see our settings.

A copy has the settings, temporary views, functions, listeners and current catalog that the session
has at that time. Only classic Spark gets one. Over Spark Connect, a copy would start its own Python
workers, and could not read the cached frames that a user passes in.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from pyspark.sql import DataFrame, SparkSession

from clwl_spark.spark.conf import serverless_folder, setting
from clwl_spark.spark.internals import active_in_jvm, clone_session, has_jvm, with_session
from clwl_spark.tables.portable import allow_early_times

_ORIGIN: Final = "_clwl_origin"
_METHOD_LIMIT: Final = "spark.sql.codegen.hugeMethodLimit"
"""HotSpot interprets a method of over 8,000 bytes, which makes a scan about six times as slow."""


@contextmanager
def session_copy(spark: SparkSession) -> Iterator[SparkSession]:
    """Yield a copy of a session; the session itself if it is a copy, or cannot have one.

    The copy and its frames remain usable after the block.
    """
    may_copy = has_jvm(spark) and not serverless_folder(spark) and origin_of(spark) is spark
    copy = clone_session(spark) if may_copy else None
    if copy is None:
        yield spark
        return
    setattr(copy, _ORIGIN, spark)
    allow_early_times(copy)
    copy.conf.set(_METHOD_LIMIT, setting(copy, _METHOD_LIMIT, "8000"))
    with active_in_jvm(copy):
        # Spark does not clone the effect of USE, unless the catalog is its own.
        if copy.catalog.currentCatalog() != (catalog := spark.catalog.currentCatalog()):
            copy.catalog.setCurrentCatalog(catalog)
        if copy.catalog.currentDatabase() != (schema := spark.catalog.currentDatabase()):
            copy.catalog.setCurrentDatabase(schema)
        yield copy


def origin_of(spark: SparkSession) -> SparkSession:
    origin: SparkSession = vars(spark).get(_ORIGIN, spark)
    return origin


def in_session(frame: DataFrame, spark: SparkSession) -> DataFrame:
    """Move a frame into a copy of a session, or out of one. Other frames stay where they are."""
    sessions = (frame.sparkSession, spark)
    involves_copy = any(origin_of(session) is not session for session in sessions)
    if frame.sparkSession is spark or not involves_copy or not all(map(has_jvm, sessions)):
        return frame
    return with_session(frame, spark)
