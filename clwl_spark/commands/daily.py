"""`clwl daily`: the options, commands and screen of the job in `pipeline/daily.py`."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from functools import reduce
from importlib import import_module
from operator import or_
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from clwl_spark.commands import ingest, load, report, restate, route, validate
from clwl_spark.commands.base import flags
from clwl_spark.commands.base.options import Options, TableAccess, TextParts, flag, same_flag
from clwl_spark.commands.base.runner import (
    Common,
    collector_paused,
    open_lake,
    print_result,
    showing_progress,
)
from clwl_spark.errors import InputError, UsageError
from clwl_spark.filesystem.locations import Location, parse_locations, parse_output_folder
from clwl_spark.mq.vocabulary import DAILY_HOPS

if TYPE_CHECKING:
    from clwl_spark.checks.gates.new_warnings import NewWarning
    from clwl_spark.checks.gates.results import ValidationReport
    from clwl_spark.commands.load import LoadResult
    from clwl_spark.commands.restate import RestateResult
    from clwl_spark.paths.verdicts import Assessment
    from clwl_spark.pipeline.account.doubt import Doubt
    from clwl_spark.pipeline.account.inquiry import Inquiry
    from clwl_spark.pipeline.account.model import Account
    from clwl_spark.pipeline.context import Context
    from clwl_spark.pipeline.daily import Scope
    from clwl_spark.pipeline.ledger.journal import Changes
    from clwl_spark.pipeline.ledger.run_record import RunSummary
    from clwl_spark.pipeline.snapshots.ingest import IngestSummary
    from clwl_spark.render.questions.asking import QueryAnswer
    from clwl_spark.time_options import TimeSpan

_MAX_CAUSES: Final = 1_000
_CHANGED: Final = "changed"
_FAILING_VERDICTS: Final = {None: (), "harm": ("harm",), "unknown": ("harm", "unknown")}


@dataclass(frozen=True)
class DailyOptions(Options):
    topology: Sequence[Location] = flag(
        "--topology PATH",
        "File or folder with the whole MQ configuration: dumps, MQSC or DISPLAY output, local or "
        "in an object store. Without it, the stored snapshots are used. May be repeated.",
        default=(),
        kind=list[str],
        parse=parse_locations,
    )
    records: Sequence[Location] = flag(
        "--records PATH",
        "File or folder of puts or MQ's traffic records, local or in an object store. Without "
        "it, the messages that wait in the lake are routed. May be repeated.",
        default=(),
        kind=list[str],
        parse=parse_locations,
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
    time_zone: str | None = flag(
        "--time-zone ZONE",
        "Time zone of the queue managers, such as UTC or Europe/Paris. It applies to the times in "
        "dumps and records that have none. Default: the setting time_zone.",
    )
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
        "Check and report the puts from this time, UTC date or age (such as 2d) on. The value "
        "changed selects the puts whose result this run has changed, and an age always includes "
        "those. By default, the verdict covers them, and the gates and the report cover the whole "
        "lake.",
    )
    report: Location | None = flag(
        "--report DIR",
        "Also write report.html to this folder, local or in an object store.",
        parse=parse_output_folder,
    )
    gx_context: Path | object = same_flag(validate.ValidateOptions, "gx_context")
    gx_checkpoint: str | object = same_flag(validate.ValidateOptions, "gx_checkpoint")
    gx_import: Sequence[str] = same_flag(validate.ValidateOptions, "gx_import")
    suite_parameters: Mapping[str, Any] = same_flag(validate.ValidateOptions, "suite_parameters")
    fail_on: str | None = flag(
        "--fail-on VERDICT",
        "Exit with code 1, and run --on-failure, if the verdict is this or worse: harm or unknown. "
        "By default, only a failed gate does that.",
    )
    accept: Sequence[str] = same_flag(ingest.IngestOptions, "accept")
    member: Sequence[str] | None = same_flag(ingest.IngestOptions, "member")
    replace: bool = same_flag(load.LoadOptions, "replace")
    keep_repeated: bool = same_flag(load.LoadOptions, "keep_repeated")

    def __post_init__(self) -> None:
        if self.fail_on not in _FAILING_VERDICTS:
            raise UsageError(f"--fail-on must be harm or unknown, got {self.fail_on!r}")
        if not self.topology and (self.snapshot or self.observer or self.accept or self.member):
            raise UsageError("--accept, --member, --snapshot and --observer need --topology")
        if not (self.records or self.table) and (self.map or self.time_format):
            raise UsageError("--map and --time-format need --records or --table")
        if "-" in map(str, (*self.topology, *self.records)):
            raise UsageError("a retry cannot read standard input again; save it to a file first")
        self.table_access()  # Each step rejects its invalid options before anything is written.

    def ingesting(self, name: str = "unnamed") -> ingest.IngestOptions:
        """Return the options of the step `ingest`. `name` applies unless --snapshot is given."""
        snapshot = name if self.snapshot is None else self.snapshot
        return ingest.IngestOptions(
            self.topology,
            snapshot,
            "captured",
            self.observer,
            time_zone=self.time_zone,
            keep_missing=True,
            accept=self.accept,
            member=self.member,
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
            keep_repeated=self.keep_repeated,
            replace=self.replace,
        )

    def validating(
        self, *, outcomes: bool, since: datetime | None = None
    ) -> validate.ValidateOptions:
        """Return the options of the step `validate`, for the snapshots or the outcomes."""
        return validate.ValidateOptions(
            outcomes=outcomes,
            gates=self.gates,
            on_failure=self.on_failure,
            since=since,
            is_daily=True,
            gx_context=self.gx_context,
            gx_checkpoint=self.gx_checkpoint,
            gx_import=self.gx_import,
            suite_parameters=self.suite_parameters,
        )

    def scope(self) -> Scope:
        """Parse --since."""
        from clwl_spark.pipeline.daily import Scope
        from clwl_spark.time_options import is_age

        if self.since == _CHANGED:
            return Scope(includes_changes=True)
        return Scope(self.period_read(), includes_changes=is_age(self.since))

    def period_read(self) -> TimeSpan:
        """Return the period of --since, by which the engine is chosen."""
        from clwl_spark.time_options import TimeSpan

        # What the job will change is not known yet. Usually it is the last day.
        return TimeSpan.parse("1d" if self.since == _CHANGED else self.since, None)

    def table_access(self) -> TableAccess:
        """Return the tables that any of the steps reads or writes."""
        since = self.period_read().since
        steps = (
            self.ingesting() if self.topology else None,
            self.validating(outcomes=False),
            self.loading(),
            route.RouteRunOptions(hops=DAILY_HOPS if self.hops is None else self.hops),
            restate.RestateOptions(),
            self.validating(outcomes=True, since=since),
            report.ReportOptions(self.report, since=since) if self.report else None,
        )
        return reduce(or_, (x.table_access() for x in steps if x))


@dataclass(frozen=True, slots=True)
class DailyResult:
    """The result of each step; None for a step that had no input.

    Attributes:
        puts: the account of the puts whose result the job has changed.
        causes: the query `causes` for their period; None if no message is lost.
        outages: the query `outages` for their period; None if all arrive without waiting.
        changes: what the verdict reports; None if --since leaves some changes out.
        load_error: why nothing could be loaded. It is raised after the other steps have run.
        new_warnings: the warnings of gates that the previous job did not have.
    """

    ingest: IngestSummary | None
    validate: ValidationReport
    load: load.LoadResult | None
    puts: Account
    route: RunSummary | None = None
    restate: restate.RestateResult | None = None
    validate_outcomes: ValidationReport | None = None
    causes: QueryAnswer | None = None
    report: Location | None = None
    outages: QueryAnswer | None = None
    changes: Changes | None = None
    fail_on: str | None = None
    load_error: InputError | None = None
    new_warnings: Sequence[NewWarning] = ()

    @property
    def validations(self) -> list[ValidationReport]:
        """The results of the gates on the snapshots, and on the outcomes if there are any."""
        return [*filter(None, (self.validate, self.validate_outcomes))]

    @property
    def failed(self) -> bool:
        """Whether a gate of severity error failed, or the verdict fails the job."""
        return any(validation.failed for validation in self.validations) or self.verdict_fails

    @property
    def verdict_fails(self) -> bool:
        """Whether the verdict is that of --fail-on, or worse."""
        return self.assessment.verdict in _FAILING_VERDICTS[self.fail_on]

    @property
    def omits_changes(self) -> bool:
        """Whether results before --since have changed too, which the verdict does not cover."""
        return self.route is not None and self.changes is None

    @property
    def assessment(self) -> Assessment:
        """Whether the job's puts arrive. It is never OK if the gates did not pass."""
        return self.puts.assessment

    def to_json(self) -> dict[str, Any]:
        """Return the document of `clwl daily --json`."""
        steps = ("ingest", "validate", "load", "route", "restate", "validate_outcomes")
        return {
            **self.puts.to_json(),
            "causes": self.causes.to_json()["rows"] if self.causes else [],
            "outages": self.outages.to_json()["rows"] if self.outages else [],
            **{x: step.to_json() if (step := getattr(self, x)) else None for x in steps},
            "new_warnings": [warning._asdict() for warning in self.new_warnings],
            "omits_changes": self.omits_changes,
            "report": self.report and str(self.report),
        }


@contextmanager
def _step(context: Context, name: str) -> Iterator[Context]:
    """Report a step's progress and Spark jobs under its name, and then free its cached rows."""
    from clwl_spark.spark.embedded import queries_released
    from clwl_spark.spark.materialize import releasing
    from clwl_spark.spark.parallel import jobs_named

    def progress(stage: str, done: int, total: int) -> None:
        context.progress(f"{name}: {stage}", done, total)

    spark = context.source.spark
    with queries_released(spark), releasing(), jobs_named(spark, f"clwl daily: {name}"):
        yield replace(context, progress=progress)


def run(context: Context, options: DailyOptions) -> DailyResult:
    """Ingest, validate, load, route, restate, and validate the outcomes.

    Raises:
        InputError: an input is unusable, or a gate on the snapshot could not be evaluated.
    """
    result = _run_job(context, options)
    if result.load_error:
        raise result.load_error
    _mark_reported(context, result)
    return result


def _run_job(context: Context, options: DailyOptions) -> DailyResult:
    from clwl_spark.checks.gates.new_warnings import find_new_warnings
    from clwl_spark.pipeline.daily import run_daily_job

    commands = _Commands(options)
    job = run_daily_job(context, commands, options.scope(), options.hops, _step)
    result = DailyResult(
        ingest=commands.ingested,
        validate=commands.snapshot_gates,
        load=commands.loaded,
        puts=job.account,
        route=job.routed,
        restate=commands.restated,
        validate_outcomes=commands.outcome_gates,
        causes=commands.causes,
        report=commands.page,
        outages=commands.outages,
        changes=job.changes,
        fail_on=options.fail_on,
        load_error=commands.load_error,
    )
    last_job = job.changes.found_after if job.changes else None
    new_warnings = find_new_warnings(context.lake, result.validations, last_job)
    result = replace(result, new_warnings=new_warnings)
    if options.on_failure and result.verdict_fails:
        _notify_of_verdict(context, options.on_failure, result)
    return result


def _notify_of_verdict(context: Context, command: str, result: DailyResult) -> None:
    """Run --on-failure, unless the verdict only repeats the failed gates that have run it."""
    import structlog

    from clwl_spark.checks.gates.results import run_failure_command
    from clwl_spark.pipeline.account.doubt import DoubtKind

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


def _mark_reported(context: Context, result: DailyResult) -> None:
    from clwl_spark.pipeline.ledger.journal import record_reported

    if result.changes:
        record_reported(context.lake, result.changes)


@dataclass
class _Commands:
    """Runs the job's commands with the user's options, and keeps their results."""

    options: DailyOptions
    ingested: IngestSummary | None = None
    snapshot_gates: ValidationReport = field(init=False)
    loaded: LoadResult | None = None
    load_error: InputError | None = None
    restated: RestateResult | None = None
    causes: QueryAnswer | None = None
    outages: QueryAnswer | None = None
    outcome_gates: ValidationReport | None = None
    page: Location | None = None

    def ingest(self, context: Context) -> str | None:
        if not self.options.topology:
            return None
        self.ingested = _ingest(context, self.options)
        return self.ingested.snapshot_id

    def validate_snapshots(self, context: Context) -> None:
        self.snapshot_gates = _validate_snapshots(context, self.options, self.ingested)

    def load(self, context: Context) -> None:
        from clwl_spark.traffic.record_sources import NoRecordFilesError, NothingLoadedError

        loading = self.options.loading()
        if not loading:
            return
        try:
            self.loaded = load.run(context, loading, is_daily=True)
        except NothingLoadedError as error:
            self.load_error = error
            if loading.table and isinstance(error, NoRecordFilesError):
                self.loaded = load.run(context, replace(loading, paths=()), is_daily=True)

    def review_retirements(self, context: Context) -> None:
        from clwl_spark.pipeline.snapshots.whole_capture import has_puts_of_retired

        if self.ingested and has_puts_of_retired(context.lake, self.ingested):
            self.ingest(context)
            self.validate_snapshots(context)

    def restate(self, context: Context) -> None:
        self.restated = restate.restate_lake(context, restate.RestateOptions())

    def explain(self, inquiry: Inquiry, account: Account) -> None:
        from clwl_spark.paths.verdicts import Verdict
        from clwl_spark.render.questions.asking import answer_from_account

        names = []
        if account.assessment.verdict == Verdict.HARM:
            names = ["causes", "outages"]
        elif account.dispositions and account.dispositions.delays.messages:
            names = ["outages"]
        answers = answer_from_account(inquiry, account, names, _MAX_CAUSES) if names else {}
        self.causes = answers.get("causes")
        self.outages = answers.get("outages")

    def validate_outcomes(self, context: Context, span: TimeSpan) -> None:
        validating = self.options.validating(outcomes=True, since=span.since)
        self.outcome_gates = validate.run(context, validating)

    def report(self, context: Context, span: TimeSpan) -> None:
        if self.options.report:
            reporting = report.ReportOptions(self.options.report, since=span.since)
            self.page = report.run(context, reporting).file

    def failed_steps(self) -> list[Doubt]:
        from clwl_spark.pipeline.account.doubt import Doubt, DoubtKind

        doubts = []
        if self.load_error:
            detail, _, remedy = str(self.load_error).rpartition(". ")
            doubts.append(Doubt(DoubtKind.NOTHING_LOADED, detail, remedy))
        for gates in filter(None, (self.snapshot_gates, self.outcome_gates)):
            if not (gates.failed or gates.broken):
                continue
            detail = f"snapshot {gates.subject} did not pass its gates"
            if gates is self.outcome_gates:
                detail = "the outcomes did not pass their gates"
            elif gates.quarantines:
                detail = f"snapshot {gates.subject} is quarantined"
            remedy = "See the failing rows"
            doubts.append(Doubt(DoubtKind.FAILED_GATES, detail, remedy, subject=gates.subject))
        return doubts


def _ingest(context: Context, options: DailyOptions) -> IngestSummary:
    from clwl_spark.errors import IngestError
    from clwl_spark.pipeline.snapshots.capture_time import capture_name
    from clwl_spark.settings import parse_time_zone
    from clwl_spark.snapshots.input_files import find_definition_sources
    from clwl_spark.snapshots.store_copies import local_copies

    with local_copies(options.topology) as paths:
        sources = find_definition_sources(paths, options.observer)
        zone = parse_time_zone(context.settings.stated_zone(options.time_zone))
        name = options.snapshot or capture_name(sources, zone)
        ingesting = replace(options.ingesting(name), paths=paths)
        summary = ingest.run(context, ingesting, is_named_by_content=not options.snapshot)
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
    if not found.quarantines:
        require_evaluated(found.results)
    return found


def show(context: Context, _options: DailyOptions, result: DailyResult) -> TextParts:
    """Yield the verdict, its causes, a line for each step, and the gates that failed."""
    from clwl_spark.render import daily as text
    from clwl_spark.render.terminal import Listing
    from clwl_spark.render.verdicts import doubt_lines, verdict_lines
    from clwl_spark.tables.timestamps import format_timestamp

    yield from verdict_lines(result.assessment)
    yield from doubt_lines(result.puts.doubts)
    yield from _empty_folder_lines(result.load)
    yield from text.new_warning_lines(result.new_warnings)
    period = result.puts.period
    if times := [*filter(None, (period.first_put, period.last_put))]:
        old = "" if result.route and result.route.messages else " No puts are new in this run."
        first, last = (format_timestamp(x, "seconds") for x in times)
        yield f"Period: the puts from {first} to {last}.{old}"
    if result.omits_changes:
        yield "Results before --since have changed too. Use --since changed to check them."
    if result.puts.basis:
        yield result.puts.basis.text
    if result.outages:
        yield from text.outage_lines(result.outages.result)
        if result.outages.result.rows and times:
            days = (f"--since={times[0].date()}", f"--until={times[-1].date() + timedelta(days=1)}")
            command = context.command_line("what-if", "--method=history", *days, "--change=MQSC")
            yield f"To test a fix: {command}"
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


def _empty_folder_lines(loaded: LoadResult | None) -> Iterator[str]:
    for folder in loaded.summary.empty_folders if loaded else ():
        yield f"No records in {folder}: it is empty or misspelled, so the verdict is without them."


def _step_rows(result: DailyResult) -> Iterator[tuple[str, str]]:
    from clwl_spark.render import daily as text
    from clwl_spark.render.wording import counted

    if read := result.ingest:
        files, rejects = counted(read.files, "file"), counted(len(read.rejects), "record")
        yield "ingest", f"snapshot {read.snapshot_id} from {files}; {rejects} rejected"
        yield from (("", line) for line in text.capture_lines(read.captures))
    yield "validate", f"{result.validate.subject} is {text.gates_text(result.validate)}"
    if result.load:
        yield "load", text.load_text(result.load.summary)
    elif result.load_error:
        yield "load", "no usable records"
    if routed := result.route:
        yield "route", f"{counted(routed.messages, 'new message')}; {routed.rejected:,} rejected"
    if result.restate:
        yield "restate", text.restatement_text(result.restate.restatement)
    if checked := result.validate_outcomes:
        period = (checked.period and checked.period.span.text) or "whole lake"
        yield "validate --outcomes", f"{period}: {text.gates_text(checked)}"


def _notes(result: DailyResult) -> Iterator[str]:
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


def _exit_code(result: DailyResult) -> int:
    from clwl_spark.checks.gates.evaluate import require_evaluated
    from clwl_spark.render.gates import gates_summary
    from clwl_spark.render.screen import note

    failed = [validation for validation in result.validations if validation.failed]
    for validation in failed:
        note(f"clwl: {validation.subject}: {gates_summary(validation)}")
    if result.load_error:
        raise result.load_error
    if not failed:
        for validation in result.validations:
            require_evaluated(validation.results)
    if result.verdict_fails:
        note(f"clwl: --fail-on {result.fail_on}: {result.assessment.sentence}")
    return int(result.failed)


def main(common: Common, options: DailyOptions) -> int:
    """Run the daily job: ingest, validate, load, route, restate and check the outcomes.

    The snapshot starts when its files were captured, and each message is followed to its end. You
    can retry the job at any point, or run it twice: no snapshot or message is stored again.

    If a snapshot is quarantined, the job routes with the last valid one and then exits with code 1,
    as it does for any failed gate. Messages that do not arrive change the verdict, but not the exit
    code, unless you specify --fail-on or one of your --gates forbids them.

    [bold]Examples[/bold]

    clwl daily --topology exports/ --records puts/ --lake build/lake

    clwl daily --records puts/ --lake build/lake --since changed --fail-on unknown

    clwl daily --records puts/ --lake build/lake --gates our/gates --report build/report
    """
    from clwl_spark.render.screen import note

    with collector_paused():
        import_module("clwl_spark.checks.gates.validate")  # It loads Great Expectations.
    with open_lake(common, options) as (context, screen):
        with showing_progress(context, screen, "daily") as reporting:
            result = _run_job(reporting, options)
        screen.note(*_notes(result))
        print_result(screen, result, show(context, options, result), None)
        if screen.as_json or common.quiet:
            for validation in result.validations:
                for why in validation.notes:
                    note(f"clwl: {why}")
        # A job that is killed before it has printed its verdict must report the same puts again.
        _mark_reported(context, result)
    return _exit_code(result)
