"""List the causes that a period's messages met, and those that the latest snapshot adds.

A *flow* is the routed messages of one put that ended in one way.

One finding of the latest snapshot's diagnosis can cover several stored causes.
"""

from collections.abc import Hashable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from hashlib import sha256
from typing import Final, NamedTuple

from clwl_spark.mq.text.lists import join_names
from clwl_spark.mq.vocabulary import reason_text
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.findings import (
    AffectedFlow,
    Finding,
    Impact,
    as_sentence,
    finding_sort_key,
)
from clwl_spark.routing.paths.model import Fault, Put
from clwl_spark.rows import Row, group_by, sum_by, without_keys
from clwl_spark.snapshots.catalog import SnapshotCatalog
from clwl_spark.tables.timestamps import from_epoch_micros, optional_timestamp
from clwl_spark.tools.diagnose.result import Diagnosis
from clwl_spark.tools.report.endings import PutNames, RootCause, RoutedEndings, RoutedFlow
from clwl_spark.tools.report.repairs import Standing, Status, check_repair, retry_puts
from clwl_spark.tools.shared.latest_fixes import LatestSnapshot

_IMPACTS: Final = {"harm": Impact.HARM, "warn": Impact.UNREAD, "unknown": Impact.UNCLEAR}
_MAX_FIXES: Final = 3
GROUPS: Final = (*Status, "minor")
_UNCHECKED: Final = Standing(Status.UNPROVEN, "The lake has no valid snapshot to check it against.")
_STILL_DIAGNOSED: Final = Standing(
    Status.BROKEN, "Other puts still meet it under the latest snapshot."
)
_END_UNKNOWN: Final = Standing(Status.UNPROVEN, "It is not known whether these messages arrived.")
_FlowsByCause = Mapping[RootCause, Sequence[RoutedFlow]]


@dataclass(frozen=True, slots=True)
class Present:
    """The latest valid snapshot, and the evidence on it.

    Attributes:
        puts: the period's loaded puts, with their options.
        later: the flows of the lake's last day of traffic, if the period ends earlier.
    """

    catalog: SnapshotCatalog
    paths: Paths
    diagnosis: Diagnosis
    puts: Mapping[Put, float]
    later: Sequence[RoutedFlow] = ()


@dataclass(frozen=True, slots=True)
class ListedCause:
    """A cause, its status now, and the period's flows that met it, last under `snapshot_id`."""

    finding: Finding
    standing: Standing
    flows: Sequence[RoutedFlow] = ()
    snapshot_id: str | None = None

    @property
    def id(self) -> str:
        """A name for URLs, which outlasts a change of the cause's rank, and its repair."""
        met = sorted(ascii(tuple(flow.cause)) for flow in self.flows)
        names = met[:1] or [self.finding.key, self.finding.impact.name]
        return f"c{sha256(ascii(names).encode()).hexdigest()[:10]}"

    @property
    def group(self) -> str:
        """Its section in the list: its status, or `minor` if messages arrive and are read."""
        is_minor = self.finding.impact in (Impact.DIVERTED, Impact.RISK)
        return "minor" if is_minor else self.standing.status.value

    @property
    def messages(self) -> float:
        """The routed messages of the period that met it."""
        return round(sum(flow.messages for flow in self.flows), 6)

    def to_json(self) -> Row:
        """Return the cause as `diagnose` does, with its status, routed messages and times."""
        times = [
            from_epoch_micros(time)
            for flow in self.flows
            for time in (flow.first_put, flow.last_put)
        ]
        return self.finding.to_json() | {
            "id": self.id,
            "status": self.group,
            "status_text": self.standing.why,
            "routed_messages": self.messages,
            "qmgrs": sorted({flow.cause.qmgr for flow in self.flows} or {self.finding.qmgr}),
            "first_put": optional_timestamp(min(times, default=None)),
            "last_put": optional_timestamp(max(times, default=None)),
            "snapshot_id": self.snapshot_id,
        }


def cause_ids(causes: Iterable[ListedCause]) -> dict[RootCause, str]:
    return {flow.cause: cause.id for cause in causes for flow in cause.flows}


class _MergedCauses(NamedTuple):
    """Stored causes that are listed as one, and the latest snapshot's finding on them, if any."""

    causes: list[RootCause]
    standing: Standing
    finding: Finding | None


def list_causes(routed: RoutedEndings, present: Present | None) -> list[ListedCause]:
    """Return the causes of a period's delivery problems, each with whether it is still broken.

    The list also has the faults that only the latest snapshot or later traffic shows. It is in the
    order of `GROUPS`, with the worst cause of each group first.

    `present` is None if the lake has no valid snapshot, so that no repair can be proven.
    `present.later` has the lake's latest traffic, if the period ends before that.
    """
    in_period = _problems_by_cause(routed.flows)
    later, standings, findings = {}, {}, []
    if present:
        later = _problems_by_cause(present.later)
        standings = _standings(later | in_period, routed, present)
        findings = present.diagnosis.causes
    merged_causes = _merge_causes(later | in_period, standings, findings)

    totals = _messages_by_put(routed.flows)
    latest = LatestSnapshot(lambda: present.paths if present else None)
    listed = []
    for merged in merged_causes:
        flows = _flows_that_met(merged.causes, in_period)
        if flows:
            # Clear the finding's own counts, so that only the period's routed messages count.
            finding = replace(
                merged.finding or _describe(flows, latest),
                flows=_affected(flows, totals),
                counted=(),
                recorded=0,
                applications=routed.applications.meeting(cause.stored for cause in merged.causes),
            )
            snapshot_id = present.catalog.in_force(_last_put(flows)) if present else None
            listed.append(ListedCause(finding, merged.standing, flows, snapshot_id))
        elif merged.standing.status == Status.BROKEN:
            # Only later traffic met this cause, so it matters only while it is broken.
            finding = merged.finding or _describe(_flows_that_met(merged.causes, later), latest)
            listed.append(ListedCause(finding, merged.standing, flows))

    # A fault that the latest diagnosis found is broken, even if no message has met it.
    met = {id(merged.finding) for merged in merged_causes}
    broken = Standing(Status.BROKEN)
    listed += [ListedCause(finding, broken) for finding in findings if id(finding) not in met]
    return sorted(listed, key=_rank)


def _merge_causes(
    causes: Iterable[RootCause],
    standings: Mapping[RootCause, Standing],
    findings: Sequence[Finding],
) -> list[_MergedCauses]:
    """Group the stored causes that the report lists as one entry.

    Causes belong together if the latest diagnosis covers them with one finding. Causes without a
    finding do if they differ only in queue manager. Causes whose repair status differs always stay
    apart.
    """
    finding_by_cause = {
        (finding.impact, *root_cause): finding
        for finding in findings
        for root_cause in finding.root_causes
    }
    merged: dict[tuple[Hashable, Status], _MergedCauses] = {}
    for cause in causes:
        # There are no standings if the lake has no valid snapshot.
        standing = standings.get(cause, _UNCHECKED)
        finding = finding_by_cause.get((_IMPACTS[cause.state], *cause.stored))
        # The puts that failed would now succeed, but the diagnosis shows that others still fail.
        if finding and standing.status == Status.REPAIRED:
            standing = _STILL_DIAGNOSED
        # Group by the finding, or without one by the cause with its queue manager left out.
        group_key = id(finding) if finding else cause._replace(qmgr="")
        entry = merged.setdefault(
            (group_key, standing.status), _MergedCauses([], standing, finding)
        )
        entry.causes.append(cause)
    return list(merged.values())


def _flows_that_met(causes: Iterable[RootCause], by_cause: _FlowsByCause) -> list[RoutedFlow]:
    return [flow for cause in causes for flow in by_cause.get(cause, ())]


def _last_put(flows: Iterable[RoutedFlow]) -> int:
    return max((flow.last_put for flow in flows), default=0)


def _problems_by_cause(flows: Iterable[RoutedFlow]) -> dict[RootCause, list[RoutedFlow]]:
    problems = (flow for flow in flows if flow.is_problem)
    return group_by(problems, lambda flow: flow.cause)


def _messages_by_put(flows: Iterable[RoutedFlow]) -> dict[PutNames, float]:
    return sum_by((flow.names, flow.messages) for flow in flows)


def _rank(cause: ListedCause) -> tuple[object, ...]:
    """Return a cause's sort key: its status and impact, and then its messages in the period.

    The daily job ranks by those messages too. A queue's depth would include other periods.
    """
    finding = cause.finding
    urgency = (GROUPS.index(cause.group), finding.accepted, finding.impact)
    return *urgency, -cause.messages, finding_sort_key(finding)


def _standings(
    by_cause: _FlowsByCause, routed: RoutedEndings, present: Present
) -> dict[RootCause, Standing]:
    """Decide for each cause whether the latest snapshot shows it as broken, unproven or repaired.

    A cause is broken if messages met it under the current definitions. For most others, the puts
    that failed are followed again under the latest snapshot.
    """
    catalog = present.catalog
    oldest_first = sorted((*routed.flows, *present.later), key=lambda flow: flow.last_put)
    last_met = {flow.cause: flow.last_put for flow in oldest_first}
    newest_put = _last_put(oldest_first)

    # A cause that was met under the current definitions needs no further check. A retry could even
    # mislead: it simulates a new MQOPEN, whereas routed handles may still be bound to the fault.
    latest_id = catalog.refs[-1].snapshot_id
    defined_since = catalog.refs[-len(catalog.with_same_definitions(latest_id))].valid_from
    why = f"Messages met it, and the definitions are the same in {latest_id}."
    broken = Standing(Status.BROKEN, why)
    standings = {cause: broken for cause, last in last_met.items() if last >= defined_since}
    # Messages with an unknown end can prove neither a fault nor a repair.
    standings |= {cause: _END_UNKNOWN for cause in by_cause if cause.state == "unknown"}

    undecided = without_keys(by_cause, standings)
    failed_puts = {cause: [flow.put for flow in flows] for cause, flows in undecided.items()}
    retried = retry_puts(present.paths, failed_puts, present.puts)
    endings = group_by((x for x, _ in routed.counts.endings), lambda ending: ending.stored_cause)
    for cause, flows in undecided.items():
        # A cause has stopped if there are puts under a later snapshot than the last that had it.
        has_stopped = catalog.in_force(last_met[cause]) != catalog.in_force(newest_put)
        standings[cause] = check_repair(
            present.paths.network,
            flows,
            endings.get(cause.stored, ()),
            retried[cause],
            has_stopped=has_stopped,
        )
    return standings


def _describe(flows: Sequence[RoutedFlow], latest: LatestSnapshot) -> Finding:
    """Build a finding for a cause that the latest diagnosis lacks, from its flows' stored texts."""
    last = max(flows, key=lambda flow: flow.last_put)
    cause = last.cause
    # `Fault.of` only serves to spell the kind as findings do, such as queue-full.
    kind = Fault.of(cause.kind or last.disposition, "", "", "").kind
    qmgrs = join_names(flow.cause.qmgr or flow.final_qmgr for flow in flows)
    summary = _as_sentences([last.detail, _describe_effect(last, flows)])
    stored = {flow.fix: flow.disposition for flow in flows if flow.fix}
    current = (latest.current_fix(fix, stored[fix]) for fix in list(stored)[:_MAX_FIXES])
    fix = _as_sentences(dict.fromkeys(current))
    return Finding(kind, qmgrs, cause.object, summary, fix, _IMPACTS[cause.state])


def _describe_effect(last: RoutedFlow, flows: Sequence[RoutedFlow]) -> str:
    """Return a sentence such as "Messages were dead-lettered on QM2"; "" if unknown.

    The result and the reason code are those of `last`, the most recent of `flows`. The queue
    managers are those of all flows with that result.
    """
    if last.cause.state == "unknown":
        return ""
    result = last.disposition.replace("no_reader", "not read").replace("_", "-")
    where = join_names(flow.final_qmgr for flow in flows if flow.disposition == last.disposition)
    reason = f" with {reason_text(last.reason)}" if last.reason else ""
    return f"Messages were {result} on {where}{reason}"


def _as_sentences(texts: Iterable[str]) -> str:
    return " ".join(as_sentence(text) for text in texts if text)


def _affected(
    flows: Sequence[RoutedFlow], totals: Mapping[PutNames, float]
) -> tuple[AffectedFlow, ...]:
    sums = _messages_by_put(flows)
    affected = (
        AffectedFlow(*names, messages / totals[names], messages) for names, messages in sums.items()
    )
    return tuple(sorted(affected, key=lambda flow: (-flow.messages, flow)))
