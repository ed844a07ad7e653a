"""Encode routing results as integers, and decode them into the columns of `outcomes`.

An *answer* is the part of an outcome that does not depend on the message: the request, from its
plan, and the destination or reason code, from its route. Millions of outcomes carry only a code,
and each block has a small dictionary-encoded table of its answers. Answers are computed by column,
because a large cluster has hundreds of thousands.

Source: SEMANTICS R5, 7, P14, P16, P24, P46.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Final

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray

from clwl_spark.mq.algorithm.choose import NOT_CHOSEN
from clwl_spark.mq.algorithm.transmit import current_xmitq
from clwl_spark.mq.vocabulary import PlanKind, Reason, RouteSource
from clwl_spark.planning.facts import FACTS, parse_facts
from clwl_spark.routing.plans.bucket_plans import BucketPlans, read_facts
from clwl_spark.routing.plans.classes import split_by_name, with_real_names, without_placeholders
from clwl_spark.routing.state import as_tuples, compact_dictionary
from clwl_spark.routing.transport.blocks import CLASS_ID, Numbering, to_ipc
from clwl_spark.tables import columns as c

_DICTIONARY: Final = pa.dictionary(pa.int32(), pa.string())
ANSWER_SCHEMA: Final = pa.schema(
    [
        (c.QMGR, _DICTIONARY),
        (c.OBJECT_TYPE, _DICTIONARY),
        (c.OBJECT_NAME, _DICTIONARY),
        (c.OBJECT_QMGR, _DICTIONARY),
        (c.SNAPSHOT_ID, _DICTIONARY),
        (c.PLAN_ID, pa.int64()),
        (c.REASON, pa.int32()),
        (c.DEST_QMGR, _DICTIONARY),
        (c.DEST_OBJECT, _DICTIONARY),
        (c.CHANNEL, _DICTIONARY),
        (c.CLUSTER, _DICTIONARY),
        (c.XMITQ, _DICTIONARY),
        (c.IS_LOCAL, pa.bool_()),
        (c.BOUND, pa.bool_()),
        (c.ROUTE_SOURCE, _DICTIONARY),
        (CLASS_ID, pa.int64()),
    ]
)
_REQUEST_COLUMNS: Final = ANSWER_SCHEMA.names[:6]
_DESTINATION_COLUMNS: Final = ANSWER_SCHEMA.names[6:13]
_MAX_SURPLUS: Final = 2
"""A block carries the bucket's whole answer table if that is at most this many times its need."""


@dataclass(frozen=True, slots=True)
class CodedAnswers:
    """The answer table that travels with a block.

    Attributes:
        row: (codes,) the row of each code's answer.
        reason: (answers,) 0 or an MQRC.
        answers: an Arrow stream of ANSWER_SCHEMA.
    """

    row: NDArray[np.int32]
    reason: NDArray[np.int32]
    answers: bytes


class AnswerCodes:
    """Converts between a bucket's (plan, copy, route, bound) and integer answer codes."""

    def __init__(self, plans: BucketPlans) -> None:
        self._plans = plans
        planned, restored = np.diff(plans.first_planned_route), np.diff(plans.first_restored)
        self._ends = (planned + restored + 1)[plans.sender]
        sizes = 2 * plans.copies * self._ends
        self._code = np.cumsum(sizes) - sizes
        self._first = self._code - 2 * NOT_CHOSEN
        self._count = max(int(sizes.sum()), 1)

    def codes(
        self,
        plan: NDArray[np.int32],
        copy: NDArray[np.int64] | None,
        chosen: NDArray[np.int64],
        bound: NDArray[np.bool_],
    ) -> NDArray[np.int64]:
        """Encode each message's put and chosen route as one integer, from parallel arrays.

        Args:
            plan: the plan's index.
            copy: which of the plan's choices; None = the first.
            chosen: the sender's route number, or NOT_CHOSEN.
            bound: whether an earlier message's choice was followed.
        """
        end = chosen if copy is None else chosen + copy * self._ends[plan]
        codes: NDArray[np.int64] = self._first[plan]
        for part in (end, end, bound):  # in place, since a new array costs as much as three sums
            codes += part
        return codes

    def with_recorded(
        self, codes: NDArray[np.int64], recorded: NDArray[np.bool_]
    ) -> NDArray[np.int64]:
        """Mark the codes whose route is the one that MQ recorded."""
        return codes + self._count * recorded

    def answers(self, codes: NDArray[np.int64]) -> pa.Table:
        """Decode integer routing results into rows with the put, destination and reason."""
        recorded, codes = np.divmod(codes, self._count)
        plan = np.searchsorted(self._code, codes, side="right") - 1
        rest, bound = np.divmod(codes - self._code[plan], 2)
        copy, route = np.divmod(rest, self._ends[plan])
        choice = self._plans.first_choice[plan] + copy
        route -= 1
        is_route = route != NOT_CHOSEN
        sender = self._plans.sender[plan]
        routes = self._plans.routes.num_rows
        at = np.where(is_route, self._plans.route_indexes(sender, route), routes + choice)
        requests = self._requests.take(pa.array(plan))
        reason = self._put_reasons(plan, at, is_route)
        reason[self._bound_to_disabled(plan, at, bound != 0)] = Reason.PUT_INHIBITED
        fails = reason != 0
        ends = self._destinations.take(pa.array(at, mask=fails))
        columns = {x: requests[x] for x in _REQUEST_COLUMNS} | {
            x: ends[x] for x in _DESTINATION_COLUMNS
        }
        columns[c.REASON] = pc.coalesce(ends[c.REASON], pa.array(reason))
        columns[c.IS_LOCAL] = pc.fill_null(ends[c.IS_LOCAL], False)
        remote = is_route & ~fails & ~np.array(columns[c.IS_LOCAL], dtype=np.bool_)
        remote_at = np.where(remote, at, NOT_CHOSEN)
        columns[c.XMITQ] = self._transmission_queues(
            ends[c.XMITQ].combine_chunks(), plan, remote_at
        )
        columns[c.BOUND] = pa.array(bound.astype(np.bool_))
        columns[c.ROUTE_SOURCE] = route_sources(recorded != 0)
        columns[CLASS_ID] = pa.nulls(len(codes), pa.int64())
        if bound.any():  # The route may be that of a class, from another snapshot's plan.
            named = without_placeholders(columns[c.DEST_OBJECT], columns[c.OBJECT_NAME])
            columns[c.DEST_OBJECT] = pc.if_else(
                columns[c.BOUND], *(x.cast(pa.string()) for x in (named, columns[c.DEST_OBJECT]))
            ).dictionary_encode()
        return pa.table([columns[x] for x in ANSWER_SCHEMA.names], schema=ANSWER_SCHEMA)

    def _put_reasons(
        self, plan: NDArray[np.int64], route: NDArray[np.int64], is_route: NDArray[np.bool_]
    ) -> NDArray[np.int32]:
        """Return the MQ reason code with which each put fails on its chosen route, or 0.

        A bound route may be another plan's, so it is looked up by its channel.
        """
        reasons, failing = np.zeros(len(plan), np.int32), self._plans.failing
        if failing:
            taken = self._plans.routes.take(pa.array(route[is_route]))
            channel = pc.if_else(taken[c.IS_LOCAL], "", taken[c.CHANNEL])
            names = (x.to_pylist() for x in (taken[c.DEST_QMGR], channel))
            keys = zip(plan[is_route].tolist(), *names, strict=True)
            reasons[is_route] = [failing.get(key, 0) for key in keys]
        reasons[is_route & self._plans.is_inhibited[plan]] = Reason.PUT_INHIBITED
        return reasons

    def _bound_to_disabled(
        self, plan: NDArray[np.int64], route: NDArray[np.int64], bound: NDArray[np.bool_]
    ) -> NDArray[np.int64]:
        """Return the indexes of the bound puts whose route is put-disabled in their snapshot."""
        plans = self._plans
        has_disabled = np.array([any(x.values()) for x in plans.disabled], np.bool_)
        at = np.flatnonzero(bound & has_disabled[plans.sender[plan]])
        fails = map(
            plans.is_disabled,
            plans.sender[plan[at]].tolist(),
            plans.plans[c.SNAPSHOT_ID].take(plan[at]).to_pylist(),
            as_tuples(plans.routes.take(route[at])),
        )
        return at[np.fromiter(fails, np.bool_)]

    def _transmission_queues(
        self, others: pa.Array, plan: NDArray[np.int64], route: NDArray[np.int64]
    ) -> pa.Array:
        """Return the transmission queue name of each routed put, according to its snapshot.

        Args:
            others: (answers,) the queue of answers without a remote route.
            route: (answers,) the index of a remote route, else NOT_CHOSEN.
        """
        plans = self._plans
        leaves = route != NOT_CHOSEN
        by, at = plan[leaves], route[leaves]
        channels = int(plans.channel.max(initial=0)) + 1
        pair_codes = plans.snapshot[by].astype(np.int64) * channels + plans.channel[at]
        _, first, of_route = np.unique(pair_codes, return_index=True, return_inverse=True)
        by, at = by[first], at[first]
        names = [
            current_xmitq(channel, dest_qmgr, plans.queues[sender][snapshot_id])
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
        queues = pa.concat_arrays([pa.array(names, pa.string()), others.cast(pa.string())])
        return queues.take(pa.array(row)).dictionary_encode()

    @cached_property
    def _requests(self) -> pa.Table:
        """An Arrow table of each distinct put's queue manager, target, snapshot and ID."""
        plans = self._plans.plans
        qmgrs = pa.array(self._plans.qmgrs, pa.string()).take(pa.array(self._plans.sender))
        rows = plans.append_column(c.QMGR, qmgrs).select(_REQUEST_COLUMNS)
        return dictionary_encode(rows)

    @cached_property
    def _destinations(self) -> pa.Table:
        """An Arrow table of all destinations that puts can have: cluster routes, then the rest."""
        return dictionary_encode(
            pa.concat_tables([self._route_destinations(), self._destinations_without_route()])
        )

    def _route_destinations(self) -> pa.Table:
        """Build each route's destination columns. A local one has no channel or cluster (P24)."""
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

    def _destinations_without_route(self) -> pa.Table:
        """Build the results of puts that take no cluster route: local queue, XMITQ or error."""
        of_choice = np.repeat(np.arange(len(self._plans.copies)), self._plans.copies)
        plans = self._plans.plans.take(pa.array(of_choice)).combine_chunks()
        plan = {name: plans[name].combine_chunks() for name in plans.column_names}
        qmgrs = pa.array(self._plans.qmgrs, pa.string())
        sender = qmgrs.take(pa.array(self._plans.sender[of_choice]))
        takes = self._plans.takes
        is_resolved = pc.equal(plan[c.REASON], 0)
        sends = pc.and_(pc.equal(plan[c.KIND], PlanKind.XMITQ.value), is_resolved)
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
            c.DEST_QMGR: end(sender, plan[c.RESOLVED_QMGR]),
            c.DEST_OBJECT: end(takes, plan[c.RESOLVED_OBJECT]),
            c.CHANNEL: nothing,
            c.CLUSTER: nothing,
            c.XMITQ: end(nothing, plan[c.XMITQ]),
            c.IS_LOCAL: takes.is_valid(),
        }
        return pa.table(columns)


class Answers:
    """A cache of a bucket's decoded answers, which its blocks mostly have in common.

    With 600 plans of eight routes each, one block has thousands of answers.
    """

    def __init__(self, plans: BucketPlans) -> None:
        self._plans = plans
        self._coder = AnswerCodes(plans)
        self.codes, self.with_recorded = self._coder.codes, self._coder.with_recorded
        self._rows = Numbering()
        self._table = ANSWER_SCHEMA.empty_table()
        self._all: CodedAnswers | None = None

    def table_for_codes(self, codes: NDArray[np.int64]) -> CodedAnswers:
        """Return as Arrow IPC the puts and destinations that some integer codes stand for.

        If the codes cover enough of the cache, the whole cache is returned with their row numbers.
        """
        rows = self.decode_new(codes)
        if self._table.num_rows <= _MAX_SURPLUS * len(codes):
            self._all = self._all or _serialize_answers(self._table, rows)
            return replace(self._all, row=rows)
        table = _compact_dictionaries(self._table.take(pa.array(rows)))
        return _serialize_answers(table, np.arange(len(codes), dtype=np.int32))

    def table_with_names(
        self, code: NDArray[np.int64], keys: pa.Table, row: NDArray[np.int32]
    ) -> CodedAnswers:
        """Return the answer of each outcome, with the real names in its `row` of a block's keys."""
        distinct, codes = pd.factorize(code)
        answer, old, names = split_by_name(self.decode_new(codes)[distinct], keys, row)
        rows = self._plans.with_requests(self._table).take(old)
        named = with_real_names(rows, rows, names).select(ANSWER_SCHEMA.names)
        return _serialize_answers(_compact_dictionaries(named), answer)

    def decode_new(self, codes: NDArray[np.int64]) -> NDArray[np.int32]:
        """Return the cache row of each integer that encodes a put and its route; add new ones."""
        rows = self._rows.of(codes).astype(np.int32)
        new = np.sort(codes[rows >= self._table.num_rows])
        if len(new):
            tables = pa.concat_tables([self._table, self._coder.answers(new)])
            self._table = tables.unify_dictionaries().combine_chunks()
            self._all = None
        return rows


def route_sources(is_recorded: NDArray[np.bool_]) -> pa.DictionaryArray:
    """Build the column `route_source`."""
    names = [RouteSource.SIMULATED.value, RouteSource.RECORDED.value]
    return pa.DictionaryArray.from_arrays(is_recorded.astype(np.int32), names)


def possible_answers(facts: pa.Table, snapshots: Sequence[str]) -> pa.Table:
    """Return an Arrow table of every destination or error that some puts could be routed to."""
    documents = {x[c.QMGR]: parse_facts(x[FACTS]) for x in facts.to_pylist()}
    if not documents:
        return decode_dictionaries(ANSWER_SCHEMA.empty_table())
    plans = read_facts(documents, snapshots)
    routes = np.diff(plans.first_route)
    choice = np.repeat(np.arange(len(routes)), np.maximum(routes, 1))
    plan = np.repeat(np.arange(len(plans.copies), dtype=np.int32), plans.copies)[choice]
    chosen, has_route = np.full(len(choice), NOT_CHOSEN), routes[choice] > 0
    first = plans.first_planned_route[plans.sender[plan[has_route]]]
    chosen[has_route] = np.arange(len(first)) - first
    coder, is_bound = AnswerCodes(plans), np.zeros(len(plan), np.bool_)
    codes = coder.codes(plan, choice - plans.first_choice[plan], chosen, is_bound)
    return decode_dictionaries(coder.answers(codes))


def decode_dictionaries(answers: pa.Table) -> pa.Table:
    """Cast an Arrow table's dictionary-encoded routing result columns to plain strings."""
    schema = pa.schema(
        [x.with_type(pa.string()) if x.type == _DICTIONARY else x for x in answers.schema]
    )
    return answers.cast(schema)


def _serialize_answers(table: pa.Table, row: NDArray[np.int32]) -> CodedAnswers:
    """Serialize a table of puts and destinations as Arrow IPC, with its reason codes and `row`."""
    return CodedAnswers(row, table[c.REASON].to_numpy(), to_ipc(table))


def _compact_dictionaries(answers: pa.Table) -> pa.Table:
    """Remove the unused values from all dictionary columns of an Arrow table."""
    columns = [
        compact_dictionary(x.combine_chunks()) if x.type == _DICTIONARY else x
        for x in answers.columns
    ]
    return pa.table(columns, schema=answers.schema)


def dictionary_encode(rows: pa.Table) -> pa.Table:
    """Dictionary-encode a table's string columns."""
    return pa.table(
        [
            x.combine_chunks().dictionary_encode() if pa.types.is_string(x.type) else x
            for x in rows.columns
        ],
        names=rows.column_names,
    )
