"""Requests of each object type, looked up: how their names end, and what they choose from.

Source: SEMANTICS 2, 3, 9, P36.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import reduce
from typing import Final

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.mq.vocabulary import Edition, FailedStep, ObjectType, PlanKind, Reason
from clwl_spark.planning.candidates import candidates
from clwl_spark.planning.instances import qmgr_instances, queue_instances, topic_instances
from clwl_spark.planning.names import resolutions
from clwl_spark.planning.topics import (
    aliased_publications,
    destinations,
    matching_topics,
    not_kept_local,
    published,
    rejected,
    topic_ends,
    topic_resolutions,
)
from clwl_spark.snapshots.channels import channels_asked, with_channel_status
from clwl_spark.snapshots.views import VIEW_KEY, TopologyFrames, has_row
from clwl_spark.spark.frames import rows_at_hand
from clwl_spark.spark.materialize import Materialize, broadcast_if_small
from clwl_spark.tables import columns as c

_RESOLVED: Final = (
    c.PLAN_ID,
    c.KIND,
    c.REASON,
    c.RESOLVED_OBJECT,
    c.RESOLVED_QMGR,
    c.RESOLUTION_PATH,
    c.BIND_DEFAULT,
    c.XMITQ,
    c.FAILED_STEP,
    c.FAILED_OBJECT,
)


@dataclass(frozen=True, slots=True)
class LookupContext:
    """What requests of every type are looked up in: the senders, the tables, and how."""

    known: DataFrame
    topology: TopologyFrames
    edition: Edition
    is_onward: bool
    keep: Materialize

    def channels(self, known: DataFrame, ends: DataFrame) -> DataFrame:
        """`channels_asked` with status."""
        in_view = channels_asked(known, self.topology, ends)
        return self.keep(with_channel_status(in_view, self.topology, ends))


@dataclass(frozen=True, slots=True)
class LookupResult:
    """What requests of one type come to.

    Attributes:
        resolved: one row per request, as name resolution ends.
        candidates: that they have to choose from.
        opened: (plan_id), those that have something by a first open; some may be there twice.
    """

    resolved: DataFrame
    candidates: DataFrame
    opened: DataFrame


def _look_up_queues(requests: DataFrame, looking: LookupContext) -> LookupResult:
    """Puts to queues."""
    known, topology, keep = looking.known, looking.topology, looking.keep
    queues = keep(_resolved_queues(requests, known, topology, keep))
    parts = [
        instances_of(queues.where(F.col(c.KIND) == kind).drop(c.KIND), known, topology)
        for kind, instances_of in _of_kinds(queues).items()
    ]
    instances = keep(reduce(DataFrame.unionByName, parts))
    # Of all that a sender sees, only what hosts an instance: a thousand senders of a thousand
    # queue managers see a million channels.
    ends = instances.select(*VIEW_KEY, F.col(c.DEST_QMGR).alias(c.QMGR)).distinct()
    ends = broadcast_if_small(ends, keep)
    channels = looking.channels(known, ends)
    of_topics = (F.lit(None).cast("string").alias(x) for x in (c.CLROUTE, c.TOPICSTR))
    result = LookupResult(
        queues.select(*_RESOLVED, *of_topics),
        candidates(instances, channels),
        _opened(instances, channels),
    )
    if has_row(queues, lambda col: col(c.KIND) == PlanKind.TOPIC.value):
        return _with_topic_aliases(result, queues, looking)
    return result


def _with_topic_aliases(
    puts: LookupResult, queues: DataFrame, looking: LookupContext
) -> LookupResult:
    """Plan the puts that resolve to a topic object as publications; 2082 if there is none."""
    is_alias = F.col(c.KIND) == PlanKind.TOPIC.value
    requests = looking.keep(
        aliased_publications(queues.where(is_alias), looking.known, looking.topology)
    )
    unknown = {
        c.REASON: F.lit(Reason.UNKNOWN_ALIAS_BASE_Q.value),
        c.FAILED_STEP: F.lit(FailedStep.ALIAS_TARGET.value),
        c.FAILED_OBJECT: F.col(c.RESOLVED_OBJECT),
    }
    others = puts.resolved.join(requests.select(c.PLAN_ID), c.PLAN_ID, "left_anti").withColumns(
        {name: F.when(is_alias, value).otherwise(F.col(name)) for name, value in unknown.items()}
    )
    topics = _look_up_topics(requests, looking)
    resolved = (
        topics.resolved.drop(c.RESOLUTION_PATH, c.TOPICSTR)
        .join(queues.select(c.PLAN_ID, c.RESOLUTION_PATH), c.PLAN_ID)
        .join(requests.select(c.PLAN_ID, F.col(c.OBJECT_NAME).alias(c.TOPICSTR)), c.PLAN_ID)
    )
    return LookupResult(
        looking.keep(others.unionByName(resolved)),
        puts.candidates.unionByName(topics.candidates),
        puts.opened.union(topics.opened),
    )


def _of_kinds(queues: DataFrame) -> Mapping[str, Callable[..., DataFrame]]:
    """What makes the instances of each kind, of those that there may be; of one at least."""
    of_kinds = {PlanKind.QUEUE.value: queue_instances, PlanKind.QMGR.value: qmgr_instances}
    rows = rows_at_hand(queues)
    if rows is None:
        return of_kinds
    present = {PlanKind.QUEUE.value, *rows[c.KIND].to_pylist()}
    return {kind: makes for kind, makes in of_kinds.items() if kind in present}


def _look_up_topics(requests: DataFrame, looking: LookupContext) -> LookupResult:
    """Publications."""
    topology, edition = looking.topology, looking.edition
    known = looking.known.join(requests.select(*VIEW_KEY).distinct(), list(VIEW_KEY), "left_semi")
    requests = published(requests, is_onward=looking.is_onward)
    matched = looking.keep(matching_topics(requests, known, topology))
    ends = broadcast_if_small(topic_ends(matched, topology), looking.keep)
    channels = looking.channels(known, ends)
    going = not_kept_local(requests, matched, known, topology, edition)
    chosen = looking.keep(destinations(going, channels, topology, edition, looking.keep))
    disabled = None
    if has_row(topology.topics, lambda col: ~col(c.PUB_ENABLED)):
        disabled = looking.keep(rejected(requests, chosen, known, topology))
        chosen = looking.keep(chosen.join(disabled, c.PLAN_ID, "left_anti"))
    instances = topic_instances(chosen)
    return LookupResult(
        topic_resolutions(requests, matched, chosen, disabled),
        candidates(instances, channels),
        _opened(instances, channels),
    )


def _opened(instances: DataFrame, channels: DataFrame) -> DataFrame:
    """(plan_id) of those whose instances, or channels to them, are there by a first open (P36)."""
    hosts = channels.where(F.col(c.FIRST_OPEN)).select(*VIEW_KEY, F.col(c.QMGR).alias(c.DEST_QMGR))
    by_host = instances.join(hosts.distinct(), [*VIEW_KEY, c.DEST_QMGR], "left_semi")
    return instances.where(F.col(c.FIRST_OPEN)).select(c.PLAN_ID).union(by_host.select(c.PLAN_ID))


def _resolved_queues(
    requests: DataFrame, known: DataFrame, topology: TopologyFrames, keep: Materialize
) -> DataFrame:
    """Requests for queues with their resolution."""
    names = requests.select(*VIEW_KEY, c.OBJECT_NAME, c.OBJECT_QMGR).distinct()
    resolved = resolutions(names, known, topology, keep)
    return requests.join(resolved, [*VIEW_KEY, c.OBJECT_NAME, c.OBJECT_QMGR])


MET_BY: Final[Mapping[ObjectType, Callable[[DataFrame, LookupContext], LookupResult]]] = {
    ObjectType.QUEUE: _look_up_queues,
    ObjectType.TOPIC: _look_up_topics,
}
"""How requests of each object type are looked up; the frame has `qmgr` called viewer."""
