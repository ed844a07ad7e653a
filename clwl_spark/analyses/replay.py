"""Route a lake's messages on other snapshots, from an empty history, in temporary lakes.

No formula gives the shares of real traffic. Objects share their channels' counters, so the order
of the puts matters, and so do bindings.
"""

import tempfile
import uuid
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from functools import reduce
from pathlib import Path
from typing import Final, NamedTuple

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.analyses.shares.expected import rejected_duplicates
from clwl_spark.errors import UsageError
from clwl_spark.logs import OnProgress, ignore_progress
from clwl_spark.mq.algorithm.rules import NEWEST
from clwl_spark.mq.vocabulary import Duplicates
from clwl_spark.paths.engine import Paths
from clwl_spark.paths.model import Put
from clwl_spark.pipeline.hops.dispositions import DispositionCounts, count_dispositions
from clwl_spark.pipeline.run import route
from clwl_spark.pipeline.snapshots.write import SnapshotRow, snapshot_frame, write_topology
from clwl_spark.planning.plan_ids import spark_hash
from clwl_spark.planning.plans import RuleSet
from clwl_spark.routing.options import RouteOptions
from clwl_spark.routing.plan_maker import PlanMaker
from clwl_spark.rows import Row
from clwl_spark.rules.exit import load_exit
from clwl_spark.snapshots.comparison import CONTENT
from clwl_spark.spark.conf import capabilities
from clwl_spark.spark.files import require_deletable
from clwl_spark.spark.frames import to_arrow
from clwl_spark.spark.materialize import releasing
from clwl_spark.store.lake import Lake
from clwl_spark.tables import (
    MESSAGES,
    OUTCOMES,
    ROUTE_CANDIDATES,
    ROUTE_PLANS,
    SNAPSHOTS,
    TOPOLOGY_TABLES,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import EPOCH


class ReplaySide(NamedTuple):
    """A snapshot's name and tables, and the queue managers whose messages are left out."""

    name: str
    tables: Mapping[str, DataFrame]
    left_out: frozenset[str] = frozenset()


@contextmanager
def replay_in_temporary_lakes(
    lake: Lake,
    sides: Sequence[ReplaySide],
    options: RouteOptions,
    *,
    puts: Collection[Put] = (),
    prefers_temp_folder: bool = False,
    progress: OnProgress = ignore_progress,
) -> Iterator[list[tuple[Lake, int]]]:
    """Route the stored messages again under each MQ configuration in `sides`, in temporary tables.

    Yields a temporary lake and its number of routed messages per configuration, and deletes them
    afterwards. A configuration applies to every message, whenever it was put. Duplicates are
    rejected if the original lake rejected any. The original lake does not change.

    Args:
        puts: the messages' distinct puts, if known, so that all sides can be planned at once.
        prefers_temp_folder: avoid the checkpoint folder where possible, as it may be read-only.

    Raises:
        EngineError: Spark has no folder in which it can both write and delete.
        UsageError: the checkpoint folder cannot be written.
    """
    if not rejected_duplicates(lake).isEmpty():
        options = replace(options, duplicates=Duplicates.REJECT)
    with _working_folder(lake, prefers_temp_folder=prefers_temp_folder) as folder:
        progress("sides", 0, len(sides))
        common = Lake(lake.spark, f"{folder}/common")
        _write_sides(common, sides)
        if puts and not capabilities(lake.spark).runs_jobs:
            _plan_sides(common, sides, puts, options)
        shared = (*CONTENT, ROUTE_PLANS.name, ROUTE_CANDIDATES.name)
        locations = {MESSAGES.name: lake, **dict.fromkeys(shared, common)}
        routed = []
        for number, side in enumerate(sides, 1):
            side_lake = Lake(
                lake.spark, f"{folder}/{number}", locations=locations, left_out=side.left_out
            )
            side_lake.create([SNAPSHOTS])
            side_lake.append(
                SNAPSHOTS.name, common.read(SNAPSHOTS.name, c.SNAPSHOT_ID, [side.name])
            )
            summary = route(side_lake, options)
            routed.append((side_lake, summary.messages - summary.rejected))
            progress("sides", number, len(sides))
        yield routed


@contextmanager
def _working_folder(lake: Lake, *, prefers_temp_folder: bool) -> Iterator[str]:
    """Yield a new folder for temporary lakes, and delete it afterwards."""
    if prefers_temp_folder and lake.backend.shares_temp_folder():
        with tempfile.TemporaryDirectory(prefix="clwl-replay-") as folder:
            yield folder
        return
    location = f"{lake.checkpoint_root}/what-if-{uuid.uuid4().hex}"
    require_deletable(lake.spark, location)
    try:
        lake.backend.make_folder(location)
    except OSError as error:
        raise UsageError(
            f"what-if cannot write to its working directory {Path(location).parent} "
            f"({error.strerror}). Choose a writable one with --set checkpoints=DIR"
        ) from error
    try:
        yield location
    finally:
        lake.remove_folder(location)


def _write_sides(common: Lake, sides: Sequence[ReplaySide]) -> None:
    """Validate the MQ configurations to replay, and write each to Delta as its own snapshot."""
    snapshots = [
        {
            SNAPSHOTS.name: snapshot_frame(common, SnapshotRow(name, EPOCH, "replay")),
            **{x: frame.withColumn(c.SNAPSHOT_ID, F.lit(name)) for x, frame in tables.items()},
        }
        for name, tables, _ in sides
    ]
    unions = {
        x: reduce(lambda a, b: a.unionByName(b), (y[x] for y in snapshots)) for x in snapshots[0]
    }
    write_topology(common, unions)


def _plan_sides(
    common: Lake, sides: Sequence[ReplaySide], puts: Collection[Put], options: RouteOptions
) -> None:
    """Store the puts' possible routes for all replayed snapshots in one pass, before routing."""
    rules = RuleSet(options.wanted.or_those(NEWEST), load_exit(options.exit_function))
    requests = {x.request(y.name) for y in sides for x in puts if x.qmgr not in y.left_out}
    common.create([ROUTE_PLANS, ROUTE_CANDIDATES])
    maker = PlanMaker(common, (), rules)
    with releasing():
        maker.make_in_parts({spark_hash(x): x for x in requests})


EXPECTED: Final = "expected"
ROUTE: Final = (c.QMGR, c.OBJECT_NAME, c.OBJECT_QMGR, c.REASON, c.DEST_QMGR, c.CHANNEL)


@dataclass(frozen=True, slots=True)
class Replay:
    """The number of replayed messages, their first hops counted by `ROUTE`, and how they end."""

    messages: float
    routes: list[Row]
    dispositions: DispositionCounts


def replay_traffic(
    lake: Lake, paths: Paths, options: RouteOptions, qmgr: str | None = None
) -> Replay:
    """Route the messages of all senders, or of one, in a temporary lake, and count the routes."""
    lake.expect(MESSAGES.name)
    snapshot = paths.network.snapshot
    options = replace(options, wanted=paths.rule_set.semantics.wanted)
    others = paths.network.defined - {qmgr} if qmgr else frozenset[str]()
    is_selected = F.col(c.QMGR) == qmgr if qmgr else F.lit(True)
    tables = {x: snapshot.read_or_empty(x) for x in TOPOLOGY_TABLES}
    sides = [ReplaySide(snapshot.snapshot_id, tables, others)]
    with replay_in_temporary_lakes(lake, sides, options, prefers_temp_folder=True) as (
        (side, messages),
    ):
        routes = side.read_or_empty(OUTCOMES.name).where(is_selected).groupBy(*ROUTE)
        rows = to_arrow(routes.agg(F.count(F.lit(1)).cast("double").alias(EXPECTED))).to_pylist()
        ends = count_dispositions(side, paths.rule_set, is_selected, lambda _: paths)
    return Replay(float(messages), rows, ends)
