"""Detect a file's format, find its record boundaries, and parse its records."""

import csv
import re
from collections import Counter
from collections.abc import Callable, Iterator
from mmap import mmap
from typing import Final, NamedTuple

from clwl_spark.mq.read.records import SHOWN_TEXT, BrokenPiece
from clwl_spark.mq.read.rest import DOCUMENT_START, LineNumbers, Piece
from clwl_spark.mq.traffic import activity, counters, events, probes, smf
from clwl_spark.mq.traffic.activity import Operations, is_trace, take_operations
from clwl_spark.mq.traffic.events import event_records, is_event
from clwl_spark.mq.traffic.records import (
    Document,
    Items,
    Record,
    RecordRefusedError,
    UnusablePiece,
)
from clwl_spark.mq.traffic.spans import is_of_spans, span_records
from clwl_spark.text.encoding import decode
from clwl_spark.text.limits import TOO_DEEP
from clwl_spark.text.parsers import JsonDecoder

# MERGED documents:
# The JSON documents of a text, one after the other, and where they begin and end.
#
# A document that is broken costs itself alone; one that the text ends in before it does is told
# apart, since the rest of it may come yet.


STARTS: Final = re.compile(
    r'\{\s*"(?:event(?:Source|Type|Reason|Creation|Data)|resourceSpans)"\s*:'
)
"""What documents of amqsevt and of the OpenTelemetry Collector begin with, in whatever order."""
STARTS_BYTES: Final = re.compile(STARTS.pattern.encode())
_BETWEEN: Final = re.compile(r"[\s,\[\]\ufeff]*")
_STRINGS: Final = re.compile(r'"(?:[^"\\]|\\.)*(?:"|\\?\Z)', re.DOTALL)
# amqsevt writes control characters as they are.
_DECODER: Final = JsonDecoder(strict=False)


def documents_of(text: str) -> Iterator[Piece]:
    """The documents of a text, in order; a broken one is a `BrokenPiece`."""
    starts = STARTS if '"activityTrace"' in text else DOCUMENT_START
    at = _behind_blank(text, 0)
    while at < len(text):
        try:
            item, end = _DECODER.raw_decode(text, at)
        except ValueError as error:
            near = text[at : at + SHOWN_TEXT].split("\n", 1)[0]
            why = (
                TOO_DEEP
                if TOO_DEEP in str(error)
                else "invalid or truncated JSON, on this line or a later one"
            )
            yield Piece(at, "", BrokenPiece(0, near, why))
            following = starts.search(text, at + 1)
            at = following.start() if following else len(text)
            continue
        yield Piece(at, "", item)
        at = _behind_blank(text, end)


def is_truncated_document(document: str) -> bool:
    """Whether a text is a document's beginning: more of its brackets open than close."""
    bare = _STRINGS.sub("", document)
    opened = sum(map(bare.count, "{["))
    return document[:1] in ("{", "[") and opened > sum(map(bare.count, "}]"))


def _behind_blank(text: str, at: int) -> int:
    """Where the next value begins."""
    between = _BETWEEN.match(text, at)
    return between.end() if between else at


# MERGED cuts:
# Where the records of a file begin, and where the last whole one ends.
#
# A file that MQ's tools still write ends in the middle of a record, whose rest comes later.


_STEP: Final = 1 << 20
_LOOKED_AT: Final = 64 << 10
_LINES: Final = re.compile(rb"^[{\[]", re.MULTILINE)
_REPORTS: Final = (re.compile(rb"^MonitoringType: ", re.MULTILINE),)
_SCRAPES: Final = (
    re.compile(rb"^# *\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d\S*[ \t\r]*$", re.MULTILINE),
    re.compile(rb"^(?:# HELP [^\n]*\n)?# TYPE ", re.MULTILINE),
)
"""What the samples of metrics need above them: the moment of the scrape, or else their type."""


Bytes = bytes | mmap
"""Bytes, or a file that is mapped into memory."""


def beginnings(data: Bytes) -> re.Pattern[bytes] | None:
    """What the records of a file begin with, as its beginning tells; None = only the file does."""
    head = data[:_LOOKED_AT]
    for pattern in (activity.STARTS_BYTES, STARTS_BYTES):
        if pattern.search(head):
            return pattern
    return _LINES if head.lstrip()[:1] in (b"{", b"[") else None


def whole_size(data: Bytes) -> int:
    """How many bytes come before a record that the file ends in the middle of.

    It is their number where the file ends with a whole record, or with one that is broken.
    """
    pattern = beginnings(data)
    at = _last(pattern, data) if pattern else None
    if at is None:
        return _whole_lines(data)
    record = data[at : len(data)]
    if pattern is activity.STARTS_BYTES:
        is_cut = activity.ENDS_BYTES.search(record) is None
    else:
        is_cut = is_truncated_document(record.decode(errors="replace"))
    return at if is_cut else len(data)


def _whole_lines(data: Bytes) -> int:
    """The same of texts of lines, of which the last one may be cut.

    A line of SMF has as many fields as the first; amqsmon's text and metrics end with a line end,
    and a cut line takes with it what stands above it. A blank line ends amqsmon's counts. Of other
    texts nothing tells.
    """
    last = data.rfind(b"\n") + 1
    head = decode(data[:_LOOKED_AT])
    if last == len(data):
        at = _last(_REPORTS[0], data) if events.SIGN.search(head) else None
        return at if at is not None and events.is_truncated_record(decode(data[at:last])) else last
    if names := smf.SIGN.search(head):
        fields = _fields(decode(data[last : len(data)]))
        return last if fields < _fields(names[1]) else len(data)
    for sign, patterns in ((events.SIGN, _REPORTS), (counters.SIGN, _SCRAPES)):
        if sign.search(head):
            offsets = (_last(x, data) for x in patterns)
            return next((x for x in offsets if x is not None), last)
    return len(data)


def _fields(line: str) -> int:
    """How many fields a line of CSV has; 0 where it is none."""
    try:
        return len(next(csv.reader([line]), []))
    except csv.Error:
        return 0


def _last(pattern: re.Pattern[bytes], data: Bytes) -> int | None:
    """Where the last record begins; None = there is none."""
    step = _STEP
    while True:
        start = max(len(data) - step, 0)
        last = None
        for last in pattern.finditer(data, start):  # noqa: B007  (the last one counts)
            pass
        if last is not None:
            return last.start()
        if not start:
            return None
        step *= 4


# MERGED read:
# The records of a text, each told apart by what is in it.


_JSON: Final = re.compile(
    r'"(?:eventData|resourceSpans|resourceMetrics|recordSubType)"\s*:'
    r'|"summary"\s*:\s*\{\s*"parameters"'
)
_TEXTS: Final[tuple[tuple[re.Pattern[str], Callable[[str], Items]], ...]] = (
    (smf.SIGN, smf.smf_items),
    (events.SIGN, events.monitoring_items),
    (counters.SIGN, counters.metric_items),
    (probes.SIGN, probes.probe_items),
    (counters.SIGN__from_statuses, counters.status_items),
)
"""What tells the texts of each of MQ's tools apart, and its reader."""


class Refusal(NamedTuple):
    """A piece that cannot be used."""

    line: int
    text: str
    reason: str


class TextRecords(NamedTuple):
    """What a text holds.

    Attributes:
        records: (line, record), in order.
        refused: the pieces that cannot be used.
        needless: kinds of records that give no row, and how many there are.
        operations: of application activity trace.
    """

    records: list[tuple[int, Record]]
    refused: list[Refusal]
    needless: Counter[str]
    operations: Operations


def is_recorded(data: bytes) -> bool:
    """Whether a text holds records of MQ, as far as its beginning tells."""
    head = decode(data[:_LOOKED_AT])
    signs = (_JSON, activity.STARTS)
    return any(x.search(head) for x in signs) or _reader(head) is not None


def text_of(data: bytes, start: int = 0) -> str:
    """The text of records from some byte on; the earlier lines that it needs stand before it."""
    rest = decode(data[start:])
    head = decode(data[:_LOOKED_AT])
    if start and (names := smf.SIGN.search(head)):
        return names[1] + "\n" + rest
    if start and counters.SIGN.search(head):
        return counters.in_force(decode(data[:start])) + rest
    return rest


def records_of(text: str, first_line: int = 1, of_file: str = "") -> TextRecords:
    """Read the output of one of MQ's tools, or JSON documents, one a line or over many.

    Args:
        text: of one file, or a part of it.
        first_line: the line that it begins with.
        of_file: the beginning of the file; it tells the tool where the part does not.
    """
    for head in (text[:_LOOKED_AT], of_file):
        if _JSON.search(head):
            break
        if activity.STARTS.search(head):
            return _documents(activity.records_of_amqsact(text), text, first_line)
        if (reader := _reader(head)) is not None:
            return _items(reader(text), first_line)
    return _documents(documents_of(text), text, first_line)


def _reader(head: str) -> Callable[[str], Items] | None:
    """Who reads a text that begins so; None = it is of none of the tools."""
    return next((read for sign, read in _TEXTS if sign.search(head)), None)


def _items(items: Items, first_line: int) -> TextRecords:
    """The items of a text by what they are."""
    recorded = TextRecords([], [], Counter(), Operations())
    for own, item in items:
        line = first_line - 1 + own
        if isinstance(item, Record):
            recorded.records.append((line, item))
        elif isinstance(item, UnusablePiece):
            recorded.refused.append(Refusal(line, item.text[:SHOWN_TEXT], item.reason))
        else:
            recorded.needless[item.kind] += 1
    return recorded


def _documents(pieces: Iterator[Piece], text: str, first_line: int) -> TextRecords:
    """What the documents of a text give."""
    recorded = TextRecords([], [], Counter(), Operations())
    lines = LineNumbers(text)
    for piece in pieces:
        line = first_line - 1 + lines.at(piece.offset)
        item = piece.item
        if isinstance(item, BrokenPiece):
            recorded.refused.append(Refusal(line, item.text, item.reason))
        elif isinstance(item, dict):
            _take(item, line, recorded)
        else:
            recorded.refused.append(
                Refusal(
                    line,
                    str(item)[:SHOWN_TEXT],
                    "this JSON value is not an MQ record: expected an object, as from amqsevt",
                )
            )
    recorded.refused.extend(Refusal(*x) for x in recorded.operations.refused)
    return recorded


def _take(document: Document, line: int, recorded: TextRecords) -> None:
    """Take a document's records."""
    count = len(recorded.records) + len(recorded.refused)
    try:
        if is_event(document) and is_trace(document):
            take_operations(document, line, recorded.operations)
            return
        for one in _records(document):
            if isinstance(one, RecordRefusedError):
                recorded.refused.append(Refusal(line, _kind(document), str(one)))
            else:
                recorded.records.append((line, one))
    except RecordRefusedError as error:
        recorded.refused.append(Refusal(line, _kind(document), str(error)))
    if count == len(recorded.records) + len(recorded.refused):
        recorded.needless[_kind(document)] += 1


def _records(document: Document) -> Iterator[Record | RecordRefusedError]:
    if is_event(document):
        yield from event_records(document)
    elif is_of_spans(document):
        yield from span_records(document)
    elif counters.is_of_metrics(document):
        yield from counters.metric_records(document)
    elif probes.is_probe(document):
        yield from probes.probe_records(document)
    elif smf.is_smf(document):
        yield from smf.smf_records(document)
    else:
        raise RecordRefusedError(
            "unknown type of MQ record: clwl load reads activity traces, events, statistics, "
            "dspmqrte output, and OpenTelemetry spans and metrics"
        )


def _kind(document: Document) -> str:
    """What a document is, in words."""
    kind = document.get("eventType")
    reason = document.get("eventReason")
    words = [x.get("name") for x in (kind, reason) if isinstance(x, dict)]
    named = ", ".join(str(x) for x in words if x and x != "None")
    if smf.is_smf(document):
        named = f"SMF {document['recordType']} {document['structure']}"
    if counters.is_of_metrics(document):
        named = "metrics without a message count"
    return named or ("spans without a put" if is_of_spans(document) else "a JSON document")


# MERGED traffic:
# What MQ records of traffic: events, statistics and spans, into rows. Pure Python, no Spark.
#
# Source: IBM MQ documentation, "Event messages", "Monitoring performance"; amqsevt's JSON output;
# OpenTelemetry, semantic conventions for messaging.
