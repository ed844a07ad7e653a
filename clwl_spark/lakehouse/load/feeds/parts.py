"""Check that each part of a feed's delivery is there, and was written to its end.

A delivery has all puts of its period, so a part that is empty, cut or still being written would
lose puts without any sign. A "part" is one file of an export.
"""

import csv
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path, PurePath, PurePosixPath
from typing import Final

from clwl_spark.errors import first_names
from clwl_spark.lakehouse.load.inputs.load_inputs import Inputs
from clwl_spark.lakehouse.load.inputs.record_sources import (
    NothingLoadedError,
    RecordSources,
    SourceFile,
    read_bytes,
    size_of,
)
from clwl_spark.lakehouse.load.loaded.feed_period import FeedPeriod
from clwl_spark.lakehouse.load.model import LoadFile
from clwl_spark.lakehouse.load.tabular.formats import is_text
from clwl_spark.mq.text.archives import HEAD_BYTES, detect_container
from clwl_spark.mq.text.markers import is_marker_of_size, is_unfinished
from clwl_spark.spark.filesystem.locations import Location, StorePath
from clwl_spark.spark.filesystem.store_inputs import find_file, in_threads, list_below

_SUCCESS: Final = "_SUCCESS"
_TABLE_SUFFIXES: Final = frozenset({".csv", ".tsv", ".parquet", ".arrow", ".feather", ".xlsx"})
_SAMPLE_BYTES: Final = 1 << 20
_DELIMITERS: Final = ",;\t|"


def list_parts(locations: Sequence[Location]) -> dict[str, tuple[PurePath, int]]:
    """Return each file by its full name, with its path below its location and its size.

    Call this before the files to read are listed, or a part that is finished in between would be
    in neither list.
    """
    listing: dict[str, tuple[PurePath, int]] = {}
    for location in locations:
        if isinstance(location, StorePath):
            listing |= _list_objects(location.uri)
        else:
            listing |= _list_local(location)
    return listing


def _list_objects(uri: str) -> Iterator[tuple[str, tuple[PurePath, int]]]:
    for file in list_below(uri):
        # A store can list a folder as an empty object, which it then cannot find.
        if file.size or find_file(file.uri):
            yield file.uri, (PurePosixPath(file.uri).relative_to(uri), file.size)


def _list_local(location: Path) -> Iterator[tuple[str, tuple[PurePath, int]]]:
    for path in location.rglob("*"):
        # Spark creates this folder before any file, and writes _SUCCESS when it has finished.
        has_only_begun = path.name == "_temporary" and not path.with_name(_SUCCESS).exists()
        if has_only_begun or path.is_file():
            # An empty local file is read like any other, so its size is not needed.
            yield str(path), (path.relative_to(location), 1)


def require_whole_parts(
    period: FeedPeriod,
    listing: Mapping[str, tuple[PurePath, int]],
    sources: RecordSources,
    inputs: Inputs,
) -> None:
    """Raise if a part is unfinished, unreadable, empty, or cut in its last column.

    `listing` is the result of `list_parts`, and `inputs` is what was read from the `sources`.
    """
    files = inputs.files
    # A Delta table's log says which of its files count.
    tables = tuple(f"{table}/" for table in sources.delta_tables)
    parts = {name: part for name, part in listing.items() if not name.startswith(tables)}
    paths = {str(file): PurePath(PurePath(str(file)).name) for file in sources.files}
    # These include the members of archives that were skipped.
    paths |= {passed.file: PurePath(passed.file) for passed in inputs.passed}
    paths |= {name: path for name, (path, _) in parts.items()}

    faults = [f"{name} is unfinished" for name, path in paths.items() if is_unfinished(path)]
    faults += [
        f"{passed.file} is {passed.why}"
        for passed in sources.passed
        if passed.file not in sources.empty_folders and not Path(passed.file).is_dir()
    ]
    faults += [f"{name} is empty, without a header" for name in _empty_parts(parts, files)]
    names = {file.name for file in files if file.fields and not file.is_cut}
    with_puts = [source for source in sources.files if str(source) in names]
    faults += [
        f"{source} has no line end, and its last value seems cut off"
        for source, is_cut in zip(with_puts, in_threads(_is_cut, with_puts), strict=True)
        if is_cut
    ]
    if faults:
        raise NothingLoadedError(
            f"{period.label} is incomplete for {period.in_words} ({first_names(faults)}), so "
            "nothing was loaded. Load it when the export has finished, or export it again. If "
            "the export is whole, remove the leftover file or end the last line"
        )


def _empty_parts(
    listing: Mapping[str, tuple[PurePath, int]], files: Sequence[LoadFile]
) -> Iterator[str]:
    """Yield the tables of puts that have no bytes at all, as a failed query leaves them."""
    empty = {file.name for file in files if file.is_blank}
    # The listing of a store's input leaves out empty objects.
    empty |= {
        name
        for name, (path, size) in listing.items()
        if not (size or is_marker_of_size(path, size) or path.name.startswith("."))
    }
    suffixes = {_suffix(file.name) for file in files if file.fields}
    for name in sorted(empty):
        file_name = PurePath(name).name
        # Spark writes an empty partition like this, and _SUCCESS vouches for it.
        is_vouched_for = file_name.startswith("part-") and any(
            name.startswith(marker.removesuffix(_SUCCESS))
            for marker, (path, _) in listing.items()
            if path.name == _SUCCESS
        )
        # Tools such as amqsevt print nothing on a quiet day, into a file of another type.
        is_table = _suffix(name) in suffixes | _TABLE_SUFFIXES
        if is_table and not is_vouched_for:
            yield name


def _suffix(name: str) -> str:
    return PurePath(name.lower().removesuffix(".gz")).suffix


def _is_cut(source: SourceFile) -> bool:
    """Return whether a CSV file ends within its last value. The reader finds any other cut."""
    tail = read_bytes(source, max(size_of(source) - _SAMPLE_BYTES, 0), _SAMPLE_BYTES)
    # Without its zero bytes, UTF-16 has the delimiters and line ends of ASCII.
    text = tail.replace(b"\0", b"").decode("latin-1")
    if text.endswith(("\n", "\r", '"', "}", "]")):
        return False
    head = read_bytes(source, 0, HEAD_BYTES)
    return is_text(head) and not detect_container(head) and ends_within_value(text)


def ends_within_value(text: str) -> bool:
    """Return whether the last value of some CSV lines is shorter than the earlier lines allow.

    It is whole if an earlier line has it too. Otherwise it is cut if it is the start of an earlier
    value, or shorter than times or IDs that all have one length.
    """
    # The first line is the header, or lacks its start.
    _, *lines = text.replace("\r", "\n").split("\n")
    delimiter = max(_DELIMITERS, key=text.count)
    try:
        *rows, last = filter(None, csv.reader(lines, delimiter=delimiter))
    except (csv.Error, ValueError):  # There is no row, or the lines are not CSV.
        return False
    value = last[-1]
    earlier = [row[-1] for row in rows if len(row) == len(last)]
    values = set(earlier)
    if value in values:
        return False
    lengths = set(map(len, values))
    has_digits = all(any(map(str.isdigit, other)) for other in values)
    is_short = has_digits and len(lengths) == 1 and len(value) < min(lengths) and len(values) > 1
    return is_short or any(other.startswith(value) for other in values)
