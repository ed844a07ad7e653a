"""Choose between Apache Spark and the embedded engine, and start or reuse a session.

`lakehouse.store.sessions` adds what the choice depends on in a lake: its location, tables and size.
"""

import os
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, replace
from enum import StrEnum
from typing import Final

import structlog
from pyspark.sql import SparkSession

from clwl_spark.errors import EngineError
from clwl_spark.settings import Settings
from clwl_spark.spark.conf import SMALL_WORK
from clwl_spark.spark.embedded import embedded_session, is_embedded, why_no_embedded_engine
from clwl_spark.spark.private_port import can_close_ports

_LAUNCHER_VARIABLES: Final = ("PYSPARK_GATEWAY_PORT", "SPARK_REMOTE")
"""Set where spark-submit, or a Connect server, has prepared a session."""


class Engine(StrEnum):
    """The engine that runs the DataFrames."""

    EMBEDDED = "embedded"
    SPARK = "spark"


@dataclass(frozen=True, slots=True)
class EngineChoice:
    """The chosen engine.

    Attributes:
        why: why it is not the embedded one; '' if it is.
        rows: in the tables to be read, according to their logs; None = not counted.
        is_lacking: the embedded engine would do, but is not installed properly.
    """

    engine: Engine
    why: str = ""
    rows: int | None = None
    is_lacking: bool = False


def running_session() -> SparkSession | None:
    return SparkSession.getActiveSession()


def session_engine(spark: SparkSession) -> Engine:
    """Return whether a session runs on Apache Spark or on the embedded engine, Sail."""
    return Engine.EMBEDDED if is_embedded(spark) else Engine.SPARK


def is_session_given() -> bool:
    """Return whether a session is running, or spark-submit or a Connect server has prepared one."""
    is_launched = not os.environ.keys().isdisjoint(_LAUNCHER_VARIABLES)
    return is_launched or running_session() is not None


def imposed_engine(settings: Settings, only_spark: str = "") -> EngineChoice | None:
    """Return the engine that a given session or the settings impose; None if the work decides.

    Args:
        only_spark: why only Apache Spark can do the work; '' = either engine can.

    Raises:
        EngineError: a session is running, and the work or the settings need the other engine.
    """
    running = running_session()
    if running is not None:
        return _engine_of_running_session(running, settings.engine, only_spark)
    if settings.engine == "spark":
        return EngineChoice(Engine.SPARK, f"engine {settings.engine} was requested")
    if settings.engine == "auto" and is_session_given():
        return EngineChoice(Engine.SPARK, "a Spark session was supplied")
    if settings.engine == "auto" and not can_close_ports():
        return EngineChoice(
            Engine.SPARK, "on this system, other users could run code through the embedded engine"
        )
    return None


def _engine_of_running_session(
    running: SparkSession, requested: str, only_spark: str
) -> EngineChoice:
    if is_embedded(running):
        if only_spark:
            raise EngineError(
                f"this command needs Apache Spark ({only_spark}), but this Python process already "
                "has a session of the embedded engine. Close that session first"
            )
        return EngineChoice(Engine.EMBEDDED)
    if requested == Engine.EMBEDDED:
        raise EngineError(
            "cannot start the embedded engine, because this Python process already has a Spark "
            "session. Omit --engine embedded, or stop that session"
        )
    return EngineChoice(Engine.SPARK, "a Spark session was supplied")


def try_embedded_engine() -> EngineChoice:
    """Return the embedded engine, with a `why` if it is not installed properly."""
    why = why_no_embedded_engine()
    return EngineChoice(Engine.EMBEDDED, why, is_lacking=bool(why))


def fall_back_to_spark(settings: Settings, embedded: EngineChoice) -> EngineChoice:
    """Return the embedded engine, or Spark if `embedded.why` rules it out.

    Raises:
        EngineError: it is ruled out, but the settings request it.
    """
    if not embedded.why:
        return embedded
    if settings.engine == "embedded":
        raise EngineError(f"the embedded engine cannot be used: {embedded.why}; use --engine spark")
    return replace(embedded, engine=Engine.SPARK)


def log_engine_choice(choice: EngineChoice) -> None:
    """Log whether Spark or the embedded engine was chosen; warn if the latter is not installed."""
    logger = structlog.get_logger()
    if choice.is_lacking:
        why = (
            f"clwl uses Apache Spark instead of its embedded engine: {choice.why}. Run "
            "`clwl doctor` to check the installation"
        )
        logger.warning("engine", engine=str(choice.engine), why=why)
    else:
        logger.debug("engine", engine=str(choice.engine), why=choice.why, rows=choice.rows)


@contextmanager
def open_session(
    choice: EngineChoice, settings: Settings, app_name: str, spark_defaults: Mapping[str, str]
) -> Iterator[SparkSession]:
    """Yield the running session, or start one on the chosen engine for a `with` block.

    The user's Spark settings override `spark_defaults`.
    """
    if choice.engine is Engine.EMBEDDED and running_session() is None:
        with embedded_session(settings.embedded_memory_mib) as session:
            yield session
        return
    # PySpark's JVM modules take 0.2 s to import, and the embedded engine does not need them.
    from clwl_spark.spark.local import spark_session  # noqa: PLC0415

    with spark_session({**spark_defaults, **settings.spark}, app_name) as session:
        yield session


@contextmanager
def session_without_lake(settings: Settings, app_name: str) -> Iterator[SparkSession]:
    """Yield a session for work on tables in memory. One that is started here stops afterwards."""
    choice = imposed_engine(settings) or fall_back_to_spark(settings, try_embedded_engine())
    log_engine_choice(choice)
    # A launcher has already sized its session.
    spark_defaults = {} if is_session_given() else SMALL_WORK
    with open_session(choice, settings, app_name, spark_defaults) as session:
        yield session
