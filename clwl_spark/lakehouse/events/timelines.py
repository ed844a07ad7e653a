"""Keep each snapshot's timeline equal to the events between it and the next ingested snapshot.

A timeline consists of patches, which events derive from a *base* snapshot. Each event that matters
starts a patch, at its own time.

A timeline is a function of those events and of both snapshots, whatever order they were loaded in.
When they change, its patches are replaced from the first one that differs. Source: SEMANTICS S5.
"""

import json
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import groupby
from operator import attrgetter, itemgetter
from typing import Any

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.errors import LakeStateError
from clwl_spark.lakehouse.backlogs.progress import unsettled_waits
from clwl_spark.lakehouse.counts.held import has_held
from clwl_spark.lakehouse.events.evidence import Evidence
from clwl_spark.lakehouse.events.gaps import OUTAGE_GAPS, Gap
from clwl_spark.lakehouse.events.periods import (
    EVENT_TABLES,
    NO_EVIDENCE,
    Events,
    Period,
    snapshot_periods,
    stored_events,
)
from clwl_spark.lakehouse.runs.horizon import horizon
from clwl_spark.lakehouse.runs.journal import record_changed
from clwl_spark.lakehouse.runs.runs import is_running
from clwl_spark.lakehouse.runs.staleness import record_stale
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.time_ranges import END, TimeRanges
from clwl_spark.lakehouse.stored_snapshots.repeats import Repeat
from clwl_spark.lakehouse.stored_snapshots.restoring import restore_repeats
from clwl_spark.lakehouse.stored_snapshots.write import (
    TimelinePatch,
    forget_plans,
    require_unused_names,
    stored_patches,
    write_timeline,
)
from clwl_spark.routing.arrow_rows import as_tuples
from clwl_spark.rows import Row, group_by, without_keys, without_nulls
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.comparison import effective_values
from clwl_spark.snapshots.table_source import column_tuples, select_rows
from clwl_spark.tables import (
    CAPTURE_TIMES,
    EVENT_MARKS,
    RUNS,
    SNAPSHOT_CHANGES,
    SNAPSHOTS,
    TIMELINE_GAPS,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import WAIT_CHANNEL
from clwl_spark.tables.counts import FIRST_PUT
from clwl_spark.tables.hops import AT_QMGR
from clwl_spark.tables.loading import AT, EVENTS_DIGEST
from clwl_spark.tables.runs import NEWEST_PUT_TIME
from clwl_spark.tables.timestamps import FIRST, LAST, format_timestamp, to_epoch_micros
from clwl_spark.tables.topology import REMOVED, ROW_KEY, ROW_VALUES


@dataclass(frozen=True, slots=True)
class TimelineUpdate:
    """How a stored timeline differs from its events.

    Attributes:
        removed: the names of the stored patches that are deleted.
        events: the events after the last patch that stays, each with whether its channel is known.
        senders: the (queue manager, remote queue manager, channel) of each CLUSSDR that has a
            status.
        needed: the repeats that need snapshots, after which the timeline has to be planned again.
    """

    base: str
    digest: str
    removed: Sequence[str]
    added: Sequence[TimelinePatch]
    events: Sequence[tuple[Row, bool]]
    senders: set[tuple[str, str, str]]
    gaps: Sequence[Gap]
    needed: Sequence[Repeat]

    def write(self, lake: Lake) -> None:
        """Replace the patches. The mark's digest comes last, so a killed update is repeated."""
        if self.removed or self.added:
            # A blank digest matches no evidence, so the timeline counts as out of date until
            # the end.
            _write_mark(lake, self.base, digest="")
            remove_patches(lake, self.removed)
            # A deleted patch can have had the same name, and routing would reuse its plans.
            forget_plans(lake, [patch.snapshot_id for patch in self.added])
            write_timeline(lake, self.base, self.added)
        _announce_new_gaps(lake, self.base, self.gaps)
        gaps = lake.arrow_rows(TIMELINE_GAPS.name, [(self.base, *gap) for gap in self.gaps])
        lake.replace(TIMELINE_GAPS.name, gaps, c.SNAPSHOT_ID, [self.base])
        _write_mark(lake, self.base, self.digest)


def _announce_new_gaps(lake: Lake, base: str, gaps: Sequence[Gap]) -> None:
    """Make the next job's verdict cover the routed puts that a new gap of an outage can concern.

    Such a gap need not change any result, so nothing else would report its doubt.
    """
    outages = [gap for gap in gaps if gap.kind in OUTAGE_GAPS]
    if not outages:
        return
    columns = (c.KIND, "since", c.QMGR, c.OBJECT)
    rows = lake.in_memory(TIMELINE_GAPS.name, c.SNAPSHOT_ID, [base], names=columns)
    stored = set(as_tuples(rows))
    new = [gap for gap in outages if (gap.kind, gap.since, gap.qmgr, gap.object) not in stored]
    first_put = min((_first_put_to_meet(lake, gap) for gap in new), default=END)
    if first_put <= _newest_put(lake):
        record_changed(lake, TimeRanges.of([(first_put, END)]))


def _first_put_to_meet(lake: Lake, gap: Gap) -> int:
    """Return the start of a gap, or the earlier put time of a message that waits for it then."""
    start = to_epoch_micros(gap.since)
    if not has_held(lake):
        return start
    waits = unsettled_waits(lake, start - 1, put_before=start).to_pylist()
    channel = (gap.qmgr, gap.object)
    put_times = [
        wait[FIRST_PUT] for wait in waits if (wait[AT_QMGR], wait[WAIT_CHANNEL]) == channel
    ]
    return int(min(put_times, default=start))


def plan_timeline(lake: Lake, period: Period, events: Events) -> TimelineUpdate:
    """Derive a snapshot's timeline from its events, and compare it with the stored one.

    Each repeat begins with the snapshot's own rows, so the parts between them are derived
    separately. Those whose evidence is the same as last time are left as they are.

    Raises:
        LakeStateError: another snapshot has the name of a new patch.
    """
    base = period.head.snapshot_id
    since = _settled_until(lake, period, events)
    patches: list[TimelinePatch] = []
    applied = []
    senders = set()
    gaps = _gaps_before(lake, base, since)
    needed = []
    for part in period.parts(lake, since):
        if period.repeats and part.digest(events) == NO_EVIDENCE:
            continue
        evidence = Evidence(lake, part, events)
        own_patches = []
        for time, simultaneous in groupby(evidence.changes(), lambda event: event[AT]):
            for event in simultaneous:
                is_known = evidence.estate.apply(event)
                applied.append((event, is_known))
            # A cluster channel's routine start or end makes no snapshot, and joins the next one.
            if changes := evidence.estate.pop_changes():
                own_patches.append(TimelinePatch(f"{base}@{format_timestamp(time)}", time, changes))
        own_gaps = evidence.gaps()
        repeat = part.next.repeat if part.next else None
        # A repeat has to have a snapshot if it ends a gap, or undoes what events have changed.
        if repeat and (
            any(gap.until == repeat.start for gap in own_gaps)
            or not _cancel_out(lake, base, own_patches)
        ):
            needed.append(repeat)
        patches += own_patches
        gaps += own_gaps
        senders |= evidence.estate.statuses.senders

    # The patches are kept up to the first one that differs, and only the events after the last kept
    # patch are reported.
    all_stored = snapshot_catalog(lake).refs_for(stored_patches(lake, base))
    stored = [ref.snapshot_id for ref in all_stored if ref.valid_from >= since]
    unchanged = 0
    if stored and not _is_of_other_base(lake, period, all_stored[0].snapshot_id):
        unchanged = _count_unchanged(lake, stored, patches)
    kept = patches[:unchanged]
    added = patches[unchanged:]
    if not needed:
        require_unused_names(lake, (new for new in added if new.snapshot_id not in stored))
    after_kept = [
        (event, is_known)
        for event, is_known in applied
        if not kept or event[AT] > kept[-1].valid_from
    ]
    return TimelineUpdate(
        base=base,
        digest=period.digest(events),
        removed=stored[unchanged:],
        added=added,
        events=after_kept,
        senders=senders,
        gaps=gaps,
        needed=needed,
    )


def _settled_until(lake: Lake, period: Period, events: Events) -> int:
    """Return the repeat before which a timeline need not or must not change; else FIRST."""
    if not period.repeats:
        return FIRST
    # The puts before the horizon cannot be routed again.
    oldest = horizon(lake)
    expired = [repeat.valid_from for repeat in period.repeats if oldest and repeat.start <= oldest]
    mark = _read_marks(lake).get(period.head.snapshot_id, "")
    return max([period.settled_until(mark, events), *expired])


def _gaps_before(lake: Lake, base: str, time: int) -> list[Gap]:
    rows = lake.in_memory(TIMELINE_GAPS.name, c.SNAPSHOT_ID, [base]).drop_columns(c.SNAPSHOT_ID)
    gaps = map(Gap._make, column_tuples(rows, *rows.column_names))
    return [gap for gap in gaps if gap.until and to_epoch_micros(gap.until) <= time]


def _cancel_out(lake: Lake, base: str, patches: Sequence[TimelinePatch]) -> bool:
    """Return whether a snapshot has its own rows again after some patches."""
    last_changes = {(each.table, each.key): each for patch in patches for each in patch.changes}
    for table, changes in group_by(last_changes.values(), attrgetter("table")).items():
        comparison = effective_values(table, counts=True)
        key_of = itemgetter(*comparison.keys)
        qmgrs = sorted({change.row[c.QMGR] for change in changes})
        rows = select_rows(lake.in_memory(table, c.SNAPSHOT_ID, [base]), c.QMGR, qmgrs)
        own_rows = {key_of(row): row for row in rows.to_pylist()}
        for change in changes:
            own = own_rows.get(key_of(change.row))
            if (own is None) != (change.change == REMOVED):
                return False
            if own is not None and comparison.differing(own, change.row):
                return False
    return True


def _is_of_other_base(lake: Lake, period: Period, first_patch: str) -> bool:
    """Return whether a timeline's base has been ingested again since it was stored."""
    (head,) = lake.rows(SNAPSHOTS.name, c.SNAPSHOT_ID, [first_patch])
    return bool(head[c.BASE_LOADED_AT] != period.loaded_at)


def _count_unchanged(lake: Lake, stored: Sequence[str], patches: Sequence[TimelinePatch]) -> int:
    """Count the patches at the start of a timeline that are already stored with the same changes.

    `stored` has the names of the stored patches, and `patches` are the newly derived ones. Both are
    in order.
    """
    changes: dict[str, dict[tuple[str, str], Row]] = defaultdict(dict)
    for row in lake.in_memory(SNAPSHOT_CHANGES.name, c.SNAPSHOT_ID, stored).to_pylist():
        values = json.loads(row[ROW_VALUES] or "{}")
        changes[row[c.SNAPSHOT_ID]][row[c.TABLE], row[ROW_KEY]] = _compared_values(values)
    unchanged = 0
    for name, patch in zip(stored, patches, strict=False):
        if name != patch.snapshot_id or changes[name] != _changes_of(patch):
            break
        unchanged += 1
    return unchanged


def _changes_of(patch: TimelinePatch) -> dict[tuple[str, str], Row]:
    return {
        (change.table, change.key): {} if change.change == REMOVED else _compared_values(change.row)
        for change in patch.changes
    }


def _compared_values(row: Mapping[str, Any]) -> Row:
    return without_nulls(without_keys(row, [c.SOURCE]))


def remove_patches(lake: Lake, names: Sequence[str]) -> None:
    """Delete the last patches of a timeline, and mark the outcomes under them as stale."""
    if not names:
        return
    if is_running(lake):
        raise LakeStateError(
            f"an unfinished routing run in {lake.root} may be using snapshot '{names[0]}'. Run "
            "`clwl route` to finish it first"
        )
    # Outcomes become stale only if a put from the first patch's start on has been routed.
    since = snapshot_catalog(lake).refs_for(names)[0].valid_from
    if since <= _newest_put(lake):
        record_stale(lake, [since], "the events of that time changed after its puts were routed")
    for table in (SNAPSHOTS, SNAPSHOT_CHANGES):
        lake.delete(table.name, c.SNAPSHOT_ID, *names)


def _newest_put(lake: Lake) -> int:
    """Return the latest routed put time; FIRST if nothing is routed."""
    times = lake.in_memory(RUNS.name, names=[NEWEST_PUT_TIME])[NEWEST_PUT_TIME]
    if not len(times):
        return FIRST
    newest = pc.max(times.cast(pa.int64())).as_py()
    return int(newest or LAST)  # Without a time, any put may be routed.


def _read_marks(lake: Lake) -> dict[str, str]:
    return dict(column_tuples(lake.in_memory(EVENT_MARKS.name), c.SNAPSHOT_ID, EVENTS_DIGEST))


def _write_mark(lake: Lake, snapshot_id: str, digest: str) -> None:
    row = lake.arrow_rows(EVENT_MARKS.name, [(snapshot_id, 0, digest)])
    lake.replace(EVENT_MARKS.name, row, c.SNAPSHOT_ID, [snapshot_id])


def update_timelines(lake: Lake) -> list[TimelineUpdate]:
    """Apply all loaded events to the snapshots before them, and return what has changed.

    The patches that a killed run may be using are left until it has finished.
    """
    if not (_has_evidence(lake) and lake.exists(SNAPSHOTS.name)):
        return []
    events = stored_events(lake)
    updates = []
    needed: list[Repeat] = []
    for period in _outdated(lake, events):
        update = plan_timeline(lake, period, events)
        needed += update.needed
        may_remove_patches_in_use = update.removed and is_running(lake)
        if not (update.needed or may_remove_patches_in_use):
            update.write(lake)
            updates.append(update)
    restore_repeats(lake, needed)
    return updates + update_timelines(lake) if needed else updates


def _has_evidence(lake: Lake) -> bool:
    """Return whether a lake has events, or captures that can date their changes by ALTDATE."""
    return any(lake.count(table) for table in (CAPTURE_TIMES.name, *EVENT_TABLES))


def unapplied_since(lake: Lake) -> int | None:
    """Return the start of the first snapshot whose timeline does not match the loaded events.

    The result is None if all timelines are up to date.
    """
    if not _has_evidence(lake):
        return None
    events = stored_events(lake)
    starts = (
        max(period.start, _settled_until(lake, period, events))
        for period in _outdated(lake, events)
        if not period.is_skipped
    )
    return min(starts, default=None)


def _outdated(lake: Lake, events: Events) -> Iterator[Period]:
    """Yield the period of each timeline whose mark does not match its events."""
    marks = _read_marks(lake)
    for name, period in snapshot_periods(lake).items():
        digest = marks.get(name, NO_EVIDENCE)
        is_up_to_date = digest == period.digest(events)
        if is_up_to_date or period.head.being_written:  # The latter is still being ingested.
            continue
        # If routing skips the snapshot, rebuilding removes its timeline. Otherwise the timeline is
        # rebuilt as long as its puts can still be routed again.
        oldest = horizon(lake)
        if period.is_skipped or oldest is None or to_epoch_micros(oldest) < period.end:
            yield period
