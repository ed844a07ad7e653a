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
from itertools import groupby
from typing import Final, NamedTuple

from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.mq.vocabulary import Bind, Disposition, Persistence
from clwl_spark.routing.choice.bindings import EFFECTIVE_BINDING
from clwl_spark.routing.links.hops import LEG_RESULT, HopReader, LegRow
from clwl_spark.routing.links.legs import SETTLED, Leg
from clwl_spark.routing.links.starts import HAS_OPEN, IN_GROUP, NONPERSISTENT, PERSISTENT
from clwl_spark.routing.plans.bucket_plans import BY_GROUP, BY_OPEN
from clwl_spark.rows import Row
from clwl_spark.tables import hops as j

_ENDING_ID: Final = LEG_RESULT.names.index(j.ENDING_ID)
_WORDING: Final = (j.ENDING_ID, j.ENDING_COLUMNS["detail"], j.ENDING_COLUMNS["fix"])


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


class LegResults:
    """Evaluates each distinct leg once, whichever hops it is on."""

    def __init__(self, reader: HopReader, *, is_last: bool) -> None:
        self._reader = replace(reader, is_last=is_last)
        self.rows: dict[Leg, LegRow] = {}
        self._endings: dict[int, list[Row]] = {}

    def add(self, legs: Iterable[Leg]) -> None:
        rows, endings = self._reader.results(dict.fromkeys(x for x in legs if x not in self.rows))
        self.rows |= rows
        self._endings |= {x: [*y] for x, y in groupby(endings, lambda x: x[j.ENDING_ID])}

    def endings(self, leg: Leg) -> Sequence[Row]:
        return self._endings.get(self.rows[leg].cells[_ENDING_ID], ())

    def endings_of(self, legs: Iterable[Leg]) -> Iterator[Row]:
        """Yield the distinct endings of many legs."""
        ids = dict.fromkeys(self.rows[x].cells[_ENDING_ID] for x in legs)
        return (y for x in ids for y in self._endings.get(x, ()))

    def effect(self, leg: Leg) -> Hashable:
        """Return what becomes of a leg's messages, without the texts that quote their length."""
        cells = (y for row in self.endings(leg) for x, y in row.items() if x not in _WORDING)
        return self.rows[leg].arrival, *cells


def binding_kind(options: int, bind_default: int) -> int:
    """Return NO_BINDING, BY_OPEN or BY_GROUP, whether or not the message has the ID for it."""
    bind = options % HAS_OPEN
    return int(EFFECTIVE_BINDING[bind]) if bind else bind_default


@cache
def options_by_header(
    options: tuple[int, ...], bind_default: int | None, *, is_first: bool
) -> Mapping[str, tuple[int, ...]]:
    """Divide options by whether they fix the destination in the transmission header.

    Return the bits of all those, of the nonpersistent and of the persistent ones, by an equivalent
    bind option. Pass no `bind_default` for a leg on which that makes no difference.
    """
    groups: dict[str, list[int]] = {}
    for x in options:
        kind = None if bind_default is None else binding_kind(x * is_first, bind_default)
        is_fixed = kind == BY_OPEN or (kind == BY_GROUP and x & IN_GROUP)
        groups.setdefault((Bind.ON_OPEN if is_fixed else Bind.NOT_FIXED).value, []).append(x)
    return {
        bind: tuple(
            sum(1 << x for x in codes if x & y == y) for y in (0, NONPERSISTENT, PERSISTENT)
        )
        for bind, codes in groups.items()
    }


def find_cases(
    legs: Sequence[Leg],
    headers: Sequence[Mapping[str, tuple[int, ...]]],
    lengths: Sequence[int | None],
    results: LegResults,
) -> list[list[Case]]:
    """Return each leg's cases, given its `options_by_header`. The last one that fits applies."""
    pairs = zip(legs, headers, strict=True)
    variants = [{leg._replace(bind=x): y for x, y in own.items()} for leg, own in pairs]
    steps = _length_steps([*dict.fromkeys(y for x in variants for y in x)], lengths, results)

    def cases(leg: Leg, options: int, nonpersistent: int, persistent: int) -> Iterator[Case]:
        for exceeded in sorted(steps[leg]):
            own = leg._replace(msg_length=lengths[exceeded])
            yield Case(options, exceeded, own)
            dispositions = (x[j.DISPOSITION] for x in results.endings(own))
            if nonpersistent and Disposition.BLOCKING in dispositions:
                yield Case(nonpersistent, exceeded, own._replace(persistence=Persistence.NO))
            queues = (x["final_queue"] or "" for x in results.endings(own))
            if persistent and any(x.endswith("*") for x in queues):  # a dynamic queue
                yield Case(persistent, exceeded, own._replace(persistence=Persistence.YES))

    return [[y for leg, bits in x.items() for y in cases(leg, *bits)] for x in variants]


def _length_steps(
    legs: Sequence[Leg], lengths: Sequence[int | None], results: LegResults
) -> dict[Leg, list[int]]:
    """Find by bisection the lengths from which each leg has another effect.

    A longer message fails at the same check or at an earlier one. So if two lengths have the same
    effect, all those between them have it too.
    """

    def sized(leg: Leg, exceeded: int) -> Leg:
        return leg._replace(msg_length=lengths[exceeded])

    results.add(legs)
    steps = {x: [0] for x in legs}
    spans = [(x, 0, len(lengths) - 1) for x in legs if lengths[1:] and x.arrival != SETTLED]
    while spans:
        results.add(sized(x, high) for x, _, high in spans)
        halves = []
        for leg, low, high in spans:
            if results.effect(sized(leg, low)) == results.effect(sized(leg, high)):
                continue
            if (middle := (low + high) // 2) == low:
                steps[leg].append(high)
            else:
                halves += [(leg, low, middle), (leg, middle, high)]
        spans = halves
    return steps
