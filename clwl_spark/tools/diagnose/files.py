"""Read evidence: unpack each file, classify all its text, and record its source."""

import re
import shutil
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from io import BytesIO
from itertools import chain
from pathlib import Path
from tempfile import NamedTemporaryFile, TemporaryDirectory
from typing import IO, Final

from clwl_spark.errors import InputError
from clwl_spark.mq.evidence import browsed, envelopes, log_entries
from clwl_spark.mq.evidence.browsed import BrowsedMessages
from clwl_spark.mq.evidence.error_logs import FDC_TITLE, ErrorLogs
from clwl_spark.mq.evidence.failed_calls import FailedCalls
from clwl_spark.mq.evidence.passages import Damage, Passage, Source
from clwl_spark.mq.read.dumps import only_dumps
from clwl_spark.mq.read.owners import Owners
from clwl_spark.mq.read.texts import FileReading, expand_observer, parse_file
from clwl_spark.mq.read.uniform import parse_members
from clwl_spark.mq.text import limits
from clwl_spark.mq.text.archives import ArchiveError, detect_container, read_members
from clwl_spark.mq.text.encoding import decode, decode_blocks, encoding_problem, is_binary
from clwl_spark.mq.traffic import counters
from clwl_spark.mq.traffic.read import has_mq_records
from clwl_spark.snapshots.archive.documents import describe_text
from clwl_spark.snapshots.archive.selection import archive_entries, newest_among
from clwl_spark.snapshots.input_files import (
    STANDARD_INPUT,
    Sources,
    check_environments,
    find_definition_sources,
    parse_text,
)

_BLOCK: Final = 1 << 20
_TABLES: Final = (".csv", ".tsv", ".parquet", ".arrow", ".xlsx", ".xls")
_TABLE_STARTS: Final = (b"PAR1", b"ARROW1", b"PK", b"\xd0\xcf\x11\xe0", b"\xff\xff\xff\xff")
_DOCUMENTS: Final = (".md", ".rst", ".html", ".htm", ".pdf", ".docx", ".java", ".py", ".js", ".go")
"""These can mention an error without being evidence of one."""
_NO_TRAFFIC: Final = (*_DOCUMENTS, ".log", ".ini", ".sh", ".xml", ".yml", ".yaml", ".properties")
_CONFIGURATION: Final = (
    re.compile(
        r"\n[ >]*+(?:(?i:DEF(?:INE)? +\w+ ?\(|ALTER +QMGR +\w+\(|Starting MQSC)|CHSTATUS\("
        r"|AMQ84(?:08|09|14|17|41|50)I?:)"
    ),
    re.compile(r"CSQM[24]\d\dI"),
)
"""Definitions or DISPLAY output among other evidence."""
_NO_LOG_LINE: Final = re.compile(r'\n(?!\{"ibm_|\d{4}-.{18}Z AMQ\d|\Z)')
_MQ_NAME: Final = re.compile(r"AMQERR\d+[^/\\]*$|\.mqsc$", re.IGNORECASE)
_MQ_ERROR: Final = re.compile(r"AMQ\d{4}[EST]|MQRC_(?!NONE)[A-Z]|(?:JMSWMQ|CWSMQ)\d{4}|\bDLH [.\0]")
_CONTAINER_FAILED: Final = re.compile(r"Error (?:starting|creating) queue manager")
_QMGR_FOLDER: Final = re.compile(r"qmgrs[/\\]([\w.!%]+)[/\\]errors[/\\]")


@dataclass(slots=True)
class EvidenceFiles:
    """The evidence in some files, sorted by kind.

    Attributes:
        damage: the files and entries that could not be read.
        skipped: the files that have nothing to do with a diagnosis.
        browsed: the output of amqsbcg and dmpmqmsg.
        readings: definitions and DISPLAY output.
        guessed: the names that were made up for definitions that name no queue manager.
        traffic: the names and paths of files and Delta tables that may be traffic. They are unread.
        recognized: how many of the `count` files have logs, browsed messages or failed calls.
        encoding: of the files that are not Unicode.
        from_mq: the files that seem to come from MQ, so that failing to parse one is damage.
    """

    damage: Damage = field(default_factory=Damage)
    skipped: Damage = field(default_factory=Damage)
    logs: ErrorLogs = field(init=False)
    browsed: BrowsedMessages = field(init=False)
    calls: FailedCalls = field(init=False)
    readings: list[FileReading] = field(default_factory=list)
    guessed: set[str] = field(default_factory=set)
    traffic: list[tuple[str, Path]] = field(default_factory=list)
    count: int = 0
    recognized: int = 0
    encoding: str | None = None
    from_mq: set[str] = field(default_factory=set)

    def __post_init__(self) -> None:
        self.logs = ErrorLogs(self.damage)
        self.browsed = BrowsedMessages(self.damage)
        self.calls = FailedCalls(self.damage)

    def not_recognized(self, name: str, advice: str = "") -> None:
        """Record an unrecognized file: as damaged if it seems to be MQ's, or else as skipped."""
        if name in self.from_mq:
            self.damage.add(name, 0, f"it seems to come from MQ, but is not recognized{advice}")
        else:
            self.skipped.add(name, 0, f"not recognized{advice}")


@contextmanager
def evidence_files(
    paths: Sequence[Path],
    observer: str | None = None,
    encoding: str | None = None,
    member: Sequence[str] = (),
    uploads: Sequence[tuple[str, bytes]] = (),
) -> Iterator[EvidenceFiles]:
    """Read the logs, message dumps and definitions to diagnose from files, archives or stdin.

    Unpacked copies are deleted when the `with` block ends. `uploads` are (name, content) pairs,
    whose name is only a label and is never opened.

    `observer` is the queue manager of files that name none, and `member` has the values of
    --member, which name the members of a uniform cluster.

    Raises:
        InputError: a path does not exist, or a file exceeds a limit.
    """
    files = [path for path in paths if str(path) != STANDARD_INPUT]
    for file in files:
        if not file.exists():
            raise InputError(f"no such file or folder: {file}")
    with TemporaryDirectory(prefix="clwl-diagnose-") as folder:
        sorter = _Sorter(EvidenceFiles(encoding=encoding), Path(folder), observer)
        if files:
            sorter.add_paths(files)
        # One of the paths stood for standard input.
        if len(files) < len(paths):
            sorter.add_standard_input()
        for name, content in uploads:
            sorter.add_upload(name, content)
        yield sorter.finished(member)


@dataclass(slots=True)
class _Sorter:
    """Passes each file's text to the readers that recognize it, and collects the results."""

    found: EvidenceFiles
    folder: Path
    observer: str | None
    configurations: list[tuple[str, str]] = field(default_factory=list)
    """The name and text of each file's definitions or DISPLAY output."""
    unnamed: dict[str, str] = field(default_factory=dict)
    """The texts that name no queue manager, by file."""
    sources: Sources = field(default_factory=lambda: Sources((), ""))

    def add_paths(self, paths: Sequence[Path]) -> None:
        """Parse and collect the MQ logs, message dumps and definitions in files and folders.

        Delta tables are only listed, to be read later as message traffic.
        """
        self.sources = find_definition_sources(paths, self.observer, self.found.encoding)
        # `passed` files cannot be read, such as pipes, so evidence may be missing. `skipped` files
        # are left out on purpose, such as backups.
        for unread in self.sources.passed:
            self.found.damage.add(unread.file, 0, f"skipped, because it is {unread.why}")
        for unread in self.sources.skipped:
            self.found.skipped.add(unread.file, 0, unread.why)
        files: Sequence[Path] = self.sources.files
        if any(file.suffix == ".parquet" or "_delta_log" in file.parts for file in files):
            from clwl_spark.lakehouse.load.source_tables.delta_tables import separate_delta_tables  # noqa: PLC0415  (slow)

            files, tables = separate_delta_tables(files)
            self.found.traffic += [(str(table), table) for table in tables]
        for path in files:
            self._add_path(path, str(path))

    def add_standard_input(self) -> None:
        head = sys.stdin.buffer.read(_BLOCK)
        if detect_container(head):  # An archive is not read in order, so it needs a copy.
            self._add_path(self._copy_to_temporary_file(head, sys.stdin.buffer), "standard input")
        else:
            self._add_stream(head, sys.stdin.buffer, "standard input", None)

    def add_upload(self, name: str, content: bytes) -> None:
        self._add_path(self._copy_to_temporary_file(content, BytesIO()), name)

    def finished(self, member: Sequence[str]) -> EvidenceFiles:
        """Parse the collected definitions, and return all the evidence.

        Definitions that name no queue manager get the name of their file. If there is only one such
        file, and the logs name only one queue manager, they get that name instead.
        """
        self._parse_configurations()
        found = self.found
        qmgrs_in_logs = {log.qmgr for log in found.logs.ends if log.qmgr}

        # Infer the queue managers of the scripts that name none. A reading keeps its `error` if
        # that fails.
        found.readings = Owners(found.readings).infer(self.observer, parse_members(member)).readings
        # This raises an error if the files mix two environments, such as test and prod.
        check_environments(found.readings, self.sources)
        unnamed = {
            position: reading.source
            for position, reading in enumerate(found.readings)
            if reading.error and reading.source in self.unnamed
        }
        for position, source in unnamed.items():
            is_sole = len(qmgrs_in_logs) == len(unnamed) == 1
            stem, _, _ = Path(source).name.partition(".")
            valid_name = re.sub(r"[^A-Za-z0-9_]", "_", stem)[:48] or "_"
            qmgr = min(qmgrs_in_logs) if is_sole else valid_name
            found.readings[position] = _read_configuration(self.unnamed[source], source, qmgr)
            found.guessed.add(qmgr)
            problem = f"it names no queue manager, so it was read as {qmgr}; use --observer NAME"
            found.damage.add(source, 0, problem)
        return found

    def _add_path(self, path: Path, source: str) -> None:
        """Read a file to diagnose, or each member of an archive. Read errors are only recorded."""
        try:
            with path.open("rb") as file:
                for name, stream in read_members(file, source):
                    if stream is None:
                        self.found.damage.add(name, 0, "skipped, because it is a link or a device")
                    else:
                        # `read_members` yields the file itself if it is not an archive.
                        own_path = path if stream is file else None
                        self._add_stream(stream.read(_BLOCK), stream, name, own_path)
        except (ArchiveError, OSError) as error:
            self.found.damage.add(source, 0, str(error))

    def _copy_to_temporary_file(self, head: bytes, rest: IO[bytes]) -> Path:
        with NamedTemporaryFile(dir=self.folder, delete=False) as copy:
            copy.write(head)
            shutil.copyfileobj(rest, copy)
        return Path(copy.name)

    def _add_stream(self, head: bytes, rest: IO[bytes], name: str, path: Path | None) -> None:
        """Parse a file as MQ logs or definitions, or else list it as traffic or unrecognized.

        `head` is the first block, which is already read from the stream `rest`. `path` is None if
        the content is not a file of its own, as for a member of an archive.
        """
        text = decode(head, self.found.encoding)
        is_evidence = log_entries.is_log(text) or browsed.is_browsed(text)
        if not is_evidence and path is None:  # It may be traffic, which is read from a file.
            copy = self._copy_to_temporary_file(head, rest)
            with copy.open("rb") as file:
                self._add_stream(file.read(_BLOCK), file, name, copy)
            return
        self.found.count += 1
        if not text.strip():  # MQ creates AMQERR02.LOG and AMQERR03.LOG empty.
            return
        # A block can end within a character.
        whole_lines = head[: head.rfind(b"\n") + 1] if len(head) == _BLOCK else head
        problem = encoding_problem(whole_lines or head, self.found.encoding)
        if problem:
            self.found.damage.add(name, 0, problem)
        if _seems_to_come_from_mq(name, text):
            self.found.from_mq.add(name)

        is_configuration = _has_configuration(text)
        if path and not (is_evidence or is_configuration):
            # Traffic and binaries need not be searched for logs or definitions.
            if _is_traffic(name, head, text):
                self.found.traffic.append((name, path))
                return
            if is_binary(text):
                self.found.not_recognized(name)
                return
            is_table = name.lower().endswith(_TABLES)
            is_configuration = not is_table and _reads_as_configuration(text, name)

        blocks = (
            decode_blocks(head, rest, self.found.encoding) if len(head) == _BLOCK else iter([text])
        )
        if not self._classify(blocks, name, is_configuration=is_configuration):
            if path is None or name.lower().endswith(_NO_TRAFFIC):
                self.found.not_recognized(name)
            else:
                self.found.traffic.append((name, path))

    def _classify(self, blocks: Iterator[str], name: str, *, is_configuration: bool) -> bool:
        """Collect a file's logs, browsed messages and definitions; return whether it has any.

        `is_configuration` means that the file's first block already showed definitions or DISPLAY
        output.
        """
        unwrapper = envelopes.Unwrapper(Source(name, qmgr=self._qmgr_of(name)), self.found.damage)
        definitions = _Definitions(name)
        line = 1
        is_recognized = False
        try:
            for block in _split_between_entries(blocks, name):
                # Text from a web page has non-breaking spaces.
                passages = unwrapper.passages(block.replace("\xa0", " "), line)
                remainders = []
                for passage in passages:
                    has_evidence, remainder = self._read_passage(passage)
                    is_recognized |= has_evidence
                    remainders.append(remainder)
                is_configuration = is_configuration or any(map(_has_configuration, remainders))
                # In a log tool's JSON or CSV export, only the unwrapped text can be parsed.
                if is_configuration and unwrapper.is_export:
                    definitions.add("".join(remainders), line)
                elif is_configuration:
                    # The bodies of browsed messages must not be parsed as definitions.
                    has_bodies = any(
                        self.found.browsed.is_reading(each.source) for each in passages
                    )
                    definitions.add(browsed.without_bodies(block) if has_bodies else block, line)
                line += block.count("\n")
        finally:  # A damaged archive ends the file early.
            self.found.logs.finish()
            self.found.browsed.finish()
            self.found.recognized += is_recognized
        text = "".join(definitions.parts)
        if text:
            self.configurations.append((name, text))
        return is_recognized or bool(text)

    def _qmgr_of(self, name: str) -> str:
        """Return the queue manager that a file's folder or --observer names, or ''."""
        folder = _QMGR_FOLDER.search(name)
        if folder:
            return folder[1].replace("!", ".")  # In a folder's name, MQ writes ! for a period.
        return expand_observer(self.observer, name) or ""

    def _parse_configurations(self) -> None:
        """Parse the collected definitions and DISPLAY output.

        If the files have several dumps of one queue manager, only the newest describes it as it is
        now.
        """
        sources = replace(self.sources, observer=self.observer, parse=_read_configuration)
        documents = [
            document
            for name, text in self.configurations
            for document in describe_text(name, name, text)
        ]

        # `parts` has the positions of the dumps to read in each file, or is None if all are to be
        # read.
        parts = newest_among(
            sources, archive_entries(sources, documents), skips_cut_dumps=True
        ).parts
        for name, text in self.configurations:
            if parts is not None and name not in parts:
                self.found.skipped.add(name, 0, "its queue manager has another, newer whole dump")
                continue
            newest = text if parts is None else only_dumps(text, parts[name])
            readings = parse_text(newest, name, sources)
            # The error means that the text names no queue manager. `finished` parses it again with
            # a guess.
            if readings[0].error:
                self.unnamed[name] = newest
            self.found.readings += readings

    def _read_passage(self, passage: Passage) -> tuple[bool, str]:
        """Collect the log entries, FDCs, browsed messages and failed calls in part of a file.

        Returns:
            Whether it has any, and the remaining text, which may contain definitions.
        """
        found = self.found
        text = passage.text
        # _NO_LOG_LINE finds a line that is no log entry. It skips the first line, so it proves
        # something only if more follow. The first 16K characters are enough to tell that.
        has_several_lines = text.count("\n", 0, 1 << 14) > 1
        has_only_log_lines = has_several_lines and not _NO_LOG_LINE.search(text)
        if has_only_log_lines:
            found.logs.read(passage)  # Searching it for other evidence would take as long again.
            return True, ""
        is_fdc = FDC_TITLE in text
        if is_fdc:
            text = found.logs.read_first_failures(passage)
        if passage.source.file.upper().endswith(".FDC"):  # The rest is a dump of MQ's memory.
            return is_fdc, ""

        # A browse or a log can continue from the previous passage, which `is_reading` detects.
        is_browsed = found.browsed.is_reading(passage.source) or browsed.is_browsed(text)
        if is_browsed:
            found.browsed.read(passage)
            text = browsed.without_bodies(text)
        passage = passage._replace(text=text)
        has_failed_start = self._report_failed_start(passage)
        is_log = found.logs.is_reading(passage.source) or log_entries.is_log(text)
        if is_log:
            found.logs.read(passage)
        has_calls = found.calls.read(passage)
        return any((has_calls, is_fdc, is_browsed, is_log, has_failed_start)), text

    def _report_failed_start(self, passage: Passage) -> bool:
        """Record a container's failure to start its queue manager; return whether there is one."""
        failed = _CONTAINER_FAILED.search(passage.text)
        if not failed:
            return False
        line = passage.lines[passage.text.count("\n", 0, failed.start())]
        problem = "the container could not start its queue manager; this line has the reason"
        self.found.damage.add(passage.source.file, line, problem)
        return True


@dataclass(slots=True)
class _Definitions:
    """The part of a file from its first definitions on. It is parsed in memory."""

    name: str
    parts: list[str] = field(default_factory=list)
    size: int = 0

    def add(self, text: str, line: int) -> None:
        """Buffer MQSC text that starts at `line`; raise LimitError if the file is too large."""
        # Blank lines before the first part keep the line numbers those of the file.
        self.parts.append(text if self.parts else "\n" * (line - 1) + text)
        self.size += len(text)
        if self.size > limits.DUMP_BYTES or line + text.count("\n") > limits.DUMP_LINES:
            raise limits.LimitError(
                f"{self.name} exceeds the limit of {limits.format_limit(limits.DUMP_BYTES)} or "
                f"{limits.DUMP_LINES:,} lines for a file with definitions; split it"
            )


def _split_between_entries(blocks: Iterator[str], name: str) -> Iterator[str]:
    """Regroup a file's text into chunks that split no log entry, CSV row or JSON document."""
    text = next(blocks)
    # A log tool has wrapped the entries, for example in CSV or JSON.
    if envelopes.is_wrapped(text):
        yield from _split_export(chain([text], blocks), name)
        return
    for block in blocks:
        cut = log_entries.last_entry_start(text)
        yield text[:cut]
        text = text[cut:] + block
    yield text


def _split_export(blocks: Iterator[str], name: str) -> Iterator[str]:
    """Cut a CSV or JSON export of logs into chunks within the size limit, not inside a cell."""
    first = next(blocks)
    is_table = _is_csv_export(first)
    is_document = envelopes.is_json_document(first)
    parts: list[str] = []
    size = 0
    quotes = 0
    for block in chain([first], blocks):
        parts.append(block)
        size += len(block)
        quotes += block.count('"')
        # After an odd number of quotes, the text ends inside a quoted cell. The doubled limit
        # keeps a stray quote from making the chunk grow without end.
        is_in_cell = is_table and quotes % 2 and size < 2 * limits.EXPORT_BYTES
        if size <= limits.EXPORT_BYTES or is_in_cell:
            continue
        if is_document:  # It cannot be cut. Without logs, it is probably puts, which have no limit.
            if any(map(log_entries.is_log, parts)):
                raise limits.LimitError(
                    f"{name} exceeds the limit of {limits.format_limit(limits.EXPORT_BYTES)} for "
                    "one JSON document of logs; export it as CSV or JSON Lines"
                )
            return
        yield "".join(parts)
        parts = []
        size = 0
    yield "".join(parts)


def _seems_to_come_from_mq(name: str, text: str) -> bool:
    """Return whether a file is named like one of MQ's, or has an MQ error and is no document."""
    if _MQ_NAME.search(name):
        return True
    return not name.lower().endswith(_DOCUMENTS) and bool(_MQ_ERROR.search(text))


def _is_traffic(name: str, head: bytes, text: str) -> bool:
    """Return whether a file's first block, as bytes and as text, begins a table or MQ's records."""
    is_binary_table = head.startswith(_TABLE_STARTS) and is_binary(text)
    is_table = name.lower().endswith(_TABLES) or is_binary_table
    # DISPLAY CHSTATUS output has message counters, but is read as status and not as traffic.
    has_records = has_mq_records(text.encode(errors="replace"))
    is_records = has_records and not counters.CHSTATUS_SIGN.search(text)
    return (is_table and not _is_csv_export(text)) or is_records


def _is_csv_export(text: str) -> bool:
    """Return whether a text begins with the header of a log tool's CSV export."""
    _, columns = envelopes.export_header(text)
    return bool(columns)


def _has_configuration(text: str) -> bool:
    # A pattern marks the start of a line by a newline, so the first line needs one too.
    return any(pattern.search(f"\n{text}") for pattern in _CONFIGURATION)


def _reads_as_configuration(text: str, name: str) -> bool:
    """Return whether the ingest parser recognizes a text, such as a qm.ini or a REST response."""
    # This key marks a response of MQ's REST API.
    if '"commandResponse"' in text:
        return True
    probe = parse_file(text, name)
    # An `error` means definitions without a queue manager's name, and `needless` means MQ content
    # that gives no rows.
    return bool(probe.states or probe.ini or probe.error or probe.needless)


def _read_configuration(text: str, name: str, observer: str | None) -> FileReading:
    """Parse MQ definitions from a text, ignoring any error log entries mixed in with them."""
    reading = parse_file(text, name, observer)
    rejects = (reject for reject in reading.rejects if not log_entries.is_log(reject.text))
    return replace(reading, rejects=tuple(rejects))
