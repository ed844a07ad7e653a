"""`clwl lint`: check a cluster's design against the lint rules."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

from clwl_spark.cli.base import flags
from clwl_spark.cli.base.options import Options, TableAccess, TextParts, flag, switch
from clwl_spark.cli.base.runner import LakeOrFiles, execute, open_screen

if TYPE_CHECKING:
    from clwl_spark.lakehouse.context import Context
    from clwl_spark.lakehouse.validate.results import ValidationReport
    from clwl_spark.lakehouse.validate.suites import Gate, Gates


@dataclass(frozen=True)
class LintOptions(Options):
    snapshot: str | None = flag(
        "--snapshot ID",
        "Name of the snapshot (stored cluster configuration) to check. Default: the newest, even "
        "if it failed an earlier check.",
    )
    gates: Sequence[Path] = flags.gates()
    html: Path | None = flags.gates_html()
    strict: bool = switch("--strict", "Exit with code 1 on any finding, including warnings.")
    rules: bool = switch(
        "--rules", "List the design checks, each with its reason and fix, instead of running them."
    )
    suites: Gates = field(init=False, repr=False, compare=False)

    def __post_init__(self) -> None:
        from clwl_spark.lakehouse.validate.results import GateScope
        from clwl_spark.lakehouse.validate.suites import load_gates

        gates = load_gates(GateScope.TOPOLOGY, self.gates, is_lint=True)
        object.__setattr__(self, "suites", gates.only_lint())

    def table_access(self) -> TableAccess:
        return replace(super().table_access(), scans_messages=True)


@dataclass(frozen=True, slots=True)
class LintResult:
    """The findings. `report.broken` lists the rules that could not be evaluated."""

    report: ValidationReport
    strict: bool = False

    @property
    def failed(self) -> bool:
        """Whether a rule of severity error failed or, with `strict`, any rule."""
        from clwl_spark.lakehouse.validate.results import GateVerdict

        return bool(self.report.having(GateVerdict.FAILED)) if self.strict else self.report.failed

    def to_json(self) -> dict[str, Any]:
        return self.report.to_json()


@dataclass(frozen=True, slots=True)
class LintRules:
    """The rules that `clwl lint` applies."""

    rules: Sequence[Gate]

    def to_json(self) -> list[dict[str, Any]]:
        keys = {"id", "severity", "title", "why", "remedy"}
        return [x.words.model_dump(include=keys) for x in self.rules]


def run(context: Context, options: LintOptions) -> LintResult:
    """Check a snapshot's cluster design against the lint rules, and write any --html file."""
    from clwl_spark.cli.screen.gates import gates_page
    from clwl_spark.cli.screen.output_files import write_output_file
    from clwl_spark.lakehouse.validate.lint import lint_snapshot
    from clwl_spark.lakehouse.validate.suite_files import assertion_files
    from clwl_spark.tools.assertions.intent import declared_standbys, read_assertions

    standbys = declared_standbys(context.source, read_assertions(assertion_files(options.gates)))
    report = lint_snapshot(context.lake, options.snapshot, options.suites, standbys)
    if options.html is not None:
        write_output_file(options.html, gates_page(report), "--html")
    return LintResult(report, options.strict)


def show(_context: Context, _options: LintOptions, result: LintResult) -> TextParts:
    from clwl_spark.cli.screen.gates import explain_failed_gates

    yield from explain_failed_gates(result.report, brief=True)


def _exit_code(_options: LintOptions, result: LintResult) -> int:
    from clwl_spark.lakehouse.validate.evaluate import require_evaluated

    require_evaluated(result.report.results)
    return int(result.failed)


def main(common: LakeOrFiles, options: LintOptions) -> int:
    """Review a cluster's design: repositories, channels, weights, ranks and binding.

    Each finding has its fix, and --rules has the reasons. The lake is not changed. Exits with code
    1 if a rule with severity error fails, or on any finding with --strict. With --gates, it also
    runs all of your gates on the configuration.

    [bold]Examples[/bold]

    clwl lint --lake build/lake

    clwl lint --lake build/lake --snapshot monday --strict --json

    clwl lint --rules
    """
    if options.rules:
        from clwl_spark.cli.screen.gates import rule_list

        screen = open_screen(common, options)
        screen.document(LintRules(options.suites.all).to_json())
        screen.show(rule_list(options.suites.all))
        return 0
    return execute(common, options, run, show, exit_code=_exit_code)
