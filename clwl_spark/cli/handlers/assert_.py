"""`clwl assert`: check your own requirements, for example in continuous integration."""

from clwl_spark.analyses.assertions.results import AssertionVerdict
from clwl_spark.cli.commands.assert_ import AssertWords
from clwl_spark.cli.options import Common, service_options
from clwl_spark.cli.screen import note
from clwl_spark.cli.work import at_work
from clwl_spark.render.assertions import explained, report_table
from clwl_spark.services.assert_ import FOOTPRINT, AssertOptions, assert_


def run(common: Common, options: AssertWords) -> int:
    """Show the verdicts, and return the exit code."""
    wanted = service_options(AssertOptions, options)
    with at_work("assert", common, {"exit": options.exit}, uses=FOOTPRINT) as work:
        with work.progress("assert") as context:
            result = assert_(context, wanted)
        work.screen.document(result.to_json())
        work.screen.show(report_table(result.report), *explained(result.report))
        if work.screen.quiet:
            for broken in result.report.having(AssertionVerdict.ERROR):
                one = broken.assertion
                note(f"{one.file}:{one.line}: {one.name}: {broken.said}")
    return 2 if result.broken else int(result.failed)
