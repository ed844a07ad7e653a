"""The findings for a planned put that fails, with what a channel then does with its message."""

from dataclasses import replace
from typing import Final

from clwl_spark.mq.vocabulary import Disposition, FailedStep
from clwl_spark.routing.paths.causes import explain_failed_step, fault_owner
from clwl_spark.routing.paths.findings import Finding
from clwl_spark.routing.paths.model import Ending, refused_ending
from clwl_spark.routing.paths.network import Network
from clwl_spark.routing.paths.put_plans import PlannedPut
from clwl_spark.routing.paths.queues import channel_fallback
from clwl_spark.tables import columns as c

_STOPS: Final = (
    "the channel stops and the message stays on the sender's transmission queue "
    "(a fast nonpersistent message is discarded)"
)


def put_failures(put: PlannedPut) -> list[Finding]:
    """Explain why a put fails, or else each distinct reason why some of its routes fail.

    The list is empty for a plan that does not name its failed step.
    """
    failures = [(put.reason, put.plan[c.FAILED_STEP], put.plan[c.FAILED_OBJECT])]
    if not put.reason:
        failures = []
        for candidate in put.candidates:
            if candidate[c.PUT_REASON] and candidate[c.ELIMINATED_BY] is None:
                step = FailedStep.STREAMQ if candidate[c.IS_LOCAL] else FailedStep.CLUSTER_XMITQ
                failures.append((candidate[c.PUT_REASON], step, candidate[c.FAILED_OBJECT]))

    findings = []
    for reason, step, name in dict.fromkeys(failures):
        if step:
            diagnosis = explain_failed_step(put, step, name)
            refusal = refused_ending(put.qmgr, reason, str(step), name, diagnosis)
            refusal = replace(refusal, owner=fault_owner(put, step))
            ending = _as_failure_of_channel(put, refusal) if put.has_arrived else refusal
            findings.append(Finding.of(ending))
    return findings


def _as_failure_of_channel(put: PlannedPut, refusal: Ending) -> Ending:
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
