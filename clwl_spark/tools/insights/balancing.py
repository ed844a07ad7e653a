"""Compare how MQ 7 and MQ 9 balance the same routes.

Source: SEMANTICS 5, R3.
"""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from fractions import Fraction
from itertools import combinations
from typing import Final

from clwl_spark.tools.shared.mix import RequestStream, mixed_shares

BALANCING_SENDERS: Final = 20
"""The number of queue managers whose balancing is compared. The busiest are chosen."""
_SIMULATED_CHOICES: Final = 2_000_000
"""The choices to count per queue manager if its shares do not repeat."""
_EXACT_TOLERANCE: Final = 1e-6
_COUNTED_TOLERANCE: Final = 1e-3
"""The fraction of a request's messages by which counted shares can differ by chance."""


def balanced_differently(
    streams: Sequence[RequestStream], mruc: int
) -> Iterator[tuple[int, float, bool]]:
    """Yield the puts of one sender that MQ 7 and MQ 9 divide differently among their routes.

    Each result has the put's index in `streams`, the share of its messages that takes another
    route, and whether that share is exact. A stream is a put's routes with its number of
    messages, and `mruc` is the sender's CLWLMRUC.

    MQ 9 takes turns if all weights are 50, while MQ 7 always balances by the factor. They differ
    where puts share some of their channels but not all.
    """
    channel_sets = {frozenset(route.key for route in stream.routes) for stream in streams}
    if not any(one & other for one, other in combinations(channel_sets, 2)):
        return
    new = mixed_shares(streams, mruc, by_factor=False, choices=_SIMULATED_CHOICES)
    old = mixed_shares(streams, mruc, by_factor=True, choices=_SIMULATED_CHOICES)
    is_exact = new.is_exact and old.is_exact
    total = sum(stream.messages for stream in streams)
    for index, stream in enumerate(streams):
        moved = _moved_share(stream, old.shares[index], new.shares[index])
        # When counting stops, each route may be one choice ahead, which matters for a rare request.
        chance = len(stream.routes) * total / (_SIMULATED_CHOICES * stream.messages)
        tolerance = _EXACT_TOLERANCE if is_exact else max(_COUNTED_TOLERANCE, chance)
        if moved > tolerance:
            yield index, moved, is_exact


def _moved_share(stream: RequestStream, old: Sequence[Fraction], new: Sequence[Fraction]) -> float:
    gains: dict[int | None, Fraction] = defaultdict(Fraction)
    for number, route in enumerate(stream.routes):
        destination = None if route.is_local else number  # All local routes are one destination.
        gains[destination] += new[number] - old[number]
    return float(sum(gain for gain in gains.values() if gain > 0))
