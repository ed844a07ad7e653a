"""Ingest the files that MQ's tools wrote into the topology tables of one snapshot.

Files are merged into a snapshot that exists already. A new one can be derived from a *base*, which
the files change. Source: CONTRACT, "What MQ's texts become", 1, 8 and 9.
"""

import hashlib
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass, field, replace
from datetime import UTC, datetime, tzinfo
from functools import partial
from pathlib import Path
from typing import Any, Final, NamedTuple, Self

import pyarrow as pa

from clwl_spark.errors import IngestError, LakeStateError, first_names
from clwl_spark.lakehouse.ingest.stored_status import KeptStatus
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.stored_snapshots.capture_log import QmgrCapture
from clwl_spark.lakehouse.stored_snapshots.capture_time import Start, files_time, usable_start
from clwl_spark.lakehouse.stored_snapshots.fact_times import FactTimes, find_fact_times
from clwl_spark.lakehouse.stored_snapshots.listing import derived_snapshots, has_base_changed
from clwl_spark.lakehouse.stored_snapshots.repeats import read_repeats
from clwl_spark.lakehouse.stored_snapshots.restoring import restore_repeats_of
from clwl_spark.lakehouse.stored_snapshots.write import (
    DROPPED,
    SnapshotRow,
    commit_snapshots,
    first_used,
    renew_base,
    snapshot_frame,
)
from clwl_spark.logs import OnProgress, ignore_progress
from clwl_spark.mq.read.records import UNKNOWN_ATTRIBUTE, PassedOver, Reject
from clwl_spark.mq.read.uniform import parse_members
from clwl_spark.mq.vocabulary import SnapshotStatus
from clwl_spark.rows import Row, json_list, without_keys
from clwl_spark.snapshots.archive.selection import newest_sources
from clwl_spark.snapshots.catalog import SnapshotHead, snapshot_catalog
from clwl_spark.snapshots.comparison import CONTENT
from clwl_spark.snapshots.default_view import RepositoryConflict
from clwl_spark.snapshots.group_changes import with_group_objects
from clwl_spark.snapshots.input_files import Sources, find_definition_sources
from clwl_spark.snapshots.inspection import Inspection, inspect_parsed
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
from clwl_spark.snapshots.table_source import with_snapshot_id
from clwl_spark.spark.filesystem.locations import source_name
from clwl_spark.tables import ACTIONS, INGEST_REJECTS, INGESTED_FILES, SNAPSHOTS, VIEWS
from clwl_spark.tables import columns as c
from clwl_spark.version import __version__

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
        encoding: of the files that are not Unicode.
        strict: write nothing if any record is rejected.
        members: members of a uniform cluster, each as `QM3` or `QM3=host(1414)`.
        from_capture: start when the files were captured, instead of at `valid_from`.
        zone: that of the queue managers' local times; None = it is not stated.
        is_named_by_content: a snapshot that has this name already is from the same files.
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
    is_archived: bool = False
    has_later_capture: bool = False
    stored_as: SnapshotHead | None = None
    kept_status: KeptStatus | None = None

    def find_sources(self, paths: Sequence[Path]) -> Sources:
        """List the files under some paths, to be read with these settings."""
        sources = find_definition_sources(paths, self.observer, self.encoding)
        return replace(sources, members=parse_members(self.members))

    def fact_times(self, sources: Sources, tables: Tables, start: datetime) -> FactTimes:
        """Find when the statuses in some files were taken, and the zones of their local times."""
        # A script with a stated start, or on top of a base, is itself the change.
        is_change = bool(self.valid_from or self.base)
        return find_fact_times(sources, tables, start, self.zone, is_change=is_change)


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
        captures: the queue managers whose capture is not complete.
        earlier_snapshots: those that `daily` has stored for an archive's earlier captures.
        repeat: the capture's own name, if it only repeats the snapshot `snapshot_id`.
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
    repeat: str | None = None

    @property
    def capture(self) -> str:
        """The name of the capture's own snapshot or repeat."""
        return self.repeat or self.snapshot_id

    @classmethod
    def of(cls, snapshot_id: str, sources: Sources, content: SnapshotContent) -> Self:
        """Report what some files contain, as a new snapshot that replaces no rows."""
        return cls(
            snapshot_id=snapshot_id,
            files=sources.count,
            rows=content.given,
            replaced=dict.fromkeys(CONTENT, 0),
            rejects=tuple(content.rejects),
            passed=(*sources.passed, *sources.skipped, *content.passed),
            written=describes_cluster(content),
            for_everybody=content.shown,
            disagreements=content.disagreements,
        )

    def to_json(self) -> dict[str, Any]:
        """Return the document of `clwl ingest --json`."""
        commands = [skip for skip in self.passed if skip.line and skip.why != UNKNOWN_ATTRIBUTE]
        return {
            "snapshot_id": self.snapshot_id,
            "files": self.files,
            "rows": self.rows,
            "rejects": [asdict(reject) for reject in self.rejects],
            "passed_over": [
                {"file": skip.file, "why": skip.why} for skip in self.passed if not skip.line
            ],
            "not_carried_out": list(map(asdict, commands)),
            "warnings": [asdict(skip) for skip in self.passed if skip.why == UNKNOWN_ATTRIBUTE],
            "written": self.written,
            "changes": self.changes,
            "rebuilt": self.rebuilt,
            "stale": list(self.stale),
            "for_everybody": dict(self.for_everybody),
            "disagreements": [asdict(conflict) for conflict in self.disagreements],
            "notes": list(self.notes),
            "captures": json_list(self.captures),
            "earlier_snapshots": list(self.earlier_snapshots),
            "repeat": self.repeat,
        }


def ingest(
    lake: Lake,
    files: Sources | Sequence[Path],
    snapshot_id: str,
    options: IngestSettings = IngestSettings(),
    on_progress: OnProgress = ignore_progress,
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
    if lake.in_catalog:  # It may reject new tables, so find out before reading all files.
        lake.create([SNAPSHOTS])
    old = _find_snapshot(lake, snapshot_id)
    base = None if options.base is None else _find_base(lake, options.base, old)
    digests = FileDigests(lake, snapshot_id, sources)
    context = _Ingest(lake, sources, snapshot_id, old, base, options, on_progress, digests)

    # The files apply on top of --base, or else on top of the snapshot's own stored content.
    earlier_id = options.base or (snapshot_id if old else None)
    reading = _read_and_inspect(context, earlier_id)
    notes = list(reading.content.notes)

    # Files that define nothing do not create a snapshot, but they can change an existing one.
    is_written = earlier_id is not None or describes_cluster(reading.content)
    if is_written:
        valid_from = options.valid_from
        if options.from_capture:
            start = _start_at_capture(context)
            valid_from = start.time
            notes.append(start.note)
        _write(context, reading, valid_from)

    is_altered = old and reading.inspection.changed_content
    return replace(
        IngestSummary.of(snapshot_id, sources, reading.content),
        replaced={table: reading.inspection.replaced.get(table, 0) for table in CONTENT},
        written=is_written,
        changes=reading.content.changes,
        rebuilt=reading.is_rebuilt,
        stale=derived_snapshots(lake, snapshot_id) if is_altered else (),
        notes=(*notes, *replacement_notes(lake, snapshot_id)),
    )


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
        is_derived = self.base == base.snapshot_id
        return is_derived and has_base_changed(self.loaded_at, self.base_loaded_at, base.loaded_at)


@dataclass(frozen=True, slots=True)
class _Ingest:
    """The inputs of one ingest.

    Attributes:
        old: the snapshot that has this ID already.
        base: the snapshot of --base.
    """

    lake: Lake
    sources: Sources
    snapshot_id: str
    old: _StoredSnapshot | None
    base: _StoredSnapshot | None
    options: IngestSettings
    on_progress: OnProgress
    digests: "FileDigests"


class _Reading(NamedTuple):
    """A snapshot's new content, and how it differs from the stored one.

    Attributes:
        is_rebuilt: its base has changed, so it is created from that again.
    """

    content: SnapshotContent
    inspection: Inspection
    is_rebuilt: bool = False


def _read_and_inspect(context: _Ingest, earlier_id: str | None) -> _Reading:
    """Parse the files on top of the snapshot `earlier_id`, and compare with what is stored.

    If an existing snapshot is ingested again with --base, it is rebuilt from that base if the base
    has changed. Otherwise files that give other content are merged into the snapshot itself.
    """
    old = context.old
    reading = _read_on_top_of(context, earlier_id)
    # The snapshot is new, or the files were merged into it already.
    if old is None or earlier_id == context.snapshot_id:
        return reading
    # The files give what is stored. If the base has changed meanwhile, the snapshot still counts as
    # rebuilt, so that its row records the base's new version.
    if not reading.inspection.changed_content:
        is_behind = context.base is not None and old.is_behind(context.base)
        return reading._replace(is_rebuilt=is_behind)
    if _is_to_be_rebuilt(context, old, context.base):
        return reading._replace(is_rebuilt=True)
    # These are not the files that created it from its base, so merge them into it.
    return _read_on_top_of(context, context.snapshot_id)


def _read_on_top_of(context: _Ingest, earlier_id: str | None) -> _Reading:
    """Apply the files to the snapshot `earlier_id`, if any, without writing anything."""
    lake = context.lake
    sources = context.sources
    snapshot_id = context.snapshot_id
    is_merge = earlier_id == snapshot_id
    earlier = None if earlier_id is None else snapshot_tables(lake, earlier_id, merging=is_merge)
    merged_into = earlier if is_merge else None

    read = partial(
        read_snapshot,
        snapshot_id=snapshot_id,
        base=earlier,
        merging=is_merge,
        on_progress=context.on_progress,
    )
    # A merge skips the queue managers whose files have not changed since the last ingest.
    content = context.digests.read_changed(read, merged_into) if merged_into else read(sources)
    # Valid MQ output without any rows is reported as skipped, and is then not an error.
    content = with_empty_captures(content, sources)
    require_usable(content, sources, earlier_id, strict=context.options.strict)

    # A merge keeps the stored rejects of the queue managers that it has no new files for.
    rejects = content.rejects
    if merged_into:
        remaining = remaining_rejects(lake, snapshot_id, context.sources, content, merged_into)
        rejects = remaining + rejects
    tables = {**content.tables, INGEST_REJECTS.name: reject_rows(snapshot_id, rejects)}
    return _Reading(content, inspect_tables(lake, snapshot_id, tables, merged_into))


def inspect_tables(
    lake: Lake, snapshot_id: str, tables: Tables, stored: Tables | None = None
) -> Inspection:
    """Set the `snapshot_id` in some tables, and compare them with that snapshot's rows.

    `stored` has those rows, if they were read already.
    """
    named = {}
    for table, rows in tables.items():
        # A table that is created on demand is left out while it is neither needed nor in the lake.
        if rows.num_rows or table not in ON_DEMAND or lake.exists(table):
            named[table] = with_snapshot_id(rows, snapshot_id)
    return inspect_parsed(lake, snapshot_id, named, stored or {})


def _write(context: _Ingest, reading: _Reading, valid_from: datetime | None) -> None:
    head = _new_snapshot_row(context, reading, valid_from)
    context.on_progress("writing", 0, 1)
    # An existing snapshot gets new times only if its content has changed and routing has not used
    # it, or if the same files now come with a stated zone.
    lake, snapshot_id = context.lake, context.snapshot_id
    is_changed = bool(reading.inspection.changed_content)
    # A script that is merged into a snapshot takes over its start.
    options = (
        replace(context.options, valid_from=head.valid_from) if context.old else context.options
    )
    find_times = partial(
        options.fact_times, context.sources, reading.content.tables, head.valid_from
    )

    if context.old and is_changed and not first_used(lake, frozenset([snapshot_id])):
        restore_repeats_of(lake, snapshot_id)
    # Repeating an ingest must not restate the day before it, unless it supplies the zone.
    if context.old is None or (is_changed and not first_used(lake, frozenset([snapshot_id]))):
        find_times().write(lake, snapshot_id)
    elif context.options.zone and not is_changed:
        find_times().correct(lake, snapshot_id)
    commit_snapshots(context.lake, reading.inspection, snapshot_frame(context.lake, head))
    # `commit_snapshots` does not rewrite a head if only its `base_loaded_at` has changed.
    if context.old is not None:
        renew_base(context.lake, head)
    context.digests.record(reading.content)
    context.on_progress("writing", 1, 1)


def _start_at_capture(context: _Ingest) -> Start:
    """Return the snapshot's start, which is when its files were captured.

    An existing snapshot keeps an earlier start, so a retry or an added file never delays it.
    """
    other_starts = starts_from(context.lake, context.sources, context.snapshot_id)
    base_start = context.base.valid_from if context.base else None
    start = usable_start(
        files_time(context.sources, context.options.zone), other_starts, base_start
    )
    if context.old and context.old.valid_from < start.time:
        return Start(context.old.valid_from, "as before")
    return start


def starts_from(lake: Lake, sources: Sources, snapshot_id: str) -> dict[str, datetime]:
    """Return the starts of the other valid captures that were ingested from the same paths."""
    of_repeats = {
        repeat.name: repeat.start
        for repeat in read_repeats(lake)
        if repeat.source == sources.named and repeat.name != snapshot_id
    }
    return of_repeats | {
        row[c.SNAPSHOT_ID]: row[c.VALID_FROM]
        for row in lake.in_memory(SNAPSHOTS.name, c.SOURCE, [sources.named]).to_pylist()
        if row[c.SNAPSHOT_ID] != snapshot_id and row[c.STATUS] == SnapshotStatus.VALID
    }


def replacement_notes(lake: Lake, snapshot_id: str) -> list[str]:
    """Return a note for the user if a snapshot replaces others with the same `valid_from`."""
    replaced = snapshot_catalog(lake, or_empty=True).replaced_by(snapshot_id)
    if not replaced:
        return []
    return [f"this snapshot replaces {first_names(replaced)}, because it has the same start"]


def snapshot_tables(lake: Lake, snapshot_id: str, *, merging: bool = False) -> dict[str, pa.Table]:
    """Read all tables of a snapshot into memory, as the base of `read_snapshot`.

    A change can name a queue-sharing group's object on any member, so each member gets all of the
    group's objects. With `merging`, the rows are instead returned exactly as they are stored.
    """
    tables = lake.tables_of(snapshot_id, CONTENT)
    return tables if merging else with_group_objects(tables)


def with_empty_captures(content: SnapshotContent, sources: Sources) -> SnapshotContent:
    """Mark the files as skipped if they are valid MQ output, but yield no rows.

    `require_usable` then accepts them, instead of failing because nothing can be used.
    """
    # `qmgrs` has the queue managers that the files belong to, so it is empty for unknown content.
    if content.used or content.rejects or content.passed or not content.qmgrs:
        return content
    skip = PassedOver(sources.named, "it contains nothing that affects routing")
    return replace(content, passed=[skip])


def require_usable(
    content: SnapshotContent, sources: Sources, earlier_id: str | None, *, strict: bool
) -> None:
    """Raise if ingested files have nothing usable, or if `strict` and a record was rejected."""
    rejects = [f"{reject.file}:{reject.line}: {reject.reason}" for reject in content.rejects]
    examples = "; ".join(rejects[:_REJECTS_IN_ERROR]) or "no MQ objects found"
    # A DELETE alone gives no row, but it is a valid change to an existing snapshot.
    is_usable = content.used if earlier_id is not None else describes_cluster(content)
    # Line 0 means that a whole file was recognized and skipped, which is not an error.
    has_skipped_file = any(not skip.line for skip in content.passed)
    if not (is_usable or has_skipped_file):
        raise IngestError(
            f"nothing in {sources.count} file(s) can be used ({examples}). Provide MQSC scripts, "
            "dmpmqcfg dumps or output of DISPLAY commands"
        )
    if strict and rejects:
        raise IngestError(
            f"{len(rejects)} record(s) were rejected ({examples}); nothing was written. "
            "Correct them, or ingest without --strict."
        )


def describes_cluster(content: SnapshotContent) -> bool:
    """Return whether parsed files have enough content to make a snapshot of.

    Commands such as REFRESH CLUSTER, and records of failed DISPLAYs, are not enough by themselves.
    """
    return any(without_keys(content.given, (ACTIONS.name, VIEWS.name)).values())


def _new_snapshot_row(
    context: _Ingest, reading: _Reading, valid_from: datetime | None
) -> SnapshotRow:
    """Build an ingested snapshot's row for `snapshots`; changed content makes it VALID again."""
    old = context.old
    base_id = context.options.base
    head = SnapshotRow(
        context.snapshot_id,
        valid_from or (old.valid_from if old else datetime.now(UTC)),
        context.sources.named,
        base=None if base_id == context.snapshot_id else base_id,
        base_loaded_at=context.base.loaded_at if context.base else None,
    )
    if old is None:
        return head

    # Unless it is created again, it still derives from the version of its base that it had.
    if not reading.is_rebuilt:
        head = replace(head, base_loaded_at=old.base_loaded_at)
    if reading.inspection.changed_content or old.being_written:
        # The new content has to pass the gates again, whatever they said of the old.
        paths = [*old.source.split(_BETWEEN_SOURCES), *head.source.split(_BETWEEN_SOURCES)]
        source = _BETWEEN_SOURCES.join(dict.fromkeys(filter(None, paths)))
        return replace(head, source=source, base=old.base or head.base)
    return replace(head, source=old.source, status=old.status, base=old.base)


def _find_snapshot(lake: Lake, snapshot_id: str) -> _StoredSnapshot | None:
    """Return a snapshot's row; None if it is missing or half dropped."""
    for row in lake.in_memory(SNAPSHOTS.name, c.SNAPSHOT_ID, [snapshot_id]).to_pylist():
        if row[c.SOURCE] != DROPPED:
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
    """Return the row of the `--base` snapshot; raise if it is missing or half written.

    `old` is the existing snapshot that is being ingested into. If it is named as its own base, it
    is returned without that check.
    """
    if old is not None and old.snapshot_id == base:
        return old
    return _find_snapshot(lake, snapshot_catalog(lake).whole(base).snapshot_id)


def _is_to_be_rebuilt(context: _Ingest, old: _StoredSnapshot, base: _StoredSnapshot | None) -> bool:
    """Return whether an existing snapshot has to be created again from its changed base.

    Raises:
        LakeStateError: it has another base, or the base has changed and it also has other files.
    """
    if base is None:
        return False
    subject = f"snapshot '{old.snapshot_id}' in {context.lake.root}"
    if old.base != base.snapshot_id:
        origin = f"from '{old.base}'" if old.base else "without a base"
        raise LakeStateError(
            f"{subject} already exists and was created {origin}, so it cannot have --base "
            f"'{base.snapshot_id}'; nothing was written. Use a new --snapshot name, or omit "
            "--base to merge the files into it."
        )
    if not old.is_behind(base):
        return False
    # It can be rebuilt only from all of its files. Standard input (`text`) may differ each time.
    if old.source != context.sources.named or context.sources.text is not None:
        raise LakeStateError(
            f"cannot add files to {subject}, because its --base '{base.snapshot_id}' has changed "
            "since it was created; nothing was written. Ingest all of its files again "
            f"({old.source}), or use a new --snapshot name."
        )
    return True


class _HashedFile(NamedTuple):
    """A file's position among the files of an ingest, and the digest of its bytes."""

    position: int
    digest: str


class FileDigests:
    """Digests of an ingest's files, to skip the queue managers whose files have not changed.

    Small inputs have none, and are always read in full.
    """

    def __init__(self, lake: Lake, snapshot_id: str, sources: Sources) -> None:
        """Hash the files. Do this before reading them, in case one changes meanwhile."""
        self._lake = lake
        self._snapshot_id = snapshot_id
        self._sources = sources
        self._files: dict[str, _HashedFile] = {}
        # Only an input that is large enough for worker processes is worth the hashing.
        if not sources.needs_workers:
            return
        for position, path in enumerate(sources.files):
            with suppress(OSError), path.open("rb") as file:  # Reading reports the error.
                digest = hashlib.file_digest(file, "sha256").hexdigest()
                self._files[source_name(path)] = _HashedFile(position, digest)

    def read_changed(
        self, read: Callable[[Sources], SnapshotContent], stored: Tables
    ) -> SnapshotContent:
        """Merge the files into a stored snapshot, and skip queue managers with unchanged files.

        `read` parses some files on top of the `stored` tables. If the changed files turn out to
        affect other queue managers, or to need their files, everything is read after all.
        """
        unchanged = self._unchanged_qmgrs()
        if not unchanged:
            return read(self._sources)

        skipped = {file for qmgr_files in unchanged.values() for file in qmgr_files.files}
        changed = tuple(path for path in self._sources.files if source_name(path) not in skipped)
        with suppress(IngestError):  # A file may need the others to name its queue manager.
            content = read(replace(self._sources, files=changed))
            # `is_separable` means that no file affects how another queue manager's files are read.
            # The neighbours are the cluster receivers and cluster topics. The skipped files can
            # refer to those, so they must be the same as before.
            is_independent = content.is_separable and content.qmgrs.isdisjoint(unchanged)
            if is_independent and Neighbours.of(content.tables, ()) == Neighbours.of(stored, ()):
                return _with_skipped_qmgrs(content, unchanged)
        return read(self._sources)

    def record(self, content: SnapshotContent) -> None:
        """Store a hash of each queue manager's files, so the next ingest can skip unchanged ones.

        Call it after the snapshot is written.
        """
        # `repeatable` has the queue managers whose files would change nothing if they were merged
        # again. Only those get a digest.
        if not self._files:
            return
        context = self._context_text()
        rows = [
            {
                c.SNAPSHOT_ID: self._snapshot_id,
                c.QMGR: qmgr,
                "digest": self._digest(qmgr_files.files, context),
                "files": qmgr_files.files,
                "row_counts": list(qmgr_files.given.items()),
            }
            for qmgr, qmgr_files in content.repeatable.items()
        ]
        table = as_table(INGESTED_FILES.name, rows)
        self._lake.replace(INGESTED_FILES.name, table, c.SNAPSHOT_ID, [self._snapshot_id])

    def _unchanged_qmgrs(self) -> Mapping[str, QmgrFiles]:
        rows = self._snapshot_rows(INGESTED_FILES.name)
        context = self._context_text()
        return {
            row[c.QMGR]: QmgrFiles(row["files"], dict(row["row_counts"]))
            for row in rows
            if row["digest"] and row["digest"] == self._digest(row["files"], context)
        }

    def _context_text(self) -> str:
        """Return, as text, everything besides the files that the result of an ingest depends on.

        It is hashed together with the files. So after a change of the release, the options or the
        stored snapshot, no digest matches, and all files are read again.
        """
        heads = self._snapshot_rows(SNAPSHOTS.name)
        head_states = [(str(head[c.LOADED_AT]), head[c.BEING_WRITTEN]) for head in heads]
        sources = self._sources
        # The entries of a project file give settings to the files whose paths they match, so a file
        # that is only renamed can be read differently.
        projects = [(project, sources.files) for project in sources.projects if project.entries]
        return repr((__version__, sources.observer, sources.encoding, head_states, *projects))

    def _digest(self, names: Sequence[str], context: str) -> str:
        """Hash a queue manager's input files with the ingest options; '' if a file has no hash."""
        if not self._files.keys() >= set(names):  # Members of an archive have none.
            return ""
        files_in_order = sorted(self._files[name] for name in names)
        digests = [file.digest for file in files_in_order]
        return hashlib.sha256(repr((context, digests)).encode()).hexdigest()

    def _snapshot_rows(self, table: str) -> list[Row]:
        return list(self._lake.in_memory(table, c.SNAPSHOT_ID, [self._snapshot_id]).to_pylist())


def _with_skipped_qmgrs(
    content: SnapshotContent, skipped: Mapping[str, QmgrFiles]
) -> SnapshotContent:
    row_counts = Counter(content.given)
    for qmgr_files in skipped.values():
        row_counts += Counter(qmgr_files.given)
    return replace(
        content,
        given=reported_counts(row_counts),
        used=True,
        qmgrs=content.qmgrs.union(skipped),
        repeatable={**content.repeatable, **skipped},
    )
