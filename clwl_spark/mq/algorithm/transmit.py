"""Select the transmission queue of a cluster-sender channel.

Source: SEMANTICS 7 and P16 (IBM's page on transmission queues).
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from fnmatch import translate
from functools import lru_cache
from re import Pattern
from re import compile as compile_pattern

from clwl_spark.mq.vocabulary import SCTQ, SYSTEM_CLUSTER_TRANSMIT, DefaultTransmissionQueue


@dataclass(frozen=True, slots=True)
class TransmissionQueues:
    """One queue manager's settings for cluster transmission queues.

    Attributes:
        definitions: (queue, clchname) of its queues with USAGE(XMITQ) and a CLCHNAME.
        current: (channel, remote queue manager) -> the transmission queue in use now.
    """

    defclxq: str = DefaultTransmissionQueue.SCTQ
    definitions: Sequence[tuple[str, str]] = ()
    current: Mapping[tuple[str, str], str] = field(default_factory=dict)


def matching_xmitqs(channel: str, definitions: Sequence[tuple[str, str]]) -> list[tuple[str, str]]:
    """Return the (transmission queue, CLCHNAME) pairs that match a channel, best first."""
    matching = [
        (queue, clchname)
        for queue, clchname in definitions
        if _clchname_pattern(clchname).fullmatch(channel)
    ]
    return sorted(matching, key=clchname_precedence)


def xmitq_after_next_start(channel: str, queues: TransmissionQueues) -> str:
    """Return the transmission queue that a channel will use when it next starts."""
    matching = matching_xmitqs(channel, queues.definitions)
    if matching:
        queue, _ = matching[0]
        return queue
    if queues.defclxq == DefaultTransmissionQueue.CHANNEL:
        return f"{SYSTEM_CLUSTER_TRANSMIT}.{channel}"
    return SCTQ


def current_xmitq(channel: str, remote_qmgr: str, queues: TransmissionQueues) -> str:
    """Return the transmission queue that messages for a channel are put on now."""
    return queues.current.get((channel, remote_qmgr)) or xmitq_after_next_start(channel, queues)


def clchname_precedence(definition: tuple[str, str]) -> tuple[int, int, str]:
    """Return a key that sorts (transmission queue, CLCHNAME) pairs with MQ's preferred one first.

    Exact names come first, then patterns with one trailing `*`, then those with one `*` elsewhere,
    then those with several. Ties go to the longer literal text, and then to the lower queue name.
    """
    queue, clchname = definition
    stars = clchname.count("*")
    if stars == 0:
        rank = 0
    elif stars == 1:
        rank = 1 if clchname.endswith("*") else 2
    else:
        rank = 3
    literal_length = len(clchname) - stars
    return rank, -literal_length, queue


@lru_cache(maxsize=10_000)
def _clchname_pattern(clchname: str) -> Pattern[str]:
    """Compile a CLCHNAME, in which `*` is the only wildcard."""
    literal = clchname.replace("[", "[[]").replace("?", "[?]")
    return compile_pattern(translate(literal))
