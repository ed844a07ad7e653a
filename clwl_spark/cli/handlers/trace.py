"""`clwl trace`: follow one put across queue managers."""

from collections.abc import Sequence

from clwl_spark.cli.commands.trace import TraceWords
from clwl_spark.cli.options import Common, service_options
from clwl_spark.cli.work import at_work
from clwl_spark.errors import UsageError
from clwl_spark.render.trace import render
from clwl_spark.services.trace import FOOTPRINT, TraceOptions, trace


def run(common: Common, options: TraceWords) -> int:
    """Trace the put that the options describe, and return the exit code."""
    own = {"algorithm": options.algorithm, "exit": options.exit}
    put = service_options(TraceOptions, options, links=read_links(options.link))
    with at_work("trace", common, own, uses=FOOTPRINT) as work:
        journey = trace(work.context, put)
        work.screen.document(journey.to_json())
        work.screen.show(render(journey))
    return 0


def read_links(texts: Sequence[str]) -> dict[tuple[str, str], str]:
    """Parse the `QM:XMITQ=QM2` values of --link."""
    links = {}
    for text in texts:
        where, _, other = text.partition("=")
        qmgr, _, xmitq = where.partition(":")
        if not (qmgr and xmitq and other):
            raise UsageError(
                f"invalid --link {text}: expected QM:XMITQ=QM2, such as --link QM1:TO.GATE=GATE1"
            )
        links[qmgr, xmitq] = other
    return links
