"""The results that a lake derives from its input, in the order in which they depend on each other.

Each one says from when it is out of date, and refreshes itself. A refresh that changes how stored
messages end notes their put times in the journal first, so that the daily job reports them.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Final, NamedTuple

from clwl_spark.pipeline.backlogs.period import holding_endings
from clwl_spark.pipeline.backlogs.release import outdated_waits, release_backlogs, unapplied_records
from clwl_spark.pipeline.counts.held import has_held
from clwl_spark.pipeline.events.applying import apply_new_events
from clwl_spark.pipeline.events.timelines import unapplied_since
from clwl_spark.pipeline.ledger.journal import record_changed
from clwl_spark.pipeline.ledger.staleness import StaleCause, stale_causes
from clwl_spark.settings import Settings
from clwl_spark.store.lake import Lake
from clwl_spark.tables import HOPS, SNAPSHOTS
from clwl_spark.tables.timestamps import from_epoch_micros
from clwl_spark.time_options import TimeSpan


@dataclass(frozen=True, slots=True)
class Inputs:
    """What a refresh needs besides the lake, and what it may change.

    Attributes:
        exit_function: the cluster workload exit.
        applies_events: loaded events may become snapshots.
        route_again: replaces the stale outcomes; None = stored choices must not change.
    """

    exit_function: str = ""
    applies_events: bool = False
    route_again: Callable[[], object] | None = None

    @classmethod
    def of(cls, settings: Settings) -> "Inputs":
        return cls(settings.exit, settings.apply_events)


class DerivedResult(NamedTuple):
    """Something that the lake stores, and that has to follow its input."""

    outdated: Callable[[Lake, Inputs], Sequence[StaleCause]]
    refresh: Callable[[Lake, Inputs], None]


def _outdated_timelines(lake: Lake, inputs: Inputs) -> list[StaleCause]:
    since = unapplied_since(lake) if inputs.applies_events else None
    if since is None:
        return []
    return [StaleCause(from_epoch_micros(since), "events were loaded, but not applied")]


def _refresh_timelines(lake: Lake, inputs: Inputs) -> None:
    if inputs.applies_events:
        apply_new_events(lake)


def _outdated_outcomes(lake: Lake, _inputs: Inputs) -> list[StaleCause]:
    return stale_causes(lake)


def _refresh_outcomes(_lake: Lake, inputs: Inputs) -> None:
    if inputs.route_again:
        inputs.route_again()


def _outdated_endings(lake: Lake, _inputs: Inputs) -> list[StaleCause]:
    return [*_outdated_corrections(lake), *_outdated_waits(lake)]


def _outdated_corrections(lake: Lake) -> list[StaleCause]:
    times = unapplied_records(lake)
    # The records of puts that are not routed yet make no result stale.
    if not times or lake.read_times(HOPS.name, times).isEmpty():
        return []
    return [StaleCause(from_epoch_micros(times.start), "MQ's records were loaded or unloaded")]


def _outdated_waits(lake: Lake) -> list[StaleCause]:
    if not (lake.exists(HOPS.name) and holding_endings(lake)):
        return []
    routed, with_new_evidence = outdated_waits(lake)
    # Every new snapshot is new evidence, but it matters only to messages that were held.
    if with_new_evidence:
        period = TimeSpan(from_epoch_micros(with_new_evidence.start))
        if has_held(lake.during(period)):
            routed |= with_new_evidence
    if not routed:
        return []
    return [StaleCause(from_epoch_micros(routed.start), "the waits are not up to date")]


def _refresh_endings(lake: Lake, inputs: Inputs) -> None:
    """This counts the hops first. Old counts mislead nobody, as readers then use the hops."""
    release_backlogs(lake, inputs.exit_function, announce=partial(record_changed, lake))


DERIVED_RESULTS: Final = (
    DerivedResult(_outdated_timelines, _refresh_timelines),
    DerivedResult(_outdated_outcomes, _refresh_outcomes),
    DerivedResult(_outdated_endings, _refresh_endings),
)


def refresh_results(lake: Lake, inputs: Inputs) -> None:
    """Bring each derived result up to date, as far as `inputs` allows."""
    for result in DERIVED_RESULTS:
        result.refresh(lake, inputs)


def first_outdated(lake: Lake, inputs: Inputs) -> StaleCause | None:
    """Return from when a lake's results are out of date, and why; None if they are current."""
    if not lake.exists(SNAPSHOTS.name):
        return None
    causes = [cause for result in DERIVED_RESULTS for cause in result.outdated(lake, inputs)]
    if not causes:
        return None
    # The later results are usually out of date because of an earlier one.
    return StaleCause(min(cause.since for cause in causes), causes[0].reason)
