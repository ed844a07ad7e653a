"""What choices among a bucket's plans mean in words.

An answer is what an outcome says beyond its message: a head, what was asked for, by its plan, and
an end, where it goes, by its route, or why by none. It has a code, so that millions of outcomes
carry an integer and each block a small table of the answers in it, words as dictionaries. Answers
are worked out by columns, since a large cluster has hundreds of thousands.

Source: SEMANTICS R5, 7, P14, P16, P24.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Final

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray

from clwl_spark.mq.algorithm.choose import NOT_CHOSEN
from clwl_spark.mq.algorithm.transmit import now
from clwl_spark.mq.vocabulary import PlanKind, Reason
from clwl_spark.planning.facts import FACTS, read_document
from clwl_spark.routing.blocks import Numbering, to_ipc
from clwl_spark.routing.bucket_plans import BucketPlans, read_facts
from clwl_spark.tables import columns as c

_WORDS: Final = pa.dictionary(pa.int32(), pa.string())
ANSWER_SCHEMA: Final = pa.schema(
    [
        (c.QMGR, _WORDS),
        (c.OBJECT_TYPE, _WORDS),
        (c.OBJECT_NAME, _WORDS),
        (c.OBJECT_QMGR, _WORDS),
        (c.SNAPSHOT_ID, _WORDS),
        (c.PLAN_ID, pa.int64()),
        (c.REASON, pa.int32()),
        (c.DEST_QMGR, _WORDS),
        (c.DEST_OBJECT, _WORDS),
        (c.CHANNEL, _WORDS),
        (c.CLUSTER, _WORDS),
        (c.XMITQ, _WORDS),
        (c.IS_LOCAL, pa.bool_()),
        (c.BOUND, pa.bool_()),
    ]
)
_HEAD: Final = ANSWER_SCHEMA.names[:6]
_END: Final = ANSWER_SCHEMA.names[6:13]
_MOST: Final = 2
"""All known answers go with a block that has at least one in so many of them."""


@dataclass(frozen=True, slots=True)
class CodedAnswers:
    """Answers as a block takes them along.

    Attributes:
        row: (codes,) which answer each code has.
        reason: (answers,) 0 or an MQRC.
        answers: an Arrow stream of ANSWER_SCHEMA.
    """

    row: NDArray[np.int32]
    reason: NDArray[np.int32]
    answers: bytes


class AnswerCodes:
    """The heads and ends of a bucket's answers, and the codes that they have."""

    def __init__(self, plans: BucketPlans) -> None:
        """Of these plans."""
        self._plans = plans
        own, restored = np.diff(plans.first_own_route), np.diff(plans.first_restored)
        self._ends = (own + restored + 1)[plans.sender]
        sizes = 2 * plans.copies * self._ends
        self._code = np.cumsum(sizes) - sizes
        self._first = self._code - 2 * NOT_CHOSEN

    def codes(
        self,
        plan: NDArray[np.int32],
        copy: NDArray[np.int64] | None,
        chosen: NDArray[np.int64],
        bound: NDArray[np.bool_],
    ) -> NDArray[np.int64]:
        """The code of each outcome's answer.

        Args:
            plan: (outcomes,) place of the plan.
            copy: (outcomes,) which of the plan's choices; None = of each the first.
            chosen: (outcomes,) the queue manager's route, or NOT_CHOSEN.
            bound: (outcomes,) whether an earlier message's choice was followed.
        """
        end = chosen if copy is None else chosen + copy * self._ends[plan]
        codes: NDArray[np.int64] = self._first[plan]
        for part in (end, end, bound):  # in place: each new array is as dear as three sums
            codes += part
        return codes

    def answers(self, codes: NDArray[np.int64]) -> pa.Table:
        """Grain: one row of ANSWER_SCHEMA per code."""
        plan = np.searchsorted(self._code, codes, side="right") - 1
        rest, bound = np.divmod(codes - self._code[plan], 2)
        copy, route = np.divmod(rest, self._ends[plan])
        choice = self._plans.first_choice[plan] + copy
        route -= 1
        is_route = route != NOT_CHOSEN
        sender = self._plans.sender[plan]
        routes = self._plans.routes.num_rows
        at = np.where(is_route, self._plans.place_of(sender, route), routes + choice)
        heads = self._heads.take(pa.array(plan))
        reason = self._put_reasons(plan, at, is_route)
        fails = reason != 0
        ends = self._where_to.take(pa.array(at, mask=fails))
        columns = {x: heads[x] for x in _HEAD} | {x: ends[x] for x in _END}
        columns[c.REASON] = pc.coalesce(ends[c.REASON], pa.array(reason))
        columns[c.IS_LOCAL] = pc.fill_null(ends[c.IS_LOCAL], False)
        remote = is_route & ~fails & ~np.array(columns[c.IS_LOCAL], dtype=np.bool_)
        remote_at = np.where(remote, at, NOT_CHOSEN)
        columns[c.XMITQ] = self._queues(ends[c.XMITQ].combine_chunks(), plan, remote_at)
        columns[c.BOUND] = pa.array(bound.astype(np.bool_))
        return pa.table([columns[x] for x in ANSWER_SCHEMA.names], schema=ANSWER_SCHEMA)

    def _put_reasons(
        self, plan: NDArray[np.int64], route: NDArray[np.int64], is_route: NDArray[np.bool_]
    ) -> NDArray[np.int32]:
        """(answers,) why the put fails on its route, or 0.

        A bound route may be another plan's, so it is looked up by its channel.
        """
        reasons, failing = np.zeros(len(plan), np.int32), self._plans.failing
        if failing:
            taken = self._plans.routes.take(pa.array(route[is_route]))
            names = (taken[x].to_pylist() for x in (c.DEST_QMGR, c.CHANNEL))
            keys = zip(plan[is_route].tolist(), *names, strict=True)
            reasons[is_route] = [failing.get(key, 0) for key in keys]
        reasons[is_route & self._plans.is_inhibited[plan]] = Reason.PUT_INHIBITED
        return reasons

    def _queues(
        self, known: pa.Array, plan: NDArray[np.int64], route: NDArray[np.int64]
    ) -> pa.Array:
        """The transmission queues: those of remote routes are worked out in the plan's snapshot.

        Args:
            known: (answers,) of other answers.
            plan: (answers,) place of the plan.
            route: (answers,) place of a remote route, else NOT_CHOSEN.
        """
        plans = self._plans
        leaves = route != NOT_CHOSEN
        by, at = plan[leaves], route[leaves]
        channels = int(plans.channel.max(initial=0)) + 1
        pair_codes = plans.snapshot[by].astype(np.int64) * channels + plans.channel[at]
        _, first, of_route = np.unique(pair_codes, return_index=True, return_inverse=True)
        by, at = by[first], at[first]
        names = [
            now(channel, dest_qmgr, plans.queues[sender][snapshot_id])
            for channel, dest_qmgr, sender, snapshot_id in zip(
                plans.routes[c.CHANNEL].take(pa.array(at)).to_pylist(),
                plans.routes[c.DEST_QMGR].take(pa.array(at)).to_pylist(),
                plans.sender[by].tolist(),
                plans.plans[c.SNAPSHOT_ID].take(pa.array(by)).to_pylist(),
                strict=True,
            )
        ]
        row = np.arange(len(plan)) + len(names)
        row[leaves] = of_route
        words = pa.concat_arrays([pa.array(names, pa.string()), known.cast(pa.string())])
        return words.take(pa.array(row)).dictionary_encode()

    @cached_property
    def _heads(self) -> pa.Table:
        """Grain: one row per plan."""
        plans = self._plans.plans
        qmgrs = pa.array(self._plans.qmgrs, pa.string()).take(pa.array(self._plans.sender))
        rows = plans.append_column(c.QMGR, qmgrs).select(_HEAD)
        return _encoded(rows)

    @cached_property
    def _where_to(self) -> pa.Table:
        """Grain: one row per route, of which remote ones have no XMITQ yet, and per choice."""
        return _encoded(pa.concat_tables([self._by_route(), self._by_none()]))

    def _by_route(self) -> pa.Table:
        """Grain: one row per route; a local one has neither channel nor cluster (P24)."""
        routes = self._plans.routes
        none = pa.nulls(routes.num_rows, pa.string())
        is_local = routes[c.IS_LOCAL]
        columns = {
            c.REASON: pa.repeat(pa.scalar(Reason.NONE.value, pa.int32()), routes.num_rows),
            c.DEST_QMGR: routes[c.DEST_QMGR],
            c.DEST_OBJECT: routes[c.DEST_OBJECT],
            c.CHANNEL: pc.if_else(is_local, none, routes[c.CHANNEL]),
            c.CLUSTER: pc.if_else(is_local, none, routes[c.CHANNEL_CLUSTER]),
            c.XMITQ: none,
            c.IS_LOCAL: is_local,
        }
        return pa.table(columns)

    def _by_none(self) -> pa.Table:
        """Grain: one row per choice: where no route is chosen the plan says the end, or why."""
        of_choice = np.repeat(np.arange(len(self._plans.copies)), self._plans.copies)
        plans = self._plans.plans.take(pa.array(of_choice)).combine_chunks()
        plan = {name: plans[name].combine_chunks() for name in plans.column_names}
        qmgrs = pa.array(self._plans.qmgrs, pa.string())
        own = qmgrs.take(pa.array(self._plans.sender[of_choice]))
        takes = self._plans.takes
        fine = pc.equal(plan[c.REASON], 0)
        sends = pc.and_(pc.equal(plan[c.KIND], PlanKind.XMITQ.value), fine)
        nothing = pa.nulls(len(takes), pa.string())
        reason, fails = plan[c.REASON].to_numpy(), self._plans.fails
        # Each copy of a publication has its own reason; the plan has only the lowest.
        has_own = (reason == 0) | (self._plans.copies[of_choice] > 1)
        reason = np.where(has_own, Reason.NO_DESTINATIONS_AVAILABLE.value, reason)
        why = pa.array(np.where(fails != 0, fails, reason), pa.int32())
        ends = pc.or_(takes.is_valid(), sends)

        def end(where_taken: pa.Array, where_sent: pa.Array) -> pa.Array:
            sent = pc.if_else(sends, where_sent, nothing)
            return pc.if_else(takes.is_valid(), where_taken, sent)

        columns = {
            c.REASON: pc.if_else(ends, pa.scalar(Reason.NONE.value, pa.int32()), why),
            c.DEST_QMGR: end(own, plan[c.RESOLVED_QMGR]),
            c.DEST_OBJECT: end(takes, plan[c.RESOLVED_OBJECT]),
            c.CHANNEL: nothing,
            c.CLUSTER: nothing,
            c.XMITQ: end(nothing, plan[c.XMITQ]),
            c.IS_LOCAL: takes.is_valid(),
        }
        return pa.table(columns)


class Answers:
    """The answers that a bucket's batch has come to, by code; each is worked out once.

    Blocks of a bucket have most answers in common: of 600 plans with eight routes each, a block
    has thousands.
    """

    def __init__(self, plans: BucketPlans) -> None:
        """None yet, of these plans."""
        self._coder = AnswerCodes(plans)
        self.codes = self._coder.codes
        self._rows = Numbering()
        self._table = ANSWER_SCHEMA.empty_table()
        self._all: CodedAnswers | None = None

    def of_codes(self, codes: NDArray[np.int64]) -> CodedAnswers:
        """The answers of distinct codes: all that are known, where these are most of them."""
        rows = self.learn(codes)
        if self._table.num_rows <= _MOST * len(codes):
            self._all = self._all or _coded(self._table, rows)
            return replace(self._all, row=rows)
        table = _compact(self._table.take(pa.array(rows)))
        return _coded(table, np.arange(len(codes), dtype=np.int32))

    def learn(self, codes: NDArray[np.int64]) -> NDArray[np.int32]:
        """(codes,) the row of each distinct code's answer; those not met before are worked out."""
        rows = self._rows.of(codes).astype(np.int32)
        new = np.sort(codes[rows >= self._table.num_rows])
        if len(new):
            tables = pa.concat_tables([self._table, self._coder.answers(new)])
            self._table = tables.unify_dictionaries().combine_chunks()
            self._all = None
        return rows


def possible_answers(facts: pa.Table, snapshots: Sequence[str]) -> pa.Table:
    """Return the answer of every route in the facts, and of every choice that has none."""
    documents = {x[c.QMGR]: read_document(x[FACTS]) for x in facts.to_pylist()}
    if not documents:
        return with_words(ANSWER_SCHEMA.empty_table())
    plans = read_facts(documents, snapshots)
    routes = np.diff(plans.first_route)
    choice = np.repeat(np.arange(len(routes)), np.maximum(routes, 1))
    plan = np.repeat(np.arange(len(plans.copies), dtype=np.int32), plans.copies)[choice]
    chosen, has_route = np.full(len(choice), NOT_CHOSEN), routes[choice] > 0
    first = plans.first_own_route[plans.sender[plan[has_route]]]
    chosen[has_route] = np.arange(len(first)) - first
    coder, is_bound = AnswerCodes(plans), np.zeros(len(plan), np.bool_)
    codes = coder.codes(plan, choice - plans.first_choice[plan], chosen, is_bound)
    return with_words(coder.answers(codes))


def with_words(answers: pa.Table) -> pa.Table:
    """Answers with their words in place of dictionaries."""
    words = {x.name: pa.string() for x in ANSWER_SCHEMA if x.type == _WORDS}
    schema = pa.schema([(x.name, words.get(x.name, x.type)) for x in answers.schema])
    return answers.cast(schema)


def _coded(table: pa.Table, row: NDArray[np.int32]) -> CodedAnswers:
    return CodedAnswers(row, table[c.REASON].to_numpy(), to_ipc(table))


def _compact(answers: pa.Table) -> pa.Table:
    """Answers whose dictionaries have no more words than they need."""
    columns = [_used(x.combine_chunks()) if x.type == _WORDS else x for x in answers.columns]
    return pa.table(columns, schema=answers.schema)


def _used(words: pa.DictionaryArray) -> pa.DictionaryArray:
    """The same words, by a dictionary that has no others."""
    used = words.indices.dictionary_encode()
    return pa.DictionaryArray.from_arrays(used.indices, words.dictionary.take(used.dictionary))


def _encoded(rows: pa.Table) -> pa.Table:
    """Words as dictionaries."""
    return pa.table(
        [
            x.combine_chunks().dictionary_encode() if pa.types.is_string(x.type) else x
            for x in rows.columns
        ],
        names=rows.column_names,
    )
