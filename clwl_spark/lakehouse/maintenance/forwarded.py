"""Replay the history of queue managers that messages were forwarded to.

Such a queue manager balances its own puts, which are in `outcomes`, together with the forwarded
ones in `hops`. They are merged here in the order of the walk: by run, and then by turn.

A message's *turn* is the time by which the walk orders it. A hop *takes a turn* if it moves its
queue manager's round robin on. A put's *rank* is its place among all own and forwarded puts of that
queue manager, and stands in for its put_seq during the replay.

In `hops`, AT_QMGR is the queue manager of a hop, and AT_SEQ numbers the puts that were forwarded to
it.

Source: SEMANTICS 11 (turns).
"""

from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any, Final, NamedTuple

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray
from pyspark.sql import DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.lakehouse.maintenance.replay import (
    ANSWER,
    ORDER,
    AnswerChoices,
    Outcomes,
    ReplayResult,
    Resets,
    encode_outcomes,
    replay_outcomes,
)
from clwl_spark.lakehouse.route.hops.replanning import PUT, hop_request
from clwl_spark.lakehouse.runs.progress import BATCH
from clwl_spark.lakehouse.runs.staleness import credible_until
from clwl_spark.lakehouse.store.groups import group_by_rows
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.algorithm.resolution import REQUEST, Request
from clwl_spark.mq.vocabulary import Disposition, ObjectType, Via
from clwl_spark.routing.arrow_rows import as_tuples
from clwl_spark.routing.links.hops import empty_bytes
from clwl_spark.routing.planning.plan_ids import spark_hash
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.routing.plans.plan_cache import InMemoryPlans
from clwl_spark.routing.plans.snapshot_paths import timeline_heads
from clwl_spark.routing.state import Forwarded, RoutingState
from clwl_spark.snapshots.catalog import lake_semantics, snapshot_catalog
from clwl_spark.spark.conf import broadcast
from clwl_spark.spark.frames import frame_from_arrow, frame_from_rows, to_arrow
from clwl_spark.tables import HOPS, OUTCOMES, ROUTE_CANDIDATES, ROUTE_PLANS, RUNS
from clwl_spark.tables import columns as c
from clwl_spark.tables import hops as hop_columns
from clwl_spark.tables.runs import HOP_LIMIT

RANK: Final = "rank"
_TURN: Final = "turn"
_NO_TURN: Final = "no_turn"
_REPEATS: Final = "repeats"
_PATH: Final = [c.QMGR, c.PUT_SEQ, c.MESSAGE_ID, c.PUT_TIME, hop_columns.FIRST_PLAN_ID]
"""Identifies a message, and orders those that share a turn."""
_IN_TURN: Final = (hop_columns.AT_QMGR, BATCH, _TURN, *_PATH, hop_columns.HOP)
_COLUMNS: Final = [
    *dict.fromkeys((*_IN_TURN, *ANSWER, *ORDER, *PUT, hop_columns.AT_SEQ, _REPEATS, _NO_TURN))
]


def outcomes_with_runs(lake: Lake) -> DataFrame:
    """Return `outcomes` with each row's `hop_limit` and batch, which is 0 if it is unknown."""
    runs = lake.in_memory(RUNS.name, names=[c.RUN_ID, BATCH, HOP_LIMIT])
    rows = lake.read_or_empty(OUTCOMES.name)
    rows = rows.join(broadcast(frame_from_arrow(lake.spark, runs)), c.RUN_ID, "left")
    return rows.withColumn(BATCH, F.coalesce(BATCH, F.lit(0)))


def _all_puts(lake: Lake, outcomes: DataFrame) -> DataFrame:
    """Return a row for each put that a replay needs: the `outcomes`, and their later hops.

    Each row has the batch and the turn by which it is ordered. A hop that took no turn is marked as
    bound, so that the replay makes no choice for it. _REPEATS marks the later hops of messages that
    have the same key as another, and so cannot be told apart.
    """
    put_time = F.unix_micros(c.PUT_TIME)
    message_id = F.coalesce(c.MESSAGE_ID, empty_bytes())  # A null would not join.
    # A put's turn is the latest put time that its sender has reached, apart from times that are so
    # far ahead that they are blamed on a wrong clock.
    credible_time = F.when(put_time <= credible_until(lake), put_time)
    so_far = Window.partitionBy(c.QMGR).orderBy(BATCH, c.PUT_SEQ)
    first_hops = outcomes.withColumns(
        {
            c.MESSAGE_ID: message_id,
            _TURN: F.max(credible_time).over(so_far),
            hop_columns.FIRST_PLAN_ID: F.col(c.PLAN_ID),
            hop_columns.AT_QMGR: F.col(c.QMGR),
            hop_columns.AT_SEQ: F.col(c.PUT_SEQ),
            hop_columns.HOP: F.lit(1),
            _REPEATS: F.lit(False),
            _NO_TURN: F.lit(False),
        }
    )

    # Later hops have the batch and the turn of their first hop. Only runs with a hop limit have
    # later hops.
    walked = first_hops.where(F.col(HOP_LIMIT).isNotNull())
    turns = walked.groupBy(*_PATH).agg(
        F.min(BATCH).alias(BATCH),
        F.min(_TURN).alias(_TURN),
        (F.count(F.lit(1)) > 1).alias(_REPEATS),
    )
    hops = lake.read_or_empty(HOPS.name).withColumn(c.MESSAGE_ID, message_id)
    later_hops = _later_hops(hops).join(turns, _PATH)
    later_hops = _mark_recorded(lake, later_hops, outcomes)
    later_hops = later_hops.withColumns(
        {c.OUT_OF_ORDER: F.lit(False), c.BOUND: F.col(c.BOUND) | F.col(_NO_TURN)}
    )
    return first_hops.select(*_COLUMNS).union(later_hops.select(*_COLUMNS))


def _later_hops(hops: DataFrame) -> DataFrame:
    """Return the hops after the first, and mark with _NO_TURN those that the message never made.

    A path can have further hops after its last ending. They only show where the message would have
    gone next, so they moved no round robin.
    """
    hop = F.col(hop_columns.HOP)
    has_ending = F.col(hop_columns.ENDING_ID).isNotNull()
    # A null ENDS means that the path has a next hop.
    goes_on = F.col(hop_columns.ENDS).isNull()
    # A first hop matters here only if the path continues after its ending.
    hops = hops.where((hop > 1) | (goes_on & has_ending))

    path = Window.partitionBy(*_PATH)
    last_ending = F.max(F.when(has_ending, hop)).over(path)
    follows_last_ending = hop > F.coalesce(last_ending, F.lit(1))
    # A publication is an exception. If all of its copies have arrived, a hop without an ending is
    # real, and only found no further subscriber.
    has_arrived = F.col(hop_columns.DISPOSITION).isin(
        Disposition.DELIVERED.value, Disposition.NO_READER.value
    )
    was_stopped = F.count(F.when(~has_arrived, 1)).over(path) > 0
    is_not_published = F.col(c.OBJECT_TYPE) != ObjectType.TOPIC.value
    takes_no_turn = follows_last_ending & (was_stopped | is_not_published)
    return hops.withColumn(_NO_TURN, takes_no_turn).where(hop > 1)


def _mark_recorded(lake: Lake, hops: DataFrame, outcomes: DataFrame) -> DataFrame:
    """Set _NO_TURN on the hops that `outcomes` also has, as puts from a gateway's activity trace.

    If both are in the same batch, routing has moved the gateway's round robin only for the traced
    put. The replay must not count the predicted hop as well.
    """
    # A traced put at a gateway came over a cluster channel, and chooses among remote routes.
    received_plans = lake.read_or_empty(ROUTE_PLANS.name).where(F.col(c.VIA) == Via.CLUSTER.value)
    candidates = lake.read_or_empty(ROUTE_CANDIDATES.name)
    remote_routes = candidates.where(F.col(c.ELIMINATED_BY).isNull() & ~F.col(c.IS_LOCAL))
    gateway_plans = received_plans.join(remote_routes, c.PLAN_ID, "left_semi")
    if gateway_plans.isEmpty():
        return hops

    puts = outcomes.join(gateway_plans, c.PLAN_ID, "left_semi")
    puts = puts.where(F.col(c.MESSAGE_ID) != empty_bytes())
    traced = puts.select(BATCH, F.col(c.QMGR).alias(hop_columns.AT_QMGR), c.MESSAGE_ID)

    # From its first traced hop on, a path's turns are taken by the gateway's own put.
    traced_hops = hops.join(traced, traced.columns, "left_semi")
    first_traced = traced_hops.groupBy(*_PATH).agg(F.min(hop_columns.HOP).alias("recorded_at"))
    is_recorded = F.coalesce(F.col(hop_columns.HOP) >= F.col("recorded_at"), F.lit(False))
    hops = hops.join(first_traced, _PATH, "left")
    return hops.withColumn(_NO_TURN, F.col(_NO_TURN) | is_recorded)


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
        self._lake = lake
        self._batches = batches
        self._puts = _all_puts(lake, outcomes)
        self._refs = snapshot_catalog(lake).refs
        # `is_onward` selects the rules for puts that channels make at later hops.
        self._plans = InMemoryPlans(lake, RuleSet(lake_semantics(lake), is_onward=True))
        self.repeated: set[str] = set()

    def parts(self, qmgrs: Collection[str], at_once: int) -> list[tuple[str, ...]]:
        """Group queue managers so that each group has up to `at_once` hops."""
        hops = self._lake.read_or_empty(HOPS.name)
        counted = hops.groupBy(hop_columns.AT_QMGR).count().collect()
        hop_counts: Counter[str] = Counter(dict(counted))
        return list(group_by_rows(sorted(qmgrs), at_once, hop_counts.__getitem__))

    def replay(
        self, before: Mapping[str, RoutingState], first_batch: int | None
    ) -> tuple[ReplayResult, ReplayedPuts | None]:
        """Replay the own and forwarded puts of some queue managers, starting from given states.

        Return the resulting states, and the puts if there were any. `before` has the states before
        the batch `first_batch`. If that is None, they are saved states, each with its own position.
        """
        puts = self._read(before, first_batch)
        if not puts.num_rows:
            return ReplayResult(dict(before)), None
        repeating_qmgrs = puts[hop_columns.AT_QMGR].filter(puts[_REPEATS])
        self.repeated.update(repeating_qmgrs.unique().to_pylist())

        outcomes = self._in_turn(puts)
        choices = self._choices(puts, outcomes)
        replayed = replay_outcomes(outcomes, choices, before, self._batches)
        states = {**before, **replayed.sender_states}
        # The replay saw ranks in place of put_seq, so the real numbers are put back.
        for qmgr, highest_put_seq, arrivals in _put_numbers(puts):
            states[qmgr] = _with_put_numbers(states[qmgr], before[qmgr], highest_put_seq, arrivals)

        ranked = puts.select([*_PATH, hop_columns.HOP, *PUT])
        ranked = ranked.append_column(RANK, outcomes.order[c.PUT_SEQ])
        turns = ranked.filter(pc.invert(puts[_NO_TURN]))
        return ReplayResult(states, replayed.unreplayable), ReplayedPuts(outcomes, choices, turns)

    def _read(self, before: Mapping[str, RoutingState], first_batch: int | None) -> pa.Table:
        """Read the puts that some queue managers made or received after their states `before`.

        With `first_batch`, those are the puts from that batch on. If it is None, each state's own
        counters and time show where it ends.
        """
        if first_batch is not None:
            is_later = F.col(hop_columns.AT_QMGR).isin(list(before)) & (F.col(BATCH) >= first_batch)
            return to_arrow(self._puts.where(is_later))

        reached = [
            (qmgr, state.forwarded.arrivals, state.highest_put_seq, state.span.newest)
            for qmgr, state in before.items()
        ]
        schema = f"{hop_columns.AT_QMGR} string, arrivals bigint, highest bigint, newest bigint"
        bounds = broadcast(frame_from_rows(self._lake.spark, reached, schema))
        # Forwarded puts are numbered by arrival, and a queue manager's own ones by put_seq. An own
        # put that came out of order has a low number, so it follows the state if its time does.
        last_seq = F.when(F.col(hop_columns.HOP) > 1, F.col("arrivals")).otherwise(F.col("highest"))
        is_late = F.col(c.OUT_OF_ORDER) & (F.unix_micros(c.PUT_TIME) > F.col("newest"))
        follows_state = (F.col(hop_columns.AT_SEQ) > last_seq) | is_late
        puts = self._puts.join(bounds, hop_columns.AT_QMGR).where(follows_state)
        return to_arrow(puts.select(*_COLUMNS))

    def _in_turn(self, rows: pa.Table) -> Outcomes:
        """Encode puts as outcomes of the queue manager that they are at, ready for a replay.

        Each put's rank on that queue manager takes the place of its put_seq.
        """
        hop = rows[hop_columns.HOP].to_numpy()
        at_seq = rows[hop_columns.AT_SEQ].to_numpy()
        order = _sort_indices(rows, _IN_TURN).copy()
        batches_in_order = rows[BATCH].to_numpy()[order]

        # The order of forwarded puts is recorded in `at_seq`, so turns only decide where own puts
        # come between them. Refill the places of the forwarded puts in the recorded order.
        by_arrival = _sort_indices(rows, (hop_columns.AT_QMGR, hop_columns.AT_SEQ))
        is_forwarded = hop > 1
        order[is_forwarded[order]] = by_arrival[is_forwarded[by_arrival]]

        # The rank goes up with each put. The copies of a publication have the same hop, number and
        # batch, and so share a rank.
        is_next_put = np.diff([hop[order], at_seq[order], batches_in_order], prepend=0).any(axis=0)
        # This inverts `order`, to put the results back in the order of `rows`.
        place_of_row = np.argsort(order)
        columns = {name: rows[name] for name in (*ANSWER, *ORDER)}
        columns[c.QMGR] = rows[hop_columns.AT_QMGR]
        columns[c.PUT_SEQ] = np.cumsum(is_next_put)[place_of_row]

        outcomes = encode_outcomes([(0, pa.table(columns))])
        # The runs before the first of `_batches` count as that one.
        known_batches = np.maximum(batches_in_order, min(self._batches))
        return replace(outcomes, batch=known_batches[place_of_row])

    def _choices(self, rows: pa.Table, outcomes: Outcomes) -> AnswerChoices:
        """Look up each put's route. Plans that the lake lacks are made again."""
        # Snapshots that differ only in channel status form a timeline, whose plans are made under
        # its first snapshot. `heads` maps each snapshot to that one.
        heads = timeline_heads(self._refs)
        puts = rows.group_by([c.PLAN_ID, *PUT]).aggregate([]).to_pylist()
        plans = self._lake.in_memory(
            ROUTE_PLANS.name, c.PLAN_ID, outcomes.answers[c.PLAN_ID].unique().to_pylist()
        )
        stored_requests = {
            plan_id: Request(*fields)
            for plan_id, *fields in as_tuples(plans.select([c.PLAN_ID, *REQUEST]))
        }
        requests = _requests_by_plan(puts, stored_requests, heads)

        # Copy the stored plans, and make the rest. `facts` has each sender's plans as JSON.
        self._plans.adopt(self._lake, stored_requests.keys() & requests.keys())
        facts = self._plans.facts(requests, self._refs, has_state=True, is_complete=True)
        return AnswerChoices.from_facts(outcomes.answers, facts, list(heads))


def _sort_indices(rows: pa.Table, names: Sequence[str]) -> NDArray[np.uint64]:
    indices: NDArray[np.uint64] = pc.sort_indices(
        rows, [(name, "ascending") for name in names]
    ).to_numpy()
    return indices


def _requests_by_plan(
    puts: Iterable[dict[str, Any]], stored: Mapping[int, Request], heads: Mapping[str, str]
) -> dict[int, Request]:
    """Return the request behind each distinct put, by plan ID, so that its plan can be made.

    A request is what a put asks for: its snapshot, sender and opened name. It comes from the
    `stored` plan, or else from the hop's own columns. `heads` maps each valid snapshot to the one
    under which its plans are made, and puts under any other snapshot are left out.
    """
    requests = {}
    for put in puts:
        if put[c.SNAPSHOT_ID] in heads:
            request = stored.get(put[c.PLAN_ID]) or hop_request(put, heads)
            request = request._replace(snapshot_id=heads[put[c.SNAPSHOT_ID]])
            requests[spark_hash(request)] = request  # A plan's ID is the hash of its request.
    return requests


def _with_put_numbers(
    state: RoutingState, start: RoutingState, highest_put_seq: int | None, arrivals: int
) -> RoutingState:
    """Return a replayed state with its real highest put_seq and count of forwarded puts.

    The replay knows only ranks. So both numbers are taken from the state `start`, and advanced by
    the replayed puts: `highest_put_seq` among the own ones, if any, and `arrivals` forwarded ones.
    """
    highest = start.highest_put_seq
    if highest_put_seq is not None:
        highest = max(highest, highest_put_seq)
    forwarded = Forwarded(start.forwarded.arrivals + arrivals)
    return replace(state, highest_put_seq=highest, forwarded=forwarded)


def _put_numbers(puts: pa.Table) -> Iterable[tuple[Any, ...]]:
    """Return for each queue manager: its name, its highest own put_seq, and its arrivals.

    The put_seq is None if it has no own puts. Its arrivals are the number of forwarded puts.
    """
    is_own = pc.equal(puts[hop_columns.HOP], 1)
    is_forwarded = pc.greater(puts[hop_columns.HOP], 1)
    numbers = pa.table(
        {
            c.QMGR: puts[hop_columns.AT_QMGR],
            "own": pc.if_else(is_own, puts[hop_columns.AT_SEQ], None),
            "forwarded": pc.if_else(is_forwarded, puts[hop_columns.AT_SEQ], None),
        }
    )
    totals = numbers.group_by(c.QMGR).aggregate([("own", "max"), ("forwarded", "count_distinct")])
    return as_tuples(totals)
