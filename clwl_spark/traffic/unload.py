"""Undo loads: find them by file or ID, and remove their messages and observed routes.

`loads` is updated last and every step can be repeated, so a killed unload is simply run again.
"""

import tempfile
from collections.abc import Iterator, Mapping, Sequence
from contextlib import nullcontext
from dataclasses import asdict, dataclass, replace
from datetime import UTC, datetime
from functools import reduce
from pathlib import Path
from typing import Any, Final

import pyarrow as pa
from pyspark.sql import Column, DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.errors import LakeStateError, UsageError, first_names
from clwl_spark.pipeline.backlogs.corrections.records import is_on_dead_letter_queue
from clwl_spark.pipeline.backlogs.release import unapplied_records
from clwl_spark.pipeline.ledger.journal import record_changed
from clwl_spark.pipeline.ledger.staleness import changing_messages, stale_causes
from clwl_spark.pipeline.views.kept_columns import read_kept_types
from clwl_spark.rows import Row
from clwl_spark.snapshots.input_files import find_sources
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.spark.materialize import checkpoint, releasing
from clwl_spark.store.lake import Lake
from clwl_spark.store.time_ranges import ALWAYS, END, TimeRanges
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
)
from clwl_spark.tables import columns as c
from clwl_spark.tables import loading as t
from clwl_spark.tables.timestamps import DAY, format_timestamp, from_epoch_micros
from clwl_spark.traffic.backouts import apply_backouts
from clwl_spark.traffic.delta_tables import separate_delta_tables, version_hashes
from clwl_spark.traffic.distinctions import kept_cells, with_shared_values
from clwl_spark.traffic.identity import identifying_bytes
from clwl_spark.traffic.ledger import current_loads, prefix_hashes
from clwl_spark.traffic.linking.link import link_loads
from clwl_spark.traffic.listed_backouts import restore_listed_puts
from clwl_spark.traffic.model import OF_UNITS
from clwl_spark.traffic.numbering import PREFIXED
from clwl_spark.traffic.overlap import IDENTITY, has_message_id
from clwl_spark.traffic.problems import Problems
from clwl_spark.traffic.records.parts import read_or_map
from clwl_spark.traffic.tabular.containers import Unpacker
from clwl_spark.traffic.tabular.file_table import replace_surrogates
from clwl_spark.traffic.writing import WITH_LOAD_ID

_MAX_LISTED: Final = 5
_OWN_VALUES: Final = "own_values"
_OLD: Final = {c.PUT_SEQ: "old_put_seq", t.LOAD_ID: "old_load_id"}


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
        LakeStateError: an earlier release made the load, so its rows cannot be identified.
    """
    current = current_loads(lake)
    problems = Problems.read(lake)
    chosen: list[Row] = []
    dismissed: list[Row] = []
    for target in targets:
        try:
            chosen += _find_loads(target, current)
        except UsageError:
            if not problems.dismissible(target):
                raise
            dismissed += problems.dismissible(target)

    summary = UnloadSummary({}, 0, 0, (), needs_restate=False, written=not dry_run)
    if chosen:
        summary = _unload_rows(lake, chosen, current, problems, dry_run=dry_run)
    if not dry_run:
        problems.delete(dismissed)
    named = [row for row in dismissed if row[t.PROBLEM_ID] in targets or not row[t.REPEATS]]
    forgotten = {problem[t.PROBLEM_ID]: problem[t.FILE] for problem in named}
    return replace(summary, loads={**summary.loads, **forgotten})


def _unload_rows(
    lake: Lake, chosen: Sequence[Row], current: Sequence[Row], problems: Problems, *, dry_run: bool
) -> UnloadSummary:
    """Undo the `chosen` ones of the `current` rows of `loads`."""
    rows = [*{(x[t.CONTENT], x[c.TABLE]): x for x in chosen}.values()]
    others = [x for x in current if x not in rows]
    ids = sorted({row[t.LOAD_ID] for row in rows})
    _check_removable(lake, rows, has_problems=bool(problems.of_loads(ids)))
    heirs = _find_heirs(rows, others)
    leaving = lake.read_or_empty(MESSAGES.name, t.LOAD_ID, ids)
    count, first = leaving.agg(F.count(F.lit(1)), F.min(F.unix_micros(c.PUT_TIME))).collect()[0]
    without_heir = [x for x in ids if x not in heirs]
    orphans = lake.read_or_empty(MESSAGES.name, t.LOAD_ID, without_heir) if heirs else leaving
    staying = _supplied_by_others(lake, orphans, without_heir) if count and without_heir else None
    replaced = 0 if staying is None else staying.count()
    kept = replaced + (leaving.where(F.col(t.LOAD_ID).isin(*heirs)).count() if heirs else 0)
    needs_restate = first is not None and lake.count(RUNS.name) > 0
    loads = {x[t.LOAD_ID]: x[t.FILE] for x in rows}
    if not dry_run:
        lake.check_writable([*WITH_LOAD_ID, LOADS.name, LOAD_REJECTS.name], deletes=True)
        if any(problem[t.REPEATS] for problem in problems.of_loads(ids)):
            problems.pass_on(_successors(ids, heirs, staying))
        reason = f"{first_names(sorted({y or x for x, y in loads.items()}))} was unloaded"
        with (
            nullcontext()
            if first is None
            else changing_messages(lake, from_epoch_micros(first), reason)
        ):
            restore_listed_puts(lake, without_heir)
            _remove_rows(lake, ids, staying if replaced else None, heirs)
        apply_backouts(lake)
        problems.delete(problems.of_loads(ids))
        _mark_unloaded(lake, rows, others)
        if any(row[c.TABLE] in (SIGHTINGS.name, *OF_UNITS) for row in rows):
            needs_restate |= bool(stale_causes(lake))
        needs_restate = needs_restate or bool(unapplied_records(lake))
    unchanged = sorted({x[c.TABLE] for x in rows if x[t.ROWS]} - {*WITH_LOAD_ID})
    return UnloadSummary(loads, count - kept, kept, unchanged, needs_restate, not dry_run)


def _successors(
    ids: Sequence[str], heirs: Mapping[str, str], staying: DataFrame | None
) -> dict[str, list[str]]:
    """Return, for each leaving load, the loads that take over some of its puts."""
    pairs = list(heirs.items())
    if staying is not None:
        pairs += staying.select(_OLD[t.LOAD_ID], t.LOAD_ID).distinct().collect()
    return {load_id: [new for old, new in pairs if old == load_id] for load_id in ids}


def _find_loads(target: str, loads: Sequence[Row]) -> list[Row]:
    """Return the rows of the table `loads` for the file, folder or load ID to unload, or raise.

    A path that still exists is matched by its content, and not by its name.
    """
    if by_id := [x for x in loads if x[t.LOAD_ID] == target]:
        return by_id
    path = Path(target)
    by_name = [x for x in loads if x[t.FILE] in (target, replace_surrogates(str(path)))]
    if target and path.exists():
        if rows := [*_find_loads_by_content(path, loads)]:
            return rows
        problem = f"the current content of {target} is not loaded"
    else:
        if len({x[t.LOAD_ID] for x in by_name} - {x[t.CONTINUES] for x in by_name}) == 1:
            return by_name
        problem = f"'{target}' does not identify one load"
    choices = (
        f"Loads of that name: {_describe_loads(by_name)}"
        if by_name
        else "The table loads lists them"
    )
    raise UsageError(f"{problem}, so nothing was unloaded. Specify a load's ID. {choices}")


def _find_loads_by_content(path: Path, loads: Sequence[Row]) -> Iterator[Row]:
    """Yield the records of past loads of the files under a path, matched by content hash.

    Loads of a file's start, from before it grew, match too.
    """
    for name, size, hashes in _file_hashes(path, {x[t.BYTES] for x in loads}):
        starts = [x for x in loads if (x[t.WHOLE] or x[t.CONTENT]) in hashes]
        # A shorter file with another name is another load, although this one starts like it.
        names = {name, *(x[t.FILE] for x in starts if x[t.BYTES] == size)}
        yield from (x for x in starts if Path(x[t.FILE]).name in {Path(y).name for y in names})


def _file_hashes(path: Path, sizes: set[int]) -> Iterator[tuple[str, int, set[str]]]:
    """Yield each file's name and size, and the hashes of its first bytes at the given sizes."""
    files, tables = separate_delta_tables(find_sources([path]).files)
    for folder in tables:
        versions = version_hashes(folder)
        yield str(folder), len(versions), {*versions.values()}
    with tempfile.TemporaryDirectory(prefix="clwl-load-") as scratch:
        unpacking = Unpacker(Path(scratch), {})
        for file in (y for x in files for y in unpacking.files_in(replace_surrogates(str(x)), x)):
            data = identifying_bytes(read_or_map(file.path))[0]
            yield file.name, len(data), {*prefix_hashes(data, sizes).values()}


def _describe_loads(rows: Sequence[Row]) -> str:
    """Describe the newest few loads by ID, file and time, for an error message."""
    times = {(x[t.LOAD_ID], x[t.FILE]): x[c.LOADED_AT] or datetime.now(UTC) for x in rows}
    newest = sorted(times.items(), key=lambda x: x[1], reverse=True)[:_MAX_LISTED]
    return ", ".join(
        f"{load_id} ({file}, {format_timestamp(at.replace(microsecond=0))})"
        for (load_id, file), at in newest
    )


def _check_removable(lake: Lake, rows: Sequence[Row], *, has_problems: bool) -> None:
    """Raise if loads cannot be undone: they have no puts, or their rows carry no load ID."""
    if not has_problems and not any(x[c.TABLE] in (*WITH_LOAD_ID, "") for x in rows):
        raise UsageError(
            f"load {_describe_loads(rows)} supplied only counts or events, which unload does not "
            "remove. Delete them from their tables by the column source"
        )
    for table in WITH_LOAD_ID:
        old = [x for x in rows if x[t.TRANSACTION_ID] is None and x[c.TABLE] == table]
        if old and not lake.read_or_empty(table).where(F.col(t.LOAD_ID).isNull()).isEmpty():
            raise LakeStateError(
                f"load {_describe_loads(old)} was made by an earlier release, which did not "
                f"record which rows of {table} it wrote, so nothing was unloaded. Delete those "
                "rows and the file's rows in the table loads yourself, then run "
                "`clwl restate --from TIME`"
            )


def _find_heirs(rows: Sequence[Row], others: Sequence[Row]) -> dict[str, str]:
    """Map each load ID being unloaded to a later load that must keep its rows.

    A file that grew and was loaded again relies on the earlier load for its first rows.

    Raises:
        UsageError: several loads need the rows, or one needs only some of them.
    """
    before = {x[t.LOAD_ID]: x[t.CONTINUES] for x in rows if x[t.TRANSACTION_ID]}
    needing: dict[str, list[Row]] = {}
    for other in others:
        for load_id in _predecessor_chain(other, before)[:-1]:
            needing.setdefault(load_id, []).append(other)
    tied = [x for x in others if x[t.LOAD_ID] in before]
    for loads in needing.values():
        if len({x[t.LOAD_ID] for x in loads}) > 1 or any(x[t.WHOLE] for x in loads):
            tied += loads
    if tied:
        raise UsageError(
            f"load {_describe_loads(tied)} contains the same records and relies on this one for "
            "them, so nothing was unloaded. Unload them together, then load the files that you "
            "want to keep"
        )
    return {load_id: loads[0][t.LOAD_ID] for load_id, loads in needing.items()}


def _predecessor_chain(load: Row, leaving: Mapping[str, str | None]) -> list[Any]:
    """Return the IDs of a growing file's earlier loads that are being undone, newest first.

    The last item is the load before those, which stays, or None.
    """
    chain = [load[t.CONTINUES]]
    while chain[-1] in leaving and len(chain) <= len(leaving):
        chain.append(leaving[chain[-1]])
    return chain


def _supplied_by_others(lake: Lake, leaving: DataFrame, ids: Sequence[str]) -> DataFrame | None:
    """Return the messages that must survive an unload, because another loaded file has them too.

    They carry that file's values. The result is None if the table `repeated_puts` does not exist.
    """
    if not lake.exists(REPEATED_PUTS.name):
        return None
    is_other = ~F.coalesce(F.col(t.LOAD_ID).isin(*ids), F.lit(False))
    # A rewritten file also repeats puts without an ID, and a join would not match their nulls.
    any_id = {"any_id": F.coalesce(c.MESSAGE_ID, F.lit(b""))}
    same = [*(name for name in IDENTITY if name != c.MESSAGE_ID), *any_id]
    leaving = leaving.withColumns(any_id)
    repeats, remaining = (
        lake.read(table.name)
        .where(is_other)
        .withColumns(any_id)
        .join(leaving.select(*same), same, "left_semi")
        for table in (REPEATED_PUTS, MESSAGES)
    )
    kept = kept_cells(read_kept_types(lake))
    if kept:
        leaving, repeats, remaining = _with_own_values([leaving, repeats, remaining], same, kept)
        same = [*same, _OWN_VALUES]
    loads = lake.read(LOADS.name).groupBy(t.LOAD_ID).agg(F.min(c.LOADED_AT).alias(c.LOADED_AT))
    put = Window.partitionBy(*same)
    order = put.orderBy(F.desc(t.COPIES), c.LOADED_AT, t.LOAD_ID, c.PUT_SEQ)
    missing = (
        repeats.join(loads, t.LOAD_ID)
        .withColumn("copy", F.row_number().over(order))
        .join(remaining.groupBy(*same).count(), same, "left")
        .where(F.col("copy") <= F.col(t.COPIES) - F.coalesce("count", F.lit(0)))
    )
    # A put that had no usable number of its own takes the place of the one that it replaces.
    copy = F.row_number().over(put.orderBy(c.PUT_SEQ)).alias("copy")
    slots = leaving.select(*same, copy, *(F.col(x).alias(y) for x, y in _OLD.items()))
    old_put_seq = F.col(_OLD[c.PUT_SEQ])
    put_seq = F.coalesce(F.when(old_put_seq < PREFIXED, F.col(c.PUT_SEQ)), old_put_seq)
    replacements = missing.join(slots, [*same, "copy"]).withColumn(c.PUT_SEQ, put_seq)
    # The recorded route includes other loads' sightings, so it stays.
    return checkpoint(
        replacements.select(*(x for x in MESSAGES.names if x != c.RECORDED_ROUTE), *_OLD.values())
    )


def _with_own_values(
    parts: Sequence[DataFrame], same: Sequence[str], kept: Sequence[Column]
) -> list[DataFrame]:
    """Add the kept values that tell puts without an ID apart: none may stand in for another."""
    marked = [part.withColumn("part", F.lit(at)) for at, part in enumerate(parts)]
    rows = reduce(lambda rows, more: rows.unionByName(more, allowMissingColumns=True), marked)
    cells = [F.when(~F.coalesce(has_message_id(), F.lit(False)), cell) for cell in kept]
    rows = checkpoint(with_shared_values(rows, _OWN_VALUES, cells, place=same, source="part"))
    return [
        rows.where(F.col("part") == at).select(*part.columns, _OWN_VALUES)
        for at, part in enumerate(parts)
    ]


def _remove_rows(
    lake: Lake, ids: Sequence[str], staying: DataFrame | None, heirs: Mapping[str, str]
) -> None:
    """Delete the stored messages and observed destinations that have these load IDs.

    Those that another loaded file also supplied are first reassigned to it.
    """
    loaded = (PENDING_PUTS, UNIT_ENDS, OBSERVED_ROUTES, MESSAGES, SIGHTINGS, REPEATED_PUTS)
    tables = [table for table in (CLOSED_HANDLES, *loaded) if lake.exists(table.name)]
    lake.create([*tables, LOADS])
    _announce_failures(lake, ids)
    if staying is not None:
        _reassign(lake, staying, ALWAYS)
    old = _OLD[t.LOAD_ID]
    inherited = frame_from_rows(lake.spark, heirs.items(), f"{old} string, {t.LOAD_ID} string")
    for table in tables:
        if heirs:
            lake.update(table.name, inherited, {t.LOAD_ID: old})
    if SIGHTINGS in tables and REPEATED_PUTS in tables:
        _pass_on_sightings(lake, ids)
    if OBSERVED_ROUTES in tables and REPEATED_PUTS in tables:
        _pass_on_failures(lake, ids)
    link_loads(lake, ids, are_leaving=True)
    for table in tables:
        lake.delete(table.name, t.LOAD_ID, *ids)


def hand_over(lake: Lake, leaving: DataFrame, ids: Sequence[str], times: TimeRanges) -> None:
    """Reassign some messages of some loads to the other loads that have supplied them too."""
    staying = _supplied_by_others(lake.during(times.hull), leaving, ids)
    if staying is not None:
        _reassign(lake, staying, times)


def _reassign(lake: Lake, staying: DataFrame, times: TimeRanges) -> None:
    same = {name: name for name in IDENTITY}
    if lake.exists(OBSERVED_ROUTES.name):
        routes = staying.select(*same, *_OLD, *_OLD.values())
        lake.update(OBSERVED_ROUTES.name, routes, same | {t.LOAD_ID: _OLD[t.LOAD_ID]}, times)
    lake.update(MESSAGES.name, staying, same | _OLD, times)


def _announce_failures(lake: Lake, ids: Sequence[str]) -> None:
    """Make the next job look at the time of some loads' failures again, to end their doubts."""
    routes = lake.read_or_empty(OBSERVED_ROUTES.name, t.LOAD_ID, ids)
    failures = routes.where((F.col(c.REASON) != 0) | is_on_dead_letter_queue(lake))
    ((first,),) = failures.agg(F.min(F.unix_micros(c.PUT_TIME))).collect()
    if first is not None:
        record_changed(lake, TimeRanges.of([(first, END)]).rounded(DAY))


def _pass_on_failures(lake: Lake, ids: Sequence[str]) -> None:
    """Reassign the failed opens and channels' failed puts that another load also recorded."""
    old = _OLD[t.LOAD_ID]
    # A failed call can lack a message ID, and a join would not match the nulls.
    key = F.xxhash64(c.QMGR, F.unix_micros(c.PUT_TIME), c.OBJECT_NAME, c.MESSAGE_ID).alias("call")
    repeats = lake.read(REPEATED_PUTS.name).where(~F.col(t.LOAD_ID).isin(*ids))
    others = repeats.groupBy(key).agg(F.min(t.LOAD_ID).alias(t.LOAD_ID))
    failures = lake.read(OBSERVED_ROUTES.name, t.LOAD_ID, ids).where(F.col(c.REASON) != 0)
    leaving = failures.select(key, *IDENTITY, F.col(t.LOAD_ID).alias(old))
    staying = checkpoint(leaving.join(others, "call"))
    if not staying.isEmpty():
        same = {name: name for name in IDENTITY}
        lake.update(OBSERVED_ROUTES.name, staying, same | {t.LOAD_ID: old})


def _pass_on_sightings(lake: Lake, ids: Sequence[str]) -> None:
    """Reassign the channels' puts of some loads to another load that also recorded them."""
    old, same = _OLD[t.LOAD_ID], [*IDENTITY]
    repeats = lake.read(REPEATED_PUTS.name).dropna(subset=[c.INBOUND_CHANNEL])
    others = repeats.where(~F.col(t.LOAD_ID).isin(*ids)).groupBy(*same)
    leaving = lake.read(SIGHTINGS.name, t.LOAD_ID, ids).select(*same, F.col(t.LOAD_ID).alias(old))
    staying = checkpoint(leaving.join(others.agg(F.min(t.LOAD_ID).alias(t.LOAD_ID)), same))
    for table in filter(lake.exists, (OBSERVED_ROUTES.name, SIGHTINGS.name)):
        lake.update(table, staying, {x: x for x in same} | {t.LOAD_ID: old})


def _mark_unloaded(lake: Lake, rows: Sequence[Row], others: Sequence[Row]) -> None:
    """Mark files as unloaded in the table `loads`, so that they can be loaded again.

    Their stored records of rejected lines are deleted.
    """
    files = {x[t.FILE] for x in rows} - {x[t.FILE] for x in others}
    if files and lake.exists(LOAD_REJECTS.name):
        lake.delete(LOAD_REJECTS.name, t.FILE, *files)
    marked = [{**x, t.UNLOADED_AT: datetime.now(UTC)} for x in rows]
    before = {x[t.LOAD_ID]: x[t.CONTINUES] for x in rows if x[t.TRANSACTION_ID]}
    heirs = (x for x in others if x[t.CONTINUES] in before)
    marked += [{**x, t.CONTINUES: _predecessor_chain(x, before)[-1]} for x in heirs]
    lake.merge(LOADS.name, pa.Table.from_pylist(marked, lake.arrow_schema(LOADS.name)))
