"""Move messages through the steps of a `ReleasePlan`, in order of time (SEMANTICS 14).

It uses these terms:

- `model` defines links, steps and positions.
- A *wait* is the number of a `_WaitKind`: where and why a message is on a transmission queue.
- A *cause* is an index in `Simulation.causes`: the ending that explains a wait or an overflow.
- A *release* is the start of a snapshot under which waiting messages are sent or reallocated.
- A *node* is an integer for one history, which is a sequence of events.

The code is written for one message at a time, which only `State` knows. That repeats the work for
the messages that are like it (`recipes`).
"""

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Hashable, Sequence
from contextlib import ExitStack
from functools import partial
from itertools import accumulate
from typing import Any, Final, NamedTuple

import numpy as np
from numpy.typing import NDArray

from clwl_spark.lakehouse.backlogs.channels import CapturedDepth, ShownBacklog
from clwl_spark.lakehouse.backlogs.model import Choice, ReleasePlan, Step, Wait
from clwl_spark.lakehouse.backlogs.recipes import (
    KIND_BITS,
    KIND_MASK,
    Longs,
    Numbering,
    State,
    chunks,
    on_disk,
)
from clwl_spark.lakehouse.backlogs.rows import AT_PUT, Action, Event
from clwl_spark.mq.vocabulary import Disposition
from clwl_spark.routing.choice.recorded import parse_record, recorded_hosts
from clwl_spark.routing.paths.channels import Link
from clwl_spark.rows import Row
from clwl_spark.tables import columns as c
from clwl_spark.tables.hops import AT_QMGR, DISPOSITION, HOP
from clwl_spark.tables.timestamps import FIRST

_CAPPED_XQMSGSA: Final = 999
"""MQ may display this value for any greater backlog."""
_STAYING: Final = np.iinfo(np.int64).max
_PASSES, _JOINS, _OVERFLOWS, _STAYS, _BLOCKS, _IS_SENT, _IS_MOVED = map(int, Action)

# The counters of `State`. All but _PLACE are named together with a link.
_SIZE: Final = "size"
"""The messages that wait for the link, including those from before the period."""
_JOINED: Final = "joined"
"""By capture, how many of them have joined the queue since then."""
_IN_DOUBT: Final = "in doubt"
"""How many of the oldest are in an in-doubt batch, and cannot move."""
_REASON: Final = "reason"
"""The number of the cause and step of the message that joined last."""
_PLACE: Final = "place"
"""In a pass over a backlog, the messages ahead of the current one."""


class MessageKind(NamedTuple):
    """All that the simulation knows of a message, apart from its group and its draw.

    Attributes:
        steps: those of its first hop.
        time: its put time, which may be rounded down to the last of the plan's `turning_points`.
        record: its `recorded_route`.
        shown_in: the captured backlogs that must include it.
    """

    path: int
    steps: tuple[int, ...]
    time: int
    record: str | None = None
    shown_in: frozenset[Hashable] = frozenset()


class Messages(NamedTuple):
    """The messages of a period. The arrays are in the order of the puts.

    Attributes:
        codes: each one's number in `kinds`.
        draws: a hash of its put, below SAMPLED_TURNS.
        groups: a hash of its group ID; 0 if it has none.
    """

    kinds: Numbering[MessageKind]
    codes: NDArray[np.int32]
    draws: NDArray[np.int16]
    groups: Longs

    def show_in(self, backlog: Hashable, indexes: NDArray[np.intp]) -> None:
        """Note that a captured backlog includes some messages."""
        codes = self.codes[indexes]
        new_codes = np.empty(len(self.kinds.items), np.int32)
        for code in np.flatnonzero(np.bincount(codes)).tolist():
            kind = self.kinds.items[code]
            new_codes[code] = self.kinds(kind._replace(shown_in=kind.shown_in | {backlog}))
        self.codes[indexes] = new_codes[codes]


class _WaitKind(NamedTuple):
    """Where and why a message waits. Many messages have the same kind.

    Attributes:
        after: the node at which the message's previous wait ended; 0 if it had none.
        is_over_limit: the queue would have been full when it arrived, had the outage lasted.
        block_number: tells a message that blocks its channel from all others. It is negative for
            such a message, which is ahead of its equal copies, and otherwise 0.
    """

    step: int
    after: int
    cause: int
    is_over_limit: bool
    block_number: int = 0


class _Block(NamedTuple):
    """The reason why a message blocks its channel.

    Attributes:
        failure: the (action, step) events that describe the message's failed put.
        wait: that of the blocking message. It is None if it was put before the period.
    """

    cause: int
    failure: Sequence[tuple[int, int]] = ()
    wait: int | None = None


def turning_points(plan: ReleasePlan) -> list[int]:
    """Return all the times with which the simulation compares a put time, in order."""
    taken_at = (time for depths in plan.depths.values() for time in depths.values())
    return sorted({FIRST, *plan.times, *plan.lasted_until.values(), *taken_at})


def simulate(plan: ReleasePlan, messages: Messages, files: ExitStack) -> "Simulation":
    """Return the finished simulation of some messages. It is valid until `files` is closed."""
    # If a capture shows XQMSGSA(N), the backlog is the last N messages for the link (P60).
    for backlog, (missing, paths) in plan.unsent.items():
        for part in reversed(list(chunks(0, len(messages.codes)))):
            is_crossing = np.array([kind.path in paths for kind in messages.kinds.items])
            unsent = np.flatnonzero(is_crossing[messages.codes[part]])[-missing:]
            messages.show_in(backlog, part.start + unsent)
            missing -= len(unsent)  # noqa: PLW2901
            if not missing:
                break

    simulation = Simulation(plan, messages, files)
    simulation.run()
    # What a brief run has left behind depends on how many messages join the queue after it, which
    # only a first simulation shows.
    if simulation.still_shown:
        for shown, entries in simulation.still_shown:
            messages.show_in(shown, entries >> KIND_BITS)
        simulation = Simulation(plan, messages, files)
        simulation.run()
    return simulation


class Simulation:
    """Simulates the transmission queues of an estate, and records what happens to each message.

    The histories are kept in a trie, and each message only stores its node. The first nodes are the
    empty histories of the kinds of messages. Any other node's key is the node before it, followed
    by the fields of an `Event`.

    In the methods, `last_wait` is the node at which the message's previous wait ended. It is 0 if
    the message has not waited. `Event` calls this field `after`.

    Attributes:
        nodes: for each message, the node of its history so far.
        kinds: for each node, the kind of its messages.
        causes: the endings that `Event.cause` refers to.
        still_shown: captured backlogs, each with entries of messages that a brief run has sent
            although that backlog must include them.
    """

    def __init__(self, plan: ReleasePlan, messages: Messages, files: ExitStack) -> None:
        self.nodes = on_disk(files, len(messages.codes), np.int32)
        self.nodes[:] = messages.codes
        self.kinds = list(messages.kinds.items)
        self.causes: list[Row] = []
        self.still_shown: list[tuple[ShownBacklog, Longs]] = []
        self._plan = plan
        self._steps = plan.steps
        # Each link names the line of its simulated messages, in the order of their arrival. Each
        # `ShownBacklog` names the line of the messages that brief runs have sent before it.
        self._state = State(
            files,
            self.nodes,
            messages.draws,
            messages.groups,
            plan.rotations,
            _max_bindings(plan, messages),
        )
        self._shown_backlogs = dict.fromkeys(plan.brief_runs.values())
        self._kind_count = len(self.kinds)
        self._trie = Numbering[tuple[Any, ...]]((kind,) for kind in range(self._kind_count))
        self._waits = Numbering[_WaitKind]()
        self._reasons = Numbering[tuple[int, int | None]]([(0, None)])
        self._cause_numbers: dict[Hashable, int] = {}
        # For each link at which messages can wait, the number of messages from before the period.
        # They are ahead of its line, and never move.
        self._earlier: dict[Link, int] = defaultdict(int)
        self._blocks: dict[Link, _Block] = {}
        # The links of each transmission queue, and those that can release at each position.
        self._links_of_queue: dict[tuple[str, str], list[Link]] = defaultdict(list)
        self._links_due_at: dict[int, set[Link]] = defaultdict(set)
        # The links whose backlog the current release has yet to send.
        self._links_to_drain: set[Link] = set()
        self._now = FIRST
        # The position of the current release; AT_PUT while an application's put is simulated.
        self._position = AT_PUT
        self._add_earlier_backlogs()
        self._schedule_releases()

    def _add_earlier_backlogs(self) -> None:
        """Count the messages from before the period, which take up room but never move."""
        for earlier in self._plan.earlier:
            cause = self._cause_number(earlier.ending)
            link = earlier.link
            self._earlier[link] += earlier.messages
            self._state.add((_SIZE, link), earlier.messages)
            # A capture's CURDEPTH lacks the messages that joined the queue after it, so those are
            # counted by capture.
            self._state.add((_JOINED, link, earlier.capture), earlier.messages)
            # This is blamed if the queue overflows. These messages have no step in this plan.
            self._state.assign((_REASON, link), self._reasons((cause, None)))
            if earlier.ending[DISPOSITION] == Disposition.BLOCKING:
                self._blocks[link] = _Block(cause)

    def _schedule_releases(self) -> None:
        for step in self._steps:
            if step.link and step.wait:
                self._earlier.setdefault(step.link, 0)
                # A message is sent, is reallocated (`moves`), or is ruled out by a captured depth
                # (`departs`).
                for position in (*step.wait.sends, *step.wait.moves, *step.wait.departs):
                    self._links_due_at[position].add(step.link)
        for shown in self._shown_backlogs:
            self._links_due_at[shown.capture].add(shown.link)
        for link in sorted(self._earlier):
            self._links_of_queue[link.qmgr, link.xmitq].append(link)

    def run(self) -> None:
        """Simulate all messages, and release each backlog when its time has come."""
        start = 0
        for position in sorted(self._links_due_at):
            end = self._puts_before(self._plan.times[position])
            self._put_range(start, end)
            self._release(position)
            start = end
        self._put_range(start, len(self.nodes))
        for link in sorted(self._earlier):
            in_doubt = self._state.value((_IN_DOUBT, link))
            self._state.assign(_PLACE, self._earlier[link])
            stay = partial(self._stay, self._blocks.get(link), in_doubt)
            self._state.for_each(self._state.take(link), stay)

    def _puts_before(self, time: int) -> int:
        return bisect_left(self.nodes.data, time, key=lambda node: self.kinds[node].time)

    def _put_range(self, start: int, end: int) -> None:
        def put(_: int) -> None:
            kind = self._message_kind
            self._now = kind.time
            for step in kind.steps:
                self._put(step, last_wait=0)

        entries = (np.arange(part.start, part.stop) << KIND_BITS for part in chunks(start, end))
        self._state.for_each(entries, put)

    @property
    def _message_kind(self) -> MessageKind:
        return self.kinds[self._state.node]

    def events(self, node: int) -> tuple[Event, ...]:
        """Return the events of a node's history, the oldest first."""
        events = []
        while node >= self._kind_count:
            events.append(self._event(node))
            node, *_ = self._trie.items[node]  # A key starts with the node before it.
        return tuple(reversed(events))

    def _event(self, node: int) -> Event:
        _previous, action, step, last_wait, *details = self._trie.items[node]
        end_of_previous_wait = self._event(last_wait) if last_wait else None
        return Event(Action(action), step, end_of_previous_wait, *details)

    def _add_event(self, action: int, step_number: int, last_wait: int, *details: int) -> int:
        """Add an event, and return its node. `details` are the optional fields of `Event`."""
        node = self._trie((self._state.node, action, step_number, last_wait, *details))
        if node == len(self.kinds):
            self.kinds.append(self._message_kind)
        self._state.node = node
        return node

    def _cause_number(self, ending: Row) -> int:
        # A row cannot be hashed. Its id stays unique, because `causes` keeps the row alive.
        index = self._cause_numbers.setdefault(id(ending), len(self.causes))
        if index == len(self.causes):
            self.causes.append(ending)
        return index

    def _put(self, step_number: int, last_wait: int, *, has_room: bool = False) -> None:
        """Let a message take a step. `has_room` means that a reallocation has checked the queue."""
        step = self._steps[step_number]
        # A step has an `overflow` only if its transmission queue can fill. The cause is None while
        # it has room.
        if step.overflow and not has_room:
            cause = self._overflow_cause(step)
            if cause is not None:
                self._add_event(_OVERFLOWS, step_number, last_wait, cause)
                return
        # Local subscribers get their copies whether or not the channel can send.
        if step.local:
            self._add_event(_JOINS, step_number, last_wait)
            self._put_each(step.local_puts, last_wait)
        # Without a wait, nothing can hold the message at this step.
        if step.wait is None or step.link is None:
            self._add_event(_PASSES, step_number, last_wait)
            self._put_each(step.following, last_wait)
        else:
            self._send_or_hold(step_number, last_wait, step.link)

    def _send_or_hold(self, step_number: int, last_wait: int, link: Link) -> None:
        """Send a message over a link, or else add it to the link's backlog (P60).

        The message waits if the channel is down, if an earlier message blocks the channel, or if it
        is in the backlog that the next capture shows. Otherwise it tries to cross, and stays only
        if it blocks the channel itself.
        """
        step = self._steps[step_number]
        # If the current release sends this link's backlog, those messages go first.
        self._drain(link)
        new_block = None
        if step.down:
            cause = self._cause_number(step.down)
        elif link in self._blocks:
            cause = self._blocks[link].cause
        elif step.unsent and not last_wait and self._is_unsent(link, step):
            # It is in the next capture's backlog, which takes no message that has waited before.
            cause = self._cause_number(step.unsent.ending)
        else:
            new_block = self._cross_channel(step_number, last_wait)
            if not new_block:
                return
            cause = new_block.cause

        # Mark the message if the queue would be full had every outage lasted (P65). `_is_full`
        # counts the outages that are proven beyond the given time, and FIRST - 1 makes that all of
        # them.
        is_over_limit = self._is_full(step, FIRST - 1)
        wait = self._waits(_WaitKind(step_number, last_wait, cause, is_over_limit))
        if new_block:
            wait = self._start_block(link, new_block, wait)
        self._state.append(link, wait)
        self._state.add((_SIZE, link), 1)
        self._state.add((_JOINED, link, self._plan.captures[step.position]), 1)
        self._state.assign((_REASON, link), self._reasons((cause, step_number)))

    def _start_block(self, link: Link, block: _Block, wait: int) -> int:
        kind = self._waits.items[wait]
        own_wait = self._waits(kind._replace(block_number=-len(self._waits.items)))
        self._blocks[link] = block._replace(wait=own_wait)
        self._state.forget()
        return own_wait

    def _is_unsent(self, link: Link, step: Step) -> bool:
        shown = self._plan.brief_runs.get((link, step.position))
        if shown:
            return self._outlasts_brief_run(shown)
        return (link, step.unsent.capture) in self._message_kind.shown_in  # type: ignore[union-attr]

    def _outlasts_brief_run(self, shown: ShownBacklog) -> bool:
        """Return whether the message stays during a brief run. If not, note that it is sent."""
        if shown in self._message_kind.shown_in:
            return True
        self._state.append(shown, 0)
        return False

    def _compare_with_capture(self, shown: ShownBacklog) -> None:
        """Find the last messages of some brief runs that a captured backlog needs (P61)."""
        sent = self._state.take(shown)
        missing = shown.messages - self._state.value((_SIZE, shown.link))
        if shown.messages == _CAPPED_XQMSGSA:
            missing = sum(map(len, sent))
        while sent and missing > 0:
            entries = sent.pop()[-missing:]
            self.still_shown.append((shown, entries))
            missing -= len(entries)

    def _put_each(self, choices: Sequence[Choice], last_wait: int) -> None:
        for choice in choices:
            self._put(self._choose(choice), last_wait)

    def _choose(self, choice: Choice) -> int:
        """Choose one of a put's routes for a message, and return the number of its step.

        During a release, the route that MQ recorded comes first. Next is the route to which the
        message's handle or group is bound, and otherwise the round robin's next turn.
        """
        if len(choice.steps) == 1:
            return choice.steps[0]
        if self._position == AT_PUT:
            # Outside a release, only a publication's copies still have a choice. They use a hash,
            # because a round robin's result would depend on where the period starts (P66).
            return choice.steps[self._state.sampled_turn(choice.rotation)]

        if choice.handle is None:
            return choice.steps[self._state.next_turn(choice.rotation)]

        # `recorded` has the same steps, marked as recorded. It is empty unless a record may bind
        # the handle. The handle's later messages then follow the recorded route.
        route = self._recorded_route(choice) if choice.recorded else None
        if route is not None:
            self._state.bind(choice.handle, route, by_group=choice.by_group)
            return choice.recorded[route]
        route = self._state.bound_route(choice.handle, by_group=choice.by_group)
        if route is None:
            route = self._state.next_turn(choice.rotation)
            self._state.bind(choice.handle, route, by_group=choice.by_group)
        return choice.steps[route]

    def _recorded_route(self, choice: Choice) -> int | None:
        """Return the index of the first step to where MQ recorded the message, or None."""
        hops = [self._steps[step_number].row for step_number in choice.recorded]
        record = parse_record(self._message_kind.record or "")
        # All routes of a choice start on the same queue manager.
        hosts = recorded_hosts(record, hops[0][AT_QMGR])
        return next((route for route, hop in enumerate(hops) if hop[c.DEST_QMGR] in hosts), None)

    def _cross_channel(
        self, step_number: int, last_wait: int, wait: int | None = None
    ) -> _Block | None:
        """Send a message on, or return its block. `wait` is set if it has waited for this."""
        step = self._steps[step_number]
        following = [self._choose(choice) for choice in step.following]
        # A step is forced if the evidence shows that the message left, so it cannot stay to block
        # the channel.
        block = None if step.is_forced else self._find_block(step_number, following)
        if block:
            return block
        if wait is not None:
            last_wait = self._end_wait(wait, _IS_SENT)
        self._add_event(_PASSES, step_number, last_wait)
        for next_step_number in following:
            self._put(next_step_number, last_wait)
        return None

    def _find_block(self, step_number: int, following: Sequence[int]) -> _Block | None:
        """Return the block if a message cannot cross its channel, and otherwise None.

        Either the step itself blocks the channel, or one of the `following` puts at the other end
        does. Such a put can fail always, or only while its transmission queue is full.
        """
        # Besides its cause, a block lists the (action, step) events that describe the failed
        # attempt. They are added to the message's history if it still blocks the channel at the
        # end.
        ending = self._steps[step_number].blocks
        if ending:
            return _Block(self._cause_number(ending), [(_PASSES, step_number)])
        for next_step_number in following:
            next_step = self._steps[next_step_number]
            if next_step.blocks_inbound:
                failure = [
                    (_PASSES, step_number),
                    (_JOINS, next_step_number),
                    (_PASSES, next_step_number),
                ]
                return _Block(self._cause_number(next_step.blocks_inbound), failure)
            # A full queue blocks the channel only if the channel cannot dispose of the message.
            overflow = next_step.overflow
            can_block = overflow and overflow.ending[DISPOSITION] == Disposition.BLOCKING
            if overflow and can_block and self._overflow_cause(next_step) is not None:
                failure = [(_PASSES, step_number), (_OVERFLOWS, next_step_number)]
                return _Block(self._cause_number(overflow.ending), failure)
        return None

    def _end_wait(self, wait: int, action: int) -> int:
        """End the wait and any block, and return the new node. The caller updates the backlog."""
        step_number, last_wait, cause, is_over_limit, block_number = self._waits.items[wait]
        step = self._steps[step_number]
        self._state.add((_JOINED, step.link, self._plan.captures[step.position]), -1)
        if block_number and step.link in self._blocks and self._blocks[step.link].wait == wait:
            del self._blocks[step.link]
            self._state.forget()
        return self._add_event(action, step_number, last_wait, cause, self._position, is_over_limit)

    def _is_full(self, step: Step, time: int) -> bool:
        """Return whether a step's transmission queue has reached MAXDEPTH (P65).

        Several links can share the queue. A link's backlog counts only if its outage is known to
        have lasted beyond `time`.
        """
        # A step has an `overflow` only if its queue can fill.
        if not (step.overflow and step.link):
            return False
        capacity = step.overflow.capacity
        sizes = []
        joined = []
        for link in self._links_of_queue[step.link.qmgr, step.link.xmitq]:
            self._drain(link)  # Messages that are due to be sent now make room first.
            outage_proven_until = self._plan.lasted_until.get((link, step.position), FIRST)
            if outage_proven_until > time:
                sizes.append((_SIZE, link))
                joined.append((_JOINED, link, capacity.capture))
        # There are two estimates of the depth, and the greater one decides: all waiting messages,
        # or the captured CURDEPTH plus the messages that have joined since. Without the backlog of
        # a proven outage, a captured depth alone does not make the queue full.
        reaches = self._state.reaches
        limit = int(capacity.limit)
        return reaches(sizes, 1) and (
            reaches(sizes, limit) or reaches(joined, limit - capacity.depth)
        )

    def _overflow_cause(self, step: Step) -> int | None:
        """Return the cause and outage of a full queue's largest backlog; None if it has room."""
        if not (step.link and self._is_full(step, self._now)):
            return None
        links = self._links_of_queue[step.link.qmgr, step.link.xmitq]
        largest = max(links, key=lambda link: self._state.value((_SIZE, link)))
        reason = self._reasons.items[self._state.value((_REASON, largest))]
        # The extended cause is built only once for each reason.
        if reason not in self._cause_numbers:
            cause, step_number = reason
            # A backlog from before the period has no step, but its ending has these cells already.
            wait = None if step_number is None else self._steps[step_number].wait
            cells = wait.cells if wait else {}
            self._cause_numbers[reason] = self._cause_number(self.causes[cause] | cells)
        return self._cause_numbers[reason]

    def _release(self, position: int) -> None:
        self._now = self._plan.times[position]
        # Until the release ends, `_position` tells the other methods which snapshot applies.
        self._position = position
        # Each release starts with new round robins, and without bound handles (P63).
        self._state.restart_choices()
        for shown in self._shown_backlogs:
            if shown.capture == position:
                self._compare_with_capture(shown)
        # Send first, then reallocate what is left, and only then compare it with the captured
        # depths (P61, P62, P68). `_drain` removes each link from the set, so that it is sent only
        # once.
        links = sorted(self._links_due_at[position])
        self._links_to_drain = set(links)
        for link in links:
            self._drain(link)
        for link in links:
            self._reallocate(link)
        depths = self._plan.depths.get(position, {})
        for depth in sorted(depths):
            self._apply_captured_depth(depth, depths[depth])
        self._position = AT_PUT

    def _apply_captured_depth(self, depth: CapturedDepth, taken_at: int) -> None:
        """Send the oldest waiting messages, until the rest fit into a captured CURDEPTH (P68)."""
        links = self._links_of_queue[depth.qmgr, depth.xmitq]
        lines = {link: self._state.take(link) for link in links}
        # The copies of one message leave in the order of their kinds. `argsort` inverts that order,
        # which gives each wait's place in it.
        waits = range(len(self._waits.items))
        wait_by_rank = np.array(sorted(waits, key=self._waits.items.__getitem__), np.int64)
        ranks = np.argsort(wait_by_rank)
        can_leave = np.array([self._position in self._exits(wait).departs for wait in waits], bool)
        first_later_entry = self._puts_before(taken_at) << KIND_BITS

        def ages(entries: Longs) -> Longs:
            """Return keys that sort the oldest first, or _STAYING for those that do not count."""
            own_waits = entries & KIND_MASK
            # The depth says nothing about the messages that were put after it was taken.
            counts = can_leave[own_waits] & (entries < first_later_entry)
            return np.where(counts, entries - own_waits + ranks[own_waits], _STAYING)

        parts = [part for line in lines.values() for part in line]
        with ExitStack() as files:
            oldest = on_disk(files, sum(map(len, parts)), np.int64)
            for part, end in zip(parts, accumulate(map(len, parts)), strict=True):
                oldest[end - len(part) : end] = ages(part)
            oldest.sort()
            excess = max(int(oldest.searchsorted(_STAYING)) - depth.messages, 0)
            youngest = oldest[excess - 1] if excess else -1
            # Equal copies of a message have the same age, and only some of them may have to leave.
            ties = excess - int(oldest.searchsorted(youngest))
            for link, line in lines.items():
                for part in line:
                    own_ages = ages(part)
                    leaves = own_ages < youngest
                    tied = np.flatnonzero(own_ages == youngest)[:ties]
                    leaves[tied] = True
                    ties -= len(tied)
                    self._state.extend(link, part[~leaves])
                    self._state.add((_SIZE, link), -int(leaves.sum()))
            leaving = (oldest[part] for part in chunks(0, excess))

            def depart(rank: int) -> None:
                wait = int(wait_by_rank[rank])
                self._send(wait, self._exits(wait).departs[self._position])

            self._state.for_each(leaving, depart)

    def _exits(self, wait: int) -> Wait:
        return self._steps[self._waits.items[wait].step].wait  # type: ignore[return-value]

    def _send(self, wait: int, step_number: int) -> _Block | None:
        """Let a waiting message leave with the step `step_number`. Return its block, if any."""
        return self._cross_channel(step_number, self._waits.items[wait].after, wait)

    def _drain(self, link: Link) -> None:
        """Send a link's backlog, if the current release has yet to do so (P61).

        This is called before any other message uses the link's queue, so that the waiting messages
        go first. Those that cannot be sent stay in their order.
        """
        if link not in self._links_to_drain:
            return
        self._links_to_drain.remove(link)
        state = self._state
        shown = self._plan.brief_runs.get((link, self._position))
        kept_line = ("kept", link)

        def send(wait: int) -> None:
            state.add((_SIZE, link), -1)
            # This is None if the channel cannot send this message under the current snapshot. The
            # message that blocks the channel is itself tried again (P64).
            sending_step = self._exits(wait).sends.get(self._position)
            is_behind_block = link in self._blocks and self._blocks[link].wait != wait
            if (
                sending_step is None
                or is_behind_block
                or (shown and self._outlasts_brief_run(shown))
            ):
                state.append(kept_line, wait)
            elif block := self._send(wait, sending_step):
                state.append(kept_line, self._start_block(link, block, wait))

        state.for_each(state.take(link), send)
        kept = state.take(kept_line)
        kept_count = sum(map(len, kept))
        state.put_back(link, kept)
        state.add((_SIZE, link), kept_count)
        # The in-doubt batch cannot be larger than the backlog that remains.
        remaining = self._earlier.get(link, 0) + kept_count
        state.assign((_IN_DOUBT, link), min(state.value((_IN_DOUBT, link)), remaining))

    def _reallocate(self, link: Link) -> None:
        state = self._state

        def move(wait: int) -> None:
            state.add((_SIZE, link), -1)
            new_step_number = self._new_step_of(wait, link)
            state.add(_PLACE, 1)
            if new_step_number is None:
                state.append(link, wait)
                state.add((_SIZE, link), 1)
            else:
                self._put(new_step_number, self._end_wait(wait, _IS_MOVED), has_room=True)

        state.assign(_PLACE, self._earlier.get(link, 0))
        state.for_each(state.take(link), move)

    def _new_step_of(self, wait: int, link: Link) -> int | None:
        """Return the step to which a waiting message is reallocated; None if it has to stay."""
        move = self._exits(wait).moves.get(self._position)
        if not move:  # The current snapshot does not let this message choose again.
            return None
        self._state.assign((_IN_DOUBT, link), move.in_doubt)
        # The oldest messages are the in-doubt batch.
        if not self._state.reaches([_PLACE], move.in_doubt):
            return None
        step_number = self._choose(move.choice)
        new = self._steps[step_number]
        # The new put must not fail. Its transmission queue must have room, unless the message is on
        # that queue already (P62).
        is_same_queue = new.row[c.XMITQ] == self._steps[self._waits.items[wait].step].row[c.XMITQ]
        can_move = not new.is_refused and (is_same_queue or not self._is_full(new, self._now))
        return step_number if can_move else None

    def _stay(self, block: _Block | None, in_doubt: int, wait: int) -> None:
        """End the history of a message in a backlog, whose oldest `in_doubt` cannot move."""
        step_number, last_wait, cause, is_over_limit, _ = self._waits.items[wait]
        # Being in doubt matters only for a message that could otherwise move.
        is_in_doubt = bool(self._exits(wait).moves) and not self._state.reaches([_PLACE], in_doubt)
        self._state.add(_PLACE, 1)
        if block and block.wait == wait:  # Its history ends with the attempt that fails.
            for action, step in ((_BLOCKS, step_number), *block.failure):
                self._add_event(action, step, last_wait, block.cause)
            return
        if block and not self._steps[step_number].down_to_the_end:
            cause = block.cause  # Its own outage has ended, so only the block holds it.
        self._add_event(_STAYS, step_number, last_wait, cause, AT_PUT, is_over_limit, is_in_doubt)


def _max_bindings(plan: ReleasePlan, messages: Messages) -> int:
    # A message binds its group at most once on each hop. Each step allows for a handle that is
    # bound in its release, and for the group of a message that blocks a channel there.
    choices = (choice for step in plan.steps for choice in step.following if choice.by_group)
    hops = {plan.steps[choice.steps[0]].row[HOP] for choice in choices}
    return len(hops) * int(np.count_nonzero(messages.groups)) + 2 * len(plan.steps)
