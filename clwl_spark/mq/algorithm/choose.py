"""Choose a route for one message after another: rule 15, balancing and binding.

Balancing is sequential per queue manager, so this loop is the only part that cannot be spread
over machines. Arrays are taken out of the named tuples before the loop. A channel's factor and
sequence number are packed into one integer, its standing, so that one comparison decides and the
processor has no branch to predict.
"""

# The kernel's loop is one function on purpose: moving the choice of a route into its own function,
# even inlined, made each choice two to five times slower. Reading arrays through the tuples inside
# the loop made it six times slower.

from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from clwl_spark.mq.algorithm.compiled import (
    compile_now,
    compiled,
    compiled_unless_small,
    inlined,
    internal,
)
from clwl_spark.mq.algorithm.records import (
    NO_RECORD,
    NO_RECORDS,
    Records,
    has_reopened,
    shown_routes,
    shows_route,
)
from clwl_spark.mq.vocabulary import DEFAULT_WEIGHT, LARGEST_STEP

Longs = NDArray[np.int64]
Ints = NDArray[np.int32]
Flags = NDArray[np.bool_]

NOT_CHOSEN = -1
NO_KEY = -1
STEPS_PER_MESSAGE = 10
"""In plain Python, a choice costs about as much as this many comparisons of routes."""


class Choices(NamedTuple):
    """The routes that one queue manager's plans can choose from, as flat arrays.

    Attributes:
        choice_start: (plans + 1,) first choice of each plan; a publication with CLROUTE(DIRECT)
            has one choice per copy, any other plan one.
        route_start: (choices + 1,) first route of each choice, in route order. A choice without
            routes always ends in NOT_CHOSEN: local only, transmission queue, error.
        channel: (routes,) index into the history.
        weight: (routes,) CLWLWGHT, 1-99.
        is_local: (routes,) True for routes over the queue manager's own CLUSRCVR.
        mruc: (plans,) CLWLMRUC of the queue manager in the plan's snapshot.
        by_factor: the factor counts even if all weights are the default (R3).
        local_route: (plans,) the route that an open binds to if only the local instance remains
            (R2), else NOT_CHOSEN. These routes are numbered after all others, and have no history.
            It may be empty if no plan has one.
    """

    choice_start: Ints
    route_start: Ints
    channel: Ints
    weight: Longs
    is_local: Flags
    mruc: Longs
    by_factor: bool = False
    local_route: Longs = np.zeros(0, np.int64)


class Puts(NamedTuple):
    """One queue manager's messages in routing order. Each array has one item per message.

    Attributes:
        plan: index of the message's plan.
        snapshot: position of its snapshot among all valid ones.
        key: binding key; NO_KEY if the message makes its own choice.
        put_time: microseconds since the epoch.
        first: index of its first outcome. It has one for each choice of its plan.
    """

    plan: Ints
    snapshot: Ints
    key: Ints
    put_time: Longs
    first: Longs


class History(NamedTuple):
    """A queue manager's balancing history and bindings. The arrays are changed in place.

    Attributes:
        counter: (1,) choices ever made.
        balance: (channels, 2) dest_seq_number and dest_seq_factor of each channel.
        brought: (1,) position of the newest snapshot whose reset was applied in this batch.
        pending: (snapshots,) True where a reset is still to be applied.
        key_route: (keys,) bound route, NOT_CHOSEN where the key is not bound.
        key_time: (keys,) greatest put_time of the key's messages, microseconds.
    """

    counter: Longs
    balance: Longs
    brought: Longs
    pending: Flags
    key_route: Longs
    key_time: Longs


class Routed(NamedTuple):
    """The results of routing, written in place. Each array has one item per outcome.

    Attributes:
        chosen: index of the chosen or bound route, or NOT_CHOSEN.
        bound: True where an earlier message's choice was followed.
        wanted: an input: the route that overrides the algorithm's, or NOT_CHOSEN. It is empty if
            there are no overrides.
        default: the algorithm's route, where it chose. It is empty if `wanted` is.
        records: an input, in which each message has the index of its first outcome.
        recorded: True where the route is the recorded one. It is empty if there are no records.
    """

    chosen: Longs
    bound: Flags
    wanted: Longs
    default: Longs
    records: Records
    recorded: Flags


def load() -> None:
    """Compile the routing loop, or load it from numba's cache, before any message arrives."""
    ints, longs, flags = np.zeros(0, np.int32), np.zeros(0, np.int64), np.zeros(0, np.bool_)
    one = np.zeros(1, np.int64)
    compile_now(choose_with_overrides)(
        Puts(ints, ints, ints, longs, longs),
        Choices(one.astype(np.int32), one.astype(np.int32), ints, longs, flags, longs, False),
        History(one, longs.reshape(0, 2), one, flags, longs, longs),
        0,
        Routed(longs, flags, longs, longs, NO_RECORDS, flags),
    )


def _estimate_steps(
    puts: Puts, choices: Choices, history: History, *_: object, **__: object
) -> int:
    """Estimate the loop iterations to route these messages, to decide if numba should compile."""
    routes = np.diff(choices.route_start[choices.choice_start]).astype(np.int64)
    # Rule 15 scans the routes once for each one that it keeps.
    scans = np.where(routes > choices.mruc, choices.mruc + 2, 1)
    per_message = STEPS_PER_MESSAGE * np.maximum(np.diff(choices.choice_start), 1) + routes * scans
    per_call = len(choices.channel) + len(choices.route_start) + 10 * len(history.balance)
    return int(per_message[puts.plan].sum()) + per_call


def choose_in_order(
    puts: Puts, choices: Choices, history: History, binding_ttl: int, chosen: Longs, bound: Flags
) -> None:
    """Run MQ's workload balancing over messages in put order, updating `history` in place.

    Each message's route index is written to `chosen`, and to `bound` whether it followed an earlier
    binding. A binding expires after `binding_ttl` microseconds without a message.

    Source: SEMANTICS 5 (rule 15, balancing), R3, C1 and P21 (resets), 6 and P15 (binding).
    """
    nothing = np.empty(0, dtype=np.int64)
    routed = Routed(chosen, bound, nothing, nothing, NO_RECORDS, np.empty(0, np.bool_))
    choose_with_overrides(puts, choices, history, binding_ttl, routed)


@compiled_unless_small(_estimate_steps)
def choose_with_overrides(
    puts: Puts, choices: Choices, history: History, binding_ttl: int, routed: Routed
) -> None:
    """Run workload balancing over messages in order, writing their routes to `routed`.

    The caller can force a message's route in `routed.wanted`. That counts in the balancing history
    like a route that the algorithm chose.
    """
    plans, snapshots, keys, times, firsts = puts
    shift, _ = _standing_layout(history.balance.shape[0])
    masks = _comparison_masks(
        choices.route_start, choices.weight, (1 << shift) - 1, choices.by_factor
    )
    begin = 0
    while begin < snapshots.shape[0]:
        newest = max(history.brought[0], snapshots[begin])
        apply_resets(history.brought[0], newest, history.pending, history.balance)
        history.brought[0] = newest
        end = begin + 1
        while end < snapshots.shape[0] and snapshots[end] <= newest:
            end += 1
        part = slice(begin, end)
        segment = Puts(plans[part], snapshots[part], keys[part], times[part], firsts[part])
        _route_without_resets(segment, choices, history, binding_ttl, routed, masks)
        begin = end


@internal
def _route_without_resets(  # noqa: C901, PLR0912 - one loop; calls that are not inlined are dear
    puts: Puts,
    choices: Choices,
    history: History,
    binding_ttl: int,
    routed: Routed,
    masks: Longs,
) -> None:
    """Choose the routes of consecutive messages during which no balancing factor is reset."""
    chosen, bound, overrides, default, records, recorded = routed
    record_of, is_open = records.record, records.is_open
    plans, _, keys, times, firsts = puts
    choice_start, route_start, channel, weight, _, mruc, _, local_route = choices
    _, balance, _, _, key_route, key_time = history
    shift, room = _standing_layout(balance.shape[0])
    low = (1 << shift) - 1
    step = (LARGEST_STEP // weight) << shift
    standing, start = np.empty((2, balance.shape[0]), dtype=np.int64)
    number = _pack_standings(balance, shift, room, standing, start)
    full = number + room
    for message in range(plans.shape[0]):
        first, key, plan = firsts[message], keys[message], plans[message]
        record = NO_RECORD
        if recorded.shape[0] and (key != NO_KEY or is_open[first]):
            record, choice = record_of[first], choice_start[plan]
            begin, end = route_start[choice], route_start[choice + 1]
            has_both = key != NO_KEY and record != NO_RECORD
            if has_both and has_reopened(records, record, key_route[key], begin, end):
                key_route[key] = NOT_CHOSEN
        if key != NO_KEY and renew_binding(key, times[message], binding_ttl, key_route, key_time):
            chosen[first] = key_route[key]
            bound[first] = True
            if record != NO_RECORD:
                recorded[first] = shows_route(records, record, key_route[key])
            continue
        for choice in range(choice_start[plan], choice_start[plan + 1]):
            begin, end = route_start[choice], route_start[choice + 1]
            if end - begin > mruc[plan]:
                route = _lowest_recent_route(begin, end, choices, mruc[plan], standing, low)
            else:
                route = _lowest_route(begin, end, channel, standing, masks[choice])
            at = first + choice - choice_start[plan]
            if record != NO_RECORD:
                shown = shown_routes(records, record, begin, end)
                recorded[at] = len(shown) > 0 or shows_route(records, record, local_route[plan])
                if len(shown) and route not in shown:
                    mask = masks[choice]
                    route = shown[_lowest_route(0, len(shown), channel[shown], standing, mask)]
            if overrides.shape[0]:
                default[at] = route
                is_free = route != NOT_CHOSEN and (record == NO_RECORD or not recorded[at])
                if is_free and overrides[at] != NOT_CHOSEN:
                    route = overrides[at]
            chosen[at] = route
            if route == NOT_CHOSEN:
                if key != NO_KEY and local_route.shape[0]:
                    key_route[key], key_time[key] = local_route[plan], times[message]
                continue
            number += 1
            at = channel[route]
            standing[at] = ((standing[at] & ~low) + step[route]) | number
            if key != NO_KEY:
                key_route[key], key_time[key] = route, times[message]
            if number == full:
                _unpack_standings(standing, start, number, shift, history)
                number = _pack_standings(balance, shift, room, standing, start)
    _unpack_standings(standing, start, number, shift, history)


@inlined
def renew_binding(key: int, put_time: int, ttl: int, key_route: Longs, key_time: Longs) -> bool:
    """Return whether an open or group is still bound to a route; renew or expire the binding."""
    if key_route[key] == NOT_CHOSEN:
        return False
    if put_time - key_time[key] > ttl:
        key_route[key] = NOT_CHOSEN
        return False
    key_time[key] = max(key_time[key], put_time)
    return True


@internal
def _standing_layout(channels: int) -> tuple[int, int]:
    """Return how to pack a channel's balancing factor and sequence number into one integer.

    The result is `shift`, the bits of the number, and `room`, the choices before repacking. The
    integer is below 2**63 for up to 2**18 channels, because the factors of all channels lie within
    (channels + 1) * (1000 * room + 1).
    """
    bits = 0
    while channels >> bits:
        bits += 1
    room_bits = min(20, (48 - bits) // 2)
    return max(room_bits, bits) + 1, 1 << room_bits


@internal
def _pack_standings(balance: Longs, shift: int, room: int, standing: Longs, start: Longs) -> int:
    """Pack each channel's balancing factor and sequence number into `standing` and `start`.

    The factor is above `shift` bits, and numbers become ranks. A gap between factors that `room`
    choices cannot close is shortened to one that they cannot close either, so the order of all
    choices stays the same. Return the sequence number before that of the next choice.
    """
    rank, before = 0, 0
    for at in np.argsort(balance[:, 0]):
        rank += balance[at, 0] != before
        before = balance[at, 0]
        standing[at] = rank
    level, before = 0, -1
    for at in np.argsort(balance[:, 1]):
        if before >= 0:
            level += min(balance[at, 1] - before, 1000 * room + 1)
        before = balance[at, 1]
        standing[at] |= level << shift
        start[at] = standing[at]
    return len(balance)


@internal
def _unpack_standings(
    standing: Longs, start: Longs, number: int, shift: int, history: History
) -> None:
    """Write the channels' packed factors and sequence numbers back to the balancing history."""
    counter, balance = history.counter, history.balance
    ranks = balance.shape[0]
    for at in range(ranks):
        last = standing[at] & ((1 << shift) - 1)
        if last > ranks:
            balance[at, 0] = counter[0] + last - ranks
            balance[at, 1] += (standing[at] >> shift) - (start[at] >> shift)
    counter[0] += number - ranks


@internal
def _comparison_masks(route_start: Ints, weight: Longs, low: int, by_factor: bool) -> Longs:  # noqa: FBT001
    """Return a bit mask per set of candidate routes that selects what balancing compares.

    A channel's sequence number and balancing factor share one integer. The mask includes the factor
    only if a route's CLWLWGHT is not 50, or with `by_factor`.
    """
    bits = np.full(route_start.shape[0] - 1, -1 if by_factor else low, dtype=np.int64)
    for choice in range(bits.shape[0]):
        for route in range(route_start[choice], route_start[choice + 1]):
            if weight[route] != DEFAULT_WEIGHT:
                bits[choice] = -1
    return bits


@compiled_unless_small(lambda newest, snapshot, *_: 1 + max(0, snapshot - newest))
def apply_resets(newest: int, snapshot: int, pending: Flags, balance: Longs) -> None:
    """Zero the channels' balancing factors if a newly reached topology snapshot requires it.

    Those are the snapshots in (`newest`, `snapshot`] that `pending` flags. Their flags are cleared.
    """
    for position in range(newest + 1, snapshot + 1):
        if pending[position]:
            pending[position] = False
            balance[:, 1] = 0


@inlined
def _lowest_route(begin: int, end: int, channel: Ints, standing: Longs, mask: int) -> int:
    """Return the route that workload balancing picks next from a range, or NOT_CHOSEN if empty.

    It is the first whose channel has the lowest balancing factor and sequence number under `mask`.
    """
    best = NOT_CHOSEN
    least = np.iinfo(np.int64).max
    for route in range(begin, end):
        value = standing[channel[route]] & mask
        if value < least:
            least = value
            best = route
    return best


@compiled
def recent_routes(
    begin: int, end: int, choices: Choices, mruc: int, standing: Longs, low: int
) -> Flags:
    """Flag the local routes and the CLWLMRUC most recently used remote ones (rule 15)."""
    is_recent = choices.is_local[begin:end].copy()
    remote = end - begin - is_recent.sum()
    for _ in range(min(mruc, remote)):
        newest, greatest = NOT_CHOSEN, -1
        for route in range(begin, end):
            number = standing[choices.channel[route]] & low
            if not is_recent[route - begin] and number > greatest:
                newest, greatest = route, number
        is_recent[newest - begin] = True
    return is_recent


@internal
def _lowest_recent_route(
    begin: int, end: int, choices: Choices, mruc: int, standing: Longs, low: int
) -> int:
    """Return workload balancing's pick among local routes and the CLWLMRUC last used remote ones.

    Only their weights decide whether the balancing factor counts.
    """
    is_recent = recent_routes(begin, end, choices, mruc, standing, low)
    routes = begin + np.nonzero(is_recent)[0]
    weighted = (choices.weight[routes] != DEFAULT_WEIGHT).any()
    mask = -1 if weighted or choices.by_factor else low
    return int(routes[_lowest_route(0, routes.shape[0], choices.channel[routes], standing, mask)])


def choose_routes(
    plan: NDArray[np.int32],
    choices: Choices,
    counter: NDArray[np.int64],
    balance: NDArray[np.int64],
) -> NDArray[np.int64]:
    """Choose a route for each unbound message, updating the balancing counters in place.

    Args:
        plan: (messages,) index of each message's plan.
        counter: (1,) the number of choices ever made.
        balance: (channels, 2) sequence number and factor.

    Returns:
        (messages,) index of the chosen route, or NOT_CHOSEN.
    """
    count = len(plan)
    chosen = np.full(count, NOT_CHOSEN, dtype=np.int64)
    zeros = np.zeros(count, dtype=np.int64)
    choose_in_order(
        Puts(
            plan,
            np.zeros(count, np.int32),
            np.full(count, NO_KEY, np.int32),
            zeros,
            np.arange(count, dtype=np.int64),
        ),
        choices,
        History(
            counter,
            balance,
            np.zeros(1, np.int64),
            np.zeros(1, np.bool_),
            np.full(1, NOT_CHOSEN, np.int64),
            np.zeros(1, np.int64),
        ),
        0,
        chosen,
        np.zeros(count, np.bool_),
    )
    return chosen
