"""The steps that messages can take when a channel is down or a transmission queue is full.

`graph` builds these records, and `simulation` moves messages through them. They use these terms:

- A *link* is a transmission queue with the channel that empties it.
- A *step* is one put with one of its routes. Steps refer to each other by their index.
- A *position* is the index of a snapshot among the valid ones, in order of time.
"""

from collections.abc import Hashable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from clwl_spark.lakehouse.backlogs.channels import Capacity, CapturedDepth, ShownBacklog
from clwl_spark.routing.paths.channels import Link
from clwl_spark.rows import Row


class Traits(NamedTuple):
    """A message's properties that its path depends on. `length` is as in `Leg`."""

    bind: str
    in_group: bool
    logical_order: bool
    persistence: int
    length: int | None


class Rotation(NamedTuple):
    """What decides a round robin. A route is ((queue manager, channel), CLWLWGHT, is_local)."""

    qmgr: str
    routes: tuple[tuple[tuple[str, str], int, bool], ...]
    mruc: int
    by_factor: bool


class Choice(NamedTuple):
    """The steps of which a message, or one copy, takes one.

    Attributes:
        rotation: the index of its round robin.
        handle: messages with the same one take the same step; None = each one chooses.
        by_group: messages with the same handle take the same step only if they are in one group.
        recorded: the same steps for a message whose record binds the handle.
    """

    steps: Sequence[int]
    rotation: int = 0
    handle: Hashable = None
    by_group: bool = False
    recorded: Sequence[int] = ()


class Move(NamedTuple):
    """A reallocation: the new choice, and the size of the in-doubt batch, which cannot move."""

    choice: Choice
    in_doubt: int


class Overflow(NamedTuple):
    """A transmission queue's capacity, and how a put ends while the queue is full."""

    capacity: Capacity
    ending: Row


class Unsent(NamedTuple):
    """The position of the next capture, and how a message in its backlog ends."""

    capture: int
    ending: Row


class CapturedBacklog(NamedTuple):
    """A link's XQMSGSA in a capture, and the paths that cross the link before that capture."""

    messages: int
    paths: set[int]


@dataclass(slots=True)
class Wait:
    """What can become of a message that stays on its transmission queue.

    Attributes:
        cells: of its row in `held_paths`.
        sends: by position, the step with which it crosses the channel.
        moves: by position, its reallocation.
        departs: by position, the step with which it leaves if a capture shows a CURDEPTH that is
            too small to include it.
        latest_end: the position by which it has certainly left; None = it may stay.
    """

    cells: Row
    sends: dict[int, int] = field(default_factory=dict)
    moves: dict[int, Move] = field(default_factory=dict)
    departs: dict[int, int] = field(default_factory=dict)
    latest_end: int | None = None


@dataclass(slots=True)
class Step:
    """A put with its route, under the snapshot at `position`.

    Attributes:
        row: its columns of `hops`.
        endings: its rows of `hop_endings`, without those of `local` and `copies`.
        local: the rows of `held_paths` for subscribers that get a copy before the channel.
        local_puts: the puts of those of their copies that can wait.
        copies: the expected endings of the later copies that can wait, which are in `following`.
        down: the ending, if the channel is down.
        unsent: set if the message can be in the backlog that the next capture shows.
        blocks: the ending, if the message blocks its own channel.
        blocks_inbound: the ending, if it blocks the channel that makes this put.
        overflow: None if the transmission queue cannot fill.
        is_forced: a status shows that the channel runs, so no message stays to block it.
        is_refused: the put itself fails.
        down_to_the_end: no later snapshot lets the channel send.
        wait: None if nothing can hold the message here.
    """

    row: Row
    position: int
    endings: Sequence[Row]
    local: Sequence[Row] = ()
    local_puts: Sequence[Choice] = ()
    copies: Sequence[Row] = ()
    link: Link | None = None
    following: Sequence[Choice] = ()
    down: Row | None = None
    unsent: Unsent | None = None
    blocks: Row | None = None
    blocks_inbound: Row | None = None
    overflow: Overflow | None = None
    is_forced: bool = False
    is_refused: bool = False
    down_to_the_end: bool = False
    wait: Wait | None = None


class Backlog(NamedTuple):
    """Earlier messages that stay where they are, and so are only counted.

    Attributes:
        capture: the last one before they joined the queue.
        ending: why they wait or block, with the cells of their outage.
    """

    link: Link
    messages: int
    capture: int
    ending: Row
    first_put: int


@dataclass(frozen=True, slots=True)
class ReleasePlan:
    """Everything that the simulation needs apart from the messages.

    Attributes:
        times: the start of each valid snapshot.
        captures: for each, the position of the last ingested one.
        starts: by path and traits, the steps of the first hop.
        limits: the `length_limits`.
        unsent: the captured backlogs, by link and position.
        lasted_until: that of an `Outage`, by link and position, where its queue can fill.
        depths: by position, the captured depths that can limit a backlog, with when each was taken.
        brief_runs: by link and position, the backlog that a capture shows after a brief run.
        restart_at: the first of the `earlier` puts for which a depth may have no room. The plan is
            then of no use, because they have to be followed too.
    """

    steps: Sequence[Step]
    rotations: Sequence[Rotation]
    times: Sequence[int]
    captures: Sequence[int]
    starts: Mapping[int, Mapping[Traits, Sequence[int]]]
    limits: Sequence[int]
    unsent: Mapping[tuple[Link, int], CapturedBacklog]
    earlier: Sequence[Backlog]
    lasted_until: Mapping[tuple[Link, int], int]
    depths: Mapping[int, Mapping[CapturedDepth, int]] = field(default_factory=dict)
    brief_runs: Mapping[tuple[Link, int], ShownBacklog] = field(default_factory=dict)
    restart_at: int | None = None
