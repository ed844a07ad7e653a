"""`clwl shares`: the expected load on each route."""

from collections import Counter

from clwl_spark.cli.commands.shares import SharesWords
from clwl_spark.cli.options import Common, service_options
from clwl_spark.cli.work import at_work
from clwl_spark.errors import UsageError
from clwl_spark.mq import jms
from clwl_spark.render.dispositions import disposition_lines
from clwl_spark.render.shares import render, render_traffic
from clwl_spark.render.verdicts import verdict_lines
from clwl_spark.services.shares import (
    FOOTPRINT,
    TRAFFIC_FOOTPRINT,
    SharesOptions,
    shares,
    traffic_shares,
)


def run(common: Common, options: SharesWords) -> int:
    """Show the shares, and return the exit code."""
    puts = _puts(options)
    own = {"exit": options.exit}
    uses = TRAFFIC_FOOTPRINT if puts is None else FOOTPRINT
    with at_work("shares", common, own, uses=uses) as work:
        if puts is None:
            load = traffic_shares(work.context, options.snapshot, options.at)
            work.screen.document(load.to_json())
            work.screen.show(
                *verdict_lines(load.dispositions.assessment),
                *(f"warning: {x}" for x in load.warnings),
                *render_traffic(
                    load.snapshot_id, load.messages, load.queue_managers, load.channels
                ),
                *disposition_lines(load.dispositions),
            )
        else:
            result = shares(work.context, puts)
            work.screen.document(result.to_json())
            if result.dispositions.problems:
                work.screen.show(*verdict_lines(result.dispositions.assessment))
            work.screen.show(*render(result.balance, result.qmgr, result.snapshot_id))
    return 0


def _puts(options: SharesWords) -> SharesOptions | None:
    """Parse --from and --object. Return None for --traffic."""
    has_puts = bool(options.objects) and options.qmgr is not None
    if has_puts == options.traffic or (options.traffic and (options.objects or options.qmgr)):
        raise UsageError(
            "specify which puts to analyze: either --from QM with at least one --object QUEUE, "
            "or --traffic for all loaded messages"
        )
    counts: Counter[str] = Counter()
    for words in options.objects:
        name, messages = _object(jms.without_options(words))
        counts[name] += messages
    return None if options.traffic else service_options(SharesOptions, options, objects=counts)


def _object(words: str) -> tuple[str, int]:
    """Parse NAME or NAME=COUNT."""
    name, equals, number = words.rpartition("=")
    name, count = (name, number) if equals else (words, "1")
    if not name or not count.isdecimal() or not int(count):
        raise UsageError(
            f"invalid --object {words}: expected NAME or NAME=COUNT with a positive count, "
            "such as ORDERS=3"
        )
    return name, int(count)
