"""Walk each message to the end of its path, with one balancing history per queue manager.

Only publications have several legs in one hop, and these end there, so a path needs no stack.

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
    is_recorded,
    keep_recent_routes,
    renew_binding,
    route_range,
)
from clwl_spark.mq.algorithm.compiled import compiled_unless_small, inlined
from clwl_spark.mq.algorithm.records import (
    NO_RECORD,
    Records,
    has_reopened,
    shows_route,
    shows_usable_route,
)
from clwl_spark.mq.algorithm.standings import ALL_BITS, FACTOR, SEQ_NUMBER, is_preferred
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
CAME_BACK = 1
WAS_RECORDED = 2
CODES_PER_LEG = 4
"""The code of a step is its leg times CODES_PER_LEG, plus these flags."""
FIRST_ARRIVAL, LAST_ARRIVAL, FIRST_CHOICE, LAST_CHOICE, NEWEST_PUT = range(5)
"""The columns of `Histories.turns`."""
OFFER_MESSAGE, OFFER_ROW, OFFER_ROUTE, OFFER_SEQ_NUMBER, OFFER_FACTOR, OFFER_IS_DEFAULT = range(6)
"""The columns of `Steps.offers`."""
_CASE_OPTIONS, _CASE_EXCEEDED, _CASE_LEG = range(3)
"""The columns of `Cases.of_leg`."""
_CHANNEL, _OBJECT = range(2)
"""The columns of `Legs.of_leg` and `Legs.of_route`."""
_UNPLANNED_LEG = -2
"""The leg of a bound route that the transition table lacks."""
_CLOSED = -2
"""The route of a handle that is being opened. It matches no leg, and the choice replaces it."""


class Nodes(NamedTuple):
    """The nodes of a transition table.

    A node is a put on one queue manager, with everything that decides how it continues.

    Attributes:
        qmgr: index of the queue manager.
        plan: index of the plan.
        snapshot: position of the snapshot among all valid ones.
        place: equal for puts to the same names on the same queue manager.
        takes_turn: False where the message never gets, so the hop changes no history.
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

    A leg is a node with one of its routes, and leads to the next node or to none.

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
    newest_snapshot: Longs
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


class _Workspace(NamedTuple):
    """The arrays that a walk computes once, or uses as scratch space.

    Attributes:
        factor_step: (routes,) what choosing each route adds to its channel's factor.
        weighted_before: (routes + 1,) how many earlier routes have a weight other than the default.
        is_kept: (routes,) scratch space for rule 15.
        trail: the places of the current message's hops so far.
        offer_count: (1,) the rows of `Steps.offers` that are filled.
    """

    factor_step: Longs
    weighted_before: Longs
    is_kept: Flags
    trail: Ints
    offer_count: Longs


class _Hop(NamedTuple):
    """One message on one node.

    Attributes:
        at_seq: as in `Steps`.
        flags: CAME_BACK, or 0.
        counts: the hop changes the history. It does not if the message never gets here, or if this
            put is routed as a message of its own.
        key: the binding key of the application's handle or of the group, or NO_KEY.
        handle: the receiving channel's handle, or NO_KEY.
        record: the record whose route the message follows, or NO_RECORD.
    """

    message: int
    node: int
    at_seq: int
    flags: int
    counts: bool
    key: int
    handle: int
    record: int


def _estimate_steps(steps: Steps, *_: object) -> int:
    """Estimate the loop iterations of a walk, to decide if numba should compile."""
    return 3 * STEPS_PER_MESSAGE * len(steps.code)


@compiled_unless_small(_estimate_steps)
def walk(  # noqa: PLR0913, PLR0917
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
    weighted_so_far = np.cumsum(choices.weight != DEFAULT_WEIGHT)
    workspace = _Workspace(
        factor_step=LARGEST_STEP // choices.weight,
        weighted_before=np.concatenate((np.zeros(1, np.int64), weighted_so_far)),
        is_kept=np.empty(len(choices.weight), np.bool_),
        trail=np.empty(MAX_HOPS, np.int32),
        offer_count=np.zeros(1, np.int64),
    )
    return _walk_messages(steps, messages, nodes, legs, choices, histories, binding_ttl, workspace)


@inlined
def _walk_messages(  # noqa: C901, PLR0913, PLR0917
    steps: Steps,
    messages: Walkers,
    nodes: Nodes,
    legs: Legs,
    choices: Choices,
    histories: Histories,
    binding_ttl: int,
    workspace: _Workspace,
) -> int:
    """Follow each message from node to node, and write a row of `steps` for each leg."""
    has_cases = len(messages.traits) > 0
    has_own_messages = len(messages.recorded) > 0
    for message in range(len(messages.node)):
        # Plain Python computes much faster with its own integers than with NumPy's.
        node = int(messages.node[message])
        row = int(messages.first[message])
        turn = messages.turn[message]
        hops_done = 0
        leg = NO_LEG
        counts = True

        while node != NO_NODE:
            # Every put but the first is made by the channel of the previous leg.
            is_first = hops_done == 0
            at_seq = 0
            handle = NO_KEY
            if not is_first:
                if has_cases:
                    node = _node_for_name(node, messages.traits[message], legs.cases)
                qmgr = int(nodes.qmgr[node])
                at_seq = _count_arrival(qmgr, turn, messages.put_time[message], histories)
                if _uses_history(node, nodes, choices, histories):
                    _note_history_use(qmgr, turn, histories.turns)
                counts = counts and bool(nodes.takes_turn[node])
                if has_own_messages and _is_own_message(message, qmgr, messages):
                    counts = False
                if counts:
                    handle = _cross_channel(leg, node, turn, nodes, legs.crossings, histories)
            _reach_snapshot(int(nodes.qmgr[node]), nodes.snapshot[node], histories)

            flags = _visit(nodes.place[node], hops_done, workspace.trail)
            key = _binding_key(message, node, messages) if counts else NO_KEY
            can_be_bound = key != NO_KEY or handle != NO_KEY
            record = _record_to_follow(message, messages.records, can_be_bound, is_first)
            hop = _Hop(message, node, at_seq, flags, counts, key, handle, record)

            leg = NO_LEG
            if can_be_bound:
                leg = _follow_binding(
                    hop, row, steps, messages, nodes, legs, choices, histories, binding_ttl
                )
            if leg == _UNPLANNED_LEG:
                return NO_LEG
            if leg == NO_LEG:
                leg, row = _choose_legs(
                    hop, row, steps, messages, nodes, legs, choices, histories, workspace
                )
            else:
                row += 1
            node = int(legs.to[leg])
            hops_done += 1
    return int(workspace.offer_count[0])


# Arriving at a node


@inlined
def _node_for_name(node: int, traits: int, cases: Cases) -> int:
    """Return the node that replaces a placeholder's for a message's queue name, or else `node`."""
    own_name = traits // PAIR
    for name in (own_name, cases.placeholder[own_name]):
        pair = np.int64(node) * PAIR + name
        position = np.searchsorted(cases.named, pair)
        if position < len(cases.named) and cases.named[position] == pair:
            return int(cases.named_node[position])
    return node


@inlined
def _count_arrival(qmgr: int, turn: int, put_time: int, histories: Histories) -> int:
    """Count a channel's put on a queue manager, and return its number there."""
    turns = histories.turns
    turns[qmgr, FIRST_ARRIVAL] = min(turns[qmgr, FIRST_ARRIVAL], turn)
    turns[qmgr, LAST_ARRIVAL] = turn
    credible_put_time = min(put_time, turn)
    turns[qmgr, NEWEST_PUT] = max(turns[qmgr, NEWEST_PUT], credible_put_time)
    histories.arrivals[qmgr] += 1
    return int(histories.arrivals[qmgr])


@inlined
def _uses_history(node: int, nodes: Nodes, choices: Choices, histories: Histories) -> bool:
    """Return whether a node has routes to choose from, or reaches a snapshot with a reset."""
    plan = int(nodes.plan[node])
    begin = choices.route_start[choices.choice_start[plan]]
    end = choices.route_start[choices.choice_start[plan + 1]]
    if end > begin:
        return True
    qmgr = nodes.qmgr[node]
    for position in range(histories.newest_snapshot[qmgr] + 1, nodes.snapshot[node] + 1):
        if histories.pending[qmgr, position]:
            return True
    return False


@inlined
def _note_history_use(qmgr: int, turn: int, turns: Longs) -> None:
    """Extend the span of turns in which channels' puts have used a queue manager's history."""
    turns[qmgr, FIRST_CHOICE] = min(turns[qmgr, FIRST_CHOICE], turn)
    turns[qmgr, LAST_CHOICE] = turn


@inlined
def _is_own_message(message: int, qmgr: int, messages: Walkers) -> bool:
    """Return whether the channel's put on this queue manager is routed as a message of its own."""
    recorded_puts = messages.recorded
    put = messages.id_hash[message] ^ qmgr
    position = np.searchsorted(recorded_puts, put)
    return bool(position < len(recorded_puts) and recorded_puts[position] == put)


@inlined
def _cross_channel(
    leg: int, node: int, turn: int, nodes: Nodes, crossings: Crossings, histories: Histories
) -> int:
    """Send a message over a leg's channel. Return the channel's handle on `node`, or NO_KEY."""
    channel = crossings.channel[leg]
    if channel == NO_CHANNEL:
        return NO_KEY

    # A channel that has been idle for too long, or has stopped, must start again.
    handles = histories.handles
    if handles.last_turn[channel] < max(turn - crossings.idle[leg], crossings.stopped[leg]):
        handles.starts[channel] += 1
    handles.last_turn[channel] = max(handles.last_turn[channel], turn)
    if not nodes.has_handle[node]:
        return NO_KEY

    # A channel that has started again opens the queue again, and so has no route yet.
    handle = int(np.searchsorted(crossings.handles, channel * PAIR + nodes.place[node]))
    if handles.opened_in[handle] != handles.starts[channel]:
        handles.opened_in[handle] = handles.starts[channel]
        handles.route[handle] = _CLOSED
    return handle


@inlined
def _reach_snapshot(qmgr: int, snapshot: int, histories: Histories) -> None:
    """Apply a queue manager's pending resets up to a snapshot, if that is newer than its last."""
    newest = histories.newest_snapshot[qmgr]
    if snapshot > newest:
        begin = histories.first_channel[qmgr]
        end = histories.first_channel[qmgr + 1]
        apply_resets(newest, snapshot, histories.pending[qmgr], histories.balance[begin:end])
        histories.newest_snapshot[qmgr] = snapshot


@inlined
def _visit(place: int, hops_done: int, trail: Ints) -> int:
    """Add a place to the message's trail. Return CAME_BACK if it has been there before, else 0."""
    trail[hops_done] = place
    for earlier in range(hops_done):
        if trail[earlier] == place:
            return CAME_BACK
    return 0


@inlined
def _binding_key(message: int, node: int, messages: Walkers) -> int:
    """Return a message's binding key on a node, or NO_KEY."""
    key = NO_KEY
    for position in range(messages.first_key[message], messages.first_key[message + 1]):
        if messages.key_node[position] == node:
            key = messages.key[position]
    return key


@inlined
def _record_to_follow(message: int, records: Records, can_be_bound: bool, is_first: bool) -> int:  # noqa: FBT001
    """Return a message's record, or NO_RECORD. Only opens and groups follow theirs (P52)."""
    if len(records.record) and (can_be_bound or (is_first and records.is_open[message])):
        return int(records.record[message])
    return NO_RECORD


# Leaving it on a bound route


@inlined
def _follow_binding(  # noqa: PLR0913, PLR0917
    hop: _Hop,
    row: int,
    steps: Steps,
    messages: Walkers,
    nodes: Nodes,
    legs: Legs,
    choices: Choices,
    histories: Histories,
    binding_ttl: int,
) -> int:
    """Write the step of a message that is bound to a route, and return its leg.

    The result is NO_LEG if the message must choose, and _UNPLANNED_LEG if its route has no leg.
    """
    records = messages.records
    put_time = messages.put_time[hop.message]
    if hop.key != NO_KEY and renew_binding(
        hop.key, put_time, binding_ttl, histories.key_route, histories.key_time
    ):
        route = histories.key_route[hop.key]
        leg = _leg_of_bound_route(route, hop.node, nodes, legs)
        if leg == NO_LEG:
            return _UNPLANNED_LEG
    else:
        leg = _leg_of_handle(hop.handle, hop.node, nodes, legs.crossings, histories.handles)
        if leg == NO_LEG:
            return NO_LEG
        # The routes of channels' handles are numbered backwards from the records' last route.
        route = len(records.routes) - 1 - legs.crossings.route[leg]

    flags = hop.flags
    if hop.record != NO_RECORD:
        begin, end = route_range(choices, choices.choice_start[nodes.plan[hop.node]])
        if shows_route(records, hop.record, route):
            flags |= WAS_RECORDED
        elif has_reopened(records, hop.record, route, begin, end):
            return NO_LEG

    leg = _case_of_leg(leg, hop.message, messages.traits, legs.cases)
    _write_step(steps, row, leg, flags, hop.at_seq)
    return leg


@inlined
def _leg_of_bound_route(route: int, node: int, nodes: Nodes, legs: Legs) -> int:
    """Return the node's leg for a bound route, or NO_LEG.

    An exact match is best, then a leg for any object on that channel, then one for any channel.
    """
    channel = legs.of_route[route, _CHANNEL]
    dest_object = legs.of_route[route, _OBJECT]
    fallback = NO_LEG
    for leg in range(nodes.first_bound[node], nodes.first_leg[node + 1]):
        if legs.of_leg[leg, _CHANNEL] == channel:
            if legs.of_leg[leg, _OBJECT] == dest_object:
                return leg
            if legs.of_leg[leg, _OBJECT] == ANY_OBJECT:
                fallback = leg
        elif legs.of_leg[leg, _CHANNEL] == ANY_CHANNEL and fallback == NO_LEG:
            fallback = leg
    return fallback


@inlined
def _leg_of_handle(
    handle: int, node: int, nodes: Nodes, crossings: Crossings, handles: Handles
) -> int:
    """Return the node's leg for the route that a channel's handle keeps, or NO_LEG."""
    found = NO_LEG
    if handle != NO_KEY:
        for leg in range(nodes.first_bound[node], nodes.first_leg[node + 1]):
            if crossings.route[leg] == handles.route[handle]:
                found = leg
    return found


# Leaving it on a route that balancing chooses


@inlined
def _choose_legs(  # noqa: PLR0913, PLR0917
    hop: _Hop,
    row: int,
    steps: Steps,
    messages: Walkers,
    nodes: Nodes,
    legs: Legs,
    choices: Choices,
    histories: Histories,
    workspace: _Workspace,
) -> tuple[int, int]:
    """Make each choice of a node and write its step. Return the last leg, and the next free row."""
    plan = int(nodes.plan[hop.node])
    balance = histories.balance
    records = messages.records
    flags = hop.flags
    first_leg = int(nodes.first_leg[hop.node])
    leg = first_leg

    # A publication makes one choice for each of its copies. Any other put makes one.
    for choice in range(choices.choice_start[plan], choices.choice_start[plan + 1]):
        begin, end = route_range(choices, choice)
        has_weights = bool(workspace.weighted_before[end] > workspace.weighted_before[begin])
        is_weighted = choices.by_factor or has_weights
        if end - begin > choices.mruc[plan]:
            route = _best_recent_route(choice, choices.mruc[plan], choices, balance, workspace)
        else:
            route = _best_route(begin, end, choices.channel, balance, is_weighted)
        if hop.record != NO_RECORD:
            if not shows_usable_route(records, hop.record, route):
                shown = _best_shown_route(choice, hop, records, choices, balance, is_weighted)
                route = route if shown == NOT_CHOSEN else shown
            if is_recorded(route, plan, hop.record, records, choices):
                flags |= WAS_RECORDED
        if len(steps.wanted) and hop.counts and not flags & WAS_RECORDED:
            route = _offer_to_exit(hop, row, choice, route, steps, choices, balance, workspace)

        # A choice has a leg for each of its routes, or a single leg if it has none.
        leg = first_leg if route == NOT_CHOSEN else first_leg + route - begin
        first_leg += max(end - begin, 1)

        if route != NOT_CHOSEN and hop.counts:
            step = workspace.factor_step[route]
            _count_choice(int(nodes.qmgr[hop.node]), int(choices.channel[route]), step, histories)
        if hop.key != NO_KEY:
            bound_route = choices.local_route[plan] if route == NOT_CHOSEN else route
            histories.key_route[hop.key] = bound_route
            histories.key_time[hop.key] = messages.put_time[hop.message]
        if hop.handle != NO_KEY:
            histories.handles.route[hop.handle] = legs.crossings.route[leg]

        leg = _case_of_leg(leg, hop.message, messages.traits, legs.cases)
        _write_step(steps, row, leg, flags, hop.at_seq)
        row += 1
    return leg, row


@inlined
def _best_route(begin: int, end: int, channel: Ints, balance: Longs, is_weighted: bool) -> int:  # noqa: FBT001
    """Return the route that balancing picks from a range, or NOT_CHOSEN if that is empty."""
    if end == begin:
        return NOT_CHOSEN
    best_route = begin
    for route in range(begin + 1, end):
        if is_preferred(int(channel[route]), int(channel[best_route]), balance, is_weighted):
            best_route = route
    return best_route


@inlined
def _best_recent_route(
    choice: int, mruc: int, choices: Choices, balance: Longs, workspace: _Workspace
) -> int:
    """Return the route that balancing picks among those that rule 15 keeps."""
    is_kept = workspace.is_kept
    seq_numbers = balance[:, SEQ_NUMBER]
    is_weighted = keep_recent_routes(choice, mruc, choices, seq_numbers, ALL_BITS, is_kept)
    begin, end = route_range(choices, choice)
    best_route = NOT_CHOSEN
    for route in range(begin, end):
        if not is_kept[route]:
            continue
        if best_route == NOT_CHOSEN or is_preferred(
            choices.channel[route], choices.channel[best_route], balance, is_weighted
        ):
            best_route = route
    return best_route


@inlined
def _best_shown_route(
    choice: int,
    hop: _Hop,
    records: Records,
    choices: Choices,
    balance: Longs,
    is_weighted: bool,  # noqa: FBT001
) -> int:
    """Return the route that balancing picks among those that a record shows, or NOT_CHOSEN."""
    begin, end = route_range(choices, choice)
    best_route = NOT_CHOSEN
    for route in range(begin, end):
        if not shows_usable_route(records, hop.record, route):
            continue
        if best_route == NOT_CHOSEN or is_preferred(
            choices.channel[route], choices.channel[best_route], balance, is_weighted
        ):
            best_route = route
    return best_route


@inlined
def _offer_to_exit(  # noqa: PLR0913, PLR0917
    hop: _Hop,
    row: int,
    choice: int,
    default_route: int,
    steps: Steps,
    choices: Choices,
    balance: Longs,
    workspace: _Workspace,
) -> int:
    """List a choice's routes for the workload exit. Return the one it wants, or the default."""
    begin, end = route_range(choices, choice)
    for route in range(begin, end):
        offer = steps.offers[workspace.offer_count[0]]
        offer[OFFER_MESSAGE] = hop.message
        offer[OFFER_ROW] = row
        offer[OFFER_ROUTE] = route
        offer[OFFER_SEQ_NUMBER] = balance[choices.channel[route], SEQ_NUMBER]
        offer[OFFER_FACTOR] = balance[choices.channel[route], FACTOR]
        offer[OFFER_IS_DEFAULT] = route == default_route
        workspace.offer_count[0] += 1
    wanted_route: int = steps.wanted[row]
    return wanted_route if begin <= wanted_route < end else default_route


@inlined
def _count_choice(qmgr: int, channel: int, factor_step: int, histories: Histories) -> None:
    """Give a chosen channel its queue manager's next sequence number, and raise its factor."""
    seq_number = histories.counter[qmgr] + 1
    histories.counter[qmgr] = seq_number
    histories.balance[channel, SEQ_NUMBER] = seq_number
    histories.balance[channel, FACTOR] += factor_step


# Writing the step


@inlined
def _case_of_leg(leg: int, message: int, traits: Longs, cases: Cases) -> int:
    """Return the leg that replaces another for a message's options and length, or else `leg`."""
    if len(traits) == 0:
        return leg
    exceeded = traits[message] % PAIR // OPTION_CODES
    options = traits[message] % OPTION_CODES
    found = leg
    for case in range(cases.first_case[leg], cases.first_case[leg + 1]):
        fits_options = (cases.of_leg[case, _CASE_OPTIONS] >> options) & 1
        if fits_options and exceeded >= cases.of_leg[case, _CASE_EXCEEDED]:
            found = cases.of_leg[case, _CASE_LEG]
    return found


@inlined
def _write_step(steps: Steps, row: int, leg: int, flags: int, at_seq: int) -> None:
    steps.code[row] = CODES_PER_LEG * leg + flags
    steps.at_seq[row] = at_seq
