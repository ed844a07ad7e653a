"""`clwl reallocate`: reallocate the messages that are waiting when a channel stops."""

from clwl_spark.cli.commands.reallocate import ReallocateWords
from clwl_spark.cli.options import Common, service_options
from clwl_spark.cli.work import at_work
from clwl_spark.render.transmission import events_table, notes
from clwl_spark.services.reallocate import FOOTPRINT, ReallocateOptions, reallocate


def run(common: Common, options: ReallocateWords) -> int:
    """Apply the events, show the counts, and return the exit code."""
    wanted = service_options(ReallocateOptions, options)
    own = {"exit": options.exit}
    with at_work("reallocate", common, own, uses=FOOTPRINT) as work:
        result = reallocate(work.context, wanted)
        work.screen.document(result.to_json())
        work.screen.show(events_table(result.summary), *notes(result.summary), *result.notes)
    return 0
