"""`clwl diff`: what changed from one snapshot to another."""

from clwl_spark.cli.commands.diff import DiffWords
from clwl_spark.cli.options import Common
from clwl_spark.cli.work import at_work
from clwl_spark.render.snapshots import render
from clwl_spark.services.diff import FOOTPRINT, diff


def run(common: Common, options: DiffWords) -> int:
    """Compare the snapshots, and return the exit code."""
    with at_work("diff", common, uses=FOOTPRINT) as work:
        difference = diff(work.context, options.before, options.after)
        work.screen.document(difference.to_json())
        work.screen.show(*render(difference))
    return 0
