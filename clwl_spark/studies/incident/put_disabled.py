"""Objects that rule 5 took away, as a command names them."""

from collections.abc import Mapping, Sequence
from typing import Any

from pyspark.sql import functions as F

from clwl_spark.mq import commands
from clwl_spark.mq.algorithm.ladder import PUT_ENABLED
from clwl_spark.mq.vocabulary import PlanKind
from clwl_spark.paths.put_plans import PutPlan
from clwl_spark.snapshots.views import TopologyFrames
from clwl_spark.tables import columns as c


def disabled_types(
    topology: TopologyFrames, snapshot_id: str, planned: Sequence[PutPlan]
) -> dict[tuple[str, str], str]:
    """The types of queues that rule 5 takes away, by queue manager and name."""
    gone = [(x, y) for x in planned for y in x.candidates if y[c.ELIMINATED_BY] == PUT_ENABLED]
    disabled = {(y[c.DEST_QMGR], _name(x, y)) for x, y in gone if y[c.KIND] != PlanKind.TOPIC.value}
    if not disabled:
        return {}
    qmgrs, queues = zip(*disabled, strict=True)
    is_named = F.col(c.QMGR).isin(*qmgrs) & F.col(c.QUEUE).isin(*queues)
    rows = topology.queues.where((F.col(c.SNAPSHOT_ID) == snapshot_id) & is_named)
    types = rows.select(c.QMGR, c.QUEUE, c.QTYPE).distinct().collect()
    return {(x[c.QMGR], x[c.QUEUE]): x[c.QTYPE] for x in types}


def enable_command(
    side: PutPlan, row: Mapping[str, Any] | None, types: Mapping[tuple[str, str], str]
) -> str:
    """Return the command that enables puts to a candidate, or "" if its type is unknown."""
    if row is None:
        return ""
    name = _name(side, row)
    if row[c.KIND] == PlanKind.TOPIC.value:
        return commands.alter("TOPIC", name, PUB=True)
    qtype = types.get((row[c.DEST_QMGR], name))
    return commands.alter(qtype, name, PUT=True) if qtype else ""


def _name(side: PutPlan, row: Mapping[str, Any]) -> str:
    """The object of a candidate: of a queue manager alias the alias, not the queue behind it."""
    is_qmgr_alias = row[c.KIND] == PlanKind.QMGR.value and row[c.IS_ALIAS]
    return str(side.plan[c.RESOLVED_QMGR] if is_qmgr_alias else row[c.DEST_OBJECT])
