"""Find the OAM profile that decides the authorities for an object.

Source: MQ, security, "OAM generic profiles" and "Profile priorities".
"""

import re
from collections.abc import Iterable, Sequence
from functools import lru_cache
from typing import Final

_ANY_QUALIFIERS: Final = "**"
_TOKEN: Final = re.compile(r"\*\*|[*?]|.", re.DOTALL)
_WILDCARD_RANKS: Final = {"?": 1, "*": 2, "**": 3}
"""Higher is less specific. A literal character is 0, and the end of a profile is highest."""

_END_RANK: Final = 4


@lru_cache(maxsize=1 << 14)
def profile_matches(profile: str, name: str) -> bool:
    """Return whether an authority profile applies to an object of this name.

    `?` stands for one character, `*` for any number of them within a qualifier or for one whole
    qualifier, and `**` for any number of qualifiers.
    """
    return _qualifiers_match(profile.split("."), name.split("."))


def _qualifiers_match(profile: Sequence[str], name: Sequence[str]) -> bool:
    if not profile:
        return not name
    first, *rest = profile
    if first == _ANY_QUALIFIERS:
        return any(_qualifiers_match(rest, name[skipped:]) for skipped in range(len(name) + 1))
    if not name or not _qualifier_pattern(first).fullmatch(name[0]):
        return False
    return _qualifiers_match(rest, name[1:])


@lru_cache(maxsize=1 << 12)
def _qualifier_pattern(qualifier: str) -> re.Pattern[str]:
    """Compile a dot-separated part of an authority profile. A lone `*` cannot match nothing."""
    if qualifier == "*":
        return re.compile(".+")
    wildcards = {"*": ".*", "?": "."}
    return re.compile("".join(wildcards.get(sign, re.escape(sign)) for sign in qualifier))


def most_specific_profile(profiles: Iterable[str], name: str) -> str | None:
    """Return the most specific authority profile that matches an object name, or None.

    Profiles are compared from left to right: where they differ, a character wins over `?`, which
    wins over `*`, which wins over `**`.
    """
    matching = [profile for profile in profiles if profile_matches(profile, name)]
    return min(matching, key=profile_generality, default=None)


def profile_generality(profile: str) -> tuple[tuple[int, ...], str]:
    """Return a sort key that puts the most specific authority profile first."""
    ranks = [_WILDCARD_RANKS.get(token, 0) for token in _TOKEN.findall(profile)]
    return (*ranks, _END_RANK), profile
