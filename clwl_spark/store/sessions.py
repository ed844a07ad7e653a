"""Which engine answers, and the session of it: embedded, a local Apache Spark, or a given one."""

import os
from collections.abc import Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, replace
from enum import StrEnum
from typing import Final

import pyspark
from pyspark.sql import SparkSession

from clwl_spark.errors import EngineError
from clwl_spark.filesystem.access import spark_settings
from clwl_spark.filesystem.locations import absolute, is_store, is_uri, joined, name_of
from clwl_spark.settings import SERVERLESS, Settings
from clwl_spark.spark.conf import limit
from clwl_spark.spark.embedded import embedded_session, is_embedded, why_not_here
from clwl_spark.spark.libraries import warn_if_untested
from clwl_spark.store.creation import has_log
from clwl_spark.store.lake import Lake
from clwl_spark.store.local_reads import count_rows
from clwl_spark.store.local_writes import takes_spark
from clwl_spark.store.protocol import (
    files_elsewhere,
    is_odd_place,
    odd_place,
    opened,
    partitions_among,
    unread_features,
)
from clwl_spark.store.spark_tables import refuse_forgotten
from clwl_spark.tables import TABLES

_LAUNCHED: Final = ("PYSPARK_GATEWAY_PORT", "SPARK_REMOTE")
"""Set where spark-submit, or a Connect server, has prepared a session."""
_EMBEDDED: Final = "embedded"
FEW_ROWS: Final = 100_000
"""Up to so many, a session of Spark is started for small work."""
_ROWS: Final = "rows"
"""Beside checkpoints: where a session of serverless compute keeps rows."""


class Engine(StrEnum):
    """What runs the DataFrames of an answer."""

    EMBEDDED = "embedded"
    SPARK = "spark"


@dataclass(frozen=True, slots=True)
class EngineChoice:
    """The engine that answers.

    Attributes:
        engine: it.
        why: why it is not `embedded`; '' where it is.
        rows: that the tables have by Delta's log; None = nobody counted them.
        is_lacking: the engine embedded would do, but is not installed as it has to be.
    """

    engine: Engine
    why: str = ""
    rows: int | None = None
    is_lacking: bool = False


def reads_little(choice: EngineChoice) -> bool:
    """Whether few rows are read; not where nobody knows."""
    return choice.rows is not None and choice.rows <= FEW_ROWS


def running_session() -> SparkSession | None:
    """The session that somebody else started in this process, if there is one."""
    return SparkSession.getActiveSession()


def is_given() -> bool:
    """Whether a session is there already, or prepared."""
    return not os.environ.keys().isdisjoint(_LAUNCHED) or running_session() is not None


def is_left_to_spark(settings: Settings) -> bool:
    """Whether this process does not look at the lake's files.

    Nor does it at those in an object store if Apache Spark answers, which may have credentials
    that this process has not.
    """
    if not is_store(settings.lake):
        return bool(_place_reason(settings))
    if (running := running_session()) is not None:
        return not is_embedded(running)
    return is_given() if settings.engine == "auto" else settings.engine != _EMBEDDED


def choose_engine(
    settings: Settings,
    tables: Iterable[str] | None,
    only_spark: str = "",
    writes: Iterable[str] = (),
    scans: Iterable[str] = (),
) -> EngineChoice:
    """The engine for work on a lake.

    Args:
        settings: say where the lake is, and `engine` and `embedded_rows`.
        tables: names of those whose rows the work reads; None = nobody knows how many come.
        only_spark: why Apache Spark alone can do the work; '' = it need not.
        writes: names of the tables that the work may write. Whoever asks for `embedded` is not
            refused for one that it turns out to leave alone.
        scans: in the same way, of those that it may pass over, however many rows they have.

    Raises:
        EngineError: `embedded` is asked for and cannot do it.
    """
    name = settings.engine
    if (running := running_session()) is not None:
        return _of_running(running, name, only_spark)
    if name in ("spark", "arrow"):
        return EngineChoice(Engine.SPARK, f"engine {name} was requested", rows_in(settings, tables))
    if name == "auto" and is_given():
        return EngineChoice(Engine.SPARK, "a Spark session was supplied")
    embedded = _embedded(settings, tables, only_spark)
    if not embedded.why and name != _EMBEDDED:
        why = _unwritten(settings, writes) or _unscanned(settings, [*scans])
        embedded = replace(embedded, why=why)
    if not embedded.why:
        return embedded
    if name == _EMBEDDED:
        raise EngineError(f"the embedded engine cannot be used: {embedded.why}; use --engine spark")
    return replace(embedded, engine=Engine.SPARK, rows=rows_in(settings, tables))


def _embedded(settings: Settings, tables: Iterable[str] | None, only_spark: str) -> EngineChoice:
    """The engine embedded; `why` says why it cannot do the work."""
    reason = only_spark or _place_reason(settings)
    if reason:
        return EngineChoice(Engine.EMBEDDED, reason)
    if lacking := why_not_here():
        return EngineChoice(Engine.EMBEDDED, lacking, is_lacking=True)
    seen = _survey(settings, tables or ())
    reason = seen.reason
    if not reason and seen.rows > settings.embedded_rows:
        reason = (
            f"the command must read {seen.rows:,} rows, but the embedded_rows setting allows only "
            f"{settings.embedded_rows:,}"
        )
    return EngineChoice(Engine.EMBEDDED, reason, seen.rows)


def _unwritten(settings: Settings, tables: Iterable[str]) -> str:
    """Why the engine embedded cannot write the tables; '' = it can."""
    name = next((x for x in tables if takes_spark(joined(settings.lake, x), TABLES[x])), "")
    return name and f"table '{name}' has columns, properties or features that only Spark writes"


def _unscanned(settings: Settings, tables: Sequence[str]) -> str:
    """Why it cannot pass over them. It holds one partitioned by a column of the contract."""
    deltas = {x: opened(joined(settings.lake, x)) for x in tables}
    loaded = [
        x for x, y in deltas.items() if y is not None and partitions_among(y, TABLES[x].names)
    ]
    return _survey(settings, tables).reason or _embedded(settings, loaded, "").why


@contextmanager
def session_for(
    choice: EngineChoice, settings: Settings, app_name: str, suited: Mapping[str, str]
) -> Iterator[SparkSession]:
    """Give the session that is running, or one of the chosen engine that ends with the block.

    Args:
        choice: the engine.
        settings: memory of the engine embedded, and Spark's settings, which win.
        app_name: what Spark shows for a session started here.
        suited: Spark's settings that suit the work.
    """
    if choice.engine is Engine.EMBEDDED and running_session() is None:
        with embedded_session(settings.embedded_memory_mib) as session:
            yield session
        return
    if not is_given():
        refuse_forgotten(settings.catalog, settings.spark)
    # Java's side of PySpark takes 0.2 s to import, which nobody waits for who does without it.
    from clwl_spark.spark.local import spark_session  # noqa: PLC0415

    reached = spark_settings(settings.lake, is_prepared=is_given())
    with spark_session({**suited, **reached, **settings.spark}, app_name) as session:
        yield session


def lake_of(spark: SparkSession, settings: Settings) -> Lake:
    """The lake that the settings name."""
    warn_if_untested(pyspark.__version__)
    if settings.catalog:
        lake = Lake(spark, settings.catalog, in_catalog=True, checkpoints=settings.checkpoints)
    else:
        # In full, since Delta's SQL knows no relative folders.
        root, checkpoints = (x and absolute(x) for x in (settings.lake, settings.checkpoints))
        lake = Lake(spark, root, checkpoints=checkpoints)
    is_limited = settings.profile == SERVERLESS and not lake.is_embedded
    limit(spark, f"{lake.checkpoint_root}/{_ROWS}" if is_limited else "")
    return lake


@dataclass(frozen=True, slots=True)
class _TableSurvey:
    """Of tables: rows by Delta's log, and why the engine embedded cannot read them."""

    rows: int = 0
    reason: str = ""


def _of_running(running: SparkSession, name: str, only_spark: str) -> EngineChoice:
    if is_embedded(running):
        if only_spark:
            raise EngineError(
                f"this command needs Apache Spark ({only_spark}), but this Python process already "
                "has a session of the embedded engine. Close that session first"
            )
        return EngineChoice(Engine.EMBEDDED)
    if name == _EMBEDDED:
        raise EngineError(
            "cannot start the embedded engine, because this Python process already has a Spark "
            "session. Omit --engine embedded, or stop that session"
        )
    return EngineChoice(Engine.SPARK, "a Spark session was supplied")


def _place_reason(settings: Settings) -> str:
    """Why this process cannot read tables where they are; '' = it can."""
    if settings.catalog:
        return f"{settings.catalog} is in a catalog, which only Spark can access"
    if settings.lake.startswith("file:"):
        return (
            f"{settings.lake} is a URI, which only Spark can access (specify the folder "
            "as a path instead)"
        )
    if is_uri(settings.lake) and not is_store(settings.lake):
        return f"{settings.lake} is not a local folder"
    return ""


def rows_in(settings: Settings, tables: Iterable[str] | None) -> int | None:
    """Rows of a lake's tables by Delta's log; None where that cannot be told here."""
    if tables is None or is_given() or is_left_to_spark(settings):
        return None
    seen = _survey(settings, tables)
    return None if seen.reason else seen.rows


def _survey(settings: Settings, tables: Iterable[str]) -> _TableSurvey:
    """All tables in a lake's folder, looked at side by side."""
    folders = [joined(settings.lake, x) for x in dict.fromkeys(tables)]
    with ThreadPoolExecutor() as pool:
        seen: Sequence[_TableSurvey] = list(pool.map(_survey_table, folders))
    return _TableSurvey(sum(x.rows for x in seen), next((x.reason for x in seen if x.reason), ""))


def _survey_table(folder: str) -> _TableSurvey:
    if not has_log(folder):
        return _TableSurvey()
    table = opened(folder)
    if table is None and is_odd_place(folder):
        return _TableSurvey(reason=odd_place(folder))
    if table is None:
        return _TableSurvey(reason=f"delta-rs cannot read the log of table '{name_of(folder)}'")
    if lacks := unread_features(table):
        return _TableSurvey(
            reason=f"table '{name_of(folder)}' uses Delta features that only Spark can read "
            f"({', '.join(lacks)})"
        )
    return _TableSurvey(count_rows(folder, table), files_elsewhere(folder))
