"""Route one bucket's messages of one batch, in order.

The queue managers of a bucket share its blocks, binding keys and answers. Each makes its own
choices.

Source: SEMANTICS 5, 6, C2, P15, P25.
"""

import json
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass
from functools import partial
from itertools import pairwise
from typing import Any, Final, NamedTuple, Self

import numpy as np
import pyarrow as pa
from numpy.typing import NDArray

from clwl_spark.mq.algorithm.choose import NOT_CHOSEN, Puts
from clwl_spark.mq.algorithm.records import NO_RECORDS, Records
from clwl_spark.routing.arrow_rows import table_from_tuples
from clwl_spark.routing.choice.bindings import BindingRules, Bindings, BoundTo
from clwl_spark.routing.choice.duplicates import DuplicateFilter, RoutedKeys
from clwl_spark.routing.choice.message_exit import ExitInput, MessageExit, load_message_exit
from clwl_spark.routing.choice.recent_puts import RecentFilter, RecentPuts
from clwl_spark.routing.choice.recorded import RecordReader
from clwl_spark.routing.choice.sender import Sender
from clwl_spark.routing.planning.facts import AVAILABLE, PLANS, parse_facts
from clwl_spark.routing.plans.bucket_plans import read_facts, snapshot_schedule
from clwl_spark.routing.results.answers import Answers
from clwl_spark.routing.results.output import (
    CHANNELS,
    KIND_HISTORY,
    KIND_MISSING,
    KIND_SAVED,
    TIMES,
    OutcomeCollector,
    Outcomes,
    RoutedBlock,
)
from clwl_spark.routing.state import (
    Availability,
    RoutingState,
    Span,
    chosen_channels,
    history_table,
    in_bounded_groups,
    parse_state,
    serialize_state,
)
from clwl_spark.routing.stored_bindings import StoredBindings
from clwl_spark.routing.transport.blocks import WITH_IDS, BlockForm, equal_runs, plan_ids, to_ipc
from clwl_spark.routing.transport.window import Payloads, Slice, Spool, Window, sort_window
from clwl_spark.snapshots.catalog import SnapshotRef, snapshot_names
from clwl_spark.tables import SAVED_STATES
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import DAY, FIRST

SAVED_SCHEMA: Final = SAVED_STATES.arrow(SAVED_STATES.names)
BINDINGS_KEPT_FOR: Final = 3
"""A binding is kept in the state until its queue manager's newest put_time is this many times
`binding_ttl` ahead, so that messages that come late by less still find it (docs/semantics.md, 12,
choice 18)."""
IDLE_AFTER: Final = 7 * DAY
"""A binding is idle after this long without a message. The state keeps only a limited number of
idle ones, because applications that open a queue for each put would make it grow without end."""


@dataclass(frozen=True, slots=True)
class BucketInput:
    """Everything with which a bucket's batch is routed, apart from its messages.

    Attributes:
        facts: each sender's parsed document of `planning.facts`, in order of name.
        stored: their serialized routing states. A sender without one starts from an empty one.
    """

    facts: Mapping[str, Mapping[str, Any]]
    stored: Mapping[str, bytes]
    refs: Sequence[SnapshotRef]
    binding: BindingRules
    form: BlockForm
    message_exit: MessageExit | None


class SavedState(NamedTuple):
    """A row of `saved_states`: a queue manager's routing state before a day's first put."""

    qmgr: str
    highest_put_seq: int
    newest_put_time: int | None
    after_put_seq: int
    oldest_put_time: int | None
    next_put_time: int
    payload: bytes

    @classmethod
    def of(
        cls, qmgr: str, highest_put_seq: int, span: Span, next_put_time: int, payload: bytes
    ) -> Self:
        """Build the row, with nulls for the times that the span does not know."""
        newest = None if span.newest == FIRST else span.newest
        oldest = None if span.oldest == FIRST else span.oldest
        return cls(qmgr, highest_put_seq, newest, span.after, oldest, next_put_time, payload)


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
        self.routed: frozenset[str] = frozenset()

    def add(self, keys: bytes, payload: bytes, split: str = "") -> None:
        """Store a block, in memory or on disk, and note which plans its messages need."""
        table = self._spool.add(keys, payload, split)
        self._plan_ids.update(plan_ids(table).dictionary.to_pylist())

    def route(
        self,
        facts: Mapping[str, str | Mapping[str, Any]],
        earlier: RoutedKeys | RecentPuts | None = None,
    ) -> Iterator[RoutedBlock]:
        """Route the stored blocks, yield the results, and update the senders' routing states.

        If a plan is missing, or possible duplicates must first be looked up, this yields only a
        report of that, and the states stay unchanged.

        Args:
            facts: each sender's document of `planning.facts`, as text or parsed.
            earlier: the keys that earlier batches routed; None = duplicates are kept.
        """
        with closing(self._spool):
            if not self._spool.blocks:
                return
            documents = parse_documents(facts)
            planned = (document[PLANS][c.PLAN_ID] for document in documents.values())
            missing = self._plan_ids.difference(*planned)
            if missing:
                yield missing_plans_block(missing)
                return

            inputs = BucketInput(
                documents, self._states, self._refs, self._binding, self._form, self._exit
            )
            batch = BucketBatch(inputs)
            yield from batch.route(self._spool, earlier)

            self._states |= batch.changed_states()
            self.routed = frozenset(batch.chosen)


def parse_documents(facts: Mapping[str, str | Mapping[str, Any]]) -> dict[str, Mapping[str, Any]]:
    """Parse the documents of `planning.facts` that are still text, and sort all by sender."""
    return {
        qmgr: parse_facts(document) if isinstance(document, str) else document
        for qmgr, document in sorted(facts.items())
    }


def missing_plans_block(plan_ids: Iterable[int]) -> RoutedBlock:
    ids = pa.table({c.PLAN_ID: pa.array(sorted(plan_ids), pa.int64())})
    return RoutedBlock(KIND_MISSING, data=to_ipc(ids))


class BucketBatch:
    """Routes the first hops of a bucket's batch, window by window.

    Attributes:
        chosen: after `route`, the `chosen_channels` of each sender that had messages.
    """

    def __init__(self, bucket: BucketInput) -> None:
        self._form = bucket.form
        self._exit = bucket.message_exit
        self._ttl = bucket.binding.ttl
        self._follows_records = bucket.binding.follows_records
        self._schedule = snapshot_schedule(bucket.refs)

        self._states: dict[str, RoutingState] = {}
        self._availability = []
        bindings = []
        bound_routes = {}
        for qmgr, document in bucket.facts.items():
            is_known = qmgr in bucket.stored
            state = parse_state(bucket.stored[qmgr], qmgr) if is_known else RoutingState()
            self._states[qmgr] = state
            # A stored state may have been built under other snapshots.
            self._availability.append(Availability(bucket.refs, document.get(AVAILABLE) or ()))
            self._availability[-1].resume(state)
            # A stored binding may have a route that no plan has, so those are added to the plans.
            bindings.append(StoredBindings.of(state.bindings))
            bound_routes[qmgr] = bindings[-1].routes()
        self._highest = [state.highest_put_seq for state in self._states.values()]
        """By sender, the highest put_seq of earlier batches."""

        snapshot_ids = snapshot_names(bucket.refs)
        self._plans = read_facts(bucket.facts, snapshot_ids, bound_routes)
        self._bindings = Bindings(
            self._plans, bindings, bound_routes, shares_null_opens=bucket.binding.shares_null_opens
        )
        self._senders = [
            Sender(self._plans, index, self._states[qmgr], snapshot_ids)
            for index, qmgr in enumerate(self._plans.qmgrs)
        ]

        self._answers = Answers(self._plans)
        self._outcomes = OutcomeCollector(self._answers, bucket.form, self._schedule)
        self._records = RecordReader(self._plans)
        self._separate_opens: Counter[int] = Counter()
        """By block, the messages that were put ON_OPEN without an open_id."""
        self.chosen: dict[str, pa.Table] = {}

    def route(self, spool: Spool, earlier: RoutedKeys | RecentPuts | None) -> Iterator[RoutedBlock]:
        """Yield each block's results once they are complete, and then the balancing history."""
        if isinstance(earlier, RecentPuts):
            duplicates: DuplicateFilter = RecentFilter(self._plans.qmgrs, self._highest, earlier)
        else:
            duplicates = DuplicateFilter(self._plans.qmgrs, self._highest, earlier)
        with closing(self._bindings):
            keys = map(spool.read_keys, range(len(spool.blocks)))
            self._bindings.match_stored(keys, sum(block.messages for block in spool.blocks))
            for slices in spool.windows():
                yield from self._route_window(slices, spool, duplicates)
            if duplicates.is_asking:
                return
            self._update_states()
        if self.chosen:
            yield self._history_block()

    def _route_window(
        self, slices: list[Slice], spool: Spool, duplicates: DuplicateFilter
    ) -> Iterator[RoutedBlock]:
        payloads = Payloads(spool, self._form)
        window = sort_window(self._build_window(slices), slices, payloads)
        window = duplicates.remove_from(window, payloads)
        yield from duplicates.drain()
        if duplicates.is_asking:
            return
        for day_starts, messages in self._split_by_day(window):
            yield from saved_blocks(self._begin_days(day_starts))
            self._route_part(messages, ExitInput(slices, payloads), spool)

        for part in slices:
            block = spool.blocks[part.block]
            routed_messages = block.messages - duplicates.rows[part.block]
            if routed_messages and block.taken == block.messages:
                separate_opens = self._separate_opens.pop(part.block, 0)
                yield self._outcomes.routed(part.block, routed_messages, spool, separate_opens)

    def changed_states(self) -> dict[str, bytes]:
        """Serialize the routing state of each queue manager that has routed a message."""
        return {
            qmgr: serialize_state(self._states[qmgr], channels)
            for qmgr, channels in self.chosen.items()
        }

    def _history_block(self) -> RoutedBlock:
        """Pack the rows of `balance_history`, with the times that the bucket has reached."""
        tables = [history_table(qmgr, channels) for qmgr, channels in self.chosen.items()]
        rows = pa.concat_tables(tables).combine_chunks()
        reached = max(sender.reached for sender in self._senders)
        overtaken_from = min(sender.overtaken_from for sender in self._senders)
        oldest = min(sender.oldest for sender in self._senders)
        statistics = {CHANNELS: rows.num_rows, TIMES: (reached, overtaken_from, oldest)}
        return RoutedBlock(KIND_HISTORY, data=to_ipc(rows), statistics=json.dumps(statistics))

    def _build_window(self, slices: list[Slice]) -> Window:
        """Combine slices of blocks into unsorted arrays, with each message's plan and key."""
        keys = [part.keys for part in slices]
        plans = []
        for table in keys:
            ids = plan_ids(table)
            distinct = [self._plans.index[plan_id] for plan_id in ids.dictionary.to_pylist()]
            requested = np.array(distinct, dtype=np.int32).take(ids.indices.to_numpy())
            # The plan that is in force depends on the put_time.
            plans.append(self._plans.steps.at(requested, table[c.PUT_TIME].to_numpy()))
        binding_key, separate_opens = self._bindings.number_keys(keys, plans)
        for part, count in zip(slices, separate_opens, strict=True):
            self._separate_opens[part.block] += count
        plan = np.concatenate(plans)
        return Window.of(slices, self._plans.sender[plan], plan, binding_key)

    def _split_by_day(self, window: Window) -> Iterator[tuple[Window, Window]]:
        """Split sorted messages into rounds: every sender's first day, then its second, and so on.

        Yields:
            For each round, the messages that begin a new day, and all of its messages.
        """
        starts_by_round: dict[int, list[int]] = defaultdict(list)
        ranges_by_round: dict[int, list[tuple[int, int]]] = defaultdict(list)
        for sender, rows in by_sender(window):
            offsets = self._senders[sender].day_starts(window.put_seq[rows], window.put_time[rows])
            day_starts = {rows.start + offset for offset in offsets}
            cuts = sorted({rows.start, *day_starts, rows.stop})
            for number, (start, end) in enumerate(pairwise(cuts)):
                ranges_by_round[number].append((start, end))
                if start in day_starts:
                    starts_by_round[number].append(start)

        for number, ranges in ranges_by_round.items():
            starts = window.taken(np.array(starts_by_round[number], np.int64))
            if len(ranges_by_round) == 1:  # The usual case needs no copy.
                yield starts, window
            else:
                selected = np.concatenate([np.arange(start, end) for start, end in ranges])
                yield starts, window.taken(selected)

    def _begin_days(self, first_puts: Window) -> list[SavedState]:
        """Start a new day for the senders of these puts. Return their states from before it."""
        saved = []
        senders = first_puts.sender.tolist()
        for index, put_time in zip(senders, first_puts.put_time.tolist(), strict=True):
            qmgr = self._plans.qmgrs[index]
            state = self._states[qmgr]
            put_seq = state.highest_put_seq
            if state.is_used and self._form.saves_days:
                self._update_state(index, state)
                payload = serialize_state(state)
                saved.append(SavedState.of(qmgr, put_seq, state.span, put_time, payload))
            state.span = Span(after=put_seq, oldest=put_time, newest=put_time)
        return saved

    def _route_part(self, window: Window, exit_input: ExitInput, spool: Spool) -> None:
        """Choose a route for each of some sorted messages, and collect the outcomes."""
        copies = self._plans.copies[window.plan]
        is_late = np.empty(len(window.plan), dtype=np.bool_)
        for index, rows in by_sender(window):
            is_late[rows] = self._senders[index].advance(
                window.put_seq[rows], window.put_time[rows]
            )
        has_records = self._follows_records and spool.with_records
        records = self._records.by_outcome(window, spool) if has_records else NO_RECORDS
        with self._bindings.lend_to_kernel(window.key) as bound_to:
            code = self._choose(window, copies, bound_to, exit_input, records)

        def per_outcome(cells: NDArray[Any]) -> NDArray[Any]:
            """Repeat a publication's cell for each of its copies."""
            return cells if len(code) == len(cells) else np.repeat(cells, copies)

        outcomes = Outcomes(
            put_seq=per_outcome(window.put_seq),
            put_time=per_outcome(window.put_time),
            row=per_outcome(window.row),
            is_late=per_outcome(is_late),
            code=code,
        )
        self._outcomes.add(per_outcome(window.block), outcomes)

    def _choose(
        self,
        window: Window,
        copies: NDArray[np.int32],
        bound_to: BoundTo,
        exit_input: ExitInput,
        records: Records,
    ) -> NDArray[np.int64]:
        """Run MQ's workload balancing on sorted messages, and return each outcome's answer code.

        Args:
            copies: (messages,) the number of outcomes that each has.
            bound_to: the bindings of their keys, changed in place.
        """
        first_outcome = np.cumsum(copies, dtype=np.int64)
        first_outcome -= copies
        outcome_count = int(first_outcome[-1] + copies[-1])
        if self._schedule is None:
            snapshot = self._plans.snapshot[window.plan]
        else:  # Snapshots share plans.
            snapshot = self._schedule.indexes_at(window.put_time)

        # Each sender's kernel fills its part of these.
        chosen = np.full(outcome_count, NOT_CHOSEN, dtype=np.int64)
        is_bound = np.zeros(outcome_count, dtype=np.bool_)
        is_recorded = np.zeros(len(records.record), np.bool_)

        for index, rows in by_sender(window):
            puts = Puts(
                plan=window.plan[rows] - np.int32(self._plans.first_plan[index]),
                snapshot=snapshot[rows],
                key=window.key[rows],
                put_time=window.put_time[rows],
                first=first_outcome[rows],
            )
            chooser = None
            if self._exit is not None:
                messages = exit_input.of(window.taken(rows))
                chooser = partial(self._exit.choose, self._plans, index, messages)
            own_records = self._records.of_sender(records, index) if len(is_recorded) else records
            self._senders[index].choose(
                puts, bound_to, self._ttl, chosen, is_bound, chooser, own_records, is_recorded
            )

        plan = window.plan
        copy = None
        if outcome_count != len(plan):  # Some publications have several copies.
            plan = np.repeat(plan, copies)
            copy = np.arange(outcome_count) - np.repeat(first_outcome, copies)
        codes = self._answers.codes(plan, copy, chosen, is_bound)
        return self._answers.with_recorded(codes, is_recorded) if len(is_recorded) else codes

    def _update_states(self) -> None:
        for index, (qmgr, state) in enumerate(self._states.items()):
            if self._senders[index].has_routed:
                self._update_state(index, state)
                self.chosen[qmgr] = chosen_channels(state)

    def _update_state(self, index: int, state: RoutingState) -> None:
        sender = self._senders[index]
        if sender.has_routed:
            sender.write_back_history()
            self._availability[index].record(state)
            oldest_kept = sender.reached - BINDINGS_KEPT_FOR * self._ttl
            state.bindings = self._bindings.remaining(
                index, oldest_kept, sender.reached - IDLE_AFTER
            )


def saved_blocks(rows: Sequence[SavedState]) -> Iterator[RoutedBlock]:
    """Pack rows of `saved_states` into blocks of bounded size."""
    for group in in_bounded_groups(rows):
        yield RoutedBlock(KIND_SAVED, data=to_ipc(table_from_tuples(group, SAVED_SCHEMA)))


def by_sender(window: Window) -> Iterator[tuple[int, slice]]:
    """Yield each sender's index and the slice of its messages, which are sorted by sender."""
    for rows in equal_runs(window.sender):
        yield int(window.sender[rows.start]), rows
