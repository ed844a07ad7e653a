"""`clwl what-if`: what a change moves, and what each single failure costs."""

from clwl_spark.analyses.options import Method
from clwl_spark.cli.commands.what_if import WhatIfWords
from clwl_spark.cli.options import Common, service_options
from clwl_spark.cli.work import at_work
from clwl_spark.errors import UsageError
from clwl_spark.pipeline.ledger.run_record import own_opens, own_opens_notes
from clwl_spark.render.what_if import sweep_parts, what_if_parts
from clwl_spark.services.what_if import SweepOptions, WhatIfOptions, sweep, what_if


def run(common: Common, options: WhatIfWords) -> int:
    """Run the what-if or the sweep, and return the exit code."""
    kinds = [bool(options.change or options.script), options.to is not None, bool(options.sweep)]
    if sum(kinds) != 1:
        raise UsageError(
            "specify exactly one kind of change: MQSC (--change or --script), another "
            "snapshot (--to), or outages (--sweep)"
        )
    (_sweep if options.sweep else _change)(common, options)
    return 0


def _change(common: Common, options: WhatIfWords) -> None:
    asked = service_options(WhatIfOptions, options)
    with at_work("what-if", common, {"exit": options.exit}, uses=asked.footprint()) as work:
        with work.progress("what-if") as context:
            result = what_if(context, asked)
        work.screen.document(result.to_json())
        work.screen.show(*what_if_parts(result, options.limit))
        if result.method == Method.REPLAY:
            work.screen.show(*own_opens_notes(own_opens(work.lake)))


def _sweep(common: Common, options: WhatIfWords) -> None:
    if options.method == Method.REPLAY:
        raise UsageError(
            "--sweep cannot be combined with --method replay, because it compares each route's "
            "expected share instead of routing individual messages. Remove --method replay"
        )
    asked = service_options(SweepOptions, options)
    with at_work("what-if", common, {"exit": options.exit}, uses=asked.footprint()) as work:
        with work.progress("sweep") as context:
            result = sweep(context, asked)
        work.screen.document(result.to_json())
        work.screen.show(*sweep_parts(result, options.limit))
