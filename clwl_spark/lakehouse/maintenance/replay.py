"""Rebuild the routing state by replaying the choices that a lake's outcomes record.

Nothing is chosen again unless the outcome does not name its channel: a local outcome, or a put that
failed on its route (R5). That channel is derived from the history at that point. Queue managers are
independent, so they are replayed a few at a time.

An outcome's batch follows from the commit that added its file. Compaction hides that, which matters
only if messages came out of order, or runs disagree on the order of snapshots.

An *answer* is a distinct combination of the ANSWER columns, which many outcomes share. The
snapshots whose resets a history has passed are its `brought` ones.

A plan has a choice for each copy of the message, and each choice has its routes. `BucketPlans`
keeps all of these in flat arrays, in which each `first_*` array has the offsets at which a
sender's, plan's or choice's items begin. A parameter `batches` has the `Resets` of each batch ID.

Source: SEMANTICS 5, C1, C2, P21, P25.
"""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final, Self
from urllib.parse import unquote

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray
from pyarrow.dataset import FileSystemDataset

from clwl_spark.errors import EngineError
from clwl_spark.lakehouse.runs.state import Position
from clwl_spark.lakehouse.store.delta_log import transactions_of_files
from clwl_spark.lakehouse.store.groups import group_by_rows
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.local_reads import read_selected
from clwl_spark.mq.algorithm.choose import NOT_CHOSEN
from clwl_spark.mq.algorithm.replay import FAILED, LOCAL, NONE_MADE, PastChoices, replay_choices
from clwl_spark.mq.vocabulary import LARGEST_STEP
from clwl_spark.routing.planning.facts import FACTS, parse_facts
from clwl_spark.routing.plans.bucket_plans import BucketPlans, read_facts
from clwl_spark.routing.state import RoutingState, balance_array
from clwl_spark.routing.transport.blocks import rank_message_ids
from clwl_spark.snapshots.table_source import column_tuples
from clwl_spark.tables import OUTCOMES
from clwl_spark.tables import columns as c

ANSWER: Final = (
    c.QMGR,
    c.SNAPSHOT_ID,
    c.PLAN_ID,
    c.REASON,
    c.DEST_QMGR,
    c.DEST_OBJECT,
    c.CHANNEL,
    c.CLUSTER,
    c.IS_LOCAL,
    c.BOUND,
)
"""The columns of an outcome that say whether and what was chosen, and after which resets."""
ORDER: Final = (c.PUT_SEQ, c.PUT_TIME, c.MESSAGE_ID, c.OUT_OF_ORDER)
NOT_KNOWN: Final = -1
"""The batch of an outcome whose commit is no longer known."""

_ROUTE_NAMES: Final = (c.DEST_QMGR, c.DEST_OBJECT, c.CHANNEL, c.CHANNEL_CLUSTER)
_NO_PLAN: Final = "some results refer to routes that are missing from table route_plans"
_NO_ROUTE: Final = "some results use a route that is not among the stored routes of their put"
_NO_COPY: Final = "the results do not show which copy of a publication failed on its route"
_NO_BATCH: Final = (
    "table outcomes was compacted or cleaned up, so the order in which its rows were routed is "
    "unknown. That order is needed after an import, or when messages or snapshots arrived out of "
    "order"
)


@dataclass(frozen=True, slots=True)
class Resets:
    """The snapshots that a batch knew, and which of them reset a history.

    Attributes:
        names: in order of validity. Batches share one list, which may continue after theirs.
        of: by queue manager, those that reset its history; later ones may be among them.
        count: how many of the names its run used; None = all.
    """

    names: tuple[str, ...]
    of: Mapping[str, Sequence[str]]
    count: int | None = None

    @property
    def snapshots(self) -> tuple[str, ...]:
        """The names of the snapshots that one routing run used, in order of validity."""
        return self.names[: self.count]


@dataclass
class ReplayResult:
    """By queue manager: its replayed state without bindings, or why it cannot be replayed."""

    sender_states: dict[str, RoutingState] = field(default_factory=dict)
    unreplayable: dict[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Outcomes:
    """Outcomes as arrays, with one entry each.

    Attributes:
        answer: an index into `answers`, the distinct rows of the ANSWER columns.
        batch: NOT_KNOWN where it is unknown.
        order: the ORDER columns.
    """

    answer: NDArray[np.int64]
    answers: pa.Table
    batch: NDArray[np.int64]
    order: pa.Table


def encode_outcomes(parts: Sequence[tuple[int, pa.Table]]) -> Outcomes:
    """Convert stored routing results, given as (batch ID, rows), to arrays for replaying them."""
    batch = np.concatenate([np.full(part.num_rows, batch_id, np.int64) for batch_id, part in parts])
    rows = pa.concat_tables([part for _, part in parts])

    codes = _number_answers(rows)
    _, first_rows = np.unique(codes, return_index=True)
    answers = rows.select(ANSWER).take(pa.array(first_rows))

    # In chunks, a column would be copied whole for each queue manager that takes its rows of it.
    return Outcomes(codes, answers, batch, rows.select(ORDER).combine_chunks())


def _number_answers(rows: pa.Table) -> NDArray[np.int64]:
    """Return a number for each outcome. Equal answers get the same one, counting from 0."""
    # The columns are added one at a time, so that the numbers stay small.
    codes = np.zeros(rows.num_rows, np.int64)
    for name in ANSWER:
        column = rows[name].combine_chunks().dictionary_encode(null_encoding="encode")
        pairs = codes * max(len(column.dictionary), 1) + column.indices.to_numpy()
        codes, _ = pd.factorize(pairs)
        codes = codes.astype(np.int64)
    return codes


def replay_outcomes(
    outcomes: Outcomes,
    choices: "AnswerChoices",
    before: Mapping[str, RoutingState],
    batches: Mapping[int, Resets],
    *,
    is_whole: bool = True,
) -> ReplayResult:
    """Return each queue manager's round-robin state, rebuilt from its stored routing results.

    The replay starts from the states `before`. `is_whole` means that no result is from before an
    imported state.
    """
    # If no snapshot was withdrawn and no put was late, routing in batches gives the same result as
    # routing everything at once.
    may_be_one_batch = is_whole and snapshots_only_grew(batches)
    is_late = outcomes.order[c.OUT_OF_ORDER].to_numpy(zero_copy_only=False)

    rebuilt = ReplayResult(unreplayable=dict(choices.unreplayable))
    sender = choices.sender[outcomes.answer]
    by_sender = np.argsort(sender, kind="stable")
    starts = np.searchsorted(sender[by_sender], np.arange(len(choices.plans.qmgrs) + 1))
    for index, qmgr in enumerate(choices.plans.qmgrs):
        rows = by_sender[starts[index] : starts[index + 1]]
        if qmgr in rebuilt.unreplayable or not len(rows):
            continue
        is_in_order = may_be_one_batch and not is_late[rows].any()
        batch = _batch_of_each(outcomes, rows, batches, is_in_order=is_in_order)
        if not _are_known(batch, batches):
            rebuilt.unreplayable[qmgr] = _NO_BATCH
            continue

        in_order = rows[_routing_order(outcomes, choices, rows, batch)]
        replayer = _QmgrReplay(choices, index, before.get(qmgr, RoutingState()))
        rebuilt.sender_states[qmgr] = replayer.replay(outcomes, in_order, np.sort(batch), batches)
    return rebuilt


def _batch_of_each(
    outcomes: Outcomes, rows: NDArray[np.int64], batches: Mapping[int, Resets], *, is_in_order: bool
) -> NDArray[np.int64]:
    """Return the batch in which to replay each of one sender's outcomes, at the positions `rows`.

    That is normally the batch that routed it. With `is_in_order`, the division into batches made no
    difference. All rows then count as the newest batch, which works even if their own are unknown.
    """
    batch: NDArray[np.int64] = outcomes.batch[rows]
    # The exception is two batches that share a put_seq, as only the batch orders those puts.
    if is_in_order and not (_are_known(batch, batches) and _splits_a_tie(outcomes, rows)):
        return np.full(len(rows), max(batches), np.int64)
    return batch


def _are_known(batch_ids: NDArray[np.int64], batches: Mapping[int, Resets]) -> bool:
    return set(np.unique(batch_ids).tolist()) <= batches.keys()


def _splits_a_tie(outcomes: Outcomes, rows: NDArray[np.int64]) -> bool:
    """Return whether one of a sender's batches starts with the put_seq that the last ended with.

    The order of those outcomes then depends on their batches. `rows` are the sender's positions in
    `outcomes`.
    """
    put_seq = pd.Series(outcomes.order[c.PUT_SEQ].to_numpy()[rows])
    by_batch = put_seq.groupby(outcomes.batch[rows])
    # The first batch has no previous one, and gets a number that no put_seq equals.
    end_of_previous = by_batch.max().shift(fill_value=-(2**63))
    return bool((by_batch.min() == end_of_previous).any())


def snapshots_only_grew(batches: Mapping[int, Resets]) -> bool:
    """Return whether routing runs only ever added snapshots, and removed or reordered none."""
    newest = batches[max(batches)].snapshots if batches else ()
    return all(resets.snapshots == newest[: len(resets.snapshots)] for resets in batches.values())


def _routing_order(
    outcomes: Outcomes, choices: "AnswerChoices", rows: NDArray[np.int64], batch: NDArray[np.int64]
) -> NDArray[np.int64]:
    """Return the indexes that sort outcomes as routed: by batch, put_seq, message ID (P25).

    `rows` are one sender's positions in `outcomes`, and `batch` has the batch of each. The copies
    of a publication are in the order of their choices.
    """
    put_seq = outcomes.order[c.PUT_SEQ].to_numpy()[rows]
    choice = choices.choice[outcomes.answer[rows]]
    order = np.lexsort((choice, put_seq, batch))  # The last key is the primary one.
    if (np.diff(put_seq[order]) > 0).all():
        return order  # No put_seq repeats, so the costlier keys would change nothing.

    columns = outcomes.order.take(pa.array(rows))
    put_time = columns[c.PUT_TIME].cast(pa.int64()).to_numpy()
    message_id_rank = rank_message_ids(columns[c.MESSAGE_ID])
    plan_id = outcomes.answers[c.PLAN_ID].to_numpy()[outcomes.answer[rows]]
    return np.lexsort((choice, plan_id, put_time, message_id_rank, put_seq, batch))


class AnswerChoices:
    """The choice that each distinct answer stands for, looked up in the plans.

    Attributes:
        sender: (answers,) the queue manager's index; past the last one if it has no plans.
        snapshot: (answers,) the index in `snapshot_indexes`.
        channel: (answers,) the channel's number among all, or NONE_MADE, LOCAL or FAILED.
        choice: (answers,) the choice's index; the plan's first one if none was made.
        step: (answers,) how much the channel's factor grows.
        bind_default: (answers,) the queue's DEFBIND: NO_BINDING, BY_OPEN or BY_GROUP.
        is_publication: (answers,) the put is to a topic.
        is_local_only: (answers,) the plan binds an open to the local instance without a choice.
        unreplayable: by queue manager, why its answers cannot be interpreted.
    """

    def __init__(self, answers: pa.Table, plans: BucketPlans, snapshots: Sequence[str]) -> None:
        self.plans = plans
        self.unreplayable: dict[str, str] = {}
        self._routes = _routes_by_name(plans)
        self.snapshot_indexes = {name: index for index, name in enumerate(snapshots)}

        size = answers.num_rows
        self.sender = np.full(size, len(plans.qmgrs), np.int64)
        self.snapshot = np.zeros(size, np.int64)
        self.choice = np.zeros(size, np.int64)
        self.step = np.zeros(size, np.int64)
        self.channel = np.full(size, NONE_MADE, np.int64)
        self.bind_default = np.zeros(size, np.int64)
        self.is_publication = np.zeros(size, np.bool_)
        self.is_local_only = np.zeros(size, np.bool_)

        for index, answer in enumerate(answers.to_pylist()):
            plan = plans.index.get(answer[c.PLAN_ID])
            if plan is None:
                self.unreplayable[answer[c.QMGR]] = _NO_PLAN
                continue
            self.sender[index] = plans.sender[plan]
            # Several snapshots of a timeline share a plan, and the outcome says which was in force.
            in_force = answer[c.SNAPSHOT_ID]
            self.snapshot[index] = self.snapshot_indexes.get(in_force, int(plans.snapshot[plan]))
            self.choice[index] = plans.first_choice[plan]
            self.bind_default[index] = plans.bind_default[plan]
            self.is_publication[index] = plans.is_publication[plan]
            # Only a plan with nothing but a local route has a `local_route`.
            self.is_local_only[index] = plans.local_route[plan] != NOT_CHOSEN
            self._note_choice(index, answer, plan)

    @classmethod
    def from_facts(cls, answers: pa.Table, facts: pa.Table, snapshots: Sequence[str]) -> Self:
        """Look up answers in `facts`, which has each queue manager's plans as a JSON document."""
        documents = {qmgr: parse_facts(text) for qmgr, text in column_tuples(facts, c.QMGR, FACTS)}
        return cls(answers, read_facts(documents, snapshots), snapshots)

    def _note_choice(self, index: int, answer: Mapping[str, object], plan: int) -> None:
        """Fill in the channel that an answer chose. It stays NONE_MADE if there was no choice.

        `index` is the answer's position in this object's arrays, and `plan` the plan's in `plans`.
        """
        plans = self.plans
        # A bound message follows the route of an earlier one, and chooses nothing.
        if answer[c.BOUND]:
            return
        if answer[c.REASON] != 0:  # MQ's reason code shows that the put has failed.
            self._note_failure(index, answer, plan)
        elif answer[c.IS_LOCAL]:
            # If the plan has routes to choose from, the local instance won against them. Otherwise
            # it was the only instance left (R2), and no choice was made.
            choice = plans.first_choice[plan]
            if plans.first_route[choice + 1] > plans.first_route[choice]:
                self.channel[index] = LOCAL
        elif answer[c.CHANNEL] is not None:
            self._note_remote_route(index, answer, plan)

    def _note_failure(self, index: int, answer: Mapping[str, object], plan: int) -> None:
        """Note a failed put's channel as FAILED, if it chose a route before it failed (R5).

        Such a put has moved the round robin on, although its outcome does not name the channel. A
        put that failed before any choice stays NONE_MADE.
        """
        plans = self.plans
        # `put_reason` has the reason code with which a put fails on each of the plan's routes.
        first_route = plans.first_route[plans.first_choice[plan]]
        end_of_routes = plans.first_route[plans.first_choice[plan + 1]]
        if answer[c.REASON] in plans.put_reason[first_route:end_of_routes]:
            self.channel[index] = FAILED
            if plans.copies[plan] > 1:
                self.unreplayable[str(answer[c.QMGR])] = _NO_COPY

    def _note_remote_route(self, index: int, answer: Mapping[str, object], plan: int) -> None:
        """Fill in the choice, the channel and the step of the route that an answer names."""
        plans = self.plans
        names = (answer[c.DEST_QMGR], answer[c.DEST_OBJECT], answer[c.CHANNEL], answer[c.CLUSTER])
        route = self._routes.get((plan, *names))
        if route is None:
            self.unreplayable[str(answer[c.QMGR])] = _NO_ROUTE
            return
        # The route belongs to the last choice that begins at or before it.
        self.choice[index] = np.searchsorted(plans.first_route, route, side="right") - 1
        self.channel[index] = plans.channel[route]
        # The higher a channel's CLWLWGHT, the less each choice adds to its factor.
        self.step[index] = LARGEST_STEP // plans.weight[route]


def _routes_by_name(plans: BucketPlans) -> dict[tuple[object, ...], int]:
    """Return each remote route's index by (plan, destination qmgr, object, channel, cluster)."""
    # The routes after these are restored from bindings, and belong to no choice.
    routes = plans.routes.slice(0, len(plans.weight))
    # Each choice has consecutive routes, and each plan consecutive choices.
    route_counts = np.diff(plans.first_route)
    choice_of_route = np.repeat(np.arange(len(route_counts)), route_counts)
    plan_of_route = np.searchsorted(plans.first_choice, choice_of_route, side="right") - 1

    names = [routes[name].to_pylist() for name in _ROUTE_NAMES]
    keys = zip(plan_of_route.tolist(), *names, strict=True)
    is_local = plans.is_local.tolist()
    return {key: route for route, key in enumerate(keys) if not is_local[route]}


class _QmgrReplay:
    """Replays the choices of one queue manager."""

    def __init__(self, choices: AnswerChoices, sender: int, state: RoutingState) -> None:
        """Start from a copy of the routing state of the queue manager with index `sender`."""
        self._plans = choices.plans
        self._by_answer = choices
        self._sender = sender
        # The plans' channels come first, in their own numbering. The state may know further ones.
        self._channels = list(dict.fromkeys([*choices.plans.channels_of(sender), *state.balance]))
        self._counter = np.array([state.counter], np.int64)
        self._balance = balance_array(state, self._channels)
        self._highest = state.highest_put_seq
        self._brought = set(state.brought)

    def replay(
        self,
        outcomes: Outcomes,
        rows: NDArray[np.int64],
        batch: NDArray[np.int64],
        batches: Mapping[int, Resets],
    ) -> RoutingState:
        """Apply the queue manager's past choices to the starting state, and return the result.

        Args:
            rows: its positions in `outcomes`, in routing order.
            batch: the batch of each of those rows.
            batches: each batch's snapshots and resets.
        """
        answer = outcomes.answer[rows]
        past_choices = self._past_choices(answer)
        resets = self._mark_resets(self._by_answer.snapshot[answer], batch, batches)
        # The plans have one CLWLMRUC for each plan, and the kernel needs one for each choice.
        choices = self._plans.choices_of(self._sender)
        choices = choices._replace(mruc=np.repeat(choices.mruc, np.diff(choices.choice_start)))
        # This advances the counter and the balance in place.
        replay_choices(past_choices, resets, choices, self._counter, self._balance)

        highest = outcomes.order[c.PUT_SEQ].to_numpy()[rows].max(initial=self._highest)
        counters = zip(self._channels, self._balance.tolist(), strict=True)
        # A channel with the sequence number 0 was never chosen, and is left out.
        return RoutingState(
            counter=int(self._counter[0]),
            highest_put_seq=int(highest),
            brought=self._brought,
            balance={
                channel: (number, factor) for channel, (number, factor) in counters if number > 0
            },
        )

    def _past_choices(self, answer: NDArray[np.int64]) -> PastChoices:
        """Return the choices of some answers, numbered within this queue manager."""
        plans = self._plans
        first_choice = plans.first_choice[plans.first_plan[self._sender]]
        first_channel = plans.first_channel[self._sender]
        channel = self._by_answer.channel[answer]
        # Negative numbers are not channels, but NONE_MADE, LOCAL and FAILED.
        channel = np.where(channel >= 0, channel - first_channel, channel)
        choice = self._by_answer.choice[answer] - first_choice
        return PastChoices(channel, choice, self._by_answer.step[answer])

    def _mark_resets(
        self, snapshot: NDArray[np.int64], batch: NDArray[np.int64], batches: Mapping[int, Resets]
    ) -> NDArray[np.bool_]:
        """Return a mask of the messages before which a new snapshot resets the round robin.

        `snapshot` and `batch` have each message's snapshot index and batch, in routing order. The
        snapshots reached are noted, so that each resets it only once (SEMANTICS P21).
        """
        resets = np.zeros(len(batch), np.bool_)
        indexes = self._by_answer.snapshot_indexes
        qmgr = self._plans.qmgrs[self._sender]
        for batch_id in np.unique(batch).tolist():
            start, end = np.searchsorted(batch, [batch_id, batch_id + 1])
            known = batches[batch_id]
            # A late message under an older snapshot does not take the queue manager back to it.
            newest = np.maximum.accumulate(snapshot[start:end])
            reached = {
                name for name in known.snapshots if name in indexes and indexes[name] <= newest[-1]
            }
            for name in reached.intersection(known.of.get(qmgr, ())) - self._brought:
                # A reset comes before the first message under this snapshot or a later one.
                resets[start + np.searchsorted(newest, indexes[name])] = True
            self._brought |= reached
        return resets


_COLUMNS: Final = (*ANSWER, *ORDER)


class OutcomeParts:
    """The files of `outcomes` that belong to some batches, or whose batch is no longer known."""

    def __init__(
        self,
        lake: Lake,
        application: str,
        batches: Collection[int],
        restated: int,
        starts: Mapping[str, Position],
    ) -> None:
        """List the files, and find each one's batch from the transactions of `application`.

        Args:
            batches: the IDs of the batches to include.
            restated: the batch of the last restatement. All earlier batches count as that one.
            starts: the saved state from which a sender is replayed, if it needs one. Its outcomes
                before that state are left out.
        """
        outcomes = lake.dataset(OUTCOMES.name)
        if outcomes is None:
            raise EngineError(
                f"cannot verify the routing results of lake {lake.root}: clwl must read their "
                "files directly, but only Spark can access them. Copy the lake to a local folder "
                "and verify the copy"
            )
        batch_by_file = transactions_of_files(lake.path(OUTCOMES.name), application)
        self._starts = starts
        self._no_rows = lake.arrow_schema(OUTCOMES.name).empty_table().select(_COLUMNS)
        self._files: list[tuple[int, FileSystemDataset]] = []
        for fragment in outcomes.get_fragments():
            batch = batch_by_file.get(unquote(fragment.path), NOT_KNOWN)
            if batch in batches or batch == NOT_KNOWN:
                file = FileSystemDataset(
                    [fragment], outcomes.schema, fragment.format, fragment.filesystem
                )
                counted_as = batch if batch == NOT_KNOWN else max(batch, restated)
                self._files.append((counted_as, file))

    def senders(self, max_rows: int) -> list[list[str]]:
        """Return the sending queue managers in groups with at most `max_rows` routing results.

        One that has more is a group by itself.
        """
        counts: Counter[str] = Counter()
        for _, file in self._files:
            for rows in file.to_batches([c.QMGR]):
                qmgrs, row_counts = rows[c.QMGR].value_counts().flatten()
                counts.update(dict(zip(qmgrs.to_pylist(), row_counts.to_pylist(), strict=True)))
        return list(map(list, group_by_rows(counts, max_rows, counts.__getitem__)))

    def of(self, qmgrs: Sequence[str]) -> Outcomes:
        """Read the stored routing results of these queue managers, as arrays for a replay."""
        selection = (c.QMGR, pa.array(qmgrs, pa.string()))
        parts = [(NOT_KNOWN, self._no_rows)]  # It supplies the schema if there are no files.
        for batch_id, file in self._files:
            rows = read_selected(file, list(_COLUMNS), selection).cast(self._no_rows.schema)
            parts.append((batch_id, self._after_starts(rows)))
        return encode_outcomes(parts)

    def _after_starts(self, rows: pa.Table) -> pa.Table:
        """Keep only the outcomes that follow the state from which their sender's replay starts.

        They have a higher put_seq than that state, or came out of order with a later put time.
        """
        if not self._starts:
            return rows
        start_of_row = pc.index_in(rows[c.QMGR], pa.array(list(self._starts)))
        starts = self._starts.values()
        start_seq = pa.array([start.put_seq for start in starts]).take(start_of_row)
        start_time = pa.array([start.span.newest for start in starts]).take(start_of_row)

        has_higher_seq = pc.greater(rows[c.PUT_SEQ], start_seq)
        has_later_time = pc.greater(rows[c.PUT_TIME].cast(pa.int64()), start_time)
        is_late = pc.and_(rows[c.OUT_OF_ORDER], has_later_time)
        # The comparisons are null for a queue manager without a start, whose rows all count.
        return rows.filter(pc.or_(has_higher_seq, is_late).fill_null(True))
