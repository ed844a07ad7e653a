"""Notes and warnings that a user should read before relying on a plan.

Each function in `_CHECKS` examines one planned put and yields caveats. `explain` runs them on its
put, and `trace` on every hop.

A planned put (`PlannedPut`) has a put's plan, candidates and routes. Its `index` is the snapshot,
its `name` is the object at which name resolution ended, and its `reason` is 0 unless it fails.
`is_delivery` marks a cluster channel's final put to a local queue.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from itertools import accumulate
from operator import itemgetter
from typing import Final

from clwl_spark.mq.syntax import quote_name
from clwl_spark.mq.text.lists import join_names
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
from clwl_spark.routing.paths.caches import records_used_by
from clwl_spark.routing.paths.causes import Exclusion, excluded_instances, queues_named
from clwl_spark.routing.paths.findings import Finding, Impact
from clwl_spark.routing.paths.network import Network
from clwl_spark.routing.paths.put_plans import (
    UNKNOWN_NAME_REASONS,
    PlannedPut,
    describe_queue,
    topic_string,
)
from clwl_spark.routing.paths.repositories import repository_problem
from clwl_spark.rows import Row, group_by
from clwl_spark.snapshots.caveats import Caveat, caveats_for
from clwl_spark.tables import (
    CHANNEL_STATUS,
    CLUSTER_CHANNELS,
    MESSAGE_CHANNELS,
    QUEUE_MANAGERS,
    TOPICS,
)
from clwl_spark.tables import columns as c

_MAX_HOSTS: Final = 20
"""With more destinations, their own repository channels are left to `clwl lint`."""


Check = Callable[[PlannedPut], Iterator[Finding]]


def collect_caveats(
    puts: Iterable[PlannedPut], checks: Sequence[Check] | None = None
) -> tuple[list[str], list[str]]:
    """Return the distinct (notes, warnings) that qualify the predicted routes of some puts."""
    findings = [finding for put in puts for check in checks or _CHECKS for finding in check(put)]
    summaries: dict[Impact, list[str]] = defaultdict(list)
    for finding in findings:
        summaries[finding.impact].append(finding.summary)
    return list(dict.fromkeys(summaries[Impact.NOISE])), list(dict.fromkeys(summaries[Impact.RISK]))


def _caveat(put: PlannedPut, text: str, *, is_warning: bool = False) -> Finding:
    """Build a note on a put's predicted routes, or a warning that MQ may behave differently.

    The text names its queue manager, so that it can stand alone in a trace.
    """
    impact = Impact.RISK if is_warning else Impact.NOISE
    return Finding("caveat", put.qmgr, put.name, text, "", impact)


def _remote_routes(put: PlannedPut) -> list[Row]:
    """Return the candidate destinations to which a put really sends messages over a channel."""
    taken = {
        (route[c.DEST_QMGR], route[c.CHANNEL], route[c.CLUSTER])
        for route in put.routes
        if not route[c.IS_LOCAL]
    }
    return [
        candidate
        for candidate in put.candidates
        if (candidate[c.DEST_QMGR], candidate[c.CHANNEL], candidate[c.CHANNEL_CLUSTER]) in taken
    ]


def _check_sender_repositories(put: PlannedPut) -> Iterator[Finding]:
    clusters = {
        candidate[c.CHANNEL_CLUSTER] for candidate in put.candidates if not candidate[c.IS_LOCAL]
    }
    # The full repositories matter only to a put that has remote candidates, or that fails on a name
    # which they could have supplied.
    if put.is_delivery or not (clusters or put.misses_in_cluster):
        return
    for cluster in sorted(clusters or put.index.clusters(put.qmgr)):
        problem = repository_problem(put.index, put.qmgr, cluster)
        # `has_untried` means that the channel to another full repository has no status, and may
        # start.
        if problem is not None and not problem.has_untried:
            yield _caveat(
                put,
                f"{put.qmgr} has no working channel to a full repository of {cluster}: "
                f"{problem.evidence}. Opening a name that it has not cached fails with 2189 or "
                "2085. Check the name, CONNAME and CLUSTER of its CLUSSDR, and the listener",
                is_warning=True,
            )


def _check_host_repositories(put: PlannedPut) -> Iterator[Finding]:
    hosts = {(route[c.DEST_QMGR], route[c.CHANNEL_CLUSTER]) for route in _remote_routes(put)}
    if not 0 < len(hosts) <= _MAX_HOSTS:
        return
    if any(put.index.held(table.name) is None for table in (CLUSTER_CHANNELS, CHANNEL_STATUS)):
        return  # It would take several queries per host.

    # A host that appears in the sender's own view of the cluster has evidently joined it.
    names = [host for host, _ in hosts]
    seen = put.index.lookup(CLUSTER_CHANNELS, c.QMGR, names, observer=put.qmgr)
    hosts -= {(row[c.QMGR], row[c.CLUSTER]) for row in seen}

    # Fetch the statuses of all remaining hosts at once, before they are checked one by one.
    put.index.lookup(CHANNEL_STATUS, c.QMGR, (host for host, _ in hosts))
    for host, cluster in sorted(hosts):
        problem = repository_problem(put.index, host, cluster)
        # `may_have_joined` means that the host's channels may have worked earlier.
        if problem is not None and not problem.may_have_joined:
            yield _caveat(
                put,
                f"{host} may never have reached a full repository of {cluster}: "
                f"{problem.evidence}. In that case {put.qmgr} does not know its objects",
                is_warning=True,
            )


def _check_channel_status(put: PlannedPut) -> Iterator[Finding]:
    routes = _remote_routes(put)
    if routes and not put.index.lookup(CHANNEL_STATUS, c.QMGR, [put.qmgr]):
        yield _caveat(
            put,
            f"the status of {put.qmgr}'s channels is unknown and assumed to be INACTIVE; ingest "
            "its DISPLAY CHSTATUS(*) output to check",
        )
    # From TIER_OF_WAITING on, a status makes messages wait, as RETRYING and STOPPED do.
    statuses = join_names(
        f"{candidate[c.CHANNEL]} is {candidate[c.STATUS]}"
        for candidate in routes
        if STATUS_TIERS[candidate[c.STATUS]] >= TIER_OF_WAITING
    )
    if statuses:
        yield _caveat(
            put, f"messages wait on a transmission queue of {put.qmgr}: {statuses}", is_warning=True
        )


def _check_stale_records(put: PlannedPut) -> Iterator[Finding]:
    for record in records_used_by(Network(put.index), put.qmgr):
        if record.concerns(put):
            # If the cached record is the newer of the two, it is the files that may be old, so only
            # note it.
            yield _caveat(put, record.text, is_warning=not record.is_newer)


def _check_suspended(put: PlannedPut) -> Iterator[Finding]:
    hosts = {candidate[c.DEST_QMGR] for candidate in _remote_routes(put) if candidate[c.SUSPENDED]}
    if hosts:
        yield _caveat(
            put,
            f"{put.qmgr} sends to suspended {join_names(hosts)}, because no other destination is "
            "left. SUSPEND QMGR only diverts messages that can go elsewhere",
            is_warning=True,
        )


def _check_excluded_instances(put: PlannedPut) -> Iterator[Finding]:
    if put.is_publication or put.is_delivery or put.reason in UNKNOWN_NAME_REASONS:
        return
    # `path` has the (name, queue manager) of each step of name resolution. A step that names a
    # queue manager excludes the other instances on purpose.
    names = dict.fromkeys(name for name, qmgr in put.path if not qmgr)
    for name in names:
        for exclusion in _notable_exclusions(put, name):
            yield _caveat(
                put,
                f"{name} on {join_names(exclusion.hosts)} is not a candidate for {put.qmgr}, "
                f"because {exclusion.why}",
            )


def _notable_exclusions(put: PlannedPut, name: str) -> list[Exclusion]:
    """Return why some instances of the queue `name` are not candidates, where that is worth a note.

    All are returned if the put balances over this queue. Otherwise only the cluster queues are,
    because a private queue that merely has the same name is of no interest.
    """
    is_balanced_queue = put.plan[c.KIND] == PlanKind.QUEUE and put.candidates and name == put.name
    sharing_hosts = {
        row[c.QMGR] for row in queues_named(put, name) if row[c.CLUSTER] and row[c.QUEUE] == name
    }
    return [
        exclusion
        for exclusion in excluded_instances(put, name)
        if is_balanced_queue or sharing_hosts.intersection(exclusion.hosts)
    ]


def _check_letter_case(put: PlannedPut) -> Iterator[Finding]:
    for kind, name, rows, column in _names_in_any_case(put):
        by_spelling = group_by(rows, itemgetter(column))
        for other in sorted(by_spelling.keys() - {name}):
            # A queue manager is its own host, which is not worth saying.
            hosts = join_names(row[c.QMGR] for row in by_spelling[other] if row[c.QMGR] != other)
            where = f" on {hosts}" if hosts else ""
            yield _caveat(
                put,
                f"{kind} {quote_name(other)}{where} differs from {quote_name(name)} only in "
                "letter case. Names are case-sensitive, and runmqsc folds unquoted names to upper "
                "case",
            )


def _names_in_any_case(put: PlannedPut) -> Iterator[tuple[str, str, Iterable[Row], str]]:
    """Yield each name whose letter case could change a put's route, with its namesakes.

    An item has the kind of object, the name, the rows that have it in any case, and their column.
    """
    in_any_case = partial(put.index.lookup, any_case=True)
    if put.plan[c.OBJECT_TYPE] == ObjectType.TOPIC:
        # A publication that stays local may have missed a cluster topic that differs in case.
        strings = topic_levels(put) if put.plan[c.KIND] == PlanKind.LOCAL else []
        for string in strings:
            yield "topic string", string, in_any_case(TOPICS, c.TOPICSTR, [string]), c.TOPICSTR
        return

    if put.candidates and not put.is_delivery:
        yield "queue", put.name, queues_named(put, put.name), c.QUEUE
    failed = put.plan[c.FAILED_OBJECT]
    if failed and put.plan[c.KIND] == PlanKind.TOPIC:
        yield "topic", failed, in_any_case(TOPICS, c.TOPIC, [failed]), c.TOPIC
    elif failed:
        yield "queue", failed, queues_named(put, failed), c.QUEUE

    qmgr = put.named_qmgr
    fails_or_leaves_by_xmitq = put.reason or put.plan[c.KIND] == PlanKind.XMITQ
    if qmgr and qmgr != put.qmgr and fails_or_leaves_by_xmitq:
        members = in_any_case(CLUSTER_CHANNELS, c.QMGR, [qmgr])
        defined = in_any_case(QUEUE_MANAGERS, c.QMGR, [qmgr])
        yield "queue manager", qmgr, [*members, *defined], c.QMGR
        # An alias or a transmission queue can stand for the queue manager.
        yield "queue", qmgr, queues_named(put, qmgr), c.QUEUE


def _check_blocked_wildcards(put: PlannedPut) -> Iterator[Finding]:
    if put.reason:
        return
    for topic in _topics_above(put):
        if topic[c.WILDCARD] == WildcardOperation.BLOCK and topic[c.TOPICSTR]:
            yield _caveat(
                put,
                f"TOPIC({quote_name(topic[c.TOPIC])}) on {topic[c.QMGR]} has WILDCARD(BLOCK): "
                f"where it applies, subscriptions with a wildcard above {topic[c.TOPICSTR]} get "
                "nothing",
            )


def _check_all_put_disabled(put: PlannedPut) -> Iterator[Finding]:
    if put.reason == Reason.CLUSTER_PUT_INHIBITED and not put.is_publication:
        yield _caveat(
            put,
            "an application with a local instance of the queue, or without a fixed binding, may "
            "open the queue and get 2051 MQRC_PUT_INHIBITED from MQPUT instead of 2268",
        )


def _check_incomplete_queues(put: PlannedPut) -> Iterator[Finding]:
    # This is False if only a filtered DISPLAY listed the queues, and None if it is unknown.
    is_complete = put.index.qmgr(put.qmgr).get(c.QUEUES_COMPLETE)
    gap = (
        f"the snapshot may not have all queues of {put.qmgr}"
        if is_complete is None
        else f"the queues of {put.qmgr} come only from a filtered DISPLAY"
    )
    xmitq = None if put.reason or is_complete else put.plan[c.XMITQ]
    if put.reason in UNKNOWN_NAME_REASONS and is_complete is False:
        yield _caveat(put, f"{gap}, so it may define the missing name", is_warning=True)
    # `put.own` returns the queue's definition on the putting queue manager, or None.
    elif xmitq and not xmitq.startswith("SYSTEM.") and put.own(xmitq) is None:
        yield _caveat(
            put,
            f"{gap}, so transmission queue {xmitq} is assumed to exist. If it does not, "
            "MQOPEN fails with 2196 (XMITQ) or 2197 (DEFXMITQ)",
            is_warning=True,
        )


def _check_intra_group_queuing(put: PlannedPut) -> Iterator[Finding]:
    qmgr_row = put.index.qmgr(put.qmgr)
    if put.reason or not (qmgr_row.get(c.IGQ) and qmgr_row[c.QSGNAME]):
        return
    targets = {candidate[c.DEST_QMGR] for candidate in _remote_routes(put)}
    if put.plan[c.KIND] == PlanKind.XMITQ and put.plan[c.XMITQ] != QSG_TRANSMIT_QUEUE:
        targets.add(put.named_qmgr)
    peers = targets.intersection(put.index.groups.members(put.qmgr))
    if peers:
        yield _caveat(
            put,
            f"{put.qmgr} has IGQ(ENABLED): messages for {join_names(peers)} in queue-sharing group "
            f"{qmgr_row[c.QSGNAME]} go through {QSG_TRANSMIT_QUEUE} if they fit on it, and only "
            "otherwise over a channel",
            is_warning=True,
        )


def _check_local_queue(put: PlannedPut) -> Iterator[Finding]:
    is_local = put.plan[c.KIND] == PlanKind.LOCAL or any(route[c.IS_LOCAL] for route in put.routes)
    reaches_local_queue = is_local and not put.reason and not put.is_publication
    queue = put.own(put.name) if reaches_local_queue else None
    if queue is None:
        return
    if queue[c.QTYPE] == QueueType.QMODEL:
        yield _caveat(put, f"opening {describe_queue(queue)} on {put.qmgr} creates a dynamic queue")
    if queue[c.STREAMQ]:
        is_strict = queue[c.STRMQOS] == StreamQuality.MUSTDUP
        effect = "the put fails if the copy does" if is_strict else "a failed copy is dropped"
        yield _caveat(
            put,
            f"{describe_queue(queue)} on {put.qmgr} streams a copy of each message to "
            f"{queue[c.STREAMQ]}; {effect}",
        )


def _check_unmodelled_attributes(put: PlannedPut) -> Iterator[Finding]:
    # The snapshot's `caveats` list those attributes by queue manager.
    if not put.index.caveats:
        return
    objects = set(_involved_objects(put))
    qmgrs = sorted({qmgr for qmgr, _, _ in objects})
    caveats = [
        caveat
        for qmgr in qmgrs
        for caveat in put.index.caveats.get(qmgr, ())
        if _caveat_applies(put, caveat)
    ]
    kind = ObjectType.TOPIC if put.is_publication else ObjectType.QUEUE
    for text in caveats_for(caveats, objects, kind):
        yield _caveat(put, text.removesuffix("."), is_warning=True)


def _caveat_applies(put: PlannedPut, caveat: Caveat) -> bool:
    """Return whether an attribute that routing does not model, such as CLWLEXIT, affects a put."""
    # Attributes of other objects, and those for publications, count on any queue manager. The
    # caller checks that the put involves their object.
    if caveat.kind != "QMGR" or caveat.applies_to == ObjectType.TOPIC:
        return True
    # Any other attribute of a queue manager matters only for puts on that queue manager. An exit
    # also needs the put to have cluster destinations.
    is_exit = caveat.attribute in ("CLWLEXIT", "CHADEXIT")
    return caveat.qmgr == put.qmgr and (bool(put.candidates) or not is_exit)


def _involved_objects(put: PlannedPut) -> Iterator[tuple[str, str, str]]:
    yield put.qmgr, "QMGR", put.qmgr
    queues = [definition[c.QUEUE] for definition in put.definitions]
    xmitqs = [row[c.XMITQ] for row in (put.plan, *put.routes) if row[c.XMITQ]]
    for name in (*queues, *xmitqs):
        yield put.qmgr, "QUEUE", name
    for name in (*put.channels, *channels_serving_put(put)):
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
    """Return the topic objects that the sender sees at and above the published topic string."""
    topics = put.index.lookup(TOPICS, c.TOPICSTR, topic_levels(put))
    clusters = put.index.clusters(put.qmgr)
    return [topic for topic in topics if topic[c.QMGR] == put.qmgr or topic[c.CLUSTER] in clusters]


def topic_levels(put: PlannedPut) -> list[str]:
    """Return the published topic string and those above it; none for a put to a queue."""
    string = topic_string(put.plan)
    return [] if string is None else list(accumulate(string.split("/"), "{}/{}".format))


def channels_serving_put(put: PlannedPut) -> list[str]:
    """Return the sender and server channels that serve the XMITQ to which a put resolves."""
    xmitq = put.plan[c.XMITQ]
    channels = put.index.lookup(MESSAGE_CHANNELS, c.QMGR, [put.qmgr] if xmitq else [])
    return [channel[c.CHANNEL] for channel in channels if channel[c.XMITQ] == xmitq]


OBJECT_CHECKS: Final[tuple[Check, ...]] = (
    _check_incomplete_queues,
    _check_intra_group_queuing,
    _check_local_queue,
    _check_unmodelled_attributes,
)
"""The checks that still matter for a message whose route is already chosen."""
_CHECKS: Final[tuple[Check, ...]] = (
    _check_sender_repositories,
    _check_host_repositories,
    _check_channel_status,
    _check_stale_records,
    _check_suspended,
    _check_excluded_instances,
    _check_letter_case,
    _check_blocked_wildcards,
    _check_all_put_disabled,
    *OBJECT_CHECKS,
)
