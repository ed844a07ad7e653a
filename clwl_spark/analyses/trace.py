"""Follow one put across queue managers: hops, loops and final queues."""

from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from math import isfinite

from clwl_spark.analyses.explain.caveats import caveats_of, sender_channels
from clwl_spark.analyses.explain.explain import kept_paths
from clwl_spark.analyses.fixes import FixCheck, simulate_fixes
from clwl_spark.errors import UsageError
from clwl_spark.mq.vocabulary import ObjectType, PlanKind, StreamQuality, Via
from clwl_spark.paths.causes import Cause, causes_of
from clwl_spark.paths.engine import Paths
from clwl_spark.paths.flows import ROUNDED, Chances, Flow, arrivals_of, walk
from clwl_spark.paths.model import MOST_HOPS, Hop, Put, WayEnd
from clwl_spark.paths.network import network_of
from clwl_spark.paths.put_plans import PlannedPut
from clwl_spark.paths.queues import (
    InstanceReaders,
    Subscription,
    reader_notes,
    reader_warnings,
    readers_at,
)
from clwl_spark.paths.verdicts import Assessment, assess
from clwl_spark.planning.plans import RuleSet
from clwl_spark.rows import Row
from clwl_spark.snapshots.catalog import chosen_snapshot
from clwl_spark.snapshots.snapshot import Snapshot, caveats_for
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.snapshots.views import check_qmgr
from clwl_spark.tables import CLUSTER_CHANNELS, QUEUE_MANAGERS
from clwl_spark.tables import columns as c
from clwl_spark.tables.hops import End

# MERGED findings:
# The causes and caveats of every hop of a trace.


@dataclass(frozen=True, slots=True)
class Findings:
    """What a trace reports besides its paths.

    Attributes:
        causes: of the endings at which a put fails.
        notes: as in `clwl explain`, for all hops.
        warnings: as in `clwl explain`, for all hops.
        readers: the final queues, and whether anything reads them.
    """

    causes: Mapping[WayEnd, Sequence[Cause]] = field(default_factory=dict)
    notes: Sequence[str] = ()
    warnings: Sequence[str] = ()
    readers: Sequence[InstanceReaders] = ()


def findings_of(
    index: Snapshot,
    hops: Sequence[Hop],
    subscriptions: Sequence[Subscription],
    ends: Mapping[WayEnd, float],
) -> Findings:
    """Examine the hops of a trace, of which the first is the put that was asked about."""
    # One query for all hops, where the snapshot is too large to hold.
    for table in (QUEUE_MANAGERS, CLUSTER_CHANNELS):
        index.lookup(table, c.QMGR, (hop.place.qmgr for hop in hops))
    puts = _puts(index, hops)
    causes: dict[WayEnd, list[Cause]] = {}
    for hop, put in zip(hops, puts, strict=True):
        for ending in (x for x, _ in hop.endings if x.reason):
            causes.setdefault(ending, [x for x in causes_of(put) if x.reason == ending.reason])
    notes, warnings = caveats_of(puts)
    for x in subscriptions:
        own = index.caveats.get(x.qmgr, ())
        texts = caveats_for(own, [(x.qmgr, "SUB", x.sub_name)], ObjectType.TOPIC)
        warnings += [text.removesuffix(".") for text in texts]
    queues = ((x.qmgr, x.object_name, share) for x, share in ends.items() if x.end == End.QUEUE)
    readers = readers_at(index, queues)
    notes += reader_notes(index, readers)
    return Findings(causes, notes, [*warnings, *reader_warnings(readers)], readers)


def _puts(index: Snapshot, hops: Sequence[Hop]) -> list[PlannedPut]:
    puts = [PlannedPut(index, hop.plan, hop.candidates, hop.routes) for hop in hops]
    channels: dict[Put, list[str]] = defaultdict(list)
    for hop, put in zip(hops, puts, strict=True):
        for to, _ in hop.onward:
            channels[to] += [x[c.CHANNEL] for x in hop.routes if x[c.DEST_QMGR] == to.qmgr]
            channels[to] += sender_channels(put)
    by_queue = (hop for hop in hops if hop.plan[c.KIND] == PlanKind.QUEUE)
    chosen = {hops[0].place, *(to for hop in by_queue for to, _ in hop.onward)}
    return [
        replace(
            put,
            has_arrived=hop is not hops[0] or hop.place.via == Via.CLUSTER,
            channels=channels[hop.place],
            is_addressed=hop.place not in chosen,
        )
        for hop, put in zip(hops, puts, strict=True)
    ]


# MERGED trace:
# One put followed over all queue managers: hops, loops, and the share of each final queue.
#
# Source: CONTRACT, `clwl trace`; Hughson's deck, "Routing Into and Out of clusters", "Rank and
# Overlapping Clusters".


@dataclass(frozen=True, slots=True)
class TraceRequest:
    """What to trace.

    Attributes:
        place: the first put.
        snapshot_id: default the last valid one.
        ladder: which rules.
        links: (queue manager, transmission queue) -> queue manager at the other end, beside
            those of the table `xmitq_links`.
        most_hops: the way is not followed beyond so many hops.
        reply_to: the request's ReplyToQ; blank = replies are not followed.
        reply_to_qmgr: its ReplyToQMgr; blank = MQ fills it in.
    """

    place: Put
    snapshot_id: str | None = None
    ladder: RuleSet = field(default_factory=RuleSet)
    links: Mapping[tuple[str, str], str] = field(default_factory=dict)
    most_hops: int = MOST_HOPS
    reply_to: str = ""
    reply_to_qmgr: str = ""


@dataclass(frozen=True, slots=True)
class Trace:
    """The answer.

    Attributes:
        request: what was asked.
        snapshot_id: the snapshot that was looked at.
        hops: every put on the way once, in the order in which it is first come to.
        levels: (hops,) how many hops it takes at least to come there, from 1.
        chances: of `hops`, by position.
        ends: where the routes lead, by share; those in closed loops are missing to 1.
        flow: whether the messages get there.
        subscriptions: of a publication: those that get it where it was published, at topic hosts
            on its way, and where it ends.
        findings: causes of failures, notes and warnings.
        copies: what streaming queues among the final queues send on.
        replies: the reply from each final queue manager, with its share of the requests.
        fix_check: the simulated result of the suggested MQSC, if there is any.
    """

    request: TraceRequest
    snapshot_id: str
    hops: Sequence[Hop]
    levels: Sequence[int]
    chances: Chances
    ends: Mapping[WayEnd, float]
    flow: Flow
    subscriptions: Sequence[Subscription] = ()
    findings: Findings = field(default_factory=Findings)
    copies: Sequence["StreamCopy"] = ()
    replies: Sequence[tuple["Trace", float]] = ()
    fix_check: FixCheck | None = None

    @property
    def assessment(self) -> Assessment:
        """The verdict on the put and its replies."""
        return assess(self.flow, [(x.flow, share) for x, share in self.replies])

    def to_json(self) -> Row:
        """The document of `clwl trace --json`."""
        queues = Counter[tuple[str, str]]()
        for ending, share in self.ends.items():
            if ending.end in (End.QUEUE, End.TOPIC):
                queues[ending.qmgr, ending.object_name] += share  # type: ignore[assignment]
        final = sorted(queues.items(), key=lambda item: (-item[1], item[0]))
        return {
            **self.assessment.to_json(),
            **self.flow.to_json(),
            "snapshot_id": self.snapshot_id,
            "hops": [self._hop(at) for at in range(len(self.hops))],
            "loop": bool(self.chances.loops),
            "ends": [{"qmgr": x, "queue": y, "share": share} for (x, y), share in final],
            "dead_ends": [
                _dead_end(x, share, self.findings.causes.get(x, ()))
                for x, share in self.dead_ends()
            ],
            "loops": [
                {
                    "places": [_put(self.hops[at].place) for at in loop.places],
                    "share": loop.share,
                    "is_closed": loop.is_closed,
                }
                for loop in self.chances.loops
            ],
            "subscriptions": [asdict(x) for x in self.subscriptions],
            "copies": [x.to_json() for x in self.copies],
            "replies": [
                {**_put(x.request.place), "share": share, **x.to_json()}
                for x, share in self.replies
            ],
            "fix_check": self.fix_check.to_json() if self.fix_check else None,
            "readers": [asdict(x) for x in self.findings.readers],
            "notes": list(self.findings.notes),
            "warnings": list(self.findings.warnings),
        }

    def dead_ends(self) -> list[tuple[WayEnd, float]]:
        """Endings that are no queue, the most frequent first."""
        dead = [x for x in self.ends.items() if x[0].end not in (End.QUEUE, End.TOPIC)]
        return sorted(dead, key=lambda item: (-item[1], item[0].qmgr, item[0].object_name))

    def _hop(self, at: int) -> Row:
        hop, visits = self.hops[at], self.chances.visits[at]
        return {
            "hop": self.levels[at],
            **_put(hop.place),
            "via": hop.place.via,
            "object_type": hop.place.object_type,
            "kind": hop.plan[c.KIND],
            "routes": list(hop.routes),
            "reason": hop.plan[c.REASON],
            "resolved_object": hop.plan[c.RESOLVED_OBJECT],
            "resolved_qmgr": hop.plan[c.RESOLVED_QMGR],
            "resolution_path": list(hop.plan[c.RESOLUTION_PATH] or ()),
            "xmitq": hop.plan[c.XMITQ],
            "next": [{**_put(place), "via": place.via, "share": x} for place, x in hop.onward],
            "visits": visits if isfinite(visits) else None,
        }


@dataclass(frozen=True, slots=True)
class StreamCopy:
    """The copies that a streaming queue puts to its STREAMQ.

    Attributes:
        queue: the streaming queue.
        strmqos: BESTEF or MUSTDUP.
        share: of the traced messages that reach the queue.
        trace: the path of the copies; its shares are fractions of the copies.
    """

    queue: str
    strmqos: str
    share: float
    trace: Trace

    def to_json(self) -> Row:
        """An element of `copies`: the streaming queue, and the keys of the copies' own trace."""
        place = self.trace.request.place
        own = {"qmgr": place.qmgr, "queue": self.queue, "streamq": place.object_name}
        return {**own, "strmqos": self.strmqos, "share": self.share, **self.trace.to_json()}


def trace(lake: TableSource, request: TraceRequest) -> Trace:
    """Follow a put to its final queues.

    Args:
        lake: with topology; routing need not have run. A `Snapshot` keeps the planned hops
            for later traces.
        request: the put.

    Raises:
        UnknownQueueManagerError: the snapshot has no such queue manager.
        UsageError: less than one hop.
        MissingSnapshotError: no such snapshot, or no valid one.
    """
    if request.most_hops < 1:
        raise UsageError(f"--hops must be at least 1, not {request.most_hops}")
    if not isinstance(lake, Snapshot):
        network = network_of(lake, chosen_snapshot(lake, request.snapshot_id), request.links)
        paths = Paths(network, request.ladder)
    elif request.ladder.exit_function:  # It may answer differently each time, so keep no plans.
        paths = Paths(network_of(lake, lake.snapshot_id, request.links), request.ladder)
    else:
        paths = kept_paths(lake, request.ladder.semantics, request.links)
    check_qmgr(request.place.qmgr, paths.network.defined, paths.network.snapshot_id)
    found = _traced(paths, request, paths.flow(request.place, request.most_hops))
    reply_to = (request.reply_to, request.reply_to_qmgr, request.most_hops)
    replies = paths.replies(found.flow, *reply_to) if request.reply_to else []
    return replace(
        found,
        copies=_stream_copies(found, paths),
        replies=[(_traced(paths, request, flow), share) for flow, share in replies],
        fix_check=simulate_fixes(paths, [found.flow, *(x for x, _ in replies)]),
    )


def _traced(paths: Paths, request: TraceRequest, flow: Flow) -> Trace:
    """Lay out the routes of a flow, including those that messages do not get to."""
    levels, odds = walk(flow.put, lambda x: paths.steps[x].hop.onward, request.most_hops)
    hops, name = [paths.steps[x].hop for x in levels], paths.network.snapshot_id
    ends = _ends(hops, levels, odds)
    arrivals = [arrivals_of(x, name) for x in (*hops, *flow.hops)]
    last = sorted((x for y in arrivals for x in y[1:]), key=lambda x: x.qmgr)
    in_order = [*(x[0] for x in arrivals if x), *last]
    subscriptions = [*dict.fromkeys(x for at in in_order for x in paths.subscribers[at])]
    findings = findings_of(paths.network.snapshot, hops, subscriptions, ends)
    own = replace(request, place=flow.put)
    return Trace(own, name, hops, [*levels.values()], odds, ends, flow, subscriptions, findings)


def _stream_copies(found: Trace, paths: Paths) -> list[StreamCopy]:
    """Follow the copies of the final queues that have a STREAMQ. Copies are not copied again."""
    request, streams = found.request, []
    for end, share in found.ends.items():
        queue = paths.network.queue(end.qmgr, end.object_name) if end.end == End.QUEUE else {}
        if name := queue.get(c.STREAMQ):
            streams.append((queue, share, Put(end.qmgr, name, length=request.place.length)))
    flows = paths.flows((x for _, _, x in streams), request.most_hops)
    return [
        StreamCopy(
            queue[c.QUEUE],
            queue[c.STRMQOS] or StreamQuality.BESTEF.value,
            share,
            _traced(paths, request, flows[x]),
        )
        for queue, share, x in streams
    ]


def _ends(hops: Sequence[Hop], position: Mapping[Put, int], odds: Chances) -> dict[WayEnd, float]:
    """The share of messages that each ending gets."""
    ends: dict[WayEnd, float] = {}
    for hop, visits in zip(hops, odds.visits, strict=True):
        if not isfinite(visits):
            continue
        cut_off = [
            (WayEnd(End.MORE_HOPS, to.qmgr, to.object_name, to.object_qmgr), share)
            for to, share in hop.onward
            if to not in position
        ]
        for ending, share in (*hop.endings, *cut_off):
            ends[ending] = ends.get(ending, 0.0) + visits * share
    return {ending: round(share, ROUNDED) for ending, share in ends.items()}


def _put(place: Put) -> Row:
    return {
        "qmgr": place.qmgr,
        "object_name": place.object_name,
        "object_qmgr": place.object_qmgr,
    }


def _dead_end(ending: WayEnd, share: float, causes: Sequence[Cause]) -> Row:
    return {
        "qmgr": ending.qmgr,
        "object_name": ending.object_name,
        "object_qmgr": ending.object_qmgr,
        "end": ending.end.value,
        "reason": ending.reason,
        "xmitq": ending.xmitq,
        "share": share,
        "dead_letter_queue": next((x.dead_letter_queue for x in causes), None),
        "causes": [asdict(x) for x in causes],
    }
