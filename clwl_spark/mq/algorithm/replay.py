"""Rebuild a balancing history from the routes that past messages took.

Source: SEMANTICS 5, 6, C1, P15, P21, R3.
"""

from typing import NamedTuple

import numpy as np

from clwl_spark.mq.algorithm.choose import (
    NOT_CHOSEN,
    Choices,
    Flags,
    Longs,
    keep_recent_routes,
    route_range,
)
from clwl_spark.mq.algorithm.compiled import compiled, inlined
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
    is_kept = np.empty(len(choices.channel), np.bool_)
    _replay_messages(past, resets, choices, counter, balance, is_kept)


@inlined
def _replay_messages(
    past: PastChoices,
    resets: Flags,
    choices: Choices,
    counter: Longs,
    balance: Longs,
    is_kept: Flags,
) -> None:
    """Run the loop of `replay_choices`. `is_kept` is scratch space, with an item per route."""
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
            choice = choice_indexes[message]
            route = _repeat_choice(choice, choices, balance, is_kept, channel == LOCAL)
            channel = choices.channel[route]
            factor_step = LARGEST_STEP // choices.weight[route]

        counter[0] += 1
        balance[channel, SEQ_NUMBER] = counter[0]
        balance[channel, FACTOR] += factor_step


@inlined
def _repeat_choice(
    choice: int,
    choices: Choices,
    balance: Longs,
    is_kept: Flags,
    only_local: bool,  # noqa: FBT001
) -> int:
    """Recompute the route that balancing chose for a past put whose channel was not recorded.

    With `only_local`, the route is a local one, but rule 15 and the weights still count them all.
    """
    begin, end = route_range(choices, choice)
    mruc = choices.mruc[choice]
    if end - begin > mruc:
        seq_numbers = balance[:, SEQ_NUMBER]
        is_weighted = keep_recent_routes(choice, mruc, choices, seq_numbers, ALL_BITS, is_kept)
    else:
        is_weighted = choices.by_factor
        for route in range(begin, end):
            is_kept[route] = True
            is_weighted |= choices.weight[route] != DEFAULT_WEIGHT

    best_route = NOT_CHOSEN
    for route in range(begin, end):
        if not is_kept[route] or (only_local and not choices.is_local[route]):
            continue
        if best_route == NOT_CHOSEN or is_preferred(
            choices.channel[route], choices.channel[best_route], balance, is_weighted
        ):
            best_route = route
    return best_route
