"""`clwl report`: what was routed, as one HTML page."""

from typing import Final

from clwl_spark.cli.commands.report import ReportWords
from clwl_spark.cli.options import Common
from clwl_spark.cli.work import at_work
from clwl_spark.render.verdicts import verdict_lines
from clwl_spark.services.report import FOOTPRINT, ReportOptions, report, totals_text

_SHOWN: Final = 5


def run(common: Common, words: ReportWords) -> int:
    """Write the report, print where it is, and return the exit code."""
    options = ReportOptions(words.out)
    with at_work("report", common, uses=FOOTPRINT) as work:
        result = report(work.context, options)
        work.screen.document(result.to_json())
        texts = [x.summary for x in result.causes or result.surprises]
        work.screen.show(
            *verdict_lines(result.traffic.assessment),
            totals_text(result.data),
            *(f"  {at}. {x}" for at, x in enumerate(texts[:_SHOWN], 1)),
            f"Report: {result.file}",
        )
    return 0
