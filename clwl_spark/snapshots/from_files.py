"""Read the files that a user names into the tables of a snapshot."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import NamedTuple

import pyarrow as pa

from clwl_spark.errors import IngestError, UsageError
from clwl_spark.logs import ignore_progress
from clwl_spark.mq.read.records import Reject
from clwl_spark.mq.read.uniform import parse_members
from clwl_spark.snapshots.archive.selection import newest_sources
from clwl_spark.snapshots.capture_files import CaptureFiles
from clwl_spark.snapshots.from_tables import find_table_files, read_table_files
from clwl_spark.snapshots.input_files import Sources, find_definition_sources, read_with_notes
from clwl_spark.snapshots.reading import read_snapshot, reject_rows
from clwl_spark.tables import INGEST_REJECTS


@dataclass(frozen=True, slots=True)
class Files:
    """Files and folders, with the options of `clwl ingest` that say how to read them."""

    paths: Sequence[Path]
    observer: str | None = None
    encoding: str | None = None
    member: Sequence[str] = ()
    fields: Mapping[str, str] = field(default_factory=dict)
    ignore: Sequence[str] = ()

    def sources(self) -> Sources:
        found = find_definition_sources(self.paths, self.observer, self.encoding)
        return replace(found, members=parse_members(self.member))

    @property
    def arguments(self) -> list[str]:
        """The `clwl` options, such as `--files`, that read these MQ files in the same way."""
        values_by_option: dict[str, Sequence[str | None]] = {
            "--files": list(map(str, self.paths)),
            "--observer": [self.observer],
            "--encoding": [self.encoding],
            "--member": self.member,
            "--topology-map": [f"{column}={name}" for column, name in self.fields.items()],
            "--ignore-columns": self.ignore,
        }
        arguments = []
        for option, values in values_by_option.items():
            for value in values:
                if value:
                    arguments += [option, value]
        return arguments


class ParsedFiles(NamedTuple):
    """A snapshot that was read from files.

    Attributes:
        tables: its rows by table name, including `ingest_rejects`.
        notes: what was inferred, and which files were skipped.
        choices: which of several captures was read.
        describe: scans the files for when each dump was taken, how it ends, and which have failed.
    """

    tables: dict[str, pa.Table]
    rejects: list[Reject]
    notes: list[str]
    choices: Sequence[str] = ()
    describe: Callable[[], CaptureFiles] = CaptureFiles


def parse_files(files: Files, snapshot_id: str) -> ParsedFiles:
    """Parse MQSC files and dumps, or else a folder of tables, into a snapshot's tables.

    Raises:
        IngestError: the files cannot be read, or contain nothing usable.
    """
    sources = files.sources()
    if table_files := find_table_files(files.paths, sources):
        # A topology from MQ's own output never loads the checks of tables.
        from clwl_spark.snapshots.from_frames import name_columns, snapshot_rows  # noqa: PLC0415

        inputs = {
            table: read_table_files(parts, files.encoding, files.fields)
            for table, parts in table_files.items()
        }
        opened = name_columns(inputs, files.fields, files.ignore)
        return ParsedFiles(snapshot_rows(opened, snapshot_id), rejects=[], notes=[])
    if files.fields or files.ignore:
        raise UsageError(
            f"columns can be mapped or ignored only in tables, and {sources.named} has none"
        )

    sources = newest_sources(sources)
    readings, notes = read_with_notes(sources, ignore_progress)
    content = read_snapshot(readings, snapshot_id)
    if not content.used:
        why = ""
        if content.rejects:
            first = content.rejects[0]
            why = f" ({first.file}:{first.line}: {first.reason})"
        raise IngestError(
            f"no MQ objects were found in {sources.named}{why}. Provide MQSC scripts, dmpmqcfg "
            "dumps or output of DISPLAY commands"
        )
    tables = {**content.tables, INGEST_REJECTS.name: reject_rows(snapshot_id, content.rejects)}
    notes += [f"{skipped.file} was skipped: it is {skipped.why}" for skipped in sources.skipped]
    describe = partial(CaptureFiles.of, sources, readings, None)
    return ParsedFiles(tables, content.rejects, notes, sources.notes, describe)
