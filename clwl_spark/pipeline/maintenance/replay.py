"""Rebuild the routing state by replaying the choices that a lake's outcomes record.

Nothing is chosen again unless the outcome does not name its channel: a local outcome, or a put that
failed on its route (R5). That channel is derived from the history at that point. Queue managers are
independent, so they are replayed a few at a time.

An outcome's batch follows from the commit that added its file. Compaction hides that, which matters
only if messages came out of order, or runs disagree on the order of snapshots.

Source: SEMANTICS 5, C1, C2, P21, P25.
"""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final
from urllib.parse import unquote

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray
from pyarrow.dataset import FileSystemDataset

from clwl_spark.errors import EngineError
from clwl_spark.mq.algorithm.choose import NOT_CHOSEN, Choices
from clwl_spark.mq.algorithm.replay import FAILED, LOCAL, NONE_MADE, PastChoices, replay_choices
from clwl_spark.mq.vocabulary import LARGEST_STEP
from clwl_spark.pipeline.state import Position
from clwl_spark.routing.plans.bucket_plans import BucketPlans
from clwl_spark.routing.state import RoutingState, balance_array
from clwl_spark.routing.transport.blocks import rank_message_ids
from clwl_spark.store.delta_log import transactions_of_files
from clwl_spark.store.lake import Lake
from clwl_spark.store.local_reads import read_selected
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
    untold: dict[str, str] = field(default_factory=dict)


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
    batch = np.concatenate([np.full(x.num_rows, at, np.int64) for at, x in parts])
    rows = pa.concat_tables([x for _, x in parts])
    codes = np.zeros(rows.num_rows, np.int64)
    for name in ANSWER:
        values = rows[name].combine_chunks().dictionary_encode(null_encoding="encode")
        codes = codes * max(len(values.dictionary), 1) + values.indices.to_numpy()
        codes = pd.factorize(codes)[0].astype(np.int64)
    first = np.unique(codes, return_index=True)[1]
    answers = rows.select(ANSWER).take(pa.array(first))
    # In chunks, a column would be copied whole for each queue manager that takes its rows of it.
    return Outcomes(codes, answers, batch, rows.select(ORDER).combine_chunks())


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
    plans = choices.plans
    rebuilt = ReplayResult(untold=dict(choices.untold))
    sender = choices.sender[outcomes.answer]
    by_sender = np.argsort(sender, kind="stable")
    ends = np.searchsorted(sender[by_sender], np.arange(len(plans.qmgrs) + 1))
    is_one = is_whole and snapshots_only_grew(batches)
    late = outcomes.order[c.OUT_OF_ORDER].to_numpy(zero_copy_only=False)
    for at, qmgr in enumerate(plans.qmgrs):
        rows = by_sender[ends[at] : ends[at + 1]]
        if qmgr in rebuilt.untold or not len(rows):
            continue
        batch = outcomes.batch[rows]
        # A batch can begin with the put_seq that the one before ended with, which is not late.
        is_known = set(np.unique(batch).tolist()) <= batches.keys()
        if is_one and not late[rows].any() and not (is_known and _splits_a_tie(outcomes, rows)):
            batch = np.full(len(rows), max(batches), np.int64)
        if not set(np.unique(batch).tolist()) <= batches.keys():
            rebuilt.untold[qmgr] = _NO_BATCH
            continue
        rows = rows[_routing_order(outcomes, choices, rows, batch)]
        state = before.get(qmgr, RoutingState())
        replayer = _QmgrReplay(choices, at, state)
        rebuilt.sender_states[qmgr] = replayer.replay(outcomes, rows, np.sort(batch), batches)
    return rebuilt


def _splits_a_tie(outcomes: Outcomes, rows: NDArray[np.int64]) -> bool:
    """Return whether one of a sender's batches starts with the put_seq that another ends with."""
    put_seq = pd.Series(outcomes.order[c.PUT_SEQ].to_numpy()[rows]).groupby(outcomes.batch[rows])
    return bool((put_seq.min() == put_seq.max().shift(fill_value=-(2**63))).any())


def snapshots_only_grew(batches: Mapping[int, Resets]) -> bool:
    """Return whether routing runs only ever added snapshots, and removed or reordered none."""
    last = batches[max(batches)].snapshots if batches else ()
    return all(x == last[: len(x)] for x in (y.snapshots for y in batches.values()))


def _routing_order(
    outcomes: Outcomes, choices: "AnswerChoices", rows: NDArray[np.int64], batch: NDArray[np.int64]
) -> NDArray[np.int64]:
    """Return the indexes that sort outcomes as routed: by batch, put_seq, message ID (P25)."""
    put_seq = outcomes.order[c.PUT_SEQ].to_numpy()[rows]
    choice = choices.choice[outcomes.answer[rows]]
    order = np.lexsort((choice, put_seq, batch))
    if (np.diff(put_seq[order]) > 0).all():
        return order
    columns = outcomes.order.take(pa.array(rows))
    put_time = columns[c.PUT_TIME].cast(pa.int64()).to_numpy()
    ids = rank_message_ids(columns[c.MESSAGE_ID])
    plan_id = outcomes.answers[c.PLAN_ID].to_numpy()[outcomes.answer[rows]]
    return np.lexsort((choice, plan_id, put_time, ids, put_seq, batch))


class AnswerChoices:
    """The choice that each distinct answer stands for, looked up in the plans.

    Attributes:
        sender: (answers,) the queue manager's index; past the last one if it has no plans.
        snapshot: (answers,) the index in `snapshots`.
        channel: (answers,) the channel's number among all, or NONE_MADE, LOCAL or FAILED.
        choice: (answers,) the choice's index; the plan's first one if none was made.
        step: (answers,) how much the channel's factor grows.
        is_local_only: (answers,) the plan binds an open to the local instance without a choice.
        untold: by queue manager, why its answers cannot be interpreted.
    """

    def __init__(self, answers: pa.Table, plans: BucketPlans, snapshots: Sequence[str]) -> None:
        self.plans = plans
        self.snapshots = snapshots
        self._routes = _routes_by_name(plans)
        self.untold: dict[str, str] = {}
        size = answers.num_rows
        self.sender = np.full(size, len(plans.qmgrs), np.int64)
        self.snapshot, self.choice, self.step = np.zeros((3, size), np.int64)
        self.channel = np.full(size, NONE_MADE, np.int64)
        self.bind_default = np.zeros(size, np.int64)
        self.is_publication, self.is_local_only = np.zeros((2, size), np.bool_)
        self._places = {name: at for at, name in enumerate(snapshots)}
        for at, answer in enumerate(answers.to_pylist()):
            plan = plans.index.get(answer[c.PLAN_ID])
            if plan is None:
                self.untold[answer[c.QMGR]] = _NO_PLAN
            else:
                self._look_up(at, answer, plan)

    def _look_up(self, at: int, answer: Mapping[str, object], plan: int) -> None:
        """Match one stored routing result to its route and channel, and note them at index `at`."""
        plans = self.plans
        first = plans.first_choice[plan]
        # Several snapshots of a timeline share a plan, and the outcome says which was in force.
        in_force = self._places.get(str(answer[c.SNAPSHOT_ID]), int(plans.snapshot[plan]))
        self.sender[at], self.snapshot[at] = plans.sender[plan], in_force
        self.choice[at], self.bind_default[at] = first, plans.bind_default[plan]
        self.is_publication[at] = plans.is_publication[plan]
        self.is_local_only[at] = plans.local_route[plan] != NOT_CHOSEN
        if answer[c.BOUND]:
            return
        if answer[c.REASON] != 0:
            routes = slice(*plans.first_route[plans.first_choice[plan : plan + 2]])
            if answer[c.REASON] in plans.put_reason[routes]:
                self.channel[at] = FAILED
                if plans.copies[plan] > 1:
                    self.untold[str(answer[c.QMGR])] = _NO_COPY
            return
        if answer[c.IS_LOCAL]:
            # Without routes to choose from it was local only (R2), which is no choice.
            if plans.first_route[first + 1] > plans.first_route[first]:
                self.channel[at] = LOCAL
            return
        if answer[c.CHANNEL] is None:
            return
        key = (c.DEST_QMGR, c.DEST_OBJECT, c.CHANNEL, c.CLUSTER)
        route = self._routes.get((plan, *(answer[x] for x in key)))
        if route is None:
            self.untold[str(answer[c.QMGR])] = _NO_ROUTE
            return
        self.choice[at] = np.searchsorted(plans.first_route, route, side="right") - 1
        self.channel[at] = plans.channel[route]
        self.step[at] = LARGEST_STEP // plans.weight[route]


def _routes_by_name(plans: BucketPlans) -> dict[tuple[object, ...], int]:
    """Return each remote route's index by (put, destination qmgr, object, channel, cluster)."""
    routes = plans.routes.slice(0, len(plans.weight))
    choice = np.repeat(np.arange(len(plans.first_route) - 1), np.diff(plans.first_route))
    plan = np.searchsorted(plans.first_choice, choice, side="right") - 1
    names = (routes[x].to_pylist() for x in routes.column_names[:4])
    keys = zip(plan.tolist(), *names, strict=True)
    is_local = plans.is_local.tolist()
    return {key: at for at, key in enumerate(keys) if not is_local[at]}


class _QmgrReplay:
    """Replays the choices of one queue manager."""

    def __init__(self, choices: AnswerChoices, at: int, state: RoutingState) -> None:
        """Start from a copy of a routing state."""
        plans = self._plans = choices.plans
        self._by_answer = choices
        self._at = at
        self._channels = list(dict.fromkeys([*plans.channels_of(at), *state.balance]))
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
        """Return a queue manager's round-robin state after replaying its stored routing results."""
        choices, plans, at = self._by_answer, self._plans, self._at
        answer = outcomes.answer[rows]
        first_choice = plans.first_choice[plans.first_plan[at]]
        channel = choices.channel[answer]
        channel = np.where(channel >= 0, channel - plans.first_channel[at], channel)
        taken = PastChoices(channel, choices.choice[answer] - first_choice, choices.step[answer])
        resets = self._mark_resets(choices.snapshot[answer], batch, batches)
        replay_choices(taken, resets, self._choices_for_kernel(), self._counter, self._balance)
        highest = outcomes.order[c.PUT_SEQ].to_numpy()[rows].max(initial=self._highest)
        values = map(tuple, self._balance.tolist())
        return RoutingState(
            counter=int(self._counter[0]),
            highest_put_seq=int(highest),
            brought=self._brought,
            balance={x: y for x, y in zip(self._channels, values, strict=True) if y[0] > 0},
        )

    def _choices_for_kernel(self) -> Choices:
        """Return a queue manager's possible routes as arrays for the compiled replay loop.

        Each put's CLWLMRUC is repeated for every set of routes that it chooses from.
        """
        choices = self._plans.choices_of(self._at)
        return choices._replace(mruc=np.repeat(choices.mruc, np.diff(choices.choice_start)))

    def _mark_resets(
        self,
        snapshot: NDArray[np.int64],
        batch: NDArray[np.int64],
        batches: Mapping[int, Resets],
    ) -> NDArray[np.bool_]:
        """Return a mask of the messages before which a new snapshot resets the round robin.

        The snapshots reached are noted, so that each resets it only once (SEMANTICS P21).
        """
        resets = np.zeros(len(batch), np.bool_)
        indexes = {name: at for at, name in enumerate(self._by_answer.snapshots)}
        for number in np.unique(batch).tolist():
            start, end = np.searchsorted(batch, [number, number + 1])
            reached = np.maximum.accumulate(snapshot[start:end])
            names = [x for x in batches[number].snapshots if x in indexes]
            resetting = set(batches[number].of.get(self._plans.qmgrs[self._at], ())) - self._brought
            for name in names:
                position = start + np.searchsorted(reached, indexes[name])
                if name in resetting and position < end:
                    resets[position] = True
            self._brought.update(x for x in names if indexes[x] <= reached[-1])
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

        The batches up to `restated` count as that one. A sender's outcomes before its position in
        `starts` are left out.
        """
        outcomes = lake.dataset(OUTCOMES.name)
        if outcomes is None:
            raise EngineError(
                f"cannot verify the routing results of lake {lake.root}: clwl must read their "
                "files directly, but only Spark can access them. Copy the lake to a local folder "
                "and verify the copy"
            )
        batch_of = transactions_of_files(lake.path(OUTCOMES.name), application)
        self._starts = starts
        self._none = lake.arrow_schema(OUTCOMES.name).empty_table().select(_COLUMNS)
        self._files: list[tuple[int, FileSystemDataset]] = []
        for x in outcomes.get_fragments():
            batch = batch_of.get(unquote(x.path), NOT_KNOWN)
            if batch in batches or batch == NOT_KNOWN:
                file = FileSystemDataset([x], outcomes.schema, x.format, x.filesystem)
                self._files.append((batch if batch == NOT_KNOWN else max(batch, restated), file))

    def senders(self, max_rows: int) -> list[list[str]]:
        """Return the sending queue managers in groups with at most `max_rows` routing results.

        One that has more is a group by itself.
        """
        counts: Counter[str] = Counter()
        for _, file in self._files:
            for rows in file.to_batches([c.QMGR]):
                counted = (x.to_pylist() for x in rows[c.QMGR].value_counts().flatten())
                counts.update(dict(zip(*counted, strict=True)))
        parts: list[list[str]] = []
        room = 0
        for qmgr, count in counts.items():
            if count > room:
                parts.append([])
                room = max_rows
            parts[-1].append(qmgr)
            room -= count
        return parts

    def of(self, qmgrs: Sequence[str]) -> Outcomes:
        """Read the stored routing results of these queue managers, as arrays for a replay."""
        selection = (c.QMGR, pa.array(qmgrs, pa.string()))
        tables = [
            (
                batch,
                self._after_starts(
                    read_selected(file, [*_COLUMNS], selection).cast(self._none.schema)
                ),
            )
            for batch, file in self._files
        ]
        return encode_outcomes([(NOT_KNOWN, self._none), *tables])

    def _after_starts(self, rows: pa.Table) -> pa.Table:
        """Drop the routing results from before each queue manager's starting point for a replay."""
        if not self._starts:
            return rows
        at = pc.index_in(rows[c.QMGR], pa.array([*self._starts]))
        ends = zip(*((x.put_seq, x.span.newest) for x in self._starts.values()), strict=True)
        put_seq, put_time = (pa.array(x).take(at) for x in ends)
        is_late = pc.and_(
            rows[c.OUT_OF_ORDER], pc.greater(rows[c.PUT_TIME].cast(pa.int64()), put_time)
        )
        return rows.filter(pc.or_(pc.greater(rows[c.PUT_SEQ], put_seq), is_late).fill_null(True))
