"""Read files of MQ's records in parts, in worker processes."""

import codecs
import gc
import mmap
import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Final
from zoneinfo import ZoneInfo

import pyarrow as pa

from clwl_spark.mq.traffic.read import Bytes, beginnings, text_of
from clwl_spark.mq.traffic.read import records_of as records_of_text
from clwl_spark.mq.traffic.records import ACCOUNTING, LocalMoment, Record
from clwl_spark.pipeline.engines.workers import workers
from clwl_spark.tables import TABLES
from clwl_spark.tables import columns as c
from clwl_spark.text.encoding import decode, marked, unmarked
from clwl_spark.traffic.records.operations import SCHEMA, operations_of
from clwl_spark.traffic.spool import memory_map
from clwl_spark.traffic.tabular.cells import Reading
from clwl_spark.traffic.tabular.file_table import RefusedPiece
from clwl_spark.traffic.tabular.formats import is_text, lines_of

# MERGED rows:
# What MQ recorded, as rows of the lake's tables.


_FROM: Final = "from_time"
_TO: Final = "to_time"
_NO_ROOM: Final = (pa.ArrowException, UnicodeError, OverflowError, TypeError)


@dataclass(frozen=True, slots=True)
class RecordedRows:
    """The rows of a text.

    Attributes:
        rows: by table, with the contract's columns.
        refused: pieces that cannot be used.
        needless: what of the text gives no row, and how many there are.
        operations: of activity trace, as `operations.SCHEMA` says.
    """

    rows: Mapping[str, pa.Table]
    refused: list[RefusedPiece] = field(default_factory=list)
    needless: Counter[str] = field(default_factory=Counter)
    operations: pa.Table = field(default_factory=SCHEMA.empty_table)


def recorded(
    text: str, file: str, how: Reading, first_line: int = 1, head: str = ""
) -> RecordedRows:
    """The rows that the records of a text give.

    Args:
        text: JSON documents, or output of a tool.
        file: its name, for `source`.
        how: the queue manager of records that name none, and the zone of moments that MQ writes
            down without one; where there is none, these records are refused.
        first_line: the line that the text begins with.
        head: the beginning of the file, where the text is a later part of it.

    Grain: by table, one row per record.
    """
    parsed = records_of_text(text, first_line, head)
    refused = [RefusedPiece(*x) for x in parsed.refused]
    rows: dict[str, list[tuple[int, dict[str, Any]]]] = {}
    for line, record in parsed.records:
        values = _in_zone(record, how.zone)
        if values is None:
            why = "the timestamps have no time zone: use --time-zone"
            refused.append(RefusedPiece(line, record.table, why))
            continue
        values[c.QMGR] = values.get(c.QMGR) or how.observer
        if values[c.QMGR] is None:
            why = "the record does not name a queue manager: specify one with --observer"
            refused.append(RefusedPiece(line, record.table, why))
            continue
        if c.SOURCE in TABLES[record.table].names:
            values[c.SOURCE] = f"{file}:{line}" + (f" ({record.kind})" if record.kind else "")
        rows.setdefault(record.table, []).append((line, values))
    tables = {name: _table(name, x, refused) for name, x in rows.items()}
    operations, unusable = operations_of(parsed.operations, how.zone)
    refused = sorted([*refused, *unusable], key=_line)
    return RecordedRows(tables, refused, parsed.needless + parsed.operations.others, operations)


def _line(refused: RefusedPiece) -> int:
    return refused.line


def _in_zone(record: Record, zone: ZoneInfo | None) -> dict[str, Any] | None:
    """A record's values with moments in UTC; None = their zone is not known."""
    values: dict[str, Any] = {}
    for name, value in record.values.items():
        if not isinstance(value, LocalMoment):
            values[name] = value
        elif zone is None:
            return None
        else:
            values[name] = _utc(value.when, zone)
    _turn_forward(record, values, zone)
    return values


def _turn_forward(record: Record, values: dict[str, Any], zone: ZoneInfo | None) -> None:
    """Move a count's moments to the second time that their hour came, where they are of that.

    An end is, where it is nearer then to when the record was written, or else would be before its
    beginning; a beginning, where it is before the end still. Only accounting may take no time.
    """
    begin, end = (record.values.get(x) for x in (_FROM, _TO))
    if zone is None or not isinstance(begin, LocalMoment) or not isinstance(end, LocalMoment):
        return
    later_begin, later_end = (_utc(x.when.replace(fold=1), zone) for x in (begin, end))
    is_nearer = end.near is not None and abs(later_end - end.near) < abs(values[_TO] - end.near)
    if is_nearer or values[_TO] < values[_FROM] < later_end:
        values[_TO] = later_end
    if later_begin < values[_TO] or (later_begin == values[_TO] and record.kind == ACCOUNTING):
        values[_FROM] = max(values[_FROM], later_begin)


def _utc(when: datetime, zone: ZoneInfo) -> datetime:
    """A moment of a zone in UTC; the first and the last days of the calendar stay what they are."""
    try:
        return when.replace(tzinfo=zone).astimezone(UTC)
    except OverflowError:
        return when.replace(tzinfo=UTC)


def _table(
    name: str, rows: list[tuple[int, dict[str, Any]]], refused: list[RefusedPiece]
) -> pa.Table:
    """The rows of a table; those that its types have no room for are refused."""
    try:
        return _typed(name, [x for _, x in rows])
    except _NO_ROOM:
        usable = []
        for line, row in rows:
            try:
                _typed(name, [row])
            except _NO_ROOM:
                refused.append(
                    RefusedPiece(
                        line,
                        name,
                        "a field of the record has the wrong type or is out of range, so the "
                        "record cannot be stored",
                    )
                )
            else:
                usable.append(row)
        return _typed(name, usable)


def _typed(name: str, rows: list[dict[str, Any]]) -> pa.Table:
    table = TABLES[name]
    cells = [{x: row.get(x) for x in table.names} for row in rows]
    return pa.Table.from_pylist(cells, table.arrow(table.names))


# MERGED parts:
# Files of records, read in parts by worker processes, whatever their size.
#
# A part begins where a record does, so that its reader needs none of the others.


HEAD_BYTES: Final = 64 << 10
"""Of a file, what tells what it holds, and in which characters."""
PART_BYTES: Final = 8 << 20
MAPPED_BYTES: Final = 256 << 10
"""Files from this size on are mapped into memory, not read."""
HERE_BYTES: Final = 12 << 20
"""Files that together are smaller are read by this process: workers take a second to start."""
_LOOKED_AT: Final = 1 << 20
_HANDLES: Final = re.compile(rb'"activityTrace"|^MonitoringType: MQI', re.MULTILINE)


@dataclass(frozen=True, slots=True)
class FilePart:
    """A part of a file.

    Attributes:
        file: its place among the files.
        path: absolute.
        name: as the user named it.
        start: first byte.
        stop: byte behind the last one.
        line: that it begins with.
        is_known: it was loaded before; its MQOPENs alone are of use.
        how: what the file leaves open.
        data: its bytes, where they are not those of the file.
        head: the beginning of the file, where this is what it grew by.
    """

    file: int
    path: Path
    name: str
    start: int
    stop: int
    line: int
    is_known: bool
    how: Reading
    data: bytes | None = None
    head: str = ""


def contents(path: Path) -> Bytes:
    """The bytes of a file."""
    if path.stat().st_size < MAPPED_BYTES:
        return path.read_bytes()
    with path.open("rb") as file:
        return memory_map(file)


def as_text(data: Bytes) -> Bytes:
    """Convert UTF-16, UTF-32, EBCDIC or text with a byte order mark to UTF-8.

    Lakes recognize loaded files by the hash of this result, so it must never change. That is why
    it does not use `to_utf8`, which also repairs mixed encodings.
    """
    if data[:3] == codecs.BOM_UTF8:
        return data[3:]
    if codec := marked(data[:4]):
        return data[:].decode(codec, "replace")[1:].encode()
    encoding = unmarked(data[:HEAD_BYTES])
    if encoding and encoding.startswith("utf"):
        text = data[:].decode(encoding, "replace")
        return text.replace("\r\n", "\n").replace("\r", "\n").encode()
    return decode(data[:], encoding).encode(errors="replace") if encoding else data


def parts_of(data: Bytes, file: FilePart) -> Iterator[FilePart]:
    """The parts of a file; of what was loaded before, those that may hold MQOPENs of later puts.

    Args:
        data: its bytes.
        file: all of it; `start` is where what is new begins.
    """
    pattern = beginnings(data)
    head = decode(data[:HEAD_BYTES]) if file.start else ""
    if pattern is None:
        text = text_of(data[: file.stop], file.start)
        # Counted from the end: earlier lines may have been put before the new ones.
        first = max(1, 1 + lines_of(data, 0, file.stop) - text.count("\n"))
        yield replace(file, line=first, data=text.encode(errors="replace"), head=head)
        return
    has_handles = bool(_HANDLES.search(data[:_LOOKED_AT]))
    begin = 0 if has_handles else file.start
    line = 1 + lines_of(data, 0, begin)
    for end in (file.start, file.stop):
        at, begin = begin, max(begin, end)
        while at < end:
            match = pattern.search(data, at + PART_BYTES, end) if at + PART_BYTES < end else None
            stop = match.start() if match else end
            own = data[at:stop] if file.data is not None else None
            is_known = end <= file.start
            yield replace(
                file, start=at, stop=stop, line=line, is_known=is_known, data=own, head=head
            )
            line += lines_of(data, at, stop)
            at = stop


def known_parts(path: Path, how: Reading) -> Iterator[FilePart]:
    """The parts that may hold MQOPENs of later puts, of a file that was loaded before."""
    data = contents(path)
    if not is_text(data[:HEAD_BYTES]):
        return
    data = as_text(data)
    if beginnings(data) and _HANDLES.search(data[:_LOOKED_AT]):
        own = None if isinstance(data, mmap.mmap) else data
        size = len(data)
        yield from parts_of(data, FilePart(0, path.absolute(), "", size, size, 1, True, how, own))


def read_parts(parts: Sequence[FilePart]) -> Iterator[tuple[FilePart, RecordedRows]]:
    """The rows of parts, in their order; by worker processes where that pays."""
    size = sum(x.stop - x.start for x in parts)
    if size < HERE_BYTES or len(parts) < 2:  # noqa: PLR2004  (no two to share out)
        yield from zip(parts, map(read_part, parts), strict=True)
        return
    with workers() as pool:
        yield from zip(parts, pool.do(read_part, parts, here=False), strict=True)


def read_part(part: FilePart) -> RecordedRows:
    """The rows of a part."""
    data = part.data
    if data is None:
        with part.path.open("rb") as file:
            file.seek(part.start)
            data = file.read(part.stop - part.start)
    with _uncollected():
        return recorded(data.decode(errors="replace"), part.name, part.how, part.line, part.head)


@contextmanager
def _uncollected() -> Iterator[None]:
    """For the block, no search for circles among objects: documents have none, and are many."""
    was_on = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if was_on:
            gc.enable()
