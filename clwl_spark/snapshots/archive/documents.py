"""Describe the dumps and other texts in a file by a few searches, without parsing them."""

import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from datetime import UTC, datetime
from enum import StrEnum
from pathlib import Path
from typing import Final, NamedTuple

import xxhash

from clwl_spark.mq.read.dumps import COLLECTED, find_dumps, is_failed_dump
from clwl_spark.mq.text.archives import ArchiveError
from clwl_spark.mq.text.encoding import EncodingError
from clwl_spark.mq.traffic.records import find_headings
from clwl_spark.mq.vocabulary import STATUS_TIERS, TIER_OF_WAITING
from clwl_spark.snapshots.input_files import read_texts
from clwl_spark.spark.filesystem.locations import source_name

LIST_OF_QUEUES: Final = "DISPLAY"
"""The method of DISPLAY output that has all queues."""

_QMGR: Final = re.compile(
    r'(?:Queue manager name:[ \t]*+|Starting MQSC for queue manager |"qmgr":\s*+")([\w./%]*[\w/%])'
)
_COMMAND: Final = re.compile(r"\b(?:DEF|DEFINE|ALTER|SET)\s++[A-Z]++\s*+[(\n+]|\bALTER QMGR\b")
_RECEIVER: Final = re.compile(r"DEFINE CHANNEL\(([^()]++)\)[\s+]*+CHLTYPE\(CLUSRCVR\)")
_ALL_QUEUES: Final = re.compile(r"\bDIS(?:PLAY)? +(?:Q|QUEUE|QL|QLOCAL) *\(\*\)(?!.*(?:WHERE|QCL))")
_STATUS: Final = re.compile(r"STATUS|CLUSQMGR|QCLUSTER")
_CHANNEL_STATUS: Final = re.compile(r"CHSTATUS|\bCHS\(|CHANNEL STATUS|AMQ8417")
_DOWN_STATUSES: Final = [status for status, tier in STATUS_TIERS.items() if tier >= TIER_OF_WAITING]
_DOWN: Final = re.compile(rf'\bSTATUS(?:\(|":\s*+")(?:{"|".join(_DOWN_STATUSES)})')
_REMARK: Final = re.compile(r"\n[ \t]*+\*(?![ \t]*+ALT(?:DATE|TIME)).*+")
_ECHO: Final = re.compile(r" : DIS(?:PLAY)? (.*)")
_STATE: Final = re.compile(
    r"\b(?:CHANNEL|CHSTATUS|CLUSQMGR|RQMNAME|STATUS|SUSPEND|XMITQ|XQMSGSA|INDOUBT"
    r"|QUEUE|QSTATUS|CURDEPTH|IPPROCS|OPPROCS|PUT|CLUSTER|CLWL[A-Z]++|NETPRTY|LISTENER|TOPIC"
    r"|CLSTATE|APPLNAME|COUNT|MOVCOUNT|MOVABLE|BALANCED|BALSTATE)"
    r"""(?:\([^()\n]*+|":\s*+"?[^",}\n]*+)"""
)
"""The attributes of DISPLAY output that a result can depend on, as MQSC or JSON."""


class Kind(StrEnum):
    """What a document contains."""

    DUMP = "DUMP"
    FILTERED_DUMP = "FILTERED_DUMP"
    AUTHORITIES = "AUTHORITIES"
    DEFINITIONS = "DEFINITIONS"
    STATUS = "STATUS"
    FAILURE = "FAILURE"
    OTHER = "OTHER"


class Document(NamedTuple):
    """One run of dmpmqcfg, or a text without any. The table `archive_files` stores the fields.

    Attributes:
        file: the file that has it.
        name: its own path, which differs in a zip or compressed file.
        part: its position among the dumps under that name.
        stamp: the latest time that it states, in ISO 8601 without a zone; '' = none.
        method: equal for two documents that list the same objects; '' = that is not known.
        content: equal for two documents that differ only in their times and counters. It is ''
            if that is not known.
        is_utc: the stamp named its zone, and was converted to UTC.
        channels_down: how many channels its DISPLAY CHSTATUS shows down; None = it has none.
    """

    file: str
    name: str
    part: int
    kind: str
    digest: str
    stamp: str = ""
    qmgrs: tuple[str, ...] = ()
    method: str = ""
    has_footer: bool = False
    content: str = ""
    is_utc: bool = False
    channels_down: int | None = None


def describe_file(path: Path, encoding: str | None) -> list[Document]:
    """Read a file, which may be compressed or have members, and describe each of its documents."""
    documents: list[Document] = []
    file = source_name(path)
    try:
        for name, text in read_texts(path, encoding):
            documents += describe_text(file, name, text)
    except (ArchiveError, EncodingError):
        # A damaged file must stop only its own capture, which raises this again when it is read.
        return [Document(file, file, 0, Kind.FAILURE, text_digest(file))]
    return documents


def describe_text(file: str, name: str, text: str) -> Iterator[Document]:
    dumps = list(find_dumps(text))
    for part, dump in enumerate(dumps):
        kind = Kind.FILTERED_DUMP if dump.is_filtered else Kind.DUMP
        yield Document(
            file,
            name,
            part,
            Kind.AUTHORITIES if dump.has_only_authorities else kind,
            # The comment marks after a dump belong to the header of the next one.
            digest=text_digest(dump.text.rstrip("* \r\n")),
            stamp=_latest([dump.generated])[0],
            qmgrs=dump.qmgrs,
            method=dump.command and text_digest(dump.command),
            has_footer=dump.has_footer,
            content=_digest_of_commands(dump.text),
        )
    if dumps:
        return

    upper_case = text.upper()
    method = _method_without_header(upper_case)
    if method or _COMMAND.search(upper_case):
        kind = Kind.DEFINITIONS
    elif _STATUS.search(upper_case):
        kind = Kind.STATUS
    else:
        kind = Kind.FAILURE if is_failed_dump(name, text) else Kind.OTHER
    dated_lines = (*find_headings(text), *COLLECTED.finditer(text))
    stamp, is_utc = _latest(line[1] for line in dated_lines)
    qmgrs = tuple(dict.fromkeys(_QMGR.findall(text)))
    channels_down = None
    if kind == Kind.STATUS:
        if _CHANNEL_STATUS.search(upper_case):
            channels_down = len(_DOWN.findall(upper_case))
        content = text_digest(" ".join(_STATE.findall(upper_case)))
        commands = " ".join(sorted({line.strip() for line in _ECHO.findall(upper_case)}))
        method = commands and text_digest(commands)
    else:
        content = _digest_of_commands(text)
    document = Document(file, name, 0, kind, text_digest(text), stamp, qmgrs, method)
    yield document._replace(content=content, is_utc=is_utc, channels_down=channels_down)


def _digest_of_commands(text: str) -> str:
    """Hash MQSC without its comments, except for those that date an object's last change."""
    # The text of a dump starts within a comment line.
    mark = "\n*" if text.startswith("Script generated") else "\n"
    return text_digest(_REMARK.sub("", mark + text).strip())


def _method_without_header(text: str) -> str:
    """Recognize a list of all queues, or a dump without its comments, as against a change script.

    A script that joins a cluster looks like such a dump, but the next one names another channel.
    """
    if _ALL_QUEUES.search(text):
        return LIST_OF_QUEUES
    receiver = _RECEIVER.search(text) if "ALTER QMGR" in text else None
    return receiver[1] if receiver else ""


def _latest(stamps: Iterable[str]) -> tuple[str, bool]:
    """Return the latest valid time without its zone, and whether it is in UTC."""
    times = []
    for stamp in stamps:
        with suppress(ValueError, OverflowError):
            time = datetime.fromisoformat(stamp)
            is_utc = time.tzinfo is not None
            times.append((time.astimezone(UTC).replace(tzinfo=None) if is_utc else time, is_utc))
    if not times:
        return "", False
    latest, is_utc = max(times)
    return latest.isoformat(), is_utc


def text_digest(text: str) -> str:
    return xxhash.xxh3_64_hexdigest(text.encode(errors="replace"))
