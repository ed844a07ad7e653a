"""Route one bucket's messages of one batch, in order.

The queue managers of a bucket share its blocks, binding keys and answers. Each makes its own
choices.

Source: SEMANTICS 5, 6, C2, P15, P25.
"""

import json
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import closing
from itertools import pairwise
from typing import Any, Final

import numpy as np
import pyarrow as pa
from numpy.typing import NDArray

from clwl_spark.mq.algorithm.choose import NOT_CHOSEN, Puts
from clwl_spark.mq.algorithm.records import NO_RECORDS
from clwl_spark.mq.algorithm.walk import NO_NODE
from clwl_spark.planning.facts import AVAILABLE, PLANS, parse_facts
from clwl_spark.routing.choice.bindings import BindingRules, Bindings, BoundTo
from clwl_spark.routing.choice.duplicates import DuplicateFilter, RoutedKeys
from clwl_spark.routing.choice.message_exit import ExitInput, MessageExit, load_message_exit
from clwl_spark.routing.choice.recorded import RecordReader
from clwl_spark.routing.choice.sender import Sender
from clwl_spark.routing.plans.bucket_plans import read_facts, snapshot_schedule
from clwl_spark.routing.results.answers import Answers
from clwl_spark.routing.results.output import (
    CHANNELS,
    KIND_HISTORY,
    KIND_MISSING,
    KIND_SAVED,
    TIMES,
    OutcomeCollector,
    RoutedBlock,
)
from clwl_spark.routing.state import (
    Availability,
    RoutingState,
    Span,
    StoredBindings,
    chosen_channels,
    history_table,
    in_bounded_groups,
    parse_state,
    serialize_state,
    table_from_tuples,
)
from clwl_spark.routing.transport.blocks import START, WITH_IDS, BlockForm, plan_ids, to_ipc
from clwl_spark.routing.transport.window import Payloads, Slice, Spool, Window, sort_window
from clwl_spark.snapshots.catalog import SnapshotRef
from clwl_spark.tables import SAVED_STATES
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import FIRST

SAVED_SCHEMA: Final = SAVED_STATES.arrow(SAVED_STATES.names)
BINDINGS_KEPT_FOR: Final = 3
"""A binding is kept in the state until its queue manager's newest put_time is this many times
`binding_ttl` ahead, so that messages that come late by less still find it (docs/semantics.md, 12,
choice 18)."""


class Bucket:
    """A group of senders that collects the blocks of one batch and then routes them.

    Attributes:
        routed: after `route`, the senders whose routing state has changed.
    """

    def __init__(
        self,
        states: dict[str, bytes],
        refs: Sequence[SnapshotRef],
        binding: BindingRules,
        memory_mib: int,
        form: BlockForm = WITH_IDS,
        message_exit: str = "",
    ) -> None:
        """Start from the routing state of earlier batches.

        Args:
            states: each sender's `serialize_state`. `route` updates this dict.
            refs: all valid snapshots, in order.
            memory_mib: what the worker may use for blocks and windows.
            message_exit: `module:function` that is called for each message; blank = none.
        """
        self._exit = load_message_exit(message_exit)
        self._states = states
        self._form = form
        self._refs = refs
        self._binding = binding
        self._spool = Spool(memory_mib)
        self._plan_ids: set[int] = set()
        self._without_start: set[int] = set()
        self.routed: frozenset[str] = frozenset()

    def add(self, keys: bytes, payload: bytes, split: str = "") -> None:
        """Store a chunk of serialized messages, in memory or on disk, until they are routed."""
        table = self._spool.add(keys, payload, split)
        self._plan_ids.update(plan_ids(table).dictionary.to_pylist())
        if START in table.column_names:
            self._without_start.update(
                table[c.PLAN_ID].filter(table[START].to_numpy() == NO_NODE).unique().to_pylist()
            )

    def route(
        self,
        facts: Mapping[str, str | Mapping[str, Any]],
        earlier: RoutedKeys | None = None,
        walker: "Callable[..., BucketBatch] | None" = None,
    ) -> Iterator[RoutedBlock]:
        """Route the messages of a group of queue managers, and yield the serialized results.

        This updates their routing states. If a put's routes are missing, or possible duplicates
        must first be looked up, it yields only a report of that, and the states stay unchanged.

        Args:
            facts: each sender's document of `planning.facts`, as text or parsed.
            earlier: the keys that earlier batches routed; None = duplicates are kept.
            walker: creates a `Walker`, to follow all hops.
        """
        try:
            if not self._spool.blocks:
                return
            documents = {
                qmgr: parse_facts(x) if isinstance(x, str) else x
                for qmgr, x in sorted(facts.items())
            }
            missing = self._plan_ids.difference(*(x[PLANS][c.PLAN_ID] for x in documents.values()))
            if missing := missing | self._without_start:
                ids = pa.table({c.PLAN_ID: pa.array(sorted(missing), pa.int64())})
                yield RoutedBlock(KIND_MISSING, data=to_ipc(ids))
                return
            stored = self._states
            states = {
                x: parse_state(stored[x], x) if x in stored else RoutingState() for x in documents
            }
            batch = (walker or BucketBatch)(
                documents, states, self._refs, self._binding, self._form, self._exit
            )
            if earlier is not None:
                batch.reject_duplicates(earlier)
            yield from batch.route(self._spool)
            stored |= {x: serialize_state(states[x], chosen) for x, chosen in batch.chosen.items()}
            self.routed = frozenset(batch.chosen)
        finally:
            self._spool.close()


class BucketBatch:
    """The arrays with which a bucket routes one batch, window by window.

    Attributes:
        chosen: after `route`, the `chosen_channels` of each sender that had messages.
    """

    def __init__(
        self,
        documents: Mapping[str, Mapping[str, Any]],
        states: Mapping[str, RoutingState],
        refs: Sequence[SnapshotRef],
        binding: BindingRules,
        form: BlockForm,
        message_exit: MessageExit | None,
    ) -> None:
        snapshots = [x.snapshot_id for x in refs]
        self._available = [Availability(refs, x.get(AVAILABLE) or ()) for x in documents.values()]
        for qmgr, available in zip(documents, self._available, strict=True):
            available.resume(states[qmgr])
        stored = {x: StoredBindings.of(states[x].bindings) for x in documents}
        restored = {qmgr: x.routes() for qmgr, x in stored.items()}
        plans = self._plans = read_facts(documents, snapshots, restored)
        self._exit = message_exit
        self._form = form
        self._states = states
        self._ttl, self._follows_records = binding.ttl, binding.follows_records
        self._records: RecordReader | None = None
        self.chosen: dict[str, pa.Table] = {}
        self._bindings = Bindings(
            plans, [*stored.values()], restored, shares_null_opens=binding.shares_null_opens
        )
        self._schedule = snapshot_schedule(refs)
        self._senders = [
            Sender(plans, at, states[x], snapshots) for at, x in enumerate(plans.qmgrs)
        ]
        self._answers = Answers(plans)
        self._outcomes = OutcomeCollector(self._answers, form, self._schedule)
        self._separate_opens: Counter[int] = Counter()
        self._duplicates = DuplicateFilter((), (), None)

    def reject_duplicates(self, earlier: RoutedKeys) -> None:
        """Turn on the rejection of duplicate messages, given those of earlier batches."""
        highest = [self._states[x].highest_put_seq for x in self._plans.qmgrs]
        self._duplicates = DuplicateFilter(self._plans.qmgrs, highest, earlier)

    def route(self, spool: Spool) -> Iterator[RoutedBlock]:
        """Route a batch's messages; yield the serialized results, then the balancing history."""
        if self._follows_records and spool.with_records:
            self._records = RecordReader(self._plans, spool)
        with closing(self._bindings):
            self._bindings.match_stored(spool)
            yield from self._route_messages(spool)
            if self._duplicates.is_asking:
                return
            self._update_states()
        history = [history_table(*x) for x in self.chosen.items()]
        if history:
            rows = pa.concat_tables(history).combine_chunks()
            times = (
                max(x.reached for x in self._senders),
                min(x.overtaken_from for x in self._senders),
                min(x.oldest for x in self._senders),
            )
            figures = json.dumps({CHANNELS: rows.num_rows, TIMES: times})
            yield RoutedBlock(KIND_HISTORY, data=to_ipc(rows), figures=figures)

    def _route_messages(self, spool: Spool) -> Iterator[RoutedBlock]:
        for slices in spool.windows():
            yield from self._route_window(slices, Payloads(spool, self._form))
            yield from self._duplicates.drain()
            if not self._duplicates.is_asking:
                for at in [x.block for x in slices]:
                    yield from self._result_if_complete(at, spool)

    def _result_if_complete(self, at: int, spool: Spool) -> Iterator[RoutedBlock]:
        """Yield the serialized routing results of a chunk of messages, if all of it is routed."""
        block = spool.blocks[at]
        messages = block.messages - self._duplicates.rows[at]
        if messages and block.taken == block.messages:
            yield self._outcomes.routed(at, messages, spool, self._separate_opens.pop(at, 0))

    def _route_window(self, slices: list[Slice], payloads: Payloads) -> Iterator[RoutedBlock]:
        """Sort, deduplicate and route the messages in one put_seq range, collecting the results.

        It yields only the routing states that are saved when a queue manager's puts reach a new
        day.
        """
        exit_input = None if self._exit is None else ExitInput(slices, payloads)
        window = sort_window(self._build_window(slices), slices, payloads)
        window = self._duplicates.remove_from(window, payloads)
        if self._duplicates.is_asking or not len(window.plan):
            return
        for starts, part in self._split_by_day(window):
            yield from self._save_states(starts)
            self._route_part(part, exit_input)

    def _split_by_day(self, window: Window) -> Iterator[tuple[Window, Window]]:
        """Split sorted messages into rounds, each with one day of puts per queue manager.

        Yields:
            For each round, the messages that begin a new day, and all of its messages.
        """
        starts: dict[int, list[int]] = defaultdict(list)
        parts: dict[int, list[tuple[int, int]]] = defaultdict(list)
        for at, span in by_sender(window):
            days = self._senders[at].day_starts(window.put_seq[span], window.put_time[span])
            cuts = {span.start + x for x in days}
            for number, bounds in enumerate(pairwise(sorted({span.start, *cuts, span.stop}))):
                parts[number].append(bounds)
                starts[number] += cuts.intersection(bounds[:1])
        for number, ranges in parts.items():
            is_single = len(parts) == 1
            rows = slice(None) if is_single else np.concatenate([np.arange(*x) for x in ranges])
            yield window.taken(np.array(starts[number], np.int64)), window.taken(rows)

    def _save_states(self, starts: Window) -> Iterator[RoutedBlock]:
        """Yield each queue manager's serialized balancing state from before a day's first put."""
        rows = []
        for at, put_time in zip(starts.sender.tolist(), starts.put_time.tolist(), strict=True):
            qmgr = self._plans.qmgrs[at]
            state = self._states[qmgr]
            put_seq, span = state.highest_put_seq, state.span
            if state.is_used and self._form.saves_days:
                self._update_state(at, state)
                oldest, newest = (None if x == FIRST else x for x in (span.oldest, span.newest))
                rows.append(
                    (qmgr, put_seq, newest, span.after, oldest, put_time, serialize_state(state))
                )
            state.span = Span(put_seq, put_time, put_time)
        yield from saved_blocks(rows)

    def _route_part(self, window: Window, exit_input: ExitInput | None) -> None:
        """Choose a route for each of some sorted messages, and buffer the results for output."""
        copies = self._plans.copies[window.plan]
        with self._bindings.lend_to_kernel(window.key) as bound_to:
            late, code = self._choose(window, copies, bound_to, exit_input)
        block = window.block
        outcomes: list[NDArray[Any]] = [window.put_seq, window.put_time, window.row, late]
        if code.shape != window.plan.shape:
            block, *outcomes = (np.repeat(x, copies) for x in (block, *outcomes))
        self._outcomes.add(block, code, outcomes)

    def _build_window(self, slices: list[Slice]) -> Window:
        """Combine slices of messages into unsorted arrays, ready for sorting and routing.

        Each message gets the index of its possible routes, and of the MQOPEN or group that binds
        it.
        """
        keys = [x.keys for x in slices]
        plans = [self._plan_indexes(x) for x in keys]
        key, separate_opens = self._bindings.number_keys(keys, plans)
        self._separate_opens.update(
            {x.block: count for x, count in zip(slices, separate_opens, strict=True)}
        )
        plan = np.concatenate(plans)
        return Window.of(slices, self._plans.sender[plan], plan, key)

    def _choose(
        self,
        window: Window,
        copies: NDArray[np.int32],
        bound_to: BoundTo,
        exit_input: ExitInput | None,
    ) -> tuple[NDArray[np.bool_], NDArray[np.int64]]:
        """Run MQ's workload balancing on one or more sorted messages, and return the choices.

        Args:
            copies: (messages,) the number of choices that each makes.
            bound_to: the bindings of their keys, changed in place.

        Returns:
            (messages,) whether each is out of order, and (outcomes,) the answer codes.
        """
        plan = window.plan
        first = np.cumsum(copies, dtype=np.int64)
        first -= copies
        total = int(first[-1] + copies[-1])
        chosen = np.full(total, NOT_CHOSEN, dtype=np.int64)
        bound = np.zeros(total, dtype=np.bool_)
        snapshot = self._plans.snapshot[plan]
        if self._schedule is not None:
            snapshot = self._schedule.indexes_at(window.put_time)
        late = np.empty(len(plan), dtype=np.bool_)
        records = own = self._records.by_outcome(window) if self._records else NO_RECORDS
        recorded = np.zeros(len(records.record), np.bool_)
        for at, rows in by_sender(window):
            sender = self._senders[at]
            sender.note_times(window.put_seq[rows], window.put_time[rows])
            late[rows] = sender.late(window.put_seq[rows])
            local_plan = plan[rows] - np.int32(self._plans.first_plan[at])
            cells = (snapshot[rows], window.key[rows], window.put_time[rows], first[rows])
            chooser = None
            if self._exit is not None and exit_input is not None:
                chooser = self._exit.of(self._plans, at, exit_input.of(window.taken(rows)))
            if self._records and len(recorded):
                own = self._records.of_sender(records, at)
            arguments = (Puts(local_plan, *cells), bound_to, self._ttl, chosen, bound, chooser)
            sender.choose(*arguments, records=own, recorded=recorded)
        copy = None
        if total != len(plan):
            plan, copy = np.repeat(plan, copies), np.arange(total) - np.repeat(first, copies)
        codes = self._answers.codes(plan, copy, chosen, bound)
        return late, self._answers.with_recorded(codes, recorded) if len(recorded) else codes

    def _update_states(self) -> None:
        """Copy balancing history and bound routes into each active queue manager's state."""
        for at, (qmgr, state) in enumerate(self._states.items()):
            if self._senders[at].has_routed:
                self._update_state(at, state)
                self.chosen[qmgr] = chosen_channels(state)

    def _update_state(self, at: int, state: RoutingState) -> None:
        """Save one sender's balancing history and unexpired bindings in its routing state."""
        sender = self._senders[at]
        if sender.has_routed:
            sender.write_back_history()
            self._available[at].record(state)
            oldest = sender.reached - BINDINGS_KEPT_FOR * self._ttl
            state.bindings = self._bindings.remaining(at, oldest)

    def _plan_indexes(self, keys: pa.Table) -> NDArray[np.int32]:
        """Return the index of each message's set of possible routes, as of its put_time."""
        ids = plan_ids(keys)
        index = [self._plans.index[x] for x in ids.dictionary.to_pylist()]
        requested: NDArray[np.int32] = np.array(index, dtype=np.int32).take(ids.indices.to_numpy())
        return self._plans.steps.at(requested, keys[c.PUT_TIME].to_numpy())


def saved_blocks(rows: Sequence[tuple[Any, ...]]) -> Iterator[RoutedBlock]:
    """Serialize rows of `saved_states`."""
    for group in in_bounded_groups(rows):
        yield RoutedBlock(KIND_SAVED, data=to_ipc(table_from_tuples(group, SAVED_SCHEMA)))


def by_sender(window: Window) -> Iterator[tuple[int, slice]]:
    """Yield each sender's index and the slice of its messages, which are sorted by sender."""
    sender = window.sender
    ends = np.flatnonzero(sender[1:] != sender[:-1]) + 1
    for start, end in pairwise([0, *ends.tolist(), len(sender)]):
        yield int(sender[start]), slice(start, end)
