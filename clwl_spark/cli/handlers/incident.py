"""`clwl incident`: why an object's messages changed route, and what to do."""

from clwl_spark.cli.commands.incident import IncidentWords
from clwl_spark.cli.options import Common, service_options
from clwl_spark.cli.work import at_work
from clwl_spark.render.incident import render
from clwl_spark.services.incident import FOOTPRINT, IncidentOptions, incident


def run(common: Common, options: IncidentWords) -> int:
    """Analyse the incident, and return the exit code."""
    own = {"exit": options.exit}
    with at_work("incident", common, own, uses=FOOTPRINT) as work:
        result = incident(work.context, service_options(IncidentOptions, options))
        work.screen.document(result.to_json())
        diff_command = work.command("diff", result.before, result.after)
        work.screen.show(*render(result, options.limit, diff_command))
    return 0
