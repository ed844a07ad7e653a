"""Tell a DISPLAY that MQ refused from one that found nothing: the first leaves a view unknown."""

import re
from collections.abc import Iterable, Iterator
from typing import Final

from clwl_spark.mq.read.records import (
    NOTHING_FOUND,
    SHOWN_TEXT,
    BrokenPiece,
    CommandFailure,
    DisplayObject,
    Event,
    Hint,
    OtherLine,
    RefusedDisplay,
    Script,
    SessionEnd,
    SessionStart,
    SkippedPiece,
)

_TABLES: Final = {
    word: table
    for table, words in {
        "queue_managers": "QMGR",
        "cluster_channels": "CLUSQMGR CHANNEL CHL",
        "channel_status": "CHSTATUS CHS STATUS",
        "queues": "QUEUE Q QCLUSTER QC QLOCAL QL QALIAS QA QREMOTE QR QMODEL QM",
        "topics": "TOPIC TCLUSTER",
        "subscriptions": "SUB",
    }.items()
    for word in words.split()
}
"""Object keyword of a DISPLAY, or kind of a displayed object -> topology table."""

_DISPLAY: Final = re.compile(r"(?<![A-Z0-9])DIS(?:PLAY)?\s+([A-Z]+)", re.IGNORECASE)
_DENIED: Final = re.compile(r"AMQ8(?:118|135|145|146|156|416)|CSQ901[67]E")
"""Not authorized, no connection to the queue manager, or no reply in time."""
_NOT_FOUND: Final = re.compile(r"AMQ8(?:147|420|464|884)|\bnot found\b", re.IGNORECASE)
_MISTYPED: Final = re.compile(r"AMQ8(?:405|426|427|569)|CSQ")
"""Syntax errors; on z/OS, also the follow-up messages of a command that found nothing."""
_EMPTY_REASONS: Final = frozenset({2085, 2425, 2428, 3065, 3200, 3338, 4032, 4097})
"""Reason codes for no such object, topic string, subscription, status, match, rule or channel."""
_SUMMARY: Final = 3008
"""MQRCCF_COMMAND_FAILED, which follows the reply that has the real reason."""
_REFUSED: Final = (
    "MQ refused the DISPLAY command, so clwl does not know which objects exist. Repeat it with "
    "authority to display them"
)


def with_refusals(events: Iterable[Event]) -> Iterator[Event]:
    """Add a reject and a `RefusedDisplay` after each failure that leaves a view unknown.

    A DEFINE or ALTER that failed is not reported: the queue manager does not have that change.
    """
    table: str | None = ""  # '' = the command is not shown; None = it is not a DISPLAY
    is_display = False
    for event in events:
        yield event
        if isinstance(event, CommandFailure):
            yield from _outcome(event, table, is_display=is_display)
        elif isinstance(event, Script):
            match = _DISPLAY.match(event.text)
            table, is_display = _TABLES.get(match[1].upper(), "") if match else None, bool(match)
        elif isinstance(event, OtherLine | Hint) and (match := _DISPLAY.search(event.text)):
            table, is_display = _TABLES.get(match[1].upper(), ""), False
        elif isinstance(event, DisplayObject) and not is_display:
            table = _TABLES.get(event.kind.upper(), "")
        elif isinstance(event, SessionEnd) or (isinstance(event, SessionStart) and not table):
            table, is_display = "", False


def _outcome(failure: CommandFailure, table: str | None, *, is_display: bool) -> Iterator[Event]:
    if table is None or failure.reason == _SUMMARY:
        return
    if failure.reason in _EMPTY_REASONS or (not failure.reason and _NOT_FOUND.search(failure.text)):
        if is_display or failure.reason or table:
            yield SkippedPiece(failure.line, NOTHING_FOUND)
    elif (
        failure.reason
        or _DENIED.search(failure.text)
        or (is_display and not _MISTYPED.search(failure.text))
    ):
        yield BrokenPiece(failure.line, failure.text[:SHOWN_TEXT], _REFUSED)
        yield RefusedDisplay(failure.line, table)
