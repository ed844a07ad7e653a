"""Read a cluster configuration from CSV, Parquet or Delta tables that have clwl's table names."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import reduce
from operator import and_
from pathlib import Path
from typing import Final
from urllib.parse import unquote

import pyarrow as pa
import pyarrow.compute as pc
import pyarrow.parquet

from clwl_spark.errors import IngestError, did_you_mean
from clwl_spark.logs import ignore_progress
from clwl_spark.mq.read.records import FileState
from clwl_spark.mq.read.texts import all_states
from clwl_spark.mq.text.archives import read_members
from clwl_spark.mq.text.encoding import decode_file
from clwl_spark.mq.text.lists import among
from clwl_spark.rows import group_by
from clwl_spark.snapshots.comparison import CONTENT
from clwl_spark.snapshots.input_files import Sources, parse_each_file
from clwl_spark.snapshots.status_tables import NOT_COMBINED
from clwl_spark.spark.filesystem.locations import source_name
from clwl_spark.tables import STATUS_TABLES

_PARQUET: Final = ".parquet"
_SUFFIXES: Final = frozenset({".csv", ".tsv", _PARQUET})
_DELTA_LOG: Final = "_delta_log"
_QMGR_FIELDS: Final = ("qmgr", "qmname", "clusqmgr", "observer")
"""Every table has one of these, unless it is mapped or names a folder."""
_SHOWN_LINES: Final = 25
_NULL_PARTITION: Final = "__HIVE_DEFAULT_PARTITION__"


def find_table_files(
    paths: Sequence[Path],
    sources: Sources,
    fetch: Callable[[Iterable[Path]], None] = lambda _files: None,
) -> dict[str, list[Path]]:
    """Return the files of each table under some paths; none if they hold MQ's own definitions.

    A table is a file such as `queues.csv`, or a folder `queues` with the parts that Spark wrote.
    A Delta table is returned as its folder.

    Args:
        fetch: downloads files that are only listed so far.

    Raises:
        IngestError: a file is a table but not named after one, or the other way round.
    """
    delta_tables = {file.parent.parent for file in sources.files if file.parent.name == _DELTA_LOG}
    plain = [file for file in sources.files if delta_tables.isdisjoint(file.parents)]
    others = [file for file in plain if not _has_table_suffix(file)]
    table_files = (*sorted(delta_tables), *filter(_has_table_suffix, plain))
    files_by_table = group_by(table_files, lambda file: _table_name(file, paths))
    if files_by_table.keys().isdisjoint(CONTENT):
        return {}
    with_status = []
    for file in others:
        fetch([file])
        one_file = Sources((file,), sources.named, sources.observer, sources.encoding)
        states = all_states(parse_each_file(one_file, ignore_progress))
        if any(map(_has_definitions, states)):
            _reject_status_tables(files_by_table, file)
            return {}
        if states:
            with_status.append(file)
    if with_status:
        raise IngestError(
            f"{source_name(with_status[0])} has MQ's own output, which cannot be combined with "
            "tables. Convert it to a table such as channel_status.csv, or move it"
        )

    for name, files in files_by_table.items():
        _require_whole_table(name, files[0])
    _reject_unread_tables(others, paths, sources)
    fetch(sources.files)
    return files_by_table


def _reject_status_tables(files_by_table: Mapping[str, Sequence[Path]], definitions: Path) -> None:
    """If such a table were skipped, a channel that is down would count as running."""
    for table in among(STATUS_TABLES, files_by_table):
        raise IngestError(
            f"{source_name(files_by_table[table][0])} is a table of channel status, and "
            f"{source_name(definitions)} has MQ's own definitions. {NOT_COMBINED}. To do without "
            "that status, move the table"
        )


def _has_table_suffix(file: Path) -> bool:
    return not _SUFFIXES.isdisjoint(suffix.lower() for suffix in file.suffixes)


def _has_definitions(state: FileState) -> bool:
    is_displayed = any("status" not in view.kind.lower() for view in state.views)
    return bool(state.objects or state.open) or is_displayed


def _stem(path: Path) -> str:
    return path.name.partition(".")[0].lower()


def _table_name(file: Path, paths: Sequence[Path]) -> str:
    names = []
    for path in (file, *file.parents):
        names.append(_stem(path))
        if path in paths:
            break
    return next(iter(among(names, CONTENT)), names[0])


def _require_whole_table(name: str, file: Path) -> None:
    # If a misspelled table were skipped, its objects would silently be missing.
    if name not in CONTENT:
        raise IngestError(
            f"{source_name(file)} is not named after a cluster configuration table. Rename or "
            f"move it; {did_you_mean(name, CONTENT)}"
        )
    if any((folder / _DELTA_LOG).is_dir() for folder in file.parents):
        raise IngestError(
            f"{source_name(file)} is part of a Delta table, whose files can include deleted rows. "
            "Specify the folder of the whole table"
        )


def _reject_unread_tables(others: Sequence[Path], paths: Sequence[Path], sources: Sources) -> None:
    """If `channel_status.txt` were skipped, a channel that is down would count as available."""
    reasons = dict.fromkeys(others, "not a CSV, Parquet or Delta table")
    reasons |= {Path(entry.file): entry.why for entry in sources.passed}
    for file, why in reasons.items():
        # The folder of all tables can have any name, such as `definitions`.
        below = [path for path in file.parents if any(root in path.parents for root in paths)]
        if any(_stem(path) in CONTENT for path in (file, *below)):
            raise IngestError(
                f"{source_name(file)} is named after a cluster configuration table, but it is "
                f"{why}. Save it as a .csv or .parquet file, or move it"
            )


def read_table_files(
    files: Sequence[Path], encoding: str | None, fields: Mapping[str, str]
) -> pa.Table:
    """Read one table's files, with lower-case names. Raise `IngestError` if one is unreadable."""
    from clwl_spark.snapshots.table_columns import split_zone  # noqa: PLC0415

    mapped = {split_zone(target, field)[0] for target, field in fields.items()}
    parts = []
    for file in files:
        try:
            if file.is_dir():
                rows = _read_delta(file)
            elif file.suffix.lower() == _PARQUET:
                rows = _read_parquet(file)
            else:
                rows = _read_csv(file, encoding, mapped)
            parts.append(pa.table(_columns_by_name(rows, file, mapped)))
        except (pa.ArrowException, OSError) as error:
            raise IngestError(
                f"{source_name(file)} cannot be read as a table ({error}). Export it again"
            ) from None
    return _concatenated(parts)


def _concatenated(parts: Sequence[pa.Table]) -> pa.Table:
    """Join the parts of a table. A column whose type differs between them becomes text."""
    types = defaultdict(set)
    for part in parts:
        for field in part.schema:
            types[field.name].add(field.type)

    alike = []
    for part in parts:
        columns = dict(zip(part.column_names, part.columns, strict=True))
        for name, cells in columns.items():
            if len(types[name]) > 1:
                columns[name] = _as_text(cells)
        alike.append(pa.table(columns))
    return pa.concat_tables(alike, promote_options="default")


def _as_text(cells: pa.ChunkedArray) -> pa.ChunkedArray:
    try:
        return cells.cast(pa.string())
    except pa.ArrowException:  # Lists and structs, which only the user's other columns can have.
        texts = [None if value is None else str(value) for value in cells.to_pylist()]
        return pa.chunked_array([texts], pa.string())


def _read_delta(folder: Path) -> pa.Table:
    # The slim distribution has no deltalake, and reads the other formats without it.
    from deltalake import DeltaTable, QueryBuilder  # noqa: PLC0415
    from deltalake.exceptions import DeltaError  # noqa: PLC0415

    try:
        table = DeltaTable(folder.absolute())  # A colon would make it a URI.
        # Unlike `to_pyarrow_table`, a query applies deletion vectors and renamed columns.
        return pa.table(QueryBuilder().register("rows", table).execute("SELECT * FROM rows"))
    except (DeltaError, pa.ArrowException, OSError) as error:
        cause = str(error).strip().splitlines()[0]
        raise IngestError(
            f"{source_name(folder)} cannot be read as a Delta table ({cause}). Read it with "
            "Spark, and pass the DataFrames by table name"
        ) from error


def _read_parquet(file: Path) -> pa.Table:
    rows = pyarrow.parquet.ParquetFile(file, coerce_int96_timestamp_unit="us").read()
    # pandas stores the index of a filtered DataFrame as a column.
    rows = rows.drop_columns([name for name in rows.column_names if name.startswith("__index_")])
    # Spark writes an instant as INT96, which Arrow takes for a time without a zone.
    for column in pyarrow.parquet.read_metadata(file).schema:
        if column.physical_type == "INT96" and column.path in rows.column_names:
            instants = rows[column.path].cast(pa.timestamp("us", "UTC"))
            rows = rows.set_column(rows.column_names.index(column.path), column.path, instants)
    return rows


def _read_csv(file: Path, encoding: str | None, mapped: set[str]) -> pa.Table:
    """Read a CSV file, which may be compressed, as text. An empty cell is null, unless quoted."""
    # A topology from MQ's own output never loads the CSV reader.
    from clwl_spark.mq.text import csv_rows  # noqa: PLC0415

    with file.open("rb") as stream:
        contents = [each.stream.read() for each in read_members(stream, str(file)) if each.stream]
    if len(contents) != 1:
        raise IngestError(
            f"{source_name(file)} has {len(contents)} files instead of one; unpack it"
        )
    text = f"{decode_file(contents[0], source_name(file), encoding)}\n".encode()
    head = text[: csv_rows.HEADER_BYTES]
    known = {*_QMGR_FIELDS, *mapped}
    header = csv_rows.choose_header(head, lambda names: not known.isdisjoint(map(str.lower, names)))
    if not header.text:  # Spark writes no header for a part without rows.
        return pa.table({})

    sample = [line.text for line in csv_rows.lines_with_cells(head, header.end)]
    names = csv_rows.fit_to_rows(header.cells, header.separator, sample)
    # The names can be blank or repeated, so the reader gets numbers.
    cells = [(str(number), pa.string()) for number in range(len(names))]
    schema = pa.schema([*cells, ("line", pa.int64())])
    faults: dict[int, str] = {}
    reader = csv_rows.CsvReader(
        text, header.separator, schema, lambda line, _, why: faults.update({line: why}), " "
    )
    rows = pa.concat_tables([schema.empty_table(), *reader.blocks(header.end, header.line + 1)])
    faults |= dict.fromkeys(reader.unclosed, csv_rows.UNCLOSED)
    if faults:
        shown = "; ".join(f"line {line}: {faults[line]}" for line in sorted(faults)[:_SHOWN_LINES])
        raise IngestError(
            f"{source_name(file)} has {len(faults):,} invalid row(s) ({shown}). Nothing was "
            "written. Correct the rows and try again"
        )
    # Exports that were joined repeat their header.
    is_header = reduce(and_, (pc.field(str(n)) == name for n, name in enumerate(names) if name))
    rows = rows.filter(~is_header | is_header.is_null())
    return rows.drop_columns("line").rename_columns(names)


def _columns_by_name(rows: pa.Table, file: Path, mapped: set[str]) -> dict[str, pa.ChunkedArray]:
    from clwl_spark.snapshots.table_columns import labels_by_name  # noqa: PLC0415

    labels = labels_by_name(source_name(file), rows.column_names)
    columns = {name: rows[label] for name, label in labels.items()}

    # A folder such as `day=2026-09-14` can be inside a table, or have a part of each table.
    is_outside = _stem(file) in CONTENT
    for folder in file.parents if columns else ():
        name, is_partition, value = folder.name.partition("=")
        if not is_outside and _stem(folder) in CONTENT:
            is_outside = True
            continue
        if not is_partition:
            break
        if is_outside and name.lower() not in mapped:  # `target=prod` is not about its queues.
            continue
        cell = pa.scalar(None if value == _NULL_PARTITION else unquote(value), pa.string())
        columns.setdefault(name.lower(), pa.chunked_array([pa.repeat(cell, rows.num_rows)]))
    return columns
