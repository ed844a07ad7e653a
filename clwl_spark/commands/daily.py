"""`clwl daily`: run the steps of the daily job in one process."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from datetime import datetime
from functools import partial, reduce
from importlib import import_module
from operator import or_
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from clwl_spark.commands import ask, ingest, load, report, restate, route, validate
from clwl_spark.commands.base import flags
from clwl_spark.commands.base.options import Options, TableAccess, TextParts, flag, same_flag
from clwl_spark.commands.base.runner import Common, collector_paused, execute
from clwl_spark.errors import UsageError
from clwl_spark.filesystem.locations import local_path
from clwl_spark.mq.vocabulary import DAILY_HOPS

if TYPE_CHECKING:
    from clwl_spark.checks.gates.results import ValidationReport
    from clwl_spark.paths.verdicts import Assessment
    from clwl_spark.pipeline.context import Context
    from clwl_spark.pipeline.ledger.run_record import RunSummary
    from clwl_spark.pipeline.run_verdict import RunVerdict
    from clwl_spark.pipeline.snapshots.ingest import IngestSummary
    from clwl_spark.render.questions.asking import QueryAnswer
    from clwl_spark.time_options import TimeSpan

_MAX_CAUSES: Final = 1_000


@dataclass(frozen=True)
class DailyOptions(Options):
    topology: Sequence[Path] = flag(
        "--topology PATH",
        "File or folder with the whole MQ configuration: dumps, MQSC or DISPLAY output. Without "
        "it, the stored snapshots are used. May be repeated.",
        default=(),
        kind=list[Path],
        parser=local_path,
    )
    records: Sequence[Path] = flag(
        "--records PATH",
        "File or folder of puts or MQ's traffic records. Without it, the messages that wait in "
        "the lake are routed. May be repeated.",
        default=(),
        kind=list[Path],
        parser=local_path,
    )
    table: Sequence[str] = same_flag(load.LoadOptions, "table")
    snapshot: str | None = flag(
        "--snapshot ID",
        "Name of the snapshot that --topology becomes. Default: the files' capture time and a "
        "hash of their content.",
        not_blank=True,
    )
    observer: str | None = flag(
        "--observer QM",
        "Queue manager of the --topology files that do not name one. {stem} stands for the file "
        "name without its extension, and {folder} for the folder name.",
    )
    map: Mapping[str, str] = same_flag(load.LoadOptions, "map")
    time_zone: str | None = same_flag(load.LoadOptions, "time_zone")
    time_format: str | None = same_flag(load.LoadOptions, "time_format")
    hops: int | None = flag(
        "--hops N",
        f"Follow each message through up to N queue managers. Default: {DAILY_HOPS}, or the lake's "
        "earlier limit if that is higher.",
        kind=int,
    )
    gates: Sequence[Path] = flags.gates()
    on_failure: str | None = same_flag(validate.ValidateOptions, "on_failure")
    since: str | datetime | None = flag(
        "--since T",
        "Check and report the puts from this time, UTC date or age (such as 2d) on. By default, "
        "the verdict covers the latest puts, and the gates and the report cover the whole lake.",
    )
    report: Path | None = flag("--report DIR", "Also write report.html to this folder.", kind=Path)
    gx_context: Path | object = same_flag(validate.ValidateOptions, "gx_context")
    gx_checkpoint: str | object = same_flag(validate.ValidateOptions, "gx_checkpoint")
    gx_import: Sequence[str] = same_flag(validate.ValidateOptions, "gx_import")
    suite_parameters: Mapping[str, Any] = same_flag(validate.ValidateOptions, "suite_parameters")

    def __post_init__(self) -> None:
        if not self.topology and (self.snapshot or self.observer):
            raise UsageError("--snapshot and --observer need --topology")
        if not (self.records or self.table) and (self.map or self.time_format):
            raise UsageError("--map and --time-format need --records or --table")
        if "-" in map(str, (*self.topology, *self.records)):
            raise UsageError("a retry cannot read standard input again; save it to a file first")
        self.table_access()  # Each step rejects its invalid options before anything is written.

    def ingesting(self, name: str = "unnamed") -> ingest.IngestOptions:
        """Return the options of the step `ingest`. `name` applies unless --snapshot is given."""
        snapshot = name if self.snapshot is None else self.snapshot
        return ingest.IngestOptions(
            self.topology, snapshot, "captured", self.observer, time_zone=self.time_zone
        )

    def loading(self) -> load.LoadOptions | None:
        """Return the options of the step `load`; None if there is nothing to load."""
        if not (self.records or self.table):
            return None
        return load.LoadOptions(
            self.records,
            self.table,
            self.map,
            time_zone=self.time_zone,
            time_format=self.time_format,
        )

    def validating(self, *, outcomes: bool) -> validate.ValidateOptions:
        """Return the options of the step `validate`, for the snapshots or the outcomes."""
        return validate.ValidateOptions(
            outcomes=outcomes,
            gates=self.gates,
            on_failure=self.on_failure,
            since=self.since if outcomes else None,
            is_daily=True,
            gx_context=self.gx_context,
            gx_checkpoint=self.gx_checkpoint,
            gx_import=self.gx_import,
            suite_parameters=self.suite_parameters,
        )

    def period_read(self) -> TimeSpan:
        """Return the period of --since."""
        return self.validating(outcomes=True).span

    def table_access(self) -> TableAccess:
        """Return the tables that any of the steps reads or writes."""
        steps = (
            self.ingesting() if self.topology else None,
            self.validating(outcomes=False),
            self.loading(),
            route.RouteRunOptions(hops=DAILY_HOPS if self.hops is None else self.hops),
            restate.RestateOptions(),
            self.validating(outcomes=True),
            report.ReportOptions(self.report, since=self.since) if self.report else None,
        )
        return reduce(or_, (x.table_access() for x in steps if x))


@dataclass(frozen=True, slots=True)
class DailyResult:
    """The result of each step; None for a step that had no input.

    Attributes:
        puts: how the latest puts end.
        causes: the query `causes` for their period; None if no message is lost.
        outages: the query `outages` for their period; None if all arrive without waiting.
    """

    ingest: IngestSummary | None
    validate: ValidationReport
    load: load.LoadResult | None
    puts: RunVerdict
    route: RunSummary | None = None
    restate: restate.RestateResult | None = None
    validate_outcomes: ValidationReport | None = None
    causes: QueryAnswer | None = None
    report: Path | None = None
    outages: QueryAnswer | None = None

    @property
    def validations(self) -> list[ValidationReport]:
        """The results of the gates on the snapshots, and on the outcomes if there are any."""
        return [*filter(None, (self.validate, self.validate_outcomes))]

    @property
    def failed(self) -> bool:
        """Whether a gate of severity error failed."""
        return any(x.failed for x in self.validations)

    @property
    def assessment(self) -> Assessment:
        """Whether the latest puts arrive. It is never OK if the gates did not pass."""
        from clwl_spark.paths.verdicts import Verdict

        found = self.puts.assessment
        if not any(x.failed or x.broken for x in self.validations):
            return found
        why = "the outcomes did not pass their gates"
        if self.validate.failed:
            why = f"snapshot {self.validate.subject} is quarantined"
        if found.verdict == Verdict.HARM:
            return replace(found, summary=f"{found.summary} In addition, {why}.")
        return replace(
            found, verdict=Verdict.UNKNOWN, summary=f"{why}. Apart from that, {found.summary}"
        )

    def to_json(self) -> dict[str, Any]:
        """Return the document of `clwl daily --json`."""
        steps = ("ingest", "validate", "load", "route", "restate", "validate_outcomes")
        return {
            **self.puts.to_json(),
            **self.assessment.to_json(),
            "causes": self.causes.to_json()["rows"] if self.causes else [],
            "outages": self.outages.to_json()["rows"] if self.outages else [],
            **{x: step.to_json() if (step := getattr(self, x)) else None for x in steps},
            "report": self.report and str(self.report),
        }


@contextmanager
def _step(context: Context, name: str) -> Iterator[Context]:
    """Report a step's progress under its name, and free its cached rows when it ends."""
    from clwl_spark.spark.embedded import queries_released
    from clwl_spark.spark.materialize import releasing

    def progress(stage: str, done: int, total: int) -> None:
        context.progress(f"{name}: {stage}", done, total)

    with queries_released(context.source.spark), releasing():
        yield replace(context, progress=progress)


def run(context: Context, options: DailyOptions) -> DailyResult:
    """Ingest, validate, load, route, restate, and validate the outcomes.

    Raises:
        InputError: an input is unusable, or a gate on the snapshot could not be evaluated.
    """
    from clwl_spark.pipeline.run_verdict import RunVerdict
    from clwl_spark.tables import MESSAGES

    with _step(context, "ingest") as step:
        ingested = _ingest(step, options) if options.topology else None
    with _step(context, "validate") as step:
        validated = _validate_snapshots(step, options, ingested)
    with _step(context, "load") as step:
        loaded = load.run(step, loading) if (loading := options.loading()) else None
    result = DailyResult(ingested, validated, loaded, RunVerdict())
    return (
        _route_and_check(context, options, result) if context.lake.exists(MESSAGES.name) else result
    )


def _ingest(context: Context, options: DailyOptions) -> IngestSummary:
    from clwl_spark.errors import IngestError
    from clwl_spark.pipeline.snapshots.capture_time import capture_name
    from clwl_spark.snapshots.input_files import find_definition_sources
    from clwl_spark.time_options import parse_time_zone

    sources = find_definition_sources(options.topology, options.observer)
    name = options.snapshot or capture_name(sources, parse_time_zone(options.time_zone))
    summary = ingest.run(context, options.ingesting(name))
    if not summary.written:
        raise IngestError(
            f"{sources.named} contains no MQ configuration. Specify dumps, MQSC or DISPLAY output, "
            "or leave out --topology to use the stored snapshots"
        )
    return summary


def _validate_snapshots(
    context: Context, options: DailyOptions, ingested: IngestSummary | None
) -> ValidationReport:
    from clwl_spark.checks.gates.evaluate import require_evaluated

    validating = options.validating(outcomes=False)
    found = validate.run(context, validating)
    checked = {x.subject for x in (found, *found.others)}
    if ingested and ingested.snapshot_id not in checked and not (found.failed or found.broken):
        # An earlier day is being repeated, and its snapshot may be in quarantine.
        note = f"These files were ingested before, and snapshot {found.subject} is newer."
        found = validate.run(context, replace(validating, snapshot=ingested.snapshot_id))
        found = replace(found, notes=(*found.notes, note))
    if not found.failed:
        require_evaluated(found.results)
    return found


def _route_and_check(context: Context, options: DailyOptions, result: DailyResult) -> DailyResult:
    """Add the results of the steps that need messages."""
    from clwl_spark.analyses.latest_puts import assess_latest_puts
    from clwl_spark.paths.verdicts import Verdict
    from clwl_spark.pipeline.hops.coverage import hop_limit
    from clwl_spark.pipeline.maintenance.restate import route_with_hops
    from clwl_spark.pipeline.route_lake import lake_route_options

    with _step(context, "route") as step:
        hops = options.hops or max(DAILY_HOPS, hop_limit(step.lake))
        routed = route_with_hops(step.lake, lake_route_options(step), hops, step.progress)
    with _step(context, "restate") as step:
        restated = restate.run(step, restate.RestateOptions())
    validating = options.validating(outcomes=True)
    with _step(context, "validate outcomes") as step:
        checked = validate.run(step, validating)
    with _step(context, "summary") as step:
        new = routed.messages + restated.restatement.new_messages
        puts, causes, page = assess_latest_puts(step, new, validating.span), None, None
        question = partial(ask.AskOptions, since=puts.period.span.since, limit=_MAX_CAUSES)
        if puts.assessment.verdict == Verdict.HARM:
            causes = ask.run(step, question("causes"))
        is_late = puts.dispositions is not None and puts.dispositions.delays.messages
        outages = ask.run(step, question("outages")) if causes or is_late else None
        if options.report:
            page = report.run(step, report.ReportOptions(options.report, since=options.since)).file
    return replace(
        result,
        puts=puts,
        route=routed,
        restate=restated,
        validate_outcomes=checked,
        causes=causes,
        report=page,
        outages=outages,
    )


def show(context: Context, _options: DailyOptions, result: DailyResult) -> TextParts:
    """Yield the verdict, its causes, a line for each step, and the gates that failed."""
    from clwl_spark.render import daily as text
    from clwl_spark.render.terminal import Listing
    from clwl_spark.render.verdicts import verdict_lines
    from clwl_spark.tables.timestamps import format_timestamp

    yield from verdict_lines(result.assessment)
    period = result.puts.period
    if times := [*filter(None, (period.first_put, period.last_put))]:
        old = "" if result.route and result.route.messages else " No puts are new in this run."
        first, last = (format_timestamp(x, "seconds") for x in times)
        yield f"Period: the puts from {first} to {last}.{old}"
    if result.puts.basis:
        yield result.puts.basis.text
    if result.outages:
        yield from text.outage_lines(result.outages.result)
    if result.causes:
        yield from ("", text.causes_table(result.causes.result))
        if result.causes.result.rows[text.SHOWN_CAUSES :]:
            command = context.command_line(
                "ask", "causes", f"--since={period.to_json()['first_put']}"
            )
            yield f"All causes: {command}"
    yield from ("", Listing(("step", "result"), [*_step_rows(result)]))
    for validation in result.validations:
        yield from text.failed_gates(validation)
    if result.report:
        yield f"Report: {result.report}"


def _step_rows(result: DailyResult) -> Iterator[tuple[str, str]]:
    from clwl_spark.render import daily as text
    from clwl_spark.render.wording import counted

    if read := result.ingest:
        files, rejects = counted(read.files, "file"), counted(len(read.rejects), "record")
        yield "ingest", f"snapshot {read.snapshot_id} from {files}; {rejects} rejected"
    yield "validate", f"{result.validate.subject} is {text.gates_text(result.validate)}"
    if result.load:
        yield "load", text.load_text(result.load.summary)
    if routed := result.route:
        yield "route", f"{counted(routed.messages, 'new message')}; {routed.rejected:,} rejected"
    if result.restate:
        yield "restate", text.restatement_text(result.restate.restatement)
    if checked := result.validate_outcomes:
        period = (checked.period and checked.period.span.text) or "whole lake"
        yield "validate --outcomes", f"{period}: {text.gates_text(checked)}"


def _notes(_options: DailyOptions, result: DailyResult) -> Iterator[str]:
    """Yield the rejected records and the assumptions of the steps, for standard error."""
    from clwl_spark.pipeline.ledger.run_record import own_opens_notes
    from clwl_spark.render.load_notes import load_notes

    if result.ingest:
        yield from (*ingest.problem_notes(result.ingest.to_json()), *result.ingest.notes)
    if result.load:  # Late puts are restated by now, and known files are normal here.
        links = replace(result.load.summary.links, merged=0)
        yield from load_notes(replace(result.load.summary, late=0, known=0, links=links))
    if result.route:
        yield from own_opens_notes(result.route.own_opens)


def _exit_code(_options: DailyOptions, result: DailyResult) -> int:
    from clwl_spark.checks.gates.evaluate import require_evaluated
    from clwl_spark.render.gates import gates_summary
    from clwl_spark.render.screen import note

    for validation in result.validations:
        if validation.failed:
            note(f"clwl: {validation.subject}: {gates_summary(validation)}")
        elif not result.failed:
            require_evaluated(validation.results)
    return int(result.failed)


def main(common: Common, options: DailyOptions) -> int:
    """Run the daily job: ingest, validate, load, route, restate and check the outcomes.

    The snapshot starts when its files were captured, and each message is followed to its end. You
    can retry the job at any point, or run it twice: no snapshot or message is stored again.

    If a snapshot is quarantined, the job routes with the last valid one and then exits with code 1,
    as it does for any failed gate. Messages that do not arrive change the verdict, but not the exit
    code, unless one of your --gates forbids them.

    [bold]Examples[/bold]

    clwl daily --topology exports/ --records puts/ --lake build/lake

    clwl daily --records puts/ --lake build/lake --gates our/gates --report build/report
    """
    with collector_paused():
        import_module("clwl_spark.checks.gates.validate")  # It loads Great Expectations.
    return execute(common, options, run, show, progress="daily", notes=_notes, exit_code=_exit_code)
