"""Find the subscriptions that match a publication, but that a scope of QMGR excludes.

Source: SEMANTICS 9, P38, P39.
"""

from dataclasses import asdict, dataclass, replace

from clwl_spark.mq import commands
from clwl_spark.mq.vocabulary import Reach
from clwl_spark.routing.paths.compare import subscriptions
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.flow_hops import publication_arrivals
from clwl_spark.routing.paths.flows import Flow
from clwl_spark.routing.paths.network import Network
from clwl_spark.routing.paths.subscriptions import Arrival, Subscription
from clwl_spark.routing.paths.topics import topic_with_qmgr_scope, topics_above
from clwl_spark.rows import Row
from clwl_spark.tables import SUBSCRIPTIONS, TOPICS
from clwl_spark.tables import columns as c


@dataclass(frozen=True, slots=True)
class ExcludedSubscription:
    subscription: Subscription
    row: Row
    why: str
    fix: str

    @property
    def name(self) -> str:
        """The subscription and its queue manager, as text."""
        return f"subscription {self.subscription.sub_name} on {self.subscription.qmgr}"

    @property
    def text(self) -> str:
        """A clause that says why it gets no copy."""
        return f"{self.name} gets no copy, because {self.why}"

    def to_json(self) -> Row:
        return {**asdict(self.subscription), "why": self.why, "fix": self.fix}


def excluded_subscriptions(paths: Paths, flow: Flow) -> list[ExcludedSubscription]:
    """Return the subscriptions in a publication's clusters that PUBSCOPE or SUBSCOPE excludes."""
    network = paths.network
    scopes = ((TOPICS, c.PUB_SCOPE), (TOPICS, c.SUB_SCOPE), (SUBSCRIPTIONS, c.SUB_SCOPE))
    if not flow.is_publication or not any(
        network.snapshot.lookup(table, column, [Reach.QMGR.value]) for table, column in scopes
    ):
        return []
    served = subscriptions(flow)
    origins = dict.fromkeys(
        arrival
        for hop in flow.hops
        for arrival in publication_arrivals(hop, network.snapshot_id)
        if arrival.is_local
    )
    subscribing_qmgrs = network.snapshot.names(SUBSCRIPTIONS.name, c.QMGR)
    excluded: dict[Subscription, ExcludedSubscription] = {}
    for origin in origins:
        for subscription in _remote_matches(paths, origin, subscribing_qmgrs):
            if subscription in served:
                continue
            if exclusion := _find_exclusion(network, origin, subscription):
                excluded.setdefault(subscription, exclusion)
    return list(excluded.values())


def _remote_matches(paths: Paths, origin: Arrival, qmgrs: set[str]) -> list[Subscription]:
    network = paths.network
    clusters = {topic[c.CLUSTER] for topic in topics_above(network, origin)} - {""}
    members = network.cluster_members(clusters)
    # No scope keeps a local publication from a subscription, so pretend to publish on each member.
    arrivals = [replace(origin, qmgr=qmgr) for qmgr in sorted((members & qmgrs) - {origin.qmgr})]
    paths.match_subscriptions(arrivals)
    return [subscription for arrival in arrivals for subscription in paths.subscribers[arrival]]


def _find_exclusion(
    network: Network, origin: Arrival, subscription: Subscription
) -> ExcludedSubscription | None:
    qmgr = subscription.qmgr
    definition = network.row(SUBSCRIPTIONS, qmgr, c.SUB_NAME, subscription.sub_name)
    if definition[c.SUB_SCOPE] == Reach.QMGR:
        why = f"{commands.parameter('SUB', subscription.sub_name)} on {qmgr} has SUBSCOPE(QMGR)"
        fix = "create the subscription again with SUBSCOPE(ALL)"
        return ExcludedSubscription(subscription, definition, why, fix)

    if topic := topic_with_qmgr_scope(topics_above(network, origin), c.PUB_SCOPE):
        return _excluded_by_topic(subscription, topic, "PUBSCOPE")
    if definition[c.SUB_SCOPE]:
        return None  # Its own SUBSCOPE overrides that of the topics.
    subscribed = replace(origin, qmgr=qmgr, topic=subscription.topicstr)
    if topic := topic_with_qmgr_scope(topics_above(network, subscribed), c.SUB_SCOPE):
        return _excluded_by_topic(subscription, topic, "SUBSCOPE")
    return None


def _excluded_by_topic(
    subscription: Subscription, topic: Row, keyword: str
) -> ExcludedSubscription:
    name = topic[c.TOPIC]
    host = topic[c.QMGR]
    why = f"{commands.parameter('TOPIC', name)} on {host} has {keyword}(QMGR)"
    fix = f"run {commands.alter('TOPIC', name, **{keyword: 'ALL'})} on {host}"
    if keyword == "SUBSCOPE":
        fix += ", then create the subscription again"
    return ExcludedSubscription(subscription, topic, why, fix)
