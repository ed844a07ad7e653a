"""Convert the table `hops` to paths and columns of `outcomes`, and put the view in its place.

An outcome is converted once it has a copy_number. Each commit converts one period, so a killed
migration continues with the others. The old table does not change until all are converted.
"""

from collections.abc import Sequence
from dataclasses import replace
from operator import itemgetter
from pathlib import Path
from typing import Final

import pyarrow.compute as pc
from deltalake import DeltaTable, write_deltalake
from pyspark.errors import PySparkException, UnsupportedOperationException
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import EngineError, LakeStateError
from clwl_spark.lakehouse.counts.sums import bucket_start, put_key
from clwl_spark.lakehouse.migrations.hop_table.paths import convert
from clwl_spark.lakehouse.migrations.hop_table.progress import keeping_waits, record_missing_hops
from clwl_spark.lakehouse.migrations.replaced import record_replaced
from clwl_spark.lakehouse.migrations.upgrade import Upgrade, require_row_count
from clwl_spark.lakehouse.runs.horizon import first_put_time
from clwl_spark.lakehouse.store.creation import LOG
from clwl_spark.lakehouse.store.groups import group_by_rows
from clwl_spark.lakehouse.store.hop_join import hops_of
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.local_writes import CommitOptions, commit, needs_spark_writer
from clwl_spark.lakehouse.store.marks import current_versions, read_mark, write_mark
from clwl_spark.lakehouse.store.ownership import require_creatable
from clwl_spark.lakehouse.store.protocol import open_table, open_to_write
from clwl_spark.lakehouse.store.spark_tables import BUILT_IN_CATALOG, load_table, replace_frame
from clwl_spark.lakehouse.store.time_ranges import TimeRanges
from clwl_spark.lakehouse.views.stored import create_hops_view, is_view
from clwl_spark.mq.text.lists import other_than
from clwl_spark.rows import without_keys
from clwl_spark.spark.embedded import queries_released
from clwl_spark.spark.files import hadoop_path
from clwl_spark.spark.filesystem.files import move_files
from clwl_spark.spark.filesystem.locations import is_uri, join_path
from clwl_spark.spark.frames import frame_from_arrow, frame_from_rows
from clwl_spark.spark.java_errors import Py4JJavaError
from clwl_spark.spark.materialize import checkpoint, releasing, rows_in_files
from clwl_spark.tables import HOPS, MESSAGES, OUTCOMES, PATHS, ROUTE_PLANS, RUNS, Column
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import HELD_MARKS
from clwl_spark.tables.counts import ARRIVAL
from clwl_spark.tables.ledger import OWN_PREFIX
from clwl_spark.tables.routing import FIRST_HOPS
from clwl_spark.tables.runs import HOP_LIMIT
from clwl_spark.tables.timestamps import FIRST, LAST, MINUTE, format_micros

_REPLACED_HOPS: Final = f"{OWN_PREFIX}old_hops"
_REPLACED_LOG: Final = "_replaced_log"
_GRAIN: Final = 10 * MINUTE
_EMBEDDED_ROWS: Final = 300_000
"""The outcomes of one commit. The embedded engine's joins do not spill to disk."""
_SPARK_ROWS: Final = 5_000_000


def prepare(upgrade: Upgrade) -> None:
    """Let the routing write paths, and the waits follow `outcomes`. This precedes `add_columns`."""
    lake = upgrade.lake
    require_creatable(lake, [PATHS])
    # An earlier `paths` was derived from the hops, and its rows would lack the new columns.
    gap = lake.behind(PATHS)
    if gap and ARRIVAL in gap.columns:
        lake.delete_period(PATHS.name, None)

    mark = read_mark(lake, HELD_MARKS)
    if HOPS.name in mark.versions:
        pending = mark.only([HOPS]).outdated(lake)
        versions = without_keys(mark.versions, [HOPS.name]) | current_versions(lake, [OUTCOMES])
        renewed = replace(mark, versions=versions, pending=pending, number=mark.number + 1)
        write_mark(lake, HELD_MARKS, renewed)


def convert_outcomes(upgrade: Upgrade) -> None:
    """Give each outcome its path and its put's options, and store the paths.

    Raises:
        LakeStateError: the view would not have the rows of the old table.
    """
    lake = upgrade.lake
    if not lake.exists(OUTCOMES.name):
        return
    has_old_table = _has_old_table(lake)
    periods = _unconverted_periods(lake)
    if periods:
        lake.check_deletable([OUTCOMES.name])
        lake.create([PATHS])
    for times in periods:
        with queries_released(lake.spark), releasing():
            _convert_period(lake, times, has_old_table=has_old_table)
    if periods:
        lake.backend.compact_small_files(PATHS.name)
        upgrade.note("Added each message's path to outcomes. Restart any stream that reads it.")
    if has_old_table:
        record_missing_hops(upgrade, _first_lost_path(lake))


def _has_old_table(lake: Lake) -> bool:
    return not is_view(lake, HOPS.name) and lake.delta_tables.owns(HOPS)


def _unconverted_periods(lake: Lake) -> list[TimeRanges]:
    """Return the put times to convert, in parts that are small enough for one commit each."""
    outcomes = lake.read(OUTCOMES.name).where(F.isnull(c.COPY_NUMBER) & F.isnotnull(c.PUT_TIME))
    start = bucket_start(F.col(c.PUT_TIME), _GRAIN).alias("start")
    counts = sorted(outcomes.groupBy(start).count().collect())
    limit = _EMBEDDED_ROWS if lake.max_joined_rows else _SPARK_ROWS
    groups = group_by_rows(counts, limit, itemgetter("count"))
    return [TimeRanges.of([(group[0]["start"], group[-1]["start"] + _GRAIN)]) for group in groups]


def _convert_period(lake: Lake, times: TimeRanges, *, has_old_table: bool) -> None:
    stored = _stored_outcomes(lake, times)
    hops = frame_from_rows(lake.spark, [], HOPS.schema)
    if has_old_table:
        hops = lake.delta_tables.read_times(HOPS.name, times)
    is_old = F.isnull(c.COPY_NUMBER)
    messages = lake.read_times(MESSAGES.name, times)
    plans = lake.read_or_empty(ROUTE_PLANS.name)
    converted = convert(stored.where(is_old), hops, messages, plans)

    # Routing has already written new rows if the upgrade has finished a killed batch.
    completed = checkpoint(converted.outcomes, on_disk=True, detached=True)
    rows = completed.unionByName(stored.where(~is_old))
    rows = checkpoint(rows.orderBy(c.PUT_TIME), on_disk=True, detached=True)
    known_paths = lake.read(PATHS.name).select(c.PATH_ID)
    new_paths = converted.paths.join(known_paths, c.PATH_ID, "left_anti").select(*PATHS.names)
    lake.add_rows(PATHS.name, checkpoint(new_paths, on_disk=True, detached=True))

    # Comparing before the commit keeps a fault from reaching the table.
    expected = _checksum(stored, FIRST_HOPS.names)
    has_same_outcomes = _checksum(rows, FIRST_HOPS.names) == expected
    new_hops = hops_of(lake, completed, is_part=True)
    has_same_hops = _checksum(new_hops, HOPS.names) == _checksum(converted.old_hops, HOPS.names)
    if not (has_same_outcomes and has_same_hops):
        raise LakeStateError(
            f"the upgrade of lake {lake.root} was stopped, because the hops of the puts from "
            f"{format_micros(times.start)} to {format_micros(times.end)} do not match their "
            "outcomes. Those rows were not changed. If another program has edited them, delete "
            "that period from table hops and run `clwl upgrade` again, so that it is routed again. "
            "Otherwise, please report this as a bug"
        )
    with keeping_waits(lake, OUTCOMES):
        _replace_outcomes(lake, rows, times)
    require_row_count(lake, OUTCOMES, lake.read_times(OUTCOMES.name, times).count(), expected[0])


def _checksum(rows: DataFrame, names: Sequence[str]) -> tuple[int, ...]:
    """Return the number of rows, and the sum of their hashes. An empty ID counts as a null one."""
    names = other_than(names, c.MESSAGE_ID, c.PUT_TIME)
    # xxhash64 skips nulls, so it could not tell in which column a value is.
    row_hash = F.xxhash64(put_key(), *names, *(F.isnull(name).cast("int") for name in names))
    ((count, total),) = rows.agg(F.count("*"), F.sum(row_hash.cast("decimal(28,0)"))).collect()
    return count, int(total or 0)


def _stored_outcomes(lake: Lake, times: TimeRanges) -> DataFrame:
    """Return the outcomes of some put times, with the user's own columns if those have values."""
    if lake.has_spark_writer:
        return load_table(lake, OUTCOMES.name).where(times.condition)
    delta = open_table(lake.path(OUTCOMES.name))
    names = [field.name for field in delta.schema().fields] if delta else []
    for name in other_than(names, *OUTCOMES.names):
        if delta and delta.to_pyarrow_dataset().count_rows(filter=pc.field(name).is_valid()):
            raise EngineError(
                f"the embedded engine cannot upgrade lake {lake.root}, because it would lose the "
                f"values of your column {name} in table outcomes; use --engine spark"
            )
    return lake.read_times(OUTCOMES.name, times)


def _replace_outcomes(lake: Lake, rows: DataFrame, times: TimeRanges) -> None:
    """Replace some put times in one commit, even in a table with a user's columns or properties."""
    folder = lake.path(OUTCOMES.name)
    if other_than(rows.columns, *OUTCOMES.names):
        columns = tuple(Column(name, data_type, "") for name, data_type in rows.dtypes)
        replace_frame(lake, replace(OUTCOMES, columns=columns), rows, times.sql)
        return
    if lake.has_spark_writer or not needs_spark_writer(folder, OUTCOMES):
        lake.replace_times(OUTCOMES.name, rows, times)
        return

    # The embedded engine routes into such a table by adding files, so it has to upgrade it too.
    with rows_in_files(rows, lake.declared_schema(OUTCOMES.name)) as files:

        def overwrite(delta: DeltaTable, options: CommitOptions) -> None:
            source = files.scanner(batch_readahead=1, use_threads=False).to_reader()
            write_deltalake(
                delta, source, mode="overwrite", predicate=times.sql, schema_mode="merge", **options
            )

        commit(folder, lambda: open_to_write(folder), overwrite)


def _first_lost_path(lake: Lake) -> int:
    """Return the first put time whose run followed the later hops, but whose hops are not stored.

    That run was killed between its commits, or the table has lost a commit. LAST stands for none.
    """
    runs = lake.in_memory(RUNS.name, names=[c.RUN_ID, HOP_LIMIT]).filter(pc.field(HOP_LIMIT) > 0)
    outcomes = lake.read(OUTCOMES.name)
    has_path = F.isnotnull(c.PATH_ID)
    # Users may have deleted the oldest hops on purpose.
    first_path = first_put_time(outcomes.where(has_path))
    is_kept = F.unix_micros(c.PUT_TIME) >= (FIRST if first_path == LAST else first_path)
    walked = frame_from_arrow(lake.spark, runs.select([c.RUN_ID]))
    return first_put_time(walked.join(outcomes.where(~has_path & is_kept), c.RUN_ID))


def replace_table(upgrade: Upgrade) -> None:
    """Move the old table aside, so that a reader fails instead of getting stale rows.

    Raises:
        LakeStateError: this user may not rename it.
    """
    lake = upgrade.lake
    old = lake.delta_tables
    if old.owns(replace(PATHS, name=OWN_PREFIX + PATHS.name)):
        record_replaced(lake, [OWN_PREFIX + PATHS.name], [])
    if _has_old_table(lake):
        left_out = old.count(HOPS.name) - lake.count(HOPS.name)
        if left_out > 0:
            upgrade.note(f"{left_out:,} rows of table hops have no outcome, and were not kept.")
        _move_aside(upgrade)
        upgrade.note(
            "hops is now a view of outcomes and paths. `clwl maintain` deletes the old table."
        )
    create_hops_view(lake)


def _move_aside(upgrade: Upgrade) -> None:
    lake = upgrade.lake
    # An object store would copy every file to rename a folder, so there only the log is moved.
    moves_log = not lake.in_catalog and not lake.root.startswith("file:") and is_uri(lake.root)
    record_replaced(lake, [HOPS.name if moves_log else _REPLACED_HOPS], [])
    lake.commit_ledger()

    source = lake.path(HOPS.name)
    needs_hadoop = moves_log and not lake.backend.shows_files
    folder = hadoop_path(lake.spark, source) if needs_hadoop else None
    local = Path(source.removeprefix("file:"))
    if lake.in_catalog:
        _rename_in_catalog(upgrade)
    elif moves_log and lake.backend.shows_files:
        move_files(join_path(source, LOG), join_path(source, _REPLACED_LOG))
    elif folder:
        if not folder.system.rename(folder.child(LOG).path, folder.child(_REPLACED_LOG).path):
            folder.child(LOG).delete()  # A killed attempt has copied some of it already.
    elif local.is_dir():
        local.rename(local.with_name(_REPLACED_HOPS))
    else:  # Spark Connect can only delete files.
        lake.drop(HOPS.name)
    lake.look_again()


def _rename_in_catalog(upgrade: Upgrade) -> None:
    lake = upgrade.lake
    # Spark's own catalog rejects its name in the target.
    target = lake.sql_name(_REPLACED_HOPS).removeprefix(f"`{BUILT_IN_CATALOG}`.")
    statement = f"ALTER TABLE {lake.sql_name(HOPS.name)} RENAME TO {target}"
    try:
        try:
            lake.spark.sql(statement)
        except UnsupportedOperationException:  # Unity Catalog's own connector cannot rename.
            lake.drop(HOPS.name)
    except (PySparkException, Py4JJavaError) as error:
        problem = str(error).partition("\n")[0]
        raise LakeStateError(
            f"the upgrade of lake {lake.root} has converted table hops, but could not rename it "
            f"({problem}). Run `{upgrade.context.command_line('upgrade')}` as its owner. Or ask "
            f"the owner to run this SQL, and then upgrade again:\n\n{statement};\n"
        ) from error
