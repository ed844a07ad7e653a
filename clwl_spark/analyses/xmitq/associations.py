"""Which transmission queue each cluster-sender channel uses, now and after a restart."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from typing import Any, Final

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.mq.algorithm import transmit as t
from clwl_spark.mq.algorithm.transmit import TransmissionQueues, precedence
from clwl_spark.mq.vocabulary import SYSTEM_CLUSTER_TRANSMIT, ChannelType
from clwl_spark.planning.facts import senders, transmission_queues
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.snapshots.views import (
    VIEWER,
    TopologyFrames,
    UnknownQueueManagerError,
    channels_in_view,
    in_clusters,
    is_defined,
    own_rows,
    read_topology,
    viewers,
)
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.tables import CHANNEL_STATUS, MESSAGE_CHANNELS
from clwl_spark.tables import columns as c

# MERGED causes:
# Which change makes a switch pending, what the present queue holds, and queues that MQ makes.
#
# Pure Python, no Spark.
# Source: SEMANTICS 7, P16, P34; IBM's page on transmission queues (three kinds of change; default
# queues by DEFCLXQ).


MODEL_QUEUE: Final = f"{SYSTEM_CLUSTER_TRANSMIT}.MODEL.QUEUE"

Match = tuple[str, str]


class SwitchCause(StrEnum):
    """What made a switch pending."""

    PRESENT_IS_GONE = "PRESENT_IS_GONE"
    PRESENT_FITS_LESS = "PRESENT_FITS_LESS"
    ANOTHER_FITS_BETTER = "ANOTHER_FITS_BETTER"
    DEFCLXQ_CHANGED = "DEFCLXQ_CHANGED"


KINDS: Final = {
    SwitchCause.PRESENT_IS_GONE: 1,
    SwitchCause.PRESENT_FITS_LESS: 1,
    SwitchCause.ANOTHER_FITS_BETTER: 2,
    SwitchCause.DEFCLXQ_CHANGED: 3,
}
"""The kinds of change, as IBM's page counts them."""


@dataclass(frozen=True, slots=True)
class CurrentXmitq:
    """What a snapshot says of the queue that a channel has now.

    Attributes:
        queue: its name; None = the association is not known.
        is_gone: the queue manager's queues are defined in the snapshot, and it is none of them.
        clchname_before: its CLCHNAME in the valid snapshot before; None = not known.
        clchname: its CLCHNAME; "" = blank, or it is not defined.
        backlog: messages of the channel on it; None = not known.
    """

    queue: str | None = None
    is_gone: bool = False
    clchname_before: str | None = None
    clchname: str = ""
    backlog: int | None = None


UNKNOWN: Final = CurrentXmitq()
"""Of a channel whose association nothing tells."""


def is_default(queue: str) -> bool:
    """Whether a transmission queue is one that DEFCLXQ names, not one that is defined by hand."""
    return queue.startswith(f"{SYSTEM_CLUSTER_TRANSMIT}.")


def is_dynamic(queue: str, channel: str) -> bool:
    """Whether it is the queue that the queue manager makes for the channel under CHANNEL."""
    return queue == f"{SYSTEM_CLUSTER_TRANSMIT}.{channel}"


def cause_of(present: CurrentXmitq, following: str, matches: Sequence[Match]) -> SwitchCause | None:
    """Which change makes the channel's next start switch queues; None = it does not.

    Args:
        present: the queue that it has now.
        following: the queue that it uses from its next start on.
        matches: (queue, CLCHNAME) of all definitions that fit, in order of precedence.
    """
    queue = present.queue
    if queue is None or queue == following:
        return None
    if is_default(queue):
        return (
            SwitchCause.DEFCLXQ_CHANGED
            if is_default(following)
            else SwitchCause.ANOTHER_FITS_BETTER
        )
    if present.is_gone:
        return SwitchCause.PRESENT_IS_GONE
    fitting = dict(matches)
    if queue not in fitting or following not in fitting:
        return SwitchCause.PRESENT_FITS_LESS
    before = present.clchname_before or present.clchname
    would_stay = precedence((queue, before)) < precedence((following, fitting[following]))
    # As it was, it would still be the channel's.
    return SwitchCause.PRESENT_FITS_LESS if would_stay else SwitchCause.ANOTHER_FITS_BETTER


def cause_text(cause: SwitchCause, present: CurrentXmitq, following: str, defclxq: str) -> str:
    """The change, in words."""
    queue = present.queue
    was = f", which was CLCHNAME({present.clchname_before})," if present.clchname_before else ""
    texts = {
        SwitchCause.PRESENT_IS_GONE: (
            f"{queue} is no longer defined; a transmission queue can be deleted while its channel "
            "is stopped"
        ),
        SwitchCause.PRESENT_FITS_LESS: (
            f"the CLCHNAME of {queue}{was} no longer matches the channel, or matches it less "
            "closely"
        ),
        SwitchCause.ANOTHER_FITS_BETTER: (
            f"{following} is a better match: it was added, or its CLCHNAME was altered"
        ),
        SwitchCause.DEFCLXQ_CHANGED: f"no CLCHNAME matches, and DEFCLXQ was changed to {defclxq}",
    }
    return f"{texts[cause]} (case {KINDS[cause]} in IBM's list of changes that cause a switch)"


def backlog_text(present: CurrentXmitq) -> str:
    """What the queue that a channel leaves still holds for it."""
    queue, backlog = present.queue, present.backlog
    if present.is_gone:
        return f"{queue} does not exist, so there are no messages to move."
    if backlog is None:
        return (
            f"The number of messages on {queue} for this channel is unknown: check XQMSGSA in "
            "DISPLAY CHSTATUS."
        )
    if backlog == 0:
        return f"{queue} holds no messages for the channel, so there are none to move."
    return (
        f"{queue} still holds {backlog:,} message{'s' * (backlog != 1)} for the channel. At the "
        "next start, the backlog is moved in order before new messages go to the new queue."
    )


def dynamic_text(queue: str) -> str:
    """Where a queue of the channel's own comes from."""
    return (
        f"{queue} is a permanent dynamic queue, created from {MODEL_QUEUE} when the channel first "
        "needs it"
    )


# MERGED present:
# What is known of the transmission queues that a queue manager's channels have now.
#
# Source: SEMANTICS 7, P16; IBM's page on transmission queues.


Pair = tuple[str, str]
"""A cluster-sender channel and the queue manager that it leads to."""


def one_viewer(lake: TableSource, qmgr: str, snapshot_id: str) -> DataFrame:
    """The queue manager as one that looks: (snapshot_id, viewer), one row."""
    row = [(snapshot_id, qmgr)]
    return frame_from_rows(lake.spark, row, f"{c.SNAPSHOT_ID} string, {VIEWER} string")


def queues_of(view_key: DataFrame, topology: TopologyFrames) -> TransmissionQueues:
    """What `one_viewer` has to choose transmission queues from."""
    return transmission_queues(senders(view_key, topology).collect()[0].asDict(recursive=True))


def present_queues(
    lake: TableSource, view_key: DataFrame, topology: TopologyFrames, queues: TransmissionQueues
) -> dict[Pair, CurrentXmitq]:
    """What is known of the queues that channels have now, by (channel, remote queue manager).

    Args:
        lake: with topology; the valid snapshot before tells what CLCHNAMEs were.
        view_key: (snapshot_id, viewer), one row.
        topology: the snapshot.
        queues: the queue manager's transmission queues.
    """
    snapshot_id, qmgr = view_key.collect()[0]
    used = sorted({x for x in queues.current.values() if x})
    own = own_rows(view_key, topology.queues, (c.QUEUE, c.CLUSTER))
    existing = {row[0] for row in own.where(F.col(c.QUEUE).isin(used)).select(c.QUEUE).collect()}
    backlogs = _backlogs(lake, snapshot_id, qmgr)
    names, before = dict(queues.definitions), _clchnames_before(lake, snapshot_id, qmgr)
    # One whose last queue was deleted has none; its channels still tell that it is defined.
    is_told = not own.isEmpty() or (bool(before) and _is_defined(view_key, topology))
    return {
        pair: CurrentXmitq(
            queue,
            is_told and not is_default(queue) and queue not in existing,
            before.get(queue),
            names.get(queue, ""),
            backlogs.get(pair),
        )
        for pair, queue in queues.current.items()
        if queue
    }


def _is_defined(view_key: DataFrame, topology: TopologyFrames) -> bool:
    """Whether the snapshot has a cluster-receiver that the queue manager defines."""
    return not own_rows(view_key, topology.cluster_channels, (c.CHANNEL, c.CLUSTER)).isEmpty()


def _backlogs(lake: TableSource, snapshot_id: str, qmgr: str) -> dict[Pair, int]:
    """Messages that wait for each CLUSSDR of the queue manager, where its status tells."""
    rows = lake.read_or_empty(CHANNEL_STATUS.name, c.SNAPSHOT_ID, [snapshot_id]).where(
        (F.col(c.QMGR) == qmgr) & (F.col(c.CHLTYPE) == ChannelType.CLUSSDR.value)
    )
    reported = rows.where(F.col(c.BACKLOG).isNotNull())
    sums = reported.groupBy(c.CHANNEL, c.REMOTE_QMGR).agg(F.sum(c.BACKLOG)).collect()
    return {(row[0], row[1]): int(row[2]) for row in sums}


def _clchnames_before(lake: TableSource, snapshot_id: str, qmgr: str) -> dict[str, str]:
    """CLCHNAME of the queue manager's queues in the valid snapshot before; none = there is none."""
    names = [pin.snapshot_id for pin in snapshot_catalog(lake).pins]
    at = names.index(snapshot_id) if snapshot_id in names else 0
    if at == 0:
        return {}
    earlier = names[at - 1]
    topology = read_topology(lake, [earlier])
    return dict(queues_of(one_viewer(lake, qmgr, earlier), topology).definitions)


# MERGED beside:
# Sender and server channels that name a transmission queue of cluster-senders.
#
# Source: IBM's page on transmission queues (several cluster-senders can open one queue, and one
# sender or server channel only; after ALTER CHANNEL of its XMITQ no message is moved).


@dataclass(frozen=True, slots=True)
class MessageChannel:
    """A sender or server channel and the transmission queue that it takes messages from."""

    channel: str
    chltype: str
    xmitq: str
    conname: str

    def beside(self, cluster_senders: Iterable[str]) -> str:
        """What it means that cluster-senders have its queue, in sentences."""
        names = sorted(set(cluster_senders))
        others = f" and {len(names) - 1} others" if names[1:] else ""
        return (
            f"{self.channel} (CHLTYPE({self.chltype})) uses {self.xmitq}, the transmission queue "
            f"of cluster-sender channel {names[0]}{others}. It would take messages meant for other "
            "queue managers, and it cannot open the queue while another channel has it open. It "
            "uses this queue until you alter its XMITQ. Unlike a cluster-sender switch, that does "
            f"not move messages: any that are on {self.xmitq} stay there."
        )

    def to_json(self, cluster_sender: str) -> dict[str, Any]:
        """An element of `message_channels` of a cluster-sender in `clwl xmitq --json`."""
        return {
            c.CHANNEL: self.channel,
            c.CHLTYPE: self.chltype,
            c.XMITQ: self.xmitq,
            c.CONNAME: self.conname,
            "text": self.beside([cluster_sender]),
        }


def message_channels(lake: TableSource, qmgr: str, snapshot_id: str) -> list[MessageChannel]:
    """The channels of a queue manager that name a transmission queue, by name."""
    rows = lake.read_or_empty(MESSAGE_CHANNELS.name, c.SNAPSHOT_ID, [snapshot_id]).where(
        (F.col(c.QMGR) == qmgr) & (F.col(c.XMITQ) != "")
    )
    channels = rows.select(c.CHANNEL, c.CHLTYPE, c.XMITQ, c.CONNAME).collect()
    return [MessageChannel(x[0], x[1], x[2], x[3] or "") for x in sorted(channels)]


def naming(
    channels: Sequence[MessageChannel], queues: Collection[str | None]
) -> tuple[MessageChannel, ...]:
    """Those of the channels that name one of the queues."""
    return tuple(x for x in channels if x.xmitq in queues)


def beside_sentences(beside: Iterable[tuple[str, Sequence[MessageChannel]]]) -> list[str]:
    """Sentences on each channel that is beside cluster-senders, in order of names.

    Args:
        beside: of cluster-senders, name and the channels that name its queue.
    """
    senders: dict[MessageChannel, list[str]] = {}
    for cluster_sender, channels in beside:
        for x in channels:
            senders.setdefault(x, []).append(cluster_sender)
    by_name = sorted(senders.items(), key=lambda x: x[0].channel)
    return [channel.beside(names) for channel, names in by_name]


# MERGED associations:
# Which transmission queue each cluster-sender channel uses now, and from its next start on.
#
# Source: SEMANTICS 7, P16, P34 (IBM's page on transmission queues: a changed definition counts when
# the channel starts).


@dataclass(frozen=True, slots=True)
class Association:
    """A cluster-sender channel and its transmission queues.

    Attributes:
        channel: name of the channel.
        remote_qmgr: queue manager that it leads to.
        current: the queue that it is associated with; None = not known.
        next: the queue that it uses from its next start on.
        matches: (queue, CLCHNAME) of all definitions that fit, in order of precedence.
        defclxq: DEFCLXQ of the queue manager, which decides where nothing fits.
        present: what else is known of the current queue.
        beside: sender and server channels that name one of its two queues.
    """

    channel: str
    remote_qmgr: str
    current: str | None
    next: str
    matches: Sequence[Match]
    defclxq: str
    present: CurrentXmitq = UNKNOWN
    beside: Sequence[MessageChannel] = ()

    @property
    def pending(self) -> bool:
        """Whether the next start switches the channel to another queue."""
        return self.current is not None and self.current != self.next

    @property
    def overlap(self) -> bool:
        """Whether several definitions fit the channel."""
        return len(self.matches) > 1

    @property
    def why(self) -> str:
        """Why `next` is the queue that it is, in words."""
        if not self.matches:
            words = f"no CLCHNAME matches, and DEFCLXQ is {self.defclxq}"
            dynamic = is_dynamic(self.next, self.channel)
            return f"{words}; {dynamic_text(self.next)}" if dynamic else words
        queue, clchname = self.matches[0]
        words = f"CLCHNAME({clchname}) of {queue} {_form(clchname)}"
        if not self.overlap:
            return words
        return (
            f"{words}, and takes precedence over {self.matches[1][0]}: {_before(*self.matches[:2])}"
        )

    @property
    def cause(self) -> SwitchCause | None:
        """Which change makes a switch pending; None = none is."""
        return cause_of(self.present, self.next, self.matches) if self.pending else None

    @property
    def text(self) -> str | None:
        """What the next start does and why, in sentences; None = it switches nothing."""
        cause = self.cause
        if cause is None:
            return None
        return (
            f"{self.channel} to {self.remote_qmgr} will switch from {self.current} to {self.next} "
            "when it next starts, because "
            f"{cause_text(cause, self.present, self.next, self.defclxq)}. "
            f"{backlog_text(self.present)}"
        )

    def to_json(self) -> dict[str, Any]:
        """An element of the document of `clwl xmitq --json`."""
        return {
            c.CHANNEL: self.channel,
            c.REMOTE_QMGR: self.remote_qmgr,
            "current": self.current,
            "next": self.next,
            "pending": self.pending,
            "matches": [{c.XMITQ: queue, c.CLCHNAME: name} for queue, name in self.matches],
            "why": self.why,
            "cause": self.cause,
            "kind_of_change": None if self.cause is None else KINDS[self.cause],
            c.BACKLOG: self.present.backlog,
            "current_is_gone": self.present.is_gone,
            "text": self.text,
            "message_channels": [x.to_json(self.channel) for x in self.beside],
        }


def associations(lake: TableSource, qmgr: str, snapshot_id: str) -> list[Association]:
    """The channels of a queue manager's clusters, by name and remote queue manager.

    Args:
        lake: with topology.
        qmgr: the queue manager.
        snapshot_id: `chosen_snapshot`.

    Raises:
        UnknownQueueManagerError: the snapshot has nothing of the queue manager.
    """
    topology = read_topology(lake, [snapshot_id])
    if not is_defined(qmgr, snapshot_id, topology):
        raise UnknownQueueManagerError(
            f"no queue manager '{qmgr}' in snapshot {snapshot_id}: check the name (it is "
            "case-sensitive), or ingest its definitions"
        )
    view_key = one_viewer(lake, qmgr, snapshot_id)
    queues = queues_of(view_key, topology)
    seen = channels_in_view(viewers(view_key, topology), topology)
    remote = seen.where(in_clusters(c.CLUSTER) & (F.col(c.QMGR) != qmgr))
    pairs = sorted({(row[0], row[1]) for row in remote.select(c.CHANNEL, c.QMGR).collect()})
    presents = present_queues(lake, view_key, topology, queues)
    others = message_channels(lake, qmgr, snapshot_id)
    by_channel = [_association(channel, to, queues, presents) for channel, to in pairs]
    return [replace(x, beside=naming(others, (x.current, x.next))) for x in by_channel]


def _association(
    channel: str,
    remote_qmgr: str,
    queues: t.TransmissionQueues,
    presents: Mapping[Pair, CurrentXmitq],
) -> Association:
    return Association(
        channel,
        remote_qmgr,
        queues.current.get((channel, remote_qmgr)) or None,
        t.after_next_start(channel, queues),
        t.matches(channel, queues.definitions),
        queues.defclxq,
        presents.get((channel, remote_qmgr), UNKNOWN),
    )


def _form(clchname: str) -> str:
    """How specific a CLCHNAME is."""
    stars = clchname.count("*")
    if stars == 0:
        return "matches the channel name exactly"
    if stars == 1 and clchname.endswith("*"):
        return "matches with one trailing *"
    return "matches with a * before other text" if stars == 1 else f"matches with {stars} wildcards"


def _before(first: Match, second: Match) -> str:
    """What puts the first definition before the second."""
    (form, literal, _), (other_form, other_literal, _) = map(t.precedence, (first, second))
    if form != other_form:
        return f"{second[1]} is less specific"
    if literal != other_literal:
        return f"it has {-literal} literal characters, compared with {-other_literal}"
    return "both are equally specific, so clwl picks the lower queue name (MQ may pick either)"
