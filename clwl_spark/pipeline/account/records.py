"""Check predicted dispositions against MQ's own records.

Routing cannot predict a failure whose cause no snapshot shows, such as a queue that was full for a
few minutes. Nor does it know the handles that were opened before the records begin.

Source: SEMANTICS P83.
"""

from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from pyspark.sql import Column, DataFrame, Row
from pyspark.sql import functions as F

from clwl_spark.mq.vocabulary import Bind, DefBind, Disposition, ObjectType, Reason, RouteSource
from clwl_spark.paths.model import HARMFUL, UNREADABLE_CAUSES, Put
from clwl_spark.pipeline.account.doubt import Doubt, DoubtKind
from clwl_spark.pipeline.account.inquiry import Inquiry
from clwl_spark.pipeline.counts.reading import Counts
from clwl_spark.pipeline.covered_period import period_of
from clwl_spark.pipeline.hops.dispositions import DispositionCounts
from clwl_spark.routing.hops import OpenPaths, paths_by_snapshot
from clwl_spark.routing.intake import snapshot_at
from clwl_spark.snapshots.catalog import snapshot_catalog, timeline_starts
from clwl_spark.spark.frames import is_known_empty
from clwl_spark.store.lake import Lake
from clwl_spark.tables import LOADS, OBSERVED_ROUTES, QUEUE_MANAGERS, RUNS
from clwl_spark.tables import columns as c
from clwl_spark.tables import hops as j
from clwl_spark.tables.loading import LOAD_ID, RESOLVED
from clwl_spark.tables.runs import NEWEST_PUT_TIME, OLDEST_PUT_TIME
from clwl_spark.tables.timestamps import from_epoch_micros, to_epoch_micros
from clwl_spark.time_options import TimeSpan

_OF_ANY_OPEN: Final = (2001, 2057, 2082, 2085, 2087, 2184, 2189)
"""The reason codes of events that an MQOPEN for input or inquiry can cause too."""
_MAX_SNAPSHOTS: Final = 256
"""With more snapshots than this, the records are checked without the changes of channel status."""
_TARGET: Final = [c.QMGR, c.OBJECT_NAME]


def recorded_failures(inquiry: Inquiry) -> Iterator[Doubt]:
    """Yield a doubt for each queue manager that recorded more failures than were predicted."""
    records = _records(inquiry)
    failures = [] if records is None else _count_failures(records, inquiry.counts)
    if not failures:
        return
    predicted: Counter[str] = Counter()
    for ending, messages in inquiry.dispositions.endings:
        if ending.disposition in HARMFUL - {Disposition.WAITING}:
            predicted[ending.qmgr] += round(messages)
    for qmgr, queue, recorded, first, last in failures:
        unpredicted = recorded - predicted[qmgr]
        if unpredicted > 0:
            yield Doubt(
                DoubtKind.RECORDED_FAILURES,
                f"MQ recorded failed puts or dead letters ({unpredicted:,}) on {qmgr} that were "
                f"not predicted, last on {queue}. They are in the table observed_routes",
                f"Pass the records and the dead letters of {qmgr} to `clwl diagnose` as files",
                from_epoch_micros(first),
                from_epoch_micros(last + 1),
                qmgr,
                queue,
                unpredicted,
            )


def recorded_routes(inquiry: Inquiry) -> Iterator[Doubt]:
    """Yield a doubt for each host that MQ used and routing avoids, if messages fail there."""
    records = _records(inquiry)
    if records is not None and inquiry.dispositions.totals:
        paths_of = paths_by_snapshot(inquiry.lake, inquiry.context.rule_set())
        yield from _stranded(records, inquiry.counts, inquiry.dispositions, paths_of)


def assumed_binding(inquiry: Inquiry) -> Iterator[Doubt]:
    """Yield a doubt if all harm depends on bind options that MQ did not record."""
    records = _records(inquiry)
    if records is None:
        return
    harmed = sum(messages for ending, messages in inquiry.dispositions.endings if ending.is_harm)
    if not harmed or _count_failures(records, inquiry.counts):
        return
    paths_of = paths_by_snapshot(inquiry.lake, inquiry.context.rule_set())
    if _assumes_binding(records, inquiry.counts, paths_of):
        period = period_of(inquiry.counts.outcomes)
        span = TimeSpan.including(period.first_put, period.last_put)
        yield Doubt(
            DoubtKind.ASSUMED_BINDING,
            "the bind option was not recorded, and messages fail only if DEFBIND applies",
            "Load an activity trace that includes the applications' MQOPEN calls",
            span.since,
            span.until,
            size=round(harmed),
        )


def _records(inquiry: Inquiry) -> DataFrame | None:
    """Return MQ's records of the period; None if there are none.

    A job also takes the records just outside its period that no other run has reported.
    """
    lake = inquiry.lake
    if not (lake.exists(OBSERVED_ROUTES.name) and lake.exists(RUNS.name)):
        return None
    records = lake.read(OBSERVED_ROUTES.name) if inquiry.runs is None else _records_of_run(lake)
    return None if is_known_empty(records) else records


def dead_letter_queues(lake: Lake) -> list[str]:
    """Return `QMGR QUEUE` for the DEADQ of each queue manager in any snapshot."""
    if not lake.exists(QUEUE_MANAGERS.name):
        return []
    names = [c.QMGR, c.DEADQ]
    pairs = lake.in_memory(QUEUE_MANAGERS.name, names=names).group_by(names).aggregate([])
    return [f"{x[c.QMGR]} {x[c.DEADQ]}" for x in pairs.to_pylist() if x[c.DEADQ]]


def _records_of_run(lake: Lake) -> DataFrame:
    """Return the records between the neighbouring runs, except those that the earlier one saw."""
    since, until = lake.span.since, lake.span.until
    names = [OLDEST_PUT_TIME, NEWEST_PUT_TIME, "started_at"]
    runs = lake.in_memory(RUNS.name, names=names).drop_null().to_pylist()
    earlier = [x for x in runs if since and x[NEWEST_PUT_TIME] < since]
    start = max((x[NEWEST_PUT_TIME] for x in earlier), default=None)
    end = min((y for x in runs if until and (y := x[OLDEST_PUT_TIME]) >= until), default=None)
    records = replace(lake, span=TimeSpan(start, end)).read(OBSERVED_ROUTES.name)
    if not (since and earlier) or is_known_empty(records):
        return records
    is_new = F.unix_micros(c.PUT_TIME) >= to_epoch_micros(since)
    seen_until = max(x["started_at"] for x in earlier)
    loads = lake.in_memory(LOADS.name, names=[LOAD_ID, c.LOADED_AT]).drop_null().to_pylist()
    ids = {x[LOAD_ID] for x in loads if x[c.LOADED_AT] > seen_until}
    return records.where(is_new | F.coalesce(LOAD_ID, F.lit("")).isin("", *ids))


def _count_and_times() -> tuple[Column, Column, Column]:
    time = F.coalesce(F.unix_micros(c.PUT_TIME), F.lit(0))
    return F.count(F.lit(1)).alias("puts"), F.min(time).alias("first"), F.max(time).alias("last")


def _count_failures(records: DataFrame, counts: Counts) -> list[Row]:
    """Count each queue manager's failed puts and dead letters, whether or not they are predicted.

    Tools probe for SYSTEM objects, so those do not count.
    """
    is_own, has_failed = F.isnull(c.INBOUND_CHANNEL), F.coalesce(c.REASON, F.lit(0)) != 0
    is_dead = F.concat_ws(" ", *_TARGET).isin("", *dead_letter_queues(counts.lake))
    is_dead &= ~is_own & ~has_failed
    is_refused = has_failed & ~F.col(c.OBJECT_NAME).startswith("SYSTEM.")
    if records.where(is_dead | is_refused).isEmpty():
        return []
    # An event has no open options. A trace's failed MQOPEN is loaded only if it is for output.
    is_event = F.isnull(c.MESSAGE_ID) & F.isnull(c.APPLICATION) & F.isnull(c.BIND)
    is_unsure, own = is_event & F.col(c.REASON).isin(*_OF_ANY_OPEN), is_own & is_refused
    used = counts.hops.select(j.AT_QMGR, c.OBJECT_NAME).toDF(*_TARGET)
    used = used.union(counts.outcomes.select(*_TARGET))
    # A channel retries, and then uses the dead-letter queue. Otherwise the message is not there.
    message = [c.QMGR, c.MESSAGE_ID]
    tried = records.where(~is_own & is_refused).dropna(subset=message).dropDuplicates(message)
    sure, events, lost = (
        x.select(*_TARGET, c.PUT_TIME)
        for x in (
            records.where(is_dead | (own & ~is_unsure)),
            records.where(own & is_unsure).join(used, _TARGET, "left_semi"),
            tried.join(records.where(~has_failed).select(*message), message, "left_anti"),
        )
    )
    groups = sure.union(events).union(lost).groupBy(c.QMGR)
    latest = F.max_by(c.OBJECT_NAME, c.PUT_TIME)
    return groups.agg(latest, *_count_and_times()).collect()


def _stranded(
    records: DataFrame, counts: Counts, predicted: DispositionCounts, paths_of: OpenPaths
) -> Iterator[Doubt]:
    """Find the handles that MQ kept on a host which routing avoids, if their messages fail."""
    by_snapshot = defaultdict(list)
    for row in _unrouted_hosts(records, counts, predicted).collect():
        by_snapshot[row[c.SNAPSHOT_ID]].append(row)
    for name, rows in by_snapshot.items():
        paths, puts = paths_of(name), [Put(x[c.QMGR], x[RESOLVED], x[c.DEST_QMGR]) for x in rows]
        flows = paths.flows(puts)
        for put, row in zip(puts, rows, strict=True):
            place = (put.object_qmgr, put.object_name)
            default = paths.network.queue(*place).get(c.DEFBIND)
            if (row[c.BIND], default) == (Bind.AS_Q_DEF, DefBind.NOTFIXED):
                continue  # MQ chose the host, so the snapshot is out of date.
            # The record proves that the put itself succeeded.
            endings = (x for x in flows[put].endings if x.disposition != Disposition.REFUSED)
            if row[c.BIND] is None:  # An unbound message would pass a gateway's alias.
                endings = (x for x in endings if x.reason != Reason.UNKNOWN_ALIAS_BASE_Q)
            if harm := next((x for x in endings if x.is_harm), None):
                yield Doubt(
                    DoubtKind.RECORDED_ROUTE,
                    f"MQ sent messages ({row['puts']:,}) to {put.object_name} on "
                    f"{put.object_qmgr}, but {harm.detail}. Their handle may have been opened "
                    "before the records begin",
                    "Close and reopen the queue in the application, or repair the host",
                    from_epoch_micros(row["first"]),
                    from_epoch_micros(row["last"] + 1),
                    *place,
                    size=row["puts"],
                )


def _unrouted_hosts(records: DataFrame, counts: Counts, predicted: DispositionCounts) -> DataFrame:
    """Count the puts that can be bound, and went where no routed or recorded message arrives."""
    refs, used = snapshot_catalog(counts.lake).refs, {x.snapshot_id for x in predicted.counts}
    own = [x for x in refs if x.snapshot_id in used]
    snapshot = snapshot_at(
        counts.lake.spark,
        F.unix_micros(c.PUT_TIME),
        own if len(own) <= _MAX_SNAPSHOTS else timeline_starts(refs),
    ).alias(c.SNAPSHOT_ID)
    put, host = [c.SNAPSHOT_ID, *_TARGET], [c.SNAPSHOT_ID, c.DEST_QMGR, RESOLVED]
    dest, is_queue = F.col(c.DEST_QMGR), F.col(c.OBJECT_TYPE) == ObjectType.QUEUE.value
    hops = counts.current.select(snapshot, j.AT_QMGR, c.OBJECT_NAME, dest).toDF(*put, c.DEST_QMGR)
    hops = hops.union(counts.outcomes.select(snapshot, *_TARGET, dest))
    routed = hops.groupBy(*put).agg(F.collect_set(dest).alias("hosts"))
    sent = records.where(is_queue & (F.col(c.REASON) == 0)).withColumn(c.SNAPSHOT_ID, snapshot)
    is_chosen = (dest != F.col(c.QMGR)) & ~dest.eqNullSafe(F.col(c.OBJECT_QMGR))
    can_bind = ~F.col(c.BIND).eqNullSafe(Bind.NOT_FIXED.value) & F.isnotnull(RESOLVED)
    arrivals = sent.dropna(subset=[c.INBOUND_CHANNEL]).select(*put).distinct().toDF(*host)
    return (
        sent.where(is_chosen & can_bind)
        .groupBy(*put, *host[1:], c.BIND)
        .agg(*_count_and_times())
        .join(routed, put)
        .where(~F.array_contains("hosts", dest))
        .join(arrivals, host, "left_anti")
    )


def _assumes_binding(records: DataFrame, counts: Counts, paths_of: OpenPaths) -> bool:
    """Return whether all harm comes from taking DEFBIND for bind options that were not recorded.

    A binding does harm if it keeps a route that no record shows, or addresses a gateway's alias.
    """
    is_put = F.isnull(c.INBOUND_CHANNEL) & F.isnotnull(c.PUT_SEQ)
    targets = records.where(is_put).groupBy(*_TARGET).agg(F.count(c.BIND).alias("known"))
    is_first = F.col(j.HOP) == 1
    is_guess = is_first & F.col(c.BOUND) & (F.col(c.ROUTE_SOURCE) == RouteSource.SIMULATED.value)
    is_addressed = ~is_first & (F.col(c.REASON) == Reason.UNKNOWN_ALIAS_BASE_Q.value)
    is_harm = F.col(j.DISPOSITION).isin([x.value for x in HARMFUL])
    messages = counts.hops.groupBy(c.SNAPSHOT_ID, c.QMGR, c.PUT_SEQ).agg(
        F.max(F.when(is_first, F.col(c.OBJECT_NAME))).alias(c.OBJECT_NAME),
        F.max(is_harm | F.col(j.CAUSE).isin(*UNREADABLE_CAUSES)).alias("fails"),
        F.max(is_guess | is_addressed).alias("binds"),
    )
    is_assumed = F.coalesce(F.col("binds") & (F.col("known") == 0), F.lit(False))
    failing = messages.where("fails").join(targets, _TARGET, "left")
    if not failing.agg(F.min(is_assumed)).collect()[0][0]:
        return False
    for snapshot, qmgr, name in failing.select(c.SNAPSHOT_ID, *_TARGET).distinct().collect():
        put = Put(qmgr, name, bind=Bind.NOT_FIXED.value)
        if any(x.is_harm for x in paths_of(snapshot).flows([put])[put].endings):
            return False
    return True
