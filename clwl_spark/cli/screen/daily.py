"""The parts of the summary of `clwl daily`, for a terminal."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from rich.console import RenderableType
from rich.text import Text

from clwl_spark.cli.screen.cells import format_cell, rows_by_column
from clwl_spark.cli.screen.gates import explain_failed_gates, gates_summary
from clwl_spark.cli.screen.load import feed_text
from clwl_spark.cli.screen.terminal import Listing
from clwl_spark.lakehouse.counts.dispositions import format_amount
from clwl_spark.lakehouse.findings.model import PeriodFinding
from clwl_spark.lakehouse.load.summary import LoadSummary
from clwl_spark.lakehouse.questions.running import QueryResult
from clwl_spark.lakehouse.restate.restate import Restatement
from clwl_spark.lakehouse.stored_snapshots.capture_log import CaptureState, QmgrCapture
from clwl_spark.lakehouse.validate.new_warnings import NewWarning
from clwl_spark.lakehouse.validate.results import GateVerdict, Severity, ValidationReport, row_text
from clwl_spark.lakehouse.verdicts.model import OUTDATED_GATES, PeriodVerdict
from clwl_spark.mq.text.lists import among, join_names
from clwl_spark.mq.text.plurals import counted
from clwl_spark.routing.paths.model import StoredCause
from clwl_spark.routing.paths.verdicts import Verdict
from clwl_spark.tables.findings import FindingKind, FindingSeverity

SHOWN_CAUSES = 5
_SHOWN_FINDINGS = 8
_FATES = {
    "sent": "sent late",
    "moved": "reallocated",
    "waiting": "still waiting",
    "failed": "failed",
}
_OF_INTENT = (FindingKind.ASSERTION, FindingKind.STANDBY)


def causes_table(causes: QueryResult, order: Sequence[StoredCause]) -> Listing:
    """Return a table of the causes in `order`, with their message counts and fixes.

    `causes` is the result of the built-in query of that name.
    """
    by_cause = {
        StoredCause(*(row[name] or "" for name in StoredCause._fields)): row
        for row in rows_by_column(causes)
    }
    cells = []
    for cause in among(order, by_cause):
        row = by_cause[cause]
        applications = f"Applications: {row['applications']}. " if row["applications"] else ""
        text = f"{row['detail']}. {applications}Fix: {row['fix']}"
        cells.append((f"{row['waiting']:,}", f"{row['failed']:,}", row["cause_qmgr"] or "", text))
    return Listing(("waiting", "failed", "on", "cause"), cells, ("waiting", "failed"))


def episode_lines(verdict: PeriodVerdict) -> Iterator[Text]:
    """Report each outage or change once with all that it did, and then the intent's other notes."""
    events = [episode for episode in verdict.episodes if episode.is_event]
    for episode in events[:SHOWN_CAUSES]:
        if all(finding.kind == FindingKind.CHANGE for finding in episode.findings):
            changes = episode.findings[:SHOWN_CAUSES]
            yield from (Text(f"Change of choice: {change.text}", "yellow") for change in changes)
            continue
        yield Text(f"{episode.cause}:", "yellow")
        yield from _effect_lines(episode.findings, indent="  ")
        breaches = (each for each in episode.findings if each.kind == FindingKind.ASSERTION)
        if fix := next((each.fix for each in breaches if each.verdict != Verdict.OK), ""):
            yield Text(f"  Fix: {fix}")
    if more := events[SHOWN_CAUSES:]:
        yield Text(f"Use --json to see {counted(len(more), 'more episode')}", "dim")

    # A breach that fails the job and has no such cause is shown with its gate.
    others = [
        finding
        for episode in verdict.episodes
        for finding in episode.findings
        if not episode.is_event and finding.kind in _OF_INTENT and finding.verdict == Verdict.OK
    ]
    yield from _effect_lines(others, indent="")


def breach_key_lines(verdict: PeriodVerdict) -> Iterator[str]:
    """Yield the option that accepts each breach of an assertion which fails the job."""
    breaches = (each for each in verdict.findings if each.kind == FindingKind.ASSERTION)
    keys = list(dict.fromkeys(each.key for each in breaches if each.verdict != Verdict.OK))
    if keys:
        yield "To accept a breach that you know of, add its option:"
    yield from (f"  --accept {key}" for key in keys[:SHOWN_CAUSES])
    if keys[SHOWN_CAUSES:]:
        yield f"--json has the keys of all {len(keys):,} breaches."


def _effect_lines(findings: Sequence[PeriodFinding], indent: str) -> Iterator[Text]:
    for finding in findings[:_SHOWN_FINDINGS]:
        text = finding.text
        if indent:  # The episode has named the cause, and the table of causes has the details.
            effect, because, _ = text.partition(f", because {finding.cause}")
            text = f"{effect}." if because else text
        label = "Warning: " if finding.severity == FindingSeverity.WARN else ""
        label = label if finding.kind == FindingKind.ASSERTION else ""
        yield Text(f"{indent}{'Accepted: ' if finding.is_accepted else label}{text}")
    if more := findings[_SHOWN_FINDINGS:]:
        yield Text(f"{indent}Use --json to see {counted(len(more), 'more finding')}", "dim")


def outage_lines(outages: QueryResult) -> Iterator[str]:
    """Describe the rows of the query `outages` that cost the most messages."""
    rows = rows_by_column(outages)
    rows.sort(key=lambda row: (-row["failed"] - row["waiting"], -row["peak_backlog"]))
    for outage in rows[:SHOWN_CAUSES]:
        start = format_cell("started_at", outage["started_at"])
        end = format_cell("ended_at", outage["ended_at"])
        period = f"from {start} to {end}" if end else f"since {start}, with no end recorded"
        counts = [
            f"{format_amount(outage[key])} {text}" for key, text in _FATES.items() if outage[key]
        ]
        yield f"Outage of {outage['outage']} {period}: {', '.join(counts)}."
    yield from no_route_lines(outages)


def no_route_lines(outages: QueryResult) -> Iterator[str]:
    """Say why MQ could not avoid the outages that cost the most messages."""
    rows = [row for row in rows_by_column(outages) if row["no_other_route"]]
    rows.sort(key=lambda row: (-row["failed"] - row["waiting"], -row["peak_backlog"]))
    for outage in rows[:SHOWN_CAUSES]:
        during = f" than to {outage['outage']}" if len(outages.rows) > 1 else ""
        yield f"Why no other route{during}: {outage['no_other_route']}"


def earlier_gate_lines(
    verdict: PeriodVerdict, reports: Sequence[ValidationReport]
) -> Iterator[str]:
    """Name the failed gates in the verdict that this job has not run."""
    failed = {gate.gate for report in reports for gate in report.results if gate.found.failing}
    failed |= {gate.gate for report in reports for gate in report.broken}
    gates = (each for each in verdict.findings if each.kind == FindingKind.GATE)
    names = {gate.subject for gate in gates if gate.verdict != Verdict.OK}
    names -= {*failed, OUTDATED_GATES}
    if names:
        yield (
            f"In an earlier validation, these puts did not pass {join_names(names)}. That stays "
            "until the same gates run again."
        )


def gates_text(report: ValidationReport) -> str:
    """Summarize a validation in one line, with the names of the gates that warn."""
    warning_gates = [result.gate for result in report.having(GateVerdict.FAILED, Severity.WARN)]
    summary = gates_summary(report)
    if warning_gates and not report.failed:
        return f"{summary} ({join_names(warning_gates)})"
    return summary


def new_warning_lines(warnings: Sequence[NewWarning]) -> Iterator[Text]:
    for warning in warnings:
        first, *others = warning.rows
        more = f" (and {len(others):,} more)" if others else ""
        yield Text(f"New warning ({warning.gate}): {row_text(first)}{more}", "yellow")


def capture_lines(captures: Sequence[QmgrCapture]) -> Iterator[str]:
    """Yield a line that names the queue managers without a current dump, and one for retired ones.

    `captures` says what the job's input had for each queue manager. The lines name all of them,
    because the verdict mentions only the first few.
    """
    # `is_gap` means that the dump is unusable, for example because it is missing or cut short.
    gaps = [capture.qmgr for capture in captures if capture.is_gap]
    if gaps:
        yield f"no current dump: {', '.join(gaps)}"
    retired = [capture.qmgr for capture in captures if capture.state == CaptureState.RETIRED]
    if retired:
        yield f"retired: {', '.join(retired)}"


def load_text(load: LoadSummary) -> str:
    """Summarize a load of traffic files in one line: puts loaded, files skipped, records rejected.

    The rejected records include those of files that an earlier load read (`set_aside`).
    """
    known = f"; {counted(load.known, 'file')} loaded before" if load.known else ""
    failed = f"; {counted(load.trace.failed, 'failed put')} not routed" if load.trace.failed else ""
    puts = load.rows.get("messages", 0)
    loaded = f"{counted(puts, 'put')} from {counted(load.files, 'new file')}"
    # A feed's files replace the stored puts of a period, so its summary says what was added and
    # removed. Any puts beyond those that it added came from MQ's own records.
    if load.feed:
        recorded = puts - load.feed.added
        loaded = feed_text(load.feed)
        loaded += f"; {counted(recorded, 'put')} from MQ's records" if recorded > 0 else ""
    rejected = counted(len(load.rejects) + load.set_aside, "record")
    return f"{loaded}{known}; {rejected} rejected{failed}"


def restatement_text(done: Restatement) -> str:
    """Summarize in one line what was routed again, and the earliest reason.

    A restatement has no period if nothing was stale. Its causes are sorted, the earliest first.
    """
    if done.period is None:
        return "nothing was stale"
    routed = f"{counted(done.messages, 'message')} routed again"
    return f"{routed}: {done.causes[0].reason}" if done.causes else routed


def failed_gates(report: ValidationReport, verdict: PeriodVerdict) -> Iterator[RenderableType]:
    """Yield the failing rows and fixes of the quality gates that failed or could not be evaluated.

    Gates that only warn are left out, because the daily summary counts them already. So are the
    assertions that `episode_lines` has shown. If no gate needs explaining, only the validation's
    notes are yielded.
    """
    events = [episode for episode in verdict.episodes if episode.is_event][:SHOWN_CAUSES]
    shown = {each.text for episode in events for each in episode.findings[:_SHOWN_FINDINGS]}
    warnings = report.having(GateVerdict.FAILED, Severity.WARN)
    results = tuple(
        result
        for result in report.results
        if result not in warnings
        and not (result.found.findings and {each.text for each in result.found.findings} <= shown)
    )
    report = replace(report, results=results, causes=())
    if report.failed or report.broken:
        # Drop the headline, which the summary already has. Blank `causes` drop the hint to run
        # `clwl diagnose`.
        yield from explain_failed_gates(report)[1:]
    else:
        yield from (Text(note, "yellow") for note in report.notes)
