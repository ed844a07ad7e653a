"""A diagnosis, and ranked findings, for a terminal."""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from rich.text import Text

from clwl_spark.cli.screen.terminal import Listing
from clwl_spark.mq.text.lists import join_names
from clwl_spark.mq.text.plurals import counted
from clwl_spark.routing.paths.findings import Finding, Impact
from clwl_spark.routing.paths.verdicts import percent
from clwl_spark.rows import group_by, without_empty
from clwl_spark.tools.diagnose.result import Diagnosis
from clwl_spark.tools.diagnose.sources import PutDiagnosis, PutSplit
from clwl_spark.tools.shared.host_shares_screen import share_parts

_MAX_EXAMPLES: Final = 3
_STYLES: Final = {"harm": "bold red", "unknown": "bold yellow", "ok": "bold green"}
_LABELS: Final = {
    Impact.HARM: "messages do not arrive",
    Impact.UNREAD: "messages are not read",
    Impact.SUSPECTED: "messages may not arrive",
    Impact.DIVERTED: "messages go elsewhere",
    Impact.RISK: "a risk",
    Impact.UNCLEAR: "Findings that may not matter",
    Impact.RECOVERED: "Failures that are over",
    Impact.NOISE: "Harmless findings, such as dropped client connections",
    Impact.UNUSED: "Broken objects that no known put uses",
}


def render_diagnosis(diagnosis: Diagnosis, limit: int = 20) -> list[Text | Listing]:
    """Render why messages do not arrive: verdict, causes, lesser findings and what was read.

    `limit` applies to each list; 0 shows all.
    """
    assessment = diagnosis.assessment
    lines: list[Text | Listing] = [Text(assessment.sentence, _STYLES[assessment.verdict])]
    if assessment.assumption:
        lines.append(Text(assessment.assumption))
    if isinstance(diagnosis, PutDiagnosis):
        lines += _split_lines(diagnosis.split, diagnosis.causes, limit)
    lines += [*cause_lines(diagnosis.causes, limit), Text()]
    for impact, findings in diagnosis.folded.items():
        lines += _minor_finding_lines(impact, findings)
    return [*lines, *_input_lines(diagnosis, limit)]


def _minor_finding_lines(impact: Impact, findings: Sequence[Finding]) -> Iterator[Text]:
    heading = f"{_LABELS[impact]}: {len(findings):,}"
    # An unclear finding may still matter, so it gets its summary and advice, and not only its name.
    if impact == Impact.UNCLEAR:
        yield Text(heading)
        logged_first = sorted(findings, key=lambda finding: not finding.entries)
        for finding in logged_first[:_MAX_EXAMPLES]:
            yield Text(f"   {finding.summary} {finding.fix}")
    else:
        names = _examples([finding.name for finding in findings], len(findings))
        yield Text(f"{heading} ({names})")
        # Whoever passes a log wants to know what its error meant, even if it is over.
        logged = [finding for finding in findings if finding.entries and impact == Impact.RECOVERED]
        yield from (Text(f"   {finding.summary}") for finding in logged[:_MAX_EXAMPLES])


def _input_lines(diagnosis: Diagnosis, limit: int) -> Iterator[Text]:
    damage = diagnosis.damage
    if damage.count:
        yield Text(f"Problems in the input: {damage.count:,}", "yellow")
        yield from (Text(f"   {problem}") for problem in damage.listed[: limit or None])
    skipped = diagnosis.skipped
    if skipped.count:
        names = _examples([source.file for source in skipped.listed], skipped.count)
        yield Text(f"Other files, which were skipped: {skipped.count:,} ({names})", "dim")
    if diagnosis.scope:
        yield Text(diagnosis.scope)
    if not diagnosis.examined.messages and any(cause.flows for cause in diagnosis.causes):
        yield Text(
            "Without traffic, a cause's flows are a sample: one sender stands for those that are "
            "configured alike."
        )
    yield Text(diagnosis.examined.text, "dim")


def _examples(names: Sequence[str], total: int) -> str:
    """Join the first names, followed by an ellipsis if `total` is larger."""
    shown = list(names[:_MAX_EXAMPLES])
    if total > _MAX_EXAMPLES:
        shown.append("...")
    return ", ".join(shown)


def _split_lines(
    split: PutSplit, causes: Sequence[Finding], limit: int
) -> Iterator[Text | Listing]:
    """Yield terminal lines with each destination's share of a put's messages."""
    yield Text(f"\n{split.text}", "bold")
    yield from _destination_lines(split, limit)
    yield from (Text(note, "dim") for note in split.notes)
    if split.fix_commands:
        yield Text("Commands of the simulated fix:")
        yield from (Text(f"   {command}", "dim") for command in split.fix_commands)
    # The history of the hosts' shares is shown only if the choice changed in the period.
    if split.shares and any(row.change for row in split.shares.rows):
        yield from share_parts(split.shares, limit)
        yield Text()
    # The causes that affect the put are listed first, so the line can say "only the first 2".
    relevant = sum(cause.concerns(split.put) for cause in causes)
    if not causes:
        yield Text("No cause was found.")
    elif not relevant:
        yield Text("None of the causes below affects this put.")
    elif relevant < len(causes):
        first = "cause below affects" if relevant == 1 else f"{relevant:,} causes below affect"
        yield Text(f"Only the first {first} this put.")


def _destination_lines(split: PutSplit, limit: int) -> Iterator[Text]:
    optional = {"routed": split.routed, "recorded": split.recorded, "after fix": split.after_fix}
    columns = without_empty(optional)
    if columns:
        yield Text(f"  weights{_aligned(columns)}  ({counted(split.messages, 'message')})", "dim")
    destinations = split.destinations[: limit or None]
    for destination in destinations:
        cells = _aligned(percent(shares.get(destination.qmgr, 0)) for shares in columns.values())
        why = f" ({destination.why})" if destination.why else ""
        place = f"{destination.queue} on {destination.qmgr}"
        yield Text(f"   {percent(destination.share):>6}{cells}  {place}{why}")
    more = len(split.destinations) - len(destinations)
    if more:
        yield Text(f"   {more:,} more: use --json to list all destinations.")


def _aligned(cells: Iterable[str]) -> str:
    return "".join(f"{cell:>11}" for cell in cells)


def cause_lines(
    causes: Sequence[Finding], limit: int, *, has_evidence: bool = True
) -> Iterator[Text]:
    """Yield up to `limit` causes of delivery problems, with fixes and evidence; 0 shows all.

    Without `has_evidence`, the lines of input that show a cause are left out.
    """
    listed = causes[: limit or None]
    for number, cause in enumerate(listed, 1):
        notes = ["established" if cause.established else "likely", *cause.sizes]
        # `is_estimate` means that no message has met the fault yet.
        is_potential = cause.impact == Impact.HARM and cause.is_estimate
        effect = "messages would not arrive" if is_potential else _LABELS[cause.impact]
        title = (f"{number}. {cause.name}: {effect}", "bold")
        yield Text.assemble("\n", title, f" ({', '.join(notes)})")
        yield Text(f"   {cause.summary}")
        if cause.applications:
            yield Text(f"   Applications: {join_names(cause.applications)}")
        details: list[tuple[str, object]] = [("Fix", cause.fix), ("Check", cause.confirm)]
        if has_evidence:
            # Show at most one observation for each line of a file.
            by_source = group_by(
                cause.evidence, lambda seen: (seen.file, seen.line) if seen.line else seen
            )
            details += [("Seen", alike[0]) for alike in by_source.values()][:_MAX_EXAMPLES]
        for label, text in details:
            if text:
                yield Text.assemble((f"   {label + ':':7}", "dim"), str(text))
    if len(causes) > len(listed):
        yield Text(f"\n{len(causes) - len(listed):,} more: use --json to list all causes.")
