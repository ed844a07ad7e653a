"""Load puts from a Delta table, in a local folder or an object store.

A table grows by versions as a text file grows by bytes: the rows appended since the loaded version
are new. Files that were only rewritten, as by OPTIMIZE, hold no new rows.
"""

import hashlib
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Final
from urllib.parse import unquote

import pyarrow as pa
from deltalake import DeltaTable
from deltalake.exceptions import DeltaError

from clwl_spark.filesystem.access import delta_options
from clwl_spark.filesystem.files import as_store_error, is_file, read_text
from clwl_spark.filesystem.locations import Location, StorePath
from clwl_spark.store.delta_log import parse_commit
from clwl_spark.store.protocol import files_dataset, unreadable_features
from clwl_spark.traffic.ledger import LoadedContents, NewPart
from clwl_spark.traffic.model import FileOptions, LoadFile
from clwl_spark.traffic.put_tables import add_table_puts
from clwl_spark.traffic.spool import spool_tables
from clwl_spark.traffic.tabular.file_table import FileTable, LoadReject, UnreadableFileError

_LOG: Final = "_delta_log"
_HANDLED: Final = ("deletionVectors", "variantType")
"""delta-rs enables both together. A variant is stored as a struct, and holds no column of a put."""


def separate_delta_tables(files: Iterable[Path]) -> tuple[list[Path], list[Path]]:
    """Return the files that are outside any Delta table, and the root folders of the rest."""
    plain: list[Path] = []
    tables: dict[Path, None] = {}
    cache: dict[Path, Path | None] = {}
    for file in files:
        root = _enclosing_table(file.parent, cache)
        if root is None:
            plain.append(file)
        else:
            tables[root] = None
    return plain, [*tables]


def _enclosing_table(folder: Path, cache: dict[Path, Path | None]) -> Path | None:
    """Return the outermost Delta table that a folder is or is inside; None if there is none."""
    if folder not in cache:
        above = None if folder == folder.parent else _enclosing_table(folder.parent, cache)
        cache[folder] = above or (folder if (folder / _LOG).is_dir() else None)
    return cache[folder]


def read_delta_folder(
    folder: Location, loaded: LoadedContents, options: FileOptions
) -> LoadFile | None:
    """Read the puts appended to a Delta table since its last load; None if it is unchanged."""
    name = str(folder)
    try:
        if isinstance(folder, StorePath):
            table = DeltaTable(name, storage_options=delta_options(name))
        else:
            table = DeltaTable(folder.absolute())  # a colon would make it a URI
        size = table.version() + 1
        file = LoadFile(name, loaded.new_part(_table_hashes(table), options.bounds.name), size)
        if (start := file.part.start) == size:
            return None
        add_table_puts(
            file, FileTable(_read_versions(table, folder, range(start, file.size))), options
        )
    except (DeltaError, UnreadableFileError, OSError, ValueError) as error:
        of_store = as_store_error(name, error) if isinstance(folder, StorePath) else None
        if of_store:
            raise of_store from None
        file = LoadFile(name, NewPart(0, name), 0)
        file.rejects.append(LoadReject(name, 0, "", f"cannot read the Delta table: {error}"))
    file.drop_written_tables()
    return file


def version_hashes(folder: Path) -> dict[int, str]:
    """Map version + 1 to a fingerprint for each version of a Delta table; {} if it is unreadable.

    The fingerprints show which versions of this input table were already loaded.
    """
    try:
        return _table_hashes(DeltaTable(folder.absolute()))
    except (DeltaError, OSError):
        return {}


def _table_hashes(table: DeltaTable) -> dict[int, str]:
    """Map version + 1 to a fingerprint for each version of a Delta table, to spot loaded ones."""
    return hash_versions(str(table.metadata().id), table.version() + 1)


def hash_versions(table_id: str, versions: int) -> dict[int, str]:
    """Map 1..`versions` to a hash of the number and a Delta table's ID, to spot loaded ones."""
    sizes = range(1, versions + 1)
    return {x: hashlib.sha256(f"delta {table_id} {x}".encode()).hexdigest() for x in sizes}


def _read_versions(table: DeltaTable, folder: Location, versions: range) -> pa.Table:
    """Read the rows that a range of Delta versions appended, or all rows if it starts at 0."""
    schema = pa.schema(table.schema().to_arrow())
    if versions.start == 0:
        return spool_tables(schema, _live_rows(table, schema))
    return spool_tables(schema, _appended_rows(table, schema, folder, versions))


def _appended_rows(
    table: DeltaTable, schema: pa.Schema, folder: Location, versions: range
) -> Iterator[pa.Table]:
    """Yield the rows of the files that a range of Delta versions added."""
    for version in versions:
        if added := set(_appended_files(folder, version)):
            table.load_as_version(version)
            yield from _live_rows(table, schema, added)


def _live_rows(
    table: DeltaTable, schema: pa.Schema, names: set[str] | None = None
) -> Iterator[pa.Table]:
    """Yield the rows of a table's files, or the named ones, that no deletion vector removes."""
    features = unreadable_features(table)
    if unknown := [x for x in features if x not in _HANDLED]:
        raise UnreadableFileError(
            f"it uses the feature {', '.join(unknown)}, which clwl cannot read from a folder. Read "
            "the table with Spark and pass it to load_frame, or export it as Parquet"
        )
    kept = _rows_kept(table) if features else {}
    for file in files_dataset(table, _HANDLED).get_fragments():
        if names is None or _ends_with_any(file.path, names):
            mask, at = kept.get(Path(unquote(table.table_uri), file.path)), 0
            for batch in file.to_batches(schema, batch_readahead=1):
                yield pa.table(batch if mask is None else batch.filter(mask.slice(at, len(batch))))
                at += len(batch)


def _rows_kept(table: DeltaTable) -> dict[Path, pa.Array]:
    """Map each data file that has a deletion vector to a mask of its remaining rows."""
    vectors = pa.table(table.deletion_vectors())
    pairs = zip(vectors["filepath"].to_pylist(), vectors["selection_vector"], strict=True)
    return {Path(unquote(uri)): mask.values for uri, mask in pairs}


def _appended_files(folder: Location, version: int) -> Iterator[str]:
    """Yield the paths of the data files that one version of a Delta table appends.

    Raises:
        UnreadableFileError: the version changes or deletes rows, or is no longer in the log.
    """
    log = str(folder / _LOG / f"{version:020}.json")
    if not is_file(log):
        raise UnreadableFileError(
            f"version {version} is no longer in the table's log, so clwl cannot determine which "
            "rows are new since the last load. Export the new rows to files and load those"
        )
    for action in parse_commit(read_text(log)):
        if action.get("remove", {}).get("dataChange"):
            raise UnreadableFileError(
                f"the Delta table's version {version} changes or deletes rows that may "
                "already be loaded. clwl can only follow appends: load from an append-only table"
            )
        if action.get("add", {}).get("dataChange"):
            yield unquote(action["add"]["path"])


def _ends_with_any(path: str, names: set[str]) -> bool:
    """Return whether a path is, or ends with, one of the relative paths in `names`."""
    return path in names or any(path.endswith(f"/{x}") for x in names)
