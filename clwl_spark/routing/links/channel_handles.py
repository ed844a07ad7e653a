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

from clwl_spark.mq.algorithm.choose import NOT_CHOSEN, Longs
from clwl_spark.mq.algorithm.walk import NO_CHANNEL, PAIR, Crossings, Handles
from clwl_spark.paths.network import Network, cached_per_network
from clwl_spark.routing.state import ChannelHandle, Route, RoutingState, as_tuples
from clwl_spark.snapshots.catalog import SnapshotRef
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.tables import CHANNEL_STATUS, MESSAGE_CHANNEL_STATUS
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import FIRST, SECOND

_DEFAULT_DISCINT: Final = 6_000
_LONGEST_DISCINT: Final = 999_999
_ENDED: Final = ("RETRYING", "STOPPED")
_SNAPSHOTS_AT_ONCE: Final = 50
Place = tuple[str, str, str]
"""A queue manager, and the two names that are opened on it."""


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
    since = min(refs[x.position].valid_from - x.idle for x in uses)
    first, end = bisect_left(refs, since, key=lambda x: x.valid_from), max(x.position for x in uses)
    names, stops = (c.SNAPSHOT_ID, c.QMGR, c.CHANNEL, c.REMOTE_QMGR), defaultdict(list)
    for start in range(first, end, _SNAPSHOTS_AT_ONCE):
        times = {x.snapshot_id: x.valid_from for x in refs[start:end][:_SNAPSHOTS_AT_ONCE]}
        for table in (CHANNEL_STATUS, MESSAGE_CHANNEL_STATUS):
            rows = source.in_memory(table.name, c.SNAPSHOT_ID, [*times], names=(*names, c.STATUS))
            ended = rows.filter(pc.field(c.STATUS).isin(_ENDED)).select(names)
            for snapshot_id, qmgr, channel, other in as_tuples(ended):
                stops[qmgr, channel, other or ""].append(times[snapshot_id])
    by_instance = {
        x: sorted(y for end in (x, x[::-1]) for y in (FIRST, *stops[end], *stops[*end[:2], ""]))
        for x in {x.instance for x in uses}
    }
    return {
        x: (own := by_instance[x.instance])[bisect_left(own, refs[x.position].valid_from, 1) - 1]
        for x in uses
    }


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
        channels = {x: at for at, x in enumerate(sorted({x.instance for x in stops}))}
        numbers = {x: at for at, x in enumerate(sorted({*filter(None, routes)}))}
        codes = sorted((channels[x] * PAIR + places[y], (x, y)) for x, y in handles)
        crossings = Crossings(
            np.array([channels[x.instance] if x else NO_CHANNEL for x in uses], np.int64),
            np.array([x.idle if x else 0 for x in uses], np.int64),
            np.array([stops[x] if x else FIRST for x in uses], np.int64),
            np.array([numbers[x] if x else NOT_CHOSEN for x in routes], np.int64),
            np.array([x for x, _ in codes], np.int64),
        )
        return cls(crossings, channels, {x: at for at, (_, x) in enumerate(codes)}, [*numbers])


class OpenHandles:
    """The channels' handles during a batch. It also carries those that the batch cannot use."""

    def __init__(self, table: HandleTable, states: Mapping[str, RoutingState]) -> None:
        channels, handles = {**table.channels}, {**table.handles}
        routes, stored = {x: at for at, x in enumerate(table.routes)}, []
        for qmgr, x in ((name, y) for name, state in states.items() for y in state.channel_handles):
            instance = Instance(x.sender, x.channel, qmgr)
            key = instance, (qmgr, x.object_name, x.object_qmgr)
            stored.append(
                (
                    channels.setdefault(instance, len(channels)),
                    x.last_turn,
                    handles.setdefault(key, len(handles)),
                    routes.setdefault((qmgr, x.route), len(routes)),
                )
            )
        self.arrays = Handles(*_filled(len(channels), FIRST), *_filled(len(handles), NOT_CHOSEN))
        for channel, last_turn, handle, route in stored:
            self.arrays.last_turn[channel], self.arrays.route[handle] = last_turn, route
        self._routes, self._by_qmgr = [*routes], defaultdict(list)
        for (instance, place), at in handles.items():
            self._by_qmgr[place[0]].append((*instance[:2], *place[1:], channels[instance], at))

    def of(self, qmgr: str, now: int) -> tuple[ChannelHandle, ...]:
        """Return the handles on a queue manager that can still be open."""
        last_turn, starts, route, opened_in = self.arrays
        return tuple(
            ChannelHandle._make((*names, int(last_turn[channel]), self._routes[route[at]][1]))
            for *names, channel, at in sorted(self._by_qmgr[qmgr])
            if route[at] != NOT_CHOSEN and opened_in[at] == starts[channel]
            if now - last_turn[channel] <= _LONGEST_DISCINT * SECOND
        )


def _filled(count: int, value: int) -> tuple[Longs, Longs]:
    return np.full(count, value, np.int64), np.zeros(count, np.int64)
