"""Export a snapshot as one MQSC file per queue manager. Workers generate the contents."""

import json
import re
from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final
from urllib.parse import quote

import pandas as pd
from pyspark.sql import functions as F

from clwl_spark.errors import InputError, UsageError
from clwl_spark.snapshots.catalog import require_snapshots
from clwl_spark.snapshots.definitions import Omission
from clwl_spark.snapshots.mqsc_writer import qmgr_file_contents
from clwl_spark.snapshots.qmgr_rows import (
    JSON_COLUMN,
    OWNER_COLUMN,
    TABLE_COLUMN,
    group_by_table,
    rows_as_json,
)
from clwl_spark.snapshots.table_source import TableSource

SUFFIX: Final = ".mqsc"
_FILES_SCHEMA: Final = (
    f"{OWNER_COLUMN} string, contents array<string>, rows int, left_out array<array<string>>"
)


@dataclass(slots=True)
class ExportSummary:
    """What an export wrote.

    Attributes:
        files: in the order of the queue managers.
        texts: the contents instead, if no folder was specified.
        rows: how many rows were exported.
        left_out: the rows and attributes that no file can express.
    """

    files: list[Path] = field(default_factory=list)
    texts: list[str] = field(default_factory=list)
    rows: int = 0
    left_out: list[Omission] = field(default_factory=list)


def export_snapshot(
    source: TableSource, snapshot_id: str, qmgr: str | None, folder: Path | None
) -> ExportSummary:
    """Write a snapshot as MQSC and DISPLAY output, which `ingest` reads back to the same rows.

    Args:
        qmgr: export only this queue manager's definitions and view.
        folder: a new or empty folder for files such as `QM1.mqsc`. Rows that contradict each other
            go to `QM1~2.mqsc` and so on. With None, the contents are returned.

    Raises:
        InputError: there is no such snapshot, or it has nothing to export.
        UsageError: the folder has files, or cannot be created.
    """
    require_snapshots(source, snapshot_id)
    if folder is not None:
        _make_empty_folder(folder)
    exported = ExportSummary()
    with _emptying_on_error(folder):
        rows = rows_as_json(source, snapshot_id)
        if qmgr is not None:
            rows = rows.where(F.col(OWNER_COLUMN) == qmgr)
        grouped = rows.groupBy(OWNER_COLUMN).agg(
            F.collect_list(F.struct(TABLE_COLUMN, JSON_COLUMN)).alias("rows")
        )
        exports = grouped.mapInPandas(_generate_files, _FILES_SCHEMA).orderBy(OWNER_COLUMN)
        for row in exports.toLocalIterator():
            exported.rows += row["rows"]
            exported.left_out += [Omission(*omission) for omission in row["left_out"]]
            if folder is not None:
                exported.files += _write_files(folder, row[OWNER_COLUMN], row["contents"])
                continue
            # Only a queue manager's first file is returned, since a second would undo it.
            exported.texts += row["contents"][:1]
            if (more := len(row["contents"]) - 1) > 0:
                why = (
                    f"{more} more file(s) with different definitions of the same objects; use "
                    "--out FOLDER to export them"
                )
                exported.left_out.append(Omission(row[OWNER_COLUMN], "", why))
    if not exported.files and not exported.texts:
        of_whom = f" for {qmgr}" if qmgr else ""
        raise InputError(
            f"snapshot '{snapshot_id}' has nothing{of_whom} to export. Run `clwl snapshots` to "
            "see what each snapshot contains"
        )
    return exported


@contextmanager
def _emptying_on_error(folder: Path | None) -> Iterator[None]:
    """Delete the folder's files if the block fails, because a partial export would mislead."""
    try:
        yield
    except BaseException:
        if folder is not None:
            for file in folder.iterdir():
                file.unlink()
        raise


def _generate_files(batches: Iterator[pd.DataFrame]) -> Iterator[pd.DataFrame]:
    for batch in batches:
        records = [
            _generate_qmgr_files(qmgr, rows)
            for qmgr, rows in zip(batch[OWNER_COLUMN], batch["rows"], strict=True)
        ]
        yield pd.DataFrame(records, columns=[OWNER_COLUMN, "contents", "rows", "left_out"])


def _generate_qmgr_files(qmgr: str, rows: Collection[Mapping[str, str]]) -> tuple[object, ...]:
    tables = group_by_table([(row[TABLE_COLUMN], json.loads(row[JSON_COLUMN])) for row in rows])
    contents, left_out = qmgr_file_contents(qmgr, tables)
    omitted_rows = sum(not omission.column for omission in left_out)
    omissions = [[omission.row, omission.column, omission.why] for omission in left_out]
    return qmgr, contents, len(rows) - omitted_rows, omissions


def _make_empty_folder(folder: Path) -> None:
    """Create the folder, which must be empty: an earlier export would be read with the new one."""
    try:
        folder.mkdir(parents=True, exist_ok=True)
        has_files = any(folder.iterdir())
    except OSError as error:
        raise UsageError(
            f"cannot create --out {folder} ({error.strerror}); specify a new folder"
        ) from error
    if has_files:
        raise UsageError(f"--out {folder} is not empty; specify a new folder")


def _write_files(folder: Path, qmgr: str, contents: list[str]) -> list[Path]:
    """Write one queue manager's files, escaping `/` and `%` in their names.

    A leading dot is escaped too, because `ingest` skips hidden files.
    """
    name = re.sub(r"^\.", "%2E", quote(qmgr, safe=""))
    paths = []
    for number, text in enumerate(contents, 1):
        part = f"~{number}" if number > 1 else ""
        path = folder / f"{name}{part}{SUFFIX}"
        path.write_text(text, encoding="utf-8")
        paths.append(path)
    return paths
