"""Read the part of an input file that is not loaded yet."""

from codecs import BOM_UTF8
from dataclasses import replace
from mmap import mmap
from typing import Final

from clwl_spark.lakehouse.load.loaded.contents import LoadedContents
from clwl_spark.lakehouse.load.model import WHEN_WHOLE, FileOptions, LoadFile
from clwl_spark.lakehouse.load.read.identity import identifying_bytes
from clwl_spark.lakehouse.load.read.put_tables import add_table_puts
from clwl_spark.lakehouse.load.records.parts import (
    HEAD_BYTES,
    FilePart,
    read_or_map,
    split_into_parts,
)
from clwl_spark.lakehouse.load.tabular.containers import PlainFile
from clwl_spark.lakehouse.load.tabular.file_table import (
    LoadReject,
    TableLimitError,
    UnreadableFileError,
)
from clwl_spark.lakehouse.load.tabular.formats import (
    can_grow,
    count_line_feeds,
    is_text,
    read_appended_rows,
    read_file_table,
    start_of_line,
)
from clwl_spark.mq.read.records import MAX_REJECT_TEXT
from clwl_spark.mq.text.encoding import decode, encoding_problem, is_binary
from clwl_spark.mq.text.limits import LimitError, check_line_length
from clwl_spark.mq.traffic.read import Bytes, RejectedRecord, complete_records_size

_STILL_WRITTEN: Final = "if the file is still being written, load it again later"


def read_file(
    source: PlainFile, index: int, loaded: LoadedContents, options: FileOptions
) -> LoadFile:
    """Read the part of a file on disk that is not loaded yet; see `read_new_content`."""
    return read_new_content(read_or_map(source.path), index, source, loaded, options)


def read_new_content(
    data: Bytes, index: int, source: PlainFile, loaded: LoadedContents, options: FileOptions
) -> LoadFile:
    """Read the part of an input file that is not loaded yet, which may be empty.

    A table of puts is read at once. MQ's records are only divided into parts, which are read later
    with those of the other files; `index` is the file's position among these.

    Raises:
        LimitError: the file exceeds a limit.
    """
    original = data
    head = original[:HEAD_BYTES]
    # From here on, `data` may have been converted to UTF-8.
    data, has_records = identifying_bytes(original, options.reading.encoding)
    if is_text(head):
        check_line_length(data, source.name)
        if problem := encoding_problem(original, options.reading.encoding):
            return _reject_unless_loaded(source.name, data, problem, loaded, options)
    if has_records:
        file = _split_record_file(index, source, data, loaded, options)
    else:
        file = _read_put_table(source.name, data, loaded, options)
        # A reject without a line is about the whole file, which may be binary.
        file.rejects = [
            reject if reject.line else _explain_if_binary(reject, data) for reject in file.rejects
        ]
    head_is_whole_file = len(original) == len(head)
    file.is_blank = head_is_whole_file and not head.removeprefix(BOM_UTF8).strip()
    if file.is_blank:  # Tools such as amqsevt print nothing on a quiet day.
        file.rejects = []
    # Both readers leave an incomplete last record out of `size`.
    file.is_cut = file.size < len(data)
    return file


def _reject_unless_loaded(
    name: str, data: Bytes, reason: str, loaded: LoadedContents, options: FileOptions
) -> LoadFile:
    """Reject a file that cannot be decoded. It does not count as loaded, so a retry reads it."""
    part = loaded.part(data, grows=True, bounds=options.bounds.name)
    file = LoadFile(name, part, len(data))
    if not file.has_nothing_new:
        # The tables that a killed attempt has written would make the file count as loaded.
        file.part = replace(part, written=frozenset())
        file.rejects.append(LoadReject(name, 0, "", reason))
    return file


def _explain_if_binary(reject: LoadReject, data: Bytes) -> LoadReject:
    head = data[:HEAD_BYTES]
    if is_text(head) and is_binary(decode(head)):
        return replace(
            reject,
            reason="the file is binary, not text. If it contains SMF records, "
            "convert it with mqsmfcsv first",
        )
    return reject


def _read_put_table(
    name: str, data: Bytes, loaded: LoadedContents, options: FileOptions
) -> LoadFile:
    grows = can_grow(data)
    part = loaded.part(data, grows=grows, bounds=options.bounds.name)
    file = LoadFile(name, part, len(data))
    if file.has_nothing_new:
        return file
    cut_line = 0
    try:
        if part.start:
            table = read_appended_rows(data, part.start, options.fields, options.reading.encoding)
        else:
            table = read_file_table(data, options.fields, options.reading.encoding)
        # In a text format, the types of the user's kept columns must be derived from their values.
        table.is_untyped = is_text(data)
        add_table_puts(file, table, options)
        cut_line = table.cut_line
    except TableLimitError as error:
        raise LimitError(f"{name}:{error.line}: {error}") from error
    except UnreadableFileError as error:
        file.rejects.append(LoadReject(name, error.line, "", str(error)))
        # An error on a certain line is final. One about the whole content can mean that the file is
        # still being written, which is checked below.
        if error.line:
            return file
    # `cut_line` is set if the file ends within a record of several lines.
    may_be_cut_off = cut_line or data[-1:] != b"\n"
    if grows and file.rejects and may_be_cut_off:
        _defer_incomplete_record(file, data, cut_line, loaded, options.bounds.name)
    # A killed attempt at this file may have stored some of its rows already.
    file.drop_written_tables()
    return file


def _defer_incomplete_record(
    file: LoadFile, data: Bytes, cut_line: int, loaded: LoadedContents, bounds: str
) -> None:
    """Leave a cut-off last record out of the loaded content, so a later load rereads it.

    This changes the file's size and hash, and the reason of the record's reject. Nothing changes
    unless the record was rejected, and no part of it was loaded. `cut_line` is the line where the
    record starts; 0 means the last line.
    """
    # `start_of_line` counts lines backwards from the end, so 0 is the last line.
    line_count = 1 + count_line_feeds(data, 0, start_of_line(data, 0))
    record_line = min(cut_line or line_count, line_count)
    record_start = start_of_line(data, line_count - record_line)

    if not _is_wholly_rejected(file, record_line, record_start):
        return

    # Record the file as if it ended before that record.
    file.size = record_start
    part = loaded.part(data, grows=True, size=record_start, bounds=bounds)
    file.part = replace(part, start=file.part.start)
    for index, reject in enumerate(file.rejects):
        if reject.line in (0, record_line):
            # Later steps recognize an incomplete record by the ending WHEN_WHOLE.
            reason = f"{reject.reason}; {_STILL_WRITTEN}; {WHEN_WHOLE}"
            file.rejects[index] = replace(reject, reason=reason)


def _is_wholly_rejected(file: LoadFile, line: int, start: int) -> bool:
    """Return whether a file's last record was rejected, and no put was taken from it.

    Only then can a later load read it again without duplicating a put. The record begins at the
    line `line`, which is the byte offset `start`.
    """
    rejected_lines = {reject.line for reject in file.rejects}
    # A reject with line 0 covers all new content. That is this record, if the new content starts
    # with it.
    is_rejected_alone = start == file.part.start and 0 in rejected_lines
    is_rejected = line in rejected_lines or is_rejected_alone
    # An earlier load may have taken the record's start. And one line of JSON can hold both valid
    # puts and the reject; `last_line` is the last line that gave a put.
    is_partly_loaded = start < file.part.start or file.last_line >= line
    return is_rejected and not is_partly_loaded


def _split_record_file(
    index: int, source: PlainFile, data: Bytes, loaded: LoadedContents, options: FileOptions
) -> LoadFile:
    """Split a file of MQ traces, events or statistics into byte ranges for parsing later.

    An incomplete last record is rejected, and does not count as loaded.
    """
    size = complete_records_size(data)
    part = loaded.part(data, grows=True, size=size, bounds=options.bounds.name)
    file = LoadFile(source.name, part, size)
    if file.has_nothing_new:
        return file

    if size < len(data):
        line = count_line_feeds(data, 0, size) + 1
        rest = data[size : size + MAX_REJECT_TEXT].decode(errors="replace")
        first_line, _, _ = rest.partition("\n")
        reason = f"the last record is incomplete, so load the file again later; {WHEN_WHOLE}"
        file.add_rejects([RejectedRecord(line, first_line, reason)])

    # The ranges of a memory-mapped file are read again from its path. Other content is passed
    # along.
    in_memory = None if isinstance(data, mmap) else data[: len(data)]
    whole = FilePart(
        file=index,
        path=source.path.absolute(),
        name=file.name,
        start=part.start,
        stop=size,
        line=1,
        is_known=False,
        how=options.reading,
        data=in_memory,
    )
    file.parts = list(split_into_parts(data, whole))
    return file
