"""Find the input files of an ingest, and read each one by itself."""

import io
import sys
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import IO, TYPE_CHECKING, Final

from clwl_spark.errors import IngestError
from clwl_spark.mq.read.deployments import read_deployment
from clwl_spark.mq.read.owners import Owners, observer_notes
from clwl_spark.mq.read.records import UNKNOWN_ATTRIBUTE, PassedOver, Reject
from clwl_spark.mq.read.texts import FileReading, read_states
from clwl_spark.snapshots.project import (
    Project,
    check_one_environment,
    environments_of,
    find_project,
    project_of,
    refusal,
    why_skipped,
)
from clwl_spark.spark.machine import map_in_processes
from clwl_spark.text import limits
from clwl_spark.text.archives import members
from clwl_spark.text.encoding import decode
from clwl_spark.text.limits import LimitError, check_line_length, size_text

if TYPE_CHECKING:  # Every worker imports this module, and logging would double its start-up time.
    from clwl_spark.logs import OnProgress

STANDARD_INPUT: Final = "-"

FEW_FILES: Final = 64
FEW_BYTES: Final = 4 << 20
"""Up to this size, starting workers takes about as long as parsing."""

_SMALL_WORK_BYTES: Final = 4 << 20
"""Up to this size, a Spark session configured for small data is enough."""
_REMEDY: Final = "specify MQSC files, dumps or DISPLAY output, or a folder of them"
_NAMED: Final = 3
_INPUT_NAME: Final = "standard input"
_TOLD_EVERY: Final = 16
_ACTS: Final = "it acts on a running queue manager and changes no definition; see the actions table"
_BLOCK: Final = 4 << 20


@dataclass(frozen=True, slots=True)
class Sources:
    """What is to be read.

    Attributes:
        files: the files, in the order that their texts apply in.
        named: as the user gave them, for the snapshot's row.
        observer: the queue manager of texts that name none; `{stem}` and `{folder}` stand for
            parts of the file's path.
        encoding: the texts' character set; None = seen by their bytes.
        text: standard input, where it is read; it comes last.
        passed: files that are not read, and why.
        members: members of a uniform cluster -> their connection names, or ''.
        parse: reads one decoded file, with the arguments of `read_states`.
        projects: the project file of each path that the user gave.
        skipped: files that are deliberately left out, such as backups.
    """

    files: tuple[Path, ...]
    named: str
    observer: str | None = None
    encoding: str | None = None
    text: bytes | None = field(default=None, repr=False)
    passed: tuple[PassedOver, ...] = ()
    members: Mapping[str, str] = field(default_factory=dict)
    parse: Callable[[str, str, str | None], FileReading] = read_states
    projects: tuple[Project, ...] = ()
    skipped: tuple[PassedOver, ...] = ()

    @property
    def count(self) -> int:
        """Files, standard input included."""
        return len(self.files) + (self.text is not None)

    @property
    def are_many(self) -> bool:
        """Whether workers read them."""
        if self.text is not None or self.members or len(self.files) <= 1:
            return False
        return len(self.files) > FEW_FILES or sum(map(_size, self.files)) > FEW_BYTES


def sources_of(
    paths: Sequence[Path],
    observer: str | None = None,
    encoding: str | None = None,
    hidden: Sequence[Path] = (),
) -> Sources:
    """The files of some paths, each once, those of a folder in order.

    Args:
        paths: files, folders that are read with their subfolders, less hidden files, and `-`.
            Pipes and devices are passed over, and links that lead out of the folder given.
        observer: as in `Sources`.
        encoding: as in `Sources`.
        hidden: files in hidden folders to read as well. They come first, so others override them.

    Raises:
        IngestError: a path is not there, there are no files, or there is no such encoding.
    """
    decode(b"", encoding)
    folders = [path for path in paths if str(path) != STANDARD_INPUT]
    text = _limited(sys.stdin.buffer, _INPUT_NAME) if len(folders) < len(paths) else None
    listed, passed = _files_in([*hidden, *folders])
    if not listed and text is None:
        places = ", ".join(map(str, paths))
        why = "; ".join(f"{x.file} is {x.why}" for x in passed[:_NAMED])
        raise IngestError(f"no files in {places}: {why or _REMEDY}")
    named = "; ".join(_INPUT_NAME if str(path) == STANDARD_INPUT else _name(path) for path in paths)
    files = tuple(dict.fromkeys(listed))
    return Sources(files, named, observer, encoding, text, tuple(dict.fromkeys(passed)))


def definitions_in(
    paths: Sequence[Path],
    observer: str | None = None,
    encoding: str | None = None,
    project: Project | None = None,
    hidden: Sequence[Path] = (),
) -> Sources:
    """List the files as `sources_of` does, with their project file and without backups."""
    sources = sources_of(paths, observer, encoding, hidden)
    given = [x for x in paths if str(x) != STANDARD_INPUT]
    folders = {x if x.is_dir() else x.parent for x in given}
    projects = (project,) if project else tuple(map(find_project, sorted(folders)))
    skipped = {
        file: why
        for folder in filter(Path.is_dir, given)
        for file in sources.files
        if file.is_relative_to(folder) and file not in given
        if (why := why_skipped(file, folder, project_of(projects, str(file))))
    }
    return replace(
        sources,
        files=tuple(x for x in sources.files if x not in skipped),
        projects=projects,
        skipped=tuple(PassedOver(str(x), why) for x, why in skipped.items()),
    )


def may_be_large(paths: Iterable[Path]) -> bool:
    """Whether files and folders have more than 4 MiB together; of a pipe nobody knows."""
    try:
        files = [file for path in paths for file in _files_of(path)]
        return not all(x.is_file() for x in files) or sum(map(_size, files)) > _SMALL_WORK_BYTES
    except OSError:  # told when they are read
        return True


def _files_in(paths: Iterable[Path]) -> tuple[list[Path], list[PassedOver]]:
    """The files of paths, and what is passed over of them.

    Raises:
        IngestError: a path is not there.
    """
    files: list[Path] = []
    passed: list[PassedOver] = []
    for path in paths:
        if not path.exists():
            raise IngestError(f"no such file or folder: {path}; {_REMEDY}")
        for file in _files_of(path):
            if why := _why_not(file, path):
                passed.append(PassedOver(_name(file), why))
            else:
                files.append(file)
    return files, passed


def _name(path: Path) -> str:
    """A path as tables can hold it."""
    return str(path).encode(errors="surrogateescape").decode(errors="replace")


def _size(path: Path) -> int:
    return path.stat().st_size


def _files_of(path: Path) -> list[Path]:
    """A file, or what is in a folder: not the folders in it, nor what is hidden."""
    if not path.is_dir():
        return [path]
    return sorted(file for file in path.rglob("*") if not _is_hidden(file, path))


def _is_hidden(file: Path, folder: Path) -> bool:
    """Whether a file or a folder on the way to it is hidden, or it is a folder itself."""
    hidden = any(part.startswith(".") for part in file.relative_to(folder).parts)
    return hidden or (file.is_dir() and not file.is_symlink())


def _why_not(file: Path, given: Path) -> str:
    """Why a file is passed over; '' = it is read."""
    if _name(file) != str(file):
        return "a file whose path is not valid UTF-8; rename it"
    if file != given and file.is_symlink():
        try:
            inside = file.resolve(strict=True).is_relative_to(given.resolve())
        except (OSError, RuntimeError):
            return "a broken link"
        if not inside:
            return f"a link that points outside {given}; specify its target directly"
        if file.is_dir():
            return "a link to a folder that is already included"
    return (
        ""
        if file.is_file()
        else "a pipe or a device; use `-` to read its contents from standard input"
    )


def read_here(sources: Sources, on_progress: "OnProgress") -> list[FileReading]:
    """Read the files, as `read_with_notes` does."""
    return read_with_notes(sources, on_progress)[0]


def read_with_notes(
    sources: Sources, on_progress: "OnProgress"
) -> tuple[list[FileReading], list[str]]:
    """Read the files, and note what was inferred about their queue managers.

    Raises:
        IngestError: a file cannot be read or names no queue manager, or environments are mixed.
    """
    owners = Owners(read_files(sources, on_progress)).infer(sources.observer, sources.members)
    if nameless := {x.source: x.error for x in owners.readings if x.error}:
        file, problem = next(iter(nameless.items()))
        own = [x for x in sources.projects if x.has(file)]
        raise refusal(problem, [(owners, nameless)], own[0]) if own else IngestError(problem)
    check_environments(owners.readings, sources)
    return owners.readings, owners.notes + observer_notes(owners.readings, sources.observer)


def check_environments(readings: Sequence[FileReading], sources: Sources) -> None:
    """Raise `IngestError` if the files would merge two environments."""
    files = [x.source for x in readings if x.states]
    stated = {x: y for x in files if (y := project_of(sources.projects, x).entry(x).environment)}
    check_one_environment(readings, environments_of(files) | stated)


def read_files(sources: Sources, on_progress: "OnProgress") -> list[FileReading]:
    """Read each file by itself. One that names no queue manager has an `error`."""
    readings = []
    read = partial(_read_path, sources=replace(sources, files=()))
    # A caller's own parser can keep state, so it stays in this process.
    is_parallel = sources.are_many and sources.parse is read_states
    results = (map_in_processes if is_parallel else map)(read, sources.files)
    for done, of_file in enumerate(results):
        if done % _TOLD_EVERY == 0:
            on_progress("reading", done, sources.count)
        readings += of_file
    if sources.text is not None:
        # It has no file name that an observer's pattern could be filled with.
        observer = None if "{" in (sources.observer or "") else sources.observer
        plain = replace(sources, observer=observer)
        readings += _read(io.BytesIO(sources.text), _INPUT_NAME, plain)
    on_progress("reading", sources.count, sources.count)
    return readings


def _read_path(path: Path, sources: Sources) -> list[FileReading]:
    try:
        with path.open("rb") as file:
            return _read(file, str(path), sources)
    except OSError as error:
        raise IngestError(
            f"{path} cannot be read ({error.strerror}). Check the path and its permissions"
        ) from error


def _read(file: IO[bytes], source: str, sources: Sources) -> list[FileReading]:
    """Read a file, or the members of an archive in the order that they have in a folder."""
    readings = []
    for name, stream in members(file, source):
        if stream is None:
            link = Reject(
                name, 1, "", "a link or device in an archive; add the actual file instead"
            )
            readings.append(FileReading(name, (), (link,)))
            continue
        text = decode(_limited(stream, name), sources.encoding)
        if text.count("\n") > limits.DUMP_LINES:
            raise LimitError(f"{name} exceeds the limit of {limits.DUMP_LINES:,} lines; split it")
        readings += read_text(text, name, sources)
    return sorted(readings, key=lambda reading: Path(reading.source))


def read_text(text: str, name: str, sources: Sources) -> list[FileReading]:
    """Read a text with its values, once for each queue manager that the project file gives it."""
    project = project_of(sources.projects, name)
    text = project.filled(text, name)
    qmgrs = () if sources.observer else project.entry(name).qmgrs
    first, *others = (sources.parse(text, name, x) for x in qmgrs or [sources.observer])
    if deployment := read_deployment(text, first.source):
        first = replace(first, deployment=deployment)
    # A text that names its own queue manager gives the same reading each time.
    return [first, *(x for x in others if x.qmgrs != first.qmgrs)]


def _limited(stream: IO[bytes], name: str) -> bytes:
    """Read a stream to its end, but stop as soon as it exceeds a limit."""
    data = bytearray()
    while block := stream.read(_BLOCK):
        data += block
        check_line_length(data, name)
        if len(data) > limits.DUMP_BYTES:
            raise LimitError(
                f"{name} exceeds the limit of {size_text(limits.DUMP_BYTES)} for one file; "
                "split it by queue manager"
            )
    return bytes(data)


def passed_over(readings: Iterable[FileReading]) -> list[PassedOver]:
    """Files of which nothing gives a row, commands that are not carried out, unknown attributes."""
    passed: list[PassedOver] = []
    for reading in readings:
        if reading.needless:
            counts = ", ".join(f"{count} x {kind}" for kind, count in reading.needless.items())
            why = f"it has no cluster information; it contains {counts}"
            passed.append(PassedOver(reading.source, why))
        passed += [
            PassedOver(reading.source, _ACTS, line, text) for text, line in reading.actions.items()
        ]
        passed += [
            PassedOver(reading.source, UNKNOWN_ATTRIBUTE, line, keyword)
            for state in reading.states
            for keyword, line in state.unknown.items()
        ]
    return passed
