"""`clwl review`: check a change to MQ definitions, given as files, a git revision or snapshots."""

from __future__ import annotations

import os
import sys
from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Literal

from clwl_spark.cli.base import flags
from clwl_spark.cli.base.options import TableAccess, flag, switch
from clwl_spark.cli.base.runner import Common, load_settings, open_lake, print_result
from clwl_spark.cli.base.stated_puts import put_volumes, stated_puts
from clwl_spark.errors import ClwlError, UsageError
from clwl_spark.spark.filesystem.locations import without_secrets

if TYPE_CHECKING:
    from clwl_spark.lakehouse.context import Context
    from clwl_spark.lakehouse.counts.covered_period import CoveredPeriod
    from clwl_spark.routing.paths.put_volume import PutVolume
    from clwl_spark.tools.review.result import BackOut, Review


@dataclass(frozen=True)
class ReviewOptions(flags.PeriodOptions):
    before: str | Path | None = flag(
        "BEFORE",
        "The current definitions: a file or folder of MQSC, dumps or DISPLAY output. With --lake, "
        "it can also be a snapshot, and defaults to the latest one.",
    )
    after: str | Path | None = flag("AFTER", "All definitions after the change, in the same form.")
    script: Sequence[Path] = flag(
        "--script PATH",
        "The change as MQSC to run on BEFORE: a file, or a folder with one QMGR.mqsc for each "
        "queue manager. May be repeated.",
        default=(),
        kind=list[Path],
    )
    base: str | None = flag(
        "--base REVISION", "Review what has changed in the folder since this git revision."
    )
    back_out: Path | None = flag(
        "--back-out DIR",
        "Write the MQSC that undoes the change here, one file for each queue manager.",
        kind=Path,
    )
    accept: Sequence[str] = flag(
        "--accept KEY|NAME[@SENDER][=QUEUE]",
        "Accept the finding with this key, which a failing review prints. With a name, puts to it "
        "are meant to stop or move; with =QUEUE, only to move to that queue. An asterisk in a name "
        "matches any characters. May be repeated.",
        default=(),
    )
    accept_file: Path | None = flag(
        "--accept-file FILE",
        "File with one --accept value on each line. A file named .clwl-accept in the reviewed "
        "folder is always read.",
        kind=Path,
    )
    allow_unknown: bool = switch("--allow-unknown", "Exit with code 0 if the verdict is unknown.")
    assertions: Sequence[Path] = flag(
        "--assertions PATH",
        "YAML file or folder of assertions, as for clwl assert. May be repeated. Default: the "
        "assertions that the lake keeps.",
        default=(),
        kind=list[Path],
    )
    puts: Sequence[str | PutVolume] = stated_puts()
    traffic: Sequence[Path] = flag(
        "--traffic PATH",
        "Recorded messages, as for clwl load, to rank the findings by and to check the assertions "
        "with. A lake's messages are always used. May be repeated.",
        default=(),
        kind=list[Path],
    )
    format: str = flag(
        "--format FORMAT",
        "What to print: text, json, markdown for a pull request comment, or junit.",
        default="text",
        kind=Literal["text", "json", "markdown", "junit"],
    )
    junit: Path | None = flag("--junit FILE", "Also write the result as JUnit XML.", kind=Path)
    limit: int = flag("--limit N", "Findings to show in full in each section.", default=3, min=1)
    exit: str | None = flags.exit_function()
    observer: str | None = flags.observer()
    encoding: str | None = flags.encoding()
    member: Sequence[str] = flags.member()

    def check(self) -> None:
        """Reject invalid options. `main` calls this, so that it can put the error in a report."""
        if "" in (self.before, self.after, self.base):
            raise UsageError("BEFORE, AFTER and --base cannot be blank")
        if sum(map(bool, (self.after, self.script, self.base))) != 1 or not (
            self.before or self.script
        ):
            raise UsageError(
                "specify the change in exactly one way: BEFORE AFTER, or BEFORE --script PATH, or "
                "FOLDER --base REVISION"
            )
        put_volumes(self.puts)
        for path in filter(None, (self.before, self.after, *self.script)):
            if self.back_out and self.back_out.resolve().is_relative_to(Path(str(path)).resolve()):
                raise UsageError(
                    f"--back-out {self.back_out} is inside {path}, where it would be read as "
                    "input. Choose another folder"
                )

    def stated_period(self, context: Context) -> CoveredPeriod | None:
        """Return the period of the lake's messages, which rank the findings."""
        from clwl_spark.lakehouse.counts.covered_period import replayed_period

        lake = context.lake.during(self.span_in(context.zone))
        return None if self.traffic else replayed_period(lake, None)

    def table_access(self) -> TableAccess:
        """Return the tables that `clwl review` reads: the MQ configuration and `messages`."""
        return replace(super().table_access(), scans_messages=True)


def run(context: Context, options: ReviewOptions) -> Review:
    """Check whether an MQSC change stops or diverts messages; write any back-out or JUnit file."""
    from clwl_spark.cli.screen.output_files import write_output_file
    from clwl_spark.routing.paths.acceptance import read_accept_patterns
    from clwl_spark.tools.assertions.intent import assertions_in_force
    from clwl_spark.tools.assertions.intent_checks.proposed import check_assertions
    from clwl_spark.tools.review.inputs import ReviewInputs, review_inputs
    from clwl_spark.tools.review.review import Criteria
    from clwl_spark.tools.review.screen import review_junit
    from clwl_spark.tools.shared.put_counts import recorded_puts

    options.check()
    if options.span and (options.traffic or context.lake.memory is not None):
        raise UsageError(
            "--since and --until select a lake's messages, so they need a lake and cannot be "
            "combined with --traffic"
        )
    # The change is to today's definitions, whichever period supplies the messages.
    period = context.during(options.span_in(context.zone))
    assertions = assertions_in_force(context.for_all_time().source, files=options.assertions)
    if options.puts and not (assertions or options.assertions):
        raise UsageError("--put states the traffic for assertions. Add --assertions FILE")
    sources = [period]
    if options.traffic:
        from clwl_spark.tools.review.recorded_traffic import read_recorded_traffic

        recorded = read_recorded_traffic(period, options.traffic)
        sources = [period, recorded] if recorded_puts(period) else [recorded]
    # Files can repeat the lake's messages, so their loads are checked apart and not added up.
    puts = put_volumes(options.puts)
    checks = [partial(check_assertions, assertions, context=each, puts=puts) for each in sources]
    criteria = Criteria(
        context.rule_set(),
        sum(map(recorded_puts, sources), Counter()),
        assertion_checks=checks[:1] if puts else checks,
        allow_unknown=options.allow_unknown,
        wants_back_out=options.back_out is not None,
    )
    accept = [
        *options.accept,
        *(read_accept_patterns(options.accept_file) if options.accept_file else ()),
    ]
    inputs = ReviewInputs(
        before=options.before,
        after=options.after,
        scripts=options.script,
        base=options.base,
        observer=options.observer,
        encoding=options.encoding,
        member=options.member,
    )
    result = review_inputs(context, inputs, criteria, accept)
    if options.back_out and result.back_out:
        _write_back_out(result.back_out, options.back_out)
    if options.junit:
        write_output_file(options.junit, review_junit(result), "--junit")
    return result


def _write_back_out(back_out: BackOut, folder: Path) -> None:
    """Write the MQSC that undoes a change, by queue manager; fail if the folder has other MQSC."""
    from clwl_spark.cli.screen.output_files import write_output_file

    # MQ also writes & for / in the names of its folders.
    files = {folder / f"{x.replace('/', '&')}.mqsc": text for x, text in back_out.scripts.items()}
    for old in folder.glob("*.mqsc"):
        if not old.is_file() or old.read_text("utf-8", "replace") != files.get(old):
            raise UsageError(
                f"--back-out {folder} already has {old.name}, which is not this change's back-out. "
                "Remove it, or choose another folder"
            )
    for file, text in files.items():
        write_output_file(file, text, "--back-out")


def main(common: Common, options: ReviewOptions) -> int:
    """Check whether an MQSC change is safe, from files or git. No lake is needed.

    It follows every sender and name that the change can affect, and shows which command stops or
    diverts which messages. Exits with code 0 for ok, 1 for harm or unknown, and 2 for bad input.

    [bold]Examples[/bold]

    clwl review before/ after/

    clwl review exports/ --script change/ --back-out undo/

    clwl review mq/ --base origin/main --format markdown
    """
    try:
        options.check()
        return _review_and_print(common, options)
    except ClwlError as error:
        _report_error(common, options, error)
        raise


def _report_error(common: Common, options: ReviewOptions, error: ClwlError) -> None:
    """Write an error in place of the Markdown or JUnit report.

    A CI job shows only these documents, and an earlier run's report must not stay in place.
    """
    from clwl_spark.cli.screen.output_files import write_output_file
    from clwl_spark.tools.review.screen import refusal_junit, refusal_markdown

    problem = without_secrets(" ".join(str(error).split()))
    notes = getattr(error, "__notes__", ())
    if options.format in ("markdown", "junit") and not common.as_json:
        render = refusal_markdown if options.format == "markdown" else refusal_junit
        sys.stdout.write(render(problem, notes))
    if options.junit:
        with suppress(ClwlError):
            write_output_file(options.junit, refusal_junit(problem, notes), "--junit")


def _review_and_print(common: Common, options: ReviewOptions) -> int:
    """Review an MQSC change, print it in the chosen format, and return 1 if it fails, else 0."""
    from clwl_spark.spark.filesystem.git import SourceLinks
    from clwl_spark.tools.review.screen import review_junit, review_lines, review_markdown

    settings, is_document = load_settings(common), options.format in ("markdown", "junit")
    if is_document and common.as_json:
        raise UsageError(f"--json and --format {options.format} cannot be combined")
    as_json = common.as_json or options.format == "json"
    common = replace(common, as_json=as_json, quiet=common.quiet or is_document)
    has_lake = bool(settings.lake or settings.catalog)
    with open_lake(common, options, has_lake=has_lake) as (context, screen):
        result = run(context, options)
        if options.format == "markdown":
            links = SourceLinks(os.environ, options.base)
            screen.write(review_markdown(result, options.limit, links))
        elif options.format == "junit":
            screen.write(review_junit(result))
        else:
            lines = () if as_json else review_lines(result, options.limit)
            print_result(screen, result, lines, options.stated_period(context))
    return int(result.failed)
