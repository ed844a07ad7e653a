"""List and download the input files in an object store."""

import os
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path, PurePosixPath
from typing import Any, Final, TypeVar

from clwl_spark.errors import StorageError
from clwl_spark.mq.text.markers import is_marker_of_size
from clwl_spark.spark.filesystem import access
from clwl_spark.spark.filesystem.files import explaining_store_errors, store_error
from clwl_spark.spark.filesystem.locations import split_store_uri

_Item = TypeVar("_Item")
_Result = TypeVar("_Result")
_REQUESTS_AT_ONCE: Final = 8
_REQUEST_BYTES: Final = 8 << 20
"""The timeout applies to a whole request, so a large file takes several."""


@dataclass(frozen=True, slots=True)
class StoreFile:
    """An object as it was listed. Reading fails if it has changed since."""

    uri: str
    size: int
    modified: datetime
    e_tag: str | None

    def __str__(self) -> str:
        return self.uri

    @property
    def version(self) -> str:
        """A text that changes when the object is written again."""
        # A listing and a HEAD request can differ in the quotes and in fractions of a second.
        e_tag = (self.e_tag or "").strip('"')
        return f"{e_tag} {self.size} {int(self.modified.timestamp())}"

    def read(self, start: int, length: int) -> bytes:
        """Return up to `length` bytes."""
        from obstore.exceptions import PreconditionError  # noqa: PLC0415  (slow to import)

        if start >= self.size:
            return b""
        root, key = split_store_uri(self.uri)
        options = {"range": (start, min(start + length, self.size)), "if_match": self.e_tag}
        with explaining_store_errors(self.uri):
            try:
                return bytes(access.object_store(root).get(key, options=options).bytes())
            except (FileNotFoundError, PreconditionError):
                raise StorageError(
                    f"{self.uri} was replaced or deleted while it was read. Try again when the "
                    "export has finished"
                ) from None

    def download(self, target: Path) -> None:
        target.parent.mkdir(parents=True, exist_ok=True)
        with target.open("wb") as copy:
            for start in range(0, self.size, _REQUEST_BYTES):
                copy.write(self.read(start, _REQUEST_BYTES))
        seconds = self.modified.timestamp()
        os.utime(target, (seconds, seconds))


def in_threads(request: Callable[[_Item], _Result], items: Iterable[_Item]) -> list[_Result]:
    """Send a request for each item, several at a time."""
    with ThreadPoolExecutor(_REQUESTS_AT_ONCE) as pool:
        return list(pool.map(request, items))


def find_file(uri: str) -> StoreFile | None:
    """Return the object at a URI; None if the store answers that there is none."""
    root, key = split_store_uri(uri)
    try:
        with explaining_store_errors(uri):
            return _store_file(root, access.object_store(root).head(key)) if key else None
    except FileNotFoundError:
        return None


def find_files(uri: str, *, skip_old_empty: bool = False) -> list[StoreFile]:
    """Return a file itself, or all files below a folder except hidden files and markers.

    A store does not distinguish a missing folder from an empty one.

    Args:
        skip_old_empty: leave out the empty objects that are older than another file. It takes a
            request to find out whether one is a file or a folder.

    Raises:
        StorageError: the store does not answer or denies access, or the bucket does not exist.
    """
    listed = {PurePosixPath(file.uri).relative_to(uri): file for file in list_below(uri)}
    if not listed:
        single = find_file(uri)
        return [single] if single else []

    # Consoles and Hadoop represent a folder as an empty object, listed without its final slash.
    folders = {parent for name in listed for parent in name.parents}
    candidates = []
    for name, file in sorted(listed.items()):
        is_hidden = any(part.startswith(".") for part in name.parts)
        is_folder = not file.size and name in folders
        if not (is_hidden or is_folder or is_marker_of_size(name, file.size)):
            candidates.append(file)
    if skip_old_empty and candidates:
        newest = max(file.modified for file in candidates)
        candidates = [file for file in candidates if file.size or file.modified == newest]
    return [file for file in candidates if file.size or find_file(file.uri)]


def list_below(uri: str) -> list[StoreFile]:
    """Return all objects below a folder, including hidden ones and markers."""
    root, key = split_store_uri(uri)
    try:
        with explaining_store_errors(uri):
            pages = access.object_store(root).list(key or None)
            return [_store_file(root, entry) for page in pages for entry in page]
    except FileNotFoundError as error:  # Only a missing bucket makes a listing fail in this way.
        raise store_error(uri, error) from None


def _store_file(root: str, entry: dict[str, Any]) -> StoreFile:
    uri = f"{root}/{entry['path']}"
    return StoreFile(uri, entry["size"], entry["last_modified"], entry["e_tag"])
