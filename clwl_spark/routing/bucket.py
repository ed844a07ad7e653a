"""A bucket's messages of one batch, routed in order; no Spark.

The queue managers of a bucket share its blocks, their keys and the answers; each chooses for
itself.

Source: SEMANTICS 5, 6, C2, P15, P25.
"""

import json
from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from itertools import pairwise
from typing import Any, Final

import numpy as np
import pyarrow as pa
from numpy.typing import NDArray

from clwl_spark.mq.algorithm.choose import NOT_CHOSEN, Puts
from clwl_spark.planning.facts import AVAILABLE, PLANS, read_document
from clwl_spark.routing.answers import Answers
from clwl_spark.routing.bindings import BindingRules, Bindings, BoundTo
from clwl_spark.routing.blocks import WITH_IDS, BlockForm, to_ipc
from clwl_spark.routing.bucket_plans import in_force, read_facts
from clwl_spark.routing.duplicates import DuplicateFilter, RoutedKeys
from clwl_spark.routing.history import (
    NO_PUT_SEQ,
    Availability,
    RoutingState,
    Span,
    StoredBindings,
    chosen_channels,
    from_bytes,
    history_table,
    table_of,
    to_bytes,
)
from clwl_spark.routing.message_exit import ExitInput, MessageExit, load_message_exit
from clwl_spark.routing.output import (
    CHANNELS,
    KIND_HISTORY,
    KIND_MISSING,
    KIND_SAVED,
    TIMES,
    Pieces,
    RoutedBlock,
)
from clwl_spark.routing.sender import Sender
from clwl_spark.routing.window import Payloads, Slice, Spool, Window, in_order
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
    """The queue managers of a bucket, which route a batch.

    Attributes:
        routed: those whose memory the batch has changed, once all is routed.
    """

    def __init__(
        self,
        memories: dict[str, bytes],
        pins: Sequence[SnapshotRef],
        binding: BindingRules,
        memory_mib: int,
        form: BlockForm = WITH_IDS,
        message_exit: str = "",
    ) -> None:
        """Start with the memories of earlier batches.

        Args:
            memories: by queue manager (`history.to_bytes`); `route` changes those that it routes.
            pins: all valid snapshots, in order.
            binding: what messages are bound by.
            memory_mib: what the worker may use for blocks and windows.
            form: of the blocks.
            message_exit: `module:function` that is asked for each message; blank = none.
        """
        self._exit = load_message_exit(message_exit)
        self._states = memories
        self._form = form
        self._refs = pins
        self._binding = binding
        self._spool = Spool(memory_mib)
        self._plan_ids: set[int] = set()
        self.routed: frozenset[str] = frozenset()

    def add(self, keys: bytes, payload: bytes, split: str = "") -> None:
        """Take a block."""
        table = self._spool.add(keys, payload, split)
        self._plan_ids.update(table[c.PLAN_ID].combine_chunks().dictionary.to_pylist())

    def route(
        self, facts: Mapping[str, str | Mapping[str, Any]], earlier: RoutedKeys | None = None
    ) -> Iterator[RoutedBlock]:
        """Route all messages taken.

        Where a plan is missing, or what is known of duplicates, nothing is routed nor remembered.

        Args:
            facts: documents of `planning.facts`, as text or parsed, by queue manager.
            earlier: what `DuplicateFilter` is told; None = duplicates are kept.
        """
        try:
            if not self._spool.blocks:
                return
            documents = {
                qmgr: read_document(x) if isinstance(x, str) else x
                for qmgr, x in sorted(facts.items())
            }
            missing = self._plan_ids.difference(*(x[PLANS][c.PLAN_ID] for x in documents.values()))
            if missing:
                ids = pa.table({c.PLAN_ID: pa.array(sorted(missing), pa.int64())})
                yield RoutedBlock(KIND_MISSING, data=to_ipc(ids))
                return
            known = self._states
            memories = {
                x: from_bytes(known[x], x) if x in known else RoutingState() for x in documents
            }
            batch = _BucketBatch(
                documents, memories, self._refs, self._binding, self._form, self._exit
            )
            if earlier is not None:
                batch.refuse_duplicates(earlier)
            yield from batch.route(self._spool)
            known |= {x: to_bytes(memories[x], chosen) for x, chosen in batch.chosen.items()}
            self.routed = frozenset(batch.chosen)
        finally:
            self._spool.close()


class _BucketBatch:
    """The arrays of one batch, and its way through the windows.

    Attributes:
        chosen: by queue manager that routed, `chosen_channels` once all is routed.
    """

    def __init__(
        self,
        documents: Mapping[str, Mapping[str, Any]],
        memories: Mapping[str, RoutingState],
        pins: Sequence[SnapshotRef],
        binding: BindingRules,
        form: BlockForm,
        message_exit: MessageExit | None,
    ) -> None:
        snapshots = [x.snapshot_id for x in pins]
        self._available = [Availability(pins, x.get(AVAILABLE) or ()) for x in documents.values()]
        for qmgr, available in zip(documents, self._available, strict=True):
            available.resume(memories[qmgr])
        stored = {x: StoredBindings.of(memories[x].bindings) for x in documents}
        restored = {qmgr: x.routes() for qmgr, x in stored.items()}
        plans = self._plans = read_facts(documents, snapshots, restored)
        self._exit = message_exit
        self._form = form
        self._states = memories
        self._ttl = binding.ttl
        self.chosen: dict[str, pa.Table] = {}
        self._bindings = Bindings(
            plans, [*stored.values()], restored, shares_null_opens=binding.shares_null_opens
        )
        self._schedule = in_force(pins)
        self._senders = [
            Sender(plans, at, memories[x], snapshots) for at, x in enumerate(plans.qmgrs)
        ]
        self._answers = Answers(plans)
        self._outcomes = Pieces(self._answers, form, self._schedule)
        self._separate_opens: Counter[int] = Counter()
        self._duplicates = DuplicateFilter((), (), None)

    def refuse_duplicates(self, earlier: RoutedKeys) -> None:
        """Set duplicates aside from here on; see `DuplicateFilter`."""
        highest = [self._states[x].highest_put_seq for x in self._plans.qmgrs]
        self._duplicates = DuplicateFilter(self._plans.qmgrs, highest, earlier)

    def route(self, spool: Spool) -> Iterator[RoutedBlock]:
        """Route window after window; a block is handed out when its last message is routed."""
        for slices in spool.windows():
            yield from self._route_window(slices, Payloads(spool, self._form))
            yield from self._duplicates.drain()
            if not self._duplicates.is_asking:
                for at in [x.block for x in slices]:
                    yield from self._finished(at, spool)
        if self._duplicates.is_asking:
            return
        self._remember()
        history = [history_table(*x) for x in self.chosen.items()]
        if history:
            rows = pa.concat_tables(history).combine_chunks()
            times = (
                max(x.reached for x in self._senders),
                min(x.overtaken_from for x in self._senders),
                min(x.backdated_from for x in self._senders),
                min(x.oldest for x in self._senders),
            )
            figures = json.dumps({CHANNELS: rows.num_rows, TIMES: times})
            yield RoutedBlock(KIND_HISTORY, data=to_ipc(rows), figures=figures)

    def _finished(self, at: int, spool: Spool) -> Iterator[RoutedBlock]:
        """What is said of a block, if its last message is routed and one was."""
        block = spool.blocks[at]
        messages = block.messages - self._duplicates.rows[at]
        if messages and block.taken == block.messages:
            yield self._outcomes.routed(at, messages, spool, self._separate_opens.pop(at, 0))

    def _route_window(self, slices: list[Slice], payloads: Payloads) -> Iterator[RoutedBlock]:
        """Put the slices' messages in order, choose, and split the choices by block."""
        exit_input = None if self._exit is None else ExitInput(slices, payloads)
        window = in_order(self._window(slices), slices, payloads)
        window = self._duplicates.without(window, payloads)
        if self._duplicates.is_asking or not len(window.plan):
            return
        for starts, part in self._by_day(window):
            yield from self._save_states(starts)
            self._route_part(part, exit_input)

    def _by_day(self, window: Window) -> Iterator[tuple[Window, Window]]:
        """Split a window so that a sender starts a new day only with its first message of a part.

        Yields:
            The messages that start a day, and the part.
        """
        starts: dict[int, list[int]] = defaultdict(list)
        parts: dict[int, list[tuple[int, int]]] = defaultdict(list)
        for at, own in _by_sender(window):
            days = self._senders[at].day_starts(window.put_seq[own], window.put_time[own])
            cuts = {own.start + x for x in days}
            for number, bounds in enumerate(pairwise(sorted({own.start, *cuts, own.stop}))):
                parts[number].append(bounds)
                starts[number] += cuts.intersection(bounds[:1])
        for number, ranges in parts.items():
            is_whole = len(parts) == 1
            rows = slice(None) if is_whole else np.concatenate([np.arange(*x) for x in ranges])
            yield window.taken(np.array(starts[number], np.int64)), window.taken(rows)

    def _save_states(self, starts: Window) -> Iterator[RoutedBlock]:
        """Yield the rows of `saved_states` for the senders of messages that start a day."""
        rows = []
        for at, put_time in zip(starts.sender.tolist(), starts.put_time.tolist(), strict=True):
            qmgr = self._plans.qmgrs[at]
            memory = self._states[qmgr]
            put_seq, span = memory.highest_put_seq, memory.span
            if put_seq != NO_PUT_SEQ:
                self._update_memory(at, memory, continues=True)
                oldest, newest = (None if x == FIRST else x for x in (span.oldest, span.newest))
                rows.append((qmgr, put_seq, newest, span.after, oldest, put_time, to_bytes(memory)))
            memory.span = Span(put_seq, put_time, put_time)
        if rows:
            yield RoutedBlock(KIND_SAVED, data=to_ipc(table_of(rows, SAVED_SCHEMA)))

    def _route_part(self, window: Window, exit_input: ExitInput | None) -> None:
        copies = self._plans.copies[window.plan]
        with self._bindings.unpacked(window.key) as bound_to:
            late, code = self._choose(window, copies, bound_to, exit_input)
        block = window.block
        outcomes: list[NDArray[Any]] = [window.put_seq, window.put_time, window.row, late]
        if code.shape != window.plan.shape:
            block, *outcomes = (np.repeat(x, copies) for x in (block, *outcomes))
        self._outcomes.add(block, code, outcomes)

    def _window(self, slices: list[Slice]) -> Window:
        """The slices' messages, one slice's behind the other's."""
        keys = [x.keys for x in slices]
        plans = [self._plan_of(x) for x in keys]
        key, own_opens = self._bindings.keys_of(keys, plans)
        self._separate_opens.update(
            {x.block: own for x, own in zip(slices, own_opens, strict=True)}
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
        """Let each queue manager choose for its messages.

        Args:
            window: the messages, one at least.
            copies: (messages,) choices that each makes.
            bound_to: the bindings of their keys, changed in place.
            exit_input: what an exit is told of them; None = there is none.

        Returns:
            (messages,) whether it is out of order, and (outcomes,) the code of its answer: its
            choice, its route, whether bound.
        """
        plan = window.plan
        first = np.cumsum(copies, dtype=np.int64)
        first -= copies
        total = int(first[-1] + copies[-1])
        chosen = np.full(total, NOT_CHOSEN, dtype=np.int64)
        bound = np.zeros(total, dtype=np.bool_)
        snapshot = self._plans.snapshot[plan]
        if self._schedule is not None:
            snapshot = self._schedule.places(window.put_time)
        late = np.empty(len(plan), dtype=np.bool_)
        for at, own in _by_sender(window):
            one = self._senders[at]
            one.note_times(window.put_seq[own], window.put_time[own])
            late[own] = one.late(window.put_seq[own])
            own_plan = plan[own] - np.int32(self._plans.first_plan[at])
            cells = (snapshot[own], window.key[own], window.put_time[own], first[own])
            asks = None
            if self._exit is not None and exit_input is not None:
                asks = self._exit.of(self._plans, at, exit_input.of(window.taken(own)))
            one.choose(Puts(own_plan, *cells), bound_to, self._ttl, chosen, bound, asks)
        if total == len(plan):
            return late, self._answers.codes(plan, None, chosen, bound)
        copy = np.arange(total) - np.repeat(first, copies)
        return late, self._answers.codes(np.repeat(plan, copies), copy, chosen, bound)

    def _remember(self) -> None:
        """Write the arrays back into the memories of those that routed."""
        for at, (qmgr, memory) in enumerate(self._states.items()):
            if self._senders[at].has_routed:
                self._update_memory(at, memory, continues=False)
                self.chosen[qmgr] = chosen_channels(memory)

    def _update_memory(self, at: int, memory: RoutingState, *, continues: bool) -> None:
        sender = self._senders[at]
        if sender.has_routed:
            sender.remember()
            self._available[at].record(memory)
            oldest = sender.reached - BINDINGS_KEPT_FOR * self._ttl
            memory.bindings = self._bindings.remaining(at, oldest, continues=continues)

    def _plan_of(self, keys: pa.Table) -> NDArray[np.int32]:
        """(messages,) index of each message's plan."""
        ids = keys[c.PLAN_ID].combine_chunks()
        index = [self._plans.index[x] for x in ids.dictionary.to_pylist()]
        requested: NDArray[np.int32] = np.array(index, dtype=np.int32).take(ids.indices.to_numpy())
        return self._plans.steps.at(requested, keys[c.PUT_TIME].to_numpy())


def _by_sender(window: Window) -> Iterator[tuple[int, slice]]:
    """Yield each sender of an ordered window, with its messages."""
    sender = window.sender
    ends = np.flatnonzero(sender[1:] != sender[:-1]) + 1
    for start, end in pairwise([0, *ends.tolist(), len(sender)]):
        yield int(sender[start]), slice(start, end)
