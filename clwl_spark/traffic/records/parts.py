"""Files of records, read in parts by worker processes, whatever their size.

A part begins where a record does, so that its reader needs none of the others.
"""

import codecs
import gc
import mmap
import re
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

from clwl_spark.mq.traffic import beginnings, text_of
from clwl_spark.mq.traffic.cuts import Bytes
from clwl_spark.pipeline.engines.workers import workers
from clwl_spark.text.encoding import decode, marked, unmarked
from clwl_spark.traffic.records.rows import RecordedRows, recorded
from clwl_spark.traffic.spool import memory_map
from clwl_spark.traffic.tabular.cells import Reading
from clwl_spark.traffic.tabular.formats import is_text, lines_of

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
