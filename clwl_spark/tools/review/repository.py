"""Find the MQSC in a repository and whose it is, and build the snapshots of two versions.

A *reading* is the parsed content of one file, and its *owner* is the queue manager that the file is
for. A *part* is the files of one environment on one side of the change. A file is *unplaced* if its
owner or its environment is unclear.

A reading's `states` are its definitions and statuses, with one item for each queue manager. It has
an `error` if it names no queue manager. `trees` has the files before the change and, unless the
change is a script, those after it. The *project file* is .clwl-project.yml, in which the user
states owners and environments.
"""

import hashlib
import os
import re
from collections import Counter
from collections.abc import Callable, Collection, Hashable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from difflib import get_close_matches
from functools import partial
from itertools import chain, combinations, product
from operator import attrgetter, call
from pathlib import Path, PurePath
from typing import Final, NamedTuple, TypeVar

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.logs import ignore_progress
from clwl_spark.mq import commands
from clwl_spark.mq.read.deployments import is_documentation
from clwl_spark.mq.read.keywords import MQ_SYNTAX
from clwl_spark.mq.read.owners import PLACEHOLDER, Owner, OwnerEvidence, Owners, defined_in
from clwl_spark.mq.read.records import FileState, Reject
from clwl_spark.mq.read.texts import FileReading, expand_observer, parse_file
from clwl_spark.mq.text.limits import DUMP_BYTES
from clwl_spark.mq.text.lists import among
from clwl_spark.routing.paths.changes.cluster_caches import tables_with_views, with_current_views
from clwl_spark.routing.paths.findings import Finding
from clwl_spark.routing.paths.model import Put
from clwl_spark.routing.paths.references import is_built_in
from clwl_spark.routing.paths.verdicts import Verdict
from clwl_spark.rows import group_by, only_keys, pick, without_keys
from clwl_spark.snapshots.archive.selection import newest_sources
from clwl_spark.snapshots.environments import infer_environments
from clwl_spark.snapshots.group_changes import without_superseded_listings
from clwl_spark.snapshots.input_files import FEW_BYTES, FEW_FILES, Sources, parse_each_file
from clwl_spark.snapshots.project import Entry, Project, absolute_path, project_for_file
from clwl_spark.snapshots.project_proposal import error_with_proposal, propose_entries
from clwl_spark.snapshots.qmgr_rows import TABLES_WITH_VIEWS, row_owners
from clwl_spark.snapshots.qmgr_update import Neighbours
from clwl_spark.snapshots.reading import Tables, read_snapshot
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.snapshots.views import DEFAULT_OBSERVER
from clwl_spark.spark.machine import map_in_processes
from clwl_spark.tables import columns as c
from clwl_spark.tools.review.acceptance import Concern, named
from clwl_spark.tools.shared.mqsc.findings import Kind, change_finding
from clwl_spark.tools.shared.mqsc.scripts import named_object
from clwl_spark.tools.shared.mqsc.statements import (
    UNNAMED,
    QmgrObjectKey,
    ScriptStatement,
    is_mqsc_file,
    rejected_line,
    statements_in,
    unreadable_finding,
)

_MQ_CONTENT: Final = re.compile(rf"\b(?:{MQ_SYNTAX.statement}|AMQ\d{{4}})")
_STATEMENT: Final = re.compile(rf"\b{MQ_SYNTAX.statement}(?:(?<=\()|[ \t]+(?:\w+ ?\(|[+${{]))")
"""A command with an argument, unlike a task that is called "stop qmgr if running"."""
_AUTOMATION: Final = re.compile(r"(?i)\.(?:bash|bat|cmd|expect|ksh|ps1|sh|tf|ya?ml)$")
"""These files test for message codes, so a code does not show that they are MQ's output."""
_TOOL_FOLDER: Final = re.compile(
    r"(?i)node_modules|\.(?:\..*|bzr|git|hg|jj|svn|idea|gradle|m2|terraform|[nt]ox|direnv|v?env"
    r"|.*(?:backup|cache|checkpoint|history|snapshot|trash|worktree).*|bak|old|pc|te?mp)"
)
_TOOL_MARKERS: Final = frozenset({".git", "CACHEDIR.TAG", "_delta_log", "conda-meta", "pyvenv.cfg"})
_PROGRAMS: Final = re.compile(
    r"(?i)(?:\.(?:c|cpp|cs|go|gradle|groovy|h|java|[jt]sx?|kt|py|rb|rs|scala)|jenkinsfile)$"
)
_MEDIA: Final = re.compile(
    r"(?i)\.(?:bar|class|css|dll|docx|drawio|ear|exe|gif|ico|ipynb|jar|jpe?g|lock|map|mp4|pdf|png"
    r"|pptx|so|svg|war|xlsx)$"
)
_COMMAND_LINE: Final = re.compile(
    r"(?m)^.{0,200}?\b(?:DEFINE|ALTER|DELETE|SET) +(?:[A-Z]+ ?\(|QMGR\b|AUTHREC\b).{0,400}"
)


@dataclass
class FileTree:
    """All files on one side of a change, by the names that the report uses.

    Attributes:
        root: the file or folder, as the report names it.
        actual: where it is, which is a temporary folder for a git revision.
        texts: the content of each file that has to do with MQ.
        others: the content of the unrelated files; only a hash and any MQSC for programs and media.
        skipped: why each backup, rollback script or excluded file is left out.
        unplaced: the same for files without a queue manager that the change does not need.
        guessed: the files whose queue managers are those that a project file would propose.
        parsed: each file's reading, by its content and its observer.
    """

    root: Path
    actual: Path
    sources: Sources = field(default_factory=lambda: Sources((), ""))
    texts: dict[str, str] = field(default_factory=dict)
    others: dict[str, str] = field(default_factory=dict)
    skipped: dict[str, str] = field(default_factory=dict)
    unplaced: dict[str, str] = field(default_factory=dict)
    guessed: dict[str, Owner] = field(default_factory=dict)
    parsed: dict[tuple[str, str | None], FileReading] = field(default_factory=dict)
    readings: Sequence[FileReading] = ()

    def read(
        self, sources: Sources, earlier: "FileTree | None" = None, *, is_current: bool = False
    ) -> None:
        """Read and parse one revision's MQ files, reusing the results for those in `earlier`.

        Args:
            is_current: they are the definitions that a script runs on, so of an archive only the
                newest dumps count. In a comparison, an edit of any file is a change.
        """
        unopened = [
            file for file in sources.files if file != self.actual and is_program_or_media(file.name)
        ]
        # Keep enough of the unparsed files, and of any .env files, to notice a change.
        for file in (*unopened, *(Path(skipped.file) for skipped in sources.skipped)):
            self.others[self.shown(file)] = _hash_and_mqsc(file)
        env_files = self.actual.rglob(".env*") if self.actual.is_dir() else ()
        for file in filter(_is_regular_file, env_files):
            self.others[self.shown(file)] = _read_bytes_or_empty(file).decode(errors="replace")
        self.skipped = {self.shown(skipped.file): skipped.why for skipped in sources.skipped}
        self.sources = replace(sources, files=tuple(sorted({*sources.files} - {*unopened})))
        if is_current:
            self.sources = newest_sources(self.sources)

        parsed = earlier.parsed if earlier else _parse_in_parallel(self.sources)
        parse = partial(self._parse, parsed)
        self.readings = parse_each_file(replace(self.sources, parse=parse), ignore_progress)

    def _parse(
        self,
        parsed: Mapping[tuple[str, str | None], FileReading],
        text: str,
        path: str,
        observer: str | None,
    ) -> FileReading:
        """Parse a file unless `parsed` has its text, and keep it in `texts` or `others`."""
        name = self.shown(path)
        qmgr = expand_observer(observer, path)
        known = parsed.get((text, qmgr))
        # A reading is not reused if it names no queue manager, or has a uniform cluster's settings.
        if known and not (known.error or known.ini):
            reading = _with_file_name(known, name)
        else:
            reading = parse_file(text, name, qmgr)
        # A single file that the user named is never treated as unrelated.
        if path != str(self.actual) and is_unrelated_file(text, reading):
            self.others[name] = text
            return FileReading(name, (), ())
        self.texts[name] = text
        self.parsed[text, qmgr] = reading
        return reading

    def shown(self, path: str | Path) -> str:
        """Return a file's path for reports, with a temporary git checkout replaced by the root."""
        if self.actual == self.root:
            return str(path)
        return str(Path(str(path).replace(str(self.actual), str(self.root), 1)))

    def relative(self, name: str) -> str:
        """Return a file's path relative to the reviewed folder, the same in both revisions."""
        prefix = "" if self.root == Path() else str(self.root)
        return name.removeprefix(prefix).lstrip("/\\")

    def entry(self, name: str) -> Entry:
        """Return a file's settings, such as its queue managers, from the clwl project file."""
        path = str(self.actual / self.relative(name))
        return project_for_file(self.sources.projects, path).entry(path)

    @property
    def unreadable(self) -> list[Reject]:
        """An error record for each skipped symlink or device that could hold MQ definitions."""
        return [
            Reject(self.shown(passed.file), 0, "", f"it is {passed.why}")
            for passed in self.sources.passed
        ]


class EnvironmentFiles(NamedTuple):
    """The files of one environment on one side of a change."""

    tree: FileTree
    owners: Owners

    @property
    def contents(self) -> list[tuple[str, str, tuple[str, ...]]]:
        """The name, text and queue managers of each file that has to do with MQ."""
        return [
            (
                self.tree.relative(reading.source),
                reading.script or self.tree.texts[reading.source],
                reading.qmgrs,
            )
            for reading in self.owners.readings
            if reading.source in self.tree.texts
        ]


class _Problem(NamedTuple):
    """A file that cannot be placed."""

    part: EnvironmentFiles
    file: str
    reason: str


def split_environments(
    trees: Sequence[FileTree], scripts: Mapping[str, str]
) -> dict[str, list[EnvironmentFiles]]:
    """Split a repository's MQ files by environment (such as prod), keeping those that changed.

    If none changed, the largest is kept. A single revision gives all of its environments. Files
    outside any environment are in each. If the change needs files whose queue manager is unclear,
    it is guessed. Otherwise they are left out.

    Raises:
        IngestError: some files cannot be placed. The error has a project file for them.
    """
    env_by_file = _environment_by_file(trees)
    reviewed: dict[str, list[EnvironmentFiles]] = {}
    # The first round may guess the owners of unplaced files. If the change still needs an unplaced
    # file in the second round, that is an error.
    for may_guess in (True, False):
        reviewed = _changed_environments(trees, env_by_file)
        problems = [
            problem
            for parts in reviewed.values()
            for problem in _unplaced_files(parts, env_by_file)
        ]
        needed = _needed_by_change(problems, trees, scripts)
        if not needed:
            break
        if not may_guess:
            raise _placement_error(needed[0].reason, trees[-1], problems)
        _apply_guesses(trees, problems, env_by_file)

    for parts in reviewed.values():
        for tree, owners in parts:
            why = "its queue manager is unclear, and the change does not depend on it"
            tree.unplaced |= {reading.source: why for reading in owners.readings if reading.error}
            owners.readings = [reading for reading in owners.readings if not reading.error]
    return reviewed


def _environment_by_file(trees: Sequence[FileTree]) -> dict[str, str]:
    """Infer environments from the files' paths, unless the project file states them."""
    files = [
        (tree, reading.source)
        for tree in trees
        for reading in tree.readings
        if reading.source in tree.texts or reading.deployment
    ]
    env_by_file = infer_environments(tree.relative(source) for tree, source in files)
    for tree, source in files:
        stated = tree.entry(source).environment
        if stated:
            env_by_file[tree.relative(source)] = stated
    return env_by_file


def _changed_environments(
    trees: Sequence[FileTree], env_by_file: Mapping[str, str]
) -> dict[str, list[EnvironmentFiles]]:
    """Return the environments whose files differ, or else the largest one.

    If there is only one tree, there is nothing to compare, and all environments are returned.
    """
    names = sorted({*env_by_file.values()}) or [""]
    environments = {name: _environment_files(trees, env_by_file, name) for name in names}
    changed = {
        name: parts
        for name, parts in environments.items()
        if len(parts) == 1 or parts[0].contents != parts[-1].contents
    }
    if changed:
        return changed
    largest = max(names, key=lambda name: len(environments[name][-1].contents))
    return {largest: environments[largest]}


def _relative_texts(tree: FileTree) -> set[tuple[str, str]]:
    return {(tree.relative(name), text) for name, text in tree.texts.items()}


def _commands_in(texts: Iterable[tuple[str, str]]) -> dict[tuple[str, str], ScriptStatement]:
    """Parse (file, text) pairs, and key their commands by file and text."""
    parsed: dict[tuple[str, str], ScriptStatement] = {}
    for file, text in texts:
        statements, _ = statements_in(text, file)
        parsed |= {(file, statement.text): statement for statement in statements}
    return parsed


def _object_names(statements: Iterable[ScriptStatement]) -> set[str]:
    return {statement.key.name.upper() for statement in statements}


def _needed_by_change(
    problems: Sequence[_Problem], trees: Sequence[FileTree], scripts: Mapping[str, str]
) -> list[_Problem]:
    """Return the problems whose file the review needs.

    A file is needed if it has changed, or if its environment has no other definitions. It is also
    needed if it mentions a changed object, or if a changed command mentions one of its objects.
    """
    if not problems:
        return []
    old = _relative_texts(trees[0])
    new = _relative_texts(trees[-1])
    # All commands in `scripts` count as added.
    was = _commands_in(old - new)
    now = _commands_in({*(new - old), *scripts.items()})
    changed = only_keys(was | now, was.keys() ^ now.keys()).values()
    changed_names = _object_names(changed)
    changed_words = _words(" ".join(statement.text for statement in changed))

    def is_needed(problem: _Problem) -> bool:
        tree, owners = problem.part
        text = tree.texts.get(problem.file, "")
        is_changed = (tree.relative(problem.file), text) in old ^ new
        if is_changed or not any(reading.states for reading in owners.readings):
            return True
        statements, _ = statements_in(text, problem.file)
        return bool(changed_names & _words(text) or _object_names(statements) & changed_words)

    return list(filter(is_needed, problems))


def _words(text: str) -> set[str]:
    """Return everything in a text that could be an MQ object's name, in upper case."""
    return {*re.findall(r"[\w./%]+", text.upper())}


def _apply_guesses(
    trees: Sequence[FileTree], problems: Sequence[_Problem], env_by_file: dict[str, str]
) -> None:
    """Guess the queue manager of each unplaced file, and parse the file again for it.

    The guesses are those of the project file that clwl would propose to the user. Both versions get
    the same ones. `trees` and `env_by_file` are updated in place.
    """
    entries: dict[str, dict[str, str]] = {}
    for owners, files in _proposal_groups(trees[-1], problems):
        proposed = propose_entries(owners, files)
        # If several parts have a file, the first proposal counts.
        entries = {trees[-1].relative(file): entry for file, entry in proposed.items()} | entries
    env_by_file |= {
        file: entry["environment"] for file, entry in entries.items() if "environment" in entry
    }
    for tree in trees:
        readings = [*tree.readings]
        for at, original in enumerate(readings):
            source = original.source
            entry = entries.get(tree.relative(source))
            if entry and source in tree.texts:
                reading = parse_file(tree.texts[source], source, entry["qmgr"])
                readings[at] = replace(reading, deployment=original.deployment)
                tree.guessed[source] = Owner((entry["qmgr"],), OwnerEvidence.PROPOSED)
        tree.readings = readings


def _environment_files(
    trees: Sequence[FileTree], env_by_file: Mapping[str, str], name: str
) -> list[EnvironmentFiles]:
    """Return the MQ files of one environment, such as prod, before and after a change.

    Queue manager names are inferred alike on both sides, and differ only if the deployments do.

    `name` is the environment. A file that `env_by_file` does not list is shared by all
    environments.
    """

    def with_owners(tree: FileTree, other: EnvironmentFiles | None) -> EnvironmentFiles:
        # The shared files come first, so that the environment's own can override them.
        readings = [
            reading
            for environment in dict.fromkeys(("", name))
            for reading in tree.readings
            if env_by_file.get(tree.relative(reading.source), "") == environment
        ]
        inherited = _owners_from_other_version(other, tree, readings) if other else {}
        guessed = pick(tree.guessed, among((reading.source for reading in readings), tree.guessed))
        sources = tree.sources
        owners = Owners(readings, guessed).infer(sources.observer, sources.members, inherited)
        return EnvironmentFiles(tree, owners.guess(other.owners if other else None))

    old = with_owners(trees[0], None)
    if len(trees) == 1:
        return [old]
    new = with_owners(trees[-1], old)
    # If the earlier version left an owner in doubt, the later version may settle it.
    is_open = any(owner.is_guess for owner in old.owners.inferred.values()) or old.owners.nameless
    return [with_owners(trees[0], new) if is_open else old, new]


def _owners_from_other_version(
    other: EnvironmentFiles, tree: FileTree, readings: Sequence[FileReading]
) -> dict[str, Owner]:
    """Return each MQSC file's queue manager according to the repository's other revision.

    A change may remove or misspell the very channel that showed whose file it is.

    `readings` are the files of this version, `tree`. The result is keyed by their names.
    """
    by_file = _sole_owners(other)
    names = {qmgr.upper(): qmgr for reading in other.owners.readings for qmgr in reading.qmgrs}
    owner_by_source = {}
    for reading in readings:
        of_same_file = by_file.get(tree.relative(reading.source))
        in_file_name = names.get(PurePath(reading.source).stem.upper())
        if of_same_file:
            owner_by_source[reading.source] = of_same_file
        elif in_file_name:
            owner_by_source[reading.source] = Owner((in_file_name,), OwnerEvidence.FILE_NAME)
    return owner_by_source


def _sole_owners(other: EnvironmentFiles) -> dict[str, Owner]:
    """Return the owner of each file that has exactly one, by the file's relative name.

    The other version of the repository can then use the same owners. Owners that are `hidden`, or
    only a placeholder, are left out.
    """
    by_file: dict[str, Owner] = {}
    for reading in other.owners.readings:
        if len(reading.qmgrs) != 1:
            continue
        stated = Owner(reading.qmgrs, OwnerEvidence.OTHER_VERSION)
        owner = other.owners.inferred.get(reading.source, stated)
        # One version's deployments say nothing direct about another, so that evidence is weakened.
        if owner.evidence in (OwnerEvidence.MOUNT, OwnerEvidence.RESOURCE):
            owner = replace(owner, evidence=OwnerEvidence.OTHER_VERSION)
        if not owner.hidden and owner.evidence != OwnerEvidence.PLACEHOLDER:
            by_file[other.tree.relative(reading.source)] = owner
    return by_file


def _unplaced_files(
    parts: Sequence[EnvironmentFiles], env_by_file: Mapping[str, str]
) -> Iterator[_Problem]:
    """Yield the files whose queue manager or environment is unclear, each with the reason."""
    earlier_texts = {*parts[0].tree.texts.values()}
    for part in reversed(parts):
        for reading in part.owners.readings:
            if reading.error:
                yield _Problem(part, reading.source, reading.error)
        yield from _files_with_variable_qmgr(part, earlier_texts)
        for one, two in _conflicting_scripts(part, env_by_file):
            why = (
                f"{one.source} and {two.source} define the same objects on {one.qmgrs[0]}, so they "
                "seem to be for different environments. Review one folder at a time"
            )
            yield _Problem(part, one.source, why)
            yield _Problem(part, two.source, why)


def _files_with_variable_qmgr(
    part: EnvironmentFiles, earlier_texts: set[str]
) -> Iterator[_Problem]:
    """Yield the new or edited files that name their queue manager only by a variable.

    Their definitions cannot be placed, and would otherwise be missing from the review.
    """
    for reading in part.owners.readings:
        if not reading.is_named or reading.states:
            continue
        text = part.tree.texts.get(reading.source, "")
        # "%" stands in for the queue manager, to see whether the text then gives definitions.
        if text not in earlier_texts and parse_file(text, reading.source, "%").states:
            why = "a variable stands for its queue manager. Specify it with --observer"
            yield _Problem(part, reading.source, f"{reading.source}: {why}")


def _conflicting_scripts(
    part: EnvironmentFiles, env_by_file: Mapping[str, str]
) -> Iterator[tuple[FileReading, ...]]:
    """Yield pairs of scripts in different folders that define one object on one queue manager."""
    tree, owners = part
    by_qmgr: dict[str, list[FileReading]] = {}
    for reading in owners.readings:
        if not reading.script or len(reading.qmgrs) != 1:
            continue
        # A script that the project file or a guess has already placed is not in doubt.
        entry = tree.entry(reading.source)
        if not (entry.qmgrs or entry.environment or reading.source in tree.guessed):
            by_qmgr.setdefault(reading.qmgrs[0], []).append(reading)

    for readings in by_qmgr.values():
        for one, two in combinations(readings, 2):
            may_be_variants = _may_be_variants(part, one.source, two.source, env_by_file)
            if may_be_variants and defined_in(one).keys() & defined_in(two).keys():
                yield one, two


def _may_be_variants(
    part: EnvironmentFiles, one: str, two: str, env_by_file: Mapping[str, str]
) -> bool:
    """Return whether two scripts may be alternatives, such as a test and a prod copy.

    They must be in different folders that were taken for the same environment. They must also have
    the same file name, or both have an inferred owner.
    """
    tree, owners = part
    path_one = PurePath(tree.relative(one))
    path_two = PurePath(tree.relative(two))
    is_same_environment = env_by_file.get(str(path_one)) == env_by_file.get(str(path_two))
    is_apart = is_same_environment and path_one.parent != path_two.parent
    are_inferred = one in owners.inferred and two in owners.inferred
    return is_apart and (path_one.name == path_two.name or are_inferred)


def _proposal_groups(
    latest: FileTree, problems: Sequence[_Problem]
) -> list[tuple[Owners, set[str]]]:
    """Prepare the input from which a project file is proposed for the unplaced files.

    For each part with a problem, the result has all of its files, and the names of those that need
    an entry. All files are named as if they were in the `latest` version.
    """
    groups = []
    for of_part in group_by(problems, lambda problem: id(problem.part)).values():
        part = of_part[0].part

        def renamed(name: str, tree: FileTree = part.tree) -> str:
            return str(latest.root / tree.relative(name))

        files = {problem.file for problem in of_part}
        files.update(part.owners.nameless)
        readings = [
            replace(
                reading,
                source=renamed(reading.source),
                script=part.tree.texts.get(reading.source, ""),
            )
            for reading in part.owners.readings
        ]
        groups.append((Owners(readings), {*map(renamed, files)}))
    return groups


def _placement_error(problem: str, latest: FileTree, problems: Sequence[_Problem]) -> Exception:
    """Build the error for files that cannot be placed, with a project file to correct and save."""
    groups = _proposal_groups(latest, problems)
    root = absolute_path(latest.root if latest.root.is_dir() else latest.root.parent)
    # An existing project file is extended only if it is in the working folder, and not in a git
    # revision.
    is_current = latest.actual == latest.root and latest.sources.projects
    return error_with_proposal(
        problem, groups, latest.sources.projects[0] if is_current else Project(root)
    )


def is_program_or_media(name: str) -> bool:
    """Return whether a file's name marks it as source code, a binary or media, and so not MQSC."""
    return bool(_PROGRAMS.search(name) or _MEDIA.search(name))


def is_unrelated_file(text: str, reading: FileReading) -> bool:
    """Return whether a file in a folder has nothing to do with the queue managers' definitions."""
    if is_documentation(reading.source) or not text.strip():
        return True
    # The parser found definitions, a uniform cluster's settings, or definitions without an owner.
    is_read = reading.states or reading.ini or reading.error
    # Automation files test for MQ's message codes, so in them only a command counts.
    evidence = _STATEMENT if _AUTOMATION.search(reading.source) else _MQ_CONTENT
    return not (is_read or is_mqsc_file(reading.source) or evidence.search(text))


def hidden_mqsc(root: Path) -> list[Path]:
    """Return the files with MQSC in hidden folders such as .github, but not in those of tools."""
    return list(filter(_has_mqsc, sorted(_files_in_hidden_folders(root))))


def _files_in_hidden_folders(root: Path) -> Iterator[Path]:
    """Yield the files below a hidden folder that no tool owns, except hidden files and media."""
    for folder, folders, names in os.walk(root):
        folders[:] = [name for name in folders if not _TOOL_FOLDER.fullmatch(name)]
        parts = Path(folder).relative_to(root).parts
        # A marker such as .git or pyvenv.cfg shows that a tool owns this folder, so it is not
        # searched.
        if parts and not _TOOL_MARKERS.isdisjoint(os.listdir(folder)):  # noqa: PTH208
            folders.clear()
        elif any(part.startswith(".") for part in parts):
            yield from (
                Path(folder, name)
                for name in names
                if not (name.startswith(".") or _MEDIA.search(name))
            )


def _has_mqsc(file: Path) -> bool:
    """Return whether a regular file that is not too large has an MQSC name, or an MQSC command."""
    if not _is_regular_file(file) or file.stat().st_size > DUMP_BYTES:
        return False
    return is_mqsc_file(file.name) or bool(
        _STATEMENT.search(_read_bytes_or_empty(file).decode(errors="replace"))
    )


def _is_regular_file(file: Path) -> bool:
    return file.is_file() and not file.is_symlink()


def _read_bytes_or_empty(file: Path) -> bytes:
    with suppress(OSError):
        return file.read_bytes()
    return b""


def _hash_and_mqsc(file: Path) -> str:
    """Return a stand-in for the text of a file that is not parsed, to compare two versions by.

    The first line is the file's hash, which shows any change. For a program, the lines that look
    like MQSC follow, and show whether the change can matter to MQ.
    """
    data = _read_bytes_or_empty(file)
    text = data.decode(errors="replace") if _PROGRAMS.search(file.name) else ""
    return "\n".join([hashlib.sha256(data).hexdigest(), *_COMMAND_LINE.findall(text)])


def _parse_in_parallel(sources: Sources) -> dict[tuple[str, str | None], FileReading]:
    """Parse MQ files in worker processes, keyed by (text, observer); {} for a few small files."""
    if not sources.needs_workers:
        return {}
    files: list[tuple[str, str, str | None]] = []

    def collect(text: str, path: str, observer: str | None) -> FileReading:
        """Record a file for the workers. This replaces the parser, to get the texts."""
        if is_mqsc_file(path) or _MQ_CONTENT.search(text):
            files.append((text, path, expand_observer(observer, path)))
        return FileReading(path, (), ())

    parse_each_file(replace(sources, parse=collect), ignore_progress)
    if len(files) <= FEW_FILES and sum(len(text) for text, _, _ in files) <= FEW_BYTES:
        return {}
    # A function of this module would make every worker import Spark and the path engine.
    readings = map_in_processes(call, [partial(parse_file, *file) for file in files])
    return {
        (text, observer): reading
        for (text, _, observer), reading in zip(files, readings, strict=True)
    }


def _with_file_name(reading: FileReading, name: str) -> FileReading:
    """Return a parsed file under another name, in its rejected records too."""

    def renamed(rejects: Sequence[Reject]) -> list[Reject]:
        return [replace(reject, file=name) for reject in rejects]

    states = tuple(
        replace(state, source=name, rejects=renamed(state.rejects)) for state in reading.states
    )
    return replace(reading, source=name, states=states, rejects=tuple(renamed(reading.rejects)))


_SIMILAR: Final = 0.8
_Item = TypeVar("_Item")


@dataclass
class Version:
    """One environment on one side of a change: its files, snapshot tables and rejected records."""

    part: EnvironmentFiles
    snapshot_id: str
    tables: Tables = field(default_factory=dict)
    rejects: Sequence[Reject] = ()

    @property
    def readings(self) -> Sequence[FileReading]:
        return self.part.owners.readings

    def build(self, earlier: "Version | None" = None) -> None:
        """Build this revision's tables of MQ definitions, and its list of unreadable lines.

        They are stored in `tables` and `rejects`. Unchanged rows of `earlier` are reused.
        """
        # The rows of the unchanged queue managers are copied, and only the other files are applied
        # to them.
        kept = self._unchanged_qmgrs(earlier) if earlier else set()
        old_tables = earlier.tables if earlier else {}
        base = None
        if kept:
            names = pa.array(sorted(kept))
            base = {
                table: rows.filter(pc.is_in(row_owners(rows), names))
                for table, rows in old_tables.items()
            }
        rest = [
            replace(reading, states=tuple(each for each in reading.states if each.qmgr not in kept))
            for reading in self.readings
        ]
        content = read_snapshot(rest, self.snapshot_id, base, merging=True)
        # If one member's files change an object of its queue-sharing group, drop the other members'
        # outdated rows of it.
        self.tables = without_superseded_listings(old_tables, content.tables)
        self.rejects = [*content.rejects, *self.part.tree.unreadable]

    def _unchanged_qmgrs(self, earlier: "Version") -> set[str]:
        """Return the queue managers whose snapshot rows can be reused from the earlier revision.

        They are those whose files are the same. The set is empty if a changed file may affect
        the rows of other queue managers.
        """
        old = earlier.states()
        new = self.states()
        same = _same_qmgrs(old, new)
        old_changed = _states_except(old, same)
        new_changed = _states_except(new, same)
        # Cluster views, receivers and cluster topics also decide other queue managers' rows.
        observers = (
            earlier.tables[table][c.OBSERVER] for table in TABLES_WITH_VIEWS if earlier.tables
        )
        has_views = any(
            pc.any(pc.not_equal(column, DEFAULT_OBSERVER)).as_py() for column in observers
        )
        has_views |= any(
            "CLUSQMGR" in view.attributes for state in new_changed for view in state.views
        )
        # `Neighbours` are the CLUSRCVRs and cluster topics that other queue managers' files can
        # refer to.
        is_isolated = Neighbours.of({}, old_changed) == Neighbours.of({}, new_changed)
        return same if is_isolated and not has_views else set()

    def states(self) -> dict[str, list[FileState]]:
        """Return the definitions and statuses in this revision's files, by queue manager."""
        states = (state for reading in self.readings for state in reading.states)
        return group_by(states, attrgetter("qmgr"))

    def statements(self, other: "Version") -> list[ScriptStatement]:
        """Return the MQSC commands of the files that are new or different from revision `other`.

        Each command has the queue manager that runs it. UNNAMED stands for one that the file does
        not name.
        """
        same = {(text, qmgrs) for (_, text), qmgrs in other.scripts().items()}
        statements: list[ScriptStatement] = []
        for (file, text), qmgrs in self.scripts().items():
            if (text, qmgrs) in same:
                continue
            parsed, _ = statements_in(text, file)
            for statement in parsed:
                statements += (replace(statement, qmgr=name) for name in _run_on(statement, qmgrs))
        return statements

    def definitions(self, keys: Collection[QmgrObjectKey]) -> dict[QmgrObjectKey, ScriptStatement]:
        """Return the last DEFINE in this revision's MQSC of each (qmgr, kind, name) in `keys`."""
        qmgrs = {qmgr for qmgr, _, _ in keys}
        definitions: dict[QmgrObjectKey, ScriptStatement] = {}
        for (file, text), names in self.scripts().items():
            targets = qmgrs.intersection(names)
            if not targets:
                continue
            statements, _ = statements_in(text, file)
            for statement, qmgr in product(statements, targets):
                if statement.verb == "DEFINE" and statement.qmgr in (qmgr, UNNAMED):
                    define = statement.placed_on(qmgr)
                    if define.key in keys:
                        definitions[define.key] = define
        return definitions

    def scripts(self) -> dict[tuple[str, str], tuple[str, ...]]:
        """Map the (file name, text) of each MQSC script to the queue managers that run it."""
        qmgrs_by_script: dict[tuple[str, str], tuple[str, ...]] = {}
        texts = self.part.tree.texts
        for reading in self.readings:
            if reading.source in texts:
                key = (reading.source, reading.script or texts[reading.source])
                qmgrs_by_script[key] = (*qmgrs_by_script.get(key, ()), *reading.qmgrs)
        return qmgrs_by_script


def _run_on(statement: ScriptStatement, qmgrs: Sequence[str]) -> Sequence[str]:
    """Return the queue managers that run a command, out of the `qmgrs` that run its script.

    If there are none, the result is one blank name, or UNNAMED for a command that names no queue
    manager and whose object snapshots omit.
    """
    if statement.qmgr != UNNAMED:
        return [statement.qmgr if statement.qmgr in qmgrs else ""]
    # A command that names no queue manager runs on all of them.
    return qmgrs or ["" if statement.is_stored else UNNAMED]


def _same_qmgrs(old: Mapping[str, list[FileState]], new: Mapping[str, list[FileState]]) -> set[str]:
    """Return the queue managers whose files have the same content in both versions."""
    return {
        qmgr
        for qmgr in new
        if _without_file_names(new[qmgr]) == _without_file_names(old.get(qmgr, ()))
    }


def _states_except(states: Mapping[str, list[FileState]], qmgrs: set[str]) -> list[FileState]:
    return list(chain.from_iterable(without_keys(states, qmgrs).values()))


def _without_file_names(states: Sequence[FileState]) -> list[object]:
    return [
        (replace(state, source="", rejects=[]), [reject.text for reject in state.rejects])
        for state in states
    ]


def with_views_of_files(before: Snapshot, after: Snapshot, versions: Sequence[Version]) -> Snapshot:
    """Return the snapshot `after`, with its cluster caches and listener status brought up to date.

    Captured DISPLAY output does not change when a definition is edited, so it would hide the edit.
    The edits are found by comparing the two `versions` of the files without that output.
    """
    # Without a captured cluster cache, the second comparison is not needed.
    if not tables_with_views(after):
        return with_current_views(before, after)
    # A state's `views` are its captured cluster cache. Build both versions' tables without them,
    # and only for the queue managers whose files then differ.
    sides = [
        {
            qmgr: [replace(state, views=[]) for state in group]
            for qmgr, group in side.states().items()
        }
        for side in versions
    ]
    same = _same_qmgrs(*sides)
    old, new = (
        read_snapshot([FileReading("", tuple(_states_except(side, same)), ())]).tables
        for side in sides
    )
    return with_current_views(before, after, (old, new))


def new_qmgrs(before: Version, after: Version) -> set[str]:
    """Return the queue managers that only new files describe, and that no earlier file mentions."""
    was = before.states().keys()
    now = after.states().keys()
    # If a queue manager has disappeared, a seemingly new one may be the same under another name.
    if was - now:
        return set()
    old = before.part.tree
    old_texts = old.texts | old.others

    # A queue manager is not new if an earlier deployment created it, if its name is only a guess,
    # or if one of its files existed before.
    names = now - was - before.part.owners.declared_names()
    tree, owners = after.part
    # PLACEHOLDER is the stand-in name of the only queue manager, if no file has the real one.
    names -= {*owners.guessed_names(), PLACEHOLDER}
    names.difference_update(*(owner.qmgrs for owner in tree.guessed.values()))
    old_files = set(map(old.relative, old_texts))
    names.difference_update(
        *(reading.qmgrs for reading in after.readings if tree.relative(reading.source) in old_files)
    )
    earlier = [old_texts.get(reading.source, "") for reading in before.readings]
    return {name for name in names if not _is_mentioned(name, earlier)}


def _is_mentioned(name: str, texts: Sequence[str]) -> bool:
    word = rf"(?<!\w){re.escape(name)}(?!\w)"
    return any(name in text and re.search(word, text) for text in texts)


def changed_statements(before: Version, after: Version) -> list[ScriptStatement]:
    """Return the MQSC commands that are in only one of two revisions, the removed ones first."""
    old = before.statements(after)
    new = after.statements(before)

    def ignoring_spaces(statement: ScriptStatement) -> Hashable:
        return statement.qmgr, *statement.text.split()

    removed = (replace(each, is_removed=True) for each in unmatched(old, new, ignoring_spaces))
    return [*removed, *unmatched(new, old, ignoring_spaces)]


def unmatched(
    items: Iterable[_Item], others: Iterable[_Item], key: Callable[[_Item], Hashable]
) -> Iterator[_Item]:
    """Yield the items that `others` lacks. Each of `others` matches only one with the same key."""
    spare = Counter(map(key, others))
    for item in items:
        own = key(item)
        spare[own] -= 1
        if spare[own] < 0:
            yield item


class _Line(NamedTuple):
    """A line of a file. It `is_removed` if it is in the earlier version."""

    file: str
    number: int
    is_removed: bool = False


def unreadable_changes(
    old: Sequence[Reject], new: Sequence[Reject], changed: Sequence[ScriptStatement]
) -> list[Finding]:
    """Return a review finding for each added or removed line that cannot be read as MQSC.

    `old` and `new` are the rejected lines of the two versions, and `changed` has the commands that
    only one of them has.
    """
    reasons = {
        _Line(reject.file, reject.line, is_removed=side is old): reject.reason
        for side in (old, new)
        for reject in side
    }
    findings = _unreadable_commands(changed, reasons)
    # Also report the new rejects that are not among those commands.
    # Lines are matched by their text, because their numbers can shift. An unchanged line can have
    # the same text as a new one, so those that are already reported come last.
    reported_last = sorted(new, key=lambda reject: _Line(reject.file, reject.line) in findings)
    for reject in unmatched(reported_last, old, attrgetter("text")):
        finding = unreadable_finding(rejected_line(reject), reject.reason)
        findings.setdefault(_Line(reject.file, reject.line), finding)
    return [*findings.values()]


def _unreadable_commands(
    changed: Sequence[ScriptStatement], reasons: Mapping[_Line, str]
) -> dict[_Line, Finding]:
    """Return a finding for each changed command that has a problem, or is on a rejected line."""
    added = [statement.text for statement in changed if not statement.is_removed]

    def is_harmless_removal(statement: ScriptStatement) -> bool:
        # A command that MQ rejects had no effect. A corrected line is judged by its new form.
        return statement.is_removed and bool(
            statement.rejection or get_close_matches(statement.text, added, 1, _SIMILAR)
        )

    findings = {}
    for statement in changed:
        line = _Line(statement.file, statement.line, statement.is_removed)
        reason = reasons.get(line) or statement.problem
        if reason and not is_harmless_removal(statement):
            findings[line] = unreadable_finding(statement, reason)
    return findings


def unstored_references(files: Version, changed: Sequence[ScriptStatement]) -> Iterator[Concern]:
    """Yield a finding for each added command that names a service or AUTHINFO that no file has."""
    references = {
        statement: (statement.qmgr, *named_object(statement))
        for statement in changed
        if not statement.is_removed
    }
    # The kinds of object that snapshots omit are in upper case.
    missing = {
        (qmgr, kind, name)
        for qmgr, kind, name in references.values()
        if kind.isupper() and name and not is_built_in(name)
    }

    # The object exists if the change or any of the files defines it.
    missing -= {statement.key for statement in changed if statement.verb == "DEFINE"}
    missing -= files.definitions(missing).keys()

    for statement, (qmgr, kind, name) in references.items():
        if (qmgr, kind, name) in missing:
            finding = change_finding(
                Kind.REFERENCE,
                Verdict.UNKNOWN,
                f"{statement.action} on {qmgr} names the {kind} {name}, which is not in the files",
                [statement.cause],
                about=(qmgr, name),
                fix="correct the name, or add its definition",
                confirm=f"{commands.display(kind, name)} on {qmgr}",
            )
            yield named(finding, Put(qmgr, statement.key.name or qmgr))
