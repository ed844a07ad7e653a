"""Which transmission queue each cluster-sender channel uses, now and after its next start.

A changed definition takes effect when the channel starts. Several cluster-senders can share a
queue, but a sender or server channel needs one to itself.

`view_key` is a DataFrame with one row, the snapshot and the queue manager to examine. `queues` has
that queue manager's DEFCLXQ, its CLCHNAME definitions, and in `current` each channel's queue as its
status shows it.

Source: SEMANTICS 7, P16, P34; IBM's page on transmission queues.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Any, Final

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.mq.algorithm import transmit
from clwl_spark.mq.text.lists import and_more
from clwl_spark.mq.text.plurals import counted
from clwl_spark.mq.vocabulary import SYSTEM_CLUSTER_TRANSMIT, ChannelType
from clwl_spark.routing.planning.facts import sender_attributes, transmission_queues
from clwl_spark.rows import without_empty
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.history_resets import consecutive_pairs
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.snapshots.views import (
    VIEWER,
    TopologyFrames,
    UnknownQueueManagerError,
    channels_in_view,
    describe_viewers,
    has_qmgr,
    in_clusters,
    local_rows,
    read_topology,
)
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.tables import CHANNEL_STATUS, MESSAGE_CHANNELS
from clwl_spark.tables import columns as c

MODEL_QUEUE: Final = f"{SYSTEM_CLUSTER_TRANSMIT}.MODEL.QUEUE"

Match = tuple[str, str]


class SwitchCause(StrEnum):
    """The configuration change that makes a channel switch transmission queue."""

    PRESENT_IS_GONE = "PRESENT_IS_GONE"
    PRESENT_FITS_LESS = "PRESENT_FITS_LESS"
    ANOTHER_FITS_BETTER = "ANOTHER_FITS_BETTER"
    DEFCLXQ_CHANGED = "DEFCLXQ_CHANGED"


IBM_CHANGE_NUMBERS: Final = {
    SwitchCause.PRESENT_IS_GONE: 1,
    SwitchCause.PRESENT_FITS_LESS: 1,
    SwitchCause.ANOTHER_FITS_BETTER: 2,
    SwitchCause.DEFCLXQ_CHANGED: 3,
}
"""The number of each cause in the list on IBM's page."""


@dataclass(frozen=True, slots=True)
class CurrentXmitq:
    """A channel's current transmission queue, as a snapshot shows it.

    Attributes:
        queue: None = the association is unknown.
        is_gone: the snapshot has the queue manager's definitions, and they lack this queue.
        clchname_before: its CLCHNAME in the previous valid snapshot; None = unknown.
        clchname: "" = blank, or the queue is not defined.
        backlog: the channel's messages on it; None = unknown.
    """

    queue: str | None = None
    is_gone: bool = False
    clchname_before: str | None = None
    clchname: str = ""
    backlog: int | None = None


_UNKNOWN_XMITQ: Final = CurrentXmitq()


def _is_default_xmitq(queue: str) -> bool:
    """Return whether DEFCLXQ provides this transmission queue, rather than a definition."""
    return queue.startswith(f"{SYSTEM_CLUSTER_TRANSMIT}.")


def switch_cause(
    current: CurrentXmitq, next_queue: str, matches: Sequence[Match]
) -> SwitchCause | None:
    """Return the change that makes a CLUSSDR switch transmission queue at its next start, or None.

    `matches` has the (queue, CLCHNAME) of all matching definitions, in order of precedence.
    """
    queue = current.queue
    if queue is None or queue == next_queue:
        return None
    if _is_default_xmitq(queue):
        return (
            SwitchCause.DEFCLXQ_CHANGED
            if _is_default_xmitq(next_queue)
            else SwitchCause.ANOTHER_FITS_BETTER
        )
    if current.is_gone:
        return SwitchCause.PRESENT_IS_GONE
    clchnames = dict(matches)
    if queue not in clchnames or next_queue not in clchnames:
        return SwitchCause.PRESENT_FITS_LESS
    # Both queues still match, so either the current queue's CLCHNAME became less specific, or the
    # other one is new or better. A lower precedence value wins.
    before = current.clchname_before or current.clchname
    previous_precedence = transmit.clchname_precedence((queue, before))
    next_precedence = transmit.clchname_precedence((next_queue, clchnames[next_queue]))
    # This is true if the current queue would still win with its previous CLCHNAME.
    would_stay = previous_precedence < next_precedence
    return SwitchCause.PRESENT_FITS_LESS if would_stay else SwitchCause.ANOTHER_FITS_BETTER


def _describe_cause(
    cause: SwitchCause, current: CurrentXmitq, next_queue: str, defclxq: str
) -> str:
    queue = current.queue
    was = f", which was CLCHNAME({current.clchname_before})," if current.clchname_before else ""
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
            f"{next_queue} is a better match: it was added, or its CLCHNAME was altered"
        ),
        SwitchCause.DEFCLXQ_CHANGED: f"no CLCHNAME matches, and DEFCLXQ was changed to {defclxq}",
    }
    number = IBM_CHANGE_NUMBERS[cause]
    return f"{texts[cause]} (case {number} in IBM's list of changes that cause a switch)"


def backlog_text(current: CurrentXmitq) -> str:
    queue = current.queue
    backlog = current.backlog
    if current.is_gone:
        return f"{queue} does not exist, so there are no messages to move."
    if backlog is None:
        return (
            f"The number of messages on {queue} for this channel is unknown: check XQMSGSA in "
            "DISPLAY CHSTATUS."
        )
    if backlog == 0:
        return f"{queue} holds no messages for the channel, so there are none to move."
    return (
        f"{queue} still holds {counted(backlog, 'message')} for the channel. At the "
        "next start, the backlog is moved in order before new messages go to the new queue."
    )


_ChannelKey = tuple[str, str]
"""A cluster-sender channel and the queue manager that it leads to."""


def _observer_frame(lake: TableSource, qmgr: str, snapshot_id: str) -> DataFrame:
    row = [(snapshot_id, qmgr)]
    return frame_from_rows(lake.spark, row, f"{c.SNAPSHOT_ID} string, {VIEWER} string")


def _read_xmitq_config(
    view_key: DataFrame, topology: TopologyFrames
) -> transmit.TransmissionQueues:
    return transmission_queues(
        sender_attributes(view_key, topology).collect()[0].asDict(recursive=True)
    )


def _current_xmitqs(
    lake: TableSource,
    view_key: DataFrame,
    topology: TopologyFrames,
    queues: transmit.TransmissionQueues,
) -> dict[_ChannelKey, CurrentXmitq]:
    snapshot_id, qmgr = view_key.collect()[0]
    in_use = without_empty(queues.current)
    backlogs = _backlogs(lake, snapshot_id, qmgr)
    clchnames = dict(queues.definitions)
    before = _clchnames_before(lake, snapshot_id, qmgr)
    deleted = _deleted_xmitqs(view_key, topology, set(in_use.values()), had_clchnames=bool(before))
    return {
        channel: CurrentXmitq(
            queue=queue,
            is_gone=queue in deleted,
            clchname_before=before.get(queue),
            clchname=clchnames.get(queue, ""),
            backlog=backlogs.get(channel),
        )
        for channel, queue in in_use.items()
    }


def _deleted_xmitqs(
    view_key: DataFrame, topology: TopologyFrames, used: set[str], *, had_clchnames: bool
) -> set[str]:
    """Return the transmission queues that channels still use (`used`), but that were deleted.

    A queue counts as deleted only if the snapshot has the queue manager's definitions and they lack
    it. The default queues of DEFCLXQ need no definition. `had_clchnames` means that the queue
    manager had queues with a CLCHNAME in the previous snapshot.
    """
    local_queues = local_rows(view_key, topology.queues, (c.QUEUE, c.CLUSTER))
    defined = local_queues.where(F.col(c.QUEUE).isin(sorted(used))).select(c.QUEUE)
    undefined = used - {row[c.QUEUE] for row in defined.collect()}
    # Having no queues usually means that the definitions were not ingested. But if it had some
    # before and still has a CLUSRCVR definition, its last queue was deleted.
    receivers = local_rows(view_key, topology.cluster_channels, (c.CHANNEL, c.CLUSTER))
    has_definitions = not local_queues.isEmpty() or (had_clchnames and not receivers.isEmpty())
    return {queue for queue in undefined if has_definitions and not _is_default_xmitq(queue)}


def _backlogs(lake: TableSource, snapshot_id: str, qmgr: str) -> dict[_ChannelKey, int]:
    rows = lake.read_or_empty(CHANNEL_STATUS.name, c.SNAPSHOT_ID, [snapshot_id]).where(
        (F.col(c.QMGR) == qmgr) & (F.col(c.CHLTYPE) == ChannelType.CLUSSDR.value)
    )
    reported = rows.where(F.col(c.BACKLOG).isNotNull())
    sums = reported.groupBy(c.CHANNEL, c.REMOTE_QMGR).agg(F.sum(c.BACKLOG)).collect()
    return {(channel, remote_qmgr): int(backlog) for channel, remote_qmgr, backlog in sums}


def _clchnames_before(lake: TableSource, snapshot_id: str, qmgr: str) -> dict[str, str]:
    """Return each xmitq's CLCHNAME in the previous valid snapshot; empty for the first snapshot."""
    names = [ref.snapshot_id for ref in snapshot_catalog(lake).refs]
    earlier = dict(consecutive_pairs(names)).get(snapshot_id)
    if earlier is None:
        return {}
    topology = read_topology(lake, [earlier])
    return dict(_read_xmitq_config(_observer_frame(lake, qmgr, earlier), topology).definitions)


@dataclass(frozen=True, slots=True)
class MessageChannel:
    """A sender or server channel and its transmission queue."""

    channel: str
    chltype: str
    xmitq: str
    conname: str

    def beside(self, cluster_senders: Iterable[str]) -> str:
        """Return a warning that this sender or server channel shares an XMITQ with CLUSSDRs."""
        names = sorted(set(cluster_senders))
        # Name the first cluster-sender, and count any others.
        others = and_more(len(names) - 1)
        return (
            f"{self.channel} (CHLTYPE({self.chltype})) uses {self.xmitq}, the transmission queue "
            f"of cluster-sender channel {names[0]}{others}. It would take messages meant for other "
            "queue managers, and it cannot open the queue while another channel has it open. It "
            "uses this queue until you alter its XMITQ. Unlike a cluster-sender switch, that does "
            f"not move messages: any that are on {self.xmitq} stay there."
        )

    def to_json(self, cluster_sender: str) -> dict[str, Any]:
        return {
            c.CHANNEL: self.channel,
            c.CHLTYPE: self.chltype,
            c.XMITQ: self.xmitq,
            c.CONNAME: self.conname,
            "text": self.beside([cluster_sender]),
        }


def shared_xmitq_warnings(beside: Iterable[tuple[str, Sequence[MessageChannel]]]) -> list[str]:
    """Return a warning for each sender or server channel that uses a cluster-sender's queue.

    `beside` pairs each cluster-sender's name with the channels that use its queue.
    """
    sharing: dict[MessageChannel, list[str]] = {}
    for cluster_sender, channels in beside:
        for channel in channels:
            sharing.setdefault(channel, []).append(cluster_sender)
    by_name = sorted(sharing, key=lambda channel: channel.channel)
    return [channel.beside(sharing[channel]) for channel in by_name]


@dataclass(frozen=True, slots=True)
class Association:
    """A cluster-sender channel with its current and its next transmission queue.

    Attributes:
        current: None = unknown.
        next: the queue that it uses from its next start on.
        matches: (queue, CLCHNAME) of all matching definitions, in order of precedence.
        defclxq: the queue manager's DEFCLXQ, which applies if nothing matches.
        present: details of the current queue.
        beside: sender and server channels that use either queue.
    """

    channel: str
    remote_qmgr: str
    current: str | None
    next: str
    matches: Sequence[Match]
    defclxq: str
    present: CurrentXmitq = _UNKNOWN_XMITQ
    beside: Sequence[MessageChannel] = ()

    @property
    def pending(self) -> bool:
        """True if the CLUSSDR switches to another transmission queue at its next start."""
        return self.current is not None and self.current != self.next

    @property
    def overlap(self) -> bool:
        """True if several CLCHNAME definitions match the channel."""
        return len(self.matches) > 1

    @property
    def why(self) -> str:
        """A text that says which CLCHNAME or DEFCLXQ selects the channel's next xmitq."""
        if not self.matches:
            text = f"no CLCHNAME matches, and DEFCLXQ is {self.defclxq}"
            # DEFCLXQ(CHANNEL) gives each channel a queue with its name.
            if self.next == f"{SYSTEM_CLUSTER_TRANSMIT}.{self.channel}":
                text += (
                    f"; {self.next} is a permanent dynamic queue, created from {MODEL_QUEUE} when "
                    "the channel first needs it"
                )
            return text
        queue, clchname = self.matches[0]
        text = f"CLCHNAME({clchname}) of {queue} {_describe_match(clchname)}"
        if not self.overlap:
            return text
        best, runner_up = self.matches[:2]
        other_queue, _ = runner_up
        reason = _describe_precedence(best, runner_up)
        return f"{text}, and takes precedence over {other_queue}: {reason}"

    @property
    def cause(self) -> SwitchCause | None:
        """The change that makes the channel switch xmitq at its next start, or None."""
        return switch_cause(self.present, self.next, self.matches)

    @property
    def text(self) -> str | None:
        """A text that explains the channel's pending xmitq switch and its backlog, or None."""
        cause = self.cause
        if cause is None:
            return None
        return (
            f"{self.channel} to {self.remote_qmgr} will switch from {self.current} to {self.next} "
            "when it next starts, because "
            f"{_describe_cause(cause, self.present, self.next, self.defclxq)}. "
            f"{backlog_text(self.present)}"
        )

    def to_json(self) -> dict[str, Any]:
        return {
            c.CHANNEL: self.channel,
            c.REMOTE_QMGR: self.remote_qmgr,
            "current": self.current,
            "next": self.next,
            "pending": self.pending,
            "matches": [{c.XMITQ: queue, c.CLCHNAME: name} for queue, name in self.matches],
            "why": self.why,
            "cause": self.cause,
            "kind_of_change": None if self.cause is None else IBM_CHANGE_NUMBERS[self.cause],
            c.BACKLOG: self.present.backlog,
            "current_is_gone": self.present.is_gone,
            "text": self.text,
            "message_channels": [channel.to_json(self.channel) for channel in self.beside],
        }


def read_associations(lake: TableSource, qmgr: str, snapshot_id: str) -> list[Association]:
    """Return a queue manager's cluster-senders with their transmission queues, sorted by name.

    Raises UnknownQueueManagerError if the snapshot does not have the queue manager.
    """
    topology = read_topology(lake, [snapshot_id])
    if not has_qmgr(qmgr, snapshot_id, topology):
        raise UnknownQueueManagerError(
            f"no queue manager '{qmgr}' in snapshot {snapshot_id}: check the name (it is "
            "case-sensitive), or ingest its definitions"
        )
    view_key = _observer_frame(lake, qmgr, snapshot_id)
    queues = _read_xmitq_config(view_key, topology)
    pairs = _cluster_senders(qmgr, view_key, topology)
    current = _current_xmitqs(lake, view_key, topology, queues)
    defined = lake.read_or_empty(MESSAGE_CHANNELS.name, c.SNAPSHOT_ID, [snapshot_id])
    sending = defined.where((F.col(c.QMGR) == qmgr) & (F.col(c.XMITQ) != ""))
    rows = sorted(sending.select(c.CHANNEL, c.CHLTYPE, c.XMITQ, c.CONNAME).collect())
    others = [
        MessageChannel(name, kind, xmitq, conname or "") for name, kind, xmitq, conname in rows
    ]
    associations = []
    for channel, remote_qmgr in pairs:
        present = current.get((channel, remote_qmgr), _UNKNOWN_XMITQ)
        next_queue = transmit.xmitq_after_next_start(channel, queues)
        matches = transmit.matching_xmitqs(channel, queues.definitions)
        beside = tuple(other for other in others if other.xmitq in (present.queue, next_queue))
        associations.append(
            Association(
                channel,
                remote_qmgr,
                present.queue,
                next_queue,
                matches,
                queues.defclxq,
                present,
                beside,
            )
        )
    return associations


def _cluster_senders(qmgr: str, view_key: DataFrame, topology: TopologyFrames) -> list[_ChannelKey]:
    """List a queue manager's CLUSSDRs: one for each other member's CLUSRCVR that it sees."""
    visible = channels_in_view(describe_viewers(view_key, topology), topology)
    remote = visible.where(in_clusters(c.CLUSTER) & (F.col(c.QMGR) != qmgr))
    return sorted(set(remote.select(c.CHANNEL, c.QMGR).collect()))


def _describe_match(clchname: str) -> str:
    stars = clchname.count("*")
    if stars == 0:
        return "matches the channel name exactly"
    if stars == 1 and clchname.endswith("*"):
        return "matches with one trailing *"
    return "matches with a * before other text" if stars == 1 else f"matches with {stars} wildcards"


def _describe_precedence(first: Match, second: Match) -> str:
    # A precedence is a sort key: the form of the pattern, then its negated number of literal
    # characters.
    form, literal, _ = transmit.clchname_precedence(first)
    other_form, other_literal, _ = transmit.clchname_precedence(second)
    if form != other_form:
        _, other_clchname = second
        return f"{other_clchname} is less specific"
    if literal != other_literal:
        return f"it has {-literal} literal characters, compared with {-other_literal}"
    return "both are equally specific, so clwl picks the lower queue name (MQ may pick either)"
