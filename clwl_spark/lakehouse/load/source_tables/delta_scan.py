"""Read the rows of a user's Delta table, or of some of its files, with delta-rs's scan.

The scan applies deletion vectors, column mapping and partition values.

Source: "Delta Transaction Log Protocol": add file, deletion vector descriptor.
"""

import json
import re
import string
import tempfile
import uuid
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path, PurePosixPath
from typing import Any, Final

import pyarrow as pa
from deltalake import DeltaTable, QueryBuilder
from deltalake.exceptions import DeltaError

from clwl_spark.lakehouse.store.creation import LOG
from clwl_spark.rows import without_empty, without_nulls
from clwl_spark.spark.filesystem.locations import is_uri

AddedFile = Mapping[str, Any]
"""An `add` action of a commit."""

_IN_ORDER: Final = {"datafusion.execution.target_partitions": "1"}
"""Puts of the same time are numbered in the order of their rows, which `DeltaTable.scan` mixes."""
_NOT_FOUND: Final = re.compile(
    r"Object at location (?P<object>.*?) not found|File not found: (?P<file>\S+)"
)
_COLUMN_MAPPING: Final = "delta.columnMapping.mode"
_Z85: Final = string.digits + string.ascii_letters + ".-:+=^!/*?&<>()[]{}@%$#"
_UUID_LETTERS: Final = 20


def arrow_schema(table: DeltaTable) -> pa.Schema:
    return pa.schema(table.schema().to_arrow())


def scan_table(table: DeltaTable, condition: str = "true") -> Iterator[pa.Table]:
    """Yield the rows that meet a condition in DataFusion's SQL.

    Raises:
        FileNotFoundError: a data file or deletion vector is missing, also in an object store.
    """
    # _IN_ORDER keeps the rows in order, by which puts of the same time are numbered.
    query = QueryBuilder(_IN_ORDER).register("puts", table)
    yield from _select_puts(query, condition, arrow_schema(table))


def scan_files(
    table: DeltaTable, files: Iterable[AddedFile], condition: str = "true"
) -> Iterator[pa.Table]:
    """Yield the rows of some data files of a table that meet a condition.

    The files can belong to any version that has the table's current columns. delta-rs cannot scan
    selected files, so a temporary table is created whose log lists only these files.

    `files` are `add` actions from the table's log.
    """
    root = table.table_uri.rstrip("/")
    added = [{"add": _with_absolute_paths(file, root)} for file in files]
    if not added:
        return

    with tempfile.TemporaryDirectory(prefix="clwl-load-") as clone:
        log = Path(clone, LOG)
        log.mkdir()
        actions = [*_creating_actions(table), *added]
        (log / f"{0:020}.json").write_text("\n".join(map(json.dumps, actions)), encoding="utf-8")
        # Registering the original gives the query its object store, with the credentials.
        query = QueryBuilder(_IN_ORDER).register("original", table)
        query.register("puts", DeltaTable(clone))
        yield from _select_puts(query, condition, arrow_schema(table))


def _select_puts(query: QueryBuilder, condition: str, schema: pa.Schema) -> Iterator[pa.Table]:
    """Yield the matching rows of the table that `query` has registered as "puts"."""
    try:
        batches = query.execute(f"SELECT * FROM puts WHERE {condition}")  # noqa: S608
        # Without a schema, text and bytes would come as views, which few of Arrow's functions take.
        for batch in pa.RecordBatchReader.from_stream(batches, schema):
            yield pa.table(batch)
    except (DeltaError, pa.ArrowException) as error:
        # The errors of the scan have no classes of their own.
        missing = _NOT_FOUND.search(str(error))
        if missing:
            path = missing["object"] or missing["file"]
            raise FileNotFoundError(f"its file {path} is missing") from None
        raise


def _creating_actions(table: DeltaTable) -> list[dict[str, Any]]:
    """Return the log actions that create an empty table with the same columns as `table`.

    They have only the settings that are needed to read its files.
    """
    protocol = table.protocol()
    versions: dict[str, Any] = {
        "minReaderVersion": protocol.min_reader_version,
        "minWriterVersion": protocol.min_writer_version,
        "readerFeatures": protocol.reader_features,
        "writerFeatures": protocol.writer_features,
    }
    metadata = table.metadata()
    mapping = metadata.configuration.get(_COLUMN_MAPPING)
    description = {
        "id": metadata.id,
        "format": {"provider": "parquet", "options": {}},
        "schemaString": table.schema().to_json(),
        "partitionColumns": metadata.partition_columns,
        "configuration": without_empty({_COLUMN_MAPPING: mapping}),
    }
    return [{"protocol": without_nulls(versions)}, {"metaData": description}]


def _with_absolute_paths(file: AddedFile, root: str) -> AddedFile:
    """Return an `add` action with absolute paths for its data file and deletion vector.

    The action can then be used in the log of a table in another folder.
    """
    absolute = dict(file)
    if not (is_uri(file["path"]) or file["path"].startswith(("/", "file:"))):
        absolute["path"] = f"{root}/{file['path']}"

    vector = file.get("deletionVector")
    # The storage type "u" names a file by a UUID, and "p" by its absolute path.
    if vector and vector["storageType"] == "u":
        path = f"{root}/{_vector_file(vector['pathOrInlineDv'])}"
        absolute["deletionVector"] = vector | {"storageType": "p", "pathOrInlineDv": path}
    return absolute


def _vector_file(descriptor: str) -> str:
    """Return the path of a deletion vector's file, relative to the table's root.

    `descriptor` is an optional folder name, followed by the file's UUID as 20 characters of Z85, a
    base-85 encoding.
    """
    folder = descriptor[:-_UUID_LETTERS]
    letters = descriptor[-_UUID_LETTERS:]
    uuid_number = 0
    for start in range(0, _UUID_LETTERS, 5):  # Five letters stand for four bytes.
        four_bytes = 0
        for letter in letters[start : start + 5]:
            four_bytes = four_bytes * len(_Z85) + _Z85.index(letter)
        uuid_number = uuid_number << 32 | four_bytes
    return str(PurePosixPath(folder, f"deletion_vector_{uuid.UUID(int=uuid_number)}.bin"))
