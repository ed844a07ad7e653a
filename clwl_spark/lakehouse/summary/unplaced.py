"""Find the messages whose result depends on when a definition changed. Source: SEMANTICS S6.

A timeline keeps an object's old definition while the time of its change is open. This module
follows the puts of that time under the new definition too, and compares the results.

A *gap* is the period in which one such change was made at some unknown time, and during it the
change is *open*. The `counted` flow of a put is its path under the old definition, which the counts
use. Its `possible` flow is the path with the open changes applied.

Each of a `CapturePair`'s `differences` is one changed object, which a gap identifies by the
change's `qmgr` and `label`.
"""

import math
from bisect import bisect_right
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import datetime
from functools import lru_cache, partial
from itertools import chain
from typing import Final, NamedTuple

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.backlogs.corrections.records import PUT_KEY, has_records
from clwl_spark.lakehouse.backlogs.routes import plan_privately
from clwl_spark.lakehouse.counts.held import has_held, held_counts
from clwl_spark.lakehouse.counts.sums import put_key
from clwl_spark.lakehouse.events.differences import (
    CapturePair,
    Difference,
    apply_differences,
    closest_to,
    harmed_shares,
)
from clwl_spark.lakehouse.events.gaps import Gap, GapKind
from clwl_spark.lakehouse.events.periods import snapshot_periods
from clwl_spark.lakehouse.events.placing import lowered_depth
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.time_ranges import micros_or
from clwl_spark.lakehouse.summary.doubt import Doubt, DoubtKind, of_kind
from clwl_spark.lakehouse.summary.inquiry import Inquiry
from clwl_spark.mq.algorithm.resolution import REQUEST, Request
from clwl_spark.mq.vocabulary import Bind, Persistence
from clwl_spark.routing.arrow_rows import as_tuples
from clwl_spark.routing.intake.messages import valid_messages
from clwl_spark.routing.paths.channels import Crossing, Link
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.flows import Flow
from clwl_spark.routing.paths.model import Put
from clwl_spark.routing.paths.network import Network
from clwl_spark.routing.paths.queues import length_limits
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.routing.plans.class_counts import by_class
from clwl_spark.routing.plans.classes import COUNT, GREATEST
from clwl_spark.rows import without_empty
from clwl_spark.snapshots.catalog import SnapshotRef, snapshot_catalog, timeline_starts
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.tables import AUTHORITIES, LISTENERS, MESSAGES, TIMELINE_GAPS
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import (
    HELD_PATH_ID,
    HELD_PATHS,
    LEFT_AT,
    PART,
    RECORDED_RESULTS,
    SHOWS_END,
    WAIT_END,
    Part,
    WaitEnd,
)
from clwl_spark.tables.counts import FIRST_PUT, LAST_PUT, WEIGHT
from clwl_spark.tables.hops import AT_QMGR
from clwl_spark.tables.timestamps import LAST, format_timestamp, from_epoch_micros, to_epoch_micros
from clwl_spark.time_options import TimeSpan


class _Wording(NamedTuple):
    """The kind and the text templates of a doubt."""

    kind: DoubtKind
    detail: str
    remedy: str


_STATE_THE_ZONE: Final = (
    "Set time_zone to the zone of {qmgr}, and run the job on that day's dumps again. If it is set, "
    "capture the status together with the dump"
)
DELETION: Final = _Wording(
    DoubtKind.INCOMPLETE_CHANGE,
    "queue {name} on {qmgr} was deleted at an unknown time after {time}, so some of its "
    "messages ({count:,}) may have failed",
    "Check that its applications had stopped. With CONFIGEV(ENABLED), an event shows the time",
)
_MAY_HAVE_FAILED: Final = {
    GapKind.DELETED_QUEUE: DELETION,
    GapKind.UNDATED_CHANGE: _Wording(
        DoubtKind.INCOMPLETE_CHANGE,
        "{subject} changed at an unknown time after {time}, and messages ({count:,}) that count "
        "as arrived would not arrive with that change",
        "Check when it was made. A dump with ALTDATE and ALTTIME shows the time, and so does an "
        "event with CONFIGEV(ENABLED)",
    ),
    GapKind.UNKNOWN_ZONE: _Wording(
        DoubtKind.INCOMPLETE_CHANGE,
        "{subject} changed at a local time whose zone is not certain, and messages ({count:,}) "
        "that count as arrived would not arrive with that change",
        _STATE_THE_ZONE,
    ),
    GapKind.POSTPONED_CHANGE: _Wording(
        DoubtKind.INFERRED_HARM,
        "{subject} changed at {time}, and messages ({count:,}) that count as arrived failed unless "
        "another object changed before its ALTDATE and ALTTIME too",
        "Load the configuration events or an activity trace of that time",
    ),
}
_MAY_HAVE_ARRIVED: Final = _Wording(
    DoubtKind.ASSUMED_TIME_ZONE,
    "{subject} changed at a local time whose zone is not certain, and messages ({count:,}) that "
    "count as undelivered would arrive with that change",
    _STATE_THE_ZONE,
)
_MAY_BE_SHUT_OUT: Final = _Wording(
    DoubtKind.INCOMPLETE_CHANGE,
    "{subject} changed at an unknown time after {time}, and with that change a channel may not "
    "deliver messages ({count:,}) that count as arrived",
    "Check when it was made, and look for channel errors in the error logs of {qmgr} and its "
    "partners",
)
_OBSTACLES: Final = {LISTENERS.name: ("LISTENER", "PORT"), AUTHORITIES.name: ("AUTHORITY",)}
"""By table, the causes of a channel's faults that a change leads to, but that no file can prove."""
CHANGE_DOUBTS: Final = (
    DoubtKind.INCOMPLETE_CHANGE,
    DoubtKind.INFERRED_HARM,
    DoubtKind.ASSUMED_TIME_ZONE,
)


class _Finding(NamedTuple):
    """Messages from `since` until `until` that would end differently after a gap's change."""

    gap: Gap
    wording: _Wording
    since: datetime
    until: datetime
    messages: float


class _Share(NamedTuple):
    """The share of a put's messages that would end differently after a gap's change."""

    gap: Gap
    wording: _Wording
    share: float


class _Backlog(NamedTuple):
    """The messages that leave a transmission queue together. Times are in microseconds."""

    left_at: int
    first_put: int
    last_put: int
    messages: int


class _Interval(NamedTuple):
    """A time in which the same snapshot is in force, and the same changes are open.

    Attributes:
        in_scope: the changes that can affect each put; the other puts are left out.
        traffic: the number of each put's messages.
    """

    since: datetime
    until: datetime
    snapshot_id: str
    changes: dict[Difference, Gap]
    in_scope: dict[Put, list[Difference]]
    traffic: Counter[Put]


def unplaced_changes(inquiry: Inquiry, kind: DoubtKind) -> list[Doubt]:
    """Return the doubts of one kind about changes whose time is not known.

    All kinds in CHANGE_DOUBTS come from one search, whose result the inquiry keeps for the next
    call.
    """
    if CHANGE_DOUBTS not in inquiry.memo:
        inquiry.memo[CHANGE_DOUBTS] = list(_find_doubts(inquiry))
    return of_kind(inquiry.memo[CHANGE_DOUBTS], kind)


def _find_doubts(inquiry: Inquiry) -> Iterator[Doubt]:
    """Compare each capture that has open changes with the next, and yield a doubt per change."""
    lake = inquiry.whole_lake
    gaps_by_capture = _read_gaps(inquiry)
    if not (gaps_by_capture and lake.exists(MESSAGES.name)):
        return

    periods = snapshot_periods(lake)
    findings_by_gap = defaultdict(list)
    for capture_id, gaps in gaps_by_capture.items():
        # Only the next capture has the new definitions to compare with.
        next_capture = periods[capture_id].next if capture_id in periods else None
        if not next_capture:
            continue
        before = Network(Snapshot.of(lake, capture_id))
        pair = CapturePair(before, Network(Snapshot.of(lake, next_capture.snapshot_id)))
        for finding in (*_compare(inquiry, pair, gaps), *_overflows(inquiry, pair, gaps)):
            findings_by_gap[finding.gap, finding.wording].append(finding)
    for findings in findings_by_gap.values():
        yield _as_doubt(findings, inquiry.span)


def open_changes(inquiry: Inquiry) -> list[Gap]:
    """Return the gaps of the changes whose time is open during an inquiry's period."""
    return list(chain.from_iterable(_read_gaps(inquiry).values()))


def _read_gaps(inquiry: Inquiry) -> dict[str, list[Gap]]:
    """Return the period's changes whose time is open, by the capture that precedes them."""
    gaps_by_capture = defaultdict(list)
    # _MAY_HAVE_FAILED has an entry for each kind of gap that is about a changed definition.
    kinds = [kind.value for kind in _MAY_HAVE_FAILED]
    for row in inquiry.whole_lake.in_memory(TIMELINE_GAPS.name, c.KIND, kinds).to_pylist():
        capture_id = row.pop(c.SNAPSHOT_ID)
        gap = Gap(**row)
        if TimeSpan(gap.since, gap.until).overlaps(inquiry.span):
            gaps_by_capture[capture_id].append(gap)
    return gaps_by_capture


def _as_doubt(findings: Sequence[_Finding], checked: TimeSpan) -> Doubt:
    """Sum the findings about one gap, and limit their period to the one that was checked."""
    gap = findings[0].gap
    kind, detail, remedy = findings[0].wording
    messages = sum(finding.messages for finding in findings)
    count = math.ceil(round(messages, 6))  # An error of floating point must not add a message.
    values = {
        "name": gap.object,
        "qmgr": gap.qmgr,
        "subject": gap.qmgr if gap.object == gap.qmgr else f"{gap.object} on {gap.qmgr}",
        "time": format_timestamp(gap.since, "seconds"),
        "count": count,
    }
    since = min(finding.since for finding in findings)
    until = max(finding.until for finding in findings)
    span = TimeSpan(since, until) & checked
    detail = detail.format(**values)
    remedy = remedy.format(**values)
    return Doubt(kind, detail, remedy, span.since, span.until, gap.qmgr, gap.object, count)


def _compare(inquiry: Inquiry, pair: CapturePair, gaps: Sequence[Gap]) -> list[_Finding]:
    """Return the messages between two captures that would end differently after an open change."""
    intervals = _affected_intervals(inquiry, pair, gaps)
    if not intervals:
        return []
    # This calls `_follow` with the lake's tables, in a private session if that saves Spark jobs.
    rule_set = inquiry.context.rule_set()
    return plan_privately(partial(_follow, intervals, rule_set), inquiry.whole_lake, rule_set)


def _affected_intervals(
    inquiry: Inquiry, pair: CapturePair, gaps: Sequence[Gap]
) -> list[_Interval]:
    """Divide the gaps into intervals, and return those in which an open change can affect a put."""
    # `steps` are the snapshots whose definitions can differ from the previous one's. Those that
    # change only a channel's status are left out.
    steps = timeline_starts(snapshot_catalog(inquiry.whole_lake).refs)
    step_starts = [from_epoch_micros(step.valid_from) for step in steps]
    edges = {time for gap in gaps for time in (gap.since, gap.until) if time}
    bounds = sorted(edges | {time for time in step_starts if min(edges) < time < max(edges)})
    # `count_puts` counts undefined names together, so it gets every name of either capture.
    without_deletions = [change for change in pair.differences if not change.is_deletion]
    known = apply_differences(pair.before.snapshot, without_deletions)
    rows = (row for change in pair.differences for row in (*change.old, *change.new))
    counts = count_puts(inquiry, known, bounds, length_limits(row.get(c.MAXMSGL) for row in rows))

    intervals = []
    for index, traffic in sorted(counts.items()):
        since = bounds[index]
        until = bounds[index + 1]
        changes = _open_changes(pair, gaps, since, until)
        in_scope = without_empty(
            {put: [change for change in changes if put in pair.scope(change)] for put in traffic}
        )
        if in_scope:
            in_force = steps[max(bisect_right(step_starts, since) - 1, 0)].snapshot_id
            intervals.append(_Interval(since, until, in_force, changes, in_scope, traffic))
    return intervals


def _open_changes(
    pair: CapturePair, gaps: Sequence[Gap], since: datetime, until: datetime
) -> dict[Difference, Gap]:
    """Return the changes that may or may not have been made in an interval, with their gaps."""
    # No gap begins or ends within an interval, so it is enough to test the interval's start. A gap
    # without an end is still open.
    open_gaps = {
        (gap.qmgr, gap.object): gap for gap in gaps if gap.since <= since < (gap.until or until)
    }
    return {
        change: open_gaps[change.qmgr, change.label]
        for change in pair.differences
        if (change.qmgr, change.label) in open_gaps
    }


def _follow(
    intervals: Sequence[_Interval], rule_set: RuleSet, source: TableSource
) -> list[_Finding]:
    """Return the messages of each interval that would end differently with its open changes."""

    @lru_cache(maxsize=4)
    def paths_with(snapshot_id: str, changes: frozenset[Difference]) -> Paths:
        snapshot = apply_differences(Snapshot.of(source, snapshot_id), changes)
        return Paths(Network(snapshot), rule_set)

    findings: list[_Finding] = []
    for interval in intervals:
        puts = list(interval.in_scope)
        counted = paths_with(interval.snapshot_id, frozenset()).flows(puts)
        possible = paths_with(interval.snapshot_id, frozenset(interval.changes)).flows(puts)
        for put in puts:
            findings.extend(_findings_of_put(interval, put, counted[put], possible[put]))
    return findings


def _findings_of_put(
    interval: _Interval, put: Put, counted: Flow, possible: Flow
) -> Iterator[_Finding]:
    """Yield how many of a put's messages in an interval would end differently, and why."""
    # Suspect the changes on the queue managers that the put passes through, if there are any.
    closest = closest_to(interval.in_scope[put], counted, possible)
    suspects = [interval.changes[change] for change in closest]
    shares = list(_changed_result_shares(counted, possible, suspects))
    # Even if the messages end as before, a changed listener or authority may stop a channel.
    if not shares:
        shares = list(_obstructed_shares(counted, possible, interval.changes))
    for gap, wording, share in shares:
        yield _Finding(gap, wording, interval.since, interval.until, share * interval.traffic[put])


def _changed_result_shares(
    counted: Flow, possible: Flow, suspects: Sequence[Gap]
) -> Iterator[_Share]:
    """Yield the share of a put's messages that would end differently with the open changes.

    There is at most one item. It names the gap among the `suspects` that is the likeliest cause.
    """
    # Each flow has two shares: the messages that fail or wait, and those that never arrive.
    shares = zip(harmed_shares(counted), harmed_shares(possible), strict=True)
    increases = [new - old for old, new in shares]
    if max(increases) > 0:
        gap = _at_fault(possible, suspects)
        yield _Share(gap, _MAY_HAVE_FAILED[GapKind(gap.kind)], max(increases))
        return
    # The change does no new harm, but may have repaired some. That is a doubt only if it has a
    # time, in an uncertain zone. Otherwise the failures stand, as the earlier capture shows them.
    timed = [gap for gap in suspects if gap.kind == GapKind.UNKNOWN_ZONE]
    if timed and min(increases) < 0:
        yield _Share(_at_fault(counted, timed), _MAY_HAVE_ARRIVED, -min(increases))


def _obstructed_shares(
    counted: Flow, possible: Flow, changes: Mapping[Difference, Gap]
) -> Iterator[_Share]:
    """Yield the share of a put's messages whose channel an open change may keep from working.

    Such a change concerns a listener or an authority. Only the faults that are new in the
    `possible` flow count, and each gap gets one item.
    """
    # A crossing is the transfer over one channel. Its doubts say why the snapshot cannot show that
    # the channel works.
    known_doubts = {
        (crossing.link, doubt.cause) for crossing in counted.crossings for doubt in crossing.doubts
    }
    opened = {hop.place.object_name for hop in possible.hops}
    shares: dict[Gap, float] = defaultdict(float)
    for crossing, share in _crossings_with_shares(possible):
        new_causes = {
            doubt.cause
            for doubt in crossing.doubts
            if (crossing.link, doubt.cause) not in known_doubts
        }
        obstacle = _likeliest_obstacle(changes, crossing.link, new_causes, opened)
        if obstacle is not None:
            shares[changes[obstacle]] += share
    for gap, share in shares.items():
        yield _Share(gap, _MAY_BE_SHUT_OUT, min(share, 1.0))


def _crossings_with_shares(flow: Flow) -> Iterator[tuple[Crossing, float]]:
    """Yield each transfer over a channel, with the share of a put's messages that make it."""
    # `visits` is how often a message reaches a hop on average, and `transfer.share` is the part of
    # those messages that leaves by one route.
    for flow_hop, visits in zip(flow.flow_hops, flow.visits, strict=True):
        for transfer in flow_hop.transfers:
            if transfer.crossing:
                yield transfer.crossing, visits * transfer.share


def _likeliest_obstacle(
    changes: Iterable[Difference], link: Link, causes: set[str], opened: set[str]
) -> Difference | None:
    """Return the change that explains a channel's new faults; None if no change does.

    One on the receiver is preferred, and then one that names an object which the put opens.

    Args:
        link: the channel, from its sender `qmgr` to its receiver `dest`.
        causes: those of its new faults. `_OBSTACLES` lists which of them each table can explain.
        opened: the names that the put opens on its way.
    """
    suspects = [
        change
        for change in changes
        if change.qmgr in (link.qmgr, link.dest)
        and causes.intersection(_OBSTACLES.get(change.table, ()))
    ]
    return max(
        suspects, key=lambda change: (change.qmgr == link.dest, change.name in opened), default=None
    )


def _overflows(inquiry: Inquiry, pair: CapturePair, gaps: Sequence[Gap]) -> Iterator[_Finding]:
    """Yield a finding for each transmission queue that a lowered MAXDEPTH may have made overflow.

    The counts use the old limit during the gap. The finding has the number of messages by which the
    queue exceeded the new limit when it was deepest.
    """
    # The value is the new MAXDEPTH if a change lowers that of a transmission queue, and else None.
    limits = {(change.qmgr, change.label): lowered_depth(change) for change in pair.differences}
    for gap in gaps:
        limit = limits.get((gap.qmgr, gap.object))
        if limit is None:
            continue
        findings = list(_excess_at_peaks(inquiry, gap, limit))
        if findings:
            yield max(findings, key=lambda finding: finding.messages)


def _excess_at_peaks(inquiry: Inquiry, gap: Gap, limit: int) -> Iterator[_Finding]:
    """Yield a finding for each time that a gap's transmission queue held more than `limit`.

    `limit` is the queue's lowered MAXDEPTH. A finding's messages are the excess, which the queue
    would have refused if the change had been made by then.
    """
    backlogs = _backlogs(inquiry, gap)
    for backlog in backlogs:
        # The queue is deepest when a backlog's last message is put.
        peak = backlog.last_put
        depth = sum(other.messages for other in backlogs if other.first_put <= peak < other.left_at)
        excess = depth - limit
        since = max(from_epoch_micros(backlog.first_put), gap.since)
        until = from_epoch_micros(backlog.last_put + 1)
        is_in_period = since < until and TimeSpan(since, until).overlaps(inquiry.span)
        if excess > 0 and is_in_period:
            yield _Finding(gap, _MAY_HAVE_FAILED[GapKind(gap.kind)], since, until, excess)


def _backlogs(inquiry: Inquiry, gap: Gap) -> list[_Backlog]:
    """Return the messages that wait during a gap on the transmission queue that it names."""
    lake = inquiry.whole_lake
    if not has_held(lake):
        return []
    # `held_paths` has a WAIT row for each wait on a path. A message that the full queue refused
    # never was on it. A null LEFT_AT means that the message is still waiting.
    is_refused = F.col(WAIT_END).eqNullSafe(WaitEnd.REFUSED.value)
    left_at = F.coalesce(F.unix_micros(LEFT_AT), F.lit(LAST)).alias(LEFT_AT)
    waits = (
        lake.read(HELD_PATHS.name)
        .where((F.col(PART) == Part.WAIT.value) & ~is_refused)
        .where((F.col(AT_QMGR) == gap.qmgr) & (F.col(c.XMITQ) == gap.object))
        .select(HELD_PATH_ID, left_at)
        .where(F.col(LEFT_AT) > to_epoch_micros(gap.since))
        .distinct()
    )

    # Count the messages with those waits that were put before the gap ends, by when they leave.
    gap_end = micros_or(gap.until, LAST)
    counts = held_counts(lake).where(F.unix_micros(FIRST_PUT) < gap_end)
    by_departure = counts.join(waits, HELD_PATH_ID).groupBy(LEFT_AT)
    sums = by_departure.agg(
        F.min(F.unix_micros(FIRST_PUT)), F.max(F.unix_micros(LAST_PUT)), F.sum(WEIGHT)
    )
    return [_Backlog(*row) for row in sums.collect()]


def _at_fault(flow: Flow, gaps: Sequence[Gap]) -> Gap:
    """Return the gap that is most likely to blame for the failures in a flow.

    A gap whose object a failure names is preferred, and then one whose object the put opens.
    """
    # `eventual` has the endings after all waiting messages have been sent.
    harms = [ending for ending in (*flow.endings, *flow.eventual) if ending.is_harm]
    blamed = {name for ending in harms for name in (ending.object, ending.channel)}
    opened = {hop.place.object_name for hop in flow.hops}
    return max(gaps, key=lambda gap: (gap.object in blamed, gap.object in opened))


def count_puts(
    inquiry: Inquiry, known: Snapshot, bounds: Sequence[datetime], lengths: Sequence[int]
) -> dict[int, Counter[Put]]:
    """Count each put's messages in the intervals between `bounds`, as {interval: {put: count}}.

    Interval 0 is from `bounds[0]` to `bounds[1]`. Messages whose end MQ has recorded are left out.

    Args:
        known: a snapshot. Puts to the names that it does not define are counted together.
        lengths: length limits. Messages on different sides of one are counted as separate puts.
    """
    lake = inquiry.lake.during(TimeSpan(bounds[0], bounds[-1]))
    # Rows that routing would reject are left out. With `known` in force from the first bound on,
    # none is rejected for lack of a snapshot.
    capture = SnapshotRef(known.snapshot_id, to_epoch_micros(bounds[0]))
    messages = valid_messages(_undecided_messages(lake), [capture])
    groups = _count_alike(messages, bounds, lengths)
    collect_by_class = by_class(known, inquiry.context.rule_set())
    rows = as_tuples(collect_by_class(groups))

    traffic: dict[int, Counter[Put]] = defaultdict(Counter)
    for interval, _exceeded, bind, persistent, *request, longest, count in rows:
        put = Put.of(Request(*request), bind or Bind.AS_Q_DEF.value, longest)
        put = replace(put, persistence=Persistence.of(persistent))
        traffic[interval][put] += count
    return traffic


def _undecided_messages(lake: Lake) -> DataFrame:
    """Return the messages whose end none of MQ's records shows."""
    messages = lake.read(MESSAGES.name)
    if not has_records(lake):
        return messages
    # `recorded_results` has a row for each message that MQ recorded, with SHOWS_END set if a record
    # shows how it ended. `put_key` hashes the columns that identify a message.
    decided = lake.read_or_empty(RECORDED_RESULTS.name).where(SHOWS_END)
    decided_keys = decided.select(put_key().alias(PUT_KEY))
    return messages.withColumn(PUT_KEY, put_key()).join(decided_keys, PUT_KEY, "left_anti")


def _count_alike(
    messages: DataFrame, bounds: Sequence[datetime], lengths: Sequence[int]
) -> DataFrame:
    """Count the messages that have the same interval, the same put and a similar length.

    A message's `interval` is the index of the last of the `bounds` up to its put time, and
    `exceeded` is the number of length limits that it exceeds. Each group also gets its greatest
    length.
    """
    time = F.unix_micros(c.PUT_TIME)
    edges = F.array(*(F.lit(to_epoch_micros(bound)) for bound in bounds))
    interval = F.size(F.filter(edges, lambda edge: edge <= time)) - 1
    length = F.greatest(F.coalesce(c.MSG_LENGTH, F.lit(0)), F.lit(0))
    limits = F.array(*map(F.lit, (0, *lengths)))
    exceeded = F.size(F.filter(limits, lambda limit: length > limit))
    return (
        messages.withColumns({"interval": interval, "exceeded": exceeded})
        .groupBy("interval", "exceeded", c.BIND, c.PERSISTENT, *REQUEST)
        .agg(F.max(length).alias(GREATEST), F.count(F.lit(1)).alias(COUNT))
    )
