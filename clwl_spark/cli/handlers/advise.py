"""`clwl advise`: weights for the wanted shares, or the definitions for another host."""

from clwl_spark.analyses.shares.advice import NotAdvisableError, wanted_shares
from clwl_spark.cli.commands.advise import AdviseWords
from clwl_spark.cli.options import Common, service_options
from clwl_spark.cli.work import at_work
from clwl_spark.render.what_if import render
from clwl_spark.services.advise import FOOTPRINT, AdviseOptions, advise


def run(common: Common, options: AdviseWords) -> int:
    """Show the advice, and return the exit code."""
    want = None if options.want is None else wanted_shares(options.want)
    wanted = service_options(AdviseOptions, options, want=want)
    with at_work("advise", common, {"exit": options.exit}, uses=FOOTPRINT) as work:
        try:
            result = advise(work.context, wanted)
        except NotAdvisableError as error:
            if want is None:
                raise
            snapshot = work.context.snapshot(options.snapshot, options.at)
            put = ("--from", options.qmgr, "--object", options.object_name, "--snapshot", snapshot)
            raise NotAdvisableError(f"{error}; see: {work.command('explain', *put)}") from error
        work.screen.document(result.to_json())
        work.screen.show(*render(result))
    return 0
