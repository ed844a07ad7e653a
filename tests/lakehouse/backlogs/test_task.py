"""The backlog's task on plain values: which messages it reads, and what becomes of them."""

from contextlib import ExitStack
from random import Random

import numpy as np
import pyarrow as pa
import pytest
from support.random_cases.seed import SEED

from clwl_spark.lakehouse.backlogs import recipes
from clwl_spark.lakehouse.backlogs.channels import Capacity, CapturedDepth, ShownBacklog
from clwl_spark.lakehouse.backlogs.model import (
    Backlog,
    CapturedBacklog,
    Choice,
    Move,
    Overflow,
    ReleasePlan,
    Rotation,
    Step,
    Unsent,
    Wait,
)
from clwl_spark.lakehouse.backlogs.simulation import MessageKind, Messages, simulate, turning_points
from clwl_spark.lakehouse.backlogs.task_input import KEY, OWN_COLUMNS, PUT, read_affected
from clwl_spark.routing.paths.channels import Link
from clwl_spark.tables.backlogs import HELD_MESSAGES
from clwl_spark.tables.timestamps import LAST

INPUT = pa.schema(
    [
        *((name, pa.int64()) for name in (PUT, KEY, "group_id")),
        ("logical_order", pa.bool_()),
        ("recorded_route", pa.string()),
        *HELD_MESSAGES.arrow(OWN_COLUMNS),
    ]
)
EAST, WEST = 1, 2


def message(key, path, time=0, group=None, **cells):
    """Return the task's rows for a message. Without a group, its row of `messages` is deleted."""
    outcome = {PUT: key, KEY: key, "path_id": path, "qmgr": "A", "put_time": time, "put_seq": 0}
    outcome |= {"object_name": str(key)} | cells
    return [outcome, *([] if group is None else [{PUT: key, "group_id": group}])]


# The messages, and the (key, path, group) of those that are read, in order.
INPUTS = {
    "puts are ordered by time, sender and number": (
        [
            message(1, EAST, 9, 10),
            message(2, WEST, 5, 20, qmgr="B"),
            message(3, EAST, 5, 30, put_seq=2),
            message(4, WEST, 5, 40, put_seq=1),
        ],
        [(4, WEST, 40), (3, EAST, 30), (2, WEST, 20), (1, EAST, 10)],
    ),
    "the message ID decides a tie": (
        [message(1, EAST, message_id=b"b"), message(2, EAST), message(3, WEST, message_id=b"a")],
        [(3, WEST, None), (1, EAST, None), (2, EAST, None)],
    ),
    "identical puts are each read once": (
        [
            message(1, WEST, 0, 7),
            message(1, EAST, 0, 7),
            message(1, EAST, 0, 7),
            message(2, EAST, 1),
        ],
        [(1, EAST, 7), (1, EAST, 7), (1, WEST, 7), (2, EAST, None)],
    ),
    "tied puts get the greatest of their groups": (
        [message(1, EAST, 0, 5), message(1, WEST, 0, 5000), message(2, EAST, 1, 9)],
        [(1, EAST, 5000), (1, WEST, 5000), (2, EAST, 9)],
    ),
    "a row of messages without an outcome is left out": ([message(1, EAST, 0, 5)[1:]], []),
}


@pytest.mark.parametrize("rows_per_batch", [1, 100])
@pytest.mark.parametrize("case", INPUTS)
def test_shuffled_outcomes_are_ordered_and_matched_to_their_options(case, rows_per_batch):
    messages, expected = INPUTS[case]
    rows = [row for own in messages for row in own]
    Random(rows_per_batch).shuffle(rows)
    batches = pa.Table.from_pylist(rows, INPUT).to_batches(rows_per_batch)
    affected = read_affected(pa.Table.from_batches(batches))
    found = [(int(x["object_name"]), x["path_id"], x["group_id"]) for x in affected.to_pylist()]
    assert found == expected


LINK = Link("GATE", "XMIT", "TO.EAST", "EAST")
DOWN = {"disposition": "waiting"}
FULL = {"disposition": "refused"}
BLOCKING = {"disposition": "blocking"}
NEXT_CAPTURE = 100
PASSING = 0
"""The step with which a message leaves, and which nothing holds."""


def held(wait, **step):
    return Step({"xmitq": "XMIT"}, 0, [], link=LINK, wait=Wait({}, **wait), **step)


def depth_of(messages, taken_at=NEXT_CAPTURE):
    depth = CapturedDepth(qmgr="GATE", xmitq="XMIT", messages=messages)
    return {"depths": {1: {depth: taken_at}}}


SENT = "IS_SENT PASSES"
MOVED = "IS_MOVED PASSES"
DEPARTING = held({"departs": {1: PASSING}}, down=DOWN)
OVERFLOWING = held({}, down=DOWN, overflow=Overflow(Capacity(2, 0, 0), FULL))

# The steps from 1 on, more of the plan, each message's first steps, and what each then does.
WAITS = {
    "a backlog is sent when its channel recovers": (
        [held({"sends": {1: PASSING}}, down=DOWN), held({}, down=DOWN)],
        {},
        [[1], [2], [1]],
        [SENT, "STAYS", SENT],
    ),
    "the batch in doubt is not reallocated": (
        [held({"moves": {1: Move(Choice([PASSING]), in_doubt=2)}}, down=DOWN)],
        {},
        [[1]] * 3,
        ["STAYS", "STAYS", MOVED],
    ),
    "a block holds only the later messages": (
        [held({}), held({}, blocks=BLOCKING)],
        {},
        [[1], [2], [1]],
        ["PASSES", "BLOCKS PASSES", "STAYS"],
    ),
    "only one of two equal copies blocks": (
        [held({}, blocks=BLOCKING)],
        {},
        [[1, 1]],
        ["BLOCKS PASSES STAYS"],
    ),
    "a repair releases the messages behind a block": (
        [held({"sends": {1: PASSING}}, blocks=BLOCKING)],
        {},
        [[1]] * 2,
        [SENT, SENT],
    ),
    "a depth sends the oldest": ([DEPARTING], depth_of(1), [[1]] * 3, [SENT, SENT, "STAYS"]),
    "a depth does not count later puts": (
        [DEPARTING],
        depth_of(1, taken_at=2),
        [[1]] * 3,
        [SENT, "STAYS", "STAYS"],
    ),
    "a depth with room sends nothing": ([DEPARTING], depth_of(2), [[1]] * 2, ["STAYS"] * 2),
    "a queue overflows while its outage is proven": (
        [OVERFLOWING],
        {"lasted_until": {(LINK, 0): LAST}},
        [[1]] * 3,
        ["STAYS", "STAYS", "OVERFLOWS"],
    ),
    "an unproven outage fills no queue": ([OVERFLOWING], {}, [[1]] * 3, ["STAYS"] * 3),
}


@pytest.mark.parametrize("case", WAITS)
def test_messages_wait_and_leave_in_order(case):
    steps, more, starts, expected = WAITS[case]
    empty = {"rotations": [], "starts": {}, "limits": [], "unsent": {}, "earlier": []}
    plan = ReleasePlan(
        steps=[Step({"xmitq": "OTHER"}, 1, []), *steps],
        times=[0, NEXT_CAPTURE],
        captures=[0, 1],
        **(empty | {"lasted_until": {}} | more),
    )
    kinds = [MessageKind(0, tuple(steps), time) for time, steps in enumerate(starts)]
    histories = follow(plan, kinds, np.zeros(len(kinds), np.int64))
    assert [" ".join(event.action.name for event in own) for own in histories] == expected


def follow(plan, kinds, groups):
    """Return each message's events. Its index gives its draw."""
    numbering = recipes.Numbering()
    codes = np.array([numbering(kind) for kind in kinds], np.int32)
    draws = (np.arange(len(kinds)) % recipes.SAMPLED_TURNS).astype(np.int16)
    with ExitStack() as files:
        simulation = simulate(plan, Messages(numbering, codes, draws, groups), files)
        return [simulation.events(node) for node in simulation.nodes.tolist()]


POSITIONS = 4
TIMES = [100 * position for position in range(POSITIONS)]


class RandomPlan:
    """Steps of three hops, with every way to wait, to leave, to overflow and to choose."""

    def __init__(self, chance):
        self.chance = chance
        self.steps = []
        self.links = [
            [Link(f"QM{hop}", xmitq, f"TO.{dest}", dest) for xmitq, dest in ("AX", "AY", "BZ")]
            for hop in range(3)
        ]
        self.limits = {(x.qmgr, x.xmitq): chance.randint(3, 150) for y in self.links for x in y}
        self.choices = {}
        self.unsent = {}

    def sometimes(self, share, value):
        return value if self.chance.random() < share else None

    def choice(self, hop, position):
        key = (hop, position, self.chance.randrange(2))
        if key not in self.choices:
            handle = self.sometimes(0.4, hop)
            steps, recorded = (
                [self.put(hop, position, link) for link in self.links[hop]] for _ in range(2)
            )
            by_group = handle is not None and self.chance.random() < 0.6
            recorded = recorded if handle is not None else ()
            self.choices[key] = Choice(steps, self.chance.randrange(2), handle, by_group, recorded)
        return self.choices[key]

    def crossing(self, hop, position, link):
        row = {"hop": hop, "xmitq": link.xmitq, "at_qmgr": link.qmgr, "dest_qmgr": link.dest}
        copies = self.chance.choice((1, 1, 1, 2)) if hop < 2 else 0
        following = [self.choice(hop + 1, position) for _ in range(copies)]
        blocks = self.sometimes(0.03, dict(BLOCKING))
        self.steps.append(Step(row, position, [], following=following, blocks=blocks))
        return len(self.steps) - 1

    def put(self, hop, position, link, path=None):
        chance = self.chance
        number = self.crossing(hop, position, link)
        step = self.steps[number]
        step.link = link
        step.down = self.sometimes(0.4, dict(DOWN))
        ending = dict(chance.choice((FULL, FULL, FULL, BLOCKING)))
        capacity = Capacity(self.limits[link.qmgr, link.xmitq], chance.choice((0, 2)), 0)
        step.overflow = self.sometimes(0.7, Overflow(capacity, ending))
        if path is not None and not step.down and position < POSITIONS - 1:
            step.unsent = Unsent(POSITIONS - 1, dict(DOWN))
            backlog = CapturedBacklog(chance.randint(1, 40), set())
            self.unsent.setdefault((link, POSITIONS - 1), backlog).paths.add(path)
        step.wait = Wait({})
        for later in range(position + 1, POSITIONS):
            way = chance.choice(("sends", "moves", "departs", "stays"))
            if way == "moves":
                step.wait.moves[later] = Move(self.choice(hop, later), chance.choice((0, 5)))
            elif way != "stays":
                getattr(step.wait, way)[later] = self.crossing(hop, later, link)
                self.steps[-1].is_forced = way == "departs"
        return number

    def draw(self, messages):
        """Return the plan, and each message's kind and group."""
        chance = self.chance
        first_links = self.links[0]
        starts = [self.put(0, path // 3, first_links[path % 3], path) for path in range(9)]
        links = [link for own in self.links for link in own]
        routes = tuple(((x, x), chance.choice((20, 50)), False) for x in "XYZ")
        depths = {
            position: {CapturedDepth(*queue, chance.randrange(30)): TIMES[position] - 20}
            for position, queue in enumerate(chance.sample(sorted(self.limits)[:4], 3), 1)
        }
        brief = first_links[2]
        plan = ReleasePlan(
            steps=self.steps,
            rotations=[Rotation("QM", routes, 999, True), Rotation("QM", routes, 2, False)],
            times=TIMES,
            captures=[0, 0, 0, 3],
            starts={},
            limits=[],
            unsent=self.unsent,
            earlier=[Backlog(chance.choice(links), 2, 0, dict(DOWN), 0)],
            lasted_until={
                (link, position): chance.choice((TIMES[position] + 50, LAST))
                for link in links
                for position in range(POSITIONS)
            },
            depths=depths,
            brief_runs={(brief, 1): ShownBacklog(brief, 3, chance.choice((30, 999)))},
        )
        kinds = []
        for time in sorted(chance.choices(range(300), k=messages)):
            path = time // 100 * 3 + chance.randrange(3)
            rounded = max(point for point in turning_points(plan) if point <= time)
            steps = (starts[path],) * (2 if path == 1 else 1)
            kinds.append(MessageKind(path, steps, rounded, self.sometimes(0.05, RECORD)))
        return plan, kinds, np.array([chance.getrandbits(4) for _ in kinds])


RECORD = "QM1>Y"


@pytest.mark.parametrize("case", range(12))
def test_recipes_give_the_histories_that_simulating_each_message_does(case, monkeypatch):
    drawn = RandomPlan(Random(f"{SEED} {case}")).draw(300)
    monkeypatch.setattr(recipes, "CHUNK", 64)
    repeated = follow(*drawn)
    monkeypatch.setattr(recipes, "_follow_recipes", lambda _entries, start, *_: start)
    assert repeated == follow(*drawn)
