"""What can fail in a cluster, and which channels senders then see in which state.

- A channel that is stopped: the CLUSSDR of that name is STOPPED on every queue manager, or on one.
- A sender or server channel that is stopped: its transmission queue is no longer served by it.
- A queue manager that is down: every channel to it is RETRYING, and nothing is put on it.
- A cluster that is down: every channel of it is STOPPED.

A failure never betters a channel: one that is STOPPED stays so.
"""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from enum import StrEnum
from functools import cached_property
from typing import Final

from clwl_spark.errors import InputError
from clwl_spark.paths.changes.message_channels import SENDING, channel_ends
from clwl_spark.paths.model import Hit
from clwl_spark.paths.network import Network, per_network
from clwl_spark.tables import columns as c

_STOPPED: Final = "STOPPED"
_RETRYING: Final = "RETRYING"


class OutageKind(StrEnum):
    """What kind of thing fails."""

    CHANNEL = "channel"
    QMGR = "queue manager"
    CLUSTER = "cluster"


class UnknownOutageError(InputError):
    """A failure of something that the snapshot does not have."""


@dataclass(frozen=True, slots=True, order=True)
class Outage:
    """One failure.

    Attributes:
        part: what kind of thing it is.
        name: its name.
        to: of a channel, the queue manager that it leads to; '' = any.
        on: of a channel, the queue manager whose CLUSSDR it is; '' = every one.
    """

    part: OutageKind
    name: str
    to: str = ""
    on: str = ""

    def __str__(self) -> str:
        """As an administrator says it."""
        to, on = f" to {self.to}" if self.to else "", f" on {self.on}" if self.on else ""
        verb = "stopped" if self.part is OutageKind.CHANNEL else "down"
        return f"{self.part} {self.name}{to}{on} {verb}"


Case = tuple[Outage, ...]
"""Failures at the same time."""


@dataclass(frozen=True)
class Channels:
    """The channels and queue managers of a snapshot.

    Attributes:
        rows: (queue manager, channel, cluster) of the CLUSRCVRs, by any view.
        defined: queue managers whose own definitions are known; one of them may have none.
        senders: the outage of each sender and server channel.
    """

    rows: frozenset[tuple[str, str, str]]
    defined: frozenset[str] = frozenset()
    senders: frozenset[Outage] = frozenset()

    def outages(self, parts: Iterable[OutageKind] = tuple(OutageKind)) -> list[Outage]:
        """Every single failure of these kinds, in order."""
        outages = set[Outage]()
        others = {*self.senders, *(Outage(OutageKind.QMGR, x) for x in self.defined)}
        for part in parts:
            outages |= {x for x in others if x.part is part}
            for qmgr, channel, cluster in self.rows:
                if part is OutageKind.CHANNEL:
                    outages.add(Outage(part, channel, to=qmgr))
                elif part is OutageKind.QMGR:
                    outages.add(Outage(part, qmgr))
                elif cluster:
                    outages.add(Outage(part, cluster))
        return sorted(outages)

    def hits(self, case: Sequence[Outage]) -> list[Hit]:
        """The channels that a case hits, each once for a sender, in the worst of its states.

        Raises:
            UnknownOutageError: the snapshot has no such thing.
        """
        worst: dict[tuple[str, str, str], Hit] = {}
        for outage in case:
            for hit in self._hits_of(outage):
                key = (hit.on, hit.dest_qmgr, hit.channel)
                if key not in worst or worst[key].tier < hit.tier:
                    worst[key] = hit
        return sorted(worst.values(), key=lambda hit: (hit.on, hit.dest_qmgr, hit.channel))

    def stopped_senders(self, case: Sequence[Outage]) -> frozenset[tuple[str, str]]:
        """Return (queue manager, channel) of the sender and server channels that a case stops."""
        return frozenset(
            (x.on, x.name)
            for outage in case
            for x in self.senders
            if (x.part, x.name) == (outage.part, outage.name)
            and outage.to in ("", x.to)
            and outage.on in ("", x.on, x.to)
        )

    @cached_property
    def _receivers(self) -> dict[tuple[OutageKind, str], list[tuple[str, str]]]:
        """The CLUSRCVRs that depend on each channel name, queue manager and cluster."""
        found = defaultdict(list)
        for qmgr, channel, cluster in self.rows:
            found[OutageKind.CHANNEL, channel].append((qmgr, channel))
            found[OutageKind.QMGR, qmgr].append((qmgr, channel))
            found[OutageKind.CLUSTER, cluster].append((qmgr, channel))
        return found

    def _hits_of(self, outage: Outage) -> list[Hit]:
        hits = [
            Hit(outage.on, qmgr, channel, _RETRYING if outage.part is OutageKind.QMGR else _STOPPED)
            for qmgr, channel in self._receivers.get((outage.part, outage.name), ())
            if outage.to in ("", qmgr) and outage.on != qmgr
        ]
        is_known = outage.part is OutageKind.QMGR and outage.name in self.defined
        if not (hits or is_known or self.stopped_senders([outage])):
            raise UnknownOutageError(
                f"cannot simulate the outage {outage}: the snapshot has no such "
                f"{self._near(outage)}"
            )
        return hits

    def _near(self, outage: Outage) -> str:
        """What there is of an outage's kind: of its name in other letters, or some."""
        names = sorted({x.name for x in self.outages([outage.part])})
        near = [x for x in names if x.upper() == outage.name.upper()] or names[:8]
        more = ", ..." if len(names) > len(near) else ""
        return (
            f"{outage.part} (names are case-sensitive). Available: "
            f"{', '.join(near) or 'none'}{more}"
        )


def down_qmgrs(case: Sequence[Outage]) -> frozenset[str]:
    """The queue managers that are down, on which nothing is put."""
    return frozenset(x.name for x in case if x.part is OutageKind.QMGR)


@per_network
def components_of(network: Network) -> Channels:
    """Return everything that can fail in a network."""
    receivers = network.snapshot.distinct("cluster_channels", (c.QMGR, c.CHANNEL, c.CLUSTER))
    senders = (
        Outage(OutageKind.CHANNEL, name, network.other_end(qmgr, xmitq, "") or "", qmgr)
        for (qmgr, name), (kind, xmitq) in channel_ends(network.snapshot).items()
        if kind in SENDING and xmitq
    )
    rows = frozenset((qmgr, name, cluster or "") for qmgr, name, cluster in receivers)
    return Channels(rows, network.defined, frozenset(senders))
