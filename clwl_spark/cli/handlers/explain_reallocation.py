"""`clwl explain-reallocation`: why a waiting message stayed on its channel, or where it moved."""

from clwl_spark.cli.commands.explain_reallocation import ExplainReallocationWords
from clwl_spark.cli.options import Common, service_options
from clwl_spark.cli.work import at_work
from clwl_spark.render.transmission import render_message
from clwl_spark.services.explain_reallocation import (
    FOOTPRINT,
    ExplainReallocationOptions,
    explain_reallocation,
)


def run(common: Common, options: ExplainReallocationWords) -> int:
    """Show what happened to the message, and return the exit code."""
    wanted = service_options(ExplainReallocationOptions, options)
    own = {"exit": options.exit}
    with at_work("explain-reallocation", common, own, uses=FOOTPRINT) as work:
        result = explain_reallocation(work.context, wanted)
        work.screen.document(result.to_json())
        work.screen.show(*map(render_message, result.messages))
    return 0
