"""Create the views in a catalog, and keep them current."""

from collections.abc import Callable
from datetime import UTC, tzinfo
from typing import Final

import structlog
from pyspark.errors import PySparkException, UnsupportedOperationException

from clwl_spark.errors import ClwlError, UsageError
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.ledger import Ledger
from clwl_spark.lakehouse.store.ledger_rows import texts_sql
from clwl_spark.lakehouse.store.ownership import ForeignTableError
from clwl_spark.lakehouse.store.spark_tables import name_in_catalog
from clwl_spark.lakehouse.store.zone import lake_zone
from clwl_spark.lakehouse.views.definitions import (
    View,
    all_views,
    hops_view,
    portable_spark_sql,
    required_tables,
    with_sources,
)
from clwl_spark.lakehouse.views.kept_columns import PUTS, read_kept_types, views_with
from clwl_spark.spark.java_errors import Py4JJavaError
from clwl_spark.tables import (
    HOPS,
    IN_LEDGER,
    INTERNAL,
    LEDGER,
    TABLES,
    Table,
)
from clwl_spark.tables.ledger import CELLS, KIND, PLAIN_NAMES
from clwl_spark.tables.published import ANSWERS

_MAIN_VIEWS: Final = ("puts", "hop_traffic")
_COMMENT_JOINT: Final = ". A row is "
"""Every release has this in the comment of each view that it stores."""
_ZONE_JOINT: Final = ". Dates are in "


class FolderLakeError(UsageError):
    """Permanent views were requested for a lake that is a folder, not a catalog schema."""

    def __init__(self, lake: str) -> None:
        super().__init__(
            f"lake {lake or '(none)'} is a folder, so it cannot store views. Use --catalog "
            "CATALOG.SCHEMA, call lake.view(NAME) in Python, "
            "or print the views for DuckDB with `clwl ask --sql`"
        )


def create_views(lake: Lake) -> list[str]:
    """Create or replace all views in the lake's catalog, and return their full names.

    Tables that they read and the lake lacks are created empty.

    Raises:
        FolderLakeError: the lake is a folder, which cannot store views.
    """
    if not lake.in_catalog:
        raise FolderLakeError(lake.root)
    _require_own_views(lake)
    views = [
        hops_view(),
        *_ledger_views(lake.name_of),
        *views_with(read_kept_types(lake)).values(),
    ]
    _create_tables_of_views(lake)
    for view in views:
        _replace_view(lake, view)
    return [f"{lake.root}.{view.name}" for view in views]


def create_ledger_views(lake: Lake) -> None:
    """Give a catalog a view for each table in the ledger that users or other views read.

    A failure is only a warning, because a job that writes the tables need not own the schema.
    """
    try:
        for view in _ledger_views(lake.name_of) if lake.in_catalog else ():
            _replace_view(lake, view)
    except (PySparkException, Py4JJavaError) as error:
        _warn_not_updated(lake, error)


def create_hops_view(lake: Lake) -> None:
    """Give a catalog the view `hops`, unless it has it, or lacks the tables that the view reads.

    A failure is only a warning, because a job that writes the tables need not own the schema.
    """
    if not lake.in_catalog:
        return
    try:
        if not lake.spark.catalog.tableExists(lake.sql_name(HOPS.name)) and lake.exists(HOPS.name):
            _replace_view(lake, hops_view())
    except (PySparkException, Py4JJavaError) as error:
        _warn_not_updated(lake, error)


def _ledger_views(name_of: Callable[[str], str]) -> list[View]:
    """Return a view of each of those tables, under the name that `name_of` gives it."""
    read_by_views = required_tables(*(view.sql for view in all_views().values()))
    names = sorted((IN_LEDGER - INTERNAL) | IN_LEDGER.intersection(read_by_views))
    return [_ledger_view(TABLES[name], name_of(name)) for name in names]


def _ledger_view(table: Table, name: str) -> View:
    types = ", ".join(f"`{column.name}` {column.type}" for column in table.columns)
    parsed = (
        f"SELECT from_json({CELLS}, '{types}') AS parsed FROM ({texts_sql(table, LEDGER.name)})"  # noqa: S608
    )
    meanings = {column.name: column.comment for column in table.columns}
    sql = f"SELECT parsed.* FROM ({parsed})"  # noqa: S608  (our names)
    return View(name, table.comment, f"read from {LEDGER.name}", meanings, sql)


def update_stored_views(lake: Lake) -> None:
    """Replace the catalog's views if they lack columns of this release, or kept ones.

    No view is dropped, because that would lose its grants. A failure is only a warning, because a
    job that writes the tables need not own the views.
    """
    if not lake.in_catalog:
        return
    create_hops_view(lake)
    try:
        # Two main views stand for all, so that a job usually needs only a few requests.
        if not any(_is_stored_and_outdated(lake, name) for name in _MAIN_VIEWS):
            return
        _require_own_views(lake)
        _create_tables_of_views(lake)
        views = views_with(read_kept_types(lake)).values()
        for view in (hops_view(), *_ledger_views(lake.name_of), *views):
            lake.spark.sql(_create_view_statement(view, lake.root, lake_zone(lake), lake.name_of))
    except (PySparkException, ClwlError) as error:
        _warn_not_updated(lake, error)


def _warn_not_updated(lake: Lake, error: Exception) -> None:
    problem = str(error).partition("\n")[0]
    structlog.get_logger().warning(
        "views not updated",
        why=f"the views in {lake.root} could not be updated ({problem}). "
        f"Run clwl ask --create-views --catalog {lake.root}",
    )


def is_own_view(lake: Lake, name: str) -> bool:
    """Return whether the lake's catalog has a view with this name that clwl created."""
    return is_view(lake, name) and _COMMENT_JOINT in (_comment(lake, name) or "")


def is_view(lake: Lake, name: str) -> bool:
    """Return whether the lake is in a catalog that has a view with this name."""
    if not lake.in_catalog:
        return False
    full_name = name_in_catalog(lake.root, name)
    catalog = lake.spark.catalog
    return catalog.tableExists(full_name) and catalog.getTable(full_name).tableType == "VIEW"


def _comment(lake: Lake, name: str) -> str | None:
    """Return the comment of a table or view in the catalog; None if there is no such object."""
    full_name = name_in_catalog(lake.root, name)
    catalog = lake.spark.catalog
    if not catalog.tableExists(full_name):
        return None
    return catalog.getTable(full_name).description or ""


def _is_stored_and_outdated(lake: Lake, name: str) -> bool:
    """Return whether the catalog has one of our views, and it lacks a column that it should have.

    A kept column with another type counts as lacking, and so does a date in another time zone.
    """
    comment = _comment(lake, name) or ""
    # All of our views have this phrase in their comment. One without it is the user's own.
    if _COMMENT_JOINT not in comment:
        return False
    if not comment.endswith(f"{_ZONE_JOINT}{lake_zone(lake)}"):
        return True

    description = lake.spark.sql(f"DESCRIBE TABLE {name_in_catalog(lake.root, name)}").collect()
    stored_types = {column: data_type for column, data_type, *_ in description}
    kept_types = read_kept_types(lake) if name == PUTS else {}
    has_all_columns = stored_types.keys() >= all_views()[name].columns.keys()
    has_kept_types = stored_types.items() >= kept_types.items()
    return not (has_all_columns and has_kept_types)


def _require_own_views(lake: Lake) -> None:
    """Raise if the catalog has a table or view of the user's under the name of one of our views."""
    for name in (HOPS.name, *all_views(), *(view.name for view in _ledger_views(lake.name_of))):
        comment = _comment(lake, name)
        if comment is not None and _COMMENT_JOINT not in comment:
            raise ForeignTableError(lake, name, "it is not one of clwl's views")


def _create_tables_of_views(lake: Lake) -> None:
    views = views_with(read_kept_types(lake)).values()
    read = [TABLES[name] for name in required_tables(*(view.sql for view in views))]
    lake.create(table for table in dict.fromkeys([*read, *ANSWERS]) if table is not HOPS)


def _replace_view(lake: Lake, view: View) -> None:
    """Create or replace a SQL view in the lake's catalog in one step, which keeps its grants.

    Unity Catalog cannot replace a view, so there it is dropped first.
    """
    statement = _create_view_statement(view, lake.root, lake_zone(lake), lake.name_of)
    try:
        lake.spark.sql(statement)
    except UnsupportedOperationException:
        lake.spark.sql(f"DROP VIEW IF EXISTS {name_in_catalog(lake.root, view.name)}")
        lake.spark.sql(statement.replace("OR REPLACE ", "", 1))


def view_statements(schema: str, zone: tzinfo = UTC) -> dict[str, str]:
    """Return each view's CREATE VIEW statement for Spark, in the given `catalog.schema`."""
    name_of = Ledger().stored_name
    views = (hops_view(), *_ledger_views(name_of), *all_views().values())
    return {view.name: _create_view_statement(view, schema, zone, name_of) for view in views}


def new_names_check(schema: str) -> str:
    """Return SQL that fails in an upgraded lake, where `view_statements` name the wrong tables."""
    message = (
        "This lake was upgraded, and its internal tables have other names than in this script. "
        "Create its views with clwl ask --create-views"
    )
    return (
        f"SELECT raise_error('{message}') FROM {name_in_catalog(schema, LEDGER.name)} "  # noqa: S608
        f"WHERE {KIND} = 'lake_properties' AND contains({CELLS}, '{PLAIN_NAMES}')"
    )


def _create_view_statement(
    view: View, schema: str, zone: tzinfo, name_of: Callable[[str], str]
) -> str:
    """Return Spark's CREATE OR REPLACE VIEW statement for a view, with its comments."""
    columns = ",\n  ".join(
        f"`{name}` COMMENT {_sql_string(meaning)}" for name, meaning in view.columns.items()
    )
    comment = _sql_string(f"{view.title}{_COMMENT_JOINT}{view.row}{_ZONE_JOINT}{zone}")
    # Full names keep a session's temporary views from taking the place of the sources.
    sources = {name: name_in_catalog(schema, name_of(name)) for name in (*TABLES, *all_views())}
    return (
        f"CREATE OR REPLACE VIEW {name_in_catalog(schema, view.name)} (\n  {columns}\n) "
        f"COMMENT {comment} AS\n{with_sources(portable_spark_sql(view.sql, zone), sources)}"
    )


def _sql_string(text: str) -> str:
    """Quote text as a Spark SQL string literal."""
    escaped = text.replace("\\", "\\\\").replace("'", "\\'")
    return f"'{escaped}'"
