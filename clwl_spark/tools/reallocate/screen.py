"""The messages that stopped channels have reallocated, for a terminal."""

from collections.abc import Iterator
from typing import Final

from clwl_spark.cli.screen.terminal import Listing
from clwl_spark.tables.timestamps import format_timestamp, from_epoch_micros
from clwl_spark.tools.reallocate.reallocate import ReallocationSummary

_MAX_EVENTS: Final = 20


def reallocation_table(summary: ReallocationSummary) -> Listing:
    """Return a table of how many waiting messages the latest channel stops moved, with totals."""
    counts = ("waiting", "moved", "still_favoured", "failed", "not_eligible")
    numbers = [name.replace("_", " ") for name in counts]
    rows = []
    for result in summary.events[-_MAX_EVENTS:]:
        stop = result.event.what
        at = format_timestamp(from_epoch_micros(stop.at))
        cells = (f"{result.counts[name]:,}" for name in counts)
        rows.append((at, stop.qmgr, stop.channel, stop.status, *cells))
    if len(summary.events) > 1:
        totals = summary.to_json()
        cells = (f"{totals[name]:,}" for name in counts)
        rows.append((f"{len(summary.events):,} events", "", "", "", *cells))
    headings = ("at", "queue manager", "channel", "status", *numbers)
    return Listing(headings, rows, numbers, "Reallocation of waiting messages")


def reallocation_notes(summary: ReallocationSummary) -> list[str]:
    """Return notes on the first simulated channel stops, such as that no message was waiting."""
    lines = [result.note for result in summary.events if result.note]
    if len(lines) > _MAX_EVENTS:
        lines = [
            *lines[:_MAX_EVENTS],
            f"and notes on {len(lines) - _MAX_EVENTS:,} more events; --json lists them all",
        ]
    lines += _in_doubt_notes(summary)
    return ["", *lines] if lines else []


def _in_doubt_notes(summary: ReallocationSummary) -> Iterator[str]:
    """Yield notes on the batches that MQ does not move because they are, or may be, in doubt."""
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
