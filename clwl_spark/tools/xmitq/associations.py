"""Which transmission queue each cluster-sender channel uses, now and after its next start.

A changed definition takes effect when the channel starts. Several cluster-senders can share a
queue, but a sender or server channel needs one to itself.

Source: SEMANTICS 7, P16, P34; IBM's page on transmission queues.
"""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Final, NamedTuple

from clwl_spark.mq.algorithm.transmit import (
    clchname_precedence,
    matching_xmitqs,
    xmitq_after_next_start,
)
from clwl_spark.mq.text.lists import and_more
from clwl_spark.mq.text.plurals import counted
from clwl_spark.mq.vocabulary import SYSTEM_CLUSTER_TRANSMIT, ChannelType
from clwl_spark.rows import Row
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.history_resets import consecutive_pairs
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.snapshots.table_source import TableSource, column_tuples
from clwl_spark.snapshots.transmission_queues import read_transmission_queues
from clwl_spark.snapshots.views import check_qmgr
from clwl_spark.tables import CHANNEL_STATUS, CLUSTER_CHANNELS, MESSAGE_CHANNELS, QUEUES
from clwl_spark.tables import columns as c

_DEFCLXQ_PREFIX: Final = f"{SYSTEM_CLUSTER_TRANSMIT}."
"""The queues that DEFCLXQ selects begin with this. They need no definition."""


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


class MessageChannel(NamedTuple):
    """A sender or server channel and its transmission queue."""

    channel: str
    chltype: str
    xmitq: str
    conname: str

    def warning(self, cluster_senders: Iterable[str]) -> str:
        """Explain the harm of sharing the transmission queue with these CLUSSDRs."""
        first, *others = sorted(set(cluster_senders))
        return (
            f"{self.channel} (CHLTYPE({self.chltype})) uses {self.xmitq}, the transmission queue "
            f"of cluster-sender channel {first}{and_more(len(others))}. It would take messages "
            "meant for other queue managers, and it cannot open the queue while another channel "
            "has it open. It uses this queue until you alter its XMITQ. Unlike a cluster-sender "
            f"switch, that does not move messages: any that are on {self.xmitq} stay there."
        )


@dataclass(frozen=True, slots=True)
class Association:
    """A cluster-sender channel with its current and its next transmission queue.

    Attributes:
        current: None = unknown.
        next: the queue that it uses from its next start on.
        matches: (queue, CLCHNAME) of all matching definitions, in order of precedence.
        defclxq: the queue manager's DEFCLXQ, which applies if nothing matches.
        backlog: the channel's messages on the current queue; None = unknown.
        current_is_gone: the snapshot has the queue manager's definitions, and they lack the queue.
        clchname_before: the current queue's, in the previous valid snapshot; None = unknown.
        message_channels: the sender and server channels that use either queue.
    """

    channel: str
    remote_qmgr: str
    current: str | None
    next: str
    matches: Sequence[tuple[str, str]]
    defclxq: str
    backlog: int | None = None
    current_is_gone: bool = False
    clchname_before: str | None = None
    message_channels: Sequence[MessageChannel] = ()

    @property
    def pending(self) -> bool:
        """True if the channel switches to another transmission queue at its next start."""
        return self.current not in (None, self.next)

    @property
    def why(self) -> str:
        """A text that says which CLCHNAME or DEFCLXQ selects the next transmission queue."""
        if not self.matches:
            text = f"no CLCHNAME matches, and DEFCLXQ is {self.defclxq}"
            if self.next == _DEFCLXQ_PREFIX + self.channel:
                text += (
                    f"; {self.next} is a permanent dynamic queue, created from "
                    f"{_DEFCLXQ_PREFIX}MODEL.QUEUE when the channel first needs it"
                )
            return text

        form, negated_length, queue = clchname_precedence(self.matches[0])
        clchname = self.matches[0][1]
        forms = (
            "the channel name exactly",
            "with one trailing *",
            "with a * before other text",
            f"with {clchname.count('*')} wildcards",
        )
        text = f"CLCHNAME({clchname}) of {queue} matches {forms[form]}"
        if len(self.matches) == 1:
            return text

        rival_form, rival_length, rival = clchname_precedence(self.matches[1])
        if form != rival_form:
            reason = f"{self.matches[1][1]} is less specific"
        elif negated_length != rival_length:
            reason = f"it has {-negated_length} literal characters, compared with {-rival_length}"
        else:
            reason = (
                "both are equally specific, so clwl picks the lower queue name (MQ may pick either)"
            )
        return f"{text}, and takes precedence over {rival}: {reason}"

    @property
    def cause(self) -> SwitchCause | None:
        """The change that makes the channel switch at its next start, or None."""
        if self.current is None or self.current == self.next:
            return None
        if self.current.startswith(_DEFCLXQ_PREFIX):
            by_defclxq = self.next.startswith(_DEFCLXQ_PREFIX)
            return SwitchCause.DEFCLXQ_CHANGED if by_defclxq else SwitchCause.ANOTHER_FITS_BETTER
        if self.current_is_gone:
            return SwitchCause.PRESENT_IS_GONE
        clchname = dict(self.matches).get(self.current)
        if clchname is None:
            return SwitchCause.PRESENT_FITS_LESS
        # Both queues match. If the current one would still win with its previous CLCHNAME, then
        # that is what changed.
        before = clchname_precedence((self.current, self.clchname_before or clchname))
        would_stay = before < clchname_precedence(self.matches[0])
        return SwitchCause.PRESENT_FITS_LESS if would_stay else SwitchCause.ANOTHER_FITS_BETTER

    @property
    def text(self) -> str | None:
        """A text that explains the pending switch and its backlog, or None."""
        cause = self.cause
        if cause is None:
            return None
        was = f", which was CLCHNAME({self.clchname_before})," if self.clchname_before else ""
        because = {
            SwitchCause.PRESENT_IS_GONE: (
                f"{self.current} is no longer defined; a transmission queue can be deleted while "
                "its channel is stopped"
            ),
            SwitchCause.PRESENT_FITS_LESS: (
                f"the CLCHNAME of {self.current}{was} no longer matches the channel, or matches it "
                "less closely"
            ),
            SwitchCause.ANOTHER_FITS_BETTER: (
                f"{self.next} is a better match: it was added, or its CLCHNAME was altered"
            ),
            SwitchCause.DEFCLXQ_CHANGED: (
                f"no CLCHNAME matches, and DEFCLXQ was changed to {self.defclxq}"
            ),
        }
        return (
            f"{self.channel} to {self.remote_qmgr} will switch from {self.current} to {self.next} "
            f"when it next starts, because {because[cause]} (case {IBM_CHANGE_NUMBERS[cause]} in "
            f"IBM's list of changes that cause a switch). {self._describe_backlog()}"
        )

    def _describe_backlog(self) -> str:
        if self.current_is_gone:
            return f"{self.current} does not exist, so there are no messages to move."
        if self.backlog is None:
            return (
                f"The number of messages on {self.current} for this channel is unknown: check "
                "XQMSGSA in DISPLAY CHSTATUS."
            )
        if self.backlog == 0:
            return f"{self.current} holds no messages for the channel, so there are none to move."
        return (
            f"{self.current} still holds {counted(self.backlog, 'message')} for the channel. At "
            "the next start, the backlog is moved in order before new messages go to the new queue."
        )

    def to_json(self) -> Row:
        return {
            c.CHANNEL: self.channel,
            c.REMOTE_QMGR: self.remote_qmgr,
            "current": self.current,
            "next": self.next,
            "pending": self.pending,
            "matches": [{c.XMITQ: queue, c.CLCHNAME: name} for queue, name in self.matches],
            "why": self.why,
            "cause": self.cause,
            "kind_of_change": self.cause and IBM_CHANGE_NUMBERS[self.cause],
            c.BACKLOG: self.backlog,
            "current_is_gone": self.current_is_gone,
            "text": self.text,
            "message_channels": [
                other._asdict() | {"text": other.warning([self.channel])}
                for other in self.message_channels
            ],
        }


def shared_xmitq_warnings(associations: Iterable[Association]) -> list[str]:
    """Return a warning for each sender or server channel that uses a cluster-sender's queue."""
    cluster_senders = defaultdict(list)
    for association in associations:
        for other in association.message_channels:
            cluster_senders[other].append(association.channel)
    return [other.warning(names) for other, names in sorted(cluster_senders.items())]


def read_associations(lake: TableSource, qmgr: str, snapshot_id: str) -> list[Association]:
    """Return a queue manager's cluster-senders with their transmission queues, sorted by name.

    Raises UnknownQueueManagerError if the snapshot does not have the queue manager.
    """
    snapshot = Snapshot.of(lake, snapshot_id)
    check_qmgr(qmgr, snapshot.qmgrs(), snapshot_id)
    settings = read_transmission_queues(snapshot, [qmgr])[qmgr]
    clchnames_before = _clchnames_before(lake, qmgr, snapshot_id)
    message_channels = _message_channels(lake, qmgr, snapshot_id)
    backlogs = {
        (status[c.CHANNEL], status[c.REMOTE_QMGR]): status[c.BACKLOG]
        for status in snapshot.lookup(CHANNEL_STATUS, c.QMGR, [qmgr])
        if status[c.CHLTYPE] == ChannelType.CLUSSDR and status[c.XMITQ]
    }

    # Having no queues usually means that the definitions were not ingested. But if it had some
    # before and still has a CLUSRCVR definition, its last queue was deleted.
    queues = snapshot.grouped(QUEUES, qmgr, c.QUEUE)
    is_defined = queues or (clchnames_before and snapshot.lookup(CLUSTER_CHANNELS, c.QMGR, [qmgr]))
    deleted = {
        xmitq
        for xmitq in settings.current.values()
        if is_defined and xmitq not in queues and not xmitq.startswith(_DEFCLXQ_PREFIX)
    }

    # MQ defines a CLUSSDR for each CLUSRCVR of another member.
    receivers = snapshot.seen_by(qmgr, CLUSTER_CHANNELS)
    senders = {(row[c.CHANNEL], row[c.QMGR]) for row in receivers if row[c.QMGR] != qmgr}
    associations = []
    for channel, remote_qmgr in sorted(senders):
        current = settings.current.get((channel, remote_qmgr))
        next_xmitq = xmitq_after_next_start(channel, settings)
        association = Association(
            channel=channel,
            remote_qmgr=remote_qmgr,
            current=current,
            next=next_xmitq,
            matches=matching_xmitqs(channel, settings.definitions),
            defclxq=settings.defclxq,
            backlog=backlogs.get((channel, remote_qmgr)),
            current_is_gone=current in deleted,
            clchname_before=clchnames_before.get(current or ""),
            message_channels=[
                other for other in message_channels if other.xmitq in (current, next_xmitq)
            ],
        )
        associations.append(association)
    return associations


def _clchnames_before(lake: TableSource, qmgr: str, snapshot_id: str) -> dict[str, str]:
    """Return each xmitq's CLCHNAME in the previous valid snapshot; empty for the first snapshot."""
    valid = [ref.snapshot_id for ref in snapshot_catalog(lake).refs]
    earlier = dict(consecutive_pairs(valid)).get(snapshot_id)
    if earlier is None:
        return {}
    return dict(read_transmission_queues(Snapshot.of(lake, earlier), [qmgr])[qmgr].definitions)


def _message_channels(lake: TableSource, qmgr: str, snapshot_id: str) -> list[MessageChannel]:
    rows = lake.in_memory(MESSAGE_CHANNELS.name, c.SNAPSHOT_ID, [snapshot_id])
    return sorted(
        MessageChannel(channel, chltype, xmitq, conname or "")
        for owner, channel, chltype, xmitq, conname in column_tuples(
            rows, c.QMGR, *MessageChannel._fields
        )
        if owner == qmgr and xmitq
    )
