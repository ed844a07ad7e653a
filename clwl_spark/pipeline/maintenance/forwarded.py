"""Replay the history of queue managers that messages were forwarded to.

Such a queue manager balances its own puts, which are in `outcomes`, together with the forwarded
ones in `hops`. They are merged here in the order of the walk: by run, and then by turn.

Source: SEMANTICS 11 (turns).
"""

from collections import defaultdict
from collections.abc import Collection, Mapping
from dataclasses import replace
from typing import Final, NamedTuple

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.mq.algorithm.resolution import REQUEST, Request
from clwl_spark.mq.vocabulary import Disposition, ObjectType, Via
from clwl_spark.pipeline.hops.later_plans import PUT, hop_request
from clwl_spark.pipeline.ledger.progress import BATCH
from clwl_spark.pipeline.ledger.staleness import credible_until
from clwl_spark.pipeline.maintenance.replay import (
    ANSWER,
    ORDER,
    AnswerChoices,
    Outcomes,
    ReplayResult,
    Resets,
    encode_outcomes,
    replay_outcomes,
)
from clwl_spark.planning.facts import FACTS, parse_facts
from clwl_spark.planning.plan_ids import spark_hash
from clwl_spark.planning.plans import RuleSet
from clwl_spark.routing.arrow_rows import as_tuples
from clwl_spark.routing.links.hops import empty_bytes
from clwl_spark.routing.plans.bucket_plans import read_facts
from clwl_spark.routing.plans.plan_cache import InMemoryPlans
from clwl_spark.routing.plans.snapshot_paths import timeline_heads
from clwl_spark.routing.state import Forwarded, RoutingState
from clwl_spark.snapshots.catalog import lake_semantics, snapshot_catalog
from clwl_spark.spark.frames import frame_from_arrow, frame_from_rows, to_arrow
from clwl_spark.store.lake import Lake
from clwl_spark.tables import HOPS, OUTCOMES, ROUTE_CANDIDATES, ROUTE_PLANS, RUNS
from clwl_spark.tables import columns as c
from clwl_spark.tables import hops as j
from clwl_spark.tables.runs import HOP_LIMIT

RANK: Final = "rank"
_TURN: Final = "turn"
_NO_TURN: Final = "no_turn"
_REPEATS: Final = "repeats"
_PATH: Final = [c.QMGR, c.PUT_SEQ, c.MESSAGE_ID, c.PUT_TIME, j.FIRST_PLAN_ID]
"""Identifies a message, and orders those that share a turn."""
_IN_TURN: Final = (j.AT_QMGR, BATCH, _TURN, *_PATH, j.HOP)
_COLUMNS: Final = [*dict.fromkeys((*_IN_TURN, *ANSWER, *ORDER, *PUT, j.AT_SEQ, _REPEATS, _NO_TURN))]


def outcomes_with_runs(lake: Lake) -> DataFrame:
    """Return `outcomes` with each row's `hop_limit` and batch, which is 0 if it is unknown."""
    runs = lake.in_memory(RUNS.name, names=[c.RUN_ID, BATCH, HOP_LIMIT])
    rows = lake.read_or_empty(OUTCOMES.name)
    rows = rows.join(F.broadcast(frame_from_arrow(lake.spark, runs)), c.RUN_ID, "left")
    return rows.withColumn(BATCH, F.coalesce(BATCH, F.lit(0)))


def _all_puts(lake: Lake, outcomes: DataFrame) -> DataFrame:
    """Return the first and later hops of some `outcomes_with_runs`, with their turns.

    A hop that took no turn is marked as bound, because it did not change the history either.
    """
    time, message_id = F.unix_micros(c.PUT_TIME), F.coalesce(c.MESSAGE_ID, empty_bytes())
    so_far = Window.partitionBy(c.QMGR).orderBy(BATCH, c.PUT_SEQ)
    own = outcomes.withColumns(
        {
            c.MESSAGE_ID: message_id,
            _TURN: F.max(F.when(time <= credible_until(lake), time)).over(so_far),
            j.FIRST_PLAN_ID: F.col(c.PLAN_ID),
            j.AT_QMGR: F.col(c.QMGR),
            j.AT_SEQ: F.col(c.PUT_SEQ),
            j.HOP: F.lit(1),
            _REPEATS: F.lit(False),
            _NO_TURN: F.lit(False),
        }
    )
    walked = own.where(F.col(HOP_LIMIT).isNotNull()).groupBy(*_PATH)
    turns = walked.agg(
        *(F.min(x).alias(x) for x in (BATCH, _TURN)), (F.count(F.lit(1)) > 1).alias(_REPEATS)
    )
    hops = lake.read_or_empty(HOPS.name).withColumn(c.MESSAGE_ID, message_id)
    hops = _mark_recorded(lake, _later_hops(hops).join(turns, _PATH), outcomes)
    hops = hops.withColumns(
        {c.OUT_OF_ORDER: F.lit(False), c.BOUND: F.col(c.BOUND) | F.col(_NO_TURN)}
    )
    return own.select(*_COLUMNS).union(hops.select(*_COLUMNS))


def _later_hops(hops: DataFrame) -> DataFrame:
    """Drop first hops, and mark those that only show the way: they follow a path's last ending."""
    hop, path = F.col(j.HOP), Window.partitionBy(*_PATH)
    hops = hops.where((hop > 1) | F.col(j.ENDS).isNull() & F.col(j.ENDING_ID).isNotNull())
    last = F.max(F.when(F.col(j.ENDING_ID).isNotNull(), hop)).over(path)
    # A publication's last hop can also lack an ending because it finds no further subscriber.
    has_arrived = F.col(j.DISPOSITION).isin(
        Disposition.DELIVERED.value, Disposition.NO_READER.value
    )
    was_stopped = F.count(F.when(~has_arrived, 1)).over(path) > 0
    is_settled = hop > F.coalesce(last, F.lit(1))
    is_settled &= was_stopped | (F.col(c.OBJECT_TYPE) != ObjectType.TOPIC.value)
    return hops.withColumn(_NO_TURN, is_settled).where(hop > 1)


def _mark_recorded(lake: Lake, hops: DataFrame, outcomes: DataFrame) -> DataFrame:
    """Mark the hops that a gateway's trace repeats as puts of its own in the same batch."""
    received = lake.read_or_empty(ROUTE_PLANS.name).where(F.col(c.VIA) == Via.CLUSTER.value)
    routes = lake.read_or_empty(ROUTE_CANDIDATES.name)
    routes = routes.where(F.col(c.ELIMINATED_BY).isNull() & ~F.col(c.IS_LOCAL))
    if (choosing := received.join(routes, c.PLAN_ID, "left_semi")).isEmpty():
        return hops
    puts = outcomes.join(choosing, c.PLAN_ID, "left_semi")
    puts = puts.where(F.col(c.MESSAGE_ID) != empty_bytes())
    traced = puts.select(BATCH, F.col(c.QMGR).alias(j.AT_QMGR), c.MESSAGE_ID)
    at_gateway = hops.join(traced, traced.columns, "left_semi")
    first = at_gateway.groupBy(*_PATH).agg(F.min(j.HOP).alias("recorded_at"))
    is_recorded = F.coalesce(F.col(j.HOP) >= F.col("recorded_at"), F.lit(False))
    return hops.join(first, _PATH, "left").withColumn(_NO_TURN, F.col(_NO_TURN) | is_recorded)


class ReplayedPuts(NamedTuple):
    """Own and forwarded puts. `turns` has those that took a turn, with their put_seq as RANK."""

    outcomes: Outcomes
    choices: AnswerChoices
    turns: pa.Table


class ForwardedReplay:
    """Replays the choices of whole paths, a few queue managers at a time.

    Attributes:
        repeated: the queue managers so far that forwarded messages which cannot be told apart.
    """

    def __init__(self, lake: Lake, outcomes: DataFrame, batches: Mapping[int, Resets]) -> None:
        """Take rows of `outcomes_with_runs`. Runs before the first of `batches` count as that."""
        self._lake, self._batches, self._puts = lake, batches, _all_puts(lake, outcomes)
        self._refs = snapshot_catalog(lake).refs
        self._plans = InMemoryPlans(lake, RuleSet(lake_semantics(lake), is_onward=True))
        self.repeated: set[str] = set()

    def parts(self, qmgrs: Collection[str], at_once: int) -> list[list[str]]:
        """Group queue managers so that each group has about `at_once` hops."""
        counted = self._lake.read_or_empty(HOPS.name).groupBy(j.AT_QMGR).count().collect()
        counts, parts, total = {x[0]: x[1] for x in counted}, defaultdict(list), 0
        for qmgr in sorted(qmgrs):
            total += counts.get(qmgr, 0)
            parts[total // at_once].append(qmgr)
        return [*parts.values()]

    def replay(
        self, before: Mapping[str, RoutingState], first_batch: int | None
    ) -> tuple[ReplayResult, ReplayedPuts | None]:
        """Continue some states: those before `first_batch`, or saved ones if that is None."""
        rows, result = self._read(before, first_batch), ReplayResult({**before})
        if not rows.num_rows:
            return result, None
        self.repeated.update(rows[j.AT_QMGR].filter(rows[_REPEATS]).unique().to_pylist())
        outcomes = self._in_turn(rows)
        choices = self._choices(rows, outcomes)
        found = replay_outcomes(outcomes, choices, before, self._batches)
        result = ReplayResult({**before, **found.sender_states}, found.untold)
        numbers = {"own": pc.equal(rows[j.HOP], 1), "later": pc.greater(rows[j.HOP], 1)}
        numbers = {x: pc.if_else(y, rows[j.AT_SEQ], None) for x, y in numbers.items()}
        by_qmgr = pa.table({c.QMGR: rows[j.AT_QMGR], **numbers}).group_by(c.QMGR)
        totals = by_qmgr.aggregate([("own", "max"), ("later", "count_distinct")])
        for qmgr, own, later in as_tuples(totals):
            highest = before[qmgr].highest_put_seq
            result.sender_states[qmgr] = replace(
                result.sender_states[qmgr],
                highest_put_seq=highest if own is None else max(highest, own),
                forwarded=Forwarded(before[qmgr].forwarded.arrivals + later),
            )
        turns = rows.select([*_PATH, j.HOP, *PUT]).append_column(RANK, outcomes.order[c.PUT_SEQ])
        return result, ReplayedPuts(outcomes, choices, turns.filter(pc.invert(rows[_NO_TURN])))

    def _read(self, before: Mapping[str, RoutingState], first_batch: int | None) -> pa.Table:
        """Read the puts that follow the states."""
        if first_batch is not None:
            is_later = F.col(j.AT_QMGR).isin([*before]) & (F.col(BATCH) >= first_batch)
            return to_arrow(self._puts.where(is_later))
        ends = [
            (x, y.forwarded.arrivals, y.highest_put_seq, y.span.newest) for x, y in before.items()
        ]
        types = f"{j.AT_QMGR} string, arrivals bigint, highest bigint, newest bigint"
        bounds = F.broadcast(frame_from_rows(self._lake.spark, ends, types))
        last = F.when(F.col(j.HOP) > 1, F.col("arrivals")).otherwise(F.col("highest"))
        is_late = F.col(c.OUT_OF_ORDER) & (F.unix_micros(c.PUT_TIME) > F.col("newest"))
        rows = self._puts.join(bounds, j.AT_QMGR).where((F.col(j.AT_SEQ) > last) | is_late)
        return to_arrow(rows.select(*_COLUMNS))

    def _in_turn(self, rows: pa.Table) -> Outcomes:
        """Encode puts as outcomes of their `at_qmgr`, with their rank there as the put_seq."""
        keys = [(x, "ascending") for x in _IN_TURN]
        order = pc.sort_indices(rows, keys).to_numpy().copy()
        hop, at_seq, batch = (rows[x].to_numpy() for x in (j.HOP, j.AT_SEQ, BATCH))
        # Turns only decide where own puts come between forwarded ones, whose order is recorded.
        arrived = pc.sort_indices(rows, [keys[0], (j.AT_SEQ, "ascending")]).to_numpy()
        batches = batch[order]
        order[hop[order] > 1] = arrived[hop[arrived] > 1]
        # The copies of a publication share a rank.
        is_next = np.diff([hop[order], at_seq[order], batches], prepend=0).any(axis=0)
        place = np.argsort(order)
        columns = {x: rows[x] for x in (*ANSWER, *ORDER)}
        columns |= {c.QMGR: rows[j.AT_QMGR], c.PUT_SEQ: np.cumsum(is_next)[place]}
        outcomes = encode_outcomes([(0, pa.table(columns))])
        return replace(outcomes, batch=np.maximum(batches, min(self._batches))[place])

    def _choices(self, rows: pa.Table, outcomes: Outcomes) -> AnswerChoices:
        """Look up each put's route. Plans that the lake lacks are made again."""
        heads = timeline_heads(self._refs)
        puts = rows.group_by([c.PLAN_ID, *PUT]).aggregate([]).to_pylist()
        plans = self._lake.in_memory(ROUTE_PLANS.name, c.PLAN_ID, [x[c.PLAN_ID] for x in puts])
        stored = {x[0]: Request(*x[1:]) for x in as_tuples(plans.select([c.PLAN_ID, *REQUEST]))}
        requests = {}
        for put in (x for x in puts if x[c.SNAPSHOT_ID] in heads):
            request = stored.get(put[c.PLAN_ID]) or hop_request(put, heads)
            request = request._replace(snapshot_id=heads[put[c.SNAPSHOT_ID]])
            requests[spark_hash(request)] = request
        self._plans.adopt(self._lake, stored.keys() & requests.keys())
        facts = self._plans.facts(requests, self._refs, has_state=True, is_complete=True)
        documents = {x[c.QMGR]: parse_facts(x[FACTS]) for x in facts.to_pylist()}
        return AnswerChoices(outcomes.answers, read_facts(documents, [*heads]), [*heads])
