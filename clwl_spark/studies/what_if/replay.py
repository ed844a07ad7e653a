"""The exact replay: route the lake's messages on both sides of a change, in temporary lakes."""

import uuid
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.delta.lake import Lake
from clwl_spark.errors import UsageError
from clwl_spark.logs import OnProgress
from clwl_spark.mq.algorithm.semantics import NEWEST
from clwl_spark.mq.vocabulary import Duplicates
from clwl_spark.paths.changes.changed_tables import Sides
from clwl_spark.paths.compare import FlowChange
from clwl_spark.paths.network import Network
from clwl_spark.pipeline.run import route
from clwl_spark.pipeline.snapshots.write import Snapshot, snapshot_row, write_topology
from clwl_spark.planning.plan_ids import spark_hash
from clwl_spark.planning.plans import Ladder
from clwl_spark.routing.options import RouteOptions
from clwl_spark.routing.plans.plan_maker import PlanMaker
from clwl_spark.rules.exit import load_exit
from clwl_spark.snapshots.inspection import CONTENT
from clwl_spark.spark.files import refuse_lasting
from clwl_spark.spark.materialize import releasing
from clwl_spark.storage.places import is_uri
from clwl_spark.studies.shares.traffic import copies_set_aside
from clwl_spark.studies.what_if.comparison import AFTER, BEFORE, Moves, moves
from clwl_spark.tables import MESSAGES, ROUTE_CANDIDATES, ROUTE_PLANS, SNAPSHOTS
from clwl_spark.tables import columns as c
from clwl_spark.tables.moments import EPOCH


def replay(
    lake: Lake,
    sides: Sides,
    flows: Sequence[FlowChange],
    options: RouteOptions,
    progress: OnProgress,
) -> Moves:
    """Route all messages of the lake on both sides, from an empty history, and compare.

    The snapshot counts for every message, whenever it was put. Nothing of the lake changes: the
    sides are beside its checkpoints, and are taken away again. Where the lake has set
    duplicates aside, so do the sides.

    Args:
        lake: where the messages are.
        sides: the topology before and after.
        flows: those of the messages.
        options: how to route, by the lake's semantics (`routing.options.of_lake`).
        progress: called with (stage, done, total).

    Raises:
        EngineError: what is written for it could not be deleted.
        UsageError: the folder of checkpoints, where it works, cannot be written.
    """
    if not copies_set_aside(lake).isEmpty():
        options = replace(options, duplicates=Duplicates.REJECT)
    ladder = Ladder(options.wanted.or_those(NEWEST), load_exit(options.exit_function))
    place = f"{lake.checkpoint_root}/what-if-{uuid.uuid4().hex}"
    refuse_lasting(lake.spark, place)
    if lake.is_here and not is_uri(place):
        _make(place)
    try:
        progress("sides", 0, 2)
        common = Lake(lake.spark, f"{place}/common")
        _write_both(common, sides)
        if lake.is_embedded:
            _plan_both(common, flows, sides, replace(ladder, is_onward=options.is_onward))
        shared = (*CONTENT, ROUTE_PLANS.name, ROUTE_CANDIDATES.name)
        locations = {MESSAGES.name: lake, **dict.fromkeys(shared, common)}
        own: list[Lake] = []
        for name, down in ((BEFORE, frozenset[str]()), (AFTER, sides.down)):
            side = Lake(lake.spark, f"{place}/{name}", locations=locations, left_out=down)
            _route(side, common.read(SNAPSHOTS.name, c.SNAPSHOT_ID, [name]), options)
            own.append(side)
            progress("sides", len(own), 2)
        return moves(own[0], own[1], (Network(sides.original), Network(sides.changed)), flows)
    finally:
        lake.remove_folder(place)


def _make(place: str) -> None:
    """Make the folder of both sides; they are in no way of the lake's own tables."""
    try:
        Path(place).mkdir(parents=True)
    except OSError as error:
        raise UsageError(
            f"what-if cannot write to its working directory {Path(place).parent} "
            f"({error.strerror}). Choose a writable one with --set checkpoints=DIR"
        ) from error


def _write_both(common: Lake, sides: Sides) -> None:
    """Check and write the two sides together, as snapshots named `BEFORE` and `AFTER`."""
    named = [
        {
            SNAPSHOTS.name: snapshot_row(common, Snapshot(side, EPOCH, "what-if")),
            **{x: frame.withColumn(c.SNAPSHOT_ID, F.lit(side)) for x, frame in tables.items()},
        }
        for side, tables in ((BEFORE, sides.before), (AFTER, sides.after))
    ]
    write_topology(common, {x: frame.unionByName(named[1][x]) for x, frame in named[0].items()})


def _plan_both(common: Lake, flows: Sequence[FlowChange], sides: Sides, ladder: Ladder) -> None:
    """Plan the requests of both sides in one pass, which costs little more than one side.

    Routing finds these plans, and makes any that are missing.
    """
    before = {x.put.request(BEFORE) for x in flows}
    after = [x._replace(snapshot_id=AFTER) for x in before if x.qmgr not in sides.down]
    common.create([ROUTE_PLANS, ROUTE_CANDIDATES])
    with releasing():
        PlanMaker(common, (), ladder).make_in_parts({spark_hash(x): x for x in (*before, *after)})


def _route(side: Lake, snapshot: DataFrame, options: RouteOptions) -> None:
    """Give a side its one row of `snapshots`, and route."""
    side.create([SNAPSHOTS])
    side.append(SNAPSHOTS.name, snapshot)
    route(side, options)
