"""The reasons why MQ may not route a put as its plan predicts.

Source: SEMANTICS 11.
"""

from collections.abc import Iterator
from functools import partial

from clwl_spark.mq import commands
from clwl_spark.mq.attributes import KEYWORDS
from clwl_spark.mq.text.lists import join_names
from clwl_spark.mq.vocabulary import ObjectType, PlanKind, QueueType, Reach, Via
from clwl_spark.routing.paths.caches import DISPLAYED_BY, STALE_CACHE, StaleRecord, deleted_objects
from clwl_spark.routing.paths.failed_puts import not_ingested_ending
from clwl_spark.routing.paths.model import Ending, Hop, unknown_ending
from clwl_spark.routing.paths.network import Network, capture_advice
from clwl_spark.routing.paths.put_plans import PlannedPut, topic_string
from clwl_spark.routing.paths.queues import delivery_ending
from clwl_spark.routing.paths.repositories import cached_rows, find_isolation, repository_receivers
from clwl_spark.routing.paths.topics import topic_and_ancestors
from clwl_spark.rows import Row
from clwl_spark.snapshots.default_view import filter_mark
from clwl_spark.snapshots.sharing_groups import disputed_columns
from clwl_spark.tables import CLUSTER_CHANNELS, QUEUES, TOPICS
from clwl_spark.tables import columns as c


def routing_doubts(network: Network, hop: Hop, *, has_exit: bool) -> Iterator[Ending]:
    """Yield reasons why MQ may not route a put as predicted, such as an exit or a stale cache.

    `has_exit` means that clwl runs a model of the workload exit.
    """
    yield from _caveat_doubts(network, hop, has_exit=has_exit)
    yield from _unjoined_host_doubts(network, hop)
    yield from _stale_cache_doubts(network, hop)
    yield from _local_qremote_doubts(network, hop)
    yield from _unshared_topic_doubts(network, hop)
    if network.snapshot.groups:
        yield from _disputed_queue_doubts(network, hop)
        yield from _receiving_member_doubts(network, hop)


def publication_doubts(network: Network, qmgr: str, *, is_clustered: bool) -> Iterator[Ending]:
    """Yield a warning for each queue manager setting that can change who gets a publication."""
    for caveat in network.snapshot.caveats.get(qmgr, ()):
        if caveat.applies_to != ObjectType.TOPIC:
            continue
        # PSMODE(COMPAT) turns off only the queued interface, and PSCLUS concerns only clusters.
        if caveat.value == "COMPAT" or (caveat.attribute == "PSCLUS" and not is_clustered):
            continue
        text = caveat.text.removesuffix(".")
        fix = f"check {commands.display('TPSTATUS', '#', TYPE='SUB')} on {qmgr}"
        yield unknown_ending(qmgr, caveat.attribute, qmgr, text, fix)


def _caveat_doubts(network: Network, hop: Hop, *, has_exit: bool) -> Iterator[Ending]:
    qmgr = hop.place.qmgr
    if all(candidate[c.IS_LOCAL] for candidate in hop.candidates):
        return
    for caveat in network.snapshot.caveats.get(qmgr, ()):
        text = caveat.text.removesuffix(".")
        if caveat.attribute == "CLWLEXIT" and not has_exit:
            yield unknown_ending(qmgr, "EXIT", qmgr, text, "supply a model of the exit with --exit")
        elif caveat.attribute == "DISPLAY" and not caveat.applies_to:
            yield not_ingested_ending(qmgr, qmgr, text)


def _unjoined_host_doubts(network: Network, hop: Hop) -> Iterator[Ending]:
    if topic_string(hop.plan) is not None:
        return
    for route in hop.routes:
        if route[c.IS_LOCAL]:
            continue
        host = route[c.DEST_QMGR]
        problem = find_isolation(network, host, route[c.CLUSTER])
        if not problem or problem.may_have_joined:
            continue
        runs = any(
            row[c.DEST_QMGR] == host and row[c.STATUS] == "RUNNING" for row in hop.candidates
        )
        if not runs and not cached_rows(network, hop.place.qmgr, CLUSTER_CHANNELS, c.QMGR, [host]):
            text = f"{host} may never have reached a full repository: {problem.evidence}"
            capture = capture_advice("CLUSQMGR", hop.place.qmgr)
            yield unknown_ending(host, "REPOSITORIES", host, text, capture)


def _stale_cache_doubts(network: Network, hop: Hop) -> Iterator[Ending]:
    qmgr = hop.place.qmgr
    records = _deleted_objects_to_learn(network, hop)
    if not records:
        return

    repositories = {(row[c.QMGR], row[c.CLUSTER]) for row in repository_receivers(network.snapshot)}
    for record in records:
        cluster = record.cached[c.CLUSTER]
        is_offered = (record.holder, cluster) in repositories
        if is_offered and cluster in network.snapshot.clusters(qmgr) and record.host != qmgr:
            text = (
                f"full repository {record.holder} still lists {record.name} on {record.host}, "
                "which does not define it"
            )
            display = commands.display(DISPLAYED_BY[record.kind], "*", "ALL")
            capture = (
                f"ingest a new {display} from {record.holder}, and a new dump of {record.host}"
            )
            yield unknown_ending(record.host, STALE_CACHE, record.name, text, capture)
            return


def _deleted_objects_to_learn(network: Network, hop: Hop) -> list[StaleRecord]:
    """Return a put's deleted queues or topics about which the sender's DISPLAY shows nothing."""
    qmgr = hop.place.qmgr
    topic = topic_string(hop.plan)
    if topic is None:
        is_queue = hop.plan[c.KIND] == PlanKind.QUEUE
        name = hop.plan[c.RESOLVED_OBJECT] if is_queue else hop.plan[c.RESOLVED_QMGR]
        records = [record for record in deleted_objects(network, "queue") if record.name == name]
        if not records or all(route[c.IS_LOCAL] for route in hop.routes):
            return []
        cached = cached_rows(network, qmgr, QUEUES, c.QUEUE, [name])
    else:
        records = [record for record in deleted_objects(network, "topic") if record.covers(topic)]
        if not records:
            return []
        cached = cached_rows(network, qmgr, TOPICS, c.CLUSTER, network.snapshot.clusters(qmgr))
    # The sender's own instances do not record whether their DISPLAY had a filter.
    if any(row[c.QMGR] != qmgr and not filter_mark(row) for row in cached):
        return []
    displayed = {(row[c.QMGR], row[records[0].kind]) for row in cached}
    return [record for record in records if (record.host, record.name) not in displayed]


def _local_qremote_doubts(network: Network, hop: Hop) -> Iterator[Ending]:
    qmgr = hop.place.qmgr
    plan = hop.plan
    may_use_qremote = len(plan[c.RESOLUTION_PATH] or ()) > 1 or plan[c.XMITQ]
    if plan[c.REASON] or not may_use_qremote:
        return
    for queue in PlannedPut(network.snapshot, plan).definitions:
        is_remote_queue = queue[c.QTYPE] == QueueType.QREMOTE and queue[c.RNAME]
        if is_remote_queue and queue[c.RQMNAME] in ("", qmgr):
            name = queue[c.QUEUE]
            setting = commands.parameter("RQMNAME", queue[c.RQMNAME])
            text = f"QREMOTE {name} on {qmgr} has {setting}, which MQ may reject with 2087"
            fix = f"test it with amqsput {name} {qmgr}, or replace it by a QALIAS"
            yield unknown_ending(qmgr, "RQMNAME", name, text, fix)


def _unshared_topic_doubts(network: Network, hop: Hop) -> Iterator[Ending]:
    """Yield a doubt if a publication's topic is shared in a cluster that its host is not in."""
    put = hop.place
    topic = topic_string(hop.plan)
    if topic is None or put.via == Via.CLUSTER or put.scope == Reach.QMGR:
        return
    clusters = network.snapshot.clusters
    above = network.snapshot.lookup(TOPICS, c.TOPICSTR, topic_and_ancestors(topic))
    # A working cluster topic at or above the string shares the publication anyway.
    if any(row[c.CLUSTER] in clusters(put.qmgr) & clusters(row[c.QMGR]) for row in above):
        return
    for row in above:
        host, name, cluster = row[c.QMGR], row[c.TOPIC], row[c.CLUSTER]
        is_outside = cluster and cluster not in clusters(host) and network.has_all_channels(host)
        if is_outside and clusters(host) & clusters(put.qmgr):
            text = (
                f"topic {name} on {host} is shared in {cluster}, but {host} has no CLUSRCVR in "
                "that cluster, so publications reach no subscriber on another queue manager"
            )
            alter = commands.alter("TOPIC", name, CLUSTER=min(clusters(host) & clusters(put.qmgr)))
            fix = f"if the name is misspelled, run {alter} on {host}"
            yield unknown_ending(host, "TOPIC_OUTSIDE_ITS_CLUSTER", name, text, fix)


def _disputed_queue_doubts(network: Network, hop: Hop) -> Iterator[Ending]:
    name = hop.plan[c.XMITQ] or hop.plan[c.RESOLVED_OBJECT] or ""
    hosts = network.snapshot.hosts(hop.place.qmgr, name)
    definitions = [network.queue(host, name) for host in hosts]
    columns = disputed_columns([definition for definition in definitions if definition])
    if not columns:
        return
    keywords = join_names(KEYWORDS[QUEUES.name].get(column, column.upper()) for column in columns)
    text = (
        f"the files of {join_names(hosts)} disagree about {keywords} of the shared queue "
        f"{name}, and no ALTDATE shows which is newer"
    )
    yield unknown_ending(hosts[0], "SHARED_QUEUE", name, text, "capture these members again")


def _receiving_member_doubts(network: Network, hop: Hop) -> Iterator[Ending]:
    plan = hop.plan
    if plan[c.KIND] != PlanKind.XMITQ or plan[c.REASON]:
        return
    object_qmgr = plan[c.RESOLVED_QMGR]
    members = network.other_ends(hop.place.qmgr, plan[c.XMITQ], object_qmgr)
    if not members:
        return
    traced_member, *other_members = members
    group = network.snapshot.groups.get(traced_member)
    # The receiving member resolves the queue manager name, unless that is its group's.
    name = plan[c.RESOLVED_OBJECT] if object_qmgr == group else object_qmgr
    if name in members:
        return
    handling_on = partial(_handling_on, network, hop, name=name)
    for member in other_members:
        if handling_on(member) != handling_on(traced_member):
            text = (
                f"any member of {group} can receive these messages, but {member} does not handle "
                f"{name} as {traced_member} does"
            )
            fix = f"check {name} on {member}, or define it with QSGDISP(SHARED) or QSGDISP(GROUP)"
            yield unknown_ending(member, "GROUP_MEMBER", name, text, fix)


def _handling_on(network: Network, hop: Hop, member: str, name: str) -> list[object]:
    """Return what a member's definition of a name, and the next one, do; None if it is missing."""

    def handling(queue: Row) -> object:
        if not queue:
            return None
        remote_qmgr = "" if queue[c.RQMNAME] == member else queue[c.RQMNAME]
        ending = delivery_ending(network, member, queue[c.QUEUE], hop.place.length)
        return queue[c.PUT_ENABLED], queue[c.RNAME], remote_qmgr, ending.is_harm

    first = network.queue(member, name)
    second = network.queue(member, first.get(c.TARGET) or hop.plan[c.RESOLVED_OBJECT])
    return [handling(first), handling(second)]
