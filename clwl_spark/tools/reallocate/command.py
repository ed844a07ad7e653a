"""`clwl reallocate`: reallocate the messages that are waiting when a channel stops."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, tzinfo
from typing import TYPE_CHECKING, Any

from clwl_spark.cli.base import flags
from clwl_spark.cli.base.options import Options, TableAccess, TextParts, flag
from clwl_spark.cli.base.runner import Common, execute
from clwl_spark.errors import UsageError

if TYPE_CHECKING:
    from clwl_spark.lakehouse.context import Context
    from clwl_spark.tools.reallocate.events import ChannelEvent
    from clwl_spark.tools.reallocate.reallocate import ReallocationSummary


@dataclass(frozen=True)
class ReallocateOptions(Options):
    qmgr: str | None = flag("--qmgr QM", "Queue manager whose channel stops.")
    channel: str | None = flag("--channel C", "Name of the cluster-sender channel that stops.")
    status: str | None = flag(
        "--status S", "New status of the channel, such as STOPPED or RETRYING."
    )
    at: str | datetime | None = flag(
        "--at T", "When the channel's status changed (ISO 8601 with Z or an offset)."
    )
    events: str | None = flag(
        "--events TABLE",
        "Simulate several channel status changes, read from this Delta table (a name in the lake, "
        "or a folder). Its columns qmgr, channel, status and at, and optionally since and "
        "backlog, mean the same as the options with those names.",
    )
    since: str | datetime | None = flags.waiting_since()
    backlog: int | None = flags.backlog()
    exit: str | None = flags.exit_function()

    def __post_init__(self) -> None:
        _single_event(self, UTC)

    def table_access(self) -> TableAccess:
        from clwl_spark.tables import OUTCOMES, ROUTED
        from clwl_spark.tools.reallocate.reallocate import REALLOCATION_TABLES

        return TableAccess(ROUTED, [x.name for x in REALLOCATION_TABLES], needs=OUTCOMES.name)


@dataclass(frozen=True, slots=True)
class ReallocationResult:
    """The counts of each event, and notes about opens that the lake could not identify."""

    summary: ReallocationSummary
    notes: Sequence[str]

    def to_json(self) -> dict[str, Any]:
        return self.summary.to_json()


def run(context: Context, options: ReallocateOptions) -> ReallocationResult:
    """Simulate how MQ reallocates a stopped channel's waiting messages, and store the results."""
    import structlog

    from clwl_spark.lakehouse.runs.stated_handles import own_opens_notes
    from clwl_spark.tools.reallocate.events import read_events
    from clwl_spark.tools.reallocate.reallocate import reallocate

    single = _single_event(options, context.zone)
    events = [single] if single else read_events(context.lake, str(options.events))
    summary = reallocate(context.lake, events, context.routed_rule_set())
    structlog.get_logger().info("reallocated", events=len(events), seconds=summary.seconds)
    return ReallocationResult(summary, own_opens_notes(context.lake))


def _single_event(options: ReallocateOptions, zone: tzinfo) -> ChannelEvent | None:
    """Return the channel status change that the options describe; None if --events is given."""
    from clwl_spark.time_options import option_micros, optional_micros
    from clwl_spark.tools.reallocate.events import ChannelEvent, check_waiting_options

    values = (options.qmgr, options.channel, options.status, options.at)
    if options.events is not None:
        if any(value is not None for value in values):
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
    if None in values:
        raise UsageError(
            "the channel status change to simulate is incomplete; specify all of --qmgr, "
            "--channel, --status and --at, or use --events"
        )
    qmgr, channel, status = (str(value) for value in values[:3])
    when = option_micros("--at", options.at or "")
    since = optional_micros("--since", options.since, zone)
    event = ChannelEvent(qmgr, channel, status.upper(), when, since, options.backlog)
    check_waiting_options(event.at, event.since, event.backlog)
    return event


def show(_context: Context, _options: ReallocateOptions, result: ReallocationResult) -> TextParts:
    from clwl_spark.tools.reallocate.screen import reallocation_notes, reallocation_table

    yield reallocation_table(result.summary)
    yield from (*reallocation_notes(result.summary), *result.notes)


def main(common: Common, options: ReallocateOptions) -> int:
    """Simulate how MQ reallocates waiting messages when a channel stops.

    This is a rehearsal. Each run starts from the real messages, and changes no other answer. To
    chain several stops and failed retries, use --events. The reallocations table keeps the last
    run for each queue manager.

    Use --since or --backlog to specify which messages are still waiting. Otherwise they are those
    that `clwl route --hops` found waiting, on any hop. In a lake without hops, they are inferred
    from the channel's XQMSGSA, or the time it went down. If the channel was running until then, no
    messages are waiting.

    [bold]Examples[/bold]

    clwl reallocate --qmgr QM1 --channel TO.QM2 --status STOPPED --at 2026-09-14T10:00:00Z

    clwl reallocate --qmgr QM1 --channel TO.QM2 --status STOPPED --at 2026-09-14T10:00Z --backlog 9

    clwl reallocate --lake build/lake --events channel_events
    """
    return execute(common, options, run, show)
