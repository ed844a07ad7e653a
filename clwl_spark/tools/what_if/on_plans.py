"""The puts that a what-if or a sweep follows, and their long-run shares.

A possible put is one that the definitions allow, whether or not any message makes it.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import StrEnum
from functools import cached_property
from operator import attrgetter, itemgetter
from typing import Any, Final

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import functions as F

from clwl_spark.errors import UsageError
from clwl_spark.mq.algorithm.resolution import REQUEST, Request
from clwl_spark.mq.vocabulary import Bind, Persistence
from clwl_spark.routing.paths.changes.apply import COMPARED_TABLES
from clwl_spark.routing.paths.changes.effect import Effect
from clwl_spark.routing.paths.changes.rows import ChangedRow
from clwl_spark.routing.paths.compare import FlowChange
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.entry_points import entry_points
from clwl_spark.routing.paths.flows import Flow
from clwl_spark.routing.paths.model import ANY_QUEUE, Put
from clwl_spark.routing.plans.class_counts import Collect
from clwl_spark.routing.plans.classes import COUNT, GREATEST
from clwl_spark.rows import json_list
from clwl_spark.snapshots.snapshot import Memo
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.tables import columns as c
from clwl_spark.tools.shared.expected_shares import routable_messages
from clwl_spark.tools.shared.route_counts import PUT, expected_routes, is_route_of, later_requests
from clwl_spark.tools.what_if.comparison import AFTER, BEFORE, Moves, on_sides, summarize_moves

MAX_POSSIBLE_PUTS: Final = 100_000
"""The largest number of possible puts that is followed."""

SMALL_NETWORK_QMGRS: Final = 25
"""Up to this size, the possible puts that a change cannot affect are counted too."""

_Counts = Mapping[Request, float]
"""The number of messages of each request."""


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
            # A possible put to ANY_QUEUE only tests whether a queue manager can be reached.
            if self.basis.is_traffic or put.object_name != ANY_QUEUE:
                counts[put.request(self.paths.network.snapshot_id)] += count
        return dict(counts)


def count_lake_puts(
    lake: TableSource, snapshot_id: str, limits: Sequence[int], collect: Collect
) -> dict[Put, float]:
    """Count the lake's routable messages by put, bind option, persistence and range of length.

    `limits` separate the ranges. The longest message in each range stands for all of them.
    """
    length = F.coalesce(c.MSG_LENGTH, F.lit(0))
    bounds = F.array(*map(F.lit, (0, *limits)))
    # A range is numbered by how many of the limits a message's length exceeds.
    length_range = F.size(F.filter(bounds, lambda limit: length > limit))
    bind = F.coalesce(c.BIND, F.lit(Bind.AS_Q_DEF.value))
    counts = (
        routable_messages(lake, snapshot_id)
        .withColumns({"range": length_range, c.BIND: bind})
        .groupBy(*REQUEST, c.BIND, "range", c.PERSISTENT)
        .agg(F.count(F.lit(1)).alias(COUNT), F.max(length).alias(GREATEST))
    )
    rows = collect(counts).to_pylist()
    longest: dict[int, int] = defaultdict(int)
    for row in rows:
        longest[row["range"]] = max(longest[row["range"]], row[GREATEST])
    puts: dict[Put, float] = defaultdict(float)
    for row in rows:
        request = Request(*itemgetter(*REQUEST)(row))
        put = Put.of(request, row[c.BIND], longest[row["range"]])
        puts[replace(put, persistence=Persistence.of(row[c.PERSISTENT]))] += row[COUNT]
    return dict(sorted(puts.items()))


def possible_workload(effect: Effect) -> Workload:
    """Generate synthetic traffic for a what-if: one message per put that the change can affect.

    With only a few queue managers, all other possible puts are included too.
    """
    network = effect.before.network
    puts = effect.possible_puts()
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
            "changed_objects": json_list(self.rows),
        }


def compare_plans(
    effect: Effect, workload: Workload, flows: Sequence[FlowChange]
) -> tuple[Moves, PlanDetails]:
    """Estimate how a configuration change moves messages between destinations.

    It uses each route's long-run share, and does not route the messages one by one.
    """
    first_hops = workload.requests
    snapshot_id = workload.paths.network.snapshot_id
    counted = [change for change in flows if change.put.request(snapshot_id) in first_hops]
    later_before = later_requests(((each.before, each.messages) for each in counted), snapshot_id)
    later_after = later_requests(((each.after, each.messages) for each in counted), snapshot_id)
    replanned = list(filter(effect.affects, first_hops))
    touched = set(replanned) | {
        request
        for request in later_before | later_after
        if later_before.get(request) != later_after.get(request) or effect.affects(request)
    }

    # A request is touched if its routes or its number of messages can change. Those get separate
    # rows for each side. All others get one row for both.
    first_routes = workload.memo.get(
        "routes", lambda: expected_routes(workload.paths, first_hops, is_first=True)
    )
    later_routes = expected_routes(workload.paths, later_before, is_first=False)
    old_routes = pa.concat_tables([first_routes, later_routes])
    touched_keys = set(map(attrgetter(*PUT, c.VIA), touched))
    is_touched = is_route_of(old_routes, touched_keys)
    touched_routes = [
        on_sides(old_routes.filter(is_touched), BEFORE),
        _routes_after(effect, first_hops, touched, is_first=True),
        _routes_after(effect, later_after, touched, is_first=False),
    ]
    unchanged = on_sides(old_routes.filter(pc.invert(is_touched)), BEFORE, AFTER)

    networks = (effect.before.network, effect.changed)
    moves = summarize_moves(pa.concat_tables(touched_routes), networks, flows, unchanged)
    changed_rows = [row for row in effect.differences if row.table in COMPARED_TABLES]
    return moves, PlanDetails(workload.basis, len(first_hops), len(replanned), changed_rows)


def _routes_after(
    effect: Effect, counts: _Counts, touched: set[Request], *, is_first: bool
) -> pa.Table:
    """Return the routes of the touched requests after the change. An ended sender has none."""
    sent = {
        request: messages
        for request, messages in counts.items()
        if request in touched and request.qmgr not in effect.changed.down
    }
    return on_sides(expected_routes(effect.after, sent, is_first=is_first), AFTER)
