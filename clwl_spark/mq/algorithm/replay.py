"""Replay recorded choices into a history, and compare them with the algorithm's."""

from typing import Final, NamedTuple

import numpy as np

from clwl_spark.mq.algorithm.choose import (
    NO_KEY,
    NOT_CHOSEN,
    Choices,
    Flags,
    History,
    Ints,
    Longs,
    Puts,
    bring_resets,
    recent_routes,
)
from clwl_spark.mq.algorithm.compiled import borrowing, compiled, inlined, internal
from clwl_spark.mq.vocabulary import DEFAULT_WEIGHT, LARGEST_STEP

# MERGED replay:
# Choices that were made, brought into a queue manager's history once more.


NONE_MADE = -1
LOCAL = -2
FAILED = -3
"""A route was chosen and the put failed on it, so the outcome does not name it."""


_GREATEST = np.iinfo(np.int64).max


@compiled
def replay(
    recorded: tuple[Longs, Longs, Longs],
    resets: Flags,
    choices: Choices,
    counter: Longs,
    balance: Longs,
) -> None:
    """Repeat choices in turn; the history is changed in place.

    Args:
        recorded: (outcomes,) channel that was chosen, NONE_MADE, or LOCAL or FAILED where only
            that is known; (outcomes,) place of the choice; (outcomes,) what the channel's factor
            grows by.
        resets: (outcomes,) True where every factor becomes 0 before.
        choices: what plans choose from; `mruc` is of each choice here.
        counter: (1,) choices made before.
        balance: (channels, 2) number and factor of each channel before.

    Source: SEMANTICS 5, C1, P21.
    """
    chosen, choice, step = recorded
    for at in range(chosen.shape[0]):
        if resets[at]:
            balance[:, 1] = 0
        channel, added = chosen[at], step[at]
        if channel == NONE_MADE:
            continue
        if channel < NONE_MADE:
            route = _chosen_again(choice[at], choices, balance, channel == LOCAL)
            channel, added = choices.channel[route], LARGEST_STEP // choices.weight[route]
        counter[0] += 1
        balance[channel, 0] = counter[0]
        balance[channel, 1] += added


@compiled
def _chosen_again(choice: int, choices: Choices, balance: Longs, local: bool) -> int:  # noqa: FBT001
    """The route that a choice has taken, if its outcome does not name the channel."""
    return best_route(choice, choices.mruc[choice], choices, balance, local)


@borrowing
def best_route(choice: int, mruc: int, choices: Choices, balance: Longs, local: bool) -> int:  # noqa: FBT001
    """The route that a choice takes by the history as it stands, or -1 if there is none.

    Args:
        choice: its place.
        mruc: CLWLMRUC of the queue manager.
        choices: what plans choose from.
        balance: (channels, 2) number and factor of each channel.
        local: it is known to be a local one; rule 15 and weights count all of them.

    Source: SEMANTICS 5 (rule 15, the choice), R3.
    """
    begin, end = choices.route_start[choice], choices.route_start[choice + 1]
    if end - begin > mruc:
        return _best_recent((begin, end), mruc, choices, balance, local)
    return _best((begin, end), (False, choices.is_local), choices, balance, local)


@internal
def _best_recent(
    routes: tuple[int, int],
    mruc: int,
    choices: Choices,
    balance: Longs,
    local: bool,  # noqa: FBT001
) -> int:
    """`_best` of the routes that rule 15 keeps."""
    is_recent = recent_routes(routes[0], routes[1], choices, mruc, balance[:, 0].copy(), -1)
    return _best(routes, (True, is_recent), choices, balance, local)


@inlined
def _best(
    routes: tuple[int, int],
    cut: tuple[bool, Flags],
    choices: Choices,
    balance: Longs,
    local: bool,  # noqa: FBT001
) -> int:
    """The route of the least factor and number; `cut` says whether only some count, and which."""
    (begin, end), (is_cut, is_recent) = routes, cut
    is_weighted = choices.by_factor or _has_weights(begin, end, choices, is_cut, is_recent)
    best, least = -1, (_GREATEST, _GREATEST)
    for route in range(begin, end):
        if (is_cut and not is_recent[route - begin]) or (local and not choices.is_local[route]):
            continue
        number, factor = balance[choices.channel[route]]
        own = (factor if is_weighted else 0, number)
        if own < least:
            best, least = route, own
    return best


@inlined
def _has_weights(begin: int, end: int, choices: Choices, is_cut: bool, recent: Flags) -> bool:  # noqa: FBT001
    """Whether weights count among the routes that rule 15 keeps."""
    is_weighted = False
    for route in range(begin, end):
        if not is_cut or recent[route - begin]:
            is_weighted |= choices.weight[route] != DEFAULT_WEIGHT
    return is_weighted


# MERGED follow:
# Choices that were seen, held against the algorithm's, one message after another.
#
# Each choice is foretold from what was seen before it, not from what was foretold: a history that
# went astray once does not make all that follows look wrong, and what is missing can be found.


NOT_SEEN: Final = -1
AGREES: Final = 1
DIFFERS: Final = 2


class Seen(NamedTuple):
    """What was seen of messages.

    Attributes:
        pattern: (messages,) what a message's record tells, as a number; NOT_SEEN = nothing.
        fits: (patterns, routes) whether a route is one that the record may mean.
        fits_end: (patterns, plans) whether the plan's end where nothing is chosen is.
    """

    pattern: Ints
    fits: Flags
    fits_end: Flags


class Verdicts(NamedTuple):
    """What comes of the comparison; the arrays are written in place.

    Attributes:
        verdict: (messages,) AGREES, DIFFERS, or 0 = not compared.
        extra: (messages,) choices of others supposed before it.
    """

    verdict: Ints
    extra: Longs


@borrowing
def follow(
    puts: Puts,
    choices: Choices,
    history: History,
    seen: Seen,
    limits: tuple[int, int],
    verdicts: Verdicts,
) -> None:
    """Foretell each message's choice; the history and the results are changed in place.

    Args:
        puts: the messages, in order; `first` is not looked at.
        choices: the plans' routes.
        history: before the first message. What was seen goes into it, else what is foretold.
        seen: what was seen, of messages whose plans have one choice.
        limits: microseconds after which a binding is forgotten, and how many choices of others
            may be supposed before a message, so that it fits.
        verdicts: the results.

    Source: SEMANTICS 5, 6, C1, P15, P21.
    """
    ttl, most = limits
    verdict, extra = verdicts
    for message in range(puts.plan.shape[0]):
        _bring(puts.snapshot[message], history)
        key, plan, pattern = puts.key[message], puts.plan[message], seen.pattern[message]
        if key != NO_KEY and _is_bound(key, puts.put_time[message], ttl, history):
            if pattern != NOT_SEEN:
                fits = seen.fits[pattern, history.key_route[key]]
                verdict[message] = AGREES if fits else DIFFERS
            continue
        route = NOT_CHOSEN
        if pattern != NOT_SEEN:
            route, verdict[message], extra[message] = _judge(
                plan, pattern, choices, history, seen, most
            )
            _take(route, choices, history)
        else:
            route = _foretold(plan, choices, history)
        if key != NO_KEY and route != NOT_CHOSEN:
            history.key_route[key] = route
            history.key_time[key] = puts.put_time[message]


@internal
def _stretch(
    begin: int, end: int, puts: Puts, seen: Seen, verdicts: Verdicts
) -> tuple[Puts, Seen, Verdicts]:
    """Some of the messages, what was seen of them, and the places for their results."""
    some = Puts(
        puts.plan[begin:end],
        puts.snapshot[begin:end],
        puts.key[begin:end],
        puts.put_time[begin:end],
        puts.first[begin:end],
    )
    observed = Seen(seen.pattern[begin:end], seen.fits, seen.fits_end)
    return some, observed, Verdicts(verdicts.verdict[begin:end], verdicts.extra[begin:end])


@compiled
def wrong_of(
    puts: Puts,
    choices: Choices,
    history: History,
    seen: Seen,
    limits: tuple[int, int],
    altered: Longs,
) -> Longs:
    """(alterations,) how many messages differ where a channel's weight is altered between two.

    Args:
        puts: the messages, in order.
        choices: the plans' routes, with the weights before.
        history: before the first message; it stays as it is.
        seen: what was seen.
        limits: as of `follow`.
        altered: (alterations, 4) the first message that has it, in order; channel, weight, and
            whether that sets all factors to 0.

    Source: SEMANTICS 5, C1.
    """
    size, done, missed = puts.plan.shape[0], 0, 0
    wrong = np.zeros(altered.shape[0], np.int64)
    verdicts = Verdicts(np.zeros(size, np.int32), np.zeros(size, np.int64))
    before = _copied(history)
    for at in range(altered.shape[0]):
        begin, channel, weight, resets = altered[at]
        some, observed, results = _stretch(done, begin, puts, seen, verdicts)
        follow(some, choices, before, observed, limits, results)
        missed += _differing(results.verdict)
        done = begin
        own = _copied(before)
        if resets:
            own.balance[:, 1] = 0
        changed = weighted(choices, channel, weight)
        some, observed, results = _stretch(begin, size, puts, seen, verdicts)
        results.verdict[:] = 0
        follow(some, changed, own, observed, limits, results)
        wrong[at] = missed + _differing(results.verdict)
    return wrong


@internal
def _differing(verdict: Ints) -> int:
    count = 0
    for one in verdict:
        count += one == DIFFERS
    return count


@compiled
def weighted(choices: Choices, channel: int, weight: int) -> Choices:
    """Choices with another weight of a channel."""
    weights = choices.weight.copy()
    for route in range(weights.shape[0]):
        if choices.channel[route] == channel:
            weights[route] = weight
    return Choices(
        choices.choice_start,
        choices.route_start,
        choices.channel,
        weights,
        choices.is_local,
        choices.mruc,
        choices.by_factor,
    )


@internal
def _copied(history: History) -> History:
    return History(
        history.counter.copy(),
        history.balance.copy(),
        history.brought.copy(),
        history.pending.copy(),
        history.key_route.copy(),
        history.key_time.copy(),
    )


@borrowing
def _bring(snapshot: int, history: History) -> None:
    """Bring the resets of a snapshot, where it is newer than all before."""
    if snapshot > history.brought[0]:
        bring_resets(history.brought[0], snapshot, history.pending, history.balance)
        history.brought[0] = snapshot


@borrowing
def _foretold(plan: int, choices: Choices, history: History) -> int:
    """Take what the algorithm does for a message's choices; the last route, or NOT_CHOSEN."""
    route = NOT_CHOSEN
    for choice in range(choices.choice_start[plan], choices.choice_start[plan + 1]):
        route = best_route(choice, choices.mruc[plan], choices, history.balance, False)
        _take(route, choices, history)
    return route


@borrowing
def _judge(
    plan: int, pattern: int, choices: Choices, history: History, seen: Seen, most: int
) -> tuple[int, int, int]:
    """The route that a message which was seen took, whether it is foretold, and after how many."""
    choice, mruc = choices.choice_start[plan], choices.mruc[plan]
    route = best_route(choice, mruc, choices, history.balance, False)
    if _fits(pattern, plan, route, seen):
        return route, AGREES, 0
    if most:
        route, supposed = _after_others(plan, route, seen.fits[pattern], choices, history, most)
        if supposed:
            return route, AGREES, supposed
    return _recorded_route(choice, choices, seen.fits[pattern], history.balance), DIFFERS, 0


@internal
def _after_others(
    plan: int, route: int, fits: Flags, choices: Choices, history: History, most: int
) -> tuple[int, int]:
    """The route that fits after choices of others, and how many; 0 = none, and none is taken."""
    choice, mruc = choices.choice_start[plan], choices.mruc[plan]
    before, counter, supposed = history.balance.copy(), history.counter[0], 0
    while route != NOT_CHOSEN and supposed < most:
        _take(route, choices, history)
        supposed += 1
        route = best_route(choice, mruc, choices, history.balance, False)
        if fits[route]:
            return route, supposed
    for at in range(before.shape[0]):
        history.balance[at, 0], history.balance[at, 1] = before[at, 0], before[at, 1]
    history.counter[0] = counter
    return NOT_CHOSEN, 0


@borrowing
def _fits(pattern: int, plan: int, route: int, seen: Seen) -> bool:
    """Whether a record may mean a route, or the plan's end where there is none."""
    if route == NOT_CHOSEN:
        return bool(seen.fits_end[pattern, plan])
    return bool(seen.fits[pattern, route])


@borrowing
def _is_bound(key: int, put_time: int, ttl: int, history: History) -> bool:
    """Whether the key is bound still; if so its time goes on, else it is forgotten."""
    if history.key_route[key] == NOT_CHOSEN:
        return False
    if put_time - history.key_time[key] > ttl:
        history.key_route[key] = NOT_CHOSEN
        return False
    history.key_time[key] = max(history.key_time[key], put_time)
    return True


@borrowing
def _recorded_route(choice: int, choices: Choices, fits: Flags, balance: Longs) -> int:
    """The route that a record means: of its choice, else of any; NOT_CHOSEN = none."""
    begin, end = choices.route_start[choice], choices.route_start[choice + 1]
    best, least = NOT_CHOSEN, 0
    for route in range(begin, end):
        number = balance[choices.channel[route], 0]
        if fits[route] and (best == NOT_CHOSEN or number < least):
            best, least = route, number
    if best == NOT_CHOSEN:
        for route in range(fits.shape[0]):
            if fits[route]:
                return route
    return best


@borrowing
def _take(route: int, choices: Choices, history: History) -> None:
    """Count a choice."""
    if route == NOT_CHOSEN:
        return
    channel = choices.channel[route]
    history.counter[0] += 1
    history.balance[channel, 0] = history.counter[0]
    history.balance[channel, 1] += LARGEST_STEP // choices.weight[route]
