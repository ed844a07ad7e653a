"""Skip the queue managers whose files have not changed since the snapshot's last ingest."""

import hashlib
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Any

from clwl_spark.delta.lake import Lake
from clwl_spark.errors import IngestError
from clwl_spark.snapshots.in_memory import OwnFiles, SnapshotContent, Tables, as_table, reported
from clwl_spark.snapshots.input_files import Sources
from clwl_spark.snapshots.qmgr_update import Neighbours
from clwl_spark.tables import INGESTED_FILES, SNAPSHOTS
from clwl_spark.tables import columns as c
from clwl_spark.version import __version__


class FileDigests:
    """The digests of an ingest's files. Small inputs have none, and are always read in full."""

    def __init__(self, lake: Lake, snapshot_id: str, sources: Sources) -> None:
        """Hash the files. Do this before reading them, in case one changes meanwhile."""
        self._lake, self._snapshot_id, self._sources = lake, snapshot_id, sources
        self._files: dict[str, tuple[int, str]] = {}
        for at, path in enumerate(sources.files if sources.are_many else ()):
            with suppress(OSError), path.open("rb") as file:  # Reading reports the error.
                self._files[str(path)] = at, hashlib.file_digest(file, "sha256").hexdigest()

    def read_changed(
        self, read: Callable[[Sources], SnapshotContent], stored: Tables
    ) -> SnapshotContent:
        """Return the result of merging all files into `stored`, reading as few as possible."""
        if unchanged := self._unchanged():
            skipped = {file for x in unchanged.values() for file in x.files}
            rest = tuple(x for x in self._sources.files if str(x) not in skipped)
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
                        given=reported(given),
                        used=True,
                        qmgrs=content.qmgrs.union(unchanged),
                        repeatable={**content.repeatable, **unchanged},
                    )
        return read(self._sources)

    def record(self, content: SnapshotContent) -> None:
        """Store the digests, after the snapshot is written. Any later change invalidates them."""
        if not self._files or self._unchanged() == content.repeatable:
            return
        state = self._state()
        rows = (
            {c.SNAPSHOT_ID: self._snapshot_id, c.QMGR: qmgr, "digest": self._digest(x.files, state)}
            | {"files": x.files, "row_counts": [*x.given.items()]}
            for qmgr, x in content.repeatable.items()
        )
        self._lake.create([INGESTED_FILES])
        table = as_table(INGESTED_FILES.name, rows)
        self._lake.replace(INGESTED_FILES.name, table, c.SNAPSHOT_ID, [self._snapshot_id])

    def _unchanged(self) -> Mapping[str, OwnFiles]:
        rows = self._rows(INGESTED_FILES.name) if self._files else []
        state = self._state() if rows else ""
        return {
            x[c.QMGR]: OwnFiles(x["files"], dict(x["row_counts"]))
            for x in rows
            if x["digest"] and x["digest"] == self._digest(x["files"], state)
        }

    def _state(self) -> str:
        """Describe everything other than the files that the result depends on."""
        heads = [(str(x[c.LOADED_AT]), x[c.BEING_WRITTEN]) for x in self._rows(SNAPSHOTS.name)]
        sources = self._sources
        # Entries match by path, so a file that is only renamed can be read differently.
        projects = [(x, sources.files) for x in sources.projects if x.entries]
        return repr((__version__, sources.observer, sources.encoding, heads, *projects))

    def _digest(self, files: Sequence[str], state: str) -> str:
        if not all(x in self._files for x in files):  # Also for the members of an archive.
            return ""
        in_order = [digest for _, digest in sorted(self._files[x] for x in files)]
        return hashlib.sha256(repr((state, in_order)).encode()).hexdigest()

    def _rows(self, table: str) -> list[dict[str, Any]]:
        return [*self._lake.in_memory(table, c.SNAPSHOT_ID, [self._snapshot_id]).to_pylist()]
