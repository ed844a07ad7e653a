"""Find the choices behind MQ's records, check their routes, and count them by host.

Source: SEMANTICS 4 (the routes), 6 (binding).
"""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from operator import itemgetter
from typing import Final

import pyarrow.compute as pc
from pyspark.sql import DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.checks.splits import Split
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.algorithm.resolution import REQUEST, Request
from clwl_spark.mq.algorithm.shares import long_run_shares
from clwl_spark.mq.vocabulary import DEFAULT_MRUC, Bind, DefBind
from clwl_spark.routing.arrow_rows import as_tuples
from clwl_spark.routing.paths.model import Put
from clwl_spark.routing.paths.put_plans import candidate_order
from clwl_spark.rows import Row, sum_by
from clwl_spark.snapshots.qmgr_rows import is_displayed, is_owners_view
from clwl_spark.spark.conf import broadcast
from clwl_spark.spark.frames import frame_from_rows, to_arrow
from clwl_spark.tables import QUEUE_MANAGERS, ROUTE_CANDIDATES, ROUTE_PLANS
from clwl_spark.tables import columns as c
from clwl_spark.tables.portable import nullif
from clwl_spark.tools.conform.match import (
    AGREES,
    HAS_MOVED,
    IS_CHOICE,
    MAY_BE_BOUND,
    RECORD_COUNT,
    SEEN,
    STORED_REASON,
    SWITCHES,
)
from clwl_spark.tools.conform.names import OTHER_NAMES
from clwl_spark.tools.conform.prediction import RUN, Prediction
from clwl_spark.tools.shared.expected_shares import as_routes

_KEY: Final = [c.QMGR, c.PUT_SEQ]
_HANDLE = "handle"
_OPENED_AT = "opened_at"
_OPENED_PLAN = "opened_plan"


def with_choices(lake: Lake, predicted: Prediction, pairs: DataFrame) -> DataFrame:
    """Mark which of the matched records show a choice, and which left a bound route.

    IS_CHOICE is true for a choice, and HAS_MOVED for a message that left its handle's route.
    SWITCHES is true if the route differs from that of the previous choice for the same put.
    MAY_BE_BOUND is true if the record is a choice only by assumption, because its bind option was
    not recorded.
    """
    # These messages have a recorded route, but no bind option. After the join, only they have the
    # column "unknown" set, and they never count as moved: an inferred binding cannot prove that.
    # Their RUN is set if they are inferred to follow an earlier put on their handle.
    is_unknown = F.isnull(c.BIND) & F.isnotnull(c.RECORDED_ROUTE)
    by_put = predicted.messages.where(is_unknown).groupBy(*_KEY)
    unknown = by_put.agg(F.max(RUN).alias(RUN), F.count("*").alias("unknown"))
    rows = _with_handles(lake, predicted, pairs).join(unknown, _KEY, "left")
    route = F.concat_ws(" ", *(SEEN[name] for name in (c.DEST_QMGR, c.CHANNEL, c.XMITQ)))
    same_put = Window.partitionBy(c.QMGR, c.PLAN_ID, IS_CHOICE).orderBy(c.PUT_SEQ)
    return rows.withColumns(
        {
            SWITCHES: route != F.lag(route).over(same_put),
            MAY_BE_BOUND: F.isnotnull(RUN),
            HAS_MOVED: F.col(HAS_MOVED) & F.isnull("unknown"),
        }
    )


def _with_handles(lake: Lake, predicted: Prediction, pairs: DataFrame) -> DataFrame:
    """Mark the records that show a choice, and those that left their handle's route.

    A bound handle or group is one choice, which its first successful record shows. Its records get
    the plan under which it was opened.
    """
    # Without any bound message, every record is a choice.
    if predicted.outcomes.where(c.BOUND).isEmpty():
        return pairs.withColumns({IS_CHOICE: F.lit(True), HAS_MOVED: F.lit(False)})

    # _OPENED_AT is the put_seq of the message that chose a bound message's route. It is null for
    # that message itself, so `opened` has the same value for both.
    is_sent = F.coalesce(SEEN[c.REASON], F.lit(0)) == 0
    has_handle = F.col(_OPENED_AT).isNotNull()
    opened = F.coalesce(_OPENED_AT, c.PUT_SEQ)
    handle = Window.partitionBy(c.QMGR, opened, is_sent).orderBy(c.PUT_SEQ)
    so_far = handle.rowsBetween(Window.unboundedPreceding, Window.currentRow)
    # Each of these is true if the record differs from the first one of its handle.
    dest, channel = (
        F.col(SEEN[name]) != F.first(SEEN[name], ignorenulls=True).over(so_far)
        for name in (c.DEST_QMGR, c.CHANNEL)
    )
    is_first = F.row_number().over(handle) == 1
    return pairs.join(_handles(lake, predicted), _KEY, "left").withColumns(
        {
            c.PLAN_ID: F.coalesce(_OPENED_PLAN, c.PLAN_ID),
            IS_CHOICE: F.when(has_handle, is_first).otherwise(~F.col(c.BOUND)),
            HAS_MOVED: F.coalesce(has_handle & is_sent & (dest | channel), F.lit(False)),
        }
    )


def _handles(lake: Lake, predicted: Prediction) -> DataFrame:
    """Return, for each bound message, the put_seq and plan of the message that chose its route."""
    outcomes = predicted.outcomes
    options = predicted.messages.select(*_KEY, c.BIND, c.OPEN_ID, c.GROUP_ID)
    defaults = lake.read(ROUTE_PLANS.name).select(c.PLAN_ID, c.BIND_DEFAULT)
    bind = F.coalesce(nullif(F.upper(F.trim(c.BIND)), F.lit(Bind.AS_Q_DEF.value)), c.BIND_DEFAULT)
    by_open = F.concat_ws(" ", F.lit("open"), F.col(c.OPEN_ID).cast("string"))
    # A handle is identified by its open or by its group, depending on the bind option.
    handle = F.when(bind.isin(Bind.ON_OPEN.value, DefBind.OPEN.value), by_open).when(
        bind.isin(Bind.ON_GROUP.value, DefBind.GROUP.value), F.hex(c.GROUP_ID)
    )
    rows = outcomes.join(defaults, c.PLAN_ID).join(options, _KEY).withColumn(_HANDLE, handle)
    order = Window.partitionBy(c.QMGR, c.OBJECT_NAME, c.OBJECT_QMGR, _HANDLE).orderBy(c.PUT_SEQ)
    so_far = order.rowsBetween(Window.unboundedPreceding, Window.currentRow)
    # A bound message follows the choice of the last unbound message on its handle.
    opened = {
        name: F.last(F.when(~F.col(c.BOUND), F.col(column)), ignorenulls=True).over(so_far)
        for name, column in ((_OPENED_AT, c.PUT_SEQ), (_OPENED_PLAN, c.PLAN_ID))
    }
    bound = rows.where(F.col(_HANDLE).isNotNull()).withColumns(opened).where(c.BOUND)
    return bound.groupBy(*_KEY).agg(*(F.max(name).alias(name) for name in opened))


@dataclass
class Plan:
    """A row of `route_plans`, with its candidates and the transmission queues of its channels."""

    row: Row
    candidates: list[Row] = field(default_factory=list)
    xmitqs: dict[str, set[str]] = field(default_factory=dict)

    @cached_property
    def put(self) -> Put:
        """The sender and the target."""
        names = itemgetter(c.QMGR, c.OBJECT_NAME, c.OBJECT_QMGR, c.VIA, c.OBJECT_TYPE)
        return Put(*names(self.row))

    @cached_property
    def remaining(self) -> list[Row]:
        """The candidates that no rule eliminates."""
        return [row for row in self.candidates if row[c.ELIMINATED_BY] is None]

    @cached_property
    def routes(self) -> list[Row]:
        """The candidates on which a put succeeds."""
        # A plan with a reason code has no routes, unless it is for a publication with several
        # copies, and so several choices.
        has_routes = not self.row[c.REASON] or self.row["choices"] != 1
        return [row for row in self.remaining if has_routes and not row[c.PUT_REASON]]

    def fitting(self, record: Row, candidates: Sequence[Row]) -> list[Row]:
        """Return the candidates that a recorded message can have taken.

        A field that the record lacks matches any candidate, and so does the transmission queue of a
        channel for which none is known. A local candidate has no channel or transmission queue.
        """
        dest = record[SEEN[c.DEST_QMGR]]
        channel = record[SEEN[c.CHANNEL]]
        xmitq = record[SEEN[c.XMITQ]]
        return [
            row
            for row in candidates
            if dest in (None, row[c.DEST_QMGR])
            and channel in (None, row[c.CHANNEL])
            and xmitq in (None, *self.xmitqs.get(row[c.CHANNEL], [xmitq]))
            and not (row[c.IS_LOCAL] and (channel or xmitq))
        ]

    def allows(self, record: Row) -> bool:
        """Return whether some balancing history leads to the result that MQ recorded."""
        if record[HAS_MOVED]:  # A message must never leave its handle's route.
            return False
        if record[AGREES]:
            return True
        if not any(record[name] for name in SEEN.values()):
            return True  # Only its end is known, and that is checked by itself.
        reason = record[SEEN[c.REASON]]
        # A failure is allowed if the lake stored that reason, or if some remaining candidate fails
        # with it.
        if reason:
            return reason in (record[STORED_REASON], *(row[c.PUT_REASON] for row in self.remaining))
        return bool(self.fitting(record, self.routes))


def _read_clwlmruc(lake: Lake, snapshot_ids: set[str]) -> dict[tuple[str, str], int]:
    """Return CLWLMRUC by (snapshot, queue manager), in one read because snapshots can be many."""
    names = (c.SNAPSHOT_ID, c.OBSERVER, c.QMGR, c.CLWLMRUC)
    rows = lake.in_memory(QUEUE_MANAGERS.name, c.SNAPSHOT_ID, sorted(snapshot_ids), names=names)
    # A queue manager's own DISPLAY sorts last, so that it replaces the definition.
    owned = sorted(rows.filter(is_owners_view(pc.field)).to_pylist(), key=is_displayed)
    return {(row[c.SNAPSHOT_ID], row[c.QMGR]): row[c.CLWLMRUC] or DEFAULT_MRUC for row in owned}


def read_plans(lake: Lake, tally: Sequence[Row]) -> dict[int, Plan]:
    """Read the plans of some counted records, by plan_id."""
    if not tally:
        return {}
    plan_ids = {(record[c.PLAN_ID],) for record in tally}
    ids = broadcast(frame_from_rows(lake.spark, plan_ids, f"{c.PLAN_ID} long"))
    plan_rows = lake.read_or_empty(ROUTE_PLANS.name).join(ids, c.PLAN_ID, "left_semi")
    candidates = lake.read_or_empty(ROUTE_CANDIDATES.name).join(ids, c.PLAN_ID, "left_semi")

    rows = to_arrow(plan_rows).to_pylist()
    limits = _read_clwlmruc(lake, {row[c.SNAPSHOT_ID] for row in rows})
    plans = {
        row[c.PLAN_ID]: Plan(row | {c.CLWLMRUC: limits.get((row[c.SNAPSHOT_ID], row[c.QMGR]))})
        for row in rows
    }

    for record in tally:
        # Without its plan, a record can only match its outcome.
        plan = plans.setdefault(record[c.PLAN_ID], Plan(defaultdict(str, record)))
        # This plan stands for many merged names, so it must not show its own.
        if record[c.OBJECT_NAME] == OTHER_NAMES:
            plan.row[c.OBJECT_NAME] = OTHER_NAMES
        # The transmission queue of each channel is taken from the predicted outcomes.
        if record[c.CHANNEL] and record[c.XMITQ]:
            plan.xmitqs.setdefault(record[c.CHANNEL], set()).add(record[c.XMITQ])
    for candidate in sorted(to_arrow(candidates).to_pylist(), key=candidate_order):
        plans[candidate[c.PLAN_ID]].candidates.append(candidate)
    return plans


def read_requests(lake: Lake, plan_ids: Sequence[int]) -> dict[int, Request]:
    plans = lake.in_memory(ROUTE_PLANS.name, c.PLAN_ID, plan_ids)
    rows = as_tuples(plans.select([c.PLAN_ID, *REQUEST]))
    return {plan_id: Request(*request) for plan_id, *request in rows}


def first_hop_splits(tally: Sequence[Row], plans: Mapping[int, Plan]) -> list[Split]:
    """Return a split for each put: how many of the sender's valid choices went to each host.

    Snapshots in which a put has the same routes share one split, which makes the sample larger.
    """
    splits: dict[object, Split] = {}
    by_plan = {}
    for plan_id, plan in plans.items():
        # A publication with several copies makes several choices, and gets no split.
        if plan.routes and plan.row["choices"] == 1:
            empty_split = _empty_split(plan)
            split = splits.setdefault(
                (empty_split.put, empty_split.channels, empty_split.doubt), empty_split
            )
            split.plan_ids.append(plan_id)
            by_plan[plan_id] = split

    for record in tally:
        plan_id = record[c.PLAN_ID]
        if plan_id in by_plan:
            _count_in_split(by_plan[plan_id], record, plans[plan_id])
    return list(splits.values())


def _count_in_split(split: Split, record: Row, plan: Plan) -> None:
    """Add a row of the tally to its put's split."""
    count = record[RECORD_COUNT]
    # A mismatch is a valid route other than the predicted one.
    if not record[AGREES] and plan.allows(record):
        split.mismatched += count
    # Only the records of successful choices count towards the shares.
    has_failed = record[SEEN[c.REASON]]
    if has_failed or not record[IS_CHOICE]:
        return

    split.switches += record[SWITCHES]
    if record[c.DEST_QMGR]:
        split.routed[record[c.DEST_QMGR]] += count
    hosts = {route[c.DEST_QMGR] for route in plan.fitting(record, plan.routes)}
    if len(hosts) == 1:
        (host,) = hosts
        split.recorded[host] += count
        split.may_be_bound[host] += record[MAY_BE_BOUND]
    elif hosts:
        # A record that fits the routes to several hosts cannot be counted for any of them.
        split.unplaced += count


def _empty_split(plan: Plan) -> Split:
    """Return a plan's split with its weighted shares, and no choices yet.

    The split gets a doubt, which keeps it from being tested, if the plan has more remote routes
    than CLWLMRUC allows.
    """
    routes = as_routes(plan.routes)
    limit = plan.row[c.CLWLMRUC] or DEFAULT_MRUC
    shares = zip(routes, long_run_shares(routes, limit), strict=True)
    weights = sum_by((route.dest_qmgr, float(share)) for route, share in shares)
    is_limited = sum(not route.is_local for route in routes) > limit
    doubt = (
        f"with CLWLMRUC({limit}), earlier puts decide which hosts are used" if is_limited else ""
    )
    return Split(plan.put, weights, channels=frozenset(routes), doubt=doubt)
