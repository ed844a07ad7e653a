"""Lakes that were routed, and what happens to their tables by hand."""

import shutil
from collections import Counter
from pathlib import Path
from typing import Any

import pyarrow as pa
from deltalake import DeltaTable

from clwl_spark.lakehouse.store.lake import Lake
from support.estates.shop_estate import shop_case
from support.random_cases.worlds import World

ROUTED = (
    "outcomes",
    "rejected_messages",
    "balance_history",
    "router_memory",
    "route_plans",
    "route_candidates",
)


def routed_world(spark, folder, batches=2, *, first_hops=False):
    """Route a world's first batches, one run each, as the daily job does.

    With `first_hops`, it has random clusters with resets and late puts.
    """
    if first_hops:
        world = World.random(spark, folder, 11, 6, "v9")
    else:
        world = World.daily(spark, folder, [shop_case()])
    for at in range(batches):
        world.append("messages", world.batch(at), files=2)
        world.route()
    return world


def copied(lake: Lake, folder: Path) -> Lake:
    """The lake as it is, in another folder."""
    shutil.copytree(lake.root, folder)
    return Lake(lake.spark, str(folder))


def lose_newest_commit(lake: Lake, table: str) -> None:
    """Delete the newest entry of a table's log."""
    newest_commit(lake, table).unlink()


def compact_and_vacuum(lake: Lake, table: str) -> None:
    """Put a table's files together, and delete them at once."""
    found = DeltaTable(lake.path(lake.holder_of(table)))
    found.optimize.compact()
    assert found.vacuum(0, dry_run=False, enforce_retention_duration=False)


def newest_commit(lake: Lake, table: str) -> Path:
    """The newest entry of a table's log."""
    return max(Path(lake.path(table), "_delta_log").glob("*.json"))


def restore(lake: Lake, table: str, older: Lake) -> None:
    """Put an older copy of a table in its place, or of the whole ledger if it is there."""
    holder = lake.holder_of(table)
    shutil.rmtree(lake.path(holder))
    shutil.copytree(older.path(holder), lake.path(holder))


def set_column(lake: Lake, table: str, column: str, value: object) -> None:
    """Give a column of a table in the ledger one value in all rows."""
    rows = lake.in_memory(table)
    changed = [row | {column: value} for row in rows.to_pylist()]
    lake.overwrite(table, pa.Table.from_pylist(changed, rows.schema))


def rows(lake: Lake, table: str) -> Counter[str]:
    """A table's rows, without the columns that differ from run to run."""
    found = lake.read(table).drop("rejected_at", "run_id").toArrow().to_pylist()
    return Counter(str(x) for x in found)


def tables(lake: Lake) -> dict[str, Counter[str]]:
    """The rows of all tables that a batch writes."""
    return {table: rows(lake, table) for table in ROUTED}


def newest_run(lake: Lake) -> dict[str, Any]:
    """The row of `runs` of the newest batch."""
    return lake.greatest("runs", "batch_id")[0]
