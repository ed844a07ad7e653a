"""Start a session for an object of the API, and keep it until the user closes that object."""

from collections.abc import Callable
from contextlib import ExitStack
from typing import Final

from pyspark.sql import SparkSession

from clwl_spark.engines import Engine, running_session, session_engine, session_without_lake
from clwl_spark.errors import UsageError
from clwl_spark.logs import start_library_logs
from clwl_spark.settings import SERVERLESS, Settings
from clwl_spark.spark.conf import limit_to_serverless
from clwl_spark.spark.stored_rows import store_rows_under
from clwl_spark.spark.supported import require_session

_STARTED: Final[set[ExitStack]] = set()
"""Sessions started here. They outlive a lake that is never closed, since another may use them."""


def open_topology_session(
    settings: Settings, given: SparkSession | None
) -> tuple[SparkSession, Callable[[], None]]:
    """Return the given, the active or a new session, and a function that stops a new one."""
    start_library_logs(settings.log)
    stack = ExitStack()
    existing = given or running_session()
    spark = existing or stack.enter_context(session_without_lake(settings, "clwl"))
    require_session(spark)

    if settings.profile == SERVERLESS and session_engine(spark) is Engine.SPARK:
        if not settings.checkpoints:
            raise UsageError("the serverless profile needs the setting `checkpoints`, a folder")
        limit_to_serverless(spark, f"{settings.checkpoints.rstrip('/')}/rows")
    if settings.checkpoints:
        store_rows_under(spark, settings.checkpoints)
    return spark, session_closer(stack, starts_session=existing is None)


def session_closer(stack: ExitStack, *, starts_session: bool) -> Callable[[], None]:
    """Return a function that closes an `ExitStack`, keeping its Spark session alive till then."""
    if starts_session:
        _STARTED.add(stack)

    def close() -> None:
        stack.close()
        _STARTED.discard(stack)

    return close
