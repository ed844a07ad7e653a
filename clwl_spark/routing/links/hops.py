"""Work out how legs end or continue, for a walk's transition table and for expected dispositions.

Streams, and messages that a lake routed without hops, have only a first hop. Their later hops are
divided by the expected shares.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import reduce
from itertools import chain
from typing import Any, Final, NamedTuple

import pyarrow as pa
from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import UsageError
from clwl_spark.mq.algorithm.walk import MAX_HOPS
from clwl_spark.mq.vocabulary import DAILY_HOPS, Disposition, End, Persistence
from clwl_spark.paths.engine import Paths
from clwl_spark.paths.model import Put
from clwl_spark.paths.put_plans import PutPlan, candidate_order, topic_string
from clwl_spark.paths.queues import length_limits
from clwl_spark.planning.name_classes import OTHER_QMGR, OTHER_QUEUE
from clwl_spark.planning.plan_ids import spark_hash
from clwl_spark.planning.plans import RuleSet
from clwl_spark.routing.links.legs import (
    SETTLED,
    Leg,
    LegEnding,
    LegResult,
    evaluate_legs,
    unevaluated_result,
)
from clwl_spark.routing.links.starts import persistence_column
from clwl_spark.routing.plans.snapshot_paths import (
    ANY_STATUS,
    SENDER_STATUS,
    SnapshotPaths,
    Subject,
)
from clwl_spark.routing.state import table_from_tuples
from clwl_spark.rows import Row
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.spark.frames import frame_from_arrow, frame_from_rows, to_arrow
from clwl_spark.spark.materialize import BROADCAST_ROWS
from clwl_spark.tables import (
    CLUSTER_CHANNELS,
    HOP_RESULTS,
    HOPS,
    MESSAGE_CHANNELS,
    MESSAGES,
    QUEUE_MANAGERS,
    QUEUES,
    ROUTE_CANDIDATES,
    ROUTE_PLANS,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables import hops as j


def empty_bytes() -> Column:
    """Return a Spark literal of zero bytes."""
    return F.unhex(F.lit(""))


OPTIONS: Final = (c.BIND, c.GROUP_ID, c.MSG_LENGTH, c.PERSISTENT)
"""Columns of `messages` that decide how an outcome continues."""
_RETURNED: Final = (j.ENDS, j.DECIDING_RULE, *j.FINAL, j.ENDING_ID)
LEG_RESULT: Final = pa.schema(
    [*HOPS.arrow((*_RETURNED, j.READER_STATE, j.HAPPENS)), *MESSAGES.arrow((c.BIND, c.PERSISTENT))]
)
_LEG_ID: Final = "leg_id"
_LIMITS_EXCEEDED: Final = "limits_exceeded"
_LEG_KEY: Final = (*Leg._fields[:-1], _LIMITS_EXCEEDED)
_LEGS_AT_ONCE: Final = 50_000
UNKNOWN_ROUTE: Final = (OTHER_QMGR, OTHER_QUEUE, "<channel>", "", False)
"""Stands for a route in a stream's checkpoint that none of its snapshots has."""
_UNKNOWN_ROUTE_TEXTS: Final = (
    "an open handle or a group is bound to a route that this topology does not have",
    "reopen the queue, or also pass the earlier topology as `after`",
)

OpenPaths = Callable[[str], Paths]


def check_hops(max_hops: int) -> None:
    """Raise `UsageError` unless the hop limit is from 1 to 64."""
    if not 1 <= max_hops <= MAX_HOPS:
        raise UsageError(
            f"--hops {max_hops} is out of range: specify a number from 1 to {MAX_HOPS}"
        )


def paths_by_snapshot(source: TableSource, rule_set: RuleSet) -> OpenPaths:
    """Return a function from a snapshot's name to a cached object that traces puts through it."""
    return SnapshotPaths(source, rule_set)


def status_subjects(leg: Leg, plan: PutPlan, *, looks_ahead: bool) -> tuple[Subject, ...]:
    """Return the channel statuses that a leg's result can depend on."""
    if looks_ahead or topic_string(plan.plan) is not None:
        return (ANY_STATUS,)
    if leg.is_local:
        return ()
    return (c.QMGR, leg.at_qmgr), (c.CHANNEL, leg.channel) if leg.channel else SENDER_STATUS


class FollowedHop(NamedTuple):
    """Rows of `hops`, and the rows of `hop_endings` that they refer to."""

    rows: DataFrame
    endings: Sequence[Row]


class ExpectedLegs(NamedTuple):
    """How some first hops are expected to end: LEG_RESULT for each leg, and `hop_endings`."""

    table: pa.Table
    limits: Sequence[int]
    endings: Sequence[Row]

    def joined(self, outcomes: DataFrame, passed: Sequence[str] = ()) -> DataFrame:
        """Turn outcomes into `hops`, keeping `passed`. A stream also keeps those of other legs."""
        legs = frame_from_arrow(outcomes.sparkSession, self.table)
        legs = F.broadcast(legs) if self.table.num_rows <= BROADCAST_ROWS else legs
        keyed = _with_leg_key(outcomes, self.limits).withColumn(_LEG_ID, _leg_id())
        rows = (
            keyed.join(legs, _LEG_ID, "left") if outcomes.isStreaming else legs.join(keyed, _LEG_ID)
        )
        rows = rows.withColumns({j.HOP: F.lit(1), j.CAME_BACK: F.lit(False)})
        return rows.select(*HOP_RESULTS.names, *passed)


class LegRow(NamedTuple):
    """A leg's cells of LEG_RESULT, and its next put with that one's `Leg.arrival`."""

    cells: tuple[Any, ...]
    to: Put | None
    arrival: str


@dataclass(frozen=True, slots=True)
class HopReader:
    """Evaluates legs with the path engine.

    Attributes:
        lake: has the snapshots, and the plans of the legs.
        is_last: routes that continue are cut off as MORE_HOPS.
        expected: instead of routing later hops, use their expected shares in these snapshots.
    """

    lake: TableSource
    paths_of: OpenPaths
    is_last: bool = False
    expected: Collection[str] | None = None

    def followed(self, outcomes: DataFrame, limits: Sequence[int] = ()) -> FollowedHop:
        """Add to a DataFrame of routed messages how each is expected to end.

        Args:
            outcomes: with the `OPTIONS` of their messages.
            limits: the `length_limits` that a message may exceed.
        """
        legs = self.expected_legs(outcomes, limits)
        return FollowedHop(legs.joined(outcomes), legs.endings)

    def expected_legs(self, outcomes: DataFrame, limits: Sequence[int]) -> ExpectedLegs:
        """Evaluate the distinct legs of some outcomes. The arguments are those of `followed`."""
        keyed, longest = _with_leg_key(outcomes, limits), F.max(c.MSG_LENGTH).alias(c.MSG_LENGTH)
        distinct = keyed.groupBy(*_LEG_KEY).agg(longest).select(_leg_id(), *Leg._fields)
        cells = zip(*(x.to_pylist() for x in to_arrow(distinct).columns), strict=True)
        # Equal endings share the first leg's explanation, so the order must not be the engine's.
        ids = {Leg(*x[1:]): x[0] for x in sorted(cells, key=lambda x: x[0])}
        results, endings = self.results(ids)
        table = table_from_tuples([results[x].cells for x in ids], LEG_RESULT).select(_RETURNED)
        table = table.append_column(_LEG_ID, pa.array(ids.values(), pa.int64()))
        return ExpectedLegs(table, limits, endings)

    def _evaluate_legs(self, legs: Sequence[Leg]) -> Iterator[tuple[Sequence[Leg], LegResult]]:
        """Yield groups of legs that end or continue alike, with their result."""
        plans, expects = (
            load_plans(self.lake, {x.plan_id for x in legs if x.plan_id}),
            self.expected is not None,
        )
        by_snapshot: dict[str, dict[tuple[Any, ...], list[Leg]]] = defaultdict(dict)
        for leg in legs:
            name = leg.snapshot_id
            if (leg.dest_qmgr, leg.bound) == (UNKNOWN_ROUTE[0], True):
                yield [leg], unevaluated_result(leg, *_UNKNOWN_ROUTE_TEXTS)
            elif self.expected is not None and name not in self.expected:
                why = "messages of older snapshots were not followed beyond their first hop"
                yield [leg], unevaluated_result(leg, why, f"run clwl route --hops {DAILY_HOPS}")
            elif leg.plan_id not in plans:
                lost = ("the lake has no plan for these messages", "run clwl state verify")
                yield [leg], unevaluated_result(leg, *lost)
            else:
                if isinstance(self.paths_of, SnapshotPaths):
                    subjects = status_subjects(
                        leg, plans[leg.plan_id], looks_ahead=self.is_last or expects
                    )
                    name = self.paths_of.stand_in(name, subjects)
                by_snapshot[name].setdefault(leg[1:], []).append(leg)
        for name, groups in by_snapshot.items():
            examples = [x[0] for x in groups.values()]
            results = evaluate_legs(
                self.paths_of(name), examples, plans, is_last=self.is_last, expects=expects
            )
            yield from zip(groups.values(), results, strict=True)

    def results(self, legs: Iterable[Leg]) -> tuple[dict[Leg, LegRow], list[Row]]:
        """Return how each distinct leg ends or continues, and the rows of `hop_endings`."""
        described: dict[tuple[Any, ...], list[Row]] = {}
        rows, cut_off = {}, End.MORE_HOPS.value if self.is_last else None
        ordered = sorted(legs, key=lambda x: x.snapshot_id or "")
        parts = (ordered[x : x + _LEGS_AT_ONCE] for x in range(0, len(ordered), _LEGS_AT_ONCE))
        for alike, (endings, end, to, arrival, rule, reader, _) in chain.from_iterable(
            map(self._evaluate_legs, parts)
        ):
            leg = alike[0]
            is_expected = self.expected is not None and to is not None
            # Equal endings can have different explanations in other snapshots or for other lengths.
            key = (leg.snapshot_id, leg.msg_length, endings, is_expected)
            if (own := described.get(key)) is None:
                own = described[key] = ending_rows(endings, is_expected=is_expected)
            worst = own[0] if own and own[0][j.COPIES] else {}
            final = (*map(worst.get, j.FINAL), own[0][j.ENDING_ID] if own else None)
            stored = (reader, leg.arrival != SETTLED, leg.bind, Persistence(leg.persistence).flag)
            row = LegRow((end.value if end else cut_off, rule, *final, *stored), to, arrival)
            rows.update(dict.fromkeys(alike, row))
        unique = {(x[j.ENDING_ID], x[j.ORDINAL]): x for y in described.values() for x in y}
        return rows, [*unique.values()]

    def length_limits(self, ids: Sequence[str]) -> list[int]:
        """Return the MAXMSGL limits above which objects in these snapshots reject a message."""
        tables = [x.name for x in (QUEUE_MANAGERS, QUEUES, CLUSTER_CHANNELS, MESSAGE_CHANNELS)]
        # A replay has one snapshot, and its lake holds only the tables that routing reads.
        source = self.paths_of(ids[0]).network.snapshot if len(ids) == 1 else self.lake
        frames = (source.read_or_empty(x, c.SNAPSHOT_ID, ids).select(c.MAXMSGL) for x in tables)
        limits = reduce(DataFrame.union, frames).distinct().collect()
        return length_limits(x for (x,) in limits)


def load_plans(source: TableSource, ids: Collection[int]) -> dict[int, PutPlan]:
    """Read stored route plans with their candidate routes, by plan_id."""

    def rows(table: str) -> list[Row]:
        found = source.few_in_memory(table, c.PLAN_ID, [*ids])
        if found is None:
            keys = frame_from_rows(source.spark, zip(ids), f"{c.PLAN_ID} bigint")
            found = to_arrow(source.read_or_empty(table).join(keys, c.PLAN_ID, "left_semi"))
        return [*found.to_pylist()]

    candidates = defaultdict(list)
    for row in rows(ROUTE_CANDIDATES.name):
        candidates[row[c.PLAN_ID]].append(row)
    return {
        x[c.PLAN_ID]: PutPlan(x, sorted(candidates[x[c.PLAN_ID]], key=candidate_order), ())
        for x in rows(ROUTE_PLANS.name)
    }


def limits_exceeded(limits: Sequence[int]) -> Column:
    """Return how many of the sorted `length_limits` a message exceeds."""
    length = F.col(c.MSG_LENGTH)
    exceeded = F.when(length.isNull(), 0)
    for count, limit in enumerate(limits):
        exceeded = exceeded.when(length <= limit, count)
    return exceeded.otherwise(len(limits))


def _with_leg_key(outcomes: DataFrame, limits: Sequence[int]) -> DataFrame:
    """Add to routed messages the columns that decide their next hop."""
    length = F.col(c.MSG_LENGTH)
    rows = outcomes.withColumns(
        {
            j.AT_QMGR: F.col(c.QMGR),
            j.AT_SEQ: F.col(c.PUT_SEQ),
            "in_group": F.col(c.GROUP_ID).isNotNull(),
            "persistence": persistence_column(),
            _LIMITS_EXCEEDED: limits_exceeded(limits),
        }
    )
    is_long = length > limits[0] if limits else F.lit(False)
    rows = rows.withColumn(c.MSG_LENGTH, F.when(is_long, length))
    return rows.withColumns({"arrival": F.lit(""), j.FIRST_PLAN_ID: F.col(c.PLAN_ID)})


def _leg_id() -> Column:
    """Build a column that hashes a put, its chosen route and its message options into an ID."""
    # xxhash64 skips nulls, so a value could otherwise be mistaken for one in the next column.
    texts = (c.DEST_QMGR, c.DEST_OBJECT, c.CHANNEL, c.CLUSTER, c.XMITQ, c.BIND)
    return F.xxhash64(*_LEG_KEY, *(F.col(x).isNull() for x in texts)).alias(_LEG_ID)


def ending_rows(endings: Sequence[LegEnding], *, is_expected: bool) -> list[Row]:
    """Convert a message's delivery results to `hop_endings` rows, worst first, with one hash ID."""
    rows: list[Row] = [
        {
            j.ORDINAL: ordinal,
            j.SUBSCRIPTION: subscription,
            j.COPIES: copies,
            **{column: getattr(x, name) for name, column in j.ENDING_COLUMNS.items()},
            j.DISPOSITION: x.disposition.value,
            j.IS_EXPECTED: is_expected or not copies.is_integer(),
        }
        for ordinal, (x, copies, subscription) in enumerate(sorted(endings, key=_worst_first))
    ]
    ending_id = spark_hash(str(x) for row in rows for x in row.values())
    return [{j.ENDING_ID: ending_id, **x} for x in rows]


def _worst_first(one: LegEnding) -> tuple[bool | str, ...]:
    """Return a sort key for how messages end: harmful first, then unknown, and caveats last."""
    x = one.ending
    is_plain = x.disposition == Disposition.DELIVERED
    names = (x.qmgr, x.queue, x.cause, x.object, one.subscription or "")
    return not one.copies, not x.is_harm, not x.is_unknown, is_plain, *names
