"""Show the transmission queue of each cluster-sender channel, or simulate a switch."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from itertools import pairwise
from typing import Any

from clwl_spark.analyses.reallocate.events import check_who_waits
from clwl_spark.analyses.xmitq.associations import Association, associations, beside_sentences
from clwl_spark.analyses.xmitq.steps import Pace
from clwl_spark.analyses.xmitq.switch import (
    WRITTEN,
    SwitchRequest,
    SwitchSummary,
    simulate,
    step_sentences,
)
from clwl_spark.errors import UsageError
from clwl_spark.services.context import Context, TableAccess
from clwl_spark.snapshots.views import UnknownQueueManagerError
from clwl_spark.tables import ROUTED, SNAPSHOTS
from clwl_spark.tables.timestamps import micros
from clwl_spark.time_options import Moment, moment_of

Interruption = tuple[Moment, Moment | None]
"""When the channel stops during a switch, and when it restarts (None if it does not)."""


@dataclass(frozen=True, slots=True)
class XmitqOptions:
    """The options of `clwl xmitq`. Those after `start_at` apply only to a simulated switch."""

    qmgr: str
    snapshot: str | None = None
    channel: str | None = None
    start_at: Moment | None = None
    stop_at: Moment | None = None
    interrupt: Sequence[Interruption] = ()
    moves_per_second: int = 10_000
    balanced_per_second: int = 10_000
    batch: int = 50
    since: Moment | None = None
    backlog: int | None = None

    def __post_init__(self) -> None:
        _check(self)

    def footprint(self) -> TableAccess:
        """Return the tables that these options read and write."""
        if self.start_at is None:
            return TableAccess(needs=SNAPSHOTS.name)
        return TableAccess(ROUTED, [x.name for x in WRITTEN], needs=SNAPSHOTS.name)


@dataclass(frozen=True, slots=True)
class TransmissionQueues:
    """The current and next transmission queue of a queue manager's cluster-sender channels."""

    qmgr: str
    snapshot_id: str
    channels: Sequence[Association]

    def to_json(self) -> list[dict[str, Any]]:
        """Return the document of `clwl xmitq --json`."""
        return [x.to_json() for x in self.channels]


@dataclass(frozen=True, slots=True)
class SwitchResult:
    """A simulated switch, with its steps as sentences."""

    summary: SwitchSummary
    steps: Sequence[str]

    def to_json(self) -> dict[str, Any]:
        """Return the document of `clwl xmitq --start-at ... --json`."""
        return {**self.summary.to_json(), "steps": list(self.steps)}


def xmitq(context: Context, options: XmitqOptions) -> TransmissionQueues | SwitchResult:
    """List the channels. With `start_at`, simulate the pending switch and store it in the lake."""
    snapshot_id = context.snapshot(options.snapshot)
    channels = associations(context.lake, options.qmgr, snapshot_id)
    if options.channel is not None:
        channels = _of_channel(channels, options, snapshot_id)
    if options.start_at is None:
        return TransmissionQueues(options.qmgr, snapshot_id, channels)
    pending = next((x for x in channels if x.pending), None)
    if pending is None:
        raise UsageError(
            f"there is no transmission queue switch to simulate: channel {options.channel} will "
            f"keep using {channels[0].current or channels[0].next} in snapshot {snapshot_id}; "
            "remove --start-at"
        )
    summary = simulate(context.lake, _request(options, snapshot_id, pending), context.routed_by())
    steps = [*([pending.text] if pending.text else []), *step_sentences(summary)]
    return SwitchResult(summary, [*steps, *beside_sentences([(pending.channel, pending.beside)])])


def _check(options: XmitqOptions) -> None:
    if options.start_at is None and (options.stop_at or options.interrupt):
        raise UsageError(
            "--stop-at and --interrupt only apply when you simulate a channel's switch to a new "
            "transmission queue; add --start-at"
        )
    if options.start_at is None and (options.since, options.backlog) != (None, None):
        raise UsageError(
            "--since and --backlog only apply when you simulate a channel's switch to a new "
            "transmission queue; add --start-at"
        )
    if options.start_at is not None and options.channel is None:
        raise UsageError("--start-at simulates starting one channel; name it with --channel")
    if not all(
        1 <= x < 2**63
        for x in (options.moves_per_second, options.balanced_per_second, options.batch)
    ):
        raise UsageError(
            "--moves-per-second, --balanced-per-second and --batch must be at least 1 and "
            "below 2^63"
        )


def _of_channel(
    channels: list[Association], options: XmitqOptions, snapshot_id: str
) -> list[Association]:
    matching = [x for x in channels if x.channel == options.channel]
    if not matching:
        names = ", ".join(sorted({x.channel for x in channels})[:8]) or "none"
        raise UnknownQueueManagerError(
            f"{options.qmgr} has no cluster-sender channel '{options.channel}' in snapshot "
            f"{snapshot_id}; choose one of its channels ({names})"
        )
    return matching


def _request(options: XmitqOptions, snapshot_id: str, association: Association) -> SwitchRequest:
    start = moment_of("--start-at", options.start_at or "")
    stop = moment_of("--stop-at", options.stop_at) if options.stop_at else None
    if stop is not None and stop > start:
        raise UsageError(
            "--stop-at is after --start-at, but the channel must stop before it restarts. "
            "Specify an earlier --stop-at"
        )
    since = micros(moment_of("--since", options.since)) if options.since else None
    check_who_waits(micros(stop or start), since, options.backlog)
    return SwitchRequest(
        qmgr=options.qmgr,
        snapshot_id=snapshot_id,
        association=association,
        pace=Pace(micros(start), options.moves_per_second, options.batch),
        interruptions=_interruptions(options.interrupt, start),
        stopped_at=None if stop is None else micros(stop),
        rebalanced_per_second=options.balanced_per_second,
        since=since,
        backlog=options.backlog,
    )


def _interruptions(
    periods: Sequence[Interruption], start: datetime
) -> tuple[tuple[int, int | None], ...]:
    """Return the (stop, restart) pairs in order, in microseconds."""
    pairs: list[tuple[int, int | None]] = []
    for stop, again in periods:
        text = stop if again is None else f"{stop}/{again}"
        begin = moment_of("--interrupt", stop)
        end = None if again is None else moment_of("--interrupt", again)
        if begin < start or (end is not None and end <= begin):
            raise UsageError(
                f"invalid --interrupt {text}: the stop must not be before --start-at, and "
                "the restart must be after the stop"
            )
        pairs.append((micros(begin), None if end is None else micros(end)))
    pairs.sort(key=lambda pair: pair[0])
    for (_, earlier), (later, _) in pairwise(pairs):
        if earlier is None or earlier > later:
            raise UsageError(
                "two --interrupt periods overlap; each must end before the next begins"
            )
    return tuple(pairs)
