"""The messages that stopped channels have reallocated, for a terminal."""

from collections.abc import Iterator
from typing import Final

from clwl_spark.cli.screen.terminal import Listing, row_of
from clwl_spark.mq.text.plurals import counted
from clwl_spark.rows import pick
from clwl_spark.tables.timestamps import format_micros
from clwl_spark.tools.reallocate.reallocate import ReallocationSummary

_MAX_EVENTS: Final = 20


def reallocation_table(summary: ReallocationSummary) -> Listing:
    counts = ("waiting", "moved", "still_favoured", "failed", "not_eligible")
    numbers = [name.replace("_", " ") for name in counts]
    rows = []
    for result in summary.events[-_MAX_EVENTS:]:
        stop = result.event.what
        at = format_micros(stop.at)
        cells = pick(result.counts, counts).values()
        rows.append(row_of(at, stop.qmgr, stop.channel, stop.status, *cells))
    if len(summary.events) > 1:
        totals = pick(summary.to_json(), counts).values()
        rows.append(row_of(f"{len(summary.events):,} events", "", "", "", *totals))
    headings = ("at", "queue manager", "channel", "status", *numbers)
    return Listing(headings, rows, numbers, "Reallocation of waiting messages")


def reallocation_notes(summary: ReallocationSummary) -> list[str]:
    lines = [result.note for result in summary.events if result.note]
    if more := lines[_MAX_EVENTS:]:
        lines[_MAX_EVENTS:] = [
            f"and notes on {counted(len(more), 'more event')}; --json lists them all"
        ]
    lines += _in_doubt_notes(summary)
    return ["", *lines] if lines else []


def _in_doubt_notes(summary: ReallocationSummary) -> Iterator[str]:
    # This has the messages in doubt by (queue manager, channel), as of its last stop that had any.
    in_doubt = {}
    for result in summary.events:
        count = result.reasons.get("IN_DOUBT")
        if count:
            in_doubt[result.event.what.sender] = count
    for (qmgr, channel), count in list(in_doubt.items())[:_MAX_EVENTS]:
        yield (
            f"Channel {channel} on {qmgr} is in doubt. "
            f"Messages that stay until it is resolved: {count:,}."
        )
    # None means that the channel's status did not report whether a batch is in doubt.
    if any(result.event.in_doubt is None for result in summary.events):
        yield "MQ does not move a batch that is in doubt: check INDOUBT in DISPLAY CHSTATUS."
