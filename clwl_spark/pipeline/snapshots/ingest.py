"""Ingest the files that MQ's tools wrote into the topology tables of one snapshot.

Source: CONTRACT, "What MQ's texts become", 1, 8 and 9.
"""

import hashlib
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass, field, replace
from datetime import UTC, datetime, tzinfo
from functools import partial
from pathlib import Path
from typing import Any, Final

import pyarrow as pa
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import IngestError, LakeStateError, first_names
from clwl_spark.filesystem.locations import source_name
from clwl_spark.logs import OnProgress, ignore_progress
from clwl_spark.mq.attributes import Role, column_default, columns_with_role
from clwl_spark.mq.read.records import UNKNOWN_ATTRIBUTE, PassedOver, Reject
from clwl_spark.mq.read.uniform import parse_members
from clwl_spark.mq.vocabulary import CHLAUTH, SnapshotStatus
from clwl_spark.pipeline.snapshots.capture_log import QmgrCapture
from clwl_spark.pipeline.snapshots.capture_time import Start, captured_start
from clwl_spark.pipeline.snapshots.fact_times import FactTimes, find_fact_times
from clwl_spark.pipeline.snapshots.listing import derived_snapshots, has_base_changed
from clwl_spark.pipeline.snapshots.stored_status import KeptStatus
from clwl_spark.pipeline.snapshots.write import (
    DROPPED,
    SnapshotRow,
    commit_snapshots,
    first_used,
    renew_base,
    snapshot_frame,
)
from clwl_spark.snapshots.archive.selection import newest_sources
from clwl_spark.snapshots.catalog import SnapshotHead, snapshot_catalog
from clwl_spark.snapshots.comparison import CONTENT
from clwl_spark.snapshots.default_view import RepositoryConflict
from clwl_spark.snapshots.input_files import Sources, find_definition_sources
from clwl_spark.snapshots.inspection import Inspection, inspect_parsed, inspect_snapshots
from clwl_spark.snapshots.listeners import DEFINED_COLUMNS
from clwl_spark.snapshots.qmgr_update import Neighbours
from clwl_spark.snapshots.reading import (
    ON_DEMAND,
    QmgrFiles,
    SnapshotContent,
    Tables,
    as_table,
    read_snapshot,
    reject_rows,
    remaining_rejects,
    reported_counts,
)
from clwl_spark.snapshots.sharing_groups import SharingGroups
from clwl_spark.store.lake import Lake
from clwl_spark.tables import (
    ACTIONS,
    APPLICATION_STATUS,
    CAPTURES,
    DEFINITIONS,
    INGEST_REJECTS,
    INGESTED_FILES,
    LISTENERS,
    MESSAGE_CHANNEL_STATUS,
    MESSAGE_CHANNELS,
    QUEUE_MANAGERS,
    SNAPSHOT_REPLACEMENTS,
    SNAPSHOTS,
    VIEWS,
)
from clwl_spark.tables import columns as c
from clwl_spark.version import __version__

_INFORMATIVE: Final[tuple[str, ...]] = (
    c.QUEUES_COMPLETE, c.DEADQ, c.TRIGGERED, c.UNIFORM_CLUSTER, c.CLWLEXIT, c.CHADEXIT, c.PSMODE,
    c.PSCLUS, c.PARENT, c.MSGEXIT, c.USEDLQ, c.QGET, c.QSCOPE, c.MCAST,
)  # fmt: skip
"""Columns of release 1.1 that may have any value."""
_REDIRECTING: Final = (c.SQQMNAME, c.IGQ, c.TARGTYPE, c.STREAMQ, c.STRMQOS, c.WILDCARD)
"""Columns of release 1.1 in which any value but the default is a change."""
_AFTER_1_1: Final = tuple(
    x.name for x in (MESSAGE_CHANNEL_STATUS, LISTENERS, CAPTURES, DEFINITIONS)
)


def inspect_as_repeat(lake: Lake, snapshot_id: str, inspection: Inspection) -> Inspection | None:
    """Recognize a repeat of an older release's ingest, and return a "nothing changed" result.

    Each release stores more of the same MQ files. A snapshot that routing has used cannot take the
    additions, but repeating its ingest must still succeed. In any other case the result is None.
    """
    if not inspection.changed_content or not first_used(lake, frozenset([snapshot_id])):
        return None
    frames = {x: _as_in_1_3(x, rows) for x, rows in inspection.frames.items()}
    later = {x: lake.in_memory(x, c.SNAPSHOT_ID, [snapshot_id]) for x in _AFTER_1_1}
    if not any(x.num_rows for x in later.values()):
        frames = {x: _as_in_1_1(x, rows) for x, rows in frames.items() if x not in _AFTER_1_1}
    elif CHLAUTH not in later[DEFINITIONS.name][c.KIND].to_pylist():
        for table, column in ((DEFINITIONS.name, c.KIND), (CAPTURES.name, c.SUBJECT)):
            if table in frames:
                frames[table] = frames[table].where(F.lower(column) != CHLAUTH)
    stored = lake.in_memory(QUEUE_MANAGERS.name, c.SNAPSHOT_ID, [snapshot_id]).to_pylist()
    if all(x.get(c.QUEUES_COMPLETE) is None for x in stored):
        frames = {name: _as_in_1_0(name, x) for name, x in frames.items()}
    repeat = inspect_snapshots(lake, [snapshot_id], frames)
    return None if repeat.changed_content else repeat


def _as_in_1_3(table: str, frame: DataFrame) -> DataFrame:
    """Drop the attributes of listeners and processes that release 1.3 did not store."""
    if table != DEFINITIONS.name:
        return frame
    kind, text = F.col(c.KIND), F.col(c.ATTRIBUTES)
    listener = F.regexp_replace(text, f'"({"|".join(DEFINED_COLUMNS)})":"[^"]*",?', "")
    process = F.regexp_replace(text, """"USERDATA":"'?[^' "][^"]*["]""", '"USERDATA":null')
    reduced = F.when(kind == "listener", F.regexp_replace(listener, ",[}]$", "}"))
    return frame.withColumn(c.ATTRIBUTES, reduced.when(kind == "process", process).otherwise(text))


def _as_in_1_1(table: str, frame: DataFrame) -> DataFrame:
    """Drop the columns that release 1.1 did not store."""
    return frame.drop(*added) if (added := columns_with_role(table, Role.DELIVERY)) else frame


def _as_in_1_0(table: str, frame: DataFrame) -> DataFrame:
    """Reduce a table to the rows and columns that release 1.0 stored."""
    if table == APPLICATION_STATUS.name:
        return frame.limit(0)
    if table == MESSAGE_CHANNELS.name:
        frame = frame.where(F.col(c.CHLTYPE).isin("SDR", "SVR"))
    present: list[str] = [x for x in _REDIRECTING if x in frame.columns]
    columns = {x: F.when(F.col(x) != column_default(table, x), F.col(x)) for x in present}
    return (frame.withColumns(columns) if columns else frame).drop(*_INFORMATIVE)


class FileDigests:
    """Digests of an ingest's files, to skip the queue managers whose files have not changed.

    Small inputs have none, and are always read in full.
    """

    def __init__(self, lake: Lake, snapshot_id: str, sources: Sources) -> None:
        """Hash the files. Do this before reading them, in case one changes meanwhile."""
        self._lake, self._snapshot_id, self._sources = lake, snapshot_id, sources
        self._files: dict[str, tuple[int, str]] = {}
        for at, path in enumerate(sources.files if sources.needs_workers else ()):
            with suppress(OSError), path.open("rb") as file:  # Reading reports the error.
                self._files[source_name(path)] = at, hashlib.file_digest(file, "sha256").hexdigest()

    def read_changed(
        self, read: Callable[[Sources], SnapshotContent], stored: Tables
    ) -> SnapshotContent:
        """Merge MQ files into a stored snapshot, skipping queue managers with unchanged files."""
        if unchanged := self._unchanged_qmgrs():
            skipped = {file for x in unchanged.values() for file in x.files}
            rest = tuple(x for x in self._sources.files if source_name(x) not in skipped)
            with suppress(IngestError):  # A file may need the others to name its queue manager.
                content = read(replace(self._sources, files=rest))
                if (
                    content.is_separable
                    and content.qmgrs.isdisjoint(unchanged)
                    and Neighbours.of(content.tables, ()) == Neighbours.of(stored, ())
                ):
                    given = sum(
                        (Counter(x.given) for x in unchanged.values()), Counter(content.given)
                    )
                    return replace(
                        content,
                        given=reported_counts(given),
                        used=True,
                        qmgrs=content.qmgrs.union(unchanged),
                        repeatable={**content.repeatable, **unchanged},
                    )
        return read(self._sources)

    def record(self, content: SnapshotContent) -> None:
        """Store a hash of each queue manager's ingested files, after the snapshot is written."""
        if not self._files or self._unchanged_qmgrs() == content.repeatable:
            return
        state = self._context_text()
        rows = (
            {c.SNAPSHOT_ID: self._snapshot_id, c.QMGR: qmgr, "digest": self._digest(x.files, state)}
            | {"files": x.files, "row_counts": [*x.given.items()]}
            for qmgr, x in content.repeatable.items()
        )
        self._lake.create([INGESTED_FILES])
        table = as_table(INGESTED_FILES.name, rows)
        self._lake.replace(INGESTED_FILES.name, table, c.SNAPSHOT_ID, [self._snapshot_id])

    def _unchanged_qmgrs(self) -> Mapping[str, QmgrFiles]:
        """Return the queue managers whose input files are unchanged since the last ingest."""
        rows = self._snapshot_rows(INGESTED_FILES.name) if self._files else []
        state = self._context_text() if rows else ""
        return {
            x[c.QMGR]: QmgrFiles(x["files"], dict(x["row_counts"]))
            for x in rows
            if x["digest"] and x["digest"] == self._digest(x["files"], state)
        }

    def _context_text(self) -> str:
        """Return the version, options and snapshot state to hash along with ingested files."""
        heads = [
            (str(x[c.LOADED_AT]), x[c.BEING_WRITTEN]) for x in self._snapshot_rows(SNAPSHOTS.name)
        ]
        sources = self._sources
        # Entries match by path, so a file that is only renamed can be read differently.
        projects = [(x, sources.files) for x in sources.projects if x.entries]
        return repr((__version__, sources.observer, sources.encoding, heads, *projects))

    def _digest(self, files: Sequence[str], state: str) -> str:
        """Hash a queue manager's input files with the ingest options; '' if a file has no hash."""
        if not all(x in self._files for x in files):  # Also for the members of an archive.
            return ""
        in_order = [digest for _, digest in sorted(self._files[x] for x in files)]
        return hashlib.sha256(repr((state, in_order)).encode()).hexdigest()

    def _snapshot_rows(self, table: str) -> list[dict[str, Any]]:
        """Read a table's rows for the snapshot that is being ingested, as dicts."""
        return [*self._lake.in_memory(table, c.SNAPSHOT_ID, [self._snapshot_id]).to_pylist()]


STEM: Final = "{stem}"
"""The observer that stands for each file's name without its suffix: QM1 for scripts/QM1.mqsc."""

_REJECTS_IN_ERROR: Final = 3
_BETWEEN_SOURCES: Final = "; "


@dataclass(frozen=True, slots=True)
class IngestSettings:
    """How files are ingested.

    Attributes:
        valid_from: None = now for a new snapshot, and unchanged for an existing one.
        observer: the queue manager of files that name none; `{stem}` and `{folder}` stand for
            parts of the file's path.
        base: the snapshot that the files change; None = they are complete, or are merged into the
            existing snapshot.
        encoding: None = detect it.
        strict: write nothing if any record is rejected.
        members: members of a uniform cluster, each as `QM3` or `QM3=host(1414)`.
        from_capture: start when the files were captured, instead of at `valid_from`.
        zone: that of the queue managers' local times; None = it is not stated.
        is_named_by_content: a snapshot that has this name already is from the same files.
        dates_changes: ALTDATE and ALTTIME date the changes since the previous capture.
        is_archived: the files are one capture of an archive, so they start at their own time and
            replace any other snapshot of that time.
        has_later_capture: that archive has a later one.
        stored_as: this capture's earlier snapshot, which supplies any status that the files lack.
        kept_status: that status, once it has been read.
    """

    valid_from: datetime | None = None
    observer: str | None = None
    base: str | None = None
    encoding: str | None = None
    strict: bool = False
    members: Sequence[str] = ()
    from_capture: bool = False
    zone: tzinfo | None = None
    is_named_by_content: bool = False
    dates_changes: bool = True
    is_archived: bool = False
    has_later_capture: bool = False
    stored_as: SnapshotHead | None = None
    kept_status: KeptStatus | None = None

    def find_sources(self, paths: Sequence[Path]) -> Sources:
        """List the files under some paths, to be read with these settings."""
        sources = find_definition_sources(paths, self.observer, self.encoding)
        return replace(sources, members=parse_members(self.members))

    def fact_times(self, sources: Sources, tables: Tables, start: datetime) -> FactTimes:
        """Find the facts in some files that are older than their snapshot."""
        return find_fact_times(sources, tables, start, self.zone, dates_changes=self.dates_changes)


@dataclass(frozen=True, slots=True)
class IngestSummary:
    """What one ingest did. Row counts are by table.

    Attributes:
        rows: those that the files gave or changed.
        replaced: those that the snapshot had with other values.
        passed: skipped files, commands that are not applied, and unknown attributes.
        written: false if there was nothing to make a snapshot of.
        changes: rows added, changed and removed, against the base or the earlier content, if any.
        rebuilt: the base has changed, so the snapshot was created from it again.
        stale: the snapshots that are based on this one's earlier content.
        for_everybody: rows of the default view that come from what full repositories show.
        disagreements: what full repositories show differently.
        notes: how the files were applied, and what was assumed.
        captures: with --keep-missing, the queue managers whose capture is not complete.
        earlier_snapshots: those that `daily` has stored for an archive's earlier captures.
    """

    snapshot_id: str
    files: int
    rows: dict[str, int]
    replaced: dict[str, int]
    rejects: tuple[Reject, ...]
    passed: tuple[PassedOver, ...] = ()
    written: bool = True
    changes: Mapping[str, Mapping[str, int]] = field(default_factory=dict)
    rebuilt: bool = False
    stale: tuple[str, ...] = ()
    for_everybody: Mapping[str, int] = field(default_factory=dict)
    disagreements: tuple[RepositoryConflict, ...] = ()
    notes: tuple[str, ...] = ()
    captures: tuple[QmgrCapture, ...] = ()
    earlier_snapshots: tuple[str, ...] = ()

    def to_json(self) -> dict[str, Any]:
        """Return the document of `clwl ingest --json`."""
        commands = (x for x in self.passed if x.line and x.why != UNKNOWN_ATTRIBUTE)
        return {
            "snapshot_id": self.snapshot_id,
            "files": self.files,
            "rows": self.rows,
            "rejects": [asdict(reject) for reject in self.rejects],
            "passed_over": [{"file": x.file, "why": x.why} for x in self.passed if not x.line],
            "not_carried_out": [asdict(x) for x in commands],
            "warnings": [asdict(x) for x in self.passed if x.why == UNKNOWN_ATTRIBUTE],
            "topic_aliases": [],  # They are routed now; the key stays for programs that read it.
            "written": self.written,
            "changes": self.changes,
            "rebuilt": self.rebuilt,
            "stale": list(self.stale),
            "for_everybody": dict(self.for_everybody),
            "disagreements": [asdict(conflict) for conflict in self.disagreements],
            "notes": list(self.notes),
            "captures": [capture.to_json() for capture in self.captures],
            "earlier_snapshots": list(self.earlier_snapshots),
        }


def ingest(
    lake: Lake,
    files: Sources | Sequence[Path],
    snapshot_id: str,
    options: IngestSettings = IngestSettings(),
    on_progress: OnProgress | None = None,
) -> IngestSummary:
    """Parse MQSC files, dumps, folders or `-` (stdin), and merge them into a lake's snapshot.

    Folders are read recursively, without hidden files. A row that the files give again is replaced,
    or updated in the attributes that they give. If MQ reports when two states were altered, the
    newer one stays. Of a queue manager's whole dumps, only the newest is read.

    Raises:
        IngestError: nothing is usable, a file's queue manager is unknown, or `strict` is set and a
            record was rejected. The lake is unchanged.
        InputError: the snapshot `base` is missing or half written.
        LakeStateError: routing has used the snapshot and it would change; it has another base; or
            its base has changed and it also has other files.
    """
    sources = files if isinstance(files, Sources) else newest_sources(options.find_sources(files))
    if lake.in_catalog:  # it may reject new tables, so find out before reading all files
        lake.create([SNAPSHOTS])
    old = _find_snapshot(lake, snapshot_id)
    base = None if options.base is None else _find_base(lake, options.base, old)
    work = _IngestContext(
        lake,
        sources,
        snapshot_id,
        options.strict,
        on_progress or ignore_progress,
        FileDigests(lake, snapshot_id, sources),
    )
    earlier = options.base or (snapshot_id if old else None)
    outcome, inspection, rebuilt = _read_and_inspect(work, earlier, old, base)
    if old and (repeat := inspect_as_repeat(lake, snapshot_id, inspection)):
        note = (
            f"snapshot '{snapshot_id}' was left unchanged, because routing has used it. To get the "
            "attributes that earlier releases did not store, ingest the files as a new snapshot"
        )
        outcome, inspection = replace(outcome, notes=(*outcome.notes, note), repeatable={}), repeat
    written = earlier is not None or describes_cluster(outcome)
    if written and options.from_capture:
        start = _start_at_capture(work, options.zone, old, base)
        options = replace(options, valid_from=start.time)
        outcome = replace(outcome, notes=(*outcome.notes, start.note))
    if written:
        changed = bool(inspection.changed_content)
        head = _new_snapshot_row((old, base), work, options, changed=changed, rebuilt=rebuilt)
        work.on_progress("writing", 0, 1)
        # Repeating an ingest must not restate the day before it, unless it supplies the zone.
        if old is None or (changed and not first_used(lake, frozenset([snapshot_id]))):
            options.fact_times(sources, outcome.tables, head.valid_from).write(lake, snapshot_id)
        elif options.zone and not changed:
            options.fact_times(sources, outcome.tables, head.valid_from).correct(lake, snapshot_id)
        commit_snapshots(lake, inspection, snapshot_frame(lake, head))
        if old is not None:
            renew_base(lake, head)
        work.digests.record(outcome)
        work.on_progress("writing", 1, 1)
    return IngestSummary(
        snapshot_id=snapshot_id,
        files=sources.count,
        rows=outcome.given,
        replaced={name: inspection.replaced.get(name, 0) for name in CONTENT},
        rejects=tuple(outcome.rejects),
        passed=(*sources.passed, *sources.skipped, *outcome.passed),
        written=written,
        changes=outcome.changes,
        rebuilt=rebuilt,
        stale=derived_snapshots(lake, snapshot_id) if inspection.changed_content and old else (),
        for_everybody=outcome.shown,
        disagreements=outcome.disagreements,
        notes=(*outcome.notes, *replacement_notes(lake, snapshot_id)),
    )


def _start_at_capture(
    work: "_IngestContext",
    zone: tzinfo | None,
    old: "_StoredSnapshot | None",
    base: "_StoredSnapshot | None",
) -> Start:
    """Return when the files were captured. A retry or an added file never delays a snapshot."""
    earlier = starts_from(work.lake, work.sources, work.snapshot_id)
    start = captured_start(work.sources, zone, earlier, base.valid_from if base else None)
    return Start(old.valid_from, "as before") if old and old.valid_from < start.time else start


def starts_from(lake: Lake, sources: Sources, snapshot_id: str) -> dict[str, datetime]:
    """Return the starts of the other valid snapshots that were ingested from the same paths."""
    return {
        row[c.SNAPSHOT_ID]: row[c.VALID_FROM]
        for row in lake.in_memory(SNAPSHOTS.name, c.SOURCE, [sources.named]).to_pylist()
        if row[c.SNAPSHOT_ID] != snapshot_id and row[c.STATUS] == SnapshotStatus.VALID
    }


def replacement_notes(lake: Lake, snapshot_id: str) -> list[str]:
    """Return a note for the user if a snapshot replaces others with the same `valid_from`."""
    if not lake.exists(SNAPSHOT_REPLACEMENTS.name):
        return []
    if not (replaced := snapshot_catalog(lake).replaced_by(snapshot_id)):
        return []
    return [f"this snapshot replaces {first_names(replaced)}, because it has the same start"]


def _read_and_inspect(
    work: "_IngestContext",
    earlier: str | None,
    old: "_StoredSnapshot | None",
    base: "_StoredSnapshot | None",
) -> tuple[SnapshotContent, Inspection, bool]:
    """Parse MQ files into a snapshot's content, and compare it with what is stored.

    Return the content, the differences, and whether it is recreated from a changed base snapshot.
    """
    outcome, inspection = work.inspected(earlier)
    if old is None or earlier == work.snapshot_id:
        return outcome, inspection, False
    if not inspection.changed_content:
        return outcome, inspection, base is not None and old.is_behind(base)
    if _is_to_be_rebuilt(work, old, base):
        return outcome, inspection, True
    # These are not the files that created it from its base, so merge them into it.
    return *work.inspected(work.snapshot_id), False


@dataclass(frozen=True, slots=True)
class _StoredSnapshot:
    """The row of an existing snapshot."""

    snapshot_id: str
    valid_from: datetime
    source: str
    status: str
    base: str | None
    being_written: bool
    loaded_at: datetime | None
    base_loaded_at: datetime | None

    def is_behind(self, base: "_StoredSnapshot") -> bool:
        """Return whether this snapshot was derived from `base`, and `base` has changed since."""
        is_of_it = self.base == base.snapshot_id
        return is_of_it and has_base_changed(self.loaded_at, self.base_loaded_at, base.loaded_at)


@dataclass(frozen=True, slots=True)
class _IngestContext:
    """The inputs of one ingest."""

    lake: Lake
    sources: Sources
    snapshot_id: str
    strict: bool
    on_progress: OnProgress
    digests: FileDigests

    def inspected(self, earlier_id: str | None) -> tuple[SnapshotContent, Inspection]:
        """Parse MQ files on top of an earlier snapshot, if any, without writing anything.

        Return the resulting content, and how it differs from the stored snapshot.
        """
        merging = earlier_id == self.snapshot_id
        base = (
            None if earlier_id is None else snapshot_tables(self.lake, earlier_id, merging=merging)
        )
        read = partial(
            read_snapshot,
            snapshot_id=self.snapshot_id,
            base=base,
            merging=merging,
            on_progress=self.on_progress,
        )
        outcome = self.digests.read_changed(read, base) if merging and base else read(self.sources)
        outcome = with_empty_captures(outcome, self.sources)
        require_usable(outcome, self.sources, earlier_id, strict=self.strict)
        rejects = outcome.rejects
        if merging and base:
            rejects = (
                remaining_rejects(self.lake, self.snapshot_id, self.sources, outcome, base)
                + rejects
            )
        tables = {
            name: rows
            for name, rows in outcome.tables.items()
            if rows.num_rows or name not in ON_DEMAND or self.lake.exists(name)
        }
        tables[INGEST_REJECTS.name] = reject_rows(self.snapshot_id, rejects)
        return outcome, inspect_parsed(
            self.lake, self.snapshot_id, tables, (merging and base) or {}
        )


def snapshot_tables(lake: Lake, snapshot_id: str, *, merging: bool = False) -> dict[str, pa.Table]:
    """Read all tables of a snapshot into memory, as the base of `read_snapshot`.

    A change can name a queue-sharing group's object on any member, so each member gets them all.
    """
    tables = {x: lake.in_memory(x, c.SNAPSHOT_ID, [snapshot_id]) for x in CONTENT}
    groups = SharingGroups(tables["queue_managers"], tables.__getitem__)
    return tables if merging else {x: groups.applied(x, y) for x, y in tables.items()}


def with_empty_captures(outcome: SnapshotContent, sources: Sources) -> SnapshotContent:
    """Mark the ingested files as skipped if they are valid MQ output but yield no rows."""
    if outcome.used or outcome.rejects or outcome.passed or not outcome.qmgrs:
        return outcome
    return replace(
        outcome, passed=[PassedOver(sources.named, "it contains nothing that affects routing")]
    )


def require_usable(
    outcome: SnapshotContent, sources: Sources, earlier_id: str | None, *, strict: bool
) -> None:
    """Raise if ingested files have nothing usable, or if `strict` and a record was rejected."""
    rejects = [f"{x.file}:{x.line}: {x.reason}" for x in outcome.rejects]
    examples = "; ".join(rejects[:_REJECTS_IN_ERROR]) or "no MQ objects found"
    # A DELETE alone gives no row, but it is a valid change to an existing snapshot.
    used = outcome.used if earlier_id is not None else describes_cluster(outcome)
    if not used and not any(not x.line for x in outcome.passed):
        raise IngestError(
            f"nothing in {sources.count} file(s) can be used ({examples}). Provide MQSC scripts, "
            "dmpmqcfg dumps or output of DISPLAY commands"
        )
    if strict and rejects:
        raise IngestError(
            f"{len(rejects)} record(s) were rejected ({examples}); nothing was written. "
            "Correct them, or ingest without --strict."
        )


def describes_cluster(outcome: SnapshotContent) -> bool:
    """Return whether parsed files gave any rows besides MQSC actions and failed DISPLAYs."""
    return any(n for name, n in outcome.given.items() if name not in (ACTIONS.name, VIEWS.name))


def _new_snapshot_row(
    stored: tuple[_StoredSnapshot | None, _StoredSnapshot | None],
    work: _IngestContext,
    options: IngestSettings,
    *,
    changed: bool,
    rebuilt: bool,
) -> SnapshotRow:
    """Build an ingested snapshot's row for `snapshots`; changed content makes it VALID again."""
    old, base_head = stored
    snapshot_id, sources = work.snapshot_id, work.sources
    loaded = base_head.loaded_at if base_head else None
    valid = SnapshotStatus.VALID.value
    start = options.valid_from or (old.valid_from if old else datetime.now(UTC))
    base = options.base if options.base != snapshot_id else None
    if old is None:
        return SnapshotRow(snapshot_id, start, sources.named, valid, base, loaded)
    then = loaded if rebuilt else old.base_loaded_at
    if changed or old.being_written:
        # The new content has to pass the gates again, whatever they said of the old.
        source = _merge_sources(old.source, sources.named)
        return SnapshotRow(snapshot_id, start, source, valid, old.base or base, then)
    return SnapshotRow(snapshot_id, start, old.source, old.status, old.base, then)


def _find_snapshot(lake: Lake, snapshot_id: str) -> _StoredSnapshot | None:
    """Return a snapshot's row; None if it is missing or half dropped."""
    rows = lake.in_memory(SNAPSHOTS.name, c.SNAPSHOT_ID, [snapshot_id]).to_pylist()
    for row in (x for x in rows if x[c.SOURCE] != DROPPED):
        return _StoredSnapshot(
            snapshot_id=snapshot_id,
            valid_from=row[c.VALID_FROM],
            source=row[c.SOURCE] or "",
            status=row[c.STATUS] or SnapshotStatus.VALID.value,
            base=row[c.BASE],
            being_written=bool(row[c.BEING_WRITTEN]),
            loaded_at=row[c.LOADED_AT],
            base_loaded_at=row[c.BASE_LOADED_AT],
        )
    return None


def _find_base(lake: Lake, base: str, old: _StoredSnapshot | None) -> _StoredSnapshot | None:
    """Return the row of the `--base` snapshot; raise if it is missing or half written."""
    if old is not None and old.snapshot_id == base:
        return old
    return _find_snapshot(lake, snapshot_catalog(lake).whole(base).snapshot_id)


def _is_to_be_rebuilt(
    work: _IngestContext, old: _StoredSnapshot, base: _StoredSnapshot | None
) -> bool:
    """Return whether an existing snapshot has to be created again from its changed base.

    Raises:
        LakeStateError: it has another base, or the base has changed and it also has other files.
    """
    if base is None:
        return False
    subject = f"snapshot '{old.snapshot_id}' in {work.lake.root}"
    if old.base != base.snapshot_id:
        origin = f"from '{old.base}'" if old.base else "without a base"
        raise LakeStateError(
            f"{subject} already exists and was created {origin}, so it cannot have --base "
            f"'{base.snapshot_id}'; nothing was written. Use a new --snapshot name, or omit "
            "--base to merge the files into it."
        )
    if not old.is_behind(base):
        return False
    if old.source != work.sources.named or work.sources.text is not None:
        raise LakeStateError(
            f"cannot add files to {subject}, because its --base '{base.snapshot_id}' has changed "
            "since it was created; nothing was written. Ingest all of its files again "
            f"({old.source}), or use a new --snapshot name."
        )
    return True


def _merge_sources(before: str, added: str) -> str:
    """Join two `; `-separated lists of a snapshot's source files, keeping each once."""
    parts = [*before.split(_BETWEEN_SOURCES), *added.split(_BETWEEN_SOURCES)]
    return _BETWEEN_SOURCES.join(dict.fromkeys(part for part in parts if part))
