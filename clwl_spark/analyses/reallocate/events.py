"""Channel events, and which messages are waiting when they occur."""

import uuid
from bisect import bisect_right
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from pyspark.sql import DataFrame, SparkSession
from pyspark.sql import functions as F

from clwl_spark.errors import InputError, UsageError
from clwl_spark.filesystem.locations import has_credentials
from clwl_spark.mq.vocabulary import DEFAULT_STATUS, STATUS_TIERS, ChannelType, Edition
from clwl_spark.snapshots.catalog import SnapshotCatalog, SnapshotRef, snapshot_catalog
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.snapshots.views import (
    VIEWER,
    TopologyFrames,
    channels_in_view,
    in_clusters,
    is_defined,
    read_topology,
    status_tier,
    viewers,
)
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.store.lake import Lake
from clwl_spark.tables import (
    CHANNEL_EVENTS,
    CHANNEL_STATUS,
    OUTCOMES,
    REALLOCATION_EVENTS,
    REALLOCATIONS,
)
from clwl_spark.tables import analyses as w
from clwl_spark.tables import columns as c
from clwl_spark.tables.analyses import WaitingBy
from clwl_spark.tables.timestamps import moment_at, moment_text

# MERGED who_waits:
# Which of a channel's messages wait: those that somebody names, or those that a status tells of.
#
# A message that was sent does not wait. What a put does not say, whether its message was sent
# since,
# an option says, or the status of the channel.
#
# Source: SEMANTICS 8 ("Who waits"), P40, P41.


UP: Final = 1
"""The tier of a channel that sends what is put."""

Sender = tuple[str, str]
"""A queue manager and the name of its cluster-sender channels."""


@dataclass(frozen=True, slots=True)
class WhoWaits:
    """Which of a channel's messages wait, among those put by the moment that is asked for.

    Attributes:
        by: what says so.
        put_from: those put then or later, in microseconds; None = whenever they were put.
        last: of these the last so many, by (put_seq, message_id); None = all of them.
    """

    by: WaitingBy
    put_from: int | None = None
    last: int | None = None

    @property
    def is_known(self) -> bool:
        """Whether anything says that messages wait; else the channel was up."""
        return self.by is not WaitingBy.NONE


ALL_WAIT: Final = WhoWaits(WaitingBy.ALL)
NONE_WAITS: Final = WhoWaits(WaitingBy.NONE)


@dataclass(frozen=True, slots=True)
class SeenSender:
    """What a snapshot says of the cluster-sender channels of one name together (P40).

    Attributes:
        tier: the best of their status tiers, 1 where it has no status of them.
        backlog: messages that wait for them; None = not known of any.
    """

    tier: int = UP
    backlog: int | None = None


Senders = Mapping[tuple[str, Sender], SeenSender]
"""By snapshot and sender; what a snapshot has no status of is not in it."""


def senders_frame(spark: SparkSession, senders: Collection[Sender]) -> DataFrame:
    """Senders to join with. Grain: one row per distinct (qmgr, channel)."""
    return frame_from_rows(spark, sorted(set(senders)), "qmgr string, channel string")


def by_option(since: int | None, backlog: int | None) -> WhoWaits | None:
    """Who waits by an option; None where none is given.

    Args:
        since: those put after it, in microseconds.
        backlog: the last so many.
    """
    if since is not None:
        return WhoWaits(WaitingBy.SINCE, put_from=since + 1)
    if backlog is not None:
        return WhoWaits(WaitingBy.BACKLOG, last=backlog)
    return None


def by_status(sender: Sender, upto: Sequence[SnapshotRef], seen: Senders) -> WhoWaits:
    """Who waits by the channel's status.

    Args:
        sender: whose messages.
        upto: the valid snapshots in order, the last of them the one in force.
        seen: what they say.
    """
    now = seen.get((upto[-1].snapshot_id, sender), SeenSender())
    if now.backlog is not None:
        return WhoWaits(WaitingBy.STATUS_BACKLOG, last=now.backlog)
    down_from: int | None = None
    for pin in reversed(upto):
        if seen.get((pin.snapshot_id, sender), SeenSender()).tier == UP:
            break
        down_from = pin.valid_from
    return NONE_WAITS if down_from is None else WhoWaits(WaitingBy.TIER, put_from=down_from)


def senders_seen(
    lake: TableSource, senders: Collection[Sender], snapshot_ids: Sequence[str]
) -> dict[tuple[str, Sender], SeenSender]:
    """What the snapshots' status says of the senders.

    Args:
        lake: with topology; a table of an earlier version knows no backlog.
        senders: the channels.
        snapshot_ids: of the snapshots.
    """
    if not senders:
        return {}
    keys = senders_frame(lake.spark, senders)
    status = F.coalesce(c.STATUS, F.lit(DEFAULT_STATUS))
    rows = (
        lake.read_or_empty(CHANNEL_STATUS.name, c.SNAPSHOT_ID, snapshot_ids)
        .where(F.col(c.CHLTYPE) == ChannelType.CLUSSDR.value)
        .join(F.broadcast(keys), [c.QMGR, c.CHANNEL], "left_semi")
        .groupBy(c.SNAPSHOT_ID, c.QMGR, c.CHANNEL)
        .agg(F.min(status_tier(status)).alias("tier"), F.sum(c.BACKLOG).alias(c.BACKLOG))
    )
    return {
        (row[c.SNAPSHOT_ID], (row[c.QMGR], row[c.CHANNEL])): SeenSender(row["tier"], row[c.BACKLOG])
        for row in rows.collect()
    }


# MERGED known_channels:
# Whether an event's queue manager and channel are there at all.
#
# Source: SEMANTICS 8, P27, P30.


OF_EVENT: Final = (c.SNAPSHOT_ID, c.QMGR, c.CHANNEL)
_SHOWN: Final = 8


class UnknownEventError(InputError):
    """An event of a queue manager, channel or moment that the lake does not know."""


def refuse_unknown(lake: TableSource, senders: Sequence[tuple[str, str, str]]) -> None:
    """Each queue manager and channel must be in its snapshot, or have messages that go by it.

    Args:
        lake: with topology and outcomes.
        senders: (snapshot_id, qmgr, channel), distinct.

    Raises:
        UnknownEventError: one is not.
    """
    if not senders:
        return
    topology = read_topology(lake, sorted({key[0] for key in senders}))
    spark = lake.spark
    frame = frame_from_rows(spark, senders, "snapshot_id string, qmgr string, channel string")
    used = _used_channels(lake, frame)
    channels = _channels(frame, topology)
    missing = frame.join(channels, list(OF_EVENT), "left_anti").join(
        used, [c.QMGR, c.CHANNEL], "left_anti"
    )
    for row in missing.orderBy(*OF_EVENT).limit(1).collect():
        raise _unknown(row[c.SNAPSHOT_ID], row[c.QMGR], row[c.CHANNEL], channels, topology)


def _used_channels(lake: TableSource, senders: DataFrame) -> DataFrame:
    """(qmgr, channel) of those asked for that messages wait for: they may outlive a channel."""
    pairs = senders.select(c.QMGR, c.CHANNEL).distinct()
    outcomes = lake.read(OUTCOMES.name).select(c.QMGR, c.CHANNEL)
    moved = lake.read_or_empty(REALLOCATIONS.name).select(c.QMGR, w.TO_CHANNEL)
    used = outcomes.union(moved)
    return used.join(F.broadcast(pairs), [c.QMGR, c.CHANNEL], "left_semi").distinct()


def _channels(senders: DataFrame, topology: TopologyFrames) -> DataFrame:
    """The cluster-sender channels of the queue managers asked for: seen, or with a status."""
    looking = senders.select(c.SNAPSHOT_ID, F.col(c.QMGR).alias(VIEWER)).distinct()
    seen = channels_in_view(viewers(looking, topology), topology).where(
        (F.col(c.QMGR) != F.col(VIEWER)) & in_clusters(c.CLUSTER)
    )
    started = topology.channel_status.where(F.col(c.CHLTYPE) == ChannelType.CLUSSDR.value)
    return (
        seen.select(c.SNAPSHOT_ID, F.col(VIEWER).alias(c.QMGR), c.CHANNEL)
        .union(started.select(*OF_EVENT))
        .distinct()
    )


def _unknown(
    snapshot_id: str, qmgr: str, channel: str, channels: DataFrame, topology: TopologyFrames
) -> UnknownEventError:
    """What is missing, and what is there instead."""
    of_qmgr = channels.where((F.col(c.SNAPSHOT_ID) == snapshot_id) & (F.col(c.QMGR) == qmgr))
    existing = [
        row[0] for row in of_qmgr.select(c.CHANNEL).orderBy(c.CHANNEL).limit(_SHOWN).collect()
    ]
    if existing or is_defined(qmgr, snapshot_id, topology):
        return UnknownEventError(
            f"{qmgr} has no cluster-sender channel '{channel}' in snapshot {snapshot_id}. Its "
            f"cluster-sender channels are: {', '.join(existing) or '(none)'}"
        )
    return UnknownEventError(
        f"no queue manager '{qmgr}' in snapshot {snapshot_id}: check the name (it is "
        "case-sensitive), or ingest its definitions"
    )


# MERGED events:
# Stops and failed retries of channels: what makes waiting messages choose anew.
#
# Source: SEMANTICS 8, P22, P30 (Dick's article: a cluster-sender channel stops, and again at every
# retry that fails).


class EarlierEventError(InputError):
    """An event before one that was run already: events build on one another."""


@dataclass(frozen=True, slots=True)
class ChannelEvent:
    """A channel stops, or a retry of it fails.

    Attributes:
        qmgr: queue manager whose cluster-sender channel it is.
        channel: its name; the event holds for every CLUSSDR of the queue manager with it.
        status: the status that it takes, a word of `vocabulary.STATUS_TIERS`.
        at: microseconds since the epoch.
        since: those wait that were put after it, in microseconds; None = not told.
        backlog: the last so many wait; None = not told.
    """

    qmgr: str
    channel: str
    status: str
    at: int
    since: int | None = None
    backlog: int | None = None

    @property
    def sender(self) -> Sender:
        """Whose messages choose anew."""
        return self.qmgr, self.channel


@dataclass(frozen=True, slots=True)
class LakeEvent:
    """A channel event with its place in the lake.

    Attributes:
        event_id: names the rows of `reallocations`; blank where it does not count.
        number: place among all events of the lake, from 1; 0 where it does not count.
        what: the event itself.
        snapshot_id: snapshot in force at that moment.
        waits: which messages of the channel wait.
    """

    event_id: str
    number: int
    what: ChannelEvent
    snapshot_id: str
    waits: WhoWaits = ALL_WAIT

    @property
    def counts(self) -> bool:
        """Whether it happens to anything: the channel was not up, or somebody says who waits."""
        return self.waits.is_known


def read_events(lake: Lake, table: str) -> list[ChannelEvent]:
    """The events of a table.

    Args:
        lake: where a bare name is looked for.
        table: name of a table of the lake, or folder or URI of a Delta table, with the columns of
            `tables.CHANNEL_EVENTS`.

    Raises:
        MissingLakeError: there is no such table.
        MissingColumnsError: it lacks columns.
        UnknownEventError: a cell is null that says which event it is.
        UsageError: an event's `since` and `backlog` cannot be followed, or the URI has credentials.
    """
    if has_credentials(table):
        reason = (
            "--events has credentials in its URI: remove them and set them in environment variables"
        )
        raise UsageError(reason)
    place, slash, name = table.rstrip("/").rpartition("/")
    source = Lake(lake.spark, place or slash) if slash else lake
    moments = {x: F.unix_micros(x) for x in (w.AT, w.SINCE)}
    rows = source.read(name, like=replace(CHANNEL_EVENTS, name=name)).withColumns(moments).collect()
    optional = (w.SINCE, c.BACKLOG)
    if any(row[x] is None for row in rows for x in CHANNEL_EVENTS.names if x not in optional):
        raise UnknownEventError(
            f"the --events table '{table}' has null values in the required columns qmgr, channel, "
            "status or at: fill them in or delete those rows"
        )
    events = [ChannelEvent(*row) for row in rows]
    for event in events:
        try:
            check_who_waits(event.at, event.since, event.backlog, optional)
        except UsageError as error:
            at = moment_text(moment_at(event.at))
            raise UsageError(
                f"the --events table '{table}' has an invalid row for {event.qmgr} at {at}: "
                f"{error}. Correct that row"
            ) from error
    return events


def check_who_waits(
    at: int,
    since: int | None,
    backlog: int | None,
    names: tuple[str, str] = ("--since", "--backlog"),
) -> None:
    """Refuse what says who waits at a moment, but cannot be followed.

    Args:
        at: the moment, in microseconds.
        since: those put after it wait, in microseconds; None = not told.
        backlog: the last so many wait; None = not told.
        names: what `since` and `backlog` are called where they were given.

    Raises:
        UsageError: both are given, `since` is not before the moment, or `backlog` is no count.
    """
    if since is not None and backlog is not None:
        raise UsageError(
            f"{names[0]} and {names[1]} cannot be used together: specify only one of them"
        )
    if since is not None and since >= at:
        then, now = (moment_text(moment_at(x)) for x in (since, at))
        raise UsageError(
            f"{names[0]} {then} is not before the time of the event, {now}. It is the time from "
            "which messages have been waiting, so specify an earlier one"
        )
    check_backlog(backlog, names[1])


def check_backlog(backlog: int | None, name: str = "--backlog") -> None:
    """Refuse a backlog below 0, or one that no bigint holds.

    Raises:
        UsageError: it is such a one.
    """
    if backlog is not None and not 0 <= backlog < 2**63:
        raise UsageError(
            f"{name} {backlog} is out of range: specify the number of waiting messages, from 0 to "
            "2^63 - 1"
        )


def place_events(lake: Lake, wanted: Iterable[ChannelEvent], edition: Edition) -> list[LakeEvent]:
    """Give each event its snapshot, number and who waits, in the order in which they run.

    Args:
        lake: routed.
        wanted: the events, in any order.
        edition: the lake's. In the first one all that goes by the channel waits.

    Raises:
        UsageError: a status that channels do not have.
        UnknownEventError: no snapshot is in force yet, no such queue manager, no such channel.
        EarlierEventError: an event before the last one of its queue manager.
    """
    ordered = sorted(wanted, key=_order)
    for event in ordered:
        if event.status not in STATUS_TIERS:
            known = ", ".join(STATUS_TIERS)
            raise UsageError(f"invalid channel status '{event.status}': use one of {known}")
    catalog = snapshot_catalog(lake)
    done = done_events(lake)
    _refuse_earlier(ordered, done)
    snapshots = [_snapshot(event, catalog) for event in ordered]
    places = {(x, *event.sender): None for x, event in zip(snapshots, ordered, strict=True)}
    refuse_unknown(lake, list(places))
    waits = _who_waits(lake, ordered, catalog.pins, edition)
    row = done.agg(F.max(w.EVENT_NUMBER)).first()
    number = (row[0] if row else None) or 0
    events = []
    for event, snapshot_id, who in zip(ordered, snapshots, waits, strict=True):
        number += who.is_known
        named = (uuid.uuid4().hex, number) if who.is_known else ("", 0)
        events.append(LakeEvent(*named, event, snapshot_id, who))
    return events


def _order(event: ChannelEvent) -> tuple[object, ...]:
    """Events in order of time; those of one moment in one order, however they are given.

    Source: P30, which leaves open what comes first of several of one moment.
    """
    tie_break = (event.since is None, event.since or 0, event.backlog is None, event.backlog or 0)
    return event.at, event.qmgr, event.channel, event.status, *tie_break


def who_waits_at(lake: Lake, events: Sequence[ChannelEvent], edition: Edition) -> list[WhoWaits]:
    """Which messages wait at each of some events, whatever events came before it.

    Raises:
        UnknownEventError: the status is asked, and no snapshot is in force yet.
    """
    catalog = snapshot_catalog(lake)
    for event in events:
        if edition != Edition.FIRST and by_option(event.since, event.backlog) is None:
            _snapshot(event, catalog)
    return _who_waits(lake, events, catalog.pins, edition)


def _who_waits(
    lake: Lake, events: Sequence[ChannelEvent], pins: Sequence[SnapshotRef], edition: Edition
) -> list[WhoWaits]:
    """Which messages wait at each event, all of which have a snapshot in force."""
    given = [by_option(event.since, event.backlog) for event in events]
    if edition == Edition.FIRST:
        return [who or ALL_WAIT for who in given]
    by_snapshot = [event for event, who in zip(events, given, strict=True) if who is None]
    begins = [pin.valid_from for pin in pins]
    upto = bisect_right(begins, max((event.at for event in by_snapshot), default=0))
    known = [pin.snapshot_id for pin in pins[:upto]]
    seen = senders_seen(lake, [event.sender for event in by_snapshot], known)
    return [
        who or by_status(event.sender, pins[: bisect_right(begins, event.at)], seen)
        for event, who in zip(events, given, strict=True)
    ]


def done_events(lake: Lake) -> DataFrame:
    """The events that count, one row each (`tables.REALLOCATION_EVENTS`)."""
    events = lake.read_or_empty(REALLOCATION_EVENTS.name)
    return events.where(F.col(w.PROGRESS) == w.Progress.DONE.value)


def _snapshot(event: ChannelEvent, catalog: SnapshotCatalog) -> str:
    """The snapshot in force at the event's moment."""
    in_force = catalog.in_force(event.at)
    if in_force is None:
        first = next(
            (
                f"the first snapshot, {x.snapshot_id}, is valid from "
                f"{moment_at(x.valid_from).isoformat()}"
                for x in catalog.pins
            ),
            "the lake has no valid snapshot",
        )
        raise UnknownEventError(
            f"no snapshot is in force at {moment_at(event.at).isoformat()}: {first}. Specify a "
            "later time, or ingest a snapshot that covers this time"
        )
    return in_force


def _refuse_earlier(ordered: Sequence[ChannelEvent], done: DataFrame) -> None:
    """Events of one queue manager run in order of their moments (P30)."""
    last = done.groupBy(c.QMGR).agg(F.max(F.unix_micros(w.AT)))
    latest: dict[str, int] = {row[0]: row[1] for row in last.collect()}
    for event in ordered:
        if event.at < latest.get(event.qmgr, event.at):
            raise EarlierEventError(
                f"the channel status change at {moment_at(event.at).isoformat()} is earlier than "
                f"the last event already simulated for {event.qmgr}, at "
                f"{moment_at(latest[event.qmgr]).isoformat()}. `clwl reallocate` continues from "
                "the results that it stored in the lake, so events must be simulated in time "
                "order: specify a later time with --at, or in the --events table"
            )
