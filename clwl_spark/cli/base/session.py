"""Open a lake: choose the engine, start or reuse a session, and scope each command.

The command line plans its session for one command. The Python API and the explorer call
`open_context` once, and then run each command within `command_scope`.
"""

import gc
import os
import sys
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager, nullcontext
from dataclasses import dataclass, replace
from typing import Final

from pyspark.sql import SparkSession

from clwl_spark.cli.base.options import TableAccess
from clwl_spark.engines import (
    Engine,
    EngineChoice,
    is_session_given,
    log_engine_choice,
    running_session,
)
from clwl_spark.errors import MissingLakeError, UsageError
from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.lineage import reporting_lineage
from clwl_spark.lakehouse.migrations.runner import lake_format, require_current_format, upgrade_lake
from clwl_spark.lakehouse.route.engines.choose import RoutingWork, estimate_workload
from clwl_spark.lakehouse.runs.lock import lake_turn
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.ownership import require_own_place
from clwl_spark.lakehouse.store.places import require_executors
from clwl_spark.lakehouse.store.sessions import (
    choose_engine,
    count_logged_rows,
    lake_from_settings,
    reads_little,
    session_for,
)
from clwl_spark.lakehouse.store.spark_tables import require_schema
from clwl_spark.settings import Settings
from clwl_spark.snapshots.table_source import MemoryTables
from clwl_spark.spark.conf import PLANNING_WORK, SMALL_WORK
from clwl_spark.spark.filesystem import access, locations
from clwl_spark.spark.internals import without_call_sites
from clwl_spark.spark.materialize import releasing
from clwl_spark.spark.session_copies import session_copy
from clwl_spark.tables import (
    INGEST_REJECTS,
    MESSAGES,
    OUTCOMES,
    ROUTED,
    SNAPSHOT_CONTENT,
    SNAPSHOTS,
)
from clwl_spark.time_options import ALL_TIME, TimeSpan

_OBJECTS_BETWEEN_COLLECTIONS: Final = 50_000
ANY_USE: Final = TableAccess(ROUTED, routes=True, needs=SNAPSHOTS.name)
"""The table access of a caller that may run any command on an existing lake."""
NEW_LAKE: Final = replace(ANY_USE, needs=None)
"""The same for a lake that may not exist yet."""

_FEW_OUTCOMES: Final = 20_000_000
"""Queries on up to this many rows finish before the JVM's C2 compiler pays off."""
_SNAPSHOT_TABLES: Final = frozenset(x.name for x in (*SNAPSHOT_CONTENT, INGEST_REJECTS))


@dataclass(frozen=True, slots=True)
class SessionPlan:
    """The engine chosen for a command, before any session has started.

    Attributes:
        needs_workers: the embedded engine is going to route with worker processes.
    """

    settings: Settings
    tables: TableAccess
    choice: EngineChoice
    needs_workers: bool

    @contextmanager
    def open(self, app_name: str) -> Iterator[Context]:
        """Start or reuse a Spark or embedded session; yield the tables and settings to work on.

        A session that is started here stops when the `with` block ends.
        """
        log_engine_choice(self.choice)
        tuning = _session_settings(
            _count_traffic_rows(self.choice, self.settings, self.tables), self.tables
        )
        with session_for(self.choice, self.settings, app_name, tuning) as spark:
            has_lake = self.settings.lake or self.settings.catalog
            lake = (
                lake_from_settings(spark, self.settings)
                if has_lake
                else MemoryTables(spark, tables={})
            )
            yield Context(lake, self.settings)


def plan_without_lake(settings: Settings) -> SessionPlan:
    """Choose Spark or the embedded engine for work in memory, ignoring any configured lake."""
    settings = settings.model_copy(update={"lake": "", "catalog": "", "lineage": False})
    choice = choose_engine(settings, ())
    return SessionPlan(settings, TableAccess(needs=SNAPSHOTS.name), choice, needs_workers=False)


def plan_session(settings: Settings, tables: TableAccess, span: TimeSpan = ALL_TIME) -> SessionPlan:
    """Choose Spark or the embedded engine for a command that uses these tables, for a period.

    Raises:
        UsageError: the settings name no lake.
        MissingLakeError: the command needs a table, and the lake's folder does not exist.
        EngineError: the requested engine cannot do the work.
    """
    check_lake_location(settings, tables.needs)
    waiting = estimate_workload(settings) if tables.routes else RoutingWork()
    scans = [MESSAGES.name, *tables.scans] if tables.scans_messages else tables.scans
    choice = choose_engine(settings, tables.reads, waiting.only_spark, tables.writes, scans, span)
    needs_workers = choice.engine is Engine.EMBEDDED and waiting.is_for_workers
    return SessionPlan(settings, tables, choice, needs_workers)


@contextmanager
def open_context(
    settings: Settings, tables: TableAccess = ANY_USE, spark: SparkSession | None = None
) -> Iterator[Context]:
    """Open a lake for many commands, and yield its long-lived context.

    Args:
        tables: everything that the caller may read and write; `NEW_LAKE` to create the lake.
        spark: the session to use. Defaults to the active one. If there is none, one is started
            and stops when the block ends; only then are the errors of `plan_session` raised.
    """
    access.use_storage(settings.storage)
    if (session := spark or running_session()) is not None:
        check_lake_location(settings)
        yield Context(lake_from_settings(session, settings), settings, is_long_lived=True)
        return
    with _plan_long_session(settings, tables).open("clwl") as context:
        yield replace(context, is_long_lived=True)


def _plan_long_session(settings: Settings, tables: TableAccess) -> SessionPlan:
    """Choose the engine for commands that are not known yet.

    A large lake gets Spark, in case they read every message. Most read only counts or new rows, so
    the lake's size does not rule out the embedded engine where that is the only one.
    """
    if settings.engine != Engine.EMBEDDED.value:
        plan = plan_session(settings, tables)
        if (plan.choice.rows or 0) <= settings.embedded_rows or _has_java():
            return plan
    unlimited = settings.model_copy(update={"embedded_rows": sys.maxsize})
    return replace(plan_session(unlimited, tables), settings=settings)


def _has_java() -> bool:
    from clwl_spark.spark.doctor import check_java

    return check_java(os.environ).ok


@contextmanager
def in_session_copy(context: Context) -> Iterator[Context]:
    """Yield the same tables in a session whose settings a command may change for itself."""
    source = context.source
    with session_copy(source.spark) as spark:
        if spark is source.spark or not isinstance(source, Lake | MemoryTables):
            yield context
        else:
            yield replace(context, source=replace(source, spark=spark))


@contextmanager
def command_scope(context: Context, name: str, tables: TableAccess) -> Iterator[None]:
    """Wrap a command: check the catalog schema, send OpenLineage events, then free cached rows.

    If the command creates its own tables, a missing schema is created. A writer waits for its
    turn, upgrades an older format first, and publishes the days that it has changed last.

    Raises:
        SetupError: the command writes, and Spark's executors lack this clwl or the lake's folders.
        MissingSchemaError: the catalog's schema does not exist and was not created.
        LakeBusyError: the command writes, and another writer has not finished within `job_wait`.
        LakeFormatError: the lake's format is newer, or is older and the command only reads.
        ForeignTableError: the command writes, and a user's table has the name of one of the lake's.
    """
    lake, settings = context.lake, context.settings
    reads = (*tables.reads, *([tables.needs] if tables.needs else ()))
    with releasing(), without_call_sites(), _collecting_rarely(), ExitStack() as turn:
        if tables.needs is None or tables.writes:
            require_executors(lake, routes=tables.routes)
        if settings.catalog:
            require_schema(lake.spark, settings.catalog, makes=tables.needs is None)
        if tables.needs is None or tables.writes:
            require_own_place(lake, tables.writes)
        is_writer = tables.writes or tables.routes
        if is_writer and not tables.takes_own_turns:
            lake_format(lake)  # Taking the turn is a write, so an unusable lake is rejected first.
            turn.enter_context(lake_turn(lake, settings))
        # The commands that read input store the zone themselves, once they have accepted it.
        if settings.time_zone and tables.writes and tables.needs and lake.exists(tables.needs):
            from clwl_spark.lakehouse.time_zone import CallZones

            if not CallZones.of(context).stored:
                with lake_turn(lake, settings):
                    CallZones.of(context).remember(lake)
        with reporting_lineage(name, lake, reads) if settings.lineage else nullcontext():
            # `upgrade` reports what it does, and its dry run reads an older lake.
            if name != "upgrade":
                (upgrade_lake if is_writer else require_current_format)(context)
            with lake.as_one_command() if tables.writes else nullcontext():
                yield
                if tables.writes and not tables.takes_own_turns:
                    from clwl_spark.lakehouse.publish.publishing import publish

                    publish(context)


@contextmanager
def _collecting_rarely() -> Iterator[None]:
    """Collect garbage as rarely as the command line does, and then restore the caller's setting.

    A command builds many objects that stay alive. At Python's default threshold they cause full
    collections, each of which scans all imported libraries for a quarter of a second.
    """
    threshold = gc.get_threshold()[0]
    # 0 turns the collector off. If another command has raised it, that one also restores it.
    if not 0 < threshold < _OBJECTS_BETWEEN_COLLECTIONS:
        yield
        return
    gc.set_threshold(_OBJECTS_BETWEEN_COLLECTIONS)
    try:
        yield
    finally:
        gc.set_threshold(threshold)


def check_lake_location(settings: Settings, needs: str | None = None) -> None:
    """Check where the lake is, as far as that is possible without a session.

    Raises:
        UsageError: the settings name no lake.
        MissingLakeError: the table `needs` is required, and the lake's folder does not exist.
    """
    if not settings.lake and not settings.catalog:
        raise UsageError(
            "no lake specified; use --lake DIR or --catalog CATALOG.SCHEMA, or set lake or "
            "catalog in the --config file"
        )
    if (
        needs
        and (bool(settings.lake) and not locations.is_uri(settings.lake) and not is_session_given())
        and not locations.is_local_folder(settings.lake)
    ):
        raise MissingLakeError(needs, f"lake {settings.lake}")


def _count_traffic_rows(
    choice: EngineChoice, settings: Settings, tables: TableAccess
) -> EngineChoice:
    """Return the engine choice with a row estimate that includes messages, to tune Spark by.

    It changes only on Spark, for commands that route, maintain or scan messages. They process those
    in batches, so the tables that they declare in `reads` omit them.
    """
    meets_traffic = not tables.reads or tables.routes or tables.scans_messages
    if choice.engine is Engine.EMBEDDED or choice.rows is None or not meets_traffic:
        return choice
    return replace(choice, rows=count_logged_rows(settings, ROUTED))


def _session_settings(choice: EngineChoice, tables: TableAccess) -> Mapping[str, str]:
    """Return the Spark configuration that suits a command's tables and number of rows.

    Rows in a catalog or an object store are not counted. A query on snapshots is mostly planning
    there too, but keeps the memory and generated code that many rows would need.
    """
    if reads_little(choice) and not tables.is_much:
        return SMALL_WORK
    queries_outcomes = tables.needs == OUTCOMES.name and not tables.writes
    if queries_outcomes and choice.rows is not None and choice.rows <= _FEW_OUTCOMES:
        return PLANNING_WORK
    queries_snapshots = (
        tables.needs == SNAPSHOTS.name and tables.reads and {*tables.reads} <= _SNAPSHOT_TABLES
    )
    return PLANNING_WORK if choice.rows is None and queries_snapshots else {}


@contextmanager
def without_lake(settings: Settings, app_name: str) -> Iterator[Context]:
    """Yield a context with a Spark session and no tables, for a command that needs no lake."""
    with (
        plan_without_lake(settings).open(app_name) as opened,
        in_session_copy(opened) as context,
        releasing(),
    ):
        yield context
