"""Adjust the diagnosis of a snapshot by what the lake knows about its traffic.

Source: SEMANTICS P83.
"""

from collections.abc import Iterator
from dataclasses import replace

from clwl_spark.checks.usage import History
from clwl_spark.lakehouse.backlogs.corrections.records import has_records
from clwl_spark.lakehouse.backlogs.corrections.trust import refuted_causes
from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.counts.covered_period import covered_period
from clwl_spark.lakehouse.summary.doubt import Doubt, DoubtKind
from clwl_spark.lakehouse.summary.inquiry import Inquiry
from clwl_spark.routing.paths.findings import Depth, Finding, Impact, as_sentence
from clwl_spark.routing.paths.model import StoredCause
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.tables import OUTCOMES
from clwl_spark.tables.backlogs import NOT_PREDICTED, UNEXPECTED_ROUTE
from clwl_spark.tables.timestamps import DAY, from_epoch_micros, optional_datetime, to_epoch_micros
from clwl_spark.time_options import TimeSpan
from clwl_spark.tools.diagnose.result import Diagnosis
from clwl_spark.tools.diagnose.sources import Estate
from clwl_spark.tools.shared.published_findings import findings_during


def with_account(
    diagnosis: Diagnosis, context: Context, snapshot_id: str, history: History, estate: Estate
) -> Diagnosis:
    """Return the diagnosis of a snapshot, corrected by what is known about the lake's messages.

    A finding is downgraded if it rests on an assumed bind option, or if MQ's records in the lake
    refute it. Failures that only those records show are added, and so are the lake's doubts.

    `history` says which of the lake's messages were routed under the snapshot, and how they ended.
    `estate` has what the user's own files show, which takes precedence.
    """
    periods = _periods_of(context, snapshot_id)
    # Without puts, the lake has nothing to add.
    if periods is None:
        return diagnosis
    evidence_period, last_day = periods

    findings = list(diagnosis.findings)
    doubts = []
    failed_in_files = {(failure.put.qmgr, failure.put.object_name) for failure in estate.failures}
    # The doubt about bind options is based on routed messages, so it says nothing about others.
    has_only_routed_puts = history.is_all_routed and not estate.has_traffic
    for doubt in findings_during(context, evidence_period).doubts:
        is_current = doubt.span.overlaps(last_day)
        if doubt.kind == DoubtKind.ASSUMED_BINDING:
            if has_only_routed_puts:
                findings = [*map(_with_unknown_binding, findings)]
        elif doubt.kind == DoubtKind.RECORDED_FAILURES:
            if (doubt.qmgr, doubt.subject) not in failed_in_files:
                findings.append(_as_finding(doubt, is_current=is_current))
        # Unrouted puts are no reason for doubt here, because a diagnosis follows them itself.
        elif is_current and doubt.kind != DoubtKind.NOT_ROUTED:
            doubts.append(doubt)

    if has_records(context.lake):
        inquiry = Inquiry(context.during(last_day))
        # The lake's records say nothing about the puts in the user's own files.
        refuted = set() if estate.has_traffic else _refuted_by_records(inquiry, snapshot_id)
        findings = [_unless_refuted(finding, refuted) for finding in findings]
        findings += [
            finding
            for finding in _recorded_endings(inquiry, history)
            if (finding.qmgr, finding.object) not in failed_in_files
        ]
    return replace(diagnosis, findings=findings, doubts=doubts)


def _refuted_by_records(inquiry: Inquiry, snapshot_id: str) -> set[StoredCause]:
    """Return the predicted causes of harm that MQ's records show to be wrong.

    A cause is left out if some messages of the inquiry's period still fail because of it.
    """
    refuted = refuted_causes(inquiry.counts, snapshot_id)
    if refuted:
        refuted -= {ending.stored_cause for ending, _ in inquiry.dispositions.problems}
    return refuted


def _unless_refuted(finding: Finding, refuted: set[StoredCause]) -> Finding:
    """Downgrade a fault that only the snapshot shows, if MQ's records show messages passing it.

    `refuted` has the predicted causes that the records contradict. A finding is kept as it is if
    messages were seen to meet it, or if one of its causes is not refuted.
    """
    # A finding about a channel's status has no root causes, so it is matched as that channel being
    # down.
    causes = finding.root_causes or {StoredCause("CHANNEL_DOWN", finding.qmgr, finding.object)}
    # Messages met the fault if MQ recorded that, or if routed messages ended because of it.
    is_seen = finding.recorded or (finding.root_causes and _has_routed_messages(finding))
    if is_seen or not causes <= refuted:
        return finding
    summary = f"MQ recorded messages that this did not stop. The snapshot shows: {finding.summary}"
    return replace(finding, summary=summary, impact=Impact.RECOVERED, established=False)


def _has_routed_messages(finding: Finding) -> bool:
    return any(flow.messages for flow in finding.flows)


def _recorded_endings(inquiry: Inquiry, history: History) -> Iterator[Finding]:
    """Yield the problems that only MQ's records show. A newer snapshot does not refute them."""
    # A message whose path MQ's records changed is stored as held, so without those there is nothing
    # to find.
    if not inquiry.counts.has_held:
        return
    for ending, messages in inquiry.dispositions.problems:
        # These causes mark an ending that comes from a record. One in `history` has a finding
        # already.
        if ending.cause in (NOT_PREDICTED, UNEXPECTED_ROUTE) and ending not in history.endings:
            yield Finding(
                "not-predicted",
                ending.qmgr,
                ending.object,
                f"Messages are {ending.phrase}: {ending.detail}.",
                as_sentence(ending.fix),
                Impact.HARM if ending.is_harm else Impact.SUSPECTED,
                established=ending.is_harm,
                depth=Depth.SYMPTOM,
                recorded=round(messages),
                root_causes=frozenset([ending.stored_cause]),
            )


def _periods_of(context: Context, snapshot_id: str) -> tuple[TimeSpan, TimeSpan] | None:
    """Return the period whose puts are evidence for a snapshot, and the last day of those puts.

    The period starts when the snapshot's definitions took effect, and ends at the next snapshot. It
    always includes the last day, even if that precedes the snapshot, because a morning job has
    today's dumps and yesterday's puts. The result is None if the lake has no such puts.
    """
    if context.lake.memory is not None or not context.lake.exists(OUTCOMES.name):
        return None
    catalog = snapshot_catalog(context.lake)
    starts = {ref.snapshot_id: ref.valid_from for ref in catalog.refs}
    if snapshot_id not in starts:
        return None
    later_starts = [start for start in starts.values() if start > starts[snapshot_id]]
    until = optional_datetime(min(later_starts, default=None))
    last_put = covered_period(context.lake.during(TimeSpan(until=until))).last_put
    if last_put is None:
        return None
    last_day_start = to_epoch_micros(last_put) - DAY
    since = min(last_day_start, starts[catalog.with_same_definitions(snapshot_id)[0]])
    last_day = TimeSpan(from_epoch_micros(last_day_start), until)
    return TimeSpan(from_epoch_micros(since), until), last_day


def _as_finding(doubt: Doubt, *, is_current: bool) -> Finding:
    """Build the finding for failures that only MQ's records show.

    It counts as recovered unless `is_current`, which means that they reach into the last day of
    puts.
    """
    return Finding(
        "not-predicted",
        doubt.qmgr,
        doubt.subject,
        f"{doubt.detail}.",
        f"{doubt.remedy}.",
        Impact.SUSPECTED if is_current else Impact.RECOVERED,
        established=False,
        depth=Depth.SYMPTOM,
        recorded=doubt.size or 0,
    )


def _with_unknown_binding(finding: Finding) -> Finding:
    """Downgrade a finding of harm to suspected, because it rests on an assumed bind option.

    Routing used the queue's DEFBIND, as the real option was not recorded. With another option, the
    messages might have arrived.
    """
    # Harm stays if messages were seen waiting or dead-lettered (`held`), or if it rests on no
    # routed messages.
    if finding.impact != Impact.HARM or finding.held or not _has_routed_messages(finding):
        return finding
    summary = f"{finding.summary} This assumes DEFBIND, because the bind option was not recorded."
    return replace(finding, summary=summary, impact=Impact.SUSPECTED, established=False)
