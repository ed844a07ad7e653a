"""Which profiles decide whether an application may make a put: a note of an explanation.

A put to a cluster queue that its queue manager has no definition of is checked on
SYSTEM.CLUSTER.TRANSMIT.QUEUE, whatever transmission queue its channel has.

Source: CONTRACT, "What MQ's texts become", 13; the sources on transmission queues and aliases.
"""

from collections.abc import Sequence

from pyspark.sql import functions as F

from clwl_spark.mq.algorithm.request import Request
from clwl_spark.mq.vocabulary import SCTQ, ObjectType, PlanKind, QueueType, Via
from clwl_spark.paths.put_plans import PutPlan
from clwl_spark.planning.put_authority import PutPermission, put_authority
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.snapshots.views import EVERYBODY
from clwl_spark.tables import AUTHORITIES, QUEUES
from clwl_spark.tables import columns as c


def authority_note(lake: TableSource, put: Request, answer: PutPlan) -> str:
    """Say which profiles decide; '' where the snapshot has no authorities of the queue manager.

    Args:
        lake: with the snapshot.
        put: the put.
        answer: what it comes to.
    """
    is_put = put.object_type == ObjectType.QUEUE and put.via == Via.LOCAL
    if not is_put or answer.plan[c.REASON] != 0 or not lake.exists(AUTHORITIES.name):
        return ""
    rows = lake.rows(AUTHORITIES.name, c.QMGR, [put.qmgr])
    records = [x for x in rows if x[c.SNAPSHOT_ID] == put.snapshot_id]
    if not records:
        return ""
    name, why = _checked(lake, put, answer)
    profiles = _profiles_text(put_authority(records, name))
    return f"put authority is checked on {name}, {why}: {profiles}"


def _checked(lake: TableSource, put: Request, answer: PutPlan) -> tuple[str, str]:
    """The name whose profiles count, and why that."""
    is_named = put.object_qmgr not in ("", put.qmgr)
    if not is_named and _is_defined(lake, put):
        return put.object_name, f"which {put.qmgr} defines"
    if answer.plan[c.KIND] == PlanKind.LOCAL:
        return answer.plan[c.RESOLVED_OBJECT], "a local queue"
    if answer.plan[c.KIND] == PlanKind.XMITQ:
        return answer.plan[
            c.XMITQ
        ], f"the transmission queue to {put.object_qmgr or put.object_name}"
    if is_named:
        return SCTQ, f"because {put.qmgr} has no local definition for {put.object_qmgr}"
    return SCTQ, f"because {put.qmgr} has no local definition of the queue"


def _is_defined(lake: TableSource, put: Request) -> bool:
    """Whether the queue manager has a queue of that name; an alias of a queue manager is none."""
    is_alias = (F.col(c.QTYPE) == QueueType.QREMOTE.value) & (F.coalesce(c.RNAME, F.lit("")) == "")
    own = (
        (F.col(c.QMGR) == put.qmgr)
        & (F.col(c.QUEUE) == put.object_name)
        & F.col(c.OBSERVER).isin(EVERYBODY, put.qmgr)
    )
    queues = lake.read_or_empty(QUEUES.name, c.SNAPSHOT_ID, [put.snapshot_id])
    return not queues.where(own & ~F.coalesce(is_alias, F.lit(False))).isEmpty()


def _profiles_text(puts: Sequence[PutPermission]) -> str:
    """The profiles that decide, each with those whom it lets put and whom it does not."""
    by_profile: dict[tuple[str, bool], list[str]] = {}
    for put in puts:
        who = f"{put.entity_type.lower()} {put.entity}"
        by_profile.setdefault((put.profile, put.may_put), []).append(who)
    parts = [
        f"profile {profile} {'allows' if may else 'does not allow'} {', '.join(names)} to put"
        for (profile, may), names in sorted(by_profile.items())
    ]
    return "; ".join(parts) or "no profile matches, so only administrators can put"
