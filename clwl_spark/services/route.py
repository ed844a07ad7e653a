"""Route the messages that are waiting, once or continuously.

The algorithm, the exits and the other routing options are settings: see `Context.using`.
"""

import math
import time
from collections.abc import Callable, Generator, Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass
from typing import Any, Final, NamedTuple

import structlog

from clwl_spark.errors import ClwlError
from clwl_spark.paths.verdicts import Assessment, Verdict
from clwl_spark.pipeline import run
from clwl_spark.pipeline.hops.dispositions import (
    MOST_EXPECTED,
    DispositionCounts,
    count_dispositions,
)
from clwl_spark.pipeline.hops.following import HOP_TABLES, HopFollower, hop_figures
from clwl_spark.pipeline.ledger.lock import exclusively
from clwl_spark.pipeline.ledger.run_record import RunSummary
from clwl_spark.pipeline.ledger.staleness import StaleCause
from clwl_spark.pipeline.maintenance.restate import all_stale_causes, finish_restatement
from clwl_spark.pipeline.snapshots.listing import UncheckedSnapshotError
from clwl_spark.routing.hops import check_hops
from clwl_spark.services.context import Context, TableAccess
from clwl_spark.services.unchecked import gated_options, require_checked
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.spark.embedded import queries_released
from clwl_spark.spark.materialize import releasing
from clwl_spark.tables import MESSAGES, OUTCOMES, ROUTE_PLANS, SNAPSHOTS
from clwl_spark.tables.timestamps import moment_text

FIRST_HOP_ONLY: Final = Assessment(
    Verdict.UNKNOWN,
    "these counts cover only the first hop. `clwl route --hops 10` or `clwl report` shows whether "
    "messages arrive.",
)
"""The verdict of a run that has not counted final dispositions."""
_QUICK_ROWS: Final = {ROUTE_PLANS.name: 150, SNAPSHOTS.name: MOST_EXPECTED, OUTCOMES.name: 250_000}
"""Each plan's later hops take about 3 ms to follow, which is more than it took to route it."""
_STALE_CHECK_SECONDS: Final = 60
"""The check reads all of `runs`, which is too much for every small batch."""


class QuarantinedSnapshot(NamedTuple):
    """A snapshot that routing skips, and the one that it uses instead, if there is one."""

    snapshot_id: str
    used: str | None


@dataclass(frozen=True, slots=True)
class RouteResult:
    """The result of one run.

    Attributes:
        summary: the run's counts.
        quarantined: the newer snapshots that routing skips.
        hops: counts for each hop; None if no hops were requested, and from `follow`.
        stale: why `clwl restate` is needed.
        dispositions: how all routed messages of the lake end; None as for `hops`.
    """

    summary: RunSummary
    quarantined: Sequence[QuarantinedSnapshot] = ()
    hops: Sequence[Mapping[str, Any]] | None = None
    stale: Sequence[StaleCause] = ()
    dispositions: DispositionCounts | None = None

    def to_json(self) -> dict[str, Any]:
        """Return the document of `clwl route --json`."""
        return {
            **self.summary.to_json(),
            **({} if self.hops is None else {"hops": self.hops}),
            **(self.dispositions or FIRST_HOP_ONLY).to_json(),
            "quarantined": [x._asdict() for x in self.quarantined],
            "stale": [x.to_json() for x in self.stale],
        }


@dataclass(slots=True)
class RouteTotals:
    """The counts of several runs."""

    runs: int = 0
    messages: int = 0
    outcomes: int = 0
    rejected: int = 0
    out_of_order: int = 0

    def add(self, summary: RunSummary) -> None:
        """Count one more run."""
        self.runs += 1
        self.messages += summary.messages
        self.outcomes += summary.outcomes
        self.rejected += summary.rejected
        self.out_of_order += summary.out_of_order

    def to_json(self) -> dict[str, Any]:
        """Return the document of `clwl route --follow --json`."""
        return {**asdict(self), **FIRST_HOP_ONLY.to_json()}


def footprint(hops: int | None = None, *, follows: bool = False) -> TableAccess:
    """Return the tables that `route`, or `follow`, reads and writes."""
    _check(hops)
    return TableAccess(
        writes=(
            *run.BESIDE_OUTCOMES,
            *(x.name for x in HOP_TABLES if hops),
        ),
        routes=True,
        is_much=follows,
        needs=MESSAGES.name,
    )


def route(context: Context, hops: int | None = None) -> RouteResult:
    """Route every message that has not been routed yet, and follow it for up to `hops` hops."""
    _check(hops)
    require_checked(context)
    lake, options = context.lake, gated_options(context)
    finish_restatement(lake, options, context.progress)
    summary = run.route(lake, options, context.progress)
    if hops:
        _follow_hops(HopFollower(lake, options, context.progress), hops)
    structlog.get_logger().info("routed", **summary.to_json())
    figures = hop_figures(lake) if hops else None
    ends = _dispositions(context) if hops else None
    return RouteResult(summary, quarantined(context), figures, _stale(context), ends)


def quick_dispositions(context: Context) -> DispositionCounts | None:
    """Return how the lake's messages end, or None if that would slow a plain run down much."""
    lake = context.lake
    # The run has succeeded, so an error in its summary must not change the exit code.
    with suppress(ClwlError):
        if lake.is_embedded and all(lake.count(x) <= y for x, y in _QUICK_ROWS.items()):
            return _dispositions(context)
    return None


def _dispositions(context: Context) -> DispositionCounts | None:
    found = count_dispositions(context.lake, context.ladder())
    return found if found.totals else None


def follow(
    context: Context,
    stop: Callable[[], bool],
    hops: int | None = None,
    reported: Sequence[QuarantinedSnapshot] = (),
) -> Generator[RouteResult, None, None]:
    """Route messages as they arrive, and yield the result of each run.

    Args:
        context: its setting `poll` is the time between checks for new messages.
        stop: called between batches; the generator ends when it returns true.
        hops: follow each message for up to this many hops.
        reported: quarantined snapshots that need no further warning.
    """
    _check(hops)
    unchecked = require_checked(context)
    lake, options, progress = context.lake, gated_options(context), context.progress
    follower = HopFollower(lake, options, progress)
    if hops:
        _follow_hops(follower, hops)
    poll = context.settings.poll.total_seconds()

    def prepare() -> None:
        # Another process has ingested a snapshot, so the batch is retried until it is validated.
        unchecked[:] = require_checked(context, unchecked)
        finish_restatement(lake, options, progress)

    def follow_hops(most: int) -> None:
        while True:
            try:
                return _follow_hops(follower, most, math.inf)  # waits for a restatement to end
            except UncheckedSnapshotError as error:
                structlog.get_logger().warning("again", why=f"routing will retry ({error})")
                if not run.pause(poll, stop):
                    return None

    stale: Sequence[StaleCause] = ()
    checked = -math.inf
    for summary in run.follow(lake, options, poll, stop, progress, prepare):
        with queries_released(lake.spark), releasing():
            if hops:
                follow_hops(hops)
            structlog.get_logger().info("routed", **summary.to_json())
            reported = quarantined(context, reported)
            if summary.out_of_order or time.monotonic() - checked >= _STALE_CHECK_SECONDS:
                stale, checked = _stale(context, stale), time.monotonic()
        yield RouteResult(summary, reported, stale=stale)


def _follow_hops(follower: HopFollower, hops: int, patience: float = 0.0) -> None:
    with exclusively(follower.lake, patience):
        finish_restatement(follower.lake, follower.options, follower.progress)
        follower.follow(hops)


def _stale(context: Context, reported: Sequence[StaleCause] = ()) -> list[StaleCause]:
    """Return why outcomes are stale, and warn unless the first cause was `reported`."""
    causes = all_stale_causes(context.lake)
    if causes and causes[0] not in reported:
        structlog.get_logger().warning("stale outcomes", why=stale_note(causes[0]))
    return causes


def stale_note(cause: StaleCause) -> str:
    """Tell the user to restate."""
    return (
        f"Outcomes from {moment_text(cause.since, 'seconds')} on are stale: {cause.reason}. "
        "Run `clwl restate` to correct them"
    )


def quarantined(
    context: Context, reported: Sequence[QuarantinedSnapshot] = ()
) -> list[QuarantinedSnapshot]:
    """Return the newer snapshots that routing skips, and warn about those not yet `reported`."""
    if not context.source.exists(SNAPSHOTS.name):
        return []
    skipped = [QuarantinedSnapshot(*x) for x in snapshot_catalog(context.source).passed_over()]
    for snapshot in (x for x in skipped if x not in reported):
        why = (
            f"routing skips snapshot {snapshot.snapshot_id}, because it failed a quality check. "
            f"Run `clwl validate --snapshot {snapshot.snapshot_id} --explain` to see why"
        )
        structlog.get_logger().warning("quarantined", **snapshot._asdict(), why=why)
    return skipped


def _check(hops: int | None) -> None:
    if hops is not None:
        check_hops(hops)
