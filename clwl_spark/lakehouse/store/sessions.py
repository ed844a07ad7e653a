"""Choose the engine for work on a lake, and start its session: embedded, local Spark, or given.

An `EngineChoice` has an engine and, in `why`, the reason that the embedded one cannot be used.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, replace
from typing import Any, Final

from deltalake import DeltaTable
from pyspark.sql import SparkSession

from clwl_spark.engines import (
    Engine,
    EngineChoice,
    fall_back_to_spark,
    imposed_engine,
    is_session_given,
    open_session,
    running_session,
    try_embedded_engine,
)
from clwl_spark.lakehouse.store.creation import has_log
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.ledger import Ledger
from clwl_spark.lakehouse.store.local_reads import count_rows
from clwl_spark.lakehouse.store.local_writes import needs_spark_writer
from clwl_spark.lakehouse.store.marks import newest_mark_in
from clwl_spark.lakehouse.store.periods import TIMED_TABLES, file_bounds
from clwl_spark.lakehouse.store.protocol import (
    describe_unsafe_name,
    files_reaching,
    has_unsafe_name,
    open_table,
    partitions_among,
    unreadable_features,
    why_files_elsewhere,
)
from clwl_spark.lakehouse.store.spark_tables import require_permanent_catalog
from clwl_spark.lakehouse.store.time_ranges import ALWAYS, NEVER, TimeRanges
from clwl_spark.mq.text.plurals import counted
from clwl_spark.settings import SERVERLESS, Settings
from clwl_spark.snapshots.table_source import column_tuples
from clwl_spark.spark.conf import limit_to_serverless
from clwl_spark.spark.embedded import is_embedded
from clwl_spark.spark.filesystem.access import spark_settings
from clwl_spark.spark.filesystem.locations import absolute, is_store, is_uri, join_path
from clwl_spark.spark.stored_rows import store_rows_under
from clwl_spark.spark.supported import require_delta, require_session
from clwl_spark.tables import (
    GATE_MARKS,
    IN_LEDGER,
    LEDGER,
    OBSERVED_ROUTES,
    ROUTE_CANDIDATES,
    ROUTE_PLANS,
    TABLES,
)
from clwl_spark.tables.backlogs import HELD_MARKS
from clwl_spark.tables.published import PUBLISHED_MARKS
from clwl_spark.time_options import ALL_TIME, TimeSpan

FEW_ROWS: Final = 100_000
"""Up to this many rows, Spark is started with the settings for small work."""
_ROWS_FOLDER: Final = "rows"
"""The folder, next to the checkpoints, in which a serverless session keeps rows."""


def reads_little(choice: EngineChoice) -> bool:
    """Return whether the tables that a command will read are known to total few rows."""
    return choice.rows is not None and choice.rows <= FEW_ROWS


def is_left_to_spark(settings: Settings) -> bool:
    """Return whether only Spark, and not delta-rs in this process, may access the lake's files.

    That includes an object store when Apache Spark runs, which may have other credentials.
    """
    if not is_store(settings.lake):
        return bool(_why_location_needs_spark(settings))
    # In an object store it depends on the engine: that of the running session, or else the one that
    # the settings or a launcher such as spark-submit will start.
    session = running_session()
    if session is not None:
        return not is_embedded(session)
    if settings.engine == "auto":
        return is_session_given()
    return settings.engine != "embedded"


def choose_engine(
    settings: Settings,
    tables: Iterable[str] | None,
    only_spark: str = "",
    writes: Iterable[str] = (),
    scans: Iterable[str] = (),
    span: TimeSpan = ALL_TIME,
) -> EngineChoice:
    """Choose the embedded engine if it can do the work, and otherwise Spark.

    Args:
        tables: those whose rows the work reads; None = the number of rows is unknown.
        only_spark: why only Apache Spark can do the work; '' = either engine can.
        writes: the tables that the work may write. They do not rule out an explicit `embedded`,
            because the work may leave them alone.
        scans: likewise, the tables that it may scan, however many rows they have.
        span: the period of the puts that it reads.

    Raises:
        EngineError: `embedded` was requested and cannot do the work.
    """
    # A running session or the settings can impose the engine. This is None if they do not.
    choice = imposed_engine(settings, only_spark)
    if choice is None:
        embedded = _try_embedded(settings, tables, only_spark, span)
        if not embedded.why and settings.engine != "embedded":
            why = _why_cannot_write(settings, writes) or _why_cannot_scan(settings, list(scans))
            embedded = replace(embedded, why=why)
        choice = fall_back_to_spark(settings, embedded)
    if choice.engine is Engine.EMBEDDED:
        return choice
    # The number of rows decides whether Spark starts with the settings for small work.
    return replace(choice, rows=count_logged_rows(settings, tables))


def _try_embedded(
    settings: Settings, tables: Iterable[str] | None, only_spark: str, span: TimeSpan = ALL_TIME
) -> EngineChoice:
    """Return whether the embedded engine can read these tables, as an `EngineChoice`.

    Its `why` is the reason that Spark is needed, or '' if it is not.
    """
    reason = only_spark or _why_location_needs_spark(settings)
    if reason:
        return EngineChoice(Engine.EMBEDDED, reason)
    installation = try_embedded_engine()
    # The embedded engine is not installed properly, and `installation` says why.
    if installation.is_lacking:
        return installation

    survey = _survey_tables(settings, tables or (), span)
    reason = survey.reason
    if not reason and survey.rows > settings.embedded_rows:
        reason = (
            f"the command must read {counted(survey.rows, 'row')}, but the embedded_rows setting "
            f"allows only {settings.embedded_rows:,}"
        )
    return EngineChoice(Engine.EMBEDDED, reason, survey.rows)


def _folders(settings: Settings, ledger: Ledger, tables: Iterable[str]) -> dict[str, str]:
    """Return the folders of the Delta tables that hold some tables' rows, by name."""
    holders = (LEDGER.name if name in IN_LEDGER else name for name in tables)
    return {name: join_path(settings.lake, ledger.stored_name(name)) for name in holders}


def _why_cannot_write(settings: Settings, tables: Iterable[str]) -> str:
    """Return why the embedded engine cannot write the tables; '' if it can."""
    for name, folder in _folders(settings, Ledger.in_folder(settings.lake), tables).items():
        if needs_spark_writer(folder, TABLES[name]):
            return f"table '{name}' has columns, properties or features that only Spark writes"
    return ""


def _why_cannot_scan(settings: Settings, tables: Sequence[str]) -> str:
    """Return why the embedded engine cannot scan the tables; '' if it can.

    It loads partitioned tables whole, so those must be within its row limit.
    """
    partitioned = []
    for name in tables:
        delta = open_table(join_path(settings.lake, name))
        if delta is not None and partitions_among(delta, TABLES[name].names):
            partitioned.append(name)
    # All of the tables must be readable, but only the partitioned ones count towards the limit.
    why_unreadable = _survey_tables(settings, tables).reason
    return why_unreadable or _try_embedded(settings, partitioned, only_spark="").why


@contextmanager
def session_for(
    choice: EngineChoice, settings: Settings, app_name: str, suited: Mapping[str, str]
) -> Iterator[SparkSession]:
    """Yield the running Spark session, or start one on the chosen engine for a `with` block.

    `suited` has Spark settings for this work, which the user's settings override.
    """
    storage: dict[str, str] = {}  # Spark's settings for reaching the lake's object store.
    if choice.engine is Engine.SPARK or running_session() is not None:
        # A session is prepared if it is running, or if spark-submit or a Connect server provides
        # it.
        is_prepared = is_session_given()
        if not is_prepared:  # A session that we start has only the catalogs in the settings.
            require_permanent_catalog(settings.catalog, settings.spark)
        storage = spark_settings(settings.lake, is_prepared=is_prepared)
    with open_session(choice, settings, app_name, {**suited, **storage}) as session:
        yield session


def lake_from_settings(spark: SparkSession, settings: Settings) -> Lake:
    """Return the lake that the settings name, and set or lift the session's serverless limits."""
    require_session(spark)
    require_delta(spark)
    if settings.catalog:
        lake = Lake(spark, settings.catalog, in_catalog=True, checkpoints=settings.checkpoints)
    else:
        # Delta's SQL does not accept relative folders. An empty setting stays empty.
        root = settings.lake and absolute(settings.lake)
        checkpoints = settings.checkpoints and absolute(settings.checkpoints)
        lake = Lake(spark, root, checkpoints=checkpoints)

    # A lake in a catalog has no folder, unless the user names one for checkpoints.
    checkpoint_folder = lake.checkpoints if lake.in_catalog else lake.checkpoint_root
    store_rows_under(spark, checkpoint_folder)

    # A serverless session cannot cache frames, so it keeps their rows in files under this folder.
    is_limited = settings.profile == SERVERLESS and not lake.is_embedded
    rows_folder = f"{lake.checkpoint_root}/{_ROWS_FOLDER}" if is_limited else ""
    limit_to_serverless(spark, rows_folder)  # An empty folder name lifts the limits.
    return lake


_PLAN_TABLES: Final = (ROUTE_PLANS.name, ROUTE_CANDIDATES.name)


@dataclass(frozen=True, slots=True)
class _TableSurvey:
    """The rows of some tables by their logs, and why the embedded engine cannot read them."""

    rows: int = 0
    reason: str = ""


def _why_location_needs_spark(settings: Settings) -> str:
    """Return why only Spark can reach the lake's catalog or URI; '' if delta-rs can too."""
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


def count_logged_rows(settings: Settings, tables: Iterable[str] | None) -> int | None:
    """Count the rows of a lake's tables from their logs; None if this process cannot.

    `tables` is None if the work does not say what it reads.
    """
    # The count only tunes a session that we start, so it is not needed for a given one.
    if tables is None or is_session_given() or is_left_to_spark(settings):
        return None
    survey = _survey_tables(settings, tables)
    return None if survey.reason else survey.rows


def _survey_tables(
    settings: Settings, tables: Iterable[str], span: TimeSpan = ALL_TIME
) -> _TableSurvey:
    """Count the tables' rows in parallel, and find the first that needs Spark.

    Work that reads a table of marks needs only the traffic that those marks do not cover.
    """
    asked = list(tables)
    ledger = Ledger.in_folder(settings.lake)
    names = _folders(settings, ledger, asked)
    folders = _folders(settings, ledger, TABLES)
    marks = {PUBLISHED_MARKS.name, GATE_MARKS.name}.intersection(asked)
    if PUBLISHED_MARKS.name in marks:  # It does not watch the outcomes itself.
        marks.add(HELD_MARKS.name)
    unmarked_times = NEVER if marks else ALWAYS
    for name in marks:
        unmarked_times |= newest_mark_in(ledger.rows(name)).outdated_in_folders(folders.__getitem__)

    def survey_one(name: str) -> _TableSurvey:
        # Marks do not limit what is read of the observed routes.
        times = ALWAYS if name == OBSERVED_ROUTES.name else unmarked_times
        survey = _survey_table(name, folders[name], times & TimeRanges.during(span))
        # If only part of the traffic is read, only the plans of that part are looked up. The size
        # of the plan tables then does not count.
        is_looked_up = unmarked_times != ALWAYS and name in _PLAN_TABLES
        return replace(survey, rows=0) if is_looked_up else survey

    with ThreadPoolExecutor() as pool:
        surveys = list(pool.map(survey_one, names))
    total_rows = sum(survey.rows for survey in surveys)
    first_reason = next((survey.reason for survey in surveys if survey.reason), "")
    return _TableSurvey(total_rows, first_reason)


def _survey_table(name: str, folder: str, times: TimeRanges) -> _TableSurvey:
    """Count a table's rows from its log, or say why only Spark can read it.

    In a table of traffic, only the files that may have puts at these `times` are counted.
    """
    if not has_log(folder):
        return _TableSurvey()

    table = open_table(folder)
    if table is None and has_unsafe_name(folder):
        return _TableSurvey(reason=describe_unsafe_name(folder))
    if table is None:
        return _TableSurvey(reason=f"delta-rs cannot read the log of table '{name}'")
    features = unreadable_features(table)
    if features:
        return _TableSurvey(
            reason=f"table '{name}' uses Delta features that only Spark can read "
            f"({', '.join(features)})"
        )

    rows = _count_rows_to_read(name, folder, table, times)
    return _TableSurvey(rows, why_files_elsewhere(folder))


def _count_rows_to_read(name: str, folder: str, table: DeltaTable, times: TimeRanges) -> int:
    """Count the rows in the files that the embedded engine reads to find the puts at `times`."""
    all_rows = count_rows(folder, table)
    is_filtered = times != ALWAYS and name in TIMED_TABLES
    # The embedded engine loads a partitioned table whole, whatever the period.
    if not is_filtered or partitions_among(table, TABLES[name].names):
        return all_rows
    count_by_file: dict[str, Any] = {}  # A file that reaches into several ranges counts once.
    for span in times.spans():
        files = files_reaching(table, *file_bounds(span))
        count_by_file.update(column_tuples(files, "name", "num_records"))
    row_counts = count_by_file.values()
    return all_rows if None in row_counts else sum(row_counts)
