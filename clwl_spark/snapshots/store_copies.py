"""Copy configuration files from an object store, because an ingest reads each several times."""

import tempfile
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from clwl_spark.errors import IngestError
from clwl_spark.mq.text import limits
from clwl_spark.snapshots.input_files import NoFilesError
from clwl_spark.snapshots.project import PROJECT_FILE, load_project, values_file_names
from clwl_spark.spark.filesystem.locations import (
    COPIES_PREFIX,
    Location,
    copy_path,
    join_path,
    normalize_store_uri,
)
from clwl_spark.spark.filesystem.store_inputs import StoreFile, find_file, find_files, in_threads


@dataclass(slots=True)
class LocalCopies:
    """A local path for each location. `source_name` gives the URI of a copy.

    Attributes:
        versions: that of the object behind each copy.
        deferred: the objects that have only a placeholder of their size so far.
    """

    paths: list[Path] = field(default_factory=list)
    versions: dict[Path, str] = field(default_factory=dict)
    deferred: dict[Path, StoreFile] = field(default_factory=dict)

    def fetch(self, paths: Iterable[Path]) -> None:
        """Download those of some files that were deferred."""
        files = {path: self.deferred.pop(path) for path in list(paths) if path in self.deferred}
        with _explaining_copy_errors():
            in_threads(lambda path: files[path].download(path), files)


@contextmanager
def local_copies(
    locations: Sequence[Location], is_known: Callable[[str, str], bool] = lambda *_: False
) -> Iterator[LocalCopies]:
    """Download the files in stores, except those whose URI and version `is_known` selects."""
    with ExitStack() as cleanup:
        copies = LocalCopies()
        folder = None
        for location in locations:
            if isinstance(location, Path):
                copies.paths.append(location)
                continue
            if folder is None:
                temporary = tempfile.TemporaryDirectory(prefix=COPIES_PREFIX)
                folder = Path(cleanup.enter_context(temporary))
            _add_copies(copies, location.uri, folder, is_known)
        yield copies


def _add_copies(
    copies: LocalCopies, uri: str, folder: Path, is_known: Callable[[str, str], bool]
) -> None:
    files = find_files(uri)
    if not files:
        raise NoFilesError(
            f"no files in {uri}: specify MQSC files, dumps or DISPLAY output, or a folder of them"
        )
    for file in files:
        if file.size > limits.DUMP_BYTES:
            raise limits.LimitError(
                f"{file} exceeds the limit of {limits.format_limit(limits.DUMP_BYTES)} for one "
                "file; split it by queue manager"
            )
    new = []
    for file in files:
        path = copy_path(folder, file.uri)
        copies.versions[path] = file.version
        copies.deferred[path] = file
        if is_known(file.uri, file.version):
            # With a sparse file, the folder is listed by the same rules as a local one.
            with _explaining_copy_errors():
                path.parent.mkdir(parents=True, exist_ok=True)
                with path.open("wb") as placeholder:
                    placeholder.truncate(file.size)
        else:
            new.append(path)
    copies.fetch(new)
    is_one_file = files[0].uri == uri
    _copy_project(uri.rpartition("/")[0] if is_one_file else uri, folder)
    copies.paths.append(copy_path(folder, uri))


@contextmanager
def _explaining_copy_errors() -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise IngestError(
            f"cannot copy the store's files to {tempfile.gettempdir()} ({error.strerror}). Check "
            "that it has free space, and that no file in the store has the name of a folder"
        ) from error


def _copy_project(folder: str, copies: Path) -> None:
    def copy(name: str) -> None:
        uri = normalize_store_uri(join_path(folder, name))
        is_inside_folder = uri.startswith(f"{folder}/")
        file = find_file(uri) if is_inside_folder else None
        if file:
            file.download(copy_path(copies, uri))

    copy(PROJECT_FILE)
    for name in values_file_names(load_project(copy_path(copies, folder)).entries):
        copy(name)
