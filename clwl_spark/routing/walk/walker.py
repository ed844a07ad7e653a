"""Walk one batch's messages to the ends of their paths, in one task.

The first pass sorts each sender's messages and removes duplicates, as routing without hops does.
The second takes the messages of all senders in turn. It emits only integers, which `hop_rows` turns
into rows in other tasks.

Source: SEMANTICS 11 (turns).
"""

import json
from collections import defaultdict
from collections.abc import Iterator
from contextlib import closing
from dataclasses import fields
from itertools import pairwise
from typing import Any, Final

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray

from clwl_spark.errors import ExitFunctionError, LakeStateError
from clwl_spark.mq.algorithm.choose import NO_KEY, NOT_CHOSEN, Choices
from clwl_spark.mq.algorithm.records import NO_RECORDS
from clwl_spark.mq.algorithm.walk import (
    ANY_CHANNEL,
    ANY_OBJECT,
    CODES_PER_LEG,
    FIRST_ARRIVAL,
    FIRST_CHOICE,
    NEWEST_PUT,
    NO_LEG,
    NO_NODE,
    Handles,
    Histories,
    Legs,
    Nodes,
    Steps,
    Walkers,
    walk,
)
from clwl_spark.mq.vocabulary import Via
from clwl_spark.routing.choice.bucket import BucketBatch, by_sender, saved_blocks
from clwl_spark.routing.choice.message_exit import ExitInput, MessageExit, at_later_hops
from clwl_spark.routing.choice.recorded import RecordedPut
from clwl_spark.routing.choice.sender import EXIT_CHUNK_MESSAGES, NOT_DETERMINISTIC, ChoiceRows
from clwl_spark.routing.links.channel_handles import OpenHandles
from clwl_spark.routing.links.hops import UNKNOWN_ROUTE
from clwl_spark.routing.links.transitions import Transitions
from clwl_spark.routing.results.hop_rows import CODE, KIND_WALKED, STEPS
from clwl_spark.routing.results.output import RoutedBlock, count_by_reason
from clwl_spark.routing.state import Route, RoutingState, Span, as_tuples, serialize_state
from clwl_spark.routing.transport.blocks import (
    NAMES,
    OPTIONAL_KEYS,
    ROW,
    START,
    TRAITS,
    argsort_by_group,
    to_ipc,
)
from clwl_spark.routing.transport.scratch import Extent, TableFile
from clwl_spark.routing.transport.window import Payloads, Slice, Spool, Window, sort_window
from clwl_spark.routing.walk.turns import TURN, TurnOrder
from clwl_spark.spark.machine import peak_mib
from clwl_spark.tables import columns as c
from clwl_spark.tables.hops import AT_SEQ
from clwl_spark.tables.timestamps import DAY, FIRST, LAST

CUT_OFF: Final = "cut_off"
"""In a walked block's figures, the number of paths that the hop limit ended."""
ENDINGS: Final = "endings"
"""Likewise, the IDs of its endings that no earlier block had."""
_ID_HASH: Final = "id_hash"
_WINDOW: Final = [x.name for x in fields(Window) if x.name != "key"]
_USUAL_ROWS: Final = 8
"""A window has fewer messages if one of them can have more hops than this."""


class Walker(BucketBatch):
    """Routes a batch over all its hops. The bucket must have every sender and queue manager."""

    def __init__(self, table: Transitions, *batch: Any) -> None:  # noqa: ANN401
        """Take a transition table, followed by the arguments of `BucketBatch`."""
        super().__init__(*batch)
        plans, self._table = self._plans, table
        plan = np.array([plans.index[x] for x in table.plan_id.tolist()], np.int32)
        self._nodes = Nodes(
            plans.sender[plan],
            plan,
            table.snapshot,
            table.place,
            table.takes_turn,
            table.first_leg,
            table.first_bound,
            table.has_handle,
        )
        self._handles = OpenHandles(table.handles, self._states)
        self._legs = self._number_bound_routes()
        self._first_channel = np.cumsum([0, *(len(x.history.balance) for x in self._senders)])
        self._choices = self._all_choices()
        self._reached = np.array([x.own_newest for x in self._states.values()], np.int64)
        self._recorded = np.empty(0, np.int64)
        self._before_day: dict[int, tuple[int, Span, bytes]] = {}
        self._walked: dict[int, list[tuple[Extent, Extent]]] = defaultdict(list)
        self._endings = {0}

    def _number_bound_routes(self) -> Legs:
        channels: dict[tuple[Any, ...], int] = {}
        objects = {"": ANY_OBJECT}

        def numbers(route: Route) -> tuple[int, int]:
            channel = channels.setdefault((route[0], *route[2:]), len(channels))
            return channel, objects.setdefault(route[1], len(objects))

        of_leg = np.zeros((len(self._table.to), 2), np.int32)
        for leg, route in self._table.bound_routes.items():
            of_leg[leg] = ANY_CHANNEL if route == UNKNOWN_ROUTE else numbers(route)
        table = self._table
        routes = [*map(numbers, as_tuples(self._plans.routes))] if table.bound_routes else []
        of_route = np.array(routes, np.int32).reshape(-1, 2)
        return Legs(table.to, of_leg, of_route, table.cases, table.handles.crossings)

    def _all_choices(self) -> Choices:
        """Return the plans of all queue managers, with routes and channels numbered throughout."""
        plans = self._plans
        shift = (self._first_channel - plans.first_channel)[:-1]
        of_route = np.repeat(shift, np.diff(plans.first_planned_route))
        local = plans.local_route
        return Choices(
            plans.first_choice.astype(np.int32),
            plans.first_route.astype(np.int32),
            (plans.channel[: len(of_route)] + of_route).astype(np.int32),
            plans.weight,
            plans.is_local,
            plans.mruc,
            any(plans.by_factor),
            np.where(local == NOT_CHOSEN, local, local + plans.first_restored[plans.sender]),
        )

    def _route_messages(self, spool: Spool) -> Iterator[RoutedBlock]:
        payloads = Payloads(spool, self._form)
        size = spool.window * _USUAL_ROWS // max(_USUAL_ROWS, int(self._table.rows.max()))
        is_recorded = self._find_recorded_puts()
        with closing(TableFile()) as file:
            order = TurnOrder(file, size)
            for slices in spool.windows():
                self._sort(slices, payloads, order, is_recorded)
                yield from self._duplicates.drain()
            if self._duplicates.is_asking:
                return
            for window in order.windows():
                days = np.flatnonzero(np.diff(window[TURN].to_numpy() // DAY)) + 1
                chunks = range(0, len(window), EXIT_CHUNK_MESSAGES) if self._exit else [0]
                for start, end in pairwise(sorted({*chunks, *days.tolist(), len(window)})):
                    yield from self._walk_day(window[start:end], payloads, file)
            for at, extents in self._walked.items():
                messages, steps = (
                    pa.concat_tables(file.read(*x)) for x in zip(*extents, strict=True)
                )
                yield self._walked_block(at, messages, steps, spool)

    def _find_recorded_puts(self) -> NDArray[np.bool_]:
        """Flag the first nodes that are a channel's put with a choice, as a gateway's trace has."""
        plans, nodes = self._plans, self._nodes
        chooses = np.diff(plans.first_route[plans.first_choice]) > 0
        is_recorded: NDArray[np.bool_] = (chooses & (plans.plans[c.VIA].to_numpy() == Via.CLUSTER))[
            nodes.plan
        ]
        is_recorded[self._table.to[self._table.to != NO_NODE]] = False
        is_recorded[self._table.cases.named_node] = False
        return is_recorded

    def _sort(
        self,
        slices: list[Slice],
        payloads: Payloads,
        order: TurnOrder,
        is_recorded: NDArray[np.bool_],
    ) -> None:
        """Give the messages of one put_seq range their turns, without the duplicates."""
        keys = pa.concat_tables(x.keys for x in slices)
        node = keys[START].to_numpy()
        for x in slices:
            plan = self._nodes.plan[x.keys[START].to_numpy()]
            self._separate_opens[x.block] += self._bindings.binding_kinds(x.keys, plan)[1]
        # In place of its binding key, each message has its row of `keys`.
        rows = np.arange(len(node), dtype=np.int32)
        window = Window.of(slices, self._nodes.qmgr[node], self._nodes.plan[node], rows)
        window = self._duplicates.remove_from(sort_window(window, slices, payloads), payloads)
        if self._duplicates.is_asking or not len(window.plan):
            return
        turn = np.empty_like(window.put_time)
        for at, own in by_sender(window):
            reached = self._senders[at].turns(window.put_seq[own], window.put_time[own])
            turn[own] = np.maximum(reached, self._reached[at])
            self._reached[at] = turn[own.stop - 1]
        in_turn = np.argsort(turn, kind="stable")
        window = window.taken(in_turn)
        columns = {TURN: turn[in_turn], **{x: getattr(window, x) for x in _WINDOW}}
        columns[START] = node[window.key]
        if TRAITS in keys.column_names:
            columns[TRAITS] = keys[TRAITS].take(window.key)
        for name in (*OPTIONAL_KEYS, *NAMES) if self._table.bound_routes else ():
            if name in keys.column_names:
                kind = getattr(keys[name].type, "value_type", keys[name].type)
                columns[name] = keys[name].cast(kind).take(window.key)
        if is_recorded.any():
            ids = payloads.lookup_message_ids(window).to_numpy(zero_copy_only=False)
            columns[_ID_HASH] = hashes = pd.util.hash_array(ids, categorize=False).view(np.int64)
            is_known = is_recorded[columns[START]] & ids.astype(np.bool_)
            self._recorded = np.union1d(self._recorded, (hashes ^ window.sender)[is_known])
        order.add(pa.table(columns))

    def _walk_day(
        self, rows: pa.Table, payloads: Payloads, file: TableFile
    ) -> Iterator[RoutedBlock]:
        """Walk some messages whose turns are on one day. Yield the states from before that day."""
        node, turn = (rows[x].to_numpy().copy() for x in (START, TURN))
        window = Window(**{x: rows[x].to_numpy() for x in _WINDOW}, key=node)
        self._keep_states_before(int(turn[0]) // DAY)
        # Each message gets room for its longest path, next to the others of its block.
        by_block = argsort_by_group(window.block, turn)
        sizes = self._table.rows[node[by_block]]
        first = np.empty(len(node), np.int64)
        first[by_block] = starts = np.cumsum(sizes) - sizes
        steps, turns = self._take_steps(rows, window, first, payloads)
        late = np.empty(len(node), np.bool_)
        yield from self._note_turns(window, turn, turns, late)
        cells: dict[str, NDArray[Any]] = {CODE: steps.code, AT_SEQ: steps.at_seq}
        if not (is_used := steps.code != NO_LEG).all():
            sizes = np.add.reduceat(is_used, starts, dtype=np.int64)
            cells = {x: y[is_used] for x, y in cells.items()}
        own = {
            ROW: window.row[by_block],
            STEPS: sizes.astype(np.int32),
            c.OUT_OF_ORDER: late[by_block],
        }
        block, step = window.block[by_block], 0
        for start, end in pairwise([0, *(np.flatnonzero(np.diff(block)) + 1).tolist(), len(block)]):
            taken = slice(step, step := step + int(sizes[start:end].sum()))
            # Arrow would pad a slice with the next block's bytes, which differ in a repeated task.
            messages = file.write(pa.table({x: y[start:end] for x, y in own.items()}))
            hops = file.write(pa.table({x: y[taken] for x, y in cells.items()}))
            self._walked[int(block[start])].append((messages, hops))

    def _take_steps(
        self, rows: pa.Table, window: Window, first: NDArray[np.int64], payloads: Payloads
    ) -> tuple[Steps, NDArray[np.int64]]:
        """Run the kernel, and update histories and bindings. Also return `Histories.turns`."""
        plans, node = self._plans, window.key
        first_key, key_node, key = self._binding_keys(rows, node)
        # numba would compile the kernel again for Arrow's read-only arrays.
        hashes, traits = (
            rows[x].to_numpy().copy() if x in rows.column_names else np.empty(0, np.int64)
            for x in (_ID_HASH, TRAITS)
        )
        times = (window.put_time.copy(), rows[TURN].to_numpy().copy())
        records = NO_RECORDS
        if self._records:
            kept = reversed(self._table.handles.routes)
            records = self._records.of(window, [RecordedPut(x, y[0], y[2]) for x, y in kept])
        messages = Walkers(
            node, *times, first, hashes, self._recorded, first_key, key_node, key, traits, records
        )
        qmgr = self._nodes.qmgr[key_node]
        with self._bindings.lend_to_kernel(key[np.argsort(qmgr, kind="stable")]) as (route, time):
            owner = np.zeros(len(route), np.int32)
            owner[key[key != NO_KEY]] = qmgr[key != NO_KEY]
            bound = np.where(route == NOT_CHOSEN, route, plans.route_indexes(owner, route))
            steps, after = self._walk_until_stable(messages, (bound, time), window, payloads)
            route[:], time[:] = plans.route_numbers(owner, after.key_route), after.key_time
        for at, (sender, state) in enumerate(
            zip(self._senders, self._states.values(), strict=True)
        ):
            own = sender.history
            own.counter[0], own.brought[0] = after.counter[at], after.brought[at]
            own.balance[:] = after.balance[self._first_channel[at] : self._first_channel[at + 1]]
            own.pending[:] = after.pending[at]
            state.forwarded = state.forwarded._replace(arrivals=int(after.arrivals[at]))
        self._handles.arrays = after.handles
        return steps, after.turns

    def _update_state(self, at: int, state: RoutingState) -> None:
        super()._update_state(at, state)
        state.channel_handles = self._handles.of(self._plans.qmgrs[at], self._senders[at].reached)

    def _binding_keys(
        self, rows: pa.Table, node: NDArray[np.int32]
    ) -> tuple[NDArray[np.int64], NDArray[np.int32], NDArray[np.int32]]:
        """Number the keys that can bind each message on any hop: the last fields of `Walkers`."""
        if not self._table.bound_routes:
            return np.zeros(len(node) + 1, np.int64), node[:0], node[:0]
        codes, distinct = pd.factorize(node)
        of_start = [[x, *self._table.binding_nodes.get(x, ())] for x in distinct.tolist()]
        nodes = pa.array(of_start, pa.list_(pa.int32())).take(codes)
        key_node, message = np.array(nodes.flatten()), nodes.value_parent_indices().to_numpy()
        plan, is_first = self._nodes.plan[key_node], pa.array(key_node == node[message])
        puts = {x: rows[x].take(message) for x in OPTIONAL_KEYS}
        for name in (c.BIND, c.OPEN_ID):
            puts[name] = pc.if_else(is_first, puts[name], OPTIONAL_KEYS[name])
        for name in (x for x in NAMES if x in rows.column_names):
            planned = self._plans.plans[name]
            is_own = pc.equal(planned.take(plan), planned.take(self._nodes.plan[node[message]]))
            puts[name] = pc.if_else(is_own, rows[name].take(message), planned.take(plan))
        key, _ = self._bindings.number_keys([pa.table(puts)], [plan])
        return np.array(nodes.offsets, np.int64), key_node, key

    def _walk_until_stable(
        self,
        messages: Walkers,
        bound: tuple[NDArray[np.int64], NDArray[np.int64]],
        window: Window,
        payloads: Payloads,
    ) -> tuple[Steps, Histories]:
        """Walk on copies of the histories, again and again until a message exit accepts all routes.

        As in `routing.choice.sender`, each round fixes everything before the first changed answer.
        """
        size = int(self._table.rows[messages.node].sum())
        wanted = np.full(size if self._exit else 0, NOT_CHOSEN, np.int64)
        room = len(wanted) * int(np.diff(self._choices.route_start).max())
        offers = np.empty((room, len(ChoiceRows._fields)), np.int64)
        for _ in range(size + 2):
            steps = Steps(np.full(size, NO_LEG, np.int32), np.empty(size, np.int64), wanted, offers)
            after = self._copy_histories(*bound)
            count = walk(steps, messages, self._nodes, self._legs, self._choices, after, self._ttl)
            if count == NO_LEG:
                raise LakeStateError(
                    "the routing state changed after the batch was planned, and has a binding "
                    "with an unexpected route. Route the batch again"
                )
            if self._exit is None or not count:
                return steps, after
            offered = offers[:count]
            _, row, route, _, _, is_default = offered.T
            was_wanted = route == wanted[row]
            was_taken = np.where(np.isin(row, row[was_wanted]), was_wanted, is_default != 0)
            taken = self._ask_exit(self._exit, offered, steps.at_seq, window, payloads)
            if np.array_equal(taken, was_taken):
                return steps, after
            wanted[:] = NOT_CHOSEN
            wanted[row[taken & (is_default == 0)]] = route[taken & (is_default == 0)]
        raise ExitFunctionError(NOT_DETERMINISTIC)

    def _copy_histories(
        self, key_route: NDArray[np.int64], key_time: NDArray[np.int64]
    ) -> Histories:
        own = [x.history for x in self._senders]
        turns = np.full((len(own), NEWEST_PUT + 1), FIRST, np.int64)
        turns[:, [FIRST_ARRIVAL, FIRST_CHOICE]] = LAST + 1
        return Histories(
            np.concatenate([x.counter for x in own]),
            np.concatenate([x.balance for x in own]),
            np.concatenate([x.brought for x in own]),
            np.stack([x.pending for x in own]),
            key_route.copy(),
            key_time.copy(),
            self._first_channel,
            np.array([x.forwarded.arrivals for x in self._states.values()], np.int64),
            turns,
            Handles._make(x.copy() for x in self._handles.arrays),
        )

    def _ask_exit(
        self,
        exit_: MessageExit,
        offers: NDArray[np.int64],
        at_seq: NDArray[np.int64],
        window: Window,
        payloads: Payloads,
    ) -> NDArray[np.bool_]:
        """Return whether the exit takes each offered route. Each queue manager asks separately."""
        plans, taken = self._plans, np.empty(len(offers), np.bool_)
        blocks = [Slice(x, 0, payloads.spool.keys(x)) for x in np.unique(window.block).tolist()]
        first_puts = ExitInput(blocks, payloads).of(window)
        plan = np.searchsorted(plans.first_route[plans.first_choice], offers[:, 2], "right") - 1
        for at in np.unique(plans.sender[plan]).tolist():
            own = np.flatnonzero(plans.sender[plan] == at)
            message, row, route, number, factor, is_default = offers[own].T
            begins = np.diff(row, prepend=NO_LEG) != 0
            puts = first_puts.take(message[begins])
            puts = at_later_hops(puts, plans, plan[own][begins], at_seq[row[begins]])
            route = route - plans.first_planned_route[at]
            rows = ChoiceRows(np.cumsum(begins) - 1, row, route, number, factor, is_default != 0)
            taken[own] = exit_.of(plans, at, puts)(rows)
        return taken

    def _keep_states_before(self, day: int) -> None:
        """Serialize the states that have not reached a day. Only the walk shows which ones will."""
        for at, state in enumerate(self._states.values()):
            if state.span.newest // DAY < day and at not in self._before_day:
                if is_saved := state.is_used and self._form.saves_days:
                    self._update_state(at, state)
                payload = serialize_state(state) if is_saved else b""
                self._before_day[at] = state.highest_put_seq, state.span, payload

    def _note_turns(
        self,
        window: Window,
        turn: NDArray[np.int64],
        turns: NDArray[np.int64],
        late: NDArray[np.bool_],
    ) -> Iterator[RoutedBlock]:
        """Advance each queue manager's times, fill `late`, and yield the states that end a day."""
        order = argsort_by_group(window.sender, turn)
        sizes = np.bincount(window.sender, minlength=len(self._senders))
        ends, saved = np.cumsum(sizes), []
        for at in np.flatnonzero((sizes > 0) | (turns[:, FIRST_ARRIVAL] <= LAST)).tolist():
            qmgr, sender = self._plans.qmgrs[at], self._senders[at]
            own = order[ends[at] - sizes[at] : ends[at]]
            if at in self._before_day:
                put_seq, span, payload = self._before_day.pop(at)
                first = int(turn[own[:1]].min(initial=turns[at, FIRST_ARRIVAL]))
                oldest, newest = (None if x == FIRST else x for x in (span.oldest, span.newest))
                if payload:
                    saved.append((qmgr, put_seq, newest, span.after, oldest, first, payload))
                self._states[qmgr].begin_day(first)
            if len(own):
                sender.note_times(window.put_seq[own], window.put_time[own])
                late[own] = sender.late(window.put_seq[own])
            if turns[at, FIRST_ARRIVAL] <= LAST:
                sender.note_arrivals(*turns[at].tolist())
        yield from saved_blocks(saved)

    def _walked_block(
        self, at: int, messages: pa.Table, steps: pa.Table, spool: Spool
    ) -> RoutedBlock:
        """Return a block's steps, with the keys that its rows need in place of answers."""
        leg, is_first = steps[CODE].to_numpy() // CODES_PER_LEG, steps[AT_SEQ].to_numpy() == 0
        uses = np.bincount(leg, minlength=len(self._table.ending))
        endings = {*self._table.ending[uses > 0].tolist()} - self._endings
        self._endings |= endings
        late = np.repeat(messages[c.OUT_OF_ORDER].to_numpy(), messages[STEPS].to_numpy())
        figures = {
            ENDINGS: sorted(endings),
            "outcomes": int(np.count_nonzero(is_first)),
            "out_of_order": int(np.count_nonzero(late & is_first)),
            "own_opens": self._separate_opens[at],
            "by_reason": count_by_reason(self._table.reason, leg[is_first]),
            CUT_OFF: int(uses @ self._table.is_cut_off),
            "peak_mib": peak_mib(),
        }
        keys, block, compress = spool.read_keys(at), spool.blocks[at], self._form.compresses
        names = (c.PLAN_ID, *NAMES) if c.OBJECT_NAME in keys.column_names else ()
        return RoutedBlock(
            KIND_WALKED,
            block.messages - self._duplicates.rows[at],
            b"".join(to_ipc(x.combine_chunks(), compress=compress) for x in (messages, steps)),
            to_ipc(keys.select([c.PUT_SEQ, c.PUT_TIME, *names]), compress=compress),
            spool.payload(at),
            json.dumps(figures),
            block.split,
        )
