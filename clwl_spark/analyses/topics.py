"""A snapshot's cluster topics: conflicts, scopes and costs."""

from collections.abc import Sequence
from dataclasses import dataclass
from functools import reduce
from operator import or_
from typing import Any, Final

from pyspark.sql import Column, DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.errors import UsageError
from clwl_spark.mq.vocabulary import (
    ClusterRoute,
    ProxySub,
    Reach,
    SubType,
    WildcardOperation,
    WildcardSchema,
)
from clwl_spark.planning.topic_strings import PATTERN, check_topic_string, reaching
from clwl_spark.planning.topic_tree import REACH, with_scopes
from clwl_spark.rows import Row
from clwl_spark.snapshots.catalog import chosen_snapshot
from clwl_spark.snapshots.views import (
    EVERYBODY,
    TopologyFrames,
    check_qmgr,
    names_defined,
    read_topology,
)
from clwl_spark.spark.frames import greatest_by
from clwl_spark.spark.materialize import checkpoint
from clwl_spark.store.lake import Lake
from clwl_spark.tables import CLUSTER_CHANNELS, SUBSCRIPTIONS, TOPIC_CONFLICTS, TOPIC_COSTS, TOPICS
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

# MERGED conflicts:
# Definitions of one cluster topic that contradict one another.
#
# Queue managers of a cluster may define the same topic object, but should define it alike: where
# they
# do not, each queue manager picks a definition of its own accord, and MQ writes AMQ9465 on the
# definition that came later and AMQ9466 on those that were there (z/OS: CSQX465I, CSQX466I).
#
# Source: Hughson's deck, "Cluster Topic Hosts".


AS_PARENT: Final = "ASPARENT"
SCOPES: Final = {"PUBSCOPE": c.PUB_SCOPE, "SUBSCOPE": c.SUB_SCOPE}
"""MQ's name and column; a lake of an earlier version has no such columns."""


def cluster_definitions(topics: DataFrame) -> DataFrame:
    """The definitions of cluster topics after MQ's defaults.

    Args:
        topics: rows of `topics`; what an observer says counts only where nobody gave the
            definition itself.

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
        **{scope: AS_PARENT for scope in SCOPES.values() if scope in topics.columns},
    }
    columns = [x for x in topics.columns if x not in (*key, c.OBSERVER, c.SOURCE)]
    best = greatest_by(F.struct(*columns), F.col(c.OBSERVER) == EVERYBODY, c.OBSERVER)
    shared = topics.where(F.col(c.CLUSTER) != "")
    rows = shared.groupBy(*key).agg(best.alias("row")).select(*key, "row.*")
    return rows.fillna({name: value for name, value in defaults.items() if name in columns})


def conflicts(definitions: DataFrame) -> DataFrame:
    """The attributes in which definitions of one topic differ.

    Args:
        definitions: `cluster_definitions`.

    Grain: one row per definition and attribute that is not the same everywhere, columns of
    `tables.TOPIC_CONFLICTS`. The earliest by ALTERED, then by queue manager, is the one that was
    there first; who agrees with it is told by AMQ9466, who does not by AMQ9465.
    """
    pairs = F.explode(F.map_from_arrays(*_attributes(definitions)))
    each = definitions.select("*", pairs.alias(ATTRIBUTE, VALUE))
    of_topic = Window.partitionBy(c.SNAPSHOT_ID, c.CLUSTER, c.TOPIC, ATTRIBUTE)
    altered = F.col(c.ALTERED) if c.ALTERED in definitions.columns else F.lit("")
    first = F.min_by(VALUE, F.struct(altered, F.col(c.QMGR))).over(of_topic)
    differing = each.select(
        "*",
        first.alias("first"),
        (F.min(VALUE).over(of_topic) != F.max(VALUE).over(of_topic)).alias("differs"),
    ).where("differs")
    agrees = F.col(VALUE) == F.col("first")
    code = F.when(agrees, ConflictCode.EARLIER.value).otherwise(ConflictCode.NEWER.value)
    return differing.withColumn(CODE, code).select(*TOPIC_CONFLICTS.names)


def _attributes(definitions: DataFrame) -> tuple[Column, Column]:
    """MQ's names of the attributes that have to agree, and their values as text."""
    values = {
        "TOPICSTR": F.col(c.TOPICSTR),
        "CLROUTE": F.col(c.CLROUTE),
        "PUB": _enabled(c.PUB_ENABLED),
        "SUB": _enabled(c.SUB_ENABLED),
        "PROXYSUB": F.col(c.PROXYSUB),
        **{name: F.col(x) for name, x in SCOPES.items() if x in definitions.columns},
    }
    return F.array(*map(F.lit, values)), F.array(*values.values())


def _enabled(flag: str) -> Column:
    return F.when(F.col(flag), "ENABLED").otherwise("DISABLED")


# MERGED costs:
# What a cluster topic costs each queue manager of its cluster: proxy subscriptions and channels.
#
# With n queue managers in the cluster, of which h define the topic, and d(q) topic strings that the
# subscriptions of queue manager q ask for at or below the topic:
#
# | | CLROUTE(DIRECT) | CLROUTE(TOPICHOST), a host | another |
# |---|---|---|---|
# | proxy subscriptions held on q | all d but its own | all d but its own | 0 |
# | channels to and from q | 2 (n - 1) | 2 (n - 1) | 2 h |
#
# DIRECT makes channels between all queue managers as soon as a topic is shared, and fans each
# subscribed string out to all of them. By topic hosts only they hold subscriptions, and the others
# need channels to and from them alone; every queue manager is taken to publish or subscribe.
# PROXYSUB(FORCE) makes every queue manager ask for one string, the wildcard that covers the topic,
# instead of its own (MQ 8.0 and later). SUBSCOPE(QMGR), of the subscription or else of the topic,
# keeps a subscription at home. WILDCARD(BLOCK) on the topic excludes less specific subscriptions.
#
# Source: Hughson's deck, "Cluster Topics", "Pub/Sub Cluster Architecture 2", "How big can a cluster
# be?".


OF_CLUSTER: Final = (c.SNAPSHOT_ID, c.CLUSTER)
OF_TOPIC: Final = (*OF_CLUSTER, c.TOPIC)
FORCED: Final = "forced"
_AT_HOME: Final = "at_home"
_BLOCKS: Final = "blocks"
STAYS: Final = "stays"


@dataclass(frozen=True, slots=True)
class TopicCost:
    """A topic's cost in sum, and at its most burdened queue manager.

    Attributes:
        cluster, topic, topicstr, clroute: of the topic.
        members: queue managers of the cluster.
        hosts: those that define the topic.
        subscribers: those that ask the others for something.
        strings: what all of them ask for, together.
        proxies: held in all, and at most on one queue manager; (sum, most) by CLROUTE.
        channels: in the cluster, and at most at one queue manager; (sum, most) by CLROUTE.
    """

    cluster: str
    topic: str
    topicstr: str
    clroute: str
    members: int
    hosts: int
    subscribers: int
    strings: int
    proxies: dict[str, tuple[int, int]]
    channels: dict[str, tuple[int, int]]

    def to_json(self) -> dict[str, Any]:
        """The topic's document: for each CLROUTE the sums, and the most at one queue manager."""
        own = ("cluster", "topic", "topicstr", "clroute", "members", "hosts", "subscribers")
        return {name: getattr(self, name) for name in (*own, "strings")} | {
            route: {
                "proxies": self.proxies[route][0],
                "most_proxies": self.proxies[route][1],
                "channels": self.channels[route][0],
                "most_channels": self.channels[route][1],
            }
            for route in self.proxies
        }

    def grown_to(self, members: int) -> "TopicCost":
        """The same design in a cluster of another size: as many hosts, strings in proportion."""
        hosts = min(self.hosts, members)
        strings = round(self.strings * members / self.members)
        subscribers = round(self.subscribers * members / self.members)
        direct, hosted = ClusterRoute.DIRECT.value, ClusterRoute.TOPICHOST.value
        most = strings if subscribers < members else strings - strings // members
        # What a queue manager asks for itself is not held there: each string is missing once.
        proxies = {direct: strings * (members - 1), hosted: strings * hosts}
        proxies[hosted] -= round(strings * hosts / members)
        others = members - hosts
        return TopicCost(
            self.cluster, self.topic, self.topicstr, self.clroute, members, hosts, subscribers,
            strings,
            {direct: (proxies[direct], most), hosted: (proxies[hosted], most if hosts else 0)},
            {
                direct: (members * (members - 1), 2 * (members - 1)),
                hosted: (
                    hosts * (members - 1) + hosts * others,
                    2 * (members - 1) if hosts else 0,
                ),
            },
        )  # fmt: skip


def topic_costs(definitions: DataFrame, channels: DataFrame, subscriptions: DataFrame) -> DataFrame:
    """The cost of each cluster topic on each queue manager of its cluster, by either CLROUTE.

    Args:
        definitions: `conflicts.cluster_definitions`.
        channels: rows of `cluster_channels`: who is in which cluster.
        subscriptions: rows of `subscriptions`; proxies are not counted, but worked out.

    Grain: one row per (snapshot_id, cluster, topic, qmgr), columns of `tables.TOPIC_COSTS`.
    """
    members = members_of(channels)
    topics = one_row_each(definitions)
    hosts = definitions.select(*OF_TOPIC, c.QMGR, F.lit(True).alias(IS_HOST))
    string_counts = _string_counts(topics, members, subscriptions)
    size = Window.partitionBy(*OF_CLUSTER)
    of_topic = Window.partitionBy(*OF_TOPIC)
    wanted = F.when(F.col(FORCED), 1).otherwise(F.col(SUBSCRIBED))
    rows = (
        members.withColumn(MEMBERS, F.count(F.lit(1)).over(size))
        .join(topics, list(OF_CLUSTER))
        .join(hosts, [*OF_TOPIC, c.QMGR], "left")
        .join(string_counts, [*OF_TOPIC, c.QMGR], "left")
        .fillna({IS_HOST: False, SUBSCRIBED: 0})
        .withColumn(SUBSCRIBED, wanted.cast("bigint"))
    )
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


def summed(costs: DataFrame) -> list[TopicCost]:
    """The costs of each topic in sum, by cluster and topic."""
    sums = {name: (F.sum(name), F.max(name)) for name in _SUMMED}
    rows = (
        costs.groupBy(c.CLUSTER, c.TOPIC, c.TOPICSTR, c.CLROUTE, MEMBERS)
        .agg(
            F.count_if(IS_HOST).alias("hosts"),
            F.count_if(F.col(SUBSCRIBED) > 0).alias("subscribers"),
            F.sum(SUBSCRIBED).alias("strings"),
            *(F.struct(*pair).alias(name) for name, pair in sums.items()),
        )
        .orderBy(c.CLUSTER, c.TOPIC)
        .collect()
    )
    direct, hosted = ClusterRoute.DIRECT.value, ClusterRoute.TOPICHOST.value
    return [
        TopicCost(
            row[c.CLUSTER], row[c.TOPIC], row[c.TOPICSTR], row[c.CLROUTE], row[MEMBERS],
            row["hosts"], row["subscribers"], row["strings"],
            {direct: tuple(row[DIRECT_PROXIES]), hosted: tuple(row[HOST_PROXIES])},
            {direct: _channels(row[DIRECT_CHANNELS]), hosted: _channels(row[HOST_CHANNELS])},
        )
        for row in rows
    ]  # fmt: skip


_SUMMED: Final = (DIRECT_PROXIES, DIRECT_CHANNELS, HOST_PROXIES, HOST_CHANNELS)


def _channels(counts: tuple[int, int]) -> tuple[int, int]:
    """Sum and most; in the sum each channel counts once, not at both its ends."""
    total, most = counts
    return total // 2, most


def one_row_each(definitions: DataFrame) -> DataFrame:
    """One row per (snapshot_id, cluster, topic); where definitions differ, as routing takes them.

    TOPICHOST where any says so (SEMANTICS P17), FORCE likewise (P18), the lowest topic string.
    """
    hosted = F.col(c.CLROUTE) == ClusterRoute.TOPICHOST.value
    route = F.when(F.bool_or(hosted), ClusterRoute.TOPICHOST.value)
    at_home = F.lit(False)
    if c.SUB_SCOPE in definitions.columns:
        at_home = F.col(c.SUB_SCOPE) == Reach.QMGR.value
    blocks = F.lit(False)
    if c.WILDCARD in definitions.columns:
        blocks = F.col(c.WILDCARD).eqNullSafe(WildcardOperation.BLOCK.value)
    return definitions.groupBy(*OF_TOPIC).agg(
        F.bool_or(blocks).alias(_BLOCKS),
        F.min(c.TOPICSTR).alias(c.TOPICSTR),
        F.coalesce(route, F.lit(ClusterRoute.DIRECT.value)).alias(c.CLROUTE),
        F.bool_or(F.col(c.PROXYSUB) == ProxySub.FORCE.value).alias(FORCED),
        F.bool_or(at_home).alias(_AT_HOME),
    )


def _string_counts(topics: DataFrame, members: DataFrame, subscriptions: DataFrame) -> DataFrame:
    """How many different topic strings each queue manager's own subscriptions ask a topic for.

    Grain: one row per (snapshot_id, cluster, topic, qmgr) with subscriptions that go to others.
    """
    strings = asked_strings(topics, members, subscriptions).where(~F.col(STAYS))
    return strings.groupBy(*OF_TOPIC, c.QMGR).agg(F.count(F.lit(1)).alias(SUBSCRIBED))


def asked_strings(topics: DataFrame, members: DataFrame, subscriptions: DataFrame) -> DataFrame:
    """The different topic strings that each queue manager's own subscriptions ask a topic for.

    A subscription below two topics, one of them below the other, is one of the lower topic. It
    `stays` at home by its own SUBSCOPE, or by the topic's where it has none.

    Args:
        topics: `one_row_each`.
        members: (snapshot_id, cluster, qmgr), distinct.
        subscriptions: rows of `subscriptions`.

    Grain: one row per (snapshot_id, cluster, topic, qmgr, topic string).
    """
    own = F.coalesce(c.SUBTYPE, F.lit(SubType.USER.value)) == SubType.USER.value
    scope = F.lit(None).cast("string")
    if c.SUB_SCOPE in subscriptions.columns:
        scope = F.col(c.SUB_SCOPE)
    strings = (
        subscriptions.where(own)
        .withColumns({**pattern_of(subscriptions), "scope": scope})
        .groupBy(c.SNAPSHOT_ID, c.QMGR, PATTERN, c.WSCHEMA)
        .agg(
            F.bool_or(F.coalesce(F.col("scope") == Reach.ALL.value, F.lit(False))).alias("goes"),
            F.bool_or(F.col("scope").isNull()).alias("follows"),
        )
    )
    string, pattern = F.col(c.TOPICSTR), F.col(PATTERN)
    is_below = (pattern == string) | F.startswith(pattern, F.concat(string, F.lit("/")))
    nearest = F.max(F.when(is_below, F.length(string))).over(
        Window.partitionBy(*OF_CLUSTER, c.QMGR, PATTERN, c.WSCHEMA)
    )
    asking = strings.join(members, [c.SNAPSHOT_ID, c.QMGR])
    return (
        reaching(topics.select(*OF_TOPIC, c.TOPICSTR, _AT_HOME, _BLOCKS), asking, OF_CLUSTER)
        .where(is_below | ~F.col(_BLOCKS))
        .withColumn("nearest", nearest)
        .where(F.length(string) >= F.coalesce("nearest", F.lit(0)))
        .withColumn(STAYS, ~F.col("goes") & ~(F.col("follows") & ~F.col(_AT_HOME)))
        .select(*OF_TOPIC, c.QMGR, PATTERN, STAYS)
    )


def pattern_of(subscriptions: DataFrame) -> dict[str, Column]:
    """The string of subscriptions and how its wildcards are meant, by name."""
    has_schema = c.WSCHEMA in subscriptions.columns
    schema = F.col(c.WSCHEMA) if has_schema else F.lit(None).cast("string")
    usual = F.lit(WildcardSchema.TOPIC.value)
    return {PATTERN: F.coalesce(c.TOPICSTR, F.lit("")), c.WSCHEMA: F.coalesce(schema, usual)}


def members_of(channels: DataFrame) -> DataFrame:
    """The queue managers of each cluster, distinct."""
    shared = channels.where(F.col(c.CLUSTER) != "")
    return shared.select(*OF_CLUSTER, c.QMGR).distinct()


# MERGED scopes:
# PUBSCOPE and SUBSCOPE of cluster topics, and the proxy subscriptions that they save.
#
# Source: SEMANTICS 9 (scope), P38, P39; Hughson's deck, "Cluster Topics".


_HOSTS: Final = "hosts"
_AT_HOST: Final = "at_host"


def topic_scopes(
    definitions: DataFrame, channels: DataFrame, subscriptions: DataFrame
) -> list[Row]:
    """What PUBSCOPE and SUBSCOPE do to each cluster topic, and the proxies that the snapshot has.

    Args:
        definitions: `conflicts.cluster_definitions`.
        channels: rows of `cluster_channels`.
        subscriptions: rows of `subscriptions`, proxies among them.

    Returns:
        cluster, topic, pub_scope and sub_scope (ASPARENT where none is set; `and` where definitions
        differ), strings asked for, how many of them stay at home, the proxies that these save by
        each CLROUTE, and proxy subscriptions of the snapshot that reach the topic.
    """
    topics = one_row_each(definitions)
    members = members_of(channels)
    strings = asked_strings(topics, members, subscriptions)
    hosts = definitions.select(*OF_TOPIC, c.QMGR).join(members, [*OF_CLUSTER, c.QMGR], "left_semi")
    sizes = members.groupBy(*OF_CLUSTER).agg(F.count(F.lit(1)).alias(MEMBERS))
    saying = [_defined_scope(definitions, x).alias(x) for x in (c.PUB_SCOPE, c.SUB_SCOPE)]
    stays, forced = F.col(STAYS), F.col(FORCED)
    rows = (
        definitions.groupBy(*OF_TOPIC)
        .agg(*saying)
        .join(topics.select(*OF_TOPIC, FORCED), list(OF_TOPIC))
        .join(sizes, list(OF_CLUSTER), "left")
        .join(hosts.groupBy(*OF_TOPIC).agg(F.count(F.lit(1)).alias(_HOSTS)), list(OF_TOPIC), "left")
        .join(_counts(strings, hosts), list(OF_TOPIC), "left")
        .join(_proxy_counts(topics, members, subscriptions), list(OF_TOPIC), "left")
        .fillna(0)
        # With PROXYSUB(FORCE) a queue manager asks for all, whatever its subscriptions do.
        .withColumn("saved_direct", F.when(forced, 0).otherwise(stays * (F.col(MEMBERS) - 1)))
        .withColumn(
            "saved_topichost", F.when(forced, 0).otherwise(stays * F.col(_HOSTS) - F.col(_AT_HOST))
        )
        .orderBy(c.CLUSTER, c.TOPIC)
    )
    names = (c.CLUSTER, c.TOPIC, c.PUB_SCOPE, c.SUB_SCOPE, "asked", STAYS)
    more = ("saved_direct", "saved_topichost", "held")
    return [row.asDict() for row in rows.select(*names, *more).collect()]


def _counts(strings: DataFrame, hosts: DataFrame) -> DataFrame:
    """Strings that are asked for, by topic: all, those that stay, and those that stay on a host.

    Args:
        strings: `costs.asked_strings`.
        hosts: (snapshot_id, cluster, topic, qmgr); a host does not hold what it asks for itself.
    """
    marked = strings.join(hosts.withColumn(IS_HOST, F.lit(True)), [*OF_TOPIC, c.QMGR], "left")
    stays = F.col(STAYS)
    return marked.groupBy(*OF_TOPIC).agg(
        F.count(F.lit(1)).alias("asked"),
        F.count_if(stays).alias(STAYS),
        F.count_if(stays & F.col(IS_HOST).isNotNull()).alias(_AT_HOST),
    )


def _defined_scope(definitions: DataFrame, scope: str) -> Column:
    """A scope as the definitions of a topic have it."""
    if scope not in definitions.columns:
        return F.max(F.lit(AS_PARENT))
    return F.concat_ws(" and ", F.sort_array(F.collect_set(scope)))


def _proxy_counts(topics: DataFrame, members: DataFrame, subscriptions: DataFrame) -> DataFrame:
    """Proxy subscriptions of the snapshot that reach each topic.

    Grain: one row per topic that has some: (snapshot_id, cluster, topic, held).
    """
    proxies = subscriptions.where(F.col(c.SUBTYPE) == SubType.PROXY.value)
    pattern = (x.alias(name) for name, x in pattern_of(subscriptions).items())
    in_cluster = proxies.select(c.SNAPSHOT_ID, c.QMGR, *pattern).join(
        members, [c.SNAPSHOT_ID, c.QMGR]
    )
    pairs = reaching(topics.select(*OF_TOPIC, c.TOPICSTR), in_cluster, OF_CLUSTER)
    return pairs.groupBy(*OF_TOPIC).agg(F.count(F.lit(1)).alias("held"))


# MERGED design:
# A snapshot's cluster topics: conflicts and costs, read from a lake.


LARGEST: Final = 100_000
Name = tuple[str, str]
"""Cluster and topic object."""


@dataclass(frozen=True, slots=True)
class TopicQuestion:
    """What of a snapshot's topics is asked for.

    Attributes:
        snapshot_id: default the last valid one.
        topic_string: only the topic that a publication to this string meets; blank = all.
        qmgr: only the costs of this queue manager; blank = all.
        sizes: also the costs if the cluster had so many queue managers.
    """

    snapshot_id: str | None = None
    topic_string: str = ""
    qmgr: str = ""
    sizes: Sequence[int] = ()


@dataclass(frozen=True, slots=True)
class TopicDesign:
    """The answer.

    Attributes:
        snapshot_id: the snapshot that was looked at.
        topics: each topic's cost in sum.
        conflicts: rows of `topic_conflicts`.
        costs: rows of `topic_costs`, the most burdened queue managers first.
        sizes: each topic at each size that was asked for.
        scopes: PUBSCOPE and SUBSCOPE of each topic, and what they do (`scopes.topic_scopes`).
    """

    snapshot_id: str
    topics: Sequence[TopicCost]
    conflicts: Sequence[Row]
    costs: Sequence[Row]
    sizes: Sequence[TopicCost] = ()
    scopes: Sequence[Row] = ()

    def to_json(self) -> Row:
        """The document of `clwl topics --json`."""
        return {
            "snapshot_id": self.snapshot_id,
            "topics": [topic.to_json() for topic in self.topics],
            "conflicts": list(self.conflicts),
            "costs": list(self.costs),
            "sizes": [topic.to_json() for topic in self.sizes],
            "scopes": list(self.scopes),
        }


def design_of(lake: Lake, question: TopicQuestion) -> TopicDesign:
    """Look at a snapshot's cluster topics.

    Raises:
        UsageError: no topic string, no topic for it, or no possible size.
        UnknownQueueManagerError: the snapshot has no such queue manager.
        MissingSnapshotError: no such snapshot, or no valid one.
    """
    _check(question)
    snapshot_id = chosen_snapshot(lake, question.snapshot_id)
    topology = read_topology(lake, [snapshot_id])
    frames = _frames(lake, snapshot_id, topology)
    if question.qmgr:
        known = names_defined(topology)
        check_qmgr(question.qmgr, known, snapshot_id)
    definitions = checkpoint(cluster_definitions(frames[TOPICS.name]))
    string = question.topic_string
    # What a topic costs depends on those below it: all are looked at, whatever is shown.
    selected = _topics_above(definitions, string, snapshot_id) if string else frozenset[Name]()
    others = (frames[CLUSTER_CHANNELS.name], frames[SUBSCRIPTIONS.name])
    costs = checkpoint(_only_topics(topic_costs(definitions, *others), selected))
    topics = summed(costs)
    conflicting = (
        _only_topics(conflicts(definitions), selected).orderBy(*TOPIC_CONFLICTS.keys).collect()
    )
    shown = costs.where(F.col(c.QMGR) == question.qmgr) if question.qmgr else costs
    rows = shown.orderBy(c.CLUSTER, c.TOPIC, F.desc(DIRECT_PROXIES), c.QMGR).collect()
    return TopicDesign(
        snapshot_id,
        topics,
        [row.asDict() for row in conflicting],
        [row.asDict() for row in rows],
        [topic.grown_to(size) for topic in topics for size in question.sizes],
        [x for x in topic_scopes(definitions, *others) if not selected or _name(x) in selected],
    )


def save(lake: Lake, snapshot_id: str) -> None:
    """Write a snapshot's conflicts and costs to their tables, in place of those there."""
    frames = _frames(lake, snapshot_id, read_topology(lake, [snapshot_id]))
    definitions = checkpoint(cluster_definitions(frames[TOPICS.name]))
    costs = topic_costs(definitions, frames[CLUSTER_CHANNELS.name], frames[SUBSCRIPTIONS.name])
    lake.create([TOPIC_COSTS, TOPIC_CONFLICTS])
    lake.replace(TOPIC_COSTS.name, costs, c.SNAPSHOT_ID, [snapshot_id])
    lake.replace(TOPIC_CONFLICTS.name, conflicts(definitions), c.SNAPSHOT_ID, [snapshot_id])


def _check(question: TopicQuestion) -> None:
    """Refuse what cannot be answered."""
    if question.topic_string:
        check_topic_string(question.topic_string)
    for size in question.sizes:
        if not 1 <= size <= LARGEST:
            raise UsageError(
                f"--size {size} is out of range: specify a number of queue managers from 1 to "
                f"{LARGEST}"
            )


def _frames(lake: Lake, snapshot_id: str, topology: TopologyFrames) -> dict[str, DataFrame]:
    """The snapshot's rows; of user subscriptions sub_scope is the effective one (P39)."""
    names = (TOPICS.name, CLUSTER_CHANNELS.name)
    frames = {name: lake.read_or_empty(name, c.SNAPSHOT_ID, [snapshot_id]) for name in names}
    is_user = F.col(c.SUBTYPE) == SubType.USER.value
    subscriptions = topology.subscriptions.withColumn(PATTERN, F.col(c.TOPICSTR))
    scoped = with_scopes(subscriptions.where(is_user), topology, checkpoint)
    users = scoped.withColumn(c.SUB_SCOPE, F.col(REACH)).select(*topology.subscriptions.columns)
    frames[SUBSCRIPTIONS.name] = users.unionByName(topology.subscriptions.where(~is_user))
    return frames


def _topics_above(definitions: DataFrame, string: str, snapshot_id: str) -> frozenset[Name]:
    """The topic that a publication meets, in each cluster (SEMANTICS 9).

    Its definitions may have other strings as well.
    """
    levels = string.split("/")
    ancestors = ["/".join(levels[: n + 1]) for n in range(len(levels))]
    rows = definitions.where(F.col(c.TOPICSTR).isin(ancestors)).collect()
    if not rows:
        raise UsageError(
            f"no cluster topic at or above '{string}' in snapshot {snapshot_id}, so publications "
            "to it stay on the local queue manager. Omit --topic to see all cluster topics"
        )
    # All are above one string: the last in order is the longest.
    longest = dict(sorted((row[c.CLUSTER], row[c.TOPICSTR]) for row in rows))
    return frozenset(_name(x.asDict()) for x in rows if x[c.TOPICSTR] == longest[x[c.CLUSTER]])


def _name(row: Row) -> Name:
    return row[c.CLUSTER], row[c.TOPIC]


def _only_topics(rows: DataFrame, selected: frozenset[Name]) -> DataFrame:
    """The rows of the topics that are asked for; none = of all."""
    if not selected:
        return rows
    wanted = ((F.col(c.CLUSTER) == name) & (F.col(c.TOPIC) == topic) for name, topic in selected)
    return rows.where(reduce(or_, wanted))
