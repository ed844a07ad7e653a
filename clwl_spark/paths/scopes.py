"""Find the subscriptions that match a publication, but that a scope of QMGR excludes.

Source: SEMANTICS 9, P38, P39.
"""

from collections.abc import Iterator
from dataclasses import asdict, dataclass, replace

from clwl_spark.mq import commands
from clwl_spark.mq.vocabulary import Reach
from clwl_spark.paths.engine import Paths
from clwl_spark.paths.flows import Flow, publication_arrivals, topics_above
from clwl_spark.paths.network import Network
from clwl_spark.paths.queues import Arrival, Subscription
from clwl_spark.rows import Row
from clwl_spark.tables import CLUSTER_CHANNELS, SUBSCRIPTIONS, TOPICS
from clwl_spark.tables import columns as c


@dataclass(frozen=True, slots=True)
class ExcludedSubscription:
    """A subscription that gets no copy. `row` is the topic or subscription that sets the scope."""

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
        """Return an item of the JSON key `excluded_subscriptions`."""
        return {**asdict(self.subscription), "why": self.why, "fix": self.fix}


def excluded_subscriptions(paths: Paths, flow: Flow) -> list[ExcludedSubscription]:
    """Return the subscriptions in a publication's clusters that PUBSCOPE or SUBSCOPE excludes."""
    network, snapshot = paths.network, paths.network.snapshot
    scopes = ((TOPICS, c.PUB_SCOPE), (TOPICS, c.SUB_SCOPE), (SUBSCRIPTIONS, c.SUB_SCOPE))
    if not (flow.is_publication and any(snapshot.lookup(*x, [Reach.QMGR.value]) for x in scopes)):
        return []
    served = {x.subscription for step in flow.steps for x in step.transfers}
    arrivals = (x for hop in flow.hops for x in publication_arrivals(hop, network.snapshot_id))
    subscribing = snapshot.names(SUBSCRIPTIONS.name, c.QMGR)
    found: dict[Subscription, ExcludedSubscription] = {}
    for origin in dict.fromkeys(x for x in arrivals if x.is_local):
        clusters = {x[c.CLUSTER] for x in topics_above(network, origin)} - {""}
        members = {x[c.QMGR] for x in snapshot.lookup(CLUSTER_CHANNELS, c.CLUSTER, clusters)}
        # No scope keeps a local publication from a subscription, so these match all of them.
        local = [replace(origin, qmgr=x) for x in sorted(members & subscribing - {origin.qmgr})]
        paths.match_subscriptions(local)
        for x in (y for at in local for y in paths.subscribers[at] if y not in served):
            if exclusion := next(_exclusions(network, origin, x), None):
                found.setdefault(x, exclusion)
    return [*found.values()]


def _exclusions(
    network: Network, origin: Arrival, sub: Subscription
) -> Iterator[ExcludedSubscription]:
    """Yield each scope that keeps a publication from a subscription on another queue manager."""
    own = network.row(SUBSCRIPTIONS, sub.qmgr, c.SUB_NAME, sub.sub_name)
    if own[c.SUB_SCOPE] == Reach.QMGR:
        why = f"{commands.parameter('SUB', sub.sub_name)} on {sub.qmgr} has SUBSCOPE(QMGR)"
        yield ExcludedSubscription(
            sub, own, why, "create the subscription again with SUBSCOPE(ALL)"
        )
    inherited = [("PUBSCOPE", c.PUB_SCOPE, origin)]
    if not own[c.SUB_SCOPE]:
        inherited.append(
            ("SUBSCOPE", c.SUB_SCOPE, replace(origin, qmgr=sub.qmgr, topic=sub.topicstr))
        )
    for keyword, column, place in inherited:
        topic = next((x for x in topics_above(network, place) if x[column] and x[c.TOPICSTR]), None)
        if topic and topic[column] == Reach.QMGR:
            name, host = topic[c.TOPIC], topic[c.QMGR]
            why = f"{commands.parameter('TOPIC', name)} on {host} has {keyword}(QMGR)"
            fix = f"run {commands.alter('TOPIC', name, **{keyword: 'ALL'})} on {host}"
            fix += ", then create the subscription again" * (column == c.SUB_SCOPE)
            yield ExcludedSubscription(sub, topic, why, fix)
