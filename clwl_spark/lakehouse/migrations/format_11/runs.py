"""Give the runs of earlier formats what they did not record, and finish a killed one.

Times are in microseconds. FIRST is before all times, and LAST after all.
"""

import json
import re
from bisect import bisect_right
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import product
from typing import Any, Final

import pyarrow as pa
from pyspark.sql import functions as F

from clwl_spark.lakehouse.migrations.format_11.hop_progress import followed_earlier
from clwl_spark.lakehouse.migrations.format_11.old_tables import (
    HOP_STATES,
    RUNS_UPTO,
    hop_batches,
    merged_rows,
    old_rows,
)
from clwl_spark.lakehouse.migrations.upgrade import Upgrade, require_row_count
from clwl_spark.lakehouse.route.run import resume_killed_run
from clwl_spark.lakehouse.runs.horizon import first_put_time
from clwl_spark.lakehouse.runs.progress import BATCH, NO_BATCH
from clwl_spark.lakehouse.runs.runs import (
    DONE,
    FIRST_BATCH,
    OLD_DEFAULTS,
    RUNNING,
    first_batch,
    imported_semantics,
    mark_imported,
    newest_run,
    with_last_run_settings,
)
from clwl_spark.lakehouse.runs.staleness import record_stale
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.algorithm.rules import Semantics
from clwl_spark.mq.vocabulary import Algorithm, NullOpenId
from clwl_spark.routing.options import route_options
from clwl_spark.rows import Row
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.tables import HOPS, OUTCOMES, PATHS, ROUTER_MEMORY, RUNS
from clwl_spark.tables import columns as c
from clwl_spark.tables.hops import CUT_OFF, ENDS
from clwl_spark.tables.runs import (
    CUT_OFF_PATHS,
    HOP_LIMIT,
    NEWEST_PUT_TIME,
    OLDEST_PUT_TIME,
    STALE_FROM,
)
from clwl_spark.tables.timestamps import LAST, from_epoch_micros

_OLD_DEFAULTS: Final = {"binding_ttl": "1d"}
"""The columns of `runs` whose setting had another default, with that value."""


def has_first_edition(run: Row) -> bool:
    """Return whether a run followed edition 1 of the semantics.

    Its column came with edition 2, and is no longer written since release 2.0.
    """
    return release_of(run) < (2, 0) and run["edition"] in (None, 1)


def release_of(run: Row) -> tuple[int, ...]:
    """Return the major and minor version of the release that made a run."""
    version = dict(run["versions"] or ()).get("clwl-spark", "")
    return tuple(map(int, re.findall(r"\d+", version)[:2]))


def _channel_handles(run: Row) -> str | None:
    """Return how long a run's receiving channels kept their handles; None before release 1.4.

    Only the releases 1.4 to 1.7 recorded that. This one may have finished a killed batch already.
    """
    return "kept" if release_of(run) >= (2, 0) else run["channel_handles"]


def was_routed_before_1_4(lake: Lake) -> bool:
    """Return whether a release up to 1.3 made any of a lake's runs."""
    runs = lake.in_memory(RUNS.name, names=["versions", "channel_handles"]).to_pylist()
    return any(_channel_handles(run) is None for run in runs)


def _has_other_hops(run: Row) -> bool:
    """Return whether a run routed hops without the handles that receiving channels keep."""
    return bool(run[HOP_LIMIT]) and _channel_handles(run) != "kept"


def record_first_batch(upgrade: Upgrade) -> None:
    """Store the first batch from which all follow the current rules, and so can be repeated."""
    lake = upgrade.lake
    runs = lake.in_memory(RUNS.name).to_pylist()
    others = [run[BATCH] for run in runs if has_first_edition(run) or _has_other_hops(run)]

    # No batch can recreate a state that was merged from those of several hops.
    batches = hop_batches(lake)
    if merged := [batch[RUNS_UPTO] for batch in merged_rows(batches)]:
        others += merged
        others += [row[BATCH] for row in merged_rows(old_rows(lake, HOP_STATES))]
    elif batches:
        others += [run[BATCH] for run in runs]

    first = max(others, default=NO_BATCH) + 1
    if first > first_batch(lake):
        lake.write_property(FIRST_BATCH, str(first))


def rename_imports(upgrade: Upgrade) -> None:
    """Record each import of routing state under edition 1 again, so that it is still found."""
    lake = upgrade.lake
    for algorithm, null_open_id in product(Algorithm, NullOpenId):
        semantics = Semantics(algorithm, null_open_id)
        opens = f"-{null_open_id.value}" if semantics.shares_null_opens else ""
        batch_id = lake.newest_transaction(
            ROUTER_MEMORY.name, f"clwl-imported-{algorithm.value}{opens}"
        )
        if batch_id >= 0 and imported_semantics(lake) is None:
            mark_imported(lake, semantics, batch_id)


def record_old_defaults(upgrade: Upgrade) -> None:
    """Keep later runs from adopting an old default as if the user had chosen it."""
    lake = upgrade.lake
    last = newest_run(lake)
    if last is not None and lake.read_property(OLD_DEFAULTS) is None:
        lake.write_property(OLD_DEFAULTS, json.dumps({BATCH: last[BATCH], **_OLD_DEFAULTS}))


def finish_killed_batch(upgrade: Upgrade) -> None:
    """Finish the batch of a run that an earlier release began."""
    lake = upgrade.lake
    last = newest_run(lake)
    if last is None or last[c.STATUS] != RUNNING:
        return
    if _has_other_hops(last):
        # The rows that it has written may not agree with the ones that are routed now.
        since = first_put_time(lake.read(OUTCOMES.name, c.RUN_ID, [last[c.RUN_ID]]))
        if since < LAST:
            record_stale(lake, [since], "an earlier release began a batch under other rules")
    if last[HOP_LIMIT]:
        lake.create([PATHS])  # Format 6 had no paths.
    resume_killed_run(lake, with_last_run_settings(lake, route_options(upgrade.context.settings)))
    upgrade.note(f"Finished batch {last[BATCH]}, whose run had been killed.")


def add_memory_versions(upgrade: Upgrade) -> None:
    """Record that format 1's batches started from an empty `router_memory`, which is version 0."""
    with _completing_runs(upgrade.lake) as runs:
        for run in runs:
            _fill(run, "memory_version", 0)


def add_put_times(upgrade: Upgrade) -> None:
    """Fill in the put times of the finished runs, and from when unnamed outcomes are stale."""
    lake = upgrade.lake
    with _completing_runs(lake) as runs:
        routed = [run for run in runs if run[c.STATUS] == DONE and run["outcomes"]]
        if all(run[OLDEST_PUT_TIME] for run in routed):
            return
        by_id = {run[c.RUN_ID]: run for run in routed}
        # The outcomes that name no run count for the last one. If that has its times, it is from a
        # later release, which has accounted for them.
        if routed[-1][NEWEST_PUT_TIME] is None:
            by_id[None] = routed[-1]
            stale_from = _first_stale_put(lake)
            if stale_from < LAST:
                _fill(routed[-1], STALE_FROM, from_epoch_micros(stale_from))

        time = F.unix_micros(c.PUT_TIME)
        spans = lake.read(OUTCOMES.name).groupBy(c.RUN_ID).agg(F.min(time), F.max(time))
        for run_id, oldest, newest in spans.collect():
            if run_id in by_id and oldest is not None:
                _fill(by_id[run_id], OLDEST_PUT_TIME, from_epoch_micros(oldest))
                _fill(by_id[run_id], NEWEST_PUT_TIME, from_epoch_micros(newest))


def add_hop_limits(upgrade: Upgrade) -> None:
    """Give the runs whose later hops were routed separately their limit, and the paths it ended."""
    lake = upgrade.lake
    earlier = followed_earlier(lake)
    if earlier.runs_upto == NO_BATCH:
        return
    is_cut_off = F.col(ENDS).isin([end.value for end in CUT_OFF])
    hops = lake.delta_tables.read_or_empty(HOPS.name)
    counts = hops.where(is_cut_off).groupBy(c.RUN_ID).count()
    cut_off: dict[str | None, int] = dict(counts.collect())
    with _completing_runs(lake) as runs:
        followed = [run for run in runs if run[BATCH] <= earlier.runs_upto]
        for run in followed:
            # The hops that name no run count for the first, so that a higher limit restates all.
            unnamed = cut_off.pop(None, 0) if run["outcomes"] else 0
            _fill(run, CUT_OFF_PATHS, cut_off.get(run[c.RUN_ID], 0) + unnamed)
            _fill(run, HOP_LIMIT, earlier.limit)


@contextmanager
def _completing_runs(lake: Lake) -> Iterator[list[dict[str, Any]]]:
    """Yield the rows of `runs` in order, and store those that the block changes in one commit."""
    runs = lake.in_memory(RUNS.name).sort_by(BATCH).to_pylist()
    yield runs
    lake.merge(RUNS.name, pa.Table.from_pylist(runs, lake.arrow_schema(RUNS.name)))
    require_row_count(lake, RUNS, lake.count(RUNS.name), len(runs))


def _fill(run: dict[str, Any], column: str, value: object) -> None:
    """Set a column of a run, unless it has a value."""
    if run[column] is None:
        run[column] = value


def _first_stale_put(lake: Lake) -> int:
    """Return the time of the first stale outcome that names no run; LAST if there is none.

    An outcome is stale if it was routed out of order, or if another snapshot now applies to it.
    """
    put_time = F.unix_micros(c.PUT_TIME)
    outcomes = lake.read(OUTCOMES.name).where(F.isnull(c.RUN_ID) & put_time.isNotNull())
    late_put_time = F.when(F.col(c.OUT_OF_ORDER), put_time)
    spans = outcomes.groupBy(c.SNAPSHOT_ID).agg(
        F.min(put_time), F.max(put_time), F.min(late_put_time)
    )

    snapshots = snapshot_catalog(lake).refs
    stale_times: list[int] = []
    for snapshot_id, first_put, last_put, first_late_put in spans.collect():
        # This is the index of the first snapshot that starts after the first put.
        following = bisect_right(snapshots, first_put, key=lambda snapshot: snapshot.valid_from)
        if not following or snapshots[following - 1].snapshot_id != snapshot_id:
            stale_times.append(first_put)  # Another snapshot, or none, is now in force then.
        if following < len(snapshots) and snapshots[following].valid_from <= last_put:
            stale_times.append(snapshots[following].valid_from)  # The next starts among the puts.
        if first_late_put is not None:
            stale_times.append(first_late_put)
    return min(stale_times, default=LAST)
