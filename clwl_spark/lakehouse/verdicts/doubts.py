"""A doubt as a finding, and back."""

from typing import Final

from clwl_spark.lakehouse.findings.model import PeriodFinding
from clwl_spark.lakehouse.summary.doubt import Doubt, DoubtKind
from clwl_spark.tables.findings import FindingKind, FindingSeverity
from clwl_spark.tables.loading import FEED_LABEL

_ABOUT_QUEUES: Final = (
    DoubtKind.RECORDED_FAILURES,
    DoubtKind.UNSTATED_HANDLES,
    DoubtKind.UNKNOWN_CHOICE,
)
"""The kinds of doubt whose subject is a queue."""


def feed_of(doubt: Doubt) -> str:
    """Return the name of the feed whose input a doubt is about; blank if it is not about one."""
    if doubt.kind == DoubtKind.FEED_GAP:
        return doubt.subject.partition("@")[0]
    return doubt.subject.removeprefix(FEED_LABEL) if doubt.subject.startswith(FEED_LABEL) else ""


def finding_of_doubt(doubt: Doubt) -> PeriodFinding:
    """Return a finding with the key `kind:subject@qmgr`."""
    kind = doubt.kind.lower().replace("_", "-")
    subject = doubt.subject + _on(doubt.qmgr)
    return PeriodFinding(
        key=f"{kind}:{subject}" if subject else kind,
        kind=FindingKind.DOUBT,
        severity=FindingSeverity.UNKNOWN,
        text=f"{doubt.detail}.",
        since=doubt.since,
        until=doubt.until,
        feed=feed_of(doubt) or None,
        subject=doubt.kind.value,
        host=doubt.qmgr,
        queue=doubt.subject if doubt.kind in _ABOUT_QUEUES else "",
        actual=None if doubt.size is None else float(doubt.size),
        unit="" if doubt.size is None else "puts or records",
        cause=doubt.detail,
        fix=doubt.remedy,
    )


def doubt_of_finding(finding: PeriodFinding) -> Doubt:
    _, _, subject = finding.key.partition(":")
    return Doubt(
        kind=DoubtKind(finding.subject),
        detail=finding.cause,
        remedy=finding.fix,
        since=finding.since,
        until=finding.until,
        qmgr=finding.host,
        subject=subject.removesuffix(_on(finding.host)),
        size=None if finding.actual is None else round(finding.actual),
    )


def _on(qmgr: str) -> str:
    return qmgr and f"@{qmgr}"
