"""Test hypotheses against one queue manager's observed choices."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import timedelta
from typing import Any, Final, NamedTuple

import numpy as np
import pandas as pd
from numpy.typing import NDArray

from clwl_spark.analyses.conform.evidence import (
    IS_SEEN,
    SEEN,
    Evidence,
    comparable,
    fitting,
    plan_ends,
    queue_sets,
    route_ends,
)
from clwl_spark.analyses.conform.hypotheses import Start, Supposition, Trial, TrialResult
from clwl_spark.mq.algorithm.choose import NO_KEY, NOT_CHOSEN, Choices, History, Ints, Puts
from clwl_spark.mq.algorithm.replay import (
    DIFFERS,
    NOT_SEEN,
    Seen,
    Verdicts,
    follow,
    weighted,
    wrong_of,
)
from clwl_spark.mq.vocabulary import DEFAULT_WEIGHT, LARGEST_STEP, STATUS_TIERS, PlanKind
from clwl_spark.planning.facts import (
    BY_FACTOR,
    CURRENT,
    CURRENT_COLUMNS,
    PLAN_COLUMNS,
    PLANS,
    RESETS,
    ROUTE_COLUMNS,
    ROUTES,
    SENDERS,
)
from clwl_spark.routing.bucket_plans import BY_GROUP, BY_OPEN, NO_BINDING, read_facts
from clwl_spark.routing.history import balance_array
from clwl_spark.tables import columns as c

# MERGED observed_sender:
# One queue manager's choices, held against what was seen under one hypothesis after another.
#
# Source: SEMANTICS 4 to 6; the loop is `mq.algorithm.follow`.


LOOKED_AT: Final = 10_000
"""Messages that are held against each hypothesis."""
BEFORE: Final = 2_000
"""How many of them come before the first disagreement."""
Longs = NDArray[np.int64]
_Messages = tuple[NDArray[np.int32], NDArray[np.int32], NDArray[np.int32], NDArray[np.int64]]
_KINDS: Final = {"ON_OPEN": BY_OPEN, "NOT_FIXED": NO_BINDING, "ON_GROUP": BY_GROUP}


@dataclass
class ObservedSender:
    """A queue manager as arrays: its puts, what was seen, and plans as they are supposed.

    Attributes:
        evidence: on it.
        variants: of the plans, those as they are first.
        first: put_seq of its first disagreement: messages from some way before it on are held.
        channels: (dest_qmgr, channel) by the number that the arrays have.
    """

    evidence: Evidence
    variants: Sequence[Supposition]
    first: int
    channels: list[tuple[str, str]] = field(init=False)

    def __post_init__(self) -> None:
        """Number everything once; trials change little."""
        x = self.evidence
        self._plans = x.plans.num_rows
        self._ttl = x.binding_ttl // timedelta(microseconds=1)
        bucket = read_facts({x.qmgr: self._document()}, x.snapshots)
        self.choices: Choices = bucket.choices_of(0)
        self.channels = bucket.channels_of(0)
        self._bucket = bucket
        ids = {plan: at for at, plan in enumerate(x.plans[c.PLAN_ID].to_pylist())}
        self.plan = np.array([ids[int(y)] for y in x.puts[c.PLAN_ID]], dtype=np.int32)
        self.time = x.puts[c.PUT_TIME].to_numpy(dtype=np.int64)
        self._key = self._keys()
        self._kinds = self._patterns()
        self.begin, self._before = 0, None
        self._before = self._prefix()

    def by_factor_of(self, variant: int) -> bool:
        """Whether the factor counts whatever the weights are."""
        own = self.variants[variant].by_factor
        return self.choices.by_factor if own is None else own

    @property
    def pattern(self) -> NDArray[np.int32]:
        """(messages,) what was seen of each, NOT_SEEN = nothing."""
        return self._pattern

    @property
    def fits(self) -> NDArray[np.bool_]:
        """(patterns, routes) whether a record may mean a route."""
        return self._fits

    def resets_before(self, message: int) -> int:
        """The first message that brings a reset, of those before one."""
        pending = np.flatnonzero(self.evidence.pending()).tolist()
        snapshot = self._snapshots(self.plan[:message], self.time[:message])
        if not pending or not len(snapshot):
            return message
        brings = np.flatnonzero(np.maximum.accumulate(snapshot) >= pending[0])
        return int(brings[0]) if len(brings) else message

    def _snapshots(self, plan: NDArray[np.int32], time: NDArray[np.int64]) -> NDArray[np.int32]:
        """(messages,) the place of the snapshot in force."""
        in_force = self.evidence.in_force
        return self._bucket.snapshot[plan] if in_force is None else in_force.places(time)

    def held(self, trial: Trial, most: int | None = None) -> TrialResult:
        """Hold the messages, or the first of them, against a trial."""
        size = min(most or LOOKED_AT, LOOKED_AT, len(self.plan) - self.begin)
        asis, pattern, key, time = self._messages(self.begin, self.begin + size)
        plan = asis + trial.variant * self._plans
        if trial.span is not None:
            inside = np.zeros(size, np.bool_)
            inside[slice(*trial.span)] = True
            plan = np.where(inside, plan, asis)
        counted = np.arange(size)
        if trial.strays is not None:
            is_near = trial.strays[1] >= (time[0] if self.begin else trial.strays[1])
            strays = tuple(x[is_near] for x in trial.strays)
            at = np.searchsorted(time, strays[1], side="right")
            nothing = len(self.choices.choice_start) - 2
            plan = np.insert(plan, at, nothing)
            pattern = np.insert(pattern, at, strays[0])
            key, time = np.insert(key, at, NO_KEY), np.insert(time, at, strays[1])
            counted = np.flatnonzero(np.insert(np.ones(size, np.bool_), at, False))
        verdict, extra = self._follow(trial, plan.astype(np.int32), pattern, key, time)
        return TrialResult(verdict[counted], extra[counted])

    def balance_before(self, message: int, trial: Trial) -> NDArray[np.int64]:
        """(channels, 2) what the queue manager remembers before a message."""
        history = self._history(trial)
        self._follow(trial, *self._messages(self.begin, message), history=history)
        return history.balance

    def _messages(self, begin: int, end: int) -> _Messages:
        """Plan, pattern, key and time of some messages."""
        rows = slice(begin, end)
        return self.plan[rows], self._pattern[rows], self._key[rows], self.time[rows]

    def _prefix(self) -> History | None:
        """What is remembered before the messages that are held; None = these are the first ones."""
        first = int(self.evidence.puts[c.PUT_SEQ].searchsorted(self.first))
        begin = max(0, first - BEFORE) if len(self.plan) > LOOKED_AT else 0
        if not begin:
            return None
        history = self._history(Trial())
        self._follow(Trial(), *self._messages(0, begin), history=history)
        self.begin = begin
        return history

    def _follow(
        self,
        trial: Trial,
        plan: NDArray[np.int32],
        pattern: NDArray[np.int32],
        key: NDArray[np.int32],
        time: NDArray[np.int64],
        history: History | None = None,
    ) -> tuple[NDArray[np.int32], NDArray[np.int64]]:
        size = len(plan)
        snapshot = self._snapshots(plan, time)
        verdicts = Verdicts(np.zeros(size, np.int32), np.zeros(size, np.int64))
        puts = Puts(plan, np.maximum.accumulate(snapshot), key, time, time)
        seen = Seen(pattern, self._fits, self._fits_end)
        before = history or self._history(trial)
        for number, (begin, end, choices) in enumerate(self._stretches(trial, size)):
            if number and trial.resets:
                before.balance[:, 1] = 0
            some = Puts._make(x[begin:end] for x in puts)
            seen_part = seen._replace(pattern=pattern[begin:end])
            results = Verdicts._make(x[begin:end] for x in verdicts)
            follow(some, choices, before, seen_part, (self._ttl, trial.most), results)
        return verdicts.verdict, verdicts.extra

    def _stretches(self, trial: Trial, size: int) -> Iterator[tuple[int, int, Choices]]:
        """Messages that have the same weights, one behind the other."""
        choices = self.choices._replace(by_factor=self.by_factor_of(trial.variant))
        if trial.weight is None:
            yield 0, size, choices
            return
        other = weighted(choices, *trial.weight)
        begin, end = (min(x, size) for x in trial.span or (0, size))
        for first, last, own in ((0, begin, choices), (begin, end, other), (end, size, choices)):
            if first < last:
                yield first, last, own

    def wrong_of(self, altered: Longs, rows: slice, weight: tuple[int, int] | None) -> Longs:
        """(alterations,) how many messages would differ with each.

        Args:
            altered: as of `mq.algorithm.follow.wrong_of`; messages are counted from those that are
                held on.
            rows: messages that are looked at; with those before them they are followed.
            weight: (channel, CLWLWGHT) that is another before the alteration; None = as known.
        """
        history = self._history(Trial())
        if rows.start:
            before = self._messages(self.begin, self.begin + rows.start)
            self._follow(Trial(weight=weight), *before, history=history)
        messages = self._messages(self.begin + rows.start, self.begin + rows.stop)
        plan, pattern, key, time = messages
        puts = Puts(plan, np.maximum.accumulate(self._snapshots(plan, time)), key, time, time)
        choices = self.choices._replace(by_factor=self.by_factor_of(0))
        known = choices if weight is None else weighted(choices, *weight)
        own = altered - np.array([rows.start, 0, 0, 0])
        wrong: Longs = wrong_of(
            puts, known, history, Seen(pattern, self._fits, self._fits_end), (self._ttl, 0), own
        )
        return wrong

    def _history(self, trial: Trial) -> History:
        if self._before is not None:
            return History._make(x.copy() for x in self._before)
        memory = self.evidence.memory
        balance = balance_array(memory, self.channels)
        if trial.start is not None:
            balance[:, 0], balance[:, 1] = trial.start.number, trial.start.factor
        return History(
            np.array([balance[:, 0].max(initial=memory.counter)], np.int64),
            balance,
            np.array([-1], np.int64),
            np.array(self.evidence.pending(), np.bool_),
            np.full(self._key_count, NOT_CHOSEN, np.int64),
            np.zeros(self._key_count, np.int64),
        )

    def _document(self) -> dict[str, Any]:
        """What `read_facts` reads: all plans once for each variant, and one without routes."""
        x, size = self.evidence, self._plans
        plans = {name: x.plans[name].to_pylist() * len(self.variants) for name in PLAN_COLUMNS}
        plans[c.PLAN_ID] = list(range(size * len(self.variants)))
        nothing = {c.PLAN_ID: -1, c.KIND: PlanKind.QUEUE.value, c.REASON: 0, "choices": 1}
        for name in PLAN_COLUMNS:
            plans[name].append(nothing.get(name, x.plans[name][0].as_py()))
        routes: dict[str, list[Any]] = {name: [] for name in ROUTE_COLUMNS}
        for at, one in enumerate(self.variants):
            for name in ROUTE_COLUMNS:
                values = one.routes[name].to_pylist()
                routes[name] += [y + at * size for y in values] if name == c.PLAN_ID else values
        return {
            PLANS: plans,
            ROUTES: routes,
            SENDERS: [_by_column(row) for row in x.senders],
            RESETS: list(x.resets),
            BY_FACTOR: x.semantics.by_factor,
        }

    def _keys(self) -> NDArray[np.int32]:
        """(messages,) what binds each, NO_KEY = nothing."""
        x, puts = self.evidence, self.evidence.puts
        default = self._bucket.bind_default[self.plan]
        kind = np.array(
            [_KINDS.get(y, z) for y, z in zip(puts[c.BIND], default.tolist(), strict=True)]
        )
        kind = np.where(self._bucket.is_publication[self.plan], NO_BINDING, kind)
        names = (self._bucket.plans[y].to_pylist() for y in (c.OBJECT_NAME, c.OBJECT_QMGR))
        objects = list(zip(*names, strict=True))
        key_numbers: dict[tuple[Any, ...], int] = {}
        last: dict[tuple[Any, ...], int] = {}
        keys = np.full(len(puts), NO_KEY, np.int32)
        self.is_bound = np.zeros(len(puts), np.bool_)
        ids = {BY_OPEN: puts[c.OPEN_ID].tolist(), BY_GROUP: puts[c.GROUP_ID].tolist()}
        for at in np.flatnonzero(kind != NO_BINDING):
            bind_id = ids[int(kind[at])][at]
            bind_id = None if pd.isna(bind_id) else bind_id
            if bind_id is not None or (kind[at] == BY_OPEN and x.semantics.shares_null_opens):
                key = (int(kind[at]), bind_id, *objects[self.plan[at]])
                time = int(self.time[at])
                self.is_bound[at] = key in last and time - last[key] <= self._ttl
                last[key] = max(last.get(key, time), time)
                keys[at] = key_numbers.setdefault(key, len(key_numbers))
        self._key_count = len(key_numbers)
        return keys

    def _patterns(self) -> dict[tuple[Any, ...], int]:
        """Number what records tell, and say which routes and ends each may mean."""
        kinds: dict[tuple[Any, ...], int] = {}
        sets, own = queue_sets(self._bucket)
        self._own_set = own[self.plan]
        puts = self.evidence.puts
        self._pattern = np.full(len(puts), NOT_SEEN, np.int32)
        copies = np.diff(self.choices.choice_start)[self.plan]
        seen = puts[IS_SEEN].to_numpy(dtype=bool) & (copies == 1)
        records = puts.loc[seen, list(SEEN)].assign(own=self._own_set[seen])
        alike = records.groupby(list(records), dropna=False, sort=False).ngroup().to_numpy()
        first = records.iloc[np.unique(alike, return_index=True)[1]]
        for *record, one in zip(*(first[x] for x in first), strict=True):
            kinds.setdefault((int(one), comparable(record)), len(kinds))
        self._pattern[seen] = alike
        for *record, at in zip(
            *(self.evidence.strays[x] for x in (*SEEN, c.PUT_TIME)), strict=True
        ):
            kinds.setdefault(self._kind(record, at), len(kinds))
        routes = route_ends(self._bucket, sets)
        ends = plan_ends(self._bucket, self.choices, self.evidence.qmgr, len(sets))
        self._fits = fitting(kinds, routes)
        self._fits_end = fitting(kinds, ends)
        return kinds

    def _kind(self, record: Sequence[Any], at: int) -> tuple[int, tuple[Any, ...]]:
        """What a record of no message tells; its queues are those of the message before it."""
        before = max(int(np.searchsorted(self.time, at, side="right")) - 1, 0)
        return int(self._own_set[before]), comparable(record)

    def pattern_of(self, record: Sequence[Any], at: int) -> int:
        """The number of what a record of no message tells, that was put then."""
        return self._kinds[self._kind(record, at)]


def _by_column(row: Mapping[str, Any]) -> dict[str, Any]:
    """A row of `senders` with the transmission queues in use as a list for each column."""
    current = row.get(CURRENT) or []
    return {**row, CURRENT: {name: [x[name] for x in current] for name in CURRENT_COLUMNS}}


# MERGED start:
# The least start of a history that the first choices fit.
#
# A choice says of each route that was not taken that its channel stood behind the one taken. For
# channels that were not used since, that is said of the numbers they began with; where weights
# count,
# of the factors, less what was added since. Such differences have a least solution, if any:
# counters
# grow from 0 until all is fulfilled.
#
# Factors may have been equal, as after a reset, so that the numbers decided. Where factors alone
# fit
# fewer choices, the numbers are taken to be in the order in which the channels were first used.
#
# A choice that was not seen counted all the same. Each way that it may have taken is followed on,
# until a later choice does not fit it; of many, those that ask least of the start.
#
# Source: SEMANTICS 5 (rule 15, the choice).


_LOOKED_AT: Final = 5_000
_PASTS: Final = 32
"""Ways of the choices that were not seen, which are followed side by side."""
_TRIED: Final = 20_000
"""Choices that are tried, of all pasts together; those that come after are not looked at."""
_FREE: Final = np.iinfo(np.int64).min // 4
"""A difference that says nothing."""
_UNUSED: Final = -1


def least_start(sender: ObservedSender) -> Start | None:
    """The least start that as many of the first choices fit as can be; None = the known, empty one.

    Args:
        sender: with what was seen of its messages.
    """
    choices = list(_choices(sender))
    while choices and not choices[-1].is_seen:
        choices.pop()
    left, best = _furthest(choices, len(sender.channels), has_ties=False)
    if left:
        left_with_ties, with_ties = _furthest(choices, len(sender.channels), has_ties=True)
        best = with_ties if left_with_ties < left else best
    return best if best.counters or sender.evidence.memory.balance else None


class _Choice(NamedTuple):
    """One choice.

    Attributes:
        channels: (routes,) those that it chose from, in route order.
        steps: (routes,) what a factor grows by.
        by_factor: whether factors count.
        taken: places of the routes that it may have taken, one for each channel.
        is_seen: a record tells of it.
    """

    channels: Ints
    steps: Longs
    by_factor: bool
    taken: list[int]
    is_seen: bool


def _choices(sender: ObservedSender) -> Iterator[_Choice]:
    """The choices up to the first reset, but those that were seen to take none of their routes."""
    choices = sender.choices
    for message in range(sender.resets_before(min(len(sender.plan), _LOOKED_AT))):
        if sender.is_bound[message]:
            continue
        plan, pattern = sender.plan[message], sender.pattern[message]
        for choice in range(choices.choice_start[plan], choices.choice_start[plan + 1]):
            routes = slice(*choices.route_start[choice : choice + 2])
            channels, weights = choices.channel[routes], choices.weight[routes]
            may = sender.fits[pattern, routes] if pattern >= 0 else np.ones(len(channels), np.bool_)
            taken = sorted({channels[x]: x for x in np.flatnonzero(may)[::-1].tolist()}.values())
            by_factor = sender.by_factor_of(0) or bool((weights != DEFAULT_WEIGHT).any())
            if taken:
                yield _Choice(channels, LARGEST_STEP // weights, by_factor, taken, pattern >= 0)


def _furthest(choices: list[_Choice], channels: int, *, has_ties: bool) -> tuple[int, Start]:
    """How many choices are left behind those that a start fits, and the least such start."""
    zeros = np.zeros(channels, np.int64)
    pasts = [
        _StartCounters(_Counters(zeros, {}), _Counters(zeros, {}), zeros + _UNUSED, zeros, has_ties)
    ]
    done = tried = 0
    for at, choice in enumerate(choices):
        tried += len(pasts) * len(choice.taken)
        if tried > _TRIED:
            break
        each = (x.after(at, choice, taken) for x in pasts for taken in choice.taken)
        fitting = [x for x in each if x is not None]
        if not fitting:
            break
        pasts, done = sorted(fitting, key=_StartCounters.asked)[:_PASTS], at + 1
    return len(choices) - done, Start(pasts[0].numbers.least, pasts[0].factors.least)


@dataclass(frozen=True, slots=True)
class _Counters:
    """Numbers, or factors, at the start.

    Attributes:
        least: (channels,) the least of which all that is said holds.
        gaps: by channel, (channels,) by how much each other one's is greater at the least.
    """

    least: Longs
    gaps: Mapping[int, Longs]

    def with_behind(self, one: int, others: Ints, by: Longs) -> "_Counters | None":
        """These, where others are greater than one by so much at the least; None = never."""
        before = self.gaps.get(one)
        if before is not None and (before[others] >= by).all():
            return self
        row = np.full(len(self.least), _FREE) if before is None else before.copy()
        np.maximum.at(row, others, by)
        gaps, least, grown = {**self.gaps, one: row}, self.least, [one]
        while grown:
            required = np.max([least, *(least[x] + gaps[x] for x in grown)], axis=0)
            if required[one] > least[one]:  # it would have to be greater than itself
                return None
            grown = [x for x in np.flatnonzero(required > least).tolist() if x in gaps]
            least = required
        return _Counters(least, gaps)


@dataclass(frozen=True, slots=True)
class _StartCounters:
    """What one way of the choices so far says of the channels' counters at the start.

    Attributes:
        numbers: at the start.
        factors: at the start.
        used: (channels,) the place of each one's last choice, or `_UNUSED`.
        added: (channels,) what its factor has grown by.
        has_ties: equal factors are supposed, between which numbers decided.
    """

    numbers: _Counters
    factors: _Counters
    used: Longs
    added: Longs
    has_ties: bool

    def asked(self) -> int:
        """How much it asks of the start."""
        return int(self.numbers.least.sum() + self.factors.least.sum())

    def after(self, at: int, choice: _Choice, taken: int) -> "_StartCounters | None":
        """The past after one more choice, which took that route; None = no start leads to it."""
        one = int(choice.channels[taken])
        places = np.flatnonzero(choice.channels != one)
        others, in_order = choice.channels[places], (places < taken).astype(np.int64)
        # What was used since has a greater number than anything had at the start.
        is_older = self.used[others] < self.used[one]
        is_open = self.used[others] == self.used[one]
        numbers: _Counters | None = self.numbers
        factors: _Counters | None = self.factors
        if self.has_ties or not choice.by_factor:
            numbers = self.numbers.with_behind(one, others[is_open], in_order[is_open])
        if choice.by_factor:
            ahead = is_older if self.has_ties else np.where(is_open, in_order, is_older)
            by = self.added[one] - self.added[others] + ahead
            factors = self.factors.with_behind(one, others, by)
        if numbers is None or factors is None or (is_older.any() and not choice.by_factor):
            return None
        used, added = self.used.copy(), self.added.copy()
        used[one] = at
        added[one] += choice.steps[taken]
        return _StartCounters(numbers, factors, used, added, self.has_ties)


# MERGED weight_changes:
# A CLWLWGHT that was altered between two messages: of which channel, where, and from or to what.
#
# An alteration of a channel whose status tier is 1 sets all factors to 0 (C1), so that the messages
# behind it tell where it was: those before the first that differs are looked at, one after another.
#
# Source: SEMANTICS 4, 5, C1.


_BEFORE: Final = 40
"""Messages before the first that differs, at each of which a weight may have been altered."""
_SIEVES: Final = ((16, 2_000), (60, 100), (2_000, 3))
"""By how many messages from there on alterations are sifted, and how many are left each time."""
_FROM_OTHER: Final = 8
"""Weights before an alteration that are tried: those that most of the first messages fit."""


@dataclass(frozen=True, slots=True)
class OtherWeight:
    """A channel with another CLWLWGHT all of the time.

    Attributes:
        channel: its number.
        weight: the other one.
        known: the one that the lake has.
        verdict: (messages,) of the first messages, under it.
    """

    channel: int
    weight: int
    known: int
    verdict: NDArray[np.int32]


def alterations(
    sender: ObservedSender, asis: NDArray[np.int32], others: Sequence[OtherWeight]
) -> Iterator[tuple[OtherWeight, Trial]]:
    """The alterations that explain most, as trials.

    Args:
        sender: whose choices they are.
        asis: (messages,) verdicts of the weights that are known.
        others: every other weight of every channel.
    """
    of_tier = _resets(sender)
    for resets in (of_tier, ~of_tier):
        trials = list(_alterations(sender, asis, others, resets))
        yield from trials
        if any(not sender.held(x).wrong for _, x in trials):
            return


def _alterations(
    sender: ObservedSender,
    asis: NDArray[np.int32],
    others: Sequence[OtherWeight],
    resets: NDArray[np.bool_],
) -> Iterator[tuple[OtherWeight, Trial]]:
    """As `alterations`, where `resets` says of each channel what it sets to 0."""
    size = len(asis)
    onward = [(x.channel, x.weight, resets[x.channel], x) for x in others]
    for begin, x in _sifted(sender, _first(asis), onward, size, None):
        yield (
            x,
            Trial(span=(begin, size), weight=(x.channel, x.weight), resets=bool(resets[x.channel])),
        )
    for x in sorted(others, key=lambda y: -_first(y.verdict))[:_FROM_OTHER]:
        back = [(x.channel, x.known, resets[x.channel], x)]
        at, before = _first(x.verdict), (x.channel, x.weight)
        if _first(asis) < at < len(x.verdict):
            for end, _ in _sifted(sender, at, back, size, before)[:1]:
                yield x, Trial(span=(0, end), weight=before, resets=bool(resets[x.channel]))


def _first(verdict: NDArray[np.int32]) -> int:
    """The first message that differs; their number where none does."""
    wrong = np.flatnonzero(verdict == DIFFERS)
    return int(wrong[0]) if len(wrong) else len(verdict)


def _sifted(
    sender: ObservedSender,
    at: int,
    changes: Sequence[tuple[int, int, bool, OtherWeight]],
    size: int,
    before: tuple[int, int] | None,
) -> list[tuple[int, OtherWeight]]:
    """Where and which alterations leave least unexplained behind them, the best first.

    Args:
        sender: whose choices they are.
        at: the first message that differs without one.
        changes: channel, weight from then on, and whether that resets the factors; of what.
        size: messages that there are.
        before: the other weight up to it; None = as known.
    """
    start = max(at - _BEFORE, 0)
    places = range(start + 1 if before or start else start, min(at, size - 1) + 1)
    each = [(place, *x[:3]) for place in places for x in changes]
    if not each:
        return []
    rows: Longs = np.array(each, dtype=np.int64)
    left = np.arange(len(rows))
    for length, most in _SIEVES:
        looked_at = slice(start, min(at + length, size))
        wrong = sender.wrong_of(rows[left], looked_at, before)
        # Of those that leave as much unexplained, the one next to the first that differs.
        best = np.lexsort((-rows[left, 0], wrong))[:most]
        left = left[best if most == _SIEVES[-1][1] else np.sort(best)]
    return [(int(rows[x, 0]), changes[x % len(changes)][3]) for x in left.tolist()]


def _resets(sender: ObservedSender) -> NDArray[np.bool_]:
    """(channels,) whether an alteration of it sets all factors to 0: its status tier is 1."""
    rows = sender.evidence.candidates
    names = (c.DEST_QMGR, c.CHANNEL, c.STATUS_TIER)
    best = min(STATUS_TIERS.values())
    up = {
        (dest, channel)
        for dest, channel, tier in zip(*(rows[x].to_pylist() for x in names), strict=True)
        if tier == best
    }
    return np.array([x in up for x in sender.channels], dtype=np.bool_)
