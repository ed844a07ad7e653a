"""Report what a change takes from clients, partners and other senders that no flow shows."""

from collections.abc import Iterable, Iterator

from clwl_spark.checks.findings import Finding
from clwl_spark.checks.review.acceptance import Acceptance
from clwl_spark.checks.review.blame import Blame
from clwl_spark.checks.review.result import Kind, concern
from clwl_spark.checks.review.statements import Statement
from clwl_spark.mq import commands
from clwl_spark.mq.read.channel_rules import is_about
from clwl_spark.mq.vocabulary import CHLAUTH
from clwl_spark.paths.access import has_all_rules
from clwl_spark.paths.changes.effect import Effect
from clwl_spark.paths.compare import FlowChange
from clwl_spark.paths.model import Place
from clwl_spark.paths.network import Network
from clwl_spark.paths.sources import lost_sources
from clwl_spark.paths.verdicts import Verdict


def source_concerns(
    effect: Effect,
    flows: Iterable[FlowChange],
    statements: Iterable[Statement],
    blame: Blame,
    acceptance: Acceptance,
) -> Iterator[Finding]:
    """Yield a finding for each obstacle, unless a flow meets the same one."""
    yield from _unseen_removals(effect.before.network, statements, acceptance)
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


def _unseen_removals(
    network: Network, statements: Iterable[Statement], acceptance: Acceptance
) -> Iterator[Finding]:
    """Doubt the removal of a mapping rule that the files lack, which may let a channel in."""
    for x in statements:
        if not x.rule or x.is_removed or not x.rule.action.startswith("REMOVE"):
            continue
        is_known = any(is_about(x.rule, name) for name in network.definitions(x.qmgr, CHLAUTH))
        if not (is_known or x.rule.type.startswith("BLOCK") or has_all_rules(network, x.qmgr)):
            profile, shown = x.key[2], commands.display("CHLAUTH", "*", "ALL")
            yield concern(
                Kind.CHANNEL,
                Verdict.UNKNOWN,
                f"the removed CHLAUTH rule for {profile} on {x.qmgr} is not in the files",
                [x.cause],
                about=(x.qmgr, profile),
                fix=f"add the output of {shown} from {x.qmgr}",
                confirm=f"{shown} on {x.qmgr}",
                accepted=acceptance.covers(Place(x.qmgr, profile), is_removed=True),
            )
