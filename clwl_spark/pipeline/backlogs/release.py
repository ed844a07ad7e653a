"""Keep the held messages of a lake equal to what its hops, snapshots and events imply.

A run replaces the result from one put time on. It records that time first and clears it last, so a
killed run is simply repeated.
"""

import json
from collections import defaultdict
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import replace
from functools import partial
from typing import Final, NamedTuple

import pyarrow as pa
import pyarrow.compute as pc
import xxhash
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import LakeBusyError
from clwl_spark.pipeline.backlogs.channels import DOWN, ChannelHistory, captured_backlogs
from clwl_spark.pipeline.backlogs.graph import StepPlanner
from clwl_spark.pipeline.backlogs.messages import PATH_ROWS, follow_messages
from clwl_spark.pipeline.backlogs.model import ReleasePlan
from clwl_spark.pipeline.backlogs.period import (
    SETTLED_AT,
    EarlierWaits,
    PeriodPaths,
    Traffic,
    holding_endings,
)
from clwl_spark.pipeline.backlogs.routes import RouteCatalog, plan_privately
from clwl_spark.pipeline.backlogs.rows import ENDINGS
from clwl_spark.pipeline.commit import store_plans, write_endings
from clwl_spark.pipeline.counts.held import count_held
from clwl_spark.pipeline.counts.recount import sum_counts
from clwl_spark.pipeline.counts.writing import refresh_counts
from clwl_spark.pipeline.hops.coverage import hop_limit
from clwl_spark.pipeline.ledger.lock import one_runner
from clwl_spark.pipeline.ledger.runs import is_running, newest_run
from clwl_spark.planning.plans import RuleSet
from clwl_spark.routing.state import as_tuples
from clwl_spark.rules.exit import load_exit
from clwl_spark.snapshots.catalog import SnapshotCatalog, lake_semantics, snapshot_catalog
from clwl_spark.snapshots.table_source import TableSource, select_rows
from clwl_spark.spark.embedded import queries_released
from clwl_spark.spark.frames import to_arrow
from clwl_spark.spark.materialize import checkpoint, releasing
from clwl_spark.store.lake import Lake
from clwl_spark.store.marks import Mark, current_versions, read_mark, write_mark
from clwl_spark.store.time_ranges import END, NEVER, TimeRanges
from clwl_spark.tables import (
    COUNT_MARKS,
    HOPS,
    MESSAGES,
    PATH_COUNTS,
    PATHS,
    ROUTE_CANDIDATES,
    ROUTE_PLANS,
    SNAPSHOTS,
    STATUS_EVENTS,
)
from clwl_spark.tables import backlogs as b
from clwl_spark.tables import columns as c
from clwl_spark.tables import counts as k
from clwl_spark.tables import hops as j
from clwl_spark.tables.loading import AT
from clwl_spark.tables.timestamps import DAY, FIRST

_WATCHED: Final = (HOPS, b.HELD_PATHS, b.HELD_MESSAGES, b.HELD_COUNTS)


class _Planned(NamedTuple):
    plan: ReleasePlan
    touched: pa.Table
    plans: Mapping[str, pa.Table]


def release_backlogs(lake: Lake, exit_function: str = "") -> None:
    """Bring the counts up to date, and then follow the messages that wait.

    This is left to another process that is routing the lake, or that resumes a killed run. It also
    needs the workload exit of the last run.
    """
    refresh_counts(lake)
    if not lake.exists(COUNT_MARKS.name) or not snapshot_catalog(lake).refs:
        return
    with suppress(LakeBusyError), one_runner(lake), queries_released(lake.spark), releasing():
        mark, digests = read_mark(lake, b.HELD_MARKS), _evidence_digests(lake)
        days = [int(x) for x, _ in digests.items() ^ mark.digests.items()]
        times = [*(x * DAY - 1 for x in days), *(x for x, _ in mark.outdated(lake).ranges)]
        last = newest_run(lake) if times else None
        if not last or is_running(lake) or (last["exit_function"] or "") != exit_function:
            return
        if not mark.versions or min(times) <= FIRST:
            lake.create(b.HELD_TABLES)
        versions = current_versions(lake, [HOPS])
        rule_set = RuleSet(lake_semantics(lake), load_exit(exit_function))
        _release_from(lake, rule_set, mark, max(min(times), FIRST), has_new_evidence=bool(days))
        versions |= current_versions(lake, _WATCHED[1:])
        write_mark(lake, b.HELD_MARKS, Mark(versions, NEVER, mark.number + 2, digests))


def is_up_to_date(lake: Lake) -> bool:
    """Return whether the held messages reflect the lake's current hops, snapshots and events."""
    mark = read_mark(lake, b.HELD_MARKS)
    return not mark.outdated(lake) and mark.digests == _evidence_digests(lake)


@contextmanager
def replacing_hops(lake: Lake, times: TimeRanges, *, expires: bool = False) -> Iterator[None]:
    """Delete the held messages of some put times, whose hops the block replaces or deletes.

    Delta rewrites whole files, so the mark would otherwise show other times as changed too.
    """
    mark = read_mark(lake, b.HELD_MARKS)
    if not (mark.versions and all(lake.exists(x.name) for x in _WATCHED)):
        yield
        return
    pending = mark.outdated(lake) | (NEVER if expires else times)
    if lake.count(b.HELD_COUNTS.name):
        _replace_held(lake, None, times)
    yield
    write_mark(
        lake,
        b.HELD_MARKS,
        replace(
            mark, versions=current_versions(lake, _WATCHED), pending=pending, number=mark.number + 1
        ),
    )


def _evidence_digests(lake: Lake) -> dict[str, str]:
    """Hash each day's valid snapshots and failed retries."""
    loaded = dict(as_tuples(lake.in_memory(SNAPSHOTS.name, names=(c.SNAPSHOT_ID, c.LOADED_AT))))
    by_day: dict[int, list[object]] = defaultdict(list)
    for name, since, _ in snapshot_catalog(lake).refs:
        by_day[since // DAY].append((name, since, loaded.get(name) and loaded[name].timestamp()))
    failures = lake.in_memory(STATUS_EVENTS.name, c.STATUS, DOWN, names=[AT])[AT].cast(pa.int64())
    for x in pc.value_counts(pc.divide(failures, DAY)).to_pylist():
        by_day[x["values"]].append(x["counts"])
    return {str(x): xxhash.xxh32_hexdigest(repr(y).encode()) for x, y in by_day.items()}


def _release_from(
    lake: Lake, rule_set: RuleSet, mark: Mark, since: int, *, has_new_evidence: bool
) -> None:

    catalog, holding = snapshot_catalog(lake), holding_endings(lake)
    if not (holding or captured_backlogs(lake, catalog, since)):
        return
    while True:  # Going back can reach waits that had ended by the first guess.
        waits = _unsettled_waits(lake, start := _capture_before(catalog, since), END)
        work = partial(_restart, rule_set, waits, since, has_new_evidence=has_new_evidence)
        since, has_new_evidence = plan_privately(work, lake, rule_set), False
        if _capture_before(catalog, since) == start:
            break
    times, held = TimeRanges.of([(since, END)]), None
    stored = lake.read_times(b.HELD_COUNTS.name, times.rounded(k.BUCKET))
    has_stored = bool(mark.pending or stored.where(F.unix_micros(k.LAST_PUT) >= since).take(1))
    names = [x.snapshot_id for x in catalog.refs if x.valid_from > since] + [
        catalog.in_force(since) or ""
    ]
    paths = lake.in_memory(PATHS.name, c.SNAPSHOT_ID, names).filter(pc.field(j.HOP) > 0)
    if (
        waits[b.WAIT_END].null_count
        or len(select_rows(paths, j.ENDING_ID, holding))
        or captured_backlogs(lake, catalog, since)
    ):
        traffic = _read_traffic(lake, paths, since)
        planned = plan_privately(
            partial(
                _plan,
                rule_set,
                _unsettled_waits(lake, since, since) if has_stored else waits,
                traffic,
            ),
            lake,
            rule_set,
        )
        if ids := [*planned.plan.starts]:
            own = select_rows(traffic.counts, k.PATH_ID, ids)
            first, last = (
                y(own[x].cast(pa.int64())).as_py()
                for x, y in ((k.FIRST_PUT, pc.min), (k.LAST_PUT, pc.max))
            )
            rows = follow_messages(
                lake,
                TimeRanges.of([(first, last + 1)]),
                planned.plan,
                select_rows(paths, k.PATH_ID, ids),
                planned.touched,
            )
            _store_paths(lake, held := checkpoint(rows, on_disk=True), planned.plans)
    if held is not None or has_stored:
        write_mark(
            lake, b.HELD_MARKS, replace(mark, pending=mark.pending | times, number=mark.number + 1)
        )
        _replace_held(lake, held, times)


def _capture_before(catalog: SnapshotCatalog, time: int) -> int:
    """Return the start of the last ingested snapshot up to a time."""
    starts = (x.valid_from or 0 for x in reversed(catalog.valid) if x.changed_tables is None)
    return next((x for x in starts if x <= time), FIRST)


def _unsettled_waits(lake: Lake, time: int, put_before: int) -> pa.Table:
    """Return the waits that, or whose outages, last beyond a time, with their messages' counts."""
    is_open = F.isnull(b.WAIT_END) | (F.isnotnull(b.DOWN_SINCE) & F.isnull(b.DOWN_UNTIL))
    end = F.greatest(*map(F.unix_micros, (b.LEFT_AT, b.DOWN_UNTIL, b.REACHED_AT)))
    waits = (
        lake.read_or_empty(b.HELD_PATHS.name)
        .withColumn(SETTLED_AT, F.when(is_open, END).otherwise(end))
        .where((F.col(b.PART) == b.Part.WAIT.value) & (F.col(SETTLED_AT) > time))
    )
    counts = lake.read_or_empty(b.HELD_COUNTS.name).where(F.unix_micros(k.FIRST_PUT) < put_before)
    counts = waits.select(b.HELD_PATH_ID).distinct().join(counts, b.HELD_PATH_ID)
    rows = to_arrow(waits.join(sum_counts(counts, b.HELD_PATH_ID), b.HELD_PATH_ID))
    return rows.cast(
        pa.schema(
            x.with_type(pa.int64()) if pa.types.is_timestamp(x.type) else x for x in rows.schema
        )
    )


def _read_traffic(lake: Lake, paths: pa.Table, since: int) -> Traffic:
    times = TimeRanges.of([(since, END)])
    counts = lake.read_times(PATH_COUNTS.name, times.rounded(k.BUCKET)).where(
        F.unix_micros(k.FIRST_PUT) >= since
    )
    sums = to_arrow(sum_counts(counts, k.PATH_ID, c.BIND, c.PERSISTENT, k.LENGTH_CLASS))
    grouped = lake.read_times(MESSAGES.name, times).where(
        F.col(c.GROUP_ID).isNotNull() | F.col(c.LOGICAL_ORDER)
    )
    paths = paths.filter(pc.is_in(paths[k.PATH_ID], sums[k.PATH_ID].combine_chunks()))
    return Traffic(since, paths, sums, bool(grouped.select(c.PUT_SEQ).take(1)), hop_limit(lake))


def _restart(
    rule_set: RuleSet, waits: pa.Table, since: int, source: TableSource, *, has_new_evidence: bool
) -> int:
    history = ChannelHistory(source, rule_set)
    return EarlierWaits(history, RouteCatalog(history, rule_set), waits).restart(
        since, has_new_evidence=has_new_evidence
    )


def _plan(rule_set: RuleSet, waits: pa.Table, traffic: Traffic, source: TableSource) -> _Planned:
    history = ChannelHistory(source, rule_set)
    routes, period = RouteCatalog(history, rule_set), PeriodPaths(history, traffic)
    plan = StepPlanner(
        history, routes, period, EarlierWaits(history, routes, waits).backlogs(traffic.since)
    ).plan()
    plans = {x.name: routes.plans.tables.in_memory(x.name) for x in (ROUTE_PLANS, ROUTE_CANDIDATES)}
    return _Planned(plan, period.touched, plans)


def _store_paths(lake: Lake, held: DataFrame, plans: Mapping[str, pa.Table]) -> None:
    """Store the new held paths, after the endings and plans that they refer to."""
    table = b.HELD_PATHS.name
    rows = [y for x in to_arrow(held.select(PATH_ROWS).dropna())[0] for y in json.loads(x.as_py())]
    snapshots = sorted({x[c.SNAPSHOT_ID] for x in rows})
    stored = {
        *lake.in_memory(table, c.SNAPSHOT_ID, snapshots, names=[b.HELD_PATH_ID])[0].to_pylist()
    }
    write_endings(lake, [y for x in rows for y in x[ENDINGS]])
    store_plans(lake, plans, [*{x[c.PLAN_ID] for x in rows if not x[c.IS_LOCAL]}])
    lake.append(
        table,
        pa.Table.from_pylist(
            [x for x in rows if x[b.HELD_PATH_ID] not in stored], lake.arrow_schema(table)
        ),
    )


def _replace_held(lake: Lake, held: DataFrame | None, times: TimeRanges) -> None:
    messages, counts = (
        lake.arrow_schema(x.name).empty_table() for x in (b.HELD_MESSAGES, b.HELD_COUNTS)
    )
    if held is not None:
        messages, counts = held.select(*b.HELD_MESSAGES.names), count_held(held)
    lake.replace_times(b.HELD_MESSAGES.name, messages, times)
    lake.replace_times(b.HELD_COUNTS.name, counts, times, k.FIRST_PUT)
