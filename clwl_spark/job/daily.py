"""The steps of the daily job, in order.

Every step stores its result once, so the job can be killed and repeated at any point.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from typing import Final

import structlog

from clwl_spark.checks.gates.new_warnings import find_new_warnings
from clwl_spark.checks.gates.results import run_failure_command
from clwl_spark.job.failures import queue_managers_among
from clwl_spark.job.load import LoadResult, load_records
from clwl_spark.job.restate import restate_lake
from clwl_spark.job.result import DailyResult
from clwl_spark.job.settings import JobSettings
from clwl_spark.job.summary import summarize
from clwl_spark.job.topology_tables import ingest_topology
from clwl_spark.job.validate import validate, validate_new_snapshots
from clwl_spark.mq.vocabulary import DAILY_HOPS
from clwl_spark.pipeline.account.doubt import Doubt, DoubtKind
from clwl_spark.pipeline.account.model import Account
from clwl_spark.pipeline.account.tolerance import read_tolerance, store_options
from clwl_spark.pipeline.context import Context
from clwl_spark.pipeline.hops.coverage import hop_limit
from clwl_spark.pipeline.ledger.journal import (
    Changes,
    open_journal,
    record_reported,
    unreported_changes,
)
from clwl_spark.pipeline.maintenance.earlier_puts import serve_earlier_puts
from clwl_spark.pipeline.route_lake import lake_route_options, route_with_hops
from clwl_spark.pipeline.views.frames import update_stored_views
from clwl_spark.render.report.write import write_report
from clwl_spark.spark.embedded import queries_released
from clwl_spark.spark.materialize import releasing
from clwl_spark.spark.parallel import jobs_named
from clwl_spark.tables import (
    CAPTURE_TIMES,
    CONFIG_EVENTS,
    EVENT_MARKS,
    FAILED_STARTS,
    GATE_RESULTS,
    HOP_ENDINGS,
    LOADS,
    MESSAGES,
    SNAPSHOTS,
    STATUS_EVENTS,
    TABLE_CAPTURES,
)
from clwl_spark.tables.backlogs import HELD_PATHS
from clwl_spark.time_options import TimeSpan

_READ_WHOLE: Final = (
    SNAPSHOTS,
    CAPTURE_TIMES,
    TABLE_CAPTURES,
    LOADS,
    GATE_RESULTS,
    HOP_ENDINGS,
    STATUS_EVENTS,
    FAILED_STARTS,
    CONFIG_EVENTS,
    EVENT_MARKS,
    HELD_PATHS,
)
"""These tables gain a small file a day, and every job opens all of their files."""


def run_daily_job(context: Context, settings: JobSettings) -> DailyResult:
    """Store the day's input, bring the results up to date, and account for what has changed.

    Call `mark_reported` once the user has the verdict.
    """
    with context.lake.remembering_looks():
        result = _store_input(context, settings)
        if context.lake.exists(MESSAGES.name):
            result = _update_results(context, settings, result)
            result = _check_results(context, settings, result)
        else:
            result = replace(result, puts=Account(doubts=_failed_steps(result)))

    last_job = result.changes.found_after if result.changes else None
    new_warnings = find_new_warnings(context.lake, result.validations, last_job)
    result = replace(result, new_warnings=new_warnings)
    if settings.gates.on_failure and result.verdict_fails:
        _notify_of_verdict(context, settings.gates.on_failure, result)
    return result


def _store_input(context: Context, settings: JobSettings) -> DailyResult:
    captures = settings.captures
    if not (settings.records or context.lake.exists(MESSAGES.name)):
        # No outcomes will be checked, so the gates on them must be reported as not evaluated.
        settings = replace(settings, gates=replace(settings.gates, is_daily=False))
    with _step(context, "ingest") as current:
        ingested = ingest_topology(current, captures, settings.tables) if captures else None
    with _step(context, "validate") as current:
        summary = ingested.summary if ingested else None
        gates = validate_new_snapshots(current, settings.gates, summary)
    with _step(context, "load") as current:
        loaded, load_error = load_records(current, settings.records)
        if captures and ingested and ingested.is_disproved(current.lake):
            is_about_earlier_day = gates.subject in ingested.summary.earlier_snapshots
            ingested = ingest_topology(current, captures, settings.tables)
            summary = ingested.summary
            repeated = validate_new_snapshots(current, settings.gates, summary)
            gates = gates if gates.failed and is_about_earlier_day else repeated
        if ingested:
            ingested.record()
    return DailyResult(
        summary, gates, loaded, Account(), fail_on=settings.fail_on, load_error=load_error
    )


def _update_results(context: Context, settings: JobSettings, result: DailyResult) -> DailyResult:
    with _step(context, "route") as current:
        open_journal(current.lake)
        # A bare name is a queue manager's if there is one, and then accepts no failure.
        accepted = set(settings.accept) - queue_managers_among(current.lake, settings.accept)
        store_options(current.lake, accepted, current.settings.max_rejected_share)
        hops = settings.hops or max(DAILY_HOPS, hop_limit(current.lake))
        is_served = serve_earlier_puts(current.lake)
        routed = route_with_hops(current.lake, lake_route_options(current), hops, current.progress)
        if not is_served:  # A killed run had to finish first.
            serve_earlier_puts(current.lake)
    with _step(context, "restate") as current:
        restated = restate_lake(current)
        for table in _READ_WHOLE:
            current.lake.backend.compact_small_files(table.name)
        update_stored_views(current.lake)
    return replace(result, route=routed, restate=restated)


def _check_results(context: Context, settings: JobSettings, result: DailyResult) -> DailyResult:
    # The summary comes before the gates, which read its stored doubts.
    with _step(context, "summary") as current:
        changes = unreported_changes(current.lake)
        covered = _with_delivered_puts(changes, result.load)
        judged = settings.scope.judged(covered)
        snapshot_id = result.ingest.snapshot_id if result.ingest else None
        summary = summarize(current, judged, changes, snapshot_id)
    checked = TimeSpan.parse(settings.scope.checked(covered).since, None)
    with _step(context, "validate outcomes") as current:
        gates = validate(current, replace(settings.gates, outcomes=True, span=checked))
    with _step(context, "report") as current:
        page = None
        if settings.report:
            page = write_report(current.during(checked), settings.report).file

    omits_changes = changes.since and judged.since and changes.since < judged.since
    result = replace(
        result,
        validate_outcomes=gates,
        causes=summary.causes,
        outages=summary.outages,
        failures=summary.failures,
        unused_names=read_tolerance(context.lake).unmatched,
        report=page,
        changes=None if omits_changes else changes,
    )
    # A quarantine that already has a doubt needs no second one for its gates.
    account = summary.account
    explained = {doubt.subject for doubt in account.doubts if doubt.kind == DoubtKind.QUARANTINED}
    failures = [doubt for doubt in _failed_steps(result) if doubt.subject not in explained]
    return replace(result, puts=account.with_doubts(failures))


def _with_delivered_puts(changes: Changes, load: LoadResult | None) -> Changes:
    """Add a feed's unchanged puts, or the rerun of a bad day would pass with another's verdict."""
    if not (load and load.summary.feed and load.summary.first and changes.since):
        return changes
    # MQ's records among the files can be older than the period.
    first_put = max(load.summary.first, load.summary.feed.period.start)
    return replace(changes, since=min(changes.since, first_put))


def mark_reported(context: Context, result: DailyResult) -> None:
    """Record that the user has the verdict. Until then, the next job reports the same puts."""
    if result.changes:
        record_reported(context.lake, result.changes, result.puts.open_causes)


@contextmanager
def _step(context: Context, name: str) -> Iterator[Context]:
    """Report a step's progress and Spark jobs under its name, and then free its cached rows."""

    def progress(stage: str, done: int, total: int) -> None:
        context.progress(f"{name}: {stage}", done, total)

    context.lake.look_again()
    spark = context.source.spark
    with queries_released(spark), releasing(), jobs_named(spark, f"clwl daily: {name}"):
        yield replace(context, progress=progress)


def _failed_steps(result: DailyResult) -> list[Doubt]:
    """Return a doubt for a load that failed, and for each validation that did not pass."""
    doubts = []
    if result.load_error:
        detail, _, remedy = str(result.load_error).rpartition(". ")
        doubts.append(Doubt(DoubtKind.NOTHING_LOADED, detail, remedy))
    for gates in result.validations:
        if not (gates.failed or gates.broken):
            continue
        detail = f"snapshot {gates.subject} did not pass its gates"
        if gates is result.validate_outcomes:
            detail = "the outcomes did not pass their gates"
        elif gates.quarantines:
            detail = f"snapshot {gates.subject} is quarantined"
        remedy = "See the failing rows"
        doubts.append(Doubt(DoubtKind.FAILED_GATES, detail, remedy, subject=gates.subject))
    return doubts


def _notify_of_verdict(context: Context, command: str, result: DailyResult) -> None:
    """Run --on-failure, unless the verdict only repeats the failed gates that have run it."""
    doubts = [doubt for doubt in result.puts.doubts if doubt.kind != DoubtKind.FAILED_GATES]
    if not replace(result, puts=replace(result.puts, doubts=doubts)).verdict_fails:
        return
    variables = {
        "CLWL_LAKE": context.source.root,
        "CLWL_SCOPE": "verdict",
        "CLWL_SUBJECT": result.assessment.verdict.value,
        "CLWL_VALIDATION": result.validations[-1].validation_id,
    }
    problem = run_failure_command(command, result.to_json(), variables)
    if problem:
        why = f"the verdict fails the job, and the on_failure command failed too ({problem})"
        structlog.get_logger().warning("on-failure command failed", why=why)
