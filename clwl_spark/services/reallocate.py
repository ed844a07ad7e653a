"""Reallocate the messages that are waiting when a channel stops."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Final

import structlog

from clwl_spark.analyses.reallocate import reallocate as study
from clwl_spark.analyses.reallocate.events import ChannelEvent, check_who_waits, read_events
from clwl_spark.errors import UsageError
from clwl_spark.pipeline.ledger.run_record import own_opens, own_opens_notes
from clwl_spark.services.context import Context, TableAccess
from clwl_spark.tables import OUTCOMES, ROUTED
from clwl_spark.time_options import Moment, micros_if, micros_of

FOOTPRINT: Final = TableAccess(ROUTED, [x.name for x in study.WRITTEN], needs=OUTCOMES.name)


@dataclass(frozen=True, slots=True)
class ReallocateOptions:
    """One channel event, or a table of `events`. The fields are those of `clwl reallocate`."""

    qmgr: str | None = None
    channel: str | None = None
    status: str | None = None
    at: Moment | None = None
    events: str | None = None
    since: Moment | None = None
    backlog: int | None = None

    def __post_init__(self) -> None:
        _single_event(self)


@dataclass(frozen=True, slots=True)
class ReallocationResult:
    """The counts of each event, and notes about opens that the lake could not identify."""

    summary: study.ReallocationSummary
    notes: Sequence[str]

    def to_json(self) -> dict[str, Any]:
        """Return the document of `clwl reallocate --json`."""
        return self.summary.to_json()


def reallocate(context: Context, options: ReallocateOptions) -> ReallocationResult:
    """Choose a new route for each waiting message, and store the results in the lake."""
    single = _single_event(options)
    events = [single] if single else read_events(context.lake, str(options.events))
    summary = study.reallocate(context.lake, events, context.routed_by())
    structlog.get_logger().info("reallocated", events=len(events), seconds=summary.seconds)
    return ReallocationResult(summary, own_opens_notes(own_opens(context.lake)))


def _single_event(options: ReallocateOptions) -> ChannelEvent | None:
    """Return the event that the options describe, or None if they name a table of events."""
    words = (options.qmgr, options.channel, options.status, options.at)
    if options.events is not None:
        if any(word is not None for word in words):
            raise UsageError(
                "--events cannot be combined with --qmgr, --channel, --status or --at; "
                "remove those options"
            )
        if options.since is not None or options.backlog is not None:
            raise UsageError(
                "--since and --backlog cannot be combined with --events; add since or "
                "backlog columns to the events table instead"
            )
        return None
    if None in words:
        raise UsageError(
            "the channel status change to simulate is incomplete; specify all of --qmgr, "
            "--channel, --status and --at, or use --events"
        )
    qmgr, channel, status = (str(word) for word in words[:3])
    when = micros_of("--at", options.at or "")
    since = micros_if("--since", options.since)
    event = ChannelEvent(qmgr, channel, status.upper(), when, since, options.backlog)
    check_who_waits(event.at, event.since, event.backlog)
    return event
