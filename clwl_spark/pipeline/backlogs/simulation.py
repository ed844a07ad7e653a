"""Move messages through the steps of a `ReleasePlan`, in order of time (SEMANTICS 14).

It uses these terms:

- A *link* is a transmission queue with its channel.
- A *step* is one put with one of its routes.
- A *position* is a snapshot's index in order of time, and a *capture* is an ingested snapshot.
- An *ending* is a row of `hop_endings`. It says where a message ends up, and why.
- A *message* is an integer: its index in the order of the puts.
- An *entry* is an integer for one stay of a message on a transmission queue.
- A *cause* is an index in `Simulation.causes`: the ending that explains a wait or an overflow.
- A *release* is the start of a snapshot under which waiting messages are sent or reallocated.
- A *node* is an integer for one history, which is a sequence of events. Node 0 is the empty one.

The constants from _PASSES to _IS_MOVED are the values of `Action`: what a message does at a step.
"""

from array import array
from collections import Counter, defaultdict
from collections.abc import Hashable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import islice
from typing import Any, Final, NamedTuple

import numpy as np
import pyarrow as pa
from numpy.typing import NDArray

from clwl_spark.mq.vocabulary import Disposition
from clwl_spark.paths.channels import Link
from clwl_spark.pipeline.backlogs.balancing import turns
from clwl_spark.pipeline.backlogs.channels import CapturedDepth, ShownBacklog
from clwl_spark.pipeline.backlogs.model import Choice, ReleasePlan, Step, Wait
from clwl_spark.pipeline.backlogs.rows import AT_PUT, Action, Event
from clwl_spark.pipeline.backlogs.waiting import Entries, WaitingLine
from clwl_spark.routing.choice.recorded import parse_record, recorded_hosts
from clwl_spark.rows import Row
from clwl_spark.tables import columns as c
from clwl_spark.tables.hops import AT_QMGR, DISPOSITION
from clwl_spark.tables.timestamps import FIRST

_SAMPLED_TURNS: Final = 1000
_CAPPED_XQMSGSA: Final = 999
"""MQ may display this value for any greater backlog."""
_PASSES, _JOINS, _OVERFLOWS, _STAYS, _BLOCKS, _IS_SENT, _IS_MOVED = map(int, Action)


class _Block(NamedTuple):
    """The reason why a message blocks its channel.

    Attributes:
        failure: the (action, step) events that describe the message's failed put.
        entry: the blocking message's entry. It is None if it was put before the period.
    """

    cause: int
    failure: Sequence[tuple[int, int]] = ()
    entry: int | None = None


@dataclass(slots=True)
class _Backlog:
    """The messages that wait for one link.

    Attributes:
        entries: the simulated messages, in the order of their arrival.
        earlier: the number of messages from before the period. They are ahead of `entries`, and
            never move.
        joined: by capture, how many of the waiting messages have joined the queue since then.
        in_doubt: how many of the oldest messages are in an in-doubt batch, and cannot move.
        reason: the cause and the step of the message that joined last.
    """

    entries: WaitingLine = field(default_factory=WaitingLine)
    earlier: int = 0
    joined: Counter[int] = field(default_factory=Counter)
    block: _Block | None = None
    in_doubt: int = 0
    reason: tuple[int, int | None] = (0, None)


class Simulation:
    """Simulates the transmission queues of an estate, and records what happens to each message.

    Millions of messages have only a few distinct histories. The histories are therefore kept in a
    trie, and each message only stores its node. A node's key is a plain tuple, for speed: the node
    before it, followed by the fields of an `Event`.

    In the methods, `last_wait` is the node at which the message's previous wait ended. It is 0 if
    the message has not waited. `Event` calls this field `after`.

    Attributes:
        nodes: for each message, the node of its history so far.
        causes: the endings that `Event.cause` refers to.
        still_shown: by captured backlog, the messages that a brief run has sent although that
            backlog must include them.
    """

    def __init__(
        self,
        plan: ReleasePlan,
        hashes: NDArray[np.int64],
        groups: NDArray[np.int64],
        first_unsent: Mapping[tuple[Link, int], int],
        records: pa.ChunkedArray,
        kept: Mapping[ShownBacklog, set[int]] | None = None,
    ) -> None:
        """Start with the backlogs of earlier puts.

        Args:
            hashes: by message, a hash of its put.
            groups: by message, a hash of its group ID.
            first_unsent: by link and capture, the first message of the captured backlog.
            records: by message, its `recorded_route`.
            kept: the messages that brief runs do not send: `still_shown` of a first simulation.
        """
        self.nodes = array("i", [0]) * len(groups)
        self.causes: list[Row] = []
        self.still_shown: dict[ShownBacklog, set[int]] = {}
        self._kept = kept or {}
        self._sent_in_brief_runs = {shown: array("i") for shown in plan.brief_runs.values()}
        self._plan = plan
        self._steps = plan.steps
        self._groups = groups.data  # A memoryview yields Python's integers, which are faster.
        self._first_unsent = first_unsent
        # None saves looking up each message if MQ recorded no route at all.
        self._records = records if records.null_count < len(records) else None
        self._entries = Entries()
        # The node of each key, and after `run` also the key of each node.
        self._trie: dict[tuple[Any, ...], int] = {(): 0}
        self._keys: list[tuple[Any, ...]] = []
        self._cause_numbers: dict[Hashable, int] = {}
        self._backlogs: dict[Link, _Backlog] = defaultdict(_Backlog)
        # The links of each transmission queue, and those that can release at each position.
        self._links_of_queue: dict[tuple[str, str], list[Link]] = defaultdict(list)
        self._links_due_at: dict[int, set[Link]] = defaultdict(set)
        # The links whose backlog the current release has yet to send.
        self._links_to_drain: set[Link] = set()
        # The round robins of the current release, by their number in the plan.
        self._turns: dict[int, Iterator[int]] = {}
        self._hashes = hashes
        # The first turns of each round robin, from which a message's hash picks one.
        self._samples: dict[int, list[int]] = {}
        # The route to which each handle or group is bound in the current release.
        self._bound_routes: dict[Hashable, int] = {}
        self._now = FIRST
        # The position of the current release; AT_PUT while an application's put is simulated.
        self._position = AT_PUT
        self._put_times: Sequence[int] = ()
        self._add_earlier_backlogs()
        self._schedule_releases()

    def _add_earlier_backlogs(self) -> None:
        """Count the messages from before the period, which take up room but never move."""
        for earlier in self._plan.earlier:
            cause = self._cause_number(earlier.ending)
            backlog = self._backlogs[earlier.link]
            backlog.earlier += earlier.messages
            # A capture's CURDEPTH lacks the messages that joined the queue after it, so those are
            # counted by capture.
            backlog.joined[earlier.capture] += earlier.messages
            # This is blamed if the queue overflows. These messages have no step in this plan.
            backlog.reason = (cause, None)
            if earlier.ending[DISPOSITION] == Disposition.BLOCKING:
                backlog.block = _Block(cause)

    def _schedule_releases(self) -> None:
        """Note when each link's messages can leave, and which links share a queue."""
        for step in self._steps:
            if step.link and step.wait:
                self._backlogs.setdefault(step.link, _Backlog())
                # A message is sent, is reallocated (`moves`), or is ruled out by a captured depth
                # (`departs`).
                for position in (*step.wait.sends, *step.wait.moves, *step.wait.departs):
                    self._links_due_at[position].add(step.link)
        for shown in self._sent_in_brief_runs:
            self._links_due_at[shown.capture].add(shown.link)
        for link in sorted(self._backlogs):
            self._links_of_queue[link.qmgr, link.xmitq].append(link)

    def run(self, times: NDArray[np.int64], starts: Sequence[Sequence[int]]) -> None:
        """Simulate all messages, and release each backlog when its time has come.

        Args:
            times: each message's put time, in ascending order.
            starts: for each message, the steps of its first hop.
        """
        self._put_times = times.data
        snapshot_times = self._plan.times
        releases = sorted(self._links_due_at, reverse=True)  # The next one is last.
        for message, (time, steps) in enumerate(zip(self._put_times, starts, strict=True)):
            while releases and snapshot_times[releases[-1]] <= time:
                self._release(releases.pop())
            self._now = time
            for step in steps:
                self._put(message, step, last_wait=0)
        # The snapshots after the last put can still release messages. Whatever is left then stays.
        for position in reversed(releases):
            self._release(position)
        for link in sorted(self._backlogs):
            self._note_remaining(self._backlogs[link])
        # Nodes are numbered in the order of their insertion, so this list gives each node's key.
        self._keys = list(self._trie)

    def events(self, node: int) -> list[Event]:
        """Return the events of a node's history, the oldest first."""
        events = []
        while node:
            events.append(self._event(node))
            node, *_ = self._keys[node]  # A key starts with the node before it.
        return events[::-1]

    def _event(self, node: int) -> Event:
        """Return the last event of a node's history."""
        _previous, action, step, last_wait, *details = self._keys[node]
        end_of_previous_wait = self._event(last_wait) if last_wait else None
        return Event(Action(action), step, end_of_previous_wait, *details)

    def _add_event(
        self, message: int, action: int, step_number: int, last_wait: int, *details: int
    ) -> int:
        """Add an event to a message's history, and return the message's new node.

        `details` are the optional fields of an `Event`, in order: `cause`, `left`, `is_over_limit`
        and `is_in_doubt`.
        """
        # Messages with the same history so far share a node, and after the same event they share
        # the next one. A history that no message has had yet gets the next free number.
        history_so_far = self.nodes[message]
        longer_history = (history_so_far, action, step_number, last_wait, *details)
        next_free_node = len(self._trie)
        node = self._trie.setdefault(longer_history, next_free_node)
        self.nodes[message] = node
        return node

    def _cause_number(self, ending: Row) -> int:
        """Return an ending's index in `causes`, and add it if it is new."""
        # A row cannot be hashed. Its id stays unique, because `causes` keeps the row alive.
        index = self._cause_numbers.setdefault(id(ending), len(self.causes))
        if index == len(self.causes):
            self.causes.append(ending)
        return index

    def _put(
        self, message: int, step_number: int, last_wait: int, *, has_room: bool = False
    ) -> None:
        """Let a message take a step. It finds the queue full, travels on, or joins a backlog.

        `has_room` skips the check for a full queue, because a reallocation has made it already.
        """
        step = self._steps[step_number]
        # A step has an `overflow` only if its transmission queue can fill. The cause is None while
        # it has room.
        if step.overflow and not has_room:
            cause = self._overflow_cause(step)
            if cause is not None:
                self._add_event(message, _OVERFLOWS, step_number, last_wait, cause)
                return
        # Local subscribers get their copies whether or not the channel can send.
        if step.local:
            self._add_event(message, _JOINS, step_number, last_wait)
            self._put_each(message, step.local_puts, last_wait)
        # Without a wait, nothing can hold the message at this step.
        if step.wait is None or step.link is None:
            self._add_event(message, _PASSES, step_number, last_wait)
            self._put_each(message, step.following, last_wait)
        else:
            self._send_or_hold(message, step_number, last_wait, step.link)

    def _send_or_hold(self, message: int, step_number: int, last_wait: int, link: Link) -> None:
        """Send a message over a link, or else add it to the link's backlog (P60).

        The message waits if the channel is down, if an earlier message blocks the channel, or if it
        is in the backlog that the next capture shows. Otherwise it tries to cross, and stays only
        if it blocks the channel itself.
        """
        step = self._steps[step_number]
        # If the current release sends this link's backlog, those messages go first.
        self._drain(link)
        backlog = self._backlogs[link]
        new_block = None
        if step.down:
            cause = self._cause_number(step.down)
        elif backlog.block:
            cause = backlog.block.cause
        elif step.unsent and not last_wait and self._is_unsent(message, link, step):
            # It is in the next capture's backlog, which takes no message that has waited before.
            cause = self._cause_number(step.unsent.ending)
        else:
            new_block = self._cross_channel(message, step_number, last_wait)
            if not new_block:
                return
            cause = new_block.cause

        # Mark the message if the queue would be full had every outage lasted (P65). `_is_full`
        # counts the outages that are proven beyond the given time, and FIRST - 1 makes that all of
        # them.
        is_over_limit = self._is_full(step, FIRST - 1)
        entry = self._entries.add(message, (step_number, last_wait, cause, is_over_limit))
        backlog.entries.append(entry)
        backlog.joined[self._plan.captures[step.position]] += 1
        backlog.reason = (cause, step_number)
        if new_block:
            backlog.block = new_block._replace(entry=entry)

    def _is_unsent(self, message: int, link: Link, step: Step) -> bool:
        """Return whether a message is in the backlog that the next capture shows on its link."""
        shown = self._plan.brief_runs.get((link, step.position))
        if shown:
            return self._outlasts_brief_run(message, shown)
        # That backlog consists of the last messages that were put for the link.
        return message >= self._first_unsent[link, step.unsent.capture]  # type: ignore[union-attr]

    def _outlasts_brief_run(self, message: int, shown: ShownBacklog) -> bool:
        """Return whether a message stays during a brief run. If not, note that it is sent."""
        if message in self._kept.get(shown, ()):
            return True
        self._sent_in_brief_runs[shown].append(message)
        return False

    def _compare_with_capture(self, shown: ShownBacklog) -> None:
        """Find the last messages of some brief runs that a captured backlog needs (P61)."""
        sent = self._sent_in_brief_runs[shown]
        backlog = self._backlogs[shown.link]
        missing = shown.messages - backlog.earlier - len(backlog.entries)
        if shown.messages == _CAPPED_XQMSGSA:
            missing = len(sent)
        if sent and missing > 0:
            self.still_shown[shown] = set(sent[-missing:])

    def _put_each(self, message: int, choices: Sequence[Choice], last_wait: int) -> None:
        """Let a message take one step of each choice. A publication has one for each copy."""
        for choice in choices:
            self._put(message, self._choose(message, choice), last_wait)

    def _choose(self, message: int, choice: Choice) -> int:
        """Choose one of a put's routes for a message, and return the number of its step.

        During a release, the route that MQ recorded comes first. Next is the route to which the
        message's handle or group is bound, and otherwise the round robin's next turn.
        """
        if len(choice.steps) == 1:
            return choice.steps[0]
        if self._position == AT_PUT:
            # Outside a release, only a publication's copies still have a choice. They use a hash,
            # because a round robin's result would depend on where the period starts.
            return choice.steps[self._sampled_route(message, choice.rotation)]

        # Messages with an equal binding take the same route. None means that each one chooses.
        binding = None
        if choice.handle is not None:
            group = choice.by_group and self._groups[message]
            binding = (choice.handle, group)
        # `recorded` has the same steps, marked as recorded. It is empty unless a record may bind
        # the handle. The handle's later messages then follow the recorded route.
        route = self._recorded_route(message, choice) if choice.recorded else None
        if route is not None:
            self._bound_routes[binding] = route
            return choice.recorded[route]

        # No route is ever stored under None, so a message without a binding takes the next turn.
        route = self._bound_routes.get(binding)
        if route is None:
            route = self._next_turn(choice.rotation)
            if binding is not None:
                self._bound_routes[binding] = route
        return choice.steps[route]

    def _next_turn(self, rotation: int) -> int:
        """Return the route that a round robin chooses next in the current release."""
        if rotation not in self._turns:
            self._turns[rotation] = turns(self._plan.rotations[rotation])
        return next(self._turns[rotation])

    def _sampled_route(self, message: int, rotation: int) -> int:
        """Pick a route by a message's hash, in proportion to the round robin's shares (P66).

        `rotation` is the round robin's number in the plan. The result is an index among its routes.
        """
        if rotation not in self._samples:
            routes = turns(self._plan.rotations[rotation])
            self._samples[rotation] = list(islice(routes, _SAMPLED_TURNS))
        turn = int(self._hashes[message]) % _SAMPLED_TURNS
        return self._samples[rotation][turn]

    def _recorded_route(self, message: int, choice: Choice) -> int | None:
        """Return the first route of a choice that leads to where MQ recorded the message.

        The route is an index in the choice's steps. It is None if no record matches any.
        """
        if self._records is None:
            return None
        hops = [self._steps[step_number].row for step_number in choice.recorded]
        record = parse_record(self._records[message].as_py() or "")
        # All routes of a choice start on the same queue manager.
        hosts = recorded_hosts(record, hops[0][AT_QMGR])
        return next((route for route, hop in enumerate(hops) if hop[c.DEST_QMGR] in hosts), None)

    def _cross_channel(
        self, message: int, step_number: int, last_wait: int, entry: int | None = None
    ) -> _Block | None:
        """Send a message over its channel, and let it make its puts at the other end.

        If the message would block the channel, it is not sent, and the block is returned. `entry`
        is its entry in the backlog, if it has waited for this channel.
        """
        step = self._steps[step_number]
        following = [self._choose(message, choice) for choice in step.following]
        # A step is forced if the evidence shows that the message left, so it cannot stay to block
        # the channel.
        block = None if step.is_forced else self._find_block(step_number, following)
        if block:
            return block
        if entry is not None:
            last_wait = self._end_wait(entry, _IS_SENT)
        self._add_event(message, _PASSES, step_number, last_wait)
        for next_step_number in following:
            self._put(message, next_step_number, last_wait)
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

    def _end_wait(self, entry: int, action: int) -> int:
        """End an entry's wait, and any block that it causes. Return the message's new node.

        `action` is _IS_SENT or _IS_MOVED. The caller removes the entry from its backlog.
        """
        message = self._entries.message(entry)
        step_number, last_wait, cause, is_over_limit = self._entries.kind(entry)
        step = self._steps[step_number]
        backlog = self._backlogs[step.link]  # type: ignore[index]
        # `joined` counts the waiting messages by the last capture before they joined the queue.
        backlog.joined[self._plan.captures[step.position]] -= 1
        if backlog.block and backlog.block.entry == entry:
            backlog.block = None
        return self._add_event(
            message, action, step_number, last_wait, cause, self._position, is_over_limit
        )

    def _is_full(self, step: Step, time: int) -> bool:
        """Return whether a step's transmission queue has reached MAXDEPTH (P65).

        Several links can share the queue. A link's backlog counts only if its outage is known to
        have lasted beyond `time`.
        """
        # A step has an `overflow` only if its queue can fill.
        if not (step.overflow and step.link):
            return False
        capacity = step.overflow.capacity
        # There are two estimates of the depth, and the greater one decides: all waiting messages,
        # or the captured CURDEPTH plus the messages that have joined since.
        simulated_depth = 0
        depth_from_capture = capacity.depth
        for link in self._links_of_queue[step.link.qmgr, step.link.xmitq]:
            self._drain(link)  # Messages that are due to be sent now make room first.
            outage_proven_until = self._plan.lasted_until.get((link, step.position), FIRST)
            if outage_proven_until > time:
                backlog = self._backlogs[link]
                simulated_depth += backlog.earlier + len(backlog.entries)
                depth_from_capture += backlog.joined[capacity.capture]
        # Without the backlog of a proven outage, a captured depth alone does not make the queue
        # full.
        return simulated_depth > 0 and max(simulated_depth, depth_from_capture) >= capacity.limit

    def _overflow_cause(self, step: Step) -> int | None:
        """Return why a step's transmission queue is full now, or None if it has room.

        The largest backlog on the queue gets the blame. Its cause is extended with the cells that
        describe its outage, such as the channel and the time at which it went down.
        """
        if not (step.link and self._is_full(step, self._now)):
            return None
        backlogs = (
            self._backlogs[link] for link in self._links_of_queue[step.link.qmgr, step.link.xmitq]
        )
        largest = max(backlogs, key=lambda backlog: backlog.earlier + len(backlog.entries))
        # The extended cause is built only once for each reason.
        if largest.reason not in self._cause_numbers:
            self._cause_numbers[largest.reason] = self._cause_with_outage(*largest.reason)
        return self._cause_numbers[largest.reason]

    def _cause_with_outage(self, cause: int, step_number: int | None) -> int:
        """Add a cause that also names the outage behind it, and return its index in `causes`.

        It is the ending `cause`, plus the channel and outage times of the wait at a step.
        `step_number` is None for a backlog from before the period, whose ending has those already.
        """
        wait = None if step_number is None else self._steps[step_number].wait
        outage_cells = wait.cells if wait else {}
        return self._cause_number(self.causes[cause] | outage_cells)

    def _release(self, position: int) -> None:
        """Send, reallocate and limit the backlogs that the snapshot at a position affects."""
        self._now = self._plan.times[position]
        # Until the release ends, `_position` tells the other methods which snapshot applies.
        self._position = position
        # Each release starts with new round robins, and without bound handles (P63).
        self._turns = {}
        self._bound_routes = {}
        for shown in self._sent_in_brief_runs:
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
            self._reallocate(self._backlogs[link])
        depths = self._plan.depths.get(position, {})
        for depth in sorted(depths):
            self._apply_captured_depth(depth, depths[depth])
        self._position = AT_PUT

    def _apply_captured_depth(self, depth: CapturedDepth, taken_at: int) -> None:
        """Send the oldest waiting messages, until the rest fit into a captured CURDEPTH (P68).

        `taken_at` is the time at which the depth was displayed.
        """
        links = filter(depth.covers, self._links_of_queue[depth.qmgr, depth.xmitq])
        backlogs = [self._backlogs[link] for link in links]
        counted = self._entries.oldest_first(self._entries_in_depth(backlogs, taken_at))
        excess = max(len(counted) - depth.messages, 0)
        leaving = counted[:excess]
        for backlog in backlogs:
            backlog.entries.remove(leaving)
        for entry in leaving.data:
            self._send(entry, self._wait_of(entry).departs[self._position])

    def _entries_in_depth(self, backlogs: Sequence[_Backlog], taken_at: int) -> Iterator[int]:
        """Yield the waiting messages that must fit into a CURDEPTH displayed at `taken_at`.

        They were put before that time, and have a planned way to leave if they do not fit.
        """
        for backlog in backlogs:
            for entry in backlog.entries:
                # `departs` has the step with which a message leaves at this capture, if it can.
                can_leave = self._position in self._wait_of(entry).departs
                # The depth says nothing about the messages that were put after it was taken.
                if can_leave and self._put_times[self._entries.message(entry)] < taken_at:
                    yield entry

    def _wait_of(self, entry: int) -> Wait:
        """Return the planned ways in which a waiting message can leave its queue."""
        return self._steps[self._entries.kind(entry).step].wait  # type: ignore[return-value]

    def _send(self, entry: int, step_number: int) -> _Block | None:
        """Let a waiting message cross its channel. If it blocks the channel, return the block.

        `step_number` is the step with which it leaves the queue, and not the one at which it waits.
        """
        last_wait = self._entries.kind(entry).after
        return self._cross_channel(self._entries.message(entry), step_number, last_wait, entry)

    def _drain(self, link: Link) -> None:
        """Send a link's backlog, if the current release has yet to do so (P61).

        This is called before any other message uses the link's queue, so that the waiting messages
        go first. Those that cannot be sent stay in their order.
        """
        if link not in self._links_to_drain:
            return
        self._links_to_drain.remove(link)
        backlog = self._backlogs[link]
        shown = self._plan.brief_runs.get((link, self._position))
        kept = array("i")
        for _ in range(len(backlog.entries)):
            entry = backlog.entries.take_first()
            # This is None if the channel cannot send this message under the current snapshot. The
            # message that blocks the channel is itself tried again (P64).
            sending_step = self._wait_of(entry).sends.get(self._position)
            is_behind_block = backlog.block and backlog.block.entry != entry
            if (
                sending_step is None
                or is_behind_block
                or (shown and self._outlasts_brief_run(self._entries.message(entry), shown))
            ):
                kept.append(entry)
                continue
            block = self._send(entry, sending_step)
            if block:
                backlog.block = block._replace(entry=entry)
                kept.append(entry)
        backlog.entries.put_back(kept)
        # The in-doubt batch cannot be larger than the backlog that remains.
        backlog.in_doubt = min(backlog.in_doubt, backlog.earlier + len(kept))

    def _reallocate(self, backlog: _Backlog) -> None:
        """Move a backlog's eligible messages to other routes. The rest keep their order."""
        # Each entry is taken from the front once. One that stays is appended again.
        for place in range(backlog.earlier, backlog.earlier + len(backlog.entries)):
            entry = backlog.entries.take_first()
            new_step_number = self._new_step_of(entry, backlog, place)
            if new_step_number is None:
                backlog.entries.append(entry)
            else:
                last_wait = self._end_wait(entry, _IS_MOVED)
                self._put(self._entries.message(entry), new_step_number, last_wait, has_room=True)

    def _new_step_of(self, entry: int, backlog: _Backlog, place: int) -> int | None:
        """Return the step to which a waiting message is reallocated; None if it has to stay.

        `place` is the number of messages ahead of it in the backlog.
        """
        old_step = self._steps[self._entries.kind(entry).step]
        move = old_step.wait.moves.get(self._position)  # type: ignore[union-attr]
        if not move:  # The current snapshot does not let this message choose again.
            return None
        backlog.in_doubt = move.in_doubt
        if place < move.in_doubt:  # The oldest messages are the in-doubt batch.
            return None
        step_number = self._choose(self._entries.message(entry), move.choice)
        return step_number if self._can_reallocate(self._steps[step_number], old_step) else None

    def _can_reallocate(self, new: Step, old: Step) -> bool:
        """Return whether a message can be reallocated from an old step to a new one (P62).

        The new put must not fail. Its transmission queue must have room, unless the message is on
        that queue already.
        """
        is_same_queue = new.row[c.XMITQ] == old.row[c.XMITQ]
        return not new.is_refused and (is_same_queue or not self._is_full(new, self._now))

    def _note_remaining(self, backlog: _Backlog) -> None:
        """Add the last event of each message that still waits at the end."""
        for place, entry in enumerate(backlog.entries, backlog.earlier):
            if backlog.block and backlog.block.entry == entry:
                self._note_blocking(entry, backlog.block)
            else:
                self._note_staying(entry, backlog, place)

    def _note_blocking(self, entry: int, block: _Block) -> None:
        """End the history of the message that blocks a channel, with the attempt that fails."""
        message = self._entries.message(entry)
        step_number, last_wait, _cause, _is_over_limit = self._entries.kind(entry)
        self._add_event(message, _BLOCKS, step_number, last_wait, block.cause)
        for action, failed_step in block.failure:
            self._add_event(message, action, failed_step, last_wait, block.cause)

    def _note_staying(self, entry: int, backlog: _Backlog, place: int) -> None:
        """End the history of a message that stays in a backlog, behind `place` others."""
        message = self._entries.message(entry)
        step_number, last_wait, cause, is_over_limit = self._entries.kind(entry)
        if backlog.block and not self._steps[step_number].down_to_the_end:
            cause = backlog.block.cause  # Its own outage has ended, so only the block holds it.
        # The oldest messages are the in-doubt batch. That matters only for one that could otherwise
        # move.
        is_in_doubt = place < backlog.in_doubt and bool(self._wait_of(entry).moves)
        self._add_event(
            message, _STAYS, step_number, last_wait, cause, AT_PUT, is_over_limit, is_in_doubt
        )
