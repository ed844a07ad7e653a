"""Read two versions of a folder, and find the commands in which they differ."""

import re
from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from difflib import get_close_matches
from functools import partial
from operator import call
from pathlib import Path, PurePath
from typing import Final

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.checks.findings import Finding
from clwl_spark.checks.review.statements import (
    UNNAMED,
    Key,
    Statement,
    is_mqsc_file,
    rejected_line,
    statements_in,
    unreadable,
)
from clwl_spark.logs import ignore_progress
from clwl_spark.mq.read.pasted import MQ_SYNTAX
from clwl_spark.mq.read.records import Reject, TextState
from clwl_spark.mq.read.texts import FileReading, observer_of, read_states
from clwl_spark.paths.changes.repository_updates import tables_with_views, with_current_views
from clwl_spark.snapshots.in_memory import Tables, read_snapshot
from clwl_spark.snapshots.input_files import Sources, read_with_notes
from clwl_spark.snapshots.own_display import TABLES_DISPLAYED
from clwl_spark.snapshots.qmgr_update import Neighbours
from clwl_spark.snapshots.row_owners import EVERYBODY, owners_of
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.spark.processes import map_in_processes
from clwl_spark.tables import columns as c

_DOCUMENTATION: Final = (".md", ".markdown", ".rst", ".adoc", ".html")
_OF_MQ: Final = re.compile(rf"\b(?:{MQ_SYNTAX.statement}|AMQ\d{{4}})")
_SIMILAR: Final = 0.8


@dataclass
class Version:
    """The files on one side of a change.

    Attributes:
        root: the file or folder, as the report names it.
        snapshot_id: the name of its snapshot.
        texts: the content of each file that has to do with MQ.
        skipped: the other files, such as a README, each with a hash of its content.
        parsed: each file's reading, by its content and its observer.
        readings: the files, after each has been given its queue managers.
        tables: the snapshot.
        rejects: the records that could not be used.
        notes: what was inferred about the files.
    """

    root: Path
    snapshot_id: str
    texts: dict[str, str] = field(default_factory=dict)
    skipped: dict[str, int] = field(default_factory=dict)
    parsed: dict[tuple[str, str | None], FileReading] = field(default_factory=dict)
    readings: Sequence[FileReading] = ()
    tables: Tables = field(default_factory=dict)
    rejects: Sequence[Reject] = ()
    notes: Sequence[str] = ()

    def read(self, sources: Sources, actual: Path, earlier: "Version | None" = None) -> None:
        """Read the files, which are under `actual`. Work done for `earlier` is not repeated."""
        parsed = earlier.parsed if earlier else _parsed_on_all_cores(sources)
        named = {x.upper(): x for x in earlier.states()} if earlier else {}

        def shown(path: str) -> str:
            return (
                path
                if actual == self.root
                else str(Path(path.replace(str(actual), str(self.root), 1)))
            )

        def parse(text: str, path: str, observer: str | None) -> FileReading:
            name, key = shown(path), (text, observer_of(observer, path))
            known = parsed.get(key)
            is_reusable = known and not (known.error or known.ini)
            reading = (
                _moved(known, name) if known and is_reusable else read_states(text, name, key[1])
            )
            if path != str(actual) and is_foreign(text, reading):
                self.skipped[name] = hash(text)
                return FileReading(name, (), ())
            # The change may remove the very channel that showed whose file QM1.mqsc is.
            if reading.error and (qmgr := named.get(PurePath(name).stem.upper())):
                self.texts[name] = text
                return read_states(text, name, qmgr)
            self.texts[name], self.parsed[key] = text, reading
            return reading

        self.readings, self.notes = read_with_notes(replace(sources, parse=parse), ignore_progress)
        kept = self._unchanged_qmgrs(earlier) if earlier else set()
        base = _rows_of(earlier.tables, kept) if earlier and kept else None
        rest = [
            replace(x, states=tuple(y for y in x.states if y.qmgr not in kept))
            for x in self.readings
        ]
        content = read_snapshot(rest, self.snapshot_id, base, merging=True)
        unopened = (Reject(shown(x.file), 0, "", f"it is {x.why}") for x in sources.passed)
        self.tables, self.rejects = content.tables, [*content.rejects, *unopened]

    def _unchanged_qmgrs(self, earlier: "Version") -> set[str]:
        """Return the queue managers whose rows must be the same as in the earlier version."""
        old, new = earlier.states(), self.states()
        same = _same_qmgrs(old, new)
        others = [[y for x in side if x not in same for y in side[x]] for side in (old, new)]
        # Cluster views, receivers and cluster topics also decide other queue managers' rows.
        observers = (earlier.tables[x][c.OBSERVER] for x in TABLES_DISPLAYED if earlier.tables)
        has_views = any(pc.any(pc.not_equal(x, EVERYBODY)).as_py() for x in observers)
        has_views |= any("CLUSQMGR" in y.attributes for x in others[1] for y in x.views)
        is_isolated = Neighbours.of({}, others[0]) == Neighbours.of({}, others[1])
        return same if is_isolated and not has_views else set()

    def states(self) -> dict[str, list[TextState]]:
        """Return what each file says, by queue manager."""
        found: dict[str, list[TextState]] = {}
        for state in (y for x in self.readings for y in x.states):
            found.setdefault(state.qmgr, []).append(state)
        return found

    def statements(self, other: "Version") -> list[Statement]:
        """Return the commands of the files that the other version does not have as they are."""
        qmgrs, theirs = self.qmgrs_by_file(), other.qmgrs_by_file()
        same = {(text, theirs.get(file)) for file, text in other.texts.items()}
        found: list[Statement] = []
        for file, text in self.texts.items():
            own = qmgrs.get(file, ())
            for x in () if (text, own) in same else statements_in(text, file)[0]:
                names = [x.qmgr if x.qmgr in own else ""]
                if x.qmgr == UNNAMED:
                    names = [*own] or ["" if x.is_stored else UNNAMED]
                found += (replace(x, qmgr=name) for name in names)
        return found

    def definitions(self, keys: Collection[Key]) -> dict[Key, Statement]:
        """Return the last DEFINE command of each of some objects."""
        qmgrs, by_file = {x[0] for x in keys}, self.qmgrs_by_file()
        found: dict[Key, Statement] = {}
        for file, text in self.texts.items():
            own = qmgrs.intersection(by_file.get(file, ()))
            for x in statements_in(text, file)[0] if own else ():
                named = (replace(x, qmgr=y) for y in own if x.qmgr in (y, UNNAMED))
                found |= {y.key: y for y in named if y.words[0] == "DEFINE" and y.key in keys}
        return found

    def qmgrs_by_file(self) -> dict[str, tuple[str, ...]]:
        """Return the queue managers that each file applies to."""
        found: dict[str, tuple[str, ...]] = {}
        for x in self.readings:
            found[x.source] = (*found.get(x.source, ()), *x.qmgrs)
        return found


def _parsed_on_all_cores(sources: Sources) -> dict[tuple[str, str | None], FileReading]:
    """Parse many files ahead, as `Version.parsed` holds them. Few files are not worth it."""
    if not sources.are_many:
        return {}
    files: list[tuple[str, str, str | None]] = []

    def collect(text: str, path: str, observer: str | None) -> FileReading:
        files.append((text, path, observer_of(observer, path)))
        return FileReading(path, (), ())

    read_with_notes(replace(sources, parse=collect), ignore_progress)
    # A function of this module would make every worker import Spark and the path engine.
    readings = map_in_processes(call, [partial(read_states, *x) for x in files])
    return {(x[0], x[2]): y for x, y in zip(files, readings, strict=True)}


def is_documentation(name: str) -> bool:
    """Return whether a file is prose, whose MQSC is only an example."""
    path = PurePath(name.lower())
    return path.suffix in _DOCUMENTATION or path.stem == "readme"


def is_foreign(text: str, reading: FileReading) -> bool:
    """Return whether a file in a folder has nothing to do with the queue managers' definitions."""
    if is_documentation(reading.source) or not text.strip():
        return True
    is_read = reading.states or reading.ini or reading.error
    return not (is_read or is_mqsc_file(reading.source) or _OF_MQ.search(text))


def _moved(reading: FileReading, name: str) -> FileReading:
    def renamed(rejects: Sequence[Reject]) -> list[Reject]:
        return [replace(x, file=name) for x in rejects]

    states = tuple(replace(x, source=name, rejects=renamed(x.rejects)) for x in reading.states)
    return replace(reading, source=name, states=states, rejects=tuple(renamed(reading.rejects)))


def _same_qmgrs(old: Mapping[str, list[TextState]], new: Mapping[str, list[TextState]]) -> set[str]:
    return {x for x in new if _contents(new[x]) == _contents(old.get(x, ()))}


def _contents(states: Sequence[TextState]) -> list[object]:
    return [(replace(x, source="", rejects=[]), [y.text for y in x.rejects]) for x in states]


def _rows_of(tables: Tables, qmgrs: set[str]) -> Mapping[str, pa.Table]:
    names = pa.array(sorted(qmgrs))
    return {x: rows.filter(pc.is_in(owners_of(rows), names)) for x, rows in tables.items()}


def with_views_of_files(before: Snapshot, after: Snapshot, versions: Sequence[Version]) -> Snapshot:
    """Apply `with_current_views` to the definitions as the files state them, without any view."""
    if not tables_with_views(after):
        return after
    sides = [
        {x: [replace(y, views=[]) for y in own] for x, own in side.states().items()}
        for side in versions
    ]
    same = _same_qmgrs(*sides)
    states = (tuple(y for x in side if x not in same for y in side[x]) for side in sides)
    old, new = (read_snapshot([FileReading("", x, ())]).tables for x in states)
    return with_current_views(before, after, (old, new))


def changed_statements(before: Version, after: Version) -> list[Statement]:
    """Return the commands that only one version has, the removed ones first."""
    old, new = before.statements(after), after.statements(before)
    return [*(replace(x, is_removed=True) for x in _lacking(old, new)), *_lacking(new, old)]


def _lacking(statements: Sequence[Statement], others: Sequence[Statement]) -> Iterator[Statement]:
    spare = Counter((x.qmgr, *x.text.split()) for x in others)
    for x in statements:
        key = (x.qmgr, *x.text.split())
        spare[key] -= 1
        if spare[key] < 0:
            yield x


def unreadable_changes(
    old: Sequence[Reject], new: Sequence[Reject], changed: Sequence[Statement]
) -> list[Finding]:
    """Report the changed lines that could not be read, given each version's rejected records."""
    reasons = {(x.file, x.line, side is old): x.reason for side in (old, new) for x in side}
    added = [x.text for x in changed if not x.is_removed]
    found = {}
    for x in changed:
        place = (x.file, x.line, x.is_removed)
        reason = reasons.get(place) or x.problem
        # A faulty line that was corrected is judged by its new form.
        if reason and not (x.is_removed and get_close_matches(x.text, added, 1, _SIMILAR)):
            found[place] = unreadable(x, reason)
    spare = Counter(x.text for x in old)
    for reject in new:
        spare[reject.text] -= 1
        if spare[reject.text] < 0:
            concern = unreadable(rejected_line(reject), reject.reason)
            found.setdefault((reject.file, reject.line, False), concern)
    return [*found.values()]
