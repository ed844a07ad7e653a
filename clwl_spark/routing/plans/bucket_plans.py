"""A bucket's plans as arrays for the kernel, `mq.algorithm.choose`.

The arrays are built for the whole bucket at once, because a large cluster has hundreds of thousands
of routes. Plans are ordered by sender, choices by plan, and routes by choice and in route order.

Source: SEMANTICS S1, 4 (R1, R2, R5), 5, 7, P16.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Any, Final

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray

from clwl_spark.mq.algorithm.choose import NOT_CHOSEN, Choices
from clwl_spark.mq.algorithm.transmit import TransmissionQueues, current_xmitq
from clwl_spark.mq.vocabulary import DefBind, ObjectType, PlanKind, Reason, Via
from clwl_spark.planning.facts import (
    BY_FACTOR,
    CHOICES,
    CURRENT,
    CURRENT_COLUMNS,
    DEFINITIONS,
    DISABLED,
    ORIGIN_COLUMNS,
    PLAN_COLUMNS,
    PLANS,
    RESETS,
    ROUTE_COLUMNS,
    ROUTES,
    SENDERS,
    STEP_COLUMNS,
    STEPS,
)
from clwl_spark.planning.names import NAME
from clwl_spark.routing.state import Route, as_tuples, table_from_tuples
from clwl_spark.snapshots.catalog import SnapshotRef
from clwl_spark.tables import ROUTE_CANDIDATES, ROUTE_PLANS
from clwl_spark.tables import columns as c


@dataclass(frozen=True, slots=True)
class PlanSteps:
    """The times at which other plans replace a bucket's plans, because a channel's status changed.

    Attributes:
        moments: the distinct times of the steps, in microseconds, ascending.
        code: (steps,) the plan's index and the time's index from 1, as one ascending number.
        to: (steps,) the index of the plan that applies from then on.
    """

    moments: NDArray[np.int64]
    code: NDArray[np.int64]
    to: NDArray[np.int32]

    def at(self, plan: NDArray[np.int32], put_time: NDArray[np.int64]) -> NDArray[np.int32]:
        """Return the index of the set of routes that each put has at its put_time.

        A change of channel status replaces the original set, `plan`, with another.
        """
        if not len(self.code):
            return plan
        size = len(self.moments) + 1
        code = plan.astype(np.int64) * size
        code += np.searchsorted(self.moments, put_time, side="right")
        last = np.searchsorted(self.code, code, side="right") - 1
        has_step = (last >= 0) & (self.code[last] // size == plan)
        result: NDArray[np.int32] = np.where(has_step, self.to[last], plan)
        return result


def read_plan_steps(
    documents: Sequence[Mapping[str, Sequence[int]] | None], index: Mapping[int, int]
) -> PlanSteps:
    """Build a lookup of when channel status changes give each put other possible routes."""
    present = [x for x in documents if x is not None]
    plan_id, since, to = ([y for x in present for y in x[name]] for name in STEP_COLUMNS)
    times = np.unique(np.array(since, dtype=np.int64))
    code = np.array([index[x] for x in plan_id], dtype=np.int64) * (len(times) + 1)
    code += np.searchsorted(times, np.array(since, dtype=np.int64)) + 1
    order = np.argsort(code)
    targets = np.array([index[x] for x in to], dtype=np.int32)
    return PlanSteps(times, code[order], targets[order])


@dataclass(frozen=True)
class SnapshotSchedule:
    """The names of a run's snapshots, and the microsecond from which each is in force."""

    names: pa.Array
    since: NDArray[np.int64]

    def indexes_at(self, put_time: NDArray[np.int64]) -> NDArray[np.int32]:
        """Return the index of the snapshot in force at each put_time."""
        indexes = np.searchsorted(self.since, put_time, side="right") - 1
        return indexes.astype(np.int32)

    def names_at(self, put_time: NDArray[np.int64]) -> pa.DictionaryArray:
        """Return the name of the snapshot in force at each put_time."""
        indexes, codes = np.unique(self.indexes_at(put_time), return_inverse=True)
        names = self.names.take(pa.array(indexes))
        return pa.DictionaryArray.from_arrays(pa.array(codes.astype(np.int32)), names)


def snapshot_schedule(refs: Sequence[SnapshotRef]) -> SnapshotSchedule | None:
    """Build a lookup of snapshots by put time; None unless some change only channel status."""
    if not any(x.continues for x in refs):
        return None
    names = pa.array([x.snapshot_id for x in refs], pa.string())
    return SnapshotSchedule(names, np.array([x.valid_from for x in refs], dtype=np.int64))


NO_BINDING: Final = 0
BY_OPEN: Final = 1
BY_GROUP: Final = 2
_BIND_DEFAULTS: Final = {
    DefBind.OPEN.value: BY_OPEN,
    DefBind.NOTFIXED.value: NO_BINDING,
    DefBind.GROUP.value: BY_GROUP,
}
_PLANS: Final = pa.schema(
    [*ROUTE_PLANS.arrow(PLAN_COLUMNS), *((x, pa.string()) for x in ORIGIN_COLUMNS)]
)
_ROUTES: Final = ROUTE_CANDIDATES.arrow(ROUTE_COLUMNS)
_CHOICE: Final = "place of the choice"
_ROUTE_ORDER: Final = (_CHOICE, c.DEST_QMGR, c.DEST_OBJECT, c.CHANNEL, c.IS_ALIAS)
ROUTE_SCHEMA: Final = ROUTE_CANDIDATES.arrow(
    (c.DEST_QMGR, c.DEST_OBJECT, c.CHANNEL, c.CHANNEL_CLUSTER, c.IS_LOCAL)
)
"""A `Route` as columns."""


@dataclass(frozen=True)
class BucketPlans:
    """The plans of a bucket's senders, concatenated.

    A *restored* route is never chosen: a stored binding uses it, or an open of a local-only plan
    binds to it. Each `first_*` array has the offsets at which its groups begin, and ends with the
    total.

    Attributes:
        qmgrs: (senders,) their names.
        plans: (plans,) rows of route_plans: PLAN_COLUMNS.
        routes: (routes + restored,) rows of ROUTE_SCHEMA, with the restored ones last.
        index: plan_id -> the plan's index.
        sender: (plans,) the sender's index.
        first_plan: by sender.
        first_choice: by plan.
        first_route: by choice.
        first_restored: by sender.
        channel: (routes + restored,) the number of the sender's channel, in order of first use.
        first_channel: by sender.
        channels: (dest_qmgr, channel) of each number, except those of only restored routes.
        weight: (routes,) CLWLWGHT.
        is_local: (routes,) the route uses the sender's own CLUSRCVR.
        mruc: (plans,) the sender's CLWLMRUC in the plan's snapshot.
        takes: (choices,) dest_object if only local routes remain, so nothing is chosen (R2).
        local_route: (plans,) the index among its sender's restored routes that an open of a
            local-only plan binds to, or NOT_CHOSEN.
        fails: (choices,) the reason code if all routes fail, so nothing is chosen (R5); else 0.
        put_reason: (routes,) the reason code of a put that takes the route, or 0.
        failing: (plan index, dest_qmgr, channel) -> a reason code other than 0. This includes
            choices that fail as a whole. The channel of a local route is blank.
        position: each valid snapshot's index.
        snapshot: (plans,) the snapshot's index.
        bind_default: (plans,) NO_BINDING, BY_OPEN or BY_GROUP.
        is_publication: (plans,) publications are never bound.
        queues: (senders,) transmission queues by snapshot_id.
        disabled: (senders,) put-disabled local queues by snapshot_id.
        resets: (senders,) the snapshots that reset the history.
        by_factor: (senders,) whether the factor counts whatever the weights are (R3).
    """

    qmgrs: list[str]
    plans: pa.Table
    routes: pa.Table
    index: dict[int, int]
    sender: NDArray[np.int32]
    first_plan: NDArray[np.int64]
    first_choice: NDArray[np.int64]
    first_route: NDArray[np.int64]
    first_restored: NDArray[np.int64]
    channel: NDArray[np.int64]
    first_channel: NDArray[np.int64]
    channels: list[tuple[str, str]]
    weight: NDArray[np.int64]
    is_local: NDArray[np.bool_]
    mruc: NDArray[np.int64]
    takes: pa.Array
    local_route: NDArray[np.int64]
    fails: NDArray[np.int32]
    put_reason: NDArray[np.int32]
    failing: dict[tuple[int, str, str], int]
    position: Mapping[str, int]
    snapshot: NDArray[np.int32]
    bind_default: NDArray[np.int8]
    is_publication: NDArray[np.bool_]
    queues: list[dict[str, TransmissionQueues]]
    disabled: list[dict[str, frozenset[str]]]
    resets: list[frozenset[str]]
    by_factor: list[bool]
    steps: PlanSteps

    @cached_property
    def copies(self) -> NDArray[np.int32]:
        """How many copies of a message each distinct put sends: 1, or more for a publication."""
        return np.diff(self.first_choice).astype(np.int32)

    @cached_property
    def is_inhibited(self) -> NDArray[np.bool_]:
        """Whether each distinct put fails on a put-disabled alias or QREMOTE, even when bound."""
        kinds = pa.array([PlanKind.QUEUE.value, PlanKind.QMGR.value])
        is_refused = pc.equal(self.plans[c.REASON], Reason.PUT_INHIBITED.value)
        found = np.array(pc.and_(is_refused, pc.is_in(self.plans[c.KIND], kinds)), np.bool_)
        found[[plan for plan, _, _ in self.failing]] = False  # Only their own routes fail.
        return found

    @cached_property
    def first_planned_route(self) -> NDArray[np.int64]:
        """The row at which each queue manager's current routes begin in the table of all routes."""
        return self.first_route[self.first_choice[self.first_plan]]

    def choices_of(self, sender: int) -> Choices:
        """Return one queue manager's routes and weights as the arrays that balancing works on."""
        plans = slice(*self.first_plan[sender : sender + 2])
        choices = slice(*self.first_choice[self.first_plan[sender : sender + 2]])
        routes = slice(*self.first_planned_route[sender : sender + 2])
        choice_start = self.first_choice[plans.start : plans.stop + 1] - choices.start
        route_start = self.first_route[choices.start : choices.stop + 1] - routes.start
        local = self.local_route[plans]
        return Choices(
            choice_start.astype(np.int32),
            route_start.astype(np.int32),
            (self.channel[routes] - self.first_channel[sender]).astype(np.int32),
            self.weight[routes],
            self.is_local[routes],
            self.mruc[plans],
            self.by_factor[sender],
            np.where(local == NOT_CHOSEN, local, local + routes.stop - routes.start),
        )

    def is_disabled(self, sender: int, snapshot_id: str, route: Route) -> bool:
        """Return whether a route's local instance or transmission queue has PUT(DISABLED) (P46)."""
        dest_qmgr, queue, channel, _, is_local = route
        disabled = self.disabled[sender][snapshot_id]
        if disabled and not is_local:
            queue = current_xmitq(channel, dest_qmgr, self.queues[sender][snapshot_id])
        return queue in disabled

    def with_requests(self, rows: pa.Table) -> pa.Table:
        """Add to rows with a `plan_id` the parts of its request that outcomes do not have."""
        at = pc.index_in(rows[c.PLAN_ID], self.plans[c.PLAN_ID])
        for name in (c.VIA, *ORIGIN_COLUMNS):
            rows = rows.append_column(name, self.plans[name].take(at))
        return rows

    def channels_of(self, sender: int) -> list[tuple[str, str]]:
        """Return the (dest_qmgr, channel) of a sender's routes, in order of channel number."""
        first, end = self.first_channel[sender : sender + 2]
        return self.channels[first:end]

    def route_indexes(
        self, sender: NDArray[np.int32], route: NDArray[np.int64]
    ) -> NDArray[np.int64]:
        """Convert route numbers within each queue manager to rows of the table of all routes."""
        first = self.first_planned_route
        planned = (first[1:] - first[:-1])[sender]
        restored = self.first_restored[sender] - planned
        indexes: NDArray[np.int64] = route + np.where(route < planned, first[:-1][sender], restored)
        return indexes

    def route_numbers(
        self, sender: NDArray[np.int32], index: NDArray[np.int64]
    ) -> NDArray[np.int64]:
        """Undo `route_indexes`. NOT_CHOSEN stays."""
        first = self.first_planned_route
        restored = self.first_restored[sender] - np.diff(first)[sender]
        numbers = index - np.where(index < first[-1], first[sender], restored)
        return np.where(index == NOT_CHOSEN, index, numbers)


def read_facts(
    documents: Mapping[str, Mapping[str, Any]],
    snapshots: Sequence[str],
    restored: Mapping[str, Sequence[Route]] | None = None,
) -> BucketPlans:
    """Convert queue managers' possible routes from parsed JSON to arrays for workload balancing.

    Args:
        snapshots: all valid snapshots, in order.
        restored: the routes of each sender's stored bindings.
    """
    plans = _concat_column_lists([x[PLANS] for x in documents.values()], _PLANS)
    rows = _concat_column_lists([x[ROUTES] for x in documents.values()], _ROUTES)
    first_plan = _offsets([len(x[PLANS][c.PLAN_ID]) for x in documents.values()])
    sender = np.repeat(np.arange(len(documents), dtype=np.int32), np.diff(first_plan))
    index = {plan_id: at for at, plan_id in enumerate(plans[c.PLAN_ID].to_pylist())}
    first_choice = _offsets(plans[CHOICES].to_numpy())
    candidates = _sort_routes(rows, index, first_choice)
    takes, is_kept = _find_local_choices(plans, candidates, first_choice)
    put_reason = pc.fill_null(candidates[c.PUT_REASON], 0).to_numpy()
    fails = _min_by_choice(put_reason, candidates[_CHOICE].to_numpy(), len(takes))
    takes = pc.if_else(pa.array(fails == 0), takes, None)
    is_kept &= fails[candidates[_CHOICE].to_numpy()] == 0
    routes = candidates.filter(pa.array(is_kept))
    choice = routes[_CHOICE].to_numpy()
    bound_routes = [
        {x: at for at, x in enumerate((restored or {}).get(qmgr, ()))} for qmgr in documents
    ]
    local_route = np.full(plans.num_rows, NOT_CHOSEN, np.int64)
    for plan, route in _local_instances(plans, candidates, first_choice, takes).items():
        numbers = bound_routes[sender[plan]]
        local_route[plan] = numbers.setdefault(route, len(numbers))
    ends = pa.concat_tables(
        [
            routes.select(ROUTE_SCHEMA.names),
            table_from_tuples([x for routes in bound_routes for x in routes], ROUTE_SCHEMA),
        ]
    ).combine_chunks()
    first_restored = _offsets([len(x) for x in bound_routes], routes.num_rows)
    of_route = np.repeat(sender, np.diff(first_choice))[choice]
    of_restored = np.repeat(np.arange(len(bound_routes)), np.diff(first_restored))
    channel = _number_channels(np.concatenate([of_route, of_restored]), ends)
    names, first_channel = _channel_names(
        channel[: routes.num_rows], of_route, ends, len(bound_routes)
    )
    attributes = [
        {row[c.SNAPSHOT_ID]: row for row in x.get(SENDERS) or ()} for x in documents.values()
    ]
    of_snapshot, binds = (plans[x].to_pylist() for x in (c.SNAPSHOT_ID, c.BIND_DEFAULT))
    plan_senders = [attributes[at][x] for at, x in zip(sender.tolist(), of_snapshot, strict=True)]
    position = {snapshot: at for at, snapshot in enumerate(snapshots)}
    publishes = pc.or_(
        pc.equal(plans[c.OBJECT_TYPE], ObjectType.TOPIC.value),
        pc.equal(plans[c.KIND], PlanKind.TOPIC.value),
    )
    return BucketPlans(
        qmgrs=list(documents),
        plans=plans,
        routes=ends,
        index=index,
        sender=sender,
        first_plan=first_plan,
        first_choice=first_choice,
        first_route=_offsets(np.bincount(choice, minlength=int(first_choice[-1]))),
        first_restored=first_restored,
        channel=channel,
        first_channel=first_channel,
        channels=names,
        weight=routes[c.CLWLWGHT].to_numpy().astype(np.int64),
        is_local=np.array(routes[c.IS_LOCAL], dtype=np.bool_),
        mruc=np.array([row[c.CLWLMRUC] for row in plan_senders], dtype=np.int64),
        takes=takes,
        local_route=local_route,
        fails=fails,
        put_reason=put_reason[is_kept],
        failing={
            (index[x[c.PLAN_ID]], x[c.DEST_QMGR], "" if x[c.IS_LOCAL] else x[c.CHANNEL]): (
                x[c.PUT_REASON]
            )
            for x in candidates.filter(pa.array(put_reason != 0)).to_pylist()
        },
        position=position,
        snapshot=np.array([position[x] for x in of_snapshot], dtype=np.int32),
        bind_default=np.array([_BIND_DEFAULTS[x] for x in binds], dtype=np.int8),
        is_publication=np.array(publishes, np.bool_),
        queues=[{at: _transmission_queues(row) for at, row in x.items()} for x in attributes],
        disabled=[
            {at: frozenset(row.get(DISABLED) or ()) for at, row in x.items()} for x in attributes
        ],
        resets=[frozenset(x.get(RESETS) or ()) for x in documents.values()],
        by_factor=[bool(x.get(BY_FACTOR)) for x in documents.values()],
        steps=read_plan_steps([x.get(STEPS) for x in documents.values()], index),
    )


def _concat_column_lists(
    documents: Sequence[Mapping[str, Sequence[Any]]], schema: pa.Schema
) -> pa.Table:
    """Build one table from documents that have a list per column; a missing one is null."""
    columns = (
        [
            x
            for document in documents
            for x in document.get(name) or [None] * len(document[c.PLAN_ID])
        ]
        for name in schema.names
    )
    arrays = [pa.array(x, f.type) for x, f in zip(columns, schema, strict=True)]
    return pa.Table.from_arrays(arrays, schema=schema)


def _offsets(counts: Sequence[int] | NDArray[np.integer[Any]], first: int = 0) -> NDArray[np.int64]:
    """Return where each group begins, given the groups' sizes, followed by the end of the last."""
    return np.concatenate([[first], first + np.cumsum(counts, dtype=np.int64)])


def _sort_routes(
    rows: pa.Table, index: Mapping[int, int], first_choice: NDArray[np.int64]
) -> pa.Table:
    """Sort an Arrow table of candidate routes by put, publication copy, destination and channel.

    It adds a column that numbers each (put, copy).
    """
    plan = np.array([index[x] for x in rows[c.PLAN_ID].to_pylist()], dtype=np.int64)
    choice = first_choice[plan] + rows[c.CHOICE].to_numpy()
    routes = rows.append_column(_CHOICE, pa.array(choice))
    routes = routes.set_column(
        routes.schema.get_field_index(c.IS_ALIAS), c.IS_ALIAS, routes[c.IS_ALIAS].cast(pa.int8())
    )
    return routes.sort_by([(name, "ascending") for name in _ROUTE_ORDER]).combine_chunks()


def _find_local_choices(
    plans: pa.Table, rows: pa.Table, first_choice: NDArray[np.int64]
) -> tuple[pa.Array, NDArray[np.bool_]]:
    """Find the puts whose routes are all local, so that no workload balancing happens (R2).

    Returns:
        (choices,) the local object that takes the message, or null. And (rows,) whether a route
        belongs to a real choice.
    """
    number = int(first_choice[-1])
    choice = rows[_CHOICE].to_numpy()
    local = np.bincount(choice[np.array(rows[c.IS_LOCAL], np.bool_)], minlength=number)
    count = np.bincount(choice, minlength=number)
    first = np.minimum(_offsets(count)[:-1], max(rows.num_rows - 1, 0))
    plan = np.repeat(np.arange(plans.num_rows), np.diff(first_choice))
    is_local_plan = np.array(
        pc.and_(pc.equal(plans[c.KIND], PlanKind.LOCAL.value), pc.equal(plans[c.REASON], 0)),
        np.bool_,
    )[plan]
    is_fixed = is_local_plan | ((count > 0) & (local == count))
    objects = plans[c.RESOLVED_OBJECT].take(pa.array(plan)).combine_chunks()
    if rows.num_rows:
        of_routes = rows[c.DEST_OBJECT].take(pa.array(first))
        objects = pc.if_else(pa.array(is_local_plan), objects, of_routes.combine_chunks())
    nothing = pa.scalar(None, pa.string())
    return pc.if_else(pa.array(is_fixed), objects, nothing), ~is_fixed[choice]


def _local_instances(
    plans: pa.Table, rows: pa.Table, first_choice: NDArray[np.int64], takes: pa.Array
) -> dict[int, Route]:
    """Return the route of each plan in which an open binds to the local instance (SEMANTICS 6)."""
    binds = np.array(takes.is_valid(), np.bool_)[first_choice[:-1]]
    binds &= plans[c.KIND].to_numpy() == PlanKind.QUEUE.value
    binds &= plans[c.VIA].to_numpy() != Via.CLUSTER.value
    plan = np.flatnonzero(binds)
    first = np.searchsorted(rows[_CHOICE].to_numpy(), first_choice[plan])
    routes = as_tuples(rows.select(ROUTE_SCHEMA.names).take(first))
    return dict(zip(plan.tolist(), routes, strict=True))


def _min_by_choice(
    values: NDArray[np.int32], choice: NDArray[np.int64], choices: int
) -> NDArray[np.int32]:
    """Return the least value in each group, given sorted group numbers; 0 for an empty group."""
    least = np.zeros(choices, np.int32)
    if values.any():
        present, first = np.unique(choice, return_index=True)
        least[present] = np.minimum.reduceat(values, first)
    return least


def _number_channels(sender: NDArray[np.int64], ends: pa.Table) -> NDArray[np.int64]:
    """Number each route's (sender, dest_qmgr, channel), in order of first appearance."""
    numbers = sender.astype(np.int64)
    for name in (c.DEST_QMGR, c.CHANNEL):
        values = ends[name].combine_chunks().dictionary_encode(null_encoding="encode")
        codes = values.indices.to_numpy().astype(np.int64)
        numbers = pd.factorize(numbers * max(len(values.dictionary), 1) + codes)[0]
    result: NDArray[np.int64] = numbers.astype(np.int64)
    return result


def _channel_names(
    channel: NDArray[np.int64], sender: NDArray[np.int64], ends: pa.Table, senders: int
) -> tuple[list[tuple[str, str]], NDArray[np.int64]]:
    """List the (dest_qmgr, channel) of each numbered channel, and each queue manager's first."""
    first = np.unique(channel, return_index=True)[1]
    unique = ends.take(pa.array(first))
    names = list(zip(unique[c.DEST_QMGR].to_pylist(), unique[c.CHANNEL].to_pylist(), strict=True))
    return names, _offsets(np.bincount(sender[first], minlength=senders))


def _transmission_queues(row: dict[str, Any]) -> TransmissionQueues:
    """Build a sender's `TransmissionQueues` from its JSON of DEFCLXQ, CLCHNAMEs and XMITQs."""
    current = row.get(CURRENT) or dict.fromkeys(CURRENT_COLUMNS, ())
    return TransmissionQueues(
        defclxq=row[c.DEFCLXQ],
        definitions=[(x[NAME], x[c.CLCHNAME]) for x in row.get(DEFINITIONS) or ()],
        current=dict(
            zip(
                zip(current[c.CHANNEL], current[c.REMOTE_QMGR], strict=True),
                current[c.XMITQ],
                strict=True,
            )
        ),
    )
