"""Files that MQ's tools wrote, into the topology tables of one snapshot.

Source: CONTRACT, "What MQ's texts become", 1, 8 and 9.
"""

from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import Any, Final

import pyarrow as pa

from clwl_spark.delta.lake import Lake
from clwl_spark.errors import IngestError, LakeStateError, first_names
from clwl_spark.logs import OnProgress, ignore_progress
from clwl_spark.mq.read.records import UNKNOWN_ATTRIBUTE, PassedOver, Reject
from clwl_spark.mq.read.uniform import parse_members
from clwl_spark.mq.vocabulary import SnapshotStatus
from clwl_spark.pipeline.snapshots.earlier_release import as_repeat
from clwl_spark.pipeline.snapshots.listing import is_stale
from clwl_spark.pipeline.snapshots.unchanged_files import FileDigests
from clwl_spark.pipeline.snapshots.write import DROPPED, Snapshot, commit, renew_base, snapshot_row
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.for_everybody import RepositoryConflict
from clwl_spark.snapshots.in_memory import ON_DEMAND, SnapshotContent, read_snapshot
from clwl_spark.snapshots.input_files import Sources, definitions_in
from clwl_spark.snapshots.inspection import CONTENT, Inspection, inspect_parsed
from clwl_spark.snapshots.rejects import reject_rows, standing_rejects
from clwl_spark.tables import ACTIONS, INGEST_REJECTS, SNAPSHOT_REPLACEMENTS, SNAPSHOTS, VIEWS
from clwl_spark.tables import columns as c

STEM: Final = "{stem}"
"""Observer that stands for each file's name without its suffix: QM1 for scripts/QM1.mqsc."""

_SHOWN_REJECTS: Final = 3
_BETWEEN_SOURCES: Final = "; "


@dataclass(frozen=True, slots=True)
class IngestOptions:
    """How files are read.

    Attributes:
        valid_from: in force from then on; None = now for a new snapshot, as it was for one that
            is there.
        observer: the queue manager of texts that name none; `{stem}` and `{folder}` stand for
            parts of the file's path.
        base: the snapshot that the files are a change to; None = they are the whole, or are
            merged into the snapshot that is there.
        encoding: the texts' character set; None = seen by their bytes.
        strict: refuse all if any piece cannot be used.
        members: members of a uniform cluster, each as `QM3` or `QM3=host(1414)`.
    """

    valid_from: datetime | None = None
    observer: str | None = None
    base: str | None = None
    encoding: str | None = None
    strict: bool = False
    members: Sequence[str] = ()


@dataclass(frozen=True, slots=True)
class IngestSummary:
    """What one ingest did.

    Attributes:
        snapshot_id: the snapshot.
        files: files read.
        rows: rows that the files gave or changed, by table.
        replaced: rows that the snapshot had with other values, by table.
        rejects: the pieces that could not be used.
        passed: the files of which nothing was taken, the commands that are not carried out, and
            unknown attributes.
        written: false where there was nothing to make the snapshot of.
        changes: rows added, changed and removed, by table, against the base or what the snapshot
            had; empty where there was neither.
        rebuilt: the base has changed, so the snapshot was made of it anew.
        stale: the snapshots that were made of this one as it was before.
        for_everybody: everybody's rows that come of what full repositories show, by table.
        disagreements: what full repositories show differently.
        notes: how the files were applied, and what was assumed.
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

    def to_json(self) -> dict[str, Any]:
        """The document of `clwl ingest --json`."""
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
        }


def ingest(
    lake: Lake,
    paths: Sequence[Path],
    snapshot_id: str,
    options: IngestOptions = IngestOptions(),
    on_progress: OnProgress | None = None,
) -> IngestSummary:
    """Read files and folders into a snapshot; what it has already is merged with them.

    A row that the files tell anew is replaced, or where they tell it in part changed in what they
    tell; of two states of which MQ tells when they were altered, the newer one stays.

    Args:
        lake: where to.
        paths: files, folders that are read with their subfolders, less hidden files, and `-` for
            standard input.
        snapshot_id: the snapshot, which may be there.
        options: how they are read.
        on_progress: told (stage, done, total) as work goes on.

    Raises:
        IngestError: no file, nothing that can be used, a text of which the queue manager is not
            known, or `strict` and a reject; the lake is as it was.
        InputError: there is no snapshot `base`, or it is half written.
        LakeStateError: routing has used the snapshot, and it would change; it is not made of
            `base`; or `base` has changed, and the snapshot is made of other files, too.
    """
    sources = definitions_in(paths, options.observer, options.encoding)
    sources = replace(sources, members=parse_members(options.members))
    if lake.in_catalog:  # which may refuse to make tables: better now than when all is read
        lake.create([SNAPSHOTS])
    old = _known(lake, snapshot_id)
    base = None if options.base is None else _base(lake, options.base, old)
    work = _IngestContext(
        lake,
        sources,
        snapshot_id,
        options.strict,
        on_progress or ignore_progress,
        FileDigests(lake, snapshot_id, sources),
    )
    earlier = options.base or (snapshot_id if old else None)
    outcome, inspection, rebuilt = _inspected(work, earlier, old, base)
    if old and (repeat := as_repeat(lake, snapshot_id, inspection)):
        note = (
            f"snapshot '{snapshot_id}' was left unchanged, because routing has used it. To get the "
            "attributes that earlier releases did not store, ingest the files as a new snapshot"
        )
        outcome, inspection = replace(outcome, notes=(*outcome.notes, note), repeatable={}), repeat
    written = earlier is not None or _gives_state(outcome)
    if written:
        changed = bool(inspection.changed_content)
        head = _head((old, base), work, options, changed=changed, rebuilt=rebuilt)
        work.on_progress("writing", 0, 1)
        commit(lake, inspection, snapshot_row(lake, head))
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
        stale=_derived_snapshots(lake, snapshot_id) if inspection.changed_content and old else (),
        for_everybody=outcome.shown,
        disagreements=outcome.disagreements,
        notes=(*outcome.notes, *_replacement_notes(lake, snapshot_id)),
    )


def _replacement_notes(lake: Lake, snapshot_id: str) -> list[str]:
    if not lake.exists(SNAPSHOT_REPLACEMENTS.name):
        return []
    if not (replaced := snapshot_catalog(lake).replaced_by(snapshot_id)):
        return []
    return [f"this snapshot replaces {first_names(replaced)}, because it has the same start"]


def _inspected(
    work: "_IngestContext",
    earlier: str | None,
    old: "_KnownSnapshot | None",
    base: "_KnownSnapshot | None",
) -> tuple[SnapshotContent, Inspection, bool]:
    """What the files make of the earlier snapshot, and whether it is made of its base anew."""
    outcome, inspection = work.inspected(earlier)
    if old is None or earlier == work.snapshot_id:
        return outcome, inspection, False
    if not inspection.changed_content:
        return outcome, inspection, base is not None and old.is_behind(base)
    if _is_to_be_rebuilt(work, old, base):
        return outcome, inspection, True
    # Other files than those that made it of its base: they are merged into it.
    return *work.inspected(work.snapshot_id), False


@dataclass(frozen=True, slots=True)
class _KnownSnapshot:
    """A snapshot that is there."""

    snapshot_id: str
    valid_from: datetime
    source: str
    status: str
    base: str | None
    being_written: bool
    loaded_at: datetime | None
    base_loaded_at: datetime | None

    def is_behind(self, base: "_KnownSnapshot") -> bool:
        """Whether it was made of a snapshot that has changed since."""
        is_of_it = self.base == base.snapshot_id
        return is_of_it and is_stale(self.loaded_at, self.base_loaded_at, base.loaded_at)


@dataclass(frozen=True, slots=True)
class _IngestContext:
    """What an ingest works with."""

    lake: Lake
    sources: Sources
    snapshot_id: str
    strict: bool
    on_progress: OnProgress
    digests: FileDigests

    def inspected(self, earlier_id: str | None) -> tuple[SnapshotContent, Inspection]:
        """What the files make of a snapshot's rows, checked and compared with the lake's."""
        merging = earlier_id == self.snapshot_id
        base = None if earlier_id is None else snapshot_tables(self.lake, earlier_id)
        read = partial(
            read_snapshot,
            snapshot_id=self.snapshot_id,
            base=base,
            merging=merging,
            on_progress=self.on_progress,
        )
        outcome = self.digests.read_changed(read, base) if merging and base else read(self.sources)
        outcome = _with_empty_captures(outcome, self.sources)
        _refuse_unusable(outcome, self.sources, earlier_id, strict=self.strict)
        rejects = outcome.rejects
        if merging and base:
            rejects = (
                standing_rejects(self.lake, self.snapshot_id, self.sources, outcome, base) + rejects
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


def snapshot_tables(lake: Lake, snapshot_id: str) -> dict[str, pa.Table]:
    """Read all tables of a snapshot into memory, for example as the base of `read_snapshot`."""
    return {x: lake.in_memory(x, c.SNAPSHOT_ID, [snapshot_id]) for x in CONTENT}


def _with_empty_captures(outcome: SnapshotContent, sources: Sources) -> SnapshotContent:
    """Add a note if the files are valid output of a queue manager, but none gives a row."""
    if outcome.used or outcome.rejects or outcome.passed or not outcome.qmgrs:
        return outcome
    return replace(
        outcome, passed=[PassedOver(sources.named, "it contains nothing that affects routing")]
    )


def _refuse_unusable(
    outcome: SnapshotContent, sources: Sources, earlier_id: str | None, *, strict: bool
) -> None:
    rejects = [f"{x.file}:{x.line}: {x.reason}" for x in outcome.rejects]
    shown = "; ".join(rejects[:_SHOWN_REJECTS]) or "no MQ objects found"
    # A DELETE alone gives no row, but where there are rows it can be all that is to be said.
    used = outcome.used if earlier_id is not None else _gives_state(outcome)
    if not used and not any(not x.line for x in outcome.passed):
        raise IngestError(
            f"nothing in {sources.count} file(s) can be used ({shown}). Provide MQSC scripts, "
            "dmpmqcfg dumps or output of DISPLAY commands"
        )
    if strict and rejects:
        raise IngestError(
            f"{len(rejects)} record(s) were rejected ({shown}); nothing was written. "
            "Correct them, or ingest without --strict."
        )


def _gives_state(outcome: SnapshotContent) -> bool:
    """Whether texts say anything of a cluster; an action or a refused DISPLAY does not."""
    return any(n for name, n in outcome.given.items() if name not in (ACTIONS.name, VIEWS.name))


def _head(
    known: tuple[_KnownSnapshot | None, _KnownSnapshot | None],
    work: _IngestContext,
    options: IngestOptions,
    *,
    changed: bool,
    rebuilt: bool,
) -> Snapshot:
    """The snapshot's row; known are the one that is there, and the base."""
    old, base_head = known
    snapshot_id, sources = work.snapshot_id, work.sources
    loaded = base_head.loaded_at if base_head else None
    valid = SnapshotStatus.VALID.value
    start = options.valid_from or (old.valid_from if old else datetime.now(UTC))
    base = options.base if options.base != snapshot_id else None
    if old is None:
        return Snapshot(snapshot_id, start, sources.named, valid, base, loaded)
    then = loaded if rebuilt else old.base_loaded_at
    if changed or old.being_written:
        # Whatever a gate said of the old content: the new has to pass the gates anew.
        source = _joined(old.source, sources.named)
        return Snapshot(snapshot_id, start, source, valid, old.base or base, then)
    return Snapshot(snapshot_id, start, old.source, old.status, old.base, then)


def _known(lake: Lake, snapshot_id: str) -> _KnownSnapshot | None:
    """The snapshot's row, if it is there and not half dropped."""
    rows = lake.in_memory(SNAPSHOTS.name, c.SNAPSHOT_ID, [snapshot_id]).to_pylist()
    for row in (x for x in rows if x[c.SOURCE] != DROPPED):
        return _KnownSnapshot(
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


def _base(lake: Lake, base: str, old: _KnownSnapshot | None) -> _KnownSnapshot | None:
    """The row of a base, which is whole; unless it is the snapshot that is there itself."""
    if old is not None and old.snapshot_id == base:
        return old
    return _known(lake, snapshot_catalog(lake).whole(base).snapshot_id)


def _is_to_be_rebuilt(
    work: _IngestContext, old: _KnownSnapshot, base: _KnownSnapshot | None
) -> bool:
    """Whether a snapshot that is there has to be made of its base anew.

    Raises:
        LakeStateError: it is not made of that base, or its base has changed and it is made of
            other files, too.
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


def _derived_snapshots(lake: Lake, snapshot_id: str) -> tuple[str, ...]:
    """The snapshots that were made of one."""
    heads = lake.in_memory(SNAPSHOTS.name).to_pylist()
    return tuple(sorted(x[c.SNAPSHOT_ID] for x in heads if x[c.BASE] == snapshot_id))


def _joined(before: str, added: str) -> str:
    """Where a snapshot comes from after a merge, each source once."""
    parts = [*before.split(_BETWEEN_SOURCES), *added.split(_BETWEEN_SOURCES)]
    return _BETWEEN_SOURCES.join(dict.fromkeys(part for part in parts if part))
