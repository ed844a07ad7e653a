"""Route, release and count a period's messages under one series of snapshots, without storing.

A message's part says whether it was put before, within or after the period (`Extent.part`).
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import cached_property, partial
from itertools import chain
from typing import Any, Final, NamedTuple

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.backlogs.channels import ChannelHistory, Crossings, captured_backlogs
from clwl_spark.lakehouse.backlogs.corrections.crossings import recorded_crossings
from clwl_spark.lakehouse.backlogs.period import Traffic, holding_endings
from clwl_spark.lakehouse.backlogs.release import (
    PlannedRelease,
    follow_planned,
    plan_release,
    read_traffic,
)
from clwl_spark.lakehouse.backlogs.rows import ENDINGS
from clwl_spark.lakehouse.counts.dispositions import DispositionCounts, EndingCount, sum_hops
from clwl_spark.lakehouse.counts.held import without_delay
from clwl_spark.lakehouse.counts.reading import weighted_paths, with_held_paths
from clwl_spark.lakehouse.counts.sums import sum_counts
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.routing.intake.user_frame import UserFrame
from clwl_spark.routing.options import RouteOptions
from clwl_spark.routing.paths.channels import Link
from clwl_spark.routing.paths.flows import flow_of_stopped_sender
from clwl_spark.routing.paths.model import ANY_QUEUE, Put
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.routing.results.output import GROUP, ResultReader
from clwl_spark.routing.transport.blocks import FOR_COUNTS
from clwl_spark.rows import Row
from clwl_spark.snapshots.table_source import MemoryTables, select_rows
from clwl_spark.spark.frames import frame_from_arrow, to_arrow, with_plain_strings
from clwl_spark.spark.materialize import checkpoint
from clwl_spark.tables import HOP_ENDINGS, MESSAGES, OUTCOMES, PATHS
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import HELD_PATH_ID, HELD_PATHS
from clwl_spark.tables.counts import COUNTS, PATH_ID, TOTALS, WEIGHT
from clwl_spark.tables.declare import from_arrow_schema
from clwl_spark.tables.hops import ENDING_ID, HOP, ORDINAL
from clwl_spark.tables.timestamps import FIRST, LAST
from clwl_spark.tools.shared.replayer import Replayer
from clwl_spark.tools.what_if.history.depths import Stays, list_stays
from clwl_spark.tools.what_if.history.extent import WITHIN, Extent
from clwl_spark.tools.what_if.history.series import Series, Stage
from clwl_spark.tools.what_if.history.walk_counts import COUNTED_SCHEMA, PathCounter

_RUN_ID: Final = "what-if"
_PART: Final = c.APPLICATION
"""The counts keep applications apart, so this column has each message's `Extent.part` instead."""


@dataclass(frozen=True)
class Reality:
    """The inputs that all sides share. `lake` is not limited to the period."""

    lake: Lake
    extent: Extent
    rule_set: RuleSet
    options: RouteOptions

    @cached_property
    def messages(self) -> DataFrame:
        return self.lake.read_times(MESSAGES.name, self.extent.replayed).select(*MESSAGES.names)

    @cached_property
    def channels(self) -> ChannelHistory:
        return ChannelHistory(self.lake, self.rule_set)

    @cached_property
    def crossings(self) -> Crossings:
        """The times at which MQ's records show a channel sending, when it cannot have been down."""
        return recorded_crossings(self.lake, self.extent.replayed.start)


class _Held(NamedTuple):
    """Rows of `held_paths`, and the counts of their messages."""

    paths: Sequence[Row]
    counts: pa.Table


class Side:
    """One replay. Its tables are named like a lake's, and only their counts reach the driver."""

    def __init__(self, reality: Reality, stages: Sequence[Stage], messages: DataFrame) -> None:
        """Run the replay: route the messages under the stages, then release those that wait."""
        self.stages = stages
        self.messages = messages
        self._reality = reality

        series = Series.of(reality.lake, stages)
        replayer = Replayer.over_time(series, reality.rule_set, reality.options)
        replayer = replayer.like(reality.lake, reality.extent.replayed.start)
        self._rule_set = replayer.router.plans().rule_set
        # The code that releases a real lake's messages runs on this lake in memory.
        # It starts with the router's plans of later hops, but a table that is added leaves those.
        self._memory = MemoryTables.over(replayer.router.plans(2).tables, {})
        self._lake = Lake.of(self._memory)
        self.channels = ChannelHistory(series, self._rule_set)

        self._route(replayer)

        self._planned = self._plan_release()
        self._held: _Held | None = None
        self.stays: Stays = {}
        if self._planned:
            self._held = self._release(self._planned)
            paths, counts = self._held
            self.stays = list_stays(self.channels, paths, counts)
            self._add_endings([ending for path in paths for ending in path[ENDINGS]])
            self._set_rows(HELD_PATHS.name, paths)

    @property
    def undated_outages(self) -> list[tuple[Link, int]]:
        """The links with a captured backlog but no stop event, each with the capture's time."""
        # The keys of `unsent` are a link and the position of the snapshot that shows its backlog.
        unsent = self._planned.plan.unsent if self._planned else {}
        return [(link, self.channels.times[capture]) for link, capture in unsent]

    def puts(self, part: str = WITHIN) -> int:
        routed = select_rows(self._counts, _PART, [part])[WEIGHT].to_pylist()
        return int(sum(routed) + sum(count.messages for count in self._not_put(part)))

    def hops(self, part: str = WITHIN, grain: int | None = None) -> DataFrame:
        """Return the hops that one part's messages take after any waits, with their counts.

        `grain` also splits the counts into periods of that many microseconds.
        """
        spark = self._lake.spark
        paths = frame_from_arrow(spark, self._paths)
        counts = frame_from_arrow(spark, select_rows(self._counts, _PART, [part]))
        held = self._held and select_rows(self._held.counts, _PART, [part])
        if held:
            # Move the held messages from their routed paths to those that they take after waiting.
            counts = _after_waits(counts, frame_from_arrow(spark, held))
            paths = with_held_paths(self._lake, paths, counts)
        else:
            paths = without_delay(paths)
        return weighted_paths(paths, counts, [PATH_ID], grain)

    def dispositions(self, part: str = WITHIN) -> DispositionCounts:
        """Count how one part's messages end, including the puts that could not be made."""
        sums = sum_hops(self._lake, self.hops(part)) if self.puts(part) else DispositionCounts()
        return replace(sums, counts=[*sums.counts, *self._not_put(part)])

    def unlimited_stays(self) -> Stays:
        """Return the waits that there would be if no transmission queue were ever full.

        They show the MAXDEPTH that each queue would need.
        """
        has_refusals = any(stay.is_refused for stay in chain.from_iterable(self.stays.values()))
        if not (self._planned and has_refusals):
            return self.stays
        # A backlog makes a queue refuse messages only while its outage is proven to last. An empty
        # `lasted_until` proves no outage, so nothing is refused.
        plan = replace(self._planned.plan, lasted_until={})
        return list_stays(self.channels, *self._release(self._planned._replace(plan=plan)))

    def _route(self, replayer: Replayer) -> None:
        """Route the messages, and keep their paths, counts and endings in the in-memory tables."""
        part = self._reality.extent.part
        messages = self.messages
        # The puts on a queue manager that the change has ended are not routed. They are counted by
        # queue manager and part.
        self._refused: Sequence[Sequence[Any]] = []
        ended = sorted({qmgr for stage in self.stages for qmgr in stage.ended})
        if ended:
            is_down = F.trim(c.QMGR).isin(ended) & self._reality.extent.changed.condition
            groups = messages.where(is_down).groupBy(F.trim(c.QMGR), part.alias("part"))
            self._refused = groups.count().collect()
            messages = messages.where(~is_down)
        frame = UserFrame.of(messages)

        # Each message carries its length and its part through routing to the counts.
        carried = {FOR_COUNTS[c.MSG_LENGTH]: F.col(c.MSG_LENGTH), FOR_COUNTS[_PART]: part}
        names = {name: name for name in carried}
        carrying = replace(frame, typed=frame.typed.withColumns(carried), names=names)
        blocks, walk = replayer.walk(carrying, self._reality.options.hops)
        self._blocks = checkpoint(blocks, on_disk=True)
        self._legs = walk.legs
        self._paths, self._counts = self._count_paths(PathCounter(walk.legs, _RUN_ID))

        self._memory.tables[MESSAGES.name] = frame.messages.withColumn(_PART, part)
        self._add_endings(walk.endings)

    def _count_paths(self, counter: PathCounter) -> tuple[pa.Table, pa.Table]:
        lake = self._lake
        schema = with_plain_strings(lake.spark, from_arrow_schema(COUNTED_SCHEMA))
        rows = to_arrow(self._blocks.mapInArrow(counter.count, schema).select(*schema.names))
        if not rows.num_rows:
            no_paths = lake.arrow_schema(PATHS.name).empty_table()
            return no_paths, COUNTS.arrow(COUNTS.names).empty_table()
        paths, counts = counter.combine(rows.cast(COUNTED_SCHEMA))
        # The rows of hop 0 only repeat each first hop as an outcome.
        return paths.filter(pc.field(HOP) > 0), counts

    def _not_put(self, part: str) -> list[EndingCount]:
        """Count the puts of applications whose queue manager the change has ended."""
        return [
            EndingCount("", ending, None, messages)
            for qmgr, own_part, messages in self._refused
            if own_part == part
            for ending in flow_of_stopped_sender(Put(qmgr, ANY_QUEUE)).endings
        ]

    @cached_property
    def _traffic(self) -> Traffic:
        """The replay's puts, summed by path, in the form that the release reads."""
        since = max(self._reality.extent.replayed.start, self.stages[0].start)
        # MQ's records of crossed channels are not passed, because `_lasts_until` applies them.
        counts = frame_from_arrow(self._lake.spark, self._counts)
        return read_traffic(self._lake, self._paths, counts, since, self._reality.options.hops, {})

    def _plan_release(self) -> PlannedRelease | None:
        """Plan how the waiting messages are released; None if no message can wait.

        It also fills the in-memory table `outcomes` for the snapshots concerned, which the release
        reads.
        """
        lake = self._lake
        # A message can wait if its path ends in a wait, or if a snapshot shows a channel's backlog.
        waiting = select_rows(self._paths, ENDING_ID, holding_endings(lake))
        backlogs = captured_backlogs(lake, self.channels.catalog, FIRST)
        if not (waiting.num_rows or (backlogs and self._paths.num_rows)):
            return None
        planned = plan_release(lake, self._rule_set, self._traffic)
        if not planned.plan.starts:
            return None

        snapshots = planned.touched[c.SNAPSHOT_ID].unique().to_pylist()
        reader = ResultReader(self._legs)
        schema = with_plain_strings(self._lake.spark, reader.grouped_schema)
        groups = self._blocks.mapInArrow(partial(_outcomes_under, reader, snapshots), schema)
        groups = checkpoint(groups.select(*schema.names), on_disk=True)
        outcomes = groups.select("*", F.inline(GROUP), F.lit(_RUN_ID).alias(c.RUN_ID))
        self._memory.tables[OUTCOMES.name] = outcomes.select(*OUTCOMES.names)

        # `lasted_until` is the time up to which each outage is certain. Replace the plan's values
        # with what the change or the real lake proves.
        proofs = {place: self._lasts_until(*place) for place in planned.plan.lasted_until}
        return planned._replace(plan=replace(planned.plan, lasted_until=proofs))

    def _lasts_until(self, link: Link, position: int) -> int:
        """Return the time up to which a link's outage in the stage at `position` is certain.

        An outage that the change causes is certain throughout. A real one is certain only as far as
        the lake's evidence proves it (SEMANTICS P65).
        """
        real = self._reality.channels
        real_position = real.in_force(self.channels.times[position])
        real_state = real.state(link, real_position)
        # The change causes the outage if the link was really up, had another status, or has an end
        # on a queue manager that the change ends.
        is_rehearsed = (
            not real_state.wait
            or real_state.effective_status != self.channels.state(link, position).effective_status
            or not self.stages[position].ended.isdisjoint((link.qmgr, link.dest))
        )
        if is_rehearsed:
            return LAST
        return real.proven_until(link, real_position, self._reality.crossings)

    def _release(self, planned: PlannedRelease) -> _Held:
        """Follow the waiting messages to their ends, and return their paths and counts."""
        followed = follow_planned(self._lake, planned, self._traffic)
        return _Held(followed.path_rows, followed.counts)

    def _add_endings(self, rows: Sequence[Row]) -> None:
        known = self._memory.in_memory(HOP_ENDINGS.name).to_pylist()
        distinct = {(row[ENDING_ID], row[ORDINAL]): row for row in (*known, *rows)}
        self._set_rows(HOP_ENDINGS.name, list(distinct.values()))

    def _set_rows(self, table: str, rows: Sequence[Row]) -> None:
        self._memory.tables[table] = pa.Table.from_pylist(rows, self._lake.arrow_schema(table))


def _after_waits(counts: DataFrame, held: DataFrame) -> DataFrame:
    """Move a replay's held messages in its counts. Most of its outcomes are never built."""
    names = [PATH_ID, c.PUT_TIME, *TOTALS]
    left = held.withColumn(WEIGHT, -F.col(WEIGHT)).select(*names)
    remaining = sum_counts(counts.select(*names).union(left), PATH_ID, c.PUT_TIME)
    moved = held.withColumn(PATH_ID, F.col(HELD_PATH_ID)).select(*names)
    return remaining.where(F.col(WEIGHT) > 0).union(moved)


def _outcomes_under(
    reader: ResultReader, snapshots: Sequence[str], blocks: Iterable[pa.RecordBatch]
) -> Iterator[pa.RecordBatch]:
    """Yield only the grouped outcomes of some snapshots, since most of a day has no outage."""
    for groups in reader.grouped(blocks):
        yield groups.filter(pc.is_in(groups[c.SNAPSHOT_ID], pa.array(snapshots)))
