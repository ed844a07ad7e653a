"""Estimate the cost of REFRESH CLUSTER, in messages between repositories.

Take a partial repository X in a cluster of N queue managers, F of them full repositories. Each
record or subscription is one message (Hughson's deck, "WMQ Cluster Architecture" 1 to 11, "First
MQOPEN of a Queue", "Considerations for Full Repositories"):

    T = min(2, F)                       the full repositories that X uses
    own = 1 + O                         X's CLUSRCVR and its O cluster queues
    publications = own * T
    between      = own * (F - 1)        the first of the two forwards each record to the others
    notices      = T * (S + O * s)      S partial repositories cache X, and s each of its queues
    welcome      = T * F                both send X the full repositories
    subscriptions = T * (q + d)         X reopens q queues, hosted on d partial repositories
    answers      = T * (i + d)          the i instances of those queues, and then their hosts

With a cluster topic, every queue manager needs all others and all P topics, counted once per host.
Then S = N - F - 1 and d = 0, and the welcome includes the other partial repositories and the other
hosts' topics. X's topics count in `own`, and each is sent to all S. So one REFRESH grows with the
users of X in a cluster of queues, and with N in a publish/subscribe cluster. Refreshing every
partial repository costs N times as much.
"""

from dataclasses import asdict, dataclass
from typing import Any

from clwl_spark.errors import UsageError
from clwl_spark.tools.repository.model import FULL_REPOSITORIES_USED


@dataclass(frozen=True, slots=True)
class RefreshCase:
    """The size of a cluster, and the usage of the partial repository that is refreshed.

    Attributes:
        qmgrs: N, the cluster's queue managers.
        full: F, the full repositories among them.
        own_queues: O, the cluster queues that it hosts.
        users: S, the partial repositories that cache it, in a cluster without topics.
        users_of_each: s, the partial repositories that cache each of its queues.
        opened: q, the cluster queues that its applications reopen.
        instances: i, the total instances of those queues on other queue managers.
        hosts: d, the partial repositories that host those instances.
        topics: P, the cluster's topics, counted once per host.
        own_topics: the topics that it hosts.
    """

    qmgrs: int
    full: int = 2
    own_queues: int = 0
    users: int = 0
    users_of_each: int = 0
    opened: int = 0
    instances: int = 0
    hosts: int = 0
    topics: int = 0
    own_topics: int = 0


@dataclass(frozen=True, slots=True)
class RefreshCost:
    """The number of messages that one REFRESH CLUSTER causes, by purpose."""

    publications: int
    between_full: int
    notices: int
    welcome: int
    subscriptions: int
    answers: int

    @property
    def at_once(self) -> int:
        """The number of repository messages that REFRESH CLUSTER itself causes."""
        return self.publications + self.between_full + self.notices + self.welcome

    @property
    def total(self) -> int:
        """The repository messages of REFRESH CLUSTER, and of reopening queues afterwards."""
        return self.at_once + self.subscriptions + self.answers

    def to_json(self) -> dict[str, Any]:
        return asdict(self) | {"at_once": self.at_once, "total": self.total}


def estimate_refresh_cost(case: RefreshCase) -> RefreshCost:
    """Count the messages that REFRESH CLUSTER on a partial repository causes.

    Raises UsageError unless the cluster has both a full and a partial repository.
    """
    if not 1 <= case.full < case.qmgrs:
        raise UsageError(
            f"cannot estimate REFRESH CLUSTER for {case.qmgrs} queue managers with {case.full} "
            "full repositories: the cluster needs at least one full and one partial repository. "
            "Change --refresh-cost or --full"
        )
    # The file's introduction derives these formulas.
    repositories = min(FULL_REPOSITORIES_USED, case.full)
    own = 1 + case.own_queues + case.own_topics
    users = case.users
    host_lookups = case.hosts
    introduced = case.full
    if case.topics > 0:
        users = case.qmgrs - case.full - 1  # All the other partial repositories.
        host_lookups = 0
        introduced += users + case.topics - case.own_topics
    return RefreshCost(
        publications=own * repositories,
        between_full=own * (case.full - 1),
        notices=repositories
        * (users * (1 + case.own_topics) + case.own_queues * case.users_of_each),
        welcome=repositories * introduced,
        subscriptions=repositories * (case.opened + host_lookups),
        answers=repositories * (case.instances + host_lookups),
    )


def refresh_cost_table(sizes: list[int], full: int = 2, queues: int = 10) -> list[dict[str, Any]]:
    """Count, per cluster size, the messages of REFRESH CLUSTER on one and all partial repositories.

    Each partial repository hosts `queues` queues, and opens as many others with one instance each.
    In column `server` all others use the refreshed one, in `client` none does, and `pubsub` is
    `client` in a cluster with a topic.
    """
    if queues < 0:
        raise UsageError(f"--queues must be 0 or more, not {queues}")
    return [_cost_row(size, full, queues) for size in sizes]


def _cost_row(size: int, full: int, queues: int) -> dict[str, Any]:
    """Count REFRESH CLUSTER's messages at one cluster size, for a client, a server and pub/sub.

    `full` is the number of full repositories, and `queues` the number that each partial one hosts.
    """
    partials = size - full
    others = max(partials - 1, 0)
    opened = queues if others else 0
    # It opens as many remote queues as it hosts. Each has one instance, on as many different
    # partial repositories as possible.
    uses = {"opened": opened, "instances": opened, "hosts": min(opened, others)}
    client = RefreshCase(size, full, own_queues=queues, **uses)
    server = RefreshCase(size, full, queues, users=others, users_of_each=others, **uses)
    pubsub = RefreshCase(size, full, queues, topics=1, **uses)
    row: dict[str, Any] = {"qmgrs": size}
    for name, case in (("client", client), ("server", server), ("pubsub", pubsub)):
        total = estimate_refresh_cost(case).total
        row |= {name: total, f"{name}_on_all": total * partials}
    return row
