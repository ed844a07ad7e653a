"""Copy configuration files from an object store, because an ingest reads each several times."""

import tempfile
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path

from clwl_spark.errors import IngestError
from clwl_spark.filesystem.locations import (
    COPIES_PREFIX,
    Location,
    StorePath,
    copy_path,
    join_path,
    normalize_store_uri,
)
from clwl_spark.filesystem.store_inputs import find_file, find_files, in_threads
from clwl_spark.snapshots.input_files import NoFilesError
from clwl_spark.snapshots.project import PROJECT_FILE, load_project, values_file_names
from clwl_spark.text import limits


@contextmanager
def local_copies(locations: Sequence[Location]) -> Iterator[list[Path]]:
    """Yield a local path for each location. `source_name` gives the URI of a copy."""
    with ExitStack() as cleanup:
        paths = []
        copies = ""
        for location in locations:
            if isinstance(location, StorePath):
                if not copies:
                    folder = tempfile.TemporaryDirectory(prefix=COPIES_PREFIX)
                    copies = cleanup.enter_context(folder)
                paths.append(_copy_files(location.uri, Path(copies)))
            else:
                paths.append(location)
        yield paths


def _copy_files(uri: str, copies: Path) -> Path:
    """Download a file or a folder, with its project file, into `copies`; return its local path."""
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
    try:
        in_threads(lambda file: file.download(copy_path(copies, file.uri)), files)
    except OSError as error:
        raise IngestError(
            f"cannot copy {uri} to {copies.parent} ({error.strerror}). Check that it has free "
            "space, and that no file in the store has the name of a folder"
        ) from error
    is_one_file = files[0].uri == uri
    _copy_project(uri.rpartition("/")[0] if is_one_file else uri, copies)
    return copy_path(copies, uri)


def _copy_project(folder: str, copies: Path) -> None:
    """Copy a folder's project file and the files of values that it names, which may be hidden."""

    def copy(name: str) -> None:
        uri = normalize_store_uri(join_path(folder, name))
        is_inside_folder = uri.startswith(f"{folder}/")
        file = find_file(uri) if is_inside_folder else None
        if file:
            file.download(copy_path(copies, uri))

    copy(PROJECT_FILE)
    for name in values_file_names(load_project(copy_path(copies, folder)).entries):
        copy(name)
