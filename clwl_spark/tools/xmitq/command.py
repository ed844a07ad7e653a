"""`clwl xmitq`: each cluster-sender channel's transmission queue, or a simulated switch."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, tzinfo
from itertools import pairwise
from typing import TYPE_CHECKING, Any, Final

from clwl_spark.cli.base import flags
from clwl_spark.cli.base.options import REQUIRED, Options, TableAccess, TextParts, flag
from clwl_spark.cli.base.runner import Common, execute
from clwl_spark.errors import UsageError
from clwl_spark.rows import json_list

if TYPE_CHECKING:
    from clwl_spark.lakehouse.context import Context
    from clwl_spark.tools.xmitq.associations import Association
    from clwl_spark.tools.xmitq.switch import SwitchRequest, SwitchSummary

_SWITCH: Final = "Simulate a transmission queue switch"
Interruption = tuple[str | datetime, str | datetime | None]
"""When the channel stops during a switch, and when it restarts (None if it does not)."""


def _split_interruptions(texts: Sequence[str]) -> list[Interruption]:
    """Split the `STOP[/RESTART]` values of --interrupt into a channel's (stop, restart) times."""
    periods = (x.partition("/") for x in texts)
    return [(stop, restart if slash else None) for stop, slash, restart in periods]


@dataclass(frozen=True)
class XmitqOptions(Options):
    qmgr: str = flag(
        "--qmgr QM", "Queue manager whose cluster-sender channels to show.", default=REQUIRED
    )
    snapshot: str | None = flags.snapshot_name()
    channel: str | None = flag("--channel C", "Show only this cluster-sender channel.")
    start_at: str | datetime | None = flag(
        "--start-at T",
        "Simulate starting --channel at this timestamp, which switches it to its new transmission "
        "queue (ISO 8601 with Z or an offset).",
        panel=_SWITCH,
    )
    stop_at: str | datetime | None = flag(
        "--stop-at T",
        "With --start-at: the earlier time at which the channel stopped (ISO 8601 with Z or an "
        "offset). Between the two times, MQ reallocates its waiting messages to other channels.",
        panel=_SWITCH,
    )
    interrupt: Sequence[Interruption] = flag(
        "--interrupt T[/T]",
        "After --start-at, MQ moves the channel's waiting messages to its new transmission queue. "
        "Simulate the channel stopping during that move, at this time, such as "
        "2026-09-14T08:00:05Z. To restart it too, add a slash and the restart time. May be "
        "repeated.",
        default=(),
        panel=_SWITCH,
        parse=_split_interruptions,
    )
    moves_per_second: int = flag(
        "--moves-per-second N",
        "With --start-at: how many messages per second MQ is assumed to move from the old "
        "transmission queue to the new one.",
        default=10_000,
        panel=_SWITCH,
    )
    balanced_per_second: int = flag(
        "--balanced-per-second N",
        "With --stop-at or --interrupt: how many waiting messages per second MQ is assumed to "
        "examine, to reallocate them to other channels while this one is stopped.",
        default=10_000,
        panel=_SWITCH,
    )
    batch: int = flag(
        "--batch N",
        "With --start-at: how many messages MQ is assumed to move to the new transmission queue "
        "in each unit of work.",
        default=50,
        panel=_SWITCH,
    )
    since: str | datetime | None = flags.waiting_since()
    backlog: int | None = flags.backlog()

    def __post_init__(self) -> None:
        if self.start_at is None and (self.stop_at or self.interrupt):
            raise UsageError(
                "--stop-at and --interrupt only apply when you simulate a channel's switch to a "
                "new transmission queue; add --start-at"
            )
        if self.start_at is None and (self.since, self.backlog) != (None, None):
            raise UsageError(
                "--since and --backlog only apply when you simulate a channel's switch to a new "
                "transmission queue; add --start-at"
            )
        if self.start_at is not None and self.channel is None:
            raise UsageError("--start-at simulates starting one channel; name it with --channel")
        rates = (self.moves_per_second, self.balanced_per_second, self.batch)
        if not all(1 <= x < 2**63 for x in rates):
            raise UsageError(
                "--moves-per-second, --balanced-per-second and --batch must be at least 1 and "
                "below 2^63"
            )

    def table_access(self) -> TableAccess:
        from clwl_spark.tables import ROUTED, SNAPSHOTS, SWITCHED_MESSAGES, SWITCHES

        if self.start_at is None:
            return TableAccess(needs=SNAPSHOTS.name)
        return TableAccess(ROUTED, [SWITCHES.name, SWITCHED_MESSAGES.name], needs=SNAPSHOTS.name)


@dataclass(frozen=True, slots=True)
class XmitqResult:
    """The current and next transmission queue of a queue manager's cluster-sender channels."""

    qmgr: str
    snapshot_id: str
    channels: Sequence[Association]

    def to_json(self) -> list[dict[str, Any]]:
        return json_list(self.channels)


@dataclass(frozen=True, slots=True)
class SwitchResult:
    """A simulated switch, with its steps as sentences."""

    summary: SwitchSummary
    steps: Sequence[str]

    def to_json(self) -> dict[str, Any]:
        return {**self.summary.to_json(), "steps": list(self.steps)}


def run(context: Context, options: XmitqOptions) -> XmitqResult | SwitchResult:
    """Return the transmission queue of each cluster-sender channel of a queue manager.

    With --start-at, simulate one channel's switch to its new transmission queue instead, and store
    and return the result.
    """
    from clwl_spark.snapshots.views import UnknownQueueManagerError
    from clwl_spark.tools.xmitq.associations import read_associations

    snapshot_id = context.snapshot(options.snapshot)
    channels = read_associations(context.lake, options.qmgr, snapshot_id)
    if options.channel is not None:
        names = sorted({association.channel for association in channels})
        if options.channel not in names:
            raise UnknownQueueManagerError(
                f"{options.qmgr} has no cluster-sender channel '{options.channel}' in snapshot "
                f"{snapshot_id}; choose one of its channels ({', '.join(names[:8]) or 'none'})"
            )
        channels = [sender for sender in channels if sender.channel == options.channel]
    if options.start_at is None:
        return XmitqResult(options.qmgr, snapshot_id, channels)
    return _run_switch(context, options, snapshot_id, channels)


def _run_switch(
    context: Context, options: XmitqOptions, snapshot_id: str, channels: Sequence[Association]
) -> SwitchResult:
    from clwl_spark.tools.xmitq.associations import shared_xmitq_warnings
    from clwl_spark.tools.xmitq.switch import describe_switch, simulate_switch

    pending = next((x for x in channels if x.pending), None)
    if pending is None:
        raise UsageError(
            f"there is no transmission queue switch to simulate: channel {options.channel} will "
            f"keep using {channels[0].current or channels[0].next} in snapshot {snapshot_id}; "
            "remove --start-at"
        )
    summary = simulate_switch(
        context.lake,
        _switch_request(options, snapshot_id, pending, context.zone),
        context.routed_rule_set(),
    )
    warnings = shared_xmitq_warnings([pending])
    return SwitchResult(summary, [str(pending.text), *describe_switch(summary), *warnings])


def _switch_request(
    options: XmitqOptions, snapshot_id: str, association: Association, zone: tzinfo
) -> SwitchRequest:
    from clwl_spark.tables.timestamps import optional_epoch_micros, to_epoch_micros
    from clwl_spark.time_options import optional_micros, parse_time_option
    from clwl_spark.tools.reallocate.events import check_waiting_options
    from clwl_spark.tools.xmitq.steps import Pace
    from clwl_spark.tools.xmitq.switch import SwitchRequest

    start = parse_time_option("--start-at", options.start_at or "")
    stop = parse_time_option("--stop-at", options.stop_at) if options.stop_at else None
    if stop is not None and stop > start:
        raise UsageError(
            "--stop-at is after --start-at, but the channel must stop before it restarts. "
            "Specify an earlier --stop-at"
        )
    since = optional_micros("--since", options.since or None, zone)
    check_waiting_options(to_epoch_micros(stop or start), since, options.backlog)
    return SwitchRequest(
        qmgr=options.qmgr,
        snapshot_id=snapshot_id,
        association=association,
        pace=Pace(to_epoch_micros(start), options.moves_per_second, options.batch),
        interruptions=_parse_interruptions(options.interrupt, start),
        stopped_at=optional_epoch_micros(stop),
        rebalanced_per_second=options.balanced_per_second,
        since=since,
        backlog=options.backlog,
    )


def _parse_interruptions(
    periods: Sequence[Interruption], start: datetime
) -> tuple[tuple[int, int | None], ...]:
    from clwl_spark.tables.timestamps import optional_epoch_micros, to_epoch_micros
    from clwl_spark.time_options import parse_time_option

    pairs: list[tuple[int, int | None]] = []
    for stop, again in periods:
        text = stop if again is None else f"{stop}/{again}"
        begin = parse_time_option("--interrupt", stop)
        end = None if again is None else parse_time_option("--interrupt", again)
        if begin < start or (end is not None and end <= begin):
            raise UsageError(
                f"invalid --interrupt {text}: the stop must not be before --start-at, and "
                "the restart must be after the stop"
            )
        pairs.append((to_epoch_micros(begin), optional_epoch_micros(end)))
    pairs.sort(key=lambda pair: pair[0])
    for (_, earlier), (later, _) in pairwise(pairs):
        if earlier is None or earlier > later:
            raise UsageError(
                "two --interrupt periods overlap; each must end before the next begins"
            )
    return tuple(pairs)


def show(
    _context: Context, _options: XmitqOptions, result: XmitqResult | SwitchResult
) -> TextParts:
    from clwl_spark.tools.xmitq.screen import render_switch, render_xmitq_channels

    if isinstance(result, SwitchResult):
        yield from render_switch(result.summary, result.steps)
    else:
        yield from render_xmitq_channels(result.qmgr, result.snapshot_id, result.channels)


def main(common: Common, options: XmitqOptions) -> int:
    """Show which transmission queue each channel uses now and after its next start.

    With --start-at, simulate the switch to the new transmission queue, for both waiting and later
    messages. Results go to the switches and switched_messages tables. Use --since or --backlog to
    specify which messages are waiting; otherwise they are the same as in `clwl reallocate`.

    [bold]Examples[/bold]

    clwl xmitq --lake build/lake --qmgr QM1

    clwl xmitq --lake build/lake --qmgr QM1 --channel TO.QM2 --start-at 2026-09-14T10:00:00Z
    """
    return execute(common, options, run, show)
