"""`clwl restate`: routes stale periods again."""

from collections.abc import Iterator
from typing import Final

from clwl_spark.cli.commands.restate import RestateWords
from clwl_spark.cli.options import Common, service_options
from clwl_spark.cli.work import at_work
from clwl_spark.services.restate import FOOTPRINT, RestateOptions, RestateResult, restate
from clwl_spark.tables.timestamps import moment_text

_CAUSES_SHOWN: Final = 10


def run(common: Common, words: RestateWords) -> int:
    """Restate the lake, and return the exit code."""
    options = service_options(RestateOptions, words)
    with at_work("restate", common, uses=FOOTPRINT) as work:
        with work.progress("restate") as context:
            result = restate(context, options)
        work.screen.document(result.to_json())
        work.screen.show("\n".join(_lines(result)))
    return 0


def _lines(result: RestateResult) -> Iterator[str]:
    done = result.restatement
    if done.new_messages and result.dry_run:
        yield f"{done.new_messages:,} message(s) are not routed yet, and may turn out to be late."
    elif done.new_messages:
        yield f"Routed {done.new_messages:,} waiting message(s)."
    for cause in done.causes[:_CAUSES_SHOWN]:
        yield f"Stale from {moment_text(cause.since, 'seconds')}: {cause.reason}."
    if more := done.causes[_CAUSES_SHOWN:]:
        yield f"... and {len(more):,} more causes."
    start = f"from {result.since}" if result.since else "from the beginning"
    if done.period is None:
        yield "No outcomes are stale."
    elif done.summary is None:
        yield f"Dry run: {done.messages:,} message(s) would be routed again, {start}."
    else:
        counts = f"{done.summary.outcomes:,} outcome(s), {done.summary.rejected:,} rejected"
        yield f"Routed {done.messages:,} message(s) again, {start}: {counts}."
