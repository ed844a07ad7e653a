"""When the files of a capture were written, how they end, and which queue manager each defines.

Several files may describe one queue manager, and its *main file* is the one that best shows whether
it was captured completely. A *footer* is the text with which dmpmqcfg ends a complete dump.
"""

import re
from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, tzinfo
from itertools import product, starmap
from pathlib import PurePath
from typing import Final, Self

from clwl_spark.mq.read.deployments import QMGR_NAME
from clwl_spark.mq.read.dumps import LAST_KNOWN, ends_within_command, find_dumps, is_failed_dump
from clwl_spark.mq.read.texts import FileReading
from clwl_spark.snapshots.archive.documents import text_digest
from clwl_spark.snapshots.input_files import Sources, search_files
from clwl_spark.spark.filesystem.locations import source_name

_NO_QMGR: Final = ""


@dataclass(frozen=True, slots=True)
class DefiningFile:
    """A dump, a script or DISPLAY output with a queue manager's definitions.

    Attributes:
        digest: changes when the file is captured again.
        dumped_at: the time in its header; None if it is not a dump.
        is_damaged: it ends within a command, or reports inquiries without an answer.
        is_failure: it starts with an error of MQ, or is an empty MQSC file.
        is_last_known: `collect` wrote it for a queue manager that did not answer.
        is_filtered: it is a dump of only some names or types of objects.
    """

    name: str
    digest: str
    dumped_at: datetime | None = None
    has_footer: bool = False
    is_damaged: bool = False
    is_failure: bool = False
    is_last_known: bool = False
    is_display: bool = False
    is_filtered: bool = False
    has_only_authorities: bool = False

    @property
    def rank(self) -> tuple[float, ...]:
        """A sort key that is highest for the queue manager's main file.

        That is its newest whole dump, or else a script. Earlier items outweigh later ones.
        """
        return (
            not self.has_only_authorities,
            not self.is_display,
            self.dumped_at is not None and not self.is_filtered,
            # If each type of object has its own dump, a complete one must not hide a cut one.
            self.is_filtered and not self.has_footer,
            self.dumped_at.timestamp() if self.dumped_at else 0,
            self.has_footer,
        )


@dataclass(frozen=True, slots=True)
class CaptureFiles:
    """The files of one capture. DataFrames have none.

    Attributes:
        main: the main file of each queue manager.
        counts: how many files describe each queue manager.
        useless: the files without any definition or status.
        failures: those that are what a failed dump leaves, unlike a README.
    """

    main: Mapping[str, DefiningFile] = field(default_factory=dict)
    counts: Mapping[str, int] = field(default_factory=dict)
    useless: Sequence[str] = ()
    failures: Sequence[str] = ()

    @classmethod
    def of(cls, sources: Sources, readings: Sequence[FileReading], zone: tzinfo | None) -> Self:
        scanned = _scan(sources, zone)
        # A dump's header names its queue manager. For any other file, only parsing it shows which
        # queue managers it defines.
        candidates = [(qmgr, file) for (_, qmgr), file in scanned.items() if qmgr]
        file_counts: Counter[str] = Counter()
        useless = []
        for reading in readings:
            qmgrs = [state.qmgr for state in reading.states if state.objects or state.views]
            file_counts.update(qmgrs)
            if not qmgrs:
                useless.append(reading.source)
            file = scanned.get((reading.source, _NO_QMGR))
            for state in reading.states:
                if file and state.objects:
                    # `shown` objects come from DISPLAY output. `implied` ones are MQ's own, and
                    # only altered.
                    is_display = all(each.shown or each.implied for each in state.objects.values())
                    candidates.append((state.qmgr, replace(file, is_display=is_display)))

        failures = [
            file.name for file in scanned.values() if file.is_failure and file.name in useless
        ]
        # The file of the highest rank is the main one. Of equal ones, the last counts.
        main = dict(sorted(candidates, key=lambda candidate: candidate[1].rank))
        return cls(main, file_counts, useless, failures)

    @property
    def dump_times(self) -> dict[str, datetime]:
        """The time in the header of each main file that is a dump, by queue manager."""
        return {qmgr: file.dumped_at for qmgr, file in self.main.items() if file.dumped_at}

    def useless_file_of(self, qmgr: str, earlier_file: str = "") -> str:
        """Return the file without any content that should have been a queue manager's dump, or ''.

        It is recognized by having the queue manager's name, or the name of its `earlier_file`.
        """
        if not self.useless:
            return ""
        # If each queue manager has a folder, all dumps can have the same name.
        main_names = {PurePath(file.name).name for file in self.main.values()}
        earlier_name = PurePath(earlier_file).name
        for file in self.useless:
            has_earlier_name = PurePath(file).name == earlier_name
            if _is_named_after(file, qmgr) or (has_earlier_name and earlier_name not in main_names):
                return file
        return ""

    def names_of_failures(self, known: Collection[str]) -> set[str]:
        """Return the queue managers, besides the `known` ones, that failed dumps are named after.

        The good dumps show how files are named. If that of QM1 is called QM1.mqsc, then a failed
        QM2.mqsc shows that QM2 exists.
        """
        unexplained = [
            PurePath(name).name
            for name in self.failures
            if not any(_is_named_after(name, qmgr) for qmgr in known)
        ]
        patterns = set()
        for qmgr, file in self.main.items():
            prefix, qmgr_in_name, suffix = PurePath(file.name).name.partition(qmgr)
            if qmgr_in_name and file.dumped_at:
                patterns.add(f"{re.escape(prefix)}(?P<qmgr>[A-Z][A-Z0-9._]*){re.escape(suffix)}")
        matches = starmap(re.fullmatch, product(patterns, unexplained))
        qmgrs = {match["qmgr"] for match in matches if match}
        return set(filter(QMGR_NAME.fullmatch, qmgrs))


def _is_named_after(file: str, qmgr: str) -> bool:
    """Return whether a file's name has a queue manager's as a word, or its folder has that name."""
    path = PurePath(file)
    word = re.compile(rf"(?<![A-Z0-9]){re.escape(qmgr)}(?![A-Z0-9])", re.IGNORECASE)
    return bool(word.search(path.name) or word.fullmatch(path.parent.name))


def _scan(sources: Sources, zone: tzinfo | None) -> dict[tuple[str, str], DefiningFile]:
    """Describe the files of a capture without parsing their commands.

    Each dump is listed under (file name, queue manager). Each file as a whole, and a dump that
    names no queue manager, is listed under (file name, _NO_QMGR).
    """
    files: dict[tuple[str, str], DefiningFile] = {}
    paths = {source_name(path): path for path in sources.files}

    def scan(text: str, name: str) -> None:
        # Only its modification time shows that a script was exported again.
        modified = paths[name].stat().st_mtime if name in paths else ""
        files[name, _NO_QMGR] = DefiningFile(
            name,
            text_digest(f"{modified!s}{text}"),
            is_damaged=ends_within_command(text),
            is_failure=is_failed_dump(name, text),
            is_last_known=text.startswith(LAST_KNOWN),
        )
        for dump in find_dumps(text):
            file = DefiningFile(
                name,
                text_digest(dump.text),
                parse_stamp(dump.generated, zone),
                has_footer=dump.has_footer,
                is_damaged=dump.has_unanswered or ends_within_command(dump.text),
                is_filtered=dump.is_filtered,
                has_only_authorities=dump.has_only_authorities,
            )
            # Of several dumps of one queue manager in a file, the best counts, or else the last.
            for qmgr in dump.qmgrs or [_NO_QMGR]:
                earlier = files.get((name, qmgr))
                has_better_dump = earlier and earlier.dumped_at and earlier.rank > file.rank
                if not has_better_dump:
                    files[name, qmgr] = file

    search_files(sources, scan)
    return files


def parse_stamp(stamp: str, zone: tzinfo | None) -> datetime | None:
    """Convert an ISO 8601 time, by default in `zone`, to UTC; None if it is invalid."""
    with suppress(ValueError, OverflowError):
        time = datetime.fromisoformat(stamp)
        return time.replace(tzinfo=time.tzinfo or zone or UTC).astimezone(UTC)
    return None
