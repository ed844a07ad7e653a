"""Find the puts before the first capture whose definitions may have been others. Source: S9.

Such puts are routed with a copy of the first capture. That is only an assumption, unless the
ALTDATE of each object that a put depends on shows that it has not changed since the put. Where no
ALTDATE shows anything, the capture covers the puts shortly before it.
"""

from collections import Counter, defaultdict
from collections.abc import Container, Iterator, Mapping
from datetime import datetime
from functools import partial
from operator import attrgetter
from typing import Final, NamedTuple

import pyarrow as pa

from clwl_spark.lakehouse.backlogs.channels import DOWN
from clwl_spark.lakehouse.backlogs.routes import plan_privately
from clwl_spark.lakehouse.coverage.pauses import EXPORT_REACH
from clwl_spark.lakehouse.events.alterations import possible_times
from clwl_spark.lakehouse.events.periods import snapshot_periods
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.stored_snapshots.clocks import zones_of
from clwl_spark.lakehouse.stored_snapshots.fact_times import FactTimes
from clwl_spark.lakehouse.stored_snapshots.stated_start import stated_start
from clwl_spark.lakehouse.summary.doubt import UNDELIVERED, Doubt, DoubtKind
from clwl_spark.lakehouse.summary.inquiry import Inquiry
from clwl_spark.lakehouse.summary.unplaced import count_puts
from clwl_spark.routing.links.hops import HopReader, paths_by_snapshot
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.flows import Flow
from clwl_spark.routing.paths.model import Ending, Put
from clwl_spark.routing.paths.network import Network
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.rows import pick
from clwl_spark.snapshots.catalog import EARLIER, snapshot_catalog
from clwl_spark.snapshots.snapshot import LEADS_TO, Snapshot
from clwl_spark.snapshots.table_source import TableSource, select_rows
from clwl_spark.snapshots.views import DEFAULT_OBSERVER
from clwl_spark.tables import (
    CLUSTER_CHANNELS,
    MESSAGE_CHANNELS,
    MESSAGES,
    QUEUE_MANAGERS,
    QUEUES,
    STATUS_TABLES,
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
_STATUS_COLUMNS: Final = (c.CHANNEL, c.STATUS)
_CHANNELS: Final = (CLUSTER_CHANNELS.name, MESSAGE_CHANNELS.name)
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
        names: by table, the objects whose definitions can decide where its messages go.
        unreached_hosts: the queue managers that define any of its queues, but get no message.
    """

    names: Mapping[str, Container[str | None]]
    unreached_hosts: set[str]
    is_publication: bool

    def include(self, mq_object: _Object) -> bool:
        if mq_object.table not in self.names:  # It is a topic or a subscription.
            return self.is_publication
        # A host that the put does not reach may have been reachable before its channel was changed.
        is_to_other_host = mq_object.table in _CHANNELS and mq_object.qmgr in self.unreached_hosts
        return is_to_other_host or mq_object.name in self.names[mq_object.table]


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
    period &= TimeSpan(until=stated_start(lake))
    if not period.overlaps(inquiry.span):
        return
    inquiry = Inquiry(inquiry.context.during(period))
    for subject, causes in _messages_in_doubt(inquiry, copy).items():
        yield _as_doubt(subject, causes, period & inquiry.span, captured_at=copy.end)


def _messages_in_doubt(inquiry: Inquiry, copy: _Copy) -> dict[str, Counter[str]]:
    """Count the messages from before the first capture that may really have ended otherwise.

    `copy` is the snapshot that routed them. The result is {"arrived" or "undelivered": {reason for
    the doubt: messages}}.
    """
    lake = inquiry.whole_lake
    snapshot = Snapshot.of(lake, copy.snapshot_id)
    recently_altered = list(_recent_objects(lake, snapshot, copy))

    # Between two of these bounds, the same objects are proven to be as captured.
    proof_starts = {mq_object.proven_from for mq_object in recently_altered}
    bounds = sorted({copy.start, copy.end, *proof_starts})
    rule_set = inquiry.context.rule_set()
    lengths = HopReader(lake, paths_by_snapshot(lake, rule_set)).length_limits([copy.snapshot_id])
    counts = count_puts(inquiry, snapshot, bounds, lengths)
    traffic = {bounds[interval]: puts for interval, puts in counts.items()}
    if not traffic:
        return {}

    # Follow those puts through the copy, in a private session if that saves Spark jobs.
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


def _recent_objects(lake: Lake, snapshot: Snapshot, copy: _Copy) -> Iterator[_Object]:
    """Yield the objects that may have been altered while the copy was in force."""
    zones = FactTimes.read(lake, copy.snapshot_id).zones or {}
    # An outage that the first capture shows may have begun before it, so it covers nothing there.
    first_capture = copy.snapshot_id.removesuffix(EARLIER)
    proven_without_date = dict.fromkeys(_channels_down(lake, first_capture), copy.end)
    for table, column in _NAME_COLUMNS.items():
        for row in snapshot.select(table).to_pylist():
            undated = proven_without_date.get(row[column], copy.end - EXPORT_REACH)
            # ALTDATE is a local time whose zone may be uncertain, so its latest reading counts.
            readings = possible_times(row.get(c.ALTERED) or "", zones_of(zones, row[c.QMGR]))
            altered = max(readings, default=undated)
            # Other rows are only one queue manager's view of an object.
            is_definition = row.get(c.OBSERVER, DEFAULT_OBSERVER) == DEFAULT_OBSERVER
            if is_definition and altered > copy.start:
                yield _Object(min(altered, copy.end), table, row[c.QMGR], row[column])


def _channels_down(lake: Lake, snapshot_id: str) -> list[str]:
    read = partial(
        lake.in_memory, column=c.SNAPSHOT_ID, values=[snapshot_id], names=_STATUS_COLUMNS
    )
    statuses = pa.concat_tables(map(read, STATUS_TABLES))
    return list(select_rows(statuses, c.STATUS, DOWN)[c.CHANNEL].to_pylist())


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
    puts = list(set().union(*traffic.values()))
    flows = Paths(Network(snapshot), rule_set).flows(puts)
    findings: dict[str, Counter[str]] = defaultdict(Counter)
    for put in puts:
        harms = list(filter(attrgetter("is_harm"), flows[put].endings))
        # Its predicted flow is certain only from the last change of an object that it depends on.
        newest = max(filter(_dependencies(flows[put], snapshot).include, recent), default=None)
        for since, counts in traffic.items():
            cause = _cause_of_doubt(put, since, harms, newest)
            if cause and counts[put]:
                findings[UNDELIVERED if harms else "arrived"][cause] += counts[put]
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
    visited = set()
    queues = set()
    channels = set()
    for hop in flow.hops:
        visited.add(hop.place.qmgr)
        queues |= {hop.place.object_name, hop.place.object_qmgr}
        for route in (*hop.routes, *hop.candidates):
            queues |= {route.get(c.DEST_OBJECT) or "", route.get(c.XMITQ) or ""}
            channels.add(route.get(c.CHANNEL))
    for definition in snapshot.lookup(QUEUES, c.QUEUE, queues - {""}):
        queues.update(pick(definition, LEADS_TO).values())
    # A host may have left the cluster, or have stopped sharing its queue.
    hosts = {row[c.QMGR] for row in snapshot.lookup(QUEUES, c.QUEUE, queues - {""})}
    names = {QUEUES.name: queues, QUEUE_MANAGERS.name: visited} | dict.fromkeys(_CHANNELS, channels)
    return _Dependencies(names, hosts - visited, flow.is_publication)
