"""The results that a lake derives from its input, in the order in which they depend on each other.

Whoever changes a lake calls `refresh`, and says how far it should go. A refresh that changes how
stored messages end notes their put times in the journal first, so that the daily job reports them.
`summary/stale.py` raises a doubt about the results that nobody has refreshed.

Each `_refresh_*` function brings one member of `Derived` up to date, if `inputs` has what that
needs, and notes in `done` what it did.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from enum import IntEnum, auto
from functools import partial
from typing import Final, NamedTuple

from clwl_spark.lakehouse.backlogs.release import release_backlogs
from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.events.applying import apply_new_events
from clwl_spark.lakehouse.restate.restate import (
    Restatement,
    RestateRequest,
    missing_hops,
    route_stale_puts,
)
from clwl_spark.lakehouse.route.hops.coverage import hop_limit, prepare_hops
from clwl_spark.lakehouse.route.outdated_plans import correct_plans
from clwl_spark.lakehouse.route.run import ALWAYS_WRITTEN, resume_killed_run, route, sum_of_runs
from clwl_spark.lakehouse.runs.journal import record_changed
from clwl_spark.lakehouse.runs.lock import PATIENCE, exclusively
from clwl_spark.lakehouse.runs.run_record import RunSummary
from clwl_spark.lakehouse.runs.runs import with_last_run_settings
from clwl_spark.lakehouse.runs.staleness import stale_causes
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.summary.doubt import Doubt
from clwl_spark.lakehouse.summary.inquiry import Inquiry
from clwl_spark.lakehouse.summary.stored import refresh_doubts, store_doubts
from clwl_spark.logs import OnProgress, ignore_progress
from clwl_spark.routing.options import RouteOptions
from clwl_spark.snapshots.catalog import lake_semantics
from clwl_spark.spark.embedded import queries_released
from clwl_spark.tables import MESSAGES
from clwl_spark.tables.runs import ChangeKind
from clwl_spark.time_options import TimeSpan


class Derived(IntEnum):
    """What a lake derives. Each result depends only on those before it."""

    TIMELINES = auto()
    """The snapshots that events create."""
    PLANS = auto()
    """The stored plans, which follow the setting `dynamic_queues`."""
    OUTCOMES = auto()
    """The results of past puts, after late or removed input."""
    HOPS = auto()
    """The later hops of puts that were routed without them."""
    ENDINGS = auto()
    """The counts, the messages that wait, and the corrections from MQ's records."""
    DOUBTS = auto()
    """The table behind the view `doubts`."""


class DoubtCheck(NamedTuple):
    """The period whose stored doubts are replaced.

    Attributes:
        found: its doubts, if the caller has already read them.
        changed: another period, whose doubts about changed definitions are found again too.
    """

    inquiry: Inquiry
    found: Sequence[Doubt] | None = None
    changed: TimeSpan | None = None


@dataclass(frozen=True, slots=True)
class Inputs:
    """What a refresh works with. A result is left as it is if its input is missing.

    Attributes:
        exit_function: the cluster workload exit.
        applies_events: loaded events may become snapshots.
        restating: allows stored plans and choices to change. Only `restate` sets it.
        routing: the options with which missing hops are added.
    """

    lake: Lake
    exit_function: str = ""
    applies_events: bool = False
    progress: OnProgress = ignore_progress
    restating: RestateRequest | None = None
    routing: RouteOptions | None = None
    doubts: DoubtCheck | None = None

    @classmethod
    def of(cls, context: Context) -> "Inputs":
        """Return the inputs for a context's lake and settings, with no restatement or doubts."""
        # Tables that are in memory, as with --files, cannot take new snapshots.
        applies_events = context.lake.memory is None
        return cls(context.lake, context.settings.exit, applies_events)


@dataclass(slots=True)
class Refreshed:
    """What a refresh has done.

    Attributes:
        doubts: all of the lake's doubts, each with the time when it was first found.
    """

    new_snapshots: int = 0
    restatement: Restatement = field(default_factory=Restatement)
    has_added_hops: bool = False
    doubts: Mapping[Doubt, datetime] = field(default_factory=dict)


def _refresh_timelines(inputs: Inputs, done: Refreshed) -> None:
    """Turn the loaded events that are not applied yet into snapshots."""
    if inputs.applies_events:
        done.new_snapshots = apply_new_events(inputs.lake)


def _refresh_plans(inputs: Inputs, _done: Refreshed) -> None:
    """Before a restatement, correct the stored plans for the setting `dynamic_queues`."""
    # An ordinary run corrects them itself, because a resumed batch has to keep the rules that it
    # began with. The semantics to use are those that the user has specified, or else the lake's.
    if inputs.restating:
        wanted = inputs.restating.options.wanted
        correct_plans(inputs.lake, wanted.or_those(lake_semantics(inputs.lake)))


def _refresh_outcomes(inputs: Inputs, done: Refreshed) -> None:
    """Route the puts with stale results again, if a restatement is requested."""
    if inputs.restating:
        done.restatement = route_stale_puts(inputs.lake, inputs.restating, inputs.progress)


def _refresh_hops(inputs: Inputs, done: Refreshed) -> None:
    """Restate the puts that were routed with fewer hops than `inputs.routing` asks for."""
    if not inputs.routing:
        return
    cause = missing_hops(inputs.lake, inputs.routing.hops)
    if cause:
        # Afterwards, delete only the RESTATING rows of `data_changes`. The STALE ones must stay:
        # `clwl restate` finds by them the late puts that it has yet to renumber.
        clears = [ChangeKind.RESTATING]
        restate(inputs.lake, inputs.routing, cause.since, inputs.progress, clears=clears)
        done.has_added_hops = True


def _refresh_endings(inputs: Inputs, done: Refreshed) -> None:
    """Update the counts, follow the messages that wait for a channel, and apply MQ's records."""
    if done.has_added_hops:
        return  # That restatement has refreshed them.
    # `release_backlogs` does all three. It calls `announce` before it changes how any messages end,
    # so that the daily job reports them. Outdated counts do no harm meanwhile, because readers then
    # use the hops.
    announce = partial(record_changed, inputs.lake)
    release_backlogs(inputs.lake, inputs.exit_function, announce)


def _refresh_doubts(inputs: Inputs, done: Refreshed) -> None:
    """Store the doubts of the requested period, and first find them unless the caller has."""
    check = inputs.doubts
    if check is None:
        return
    if check.found is None:
        done.doubts = refresh_doubts(check.inquiry)
    else:
        done.doubts = store_doubts(check.inquiry, check.found, check.changed)


DERIVED_RESULTS: Final[Mapping[Derived, Callable[[Inputs, Refreshed], None]]] = {
    Derived.TIMELINES: _refresh_timelines,
    Derived.PLANS: _refresh_plans,
    Derived.OUTCOMES: _refresh_outcomes,
    Derived.HOPS: _refresh_hops,
    Derived.ENDINGS: _refresh_endings,
    Derived.DOUBTS: _refresh_doubts,
}


def refresh(inputs: Inputs, first: Derived, *, upto: Derived | None = None) -> Refreshed:
    """Bring one derived result up to date, or all from `first` up to and including `upto`."""
    last = upto or first
    done = Refreshed()
    for result in Derived:
        if first <= result <= last:
            DERIVED_RESULTS[result](inputs, done)
    return done


def route_with_hops(
    lake: Lake, options: RouteOptions, hops: int, progress: OnProgress = ignore_progress
) -> RunSummary:
    """Route the new messages for up to `hops` hops, and complete the paths of earlier ones."""
    # The embedded engine would otherwise keep each finished query in memory.
    with queries_released(lake.spark):
        options = prepare_hops(lake, options, hops)
        summary = route(lake, options, progress)
        complete_paths(lake, options, progress)
    return summary


def complete_paths(lake: Lake, options: RouteOptions, progress: OnProgress) -> None:
    """Add the later hops, and the endings, that earlier messages lack."""
    # A limit of 0 means that only first hops are routed.
    if options.hops:
        inputs = Inputs(lake, options.exit_function, progress=progress, routing=options)
        refresh(inputs, Derived.HOPS, upto=Derived.ENDINGS)


def restate(
    lake: Lake,
    options: RouteOptions,
    since: datetime | None = None,
    progress: OnProgress = ignore_progress,
    *,
    clears: Sequence[ChangeKind] = (ChangeKind.STALE, ChangeKind.RESTATING),
    applies_events: bool = False,
) -> tuple[RunSummary, Restatement]:
    """Route past puts again, so that their results reflect late or removed input.

    These are the puts with stale results, and all from `since` on. New messages are routed with
    them, and the counts and endings are updated last, all under one lock. Settings that `options`
    does not specify are those of the earlier runs.

    Returns:
        The counts of the runs that had new messages, and what was routed again.

    Args:
        clears: the kinds of `data_changes` to delete afterwards.
        applies_events: apply the events that had to wait for a killed run, once it has finished.

    Raises:
        LakeBusyError: a routing run did not finish in time.
        LakeStateError: the period starts before the horizon or before an imported state, or a
            setting has to be specified.
    """
    lake.expect(MESSAGES.name)
    lake.create(ALWAYS_WRITTEN)
    with exclusively(lake, PATIENCE):
        # Restating must not drop hops that the lake has.
        options = replace(options, hops=max(options.hops, hop_limit(lake)))
        # An ordinary run has the last run's settings. A restatement gets those of its own
        # period, so the request keeps the options as the user gave them.
        last_run_options = with_last_run_settings(lake, options)
        if options.hops:
            prepare_hops(lake, last_run_options, last_run_options.hops)
        request = RestateRequest(options, since, clears)
        inputs = Inputs(
            lake, last_run_options.exit_function, applies_events, progress, restating=request
        )
        resumed = resume_killed_run(lake, last_run_options)
        done = refresh(inputs, Derived.TIMELINES, upto=Derived.OUTCOMES).restatement
        taken_in = done.summary and replace(done.summary, messages=done.new_messages)

        # These are all new messages if nothing was stale. Their run may find that some are late.
        remaining = route(lake, last_run_options, progress)
        if remaining.messages and stale_causes(lake):
            done = done.followed_by(refresh(inputs, Derived.OUTCOMES).restatement)
        refresh(inputs, Derived.ENDINGS)
    routed = sum_of_runs(resumed, taken_in, remaining)
    return routed, replace(done, new_messages=routed.messages)
