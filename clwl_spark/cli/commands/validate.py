"""`clwl validate`: run the quality gates on a snapshot, on outcomes, or on MQ's own records."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property, partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final
from zoneinfo import ZoneInfo

from clwl_spark.cli.base import flags
from clwl_spark.cli.base.options import TableAccess, TextParts, flag, switch
from clwl_spark.cli.base.runner import Common, open_lake, showing_progress
from clwl_spark.cli.base.stated_puts import put_volumes, stated_puts
from clwl_spark.cli.command_list import job_tool
from clwl_spark.errors import UsageError
from clwl_spark.spark.collector import collector_paused

if TYPE_CHECKING:
    from clwl_spark.cli.screen.streams import Screen
    from clwl_spark.lakehouse.context import Context
    from clwl_spark.lakehouse.intent import IntentRows
    from clwl_spark.lakehouse.job.validate import GateRequest
    from clwl_spark.lakehouse.validate.gx_project import GxProject
    from clwl_spark.lakehouse.validate.results import ValidationReport
    from clwl_spark.lakehouse.validate.validate import ValidationSettings
    from clwl_spark.routing.paths.put_volume import PutVolume

_GX: Final = "Great Expectations"


def _parse_parameters(pairs: Sequence[str]) -> dict[str, Any]:
    parameters = {}
    for name, equals, text in (x.partition("=") for x in pairs):
        if not (name and equals):
            raise UsageError(f"invalid --suite-parameter {name or text!r}: expected NAME=VALUE")
        try:
            parameters[name] = json.loads(text)
        except (ValueError, RecursionError):
            parameters[name] = text
    return parameters


@dataclass(frozen=True)
class ValidateOptions(flags.PeriodOptions):
    snapshot: str | None = flag(
        "--snapshot ID",
        "Name of the snapshot (stored cluster configuration) to check. Default: the newest, and "
        "every valid snapshot that has not been checked yet.",
    )
    outcomes: bool = switch(
        "--outcomes",
        "Check the loaded messages and their predicted destinations, instead of the cluster's "
        "configuration.",
    )
    observed: bool = switch(
        "--observed",
        "Check the predictions against the message counts and routes that MQ recorded, instead of "
        "checking the cluster's configuration.",
    )
    gates: Sequence[Path] = flags.gates()
    puts: Sequence[str | PutVolume] = stated_puts()
    suite_table: str | None = flag(
        "--suite-table TABLE",
        "Table to check with the Great Expectations suite files (JSON) in --gates. By default, "
        "each suite checks the table that it is named after.",
    )
    explain: bool = switch(
        "--explain",
        "For each check that fails, show the offending rows, why they matter and how to fix them.",
    )
    html: Path | None = flags.gates_html()
    data_docs: Path | None = flag(
        "--data-docs DIR",
        "Add the results to a Data Docs site in this folder, if you have no Great Expectations "
        "project. The pages load their styles from the internet.",
        kind=Path,
    )
    on_failure: str | None = flag(
        "--on-failure COMMAND",
        "Command to run if a check fails, such as 'notify --team mq'. It runs without a shell, "
        "and receives a summary as JSON on standard input.",
    )
    is_daily: bool = False
    feed: str = ""
    accepted: Sequence[str] = ()
    lake_zone: ZoneInfo | None = None
    """The daily job's feed and --accept, and the zone that its first night gives to the lake."""
    gx_context: Path | object = flag(
        "--gx-context DIR",
        "Folder of your Great Expectations project. Its store receives the result of every gate, "
        "and without --gx-checkpoint its Data Docs are updated.",
        kind=Path,
        panel=_GX,
    )
    gx_checkpoint: str | object = flag(
        "--gx-checkpoint NAME",
        "Checkpoint in --gx-context. Its suites run as gates, and its actions get all results.",
        panel=_GX,
    )
    gx_import: Sequence[str] = flag(
        "--gx-import MODULE",
        "Python module with custom expectations or actions, in the project's plugins folder or on "
        "the Python path. May be repeated.",
        default=(),
        panel=_GX,
    )
    suite_parameters: Mapping[str, Any] = flag(
        "--suite-parameter NAME=VALUE",
        "Value of a $PARAMETER in your suites, as JSON or plain text. It overrides the value saved "
        "in the suite. May be repeated.",
        default={},
        panel=_GX,
        parse=_parse_parameters,
    )

    def __post_init__(self) -> None:
        from clwl_spark.lakehouse.job.alert import split_command

        if self.outcomes and self.observed:
            raise UsageError("--outcomes and --observed cannot be combined; run them separately")
        if self.snapshot and (self.outcomes or self.observed):
            raise UsageError(
                "--snapshot cannot be combined with --outcomes or --observed; remove --snapshot"
            )
        if put_volumes(self.puts) and (self.outcomes or self.observed):
            raise UsageError("--put cannot be combined with --outcomes or --observed; remove --put")
        if self.on_failure is not None:
            split_command(self.on_failure)
        if self.span and not (self.outcomes or self.observed):
            raise UsageError("--since and --until need --outcomes or --observed; add one of them")

    @cached_property
    def project(self) -> GxProject:
        """The user's suites, and the Great Expectations project that receives the results."""
        from clwl_spark.lakehouse.validate.gx_project import open_project

        return open_project(
            self.gates,
            self.data_docs,
            gx_context=self.gx_context,
            gx_checkpoint=self.gx_checkpoint,
            gx_import=self.gx_import,
            suite_parameters=self.suite_parameters,
        )

    def request(self, context: Context | None = None) -> GateRequest:
        """Return what to check, and where the results go. A period needs the lake's `context`."""
        from clwl_spark.lakehouse.job.validate import GateRequest

        return GateRequest(
            self.project,
            snapshot=self.snapshot,
            outcomes=self.outcomes,
            observed=job_tool("observed").validate_observed if self.observed else None,
            span=self.span_in(context.zone) if context else self.span,
            suite_table=self.suite_table,
            on_failure=self.on_failure,
            is_daily=self.is_daily,
            add_intent=None if self.observed else self._with_intent,
            write_page=None if self.html is None else partial(_write_page, self.html),
        )

    def read_intent(self) -> Sequence[IntentRows]:
        """Read the files of assertions among the user's gates, for the daily job to store."""
        from clwl_spark.lakehouse.validate.suite_files import assertion_files

        files = assertion_files(self.project.suites)
        return job_tool("intent").rows_of_files(files) if files else ()

    def _with_intent(self, settings: ValidationSettings, period: Context) -> ValidationSettings:
        """Add the assertions among the user's gates, or else the lake's, and their standbys."""
        from clwl_spark.lakehouse.intent import stored_intents
        from clwl_spark.lakehouse.summary.tolerance import read_tolerance
        from clwl_spark.lakehouse.validate.suite_files import assertion_files

        files = assertion_files(self.project.suites)
        puts = put_volumes(self.puts)
        if not (files or stored_intents(period.lake)):
            if puts:
                raise UsageError(
                    "--put states the traffic for assertions. Pass their file with --gates"
                )
            return settings

        tool = job_tool("intent")
        # The daily job has stored its files by now, and checks those of the other jobs too.
        intent = tool.read_intent(period.source, () if self.is_daily else files)
        intent = replace(intent, zone=self.lake_zone or intent.zone)
        gates = job_tool("assertions").AssertionGates(
            period,
            intent,
            puts,
            is_divided=self.is_daily or not (files or puts),
            feed=self.feed,
            accepted=self.accepted if self.is_daily else read_tolerance(period.lake).values,
        )
        standbys = tool.declared_standbys(None, intent.in_force(tool.present(period.source)))
        return replace(settings, assertions=gates, standbys=standbys)

    def _gates_need_detail(self) -> bool:
        if not (self.gates or self.gx_context or self.gx_checkpoint):
            return False
        from clwl_spark.lakehouse.validate.results import GateScope
        from clwl_spark.lakehouse.validate.suites import load_gates
        from clwl_spark.lakehouse.validate.traffic import reads_detail

        return reads_detail(
            load_gates(
                GateScope.OUTCOMES,
                self.project.suites,
                self.suite_table,
                is_daily=self.is_daily,
                runs_assertions=True,
            )
        )

    def table_access(self) -> TableAccess:
        from clwl_spark.tables import (
            GATE_FAILURES,
            GATE_MARKS,
            GATE_RESULTS,
            MESSAGES,
            OBSERVED_ROUTES,
            OUTCOMES,
            PATHS,
            SNAPSHOTS,
        )
        from clwl_spark.tables.published import PUBLISHED_MARKS

        written = (GATE_RESULTS.name, GATE_FAILURES.name)
        if self.outcomes or self.observed:
            read = [MESSAGES, OUTCOMES, PATHS, *([OBSERVED_ROUTES] if self.observed else [])]
            if self.outcomes and not self.span and not self._gates_need_detail():
                read += [PUBLISHED_MARKS, GATE_MARKS]
            return TableAccess([x.name for x in read], written, needs=SNAPSHOTS.name)
        return TableAccess(
            writes=(*written, SNAPSHOTS.name), scans_messages=True, needs=SNAPSHOTS.name
        )


def _write_page(file: Path, report: ValidationReport) -> None:
    from clwl_spark.cli.screen.gates import gates_page
    from clwl_spark.cli.screen.output_files import write_output_file

    write_output_file(file, gates_page(report), "--html")


def run(context: Context, options: ValidateOptions) -> ValidationReport:
    """Run the quality gates and store their results; quarantine a snapshot that fails them.

    This also writes the --html page and runs the --on-failure command. The command line does that
    only after it shows the report, so that the report is seen even if the page cannot be written.
    """
    from clwl_spark.lakehouse.job.validate import validate

    return validate(context, options.request(context))


def show(_context: Context, options: ValidateOptions, report: ValidationReport) -> TextParts:
    from clwl_spark.cli.screen.gates import explain_failed_gates, gates_table

    yield from explain_failed_gates(report) if options.explain else [gates_table(report)]
    if report.failed and not options.explain:
        yield "Add --explain to see the failing rows and how to fix them"


def print_hidden_notes(screen: Screen, report: ValidationReport) -> None:
    """Print a report's notes on standard error, if the text that has them is not shown."""
    if screen.as_json or screen.quiet:
        for why in report.notes:
            screen.note(f"clwl: {why}")


def main(common: Common, options: ValidateOptions) -> int:
    """Run the quality gates on new snapshots, and quarantine those that fail.

    Routing skips a quarantined snapshot. Gates are defined in files (conf/gates), as Great
    Expectations expectations or SQL queries that return the failing rows. Results go to the
    gate_results and gate_failures tables. A gate with `quarantine: false` fails the command, but
    leaves the snapshot in use. So does an assertion, because --gates also takes the files of clwl
    assert. Without such a file, the assertions that the lake keeps are checked. Only clwl daily
    stores them.

    Exits with code 1 if a gate with severity error fails, or 2 if a gate cannot be evaluated.

    [bold]Examples[/bold]

    clwl validate --lake build/lake --explain

    clwl validate --lake build/lake --snapshot monday --html build/monday.html --json

    clwl validate --lake build/lake --gates our/gates --on-failure 'mail -s gates mq@example.com'

    clwl validate --lake build/lake --outcomes --since 2d --data-docs build/docs

    clwl validate --lake build/lake --gx-context gx --gx-checkpoint mq

    clwl validate --lake build/lake --observed --explain
    """
    from clwl_spark.cli.screen.gates import gates_summary
    from clwl_spark.lakehouse.validate.evaluate import require_evaluated

    with collector_paused():
        # This loads Great Expectations.
        from clwl_spark.lakehouse.job.validate import deliver_report, run_gates
    with open_lake(common, options) as (context, screen):
        request = options.request(context)
        with showing_progress(context, screen, "validating") as reporting:
            report = run_gates(reporting, request)
        screen.document(report.to_json())
        screen.show(*show(context, options, report))
        print_hidden_notes(screen, report)
        if report.failed and screen.as_json:
            screen.note(f"clwl: {report.subject}: {gates_summary(report)}")
        deliver_report(context, request, report)
    if report.failed:
        return 1
    require_evaluated(report.results)
    return 0
