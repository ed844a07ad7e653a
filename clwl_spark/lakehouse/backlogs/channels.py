"""When each channel can send, according to the snapshots and events.

A *subject* is something whose status an event can change, such as a channel.

A link *waits* in a snapshot if messages cannot cross it, because its channel is down or its
definitions have a fault. Times are in microseconds.
"""

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import cached_property, wraps
from itertools import islice, pairwise
from typing import Concatenate, Final, NamedTuple, ParamSpec, TypeVar

import pyarrow.compute as pc

from clwl_spark.lakehouse.stored_snapshots.repeats import last_confirmed
from clwl_spark.mq.vocabulary import STATUS_TIERS, TIER_OF_WAITING, status_tier
from clwl_spark.routing.paths.channels import Link, cluster_crossing, sender_crossing
from clwl_spark.routing.paths.model import Ending
from clwl_spark.routing.paths.network import Network
from clwl_spark.routing.paths.queues import max_depth
from clwl_spark.routing.paths.root_causes import at_root
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.routing.plans.snapshot_paths import SENDER_STATUS, SnapshotPaths, Subject
from clwl_spark.rows import Row
from clwl_spark.snapshots.catalog import SnapshotCatalog, SnapshotHead, snapshot_catalog
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.tables import (
    CHANNEL_STATUS,
    CLUSTER_CHANNELS,
    MESSAGE_CHANNEL_STATUS,
    QUEUE_STATUS,
    STATUS_TABLES,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import StayReason
from clwl_spark.tables.hops import AT_QMGR
from clwl_spark.tables.timestamps import FIRST, SECOND

Crossings = Mapping[tuple[str, str], Sequence[int]]
"""(sending queue manager, channel) -> some times at which it delivered a message."""

DOWN: Final = tuple(status for status, tier in STATUS_TIERS.items() if tier >= TIER_OF_WAITING)
DEFAULT_BATCHSZ: Final = 50
BRIEF_RUN: Final = 60 * SECOND
"""A sender that recovers, but fails again within this time, may not have sent its backlog."""
_SENDING: Final = ("CLUSSDR", "SDR", "SVR")
_RUNNING: Final = "RUNNING"
_STOPPED: Final = "STOPPED"
_CLOCK_DIFFERENCE: Final = 60 * SECOND
_OPEN_SNAPSHOTS: Final = 16


_Owner = TypeVar("_Owner")
_Arguments = ParamSpec("_Arguments")
_Result = TypeVar("_Result")


def cached_method(
    method: Callable[Concatenate[_Owner, _Arguments], _Result],
) -> Callable[Concatenate[_Owner, _Arguments], _Result]:
    """Cache a method's results on its object, so that they are freed with it."""

    @wraps(method)
    def cached(owner: _Owner, /, *args: _Arguments.args, **kwargs: _Arguments.kwargs) -> _Result:
        results: dict[object, _Result] = vars(owner).setdefault("_results", {})
        key = (method, *args, *kwargs.items())
        if key not in results:
            results[key] = method(owner, *args, **kwargs)
        return results[key]

    return cached


class ChannelState(NamedTuple):
    """A link in one snapshot. The link of a sender channel has a blank channel, as in `hops`.

    Attributes:
        channel: the name of the channel that serves the link.
        status: of the sending end; blank = the snapshot has none.
        wait: the ending that explains why messages cannot cross; None if they can.
        is_gone: the cluster no longer has the channel.
        is_unsure: it is between two states, or idle with messages, so it may still be failing.
        backlog: its XQMSGSA, which is the number of messages that it has yet to send.
        in_doubt: the size of its unconfirmed batch.
        rows: its status rows, to compare captures by.
    """

    channel: str
    status: str
    wait: Ending | None
    is_gone: bool
    is_unsure: bool
    backlog: int
    in_doubt: int
    rows: Sequence[Row]

    @property
    def is_down(self) -> bool:
        return self.status in DOWN

    @property
    def stay_reason(self) -> StayReason:
        """Why a message that is eligible for reallocation still waits for this channel."""
        # A STOPPED channel does not retry, so its messages do not choose again. Those of any other
        # channel that is down do, and stay only because it is still among their routes.
        if self.status == _STOPPED:
            return StayReason.CHANNEL_STOPPED
        return StayReason.STILL_FAVOURED if self.is_down else StayReason.CHANNEL_NOT_STOPPED

    @property
    def effective_status(self) -> str:
        """The sender's status, or STOPPED if only the receiving end shows that it is down."""
        wait = self.wait
        # The messages wait on `qmgr`, and `owner` is where the fault has to be fixed.
        is_stopped_by_receiver = wait and wait.cause == "CHANNEL_DOWN" and wait.owner != wait.qmgr
        return _STOPPED if is_stopped_by_receiver and not self.is_down else self.status


class Outage(NamedTuple):
    """How an outage continues after a snapshot in which its link cannot send.

    Attributes:
        end: the position of the first snapshot under which the link sends; None = there is none.
        lasted_until: the time up to which a start event or a full queue shows that it lasted.
    """

    end: int | None
    lasted_until: int


class Capacity(NamedTuple):
    """A transmission queue's MAXDEPTH, and its CURDEPTH in the capture at position `capture`."""

    limit: float
    depth: int
    capture: int


class CapturedDepth(NamedTuple):
    """A transmission queue's CURDEPTH, which is the most messages that can wait on it."""

    qmgr: str
    xmitq: str
    messages: int

    def covers(self, link: Link) -> bool:
        """Return whether a link's messages wait on this queue."""
        return (link.qmgr, link.xmitq) == (self.qmgr, self.xmitq)


class ShownBacklog(NamedTuple):
    """A link's XQMSGSA in the capture at position `capture`, which follows a brief run."""

    link: Link
    capture: int
    messages: int


def is_capture(snapshot: SnapshotHead) -> bool:
    """Return whether a snapshot was ingested, and is not a patch that events made from another."""
    return snapshot.changed_tables is None


def start_of_capture(source: TableSource, time: int, default: int) -> int:
    """Return the start of the last valid capture or repeat up to a time; else `default`."""
    for snapshot in reversed(snapshot_catalog(source).valid):
        start = snapshot.valid_from or 0
        if is_capture(snapshot) and start <= time:
            return last_confirmed(source, start, until=time)
    return default


def captured_backlogs(source: TableSource, catalog: SnapshotCatalog, after: int) -> list[Row]:
    """Return the status rows of later captures that show a channel down with unsent messages.

    Only the captures that start after the time `after` count. A row's backlog is its XQMSGSA.
    """
    captures = [
        head.snapshot_id
        for head in catalog.valid[1:]  # A backlog is followed from the capture before it.
        if is_capture(head) and (head.valid_from or 0) > after
    ]
    if not captures:
        return []
    columns = (c.SNAPSHOT_ID, c.QMGR, c.CHANNEL, c.STATUS, c.BACKLOG)
    is_stuck = pc.field(c.STATUS).isin(DOWN) & (pc.field(c.BACKLOG) > 0)
    stuck = []
    for table in STATUS_TABLES:
        statuses = source.in_memory(table, c.SNAPSHOT_ID, captures, names=columns)
        stuck += statuses.filter(is_stuck).to_pylist()
    return stuck


class ChannelHistory:
    """Answers questions about links over time.

    A snapshot is given by its position among the valid ones. A *capture* is an ingested snapshot,
    and a *head* is one that changes more than channel status. The others are *patches* of a head.
    """

    def __init__(self, source: TableSource, rule_set: RuleSet) -> None:
        self.source = source
        self.catalog = snapshot_catalog(source)
        self.paths_of = SnapshotPaths(source, rule_set, _OPEN_SNAPSHOTS)
        refs = self.catalog.refs
        self.names = [ref.snapshot_id for ref in refs]
        self.times = [ref.valid_from for ref in refs]
        self.positions = {name: position for position, name in enumerate(self.names)}
        # A snapshot `continues` the previous one if it changes only channel statuses.
        self._heads = [position for position, ref in enumerate(refs) if not ref.continues]
        # The first snapshot always counts as a capture, so that every position has one.
        self._captures = [
            position
            for position, snapshot in enumerate(self.catalog.valid)
            if position == 0 or is_capture(snapshot)
        ]
        # Of the snapshots that start at the same time, only the last is ever in force.
        self._superseded = {
            position for position, (start, end) in enumerate(pairwise(self.times)) if start == end
        }

    def in_force(self, time: int) -> int:
        """Return the snapshot that applies at a time, or the first one if none has started."""
        return max(bisect_right(self.times, time) - 1, 0)

    def head_of(self, position: int) -> int:
        """Return the head of a snapshot: the last one up to it that changes more than statuses."""
        return self._heads[bisect_right(self._heads, position) - 1]

    def capture_of(self, position: int) -> int:
        """Return the last ingested snapshot up to a position."""
        return self._captures[bisect_right(self._captures, position) - 1]

    def _is_capture(self, position: int) -> bool:
        return self.capture_of(position) == position

    def network(self, position: int, *subjects: Subject) -> Network:
        """Return a snapshot's definitions, with at least the channel statuses of `subjects`."""
        # Opening a snapshot is expensive, so one stands in for all patches of a head that agree on
        # these statuses.
        stand_in = self.paths_of.stand_in(self.names[position], subjects)
        return self.paths_of(stand_in).network

    def hosts(self, qmgr: str, xmitq: str, position: int) -> Sequence[str]:
        """Return the queue managers that put to a transmission queue: several if it is shared."""
        if qmgr not in self._sharing:  # It is in no queue-sharing group.
            return [qmgr]
        return self.network(position).snapshot.hosts(qmgr, xmitq)

    @cached_property
    def _sharing(self) -> set[str]:
        latest = self.network(len(self.names) - 1)
        return set(latest.snapshot.groups)

    def link(self, hop: Row, dest: str, position: int) -> Link:
        """Return the link over which a hop sends its message.

        `hop` is a row of `hops`, and `dest` is the queue manager at the other end of its channel.
        """
        # A queue-sharing group has only one backlog on a shared queue, so the hops of all its
        # members get the link of the first member.
        qmgr = self.hosts(hop[AT_QMGR], hop[c.XMITQ], position)[0]
        return Link(qmgr, hop[c.XMITQ], hop[c.CHANNEL] or "", dest)

    def state(self, link: Link, position: int) -> ChannelState:
        # One snapshot stands in for all those of a timeline in which this channel has the same
        # status, so the state is read only once.
        return self._state_in(link, self.paths_of.stand_in(self.names[position], (_subject(link),)))

    @cached_method
    def _state_in(self, link: Link, snapshot_id: str) -> ChannelState:
        return _read_state(self.paths_of(snapshot_id).network, link)

    def later(self, link: Link, position: int, *also: Subject) -> Iterator[int]:
        """Yield the positions after `position` at which something can change for a link.

        These are all heads, and the patches that concern its channel, its queue manager or one of
        the subjects in `also`.
        """
        subjects = (_subject(link), (c.QMGR, link.qmgr), *also)
        # The search starts with the head of `position` itself, which can have later patches.
        current_head = bisect_right(self._heads, position) - 1
        for head in self._heads[current_head:]:
            relevant = self._relevant_snapshots(head, subjects)
            first_later = bisect_right(relevant, position)
            yield from islice(relevant, first_later, None)

    @cached_method
    def _relevant_snapshots(self, head: int, subjects: tuple[Subject, ...]) -> list[int]:
        patches = self._patches_after(head)
        positions = {head}.union(*(patches.get(subject, ()) for subject in subjects))
        # A superseded snapshot is never in force, because the next starts at the same time.
        return sorted(positions - self._superseded)

    @cached_method
    def _patches_after(self, head: int) -> Mapping[Subject, set[int]]:
        patches = defaultdict(set)
        for name, changes in self.paths_of.changes(self.names[head]).items():
            for change in changes:
                for subject in change.subjects:
                    patches[subject].add(self.positions[name])
        return patches

    def can_send(self, link: Link, position: int, *, was_down: bool) -> bool:
        """Return whether a link sends its backlog under a snapshot.

        Args:
            was_down: a status showed the channel down, so only a status can show its recovery.
        """
        state = self.state(link, position)
        # `is_gone` means that the cluster no longer has the channel. `is_unsure` means that it may
        # still be failing, such as while it is BINDING (P61).
        if state.wait or state.is_gone or state.is_unsure:
            return False
        if not was_down or state.status:
            return True
        # A channel without a row is inactive only if its queue manager's status was captured.
        capture = self.network(self.capture_of(position))
        return capture.has_status(link.qmgr)

    def is_reported(self, link: Link, position: int) -> bool:
        """Return whether a snapshot says something new about a link's status.

        A status that is only inherited proves nothing about the snapshot's own time. A patch says
        something new if an event changes the status. A capture does unless its status rows are
        those of its *base*, the snapshot from which it copies whatever its own files lack.
        """
        snapshot = self.catalog.valid[position]
        state = self.state(link, position)
        if not is_capture(snapshot):
            has_changed = state.effective_status != self.state(link, position - 1).effective_status
            return has_changed and not self._is_inferred(position)
        base = self.positions.get(snapshot.base or "")
        return base is None or state.rows != self.state(link, base).rows

    def _is_inferred(self, position: int) -> bool:
        """Return whether a patch stands for a run of a channel that no event reported (S5).

        Such a patch lasts only for the microsecond before the channel stops again.
        """
        is_last = position + 1 == len(self.times)
        return not is_last and self.times[position + 1] - self.times[position] == 1

    def shows_running(self, link: Link, position: int) -> bool:
        """Return whether a snapshot's own evidence shows that a link's channel is RUNNING."""
        return self.state(link, position).status == _RUNNING and self.is_reported(link, position)

    def next_sending(self, link: Link, position: int, *also: Subject, was_down: bool) -> int | None:
        """Return the first of the `later` snapshots under which a link `can_send`, if any."""
        for later in self.later(link, position, *also):
            if self.can_send(link, later, was_down=was_down):
                return later
        return None

    @cached_method
    def outage(self, link: Link, position: int, *, was_down: bool) -> Outage:
        """Find the snapshot that ends an outage, and the time up to which it certainly lasted.

        The link waits at `position`. A channel may have recovered unseen between two snapshots, so
        only some evidence counts as proof. The time is FIRST if there is none. `was_down` means
        that a status showed the channel down, so only a status can end the outage.
        """
        lasted_until = FIRST
        for later in self.later(link, position):
            if self.can_send(link, later, was_down=was_down):
                # An event that dates the recovery proves that the outage lasted until then.
                if self._ends_on_time(link, later):
                    lasted_until = self.times[later]
                return Outage(later, lasted_until)
            if self._confirms(link, later, position):
                lasted_until = self.times[later]
            elif self.captured_depth(link, later):
                # This capture shows room on the queue, so later evidence cannot prove that it was
                # full before. Only the end of the outage is still needed.
                return Outage(self.next_sending(link, later, was_down=was_down), lasted_until)
        return Outage(None, lasted_until)

    def captured_depth(self, link: Link, position: int) -> CapturedDepth | None:
        """Return the depth that a capture shows for a link's queue, which can be zero (P68).

        XQMSGSA is no upper limit: MQ may cap it, and it depends on channel monitoring.
        """
        if not self._is_capture(position):
            return None
        status = self._queue_status(link, position)
        base = self.positions.get(self.catalog.valid[position].base or "")
        is_copied = base is not None and status == self._queue_status(link, base)
        # A depth that a capture only copies from its base says nothing about its own time.
        if status.get(c.CURDEPTH) is None or is_copied:
            return None
        return CapturedDepth(link.qmgr, link.xmitq, status[c.CURDEPTH])

    def _queue_status(self, link: Link, position: int) -> Row:
        """Return the status of a link's queue, in a form that is equal across snapshots."""
        status = self.network(position).row(QUEUE_STATUS, link.qmgr, c.QUEUE, link.xmitq)
        return status | {c.SNAPSHOT_ID: None}

    def _ends_on_time(self, link: Link, position: int) -> bool:
        """Return whether the snapshot that ends an outage starts exactly when it ended (P65)."""
        if self._is_capture(position):  # It shows only that the outage ended before it.
            return False
        # If the sender was down, only the event that shows it RUNNING dates its recovery.
        was_down = self.state(link, position - 1).is_down
        return not was_down or self.shows_running(link, position)

    def _confirms(self, link: Link, position: int, since: int) -> bool:
        """Return whether the capture at `position` proves that an outage has lasted until then.

        A channel that is down may have run in between, so the capture also has to show a full
        transmission queue (P65). The MAXDEPTH is that of the snapshot at the position `since`.
        """
        state = self.state(link, position)
        # A capture proves nothing if it only copies the channel's status from its base.
        if not (self._is_capture(position) and state.wait and self.is_reported(link, position)):
            return False
        if state.effective_status not in DOWN:
            return True  # A fault in the definitions does not come and go, as a connection does.

        # The queue's depth is its CURDEPTH, or its channels' backlogs if those are more.
        backlog = state.backlog
        if backlog and link.channel:  # Other cluster channels can share the queue.
            statuses = self.network(position).snapshot.lookup(CHANNEL_STATUS, c.QMGR, [link.qmgr])
            # A channel whose status names no transmission queue is taken to use this one.
            shared = (None, "", link.xmitq)
            backlog = sum(row[c.BACKLOG] or 0 for row in statuses if row[c.XMITQ] in shared)
        depth = max(backlog, self.capacity(link.qmgr, link.xmitq, position).depth)
        return depth >= self.capacity(link.qmgr, link.xmitq, since).limit

    def proven_until(self, link: Link, position: int, crossings: Crossings) -> int:
        """Return the time up to which an outage is known to have lasted; FIRST if nothing is.

        If a message is recorded as crossing the channel during that time, the outage was
        interrupted. It is then proven only up to the last capture before that which confirms it.

        `position` is a snapshot in which the link waits. `crossings` has the times at which MQ
        recorded a message beyond each (queue manager, channel).
        """
        state = self.state(link, position)
        lasted_until = self.outage(
            link, position, was_down=state.effective_status in DOWN
        ).lasted_until
        crossing_times = crossings.get((link.qmgr, state.channel))
        if not crossing_times or lasted_until == FIRST:  # FIRST means that nothing is proven.
            return lasted_until
        # Only a crossing within the outage contradicts it. One that is close to either end can be
        # explained by the queue managers' different clocks.
        first_down = self.first_down(link, position, self.last_confirmed(link, position))
        start = self.times[first_down]
        for time in sorted(crossing_times):
            if start + _CLOCK_DIFFERENCE < time < lasted_until - _CLOCK_DIFFERENCE:
                confirmed = self.last_confirmed(link, self.in_force(time))
                return self.times[confirmed]
        return lasted_until

    def last_confirmed(self, link: Link, position: int) -> int:
        """Return the last capture up to a position at which the state of an outage is certain.

        That capture either proves that the outage had lasted until then, or shows the link not
        down. If there is none, the result is the first snapshot.
        """
        capture = self.capture_of(position)
        # Position 0 is the first snapshot, so the search cannot go further back.
        while (
            capture
            and self.state(link, capture).wait
            and not self._confirms(link, capture, capture)
        ):
            capture = self.capture_of(capture - 1)
        return capture

    def reallocates(self, link: Link, position: int) -> bool:
        """Return whether MQ tries to reallocate a link's waiting messages under a snapshot (P62).

        It does while the channel is down or has left the cluster. A STOPPED channel does not retry,
        so it reallocates only at the snapshot in which it stops.
        """
        state = self.state(link, position)
        if state.status == _STOPPED and not state.is_gone:
            previous = self.in_force(self.times[position] - 1)
            was_stopped = self.state(link, previous).status == _STOPPED
            return not was_stopped
        # `is_gone` means that the cluster no longer has the channel.
        return state.is_down or state.is_gone

    def first_down(self, link: Link, position: int, earliest: int = 0) -> int:
        """Return the snapshot at which a link's outage began, but none before `earliest`."""
        while position > earliest and self.state(link, position - 1).wait:
            position -= 1
        return position

    def next_backlog(self, link: Link, position: int) -> int | None:
        """Return the next capture's position, if it newly shows a link down with a backlog.

        The channel then failed at an unknown time before that capture, so messages that seemed to
        be sent may be in the backlog. The result is None if an event shows the link down earlier.
        """
        for later in self.later(link, position):
            state = self.state(link, later)
            # Only the first capture counts. Its `backlog` is the channel's XQMSGSA.
            if self._is_capture(later):
                return later if state.wait and state.is_down and state.backlog else None
            if state.wait:
                break
        return None

    def backlog_after_brief_run(self, link: Link, position: int) -> ShownBacklog | None:
        """Return the backlog in the next capture, if a link has only brief runs until then (P61).

        The link sends at `position`. The result is None unless that is in such a run.
        """
        started_at = self._start_of_run(link, position)
        if started_at is None:
            return None
        for later in self.later(link, position):
            state = self.state(link, later)
            if self._is_capture(later):
                # Without a stop before the capture, nothing shows how long the last run was.
                is_shown = started_at is None and state.wait and state.is_down and state.backlog
                return ShownBacklog(link, later, state.backlog) if is_shown else None
            if started_at is None:
                started_at = None if state.wait else self.times[later]
            elif self.times[later] - started_at >= BRIEF_RUN:
                break
            elif state.wait:
                started_at = None
        return None

    def _start_of_run(self, link: Link, position: int) -> int | None:
        """Return when an event ended a link's outage, if that was at a position or just before."""
        start = position
        while not self._is_capture(start) and self.times[position] - self.times[start] < BRIEF_RUN:
            if self.state(link, start - 1).wait:
                return self.times[start]
            start -= 1
        return None

    def capacity(self, qmgr: str, xmitq: str, position: int) -> Capacity:
        """Return a transmission queue's MAXDEPTH, and its captured CURDEPTH, in a snapshot."""
        network = self.network(position)
        depth = network.row(QUEUE_STATUS, qmgr, c.QUEUE, xmitq).get(c.CURDEPTH)
        return Capacity(max_depth(network, qmgr, xmitq), depth or 0, self.capture_of(position))


def _subject(link: Link) -> Subject:
    # Only a cluster channel's link names its channel. Any other link can be affected by the status
    # of every channel outside clusters, which is the subject SENDER_STATUS.
    return (c.CHANNEL, link.channel) if link.channel else SENDER_STATUS


def _read_state(network: Network, link: Link) -> ChannelState:
    if link.channel:  # Only a cluster channel's link names its channel.
        table = CHANNEL_STATUS
        # A blank status is looked up in the snapshot.
        crossing = cluster_crossing(network, link, status="", length=0, is_queued=True)
    else:
        table = MESSAGE_CHANNEL_STATUS
        crossing = sender_crossing(
            network, link.qmgr, link.xmitq, link.dest, length=0, is_queued=True
        )
    # Without their snapshot, the rows of two captures can be compared. One cluster channel name can
    # have instances to several partners, and a blank partner matches any.
    rows = [
        row | {c.SNAPSHOT_ID: None}
        for row in network.rows(table, crossing.link.qmgr, c.CHANNEL, crossing.link.channel)
        if row[c.CHLTYPE] in _SENDING
        and (not link.channel or row[c.REMOTE_QMGR] in ("", link.dest))
    ]

    # A channel can have several instances, and the one in the best tier decides.
    best_status = min((row[c.STATUS] or "" for row in rows), key=status_tier, default="")
    is_running = best_status == _RUNNING
    backlog = sum(row[c.BACKLOG] or 0 for row in rows)
    may_be_failing = status_tier(best_status) > 1 or (backlog > 0 and not is_running)
    # CURMSGS is the size of an in-doubt batch.
    batches = [row[c.CURMSGS] for row in rows if row.get(c.INDOUBT) == "YES"]
    return ChannelState(
        channel=crossing.link.channel,
        status=best_status,
        wait=crossing.wait and at_root(network, crossing.wait),
        is_gone=bool(link.channel) and not is_running and not _cluster_has_channel(network, link),
        # Nothing is certain about a queue manager that is known only from others' caches.
        is_unsure=may_be_failing or link.qmgr not in network.defined,
        backlog=backlog,
        in_doubt=sum(DEFAULT_BATCHSZ if size is None else size for size in batches),
        rows=rows,
    )


def _cluster_has_channel(network: Network, link: Link) -> bool:
    # The observer None selects the default view, which is that of the full repositories.
    return any(
        network.snapshot.lookup(CLUSTER_CHANNELS, c.CHANNEL, [link.channel], observer=observer)
        for observer in (None, link.qmgr)
    )
