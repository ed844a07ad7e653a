"""A snapshot's cluster topics: conflicts, costs, and the effect of PUBSCOPE and SUBSCOPE.

Several queue managers may define a topic, but should agree. Otherwise each picks a definition
independently, and MQ logs AMQ9465 for the later definition and AMQ9466 for the existing ones
(z/OS: CSQX465I, CSQX466I).

For costs, take n queue managers that all publish or subscribe, of which h define the topic. Let d
be the number of distinct topic strings that one of them subscribes to, at or below the topic:

| Per queue manager | CLROUTE(DIRECT) | CLROUTE(TOPICHOST), a host | not a host |
|---|---|---|---|
| proxy subscriptions | the others' d | the others' d | 0 |
| channels in and out | 2 (n - 1) | 2 (n - 1) | 2 h |

With PROXYSUB(FORCE), every queue manager subscribes to one wildcard for the whole topic instead
(MQ 8.0 and later). SUBSCOPE(QMGR), on the subscription or else on the topic, keeps a subscription
local. WILDCARD(BLOCK) on the topic excludes less specific subscriptions.

Source: SEMANTICS 9, P38, P39; Hughson's deck, "Cluster Topics", "Cluster Topic Hosts", "Pub/Sub
Cluster Architecture 2", "How big can a cluster be?".
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import asdict, dataclass, replace
from operator import itemgetter
from typing import Any, Final, NamedTuple

import pyarrow as pa

from clwl_spark.errors import UsageError
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.vocabulary import ClusterRoute
from clwl_spark.routing.paths.network import Network
from clwl_spark.routing.planning.topic_strings import check_topic_string
from clwl_spark.rows import Row, json_list, without_keys
from clwl_spark.snapshots.catalog import select_snapshot
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.snapshots.views import check_qmgr
from clwl_spark.tables import TOPIC_CONFLICTS, TOPIC_COSTS
from clwl_spark.tables import columns as c
from clwl_spark.tables.topics import (
    ATTRIBUTE,
    CODE,
    DIRECT_CHANNELS,
    DIRECT_PROXIES,
    HOST_CHANNELS,
    HOST_PROXIES,
    IS_HOST,
    MEMBERS,
    SUBSCRIBED,
    VALUE,
    ConflictCode,
)
from clwl_spark.tools.topics.cluster_topics import ClusterTopic, read_cluster_topics, strings_above

_MAX_CLUSTER_SIZE: Final = 100_000
_COMPARED: Final = {
    "CLROUTE": c.CLROUTE,
    "PROXYSUB": c.PROXYSUB,
    "PUB": c.PUB_ENABLED,
    "PUBSCOPE": c.PUB_SCOPE,
    "SUB": c.SUB_ENABLED,
    "SUBSCOPE": c.SUB_SCOPE,
    "TOPICSTR": c.TOPICSTR,
}
"""The attributes on which a topic's definitions should agree."""
_ENABLED_TEXTS: Final = {True: "ENABLED", False: "DISABLED"}


class TotalAndPeak(NamedTuple):
    """A count over all queue managers, and the greatest on one of them."""

    total: int
    peak: int


@dataclass(frozen=True, slots=True)
class TopicCost:
    """A topic's proxy subscriptions and channels, in total and on its busiest queue manager.

    Attributes:
        members: the number of queue managers in the cluster.
        hosts: those that define the topic.
        subscribers: those that send proxy subscriptions.
        strings: the sum of their distinct topic strings.
        proxies, channels: for each CLROUTE.
    """

    cluster: str
    topic: str
    topicstr: str
    clroute: str
    members: int
    hosts: int
    subscribers: int
    strings: int
    proxies: dict[str, TotalAndPeak]
    channels: dict[str, TotalAndPeak]

    def to_json(self) -> dict[str, Any]:
        return without_keys(asdict(self), ("proxies", "channels")) | {
            route: {
                "proxies": self.proxies[route].total,
                "most_proxies": self.proxies[route].peak,
                "channels": self.channels[route].total,
                "most_channels": self.channels[route].peak,
            }
            for route in self.proxies
        }

    def grown_to(self, members: int) -> "TopicCost":
        """Estimate a topic's proxy subscriptions and channels for another cluster size.

        The subscribers and their topic strings grow in proportion, but the number of hosts does
        not.
        """
        hosts = min(self.hosts, members)
        strings = round(self.strings * members / self.members)
        subscribers = round(self.subscribers * members / self.members)
        direct = ClusterRoute.DIRECT.value
        topichost = ClusterRoute.TOPICHOST.value
        # The busiest queue manager holds a proxy for every string but its own. Unless all of them
        # subscribe, one has no strings of its own.
        peak = strings if subscribers < members else strings - strings // members
        # A queue manager holds no proxy for its own strings, so each string is missing once.
        host_proxies = strings * hosts - round(strings * hosts / members)
        proxies = {
            direct: TotalAndPeak(strings * (members - 1), peak),
            topichost: TotalAndPeak(host_proxies, peak if hosts else 0),
        }

        to_and_from_all = 2 * (members - 1)
        host_channels = hosts * (members - 1) + hosts * (members - hosts)
        channels = {
            direct: TotalAndPeak(members * (members - 1), to_and_from_all),
            topichost: TotalAndPeak(host_channels, to_and_from_all if hosts else 0),
        }
        return replace(
            self,
            members=members,
            hosts=hosts,
            subscribers=subscribers,
            strings=strings,
            proxies=proxies,
            channels=channels,
        )


@dataclass(frozen=True, slots=True)
class TopicQuestion:
    """The options of `clwl topics`.

    Attributes:
        snapshot_id: None = the last valid one.
        topic_string: only the topic that applies to a publication to this string; blank = all.
        qmgr: only this queue manager's costs; blank = all.
        sizes: other cluster sizes to estimate the costs for.
    """

    snapshot_id: str | None = None
    topic_string: str = ""
    qmgr: str = ""
    sizes: Sequence[int] = ()


@dataclass(frozen=True, slots=True)
class TopicDesign:
    """The conflicts, costs and scopes of a snapshot's cluster topics.

    Attributes:
        topics: each topic's total cost.
        conflicts: rows of `topic_conflicts`.
        costs: rows of `topic_costs`, busiest queue managers first.
        sizes: each topic's cost at each requested cluster size.
        scopes: each topic's PUBSCOPE and SUBSCOPE, and the proxy subscriptions that they save.
    """

    snapshot_id: str
    topics: Sequence[TopicCost]
    conflicts: Sequence[Row]
    costs: Sequence[Row]
    sizes: Sequence[TopicCost] = ()
    scopes: Sequence[Row] = ()

    def to_json(self) -> Row:
        return {
            "snapshot_id": self.snapshot_id,
            "topics": json_list(self.topics),
            "conflicts": list(self.conflicts),
            "costs": list(self.costs),
            "sizes": json_list(self.sizes),
            "scopes": list(self.scopes),
        }


def analyse_topics(lake: Lake, question: TopicQuestion) -> TopicDesign:
    """Report a snapshot's cluster topics: conflicting definitions, proxies, channels and scopes.

    Raises UsageError if the topic string is invalid or has no topic, or a size is out of range.
    """
    if question.topic_string:
        check_topic_string(question.topic_string)
    for size in question.sizes:
        if not 1 <= size <= _MAX_CLUSTER_SIZE:
            raise UsageError(
                f"--size {size} is out of range: specify a number of queue managers from 1 to "
                f"{_MAX_CLUSTER_SIZE}"
            )

    snapshot_id = select_snapshot(lake, question.snapshot_id)
    snapshot = Snapshot.of(lake, snapshot_id)
    if question.qmgr:
        check_qmgr(question.qmgr, Network(snapshot).defined, snapshot_id)
    # A topic's cost depends on the topics below it, so select only after reading all.
    topics = read_cluster_topics(lake, snapshot)
    if question.topic_string:
        topics = _nearest_topics(topics, question.topic_string, snapshot_id)

    totals = []
    costs = []
    for topic in topics:
        if topic.members:
            by_member = _member_costs(topic, snapshot_id)
            totals.append(_total_cost(topic, by_member))
            costs += [cost for cost in by_member if question.qmgr in ("", cost[c.QMGR])]
    return TopicDesign(
        snapshot_id=snapshot_id,
        topics=totals,
        conflicts=[conflict for topic in topics for conflict in _conflicts(topic, snapshot_id)],
        costs=costs,
        sizes=[total.grown_to(size) for total in totals for size in question.sizes],
        scopes=[_scopes(topic) for topic in topics],
    )


def save_topic_tables(lake: Lake, snapshot_id: str) -> None:
    """Recompute a snapshot's rows of the Delta tables `topic_costs` and `topic_conflicts`."""
    design = analyse_topics(lake, TopicQuestion(snapshot_id))
    lake.create([TOPIC_COSTS, TOPIC_CONFLICTS])
    for table, rows in ((TOPIC_COSTS, design.costs), (TOPIC_CONFLICTS, design.conflicts)):
        arrow_rows = pa.Table.from_pylist(rows, lake.declared_schema(table.name))
        lake.replace(table.name, arrow_rows, c.SNAPSHOT_ID, [snapshot_id])


def _nearest_topics(
    topics: Sequence[ClusterTopic], string: str, snapshot_id: str
) -> list[ClusterTopic]:
    """Return each cluster's nearest topic at or above a topic string (SEMANTICS 9).

    Any of a topic's definitions can have that string.
    """
    nearest: dict[str, str] = {}
    for above in strings_above(string):
        nearest |= {topic.cluster: above for topic in topics if above in topic.values(c.TOPICSTR)}
    if not nearest:
        raise UsageError(
            f"no cluster topic at or above '{string}' in snapshot {snapshot_id}, so publications "
            "to it stay on the local queue manager. Omit --topic to see all cluster topics"
        )
    in_reach = [topic for topic in topics if topic.cluster in nearest]
    return [topic for topic in in_reach if nearest[topic.cluster] in topic.values(c.TOPICSTR)]


def _conflicts(topic: ClusterTopic, snapshot_id: str) -> Iterator[Row]:
    """Yield a row of `topic_conflicts` for each definition and attribute on which they disagree.

    Definitions that agree with the earliest get AMQ9466, and the others AMQ9465.
    """
    earliest = min(topic.definitions, key=itemgetter(c.ALTERED, c.QMGR))
    for attribute, column in _COMPARED.items():
        if len(topic.values(column)) == 1:
            continue
        for definition in sorted(topic.definitions, key=itemgetter(c.QMGR)):
            value = definition[column]
            code = ConflictCode.EARLIER if value == earliest[column] else ConflictCode.NEWER
            yield {
                c.SNAPSHOT_ID: snapshot_id,
                c.CLUSTER: topic.cluster,
                c.TOPIC: topic.name,
                ATTRIBUTE: attribute,
                c.QMGR: definition[c.QMGR],
                VALUE: _ENABLED_TEXTS.get(value, value),
                CODE: code.value,
            }


def _member_costs(topic: ClusterTopic, snapshot_id: str) -> list[Row]:
    """Return each member's row of `topic_costs`, the busiest first.

    Proxies are derived from user subscriptions; those in the snapshot are ignored.
    """
    strings = Counter(topic.members) if topic.is_forced else topic.sent
    all_strings = strings.total()
    hosts = topic.hosts
    to_and_from_all = 2 * (len(topic.members) - 1)
    topicstr = topic.string
    clroute = topic.clroute
    rows = []
    for qmgr in sorted(topic.members, key=lambda qmgr: (strings[qmgr], qmgr)):
        proxies = all_strings - strings[qmgr]
        row = {
            c.SNAPSHOT_ID: snapshot_id,
            c.CLUSTER: topic.cluster,
            c.TOPIC: topic.name,
            c.QMGR: qmgr,
            c.TOPICSTR: topicstr,
            c.CLROUTE: clroute,
            MEMBERS: len(topic.members),
            IS_HOST: qmgr in hosts,
            SUBSCRIBED: strings[qmgr],
            DIRECT_PROXIES: proxies,
            DIRECT_CHANNELS: to_and_from_all,
            HOST_PROXIES: proxies if qmgr in hosts else 0,
            HOST_CHANNELS: to_and_from_all if qmgr in hosts else 2 * len(hosts),
        }
        rows.append(row)
    return rows


def _total_cost(topic: ClusterTopic, by_member: Sequence[Row]) -> TopicCost:
    def total(column: str, ends: int = 1) -> TotalAndPeak:
        counts = [cost[column] for cost in by_member]
        return TotalAndPeak(sum(counts) // ends, max(counts))

    direct = ClusterRoute.DIRECT.value
    topichost = ClusterRoute.TOPICHOST.value
    return TopicCost(
        cluster=topic.cluster,
        topic=topic.name,
        topicstr=topic.string,
        clroute=topic.clroute,
        members=len(topic.members),
        hosts=len(topic.hosts),
        subscribers=sum(cost[SUBSCRIBED] > 0 for cost in by_member),
        strings=total(SUBSCRIBED).total,
        proxies={direct: total(DIRECT_PROXIES), topichost: total(HOST_PROXIES)},
        # Both ends of a channel have counted it.
        channels={direct: total(DIRECT_CHANNELS, ends=2), topichost: total(HOST_CHANNELS, ends=2)},
    )


def _scopes(topic: ClusterTopic) -> Row:
    """Report a topic's PUBSCOPE and SUBSCOPE, and the proxy subscriptions that they save.

    A local string saves a proxy on every other member with DIRECT, and on every other host with
    TOPICHOST. PROXYSUB(FORCE) subscribes to the whole topic, so it saves none.
    """
    saving = Counter() if topic.is_forced else topic.kept_local
    hosts = topic.hosts
    return {
        c.CLUSTER: topic.cluster,
        c.TOPIC: topic.name,
        c.PUB_SCOPE: " and ".join(sorted(topic.values(c.PUB_SCOPE))),
        c.SUB_SCOPE: " and ".join(sorted(topic.values(c.SUB_SCOPE))),
        "asked": topic.sent.total() + topic.kept_local.total(),
        "stays": topic.kept_local.total(),
        "saved_direct": saving.total() * (len(topic.members) - 1),
        "saved_topichost": sum(count * len(hosts - {qmgr}) for qmgr, count in saving.items()),
        "held": topic.proxies,
    }
