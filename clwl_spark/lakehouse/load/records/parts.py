"""Read files of MQ's records into rows, in parts that worker processes can share.

A part begins at the start of a record, so it can be read without the other parts.
"""

import codecs
import gc
import mmap
import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from itertools import chain
from operator import itemgetter
from pathlib import Path
from typing import Any, Final
from zoneinfo import ZoneInfo

import pyarrow as pa

from clwl_spark.lakehouse.load.records.operations import SCHEMA, operations_table
from clwl_spark.lakehouse.load.spool import memory_map
from clwl_spark.lakehouse.load.tabular.formats import count_line_feeds, is_text
from clwl_spark.lakehouse.route.engines.workers import workers
from clwl_spark.mq.text.encoding import decode, encoding_from_bom, is_ebcdic, to_utf8
from clwl_spark.mq.traffic.events import Origin
from clwl_spark.mq.traffic.read import (
    Bytes,
    RejectedRecord,
    decode_records,
    parse_mq_records,
    record_start_pattern,
)
from clwl_spark.mq.traffic.records import ACCOUNTING, LocalTime, Record
from clwl_spark.mq.traffic.scraped_status import without_repeated_scrapes
from clwl_spark.tables import STATUS_EVENTS, TABLES
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import ORIGIN
from clwl_spark.tables.puts.cells import ReadOptions

_FROM: Final = "from_time"
_TO: Final = "to_time"
_CONVERSION_ERRORS: Final = (pa.ArrowException, UnicodeError, OverflowError, TypeError)

_LineRow = tuple[int, dict[str, Any]]
"""A row, after the number of the line that it comes from."""


@dataclass(frozen=True, slots=True)
class RecordedRows:
    """The rows that a text of MQ's records produces.

    Attributes:
        rows: by table.
        needless: the number of valid records that produce no row, by kind.
        operations: the MQI calls of activity trace, with `operations.SCHEMA`.
    """

    rows: Mapping[str, pa.Table]
    refused: list[RejectedRecord] = field(default_factory=list)
    needless: Counter[str] = field(default_factory=Counter)
    operations: pa.Table = field(default_factory=SCHEMA.empty_table)


def rows_from_records(
    text: str, file: str, options: ReadOptions, first_line: int = 1, head: str = ""
) -> RecordedRows:
    """Parse a text of MQ traces, events or statistics into Arrow rows, by target table.

    Records without a queue manager or a time zone are rejected, unless `options` supplies it.

    Args:
        file: the file's name, for the column `source`.
        head: the beginning of the file, if the text is a later part of it.

    Grain: by table, one row per record.
    """
    parsed = parse_mq_records(text, first_line, head)
    rejects = list(parsed.refused)
    rows_by_table: dict[str, list[_LineRow]] = {}
    for line, record in parsed.records:
        try:
            row = _row_of(record, file, line, options)
        except _IncompleteRecordError as error:
            rejects.append(RejectedRecord(line, record.table, str(error)))
        else:
            rows_by_table.setdefault(record.table, []).append((line, row))

    if STATUS_EVENTS.name in rows_by_table:
        events = list(without_repeated_scrapes(rows_by_table[STATUS_EVENTS.name]))
        rows_by_table[STATUS_EVENTS.name] = _without_redundant_starts(events)
    tables = {name: _build_valid_rows(name, rows, rejects) for name, rows in rows_by_table.items()}

    operations, rejected_calls = operations_table(parsed.operations, options.zone)
    rejects = sorted([*rejects, *rejected_calls], key=lambda reject: reject.line)
    return RecordedRows(tables, rejects, parsed.needless + parsed.operations.others, operations)


class _IncompleteRecordError(Exception):
    """A record lacks a time zone or a queue manager, and the user has not supplied it."""


def _row_of(record: Record, file: str, line: int, options: ReadOptions) -> dict[str, Any]:
    """Return a record's values with UTC times, its queue manager, and its place in the file."""
    values: dict[str, Any] = dict(record.values)
    for name, value in record.values.items():
        if isinstance(value, LocalTime):
            if options.zone is None:
                raise _IncompleteRecordError("the timestamps have no time zone: use --time-zone")
            values[name] = _to_utc(value.when, options.zone)
    _resolve_repeated_hour(record, values, options.zone)

    values[c.QMGR] = values.get(c.QMGR) or options.observer
    if values[c.QMGR] is None:
        raise _IncompleteRecordError(
            "the record does not name a queue manager: specify one with --observer"
        )
    # A kind such as "accounting" is stored as part of `source`, where later steps look for it.
    if c.SOURCE in TABLES[record.table].names:
        kind_suffix = f" ({record.kind})" if record.kind else ""
        values[c.SOURCE] = f"{file}:{line}{kind_suffix}"
    return values


def _without_redundant_starts(events: list[_LineRow]) -> list[_LineRow]:
    """Drop a command's channel event if the channel itself reports the same status then.

    The table keeps one event for each channel and second, and that must be the channel's own. The
    column `ORIGIN` says whether a running channel instance or a command issued the event.
    """
    key_of = itemgetter(*STATUS_EVENTS.keys, c.STATUS)
    instance_keys = {key_of(row) for _, row in events if row[ORIGIN] == Origin.INSTANCE}
    return [
        (line, row)
        for line, row in events
        if row[ORIGIN] == Origin.INSTANCE or key_of(row) not in instance_keys
    ]


def _resolve_repeated_hour(record: Record, values: dict[str, Any], zone: ZoneInfo | None) -> None:
    """Correct the interval of a count that lies in the hour which repeats as clocks go back.

    A local time in that hour has two UTC times. `values` has the first for both ends of the
    interval, and is changed in place where the second fits better. For example, an interval from
    02:55 to 02:05 must end at the second 02:05.
    """
    begin = record.values.get(_FROM)
    end = record.values.get(_TO)
    if zone is None or not isinstance(begin, LocalTime) or not isinstance(end, LocalTime):
        return

    # `fold=1` selects the second occurrence. Outside the repeated hour it changes nothing.
    later_end = _to_utc(end.when.replace(fold=1), zone)
    # Move the end if that is nearer to when the record was written (`end.near`), or if the interval
    # would otherwise end before it starts.
    is_nearer = end.near is not None and abs(later_end - end.near) < abs(values[_TO] - end.near)
    if is_nearer or values[_TO] < values[_FROM] < later_end:
        values[_TO] = later_end

    # Move the start too if it stays before the end. Only accounting may have an empty interval.
    later_begin = _to_utc(begin.when.replace(fold=1), zone)
    if later_begin < values[_TO] or (later_begin == values[_TO] and record.kind == ACCOUNTING):
        values[_FROM] = max(values[_FROM], later_begin)


def _to_utc(when: datetime, zone: ZoneInfo) -> datetime:
    """Convert a local time to UTC. One that would leave the years 1 to 9999 is not shifted."""
    try:
        return when.replace(tzinfo=zone).astimezone(UTC)
    except OverflowError:
        return when.replace(tzinfo=UTC)


def _build_valid_rows(name: str, rows: list[_LineRow], rejects: list[RejectedRecord]) -> pa.Table:
    """Convert rows to Arrow for the table `name`; mistyped ones go to `rejects`."""
    with suppress(*_CONVERSION_ERRORS):
        return _rows_to_arrow(name, [row for _, row in rows])

    # Arrow does not say which row is at fault, so try each.
    why = (
        "a field of the record has the wrong type or is out of range, so the record cannot be "
        "stored"
    )
    usable = []
    for line, row in rows:
        try:
            _rows_to_arrow(name, [row])
        except _CONVERSION_ERRORS:
            rejects.append(RejectedRecord(line, name, why))
        else:
            usable.append(row)
    return _rows_to_arrow(name, usable)


def _rows_to_arrow(name: str, rows: list[dict[str, Any]]) -> pa.Table:
    table = TABLES[name]
    return pa.Table.from_pylist(rows, table.arrow(table.names))


HEAD_BYTES: Final = 64 << 10
"""This much of a file's start determines its format and encoding."""
PART_BYTES: Final = 8 << 20
MAPPED_BYTES: Final = 256 << 10
"""Files from this size on are mapped into memory, not read."""
IN_PROCESS_BYTES: Final = 12 << 20
"""Smaller loads are read in this process, because workers take a second to start."""
_UTF16_SAMPLE: Final = 400
_MIN_ZERO_SHARE: Final = 0.4
_HANDLE_SEARCH_BYTES: Final = 1 << 20
_HANDLES: Final = re.compile(rb'"activityTrace"|^MonitoringType: MQI', re.MULTILINE)


@dataclass(frozen=True, slots=True)
class FilePart:
    """A byte range of a file of MQ's records.

    `name` is the file's name in messages and in the column `source`. `how` has the user's defaults,
    such as the time zone.

    Attributes:
        file: the file's index in the load.
        line: the number of its first line.
        is_known: it was loaded before, so only its MQOPENs and MQCLOSEs are used.
        data: its bytes, if they are not read from `path`.
        head: the beginning of the file, if this part was appended to it.
    """

    file: int
    path: Path
    name: str
    start: int
    stop: int
    line: int
    is_known: bool
    how: ReadOptions
    data: bytes | None = None
    head: str = ""


def read_or_map(path: Path) -> Bytes:
    """Return a file's bytes, memory-mapped if it is large."""
    if path.stat().st_size < MAPPED_BYTES:
        return path.read_bytes()
    with path.open("rb") as file:
        return memory_map(file)


def convert_to_utf8(data: Bytes, encoding: str | None) -> Bytes:
    """Convert UTF-16, UTF-32, EBCDIC or text with a byte order mark to UTF-8.

    Lakes recognize loaded files by the hash of this result, so it must never change. Other
    encodings stay as they are, because their line ends and MQ's keywords are those of ASCII.
    """
    if data[:3] == codecs.BOM_UTF8:
        return data[3:]
    codec = encoding_from_bom(data[:4])
    if codec:
        text = data[:].decode(codec, "replace")
        return text[1:].encode()  # The first character is the byte order mark.

    head = data[:HEAD_BYTES]
    codec = utf16_from_zero_bytes(head)
    if codec:
        text = data[:].decode(codec, "replace")
        return text.replace("\r\n", "\n").replace("\r", "\n").encode()
    if is_ebcdic(head, encoding):
        return decode(data[:], encoding).encode(errors="replace")
    return data


def utf16_from_zero_bytes(head: bytes) -> str | None:
    """Return the UTF-16 codec of a file in which every other byte is mostly zero, or None."""
    even, odd = head[:_UTF16_SAMPLE:2], head[1:_UTF16_SAMPLE:2]
    if odd.count(0) > _MIN_ZERO_SHARE * len(odd) and even.count(0) == 0:
        return "utf-16-le"
    if even.count(0) > _MIN_ZERO_SHARE * len(even) and odd.count(0) == 0:
        return "utf-16-be"
    return None


def split_into_parts(data: Bytes, file: FilePart) -> Iterator[FilePart]:
    """Split a file of MQ traces, events or statistics into byte ranges to parse in parallel.

    `file.start` is where its new content begins. The content before that is included if it may hold
    the MQOPENs of later puts.
    """
    record_start = record_start_pattern(data)
    head = decode(data[:HEAD_BYTES]) if file.start else ""
    if record_start is None:  # This format cannot be split.
        yield replace(_as_one_part(data, file), head=head)
        return

    begin = 0 if _may_have_handles(data) else file.start
    line = 1 + count_line_feeds(data, 0, begin)
    known_ranges = _record_ranges(data, record_start, begin, file.start)
    new_ranges = _record_ranges(data, record_start, file.start, file.stop)
    for start, stop in chain(known_ranges, new_ranges):
        yield replace(
            file,
            start=start,
            stop=stop,
            line=line,
            is_known=stop <= file.start,
            # A file without `data` is read from its path by the worker, so its bytes need not be
            # sent.
            data=None if file.data is None else data[start:stop],
            head=head,
        )
        line += count_line_feeds(data, start, stop)


def _as_one_part(data: Bytes, file: FilePart) -> FilePart:
    """Return all of a file's new content as one part, which has its own bytes."""
    text = decode_records(data[: file.stop], file.start, file.how.encoding)
    # `text` may begin with lines from the loaded part that are needed to parse the rest, such as an
    # SMF header. So its first line number is counted back from the end.
    last_line = 1 + count_line_feeds(data, 0, file.stop)
    first_line = max(1, last_line - text.count("\n"))
    return replace(file, line=first_line, data=text.encode(errors="replace"))


def _may_have_handles(data: Bytes) -> bool:
    """Return whether a file looks like an activity trace, judging by its start.

    The loaded part of such a file must be read again, because it can have the MQOPENs of new puts.
    """
    return bool(_HANDLES.search(data[:_HANDLE_SEARCH_BYTES]))


def _record_ranges(
    data: Bytes, record_start: re.Pattern[bytes], start: int, end: int
) -> Iterator[tuple[int, int]]:
    """Divide a range of bytes into ranges of whole records, each of about PART_BYTES."""
    while start < end:
        next_record = record_start.search(data, start + PART_BYTES, end)
        stop = next_record.start() if next_record else end
        yield start, stop
        start = stop


def loaded_trace_parts(path: Path, options: ReadOptions) -> Iterator[FilePart]:
    """Split an already loaded activity trace file into byte ranges, to reread its MQOPENs."""
    data = read_or_map(path)
    if not is_text(data[:HEAD_BYTES]):
        return
    data = convert_to_utf8(data, options.encoding)
    if record_start_pattern(data) and _may_have_handles(data):
        # A part that starts at the end of the file marks all content as already loaded. A mapped
        # file can be read again from its path, but converted bytes have to be passed on.
        without_new_content = FilePart(
            file=0,
            path=path.absolute(),
            name="",
            start=len(data),
            stop=len(data),
            line=1,
            is_known=True,
            how=options,
            data=None if isinstance(data, mmap.mmap) else data,
        )
        yield from split_into_parts(data, without_new_content)


def read_parts(parts: Sequence[FilePart]) -> Iterator[tuple[FilePart, RecordedRows]]:
    """Parse chunks of MQ trace, event or statistics files, in parallel; yield (chunk, rows)."""
    size = sum(part.stop - part.start for part in parts)
    if size < IN_PROCESS_BYTES or len(parts) <= 1:
        yield from zip(parts, map(read_part, parts), strict=True)
        return
    with workers() as pool:
        yield from zip(parts, pool.do(read_part, parts, here=False), strict=True)


def read_part(part: FilePart) -> RecordedRows:
    data = part.data
    if data is None:
        with part.path.open("rb") as file:
            file.seek(part.start)
            data = file.read(part.stop - part.start)
    with _gc_paused():
        text = to_utf8(data, part.how.encoding).decode()
        return rows_from_records(text, part.name, part.how, part.line, part.head)


@contextmanager
def _gc_paused() -> Iterator[None]:
    """Pause the garbage collector, because parsed documents are many and have no cycles."""
    was_on = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if was_on:
            gc.enable()
