"""Count an object's messages around an incident, and find the changes on their paths."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from operator import itemgetter
from typing import Any, Final, NamedTuple

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.counts.held import has_held
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq import commands
from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.mq.algorithm.rules import PUT_ENABLED
from clwl_spark.mq.vocabulary import (
    DEFAULT_STATUS,
    STATUS_TIERS,
    Bind,
    ChannelType,
    PlanKind,
    QueueType,
    Via,
)
from clwl_spark.routing.paths.channels import Link
from clwl_spark.routing.paths.compare import FlowComparison
from clwl_spark.routing.paths.model import Hop, Put
from clwl_spark.routing.paths.put_plans import PutPlan, topic_string
from clwl_spark.routing.planning.topic_strings import topic_matches
from clwl_spark.rows import group_by
from clwl_spark.snapshots.diff import KEY, TABLE
from clwl_spark.snapshots.snapshot import Snapshot, is_in
from clwl_spark.snapshots.table_source import column_tuples
from clwl_spark.spark.conf import broadcast
from clwl_spark.spark.frames import distinct_rows
from clwl_spark.tables import (
    CHANNEL_STATUS,
    MESSAGES,
    OUTCOMES,
    QUEUES,
    ROUTE_CANDIDATES,
    ROUTE_PLANS,
    SUBSCRIPTIONS,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import CHANNEL_STATE, FIRST_NAMES, WAIT_CHANNEL
from clwl_spark.tables.hops import AT_QMGR, FIRST_PLAN_ID
from clwl_spark.tables.portable import nullif
from clwl_spark.tables.routing import FIRST_HOPS
from clwl_spark.tables.timestamps import from_epoch_micros
from clwl_spark.time_options import TimeSpan
from clwl_spark.tools.incident.model import IncidentPut, WaitingMessages
from clwl_spark.tools.reallocate.account import follows_waits, waiting_at
from clwl_spark.tools.reallocate.events import (
    UP,
    ChannelEvent,
    WaitingFilter,
    senders_frame,
    waiting_filters,
)
from clwl_spark.tools.reallocate.waiting import PUT_AT, outcomes_on_channels, unsent_outcomes
from clwl_spark.tools.shared.host_shares import HostShares, read_host_shares


class RequestKey(NamedTuple):
    """A put's `Request`, in any snapshot."""

    qmgr: str
    object_type: str
    object_name: str
    object_qmgr: str
    via: str


class RouteKey(NamedTuple):
    dest_qmgr: str
    channel: str


def route_key(row: Mapping[str, Any]) -> RouteKey:
    """Return a candidate's destination queue manager and channel, which is blank if local."""
    channel = "" if row[c.IS_LOCAL] else row[c.CHANNEL]
    return RouteKey(row[c.DEST_QMGR] or "", channel or "")


REQUEST_KEY_COLUMNS: Final = (c.QMGR, c.OBJECT_TYPE, c.OBJECT_NAME, c.OBJECT_QMGR, c.VIA)
_request_of: Final = itemgetter(*REQUEST_KEY_COLUMNS)
_IS_AFTER: Final = "is_after"


@dataclass(frozen=True, slots=True)
class IncidentPeriod:
    """The period of an incident, in microseconds. It is compared with an equal one before it.

    It includes the time `until`, unless the user has ended it where the next snapshot begins.
    """

    since: int
    until: int
    includes_until: bool = True

    @property
    def last(self) -> int:
        """The last microsecond in the period."""
        return self.until if self.includes_until else self.until - 1

    @property
    def start(self) -> int:
        """The start of the equally long period before the incident, in microseconds."""
        return self.since - (self.until - self.since)


@dataclass(frozen=True, slots=True)
class RouteCount:
    """The number of a request's messages that took one route, before or during the incident."""

    asked: RequestKey
    dest_qmgr: str
    channel: str
    bound: bool
    is_after: bool
    messages: int
    plan_id: int | None = None


@dataclass(frozen=True, slots=True)
class PutFilter:
    """Selects the messages that an incident is about.

    Attributes:
        object_name: the name that is put to, or that an alias resolves to.
        qmgr: the putting queue manager; None for any.
        object_type: QUEUE or TOPIC; None for both.
        aliases: other names that can lead to the object on a later hop.
    """

    object_name: str
    qmgr: str | None = None
    object_type: str | None = None
    aliases: frozenset[str] = frozenset()


def with_aliases(lake: Lake, puts: PutFilter) -> PutFilter:
    """Return a filter on puts to a queue, extended to the QALIASes and QREMOTEs that lead to it.

    The definitions of all snapshots count.
    """
    target = F.coalesce(nullif(c.TARGET, F.lit("")), c.RNAME).alias(c.TARGET)
    queues = lake.stored(QUEUES.name).select(c.QUEUE, target).where(F.col(c.TARGET) != "")
    links = distinct_rows(queues, c.QUEUE, c.TARGET)
    names = {puts.object_name}
    # An alias can lead to another alias, so repeat until no name is added.
    while more := {name for name, to in links if to in names} - names:
        names |= more
    return replace(puts, aliases=frozenset(names - {puts.object_name}))


def puts_by_bind_option(
    lake: Lake, requests: Mapping[RequestKey, int], span: IncidentPeriod
) -> dict[Put, float]:
    """Split each put's message count by bind option, in the proportions used during an incident.

    Each resulting put has the length of its longest message.
    """
    bind = F.coalesce(c.BIND, F.lit(Bind.AS_Q_DEF.value))
    # With ON_GROUP, a message that is in no group is not bound.
    is_free = (bind == Bind.ON_GROUP.value) & F.col(c.GROUP_ID).isNull()
    rows = (
        lake.read_or_empty(MESSAGES.name)
        .where(F.unix_micros(c.PUT_TIME).between(span.start, span.last))
        .where(F.col(c.OBJECT_NAME).isin(sorted({request.object_name for request in requests})))
        .where(bind.isin([option.value for option in Bind]))
        .withColumn(c.BIND, F.when(is_free, Bind.NOT_FIXED.value).otherwise(bind))
        .groupBy(c.QMGR, c.OBJECT_NAME, c.OBJECT_QMGR, c.BIND)
        .agg(F.max(c.MSG_LENGTH), F.count(F.lit(1)))
    )
    bind_uses = defaultdict(list)
    for qmgr, name, object_qmgr, option, longest, used in rows.collect():
        bind_uses[qmgr, name, object_qmgr or ""].append((option, longest or 0, used))

    by_default = [(Bind.AS_Q_DEF.value, 0, 1)]
    counts: dict[Put, float] = defaultdict(float)
    for request, messages in requests.items():
        uses = bind_uses.get((request.qmgr, request.object_name, request.object_qmgr), by_default)
        total = sum(used for _, _, used in uses)
        for option, longest, used in uses:
            counts[Put.of(Request("", *request), option, longest)] += messages * used / total
    return dict(sorted(counts.items()))


def in_period(lake: Lake, requests: Collection[RequestKey], span: IncidentPeriod) -> Column:
    """Return a Spark filter for the messages of these puts that were put during an incident."""
    names = sorted({request.object_name for request in requests})
    plans = lake.in_memory(
        ROUTE_PLANS.name, c.OBJECT_NAME, names, names=(c.PLAN_ID, *REQUEST_KEY_COLUMNS)
    )
    ids = [plan[c.PLAN_ID] for plan in plans.to_pylist() if _request_of(plan) in requests]
    # The filter is for rows of hops, whose FIRST_PLAN_ID is the plan of the application's put.
    is_then = F.unix_micros(c.PUT_TIME).between(span.since, span.last)
    return is_then & F.col(FIRST_PLAN_ID).isin(ids) if ids else F.lit(False)


def last_put_time(lake: Lake, puts: PutFilter) -> int | None:
    """Return when the last routed message was put to an object, in microseconds; None if never."""
    outcomes = _object_outcomes(lake, puts)
    last: int | None = outcomes.agg(F.max(F.unix_micros(c.PUT_TIME))).collect()[0][0]
    return last


def count_by_route(lake: Lake, puts: PutFilter, span: IncidentPeriod) -> list[RouteCount]:
    """Count the messages routed to an object by sender and route, before and during an incident."""
    put_at = F.unix_micros(c.PUT_TIME)
    rows = _object_outcomes(lake, puts).where((put_at >= span.start) & (put_at <= span.last))
    if puts.qmgr is not None:
        rows = rows.where(F.col(c.QMGR) == puts.qmgr)
    keys = [*REQUEST_KEY_COLUMNS, c.DEST_QMGR, c.CHANNEL, c.BOUND]
    # The plan is needed only to see whether a bound message stayed on an eliminated route. It is
    # null for the others, which keeps the groups few.
    plan = F.when(F.col(c.BOUND), F.col(c.PLAN_ID)).alias(c.PLAN_ID)
    grouped = rows.groupBy(*keys, plan, (put_at >= span.since).alias(_IS_AFTER)).count()
    return [
        RouteCount(
            RequestKey(*_request_of(row)),
            row[c.DEST_QMGR] or "",
            row[c.CHANNEL] or "",
            bool(row[c.BOUND]),
            row[_IS_AFTER],
            row["count"],
            row[c.PLAN_ID],
        )
        for row in grouped.collect()
    ]


def bound_off_route(lake: Lake, counts: Sequence[RouteCount]) -> list[RouteCount]:
    """Return the counts of bound messages whose route a new put could no longer have chosen.

    Only the messages during the incident count. Each is compared with the routes that its put had
    at that time.
    """
    bound = [count for count in counts if count.bound and count.is_after]
    plan_ids = sorted({count.plan_id for count in bound if count.plan_id is not None})
    names = (c.PLAN_ID, c.DEST_QMGR, c.CHANNEL, c.IS_LOCAL, c.ELIMINATED_BY)
    candidates = lake.in_memory(ROUTE_CANDIDATES.name, c.PLAN_ID, plan_ids, names=names)
    routes = {
        (row[c.PLAN_ID], *route_key(row))
        for row in candidates.to_pylist()
        if row[c.ELIMINATED_BY] is None
    }
    return [
        count for count in bound if (count.plan_id, count.dest_qmgr, count.channel) not in routes
    ]


def _object_outcomes(lake: Lake, puts: PutFilter) -> DataFrame:
    """Read the routing results of all puts to a queue or topic or its aliases, failed ones too."""
    plans = lake.read_or_empty(ROUTE_PLANS.name).select(c.PLAN_ID, c.RESOLVED_OBJECT, c.VIA)
    resolves_to_object = F.col(c.RESOLVED_OBJECT).isin(puts.object_name, *puts.aliases)
    # A plan supplies `resolved_object` and `via`. To keep the broadcast small, it is joined only if
    # it resolves to the object or `via` is not LOCAL, which is the value filled in below.
    relevant = plans.where(resolves_to_object | (F.col(c.VIA) != Via.LOCAL.value)).distinct()
    return (
        lake.read_or_empty(OUTCOMES.name)
        .select(*FIRST_HOPS.names)
        .join(broadcast(relevant), c.PLAN_ID, "left")
        .fillna({c.VIA: Via.LOCAL.value})
        # A put without a destination queue, such as a failed one, is matched by its resolved name.
        .withColumn(c.DEST_OBJECT, F.coalesce(c.DEST_OBJECT, c.RESOLVED_OBJECT))
        .where(_is_put_to_object(puts))
    )


def _is_put_to_object(puts: PutFilter) -> Column:
    is_named = F.coalesce(F.col(c.DEST_OBJECT).isin(puts.object_name, *puts.aliases), F.lit(False))
    is_named |= F.col(c.OBJECT_NAME) == puts.object_name
    if puts.object_type is None:
        return is_named
    return is_named & (F.col(c.OBJECT_TYPE) == puts.object_type)


def down_channels(
    snapshot: Snapshot, senders: Iterable[tuple[str, str]]
) -> dict[tuple[str, str], str]:
    """Return the status of those (qmgr, channel) CLUSSDRs that are down or backed up.

    Several channels with one name have their best status and their total backlog (SEMANTICS P40).
    """
    selected = set(senders)
    statuses = snapshot.lookup(CHANNEL_STATUS, c.QMGR, {qmgr for qmgr, _ in selected})
    rows = [status for status in statuses if status[c.CHLTYPE] == ChannelType.CLUSSDR]
    down = {}
    for sender, channels in group_by(rows, itemgetter(c.QMGR, c.CHANNEL)).items():
        if sender in selected:
            # The lowest tier is the best.
            tier, best = min((STATUS_TIERS[row[c.STATUS]], row[c.STATUS]) for row in channels)
            backlog = sum(channel[c.BACKLOG] or 0 for channel in channels)
            if tier != UP or backlog:
                down[sender] = best
    return down


def waiting_by_channel(
    lake: Lake,
    down: Mapping[tuple[str, str], str],
    puts: PutFilter,
    until: int,
) -> list[WaitingMessages]:
    """Count the messages that wait for the channels in `down` at `until`, largest backlog first.

    Source: SEMANTICS 8 ("Who waits").
    """
    # A channel is left out if nothing shows which of its messages are unsent.
    events = [ChannelEvent(*sender, status, until) for sender, status in down.items()]
    filters = zip(down, waiting_filters(lake, events), strict=True)
    waits = {sender: waiting for sender, waiting in filters if waiting.is_known}
    # A backlog is read from the lake's stored waits, or else inferred from the outcomes.
    stored = _stored_backlogs(lake, down, puts, until) if has_held(lake) else []
    # The lake's waits do not apply if they are out of date. The backlogs of these channels are then
    # inferred instead.
    if not follows_waits(lake):
        stored = [backlog for backlog in stored if (backlog.qmgr, backlog.channel) not in waits]
    unstored = {sender: waiting for sender, waiting in waits.items() if not waiting.is_stored}
    inferred = _inferred_backlogs(lake, down, unstored, puts, until)
    return sorted(
        [*stored, *inferred],
        key=lambda backlog: (-backlog.messages, backlog.qmgr, backlog.channel, backlog.xmitq or ""),
    )


def _stored_backlogs(
    lake: Lake, down: Mapping[tuple[str, str], str], puts: PutFilter, until: int
) -> list[WaitingMessages]:
    """Count the messages that wait at `until` by channel, from the waits that the lake has stored.

    A channel is included if it is in `down`, or if some of its messages are for the incident's
    object (`puts`).
    """
    # A stored path can have the name of a class, such as AMQ.*, so use each message's real names.
    real_names = {name: F.col(f"real_{name}") for name in FIRST_NAMES}
    rows = waiting_at(lake, until).withColumns(real_names)
    counts = rows.groupBy(AT_QMGR, WAIT_CHANNEL, c.XMITQ).agg(
        F.max_by(CHANNEL_STATE, c.PUT_TIME),
        F.count(F.lit(1)),
        F.count_if(_is_put_to_object(puts)),
        F.count(c.CHANNEL),  # Only a route over a cluster channel has a CHANNEL.
    )
    backlogs = []
    for qmgr, channel, xmitq, stored_status, messages, of_object, clustered in counts.collect():
        if of_object or (qmgr, channel) in down:
            status = down.get((qmgr, channel), stored_status or DEFAULT_STATUS)
            backlogs.append(
                WaitingMessages(qmgr, channel, xmitq, status, messages, of_object, bool(clustered))
            )
    return backlogs


def _inferred_backlogs(
    lake: Lake,
    down: Mapping[tuple[str, str], str],
    waits: Mapping[tuple[str, str], WaitingFilter],
    puts: PutFilter,
    until: int,
) -> list[WaitingMessages]:
    """Count the waiting messages from the outcomes, for channels whose waits are not stored.

    `waits` selects the unsent messages of each channel, by queue manager and channel name.
    """
    if not waits:
        return []
    channels = senders_frame(lake.spark, waits)
    unsent = unsent_outcomes(outcomes_on_channels(lake, channels, until), waits, until)
    rows = (
        unsent.where(F.col(PUT_AT) <= until)
        .groupBy(c.QMGR, c.CHANNEL, c.XMITQ)
        .agg(F.count(F.lit(1)).alias("all"), F.count_if(_is_put_to_object(puts)).alias("own"))
    )
    return [
        WaitingMessages(qmgr, channel, xmitq, down[qmgr, channel], messages, of_object)
        for qmgr, channel, xmitq, messages, of_object in rows.collect()
    ]


Change = Mapping[str, Any]


@dataclass(frozen=True, slots=True)
class PathObjects:
    """The MQ objects on the paths of an incident's puts.

    Attributes:
        queues: the names that are put to, alias targets, transmission queues and instances.
        subscriptions: (queue manager, name) of those that match a published topic string.
    """

    qmgrs: frozenset[str]
    channels: frozenset[str]
    queues: frozenset[str]
    topics: frozenset[str]
    subscriptions: frozenset[tuple[str, str]]

    def concerns(self, change: Change) -> bool:
        """Return whether a `clwl diff` row changes an object on the paths of an incident's puts."""
        table = change[TABLE]
        key = change[KEY]
        is_on_path = key.get(c.QMGR) in self.qmgrs
        if table.endswith(("_channels", "channel_status")):
            return is_on_path and key[c.CHANNEL] in self.channels
        if table == "queues":
            return is_on_path and key[c.QUEUE] in self.queues
        if table == "topics":
            # Whose definition it is does not matter: any of them sets CLROUTE.
            return key[c.TOPIC] in self.topics
        if table == "subscriptions":
            return (key[c.QMGR], key[c.SUB_NAME]) in self.subscriptions
        return table == "queue_managers" and is_on_path


def objects_on_paths(
    snapshots: Iterable[Snapshot],
    object_name: str,
    puts: Sequence[IncidentPut],
    flows: FlowComparison,
    changes: Sequence[Change],
    other_routes: Collection[tuple[str, str]],
) -> PathObjects:
    """Collect the MQ objects that an incident's puts pass through, before or after it.

    Subscriptions are matched only if `changes` includes one. `other_routes` are the (queue
    manager, channel) pairs that were candidates in between.
    """
    hops: list[Hop] = []
    links: list[Link] = []
    for compared in flows.changes:
        for flow in (compared.before, compared.after):
            hops += flow.hops
            links += flow.links

    routes = {(way.dest_qmgr, way.channel) for put in puts for way in put.ways}
    routes |= {*other_routes, *((link.dest, link.channel) for link in links)}
    subscriptions: frozenset[tuple[str, str]] = frozenset()
    strings = {string for hop in hops if (string := topic_string(hop.plan)) is not None}
    if strings and any(change[TABLE] == SUBSCRIPTIONS.name for change in changes):
        subscriptions = frozenset(_matching_subscriptions(snapshots, strings))
    xmitqs = {link.xmitq for link in links}
    return PathObjects(
        qmgrs=frozenset({hop.place.qmgr for hop in hops} | {qmgr for qmgr, _ in routes}),
        channels=frozenset(channel for _, channel in routes),
        queues=frozenset({object_name, *xmitqs}).union(*map(_resolved_names, hops)),
        topics=frozenset(
            hop.plan[c.RESOLVED_OBJECT] for hop in hops if hop.plan[c.KIND] == PlanKind.TOPIC.value
        ),
        subscriptions=subscriptions,
    )


def _matching_subscriptions(
    snapshots: Iterable[Snapshot], strings: Collection[str]
) -> Iterator[tuple[str, str]]:
    """Yield the (queue manager, name) of the subscriptions that match any of the topic strings."""
    columns = (c.TOPICSTR, c.WSCHEMA, c.QMGR, c.SUB_NAME)
    rows = {row for snapshot in snapshots for row in snapshot.distinct(SUBSCRIPTIONS.name, columns)}
    for (pattern, wschema), same in group_by(rows, itemgetter(0, 1)).items():
        if any(topic_matches(pattern or "", wschema, string) for string in strings):
            yield from ((qmgr, name) for _, _, qmgr, name in same)


def candidate_routes(lake: Lake, shares: HostShares) -> set[tuple[str, str]]:
    """Return the (queue manager, channel) pairs that were candidates at any time in the shares."""
    names = (c.DEST_QMGR, c.CHANNEL)
    rows = lake.in_memory(ROUTE_CANDIDATES.name, c.PLAN_ID, shares.plan_ids, names=names)
    return set(column_tuples(rows, *names))


def shares_in_period(
    lake: Lake, requests: Collection[RequestKey], span: IncidentPeriod, sender: str | None
) -> HostShares:
    """Return the shares of an incident's puts, on every queue manager that chose for them.

    `sender` limits them to the puts of one queue manager. A row that lasts beyond the period is cut
    to its end.
    """
    period = TimeSpan.including(from_epoch_micros(span.since), from_epoch_micros(span.last))
    targets = {
        (request.object_type, request.object_name, request.object_qmgr) for request in requests
    }
    names = sorted({name for _, name, _ in targets})
    rows = read_host_shares(lake.during(period), names, sender=sender).rows
    until = from_epoch_micros(span.until)
    return HostShares(
        [
            replace(row, ends_at=min(row.ends_at, until))
            for row in rows
            if (row.object_type, row.object_name, row.object_qmgr) in targets
        ]
    )


def _resolved_names(hop: Hop) -> Iterator[str]:
    """Yield the queue and queue manager names in a hop's name resolution and candidates."""
    # Each step has the form NAME or NAME@QMGR.
    for step in hop.plan[c.RESOLUTION_PATH] or ():
        yield from step.split("@")
    yield from (candidate[c.DEST_OBJECT] for candidate in hop.candidates)


def put_disabled_queue_types(
    snapshot: Snapshot, planned: Sequence[PutPlan]
) -> dict[tuple[str, str], str]:
    """Return the types of the queues that PUT(DISABLED) eliminates, by queue manager and name."""
    # PUT_ENABLED is the number of the rule that eliminates a put-disabled candidate.
    disabled = {
        (candidate[c.DEST_QMGR], _candidate_object(plan, candidate))
        for plan in planned
        for candidate in plan.candidates
        if candidate[c.ELIMINATED_BY] == PUT_ENABLED and candidate[c.KIND] != PlanKind.TOPIC.value
    }
    names = {name for _, name in disabled}
    # The host may be known only from another queue manager's view, so any observer's row counts.
    columns = (c.QMGR, c.QUEUE, c.QTYPE)
    rows = snapshot.distinct(QUEUES.name, columns, lambda col: is_in(col(c.QUEUE), names))
    return {(qmgr, name): qtype or QueueType.QLOCAL.value for qmgr, name, qtype in rows}


def enable_command(
    side: PutPlan, row: Mapping[str, Any], types: Mapping[tuple[str, str], str]
) -> str:
    """Return the ALTER that enables puts to a destination queue or topic; "" if type is unknown.

    `row` is the eliminated candidate in the plan `side`. `types` is the result of
    `put_disabled_queue_types`.
    """
    name = _candidate_object(side, row)
    if row[c.KIND] == PlanKind.TOPIC.value:
        return commands.alter("TOPIC", name, PUB=True)
    qtype = types.get((row[c.DEST_QMGR], name))
    return commands.alter(qtype, name, PUT=True) if qtype else ""


def _candidate_object(side: PutPlan, row: Mapping[str, Any]) -> str:
    """Return a candidate destination's object name; for a queue manager alias, the alias's name."""
    is_qmgr_alias = row[c.KIND] == PlanKind.QMGR.value and row[c.IS_ALIAS]
    return str(side.plan[c.RESOLVED_QMGR] if is_qmgr_alias else row[c.DEST_OBJECT])
