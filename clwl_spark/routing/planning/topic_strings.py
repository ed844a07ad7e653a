"""Topic strings: their validation, their ancestors, and which wildcards match.

Source: SEMANTICS 9, P17, P19.
"""

import re
from collections.abc import Iterable, Iterator, Sequence
from functools import lru_cache
from itertools import takewhile
from typing import Final

import pandas as pd
from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import UsageError
from clwl_spark.mq.vocabulary import WildcardSchema
from clwl_spark.tables import columns as c

PATTERN: Final = "pattern"
STEM: Final = "stem"
BLOCKED_LEVELS: Final = "blocked_levels"
_CHARACTERS: Final = {"*": ".*", "?": "."}
"""Wildcards of WSCHEMA(CHAR) as regular expressions."""
_WILDCARDS: Final = frozenset("+#")


def topic_matches(pattern: str, wschema: str, topic: str, blocked_levels: int = 0) -> bool:
    """Return whether a subscription's pattern matches a publication's topic string.

    Args:
        wschema: with CHAR, `*` is any run of characters and `?` is one, including `/`. With TOPIC,
            `+` is one level, and `#` is zero or more levels.
        blocked_levels: the depth of the deepest topic with WILDCARD(BLOCK) at or above the string.
            A pattern with a wildcard in these levels does not match.
    """
    levels = pattern.split("/")
    if wschema == WildcardSchema.CHAR.value:
        is_blocked = not _CHARACTERS.keys().isdisjoint("".join(levels[:blocked_levels]))
        return not is_blocked and _compile_char_pattern(pattern).fullmatch(topic) is not None
    is_blocked = not _WILDCARDS.isdisjoint(levels[:blocked_levels])
    return not is_blocked and _levels_match(levels, topic.split("/"))


def join_subscriptions(
    publications: DataFrame, subscriptions: DataFrame, on: Sequence[str]
) -> DataFrame:
    """Join publications with the subscriptions whose pattern matches their topic string.

    There may be as many subscriptions as strings. So a pattern is tried only on the strings that
    begin with its levels before the first wildcard.

    Args:
        publications: (object_name = topic string, ...), optionally with `blocked_levels`.
        subscriptions: (pattern, wschema, ...).
        on: other join columns.
    """
    publications = publications.withColumn(
        STEM, F.explode(ancestors(literal_prefix(c.OBJECT_NAME)))
    )
    subscriptions = subscriptions.withColumn(STEM, literal_prefix(PATTERN))
    pairs = publications.join(subscriptions, [*on, STEM]).drop(STEM)
    return pairs.mapInPandas(_filter_matching, pairs.schema)


def literal_prefix(column: str) -> Column:
    """Return a string's levels before its first possible wildcard, each preceded by `/`.

    The result is '' if the string begins with a wildcard, and '' is an ancestor of every prefix.
    """
    return F.regexp_replace(F.concat(F.lit("/"), F.col(column)), "(?s)/[^/]*[+#*?].*", "")


def ancestors(topic: Column) -> Column:
    """Return an array of a topic string and its ancestors. '' is one of '/a', but not of 'a'."""
    levels = F.split(topic, "/")
    return F.transform(
        F.sequence(F.lit(1), F.size(levels)),
        lambda depth: F.concat_ws("/", F.slice(levels, F.lit(1), depth)),
    )


@lru_cache(maxsize=1024)
def _compile_char_pattern(pattern: str) -> re.Pattern[str]:
    parts = (_CHARACTERS.get(character) or re.escape(character) for character in pattern)
    return re.compile("".join(parts), re.DOTALL)


def _levels_match(pattern: list[str], levels: list[str]) -> bool:
    # The numbers of levels that the pattern so far can have matched.
    depths = {0}
    for part in pattern:
        if part == "#":
            depths = set(range(min(depths), len(levels) + 1))
        else:
            depths = {
                depth + 1
                for depth in depths
                if depth < len(levels) and part in ("+", levels[depth])
            }
        if not depths:
            return False
    return len(levels) in depths


def _filter_matching(frames: Iterator[pd.DataFrame]) -> Iterator[pd.DataFrame]:
    for frame in frames:
        names = (PATTERN, c.WSCHEMA, c.OBJECT_NAME, BLOCKED_LEVELS)
        columns = [frame[name] for name in names if name in frame]
        yield frame[[topic_matches(*row) for row in zip(*columns, strict=True)]]


MAX_TOPIC_LENGTH: Final = 10_240


def check_topic_string(text: str) -> None:
    """Raise `UsageError` unless an application can publish to the topic string.

    It must not be blank or too long, or have a null character or a level that is `+` or `#`. A `*`
    is plain text (SEMANTICS P19).
    """
    fault = None
    if not text.strip():
        fault = "it is blank"
    elif len(text) > MAX_TOPIC_LENGTH:
        fault = f"it has {len(text)} characters, and the limit is {MAX_TOPIC_LENGTH}"
    elif "\0" in text:
        fault = "it contains a null character"
    elif wild := next((level for level in text.split("/") if level in _WILDCARDS), None):
        fault = f"the wildcard '{wild}' is allowed only in subscriptions"
    if fault is not None:
        excerpt = text if len(text) <= 60 else f"{text[:57]}..."  # noqa: PLR2004
        raise UsageError(
            f"{excerpt!r} is not a valid topic string: {fault}. Use a string such as news/sport"
        )


class TopicIndex:
    """Finds the topic strings at or below which a subscription's pattern can match.

    There may be as many topics as subscriptions. So a pair is tried only if the levels before the
    first wildcard of one begin with those of the other.
    """

    def __init__(self, topics: Iterable[str]) -> None:
        self._at: dict[tuple[str, ...], list[str]] = {}
        self._below: dict[tuple[str, ...], list[str]] = {}
        for topic in topics:
            levels = _literal_levels(topic)
            self._at.setdefault(levels, []).append(topic)
            for depth in range(len(levels)):
                self._below.setdefault(levels[:depth], []).append(topic)

    def reached_by(self, pattern: str, wschema: str) -> list[str]:
        levels = _literal_levels(pattern)
        candidates = list(self._below.get(levels, ()))
        for depth in range(len(levels) + 1):
            candidates += self._at.get(levels[:depth], ())
        return [topic for topic in candidates if reaches_below(pattern, wschema, topic)]


def _literal_levels(string: str) -> tuple[str, ...]:
    return tuple(takewhile(frozenset("+#*?").isdisjoint, string.split("/")))


def reaches_below(pattern: str, wschema: str, topic: str) -> bool:
    """Return whether a subscription's pattern can match a topic string, or one below it.

    With WSCHEMA(TOPIC), `/a/b`, `/a/+/c` and `#` reach `/a`, but `/b/#` and `/` do not. With
    WSCHEMA(CHAR), the pattern must match the topic, or a string that begins with it and a `/`.

    Source: Hughson's deck, "Pub/Sub Cluster Architecture 2"; SEMANTICS P19.
    """
    if wschema == WildcardSchema.CHAR.value:
        positions = first_positions(pattern)
        for character in f"{topic}/":
            positions = positions_after(pattern, positions, character)
        return bool(positions) or topic_matches(pattern, wschema, topic)
    parts = pattern.split("/")
    levels = topic.split("/")
    for part, level in zip(parts, levels, strict=False):
        if part == "#":
            return True
        if part not in ("+", level):
            return False
    return len(parts) >= len(levels)


def first_positions(pattern: str) -> frozenset[int]:
    """Return the positions in a WSCHEMA(CHAR) pattern that the empty string reaches."""
    return frozenset(_skip_stars(pattern, {0}))


@lru_cache(maxsize=4096)
def positions_after(pattern: str, positions: frozenset[int], character: str) -> frozenset[int]:
    """Advance by one character. The string matches if it reaches the pattern's length."""
    onward = set()
    for position in positions - {len(pattern)}:
        if pattern[position] == "*":
            onward.add(position)
        elif pattern[position] in ("?", character):
            onward.add(position + 1)
    return frozenset(_skip_stars(pattern, onward))


def _skip_stars(pattern: str, positions: set[int]) -> set[int]:
    """Extend positions in a wildcard pattern with those reached if each `*` matches nothing."""
    reached = set(positions)
    for position in positions:
        end = position
        while end < len(pattern) and pattern[end] == "*":
            end += 1
            reached.add(end)
    return reached
