"""Find the files and Delta tables of a load, in local folders and in object stores."""

import hashlib
import zlib
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from clwl_spark.errors import InputError
from clwl_spark.lakehouse.load.read.identity import identifying_bytes
from clwl_spark.lakehouse.load.records.parts import HEAD_BYTES
from clwl_spark.lakehouse.load.source_tables.delta_tables import (
    separate_delta_tables,
    split_partition,
)
from clwl_spark.lakehouse.load.tabular.containers import PlainFile
from clwl_spark.lakehouse.load.tabular.file_table import replace_surrogates
from clwl_spark.mq.read.records import PassedOver
from clwl_spark.snapshots.input_files import NoFilesError, find_sources
from clwl_spark.spark.filesystem.locations import Location, StorePath
from clwl_spark.spark.filesystem.store_inputs import StoreFile, find_files

SourceFile = Path | StoreFile

_DETECTED_BYTES: Final = 4 * HEAD_BYTES
_GZIP: Final = b"\x1f\x8b"
_DELTA_LOG: Final = "/_delta_log/"


class NothingLoadedError(InputError):
    """No file has a usable record, or `strict` found a reject. The lake is unchanged."""


class NoRecordFilesError(NothingLoadedError, NoFilesError):
    """The folders are empty."""


@dataclass(frozen=True, slots=True)
class RecordSources:
    """The input of a load.

    Attributes:
        text: standard input, if it is read.
        passed: files that cannot be read, such as pipes.
        empty_folders: folders in a store without files. A misspelled one looks the same.
    """

    files: Sequence[SourceFile] = ()
    delta_tables: Sequence[Location] = ()
    text: bytes | None = field(default=None, repr=False)
    passed: Sequence[PassedOver] = ()
    empty_folders: Sequence[str] = ()

    @property
    def objects(self) -> list[StoreFile]:
        return [file for file in self.files if isinstance(file, StoreFile)]


def find_record_sources(locations: Sequence[Location]) -> RecordSources:
    """List the local files, and then those in stores.

    Raises:
        IngestError: a local path does not exist, or there are no files.
    """
    local = _find_local([path for path in locations if isinstance(path, Path)])
    files, tables, passed = list(local.files), list(local.delta_tables), list(local.passed)
    empty_folders = []
    for location in locations:
        if isinstance(location, StorePath):
            found = _find_in_store(location.uri)
            files += found.files
            tables += found.delta_tables
            if not (found.files or found.delta_tables):
                passed.append(PassedOver(location.uri, "it does not exist, or has no input files"))
                empty_folders.append(location.uri)

    if not (files or tables) and local.text is None:
        raise NoRecordFilesError(
            f"no files in {', '.join(map(str, locations))}: the folder is empty, or has only "
            "hidden, marker or temporary files. Check the export of the puts or MQ's records"
        )

    # Two locations can include the same file or table, which is then listed once.
    files = list({str(file): file for file in files}.values())
    return RecordSources(files, list(dict.fromkeys(tables)), local.text, passed, empty_folders)


def _find_local(paths: Sequence[Path]) -> RecordSources:
    """List the files and Delta tables under local paths. The result is empty if there are none.

    That is no error yet, because the load may also have files in a store.
    """
    try:
        sources = find_sources(paths)
    except NoFilesError:
        return RecordSources()
    files, tables = separate_delta_tables(sources.files, paths)
    return RecordSources(files, tables, sources.text, sources.passed)


def _find_in_store(uri: str) -> RecordSources:
    # A partition's folder also has files that the table's log has removed.
    if split_partition(StorePath(uri))[1]:
        return RecordSources(delta_tables=[StorePath(uri)])

    files = find_files(uri, skip_old_empty=True)
    # A Delta table is recognized by its log. Nothing under its root is an input by itself.
    roots = sorted({file.uri.partition(_DELTA_LOG)[0] for file in files if _DELTA_LOG in file.uri})
    prefixes = tuple(f"{root}/" for root in roots)
    other_files = [file for file in files if not file.uri.startswith(prefixes)]
    outermost_tables = [StorePath(root) for root in roots if not root.startswith(prefixes)]
    return RecordSources(other_files, outermost_tables)


def size_of(source: SourceFile) -> int:
    return source.size if isinstance(source, StoreFile) else source.stat().st_size


def read_bytes(source: SourceFile, start: int, length: int) -> bytes:
    if isinstance(source, StoreFile):
        return source.read(start, length)
    with source.open("rb") as file:
        file.seek(start)
        return file.read(length)


def unzipped_head(source: SourceFile) -> bytes | None:
    """Return the start of a file, decompressed if it is gzipped; None if it is damaged."""
    head = read_bytes(source, 0, _DETECTED_BYTES)
    if not head.startswith(_GZIP):
        return head
    try:
        # Unlike `gzip.decompress`, this accepts the start of a file. 31 selects gzip's format.
        return zlib.decompressobj(wbits=31).decompress(head, _DETECTED_BYTES)
    except zlib.error:
        return None


def is_record_file(source: SourceFile, encoding: str | None) -> bool:
    """Return whether a file has MQ's traces, events or statistics."""
    _, has_records = identifying_bytes(unzipped_head(source) or b"", encoding)
    return has_records


def on_disk(source: SourceFile, folder: Path) -> PlainFile:
    """Return a source as a local file. An object is downloaded to `folder`, but only once."""
    if isinstance(source, Path):
        return PlainFile(replace_surrogates(str(source)), source)
    copy = folder / hashlib.sha256(source.uri.encode()).hexdigest()
    if not copy.exists():
        source.download(copy)
    return PlainFile(source.uri, copy)
