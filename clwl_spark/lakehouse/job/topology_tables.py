"""The daily job's step `ingest`, for a configuration that comes as tables.

A table's `history` has its captures by time. A table with a time column, `as_of`, supplies several.
CONTENT lists all tables of a snapshot, and DEFINING those without which no put could be routed.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from typing import Final, NamedTuple

import pyarrow as pa

from clwl_spark.errors import InputError, UsageError, first_names
from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.derived import apply_events
from clwl_spark.lakehouse.ingest.earlier_puts import drop_outdated_copy
from clwl_spark.lakehouse.ingest.gaps import GapPolicy
from clwl_spark.lakehouse.ingest.ingest import IngestSummary
from clwl_spark.lakehouse.ingest.lost_columns import LastValues
from clwl_spark.lakehouse.ingest.partial_exports import DEFINING
from clwl_spark.lakehouse.ingest.pruned_rows import PrunedRows
from clwl_spark.lakehouse.ingest.row_stamps import RowStamps, is_reusable
from clwl_spark.lakehouse.ingest.status_logs import with_unchanged_channels
from clwl_spark.lakehouse.ingest.stored_status import MOMENTARY_TABLES
from clwl_spark.lakehouse.ingest.table_captures import SnapshotPlan, StoredTables
from clwl_spark.lakehouse.ingest.table_states import (
    DEFINITION_TABLES,
    Absence,
    Histories,
    State,
    TableCapture,
    split_parts,
)
from clwl_spark.lakehouse.ingest.whole_capture import gap_notes, incomplete_captures
from clwl_spark.lakehouse.job.ingest import Captures
from clwl_spark.lakehouse.runs.horizon import horizon
from clwl_spark.lakehouse.stored_snapshots.fact_times import FactTimes
from clwl_spark.lakehouse.stored_snapshots.stated_start import state_start
from clwl_spark.mq.text.lists import among
from clwl_spark.snapshots.comparison import CONTENT
from clwl_spark.snapshots.from_frames import TableInput, UserTable, open_tables, read_whole
from clwl_spark.snapshots.from_tables import find_table_files, read_table_files
from clwl_spark.snapshots.reading import as_table
from clwl_spark.snapshots.store_copies import local_copies
from clwl_spark.snapshots.table_columns import AS_OF, Fields, ignored_columns
from clwl_spark.snapshots.table_gaps import StatedColumns, stated_columns
from clwl_spark.snapshots.table_history import TableHistory, content_digest
from clwl_spark.snapshots.table_values import InvalidRow, InvalidRowsError
from clwl_spark.tables import QUEUES, STATUS_TABLES, SUBSCRIPTIONS, TABLES, TOPICS
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import format_timestamp

_DESTINATIONS: Final = (QUEUES.name, TOPICS.name, SUBSCRIPTIONS.name)
"""The tables whose deleted objects would go on taking messages."""


@dataclass(frozen=True, slots=True)
class TableOptions:
    """The tables that are not files, and how to read all of them.

    Attributes:
        inputs: DataFrames, or names in a catalog, by table.
        fields: the user's mapping, which also names the time column as `as_of`.
        valid_from: when the tables without a time column took effect; None = it is not stated.
        ignore: the patterns of the fields that are not to be read.
    """

    inputs: Mapping[str, TableInput] = field(default_factory=dict)
    fields: Fields = field(default_factory=dict)
    valid_from: datetime | None = None
    ignore: Sequence[str] = ()

    @property
    def is_history(self) -> bool:
        """Whether the mapping names a time column, as `as_of` or as `TABLE.as_of`."""
        return any(target.rpartition(".")[2] == AS_OF for target in self.fields)


class Delivery(NamedTuple):
    """A job's tables, and what to store as their source."""

    inputs: Mapping[str, TableInput]
    source: str
    files: int = 0


def find_tables(captures: Captures, options: TableOptions) -> Delivery:
    """Collect the job's tables from its files, DataFrames and catalog names.

    The result has no inputs if the files are MQ's own output.
    """
    source_names = [
        rows if isinstance(rows, str) else "DataFrame" for rows in options.inputs.values()
    ]
    if not captures.paths:
        return Delivery(options.inputs, "; ".join(dict.fromkeys(source_names)))

    from_files = _tables_in_files(captures, options.fields)
    if options.inputs and not from_files.inputs:
        raise UsageError(
            f"--topology-table cannot be combined with {from_files.source}, which has no tables. "
            "Specify either MQ's own output or tables"
        )
    repeated = first_names(sorted(from_files.inputs.keys() & options.inputs.keys()))
    if repeated:
        raise UsageError(f"both --topology and --topology-table have {repeated}; specify it once")
    source = "; ".join([from_files.source, *source_names])
    return Delivery({**from_files.inputs, **options.inputs}, source, from_files.files)


def _tables_in_files(captures: Captures, fields: Fields) -> Delivery:
    # Nothing is downloaded yet, because an archive of dumps knows which of its files it needs.
    with local_copies(captures.paths, is_known=lambda *_: True) as copies:
        sources = captures.settings.find_sources(copies.paths)
        files = find_table_files(copies.paths, sources, copies.fetch)
        inputs = {
            table: read_table_files(parts, sources.encoding, fields)
            for table, parts in files.items()
        }
    return Delivery(inputs, sources.named, files=sum(map(len, files.values())))


class TableIngest:
    """Adds one job's tables to the histories that the lake has."""

    def __init__(self, context: Context, captures: Captures, options: TableOptions) -> None:
        self._context = context
        self._options = options
        self._zone = captures.settings.zone
        self._name = captures.snapshot
        self._policy = GapPolicy.of(context.settings, captures.accept, captures.retire)
        self._rows_read: dict[str, int] = {}
        self._now = datetime.now(UTC)
        self._stored = StoredTables(context.lake)
        self._given: Histories = {}
        self._stated: dict[str, dict[datetime, StatedColumns]] = defaultdict(dict)
        self._invalid: list[InvalidRow] = []
        self._notes: list[str] = []

    def store(self, delivery: Delivery) -> list[IngestSummary]:
        """Return a summary of each new snapshot. The last is the tables' newest, even if known."""
        spark = self._context.lake.spark
        tables = open_tables(spark, delivery.inputs, self._options.fields, self._options.ignore)
        self._read(tables)
        newest_time = max(self._given_times(), default=None)
        plan = self._plan(newest_time)
        if not (plan.snapshots and newest_time):
            raise InputError(
                f"no rows were supplied in {delivery.source}, or none for {', '.join(DEFINING)}. "
                "Check the tables, or leave out the topology to use the stored snapshots"
            )

        self._stored.write(plan, delivery.source, self._context.progress)
        valid_from = self._options.valid_from
        if valid_from and valid_from < plan.snapshots[0].start:
            state_start(self._context.lake, valid_from)
        # Puts before the first capture are served by a copy of it, which may be outdated now. MQ's
        # loaded events are then applied to the new snapshots.
        drop_outdated_copy(self._context.lake)
        apply_events(self._context.lake)
        return self._summaries(tables, plan, newest_time, delivery.files)

    def _given_times(self) -> list[datetime]:
        return [time for history in self._given.values() for time in history]

    def _plan(self, newest_time: datetime | None) -> SnapshotPlan:
        """Work out which snapshots the stored and the given captures give, and which are new."""
        # The job's captures replace stored ones of the same time.
        histories = {
            table: self._stored.histories.get(table, {}) | self._given.get(table, {})
            for table in CONTENT
        }
        for name in DEFINITION_TABLES:
            table = TABLES[name]
            ignored = ignored_columns(table, self._options.fields, self._options.ignore)
            last_values = LastValues(table, self._stated[name], ignored, self._stored.read)
            stored = self._stored.histories.get(name, {})
            histories[name] = last_values.keep(histories[name], stored)
        for name in STATUS_TABLES:
            histories[name] = with_unchanged_channels(
                histories[name],
                self._stored.histories.get(name, {}),
                self._stored.read,
                is_stated_log=self._context.settings.status_lists_only_changes,
            )
        # No snapshots are written for the time whose puts were deleted, except by the first job
        # with tables, which stores their whole history.
        expired_until = horizon(self._context.lake) if self._stored.histories else None
        names = self._names(newest_time)
        named_start = newest_time if self._name else None
        return self._stored.plan(
            histories, self._policy, names, self._zones, expired_until, named_start=named_start
        )

    def _summaries(
        self, tables: Sequence[UserTable], plan: SnapshotPlan, newest_time: datetime, files: int
    ) -> list[IngestSummary]:
        """Summarize the new snapshots. Only the last, the job's own, has the counts and notes."""
        if any(snapshot.start == self._now and not snapshot.repeats for snapshot in plan.new):
            self._notes.append(
                f"the snapshot starts at {format_timestamp(self._now, 'seconds')}, which is now. "
                "Say when tables were captured with --as-of, or took effect with --valid-from"
            )
        # The job's own snapshot is the last new one, or else the one in force at `newest_time`.
        begun = [snapshot for snapshot in plan.snapshots if snapshot.start <= newest_time]
        own = (plan.new or begun or plan.snapshots[:1])[-1]
        # Only the snapshot of its export logs a retirement, and polls may have followed that one.
        retired = {
            capture.qmgr: capture
            for snapshot in plan.snapshots
            for capture in snapshot.log
            if capture.is_retired_by_user and capture.qmgr in self._policy.retired
        }
        log = retired | {capture.qmgr: capture for capture in own.log}
        self._notes += gap_notes(list(log.values()), own.start, self._policy)
        own_summary = IngestSummary(
            own.snapshot_id,
            files,
            rows={table.table.name: self._rows_read.get(table.table.name, 0) for table in tables},
            replaced={},
            rejects=(),
            notes=(*self._notes, *self._notes_on_kept(plan, newest_time)),
            captures=incomplete_captures(own.log),
        )
        earlier = [
            IngestSummary(snapshot.snapshot_id, files=0, rows={}, replaced={}, rejects=())
            for snapshot in plan.new[:-1]
        ]
        return [*earlier, own_summary]

    def _read(self, tables: Sequence[UserTable]) -> None:
        """Read and check everything that is new, before anything is written.

        The captures are left in `_given`.
        """
        for table in tables:
            if AS_OF in table.columns:
                self._read_history(table)
        whole = [table.in_memory() for table in tables if AS_OF not in table.columns]
        undated = self._read_undated(whole)
        if self._invalid:
            raise InvalidRowsError(self._invalid)
        # Without any definitions nothing is kept, which `store` reports as an error.
        if self._options.is_history or any(undated[name].num_rows for name in DEFINING):
            self._add_single_captures(undated)
        for table in whole:
            name = table.table.name
            stated = stated_columns(table.table, table.texts)
            self._stated[name] = dict.fromkeys(self._given.get(name, ()), stated)
        if self._options.is_history:
            self._reject_empty_histories([table.table.name for table in tables])

    def _reject_empty_histories(self, supplied: Sequence[str]) -> None:
        """If an export that has failed counted as left out, the job would use yesterday's rows."""
        for name in among(supplied, DEFINITION_TABLES):
            stored = self._stored.histories.get(name)
            if not self._given.get(name) and stored and stored[max(stored)].parts:
                raise InputError(
                    f"table '{name}' is empty, but had rows at {format_timestamp(max(stored))}. "
                    "Nothing was written. Export it again. If it has not changed, leave it out. "
                    "If all its objects were deleted, supply a row with only the time"
                )

    def _read_undated(self, tables: Sequence[UserTable]) -> dict[str, pa.Table]:
        """Return the rows of each table without a time column, and note the invalid ones."""
        undated = {}
        # Without a time column, the tables are the whole configuration, so a missing one is empty.
        if not self._options.is_history:
            undated = {table: as_table(table, ()).drop_columns(c.SNAPSHOT_ID) for table in CONTENT}
        for table in tables:
            if table.columns:
                rows, invalid = read_whole(table)
                undated[table.table.name] = rows
                self._invalid += invalid
        return undated

    def _add_single_captures(self, undated: Mapping[str, pa.Table]) -> None:
        """Add to `_given` one capture for each table without a time column."""
        earliest_time = min(self._given_times(), default=None)
        digests = {name: content_digest(rows) for name, rows in undated.items()}
        times = {
            name: self._options.valid_from or self._unstated_time(name, digest, earliest_time)
            for name, digest in digests.items()
        }
        # They are one export, in which the unchanged tables show who was captured.
        if self._now in times.values() and not self._options.is_history:
            times = dict.fromkeys(times, self._now)
        for name, rows in undated.items():
            capture = TableCapture(name, times[name], "", digests[name], split_parts(rows))
            self._given[name] = {capture.time: self._with_stored(capture, self._absence(name))}
            self._rows_read[name] = rows.num_rows

    def _absence(self, table: str, *, has_ends: bool = False) -> Absence:
        """Return what it means that a queue manager has no rows at some time of a table."""
        if has_ends:
            return Absence.DELETED
        if table in STATUS_TABLES and not self._context.settings.status_lists_only_trouble:
            return Absence.UNKNOWN
        # The status of queues and applications is rarely listed in full.
        return Absence.NO_TROUBLE if table in MOMENTARY_TABLES else Absence.UNKNOWN

    def _with_stored(self, capture: TableCapture, absence: Absence) -> TableCapture:
        """Complete a capture with what the lake has of the same table and time."""
        stored = self._stored.histories.get(capture.table, {}).get(capture.time)
        if stored and stored.digest == capture.digest and stored.absence == Absence.DELETED:
            absence = Absence.DELETED
        # Each sender's poll of one time can come with a job of its own.
        is_poll = capture.table in STATUS_TABLES and capture.fingerprint and capture.parts
        if stored and is_poll and absence == Absence.UNKNOWN:
            capture = replace(capture, parts={**stored.parts, **capture.parts})
        return replace(capture, absence=absence)

    def _read_history(self, table: UserTable) -> None:
        """Add to `_given` a capture for each time in a table that has a time column."""
        name = table.table.name
        history = TableHistory(table, self._zone)
        # These are the captures of an earlier history with an end column, if this is one too.
        stored = self._stored.histories.get(name, {})
        earlier = {
            time: capture
            for time, capture in stored.items()
            if history.has_ends and capture.absence == Absence.DELETED
        }
        # A start or end that has been corrected must not leave its capture in force.
        history.add_times(earlier.keys())
        fingerprints = history.fingerprints()
        # No row shows a deletion that was not recorded, so this can only be pointed out.
        if name in _DESTINATIONS and not stored and history.may_lack_deletions():
            self._notes.append(
                f"table '{name}' has shown no deletion, so make sure that it records them. In "
                "dbt, set hard_deletes, and in SQLMesh invalidate_hard_deletes"
            )
        # A stored capture with the same fingerprint is reused, so only the other times are read.
        first = min(fingerprints, default=self._now)
        captures = {
            time: capture
            for time, capture in stored.items()
            if is_reusable(capture, fingerprints.get(time), first)
        }
        unknown = sorted(fingerprints.keys() - captures.keys())
        history.reject_future(unknown)
        # Frequent polls are mostly equal, and one time is read for all that have the same rows.
        samples = {fingerprints[time]: time for time in unknown}
        new_rows = history.read(samples.values())
        contents = {
            fingerprints[time]: (content_digest(rows), split_parts(rows))
            for time, rows in new_rows.items()
        }
        pruned = PrunedRows(table.table, history, earlier, self._stored.read)
        for time in unknown:
            fingerprint = fingerprints[time]
            capture = TableCapture(name, time, fingerprint, *contents[fingerprint])
            captures[time] = pruned.restore(capture, new_rows[samples[fingerprint]])
            self._stated[name][time] = history.stated[samples[fingerprint]]
        absence = self._absence(name, has_ends=history.has_ends)
        self._given[name] = {
            time: self._with_stored(capture, absence) for time, capture in captures.items()
        }
        is_log = name in STATUS_TABLES and self._context.settings.status_lists_only_changes
        if not (history.has_ends or history.invalid or is_log):
            stamps = RowStamps(table.table, self._stated[name], self._stored.read)
            self._given[name] = stamps.join(self._given[name], stored)
        self._rows_read[name] = sum(new_rows[samples[fingerprints[at]]].num_rows for at in unknown)
        self._invalid += history.invalid

    def _unstated_time(self, table: str, digest: str, first: datetime | None) -> datetime:
        """Return the capture time for a table that has no time column, and no --valid-from.

        `digest` is the hash of its rows. `first` is the earliest time in the job's tables that do
        have a time column, if any.
        """
        history = self._stored.histories.get(table, {})
        if first and all(capture.digest == digest for capture in history.values()):
            # It has never been seen to change, so it is taken to apply from the earliest time on.
            return min([first, *history])
        # It is unchanged since its last capture, and keeps that time.
        if history and history[max(history)].digest == digest:
            return max(history)
        # A change must not rewrite the days before it.
        return self._now

    def _names(self, newest: datetime | None) -> dict[datetime, str]:
        """Return the name for one new snapshot, by its start. Others are named after their start.

        If the user has given a name, it goes to the snapshot at `newest`, the tables' latest time.
        Otherwise the snapshot that starts now is named after its content, so that a retry finds it
        again.
        """
        if newest and self._name:
            return {newest: self._name}
        digests = [
            history[self._now].digest for history in self._given.values() if self._now in history
        ]
        return {self._now: self._stored.name_without_time(digests)}

    def _zones(self, state: State) -> FactTimes:
        """Return the time zones of ALTDATE and ALTTIME, unless the time of a state is stated.

        Its objects were altered at some earlier time, which those attributes show if a zone is
        given.
        """
        if not (state.has_undated_change or state.start == self._now):
            return FactTimes()
        return FactTimes.of_undated_tables(self._zone)

    def _notes_on_kept(self, plan: SnapshotPlan, newest: datetime) -> Iterator[str]:
        """Say where the snapshots differ from what the job's tables alone would give.

        `newest` is the latest time in the job's tables.
        """
        start = plan.snapshots[0].start
        for table in CONTENT:
            given = self._given.get(table)
            stored = self._stored.histories.get(table, {})
            if not given:
                if stored and stored[max(stored)].parts:
                    kept = format_timestamp(max(stored))
                    yield f"table '{table}' was not supplied, so it keeps its rows of {kept}"
                continue
            yield from _notes_on_lost_times(table, given, stored, newest)
            # No snapshot starts before all defining tables have rows, so earlier times go unused.
            early = [qmgr for time in given if time <= start for qmgr in given[time].parts]
            has_unused_times = len(set(early)) < len(early)
            if has_unused_times and not stored:
                yield (
                    f"the history of table '{table}' is used from {format_timestamp(start)}, when "
                    "all definitions begin"
                )


def _notes_on_lost_times(
    table: str,
    given: Mapping[datetime, TableCapture],
    stored: Mapping[datetime, TableCapture],
    newest: datetime,
) -> Iterator[str]:
    """Yield a note if the user's table no longer has some times that the lake has snapshots of.

    Those snapshots are kept, which may surprise a user who deleted the rows on purpose. Only the
    times between the table's first one and `newest`, the latest of all tables, are checked.
    """
    # A table without a time column has only its present content, and no fingerprint. It cannot lack
    # any earlier times.
    is_history = all(capture.fingerprint for capture in given.values())
    first = min(given)
    end = newest if is_history else first
    # Other queue managers may have their rows in other jobs.
    qmgrs = {qmgr for capture in given.values() for qmgr in capture.parts}
    gone = [
        capture.stored_in
        for time, capture in stored.items()
        if first < time <= end and time not in given and qmgrs >= capture.parts.keys()
    ]
    if gone:
        yield (
            f"table '{table}' no longer has the times of some snapshots, which are kept: "
            f"{first_names(gone)}. If one is wrong, delete it with `clwl snapshots --drop`"
        )
