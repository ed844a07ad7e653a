"""Decide whether the latest snapshot shows that the cause of earlier failures is repaired.

A repair needs proof. It is not enough that the failures stopped, that the status which showed them
is missing, or that a new MQOPEN would avoid the fault.

A cause is checked by retrying the puts that met it: their paths are followed again under the later
snapshot, whose queue managers and channels are the `network`.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from enum import StrEnum
from itertools import chain
from typing import Final, NamedTuple, TypeVar

from clwl_spark.checks.channels import DOWN_STATUSES, worst_channel_status
from clwl_spark.mq.vocabulary import (
    SYSTEM_CLUSTER_TRANSMIT,
    ChannelType,
    Disposition,
    PlanKind,
    Reason,
)
from clwl_spark.routing.paths.changes.restart import xmitq_in_use
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.findings import put_names
from clwl_spark.routing.paths.flows import Flow
from clwl_spark.routing.paths.model import Ending, Put
from clwl_spark.routing.paths.network import Network
from clwl_spark.routing.paths.queues import FILLED_BY_BACKLOG, delivery_ending
from clwl_spark.routing.paths.root_causes import at_root
from clwl_spark.rows import Row, group_by, only_keys
from clwl_spark.tables import CHANNEL_STATUS, MESSAGE_CHANNEL_STATUS, QUEUE_STATUS
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import NOT_PREDICTED
from clwl_spark.tools.report.endings import RootCause, RoutedFlow
from clwl_spark.tools.shared.latest_fixes import LEFT_TO_DO

_SHOWN_BY: Final = {"QUEUE_FULL": c.CURDEPTH, "NO_READER": c.IPPROCS, "STRAY_QUEUE": c.IPPROCS}
_UNKNOWN_NAMES: Final = (Reason.UNKNOWN_OBJECT_NAME, Reason.UNKNOWN_REMOTE_Q_MGR)
_STILL_BOUND: Final = "New opens avoid it, but a handle that is bound to it does not."


_Cause = TypeVar("_Cause")


class Status(StrEnum):
    """What the latest snapshot shows about a cause. The worst value is first."""

    BROKEN = "broken"
    UNPROVEN = "unproven"
    REPAIRED = "repaired"


class Standing(NamedTuple):
    """A cause's status, and the sentence that explains it.

    The status says whether the latest snapshot shows the cause as broken, repaired, or not proven
    repaired.
    """

    status: Status
    why: str = ""


def retry_puts(
    paths: Paths, failed: Mapping[_Cause, Iterable[Put]], recorded: Iterable[Put]
) -> dict[_Cause, list[Flow]]:
    """Return, for each cause, the paths that its failed puts would take under a later snapshot.

    A put is followed once for each set of options that it was `recorded` with, such as bind option
    and length, because the fault may depend on them.
    """
    variants = group_by(recorded, put_names)
    by_cause = {
        cause: sorted({variant for put in puts for variant in variants.get(put_names(put), [put])})
        for cause, puts in failed.items()
    }
    flows = paths.flows(chain.from_iterable(by_cause.values()))
    return {cause: [flows[put] for put in puts] for cause, puts in by_cause.items()}


def check_repair(
    network: Network,
    failed: Sequence[RoutedFlow],
    endings: Sequence[Ending],
    retried: Sequence[Flow],
    *,
    has_stopped: bool,
) -> Standing:
    """Decide whether a later snapshot shows one cause of failures as broken, repaired or unproven.

    Args:
        network: the later snapshot.
        failed: the routed messages that met the cause.
        endings: their stored endings, which also name the channels that they waited for.
        retried: the paths of the same puts under the later snapshot.
        has_stopped: a later snapshot has routed messages, and none of them met the cause.
    """
    cause = failed[0].cause
    snapshot_id = network.snapshot_id
    if _is_met_again(network, cause, retried):
        if cause.kind == "CHANNEL_DOWN" and network.keeps_earlier_status(cause.qmgr):
            why = f"There is no new channel status of {cause.qmgr} in snapshot {snapshot_id}."
            return Standing(Status.UNPROVEN, why)
        # An application that used a wrong name may have been corrected since. No snapshot shows
        # that, and its old puts would still fail.
        is_misnamed = all(
            flow.reason in _UNKNOWN_NAMES
            and cause.object in (flow.put.object_name, flow.put.object_qmgr)
            for flow in failed
        )
        if has_stopped and is_misnamed:
            return Standing(
                Status.UNPROVEN,
                f"The latest traffic has no such puts, but they would still fail under snapshot "
                f"{snapshot_id}. Check that the application was corrected.",
            )
        return Standing(Status.BROKEN, f"Snapshot {snapshot_id} still has this fault.")
    # MQ recorded such a failure, but no snapshot explains it.
    if cause.kind == NOT_PREDICTED and not has_stopped:
        why = "Only MQ's records show this fault, so only later traffic can show its repair."
        return Standing(Status.UNPROVEN, why)
    doubt = next(_doubts(network, failed, endings, retried), "")
    if doubt:
        return Standing(Status.UNPROVEN, doubt)
    afterwards = only_keys(LEFT_TO_DO, {flow.disposition for flow in failed})
    sentences = [f"Snapshot {snapshot_id} no longer has this fault.", *sorted(afterwards.values())]
    return Standing(Status.REPAIRED, " ".join(sentences))


def _is_met_again(network: Network, cause: RootCause, retried: Sequence[Flow]) -> bool:
    faults = {ending for flow in retried for ending in flow.endings if ending.cause}
    # Of a put that was not followed, the lake knows only that its own queue manager refused it.
    if cause.kind == "NOT_FOLLOWED":
        return any(ending.disposition == Disposition.REFUSED for ending in faults)
    # Match both an ending's immediate cause and its root cause (`at_root`). Either can be stored.
    return any(
        cause.stored in (ending.stored_cause, at_root(network, ending).stored_cause)
        for ending in faults
    )


def _doubts(
    network: Network,
    failed: Sequence[RoutedFlow],
    endings: Sequence[Ending],
    retried: Sequence[Flow],
) -> Iterator[str]:
    """Yield the reasons why a cause may remain, although new puts no longer meet it.

    `failed` has the flows that met the cause, and `endings` their stored endings. `retried` has the
    same puts under `network`.
    """
    cause = failed[0].cause
    snapshot = f"snapshot {network.snapshot_id}"
    for flow in retried:
        for problem in flow.problems:
            yield f"Under {snapshot}, these messages would be {problem.phrase}: {problem.detail}."
    if not cause.object:
        yield "The object at fault is not known, so it cannot be checked."
    if cause.kind == "MAXMSGL" and not any(flow.put.length for flow in retried):
        yield "The lake no longer has the lengths of these messages."
    yield from _channel_doubts(network, endings)
    yield from _queue_doubts(network, failed)
    for qmgr in _avoided_qmgrs(failed, retried):
        yield f"These puts no longer reach {qmgr} under {snapshot}. {_STILL_BOUND}"


def _channel_doubts(network: Network, endings: Sequence[Ending]) -> Iterator[str]:
    """Yield a doubt for each channel that messages waited for, unless it is seen to be up.

    New puts may only be avoiding it.
    """
    snapshot = f"snapshot {network.snapshot_id}"
    for ending in endings:
        if ending.disposition != Disposition.WAITING:
            continue
        if not network.has_status(ending.qmgr):
            yield f"There is no channel status of {ending.qmgr} in {snapshot}."
        status = worst_channel_status(network, ending.qmgr, ending.channel)
        if status in DOWN_STATUSES:
            yield f"{ending.channel} on {ending.qmgr} is {status} in {snapshot}. {_STILL_BOUND}"


def _avoided_qmgrs(failed: Sequence[RoutedFlow], retried: Sequence[Flow]) -> list[str]:
    """Return the queue managers where the puts failed, and that they no longer reach when retried.

    Workload balancing may only be steering new opens around the fault, so their success proves no
    repair.
    """
    hops = [hop for flow in retried for hop in flow.hops]
    chooses_instance = any(hop.plan[c.KIND] == PlanKind.QUEUE for hop in hops)
    # Without a choice among a cluster queue's instances, balancing cannot be what avoids them.
    if not chooses_instance:
        return []
    failed_on = {flow.final_qmgr for flow in failed}
    put_on = {hop.place.qmgr for hop in hops}
    ended_on = {ending.qmgr for flow in retried for ending in flow.endings}
    return sorted(failed_on - put_on - ended_on)


def _queue_doubts(network: Network, failed: Sequence[RoutedFlow]) -> Iterator[str]:
    """Yield the reasons why the queue at fault may still have its fault.

    The queue is checked directly, because a retried put may choose another instance.
    """
    cause = failed[0].cause
    queue = network.queue(cause.qmgr, cause.object)
    if not queue:
        return
    where = f"{cause.object} on {cause.qmgr}"
    if _still_has_fault(network, queue, failed):
        yield f"{where} still has this fault in snapshot {network.snapshot_id}. {_STILL_BOUND}"
    # An overflow that was predicted from a channel's status, and not read from a CURDEPTH, also
    # ends by that status.
    is_predicted_overflow = all(FILLED_BY_BACKLOG in flow.detail for flow in failed)
    if is_predicted_overflow and _is_served(network, queue):
        return
    # Some faults show only in a column of the queue's status, and cannot be ruled out without it.
    column = _SHOWN_BY.get(cause.kind)
    if column and network.row(QUEUE_STATUS, cause.qmgr, c.QUEUE, cause.object).get(column) is None:
        yield f"There is no {column.upper()} of {where} in snapshot {network.snapshot_id}."


def _still_has_fault(network: Network, queue: Row, failed: Sequence[RoutedFlow]) -> bool:
    """Return whether a put to this very instance of a queue would meet the same cause now."""
    cause = failed[0].cause
    was_inhibited = any(flow.reason == Reason.PUT_INHIBITED for flow in failed)
    is_still_inhibited = was_inhibited and not queue[c.PUT_ENABLED]
    ending = delivery_ending(network, cause.qmgr, cause.object, 0)  # The length 0 means unknown.
    return is_still_inhibited or ending.stored_cause == cause.stored


def _is_served(network: Network, xmitq: Row) -> bool:
    """Return whether the channel status proves that a transmission queue is being emptied.

    At least one running channel must be known to use the queue. Every other channel that might use
    it must be running too.
    """
    senders = [
        row
        for table in (CHANNEL_STATUS, MESSAGE_CHANNEL_STATUS)
        for row in network.snapshot.lookup(table, c.QMGR, [xmitq[c.QMGR]])
        if row[c.CHLTYPE] in ("CLUSSDR", "SDR", "SVR") and _may_serve(network, row, xmitq)
    ]
    all_run = all(sender[c.STATUS] == "RUNNING" for sender in senders)
    return all_run and any(xmitq_in_use(network, sender) == xmitq[c.QUEUE] for sender in senders)


def _may_serve(network: Network, status: Row, xmitq: Row) -> bool:
    """Return whether a sending channel, given by its status row, might use this transmission queue.

    A channel whose transmission queue is not known might use any.
    """
    name = xmitq[c.QUEUE]
    if status[c.CHLTYPE] == ChannelType.CLUSSDR and not status[c.XMITQ]:
        # The status does not name the queue, and a switch to the defined one may still be pending.
        # So the channel could be using any cluster transmission queue.
        return bool(xmitq[c.CLCHNAME] or name.startswith(f"{SYSTEM_CLUSTER_TRANSMIT}."))
    return xmitq_in_use(network, status) in (name, "")
