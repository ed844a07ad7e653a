"""Move the bookkeeping tables of the formats 1 to 10 into the ledger."""

import json
from typing import Final, NamedTuple

from pyspark.errors import PySparkException

from clwl_spark.errors import LakeStateError
from clwl_spark.lakehouse.migrations.upgrade import (
    UNNUMBERED,
    Upgrade,
    lost_ledger_error,
    require_row_count,
)
from clwl_spark.lakehouse.store.format import FORMAT_PROPERTY
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.local_writes import set_properties
from clwl_spark.lakehouse.views.stored import create_ledger_views
from clwl_spark.rows import only_keys
from clwl_spark.spark.conf import capabilities
from clwl_spark.spark.filesystem.files import write_new
from clwl_spark.spark.filesystem.locations import join_path
from clwl_spark.spark.frames import to_arrow
from clwl_spark.spark.java_errors import Py4JJavaError
from clwl_spark.tables import (
    DATA_CHANGES,
    IN_LEDGER,
    INTERNAL,
    LEDGER,
    ROUTER_MEMORY,
    RUNS,
    SNAPSHOTS,
    TABLES,
    Table,
)
from clwl_spark.tables.ledger import NEEDS_LEDGER, PLAIN_NAMES

_MOVED: Final = "moved_tables"
"""The lake's property with a `_Copy` for each table whose rows were copied."""
_SIGNPOST: Final = "MOVED.txt"


class _Copy(NamedTuple):
    """The Delta ID of the table that was copied first, and the ID and version of the last copy."""

    first_id: str
    table_id: str
    version: int


def copy_rows(upgrade: Upgrade) -> None:
    """Copy all rows in one commit. The other internal tables keep their names and Delta logs.

    An earlier release can still write to a lake whose migration was killed. A table that has
    changed since is copied again.
    """
    lake = upgrade.lake
    old = lake.delta_tables
    present = [name for name in sorted(IN_LEDGER | INTERNAL) if old.owns(TABLES[name])]
    is_routed = lake.count(ROUTER_MEMORY.name) or old.count(ROUTER_MEMORY.name)
    # Without a record of the runs, the puts would be routed twice.
    if is_routed and RUNS.name not in present and lake.read_property(FORMAT_PROPERTY) is None:
        raise lost_ledger_error(lake)
    copies = _copies(lake)
    with lake.deferring_commits():
        for name in filter(IN_LEDGER.__contains__, present):
            copies[name] = _copy_table(lake, TABLES[name], copies.get(name))
        lake.write_property(_MOVED, json.dumps(copies))
        lake.write_property(FORMAT_PROPERTY, str(UNNUMBERED))
        if present:
            lake.write_property(PLAIN_NAMES, "true")


def _copy_table(lake: Lake, table: Table, earlier: _Copy | None) -> _Copy:
    old = lake.delta_tables
    table_id, version = old.backend.identity(table.name) or ("", old.version(table.name))
    copy = _Copy(earlier.first_id if earlier else table_id, table_id, version)
    if copy == earlier:
        return copy
    rows = to_arrow(old.read(table.name))
    if copy.first_id == table_id:
        lake.overwrite(table.name, rows)
        require_row_count(lake, table, lake.count(table.name), old.count(table.name))
    else:
        # The table was dropped, and an earlier release has begun a new one with only later rows.
        add = lake.merge if table.keys else lake.append
        add(table.name, rows)
    return copy


def mark_as_needed(upgrade: Upgrade) -> None:
    """Note on `snapshots` that the lake has a ledger, so that its loss will be noticed."""
    lake = upgrade.lake
    table = SNAPSHOTS.name
    if not lake.exists(table) or NEEDS_LEDGER.items() <= lake.properties(table).items():
        return
    if lake.backend.takes_files(table):
        set_properties(lake.path(table), NEEDS_LEDGER)
    elif capabilities(lake.spark).runs_jobs:
        ((name, value),) = NEEDS_LEDGER.items()
        lake.spark.sql(f"ALTER TABLE {lake.sql_name(table)} SET TBLPROPERTIES ('{name}'='{value}')")


def drop_copied_tables(upgrade: Upgrade) -> None:
    """Drop the old tables, whose readers would get old rows. In a catalog, views replace them.

    Raises:
        LakeStateError: one cannot be dropped. A view such as `doubts` would never change again.
    """
    lake = upgrade.lake
    # The earlier steps have deleted rows that can quote a user's data.
    lake.commit_ledger(rewrites=True)
    remaining = []
    for name in _copies(lake):
        try:
            _drop(lake, name)
        except (PySparkException, Py4JJavaError):  # A job that writes a table need not own it.
            remaining.append(name)
    if remaining:
        raise LakeStateError(
            f"the upgrade of lake {lake.root} could not drop these tables, whose rows it has "
            f"copied to {LEDGER.name}: {', '.join(remaining)}. Run "
            f"`{upgrade.context.command_line('upgrade')}` as their owner"
        )
    create_ledger_views(lake)


def _drop(lake: Lake, name: str) -> None:
    old = lake.delta_tables
    if not lake.in_catalog or old.backend.copy(name):  # A view has no copy.
        old.drop(name)
    if name not in INTERNAL:
        _leave_signpost(lake, name)


def stop_earlier_expiry(upgrade: Upgrade) -> None:
    """Keep `maintain --expire-before` of a release before 2.0 from deleting rows here.

    Its first write is to `data_changes`, which it would otherwise create.
    """
    if upgrade.lake.read_property(PLAIN_NAMES):
        _leave_signpost(upgrade.lake, DATA_CHANGES.name)


def _leave_signpost(lake: Lake, name: str) -> None:
    """Say where a table's rows are. That also keeps an earlier release from creating the table."""
    if lake.backend.shows_files:
        text = (
            f"The rows of this table are in {LEDGER.name}. Read them with lake.table('{name}').\n"
        )
        write_new(join_path(lake.delta_tables.path(name), _SIGNPOST), text)


def _copies(lake: Lake) -> dict[str, _Copy]:
    copies = json.loads(lake.read_property(_MOVED) or "{}")
    return {name: _Copy(*cells) for name, cells in only_keys(copies, IN_LEDGER).items()}
