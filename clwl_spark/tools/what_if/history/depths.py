"""How deep the transmission queues of a replay get.

A `ChannelHistory` identifies a snapshot by its position in time order.
"""

import math
from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

import pyarrow as pa

from clwl_spark.lakehouse.backlogs.channels import ChannelHistory
from clwl_spark.lakehouse.backlogs.rows import in_microseconds
from clwl_spark.lakehouse.store.time_ranges import END, TimeRanges
from clwl_spark.rows import Row
from clwl_spark.tables import QUEUE_STATUS
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import (
    HELD_PATH_ID,
    IS_OVER_LIMIT,
    LEFT_AT,
    PART,
    REACHED_AT,
    WAIT_END,
    WAIT_OBJECT,
    Part,
    WaitEnd,
)
from clwl_spark.tables.counts import FIRST_PUT, WEIGHT
from clwl_spark.tables.hops import AT_QMGR
from clwl_spark.tables.timestamps import optional_datetime, optional_timestamp
from clwl_spark.tools.what_if.history.series import Stage


class Stay(NamedTuple):
    """Messages that reach a queue under one snapshot, from `since` on, and leave it together.

    Attributes:
        is_over_limit: they would have been refused if an outage of unknown length lasted.
        cause: the object at fault.
    """

    since: int
    until: int
    messages: int
    is_refused: bool
    is_over_limit: bool
    cause: str


Stays = Mapping[tuple[str, str], Sequence[Stay]]
"""By queue manager and transmission queue."""


@dataclass(frozen=True, slots=True)
class QueueDepth:
    """A transmission queue on which messages wait.

    Attributes:
        maxdepth: None = the snapshot does not show it.
        full_at: when it first has no room for a message; None = never.
        needed: its greatest depth if no queue refuses a message.
    """

    qmgr: str
    xmitq: str
    maxdepth: int | None
    full_at: int | None
    needed: int

    def to_json(self) -> Row:
        full_at = optional_timestamp(optional_datetime(self.full_at), "seconds")
        return {
            c.QMGR: self.qmgr,
            c.XMITQ: self.xmitq,
            "maxdepth": self.maxdepth,
            "full_at": full_at,
            "maxdepth_needed": self.needed,
        }


def list_stays(history: ChannelHistory, path_rows: Sequence[Row], counts: pa.Table) -> Stays:
    """List when messages waited on each transmission queue.

    `path_rows` are rows of `held_paths`, which give the waits. `counts` are rows of `held_counts`,
    which give the number of messages on each path.
    """
    sums = counts.group_by(HELD_PATH_ID).aggregate([(WEIGHT, "sum"), (FIRST_PUT, "min")])
    by_path = {row[HELD_PATH_ID]: row for row in in_microseconds(sums).to_pylist()}
    stays = defaultdict(list)
    for wait in path_rows:
        if wait[PART] != Part.WAIT:
            continue
        count = by_path[wait[HELD_PATH_ID]]
        # A null REACHED_AT means that the wait began at the put. A null LEFT_AT means that it has
        # not ended.
        since = wait.get(REACHED_AT) or count[f"{FIRST_PUT}_min"]
        is_refused = wait[WAIT_END] == WaitEnd.REFUSED
        left_at = wait.get(LEFT_AT) or END
        stay = Stay(
            since=since,
            until=since if is_refused else left_at,
            messages=count[f"{WEIGHT}_sum"],
            is_refused=is_refused,
            is_over_limit=bool(wait.get(IS_OVER_LIMIT)),
            cause=wait[WAIT_OBJECT],
        )
        # Several queue managers put to a shared transmission queue, so list it under the first.
        owner = history.hosts(wait[AT_QMGR], wait[c.XMITQ], history.in_force(since))[0]
        stays[owner, wait[c.XMITQ]].append(stay)
    return dict(stays)


def measure_queues(
    history: ChannelHistory, stays: Stays, unlimited: Stays, times: TimeRanges
) -> list[QueueDepth]:
    """Return the limit and the needed depth of each queue on which messages wait in `times`.

    `unlimited` has the stays that there would be if no queue refused a message. The queues are
    sorted by when they fill, and then deepest first.
    """
    queues = []
    for queue in sorted({*stays, *unlimited}):
        backlog = _backlogs_during(unlimited.get(queue) or stays[queue], times)
        if not backlog:
            continue
        # Find when the queue first has no room for a message during the backlog.
        start = min(stay.since for stay in backlog)
        departures = {stay.until for stay in backlog}
        end = max(departures)
        full = (
            stay.since
            for stay in stays.get(queue, ())
            if (stay.is_refused or stay.is_over_limit) and start <= stay.since <= end
        )
        full_at = min(full, default=None)

        # A queue is deepest just before some messages leave it.
        needed, deepest_at = max(
            (_total_depth(history, queue, backlog, at), at) for at in departures
        )
        # MAXDEPTH can change, so report the one in force when the queue fills, or else when it
        # reaches its greatest depth.
        last_arrival = max(
            (stay.since for stay in backlog if stay.since < deepest_at), default=start
        )
        limit = history.capacity(*queue, history.in_force(full_at or last_arrival)).limit
        maxdepth = None if limit == math.inf else int(limit)
        queues.append(QueueDepth(*queue, maxdepth, full_at, needed))
    return sorted(queues, key=lambda depth: (depth.full_at or END, -depth.needed))


def _backlogs_during(stays: Sequence[Stay], times: TimeRanges) -> list[Stay]:
    """Return the stays of one queue that are part of a backlog during `times`.

    A backlog can outlast `times`. Messages that join it until it clears are included, because they
    add to the depth that the queue needs.
    """
    not_yet_left = [stay for stay in stays if stay.until > times.start]
    # A backlog that begins within the times lasts until its last message has left.
    end = max([times.end, *(stay.until for stay in not_yet_left if stay.since < times.end)])
    return [stay for stay in not_yet_left if stay.since < end]


def _total_depth(
    history: ChannelHistory, queue: tuple[str, str], stays: Sequence[Stay], time: int
) -> int:
    """Return a queue's depth just before a time, including messages that are not in the replay.

    A capture's depth can include such messages. The result is the greater of the replay's own
    depth, and the captured depth plus the messages that have arrived since (SEMANTICS P65).
    Each of the `stays` is a number of messages, with the times at which they arrive and leave.
    """
    depths = [_depth(stays, time)]
    # Use the capture that was in force when the messages that leave now arrived. `capacity` has
    # that capture's depth, and its position in the history.
    positions = {history.in_force(stay.since) for stay in stays if stay.until == time}
    for position in positions:
        capacity = history.capacity(*queue, position)
        joined = [stay for stay in stays if stay.since >= history.times[capacity.capture]]
        depths.append(capacity.depth + _depth(joined, time))
    return max(depths)


def _depth(stays: Sequence[Stay], time: int) -> int:
    """Count the messages that are on a queue just before a time."""
    return sum(stay.messages for stay in stays if stay.since < time <= stay.until)


def with_shifted_depths(stages: Sequence[Stage], real: Stays, other: Stays) -> list[Stage]:
    """Return the stages with each captured CURDEPTH reduced by the messages that no longer wait.

    A captured depth includes the messages that really waited (`real`). If fewer wait in the replay
    (`other`), the queue would seem too full. With an empty `other`, all real waits are subtracted.

    A depth is never raised. The stages that follow a capture get the same correction as it does.
    """
    shifted = []
    shifts: dict[tuple[str, str], int] = {}
    for stage in stages:
        if stage.is_capture:
            shifts = {
                queue: _depth(other.get(queue, ()), stage.start) - _depth(stays, stage.start)
                for queue, stays in real.items()
            }
        shifted.append(_with_lower_depths(stage, shifts))
    return shifted


def _with_lower_depths(stage: Stage, shifts: Mapping[tuple[str, str], int]) -> Stage:
    """Return a stage with the negative shifts added to the CURDEPTH of their queues."""
    statuses = stage.tables[QUEUE_STATUS.name]
    rows = statuses.to_pylist() if any(shifts.values()) else []
    is_lowered = False
    for row in rows:
        shift = shifts.get((row[c.QMGR], row[c.QUEUE]), 0)
        # The simulation counts any additional messages itself.
        if row[c.CURDEPTH] and shift < 0:
            row[c.CURDEPTH] = max(row[c.CURDEPTH] + shift, 0)
            is_lowered = True
    if not is_lowered:
        return stage
    return stage.with_tables({QUEUE_STATUS.name: pa.Table.from_pylist(rows, statuses.schema)})
