"""Take parts out of a text. A part that is missing is blank, or is left out."""

import re
from collections.abc import Mapping


def first_group(match: re.Match[str] | None) -> str:
    return match[1] if match else ""


def search_each(patterns: Mapping[str, re.Pattern[str]], text: str) -> dict[str, str]:
    """Return the first group of each pattern that occurs in a text, by the pattern's name."""
    return {name: found[1] for name, pattern in patterns.items() if (found := pattern.search(text))}


def first_word(text: str) -> str:
    return next(iter(text.split(maxsplit=1)), "")
