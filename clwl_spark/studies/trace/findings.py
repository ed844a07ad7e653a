"""The causes and caveats of every hop of a trace."""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from clwl_spark.mq.vocabulary import ObjectType, PlanKind, Via
from clwl_spark.paths.causes import Cause, causes_of
from clwl_spark.paths.model import Hop, Place, WayEnd
from clwl_spark.paths.planned_put import PlannedPut
from clwl_spark.paths.readers import (
    InstanceReaders,
    reader_notes,
    reader_warnings,
    readers_at,
)
from clwl_spark.paths.subscriptions import Subscription
from clwl_spark.snapshots.caveats import caveats_for
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.studies.explain.caveats import caveats_of, sender_channels
from clwl_spark.tables import CLUSTER_CHANNELS, QUEUE_MANAGERS
from clwl_spark.tables import columns as c
from clwl_spark.tables.journeys import End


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
    channels: dict[Place, list[str]] = defaultdict(list)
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
