"""`clwl xmitq`: the channels' transmission queues, and the switch to another one."""

from clwl_spark.cli.commands.xmitq import XmitqWords
from clwl_spark.cli.options import Common, service_options
from clwl_spark.cli.work import at_work
from clwl_spark.render.transmission import render_channels, render_switch
from clwl_spark.services.xmitq import SwitchResult, XmitqOptions, xmitq


def run(common: Common, options: XmitqWords) -> int:
    """Show the channels or simulate a switch, and return the exit code."""
    periods = (x.partition("/") for x in options.interrupt)
    wanted = service_options(
        XmitqOptions,
        options,
        interrupt=[(stop, restart if slash else None) for stop, slash, restart in periods],
        moves_per_second=options.moves,
        balanced_per_second=options.looks,
    )
    with at_work("xmitq", common, uses=wanted.footprint()) as work:
        result = xmitq(work.context, wanted)
        work.screen.document(result.to_json())
        if isinstance(result, SwitchResult):
            work.screen.show(*render_switch(result.summary, result.steps))
        else:
            work.screen.show(*render_channels(result.qmgr, result.snapshot_id, result.channels))
    return 0
