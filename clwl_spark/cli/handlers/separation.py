"""`clwl separation`: which queues share channels and transmission queues."""

from clwl_spark.cli.commands.separation import SeparationWords
from clwl_spark.cli.options import Common, service_options
from clwl_spark.cli.work import at_work
from clwl_spark.render.transmission import render
from clwl_spark.services.separation import FOOTPRINT, SeparationOptions, separation


def run(common: Common, options: SeparationWords) -> int:
    """Show what shares channels and transmission queues, and return the exit code."""
    with at_work("separation", common, uses=FOOTPRINT) as work:
        result = separation(work.context, service_options(SeparationOptions, options))
        work.screen.document(result.to_json())
        work.screen.show(render(result))
    return 0
