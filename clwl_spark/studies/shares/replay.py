"""Route a lake's messages on one snapshot in a temporary lake, to see the shares of real traffic.

No formula gives them: objects share their channels' counters, so the order of the puts matters,
and so do bindings.
"""

from dataclasses import dataclass, replace
from typing import Final

from pyspark.sql import functions as F

from clwl_spark.delta.lake import Lake
from clwl_spark.paths.engine import Paths
from clwl_spark.paths.model import Row
from clwl_spark.pipeline.hops.dispositions import DispositionCounts, count_dispositions
from clwl_spark.routing.options import RouteOptions
from clwl_spark.spark.frames import to_arrow
from clwl_spark.studies.replay import Side, replayed
from clwl_spark.tables import MESSAGES, OUTCOMES, TOPOLOGY_TABLES
from clwl_spark.tables import columns as c

EXPECTED: Final = "expected"
ROUTE: Final = (c.QMGR, c.OBJECT_NAME, c.OBJECT_QMGR, c.REASON, c.DEST_QMGR, c.CHANNEL)


@dataclass(frozen=True, slots=True)
class Replay:
    """The messages, their first hops by `ROUTE` with the count `EXPECTED`, and their ends."""

    messages: float
    routes: list[Row]
    dispositions: DispositionCounts


def replay(lake: Lake, paths: Paths, options: RouteOptions, qmgr: str | None = None) -> Replay:
    """Route the messages of all senders, or of one, from an empty history. The lake is unchanged.

    Raises:
        EngineError: Spark has no folder in which it can both write and delete.
    """
    lake.expect(MESSAGES.name)
    snapshot = paths.network.snapshot
    options = replace(options, wanted=paths.ladder.semantics.wanted)
    others = paths.network.defined - {qmgr} if qmgr else frozenset[str]()
    is_wanted = F.col(c.QMGR) == qmgr if qmgr else F.lit(True)
    tables = {x: snapshot.read_or_empty(x) for x in TOPOLOGY_TABLES}
    sides = [Side(snapshot.snapshot_id, tables, others)]
    with replayed(lake, sides, options, prefers_temp_folder=True) as ((side, messages),):
        routes = side.read_or_empty(OUTCOMES.name).where(is_wanted).groupBy(*ROUTE)
        rows = to_arrow(routes.agg(F.count(F.lit(1)).cast("double").alias(EXPECTED))).to_pylist()
        ends = count_dispositions(side, paths.ladder, is_wanted, lambda _: paths)
    return Replay(float(messages), rows, ends)
