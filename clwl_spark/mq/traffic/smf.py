"""Parse SMF 116 from mqsmfcsv, as CSV or JSON: puts by task and queue, messages by channel.

A task's use of a queue, and a channel's session, are counted only if they have an end. Times are in
the zone of the machine that formatted them. The first two columns are z/OS's own, and are ignored.

Source: ibm-messaging/mq-smf-csv: structures WQ (subtype 1) and QCST (subtype 10).
"""

import csv
import io
import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from clwl_spark.mq.read.records import MAX_REJECT_TEXT
from clwl_spark.mq.text.parsers import numbered_rows
from clwl_spark.mq.traffic.records import (
    ACCOUNTING,
    Document,
    InvalidRecord,
    Item,
    Items,
    LocalTime,
    Record,
    RecordError,
    SkippedRecord,
    parse_count,
    parse_local_time,
)

SIGN: Final = re.compile(r'\A(?:[ \t\r]*\n)*("?Date"?,"?Time"?,"?LPAR"?,"?QMgr"?,.*)')
"""The start of a CSV file. The group is its header line."""
_QUOTED: Final = re.compile(r'="([^"]*)"')
_NO_NAME: Final = frozenset(".")
_CLUSTER_SENDERS: Final = frozenset({"CLUSSDR", "CLUSTERSENDER", "CLUSSDRA", "CLUSSDRB"})
Cells = Mapping[str, str]
"""Field name, in lower-case letters and digits only -> text."""


def is_smf(document: Document) -> bool:
    return "recordType" in document and "structure" in document


def smf_records(document: Document) -> Iterator[Record]:
    """Yield the message count row of an SMF 116 record in JSON, if any; raise if it is invalid."""
    cells = {_field_key(key): _cell_text(cell) for key, cell in document.items()}
    item = _parse_structure(cells, str(document["structure"]))
    if isinstance(item, Record):
        yield item


def smf_items(text: str) -> Items:
    """Parse a CSV of SMF 116 records into message counts; yield (line, row or error) for each.

    Blank lines are skipped, and so are repeated headers, as in concatenated files.
    """
    reader = csv.reader(io.StringIO(text, newline=""))
    header = next(filter(_has_text, reader), [])
    names = list(map(_field_key, header))
    # A CSV file holds one structure, which has a column that no other has.
    matching = (structure for structure, column in _SIGNS.items() if column in names)
    structure = next(matching, "another structure")
    for line, row in numbered_rows(reader):
        if isinstance(row, csv.Error):
            yield line, InvalidRecord("", f"invalid CSV line ({row})")
        elif row != header and _has_text(row):
            yield line, _parse_row(row, names, structure)


def _has_text(row: Sequence[str]) -> bool:
    return any(map(str.strip, row))


def _parse_row(row: Sequence[str], names: Sequence[str], structure: str) -> Item:
    if len(row) != len(names):
        why = f"the row has {len(row)} fields, but the header has {len(names)}"
        return InvalidRecord(",".join(row)[:MAX_REJECT_TEXT], why)
    cells = dict(zip(names, map(_cell_text, row), strict=True))
    try:
        return _parse_structure(cells, structure)
    except RecordError as error:
        name = cells.get("openname") or cells.get("chlname", "")
        return InvalidRecord(f"{structure} {name}", str(error))


_SIGNS: Final = {"WQ": "putcount", "QCST": "msgallcount"}
"""Structure -> a field that only it has."""


def _parse_structure(cells: Cells, structure: str) -> Record | SkippedRecord:
    read = {"WQ": _queue_puts, "QCST": _channel_messages}.get(structure)
    return read(cells) if read else SkippedRecord(f"SMF 116 {structure}")


def _queue_puts(cells: Cells) -> Record | SkippedRecord:
    messages = parse_count(cells.get("putcount")) + parse_count(cells.get("put1count"))
    if not messages:
        return SkippedRecord("SMF 116 WQ without a put")
    interval = _read_interval(cells, begin_event="open", end_event="close")
    return _count_record(cells, "QUEUE", _required_cell(cells, "openname"), interval, messages)


def _channel_messages(cells: Cells) -> Record | SkippedRecord:
    if _field_key(cells.get("type", "")).upper() not in _CLUSTER_SENDERS:
        return SkippedRecord("SMF 116 QCST for a channel that is not a cluster sender")
    interval = _read_interval(cells, begin_event="start", end_event="stop")
    messages = parse_count(cells.get("msgallcount"))
    return _count_record(cells, "CHANNEL", _required_cell(cells, "chlname"), interval, messages)


def _count_record(
    cells: Cells, kind: str, name: str, interval: tuple[LocalTime, LocalTime], messages: int
) -> Record:
    """Build an `observed_counts` row from an SMF record's message count for a queue or channel.

    `kind` is QUEUE or CHANNEL. The row is marked as accounting, because it counts only one task or
    channel session. Such rows are added up later.
    """
    from_time, to_time = interval
    remote = cells.get("remoteqmgrorapp", "") if kind == "CHANNEL" else ""
    values = {
        "qmgr": _required_cell(cells, "qmgr"),
        "object_type": kind,
        "object_name": name,
        # A remote name that is blank or consists only of dots is unknown.
        "remote_qmgr": "" if set(remote) <= _NO_NAME else remote,
        "from_time": from_time,
        "to_time": to_time,
        "messages": messages,
    }
    return Record("observed_counts", values, ACCOUNTING)


def _read_interval(cells: Cells, begin_event: str, end_event: str) -> tuple[LocalTime, LocalTime]:
    """Return an SMF record's start and end times; raise if the end is missing or earlier.

    An event such as "open" has the cells "opendate" and "opentime".
    """
    if not cells.get(f"{end_event}date"):
        raise RecordError(
            "the SMF record has no end time, so the period it covers is unknown: both the "
            f"{begin_event} time and the end time are required"
        )
    begin = _event_time(cells, begin_event)
    end = _event_time(cells, end_event)
    if end.when < begin.when:
        raise RecordError(
            "the SMF record's end time is before its start time, so the period it covers is unknown"
        )
    return begin, end


def _event_time(cells: Cells, event: str) -> LocalTime:
    return parse_local_time(cells.get(f"{event}date", ""), cells.get(f"{event}time", ""))


def _required_cell(cells: Cells, field: str) -> str:
    if not cells.get(field):
        raise RecordError(f"the SMF record has no {field} field, which is required")
    return cells[field]


def _field_key(name: str) -> str:
    """Normalize a field's name, so that CSV's `Open (DATE)` equals JSON's `openDate`."""
    return re.sub(r"[^a-z0-9]", "", name.lower())


def _cell_text(value: object) -> str:
    """Strip a cell's padding, and the `="800"` form that keeps spreadsheets from converting it."""
    text = "" if value is None else str(value)
    quoted = _QUOTED.fullmatch(text.strip())
    return (quoted[1] if quoted else text).strip()
