"""Replay a period without and with a change."""

import time
from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path

from pyspark.sql import DataFrame

from clwl_spark.errors import UsageError
from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.counts.covered_period import covered_period
from clwl_spark.lakehouse.route.hops.coverage import hop_limit
from clwl_spark.lakehouse.runs.runs import newest_run
from clwl_spark.lakehouse.store.sizing import sized_for
from clwl_spark.lakehouse.summary.doubt import by_urgency
from clwl_spark.mq.vocabulary import DAILY_HOPS
from clwl_spark.routing.options import route_options
from clwl_spark.routing.paths.changes.parser import parse_change
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.network import open_network
from clwl_spark.routing.paths.verdicts import Verdict
from clwl_spark.settings import parse_duration
from clwl_spark.spark.embedded import queries_released
from clwl_spark.spark.materialize import releasing
from clwl_spark.tables import MESSAGES, QUEUES
from clwl_spark.tables.columns import QUEUE
from clwl_spark.tables.timestamps import FIRST, to_epoch_micros
from clwl_spark.time_options import TimeOption
from clwl_spark.tools.review.inputs import read_script_files
from clwl_spark.tools.shared.recorded_bindings import Period, without_outdated_records
from clwl_spark.tools.what_if.history.change import TimedChange
from clwl_spark.tools.what_if.history.depths import measure_queues, with_shifted_depths
from clwl_spark.tools.what_if.history.doubts import hidden_effects, replay_doubts, unknown_limits
from clwl_spark.tools.what_if.history.extent import change_times, find_extent
from clwl_spark.tools.what_if.history.limits import exceeded_limits, unchecked_assertions
from clwl_spark.tools.what_if.history.result import Outcome, ReplayedHistory
from clwl_spark.tools.what_if.history.series import Stage, read_stages, stage_in_force
from clwl_spark.tools.what_if.history.side import Reality, Side
from clwl_spark.tools.what_if.simulate import Proposal


def replay_history(
    context: Context, proposal: Proposal, start: TimeOption | None, end: TimeOption | None
) -> ReplayedHistory:
    """Route and release a period's messages under its own snapshots, and under changed ones.

    `start` and `end` are the options that say when the change applies. The result is empty if the
    period has no messages.

    Raises:
        NothingHitError: the change does not fit one of the period's snapshots.
        UsageError: its start or end is invalid, or the tables are not in a lake.
    """
    started = time.monotonic()
    lake = context.lake
    if lake.memory is not None:
        raise UsageError("--method history needs a lake with messages, and cannot use --files")
    context.snapshot()  # This raises unless the lake has a valid snapshot.
    period = covered_period(lake, MESSAGES.name) if lake.exists(MESSAGES.name) else None
    if not (period and period.first_put and period.last_put):
        return ReplayedHistory(proposal.described)

    first_put = to_epoch_micros(period.first_put)
    last_put = to_epoch_micros(period.last_put)
    change = TimedChange(
        commands=list(map(parse_change, proposal.commands)),
        scripts=read_script_files(list(map(Path, proposal.scripts))),
        times=change_times(lake, first_put, last_put, start, end),
    )
    # Route with the lake's hop limit and lifetime of bindings. `given` has the settings that the
    # user specified, which take precedence over the lake's.
    options = replace(route_options(context.settings), hops=max(DAILY_HOPS, hop_limit(lake)))
    run = newest_run(lake)
    if run and run.get("binding_ttl") and "binding_ttl" not in options.given:
        options = replace(options, binding_ttl=parse_duration(run["binding_ttl"]))

    with queries_released(lake.spark), releasing():
        extent = find_extent(lake, first_put, last_put, change.times)
        whole_lake = context.for_all_time().lake
        reality = Reality(whole_lake, extent, context.rule_set(), options)
        with sized_for(lake, [MESSAGES], extent.replayed):
            result = _compare(context, reality, change, last_put, is_rehearsal=bool(start or end))
    return replace(result, changes=proposal.described, seconds=round(time.monotonic() - started, 3))


def _compare(
    context: Context, reality: Reality, change: TimedChange, last_put: int, *, is_rehearsal: bool
) -> ReplayedHistory:
    """Replay the period without and with the change, and collect the doubts about the result.

    `reality` has the inputs that both sides share. `last_put` is the time of the period's last put.
    """
    context.progress("planning", 0, 1)
    real = read_stages(reality.lake, reality.extent.snapshots)
    changed = change.applied_to(reality.lake, real, last_put)

    context.progress("routing", 0, 2)
    before = Side(reality, real, reality.messages)
    without_change = _outcome(reality, before, real, before)
    context.progress("routing", 1, 2)
    after = _replay_changed(reality, changed, before)
    with_change = _outcome(reality, after, changed, before)
    context.progress("routing", 2, 2)

    doubts = replay_doubts(context, before, after, without_change.dispositions)
    doubts += unknown_limits(with_change.queues)
    result = ReplayedHistory(
        (), change.times.hull, without_change, with_change, is_rehearsal=is_rehearsal
    )
    # Before an all-clear, look for harm that a replay cannot show.
    if result.judged.assessment.verdict == Verdict.OK:
        doubts += hidden_effects(context, change, real, after)
        doubts += exceeded_limits(context, change.times, real, changed)
    unchecked = unchecked_assertions(context, change.times)
    return replace(result, doubts=by_urgency(doubts), unchecked=unchecked)


def _replay_changed(reality: Reality, stages: Sequence[Stage], before: Side) -> Side:
    """Replay the period under the changed stages, with queue depths that fit the change.

    A captured CURDEPTH includes the messages that really waited, which may not wait after the
    change. So the depths are corrected and the replay is repeated until they no longer change. A
    depth depends only on earlier puts, so each repetition settles at least one more capture.
    """
    side = Side(reality, stages, _messages_under(reality, before.stages, stages))
    for _ in range(sum(stage.is_capture for stage in stages)):
        corrected = with_shifted_depths(stages, before.stays, side.stays)
        if corrected == side.stages:
            break
        side = Side(reality, corrected, side.messages)
    return side


def _messages_under(reality: Reality, real: Sequence[Stage], changed: Sequence[Stage]) -> DataFrame:
    """Return the messages to replay, without the recorded choices that the change outdates.

    A message can carry the route that MQ really chose for it. Where the change makes that route
    less likely, the replay must choose again. `real` and `changed` are the stages of the two sides.
    """
    if not reality.rule_set.semantics.follows_records:
        return reality.messages

    # Only the captures and the change's own start and end are compared, because a day can have
    # hundreds of status events. Routing itself ignores a recorded route that those rule out.
    times = reality.extent.changed
    stages = [
        stage for stage in changed if stage.is_capture or stage.start in (times.start, times.end)
    ]
    # A period gets None if the change does not apply in it, so that all of its records are kept.
    periods = [Period(FIRST, None)]
    for stage in stages:
        paths = (
            partial(_paths_on_both_sides, reality, real, stage) if stage.start in times else None
        )
        periods.append(Period(stage.start, paths))
    queues = {name for stage in stages for name in stage.tables[QUEUES.name][QUEUE].to_pylist()}
    return without_outdated_records(reality.messages, periods, queues)


def _paths_on_both_sides(
    reality: Reality, real: Sequence[Stage], changed: Stage
) -> tuple[Paths, Paths]:
    """Return the paths without and with the change, at the time when the stage `changed` starts."""

    def paths_of(stage: Stage) -> Paths:
        return Paths(open_network(stage.open(reality.lake), stage.name), reality.rule_set)

    return paths_of(stage_in_force(real, changed.start)), paths_of(changed)


def _outcome(reality: Reality, side: Side, stages: Sequence[Stage], before: Side) -> Outcome:
    """Return how a side's messages end, and how deep its transmission queues get.

    `stages` are the side's stages before their depths were corrected. `before` is the side without
    the change, whose `stays` are the real waits.
    """
    # A queue that was captured full refuses messages before they can be counted as waiting. To find
    # the depth that it needs, replay without the real backlog in the captured depths.
    emptied = with_shifted_depths(stages, before.stays, {})
    side_with_room = side if emptied == side.stages else Side(reality, emptied, side.messages)
    queues = measure_queues(
        side.channels, side.stays, side_with_room.unlimited_stays(), reality.extent.measured
    )
    return Outcome(side.dispositions(), queues)
