"""Topic strings: their validation, their ancestors, and which wildcards match."""

import re
from collections.abc import Iterator, Sequence
from functools import lru_cache
from typing import Final

import pandas as pd
from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import UsageError
from clwl_spark.mq.vocabulary import WildcardSchema
from clwl_spark.tables import columns as c

# MERGED topic_strings:
# Topic strings: which are above others, and which wildcards match.
#
# Source: SEMANTICS 9, P17, P19.


PATTERN: Final = "pattern"
STEM: Final = "stem"
BLOCKED_LEVELS: Final = "blocked_levels"
_CHARACTERS: Final = {"*": ".*", "?": "."}
"""Wildcards of WSCHEMA(CHAR) as regular expressions."""


def topic_matches(pattern: str, wschema: str, topic: str, blocked_levels: int = 0) -> bool:
    """Whether a subscription's topic string matches.

    Args:
        pattern: the subscription's string.
        wschema: CHAR: `*` is any run of characters and `?` one, a `/` like any other. TOPIC: `+`
            is one level, and `#` any number of them, also none.
        topic: the publication's string.
        blocked_levels: the levels of the deepest topic with WILDCARD(BLOCK) at or above it. A
            pattern with a wildcard in these levels does not match.

    Source: SEMANTICS 9, P19.
    """
    levels = pattern.split("/")
    if wschema == WildcardSchema.CHAR.value:
        is_blocked = any(x in level for level in levels[:blocked_levels] for x in _CHARACTERS)
        return not is_blocked and _by_characters(pattern).fullmatch(topic) is not None
    is_blocked = any(level in ("+", "#") for level in levels[:blocked_levels])
    return not is_blocked and _levels_match(levels, topic.split("/"))


def matching(published: DataFrame, subscriptions: DataFrame, on: Sequence[str]) -> DataFrame:
    """The pairs of a publication and a subscription whose pattern matches its topic string.

    A pattern is tried only on strings that begin with its levels before the first wildcard: there
    may be as many subscriptions as strings.

    Args:
        published: (object_name = topic string, ...); may have `blocked_levels`.
        subscriptions: (pattern, wschema, ...).
        on: the columns that both have, and that are equal in a pair.
    """
    above = published.withColumn(STEM, F.explode(ancestors(stem_of(c.OBJECT_NAME))))
    pairs = above.join(subscriptions.withColumn(STEM, stem_of(PATTERN)), [*on, STEM]).drop(STEM)
    return pairs.mapInPandas(_matching_rows, pairs.schema)


def stem_of(column: str) -> Column:
    """A string's levels before the first that may have a wildcard, with a `/` before each.

    So '' is the stem of what begins with a wildcard, and among the `ancestors` of any stem.
    """
    return F.regexp_replace(F.concat(F.lit("/"), F.col(column)), "(?s)/[^/]*[+#*?].*", "")


def ancestors(topic: Column) -> Column:
    """The topic string and its ancestors by `/` levels; '' is one of '/a', not of 'a'."""
    levels = F.split(topic, "/")
    return F.transform(
        F.sequence(F.lit(1), F.size(levels)),
        lambda n: F.concat_ws("/", F.slice(levels, F.lit(1), n)),
    )


@lru_cache(maxsize=1024)
def _by_characters(pattern: str) -> re.Pattern[str]:
    parts = (_CHARACTERS.get(x) or re.escape(x) for x in pattern)
    return re.compile("".join(parts), re.DOTALL)


def _levels_match(pattern: list[str], levels: list[str]) -> bool:
    reachable = {0}
    for part in pattern:
        if part == "#":
            reachable = set(range(min(reachable), len(levels) + 1)) if reachable else set()
        else:
            reachable = {
                at + 1 for at in reachable if at < len(levels) and part in ("+", levels[at])
            }
    return len(levels) in reachable


def _matching_rows(frames: Iterator[pd.DataFrame]) -> Iterator[pd.DataFrame]:
    for frame in frames:
        names = (PATTERN, c.WSCHEMA, c.OBJECT_NAME, BLOCKED_LEVELS)
        pairs = zip(*(frame[x] for x in names if x in frame), strict=True)
        yield frame[[topic_matches(*pair) for pair in pairs]]


# MERGED strings:
# What is a topic string to publish to, and what a subscription's string covers.


LONGEST: Final = 10_240
_WILDCARDS: Final = ("+", "#")


def check_topic_string(text: str) -> None:
    """Refuse what nothing can be published to.

    Raises:
        UsageError: blank, longer than MQ's 10,240 characters, with a null character, or with a
            level that is a wildcard (SEMANTICS P19: `+` and `#`; `*` is plain text).
    """
    fault = None
    if not text.strip():
        fault = "it is blank"
    elif len(text) > LONGEST:
        fault = f"it has {len(text)} characters, and the limit is {LONGEST}"
    elif "\0" in text:
        fault = "it contains a null character"
    elif wild := next((level for level in text.split("/") if level in _WILDCARDS), None):
        fault = f"the wildcard '{wild}' is allowed only in subscriptions"
    if fault is not None:
        shown = text if len(text) <= 60 else f"{text[:57]}..."  # noqa: PLR2004
        raise UsageError(
            f"{shown!r} is not a valid topic string: {fault}. Use a string such as news/sport"
        )


def reaching(topics: DataFrame, subscriptions: DataFrame, on: Sequence[str]) -> DataFrame:
    """The pairs of a topic and a subscription whose pattern can match the topic or below.

    Only those are tried of which one begins with the other, as far as they have no wildcard.

    Args:
        topics: (topicstr, ...).
        subscriptions: (pattern, wschema, ...).
        on: the columns that both have, and that are equal in a pair.
    """
    topic, pattern, key = stem_of(c.TOPICSTR), stem_of(PATTERN), [*on, STEM]
    above = topics.withColumn(STEM, F.explode(ancestors(topic)))
    from_above = above.join(subscriptions.withColumn(STEM, pattern), key)
    below = subscriptions.withColumn(STEM, F.explode(ancestors(pattern)))
    from_below = topics.withColumn(STEM, topic).join(below.where(F.col(STEM) != pattern), key)
    pairs = from_above.unionByName(from_below).drop(STEM)
    return pairs.mapInPandas(_reaching_rows, pairs.schema)


def reaches_below(pattern: str, wschema: str, topic: str) -> bool:
    """Whether a subscription's string can match a topic string, or one below it.

    By levels it does where its levels up to the topic's are the topic's or `+`, or a `#` comes
    before they end. So `/a/b`, `/a/+/c` and `#` reach `/a`; `/b/#` and, being above it, `/` do not.
    By characters it does where it matches the topic, or what begins with the topic and a `/`.

    Source: Hughson's deck, "Pub/Sub Cluster Architecture 2"; SEMANTICS P19.
    """
    if wschema == WildcardSchema.CHAR.value:
        return topic_matches(pattern, wschema, topic) or _can_begin(pattern, f"{topic}/")
    levels, given = pattern.split("/"), topic.split("/")
    compared = min(levels.index("#"), len(given)) if "#" in levels else len(given)
    return len(levels) >= compared and all(
        x in ("+", y) for x, y in zip(levels[:compared], given[:compared], strict=True)
    )


def _can_begin(pattern: str, start: str) -> bool:
    """Whether a pattern by characters matches anything that begins so."""
    places = _behind_stars(pattern, {0})
    for character in start:
        onward = {
            at if pattern[at] == "*" else at + 1
            for at in places
            if at < len(pattern) and pattern[at] in ("*", "?", character)
        }
        places = _behind_stars(pattern, onward)
    return bool(places)


def _behind_stars(pattern: str, places: set[int]) -> set[int]:
    """The places, and those behind the `*` at them, which may match nothing."""
    reached = set(places)
    for at in places:
        end = at
        while end < len(pattern) and pattern[end] == "*":
            end += 1
            reached.add(end)
    return reached


def _reaching_rows(frames: Iterator[pd.DataFrame]) -> Iterator[pd.DataFrame]:
    for frame in frames:
        pairs = zip(*(frame[x] for x in (PATTERN, c.WSCHEMA, c.TOPICSTR)), strict=True)
        yield frame[[reaches_below(*pair) for pair in pairs]]
