"""Find where the puts to a name can go in any state of the cluster, from the definitions only."""

from collections import defaultdict
from collections.abc import Collection, Iterable

from clwl_spark.mq.vocabulary import QueueType
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.tables import QUEUES
from clwl_spark.tables import columns as c
from clwl_spark.tools.assertions.model import matches


class QueueNames:
    """The queues of some snapshots, with the names that aliases and remote queues lead to.

    A plan has only the routes that are open now. A suspended host or an idle standby is not among
    them, although the queue is its own.
    """

    def __init__(self, snapshots: Iterable[Snapshot]) -> None:
        self._hosts: dict[str, set[str]] = defaultdict(set)
        self._next: dict[str, set[str]] = defaultdict(set)
        self._balanced: set[str] = set()
        onward = (c.TARGET, c.RNAME, c.RQMNAME, c.XMITQ, c.STREAMQ)
        for snapshot in snapshots:
            rows = snapshot.distinct(QUEUES.name, (c.QUEUE, c.QMGR, c.QTYPE, c.CLUSTER, *onward))
            for queue, qmgr, qtype, cluster, *names in rows:
                self._hosts[queue].add(qmgr)
                self._next[queue].update(filter(None, names))
                if cluster and qtype == QueueType.QLOCAL:
                    self._balanced.add(queue)

    @property
    def defined(self) -> Collection[str]:
        return self._hosts.keys()

    def matching(self, pattern: str) -> list[str]:
        return sorted(queue for queue in self._hosts if matches(pattern, queue))

    def reached_from(self, name: str) -> set[str]:
        """Return a name, and all the queues and queue managers that it can resolve to."""
        reached = {name}
        waiting = [name]
        while waiting:
            new = self._next.get(waiting.pop(), set()) - reached
            reached |= new
            waiting += new
        return reached

    def hosts_behind(self, name: str) -> set[str]:
        """Return the queue managers that have a name, or one that it can resolve to."""
        names = self.reached_from(name)
        return names.union(*(self._hosts.get(each, ()) for each in names))

    def rivals(self, queue: str, host: str | None) -> set[str]:
        """Return the queue managers whose absence can change a host's share of a queue."""
        own = self._hosts.get(queue, set())
        # The hosts behind two gateways do not change what each gateway gets.
        return own if host in own else self.hosts_behind(queue) | {host or ""}

    def balanced_behind(self, name: str) -> str | None:
        """Return the cluster queue whose weights decide where the puts to a name go."""
        return min(self.reached_from(name) & self._balanced, default=None)
