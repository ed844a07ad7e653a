"""Find the times at which a change of channel status replaces one plan with another.

Where a timeline's snapshots differ only in channel status, all their messages request the plans of
the first, the *head*. When a channel of a plan changes status, another plan replaces it: that of
the timeline's first snapshot in which its channels had those statuses.

Source: SEMANTICS 3 and 4 (status, rules 8 to 11), C1 (resets).
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import pairwise
from typing import Final, NamedTuple

import pyarrow.compute as pc

from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.mq.vocabulary import DEFAULT_STATUS, ChannelType, status_tier
from clwl_spark.routing.planning.plan_ids import spark_hash
from clwl_spark.routing.plans.snapshot_paths import timeline_heads
from clwl_spark.rows import Row, group_by
from clwl_spark.snapshots.catalog import SnapshotRef
from clwl_spark.snapshots.history_resets import AVAILABLE_TIER
from clwl_spark.snapshots.table_source import TableSource, column_tuples
from clwl_spark.spark.conf import broadcast
from clwl_spark.spark.frames import frame_from_rows, to_arrow
from clwl_spark.tables import CHANNEL_STATUS, ROUTE_CANDIDATES, SNAPSHOT_CHANGES
from clwl_spark.tables import columns as c
from clwl_spark.tables.topology import ROW_KEY, ROW_VALUES, parse_changed_row

RemoteChannel = tuple[str, str]
"""(queue manager, channel): a CLUSRCVR whose status a sender sees."""
StatusHistory = Sequence[tuple[int, str]]
"""A channel's (snapshot index, status from there on), starting with its status in the head."""
_SeenChannel = tuple[str, RemoteChannel]
"""A cluster channel, after the queue manager that reports its status."""

_STATUS_COLUMNS: Final = (c.SNAPSHOT_ID, c.QMGR, c.CHANNEL, c.CHLTYPE, c.REMOTE_QMGR, c.STATUS)


class PlanChange(NamedTuple):
    """The time from which another plan replaces a plan of a timeline's head.

    Attributes:
        plan_id: the plan in the head.
        since: in microseconds.
        request: the same request, in the snapshot whose plan applies from then on.
        statuses: of the plan's channels that ever change.
    """

    plan_id: int
    since: int
    request: Request
    statuses: tuple[tuple[RemoteChannel, str], ...]

    @property
    def to(self) -> int:
        """The ID of the plan that applies from then on."""
        return spark_hash(self.request)


class Recovery(NamedTuple):
    """The cluster channels that become available to a sender between two snapshots."""

    qmgr: str
    snapshot_id: str
    previous_id: str
    channels: frozenset[RemoteChannel]

    @property
    def reset_key(self) -> tuple[str, str, str]:
        """The key of its row in `snapshot_resets`."""
        return self.qmgr, self.snapshot_id, self.previous_id


@dataclass(frozen=True, slots=True)
class PlanTimeline:
    """A head and the snapshots that continue it.

    Attributes:
        statuses: by sender, the channels whose status changes.
    """

    refs: tuple[SnapshotRef, ...]
    statuses: Mapping[str, Mapping[RemoteChannel, StatusHistory]]

    def steps(
        self, plan_id: int, request: Request, channels: Iterable[RemoteChannel]
    ) -> Iterator[PlanChange]:
        histories = self.statuses.get(request.qmgr, {})
        current: dict[RemoteChannel, str] = {}
        changes: dict[int, dict[RemoteChannel, str]] = defaultdict(dict)
        for channel in sorted(histories.keys() & channels):
            (_, head_status), *later = histories[channel]
            current[channel] = head_status
            for index, status in later:
                changes[index][channel] = status

        # Statuses that have occurred before reuse the plan of the snapshot that first had them.
        first_index_of = {tuple(current.items()): 0}
        index_in_force = 0
        for index in sorted(changes):
            current |= changes[index]
            statuses = tuple(current.items())
            first_index = first_index_of.setdefault(statuses, index)
            if first_index != index_in_force:
                later_request = request._replace(snapshot_id=self.refs[first_index].snapshot_id)
                yield PlanChange(plan_id, self.refs[index].valid_from, later_request, statuses)
                index_in_force = first_index

    def recoveries(self) -> Iterator[Recovery]:
        recovered: dict[tuple[str, int], set[RemoteChannel]] = defaultdict(set)
        for qmgr, histories in self.statuses.items():
            for channel, history in histories.items():
                for (_, previous_status), (index, status) in pairwise(history):
                    if _is_available(status) and not _is_available(previous_status):
                        recovered[qmgr, index].add(channel)

        for (qmgr, index), channels in sorted(recovered.items()):
            snapshot_id = self.refs[index].snapshot_id
            previous_id = self.refs[index - 1].snapshot_id
            yield Recovery(qmgr, snapshot_id, previous_id, frozenset(channels))


class _StatusRow(NamedTuple):
    """A row of `channel_status`, or its removal by a snapshot."""

    qmgr: str
    channel: str
    channel_type: str
    remote_qmgr: str
    status: str
    is_removed: bool

    @classmethod
    def of(cls, row: Row, *, is_removed: bool = False) -> "_StatusRow":
        status = row.get(c.STATUS) or DEFAULT_STATUS
        return cls(
            row[c.QMGR], row[c.CHANNEL], row[c.CHLTYPE], row[c.REMOTE_QMGR], status, is_removed
        )

    @property
    def seen_channel(self) -> _SeenChannel | None:
        """The cluster channel that it is about; None for a CLUSSDR to its own queue manager."""
        if self.channel_type != ChannelType.CLUSSDR.value:
            return self.qmgr, (self.qmgr, self.channel)
        if self.remote_qmgr == self.qmgr:
            return None
        return self.qmgr, (self.remote_qmgr, self.channel)


@dataclass(frozen=True)
class PlanTimelines:
    lake: TableSource
    refs: Sequence[SnapshotRef]

    @cached_property
    def heads(self) -> dict[str, str]:
        """The head of each snapshot that changes only channel status."""
        heads = timeline_heads(self.refs)
        return {ref.snapshot_id: heads[ref.snapshot_id] for ref in self.refs if ref.continues}

    @cached_property
    def by_head(self) -> dict[str, PlanTimeline]:
        """The timelines that have more than one snapshot."""
        if not self.heads:
            return {}
        refs_by_head = group_by(
            self.refs, lambda ref: self.heads.get(ref.snapshot_id, ref.snapshot_id)
        )

        stored = self.lake.in_memory(SNAPSHOT_CHANGES.name, c.SNAPSHOT_ID, list(self.heads))
        changes: dict[str, list[_StatusRow]] = defaultdict(list)
        for change in stored.filter(pc.field(c.TABLE) == CHANNEL_STATUS.name).to_pylist():
            row = parse_changed_row(CHANNEL_STATUS, change[ROW_KEY], change[ROW_VALUES])
            is_removed = change[ROW_VALUES] is None
            changes[change[c.SNAPSHOT_ID]].append(_StatusRow.of(row, is_removed=is_removed))
        changed_channels = {(row.qmgr, row.channel) for rows in changes.values() for row in rows}
        head_rows = self._read_head_statuses(changed_channels)
        return {
            head: PlanTimeline(tuple(refs), _status_histories(refs, head_rows[head], changes))
            for head, refs in refs_by_head.items()
            if len(refs) > 1
        }

    def steps(
        self, requests: Mapping[int, Request], channels: Mapping[int, Collection[RemoteChannel]]
    ) -> list[PlanChange]:
        """List the steps of the plans that belong to a head. Both arguments are by plan ID."""
        steps: list[PlanChange] = []
        for plan_id, request in requests.items():
            timeline = self.by_head.get(request.snapshot_id)
            if timeline is not None:
                steps += timeline.steps(plan_id, request, channels.get(plan_id, ()))
        return steps

    def _read_head_statuses(
        self, channels: Collection[tuple[str, str]]
    ) -> defaultdict[str, list[_StatusRow]]:
        by_head: defaultdict[str, list[_StatusRow]] = defaultdict(list)
        if not channels:
            return by_head
        heads = list(dict.fromkeys(self.heads.values()))
        keys = frame_from_rows(
            self.lake.spark, sorted(channels), f"{c.QMGR} string, {c.CHANNEL} string"
        )
        statuses = self.lake.read_or_empty(CHANNEL_STATUS.name, c.SNAPSHOT_ID, heads)
        matching = statuses.join(broadcast(keys), [c.QMGR, c.CHANNEL], "left_semi")
        for row in to_arrow(matching.select(*_STATUS_COLUMNS)).to_pylist():
            by_head[row[c.SNAPSHOT_ID]].append(_StatusRow.of(row))
        return by_head


def candidate_channels(
    source: TableSource, plan_ids: Iterable[int]
) -> dict[int, set[RemoteChannel]]:
    names = (c.PLAN_ID, c.DEST_QMGR, c.CHANNEL)
    candidates = source.in_memory(ROUTE_CANDIDATES.name, c.PLAN_ID, list(plan_ids), names=names)
    channels: dict[int, set[RemoteChannel]] = defaultdict(set)
    for plan_id, dest_qmgr, channel in column_tuples(candidates, *names):
        channels[plan_id].add((dest_qmgr, channel))
    return channels


def _is_available(status: str) -> bool:
    return status_tier(status) == AVAILABLE_TIER


class _ChannelInstances:
    """The statuses of cluster channels' instances at one point of a timeline."""

    def __init__(self) -> None:
        self._statuses: dict[_SeenChannel, dict[tuple[str, str], str]] = defaultdict(dict)

    def apply(self, rows: Iterable[_StatusRow]) -> None:
        for row in rows:
            if row.seen_channel is None:
                continue
            instances = self._statuses[row.seen_channel]
            instance = (row.channel_type, row.remote_qmgr)
            if row.is_removed:
                instances.pop(instance, None)
            else:
                instances[instance] = row.status

    def best_status(self, channel: _SeenChannel) -> str:
        """Return the best status among a channel's instances; ties are broken alphabetically."""
        statuses = sorted(self._statuses[channel].values())
        return min(statuses, key=status_tier, default=DEFAULT_STATUS)


def _seen_channels(rows: Iterable[_StatusRow]) -> set[_SeenChannel]:
    return {row.seen_channel for row in rows if row.seen_channel is not None}


def _status_histories(
    refs: Sequence[SnapshotRef],
    head_rows: Iterable[_StatusRow],
    changes: Mapping[str, Sequence[_StatusRow]],
) -> dict[str, dict[RemoteChannel, StatusHistory]]:
    """Return, by sender, the history of each cluster channel whose status varies in a timeline."""
    changes_by_index = [changes.get(ref.snapshot_id, ()) for ref in refs]
    changed_channels = _seen_channels(row for rows in changes_by_index for row in rows)
    instances = _ChannelInstances()
    instances.apply(head_rows)
    histories = {seen: [(0, instances.best_status(seen))] for seen in sorted(changed_channels)}

    for index, rows in enumerate(changes_by_index[1:], start=1):
        instances.apply(rows)
        for seen in _seen_channels(rows):
            status = instances.best_status(seen)
            _, previous_status = histories[seen][-1]
            if status != previous_status:
                histories[seen].append((index, status))

    by_sender: dict[str, dict[RemoteChannel, StatusHistory]] = defaultdict(dict)
    for (sender, channel), history in histories.items():
        if len(history) > 1:
            by_sender[sender][channel] = history
    return by_sender
