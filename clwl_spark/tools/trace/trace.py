"""Follow one put across queue managers: hops, loops and the share of each final queue.

Source: CONTRACT, `clwl trace`; Hughson's deck, "Routing Into and Out of clusters", "Rank and
Overlapping Clusters".
"""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from math import isfinite

from clwl_spark.checks.binding_notes import binding_notes
from clwl_spark.errors import UsageError
from clwl_spark.mq.vocabulary import End, ObjectType, PlanKind, StreamQuality, Via
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.failure_findings import put_failures
from clwl_spark.routing.paths.findings import Finding
from clwl_spark.routing.paths.flow_hops import publication_arrivals
from clwl_spark.routing.paths.flows import Flow
from clwl_spark.routing.paths.model import MAX_HOPS, Hop, Put, RouteEnd
from clwl_spark.routing.paths.network import open_network
from clwl_spark.routing.paths.put_plans import PlannedPut
from clwl_spark.routing.paths.readers import (
    InstanceReaders,
    reader_notes,
    reader_warnings,
    readers_at,
)
from clwl_spark.routing.paths.subscription_scopes import (
    ExcludedSubscription,
    excluded_subscriptions,
)
from clwl_spark.routing.paths.subscriptions import Subscription
from clwl_spark.routing.paths.verdicts import Assessment, assess
from clwl_spark.routing.paths.visits import SHARE_DECIMALS, ExpectedVisits, walk_hops
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.rows import Row, json_list, optional_json, sum_by
from clwl_spark.snapshots.catalog import select_snapshot
from clwl_spark.snapshots.caveats import caveats_for
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.snapshots.views import check_qmgr
from clwl_spark.tables import CLUSTER_CHANNELS, QUEUE_MANAGERS
from clwl_spark.tables import columns as c
from clwl_spark.tools.explain.caveats import channels_serving_put, collect_caveats
from clwl_spark.tools.explain.explain import cached_paths
from clwl_spark.tools.shared.fixes import FixCheck, simulate_fixes


@dataclass(frozen=True, slots=True)
class TraceFindings:
    """The causes of failure, notes, warnings and queue readers for all hops of a trace."""

    causes: Mapping[RouteEnd, Sequence[Finding]] = field(default_factory=dict)
    notes: Sequence[str] = ()
    warnings: Sequence[str] = ()
    readers: Sequence[InstanceReaders] = ()


def examine_hops(
    snapshot: Snapshot,
    hops: Sequence[Hop],
    subscriptions: Sequence[Subscription],
    ends: Mapping[RouteEnd, float],
) -> TraceFindings:
    """Collect a traced put's failure causes, warnings, and the readers of its final queues.

    The first hop is the original put.

    `subscriptions` are those that receive a publication, and `ends` has each ending's share of the
    messages.
    """
    # If the snapshot is too large to hold, this fills its cache with one query for all hops.
    for table in (QUEUE_MANAGERS, CLUSTER_CHANNELS):
        snapshot.lookup(table, c.QMGR, (hop.place.qmgr for hop in hops))
    puts = _planned_puts(snapshot, hops)
    causes: dict[RouteEnd, list[Finding]] = {}
    for hop, put in zip(hops, puts, strict=True):
        for ending, _ in hop.endings:
            # If several hops have the same ending, the first explains it.
            if ending.reason and ending not in causes:
                failures = put_failures(put)
                causes[ending] = [cause for cause in failures if cause.reason == ending.reason]
    notes, warnings = collect_caveats(puts)
    for subscription in subscriptions:
        caveats = snapshot.caveats.get(subscription.qmgr, ())
        key = (subscription.qmgr, "SUB", subscription.sub_name)
        warnings += [
            text.removesuffix(".") for text in caveats_for(caveats, [key], ObjectType.TOPIC)
        ]
    queues = (
        (end.qmgr, end.object_name, share) for end, share in ends.items() if end.end == End.QUEUE
    )
    readers = readers_at(snapshot, queues)
    notes += reader_notes(snapshot, readers)
    return TraceFindings(causes, notes, [*warnings, *reader_warnings(readers)], readers)


def _planned_puts(snapshot: Snapshot, hops: Sequence[Hop]) -> list[PlannedPut]:
    """Convert each hop of a traced put to a `PlannedPut`, the input of the failure checks.

    Each has the hop's routes, and the channels by which messages reach it.
    """
    puts = [PlannedPut(snapshot, hop.plan, hop.candidates, hop.routes) for hop in hops]
    channels: dict[Put, list[str]] = defaultdict(list)
    # Nobody names the queue manager of the application's own put, or a host that balancing chose.
    unaddressed = {hops[0].place}
    for hop, put in zip(hops, puts, strict=True):
        for to, _ in hop.onward:
            channels[to] += [x[c.CHANNEL] for x in hop.routes if x[c.DEST_QMGR] == to.qmgr]
            channels[to] += channels_serving_put(put)
            if hop.plan[c.KIND] == PlanKind.QUEUE:
                unaddressed.add(to)
    return [
        replace(
            put,
            has_arrived=hop is not hops[0] or hop.place.via == Via.CLUSTER,
            channels=channels[hop.place],
            is_addressed=hop.place not in unaddressed,
        )
        for hop, put in zip(hops, puts, strict=True)
    ]


@dataclass(frozen=True, slots=True)
class TraceRequest:
    """The put to trace, and the snapshot and rules to use.

    Attributes:
        snapshot_id: None for the latest valid snapshot.
        links: (queue manager, transmission queue) -> the queue manager at the other end, in
            addition to the table `xmitq_links`.
        reply_to: the request's ReplyToQ; blank if replies are not followed.
        reply_to_qmgr: its ReplyToQMgr; blank if MQ fills it in.
    """

    place: Put
    snapshot_id: str | None = None
    ladder: RuleSet = field(default_factory=RuleSet)
    links: Mapping[tuple[str, str], str] = field(default_factory=dict)
    most_hops: int = MAX_HOPS
    reply_to: str = ""
    reply_to_qmgr: str = ""


@dataclass(frozen=True, slots=True)
class Trace:
    """The hops of a put, and where its messages, copies and replies end.

    Attributes:
        hops: each put on the path once, in the order in which it is first reached.
        levels: for each hop, the length of the shortest path to it, from 1.
        chances: the expected visits and the loops, by position in `hops`.
        ends: the share of each ending. Messages in closed loops have no ending.
        flow: whether the messages get there.
        subscriptions: those that receive a publication at its origin, topic hosts and ends.
        copies: the messages that final queues send to their STREAMQ.
        replies: the reply from each final queue manager, with its share of the requests.
        fix_check: the simulated result of the suggested MQSC, if there is any.
        excluded: the matching subscriptions that a scope keeps a publication from.
    """

    request: TraceRequest
    snapshot_id: str
    hops: Sequence[Hop]
    levels: Sequence[int]
    chances: ExpectedVisits
    ends: Mapping[RouteEnd, float]
    flow: Flow
    subscriptions: Sequence[Subscription] = ()
    findings: TraceFindings = field(default_factory=TraceFindings)
    copies: Sequence["StreamCopy"] = ()
    replies: Sequence[tuple["Trace", float]] = ()
    fix_check: FixCheck | None = None
    excluded: Sequence[ExcludedSubscription] = ()

    @property
    def assessment(self) -> Assessment:
        """The verdict on whether the put's messages and their replies arrive."""
        return assess(self.flow, [(reply.flow, share) for reply, share in self.replies])

    def to_json(self) -> Row:
        return {
            **self.assessment.to_json(),
            **self.flow.to_json(),
            "snapshot_id": self.snapshot_id,
            "hops": list(map(self._hop_json, range(len(self.hops)))),
            "loop": bool(self.chances.loops),
            "ends": self._final_queues_json(),
            "dead_ends": [
                _dead_end_json(end, share, self.findings.causes.get(end, ()))
                for end, share in self.dead_ends()
            ],
            "loops": [
                {
                    "places": [_put_json(self.hops[at].place) for at in loop.places],
                    "share": loop.share,
                    "is_closed": loop.is_closed,
                }
                for loop in self.chances.loops
            ],
            "subscriptions": list(map(asdict, self.subscriptions)),
            "excluded_subscriptions": json_list(self.excluded),
            "copies": json_list(self.copies),
            "replies": [
                {**_put_json(reply.request.place), "share": share, **reply.to_json()}
                for reply, share in self.replies
            ],
            "fix_check": optional_json(self.fix_check),
            "readers": list(map(asdict, self.findings.readers)),
            "notes": list(self.findings.notes),
            "warnings": list(self.findings.warnings),
        }

    def _final_queues_json(self) -> list[Row]:
        shares = sum_by(
            ((ending.qmgr, ending.object_name), share)
            for ending, share in self.ends.items()
            if ending.end in (End.QUEUE, End.TOPIC)
        )
        queues = sorted(shares, key=lambda queue: (-shares[queue], queue))
        return [
            {"qmgr": qmgr, "queue": queue, "share": shares[qmgr, queue]} for qmgr, queue in queues
        ]

    def dead_ends(self) -> list[tuple[RouteEnd, float]]:
        """Return where messages end other than on a queue or topic, the largest share first."""
        dead = [end for end in self.ends if end.end not in (End.QUEUE, End.TOPIC)]
        dead.sort(key=lambda end: (-self.ends[end], end.qmgr, end.object_name))
        return [(end, self.ends[end]) for end in dead]

    def _hop_json(self, at: int) -> Row:
        hop = self.hops[at]
        visits = self.chances.visits[at]
        return {
            "hop": self.levels[at],
            **_put_json(hop.place),
            "via": hop.place.via,
            "object_type": hop.place.object_type,
            "kind": hop.plan[c.KIND],
            "routes": list(hop.routes),
            "reason": hop.plan[c.REASON],
            "resolved_object": hop.plan[c.RESOLVED_OBJECT],
            "resolved_qmgr": hop.plan[c.RESOLVED_QMGR],
            "resolution_path": list(hop.plan[c.RESOLUTION_PATH] or ()),
            "xmitq": hop.plan[c.XMITQ],
            "next": [
                {**_put_json(put), "via": put.via, "share": share} for put, share in hop.onward
            ],
            "visits": visits if isfinite(visits) else None,
        }


@dataclass(frozen=True, slots=True)
class StreamCopy:
    """The copies that a streaming queue puts to its STREAMQ.

    `share` is the fraction of the traced messages that reach `queue`. The shares in `trace` are
    fractions of the copies.
    """

    queue: str
    strmqos: str
    share: float
    trace: Trace

    def to_json(self) -> Row:
        put = self.trace.request.place
        names = {"qmgr": put.qmgr, "queue": self.queue, "streamq": put.object_name}
        return {**names, "strmqos": self.strmqos, "share": self.share, **self.trace.to_json()}


def trace(lake: TableSource, request: TraceRequest) -> Trace:
    """Follow a put to its final queues. The lake need not have been routed.

    If `lake` is a `Snapshot`, it caches the planned hops for later traces.

    Raises:
        UnknownQueueManagerError: the putting queue manager is not in the snapshot.
        UsageError: the hop limit is less than 1.
        MissingSnapshotError: the snapshot does not exist, or none is valid.
    """
    if request.most_hops < 1:
        raise UsageError(f"--hops must be at least 1, not {request.most_hops}")
    paths = _open_paths(lake, request)
    check_qmgr(request.place.qmgr, paths.network.defined, paths.network.snapshot_id)
    traced = _build_trace(paths, request, paths.flow(request.place, request.most_hops))
    reply_to = (request.reply_to, request.reply_to_qmgr, request.most_hops)
    replies = paths.replies(traced.flow, *reply_to) if request.reply_to else []
    return replace(
        traced,
        copies=_stream_copies(traced, paths),
        replies=[(_build_trace(paths, request, flow), share) for flow, share in replies],
        fix_check=simulate_fixes(paths, [traced.flow, *(reply for reply, _ in replies)]),
    )


def _open_paths(lake: TableSource, request: TraceRequest) -> Paths:
    """Return the paths of the request's snapshot, from the cache of a `Snapshot` if possible."""
    if not isinstance(lake, Snapshot):
        network = open_network(lake, select_snapshot(lake, request.snapshot_id), request.links)
        return Paths(network, request.ladder)
    if request.ladder.exit_function:  # It may answer differently each time, so keep no plans.
        return Paths(open_network(lake, lake.snapshot_id, request.links), request.ladder)
    return cached_paths(lake, request.ladder.semantics, request.links)


def _build_trace(paths: Paths, request: TraceRequest, flow: Flow) -> Trace:
    """Build a put's trace: its hops, final shares and warnings, even past a stopped channel."""
    levels, visits = walk_hops(
        flow.put, lambda put: paths.flow_hops[put].hop.onward, request.most_hops
    )
    hops = [paths.flow_hops[put].hop for put in levels]
    snapshot_id = paths.network.snapshot_id
    ends = _ending_shares(hops, levels, visits)
    subscriptions = _subscriptions_on_path(paths, [*hops, *flow.hops])
    findings = examine_hops(paths.network.snapshot, hops, subscriptions, ends)
    excluded = excluded_subscriptions(paths, flow)
    notes = [
        *binding_notes([flow]),
        *findings.notes,
        *(subscription.text for subscription in excluded),
    ]
    return Trace(
        request=replace(request, place=flow.put),
        snapshot_id=snapshot_id,
        hops=hops,
        levels=list(levels.values()),
        chances=visits,
        ends=ends,
        flow=flow,
        subscriptions=subscriptions,
        findings=replace(findings, notes=notes),
        excluded=excluded,
    )


def _subscriptions_on_path(paths: Paths, hops: Sequence[Hop]) -> list[Subscription]:
    """Return the subscriptions that receive a publication, each only once.

    Those on the hops' own queue managers come first, in hop order. The others follow, sorted by
    queue manager.
    """
    at_hops = []
    at_copy_destinations = []
    for hop in hops:
        # The first arrival is on the hop's own queue manager, and the others are where it sends
        # copies.
        arrivals = publication_arrivals(hop, paths.network.snapshot_id)
        at_hops += arrivals[:1]
        at_copy_destinations += arrivals[1:]
    at_copy_destinations.sort(key=lambda arrival: arrival.qmgr)
    subscriptions = (
        subscription
        for arrival in (*at_hops, *at_copy_destinations)
        for subscription in paths.subscribers[arrival]
    )
    return list(dict.fromkeys(subscriptions))


def _stream_copies(traced: Trace, paths: Paths) -> list[StreamCopy]:
    """Trace the STREAMQ copies made by a put's final queues. Copies are not copied again."""
    request = traced.request
    streams = []
    for end, share in traced.ends.items():
        queue = paths.network.queue(end.qmgr, end.object_name) if end.end == End.QUEUE else {}
        streamq = queue.get(c.STREAMQ)
        if streamq:
            streams.append((queue, share, Put(end.qmgr, streamq, length=request.place.length)))

    flows = paths.flows((put for _, _, put in streams), request.most_hops)
    return [
        StreamCopy(
            queue=queue[c.QUEUE],
            strmqos=queue[c.STRMQOS] or StreamQuality.BESTEF.value,
            share=share,
            trace=_build_trace(paths, request, flows[put]),
        )
        for queue, share, put in streams
    ]


def _ending_shares(
    hops: Sequence[Hop], position: Mapping[Put, int], odds: ExpectedVisits
) -> dict[RouteEnd, float]:
    """Return the share of a put's messages that ends at each final queue, failure or hop limit.

    `position` has the puts that lie within the hop limit. `odds` has the expected number of times
    that a message makes each hop.
    """
    ends: dict[RouteEnd, float] = {}
    for hop, visits in zip(hops, odds.visits, strict=True):
        # Messages in a closed loop visit its hops forever, and have no ending.
        if not isfinite(visits):
            continue
        cut_off = [
            (RouteEnd(End.MORE_HOPS, to.qmgr, to.object_name, to.object_qmgr), share)
            for to, share in hop.onward
            if to not in position
        ]
        for ending, share in (*hop.endings, *cut_off):
            ends[ending] = ends.get(ending, 0.0) + visits * share
    return {ending: round(share, SHARE_DECIMALS) for ending, share in ends.items()}


def _put_json(put: Put | RouteEnd) -> Row:
    return {"qmgr": put.qmgr, "object_name": put.object_name, "object_qmgr": put.object_qmgr}


def _dead_end_json(ending: RouteEnd, share: float, causes: Sequence[Finding]) -> Row:
    return {
        **_put_json(ending),
        "end": ending.end.value,
        "reason": ending.reason,
        "xmitq": ending.xmitq,
        "share": share,
        "dead_letter_queue": next(
            (cause.ending.queue or None for cause in causes if cause.ending), None
        ),
        "causes": [cause.to_put_json() for cause in causes],
    }
