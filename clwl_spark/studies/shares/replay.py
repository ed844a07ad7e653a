"""Route a lake's messages on one snapshot in a temporary lake, to see the shares of real traffic.

No formula gives them: objects share their channels' counters, so the order of the puts matters,
and so do bindings.
"""

import tempfile
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from typing import Final

from pyspark.sql import functions as F

from clwl_spark.delta.lake import Lake
from clwl_spark.mq.vocabulary import Duplicates
from clwl_spark.paths.engine import Paths
from clwl_spark.paths.model import Row
from clwl_spark.pipeline.hops.dispositions import DispositionCounts, count_dispositions
from clwl_spark.pipeline.run import route
from clwl_spark.pipeline.snapshots.write import Snapshot, snapshot_row, write_topology
from clwl_spark.routing.options import RouteOptions
from clwl_spark.spark.files import refuse_lasting
from clwl_spark.spark.frames import to_arrow
from clwl_spark.spark.limits import setting
from clwl_spark.studies.shares.traffic import copies_set_aside
from clwl_spark.tables import MESSAGES, OUTCOMES, SNAPSHOTS, TOPOLOGY_TABLES
from clwl_spark.tables import columns as c
from clwl_spark.tables.moments import EPOCH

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
    if not copies_set_aside(lake).isEmpty():
        options = replace(options, duplicates=Duplicates.REJECT)
    others = paths.network.defined - {qmgr} if qmgr else frozenset[str]()
    is_wanted = F.col(c.QMGR) == qmgr if qmgr else F.lit(True)
    with _working_folder(lake) as folder:
        side = Lake(lake.spark, folder, locations={MESSAGES.name: lake}, left_out=others)
        head = snapshot_row(side, Snapshot(snapshot.snapshot_id, EPOCH, "replay"))
        tables = {x: snapshot.read_or_empty(x) for x in TOPOLOGY_TABLES}
        write_topology(side, {**tables, SNAPSHOTS.name: head})
        summary = route(side, options)
        routes = side.read_or_empty(OUTCOMES.name).where(is_wanted).groupBy(*ROUTE)
        rows = to_arrow(routes.agg(F.count(F.lit(1)).cast("double").alias(EXPECTED))).to_pylist()
        ends = count_dispositions(side, paths.ladder, is_wanted, lambda _: paths)
    return Replay(float(summary.messages - summary.rejected), rows, ends)


@contextmanager
def _working_folder(lake: Lake) -> Iterator[str]:
    # The lake may be read-only, but the executors of a cluster do not see this machine's folders.
    is_local = lake.is_here and setting(lake.spark, "spark.master", "").startswith("local")
    if lake.is_embedded or is_local:
        with tempfile.TemporaryDirectory(prefix="clwl-replay-") as folder:
            yield folder
        return
    place = f"{lake.checkpoint_root}/what-if-{uuid.uuid4().hex}"
    refuse_lasting(lake.spark, place)
    try:
        yield place
    finally:
        lake.remove_folder(place)
