"""Find the puts before the first capture whose definitions may have been others. Source: S9.

Such puts are routed with a copy of the first capture. That is only an assumption, unless the
ALTDATE of each object that a put depends on shows that it has not changed since the put.
"""

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping
from datetime import datetime
from functools import partial
from typing import Final, NamedTuple

from clwl_spark.lakehouse.backlogs.routes import plan_privately
from clwl_spark.lakehouse.events.alterations import possible_times
from clwl_spark.lakehouse.events.periods import snapshot_periods
from clwl_spark.lakehouse.stored_snapshots.clocks import zones_of
from clwl_spark.lakehouse.stored_snapshots.fact_times import FactTimes
from clwl_spark.lakehouse.summary.doubt import UNDELIVERED, Doubt, DoubtKind
from clwl_spark.lakehouse.summary.inquiry import Inquiry
from clwl_spark.lakehouse.summary.unplaced import count_puts
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.flows import Flow
from clwl_spark.routing.paths.model import Ending, Put
from clwl_spark.routing.paths.network import Network
from clwl_spark.routing.paths.queues import length_limits
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.rows import Row
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.snapshot import LEADS_TO, Snapshot
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.snapshots.views import DEFAULT_OBSERVER
from clwl_spark.tables import (
    CLUSTER_CHANNELS,
    MESSAGE_CHANNELS,
    MESSAGES,
    QUEUE_MANAGERS,
    QUEUES,
    SUBSCRIPTIONS,
    TOPICS,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import format_timestamp, from_epoch_micros
from clwl_spark.time_options import TimeSpan

_NAME_COLUMNS: Final = {
    QUEUES.name: c.QUEUE,
    CLUSTER_CHANNELS.name: c.CHANNEL,
    MESSAGE_CHANNELS.name: c.CHANNEL,
    QUEUE_MANAGERS.name: c.QMGR,
    TOPICS.name: c.TOPIC,
    SUBSCRIPTIONS.name: c.SUB_NAME,
}
_CAUSED_BY_ATTRIBUTES: Final = frozenset({2030, 2031, 2051, 2218, 2268})
"""The reasons for a length limit or PUT(DISABLED). Other harm comes from something that is absent,
and an absent object has no ALTDATE."""
_REMEDY: Final = (
    "Add older dumps if you have any, or specify --valid-from if the definitions held earlier. "
    "Later puts are not affected"
)


class _Object(NamedTuple):
    """An object, and the time from which its ALTDATE proves that it was as captured."""

    proven_from: datetime
    table: str
    qmgr: str
    name: str


class _Copy(NamedTuple):
    """The copy of the first capture. It is in force from `start` until that capture, at `end`."""

    snapshot_id: str
    start: datetime
    end: datetime


class _Dependencies(NamedTuple):
    """What the routes of a put depend on.

    Attributes:
        visited: the queue managers that its messages reach.
        queues: the names that are opened or routed to, and those that their definitions lead to.
        channels: the channels of its routes and candidates.
        unreached_hosts: the other queue managers that define any of those queues.
    """

    visited: set[str]
    queues: set[str]
    channels: set[str | None]
    unreached_hosts: set[str]
    is_publication: bool

    def include(self, mq_object: _Object) -> bool:
        """Return whether an object's definition can decide where the put's messages go."""
        if mq_object.table == QUEUES.name:
            return mq_object.name in self.queues
        if mq_object.table == QUEUE_MANAGERS.name:
            return mq_object.qmgr in self.visited
        if mq_object.table in (TOPICS.name, SUBSCRIPTIONS.name):
            return self.is_publication
        # The object is a channel. A host that the put does not reach may have been reachable before
        # its channel was changed.
        return mq_object.name in self.channels or mq_object.qmgr in self.unreached_hosts


def puts_before_first_capture(inquiry: Inquiry) -> Iterator[Doubt]:
    """Yield the doubts about puts that are older than the lake's first capture.

    There are at most two: one for messages that count as undelivered, and one for those that count
    as arrived.
    """
    lake = inquiry.whole_lake
    heads = snapshot_catalog(lake, or_empty=True).valid
    copy_id = next((head.snapshot_id for head in heads if head.is_copy), None)
    if copy_id is None or not lake.exists(MESSAGES.name):
        return
    in_force = snapshot_periods(lake)[copy_id]
    copy = _Copy(copy_id, from_epoch_micros(in_force.start), from_epoch_micros(in_force.end))
    period = TimeSpan(copy.start, copy.end)
    if not period.overlaps(inquiry.span):
        return
    for subject, causes in _messages_in_doubt(inquiry, copy).items():
        yield _as_doubt(subject, causes, period & inquiry.span, captured_at=copy.end)


def _messages_in_doubt(inquiry: Inquiry, copy: _Copy) -> dict[str, Counter[str]]:
    """Count the messages from before the first capture that may really have ended otherwise.

    `copy` is the snapshot that routed them. The result is {"arrived" or "undelivered": {reason for
    the doubt: messages}}.
    """
    lake = inquiry.whole_lake
    snapshot = Snapshot.of(lake, copy.snapshot_id)
    fact_times = FactTimes.read(lake, copy.snapshot_id)
    recently_altered = list(_recent_objects(snapshot, fact_times, copy.start, copy.end))

    # Between two of these bounds, the same objects are proven to be as captured.
    proof_starts = {mq_object.proven_from for mq_object in recently_altered}
    bounds = sorted({copy.start, copy.end, *proof_starts})
    counts = count_puts(inquiry, snapshot, bounds, _length_limits(snapshot))
    traffic = {bounds[interval]: puts for interval, puts in counts.items()}
    if not traffic:
        return {}

    # Follow those puts through the copy, in a private session if that saves Spark jobs.
    rule_set = inquiry.context.rule_set()
    follow_puts = partial(_follow, copy.snapshot_id, traffic, recently_altered, rule_set)
    return plan_privately(follow_puts, lake, rule_set)


def _as_doubt(subject: str, causes: Counter[str], span: TimeSpan, captured_at: datetime) -> Doubt:
    """Build the doubt about the messages that count as `subject`: arrived or undelivered."""
    count = causes.total()
    [(main_cause, _)] = causes.most_common(1)
    detail = (
        f"messages ({count:,}) that count as {subject} were put before the first capture, of "
        f"{format_timestamp(captured_at, 'seconds')}, and {main_cause}"
    )
    kind = DoubtKind.BEFORE_FIRST_CAPTURE
    return Doubt(kind, detail, _REMEDY, span.since, span.until, subject=subject, size=count)


def _length_limits(snapshot: Snapshot) -> list[int]:
    """Return the message lengths at which some object's MAXMSGL starts to refuse puts."""
    limits = [
        limit
        for table in (QUEUES, QUEUE_MANAGERS, CLUSTER_CHANNELS, MESSAGE_CHANNELS)
        for (limit,) in snapshot.distinct(table.name, [c.MAXMSGL])
    ]
    return length_limits(limits)


def _recent_objects(
    snapshot: Snapshot, times: FactTimes, start: datetime, end: datetime
) -> Iterator[_Object]:
    """Yield the objects that were altered after `start`, or that have no ALTDATE.

    `start` and `end` limit the period of the puts, which ends with the capture. An object without
    an ALTDATE is proven only from `end` on. `times` has each queue manager's possible time zones.
    """
    for table, column in _NAME_COLUMNS.items():
        for row in snapshot.select(table).to_pylist():
            # Skip the rows that are only one queue manager's view of an object.
            if row.get(c.OBSERVER, DEFAULT_OBSERVER) != DEFAULT_OBSERVER:
                continue
            # ALTDATE is a local time whose zone may be uncertain, so its latest reading counts.
            zones = zones_of(times.zones or {}, row[c.QMGR])
            altered = max(possible_times(row.get(c.ALTERED) or "", zones), default=end)
            if altered > start:
                yield _Object(min(altered, end), table, row[c.QMGR], row[column])


def _follow(
    snapshot_id: str,
    traffic: Mapping[datetime, Counter[Put]],
    recent: list[_Object],
    rule_set: RuleSet,
    source: TableSource,
) -> dict[str, Counter[str]]:
    """Follow the puts through a snapshot, and count the messages whose result is in doubt.

    Args:
        traffic: the number of each put's messages, by the start of the interval that they are in.
        recent: the objects that may have changed after some of these puts.
    """
    snapshot = Snapshot.of(source, snapshot_id)
    puts = list({put for counts in traffic.values() for put in counts})
    flows = Paths(Network(snapshot), rule_set).flows(puts)
    findings: dict[str, Counter[str]] = defaultdict(Counter)
    # A put's predicted flow is certain only from the last change of an object that it depends on.
    newest_met = {
        put: max(filter(_dependencies(flows[put], snapshot).include, recent), default=None)
        for put in puts
    }
    for since, counts in traffic.items():
        for put, count in counts.items():
            harms = [ending for ending in flows[put].endings if ending.is_harm]
            cause = _cause_of_doubt(put, since, harms, newest_met[put])
            if cause:
                findings[UNDELIVERED if harms else "arrived"][cause] += count
    return findings


def _cause_of_doubt(put: Put, since: datetime, harms: list[Ending], newest: _Object | None) -> str:
    """Return why a put from `since` on may have ended differently; '' if it is not in doubt.

    The text completes a sentence about the first capture, which "that" refers to.

    Args:
        harms: the endings with which its messages do not arrive.
        newest: the most recently altered object that the put depends on.
    """
    # Any harm but a length limit or PUT(DISABLED) comes from something that the capture lacks. That
    # has no ALTDATE, so it may still have existed at the time of the put.
    absences = [harm for harm in harms if harm.reason not in _CAUSED_BY_ATTRIBUTES]
    if absences:
        name = absences[0].object or put.object_name
        return f"nothing shows whether {name} was deleted or changed only after that"
    if newest and since < newest.proven_from:
        is_qmgr = newest.table == QUEUE_MANAGERS.name
        name = newest.qmgr if is_qmgr else f"{newest.name} on {newest.qmgr}"
        return f"no ALTDATE shows that {name} was the same when they were put"
    return ""


def _dependencies(flow: Flow, snapshot: Snapshot) -> _Dependencies:
    visited = {hop.place.qmgr for hop in flow.hops}
    routes = [row for hop in flow.hops for row in (*hop.routes, *hop.candidates)]
    queues = _queue_names(flow, routes, snapshot)
    channels = {route.get(c.CHANNEL) for route in routes}
    # A host may have left the cluster, or have stopped sharing its queue.
    hosts = {row[c.QMGR] for row in snapshot.lookup(QUEUES, c.QUEUE, queues - {""})}
    return _Dependencies(visited, queues, channels, hosts - visited, flow.is_publication)


def _queue_names(flow: Flow, routes: list[Row], snapshot: Snapshot) -> set[str]:
    """Return the names that a put opens or is routed to, and those their definitions lead to."""
    names: set[str] = set()
    for hop in flow.hops:
        names.update((hop.place.object_name, hop.place.object_qmgr))
    for route in routes:
        names.update((route.get(c.DEST_OBJECT) or "", route.get(c.XMITQ) or ""))
    definitions = snapshot.lookup(QUEUES, c.QUEUE, names - {""})
    return names | {row[column] for row in definitions for column in LEADS_TO}
