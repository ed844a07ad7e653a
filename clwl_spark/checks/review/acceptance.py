"""The flows that a change is meant to stop or divert."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Final

from clwl_spark.errors import InputError
from clwl_spark.paths.model import ANY_QUEUE, Place
from clwl_spark.small_files import read_small_text

ACCEPT_FILE: Final = ".clwl-accept"

_PATTERN_LINE: Final = re.compile(r"(\*[@./]\S*|[^*].*)?[^\W_].*")
"""A line that names something. As in MQSC, a leading asterisk begins a comment, unless @ . or /
follows it. Rules and boxes have no letter or digit."""


@dataclass(frozen=True, slots=True)
class Acceptance:
    """Patterns of the form NAME[@SENDER][=QUEUE], in which * matches any characters.

    A pattern with =QUEUE accepts only that the puts now end on that queue.

    Attributes:
        patterns: those given for this change.
        inherited: those left in the file by earlier changes. They accept only that a name no
            longer exists, or that a gate already failed, so that a forgotten line does not hide
            a later fault.
    """

    patterns: Sequence[str] = ()
    inherited: Sequence[str] = ()

    def covers(self, put: Place, *, is_removed: bool = False, moved_to: str = "") -> bool:
        """Return whether the change to a put is intended."""
        name = opened_name(put)
        for x in (*self.patterns, *(self.inherited if is_removed else ())):
            text = f"{name}@{put.qmgr}" if "@" in x else name
            is_move = bool(moved_to) and "=" in x and _matches(f"{text}={moved_to}", x)
            if x == name or _matches(text, x) or is_move:
                return True
        return False


def _matches(text: str, pattern: str) -> bool:
    # Topic strings can contain the characters that are fnmatch's other wildcards.
    return fnmatchcase(text, pattern.replace("[", "[[]").replace("?", "[?]"))


def opened_name(put: Place) -> str:
    """Return the queue, topic string, queue manager or queue manager alias that a put names."""
    return put.object_qmgr if put.object_name == ANY_QUEUE else put.object_name


def patterns_in(file: Path) -> list[str]:
    """Read one pattern from each line. A # at the start or after a blank also begins a comment."""
    try:
        lines = read_small_text(file).splitlines()
    except OSError as error:
        raise InputError(f"cannot read the accepted names in {file}: {error.strerror}") from error
    stripped = (re.sub(r"(^|\s)#.*", "", x).strip() for x in lines)
    return [x for x in stripped if _PATTERN_LINE.fullmatch(x)]
