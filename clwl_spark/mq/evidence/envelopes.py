"""Remove what container runtimes and log tools wrap around evidence.

An envelope is a prefix on each line, a JSON object or a row of a CSV export. They can be nested.
"""

import csv
import io
import json
import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from datetime import UTC, datetime
from functools import lru_cache
from itertools import pairwise
from typing import Final, NamedTuple

from clwl_spark.mq.evidence.passages import Damage, Passage, Source
from clwl_spark.mq.text import limits
from clwl_spark.mq.text.cleaning import COMPOSE_SERVICE, KUBECTL_POD
from clwl_spark.mq.text.matches import first_group
from clwl_spark.mq.text.parsers import DECODER, json_objects, numbered_rows
from clwl_spark.rows import group_by

_TEXT_FIELDS: Final = (
    "_raw", "log", "textpayload", "logmessage", "logentry", "log_s", "line", "@message",
    "message", "content", "msg", "body",
)  # fmt: skip
_TIME_FIELDS: Final = (
    "_time", "@timestamp", "timestamp", "time", "timegenerated", "timegenerated [utc]", "date",
    "__realtime_timestamp", "ts",
)  # fmt: skip
_ORIGIN_FIELDS: Final = (
    "pod_name", "podname", "pod", "container_id", "containerid", "container_name", "containername",
    "container", "logstreamname", "@logstream", "host", "hostname", "_hostname", "computer",
)  # fmt: skip
"""The field names of Docker, journald, Splunk, Elastic, Loki, Datadog and the large clouds."""
_MQ_ID: Final = "ibm_messageId"

_ISO: Final = r"\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(?:[.,]\d+)?(?:Z|[+-]\d\d:?\d\d)?"
_PREFIX: Final = re.compile(
    rf"""(?: (?P<service>{COMPOSE_SERVICE})\ ++\| | \[(?P<pod>{KUBECTL_POD})\]
        | (?P<cri>{_ISO.replace("[T ]", "T")})\ std(?:out|err)\ (?P<tag>[FP])
        | (?P<syslog>[A-Z][a-z]{{2}}\ [\ \d]\d\ \d\d:\d\d:\d\d | {_ISO.replace("[T ]", "T")})
          \ (?P<host>[\w.-]++)\ [\w./-]++\[\d+\]:
    )(?:\ |$)""",
    re.VERBOSE | re.MULTILINE,
)
"""Written by `docker compose logs`, `kubectl logs --prefix`, containerd and syslog."""
_STAMP: Final = re.compile(rf"({_ISO})(?:[ \t]|$)")
_OWN_TIME: Final = re.compile(rf'(?:^|"ibm_datetime": ?")({_ISO})', re.MULTILINE)
_COLORS: Final = re.compile(r"\x1b\[[\d;]*m")
_SAMPLE: Final = 1 << 14
"""The start of a block decides whether it is wrapped. Plain logs then cost nothing to unwrap."""


class _Record(NamedTuple):
    """One log record, with the container or host and the time that its envelope states."""

    line: int
    text: str
    origin: str = ""
    time: str = ""
    is_partial: bool = False


class Unwrapper:
    """Removes the envelopes from the blocks of one file, in order.

    `is_export` means that the file is JSON or CSV from a log tool, which other readers cannot use.
    """

    def __init__(self, source: Source, damage: Damage) -> None:
        self._source, self._damage = source, damage
        self._columns: list[str] = []
        self._delimiter = ","
        self.is_export = False

    def passages(self, block: str, first_line: int) -> list[Passage]:
        """Strip log-tool wrapping from a chunk of log, and split it by container or host."""
        if "\x1b" in block:
            block = _COLORS.sub("", block)
        records = self._unwrap_records(block, first_line)
        if records is None:
            return [Passage(self._source, block, range(first_line, first_line + len(block) + 1))]
        by_origin = group_by(records, lambda record: record.origin)
        return [
            _join_records(self._source._replace(origin=origin), _oldest_first(group))
            for origin, group in by_origin.items()
        ]

    def _unwrap_records(self, block: str, first_line: int) -> list[_Record] | None:
        """Return a chunk's log records without a log tool's wrapping; None if it has none."""
        if first_line == 1:
            self._delimiter, self._columns = export_header(block)
        if self._columns:
            self.is_export = True
            return [*self._csv_records(block, first_line)]
        if '"commandResponse"' in block[:_SAMPLE]:  # The answer of MQ's REST API.
            return None
        if is_json_document(block) and (records := [*_json_records(block, first_line)]):
            self.is_export = True
            return records
        sample = block[:_SAMPLE].split("\n")
        if not _has_wrapped_lines(sample):
            return None
        self.is_export |= any(map(_is_json_envelope, sample))
        lines, is_stamped = block.removesuffix("\n").split("\n"), _is_stamped(sample)
        return [
            record
            for at, line in enumerate(lines, first_line)
            for record in _remove_envelopes(_Record(at, line), is_stamped=is_stamped)
        ]

    def _csv_records(self, block: str, first_line: int) -> Iterator[_Record]:
        """Yield the log records in a chunk of a log tool's CSV export, and report damaged rows."""
        for line, row in numbered_rows(
            csv.reader(io.StringIO(block), delimiter=self._delimiter), first_line
        ):
            if isinstance(row, csv.Error):
                self._damage.add(self._source.file, line, "the CSV row is damaged or too long")
            elif line > 1:
                fields = dict(zip(self._columns, row, strict=False))
                yield from _nested_records(fields, _Record(line, ""))


def is_wrapped(text: str) -> bool:
    """Return whether a text starts with a container's prefixes or a log tool's export format."""
    lines = _COLORS.sub("", text[:_SAMPLE]).split("\n")
    return bool(export_header(text)[1]) or is_json_document(text) or _has_wrapped_lines(lines)


def _has_wrapped_lines(lines: list[str]) -> bool:
    """Return whether log lines have a log tool's prefixes, JSON or timestamps, or are reversed."""
    has_envelope = any(_PREFIX.match(x) or _is_json_envelope(x) for x in lines)
    return has_envelope or _is_stamped(lines) or _is_reversed(lines)


def _is_json_envelope(line: str) -> bool:
    return line.startswith("{") and _remove_envelopes(_Record(0, line))[0].text != line


def export_header(text: str) -> tuple[str, list[str]]:
    """Return the delimiter and columns of a log tool's CSV export; no columns if it is none."""
    header = text[:_SAMPLE].partition("\n")[0]
    delimiter = max(",\t;", key=header.count)
    with suppress(csv.Error):
        columns = next(csv.reader([header], delimiter=delimiter), [])
        names = {x.lower().rpartition(".")[2] for x in columns}
        is_table = len(columns) > 1 or header.strip('"') == "_raw"
        if is_table and not header.startswith(("{", "[")) and not names.isdisjoint(_TEXT_FIELDS):
            return delimiter, columns
    return delimiter, []


def is_json_document(text: str) -> bool:
    """Return whether a text starts as JSON that is not one complete object on each line."""
    start = r'\s*(?:\[\s*\{|\{\s*\n\s*"|\{"(?!ibm_)[^\n]{16000})'
    return bool(re.match(start, text))


def _json_records(text: str, first_line: int) -> Iterator[_Record]:
    """Yield the log records in a log tool's JSON export, then any unparsable rest as lines."""
    done, line, has_records = 0, first_line, False
    # The items of a top-level list are parsed one by one, which gives each its line.
    while start := re.compile(r"[\s,\[\]]*+\{").match(text, done):
        line += text.count("\n", done, start.end())
        try:
            value, done = DECODER.raw_decode(text, start.end() - 1)
        except json.JSONDecodeError:
            done = start.end() - 1
            break
        for record in _nested_records(value, _Record(line, "")):
            has_records = True
            yield record
        line += text.count("\n", start.end(), done)
    if has_records and text[done:].strip(" \n]"):
        yield from (_Record(at, x) for at, x in enumerate(text[done:].split("\n"), line))


def _remove_envelopes(record: _Record, *, is_stamped: bool = False) -> list[_Record]:
    """Strip container prefixes and log-tool JSON from a log record; return the records inside."""
    if "\x1b" in record.text:
        record = record._replace(text=_COLORS.sub("", record.text))
    for _ in range(limits.ARCHIVE_NESTING):
        if prefix := _PREFIX.match(record.text):
            origin = prefix["service"] or prefix["pod"] or prefix["host"]
            record = _Record(
                record.line,
                record.text[prefix.end() :],
                _join_origins(record.origin, origin),
                _normalize_timestamp(prefix["cri"] or prefix["syslog"]) or record.time,
                prefix["tag"] == "P",
            )
        elif is_stamped and (stamp := _STAMP.match(record.text)):
            record = record._replace(
                text=record.text[stamp.end() :], time=_normalize_timestamp(stamp[1])
            )
            is_stamped = False
        else:
            break
    if record.text.startswith("{") and not record.text.startswith(f'{{"{_MQ_ID}"'):
        with suppress(ValueError):
            return [*_nested_records(DECODER.decode(record.text), record)] or [record]
    return [record]


def _nested_records(value: object, outer: _Record) -> Iterator[_Record]:
    """Yield the log records anywhere in a JSON value or a CSV row."""
    match value:
        case [str(time), str(text)] if time.isdigit():  # Loki
            yield from _remove_envelopes(outer._replace(text=text, time=_normalize_timestamp(time)))
        case list():
            for item in value:
                yield from _nested_records(item, outer)
        case dict():
            fields = _flatten_fields(value)
            time = next(filter(None, map(fields.get, _TIME_FIELDS)), "")
            origin = next(filter(None, map(fields.get, _ORIGIN_FIELDS)), "")
            message = next((fields[x] for x in _TEXT_FIELDS if x in fields), None)
            record = _Record(
                outer.line,
                "",
                _join_origins(outer.origin, origin),
                _normalize_timestamp(time) or outer.time,
            )
            if entry := _mq_entry(value):
                yield record._replace(text=json.dumps(entry, separators=(",", ":")))
            elif message is not None:
                yield from _remove_envelopes(
                    record._replace(text=message.replace("\r", "").removesuffix("\n"))
                )
            else:
                for item in value.values():
                    yield from _nested_records(item, record)


def _flatten_fields(fields: Mapping[str, object]) -> dict[str, str]:
    """Return a JSON log record's scalar fields at any depth, by leaf name. Outer ones win."""
    flat: dict[str, str] = {}
    for name, value in fields.items():
        if isinstance(value, dict):
            inner = _flatten_fields(value)
            flat = {name.lower(): inner["name"]} | flat if "name" in inner else flat
            flat = inner | flat
        elif isinstance(value, str | int | float):
            flat[name.lower().removesuffix(".name").rpartition(".")[2]] = str(value)
    return flat


def _mq_entry(fields: Mapping[str, object]) -> dict[str, object] | None:
    """Return the fields of MQ's JSON error log entry from within a log tool's record, or None."""
    scalars = {x.rpartition(".")[2]: y for x, y in fields.items() if not isinstance(y, dict | list)}
    if scalars.get(_MQ_ID):
        return scalars
    return next(filter(None, map(_mq_entry, json_objects([*fields.values()]))), None)


def _join_origins(outer: str, inner: str | None) -> str:
    return "/".join(filter(None, (outer, inner)))[-200:]


@lru_cache(maxsize=1024)
def _normalize_timestamp(written: str | None) -> str:
    """Convert a log tool's timestamp to ISO form, in UTC if it has a zone; '' = unreadable."""
    if not written or len(written) > len("Wednesday, September 30, 2026 @ 12:00:00.000 PM"):
        return ""
    try:
        if re.fullmatch(r"\d{10,19}(?:\.\d+)?", written):  # Seconds to nanoseconds since 1970.
            time = datetime.fromtimestamp(float(f"{written[:10]}.{written[10:].strip('.')}0"), UTC)
        elif _STAMP.fullmatch(written):
            time = datetime.fromisoformat(written)
        else:
            from dateutil.parser import parse  # noqa: PLC0415  (slow to import, and rarely needed)

            # Syslog has no year. A leap year accepts every date.
            default = datetime(4, 1, 1)  # noqa: DTZ001
            time = parse(written.replace("@", ""), default=default, ignoretz=True)
        utc = time.astimezone(UTC).replace(tzinfo=None) if time.tzinfo else time
    except (ValueError, OverflowError, OSError):
        return ""
    return utc.isoformat(timespec="milliseconds")


def _is_stamped(lines: list[str]) -> bool:
    """Return whether a log tool, and not MQ's container, put a timestamp before every line."""
    rests = [_PREFIX.sub("", x, 1) if _PREFIX.match(x) else x for x in lines[:-1] if x.strip()]
    stamps = [*map(_STAMP.match, rests)]
    if not rests or not all(stamps):
        return False
    is_from_mq = any(x and x.string.startswith("AMQ", x.end()) for x in stamps)
    return not is_from_mq or any(" Process(" in x for x in rests)


def _is_mostly_descending(times: Iterable[str]) -> bool:
    return sum((a > b) - (a < b) for a, b in pairwise(filter(None, times))) > 0


def _mq_timestamp(text: str) -> str:
    """Return the ISO timestamp that MQ itself wrote in an error log entry, or ''."""
    return first_group(_OWN_TIME.search(text))


def _is_reversed(lines: list[str]) -> bool:
    times = [_mq_timestamp(x) for x in lines[:-1] if x.strip()]
    return all(times) and _is_mostly_descending(times)


def _oldest_first(records: list[_Record]) -> list[_Record]:
    times = [x.time or _mq_timestamp(x.text) for x in records]
    return records[::-1] if all(times) and _is_mostly_descending(times) else records


def _join_records(source: Source, records: list[_Record]) -> Passage:
    """Join log records into one text with line numbers and times, rejoining split lines."""
    texts: list[str] = []
    lines: list[int] = []
    times: list[str] = []
    is_open = False
    for record in records:
        count = record.text.count("\n") + (not is_open)
        texts.append(record.text if record.is_partial else f"{record.text}\n")
        lines += [record.line] * count
        times += [record.time] * count
        is_open = record.is_partial
    return Passage(source, "".join(texts), [*lines, lines[-1]], [*times, times[-1]])
