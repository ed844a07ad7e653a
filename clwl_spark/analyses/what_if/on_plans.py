"""The puts that a what-if or a sweep follows, and their long-run shares at the first hop."""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import StrEnum
from functools import cached_property
from typing import Any, Final, NamedTuple

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import functions as F

from clwl_spark.analyses.shares.expected import MESSAGE_COUNT, routable_messages
from clwl_spark.analyses.what_if.comparison import AFTER, BEFORE, ENDS, Moves, summarize_moves
from clwl_spark.errors import UsageError
from clwl_spark.mq.algorithm.resolution import REQUEST, Request
from clwl_spark.mq.vocabulary import TIER_OF_WAITING, Bind, ObjectType, PlanKind, Reason
from clwl_spark.paths import queues
from clwl_spark.paths.changes.apply import COMPARED_TABLES
from clwl_spark.paths.changes.effect import Effect
from clwl_spark.paths.changes.scope import ChangedRow
from clwl_spark.paths.compare import FlowChange
from clwl_spark.paths.engine import Paths
from clwl_spark.paths.flows import Flow
from clwl_spark.paths.model import ANY_QUEUE, Put
from clwl_spark.paths.network import entry_points
from clwl_spark.paths.put_plans import PutPlan, shares_by_choice
from clwl_spark.snapshots.snapshot import Memo, Snapshot
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.spark.frames import to_arrow
from clwl_spark.tables import columns as c

MAX_POSSIBLE_PUTS: Final = 100_000
"""The largest number of possible puts that is followed."""

SMALL_NETWORK_QMGRS: Final = 25
"""Up to this size, the possible puts that a change cannot affect are counted too."""

_MAXMSGL_TABLES: Final = ("queue_managers", "queues", "cluster_channels", "message_channels")


class Basis(StrEnum):
    """Which puts are compared: real traffic, or puts that are only possible."""

    MESSAGES = "messages"
    PUTS = "puts"
    POSSIBLE = "possible puts"
    AFFECTED = "affected possible puts"

    @property
    def is_traffic(self) -> bool:
        """Whether the compared puts are real traffic, and not inferred from the definitions."""
        return self in (Basis.MESSAGES, Basis.PUTS)


@dataclass(frozen=True)
class Workload:
    """Puts with their numbers of messages, and their paths before any change."""

    basis: Basis
    messages: Mapping[Put, float]
    paths: Paths
    memo: Memo = field(default_factory=Memo, repr=False)

    @cached_property
    def flows(self) -> dict[Put, Flow]:
        """Each put's path across all queue managers, before any change."""
        return self.paths.flows(self.messages)

    @cached_property
    def requests(self) -> dict[Request, float]:
        """The message count per distinct put, without the synthetic puts that name only a qmgr."""
        counts: dict[Request, float] = defaultdict(float)
        for put, count in self.messages.items():
            if self.basis.is_traffic or put.object_name != ANY_QUEUE:
                counts[put.request(self.paths.network.snapshot_id)] += count
        return {**counts}


def maxmsgl_limits(*snapshots: Snapshot) -> tuple[int, ...]:
    """Return the message lengths above which some MAXMSGL of the snapshots is exceeded."""
    limits = {
        x for y in snapshots for table in _MAXMSGL_TABLES for (x,) in y.distinct(table, [c.MAXMSGL])
    }
    return tuple(queues.length_limits(limits))


def count_lake_puts(lake: TableSource, snapshot_id: str, limits: Sequence[int]) -> dict[Put, float]:
    """Count the lake's routable messages by put, bind option, persistence and range of length.

    `limits` separate the ranges. The longest message in each range stands for all of them.
    """
    length = F.coalesce(c.MSG_LENGTH, F.lit(0))
    exceeded = F.size(F.filter(F.array(*map(F.lit, (0, *limits))), lambda x: length > x))
    rows = to_arrow(
        routable_messages(lake, snapshot_id)
        .withColumns({"range": exceeded, c.BIND: F.coalesce(c.BIND, F.lit(Bind.AS_Q_DEF.value))})
        .groupBy(*REQUEST, c.BIND, "range", c.PERSISTENT)
        .agg(F.count(F.lit(1)).alias("count"), F.max(length).alias(c.MSG_LENGTH))
    ).to_pylist()
    longest: dict[int, int] = defaultdict(int)
    for row in rows:
        longest[row["range"]] = max(longest[row["range"]], row[c.MSG_LENGTH])
    puts: dict[Put, float] = defaultdict(float)
    for row in rows:
        request = Request(*(row[x] for x in REQUEST))
        put = Put.of(request, row[c.BIND], longest[row["range"]])
        puts[replace(put, is_persistent=row[c.PERSISTENT] is not False)] += row["count"]
    return dict(sorted(puts.items()))


def possible_workload(effect: Effect) -> Workload:
    """Generate synthetic traffic for a what-if: one message per put that the change can affect.

    With only a few queue managers, all other possible puts are included too.
    """
    network, puts = effect.before.network, effect.possible_puts()
    if len(network.defined) > SMALL_NETWORK_QMGRS:
        return Workload(Basis.AFFECTED, one_message_each(puts), effect.before)
    others = entry_points(network, addressed=False)
    return Workload(Basis.POSSIBLE, one_message_each([*others, *puts]), effect.before)


def one_message_each(puts: Iterable[Put]) -> dict[Put, float]:
    """Map each put to a message count of 1. Raise UsageError if there are too many puts."""
    counts = dict.fromkeys(puts, 1.0)
    if len(counts) > MAX_POSSIBLE_PUTS:
        raise UsageError(
            f"there are more than {MAX_POSSIBLE_PUTS:,} possible puts (pairs of queue manager and "
            "queue) to test. Choose some with --put, or load messages so that only those are tested"
        )
    return counts


_NUMBER: Final = "number"
_ENDS: Final = pa.schema([*ENDS, (_NUMBER, pa.int64()), (MESSAGE_COUNT, pa.float64())])


class FirstHop(NamedTuple):
    """Where one choice sends a message, or why it fails. After `choice`, these are in `ENDS`."""

    choice: int
    reason: int
    dest_qmgr: str | None = None
    dest_object: str | None = None
    channel: str | None = None
    is_local: bool = False
    waits: bool = False


@dataclass(frozen=True, slots=True)
class PlanDetails:
    """The scope of a what-if on plans: its requests, those replanned, and the changed rows."""

    basis: Basis
    requests: int
    replanned: int
    rows: Sequence[ChangedRow]

    def to_json(self) -> dict[str, Any]:
        """Return the counts of compared puts and the changed objects, for `clwl what-if --json`."""
        return {
            "basis": str(self.basis),
            "requests": {"total": self.requests, "replanned": self.replanned},
            "changed_objects": [x.to_json() for x in self.rows],
        }


def compare_plans(
    effect: Effect, workload: Workload, flows: Sequence[FlowChange]
) -> tuple[Moves, PlanDetails]:
    """Estimate how a configuration change moves messages between first-hop destinations.

    It uses each route's long-run share, and does not route the messages one by one.
    """
    numbered = dict(enumerate(workload.requests.items()))
    old = workload.memo.get("ends", lambda: _expected_first_hops(workload.paths, numbered))
    touched = {at: x for at, x in numbered.items() if effect.affects(x[0])}
    is_touched = pc.is_in(old[_NUMBER], pa.array(touched, pa.int64()))
    new = _expected_first_hops(
        effect.after, {at: x for at, x in touched.items() if x[0].qmgr not in effect.changed.down}
    )
    ends = pa.concat_tables(
        [_as_side_counts(old.filter(is_touched), BEFORE), _as_side_counts(new, AFTER)]
    )
    unchanged = _as_side_counts(old.filter(pc.invert(is_touched)), BEFORE, AFTER)
    moves = summarize_moves(ends, (effect.before.network, effect.changed), flows, unchanged)
    rows = [x for x in effect.differences if x.table in COMPARED_TABLES]
    return moves, PlanDetails(workload.basis, len(numbered), len(touched), rows)


def _expected_first_hops(paths: Paths, requests: Mapping[int, tuple[Request, float]]) -> pa.Table:
    """Return an Arrow table of each put's expected message count per first-hop destination."""
    in_snapshot = {
        x: x._replace(snapshot_id=paths.network.snapshot_id) for x, _ in requests.values()
    }
    plans = paths.plans_of(in_snapshot.values())
    rows = [
        (put.qmgr, put.object_type, put.object_name, put.object_qmgr, put.via, *end[1:], at, n * x)
        for at, (put, n) in requests.items()
        for end, x in first_hops(plans[in_snapshot[put]]).items()
    ]
    return pa.table([*zip(*rows, strict=True)], schema=_ENDS) if rows else _ENDS.empty_table()


def first_hops(put: PutPlan) -> dict[FirstHop, float]:
    """Return the share of a put's messages per first-hop destination or reason code.

    The shares add up to 1, for each copy if the put is a publication.
    """
    plan = put.plan
    is_queue = plan[c.OBJECT_TYPE] != ObjectType.TOPIC
    if plan[c.REASON] == 0 and plan[c.KIND] in (PlanKind.LOCAL, PlanKind.XMITQ):
        is_local = plan[c.KIND] == PlanKind.LOCAL
        qmgr = plan[c.QMGR if is_local else c.RESOLVED_QMGR]
        queue = plan[c.RESOLVED_OBJECT] if is_queue else None
        return {FirstHop(0, 0, qmgr, queue, is_local=is_local): 1.0}
    if plan[c.REASON] != 0 and plan["choices"] == 1:
        return {FirstHop(0, plan[c.REASON]): 1.0}
    routes = shares_by_choice(put.candidates, put.clwlmruc or 1)
    shares: dict[FirstHop, float] = defaultdict(float)
    # Each copy of a publication is a choice of its own, and fails if no route in it works (R5).
    for choice in range(plan["choices"]):
        reasons = (row[c.PUT_REASON] or 0 for row, _ in routes.get(choice, ()))
        if reason := min(reasons, default=Reason.NO_DESTINATIONS_AVAILABLE.value):
            shares[FirstHop(choice, reason)] = 1.0
            continue
        for row, share in (x for x in routes[choice] if x[1]):
            is_local = row[c.IS_LOCAL]
            hop = FirstHop(
                choice,
                0,
                row[c.DEST_QMGR],
                row[c.DEST_OBJECT] if is_queue else None,
                None if is_local else row[c.CHANNEL],
                is_local,
                not is_local and row[c.STATUS_TIER] >= TIER_OF_WAITING,
            )
            outcome = FirstHop(choice, row[c.PUT_REASON]) if row[c.PUT_REASON] else hop
            shares[outcome] += float(share)
    return shares


def _as_side_counts(ends: pa.Table, *sides: str) -> pa.Table:
    """Return a table with its message counts moved to the `before` or `after` column, or both.

    A column that is not named in `sides` is 0.
    """
    counts = {x: pc.multiply(ends[MESSAGE_COUNT], float(x in sides)) for x in (BEFORE, AFTER)}
    return pa.table({x: ends[x] for x in ENDS.names} | counts)
