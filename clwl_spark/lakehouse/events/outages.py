"""Decide what the events of channels and queue managers show about outages (SEMANTICS S5).

An event's ORIGIN says what issued it, such as a channel instance or a command. A *key* identifies
one channel instance. A sender is *cut off* while the queue manager at its other end is inactive.
"""

from collections.abc import Iterator, Sequence
from datetime import datetime, timedelta
from itertools import groupby
from operator import itemgetter
from typing import Final

from clwl_spark.lakehouse.backlogs.channels import BRIEF_RUN
from clwl_spark.lakehouse.events.changes import UNREPORTED, Estate, StatusKey, is_status_event
from clwl_spark.lakehouse.events.gaps import Gap, GapKind
from clwl_spark.mq.traffic.events import Origin
from clwl_spark.mq.vocabulary import DEFAULT_STATUS, STATUS_TIERS, TIER_OF_WAITING
from clwl_spark.routing.paths.network import Network
from clwl_spark.rows import Row
from clwl_spark.tables import CHANNEL_STATUS, MESSAGE_CHANNEL_STATUS, QUEUE_STATUS
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import AT, ORIGIN

CAPTURE: Final = "CAPTURE"
"""The origin of a status of the next capture, which was taken before that snapshot starts."""
_POLLED: Final = (CAPTURE, Origin.SCRAPE)
"""The origins of statuses that were seen at some time after they began."""

_RUNNING: Final = "RUNNING"
_RETRYING: Final = "RETRYING"
_INSTANT: Final = timedelta(microseconds=1)
_BRIEF_RUN: Final = timedelta(microseconds=BRIEF_RUN)


def is_down(status: str) -> bool:
    """Return whether messages wait for a channel in this status, such as RETRYING or STOPPED."""
    return STATUS_TIERS.get(status, 1) >= TIER_OF_WAITING


class OutageReader:
    """Turns the events of one period into the changes of status that they prove.

    Attributes:
        gaps: the outages whose length the events do not show.
    """

    def __init__(
        self, estate: Estate, capture: Network, next_capture: Network | None, start: datetime
    ) -> None:
        """Prepare for the period that begins at `start` with `capture`.

        `estate` has the current statuses, which the caller updates. `next_capture` is None for the
        last period.
        """
        self.gaps: list[Gap] = []
        self._estate = estate
        self._statuses = estate.statuses
        self._capture = capture
        self._next_capture = next_capture
        self._start = start
        self._following: dict[int, Row] = {}  # By an event's id(), the next one of its channel.
        self._down_since: dict[StatusKey, datetime] = {}
        self._inactive_since: dict[str, datetime] = {}
        self._recovered_at: dict[StatusKey, datetime] = {}
        # The first start and the last stop of the brief runs that a sender has had in a row.
        self._brief_runs: dict[StatusKey, tuple[datetime, datetime]] = {}
        # The senders to inactive queue managers, with the status that they return to.
        self._cut_off: dict[StatusKey, str] = {}

    def read(self, events: Sequence[Row]) -> Iterator[Row]:
        """Yield the events to apply. The caller applies each one before it takes the next."""
        self._note_following(events)
        for time, group in groupby(events, itemgetter(AT)):
            simultaneous = list(group)
            # A sender that is down and stops again must have run in between. The events for those
            # runs are dated an instant earlier, so they all come first.
            for event in simultaneous:
                # An event at the very start can be an earlier one that is repeated there, and then
                # implies no new outage.
                if time > self._start and event.get(c.STATUS) == _RETRYING:
                    yield from self._unreported_runs(event)
            for event in simultaneous:
                yield from self._changes(event)
        # These queue managers have not started again, so their gaps stay open.
        for qmgr, since in self._inactive_since.items():
            self.gaps.append(Gap(GapKind.INACTIVE_QMGR, since, None, qmgr))
        for key, (first_start, last_stop) in self._brief_runs.items():
            has_started_since = key in self._recovered_at
            if not has_started_since and self._has_backlog_at_next_capture(key):
                # A gap excludes its end, and a run can stop in the second in which it starts.
                self._note_gap(GapKind.BRIEF_RUN, key, first_start, last_stop + _INSTANT)

    def _note_following(self, events: Sequence[Row]) -> None:
        latest: dict[tuple[str, str], Row] = {}
        for event in events:
            if is_status_event(event) and event[ORIGIN] not in _POLLED:
                channel = (event[c.QMGR], event[c.CHANNEL])
                if channel in latest:
                    self._following[id(latest[channel])] = event
                latest[channel] = event

    def _changes(self, event: Row) -> Iterator[Row]:
        if not is_status_event(event):
            yield event
        elif event[ORIGIN] == CAPTURE:
            # This is not a real event, but a status that the next capture shows.
            yield from self._captured(event)
        elif event[ORIGIN] == Origin.SCRAPE:
            keys = self._statuses.affected_keys(event)
            if is_down(event[c.STATUS]) or any(is_down(self._statuses.status(key)) for key in keys):
                yield from self._reported(event)
        elif not event[c.CHANNEL]:  # The queue manager itself starts or ends.
            is_active = event[c.STATUS] == _RUNNING
            yield from self._qmgr_starts(event) if is_active else self._qmgr_ends(event)
        elif (event[ORIGIN], event[c.STATUS]) == (Origin.COMMAND, _RUNNING):
            yield from self._start_command(event)
        elif self._end_is_unknown(event):
            # MQ would not report the end of this outage, so it becomes a gap and changes no status.
            self._note_break(event)
        else:
            yield from self._reported(event)

    def _unreported_runs(self, stop: Row) -> Iterator[Row]:
        """Yield an event that ends an outage, if a sender that is already down stops again.

        The sender must have started in between, but no event says when. So the first outage is
        ended just before the new `stop`, and its whole length is noted as a gap.
        """
        # Only a real stop event proves that the channel had started. A captured status does not.
        if stop[ORIGIN] in _POLLED:
            return
        for key in self._statuses.affected_keys(stop):
            # A sender that is cut off is only assumed to be down, so this stop can be its first.
            if key.is_sending and is_down(self._statuses.status(key)) and key not in self._cut_off:
                since = self._down_since.get(key, self._start)
                self._note_gap(GapKind.MISSING_START, key, since, stop[AT])
                # An idle cluster sender starts by itself. Any other may need a trigger or a
                # command, so it would not send its backlog as INACTIVE.
                status = DEFAULT_STATUS if key.is_cluster_channel else _RUNNING
                just_before = {AT: stop[AT] - _INSTANT, ORIGIN: UNREPORTED}
                yield _with_status(stop, key, status) | just_before

    def _reported(self, event: Row) -> Iterator[Row]:
        """Yield an ordinary channel event, and note when an outage that it starts began."""
        keys = self._statuses.affected_keys(event)
        if event[c.STATUS] == DEFAULT_STATUS and any(key in self._cut_off for key in keys):
            return  # It ended normally, but cannot start again while its partner is inactive.
        if event[c.STATUS] == _RUNNING:  # Its queue manager is active, even without an event.
            yield from self._qmgr_starts(event)
        for key in keys:
            # Its own event replaces the assumed status, so its partner's start must not restore the
            # old one.
            self._cut_off.pop(key, None)
            if not is_down(self._statuses.status(key)):
                self._down_since[key] = event[AT]
            if key.is_sending:
                self._track_run(key, event)
        yield event

    def _track_run(self, key: StatusKey, event: Row) -> None:
        """Note when a sender recovers from an outage, and whether it soon fails again."""
        if event[c.STATUS] == _RUNNING:
            if is_down(self._statuses.status(key)):
                self._recovered_at[key] = event[AT]
            return
        start = self._recovered_at.pop(key, None)
        if start is None:
            return
        if is_down(event[c.STATUS]) and event[AT] - start < _BRIEF_RUN:
            first_start, _ = self._brief_runs.get(key, (start, start))
            self._brief_runs[key] = (first_start, event[AT])
        else:  # This run has sent whatever the brief ones had left.
            self._brief_runs.pop(key, None)

    def _has_backlog_at_next_capture(self, key: StatusKey) -> bool:
        """Return whether the next capture shows a sender down, with messages on its queue."""
        capture = self._next_capture
        if capture is None:
            return False
        table = CHANNEL_STATUS if key.is_cluster_channel else MESSAGE_CHANNEL_STATUS
        for status in capture.rows(table, key.qmgr, c.CHANNEL, key.channel):
            xmitq = status[c.XMITQ] or capture.channel(key.qmgr, key.channel).get(c.XMITQ) or ""
            depth = capture.row(QUEUE_STATUS, key.qmgr, c.QUEUE, xmitq).get(c.CURDEPTH)
            if is_down(status[c.STATUS]) and (status[c.BACKLOG] or depth):
                return True
        return False

    def _captured(self, status: Row) -> Iterator[Row]:
        """Yield a status of the next capture, if it starts or ends an outage.

        A running channel becomes INACTIVE, because a capture does not show when it started.
        """
        shows_down = is_down(status[c.STATUS])
        for key in self._statuses.affected_keys(status):
            if is_down(self._statuses.status(key)) != shows_down:
                self._down_since[key] = status[AT]
                yield _with_status(status, key, status[c.STATUS] if shows_down else DEFAULT_STATUS)

    def _start_command(self, command: Row) -> Iterator[Row]:
        """Yield the status that a START CHANNEL command gives to each STOPPED instance.

        The command does not show that the channel connects. A sender becomes RETRYING, and a
        receiver INACTIVE.
        """
        for key in self._statuses.affected_keys(command):
            if self._statuses.status(key) == "STOPPED":
                yield _with_status(command, key, _RETRYING if key.is_sending else DEFAULT_STATUS)

    def _end_is_unknown(self, event: Row) -> bool:
        """Return whether an event takes a channel out of service, and nothing shows when that ends.

        The caller then leaves the status as it is, so that the outage does not last forever.
        """
        qmgr = event[c.QMGR]
        if STATUS_TIERS.get(event[c.STATUS], 1) == 1:
            return False
        # With CHLEV(EXCEPTION), MQ reports that a channel fails, but not that it starts again.
        if self._capture.attribute(qmgr, "qmgr", qmgr, "CHLEV") != "EXCEPTION":
            return False
        following = self._following.get(id(event))
        # CHLEV may have been enabled since the capture, so that a start is reported after all.
        if following:
            return bool(following[c.STATUS] != _RUNNING)
        if self._next_capture is None:
            return True
        # If the next capture still shows it down, the outage is taken to last until then.
        return not any(
            is_down(row[c.STATUS])
            for table in (CHANNEL_STATUS, MESSAGE_CHANNEL_STATUS)
            for row in self._next_capture.rows(table, qmgr, c.CHANNEL, event[c.CHANNEL])
        )

    def _note_break(self, stop: Row) -> None:
        """Record as a gap an outage whose end MQ does not report.

        The gap lasts until the channel's next event, or stays open if there is none.
        """
        if is_down(stop[c.STATUS]):
            until = self._following.get(id(stop), {}).get(AT)
            for key in self._statuses.affected_keys(stop):
                self._note_gap(GapKind.UNREPORTED_START, key, stop[AT], until)

    def _note_gap(
        self, kind: GapKind, key: StatusKey, since: datetime, until: datetime | None
    ) -> None:
        # A hop names a cluster channel, but only the transmission queue of any other channel.
        name = key.channel
        if key.chltype != "CLUSSDR":
            name = self._capture.channel(key.qmgr, key.channel).get(c.XMITQ) or ""
        self.gaps.append(Gap(kind, since, until, key.qmgr, key.channel, name))

    def _qmgr_ends(self, event: Row) -> Iterator[Row]:
        """Yield the status RETRYING for each working sender to a queue manager that has ended."""
        self._inactive_since.setdefault(event[c.QMGR], event[AT])
        for key in self._estate.senders_to(event[c.QMGR]):
            status = self._statuses.status(key)
            if not is_down(status):
                # It returns to this status when the queue manager starts again.
                self._cut_off[key] = status
                yield _with_status(event, key, _RETRYING)

    def _qmgr_starts(self, event: Row) -> Iterator[Row]:
        """Note that an inactive queue manager has started, and yield its senders' old status."""
        qmgr = event[c.QMGR]
        if qmgr not in self._inactive_since:
            return
        since = self._inactive_since.pop(qmgr)
        self.gaps.append(Gap(GapKind.INACTIVE_QMGR, since, event[AT], qmgr))
        senders = [key for key in self._cut_off if key.remote_qmgr == qmgr]
        for key in senders:
            yield _with_status(event, key, self._cut_off.pop(key))


def _with_status(event: Row, key: StatusKey, status: str) -> Row:
    return event | key._asdict() | {c.STATUS: status}
