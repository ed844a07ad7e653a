"""The project file, which maps paths to queue managers, environments and template values.

This module also keeps environments apart, and proposes entries for files that cannot be placed.
"""

import os
import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from itertools import combinations
from pathlib import Path, PurePath
from typing import Any, Final

import yaml

from clwl_spark.errors import IngestError, InputError, did_you_mean
from clwl_spark.filesystem.locations import is_store, source_name
from clwl_spark.mq.read.deployments import is_qmgr_name
from clwl_spark.mq.read.owners import (
    Owners,
    are_peers,
    defined_in,
    file_name_words,
    file_objects,
    name_in_channels,
    other_qmgr_in,
)
from clwl_spark.mq.read.texts import FileReading, parse_file
from clwl_spark.text.encoding import decode
from clwl_spark.text.parsers import YamlError, load_yaml

PROJECT_FILE: Final = ".clwl-project.yml"

_KEYS: Final = ("path", "qmgr", "environment", "values", "skip")
_VARIABLE: Final = re.compile(
    r"\{\{-?\s*(?:\$?\.Values\.)?([\w.]+)\s*-?\}\}|\$\{(\w+)\}|\$([A-Za-z_]\w*)"
)
_ASSIGNMENT: Final = re.compile(r"""(?m)^\s*(?:export\s+)?([\w.]+)\s*=\s*(["']?)(.*?)\2\s*$""")
_BACKUP: Final = re.compile(r"(?i)(?:\.(?:bak|bkp|orig|old|rej|swp)\d*(?:\.[\w-]+)?|~)$")
_ROLLBACK: Final = re.compile(r"(?i)(?<![a-z])(?:roll[-_]?back|undo|revert)(?![a-z])")
_BACK_OUT: Final = re.compile(r"(?i)(?<![a-z])back[-_]?out(?![a-z])(?![-_.]?q(?:ueue)?s?\b)")
_BACKOUT_QUEUE: Final = re.compile(
    rb"(?i)\bDEF(?:INE)?\s+QL(?:OCAL)?\s*\([^)]*(?:BACKOUT|\bBO|BOQ)"
)


@dataclass(frozen=True, slots=True)
class Entry:
    """Settings for the files that match `path`. `values` has mappings and names of files."""

    path: str = ""
    qmgrs: tuple[str, ...] = ()
    environment: str = ""
    values: tuple[Mapping[str, str] | str, ...] = ()
    skip: bool | None = None

    def matches(self, file: PurePath) -> bool:
        """Return whether this setting's path pattern matches a file or one of its folders."""
        names = (x.as_posix() for x in (file, *file.parents))
        return any(x == self.path or fnmatchcase(x, self.path) for x in names)


@dataclass(frozen=True, slots=True)
class Project:
    """The entries of a project file in `root`, and the values in the files that they name."""

    root: Path
    entries: tuple[Entry, ...] = ()
    values_files: Mapping[str, Mapping[str, str]] = field(default_factory=dict)

    def has(self, file: str) -> bool:
        """Return whether a file is below the project's folder."""
        return _comparable_path(file).is_relative_to(_comparable_path(self.root))

    def relative(self, file: str) -> PurePath:
        """Return a file's path within the project's folder."""
        return _comparable_path(file).relative_to(_comparable_path(self.root))

    def entry(self, file: str) -> Entry:
        """Return a file's settings from `.clwl-project.yml`; later matching entries win."""
        found = Entry()
        if self.entries and self.has(file):
            relative = self.relative(file)
            for x in (x for x in self.entries if x.matches(relative)):
                found = Entry(
                    x.path,
                    x.qmgrs or found.qmgrs,
                    x.environment or found.environment,
                    (*found.values, *x.values),
                    found.skip if x.skip is None else x.skip,
                )
        return found

    def fill_variables(self, text: str, file: str) -> str:
        """Substitute a file's template variables, such as `${NAME}`; leave unknown ones."""
        values: dict[str, str] = {}
        for x in self.entry(file).values:
            values |= self.values_files.get(x, {}) if isinstance(x, str) else x
        return (
            _VARIABLE.sub(lambda x: values.get(x[x.lastindex or 0], x[0]), text) if values else text
        )

    def for_earlier_version(self, root: Path) -> "Project":
        """Return today's `.clwl-project.yml` settings, adapted to an older checkout of the MQSC.

        The checkout keeps its own template values. A corrected name in the project file must not
        look like a removed queue manager.
        """
        earlier = load_project(root).entries
        entries = (*earlier, *self.entries, *(Entry(x.path, values=x.values) for x in earlier))
        files = {
            x: y
            for x in values_file_names(entries)
            if (y := _read_values_file(root, x)) is not None
        }
        return Project(root, entries, {**self.values_files, **files})


def absolute_path(path: str | PurePath) -> Path:
    """Return an absolute path without `..`, leaving symbolic links as users see them."""
    return Path(os.path.abspath(path))  # noqa: PTH100


def _comparable_path(path: str | PurePath) -> PurePath:
    """Return an absolute path, or the same path for an object's URI and for its local copy."""
    name = source_name(path)
    return PurePath(name) if is_store(name) else absolute_path(name)


def find_project(path: Path) -> Project:
    """Load the nearest `.clwl-project.yml`, up to the git root or the working folder."""
    folder = absolute_path(path if path.is_dir() else path.parent)
    folders = [folder, *folder.parents]
    top = next((x for x in folders if (x / ".git").exists()), None)
    top = top or (Path.cwd() if Path.cwd() in folders else folder)
    found = (x for x in folders[: folders.index(top) + 1] if (x / PROJECT_FILE).is_file())
    return load_project(next(found, folder), needs_values=True)


def project_for_file(projects: Iterable[Project], file: str) -> Project:
    """Return the innermost non-empty `.clwl-project.yml` above a file, or else an empty one."""
    containing = (x for x in projects if x.entries and x.has(file))
    return max(containing, key=lambda x: len(x.root.parts), default=Project(Path()))


def load_project(root: Path, *, needs_values: bool = False) -> Project:
    """Read a folder's `.clwl-project.yml`, which maps files to queue managers; empty if absent.

    Raises:
        InputError: the file is invalid, or `needs_values` and a values file is missing.
    """
    file = root / PROJECT_FILE
    if not file.is_file():
        return Project(root)
    document = _read_yaml(file) or {"files": []}
    if not isinstance(document, dict) or [*document] != ["files"]:
        raise InputError(f"{source_name(file)} must have one key, files, with a list of entries")
    if not isinstance(items := document["files"] or [], list):
        raise InputError(f"{source_name(file)}: files must be a list of entries, each with a path")
    entries = tuple(
        _parse_entry(x, f"{source_name(file)}, entry {n}") for n, x in enumerate(items, 1)
    )
    files = {}
    for name in values_file_names(entries):
        if (values := _read_values_file(root, name)) is not None:
            files[name] = values
        elif needs_values:
            raise InputError(
                f"{source_name(file)}: there is no values file {name} in {source_name(root)}"
            )
    return Project(root, entries, files)


def _parse_entry(item: object, location: str) -> Entry:
    """Parse and validate one item of `.clwl-project.yml`. `location` names it in errors."""
    if not isinstance(item, dict) or not isinstance(item.get("path"), str) or not item["path"]:
        raise InputError(f"{location} needs a path, which is a file, a folder or a pattern")
    for key in (x for x in item if x not in _KEYS):
        raise InputError(f"{location} has the unknown key {key}; {did_you_mean(key, _KEYS)}")
    qmgrs, values = _as_list(item.get("qmgr")), _as_list(item.get("values"))
    for name in (x for x in qmgrs if not (isinstance(x, str) and is_qmgr_name(x))):
        raise InputError(f"{location}: {name} is not a valid queue manager name")
    environment, skip = item.get("environment", ""), str(item.get("skip", "")).lower()
    if not isinstance(environment, str) or not re.fullmatch(r"[\w.-]*", environment):
        raise InputError(f"{location}: environment must be one word, such as prod")
    if skip not in ("", "true", "false"):
        raise InputError(f"{location}: skip must be true or false")
    if not all(isinstance(x, str | dict) for x in values):
        raise InputError(
            f"{location}: values must be names with values, a file, or a list of these"
        )
    return Entry(
        PurePath(item["path"]).as_posix(),
        tuple(qmgrs),
        environment,
        tuple(x if isinstance(x, str) else dict(_flatten_values(x)) for x in values),
        skip == "true" if skip else None,
    )


def _as_list(value: object) -> list[Any]:
    """Return a list as it is, wrap a single value, and turn an empty one into no values."""
    return value if isinstance(value, list) else [value] if value else []


def values_file_names(entries: Sequence[Entry]) -> set[str]:
    """Return the names of the files of template values that project entries refer to."""
    return {y for x in entries for y in x.values if isinstance(y, str)}


def _read_values_file(root: Path, name: str) -> dict[str, str] | None:
    """Read a file of template values (YAML, JSON or NAME=value); None if it is missing.

    Reports are public, so a file outside `root` counts as missing.
    """
    file = root / name
    if not (file.is_file() and file.resolve().is_relative_to(root.resolve())):
        return None
    if file.suffix.lower() in (".yml", ".yaml", ".json"):
        return dict(_flatten_values(_read_yaml(file)))
    return {x[1]: x[3] for x in _ASSIGNMENT.finditer(_read_text(file))}


def _flatten_values(value: object, name: str = "") -> Iterator[tuple[str, str]]:
    """Yield a nested dict's strings by dotted name; skip multi-line ones, which shift lines."""
    if isinstance(value, dict):
        for key, inner in value.items():
            yield from _flatten_values(inner, f"{name}.{key}" if name else key)
    elif isinstance(value, str) and "\n" not in value:
        yield name, value


def _read_text(file: Path) -> str:
    try:
        return decode(file.read_bytes(), None)
    except OSError as error:
        raise InputError(f"{source_name(file)} cannot be read ({error.strerror})") from error


def _read_yaml(file: Path) -> object:
    try:
        return load_yaml(_read_text(file), as_text=True)[1]
    except YamlError as error:
        raise InputError(f"{source_name(file)}:{error.line}: {error}") from error


def why_skipped(file: Path, folder: Path, project: Project) -> str:
    """Return why an input file is ignored (backup, rollback script or marked skip); else ''."""
    entry, relative = project.entry(str(file)), file.relative_to(folder).as_posix()
    if entry.skip is not None:
        return f"marked as skip in {PROJECT_FILE}" if entry.skip else ""
    if _BACKUP.search(file.name):
        return "a backup copy"
    # In MQ, a backout queue holds the messages that an application could not process.
    is_back_out = _BACK_OUT.search(relative) and not _defines_backout_queue(file)
    return "a rollback script" if is_back_out or _ROLLBACK.search(relative) else ""


def _defines_backout_queue(file: Path) -> bool:
    """Return whether an MQSC file defines a QLOCAL named like a backout queue, or is unreadable."""
    try:
        with file.open("rb") as stream:
            return _BACKOUT_QUEUE.search(stream.read(1 << 20)) is not None
    except OSError:
        return True  # Reading it reports the error.


_STAGE: Final = re.compile(
    r"(?i)(?<![a-z0-9])(?:(?:pre|non)[-_]?prod|dev(?:elopment)?|te?st|qa|sit|uat|perf|sandbox"
    r"|stag(?:e|ing)|stg|prod(?:uction)?|prd)\d*(?![a-z0-9])"
)
_PARENTS: Final = frozenset({"overlays", "environments", "envs", "inventories"})
_SHARED: Final = frozenset({"all", "base", "common", "shared"})


def infer_environments(files: Iterable[str]) -> dict[str, str]:
    """Map files to environments, such as prod, guessed from their paths; {} if fewer than two."""
    paths = {x: PurePath(x) for x in files}
    shared = len(os.path.commonprefix([x.parent.parts for x in paths.values()]))  # noqa: RUF071
    found, twins = {}, dict[str, dict[str, str]]()
    for file, path in paths.items():
        for at, folder in [*enumerate(path.parent.parts)][shared:]:
            if at and path.parts[at - 1].lower() in _PARENTS and folder.lower() not in _SHARED:
                found[file] = folder
            # A folder such as QM.TEST is a queue manager's.
            elif "." not in folder and (stage := _STAGE.search(folder)):
                found.setdefault(file, stage[0].lower())
        if file not in found and (stage := _STAGE.search(path.stem)):
            # 10-dev.mqsc and test-queues.mqsc run together, unlike app-dev.mqsc and app-test.mqsc.
            pattern = str(path.with_name(_STAGE.sub("*", path.name, count=1)))
            twins.setdefault(pattern, {})[file] = stage[0].lower()
    found |= {file: name for x in twins.values() if len(x) > 1 for file, name in x.items()}
    return found if len({*found.values()}) > 1 else {}


def check_one_environment(readings: Sequence[FileReading], environments: Mapping[str, str]) -> None:
    """Raise `IngestError` if two environments have the same queue manager or cluster."""
    seen: dict[str, FileReading] = {}
    for x in (x for x in readings if environments.get(x.source)):
        clusters = (y.attributes.get("CLUSTER") for y in file_objects(x) if y.subtype == "CLUSRCVR")
        names = [f"queue manager {y}" for y in x.qmgrs] + [f"cluster {y}" for y in clusters if y]
        for name in names:
            first = seen.setdefault(name, x).source
            if environments[first] != environments[x.source]:
                raise IngestError(
                    f"the environments {environments[first]} and {environments[x.source]} both "
                    f"have the {name} ({first} and {x.source}). Specify the files of one "
                    f"environment, or give them the same environment in {PROJECT_FILE}"
                )


@dataclass
class _Proposal:
    """Files that seem to belong together, and the entry for them."""

    files: list[FileReading]
    folder: PurePath
    label: str
    qmgr: str = ""

    def overlaps(self, other: "_Proposal") -> bool:
        """Return whether both groups of MQSC files define an object of the same name."""
        return any(
            defined_in(x).keys() & defined_in(y).keys() for x in self.files for y in other.files
        )

    def is_peer(self, other: "_Proposal") -> bool:
        """Return whether two groups of files seem to be queue managers that talk to each other."""
        return any(are_peers(x, y) for x in self.files for y in other.files)


def error_with_proposal(
    problem: str, groups: Iterable[tuple[Owners, Collection[str]]], project: Project
) -> IngestError:
    """Build an `IngestError` with a note that proposes a `.clwl-project.yml` for the files.

    Args:
        groups: the files of each environment, and those of them that need an entry.
        project: the current project file, or an empty one where it belongs.
    """
    entries: dict[str, dict[str, str]] = {}
    for owners, files in groups:
        for file, entry in propose_entries(owners, files).items():
            if project.has(file):
                path = project.relative(file).as_posix()
                entries.setdefault(path, {"path": path, **entry})
    if not entries:
        return IngestError(problem)
    target = source_name(project.root / PROJECT_FILE)
    if not (is_store(target) or os.path.relpath(target).startswith("..")):
        target = os.path.relpath(target)
    action = "add these entries to" if project.entries else "save this as"
    error = IngestError(
        f"{problem}. Or check the names and environments below, which are guesses, and {action} "
        f"{target}"
    )
    document = yaml.safe_dump([entries[x] for x in sorted(entries)], sort_keys=False, width=1 << 16)
    lines = [f"  {x}" for x in document.splitlines()]
    error.add_note("\n".join(lines if project.entries else ["files:", *lines]))
    return error


def _group_files(owners: Owners, files: Collection[str], default: str) -> list[_Proposal]:
    """Group each folder's MQSC files that seem to belong to the same queue manager."""
    proposals: list[_Proposal] = []
    for x in (x for x in owners.readings if x.source in files):
        # A shell script can have a variable in place of the name.
        trial = x if x.states else parse_file(x.script, x.source, "%") if x.script else x
        path = PurePath(x.source)
        proposal = _Proposal([trial], path.parent, path.name.partition(".")[0])
        proposal.qmgr = next(iter(x.qmgrs), "") or _guess_qmgr_name(owners, trial, default)
        same = (y for y in proposals if (y.folder, y.qmgr) == (proposal.folder, proposal.qmgr))
        if group := next(
            (y for y in same if not y.is_peer(proposal) and not y.overlaps(proposal)), None
        ):
            group.files.append(trial)
        else:
            proposals.append(proposal)
    return proposals


def propose_entries(owners: Owners, files: Collection[str]) -> dict[str, dict[str, str]]:
    """Guess each MQSC file's queue manager, and an environment if folders repeat its objects."""
    declared = sorted(owners.declared_names())
    default = declared[0] if len(declared) == 1 else ""
    proposals = _group_files(owners, files, default)
    top = Path(os.path.commonpath([str(absolute_path(x.folder)) for x in proposals] or ["/"]))
    peers = {id(x) for pair in combinations(proposals, 2) if pair[0].is_peer(pair[1]) for x in pair}
    for x in proposals:
        is_alone = sum(y.folder == x.folder for y in proposals) == 1
        parts = [*absolute_path(x.folder).relative_to(top).parts, *([] if is_alone else [x.label])]
        x.label = re.sub(r"[^\w.-]", "-", "-".join(parts) or x.label)
        if not x.qmgr and id(x) in peers:
            x.qmgr = re.sub(r"[^A-Z0-9]", "_", x.label.upper())[-48:]
        x.qmgr = x.qmgr or default or "QM1"
    entries: dict[str, dict[str, str]] = {}
    for x in proposals:
        is_variant = any(y is not x and y.qmgr == x.qmgr and x.overlaps(y) for y in proposals)
        entry = {"qmgr": x.qmgr} | ({"environment": x.label} if is_variant else {})
        entries |= dict.fromkeys((y.source for y in x.files), entry)
    return entries


def _guess_qmgr_name(owners: Owners, script: FileReading, default: str) -> str:
    """Guess a script's queue manager from its channels, its path and nearby files; '' if none."""
    path = PurePath(script.source)
    near = [x.deployment for x in owners.readings if PurePath(x.source).parent == path.parent]
    names = {y for x in near if x for y in (*x.resources, *x.names)} - {""}
    words = {*file_name_words(path), path.parent.name.upper()}
    guesses = (
        owners.name_from_senders(script),
        *sorted(x for x in owners.declared_names() if x.upper() in words),
        name_in_channels(file_objects(script)),
        *(names if len(names) == 1 else ()),
        other_qmgr_in(script.source, default),
    )
    return next(filter(is_qmgr_name, guesses), "")
