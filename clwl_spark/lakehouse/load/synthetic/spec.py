"""The sizes, shares, clock and seed of a generated topology and its traffic."""

from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Final

from clwl_spark.errors import SettingsError
from clwl_spark.mq import vocabulary
from clwl_spark.tables.timestamps import EPOCH, FIRST, LAST

_SHARES: Final = (
    "overlap",
    "non_default",
    "changed",
    "bad_status",
    "put_disabled",
    "suspended",
    "hot_sender",
    "on_open",
    "on_group",
    "publications",
    "aliases",
    "named_qmgr",
    "unknown",
)
_COUNTS: Final = (
    "messages",
    "qmgrs",
    "clusters",
    "queues",
    "instances",
    "channels",
    "snapshots",
    "messages_per_open",
)
_ALLOWED_VALUES: Final[dict[str, tuple[str, ...]]] = {
    "bind": tuple(vocabulary.Bind),
    "defbind": tuple(vocabulary.DefBind),
    "clwluseq": (vocabulary.UseQueue.LOCAL, vocabulary.UseQueue.ANY),
}
_MICROSECOND: Final = timedelta(microseconds=1)


@dataclass(frozen=True, slots=True)
class GenerateSpec:
    """A topology and its traffic; every share is a fraction 0..1, every default is MQ-like.

    Attributes:
        messages: Messages to put.
        qmgrs: Queue managers; number i is at home in cluster i modulo `clusters`.
        clusters: Clusters.
        overlap: Share of queue managers that are in the next cluster too.
        queues: Cluster queues; number q is shared in cluster q modulo `clusters`.
        instances: Queue managers that host each queue (and each TOPICHOST topic).
        channels: CLUSRCVRs of a queue manager in each of its clusters.
        clwluseq: CLWLUSEQ of the queue managers; under ANY every sender in a queue's cluster
            has instances times channels routes, under LOCAL hosts keep their messages.
        non_default: Share of the CLWL attributes that are not MQ's default, of each attribute.
        changed: Share of the channels whose weight differs in a snapshot after the first, and of
            the channel instances whose status is drawn again.
        bad_status: Share of the channels that are neither INACTIVE nor RUNNING.
        put_disabled: Share of the queue instances with PUT(DISABLED).
        suspended: Share of the (queue manager, cluster) pairs that are suspended.
        snapshots: Snapshots of the topology.
        snapshot_interval: Time between two snapshots.
        senders: Queue managers that put, the first ones; None = all.
        hot_sender: Share of the messages that the first sender puts; 0 = its equal part.
        bind: Bind option of the opens that `on_open` and `on_group` leave.
        on_open: Share of the opens with ON_OPEN.
        on_group: Share of the opens with ON_GROUP, each of which puts one group.
        defbind: DEFBIND of the queues.
        messages_per_open: Puts of one open; eight opens of a sender take turns.
        topics: Topic objects, by turns CLROUTE TOPICHOST and DIRECT.
        publications: Share of the opens that publish.
        aliases: Share of the queues that have a QALIAS on every member, which half the opens use.
        named_qmgr: Share of the opens that name the object queue manager.
        unknown: Share of the opens of a queue that nobody has.
        seed: The same seed and spec give the same rows.
        start: Moment of the first snapshot and the first message; with a time zone.
        rate: Messages a second, all senders together; None = spread over the snapshots.
    """

    messages: int = 100_000
    qmgrs: int = 50
    clusters: int = 2
    overlap: float = 0.2
    queues: int = 20
    instances: int = 8
    channels: int = 1
    clwluseq: str = vocabulary.UseQueue.ANY
    non_default: float = 0.0
    changed: float = 0.1
    bad_status: float = 0.0
    put_disabled: float = 0.0
    suspended: float = 0.0
    snapshots: int = 1
    snapshot_interval: timedelta = timedelta(hours=1)
    senders: int | None = None
    hot_sender: float = 0.0
    bind: str = vocabulary.Bind.AS_Q_DEF
    on_open: float = 0.0
    on_group: float = 0.0
    defbind: str = vocabulary.DefBind.NOTFIXED
    messages_per_open: int = 10
    topics: int = 0
    publications: float = 0.0
    aliases: float = 0.0
    named_qmgr: float = 0.0
    unknown: float = 0.0
    seed: int = 1
    start: datetime = datetime(2026, 1, 1, tzinfo=UTC)
    rate: float | None = None

    def __post_init__(self) -> None:
        """Raise `SettingsError` if a value is out of range, or two contradict each other."""
        for name in _COUNTS:
            value = getattr(self, name)
            _reject(f"{name} must be 1 or more, not {value}", when=value < 1)
        for name in (*_COUNTS, "seed"):
            value = getattr(self, name)
            message = f"{name} must fit in a signed 64-bit integer, and {value} does not"
            _reject(message, when=not -(2**63) <= value < 2**63)
        for name in _SHARES:
            value = getattr(self, name)
            _reject(f"{name} must be a fraction from 0 to 1, not {value}", when=not 0 <= value <= 1)
        for name, allowed in _ALLOWED_VALUES.items():
            value = getattr(self, name)
            choice = ", ".join(allowed)
            _reject(f"{name} must be one of {choice}, not {value!r}", when=value not in allowed)
        _check_sizes(self)
        _check_traffic(self)

    @property
    def sender_count(self) -> int:
        return self.qmgrs if self.senders is None else self.senders

    @property
    def start_micros(self) -> int:
        """The time of the first synthetic snapshot and message, in microseconds since 1970."""
        return (self.start - EPOCH) // _MICROSECOND

    @property
    def interval_micros(self) -> int:
        """The time between two synthetic topology snapshots, in microseconds."""
        return self.snapshot_interval // _MICROSECOND

    @property
    def put_interval_micros(self) -> float:
        """The time between two synthetic messages, in microseconds."""
        if self.rate is not None:
            return 1_000_000 / self.rate
        return self.snapshots * self.interval_micros / self.messages


def _reject(message: str, *, when: bool) -> None:
    if when:
        raise SettingsError(f"invalid options for generate: {message}")


def _check_sizes(spec: GenerateSpec) -> None:
    """Raise if a synthetic topology's sizes contradict each other or make names too long for MQ."""
    smallest = spec.qmgrs // spec.clusters
    _reject(
        f"instances is {spec.instances}, but the smallest cluster has {smallest} queue managers: "
        f"reduce instances or clusters, or increase qmgrs to {spec.instances * spec.clusters}",
        when=spec.instances > smallest,
    )
    _reject(
        f"queues is {spec.queues}, but each cluster needs one: specify at least {spec.clusters}",
        when=spec.queues < spec.clusters,
    )
    _reject(
        f"topics is {spec.topics}, but each cluster needs one: specify at least "
        f"{spec.clusters}, or 0 for no topics",
        when=spec.topics != 0 and spec.topics < spec.clusters,
    )
    longest_name = f"CLUS{spec.clusters}.QM{spec.qmgrs}.{spec.channels}"
    _reject(
        f"the generated channel name {longest_name} exceeds {vocabulary.CHANNEL_NAME_LENGTH} "
        "characters: reduce clusters, qmgrs or channels",
        when=len(longest_name) > vocabulary.CHANNEL_NAME_LENGTH,
    )
    _reject(
        f"snapshot_interval must be greater than 0, not {spec.snapshot_interval}",
        when=spec.snapshot_interval < _MICROSECOND,
    )


def _check_traffic(spec: GenerateSpec) -> None:
    """Raise if the options for synthetic messages are out of range or do not fit the topology."""
    _reject(
        f"senders must be from 1 to {spec.qmgrs} (the value of qmgrs), not {spec.senders}",
        when=not 1 <= spec.sender_count <= spec.qmgrs,
    )
    _reject(
        f"on_open and on_group add up to {spec.on_open + spec.on_group}: their sum must be at most "
        "1",
        when=spec.on_open + spec.on_group > 1,
    )
    _reject(
        f"publications is {spec.publications}, but there are no topics: set topics as well, or set "
        "publications to 0",
        when=spec.publications > 0 and spec.topics == 0,
    )
    _reject(
        f"rate must be more than 0 messages per second, not {spec.rate}",
        when=spec.rate is not None and not spec.rate > 0,  # nan as well
    )
    _reject(
        f"start {spec.start.isoformat()} has no time zone: add one, as in 2026-01-01T00:00:00Z",
        when=spec.start.tzinfo is None,
    )
    duration = max(spec.messages * spec.put_interval_micros, spec.snapshots * spec.interval_micros)
    _reject(
        f"with start {spec.start.isoformat()}, the generated timestamps fall outside the years 1 "
        "to 9999: change start, increase rate, or reduce snapshots",
        when=spec.start_micros < FIRST or duration > LAST - spec.start_micros,
    )
