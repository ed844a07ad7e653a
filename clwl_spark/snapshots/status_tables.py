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


def reject_binary_status_table(name: str, content: bytes) -> None:
    """Raise `IngestError` if a binary table's name, folder or content suggests channel status."""
    path = PurePath(name.lower())
    if path.suffix not in _BINARY_TABLES:
        return
    # Parquet stores each column's least and greatest value without compression.
    has_status = re.search(rb"RUNNING|RETRYING|INACTIVE|STOPPED", content)
    has_channel = re.search(rb"channel|chl", content, re.IGNORECASE)
    if "status" in path.parent.name + path.name or (has_status and has_channel):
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
