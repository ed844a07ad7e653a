"""List a snapshot's cluster topics, with their conflicts and costs."""

from collections.abc import Sequence
from dataclasses import dataclass

from clwl_spark.analyses.topics import TopicDesign, TopicQuestion, design_of, save
from clwl_spark.planning.topic_strings import check_topic_string
from clwl_spark.services.context import Context, TableAccess
from clwl_spark.tables import SNAPSHOTS, TOPIC_CONFLICTS, TOPIC_COSTS


@dataclass(frozen=True, slots=True)
class TopicsOptions:
    """The options of `clwl topics`."""

    snapshot: str | None = None
    topic: str | None = None
    qmgr: str = ""
    size: Sequence[int] = ()
    save: bool = False

    def __post_init__(self) -> None:
        if self.topic is not None:
            check_topic_string(self.topic)

    def footprint(self) -> TableAccess:
        """Return the tables that these options read and write."""
        saved = (TOPIC_COSTS.name, TOPIC_CONFLICTS.name) if self.save else ()
        return TableAccess(writes=saved, needs=SNAPSHOTS.name)


def topics(context: Context, options: TopicsOptions) -> TopicDesign:
    """Return the topics. With `save`, also store the snapshot's costs and conflicts in the lake."""
    question = TopicQuestion(options.snapshot, options.topic or "", options.qmgr, options.size)
    design = design_of(context.lake, question)
    if options.save:
        save(context.lake, design.snapshot_id)
    return design
