"""Combine the reviews of several environments into one."""

from collections.abc import Mapping
from dataclasses import replace

from clwl_spark.checks.findings import Finding, rank
from clwl_spark.checks.review.result import BackOut, Review
from clwl_spark.paths.planned_put import listed


def combined(reviews: Mapping[str, Review]) -> Review:
    """Return one review, given those of the environments by name. A lone one has the name ''."""
    first, *others = reviews.values()
    if "" in reviews:
        return first
    places: dict[Finding, list[str]] = {}
    for name, review in reviews.items():
        for x in review.concerns:
            places.setdefault(x, []).append(name)
    concerns = (replace(x, summary=f"in {listed(y)}, {x.summary}") for x, y in places.items())
    note = f"Each environment is reviewed separately. This review covers {listed(reviews)}."
    return replace(
        first,
        concerns=sorted(concerns, key=rank),
        changes=[*dict.fromkeys(y for x in reviews.values() for y in x.changes)],
        flows=[y for x in reviews.values() for y in x.flows],
        old_problems=sum(x.old_problems for x in reviews.values()),
        is_exhaustive=all(x.is_exhaustive for x in reviews.values()),
        notes=[note, *dict.fromkeys(y for x in reviews.values() for y in x.notes)],
        back_out=_back_out(reviews) if others and first.back_out else first.back_out,
    )


def _back_out(reviews: Mapping[str, Review]) -> BackOut:
    parts = {name: x.back_out for name, x in reviews.items() if x.back_out}
    return BackOut(
        {f"{name}-{qmgr}": text for name, x in parts.items() for qmgr, text in x.scripts.items()},
        [*dict.fromkeys(y for x in parts.values() for y in x.limits)],
        all(x.verified for x in parts.values()),
    )
