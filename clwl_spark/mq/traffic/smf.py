"""SMF 116 as mqsmfcsv prints it, CSV or JSON: puts by task and queue, messages by channel.

Source: ibm-messaging/mq-smf-csv: structures WQ (subtype 1) and QCST (subtype 10). Moments are in
the zone of the machine that formatted them; the first two columns are z/OS's own and not looked at.
A task's use of a queue, and a session of a channel, are counted where they have an end.
"""

import csv
import io
import re
from collections.abc import Iterator, Mapping
from typing import Final

from clwl_spark.mq.read.records import SHOWN_TEXT
from clwl_spark.mq.traffic.records import (
    ACCOUNTING,
    Document,
    Item,
    Items,
    LocalMoment,
    NeedlessRecord,
    Record,
    RecordRefusedError,
    UnusablePiece,
    count,
    local_moment,
)

SIGN: Final = re.compile(r'\A(?:[ \t\r]*\n)*("?Date"?,"?Time"?,"?LPAR"?,"?QMgr"?,.*)')
"""How a CSV begins; its group is the line with the names of the fields."""
_QUOTED: Final = re.compile(r'="([^"]*)"')
_NO_NAME: Final = frozenset(".")
_CLUSTER_SENDERS: Final = frozenset({"CLUSSDR", "CLUSTERSENDER", "CLUSSDRA", "CLUSSDRB"})
Cells = Mapping[str, str]
"""Name of a field, in small letters and digits alone -> text."""


def is_smf(document: Document) -> bool:
    """Whether a JSON document is a structure of an SMF record."""
    return "recordType" in document and "structure" in document


def smf_records(document: Document) -> Iterator[Record]:
    """The row of a structure in JSON, if it gives one.

    Raises:
        RecordRefusedError: something that the row needs is not there.
    """
    cells = {_field_key(key): _text(x) for key, x in document.items()}
    item = _row(cells, str(document["structure"]))
    if isinstance(item, Record):
        yield item


def smf_items(text: str) -> Items:
    """The rows of a CSV of one kind of structure; lines may end in a comma.

    Blank lines are passed over, and the names where they come again, as in files put together.
    """
    lines = csv.reader(io.StringIO(text, newline=""))
    head = next((x for x in lines if any(map(str.strip, x))), [])
    names = [_field_key(x) for x in head]
    structure = next((x for x, its in _SIGNS.items() if its in names), "another structure")
    begins = lines.line_num + 1
    while True:
        try:
            row = next(lines)
        except StopIteration:
            return
        except csv.Error as error:
            yield begins, UnusablePiece("", f"invalid CSV line ({error})")
            begins = lines.line_num + 1
            continue
        line, begins = begins, lines.line_num + 1
        if row == head or not any(map(str.strip, row)):
            continue
        if len(row) != len(names):
            why = f"the row has {len(row)} fields, but the header has {len(names)}"
            yield line, UnusablePiece(",".join(row)[:SHOWN_TEXT], why)
        else:
            cells = dict(zip(names, map(_text, row), strict=True))
            yield line, _item(cells, structure)


_SIGNS: Final = {"WQ": "putcount", "QCST": "msgallcount"}
"""Structure -> a field that only it has."""


def _item(cells: Cells, structure: str) -> Item:
    try:
        return _row(cells, structure)
    except RecordRefusedError as error:
        name = cells.get("openname") or cells.get("chlname", "")
        return UnusablePiece(f"{structure} {name}", str(error))


def _row(cells: Cells, structure: str) -> Record | NeedlessRecord:
    if structure == "WQ":
        return _puts(cells)
    if structure == "QCST":
        return _sent(cells)
    return NeedlessRecord(f"SMF 116 {structure}")


def _puts(cells: Cells) -> Record | NeedlessRecord:
    """Puts of a task to the queue that it opened, from open to close."""
    messages = count(cells.get("putcount")) + count(cells.get("put1count"))
    if not messages:
        return NeedlessRecord("SMF 116 WQ without a put")
    begin, end = _interval(cells, ("open", "opendate", "opentime"), ("closedate", "closetime"))
    return _count_record(cells, "QUEUE", _name(cells, "openname"), (begin, end), messages)


def _sent(cells: Cells) -> Record | NeedlessRecord:
    """Messages of a session of a cluster sender, from start to stop."""
    if _field_key(cells.get("type", "")).upper() not in _CLUSTER_SENDERS:
        return NeedlessRecord("SMF 116 QCST for a channel that is not a cluster sender")
    begin, end = _interval(cells, ("start", "startdate", "starttime"), ("stopdate", "stoptime"))
    messages = count(cells.get("msgallcount"))
    return _count_record(cells, "CHANNEL", _name(cells, "chlname"), (begin, end), messages)


def _count_record(
    cells: Cells, kind: str, name: str, interval: tuple[LocalMoment, LocalMoment], messages: int
) -> Record:
    remote = cells.get("remoteqmgrorapp", "") if kind == "CHANNEL" else ""
    return Record(
        "observed_counts",
        {
            "qmgr": _name(cells, "qmgr"),
            "object_type": kind,
            "object_name": name,
            "remote_qmgr": "" if set(remote) <= _NO_NAME else remote,
            "from_time": interval[0],
            "to_time": interval[1],
            "messages": messages,
        },
        ACCOUNTING,
    )


def _interval(
    cells: Cells, begin: tuple[str, str, str], end: tuple[str, str]
) -> tuple[LocalMoment, LocalMoment]:
    if not cells.get(end[0]):
        raise RecordRefusedError(
            "the SMF record has no end time, so the period it covers is unknown: both the "
            f"{begin[0]} time and the end time are required"
        )
    interval = (
        local_moment(cells.get(begin[1], ""), cells.get(begin[2], "")),
        local_moment(cells[end[0]], cells.get(end[1], "")),
    )
    if interval[1].when < interval[0].when:
        raise RecordRefusedError(
            "the SMF record's end time is before its start time, so the period it covers is unknown"
        )
    return interval


def _name(cells: Cells, field: str) -> str:
    if not cells.get(field):
        raise RecordRefusedError(f"the SMF record has no {field} field, which is required")
    return cells[field]


def _field_key(name: str) -> str:
    """A field's name as CSV and JSON have it alike: `Open (DATE)`, `openDate`."""
    return re.sub(r"[^a-z0-9]", "", name.lower())


def _text(value: object) -> str:
    """A cell: padded, or as `="800"`, which keeps spreadsheets from reading a number."""
    text = "" if value is None else str(value)
    quoted = _QUOTED.fullmatch(text.strip())
    return (quoted[1] if quoted else text).strip()
