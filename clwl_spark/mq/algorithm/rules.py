"""The names and order of the rules, for each version of MQ's algorithm."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass
from itertools import groupby
from typing import Any, Final

from clwl_spark.mq.vocabulary import NEWEST_EDITION, Algorithm, Edition, NullOpenId

# MERGED ladder:
# What each rule is called and where it stands: one record a rule, which all else is made from.
#
# Explanations, the report's chart, the SQL view `ladder` and the pages of the docs take their words
# and their order from here; `clwl_spark.rules` has the functions.
# Source: SEMANTICS 4 (the rules and their order), 5 (rule 15), R1, R3, R4.


EXIT: Final = 100
SAME_ROUTE: Final = 0
RECENTLY_USED: Final = 15
PUT_ENABLED: Final = 5
RESUMED: Final = 7
CONFIGURED: Final = (1, 2, 3, 4, 5, 6)
"""Rules that look at definitions alone: what they take away, no channel's status brings back."""


@dataclass(frozen=True, slots=True)
class LadderRule:
    """A rule by the number that it leaves in `eliminated_by`.

    Attributes:
        number: 1 to 15; 100 = the exit, 0 = one row per route. Plans have no 15: that rule looks
            at the history of the moment.
        v7: its place in the order of `v7`, from 1; the order of `v9` is that of `LADDER`.
        name: what it is called, in two or three words.
        title: what it looks at.
        eliminates: the candidates that it takes away.
        step: what rules that are looked at together are called; "" = it stands alone.
    """

    number: int
    v7: int
    name: str
    title: str
    eliminates: str
    step: str = ""


_STATUS: Final = "channel status"
LADDER: Final = (
    LadderRule(
        1,
        2,
        "shared cluster",
        "Cluster membership",
        "candidates in a cluster that the putting queue manager is not in",
    ),
    LadderRule(
        2,
        3,
        "one cluster",
        "Channel and instance in the same cluster",
        "candidates whose channel is in a different cluster from the instance",
    ),
    LadderRule(
        EXIT,
        4,
        "exit",
        "Cluster workload exit",
        "candidates that the cluster workload exit removes",
    ),
    LadderRule(
        3,
        6,
        "CLWLRANK of the channel",
        "CLWLRANK of the channel or queue manager alias",
        "channels and queue manager aliases below the highest CLWLRANK",
    ),
    LadderRule(
        4,
        7,
        "CLWLRANK of the queue",
        "CLWLRANK of the queue",
        "queues below the highest CLWLRANK",
    ),
    LadderRule(PUT_ENABLED, 1, "PUT(DISABLED)", "PUT enabled", "put-disabled instances"),
    LadderRule(
        6,
        5,
        "CLWLUSEQ",
        "CLWLUSEQ: prefer the local queue",
        "remote instances, when the local instance is preferred",
    ),
    LadderRule(
        7,
        8,
        "suspended",
        "Suspended queue managers",
        "suspended queue managers, unless all remaining ones are suspended",
    ),
    LadderRule(
        8,
        9,
        "status: active",
        "Channel status: INACTIVE or RUNNING",
        "channels in any other state, if one is INACTIVE or RUNNING",
        _STATUS,
    ),
    LadderRule(
        9,
        10,
        "status: starting",
        "Channel status: starting or stopping",
        "channels in a worse state, if one is BINDING, INITIALIZING, STARTING or STOPPING",
        _STATUS,
    ),
    LadderRule(
        10,
        11,
        "status: RETRYING",
        "Channel status: RETRYING",
        "channels in a worse state, if one is RETRYING",
        _STATUS,
    ),
    LadderRule(
        11,
        12,
        "status: stopped",
        "Channel status: stopped",
        "nothing more: REQUESTING, PAUSED, STOPPED and SWITCHING channels are the last resort",
        _STATUS,
    ),
    LadderRule(
        12, 13, "NETPRTY", "NETPRTY", "channels below the highest NETPRTY to the same queue manager"
    ),
    LadderRule(
        13,
        14,
        "CLWLPRTY of the channel",
        "CLWLPRTY of the channel or queue manager alias",
        "channels and queue manager aliases below the highest CLWLPRTY",
    ),
    LadderRule(
        14,
        15,
        "CLWLPRTY of the queue",
        "CLWLPRTY of the queue",
        "queues below the highest CLWLPRTY",
    ),
    LadderRule(
        SAME_ROUTE,
        16,
        "same route",
        "Duplicate routes",
        "duplicates of a route that is also available through another cluster",
    ),
    LadderRule(
        RECENTLY_USED,
        17,
        "recently used",
        "CLWLMRUC: the most recently used channels",
        "remote routes other than the CLWLMRUC most recently used ones",
    ),
)
"""The rules in the order of `v9`."""
BY_NUMBER: Final = {rule.number: rule for rule in LADDER}


def _steps(rules: tuple[LadderRule, ...]) -> tuple[tuple[int, ...], ...]:
    steps = groupby(rules, key=lambda rule: rule.step or rule.number)
    return tuple(tuple(rule.number for rule in step) for _, step in steps)


ORDER: Final[dict[Algorithm, tuple[tuple[int, ...], ...]]] = {
    Algorithm.V9: _steps(LADDER),
    Algorithm.V7: _steps(tuple(sorted(LADDER, key=lambda rule: rule.v7))),
}
"""Numbers of `eliminated_by` in the order of the rules; one step may give one of several."""


def numbers_in_order(algorithm: Algorithm) -> list[int]:
    """The numbers of all rules, one after the other."""
    return [number for numbers in ORDER[algorithm] for number in numbers]


def deciding_rule(eliminated_by: Collection[int | None], algorithm: Algorithm) -> str | None:
    """Return the name of the last of these rules, ignoring those about cluster membership."""
    used = [x for x in numbers_in_order(algorithm) if x in eliminated_by]
    deciding = [x for x in used if x not in (SAME_ROUTE, 1, 2)]
    return BY_NUMBER[deciding[-1]].name if deciding else None


def later_than_put_enabled(algorithm: Algorithm) -> tuple[int, ...]:
    """Rules that a choice in which rule 5 left nothing cannot have seen: it then ends with 2268."""
    numbers = numbers_in_order(algorithm)
    after = numbers[numbers.index(PUT_ENABLED) + 1 :]
    return tuple(sorted(x for x in after if x != SAME_ROUTE))


def as_sql_values() -> str:
    """Rows of SQL: (number, place in `v9`, place in `v7`, name, what it eliminates)."""
    rows = (
        f"({x.number}, {place}, {x.v7}, '{x.name}', '{x.eliminates}')"
        for place, x in enumerate(LADDER, 1)
    )
    return ",\n    ".join(rows)


# MERGED semantics:
# By which rules a lake is routed, from its first run on.
#
# Source: SEMANTICS, "Edition 2"; R3; 6.


@dataclass(frozen=True, slots=True)
class Semantics:
    """The order of the rules, and the edition of SEMANTICS that they are applied by.

    Attributes:
        algorithm: v9 or v7.
        edition: 1 or 2.
        null_open_id: what messages put ON_OPEN without an open_id belong to.
    """

    algorithm: Algorithm = Algorithm.V9
    edition: Edition = NEWEST_EDITION
    null_open_id: NullOpenId = NullOpenId.OWN

    @property
    def by_factor(self) -> bool:
        """Whether the balancing looks at the factor whatever the weights are (R3)."""
        return self.algorithm == Algorithm.V7 and self.edition >= Edition.SECOND

    @property
    def shares_null_opens(self) -> bool:
        """Whether messages without an open_id share one open."""
        return self.null_open_id == NullOpenId.SHARED

    @property
    def wanted(self) -> "SemanticsOptions":
        """These, and no others, asked for."""
        return SemanticsOptions(self.algorithm, self.edition, self.null_open_id)

    def to_json(self) -> dict[str, Any]:
        """As documents and headers of files have it; opens of one's own are not mentioned."""
        shared = {"null_open_id": self.null_open_id.value} if self.shares_null_opens else {}
        return {"algorithm": self.algorithm.value, "edition": self.edition.value, **shared}

    def __str__(self) -> str:
        """As messages say it."""
        return _describe(self.to_json())


NEWEST: Final = Semantics()
"""Of a lake that was not routed yet."""


@dataclass(frozen=True, slots=True)
class SemanticsOptions:
    """Which semantics are asked for.

    Attributes:
        algorithm: None = the lake's.
        edition: None = the lake's.
        null_open_id: None = the lake's.
    """

    algorithm: Algorithm | None = None
    edition: Edition | None = None
    null_open_id: NullOpenId | None = None

    def or_those(self, others: Semantics) -> Semantics:
        """What is asked for, and those of others where nothing is."""
        return Semantics(
            self.algorithm or others.algorithm,
            self.edition or others.edition,
            self.null_open_id or others.null_open_id,
        )

    def __str__(self) -> str:
        """As messages say it."""
        return _describe({name: x.value for name in self.__slots__ if (x := getattr(self, name))})


def _describe(values: Mapping[str, Any]) -> str:
    return ", ".join(f"{name} {value}" for name, value in values.items()) or "any"


ANY: Final = SemanticsOptions()
"""Nothing is asked for: the lake's."""
