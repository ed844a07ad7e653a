"""Walk one batch's messages to the ends of their paths, in one task.

The first pass sorts each sender's messages and removes duplicates, as routing without hops does.
The second takes the messages of all senders in turn. It emits only integers, which `hop_rows` turns
into rows in other tasks.

A *node* is a put in the transition table, and a *leg* is one way in which it can continue or end.
A *step* is one hop of one message. The kernel `mq.algorithm.walk` takes the steps.

Source: SEMANTICS 11 (turns).
"""

import json
from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import closing
from dataclasses import fields
from functools import partial
from itertools import pairwise
from typing import Any, Final, NamedTuple

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray

from clwl_spark.errors import ExitFunctionError, LakeStateError
from clwl_spark.mq.algorithm.choose import NO_KEY, NOT_CHOSEN, Choices, Flags, Ints, Longs
from clwl_spark.mq.algorithm.records import NO_RECORDS, Records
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
from clwl_spark.routing.arrow_rows import as_tuples
from clwl_spark.routing.choice.bindings import BoundTo
from clwl_spark.routing.choice.bucket import (
    BucketBatch,
    BucketInput,
    SavedState,
    by_sender,
    saved_blocks,
)
from clwl_spark.routing.choice.exit_rounds import EXIT_CHUNK_MESSAGES, NOT_DETERMINISTIC, ChoiceRows
from clwl_spark.routing.choice.message_exit import ExitInput, MessageExit, at_later_hops
from clwl_spark.routing.choice.recorded import RecordedPut
from clwl_spark.routing.links.channel_handles import OpenHandles
from clwl_spark.routing.links.hops import UNKNOWN_ROUTE
from clwl_spark.routing.links.transitions import Transitions
from clwl_spark.routing.results.hop_rows import CODE, CUT_OFF, ENDINGS, KIND_WALKED, STEPS
from clwl_spark.routing.results.output import RoutedBlock, count_by_reason
from clwl_spark.routing.state import RoutingState, Span, serialize_state
from clwl_spark.routing.stored_bindings import Route
from clwl_spark.routing.transport.blocks import (
    NAMES,
    OPTIONAL_KEYS,
    ROW,
    START,
    TRAITS,
    argsort_by_group,
    equal_runs,
    to_ipc,
)
from clwl_spark.routing.transport.scratch import Extent, TableFile
from clwl_spark.routing.transport.window import Payloads, Slice, Spool, Window, sort_window
from clwl_spark.routing.walk.turns import TURN, TurnOrder
from clwl_spark.spark.machine import peak_mib
from clwl_spark.tables import columns as c
from clwl_spark.tables.hops import AT_SEQ
from clwl_spark.tables.timestamps import DAY, FIRST, LAST

_ID_HASH: Final = "id_hash"
_WINDOW_COLUMNS: Final = [field.name for field in fields(Window) if field.name != "key"]
_USUAL_STEPS: Final = 8
"""A window has fewer messages if one of them can take more steps than this."""


class _StateBeforeDay(NamedTuple):
    """A queue manager's state before a new day. `payload` is empty if it is not to be saved."""

    highest_put_seq: int
    span: Span
    payload: bytes


class _WalkedPart(NamedTuple):
    """Where some of a block's walked messages, and their steps, are in the temporary file."""

    messages: Extent
    steps: Extent


class _BindingKeys(NamedTuple):
    """The keys that can bind each message, one for each node at which it can be bound.

    Attributes:
        first: (messages + 1,) each message's range in the other two arrays.
        key: the number of the binding key at that node, or NO_KEY.
    """

    first: Longs
    node: Ints
    key: Ints


class _Offers(NamedTuple):
    """The columns of `Steps.offers`: a row for each route that a message exit may take."""

    message: Longs
    step: Longs
    route: Longs
    number: Longs
    factor: Longs
    is_default: Longs


class Walker(BucketBatch):
    """Routes a batch over all its hops. The bucket must have every sender and queue manager."""

    def __init__(self, transitions: Transitions, bucket: BucketInput) -> None:
        super().__init__(bucket)
        self._transitions = transitions
        self._nodes = self._build_nodes()
        self._legs = self._build_legs()
        self._handles = OpenHandles(transitions.handles, self._states)

        channel_counts = [len(sender.history.balance) for sender in self._senders]
        self._first_channel = np.cumsum([0, *channel_counts])
        self._choices = self._build_choices()

        self._latest_turn = np.array(
            [state.own_newest for state in self._states.values()], np.int64
        )
        """By sender, the turn that its own puts have reached."""
        self._recorded_puts = np.empty(0, np.int64)
        """The channels' puts that are messages of this batch, as in `Walkers.recorded`."""
        self._before_day: dict[int, _StateBeforeDay] = {}
        self._walked: dict[int, list[_WalkedPart]] = defaultdict(list)
        self._reported_endings = {0}  # 0 stands for no ending.

    def _build_nodes(self) -> Nodes:
        """Convert the table's nodes to the kernel's, which refer to this bucket's plans."""
        table = self._transitions
        plan_indexes = [self._plans.index[plan_id] for plan_id in table.plan_id.tolist()]
        plan = np.array(plan_indexes, np.int32)
        return Nodes(
            qmgr=self._plans.sender[plan],
            plan=plan,
            snapshot=table.snapshot,
            place=table.place,
            takes_turn=table.takes_turn,
            first_leg=table.first_leg,
            first_bound=table.first_bound,
            has_handle=table.has_handle,
        )

    def _build_legs(self) -> Legs:
        """Build the kernel's legs, with numbers by which it finds the leg of a bound route."""
        table = self._transitions
        channel_numbers: dict[tuple[str, str, str, bool], int] = {}
        object_numbers = {"": ANY_OBJECT}

        def number_route(route: Route) -> tuple[int, int]:
            dest_qmgr, dest_object, channel, cluster, is_local = route
            channel_key = (dest_qmgr, channel, cluster, is_local)
            channel_number = channel_numbers.setdefault(channel_key, len(channel_numbers))
            object_number = object_numbers.setdefault(dest_object, len(object_numbers))
            return channel_number, object_number

        of_leg = np.zeros((len(table.to), 2), np.int32)
        for leg, route in table.bound_routes.items():
            of_leg[leg] = ANY_CHANNEL if route == UNKNOWN_ROUTE else number_route(route)

        # If no leg is bound, the kernel never looks a route up.
        routes = as_tuples(self._plans.routes) if table.bound_routes else ()
        of_route = np.array([number_route(route) for route in routes], np.int32).reshape(-1, 2)
        return Legs(table.to, of_leg, of_route, table.cases, table.handles.crossings)

    def _build_choices(self) -> Choices:
        """Return the plans of all queue managers, with routes and channels numbered throughout."""
        plans = self._plans
        # A history also has the channels of the stored state, so each sender's channels move up.
        shift_by_sender = (self._first_channel - plans.first_channel)[:-1]
        shift = np.repeat(shift_by_sender, np.diff(plans.first_planned_route))
        channel = plans.channel[: len(shift)] + shift

        local_route = plans.local_route + plans.first_restored[plans.sender]
        return Choices(
            choice_start=plans.first_choice.astype(np.int32),
            route_start=plans.first_route.astype(np.int32),
            channel=channel.astype(np.int32),
            weight=plans.weight,
            is_local=plans.is_local,
            mruc=plans.mruc,
            by_factor=any(plans.by_factor),
            local_route=np.where(plans.local_route == NOT_CHOSEN, NOT_CHOSEN, local_route),
        )

    def _route_messages(self, spool: Spool) -> Iterator[RoutedBlock]:
        """Sort all messages by turn, walk them, and yield each block's steps."""
        payloads = Payloads(spool, self._form)
        most_steps = max(_USUAL_STEPS, int(self._transitions.rows.max()))
        window_size = spool.window * _USUAL_STEPS // most_steps
        is_channel_put = self._find_channel_puts()

        with closing(TableFile()) as file:
            order = TurnOrder(file, window_size)
            for slices in spool.windows():
                self._add_to_order(slices, payloads, order, is_channel_put)
                yield from self._duplicates.drain()
            if self._duplicates.is_asking:
                return

            for rows in order.windows():
                for part in self._split_into_days(rows):
                    yield from self._walk_day(part, payloads, file)

            for block, parts in self._walked.items():
                messages = pa.concat_tables(file.read(*(part.messages for part in parts)))
                steps = pa.concat_tables(file.read(*(part.steps for part in parts)))
                yield self._walked_block(block, messages, steps, spool)

    def _find_channel_puts(self) -> Flags:
        """Flag the first nodes at which a channel puts a message and MQ chooses a route.

        A gateway's trace records such puts as messages of their own.
        """
        plans = self._plans
        table = self._transitions
        has_routes = np.diff(plans.first_route[plans.first_choice]) > 0
        is_by_channel = plans.plans[c.VIA].to_numpy() == Via.CLUSTER
        is_channel_put: Flags = (has_routes & is_by_channel)[self._nodes.plan]

        # A node that another leads to, or that replaces another, is not a first one.
        is_channel_put[table.to[table.to != NO_NODE]] = False
        is_channel_put[table.cases.named_node] = False
        return is_channel_put

    def _add_to_order(
        self, slices: list[Slice], payloads: Payloads, order: TurnOrder, is_channel_put: Flags
    ) -> None:
        """Add the messages of one put_seq range to `order`, without the duplicates."""
        self._count_separate_opens(slices)
        keys = pa.concat_tables(part.keys for part in slices)
        node = keys[START].to_numpy()

        # In place of its binding key, each message has its row of `keys`.
        key_rows = np.arange(len(node), dtype=np.int32)
        window = Window.of(slices, self._nodes.qmgr[node], self._nodes.plan[node], key_rows)
        window = sort_window(window, slices, payloads)
        window = self._duplicates.remove_from(window, payloads)
        if self._duplicates.is_asking or not len(window.plan):
            return

        turn = self._assign_turns(window)
        by_turn = np.argsort(turn, kind="stable")
        window = window.taken(by_turn)
        columns = {
            TURN: turn[by_turn],
            **{name: getattr(window, name) for name in _WINDOW_COLUMNS},
            START: node[window.key],
            **self._keys_for_later_hops(keys, window.key),
        }
        if is_channel_put.any():
            is_recorded = is_channel_put[columns[START]]
            columns[_ID_HASH] = self._note_recorded_puts(window, is_recorded, payloads)
        order.add(pa.table(columns))

    def _count_separate_opens(self, slices: Sequence[Slice]) -> None:
        """Count, by block, the messages that are put ON_OPEN without an open_id."""
        for part in slices:
            plan = self._nodes.plan[part.keys[START].to_numpy()]
            kinds = self._bindings.binding_kinds(part.keys, plan)
            self._separate_opens[part.block] += kinds.separate_opens

    def _assign_turns(self, window: Window) -> Longs:
        """Return the turn of each of some sorted messages, continuing from earlier windows."""
        turn = np.empty_like(window.put_time)
        for sender, rows in by_sender(window):
            reached = self._senders[sender].turns(window.put_seq[rows], window.put_time[rows])
            turn[rows] = np.maximum(reached, self._latest_turn[sender])
            self._latest_turn[sender] = turn[rows.stop - 1]
        return turn

    def _keys_for_later_hops(self, keys: pa.Table, rows: Ints) -> dict[str, pa.ChunkedArray]:
        """Take, for some rows of `keys`, the columns that select legs and that bind messages."""
        columns = {}
        if TRAITS in keys.column_names:
            columns[TRAITS] = keys[TRAITS].take(rows)
        if not self._transitions.bound_routes:
            return columns
        for name in (*OPTIONAL_KEYS, *NAMES):
            if name in keys.column_names:
                column = keys[name]
                if pa.types.is_dictionary(column.type):  # Each block has its own dictionary.
                    column = column.cast(column.type.value_type)
                columns[name] = column.take(rows)
        return columns

    def _note_recorded_puts(self, window: Window, is_recorded: Flags, payloads: Payloads) -> Longs:
        """Add the flagged messages to `_recorded_puts`, and return the hash of every message's ID.

        The kernel uses both so that a put that a gateway recorded is not balanced twice.
        """
        ids = payloads.lookup_message_ids(window).to_numpy(zero_copy_only=False)
        hashes: Longs = pd.util.hash_array(ids, categorize=False).view(np.int64)
        has_id = ids.astype(np.bool_)
        recorded = (hashes ^ window.sender)[is_recorded & has_id]
        self._recorded_puts = np.union1d(self._recorded_puts, recorded)
        return hashes

    def _split_into_days(self, rows: pa.Table) -> Iterator[pa.Table]:
        """Cut messages where their turns reach a new day, and into chunks for a message exit."""
        day = rows[TURN].to_numpy() // DAY
        day_starts = np.flatnonzero(np.diff(day)) + 1
        cuts = {0, *day_starts.tolist(), len(rows)}
        if self._exit:
            cuts.update(range(0, len(rows), EXIT_CHUNK_MESSAGES))
        for start, end in pairwise(sorted(cuts)):
            yield rows[start:end]

    def _walk_day(
        self, rows: pa.Table, payloads: Payloads, file: TableFile
    ) -> Iterator[RoutedBlock]:
        """Walk some messages whose turns are on one day. Yield the states from before that day."""
        node = _writable(rows, START)
        turn = _writable(rows, TURN)
        window = Window(**{name: rows[name].to_numpy() for name in _WINDOW_COLUMNS}, key=node)
        self._keep_states_before(int(turn[0]) // DAY)

        # Each message gets room for its longest path, next to the others of its block.
        by_block = argsort_by_group(window.block, turn)
        room = self._transitions.rows[node[by_block]]
        first_step = np.empty(len(node), np.int64)
        first_step[by_block] = np.cumsum(room) - room
        steps, arrival_turns = self._take_steps(rows, window, first_step, payloads)

        is_late, saved = self._note_turns(window, turn, arrival_turns)
        yield from saved_blocks(saved)

        step_counts, step_columns = _drop_unused_steps(steps, room)
        message_columns = {
            ROW: window.row[by_block],
            STEPS: step_counts.astype(np.int32),
            c.OUT_OF_ORDER: is_late[by_block],
        }
        self._write_by_block(window.block[by_block], message_columns, step_columns, file)

    def _write_by_block(
        self,
        block: Ints,
        message_columns: dict[str, NDArray[Any]],
        step_columns: dict[str, NDArray[Any]],
        file: TableFile,
    ) -> None:
        """Write messages and their steps, which are both sorted by block, to the temporary file."""
        first_step = 0
        for message_rows in equal_runs(block):
            step_count = int(message_columns[STEPS][message_rows].sum())
            step_rows = slice(first_step, first_step + step_count)
            first_step += step_count
            # The arrays are sliced, and not an Arrow table. Arrow would pad a slice with the next
            # block's bytes, which differ in a repeated task.
            messages = {name: cells[message_rows] for name, cells in message_columns.items()}
            steps = {name: cells[step_rows] for name, cells in step_columns.items()}
            part = _WalkedPart(file.write(pa.table(messages)), file.write(pa.table(steps)))
            self._walked[int(block[message_rows.start])].append(part)

    def _take_steps(
        self, rows: pa.Table, window: Window, first_step: Longs, payloads: Payloads
    ) -> tuple[Steps, Longs]:
        """Run the kernel, and update histories and bindings. Also return `Histories.turns`."""
        node = window.key
        keys = self._binding_keys(rows, node)
        messages = Walkers(
            node=node,
            put_time=window.put_time.copy(),
            turn=_writable(rows, TURN),
            first=first_step,
            id_hash=_writable(rows, _ID_HASH),
            recorded=self._recorded_puts,
            first_key=keys.first,
            key_node=keys.node,
            key=keys.key,
            traits=_writable(rows, TRAITS),
            records=self._read_records(window),
        )

        qmgr = self._nodes.qmgr[keys.node]
        keys_by_qmgr = keys.key[np.argsort(qmgr, kind="stable")]
        with self._bindings.lend_to_kernel(keys_by_qmgr) as bound:
            is_key = keys.key != NO_KEY
            owner = np.zeros(len(bound.route), np.int32)
            owner[keys.key[is_key]] = qmgr[is_key]

            # Bindings number the routes of each queue manager separately; this kernel does not.
            route = self._plans.route_indexes(owner, bound.route)
            route = np.where(bound.route == NOT_CHOSEN, NOT_CHOSEN, route)
            steps, histories = self._walk_until_stable(
                messages, BoundTo(route, bound.time), window, payloads
            )
            bound.route[:] = self._plans.route_numbers(owner, histories.key_route)
            bound.time[:] = histories.key_time

        self._adopt_histories(histories)
        return steps, histories.turns

    def _read_records(self, window: Window) -> Records:
        """Read the routes that MQ recorded for some messages, if the batch has any."""
        if not self._records:
            return NO_RECORDS
        handle_routes = [
            RecordedPut(qmgr, dest_qmgr, channel)
            for qmgr, (dest_qmgr, _, channel, _, _) in reversed(self._transitions.handles.routes)
        ]
        return self._records.of(window, handle_routes)

    def _binding_keys(self, rows: pa.Table, node: Ints) -> _BindingKeys:
        """Number the keys that can bind each message on any hop. `node` has their first nodes."""
        if not self._transitions.bound_routes:
            return _BindingKeys(np.zeros(len(node) + 1, np.int64), node[:0], node[:0])

        # List the nodes once for each distinct first node, and then repeat the lists.
        list_index, first_nodes = pd.factorize(node)
        later_nodes = self._transitions.binding_nodes
        node_lists = [[first, *later_nodes.get(first, ())] for first in first_nodes.tolist()]
        nodes_by_message = pa.array(node_lists, pa.list_(pa.int32())).take(list_index)
        key_node = np.array(nodes_by_message.flatten())
        message = nodes_by_message.value_parent_indices().to_numpy()

        puts = self._puts_at(key_node, node[message], rows, message)
        key, _ = self._bindings.number_keys([puts], [self._nodes.plan[key_node]])
        return _BindingKeys(np.array(nodes_by_message.offsets, np.int64), key_node, key)

    def _puts_at(self, node: Ints, first_node: Ints, rows: pa.Table, message: Longs) -> pa.Table:
        """Return the bind option, IDs and names of the put that each `message` makes at a node."""
        puts = {name: rows[name].take(message) for name in OPTIONAL_KEYS}

        # A later put is a channel's. It keeps the group, but not the application's MQOPEN.
        is_first = pa.array(node == first_node)
        for name in (c.BIND, c.OPEN_ID):
            puts[name] = pc.if_else(is_first, puts[name], OPTIONAL_KEYS[name])

        # A name that has not changed since the first put may be a placeholder for the real one.
        for name in NAMES:
            if name in rows.column_names:
                planned_names = self._plans.plans[name]
                planned = planned_names.take(self._nodes.plan[node])
                is_unchanged = pc.equal(planned, planned_names.take(self._nodes.plan[first_node]))
                puts[name] = pc.if_else(is_unchanged, rows[name].take(message), planned)
        return pa.table(puts)

    def _walk_until_stable(
        self, messages: Walkers, bound: BoundTo, window: Window, payloads: Payloads
    ) -> tuple[Steps, Histories]:
        """Walk on copies of the histories, repeatedly until a message exit accepts all routes.

        As in `exit_rounds`, each round fixes everything before the first changed answer. Without
        an exit there is only one round.
        """
        max_steps = int(self._transitions.rows[messages.node].sum())
        overrides = np.full(max_steps if self._exit else 0, NOT_CHOSEN, np.int64)
        max_offers = len(overrides) * int(np.diff(self._choices.route_start).max())
        offer_buffer = np.empty((max_offers, len(_Offers._fields)), np.int64)

        for _ in range(max_steps + 2):
            code = np.full(max_steps, NO_LEG, np.int32)
            steps = Steps(code, np.empty(max_steps, np.int64), overrides, offer_buffer)
            histories = self._copy_histories(bound)
            offer_count = walk(
                steps, messages, self._nodes, self._legs, self._choices, histories, self._ttl
            )
            if offer_count == NO_LEG:
                raise LakeStateError(
                    "the routing state changed after the batch was planned, and has a binding "
                    "with an unexpected route. Route the batch again"
                )
            if self._exit is None or not offer_count:
                return steps, histories

            offers = _Offers(*offer_buffer[:offer_count].T)
            is_selected = self._ask_exit(self._exit, offers, steps.at_seq, window, payloads)
            if np.array_equal(is_selected, _was_taken(offers, overrides)):
                return steps, histories

            is_override = is_selected & (offers.is_default == 0)
            overrides[:] = NOT_CHOSEN
            overrides[offers.step[is_override]] = offers.route[is_override]
        raise ExitFunctionError(NOT_DETERMINISTIC)

    def _copy_histories(self, bound: BoundTo) -> Histories:
        """Copy the histories of all queue managers into the arrays that the kernel changes."""
        histories = [sender.history for sender in self._senders]
        arrivals = [state.forwarded.arrivals for state in self._states.values()]
        # The kernel takes minima and maxima of the turns, so each starts at the opposite extreme.
        turns = np.full((len(histories), NEWEST_PUT + 1), FIRST, np.int64)
        turns[:, [FIRST_ARRIVAL, FIRST_CHOICE]] = LAST + 1
        return Histories(
            counter=np.concatenate([history.counter for history in histories]),
            balance=np.concatenate([history.balance for history in histories]),
            newest_snapshot=np.concatenate([history.newest_snapshot for history in histories]),
            pending=np.stack([history.pending for history in histories]),
            key_route=bound.route.copy(),
            key_time=bound.time.copy(),
            first_channel=self._first_channel,
            arrivals=np.array(arrivals, np.int64),
            turns=turns,
            handles=Handles._make(array.copy() for array in self._handles.arrays),
        )

    def _adopt_histories(self, histories: Histories) -> None:
        """Copy the kernel's arrays back into each queue manager's history and state."""
        for index, state in enumerate(self._states.values()):
            channels = slice(self._first_channel[index], self._first_channel[index + 1])
            history = self._senders[index].history
            history.counter[0] = histories.counter[index]
            history.newest_snapshot[0] = histories.newest_snapshot[index]
            history.balance[:] = histories.balance[channels]
            history.pending[:] = histories.pending[index]
            state.forwarded = state.forwarded._replace(arrivals=int(histories.arrivals[index]))
        self._handles.arrays = histories.handles

    def _ask_exit(
        self,
        message_exit: MessageExit,
        offers: _Offers,
        at_seq: Longs,
        window: Window,
        payloads: Payloads,
    ) -> Flags:
        """Return whether the exit takes each offered route. Each queue manager asks separately."""
        plans = self._plans
        blocks = np.unique(window.block).tolist()
        whole_blocks = [Slice(block, 0, payloads.spool.keys(block)) for block in blocks]
        first_puts = ExitInput(whole_blocks, payloads).of(window)
        first_route_by_plan = plans.first_route[plans.first_choice]
        plan = np.searchsorted(first_route_by_plan, offers.route, "right") - 1

        is_selected = np.empty(len(plan), np.bool_)
        for qmgr in np.unique(plans.sender[plan]).tolist():
            rows = np.flatnonzero(plans.sender[plan] == qmgr)
            step = offers.step[rows]
            begins_put = np.diff(step, prepend=NO_LEG) != 0
            put_rows = rows[begins_put]
            puts = first_puts.take(offers.message[put_rows])
            puts = at_later_hops(puts, plans, plan[put_rows], at_seq[step[begins_put]])
            choices = ChoiceRows(
                message=np.cumsum(begins_put) - 1,
                copy=step,
                route=offers.route[rows] - plans.first_planned_route[qmgr],
                number=offers.number[rows],
                factor=offers.factor[rows],
                is_default=offers.is_default[rows] != 0,
            )
            chooser = message_exit.of(plans, qmgr, puts)
            is_selected[rows] = chooser(choices)
        return is_selected

    def _update_state(self, index: int, state: RoutingState) -> None:
        """Also save the queues that channels have open on the queue manager."""
        super()._update_state(index, state)
        qmgr = self._plans.qmgrs[index]
        state.channel_handles = self._handles.of(qmgr, self._senders[index].reached)

    def _keep_states_before(self, day: int) -> None:
        """Serialize the states that have not reached a day. Only the walk shows which ones will."""
        for index, state in enumerate(self._states.values()):
            if state.span.newest // DAY >= day or index in self._before_day:
                continue
            payload = b""
            if state.is_used and self._form.saves_days:
                self._update_state(index, state)
                payload = serialize_state(state)
            self._before_day[index] = _StateBeforeDay(state.highest_put_seq, state.span, payload)

    def _note_turns(
        self, window: Window, turn: Longs, arrival_turns: Longs
    ) -> tuple[Flags, list[SavedState]]:
        """Advance the times of each queue manager that has put or received a message.

        Returns:
            Whether each message is out of order, and the states that end a day.
        """
        order = argsort_by_group(window.sender, turn)
        put_counts = np.bincount(window.sender, minlength=len(self._senders))
        ends = np.cumsum(put_counts)
        first_arrival = arrival_turns[:, FIRST_ARRIVAL]
        has_arrivals = first_arrival <= LAST

        is_late = np.empty(len(turn), np.bool_)
        saved = []
        for index in np.flatnonzero((put_counts > 0) | has_arrivals).tolist():
            sender = self._senders[index]
            rows = order[ends[index] - put_counts[index] : ends[index]]
            if index in self._before_day:
                first_turn = int(turn[rows[:1]].min(initial=first_arrival[index]))
                saved += self._begin_day(index, first_turn)
            if len(rows):
                sender.note_times(window.put_seq[rows], window.put_time[rows])
                is_late[rows] = sender.late(window.put_seq[rows])
            if has_arrivals[index]:
                sender.note_arrivals(*arrival_turns[index].tolist())
        return is_late, saved

    def _begin_day(self, index: int, first_turn: int) -> list[SavedState]:
        """Start a queue manager's new day. Return its state from before, if that is to be saved."""
        qmgr = self._plans.qmgrs[index]
        before = self._before_day.pop(index)
        self._states[qmgr].begin_day(first_turn)
        if not before.payload:
            return []
        saved = SavedState.of(qmgr, before.highest_put_seq, before.span, first_turn, before.payload)
        return [saved]

    def _walked_block(
        self, index: int, messages: pa.Table, steps: pa.Table, spool: Spool
    ) -> RoutedBlock:
        """Pack a block's steps for `WalkedBlock`. In place of answers, it has the block's keys."""
        block = spool.blocks[index]
        keys = spool.read_keys(index)
        needed_keys = [c.PUT_SEQ, c.PUT_TIME]
        if c.OBJECT_NAME in keys.column_names:
            needed_keys += [c.PLAN_ID, *NAMES]

        serialize = partial(to_ipc, compress=self._form.compresses)
        return RoutedBlock(
            kind=KIND_WALKED,
            messages=block.messages - self._duplicates.rows[index],
            data=serialize(messages.combine_chunks()) + serialize(steps.combine_chunks()),
            answers=serialize(keys.select(needed_keys)),
            payload=spool.payload(index),
            statistics=self._block_statistics(index, messages, steps),
            split=block.split,
        )

    def _block_statistics(self, index: int, messages: pa.Table, steps: pa.Table) -> str:
        """Count what a walked block contains, and return that as JSON."""
        table = self._transitions
        leg = steps[CODE].to_numpy() // CODES_PER_LEG
        is_first_hop = steps[AT_SEQ].to_numpy() == 0
        is_late = np.repeat(messages[c.OUT_OF_ORDER].to_numpy(), messages[STEPS].to_numpy())
        uses_by_leg = np.bincount(leg, minlength=len(table.ending))

        new_endings = set(table.ending[uses_by_leg > 0].tolist()) - self._reported_endings
        self._reported_endings |= new_endings
        return json.dumps(
            {
                ENDINGS: sorted(new_endings),
                "outcomes": int(np.count_nonzero(is_first_hop)),
                "out_of_order": int(np.count_nonzero(is_late & is_first_hop)),
                "own_opens": self._separate_opens[index],
                "by_reason": count_by_reason(table.reason, leg[is_first_hop]),
                CUT_OFF: int(uses_by_leg @ table.is_cut_off),
                "peak_mib": peak_mib(),
            }
        )


def _writable(rows: pa.Table, name: str) -> NDArray[Any]:
    """Copy a column for the kernel, or return an empty array if there is no such column.

    Arrow's arrays are read-only, and numba would compile the kernel again for those.
    """
    if name not in rows.column_names:
        return np.empty(0, np.int64)
    return np.array(rows[name].to_numpy())


def _drop_unused_steps(
    steps: Steps, room: NDArray[Any]
) -> tuple[NDArray[Any], dict[str, NDArray[Any]]]:
    """Return how many steps each message took of the `room` that it had, and those steps."""
    is_used = steps.code != NO_LEG
    if is_used.all():
        return room, {CODE: steps.code, AT_SEQ: steps.at_seq}
    first_step = np.cumsum(room) - room
    step_counts = np.add.reduceat(is_used, first_step, dtype=np.int64)
    return step_counts, {CODE: steps.code[is_used], AT_SEQ: steps.at_seq[is_used]}


def _was_taken(offers: _Offers, overrides: Longs) -> Flags:
    """Flag the routes that the kernel took: a step's override if on offer, or else its default."""
    is_override = offers.route == overrides[offers.step]
    step_has_override = np.isin(offers.step, offers.step[is_override])
    was_taken: Flags = np.where(step_has_override, is_override, offers.is_default != 0)
    return was_taken
