"""Recognize the marker, checksum and temporary files that exporters leave next to their data."""

import re
from pathlib import Path, PurePath
from typing import Final

_WORK_FOLDERS: Final = frozenset({"_temporary", "_spark_metadata"})
# Suffixes match only in lower case, because a dump can be named after a queue manager QM.TMP.
_NEVER_DATA: Final = re.compile(
    r"_SUCCESS|_(started|committed)_\w+|_(common_)?metadata|.*_\$folder\$"
    r"|(MD5|SHA\d+)SUMS(\.txt)?|.*\.(crc|cksum|(md5|sha\d+)(sum)?)"
    r"|.*\.(tmp|temp|part|partial|filepart|crdownload|inprogress|swp|_COPYING_)|~\$.*"
    r"|Thumbs\.db|desktop\.ini"
)
_UNFINISHED: Final = re.compile(
    r".*\.(tmp|temp|part|partial|filepart|crdownload|_COPYING_|inprogress(\.[-\w]+)?)"
)
_FLAG: Final = re.compile(r"(.*\.|_)?(done|ok|ready|success|complete|trg|lock)", re.IGNORECASE)
_MAX_FLAG_BYTES: Final = 48
"""Some sites rename a finished export to NAME.done, so a flag must also be too short for data."""
_STANDARD_ERROR: Final = re.compile(r".*\.(err|errors?|stderr)|stderr", re.IGNORECASE)
"""A script leaves such a file empty if its command has succeeded."""


def is_marker(name: PurePath, content: Path) -> bool:
    """Return whether a file holds no input. `name` is its path within a folder or an archive."""
    needs_size = _FLAG.fullmatch(name.name) or _STANDARD_ERROR.fullmatch(name.name)
    size = content.stat().st_size if needs_size and content.is_file() else None
    return is_marker_of_size(name, size)


def is_marker_of_size(name: PurePath, size: int | None) -> bool:
    """Return whether a file holds no input. Without a `size`, it is not taken for a flag."""
    if _WORK_FOLDERS.intersection(name.parts) or _NEVER_DATA.fullmatch(name.name):
        return True
    if size == 0 and _STANDARD_ERROR.fullmatch(name.name):
        return True
    return bool(_FLAG.fullmatch(name.name)) and size is not None and size <= _MAX_FLAG_BYTES


def is_unfinished(name: PurePath) -> bool:
    """Return whether an exporter or a copy is still writing a file, or has failed while it did."""
    is_staged = any(
        part == "_temporary" or part.startswith(".spark-staging") for part in name.parts
    )
    return is_staged or bool(_UNFINISHED.fullmatch(name.name))
