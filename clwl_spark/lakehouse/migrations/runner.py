"""Check a lake's format before a command, and run the migrations that it needs."""

from collections.abc import Callable, Sequence
from importlib import import_module
from typing import Final

import structlog

from clwl_spark.errors import LakeFormatError
from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.migrations.upgrade import UNNUMBERED, Upgrade, lost_ledger_error
from clwl_spark.lakehouse.runs.lock import lake_turn
from clwl_spark.lakehouse.store.creation import has_log
from clwl_spark.lakehouse.store.format import FORMAT, FORMAT_PROPERTY
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.ledger import Ledger
from clwl_spark.spark.embedded import queries_released
from clwl_spark.spark.filesystem.locations import join_path
from clwl_spark.spark.materialize import releasing
from clwl_spark.tables import DELTA_TABLES, INTERNAL, LEDGER, LOADS, SNAPSHOTS
from clwl_spark.tables.ledger import NEEDS_LEDGER
from clwl_spark.tables.loading import LOAD_ID

MIGRATIONS: Final = {
    11: "clwl_spark.lakehouse.migrations.format_11.steps",
    12: "clwl_spark.lakehouse.migrations.format_12.steps",
}
"""The module with the `STEPS` that lead to each format. Most commands never have to import one."""


def lake_format(lake: Lake) -> int:
    """Return a lake's format. One that is new, or still empty, has the current format.

    Raises:
        LakeFormatError: a later release has written the lake.
        LakeStateError: the lake has lost its ledger.
    """
    # Another process may have upgraded the lake since.
    stored = lake.read_property(FORMAT_PROPERTY, is_fresh=True)
    if stored is None:
        needs_ledger = lake.is_stored and not lake.exists(LEDGER.name) and _has_had_ledger(lake)
        if not (needs_ledger or lake.has_history()):
            return FORMAT
        # A new lake's first writer stores the format before any row, perhaps only just now.
        lake.look_again()
        if needs_ledger and not lake.exists(LEDGER.name):
            raise lost_ledger_error(lake)
        stored = lake.read_property(FORMAT_PROPERTY) or str(UNNUMBERED)
    if not stored.isdecimal() or int(stored) > FORMAT:
        raise LakeFormatError(
            f"lake {lake.root} has format {stored}, but this release of clwl only knows formats "
            f"up to {FORMAT}. Install the release that last wrote to the lake, or a later one"
        )
    return int(stored)


def _has_had_ledger(lake: Lake) -> bool:
    """Return whether a lake has snapshots or loaded rows that only a ledger can have recorded."""
    tables = lake.delta_tables
    if tables.owns(LOADS):  # Earlier formats had this table instead.
        return False
    if tables.owns(SNAPSHOTS) and tables.count(SNAPSHOTS.name):
        properties = tables.properties(SNAPSHOTS.name)
        if NEEDS_LEDGER.items() <= properties.items():
            return True
    return any(
        tables.owns(table) and not tables.read(table.name).dropna(subset=[LOAD_ID]).isEmpty()
        for table in DELTA_TABLES
        if LOAD_ID in table.names and table.name not in INTERNAL
    )


def require_current_format(context: Context) -> None:
    """Raise `LakeFormatError` unless the lake can be read as it is."""
    if lake_format(context.lake) < FORMAT:
        raise LakeFormatError(
            f"lake {context.lake.root} was written by an earlier release of clwl. Run "
            f"`{context.command_line('upgrade')}`, or `lake.upgrade()` in Python, as a user who "
            "may write to it. The next job that writes to the lake also upgrades it"
        )


def current_ledger(root: str) -> Ledger:
    """Read the ledger of a lake in a folder or a store without a session; raise if it is older."""
    ledger = Ledger.in_folder(root)
    has_snapshots = has_log(join_path(root, SNAPSHOTS.name))
    if has_snapshots and ledger.property(FORMAT_PROPERTY) != str(FORMAT):
        raise LakeFormatError(
            f"lake {root} was written by another release of clwl. Run `clwl upgrade` on it first"
        )
    return ledger


def upgrade_lake(context: Context) -> Upgrade:
    """Bring a lake to the current format, unless it has that. Return what was done.

    Raises:
        LakeFormatError: a later release has written the lake.
        LakeBusyError: another process is writing to it.
    """
    upgrade = Upgrade(context.for_all_time())
    lake = upgrade.lake
    if lake_format(lake) == FORMAT:
        return upgrade

    with lake_turn(lake, context.settings):
        # The process that had the turn may have done the work.
        for number in range(lake_format(lake) + 1, FORMAT + 1):
            structlog.get_logger().info("upgrading", lake=lake.root, to_format=number)
            steps: Sequence[Callable[[Upgrade], None]] = import_module(MIGRATIONS[number]).STEPS
            for step in steps:
                with queries_released(lake.spark), releasing():
                    step(upgrade)
            # This comes last, so that nobody uses a lake whose migration was killed.
            lake.write_property(FORMAT_PROPERTY, str(number))
    return upgrade
