"""The put times that have to be followed again, and their paths.

Earlier messages matter only if their wait ends or changes. Otherwise they are just counted, so a
channel that stays down does not make each run slower.
"""

from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Collection, Mapping
from functools import cached_property
from itertools import product
from typing import Final, NamedTuple

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.mq.vocabulary import Disposition, Persistence
from clwl_spark.paths.channels import Link
from clwl_spark.pipeline.backlogs.channels import DOWN, ChannelHistory, Crossings, captured_backlogs
from clwl_spark.pipeline.backlogs.model import Backlog, Traits
from clwl_spark.pipeline.backlogs.routes import RouteCatalog, moves_away
from clwl_spark.pipeline.snapshots.fact_times import FactTimes
from clwl_spark.routing.links.hops import HopReader
from clwl_spark.rows import Row
from clwl_spark.snapshots.table_source import TableSource, select_rows
from clwl_spark.tables import HOP_ENDINGS, MESSAGE_CHANNEL_STATUS, MESSAGE_CHANNELS
from clwl_spark.tables import backlogs as b
from clwl_spark.tables import columns as c
from clwl_spark.tables import counts as k
from clwl_spark.tables import hops as j
from clwl_spark.tables.timestamps import FIRST
from clwl_spark.tables.waiting import IneligibleReason

_HOLDING: Final = (Disposition.WAITING.value, Disposition.BLOCKING.value)
_ELIGIBLE: Final = (
    b.StayReason.STILL_FAVOURED,
    b.StayReason.CHANNEL_STOPPED,
    b.StayReason.CHANNEL_NOT_STOPPED,
    IneligibleReason.IN_DOUBT,
)
_OF_OUTAGE: Final = (b.WAIT_CHANNEL, b.NEXT_QMGR, b.CHANNEL_STATE, b.DOWN_SINCE, b.DOWN_UNTIL)
SETTLED_AT: Final = "settled_at"
"""When a wait and its outage have both ended."""


def request_of(row: Row) -> Request:
    """Return a hop's put, without a snapshot."""
    return Request(
        "", *(row[x] for x in (j.AT_QMGR, c.OBJECT_TYPE, c.OBJECT_NAME, c.OBJECT_QMGR, c.VIA))
    )


def holding_endings(source: TableSource) -> list[int]:
    """Return the IDs of the endings with which a message waits or blocks a channel."""
    rows = source.in_memory(HOP_ENDINGS.name, names=(j.ENDING_ID, j.DISPOSITION))
    return [*select_rows(rows, j.DISPOSITION, _HOLDING)[j.ENDING_ID].to_pylist()]


def _read_endings(source: TableSource, ids: Collection[int]) -> dict[int, list[Row]]:
    endings = defaultdict(list)
    for row in (
        source.in_memory(HOP_ENDINGS.name, j.ENDING_ID, [*ids]).sort_by(j.ORDINAL).to_pylist()
    ):
        endings[row[j.ENDING_ID]].append(row)
    return endings


class EarlierWaits:
    """Checks stored waits against the snapshots after a time.

    `waits` are rows of `held_paths` with their messages' first_put and SETTLED_AT. Times are in
    microseconds.
    """

    def __init__(self, history: ChannelHistory, routes: RouteCatalog, waits: pa.Table) -> None:
        self._history, self._routes, self._waits = history, routes, waits

    def restart(self, since: int, *, has_new_evidence: bool) -> int:
        """Return the latest time, up to `since`, before which no put's result can change."""
        history = self._history
        since = self._boundary(since)
        if has_new_evidence and self._unfinished(since) and self._can_overflow(since):
            since = min(since, self._unconfirmed_since(since))
        while True:
            captures = (
                history.positions[x[c.SNAPSHOT_ID]]
                for x in captured_backlogs(history.source, history.catalog, since)
            )
            times = [history.times[history.capture_of(x - 1)] for x in captures]
            times += [x[k.FIRST_PUT] for x in self._unfinished(since) if self._changes(x, since)]
            earliest = min([since, *map(self._boundary, times)])
            if earliest == since and not self._routes.plan_missing():
                return since
            since = earliest

    def _unconfirmed_since(self, since: int) -> int:
        """Return how far back the evidence after a time can prove, or stop proving, an overflow."""
        history = self._history
        position = history.in_force(since)
        earliest = history.capture_of(position)
        waits = self._unfinished(since)
        refused = [wait[k.LAST_PUT] for wait in waits if wait[b.WAIT_END] == b.WaitEnd.REFUSED]
        last_refusal = max(refused, default=FIRST)
        for wait in waits:
            link = self._link(wait)
            outage = history.outage(link, position, was_down=wait[b.CHANNEL_STATE] in DOWN)
            is_proven = outage.lasted_until > since
            if is_proven or refused:
                confirmed = history.last_confirmed(link, position)
                # A refusal after the last proof rests on evidence that may have been withdrawn.
                if is_proven or last_refusal >= history.times[confirmed]:
                    earliest = min(earliest, confirmed)
        return history.times[earliest]

    def _boundary(self, time: int) -> int:
        """Round down to a time that no row of the counts spans."""
        start = self._history.times[self._history.in_force(time)]
        return max(time // k.BUCKET * k.BUCKET, start if start <= time else FIRST)

    def _unfinished(self, since: int, put_before: int | None = None) -> list[Row]:
        """Return the waits of earlier puts that, or whose outages, last beyond a time."""
        is_open = pc.field(SETTLED_AT) > since
        return [
            *self._waits.filter(
                is_open & (pc.field(k.FIRST_PUT) < (put_before or since))
            ).to_pylist()
        ]

    def _changes(self, wait: Row, since: int) -> bool:
        if any(
            (wait[x] or FIRST) > since
            for x in (b.REACHED_AT, b.LEFT_AT, b.DOWN_SINCE, b.DOWN_UNTIL)
        ):
            return True
        if wait[b.WAIT_END] == b.WaitEnd.REFUSED:  # The messages that fill the queue decide.
            return False
        history, link = self._history, self._link(wait)
        can_move = not wait[b.WAIT_END] and wait[b.STAY_REASON] in _ELIGIBLE
        later = [*history.later(link, history.in_force(since), (c.QMGR, link.dest))]
        if any(history.can_send(link, x, was_down=wait[b.CHANNEL_STATE] in DOWN) for x in later):
            return True
        return can_move and any(
            moves_away(history, self._routes, link, request_of(wait), x) for x in later
        )

    def _can_overflow(self, since: int) -> bool:
        depths: Counter[tuple[str, str]] = Counter()
        start = self._history.times[self._history.capture_of(self._history.in_force(since))]
        for x in (y for y in self._unfinished(start, since) if y[b.WAIT_END] != b.WaitEnd.REFUSED):
            depths[self._link(x)[:2]] += x[k.WEIGHT]
        capacities = {x: self._history.capacity(*x, self._history.in_force(since)) for x in depths}
        return any(depths[x] + y.depth >= y.limit for x, y in capacities.items())

    def backlogs(self, since: int) -> list[Backlog]:
        """Return the messages that wait throughout. `waits` must count only those before then."""
        history, backlogs = self._history, []
        waits = [x for x in self._unfinished(since) if not x[b.WAIT_END]]
        endings = _read_endings(history.source, {x[j.ENDING_ID] for x in waits})
        for x in sorted(waits, key=lambda x: x[b.REACHED_AT] or x[k.FIRST_PUT]):
            link, joined = self._link(x), history.in_force(x[b.REACHED_AT] or x[k.FIRST_PUT])
            ending = endings[x[j.ENDING_ID]][0] | {y: x[y] for y in _OF_OUTAGE}
            capture = history.capture_of(joined)
            backlogs.append(Backlog(link, x[k.WEIGHT], capture, ending, x[k.FIRST_PUT]))
        return backlogs

    def _link(self, wait: Row) -> Link:
        position = self._history.in_force(wait[b.REACHED_AT] or wait[k.FIRST_PUT])
        return self._history.link(wait, wait[b.NEXT_QMGR] or "", position)


class Traffic(NamedTuple):
    """The puts from `since` on: their hops in `paths`, and their counts by path and kind.

    Attributes:
        captures: the later ones whose depths limit its backlogs. A replay has none, because other
            messages wait in it than really did.
    """

    since: int
    paths: pa.Table
    counts: pa.Table
    has_groups: bool
    hop_limit: int
    crossings: Crossings
    captures: Mapping[str, FactTimes] = {}


class PeriodPaths:
    """Selects the paths that an outage can touch.

    Attributes:
        first: the position of the period's first snapshot.
        before_backlog: each queue manager and capture whose next one shows a backlog there.
        touched: the rows of `paths` by which the last selection was made.
        messages: by selected path.
    """

    def __init__(self, history: ChannelHistory, traffic: Traffic) -> None:
        self._history, self._traffic, self._paths = history, traffic, traffic.paths
        self.first, self.hop_limit = history.in_force(traffic.since), traffic.hop_limit
        self.crossings = traffic.crossings
        self.captures = traffic.captures
        self.plan_ids = self._paths[c.PLAN_ID].unique().drop_null().to_pylist()
        self.endings = _read_endings(
            history.source, self._paths[j.ENDING_ID].unique().drop_null().to_pylist()
        )
        self.before_backlog: set[tuple[str, int]] = set()
        self.touched, self.messages = self._paths[:0], Counter[int]()
        self._counts: dict[int, list[Row]] = {}
        self._unsent: set[tuple[str, str, int]] = set()
        for x in captured_backlogs(history.source, history.catalog, traffic.since):
            qmgr, end = x[c.QMGR], history.positions[x[c.SNAPSHOT_ID]]
            start, network = history.capture_of(end - 1), history.network(end)
            senders = (
                network.row(y, qmgr, c.CHANNEL, x[c.CHANNEL])
                for y in (MESSAGE_CHANNELS, MESSAGE_CHANNEL_STATUS)
            )
            name = next(filter(None, (y.get(c.XMITQ) for y in senders)), x[c.CHANNEL])
            self.before_backlog.update((y, start) for y in network.snapshot.hosts(qmgr, name))
            self._unsent.update((qmgr, name, y) for y in range(start, end))

    @cached_property
    def limits(self) -> list[int]:
        """The lengths above which a message's path can change."""
        history = self._history
        if not (longest := pc.max(self._traffic.counts[k.LONGEST]).as_py()):
            return []
        heads = sorted({history.paths_of.heads[x] for x in history.names[self.first :]})
        return sorted(
            {
                max(x, 0)
                for x in HopReader(history.source, history.paths_of).length_limits(heads)
                if x < longest
            }
        )

    def touching(self, queues: Collection[tuple[str, str, int]]) -> dict[int, list[Row]]:
        """Return the paths that wait or block, or use some (qmgr, channel or xmitq, position)."""
        paths, names = self._paths, self._history.names
        holding = [
            x for x, y in self.endings.items() if any(z[j.DISPOSITION] in _HOLDING for z in y)
        ]
        is_touched = pc.is_in(paths[j.ENDING_ID], pa.array(holding, pa.int64()))
        places = pa.array(
            (
                f"{host}\0{y}\0{names[z]}"
                for x, y, z in (*queues, *self._unsent)
                for host in self._history.hosts(x, y, z)
            ),
            pa.string(),
        )
        for name in (c.CHANNEL, c.XMITQ):
            own = pc.binary_join_element_wise(
                paths[j.AT_QMGR], paths[name], paths[c.SNAPSHOT_ID], "\0"
            )
            is_touched = pc.or_(is_touched, pc.is_in(own, places))
        self.touched = paths.filter(is_touched)
        # An identical put can have taken any other path of the same first plan.
        start = [c.SNAPSHOT_ID, j.FIRST_PLAN_ID]
        ids = (
            paths.select([k.PATH_ID, *start])
            .join(self.touched.select(start), start, join_type="left semi")[0]
            .unique()
            .to_pylist()
        )
        rows: dict[int, dict[int, Row]] = defaultdict(dict)
        for x in select_rows(paths, k.PATH_ID, ids).to_pylist():
            rows[x[k.PATH_ID]][x[k.STEP]] = x
        self._counts, self.messages = defaultdict(list), Counter()
        for x in select_rows(self._traffic.counts, k.PATH_ID, ids).to_pylist():
            self._counts[x[k.PATH_ID]].append(x)
            self.messages[x[k.PATH_ID]] += x[k.WEIGHT]
        ordered = {x: [y[z] for z in sorted(y)] for x, y in rows.items()}
        return dict(
            sorted(
                ordered.items(),
                key=lambda x: (self._history.positions[x[1][0][c.SNAPSHOT_ID]], x[0]),
            )
        )

    def traits(self, path: int) -> list[Traits]:
        """List what the messages on a selected path can be like."""
        flags = (False, True) if self._traffic.has_groups else (False,)
        traits: dict[Traits, None] = {}
        for x in self._counts[path]:
            bounds = (0, *k.LENGTH_BOUNDS)[x[k.LENGTH_CLASS]], x[k.LONGEST] or 0
            low, high = (bisect_left(self.limits, y) for y in bounds)
            lengths = [
                min([bounds[1], *self.limits[y : y + 1]]) if y else None
                for y in range(low, high + 1)
            ]
            traits |= dict.fromkeys(
                map(
                    Traits._make,
                    product([x[c.BIND]], flags, flags, [Persistence.of(x[c.PERSISTENT])], lengths),
                )
            )
        return sorted(traits, key=lambda x: (*x[:-1], x.length or 0))
