"""Replace the snapshots on which new results would repeat an earlier release's fault.

Routing may have used such a snapshot, so it is never changed. It is stored again as NAME.r2 with
the same start, as a corrected capture is. The results from then on are stale until they are
restated, and the new snapshot gets plans of its own.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime
from functools import reduce
from operator import or_
from typing import Final

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import TopologyError
from clwl_spark.lakehouse.coverage.captures import whole_snapshots
from clwl_spark.lakehouse.ingest.revisions import Revisions, start_of
from clwl_spark.lakehouse.migrations.format_11.faults import record_fault
from clwl_spark.lakehouse.migrations.format_11.runs import has_first_edition, release_of
from clwl_spark.lakehouse.migrations.hop_table.progress import first_whole_day
from clwl_spark.lakehouse.migrations.upgrade import Upgrade, require_row_count
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.stored_snapshots.write import SnapshotRow, snapshot_frame, write_topology
from clwl_spark.mq.algorithm.resolution import REQUEST
from clwl_spark.mq.algorithm.rules import EXIT
from clwl_spark.mq.attributes import ATTRIBUTES
from clwl_spark.mq.text.lists import other_than
from clwl_spark.mq.vocabulary import ObjectType, Via
from clwl_spark.routing.planning.plans import Planner, RuleSet
from clwl_spark.rows import Row
from clwl_spark.snapshots.catalog import SnapshotHead, lake_semantics
from clwl_spark.snapshots.snapshot import read_checked_topology
from clwl_spark.snapshots.table_values import InvalidRowsError, convert_values, repeated_keys
from clwl_spark.spark.embedded import queries_released
from clwl_spark.spark.frames import distinct_rows, frame_from_arrow
from clwl_spark.spark.materialize import checkpoint, releasing
from clwl_spark.tables import (
    CAPTURE_LOG,
    CAPTURE_TIMES,
    INGEST_REJECTS,
    QUEUE_MANAGERS,
    QUEUES,
    ROUTE_CANDIDATES,
    ROUTE_PLANS,
    RUNS,
    SNAPSHOT_CONTENT,
    SNAPSHOTS,
    TABLE_CAPTURES,
    TABLES,
    TOPICS,
    Table,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.normalize.by_spark import unpadded
from clwl_spark.tables.runs import NEWEST_PUT_TIME
from clwl_spark.tables.timestamps import LAST, from_epoch_micros, to_epoch_micros

_ABOUT_A_CAPTURE: Final = (CAPTURE_LOG, CAPTURE_TIMES, TABLE_CAPTURES, INGEST_REJECTS)
_SNAPSHOTS_AT_ONCE: Final = 32
_CURRENT_PLANS: Final = (1, 7)
"""The first release whose plans are the same as today's."""
_ROUTE: Final = (c.PLAN_ID, c.DEST_QMGR, c.DEST_OBJECT, c.CHANNEL)
_NEW_SNAPSHOT: Final = "Ingest the configuration again as a new snapshot"


def store_faulty_ones_again(upgrade: Upgrade) -> None:
    """Repair each snapshot with uncleaned values or outdated plans, or else record a doubt."""
    lake = upgrade.lake
    if not lake.exists(SNAPSHOTS.name):
        return
    kept_from = first_whole_day(lake)
    heads = whole_snapshots(lake)
    ends = [*(head.valid_from or LAST for head in heads[1:]), LAST]
    # No result can rest on a snapshot again once its puts have been deleted.
    heads = [head for head, end in zip(heads, ends, strict=False) if end > kept_from]
    runs = lake.in_memory(RUNS.name).to_pylist()
    uncleaned = _uncleaned_tables(lake)
    outdated = _with_outdated_plans(lake, runs, heads)
    with_topic_aliases = _with_unmarked_topic_aliases(lake)

    for head in heads:
        name = head.snapshot_id
        if name in with_topic_aliases:
            fault = "does not show which of its aliases lead to topics"
            _record(upgrade, head, fault, _NEW_SNAPSHOT)
            continue
        try:
            cleaned = dict(_cleaned_tables(lake, name, uncleaned.get(name, ())))
        except TopologyError:
            fault = "has values that an earlier release did not check"
            _record(upgrade, head, fault, f"{_NEW_SNAPSHOT}, which lists them")
            continue
        if not cleaned and name not in outdated:
            continue

        fault = "has padded or unrecognized values" if cleaned else "has outdated plans"
        # The results of edition 1 stay, and those of deleted puts cannot be restated.
        keeps_results = not cleaned and any(map(has_first_edition, runs))
        if keeps_results or to_epoch_micros(start_of(head)) < kept_from:
            newest_put = max(filter(None, (run[NEWEST_PUT_TIME] for run in runs)), default=None)
            remedy = f"{_NEW_SNAPSHOT}, which starts after the routed puts"
            after = newest_put and from_epoch_micros(to_epoch_micros(newest_put) + 1)
            _record(upgrade, head, fault, remedy, since=after if keeps_results else None)
        elif not head.is_copy:  # The next job copies the repaired capture instead.
            new_name = _store_again(lake, head, cleaned)
            upgrade.note(
                f"Snapshot {name} {fault}, and was stored again as {new_name}. If it has puts, run "
                "`clwl restate`."
            )


def _record(
    upgrade: Upgrade, head: SnapshotHead, fault: str, remedy: str, since: datetime | None = None
) -> None:
    """Record a doubt about the puts under a snapshot, or only about those from `since` on."""
    subject = f"snapshot {head.snapshot_id}"
    since = max(since or start_of(head), start_of(head))
    record_fault(
        upgrade, subject, f"{subject} {fault}", remedy, since=since, snapshot_id=head.snapshot_id
    )


def _uncleaned_tables(lake: Lake) -> dict[str, list[Table]]:
    """Return, by snapshot, the tables in which a DataFrame may have left padding or a spelling."""
    by_snapshot: dict[str, list[Table]] = {}
    for table in SNAPSHOT_CONTENT:
        if not lake.exists(table.name):
            continue
        rows = lake.stored(table.name).where(reduce(or_, _signs_of_raw_values(table)))
        if c.SOURCE in table.names:
            rows = rows.where(F.isnull(c.SOURCE))  # The parsers of MQ's files clean their values.
        for (snapshot_id,) in distinct_rows(rows, c.SNAPSHOT_ID):
            by_snapshot.setdefault(snapshot_id, []).append(table)
    return by_snapshot


def _signs_of_raw_values(table: Table) -> Iterator[Column]:
    """Yield conditions for a value that is padded, or is not one of its column's keywords."""
    for name in _text_columns(table):
        yield F.col(name) != unpadded(name)
        attribute = ATTRIBUTES.get(table.name, {}).get(name)
        keywords = [word for word in attribute.words.values() if word] if attribute else []
        if keywords:
            yield ~F.col(name).isin(["", *keywords])


def _text_columns(table: Table) -> list[str]:
    names = [column.name for column in table.columns if column.type == "string"]
    return other_than(names, c.SNAPSHOT_ID)


def _cleaned_tables(
    lake: Lake, snapshot_id: str, tables: Sequence[Table]
) -> Iterator[tuple[str, pa.Table]]:
    """Yield the name and the rows of those of a snapshot's tables that an ingest would now change.

    Raises:
        InvalidRowsError: an ingest would reject them.
    """
    for table in tables:
        rows = lake.in_memory(table.name, c.SNAPSHOT_ID, [snapshot_id])
        names = _text_columns(table)
        # Only text is cleaned, but repeated keys are found by all of their columns.
        keys = [name for name in table.keys if name not in (*names, c.SNAPSHOT_ID)]
        texts = pa.table({name: rows[name].cast(pa.string()) for name in (*names, *keys)})
        clean = convert_values(table, texts, are_names_checked=False)
        invalid = [row for row in clean.invalid if row.column in texts.column_names]
        invalid += repeated_keys(table, clean.rows)
        if invalid:
            raise InvalidRowsError(invalid)

        has_changed = False
        for name in names:
            values = clean.rows[name]
            has_changed |= not pc.fill_null(values, "").equals(pc.fill_null(rows[name], ""))
            rows = rows.set_column(rows.column_names.index(name), name, values)
        if has_changed:
            yield table.name, rows


def _with_unmarked_topic_aliases(lake: Lake) -> set[str]:
    """Return the snapshots with an alias that may lead to a topic. Release 1.0 had no TARGTYPE."""
    queues = lake.stored(QUEUES.name)
    is_unmarked = (F.col(c.QTYPE) == "QALIAS") & F.isnull(c.TARGTYPE)
    aliases = queues.where(is_unmarked).select(c.SNAPSHOT_ID, F.col(c.TARGET).alias(c.TOPIC))
    queue_names = queues.select(c.SNAPSHOT_ID, F.col(c.QUEUE).alias(c.TOPIC))
    # Only release 1.0 left `queues_complete` out of the rows that it read from files.
    from_1_0 = (
        lake.stored(QUEUE_MANAGERS.name)
        .groupBy(c.SNAPSHOT_ID)
        .agg(F.count(c.QUEUES_COMPLETE).alias("known"))
        .where(F.col("known") == 0)
    )
    to_topics = aliases.join(lake.stored(TOPICS.name), aliases.columns, "left_semi")
    unmarked = to_topics.join(queue_names, aliases.columns, "left_anti")
    unmarked = unmarked.join(from_1_0, c.SNAPSHOT_ID, "left_semi")
    return _snapshots_in(unmarked)


def _snapshots_in(rows: DataFrame) -> set[str]:
    return {snapshot_id for (snapshot_id,) in distinct_rows(rows, c.SNAPSHOT_ID)}


def _with_outdated_plans(
    lake: Lake, runs: Sequence[Row], heads: Sequence[SnapshotHead]
) -> set[str]:
    """Return the snapshots with a stored plan whose result or routes would now be different."""
    if not any(release_of(run) < _CURRENT_PLANS or has_first_edition(run) for run in runs):
        return set()
    planned = _snapshots_in(lake.read(ROUTE_PLANS.name))
    names = [head.snapshot_id for head in heads if head.snapshot_id in planned]
    outdated: set[str] = set()
    for start in range(0, len(names), _SNAPSHOTS_AT_ONCE):
        with queries_released(lake.spark), releasing():
            outdated |= _plan_again(lake, names[start : start + _SNAPSHOTS_AT_ONCE])
    return outdated


def _plan_again(lake: Lake, snapshot_ids: Sequence[str]) -> set[str]:
    """Make some snapshots' stored plans again, and return the snapshots in which any differs."""
    stored = checkpoint(lake.read(ROUTE_PLANS.name, c.SNAPSHOT_ID, snapshot_ids))
    topology = read_checked_topology(lake, snapshot_ids, checkpoint)
    planner = Planner(topology, RuleSet(lake_semantics(lake)), checkpoint)
    requests = stored.select(c.PLAN_ID, *REQUEST).fillna({c.VIA: Via.LOCAL.value})
    current = planner.plan(requests, list(ObjectType))
    stored_candidates = lake.read(ROUTE_CANDIDATES.name)
    # The user's workload exit is not run here. Where it eliminated a route, only the candidates are
    # compared. The next run has the exit, and applies the rules to them again (`apply_exit`).
    with_exit = stored_candidates.where(F.col(c.ELIMINATED_BY) == EXIT).select(c.PLAN_ID).distinct()

    def summary(plans: DataFrame, candidates: DataFrame) -> DataFrame:
        """Return a row for each plan and route that it can take. A failed put takes none."""
        routes = candidates.where(F.isnull(c.ELIMINATED_BY)).select(*_ROUTE).distinct()
        results = plans.select(c.PLAN_ID, c.REASON).join(routes, c.PLAN_ID, "left")
        results = results.select(c.PLAN_ID, F.xxhash64(c.REASON, *_ROUTE).alias("route"))
        offered = candidates.select(c.PLAN_ID, F.xxhash64(*_ROUTE).alias("route"))
        return results.join(with_exit, c.PLAN_ID, "left_anti").union(
            offered.join(with_exit, c.PLAN_ID, "left_semi")
        )

    before = summary(stored, stored_candidates).distinct()
    after = summary(current.plans, current.candidates).distinct()
    differing = before.union(after).groupBy(c.PLAN_ID, "route").count().where(F.col("count") == 1)
    changed = stored.join(differing, c.PLAN_ID, "left_semi")
    return _snapshots_in(changed)


def _store_again(lake: Lake, head: SnapshotHead, cleaned: Mapping[str, pa.Table]) -> str:
    """Store a copy of a snapshot that replaces it, with some tables exchanged; return its name."""
    name = Revisions(lake, re.sub(r"\.r\d+$", "", head.snapshot_id)).unused_name

    def renamed(table: Table) -> pa.Table:
        rows = cleaned.get(table.name) or lake.in_memory(
            table.name, c.SNAPSHOT_ID, [head.snapshot_id]
        )
        names = pa.array([name] * rows.num_rows, pa.string())
        return rows.set_column(rows.column_names.index(c.SNAPSHOT_ID), c.SNAPSHOT_ID, names)

    # As in an ingest, these come first, so that a kill leaves no snapshot without its gaps.
    for table in _ABOUT_A_CAPTURE:
        if rows := renamed(table):
            lake.replace(
                table.name, rows.cast(lake.arrow_schema(table.name)), c.SNAPSHOT_ID, [name]
            )

    content = {table.name: rows for table in SNAPSHOT_CONTENT if (rows := renamed(table)).num_rows}
    (old,) = lake.rows(SNAPSHOTS.name, c.SNAPSHOT_ID, [head.snapshot_id])
    row = SnapshotRow(
        name,
        old[c.VALID_FROM],
        old[c.SOURCE],
        base=old[c.BASE],
        base_loaded_at=old[c.BASE_LOADED_AT],
    )
    frames = {table: frame_from_arrow(lake.spark, rows) for table, rows in content.items()}
    written = write_topology(lake, {SNAPSHOTS.name: snapshot_frame(lake, row), **frames})
    for table_name, rows in content.items():
        require_row_count(lake, TABLES[table_name], written[table_name], rows.num_rows)
    return name
