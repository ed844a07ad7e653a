"""Group messages by their prediction and their records, and apply each group's decision.

Only the groups reach the driver.

An *exchange* gives other messages the path that recorded ones have left, so that each route keeps
its share. `paths` is always rows of the table of that name, which has each path as of the put.
"""

from collections.abc import Mapping, Sequence
from functools import partial, reduce
from itertools import chain
from typing import Final, NamedTuple

import pyarrow as pa
from pyspark.sql import Column, DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.lakehouse.backlogs.corrections.crossings import (
    CROSSED,
    CROSSED_AT,
    crossed_messages,
)
from clwl_spark.lakehouse.backlogs.corrections.decisions import Decision, decide
from clwl_spark.lakehouse.backlogs.corrections.model import (
    MAX_SKEW,
    Crossing,
    Group,
    Path,
    Records,
    real_hops,
)
from clwl_spark.lakehouse.backlogs.corrections.records import (
    PUT_KEY,
    RECORDS,
    puts_with_records,
    recorded_days,
)
from clwl_spark.lakehouse.backlogs.corrections.shares import Exchange
from clwl_spark.lakehouse.backlogs.routes import plan_privately
from clwl_spark.lakehouse.backlogs.rows import (
    ENDINGS,
    in_microseconds,
    numbered_rows,
    read_endings,
    rows_by_path,
)
from clwl_spark.lakehouse.counts.sums import bucket_start, put_key
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.time_ranges import TimeRanges
from clwl_spark.routing.links.hops import HopReader, limits_exceeded, paths_by_snapshot
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.rows import Row
from clwl_spark.snapshots.table_source import select_rows
from clwl_spark.spark.frames import frame_from_arrow, frame_from_rows, to_arrow
from clwl_spark.spark.materialize import checkpoint
from clwl_spark.tables import OUTCOMES, QUEUE_MANAGERS
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import (
    EVIDENCE,
    FIRST_NAMES,
    HELD_MESSAGES,
    HELD_PATH_ID,
    HELD_PATHS,
    MESSAGE_KEY,
    MISMATCH,
    PART,
    PREDICTED_PATH_ID,
    RECORDED_AT,
    ROUTED_UNDER,
    SHOWS_END,
    Evidence,
    Part,
)
from clwl_spark.tables.counts import PATH_ID, STEP
from clwl_spark.tables.hops import ENDING_ID, FIRST_PLAN_ID
from clwl_spark.tables.timestamps import DAY, MINUTE

_KEY: Final = "message_key"
_GROUP: Final = "group_id"
_UNTIL: Final = "recorded_until"
_IS_LATE: Final = "is_late"
_LIMITS_EXCEEDED: Final = "limits_exceeded"
_GROUPED_BY: Final = (
    PATH_ID,
    PREDICTED_PATH_ID,
    c.BIND,
    c.PERSISTENT,
    _LIMITS_EXCEEDED,
    RECORDS,
    _UNTIL,
    _IS_LATE,
    CROSSED,
)


class Corrected(NamedTuple):
    """Rows of `held_messages`, `recorded_results` and `held_paths`. None stands for no rows.

    The results also have the columns of held messages.
    """

    held: DataFrame | None
    results: DataFrame | None
    path_rows: list[Row]


def correct_messages(
    lake: Lake, rule_set: RuleSet, since: int, paths: pa.Table, held: DataFrame | None
) -> Corrected:
    """Apply the records to the puts from a time on.

    Args:
        paths: the hops of their paths, and possibly others.
        held: the messages that are predicted to wait. Their paths must be stored.
    """
    # A day counts if one of its puts has records, or waits for a channel that another message has
    # crossed.
    days = set(recorded_days(lake, since))
    crossed = None
    if held is not None:
        crossed = crossed_messages(lake, held.select("*", _message_key()), _KEY, since)
    if crossed is not None:
        midnights = crossed.select(bucket_start(F.col(c.PUT_TIME), DAY)).distinct()
        days.update(day for (day,) in midnights.collect())
    if not (days and paths.num_rows):
        return Corrected(held, None, [])

    # Messages are grouped by the length limits that they exceed. A crossing sends held messages on,
    # so the limits of their later snapshots then count too.
    limits = _length_limits(lake, rule_set, paths, None if crossed is None else held)
    # xxhash64 skips nulls, so equal values in different columns could otherwise give the same hash.
    group = F.xxhash64(*(F.coalesce(F.col(name).cast("string"), F.lit("")) for name in _GROUPED_BY))
    decided_days = []
    path_rows: dict[Path, list[Row]] = {}
    for day in sorted(days):
        times = TimeRanges.of([(max(day, since), day + DAY)])
        messages = _predicted_messages(lake, times, paths, held, crossed)
        messages = messages.withColumn(_LIMITS_EXCEEDED, limits_exceeded(limits))
        messages = checkpoint(messages.withColumn(_GROUP, group), on_disk=True)
        decided = _decide_day(lake, rule_set, messages, paths, path_rows)
        if decided is not None:
            decided_days.append(decided)
    if not decided_days:
        return Corrected(held, None, [])

    return _combine_days(decided_days, held, path_rows)


def _combine_days(
    decided_days: Sequence[DataFrame], held: DataFrame | None, path_rows: Mapping[Path, list[Row]]
) -> Corrected:
    # When records are unloaded, the results to decide again are found by RECORDED_AT. So it must
    # cover a later crossing too, unless the message's own records show its end.
    is_crossed = ~F.col(SHOWS_END) & (F.col(CROSSED_AT) > F.col(RECORDED_AT))
    recorded_at = F.when(is_crossed, F.col(CROSSED_AT)).otherwise(F.col(RECORDED_AT))
    results = reduce(DataFrame.unionByName, decided_days).withColumn(RECORDED_AT, recorded_at)

    # A result has a HELD_PATH_ID only if its path has changed. It is then stored as a held message.
    if path_rows:
        moved = results.dropna(subset=[HELD_PATH_ID])
        rows = moved.select(*HELD_MESSAGES.names)
        if held is not None:
            others = held.select("*", _message_key()).join(moved.select(_KEY), _KEY, "left_anti")
            rows = rows.union(others.select(*HELD_MESSAGES.names))
        held = checkpoint(rows, on_disk=True)
    # Different `Path` objects can have the same rows.
    distinct = {(row[HELD_PATH_ID], row[STEP]): row for rows in path_rows.values() for row in rows}
    return Corrected(held, results, list(distinct.values()))


def _decide_day(
    lake: Lake,
    rule_set: RuleSet,
    messages: DataFrame,
    paths: pa.Table,
    path_rows: dict[Path, list[Row]],
) -> DataFrame | None:
    """Return the messages that get a result, or None. Add their new paths to `path_rows`."""
    groups = _read_groups(lake, messages, paths)
    # A group has evidence if it has records or crossings.
    if not any(group.has_evidence for group in groups):
        return None
    decisions, exchanges = plan_privately(partial(decide, groups, rule_set), lake, rule_set)
    # A decision's path is None if its messages keep the predicted one.
    results: list[Decision | Exchange] = [*decisions, *exchanges]
    for path in filter(None, {result.path for result in results}):
        path_rows[path] = numbered_rows(path.rows, path.first_hop)
    if not decisions:
        return None
    ids = {path: rows[0][HELD_PATH_ID] for path, rows in path_rows.items()}
    return checkpoint(_apply(messages, decisions, exchanges, ids), on_disk=True)


def _length_limits(
    lake: Lake, rule_set: RuleSet, paths: pa.Table, held: DataFrame | None
) -> list[int]:
    """Return the lengths above which a MAXMSGL matters, in the snapshots of `paths` and `held`."""
    snapshots = set(paths[c.SNAPSHOT_ID].unique().to_pylist())
    if held is not None:
        steps = lake.read(HELD_PATHS.name)
        steps = steps.join(held.select(HELD_PATH_ID), HELD_PATH_ID, "left_semi")
        later = steps.select(ROUTED_UNDER).dropna().distinct()
        snapshots.update(name for (name,) in later.collect())
    paths_of = paths_by_snapshot(lake, rule_set)
    return HopReader(lake, paths_of).length_limits(sorted(snapshots))


def _message_key() -> Column:
    return F.xxhash64(put_key(), FIRST_PLAN_ID, c.RUN_ID).alias(_KEY)


def _messages_on_paths(lake: Lake, times: TimeRanges, paths: pa.Table) -> DataFrame:
    """Return the messages of some put times that are on one of `paths`, with its ID.

    Identical puts are left out, because nothing shows which of them a record describes.
    """
    puts = lake.read_times(OUTCOMES.name, times).where(F.col(c.COPY_NUMBER) == 0)
    puts = puts.withColumn(FIRST_PLAN_ID, F.col(c.PLAN_ID))
    cells = (F.max(name).alias(name) for name in (PATH_ID, *FIRST_NAMES))
    messages = puts.groupBy(*MESSAGE_KEY, c.SNAPSHOT_ID).agg(*cells, F.count("*").alias("puts"))
    known = frame_from_arrow(lake.spark, pa.table({PATH_ID: paths[PATH_ID].unique()}))
    messages = known.join(messages.where("puts = 1").drop("puts"), PATH_ID)
    return messages.select("*", _message_key(), put_key().alias(PUT_KEY))


def _predicted_messages(
    lake: Lake,
    times: TimeRanges,
    paths: pa.Table,
    held: DataFrame | None,
    crossed: DataFrame | None,
) -> DataFrame:
    """Return the messages of some put times, with their prediction, records and crossings.

    `held` are the messages that are predicted to wait, and `crossed` are those whose wait a
    crossing ends. Either is None if there are none. The result also has _UNTIL, the end of the last
    record's minute, and _IS_LATE.
    """
    messages = puts_with_records(lake, times).join(_messages_on_paths(lake, times, paths), PUT_KEY)
    # A message's predicted path is its held path if it has one, and otherwise that of its put.
    predicted = F.col(PATH_ID)
    if held is not None:
        messages = held.select(_message_key(), HELD_PATH_ID).join(messages, _KEY, "right")
        predicted = F.coalesce(HELD_PATH_ID, PATH_ID)
    if crossed is None:
        messages = messages.withColumns({CROSSED: F.lit(""), CROSSED_AT: F.col(RECORDED_AT)})
    else:
        messages = crossed.drop(c.PUT_TIME).join(messages, _KEY, "right")

    # RECORDED_AT is the time of the last record. Up to MAX_SKEW, different clocks can explain a
    # delay.
    delay = F.unix_micros(RECORDED_AT) - F.unix_micros(c.PUT_TIME)
    is_late = delay > MAX_SKEW
    # A record's time divides the groups, so it is kept only where a delay is in question.
    is_held = predicted != F.col(PATH_ID)
    time_matters = is_late | (is_held & (delay != 0))
    until = F.when(time_matters, bucket_start(F.col(RECORDED_AT), MINUTE) + MINUTE)
    messages = messages.withColumns(
        {PREDICTED_PATH_ID: predicted, _UNTIL: until, _IS_LATE: is_late}
    )
    return messages.drop(HELD_PATH_ID, PUT_KEY)


def _read_groups(lake: Lake, messages: DataFrame, paths: pa.Table) -> list[Group]:
    sums = messages.groupBy(_GROUP, *_GROUPED_BY).agg(
        F.count(_GROUP).alias("count"), F.max(c.MSG_LENGTH).alias("longest")
    )
    rows = to_arrow(sums).sort_by(_GROUP).to_pylist()
    pairs = {(row[PATH_ID], row[PREDICTED_PATH_ID]) for row in rows}
    predicted = _read_paths(lake, paths, pairs) if pairs else {}
    # Messages that exceed the same number of limits behave alike, so one length represents them
    # all. For those that exceed none, it is 0.
    lengths = {row[_LIMITS_EXCEEDED]: row["longest"] for row in rows} | {0: 0}

    groups = []
    for row in rows:
        path = predicted[row[PATH_ID], row[PREDICTED_PATH_ID]]
        first = path.first_hop
        group = Group(
            group_id=row[_GROUP],
            family=(first[c.SNAPSHOT_ID], first[FIRST_PLAN_ID], row[c.BIND], row[c.PERSISTENT]),
            path=path,
            records=Records.parse(row[RECORDS], row[_UNTIL], is_late=row[_IS_LATE]),
            bind=row[c.BIND],
            messages=row["count"],
            crossings=Crossing.parse(row[CROSSED] or ""),
            length=lengths[row[_LIMITS_EXCEEDED]],
        )
        groups.append(group)
    return groups


def _read_paths(
    lake: Lake, paths: pa.Table, pairs: set[tuple[int, int]]
) -> dict[tuple[int, int], Path]:
    """Read each (path_id, predicted_path_id). The two are equal unless the messages are held."""
    paths = select_rows(paths, PATH_ID, [path_id for path_id, _ in pairs])
    as_put = _rows_by_path(lake, paths, PATH_ID)
    held = {}
    if held_ids := [held_id for path_id, held_id in pairs if held_id != path_id]:
        stored = lake.in_memory(HELD_PATHS.name, HELD_PATH_ID, held_ids)
        held = _rows_by_path(lake, stored, HELD_PATH_ID)
    # A recorded destination shows MQ's choice of route only if it is no queue manager alias. So it
    # must be defined, or a cluster channel must lead to it.
    defined = lake.in_memory(QUEUE_MANAGERS.name, names=[c.QMGR])[c.QMGR].unique().to_pylist()
    hosts = {row[c.DEST_QMGR] for rows in as_put.values() for row in rows if row[c.CHANNEL]}
    hosts.update(defined)

    by_pair = {}
    for path_id, held_id in pairs:
        rows = held.get(held_id) or real_hops(as_put[path_id])
        by_pair[path_id, held_id] = Path(rows, as_put[path_id], hosts)
    return by_pair


def _rows_by_path(lake: Lake, steps: pa.Table, key: str) -> dict[int, list[Row]]:
    """Group rows by `key`, in step order, with their ENDINGS and with times in microseconds."""
    endings = read_endings(lake, steps[ENDING_ID])
    by_path = rows_by_path(in_microseconds(steps), key)
    for row in chain.from_iterable(by_path.values()):
        # Rows of `paths` lack these columns. They are all hops, routed under the put's snapshot.
        row.setdefault(PART, Part.HOP.value)
        row.setdefault(ROUTED_UNDER, row[c.SNAPSHOT_ID])
        row[ENDINGS] = endings[row[ENDING_ID]]
    return by_path


def _apply(
    messages: DataFrame,
    decisions: Sequence[Decision],
    exchanges: Sequence[Exchange],
    ids: Mapping[Path, int],
) -> DataFrame:
    """Join decisions and exchanges to messages. `held_path_id` is null if the prediction stands."""
    rows = [
        (group_id, path and ids[path], evidence.value, shows_end, mismatch and mismatch.value)
        for group_id, path, evidence, shows_end, mismatch in decisions
    ]
    schema = f"{_GROUP} bigint, {HELD_PATH_ID} bigint, "
    schema += f"{EVIDENCE} string, {SHOWS_END} boolean, {MISMATCH} string"
    decided = frame_from_rows(messages.sparkSession, rows, schema).join(messages, _GROUP)
    if not exchanges:
        return decided
    # An exchanged message gets the exchange's path, in place of its group's decision.
    exchanged = checkpoint(_exchanged(messages, exchanges, ids), on_disk=True)
    # The embedded engine fails on a union with a join to literal rows.
    others = checkpoint(decided, on_disk=True).join(exchanged.select(_KEY), _KEY, "left_anti")
    return others.unionByName(exchanged, allowMissingColumns=True)


def _exchanged(
    messages: DataFrame, exchanges: Sequence[Exchange], ids: Mapping[Path, int]
) -> DataFrame:
    """Return the messages that get another path only to keep the routes' shares.

    No record shows that they took it, so their results count as predicted.
    """
    rows = [(group_id, ids[path], start, stop) for group_id, path, start, stop in exchanges]
    schema = f"{_GROUP} bigint, {HELD_PATH_ID} bigint, start bigint, stop bigint"
    ranges = frame_from_rows(messages.sparkSession, rows, schema)
    # An exchange names a range of a group's messages. Numbering them in the order of a hash spreads
    # the moved messages over the day.
    order = Window.partitionBy(_GROUP).orderBy(put_key())
    movable = messages.where(F.col(_GROUP).isin([exchange.group_id for exchange in exchanges]))
    numbered = movable.withColumn("position", F.row_number().over(order) - 1)
    is_in_range = (F.col("position") >= F.col("start")) & (F.col("position") < F.col("stop"))
    moved = ranges.join(numbered, _GROUP).where(is_in_range)
    evidence = F.lit(Evidence.PREDICTED.value).alias(EVIDENCE)
    return moved.select(*messages.columns, HELD_PATH_ID, evidence, F.lit(False).alias(SHOWS_END))
