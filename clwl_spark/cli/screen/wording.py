"""Format names, counts and shares for sentences and tables."""

from typing import Final

from clwl_spark.cli.screen.terminal import printable
from clwl_spark.mq.text.plurals import plural

MAX_NAME_LENGTH: Final = 80
"""Names in sentences are cut here; MQ's have at most 48 characters, topic strings 10,240."""


def display_name(name: str | None, limit: int = MAX_NAME_LENGTH) -> str:
    """Return a name as printable text of at most `limit` characters, or "(blank)"."""
    if not name or not name.strip():
        return "(blank)"
    text = printable(name)
    return text if len(text) <= limit else f"{text[: limit - 1]}…"


def object_at_qmgr(object_name: str, object_qmgr: str) -> str:
    """Return "OBJECT at QMGR", or only the object if the open named no queue manager."""
    at = f" at {display_name(object_qmgr)}" if object_qmgr.strip() else ""
    return f"{display_name(object_name)}{at}"


def on_qmgr(name: str, qmgr: str | None) -> str:
    """Return "NAME on QMGR", or only the name if the queue manager is blank."""
    return f"{name} on {qmgr}" if qmgr else name


def format_count(number: float) -> str:
    return f"{number:,.0f}"


def counted_or_no(number: int, noun: str) -> str:
    """Return a number with its unit, such as "2 loops", or "no loops" for 0."""
    return f"{number or 'no'} {plural(number, noun)}"


def format_share(share: float) -> str:
    """Format a share from 0 to 1 in percent, without rounding it to 0% or to 100%."""
    if 0 < share < 0.001:  # noqa: PLR2004
        return "<0.1%"
    if 0.999 < share < 1:  # noqa: PLR2004
        return ">99.9%"
    return f"{share:.1%}"
