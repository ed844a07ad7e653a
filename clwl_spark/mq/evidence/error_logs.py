"""Summarize error logs in bounded memory: one record for each distinct event."""

import re
from collections import Counter, defaultdict
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import datetime
from itertools import chain
from typing import Final, NamedTuple

from clwl_spark.mq.evidence.catalog import UNKNOWN, Meaning, message_meaning
from clwl_spark.mq.evidence.log_entries import FIRST_DATED, Content, Log, LogSplitter
from clwl_spark.mq.evidence.passages import Damage, Evidence, Passage, Source
from clwl_spark.mq.text import limits
from clwl_spark.rows import without_empty, without_keys

Order = tuple[str, int]
"""When an entry was written: its time or '', then its position among all entries."""

FDC_TITLE: Final = "First Failure Symptom Report"

_Sighting = tuple[str, int, int]
"""An entry's time, position and line."""
_MAX_PENDING: Final = 200
_VARYING: Final = frozenset({"sent", "expected", "errno", "port"})
"""Values that differ between the attempts of one failure."""
_FDC_BOX: Final = re.compile(rf"{FDC_TITLE}.*(?:\n[ >]*\|.*)*")
_FDC_FIELD: Final = re.compile(r"\| ([\w/ ]+?) *:- (.*?) *\|")


def format_log_time(time: str) -> str:
    """Format an error log entry's time to the second, without the date if the log has none."""
    return time[:19] if time > FIRST_DATED else time[11:19]


@dataclass(slots=True)
class LogEvent:
    """The entries of one log with the same message ID and subject.

    Attributes:
        values: the known fields of the latest entry, which `order`, `file` and `line` locate.
        message: MQ's first sentence, only for an ID that the catalog lacks.
        previous: when the entry before the latest was written.
    """

    log: Log
    message_id: str
    values: Mapping[str, str]
    order: Order
    file: str
    line: int
    message: str = ""
    count: int = 1
    previous: Order = ("", -1)

    @property
    def qmgr(self) -> str:
        """The queue manager that wrote these error log entries; '' = unknown."""
        return self.log.qmgr

    @property
    def meaning(self) -> Meaning:
        return message_meaning(self.message_id) or UNKNOWN

    @property
    def evidence(self) -> Evidence:
        """A citation of a repeated error log entry: its last file and line, summary and count."""
        fields = ", ".join(f"{name} {value}" for name, value in without_empty(self.values).items())
        notes = [f"{self.count:,} times" if self.count > 1 else "", format_log_time(self.order[0])]
        note = ", last at ".join(filter(None, notes))
        text = " ".join(filter(None, (self.message_id, self.message or fields)))
        return Evidence(self.file, self.line, f"{text} ({note})" if note else text)


class FirstFailure(NamedTuple):
    """The header of an FDC file, in which MQ records an internal error; '' = not stated."""

    qmgr: str
    time: str
    probe: str
    code: str
    file: str
    line: int


@dataclass(slots=True)
class _Reader:
    """The parser state that is carried from one passage of a source to the next."""

    splitter: LogSplitter
    # Errors that name no channel wait, by thread, for the abnormal end that does.
    pending: dict[str, list[tuple[Content, _Sighting]]] = field(default_factory=dict)


@dataclass(slots=True)
class ErrorLogs:
    """The contents of any number of error logs.

    Attributes:
        damage: receives the entries that cannot be read.
        ids: the number of entries for each message ID.
        events: the entries that bear on delivery.
        ends: the time of each log's latest entry.
        first_failures: the latest FDC header for each queue manager and probe.
    """

    damage: Damage = field(default_factory=Damage)
    ids: Counter[str] = field(default_factory=Counter)
    events: dict[tuple[object, ...], LogEvent] = field(default_factory=dict)
    ends: dict[Log, str] = field(default_factory=dict)
    first_failures: dict[tuple[str, str], FirstFailure] = field(default_factory=dict)
    _readers: dict[Source, _Reader] = field(default_factory=dict)
    _position: int = 0

    @property
    def latest(self) -> dict[str, str]:
        """The time of each queue manager's latest dated error log entry."""
        by_time = sorted(self.ends.items(), key=lambda x: x[1])
        return {log.qmgr: time for log, time in by_time if time > FIRST_DATED}

    def is_reading(self, source: Source) -> bool:
        return source in self._readers

    def read(self, passage: Passage) -> None:
        """Summarize a chunk of an error log, linking each error to the channel that it ended.

        Call `finish` after the last chunk of a file.
        """
        source = passage.source
        if source not in self._readers:
            self._readers[source] = _Reader(LogSplitter(source, self.damage))
        pending, position = self._readers[source].pending, self._position
        linked: dict[tuple[Content, Content | None], list[_Sighting]] = defaultdict(list)
        alone: dict[Content, list[_Sighting]] = defaultdict(list)
        for line, time, thread, content in self._readers[source].splitter.entries(passage):
            position += 1
            if content.waits:
                pending.setdefault(thread, []).append((content, (time, position, line)))
                continue
            alone[content].append((time, position, line))
            # Without a thread ID, only the errors just before the end can be its cause.
            if thread in pending and (content.is_abend or not thread):
                for error, sighting in pending.pop(thread):
                    is_near = thread or sighting[0][:16] == time[:16]
                    is_cause = content.is_abend and is_near and error.log == content.log
                    linked[error, content if is_cause else None].append(sighting)
        self._position = position
        waiting = [(thread, x) for thread, errors in pending.items() for x in errors]
        waiting.sort(key=lambda x: x[1][1][1])
        pending.clear()
        for thread, one in waiting[-_MAX_PENDING:]:
            pending.setdefault(thread, []).append(one)
        for _, (error, sighting) in waiting[:-_MAX_PENDING]:
            alone[error].append(sighting)
        for content, sightings in alone.items():
            self._add_sightings(source.file, content, sightings)
        for (error, end), sightings in linked.items():
            values = {**end.values, **error.values} if end else error.values
            self._add_sightings(source.file, replace(error, values=values), sightings)

    def finish(self) -> None:
        """Record the logged errors that were still waiting for an entry to name their channel."""
        for source, reader in self._readers.items():
            for error, sighting in chain(*reader.pending.values()):
                self._add_sightings(source.file, error, [sighting])
        self._readers.clear()

    def read_first_failures(self, passage: Passage) -> str:
        """Record the FDC headers in a chunk of a file, and return its text without them."""
        index, done = 0, 0
        for box in _FDC_BOX.finditer(passage.text):
            index, done = index + passage.text.count("\n", done, box.start()), box.start()
            fields, time = dict(_FDC_FIELD.findall(box[0][: limits.LOG_ENTRY_BYTES])), ""
            with suppress(ValueError):
                written = " ".join(fields.get("Date/Time", "").split()[1:5])
                time = datetime.strptime(written, "%B %d %Y %H:%M:%S").isoformat()  # noqa: DTZ007
            qmgr, probe, code = (
                re.split(r"[^\w.%/]", fields.get(x, ""))[0][:48]
                for x in ("QueueManager", "Probe Id", "Major Errorcode")
            )
            found = FirstFailure(qmgr, time, probe, code, passage.source.file, passage.lines[index])
            if len(self.first_failures) < limits.EVIDENCE_GROUPS:
                previous = self.first_failures.get((qmgr, probe), found)
                self.first_failures[qmgr, probe] = max(previous, found)
        return _FDC_BOX.sub(lambda x: "\n" * x[0].count("\n"), passage.text)

    def _add_sightings(self, file: str, content: Content, sightings: list[_Sighting]) -> None:
        self.ids[content.message_id] += len(sightings)
        *earlier, (time, position, line) = sorted(sightings)[-2:]
        log, values = content.log, content.values
        if time > self.ends.get(log, "") and len(self.ends) < limits.EVIDENCE_GROUPS:
            self.ends[log] = time
        if message_meaning(content.message_id) is None and not content.message:
            return
        new = LogEvent(
            log, content.message_id, values, (time, position), file, line, content.message
        )
        new.count, new.previous = len(sightings), earlier[0][:2] if earlier else new.previous
        subject = without_keys(values, _VARYING)
        key = (log, content.message_id, frozenset(subject.items()))
        if key not in self.events and len(self.events) >= limits.EVIDENCE_GROUPS // 2:
            # Thousands of client addresses must not crowd out a failing channel.
            key = (log, content.message_id, frozenset((subject | {"host": ""}).items()))
        if old := self.events.get(key):
            older, newer = sorted((old, new), key=lambda x: x.order)
            newer.count, newer.previous = old.count + new.count, max(older.order, newer.previous)
            self.events[key] = newer
        elif len(self.events) < limits.EVIDENCE_GROUPS:
            self.events[key] = new
        else:
            problem = f"skipped: the logs have over {limits.EVIDENCE_GROUPS:,} different events"
            self.damage.add(file, line, problem)
