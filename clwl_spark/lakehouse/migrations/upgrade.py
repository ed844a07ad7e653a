"""What the steps of a migration work with."""

from dataclasses import dataclass, field
from typing import Final

import structlog
from pyspark.sql import DataFrame

from clwl_spark.errors import LakeStateError
from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.store.delta_tables import DeltaTables, SchemaGap
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.time_ranges import ALWAYS, TimeRanges
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.spark.materialize import checkpoint
from clwl_spark.tables import LEDGER, LOADS, RUNS, Table
from clwl_spark.tables import columns as c

UNNUMBERED: Final = 10
"""Stands for the formats 1 to 10, which stored no number."""


@dataclass
class Upgrade:
    """A lake that is being upgraded, and what has been done to it so far.

    Attributes:
        tables: the columns and CHECK constraints that its tables have gained.
        notes: any other changes, as sentences for the user.
    """

    context: Context
    tables: list[SchemaGap] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)

    @property
    def lake(self) -> Lake:
        return self.context.lake

    def note(self, text: str) -> None:
        """Report a change. It is also logged, because any command that writes can upgrade."""
        self.notes.append(text)
        structlog.get_logger().info("upgrade step", done=text)


def read_undeclared(lake: Lake, table: Table) -> DataFrame:
    """Read a table that the current format no longer has; empty if the lake lacks it."""
    if not lake.owns(table):
        return frame_from_rows(lake.spark, [], table.schema)
    return lake.read(table.name, like=table).select(*table.names)


def rewrite(lake: DeltaTables, table: Table, rows: DataFrame, times: TimeRanges = ALWAYS) -> None:
    """Replace a table's rows, or those of some put times, with completed ones, in one commit.

    Raises:
        LakeStateError: there are more or fewer rows than before.
    """
    expected = lake.read_times(table.name, times).count()
    rows = checkpoint(rows, on_disk=True, detached=True)
    # Counting before the commit keeps a fault from reaching the table.
    require_row_count(lake, table, rows.count(), expected)
    # All times of any timestamp column select every row.
    timestamps = [column.name for column in table.columns if column.type == "timestamp"]
    lake.replace_times(
        table.name, rows, times, c.PUT_TIME if c.PUT_TIME in timestamps else timestamps[0]
    )
    require_row_count(lake, table, lake.read_times(table.name, times).count(), expected)


def require_row_count(lake: DeltaTables, table: Table, found: int, expected: int) -> None:
    """Raise `LakeStateError` unless a step has kept the number of a table's rows."""
    if found != expected:
        raise LakeStateError(
            f"the upgrade of lake {lake.root} was stopped, because it got {found:,} rows for table "
            f"{table.name} instead of {expected:,}. If another program was writing to that table, "
            "stop it and run `clwl upgrade` again. Otherwise, please report this as a bug"
        )


def lost_ledger_error(lake: Lake) -> LakeStateError:
    return LakeStateError(
        f"lake {lake.root} has lost the record of what is loaded and routed: its table "
        f"{LEDGER.name}, or before release 2.0 {LOADS.name} and {RUNS.name}. Restore all its "
        "tables from the same backup, or start again in a new lake"
    )
