"""Load puts and MQ's traffic records from files."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from clwl_spark.errors import UsageError
from clwl_spark.services.context import Context, TableAccess
from clwl_spark.snapshots.comparison import OF_SNAPSHOTS
from clwl_spark.snapshots.input_files import may_be_large
from clwl_spark.tables import LOAD_REJECTS, LOADS, MESSAGES
from clwl_spark.time_options import Moment
from clwl_spark.traffic import load as run
from clwl_spark.traffic.model import FileOptions
from clwl_spark.traffic.options import bounds_of, reading_of, timeline_of
from clwl_spark.traffic.records.timeline import begin_timeline
from clwl_spark.traffic.summary import LoadSummary
from clwl_spark.traffic.tabular.mapping import save_map
from clwl_spark.traffic.writing import WRITTEN


@dataclass(frozen=True, slots=True)
class LoadOptions:
    """Files, and how to read them. The fields are the options of `clwl load`.

    `map` is the parsed form of `--map`: a field name for each column, or "" to unmap the column.
    """

    paths: Sequence[Path] = ()
    map: Mapping[str, str] | None = None
    save_map: Path | None = None
    observer: str | None = None
    time_zone: str | None = None
    time_format: str | None = None
    since: Moment | None = None
    until: Moment | None = None
    redact: bool = False
    synthesize: bool = False
    seed: int = 0
    timeline: str | None = None
    step: str = "1m"
    dry_run: bool = False
    strict: bool = False
    keep_repeated: bool = False
    table: Sequence[str] = ()

    def __post_init__(self) -> None:
        self.reading()
        if not (self.paths or self.table) and self.timeline is None and not self.synthesize:
            raise UsageError(
                "nothing to load; specify a PATH to files or folders of puts, traces, events or "
                "statistics"
            )

    def reading(self) -> FileOptions:
        """Return the parsed options for reading the files."""
        return FileOptions(
            dict(self.map or {}),
            reading_of(self.observer, self.time_zone, self.time_format),
            self.strict,
            self.dry_run,
            bounds_of(self.since, self.until),
            self.redact,
            self.seed if self.synthesize else None,
            self.keep_repeated,
            tuple(self.table),
        )

    def footprint(self) -> TableAccess:
        """Return the tables that the load reads and writes."""
        # `messages` is left out: it often belongs to a producer, and most loads do not write it.
        ours = [x for x in WRITTEN if x != MESSAGES.name]
        tables = (*ours, LOADS.name, LOAD_REJECTS.name, *(OF_SNAPSHOTS if self.timeline else ()))
        return TableAccess(
            writes=() if self.dry_run else tables,
            is_much=self.synthesize or bool(self.table) or may_be_large(self.paths),
            scans_messages=True,
        )


@dataclass(frozen=True, slots=True)
class LoadResult:
    """The result of a load.

    Attributes:
        summary: what was loaded and rejected.
        save_map_error: why the `save_map` file was not written; "" if it was, or none was named.
    """

    summary: LoadSummary
    save_map_error: str = ""

    def to_json(self) -> dict[str, Any]:
        """Return the document of `clwl load --json`."""
        return self.summary.to_json()


def load(context: Context, options: LoadOptions) -> LoadResult:
    """Load the files, skipping content that the lake already has."""
    reading, wanted = options.reading(), timeline_of(options.timeline, options.step)
    timeline = None if wanted is None else begin_timeline(context.lake, wanted)
    summary = run.load(context.lake, options.paths, reading, context.progress, timeline)
    if options.save_map is None:
        return LoadResult(summary)
    unmapped = [column for column, name in reading.fields.items() if not name]
    return LoadResult(summary, save_map(options.save_map, summary.mappings, unmapped))
