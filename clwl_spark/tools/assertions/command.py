"""`clwl assert`: check the user's assertions about a snapshot."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from pathlib import Path
from typing import TYPE_CHECKING, Any

from clwl_spark.cli.base import flags
from clwl_spark.cli.base.options import REQUIRED, Options, TableAccess, TextParts, flag
from clwl_spark.cli.base.runner import LakeOrFiles, execute
from clwl_spark.cli.base.stated_puts import put_volumes, stated_puts
from clwl_spark.errors import UsageError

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
        "of such files.",
        default=REQUIRED,
        kind=list[Path],
    )
    junit: Path | None = flag(
        "--junit FILE", "Also write the results to this file as JUnit XML.", kind=Path
    )
    snapshot: str | None = flags.snapshot_name()
    at: str | datetime | None = flags.snapshot_time()
    exit: str | None = flags.exit_function()
    puts: Sequence[str | PutVolume] = stated_puts()
    assertions: Sequence[Assertion] = field(init=False, repr=False, compare=False)

    def __post_init__(self) -> None:
        from clwl_spark.tools.assertions.files import load_assertions

        if not self.paths:
            raise UsageError(
                "no assertion files were specified. Pass a YAML file of assertions, or a folder "
                "of them"
            )
        put_volumes(self.puts)
        object.__setattr__(self, "assertions", load_assertions(self.paths))

    def table_access(self) -> TableAccess:
        """Return the MQ configuration, and `messages` if an assertion needs the lake's traffic."""
        from clwl_spark.tools.assertions.model import is_about_traffic

        needs_traffic = any(is_about_traffic(each.statement.fact) for each in self.assertions)
        return replace(super().table_access(), scans_messages=needs_traffic and not self.puts)


@dataclass(frozen=True, slots=True)
class AssertResult:
    """The verdicts, with the snapshot that they apply to."""

    snapshot_id: str
    report: AssertionReport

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
        return {"snapshot_id": self.snapshot_id, **self.report.to_json()}


def run(context: Context, options: AssertOptions) -> AssertResult:
    """Check the user's routing assertions on a snapshot, and write the --junit file if given."""
    from clwl_spark.cli.screen.output_files import write_output_file
    from clwl_spark.routing.paths.engine import Paths
    from clwl_spark.routing.paths.network import open_network
    from clwl_spark.tools.assertions.intent_checks.proposed import check_assertions
    from clwl_spark.tools.assertions.results import junit_xml

    snapshot_id = context.snapshot(options.snapshot, options.at)
    paths = Paths(open_network(context.source, snapshot_id), context.rule_set())
    total = len(options.assertions)
    context.progress("assertions", 0, total)
    report = check_assertions(
        options.assertions, paths, context=context, puts=put_volumes(options.puts)
    )
    if options.table_access().scans_messages:
        from clwl_spark.tools.assertions.intent_checks.real_handles import with_real_handles

        report = with_real_handles(report, paths, context)
    context.progress("assertions", total, total)
    if options.junit is not None:
        write_output_file(options.junit, junit_xml(report), "--junit")
    return AssertResult(snapshot_id, report)


def show(context: Context, options: AssertOptions, result: AssertResult) -> TextParts:
    from clwl_spark.tables import MESSAGES
    from clwl_spark.tools.assertions.screen import assertions_table, explain_failed_assertions

    yield assertions_table(result.report)
    yield f"Checked on snapshot {result.snapshot_id}."
    if options.table_access().scans_messages and context.source.exists(MESSAGES.name):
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

    Exits with code 1 if an assertion fails, or 2 if one refers to something that does not exist.

    [bold]Examples[/bold]

    clwl assert facts.yml --lake build/lake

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
