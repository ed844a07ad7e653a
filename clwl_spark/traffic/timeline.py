"""`clwl load --timeline`: check the order of events, and summarize the snapshots they create.

A "timeline" is the series of snapshots that MQ's events add after an ingested snapshot, its "base".
It ends at the next ingested snapshot, its "successor". A "step" is one snapshot of the timeline.
"""

from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from statistics import median
from typing import Any, Final, NamedTuple

import pyarrow as pa

from clwl_spark.errors import LakeStateError
from clwl_spark.mq.traffic.read import RejectedRecord
from clwl_spark.pipeline.events.periods import Events, snapshot_periods
from clwl_spark.pipeline.events.timelines import (
    DEFAULT_STEP,
    TimelineUpdate,
    plan_timeline,
)
from clwl_spark.pipeline.snapshots.write import (
    SnapshotLine,
    read_timeline,
)
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.store.lake import Lake
from clwl_spark.tables import (
    CONFIG_EVENTS,
    STATUS_EVENTS,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import AT
from clwl_spark.tables.timestamps import format_timestamp, from_epoch_micros, to_epoch_micros
from clwl_spark.traffic.model import LoadFile

_MIN_STARTS: Final = 3
"""Both ends must report this many channel starts; a difference in fewer may be chance."""
_MIN_SKEW_SECONDS: Final = 5.0
"""The two ends of a channel start closer together than this."""
_SKEW_TOLERANCE_SECONDS: Final = 2.0
"""How far each start's difference may be from the median, if the clocks are merely offset."""


class OutOfOrder(NamedTuple):
    """An event whose timestamp contradicts the order in which its queue manager put the events.

    Attributes:
        at: its index.
        is_ahead: it is later than a following event; otherwise it is earlier than a preceding one.
        other: the time of that other event.
    """

    at: int
    is_ahead: bool
    other: datetime


class ClockDifference(NamedTuple):
    """Two queue managers whose clocks differ.

    Attributes:
        seconds: how far the clock of `other` is ahead; negative = behind.
        pairs: the number of channel starts, reported by both ends, that show this.
    """

    qmgr: str
    other: str
    seconds: float
    pairs: int


def find_out_of_order(times: Sequence[datetime]) -> list[OutOfOrder]:
    """Return the fewest events to remove so that one queue manager's timestamps are in order.

    A clock that jumps forward and back thus costs only the events in between, not all later ones.
    """
    in_order = _longest_in_order(times)
    faults = []
    for index, time in enumerate(times):
        # This is the position in `in_order` of this event, or else of the next one that is in
        # order.
        next_in_order = bisect_left(in_order, index)
        has_following = next_in_order < len(in_order)
        if has_following and in_order[next_in_order] == index:
            continue  # The event is in order.
        if has_following and time > times[in_order[next_in_order]]:
            faults.append(OutOfOrder(index, is_ahead=True, other=times[in_order[next_in_order]]))
        else:
            # It is earlier than the last event in order before it.
            faults.append(
                OutOfOrder(index, is_ahead=False, other=times[in_order[next_in_order - 1]])
            )
    return faults


def _longest_in_order(times: Sequence[datetime]) -> list[int]:
    """Return the indices of a longest subsequence of the times that never decreases."""
    # Patience sorting: for each length, keep the subsequence that ends earliest.
    end_times: list[datetime] = []
    end_indices: list[int] = []
    predecessors: list[int] = []
    for index, time in enumerate(times):
        length = bisect_right(end_times, time)
        # This event extends the longest subsequence that ends at or before its time.
        predecessors.append(end_indices[length - 1] if length else -1)
        if length == len(end_times):
            end_times.append(time)
            end_indices.append(index)
        else:
            end_times[length] = time
            end_indices[length] = index

    backwards = []
    index = end_indices[-1] if end_indices else -1
    while index >= 0:
        backwards.append(index)
        index = predecessors[index]
    return backwards[::-1]


def _explain_events_out_of_order(events: Sequence[Mapping[str, Any]]) -> dict[int, str]:
    """Return a reason, by index, for each event whose time contradicts its place in the file."""
    # Each queue manager has its own clock, so the order is checked for each by itself.
    by_qmgr: dict[str, list[int]] = defaultdict(list)
    for index, event in enumerate(events):
        by_qmgr[event[c.QMGR]].append(index)
    reasons = {}
    for qmgr, indices in by_qmgr.items():
        times = [events[index][AT] for index in indices]
        for fault in find_out_of_order(times):
            reasons[indices[fault.at]] = _explain_out_of_order(
                qmgr, format_timestamp(fault.other), is_ahead=fault.is_ahead
            )
    return reasons


def clock_differences(
    starts: Mapping[tuple[str, str], Sequence[datetime]], senders: Iterable[tuple[str, str, str]]
) -> list[ClockDifference]:
    """Find the queue managers whose clocks differ, from the channel starts that both report.

    Two ends' starts are matched if both have the same number, and all are equally far apart.

    Args:
        starts: the ascending start times, by (queue manager, channel).
        senders: (queue manager, remote queue manager, channel).
    """
    differences = []
    for qmgr, other, channel in sorted(senders):
        local_starts = starts.get((qmgr, channel), ())
        remote_starts = starts.get((other, channel), ())
        skew = _steady_skew(local_starts, remote_starts)
        # A small difference can be the delay of a channel's start.
        if skew is not None and abs(skew) >= _MIN_SKEW_SECONDS:
            differences.append(ClockDifference(qmgr, other, skew, len(local_starts)))
    return differences


def _steady_skew(
    local_starts: Sequence[datetime], remote_starts: Sequence[datetime]
) -> float | None:
    """Return how many seconds the remote clock is ahead, judging by a channel's start times.

    Both ends report each start, so the nth local and the nth remote time are the same event. The
    result is None if there are too few starts, if they cannot be paired, or if the difference
    varies.
    """
    if len(local_starts) != len(remote_starts) or len(local_starts) < _MIN_STARTS:
        return None
    pairs = zip(local_starts, remote_starts, strict=True)
    offsets = [(remote - local).total_seconds() for local, remote in pairs]
    skew = median(offsets)
    is_steady = all(abs(offset - skew) <= _SKEW_TOLERANCE_SECONDS for offset in offsets)
    return skew if is_steady else None


@dataclass(frozen=True, slots=True)
class TimelineOptions:
    """How events are turned into snapshots.

    Attributes:
        base: the snapshot to start from.
        step: seconds. The events of one step form one snapshot, valid from the last of them.
    """

    base: str
    step: int = DEFAULT_STEP


@dataclass(frozen=True, slots=True)
class TimelineSummary:
    """The snapshots that a load adds to a timeline.

    Attributes:
        base: the snapshot that the timeline starts from.
        snapshots: the number that were created, or would be.
        changes: the total rows by which each differs from the one before.
        events: the number of events that were applied.
        elsewhere: the number of events for channels that the base does not have.
        last: the timeline's last snapshot, and the time from which it is valid.
        clocks: queue managers whose clocks differ.
        left: the number of events that were skipped because a newer snapshot covers their time.
        left_to: that snapshot.
    """

    base: str
    snapshots: int
    changes: int
    events: int
    elsewhere: int
    last: tuple[str, datetime]
    clocks: Sequence[ClockDifference]
    left: int
    left_to: str | None

    def to_json(self) -> dict[str, Any]:
        """Return the summary of the snapshots built from events, for `clwl load --json`."""
        last_snapshot, last_from = self.last
        return {
            "base": self.base,
            "snapshots": self.snapshots,
            "changes": self.changes,
            "events": self.events,
            "elsewhere": self.elsewhere,
            "last": last_snapshot,
            "last_from": format_timestamp(last_from),
            "clocks": [difference._asdict() for difference in self.clocks],
        }


@dataclass(slots=True)
class Timeline:
    """A series of snapshots that events extend.

    Attributes:
        line: the snapshots that exist already.
    """

    lake: Lake
    line: SnapshotLine
    options: TimelineOptions
    _update: TimelineUpdate | None = None

    def reject_unusable_events(self, files: Iterable[LoadFile]) -> None:
        """Reject the files' channel and configuration events that are out of order or too old."""
        for file in files:
            for table in (STATUS_EVENTS, CONFIG_EVENTS):
                rows = file.rows.get(table.name)
                if rows is None:
                    continue
                rejects = self._find_unusable_events(rows.to_pylist())
                file.add_rejects(rejects[index] for index in sorted(rejects))
                usable = [index for index in range(rows.num_rows) if index not in rejects]
                file.rows[table.name] = rows.take(pa.array(usable, pa.int64()))

    def _find_unusable_events(
        self, events: Sequence[Mapping[str, Any]]
    ) -> dict[int, RejectedRecord]:
        """Return a reject, by index, for each MQ event that is out of order or too old to apply."""
        reasons = _explain_events_out_of_order(events)
        # An event from before the lake's first snapshot has nothing to be applied to.
        oldest = snapshot_catalog(self.lake).refs[0]
        for index, event in enumerate(events):
            if to_epoch_micros(event[AT]) < oldest.valid_from:
                reasons.setdefault(
                    index,
                    f"the event is earlier than snapshot {oldest.snapshot_id}, so it cannot be "
                    "applied. To include it, ingest an earlier snapshot",
                )
        return {index: _event_reject(events[index], why) for index, why in reasons.items()}

    def plan_snapshots(self, new: Mapping[str, pa.Table]) -> TimelineSummary:
        """Compute, without writing, the topology snapshots that stored and new MQ events produce.

        `new` has the load's rows by table. The plan is remembered for `write_snapshots`.

        Raises:
            LakeStateError: a snapshot with the name of one of them already exists.
        """
        base = self.options.base
        successor = self.line.successor
        events = Events(self.lake, new)
        period = snapshot_periods(self.lake)[base]
        update = plan_timeline(self.lake, period, events, self.options.step)
        self._update = update

        # `kept` are the stored steps that stay. `update.events` has the events after them, each
        # with whether the base has its channel.
        steps = [(step.snapshot_id, step.valid_from) for step in (*update.kept, *update.added)]
        applied = sum(is_known for _, is_known in update.events)
        channel_starts = _channel_start_times(event for event, _ in update.events)
        return TimelineSummary(
            base=base,
            snapshots=len(update.added),
            changes=sum(len(step.changes) for step in update.added),
            events=applied,
            elsewhere=len(update.events) - applied,
            last=steps[-1] if steps else (base, from_epoch_micros(period.start)),
            clocks=clock_differences(channel_starts, update.senders),
            # These events are later than the timeline's end, where the successor takes over.
            left=int((events.times >= period.end).sum()),
            left_to=None if successor is None else successor.snapshot_id,
        )

    def write_snapshots(self) -> None:
        """Store the snapshots that `plan_snapshots` computed."""
        if self._update:
            self._update.write(self.lake)


def begin_timeline(lake: Lake, options: TimelineOptions) -> Timeline:
    """Return a builder that derives topology snapshots from MQ events, starting at `options.base`.

    Raises:
        MissingLakeError: the lake has no snapshots.
        MissingSnapshotError: the snapshot does not exist.
        InputError: it is only partly written.
        LakeStateError: routing does not use it.
        UsageError: it is not the first of its timeline.
    """
    line = read_timeline(lake, options.base)
    # The root is the base snapshot. Routing skips it if it is quarantined.
    if not line.root.is_valid:
        raise LakeStateError(
            f"cannot use snapshot '{options.base}' of {lake.root} for --timeline, because it is "
            f"{line.root.status}. Run `clwl validate` to see which checks it fails"
        )
    return Timeline(lake, line, options)


def _channel_start_times(
    events: Iterable[Mapping[str, Any]],
) -> dict[tuple[str, str], list[datetime]]:
    """Return the times of the RUNNING events, by (queue manager, channel)."""
    starts: dict[tuple[str, str], list[datetime]] = defaultdict(list)
    for event in events:
        if event.get(c.STATUS) == "RUNNING":
            starts[event[c.QMGR], event[c.CHANNEL]].append(event[AT])
    return starts


def _explain_out_of_order(qmgr: str, timestamp: str, *, is_ahead: bool) -> str:
    """Return the reason for rejecting an event whose timestamp is out of order."""
    if is_ahead:
        return (
            f"the clock of {qmgr} jumped forward: a later event in the file has the timestamp "
            f"{timestamp}, so --timeline cannot place this event"
        )
    return (
        f"the clock of {qmgr} was set back, or the file is not in order: an earlier event in the "
        f"file has the timestamp {timestamp}, so --timeline cannot place this event"
    )


def _event_reject(event: Mapping[str, Any], why: str) -> RejectedRecord:
    """Build the record of a rejected MQ event: its line, a short description and the reason."""
    # An event's source has the form FILE:LINE.
    _, _, line = str(event[c.SOURCE] or "").rpartition(":")
    columns = (c.CHANNEL, c.STATUS, c.OBJECT_TYPE, c.OBJECT_NAME, "change")
    details = [str(event[column]) for column in columns if event.get(column)]
    text = " ".join([event[c.QMGR], format_timestamp(event[AT]), *details])
    return RejectedRecord(int(line) if line.isdigit() else 0, text, why)
