"""The findings for a planned put that fails, with what a channel then does with its message."""

from dataclasses import replace
from typing import Final, NamedTuple

from clwl_spark.mq.vocabulary import (
    Disposition,
    FailedStep,
)
from clwl_spark.routing.paths.causes import explain_failed_step, fault_owner
from clwl_spark.routing.paths.findings import Finding
from clwl_spark.routing.paths.model import Ending
from clwl_spark.routing.paths.network import Network
from clwl_spark.routing.paths.put_plans import PlannedPut
from clwl_spark.routing.paths.queues import channel_fallback
from clwl_spark.tables import columns as c

_STOPS: Final = (
    "the channel stops and the message stays on the sender's transmission queue "
    "(a fast nonpersistent message is discarded)"
)


class _Failure(NamedTuple):
    """The MQRC of a put or of one of its routes, and the step and the object that it fails at."""

    reason: int
    step: str
    object: str


def put_failures(put: PlannedPut) -> list[Finding]:
    """Explain why a put fails, or else each distinct reason why some of its routes fail.

    The list is empty for a plan that does not name its failed step.
    """
    if put.reason:
        failures = [_Failure(put.reason, put.plan[c.FAILED_STEP], put.plan[c.FAILED_OBJECT])]
    else:
        failures = _route_failures(put)
    return [
        Finding.of(_failure_ending(put, failure))
        for failure in dict.fromkeys(failures)
        if failure.step
    ]


def _route_failures(put: PlannedPut) -> list[_Failure]:
    """Return the failure of each route that the workload rules keep, but whose put fails."""
    failures = []
    for candidate in put.candidates:
        if candidate[c.PUT_REASON] and candidate[c.ELIMINATED_BY] is None:
            step = FailedStep.STREAMQ if candidate[c.IS_LOCAL] else FailedStep.CLUSTER_XMITQ
            failures.append(_Failure(candidate[c.PUT_REASON], step, candidate[c.FAILED_OBJECT]))
    return failures


def _failure_ending(put: PlannedPut, failure: _Failure) -> Ending:
    """Return how the messages end if a put fails at one step."""
    refusal = Ending(
        Disposition.REFUSED,
        put.qmgr,
        reason=failure.reason,
        cause=str(failure.step),
        object=failure.object,
        owner=fault_owner(put, failure.step),
        diagnosis=explain_failed_step(put, failure.step, failure.object),
    )
    return _as_failure_of_channel(put, refusal) if put.has_arrived else refusal


def _as_failure_of_channel(put: PlannedPut, refusal: Ending) -> Ending:
    """Return what a receiving channel does after its put fails: dead-letter it, or block."""
    network = Network(put.index)
    fallbacks = (
        channel_fallback(network, put.qmgr, channel, 0) for channel in put.channels or [""]
    )
    # A blank queue sorts first, so one channel that cannot dead-letter decides.
    worst = min(fallbacks, key=lambda fallback: fallback.queue)
    if worst.queue:
        consequence = f"the message goes to {worst.queue}, the dead-letter queue of {put.qmgr}"
        return replace(
            refusal,
            disposition=Disposition.DEAD_LETTERED,
            queue=worst.queue,
            consequence=consequence,
        )

    if put.index.qmgr(put.qmgr).get(c.DEADQ) is None:
        consequence = f"{worst.consequence}; unless it has one, {_STOPS}"
    else:
        consequence = f"{worst.consequence}, so {_STOPS}"
    return replace(refusal, disposition=Disposition.BLOCKING, consequence=consequence)
