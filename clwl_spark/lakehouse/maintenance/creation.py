"""Create a lake's empty tables, upgrade older ones, or print the SQL that creates them."""

from collections.abc import Sequence
from typing import Any

from clwl_spark.lakehouse.store.creation import create_statement
from clwl_spark.lakehouse.store.delta_tables import Creation, SchemaGap
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.ledger import Ledger
from clwl_spark.lakehouse.store.spark_tables import name_in_catalog, name_of_folder
from clwl_spark.spark.parallel import run_parallel
from clwl_spark.tables import DELTA_TABLES, MAIN_TABLES, TABLES, Table


def create_tables(lake: Lake) -> list[Creation]:
    """Create the missing main tables, and add missing optional columns to the others."""
    return lake.create(MAIN_TABLES)


def upgrade_tables(lake: Lake, *, dry_run: bool) -> list[SchemaGap]:
    """Give a lake's existing tables the current columns and CHECKs; return what each lacked.

    Added columns are null in existing rows, and optional for writers. No row changes, no table is
    created, and a user's own columns stay.
    """

    def gap_of(table: Table) -> SchemaGap | None:
        return lake.behind(table) if lake.owns(table) else None

    gaps = [gap for gap in run_parallel(lake.spark, gap_of, DELTA_TABLES) if gap]
    if not dry_run:
        # For a table that exists, `create` adds what it lacks.
        lake.create([TABLES[gap.table] for gap in gaps if gap.columns or gap.checks])
    return gaps


def create_statements(root: str, *, in_catalog: bool) -> dict[str, str]:
    """Return the Spark SQL that creates each table, in a folder, at a URI or in a schema."""
    names = sql_names(root, in_catalog=in_catalog)
    return {
        table.name: create_statement(names[table.name], table.as_stored()) for table in DELTA_TABLES
    }


def sql_names(root: str, *, in_catalog: bool) -> dict[str, str]:
    """Return each Delta table's quoted SQL name, in a folder, at a URI or in a `catalog.schema`."""
    empty = Ledger()
    names = {}
    for table in DELTA_TABLES:
        name = empty.stored_name(table.name)
        folder = f"{root.rstrip('/')}/{name}"
        names[table.name] = name_in_catalog(root, name) if in_catalog else name_of_folder(folder)
    return names


def to_json(creations: Sequence[Creation]) -> dict[str, Any]:
    """Return the created, existing and extended tables for `clwl init --json`."""
    return {
        "made": [creation.table for creation in creations if creation.is_new],
        "there": [creation.table for creation in creations if not creation.is_new],
        "added_columns": {
            creation.table: list(creation.added) for creation in creations if creation.added
        },
    }
