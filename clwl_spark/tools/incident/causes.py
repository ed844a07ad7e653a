"""The causes of an incident: what `clwl diagnose` finds at its end, and did not find before."""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from clwl_spark.checks.snapshot import snapshot_findings
from clwl_spark.checks.standbys import Standbys
from clwl_spark.checks.usage import FlowUsage
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.findings import Finding, Impact, merge_and_rank
from clwl_spark.routing.paths.model import Put
from clwl_spark.tools.incident.model import WaitingMessages


def diagnose_incident(
    before: Paths,
    after: Paths,
    traffic: Mapping[Put, float],
    waiting: Sequence[WaitingMessages],
    standbys: Standbys,
) -> list[Finding]:
    """Return the `clwl diagnose` findings that affect an incident's puts, most important first.

    A finding that also held before is left out, unless it keeps messages from being processed.
    """
    # Count the object's waiting messages by channel, under the key that findings use as a subject.
    # They are needed because bound messages can wait for a channel that no new put would choose.
    stuck: dict[tuple[str, ...], int] = {
        ("status", backlog.qmgr, backlog.channel): backlog.of_object
        for backlog in waiting
        if backlog.is_down
    }

    def waiting_for(finding: Finding) -> int:
        """Count the object's messages that wait for a channel that the finding is about."""
        return sum(stuck.get(subject, 0) for subject in finding.subjects)

    def findings_of(paths: Paths) -> list[Finding]:
        return snapshot_findings(FlowUsage(paths, paths.flows(traffic), traffic, standbys=standbys))

    findings = findings_of(after)
    earlier = findings if before is after else findings_of(before)
    standing = {finding.identity for finding in earlier}
    # A channel's fault is harm if the object's messages wait for that channel.
    findings = merge_and_rank(
        replace(finding, impact=Impact.HARM) if waiting_for(finding) else finding
        for finding in findings
        if finding.identity not in standing
        or finding.impact <= Impact.UNREAD
        or waiting_for(finding)
    )
    # A finding has `flows` only if it affects one of these puts.
    return [
        finding
        for finding in findings
        if (finding.flows or waiting_for(finding)) and finding.impact.is_cause
    ]
