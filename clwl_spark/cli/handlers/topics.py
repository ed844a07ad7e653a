"""`clwl topics`: a snapshot's cluster topics, with their conflicts and costs."""

from clwl_spark.cli.commands.topics import TopicsWords
from clwl_spark.cli.options import Common, service_options
from clwl_spark.cli.work import at_work
from clwl_spark.render.topics import render
from clwl_spark.services.topics import TopicsOptions, topics


def run(common: Common, options: TopicsWords) -> int:
    """Show the topics, and return the exit code."""
    wanted = service_options(TopicsOptions, options)
    with at_work("topics", common, uses=wanted.footprint()) as work:
        design = topics(work.context, wanted)
        work.screen.document(design.to_json())
        work.screen.show(render(design))
    return 0
