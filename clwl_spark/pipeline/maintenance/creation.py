"""Every table of the contract, made empty before anybody writes a row."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from clwl_spark.store.creation import create_statement
from clwl_spark.store.lake import Creation, Lake, SchemaGap
from clwl_spark.store.spark_tables import name_in_catalog, name_of_folder
from clwl_spark.tables import TABLES


def create_tables(lake: Lake) -> list[Creation]:
    """Make the tables that are not there, and give the others the optional columns they lack.

    Rows, properties and other columns of a table that is there stay as they are.

    Raises:
        EngineError: a table has features that engine embedded does not write.
    """
    return lake.create(TABLES.values())


def upgrade_tables(lakes: Sequence[Lake], *, dry_run: bool) -> list[SchemaGap]:
    """Give the tables that are there what this version's have and those of earlier ones lack.

    Columns that are added are null in the rows that are there, and optional for who writes. No row
    changes, no table is made, and what is not the contract's stays.

    Args:
        lakes: the lake, and those of its later hops.
        dry_run: only tell.

    Returns:
        What each table that is there lacked; one per table.

    Raises:
        EngineError: a table has features that engine embedded does not write.
    """
    upgrades: list[SchemaGap] = []
    for lake in lakes:
        own = [y for x, y in TABLES.items() if lake is lakes[0] or lake.name_of(x) != x]
        existing = [(x, behind) for x in own if (behind := lake.behind(x)) is not None]
        if not dry_run:
            lake.create([table for table, behind in existing if behind.columns or behind.checks])
        upgrades += [replace(behind, table=lake.name_of(x.name)) for x, behind in existing]
    return upgrades


def create_statements(place: str, *, in_catalog: bool) -> dict[str, str]:
    """Spark's SQL that makes each table, by the table's name.

    Args:
        place: folder or URI of a lake, or `catalog.schema`.
        in_catalog: whether it is the latter.
    """
    names = sql_names(place, in_catalog=in_catalog)
    return {x: create_statement(names[x], table) for x, table in TABLES.items()}


def sql_names(place: str, *, in_catalog: bool) -> dict[str, str]:
    """Each table's name within SQL, by its own; of a place as for `create_statements`."""
    return {
        x: name_in_catalog(place, x) if in_catalog else name_of_folder(f"{place.rstrip('/')}/{x}")
        for x in TABLES
    }


def to_json(creations: Sequence[Creation]) -> dict[str, Any]:
    """The document of `clwl init --json`."""
    return {
        "made": [x.table for x in creations if x.is_new],
        "there": [x.table for x in creations if not x.is_new],
        "added_columns": {x.table: list(x.added) for x in creations if x.added},
    }
