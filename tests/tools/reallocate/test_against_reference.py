"""Re-allocation against the plain implementation, over random clusters and chains of events.

CLWL_SEED repeats a run; the seed is in every failure's message.
"""

import random
from collections import Counter
from copy import deepcopy
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
from pyspark.sql import SparkSession
from support.estates.small_worlds import at, message, messages, qmgr, queue, rcvr, tables
from support.random_cases.clusters import SNAPSHOTS, START, Case
from support.random_cases.events import random_stops, with_who_waits
from support.random_cases.seed import CASES, SEED
from support.random_cases.worlds import World, random_cases
from support.reference.reallocation import Reallocating
from support.reference.waiting import Stop

from clwl_spark.mq.algorithm.rules import Semantics
from clwl_spark.mq.vocabulary import Algorithm
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.tables.timestamps import to_epoch_micros
from clwl_spark.tools.reallocate.events import ChannelEvent
from clwl_spark.tools.reallocate.reallocate import reallocate

pytestmark = [pytest.mark.full, pytest.mark.slow]

CLOSING, MOVING = "SHUT.", "MOVE."
"""Of the cases made by hand, for outcomes that a draw may lack."""
COMPARED = (
    "at", "message_id", "put_seq", "qmgr", "from_channel", "to_channel", "from_xmitq", "to_xmitq",
    "outcome", "deciding_rule", "ineligible_reason",
)  # fmt: skip


class Chain:
    """A world, its references, and the events that happened."""

    def __init__(self, spark: SparkSession, folder: Path, wanted: Semantics, cases: int) -> None:
        algorithm = wanted.algorithm.value
        worlds = [*random_cases(SEED, cases, wide=True, paths=True), closing_case(), moving_case()]
        self.wanted = wanted
        self.world = World.made(spark, folder, worlds, algorithm)
        self.references = [Reallocating(x.tables, algorithm) for x in self.world.cases]
        self.world.references = list(self.references)
        self.rng = random.Random(SEED)
        self.last: dict[str, datetime] = {}
        self.expected: Counter[tuple[Any, ...]] = Counter()

    def route(self, at: int) -> None:
        self.world.append("messages", self.world.batch(at), files=3)
        self.world.route()
        self.world.expected(at)

    def events(self, most: int) -> list[Stop]:
        """Some stops of channels that messages wait for, in order for each queue manager."""
        stops: list[Stop] = []
        for reference in self.references:
            found = random_stops(self.rng, reference.waiting, most, self.last)
            stops += with_who_waits(self.rng, found, reference.waiting)
        return stops

    def stop_in(self, prefix: str) -> Stop:
        """The stop of A's channel to B in a case made by hand, under the last snapshot."""
        sender = f"{prefix}A"
        at = max(START + timedelta(hours=20), self.last.get(sender, START))
        self.last[sender] = at
        return Stop(sender, f"TO.{prefix}B", "STOPPED", at, backlog=1)

    def run(self, stops: list[Stop]) -> Any:
        ordered = sorted(stops, key=in_order)
        of = {case.prefix: at for at, case in enumerate(self.world.cases)}
        self.expected.clear()
        for reference in self.references:
            reference.forget_events()
        for stop in ordered:
            reference = self.references[of[stop.qmgr[: stop.qmgr.index(".") + 1]]]
            self.expected.update(_comparable(row) for row in reference.run(stop))
        self.rng.shuffle(stops)
        wanted = [
            ChannelEvent(
                x.qmgr,
                x.channel,
                x.status,
                to_epoch_micros(x.at),
                x.since and to_epoch_micros(x.since),
                x.backlog,
            )
            for x in stops
        ]
        return reallocate(self.world.lake, wanted, RuleSet(self.wanted))

    def found(self, summary: Any) -> Counter[tuple[Any, ...]]:
        """The stored rows of the queue managers on which a run has had an effect."""
        qmgrs = {x.event.what.qmgr for x in summary.events if x.event.counts}
        rows = [x for x in self.world.lake.read("reallocations").collect() if x.qmgr in qmgrs]
        return Counter(_comparable(row.asDict()) for row in rows)


def in_order(stop: Stop) -> tuple[Any, ...]:
    """Of several at one moment that which says since when comes first, then that with a backlog."""
    told = (stop.since is None, stop.since or START, stop.backlog is None, stop.backlog or 0)
    return stop.at, stop.qmgr, stop.channel, stop.status, *told


def closing_case() -> Case:
    """A queue on one queue manager; in the last snapshot it takes no puts any more."""
    sender, owner = f"{CLOSING}A", f"{CLOSING}B"
    there = [qmgr(sender), *(rcvr(x, cluster=f"{CLOSING}K") for x in (sender, owner))]
    instance = queue(owner, f"{CLOSING}Q", f"{CLOSING}K")
    shut = queue(owner, f"{CLOSING}Q", f"{CLOSING}K", put_enabled=False)
    rows = tables(*at("S1", *there, instance), *at("S2", *there, instance), *at("S4", *there, shut))
    rows["snapshots"] = deepcopy(SNAPSHOTS)
    put = message(sender, f"{CLOSING}Q", put_time=START + timedelta(seconds=1))
    return Case(CLOSING, rows, [[put]])


def moving_case() -> Case:
    """A queue on two queue managers, and a message for each: one has somewhere else to go."""
    sender, *owners = (f"{MOVING}{x}" for x in "ABC")
    there = [qmgr(sender), *(rcvr(x, cluster=f"{MOVING}K") for x in (sender, *owners))]
    there += [queue(x, f"{MOVING}Q", f"{MOVING}K") for x in owners]
    rows = tables(*at("S1", *there), *at("S2", *there), *at("S4", *there))
    rows["snapshots"] = deepcopy(SNAPSHOTS)
    puts = messages(2, sender, f"{MOVING}Q", put_time=START + timedelta(seconds=1))
    return Case(MOVING, rows, [puts])


def _comparable(row: dict[str, Any]) -> tuple[Any, ...]:
    values = [row[name] for name in COMPARED]
    at = values[0] if values[0].tzinfo is None else values[0].astimezone(UTC).replace(tzinfo=None)
    return (at, None if values[1] is None else bytes(values[1]), *values[2:])


def test_chains_of_events_between_batches_are_those_of_the_reference(
    spark: SparkSession, tmp_path: Path
) -> None:
    outcomes = _compare(spark, tmp_path, Semantics(Algorithm.V9), CASES // 3)
    assert outcomes == {"MOVED", "STILL_FAVOURED", "FAILED", "NOT_ELIGIBLE"}


def _compare(
    spark: SparkSession,
    tmp_path: Path,
    wanted: Semantics,
    cases: int,
) -> set[str]:
    """Compare the outcomes of chains of events between batches.

    Returns:
        The kinds of outcomes that there were.
    """
    print(f"CLWL_SEED={SEED} {wanted} clusters={cases}")  # noqa: T201
    chain = Chain(spark, tmp_path, wanted, cases)
    outcomes = set()
    for batch in chain.world.batches():
        chain.route(batch)
        for most in (1, 3):
            stops = chain.events(most)
            stops += [chain.stop_in(x) for x in (CLOSING, MOVING) if most > 1]
            summary = chain.run(stops)
            assert len(summary.events) == len(stops), SEED
            found = chain.found(summary)
            assert not (found - chain.expected), (SEED, list((found - chain.expected).items())[:3])
            assert not (chain.expected - found), (SEED, list((chain.expected - found).items())[:3])
            outcomes |= {row[8] for row in found}
    return outcomes
