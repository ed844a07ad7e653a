"""Read and write files in local folders and in object stores, with one set of functions.

Local failures raise `OSError`. A store that does not answer, or rejects a request, raises
`StorageError`.
"""

import os
import re
import shutil
import uuid
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from stat import S_ISREG
from typing import Any, Final

import pyarrow as pa
import pyarrow.parquet as pq

from clwl_spark.errors import StorageError
from clwl_spark.spark.filesystem import access
from clwl_spark.spark.filesystem.locations import (
    base_name,
    is_local_file,
    is_local_folder,
    is_store,
    join_path,
    split_store_uri,
    without_secrets,
)

_STORE_ERROR: Final = re.compile(
    r"AWS Error|Azure Error|google::cloud|Object [Ss]tore error|Error performing|"
    r"Generic (S3|GCS|MicrosoftAzure) error|lacked the necessary privileges"
)
"""Matches the libraries' errors for a store that rejects a request or does not answer."""
_LATE: Final = re.compile(r"performing PUT \S+ in \S+ - .*(timed out|kind: Timeout)", re.DOTALL)
_COLOUR: Final = re.compile(r"\x1b\[\d+m")
_CODE: Final = re.compile(r"Code>(\w+)<")
_UNFINISHED: Final = re.compile(r"\..+\.parquet\.[0-9a-f]{32}")
"""The name of a file of `parquet_sink` until it is complete."""
_AT_ONCE: Final = 16
"""How many requests for small files run in parallel."""


def fingerprint(file: str) -> tuple[object, ...] | None:
    """Return a value that changes whenever a file does; None if it is missing or inaccessible."""
    if not is_store(file):
        try:
            status = Path(file).stat()
        except OSError:
            return None
        return (status.st_ino, status.st_size, status.st_mtime_ns)
    store, path = _store_and_path(file)
    try:
        with explaining_store_errors(file):
            head = _obstore().head(store, path)
    except FileNotFoundError:
        return None
    return (head["e_tag"], head["size"], head["last_modified"])


def is_file(file: str) -> bool:
    """Return whether a file exists, without listing its folder."""
    return fingerprint(file) is not None if is_store(file) else is_local_file(file)


def first_missing(files: Sequence[str]) -> str | None:
    """Return the first of the files that does not exist; None if all do."""
    if files and is_store(files[0]):
        with ThreadPoolExecutor(_AT_ONCE) as pool:
            presence = pool.map(is_file, files)
    else:
        presence = map(is_local_file, files)
    return next((x for x, exists in zip(files, presence, strict=True) if not exists), None)


def file_size(file: str) -> int:
    """Return a file's size in bytes, or raise FileNotFoundError."""
    if not is_store(file):
        return Path(file).stat().st_size
    store, path = _store_and_path(file)
    with explaining_store_errors(file):
        return int(_obstore().head(store, path)["size"])


def read_text(file: str) -> str:
    if not is_store(file):
        return Path(file).read_text(encoding="utf-8")
    store, path = _store_and_path(file)
    with explaining_store_errors(file):
        return bytes(_obstore().get(store, path).bytes()).decode("utf-8")


def read_texts(files: Sequence[str]) -> list[str]:
    """Read small UTF-8 files, several at a time."""
    with ThreadPoolExecutor(_AT_ONCE) as pool:
        return list(pool.map(read_text, files))


@dataclass(frozen=True, slots=True)
class FileEntry:
    """A file in a folder: its location, its size in bytes, and when it was last changed."""

    place: str
    size: int
    changed_at: datetime

    @property
    def name(self) -> str:
        return base_name(self.place)


def list_files(folder: str) -> list[FileEntry]:
    """List the files in a folder, sorted by name; none if the folder is missing."""
    if not is_store(folder):
        entries = []
        for file in sorted(Path(folder).iterdir()) if is_local_folder(folder) else ():
            with suppress(FileNotFoundError):  # Its writer has just given it another name.
                status = file.stat()
                if S_ISREG(status.st_mode):
                    changed_at = datetime.fromtimestamp(status.st_mtime, UTC)
                    entries.append(FileEntry(str(file), status.st_size, changed_at))
        return entries
    store, path = _store_and_path(folder)
    with explaining_store_errors(folder):
        objects = _obstore().list_with_delimiter(store, f"{path}/")["objects"]
    return [
        FileEntry(join_path(folder, base_name(x["path"])), x["size"], x["last_modified"])
        for x in sorted(objects, key=lambda x: x["path"])
    ]


def list_folders(folder: str) -> list[str]:
    if not is_store(folder):
        return sorted(str(x) for x in Path(folder).glob("*") if x.is_dir())
    store, path = _store_and_path(folder)
    with explaining_store_errors(folder):
        prefixes = _obstore().list_with_delimiter(store, f"{path}/")["common_prefixes"]
    return sorted(join_path(folder, base_name(x)) for x in prefixes)


def delete_file(file: str) -> None:
    """Delete a file if it exists. Locally, also delete the checksum that Hadoop puts next to it."""
    if is_store(file):
        with suppress(FileNotFoundError), explaining_store_errors(file):
            _obstore().delete(*_store_and_path(file))
        return
    Path(file).unlink(missing_ok=True)
    Path(file).with_name(f".{base_name(file)}.crc").unlink(missing_ok=True)


def write_new(file: str, text: str) -> bool:
    """Create a small text file atomically, locally or in an object store, unless it exists.

    Returns:
        False if the file exists. If a store's response was lost, this call may have created it.
    """
    if is_store(file):
        return _put_new(file, text.encode(), access.current_storage().retries)
    waiting = Path(file).with_name(f".{uuid.uuid4().hex}.tmp")
    waiting.parent.mkdir(parents=True, exist_ok=True)
    try:
        waiting.write_text(text, encoding="utf-8")
        os.link(waiting, file)
    except FileExistsError:
        return False
    finally:
        waiting.unlink(missing_ok=True)
    return True


def write_over(file: str, text: str, content_type: str = "") -> None:
    """Write text to a local file or an object store's file, replacing any content."""
    if not is_store(file):
        Path(file).write_text(text, encoding="utf-8")
        return
    attributes = {"Content-Type": content_type} if content_type else None
    with explaining_store_errors(file):
        _obstore().put(*_store_and_path(file), text.encode(), attributes=attributes)


def copy_into(folder: str, source: Path) -> None:
    """Copy a local file into a folder under the same name. An upload's size is verified."""
    file = join_path(folder, source.name)
    if not is_store(folder):
        with parquet_sink(folder, source.name) as sink:
            shutil.copyfile(source, sink)
        return
    with explaining_store_errors(file):
        _obstore().put(*_store_and_path(file), source)
    if file_size(file) != source.stat().st_size:
        raise store_error(file, OSError(f"{source.name} was not transferred completely"))


def _put_new(file: str, data: bytes, retries: int) -> bool:
    """Create an object with a conditional put, retrying after timeouts; False if it exists."""
    from obstore.exceptions import AlreadyExistsError  # noqa: PLC0415

    store, path = _store_and_path(file)
    refusals: tuple[type[Exception], ...] = (OSError, *_obstore_errors())
    try:
        _obstore().put(store, path, data, mode="create")
    except AlreadyExistsError:
        return False
    except refusals as error:
        if is_file(file):  # only the answer is lost
            return False
        if retries and is_put_timeout(error):
            return _put_new(file, data, retries - 1)
        raise store_error(file, error) from None
    return True


def move_files(folder: str, target: str) -> None:
    """Move the files of a folder in an object store to another folder there, one by one."""
    store, source_path = _store_and_path(folder)
    _, target_path = _store_and_path(target)
    for file in list_files(folder):
        with explaining_store_errors(folder):
            _obstore().rename(store, f"{source_path}/{file.name}", f"{target_path}/{file.name}")


def delete_folder(folder: str) -> None:
    if not is_store(folder):
        shutil.rmtree(folder, ignore_errors=True)
        return
    store, path = _store_and_path(folder)
    with explaining_store_errors(folder):
        for page in _obstore().list(store, f"{path}/"):
            _obstore().delete(store, [x["path"] for x in page])


def parquet_source(file: str) -> Any:  # noqa: ANN401  (Arrow takes either)
    """Return what Arrow's Parquet readers accept for a file: a local path, or an open object."""
    if not is_store(file):
        return file
    store, path = access.arrow_location(file)
    return store.open_input_file(path)


def parquet_file(file: str, **options: Any) -> pq.ParquetFile:  # noqa: ANN401  (Arrow's own words)
    if not is_store(file):
        return pq.ParquetFile(file, memory_map=True, **options)
    return pq.ParquetFile(parquet_source(file), pre_buffer=True, **options)


@contextmanager
def parquet_sink(folder: str, name: str) -> Iterator[Any]:
    """Yield a target for Arrow to write a Parquet file to, which replaces any file of that name.

    If the block fails, a local folder stays as it was. A store may keep an incomplete file that
    belongs to no table.
    """
    if is_store(folder):
        store, path = access.arrow_location(join_path(folder, name))
        sink = store.open_output_stream(path)
        yield sink
        sink.close()
        return
    waiting = Path(folder, f".{name}.{uuid.uuid4().hex}")
    try:
        yield waiting
        if waiting.exists():
            waiting.replace(Path(folder, name))
    except BaseException:
        waiting.unlink(missing_ok=True)
        raise


def unfinished_files(folder: str) -> list[FileEntry]:
    """List a local folder's temporary Parquet files: still being written, or left by a kill."""
    return (
        [] if is_store(folder) else [x for x in list_files(folder) if _UNFINISHED.fullmatch(x.name)]
    )


@contextmanager
def explaining_store_errors(location: str) -> Iterator[None]:
    """Turn object store errors in a `with` block into `StorageError`, except a missing file."""
    try:
        yield
    except (FileNotFoundError, StorageError):
        raise
    except (OSError, pa.ArrowException, *_obstore_errors()) as error:
        raise store_error(location, error) from None


def as_store_error(location: str, error: Exception) -> StorageError | None:
    """Convert a library's error to `StorageError` if an object store caused it; else None."""
    return store_error(location, error) if _STORE_ERROR.search(str(error)) else None


def is_put_timeout(error: Exception) -> bool:
    """Return whether an error is an object store's HTTP PUT that timed out without a retry."""
    return _LATE.search(str(error)) is not None


def store_error(location: str, error: Exception) -> StorageError:
    """Build the `StorageError` for a failed object store request, with secrets masked."""
    root, _ = split_store_uri(location)
    cause = " ".join(without_secrets(_error_summary(str(error))).split())
    return StorageError(
        f"object store {root} cannot be used ({cause}). Check the [storage] settings "
        "and the credentials in the environment"
    )


def _error_summary(text: str) -> str:
    message, _, document = _COLOUR.sub("", text).partition("Debug source")[0].partition("<")
    lines = [x.strip() for x in message.splitlines() if x.strip()]
    return " ".join([*lines[:4], *_CODE.findall(document)[:1]])[:700]


def _obstore_errors() -> tuple[type[Exception], ...]:
    """Return the errors that `obstore` raises, except the one for a file that already exists."""
    from obstore import exceptions as x  # noqa: PLC0415

    return (
        x.GenericError,
        x.InvalidPathError,
        x.JoinError,
        x.NotSupportedError,
        x.PreconditionError,
        x.NotModifiedError,
        x.PermissionDeniedError,
        x.UnauthenticatedError,
        x.UnknownConfigurationKeyError,
    )


def _store_and_path(location: str) -> tuple[Any, str]:
    root, below = split_store_uri(location)
    return access.object_store(root), below


def _obstore() -> Any:  # noqa: ANN401  (a module, loaded when it is first used)
    """Import `obstore`, which lakes in local folders do not need."""
    import obstore  # noqa: PLC0415

    return obstore
