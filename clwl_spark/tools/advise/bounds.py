"""Express the stated shares and limits as sums that depend only on the channel weights.

A weight never eliminates a route, so the routes of each failure are traced once. A *choice* is a
set of channels among which a queue manager divides messages, and a *leg* is one channel of a
choice. A host's messages are a sum of terms: the messages of some puts, times the share of each leg
that they take.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from math import prod
from typing import Final, NamedTuple

import numpy as np

from clwl_spark.mq.algorithm.shares import ChannelKey
from clwl_spark.routing.paths.changes.outages import OutageCase, down_qmgrs
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.model import Put
from clwl_spark.rows import group_by
from clwl_spark.tables import columns as c
from clwl_spark.tools.assertions.answering import outage_case
from clwl_spark.tools.assertions.evaluate import SHARE_TOLERANCE, expand_cases, required_value
from clwl_spark.tools.assertions.intent_checks.flows import load_name
from clwl_spark.tools.assertions.intent_checks.proposed import mixes_for
from clwl_spark.tools.assertions.intent_checks.targets import (
    NotEvaluatedError,
    Target,
    Targets,
    limited_gauge,
)
from clwl_spark.tools.assertions.model import (
    AnyDown,
    Assertion,
    CaseClauses,
    ComparisonOperator,
    LoadFact,
    ShareFact,
    is_about_traffic,
)
from clwl_spark.tools.shared.loads.handles import ByHour
from clwl_spark.tools.shared.loads.scenarios import (
    ChannelFrom,
    Loaded,
    Loads,
    Place,
    QueueOn,
    loads_during,
)
from clwl_spark.tools.shared.loads.traffic import HourlyPuts

_UPPER: Final = (ComparisonOperator.LESS, ComparisonOperator.AT_MOST, ComparisonOperator.EQUAL)
_LOWER: Final = (ComparisonOperator.MORE, ComparisonOperator.AT_LEAST, ComparisonOperator.EQUAL)
_STRICT: Final = (ComparisonOperator.LESS, ComparisonOperator.MORE)
_SMALLEST_SHARE: Final = 0.01


class Choice(NamedTuple):
    """Channels that divide some messages by their weights.

    Attributes:
        rotation: the failure and the sender, if puts with other routes take turns on them too.
    """

    channels: tuple[ChannelKey, ...]
    rotation: tuple[OutageCase, str] | None


Legs = tuple[int, ...]
"""The numbers of the legs on one path."""
Terms = Mapping[Legs, ByHour]


class Bound(NamedTuple):
    """One end of what an assertion allows for one host or channel, in one case.

    Attributes:
        name: as in the assertion's `CaseFigure`; `host` is blank for a share over a channel.
        scale: the difference from `limit` that is a headroom of 100%.
        sums: a share is the first over the second. A load is the greater of the two, which are the
            messages on queues and those over channels.
        now: the expected share or peak with the current weights.
        is_exact: the share has one allowed value, so it can have no headroom.
        is_of_traffic: other puts and bindings count for it, and not only the weights.
    """

    assertion: Assertion
    case: CaseClauses
    name: str
    host: str
    limit: float
    is_upper: bool
    scale: float
    sums: tuple[Terms, Terms]
    now: float = 0.0
    is_exact: bool = False
    is_of_traffic: bool = True

    @property
    def is_share(self) -> bool:
        return isinstance(self.assertion.statement.fact, ShareFact)


@dataclass
class Bounds:
    """The bounds of some assertions, and the choices on which they depend.

    Attributes:
        legs: the number of each. Those of one choice are consecutive.
        turns: the turns that each choice takes in a rotation that it shares with other choices.
        weights: the current CLWLWGHT of each leg's channel.
        own_channels: those among which the advised queue's messages are divided, in any case.
        own_assertions: those that count any of its messages.
        shared_channels: those on which different puts take turns.
    """

    bounds: list[Bound] = field(default_factory=list)
    legs: dict[tuple[Choice, ChannelKey], int] = field(default_factory=dict)
    turns: dict[Choice, Terms] = field(default_factory=dict)
    weights: dict[ChannelKey, int] = field(default_factory=dict)
    own_channels: set[ChannelKey] = field(default_factory=set)
    own_assertions: set[Assertion] = field(default_factory=set)
    shared_channels: set[ChannelKey] = field(default_factory=set)

    @property
    def has_order(self) -> bool:
        """Whether the order of the puts can matter to the advised queue."""
        return not self.own_channels.isdisjoint(self.shared_channels)


class _Share(NamedTuple):
    """A share that is to be measured for some puts together."""

    assertion: Assertion
    case: CaseClauses
    target: Target
    puts: Collection[Put]


def trace_bounds(
    paths: Paths,
    traffic: HourlyPuts | None,
    assertions: Sequence[Assertion],
    targets: Targets,
    own_puts: Collection[Put],
) -> Bounds:
    """Trace the stated shares and limits in their failures. `own_puts` are to the advised queue."""
    found = Bounds()
    messages = traffic.messages if traffic else {}
    limits = group_by(_limits_of(assertions, targets), lambda limit: outage_case(limit[1]))
    of_traffic: dict[OutageCase, list[_Share]] = defaultdict(list)
    of_one_put: dict[OutageCase, list[_Share]] = defaultdict(list)
    for assertion in assertions:
        is_of_traffic = is_about_traffic(assertion.statement.fact)
        for share in _shares_of(assertion, paths, traffic, targets):
            has_traffic = is_of_traffic and all(put in messages for put in share.puts)
            (of_traffic if has_traffic else of_one_put)[outage_case(share.case)].append(share)

    outages = list(dict.fromkeys([(), *limits, *of_traffic]))
    if traffic and messages:
        for outage, loads in loads_during(paths, traffic, outages):
            tracer = _Tracer(found, loads, outage, messages, own_puts, competes=True)
            for assertion, case in limits.get(outage, ()):
                found.bounds += tracer.limit_bounds(assertion, case)
            for share in of_traffic[outage]:
                found.bounds += tracer.share_bounds(share)

    # A put that is not part of the traffic has the rotation to itself.
    alone = {put for shares in of_one_put.values() for share in shares for put in share.puts}
    untraced = set(own_puts).difference(messages)
    if alone or untraced:
        single = {put: np.ones(1) for put in sorted(alone | untraced)}
        outages = list(dict.fromkeys([(), *of_one_put, *(outages if untraced else ())]))
        for outage, loads in loads_during(paths, HourlyPuts([None], single), outages):
            tracer = _Tracer(found, loads, outage, single, own_puts, competes=False)
            for share in of_one_put[outage]:
                bounds = tracer.share_bounds(share)
                found.bounds += [bound._replace(is_of_traffic=False) for bound in bounds]
    return found


def _limits_of(
    assertions: Iterable[Assertion], targets: Targets
) -> Iterator[tuple[Assertion, CaseClauses]]:
    for assertion in assertions:
        statement = assertion.statement
        if isinstance(statement.fact, LoadFact) and required_value(statement).comparison in _UPPER:
            cases, _ = expand_cases(statement, targets.names)
            if all(isinstance(condition, AnyDown) for condition in statement.conditions):
                cases = list(dict.fromkeys([(), *cases]))  # As in the check.
            yield from ((assertion, case) for case in cases)


def _shares_of(
    assertion: Assertion, paths: Paths, traffic: HourlyPuts | None, targets: Targets
) -> Iterator[_Share]:
    fact = assertion.statement.fact
    if not isinstance(fact, ShareFact):
        return
    cases, _ = expand_cases(assertion.statement, targets.names)
    try:
        matching = targets.of_share(fact)
    except NotEvaluatedError:
        return  # The check of the assertion reports it.
    request = fact.request
    mixes: dict[str, Sequence[Collection[Put]]] = {}
    for queue in {target.queue for target in matching}:
        mixes[queue] = [[Put(request.sender, queue, request.object_qmgr)]]
        if is_about_traffic(fact):
            mixes[queue] = mixes_for(paths, traffic, queue, fact, targets.hosts[queue])
    for target in matching:
        for puts in mixes[target.queue]:
            yield from (_Share(assertion, case, target, puts) for case in cases)


_Reach = dict[Loaded | Choice, dict[Legs, float]]
"""What one message adds to each load, or to the turns of each choice, by its path."""


class _Tracer:
    """Follows some puts during one failure, and notes their choices in `found`."""

    def __init__(
        self,
        found: Bounds,
        loads: Loads,
        outage: OutageCase,
        messages: Mapping[Put, ByHour],
        own_puts: Collection[Put],
        *,
        competes: bool,
    ) -> None:
        self._found = found
        self._loads = loads
        self._outage = outage
        self._competes = competes
        self._shares_now: dict[int, float] = {}
        self._reaches: dict[Put, _Reach] = {}
        down = down_qmgrs(outage)
        self._messages = {put: each for put, each in messages.items() if put.qmgr not in down}
        self._own_puts = self._messages.keys() & own_puts

        # The advised queue is traced first, so the choices that are met meanwhile are its own.
        self._channels: set[ChannelKey] = set()
        self._own_keys = {key for put in sorted(self._own_puts) for key in self._reach(put)}
        found.own_channels |= self._channels
        self._puts_by_key: dict[Loaded | Choice, list[Put]] = defaultdict(list)
        for put in self._messages:
            for key in self._reach(put):
                self._puts_by_key[key].append(put)
        for key in self._puts_by_key:
            if isinstance(key, Choice):
                found.turns[key] = self._terms([key])

    def limit_bounds(self, assertion: Assertion, case: CaseClauses) -> Iterator[Bound]:
        statement = assertion.statement
        fact = statement.fact
        assert isinstance(fact, LoadFact)  # noqa: S101
        groups: dict[tuple[str, str], list[Loaded]] = defaultdict(list)
        for key in self._puts_by_key:
            if not isinstance(key, Choice) and (gauge := limited_gauge(fact, key)):
                groups[load_name(fact, gauge.host, gauge.channel), gauge.host].append(key)
        for (name, host), keys in groups.items():
            if not self._own_keys.isdisjoint(keys):
                self._found.own_assertions.add(assertion)
            queues = [key for key in keys if isinstance(key, QueueOn)]
            others = [key for key in keys if not isinstance(key, QueueOn)]
            factor = statement.traffic_factor
            sums = (self._terms(queues, factor), self._terms(others, factor))
            limit = fact.most + SHARE_TOLERANCE
            scale = max(fact.most, 1)
            now = self._loads.peak(keys).messages * factor
            yield Bound(assertion, case, name, host, limit, True, scale, sums, now)

    def share_bounds(self, share: _Share) -> Iterator[Bound]:
        puts = [put for put in share.puts if put in self._messages]
        if not puts:
            return  # The senders are down.
        if not self._own_puts.isdisjoint(puts):
            self._found.own_assertions.add(share.assertion)
        target = share.target
        keys = dict.fromkeys(key for put in puts for key in self._reach(put))
        total: Terms
        reached: list[Loaded]
        if target.is_final:
            queues = [key for key in keys if isinstance(key, QueueOn) and key.queue == target.queue]
            reached = [key for key in queues if key.host == target.host]
            total = self._terms(queues, among=puts)
        else:
            reached = [
                key
                for key in keys
                if isinstance(key, ChannelFrom)
                and target.host in (None, key.dest)
                and target.channel in (None, key.channel)
            ]
            total = {(): np.sum([self._messages[put] for put in puts], axis=0)}
        sums = (self._terms(reached, among=puts), total)
        now = self._messages_now(sums[0]) / (self._messages_now(total) or 1)

        required = required_value(share.assertion.statement)
        lowest = float(required.target)
        highest = float(required.up_to or required.target)
        # Both ends have one scale, so that the middle of a range has the most headroom.
        scale = max((lowest + highest) / 2, _SMALLEST_SHARE)
        is_exact = required.comparison == ComparisonOperator.EQUAL and lowest == highest
        slack = SHARE_TOLERANCE * (-2 if required.comparison in _STRICT else 0.5)
        where = (share.assertion, share.case, target.text, target.host or "")
        # Every share is between 0 and 1, so those ends bound nothing.
        if required.comparison in _UPPER and highest + slack < 1:
            yield Bound(*where, highest + slack, True, scale, sums, now, is_exact)
        if required.comparison in _LOWER and lowest - slack > 0:
            yield Bound(*where, lowest - slack, False, scale, sums, now, is_exact)

    def _messages_now(self, terms: Terms) -> float:
        return sum(
            float(messages.sum()) * prod(self._shares_now[leg] for leg in legs)
            for legs, messages in terms.items()
        )

    def _terms(
        self,
        keys: Iterable[Loaded | Choice],
        factor: float = 1.0,
        among: Collection[Put] | None = None,
    ) -> Terms:
        """Add up what all puts, or those `among` them, bring to some loads."""
        terms: dict[Legs, ByHour] = {}
        for key in keys:
            for put in self._puts_by_key[key] if among is None else among:
                for legs, part in self._reaches[put].get(key, {}).items():
                    terms[legs] = terms.get(legs, 0.0) + self._messages[put] * (part * factor)
        return terms

    def _reach(self, put: Put) -> _Reach:
        if put in self._reaches:
            return self._reaches[put]
        self._reaches[put] = {}  # This ends a loop.
        place = self._loads.place(put)
        if place is None:
            return {}

        reach: _Reach = defaultdict(lambda: defaultdict(float))
        legs: Mapping[ChannelKey | None, int] = {}
        channels = tuple(sorted(key for key, share in place.shares.items() if share))
        turns = self._loads.competing_turns(put) if self._competes else 0.0
        # The copies of a publication that has several choices are taken as they are.
        if channels and place.hop.plan["choices"] == 1 and (turns or len(channels) > 1):
            choice = Choice(channels, (self._outage, put.qmgr) if turns else None)
            legs = self._note_choice(choice, put, place)
            if turns:
                reach[choice][()] = turns

        for key, target, share in place.moves:
            first: Legs = (legs[key],) if key in legs else ()
            part = share / place.shares[key] if key and first else share
            if not isinstance(target, Put):
                reach[target][first] += part
                continue
            for later_key, by_path in self._reach(target).items():
                for later, later_part in by_path.items():
                    reach[later_key][first + later] += part * later_part
        self._reaches[put] = reach
        return reach

    def _note_choice(self, choice: Choice, put: Put, place: Place) -> dict[ChannelKey | None, int]:
        """Record a place's choice with its current weights and shares, and return its legs."""
        found = self._found
        if self._competes and self._loads.takes_turns(put):
            found.shared_channels.update(choice.channels)
        for route in place.hop.routes:
            found.weights[route[c.DEST_QMGR], route[c.CHANNEL]] = route[c.CLWLWGHT]
        self._channels.update(choice.channels)
        shares = self._loads.competing_shares(put) if choice.rotation else {}
        legs: dict[ChannelKey | None, int] = {}
        for channel in choice.channels:
            legs[channel] = found.legs.setdefault((choice, channel), len(found.legs))
            self._shares_now[legs[channel]] = shares.get(channel, place.shares[channel])
        return legs
