"""Classes of names: puts whose names differ, but which every queue manager treats alike.

Reply queues and topic strings can be as many as the messages. A name that no definition mentions
is therefore replaced by a placeholder, and the resulting request stands for its whole class.

Source: SEMANTICS 2 (classes of names), P17, P19.
"""

from collections import deque
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from itertools import islice
from typing import Final, NamedTuple, Self

import pyarrow as pa

from clwl_spark.mq.algorithm.authority import profile_matches
from clwl_spark.mq.algorithm.resolution import Request, dynamic_pattern
from clwl_spark.mq.vocabulary import ObjectType, WildcardSchema
from clwl_spark.routing.planning.topic_strings import (
    first_positions,
    positions_after,
    topic_matches,
)
from clwl_spark.snapshots.table_source import TableSource, column_tuples
from clwl_spark.tables import (
    AUTHORITIES,
    CLUSTER_CHANNELS,
    QUEUE_MANAGERS,
    QUEUE_STATUS,
    QUEUES,
    SUBSCRIPTIONS,
    TOPICS,
    Table,
)
from clwl_spark.tables import columns as c

OTHER_QUEUE: Final = "<queue>"
OTHER_QMGR: Final = "<qmgr>"
OTHER_LEVEL: Final = "<any>"
SYSTEM: Final = "SYSTEM."
QUEUE_PLACEHOLDER: Final = rf"\*$|^{OTHER_QUEUE}$"
"""A regular expression that finds the names of classes of queues. MQ allows no such names."""
_MAX_TOPIC_CLASSES: Final = 2_000
"""Patterns with wildcards in different positions can divide topic strings exponentially."""
_State = frozenset[int]
"""The nodes of a `TopicClasses` tree that a string's levels have reached."""
_Matches = tuple[_State, frozenset[str]]
"""All that decides a publication: its last state, and the WSCHEMA(CHAR) patterns that match it."""
_MAX_PREFIXES: Final = 50_000
_OTHER_CHARACTER: Final = "\N{REPLACEMENT CHARACTER}"
NAMING_COLUMNS: Final = {
    QUEUE_MANAGERS.name: (c.QMGR, c.QSGNAME),
    QUEUES.name: (c.QMGR, c.QUEUE),
    QUEUE_STATUS.name: (c.QUEUE,),
    TOPICS.name: (c.QMGR, c.TOPICSTR),
    SUBSCRIPTIONS.name: (c.QMGR, c.TOPICSTR, c.WSCHEMA),
    CLUSTER_CHANNELS.name: (c.QMGR,),
    AUTHORITIES.name: (c.PROFILE,),
}
"""By table, all that decides the classes."""


class _Prefix(NamedTuple):
    """How far the beginning of a topic string has got, in the tree and in the patterns.

    Attributes:
        state: after its complete levels.
        level: its unfinished last level, or _OTHER_CHARACTER if the tree has none that begins so.
        positions: the WSCHEMA(CHAR) patterns that can still match, each with the positions reached.
    """

    state: _State
    level: str
    positions: tuple[tuple[str, frozenset[int]], ...]


class TopicClasses:
    """Groups the topic strings that match the same topic objects and subscriptions.

    All patterns form one tree. A string keeps the levels that the tree names. Its other levels
    become OTHER_LEVEL, and levels that lead back to an earlier state are dropped.
    """

    def __init__(self, topics: Iterable[str], patterns: Iterable[str]) -> None:
        """Take the TOPICSTR of topic objects, and of subscriptions with WSCHEMA(TOPIC)."""
        # Nodes are numbers, with 0 for the root. These lists have each node's children.
        self._by_name: list[dict[str, int]] = [{}]
        self._by_wildcard: list[dict[str, int]] = [{}]
        self._steps: dict[_State, dict[str, _State]] = {}
        for topic in topics:
            node = 0
            for level in topic.split("/"):
                node = self._child(self._by_name[node], level)
            # A topic object also applies to everything below it.
            self._child(self._by_wildcard[node], "#")
        for pattern in patterns:
            node = 0
            for level in pattern.split("/"):
                children = self._by_wildcard if level in ("+", "#") else self._by_name
                node = self._child(children[node], level)
        self._repeating = {children["#"] for children in self._by_wildcard if "#" in children}
        self._start = self._closure({0})

    def of(self, topic: str) -> str:
        """Return the string that stands for the class of a topic string."""
        state = self._start
        levels: list[str] = []
        states: list[_State] = []
        for level in topic.split("/"):
            steps = self._steps_from(state)
            name = level if level in steps else OTHER_LEVEL
            state = steps[name]
            if state in states:
                # The levels since this state was last reached made no difference.
                end = states.index(state) + 1
                del states[end:]
                del levels[end:]
            else:
                states.append(state)
                levels.append(name)
        return "/".join(levels)

    def names(self) -> list[str]:
        """List the results that `of` can have, shortest first, up to a limit."""
        return list(islice(self._each_name(), _MAX_TOPIC_CLASSES))

    def matches(self, topic: str, char_patterns: Iterable[str]) -> _Matches:
        """Return equal keys for strings that neither the tree nor a pattern tells apart."""
        state = self._start
        for level in topic.split("/"):
            state = self._after(state, level)
        return state, _matching_patterns(char_patterns, topic)

    def examples(self, char_patterns: Sequence[str]) -> dict[_Matches, str]:
        """Find a string for each result of `matches`, up to a limit, preferring the `names`."""
        names = self.names()
        examples = {self.matches(name, char_patterns): name for name in names}
        limit = len(examples) + _MAX_TOPIC_CLASSES - len(names)
        for matches, text in islice(self._each_prefix(char_patterns), _MAX_PREFIXES):
            if len(examples) == limit:
                break
            examples.setdefault(matches, text)
        return examples

    def _each_prefix(self, char_patterns: Sequence[str]) -> Iterator[tuple[_Matches, str]]:
        """Extend strings one character at a time, dropping those that act like an earlier one."""
        positions = tuple((pattern, first_positions(pattern)) for pattern in char_patterns)
        waiting = deque([("", _Prefix(self._start, "", positions))])
        seen: set[_Prefix] = set()
        while waiting:
            text, prefix = waiting.popleft()
            for character, longer in self._extensions(prefix):
                if longer in seen:
                    continue
                seen.add(longer)
                waiting.append((text + character, longer))
                matching = frozenset(
                    pattern for pattern, reached in longer.positions if len(pattern) in reached
                )
                yield (self._after(longer.state, longer.level), matching), text + character

    def _extensions(self, prefix: _Prefix) -> Iterator[tuple[str, _Prefix]]:
        """Yield each next character that can make a difference, with the prefix that results."""
        length = len(prefix.level)
        in_tree = {
            level[length]
            for level in self._steps_from(prefix.state)
            if level != OTHER_LEVEL and len(level) > length and level.startswith(prefix.level)
        }
        in_patterns = {
            pattern[position]
            for pattern, reached in prefix.positions
            for position in reached
            if position < len(pattern) and pattern[position] not in "*?"
        }

        for character in sorted({"/", _OTHER_CHARACTER, *in_tree, *in_patterns}):
            advanced = [
                (pattern, positions_after(pattern, reached, character))
                for pattern, reached in prefix.positions
            ]
            positions = tuple((pattern, reached) for pattern, reached in advanced if reached)
            if character == "/":
                yield character, _Prefix(self._after(prefix.state, prefix.level), "", positions)
            else:
                level = prefix.level + character if character in in_tree else _OTHER_CHARACTER
                yield character, _Prefix(prefix.state, level, positions)

    def _after(self, state: _State, level: str) -> _State:
        steps = self._steps_from(state)
        return steps.get(level, steps[OTHER_LEVEL])

    def _each_name(self) -> Iterator[str]:
        """Yield, shortest first, each sequence of levels that reaches no state twice."""
        waiting: deque[tuple[list[str], list[_State]]] = deque([([], [self._start])])
        while waiting:
            levels, states = waiting.popleft()
            for level, state in self._steps_from(states[-1]).items():
                if state not in states:
                    longer = [*levels, level]
                    waiting.append((longer, [*states, state]))
                    yield "/".join(longer)

    def _child(self, children: dict[str, int], level: str) -> int:
        if level not in children:
            children[level] = len(self._by_name)
            self._by_name.append({})
            self._by_wildcard.append({})
        return children[level]

    def _wildcard_children(self, nodes: Iterable[int], wildcard: str) -> set[int]:
        by_wildcard = self._by_wildcard
        return {by_wildcard[node][wildcard] for node in nodes if wildcard in by_wildcard[node]}

    def _closure(self, nodes: set[int]) -> _State:
        """Add the nodes that are reached because `#` also matches no level."""
        while more := self._wildcard_children(nodes, "#") - nodes:
            nodes |= more
        return frozenset(nodes)

    def _steps_from(self, state: _State) -> dict[str, _State]:
        """Return the state after each level that the tree names here, and after any other."""
        if state not in self._steps:
            # Any level matches a `+`, and stays within a `#`.
            after_any_level = self._wildcard_children(state, "+") | (state & self._repeating)
            reached = {OTHER_LEVEL: set(after_any_level)}
            named_children = [child for node in state for child in self._by_name[node].items()]
            for level, child in sorted(named_children):
                reached.setdefault(level, set(after_any_level)).add(child)
            self._steps[state] = {level: self._closure(nodes) for level, nodes in reached.items()}
        return self._steps[state]


@dataclass(frozen=True)
class NameClasses:
    """Maps a request to the one that stands for its class, in some snapshots and on every hop.

    Attributes:
        qmgrs: the queue managers that the snapshots mention.
        listed: those, and all other names that can decide a put to a queue, in upper case.
        profiles: the generic authority profiles.
        char_patterns: the subscriptions with wildcards of WSCHEMA(CHAR).
    """

    dynamic_prefixes: tuple[str, ...]
    qmgrs: frozenset[str]
    listed: frozenset[str]
    profiles: tuple[str, ...]
    topics: TopicClasses
    char_patterns: tuple[str, ...]
    _profiles_by_qualifier: dict[str, list[str]] = field(default_factory=dict)

    def __post_init__(self) -> None:
        # Index the profiles by first qualifier. Those with a generic one can match any name.
        for profile in self.profiles:
            qualifier, _, _ = profile.partition(".")
            key = "" if _is_generic(qualifier) else qualifier
            self._profiles_by_qualifier.setdefault(key, []).append(profile)

    @classmethod
    def read(cls, source: TableSource, snapshots: Collection[str], prefixes: Sequence[str]) -> Self:
        """Read the names that some snapshots mention. `prefixes` are those of dynamic queues."""
        tables = {table: mentioned_names(source, snapshots, table) for table in NAMING_COLUMNS}

        def values(column: str, *of: Table) -> list[str]:
            return [value for table in of for value in tables[table.name][column].to_pylist()]

        qmgrs = frozenset(
            values(c.QMGR, QUEUE_MANAGERS, QUEUES, TOPICS, SUBSCRIPTIONS, CLUSTER_CHANNELS)
        )
        profiles = values(c.PROFILE, AUTHORITIES)
        groups = values(c.QSGNAME, QUEUE_MANAGERS)
        listed = {"", *qmgrs, *profiles, *groups, *values(c.QUEUE, QUEUES, QUEUE_STATUS)}

        subscriptions = column_tuples(tables[SUBSCRIPTIONS.name], c.TOPICSTR, c.WSCHEMA)

        char_patterns = {text for text, schema in subscriptions if schema == WildcardSchema.CHAR}
        level_patterns = {text for text, schema in subscriptions if schema != WildcardSchema.CHAR}
        # The tree cannot match single characters, so it gets only those patterns' literal parts.
        topic_strings = set(values(c.TOPICSTR, TOPICS))
        topic_strings.update(map(_literal_parent, char_patterns))
        topic_strings.update(text for text in char_patterns if not _is_generic(text))
        return cls(
            dynamic_prefixes=tuple(prefixes),
            qmgrs=qmgrs,
            listed=frozenset(name.upper() for name in listed),
            profiles=tuple(name for name in profiles if _is_generic(name) and name != "**"),
            topics=TopicClasses(topic_strings, level_patterns),
            char_patterns=tuple(filter(_is_generic, char_patterns)),
        )

    @property
    def queue_names(self) -> list[str]:
        """The placeholders for queue names that no snapshot mentions."""
        return [OTHER_QUEUE, *(f"{prefix}*" for prefix in self.dynamic_prefixes)]

    @property
    def topic_names(self) -> list[str]:
        """The topic strings to plan if the real ones are not known yet."""
        return list(dict.fromkeys([*self.topics.names(), *self._topic_examples.values()]))

    def topic_like(self, topic: str) -> str:
        """Return one of `topic_names` that is routed like a string that `of` has left unchanged."""
        return self._topic_examples.get(self.topics.matches(topic, self.char_patterns), topic)

    @cached_property
    def _topic_examples(self) -> dict[_Matches, str]:
        return self.topics.examples(self.char_patterns) if self.char_patterns else {}

    def unknown_as(self, name: str) -> str:
        """Return the placeholder for a queue name on a queue manager that does not know it."""
        return dynamic_pattern(name, (*self.dynamic_prefixes, SYSTEM)) or OTHER_QUEUE

    def of(self, request: Request) -> Request:
        """Return the request of the class; the request itself if its names decide."""
        snapshot, qmgr, kind, name, object_qmgr, via, scope = request
        name = self._topic_class(name) if kind == ObjectType.TOPIC else self._queue_class(name)
        if not self._is_listed(object_qmgr):
            object_qmgr = OTHER_QMGR
        return Request(snapshot, qmgr, kind, name, object_qmgr, via, scope)

    def _is_listed(self, name: str) -> bool:
        # Scripts leave out SYSTEM queues, and a name in another case gets its own explanation.
        return name.upper() in self.listed or name.startswith(SYSTEM)

    def _queue_class(self, name: str) -> str:
        if self._is_listed(name):
            return name
        placeholder = self.unknown_as(name)
        if self.profiles and self._profiles_for(name) != self._profiles_for(placeholder):
            return name
        return placeholder

    def _profiles_for(self, name: str) -> list[str]:
        qualifier, _, _ = name.partition(".")
        return [
            profile
            for key in ("", qualifier)
            for profile in self._profiles_by_qualifier.get(key, ())
            if profile_matches(profile, name)
        ]

    def _topic_class(self, topic: str) -> str:
        placeholder = self.topics.of(topic)
        schema = WildcardSchema.CHAR.value
        for pattern in self.char_patterns:
            if topic_matches(pattern, schema, topic) != topic_matches(pattern, schema, placeholder):
                return topic
        return placeholder


def mentioned_names(source: TableSource, snapshots: Collection[str], table: str) -> pa.Table:
    """Return the distinct NAMING_COLUMNS of a table in some snapshots, with blanks for nulls."""
    names = NAMING_COLUMNS[table]
    rows = source.in_memory(table, c.SNAPSHOT_ID, sorted(snapshots), names=names)
    filled = pa.table({name: rows[name].fill_null("") for name in names})
    return filled.group_by(names).aggregate([])


def _matching_patterns(char_patterns: Iterable[str], topic: str) -> frozenset[str]:
    schema = WildcardSchema.CHAR.value
    return frozenset(pattern for pattern in char_patterns if topic_matches(pattern, schema, topic))


def _literal_parent(char_pattern: str) -> str:
    """Return the complete levels before a pattern's first wildcard: `a/b` for `a/b/c*/d`."""
    before_wildcard, _, _ = char_pattern.replace("?", "*").partition("*")
    parent, _, _ = before_wildcard.rpartition("/")
    return parent


def _is_generic(pattern: str) -> bool:
    return "*" in pattern or "?" in pattern
