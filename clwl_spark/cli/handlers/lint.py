"""`clwl lint`: advice on the design of a cluster."""

from clwl_spark.checks.gates.evaluate import refuse_broken
from clwl_spark.cli.commands.lint import LintWords
from clwl_spark.cli.options import Common, service_options
from clwl_spark.cli.setup import screen_of, settings_of
from clwl_spark.cli.work import at_work
from clwl_spark.render.gates import explained, rule_list
from clwl_spark.services.lint import FOOTPRINT, LintOptions, lint, lint_rules


def run(common: Common, options: LintWords) -> int:
    """Show the findings or list the rules, and return the exit code."""
    wanted = service_options(LintOptions, options)
    if options.rules:
        screen, listed = screen_of(common, settings_of(common), "lint"), lint_rules(wanted)
        screen.document(listed.to_json())
        screen.show(rule_list(listed.rules))
        return 0
    with at_work("lint", common, uses=FOOTPRINT) as work:
        result = lint(work.context, wanted)
        work.screen.document(result.to_json())
        work.screen.show(*explained(result.report, brief=True))
    refuse_broken(result.report.results)
    return int(result.failed)
