"""Walk each message to the end of its path, with one balancing history per queue manager.

A *node* is a put on one queue manager, with everything that decides how it continues. A *leg* is a
node with one of its routes, and leads to the next node or to none. Only publications have several
legs in one hop, and these end there, so a path needs no stack.

The choice is that of `choose`, which is faster for one queue manager because it packs the history.

Source: SEMANTICS 5, 6 and 11 (turns).
"""

from typing import NamedTuple

import numpy as np

from clwl_spark.mq.algorithm.choose import (
    NO_KEY,
    NOT_CHOSEN,
    STEPS_PER_MESSAGE,
    Choices,
    Flags,
    Ints,
    Longs,
    apply_resets,
    recent_routes,
    renew_binding,
)
from clwl_spark.mq.algorithm.compiled import compiled_unless_small, internal
from clwl_spark.mq.algorithm.records import (
    NO_RECORD,
    Records,
    has_reopened,
    shown_routes,
    shows_route,
)
from clwl_spark.mq.vocabulary import DEFAULT_WEIGHT, LARGEST_STEP

NO_NODE = -1
NO_LEG = -1
NO_CHANNEL = -1
ANY_OBJECT = -1
ANY_CHANNEL = -1
OPTION_CODES = 64
PAIR = 2**32
"""Two numbers are looked up as `first * PAIR + second`."""
MAX_HOPS = 64
CAME_BACK, WAS_RECORDED, CODES_PER_LEG = 1, 2, 4
"""The code of a step is its leg times CODES_PER_LEG, plus these flags."""
FIRST_ARRIVAL, LAST_ARRIVAL, FIRST_CHOICE, LAST_CHOICE, NEWEST_PUT = range(5)
"""The columns of `Histories.turns`."""


class Nodes(NamedTuple):
    """The nodes of a transition table.

    Attributes:
        qmgr: index of the queue manager.
        plan: index of the plan.
        snapshot: position of the snapshot among all valid ones.
        place: equal for puts to the same names on the same queue manager.
        takes_turn: False where the message never gets, so that the hop only shows the way.
        first_leg: (nodes + 1,) a leg per route of each choice, or one if it has none, comes first.
        first_bound: the legs of bound messages follow from here.
        has_handle: the handle of the channel that makes the put keeps its route.
    """

    qmgr: Ints
    plan: Ints
    snapshot: Ints
    place: Ints
    takes_turn: Flags
    first_leg: Ints
    first_bound: Ints
    has_handle: Flags


class Cases(NamedTuple):
    """The legs and nodes that replace others for some messages, in a walk that is planned ahead.

    Attributes:
        first_case: (legs + 1,) each leg's range in `of_leg`. The last case that fits applies.
        of_leg: (cases, 3) a bit for each code of options, the least limits exceeded, and the leg.
        named: ascending pairs of a node for a placeholder, and the number of a queue name.
        named_node: the node that replaces it for that name.
        placeholder: (names,) the name to try if a node has no case for the name itself.
    """

    first_case: Longs
    of_leg: Longs
    named: Longs
    named_node: Ints
    placeholder: Longs


class Crossings(NamedTuple):
    """The channels that legs cross, and the handles that these can keep.

    Attributes:
        channel: (legs,) its number, or NO_CHANNEL.
        idle: (legs,) it stops after this many microseconds without a message.
        stopped: (legs,) when a snapshot last showed that it had stopped.
        route: (legs,) the number of the leg's route, on nodes with `has_handle`.
        handles: ascending pairs of a channel and a place.
    """

    channel: Longs
    idle: Longs
    stopped: Longs
    route: Longs
    handles: Longs


class Legs(NamedTuple):
    """Where legs lead, and which route a bound leg stands for.

    Attributes:
        to: (legs,) the next node, or NO_NODE.
        of_leg: (legs, 2) numbers for a bound leg's channel and its destination object. ANY_OBJECT
            stands for the put's own object name, and ANY_CHANNEL for all routes without a leg.
        of_route: (routes, 2) the same numbers for each route that a binding can have.
    """

    to: Ints
    of_leg: Ints
    of_route: Ints
    cases: Cases
    crossings: Crossings


class Handles(NamedTuple):
    """The state of receiving channels, changed in place.

    Attributes:
        last_turn: (channels,) of its latest message.
        starts: (channels,) how often it has started in this batch.
        route: (handles,) as in `Crossings`, or NOT_CHOSEN.
        opened_in: (handles,) its channel's `starts` when it was opened. A later start closes it.
    """

    last_turn: Longs
    starts: Longs
    route: Longs
    opened_in: Longs


class Walkers(NamedTuple):
    """Messages in the order of their turns.

    Attributes:
        node: the first put.
        put_time: in microseconds, as is `turn`.
        first: index of its first row of `Steps`.
        id_hash: of its message_id. It may be empty if `recorded` is.
        recorded: the channels' puts that are messages of their own, as `id_hash ^ qmgr`, ascending.
        first_key: (messages + 1,) its range in `key_node` and `key`.
        key_node: a node where the message can be bound.
        key: its binding key there, or NO_KEY.
        traits: for `Cases`, or empty: pairs of its name and `exceeded * OPTION_CODES + options`.
        records: their routes end with those of `Crossings.route`, in reverse order.
    """

    node: Ints
    put_time: Longs
    turn: Longs
    first: Longs
    id_hash: Longs
    recorded: Longs
    first_key: Longs
    key_node: Ints
    key: Ints
    traits: Longs
    records: Records


class Histories(NamedTuple):
    """The `choose.History` of every queue manager, concatenated, and changed in place.

    Attributes:
        pending: (queue managers, snapshots).
        first_channel: (queue managers + 1,) each one's range in `balance`.
        arrivals: how many puts channels have ever made on each.
        turns: (queue managers, 5) the first and last turn of such puts, the same for those that
            use the history, and their latest put_time.
    """

    counter: Longs
    balance: Longs
    brought: Longs
    pending: Flags
    key_route: Longs
    key_time: Longs
    first_channel: Longs
    arrivals: Longs
    turns: Longs
    handles: Handles


class Steps(NamedTuple):
    """The hops that messages take, written in place.

    Attributes:
        code: the leg and the flags of each hop. Unused rows are left as they are.
        at_seq: the number of the arrival; 0 on the first hop.
        wanted: an input: the route that overrides the algorithm's. It is empty without an exit.
        offers: with an exit, (message, row, route, number, factor, is default) per possible route.
    """

    code: Ints
    at_seq: Longs
    wanted: Longs
    offers: Longs


def _estimate_steps(steps: Steps, *_: object) -> int:
    return 3 * STEPS_PER_MESSAGE * len(steps.code)


# One function on purpose, like the loop in `choose`.
@compiled_unless_small(_estimate_steps)
def walk(  # noqa: C901, PLR0912, PLR0913, PLR0917
    steps: Steps,
    messages: Walkers,
    nodes: Nodes,
    legs: Legs,
    choices: Choices,
    histories: Histories,
    binding_ttl: int,
) -> int:
    """Walk the messages one after the other, and return the number of `offers`.

    `choices` has the plans of all queue managers. The result is NO_LEG if a binding has a route
    that the transition table lacks.
    """
    code, at_seq, wanted, offers = steps
    starts, put_time, turn, first_row, id_hash, recorded, first_key, key_node, keys = messages[:-2]
    qmgrs, plans, snapshots, places, takes_turn, first_leg, first_bound, has_handle = nodes
    choice_start, route_start, channel, weight, _, mruc, by_factor, local_route = choices
    counter, balance, brought, pending, key_route, key_time = histories[:6]
    first_channel, arrivals, turns, (last_turn, restarts, kept_route, opened_in) = histories[6:]
    to, of_leg, of_route, cases, (crossed, idle, stopped, leg_route, handles) = legs
    traits, records = messages.traits, messages.records
    record_of, is_open, last_route = records.record, records.is_open, len(records.routes) - 1
    increment, trail = LARGEST_STEP // weight, np.empty(MAX_HOPS, np.int32)
    other_weights = np.concatenate((np.zeros(1, np.int64), np.cumsum(weight != DEFAULT_WEIGHT)))
    offered = 0
    for message in range(starts.shape[0]):
        node, row, hop, counts = starts[message], first_row[message], 0, True
        leg = NO_LEG
        while node != NO_NODE:
            if hop and traits.shape[0]:
                node = _node_for_name(node, traits[message] // PAIR, cases)
            qmgr, plan = qmgrs[node], plans[node]
            flags, number = 0, 0
            for earlier in range(hop):
                if trail[earlier] == places[node]:
                    flags = CAME_BACK
            trail[hop] = places[node]
            if hop:
                arrivals[qmgr] += 1
                number = arrivals[qmgr]
                turns[qmgr, FIRST_ARRIVAL] = min(turns[qmgr, FIRST_ARRIVAL], turn[message])
                turns[qmgr, LAST_ARRIVAL] = turn[message]
                credible = min(put_time[message], turn[message])
                turns[qmgr, NEWEST_PUT] = max(turns[qmgr, NEWEST_PUT], credible)
                counts = counts and takes_turn[node]
                if counts and recorded.shape[0]:
                    put = id_hash[message] ^ qmgr
                    counts = recorded[np.searchsorted(recorded, put) % recorded.shape[0]] != put
            chooses = route_start[choice_start[plan + 1]] > route_start[choice_start[plan]]
            if snapshots[node] > brought[qmgr]:
                chooses |= pending[qmgr, brought[qmgr] + 1 : snapshots[node] + 1].any()
                own = balance[first_channel[qmgr] : first_channel[qmgr + 1]]
                apply_resets(brought[qmgr], snapshots[node], pending[qmgr], own)
                brought[qmgr] = snapshots[node]
            if hop and chooses:
                turns[qmgr, FIRST_CHOICE] = min(turns[qmgr, FIRST_CHOICE], turn[message])
                turns[qmgr, LAST_CHOICE] = turn[message]
            handle, bound_leg = NO_KEY, NO_LEG
            if hop and counts and crossed[leg] != NO_CHANNEL:
                inbound = crossed[leg]
                if last_turn[inbound] < max(turn[message] - idle[leg], stopped[leg]):
                    restarts[inbound] += 1
                last_turn[inbound] = max(last_turn[inbound], turn[message])
                if has_handle[node]:
                    handle = int(np.searchsorted(handles, inbound * PAIR + places[node]))
                    if opened_in[handle] == restarts[inbound]:
                        for other in range(first_bound[node], first_leg[node + 1]):
                            if leg_route[other] == kept_route[handle]:
                                bound_leg = other
                    opened_in[handle] = restarts[inbound]
            hop += 1
            key = NO_KEY
            for at in range(first_key[message], first_key[message + 1]):
                if counts and key_node[at] == node:
                    key = keys[at]
            time, record, bound_route = put_time[message], NO_RECORD, NOT_CHOSEN
            if record_of.shape[0] and (
                max(key, handle) > NO_KEY or (hop == 1 and is_open[message])
            ):
                record = record_of[message]
            if bound_leg != NO_LEG:
                bound_route = last_route - leg_route[bound_leg]
            if key != NO_KEY and renew_binding(key, time, binding_ttl, key_route, key_time):
                bound_route = key_route[key]
                bound_to = of_route[bound_route, 0], of_route[bound_route, 1]
                bound_leg = _bound_leg(first_bound[node], first_leg[node + 1], bound_to, of_leg)
                if bound_leg == NO_LEG:
                    return NO_LEG
            if bound_leg != NO_LEG and record != NO_RECORD:
                begin, end = route_start[choice_start[plan]], route_start[choice_start[plan] + 1]
                if shows_route(records, record, bound_route):
                    flags |= WAS_RECORDED
                elif has_reopened(records, record, bound_route, begin, end):
                    bound_leg = NO_LEG
            if bound_leg != NO_LEG:
                leg = _leg_for(bound_leg, traits[message], cases) if traits.shape[0] else bound_leg
                code[row], at_seq[row] = CODES_PER_LEG * leg + flags, number
                row, node = row + 1, to[leg]
                continue
            leg = choice_leg = first_leg[node]
            for choice in range(choice_start[plan], choice_start[plan + 1]):
                begin, end = route_start[choice], route_start[choice + 1]
                route = begin
                is_weighted = by_factor or other_weights[end] > other_weights[begin]
                if end - begin > mruc[plan]:
                    route = _best_recent_route(begin, end, choices, mruc[plan], balance)
                else:
                    for other in range(begin + 1, end):
                        lead = balance[channel[route], 1] - balance[channel[other], 1]
                        if not (is_weighted and lead):
                            lead = balance[channel[route], 0] - balance[channel[other], 0]
                        if lead > 0:
                            route = other
                if record != NO_RECORD:
                    shown = shown_routes(records, record, begin, end)
                    if len(shown) or shows_route(records, record, local_route[plan]):
                        flags |= WAS_RECORDED
                    if len(shown) and route not in shown:
                        route = _best_route(shown, channel, balance, is_weighted)
                if wanted.shape[0] and counts and not flags & WAS_RECORDED:
                    for other in range(begin, end):
                        offers[offered, 0], offers[offered, 1] = message, row
                        offers[offered, 2], offers[offered, 5] = other, other == route
                        offers[offered, 3] = balance[channel[other], 0]
                        offers[offered, 4] = balance[channel[other], 1]
                        offered += 1
                    if begin <= wanted[row] < end:
                        route = wanted[row]
                if end > begin and counts:
                    counter[qmgr] += 1
                    balance[channel[route], 0] = counter[qmgr]
                    balance[channel[route], 1] += increment[route]
                if key != NO_KEY:
                    key_route[key] = route if end > begin else local_route[plan]
                    key_time[key] = time
                leg = choice_leg + route - begin
                if handle != NO_KEY:
                    kept_route[handle] = leg_route[leg]
                if traits.shape[0]:
                    leg = _leg_for(leg, traits[message], cases)
                choice_leg += max(end - begin, 1)
                code[row], at_seq[row] = CODES_PER_LEG * leg + flags, number
                row += 1
            node = to[leg]
    return offered


@internal
def _bound_leg(begin: int, end: int, route: tuple[int, int], of_leg: Ints) -> int:
    """Return the leg in a range that stands for a bound route, or NO_LEG."""
    found = NO_LEG
    for leg in range(begin, end):
        if of_leg[leg, 0] == route[0]:
            if of_leg[leg, 1] == route[1]:
                return leg
            if of_leg[leg, 1] == ANY_OBJECT:
                found = leg
        elif of_leg[leg, 0] == ANY_CHANNEL and found == NO_LEG:
            found = leg
    return found


@internal
def _leg_for(leg: int, traits: int, cases: Cases) -> int:
    """Return the case of a leg for a message's options and length."""
    exceeded, options = traits % PAIR // OPTION_CODES, traits % OPTION_CODES
    found = leg
    for at in range(cases.first_case[leg], cases.first_case[leg + 1]):
        if cases.of_leg[at, 0] >> options & 1 and exceeded >= cases.of_leg[at, 1]:
            found = cases.of_leg[at, 2]
    return found


@internal
def _node_for_name(node: int, name: int, cases: Cases) -> int:
    """Return the node for a message's queue name, if its queue manager tells that name apart."""
    for number in (name, cases.placeholder[name]):
        pair = np.int64(node) * PAIR + number
        at = np.searchsorted(cases.named, pair)
        if at < cases.named.shape[0] and cases.named[at] == pair:
            node = cases.named_node[at]
            break
    return node


@internal
def _best_recent_route(begin: int, end: int, choices: Choices, mruc: int, balance: Longs) -> int:
    """Choose among the routes that rule 15 keeps. Only their weights decide if factors count."""
    routes = begin + np.nonzero(recent_routes(begin, end, choices, mruc, balance[:, 0], -1))[0]
    is_weighted = choices.by_factor or (choices.weight[routes] != DEFAULT_WEIGHT).any()
    return _best_route(routes, choices.channel, balance, bool(is_weighted))


@internal
def _best_route(routes: Longs, channel: Ints, balance: Longs, is_weighted: bool) -> int:  # noqa: FBT001
    best, lowest = NOT_CHOSEN, (0, 0)
    for route in routes:
        at = channel[route]
        standing = (balance[at, 1] if is_weighted else 0, balance[at, 0])
        if best == NOT_CHOSEN or standing < lowest:
            best, lowest = int(route), standing
    return best
