"""Rebuild a balancing history from the routes that past messages took.

Source: SEMANTICS 5, 6, C1, P15, P21, R3.
"""

from typing import NamedTuple

from clwl_spark.mq.algorithm.choose import (
    NOT_CHOSEN,
    Choices,
    Flags,
    Longs,
    recent_routes,
    route_range,
)
from clwl_spark.mq.algorithm.compiled import compiled, inlined, internal
from clwl_spark.mq.algorithm.standings import ALL_BITS, FACTOR, SEQ_NUMBER, is_preferred
from clwl_spark.mq.vocabulary import DEFAULT_WEIGHT, LARGEST_STEP

NONE_MADE = -1
"""The message made no choice."""
LOCAL = -2
"""A local route was chosen, so the outcome names no channel."""
FAILED = -3
"""A route was chosen and the put failed on it, so the outcome does not name it."""


class PastChoices(NamedTuple):
    """What the outcomes of past messages show. Each array has one item per message.

    Attributes:
        channel: the chosen channel, or else NONE_MADE, LOCAL or FAILED.
        choice: the index of the message's choice.
        factor_step: what the channel's factor grew by.
    """

    channel: Longs
    choice: Longs
    factor_step: Longs


@compiled
def replay_choices(
    past: PastChoices, resets: Flags, choices: Choices, counter: Longs, balance: Longs
) -> None:
    """Count past choices in `counter` and `balance`, which are changed in place.

    Args:
        resets: for each message, whether every factor becomes 0 before it.
        choices: `mruc` has one item per choice here, and not per plan.
    """
    _replay_messages(past, resets, choices, counter, balance)


@inlined
def _replay_messages(
    past: PastChoices, resets: Flags, choices: Choices, counter: Longs, balance: Longs
) -> None:
    """Run the loop of `replay_choices`, without counting references to arrays."""
    channels, choice_indexes, factor_steps = past
    for message in range(len(channels)):
        if resets[message]:
            for row in range(len(balance)):
                balance[row, FACTOR] = 0

        channel = channels[message]
        factor_step = factor_steps[message]
        if channel == NONE_MADE:
            continue
        if channel in (LOCAL, FAILED):
            route = _repeat_choice(choice_indexes[message], choices, balance, channel == LOCAL)
            channel = choices.channel[route]
            factor_step = LARGEST_STEP // choices.weight[route]

        counter[0] += 1
        balance[channel, SEQ_NUMBER] = counter[0]
        balance[channel, FACTOR] += factor_step


@inlined
def _repeat_choice(choice: int, choices: Choices, balance: Longs, only_local: bool) -> int:  # noqa: FBT001
    """Recompute the route that balancing chose for a past put whose channel was not recorded.

    With `only_local`, the route is a local one, but rule 15 and the weights still count them all.
    """
    begin, end = route_range(choices, choice)
    if end - begin > choices.mruc[choice]:
        return _repeat_among_recent(choice, choices, balance, only_local)
    return _best_route(choice, None, choices, balance, only_local)


@internal
def _repeat_among_recent(choice: int, choices: Choices, balance: Longs, only_local: bool) -> int:  # noqa: FBT001
    """Repeat a choice among the routes that rule 15 keeps."""
    begin, end = route_range(choices, choice)
    seq_numbers = balance[:, SEQ_NUMBER].copy()
    is_kept = recent_routes(begin, end, choices, choices.mruc[choice], seq_numbers, ALL_BITS)
    return _best_route(choice, is_kept, choices, balance, only_local)


@inlined
def _best_route(
    choice: int,
    is_kept: Flags | None,
    choices: Choices,
    balance: Longs,
    only_local: bool,  # noqa: FBT001
) -> int:
    """Return the route that balancing picks, or NOT_CHOSEN.

    `is_kept` flags the routes that rule 15 keeps, and is None if it keeps them all.
    """
    begin, end = route_range(choices, choice)
    is_weighted = choices.by_factor
    for route in range(begin, end):
        if is_kept is None or is_kept[route - begin]:
            is_weighted |= choices.weight[route] != DEFAULT_WEIGHT

    best_route = NOT_CHOSEN
    for route in range(begin, end):
        if is_kept is not None and not is_kept[route - begin]:
            continue
        if only_local and not choices.is_local[route]:
            continue
        if best_route == NOT_CHOSEN or is_preferred(
            choices.channel[route], choices.channel[best_route], balance, is_weighted
        ):
            best_route = route
    return best_route
