"""`clwl assert`: check the user's assertions about a snapshot."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING, Any

from clwl_spark.cli.base import flags
from clwl_spark.cli.base.options import Options, TableAccess, TextParts, flag
from clwl_spark.cli.base.runner import LakeOrFiles, execute
from clwl_spark.cli.base.stated_puts import put_volumes, stated_puts
from clwl_spark.errors import UsageError, first_names

if TYPE_CHECKING:
    from clwl_spark.lakehouse.context import Context
    from clwl_spark.routing.paths.put_volume import PutVolume
    from clwl_spark.tools.assertions.model import Assertion
    from clwl_spark.tools.assertions.results import AssertionReport


@dataclass(frozen=True)
class AssertOptions(Options):
    paths: Sequence[Path] = flag(
        "PATH",
        "YAML files of assertions about routing, such as reachable(ORDERS from APP1), or folders "
        "of such files. Default: the assertions that the lake keeps.",
        default=(),
        kind=list[Path],
    )
    junit: Path | None = flag(
        "--junit FILE", "Also write the results to this file as JUnit XML.", kind=Path
    )
    snapshot: str | None = flags.snapshot_name()
    at: str | datetime | None = flags.snapshot_time()
    exit: str | None = flags.exit_function()
    puts: Sequence[str | PutVolume] = stated_puts()

    def __post_init__(self) -> None:
        put_volumes(self.puts)
        self.table_access()  # This reads the files, so that an error in them needs no session.

    def table_access(self) -> TableAccess:
        """Return the MQ configuration, and `messages` if an assertion needs the lake's traffic."""
        from clwl_spark.tools.assertions.intent import read_assertions

        needs_traffic = _needs_traffic(read_assertions(self.paths)) or not self.paths
        return replace(super().table_access(), scans_messages=needs_traffic and not self.puts)


def _needs_traffic(assertions: Iterable[Assertion]) -> bool:
    from clwl_spark.tools.assertions.model import is_about_traffic

    return any(is_about_traffic(each.statement.fact) for each in assertions)


@dataclass(frozen=True, slots=True)
class AssertResult:
    """The verdicts, with the snapshot that they apply to.

    Attributes:
        skipped: the assertions of another time, and those that a maintenance window excuses.
    """

    snapshot_id: str
    report: AssertionReport
    skipped: Sequence[Assertion] = ()

    @property
    def failed(self) -> bool:
        """Whether an assertion does not hold."""
        return self.report.failed

    @property
    def broken(self) -> bool:
        """Whether an assertion could not be evaluated."""
        return self.report.broken

    def to_json(self) -> dict[str, Any]:
        """Return the snapshot's name and each assertion's verdict, for `clwl assert --json`."""
        skipped = [assertion.name for assertion in self.skipped]
        return {"snapshot_id": self.snapshot_id, **self.report.to_json(), "skipped": skipped}


def run(context: Context, options: AssertOptions) -> AssertResult:
    """Check the user's routing assertions on a snapshot, and write the --junit file if given."""
    from clwl_spark.cli.screen.output_files import write_output_file
    from clwl_spark.routing.paths.engine import Paths
    from clwl_spark.routing.paths.network import open_network
    from clwl_spark.time_options import optional_time
    from clwl_spark.tools.assertions.intent import read_intent
    from clwl_spark.tools.assertions.intent_checks.maintenance import due_at, last_instant
    from clwl_spark.tools.assertions.intent_checks.proposed import check_assertions
    from clwl_spark.tools.assertions.results import junit_xml

    snapshot_id = context.snapshot(options.snapshot, options.at)
    intent = read_intent(context.source, options.paths)
    if not intent.assertions:
        raise UsageError(
            "there are no assertions to check. Pass a YAML file that has some, or state them to a "
            "lake with `clwl daily --gates FILE`"
        )
    paths = Paths(open_network(context.source, snapshot_id), context.rule_set())
    at = optional_time("--at", options.at)
    if options.snapshot:
        at = last_instant(context.source, snapshot_id)
    # A window excuses what was, but not a configuration that is meant to stay.
    now = datetime.now(UTC)
    assertions = due_at(intent, at, paths.network.snapshot) if at else intent.in_force(now)
    if not intent.in_force(at or now):
        raise UsageError(
            f"no assertion applies at {(at or now).astimezone(intent.zone):%Y-%m-%d %H:%M %Z}. "
            "Check their since and until, or choose another time with --at"
        )
    total = len(assertions)
    context.progress("assertions", 0, total)
    report = check_assertions(assertions, paths, context=context, puts=put_volumes(options.puts))
    if _needs_traffic(assertions) and not options.puts:
        from clwl_spark.tools.assertions.intent_checks.real_handles import with_real_handles

        report = with_real_handles(report, paths, context)
    context.progress("assertions", total, total)
    if options.junit is not None:
        write_output_file(options.junit, junit_xml(report), "--junit")
    skipped = [assertion for assertion in intent.assertions if assertion not in assertions]
    return AssertResult(snapshot_id, report, skipped)


def show(context: Context, options: AssertOptions, result: AssertResult) -> TextParts:
    from clwl_spark.tables import MESSAGES
    from clwl_spark.tools.assertions.screen import assertions_table, explain_failed_assertions

    yield assertions_table(result.report)
    yield f"Checked on snapshot {result.snapshot_id}."
    if result.skipped:
        names = first_names([assertion.name for assertion in result.skipped])
        yield f"Not checked, because of their dates or a maintenance window: {names}."
    has_traffic = _needs_traffic(each.assertion for each in result.report.results)
    if has_traffic and not options.puts and context.source.exists(MESSAGES.name):
        yield "All puts were routed as if it had always applied. `host_load` has the real load."
    yield from explain_failed_assertions(result.report)


def main(common: LakeOrFiles, options: AssertOptions) -> int:
    """Check your own routing assertions against a snapshot, including simulated outages.

    Each file is YAML, with an `assertions` list of entries like these:

    share(ORDERS from APP1 to QM1) <= 40% when QM2 down

    share(ORDERS to QM1) between 45% and 55%, standby(ORDERS on DR1)

    load(ORDERS on QM1) <= 3000 per hour when any queue manager down and traffic times 2

    reachable(ORDERS from APP1) when any channel down

    never crosses cluster PUBLIC (AUDIT from APP1)

    destinations(ORDERS from APP1) >= 2, hops(ORDERS from APP1) <= 1, reason(OLD from APP1) = 2085

    An assertion without `from` is about the lake's messages, or about the puts of --put.

    Without a file, it checks the assertions that daily jobs have stored in the lake. One with
    dates is checked if it applies now, or at the time of --at or --snapshot.

    Exits with code 1 if an assertion fails, or 2 if one refers to something that does not exist.

    [bold]Examples[/bold]

    clwl assert facts.yml --lake build/lake

    clwl assert --lake build/lake --put APP1:ORDERS=4000

    clwl assert facts/ --lake build/lake --snapshot tuesday --junit build/facts.xml
    """

    def exit_code(_options: AssertOptions, result: AssertResult) -> int:
        from clwl_spark.cli.screen.streams import note
        from clwl_spark.tools.assertions.results import AssertionVerdict

        # With --quiet, nothing else would explain exit code 2.
        for broken in result.report.having(AssertionVerdict.ERROR) if common.quiet else ():
            assertion = broken.assertion
            note(f"{assertion.file}:{assertion.line}: {assertion.name}: {broken.said}")
        return result.report.exit_code

    return execute(common, options, run, show, progress="assert", exit_code=exit_code)
