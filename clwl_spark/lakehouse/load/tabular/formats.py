"""Read a file as a table, and detect from its content whether it is CSV, JSON, Parquet or Arrow.

Text stays text here; `cells` converts it column by column.
"""

import re
from collections.abc import Iterator, Mapping
from functools import cache
from typing import Final

import pyarrow as pa
import pyarrow.parquet as pq

from clwl_spark.errors import is_full_disk
from clwl_spark.lakehouse.load.spool import SLICE, end_of_line, mapped_bytes, spool_tables
from clwl_spark.lakehouse.load.tabular.csv_tables import find_header, read_csv_table
from clwl_spark.lakehouse.load.tabular.file_table import FileTable, UnreadableFileError
from clwl_spark.lakehouse.load.tabular.json_tables import BETWEEN, read_json_table
from clwl_spark.mq.read.records import MAX_REJECT_TEXT
from clwl_spark.mq.text.csv_rows import HEADER_BYTES
from clwl_spark.mq.text.encoding import encoding_from_bom, to_utf8
from clwl_spark.mq.traffic.read import Bytes, RejectedRecord
from clwl_spark.tables.cells import with_valid_utf8

PARQUET: Final = b"PAR1"
ARROW: Final = b"ARROW1"
_BEGINNING: Final = 4 << 10
_PARQUET_ROWS_IN_MEMORY: Final = 1 << 18
_BLOCK: Final = 8 << 20
_JSON: Final = re.compile(rf"{BETWEEN}(?P<bracket>\{{|\[(?![A-Za-z][\w ]*\]))".encode())
"""The start of JSON, but not of a header with SQL Server's [Name]."""
_LINE_END: Final = re.compile(rb"\r\n?|\n|\Z")


def read_file_table(
    data: Bytes, user_mapping: Mapping[str, str], encoding: str | None = None
) -> FileTable:
    """Read a CSV, JSON, Parquet or Arrow file as a table, or raise `UnreadableFileError`.

    `user_mapping` has the fields of --map, which help to find the puts in it.
    """
    if not is_text(data):
        return FileTable(_read_parquet_or_arrow(data))
    text = file_as_utf8(data, encoding)
    if _JSON.match(text):
        return read_json_table(text, user_mapping)
    return read_csv_table(text, user_mapping)


def _read_parquet_or_arrow(data: Bytes) -> pa.Table:
    try:
        source = pa.BufferReader(pa.py_buffer(data))
        if data[:4] == PARQUET:
            rows = _read_parquet(source)
        else:
            rows = pa.ipc.open_file(source).read_all()
            rows.validate(full=True)  # Damaged data would otherwise crash the process.
        names = rows.column_names
    except (pa.ArrowException, OSError, UnicodeError) as error:
        if isinstance(error, MemoryError) or is_full_disk(error):
            raise  # The file is not at fault.
        raise UnreadableFileError(
            f"the file is truncated or damaged ({error}). Copy or export it again"
        ) from error
    if len({*names}) < len(names):
        raise UnreadableFileError(
            "the file has duplicate field names: give each field a different name"
        )
    return rows.rename_columns(names)


def _read_parquet(source: pa.BufferReader) -> pa.Table:
    """Read a Parquet file. A large one is copied to a temporary file, to save memory."""
    file = pq.ParquetFile(source, coerce_int96_timestamp_unit="us")
    if file.metadata.num_rows <= _PARQUET_ROWS_IN_MEMORY:
        return with_valid_utf8(pq.read_table(source, coerce_int96_timestamp_unit="us"))
    # Arrow cannot read a nested dictionary in batches that span row groups.
    parts = (
        with_valid_utf8(pa.table(batch))
        for group in range(file.num_row_groups)
        for batch in file.iter_batches(SLICE, [group])
    )
    no_rows = pa.Table.from_batches([], file.schema_arrow)
    return spool_tables(with_valid_utf8(no_rows).schema, parts)


def can_grow(data: Bytes) -> bool:
    """Return whether a file's format allows appending rows: it is text, and not a JSON list."""
    start = _JSON.match(to_utf8(data[:_BEGINNING]))
    return is_text(data) and (start is None or start["bracket"] != b"[")


def is_text(data: Bytes) -> bool:
    """Return whether a file is neither Parquet nor Arrow."""
    return data[:4] != PARQUET and data[:6] != ARROW


def count_line_feeds(data: Bytes, start: int, stop: int) -> int:
    """Count the line feeds between two byte offsets, reading 8 MiB at a time."""
    offsets = range(start, stop, _BLOCK)
    return sum(data[offset : min(offset + _BLOCK, stop)].count(b"\n") for offset in offsets)


def start_of_line(data: Bytes, from_end: int) -> int:
    """Return the byte offset of a file's last line, or of the one `from_end` lines before it."""
    codec = encoding_from_bom(data[:4])
    if codec is None:
        line_feed = len(data)
        for _ in range(from_end + 1):
            line_feed = data.rfind(b"\n", 0, max(line_feed, 0))
        return line_feed + 1

    # In UTF-16 and UTF-32, the byte of a line feed can be part of another character.
    text = data[:].decode(codec, "replace")
    last_lines = "\n".join(text.split("\n")[-from_end - 1 :])
    text_before = text[: len(text) - len(last_lines)]
    return len(text_before.encode(codec))


def read_appended_rows(
    data: Bytes, start: int, user_mapping: Mapping[str, str], encoding: str | None = None
) -> FileTable:
    """Read the rows that were appended to a text file after its first `start` bytes were loaded.

    If the last line had no end when it was loaded, and it now continues, the rest is rejected.

    Raises:
        UnreadableFileError: it is not a table.
    """
    codec = encoding_from_bom(data[:4])
    # The appended bytes need the file's byte order mark to be decoded. The head has the CSV header.
    byte_order_mark = "\ufeff".encode(codec) if codec else b""
    appended = to_utf8(byte_order_mark + data[start:], encoding)
    head = to_utf8(data[: min(start, HEADER_BYTES)], encoding)
    # A file without line feeds may end its lines with carriage returns.
    line = 1 + (count_line_feeds(data, 0, start) or data[:start].count(b"\r"))

    rejects = []
    loaded_end = data[max(start - 4, 0) : start]
    if not _ends_with_whole_line(loaded_end, appended, codec or "utf-8"):
        rest_of_line, appended = _LINE_END.split(appended, maxsplit=1)
        if rest := rest_of_line.strip():
            why = (
                "the start of this line was loaded earlier, while the line was still incomplete, "
                "so the rest is rejected"
            )
            rejects = [RejectedRecord(line, rest[:MAX_REJECT_TEXT].decode(errors="replace"), why)]
        line += 1
    if not appended.strip():
        return FileTable(pa.table({}), line, rejects)

    if _JSON.match(head):
        table = read_json_table(appended, user_mapping, line)
    else:
        table = read_csv_table(appended, user_mapping, find_header(head, user_mapping), line)
    table.refused = rejects + table.refused
    # The rows that were loaded before are read again only if a later step asks for them.
    table.earlier = cache(lambda: read_file_table(data[:start], user_mapping, encoding).rows)
    return table


def _ends_with_whole_line(loaded: bytes, appended: bytes, codec: str) -> bool:
    if loaded.endswith("\n".encode(codec)):
        return True
    return loaded.endswith("\r".encode(codec)) and not appended.startswith(b"\n")


def file_as_utf8(data: Bytes, encoding: str | None = None) -> Bytes:
    """Convert a file to UTF-8. Only UTF-16 and UTF-32 need the whole file in memory for that."""
    # Bytes are already in memory. A byte order mark or a zero byte suggests UTF-16 or UTF-32, which
    # cannot be split at line feeds.
    if isinstance(data, bytes) or encoding_from_bom(data[:4]) or data.find(b"\0") >= 0:
        return to_utf8(data[:], encoding)
    # `to_utf8` returns its argument if that needs no conversion.
    if all(to_utf8(block) is block for block in _blocks_of_lines(data)):
        return data
    return mapped_bytes(to_utf8(block, encoding) for block in _blocks_of_lines(data))


def _blocks_of_lines(data: Bytes) -> Iterator[bytes]:
    start = 0
    while start < len(data):
        stop = end_of_line(data, start + _BLOCK)
        yield data[start:stop]
        start = stop
