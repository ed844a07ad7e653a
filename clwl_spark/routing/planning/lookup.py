"""Resolve requests and list their candidates, with one lookup for queues and one for topics.

Source: SEMANTICS 2, 3, 9, P36.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from typing import Final

import pyarrow.compute as pc
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.mq.vocabulary import FailedStep, ObjectType, PlanKind, Reason
from clwl_spark.routing.planning.candidates import (
    build_candidates,
    qmgr_instances,
    queue_instances,
    topic_instances,
)
from clwl_spark.routing.planning.failing_routes import set_where
from clwl_spark.routing.planning.names import resolve_names
from clwl_spark.routing.planning.topics import (
    aliased_publications,
    drop_local_publications,
    inhibited_publications,
    matching_topics,
    possible_topic_targets,
    resolve_publications,
    select_publications,
    topic_destinations,
)
from clwl_spark.snapshots.views import (
    VIEW_KEY,
    TopologyFrames,
    channels_after_first_open,
    with_channel_status,
)
from clwl_spark.spark.frames import has_row, may_have_row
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
    """The senders, tables and settings with which requests of every object type are looked up."""

    senders: DataFrame
    topology: TopologyFrames
    is_onward: bool
    materialize: Materialize
    dynamic_prefixes: tuple[str, ...]

    def channels(self, senders: DataFrame, targets: DataFrame) -> DataFrame:
        in_view = channels_after_first_open(senders, self.topology, targets)
        return self.materialize(with_channel_status(in_view, self.topology, targets))


@dataclass(frozen=True, slots=True)
class LookupResult:
    """The resolved names and the candidates of the requests of one object type.

    `opened` has the plan_id of each request that depends on a first open, possibly twice.
    """

    resolved: DataFrame
    candidates: DataFrame
    opened: DataFrame

    def union(self, other: "LookupResult") -> "LookupResult":
        return LookupResult(
            self.resolved.unionByName(other.resolved),
            self.candidates.unionByName(other.candidates),
            self.opened.union(other.opened),
        )


def _look_up_queues(requests: DataFrame, context: LookupContext) -> LookupResult:
    materialize = context.materialize
    senders = context.senders
    topology = context.topology
    names = requests.select(*VIEW_KEY, c.OBJECT_NAME, c.OBJECT_QMGR).distinct()
    resolved = resolve_names(names, senders, topology, materialize, context.dynamic_prefixes)
    queues = materialize(requests.join(resolved, [*VIEW_KEY, c.OBJECT_NAME, c.OBJECT_QMGR]))

    def of_kind(kind: PlanKind) -> DataFrame:
        return queues.where(F.col(c.KIND) == kind.value).drop(c.KIND)

    instances = queue_instances(of_kind(PlanKind.QUEUE), senders, topology)
    # Skip the queries for queue managers if it is known that no put needs them.
    if may_have_row(queues, pc.field(c.KIND) == PlanKind.QMGR.value):
        instances = instances.unionByName(qmgr_instances(of_kind(PlanKind.QMGR), senders, topology))
    instances = materialize(instances)

    # Only the hosts' channels are needed. A thousand senders can see a million channels in all.
    hosts = instances.select(*VIEW_KEY, F.col(c.DEST_QMGR).alias(c.QMGR)).distinct()
    hosts = broadcast_if_small(hosts, materialize)
    channels = context.channels(context.senders, hosts)

    topic_columns = [F.lit(None).cast("string").alias(name) for name in (c.CLROUTE, c.TOPICSTR)]
    result = LookupResult(
        queues.select(*_RESOLVED, *topic_columns),
        build_candidates(instances, channels),
        _first_open_plans(instances, channels),
    )
    if has_row(queues, lambda col: col(c.KIND) == PlanKind.TOPIC.value):
        return _with_topic_aliases(result, queues, context)
    return result


def _with_topic_aliases(
    puts: LookupResult, queues: DataFrame, context: LookupContext
) -> LookupResult:
    is_alias = F.col(c.KIND) == PlanKind.TOPIC.value
    requests = context.materialize(
        aliased_publications(queues.where(is_alias), context.senders, context.topology)
    )

    # An alias that gave no request names no topic.
    failure = {
        c.REASON: F.lit(Reason.UNKNOWN_ALIAS_BASE_Q.value),
        c.FAILED_STEP: F.lit(FailedStep.ALIAS_TARGET.value),
        c.FAILED_OBJECT: F.col(c.RESOLVED_OBJECT),
    }
    others = puts.resolved.join(requests.select(c.PLAN_ID), c.PLAN_ID, "left_anti")
    others = set_where(others, is_alias, failure)

    # The rest resolve as publications, but keep the path that leads through the alias.
    topics = _look_up_topics(requests, context)
    resolved = (
        topics.resolved.drop(c.RESOLUTION_PATH, c.TOPICSTR)
        .join(queues.select(c.PLAN_ID, c.RESOLUTION_PATH), c.PLAN_ID)
        .join(requests.select(c.PLAN_ID, F.col(c.OBJECT_NAME).alias(c.TOPICSTR)), c.PLAN_ID)
    )
    both = replace(puts, resolved=others).union(replace(topics, resolved=resolved))
    return replace(both, resolved=context.materialize(both.resolved))


def _look_up_topics(requests: DataFrame, context: LookupContext) -> LookupResult:
    topology = context.topology
    materialize = context.materialize
    publishers = requests.select(*VIEW_KEY).distinct()
    senders = context.senders.join(publishers, list(VIEW_KEY), "left_semi")
    requests = select_publications(requests, is_onward=context.is_onward)
    matched = materialize(matching_topics(requests, senders, topology))

    targets = broadcast_if_small(possible_topic_targets(matched, topology), materialize)
    channels = context.channels(senders, targets)
    outgoing = drop_local_publications(requests, matched, senders, topology)
    destinations = materialize(topic_destinations(outgoing, channels, topology, materialize))

    disabled = None
    if has_row(topology.topics, lambda col: ~col(c.PUB_ENABLED)):
        disabled = materialize(inhibited_publications(requests, destinations, senders, topology))
        destinations = materialize(destinations.join(disabled, c.PLAN_ID, "left_anti"))

    instances = topic_instances(destinations)
    return LookupResult(
        resolve_publications(requests, matched, destinations, disabled),
        build_candidates(instances, channels),
        _first_open_plans(instances, channels),
    )


def _first_open_plans(instances: DataFrame, channels: DataFrame) -> DataFrame:
    """Select the plan_id of puts that must ask a full repository for a destination (P36)."""
    hosts = channels.where(F.col(c.FIRST_OPEN)).select(*VIEW_KEY, F.col(c.QMGR).alias(c.DEST_QMGR))
    by_host = instances.join(hosts.distinct(), [*VIEW_KEY, c.DEST_QMGR], "left_semi")
    return instances.where(F.col(c.FIRST_OPEN)).select(c.PLAN_ID).union(by_host.select(c.PLAN_ID))


LOOKUPS: Final[Mapping[ObjectType, Callable[[DataFrame, LookupContext], LookupResult]]] = {
    ObjectType.QUEUE: _look_up_queues,
    ObjectType.TOPIC: _look_up_topics,
}
"""The lookup for each object type. In its requests, `qmgr` is renamed to `viewer`."""
