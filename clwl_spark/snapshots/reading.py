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
from clwl_spark.filesystem.locations import source_name
from clwl_spark.logs import OnProgress, ignore_progress
from clwl_spark.mq.read.records import FileState, PassedOver, Reject
from clwl_spark.mq.read.texts import FileReading
from clwl_spark.rows import Row
from clwl_spark.snapshots.comparison import CONTENT, effective_values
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
from clwl_spark.snapshots.qmgr_rows import TABLES_WITH_VIEWS, Inventories, Key, row_key, row_owners
from clwl_spark.snapshots.qmgr_update import UNCOUNTED, Neighbours, apply_qmgr_files
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.snapshots.views import DEFAULT_OBSERVER
from clwl_spark.tables import ADMINISTRATION, CAPTURES, DEFINITIONS, INGEST_REJECTS, TABLES
from clwl_spark.tables import columns as c

Tables = Mapping[str, pa.Table]

ON_DEMAND: Final = frozenset(x.name for x in ADMINISTRATION)
"""Tables that are created and reported only once a file gives them a row."""
_COUNTED: Final = [x for x in CONTENT if x not in UNCOUNTED]
_BATCH: Final = 20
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
    merging = merging or base is None
    stored = {x: _in_snapshot(x, (base or {}).get(x), snapshot_id) for x in CONTENT}
    states: dict[str, list[FileState]] = defaultdict(list)
    parsed = [y for x in readings for y in x.states]
    earlier = stored if merging else with_refreshed_copies(stored, parsed)
    for state in parsed if merging else for_all_members(parsed, earlier):
        states[state.qmgr].append(state)
    neighbours = Neighbours.of(earlier, parsed)
    names = [*states]
    batches = (names[at : at + _BATCH] for at in range(0, len(names), _BATCH))
    owners = {name: row_owners(rows) for name, rows in earlier.items()}

    def rows_of(qmgrs: Collection[str], *, wanted: bool = True) -> Tables:
        """Select the earlier rows that belong to these queue managers, or else to all others."""
        among = pa.array(qmgrs, pa.string())
        return {
            x: y.filter(pc.equal(pc.is_in(owners[x], among), wanted)) for x, y in earlier.items()
        }

    parts = [
        _update_batch({x: states[x] for x in batch}, rows_of(batch), neighbours, merging=merging)
        for batch in batches
    ]
    tables = {
        name: pa.concat_tables(
            [rows, *(_in_snapshot(name, x.tables.get(name), snapshot_id) for x in parts)]
        )
        for name, rows in rows_of(names, wanted=False).items()
    }
    tables[CAPTURES.name] = captures_with_deleted_copies(earlier, tables)
    merge = _merge_views(tables, earlier, {y for x in parts for y in x.stated}, merging=merging)
    given = {qmgr: counts for x in parts for qmgr, counts in x.given.items()}
    rejects = [*(y for x in readings for y in x.rejects), *(y for x in parts for y in x.rejects)]
    is_separable = merging and not (notes or any(x.ini for x in readings))
    return SnapshotContent(
        tables={name: rows.combine_chunks() for name, rows in tables.items()},
        given=reported_counts(sum(map(Counter, given.values()), Counter[str]())),
        rejects=rejects,
        used=any(x.used for x in parts),
        passed=list_skipped(readings),
        changes={} if base is None else count_changes(stored, tables),
        shown={x: merge.completed[x] for x in CLUSTER_OBJECT_TABLES if merge.completed[x]},
        disagreements=tuple(merge.conflicts),
        qmgrs=frozenset(names),
        notes=tuple(notes),
        is_separable=is_separable,
        repeatable=_repeatable_files(readings, given, rejects, merge) if is_separable else {},
    )


def reported_counts(given: Counter[str]) -> dict[str, int]:
    """Select the row counts per table that an ingest summary shows."""
    return {x: given[x] for x in _COUNTED if given[x] or x not in ON_DEMAND}


def _repeatable_files(
    readings: Sequence[FileReading],
    given: Mapping[str, dict[str, int]],
    rejects: Sequence[Reject],
    merge: ViewMerge,
) -> dict[str, QmgrFiles]:
    """Return the input files, by queue manager, that a later ingest may skip if unchanged."""
    files = defaultdict(list)
    noisy = {x.file for x in rejects} | {x.file for x in list_skipped(readings)}
    # What a view shows is merged into definitions, so neither can be skipped without the other.
    excluded = {name for key in merge.rows if key[1] != DEFAULT_OBSERVER for name in key[1:3]}
    for reading in readings:
        for state in reading.states:
            files[state.qmgr].append(reading.source)
            if state.open or reading.states[1:] or reading.source in noisy:
                excluded.add(state.qmgr)
    return {x: QmgrFiles(names, given[x]) for x, names in files.items() if x not in excluded}


def _parse_input(
    files: Sources | Sequence[Path] | Sequence[FileReading], on_progress: OnProgress
) -> tuple[list[FileReading], list[str]]:
    """Parse input files unless they are parsed already; also return notes on what was inferred."""
    if isinstance(files, Sources):
        return read_with_notes(files, on_progress)
    if paths := [x for x in files if not isinstance(x, FileReading)]:
        return read_with_notes(find_sources(paths), on_progress)
    readings = [x for x in files if isinstance(x, FileReading)]
    for reading in readings:
        if reading.error:
            raise IngestError(reading.error)
    return readings, []


@dataclass(slots=True)
class _UpdatedBatch:
    """The rows of a batch of queue managers after their files; see `UpdatedRows`."""

    tables: Tables = field(default_factory=dict)
    stated: set[Key] = field(default_factory=set)
    given: dict[str, dict[str, int]] = field(default_factory=dict)
    rejects: list[Reject] = field(default_factory=list)
    used: bool = False


def _update_batch(
    states: Mapping[str, Sequence[FileState]],
    base: Tables,
    neighbours: Neighbours,
    *,
    merging: bool,
) -> _UpdatedBatch:
    """Apply the parsed input files of some queue managers to their snapshot rows in `base`."""
    earlier: dict[str, dict[str, list[Row]]] = {x: defaultdict(list) for x in states}
    for name, table in base.items():
        old = table.drop_columns(c.SNAPSHOT_ID).to_pylist()
        for qmgr, row in zip(row_owners(table).to_pylist(), old, strict=True):
            earlier[qmgr][name].append(row)
    part, rows = _UpdatedBatch(), dict[Key, Row]()
    for qmgr, files in states.items():
        updated = apply_qmgr_files(qmgr, files, earlier[qmgr], neighbours, merging=merging)
        rows |= updated.rows
        part.stated |= {
            x for x in updated.stated_keys if x[0] in (*CLUSTER_OBJECT_TABLES, CAPTURES.name)
        }
        part.given[qmgr] = updated.given
        part.rejects += updated.rejects
        part.used |= updated.used
    part.tables = _as_tables(rows)
    return part


def _merge_views(
    tables: dict[str, pa.Table], earlier: Tables, stated: set[Key], *, merging: bool
) -> ViewMerge:
    """Fill gaps in a snapshot's definitions from its DISPLAY output, and the reverse, in place."""
    inventories = Inventories(tables[CAPTURES.name], earlier, stated, merging)
    merge = ViewMerge({}, stated, merging, inventories)
    if any(
        pc.any(pc.not_equal(tables[x][c.OBSERVER], DEFAULT_OBSERVER)).as_py()
        for x in TABLES_WITH_VIEWS
    ):
        merge.rows = {
            row_key(x, row): row for x in TABLES_WITH_VIEWS for row in tables[x].to_pylist()
        }
        whole = tables[DEFINITIONS.name].filter(pc.field(c.WHOLE))
        merge.whole = {
            *zip(*(whole[x].to_pylist() for x in (c.QMGR, c.KIND, c.OBJECT)), strict=True)
        }
        merge.run()
        tables.update(_as_tables(merge.rows))
    return merge


def count_changes(before: Tables, after: Tables) -> dict[str, dict[str, int]]:
    """Count the rows added, removed and changed in each table that differs between snapshots."""
    changes = {}
    for name in (x for x in _COUNTED if x in after):
        if pairs := effective_values(name, counts=True).pairs(before[name], after[name]):
            added, removed = (sum(x[side] is None for x in pairs) for side in (0, 1))
            changes[name] = {
                "added": added,
                "removed": removed,
                "changed": len(pairs) - added - removed,
            }
    return changes


@cache
def _arrow_schema(table: str) -> pa.Schema:
    return TABLES[table].arrow(TABLES[table].names)


def _as_tables(rows: Mapping[Key, Row]) -> Tables:
    """Convert rows by key into an Arrow table for each table name."""
    by_table = defaultdict(list)
    for key, row in rows.items():
        by_table[key[0]].append(row)
    return {x: as_table(x, table_rows) for x, table_rows in by_table.items()}


def as_table(table: str, rows: Iterable[Row]) -> pa.Table:
    """Convert dicts to an Arrow table with the named lake table's schema; missing means null."""
    return pa.Table.from_struct_array(pa.array([*rows], pa.struct(_arrow_schema(table))))


def _in_snapshot(table: str, rows: pa.Table | None, snapshot_id: str) -> pa.Table:
    """Return an Arrow table's rows in a stored table's schema, with `snapshot_id` set."""
    schema = _arrow_schema(table)
    if rows is None or not rows.num_rows:
        return schema.empty_table()
    ids = pa.repeat(snapshot_id, rows.num_rows)
    return pa.table([ids if x == c.SNAPSHOT_ID else rows[x] for x in schema.names], schema=schema)


def reject_rows(snapshot_id: str, rejects: Iterable[Reject]) -> pa.Table:
    """Convert the input records that ingest could not use into rows of `ingest_rejects`."""
    return as_table(
        INGEST_REJECTS.name, ({**asdict(x), c.SNAPSHOT_ID: snapshot_id} for x in rejects)
    )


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
    again = {*map(source_name, sources.files), *(x.file for x in outcome.rejects)}
    rows = lake.in_memory(INGEST_REJECTS.name, c.SNAPSHOT_ID, [snapshot_id])
    stored = rows.select([x.name for x in fields(Reject)]).to_pylist()
    earlier = [Reject(**x) for x in stored if x["file"] not in again]
    if not earlier:
        return []
    file_owners = {
        (re.sub(r":\d+(?:, .*)?$", "", source), qmgr)
        for table in before.values()
        if c.SOURCE in table.column_names
        for source, qmgr in zip(
            table[c.SOURCE].to_pylist(), row_owners(table).to_pylist(), strict=True
        )
        if source and not source.endswith((SHOWS_IT, OUTSIDE_FILTER))
    }
    standing = {x for x, _ in file_owners} - {x for x, qmgr in file_owners if qmgr in outcome.qmgrs}
    return [x for x in earlier if x.file in standing]
