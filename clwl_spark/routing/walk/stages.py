"""The three stages of a walk. Each turns a stream of blocks into another.

1. `sort` runs in a task for each slice of time.
2. `choose` runs in one task, because each choice depends on those before it. It has the routing
   state, and sees only a few integers of each message.
3. `steps.join_steps` runs in any number of tasks, and gives the messages their steps.

A batch of one slice runs all three in the same task.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any

from clwl_spark.mq.algorithm.walk import NO_NODE
from clwl_spark.routing.choice.bindings import BindingRules
from clwl_spark.routing.choice.bucket import BucketInput, missing_plans_block, parse_documents
from clwl_spark.routing.choice.duplicates import DuplicateFilter, RoutedKeys
from clwl_spark.routing.choice.message_exit import load_message_exit
from clwl_spark.routing.choice.recent_puts import RecentPuts
from clwl_spark.routing.links.transitions import Transitions
from clwl_spark.routing.plans.bucket_plans import read_facts
from clwl_spark.routing.results.output import RoutedBlock
from clwl_spark.routing.state import NO_PUT_SEQ, read_state_position
from clwl_spark.routing.transport.blocks import START, BlockForm, from_ipc
from clwl_spark.routing.transport.window import Payloads, Spool
from clwl_spark.routing.walk.runs import Runs
from clwl_spark.routing.walk.sorter import KIND_RUN, KIND_SORTED, Sorter
from clwl_spark.routing.walk.walker import Walker
from clwl_spark.snapshots.catalog import SnapshotRef
from clwl_spark.tables import columns as c


def highest_put_seqs(states: Mapping[str, bytes], qmgrs: Iterable[str]) -> dict[str, int]:
    """Read the highest put_seq of those of some queue managers that have a serialized state."""
    return {qmgr: read_state_position(states[qmgr], qmgr)[0] for qmgr in qmgrs if qmgr in states}


class TimeSlice:
    """Collects the blocks of one slice.

    Attributes:
        unplanned: the IDs of the plans that its messages need, but that the walk lacks.
    """

    def __init__(self, number: int, memory_mib: int) -> None:
        self.number = number
        self.spool = Spool(memory_mib)
        self.unplanned: set[int] = set()

    def add(self, keys: bytes, payload: bytes, split: str = "") -> None:
        """Store a block, in memory or on disk."""
        table = self.spool.add(keys, payload, split, sorted_bytes=from_ipc(payload).nbytes)
        lacks_start = table[START].to_numpy() == NO_NODE
        self.unplanned.update(table[c.PLAN_ID].filter(lacks_start).unique().to_pylist())


@dataclass
class Walk:
    """One task's part in a walk.

    Attributes:
        facts: the document of `planning.facts` of each queue manager that messages can pass.
        message_exit: `module:function` that is called for each message; blank = none. It reads the
            sorted blocks, so the batch must be one slice, which is sorted in the task that chooses.
        changed_states: after `choose`, the new routing state of each queue manager that has one.
    """

    transitions: Transitions
    facts: Mapping[str, str]
    refs: Sequence[SnapshotRef]
    binding: BindingRules
    memory_mib: int
    form: BlockForm
    message_exit: str = ""
    changed_states: dict[str, bytes] = field(default_factory=dict)

    # Many tasks only pass blocks on, and need neither of these.

    @cached_property
    def _documents(self) -> Mapping[str, Mapping[str, Any]]:
        return parse_documents(self.facts)

    @cached_property
    def _sorter(self) -> Sorter:
        plans = read_facts(self._documents, [ref.snapshot_id for ref in self.refs])
        return Sorter(self.transitions, plans, self.binding, has_exit=bool(self.message_exit))

    def sort(
        self, messages: TimeSlice, earlier: RoutedKeys | None, highest: Mapping[str, int]
    ) -> Iterator[RoutedBlock]:
        """Sort a slice. If it lacks a plan or a lookup of duplicates, the batch must be repeated.

        Args:
            earlier: the keys that earlier batches routed; None = duplicates are kept.
            highest: each sender's highest put_seq in earlier batches, if they are rejected.
        """
        with closing(messages.spool) as spool:
            if messages.unplanned:
                yield missing_plans_block(messages.unplanned)
            elif spool.blocks:
                qmgrs = list(self._documents)
                by_sender = [highest.get(qmgr, NO_PUT_SEQ) for qmgr in qmgrs]
                duplicates = DuplicateFilter(qmgrs, by_sender, earlier)
                yield from self._sorter.sort(
                    messages.number, Payloads(spool, self.form), duplicates
                )

    def choose(
        self,
        blocks: Iterable[RoutedBlock],
        states: Mapping[str, bytes],
        recent: RecentPuts | None = None,
    ) -> Iterator[RoutedBlock]:
        """Walk the runs among some blocks, and pass the other blocks on.

        Args:
            states: each queue manager's `serialize_state`. It is read only after `blocks`.
            recent: a stream's latest messages, if it rejects their duplicates.
        """
        with closing(Runs()) as runs, closing(Spool(self.memory_mib)) as for_exit:
            for block in blocks:
                if block.kind == KIND_RUN:
                    runs.add(block)
                    continue
                if block.kind == KIND_SORTED and self.message_exit:
                    for_exit.add(block.data, block.payload)
                yield block
            if not runs:
                return

            message_exit = load_message_exit(self.message_exit)
            inputs = BucketInput(
                self._documents, states, self.refs, self.binding, self.form, message_exit
            )
            walker = Walker(self.transitions, inputs, runs, Payloads(for_exit, self.form), recent)
            yield from walker.walk()
            self.changed_states = walker.changed_states()
