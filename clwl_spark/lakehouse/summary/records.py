"""Find the failures that MQ has recorded, but that the counts do not include.

The records are the events, traced calls and dead letters in `observed_routes`. A record that
matches a loaded put replaces that message's predicted result. The records that are left over can
only become doubts. One event can stand for many failures, and a failed MQOPEN for any number of
puts, so neither can be counted. Nor can a dead letter whose put is not loaded.

A *spell* is a series of failures on one queue and day, less than an hour apart. A *probe* is an
MQOPEN for input or inquiry, whose failure loses no message.

Source: SEMANTICS P83.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Final, NamedTuple

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.backlogs.corrections.model import MAX_SKEW
from clwl_spark.lakehouse.backlogs.corrections.records import is_on_dead_letter_queue
from clwl_spark.lakehouse.counts.covered_period import period_of
from clwl_spark.lakehouse.counts.reading import Counts, read_counts
from clwl_spark.lakehouse.counts.sums import bucket_start
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.time_ranges import END, TimeRanges
from clwl_spark.lakehouse.summary.doubt import Doubt, DoubtKind, ToleratedDoubt
from clwl_spark.lakehouse.summary.inquiry import Inquiry
from clwl_spark.mq.vocabulary import Bind, Disposition, Reason, RouteSource
from clwl_spark.routing.links.hops import OpenPaths, paths_by_snapshot
from clwl_spark.routing.paths.model import HARMFUL, UNREADABLE_CAUSES, Put
from clwl_spark.routing.paths.put_plans import UNKNOWN_NAME_REASONS
from clwl_spark.spark.frames import is_known_empty
from clwl_spark.tables import LOADS, OBSERVED_ROUTES, RUNS
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import DELAYED_UNTIL, RECORDED_AT, RECORDED_RESULTS, SHOWS_END
from clwl_spark.tables.counts import WEIGHT
from clwl_spark.tables.hops import AT_QMGR, CAUSE, DISPOSITION, HOP
from clwl_spark.tables.loading import FIRST_RECORD, LOAD_ID
from clwl_spark.tables.runs import NEWEST_PUT_TIME, OLDEST_PUT_TIME
from clwl_spark.tables.timestamps import (
    DAY,
    HOUR,
    format_micros,
    from_epoch_micros,
    to_epoch_micros,
)
from clwl_spark.time_options import TimeSpan

_OF_ANY_OPEN: Final = (2001, 2057, 2082, 2085, 2087, 2184, 2189)
"""The reason codes of events that an MQOPEN for input or inquiry can cause too."""
_ADMIN_PREFIX: Final = "SYSTEM.ADMIN."
"""These queues hold MQ's own records, and no application's messages."""
_EVIDENCE_QUEUES: Final = (
    "SYSTEM.ADMIN.CHANNEL.EVENT",
    "SYSTEM.ADMIN.CONFIG.EVENT",
    "SYSTEM.ADMIN.PERFM.EVENT",
    "SYSTEM.ADMIN.QMGR.EVENT",
    "SYSTEM.ADMIN.TRACE.ACTIVITY.QUEUE",
)
"""The queues whose records can change a message's result."""
_TARGET: Final = [c.QMGR, c.OBJECT_NAME]


class _Failures(NamedTuple):
    """Some records of failures on one queue.

    `first` and `last` are the times of the first and the last record, in microseconds.
    `may_be_probe` means that all may be failed probes, and `is_name_unknown` that all failed
    because a name is not defined.
    """

    qmgr: str
    queue: str
    first: int
    last: int
    records: int
    may_be_probe: bool
    is_name_unknown: bool


def recorded_failures(inquiry: Inquiry) -> Iterator[Doubt]:
    """Yield a doubt for each spell of recorded failures that the counts do not have."""
    records = _records(inquiry)
    hourly = [] if records is None else _undecided_failures(inquiry.whole_lake, records)
    if not hourly:
        return
    for spell in _spells(_uncounted(inquiry, hourly)):
        doubt = _as_doubt(spell, inquiry)
        # A job also reads records from before its period, but reports only those that are news.
        is_before_period = not doubt.span.overlaps(TimeSpan(inquiry.span.since))
        if not (is_before_period and _was_known_before_runs(doubt, inquiry)):
            yield doubt


def _as_doubt(spell: _Failures, inquiry: Inquiry) -> Doubt:
    """Build the doubt about a spell. It is tolerated for an undefined name that --accept names."""
    is_accepted = spell.is_name_unknown and inquiry.tolerance.names(Put(spell.qmgr, spell.queue))
    doubt_type = ToleratedDoubt if is_accepted else Doubt
    detail, remedy = _detail_and_remedy(spell)
    return doubt_type(
        DoubtKind.RECORDED_FAILURES,
        detail,
        remedy,
        since=from_epoch_micros(spell.first),
        until=from_epoch_micros(spell.last + 1),
        qmgr=spell.qmgr,
        subject=spell.queue,
        size=spell.records,
    )


def _detail_and_remedy(spell: _Failures) -> tuple[str, str]:
    first = format_micros(spell.first, "seconds")
    # These queues hold MQ's own events and traces, and count as failing only when they are full.
    if spell.queue in _EVIDENCE_QUEUES:
        detail = f"{spell.queue} on {spell.qmgr} was full at {first}, so MQ's records are missing"
        return detail, "Keep a reader of that queue running, or raise its MAXDEPTH"
    detail = (
        f"MQ recorded failures ({spell.records:,}) for {spell.queue} on {spell.qmgr} that the "
        f"counts do not have, from {first} on. They are in the table observed_routes"
    )
    remedy = f"Pass the records and the dead letters of {spell.qmgr} to `clwl diagnose` as files"
    return detail, remedy


def _was_known_before_runs(doubt: Doubt, inquiry: Inquiry) -> bool:
    """Return whether a doubt was already stored before the runs that a job is reporting began.

    A doubt that these runs stored themselves does not count as known. Otherwise a retry of the job
    would leave it out of its verdict.
    """
    found_at = inquiry.stored_doubts.get(doubt)
    return found_at is not None and all(found_at < run["started_at"] for run in inquiry.runs or ())


def assumed_binding(inquiry: Inquiry) -> Iterator[Doubt]:
    """Yield a doubt if all harm depends on bind options that MQ did not record.

    If a record of a put has no bind option, routing uses the queue's DEFBIND. The application may
    have chosen another one, with which the messages arrive.
    """
    records = _records(inquiry)
    if records is None:
        return
    harmed = inquiry.dispositions.harmed
    # A failure that MQ has recorded is real, whatever the bind options were.
    if not harmed or not records.where(_is_failure(inquiry.lake) & ~_may_be_probe()).isEmpty():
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

    A job also takes the records outside its period that no other run has reported.
    """
    lake = inquiry.lake
    if not (lake.exists(OBSERVED_ROUTES.name) and lake.exists(RUNS.name)):
        return None
    # `inquiry.runs` is None unless a job is reporting its runs.
    records = lake.read(OBSERVED_ROUTES.name) if inquiry.runs is None else _records_of_run(lake)
    return None if is_known_empty(records) else records


def _records_of_run(lake: Lake) -> DataFrame:
    """Return MQ's records that the job for the lake's period has to report.

    These are all records from the start of the period until the first put of a later run, and the
    older records that no earlier run can have seen.
    """
    since = lake.span.since
    columns = [OLDEST_PUT_TIME, NEWEST_PUT_TIME, "started_at"]
    runs = lake.in_memory(RUNS.name, names=columns).drop_null().to_pylist()
    earlier_runs = [run for run in runs if since and run[NEWEST_PUT_TIME] < since]
    until = lake.span.until
    later_puts = [run[OLDEST_PUT_TIME] for run in runs if until and run[OLDEST_PUT_TIME] >= until]
    end = min(later_puts, default=None)
    # Without an earlier run, none of the older records has been reported yet.
    if not (since and earlier_runs):
        return replace(lake, span=TimeSpan(None, end)).read(OBSERVED_ROUTES.name)

    last_run_start = max(run["started_at"] for run in earlier_runs)
    loads = lake.in_memory(LOADS.name, c.TABLE, [OBSERVED_ROUTES.name]).to_pylist()
    new_loads = [load for load in loads if load[c.LOADED_AT] and load[c.LOADED_AT] > last_run_start]
    # Unreported records normally start with the last put of the earlier runs, unless a later load
    # has older ones. A load that does not say counts from the start of the period.
    last_seen_put = max(run[NEWEST_PUT_TIME] for run in earlier_runs)
    start = min([last_seen_put, *(load[FIRST_RECORD] or since for load in new_loads)])
    records = replace(lake, span=TimeSpan(start, end)).read(OBSERVED_ROUTES.name)
    if is_known_empty(records):
        return records
    # Another program may have written records without a load.
    load_ids = [load[LOAD_ID] or "" for load in new_loads]
    is_newly_loaded = F.coalesce(LOAD_ID, F.lit("")).isin("", *load_ids)
    is_from_period_on = F.unix_micros(c.PUT_TIME) >= to_epoch_micros(since)
    return records.where(is_newly_loaded | is_from_period_on)


def _has_failed() -> Column:
    return F.coalesce(c.REASON, F.lit(0)) != 0


def _is_failure(lake: Lake) -> Column:
    """Select the records of dead letters, and of failed calls that concern applications."""
    # A dead letter shows as a channel's successful put to the dead-letter queue.
    is_dead_letter = is_on_dead_letter_queue(lake) & F.isnotnull(c.INBOUND_CHANNEL) & ~_has_failed()
    # Tools probe for SYSTEM objects, so those count only if they are full.
    is_probe = F.col(c.OBJECT_NAME).startswith("SYSTEM.") & (F.col(c.REASON) != Reason.Q_FULL.value)
    is_admin = F.col(c.OBJECT_NAME).startswith(_ADMIN_PREFIX)
    return is_dead_letter | (_has_failed() & ~is_probe & ~is_admin)


def _loses_evidence() -> Column:
    """Select the records which show that a queue for MQ's own events or traces was full."""
    return F.col(c.OBJECT_NAME).isin(*_EVIDENCE_QUEUES) & (F.col(c.REASON) == Reason.Q_FULL.value)


def _may_be_probe() -> Column:
    """Select the events whose MQOPEN may have been for input or inquiry."""
    # An event has no open options. A trace's failed MQOPEN is loaded only if it is for output.
    is_event = F.isnull(c.MESSAGE_ID) & F.isnull(c.APPLICATION) & F.isnull(c.BIND)
    # _OF_ANY_OPEN has the reason codes that an open can get whether or not it is for output.
    return is_event & F.coalesce(c.REASON, F.lit(0)).isin(*_OF_ANY_OPEN)


def _undecided_failures(lake: Lake, records: DataFrame) -> list[_Failures]:
    """Count, by queue and hour, the recorded failures that belong to no loaded message.

    The others already decide their messages' results, and so are in the counts. Records which show
    that one of MQ's own event or trace queues was full count as failures too.
    """
    failures = records.where(_is_failure(lake) | _loses_evidence())
    ((first_failure_time,),) = failures.agg(F.min(_record_time())).collect()
    if first_failure_time is None:
        return []

    # A record with an inbound channel is a put by a receiving channel, which tries again after a
    # failure. Such a record counts only if the message was never put successfully.
    is_channel_attempt = F.isnotnull(c.INBOUND_CHANNEL) & _has_failed()
    lost = _never_put_later(lake, failures.where(is_channel_attempt), first_failure_time)
    others = _without_result(lake, failures.where(~is_channel_attempt), first_failure_time)
    return _count_by_hour(others.unionByName(lost))


def _record_time() -> Column:
    """Return a record's time in microseconds, or 0 if it has none."""
    return F.coalesce(F.unix_micros(c.PUT_TIME), F.lit(0))


def _never_put_later(lake: Lake, attempts: DataFrame, since: int) -> DataFrame:
    """Return one of a channel's failed puts for each message that it never managed to put.

    `attempts` has the records of those failed puts. `since` is the time of the first failure, in
    microseconds. The search for successes starts MAX_SKEW earlier, because clocks can differ.
    """
    # A channel retries a failed put, and then tries the dead-letter queue. So a message is missing
    # only if no successful put of it was recorded.
    message_key = [c.QMGR, c.MESSAGE_ID]
    messages = attempts.dropna(subset=message_key).dropDuplicates(message_key)
    later = lake.read_times(OBSERVED_ROUTES.name, TimeRanges.of([(since - MAX_SKEW, END)]))
    successes = later.where(~_has_failed()).select(*message_key)
    return messages.join(successes, message_key, "left_anti")


def _without_result(lake: Lake, failures: DataFrame, since: int) -> DataFrame:
    """Return the failure records, except those that already show how a loaded message ended.

    `since` is the time of the first failure, in microseconds.
    """
    # `recorded_results` has a row for each loaded message that MQ recorded. RECORDED_AT is the time
    # of its last record, and SHOWS_END is true if a record shows how it ended.
    is_recent = F.col(RECORDED_AT) >= F.timestamp_micros(F.lit(since))
    results = lake.read_or_empty(RECORDED_RESULTS.name).where(is_recent & F.col(SHOWS_END))
    decided = results.select(c.MESSAGE_ID, F.col(RECORDED_AT).alias(c.PUT_TIME))
    return failures.join(decided, decided.columns, "left_anti")


def _count_by_hour(failures: DataFrame) -> list[_Failures]:
    """Group failure records by queue manager, queue and hour, and return the groups in order."""
    time = _record_time()
    hour = bucket_start(F.col(c.PUT_TIME), HOUR).alias("hour")
    is_name_unknown = F.coalesce(c.REASON, F.lit(0)).isin(*UNKNOWN_NAME_REASONS)
    # The minimum of a condition is true if the condition holds for all records.
    totals = failures.groupBy(*_TARGET, hour).agg(
        F.min(time), F.max(time), F.count(time), F.min(_may_be_probe()), F.min(is_name_unknown)
    )
    return sorted(
        _Failures(qmgr or "", queue, first, last, records, are_probes, are_unknown)
        for qmgr, queue, _hour, first, last, records, are_probes, are_unknown in totals.collect()
    )


def _uncounted(inquiry: Inquiry, hourly: Sequence[_Failures]) -> Iterator[_Failures]:
    """Yield the recorded failures that the predicted failures do not explain.

    Each failing message in the counts explains one record of the same queue manager and hour.
    Possible probes of a queue that no message is put to are left out.
    """
    counts = _counts_covering(inquiry, hourly)
    counted = _counted_failures(counts)
    only_probed = _only_probed_queues(hourly, counts)

    for failures in hourly:
        if failures.may_be_probe and (failures.qmgr, failures.queue) in only_probed:
            continue
        qmgr_and_hour = (failures.qmgr, failures.first // HOUR * HOUR)
        # A full event or trace queue means that records are missing, which no count can explain.
        is_lost_evidence = failures.queue in _EVIDENCE_QUEUES
        explained = 0 if is_lost_evidence else min(counted[qmgr_and_hour], failures.records)
        counted[qmgr_and_hour] -= explained
        if explained < failures.records:
            yield failures._replace(records=failures.records - explained)


def _counts_covering(inquiry: Inquiry, hourly: Sequence[_Failures]) -> Counts:
    """Read the hourly counts of the period, and of the days of any failures before it."""
    span = inquiry.span
    first = min(failures.first for failures in hourly)
    if span.since and first < to_epoch_micros(span.since):
        midnight = from_epoch_micros(first // DAY * DAY)
        span = TimeSpan(midnight, span.until)
    return read_counts(inquiry.whole_lake.during(span), HOUR)


def _only_probed_queues(hourly: Sequence[_Failures], counts: Counts) -> set[tuple[str, str]]:
    """Return the (queue manager, queue) pairs whose failed opens probably lost no message.

    Their failures may be probes, and no counted message is put to them.
    """
    probed = {(failures.qmgr, failures.queue) for failures in hourly if failures.may_be_probe}
    if not probed:
        return set()
    targets = counts.outcomes.select(*_TARGET).union(counts.hops.select(AT_QMGR, c.OBJECT_NAME))
    targets = targets.where(F.col(c.OBJECT_NAME).isin([queue for _, queue in probed]))
    return probed.difference(targets.distinct().collect())


def _counted_failures(counts: Counts) -> Counter[tuple[str, int]]:
    """Return the number of failing messages in the counts, by (queue manager, start of hour).

    If later hops were not routed, only the puts that their own sender refused are known.
    """
    if counts.hops.isEmpty():
        rows = counts.outcomes.where(F.col(c.REASON) != 0).select(c.QMGR, c.PUT_TIME, WEIGHT)
    else:
        # A message that only waits has not failed. `current` has the hops after any waits, and a
        # message that waited fails when its wait ends, at DELAYED_UNTIL.
        failing = [harm.value for harm in HARMFUL - {Disposition.WAITING}]
        rows = counts.current.where(F.col(DISPOSITION).isin(failing))
        rows = rows.select("final_qmgr", F.coalesce(DELAYED_UNTIL, c.PUT_TIME), WEIGHT)
    hour = bucket_start(F.col("time"), HOUR).alias("hour")
    sums = rows.toDF("place", "time", WEIGHT).groupBy("place", hour).agg(F.sum(WEIGHT))
    return Counter({(qmgr, start): messages for qmgr, start, messages in sums.collect()})


def _spells(hourly: Iterable[_Failures]) -> list[_Failures]:
    """Join a queue's failures of one day that are less than an hour apart."""
    spells: list[_Failures] = []
    for failures in hourly:
        if spells and _continues(spells[-1], failures):
            records = spells[-1].records + failures.records
            is_name_unknown = spells[-1].is_name_unknown and failures.is_name_unknown
            spells[-1] = spells[-1]._replace(
                last=failures.last, records=records, is_name_unknown=is_name_unknown
            )
        else:
            spells.append(failures)
    return spells


def _continues(earlier: _Failures, later: _Failures) -> bool:
    is_same_queue = (earlier.qmgr, earlier.queue) == (later.qmgr, later.queue)
    is_same_day = earlier.last // DAY == later.first // DAY
    return is_same_queue and is_same_day and later.first - earlier.last < HOUR


def _assumes_binding(records: DataFrame, counts: Counts, paths_of: OpenPaths) -> bool:
    """Return whether every failure may be an artifact of an assumed bind option.

    Routing takes the queue's DEFBIND if MQ did not record the option. The result is true if each
    failing message depends on such a binding, and would arrive with BIND_NOT_FIXED.
    """
    failing = _with_known_binds(_failing_messages(counts), records)
    # `binds` means that a failing message may depend on a binding.
    is_assumed = F.coalesce(F.col("binds") & (F.col("known_binds") == 0), F.lit(False))
    ((are_all_assumed,),) = failing.agg(F.min(is_assumed)).collect()
    if not are_all_assumed:
        return False
    # The binding is to blame only if the same puts would arrive without it.
    targets = failing.select(c.SNAPSHOT_ID, *_TARGET).distinct().collect()
    for snapshot_id, qmgr, queue in targets:
        put = Put(qmgr, queue, bind=Bind.NOT_FIXED.value)
        if any(ending.is_harm for ending in paths_of(snapshot_id).flows([put])[put].endings):
            return False
    return True


def _with_known_binds(failing: DataFrame, records: DataFrame) -> DataFrame:
    """Add `known_binds`: how many recorded puts to a message's target show their bind option."""
    # These are the records of applications' own puts, which no channel made, and which match a row
    # of `messages`.
    is_put = F.isnull(c.INBOUND_CHANNEL) & F.isnotnull(c.PUT_SEQ)
    targets = records.where(is_put).groupBy(*_TARGET).agg(F.count(c.BIND).alias("known_binds"))
    return failing.join(targets, _TARGET, "left")


def _failing_messages(counts: Counts) -> DataFrame:
    """Return the messages that fail, with their target. `binds` says that a binding may be why."""
    is_first_hop = F.col(HOP) == 1
    is_simulated = F.col(c.ROUTE_SOURCE) == RouteSource.SIMULATED.value
    # A binding can be to blame in two ways. It can keep the message on a route that was only
    # simulated, and that no record shows. Or it can address the message to a gateway, whose alias
    # then cannot be resolved.
    has_guessed_route = is_first_hop & F.col(c.BOUND) & is_simulated
    fails_on_alias = ~is_first_hop & (F.col(c.REASON) == Reason.UNKNOWN_ALIAS_BASE_Q.value)
    is_harm = F.col(DISPOSITION).isin([harm.value for harm in HARMFUL])
    # Each group is the hops of one path. A message also fails if it reaches a queue that can never
    # be read, which UNREADABLE_CAUSES stand for.
    messages = counts.current.groupBy(c.SNAPSHOT_ID, c.QMGR, c.PUT_SEQ).agg(
        F.max(F.when(is_first_hop, F.col(c.OBJECT_NAME))).alias(c.OBJECT_NAME),
        F.max(is_harm | F.col(CAUSE).isin(*UNREADABLE_CAUSES)).alias("fails"),
        F.max(has_guessed_route | fails_on_alias).alias("binds"),
    )
    return messages.where(F.col("fails"))
