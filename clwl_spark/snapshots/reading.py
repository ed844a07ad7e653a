"""Read files into a snapshot's tables in memory. This needs neither a lake nor a session.

Each queue manager's files are applied to its own rows (`qmgr_update`), and then the views of all
queue managers are merged (`default_view`).
"""

import re
from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass, field, fields
from functools import cache
from pathlib import Path
from typing import Final, NamedTuple

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.errors import IngestError
from clwl_spark.logs import OnProgress, ignore_progress
from clwl_spark.mq.read.records import FileState, PassedOver, Reject
from clwl_spark.mq.read.texts import FileReading, all_states
from clwl_spark.mq.text.lists import among, other_than
from clwl_spark.rows import Row, group_by, without_empty, without_keys
from clwl_spark.snapshots.comparison import CONTENT, effective_values
from clwl_spark.snapshots.completeness import Inventories
from clwl_spark.snapshots.default_view import (
    CLUSTER_OBJECT_TABLES,
    OUTSIDE_FILTER,
    SHOWS_IT,
    RepositoryConflict,
    ViewMerge,
)
from clwl_spark.snapshots.group_changes import (
    captures_with_deleted_copies,
    for_all_members,
    with_refreshed_copies,
)
from clwl_spark.snapshots.input_files import Sources, find_sources, list_skipped, read_with_notes
from clwl_spark.snapshots.qmgr_rows import TABLES_WITH_VIEWS, RowKey, row_key, row_owners
from clwl_spark.snapshots.qmgr_update import UNCOUNTED, Neighbours, UpdatedRows, apply_qmgr_files
from clwl_spark.snapshots.table_source import TableSource, column_tuples, with_snapshot_id
from clwl_spark.snapshots.views import DEFAULT_OBSERVER
from clwl_spark.spark.filesystem.locations import source_name
from clwl_spark.tables import (
    ADMINISTRATION,
    CAPTURES,
    CLUSTER_SENDERS,
    DEFINITIONS,
    INGEST_REJECTS,
    TABLES,
)
from clwl_spark.tables import columns as c

Tables = Mapping[str, pa.Table]

_RARE: Final = frozenset(table.name for table in ADMINISTRATION)
ON_DEMAND: Final = _RARE | {CLUSTER_SENDERS.name}
"""Tables that are created and reported only once a file gives them a row."""
_COUNTED: Final = other_than(CONTENT, *UNCOUNTED)
_LINE_AND_NOTES: Final = re.compile(r":\d+(?:, .*)?$")
"""What follows the file's name in a row's source."""
_QMGRS_PER_BATCH: Final = 20
"""Queue managers whose rows are Python objects at the same time."""


class QmgrFiles(NamedTuple):
    """A queue manager's files, and the number of rows that they gave to each table."""

    files: list[str]
    given: dict[str, int]


@dataclass(frozen=True, slots=True)
class SnapshotContent:
    """A snapshot's rows after some files were applied.

    Attributes:
        tables: every table of a snapshot, by name, with the columns that it has in a lake.
        given: rows that the files gave or changed, by table.
        rejects: the records that could not be used.
        used: whether any record could be used.
        passed: the files, commands and attributes that were skipped.
        changes: rows added, changed and removed, by table; empty without a base.
        shown: rows of the default view that full repositories gave or completed, by table.
        disagreements: what full repositories show differently.
        qmgrs: the queue managers that the files belong to.
        notes: what was inferred about the files.
        is_separable: no file affects how another queue manager's files are read.
        repeatable: the queue managers whose files would change and report nothing if merged again.
    """

    tables: Tables
    given: dict[str, int]
    rejects: list[Reject]
    used: bool
    passed: list[PassedOver]
    changes: dict[str, dict[str, int]]
    shown: Mapping[str, int]
    disagreements: tuple[RepositoryConflict, ...]
    qmgrs: frozenset[str]
    notes: tuple[str, ...] = ()
    is_separable: bool = False
    repeatable: Mapping[str, QmgrFiles] = field(default_factory=dict)


def read_snapshot(
    files: Sources | Sequence[Path] | Sequence[FileReading],
    snapshot_id: str = "files",
    base: Tables | None = None,
    *,
    merging: bool = False,
    on_progress: OnProgress = ignore_progress,
) -> SnapshotContent:
    """Read MQSC and DISPLAY files into the Arrow tables that `clwl ingest` would write.

    Args:
        files: paths of files and folders, the result of `find_sources`, or files already read.
        base: the tables of the snapshot that the files change. A missing table has no rows.
        merging: the files add to the input of `base`, instead of being a later change.

    Raises:
        IngestError: a file cannot be read, or its queue manager is unknown.
    """
    readings, notes = _parse_input(files, on_progress)
    states = all_states(readings)
    merging = merging or base is None
    stored = {table: _in_snapshot(table, (base or {}).get(table), snapshot_id) for table in CONTENT}
    earlier = stored if merging else with_refreshed_copies(stored, states)

    tables, effects = _apply_files(states, earlier, snapshot_id, merging=merging)
    tables[CAPTURES.name] = captures_with_deleted_copies(earlier, tables)
    merge = _merge_views(tables, earlier, effects.stated, merging=merging)

    rejects = [reject for reading in readings for reject in reading.rejects]
    rejects += effects.rejects
    given = sum(map(Counter, effects.given.values()), Counter[str]())
    is_separable = merging and not notes and not any(reading.ini for reading in readings)
    repeatable = _repeatable_files(readings, effects.given, rejects, merge) if is_separable else {}
    return SnapshotContent(
        tables={table: rows.combine_chunks() for table, rows in tables.items()},
        given=reported_counts(given),
        rejects=rejects,
        used=effects.used,
        passed=list_skipped(readings),
        changes={} if base is None else count_changes(stored, tables),
        shown=without_empty({table: merge.completed[table] for table in CLUSTER_OBJECT_TABLES}),
        disagreements=tuple(merge.conflicts),
        qmgrs=frozenset(effects.given),
        notes=tuple(notes),
        is_separable=is_separable,
        repeatable=repeatable,
    )


def reported_counts(given: Counter[str]) -> dict[str, int]:
    """Select the row counts per table that an ingest summary shows."""
    return {table: given[table] for table in _COUNTED if given[table] or table not in _RARE}


def _repeatable_files(
    readings: Sequence[FileReading],
    given: Mapping[str, dict[str, int]],
    rejects: Sequence[Reject],
    merge: ViewMerge,
) -> dict[str, QmgrFiles]:
    """Return the input files, by queue manager, that a later ingest may skip if unchanged."""
    with_warnings = {reject.file for reject in rejects}
    with_warnings |= {skipped.file for skipped in list_skipped(readings)}

    # What a view shows is merged into definitions, so neither can be skipped without the other.
    excluded: set[str] = set()
    for key in merge.rows:
        if key.observer != DEFAULT_OBSERVER:
            excluded.update((key.observer, key.qmgr))

    files = defaultdict(list)
    for reading in readings:
        has_several_qmgrs = len(reading.states) > 1
        for state in reading.states:
            files[state.qmgr].append(reading.source)
            if state.open or has_several_qmgrs or reading.source in with_warnings:
                excluded.add(state.qmgr)
    return {qmgr: QmgrFiles(files[qmgr], given[qmgr]) for qmgr in without_keys(files, excluded)}


def _parse_input(
    files: Sources | Sequence[Path] | Sequence[FileReading], on_progress: OnProgress
) -> tuple[list[FileReading], list[str]]:
    """Parse input files unless they are parsed already; also return notes on what was inferred."""
    if isinstance(files, Sources):
        return read_with_notes(files, on_progress)
    if paths := [file for file in files if not isinstance(file, FileReading)]:
        return read_with_notes(find_sources(paths), on_progress)
    readings = [file for file in files if isinstance(file, FileReading)]
    for reading in readings:
        if reading.error:
            raise IngestError(reading.error)
    return readings, []


@dataclass(slots=True)
class _Effects:
    """What the files did, apart from the rows that they gave.

    Attributes:
        stated: the keys of the cluster objects and captures that they state.
        given: queue manager -> table -> how many rows they supplied or changed.
        used: whether any part of them could be used.
    """

    stated: set[RowKey] = field(default_factory=set)
    given: dict[str, dict[str, int]] = field(default_factory=dict)
    rejects: list[Reject] = field(default_factory=list)
    used: bool = False

    def add(self, qmgr: str, updated: UpdatedRows) -> None:
        tables = (*CLUSTER_OBJECT_TABLES, CAPTURES.name)
        self.stated |= {key for key in updated.stated_keys if key.table in tables}
        self.given[qmgr] = updated.given
        self.rejects += updated.rejects
        self.used |= updated.used


def _apply_files(
    states: Sequence[FileState], earlier: Tables, snapshot_id: str, *, merging: bool
) -> tuple[dict[str, pa.Table], _Effects]:
    effective = states if merging else for_all_members(states, earlier)
    states_by_qmgr = group_by(effective, lambda state: state.qmgr)
    qmgrs = list(states_by_qmgr)
    neighbours = Neighbours.of(earlier, states)
    owners = {table: row_owners(rows) for table, rows in earlier.items()}

    def is_owned(table: str, by: Collection[str]) -> pa.ChunkedArray:
        return pc.is_in(owners[table], pa.array(by, pa.string()))

    # The rows of queue managers without files stay as they are.
    chunks = {
        table: [rows.filter(pc.invert(is_owned(table, qmgrs)))] for table, rows in earlier.items()
    }
    effects = _Effects()
    for start in range(0, len(qmgrs), _QMGRS_PER_BATCH):
        batch = qmgrs[start : start + _QMGRS_PER_BATCH]
        old_rows = _rows_by_owner(
            {table: rows.filter(is_owned(table, batch)) for table, rows in earlier.items()}
        )
        new_rows: dict[RowKey, Row] = {}
        for qmgr in batch:
            updated = apply_qmgr_files(
                qmgr, states_by_qmgr[qmgr], old_rows[qmgr], neighbours, merging=merging
            )
            new_rows |= updated.rows
            effects.add(qmgr, updated)
        for table, rows in _as_tables(new_rows).items():
            chunks[table].append(_in_snapshot(table, rows, snapshot_id))
    return {table: pa.concat_tables(rows) for table, rows in chunks.items()}, effects


def _rows_by_owner(tables: Tables) -> dict[str, dict[str, list[Row]]]:
    by_owner: dict[str, dict[str, list[Row]]] = defaultdict(lambda: defaultdict(list))
    for name, table in tables.items():
        rows = table.drop_columns(c.SNAPSHOT_ID).to_pylist()
        for qmgr, row in zip(row_owners(table).to_pylist(), rows, strict=True):
            by_owner[qmgr][name].append(row)
    return by_owner


def _merge_views(
    tables: dict[str, pa.Table], earlier: Tables, stated: set[RowKey], *, merging: bool
) -> ViewMerge:
    """Fill gaps in a snapshot's definitions from its DISPLAY output, and the reverse, in place."""
    inventories = Inventories(tables[CAPTURES.name], earlier, stated, merging)
    merge = ViewMerge({}, stated, merging, inventories)
    observers = (tables[table][c.OBSERVER] for table in TABLES_WITH_VIEWS)
    if not any(pc.any(pc.not_equal(column, DEFAULT_OBSERVER)).as_py() for column in observers):
        return merge
    merge.rows = {
        row_key(table, row): row for table in TABLES_WITH_VIEWS for row in tables[table].to_pylist()
    }
    complete_definitions = tables[DEFINITIONS.name].filter(pc.field(c.WHOLE))
    merge.whole = set(column_tuples(complete_definitions, c.QMGR, c.KIND, c.OBJECT))
    merge.run()
    tables.update(_as_tables(merge.rows))
    return merge


def count_changes(before: Tables, after: Tables) -> dict[str, dict[str, int]]:
    changes = {}
    for table in among(_COUNTED, after):
        pairs = effective_values(table, counts=True).pairs(before[table], after[table])
        if pairs:
            added = sum(old is None for old, _ in pairs)
            removed = sum(new is None for _, new in pairs)
            changed = len(pairs) - added - removed
            changes[table] = {"added": added, "removed": removed, "changed": changed}
    return changes


@cache
def _arrow_schema(table: str) -> pa.Schema:
    return TABLES[table].arrow(TABLES[table].names)


def _as_tables(rows: Mapping[RowKey, Row]) -> Tables:
    by_table = defaultdict(list)
    for key, row in rows.items():
        by_table[key.table].append(row)
    return {table: as_table(table, table_rows) for table, table_rows in by_table.items()}


def as_table(table: str, rows: Iterable[Row]) -> pa.Table:
    """Convert dicts to an Arrow table with the named lake table's schema; missing means null."""
    structs = pa.array(list(rows), pa.struct(_arrow_schema(table)))
    return pa.Table.from_struct_array(structs)


def _in_snapshot(table: str, rows: pa.Table | None, snapshot_id: str) -> pa.Table:
    schema = _arrow_schema(table)
    if rows is None or not rows.num_rows:
        return schema.empty_table()
    named = with_snapshot_id(rows.select(schema.names), snapshot_id)
    return pa.table(named.columns, schema=schema)


def reject_rows(snapshot_id: str, rejects: Iterable[Reject]) -> pa.Table:
    rows = [{**asdict(reject), c.SNAPSHOT_ID: snapshot_id} for reject in rejects]
    return as_table(INGEST_REJECTS.name, rows)


def remaining_rejects(
    lake: TableSource, snapshot_id: str, sources: Sources, outcome: SnapshotContent, before: Tables
) -> list[Reject]:
    """Return the earlier ingest errors that still apply after more files are added to a snapshot.

    Those of other queue managers remain. A reject names no queue manager, but the rows from its
    file do. A corrected file may have a new name, so any new file of that queue manager clears the
    old file's rejects.

    Args:
        sources: the files that are merged into the snapshot.
        outcome: the snapshot after the merge.
        before: its tables before the merge.
    """
    read_again = set(map(source_name, sources.files))
    read_again |= {reject.file for reject in outcome.rejects}
    rows = lake.in_memory(INGEST_REJECTS.name, c.SNAPSHOT_ID, [snapshot_id])
    stored = rows.select([column.name for column in fields(Reject)]).to_pylist()
    earlier = [Reject(**row) for row in stored if row["file"] not in read_again]
    if not earlier:
        return []
    unaffected_files = {
        file for file, qmgrs in _qmgrs_by_file(before).items() if qmgrs.isdisjoint(outcome.qmgrs)
    }
    return [reject for reject in earlier if reject.file in unaffected_files]


def _qmgrs_by_file(tables: Tables) -> dict[str, set[str]]:
    qmgrs = defaultdict(set)
    for rows in tables.values():
        if c.SOURCE not in rows.column_names:
            continue
        sources = rows[c.SOURCE].to_pylist()
        for source, qmgr in zip(sources, row_owners(rows).to_pylist(), strict=True):
            # A row that was copied between views cites another queue manager's file.
            if source and not source.endswith((SHOWS_IT, OUTSIDE_FILTER)):
                qmgrs[_LINE_AND_NOTES.sub("", source)].add(qmgr)
    return qmgrs
