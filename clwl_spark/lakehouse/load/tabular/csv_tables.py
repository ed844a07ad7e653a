"""Read a CSV file of puts as a table of text cells."""

from collections import Counter
from collections.abc import Mapping

import pyarrow as pa

from clwl_spark.lakehouse.load.spool import TableSpool
from clwl_spark.lakehouse.load.tabular.file_table import LINES, FileTable, UnreadableFileError
from clwl_spark.mq.text.csv_rows import (
    HEADER_BYTES,
    MAX_CELLS,
    UNCLOSED,
    CsvReader,
    Header,
    choose_header,
    fit_to_rows,
    lines_with_cells,
)
from clwl_spark.mq.traffic.read import Bytes
from clwl_spark.tables.puts.mapping import NEEDED, count_needed_columns


def read_csv_table(
    text: Bytes, user_mapping: Mapping[str, str], header: Header | None = None, first_line: int = 1
) -> FileTable:
    """Read UTF-8 CSV as a table of text cells; raise `UnreadableFileError` if it is not one.

    `user_mapping` helps to find the header. For the part that a file grew by, pass the file's
    `header` and the part's `first_line`.
    """
    head = text[:HEADER_BYTES]
    table = FileTable(pa.table({}))
    start = 0
    if header is None:
        header = find_header(head, user_mapping)
        if not header.text:
            raise UnreadableFileError("the file is empty")
        start = header.end
        first_line = header.line + 1
        # `top` is the first line with values. Any such line above the header is a title.
        top = next(lines_with_cells(head))
        if top.line < header.line:
            why = f"this line was skipped as a title; the header is in line {header.line}"
            table.warnings.append((top.line, why))

    sample = [line.text for line in lines_with_cells(head, start)]
    names = _field_names(header, sample)
    table.first_line = first_line
    schema = pa.schema([*((name, pa.string()) for name in names), (LINES, pa.int64())])
    reader = CsvReader(text, header.separator, schema, table.reject)
    spool = TableSpool(schema)
    for rows in reader.blocks(start, first_line):
        spool.write(rows)
    table.rows = spool.table()
    if reader.unclosed:
        why = (
            f"{UNCLOSED} in {len(reader.unclosed):,} line(s); it is read as part of the value. "
            "Check those lines for a missing closing quote"
        )
        table.warnings.append((reader.unclosed[0], why))
    return table


def find_header(text: bytes, user_mapping: Mapping[str, str] | None = None) -> Header:
    """Find a CSV file's header: the line that names the fields that a put needs."""
    return choose_header(
        text, lambda names: count_needed_columns(names, user_mapping or {}) == len(NEEDED)
    )


def _field_names(header: Header, sample: list[str]) -> list[str]:
    names = [cell.strip().replace("\0", "") for cell in header.cells]
    # A header needs at least two names, and must end within the bytes that were searched for it.
    if not 1 < len(names) <= MAX_CELLS or header.end == HEADER_BYTES:
        raise UnreadableFileError(
            "the first line is not a header row: add a line with the field names"
        )
    names = fit_to_rows(names, header.separator, sample)

    # A blank or repeated name gets the number of its column.
    counts = Counter(names)
    for index, name in enumerate(names):
        if not name or counts[name] > 1:
            names[index] = f"{name} ({index + 1})".strip()
    if len(set(names)) < len(names):
        raise UnreadableFileError(
            "the header has duplicate field names: give each field a different name", header.line
        )
    return names
