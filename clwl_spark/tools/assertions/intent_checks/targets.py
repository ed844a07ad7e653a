"""Match the names and wildcards of an assertion with a snapshot's queues, hosts and channels."""

from collections import defaultdict
from collections.abc import Collection
from itertools import product
from operator import attrgetter
from typing import Final, NamedTuple, Self

from clwl_spark.checks.standbys import Standbys
from clwl_spark.errors import InputError, did_you_mean, first_names
from clwl_spark.mq.vocabulary import QueueType
from clwl_spark.rows import group_by
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.tables import CLUSTER_CHANNELS, QUEUES
from clwl_spark.tables import columns as c
from clwl_spark.tools.assertions.model import (
    LoadFact,
    ShareFact,
    SnapshotNames,
    StandbyFact,
    matches,
)
from clwl_spark.tools.shared.loads.scenarios import ChannelFrom, Gauge, Intake, Loaded, QueueOn


class NotEvaluatedError(InputError):
    """An assertion matches nothing or lacks its input, so passing it would mean nothing."""


class Target(NamedTuple):
    """A queue, and where some of its messages go.

    Attributes:
        is_final: `host` has a local queue of that name, so only the messages that end there count.
            Otherwise it is a gateway or the queue an alias, and every hop counts.
    """

    queue: str
    host: str | None
    channel: str | None = None
    is_final: bool = False

    @property
    def text(self) -> str:
        to = f" to {self.host}" if self.host else ""
        over = f" over {self.channel}" if self.channel else ""
        return f"{self.queue}{to}{over}"


QUEUE_COLUMNS: Final = (c.QUEUE, c.QMGR, c.QTYPE, c.CLUSTER)
CHANNEL_COLUMNS: Final = (c.CHANNEL, c.QMGR, c.CLUSTER)


class Instances(NamedTuple):
    """The queues and CLUSRCVRs of some snapshots, in `QUEUE_COLUMNS` and `CHANNEL_COLUMNS`."""

    queues: frozenset[tuple[str, ...]]
    channels: frozenset[tuple[str, ...]]

    @classmethod
    def of(cls, snapshots: Collection[Snapshot]) -> Self:
        queues = (each.distinct(QUEUES.name, QUEUE_COLUMNS) for each in snapshots)
        channels = (each.distinct(CLUSTER_CHANNELS.name, CHANNEL_COLUMNS) for each in snapshots)
        return cls(frozenset().union(*queues), frozenset().union(*channels))


class Targets:
    """Expands assertions on one snapshot. Each method raises NotEvaluatedError for no match.

    For shares, `instances` should include those from before a change. A wildcard would otherwise
    stop matching a host whose queue is deleted, and so pass although that host gets nothing.
    """

    def __init__(self, instances: Instances, names: SnapshotNames) -> None:
        self.names = names
        self._receivers = {
            (channel, qmgr)
            for channel, qmgr, cluster in instances.channels
            if cluster and qmgr in names.qmgrs
        }
        self.hosts: dict[str, set[str]] = defaultdict(set)
        self._local: set[tuple[str, str]] = set()
        self._clustered: set[str] = set()
        for queue, qmgr, qtype, cluster in instances.queues:
            self.hosts[queue].add(qmgr)
            if qtype == QueueType.QLOCAL:
                self._local.add((queue, qmgr))
            if cluster:
                self._clustered.add(queue)

    def of_share(self, fact: ShareFact) -> list[Target]:
        """Return each matching queue with each matching host and channel."""
        put = fact.request
        if put.is_topic:
            raise NotEvaluatedError("the share of a topic takes no wildcards. Use full names")
        if put.sender:
            _matching("queue manager", put.sender, self.names.qmgrs)
        queues = _matching("queue", put.object_name, self.hosts.keys())
        hosts: list[str | None] = [None]
        if fact.to:
            hosts = [*_matching("queue manager", fact.to, self.names.qmgrs | self.names.beyond)]
        if fact.over:
            return self._over_channels(fact, queues)

        targets = [self._target(queue, host) for queue, host in product(queues, hosts)]
        if "*" not in f"{put.object_name}{fact.to}":
            return targets
        # A wildcard stands for the instances that exist, and not for every pair of names.
        instances = [
            target
            for target in targets
            if target.host in self.hosts[target.queue] and target.queue in self._clustered
        ]
        if not instances:
            raise NotEvaluatedError(f"no cluster queue {put.object_name} is defined on {fact.to}")
        return instances

    def _over_channels(self, fact: ShareFact, queues: Collection[str]) -> list[Target]:
        known = [(channel, qmgr) for channel, qmgr in self._receivers if matches(fact.to, qmgr)]
        _matching("cluster channel", fact.over or "", {channel for channel, _ in known})
        has_wildcard = "*" in f"{fact.request.object_name}{fact.over}"
        targets = {
            Target(queue, qmgr if fact.to else None, channel)
            for queue in queues
            for channel, qmgr in known
            if matches(fact.over, channel) and (not has_wildcard or qmgr in self.hosts[queue])
        }
        if not targets:
            name = fact.request.object_name
            raise NotEvaluatedError(f"no channel {fact.over} leads to a host of {name}")
        return sorted(targets)

    def of_standby(self, fact: StandbyFact, standbys: Standbys) -> list[Target]:
        """Return the matching instances whose queue also has a host that is not a standby."""
        hosts = _matching("queue manager", fact.host, self.names.qmgrs)
        instances = [
            self._target(queue, host)
            for queue in _matching("queue", fact.queue, self.hosts.keys())
            for host in hosts
            if host in self.hosts[queue]
        ]
        if not instances:
            raise NotEvaluatedError(f"no queue {fact.queue} is defined on {fact.host}")
        backing = [
            target
            for target in instances
            if not all(standbys.has(target.queue, host) for host in self.hosts[target.queue])
        ]
        if not backing:
            raise NotEvaluatedError(f"{fact.queue} has no other host that is not a standby")
        return backing

    def check_load(self, fact: LoadFact) -> None:
        """Require that a limit covers some channel, queue manager or local queue."""
        for qmgr in filter(None, (fact.host, fact.sender)):
            _matching("queue manager", qmgr, self.names.qmgrs | self.names.beyond)
        if fact.channel:
            self._check_channel(fact)
        elif not fact.queue:
            _matching("queue manager", fact.host or "", self.names.qmgrs)
        elif not any(fact.covers_queue(*instance) for instance in self._local):
            _matching("queue", fact.queue, self.hosts.keys())
            hosts = sorted({host for queue, host in self._local if matches(fact.queue, queue)})
            fix = f"Its hosts are {first_names(hosts)}" if hosts else "Name the queue it leads to"
            raise NotEvaluatedError(f"{fact.host} has no local queue {fact.queue}. {fix}")

    def _check_channel(self, fact: LoadFact) -> None:
        ends = {(sender.channel, sender.on or "", sender.to or "") for sender in self.names.senders}
        for members in group_by(self.names.channels, attrgetter("cluster")).values():
            ends |= {
                (receiver.channel, sender.qmgr, receiver.qmgr)
                for receiver, sender in product(members, members)
                if sender.qmgr != receiver.qmgr
            }
        _matching("channel", fact.channel or "", {channel for channel, _, _ in ends})
        if not any(fact.covers_channel(*end) for end in ends):
            raise NotEvaluatedError(
                f"channel {fact.channel} does not connect these queue managers. `on` names its "
                "sending end, and `to` its receiving end"
            )

    def _target(self, queue: str, host: str | None) -> Target:
        return Target(queue, host, is_final=(queue, host) in self._local)


def limited_gauge(fact: LoadFact, key: Loaded) -> Gauge | None:
    """Return the gauge in which a limit counts a queue or channel; None if it does not."""
    match key:
        case QueueOn(queue, host) if fact.covers_queue(queue, host):
            return Gauge(host, fact.queue or "")
        case Intake(host) if not fact.queue and fact.covers_queue("", host):
            return Gauge(host)
        case ChannelFrom(channel, sender, dest) if fact.covers_channel(channel, sender, dest):
            return Gauge(dest, channel=channel, sender=fact.sender or "")
    return None


def _matching(kind: str, pattern: str, names: Collection[str]) -> list[str]:
    found = sorted(name for name in names if matches(pattern, name))
    if not found:
        problem = f"no {kind} matches {pattern}" if "*" in pattern else f"unknown {kind} {pattern}"
        raise NotEvaluatedError(f"{problem}: {did_you_mean(pattern, names)}")
    return found
