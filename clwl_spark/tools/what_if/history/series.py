"""A period's snapshots in memory, in a form that can be edited and then read like a lake's.

CONTENT names the tables whose rows belong to a snapshot, such as its queues, channels and status.
Every stage has all of them.
"""

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from operator import attrgetter
from typing import Self

import pyarrow as pa

from clwl_spark.lakehouse.stored_snapshots.write import RowChange, TimelinePatch, change_rows
from clwl_spark.routing.plans.snapshot_paths import StatusChange, with_changes
from clwl_spark.snapshots.catalog import SnapshotHead
from clwl_spark.snapshots.comparison import CONTENT, stored_values
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.snapshots.table_source import MemoryTables, TableSource, Values, select_rows
from clwl_spark.tables import (
    CHANNEL_STATUS,
    SNAPSHOT_CHANGES,
    SNAPSHOTS,
    STATUS_TABLES,
    TABLES,
    XMITQ_LINKS,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import from_epoch_micros
from clwl_spark.tables.topology import CHANGED, REMOVED, ROW_KEY, ROW_VALUES, parse_changed_row


@dataclass(frozen=True, slots=True)
class Stage:
    """One snapshot. Stages share their unchanged tables, so `snapshot_id` in those means nothing.

    Attributes:
        ended: the queue managers that a change has ended.
    """

    head: SnapshotHead
    tables: Mapping[str, pa.Table]
    ended: frozenset[str] = frozenset()

    @property
    def name(self) -> str:
        return self.head.snapshot_id

    @property
    def start(self) -> int:
        return self.head.valid_from or 0

    @property
    def is_capture(self) -> bool:
        """Whether the snapshot is stored whole, and not as changes to the one before it."""
        return self.head.changed_tables is None

    def rows(self, table: str) -> pa.Table:
        """Return one of the stage's tables, with this stage's name in `snapshot_id`."""
        rows = self.tables[table]
        position = rows.column_names.index(c.SNAPSHOT_ID)
        return rows.set_column(position, rows.field(position), pa.repeat(self.name, rows.num_rows))

    def with_tables(self, tables: Mapping[str, pa.Table]) -> Self:
        return replace(self, tables={**self.tables, **tables})

    def open(self, lake: TableSource) -> Snapshot:
        """Return the stage as a `Snapshot`. Tables outside CONTENT come from `lake`."""
        tables = {table: self.rows(table) for table in CONTENT}
        return Snapshot.of(MemoryTables.over(lake, tables), self.name)


def count_started(stages: Sequence[Stage], time: int) -> int:
    """Count the stages that have started at a time."""
    return bisect_right(stages, time, key=attrgetter("start"))


def stage_in_force(stages: Sequence[Stage], time: int) -> Stage:
    """Return the last stage that has started at a time, or else the first one."""
    return stages[max(count_started(stages, time) - 1, 0)]


def read_stages(lake: TableSource, heads: Sequence[SnapshotHead]) -> list[Stage]:
    """Read consecutive snapshots into memory.

    A snapshot that is stored as changes to the one before it (a patch of a timeline) shares that
    one's unchanged tables.
    """
    changes = _read_patch_changes(lake, heads)
    stages: list[Stage] = []
    for head in heads:
        name = head.snapshot_id
        # A patch can build on the previous stage only if that is its base. Otherwise read it whole.
        follows_base = bool(stages) and stages[-1].name == head.base
        if name in changes and follows_base:
            # Apply its status changes to the base, and read its other changed tables whole.
            tables = dict(stages[-1].tables)
            for table, table_changes in changes[name].items():
                if table in STATUS_TABLES:
                    tables[table] = with_changes(tables[table], table_changes, name)
                else:
                    tables[table] = lake.in_memory(table, c.SNAPSHOT_ID, [name])
        else:
            tables = lake.tables_of(name, CONTENT)
        stages.append(Stage(head, tables))
    return stages


def _read_patch_changes(
    lake: TableSource, heads: Sequence[SnapshotHead]
) -> dict[str, dict[str, list[StatusChange]]]:
    # Only a patch has `changed_tables`. A change without values is a removed row.
    patches = [head.snapshot_id for head in heads if head.changed_tables is not None]
    changes: dict[str, dict[str, list[StatusChange]]] = defaultdict(lambda: defaultdict(list))
    for stored in lake.in_memory(SNAPSHOT_CHANGES.name, c.SNAPSHOT_ID, patches).to_pylist():
        table = stored[c.TABLE]
        row = parse_changed_row(TABLES[table], stored[ROW_KEY], stored[ROW_VALUES])
        change = StatusChange(table, row, is_removed=stored[ROW_VALUES] is None)
        changes[stored[c.SNAPSHOT_ID]][table].append(change)
    return changes


@dataclass(frozen=True)
class Series(MemoryTables):
    """The tables of some stages. A day can have hundreds, so their rows are joined on demand."""

    stages: Sequence[Stage] = field(default=(), repr=False, compare=False)

    @classmethod
    def of(cls, lake: TableSource, stages: Sequence[Stage]) -> Self:
        """Create in-memory tables that present the stages as a lake's snapshots.

        A stage that is not a capture is listed in `snapshots` and `snapshot_changes` as its
        differences from the previous stage, as a lake would store it.
        """
        heads = []
        changes: list[Sequence[object]] = []
        for previous, stage in zip([None, *stages], stages, strict=False):
            head = stage.head
            if previous and not stage.is_capture:
                rows = list(_differences(previous, stage))
                # Without any difference, it shares its plans like a change of status.
                tables = sorted({row.table for row in rows}) or [CHANNEL_STATUS.name]
                head = stage.head._replace(base=previous.name, changed_tables=",".join(tables))
                statuses = [row for row in rows if row.table in STATUS_TABLES]
                patch = TimelinePatch(stage.name, from_epoch_micros(stage.start), statuses)
                changes.extend(change_rows(patch))
            heads.append(head._asdict())

        series = cls(lake.spark, {}, stages=stages)
        series.tables.update(
            {
                SNAPSHOTS.name: pa.Table.from_pylist(heads, lake.arrow_schema(SNAPSHOTS.name)),
                SNAPSHOT_CHANGES.name: series.arrow_rows(SNAPSHOT_CHANGES.name, changes),
                XMITQ_LINKS.name: lake.in_memory(XMITQ_LINKS.name),
            }
        )
        return series

    def exists(self, table: str) -> bool:
        """Return whether a table can be read.

        The tables of a snapshot's content (CONTENT) always can. They are not in `self.tables`,
        where the base class looks, because `few_in_memory` builds them from the stages.
        """
        return table in CONTENT or super().exists(table)

    def few_in_memory(
        self,
        table: str,
        column: str = "",
        values: Values = (),
        most: int | None = None,
        *,
        names: Sequence[str] = (),
    ) -> pa.Table | None:
        """Return a table's rows whose `column` is in `values`, with only the columns `names`.

        A table of a snapshot's content is built from the stages, and the row limit `most` does not
        apply to it. Any other table is read as in the base class.
        """
        if table not in CONTENT:
            return super().few_in_memory(table, column, values, most, names=names)
        # A filter on snapshot_id selects the stages first, so that the others are never joined.
        stages = [stage for stage in self.stages if column != c.SNAPSHOT_ID or stage.name in values]
        parts = [self.arrow_schema(table).empty_table(), *(stage.rows(table) for stage in stages)]
        rows = pa.concat_tables(parts, promote_options="permissive")
        return select_rows(rows, column, values, names).combine_chunks()


def _differences(previous: Stage, stage: Stage) -> Iterator[RowChange]:
    for table in CONTENT:
        if stage.tables[table] is previous.tables[table]:
            continue
        # Give the previous rows this stage's snapshot_id, so that only real differences remain.
        earlier = replace(previous, head=stage.head).rows(table)
        for old, new in stored_values(table).pairs(earlier, stage.rows(table)):
            row = dict(new or old or {})
            del row[c.SNAPSHOT_ID]
            yield RowChange(table, row, CHANGED if new else REMOVED, "")
