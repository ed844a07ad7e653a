"""Show what a cluster repository knows, simulate one, or estimate the cost of REFRESH CLUSTER."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path
from typing import Any, Final

from clwl_spark.analyses.repository.knowledge import Knowledge, knowledge_of, story_json
from clwl_spark.analyses.repository.model import Cluster, read_story
from clwl_spark.analyses.repository.refresh_cost import cost_table
from clwl_spark.analyses.repository.simulation import play
from clwl_spark.analyses.repository.view import RepositoryView, repository_view
from clwl_spark.mq import jms
from clwl_spark.services.context import Context, TableAccess
from clwl_spark.tables import SNAPSHOTS
from clwl_spark.time_options import Moment, moment_of

FOOTPRINT: Final = TableAccess(needs=SNAPSHOTS.name)


@dataclass(frozen=True, slots=True)
class RepositoryOptions:
    """The options of `clwl repository --qmgr`."""

    qmgr: str
    at: Moment | None = None
    object_name: str | None = None

    def __post_init__(self) -> None:
        if self.at is not None:
            moment_of("--at", self.at)


@dataclass(frozen=True, slots=True)
class RepositorySimulation:
    """A simulated cluster, and what each selected queue manager knows about it."""

    cluster: Cluster
    knowledge: Sequence[Knowledge]

    def to_json(self) -> dict[str, Any]:
        """Return the document of `clwl repository --events --json`."""
        return story_json(self.cluster, self.knowledge)


@dataclass(frozen=True, slots=True)
class RefreshCosts:
    """The messages that REFRESH CLUSTER causes, with one row in `refresh` per cluster size."""

    full: int
    queues: int
    refresh: Sequence[dict[str, Any]]

    def to_json(self) -> dict[str, Any]:
        """Return the document of `clwl repository --refresh-cost --json`."""
        return {"full": self.full, "queues": self.queues, "refresh": list(self.refresh)}


def repository(context: Context, options: RepositoryOptions) -> RepositoryView:
    """Compare a queue manager's view of the cluster with the owners' definitions."""
    at = None if options.at is None else moment_of("--at", options.at)
    name = options.object_name and jms.queue_name(options.object_name)
    return repository_view(context.source, options.qmgr, at, name)


def simulate_repository(
    events: Path,
    qmgr: str | None = None,
    at: Moment | timedelta | None = None,
    object_name: str | None = None,
) -> RepositorySimulation:
    """Simulate the events in a file. No lake is needed.

    Args:
        events: the file.
        qmgr: only report on this queue manager.
        at: when to stop, as a timestamp or as the time since the start.
        object_name: only report on this object.
    """
    story = read_story(events)
    if isinstance(at, timedelta):
        cluster = play(story, story.moment_of(at))
    else:
        cluster = play(story, None if at is None else moment_of("--at", at))
    names = [qmgr] if qmgr else sorted({node.name for node in cluster.alive()})
    object_name = object_name and jms.queue_name(object_name)
    return RepositorySimulation(cluster, [knowledge_of(cluster, x, object_name) for x in names])


def refresh_cost(sizes: Sequence[int], full: int = 2, queues: int = 10) -> RefreshCosts:
    """Count the messages that REFRESH CLUSTER causes. No lake is needed.

    Args:
        sizes: numbers of queue managers in the cluster.
        full: how many of them are full repositories.
        queues: queues on each partial repository.
    """
    return RefreshCosts(full, queues, cost_table(list(sizes), full, queues))
