"""Choose a route for one message after another: rule 15, balancing and binding.

Balancing is sequential per queue manager, so this loop is the only part that cannot be spread
over machines. numba compiles it, which is why everything here is a flat array of numbers.

The rules have already reduced each put to a plan: the routes that it can take. For each message,
`_route_messages` then does what MQ does:

1. If the message's handle or group is bound to a route, follow that route.
2. Otherwise, keep the local routes and the CLWLMRUC most recently used remote ones (rule 15).
3. Take the route whose channel has the lowest balancing factor, then the lowest sequence number.
4. Count the choice in the history, and bind the handle or group to it.

A route that MQ recorded, or that a workload exit asks for, replaces the result of step 3.
"""

from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from clwl_spark.mq.algorithm.compiled import compile_now, compiled_unless_small, inlined, internal
from clwl_spark.mq.algorithm.records import (
    NO_RECORD,
    NO_RECORDS,
    Records,
    has_reopened,
    shows_route,
    shows_usable_route,
)
from clwl_spark.mq.algorithm.standings import (
    ALL_BITS,
    FACTOR,
    Standings,
    allocate_standings,
    count_choice,
    pack_standings,
    unpack_standings,
)
from clwl_spark.mq.vocabulary import DEFAULT_WEIGHT, LARGEST_STEP

Longs = NDArray[np.int64]
Ints = NDArray[np.int32]
Flags = NDArray[np.bool_]

NOT_CHOSEN = -1
NO_KEY = -1
STEPS_PER_MESSAGE = 10
"""In plain Python, a choice costs about as much as this many comparisons of routes."""
_ABOVE_ALL_STANDINGS = np.iinfo(np.int64).max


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
        newest_snapshot: (1,) position of the newest one whose reset was applied in this batch.
        pending: (snapshots,) True where a reset is still to be applied.
        key_route: (keys,) bound route, NOT_CHOSEN where the key is not bound.
        key_time: (keys,) greatest put_time of the key's messages, microseconds.
    """

    counter: Longs
    balance: Longs
    newest_snapshot: Longs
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


class _Balancing(NamedTuple):
    """The packed history of a call, and what is computed once to compare and update it.

    Attributes:
        masks: (choices,) the bits of a standing that each choice compares.
        steps: (routes,) what choosing each route adds to its channel's standing.
        is_kept: (routes,) scratch space for rule 15.
    """

    standings: Standings
    masks: Longs
    steps: Longs
    is_kept: Flags


def load() -> None:
    """Compile the routing loop, or load it from numba's cache, before any message arrives."""
    ints = np.zeros(0, np.int32)
    longs = np.zeros(0, np.int64)
    flags = np.zeros(0, np.bool_)
    zero = np.zeros(1, np.int64)
    no_ranges = zero.astype(np.int32)

    # numba compiles for the arguments' types, so empty arrays will do.
    puts = Puts(ints, ints, ints, longs, longs)
    choices = Choices(no_ranges, no_ranges, ints, longs, flags, longs)
    history = History(zero, longs.reshape(0, 2), zero, flags, longs, longs)
    routed = Routed(longs, flags, longs, longs, NO_RECORDS, flags)
    compile_now(choose_with_overrides)(puts, choices, history, 0, routed)


def _estimate_steps(
    puts: Puts, choices: Choices, history: History, *_: object, **__: object
) -> int:
    """Estimate the loop iterations to route these messages, to decide if numba should compile."""
    routes_per_plan = np.diff(choices.route_start[choices.choice_start]).astype(np.int64)
    choices_per_plan = np.maximum(np.diff(choices.choice_start), 1)
    # Rule 15 scans the routes once for each one that it keeps.
    scans_per_plan = np.where(routes_per_plan > choices.mruc, choices.mruc + 2, 1)
    steps_per_plan = STEPS_PER_MESSAGE * choices_per_plan + routes_per_plan * scans_per_plan
    setup_steps = len(choices.channel) + len(choices.route_start) + 10 * len(history.balance)
    return int(steps_per_plan[puts.plan].sum()) + setup_steps


def choose_in_order(
    puts: Puts, choices: Choices, history: History, binding_ttl: int, chosen: Longs, bound: Flags
) -> None:
    """Run MQ's workload balancing over messages in put order, updating `history` in place.

    Each message's route index is written to `chosen`, and to `bound` whether it followed an earlier
    binding. A binding expires after `binding_ttl` microseconds without a message.

    Source: SEMANTICS 5 (rule 15, balancing), R3, C1 and P21 (resets), 6 and P15 (binding).
    """
    routed = Routed(
        chosen=chosen,
        bound=bound,
        wanted=np.empty(0, np.int64),
        default=np.empty(0, np.int64),
        records=NO_RECORDS,
        recorded=np.empty(0, np.bool_),
    )
    choose_with_overrides(puts, choices, history, binding_ttl, routed)


@compiled_unless_small(_estimate_steps)
def choose_with_overrides(
    puts: Puts, choices: Choices, history: History, binding_ttl: int, routed: Routed
) -> None:
    """Run workload balancing over messages in order, writing their routes to `routed`.

    The caller can force a message's route in `routed.wanted`. That counts in the balancing history
    like a route that the algorithm chose.
    """
    standings = allocate_standings(len(history.balance))
    masks = _comparison_masks(choices, standings.number_mask)
    steps = (LARGEST_STEP // choices.weight) << standings.number_bits
    balancing = _Balancing(standings, masks, steps, np.empty(len(steps), np.bool_))

    # A newer snapshot can reset the factors, so messages are routed in runs that reach none.
    message_count = len(puts.snapshot)
    begin = 0
    while begin < message_count:
        newest = max(history.newest_snapshot[0], puts.snapshot[begin])
        apply_resets(history.newest_snapshot[0], newest, history.pending, history.balance)
        history.newest_snapshot[0] = newest

        end = begin + 1
        while end < message_count and puts.snapshot[end] <= newest:
            end += 1
        run = Puts(
            puts.plan[begin:end],
            puts.snapshot[begin:end],
            puts.key[begin:end],
            puts.put_time[begin:end],
            puts.first[begin:end],
        )
        _route_messages(run, choices, history, binding_ttl, routed, balancing)
        begin = end


@inlined
def _route_messages(
    puts: Puts,
    choices: Choices,
    history: History,
    binding_ttl: int,
    routed: Routed,
    balancing: _Balancing,
) -> None:
    """Choose the routes of consecutive messages during which no balancing factor is reset."""
    standings = balancing.standings
    seq_number = pack_standings(history.balance, standings)
    last_seq_number = seq_number + standings.capacity

    for message in range(len(puts.plan)):
        plan = puts.plan[message]
        key = puts.key[message]
        if key != NO_KEY and _follow_binding(message, puts, choices, history, binding_ttl, routed):
            continue
        outcome = puts.first[message]
        record = _record_to_follow(routed, outcome, key)

        # A publication makes one choice for each of its copies. Any other put makes one.
        for choice in range(choices.choice_start[plan], choices.choice_start[plan + 1]):
            route = _balanced_route(choice, choices.mruc[plan], choices, balancing)
            if record != NO_RECORD:
                route = _recorded_route(route, choice, record, routed.records, choices, balancing)
                routed.recorded[outcome] = is_recorded(route, plan, record, routed.records, choices)
            if len(routed.wanted):
                route = _apply_override(route, outcome, record, routed)
            routed.chosen[outcome] = route
            outcome += 1

            if key != NO_KEY:
                _bind(key, route, plan, puts.put_time[message], choices, history)
            if route != NOT_CHOSEN:
                seq_number += 1
                count_choice(standings, choices.channel[route], balancing.steps[route], seq_number)
                if seq_number == last_seq_number:
                    unpack_standings(standings, seq_number, history.counter, history.balance)
                    seq_number = pack_standings(history.balance, standings)

    unpack_standings(standings, seq_number, history.counter, history.balance)


@inlined
def _follow_binding(
    message: int, puts: Puts, choices: Choices, history: History, binding_ttl: int, routed: Routed
) -> bool:
    """Give a message the route that its key is bound to. Return False if it must choose one."""
    key = puts.key[message]
    outcome = puts.first[message]
    bound_route = history.key_route[key]
    record = _record_to_follow(routed, outcome, key)

    if record != NO_RECORD:
        begin, end = route_range(choices, choices.choice_start[puts.plan[message]])
        if has_reopened(routed.records, record, bound_route, begin, end):
            history.key_route[key] = NOT_CHOSEN
    put_time = puts.put_time[message]
    if not renew_binding(key, put_time, binding_ttl, history.key_route, history.key_time):
        return False

    routed.chosen[outcome] = bound_route
    routed.bound[outcome] = True
    if record != NO_RECORD:
        routed.recorded[outcome] = shows_route(routed.records, record, bound_route)
    return True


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


@inlined
def _bind(
    key: int, route: int, plan: int, put_time: int, choices: Choices, history: History
) -> None:
    """Bind a key to the chosen route, or to the plan's local instance if there was no choice."""
    if route == NOT_CHOSEN:
        if len(choices.local_route) == 0:
            return
        route = choices.local_route[plan]
    history.key_route[key] = route
    history.key_time[key] = put_time


@inlined
def route_range(choices: Choices, choice: int) -> tuple[int, int]:
    """Return the first route of a choice, and the one after its last."""
    return int(choices.route_start[choice]), int(choices.route_start[choice + 1])


@inlined
def _balanced_route(choice: int, mruc: int, choices: Choices, balancing: _Balancing) -> int:
    """Return the route that rule 15 and balancing pick, or NOT_CHOSEN if the choice has none."""
    begin, end = route_range(choices, choice)
    if end - begin > mruc:
        return _lowest_recent_route(choice, mruc, choices, balancing)
    standing = balancing.standings.current
    return _lowest_route(begin, end, choices.channel, standing, balancing.masks[choice])


@inlined
def _lowest_route(begin: int, end: int, channel: Ints, standing: Longs, mask: int) -> int:
    """Return the first route in a range whose channel has the lowest standing, or NOT_CHOSEN."""
    best_route = NOT_CHOSEN
    lowest = _ABOVE_ALL_STANDINGS
    for offset, route_channel in enumerate(channel[begin:end]):
        route_standing = standing[route_channel] & mask
        if route_standing < lowest:
            lowest = route_standing
            best_route = begin + offset
    return best_route


@inlined
def keep_recent_routes(
    choice: int, mruc: int, choices: Choices, standing: Longs, number_mask: int, is_kept: Flags
) -> bool:
    """Apply rule 15: keep a choice's local routes, and its `mruc` most recently used remote ones.

    Args:
        standing: `standing & number_mask` is each channel's sequence number.
        is_kept: (routes,) receives the result for the choice's routes.

    Returns:
        Whether balancing compares the factors. Only the weights of the kept routes decide that.
    """
    begin, end = route_range(choices, choice)
    for route in range(begin, end):
        is_kept[route] = choices.is_local[route]

    for _ in range(min(mruc, end - begin)):
        newest_route = NOT_CHOSEN
        newest_number = -1
        for route in range(begin, end):
            number = standing[choices.channel[route]] & number_mask
            if not is_kept[route] and number > newest_number:
                newest_route = route
                newest_number = number
        if newest_route == NOT_CHOSEN:
            break
        is_kept[newest_route] = True

    for route in range(begin, end):
        if is_kept[route] and choices.weight[route] != DEFAULT_WEIGHT:
            return True
    return choices.by_factor


@inlined
def _lowest_recent_route(choice: int, mruc: int, choices: Choices, balancing: _Balancing) -> int:
    """Return the route with the lowest standing among those that rule 15 keeps."""
    standing = balancing.standings.current
    number_mask = balancing.standings.number_mask
    is_kept = balancing.is_kept
    is_weighted = keep_recent_routes(choice, mruc, choices, standing, number_mask, is_kept)
    mask = ALL_BITS if is_weighted else number_mask

    begin, end = route_range(choices, choice)
    best_route = NOT_CHOSEN
    lowest = _ABOVE_ALL_STANDINGS
    for route in range(begin, end):
        route_standing = standing[choices.channel[route]] & mask
        if is_kept[route] and route_standing < lowest:
            lowest = route_standing
            best_route = route
    return best_route


@inlined
def _record_to_follow(routed: Routed, outcome: int, key: int) -> int:
    """Return a message's record, or NO_RECORD. Only opens and groups follow theirs (P52)."""
    if len(routed.recorded) and (key != NO_KEY or routed.records.is_open[outcome]):
        return routed.records.record[outcome]  # type: ignore[no-any-return]
    return NO_RECORD


@inlined
def _recorded_route(
    route: int, choice: int, record: int, records: Records, choices: Choices, balancing: _Balancing
) -> int:
    """Return `route`, unless the record shows only other ones. Then balance among those."""
    if shows_usable_route(records, record, route):
        return route
    begin, end = route_range(choices, choice)
    best_route = route
    lowest = _ABOVE_ALL_STANDINGS
    for other in range(begin, end):
        standing = balancing.standings.current[choices.channel[other]] & balancing.masks[choice]
        if standing < lowest and shows_usable_route(records, record, other):
            lowest = standing
            best_route = other
    return best_route


@inlined
def is_recorded(route: int, plan: int, record: int, records: Records, choices: Choices) -> bool:
    """Return whether a record shows the chosen route, or the plan's local instance."""
    if shows_usable_route(records, record, route):
        return True
    return shows_route(records, record, choices.local_route[plan])


@inlined
def _apply_override(route: int, outcome: int, record: int, routed: Routed) -> int:
    """Note the algorithm's route for the exit, and return the exit's route if it may replace it."""
    routed.default[outcome] = route
    follows_record = record != NO_RECORD and routed.recorded[outcome]
    wanted_route: int = routed.wanted[outcome]
    if route == NOT_CHOSEN or follows_record or wanted_route == NOT_CHOSEN:
        return route
    return wanted_route


@internal
def _comparison_masks(choices: Choices, number_mask: int) -> Longs:
    """Return, for each choice, the bits of a standing that balancing compares.

    The factor is included only if a route's CLWLWGHT is not the default, or with `by_factor`.
    """
    choice_count = len(choices.route_start) - 1
    masks = np.full(choice_count, ALL_BITS if choices.by_factor else number_mask, dtype=np.int64)
    for choice in range(choice_count):
        begin, end = route_range(choices, choice)
        for route in range(begin, end):
            if choices.weight[route] != DEFAULT_WEIGHT:
                masks[choice] = ALL_BITS
    return masks


@compiled_unless_small(lambda newest, snapshot, *_: 1 + max(0, snapshot - newest))
def apply_resets(newest: int, snapshot: int, pending: Flags, balance: Longs) -> None:
    """Zero the channels' balancing factors if a newly reached topology snapshot requires it.

    Those are the snapshots in (`newest`, `snapshot`] that `pending` flags. Their flags are cleared.
    """
    for position in range(newest + 1, snapshot + 1):
        if pending[position]:
            pending[position] = False
            balance[:, FACTOR] = 0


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
    # All messages are in one snapshot, which resets nothing, and none has a binding key.
    puts = Puts(
        plan=plan,
        snapshot=np.zeros(count, np.int32),
        key=np.full(count, NO_KEY, np.int32),
        put_time=np.zeros(count, np.int64),
        first=np.arange(count, dtype=np.int64),
    )
    history = History(
        counter=counter,
        balance=balance,
        newest_snapshot=np.zeros(1, np.int64),
        pending=np.zeros(1, np.bool_),
        key_route=np.full(1, NOT_CHOSEN, np.int64),
        key_time=np.zeros(1, np.int64),
    )
    choose_in_order(puts, choices, history, 0, chosen, np.zeros(count, np.bool_))
    return chosen
