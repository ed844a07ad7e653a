"""Read files into a snapshot in memory, to answer questions without a lake."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Final

import pyarrow as pa

from clwl_spark.errors import IngestError, UsageError
from clwl_spark.mq.read.records import Reject
from clwl_spark.mq.read.uniform import parse_members
from clwl_spark.mq.vocabulary import SnapshotStatus
from clwl_spark.pipeline.context import Context
from clwl_spark.snapshots.input_files import Sources, find_definition_sources
from clwl_spark.snapshots.reading import read_snapshot, reject_rows
from clwl_spark.snapshots.table_source import MemoryTables
from clwl_spark.tables import INGEST_REJECTS, SNAPSHOTS
from clwl_spark.tables import columns as c

FILES_SNAPSHOT_ID: Final = "files"


@dataclass(frozen=True, slots=True)
class Files:
    """Files and folders, with the options of `clwl ingest` that say how to read them."""

    paths: Sequence[Path]
    observer: str | None = None
    encoding: str | None = None
    member: Sequence[str] = ()

    def sources(self) -> Sources:
        """List the MQ definition files under the paths. Raise `IngestError` if there are none."""
        found = find_definition_sources(self.paths, self.observer, self.encoding)
        return replace(found, members=parse_members(self.member))

    @property
    def arguments(self) -> list[str]:
        """The `clwl` options, such as `--files`, that read these MQ files in the same way."""
        options: dict[str, Sequence[str | None]] = {
            "--files": [str(x) for x in self.paths],
            "--observer": [self.observer],
            "--encoding": [self.encoding],
            "--member": self.member,
        }
        return [word for x, values in options.items() for y in values if y for word in (x, y)]


def check_snapshot_name(name: str) -> None:
    """Raise `UsageError` if the name is blank."""
    if not name.strip():
        raise UsageError("the snapshot name is blank; specify a name, such as monday")


def read_snapshot_tables(
    files: Files, snapshot_id: str, notes: list[str] | None = None
) -> tuple[dict[str, pa.Table], list[Reject]]:
    """Parse MQSC files and dumps into a snapshot's tables; also return the rejected records.

    What was inferred or skipped is added to `notes`.

    Raises:
        IngestError: the files cannot be read, or contain nothing usable.
    """
    sources = files.sources()
    content = read_snapshot(sources, snapshot_id)
    if not content.used:
        why = next((f" ({x.file}:{x.line}: {x.reason})" for x in content.rejects), "")
        raise IngestError(
            f"no MQ objects were found in {sources.named}{why}. Provide MQSC scripts, dmpmqcfg "
            "dumps or output of DISPLAY commands"
        )
    if notes is not None:
        notes += (
            *content.notes,
            *(f"{x.file} was skipped: it is {x.why}" for x in sources.skipped),
        )
    rejected = reject_rows(snapshot_id, content.rejects)
    return {**content.tables, INGEST_REJECTS.name: rejected}, content.rejects


def open_files(
    context: Context, files: Files, notes: list[str] | None = None
) -> tuple[Context, list[Reject]]:
    """Parse MQSC files into in-memory tables; return their `Context` and the rejected records.

    Raises:
        IngestError: the files cannot be read, or contain nothing usable.
    """
    tables, rejects = read_snapshot_tables(files, FILES_SNAPSHOT_ID, notes)
    now = datetime.now(UTC)
    head = {
        c.SNAPSHOT_ID: FILES_SNAPSHOT_ID,
        c.VALID_FROM: now,
        c.STATUS: SnapshotStatus.VALID.value,
        c.SOURCE: files.sources().named,
        c.LOADED_AT: now,
    }
    tables[SNAPSHOTS.name] = pa.Table.from_pylist(
        [head], context.source.arrow_schema(SNAPSHOTS.name)
    )
    lake = MemoryTables(context.source.spark, tables=tables, arguments=files.arguments)
    return Context(lake, context.settings, context.progress, context.is_long_lived), rejects
