"""Walk one batch's messages to the ends of their paths. This is the only stage in one task.

It takes the runs of `sorter`. The first pass gives each message its turn, and the second takes the
messages of all senders in that order. It emits only integers, which other tasks turn into rows.

A *node* is a put in the transition table, and a *leg* is one way in which it can continue or end.
A *step* is one hop of one message. The kernel `mq.algorithm.walk` takes the steps.

Source: SEMANTICS 11 (turns).
"""

from collections.abc import Generator, Iterator
from contextlib import closing
from copy import deepcopy
from typing import Any, Final, NamedTuple

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray

from clwl_spark.errors import ExitFunctionError, LakeStateError
from clwl_spark.mq.algorithm.choose import NO_KEY, NOT_CHOSEN, Choices, Flags, Ints, Longs
from clwl_spark.mq.algorithm.records import NO_RECORD, NO_RECORDS, Records
from clwl_spark.mq.algorithm.walk import (
    ANY_CHANNEL,
    ANY_OBJECT,
    FIRST_ARRIVAL,
    FIRST_CHOICE,
    NEWEST_PUT,
    NO_LEG,
    Histories,
    Legs,
    Nodes,
    Steps,
    Walkers,
    walk,
)
from clwl_spark.routing.arrow_rows import as_tuples, columns_of, names_in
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
from clwl_spark.routing.choice.recent_puts import RecentPuts
from clwl_spark.routing.choice.recorded import MessageRecords, RecordedPut
from clwl_spark.routing.choice.sender import always_credible_until
from clwl_spark.routing.links.channel_handles import OpenHandles
from clwl_spark.routing.links.hops import UNKNOWN_ROUTE
from clwl_spark.routing.links.transitions import Transitions
from clwl_spark.routing.results.hop_rows import CODE, STEPS
from clwl_spark.routing.results.output import RoutedBlock
from clwl_spark.routing.state import RoutingState, Span, serialize_state
from clwl_spark.routing.stored_bindings import Route
from clwl_spark.routing.transport.blocks import (
    NAMES,
    OPTIONAL_KEYS,
    REPEAT_KEY,
    ROW,
    START,
    TRAITS,
    argsort_by_group,
    equal_runs,
    to_ipc,
)
from clwl_spark.routing.transport.scratch import ArrayFile, TableFile
from clwl_spark.routing.transport.window import Payloads, Slice, Window
from clwl_spark.routing.walk.runs import POSITION, Runs
from clwl_spark.routing.walk.sorter import ID_HASH, IS_RECORDED, NO_OPENING, OPENING, node_plans
from clwl_spark.routing.walk.steps import KIND_REPEATS, KIND_STEPS
from clwl_spark.routing.walk.turns import SENDER, TURN, TurnOrder
from clwl_spark.tables import columns as c
from clwl_spark.tables.hops import AT_SEQ
from clwl_spark.tables.timestamps import DAY, FIRST, LAST

_USUAL_STEPS: Final = 8
"""A window has fewer messages if one of them can take more steps than this."""


class _StateBeforeDay(NamedTuple):
    """A queue manager's state before a new day. `payload` is empty if it is not to be saved."""

    highest_put_seq: int
    span: Span
    payload: bytes


class _Openings(NamedTuple):
    """The `distinct` openings of some messages, and each one's `row` there, or NO_OPENING."""

    row: Longs
    distinct: pa.Table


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

    def __init__(
        self,
        transitions: Transitions,
        bucket: BucketInput,
        runs: Runs,
        payloads: Payloads,
        recent: RecentPuts | None,
    ) -> None:
        """Prepare a walk. With a message exit, `payloads` has the sorted blocks, in order."""
        super().__init__(bucket)
        self._runs = runs
        self._payloads = payloads
        self._recent = recent
        self._transitions = transitions
        plan = node_plans(transitions, self._plans)
        self._nodes = Nodes(
            qmgr=self._plans.sender[plan],
            plan=plan,
            snapshot=transitions.snapshot,
            place=transitions.place,
            takes_turn=transitions.takes_turn,
            first_leg=transitions.first_leg,
            first_bound=transitions.first_bound,
            has_handle=transitions.has_handle,
        )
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

    def _build_legs(self) -> Legs:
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

    def walk(self) -> Iterator[RoutedBlock]:
        """Yield the steps of all messages, the states that end a day, and the balancing history."""
        most_steps = max(_USUAL_STEPS, int(self._transitions.rows.max()))
        window_size = self._payloads.spool.window * _USUAL_STEPS // most_steps
        self._judge_clocks()

        with (
            closing(self._bindings),
            closing(TableFile()) as file,
            closing(ArrayFile(np.int64)) as recorded_puts,
        ):
            self._bindings.match_stored(self._runs.all_openings(), int(self._runs.block_starts[-1]))
            order = TurnOrder(file, window_size)
            for run in self._runs.messages():
                rows = yield from self._with_turns(run)
                if rows.num_rows:
                    order.add(self._note_recorded_puts(rows, recorded_puts))
            self._recorded_puts.sort()

            for window in order.windows():
                for rows in self._split_into_days(window):
                    yield from self._walk_day(rows)
            self._update_states()
        if self.chosen:
            yield self._history_block()

    def _judge_clocks(self) -> None:
        """Show each sender all of its times first, so that no slice decides which are credible."""
        if self._runs.newest <= always_credible_until():
            return
        days = []
        for run in self._runs.messages():
            put_time = run[c.PUT_TIME].to_numpy()
            sender = self._nodes.qmgr[run[START].to_numpy()]
            times = pa.table({SENDER: sender, "day": put_time // DAY, "time": put_time})
            by_day = times.group_by([SENDER, "day"], use_threads=False)
            days.append(by_day.aggregate([("time", how) for how in ("min", "max", "count")]))

        summary = pa.concat_tables(days).sort_by(SENDER)
        senders = summary[SENDER].to_numpy()
        for rows in equal_runs(senders):
            own = summary[rows]
            put_time = np.concatenate([own["time_min"].to_numpy(), own["time_max"].to_numpy()])
            counts = np.concatenate([own["time_count"].to_numpy(), np.zeros(len(own), np.int64)])
            self._senders[senders[rows.start]].judge_clock(put_time, counts)

    def _with_turns(self, run: pa.Table) -> Generator[RoutedBlock, None, pa.Table]:
        """Return a run with SENDER and TURN. Yield a stream's duplicates, which it leaves out."""
        node = run[START].to_numpy()
        sender = self._nodes.qmgr[node]
        order = argsort_by_group(sender, run[POSITION].to_numpy())
        put_seq = run[c.PUT_SEQ].to_numpy()[order]
        put_time = run[c.PUT_TIME].to_numpy()[order]
        # Only the first three arrays are read.
        window = Window(sender[order], put_seq, put_time, node, node, node, node)
        run = run.append_column(SENDER, pa.array(sender))

        is_repeat = np.zeros(len(node), np.bool_)
        if self._recent is not None:
            keys = run[REPEAT_KEY].take(order)
            is_repeat[order] = self._recent.find_repeats(window, keys, np.array(self._highest))
            position = run[POSITION].to_numpy()[is_repeat]
            qmgrs = pa.array(self._plans.qmgrs).take(sender[is_repeat])
            for block, part in self._runs.blocks_at(position):
                repeats = position[part] - self._runs.block_starts[block]
                data = to_ipc(pa.table({ROW: repeats, c.QMGR: qmgrs[part]}))
                yield RoutedBlock(KIND_REPEATS, len(repeats), data, split=self._runs.labels[block])
            window = window.taken(~is_repeat[order])
            order = order[~is_repeat[order]]
            run = run.drop_columns(REPEAT_KEY)

        turn = np.empty(len(node), np.int64)
        for index, rows in by_sender(window):
            reached = self._senders[index].turns(window.put_seq[rows], window.put_time[rows])
            reached = np.maximum(reached, self._latest_turn[index])
            self._latest_turn[index] = reached[-1]
            turn[order[rows]] = reached
        run = run.append_column(TURN, pa.array(turn))
        return run.filter(~is_repeat) if is_repeat.any() else run

    def _note_recorded_puts(self, rows: pa.Table, file: ArrayFile) -> pa.Table:
        if IS_RECORDED not in rows.column_names:
            return rows
        recorded = rows.select([ID_HASH, SENDER]).filter(rows[IS_RECORDED])
        start = len(self._recorded_puts)
        file.reserve(start + len(recorded))
        self._recorded_puts = file.cells[: start + len(recorded)]
        self._recorded_puts[start:] = recorded[ID_HASH].to_numpy() ^ recorded[SENDER].to_numpy()
        return rows.drop_columns(IS_RECORDED)

    def _split_into_days(self, rows: pa.Table) -> Iterator[pa.Table]:
        turn = rows[TURN].to_numpy()
        most_messages = EXIT_CHUNK_MESSAGES if self._exit else len(rows)
        start = 0
        while start < len(rows):
            next_day = np.searchsorted(turn, (turn[start] // DAY + 1) * DAY)
            end = min(int(next_day), start + most_messages)
            yield rows[start:end]
            start = end

    def _walk_day(self, rows: pa.Table) -> Iterator[RoutedBlock]:
        """Walk some messages whose turns are on one day. Yield the states from before that day."""
        self._keep_states_before(rows[TURN][0].as_py() // DAY)

        # Each message gets room for its longest path, next to the others of its block.
        position = rows[POSITION].to_numpy()
        by_position = np.argsort(position, kind="stable")
        room = self._transitions.rows[rows[START].to_numpy()[by_position]]
        first_step = np.empty(len(rows), np.int64)
        first_step[by_position] = np.cumsum(room) - room
        steps, arrival_turns = self._take_steps(rows, first_step)

        is_late, saved = self._note_turns(rows, arrival_turns)
        yield from saved_blocks(saved)
        yield from self._step_blocks(position[by_position], is_late[by_position], steps, room)

    def _step_blocks(
        self, position: Longs, is_late: Flags, steps: Steps, room: Longs
    ) -> Iterator[RoutedBlock]:
        """Pack the steps of messages, which are in order of position, for their sorted blocks."""
        step_counts, code, at_seq = room, steps.code, steps.at_seq
        is_used = code != NO_LEG
        if not is_used.all():  # Some messages took fewer steps than they had room for.
            step_counts = np.add.reduceat(is_used, np.cumsum(room) - room, dtype=np.int64)
            code, at_seq = code[is_used], at_seq[is_used]
        first_step = 0
        for block, part in self._runs.blocks_at(position):
            step_count = int(step_counts[part].sum())
            step_rows = slice(first_step, first_step + step_count)
            first_step += step_count
            messages = {
                ROW: _narrow(position[part] - self._runs.block_starts[block]),
                STEPS: _narrow(step_counts[part]),
                c.OUT_OF_ORDER: is_late[part],
            }
            own_steps = {CODE: _narrow(code[step_rows]), AT_SEQ: _narrow(at_seq[step_rows])}
            yield RoutedBlock(
                kind=KIND_STEPS,
                messages=len(messages[ROW]),
                data=to_ipc(pa.table(messages)),
                payload=to_ipc(pa.table(own_steps)),
                split=self._runs.labels[block],
            )

    def _take_steps(self, rows: pa.Table, first_step: Longs) -> tuple[Steps, Longs]:
        """Run the kernel, and update histories and bindings. Also return `Histories.turns`."""
        node = _writable(rows, START)
        openings = self._read_openings(rows)
        keys = self._binding_keys(openings, len(node))
        messages = Walkers(
            node=node,
            put_time=_writable(rows, c.PUT_TIME),
            turn=_writable(rows, TURN),
            first=first_step,
            id_hash=_writable(rows, ID_HASH),
            recorded=self._recorded_puts,
            first_key=keys.first,
            key_node=keys.node,
            key=keys.key,
            traits=_writable(rows, TRAITS),
            records=self._read_records(openings, node),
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
            steps, histories = self._walk_until_stable(messages, BoundTo(route, bound.time), rows)
            bound.route[:] = self._plans.route_numbers(owner, histories.key_route)
            bound.time[:] = histories.key_time

        for index, state in enumerate(self._states.values()):
            channels = slice(self._first_channel[index], self._first_channel[index + 1])
            history = self._senders[index].history
            history.counter[0] = histories.counter[index]
            history.newest_snapshot[0] = histories.newest_snapshot[index]
            history.balance[:] = histories.balance[channels]
            history.pending[:] = histories.pending[index]
            state.forwarded = state.forwarded._replace(arrivals=int(histories.arrivals[index]))
        self._handles.arrays = histories.handles
        return steps, histories.turns

    def _read_openings(self, rows: pa.Table) -> _Openings | None:
        row = _writable(rows, OPENING)
        has_opening = row != NO_OPENING
        if not has_opening.any():
            return None
        row[has_opening], numbers = pd.factorize(row[has_opening], sort=True)
        return _Openings(row, self._runs.openings(numbers))

    def _read_records(self, openings: _Openings | None, node: Ints) -> Records:
        """Return the routes that MQ recorded for some messages. `node` has their first nodes."""
        if openings is None or c.RECORDED_ROUTE not in openings.distinct.column_names:
            return NO_RECORDS
        texts = openings.distinct[c.RECORDED_ROUTE].combine_chunks().dictionary_encode()
        # NO_OPENING selects the item that is appended.
        record = np.append(texts.indices.cast(pa.int64()).fill_null(NO_RECORD), NO_RECORD)
        bind = np.append(openings.distinct[c.BIND].to_numpy(), np.int8(0))
        found = MessageRecords(
            texts.dictionary.to_pylist(), record[openings.row], bind[openings.row]
        )
        handle_routes = [
            RecordedPut(qmgr, dest_qmgr, channel)
            for qmgr, (dest_qmgr, _, channel, _, _) in reversed(self._transitions.handles.routes)
        ]
        return self._records.of(found, self._nodes.plan[node], handle_routes)

    def _binding_keys(self, openings: _Openings | None, messages: int) -> _BindingKeys:
        """Number the keys that can bind each of some messages on any hop."""
        if openings is None or not self._transitions.bound_routes:
            self._bindings.forget_keys()
            no_keys = np.empty(0, np.int32)
            return _BindingKeys(np.zeros(messages + 1, np.int64), no_keys, no_keys)

        # List the nodes once for each distinct first node, and then repeat the lists.
        node = openings.distinct[START].to_numpy()
        list_index, first_nodes = pd.factorize(node)
        later_nodes = self._transitions.binding_nodes
        node_lists = [[first, *later_nodes.get(first, ())] for first in first_nodes.tolist()]
        nodes_by_opening = pa.array(node_lists, pa.list_(pa.int32())).take(list_index)
        key_node = np.array(nodes_by_opening.flatten())
        opening = nodes_by_opening.value_parent_indices().to_numpy()
        puts = self._puts_at(key_node, node[opening], openings.distinct, opening)
        key, _ = self._bindings.number_keys([puts], [self._nodes.plan[key_node]])

        # Each message has the keys of its opening.
        key_rows = pa.ListArray.from_arrays(nodes_by_opening.offsets, np.arange(len(key)))
        by_message = key_rows.take(pa.array(openings.row, mask=openings.row == NO_OPENING))
        taken = by_message.flatten().to_numpy()
        return _BindingKeys(np.array(by_message.offsets, np.int64), key_node[taken], key[taken])

    def _puts_at(self, node: Ints, first_node: Ints, rows: pa.Table, opening: Longs) -> pa.Table:
        puts = columns_of(rows.select(list(OPTIONAL_KEYS)).take(opening))

        # A later put is a channel's. It keeps the group, but not the application's MQOPEN.
        is_first = pa.array(node == first_node)
        for name in (c.BIND, c.OPEN_ID):
            puts[name] = pc.if_else(is_first, puts[name], OPTIONAL_KEYS[name])

        # A name that has not changed since the first put may be a placeholder for the real one.
        for name in names_in(rows, NAMES):
            planned_names = self._plans.plans[name]
            planned = planned_names.take(self._nodes.plan[node])
            is_unchanged = pc.equal(planned, planned_names.take(self._nodes.plan[first_node]))
            puts[name] = pc.if_else(is_unchanged, rows[name].take(opening), planned)
        return pa.table(puts)

    def _walk_until_stable(
        self, messages: Walkers, bound: BoundTo, rows: pa.Table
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
            is_selected = self._ask_exit(self._exit, offers, steps.at_seq, rows)
            if np.array_equal(is_selected, _was_taken(offers, overrides)):
                return steps, histories

            is_override = is_selected & (offers.is_default == 0)
            overrides[:] = NOT_CHOSEN
            overrides[offers.step[is_override]] = offers.route[is_override]
        raise ExitFunctionError(NOT_DETERMINISTIC)

    def _copy_histories(self, bound: BoundTo) -> Histories:
        histories = [sender.history for sender in self._senders]
        counter, balance, newest_snapshot, pending, *_ = zip(*histories, strict=True)
        arrivals = [state.forwarded.arrivals for state in self._states.values()]
        # The kernel takes minima and maxima of the turns, so each starts at the opposite extreme.
        turns = np.full((len(histories), NEWEST_PUT + 1), FIRST, np.int64)
        turns[:, [FIRST_ARRIVAL, FIRST_CHOICE]] = LAST + 1
        return Histories(
            counter=np.concatenate(counter),
            balance=np.concatenate(balance),
            newest_snapshot=np.concatenate(newest_snapshot),
            pending=np.stack(pending),
            key_route=bound.route.copy(),
            key_time=bound.time.copy(),
            first_channel=self._first_channel,
            arrivals=np.array(arrivals, np.int64),
            turns=turns,
            handles=deepcopy(self._handles.arrays),
        )

    def _exit_input(self, rows: pa.Table) -> pa.Table:
        position = rows[POSITION].to_numpy()
        block = np.searchsorted(self._runs.block_starts, position, side="right") - 1
        node = rows[START].to_numpy()
        window = Window(
            sender=rows[SENDER].to_numpy(),
            put_seq=rows[c.PUT_SEQ].to_numpy(),
            put_time=rows[c.PUT_TIME].to_numpy(),
            plan=self._nodes.plan[node],
            key=node,
            block=block.astype(np.int32),
            row=(position - self._runs.block_starts[block]).astype(np.int32),
        )
        spool = self._payloads.spool
        whole_blocks = [Slice(index, 0, spool.keys(index)) for index in np.unique(block).tolist()]
        return ExitInput(whole_blocks, self._payloads).of(window)

    def _ask_exit(
        self, message_exit: MessageExit, offers: _Offers, at_seq: Longs, messages: pa.Table
    ) -> Flags:
        """Return whether the exit takes each offered route. Each queue manager asks separately."""
        plans = self._plans
        first_puts = self._exit_input(messages)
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
            is_selected[rows] = message_exit.choose(plans, qmgr, puts, choices)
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
        self, messages: pa.Table, arrival_turns: Longs
    ) -> tuple[Flags, list[SavedState]]:
        """Advance the times of each queue manager that has put or received a message.

        Returns:
            Whether each message is out of order, and the states that end a day.
        """
        senders, turn, put_seq, put_time = (
            messages[name].to_numpy() for name in (SENDER, TURN, c.PUT_SEQ, c.PUT_TIME)
        )
        order = argsort_by_group(senders, turn)
        put_counts = np.bincount(senders, minlength=len(self._senders))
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
                qmgr = self._plans.qmgrs[index]
                highest, span, payload = self._before_day.pop(index)
                self._states[qmgr].begin_day(first_turn)
                if payload:
                    saved.append(SavedState.of(qmgr, highest, span, first_turn, payload))
            if len(rows):
                is_late[rows] = sender.advance(put_seq[rows], put_time[rows])
            if has_arrivals[index]:
                sender.note_arrivals(*arrival_turns[index].tolist())
        return is_late, saved


def _narrow(numbers: NDArray[Any]) -> NDArray[Any]:
    return numbers.astype(np.min_scalar_type(numbers.max()))


def _writable(rows: pa.Table, name: str) -> NDArray[Any]:
    """Copy a column for the kernel, or return an empty array if there is no such column.

    Arrow's arrays are read-only, and numba would compile the kernel again for those.
    """
    if name not in rows.column_names:
        return np.empty(0, np.int64)
    return np.array(rows[name].to_numpy())


def _was_taken(offers: _Offers, overrides: Longs) -> Flags:
    """Flag the routes that the kernel took: a step's override if on offer, or else its default."""
    is_override = offers.route == overrides[offers.step]
    step_has_override = np.isin(offers.step, offers.step[is_override])
    was_taken: Flags = np.where(step_has_override, is_override, offers.is_default != 0)
    return was_taken
