"""Detect a file's format, find its record boundaries, and parse its records.

A broken JSON document loses only itself. A file that an MQ tool is still writing can end within a
record, which is not an error, because the rest may come later.
"""

import csv
import re
from collections import Counter, deque
from collections.abc import Callable, Iterator
from itertools import starmap
from mmap import mmap
from typing import Final, NamedTuple, cast

from clwl_spark.mq.read.records import MAX_REJECT_TEXT, UnreadableText
from clwl_spark.mq.read.rest import DOCUMENT_START, JsonItem, LineNumbers
from clwl_spark.mq.text.encoding import decode
from clwl_spark.mq.text.limits import TOO_DEEP
from clwl_spark.mq.text.lists import other_than
from clwl_spark.mq.text.parsers import JsonDecoder, json_objects
from clwl_spark.mq.traffic import activity, counters, events, probes, smf
from clwl_spark.mq.traffic.activity import Operations, add_operations, is_trace
from clwl_spark.mq.traffic.events import event_records, is_event
from clwl_spark.mq.traffic.records import Document, InvalidRecord, Items, Record, RecordError
from clwl_spark.mq.traffic.spans import is_otlp_spans, span_records

STARTS: Final = re.compile(
    r'\{\s*"(?:event(?:Source|Type|Reason|Creation|Data)|resourceSpans)"\s*:'
)
"""The start of a document from amqsevt or the OpenTelemetry Collector, in any key order."""
STARTS_BYTES: Final = re.compile(STARTS.pattern.encode())
_BETWEEN: Final = re.compile(r"[\s,\[\]\ufeff]*")
_STRINGS: Final = re.compile(r'"(?:[^"\\]|\\.)*(?:"|\\?\Z)', re.DOTALL)
# amqsevt writes control characters as they are.
_DECODER: Final = JsonDecoder(strict=False)


def split_json_documents(text: str) -> Iterator[JsonItem]:
    """Yield each JSON document in a text with its offset, or a marker if it is broken."""
    # `starts` finds where to resume after a broken document. That is the first key of an event in
    # an activity trace, and otherwise any line that starts with a bracket.
    starts = STARTS if '"activityTrace"' in text else DOCUMENT_START
    at = _skip_separators(text, 0)
    while at < len(text):
        try:
            item, end = _DECODER.raw_decode(text, at)
        except ValueError as error:
            near = text[at : at + MAX_REJECT_TEXT].split("\n", 1)[0]
            invalid = "invalid or truncated JSON, on this line or a later one"
            why = TOO_DEEP if TOO_DEEP in str(error) else invalid
            # The marker's line is left as 0, because the caller derives it from the offset.
            yield JsonItem(at, "", UnreadableText(0, near, why))
            following = starts.search(text, at + 1)
            at = following.start() if following else len(text)
            continue
        yield JsonItem(at, "", item)
        at = _skip_separators(text, end)


def is_truncated_document(document: str) -> bool:
    """Return whether a text is the start of a JSON document: more brackets open than close."""
    # Brackets inside strings do not count.
    bare = _STRINGS.sub("", document)
    opened = sum(map(bare.count, "{["))
    return document[:1] in ("{", "[") and opened > sum(map(bare.count, "}]"))


def _skip_separators(text: str, at: int) -> int:
    return cast("re.Match[str]", _BETWEEN.match(text, at)).end()  # It matches any text.


_STRIDE: Final = 1 << 20
_HEAD_BYTES: Final = 64 << 10
_LINES: Final = re.compile(rb"^[{\[]", re.MULTILINE)
_AMQSMON_RECORD: Final = re.compile(rb"^MonitoringType: ", re.MULTILINE)
_SCRAPES: Final = (
    re.compile(rb"^# *\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d\S*[ \t\r]*$", re.MULTILINE),
    re.compile(rb"^(?:# HELP [^\n]*\n)?# TYPE ", re.MULTILINE),
)
"""The lines that Prometheus samples need above them: the scrape's time, or else their type."""


Bytes = bytes | mmap
"""Bytes, or a file that is mapped into memory."""


def record_start_pattern(data: Bytes) -> re.Pattern[bytes] | None:
    """Return the regex for the start of each record in an amqsact or JSON file; else None."""
    head = data[:_HEAD_BYTES]
    for pattern in (activity.STARTS_BYTES, STARTS_BYTES):
        if pattern.search(head):
            return pattern
    # In any other JSON, each line that starts with a bracket is taken to start a record.
    return _LINES if head.lstrip()[:1] in (b"{", b"[") else None


def complete_records_size(data: Bytes) -> int:
    """Return how many bytes at the start of a file are complete records.

    A last record that is still being written is left out. One that is broken is included.
    """
    pattern = record_start_pattern(data)
    last_record_start = _last_match_offset(pattern, data) if pattern else None
    # The format has no pattern for its records, or none matches, so the file is judged by its
    # lines.
    if last_record_start is None:
        return _complete_lines_size(data)
    record = data[last_record_start : len(data)]
    if pattern is activity.STARTS_BYTES:
        is_cut = activity.ENDS_BYTES.search(record) is None
    else:
        is_cut = is_truncated_document(record.decode(errors="replace"))
    return last_record_start if is_cut else len(data)


def _complete_lines_size(data: Bytes) -> int:
    """Return how many bytes of a line-based file are complete records.

    SMF, amqsmon and Prometheus files are recognized by their start, and may end within a record. A
    file in any other format counts as complete.
    """
    head = decode(data[:_HEAD_BYTES])
    is_amqsmon = events.SIGN.search(head) is not None
    last_line_start = data.rfind(b"\n") + 1
    # After a final line break, only amqsmon's last record can be incomplete.
    if last_line_start == len(data):
        start = _last_match_offset(_AMQSMON_RECORD, data) if is_amqsmon else None
        if start is not None and events.is_truncated_record(decode(data[start:])):
            return start
        return len(data)

    # Otherwise the last line may have been cut.
    smf_header = smf.SIGN.search(head)
    if smf_header:
        last_line = decode(data[last_line_start:])
        is_cut = _count_csv_fields(last_line) < _count_csv_fields(smf_header[1])
        return last_line_start if is_cut else len(data)
    # For amqsmon and Prometheus, leave out the whole record or scrape that the line belongs to.
    if not is_amqsmon and not counters.SIGN.search(head):
        return len(data)
    for pattern in [_AMQSMON_RECORD] if is_amqsmon else _SCRAPES:
        if (start := _last_match_offset(pattern, data)) is not None:
            return start
    return last_line_start


def _count_csv_fields(line: str) -> int:
    """Return the number of fields in a CSV line; 0 if it is invalid."""
    try:
        return len(next(csv.reader([line]), []))
    except csv.Error:
        return 0


def _last_match_offset(pattern: re.Pattern[bytes], data: Bytes) -> int | None:
    """Return where a pattern last matches, searching back from the end; None if it never does."""
    # Search the end of the file first, and widen the range until it has a match or is the whole
    # file.
    stride = _STRIDE
    while True:
        start = max(len(data) - stride, 0)
        if last := deque(pattern.finditer(data, start), maxlen=1):
            return last[0].start()
        if not start:
            return None
        stride *= 4


_JSON: Final = re.compile(
    r'"(?:eventData|resourceSpans|resourceMetrics|recordSubType)"\s*:'
    r'|"summary"\s*:\s*\{\s*"parameters"'
)
_TEXT_READERS: Final[tuple[tuple[re.Pattern[str], Callable[[str], Items]], ...]] = (
    (smf.SIGN, smf.smf_items),
    (events.SIGN, events.monitoring_items),
    (counters.SIGN, counters.metric_items),
    (probes.SIGN, probes.probe_items),
    (counters.CHSTATUS_SIGN, counters.status_items),
)
"""The pattern that identifies each MQ tool's text, and its reader."""


class RejectedRecord(NamedTuple):
    """A record that cannot be used, with its line and the reason."""

    line: int
    text: str
    reason: str


class TextRecords(NamedTuple):
    """The parsed contents of a file of MQ records, or of part of one.

    Attributes:
        records: (line, record), in order.
        needless: the number of records that give no row, by kind.
        operations: those of application activity trace.
    """

    records: list[tuple[int, Record]]
    refused: list[RejectedRecord]
    needless: Counter[str]
    operations: Operations


def has_mq_records(data: bytes) -> bool:
    """Return whether a file starts like MQ trace, event, statistics, metric or dspmqrte output."""
    head = decode(data[:_HEAD_BYTES])
    return bool(_JSON.search(head) or activity.STARTS.search(head) or _find_text_reader(head))


def decode_records(data: bytes, start: int = 0, encoding: str | None = None) -> str:
    """Decode a tool's output from the byte offset `start`.

    If that skips lines which the rest depends on, they are put in front: the header of an SMF file,
    or the timestamp and TYPE lines of Prometheus text.
    """
    rest = decode(data[start:], encoding)
    head = decode(data[:_HEAD_BYTES])
    if start and (smf_header := smf.SIGN.search(head)):
        return smf_header[1] + "\n" + rest
    if start and counters.SIGN.search(head):
        return counters.metric_preamble(decode(data[:start])) + rest
    return rest


def parse_mq_records(text: str, first_line: int = 1, of_file: str = "") -> TextRecords:
    """Parse the output of any supported MQ tool into table rows and rejects.

    If `text` is only part of a file, `first_line` is the number of its first line, and `of_file` is
    the start of the whole file. The tool is recognized by the start of `text`, or else by
    `of_file`. JSON is assumed if neither matches.
    """
    for head in (text[:_HEAD_BYTES], of_file):
        # JSON is parsed after the loop.
        if _JSON.search(head):
            break
        # Text from amqsact is converted to the same documents as amqsevt's JSON.
        if activity.STARTS.search(head):
            return _collect_documents(activity.parse_amqsact(text), text, first_line)
        reader = _find_text_reader(head)
        if reader is not None:
            return _collect_items(reader(text), first_line)
    return _collect_documents(split_json_documents(text), text, first_line)


def _find_text_reader(head: str) -> Callable[[str], Items] | None:
    return next((read for sign, read in _TEXT_READERS if sign.search(head)), None)


def _collect_items(items: Items, first_line: int) -> TextRecords:
    """Sort an MQ tool's parsed output into table rows, rejects and counts of skipped records.

    The items' lines count from 1 within the parsed text, which starts at the file's `first_line`.
    """
    recorded = TextRecords([], [], Counter(), Operations())
    for offset, item in items:
        line = first_line - 1 + offset
        if isinstance(item, Record):
            recorded.records.append((line, item))
        elif isinstance(item, InvalidRecord):
            recorded.refused.append(RejectedRecord(line, item.text[:MAX_REJECT_TEXT], item.reason))
        else:
            recorded.needless[item.kind] += 1
    return recorded


def _collect_documents(documents: Iterator[JsonItem], text: str, first_line: int) -> TextRecords:
    """Convert MQ tools' JSON documents to table rows, rejects and counts of skipped records.

    `text` is what the documents were parsed from, and starts at the file's `first_line`.
    """
    recorded = TextRecords([], [], Counter(), Operations())
    lines = LineNumbers(text)
    for document in documents:
        line = first_line - 1 + lines.at(document.offset)
        item = document.item
        if isinstance(item, UnreadableText):
            recorded.refused.append(RejectedRecord(line, item.text, item.reason))
        elif isinstance(item, dict):
            _add_document(item, line, recorded)
        else:
            why = "this JSON value is not an MQ record: expected an object, as from amqsevt"
            recorded.refused.append(RejectedRecord(line, str(item)[:MAX_REJECT_TEXT], why))
    recorded.refused.extend(starmap(RejectedRecord, recorded.operations.refused))
    return recorded


def _add_document(document: Document, line: int, recorded: TextRecords) -> None:
    count_before = len(recorded.records) + len(recorded.refused)
    try:
        # An activity trace gives MQI calls instead of rows, because a put needs its MQOPEN, which
        # can be in another document.
        if is_event(document) and is_trace(document):
            add_operations(document, line, recorded.operations)
            return
        for record in _document_records(document):
            if isinstance(record, RecordError):
                text = _describe_document(document)
                recorded.refused.append(RejectedRecord(line, text, str(record)))
            else:
                recorded.records.append((line, record))
    except RecordError as error:
        recorded.refused.append(RejectedRecord(line, _describe_document(document), str(error)))
    # A document that added neither a row nor a reject is counted as skipped.
    if count_before == len(recorded.records) + len(recorded.refused):
        recorded.needless[_describe_document(document)] += 1


def _document_records(document: Document) -> Iterator[Record | RecordError]:
    if is_event(document):
        yield from event_records(document)
    elif is_otlp_spans(document):
        yield from span_records(document)
    elif counters.is_otlp_metrics(document):
        yield from counters.metric_records(document)
    elif probes.is_probe(document):
        yield from probes.probe_records(document)
    elif smf.is_smf(document):
        yield from smf.smf_records(document)
    else:
        raise RecordError(
            "unknown type of MQ record: clwl load reads activity traces, events, statistics, "
            "dspmqrte output, and OpenTelemetry spans and metrics"
        )


def _describe_document(document: Document) -> str:
    """Describe a JSON document's type, for rejects and for the counts of skipped records.

    An amqsevt event is described by the names of its type and its reason.
    """
    kind = document.get("eventType")
    reason = document.get("eventReason")
    names = [str(field["name"]) for field in json_objects([kind, reason]) if field.get("name")]
    description = ", ".join(other_than(names, "None"))
    if smf.is_smf(document):
        description = f"SMF {document['recordType']} {document['structure']}"
    if counters.is_otlp_metrics(document):
        description = "metrics without a message count"
    return description or ("spans without a put" if is_otlp_spans(document) else "a JSON document")
