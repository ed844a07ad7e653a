"""`clwl route`: route the waiting messages, once or until the command is stopped."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from clwl_spark.cli.base import flags
from clwl_spark.cli.base.options import Options, TableAccess, TextParts, flag, switch
from clwl_spark.cli.base.runner import Common, execute, open_lake, showing_progress
from clwl_spark.mq import vocabulary as v

if TYPE_CHECKING:
    from clwl_spark.cli.screen.streams import Screen
    from clwl_spark.lakehouse.context import Context
    from clwl_spark.lakehouse.job.route import QuarantinedSnapshot, RouteResult
    from clwl_spark.lakehouse.summary.model import Account


@dataclass(frozen=True)
class RouteRunOptions(Options):
    follow: bool = switch("--follow", "Keep running and route new messages as they arrive.")
    algorithm: str | None = flags.algorithm()
    null_open_id: str | None = flag(
        "--null-open-id own|shared",
        "How to treat BIND_ON_OPEN messages with an empty open_id, the column that identifies "
        "their MQOPEN. own: each had its own MQOPEN. shared: all puts to one queue "
        "on one queue manager share an MQOPEN. The lake remembers the value. Until it has one, "
        "they are routed as with own, and a result that depends on this is in doubt.",
        kind=v.NullOpenId,
        case_sensitive=False,
        is_setting=True,
    )
    binding_source: str | None = flag(
        "--binding-source recorded|simulated",
        "Where a handle or message group is bound. recorded: to the route in MQ's activity trace "
        "or spans, if it is valid. simulated: to the workload algorithm's choice. Default: as in "
        "the last run, or recorded.",
        kind=v.RouteSource,
        case_sensitive=False,
        is_setting=True,
    )
    binding_ttl: str | None = flag(
        "--binding-ttl 24h",
        "Assume that an open handle or message group has ended after this long without a put, so "
        "that its next message chooses a destination again. Default: 365d.",
        is_setting=True,
    )
    duplicates: str | None = flag(
        "--duplicates by_id|keep|reject",
        "What to do with a message whose qmgr, put_seq and message_id were already routed. by_id "
        "(the default) rejects it if it has a message ID and is put to the same object. reject "
        "always does, and keep routes it again.",
        kind=v.Duplicates,
        case_sensitive=False,
        is_setting=True,
    )
    exit: str | None = flags.exit_function()
    message_exit: str | None = flag(
        "--message-exit MODULE:FUNCTION",
        "Python function that chooses the destination of each message from the eligible ones, in "
        "place of MQ's round-robin. Default: none.",
        is_setting=True,
    )
    poll: str | None = flag(
        "--poll 5s",
        "With --follow: how often to check for new messages. Default: 5s.",
        is_setting=True,
    )
    hops: int | None = flag(
        "--hops N",
        "Follow each message through up to N queue managers (hops), into the hops table. 0 "
        "predicts only the sender's choice. Default: the limit that the lake was routed with, or "
        f"{v.DAILY_HOPS} for a new lake.",
        kind=int,
    )

    def table_access(self) -> TableAccess:
        """Return the tables that `clwl route` writes its predictions to. Rejects a bad --hops."""
        from clwl_spark.lakehouse.route.hops.coverage import HOP_TABLES
        from clwl_spark.lakehouse.route.run import WRITTEN_BY_ROW
        from clwl_spark.routing.links.hops import check_hops
        from clwl_spark.tables import MESSAGES

        # Not checked in `__post_init__`, which must import no library before `prepare_long_run`.
        if self.hops:
            check_hops(self.hops)
        writes = (*WRITTEN_BY_ROW, *(table.name for table in HOP_TABLES if self.hops != 0))
        return TableAccess(
            writes=writes,
            routes=True,
            is_much=self.follow,
            needs=MESSAGES.name,
            takes_own_turns=self.follow,
        )


def run(context: Context, options: RouteRunOptions) -> RouteResult:
    """Predict and store the destination of every message in the lake that is not routed yet."""
    from clwl_spark.lakehouse.job.route import route_lake

    return route_lake(context, options.hops)


def _run_for_json(context: Context, options: RouteRunOptions) -> RouteResult:
    """Route, and add the keys on the whole lake, which only the JSON document has."""
    from clwl_spark.lakehouse.job.route import summarize_lake

    result = run(context, options)
    return replace(result, whole_lake=summarize_lake(context, with_hops=bool(result.hops)))


def show(context: Context, _options: RouteRunOptions, result: RouteResult) -> TextParts:
    from clwl_spark.cli.screen.route import hops_table, run_summary_table
    from clwl_spark.lakehouse.job.route import stale_note
    from clwl_spark.lakehouse.route.hops.coverage import hop_figures
    from clwl_spark.lakehouse.runs.stated_handles import own_opens_notes

    verdict = result.summary.run
    yield from _verdict_parts(verdict)
    yield from map(_quarantine_note, result.quarantined)
    yield run_summary_table(result.summary)
    if verdict.dispositions:
        yield from ("", hops_table(hop_figures(verdict.dispositions.by_hop)))
    yield from own_opens_notes(context.lake, result.summary.own_opens)
    yield from map(stale_note, result.stale[:1])


def _verdict_parts(verdict: Account) -> TextParts:
    from rich.text import Text

    from clwl_spark.cli.screen.dispositions import disposition_lines
    from clwl_spark.cli.screen.verdicts import doubt_lines, tolerated_lines, verdict_lines
    from clwl_spark.lakehouse.summary.doubt import NOTHING_ROUTED

    if verdict.assessment == NOTHING_ROUTED:
        yield NOTHING_ROUTED.summary.capitalize()
    else:
        yield from verdict_lines(verdict.assessment)
    yield from doubt_lines(verdict.doubts)
    yield from tolerated_lines(verdict.tolerated)
    if verdict.period_text:
        yield Text(verdict.period_text, "dim")
    if verdict.basis:
        yield Text(verdict.basis.text, "dim")
    if verdict.dispositions:
        yield from disposition_lines(verdict.dispositions)
    yield ""


def main(common: Common, options: RouteRunOptions) -> int:
    """Predict the destination of every message that is not routed yet, exactly once.

    The output starts with the verdict on the messages of this run. With --json, that is the key
    run, and the other verdict covers the whole lake.

    A message that arrives at another queue manager is put again there, and the hops table gets one
    row per message and hop. A snapshot that no gate has checked is validated first.

    If a load or a snapshot has made earlier results stale, they are restated in the same run.

    A lake keeps its hop limit, the --algorithm of its first run, and the first
    --null-open-id that it is given.

    With --follow, Ctrl-C or SIGTERM stops after the current batch.

    A repeated message goes to rejected_messages. If your producer delivers at least once and its
    messages have no IDs, use --duplicates reject.

    [bold]Examples[/bold]

    clwl route --lake build/lake

    clwl route --lake build/lake --follow --poll 10s --binding-ttl 7d

    clwl route --lake build/lake --duplicates reject

    clwl route --lake build/lake --null-open-id shared
    """
    if options.follow:
        from clwl_spark.spark.machine import prepare_long_run

        prepare_long_run()  # The allocators read their settings when their libraries load.
        with open_lake(common, options) as (context, screen):
            _follow(context, screen, options.hops)
        return 0
    if common.as_json:
        return execute(common, options, _run_for_json, None, progress="route")
    return execute(common, options, run, None if common.quiet else show, progress="route")


def _follow(context: Context, screen: Screen, hops: int | None) -> None:
    """Keep routing and storing new messages until Ctrl-C or SIGTERM, and print summaries."""
    from clwl_spark.cli.screen.route import run_summary_table
    from clwl_spark.lakehouse.job.route import RouteTotals, follow_lake, warn_of_quarantined

    totals, reported = RouteTotals(), warn_of_quarantined(context)
    screen.show(*map(_quarantine_note, reported))
    with _stopped_by_signals() as stopped, showing_progress(context, screen, "route") as reporting:
        for result in follow_lake(reporting, stopped.is_set, hops, reported):
            notes = [_quarantine_note(x) for x in result.quarantined if x not in reported]
            screen.show(
                *_verdict_parts(result.summary.run), *notes, run_summary_table(result.summary)
            )
            reported = [*result.quarantined]
            totals.add(result.summary)
    screen.document(totals.to_json())


def _quarantine_note(snapshot: QuarantinedSnapshot) -> str:
    name, used = snapshot
    instead = f"so routing uses {used}" if used else "and there is no earlier valid snapshot"
    return f"Snapshot {name} is QUARANTINED, {instead} (see clwl validate --explain)"


@contextmanager
def _stopped_by_signals() -> Iterator[threading.Event]:
    """Yield an event that the first Ctrl-C or SIGTERM sets. A second one stops the command."""
    from clwl_spark.cli.screen.streams import note
    from clwl_spark.spark.signals import on_stop

    stopped = threading.Event()

    def stop(_number: int) -> None:
        stopped.set()
        note("clwl: stopping after the current batch; interrupt again to stop immediately")

    with on_stop(stop, once=True):
        yield stopped
