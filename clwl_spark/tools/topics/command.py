"""`clwl topics`: a snapshot's cluster topics, with their conflicts and costs."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from clwl_spark.cli.base import flags
from clwl_spark.cli.base.options import Options, TableAccess, TextParts, flag, switch
from clwl_spark.cli.base.runner import Common, execute

if TYPE_CHECKING:
    from clwl_spark.lakehouse.context import Context
    from clwl_spark.tools.topics.topics import TopicDesign


@dataclass(frozen=True)
class TopicsOptions(Options):
    snapshot: str | None = flags.snapshot_name()
    topic: str | None = flag(
        "--topic STRING",
        "Show only the cluster topic object that applies to this topic string, such as news/sport.",
    )
    qmgr: str = flag(
        "--qmgr QM",
        "Show proxy subscription and channel counts only for this queue manager.",
        default="",
    )
    size: Sequence[int] = flag(
        "--size N",
        "Also estimate the counts of proxy subscriptions and channels for a cluster of N queue "
        "managers. May be repeated.",
        default=(),
        kind=list[int],
    )
    save: bool = switch(
        "--save",
        "Also store the results in the lake, as the Delta tables topic_costs and topic_conflicts.",
    )

    def __post_init__(self) -> None:
        from clwl_spark.routing.planning.topic_strings import check_topic_string

        if self.topic is not None:
            check_topic_string(self.topic)

    def table_access(self) -> TableAccess:
        from clwl_spark.tables import SNAPSHOTS, TOPIC_CONFLICTS, TOPIC_COSTS

        saved = (TOPIC_COSTS.name, TOPIC_CONFLICTS.name) if self.save else ()
        return TableAccess(writes=saved, needs=SNAPSHOTS.name)


def run(context: Context, options: TopicsOptions) -> TopicDesign:
    """Find conflicting cluster topics and each CLROUTE's cost; with --save, also store them."""
    from clwl_spark.tools.topics.topics import TopicQuestion, analyse_topics, save_topic_tables

    question = TopicQuestion(options.snapshot, options.topic or "", options.qmgr, options.size)
    design = analyse_topics(context.lake, question)
    if options.save:
        save_topic_tables(context.lake, design.snapshot_id)
    return design


def show(_context: Context, _options: TopicsOptions, design: TopicDesign) -> TextParts:
    from clwl_spark.tools.topics.screen import render_topics

    yield render_topics(design)


def main(common: Common, options: TopicsOptions) -> int:
    """Find conflicting cluster topic definitions, and compare the cost of routing modes.

    For each queue manager, compares the proxy subscriptions and channels needed with
    CLROUTE(DIRECT) and with CLROUTE(TOPICHOST). The conflicts are the ones that MQ reports as
    AMQ9465 and AMQ9466.

    [bold]Examples[/bold]

    clwl topics --lake build/lake

    clwl topics --lake build/lake --topic /global/sports/football --size 100 --size 1000

    clwl topics --lake build/lake --qmgr QM1 --save --json
    """
    return execute(common, options, run, show)
