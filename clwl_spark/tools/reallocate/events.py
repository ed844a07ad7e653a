"""Channel events, and which messages are waiting when they occur.

An event is a cluster-sender channel that stops, or a retry of it that fails. A routed put does
not show whether its message has been sent since, so the backlog comes from an option (--since,
--backlog) or from the channel's status.

A status tier ranks a channel's status: UP (1) is the best, and a higher number is worse.

Source: SEMANTICS 8 ("Who waits"), P22, P27, P30, P40, P41; Dick's article.
"""

import uuid
from bisect import bisect_right
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import count
from operator import attrgetter, itemgetter
from typing import Final

from pyspark.sql import DataFrame, SparkSession
from pyspark.sql import functions as F

from clwl_spark.errors import InputError, UsageError
from clwl_spark.lakehouse.backlogs.channels import DEFAULT_BATCHSZ
from clwl_spark.lakehouse.store.delta_tables import DeltaTables
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.text.lists import other_than
from clwl_spark.mq.text.plurals import counted
from clwl_spark.mq.vocabulary import DEFAULT_STATUS, STATUS_TIERS, TIER_OF_WAITING, ChannelType
from clwl_spark.rows import group_by
from clwl_spark.snapshots.catalog import SnapshotCatalog, SnapshotRef, snapshot_catalog
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.snapshots.views import (
    VIEWER,
    TopologyFrames,
    channels_in_view,
    describe_viewers,
    has_qmgr,
    in_clusters,
    read_topology,
    status_tier,
)
from clwl_spark.spark.conf import broadcast
from clwl_spark.spark.filesystem.locations import has_credentials
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.tables import CHANNEL_EVENTS, CHANNEL_STATUS, OUTCOMES, REALLOCATION_EVENTS
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import REACHED_AT, WAIT_END, WaitEnd
from clwl_spark.tables.counts import WEIGHT
from clwl_spark.tables.hops import AT_QMGR
from clwl_spark.tables.timestamps import format_micros, from_epoch_micros
from clwl_spark.tables.waiting import AT, EVENT_NUMBER, PROGRESS, SINCE, Progress, WaitingBy
from clwl_spark.tools.reallocate.account import HELD_UNTIL, follows_waits, wait_periods

UP: Final = 1
"""The status tier of a channel that is sending its messages."""


Sender = tuple[str, str]
"""A queue manager and the name of its cluster-sender channels."""


@dataclass(frozen=True, slots=True)
class WaitingFilter:
    """Selects the unsent messages among those put to a channel by a given time.

    Attributes:
        by: the option or status that the filter comes from.
        put_from: earliest put time, in microseconds; None = any.
        last: only the last N, by (put_seq, message_id); None = all.
        is_stored: the lake's own waits decide instead. The other fields then describe the status.
        moved: the messages that the lake has reallocated since that status.
    """

    by: WaitingBy
    put_from: int | None = None
    last: int | None = None
    is_stored: bool = False
    moved: int = 0

    def missing(self, waiting: int) -> int:
        """Return how many messages of the reported backlog are not in the lake.

        `waiting` is the number of messages that the lake has waiting for the channel. `last` is
        the size of the backlog, of which `moved` are in the lake but have been reallocated since.
        """
        return max((self.last or 0) - self.moved - waiting, 0)

    @property
    def is_known(self) -> bool:
        """Whether a channel's status or a command option identifies any messages as unsent."""
        return self.by is not WaitingBy.NONE


ALL_WAIT: Final = WaitingFilter(WaitingBy.ALL)
NONE_WAITS: Final = WaitingFilter(WaitingBy.NONE)


@dataclass(frozen=True, slots=True)
class SenderStatus:
    """The combined status of a snapshot's cluster-sender channels of one name (P40).

    Attributes:
        tier: their best status tier; UP if the snapshot has no status.
        backlog: their unsent messages; None = not reported.
        in_doubt: the messages in their unconfirmed batches; None = not reported.
    """

    tier: int = UP
    backlog: int | None = None
    in_doubt: int | None = None


SenderStatuses = Mapping[tuple[str, Sender], SenderStatus]
"""By snapshot and sender. A sender without a status is absent."""


def senders_frame(spark: SparkSession, senders: Collection[Sender]) -> DataFrame:
    return frame_from_rows(spark, sorted(set(senders)), "qmgr string, channel string")


def filter_from_options(since: int | None, backlog: int | None) -> WaitingFilter | None:
    """Turn --since (microseconds) or --backlog into a filter for unsent messages, or None."""
    if since is not None:
        return WaitingFilter(WaitingBy.SINCE, put_from=since + 1)
    if backlog is not None:
        return WaitingFilter(WaitingBy.BACKLOG, last=backlog)
    return None


def filter_from_status(
    sender: Sender, snapshots: Sequence[SnapshotRef], statuses: SenderStatuses
) -> WaitingFilter:
    """Return a filter for a channel's unsent messages, from its backlog or when it went down.

    `snapshots` are the valid ones in order, ending with the one in force.

    The result is NONE_WAITS if the channel is up and its status reports no backlog.
    """
    current = statuses.get((snapshots[-1].snapshot_id, sender), SenderStatus())
    if current.backlog is not None:
        return WaitingFilter(WaitingBy.STATUS_BACKLOG, last=current.backlog)
    # Go back to the first snapshot of the unbroken series in which the channel is not up.
    down_from: int | None = None
    for ref in reversed(snapshots):
        if statuses.get((ref.snapshot_id, sender), SenderStatus()).tier == UP:
            break
        down_from = ref.valid_from
    return NONE_WAITS if down_from is None else WaitingFilter(WaitingBy.TIER, put_from=down_from)


def read_sender_statuses(
    lake: TableSource, senders: Collection[Sender], snapshot_ids: Sequence[str]
) -> dict[tuple[str, Sender], SenderStatus]:
    """Read each CLUSSDR's status tier, backlog and in-doubt messages, by snapshot and sender."""
    if not senders:
        return {}
    keys = senders_frame(lake.spark, senders)
    status = F.coalesce(c.STATUS, F.lit(DEFAULT_STATUS))
    # The batch of a RUNNING channel is not counted as in doubt. Without CURMSGS, a batch of the
    # default size is assumed.
    batch = F.when(status == "RUNNING", 0).otherwise(F.coalesce(c.CURMSGS, F.lit(DEFAULT_BATCHSZ)))
    in_doubt = F.sum((F.col(c.INDOUBT) == "YES").cast("int") * batch).alias(c.INDOUBT)
    rows = (
        lake.read_or_empty(CHANNEL_STATUS.name, c.SNAPSHOT_ID, snapshot_ids)
        .where(F.col(c.CHLTYPE) == ChannelType.CLUSSDR.value)
        .join(broadcast(keys), [c.QMGR, c.CHANNEL], "left_semi")
        .groupBy(c.SNAPSHOT_ID, c.QMGR, c.CHANNEL)
        .agg(F.min(status_tier(status)).alias("tier"), F.sum(c.BACKLOG).alias(c.BACKLOG), in_doubt)
    )
    return {
        (row[c.SNAPSHOT_ID], (row[c.QMGR], row[c.CHANNEL])): SenderStatus(
            row["tier"], row[c.BACKLOG], row[c.INDOUBT]
        )
        for row in rows.collect()
    }


_EVENT_KEY: Final = (c.SNAPSHOT_ID, c.QMGR, c.CHANNEL)
_OPTIONAL_COLUMNS: Final = (SINCE, c.BACKLOG)
_MAX_CHANNELS_LISTED: Final = 8


class UnknownEventError(InputError):
    """An event refers to a queue manager, channel or time that the lake does not cover."""


def check_channels_exist(lake: TableSource, senders: Sequence[tuple[str, str, str]]) -> None:
    """Raise UnknownEventError unless each channel is in its snapshot or has messages routed to it.

    `senders` are distinct (snapshot_id, qmgr, channel).
    """
    if not senders:
        return
    topology = read_topology(lake, sorted({snapshot_id for snapshot_id, _, _ in senders}))
    wanted = frame_from_rows(lake.spark, senders, "snapshot_id string, qmgr string, channel string")
    pairs = wanted.select(c.QMGR, c.CHANNEL).distinct()
    routed = lake.read(OUTCOMES.name).select(c.QMGR, c.CHANNEL)
    used = routed.join(broadcast(pairs), [c.QMGR, c.CHANNEL], "left_semi").distinct()
    channels = _cluster_senders(wanted, topology)
    undefined = wanted.join(channels, list(_EVENT_KEY), "left_anti")
    missing = undefined.join(used, [c.QMGR, c.CHANNEL], "left_anti")
    for row in missing.orderBy(*_EVENT_KEY).limit(1).collect():
        raise _unknown_channel_error(
            row[c.SNAPSHOT_ID], row[c.QMGR], row[c.CHANNEL], channels, topology
        )


def _cluster_senders(senders: DataFrame, topology: TopologyFrames) -> DataFrame:
    observers = senders.select(c.SNAPSHOT_ID, F.col(c.QMGR).alias(VIEWER)).distinct()
    # VIEWER is the sending queue manager. It has a CLUSSDR to every other member of its clusters.
    visible = channels_in_view(describe_viewers(observers, topology), topology).where(
        (F.col(c.QMGR) != F.col(VIEWER)) & in_clusters(c.CLUSTER)
    )
    started = topology.channel_status.where(F.col(c.CHLTYPE) == ChannelType.CLUSSDR.value)
    return (
        visible.select(c.SNAPSHOT_ID, F.col(VIEWER).alias(c.QMGR), c.CHANNEL)
        .union(started.select(*_EVENT_KEY))
        .distinct()
    )


def _unknown_channel_error(
    snapshot_id: str, qmgr: str, channel: str, channels: DataFrame, topology: TopologyFrames
) -> UnknownEventError:
    """Build the error for an unknown queue manager or channel, listing the channels that exist.

    `channels` has the (snapshot_id, qmgr, channel) of the cluster-sender channels that do exist.
    """
    of_qmgr = channels.where((F.col(c.SNAPSHOT_ID) == snapshot_id) & (F.col(c.QMGR) == qmgr))
    listed = of_qmgr.select(c.CHANNEL).orderBy(c.CHANNEL).limit(_MAX_CHANNELS_LISTED)
    existing = [row[c.CHANNEL] for row in listed.collect()]
    if existing or has_qmgr(qmgr, snapshot_id, topology):
        return UnknownEventError(
            f"{qmgr} has no cluster-sender channel '{channel}' in snapshot {snapshot_id}. Its "
            f"cluster-sender channels are: {', '.join(existing) or '(none)'}"
        )
    return UnknownEventError(
        f"no queue manager '{qmgr}' in snapshot {snapshot_id}: check the name (it is "
        "case-sensitive), or ingest its definitions"
    )


@dataclass(frozen=True, slots=True)
class ChannelEvent:
    """A cluster-sender channel stops, or a retry of it fails.

    Attributes:
        channel: the event applies to every CLUSSDR of the queue manager with this name.
        status: the channel's new status, a key of `vocabulary.STATUS_TIERS`.
        at: microseconds since the epoch.
        since: messages put after this time are waiting, in microseconds; None = not specified.
        backlog: the last N messages are waiting; None = not specified.
    """

    qmgr: str
    channel: str
    status: str
    at: int
    since: int | None = None
    backlog: int | None = None

    @property
    def sender(self) -> Sender:
        return self.qmgr, self.channel


@dataclass(frozen=True, slots=True)
class LakeEvent:
    """A channel event with its ID, sequence number, snapshot and waiting messages.

    `number` counts the lake's events from 1. An event without effect (see `counts`) has number 0
    and a blank `event_id`. `in_doubt` is as in `SenderStatus`.
    """

    event_id: str
    number: int
    what: ChannelEvent
    snapshot_id: str
    waits: WaitingFilter = ALL_WAIT
    in_doubt: int | None = None

    @property
    def counts(self) -> bool:
        """Whether the event has any effect: only if some messages are known to be waiting."""
        return self.waits.is_known


def read_events(lake: Lake, table: str) -> list[ChannelEvent]:
    """Read and validate a table of channel stops and failed retries (`tables.CHANNEL_EVENTS`).

    `table` is the name of one of the lake's tables, or the folder or URI of a Delta table.
    """
    rows = _read_event_table(lake, table).collect()
    required = other_than(CHANNEL_EVENTS.names, *_OPTIONAL_COLUMNS)
    if any(row[column] is None for row in rows for column in required):
        raise UnknownEventError(
            f"the --events table '{table}' has null values in the required columns qmgr, channel, "
            "status or at: fill them in or delete those rows"
        )
    events = [ChannelEvent(*row) for row in rows]
    for event in events:
        try:
            check_waiting_options(event.at, event.since, event.backlog, _OPTIONAL_COLUMNS)
        except UsageError as error:
            raise UsageError(
                f"the --events table '{table}' has an invalid row for {event.qmgr} at "
                f"{format_micros(event.at)}: {error}. Correct that row"
            ) from error
    return events


def _read_event_table(lake: Lake, table: str) -> DataFrame:
    """Open a table of events by its name or location, with its times in microseconds."""
    if has_credentials(table):
        raise UsageError(
            "--events has credentials in its URI: remove them and set them in environment variables"
        )
    # A value with a slash is a path, whose parent folder is opened like a lake.
    folder, slash, name = table.rstrip("/").rpartition("/")
    source = DeltaTables(lake.spark, folder or slash) if slash else lake
    timestamps = {column: F.unix_micros(column) for column in (AT, SINCE)}
    return source.read(name, like=replace(CHANNEL_EVENTS, name=name)).withColumns(timestamps)


def check_waiting_options(
    at: int,
    since: int | None,
    backlog: int | None,
    names: tuple[str, str] = ("--since", "--backlog"),
) -> None:
    """Raise UsageError if `since` and `backlog` are both set, or either is out of range.

    Times are in microseconds. `names` are the options or columns to name in the error.
    """
    since_name, backlog_name = names
    if since is not None and backlog is not None:
        raise UsageError(
            f"{since_name} and {backlog_name} cannot be used together: specify only one of them"
        )
    if since is not None and since >= at:
        then = format_micros(since)
        now = format_micros(at)
        raise UsageError(
            f"{since_name} {then} is not before the time of the event, {now}. It is the time from "
            "which messages have been waiting, so specify an earlier one"
        )
    check_backlog(backlog, backlog_name)


def check_backlog(backlog: int | None, name: str = "--backlog") -> None:
    """Raise UsageError if the backlog is negative or too large for a bigint."""
    if backlog is not None and not 0 <= backlog < 2**63:
        raise UsageError(
            f"{name} {backlog} is out of range: specify the number of waiting messages, from 0 to "
            "2^63 - 1"
        )


def resolve_events(lake: Lake, requested: Iterable[ChannelEvent]) -> list[LakeEvent]:
    """Validate, sort and number channel stops; add each one's snapshot and backlog filter.

    Raises:
        UsageError: invalid channel status.
        UnknownEventError: no snapshot is in force yet, or no such queue manager or channel.
    """
    ordered = sorted(requested, key=_event_sort_key)
    for event in ordered:
        if event.status not in STATUS_TIERS:
            valid = ", ".join(STATUS_TIERS)
            raise UsageError(f"invalid channel status '{event.status}': use one of {valid}")
    catalog = snapshot_catalog(lake)
    snapshots = [_snapshot_in_force(event, catalog) for event in ordered]
    channels = [
        (snapshot_id, *event.sender) for snapshot_id, event in zip(snapshots, ordered, strict=True)
    ]
    check_channels_exist(lake, list(dict.fromkeys(channels)))

    backlogs = _LakeBacklogs(lake, ordered, catalog)
    (last_number,) = done_events(lake).agg(F.max(EVENT_NUMBER)).collect()[0]
    numbers = count((last_number or 0) + 1)
    senders = [event.sender for event in ordered]
    statuses = read_sender_statuses(lake, senders, sorted(set(snapshots)))
    events = []
    for event, snapshot_id in zip(ordered, snapshots, strict=True):
        waiting = backlogs.filter_for(event)
        # Only an event that has an effect gets an ID and a number.
        identity = (uuid.uuid4().hex, next(numbers)) if waiting.is_known else ("", 0)
        status = statuses.get((snapshot_id, event.sender), SenderStatus())
        events.append(LakeEvent(*identity, event, snapshot_id, waiting, status.in_doubt))
    return events


def _event_sort_key(event: ChannelEvent) -> tuple[object, ...]:
    """Order channel stops by time, then by other fields, as SEMANTICS P30 leaves ties open."""
    tie_break = (event.since is None, event.since or 0, event.backlog is None, event.backlog or 0)
    return event.at, event.qmgr, event.channel, event.status, *tie_break


def waiting_filters(lake: Lake, events: Sequence[ChannelEvent]) -> list[WaitingFilter]:
    """Return, for each channel stop, a filter that selects the messages still on its XMITQ.

    Earlier stops are ignored. Raises UnknownEventError if a channel status is needed and no
    snapshot is in force yet.
    """
    backlogs = _LakeBacklogs(lake, events, snapshot_catalog(lake))
    return [backlogs.filter_for(event) for event in events]


class _LakeBacklogs:
    """The channel statuses and stored waits that show which messages wait at some events."""

    def __init__(
        self, lake: Lake, events: Sequence[ChannelEvent], catalog: SnapshotCatalog
    ) -> None:
        events = [event for event in events if not filter_from_options(event.since, event.backlog)]
        for event in events:
            _snapshot_in_force(event, catalog)  # This raises if no snapshot is in force.
        self._refs = catalog.refs
        last_at = max((event.at for event in events), default=0)
        snapshot_ids = [ref.snapshot_id for ref in self._snapshots_until(last_at)]
        senders = [event.sender for event in events]
        self._statuses = read_sender_statuses(lake, senders, snapshot_ids)

        # The stored waits are used only if they cover all routed messages and all snapshots.
        self._has_current_waits = bool(events) and follows_waits(lake)
        qmgrs = {event.qmgr for event in events}
        periods = wait_periods(lake, qmgrs) if self._has_current_waits else []
        self._periods = group_by(periods, itemgetter(AT_QMGR, c.CHANNEL))

    def _snapshots_until(self, at: int) -> Sequence[SnapshotRef]:
        return self._refs[: bisect_right(self._refs, at, key=attrgetter("valid_from"))]

    def filter_for(self, event: ChannelEvent) -> WaitingFilter:
        """Return the filter for an event, which is that of --since or --backlog if it has either.

        The lake's stored waits decide if they show messages waiting at that time, or if they are up
        to date and the channel is down. Otherwise the channel's status decides.
        """
        if from_options := filter_from_options(event.since, event.backlog):
            return from_options

        snapshots = self._snapshots_until(event.at)
        in_force = snapshots[-1]
        waits = filter_from_status(event.sender, snapshots, self._statuses)
        status = self._statuses.get((in_force.snapshot_id, event.sender), SenderStatus())
        periods = self._periods.get(event.sender, [])
        starts = [
            row[REACHED_AT] for row in periods if row[REACHED_AT] <= event.at <= row[HELD_UNTIL]
        ]
        is_down = status.tier >= TIER_OF_WAITING
        stored_waits_decide = bool(starts) or (self._has_current_waits and is_down)
        if not stored_waits_decide:
            return waits

        # Some of the reported backlog may have been reallocated since. It is not missing from the
        # lake.
        since = waits.put_from or in_force.valid_from
        moved = sum(
            period[WEIGHT]
            for period in periods
            if period[WAIT_END] == WaitEnd.MOVED and since <= period[HELD_UNTIL] < event.at
        )
        # The status shows no backlog, so report the start of the earliest stored wait instead.
        if not waits.is_known:
            waits = WaitingFilter(WaitingBy.TIER, put_from=min(starts))
        return replace(waits, is_stored=True, moved=moved)


def done_events(lake: Lake) -> DataFrame:
    """Read the channel stops whose reallocation was stored completely (`reallocation_events`)."""
    events = lake.read_or_empty(REALLOCATION_EVENTS.name)
    return events.where(F.col(PROGRESS) == Progress.DONE.value)


def _snapshot_in_force(event: ChannelEvent, catalog: SnapshotCatalog) -> str:
    in_force = catalog.in_force(event.at)
    if in_force is None:
        first = "the lake has no valid snapshot"
        if catalog.refs:
            ref = catalog.refs[0]
            valid_from = from_epoch_micros(ref.valid_from).isoformat()
            first = f"the first snapshot, {ref.snapshot_id}, is valid from {valid_from}"
        raise UnknownEventError(
            f"no snapshot is in force at {from_epoch_micros(event.at).isoformat()}: {first}. "
            "Specify a later time, or ingest a snapshot that covers this time"
        )
    return in_force


def no_backlog_note(
    event: ChannelEvent, snapshot_id: str, consequence: str = "nothing was written"
) -> str:
    """Return a warning that a channel was up until it stopped, so that no messages wait for it.

    `consequence` is a clause that says what follows from that for the user.
    """
    return (
        f"{_event_label(event)} was up until then according to snapshot {snapshot_id}, so no "
        f"messages are waiting for it and {consequence}. If messages are waiting, use --since TIME "
        "(those put after TIME) or --backlog N (the last N). In an events table, use the since or "
        "backlog column"
    )


def missing_backlog_note(event: ChannelEvent, missing: int, waiting: int) -> str:
    """Return a warning that a channel's backlog exceeds the messages routed to it in the lake.

    `waiting` counts the messages of the backlog that are in the lake, and `missing` the rest.
    """
    return (
        f"{_event_label(event)} has a backlog of {missing + waiting:,}, but only "
        f"{counted(waiting, 'message')} had been routed to it by then. Those are treated as "
        "waiting; the other "
        f"{missing:,} are not in the lake. Load and route the missing messages, or specify a "
        "smaller backlog"
    )


def _event_label(event: ChannelEvent) -> str:
    return f"{format_micros(event.at)}: channel {event.channel} on {event.qmgr}"
