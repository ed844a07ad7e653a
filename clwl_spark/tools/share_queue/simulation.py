"""Simulate a shared queue event by event, and report the results with confidence intervals.

There are three events: a getter finishes a message, a queue manager answers a local put or a
notification, and an application puts. Ties run in that order. Random numbers come from splitmix64,
so that a run depends only on its seed.

`state.line` counts the messages that were taken from the queue and written to it, so the queue is
empty when the two are equal. A getter that waits has a `done_at` of _NEVER.

Source: IBM's page on shared queues. Its rules are:

- A nonpersistent message outside syncpoint goes straight to a waiting local getter, without being
  written to the queue or causing a notification (`_put`).
- Any other message is written. If the queue was empty, the coupling facility notifies (`_notify`).
- The local queue manager serves a waiting getter without waiting for its notification, and so is
  usually first, unless it is busy (`_wake_local`).
- The first to answer gets the message, and the others find the queue empty (`_answer`).
- While messages remain, all notified queue managers pull them (`_finish_message`).

Two assumptions are added. Every queue manager with a getter is notified of every transition,
including the local one (the page says "all connected queue managers"). A waiting getter receives
a local put even if older messages are on the queue.
"""

from collections.abc import Sequence
from dataclasses import asdict, dataclass
from statistics import NormalDist
from typing import Any, Final, NamedTuple

import numpy as np
from numpy.typing import NDArray

from clwl_spark.mq.algorithm.compiled import compiled
from clwl_spark.tools.share_queue.group import SharingGroup

Floats = NDArray[np.float64]
Longs = NDArray[np.int64]
Flags = NDArray[np.bool_]
Uint64s = NDArray[np.uint64]

DIRECT: Final = 0
LOCAL: Final = 1
NOTIFIED: Final = 2
PULLED: Final = 3
NOTIFICATIONS: Final = 4
EMPTY_ANSWERS: Final = 5
MEASURES: Final = 6
"""Columns of the counts per queue manager; the first four count gets by their cause."""
TRANSITIONS: Final = 0
DEEPEST: Final = 1
WAITED: Final = 2
TOTALS: Final = 3
"""Columns of the totals per run; WAITED is in seconds, summed over messages."""

_TAKEN: Final = 0
_WRITTEN: Final = 1
"""Positions in `RunState.line`."""
_NEVER: Final = np.inf


class GroupArrays(NamedTuple):
    """A queue-sharing group as arrays for the kernel; times are in seconds.

    Attributes:
        getter_start: (qmgrs + 1,) index of each queue manager's first getter.
        service: (qmgrs,) mean service time, adjusted for load.
        fixed: (qmgrs,) True where service times do not vary.
        local: (qmgrs,) mean time to answer a local put.
        answer: (qmgrs,) mean time to answer a notification.
        notification: (1,) time that a notification takes.
        putter: (putters,) queue manager of each putter.
        interval: (putters,) mean time between puts.
        even: (putters,) True where the interval does not vary.
        direct: (putters,) share of messages that can go straight to a waiting getter.
    """

    getter_start: Longs
    service: Floats
    fixed: Flags
    local: Floats
    answer: Floats
    notification: Floats
    putter: Longs
    interval: Floats
    even: Flags
    direct: Floats


class RunState(NamedTuple):
    """The mutable state of one simulation run.

    Attributes:
        next_put: (putters,) time of the next put.
        answer_at: (qmgrs,) time of the next answer; infinite if none is pending.
        answer_how: (qmgrs,) LOCAL or NOTIFIED.
        done_at: (getters,) time at which it finishes its message; infinite while it waits.
        waiting: (qmgrs,) number of waiting getters.
        put_time: (messages,) put times of the messages written to the queue, in order.
        line: (2,) number of messages taken from the queue, and written to it.
        random: (1,) state of the random number generator.
        counts: (qmgrs, MEASURES) results.
        totals: (TOTALS,) results.
    """

    next_put: Floats
    answer_at: Floats
    answer_how: Longs
    done_at: Floats
    waiting: Longs
    put_time: Floats
    line: Longs
    random: Uint64s
    counts: Longs
    totals: Floats


@compiled
def simulate_runs(group: GroupArrays, messages: int, seeds: Uint64s) -> tuple[Longs, Floats]:
    """Simulate a shared queue's puts and gets once per seed, until all messages are consumed.

    The group needs a getter and a putter. Returns counts (runs, qmgrs, MEASURES) and totals
    (runs, TOTALS).
    """
    qmgrs = group.service.shape[0]
    counts = np.zeros((seeds.shape[0], qmgrs, MEASURES), dtype=np.int64)
    totals = np.zeros((seeds.shape[0], TOTALS))
    for run in range(seeds.shape[0]):
        _run_events(
            group, messages, _initial_state(group, messages, seeds[run], counts[run], totals[run])
        )
    return counts, totals


@compiled
def _initial_state(
    group: GroupArrays, messages: int, seed: np.uint64, counts: Longs, totals: Floats
) -> RunState:
    qmgrs = group.service.shape[0]
    random = np.full(1, seed, dtype=np.uint64)
    next_put = np.zeros(group.putter.shape[0])
    for putter in range(next_put.shape[0]):
        next_put[putter] = _next_put_interval(group, putter, random)
    return RunState(
        next_put,
        np.full(qmgrs, _NEVER),  # answer_at: no answer is pending.
        np.zeros(qmgrs, dtype=np.int64),  # answer_how
        np.full(group.getter_start[-1], _NEVER),  # done_at: no getter is busy.
        group.getter_start[1:] - group.getter_start[:-1],  # waiting: all of each member's getters.
        np.zeros(messages),  # put_time
        np.zeros(2, dtype=np.int64),  # line: nothing was taken or written.
        random,
        counts,
        totals,
    )


@compiled
def _run_events(group: GroupArrays, messages: int, state: RunState) -> None:
    messages_put = 0
    messages_got = 0
    while messages_got < messages:
        # Find the earliest event of each kind, and then run the first of the three.
        next_getter = int(np.argmin(state.done_at))
        next_qmgr = int(np.argmin(state.answer_at))
        putter = int(np.argmin(state.next_put))
        put_at = state.next_put[putter] if messages_put < messages else _NEVER
        if state.done_at[next_getter] <= min(state.answer_at[next_qmgr], put_at):
            messages_got += _finish_message(group, state, next_getter)
        elif state.answer_at[next_qmgr] <= put_at:
            messages_got += _answer(group, state, next_qmgr)
        else:
            messages_put += 1
            messages_got += _put(group, state, putter)
            state.next_put[putter] = put_at + _next_put_interval(group, putter, state.random)


@compiled
def _put(group: GroupArrays, state: RunState, putter: int) -> int:
    """Simulate a put to a shared queue; return 1 if a waiting local getter takes it directly."""
    now = state.next_put[putter]
    qmgr = int(group.putter[putter])
    # `direct` is the share of this putter's messages that are nonpersistent and outside syncpoint.
    if _uniform(state.random) < group.direct[putter] and state.waiting[qmgr] > 0:
        _occupy_getter(group, state, qmgr, now)
        state.counts[qmgr, DIRECT] += 1
        return 1
    state.put_time[state.line[_WRITTEN]] = now
    state.line[_WRITTEN] += 1
    depth = state.line[_WRITTEN] - state.line[_TAKEN]
    state.totals[DEEPEST] = max(state.totals[DEEPEST], depth)
    if depth == 1:
        state.totals[TRANSITIONS] += 1
        _notify(group, state, now)
    _wake_local(group, state, qmgr, now)
    return 0


@compiled
def _notify(group: GroupArrays, state: RunState, now: float) -> None:
    """Tell each qmgr with a getter that the shared queue became non-empty; wake waiting ones."""
    arrives = now + group.notification[0]
    for qmgr in range(state.waiting.shape[0]):
        # `getter_start` has each queue manager's first getter, so equal values mean that it has
        # none.
        if group.getter_start[qmgr] == group.getter_start[qmgr + 1]:
            continue
        state.counts[qmgr, NOTIFICATIONS] += 1
        if state.waiting[qmgr] > 0:
            _schedule_answer(
                state, qmgr, arrives + _exponential(group.answer[qmgr], state.random), NOTIFIED
            )


@compiled
def _wake_local(group: GroupArrays, state: RunState, qmgr: int, now: float) -> None:
    """Schedule a get from the shared queue on the putting qmgr, if a getter waits there."""
    if state.waiting[qmgr] > 0:
        _schedule_answer(state, qmgr, now + _exponential(group.local[qmgr], state.random), LOCAL)


@compiled
def _schedule_answer(state: RunState, qmgr: int, at: float, how: int) -> None:
    """Schedule a qmgr's wake-up to get from the shared queue, unless one is due earlier.

    `how` is its cause, LOCAL or NOTIFIED, under which the resulting gets are counted.
    """
    if at < state.answer_at[qmgr]:
        state.answer_at[qmgr] = at
        state.answer_how[qmgr] = how


@compiled
def _answer(group: GroupArrays, state: RunState, qmgr: int) -> int:
    """Let a woken queue manager's getters take messages off the shared queue; return how many."""
    now = state.answer_at[qmgr]
    how = state.answer_how[qmgr]
    state.answer_at[qmgr] = _NEVER
    if state.waiting[qmgr] > 0 and state.line[_TAKEN] == state.line[_WRITTEN]:
        state.counts[qmgr, EMPTY_ANSWERS] += 1
    got = 0
    while state.waiting[qmgr] > 0 and state.line[_TAKEN] < state.line[_WRITTEN]:
        _take_next(group, state, qmgr, now)
        state.counts[qmgr, how] += 1
        got += 1
    return got


@compiled
def _finish_message(group: GroupArrays, state: RunState, getter: int) -> int:
    """Simulate a getter's next MQGET on the shared queue; return 1 for a message, 0 if it waits."""
    # Getters are numbered by queue manager, and `getter_start` has the first of each.
    qmgr = int(np.searchsorted(group.getter_start, getter, side="right")) - 1
    now = state.done_at[getter]
    state.done_at[getter] = _NEVER
    state.waiting[qmgr] += 1
    if state.line[_TAKEN] == state.line[_WRITTEN]:
        return 0
    _take_next(group, state, qmgr, now)
    state.counts[qmgr, PULLED] += 1
    return 1


@compiled
def _take_next(group: GroupArrays, state: RunState, qmgr: int, now: float) -> None:
    state.totals[WAITED] += now - state.put_time[state.line[_TAKEN]]
    state.line[_TAKEN] += 1
    _occupy_getter(group, state, qmgr, now)


@compiled
def _occupy_getter(group: GroupArrays, state: RunState, qmgr: int, now: float) -> None:
    getter = int(group.getter_start[qmgr])
    while state.done_at[getter] != _NEVER:
        getter += 1
    mean = group.service[qmgr]
    needed = mean if group.fixed[qmgr] else _exponential(mean, state.random)
    state.done_at[getter] = now + needed
    state.waiting[qmgr] -= 1


@compiled
def _next_put_interval(group: GroupArrays, putter: int, random: Uint64s) -> float:
    mean = group.interval[putter]
    return mean if group.even[putter] else _exponential(mean, random)


@compiled
def _exponential(mean: float, random: Uint64s) -> float:
    """Draw an exponentially distributed number; 0 if the mean is 0."""
    return float(-mean * np.log1p(-_uniform(random)))


@compiled
def _uniform(random: Uint64s) -> float:
    """Draw a number in [0, 1) from the upper 53 bits of splitmix64."""
    random[0] += np.uint64(0x9E3779B97F4A7C15)
    bits = random[0]
    bits = (bits ^ (bits >> np.uint64(30))) * np.uint64(0xBF58476D1CE4E5B9)
    bits = (bits ^ (bits >> np.uint64(27))) * np.uint64(0x94D049BB133111EB)
    bits ^= bits >> np.uint64(31)
    return float(bits >> np.uint64(11)) * 2.0**-53


_MS_PER_SECOND: Final = 1000.0
GET_CAUSES: Final = ("direct", "local", "notified", "pulled")
"""How a getter received a message, in the order of the kernel's columns."""


@dataclass(frozen=True, slots=True)
class Estimate:
    """A mean over simulation runs, with its confidence interval."""

    mean: float
    low: float
    high: float

    def to_json(self) -> dict[str, float]:
        return {"mean": self.mean, "low": self.low, "high": self.high}


@dataclass(frozen=True, slots=True)
class MemberResult:
    """The simulation results for one queue manager.

    Attributes:
        share: its share of all messages, 0 to 1.
        how: `share` split by cause: direct, local, notified and pulled.
        notifications: list transition notifications that it received, per run.
        empty_answers: times per run that it answered and found the queue empty.
    """

    qmgr: str
    getters: int
    share: Estimate
    how: tuple[Estimate, ...]
    notifications: Estimate
    empty_answers: Estimate


@dataclass(frozen=True, slots=True)
class SharingResult:
    """The simulation results for a queue-sharing group; counts are per run.

    Attributes:
        members: one per queue manager, in the group's order.
        how: the shares of all messages by cause: direct, local, notified and pulled.
        transitions: how often the queue went from empty to non-empty.
        waited_ms: a message's mean time from put to get.
        deepest: the queue's greatest depth.
    """

    group: SharingGroup
    members: Sequence[MemberResult]
    how: tuple[Estimate, ...]
    transitions: Estimate
    notifications: Estimate
    waited_ms: Estimate
    deepest: Estimate

    def to_json(self) -> dict[str, Any]:
        group = self.group
        return {
            "group": group.name,
            "queue": group.queue,
            "messages": group.messages,
            "runs": group.runs,
            "seed": group.seed,
            "confidence": group.confidence,
            "queue_managers": [
                asdict(member) | {"how": _shares_by_cause_json(member.how)}
                for member in self.members
            ],
            "how": _shares_by_cause_json(self.how),
            "transitions": self.transitions.to_json(),
            "notifications": self.notifications.to_json(),
            "waited_ms": self.waited_ms.to_json(),
            "deepest": self.deepest.to_json(),
        }


def simulate_group(group: SharingGroup) -> SharingResult:
    """Estimate each queue-sharing group member's share of a shared queue's messages, repeatably."""
    counts, totals = simulate_runs(group_to_arrays(group), group.messages, run_seeds(group))
    # The axes are run, queue manager and measure. The first measures count the gets by their cause.
    shares = counts[:, :, : len(GET_CAUSES)] / group.messages

    def estimated(runs: Floats | Longs) -> Estimate:
        return estimate_mean(runs, group.confidence)

    def by_how(runs: Floats) -> tuple[Estimate, ...]:
        return tuple(estimated(runs[:, cause]) for cause in range(len(GET_CAUSES)))

    members = tuple(
        MemberResult(
            qmgr=member.name,
            getters=member.getters,
            share=estimated(shares[:, position].sum(axis=1)),
            how=by_how(shares[:, position]),
            notifications=estimated(counts[:, position, NOTIFICATIONS]),
            empty_answers=estimated(counts[:, position, EMPTY_ANSWERS]),
        )
        for position, member in enumerate(group.queue_managers)
    )
    return SharingResult(
        group=group,
        members=members,
        how=by_how(shares.sum(axis=1)),
        transitions=estimated(totals[:, TRANSITIONS]),
        notifications=estimated(counts[:, :, NOTIFICATIONS].sum(axis=1)),
        waited_ms=estimated(totals[:, WAITED] * _MS_PER_SECOND / group.messages),
        deepest=estimated(totals[:, DEEPEST]),
    )


def group_to_arrays(group: SharingGroup) -> GroupArrays:
    members = group.queue_managers
    positions = {member.name: index for index, member in enumerate(members)}
    return GroupArrays(
        getter_start=np.cumsum([0, *(member.getters for member in members)]).astype(np.int64),
        service=np.array(
            [member.service_ms * member.slower / _MS_PER_SECOND for member in members]
        ),
        fixed=np.array([member.service == "fixed" for member in members]),
        local=np.array([member.local_ms * member.slower / _MS_PER_SECOND for member in members]),
        answer=np.array([member.answer_ms * member.slower / _MS_PER_SECOND for member in members]),
        notification=np.array([group.notification_ms / _MS_PER_SECOND]),
        putter=np.array(
            [positions[putter.queue_manager] for putter in group.putters], dtype=np.int64
        ),
        interval=np.array([1 / putter.rate for putter in group.putters]),
        even=np.array([putter.arrivals == "even" for putter in group.putters]),
        direct=np.array([putter.direct_share for putter in group.putters]),
    )


def run_seeds(group: SharingGroup) -> Uint64s:
    """Derive one random seed per simulation run. Adding runs does not change the first ones."""
    sequence = np.random.SeedSequence(group.seed)
    return sequence.generate_state(group.runs, np.uint64).astype(np.uint64)


def estimate_mean(runs: Floats | Longs, confidence: float) -> Estimate:
    """Return the mean of at least 10 independent runs, with its Student's t confidence interval."""
    mean = float(np.mean(runs))
    error = float(np.std(runs, ddof=1)) / len(runs) ** 0.5
    margin = student_quantile((1 + confidence) / 2, len(runs) - 1) * error
    return Estimate(mean, mean - margin, mean + margin)


def student_quantile(probability: float, freedom: int) -> float:
    """Approximate a quantile of Student's t distribution (Abramowitz and Stegun, 26.7.5).

    For at least 9 degrees of freedom and a probability from 0.5 to 0.9995, the error is below 0.1%.
    """
    normal = NormalDist().inv_cdf(probability)
    terms = (
        normal,
        (normal**3 + normal) / 4,
        (5 * normal**5 + 16 * normal**3 + 3 * normal) / 96,
        (3 * normal**7 + 19 * normal**5 + 17 * normal**3 - 15 * normal) / 384,
        (79 * normal**9 + 776 * normal**7 + 1482 * normal**5 - 1920 * normal**3 - 945 * normal)
        / 92160,
    )
    return float(sum(term / freedom**power for power, term in enumerate(terms)))


def _shares_by_cause_json(how: Sequence[Estimate]) -> dict[str, dict[str, float]]:
    return {name: part.to_json() for name, part in zip(GET_CAUSES, how, strict=True)}
