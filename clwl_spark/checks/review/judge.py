"""Review the difference between two networks."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

from clwl_spark.checks.assertions.answering import SnapshotAnswers
from clwl_spark.checks.assertions.judge import judge
from clwl_spark.checks.assertions.model import Assertion
from clwl_spark.checks.assertions.results import AssertionVerdict
from clwl_spark.checks.findings import Cause, Finding, rank
from clwl_spark.checks.review.acceptance import Acceptance
from clwl_spark.checks.review.back_out import back_out
from clwl_spark.checks.review.blame import Blame
from clwl_spark.checks.review.channels import channel_concerns
from clwl_spark.checks.review.edits import Edit, edits_between, unchecked_edits
from clwl_spark.checks.review.flows import FlowReview
from clwl_spark.checks.review.order import StepCheck
from clwl_spark.checks.review.result import Kind, Review, concern
from clwl_spark.checks.review.scripts import resets
from clwl_spark.checks.review.statements import Statement, unmodelled
from clwl_spark.mq.vocabulary import QmType
from clwl_spark.paths.changes.differences import changed_rows
from clwl_spark.paths.changes.effect import Effect
from clwl_spark.paths.engine import Paths
from clwl_spark.paths.entry_points import entry_points
from clwl_spark.paths.model import Place
from clwl_spark.paths.network import Network
from clwl_spark.paths.planned_put import listed
from clwl_spark.paths.verdicts import Verdict, assumption_of
from clwl_spark.planning.plans import Ladder
from clwl_spark.tables import CLUSTER_CHANNELS, QUEUES
from clwl_spark.tables import columns as c

_SMALL_ESTATE: Final = 150_000
"""Up to this product of queues and queue managers, old problems are counted in every flow."""
_NEVER_CHECKED: Final = (
    "A review does not check authority records, CHLAUTH rules, certificates, exits, or messages "
    "that are already on their way."
)


@dataclass(frozen=True, slots=True)
class Change:
    """What is reviewed.

    Attributes:
        before: the network before the change.
        after: the network after it.
        statements: the commands that a script ran, or those that only one version of the files has.
        concerns: what was found while reading them.
        is_scripted: the statements run in order.
        notes: what was assumed while reading.
    """

    before: Network
    after: Network
    statements: Sequence[Statement] = ()
    concerns: Sequence[Finding] = ()
    is_scripted: bool = False
    notes: Sequence[str] = ()


@dataclass(frozen=True, slots=True)
class Criteria:
    """How a change is reviewed. `traffic` has the recorded messages of each put."""

    ladder: Ladder = field(default_factory=Ladder)
    traffic: Mapping[Place, float] = field(default_factory=dict)
    acceptance: Acceptance = field(default_factory=Acceptance)
    assertions: Sequence[Assertion] = ()
    allow_unknown: bool = False
    wants_back_out: bool = False


def review_change(change: Change, criteria: Criteria) -> Review:
    """Compare every flow that the change can affect, and check its channels and commands."""
    before, after, traffic = change.before, change.after, criteria.traffic
    sides = (before.snapshot, after.snapshot)
    edits = edits_between(*sides, change.statements, is_scripted=change.is_scripted)
    effect = Effect(Paths(before, criteria.ladder), after)
    is_small = len(before.defined) * before.snapshot.select(QUEUES.name).num_rows <= _SMALL_ESTATE
    puts = [*effect.possible_puts(members=True), *filter(effect.affects, traffic)]
    puts += entry_points(before) if is_small else ()
    comparison = effect.comparison({x: traffic.get(x, 0.0) for x in puts})
    flows = FlowReview(effect, Blame(edits, (before, after)), criteria.acceptance)
    concerns = [
        *flows.concerns(comparison.changes),
        *channel_concerns(effect, edits, traffic, criteria.acceptance),
        *_lost_repositories(after, edits),
        *_failing_assertions(change, criteria),
        *change.concerns,
        *_not_checked(change, edits),
    ]
    if change.is_scripted:
        harmed = {x.put for x in comparison.changes if x.new_harm}
        steps = StepCheck(effect, change.statements, traffic, harmed, criteria.acceptance)
        concerns += [*resets(edits), *steps.concerns(edits)]
    assumption = assumption_of(x.after for x in comparison.changes if x.is_changed)
    return Review(
        sorted(concerns, key=rank),
        [*dict.fromkeys(x.cause for x in edits if not x.is_status or x.statements)],
        comparison.changes,
        len({(x.ending.owner, x.ending.object) for x in comparison.old_problems}),
        is_small,
        [*change.notes, *filter(None, [assumption]), _NEVER_CHECKED],
        back_out(*sides, edits, change.statements) if criteria.wants_back_out else None,
        criteria.allow_unknown,
    )


def _lost_repositories(after: Network, edits: Sequence[Edit]) -> Iterator[Finding]:
    """Report clusters left with fewer than two. Cached names hide that from flows for weeks."""
    lost: dict[str, list[Cause]] = {}
    for edit in (x for x in edits if x.kind == "qmgr" and x.old):
        for cluster in sorted(edit.sides[0].clusters - (edit.new.clusters if edit.new else set())):
            lost.setdefault(cluster, []).append(edit.cause)
    for cluster, causes in lost.items():
        members = after.snapshot.lookup(CLUSTER_CHANNELS, c.CLUSTER, [cluster])
        left = {x[c.QMGR] for x in members if x[c.QMTYPE] == QmType.REPOS}
        if len(left) == 1:
            text = f"{listed(left)} is now the only full repository of {cluster}"
            yield concern(Kind.SINGLE_POINT, Verdict.OK, text, causes)
        elif members and not left:
            text = f"no full repository of {cluster} remains, so only cached names can be opened"
            yield concern(Kind.UNCONFIRMED, Verdict.UNKNOWN, text, causes)


def _failing_assertions(change: Change, criteria: Criteria) -> Iterator[Finding]:
    if not criteria.assertions:
        return
    results = judge(criteria.assertions, SnapshotAnswers(change.after, criteria.ladder)).results
    failing = [x for x in results if x.verdict != AssertionVerdict.PASSED]
    earlier = judge([x.assertion for x in failing], SnapshotAnswers(change.before, criteria.ladder))
    for old, new in zip(earlier.results, failing, strict=True):
        verdict, state = Verdict.HARM, "now fails"
        if new.verdict == AssertionVerdict.ERROR:
            verdict, state = Verdict.UNKNOWN, "cannot be evaluated"
        elif old.verdict == AssertionVerdict.FAILED:
            verdict, state = Verdict.OK, "already failed before the change"
        rule = new.assertion
        cause = Cause("", rule.name, rule.file, rule.line)
        yield concern(
            Kind.ASSERTION, verdict, f"assertion {rule.name} {state}: {new.said}", [cause]
        )


def _not_checked(change: Change, edits: Sequence[Edit]) -> Iterator[Finding]:
    yield from unchecked_edits(edits)
    reported = {y for x in change.concerns for y in x.causes}
    operated = {y.key for x in edits for y in x.statements if y.operates_channel}
    others = [
        x
        for x in change.statements
        if x.action and not x.is_stored and x.cause not in reported
        if not (x.operates_channel and (x.key in operated or _ends_started(x, change.statements)))
    ]
    yield from unmodelled(others)
    rows = changed_rows(change.before.snapshot, change.after.snapshot, ["authorities"])
    qmgrs = {x.versions[0][c.QMGR] for x in rows} - {
        x.qmgr for x in others if x.key[1] == "AUTHREC"
    }
    if qmgrs:
        yield concern(Kind.NOT_CHECKED, Verdict.OK, f"authority records differ on {listed(qmgrs)}")


def _ends_started(statement: Statement, statements: Sequence[Statement]) -> bool:
    last = next(x for x in reversed(statements) if x.operates_channel and x.key == statement.key)
    return last.action.startswith("STA") and not last.is_removed
