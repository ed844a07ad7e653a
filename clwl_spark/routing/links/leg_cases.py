"""Plan a leg for messages that are not known yet, with only the values that it depends on.

A batch has a node for each combination of options and length that occurs. All possible combinations
would be hundreds for each put. So a walk that is planned ahead has one node for a put, whose legs
are those of a short message with the default options and persistence. A leg gets a *case* for other
messages only if they end differently there.

Source: SEMANTICS 6 and 11.
"""

from collections.abc import Callable, Collection, Hashable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cache
from itertools import chain
from operator import itemgetter
from typing import Final, NamedTuple

from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.mq.vocabulary import Bind, Disposition, Persistence
from clwl_spark.routing.links.hops import LEG_RESULT, HopReader, LegRow, endings_by_key
from clwl_spark.routing.links.legs import SETTLED, Leg
from clwl_spark.routing.links.starts import HAS_OPEN, IN_GROUP, NONPERSISTENT, PERSISTENT
from clwl_spark.routing.plans.bucket_plans import BY_GROUP, BY_OPEN, EFFECTIVE_BINDING
from clwl_spark.rows import Row, group_by
from clwl_spark.tables.hops import DISPOSITION, ENDING_COLUMNS, ENDING_ID

_ENDING_ID_CELL: Final = LEG_RESULT.names.index(ENDING_ID)
_WORDING: Final = (ENDING_ID, ENDING_COLUMNS["detail"], ENDING_COLUMNS["fix"])


@dataclass(frozen=True, slots=True)
class Possibilities:
    """What the messages of a walk that is planned ahead can be like.

    Attributes:
        options: their `possible_options`.
        limits: the `length_limits`.
        lengths: one for each planned number of exceeded limits, starting with None.
        names_at: the queue names that a put tells apart from its placeholder.
        hides_bindings: a checkpoint can have bindings whose routes the driver does not know.
    """

    options: tuple[int, ...]
    limits: Sequence[int]
    lengths: Sequence[int | None]
    names_at: Callable[[Request], Collection[str]]
    hides_bindings: bool = False


class Case(NamedTuple):
    """The leg of messages that exceed at least some limits. `options` has a bit for each code."""

    options: int
    exceeded: int
    leg: Leg


class OptionBits(NamedTuple):
    """Sets of options, each with a bit for every code in it: all, and those of each persistence."""

    everyone: int
    nonpersistent: int
    persistent: int


class LegResults:
    """Evaluates each distinct leg once, whichever hops it is on."""

    def __init__(self, reader: HopReader, *, is_last: bool) -> None:
        self._reader = replace(reader, is_last=is_last)
        self.rows: dict[Leg, LegRow] = {}
        self._endings: dict[int, list[Row]] = {}

    def add(self, legs: Iterable[Leg]) -> None:
        """Evaluate the legs that are new."""
        new_legs = dict.fromkeys(leg for leg in legs if leg not in self.rows)
        rows, endings = self._reader.results(new_legs)
        self.rows |= rows
        self._endings |= group_by(endings, itemgetter(ENDING_ID))

    def endings(self, leg: Leg) -> Sequence[Row]:
        """Return the rows of `hop_endings` of a leg that was added."""
        return self._endings.get(self.rows[leg].cells[_ENDING_ID_CELL], ())

    def endings_of(self, legs: Iterable[Leg]) -> dict[tuple[int, int], Row]:
        return endings_by_key(row for leg in legs for row in self.endings(leg))

    def effect(self, leg: Leg) -> Hashable:
        """Return what becomes of a leg's messages, without the texts that quote their length."""
        cells = [
            value
            for ending in self.endings(leg)
            for column, value in ending.items()
            if column not in _WORDING
        ]
        return self.rows[leg].arrival, *cells


def binding_kind(options: int, bind_default: int) -> int:
    """Return NO_BINDING, BY_OPEN or BY_GROUP, whether or not the message has the ID for it."""
    bind_code = options % HAS_OPEN
    return int(EFFECTIVE_BINDING[bind_code]) if bind_code else bind_default


@cache
def options_by_header(
    options: tuple[int, ...], bind_default: int | None, *, is_first: bool
) -> Mapping[str, OptionBits]:
    """Divide options by whether they fix the destination in the transmission header.

    The keys are ON_OPEN for those that do, and NOT_FIXED for the others. Pass no `bind_default` for
    a leg on which that makes no difference.
    """

    def header_of(code: int) -> str:
        # The application's bind option applies only to the first hop.
        kind = bind_default
        if is_first and bind_default is not None:
            kind = binding_kind(code, bind_default)
        is_fixed = kind == BY_OPEN or (kind == BY_GROUP and code & IN_GROUP)
        return Bind.ON_OPEN.value if is_fixed else Bind.NOT_FIXED.value

    return {bind: _option_bits(codes) for bind, codes in group_by(options, header_of).items()}


def _option_bits(codes: Sequence[int]) -> OptionBits:
    return OptionBits(
        everyone=sum(1 << code for code in codes),
        nonpersistent=sum(1 << code for code in codes if code & NONPERSISTENT),
        persistent=sum(1 << code for code in codes if code & PERSISTENT),
    )


def find_cases(
    legs: Sequence[Leg],
    headers: Sequence[Mapping[str, OptionBits]],
    lengths: Sequence[int | None],
    results: LegResults,
) -> list[list[Case]]:
    """Return each leg's cases, given its `options_by_header`. The last one that fits applies."""
    variants_by_leg = [
        {leg._replace(bind=bind): bits for bind, bits in by_header.items()}
        for leg, by_header in zip(legs, headers, strict=True)
    ]
    distinct_variants = dict.fromkeys(chain.from_iterable(variants_by_leg))
    steps = _length_steps(list(distinct_variants), lengths, results)

    cases_by_leg = []
    for variants in variants_by_leg:
        cases: list[Case] = []
        for variant, bits in variants.items():
            for exceeded in sorted(steps[variant]):
                sized = variant._replace(msg_length=lengths[exceeded])
                cases += _persistence_cases(sized, bits, exceeded, results.endings(sized))
        cases_by_leg.append(cases)
    return cases_by_leg


def _persistence_cases(
    leg: Leg, bits: OptionBits, exceeded: int, endings: Sequence[Row]
) -> Iterator[Case]:
    """Yield a leg's case for all messages, then one for each persistence that can end otherwise."""
    yield Case(bits.everyone, exceeded, leg)
    # A channel can discard a nonpersistent message that would otherwise block it.
    if bits.nonpersistent and any(row[DISPOSITION] == Disposition.BLOCKING for row in endings):
        yield Case(bits.nonpersistent, exceeded, leg._replace(persistence=Persistence.NO))
    # A dynamic queue, whose name ends in an asterisk here, can reject a persistent message.
    if bits.persistent and any((row["final_queue"] or "").endswith("*") for row in endings):
        yield Case(bits.persistent, exceeded, leg._replace(persistence=Persistence.YES))


def _length_steps(
    legs: Sequence[Leg], lengths: Sequence[int | None], results: LegResults
) -> dict[Leg, list[int]]:
    """Find by bisection the indexes of the lengths from which each leg has another effect.

    A longer message fails at the same check or at an earlier one. So if two lengths have the same
    effect, all those between them have it too.
    """

    def sized(leg: Leg, exceeded: int) -> Leg:
        return leg._replace(msg_length=lengths[exceeded])

    results.add(legs)
    steps = {leg: [0] for leg in legs}
    last = len(lengths) - 1
    spans = [(leg, 0, last) for leg in legs if last > 0 and leg.arrival != SETTLED]
    # All legs are bisected together, so that each round evaluates them in one call.
    while spans:
        results.add(sized(leg, high) for leg, _, high in spans)
        halves = []
        for leg, low, high in spans:
            if results.effect(sized(leg, low)) == results.effect(sized(leg, high)):
                continue
            middle = (low + high) // 2
            if middle == low:
                steps[leg].append(high)
            else:
                halves += [(leg, low, middle), (leg, middle, high)]
        spans = halves
    return steps
