"""Decide from which put time messages have to be simulated again, and select their paths.

The *period* is the put times from `since` on. An earlier message is simulated again only if its
wait ends or changes. Otherwise it is just counted, so a channel that stays down does not make each
run slower.

Times are in microseconds.

A *wait* is a stored row of `held_paths` for messages on a transmission queue. Its WAIT_END says how
they left it, and is null while they stay.
"""

from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Collection, Mapping, Sequence
from functools import cached_property
from itertools import product
from typing import Final, NamedTuple

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.lakehouse.backlogs.channels import (
    DOWN,
    ChannelHistory,
    Crossings,
    captured_backlogs,
)
from clwl_spark.lakehouse.backlogs.model import Backlog, Traits
from clwl_spark.lakehouse.backlogs.routes import RouteCatalog, moves_away
from clwl_spark.lakehouse.backlogs.rows import (
    OUTAGE_CELLS,
    SETTLED_AT,
    is_doubt,
    read_endings,
    rows_by_path,
)
from clwl_spark.lakehouse.stored_snapshots.fact_times import FactTimes
from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.mq.vocabulary import Disposition, Persistence
from clwl_spark.routing.links.hops import HopReader
from clwl_spark.routing.paths.channels import Link
from clwl_spark.rows import Row, pick
from clwl_spark.snapshots.table_source import TableSource, select_rows
from clwl_spark.tables import HOP_ENDINGS, MESSAGE_CHANNEL_STATUS, MESSAGE_CHANNELS, PATHS
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import (
    CHANNEL_STATE,
    DOWN_SINCE,
    DOWN_UNTIL,
    LEFT_AT,
    NEXT_QMGR,
    REACHED_AT,
    STAY_REASON,
    WAIT_END,
    StayReason,
    WaitEnd,
)
from clwl_spark.tables.counts import (
    BUCKET,
    FIRST_PUT,
    LAST_PUT,
    LENGTH_BOUNDS,
    LENGTH_CLASS,
    LONGEST,
    PATH_ID,
    WEIGHT,
)
from clwl_spark.tables.hops import (
    AT_QMGR,
    DISPOSITION,
    ENDING_ID,
    FIRST_PLAN_ID,
    HAPPENS,
    SUBSCRIPTION,
)
from clwl_spark.tables.timestamps import FIRST
from clwl_spark.tables.waiting import IneligibleReason

_HOLDING: Final = (Disposition.WAITING.value, Disposition.BLOCKING.value)
_ELIGIBLE: Final = (
    StayReason.STILL_FAVOURED,
    StayReason.CHANNEL_STOPPED,
    StayReason.CHANNEL_NOT_STOPPED,
    IneligibleReason.IN_DOUBT,
)
"""The stay reasons of messages that a later snapshot can still reallocate."""


class _Place(NamedTuple):
    """A link in the snapshot at a position, by the name that a hop has for it.

    A hop names a cluster channel, but only the transmission queue of any other channel.
    """

    qmgr: str
    name: str
    position: int


def request_of(row: Row) -> Request:
    """Return a hop's put, without a snapshot."""
    return Request(
        snapshot_id="",
        qmgr=row[AT_QMGR],
        object_type=row[c.OBJECT_TYPE],
        object_name=row[c.OBJECT_NAME],
        object_qmgr=row[c.OBJECT_QMGR],
        via=row[c.VIA],
    )


def holding_endings(source: TableSource) -> list[int]:
    """Return the IDs of the endings with which a message waits or blocks a channel."""
    rows = source.in_memory(HOP_ENDINGS.name, names=(ENDING_ID, DISPOSITION))
    holding = select_rows(rows, DISPOSITION, _HOLDING)
    return list(holding[ENDING_ID].to_pylist())


def _queued_at(wait: Row) -> int:
    # REACHED_AT is null unless an earlier wait has delayed the messages.
    return int(wait[REACHED_AT] or wait[FIRST_PUT])


class EarlierWaits:
    """Checks whether newer snapshots can change the waits that earlier runs have stored.

    `waits` are the rows of `held_paths` that describe a wait. Each also has SETTLED_AT, and the
    number and the first and last put times of its messages.
    """

    def __init__(self, history: ChannelHistory, routes: RouteCatalog, waits: pa.Table) -> None:
        self._history = history
        self._routes = routes
        self._waits = waits

    def restart(self, since: int, *, has_new_evidence: bool) -> int:
        """Return the put time from which messages have to be simulated again.

        That is `since`, or an earlier time if the result of an earlier put can change.

        Args:
            has_new_evidence: snapshots, events or records have changed, and not only the hops.
        """
        history = self._history
        # Stored counts are replaced in whole rows, so a restart cannot fall within one.
        since = self._start_of_count_row(since)
        if has_new_evidence and self._unfinished_waits(since) and self._can_overflow(since):
            # The new evidence can prove or disprove that an earlier backlog filled its queue.
            since = min(since, self._start_of_overflow_doubt(since))
        while True:  # Going back can reach further waits that change.
            # A captured backlog can have begun as early as the capture before it (P60). It changes
            # no result unless a message seemed to be sent in between.
            affected_times = []
            for status in captured_backlogs(history.source, history.catalog, since):
                places = _unsent_places(history, status)
                if self._may_have_sent(places):
                    affected_times.append(history.times[places[0].position])
            affected_times += [
                wait[FIRST_PUT]
                for wait in self._unfinished_waits(since)
                if self._can_change(wait, since)
            ]
            earliest = min([since, *map(self._start_of_count_row, affected_times)])
            # `_can_change` overlooks a reallocation whose plan is missing. So if any plans had to
            # be made, the waits are checked again.
            if earliest == since and not self._routes.plan_missing():
                return since
            since = earliest

    def _may_have_sent(self, places: Sequence[_Place]) -> bool:
        """Return whether a stored path or wait lets messages leave a link at one of some places."""
        history = self._history
        hosts = {host for place in places for host in history.hosts(*place)}
        sent = select_rows(self._waits, WAIT_END, [WaitEnd.SENT.value])
        if not hosts.isdisjoint(sent[AT_QMGR].to_pylist()):
            return True
        snapshots = [history.names[place.position] for place in places]
        names = (c.SNAPSHOT_ID, AT_QMGR, c.CHANNEL, c.XMITQ, HAPPENS, ENDING_ID)
        paths = history.source.in_memory(PATHS.name, c.SNAPSHOT_ID, snapshots, names=names)
        hops = paths.filter(_is_at(history, paths, places)).filter(pc.field(HAPPENS))
        ending_ids = hops[ENDING_ID].unique()
        endings = read_endings(history.source, ending_ids)
        # A publication can be sent although a subscriber's copy waits further on.
        return not all(
            any(row[DISPOSITION] == Disposition.WAITING and not is_doubt(row) for row in rows)
            and not any(row[SUBSCRIPTION] for row in rows)
            for rows in pick(endings, ending_ids.to_pylist()).values()
        )

    def _start_of_overflow_doubt(self, since: int) -> int:
        """Return how far back to simulate, because new evidence can change which puts overflowed.

        A full queue refuses a put only while the outage is proven to have lasted (P65). Evidence
        after `since` can give or withdraw that proof for earlier puts, back to the last capture
        that proves the outage by itself. The result is never later than the start of the capture in
        force at `since`.
        """
        history = self._history
        position = history.in_force(since)
        earliest_capture = history.capture_of(position)
        waits = self._unfinished_waits(since)
        refusals = [wait[LAST_PUT] for wait in waits if wait[WAIT_END] == WaitEnd.REFUSED]
        for wait in waits:
            link = self._link_of(wait)
            outage = history.outage(link, position, was_down=wait[CHANNEL_STATE] in DOWN)
            has_new_proof = outage.lasted_until > since
            if has_new_proof or refusals:
                confirming_capture = history.last_confirmed(link, position)
                # A refusal after that capture rests on evidence that may have been withdrawn.
                if has_new_proof or max(refusals) >= history.times[confirming_capture]:
                    earliest_capture = min(earliest_capture, confirming_capture)
        return history.times[earliest_capture]

    def _start_of_count_row(self, time: int) -> int:
        """Round a time down to its ten-minute bucket or its snapshot, as a row of counts does."""
        bucket_start = time // BUCKET * BUCKET
        snapshot_start = self._history.times[self._history.in_force(time)]
        if snapshot_start > time:  # The time is before the first snapshot.
            snapshot_start = FIRST
        return max(bucket_start, snapshot_start)

    def _unfinished_waits(self, since: int, put_before: int | None = None) -> list[Row]:
        """Return the waits or outages open at `since`, of puts before `put_before` or `since`."""
        is_open = pc.field(SETTLED_AT) > since
        is_earlier = pc.field(FIRST_PUT) < (put_before or since)
        return list(self._waits.filter(is_open & is_earlier).to_pylist())

    def _can_change(self, wait: Row, since: int) -> bool:
        # If the wait or its outage began or ended after `since`, that time came from the very
        # snapshots that may have changed.
        times = (wait[name] or FIRST for name in (REACHED_AT, LEFT_AT, DOWN_SINCE, DOWN_UNTIL))
        if max(times) > since:
            return True
        # A refused put changes only if the waits of the messages that fill its queue do.
        if wait[WAIT_END] == WaitEnd.REFUSED:
            return False

        history = self._history
        link = self._link_of(wait)
        # The wait also changes if a later snapshot sends the messages, or reallocates them.
        was_down = wait[CHANNEL_STATE] in DOWN
        position = history.in_force(since)
        destination = (c.QMGR, link.dest)
        if history.next_sending(link, position, destination, was_down=was_down) is not None:
            return True
        # Only a message that still waits, and that nothing ties to its route, can be reallocated.
        can_move = not wait[WAIT_END] and wait[STAY_REASON] in _ELIGIBLE
        return can_move and any(
            moves_away(history, self._routes, link, request_of(wait), later)
            for later in history.later(link, position, destination)
        )

    def _can_overflow(self, since: int) -> bool:
        """Return whether earlier puts that have waited since the last capture can fill a queue."""
        history = self._history
        position = history.in_force(since)
        capture_start = history.times[history.capture_of(position)]
        waiting: Counter[tuple[str, str]] = Counter()
        for wait in self._unfinished_waits(capture_start, put_before=since):
            # A refused put never got onto the queue.
            if wait[WAIT_END] != WaitEnd.REFUSED:
                link = self._link_of(wait)
                waiting[link.qmgr, link.xmitq] += wait[WEIGHT]
        for (qmgr, xmitq), messages in waiting.items():
            capacity = history.capacity(qmgr, xmitq, position)
            # These are the queue's captured CURDEPTH and its MAXDEPTH.
            if capacity.depth + messages >= capacity.limit:
                return True
        return False

    def backlogs(self, since: int) -> list[Backlog]:
        """Return the backlogs of the messages that were put before `since`, and still wait.

        The counts in `waits` must include only the messages that were put before `since`.
        """
        history = self._history
        waits = [wait for wait in self._unfinished_waits(since) if not wait[WAIT_END]]
        endings = read_endings(history.source, pa.array([wait[ENDING_ID] for wait in waits]))
        backlogs = []
        for wait in sorted(waits, key=_queued_at):
            worst_ending = endings[wait[ENDING_ID]][0]
            outage = pick(wait, OUTAGE_CELLS)
            backlog = Backlog(
                link=self._link_of(wait),
                messages=wait[WEIGHT],
                capture=history.capture_of(history.in_force(_queued_at(wait))),
                ending=worst_ending | outage,
                first_put=wait[FIRST_PUT],
            )
            backlogs.append(backlog)
        return backlogs

    def _link_of(self, wait: Row) -> Link:
        position = self._history.in_force(_queued_at(wait))
        # NEXT_QMGR is the other end of the channel, if it is known.
        return self._history.link(wait, wait[NEXT_QMGR] or "", position)


class Traffic(NamedTuple):
    """The puts from `since` on: their hops in `paths`, and their counts by path and kind.

    Attributes:
        has_groups: some message has a group ID, or was put in logical order.
        crossings: the times at which MQ recorded a message beyond each (queue manager, channel).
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
        self._history = history
        self._traffic = traffic
        self._paths = traffic.paths
        self.first = history.in_force(traffic.since)
        self.hop_limit = traffic.hop_limit
        self.crossings = traffic.crossings
        self.captures = traffic.captures
        self.plan_ids = self._paths[c.PLAN_ID].unique().drop_null().to_pylist()
        self.endings = read_endings(history.source, self._paths[ENDING_ID])

        # These three are empty until `touching` selects paths.
        self.touched = self._paths[:0]
        self.messages: Counter[int] = Counter()
        self._counts: dict[int, list[Row]] = {}

        self.before_backlog: set[tuple[str, int]] = set()
        # The places at which a message can join a backlog that only the next capture shows.
        self._unsent: set[_Place] = set()
        for status in captured_backlogs(history.source, history.catalog, traffic.since):
            places = _unsent_places(history, status)
            self._unsent.update(places)
            # A shared transmission queue gets messages from all members of its queue-sharing group.
            capture = history.positions[status[c.SNAPSHOT_ID]]
            qmgr, name, previous_capture = places[0]
            hosts = history.network(capture).snapshot.hosts(qmgr, name)
            self.before_backlog.update((host, previous_capture) for host in hosts)

    @cached_property
    def limits(self) -> list[int]:
        """The length limits, such as MAXMSGL, that the period's longest message exceeds."""
        history = self._history
        longest = pc.max(self._traffic.counts[LONGEST]).as_py()
        if not longest:
            return []
        # A head is a snapshot that changes more than channel statuses, so only heads can differ in
        # their limits.
        heads = sorted({history.paths_of.heads[name] for name in history.names[self.first :]})
        limits = HopReader(history.source, history.paths_of).length_limits(heads)
        # A limit can be negative, because it allows for the headers that MQ adds.
        return sorted({max(limit, 0) for limit in limits if limit < longest})

    def touching(self, queues: Collection[tuple[str, str, int]]) -> dict[int, list[Row]]:
        """Select the paths that an obstacle can affect, and return each one's hops by path ID.

        A path is affected if it waits or blocks a channel, or if it uses one of `queues`. The paths
        are in the order of their snapshots. This also sets `touched` and `messages`.

        Args:
            queues: the (queue manager, channel or transmission queue, position) of each place that
                can be blocked or full.
        """
        holding_ids = [
            ending_id
            for ending_id, endings in self.endings.items()
            if any(ending[DISPOSITION] in _HOLDING for ending in endings)
        ]
        paths = self._paths
        holds = pc.is_in(paths[ENDING_ID], pa.array(holding_ids, pa.int64()))
        is_at_obstacle = _is_at(self._history, paths, [*queues, *self._unsent])
        self.touched = paths.filter(pc.or_(holds, is_at_obstacle))
        # Also select the other paths of the same first puts. Identical puts share a key, so if one
        # is held, all of them are stored with their paths.
        first_put_columns = [c.SNAPSHOT_ID, FIRST_PLAN_ID]
        all_paths = self._paths.select([PATH_ID, *first_put_columns])
        selected = all_paths.join(
            self.touched.select(first_put_columns), first_put_columns, join_type="left semi"
        )
        path_ids = selected[PATH_ID].unique().to_pylist()

        self._counts = defaultdict(list)
        self.messages = Counter()
        for count in select_rows(self._traffic.counts, PATH_ID, path_ids).to_pylist():
            self._counts[count[PATH_ID]].append(count)
            self.messages[count[PATH_ID]] += count[WEIGHT]

        rows = rows_by_path(select_rows(paths, PATH_ID, path_ids), PATH_ID)
        positions = self._history.positions
        in_order = sorted(rows, key=lambda path: (positions[rows[path][0][c.SNAPSHOT_ID]], path))
        return pick(rows, in_order)

    def traits(self, path: int) -> list[Traits]:
        """List the traits that the messages on a selected path can have.

        Traits are the put options and the length, as far as a message's path depends on them.
        """
        # The counts do not show which messages are in groups, so both cases are planned.
        flags = (False, True) if self._traffic.has_groups else (False,)
        possible = set()
        for count in self._counts[path]:
            persistence = Persistence.of(count[c.PERSISTENT])
            for in_group, logical_order, length in product(flags, flags, self._lengths(count)):
                possible.add(Traits(count[c.BIND], in_group, logical_order, persistence, length))
        return sorted(possible, key=lambda traits: traits._replace(length=traits.length or 0))

    def _lengths(self, count: Row) -> list[int | None]:
        """Return example lengths that cover all messages in a row of counts.

        Only the number of `limits` that a message exceeds matters. None stands for a message that
        exceeds none. With the limits 100 and 200, messages of 15 to 250 bytes give [None, 200,
        250].
        """
        # The row has only its greatest length, so the least is the lower bound of its length class.
        shortest = (0, *LENGTH_BOUNDS)[count[LENGTH_CLASS]]
        longest = count[LONGEST] or 0
        fewest_exceeded = bisect_left(self.limits, shortest)
        most_exceeded = bisect_left(self.limits, longest)
        # The longest message that exceeds n limits is no longer than the next limit.
        ceilings = [*self.limits, longest]
        return [
            min(longest, ceilings[exceeded]) if exceeded else None
            for exceeded in range(fewest_exceeded, most_exceeded + 1)
        ]


def _unsent_places(history: ChannelHistory, status: Row) -> list[_Place]:
    """Return where and when a message that seems to be sent may have joined a captured backlog.

    `status` is a capture's row for a channel that is down, with messages in XQMSGSA. Nothing shows
    when it failed, so there is a place for each snapshot from the previous capture on.
    """
    qmgr = status[c.QMGR]
    channel = status[c.CHANNEL]
    capture = history.positions[status[c.SNAPSHOT_ID]]
    network = history.network(capture)
    name = (
        network.row(MESSAGE_CHANNELS, qmgr, c.CHANNEL, channel).get(c.XMITQ)
        or network.row(MESSAGE_CHANNEL_STATUS, qmgr, c.CHANNEL, channel).get(c.XMITQ)
        or channel
    )
    positions = range(history.capture_of(capture - 1), capture)
    return [_Place(qmgr, name, position) for position in positions]


def _is_at(
    history: ChannelHistory, hops: pa.Table, places: Collection[tuple[str, str, int]]
) -> pa.ChunkedArray:
    # `pc.is_in` compares only one column, so each place becomes a text. A shared queue gets one for
    # each queue manager that puts to it.
    texts = [
        f"{host}\0{name}\0{history.names[position]}"
        for qmgr, name, position in places
        for host in history.hosts(qmgr, name, position)
    ]
    by_channel, by_xmitq = (
        pc.is_in(
            pc.binary_join_element_wise(hops[AT_QMGR], hops[column], hops[c.SNAPSHOT_ID], "\0"),
            pa.array(texts, pa.string()),
        )
        for column in (c.CHANNEL, c.XMITQ)
    )
    return pc.or_(by_channel, by_xmitq)
