"""Report what a change takes from clients, partners and other senders that no flow shows."""

from collections.abc import Iterable, Iterator

from clwl_spark.checks.findings import Finding
from clwl_spark.checks.review.acceptance import Acceptance
from clwl_spark.checks.review.blame import Blame
from clwl_spark.checks.review.result import Kind, concern
from clwl_spark.paths.changes.effect import Effect
from clwl_spark.paths.compare import FlowChange
from clwl_spark.paths.model import Place
from clwl_spark.paths.sources import lost_sources
from clwl_spark.paths.verdicts import Verdict


def source_concerns(
    effect: Effect, flows: Iterable[FlowChange], blame: Blame, acceptance: Acceptance
) -> Iterator[Finding]:
    """Yield a finding for each obstacle, unless a flow meets the same one."""
    lost = lost_sources(effect.after.network)
    changed = (x for x in flows if x.is_changed) if lost else ()
    met = {(y.cause, y.owner, y.object) for x in changed for y in x.after.problems}
    for x in (x for x in lost if (x.cause, x.owner, x.object) not in met):
        edits = blame.of_obstacle(x)
        is_removed = any(y.name == x.object and not y.new for y in edits)
        yield concern(
            Kind.CHANNEL,
            Verdict.UNKNOWN,
            x.text,
            [y.cause for y in edits],
            about=(x.owner, x.object),
            fix=x.fix,
            confirm=x.confirm,
            accepted=acceptance.covers(Place(x.owner, x.object), is_removed=is_removed),
        )
