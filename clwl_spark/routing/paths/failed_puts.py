"""The ending of a put that fails, unless definitions that were not ingested may explain it.

Source: SEMANTICS 11.
"""

from dataclasses import replace
from functools import partial

from clwl_spark.mq import commands
from clwl_spark.mq.vocabulary import Disposition, FailedStep, Reason
from clwl_spark.routing.paths.caches import stale_inhibition
from clwl_spark.routing.paths.causes import explain_failed_step, fault_owner
from clwl_spark.routing.paths.model import ANY_QUEUE, DetailAndFix, Ending, Hop, unknown_ending
from clwl_spark.routing.paths.network import Network
from clwl_spark.routing.paths.put_plans import UNKNOWN_NAME_REASONS, PlannedPut
from clwl_spark.routing.paths.repositories import possible_host, unseen_cluster
from clwl_spark.rows import Row
from clwl_spark.tables import QUEUES
from clwl_spark.tables import columns as c


def not_ingested_ending(qmgr: str, name: str, text: str = "") -> Ending:
    """Build the unknown ending of messages whose path needs definitions that are missing."""
    text = text or f"the definitions of {qmgr} were not ingested"
    return unknown_ending(
        qmgr, "NOT_INGESTED", name, text, f"ingest the output of dmpmqcfg -m {qmgr} -a"
    )


def failed_put_ending(network: Network, hop: Hop, route: Row | None) -> Ending:
    """Build the ending of a put, or one of its routes, that fails: usually refused, with a cause.

    It is unknown if missing definitions may explain it. A put to `ANY_QUEUE` counts as delivered.
    """
    put = PlannedPut(network.snapshot, hop.plan, hop.candidates, hop.routes)
    if route is not None and route[c.IS_LOCAL]:
        stream_queue = network.queue(put.qmgr, put.name)[c.STREAMQ]
        return _refusal(put, route[c.PUT_REASON], FailedStep.STREAMQ.value, stream_queue or "")
    if route is not None:
        return _refusal(
            put, route[c.PUT_REASON], FailedStep.CLUSTER_XMITQ.value, route[c.XMITQ] or ""
        )

    step = str(hop.plan[c.FAILED_STEP] or "")
    name = hop.plan[c.FAILED_OBJECT] or ""
    if step == FailedStep.OBJECT_NAME and name == ANY_QUEUE:
        return Ending(Disposition.DELIVERED, put.qmgr, ANY_QUEUE)
    return _missing_definitions(network, put, name) or _refusal(put, put.reason, step, name)


def _refusal(put: PlannedPut, reason: int, step: str, name: str) -> Ending:
    """Build the ending of a put that fails at an object. It is explained only when asked for."""
    stale = stale_inhibition(put, step, name)
    return Ending(
        Disposition.REFUSED,
        put.qmgr,
        reason=reason,
        cause=step,
        object=name,
        owner=fault_owner(put, step),
        diagnosis=partial(_explain_failed_put, put),
        root=stale.obstacle if stale else None,
        plan=put.plan,
    )


def _explain_failed_put(put: PlannedPut, ending: Ending) -> DetailAndFix:
    if not ending.cause:  # The plan does not name its failed step.
        return "", ""
    has_arrived = ending.disposition != Disposition.REFUSED
    return explain_failed_step(replace(put, has_arrived=has_arrived), ending.cause, ending.object)


def _missing_definitions(network: Network, put: PlannedPut, name: str) -> Ending | None:
    qmgr = put.qmgr
    if put.reason in (Reason.PUT_INHIBITED, Reason.CLUSTER_PUT_INHIBITED):
        return None
    if not network.is_ingested(qmgr):
        return not_ingested_ending(qmgr, qmgr)
    if put.reason not in UNKNOWN_NAME_REASONS:
        return None
    # A put-disabled definition on the path fails the put even if the name does exist.
    if not all(queue[c.PUT_ENABLED] for queue in put.definitions):
        return None
    # Only a dump lists the queues that MQ itself creates.
    is_omitted = name.startswith("SYSTEM.") and not network.captured(qmgr, "DUMP")
    if is_omitted or not network.has_all_queues(qmgr):
        text = f"the snapshot has only some queues of {qmgr}, and does not show {name or 'TARGET'}"
        return not_ingested_ending(qmgr, name, text)
    return _missing_from_cluster(network, qmgr, name) if put.misses_in_cluster else None


def _missing_from_cluster(network: Network, qmgr: str, name: str) -> Ending | None:
    host = possible_host(network, qmgr)
    if host:
        text = f"{name} is not in the snapshot, which lacks the dump of {host}"
        fix = f"ingest the output of dmpmqcfg -m {host} -a"
        return unknown_ending(qmgr, "NOT_INGESTED", name, text, fix)
    cluster = unseen_cluster(network, qmgr)
    if cluster and not network.snapshot.lookup(QUEUES, c.QUEUE, [name], any_case=True):
        text = f"{name} is not in the snapshot, which has no full repository of {cluster}"
        displays = " and ".join(
            commands.display(subject, "*", "ALL") for subject in ("QCLUSTER", "CLUSQMGR")
        )
        return unknown_ending(
            qmgr, "NOT_INGESTED", name, text, f"ingest {displays} from a full repository"
        )
    return None
