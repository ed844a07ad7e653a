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

from collections.abc import Sequence
from dataclasses import asdict, dataclass, replace
from functools import reduce
from itertools import accumulate
from operator import or_
from typing import Any, Final, NamedTuple

from pyspark.sql import Column, DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.errors import UsageError
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.text.lists import other_than
from clwl_spark.mq.vocabulary import (
    ClusterRoute,
    ProxySub,
    Reach,
    SubType,
    WildcardOperation,
    WildcardSchema,
)
from clwl_spark.routing.planning.topic_strings import (
    PATTERN,
    check_topic_string,
    join_subscriptions_below,
)
from clwl_spark.routing.planning.topic_tree import REACH, with_scopes
from clwl_spark.rows import Row, json_list, without_keys
from clwl_spark.snapshots.catalog import select_snapshot
from clwl_spark.snapshots.views import (
    DEFAULT_OBSERVER,
    TopologyFrames,
    check_qmgr,
    defined_qmgr_names,
    read_topology,
)
from clwl_spark.spark.frames import collect_dicts, greatest_by
from clwl_spark.spark.materialize import checkpoint
from clwl_spark.tables import CLUSTER_CHANNELS, TOPIC_CONFLICTS, TOPIC_COSTS, TOPICS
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

AS_PARENT: Final = "ASPARENT"
SCOPES: Final = (c.PUB_SCOPE, c.SUB_SCOPE)


def cluster_topic_definitions(topics: DataFrame) -> DataFrame:
    """Select the definitions of cluster topics from `topics`, and fill in MQ's defaults.

    An observer's view of a topic is used only if the owner's definition is missing.

    Grain: one row per (snapshot_id, cluster, topic, qmgr).
    """
    key = (c.SNAPSHOT_ID, c.CLUSTER, c.TOPIC, c.QMGR)
    defaults: dict[str, bool | float | int | str] = {
        c.TOPICSTR: "",
        c.CLROUTE: ClusterRoute.DIRECT.value,
        c.PUB_ENABLED: True,
        c.SUB_ENABLED: True,
        c.PROXYSUB: ProxySub.FIRSTUSE.value,
        c.ALTERED: "",
        **dict.fromkeys(SCOPES, AS_PARENT),
    }
    columns = other_than(topics.columns, *key, c.OBSERVER, c.SOURCE)
    # The owner's own definition has DEFAULT_OBSERVER, which this order puts first.
    best = greatest_by(F.struct(*columns), F.col(c.OBSERVER) == DEFAULT_OBSERVER, c.OBSERVER)
    shared = topics.where(F.col(c.CLUSTER) != "")
    rows = shared.groupBy(*key).agg(best.alias("row")).select(*key, "row.*")
    return rows.fillna(defaults)


def find_topic_conflicts(definitions: DataFrame) -> DataFrame:
    """Return the attributes on which a topic's definitions disagree, as `tables.TOPIC_CONFLICTS`.

    Definitions that agree with the earliest (by ALTERED, then queue manager) get AMQ9466, and the
    others AMQ9465.

    Grain: one row per definition and conflicting attribute.
    """
    values = {
        "TOPICSTR": F.col(c.TOPICSTR),
        "CLROUTE": F.col(c.CLROUTE),
        "PUB": _enabled_text(c.PUB_ENABLED),
        "SUB": _enabled_text(c.SUB_ENABLED),
        "PROXYSUB": F.col(c.PROXYSUB),
        "PUBSCOPE": F.col(c.PUB_SCOPE),
        "SUBSCOPE": F.col(c.SUB_SCOPE),
    }
    pairs = F.explode(F.map_from_arrays(F.array(*map(F.lit, values)), F.array(*values.values())))
    by_attribute = definitions.select("*", pairs.alias(ATTRIBUTE, VALUE))
    of_topic = Window.partitionBy(c.SNAPSHOT_ID, c.CLUSTER, c.TOPIC, ATTRIBUTE)
    first = F.min_by(VALUE, F.struct(c.ALTERED, c.QMGR)).over(of_topic)
    differing = by_attribute.select(
        "*",
        first.alias("first"),
        (F.min(VALUE).over(of_topic) != F.max(VALUE).over(of_topic)).alias("differs"),
    ).where("differs")
    agrees = F.col(VALUE) == F.col("first")
    code = F.when(agrees, ConflictCode.EARLIER.value).otherwise(ConflictCode.NEWER.value)
    return differing.withColumn(CODE, code).select(*TOPIC_CONFLICTS.names)


def _enabled_text(flag: str) -> Column:
    return F.when(F.col(flag), "ENABLED").otherwise("DISABLED")


_CLUSTER_KEY: Final = (c.SNAPSHOT_ID, c.CLUSTER)
_TOPIC_KEY: Final = (*_CLUSTER_KEY, c.TOPIC)
FORCED: Final = "forced"
_HAS_LOCAL_SCOPE: Final = "at_home"
_BLOCKS: Final = "blocks"
STAYS: Final = "stays"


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


def topic_costs(definitions: DataFrame, channels: DataFrame, subscriptions: DataFrame) -> DataFrame:
    """Calculate each queue manager's proxy subscriptions and channels per topic, for both CLROUTEs.

    Proxies are derived from user subscriptions; those in the snapshot are ignored.

    Grain: one row per (snapshot_id, cluster, topic, qmgr), as `tables.TOPIC_COSTS`.
    """
    members = _cluster_members(channels)
    topics = _effective_topics(definitions)
    hosts = definitions.select(*_TOPIC_KEY, c.QMGR, F.lit(True).alias(IS_HOST))
    # STAYS marks a subscription that SUBSCOPE(QMGR) keeps local, and that therefore has no proxy.
    strings = _subscribed_strings(topics, members, subscriptions).where(~F.col(STAYS))
    string_counts = strings.groupBy(*_TOPIC_KEY, c.QMGR).agg(F.count(F.lit(1)).alias(SUBSCRIBED))
    size = Window.partitionBy(*_CLUSTER_KEY)
    of_topic = Window.partitionBy(*_TOPIC_KEY)
    # With PROXYSUB(FORCE), each queue manager subscribes to exactly one wildcard.
    subscribed = F.when(F.col(FORCED), 1).otherwise(F.col(SUBSCRIBED))
    rows = (
        members.withColumn(MEMBERS, F.count(F.lit(1)).over(size))
        .join(topics, list(_CLUSTER_KEY))
        .join(hosts, [*_TOPIC_KEY, c.QMGR], "left")
        .join(string_counts, [*_TOPIC_KEY, c.QMGR], "left")
        .fillna({IS_HOST: False, SUBSCRIBED: 0})
        .withColumn(SUBSCRIBED, subscribed.cast("bigint"))
    )
    # A queue manager holds a proxy for each string of the others, and has two channels per peer.
    # With TOPICHOST, only the hosts hold proxies, and any other member's peers are the hosts.
    others = F.sum(SUBSCRIBED).over(of_topic) - F.col(SUBSCRIBED)
    to_all = 2 * (F.col(MEMBERS) - 1)
    to_hosts = 2 * F.count_if(IS_HOST).over(of_topic)
    return rows.withColumns(
        {
            DIRECT_PROXIES: others,
            DIRECT_CHANNELS: to_all,
            HOST_PROXIES: F.when(F.col(IS_HOST), others).otherwise(0),
            HOST_CHANNELS: F.when(F.col(IS_HOST), to_all).otherwise(to_hosts),
        }
    ).select(*TOPIC_COSTS.names)


def total_topic_costs(costs: DataFrame) -> list[TopicCost]:
    rows = (
        costs.groupBy(c.CLUSTER, c.TOPIC, c.TOPICSTR, c.CLROUTE, MEMBERS)
        .agg(
            F.count_if(IS_HOST).alias("hosts"),
            F.count_if(F.col(SUBSCRIBED) > 0).alias("subscribers"),
            F.sum(SUBSCRIBED).alias("strings"),
            *(F.struct(F.sum(name), F.max(name)).alias(name) for name in _SUMMED),
        )
        .orderBy(c.CLUSTER, c.TOPIC)
        .collect()
    )
    direct = ClusterRoute.DIRECT.value
    hosted = ClusterRoute.TOPICHOST.value
    return [
        TopicCost(
            row[c.CLUSTER], row[c.TOPIC], row[c.TOPICSTR], row[c.CLROUTE], row[MEMBERS],
            row["hosts"], row["subscribers"], row["strings"],
            {direct: TotalAndPeak(*row[DIRECT_PROXIES]), hosted: TotalAndPeak(*row[HOST_PROXIES])},
            {
                direct: _count_channels_once(row[DIRECT_CHANNELS]),
                hosted: _count_channels_once(row[HOST_CHANNELS]),
            },
        )
        for row in rows
    ]  # fmt: skip


_SUMMED: Final = (DIRECT_PROXIES, DIRECT_CHANNELS, HOST_PROXIES, HOST_CHANNELS)


def _count_channels_once(counts: tuple[int, int]) -> TotalAndPeak:
    """Correct a (total, maximum) channel count by halving the total, which counted both ends."""
    total, peak = counts
    return TotalAndPeak(total // 2, peak)


def _effective_topics(definitions: DataFrame) -> DataFrame:
    """Merge each topic's definitions into one row, resolving conflicts as routing does.

    TOPICHOST wins (SEMANTICS P17), as do FORCE (P18) and the lowest topic string.
    """
    hosted = F.col(c.CLROUTE) == ClusterRoute.TOPICHOST.value
    route = F.when(F.bool_or(hosted), ClusterRoute.TOPICHOST.value)
    is_local = F.col(c.SUB_SCOPE) == Reach.QMGR.value
    blocks = F.col(c.WILDCARD).eqNullSafe(WildcardOperation.BLOCK.value)
    return definitions.groupBy(*_TOPIC_KEY).agg(
        F.bool_or(blocks).alias(_BLOCKS),
        F.min(c.TOPICSTR).alias(c.TOPICSTR),
        F.coalesce(route, F.lit(ClusterRoute.DIRECT.value)).alias(c.CLROUTE),
        F.bool_or(F.col(c.PROXYSUB) == ProxySub.FORCE.value).alias(FORCED),
        F.bool_or(is_local).alias(_HAS_LOCAL_SCOPE),
    )


def _subscribed_strings(
    topics: DataFrame, members: DataFrame, subscriptions: DataFrame
) -> DataFrame:
    """Return each queue manager's distinct user subscription strings under each cluster topic.

    A subscription under nested topics belongs to the lowest one. `stays` is true if its SUBSCOPE,
    or else the topic's, keeps it local.

    Grain: one row per (snapshot_id, cluster, topic, qmgr, topic string).
    """
    is_user = F.coalesce(c.SUBTYPE, F.lit(SubType.USER.value)) == SubType.USER.value
    # `goes` is true if a subscription to the string has SUBSCOPE(ALL). `follows` is true if one has
    # no scope of its own, and so takes the topic's.
    strings = (
        subscriptions.where(is_user)
        .withColumns({**_pattern_columns(), "scope": F.col(c.SUB_SCOPE)})
        .groupBy(c.SNAPSHOT_ID, c.QMGR, PATTERN, c.WSCHEMA)
        .agg(
            F.bool_or(F.coalesce(F.col("scope") == Reach.ALL.value, F.lit(False))).alias("goes"),
            F.bool_or(F.col("scope").isNull()).alias("follows"),
        )
    )
    string = F.col(c.TOPICSTR)
    pattern = F.col(PATTERN)
    # A subscription can also match a topic through a wildcard above it, unless the topic has
    # WILDCARD(BLOCK). `nearest` is the string length of the lowest topic that it is below.
    is_below = (pattern == string) | F.startswith(pattern, F.concat(string, F.lit("/")))
    nearest = F.max(F.when(is_below, F.length(string))).over(
        Window.partitionBy(*_CLUSTER_KEY, c.QMGR, PATTERN, c.WSCHEMA)
    )
    in_clusters = strings.join(members, [c.SNAPSHOT_ID, c.QMGR])
    topic_rows = topics.select(*_TOPIC_KEY, c.TOPICSTR, _HAS_LOCAL_SCOPE, _BLOCKS)
    pairs = join_subscriptions_below(topic_rows, in_clusters, _CLUSTER_KEY)
    follows_wide_topic = F.col("follows") & ~F.col(_HAS_LOCAL_SCOPE)
    return (
        pairs.where(is_below | ~F.col(_BLOCKS))
        .withColumn("nearest", nearest)
        .where(F.length(string) >= F.coalesce("nearest", F.lit(0)))
        .withColumn(STAYS, ~F.col("goes") & ~follows_wide_topic)
        .select(*_TOPIC_KEY, c.QMGR, PATTERN, STAYS)
    )


def _pattern_columns() -> dict[str, Column]:
    default = F.lit(WildcardSchema.TOPIC.value)
    return {PATTERN: F.coalesce(c.TOPICSTR, F.lit("")), c.WSCHEMA: F.coalesce(c.WSCHEMA, default)}


def _cluster_members(channels: DataFrame) -> DataFrame:
    shared = channels.where(F.col(c.CLUSTER) != "")
    return shared.select(*_CLUSTER_KEY, c.QMGR).distinct()


_HOSTS: Final = "hosts"
_AT_HOST: Final = "at_host"


def topic_scopes(
    definitions: DataFrame, channels: DataFrame, subscriptions: DataFrame
) -> list[Row]:
    """Report each cluster topic's PUBSCOPE and SUBSCOPE, and the proxy subscriptions they save.

    A scope is ASPARENT if unset, and differing values are joined with `and`. `asked` counts the
    subscribed strings, `stays` those that stay local, and `saved_direct` and `saved_topichost` the
    proxies that this saves. `held` counts the snapshot's proxy subscriptions to the topic.
    """
    topics = _effective_topics(definitions)
    members = _cluster_members(channels)
    strings = _subscribed_strings(topics, members, subscriptions)
    hosts = definitions.select(*_TOPIC_KEY, c.QMGR).join(
        members, [*_CLUSTER_KEY, c.QMGR], "left_semi"
    )
    sizes = members.groupBy(*_CLUSTER_KEY).agg(F.count(F.lit(1)).alias(MEMBERS))
    scopes = [
        F.concat_ws(" and ", F.sort_array(F.collect_set(scope))).alias(scope) for scope in SCOPES
    ]
    host_counts = hosts.groupBy(*_TOPIC_KEY).agg(F.count(F.lit(1)).alias(_HOSTS))

    # A local string saves a proxy on every other member with DIRECT, and on every host but its own
    # queue manager with TOPICHOST. PROXYSUB(FORCE) subscribes to the whole topic, so it saves none.
    stays = F.when(F.col(FORCED), 0).otherwise(F.col(STAYS))
    at_host = F.when(F.col(FORCED), 0).otherwise(F.col(_AT_HOST))
    saved = {
        "saved_direct": stays * (F.col(MEMBERS) - 1),
        "saved_topichost": stays * F.col(_HOSTS) - at_host,
    }
    rows = (
        definitions.groupBy(*_TOPIC_KEY)
        .agg(*scopes)
        .join(topics.select(*_TOPIC_KEY, FORCED), list(_TOPIC_KEY))
        .join(sizes, list(_CLUSTER_KEY), "left")
        .join(host_counts, list(_TOPIC_KEY), "left")
        .join(_count_local_strings(strings, hosts), list(_TOPIC_KEY), "left")
        .join(_proxy_counts(topics, members, subscriptions), list(_TOPIC_KEY), "left")
        .fillna(0)
        .withColumns(saved)
        .orderBy(c.CLUSTER, c.TOPIC)
    )
    names = (c.CLUSTER, c.TOPIC, c.PUB_SCOPE, c.SUB_SCOPE, "asked", STAYS)
    more = ("saved_direct", "saved_topichost", "held")
    return collect_dicts(rows.select(*names, *more))


def _count_local_strings(strings: DataFrame, hosts: DataFrame) -> DataFrame:
    """Count the subscribed topic strings of each cluster topic, to estimate the proxies saved.

    `asked` counts all of them, STAYS those that SUBSCOPE keeps local, and _AT_HOST the local ones
    on the topic's `hosts`. A host holds no proxy for its own subscriptions, so each of those saves
    one proxy fewer.
    """
    marked = strings.join(hosts.withColumn(IS_HOST, F.lit(True)), [*_TOPIC_KEY, c.QMGR], "left")
    stays = F.col(STAYS)
    return marked.groupBy(*_TOPIC_KEY).agg(
        F.count(F.lit(1)).alias("asked"),
        F.count_if(stays).alias(STAYS),
        F.count_if(stays & F.col(IS_HOST).isNotNull()).alias(_AT_HOST),
    )


def _proxy_counts(topics: DataFrame, members: DataFrame, subscriptions: DataFrame) -> DataFrame:
    """Count the snapshot's proxy subscriptions to each topic that has any, as `held`."""
    proxies = subscriptions.where(F.col(c.SUBTYPE) == SubType.PROXY.value)
    pattern = (column.alias(name) for name, column in _pattern_columns().items())
    in_cluster = proxies.select(c.SNAPSHOT_ID, c.QMGR, *pattern).join(
        members, [c.SNAPSHOT_ID, c.QMGR]
    )
    pairs = join_subscriptions_below(
        topics.select(*_TOPIC_KEY, c.TOPICSTR), in_cluster, _CLUSTER_KEY
    )
    return pairs.groupBy(*_TOPIC_KEY).agg(F.count(F.lit(1)).alias("held"))


_MAX_CLUSTER_SIZE: Final = 100_000
_TopicName = tuple[str, str]
"""A cluster and a topic object."""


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
        scopes: the result of `topic_scopes`.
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
    topology = read_topology(lake, [snapshot_id])
    if question.qmgr:
        check_qmgr(question.qmgr, defined_qmgr_names(topology), snapshot_id)

    definitions, channels, subscriptions = _read_inputs(lake, snapshot_id, topology)
    selected = frozenset[_TopicName]()  # Empty means all topics.
    if question.topic_string:
        selected = _nearest_topics(definitions, question.topic_string, snapshot_id)

    # A topic's cost depends on the topics below it, so filter only after calculating all.
    costs = checkpoint(_only_topics(topic_costs(definitions, channels, subscriptions), selected))
    topics = total_topic_costs(costs)
    conflicts = _only_topics(find_topic_conflicts(definitions), selected)
    listed = costs.where(F.col(c.QMGR) == question.qmgr) if question.qmgr else costs
    scopes = topic_scopes(definitions, channels, subscriptions)
    return TopicDesign(
        snapshot_id=snapshot_id,
        topics=topics,
        conflicts=collect_dicts(conflicts.orderBy(*TOPIC_CONFLICTS.keys)),
        costs=collect_dicts(listed.orderBy(c.CLUSTER, c.TOPIC, F.desc(DIRECT_PROXIES), c.QMGR)),
        sizes=[topic.grown_to(size) for topic in topics for size in question.sizes],
        scopes=[row for row in scopes if not selected or _topic_name(row) in selected],
    )


def save_topic_tables(lake: Lake, snapshot_id: str) -> None:
    """Recompute a snapshot's rows of the Delta tables `topic_costs` and `topic_conflicts`."""
    topology = read_topology(lake, [snapshot_id])
    definitions, channels, subscriptions = _read_inputs(lake, snapshot_id, topology)
    costs = topic_costs(definitions, channels, subscriptions)
    lake.create([TOPIC_COSTS, TOPIC_CONFLICTS])
    lake.replace(TOPIC_COSTS.name, costs, c.SNAPSHOT_ID, [snapshot_id])
    lake.replace(
        TOPIC_CONFLICTS.name, find_topic_conflicts(definitions), c.SNAPSHOT_ID, [snapshot_id]
    )


def _read_inputs(
    lake: Lake, snapshot_id: str, topology: TopologyFrames
) -> tuple[DataFrame, DataFrame, DataFrame]:
    """Read a snapshot's definitions of cluster topics, its cluster channels and its subscriptions.

    Source: SEMANTICS P39.
    """
    topics = lake.read_or_empty(TOPICS.name, c.SNAPSHOT_ID, [snapshot_id])
    channels = lake.read_or_empty(CLUSTER_CHANNELS.name, c.SNAPSHOT_ID, [snapshot_id])

    is_user = F.col(c.SUBTYPE) == SubType.USER.value
    patterns = topology.subscriptions.withColumn(PATTERN, F.col(c.TOPICSTR))
    # `with_scopes` adds REACH, the subscription's effective SUBSCOPE given the topics above it.
    scoped = with_scopes(patterns.where(is_user), topology, checkpoint)
    users = scoped.withColumn(c.SUB_SCOPE, F.col(REACH)).select(*topology.subscriptions.columns)
    subscriptions = users.unionByName(topology.subscriptions.where(~is_user))
    return checkpoint(cluster_topic_definitions(topics)), channels, subscriptions


def _nearest_topics(definitions: DataFrame, string: str, snapshot_id: str) -> frozenset[_TopicName]:
    """Return each cluster's nearest topic at or above a topic string (SEMANTICS 9).

    Other definitions of the same topic may have different strings.
    """
    ancestors = list(accumulate(string.split("/"), "{}/{}".format))
    rows = collect_dicts(definitions.where(F.col(c.TOPICSTR).isin(ancestors)))
    if not rows:
        raise UsageError(
            f"no cluster topic at or above '{string}' in snapshot {snapshot_id}, so publications "
            "to it stay on the local queue manager. Omit --topic to see all cluster topics"
        )
    # All are prefixes of one string, so the last in sort order is the longest.
    longest = dict(sorted((row[c.CLUSTER], row[c.TOPICSTR]) for row in rows))
    return frozenset(_topic_name(row) for row in rows if row[c.TOPICSTR] == longest[row[c.CLUSTER]])


def _topic_name(row: Row) -> _TopicName:
    return row[c.CLUSTER], row[c.TOPIC]


def _only_topics(rows: DataFrame, selected: frozenset[_TopicName]) -> DataFrame:
    if not selected:
        return rows
    matches = ((F.col(c.CLUSTER) == name) & (F.col(c.TOPIC) == topic) for name, topic in selected)
    return rows.where(reduce(or_, matches))
