"""Sort any mix of files by content into logs, browsed messages, configuration and traffic."""

import re
import shutil
import sys
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path
from tempfile import NamedTemporaryFile, TemporaryDirectory
from typing import IO, Final

from clwl_spark.errors import InputError
from clwl_spark.mq.evidence import browsed, log_entries
from clwl_spark.mq.evidence.browsed import BrowsedMessages
from clwl_spark.mq.evidence.damage import Damage
from clwl_spark.mq.evidence.error_logs import ErrorLogs
from clwl_spark.mq.read.owners import Owners
from clwl_spark.mq.read.texts import FileReading, observer_of, read_states
from clwl_spark.mq.read.uniform import parse_members
from clwl_spark.mq.traffic import statuses
from clwl_spark.mq.traffic.read import is_recorded
from clwl_spark.snapshots.input_files import (
    STANDARD_INPUT,
    Sources,
    check_environments,
    definitions_in,
    read_text,
)
from clwl_spark.text import limits
from clwl_spark.text.archives import ArchiveError, container_of, members
from clwl_spark.text.encoding import decode, decode_blocks, is_binary
from clwl_spark.traffic.tabular.containers import PlainFile
from clwl_spark.traffic.tabular.delta_tables import apart

_BLOCK: Final = 1 << 20
_TABLES: Final = (".csv", ".tsv", ".parquet", ".arrow", ".xlsx", ".xls")
_CONFIGURATION: Final = re.compile(
    r"\n[ >]*(?:(?i:DEF(?:INE)? +\w+ ?\(|ALTER +QMGR +\w+\(|Starting MQSC)|CHSTATUS\("
    r"|AMQ84(?:08|09|14|17|41|50)I?:)|CSQM[24]\d\dI"
)
"""Definitions or DISPLAY output among other evidence."""
_QMGR_FOLDER: Final = re.compile(r"qmgrs[/\\]([\w.!%]+)[/\\]errors[/\\]")


@dataclass(slots=True)
class EvidenceFiles:
    """What some files contain.

    Attributes:
        damage: the files and entries that could not be read.
        logs: the error logs.
        browsed: the output of amqsbcg and dmpmqmsg.
        readings: definitions and DISPLAY output.
        traffic: all other files, and the folders of Delta tables. They have not been read yet.
        count: the number of files.
        recognized: the number of those that are logs or browsed messages.
    """

    damage: Damage = field(default_factory=Damage)
    logs: ErrorLogs = field(init=False)
    browsed: BrowsedMessages = field(init=False)
    readings: list[FileReading] = field(default_factory=list)
    traffic: list[PlainFile] = field(default_factory=list)
    count: int = 0
    recognized: int = 0

    def __post_init__(self) -> None:
        self.logs, self.browsed = ErrorLogs(self.damage), BrowsedMessages(self.damage)


@contextmanager
def evidence_files(
    paths: Sequence[Path],
    observer: str | None = None,
    encoding: str | None = None,
    member: Sequence[str] = (),
) -> Iterator[EvidenceFiles]:
    """Read files, folders, archives and `-`. Unpacked traffic is deleted when the block ends.

    Raises:
        InputError: a path does not exist, or a file exceeds a limit.
    """
    named = [x for x in paths if str(x) != STANDARD_INPUT]
    if missing := next((x for x in named if not x.exists()), None):
        raise InputError(f"no such file or folder: {missing}")
    with TemporaryDirectory(prefix="clwl-diagnose-") as folder:
        sorter = _Sorter(EvidenceFiles(), Path(folder), observer, encoding)
        if named:
            sources = sorter.sources = definitions_in(named, observer, encoding)
            for skipped in (*sources.passed, *sources.skipped):
                sorter.found.damage.add(skipped.file, 0, f"skipped, because it is {skipped.why}")
            files, tables = apart(sources.files)
            sorter.found.traffic += [PlainFile(str(x), x) for x in tables]
            for path in files:
                sorter.add_path(path, str(path))
        if len(named) < len(paths):
            sorter.add_standard_input()
        yield sorter.finished(member)


@dataclass(slots=True)
class _Sorter:
    found: EvidenceFiles
    folder: Path
    observer: str | None
    encoding: str | None
    unnamed: dict[str, str] = field(default_factory=dict)
    """The texts that name no queue manager, by file."""
    sources: Sources = field(default_factory=lambda: Sources((), ""))

    def add_standard_input(self) -> None:
        head = sys.stdin.buffer.read(_BLOCK)
        if container_of(head):  # Only an archive needs a copy, because it is not read in order.
            self.add_path(self._copy(head, sys.stdin.buffer), "standard input")
        else:
            self._add(head, sys.stdin.buffer, "standard input", None)

    def add_path(self, path: Path, source: str) -> None:
        try:
            with path.open("rb") as file:
                for name, stream in members(file, source):
                    if stream is None:
                        self.found.damage.add(name, 0, "skipped, because it is a link or a device")
                    else:
                        self._add(
                            stream.read(_BLOCK), stream, name, path if stream is file else None
                        )
        except (ArchiveError, OSError) as error:
            self.found.damage.add(source, 0, str(error))

    def finished(self, member: Sequence[str]) -> EvidenceFiles:
        """Name the queue manager of pasted output, which is better than rejecting it."""
        found = self.found
        logged = [x for x in found.logs.latest if x]
        found.readings = Owners(found.readings).infer(self.observer, parse_members(member)).readings
        check_environments(found.readings, self.sources)
        unnamed = {
            at: x.source
            for at, x in enumerate(found.readings)
            if x.error and x.source in self.unnamed
        }
        for at, source in unnamed.items():
            qmgr = re.sub(r"[^A-Za-z0-9_]", "_", Path(source).name.partition(".")[0])[:48] or "_"
            if len(logged) == len(unnamed) == 1:
                qmgr = logged[0]
            found.readings[at] = _configuration(self.unnamed[source], source, qmgr)
            problem = f"it names no queue manager, so it was read as {qmgr}; use --observer NAME"
            found.damage.add(source, 0, problem)
        return found

    def _copy(self, head: bytes, rest: IO[bytes]) -> Path:
        with NamedTemporaryFile(dir=self.folder, delete=False) as copy:
            copy.write(head)
            shutil.copyfileobj(rest, copy)
        return Path(copy.name)

    def _add(self, head: bytes, rest: IO[bytes], name: str, path: Path | None) -> None:
        self.found.count += 1
        text = decode(head, self.encoding)
        if not text.strip():  # MQ creates AMQERR02.LOG and AMQERR03.LOG empty.
            return
        blocks = decode_blocks(head, rest, self.encoding) if len(head) == _BLOCK else [text]
        is_browsed, is_log = browsed.is_browsed(text), log_entries.is_log(text)
        is_mixed = (is_browsed and is_log) or _CONFIGURATION.search(f"\n{text}")
        if (is_browsed or is_log) and not is_mixed:
            reader = self.found.browsed if is_browsed else self.found.logs
            self._read(reader, blocks if is_browsed else self._only_log(blocks, name), name)
        elif is_mixed or self._is_configuration(head, text, name):
            self._add_text(_joined(blocks, name), name)
        else:
            self.found.traffic.append(PlainFile(name, path or self._copy(head, rest)))

    def _is_configuration(self, head: bytes, text: str, name: str) -> bool:
        if name.lower().endswith(_TABLES) or is_binary(text):
            return False
        if is_recorded(head) and not statuses.SIGN.search(text):
            return False
        probe = read_states(text, name)
        is_cut_json = len(head) == _BLOCK and '"commandResponse"' in text
        return bool(probe.states or probe.ini or probe.error or probe.needless or is_cut_json)

    def _add_text(self, text: str, name: str) -> None:
        """Give a text to every reader that finds something in it."""
        before = self.found.recognized
        if browsed.is_browsed(text):
            self._read(self.found.browsed, [text], name)
            text = browsed.without_bodies(text)
        if log_entries.is_log(text):
            self._read(self.found.logs, [text], name)
        if self.found.recognized == before or _CONFIGURATION.search(f"\n{text}"):
            how = replace(self.sources, observer=self.observer, parse=_configuration)
            readings = read_text(text, name, how)
            if readings[0].error:
                self.unnamed[name] = text
            self.found.readings += readings

    def _read(self, reader: ErrorLogs | BrowsedMessages, blocks: Iterable[str], name: str) -> None:
        self.found.recognized += 1
        folder = _QMGR_FOLDER.search(name)
        # In the name of a queue manager's folder, MQ writes ! for a period.
        qmgr = folder[1].replace("!", ".") if folder else observer_of(self.observer, name)
        # Text from a web page has non-breaking spaces.
        reader.read((x.replace("\xa0", " ") for x in blocks), name, qmgr or "")

    def _only_log(self, blocks: Iterable[str], name: str) -> Iterator[str]:
        """Report other evidence that was appended to a long log."""
        for block in blocks:
            has_bodies = "AMQSBCG0" in block or "\nA VER " in block
            if has_bodies or "Starting MQSC" in block or "\nDEFINE QL" in block:
                problem = "other output follows the log and was skipped; pass it as its own file"
                self.found.damage.add(name, 0, problem)
            yield browsed.without_bodies(block) if has_bodies else block


def _configuration(text: str, name: str, observer: str | None) -> FileReading:
    reading = read_states(text, name, observer)
    return replace(
        reading, rejects=tuple(x for x in reading.rejects if not log_entries.is_log(x.text))
    )


def _joined(blocks: Iterable[str], name: str) -> str:
    parts, size, lines = [], 0, 0
    for block in blocks:
        parts.append(block)
        size, lines = size + len(block), lines + block.count("\n")
        if size > limits.DUMP_BYTES or lines > limits.DUMP_LINES:
            raise limits.LimitError(
                f"{name} exceeds the limit of {limits.size_text(limits.DUMP_BYTES)} or "
                f"{limits.DUMP_LINES:,} lines for a file with definitions; split it"
            )
    return "".join(parts)
