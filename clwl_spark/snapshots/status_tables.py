"""Reject a table of channel status among MQ's own output, whatever its name.

Its rows are not MQSC, so it would be skipped, and a channel that is down would count as running.
"""

import re
from pathlib import PurePath
from typing import Final

from clwl_spark.errors import IngestError

NOT_COMBINED: Final = (
    "Tables cannot be combined with MQ's own output. Supply the status as the output of DISPLAY "
    "CHSTATUS(*) ALL or as scrapes, or the definitions as tables too"
)

_HEAD: Final = 1 << 16
_BINARY_TABLES: Final = (".parquet", ".xlsx", ".avro", ".orc")
# The first line of a CSV file, or of JSON lines. That of MQSC has a parenthesis or is a comment.
_HEADER: Final = re.compile(
    r"""\s*(?![*#])(?=[^\n]*(?:channel|chl))(?=[^\n]*stat(?:us|e))"""
    r"""(?:[\w ."'-]*(?:[,;|\t][\w ."'-]*){2,}\r?\n|\{[^{}\[\n]*\}\r?\n)""",
    re.IGNORECASE,
)
_STATUS: Final = re.compile(
    r"""[,;|\t"\n] *(?:MQCHS_)?(?:RUNNING|RETRYING|INACTIVE|STOPPED)\b""", re.IGNORECASE
)


def reject_binary_status_table(name: str) -> None:
    """Raise `IngestError` if a file's name, or that of its folder, suggests such a table."""
    path = PurePath(name.lower())
    if path.suffix in _BINARY_TABLES and "status" in path.parent.name + path.name:
        raise _error(name)


def reject_status_table(name: str, text: str) -> None:
    """Raise `IngestError` if a text has columns for a channel and its status, and such a row."""
    head = text[:_HEAD]
    if _HEADER.match(head) and _STATUS.search(head):
        raise _error(name)


def _error(name: str) -> IngestError:
    return IngestError(
        f"{name} is a table of channel status. {NOT_COMBINED}, with this one as "
        "channel_status.csv or .parquet. To do without that status, move the table"
    )
