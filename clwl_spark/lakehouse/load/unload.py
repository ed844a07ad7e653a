"""Undo loads: find them by file or ID, and remove their messages and observed routes.

`loads` is updated last and every step can be repeated, so a killed unload is simply run again.

A "leaving" load is one that is being undone. A message of it "stays" if another load has supplied
the same put, and then takes that load's values from `repeated_puts`. An "heir" is a later load of
the same growing file; it relies on the leaving load's rows, and takes them all.

A "load" is also one row of the table `loads`, which has a row for each file content and each table
that it wrote to. A load without a TRANSACTION_ID gave its rows no load ID.
"""

import tempfile
from collections.abc import Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import asdict, dataclass, replace
from datetime import UTC, datetime
from functools import reduce
from operator import itemgetter
from pathlib import Path
from typing import Any, Final

from pyspark.sql import Column, DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.errors import LakeStateError, UsageError, first_names
from clwl_spark.lakehouse.backlogs.corrections.records import is_on_dead_letter_queue
from clwl_spark.lakehouse.backlogs.progress import unapplied_records
from clwl_spark.lakehouse.load.compare.distinctions import kept_cells, with_shared_values
from clwl_spark.lakehouse.load.compare.overlap import IDENTITY, has_message_id
from clwl_spark.lakehouse.load.compare.problems import Problems
from clwl_spark.lakehouse.load.linking.link import link_loads
from clwl_spark.lakehouse.load.loaded.contents import current_loads, ids_of_loads, prefix_hashes
from clwl_spark.lakehouse.load.loaded.numbering import PREFIXED
from clwl_spark.lakehouse.load.model import OF_UNITS
from clwl_spark.lakehouse.load.read.identity import identifying_bytes
from clwl_spark.lakehouse.load.records.parts import read_or_map
from clwl_spark.lakehouse.load.source_tables.delta_tables import (
    separate_delta_tables,
    version_hashes,
)
from clwl_spark.lakehouse.load.stored_rows import existing_tables, same_names
from clwl_spark.lakehouse.load.tabular.containers import Unpacker
from clwl_spark.lakehouse.load.tabular.file_table import replace_surrogates
from clwl_spark.lakehouse.load.write.backouts import apply_backouts
from clwl_spark.lakehouse.load.write.listed_backouts import restore_listed_puts
from clwl_spark.lakehouse.load.write.writing import WITH_LOAD_ID, write_loads
from clwl_spark.lakehouse.runs.journal import record_changed
from clwl_spark.lakehouse.runs.staleness import changing_messages, stale_causes
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.time_ranges import ALWAYS, END, TimeRanges
from clwl_spark.lakehouse.views.kept_columns import read_kept_types
from clwl_spark.mq.text.lists import other_than
from clwl_spark.rows import Row
from clwl_spark.snapshots.input_files import find_sources
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.spark.materialize import checkpoint, releasing
from clwl_spark.tables import (
    CLOSED_HANDLES,
    LOAD_REJECTS,
    LOADS,
    MESSAGES,
    OBSERVED_ROUTES,
    PENDING_PUTS,
    REPEATED_PUTS,
    RUNS,
    SIGHTINGS,
    UNIT_ENDS,
    loading,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import DAY, format_timestamp, from_epoch_micros

_UNLOADED: Final = (
    CLOSED_HANDLES,
    PENDING_PUTS,
    UNIT_ENDS,
    OBSERVED_ROUTES,
    MESSAGES,
    SIGHTINGS,
    REPEATED_PUTS,
)
_MAX_LISTED: Final = 5
_OLD: Final = {c.PUT_SEQ: "old_put_seq", loading.LOAD_ID: "old_load_id"}
_SAME_PUT_AND_LOAD: Final = same_names(IDENTITY) | {loading.LOAD_ID: _OLD[loading.LOAD_ID]}
"""Matches a stored row of a leaving load with the row that replaces it."""
_OWN_VALUES: Final = "own_values"


@dataclass(frozen=True, slots=True)
class UnloadSummary:
    """What an unload did, or would do.

    Attributes:
        loads: the file of each load, by load ID.
        removed: the number of messages that were removed.
        kept: the number that stay, because another load also supplied them.
        unchanged_tables: tables of counts and events that keep these loads' rows.
        needs_restate: routing has used the messages, so the outcomes are stale.
        written: false for a dry run.
    """

    loads: Mapping[str, str]
    removed: int
    kept: int
    unchanged_tables: Sequence[str]
    needs_restate: bool
    written: bool

    def to_json(self) -> dict[str, Any]:
        """Return the unload's summary as the JSON object that `clwl unload --json` prints."""
        return asdict(self)


@releasing()
def unload(lake: Lake, targets: Sequence[str], *, dry_run: bool = False) -> UnloadSummary:
    """Delete the messages and traced destinations loaded from these files, folders or load IDs.

    Puts that another load also supplied stay, and so do counts and events. The ID of a problem
    dismisses that problem, and removes no put.

    Raises:
        UsageError: a target matches no load, or cannot be separated from another load.
        LakeStateError: the load's rows have no load ID, so they cannot be identified.
    """
    current = current_loads(lake)
    problems = Problems.read(lake)
    chosen: list[Row] = []
    dismissed: list[Row] = []
    for target in targets:
        try:
            chosen += _find_loads(target, current)
        except UsageError:
            # A target that names no load may still name a problem.
            if not problems.dismissible(target):
                raise
            dismissed += problems.dismissible(target)

    summary = UnloadSummary({}, 0, 0, (), needs_restate=False, written=not dry_run)
    if chosen:
        summary = _unload_rows(lake, chosen, current, problems, dry_run=dry_run)
    if not dry_run:
        problems.delete(dismissed)
    # A doubt that a file repeats several loads has a row for each, with that load in REPEATS. They
    # are all dismissed together, but only the row that the user named is listed.
    listed = {
        problem[loading.PROBLEM_ID]: problem[loading.FILE]
        for problem in dismissed
        if problem[loading.PROBLEM_ID] in targets or not problem[loading.REPEATS]
    }
    return replace(summary, loads={**summary.loads, **listed})


def _unload_rows(
    lake: Lake, chosen: Sequence[Row], current: Sequence[Row], problems: Problems, *, dry_run: bool
) -> UnloadSummary:
    """Undo the `chosen` rows of the table `loads`. `current` has all rows that are not unloaded."""
    # Two targets can match the same load.
    leaving = list({(load[loading.CONTENT], load[c.TABLE]): load for load in chosen}.values())
    other_loads = [load for load in current if load not in leaving]
    load_ids = sorted(ids_of_loads(leaving))
    _check_removable(lake, leaving, has_problems=bool(problems.of_loads(load_ids)))
    removal = _plan_removal(lake, load_ids, _find_heirs(leaving, other_loads))
    # Results are stale if the loads have any message, and routing has ever run.
    needs_restate = removal.first_time is not None and lake.count(RUNS.name) > 0
    files = {load[loading.LOAD_ID]: load[loading.FILE] for load in leaving}

    if not dry_run:
        _apply_removal(lake, removal, files, problems)
        _mark_unloaded(lake, leaving, other_loads)
        # The puts of receiving channels, and commits and backouts, decide which puts of other loads
        # count as messages.
        affects_others = any(load[c.TABLE] in (SIGHTINGS.name, *OF_UNITS) for load in leaving)
        needs_restate |= affects_others and bool(stale_causes(lake))
        # The release of waiting messages may also have used the unloaded records.
        needs_restate = needs_restate or bool(unapplied_records(lake))

    written_tables = {load[c.TABLE] for load in leaving if load[loading.ROWS]}
    return UnloadSummary(
        loads=files,
        removed=removal.removed,
        kept=removal.kept,
        unchanged_tables=sorted(written_tables - set(WITH_LOAD_ID)),
        needs_restate=needs_restate,
        written=not dry_run,
    )


@dataclass(frozen=True, slots=True)
class _Removal:
    """What will become of the messages of some loads.

    Attributes:
        heirs: by leaving load, the later load of a growing file that takes all its rows.
        without_heir: the other leaving loads.
        staying: their messages that another load also supplied; None = there can be none.
        kept: the number of messages that stay or go to an heir.
        first_time: the put time of the loads' first message, in microseconds.
    """

    ids: Sequence[str]
    heirs: Mapping[str, str]
    without_heir: Sequence[str]
    staying: DataFrame | None
    staying_count: int
    kept: int
    removed: int
    first_time: int | None


def _plan_removal(lake: Lake, load_ids: Sequence[str], heirs: Mapping[str, str]) -> _Removal:
    """Count the loads' messages, and find those that another load keeps. Nothing is written."""
    messages = lake.read_or_empty(MESSAGES.name, loading.LOAD_ID, load_ids)
    totals = messages.agg(F.count(F.lit(1)), F.min(F.unix_micros(c.PUT_TIME)))
    ((count, first_time),) = totals.collect()

    without_heir = other_than(load_ids, *heirs)
    # An heir takes all messages of its load. Any other message stays only if another load supplied
    # it.
    messages_without_heir = lake.read_or_empty(MESSAGES.name, loading.LOAD_ID, without_heir)
    staying = None
    if count and without_heir:
        staying = _supplied_by_others(lake, messages_without_heir, without_heir)
    staying_count = 0 if staying is None else staying.count()
    inherited = messages.where(F.col(loading.LOAD_ID).isin(*heirs)).count() if heirs else 0
    kept = staying_count + inherited
    removed = count - kept
    return _Removal(
        load_ids, heirs, without_heir, staying, staying_count, kept, removed, first_time
    )


def _apply_removal(
    lake: Lake, removal: _Removal, files: Mapping[str, str], problems: Problems
) -> None:
    """Remove the loads' rows and problems. `files` has the file of each load ID."""
    lake.check_writable([*WITH_LOAD_ID, LOADS.name, LOAD_REJECTS.name], deletes=True)
    ending_problems = problems.of_loads(removal.ids)
    # A doubt about repeated puts must outlive the load if another load keeps those puts.
    if any(problem[loading.REPEATS] for problem in ending_problems):
        # Find the loads that take over some puts of each leaving one.
        pairs = list(removal.heirs.items())
        if removal.staying is not None:
            pairs += (
                removal.staying.select(_OLD[loading.LOAD_ID], loading.LOAD_ID).distinct().collect()
            )
        problems.pass_on(
            {load_id: [new for old, new in pairs if old == load_id] for load_id in removal.ids}
        )

    staying = removal.staying if removal.staying_count else None
    with _marking_stale(lake, removal, files):
        # If a leaving trace has backed out puts from a user's table, they become messages again.
        restore_listed_puts(lake, removal.without_heir)
        _remove_rows(lake, removal.ids, staying, removal.heirs)
    # Without the leaving commits and backouts, the units of work of other traces may end
    # differently.
    apply_backouts(lake)
    problems.delete(ending_problems)


def _marking_stale(
    lake: Lake, removal: _Removal, files: Mapping[str, str]
) -> AbstractContextManager[object]:
    """Return a context manager for deleting the loads' messages.

    It locks out routing, and marks the results from their first put time on as stale. It does
    nothing if the loads have no messages. `files` has the file of each load ID, for the recorded
    reason.
    """
    if removal.first_time is None:
        return nullcontext()
    names = sorted({file or load_id for load_id, file in files.items()})
    since = from_epoch_micros(removal.first_time)
    return changing_messages(lake, since, f"{first_names(names)} was unloaded")


def _find_loads(target: str, loads: Sequence[Row]) -> list[Row]:
    """Return the rows of the table `loads` for the file, folder or load ID to unload, or raise.

    A path that still exists is matched by its content, and not by its name.
    """
    by_id = [load for load in loads if load[loading.LOAD_ID] == target]
    if by_id:
        return by_id

    path = Path(target)
    spellings = (target, replace_surrogates(str(path)))
    by_name = [load for load in loads if load[loading.FILE] in spellings]
    if target and path.exists():
        by_content = list(_find_loads_by_content(path, loads))
        if not by_content:
            raise _no_single_load(f"the current content of {target} is not loaded", by_name)
        return by_content
    # Each load of a growing file continues the one before, so exactly one is not continued.
    continued = {load[loading.CONTINUES] for load in by_name}
    last_loads = ids_of_loads(by_name) - continued
    if len(last_loads) != 1:
        raise _no_single_load(f"'{target}' does not identify one load", by_name)
    return by_name


def _no_single_load(problem: str, of_same_name: Sequence[Row]) -> UsageError:
    choices = "The table loads lists them"
    if of_same_name:
        choices = f"Loads of that name: {_describe_loads(of_same_name)}"
    return UsageError(f"{problem}, so nothing was unloaded. Specify a load's ID. {choices}")


def _find_loads_by_content(path: Path, loads: Sequence[Row]) -> Iterator[Row]:
    """Yield the records of past loads of the files under a path, matched by content hash.

    Loads of a file's start, from before it grew, match too.
    """
    loaded_sizes = {load[loading.BYTES] for load in loads}
    for name, size, hashes in _file_hashes(path, loaded_sizes):
        matching = [
            load for load in loads if (load[loading.WHOLE] or load[loading.CONTENT]) in hashes
        ]
        # A loaded file can equal the start of this one, and still be another file. So a load
        # matches only if it has this file's name, or the name of a load of the whole content.
        names = {name, *(load[loading.FILE] for load in matching if load[loading.BYTES] == size)}
        base_names = {Path(full_name).name for full_name in names}
        yield from (load for load in matching if Path(load[loading.FILE]).name in base_names)


def _file_hashes(path: Path, sizes: set[int]) -> Iterator[tuple[str, int, set[str]]]:
    """Yield the name, size and possible load hashes of each file or Delta table under a path.

    A file may have been loaded when it was shorter. So its first bytes are hashed at each of the
    `sizes` that past loads had.
    """
    files, tables = separate_delta_tables(find_sources([path]).files, [path])
    # For a Delta table, the versions take the place of the sizes.
    for folder in tables:
        versions = version_hashes(folder)
        yield str(folder), len(versions), {*versions.values()}
    with tempfile.TemporaryDirectory(prefix="clwl-load-") as scratch:
        unpacker = Unpacker(Path(scratch), {})
        for file in files:
            for member in unpacker.files_in(replace_surrogates(str(file)), file):
                data, _ = identifying_bytes(read_or_map(member.path), encoding=None)
                yield member.name, len(data), set(prefix_hashes(data, sizes).values())


def _describe_loads(rows: Sequence[Row]) -> str:
    times = {
        (load[loading.LOAD_ID], load[loading.FILE]): load[c.LOADED_AT] or datetime.now(UTC)
        for load in rows
    }
    newest = sorted(times.items(), key=itemgetter(1), reverse=True)[:_MAX_LISTED]
    return ", ".join(
        f"{load_id} ({file}, {format_timestamp(time.replace(microsecond=0))})"
        for (load_id, file), time in newest
    )


def _check_removable(lake: Lake, rows: Sequence[Row], *, has_problems: bool) -> None:
    """Raise if loads cannot be undone: they have no puts, or their rows carry no load ID.

    `rows` are the leaving rows of `loads`. With `has_problems`, they can be undone even without
    puts, because that ends their problems.
    """
    # A file that gave no rows at all is recorded with the table "", and can be undone too.
    if not has_problems and not any(load[c.TABLE] in (*WITH_LOAD_ID, "") for load in rows):
        raise UsageError(
            f"load {_describe_loads(rows)} supplied only counts or events, which unload does not "
            "remove. Delete them from their tables by the column source"
        )
    # A load that gave its rows no load ID cannot be undone while a table that it wrote to has rows
    # without one.
    for table in WITH_LOAD_ID:
        old_loads = [
            load for load in rows if load[loading.TRANSACTION_ID] is None and load[c.TABLE] == table
        ]
        lacks_load_id = F.col(loading.LOAD_ID).isNull()
        if old_loads and not lake.read_or_empty(table).where(lacks_load_id).isEmpty():
            raise LakeStateError(
                f"load {_describe_loads(old_loads)} was made by an earlier release, which did not "
                f"record which rows of {table} it wrote, so nothing was unloaded. Delete those "
                "rows and the file's rows in the table loads yourself, then run "
                "`clwl restate --from TIME`"
            )


def _find_heirs(leaving: Sequence[Row], other_loads: Sequence[Row]) -> dict[str, str]:
    """Map each load ID being unloaded to a later load that must keep its rows.

    A file that grew and was loaded again relies on the earlier load for its first rows.

    Raises:
        UsageError: several loads need the rows, or one needs only some of them.
    """
    predecessors = _predecessors(leaving)
    dependants: dict[str, list[Row]] = {}
    for other in other_loads:
        *relied_on, _first_staying = _predecessor_chain(other, predecessors)
        for load_id in relied_on:
            dependants.setdefault(load_id, []).append(other)
    # A tied load cannot be separated from the leaving ones. Overlapping traces share one load ID.
    tied = [load for load in other_loads if load[loading.LOAD_ID] in predecessors]
    for loads in dependants.values():
        are_several = len(ids_of_loads(loads)) > 1
        # A load with --since or --until needs only some of the rows.
        has_time_bounds = any(load[loading.WHOLE] for load in loads)
        if are_several or has_time_bounds:
            tied += loads
    if tied:
        raise UsageError(
            f"load {_describe_loads(tied)} contains the same records and relies on this one for "
            "them, so nothing was unloaded. Unload them together, then load the files that you "
            "want to keep"
        )
    return {load_id: loads[0][loading.LOAD_ID] for load_id, loads in dependants.items()}


def _predecessors(loads: Sequence[Row]) -> dict[str, str | None]:
    """Map each load's ID to that of the earlier load of the same file, which it continues.

    Loads that did not record it are left out.
    """
    return {
        load[loading.LOAD_ID]: load[loading.CONTINUES]
        for load in loads
        if load[loading.TRANSACTION_ID]
    }


def _predecessor_chain(load: Row, leaving: Mapping[str, str | None]) -> list[Any]:
    """Return the IDs of the loads that `load` continues, back to the first one that stays.

    For example, a file was loaded as A, B and C while it grew, and only B is leaving. The result
    for C is then [B, A]. The last element is None if no earlier load stays.

    `leaving` maps the ID of each leaving load to that of the load which it continues.
    """
    chain = [load[loading.CONTINUES]]
    # The limit on the length guards against a cycle.
    while chain[-1] in leaving and len(chain) <= len(leaving):
        chain.append(leaving[chain[-1]])
    return chain


def _supplied_by_others(
    lake: Lake, leaving: DataFrame, load_ids: Sequence[str]
) -> DataFrame | None:
    """Find the `leaving` messages that must stay, because another load supplied them too.

    Return the rows that replace them, which have that load's values. `load_ids` are the leaving
    loads. The result is None if the table `repeated_puts` does not exist.
    """
    if not lake.exists(REPEATED_PUTS.name):
        return None
    is_of_other_load = ~F.coalesce(F.col(loading.LOAD_ID).isin(*load_ids), F.lit(False))
    # A rewritten file also repeats puts without an ID, and a join would not match their nulls.
    any_id = {"any_id": F.coalesce(c.MESSAGE_ID, F.lit(b""))}
    put_key = [*other_than(IDENTITY, c.MESSAGE_ID), *any_id]
    leaving = leaving.withColumns(any_id)
    # Find the other loads' rows for the same puts: those that they skipped, and their own messages.
    repeats, remaining = (
        lake.read(table.name)
        .where(is_of_other_load)
        .withColumns(any_id)
        .join(leaving.select(*put_key), put_key, "left_semi")
        for table in (REPEATED_PUTS, MESSAGES)
    )
    # Without a message ID, the user's own columns (--keep-columns) also tell two puts apart.
    kept_values = kept_cells(read_kept_types(lake))
    if kept_values:
        leaving, repeats, remaining = _with_own_values(
            [leaving, repeats, remaining], put_key, kept_values
        )
        put_key = [*put_key, _OWN_VALUES]
    missing = _missing_copies(lake, repeats, remaining, put_key)
    return checkpoint(_as_replacements(missing, leaving, put_key))


def _missing_copies(
    lake: Lake, repeats: DataFrame, remaining: DataFrame, put_key: list[str]
) -> DataFrame:
    """Choose the `repeats` that must become messages when the leaving loads are gone.

    If another load has a put three times, and one such message is `remaining`, two repeats are
    chosen. The column `copy` numbers them from 1 for each put.
    """
    load_times = lake.read(LOADS.name).groupBy(loading.LOAD_ID)
    loads = load_times.agg(F.min(c.LOADED_AT).alias(c.LOADED_AT))
    # The load with the most copies supplies them, and among equals the oldest.
    order = Window.partitionBy(*put_key).orderBy(
        F.desc(loading.COPIES), c.LOADED_AT, loading.LOAD_ID, c.PUT_SEQ
    )
    return (
        repeats.join(loads, loading.LOAD_ID)
        .withColumn("copy", F.row_number().over(order))
        .join(remaining.groupBy(*put_key).count(), put_key, "left")
        .where(F.col("copy") <= F.col(loading.COPIES) - F.coalesce("count", F.lit(0)))
    )


def _as_replacements(missing: DataFrame, leaving: DataFrame, put_key: list[str]) -> DataFrame:
    """Pair each missing copy with the leaving message that it will overwrite.

    The result has the copy's values, and that message's put_seq and load ID in the _OLD columns.
    """
    copy = F.row_number().over(Window.partitionBy(*put_key).orderBy(c.PUT_SEQ)).alias("copy")
    old_key = [F.col(name).alias(old_name) for name, old_name in _OLD.items()]
    slots = leaving.select(*put_key, copy, *old_key)

    old_put_seq = F.col(_OLD[c.PUT_SEQ])
    # The copy keeps its own put_seq. It takes the old message's if it has none, or if that one has
    # the prefix which clwl adds to numbers that restart.
    put_seq = F.coalesce(F.when(old_put_seq < PREFIXED, F.col(c.PUT_SEQ)), old_put_seq)
    replacements = missing.join(slots, [*put_key, "copy"]).withColumn(c.PUT_SEQ, put_seq)
    # The recorded route includes other loads' sightings, so it stays.
    return replacements.select(*other_than(MESSAGES.names, c.RECORDED_ROUTE), *_OLD.values())


def _with_own_values(
    parts: Sequence[DataFrame], put_key: Sequence[str], kept: Sequence[Column]
) -> list[DataFrame]:
    """Add to each DataFrame the column _OWN_VALUES: the user's own columns, joined as text.

    Two puts without a message ID are different puts if these values differ, so one must not replace
    the other. A column is used only if every DataFrame with that `put_key` has a value in it. The
    text is the same for all puts that have an ID.
    """
    marked = [part.withColumn("part", F.lit(index)) for index, part in enumerate(parts)]
    rows = reduce(lambda rows, more: rows.unionByName(more, allowMissingColumns=True), marked)
    cells = [F.when(~F.coalesce(has_message_id(), F.lit(False)), cell) for cell in kept]
    rows = checkpoint(with_shared_values(rows, _OWN_VALUES, cells, place=put_key, source="part"))
    return [
        rows.where(F.col("part") == index).select(*part.columns, _OWN_VALUES)
        for index, part in enumerate(parts)
    ]


def _remove_rows(
    lake: Lake, load_ids: Sequence[str], staying: DataFrame | None, heirs: Mapping[str, str]
) -> None:
    """Delete the stored messages and observed destinations that have these load IDs.

    Those that another loaded file also supplied are first reassigned to it.
    """
    tables = existing_tables(lake, _UNLOADED)
    # Another program may have created `messages` without its optional columns.
    lake.create([*tables, LOADS])
    # This reads the loads' failed puts, so it must come before they are reassigned or deleted.
    _announce_failures(lake, load_ids)
    if staying is not None:
        _reassign(lake, staying, ALWAYS)
    if heirs:
        old_load_id = _OLD[loading.LOAD_ID]
        schema = f"{old_load_id} string, {loading.LOAD_ID} string"
        new_ids = frame_from_rows(lake.spark, heirs.items(), schema)
        for table in tables:
            lake.update(table.name, new_ids, {loading.LOAD_ID: old_load_id})
    if SIGHTINGS in tables and REPEATED_PUTS in tables:
        _pass_on_sightings(lake, load_ids)
    if OBSERVED_ROUTES in tables and REPEATED_PUTS in tables:
        _pass_on_failures(lake, load_ids)
    # Link the remaining puts of receiving channels as if the leaving loads were gone.
    link_loads(lake, load_ids, are_leaving=True)
    for table in tables:
        lake.delete(table.name, loading.LOAD_ID, *load_ids)


def hand_over(lake: Lake, leaving: DataFrame, ids: Sequence[str], times: TimeRanges) -> None:
    """Reassign the `leaving` messages that another load has supplied too to that load.

    They then survive when the caller deletes the rows of the loads `ids`. Only the put times within
    `times` are read and changed.
    """
    staying = _supplied_by_others(lake.during(times.hull), leaving, ids)
    if staying is not None:
        _reassign(lake, staying, times)


def _reassign(lake: Lake, staying: DataFrame, times: TimeRanges) -> None:
    """Overwrite the leaving messages with their replacements, and move their routes along."""
    routes = staying.select(*IDENTITY, *_OLD, *_OLD.values())
    lake.update(OBSERVED_ROUTES.name, routes, _SAME_PUT_AND_LOAD, times)
    lake.update(MESSAGES.name, staying, _SAME_PUT_AND_LOAD | _OLD, times)


def _announce_failures(lake: Lake, load_ids: Sequence[str]) -> None:
    """Make the next daily job reassess the days from these loads' first failed put on.

    Its verdict may rest on failed or dead-lettered puts that are about to be unloaded. Nothing is
    recorded if the loads have no such put.
    """
    routes = lake.read_or_empty(OBSERVED_ROUTES.name, loading.LOAD_ID, load_ids)
    failures = routes.where((F.col(c.REASON) != 0) | is_on_dead_letter_queue(lake))
    ((first_failure,),) = failures.agg(F.min(F.unix_micros(c.PUT_TIME))).collect()
    if first_failure is not None:
        record_changed(lake, TimeRanges.of([(first_failure, END)]).rounded(DAY))


def _pass_on_failures(lake: Lake, load_ids: Sequence[str]) -> None:
    """Give the leaving loads' failed calls to another load that also recorded them.

    These are the rows of `observed_routes` for failed MQOPENs, and for channels' failed puts.
    """
    old_load_id = _OLD[loading.LOAD_ID]
    # A failed call can lack a message ID, and a join would not match the nulls.
    call_hash = F.xxhash64(c.QMGR, F.unix_micros(c.PUT_TIME), c.OBJECT_NAME, c.MESSAGE_ID).alias(
        "call"
    )
    repeats = lake.read(REPEATED_PUTS.name).where(~F.col(loading.LOAD_ID).isin(*load_ids))
    new_owners = repeats.groupBy(call_hash).agg(F.min(loading.LOAD_ID).alias(loading.LOAD_ID))
    failures = lake.read(OBSERVED_ROUTES.name, loading.LOAD_ID, load_ids).where(
        F.col(c.REASON) != 0
    )
    leaving = failures.select(call_hash, *IDENTITY, F.col(loading.LOAD_ID).alias(old_load_id))
    staying = checkpoint(leaving.join(new_owners, "call"))
    if not staying.isEmpty():
        lake.update(OBSERVED_ROUTES.name, staying, _SAME_PUT_AND_LOAD)


def _pass_on_sightings(lake: Lake, load_ids: Sequence[str]) -> None:
    """Keep the leaving loads' puts of receiving channels that another load has recorded too.

    Their rows in `sightings` and `observed_routes` get that load's ID, so the unload does not
    delete them.
    """
    old_load_id = _OLD[loading.LOAD_ID]
    repeats = lake.read(REPEATED_PUTS.name).dropna(subset=[c.INBOUND_CHANNEL])
    others = repeats.where(~F.col(loading.LOAD_ID).isin(*load_ids))
    new_owners = others.groupBy(*IDENTITY).agg(F.min(loading.LOAD_ID).alias(loading.LOAD_ID))
    sightings = lake.read(SIGHTINGS.name, loading.LOAD_ID, load_ids)
    leaving = sightings.select(*IDENTITY, F.col(loading.LOAD_ID).alias(old_load_id))
    staying = checkpoint(leaving.join(new_owners, list(IDENTITY)))

    lake.update(OBSERVED_ROUTES.name, staying, _SAME_PUT_AND_LOAD)
    lake.update(SIGHTINGS.name, staying, _SAME_PUT_AND_LOAD)


def _mark_unloaded(lake: Lake, leaving: Sequence[Row], other_loads: Sequence[Row]) -> None:
    """Mark files as unloaded in the table `loads`, so that they can be loaded again.

    Their stored records of rejected lines are deleted.
    """
    # Rejects are stored by file name, so they stay if a remaining load has the same name.
    files = {load[loading.FILE] for load in leaving} - {load[loading.FILE] for load in other_loads}
    lake.delete(LOAD_REJECTS.name, loading.FILE, *files)

    changed = [{**load, loading.UNLOADED_AT: datetime.now(UTC)} for load in leaving]
    # An heir now continues the last load that stays.
    predecessors = _predecessors(leaving)
    for load in other_loads:
        if load[loading.CONTINUES] in predecessors:
            *_, last_staying = _predecessor_chain(load, predecessors)
            changed.append({**load, loading.CONTINUES: last_staying})
    write_loads(lake, changed)
