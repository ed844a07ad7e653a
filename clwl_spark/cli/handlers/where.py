"""`clwl where`: locate a message."""

from clwl_spark.cli.commands.where import WhereWords
from clwl_spark.cli.options import Common, service_options
from clwl_spark.cli.work import at_work
from clwl_spark.render.transmission import render_message__from_where
from clwl_spark.services.where import FOOTPRINT, WhereOptions, where


def run(common: Common, options: WhereWords) -> int:
    """Show where the message is, and return the exit code."""
    wanted = service_options(WhereOptions, options)
    with at_work("where", common, uses=FOOTPRINT) as work:
        result = where(work.context, wanted)
        work.screen.document(result.to_json())
        work.screen.show(*map(render_message__from_where, result.messages))
    return 0
