"""Combine all evidence into one diagnosis. Logs, dead letters and reason codes need no engine."""

from dataclasses import dataclass, replace
from typing import Any

from clwl_spark.errors import InputError, UsageError
from clwl_spark.mq.evidence.catalog import parse_reason
from clwl_spark.mq.evidence.failed_calls import Call
from clwl_spark.mq.evidence.passages import Evidence
from clwl_spark.mq.vocabulary import ObjectType
from clwl_spark.routing.paths.findings import Finding, merge_and_rank
from clwl_spark.routing.paths.model import Put
from clwl_spark.tools.diagnose.failures import (
    Failure,
    browsed_failures,
    call_findings,
    failure_findings,
    reason_finding,
    resolve_logged_queues,
)
from clwl_spark.tools.diagnose.files import EvidenceFiles
from clwl_spark.tools.diagnose.logs import log_findings, with_channels_named
from clwl_spark.tools.diagnose.result import Diagnosis
from clwl_spark.tools.diagnose.sources import Estate, PutDiagnosis


@dataclass(frozen=True, slots=True)
class Symptom:
    """What the user reports: a reason code, a put, or parts of both. Blank names are not given."""

    reason: int | str | None = None
    qmgr: str = ""
    object_name: str = ""
    object_qmgr: str = ""
    object_type: str = ObjectType.QUEUE

    @property
    def _is_whole_put(self) -> bool:
        return bool(self.qmgr.strip() and self.object_name.strip())

    @property
    def put_to_explain(self) -> Put | None:
        """The put whose routes the user asks about; None if incomplete or given a reason code."""
        return self._put() if self.reason is None and self._is_whole_put else None

    def _put(self) -> Put:
        """Build the put that the user named. Raise UsageError for an unknown object type."""
        kind = str(self.object_type).upper()
        if kind not in tuple(ObjectType):
            raise UsageError(f"unknown object type {self.object_type!r}; use QUEUE or TOPIC")
        return Put(self.qmgr, self.object_name, self.object_qmgr, object_type=kind)

    def calls(self) -> list[Call]:
        """Return the user's reason code as a list of one failed MQ call, if a name is missing.

        If both the queue manager and the object are named, the list is empty, because `failures`
        then reports it as a failed put. It is also empty without a reason code.
        """
        if self.reason is None or self._is_whole_put:
            return []
        is_topic = str(self.object_type).upper() == ObjectType.TOPIC
        names = (self.object_name.strip(), self.qmgr.strip(), self.object_qmgr)
        return [Call(parse_reason(self.reason), "", *names, is_topic)]

    def failures(self) -> list[Failure]:
        """Return the user's reason code as a failed put, if queue manager and object are named."""
        # `calls` has the reason code instead if one of the names is missing.
        if self.reason is None or self.calls():
            return []
        code = parse_reason(self.reason)
        put = self._put()
        return [Failure(put, code, 1, Evidence("", 0, f"reason {code}, as you specified"))]


def check_recognized(files: EvidenceFiles, estate: Estate) -> None:
    """Raise InputError if the files to diagnose have no MQ logs, definitions or messages."""
    if not (files.recognized or files.readings or estate.has_traffic):
        why = "; ".join(map(str, [*files.damage.listed, *files.skipped.listed][:3]))
        raise InputError(
            f"nothing can be diagnosed ({why or 'the input is empty'}). Provide error logs, "
            "amqsbcg or dmpmqmsg output, definitions or DISPLAY output"
        )


def diagnose_evidence(
    estate: Estate, snapshot_id: str | None, files: EvidenceFiles, symptom: Symptom
) -> Diagnosis:
    """Merge the findings from definitions, traffic, logs and dead letters into a diagnosis.

    `estate` has what the definitions and the traffic show, and `symptom` is what the user reported.
    """
    put = symptom.put_to_explain
    if put and not estate.split:
        raise UsageError(
            f"definitions are needed to explain where puts to {put.target} go. Pass the output of "
            f"dmpmqcfg -a from {put.qmgr} and from the queue's hosts, or --lake DIR. If the put "
            "failed, add its --reason"
        )
    if not (snapshot_id or symptom.reason):
        # The files are the only evidence, so it is an error if none of them is recognized.
        check_recognized(files, estate)

    failed_puts = [*symptom.failures(), *estate.failures]
    logged = log_findings(files.logs, estate.status_of)
    logged = with_channels_named(logged, files.logs, estate.channels_to)
    failures = [*failed_puts, *browsed_failures(files.browsed)]
    # A finding that has `retry` or is `established` was checked against the definitions. It is
    # downgraded if a queue manager's name in them was only guessed.
    of_puts = [
        estate.guesses.applied_to(finding) if finding.retry or finding.established else finding
        for finding in failure_findings(failures, estate.paths, estate.find_stored)
    ]
    findings = [
        *estate.found.findings,
        *resolve_logged_queues(logged, files.logs, estate.paths, estate.find_stored),
        *_failed_call_findings(estate, files, symptom),
        *estate.events,
        *of_puts,
    ]
    # Merge symptoms into their causes, and add the applications whose messages met each cause.
    merged = [
        replace(finding, applications=estate.applications.meeting(finding.root_causes))
        for finding in merge_and_rank(findings)
    ]
    ordered = _asked_about_first(merged, estate, symptom)

    examined = replace(
        estate.found.examined,
        files=files.count,
        log_entries=files.logs.ids.total(),
        browsed_messages=files.browsed.count,
        failed_puts=sum(failure.messages for failure in failed_puts),
        failed_calls=files.calls.count + len(symptom.calls()),
        message_ids=dict(sorted(files.logs.ids.items())),
    )
    details: dict[str, Any] = {
        "examined": examined,
        "damage": files.damage,
        "snapshot_id": snapshot_id,
        "assumption": estate.found.assumption,
        "skipped": files.skipped,
        "period": estate.found.period,
        "doubts": estate.found.doubts,
    }
    if estate.split:
        return PutDiagnosis(ordered, **details, split=estate.split)
    return Diagnosis(ordered, **details)


def _failed_call_findings(estate: Estate, files: EvidenceFiles, symptom: Symptom) -> list[Finding]:
    findings = list(call_findings(files.calls, estate.paths, estate.find_stored))
    # A bare reason code from the user adds nothing if the logs have that code too.
    logged_reasons = {call.reason for call in files.calls.groups}
    findings += [
        reason_finding(call, estate.paths, estate.find_stored)
        for call in symptom.calls()
        if call.name or call.reason not in logged_reasons
    ]
    # A finding with `retry` was checked against the definitions. It is downgraded if a queue
    # manager's name in them was only guessed.
    return [
        estate.guesses.applied_to(finding) if finding.retry else finding for finding in findings
    ]


def _asked_about_first(findings: list[Finding], estate: Estate, symptom: Symptom) -> list[Finding]:
    """Move up the findings about the put or the name that the user asked about.

    Those about a put come first. Those about a name only precede others of the same impact.
    """
    split = estate.split
    if split:
        return sorted(findings, key=lambda finding: not finding.concerns(split.put))
    name = symptom.qmgr or symptom.object_name
    if symptom.reason is None and name:
        return sorted(
            findings,
            key=lambda finding: (finding.impact, name not in (finding.qmgr, finding.object)),
        )
    return findings
