"""`clwl shares`: the expected load on each route."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import TYPE_CHECKING

from clwl_spark.cli.base import flags
from clwl_spark.cli.base.options import TableAccess, TextParts, flag, switch
from clwl_spark.cli.base.runner import Common, execute
from clwl_spark.cli.base.stated_puts import parse_object_count
from clwl_spark.errors import UsageError
from clwl_spark.mq import jms

if TYPE_CHECKING:
    from clwl_spark.lakehouse.context import Context
    from clwl_spark.lakehouse.counts.covered_period import CoveredPeriod
    from clwl_spark.tools.shares.lake_shares import SharesResult, TrafficSharesResult


def _parse_objects(texts: Sequence[str]) -> Counter[str]:
    counts: Counter[str] = Counter()
    for text in map(jms.without_options, texts):
        if not (parsed := parse_object_count(text)):
            raise UsageError(
                f"invalid --object {text}: expected NAME or NAME=COUNT with a positive count, "
                "such as ORDERS=3"
            )
        counts[parsed[0]] += parsed[1]
    return counts


@dataclass(frozen=True)
class SharesOptions(flags.ReplayOptions):
    """`objects` maps each queue to the number of messages put to it per round."""

    qmgr: str | None = flag("--from QM", "Queue manager where the application puts the messages.")
    objects: Mapping[str, int] = flag(
        "--object O[=N]",
        "Queue that the application puts to. With several queues, add each one's relative message "
        "volume, as in --object ORDERS=3 --object BILLS=1.",
        default={},
        parse=_parse_objects,
    )
    traffic: bool = switch(
        "--traffic",
        "Show how all loaded messages were spread over the destinations, instead of the puts that "
        "--from and --object describe. They are simulated if some are not routed, or with "
        "--snapshot, --at or --exit.",
    )
    snapshot: str | None = flags.snapshot_name()
    at: str | datetime | None = flags.snapshot_time()
    exit: str | None = flags.exit_function()

    def __post_init__(self) -> None:
        has_puts = bool(self.objects) and self.qmgr is not None
        if has_puts == self.traffic or (self.traffic and (self.objects or self.qmgr)):
            raise UsageError(
                "specify which puts to analyze: either --from QM with at least one --object QUEUE, "
                "or --traffic for all loaded messages"
            )
        for name, count in self.objects.items():
            if not name or type(count) is not int or count < 1:
                raise UsageError(
                    f"invalid put {name!r}: {count!r} in the `puts` argument. Each entry must be "
                    "a queue name with an integer count of at least 1"
                )

    @property
    def replaces_traffic(self) -> str:
        """The given option, if any, with which the loaded messages are not read."""
        return "" if self.traffic else "--from"

    def shows_past(self, context: Context) -> bool:
        """Return whether the routed messages answer the question, so that none is simulated."""
        from clwl_spark.tools.shares.lake_shares import has_past_shares

        is_proposal = self.snapshot or self.at or context.settings.exit
        return self.traffic and not is_proposal and has_past_shares(context.lake)

    def stated_period(self, context: Context) -> CoveredPeriod | None:
        """Return the period of the messages. Past shares are no estimates."""
        from clwl_spark.lakehouse.counts.covered_period import replayed_period

        if self.shows_past(context):
            return replayed_period(context.lake, None)
        return super().stated_period(context)

    def table_access(self) -> TableAccess:
        from clwl_spark.tables import WITH_MESSAGES

        tables = super().table_access()
        return replace(tables, reads=WITH_MESSAGES) if self.traffic else tables


def run(context: Context, options: SharesOptions) -> SharesResult:
    """Return each route's exact long-run share of one queue manager's puts."""
    from clwl_spark.tools.shares.lake_shares import put_shares

    snapshot_id = context.snapshot(options.snapshot, options.at)
    return put_shares(context, snapshot_id, str(options.qmgr), options.objects)


def show(_context: Context, _options: SharesOptions, result: SharesResult) -> TextParts:
    from clwl_spark.cli.screen.verdicts import verdict_lines
    from clwl_spark.tools.shares.screen import render_shares

    if result.dispositions.problems:
        yield from verdict_lines(result.dispositions.assessment)
    yield from render_shares(result.balance, result.qmgr, result.snapshot_id)


def run_traffic(context: Context, options: SharesOptions) -> TrafficSharesResult:
    """Return the message count per queue manager and channel, for all stored puts."""
    from clwl_spark.tools.shares.lake_shares import lake_traffic_shares, past_traffic_shares

    shares = past_traffic_shares if options.shows_past(context) else lake_traffic_shares
    return shares(context, context.snapshot(options.snapshot, options.at))


def _show_traffic(
    _context: Context, _options: SharesOptions, load: TrafficSharesResult
) -> TextParts:
    from clwl_spark.cli.screen.dispositions import disposition_lines
    from clwl_spark.cli.screen.verdicts import verdict_lines
    from clwl_spark.tools.shares.screen import render_traffic

    yield from verdict_lines(load.dispositions.assessment)
    yield from render_traffic(load)
    yield from disposition_lines(load.dispositions)


def main(common: Common, options: SharesOptions) -> int:
    """Show the long-run share of messages for each route, channel and queue manager.

    The shares of one object are calculated exactly from the channel weights. MQ uses only the whole
    part of 1000 / CLWLWGHT, so weights 91 to 99 are equivalent. Several objects share the queue
    manager's round-robin state; their puts are interleaved as evenly as their volumes allow.

    [bold]Examples[/bold]

    clwl shares --lake build/lake --from QM1 --object ORDERS

    clwl shares --lake build/lake --from QM1 --object ORDERS=3 --object INVOICES=1

    clwl shares --lake build/lake --traffic --json
    """
    if options.traffic:
        return execute(common, options, run_traffic, _show_traffic)
    return execute(common, options, run, show)
