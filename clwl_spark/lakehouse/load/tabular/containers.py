"""Unpack the members of archives and the sheets of workbooks.

They are written to a temporary folder and then loaded like any other file. So a file is recognized
as already loaded whether or not it was compressed.
"""

import json
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import IO, Final, NamedTuple

from clwl_spark.lakehouse.load.tabular.csv_tables import find_header
from clwl_spark.lakehouse.load.tabular.file_table import LoadReject
from clwl_spark.mq.read.records import PassedOver
from clwl_spark.mq.text import limits
from clwl_spark.mq.text.archives import HEAD_BYTES, ArchiveError, detect_container, read_members
from clwl_spark.mq.text.csv_rows import HEADER_BYTES
from clwl_spark.mq.text.markers import is_marker, is_unfinished
from clwl_spark.tables.puts.mapping import NEEDED, count_needed_columns

_OLE: Final = b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1"
"""The start of an .xls file, and of any encrypted workbook."""
_READER: Final = "clwl_spark.lakehouse.load.tabular.sheet_reader"


class PlainFile(NamedTuple):
    """A file to load: its name in messages and tables, and where its bytes are."""

    name: str
    path: Path


@dataclass(slots=True)
class Unpacker:
    """Opens the containers of one load.

    Attributes:
        folder: for the temporary files; the caller removes it.
        user_mapping: the fields of --map, which help to find the sheets with puts.
        passed: members and sheets that are skipped.
        rejects: containers that cannot be opened.
    """

    folder: Path
    user_mapping: Mapping[str, str]
    passed: list[PassedOver] = field(default_factory=list)
    rejects: list[LoadReject] = field(default_factory=list)

    def files_in(self, name: str, path: Path) -> list[PlainFile]:
        """Unpack an archive or Excel workbook into temporary files; return any other file as is.

        A damaged one gives no files, and a reject.

        Raises:
            LimitError: an archive or a workbook exceeds a limit.
        """
        with path.open("rb") as file:
            head = file.read(HEAD_BYTES)
            # `_OLE` starts an .xls file or an encrypted workbook. Newer workbooks are zip files.
            if not detect_container(head) and not head.startswith(_OLE):
                return [PlainFile(name, path)]
            file.seek(0)
            try:
                files = [*self._extract_members(file, name)]
            except ArchiveError as error:
                self._reject(name, str(error))
                return []
        # An empty result needs its own reject, unless one for a member already explains it.
        if not files and not any(reject.file.startswith(name) for reject in self.rejects):
            self._reject(name, "the archive or workbook contains no files and no rows")
        return files

    def _reject(self, name: str, reason: str) -> None:
        self.rejects.append(LoadReject(name, line=0, hash="", reason=reason))

    def _extract_members(self, file: IO[bytes], name: str) -> Iterator[PlainFile]:
        for member in read_members(file, name):
            if "/_delta_log/" in member.name.removeprefix(name):
                raise ArchiveError(
                    "the archive contains a Delta table: unpack it and load the folder"
                )
            if member.stream is None:
                self.passed.append(PassedOver(member.name, "it is a link or a device"))
                continue
            head = member.stream.read(HEAD_BYTES)
            with tempfile.NamedTemporaryFile(dir=self.folder, delete=False) as copy:
                copy.write(head)
                shutil.copyfileobj(member.stream, copy)
            if is_unfinished(Path(member.name.removeprefix(name))):
                self.passed.append(PassedOver(member.name, "it was still being written"))
                continue
            # Skip the markers that other programs leave next to their data, such as _SUCCESS.
            if is_marker(Path(member.name.removeprefix(name)), Path(copy.name)):
                continue
            # `read_members` opens every zip file except an Office document.
            if head.startswith(_OLE) or detect_container(head):
                yield from self._extract_sheets(member.name, Path(copy.name))
            else:
                yield PlainFile(member.name, Path(copy.name))

    def _extract_sheets(self, name: str, workbook: Path) -> list[PlainFile]:
        """Convert a workbook's sheets to CSV files; return those with puts, or all non-empty."""
        sheets = [
            sheet for sheet in self._convert_to_csv(name, workbook) if sheet.path.stat().st_size
        ]
        # If no sheet has such a header, all are loaded, so that the user learns what each lacks.
        tables = [sheet for sheet in sheets if self._has_puts(sheet.path)] or sheets
        why = "the sheet has no header row with a time column and a queue or topic column"
        self.passed += [PassedOver(sheet.name, why) for sheet in sheets if sheet not in tables]
        return tables

    def _convert_to_csv(self, name: str, workbook: Path) -> list[PlainFile]:
        folder = Path(tempfile.mkdtemp(dir=self.folder))
        reader = subprocess.run(  # noqa: S603  (our own program and temporary files)
            [sys.executable, "-P", "-m", _READER, workbook, folder],
            env={**os.environ, "PYTHONPATH": os.pathsep.join(filter(None, sys.path))},
            capture_output=True,
            check=False,
        )
        # A negative code is the signal with which a limit has ended the process.
        if reader.returncode < 0 or b"MemoryError" in reader.stderr:
            raise limits.LimitError(
                f"{name}: reading the Excel workbook exceeds the limit of "
                f"{limits.format_limit(limits.WORKBOOK_MEMORY)} of memory or "
                f"{limits.WORKBOOK_SECONDS} seconds. Save the sheet with the puts as CSV and load "
                "that"
            )
        if reader.returncode:
            *_, last_line = reader.stderr.decode(errors="replace").strip().split("\n")
            why = f"it is not a readable Excel workbook ({last_line}): save it again, or as CSV"
            self._reject(name, why)
            return []
        titles = json.loads(reader.stdout)
        return [
            PlainFile(f"{name}[{title}]", folder / str(number))
            for number, title in enumerate(titles)
        ]

    def _has_puts(self, sheet: Path) -> bool:
        with sheet.open("rb") as file:
            names = find_header(file.read(HEADER_BYTES), self.user_mapping).cells
        return count_needed_columns(map(str.strip, names), self.user_mapping) == len(NEEDED)
