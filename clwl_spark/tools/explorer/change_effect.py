"""Summarise what a change does to whole paths, for the explorer's what-if panel."""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

from clwl_spark.mq.text.lists import join_names
from clwl_spark.routing.paths.compare import SHARE_TOLERANCE, FlowChange
from clwl_spark.rows import Row, without_keys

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
        rerouted, stopped = _divide_loss(change, queues)
        totals["rerouted"] += rerouted
        totals["stopped"] += stopped
        totals["unread"] += change.messages * sum(change.newly_unread.values())
        totals["repaired"] += change.messages * sum(change.repaired.values())

    rounded = {name: round(total, 6) for name, total in totals.items()}
    ranked = sorted(queues, key=lambda name: (-queues[name].stopped, -queues[name].rerouted, name))
    return {**rounded, "queues": [queues[name].to_json(name) for name in ranked[:_MAX_QUEUES]]}


def _divide_loss(change: FlowChange, queues: Mapping[str, _QueueEffect]) -> tuple[float, float]:
    """Return how many of a put's messages are rerouted and stopped, and add them to `queues`.

    Those that no longer reach their old queues count as rerouted up to the number that other queues
    gain. The rest count as stopped, up to the number that newly fail. Both are divided among the
    queues that lose messages, in proportion to each one's loss.
    """
    shifts = _arrival_shifts(change)
    losses = {place: -shift for place, shift in shifts.items() if shift < 0}
    gains = without_keys(shifts, losses)
    lost = sum(losses.values())
    rerouted = min(lost, sum(gains.values()))
    if change.after.is_publication and change.new_harm:
        rerouted = 0.0  # One subscriber's gain does not make up for another's loss.
    stopped = min(lost - rerouted, change.messages * sum(change.new_harm.values()))

    gainers = {host for _, host in gains if rerouted}
    for (queue, host), loss in losses.items():
        effect = queues[queue]
        effect.rerouted += rerouted * loss / lost
        effect.stopped += stopped * loss / lost
        effect.losers.add(host)
        effect.gainers |= gainers
    return rerouted, stopped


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
