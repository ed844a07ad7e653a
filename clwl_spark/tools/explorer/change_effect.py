"""Summarise what a change does to whole paths, for the explorer's what-if panel."""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

from clwl_spark.mq.text.lists import join_names
from clwl_spark.routing.paths.compare import SHARE_TOLERANCE, FlowChange
from clwl_spark.rows import Row

_MAX_QUEUES: Final = 200


@dataclass(slots=True)
class _QueueEffect:
    """The messages that a destination queue's hosts lose, and the hosts that take them over."""

    rerouted: float = 0.0
    stopped: float = 0.0
    losers: set[str] = field(default_factory=set)
    gainers: set[str] = field(default_factory=set)

    def to_json(self, queue: str) -> Row:
        return {
            "queue": queue,
            "from": join_names(self.losers),
            "to": join_names(self.gainers),
            "rerouted": round(self.rerouted, 6),
            "stopped": round(self.stopped, 6),
        }


@dataclass(frozen=True, slots=True)
class _Loss:
    """The messages of one put that its hosts lose in a change, and what becomes of them.

    Attributes:
        shifts: how many more of them arrive at each (queue, queue manager).
    """

    shifts: dict[tuple[str, str], float]
    lost: float
    rerouted: float
    stopped: float

    @classmethod
    def of(cls, change: FlowChange) -> "_Loss":
        """Work out how many of a put's messages no longer reach their old queues, and why.

        They count as rerouted up to the number that other queues gain. The rest count as stopped,
        up to the number that newly fail.
        """
        shifts = _arrival_shifts(change)
        lost = -sum(shift for shift in shifts.values() if shift < 0)
        gained = sum(shift for shift in shifts.values() if shift > 0)
        rerouted = min(lost, gained)
        if change.after.is_publication and change.new_harm:
            rerouted = 0.0  # One subscriber's gain does not make up for another's loss.
        newly_failing = change.messages * sum(change.new_harm.values())
        return cls(shifts, lost, rerouted, stopped=min(lost - rerouted, newly_failing))

    def divide_among(self, queues: Mapping[str, _QueueEffect]) -> None:
        """Add this put's rerouted and stopped messages to the totals in `queues`, by queue name.

        They are divided among the queues that lose messages, in proportion to each one's loss.
        """
        gainers = {host for (_, host), shift in self.shifts.items() if shift > 0 and self.rerouted}
        for (queue, host), shift in self.shifts.items():
            if shift < 0:
                effect = queues[queue]
                effect.rerouted += self.rerouted * -shift / self.lost
                effect.stopped += self.stopped * -shift / self.lost
                effect.losers.add(host)
                effect.gainers |= gainers


def change_effect(changes: Sequence[FlowChange]) -> Row:
    """Count the messages that arrive elsewhere or no longer arrive, in total and by queue.

    Puts on a queue manager that the change ends are counted separately, as `not_put`. Otherwise
    they would hide whether another host takes over its queues.
    """
    totals = dict.fromkeys(("rerouted", "stopped", "not_put", "unread", "repaired"), 0.0)
    queues: dict[str, _QueueEffect] = defaultdict(_QueueEffect)
    for change in changes:
        if not change.is_changed:
            continue
        is_sender_down = not change.after.flow_hops
        if is_sender_down:
            totals["not_put"] += change.messages
            continue
        loss = _Loss.of(change)
        loss.divide_among(queues)
        totals["rerouted"] += loss.rerouted
        totals["stopped"] += loss.stopped
        totals["unread"] += change.messages * sum(change.newly_unread.values())
        totals["repaired"] += change.messages * sum(change.repaired.values())

    rounded = {name: round(total, 6) for name, total in totals.items()}
    ranked = sorted(queues, key=lambda name: (-queues[name].stopped, -queues[name].rerouted, name))
    return {**rounded, "queues": [queues[name].to_json(name) for name in ranked[:_MAX_QUEUES]]}


def _arrival_shifts(change: FlowChange) -> dict[tuple[str, str], float]:
    """Return how many more messages of a put arrive at each (queue, queue manager)."""
    shifts: dict[tuple[str, str], float] = defaultdict(float)
    for sign, flow in ((-1, change.before), (1, change.after)):
        for ending, share in flow.endings.items():
            # An arrival is harm if its queue can never be read, as with GET(DISABLED).
            if ending.has_arrived and not ending.is_harm:
                shifts[ending.queue, ending.qmgr] += sign * share
    return {
        place: shift * change.messages
        for place, shift in shifts.items()
        if abs(shift) > SHARE_TOLERANCE
    }
