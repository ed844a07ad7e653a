"""`clwl route`: routes what is there, or goes on until it is told to stop."""

import threading
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from rich.console import RenderableType
from rich.text import Text

from clwl_spark.cli.commands.route import RouteWords
from clwl_spark.cli.options import Common
from clwl_spark.cli.screen import note
from clwl_spark.cli.work import Work, at_work
from clwl_spark.pipeline.ledger.run_record import own_opens_notes
from clwl_spark.render.dispositions import disposition_lines
from clwl_spark.render.route import hops_table, summary_table
from clwl_spark.render.verdicts import verdict_lines
from clwl_spark.services.route import (
    FIRST_HOP_ONLY,
    QuarantinedSnapshot,
    RouteResult,
    RouteTotals,
    follow,
    footprint,
    quarantined,
    quick_dispositions,
    route,
    stale_note,
)
from clwl_spark.spark.signals import on_stop

_FIRST_HOP_NOTE: Final = f"Note: {FIRST_HOP_ONLY.summary}"


def run(common: Common, options: RouteWords) -> int:
    """Route, show the summary, and return the exit code."""
    own = {
        "algorithm": options.algorithm,
        "edition": options.edition,
        "null_open_id": options.null_open_id,
        "binding_ttl": options.binding_ttl,
        "duplicates": options.duplicates,
        "exit": options.exit,
        "message_exit": options.message_exit,
        "poll": options.poll,
    }
    uses = footprint(options.hops, follows=options.follow)
    with at_work("route", common, own, uses=uses) as work:
        (_follow if options.follow else _route_once)(work, options.hops)
    return 0


def _route_once(work: Work, hops: int | None) -> None:
    with work.progress("route") as context:
        result = route(context, hops)
    work.screen.document(result.to_json())
    work.screen.show(
        *_disposition_parts(work, result),
        *map(_quarantine_note, result.quarantined),
        summary_table(result.summary),
        *(("", hops_table(result.hops)) if result.hops else ()),
        *own_opens_notes(result.summary.own_opens),
        *(stale_note(x) for x in result.stale[:1]),
    )


def _disposition_parts(work: Work, result: RouteResult) -> Iterator[RenderableType]:
    """Show how messages end, because a route at the first hop does not mean that they arrive."""
    if work.screen.as_json or work.screen.quiet or not (result.summary.outcomes or result.hops):
        return
    if ends := result.dispositions or quick_dispositions(work.context):
        yield from verdict_lines(ends.assessment)
        yield Text("This covers all routed messages in the lake.", "dim")
        yield from disposition_lines(ends)
    else:
        yield _FIRST_HOP_NOTE
    yield ""


def _follow(work: Work, hops: int | None) -> None:
    """Route until a signal arrives. Show each run, and the totals at the end."""
    totals, reported = RouteTotals(), quarantined(work.context)
    work.screen.show(*map(_quarantine_note, reported))
    with _stopped_by_signals() as stopped, work.progress("route") as context:
        for result in follow(context, stopped.is_set, hops, reported):
            new = [x for x in result.quarantined if x not in reported]
            work.screen.show(
                *map(_quarantine_note, new), summary_table(result.summary), _FIRST_HOP_NOTE
            )
            reported = [*result.quarantined]
            totals.add(result.summary)
    work.screen.document(totals.to_json())


def _quarantine_note(snapshot: QuarantinedSnapshot) -> str:
    name, used = snapshot
    instead = f"so routing uses {used}" if used else "and there is no earlier valid snapshot"
    return f"Snapshot {name} is QUARANTINED, {instead} (see clwl validate --explain)"


@contextmanager
def _stopped_by_signals() -> Iterator[threading.Event]:
    """An event that the first Ctrl-C or SIGTERM sets; the second one ends at once."""
    stopped = threading.Event()

    def stop(_number: int) -> None:
        stopped.set()
        note("clwl: stopping after the current batch; interrupt again to stop immediately")

    with on_stop(stop, once=True):
        yield stopped
