"""The handles that receiving channels keep open, so that DEFBIND(OPEN) binds all their messages.

Unlike applications' handles, their number depends only on the estate. So the transition table
numbers them in advance.

Source: SEMANTICS 6, P51.
"""

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

import numpy as np
import pyarrow.compute as pc

from clwl_spark.mq.algorithm.choose import NOT_CHOSEN
from clwl_spark.mq.algorithm.walk import NO_CHANNEL, PAIR, Crossings, Handles
from clwl_spark.routing.arrow_rows import as_tuples, numbered
from clwl_spark.routing.paths.network import Network, cached_per_network
from clwl_spark.routing.state import ChannelHandle, RoutingState
from clwl_spark.routing.stored_bindings import Route
from clwl_spark.snapshots.catalog import SnapshotRef
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.tables import CHANNEL_STATUS, MESSAGE_CHANNEL_STATUS
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import FIRST, SECOND

_DEFAULT_DISCINT: Final = 6_000
_LONGEST_DISCINT: Final = 999_999
_ENDED: Final = ("RETRYING", "STOPPED")
_SNAPSHOTS_AT_ONCE: Final = 50


class Place(NamedTuple):
    """A queue manager, and the two names that are opened on it."""

    qmgr: str
    object_name: str
    object_qmgr: str


class Instance(NamedTuple):
    """A channel between two queue managers. A CLUSRCVR has an instance for each sender."""

    sender: str
    channel: str
    receiver: str


class ChannelUse(NamedTuple):
    """The channel that a leg crosses, in the snapshot at `position`, and its `idle_limit`."""

    instance: Instance
    position: int
    idle: int


@cached_per_network
def idle_limit(network: Network, qmgr: str, channel: str) -> int:
    """Return a channel's DISCINT in microseconds. 0, for never, counts as the highest value."""
    text = network.attribute(qmgr, "channel", channel, "DISCINT") or ""
    seconds = int(text) if text.isdecimal() else _DEFAULT_DISCINT
    return min(seconds or _LONGEST_DISCINT, _LONGEST_DISCINT) * SECOND


def last_stops(
    source: TableSource, refs: Sequence[SnapshotRef], uses: Collection[ChannelUse]
) -> dict[ChannelUse, int]:
    """Return the start of the latest earlier snapshot in which each channel had ended, or FIRST.

    Stops before a channel's idle limit are not read, because they change nothing.
    """
    if not uses:
        return {}
    since = min(refs[use.position].valid_from - use.idle for use in uses)
    first = bisect_left(refs, since, key=lambda ref: ref.valid_from)
    end = max(use.position for use in uses)
    reported = _read_stops(source, refs[first:end])
    instances = {use.instance for use in uses}
    stops_of = {instance: _stops_of(instance, reported) for instance in instances}

    latest = {}
    for use in uses:
        stops = stops_of[use.instance]
        earlier_count = bisect_left(stops, refs[use.position].valid_from)
        latest[use] = stops[earlier_count - 1] if earlier_count else FIRST
    return latest


def _read_stops(
    source: TableSource, refs: Sequence[SnapshotRef]
) -> dict[tuple[str, str, str], list[int]]:
    """Read when channels had ended, by (reporting queue manager, channel, partner or blank)."""
    names = (c.SNAPSHOT_ID, c.QMGR, c.CHANNEL, c.REMOTE_QMGR)
    stops = defaultdict(list)
    for start in range(0, len(refs), _SNAPSHOTS_AT_ONCE):
        part = refs[start : start + _SNAPSHOTS_AT_ONCE]
        times = {ref.snapshot_id: ref.valid_from for ref in part}
        for table in (CHANNEL_STATUS, MESSAGE_CHANNEL_STATUS):
            rows = source.in_memory(
                table.name, c.SNAPSHOT_ID, list(times), names=(*names, c.STATUS)
            )
            ended = rows.filter(pc.field(c.STATUS).isin(_ENDED)).select(names)
            for snapshot_id, qmgr, channel, partner in as_tuples(ended):
                stops[qmgr, channel, partner or ""].append(times[snapshot_id])
    return stops


def _stops_of(instance: Instance, reported: Mapping[tuple[str, str, str], list[int]]) -> list[int]:
    sender, channel, receiver = instance
    stops: list[int] = []
    for qmgr, partner in ((sender, receiver), (receiver, sender)):
        stops += reported.get((qmgr, channel, partner), ())
        # A status without a partner applies to all instances of the channel.
        stops += reported.get((qmgr, channel, ""), ())
    return sorted(stops)


@dataclass(frozen=True, slots=True)
class HandleTable:
    """The kernel's `Crossings`, and what their numbers stand for."""

    crossings: Crossings
    channels: Mapping[Instance, int]
    handles: Mapping[tuple[Instance, Place], int]
    routes: Sequence[tuple[str, Route]]

    @classmethod
    def of(
        cls,
        uses: Sequence[ChannelUse | None],
        routes: Sequence[tuple[str, Route] | None],
        stops: Mapping[ChannelUse, int],
        handles: Collection[tuple[Instance, Place]],
        places: Mapping[Place, int],
    ) -> "HandleTable":
        """Build it from each leg's channel, and the queue manager and route of its handle."""
        channel_numbers = numbered(sorted({use.instance for use in stops}))
        route_numbers = numbered(sorted({route for route in routes if route}))
        handle_by_pair = {
            channel_numbers[instance] * PAIR + places[place]: (instance, place)
            for instance, place in handles
        }
        pairs = sorted(handle_by_pair)
        handle_numbers = numbered(handle_by_pair[pair] for pair in pairs)

        use_rows = [
            (channel_numbers[use.instance], use.idle, stops[use]) if use else (NO_CHANNEL, 0, FIRST)
            for use in uses
        ]
        # The copy makes each column contiguous, as the kernel needs it.
        channel, idle, stopped = np.array(use_rows, np.int64).reshape(-1, 3).T.copy()
        leg_routes = [route_numbers[route] if route else NOT_CHOSEN for route in routes]
        crossings = Crossings(
            channel=channel,
            idle=idle,
            stopped=stopped,
            route=np.array(leg_routes, np.int64),
            handles=np.array(pairs, np.int64),
        )
        return cls(crossings, channel_numbers, handle_numbers, list(route_numbers))


class OpenHandles:
    """The channels' handles during a batch. It also carries those that the batch cannot use.

    Attributes:
        arrays: the state that the kernel changes.
    """

    def __init__(self, table: HandleTable, states: Mapping[str, RoutingState]) -> None:
        channels = dict(table.channels)
        handles = dict(table.handles)
        routes = numbered(table.routes)

        # What only the stored states know is numbered after what the table has.
        last_turns: dict[int, int] = {}
        kept_routes: dict[int, int] = {}
        for qmgr, state in states.items():
            for stored in state.channel_handles:
                instance = Instance(stored.sender, stored.channel, qmgr)
                place = Place(qmgr, stored.object_name, stored.object_qmgr)
                channel = channels.setdefault(instance, len(channels))
                handle = handles.setdefault((instance, place), len(handles))
                last_turns[channel] = stored.last_turn
                kept_routes[handle] = routes.setdefault((qmgr, stored.route), len(routes))

        self.arrays = Handles(
            last_turn=np.full(len(channels), FIRST, np.int64),
            starts=np.zeros(len(channels), np.int64),
            route=np.full(len(handles), NOT_CHOSEN, np.int64),
            opened_in=np.zeros(len(handles), np.int64),
        )
        self.arrays.last_turn[list(last_turns)] = list(last_turns.values())
        self.arrays.route[list(kept_routes)] = list(kept_routes.values())

        self._channels = channels
        self._routes = [route for _, route in routes]
        self._by_qmgr: dict[str, list[tuple[Instance, Place, int]]] = defaultdict(list)
        for (instance, place), handle in handles.items():
            self._by_qmgr[place.qmgr].append((instance, place, handle))

    def of(self, qmgr: str, now: int) -> tuple[ChannelHandle, ...]:
        """Return the handles on a queue manager that can still be open."""
        arrays = self.arrays
        still_open = []
        for instance, place, handle in sorted(self._by_qmgr[qmgr]):
            channel = self._channels[instance]
            last_turn = int(arrays.last_turn[channel])
            has_restarted = arrays.opened_in[handle] != arrays.starts[channel]
            has_timed_out = now - last_turn > _LONGEST_DISCINT * SECOND
            if arrays.route[handle] == NOT_CHOSEN or has_restarted or has_timed_out:
                continue
            still_open.append(
                ChannelHandle(
                    sender=instance.sender,
                    channel=instance.channel,
                    object_name=place.object_name,
                    object_qmgr=place.object_qmgr,
                    last_turn=last_turn,
                    route=self._routes[arrays.route[handle]],
                )
            )
        return tuple(still_open)
