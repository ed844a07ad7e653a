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


@dataclass(frozen=True, slots=True)
class Acceptance:
    """Patterns of the form NAME or NAME@SENDER, in which * matches any characters.

    Attributes:
        patterns: those given for this change.
        inherited: those left in the file by earlier changes. They accept only that a name no
            longer exists, or that a gate already failed, so that a forgotten line does not hide
            a later fault.
    """

    patterns: Sequence[str] = ()
    inherited: Sequence[str] = ()

    def covers(self, put: Place, *, is_removed: bool = False) -> bool:
        """Return whether the change to a put is intended."""
        name = opened_name(put)
        texts = (name, f"{name}@{put.qmgr}")
        patterns = (*self.patterns, *(self.inherited if is_removed else ()))
        return any(x == name or fnmatchcase(texts["@" in x], x) for x in patterns)


def opened_name(put: Place) -> str:
    """Return the queue, topic string, queue manager or queue manager alias that a put names."""
    return put.object_qmgr if put.object_name == ANY_QUEUE else put.object_name


def patterns_in(file: Path) -> list[str]:
    """Read one pattern from each line. A # at the start or after a blank begins a comment."""
    try:
        lines = read_small_text(file).splitlines()
    except OSError as error:
        raise InputError(f"cannot read the accepted names in {file}: {error.strerror}") from error
    return [y for x in lines if (y := re.sub(r"(^|\s)#.*", "", x).strip())]
