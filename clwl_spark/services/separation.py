"""Show which queues share channels and transmission queues."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from clwl_spark.analyses.separation import Separation, SeparationQuestion, separation_of
from clwl_spark.errors import UsageError
from clwl_spark.mq import jms
from clwl_spark.planning.plans import RuleSet
from clwl_spark.services.context import Context, TableAccess
from clwl_spark.tables import SNAPSHOTS
from clwl_spark.time_options import Moment

FOOTPRINT: Final = TableAccess(needs=SNAPSHOTS.name)


@dataclass(frozen=True, slots=True)
class SeparationOptions:
    """The options of `clwl separation`."""

    qmgr: str | None = None
    objects: Sequence[str] = ()
    snapshot: str | None = None
    at: Moment | None = None
    limit: int = 15

    def __post_init__(self) -> None:
        if self.limit < 1:
            raise UsageError(f"the row limit must be at least 1, got {self.limit}")


def separation(context: Context, options: SeparationOptions) -> Separation:
    """Return the queues behind each channel and transmission queue. No workload exit is applied."""
    snapshot_id = context.snapshot(options.snapshot, options.at)
    queues = [*map(jms.queue_name, options.objects)]
    question = SeparationQuestion(snapshot_id, options.qmgr or "", queues, options.limit)
    return separation_of(context.source, question, RuleSet(context.semantics()))
