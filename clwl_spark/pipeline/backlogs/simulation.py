"""Move messages through the steps of a `ReleasePlan`, in order of time (SEMANTICS 14)."""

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
from clwl_spark.pipeline.backlogs.channels import CapturedDepth
from clwl_spark.pipeline.backlogs.model import Choice, ReleasePlan, Step, Wait
from clwl_spark.pipeline.backlogs.rows import AT_PUT, Action, Event
from clwl_spark.pipeline.backlogs.waiting import Entries, WaitingLine
from clwl_spark.routing.choice.recorded import parse_record, recorded_hosts
from clwl_spark.rows import Row
from clwl_spark.tables import columns as c
from clwl_spark.tables import hops as j
from clwl_spark.tables.timestamps import FIRST, LAST

_SAMPLED_TURNS: Final = 1000
_PASSES, _JOINS, _OVERFLOWS, _STAYS, _BLOCKS, _IS_SENT, _IS_MOVED = map(int, Action)


class _Block(NamedTuple):
    """A message that blocks its channel: the cause, and the (action, step) of its failed put."""

    cause: int
    failure: Sequence[tuple[int, int]] = ()
    entry: int | None = None


@dataclass(slots=True)
class _Backlog:
    """The messages that wait for one link.

    Attributes:
        earlier: how many more are ahead of `entries`, and stay.
        joined: how many of both have joined since each capture.
        reason: the cause, and the step, of the latest one to join.
    """

    entries: WaitingLine = field(default_factory=WaitingLine)
    earlier: int = 0
    joined: Counter[int] = field(default_factory=Counter)
    block: _Block | None = None
    in_doubt: int = 0
    reason: tuple[int, int | None] = (0, None)


class Simulation:
    """The transmission queues of an estate. Messages are numbered in the order of their puts.

    Millions of messages have a few distinct histories, so each one only has a node of a trie.

    Attributes:
        nodes: by message, its last event.
        causes: the endings that `Event.cause` refers to.
    """

    def __init__(
        self,
        plan: ReleasePlan,
        hashes: NDArray[np.int64],
        groups: NDArray[np.int64],
        first_unsent: Mapping[tuple[Link, int], int],
        records: pa.ChunkedArray,
    ) -> None:
        """Take each message's hash, group and recorded_route, and captured backlogs' starts."""
        self.nodes = array("i", [0]) * len(groups)
        self.causes: list[Row] = []
        self._plan = plan
        self._steps = plan.steps
        self._groups = groups.data  # A memoryview yields Python's integers, which are faster.
        self._first_unsent = first_unsent
        self._records = records if records.null_count < len(records) else None
        self._entries = Entries()
        self._trie: dict[tuple[Any, ...], int] = {(): 0}
        self._keys: list[tuple[Any, ...]] = []
        self._cause_numbers: dict[Hashable, int] = {}
        self._backlogs: dict[Link, _Backlog] = defaultdict(_Backlog)
        self._sharing: dict[tuple[str, str], list[Link]] = defaultdict(list)
        self._due: dict[int, set[Link]] = defaultdict(set)
        self._undrained: set[Link] = set()
        self._turns: dict[int, Iterator[int]] = {}
        self._hashes, self._samples = hashes, dict[int, list[int]]()
        self._bound: dict[Hashable, int] = {}
        self._now, self._position = FIRST, AT_PUT
        self._put_times: Sequence[int] = ()
        for x in plan.earlier:
            backlog = self._backlogs[x.link]
            backlog.earlier += x.messages
            backlog.joined[x.capture] += x.messages
            backlog.reason = self._cause(x.ending), None
            if x.ending[j.DISPOSITION] == Disposition.BLOCKING:
                backlog.block = _Block(backlog.reason[0])
        for link, wait in ((x.link, x.wait) for x in plan.steps if x.link and x.wait):
            self._backlogs.setdefault(link, _Backlog())
            for position in (*wait.sends, *wait.moves, *wait.departs):
                self._due[position].add(link)
        for link in sorted(self._backlogs):
            self._sharing[link[:2]].append(link)

    def run(self, times: NDArray[np.int64], starts: Sequence[Sequence[int]]) -> None:
        """Put each message at its time with its first steps, and release backlogs in between."""
        self._put_times = times.data
        due = [(LAST + 1, 0), *((self._plan.times[x], x) for x in sorted(self._due, reverse=True))]
        for message, (time, steps) in enumerate(zip(self._put_times, starts, strict=True)):
            while due[-1][0] <= time:
                self._release(due.pop()[1])
            self._now = time
            for step in steps:
                self._put(message, step, 0)
        for _, position in reversed(due[1:]):
            self._release(position)
        for _, backlog in sorted(self._backlogs.items()):
            self._note_remaining(backlog)
        self._keys = [*self._trie]

    def events(self, node: int) -> list[Event]:
        """Return the history that ends with a node."""
        events = []
        while node:
            events.append(self._event(node))
            node = self._keys[node][0]
        return events[::-1]

    def _event(self, node: int) -> Event:
        _, action, step, after, *details = self._keys[node]
        return Event(Action(action), step, self._event(after) if after else None, *details)

    def _note(self, message: int, *event: int) -> int:
        trie = self._trie
        node = self.nodes[message] = trie.setdefault((self.nodes[message], *event), len(trie))
        return node

    def _cause(self, ending: Row) -> int:
        if (number := self._cause_numbers.setdefault(id(ending), len(self.causes))) == len(
            self.causes
        ):
            self.causes.append(ending)
        return number

    def _put(self, message: int, number: int, after: int, *, has_room: bool = False) -> None:
        step = self._steps[number]
        if step.overflow and not has_room and (cause := self._overflow_cause(step)) is not None:
            self._note(message, _OVERFLOWS, number, after, cause)
            return
        if step.local:
            self._note(message, _JOINS, number, after)
            self._put_each(message, step.local_puts, after)
        if step.wait is None or step.link is None:
            self._note(message, _PASSES, number, after)
            self._put_each(message, step.following, after)
            return
        self._drain(step.link)
        backlog, block = self._backlogs[step.link], None
        if step.down:
            cause = self._cause(step.down)
        elif backlog.block:
            cause = backlog.block.cause
        elif step.unsent and not after and message >= self._first_unsent[step.link, step.unsent[0]]:
            cause = self._cause(step.unsent[1])
        elif block := self._cross(message, number, after):
            cause = block.cause
        else:
            return
        is_over_limit = self._is_full(step, FIRST - 1)
        entry = self._entries.add(message, (number, after, cause, is_over_limit))
        backlog.entries.append(entry)
        backlog.joined[self._plan.captures[step.position]] += 1
        backlog.reason = cause, number
        if block:
            backlog.block = block._replace(entry=entry)

    def _put_each(self, message: int, choices: Sequence[Choice], after: int) -> None:
        for choice in choices:
            self._put(message, self._choose(message, choice), after)

    def _choose(self, message: int, choice: Choice) -> int:
        steps, rotation, handle, by_group, recorded = choice
        if len(steps) == 1:
            return steps[0]
        if self._position == AT_PUT:
            # Only copies choose here. A round robin would depend on where the period starts.
            if rotation not in self._samples:
                self._samples[rotation] = [
                    *islice(turns(self._plan.rotations[rotation]), _SAMPLED_TURNS)
                ]
            return steps[self._samples[rotation][int(self._hashes[message]) % _SAMPLED_TURNS]]
        key = None if handle is None else (handle, by_group and self._groups[message])
        if recorded and self._records is not None:
            rows = [self._steps[x].row for x in recorded]
            record = parse_record(self._records[message].as_py() or "")
            hosts = recorded_hosts(record, rows[0][j.AT_QMGR])
            if shown := [at for at, x in enumerate(rows) if x[c.DEST_QMGR] in hosts]:
                self._bound[key] = shown[0]
                return recorded[shown[0]]
        if (route := self._bound.get(key)) is None:
            if rotation not in self._turns:
                self._turns[rotation] = turns(self._plan.rotations[rotation])
            route = next(self._turns[rotation])
            if key is not None:
                self._bound[key] = route
        return steps[route]

    def _cross(
        self, message: int, number: int, after: int, entry: int | None = None
    ) -> _Block | None:
        """Send a message over its channel and on, unless it blocks the channel."""
        step = self._steps[number]
        following = [self._choose(message, x) for x in step.following]
        if not step.is_forced and (block := self._find_block(number, following)):
            return block
        if entry is not None:
            after = self._leave(entry, _IS_SENT)
        self._note(message, _PASSES, number, after)
        for x in following:
            self._put(message, x, after)
        return None

    def _find_block(self, number: int, following: Sequence[int]) -> _Block | None:
        if ending := self._steps[number].blocks:
            return _Block(self._cause(ending), [(_PASSES, number)])
        for x in following:
            step = self._steps[x]
            if step.blocks_inbound:
                return _Block(
                    self._cause(step.blocks_inbound), [(_PASSES, number), (_JOINS, x), (_PASSES, x)]
                )
            can_block = step.overflow and step.overflow[1][j.DISPOSITION] == Disposition.BLOCKING
            if step.overflow and can_block and self._overflow_cause(step) is not None:
                return _Block(self._cause(step.overflow[1]), [(_PASSES, number), (_OVERFLOWS, x)])
        return None

    def _leave(self, entry: int, action: int) -> int:
        message = self._entries.message(entry)
        number, after, cause, is_over_limit = self._entries.kind(entry)
        step = self._steps[number]
        backlog = self._backlogs[step.link]  # type: ignore[index]
        backlog.joined[self._plan.captures[step.position]] -= 1
        if backlog.block and backlog.block.entry == entry:
            backlog.block = None
        return self._note(message, action, number, after, cause, self._position, is_over_limit)

    def _is_full(self, step: Step, time: int) -> bool:
        """Return whether the outages that are known to outlast a time fill a step's queue."""
        if not (step.overflow and step.link):
            return False
        limit, captured, capture = step.overflow[0]
        depth = 0
        for link in self._sharing[step.link[:2]]:
            self._drain(link)
            if self._plan.lasted_until.get((link, step.position), FIRST) > time:
                backlog = self._backlogs[link]
                depth += backlog.earlier + len(backlog.entries)
                captured += backlog.joined[capture]
        return depth > 0 and max(depth, captured) >= limit

    def _overflow_cause(self, step: Step) -> int | None:
        """Return the cause of the largest backlog on a full queue, with its outage's cells."""
        if not (step.link and self._is_full(step, self._now)):
            return None
        backlogs = (self._backlogs[x] for x in self._sharing[step.link[:2]])
        cause, number = reason = max(backlogs, key=lambda x: x.earlier + len(x.entries)).reason
        if reason not in self._cause_numbers:
            wait = None if number is None else self._steps[number].wait
            self._cause_numbers[reason] = self._cause(
                self.causes[cause] | (wait.cells if wait else {})
            )
        return self._cause_numbers[reason]

    def _release(self, position: int) -> None:
        self._now, self._position = self._plan.times[position], position
        self._turns, self._bound, self._undrained = {}, {}, {*self._due[position]}
        for link in (links := sorted(self._undrained)):
            self._drain(link)
        for link in links:
            self._reallocate(self._backlogs[link])
        depths = self._plan.depths.get(position, {})
        for depth in sorted(depths):
            self._limit(depth, depths[depth])
        self._position = AT_PUT

    def _limit(self, depth: CapturedDepth, taken_at: int) -> None:
        """Send the oldest waiting messages that a captured depth has no room for (P68)."""
        links = filter(depth.covers, self._sharing[depth.qmgr, depth.xmitq])
        backlogs = [self._backlogs[link] for link in links]
        counted = self._entries.oldest_first(
            entry
            for backlog in backlogs
            for entry in backlog.entries
            if self._position in self._wait_of(entry).departs
            and self._put_times[self._entries.message(entry)] < taken_at
        )
        leaving = counted[: max(len(counted) - depth.messages, 0)]
        for backlog in backlogs:
            backlog.entries.remove(leaving)
        for entry in leaving.data:
            self._send(entry, self._wait_of(entry).departs[self._position])

    def _wait_of(self, entry: int) -> Wait:
        return self._steps[self._entries.kind(entry).step].wait  # type: ignore[return-value]

    def _send(self, entry: int, number: int) -> _Block | None:
        """Let a waiting message cross its channel with a step, unless it blocks the channel."""
        after = self._entries.kind(entry).after
        return self._cross(self._entries.message(entry), number, after, entry)

    def _drain(self, link: Link) -> None:
        """Send a link's backlog if that is due, before any other message uses its queue."""
        if link not in self._undrained:
            return
        self._undrained.remove(link)
        backlog = self._backlogs[link]
        kept = array("i")
        for _ in range(len(backlog.entries)):
            entry = backlog.entries.take_first()
            number = self._wait_of(entry).sends.get(self._position)
            if number is None or (backlog.block and backlog.block.entry != entry):
                kept.append(entry)
            elif block := self._send(entry, number):
                backlog.block = block._replace(entry=entry)
                kept.append(entry)
        backlog.entries.put_back(kept)
        backlog.in_doubt = min(backlog.in_doubt, backlog.earlier + len(kept))

    def _reallocate(self, backlog: _Backlog) -> None:
        for place in range(backlog.earlier, backlog.earlier + len(backlog.entries)):
            entry = backlog.entries.take_first()
            message = self._entries.message(entry)
            old_step = self._steps[self._entries.kind(entry).step]
            number = None
            if move := old_step.wait.moves.get(self._position):  # type: ignore[union-attr]
                choice, backlog.in_doubt = move
                number = None if place < backlog.in_doubt else self._choose(message, choice)
            if number is not None and self._accepts(self._steps[number], old_step):
                self._put(message, number, self._leave(entry, _IS_MOVED), has_room=True)
            else:
                backlog.entries.append(entry)

    def _accepts(self, new: Step, old: Step) -> bool:
        """Return whether a reallocation succeeds. Within one queue, it needs no room."""
        is_same_queue = new.row[c.XMITQ] == old.row[c.XMITQ]
        return not new.is_refused and (is_same_queue or not self._is_full(new, self._now))

    def _note_remaining(self, backlog: _Backlog) -> None:
        for place, entry in enumerate(backlog.entries, backlog.earlier):
            message = self._entries.message(entry)
            number, after, cause, is_over_limit = self._entries.kind(entry)
            if (block := backlog.block) and block.entry == entry:
                self._note(message, _BLOCKS, number, after, block.cause)
                for action, step in block.failure:
                    self._note(message, action, step, after, block.cause)
            else:
                is_in_doubt = place < backlog.in_doubt and bool(self._wait_of(entry).moves)
                cause = block.cause if block and not self._steps[number].down_to_the_end else cause
                self._note(
                    message, _STAYS, number, after, cause, AT_PUT, is_over_limit, is_in_doubt
                )
