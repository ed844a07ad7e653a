"""`clwl conform`: compare predicted destinations with the ones MQ recorded."""

from clwl_spark.cli.commands.conform import ConformWords
from clwl_spark.cli.options import Common, service_options
from clwl_spark.cli.screen import note
from clwl_spark.cli.work import at_work
from clwl_spark.render.conform import render
from clwl_spark.services.conform import FOOTPRINT, ConformOptions, conform


def run(common: Common, options: ConformWords) -> int:
    """Show the comparison, and return the exit code."""
    wanted = service_options(ConformOptions, options)
    with at_work("conform", common, uses=FOOTPRINT) as work:
        with work.progress("conforming") as context:
            result = conform(context, wanted)
        work.screen.document(result.to_json())
        work.screen.show(*render(result.conformity, options.limit))
        if options.html is not None:
            result.write_html(options.html)
    if result.failed:
        agree, compared = result.conformity.agree, result.conformity.compared
        share = (
            f"{agree:,} of {compared:,} messages went where predicted"
            if compared
            else "no messages could be compared"
        )
        note(f"clwl: --fail-under {options.fail_under:g}: {share}")
    return int(result.failed)
