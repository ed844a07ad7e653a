"""A diagnosis, and ranked findings, for a terminal."""

from collections.abc import Iterator, Sequence
from typing import Final

from rich.text import Text

from clwl_spark.analyses.diagnose.result import Diagnosis
from clwl_spark.analyses.diagnose.sources import PutDiagnosis, PutSplit
from clwl_spark.paths.findings import Finding, Impact
from clwl_spark.paths.verdicts import percent
from clwl_spark.render.host_shares import share_parts
from clwl_spark.render.terminal import Listing
from clwl_spark.text.lists import join_names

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
    """Render why messages do not arrive: verdict, causes, lesser findings and what was read."""
    assessment, damage = diagnosis.assessment, diagnosis.damage
    lines: list[Text | Listing] = [Text(assessment.sentence, _STYLES[assessment.verdict])]
    lines += [Text(assessment.assumption)] if assessment.assumption else []
    if isinstance(diagnosis, PutDiagnosis):
        lines += _split_lines(diagnosis.split, diagnosis.causes, limit)
    lines += [*cause_lines(diagnosis.causes, limit), Text()]
    for impact, found in diagnosis.folded.items():
        if impact == Impact.UNCLEAR:
            lines.append(Text(f"{_LABELS[impact]}: {len(found):,}"))
            lines += [Text(f"   {x.summary} {x.fix}") for x in found[:_MAX_EXAMPLES]]
        else:
            names = ", ".join(
                [*(x.name for x in found[:_MAX_EXAMPLES]), *["..."] * (len(found) > _MAX_EXAMPLES)]
            )
            lines.append(Text(f"{_LABELS[impact]}: {len(found):,} ({names})"))
    if damage.count:
        lines.append(Text(f"Problems in the input: {damage.count:,}", "yellow"))
        lines += [Text(f"   {x}") for x in damage.listed[: limit or None]]
    if (skipped := diagnosis.skipped).count:
        names = ", ".join(
            [
                *(x.file for x in skipped.listed[:_MAX_EXAMPLES]),
                *["..."] * (skipped.count > _MAX_EXAMPLES),
            ]
        )
        lines.append(Text(f"Other files, which were skipped: {skipped.count:,} ({names})", "dim"))
    lines += [Text(diagnosis.scope)] if diagnosis.scope else []
    return [*lines, Text(diagnosis.examined.text, "dim")]


def _split_lines(
    split: PutSplit, causes: Sequence[Finding], limit: int
) -> Iterator[Text | Listing]:
    """Yield terminal lines with each destination's share of a put's messages.

    A last line says how many of the diagnosed faults affect this put, unless all do.
    """
    yield Text(f"\n{split.text}", "bold")
    destinations = split.destinations[: limit or None]
    others = {"routed": split.routed, "recorded": split.recorded, "after fix": split.after_fix}
    if others := {x: y for x, y in others.items() if y}:
        heads = "".join(f"{x:>11}" for x in others)
        yield Text(f"  weights{heads}  ({split.messages:,} messages)", "dim")
    for x in destinations:
        cells = "".join(f"{percent(y.get(x.qmgr, 0)):>11}" for y in others.values())
        why = f" ({x.why})" if x.why else ""
        yield Text(f"   {percent(x.share):>6}{cells}  {x.queue} on {x.qmgr}{why}")
    if more := len(split.destinations) - len(destinations):
        yield Text(f"   {more:,} more: use --json to list all destinations.")
    yield from (Text(note, "dim") for note in split.notes)
    if split.fix_commands:
        yield Text("Commands of the simulated fix:")
        yield from (Text(f"   {x}", "dim") for x in split.fix_commands)
    if split.shares and any(row.change for row in split.shares.rows):
        yield from share_parts(split.shares, limit)
        yield Text()
    relevant = sum(x.concerns(split.put) for x in causes)
    if not relevant:
        yield Text(
            "None of the causes below affects this put." if causes else "No cause was found."
        )
    elif relevant < len(causes):
        first = "cause below affects" if relevant == 1 else f"{relevant:,} causes below affect"
        yield Text(f"Only the first {first} this put.")


def cause_lines(
    causes: Sequence[Finding], limit: int, *, has_evidence: bool = True
) -> Iterator[Text]:
    """Yield up to `limit` causes of delivery problems, with fixes and evidence; 0 shows all."""
    listed = causes[: limit or None]
    for number, x in enumerate(listed, 1):
        notes = ["established" if x.established else "likely", *x.sizes]
        is_potential = x.impact == Impact.HARM and x.is_estimate
        label = "messages would not arrive" if is_potential else _LABELS[x.impact]
        title = (f"{number}. {x.name}: {label}", "bold")
        yield Text.assemble("\n", title, f" ({', '.join(notes)})")
        yield Text(f"   {x.summary}")
        if x.applications:
            yield Text(f"   Applications: {join_names(x.applications)}")
        parts: list[tuple[str, object]] = [("Fix", x.fix), ("Check", x.confirm)]
        evidence: dict[object, object] = {}
        for y in x.evidence if has_evidence else ():
            evidence.setdefault((y.file, y.line) if y.line else y, y)
        parts += (("Seen", y) for y in [*evidence.values()][:_MAX_EXAMPLES])
        yield from (Text.assemble((f"   {a + ':':7}", "dim"), str(b)) for a, b in parts if b)
    if len(causes) > len(listed):
        yield Text(f"\n{len(causes) - len(listed):,} more: use --json to list all causes.")
