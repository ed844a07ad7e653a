"""Read the date in a file's path. It must start with the year, because 01-02 is ambiguous."""

import re
from contextlib import suppress
from datetime import datetime
from typing import Final, NamedTuple

_TIME: Final = re.compile(
    r"(?<!\d)(20\d\d)(?:[-_./]|/month=)?(\d\d)(?:[-_./]|/day=)?(\d\d)"
    r"(?:[-_T. /]?([01]\d|2[0-3])[-_:.h]?([0-5]\d)(?:[-_:.m]?([0-5]\d))?(Z(?![A-Za-z]))?)?(?!\d)"
)
_DATED_FOLDER: Final = re.compile(rf"{_TIME.pattern}[^/]*$")


class PathTime(NamedTuple):
    """A time without a zone, which is midnight if the path has no time of day."""

    time: datetime
    has_clock: bool
    is_utc: bool = False


def path_time(path: str) -> PathTime | None:
    """Return the last date in a path, such as 2026-09-07, 2026/09/07 or 20260907_0600."""
    for *day, hour, minute, second, utc_mark in reversed(_TIME.findall(path)):
        with suppress(ValueError):
            stamp = f"{'-'.join(day)}T{hour or '00'}:{minute or '00'}:{second or '00'}"
            return PathTime(datetime.fromisoformat(stamp), bool(hour), bool(utc_mark))
    return None


def above_dated_folder(folder: str) -> str:
    """Return the parent of a folder that is named after a time; any other folder itself."""
    dated = _DATED_FOLDER.search(folder)
    return folder[: dated.start()].rpartition("/")[0] if dated else folder


def without_times(path: str) -> str:
    """Return the pattern that a path shares with the same file of other days."""
    return _TIME.sub("*", path)
