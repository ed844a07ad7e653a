"""Keep each snapshot's timeline equal to the events between it and the next ingested snapshot.

A timeline is a function of those events and of both snapshots, whatever order they were loaded in.
When they change, its steps are replaced from the first one that differs. Source: SEMANTICS S5.
"""

import json
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import groupby, takewhile
from typing import Any, Final

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.errors import LakeStateError
from clwl_spark.pipeline.events.evidence import Evidence
from clwl_spark.pipeline.events.gaps import Gap, GapKind, write_gaps
from clwl_spark.pipeline.events.outages import UNREPORTED
from clwl_spark.pipeline.events.periods import (
    EVENT_TABLES,
    Events,
    Period,
    snapshot_periods,
    stored_events,
)
from clwl_spark.pipeline.horizon import horizon
from clwl_spark.pipeline.ledger.lock import PATIENCE, exclusively
from clwl_spark.pipeline.ledger.runs import is_running
from clwl_spark.pipeline.ledger.staleness import record_stale
from clwl_spark.pipeline.snapshots.write import (
    TimelineStep,
    forget_plans,
    read_timeline,
    require_unused_names,
    write_timeline,
)
from clwl_spark.rows import Row
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.store.lake import Lake
from clwl_spark.tables import (
    CAPTURE_TIMES,
    EVENT_MARKS,
    RUNS,
    SNAPSHOT_CHANGES,
    SNAPSHOTS,
    TIMELINE_GAPS,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import AT, EVENTS_DIGEST, ORIGIN, STEP_SECONDS
from clwl_spark.tables.runs import NEWEST_PUT_TIME
from clwl_spark.tables.timestamps import (
    FIRST,
    LAST,
    SECOND,
    format_timestamp,
    to_epoch_micros,
)
from clwl_spark.tables.topology import REMOVED, ROW_KEY, ROW_VALUES

AUTOMATIC: Final = 0
"""As a step: each event that matters starts a snapshot, at its own time."""
DEFAULT_STEP: Final = 60


@dataclass(frozen=True, slots=True)
class TimelineUpdate:
    """How a stored timeline differs from its events.

    Attributes:
        kept: the stored steps that stay.
        events: those after the last of them, each with whether the snapshot has its channel.
    """

    base: str
    step: int
    digest: str
    kept: Sequence[TimelineStep]
    removed: Sequence[str]
    added: Sequence[TimelineStep]
    events: Sequence[tuple[Row, bool]]
    senders: set[tuple[str, str, str]]
    gaps: Sequence[Gap]

    def write(self, lake: Lake) -> None:
        """Replace the steps. The mark's digest comes last, so a killed update is repeated."""
        with exclusively(lake, PATIENCE):
            if self.removed or self.added:
                _write_marks(lake, [(self.base, self.step, "")])
                remove_steps(lake, self.removed)
                forget_plans(lake, [x.snapshot_id for x in self.added])
                write_timeline(lake, read_timeline(lake, self.base), self.added)
            write_gaps(lake, self.base, self.gaps)
            _write_marks(lake, [(self.base, self.step, self.digest)])


def plan_timeline(lake: Lake, period: Period, events: Events, step: int) -> TimelineUpdate:
    """Derive a snapshot's timeline from its events, and compare it with the stored one.

    Raises:
        LakeStateError: another snapshot has the name of a new step.
    """
    base, steps, applied = period.head.snapshot_id, [], []
    evidence = Evidence(lake, period, events)
    estate = evidence.estate
    for _, group in groupby(evidence.changes(), lambda event: _step_of(event, step)):
        applied += [(x, estate.apply(x)) for x in group]
        if changes := estate.pop_changes(only_if_significant=step == AUTOMATIC):
            at = applied[-1][0][AT]
            steps.append(TimelineStep(f"{base}@{format_timestamp(at)}", at, changes))
    stored = [x for x, y in lake.steps().items() if y.root == base]
    count = _count_unchanged(lake, period, stored, steps)
    require_unused_names(lake, (x for x in steps[count:] if x.snapshot_id not in stored))
    applied = [x for x in applied if not count or x[0][AT] > steps[count - 1].valid_from]
    return TimelineUpdate(
        base,
        step,
        period.digest(events),
        steps[:count],
        stored[count:],
        steps[count:],
        applied,
        estate.statuses.senders,
        evidence.gaps(),
    )


def _step_of(event: Row, step: int) -> int:
    """Return the start of an event's step. The end of an outage must not vanish in the next one."""
    time = to_epoch_micros(event[AT])
    if step == AUTOMATIC or event.get(ORIGIN) == UNREPORTED:
        return time
    return time - time % (step * SECOND)


def _count_unchanged(
    lake: Lake, period: Period, stored: Sequence[str], steps: Sequence[TimelineStep]
) -> int:
    """Return how many leading steps are stored already. The file that reported one can differ."""
    if (
        not stored
        or lake.rows(SNAPSHOTS.name, c.SNAPSHOT_ID, stored[:1])[0][c.BASE_LOADED_AT]
        != period.loaded_at
    ):
        return 0

    def values(row: Mapping[str, Any]) -> Row:
        return {x: y for x, y in row.items() if y is not None and x != c.SOURCE}

    changes: dict[str, dict[tuple[str, str], Row]] = defaultdict(dict)
    for x in lake.in_memory(SNAPSHOT_CHANGES.name, c.SNAPSHOT_ID, stored).to_pylist():
        changes[x[c.SNAPSHOT_ID]][x[c.TABLE], x[ROW_KEY]] = values(
            json.loads(x[ROW_VALUES] or "{}")
        )
    is_same = (
        (name, changes[name])
        == (
            step.snapshot_id,
            {(x.table, x.key): {} if x.change == REMOVED else values(x.row) for x in step.changes},
        )
        for name, step in zip(stored, steps, strict=False)
    )
    return sum(takewhile(bool, is_same))


def remove_steps(lake: Lake, names: Sequence[str]) -> None:
    """Delete the last steps of a timeline, and mark the outcomes under them as stale."""
    if not names:
        return
    if is_running(lake):
        raise LakeStateError(
            f"an unfinished routing run in {lake.root} may be using snapshot '{names[0]}'. Run "
            "`clwl route` to finish it first"
        )
    if (since := snapshot_catalog(lake).refs_for(names)[0].valid_from) <= _newest_put(lake):
        record_stale(lake, [since], "the events of that time changed after its puts were routed")
    for table in (SNAPSHOTS, SNAPSHOT_CHANGES):
        lake.delete(table.name, c.SNAPSHOT_ID, *names)


def _newest_put(lake: Lake) -> int:
    times = lake.in_memory(RUNS.name, names=[NEWEST_PUT_TIME])[0].cast(pa.int64())
    return int(
        pc.max(times).as_py() or (LAST if len(times) else FIRST)
    )  # Early releases store none.


def _write_marks(lake: Lake, marks: Sequence[tuple[str, int, str]]) -> None:
    lake.create([EVENT_MARKS])
    if marks:
        lake.replace(
            EVENT_MARKS.name,
            lake.arrow_rows(EVENT_MARKS.name, marks),
            c.SNAPSHOT_ID,
            [x[0] for x in marks],
        )


def adopt_earlier_events(lake: Lake) -> None:
    """Start the marks. Events that an earlier release stored must not change what it routed."""
    if lake.count(EVENT_MARKS.name):
        return
    marks = [("", AUTOMATIC, "")]
    if lake.exists(SNAPSHOTS.name) and len((events := stored_events(lake)).times):
        roots, routed = {x.root for x in lake.steps().values()}, _newest_put(lake)
        marks += [
            (name, DEFAULT_STEP if name in roots else AUTOMATIC, x.digest(events))
            for name, x in snapshot_periods(lake).items()
            if name in roots or events.digest(x.start, min(x.end, routed + 1))
        ]
    _write_marks(lake, marks)


def update_timelines(lake: Lake) -> list[TimelineUpdate]:
    """Apply all loaded events to the snapshots before them, and return what has changed.

    The steps that a killed run may be using are left until it has finished.
    """
    has_evidence = lake.exists(CAPTURE_TIMES.name) or any(
        lake.exists(table) and lake.count(table) for table in EVENT_TABLES
    )
    if not (has_evidence and lake.exists(SNAPSHOTS.name)):
        return []
    adopt_earlier_events(lake)
    updates = []
    # Release 1.5 applied these timelines' changes without checking for harm in between.
    gaps = lake.in_memory(TIMELINE_GAPS.name, c.KIND, [GapKind.ORDER_OF_CHANGES.value])
    unchecked = set(gaps[c.SNAPSHOT_ID].to_pylist())
    if any(_outdated(lake, stored_events(lake), unchecked)):
        with exclusively(lake, PATIENCE):
            events = stored_events(lake)
            for period, step in _outdated(lake, events, unchecked):
                update = plan_timeline(lake, period, events, step)
                if not (update.removed and is_running(lake)):
                    update.write(lake)
                    updates.append(update)
    return updates


def unapplied_since(lake: Lake) -> int | None:
    """Return the start of the first snapshot whose timeline does not match the loaded events."""
    if not lake.exists(EVENT_MARKS.name):  # The first event or dated capture creates it.
        return None
    starts = (period.start for period, _ in _outdated(lake, stored_events(lake)) if period.end)
    return min(starts, default=None)


def _outdated(
    lake: Lake, events: Events, also: Collection[str] = ()
) -> Iterator[tuple[Period, int]]:
    marks = {
        x[c.SNAPSHOT_ID]: (x[STEP_SECONDS], x[EVENTS_DIGEST])
        for x in lake.in_memory(EVENT_MARKS.name).to_pylist()
    }
    for name, period in snapshot_periods(lake).items():
        step, digest = marks.get(name, (AUTOMATIC, "none"))
        if (
            (digest == period.digest(events) and name not in also)
            or period.head.being_written
            or (step and not period.end)
        ):
            continue
        # Expired puts cannot be routed again.
        if (
            not period.end
            or (oldest := horizon(lake)) is None
            or period.end > to_epoch_micros(oldest)
        ):
            yield period, step
