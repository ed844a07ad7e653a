"""The reference router's transmission queues, written from SEMANTICS 14 for `outage_estate`.

It shares no code with the package. It starts from the routes as of each put, and replays the whole
history in one pass, one message at a time.
"""

import re
from collections import defaultdict
from dataclasses import dataclass
from datetime import timedelta
from typing import NamedTuple

from support.estates.outage_estate import CHANNELS, Capture, at
from support.reference.memory import Memory
from support.reference.router import Reference


class State(NamedTuple):
    """The estate from one capture or event on. `reported` has the channels that it reports on."""

    name: str
    time: object
    statuses: dict
    reported: set
    capture: Capture
    is_capture: bool


def states_of(captures, events):
    for fact in sorted([*captures, *events], key=lambda fact: fact.minute):
        time = at(fact.minute)
        if isinstance(fact, Capture):
            state = State(f"s{fact.minute}", time, fact.statuses(), {*CHANNELS}, fact, True)
            yield state
            continue
        if fact.status == "RETRYING" and state.statuses[fact.channel] != "RUNNING":
            # Only a channel that had started can stop, so it has sent its backlog by now.
            statuses = state.statuses | {fact.channel: "RUNNING"}
            just_before = time - timedelta(microseconds=1)
            yield State(f"r{fact.minute}", just_before, statuses, set(), state.capture, False)
        statuses = state.statuses | {fact.channel: fact.status}
        state = State(f"e{fact.minute}", time, statuses, {fact.channel}, state.capture, False)
        yield state


@dataclass(eq=False)
class Message:
    """`hop` is where it is, and `planned` has its later routes until it waits."""

    put: dict
    planned: list
    hop: dict | None = None
    released: object = None
    end: tuple = ()


class Backlogs(Reference):
    def __init__(self, tables, captures, events):
        """`tables` has the rows of the captures' snapshots."""
        super().__init__({})
        self.states, self.queues, self.blocked = [], defaultdict(list), {}
        self.kept, self.sent_briefly, self.short = set(), defaultdict(list), []
        for state in states_of(captures, events):
            self.states.append(state)
            rows = {
                name: [
                    z | {"snapshot_id": state.name}
                    for z in y
                    if z["snapshot_id"] == f"s{state.capture.minute}"
                ]
                for name, y in tables.items()
            }
            rows["snapshots"][0]["valid_from"] = state.time
            for row in rows["channel_status"]:
                row["status"] = state.statuses[row["channel"]]
            self.add_tables(rows)

    def follow(self, paths):
        """Return (disposition, queue manager, reason, seconds of delay) for each list of hops.

        While a capture shows more messages than wait after brief runs, the last one that those runs
        have sent is kept back, and the history is replayed.
        """
        while True:
            self.queues, self.blocked = defaultdict(list), {}
            self.sent_briefly, self.short = defaultdict(list), []
            ends = self._replay(paths)
            if not self.short:
                return ends
            self.kept.add(self.short[0])

    def _capture_after_brief_runs(self, channel):
        """The next capture, if the channel runs now, and only briefly from an outage until then."""
        at = self.states.index(self.state)
        first = max(i for i, x in enumerate(self.states[: at + 1]) if x.is_capture)
        last = next((i for i, x in enumerate(self.states) if x.is_capture and i > at), None)
        if last is None or not self.states[last].capture.shown:
            return None
        runs = [x.statuses[channel] == "RUNNING" for x in self.states]
        for i in filter(runs.__getitem__, range(at, last + 1)):
            start = next((j + 1 for j in range(i, first - 1, -1) if not runs[j]), None)
            stop = next((j for j in range(i, last) if not runs[j]), None)
            if start is None or stop is None:
                return None
            if self.states[stop].time - self.states[start].time >= timedelta(minutes=1):
                return None
        return self.states[last]

    def _is_kept(self, channel, message):
        capture = self._capture_after_brief_runs(channel)
        if capture is None:
            return False
        key = (capture.name, channel, id(message.put))
        if key not in self.kept:
            self.sent_briefly[capture.name, channel].append(key)
        return key in self.kept

    def _compare_with_capture(self, state):
        for channel, text in (state.capture.shown or {}).items():
            shown = re.search(r"XQMSGSA\((\d+)\)", text)
            if shown and (len(self.queues[channel]) < int(shown[1]) or shown[1] == "999"):
                self.short += self.sent_briefly[state.name, channel][-1:]

    def _replay(self, paths):
        messages = [Message(x[0], [*x]) for x in paths]
        steps = [(x.time, 0, x) for x in self.states] + [
            (x.put["put_time"], 1, x) for x in messages
        ]
        for self.now, is_put, x in sorted(steps, key=lambda x: x[:2]):
            if is_put:
                self._put(x, x.planned.pop(0))
            else:
                self._release(x)
        return [
            (
                *x.end,
                (x.released - x.put["put_time"]) // timedelta(seconds=1)
                if x.released and x.end[0] == "delivered"
                else None,
            )
            for x in messages
        ]

    def _release(self, state):
        self._compare_with_capture(state)
        before = self.states[max(self.states.index(state) - 1, 0)].statuses
        self.state, self.turns, self.handles = state, defaultdict(Memory), {}
        self.due = sorted((x for x in CHANNELS if state.statuses[x] == "RUNNING"), key=CHANNELS.get)
        while self.due:
            self._send_backlog(self.due[0])
        for channel in sorted(x for x in CHANNELS if state.statuses[x] != "RUNNING"):
            if before[channel] == state.statuses[channel] == "STOPPED":
                continue
            for message in [*self.queues[channel]]:
                self._reallocate(channel, message)

    def _send_backlog(self, channel):
        if channel not in self.due:
            return
        self.due.remove(channel)
        queue, is_running = self.queues[channel], channel in self.state.reported
        self.blocked.pop(channel, None)
        while queue and channel not in self.blocked and not self._is_kept(channel, queue[0]):
            message = queue.pop(0)
            message.released, message.planned = self.now, []
            self._cross(channel, message, can_block=not is_running)

    def _reallocate(self, channel, message):
        hop = message.hop
        plan = self._plan_of(hop)
        if not hop["channel"] or plan.bind_default == "OPEN":
            return
        if channel in {x.channel for x in plan.choices[0].routes}:
            return
        self.queues[channel].remove(message)
        if self.blocked.get(channel) is message:
            del self.blocked[channel]
        message.released, message.planned = self.now, []
        self._put(message, self._choose(hop), has_room=True)

    def _plan_of(self, hop):
        return self._plan(
            self.state.name,
            hop["at_qmgr"],
            "QUEUE",
            hop["object_name"],
            hop["object_qmgr"],
            hop["via"],
        )

    def _choose(self, put, channel=None):
        plan, key = (
            self._plan_of(put),
            (channel, put["at_qmgr"], put["object_name"], put["object_qmgr"]),
        )
        if not (channel and plan.bind_default == "OPEN" and key in self.handles):
            routes = tuple(y.channel for x in plan.choices for y in x.routes)
            view = self._view(self.state.name, put["at_qmgr"])
            (self.handles[key],) = self._decide(plan, view, self.turns[put["at_qmgr"], routes])
        return put | self.handles[key]

    def _put(self, message, hop, *, has_room=False):
        qmgr, channel = hop["at_qmgr"], hop["channel"] or "SHOP.GATE"
        message.hop = hop
        if reason := hop["reason"] or 2053 * (qmgr == "GATE" and not has_room and self._is_full()):
            fallback = "blocking" if qmgr == "EAST" else "dead_lettered"
            message.end = ("refused" if hop["hop"] == 1 else fallback, qmgr, reason)
        elif hop["is_local"]:
            message.end = ("delivered", qmgr, 0)
        else:
            self._send_backlog(channel)
            can_send = self.state.statuses[channel] == "RUNNING" and channel not in self.blocked
            if can_send and not self._is_kept(channel, message):
                self._cross(channel, message)
            else:
                self.queues[channel].append(message)
                message.end = ("waiting", qmgr, 0)

    def _cross(self, channel, message, *, can_block=True):
        hop, receiver = message.hop, CHANNELS[channel][1]
        is_fixed = not hop["channel"] or self._plan_of(hop).bind_default == "OPEN"
        put = {
            "hop": hop["hop"] + 1,
            "at_qmgr": receiver,
            "object_name": hop["dest_object"],
            "object_qmgr": hop["dest_qmgr"] if is_fixed else "",
            "via": "CLUSTER" if hop["channel"] else "LOCAL",
        }
        self._put(
            message, message.planned.pop(0) if message.planned else self._choose(put, channel)
        )
        if can_block and message.end[:2] == ("blocking", receiver):
            message.hop, self.blocked[channel] = hop, message
            self.queues[channel].insert(0, message)

    def _is_full(self):
        channels = [x for x in CHANNELS if CHANNELS[x][0] == "GATE"]
        for x in channels:
            self._send_backlog(x)
        depth = sum(len(self.queues[x]) for x in channels if self._outlasts_now(x))
        return depth >= self.state.capture.max_depth

    def _outlasts_now(self, channel):
        """Whether a start event ends the outage. These captures have no depth to confirm it."""
        if self.state.statuses[channel] == "RUNNING":
            return False
        for later in self.states:
            if later.time > self.now and later.statuses[channel] == "RUNNING":
                return not later.is_capture and channel in later.reported
        return False
