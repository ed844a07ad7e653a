"""The result of a load, for the command and the Python API."""

from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from datetime import datetime
from typing import Any, Self

from clwl_spark.lakehouse.load.linking.link import LinkCounts
from clwl_spark.lakehouse.load.loaded.feed_period import FeedChange
from clwl_spark.lakehouse.load.model import LoadFile, LoadWarning
from clwl_spark.lakehouse.load.read.record_files import TraceNotes
from clwl_spark.lakehouse.load.tabular.file_table import LoadReject
from clwl_spark.mq.read.records import PassedOver
from clwl_spark.rows import optional_json, without_empty
from clwl_spark.tables.puts.mapping import FieldMapping
from clwl_spark.tables.timestamps import optional_timestamp


@dataclass(frozen=True, slots=True, kw_only=True)
class LoadSummary:
    """What a load did.

    Attributes:
        files: the number of files with new content.
        known: the number of files that were already loaded.
        set_aside: the number of records of those files that were rejected when they were loaded.
        rows: the number of rows that were written, or would be, by table.
        rejects: the records that could not be used.
        passed: the files that were not read, and why.
        mappings: by file, column -> field.
        first: the earliest put_time; None = there are no messages.
        last: the latest put_time.
        guessed: messages with the same time as the one before, which keep their file's order.
        late: messages that are earlier than one that the lake had.
        synthetic: messages that were generated from counts.
        outside: rows outside --since and --until.
        read_once: counters with only one reading, which give no count.
        restarted: how often a counter restarted between two readings.
        written: whether anything was written.
        unused: by file, the fields with values that no column uses.
        warnings: about rows that were loaded, such as a dropped value or a duplicate put_seq.
        reused: messages with a given put_seq that is not above the lake's last one.
        renumbered: queue managers whose put_seq restarts, and was prefixed with the put's minute.
        loads: the load ID of each file.
        links: what became of the puts of receiving channels.
        not_synthesized: why no messages were generated from counts, if that was requested.
        empty_folders: folders in a store that have no files, which may be misspelled.
        feed: the puts that were added to a feed's period and removed from it; None = no feed.
    """

    files: int
    rows: Mapping[str, int]
    written: bool
    known: int = 0
    set_aside: int = 0
    rejects: tuple[LoadReject, ...] = ()
    passed: tuple[PassedOver, ...] = ()
    mappings: Mapping[str, FieldMapping] = field(default_factory=dict)
    first: datetime | None = None
    last: datetime | None = None
    guessed: int = 0
    late: int = 0
    trace: TraceNotes = field(default_factory=TraceNotes)
    synthetic: int = 0
    outside: int = 0
    read_once: int = 0
    restarted: int = 0
    unused: Mapping[str, Sequence[str]] = field(default_factory=dict)
    warnings: tuple[LoadWarning, ...] = ()
    reused: int = 0
    renumbered: Sequence[str] = ()
    event_snapshots: int = 0
    """The snapshots that events have created."""
    loads: Mapping[str, str] = field(default_factory=dict)
    links: LinkCounts = field(default_factory=LinkCounts)
    not_synthesized: str = ""
    empty_folders: Sequence[str] = ()
    feed: FeedChange | None = None
    known_files: Sequence[str] = ()
    """The names of the files that were already loaded."""

    def with_files(self, files: Sequence[LoadFile]) -> Self:
        """Add what was found in reading some files."""
        return replace(
            self,
            mappings={file.name: file.fields for file in files if file.fields},
            unused={file.name: file.unused for file in files if file.unused},
            outside=sum(file.outside for file in files),
        )

    def to_json(self) -> dict[str, Any]:
        """Return the load's summary as the JSON object that `clwl load --json` prints."""
        return {
            "files": self.files,
            "known": self.known,
            "set_aside": self.set_aside,
            "rows": dict(self.rows),
            "rejects": list(map(asdict, self.rejects)),
            "passed_over": [{"file": passed.file, "why": passed.why} for passed in self.passed],
            "mappings": self.mappings,
            "unused_fields": self.unused,
            "warnings": [
                {
                    "file": warning.file,
                    "line": warning.line,
                    "message": warning.message,
                    "rows": warning.rows,
                }
                for warning in self.warnings
            ],
            "put_seq_reused": self.reused,
            "put_seq_restarted": [*self.renumbered],
            "loads": dict(self.loads),
            "from": optional_timestamp(self.first),
            "to": optional_timestamp(self.last),
            "order_guessed": self.guessed,
            "late": self.late,
            "repeated": self.trace.repeated,
            "unopened": self.trace.unopened,
            "set_back": dict(self.trace.set_back),
            "links": asdict(self.links),
            "failed_puts": self.trace.failed,
            "synthetic": self.synthetic,
            "not_synthesized": self.not_synthesized or None,
            "outside": self.outside,
            "counters_read_once": self.read_once,
            "counters_restarted": self.restarted,
            "written": self.written,
            **without_empty(
                {"feed": optional_json(self.feed), "event_snapshots": self.event_snapshots}
            ),
        }
