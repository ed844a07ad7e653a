"""Keep each snapshot's timeline equal to the events between it and the next ingested snapshot.

A timeline is a function of those events, whatever order they were loaded in. When they change, its
steps are replaced from the first one that differs. Source: SEMANTICS S5.
"""

import json
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import groupby, takewhile
from typing import Any, Final, NamedTuple

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.errors import LakeStateError
from clwl_spark.pipeline.events.changes import Estate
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
from clwl_spark.snapshots.catalog import SnapshotHead, snapshot_catalog
from clwl_spark.store.lake import Lake
from clwl_spark.tables import (
    CONFIG_EVENTS,
    EVENT_MARKS,
    RUNS,
    SNAPSHOT_CHANGES,
    SNAPSHOTS,
    STATUS_EVENTS,
    STATUS_TABLES,
    TABLES,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import AT, EVENTS_DIGEST, STEP_SECONDS
from clwl_spark.tables.runs import NEWEST_PUT_TIME
from clwl_spark.tables.timestamps import (
    FIRST,
    LAST,
    SECOND,
    format_timestamp,
    from_epoch_micros,
    to_epoch_micros,
)
from clwl_spark.tables.topology import REMOVED, ROW_KEY, ROW_VALUES

AUTOMATIC: Final = 0
"""As a step: each event that matters starts a snapshot, at its own time."""
DEFAULT_STEP: Final = 60
EVENT_TABLES: Final = (STATUS_EVENTS.name, CONFIG_EVENTS.name)


class Events:
    """A lake's events, with any `new` ones that are not stored yet."""

    def __init__(self, lake: Lake, new: Mapping[str, pa.Table] | None = None) -> None:
        self._tables = {x: lake.in_memory(x) for x in EVENT_TABLES}
        for name in self._tables.keys() & (new := new or {}).keys():
            stored = self._tables[name]
            rows = pa.concat_tables(
                [stored, new[name].select(stored.column_names).cast(stored.schema)]
            )
            self._tables[name] = rows.filter(
                ~rows.select(TABLES[name].keys).to_pandas().duplicated(keep="last").to_numpy()
            )
        tables = self._tables.values()
        self.times = np.concatenate([x[AT].cast(pa.int64()).to_numpy() for x in tables])
        self._hashes = np.concatenate(
            [
                pd.util.hash_pandas_object(x.drop_columns(c.SOURCE).to_pandas(), index=False)
                for x in tables
            ]
        )

    def digest(self, start: int, end: int) -> int:
        """Hash the events of a period; 0 if it has none."""
        return int(self._hashes[(self.times >= start) & (self.times < end)].sum())

    def between(self, start: int, end: int) -> list[Row]:
        """Return a period's events by time, with configuration before status."""
        time = pc.field(AT).cast(pa.int64())
        rows = (
            y
            for x in self._tables.values()
            for y in x.filter((time >= start) & (time < end)).to_pylist()
        )
        return sorted(rows, key=lambda x: (x[AT], c.STATUS in x, x[c.QMGR], x.get(c.CHANNEL) or ""))


class Period(NamedTuple):
    """The time in which an ingested snapshot applies.

    Attributes:
        inherited_from: the start of the capture that its `--base` goes back to, or its own.
        loaded_at: identifies its content.
    """

    head: SnapshotHead
    start: int
    end: int
    inherited_from: int
    loaded_at: Any

    def digest(self, events: Events) -> str:
        value = events.digest(self.inherited_from, self.end)
        return f"{value:x} {self.loaded_at and self.loaded_at.timestamp()}" if value else "none"


def snapshot_periods(lake: Lake) -> dict[str, Period]:
    """Return the period of each ingested snapshot. It is empty if routing skips the snapshot."""
    heads = {x.snapshot_id: x for x in snapshot_catalog(lake).ordered}
    loaded = {
        x[c.SNAPSHOT_ID]: x[c.LOADED_AT]
        for x in lake.in_memory(SNAPSHOTS.name, names=(c.SNAPSHOT_ID, c.LOADED_AT)).to_pylist()
    }
    origins: dict[str | None, int] = {}
    for name, head in heads.items():
        origins[name] = origins.get(head.base, head.valid_from or 0)
    periods, end = {}, LAST
    for name, head in reversed(heads.items()):
        if head.changed_tables is None and head.is_valid:
            periods[name] = Period(head, head.valid_from or 0, end, origins[name], loaded.get(name))
            end = periods[name].start
        elif head.changed_tables is None:
            periods[name] = Period(head, 0, 0, 0, loaded.get(name))
    return dict(reversed(periods.items()))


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

    def write(self, lake: Lake) -> None:
        """Replace the steps. The mark's digest comes last, so a killed update is repeated."""
        with exclusively(lake, PATIENCE):
            if self.removed or self.added:
                _write_marks(lake, [(self.base, self.step, "")])
                remove_steps(lake, self.removed)
                forget_plans(lake, [x.snapshot_id for x in self.added])
                write_timeline(lake, read_timeline(lake, self.base), self.added)
            _write_marks(lake, [(self.base, self.step, self.digest)])


def plan_timeline(lake: Lake, period: Period, events: Events, step: int) -> TimelineUpdate:
    """Derive a snapshot's timeline from its events, and compare it with the stored one.

    Raises:
        LakeStateError: another snapshot has the name of a new step.
    """
    base, steps, applied = period.head.snapshot_id, [], []
    own = [*_inherited_events(lake, period, events), *events.between(period.start, period.end)]
    estate = Estate(lake, base, {x[c.QMGR] for x in own})
    for _, group in groupby(own, lambda x: to_epoch_micros(x[AT]) // (step * SECOND or 1)):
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
    )


def _inherited_events(lake: Lake, period: Period, events: Events) -> list[Row]:
    """Repeat the earlier events of channels whose status a snapshot only copies from its base."""
    earlier = [x for x in events.between(period.inherited_from, period.start) if c.STATUS in x]
    heads = {x.snapshot_id: x for x in snapshot_catalog(lake).ordered}
    head, inherited = period.head, list[Row]()

    def statuses(name: str) -> set[tuple[Any, ...]]:
        rows = (
            y for x in STATUS_TABLES for y in lake.in_memory(x, c.SNAPSHOT_ID, [name]).to_pylist()
        )
        return {(x[c.QMGR], x[c.CHANNEL], x[c.STATUS], x[c.SOURCE]) for x in rows}

    while earlier and head.changed_tables is None and (base := heads.pop(head.base or "", None)):
        captured = {x[:2] for x in statuses(head.snapshot_id) ^ statuses(base.snapshot_id)}
        earlier, head = [x for x in earlier if (x[c.QMGR], x[c.CHANNEL]) not in captured], base
        count = sum(to_epoch_micros(x[AT]) < (base.valid_from or 0) for x in earlier)
        earlier, inherited = earlier[:count], earlier[count:] + inherited
    return [x | {AT: from_epoch_micros(period.start)} for x in inherited]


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
    if lake.exists(SNAPSHOTS.name) and len((events := Events(lake)).times):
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
    if not (
        any(lake.exists(x) and lake.count(x) for x in EVENT_TABLES) and lake.exists(SNAPSHOTS.name)
    ):
        return []
    adopt_earlier_events(lake)
    updates = []
    if any(_outdated(lake, Events(lake))):
        with exclusively(lake, PATIENCE):
            for period, step in _outdated(lake, events := Events(lake)):
                update = plan_timeline(lake, period, events, step)
                if not (update.removed and is_running(lake)):
                    update.write(lake)
                    updates.append(update)
    return updates


def unapplied_since(lake: Lake) -> int | None:
    """Return the start of the first snapshot whose timeline does not match the loaded events."""
    if not lake.exists(EVENT_MARKS.name):  # Loading the first event creates it.
        return None
    starts = (period.start for period, _ in _outdated(lake, Events(lake)) if period.end)
    return min(starts, default=None)


def _outdated(lake: Lake, events: Events) -> Iterator[tuple[Period, int]]:
    marks = {
        x[c.SNAPSHOT_ID]: (x[STEP_SECONDS], x[EVENTS_DIGEST])
        for x in lake.in_memory(EVENT_MARKS.name).to_pylist()
    }
    for name, period in snapshot_periods(lake).items():
        step, digest = marks.get(name, (AUTOMATIC, "none"))
        if (
            digest == period.digest(events)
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
