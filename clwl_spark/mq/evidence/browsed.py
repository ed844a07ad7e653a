"""Read the headers of messages that amqsbcg or dmpmqmsg printed. Bodies are discarded."""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Final, Literal, NamedTuple

from clwl_spark.mq.evidence.passages import Damage, Passage, Source
from clwl_spark.mq.read.records import format_attributes
from clwl_spark.mq.text import limits
from clwl_spark.mq.text.matches import first_group
from clwl_spark.mq.vocabulary import NAME_CHARACTER
from clwl_spark.rows import without_empty

_DUMP: Final = r"[0-9A-Fa-f]{8}:[ \xa0]{1,3}[0-9A-Fa-f]{2}"
_SIGNS: Final = (
    "AMQSBCG0", "*Message descriptor*", "* DMPMQMSG ", "* QLOAD ", "A FMT MQ", "\nA RPT ",
    "00000000:  ", "00000000: 444C", "X 444C4820", "X C4D3C840", "X 58514820", "X E7D8C840",
)  # fmt: skip
_DATA: Final = re.compile(
    rf"{_DUMP}.*|^[ >]*[AXS][ \xa0].*|^T (?s:.*?)(?=^A VER |\Z)", re.MULTILINE
)
_TOKEN: Final = re.compile(
    r"""(?P<offset>[0-9A-Fa-f]{8}):\ {1,3}(?P<dump>(?:(?:[0-9A-Fa-f]{2}){1,4}\b\ ?){1,16})
        (?:\ *'.{0,16}')?
    | ^[ >]*+(?: X\ (?P<hex>\w*).* | S\ "(?P<string>.*)" | T\ .* | (?P<bare>N)$
        | A\ (?P<code>[A-Z]{3})\ ?(?P<value>.*)
        | \*\ Qmgr\ *=\ *(?P<qmgr>\S+) | \*\ Queue\ *=\ *(?P<queue>\S+))
    | (?P<start>\*Message\ descriptor\*)
    | \b(?P<label>Format|CorrelId|ReplyToQ|ReplyToQMgr)\ *:\ *X?'(?P<quoted>[^'\n]*)'
    | MQOPEN\ -\ '(?P<opened>[^'\n]*)'
    | amqsbcgc?(?:\.exe)?\ +\S+\ +(?P<argument>[\w./%]+)
    """,
    re.MULTILINE | re.VERBOSE,
)
_CODES: Final = {"FMT": "Format", "COI": "CorrelId", "RTQ": "ReplyToQ", "RTM": "ReplyToQMgr"}
_FORMATS: Final = {"MQDEAD": "DLH ", "MQXMIT": "XQH "}
_DLH_BYTES, _DLH_QUEUE_END, _XQH_BYTES, _XQH_NAMES_END = 172, 60, 428, 104
_NAME: Final = re.compile(rf"{NAME_CHARACTER}*")


def is_browsed(text: str) -> bool:
    return any(x in text for x in _SIGNS)


def without_bodies(text: str) -> str:
    """Blank out the message data in amqsbcg or dmpmqmsg output, keeping the line numbers."""
    return _DATA.sub(lambda x: "\n" * x[0].count("\n"), text)


class HeldMessageKey(NamedTuple):
    """The location and destination of messages that have not arrived; '' = not stated.

    Attributes:
        queue: the dead-letter or transmission queue that was browsed, on `qmgr`.
        dest_queue: the destination in the MQDLH or MQXQH, on `dest_qmgr`.
        reason: the MQDLH's reason; None for a message on a transmission queue.
        channel: the cluster channel that such a message waits for.
    """

    qmgr: str
    queue: str
    dest_queue: str
    dest_qmgr: str
    reason: int | None
    channel: str = ""


@dataclass(slots=True)
class HeldGroup:
    """The number of messages with one key, and the location and header fields of the first."""

    file: str
    line: int
    details: str
    count: int = 0

    @property
    def put_date(self) -> str:
        """The day in UTC on which the first was dead-lettered, as YYYYMMDD; '' = not stated."""
        return first_group(re.search(r"PutDate\((\d{8})\)", self.details))


@dataclass(slots=True)
class _Message:
    """A browsed message: its descriptor's fields and the start of its data."""

    line: int
    qmgr: str
    queue: str
    fields: dict[str, str] = field(default_factory=dict)
    data: bytes = b""
    has_data: bool = False
    lacks_line: bool = False

    def append(self, token: re.Match[str]) -> None:
        """Add a line of a browsed message's dumped data, keeping only enough for its header."""
        self.has_data = True
        if self.lacks_line or len(self.data) >= _XQH_BYTES:
            return
        try:
            if token["string"] is not None:
                data = re.sub(r"~(.)", r"\1", token["string"]).encode("latin-1", "replace")
            else:
                data = bytes.fromhex(token["dump"] or token["hex"])
        except ValueError:
            self.lacks_line = True
            return
        self.lacks_line = bool(token["offset"]) and int(token["offset"], 16) != len(self.data)
        if not self.lacks_line:
            self.data = (self.data + data)[:_XQH_BYTES]


@dataclass(slots=True)
class _Cursor:
    """The queue that is being browsed, and the message that the next passage may continue."""

    qmgr: str
    queue: str = ""
    message: _Message | None = None


@dataclass(slots=True)
class BrowsedMessages:
    """The number of browsed messages, and those with an MQDLH or MQXQH in groups."""

    damage: Damage = field(default_factory=Damage)
    count: int = 0
    groups: dict[HeldMessageKey, HeldGroup] = field(default_factory=dict)
    _cursors: dict[Source, _Cursor] = field(default_factory=dict)

    def is_reading(self, source: Source) -> bool:
        return source in self._cursors

    def read(self, passage: Passage) -> None:
        """Count the messages in a chunk of amqsbcg or dmpmqmsg output. Call `finish` at the end."""
        source = passage.source
        cursor = self._cursors.setdefault(source, _Cursor(source.qmgr))
        for message in _parse_messages(passage, cursor):
            self._count_message(message, source.file)

    def finish(self) -> None:
        """Count the last browsed message of each file, which was held back in case it continued."""
        for source, cursor in self._cursors.items():
            if cursor.message:
                self._count_message(cursor.message, source.file)
        self._cursors.clear()

    def _count_message(self, message: _Message, file: str) -> None:
        self.count += 1
        if problem := self._add_to_group(message, file):
            self.damage.add(file, message.line, problem)

    def _add_to_group(self, message: _Message, file: str) -> str:
        """Count a message by the destination in its MQDLH or MQXQH; return any problem, or ''."""
        stated = message.fields.get("Format")
        if stated is not None and stated not in _FORMATS:
            return ""
        header = _decode_header(message)
        if header is None:
            is_ordinary = stated is None and message.has_data and not message.fields
            return "" if is_ordinary else "the message's header is truncated or damaged"
        key, details = header
        if key not in self.groups and len(self.groups) >= limits.EVIDENCE_GROUPS:
            return f"skipped: there are over {limits.EVIDENCE_GROUPS:,} different destinations"
        self.groups.setdefault(key, HeldGroup(file, message.line, details)).count += 1
        is_whole = len(message.data) >= (_XQH_BYTES if key.reason is None else _DLH_BYTES)
        return "" if is_whole else "the message's header is cut short after the destination"


def _parse_messages(passage: Passage, cursor: _Cursor) -> Iterator[_Message]:
    index = done = 0
    for token in _TOKEN.finditer(passage.text):
        kind, message = token.lastgroup, cursor.message
        if kind in ("qmgr", "argument"):
            cursor.qmgr = token[kind][:48]
        elif kind in ("queue", "opened"):
            cursor.queue = token[kind].strip()[:48]
        elif kind:
            if message is None or _starts_next_message(token, message):
                if message is not None:
                    yield message
                index, done = index + passage.text.count("\n", done, token.start()), token.start()
                message = cursor.message = _Message(passage.lines[index], cursor.qmgr, cursor.queue)
            if kind in ("dump", "hex", "string"):
                message.append(token)
            elif name := token["label"] or _CODES.get(token["code"]):
                # Newer versions of amqsbcg print the MQDLH's own Format after the MQMD's.
                message.fields.setdefault(name, token[kind].strip()[:48])


def _starts_next_message(token: re.Match[str], message: _Message) -> bool:
    if token.lastgroup in ("start", "bare") or token["code"] == "VER":
        return True
    return message.has_data and bool(token["code"] or token["offset"] == "00000000")


def _decode_header(message: _Message) -> tuple[HeldMessageKey, str] | None:
    """Decode an MQDLH or MQXQH. Its StrucId shows the character set, and Version the byte order."""
    data = message.data
    codec = "ascii" if data[:1].isascii() else "cp037"
    order: Literal["big", "little"] = "little" if data[4:5] == b"\1" else "big"

    def text(start: int, length: int = 48, raw: bytes = data) -> str:
        return raw[start : start + length].decode(codec, "replace").partition("\0")[0].strip()

    if int.from_bytes(data[4:8], order) != 1:
        return None
    location = (message.qmgr, message.queue)
    if text(0, 4) == "DLH" and len(data) >= _DLH_QUEUE_END:
        qmgr = text(60) if len(data) >= _DLH_QUEUE_END + 48 else ""
        key = HeldMessageKey(*location, text(12), qmgr, int.from_bytes(data[8:12], order))
        # If a line is missing, these offsets hold the body. The date shows that none is.
        has_date = text(156, 8).isdigit()
        more = {"PutApplName": text(128, 28), "PutDate": text(156, 8)} if has_date else {}
        more |= {x: message.fields.get(x, "") for x in ("ReplyToQ", "ReplyToQMgr")}
    elif text(0, 4) == "XQH" and len(data) >= _XQH_NAMES_END:
        digits = message.fields.get("CorrelId", "")
        channel = text(0, 20, bytes.fromhex(digits)) if re.fullmatch("[0-9A-F]{48}", digits) else ""
        key = HeldMessageKey(
            *location, text(8), text(56), None, channel if _NAME.fullmatch(channel) else ""
        )
        more = {"ReplyToQ": text(204), "ReplyToQMgr": text(252)} if text(104, 4) == "MD" else {}
    else:
        return None
    if not _NAME.fullmatch(key.dest_queue + key.dest_qmgr):
        return None
    return key, format_attributes(without_empty(more))
