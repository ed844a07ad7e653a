"""What a user should know before relying on a plan: doubts from the snapshot, and surprises.

Each function in `_CHECKS` looks at one planned put and yields caveats. `explain` runs them on its
put, and `trace` on every hop.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import accumulate
from typing import Final

from clwl_spark.checks.findings import Finding, Impact
from clwl_spark.mq.quoting import named
from clwl_spark.mq.vocabulary import (
    QSG_TRANSMIT_QUEUE,
    STATUS_TIERS,
    TIER_OF_WAITING,
    ObjectType,
    PlanKind,
    QueueType,
    Reason,
    StreamQuality,
    WildcardOperation,
)
from clwl_spark.paths.instances import exclusions, instances
from clwl_spark.paths.planned_put import (
    UNKNOWN_NAMES,
    PlannedPut,
    listed,
    object_text,
    topic_string,
)
from clwl_spark.paths.repositories import repository_problem
from clwl_spark.snapshots.caveats import Caveat, caveats_for
from clwl_spark.snapshots.snapshot import Row
from clwl_spark.tables import (
    CHANNEL_STATUS,
    CLUSTER_CHANNELS,
    MESSAGE_CHANNELS,
    QUEUE_MANAGERS,
    TOPICS,
)
from clwl_spark.tables import columns as c

_MOST_HOSTS: Final = 20
"""With more destinations, their own repository channels are left to `clwl lint`."""


Check = Callable[[PlannedPut], Iterator[Finding]]


def caveats_of(
    puts: Iterable[PlannedPut], checks: Sequence[Check] | None = None
) -> tuple[list[str], list[str]]:
    """Return the distinct notes and warnings about some puts; by default from all checks."""
    found = [x for put in puts for check in checks or _CHECKS for x in check(put)]
    notes, warnings = (
        [*dict.fromkeys(x.summary for x in found if x.impact == impact)]
        for impact in (Impact.NOISE, Impact.RISK)
    )
    return notes, warnings


def _caveat(put: PlannedPut, text: str, *, is_warning: bool = False) -> Finding:
    """Build a note, or a warning that MQ may well behave differently from the answer.

    The text names its queue manager, so that it can stand alone in a trace.
    """
    impact = Impact.RISK if is_warning else Impact.NOISE
    return Finding("caveat", put.qmgr, put.name, text, "", impact)


def _remote_routes(put: PlannedPut) -> list[Row]:
    """The candidates that messages are sent to over a channel."""
    taken = {(x[c.DEST_QMGR], x[c.CHANNEL], x[c.CLUSTER]) for x in put.routes if not x[c.IS_LOCAL]}
    return [
        x for x in put.candidates if (x[c.DEST_QMGR], x[c.CHANNEL], x[c.CHANNEL_CLUSTER]) in taken
    ]


def _sender_repositories(put: PlannedPut) -> Iterator[Finding]:
    clusters = {x[c.CHANNEL_CLUSTER] for x in put.candidates if not x[c.IS_LOCAL]}
    if put.is_delivery or not (clusters or put.misses_in_cluster):
        return
    for cluster in sorted(clusters or put.index.clusters(put.qmgr)):
        problem = repository_problem(put.index, put.qmgr, cluster)
        if problem is not None:
            yield _caveat(
                put,
                f"{put.qmgr} has no working channel to a full repository of {cluster}: "
                f"{problem.evidence}. Opening a name that it has not cached fails with 2189 or "
                "2085. Check the name, CONNAME and CLUSTER of its CLUSSDR, and the listener",
                is_warning=True,
            )


def _host_repositories(put: PlannedPut) -> Iterator[Finding]:
    hosts = {(x[c.DEST_QMGR], x[c.CHANNEL_CLUSTER]) for x in _remote_routes(put)}
    if not 0 < len(hosts) <= _MOST_HOSTS:
        return
    if any(put.index.held(x.name) is None for x in (CLUSTER_CHANNELS, CHANNEL_STATUS)):
        return  # It would take several queries per host.
    seen = put.index.lookup(CLUSTER_CHANNELS, c.QMGR, (x for x, _ in hosts), observer=put.qmgr)
    hosts -= {(x[c.QMGR], x[c.CLUSTER]) for x in seen}
    put.index.lookup(CHANNEL_STATUS, c.QMGR, (x for x, _ in hosts))
    for host, cluster in sorted(hosts):
        problem = repository_problem(put.index, host, cluster)
        if problem is not None and not problem.may_have_joined:
            yield _caveat(
                put,
                f"{host} may never have reached a full repository of {cluster}: "
                f"{problem.evidence}. In that case {put.qmgr} does not know its objects",
                is_warning=True,
            )


def _channel_status(put: PlannedPut) -> Iterator[Finding]:
    routes = _remote_routes(put)
    if routes and not put.index.lookup(CHANNEL_STATUS, c.QMGR, [put.qmgr]):
        yield _caveat(
            put,
            f"the status of {put.qmgr}'s channels is unknown and assumed to be INACTIVE; ingest "
            "its DISPLAY CHSTATUS(*) output to check",
        )
    down = [x for x in routes if STATUS_TIERS[x[c.STATUS]] >= TIER_OF_WAITING]
    if down:
        statuses = listed(f"{x[c.CHANNEL]} is {x[c.STATUS]}" for x in down)
        yield _caveat(
            put, f"messages wait on a transmission queue of {put.qmgr}: {statuses}", is_warning=True
        )


def _suspended(put: PlannedPut) -> Iterator[Finding]:
    hosts = {x[c.DEST_QMGR] for x in _remote_routes(put) if x[c.SUSPENDED]}
    if hosts:
        yield _caveat(
            put,
            f"{put.qmgr} sends to suspended {listed(hosts)}, because no other destination is "
            "left. SUSPEND QMGR only diverts messages that can go elsewhere",
            is_warning=True,
        )


def _not_candidates(put: PlannedPut) -> Iterator[Finding]:
    if put.is_publication or put.is_delivery or put.reason in UNKNOWN_NAMES:
        return
    is_choice = put.plan[c.KIND] == PlanKind.QUEUE and bool(put.candidates)
    # A put that names a queue manager has said where it wants to go.
    for name in dict.fromkeys(name for name, qmgr in put.path if not qmgr):
        shared = {x[c.QMGR] for x in instances(put, name) if x[c.CLUSTER] and x[c.QUEUE] == name}
        for hosts, why, *_ in exclusions(put, name):
            if (is_choice and name == put.name) or shared.intersection(hosts):
                yield _caveat(
                    put,
                    f"{name} on {listed(hosts)} is not a candidate for {put.qmgr}, because {why}",
                )


def _other_case(put: PlannedPut) -> Iterator[Finding]:
    for kind, name, rows in _similar(put):
        for other in sorted({x[1] for x in rows} - {name}):
            hosts = listed(x[0] for x in rows if x[1] == other and x[0] != other)
            yield _caveat(
                put,
                f"{kind} {named(other)}{' on ' + hosts if hosts else ''} differs from "
                f"{named(name)} only in letter case. Names are case-sensitive, and runmqsc folds "
                "unquoted names to upper case",
            )


def _similar(put: PlannedPut) -> Iterator[tuple[str, str, list[tuple[str, str]]]]:
    """Yield (kind of object, name, [(owner, name in any case)]) for the names that matter."""
    if put.plan[c.OBJECT_TYPE] == ObjectType.TOPIC:
        for string in _topic_levels(put) if put.plan[c.KIND] == PlanKind.LOCAL else ():
            topics = put.index.lookup(TOPICS, c.TOPICSTR, [string], any_case=True)
            yield "topic string", string, [(x[c.QMGR], x[c.TOPICSTR]) for x in topics]
        return
    if put.candidates and not put.is_delivery:
        yield "queue", put.name, [(x[c.QMGR], x[c.QUEUE]) for x in instances(put, put.name)]
    failed = put.plan[c.FAILED_OBJECT]
    if failed and put.plan[c.KIND] == PlanKind.TOPIC:
        topics = put.index.lookup(TOPICS, c.TOPIC, [failed], any_case=True)
        yield "topic", failed, [(x[c.QMGR], x[c.TOPIC]) for x in topics]
    elif failed:
        yield "queue", failed, [(x[c.QMGR], x[c.QUEUE]) for x in instances(put, failed)]
    qmgr = put.named_qmgr
    if qmgr and qmgr != put.qmgr and (put.reason or put.plan[c.KIND] == PlanKind.XMITQ):
        members = put.index.lookup(CLUSTER_CHANNELS, c.QMGR, [qmgr], any_case=True)
        members += put.index.lookup(QUEUE_MANAGERS, c.QMGR, [qmgr], any_case=True)
        yield "queue manager", qmgr, [(x[c.QMGR], x[c.QMGR]) for x in members]
        yield "queue", qmgr, [(x[c.QMGR], x[c.QUEUE]) for x in instances(put, qmgr)]


def _blocked_wildcards(put: PlannedPut) -> Iterator[Finding]:
    for topic in () if put.reason else _topics_above(put):
        if topic[c.WILDCARD] == WildcardOperation.BLOCK and topic[c.TOPICSTR]:
            yield _caveat(
                put,
                f"TOPIC({named(topic[c.TOPIC])}) on {topic[c.QMGR]} has WILDCARD(BLOCK): where it "
                f"applies, subscriptions with a wildcard above {topic[c.TOPICSTR]} get nothing",
            )


def _all_put_disabled(put: PlannedPut) -> Iterator[Finding]:
    if put.reason == Reason.CLUSTER_PUT_INHIBITED and not put.is_publication:
        yield _caveat(
            put,
            "an application with a local instance of the queue, or without a fixed binding, may "
            "open the queue and get 2051 MQRC_PUT_INHIBITED from MQPUT instead of 2268",
        )


def _incomplete_queues(put: PlannedPut) -> Iterator[Finding]:
    is_complete = put.index.qmgr(put.qmgr).get(c.QUEUES_COMPLETE)
    partial = (
        f"the snapshot may not have all queues of {put.qmgr}"
        if is_complete is None
        else f"the queues of {put.qmgr} come only from a filtered DISPLAY"
    )
    xmitq = None if put.reason or is_complete else put.plan[c.XMITQ]
    if put.reason in UNKNOWN_NAMES and is_complete is False:
        yield _caveat(put, f"{partial}, so it may define the missing name", is_warning=True)
    elif xmitq and not xmitq.startswith("SYSTEM.") and put.own(xmitq) is None:
        yield _caveat(
            put,
            f"{partial}, so transmission queue {xmitq} is assumed to exist. If it does not, "
            "MQOPEN fails with 2196 (XMITQ) or 2197 (DEFXMITQ)",
            is_warning=True,
        )


def _intra_group_queuing(put: PlannedPut) -> Iterator[Finding]:
    own = put.index.qmgr(put.qmgr)
    if put.reason or not (own.get(c.IGQ) and own[c.QSGNAME]):
        return
    targets = {x[c.DEST_QMGR] for x in _remote_routes(put)}
    if put.plan[c.KIND] == PlanKind.XMITQ and put.plan[c.XMITQ] != QSG_TRANSMIT_QUEUE:
        targets.add(put.named_qmgr)
    members = put.index.lookup(QUEUE_MANAGERS, c.QMGR, targets)
    peers = [x[c.QMGR] for x in members if x[c.QSGNAME] == own[c.QSGNAME]]
    if peers:
        yield _caveat(
            put,
            f"{put.qmgr} has IGQ(ENABLED): messages for {listed(peers)} in queue-sharing group "
            f"{own[c.QSGNAME]} go through {QSG_TRANSMIT_QUEUE} if they fit on it, and only "
            "otherwise over a channel",
            is_warning=True,
        )


def _local_queue(put: PlannedPut) -> Iterator[Finding]:
    is_local = put.plan[c.KIND] == PlanKind.LOCAL or any(x[c.IS_LOCAL] for x in put.routes)
    queue = put.own(put.name) if is_local and not (put.reason or put.is_publication) else None
    if queue is None:
        return
    if queue[c.QTYPE] == QueueType.QMODEL:
        yield _caveat(put, f"opening {object_text(queue)} on {put.qmgr} creates a dynamic queue")
    if queue[c.STREAMQ]:
        is_strict = queue[c.STRMQOS] == StreamQuality.MUSTDUP
        effect = "the put fails if the copy does" if is_strict else "a failed copy is dropped"
        yield _caveat(
            put,
            f"{object_text(queue)} on {put.qmgr} streams a copy of each message to "
            f"{queue[c.STREAMQ]}; {effect}",
        )


def _unmodelled(put: PlannedPut) -> Iterator[Finding]:
    """Attributes that routing does not model, of the objects on the path."""
    if not put.index.caveats:
        return
    objects = {*_objects(put)}
    caveats = [
        x
        for qmgr in sorted({qmgr for qmgr, _, _ in objects})
        for x in put.index.caveats.get(qmgr, ())
        if _is_relevant(put, x)
    ]
    kind = ObjectType.TOPIC if put.is_publication else ObjectType.QUEUE
    for text in caveats_for(caveats, objects, kind):
        yield _caveat(put, text.removesuffix("."), is_warning=True)


def _is_relevant(put: PlannedPut, caveat: Caveat) -> bool:
    if caveat.kind != "QMGR" or caveat.applies_to == ObjectType.TOPIC:
        return True
    # The other attributes of a queue manager act on the choices that it makes itself.
    is_exit = caveat.attribute in ("CLWLEXIT", "CHADEXIT")
    return caveat.qmgr == put.qmgr and (bool(put.candidates) or not is_exit)


def _objects(put: PlannedPut) -> Iterator[tuple[str, str, str]]:
    """Yield (queue manager, kind, name) of the objects that a put involves."""
    yield put.qmgr, "QMGR", put.qmgr
    xmitqs = [x[c.XMITQ] for x in (put.plan, *put.routes) if x[c.XMITQ]]
    for name in (*(x[c.QUEUE] for x in put.definitions), *xmitqs):
        yield put.qmgr, "QUEUE", name
    for name in (*put.channels, *sender_channels(put)):
        yield put.qmgr, "CHANNEL", name
    for route in put.routes:
        host = route[c.DEST_QMGR]
        yield host, "QMGR", host
        yield host, "QUEUE", route[c.DEST_OBJECT]
        if not route[c.IS_LOCAL]:
            yield host, "CHANNEL", route[c.CHANNEL]
    for topic in _topics_above(put):
        yield topic[c.QMGR], "TOPIC", topic[c.TOPIC]


def _topics_above(put: PlannedPut) -> list[Row]:
    """The sender's own and its clusters' topic objects at and above the published string."""
    topics = put.index.lookup(TOPICS, c.TOPICSTR, _topic_levels(put))
    clusters = put.index.clusters(put.qmgr)
    return [x for x in topics if x[c.QMGR] == put.qmgr or x[c.CLUSTER] in clusters]


def _topic_levels(put: PlannedPut) -> list[str]:
    """The topic string of a publication and its ancestors."""
    string = topic_string(put.plan)
    return [] if string is None else [*accumulate(string.split("/"), "{}/{}".format)]


def sender_channels(put: PlannedPut) -> list[str]:
    """Return the sender and server channels that serve the transmission queue of a plan."""
    xmitq = put.plan[c.XMITQ]
    channels = put.index.lookup(MESSAGE_CHANNELS, c.QMGR, [put.qmgr] if xmitq else [])
    return [x[c.CHANNEL] for x in channels if x[c.XMITQ] == xmitq]


OBJECT_CHECKS: Final[tuple[Check, ...]] = (
    _incomplete_queues,
    _intra_group_queuing,
    _local_queue,
    _unmodelled,
)
"""The checks that still matter for a message whose route is already chosen."""
_CHECKS: Final[tuple[Check, ...]] = (
    _sender_repositories,
    _host_repositories,
    _channel_status,
    _suspended,
    _not_candidates,
    _other_case,
    _blocked_wildcards,
    _all_put_disabled,
    *OBJECT_CHECKS,
)
