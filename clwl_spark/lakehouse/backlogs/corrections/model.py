"""What MQ recorded about a message, and the predicted paths that are compared with it."""

import math
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Final, NamedTuple

from clwl_spark.lakehouse.backlogs.rows import ENDINGS, is_doubt, rows_on, without_doubts
from clwl_spark.lakehouse.counts.dispositions import stored_ending
from clwl_spark.mq.vocabulary import Disposition, End, ObjectType, Reason, RouteSource
from clwl_spark.routing.links.legs import NO_STATUS
from clwl_spark.routing.paths.model import Ending
from clwl_spark.rows import Row
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import (
    DELAYED_UNTIL,
    LEFT_AT,
    NEXT_QMGR,
    PART,
    WAIT_CHANNEL,
    WAIT_END,
    Part,
    WaitEnd,
)
from clwl_spark.tables.hops import AT_QMGR, CAUSE, ENDS, HAPPENS, HOP, SUBSCRIPTION
from clwl_spark.tables.timestamps import DAY, MINUTE

MAX_SKEW: Final = 5 * MINUTE
"""How much the clocks of two queue managers may differ."""
MAX_TRANSIT: Final = 14 * DAY
"""How long a message may take from one recorded put to the next."""
BETWEEN_FIELDS: Final = "\x1f"
BETWEEN_PUTS: Final = "\x1e"


class RecordedPut(NamedTuple):
    """One put of a message. A field that the record lacks is blank.

    Attributes:
        queue: the resolved queue; blank = the name that the application used. For a dead letter,
            the queue that the channel tried first.
        previous: the queue manager of the recorded put before it; its own for a sending channel.
        channel: the receiving channel that made the put.
        dead_letter_queue: the DEADQ, if the message was put there.
        reason: the MQRC of a refusal or a dead letter, as text.
    """

    qmgr: str
    dest: str = ""
    queue: str = ""
    xmitq: str = ""
    previous: str = ""
    channel: str = ""
    dead_letter_queue: str = ""
    reason: str = ""


@dataclass(frozen=True)
class Records:
    """The recorded puts of a message, from the first to the last.

    Attributes:
        until: the end of the last put's minute. It is None unless a delay is in question.
        is_late: that put came later than different clocks can explain.
    """

    puts: Sequence[RecordedPut] = ()
    until: int | None = None
    is_late: bool = False

    @classmethod
    def parse(cls, text: str, until: int | None, *, is_late: bool) -> "Records":
        """Read the column `records`, and put the recorded puts in order.

        The order comes from each put's `previous` queue manager, because clocks differ.

        `until` and `is_late` describe the last record's time, and are stored as they are.
        """
        parts = filter(None, text.split(BETWEEN_PUTS))
        unordered = [RecordedPut(*part.split(BETWEEN_FIELDS)) for part in parts]
        puts = []
        previous_qmgr = ""
        while unordered:
            put = _next_put(unordered, previous_qmgr)
            unordered.remove(put)
            puts.append(put)
            previous_qmgr = put.qmgr
        return cls(puts, until, is_late)

    @property
    def last(self) -> RecordedPut:
        return self.puts[-1]

    @property
    def reason(self) -> int:
        """The MQRC with which the last put was refused or dead-lettered; 0 if there is none."""
        return int(self.last.reason or 0)

    @property
    def disposition(self) -> Disposition | None:
        """How the message ends; None if the records stop before that."""
        if not self.puts:
            return None
        if self.last.dead_letter_queue:
            return Disposition.DEAD_LETTERED
        if self.reason:
            return Disposition.REFUSED
        # A put that resolved to a local queue is a delivery. Any other only sends the message on.
        stays = self.last.dest == self.last.qmgr and not self.last.xmitq
        return Disposition.DELIVERED if stays else None


def _next_put(puts: Sequence[RecordedPut], previous_qmgr: str) -> RecordedPut:
    """Pick the put that comes next, after the one on `previous_qmgr`.

    That is a put which names this queue manager as its previous one. If there is none, it is a put
    whose sender has no record, or else any put. Among equals, a local delivery comes last.
    """
    linked = [put for put in puts if put.previous == previous_qmgr]
    # A put cannot come next while a put on its sender is still among the remaining `puts`.
    remaining_qmgrs = {put.qmgr for put in puts}
    after_gap = [put for put in puts if put.previous not in remaining_qmgrs]
    return min(linked or after_gap or puts, key=lambda put: put.dest == put.qmgr)


def real_hops(as_put: Sequence[Row]) -> list[Row]:
    """Drop the rows of `paths` that only show where a route leads after the message has stopped."""
    return [row for row in as_put if row[HAPPENS]]


@dataclass(frozen=True, eq=False)
class Path:
    """A predicted path. Its rows are like those of `held_paths`, each with its ENDINGS.

    Attributes:
        rows: the hops that the message really makes, and its waits.
        as_put: its rows of `paths`, which also show where the route leads after a failure.
        hosts: the names that are known to be queue managers, and not aliases.
    """

    rows: Sequence[Row]
    as_put: Sequence[Row]
    hosts: Collection[str]

    @property
    def first_hop(self) -> Row:
        """The application's put, as it was routed."""
        return self.as_put[0]

    @cached_property
    def hops(self) -> list[Row]:
        return [row for row in self.rows if row[PART] == Part.HOP]

    @cached_property
    def waits(self) -> list[Row]:
        return [row for row in self.rows if row[PART] == Part.WAIT]

    @cached_property
    def route(self) -> list[Row]:
        """The hops, followed by those that the message would make if nothing stopped it."""
        # Find the last real hop in the path as it was put. It is not there if the message was
        # reallocated, and then nothing is known beyond it.
        last = self.hops[-1]
        for position, row in enumerate(self.as_put):
            if all(row[name] == last[name] for name in (HOP, AT_QMGR, c.DEST_QMGR)):
                return [*self.hops, *self.as_put[position + 1 :]]
        return self.hops

    @cached_property
    def destinations(self) -> tuple[str | None, ...]:
        """The next queue manager of each hop of the route; None where the put fails."""
        return tuple(row[c.DEST_QMGR] for row in self.route)

    @cached_property
    def _endings(self) -> list[Row]:
        return [ending for row in self.rows if row[PART] != Part.WAIT for ending in row[ENDINGS]]

    @cached_property
    def ending(self) -> Ending:
        """The last ending that is not a mere doubt; UNKNOWN if there is none."""
        endings = without_doubts(self._endings)
        if endings:
            return stored_ending(endings[-1])
        return Ending(Disposition.UNKNOWN, self.hops[-1][AT_QMGR])

    @cached_property
    def has_copies(self) -> bool:
        """Whether the message is published."""
        # A put to a queue is published too if the queue is an alias of a topic.
        is_published = any(
            row[c.OBJECT_TYPE] == ObjectType.TOPIC or row[ENDS] == End.TOPIC for row in self.as_put
        )
        return is_published or any(ending[SUBSCRIPTION] for ending in self._endings)

    @cached_property
    def is_bound(self) -> bool:
        """Whether a binding or a record fixed one of its routes, so no other turn was possible."""
        return any(row[c.BOUND] or row[c.ROUTE_SOURCE] == RouteSource.RECORDED for row in self.hops)

    @property
    def is_delayed(self) -> bool:
        """Whether a wait has ended before the last hop was completed."""
        return bool(self.hops[-1].get(DELAYED_UNTIL))

    def without_waits(self) -> "Path":
        """Return the path as it was routed at the put."""
        return Path(real_hops(self.as_put), self.as_put, self.hosts)

    def agreement(self, records: Records) -> tuple[bool, ...]:
        """Return a sort key that says how well this route agrees with the records.

        It has two flags for each recorded put: its queue manager is on the route, and the route can
        be the one that MQ chose there. The latest put comes first, so that it weighs most.
        """
        places = {self.ending.qmgr, *(row[AT_QMGR] for row in self.route)}
        facts = []
        for put in reversed(records.puts):
            facts += [put.qmgr in places, self.sends_like(put)]
        return tuple(facts)

    def sends_like(self, put: RecordedPut) -> bool:
        # An alias or a dead letter does not show a choice, so it contradicts no route.
        if put.dest not in self.hosts or put.dead_letter_queue:
            return True
        # A wait counts too, because it has the route that a reallocated message was first given.
        rows = (*self.route, *self.waits)
        return any(self._can_lead_to(put, row) for row in rows_on(put.qmgr, rows))

    def _can_lead_to(self, put: RecordedPut, hop: Row) -> bool:
        # Through a queue manager alias, MQ can record the addressee instead of the gateway.
        addressees = {later[c.OBJECT_QMGR] for later in self.route if later[HOP] > hop[HOP]}
        # The destination is not compared if the hop uses a sender channel to another host.
        is_point_to_point = hop[c.XMITQ] and not hop[c.CHANNEL] and put.dest != put.qmgr
        return bool(is_point_to_point) or put.dest in (hop[c.DEST_QMGR], *addressees)

    def agrees_with(self, records: Records) -> bool:
        """Return whether the path fits the last record, and its route agrees with every one."""
        return self.fits(records) and all(self.agreement(records))

    def fits(self, records: Records) -> bool:
        """Return whether the path ends as the last record shows, and with a matching delay.

        A path without records always fits.
        """
        return not records.puts or (self.ends_like(records) and self.waits_like(records))

    def ends_like(self, records: Records) -> bool:
        """Return whether the path ends, or continues, as the last recorded put shows."""
        ending = self.ending
        last = records.last
        # The last record shows only that the message was sent on.
        if records.disposition is None:
            return self._passes_on(last)
        if ending.qmgr != last.qmgr:
            return False
        # A predicted failure must have the recorded disposition, and any recorded reason.
        if not ending.has_arrived:
            has_same_reason = records.reason in (0, ending.reason)
            return ending.disposition == records.disposition and has_same_reason
        if records.disposition != Disposition.DELIVERED:
            # An application can address the dead-letter queue like any other.
            return ending.queue == last.dead_letter_queue
        # A recorded delivery settles the doubts about a path, so one that has any is rewritten.
        # NO_STATUS does not count, because it only notes that a channel is assumed to run.
        has_doubts = any(is_doubt(row) and row[CAUSE] != NO_STATUS for row in self._endings)
        # A blank queue stands for the name that the application used. A dynamic queue is predicted
        # as a pattern such as AMQ.*, so its name cannot match.
        is_same_queue = last.queue in ("", ending.queue, self.hops[-1][c.OBJECT_NAME])
        return (is_same_queue or ending.is_on_dynamic_queue) and not has_doubts

    def _passes_on(self, put: RecordedPut) -> bool:
        ending = self.ending
        # An ending with a reason is a failure. If only the channel rejects the message, the put
        # itself succeeds, as the record shows.
        is_stopped = ending.qmgr == put.qmgr and ending.reason not in (
            0,
            Reason.MSG_TOO_BIG_FOR_CHANNEL,
        )
        is_reached = bool(rows_on(put.qmgr, self.hops))
        return is_reached and not is_stopped and self.sends_like(put)

    def waits_like(self, records: Records) -> bool:
        """Return whether the path's delay agrees with the time of the last record.

        Without a predicted delay, the record must not be late. With one, the record must not come
        before the delay ends, allowing for different clocks.
        """
        last = records.last
        if not last.previous:  # The application's own put precedes every wait.
            return True
        # Only the waits on the way to the last record's queue manager can have delayed that record.
        # DELAYED_UNTIL is the end of the last wait up to a hop.
        visits = rows_on(last.qmgr, self.hops)
        last_visit = visits[-1][HOP] if visits else math.inf
        delays = [
            row.get(DELAYED_UNTIL)
            for row in self.hops
            if row[AT_QMGR] != last.qmgr and row[HOP] < last_visit
        ]
        released_at = max(filter(None, delays), default=None)
        if released_at is None:
            return not records.is_late
        # `until` is the end of the record's minute. It is None if the record has the put's own
        # time.
        return records.until is not None and records.until >= released_at - MAX_SKEW


class Crossing(NamedTuple):
    """Evidence that a channel ran, because MQ recorded another message beyond it.

    A message that waits for this channel was sent by `until`. If that is 0, it did not wait.
    """

    qmgr: str
    channel: str
    dest: str
    until: int

    @classmethod
    def parse(cls, text: str) -> list["Crossing"]:
        """Read the column `crossed`."""
        parts = (part.split(BETWEEN_FIELDS) for part in text.split(BETWEEN_PUTS) if part)
        return [cls(qmgr, channel, dest, int(until)) for qmgr, channel, dest, until in parts]

    def ends(self, wait: Row) -> bool:
        """Return whether this crossing shortens a wait for the same channel."""
        link = (wait[AT_QMGR], wait[WAIT_CHANNEL], wait[NEXT_QMGR])
        if link != (self.qmgr, self.channel, self.dest):
            return False
        # A null WAIT_END means that the message still waits. One that was reallocated or refused
        # keeps its result.
        is_sent_later = wait[WAIT_END] == WaitEnd.SENT and self.until < wait[LEFT_AT]
        return not wait[WAIT_END] or is_sent_later


class Group(NamedTuple):
    """Messages that have the same prediction and the same records.

    Attributes:
        family: equal for the groups whose puts are the same, except for their length.
        length: a length that exceeds the same limits as all its messages; 0 if they exceed none.
    """

    group_id: int
    family: tuple[object, ...]
    path: Path
    records: Records
    bind: str | None
    messages: int
    crossings: Sequence[Crossing]
    length: int

    @property
    def has_evidence(self) -> bool:
        """Whether MQ recorded these messages, or another one on a channel that they wait for."""
        return bool(self.records.puts or self.crossings)
