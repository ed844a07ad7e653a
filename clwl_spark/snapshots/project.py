"""The project file, which maps paths to queue managers, environments and template values."""

import os
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from pathlib import Path, PurePath
from typing import Any, Final

from clwl_spark.errors import InputError, did_you_mean
from clwl_spark.mq.read.deployments import is_qmgr_name
from clwl_spark.mq.text.encoding import decode
from clwl_spark.mq.text.lists import other_than
from clwl_spark.mq.text.parsers import YamlError, load_yaml
from clwl_spark.rows import without_nulls
from clwl_spark.spark.filesystem.locations import is_store, source_name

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
        names = map(PurePath.as_posix, (file, *file.parents))
        return any(name == self.path or fnmatchcase(name, self.path) for name in names)

    def overridden_by(self, later: "Entry") -> "Entry":
        return Entry(
            path=later.path,
            qmgrs=later.qmgrs or self.qmgrs,
            environment=later.environment or self.environment,
            values=(*self.values, *later.values),
            skip=self.skip if later.skip is None else later.skip,
        )


@dataclass(frozen=True, slots=True)
class Project:
    """The entries of a project file in `root`, and the values in the files that they name."""

    root: Path
    entries: tuple[Entry, ...] = ()
    values_files: Mapping[str, Mapping[str, str]] = field(default_factory=dict)

    def has(self, file: str) -> bool:
        return _comparable_path(file).is_relative_to(_comparable_path(self.root))

    def relative(self, file: str) -> PurePath:
        return _comparable_path(file).relative_to(_comparable_path(self.root))

    def entry(self, file: str) -> Entry:
        """Return a file's settings from `.clwl-project.yml`; later matching entries win."""
        settings = Entry()
        if self.entries and self.has(file):
            relative = self.relative(file)
            for entry in self.entries:
                if entry.matches(relative):
                    settings = settings.overridden_by(entry)
        return settings

    def fill_variables(self, text: str, file: str) -> str:
        """Substitute a file's template variables, such as `${NAME}`; leave unknown ones."""
        values: dict[str, str] = {}
        for file_or_values in self.entry(file).values:
            if isinstance(file_or_values, str):
                values |= self.values_files.get(file_or_values, {})
            else:
                values |= file_or_values

        def substitute(variable: re.Match[str]) -> str:
            # Each syntax of a variable has its own group for the name.
            name = variable[variable.lastindex or 0]
            return values.get(name, variable[0])

        return _VARIABLE.sub(substitute, text) if values else text

    def for_earlier_version(self, root: Path) -> "Project":
        """Return today's `.clwl-project.yml` settings, adapted to an older checkout of the MQSC.

        The checkout keeps its own template values. A corrected name in the project file must not
        look like a removed queue manager.
        """
        earlier = load_project(root).entries
        earlier_values = [Entry(entry.path, values=entry.values) for entry in earlier]
        entries = (*earlier, *self.entries, *earlier_values)
        values_files = {name: _read_values_file(root, name) for name in values_file_names(entries)}
        return Project(root, entries, {**self.values_files, **without_nulls(values_files)})


def absolute_path(path: str | PurePath) -> Path:
    """Return an absolute path without `..`, leaving symbolic links as users see them."""
    return Path(os.path.abspath(path))  # noqa: PTH100


def _comparable_path(path: str | PurePath) -> PurePath:
    """Return an absolute path, or the same path for an object's URI and for its local copy."""
    name = source_name(path)
    return PurePath(name) if is_store(name) else absolute_path(name)


def find_project(path: Path) -> Project:
    """Load the nearest `.clwl-project.yml`, up to the git root or the working folder."""
    start = absolute_path(path if path.is_dir() else path.parent)
    folders = [start, *start.parents]
    top = next((folder for folder in folders if (folder / ".git").exists()), None)
    if top is None:
        top = Path.cwd() if Path.cwd() in folders else start
    searched = folders[: folders.index(top) + 1]
    root = next((folder for folder in searched if (folder / PROJECT_FILE).is_file()), start)
    return load_project(root, needs_values=True)


def project_for_file(projects: Iterable[Project], file: str) -> Project:
    """Return the innermost non-empty `.clwl-project.yml` above a file, or else an empty one."""
    containing = (project for project in projects if project.entries and project.has(file))
    return max(containing, key=lambda project: len(project.root.parts), default=Project(Path()))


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
    items = document["files"] or []
    if not isinstance(items, list):
        raise InputError(f"{source_name(file)}: files must be a list of entries, each with a path")
    entries = tuple(
        _parse_entry(item, f"{source_name(file)}, entry {number}")
        for number, item in enumerate(items, 1)
    )
    files = {}
    for name in values_file_names(entries):
        values = _read_values_file(root, name)
        if values is not None:
            files[name] = values
        elif needs_values:
            raise InputError(
                f"{source_name(file)}: there is no values file {name} in {source_name(root)}"
            )
    return Project(root, entries, files)


def _parse_entry(item: object, location: str) -> Entry:
    if not isinstance(item, dict) or not isinstance(item.get("path"), str) or not item["path"]:
        raise InputError(f"{location} needs a path, which is a file, a folder or a pattern")
    if unknown := other_than(item, *_KEYS):
        key = unknown[0]
        raise InputError(f"{location} has the unknown key {key}; {did_you_mean(key, _KEYS)}")

    qmgrs = _as_list(item.get("qmgr"))
    for name in qmgrs:
        if not isinstance(name, str) or not is_qmgr_name(name):
            raise InputError(f"{location}: {name} is not a valid queue manager name")
    environment = item.get("environment", "")
    if not isinstance(environment, str) or not re.fullmatch(r"[\w.-]*", environment):
        raise InputError(f"{location}: environment must be one word, such as prod")
    skip = str(item.get("skip", "")).lower()
    if skip not in ("", "true", "false"):
        raise InputError(f"{location}: skip must be true or false")
    return Entry(
        path=PurePath(item["path"]).as_posix(),
        qmgrs=tuple(qmgrs),
        environment=environment,
        values=tuple(_parse_values(values, location) for values in _as_list(item.get("values"))),
        skip=(skip == "true") if skip else None,
    )


def _parse_values(values: object, location: str) -> Mapping[str, str] | str:
    if isinstance(values, str):
        return values
    if isinstance(values, dict):
        return dict(_flatten_values(values))
    raise InputError(f"{location}: values must be names with values, a file, or a list of these")


def _as_list(value: object) -> list[Any]:
    if isinstance(value, list):
        return value
    return [value] if value else []


def values_file_names(entries: Sequence[Entry]) -> set[str]:
    return {name for entry in entries for name in entry.values if isinstance(name, str)}


def _read_values_file(root: Path, name: str) -> dict[str, str] | None:
    """Read a file of template values (YAML, JSON or NAME=value); None if it is missing.

    Reports are public, so a file outside `root` counts as missing.
    """
    file = root / name
    if not (file.is_file() and file.resolve().is_relative_to(root.resolve())):
        return None
    if file.suffix.lower() in (".yml", ".yaml", ".json"):
        return dict(_flatten_values(_read_yaml(file)))
    return {name: value for name, _quote, value in _ASSIGNMENT.findall(_read_text(file))}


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
        _node, document = load_yaml(_read_text(file), as_text=True)
    except YamlError as error:
        raise InputError(f"{source_name(file)}:{error.line}: {error}") from error
    return document


def why_skipped(file: Path, folder: Path, project: Project) -> str:
    """Return why an input file is ignored (backup, rollback script or marked skip); else ''."""
    entry = project.entry(str(file))
    relative = file.relative_to(folder).as_posix()
    if entry.skip is not None:
        return f"marked as skip in {PROJECT_FILE}" if entry.skip else ""
    if _BACKUP.search(file.name):
        return "a backup copy"
    # In MQ, a backout queue holds the messages that an application could not process.
    is_back_out = _BACK_OUT.search(relative) and not _defines_backout_queue(file)
    return "a rollback script" if is_back_out or _ROLLBACK.search(relative) else ""


def _defines_backout_queue(file: Path) -> bool:
    try:
        with file.open("rb") as stream:
            return _BACKOUT_QUEUE.search(stream.read(1 << 20)) is not None
    except OSError:
        return True  # Reading it reports the error.
