"""Write a number with its noun."""

import re
from typing import Final

_NOUNS: Final = "channel|choice|cluster|destination|host|instance|message|outcome|queue|route"
_VERBS: Final = {"": "", " are": " is", " have": " has"}
_PLURAL_OF_ONE: Final = re.compile(rf"(?<![^\s(])(1 (?:{_NOUNS}))s\b( are\b| have\b|)")


def counted(number: float, one: str, many: str = "") -> str:
    """Return "1 queue" or "1,200 queues". A fraction is rounded.

    `many` is needed unless it is `one` with an s, as in `counted(n, "put was", "puts were")`.
    """
    return f"{number:,.0f} {plural(round(number), one, many)}"


def plural(number: float, one: str, many: str = "") -> str:
    """Return the words that `counted` puts after a number."""
    return one if number == 1 else many or f"{one}s"


def with_singulars(text: str) -> str:
    """Correct "1 messages" and the like, in a text that SQL has put together."""
    return _PLURAL_OF_ONE.sub(lambda match: match[1] + _VERBS[match[2]], text)
