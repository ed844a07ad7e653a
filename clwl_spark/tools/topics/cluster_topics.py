"""A snapshot's cluster topics, each with its definitions and the subscriptions below it.

Source: SEMANTICS 9, P17, P18, P38, P39.
"""

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from itertools import accumulate
from operator import itemgetter
from typing import Final

import pyarrow.compute as pc

from clwl_spark.mq.vocabulary import (
    DEFAULT_OBSERVER,
    ClusterRoute,
    ProxySub,
    Reach,
    SubType,
    WildcardOperation,
)
from clwl_spark.routing.planning.topic_strings import TopicIndex
from clwl_spark.rows import Row, group_by, without_nulls
from clwl_spark.snapshots.snapshot import Snapshot, is_in
from clwl_spark.snapshots.table_source import TableSource, column_tuples
from clwl_spark.snapshots.views import FILLED_DEFAULTS
from clwl_spark.tables import CLUSTER_CHANNELS, SUBSCRIPTIONS, TOPICS
from clwl_spark.tables import columns as c

_DEFAULTS: Final[Row] = {
    **FILLED_DEFAULTS[TOPICS.name],
    c.PUB_ENABLED: True,
    c.SUB_ENABLED: True,
    c.PUB_SCOPE: "ASPARENT",
    c.SUB_SCOPE: "ASPARENT",
    c.WILDCARD: WildcardOperation.PASSTHRU.value,
    c.ALTERED: "",
}

_Pattern = tuple[str, str]
"""A subscription's topic string and its WSCHEMA."""


@dataclass(slots=True)
class ClusterTopic:
    """A topic object in one cluster. Conflicting definitions are resolved as routing does.

    Attributes:
        definitions: one for each queue manager that defines it, with MQ's defaults.
        members: the cluster's queue managers.
        sent: by member, the distinct strings at or below it for which it sends a proxy.
        kept_local: by member, the others, which SUBSCOPE(QMGR) keeps on the queue manager.
        proxies: the snapshot's proxy subscriptions to it.
    """

    cluster: str
    name: str
    definitions: Sequence[Row]
    members: set[str]
    sent: Counter[str] = field(default_factory=Counter)
    kept_local: Counter[str] = field(default_factory=Counter)
    proxies: int = 0

    def values(self, column: str) -> set[str]:
        return {definition[column] for definition in self.definitions}

    @property
    def string(self) -> str:
        return min(self.values(c.TOPICSTR))

    @property
    def clroute(self) -> str:
        is_hosted = ClusterRoute.TOPICHOST in self.values(c.CLROUTE)
        return (ClusterRoute.TOPICHOST if is_hosted else ClusterRoute.DIRECT).value

    @property
    def is_forced(self) -> bool:
        return ProxySub.FORCE in self.values(c.PROXYSUB)

    @property
    def hosts(self) -> set[str]:
        return self.values(c.QMGR) & self.members


def read_cluster_topics(lake: TableSource, snapshot: Snapshot) -> list[ClusterTopic]:
    """Return the topics in order of cluster and name."""
    members = defaultdict(set)
    for cluster, qmgr in snapshot.distinct(CLUSTER_CHANNELS.name, (c.CLUSTER, c.QMGR)):
        members[cluster].add(qmgr)

    # The last row stays, so another queue manager's view counts only if the definition is missing.
    rows = lake.in_memory(TOPICS.name, c.SNAPSHOT_ID, [snapshot.snapshot_id]).to_pylist()
    rows.sort(key=lambda row: (row[c.OBSERVER] == DEFAULT_OBSERVER, row[c.OBSERVER]))
    definitions = {
        (row[c.CLUSTER], row[c.TOPIC], row[c.QMGR]): _DEFAULTS | without_nulls(row)
        for row in rows
        if row[c.CLUSTER]
    }
    by_topic = group_by(definitions.values(), itemgetter(c.CLUSTER, c.TOPIC))
    topics = [
        ClusterTopic(cluster, name, by_topic[cluster, name], members[cluster])
        for cluster, name in sorted(by_topic)
    ]
    if topics:
        _count_subscriptions(snapshot, topics)
    return topics


def _count_subscriptions(snapshot: Snapshot, topics: Sequence[ClusterTopic]) -> None:
    subscriptions = snapshot.select(SUBSCRIPTIONS.name)
    for column, default in FILLED_DEFAULTS[SUBSCRIPTIONS.name].items():
        position = subscriptions.column_names.index(column)
        filled = subscriptions[column].fill_null(default)
        subscriptions = subscriptions.set_column(position, column, filled)
    proxies = subscriptions.filter(pc.field(c.SUBTYPE) == SubType.PROXY.value)
    users = subscriptions.filter(pc.field(c.SUBTYPE) == SubType.USER.value)
    by_qmgr = group_by(
        column_tuples(users, c.QMGR, c.TOPICSTR, c.WSCHEMA, c.SUB_SCOPE), itemgetter(0)
    )
    patterns = {qmgr: _patterns(snapshot, qmgr, rows) for qmgr, rows in by_qmgr.items()}

    for in_cluster in group_by(topics, lambda topic: topic.cluster).values():
        members = in_cluster[0].members
        by_string = group_by(in_cluster, lambda topic: topic.string)
        index = TopicIndex(by_string)

        # Each member can hold a proxy for every string of the others, so count them in Arrow.
        held = proxies.filter(is_in(pc.field(c.QMGR), members))
        counts = held.group_by([c.TOPICSTR, c.WSCHEMA]).aggregate([([], "count_all")])
        for pattern, wschema, count in column_tuples(counts, c.TOPICSTR, c.WSCHEMA, "count_all"):
            for string in index.reached_by(pattern, wschema):
                for topic in by_string[string]:
                    topic.proxies += count

        for qmgr in members & patterns.keys():
            for (pattern, wschema), is_sent in patterns[qmgr].items():
                reached = [
                    topic
                    for string in index.reached_by(pattern, wschema)
                    for topic in by_string[string]
                ]
                for topic in _subscribed_topics(pattern, reached):
                    (topic.sent if is_sent else topic.kept_local)[qmgr] += 1


def _patterns(
    snapshot: Snapshot, qmgr: str, subscriptions: Sequence[tuple[str, ...]]
) -> dict[_Pattern, bool]:
    """Return a queue manager's distinct patterns, and whether any subscription has SUBSCOPE(ALL).

    A subscription that states no scope takes that of the nearest topic object that does.
    """
    scopes = tuple(Reach)
    # Of several objects with one string, the queue manager's own comes first, then the lowest name.
    seen = snapshot.seen_by(qmgr, TOPICS)
    seen.sort(key=lambda row: (row[c.QMGR] != qmgr, row[c.TOPIC], row[c.CLUSTER], row[c.QMGR]))
    scope_at = {
        topic[c.TOPICSTR]: topic[c.SUB_SCOPE]
        for topic in reversed(seen)
        if topic[c.TOPICSTR] and topic[c.SUB_SCOPE] in scopes
    }

    is_sent: dict[_Pattern, bool] = defaultdict(bool)
    for _, pattern, wschema, stated in subscriptions:
        nearest_first = [stated, *map(scope_at.get, reversed(strings_above(pattern))), Reach.ALL]
        scope = next(scope for scope in nearest_first if scope in scopes)
        is_sent[pattern, wschema] |= scope == Reach.ALL
    return is_sent


def _subscribed_topics(pattern: str, reached: Sequence[ClusterTopic]) -> Iterator[ClusterTopic]:
    """Yield the topics that a pattern counts for, among those that it can match.

    Under nested topics, it belongs to the lowest. A wildcard also reaches the topics below that
    one, unless they have WILDCARD(BLOCK).
    """
    above = set(strings_above(pattern))
    lowest = max((len(topic.string) for topic in reached if topic.string in above), default=0)
    for topic in reached:
        blocks = WildcardOperation.BLOCK in topic.values(c.WILDCARD)
        if len(topic.string) >= lowest and (topic.string in above or not blocks):
            yield topic


def strings_above(string: str) -> list[str]:
    """Return a topic string's ancestors and the string itself: `a`, `a/b` for `a/b`."""
    return list(accumulate(string.split("/"), "{}/{}".format))
