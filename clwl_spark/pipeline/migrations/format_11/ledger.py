"""Move the bookkeeping tables of the formats 1 to 10 into the ledger."""

import json
import shutil
from pathlib import Path
from typing import Final

from pyspark.errors import PySparkException

from clwl_spark.errors import LakeStateError
from clwl_spark.filesystem.locations import is_uri
from clwl_spark.pipeline.migrations.upgrade import UNNUMBERED, Upgrade, require_row_count
from clwl_spark.pipeline.views.stored import create_ledger_views
from clwl_spark.spark.frames import to_arrow
from clwl_spark.spark.java_errors import Py4JJavaError
from clwl_spark.store.creation import LOG
from clwl_spark.store.format import FORMAT_PROPERTY
from clwl_spark.store.lake import Lake
from clwl_spark.tables import IN_LEDGER, INTERNAL, LEDGER, ROUTER_MEMORY, RUNS, TABLES
from clwl_spark.tables.ledger import OWN_PREFIX, PLAIN_NAMES

_MOVED: Final = "moved_tables"
"""The lake's property with the Delta version of each table whose rows were copied."""


def copy_rows(upgrade: Upgrade) -> None:
    """Copy all rows in one commit. The other internal tables keep their names and Delta logs.

    An earlier release can still write to a lake whose migration was killed. A table that has
    changed since is copied again.
    """
    lake = upgrade.lake
    old = lake.delta_tables
    if lake.read_property(FORMAT_PROPERTY) is None:
        _require_no_lost_ledger(lake)
    present = [name for name in sorted(IN_LEDGER | INTERNAL) if old.owns(TABLES[name])]
    versions = _moved_versions(lake)
    with lake.deferring_commits():
        for name in filter(IN_LEDGER.__contains__, present):
            version = old.version(name)
            if versions.get(name) != version:
                rows = to_arrow(old.read(name))
                lake.overwrite(name, rows)
                require_row_count(lake, TABLES[name], lake.count(name), old.count(name))
                versions[name] = version
        lake.write_property(_MOVED, json.dumps(versions))
        lake.write_property(FORMAT_PROPERTY, str(UNNUMBERED))
        if present:
            lake.write_property(PLAIN_NAMES, "true")


def _require_no_lost_ledger(lake: Lake) -> None:
    """Raise if this release has routed the lake. Without its runs, all would be routed twice."""
    state = OWN_PREFIX + ROUTER_MEMORY.name
    if lake.delta_tables.backend.has_table(state) and lake.count(ROUTER_MEMORY.name):
        raise LakeStateError(
            f"lake {lake.root} has lost its table {LEDGER.name}, which records what is loaded and "
            "routed. Restore all its tables from the same backup, or start again in a new lake"
        )


def drop_copied_tables(upgrade: Upgrade) -> None:
    """Drop the old tables, whose readers would get old rows. In a catalog, views replace them."""
    lake = upgrade.lake
    # The earlier steps have deleted rows that can quote a user's data.
    lake.commit_ledger(rewrites=True)
    for name in _moved_versions(lake):
        try:
            _drop(lake, name)
        except (PySparkException, Py4JJavaError):  # A job that writes a table need not own it.
            upgrade.note(
                f"The table {name} is no longer updated. Ask its owner to drop it, and then run "
                f"`{upgrade.context.command_line('ask', '--create-views')}`."
            )
    create_ledger_views(lake)


def _drop(lake: Lake, name: str) -> None:
    old = lake.delta_tables
    if name != RUNS.name or lake.in_catalog or is_uri(lake.root):
        if not lake.in_catalog or old.backend.copy(name):  # A view has no copy.
            old.drop(name)
        return
    # This folder is the lock that the migration holds, so only its content goes.
    folder = Path(old.path(name))
    shutil.rmtree(folder / LOG, ignore_errors=True)
    for file in folder.glob("*.parquet*"):
        file.unlink()


def _moved_versions(lake: Lake) -> dict[str, int]:
    versions: dict[str, int] = json.loads(lake.read_property(_MOVED) or "{}")
    return {name: version for name, version in versions.items() if name in IN_LEDGER}
