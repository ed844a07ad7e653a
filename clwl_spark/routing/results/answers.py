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
from clwl_spark.routing.arrow_rows import as_tuples, columns_of, compact_dictionaries
from clwl_spark.routing.planning.facts import FACTS, parse_facts
from clwl_spark.routing.plans.bucket_plans import BucketPlans, read_facts
from clwl_spark.routing.plans.classes import split_by_name, with_real_names, without_placeholders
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
_REQUEST_COLUMNS: Final = [
    c.QMGR, c.OBJECT_TYPE, c.OBJECT_NAME, c.OBJECT_QMGR, c.SNAPSHOT_ID, c.PLAN_ID,
]  # fmt: skip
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
    """Converts between a bucket's (plan, copy, route, bound) and integer answer codes.

    Each plan has a range of codes. Within it, a code is `2 * (copy * results + route + 1) + bound`,
    where `results` counts all routes of the plan's sender, and one more for NOT_CHOSEN. The codes
    of recorded routes repeat all those ranges, after the last one.
    """

    def __init__(self, plans: BucketPlans) -> None:
        self._plans = plans
        routes_by_sender = np.diff(plans.first_planned_route) + np.diff(plans.first_restored)
        self._results = (routes_by_sender + 1)[plans.sender]
        range_sizes = 2 * plans.copies * self._results
        self._range_start = np.cumsum(range_sizes) - range_sizes
        self._code_of_route_zero = self._range_start - 2 * NOT_CHOSEN
        self._code_count = max(int(range_sizes.sum()), 1)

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
        result = chosen if copy is None else chosen + copy * self._results[plan]
        codes: NDArray[np.int64] = self._code_of_route_zero[plan]
        # This adds `2 * result + bound` in place, since a new array costs as much as three sums.
        codes += result
        codes += result
        codes += bound
        return codes

    def with_recorded(
        self, codes: NDArray[np.int64], recorded: NDArray[np.bool_]
    ) -> NDArray[np.int64]:
        """Mark the codes whose route is the one that MQ recorded."""
        return codes + self._code_count * recorded

    def answers(self, codes: NDArray[np.int64]) -> pa.Table:
        """Decode answer codes into rows of ANSWER_SCHEMA."""
        plans = self._plans
        recorded, codes = np.divmod(codes, self._code_count)
        plan = np.searchsorted(self._range_start, codes, side="right") - 1
        within_plan, bound = np.divmod(codes - self._range_start[plan], 2)
        copy, result = np.divmod(within_plan, self._results[plan])
        chosen = result - 1
        is_bound = bound != 0

        # The rows of `_destinations` are first the routes, and then one for each choice.
        has_route = chosen != NOT_CHOSEN
        row_of_route = plans.route_indexes(plans.sender[plan], chosen)
        row_of_choice = plans.routes.num_rows + plans.first_choice[plan] + copy
        row = np.where(has_route, row_of_route, row_of_choice)

        # A put that fails on its route has no destination.
        put_reason = self._put_reasons(plan, row, has_route)
        put_reason[self._bound_to_disabled(plan, row, is_bound)] = Reason.PUT_INHIBITED
        fails = put_reason != 0
        destinations = self._destinations.take(pa.array(row, mask=fails))
        is_local = pc.fill_null(destinations[c.IS_LOCAL], False)

        is_remote = has_route & ~fails & ~np.array(is_local, dtype=np.bool_)
        remote_route = np.where(is_remote, row, NOT_CHOSEN)
        other_xmitqs = destinations[c.XMITQ].combine_chunks()

        requests = self._requests.take(pa.array(plan))
        columns = {
            **columns_of(requests),
            c.REASON: pc.coalesce(destinations[c.REASON], pa.array(put_reason)),
            c.DEST_QMGR: destinations[c.DEST_QMGR],
            c.DEST_OBJECT: _dest_objects(destinations, requests, is_bound),
            c.CHANNEL: destinations[c.CHANNEL],
            c.CLUSTER: destinations[c.CLUSTER],
            c.XMITQ: self._transmission_queues(other_xmitqs, plan, remote_route),
            c.IS_LOCAL: is_local,
            c.BOUND: pa.array(is_bound),
            c.ROUTE_SOURCE: route_sources(recorded != 0),
            CLASS_ID: pa.nulls(len(codes), pa.int64()),
        }
        return pa.table(columns, schema=ANSWER_SCHEMA)

    def _put_reasons(
        self, plan: NDArray[np.int64], route: NDArray[np.int64], has_route: NDArray[np.bool_]
    ) -> NDArray[np.int32]:
        """Return the MQ reason code with which each put fails on its chosen route, or 0.

        A bound route may be another plan's, so it is looked up by its channel.
        """
        plans = self._plans
        reasons = np.zeros(len(plan), np.int32)
        if plans.failing:
            routes = plans.routes.take(pa.array(route[has_route]))
            channels = pc.if_else(routes[c.IS_LOCAL], "", routes[c.CHANNEL]).to_pylist()
            dest_qmgrs = routes[c.DEST_QMGR].to_pylist()
            keys = zip(plan[has_route].tolist(), dest_qmgrs, channels, strict=True)
            reasons[has_route] = [plans.failing.get(key, 0) for key in keys]
        reasons[has_route & plans.is_inhibited[plan]] = Reason.PUT_INHIBITED
        return reasons

    def _bound_to_disabled(
        self, plan: NDArray[np.int64], route: NDArray[np.int64], bound: NDArray[np.bool_]
    ) -> NDArray[np.int64]:
        """Return the indexes of the bound puts whose route is put-disabled in their snapshot."""
        plans = self._plans
        has_disabled_queues = np.array(
            [any(by_snapshot.values()) for by_snapshot in plans.disabled], np.bool_
        )
        candidates = np.flatnonzero(bound & has_disabled_queues[plans.sender[plan]])

        senders = plans.sender[plan[candidates]].tolist()
        snapshot_ids = plans.plans[c.SNAPSHOT_ID].take(plan[candidates]).to_pylist()
        routes = as_tuples(plans.routes.take(route[candidates]))
        is_disabled = map(plans.is_disabled, senders, snapshot_ids, routes)
        return candidates[np.fromiter(is_disabled, np.bool_)]

    def _transmission_queues(
        self, others: pa.Array, plan: NDArray[np.int64], route: NDArray[np.int64]
    ) -> pa.Array:
        """Return the transmission queue of each answer, according to its snapshot.

        Args:
            others: (answers,) the queue of answers without a remote route.
            route: (answers,) the index of a remote route, else NOT_CHOSEN.
        """
        plans = self._plans
        is_remote = route != NOT_CHOSEN
        remote_plan = plan[is_remote]
        remote_route = route[is_remote]

        # The queue depends only on the snapshot and the channel, so each pair is looked up once.
        channel_count = int(plans.channel.max(initial=0)) + 1
        snapshot = plans.snapshot[remote_plan].astype(np.int64)
        pairs = snapshot * channel_count + plans.channel[remote_route]
        _, example, pair_index = np.unique(pairs, return_index=True, return_inverse=True)
        example_plan = remote_plan[example]
        example_route = remote_route[example]
        channels = plans.routes[c.CHANNEL].take(pa.array(example_route)).to_pylist()
        dest_qmgrs = plans.routes[c.DEST_QMGR].take(pa.array(example_route)).to_pylist()
        senders = plans.sender[example_plan].tolist()
        snapshot_ids = plans.plans[c.SNAPSHOT_ID].take(pa.array(example_plan)).to_pylist()
        puts = zip(channels, dest_qmgrs, senders, snapshot_ids, strict=True)
        names = [
            current_xmitq(channel, dest_qmgr, plans.queues[sender][snapshot_id])
            for channel, dest_qmgr, sender, snapshot_id in puts
        ]

        queues = pa.concat_arrays([pa.array(names, pa.string()), others.cast(pa.string())])
        row = len(names) + np.arange(len(plan))  # each answer's row of `others`
        row[is_remote] = pair_index
        return queues.take(pa.array(row)).dictionary_encode()

    @cached_property
    def _requests(self) -> pa.Table:
        plans = self._plans.plans
        qmgrs = pa.array(self._plans.qmgrs, pa.string()).take(pa.array(self._plans.sender))
        rows = plans.append_column(c.QMGR, qmgrs).select(_REQUEST_COLUMNS)
        return dictionary_encode(rows)

    @cached_property
    def _destinations(self) -> pa.Table:
        return dictionary_encode(
            pa.concat_tables([self._route_destinations(), self._destinations_without_route()])
        )

    def _route_destinations(self) -> pa.Table:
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
        """Build each choice's destination columns for when no cluster route is chosen.

        The message then goes to a local queue, or to a transmission queue, or its put fails.
        """
        plans = self._plans
        plan_of_choice = np.repeat(np.arange(len(plans.copies)), plans.copies)
        plan = plans.plans.take(plan_of_choice)
        sender = pa.array(plans.qmgrs, pa.string()).take(pa.array(plans.sender[plan_of_choice]))

        local_queue = plans.takes
        is_local = local_queue.is_valid()
        is_resolved = pc.equal(plan[c.REASON], 0)
        is_sent = pc.and_(pc.equal(plan[c.KIND], PlanKind.XMITQ.value), is_resolved)
        null = pa.nulls(len(local_queue), pa.string())

        def by_case(if_local: pa.Array, if_sent: pa.Array) -> pa.Array:
            return pc.if_else(is_local, if_local, pc.if_else(is_sent, if_sent, null))

        no_reason = pa.scalar(Reason.NONE.value, pa.int32())
        # Each copy of a publication has its own reason; the plan has only the lowest.
        plan_reason = plan[c.REASON].to_numpy()
        uses_plan_reason = (plan_reason != 0) & (plans.copies[plan_of_choice] <= 1)
        reason = np.where(uses_plan_reason, plan_reason, Reason.NO_DESTINATIONS_AVAILABLE.value)
        reason_of_routes = plans.fails  # not 0 if all the choice's routes fail
        failure = pa.array(np.where(reason_of_routes != 0, reason_of_routes, reason), pa.int32())
        columns = {
            c.REASON: pc.if_else(pc.or_(is_local, is_sent), no_reason, failure),
            c.DEST_QMGR: by_case(sender, plan[c.RESOLVED_QMGR]),
            c.DEST_OBJECT: by_case(local_queue, plan[c.RESOLVED_OBJECT]),
            c.CHANNEL: null,
            c.CLUSTER: null,
            c.XMITQ: by_case(null, plan[c.XMITQ]),
            c.IS_LOCAL: is_local,
        }
        return pa.table(columns)


def _dest_objects(
    destinations: pa.Table, requests: pa.Table, is_bound: NDArray[np.bool_]
) -> pa.ChunkedArray:
    """Put the name for a placeholder: a bound route may be that of another snapshot's class."""
    planned = destinations[c.DEST_OBJECT]
    if not is_bound.any():
        return planned
    named = without_placeholders(planned, requests[c.OBJECT_NAME]).cast(pa.string())
    return pc.if_else(pa.array(is_bound), named, planned.cast(pa.string())).dictionary_encode()


class Answers(AnswerCodes):
    """A cache of a bucket's decoded answers, which its blocks mostly have in common.

    With 600 plans of eight routes each, one block has thousands of answers.
    """

    def __init__(self, plans: BucketPlans) -> None:
        super().__init__(plans)
        self._rows = Numbering()
        self._table = ANSWER_SCHEMA.empty_table()
        self._serialized: CodedAnswers | None = None
        """The whole table, until it next grows."""

    def table_for_codes(self, codes: NDArray[np.int64]) -> CodedAnswers:
        """Return a serialized table with the answers of some distinct codes.

        If the codes cover enough of the cache, the whole cache is returned with their row numbers.
        """
        rows = self.decode_new(codes)
        if self._table.num_rows <= _MAX_SURPLUS * len(codes):
            if self._serialized is None:
                self._serialized = _serialize_answers(self._table, rows)
            return replace(self._serialized, row=rows)
        table = compact_dictionaries(self._table.take(pa.array(rows)))
        return _serialize_answers(table, np.arange(len(codes), dtype=np.int32))

    def table_with_names(
        self, code: NDArray[np.int64], keys: pa.Table, row: NDArray[np.int32]
    ) -> CodedAnswers:
        """Return the answer of each outcome, with the real names in its `row` of a block's keys."""
        code_index, distinct_codes = pd.factorize(code)
        cache_row = self.decode_new(distinct_codes)[code_index]
        answer_row, class_answer, names = split_by_name(cache_row, keys, row)
        of_classes = self._plans.with_requests(self._table).take(class_answer)
        named = with_real_names(of_classes, of_classes, names).select(ANSWER_SCHEMA.names)
        return _serialize_answers(compact_dictionaries(named), answer_row)

    def decode_new(self, codes: NDArray[np.int64]) -> NDArray[np.int32]:
        """Return the cache's row for each of some distinct codes, and decode those that are new."""
        rows = self._rows.of(codes).astype(np.int32)
        new_codes = np.sort(codes[rows >= self._table.num_rows])  # `Numbering` sorts them too.
        if len(new_codes):
            extended = pa.concat_tables([self._table, self.answers(new_codes)])
            self._table = extended.unify_dictionaries().combine_chunks()
            self._serialized = None
        return rows


def route_sources(is_recorded: NDArray[np.bool_]) -> pa.DictionaryArray:
    names = [RouteSource.SIMULATED.value, RouteSource.RECORDED.value]
    return pa.DictionaryArray.from_arrays(is_recorded.astype(np.int32), names)


def possible_answers(facts: pa.Table, snapshots: Sequence[str]) -> pa.Table:
    """Return every destination or error that the plans in `facts` can give an unbound message."""
    documents = {row[c.QMGR]: parse_facts(row[FACTS]) for row in facts.to_pylist()}
    if not documents:
        return decode_dictionaries(ANSWER_SCHEMA.empty_table())
    plans = read_facts(documents, snapshots)

    # There is an answer for each route of a choice, or one if the choice has no routes.
    route_counts = np.diff(plans.first_route)
    choice = np.repeat(np.arange(len(route_counts)), np.maximum(route_counts, 1))
    plan_of_choice = np.repeat(np.arange(len(plans.copies), dtype=np.int32), plans.copies)
    plan = plan_of_choice[choice]
    copy = choice - plans.first_choice[plan]

    # The answers with a route go through all planned routes in order. Each sender counts from 0.
    has_route = route_counts[choice] > 0
    first_of_sender = plans.first_planned_route[plans.sender[plan[has_route]]]
    chosen = np.full(len(choice), NOT_CHOSEN)
    chosen[has_route] = np.arange(len(first_of_sender)) - first_of_sender

    coder = AnswerCodes(plans)
    codes = coder.codes(plan, copy, chosen, bound=np.zeros(len(plan), np.bool_))
    return decode_dictionaries(coder.answers(codes))


def decode_dictionaries(answers: pa.Table) -> pa.Table:
    """Cast a table's dictionary-encoded string columns to plain strings."""
    fields = [
        field.with_type(pa.string()) if field.type == _DICTIONARY else field
        for field in answers.schema
    ]
    return answers.cast(pa.schema(fields))


def _serialize_answers(table: pa.Table, row: NDArray[np.int32]) -> CodedAnswers:
    return CodedAnswers(row, table[c.REASON].to_numpy(), to_ipc(table))


def dictionary_encode(rows: pa.Table) -> pa.Table:
    """Dictionary-encode a table's string columns."""
    columns = [
        column.combine_chunks().dictionary_encode() if pa.types.is_string(column.type) else column
        for column in rows.columns
    ]
    return pa.table(columns, names=rows.column_names)
